//! Sums and minima over a sender's gapless transactions. They decide whether the last of them is ready.

use std::collections::BTreeSet;

use alloy_primitives::{U256, U512};

use super::Obstacle;
use super::entry::Entry;
use super::market::ORDINARY_BYTES;

/// The totals of a gapless sequence of transactions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    pub(super) cost: U256,
    pub(super) min_fee: u128,
    pub(super) min_tip: u128,
    /// The largest size, but at least the ordinary one.
    pub(super) max_bytes: usize,
    is_sponsor_short: bool,
}

impl Totals {
    pub(super) const NONE: Self = Self {
        cost: U256::ZERO,
        min_fee: u128::MAX,
        min_tip: u128::MAX,
        max_bytes: ORDINARY_BYTES,
        is_sponsor_short: false,
    };

    pub(super) fn with(self, Entry { tx, is_sponsor_short, .. }: &Entry) -> Self {
        Self {
            cost: self.cost.saturating_add(tx.cost),
            min_fee: self.min_fee.min(tx.max_fee),
            min_tip: self.min_tip.min(tx.tip),
            max_bytes: self.max_bytes.max(tx.raw.0.len()),
            is_sponsor_short: self.is_sponsor_short || *is_sponsor_short,
        }
    }

    /// Returns why the sequence cannot run to its end, or `None` if it can.
    pub(super) fn obstacle(&self, balance: U256, base_fee: u64) -> Option<Obstacle> {
        if self.min_fee < u128::from(base_fee) {
            return Some(Obstacle::BaseFee(base_fee));
        }
        if self.is_sponsor_short {
            return Some(Obstacle::SponsorFunds);
        }
        (self.cost > balance).then_some(Obstacle::Funds)
    }
}

/// Totals that can be updated in logarithmic time. Replacing every nonce of a long sequence would otherwise take
/// quadratic time.
#[derive(Debug, Default)]
pub(super) struct Run {
    cost: U512,
    /// Fee caps and tips, each with its nonce.
    fees: BTreeSet<(u128, u64)>,
    tips: BTreeSet<(u128, u64)>,
    /// The sizes above the ordinary one, each with its nonce.
    sizes: BTreeSet<(usize, u64)>,
    short_sponsors: usize,
}

impl Run {
    pub(super) fn add(&mut self, Entry { tx, is_sponsor_short, .. }: &Entry) {
        self.cost += U512::from(tx.cost);
        self.fees.insert((tx.max_fee, tx.nonce));
        self.tips.insert((tx.tip, tx.nonce));
        if tx.raw.0.len() > ORDINARY_BYTES {
            self.sizes.insert((tx.raw.0.len(), tx.nonce));
        }
        self.short_sponsors += usize::from(*is_sponsor_short);
    }

    pub(super) fn remove(&mut self, Entry { tx, is_sponsor_short, .. }: &Entry) {
        self.cost -= U512::from(tx.cost);
        self.fees.remove(&(tx.max_fee, tx.nonce));
        self.tips.remove(&(tx.tip, tx.nonce));
        self.sizes.remove(&(tx.raw.0.len(), tx.nonce));
        self.short_sponsors -= usize::from(*is_sponsor_short);
    }

    pub(super) fn totals(&self) -> Totals {
        let least = |values: &BTreeSet<(u128, u64)>| values.first().map_or(u128::MAX, |(value, _)| *value);
        Totals {
            cost: U256::saturating_from(self.cost),
            min_fee: least(&self.fees),
            min_tip: least(&self.tips),
            max_bytes: self.sizes.last().map_or(ORDINARY_BYTES, |(bytes, _)| *bytes),
            is_sponsor_short: self.short_sponsors > 0,
        }
    }
}
