//! The contracts and fee rules of a simulated Ethereum chain, and the virtual time that its transactions take.

use std::cell::Cell;
use std::time::Duration;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, hex};
use baton_evm_engine::dev::blocks::WRITER;
use baton_evm_engine::rules::envelope::Sent;
use serde_json::{Value, json};

use super::{CARELESS, keys};

/// Writes as many slots as its input says.
pub(super) const STORES: Address = Address::repeat_byte(0xc0);
/// These two use up all gas at once. Only the second takes long.
pub(super) const BURNS: Address = Address::repeat_byte(0xc1);
pub(super) const COMPUTES: Address = Address::repeat_byte(0xc2);

pub(super) const FEE_RECIPIENT: Address = Address::repeat_byte(0xfe);

/// The account that may change fees and gas limit.
pub(super) const ADMIN: usize = CARELESS.start;

thread_local! {
    /// Whether the chain has fee rules and sponsors. `EvmChain` has no state, and each history has its own thread.
    pub(super) static HAS_FEES: Cell<bool> = const { Cell::new(false) };
}

/// Adds the contracts and the fee rules to a genesis file.
pub(super) fn extend(genesis: &str) -> String {
    let mut file: Value = serde_json::from_str(genesis).expect("the genesis is JSON");
    for (address, code) in [(STORES, WRITER), (BURNS, &[0xfe]), (COMPUTES, &[0xfe])] {
        file["alloc"][address.to_string()] = json!({ "balance": "0x0", "code": hex::encode_prefixed(code) });
    }
    if HAS_FEES.get() {
        file["config"]["evolve"] =
            json!({ "minBaseFee": 7, "feeRecipient": FEE_RECIPIENT, "parameterAdmin": keys()[ADMIN].1 });
    }
    file.to_string()
}

/// Returns the time that a transaction takes on a node. The nodes that compute fastest have the slowest disks.
pub(super) fn time_on(node: usize) -> impl Fn(&Sent, u64) -> Duration {
    let (computing, storing) = [(400, 40), (450, 20), (520, 10)][node % 3];
    move |tx, gas| {
        let nanos_per_gas = match tx.to() {
            Some(COMPUTES) => computing,
            Some(STORES) => storing,
            Some(BURNS) => 0,
            _ => 2,
        };
        let time = Duration::from_nanos(gas * nanos_per_gas);
        crate::worked::add(node, time);
        time
    }
}
