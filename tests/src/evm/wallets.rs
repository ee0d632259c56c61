//! Real pools that a scripted test sends transactions to, on the path of JSON-RPC.

use std::cell::RefCell;
use std::collections::BTreeMap;

use baton_evm_engine::pool::{Config, Metrics, Pool};
use baton_evm_engine::rules::admission;
use baton_evm_engine::rules::tx::Refusal;
use baton_messages::types::Tx;
use baton_wiring::wiring;

use super::chain;
use super::pools::{Boot, ObservedLedger};
use crate::app::{ChainApp, SimPools};
use crate::cluster::Cluster;
use crate::history::Coverage;
use crate::node::Machine;

/// The pool of each member's latest boot, with default settings.
#[derive(Default)]
pub struct WalletPools(RefCell<BTreeMap<usize, Boot>>);

impl WalletPools {
    /// Submits a transaction to a member, as `eth_sendRawTransaction` does. Must run in that member's runtime.
    ///
    /// # Errors
    ///
    /// Returns the member's refusal.
    ///
    /// # Panics
    ///
    /// Panics if the member has never started.
    pub async fn submit(&self, node: usize, tx: &Tx) -> Result<(), Refusal> {
        let boot = self.0.borrow()[&node].clone();
        let pending = admission::read(&boot.shared.senders, tx)?;
        let mut results = boot.pool().submit_without_applying(vec![pending]).await;
        results.pop().expect("each transaction has a result")
    }
}

impl SimPools for WalletPools {
    fn start(&self, node: usize, _: &Machine) -> (ChainApp, wiring::Pool) {
        let pool = Pool::new(Config::default());
        let boot = Boot::new(node, chain(), pool.clone(), None);
        self.0.borrow_mut().insert(node, boot.clone());
        let ledger = ObservedLedger::without_fates(boot.clone());
        (ChainApp::new(boot), baton_wiring::mempool::actor(pool, ledger, Metrics::default()))
    }

    fn report_drops(&self, _: usize) {}

    fn next_ms(&self) -> u64 {
        u64::MAX
    }

    fn step(&self, _: u64, _: &mut Cluster) {}

    fn settle(&self, _: &mut Cluster, _: &[usize]) {}

    fn coverage(&self) -> Coverage {
        Coverage::default()
    }
}
