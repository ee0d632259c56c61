//! Tests that the overview claims only what the node knows, on a devnet that loses nodes.

use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};
use sim::process::{Browser, pid};

use super::{Net, browser, picture, until};

/// Renders a healthy reply with changes, and returns an expression's value before the next reply replaces it.
async fn with_status(browser: &mut Browser, changes: &str, expression: &str) -> Value {
    let script = format!(
        "(() => {{ const real = known.status, s = structuredClone(healthy); {changes};
            Object.assign(known, {{ status: s, failures: 0 }}); node.at = moment(); render();
            const value = {expression}; known.status = real; return value; }})()"
    );
    browser.evaluate(&script).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_overview_claims_only_what_the_node_knows() {
    let Some(program) = browser("the_overview_claims_only_what_the_node_knows") else { return };
    let mut net = Net::start("kv", 3).await;
    let mut browser = Browser::start(&program).await;
    browser.size(390, 844).await;
    browser.open(&net.url("node1", "http")).await;
    let is_healthy = "document.getElementById('state')?.className === 'good'
        && (window.healthy = known.status).cluster?.members.length === 3";
    until(&mut browser, "the page loads", is_healthy).await;

    // A follower that was frozen for a second has missed heartbeats, but starts no election.
    let healthy = "s.cluster.spare_voters = 1; s.problems = []; s.supervisor = {};
        s.raft = { leader: s.cluster.members[0] }; s.cluster.members[0].reasons = []";
    for (missed_ms, is_reported) in [(1_200, false), (60_000, true)] {
        let changes = format!("{healthy}; s.cluster.members[0].told_ms_ago = {missed_ms}");
        let sentence = with_status(&mut browser, &changes, "judge(s, 1200).before").await.to_string();
        assert!(
            sentence.contains("no heartbeat") == is_reported && !sentence.contains("elect"),
            "{sentence}"
        );
    }

    let far = "s.deadlines = [{ urgency: 'none', seconds_left: 1e10, text: 'da runs out of funds' }]";
    assert_eq!(with_status(&mut browser, far, "$('node-deadline').innerText").await, "none within a year");

    let paused = format!("{healthy}; s.supervisor.paused = 'exploit 0x{}'", "ab".repeat(32));
    let fits = "$('state').innerText.includes('abab') && document.documentElement.scrollWidth <= 390";
    assert_eq!(with_status(&mut browser, &paused, fits).await, true);

    let twice = "s.problems = ['a', 'b'].map((text) => ({ text, remedy: 'Run `start`.' }))";
    assert_eq!(with_status(&mut browser, twice, "$('problems').querySelectorAll('code').length").await, 1);

    // Behind one URL, replies come from changing nodes. The events of each stay.
    let events = "(() => {
        const reply = (node_id, command, time) => ({ node_id, events: [{ event: 'command', command, outcome: 'done', time }] });
        merged(reply('a', 'pause', 1));
        return distinct(merged(reply('b', 'resume', 2))).slice(-2).map((entry) => entry.text); })()";
    let expected = json!(["On b: Command resume: done", "On a: Command pause: done"]);
    assert_eq!(browser.evaluate(events).await, expected);

    // After a freeze, the reply to a waiting request has no status.
    let silence = "known.status = healthy; render(); window.realFetch = fetch; window.fetch = async (url, options) =>
        (url.startsWith('/status') ? Response.json({ ...known.status, silent: true, raft: null, cluster: null }) : realFetch(url, options))";
    browser.evaluate(silence).await;
    let is_dimmed = "getComputedStyle($('cluster')).opacity < 1 && $('members').rows.length === 3
        && /Last known: block [1-9]/.test($('state').innerText)";
    until(&mut browser, "the last known data, dimmed", is_dimmed).await;
    browser.evaluate("window.fetch = realFetch; 0").await;

    let watch =
        "window.sentences = new Set(); new MutationObserver(() => sentences.add($('before').textContent))
        .observe($('state'), { subtree: true, childList: true }); 0";
    browser.evaluate(watch).await;
    until(&mut browser, "the node answers again", "!isOld()").await;
    kill_process(pid(&net.processes["node1"]), Signal::STOP).expect("it runs");
    until(&mut browser, "the frozen node is reported", "document.body.classList.contains('old') && isOld()")
        .await;
    kill_process(pid(&net.processes["node1"]), Signal::CONT).expect("it runs");
    until(&mut browser, "the chain after the freeze", "$('state').className === 'good'").await;
    let sentences = browser.evaluate("[...sentences].join('|')").await.to_string();
    assert!(sentences.contains("Last known") && !sentences.contains("No blocks yet"), "{sentences}");

    let mut commands = vec![];
    for name in ["node2", "node3"] {
        net.kill(name).await;
        commands.push(format!("sh {}/net/{name}/start.sh", net.home.path().display()));
        let shown = format!(
            "[...$('problem-list').querySelectorAll('code')].map((code) => code.textContent)
                .filter((command) => /start/.test(command)).sort().join() === {}",
            json!(commands.join(","))
        );
        until(&mut browser, "the devnet's commands, once each", &shown).await;
    }
    assert_eq!(browser.evaluate("/`|systemctl/.test(document.body.innerText)").await, false);
    picture(&mut browser, "phone-outage").await;
    net.restart(&json!({ "name": "node2", "restart": commands[0] })).await;
    until(&mut browser, "the command has started node2", "known.status.cluster?.spare_voters === 0").await;
    browser.close().await;
}
