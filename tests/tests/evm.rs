//! Directed histories of an Ethereum chain. The random ones are in `histories.rs`.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use baton_messages::engine::{EngineError, InitChain};
use baton_messages::types::{Height, Timestamp, Tx};
use baton_storage::memory::Disk;
use sim::evm::{self, EvmChain};
use sim::history::{Deed, History, Left, Shape, What, Who};
use sim::{ChainApp, Cluster, ClusterPlan, SimApp, cluster_run, sim_run, story};

/// Runs the deeds with two seeds, which give the clients different transactions.
fn holds(span_ms: u64, deeds: &[(u64, What)], adjust: impl Fn(&mut Shape)) {
    for seed in [0, 4] {
        let deeds = deeds.iter().cloned().map(|(at_ms, what)| Deed { at_ms, what }).collect();
        let mut history = History { span_ms, deeds, ..History::calm(seed) };
        adjust(&mut history.shape);
        let outcome = history.run_app(EvmChain);
        assert_eq!(outcome.broken, None, "{}", story::story(&history, &outcome));
    }
}

fn crash(node: Who, down_ms: u64) -> What {
    What::Crash { node, left: Left::All, down_ms }
}

#[test]
fn queues_drain_after_a_witness_has_led() {
    let away = What::Partition { away: vec![Who::Follower(0)], for_ms: 1_000 };
    holds(4_000, &[(1_000, away), (2_000, crash(Who::Leader, 1_500))], |shape| shape.witness = true);
}

#[test]
fn a_committed_drop_that_a_snapshot_skips_is_no_loss() {
    holds(15_000, &[(4_000, crash(Who::Node(1), 5_000)), (10_500, crash(Who::Node(2), 4_400))], |shape| {
        (shape.snapshot_after, shape.keep_entries) = (20, 2);
    });
}

#[test]
fn refused_clients_do_not_run_out_of_accounts() {
    holds(4_000, &[(1_000, What::Apart { for_ms: 3_000 })], |shape| {
        (shape.clients, shape.client_ms, shape.limits.queue_txs) = (3, 5, 12);
    });
}

#[test]
fn a_lazy_chain_lowers_the_base_fee_for_its_backlog() {
    cluster_run(1, |seed| {
        let plan = ClusterPlan {
            app: ChainApp::new(EvmChain),
            pools: EvmChain.pools(&History::calm(seed)),
            adjust: Some(Rc::new(|_, wiring| wiring.settings.executor.lazy = true)),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(1);
        let leader = cluster.wait_for_leader();
        // The base fee starts at 1 gwei, and is below half of that in block 6. It never falls to 6 wei.
        let [cheap, hopeless] = [(0, 500_000_000), (1, 6)]
            .map(|(from, fee)| Tx(Key::of(from).transfer(31_337, 0, Address::ZERO, U256::ONE, fee).0));
        cluster.submit_tx(leader, cheap.clone());
        cluster.submit_tx(leader, hopeless);
        cluster.pass(Duration::from_millis(1_500));
        assert_eq!(cluster.heights(), [Height(6); 3]);
        let block = cluster.reader(leader).block(Height(6)).expect("readable").expect("stored");
        assert_eq!(block.txs(), [cheap]);
    });
}

/// The executor builds no block without this reply.
#[test]
fn an_engine_that_lacks_the_parent_names_no_proposer() {
    sim_run(1, || async {
        let mut engine = EvmChain.open(Arc::new(Disk::new().attach())).expect("it opens");
        let init = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() };
        engine.init_chain(init).await.expect("a genesis");
        assert_eq!(engine.next_proposer(Height(0)).await, Ok(None));
        assert!(matches!(engine.next_proposer(Height(1)).await, Err(EngineError::Unavailable(_))));
    });
}

#[test]
fn the_same_seed_gives_the_same_evm_trace() {
    let history = History { span_ms: 5_000, ..evm::history(1) };
    assert_eq!(history.run_app(EvmChain).trace, history.run_app(EvmChain).trace);
}
