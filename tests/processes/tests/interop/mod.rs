//! Tests that Baton and ev-node follow each other's chains, from DA and from peers.
//!
//! The tests are skipped unless `BATON_EVNODE` names ev-node's `testapp`. `docs/internals/interop.md` lists the
//! required programs and the ev-node commit.

mod clients;
mod forced;
mod geth;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use sim::process::{CALM_FLAGS, EvNode, Follower, Load, Members, Site, Wish, peer_address};
use sim::skip;

const TESTAPP: [&str; 2] = ["--engine.kv_roots", "testapp"];

/// Returns the path of ev-node, or records a skip.
pub(crate) fn evnode(check: &str) -> Option<PathBuf> {
    let program = EvNode::program();
    if program.is_none() {
        skip(check, "ev-node", "BATON_EVNODE does not name ev-node's testapp");
    }
    program
}

async fn ours(follower: &Follower, height: u64) -> Value {
    follower.store_service("GetBlock", &json!({"height": height.to_string()})).await["block"].clone()
}

/// The source of a full node's blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum From {
    Da,
    Peers,
    Both,
}

/// Lets a Baton full node follow 1 000 blocks of ev-node's sequencer (the aggregator). Both nodes are
/// restarted along the way.
async fn follows_ev_node(program: &Path, from: From) {
    // The site provides only the DA server. Its node is never started.
    let site = Site::new(&[]).await;
    let url = site.da_url();
    let pace = [
        "--evnode.da.address",
        &url,
        "--evnode.da.namespace",
        "interop",
        "--evnode.node.block_time",
        "30ms",
        "--evnode.node.scrape_interval",
        "30ms",
        "--evnode.da.block_time",
        "1s",
        "--evnode.da.batching_strategy",
        "immediate",
    ];
    let mut aggregator = EvNode::aggregator(program, &pace).await;
    aggregator.start().await;
    for number in 0..20 {
        aggregator.post(&format!("k{number}=v{number}")).await;
    }
    let peer = aggregator.peer_address().await;
    let da = [("--da.address", url.as_str()), ("--da.namespace", "interop")];
    let peers = [("--p2p.peers", peer.as_str())];
    let place = match from {
        From::Da => da.to_vec(),
        From::Peers => peers.to_vec(),
        From::Both => [&da[..], &peers].concat(),
    };
    let flags = [&TESTAPP[..], &["--evnode.da.block_time", "1s"]].concat();
    let mut follower = Follower::of(&aggregator.genesis(), &place, &flags).await;
    let reached = async |follower: &Follower, height: u64| match from {
        From::Peers => follower.execute(height).await,
        From::Da | From::Both => follower.reach(height).await,
    };
    follower.start();
    aggregator.until("blocks", || async { aggregator.height().await > 300 }).await;
    reached(&follower, 150).await;
    follower.kill().await;
    aggregator.stop().await;
    aggregator.start().await;
    aggregator.post("after=restart").await;
    follower.start();
    for number in 0..20 {
        aggregator.post(&format!("more{number}=v{number}")).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    aggregator.until("blocks", || async { aggregator.height().await > 1_000 }).await;
    let goal = 1_000;
    reached(&follower, goal).await;
    assert_eq!(follower.kv("/kv?key=k7").await, (200, "v7".to_owned()));
    assert_eq!(follower.kv("/kv?key=after").await, (200, "restart".to_owned()));
    let mut with_txs = 0;
    for height in 1..=goal {
        let (theirs, ours) = (aggregator.block(height).await, ours(&follower, height).await);
        assert!(theirs.is_object(), "height {height}");
        assert_eq!(ours, theirs, "height {height}");
        with_txs += u32::from(theirs["data"]["txs"].is_array());
    }
    assert!(with_txs >= 10, "blocks with transactions are followed too: {with_txs}");
    follower.terminate().await;
    aggregator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_follows_ev_node_from_da_across_restarts() {
    let check = "a_full_node_follows_ev_node_from_da_across_restarts";
    let Some(program) = evnode(check) else { return };
    follows_ev_node(&program, From::Da).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_follows_ev_node_from_peers_across_restarts() {
    let check = "a_full_node_follows_ev_node_from_peers_across_restarts";
    let Some(program) = evnode(check) else { return };
    follows_ev_node(&program, From::Peers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_follows_ev_node_from_both_across_restarts() {
    let check = "a_full_node_follows_ev_node_from_both_across_restarts";
    let Some(program) = evnode(check) else { return };
    follows_ev_node(&program, From::Both).await;
}

/// Waits until ev-node's full node reaches `goal`, and compares all its blocks with Baton's.
pub(crate) async fn follows(full: &EvNode, goal: u64, block: impl AsyncFn(u64) -> Value) {
    full.until("a height", || async { full.height().await >= goal }).await;
    for height in 1..=goal {
        let theirs = full.block(height).await;
        assert!(theirs.is_object(), "height {height}: {}", full.tail());
        assert_eq!(theirs, block(height).await, "height {height}");
    }
    // These ev-node components log an error when they receive invalid data from Baton.
    for line in full.errors() {
        let ours = ["syncer", "da_retriever", "da_follower", "executor", "sync"];
        assert!(!ours.iter().any(|part| line.contains(&format!("component={part}"))), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_full_node_follows_a_node_from_da() {
    let Some(program) = evnode("ev_nodes_full_node_follows_a_node_from_da") else { return };
    let flags =
        [&TESTAPP[..], &["--evnode.node.block_time", "200ms", "--evnode.da.block_time", "1s"]].concat();
    let site = Site::new(&flags).await.with_lenient_da().await;
    let node = site.started().await;
    for number in 0..10 {
        let (code, why) = site.post(&format!("k{number}=v{number}"), "committed").await;
        assert_eq!(code, 200, "{why}");
    }
    let url = site.da_url();
    let place = [
        "--evnode.da.address",
        &url,
        "--evnode.da.namespace",
        "chaos-headers",
        "--evnode.da.data_namespace",
        "chaos-data",
    ];
    let flags = [&place[..], &["--evnode.da.block_time", "1s"]].concat();
    let mut full = EvNode::full(&program, &site.home.genesis(), &flags).await;
    full.start().await;
    site.until("blocks", || async { site.height().await >= 40 }).await;
    site.drain().await;
    let block = async |height: u64| {
        site.store_service("GetBlock", &json!({"height": height.to_string()})).await["block"].clone()
    };
    follows(&full, 40, block).await;
    full.stop().await;
    assert_eq!(node.terminate().await, Some(0));
}

/// Creates an ev-node full node for a cluster. With `From::Peers`, the node is given a DA namespace to which
/// nobody posts, so it can get blocks only from peers.
///
/// `From::Da` needs the lenient DA server: ev-node loses blobs if both of its namespaces are in one DA block.
pub(crate) async fn full_node(program: &Path, members: &Members, from: From) -> EvNode {
    let url = members.da_url();
    let mut peers = Vec::new();
    for number in 0..3 {
        peers.push(peer_address(&sim::process::http_client(), &members.rpc_url(number)).await);
    }
    let peers = peers.join(",");
    let [headers, data] = match from {
        From::Peers => ["nobody-posts-here"; 2],
        From::Da | From::Both => ["chaos-headers", "chaos-data"],
    };
    let mut flags = vec!["--evnode.da.address", &url, "--evnode.da.block_time", "1s"];
    flags.extend(["--evnode.da.namespace", headers, "--evnode.da.data_namespace", data]);
    if from != From::Da {
        flags.extend(["--evnode.p2p.peers", &peers]);
    }
    EvNode::full(program, &members.home(0).genesis(), &flags).await
}

async fn follows_a_cluster_through_a_failover(program: &Path, from: From) {
    let flags =
        [&TESTAPP[..], &["--evnode.node.block_time", "200ms", "--evnode.da.block_time", "1s"], &CALM_FLAGS]
            .concat();
    let mut members = match from {
        From::Da => Members::with_lenient_da(Wish::of(3, &flags)).await,
        From::Peers | From::Both => Members::new(Wish::of(3, &flags)).await,
    };
    members.start_all().await;
    let load = Load::over(&members.kv_urls(), &members.oracle, 1, Duration::from_millis(300));
    let mut full = full_node(program, &members, from).await;
    full.start().await;
    full.until("blocks", || async { full.height().await >= 5 }).await;
    let leader = members.leader().await;
    let before = members.height_of(leader).await;
    members.kill(leader).await;
    members.reach(before + 10).await;
    members.start(leader, &[]);
    load.stop().await;
    members.drain().await;
    let block = async |height: u64| {
        let url = format!("{}/evnode.v1.StoreService/GetBlock", members.rpc_url(0));
        let request = sim::process::http_client().post(url).json(&json!({"height": height.to_string()}));
        let answer: Value = request.send().await.expect("it answers").json().await.expect("JSON");
        answer["block"].clone()
    };
    follows(&full, before + 10, block).await;
    full.stop().await;
    members.verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_full_node_follows_a_failover_from_da() {
    let check = "ev_nodes_full_node_follows_a_failover_from_da";
    let Some(program) = evnode(check) else { return };
    follows_a_cluster_through_a_failover(&program, From::Da).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_full_node_follows_a_failover_from_peers() {
    let check = "ev_nodes_full_node_follows_a_failover_from_peers";
    let Some(program) = evnode(check) else { return };
    follows_a_cluster_through_a_failover(&program, From::Peers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ev_nodes_full_node_follows_a_node_from_peers() {
    let Some(program) = evnode("ev_nodes_full_node_follows_a_node_from_peers") else { return };
    let flags = [&TESTAPP[..], &["--evnode.node.block_time", "100ms"]].concat();
    let site = Site::new(&flags).await;
    let node = site.started().await;
    let peer = peer_address(&sim::process::http_client(), &site.rpc_url()).await;
    // Produce some blocks first, so that the full node must fetch old blocks.
    site.until("a history", || async { site.height().await >= 50 }).await;
    let url = site.da_url();
    let place = ["--evnode.da.address", &url, "--evnode.da.namespace", "nobody-posts-here"];
    let flags = [&place[..], &["--evnode.da.block_time", "1s", "--evnode.p2p.peers", &peer]].concat();
    let mut full = EvNode::full(&program, &site.home.genesis(), &flags).await;
    full.start().await;
    for number in 0..50 {
        let (code, why) = site.post(&format!("k{number}=v{number}"), "committed").await;
        assert_eq!(code, 200, "{why}");
    }
    site.until("blocks", || async { site.height().await >= 220 }).await;
    let block = async |height: u64| {
        site.store_service("GetBlock", &json!({"height": height.to_string()})).await["block"].clone()
    };
    follows(&full, 200, block).await;
    full.stop().await;
    assert_eq!(node.terminate().await, Some(0));
}
