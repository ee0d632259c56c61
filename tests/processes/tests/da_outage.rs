//! Tests DA outages, latency and errors with real processes.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::chain::DaHeaderEnvelope;
use baton_runtime::place::open_options;
use baton_storage::{Namespaces, Store};
use rustix::process::Signal;
use sim::process::{Follower, Load, PATIENCE, Site, is_logged, last_line, verify};

/// Maximum DA backlog, as set in `FLAGS`. The backlog is the number of committed blocks that are not on DA
/// yet.
const LIMIT: u64 = 20;
const FLAGS: [&str; 6] =
    ["--node.block_time", "50ms", "--node.max_pending_headers_and_data", "20", "--da.block_time", "300ms"];

/// Asserts that the headers reached DA in order and without gaps.
async fn check_order(site: &Site) {
    let [headers, _] = site.on_da().await;
    let mut seen = BTreeSet::new();
    for blob in headers {
        let height = DaHeaderEnvelope::decode(&blob).expect("an envelope").signed.header.height.0;
        let next = seen.len() as u64 + 1;
        assert!(seen.contains(&height) || height == next, "header {height} is on DA before header {next}");
        seen.insert(height);
    }
}

/// Returns the reason that the node reports for stopping production. Returns `None` until the DA backlog is
/// full.
async fn pause(site: &Site) -> Option<String> {
    let status = site.status().await?;
    let waiting = status["tip"]["height"].as_u64()?.checked_sub(status["da"]["included"].as_u64()?)?;
    let pause = status["supervisor"]["pause"].as_str()?;
    (waiting == LIMIT).then(|| pause.to_owned())
}

async fn goes_away_and_comes_back(signal: Signal) {
    let mut site = Site::new(&FLAGS).await;
    let node = site.started().await;
    let load = Load::start(&site.kv_url(), &site.oracle, 2, Duration::from_millis(20));
    let before = site.height().await;
    site.drain().await;

    let mut da = site.take_da();
    da.signal(signal);
    da.ended(PATIENCE).await.expect("the DA server ends");
    site.until("the backlog to be full", || async { pause(&site).await.is_some() }).await;
    let paused_at = site.height().await;
    assert!(paused_at > before + LIMIT, "blocks go on while there is room for them");

    // The backlog must stay at its limit. The pause must be visible in the status, the readiness check, the
    // metrics and the log.
    let status = site.status().await.expect("the node answers");
    let included = status["da"]["included"].as_u64().expect("a height");
    assert_eq!(paused_at - included, LIMIT, "{status}");
    let pause = status["supervisor"]["pause"].as_str().expect("a reason");
    assert!(pause.contains(&LIMIT.to_string()) && site.unready().await.contains(pause), "{status}");
    assert!(status["supervisor"]["da_trouble"].is_string(), "{status}");
    let scrape = site.scrape().await;
    assert_eq!(
        (scrape.value("evnode_node_ready"), scrape.value("evnode_node_producing")),
        (Some(0.0), Some(0.0))
    );
    assert_eq!(scrape.value("evnode_node_da_trouble"), Some(1.0));
    assert!(scrape.value("evnode_sequencer_da_submitter_pending_blobs").is_some_and(|blobs| blobs >= 20.0));
    assert!(scrape.value("evnode_sequencer_da_submitter_failures_total").is_some_and(|count| count > 0.0));
    let reason = format!("reason={pause}");
    assert!(
        is_logged(&site.log(), "WARN", "baton_actors::production::executor", &[&reason]),
        "no line in the log"
    );

    // Transactions are still accepted, but no block commits them.
    let (code, answer) = site.post("while-da-is-away=1", "committed").await;
    assert_eq!(code, 504, "{answer}");
    let answer: serde_json::Value = serde_json::from_str(&answer).expect("JSON");
    assert_eq!(answer["status"], "accepted", "{answer}");
    assert_eq!(site.height().await, paused_at);
    load.stop().await;

    site.start_da(&[]).await;
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    let (code, answer) = site.post("while-da-is-away=1", "executed").await;
    assert_eq!(code, 200, "{answer}");
    // The final verification knows only the load generator's transactions. This one was posted by hand, so
    // register it too.
    let tx = baton_messages::types::Tx(bytes::Bytes::from_static(b"while-da-is-away=1"));
    site.oracle.told(&tx, sim::Ack::Accepted);
    site.drain().await;
    site.until("no trouble", || async {
        let scrape = site.scrape().await;
        scrape.value("evnode_node_da_trouble") == Some(0.0) && scrape.value("evnode_node_ready") == Some(1.0)
    })
    .await;
    assert_eq!(node.terminate().await, Some(0));
    check_order(&site).await;
    let found = verify(&site).await;
    assert!(found.acknowledged > 0 && found.blocks > paused_at, "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn production_pauses_after_da_stops_and_then_catches_up() {
    goes_away_and_comes_back(Signal::TERM).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn production_pauses_after_da_is_killed_and_then_catches_up() {
    goes_away_and_comes_back(Signal::KILL).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreliable_da_layer_gets_every_block_once_without_gaps() {
    let mut site = Site::new(&["--node.block_time", "50ms", "--da.block_time", "200ms"]).await;
    assert_eq!(site.take_da().terminate().await, Some(0));
    site.start_da(&["--latency", "20ms", "--error-rate", "0.1", "--seed", "7"]).await;
    let node = site.started().await;
    let load = Load::start(&site.kv_url(), &site.oracle, 2, Duration::from_millis(20));
    site.until("failures of every kind, also of submissions that were stored", || async {
        let scrape = site.scrape().await;
        let count = |name| scrape.value(name).unwrap_or_default();
        count("evnode_sequencer_da_submitter_found_total") >= 1.0
            && count("evnode_sequencer_da_submitter_failures_total") >= 10.0
    })
    .await;
    load.stop().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
    // Restart DA without injected errors, so that the checks can read it.
    assert_eq!(site.take_da().terminate().await, Some(0));
    site.start_da(&[]).await;
    check_order(&site).await;
    let found = verify(&site).await;
    assert!(found.acknowledged > 0, "{found:?}");
}

/// A development DA server loses its data, as after `docker compose restart`.
async fn forgets_everything(mut site: Site) {
    let node = site.started().await;
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &["--da.block_time", "300ms"]).await;
    full.start();
    site.until("blocks on DA", || async { site.height().await > 30 }).await;
    full.until("readiness", || async { full.unready().await.is_empty() }).await;

    site.take_da().kill().await;
    let home = site.home.root().parent().expect("beside the node's").join("da");
    std::fs::remove_dir_all(home).expect("it had a disk");
    site.start_da(&[]).await;
    site.until("the first blocks on DA again", || async {
        if site.da_height().await == 0 {
            return false;
        }
        let [headers, _] = site.on_da().await;
        let height =
            |blob: &Vec<u8>| DaHeaderEnvelope::decode(blob).expect("an envelope").signed.header.height.0;
        let heights: BTreeSet<u64> = headers.iter().map(height).collect();
        (1..=30).all(|height| heights.contains(&height))
    })
    .await;
    let goal = site.height().await + 20;
    full.until("later blocks", || async { full.status().await["tip"]["height"].as_u64() > Some(goal) }).await;
    full.terminate().await;
    assert_eq!(node.terminate().await, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_da_server_that_forgets_everything_gets_the_chain_again() {
    forgets_everything(Site::new(&FLAGS).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_development_server_with_a_new_id_gets_the_chain_again() {
    forgets_everything(Site::new(&FLAGS).await.with_lenient_da().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_keep_their_da_network_until_the_chain_is_moved() {
    const REFUSAL: &str = "but the chain is on";
    let site = Site::new(&FLAGS).await;
    let node = site.started().await;
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &["--da.block_time", "300ms"]).await;
    full.start();
    // The full node records its network at the first DA request after it has a final block.
    for _ in 0..2 {
        let goal = site.height().await + LIMIT;
        full.until("finality", || async { full.status().await["da"]["included"].as_u64() > Some(goal) })
            .await;
    }

    // The two modes of the server have different ids.
    let site = site.with_lenient_da().await;
    site.until("the refusal", || async {
        site.status().await.is_some_and(|it| it.to_string().contains(REFUSAL))
    })
    .await;
    full.until("the refusal", || async { full.unready().await.contains(REFUSAL) }).await;
    full.terminate().await;
    assert_eq!(node.terminate().await, Some(0));

    let refusals = || std::fs::read_to_string(site.log()).expect("the log").matches(REFUSAL).count();
    let before = refusals();
    assert_ne!(site.command("doctor", &[]).await, Some(0));
    assert!(refusals() > before, "{}", site.tail());
    assert_ne!(site.command("da move", &[]).await, Some(0), "it needs --yes");
    assert_eq!(site.command("da move", &["--yes"]).await, Some(0), "{}", site.tail());
    let node = site.started().await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_keeps_its_namespaces_until_the_chain_is_moved() {
    let site = Site::new(&FLAGS).await;
    let forced = [("BATON_DA_FORCED_INCLUSION_NAMESPACE", "forced".to_owned())];
    let node = site.start(&forced);
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    site.drain().await;
    assert_eq!(node.terminate().await, Some(0));

    // The operator starts the node again, but forgets the environment variable with the namespace. The node
    // must refuse to start.
    let refused = site.start(&[]).ended(PATIENCE).await.expect("it ends");
    assert_eq!(refused.code(), Some(78), "{}", site.tail());
    let last = last_line(&site.log());
    assert!(last.contains("da.forced_inclusion_namespace") && last.contains("`baton da move`"), "{last}");
    assert_eq!(site.command("config check", &[]).await, Some(78), "a check says what a start says");
    let same = ["--da.forced_inclusion_namespace", "forced"];
    assert_eq!(site.command("config check", &same).await, Some(0), "{}", site.tail());

    let store = Store::open(open_options(&site.home, &site.genesis())).expect("the store opens");
    let namespaces = store.namespaces().expect("readable").expect("it was used");
    store.use_namespaces(&Namespaces { forced: None, ..namespaces }).await.expect("it is meant");
    store.close();
    let node = site.started().await;
    assert_eq!(node.terminate().await, Some(0));
}
