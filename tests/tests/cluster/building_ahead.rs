//! Tests that a lazy leader builds a block while the queue entry of its transactions is in flight.

use std::rc::Rc;
use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use baton_messages::sequencer::{PostTxs, Receipt};
use baton_messages::types::{Height, Tx};
use sim::evm::EvmChain;
use sim::history::History;
use sim::{ChainApp, Cluster, ClusterPlan, SimApp, cluster_run};

const MS: Duration = Duration::from_millis(1);

/// Starts a lazy Ethereum chain, and waits until its log stops growing. Also returns its leader.
fn idle(seed: u64) -> (Cluster, usize) {
    let plan = ClusterPlan {
        app: ChainApp::new(EvmChain),
        pools: EvmChain.pools(&History::calm(seed)),
        adjust: Some(Rc::new(|_, wiring| wiring.settings.executor.lazy = true)),
        fsync: MS * 2,
        ..ClusterPlan::default()
    };
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.reach_everywhere(1);
    let leader = cluster.wait_for_leader();
    let is_accepted = post(&mut cluster, leader, 0);
    cluster.until("the first reply", |_| is_accepted());
    cluster.pass(Duration::from_secs(3));
    (cluster, leader)
}

fn transfer(nonce: u64) -> Tx {
    Tx(Key::of(0).transfer(31_337, nonce, Address::ZERO, U256::ONE, 100_000_000_000).0)
}

/// Posts a transfer that must not be refused. The closure returns whether it has been acknowledged.
fn post(cluster: &mut Cluster, member: usize, nonce: u64) -> impl Fn() -> bool + use<> {
    let tx = transfer(nonce);
    cluster.machine(member).oracle.attempt(&tx);
    let done = cluster.begin(member, |node| async move {
        let reply = node.ports().sequencer.post_txs.send(PostTxs { txs: vec![tx], since: None }).await;
        let receipts = reply.expect("the member runs").expect("a quorum has it").receipts;
        assert!(matches!(receipts[..], [Receipt::Queued(_) | Receipt::InChain(..)]), "{receipts:?}");
    });
    move || done.borrow().is_some()
}

fn mined(cluster: &Cluster, member: usize) -> Vec<Tx> {
    let reader = cluster.reader(member);
    let block = |height| reader.block(Height(height)).expect("it is readable").expect("it is stored");
    (1..=reader.tip().height.0).flat_map(|height| block(height).txs().to_vec()).collect()
}

#[test]
fn the_block_is_proposed_before_its_transaction_is_acknowledged() {
    cluster_run(1, |seed| {
        let (mut cluster, leader) = idle(seed);
        let logged = |cluster: &Cluster| cluster.reader(leader).durable_log().expect("it has a log").1.0;
        let (before, followers) = (logged(&cluster), [(leader + 1) % 3, (leader + 2) % 3]);
        for follower in followers {
            cluster.hold(leader, follower);
        }
        let is_accepted = post(&mut cluster, leader, 1);
        cluster.pass(MS * 20);
        assert_eq!((logged(&cluster) - before, is_accepted()), (2, false));
        for follower in followers {
            cluster.release(leader, follower);
        }
        cluster
            .until("the reply and the block", |cluster| is_accepted() && mined(cluster, leader).len() == 2);
        cluster.check();
    });
}

#[test]
fn the_transaction_is_mined_once_whenever_the_leader_fails() {
    for step in 0..24 {
        cluster_run(u64::from(step), move |seed| {
            let (mut cluster, leader) = idle(seed);
            let follower = (leader + 1) % 3;
            let is_accepted = post(&mut cluster, follower, 1);
            cluster.pass(MS * (step / 2));
            match step % 2 {
                0 => cluster.kill(leader),
                _ => cluster.partition(&[leader]),
            }
            cluster.until("the reply", |_| is_accepted());
            cluster.pass(Duration::from_secs(1));
            cluster.heal();
            let is_accepted = post(&mut cluster, follower, 2);
            cluster.until("the next block", |cluster| is_accepted() && mined(cluster, follower).len() >= 3);
            assert_eq!(mined(&cluster, follower), [0, 1, 2].map(transfer));
            cluster.check();
        });
    }
}
