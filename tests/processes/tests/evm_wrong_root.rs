//! Tests that an Ethereum cluster survives a wrong write in its leader's state (P17).

use std::cell::Cell;
use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use futures::future::join_all;
use serde_json::json;
use sim::process::{
    CALM_FLAGS, COARSE, Eth, EthCluster, Follower, Members, PATIENCE, Scrape, Stalls, Wish, quantity,
};
use tokio::time::{Instant, sleep};

const CLIENTS: u64 = 4;
const FEE: u128 = 100_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const RECIPIENT: Address = Address::repeat_byte(0x77);

/// Sends transfers of one wei to the members in turn, each once `reader` shows the last. Returns their number, and the
/// longest time that one has taken.
async fn transfer(key: Key, members: &[Eth], reader: &Eth, is_done: &Cell<bool>) -> (u64, Duration) {
    let stalls = Stalls::watch();
    let mut members = members.iter().cycle();
    let mut count = 0;
    let mut longest = Duration::ZERO;
    while !is_done.get() {
        let began = Instant::now();
        let raw = key.transfer(EthCluster::CHAIN_ID, count, RECIPIENT, U256::ONE, FEE);
        let mut is_accepted = false;
        loop {
            assert!(began.elapsed() < PATIENCE, "{} does not show transfer {count}", reader.server());
            if !is_accepted {
                let member = members.next().expect("the cycle is endless");
                is_accepted = member.ask("eth_sendRawTransaction", json!([raw])).await.is_ok();
            }
            sleep(POLL_INTERVAL).await;
            let nonce = reader.ask("eth_getTransactionCount", json!([key.address(), "latest"])).await;
            if nonce.is_ok_and(|nonce| quantity::<u64>(&nonce) > count) {
                break;
            }
        }
        count += 1;
        longest = longest.max(began.elapsed().saturating_sub(stalls.since(began)));
    }
    (count, longest)
}

async fn disputes(members: &Members, number: usize) -> Option<f64> {
    let (_, text) = members.answer(number, "/metrics").await?;
    Scrape::parse(&text).ok()?.value("evnode_roots_disputes_total")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_write_on_the_leader_is_repaired_under_load() {
    let genesis = EthCluster::genesis((0..CLIENTS).map(|number| Key::of(number).address()));
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=100ms"]].concat());
    let mut cluster = EthCluster::new(wish, &genesis, &["--eth.client_rate=0"]).await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let trigger = |number: usize| directory.path().join(format!("n{number}"));
    for number in 0..3 {
        let failpoint = format!("engine.wrong_write=return({})", trigger(number).display());
        cluster.members.start(number, &[("FAILPOINTS", failpoint)]);
    }
    let members = &cluster.members;
    members.reach_everywhere(3).await;

    let (flags, public) = cluster.full_node_flags();
    let peers = join_all((0..3).map(|number| members.peer_address(number))).await.join(",");
    let place = [("--p2p.peers", peers.as_str()), ("--eth.client_rate", "0")];
    let mut full =
        Follower::of(&members.home(0).genesis(), &place, &flags.each_ref().map(String::as_str)).await;
    full.start();
    full.execute(members.height().await).await;

    // Each node has one client that reads from it.
    let nodes: Vec<&Eth> = cluster.eth.iter().chain([&public]).collect();
    let is_done = Cell::new(false);
    let clients = (0..CLIENTS)
        .zip(&nodes)
        .map(|(number, node)| transfer(Key::of(number), &cluster.eth, node, &is_done));
    let damage = async {
        members.reach(members.height().await + 5).await;
        let leader = members.leader().await;
        // An election can discard the block that the failpoint has damaged.
        let has_dispute = || async {
            let has_dispute = disputes(members, leader).await >= Some(1.0);
            if !has_dispute && !trigger(leader).exists() {
                std::fs::write(trigger(leader), "").expect("a file is written");
                sleep(Duration::from_secs(1)).await;
            }
            has_dispute
        };
        members.until("a dispute", has_dispute).await;
        members.reach(members.height().await + 15).await;
        is_done.set(true);
        leader
    };
    let (results, damaged) = tokio::join!(join_all(clients), damage);

    for (_, longest) in &results {
        assert!(*longest < COARSE, "a transfer took {longest:?}:\n{}", members.tail(damaged));
    }
    assert_ne!(members.leader().await, damaged, "it has handed over");
    let is_ready =
        || async { members.answer(damaged, "/health/ready").await.is_some_and(|(code, _)| code == 200) };
    members.until("the repaired member's readiness", is_ready).await;

    let height = members.height().await;
    full.execute(height).await;
    let sent: u64 = results.iter().map(|(count, _)| count).sum();
    let numbers: Vec<_> = (1..=height).map(|number| json!([format!("{number:#x}"), false])).collect();
    let blocks = public.batch("eth_getBlockByNumber", &numbers).await;
    assert!(blocks.iter().all(|block| block.as_ref().is_ok_and(|block| block["stateRoot"].is_string())));
    for node in nodes {
        members.until("the last block", || async { node.height().await >= height }).await;
        assert_eq!(node.batch("eth_getBlockByNumber", &numbers).await, blocks, "{}", node.server());
        assert_eq!(quantity::<u64>(&node.get("eth_getBalance", json!([RECIPIENT, "latest"])).await), sent);
    }
    full.terminate().await;
}
