//! An accepted transaction that exceeds a lowered limit is mined or dropped with a reason, and delays no other (P3, P11).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::Address;
use baton_evm_engine::dev::Key;
use baton_messages::sequencer::{AwaitError, AwaitTx, Level, PostTxs, Receipt};
use baton_messages::types::Tx;
use baton_wiring::wiring::Wiring;
use sim::evm::EvmChain;
use sim::history::History;
use sim::{ChainApp, Cluster, ClusterPlan, SimApp, cluster_run};

const BLOCK_TIME: Duration = Duration::from_secs(1);
const LOW_BYTES: usize = 2_000;

/// Returns an Ethereum transaction with this much calldata.
pub(super) fn call(sender: u64, nonce: u64, bytes: usize) -> Tx {
    let call = TxEip1559 {
        chain_id: 31_337,
        nonce,
        to: Address::ZERO.into(),
        gas_limit: 21_000 + 10 * bytes as u64,
        max_fee_per_gas: 10_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        input: vec![0; bytes].into(),
        ..TxEip1559::default()
    };
    Tx(Key::of(sender).raw(call).0)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum App {
    KeyValue,
    ByTip,
    ByArrival,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lowered {
    BlockSize,
    TxSize,
}

/// A rolling restart that has reached every member except the leader, n0.
struct Rollout {
    cluster: Cluster,
    app: App,
    is_complete: Rc<Cell<bool>>,
}

impl Rollout {
    fn start(seed: u64, app: App, lowered: Lowered, members: usize) -> Self {
        let is_complete = Rc::new(Cell::new(false));
        let shared = is_complete.clone();
        let adjust = move |node: usize, wiring: &mut Wiring| {
            if node > 0 || shared.get() {
                wiring.settings.sequencer.max_tx_bytes = LOW_BYTES - 16;
                if lowered == Lowered::BlockSize {
                    wiring.settings.executor.max_bytes = LOW_BYTES;
                }
            }
        };
        let mut plan =
            ClusterPlan { block_time: BLOCK_TIME, adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
        if app != App::KeyValue {
            plan.app = ChainApp::new(EvmChain);
            // The seed of a history selects the order of its pools.
            plan.pools = EvmChain.pools(&History::calm(u64::from(app == App::ByArrival)));
        }
        let mut cluster = Cluster::start_with(members, seed, plan);
        cluster.reach_everywhere(2);
        cluster.elect(0);
        Self { cluster, app, is_complete }
    }

    fn tx(&self, sender: u64, bytes: usize) -> Tx {
        match self.app {
            App::KeyValue => Tx(format!("key{sender}=1{}", "0".repeat(bytes)).into()),
            App::ByTip | App::ByArrival => call(sender, 0, bytes),
        }
    }

    fn post(&mut self, node: usize, tx: &Tx) {
        self.cluster.machine(node).oracle.attempt(tx);
        let post = PostTxs { txs: vec![tx.clone()], since: None };
        let reply = self.cluster.ask(node, async |node| node.ports().sequencer.post_txs.send(post).await);
        let posted = reply.expect("it runs").expect("it replies").expect("it accepts");
        assert!(!matches!(posted.receipts[0], Receipt::Dropped(..)), "{posted:?}");
    }

    /// Lets n0 accept a large transaction between two blocks, and restarts it with the lower limit.
    fn complete(&mut self, is_shared: bool) -> Tx {
        self.cluster.reach_everywhere(super::highest_tip(&self.cluster).0 + 2);
        let large = self.tx(0, 2 * LOW_BYTES);
        if is_shared || self.cluster.len() == 1 {
            self.post(0, &large);
            self.cluster.kill(0);
        } else {
            self.cluster.kill(0);
            self.cluster.queue_locally(0, large.clone());
        }
        self.is_complete.set(true);
        sim::evm::pass(&mut self.cluster, BLOCK_TIME * 3);
        self.cluster.restart(0);
        sim::evm::pass(&mut self.cluster, BLOCK_TIME * 5);
        large
    }

    fn outcome(&mut self, node: usize, tx: &Tx) -> Result<(), AwaitError> {
        let wait = AwaitTx { hash: tx.hash(), level: Level::Committed };
        let reply =
            self.cluster.ask(node, async move |node| node.ports().sequencer.await_tx.send(wait).await);
        reply.expect("it runs").expect("it replies").map(drop)
    }
}

/// Checks every app. `reason` is a part of the reason for the drop, or `None` if a block must take the transaction.
fn check(lowered: Lowered, members: usize, is_shared: bool, reason: Option<&'static str>) {
    for app in [App::KeyValue, App::ByTip, App::ByArrival] {
        cluster_run(1, move |seed| {
            let mut rollout = Rollout::start(seed, app, lowered, members);
            let large = rollout.complete(is_shared);
            let small = rollout.tx(1, 0);
            rollout.post(0, &small);
            assert_eq!(rollout.outcome(0, &small), Ok(()), "P11: {app:?}");
            match (rollout.outcome(usize::from(is_shared), &large), reason) {
                (Ok(()), None) => {}
                (Err(AwaitError::Dropped(given)), Some(reason)) if given.contains(reason) => {}
                (outcome, _) => panic!("P3: {app:?}: {outcome:?}"),
            }
            rollout.cluster.come_to_rest();
        });
    }
}

#[test]
fn the_leader_drops_a_shared_tx_that_fits_no_block() {
    check(Lowered::BlockSize, 3, true, Some("block.max_bytes"));
}

#[test]
fn the_leader_drops_a_local_tx_that_fits_no_block() {
    check(Lowered::BlockSize, 1, false, Some("block.max_bytes"));
}

#[test]
fn a_follower_drops_a_local_tx_that_fits_no_block() {
    check(Lowered::BlockSize, 3, false, Some("block.max_bytes"));
}

#[test]
fn a_tx_above_a_lowered_tx_size_is_mined() {
    check(Lowered::TxSize, 3, true, None);
    check(Lowered::TxSize, 1, false, None);
}
