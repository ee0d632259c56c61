//! Tests forced inclusion with real processes: a sequencer, and a full node that enforces it.

use std::collections::BTreeMap;

use baton_messages::types::{Height, Tx};
use baton_runtime::place::open_options;
use baton_storage::{Namespaces, Store};
use sim::process::{Child, Follower, Site};

const FAST: [&str; 4] = ["--evnode.node.block_time", "100ms", "--evnode.da.block_time", "1s"];
/// The setting that makes a proposer include forced transactions, and makes a full node check them.
const HONEST: (&str, &str) = ("BATON_DA_FORCED_INCLUSION_NAMESPACE", "forced");

/// Starts a sequencer that includes forced transactions, and waits until it is ready.
async fn started(site: &Site) -> Child {
    let node = site.start(&[(HONEST.0, HONEST.1.to_owned())]);
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    node
}

/// Posts forced transactions to DA.
async fn force(site: &Site, txs: &[&str]) {
    site.force("forced", txs).await;
}

/// Returns whether the node responds and has set `key` to 1.
async fn has(node: &Follower, key: &str) -> bool {
    !node.status().await.is_null() && node.kv(&format!("/kv?key={key}")).await == (200, "1".to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forced_txs_commit_once_and_a_full_node_detects_an_omission() {
    // The DA server makes ten blocks per second.
    let site = Site::made_with(&FAST, &["--forced-inclusion-epoch", "50"]).await;
    let mut node = started(&site).await;
    let checks = [(HONEST.0, HONEST.1.to_owned())];
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &FAST[2..]).await;
    full.start_with(&checks);

    force(&site, &["forced0=1", "forced1=1"]).await;
    full.until("what was forced first", || has(&full, "forced1")).await;
    for round in 2..4 {
        let text = format!("forced{round}=1");
        force(&site, &[&text]).await;
        node.kill().await;
        node = started(&site).await;
        full.kill().await;
        full.start_with(&checks);
        let key = format!("forced{round}");
        full.until("what was forced then", || has(&full, &key)).await;
    }
    assert_eq!(full.left_out().await, Some(0.0));
    full.until("readiness", || async { full.unready().await.is_empty() }).await;

    // Restart the proposer without the setting. It now omits forced transactions, which is censorship.
    node.terminate().await;
    let store = Store::open(open_options(&site.home, &site.genesis())).expect("the store opens");
    let namespaces = store.namespaces().expect("readable").expect("it was used");
    store.use_namespaces(&Namespaces { forced: None, ..namespaces }).await.expect("it is meant");
    store.close();
    node = site.start(&[]);
    force(&site, &["forced4=1"]).await;
    full.until("the alarm", || async { full.left_out().await == Some(1.0) }).await;
    full.until("its reason", || async { !full.unready().await.is_empty() }).await;
    assert!(has(&full, "forced3").await, "it answers what it knows");
    // The operator decides to accept the chain anyway. To do so, the operator disables the check for forced
    // transactions until the full node has passed the omission. Then the operator enables the check again.
    let halted = full.status().await["tip"]["height"].as_u64().expect("it has blocks");
    full.terminate().await;
    full.start();
    full.until("finality beyond it", || async {
        full.status().await["da"]["included"].as_u64() > Some(halted)
    })
    .await;
    full.terminate().await;
    full.start_with(&checks);
    full.until("readiness again", || async { full.unready().await.is_empty() }).await;
    full.terminate().await;
    node.terminate().await;

    let genesis = site.genesis();
    let store = Store::open(open_options(&site.home, &genesis)).expect("the store opens");
    let reader = store.reader();
    let mut times: BTreeMap<Tx, u32> = BTreeMap::new();
    for height in (1..=reader.tip().height.0).map(Height) {
        for tx in reader.block(height).expect("readable").expect("no gap").txs() {
            *times.entry(tx.clone()).or_default() += 1;
        }
    }
    store.close();
    let forced: Vec<u32> = (0..5)
        .map(|number| times.get(&Tx(format!("forced{number}=1").into())).copied().unwrap_or_default())
        .collect();
    assert_eq!(forced, [1, 1, 1, 1, 0], "each once, but for the one that was left out");
}
