//! The contracts and fee rules of a simulated Ethereum chain, and the virtual time that its transactions take.

use std::cell::Cell;
use std::time::Duration;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, hex};
use baton_evm_engine::dev::blocks::WRITER;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::genesis::add_amsterdam;
use serde_json::{Value, json};

use super::{CARELESS, keys};
use crate::history::History;
use crate::history::swarm::Swarm;
use crate::node::START;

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

    /// The time at which Amsterdam begins, in seconds, if it does.
    pub(super) static AMSTERDAM: Cell<Option<u64>> = const { Cell::new(None) };
}

/// The times from the start of a history to Amsterdam, in seconds.
const FORK_DELAYS: [u64; 4] = [0, 3, 8, 14];

/// Scenarios and planted bugs use the lower seeds, and depend on Osaka's prices.
const FIRST_FORKING_SEED: u64 = 20;

/// Returns the time of Amsterdam for half of the random histories.
pub(super) fn draw_amsterdam(history: &History) -> Option<u64> {
    if history.seed < FIRST_FORKING_SEED || history.deeds.is_empty() {
        return None;
    }
    let delay = Swarm::of(history.seed)?.pick("amsterdam", &FORK_DELAYS)?;
    Some(START.0 / 1_000_000_000 + delay)
}

/// Adds the contracts, the fee rules and Amsterdam to a genesis file.
pub(super) fn extend(genesis: &str) -> String {
    let mut file: Value = serde_json::from_str(genesis).expect("the genesis is JSON");
    for (address, code) in [(STORES, WRITER), (BURNS, &[0xfe]), (COMPUTES, &[0xfe])] {
        file["alloc"][address.to_string()] = json!({ "balance": "0x0", "code": hex::encode_prefixed(code) });
    }
    if HAS_FEES.get() {
        file["config"]["evolve"] =
            json!({ "minBaseFee": 7, "feeRecipient": FEE_RECIPIENT, "parameterAdmin": keys()[ADMIN].1 });
    }
    if let Some(time) = AMSTERDAM.get() {
        add_amsterdam(&mut file, time);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_fresh_seeds_and_no_older_one_cross_amsterdam() {
        let crosses = |seed: &u64| draw_amsterdam(&History::of(*seed)).is_some();
        assert!((35..65).contains(&(1_000..1_100).filter(crosses).count()));
        // A planted bug, and a seed of `tests/seeds.txt` with a swarm.
        assert!(![0, 90_000_000, 119_100_720].iter().any(crosses));
    }
}
