//! Tests full nodes that sync only from peers, with real processes and connections.

use std::time::Duration;

use baton_actors::execution::engine::Execution;
use baton_actors::execution::engine::kv::{Config, Kv};
use baton_messages::engine::InitChain;
use baton_messages::types::Height;
use baton_runtime::place::open_options;
use baton_storage::Store;
use serde_json::json;
use sim::process::{Follower, Load, Members, Site, TIMES, Wish, hashes};
use tokio::time::{Instant, sleep};

/// Default number of blocks that the full node lacks. `BATON_BEHIND` overrides it.
const BEHIND: u64 = 3_000;
/// Default transactions per block and bytes per transaction. `BATON_TXS` and `BATON_TX_BYTES` override them.
const SHAPE: (u32, u32) = (10, 100);

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

async fn executed(follower: &Follower) -> u64 {
    follower.status().await["follow"]["executed"].as_u64().unwrap_or_default()
}

/// Returns how many seconds an engine without a node needs to execute the first `blocks` blocks of the site's
/// chain.
async fn engine_alone(site: &Site, blocks: u64) -> f64 {
    let genesis = site.genesis();
    let source = Store::open(open_options(&site.home, &genesis)).expect("the node has stopped");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let home = baton_base::home::Home::new(directory.path().join("engine"));
    std::fs::create_dir_all(home.data()).expect("it can be made");
    let own = Store::create(open_options(&home, &genesis), uuid::Uuid::from_u128(1)).expect("a new store");
    let mut engine = Kv::open(own.backend(), Config::default()).expect("it opens");
    let init = InitChain {
        time: genesis.start_time,
        initial_height: genesis.initial_height,
        chain_id: genesis.chain_id.clone(),
    };
    engine.init_chain(init).await.expect("an empty engine");
    let reader = source.reader();
    let began = Instant::now();
    for height in (1..=blocks).map(Height) {
        let block = reader.block(height).expect("readable").expect("no gap");
        engine.execute_block(block).await.expect("it was executed before");
    }
    let took = began.elapsed();
    source.close();
    own.close();
    took.as_secs_f64()
}

/// Compares two rates in the same run: a full node that catches up, and an engine that executes the same
/// blocks without a node. The full node must reach at least a tenth of the engine's rate. The threshold is
/// low because the machine may be busy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_far_behind_catches_up_with_bounded_memory() {
    let behind = number("BATON_BEHIND").unwrap_or(BEHIND);
    let shape =
        |name, default: u32| number(name).map_or(default, |number| u32::try_from(number).expect("small"));
    let (txs, tx_bytes) = (shape("BATON_TXS", SHAPE.0), shape("BATON_TX_BYTES", SHAPE.1));
    let mut site = Site::new(&["--evnode.node.block_time", "100ms"]).await;
    site.generate(behind, txs, tx_bytes).await;
    let node = site.started().await;
    site.until("a new block", || async { site.height().await > behind }).await;
    // Stop DA, so that the peer is the only source of blocks.
    site.take_da().kill().await;
    let peer = site.peer_address().await;
    // With the memory of a large machine, the store's cache and write buffers would still be filling.
    let flags = ["--node.memory", "536870912"];
    let mut follower = Follower::of(&site.home.genesis(), &[("--evnode.p2p.peers", &peer)], &flags).await;
    follower.start();
    follower.until("the first blocks", || async { executed(&follower).await > 0 }).await;
    let (began, from) = (Instant::now(), executed(&follower).await);
    let (mut first, mut most) = (None, 0);
    let height = loop {
        let (height, memory) = (executed(&follower).await, follower.footprint().memory);
        // Take the memory baseline after the warm-up.
        if height >= behind / 4 {
            first.get_or_insert(memory);
        }
        most = most.max(memory);
        if height >= behind {
            break height;
        }
        assert!(began.elapsed() < Duration::from_secs(600), "it stands at {height}:\n{}", follower.tail());
        sleep(Duration::from_millis(50)).await;
    };
    let took = began.elapsed().as_secs_f64();
    let (first, last) = (first.expect("the loop passed a quarter"), follower.footprint().memory);
    follower
        .until("the head", || async { site.height().await.saturating_sub(executed(&follower).await) < 10 })
        .await;
    follower.terminate().await;
    assert_eq!(node.terminate().await, Some(0));
    let (followed, chain) = (follower.hashes(), hashes(&site.home, &site.genesis()));
    assert!(followed.len() as u64 > behind, "it goes on with what is made now");
    assert_eq!(followed, chain[..followed.len()]);
    let rate = (height - from) as f64 / took;
    let alone = behind as f64 / engine_alone(&site, behind).await;
    let mib = |bytes: u64| bytes >> 20;
    println!(
        "{behind} blocks of {txs} x {tx_bytes} bytes: {rate:.0} blocks/s, {:.0} times as fast as they are made at ten \
         per second, {:.0} % of the engine alone ({alone:.0} blocks/s); memory {} MiB after a quarter, {} MiB at \
         the end, {} MiB at most",
        rate / 10.0,
        100.0 * rate / alone,
        mib(first),
        mib(last),
        mib(most),
    );
    assert!(rate > alone / 10.0, "{rate} blocks per second, the engine alone {alone}");
    assert!(most < first + (64 << 20), "memory grows: {} MiB, then {} MiB", mib(first), mib(most));
}

/// Default number of leader kills. `BATON_KILLS` overrides it. A long test run uses 20.
const KILLS: u64 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gossiping_full_node_sees_one_chain_across_leader_kills() {
    let mut members = Members::new(Wish::of(3, &TIMES)).await;
    // The full node syncs only from peers. Its one configured peer has a member's ID, but an address at which
    // nobody listens. So the full node cannot dial out, and the members must dial it.
    let key = baton_runtime::keys::node_key(members.home(0)).expect("init made one");
    let peer = format!("/ip4/127.0.0.1/tcp/1/p2p/{}", baton_transport::p2p::peer_id(&key));
    let mut observer = Follower::of(&members.home(0).genesis(), &[("--evnode.p2p.peers", &peer)], &[]).await;
    let env = [("BATON_P2P_PEERS", observer.peer_address())];
    observer.start();
    for number in 0..3 {
        members.start(number, &env);
    }
    members.leader().await;
    let load = Load::over(&members.kv_urls(), &members.oracle, 2, Duration::from_millis(20));
    for kill in 0..number("BATON_KILLS").unwrap_or(KILLS) {
        let leader = members.leader().await;
        let before = members.height_of(leader).await;
        members.reach(before + 3).await;
        observer.until("the blocks so far", || async { executed(&observer).await >= before }).await;
        sleep(Duration::from_millis(37 * kill % 100)).await;
        members.kill(leader).await;
        members.reach(before + 8).await;
        members.start(leader, &env);
    }
    load.stop().await;
    let height = members.height().await;
    members.reach(height + 5).await;
    observer.until("the last blocks", || async { executed(&observer).await >= height }).await;
    let status = observer.status().await;
    assert_eq!(
        status["follow"]["evidence"],
        json!(0),
        "P1: two headers of one height were gossiped: {status}"
    );
    let metrics = observer.metrics().await;
    let gossip = metrics.lines().any(|line| line.starts_with("evnode_p2p_gossip") && !line.ends_with(" 0"));
    assert!(gossip, "nothing was gossiped: {metrics}");
    observer.terminate().await;
    members.drain().await;
    let genesis = baton_base::genesis::load(&members.home(0).genesis()).expect("there is one");
    members.verify().await;
    let (seen, chain) = (observer.hashes(), hashes(members.home(0), &genesis));
    assert!(seen.len() as u64 >= height);
    assert_eq!(seen, chain[..seen.len()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_node_is_ready_in_a_pause_until_it_loses_its_peer() {
    let site = Site::new(&["--node.block_time", "100ms"]).await;
    let node = site.started().await;
    let peer = site.peer_address().await;
    let flags = ["--p2p.peers", &peer, "--node.readiness_window_seconds", "3"];
    let mut full = Follower::new(&site.home.genesis(), &site.da_url(), &flags).await;
    full.start();
    full.execute(2).await;
    let mut pause = tokio::process::Command::new(sim::process::baton());
    let paused = pause.arg("pause").arg("--home").arg(site.home.root()).output().await.expect("it runs");
    assert!(paused.status.success(), "{paused:?}");
    // The last block must grow older than the window.
    sleep(Duration::from_secs(4)).await;
    full.until("readiness", || async { full.unready().await.is_empty() }).await;
    node.kill().await;
    full.until("doubt", || async { full.unready().await.contains("no source confirms") }).await;
    full.terminate().await;
}
