//! The order in which a full pool evicts transactions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use alloy_primitives::Address;

use super::entry::{Entry, Stage};
use super::market::Market;
use super::sender::Sender;
use super::{AccountState, Config, Order, PendingTx};

/// A transaction's claim to a place in a full pool. The lowest is evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub(super) prospect: Prospect,
    /// The bid of the lowest tip and the largest size among the transaction and its earlier nonces. Zero in arrival order.
    pub(super) bid: u128,
}

/// How soon a transaction is likely to run, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Prospect {
    /// It lacks funds, or its fee cap is below the base fee.
    Unpaid,
    /// It could pay, but is behind a nonce gap or beyond its sender's limit. Holds the logarithm of the distance.
    ///
    /// Small gaps are normal, because a client's transactions can arrive through different members.
    Distant(Reverse<u32>),
    Ready,
}

impl Rank {
    pub(super) fn of(tx: &PendingTx, sender: &Sender, config: &Config, market: Market) -> Self {
        let base_fee = market.base_fee;
        let totals = sender.totals_before(tx.nonce.saturating_add(1));
        let can_pay = |account: &&AccountState| {
            totals.obstacle(account.balance, base_fee).is_none()
                && tx.cost <= account.balance
                && tx.max_fee >= base_fee.into()
        };
        let prospect = sender.account().filter(can_pay).map_or(Prospect::Unpaid, |account| {
            let limit = match (config.order, config.sender_txs as u64) {
                (Order::Arrival, _) | (Order::Tip, 0) => u64::MAX,
                (Order::Tip, limit) => account.nonce.saturating_add(limit),
            };
            match tx.nonce.checked_sub(sender.first_missing().min(limit)) {
                Some(distance) => Prospect::Distant(Reverse(distance.max(1).ilog2())),
                None => Prospect::Ready,
            }
        });
        let earlier_tip = totals.min_tip.min(totals.min_fee.saturating_sub(u128::from(base_fee)));
        match config.order {
            Order::Arrival => Self { prospect, bid: 0 },
            Order::Tip => {
                let tip = tx.effective_tip(base_fee).min(earlier_tip);
                Self { prospect, bid: market.bid_of(tip, totals.max_bytes.max(tx.raw.0.len())) }
            }
        }
    }
}

/// The senders, ordered by the rank of their last transaction, and the newest first among equals. Only a last
/// transaction is evicted, so that eviction creates no nonce gap.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    pub(super) lowest_first: BTreeMap<(Rank, Reverse<u64>), Address>,
    /// The last transactions that cannot be evicted yet, because they are being stored or their account is unread.
    pub(super) pinned: BTreeSet<(Rank, Reverse<u64>)>,
    pub(super) keys: HashMap<Address, (Rank, Reverse<u64>)>,
    /// Whether the base fee has changed since some ranks were computed. Ranking a full pool anew after each block
    /// would take too long.
    pub(super) is_outdated: bool,
}

impl Ranking {
    pub(super) fn update(&mut self, address: Address, sender: &Sender, config: &Config, market: Market) {
        if let Some(old) = self.keys.remove(&address) {
            self.lowest_first.remove(&old);
            self.pinned.remove(&old);
        }
        if let Some((_, slot)) = sender.slots().last_key_value().filter(|(_, slot)| !slot.is_committed()) {
            let last = slot.current();
            let key = (Rank::of(&last.tx, sender, config, market), Reverse(last.arrival));
            self.keys.insert(address, key);
            if evictable(sender).is_some() {
                self.lowest_first.insert(key, address);
            } else {
                self.pinned.insert(key);
            }
        }
    }
}

/// Returns a sender's last transaction, if it is in the queue and its account has been read.
pub(super) fn evictable(sender: &Sender) -> Option<&Entry> {
    let (_, slot) = sender.slots().last_key_value().filter(|_| sender.account().is_some())?;
    slot.entries.first().filter(|entry| slot.entries.len() == 1 && entry.stage == Stage::Stored)
}
