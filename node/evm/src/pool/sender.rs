//! One sender's pending transactions, by nonce, and which of them are ready.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, U256};
use baton_messages::types::Hash;
use tokio::time::Instant;

use super::{AccountState, Counts, Obstacle, PendingTx};

/// A transaction's progress in the sequencer's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Admitted, and being written to disk.
    Storing,
    /// In the queue.
    Stored,
    /// In a committed block, at this height and index. It stays visible until that block is executed.
    Committed(u64, usize),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) tx: Arc<PendingTx>,
    pub(super) stage: Stage,
    /// Position in the order of arrival.
    pub(super) arrival: u64,
    pub(super) since: Instant,
    /// Whether the sponsor's balance, as last read, is too low for this transaction.
    pub(super) is_sponsor_short: bool,
}

/// Sums and minima over a gapless sequence of transactions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    pub(super) cost: U256,
    pub(super) min_fee: u128,
    pub(super) min_tip: u128,
    is_sponsor_short: bool,
}

impl Totals {
    const NONE: Self =
        Self { cost: U256::ZERO, min_fee: u128::MAX, min_tip: u128::MAX, is_sponsor_short: false };

    fn with(self, Entry { tx, is_sponsor_short, .. }: &Entry) -> Self {
        Self {
            cost: self.cost.saturating_add(tx.cost),
            min_fee: self.min_fee.min(tx.max_fee),
            min_tip: self.min_tip.min(tx.tip),
            is_sponsor_short: self.is_sponsor_short || *is_sponsor_short,
        }
    }
}

/// The transactions with one nonce.
#[derive(Debug)]
pub(super) struct Slot {
    /// Never empty; each entry replaces the earlier ones. A replaced entry stays until its replacement is on
    /// disk, so that a failed write loses nothing.
    pub(super) entries: Vec<Entry>,
    /// The totals from the account's nonce up to this one. Valid only before the first missing nonce.
    totals: Totals,
}

impl Slot {
    pub(super) fn current(&self) -> &Entry {
        self.entries.last().expect("a slot is never empty")
    }

    pub(super) fn is_committed(&self) -> bool {
        self.entries.iter().any(|entry| matches!(entry.stage, Stage::Committed(..)))
    }
}

#[derive(Debug, Default)]
pub(super) struct Sender {
    /// The account as last read. Without it, no transaction is ready.
    account: Option<AccountState>,
    slots: BTreeMap<u64, Slot>,
    /// The lowest nonce, from the account's nonce on, that has no transaction.
    first_missing: u64,
    /// Number of slots below the account's nonce.
    used: usize,
    /// The number of sponsored entries. If it is zero, nothing searches for sponsors.
    sponsored: usize,
}

impl Sender {
    pub(super) const fn account(&self) -> Option<&AccountState> {
        self.account.as_ref()
    }

    pub(super) const fn slots(&self) -> &BTreeMap<u64, Slot> {
        &self.slots
    }

    pub(super) const fn first_missing(&self) -> u64 {
        self.first_missing
    }

    fn is_used(&self, nonce: u64) -> bool {
        self.account.is_some_and(|account| nonce < account.nonce)
    }

    pub(super) fn counts(&self) -> Counts {
        let Some(account) = &self.account else { return Counts { gapless: 0, gapped: self.slots.len() } };
        let gapless = usize::try_from(self.first_missing - account.nonce).expect("each has a slot");
        // Transactions with a used nonce are about to leave, and are not counted.
        Counts { gapless, gapped: self.slots.len() - gapless - self.used }
    }

    /// Returns the lowest nonce without a transaction, given an account nonce that may be newer or older than the
    /// pool's.
    pub(super) fn first_missing_from(&self, nonce: u64) -> u64 {
        let from = nonce.max(self.first_missing);
        let gapless = self.slots.range(from..).zip(from..).take_while(|((have, _), want)| *have == want);
        from + gapless.count() as u64
    }

    /// Iterates over the transactions that no other one replaces and whose nonce is unused, in nonce order.
    pub(super) fn current(&self) -> impl Iterator<Item = &Arc<PendingTx>> {
        self.slots
            .range(self.account.map_or(0, |account| account.nonce)..)
            .map(|(_, slot)| &slot.current().tx)
    }

    /// Returns the total cost of the gapless transactions with a nonce of at least `nonce`.
    pub(super) fn cost_from(&self, nonce: u64) -> U256 {
        self.totals_before(self.first_missing).cost.saturating_sub(self.totals_before(nonce).cost)
    }

    /// Returns the totals of the gapless transactions with a nonce below `nonce`.
    pub(super) fn totals_before(&self, nonce: u64) -> Totals {
        let end = nonce.min(self.first_missing);
        match self.account {
            Some(account) if end > account.nonce => self.slots[&(end - 1)].totals,
            Some(_) | None => Totals::NONE,
        }
    }

    /// Returns why the transaction with this nonce is not ready, or `None` if it is. The nonce must be pending.
    pub(super) fn obstacle(&self, nonce: u64, base_fee: u64) -> Option<Obstacle> {
        let Some(account) = &self.account else { return Some(Obstacle::AccountUnknown) };
        if nonce >= self.first_missing {
            return Some(Obstacle::NonceGap(self.first_missing));
        }
        let totals = self.totals_before(nonce + 1);
        if totals.min_fee < u128::from(base_fee) {
            return Some(Obstacle::BaseFee(base_fee));
        }
        if totals.is_sponsor_short {
            return Some(Obstacle::SponsorFunds);
        }
        (totals.cost > account.balance).then_some(Obstacle::Funds)
    }

    /// Iterates over the slots whose transactions are ready, in nonce order.
    pub(super) fn ready(&self, base_fee: u64) -> impl Iterator<Item = &Slot> {
        let (from, balance) =
            self.account.map_or((0, U256::ZERO), |account| (account.nonce, account.balance));
        let slots = self.slots.range(from..self.first_missing).map(|(_, slot)| slot);
        slots.take_while(move |slot| {
            slot.totals.min_fee >= u128::from(base_fee)
                && slot.totals.cost <= balance
                && !slot.totals.is_sponsor_short
        })
    }

    /// Sets the account, unless a later state of it is known.
    pub(super) fn learn(&mut self, account: AccountState) {
        let known = self.account;
        if known.is_some_and(|known| known.block > account.block) {
            return;
        }
        self.account = Some(account);
        if known.is_none_or(|known| known.nonce != account.nonce) {
            (self.first_missing, self.used) = (account.nonce, self.slots.range(..account.nonce).count());
            self.recount_from(account.nonce);
        }
    }

    /// Iterates over the sponsors of the sender's transactions.
    pub(super) fn sponsors(&self) -> impl Iterator<Item = Address> {
        let sponsorships =
            self.slots.values().flat_map(|slot| &slot.entries).filter_map(|entry| entry.tx.sponsorship);
        sponsorships.take(self.sponsored).map(|paid| paid.sponsor)
    }

    /// Compares each sponsored transaction's gas with its sponsor's balance, if `accounts` has that.
    pub(super) fn learn_sponsors(&mut self, accounts: &BTreeMap<Address, AccountState>) {
        let entries = self.slots.values_mut().flat_map(|slot| &mut slot.entries);
        let sponsored = entries.filter_map(|entry| Some((entry.tx.sponsorship?, entry))).take(self.sponsored);
        let mut is_changed = false;
        for (paid, entry) in sponsored {
            let Some(account) = accounts.get(&paid.sponsor) else { continue };
            let is_short = paid.cost > account.balance;
            is_changed |= std::mem::replace(&mut entry.is_sponsor_short, is_short) != is_short;
        }
        if let Some(account) = self.account.filter(|_| is_changed) {
            self.recount_from(account.nonce);
        }
    }

    /// Forgets the account, because the state from which it was read was rolled back.
    pub(super) fn unlearn(&mut self) {
        (self.account, self.first_missing, self.used) = (None, 0, 0);
    }

    /// Adds an entry. It becomes the current one of its nonce if it pays enough to replace that.
    pub(super) fn insert(&mut self, entry: Entry) {
        let nonce = entry.tx.nonce;
        self.used += usize::from(self.is_used(nonce) && !self.slots.contains_key(&nonce));
        self.sponsored += usize::from(entry.tx.sponsorship.is_some());
        let slot =
            self.slots.entry(nonce).or_insert(Slot { entries: Vec::with_capacity(1), totals: Totals::NONE });
        let replaced = slot.entries.iter().rposition(|other| entry.tx.replaces(&other.tx));
        slot.entries.insert(replaced.map_or(0, |index| index + 1), entry);
        self.recount_from(nonce);
    }

    pub(super) fn remove(&mut self, nonce: u64, id: &Hash) -> Option<Entry> {
        let entries = &mut self.slots.get_mut(&nonce)?.entries;
        let entry = entries.remove(entries.iter().position(|entry| entry.tx.id == *id)?);
        self.sponsored -= usize::from(entry.tx.sponsorship.is_some());
        if entries.is_empty() {
            self.slots.remove(&nonce);
            self.used -= usize::from(self.is_used(nonce));
        }
        self.recount_from(nonce);
        Some(entry)
    }

    pub(super) fn entry_mut(&mut self, nonce: u64, id: &Hash) -> Option<&mut Entry> {
        self.slots.get_mut(&nonce)?.entries.iter_mut().find(|entry| entry.tx.id == *id)
    }

    /// Updates the totals and the first missing nonce after a change at `nonce`. Appending and removing the last
    /// transaction take constant time.
    fn recount_from(&mut self, nonce: u64) {
        if self.account.is_none_or(|account| nonce < account.nonce) || nonce > self.first_missing {
            return;
        }
        let mut totals = self.totals_before(nonce);
        self.first_missing = nonce;
        for (nonce, slot) in self.slots.range_mut(nonce..) {
            // No transaction with the highest nonce can run, and the count would overflow behind it.
            if *nonce != self.first_missing || *nonce == u64::MAX {
                break;
            }
            totals = totals.with(slot.current());
            slot.totals = totals;
            self.first_missing += 1;
        }
    }
}
