//! Tests forced inclusion with ev-node as the proposer and as the full node.
//!
//! ev-node calls its sequencer the aggregator. The aggregator includes forced transactions only while it
//! catches up with DA after a start. At any other time, a forced transaction makes it halt
//! (`docs/internals/interop.md`). The tests therefore post forced transactions only while the aggregator is stopped.

use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sim::process::{EvNode, Follower, Site};

use super::{TESTAPP, evnode, ours};

const FORCED: [&str; 2] = ["--evnode.da.forced_inclusion_namespace", "forced"];
/// DA heights per epoch in the genesis that these tests write. An epoch lasts much longer than a block needs
/// to reach DA.
const EPOCH: u64 = 100;

/// Counts the occurrences of a transaction in these blocks.
fn times(blocks: &[Value], tx: &str) -> usize {
    let tx = Value::String(BASE64_STANDARD.encode(tx));
    let txs = blocks.iter().filter_map(|block| block["data"]["txs"].as_array());
    txs.flatten().filter(|held| **held == tx).count()
}

/// Appends empty DA blocks, slowly enough that nodes can post in between.
async fn lengthen(site: &Site, blocks: u64) {
    for _ in 0..blocks {
        site.empty_da_block().await;
        tokio::time::sleep(Duration::from_millis(60)).await;
    }
}

/// Appends empty DA blocks up to the next epoch boundary.
async fn begin_epoch(site: &Site, start: u64, size: u64) {
    let height = site.da_height().await;
    lengthen(site, size - (height + size - start) % size).await;
}

/// Returns whether the full node responds and has set `key` to 1.
async fn has(node: &Follower, key: &str) -> bool {
    !node.status().await.is_null() && node.kv(&format!("/kv?key={key}")).await == (200, "1".to_owned())
}

/// Creates an ev-node aggregator whose epochs are short and start at DA height 1.
async fn aggregator(program: &std::path::Path, site: &Site) -> EvNode {
    let url = site.da_url();
    let flags = [
        "--evnode.da.address",
        &url,
        "--evnode.da.namespace",
        "interop",
        "--evnode.node.block_time",
        "100ms",
        "--evnode.da.block_time",
        "1s",
        // Submit only once per DA block time, because each submission adds a DA height. The aggregator reads
        // just one DA height per block that it produces, so the DA layer must grow slowly.
        "--evnode.da.batching_strategy",
        "time",
    ];
    let aggregator = EvNode::aggregator(program, &flags).await;
    let text = std::fs::read(aggregator.genesis()).expect("init made one");
    let mut genesis: Value = serde_json::from_slice(&text).expect("a genesis is JSON");
    genesis["da_start_height"] = 1.into();
    genesis["da_epoch_forced_inclusion"] = EPOCH.into();
    std::fs::write(aggregator.genesis(), genesis.to_string()).expect("it can be written");
    aggregator
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_detects_if_ev_nodes_aggregator_omits_forced_txs() {
    let check = "a_full_node_detects_if_ev_nodes_aggregator_omits_forced_txs";
    let Some(program) = evnode(check) else { return };
    let site = Site::new(&[]).await.with_lenient_da().await;
    let mut aggregator = aggregator(&program, &site).await;
    let url = site.da_url();
    let place = [("--da.address", url.as_str()), ("--da.namespace", "interop")];
    let flags = [&TESTAPP[..], &FORCED, &["--evnode.da.block_time", "1s"]].concat();
    let mut full = Follower::of(&aggregator.genesis(), &place, &flags).await;
    full.start();

    // The aggregator includes transactions that were forced while it was down, both at its first start and
    // after a restart.
    let mut forced = vec![];
    for round in 0..2 {
        begin_epoch(&site, 1, EPOCH).await;
        let txs = [format!("forced{round}=1"), "no assignment".to_owned(), format!("more{round}=1")];
        site.force("forced", &[&txs[0], &txs[1], &txs[2]]).await;
        forced.extend([txs[0].clone(), txs[2].clone()]);
        begin_epoch(&site, 1, EPOCH).await;
        aggregator.start_with(&FORCED).await;
        let key = format!("more{round}");
        full.until("what was forced", || has(&full, &key)).await;
        if round == 1 {
            // A forced transaction must be included within a grace period after its epoch. Advance DA beyond
            // the grace periods of all epochs so far.
            lengthen(&site, 2 * EPOCH).await;
        }
        let goal = aggregator.height().await + 10;
        aggregator.until("blocks", || async { aggregator.height().await >= goal }).await;
        full.reach(goal).await;
        aggregator.stop().await;
    }
    assert_eq!(full.left_out().await, Some(0.0));
    let mut blocks = vec![];
    for height in 1..=full.status().await["follow"]["executed"].as_u64().expect("it follows") {
        blocks.push(ours(&full, height).await);
    }
    assert_eq!(forced.iter().map(|tx| times(&blocks, tx)).collect::<Vec<_>>(), [1; 4]);
    assert_eq!(times(&blocks, "no assignment"), 0, "nobody can be forced to take that");

    // Start the aggregator without the forced-inclusion namespace. It now omits forced transactions, which is
    // censorship.
    site.force("forced", &["censored=1"]).await;
    aggregator.start_with(&[]).await;
    lengthen(&site, 2 * EPOCH).await;
    full.until("the alarm", || async { full.left_out().await == Some(1.0) }).await;
    for (height, block) in (1..).zip(&blocks) {
        assert_eq!(*block, aggregator.block(height).await, "height {height}");
    }
    full.terminate().await;
    aggregator.stop().await;
}

/// Creates an ev-node full node for the site's chain that also reads the forced-inclusion namespace.
async fn full_node(program: &Path, site: &Site, pace: &[&str]) -> EvNode {
    let url = site.da_url();
    let place = ["--evnode.da.address", &url, "--evnode.da.namespace", "chaos-headers"];
    let place = [&place[..], &["--evnode.da.data_namespace", "chaos-data"], &FORCED, pace].concat();
    EvNode::full(program, &site.home.genesis(), &place).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_full_node_detects_if_a_node_omits_forced_txs() {
    let check = "ev_nodes_full_node_detects_if_a_node_omits_forced_txs";
    let Some(program) = evnode(check) else { return };
    let pace = ["--evnode.node.block_time", "200ms", "--evnode.da.block_time", "1s"];
    let site = Site::new(&[&TESTAPP[..], &pace].concat()).await.with_lenient_da().await;
    let honest = ("BATON_DA_FORCED_INCLUSION_NAMESPACE", "forced".to_owned());
    let mut node = site.start(std::slice::from_ref(&honest));
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    let mut full = full_node(&program, &site, &pace[2..]).await;
    full.start().await;

    let epoch = site.genesis().da_epoch_forced_inclusion;
    for round in 0..2 {
        let (first, more) = (format!("forced{round}=1"), format!("more{round}=1"));
        begin_epoch(&site, 0, epoch).await;
        site.force("forced", &[&first, "no assignment", &more]).await;
        // Add an ordinary transaction between the forced ones.
        let (code, why) = site.post(&format!("sent{round}=1"), "committed").await;
        assert_eq!(code, 200, "{why}");
        begin_epoch(&site, 0, epoch).await;
        let key = format!("more{round}");
        site.until("what was forced", || site.kv_has(&key)).await;
        site.drain().await;
        // Advance DA beyond the grace period.
        lengthen(&site, 2 * epoch).await;
        node.kill().await;
        node = site.start(std::slice::from_ref(&honest));
        site.until("readiness", || async { site.unready().await.is_empty() }).await;
    }
    site.drain().await;
    let goal = site.status().await.expect("it answers")["da"]["included"].as_u64().expect("a height");
    let block = async |height: u64| {
        site.store_service("GetBlock", &json!({"height": height.to_string()})).await["block"].clone()
    };
    super::follows(&full, goal, block).await;
    let mut blocks = vec![];
    for height in 1..=goal {
        blocks.push(full.block(height).await);
    }
    for tx in ["forced0=1", "more0=1", "sent0=1", "forced1=1", "more1=1", "sent1=1"] {
        assert_eq!(times(&blocks, tx), 1, "{tx}");
    }

    full.stop().await;
    node.terminate().await;

    // Confirm that ev-node really checks forced inclusion, because the result above depends on it. ev-node
    // must detect a proposer that omits forced transactions.
    let site = Site::new(&[&TESTAPP[..], &pace].concat()).await.with_lenient_da().await;
    let node = site.start(&[]);
    site.until("readiness", || async { site.unready().await.is_empty() }).await;
    let mut full = full_node(&program, &site, &pace[2..]).await;
    full.start().await;
    site.force("forced", &["censored=1"]).await;
    lengthen(&site, 3 * epoch).await;
    full.until("ev-node's word on it", || async {
        full.errors().iter().any(|line| line.contains("SEQUENCER IS MALICIOUS"))
    })
    .await;
    full.stop().await;
    node.terminate().await;
}
