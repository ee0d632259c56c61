//! The checks that follow the phases: a high tip overtakes a full queue, and an earlier release follows the chain.

use std::path::Path;

use alloy_primitives::{Bytes, keccak256};
use baton_evm_engine::dev::Key;
use serde_json::json;
use sim::process::{Eth, EthCluster, Follower, PATIENCE, quantity};
use tokio::time::Instant;

use super::abuses::FORCED_NAMESPACE;
use super::accounts::{CHEAP, Tips, URGENT, transfer};

/// Sends ready transactions with this tip until the member's queue is full of them.
async fn fill(member: &Eth, senders: impl Iterator<Item = u64> + Clone, tip: u128) {
    let deadline = Instant::now() + PATIENCE;
    // Many source addresses keep the limits per client out of the way.
    let clients: Vec<Eth> = (150..250).map(|host| member.with_source(host)).collect();
    for (key, client) in senders.cycle().map(Key::of).zip(clients.iter().cycle()) {
        let next = client.nonce(key.address(), "pending").await;
        let txs: Vec<Bytes> = (next..next + 50).map(|nonce| key.raw(transfer(nonce, tip))).collect();
        let refusal = client.send_all(&txs).await.into_iter().find_map(Result::err);
        if refusal.as_ref().is_some_and(|error| error.message == "txpool is full") {
            return;
        }
        assert!(Instant::now() < deadline, "the queue does not fill: {refusal:?}");
    }
}

/// Fills the queues of a follower and the leader with more than a block holds. Then sends one transaction with a
/// high tip to each. These two must open the next block.
pub async fn high_tips_overtake_a_full_queue(cluster: &EthCluster, tips: Tips) {
    cluster.pause().await;
    let leader = cluster.leader().await.0;
    let entries = [&cluster.eth[(leader + 1) % 3], &cluster.eth[leader]];
    let [_, leader] = entries;
    for (parity, member) in (0..).zip(entries) {
        fill(member, CHEAP.filter(move |sender| sender % 2 == parity), tips.honest).await;
    }
    let queued = leader.get("txpool_status", json!([])).await;
    let mut urgent = vec![];
    for (member, key) in entries.iter().zip(URGENT.map(Key::of)) {
        let raw = key.raw(transfer(0, 100 * tips.high));
        member.get("eth_sendRawTransaction", json!([raw])).await;
        urgent.push(keccak256(raw));
    }
    let sent = Instant::now();
    cluster.members.until("the high tip at the leader", || leader.knows(urgent[0])).await;
    let (forwarded, next) = (sent.elapsed(), leader.height().await + 1);
    cluster.resume().await;
    for hash in urgent {
        let receipt = || leader.get("eth_getTransactionReceipt", json!([hash]));
        cluster.members.until("the receipt of a high tip", || async { !receipt().await.is_null() }).await;
        let receipt = receipt().await;
        let (block, index): (u64, u64) =
            (quantity(&receipt["blockNumber"]), quantity(&receipt["transactionIndex"]));
        let mut earlier = 0;
        for number in next..block {
            earlier += leader.block(number).await["transactions"].as_array().expect("a list").len();
        }
        assert_eq!((earlier, index < 2), (0, true), "a high tip has index {index} in block {block}");
    }
    println!(
        "high tips overtook a full queue ({queued}); the follower's reached the leader in {forwarded:.0?}"
    );
}

/// Lets a fourth member and a full node of another release execute the whole chain, and compares the last hash.
pub async fn an_old_release_follows(cluster: &EthCluster, old: &Path) {
    // The chain that is compared includes the blocks that empty the full queue.
    let is_idle = || async {
        let block = cluster.eth[0].block(cluster.eth[0].height().await).await;
        block["transactions"] == json!([])
    };
    cluster.members.until("an empty block", is_idle).await;
    let height = cluster.eth[0].height().await;
    let expected = cluster.eth[0].block(height).await["hash"].take();

    let (members, (flags, full_eth)) = (&cluster.members, cluster.full_node_flags());
    let mut flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    flags.extend(["--da.block_time=1s", "--da.forced_inclusion_namespace", FORCED_NAMESPACE]);
    let mut full = Follower::run_by(old, &members.home(0).genesis(), &members.da_url(), &flags).await;
    full.start();

    // The patience applies to each step, because the time for the whole chain grows with the trial.
    let executed = async |node: &Eth| {
        node.ask("eth_blockNumber", json!([])).await.map_or(0, |number| quantity::<u64>(&number))
    };
    for step in (0..height).step_by(20).chain([height]) {
        members.until("the old member", || async { executed(&cluster.eth[3]).await >= step }).await;
        full.until("the old full node", || async { executed(&full_eth).await >= step }).await;
    }
    for node in cluster.eth.iter().chain([&full_eth]) {
        assert_eq!(node.block(height).await["hash"], expected, "block {height} at {}", node.server());
    }
    full.reach(height).await;
    assert_eq!(full.left_out().await, Some(0.0), "the old full node misses forced transactions");
    println!("a member and a full node of {} have the same hash at block {height}", old.display());
}
