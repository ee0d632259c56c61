//! Real pools without clients of their own, whose settings can differ by member and by start.

use alloy_consensus::TxEip1559;
use alloy_primitives::Address;
use baton_evm_engine::pool::{Config, Metrics, Pool};
use baton_messages::types::Tx;
use baton_wiring::wiring;

use super::pools::{Boot, ObservedLedger};
use super::{CHAIN_ID, account, chain, keys};
use crate::app::{ChainApp, Sender, SimPools};
use crate::cluster::Cluster;
use crate::history::Coverage;
use crate::node::Machine;

/// Creates pools with the settings that the function returns for a member.
pub(crate) struct PlainPools<F>(pub(crate) F);

impl<F: Fn(usize) -> Config> SimPools for PlainPools<F> {
    fn start(&self, node: usize, _: &Machine) -> (ChainApp, wiring::Pool) {
        let pool = Pool::new(self.0(node));
        let boot = Boot::new(node, chain(), pool.clone(), None);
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

/// Returns a sender's first transaction, with `bytes` of calldata.
pub(crate) fn first_call(sender: Sender, bytes: usize) -> Tx {
    let call = TxEip1559 {
        chain_id: CHAIN_ID,
        to: Address::ZERO.into(),
        gas_limit: 21_000 + 10 * bytes as u64,
        max_fee_per_gas: 100_000_000_000,
        max_priority_fee_per_gas: 1_000_000_000,
        input: vec![0; bytes].into(),
        ..TxEip1559::default()
    };
    Tx(keys()[account(sender)].0.raw(call).0)
}
