//! Ranks transactions in tip order: by their tip per gas, or by their fee per byte while DA limits blocks.

use actix::{Context, Handler};
use baton_messages::da_limit::{DaLimit, DaLimitChanged};

use super::index::Index;
use super::select::least_gas_of;
use super::{Mempool, Order, PendingTx, Pool};

/// Smaller transactions count as this size. They then keep their order by tip, and one suggestion suits them all.
pub(super) const ORDINARY_BYTES: usize = 512;

/// The conditions that decide a transaction's *bid*, by which blocks take it and a full pool keeps it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Market {
    pub(super) base_fee: u64,
    are_bytes_scarce: bool,
}

impl Market {
    pub(super) fn bid(self, tx: &PendingTx) -> u128 {
        self.bid_of(tx.effective_tip(self.base_fee), tx.raw.0.len())
    }

    pub(super) fn bid_of(self, tip: u128, bytes: usize) -> u128 {
        match self.are_bytes_scarce {
            // The extra wei lets the size decide among free transactions.
            true => tip.saturating_add(u128::from(self.base_fee) + 1).saturating_mul(gas_per_kib(bytes)),
            false => tip,
        }
    }

    /// Returns the lowest tip with which a transaction of this size exceeds `bid`.
    pub(super) fn tip_above(self, bid: u128, bytes: usize) -> u128 {
        match self.are_bytes_scarce {
            true => (bid / gas_per_kib(bytes)).saturating_sub(self.base_fee.into()),
            false => bid.saturating_add(1),
        }
    }
}

/// Counts only the gas that the size guarantees, because declared gas costs nothing.
fn gas_per_kib(bytes: usize) -> u128 {
    let bytes = bytes.max(ORDINARY_BYTES);
    u128::from(least_gas_of(bytes)) * 1024 / bytes as u128
}

impl Index {
    pub(super) const fn market(&self) -> Market {
        Market { base_fee: self.head.base_fee, are_bytes_scarce: self.da_limit.is_some() }
    }

    /// Returns the bid of the first candidate beyond the bytes that a block is sure to have.
    fn marginal_bid(&self) -> Option<u128> {
        let limit = self.da_limit.filter(|_| self.config.order == Order::Tip)?;
        let (market, mut bytes, mut lowest) = (self.market(), 0, u128::MAX);
        self.candidates(usize::MAX, false).find_map(|tx| {
            // A sender's later nonce may pay more than the one that it waits for.
            (bytes, lowest) = (bytes + tx.raw.encoded_len(), lowest.min(market.bid(tx)));
            (bytes > limit.assured_bytes).then_some(lowest)
        })
    }
}

impl Pool {
    /// Returns the DA layer's limit on blocks, or `None` while it keeps up.
    #[must_use]
    pub fn da_limit(&self) -> Option<DaLimit> {
        self.index().da_limit
    }

    /// Returns the tip per gas with which a transaction of this size overtakes those that wait for DA. It is zero if
    /// none waits, or if tips do not decide the order.
    #[must_use]
    pub fn tip_for_bytes(&self, bytes: usize) -> u128 {
        let index = self.index();
        index.marginal_bid.map_or(0, |bid| index.market().tip_above(bid, bytes))
    }
}

impl Handler<DaLimitChanged> for Mempool {
    type Result = ();

    fn handle(&mut self, DaLimitChanged(limit): DaLimitChanged, _: &mut Context<Self>) {
        let mut index = self.pool.index_mut();
        if std::mem::replace(&mut index.da_limit, limit).is_some() != limit.is_some() {
            index.ranking = None;
            index.version += 1;
        }
        index.marginal_bid = index.marginal_bid();
    }
}
