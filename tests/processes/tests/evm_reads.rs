//! Tests that no member answers from an older state than another has shown, with shared and with skipped rounds.

use std::cell::Cell;
use std::time::Duration;

use alloy_primitives::U64;
use futures::future::join_all;
use serde_json::json;
use sim::process::{CALM_FLAGS, Eth, EthCluster, Wish, quantity};
use tokio::time::sleep;

/// Checks a member against the highest block that any member has `shown`. Returns `None` if the member refuses.
async fn check(eth: &Eth, shown: &Cell<u64>) -> Option<()> {
    let block = |number: u64| eth.ask("eth_getBlockByNumber", json!([U64::from(number), false]));
    let next = shown.get() + 1;
    if block(next).await.ok()?.is_object() {
        shown.set(shown.get().max(next));
    }
    let known = shown.get();
    assert!(block(known).await.ok()?.is_object(), "block {known} was shown, and is now unknown");
    let known = shown.get();
    let latest: u64 = quantity(&eth.ask("eth_blockNumber", json!([])).await.ok()?);
    assert!(latest >= known, "block {known} was shown, and the latest is now {latest}");
    shown.set(shown.get().max(latest));
    Some(())
}

#[tokio::test]
async fn concurrent_reads_never_go_back_across_a_failover() {
    let wish = Wish::of(3, &[&CALM_FLAGS[..], &["--node.block_time=50ms"]].concat());
    let mut cluster = EthCluster::start(wish, &EthCluster::genesis([]), &["--rpc.reads=consistent"]).await;
    let members = cluster.eth.clone();
    let shown = Cell::new(members[0].height().await);
    let is_over = Cell::new(false);
    let read = async |client: usize| {
        while !is_over.get() {
            if check(&members[client % 3], &shown).await.is_none() {
                sleep(Duration::from_millis(50)).await;
            }
        }
    };
    let fail_over = async {
        let goal = shown.get() + 20;
        cluster.members.until("blocks before the failover", || async { shown.get() >= goal }).await;
        let leader = cluster.leader().await.0;
        cluster.members.kill(leader).await;
        let goal = shown.get() + 20;
        cluster.members.until("blocks after the failover", || async { shown.get() >= goal }).await;
        cluster.members.start(leader, &[]);
        let is_served = || async { check(&members[leader], &shown).await.is_some() };
        cluster.members.until("reads from the restarted member", is_served).await;
        is_over.set(true);
    };
    tokio::join!(join_all((0..12).map(read)), fail_over);
}
