//! The funded accounts of the trial, and their transactions.

use std::ops::Range;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind};
use baton_evm_engine::dev::Key;
use sim::process::EthCluster;

/// Each group's numbers for [`Key::of`].
pub const HONEST: Range<u64> = 0..600;
pub const GENEROUS: Range<u64> = 600..606;
pub const EMITTING: u64 = 606;
pub const FORCING: u64 = 607;
pub const URGENT: Range<u64> = 608..610;
pub const CHEAP: Range<u64> = 610..1_010;
pub const GAPPED: Range<u64> = 1_010..1_410;

/// The first account without ether.
pub const EMPTY: u64 = GAPPED.end;

pub fn funded() -> impl Iterator<Item = Address> {
    (0..EMPTY).map(|number| Key::of(number).address())
}

/// Returns a transfer of nothing, with a fee cap that the base fee does not reach.
pub fn transfer(nonce: u64, tip: u128) -> TxEip1559 {
    TxEip1559 {
        chain_id: EthCluster::CHAIN_ID,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: tip + 1_000_000_000_000,
        max_priority_fee_per_gas: tip,
        to: TxKind::Call(Address::repeat_byte(0x22)),
        ..TxEip1559::default()
    }
}

/// The tips of the trial, in wei per gas.
#[derive(Clone, Copy, Debug)]
pub struct Tips {
    /// The node's suggestion on an idle chain.
    pub cheap: u128,
    pub honest: u128,
    /// The tip of abusers that pay to be ahead of honest users.
    pub high: u128,
}

impl Tips {
    pub const fn from_suggestion(cheap: u128) -> Self {
        Self { cheap, honest: 2 * cheap, high: 4 * cheap }
    }
}
