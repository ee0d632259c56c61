//! Ranks transactions in tip order: by their tip per gas, or by their fee per byte while DA limits blocks.

use super::PendingTx;

/// Gas of a plain transfer. Some transactions use less in Amsterdam, so a block of those keeps some room.
pub(super) const TRANSFER_GAS: u64 = 21_000;

/// Minimum gas per byte of calldata.
const BYTE_GAS: u64 = 4;

/// Upper bound of the bytes of a transaction that are neither calldata nor lists, and so cost no gas.
const ENVELOPE_BYTES: u64 = 256;

/// Smaller transactions count as this size. They then keep their order by tip, and one suggestion suits them all.
pub(super) const ORDINARY_BYTES: usize = 512;

/// The conditions that decide a transaction's *bid*, by which blocks take it and a full pool keeps it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Market {
    pub(super) base_fee: u64,
    pub(super) are_bytes_scarce: bool,
}

impl Market {
    pub(super) fn bid(self, tx: &PendingTx) -> u128 {
        self.bid_of(tx.effective_tip(self.base_fee), tx.raw.0.len())
    }

    pub(super) fn bid_of(self, tip: u128, bytes: usize) -> u128 {
        if self.are_bytes_scarce {
            // The extra wei lets the size decide among free transactions.
            tip.saturating_add(u128::from(self.base_fee) + 1).saturating_mul(gas_per_kib(bytes))
        } else {
            tip
        }
    }

    /// Returns the lowest tip with which a transaction of this size exceeds `bid`.
    pub(super) fn tip_above(self, bid: u128, bytes: usize) -> u128 {
        if self.are_bytes_scarce {
            (bid / gas_per_kib(bytes)).saturating_sub(self.base_fee.into())
        } else {
            bid.saturating_add(1)
        }
    }
}

/// Counts only the gas that the size guarantees, because declared gas costs nothing.
fn gas_per_kib(bytes: usize) -> u128 {
    let bytes = bytes.max(ORDINARY_BYTES);
    u128::from(least_gas_of(bytes)) * 1024 / bytes as u128
}

/// Returns an estimate of the least gas that a transaction of this size uses.
pub(super) const fn least_gas_of(bytes: usize) -> u64 {
    TRANSFER_GAS + BYTE_GAS * (bytes as u64).saturating_sub(ENVELOPE_BYTES)
}
