//! Applies the DA layer's limit to the pool, and suggests tips under it.

use actix::{Context, Handler};
use baton_messages::da_limit::{DaLimit, DaLimitChanged, GetHeldBytes};

use super::index::Index;
use super::market::Market;
use super::{Mempool, Order, Pool};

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

impl Handler<GetHeldBytes> for Mempool {
    type Result = usize;

    fn handle(&mut self, _: GetHeldBytes, _: &mut Context<Self>) -> usize {
        let index = self.pool.index();
        if index.is_behind() {
            return 0;
        }
        let waiting = index.senders.values().flat_map(|sender| sender.waiting(index.head.base_fee));
        waiting.map(|entry| entry.tx.raw.0.len()).sum()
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
