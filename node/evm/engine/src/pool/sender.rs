//! One sender's pending transactions, by nonce, and which of them are ready.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, U256};
use baton_messages::types::Hash;

use super::entry::{Entry, Stage};
use super::run::{Run, Totals};
use super::{AccountState, Counts, Obstacle, PendingTx};

/// The transactions with one nonce.
#[derive(Debug)]
pub(super) struct Slot {
    /// Never empty; each entry replaces the earlier ones. A replaced entry stays until its replacement is on
    /// disk, so that a failed write loses nothing.
    pub(super) entries: Vec<Entry>,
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
    /// The totals of the current entries from the account's nonce up to `first_missing`.
    run: Run,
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

    /// Iterates over the slots from the account's nonce up to the first gap.
    fn gapless(&self) -> impl Iterator<Item = &Slot> {
        let from = self.account.map_or(0, |account| account.nonce);
        self.slots.range(from..self.first_missing).map(|(_, slot)| slot)
    }

    /// Returns the totals of the gapless transactions with a nonce below `nonce`. This takes linear time unless it
    /// covers all of them.
    pub(super) fn totals_before(&self, nonce: u64) -> Totals {
        if nonce >= self.first_missing {
            return self.run.totals();
        }
        let entries = self.gapless().map(Slot::current).take_while(|entry| entry.tx.nonce < nonce);
        entries.fold(Totals::NONE, Totals::with)
    }

    /// Returns why the transaction with this nonce is not ready, or `None` if it is. The nonce must be pending.
    pub(super) fn obstacle(&self, nonce: u64, base_fee: u64) -> Option<Obstacle> {
        let Some(account) = &self.account else { return Some(Obstacle::AccountUnknown) };
        if nonce >= self.first_missing {
            return Some(Obstacle::NonceGap(self.first_missing));
        }
        self.run.totals().obstacle(account.balance, base_fee)?;
        self.totals_before(nonce + 1).obstacle(account.balance, base_fee)
    }

    /// Iterates over the slots whose transactions are ready, in nonce order.
    pub(super) fn ready(&self, base_fee: u64) -> impl Iterator<Item = &Slot> {
        let (mut totals, balance) =
            (Totals::NONE, self.account.map_or(U256::ZERO, |account| account.balance));
        self.gapless().take_while(move |slot| {
            totals = totals.with(slot.current());
            totals.obstacle(balance, base_fee).is_none()
        })
    }

    /// Iterates over the entries that are not ready. Yields nothing while the account is unknown.
    pub(super) fn waiting(&self, base_fee: u64) -> impl Iterator<Item = &Entry> {
        let from = self.account.map(|account| account.nonce + self.ready(base_fee).count() as u64);
        from.into_iter().flat_map(|from| self.slots.range(from..)).flat_map(|(_, slot)| &slot.entries)
    }

    /// Sets the account, unless a later state of it is known.
    pub(super) fn learn(&mut self, account: AccountState) {
        match self.account {
            Some(known) if known.block > account.block => return,
            Some(known) if known.nonce == account.nonce => {}
            Some(known) if (known.nonce..=self.first_missing).contains(&account.nonce) => {
                for (_, slot) in self.slots.range(known.nonce..account.nonce) {
                    self.run.remove(slot.current());
                    self.used += 1;
                }
            }
            Some(_) | None => {
                self.used = self.slots.range(..account.nonce).count();
                (self.first_missing, self.run) = (account.nonce, Run::default());
            }
        }
        self.account = Some(account);
        self.extend_run();
    }

    /// Iterates over the sponsors of the sender's transactions.
    pub(super) fn sponsors(&self) -> impl Iterator<Item = Address> {
        let sponsorships =
            self.slots.values().flat_map(|slot| &slot.entries).filter_map(|entry| entry.tx.sponsorship);
        sponsorships.take(self.sponsored).map(|paid| paid.sponsor)
    }

    pub(super) fn set_sponsor_short(&mut self, tx: &PendingTx, is_short: bool) {
        self.edit(tx.nonce, |entries| {
            if let Some(entry) = entries.iter_mut().find(|entry| entry.tx.id == tx.id) {
                entry.is_sponsor_short = is_short;
            }
        });
    }

    /// Returns whether the transaction with this nonce follows the account's nonce without a gap.
    pub(super) fn is_gapless(&self, nonce: u64) -> bool {
        !self.is_used(nonce) && nonce < self.first_missing
    }

    /// Forgets the account, because the state from which it was read was rolled back.
    pub(super) fn unlearn(&mut self) {
        (self.account, self.first_missing, self.used, self.run) = (None, 0, 0, Run::default());
    }

    /// Adds an entry. It becomes the current one of its nonce if it pays enough to replace that.
    pub(super) fn insert(&mut self, entry: Entry) {
        self.sponsored += usize::from(entry.tx.sponsorship.is_some());
        self.edit(entry.tx.nonce, |entries| {
            let replaced = entries.iter().rposition(|other| entry.tx.replaces(&other.tx));
            entries.insert(replaced.map_or(0, |index| index + 1), entry);
        });
    }

    pub(super) fn remove(&mut self, nonce: u64, id: &Hash) -> Option<Entry> {
        let index = self.slots.get(&nonce)?.entries.iter().position(|entry| entry.tx.id == *id)?;
        let entry = self.edit(nonce, |entries| entries.remove(index));
        self.sponsored -= usize::from(entry.tx.sponsorship.is_some());
        Some(entry)
    }

    pub(super) fn entry_mut(&mut self, nonce: u64, id: &Hash) -> Option<&mut Entry> {
        self.slots.get_mut(&nonce)?.entries.iter_mut().find(|entry| entry.tx.id == *id)
    }

    /// Changes the entries of one nonce, and updates the totals and the first missing nonce.
    fn edit<T>(&mut self, nonce: u64, change: impl FnOnce(&mut Vec<Entry>) -> T) -> T {
        let is_used = self.is_used(nonce);
        let is_in_run = !is_used && nonce < self.first_missing;
        let slot = self.slots.entry(nonce).or_insert_with(|| {
            self.used += usize::from(is_used);
            Slot { entries: Vec::with_capacity(1) }
        });
        if is_in_run {
            self.run.remove(slot.current());
        }
        let result = change(&mut slot.entries);
        match slot.entries.last() {
            Some(current) if is_in_run => self.run.add(current),
            Some(_) => self.extend_run(),
            None => {
                self.slots.remove(&nonce);
                self.used -= usize::from(is_used);
                if is_in_run {
                    self.slots
                        .range(nonce..self.first_missing)
                        .for_each(|(_, slot)| self.run.remove(slot.current()));
                    self.first_missing = nonce;
                }
            }
        }
        result
    }

    /// Moves `first_missing` past the transactions that follow without a gap.
    fn extend_run(&mut self) {
        // No transaction with the highest nonce can run, and the count would overflow behind it.
        while self.account.is_some()
            && self.first_missing < u64::MAX
            && let Some(slot) = self.slots.get(&self.first_missing)
        {
            self.run.add(slot.current());
            self.first_missing += 1;
        }
    }
}
