//! Tests a cluster's status page in a real browser, with failovers, a lost quorum, and markup in user data.

mod addresses;
mod reasons;
mod truth;
mod views;
mod wallets;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use alloy_consensus::TxLegacy;
use alloy_primitives::TxKind;
use baton_evm_engine::dev::blocks::creation;
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::genesis::{self, dev_accounts};
use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};
use sim::process::{Browser, Devnet, Follower, PATIENCE, Site, free_ports, pid};
use sim::skip;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

/// Default number of leader kills. `BATON_FAILOVERS` overrides it.
const ROUNDS: usize = 3;
/// Chain ID in the full-node test.
const CHAIN: u64 = 4_344;
/// After a change in the cluster, the page must show the new state within this many milliseconds. The limit
/// is generous, because the machine may be busy. The test prints the measured times.
const MAX_DELAY_MS: u64 = 5_000;
/// A script that records each change of the displayed state, with its time.
const WATCH: &str = r"
    window.claims = [];
    const claim = () => {
        const text = (id) => document.getElementById(id).textContent;
        const now = { level: document.getElementById('state').className, leader: text('leader'), old: document.body.classList.contains('old') };
        const last = claims.at(-1);
        if (!last || ['level', 'leader', 'old'].some((part) => last[part] !== now[part])) claims.push({ at: Date.now(), ...now });
    };
    new MutationObserver(claim).observe(document.body, { subtree: true, childList: true, characterData: true, attributes: true });
    claim();
";

/// Process name of the DA server.
const DA: &str = "da";

/// A devnet and its processes.
struct Net {
    devnet: Devnet,
    one_url: String,
    /// The nodes and the DA server, by name.
    processes: BTreeMap<String, Value>,
    again: Vec<Child>,
    http: reqwest::Client,
    home: tempfile::TempDir,
}

impl Net {
    async fn start(engine: &str, count: usize) -> Self {
        let home = tempfile::tempdir().expect("a temporary directory");
        let more = ["--engine", engine, "--nodes", &count.to_string()];
        let mut devnet = Devnet::start(&home.path().join("net"), free_ports(40), &more);
        let mut processes = BTreeMap::new();
        for _ in 0..=count {
            let process = devnet.listening().await;
            processes.insert(process["name"].as_str().expect("it has a name").to_owned(), process);
        }
        let one_url = devnet.event("url").await["url"].as_str().expect("a devnet has a URL").to_owned();
        devnet.event("producing").await;
        let http = baton_ports::http::bare().timeout(Duration::from_secs(5)).build().expect("a client");
        Self { devnet, one_url, processes, again: vec![], http, home }
    }

    fn nodes(&self) -> Vec<String> {
        self.processes.keys().filter(|name| *name != DA).cloned().collect()
    }

    fn url(&self, name: &str, field: &str) -> String {
        self.processes[name][field].as_str().expect("a node has all addresses").to_owned()
    }

    async fn get(&self, name: &str, path: &str) -> Value {
        let answer = self.http.get(format!("{}{path}", self.url(name, "http"))).send().await;
        match answer {
            Ok(answer) => answer.json().await.unwrap_or_default(),
            Err(_) => Value::Null,
        }
    }

    /// Returns the leader and term that a node reports, if that leader has produced a block.
    async fn leader(&self, name: &str) -> Option<(String, u64)> {
        let status = self.get(name, "/status").await;
        let leader = &status["raft"]["leader"];
        let has_made_one = status["tip"]["term"] == leader["term"];
        Some((leader["name"].as_str().filter(|_| has_made_one)?.to_owned(), leader["term"].as_u64()?))
    }

    /// Waits until a node reports a leader that has produced a block in a term above `term`.
    async fn led_after(&self, name: &str, term: u64) -> (String, u64) {
        let since = Instant::now();
        loop {
            if let Some(found) = self.leader(name).await.filter(|(_, found)| *found > term) {
                return found;
            }
            assert!(since.elapsed() < PATIENCE, "{name} sees no leader after term {term}");
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Runs a `baton` command on a node's home. Returns the exit code and the error output.
    async fn command(&self, name: &str, word: &str) -> (Option<i32>, String) {
        let mut command = Command::new(sim::process::baton());
        command.args([word, "--home"]).arg(self.home.path().join("net").join(name));
        let output = command.output().await.expect("the program runs");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    }

    async fn kill(&mut self, name: &str) -> Value {
        kill_process(pid(&self.processes[name]), Signal::KILL).expect("it runs");
        loop {
            let exited = self.devnet.event("exited").await;
            if exited["name"] == *name {
                return exited;
            }
        }
    }

    /// Restarts a killed process with the command from its exit event.
    async fn restart(&mut self, exited: &Value) {
        let command = exited["restart"].as_str().expect("the event names the command");
        let mut again = Command::new("sh");
        again.arg("-c").arg(format!("exec {command}")).envs(sim::process::CALM).stdin(Stdio::null());
        again.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        self.again.push(again.spawn().expect("a shell"));
        let back = self.devnet.listening().await;
        self.processes.insert(exited["name"].as_str().expect("it has a name").to_owned(), back);
    }
}

fn now() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
    u64::try_from(since.as_millis()).expect("before the year 500 million")
}

/// Waits until a JavaScript expression is true. Panics with the page's text on a timeout.
async fn until(browser: &mut Browser, what: &str, holds: &str) {
    let since = Instant::now();
    while browser.evaluate(holds).await != json!(true) {
        if since.elapsed() > PATIENCE {
            panic!("{what}: {}", browser.evaluate("document.body.innerText").await);
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until the page displays a state that satisfies the JavaScript condition `holds`. Returns how many
/// milliseconds after `from` that state first appeared. Returns 0 if the state was already displayed at
/// `from`.
async fn claimed(browser: &mut Browser, from: u64, holds: &str) -> u64 {
    let find = format!(
        "(() => {{ const before = claims.findLast((claim) => claim.at <= {from});
            const all = [before, ...claims.filter((claim) => claim.at > {from})].filter(Boolean);
            const found = all.find((claim) => {holds}); return found ? Math.max(found.at - {from}, 0) : null; }})()"
    );
    let since = Instant::now();
    loop {
        if let Some(after) = browser.evaluate(&find).await.as_u64() {
            return after;
        }
        assert!(since.elapsed() < PATIENCE, "the page never claims {holds}");
        sleep(Duration::from_millis(50)).await;
    }
}

fn browser(check: &str) -> Option<PathBuf> {
    let program = Browser::program();
    if program.is_none() {
        skip(check, "chromium", "no Chromium in PATH or BATON_CHROMIUM");
    }
    program
}

async fn picture(browser: &mut Browser, name: &str) {
    if let Some(place) = std::env::var_os("BATON_PICTURES") {
        // Give the page time to draw its view of the last minute, so that the screenshot looks better.
        sleep(Duration::from_secs(2)).await;
        browser.screenshot(&PathBuf::from(place).join(format!("{name}.png"))).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_follows_every_failover_and_a_lost_quorum() {
    let Some(program) = browser("the_page_follows_every_failover_and_a_lost_quorum") else { return };
    let rounds = std::env::var("BATON_FAILOVERS").ok().and_then(|text| text.parse().ok()).unwrap_or(ROUNDS);
    let mut net = Net::start("kv", 3).await;
    let mut browser = Browser::start(&program).await;
    let served = "node2";
    browser.open(&net.url(served, "http")).await;
    until(&mut browser, "the page loads", "document.getElementById('state')?.className === 'good'").await;
    browser.evaluate(WATCH).await;
    let (mut leader, mut term) = net.led_after(served, 0).await;
    let (mut followed, mut noticed) = (vec![], vec![]);
    for _ in 0..rounds {
        let at = now();
        let (exited, was_served) = (net.kill(&leader).await, leader == served);
        if was_served {
            // The killed leader is the node that serves the page. The page must mark itself as stale at once,
            // and must recover soon after the node returns.
            noticed.push(claimed(&mut browser, at, "claim.old").await);
            net.restart(&exited).await;
        }
        (leader, term) = net.led_after(served, term).await;
        let right = format!("claim.leader === '{leader}' && claim.level !== 'bad'");
        followed.push(claimed(&mut browser, now(), &right).await);
        if followed.len() == 1 {
            picture(&mut browser, "failover").await;
        }
        if !was_served {
            net.restart(&exited).await;
        }
        until(
            &mut browser,
            "all members are ready",
            "document.querySelectorAll('#members .done').length === 3",
        )
        .await;
    }
    println!("the page was right {followed:?} ms after each of {rounds} failovers, old after {noticed:?} ms");
    assert!(followed.iter().chain(&noticed).all(|after| *after < MAX_DELAY_MS), "{followed:?} {noticed:?}");
    let versions = format!(
        "[...document.getElementById('members').rows].every((row) => row.cells[5].textContent === '{}')",
        env!("CARGO_PKG_VERSION")
    );
    until(&mut browser, "every member's version", &versions).await;
    picture(&mut browser, "healthy").await;

    let exited = net.kill(DA).await;
    let away = "document.getElementById('da-state').className === 'failed'";
    until(&mut browser, "DA is away", away).await;
    until(&mut browser, "a warning", "document.getElementById('state').className === 'warn'").await;
    picture(&mut browser, "da-outage").await;
    net.restart(&exited).await;
    let back = "document.getElementById('state').className === 'good'";
    until(&mut browser, "DA is back", back).await;

    let (code, output) = net.command(served, "pause").await;
    assert_eq!(code, Some(0), "{output}");
    for name in net.nodes() {
        browser.open(&net.url(&name, "http")).await;
        let paused = "document.getElementById('state')?.className === 'warn' \
                      && document.getElementById('state').innerText.includes('Paused by an operator')";
        until(&mut browser, &format!("{name} shows the pause"), paused).await;
        until(&mut browser, "a warning an hour later", "judge(known.status, 3600000).level === 'warn'").await;
    }
    assert_eq!(net.command(served, "resume").await.0, Some(0));

    // Check each member's page while the other members are down.
    for alone in net.nodes() {
        browser.open(&net.url(&alone, "http")).await;
        let works = "document.getElementById('spare')?.classList.contains('good')";
        until(&mut browser, &format!("{alone} shows a cluster that works"), works).await;
        let mut exited = vec![];
        for other in net.nodes().into_iter().filter(|name| *name != alone) {
            exited.push(net.kill(&other).await);
        }
        let at = now();
        let lost = "document.getElementById('state').className === 'bad'";
        until(&mut browser, &format!("{alone} shows the lost quorum"), lost).await;
        println!("{alone}, alone, showed the lost quorum after {} ms", now() - at);
        let too_many = "document.getElementById('spare').classList.contains('bad')";
        until(&mut browser, &format!("{alone} shows that too many have failed"), too_many).await;
        // Only a node that still leads may name a leader.
        let named = format!("['none', '{alone}'].includes(document.getElementById('leader').textContent)");
        until(&mut browser, &format!("{alone} names no dead leader"), &named).await;
        assert_eq!(
            browser.evaluate("document.querySelectorAll('#members .done, #node-ready .done').length").await,
            0
        );
        if alone == served {
            picture(&mut browser, "lost-quorum").await;
        }
        for other in &exited {
            net.restart(other).await;
        }
    }
    browser.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_reads_aloud_loads_nothing_and_shows_text_as_text() {
    let Some(program) = browser("the_page_reads_aloud_loads_nothing_and_shows_text_as_text") else { return };
    let net = Net::start("kv", 1).await;
    let mut browser = Browser::start(&program).await;
    browser.open(&net.url("node1", "http")).await;
    until(&mut browser, "the page loads", "document.getElementById('state')?.className === 'good'").await;

    let heard = browser.read_aloud().await;
    let first =
        heard.iter().find(|(role, name, _)| role != "RootWebArea" && !name.is_empty()).expect("some text");
    assert!(first.0 == "heading" && first.1.contains(|letter: char| letter.is_ascii_digit()), "{first:?}");
    assert!(heard.iter().any(|(role, _, live)| role == "status" && live == "polite"), "{heard:?}");
    // The text for screen readers must change only when the cluster's state changes, not with every new
    // block.
    let count = "window.said = []; new MutationObserver(() => { said.push(document.getElementById('spoken').textContent); }).observe(document.getElementById('spoken'), \
                 { childList: true, characterData: true, subtree: true })";
    browser.evaluate(count).await;
    let height = net.get("node1", "/status").await["tip"]["height"].clone();
    until(&mut browser, "twenty more blocks", &format!("known.status.tip.height > {height} + 20")).await;
    let said = browser.evaluate("said.map((text) => text.replace(/[0-9]+/g, ''))").await;
    let said = said.as_array().expect("a list");
    assert!(said.windows(2).all(|pair| pair[0] != pair[1]), "a new block is no news: {said:?}");

    reasons::every_reason_has_its_colour(&mut browser).await;
    reasons::the_archive_and_the_funds_are_readable(&mut browser).await;

    // Store a key and a value that look like markup, and search for the key.
    let (key, value) = ("<h1><img>", "<script>document.title=2</script>");
    let url = format!("{}/tx?wait=executed", net.url("node1", "kv"));
    let answer = net.http.post(url).body(format!("{key}={value}")).send().await.expect("it answers");
    let placed: Value = answer.json().await.expect("JSON");
    browser.evaluate(&format!("document.getElementById('query').value = {}", json!(key))).await;
    browser.evaluate("document.querySelector('form button').click()").await;
    let shown = |text: &str| format!("document.getElementById('sheet').innerText.includes({})", json!(text));
    until(&mut browser, "the key has a sheet", &shown(value)).await;
    assert_eq!(browser.evaluate("document.querySelectorAll('img, #sheet script').length").await, 0);

    let hash = placed["hash"].as_str().expect("the transaction has a hash");
    browser.evaluate(&format!("location.hash = '#/find/{hash}'")).await;
    for name in ["Final", "Data on DA"] {
        let text = done(&net, &format!("/explorer/tx/{}/{}", placed["height"], placed["index"]), name).await;
        until(&mut browser, name, &shown(&text)).await;
    }
    assert_eq!(
        browser.evaluate("location.hash").await,
        format!("#/tx/{}/{}", placed["height"], placed["index"])
    );
    picture(&mut browser, "transaction").await;

    let elsewhere =
        "performance.getEntriesByType('resource').filter((one) => !one.name.startsWith(location.origin))";
    assert_eq!(browser.evaluate(&format!("{elsewhere}.length")).await, 0);
    assert_eq!(browser.problems, [""; 0]);
    browser.close().await;
}

/// Returns a field of a sheet. A sheet is the explorer's detail view of one object, such as a transaction.
fn field(sheet: &Value, name: &str) -> Value {
    let mut fields = sheet["fields"].as_array().into_iter().flatten();
    fields.find(|field| field[0] == name).map(|field| field[1].clone()).unwrap_or_default()
}

/// Waits until a sheet's field has the state "done", and returns its text.
async fn done(net: &Net, path: &str, name: &str) -> String {
    let since = Instant::now();
    loop {
        let field = field(&net.get("node1", path).await, name);
        if field["state"] == "done" {
            return field["text"].as_str().expect("a text").to_owned();
        }
        assert!(since.elapsed() < PATIENCE, "{name}: {field}");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_explorer_shows_accounts_transfers_and_their_place_on_da() {
    let net = Net::start("evm", 1).await;
    let rich = Key::new(FIRST_KEY).expect("a constant is a key");
    let to = Key::of(7).address();
    let raw = rich.transfer(
        31_337,
        0,
        to,
        alloy_primitives::U256::from(10).pow(alloy_primitives::U256::from(18)),
        10_000_000_000,
    );
    let request = json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw] });
    let sent = net.http.post(net.url("node1", "eth")).json(&request).send().await.expect("it answers");
    let sent: Value = sent.json().await.expect("JSON");
    let hash = sent["result"].as_str().unwrap_or_else(|| panic!("{sent}")).to_owned();

    let since = Instant::now();
    let shown = loop {
        let found = net.get("node1", &format!("/explorer/find/{hash}")).await;
        let sheet = match found["go"].as_str() {
            Some(go) => net.get("node1", &format!("/explorer/{go}")).await,
            None => Value::Null,
        };
        if field(&sheet, "Final")["state"] == "done" {
            break sheet;
        }
        assert!(since.elapsed() < PATIENCE, "{found} {sheet}");
        sleep(Duration::from_millis(100)).await;
    };
    assert_eq!(field(&shown, "Amount")["text"], "1 ether");
    assert_eq!(field(&shown, "Result")["text"], "success");
    assert_eq!(field(&shown, "Data on DA")["state"], "done");

    let address = to.to_string();
    let go = net.get("node1", &format!("/explorer/find/{address}")).await;
    let account = net.get("node1", &format!("/explorer/{}", go["go"].as_str().expect("an account"))).await;
    assert_eq!(
        (&account["title"], &field(&account, "Balance")["text"]),
        (&json!("Account"), &json!("1 ether"))
    );
    let rows = account["tables"][0]["rows"].as_array().expect("rows");
    assert_eq!((rows.len(), &rows[0][5]["text"]), (1, &json!("transfer")));

    let gapped = rich.transfer(31_337, 5, to, alloy_primitives::U256::ONE, 10_000_000_000);
    let request =
        json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [gapped] });
    net.http.post(net.url("node1", "eth")).json(&request).send().await.expect("it answers");
    let found = net.get("node1", &format!("/explorer/find/{}", alloy_primitives::keccak256(&gapped))).await;
    let sheet = net.get("node1", &format!("/explorer/{}", found["go"].as_str().expect("a sheet"))).await;
    assert_eq!(field(&sheet, "Status")["text"], "waiting: this node lacks the sender's nonce 1");
    // A user who knows only the address finds the same answer.
    let sender = net.get("node1", &format!("/explorer/address/{}", rich.address())).await;
    let row = &sender["tables"][0]["rows"][0];
    assert_eq!(field(&sender, "Waiting transactions")["text"], "1", "{sender}");
    assert_eq!((&row[0]["text"], &row[4]), (&json!("5"), &field(&sheet, "Status")));
    assert_eq!(row[1]["link"], format!("tx/{}", alloy_primitives::keccak256(&gapped)));
    assert_eq!(field(&account, "Waiting transactions")["text"], "none on this node");
    let mined = net.get("node1", &format!("/explorer/pending/{hash}")).await;
    assert!(mined["go"].as_str().is_some_and(|go| go.starts_with("tx/")), "{mined}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_nodes_page_shows_calls_and_logs_of_contracts() {
    let Some(program) = browser("a_full_nodes_page_shows_calls_and_logs_of_contracts") else { return };
    let directory = tempfile::tempdir().expect("a temporary directory");
    let rules = directory.path().join("eth-genesis.json");
    std::fs::write(&rules, genesis::new(CHAIN, &dev_accounts())).expect("a file is written");
    let (rules, port) = (rules.display().to_string(), free_ports(2));
    let (member, follower) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", port + 1));
    let evm = ["--engine.kind", "evm", "--eth.genesis", &rules, "--eth.address"];
    let own = [&evm[..], &[&member, "--evnode.node.block_time", "100ms"]].concat();
    let site = Site::made_with(&own, &["--fund-dev-accounts"]).await;
    let node = site.started().await;
    let forward = format!("http://{member}");
    let peer = site.peer_address().await;
    let flags = ["--eth.forward", &forward, "--p2p.peers", &peer, "--node.readiness_window_seconds", "2"];
    let mut full = Follower::of(&site.home.genesis(), &[], &[&evm[..], &[&follower], &flags].concat()).await;
    full.start();
    full.execute(1).await;

    // This contract logs 42 under topic 7, and calls another account.
    let code = "602a600052600760206000a16000600060006000600060775af150";
    let code = creation(&hex::decode(code).expect("a constant is hexadecimal"));
    let key = Key::new(FIRST_KEY).expect("a constant is a key");
    let contract = key.address().create(0);
    let http = sim::process::http_client();
    let mut hash = String::new();
    for (nonce, to, input) in
        [(0, TxKind::Create, code), (1, TxKind::Call(contract), vec![1, 2, 3, 4].into())]
    {
        let tx = TxLegacy {
            chain_id: Some(CHAIN),
            nonce,
            gas_price: 10_000_000_000,
            gas_limit: 200_000,
            to,
            input,
            ..TxLegacy::default()
        };
        let raw = key.raw(tx);
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransactionSync", "params": [raw, "0x7530"] });
        let answer = http.post(format!("http://{follower}")).json(&request).send().await.expect("it answers");
        let receipt: Value = answer.json().await.expect("JSON");
        assert_eq!(receipt["result"]["status"], "0x1", "{receipt}");
        hash = receipt["result"]["transactionHash"].as_str().expect("a receipt names it").to_owned();
    }

    let mut browser = Browser::start(&program).await;
    browser.open(&full.rpc_url()).await;
    let is_at = |level: &str| format!("document.getElementById('state')?.className === {}", json!(level));
    until(&mut browser, "it follows", &is_at("good")).await;
    assert_eq!(browser.evaluate("document.getElementById('leads').hidden").await, json!(true));
    // A sender is stuck only after a minute, so add the warning to the node's real status.
    let warned = "judge({ ...known.status, reasons: [], pool: { ...known.status.pool, warnings: ['stuck'] } }, 0).level";
    assert_eq!(browser.evaluate(warned).await, json!("warn"));
    let without_da = "judge({ ...known.status, reasons: [], follow: { ...known.status.follow, da_trouble: 'away' } }, 0).level";
    assert_eq!(browser.evaluate(without_da).await, json!("warn"));
    assert_eq!(browser.evaluate("known.status.pool.stuck_senders").await, json!(0));
    browser.evaluate(&format!("location.hash = '#/find/{hash}'")).await;
    let sheet = |text: &str| format!("document.getElementById('sheet').innerText.includes({})", json!(text));
    let logged = format!("{:#066x}", 42);
    until(&mut browser, "the log", &sheet(&logged)).await;
    let calls = "document.querySelector('#sheet a[href*=\"calls/\"]')";
    until(&mut browser, "a link to the calls", &format!("{calls} !== null")).await;
    picture(&mut browser, "logs").await;
    browser.evaluate(&format!("{calls}.click()")).await;
    for shown in ["0x01020304", "0x0000000000000000000000000000000000000077"] {
        until(&mut browser, shown, &sheet(shown)).await;
    }
    picture(&mut browser, "calls").await;

    // A stalled chain must not look healthy.
    node.terminate().await;
    until(&mut browser, "the chain stands still", &is_at("bad")).await;
    assert_eq!(browser.problems, [""; 0]);
    browser.close().await;
    full.terminate().await;
}
