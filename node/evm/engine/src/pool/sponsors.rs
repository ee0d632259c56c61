//! Accounts that pay the gas of other senders' transactions (type `0x76`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use alloy_primitives::{Address, U256};

use super::entry::Entry;
use super::{AccountState, PendingTx};
use crate::rules::pending::Sponsorship;
use crate::rules::tx::Refusal;

impl PendingTx {
    /// Returns whether the sponsor's balance is too low.
    ///
    /// Returns `None` if the transaction has no sponsor or `accounts` does not contain the sponsor.
    pub(super) fn is_sponsor_short(&self, accounts: &BTreeMap<Address, AccountState>) -> Option<bool> {
        let Sponsorship { sponsor, cost } = self.sponsorship?;
        Some(cost > accounts.get(&sponsor)?.balance)
    }
}

/// The pending transactions of each sponsor.
#[derive(Debug, Default)]
pub(super) struct Pledges(HashMap<Address, Pledged>);

#[derive(Debug, Default)]
struct Pledged {
    total: U256,
    /// The transactions by nonce and arrival, each with a copy of `Entry::is_sponsor_short`. The balance goes to them
    /// in this order, so that no transaction takes the funds of its own earlier nonces.
    txs: BTreeMap<(u64, u64), (Arc<PendingTx>, bool)>,
    /// Whether any of them may be marked as short.
    may_be_short: bool,
}

impl Pledges {
    pub(super) fn add(&mut self, Entry { tx, arrival, is_sponsor_short, .. }: &Entry) {
        let Some(Sponsorship { sponsor, cost }) = tx.sponsorship else { return };
        let pledged = self.0.entry(sponsor).or_default();
        pledged.total += cost;
        pledged.may_be_short |= is_sponsor_short;
        pledged.txs.insert((tx.nonce, *arrival), (Arc::clone(tx), *is_sponsor_short));
    }

    pub(super) fn remove(&mut self, Entry { tx, arrival, .. }: &Entry) {
        let Some(Sponsorship { sponsor, cost }) = tx.sponsorship else { return };
        let Some(pledged) = self.0.get_mut(&sponsor) else { return };
        pledged.total -= cost;
        pledged.txs.remove(&(tx.nonce, *arrival));
        if pledged.txs.is_empty() {
            self.0.remove(&sponsor);
        }
    }

    pub(super) fn is_sponsor(&self, address: &Address) -> bool {
        self.0.contains_key(address)
    }

    /// Divides a sponsor's balance among those of its transactions that `can_run` otherwise. Returns the transactions
    /// whose state has changed, each with whether the balance is now too low for it.
    pub(super) fn allot(
        &mut self,
        sponsor: &Address,
        mut balance: U256,
        can_run: impl Fn(&PendingTx) -> bool,
    ) -> Vec<(Arc<PendingTx>, bool)> {
        let mut changed = Vec::new();
        let Some(pledged) = self.0.get_mut(sponsor).filter(|it| it.may_be_short || it.total > balance) else {
            return changed;
        };
        pledged.may_be_short = pledged.total > balance;
        for (tx, was_short) in pledged.txs.values_mut() {
            let cost = tx.sponsorship.map_or(U256::ZERO, |paid| paid.cost);
            let is_short = cost > balance;
            if !is_short && can_run(tx) {
                balance -= cost;
            }
            if std::mem::replace(was_short, is_short) != is_short {
                changed.push((Arc::clone(tx), is_short));
            }
        }
        changed
    }

    /// Checks that the sponsor of `tx` can pay for it and for its other pending transactions, apart from the one
    /// that `tx` replaces. An unknown account passes.
    pub(super) fn check(
        &self,
        tx: &PendingTx,
        replaced: Option<&PendingTx>,
        accounts: &BTreeMap<Address, AccountState>,
    ) -> Result<(), Refusal> {
        let Some(Sponsorship { sponsor, cost }) = tx.sponsorship else { return Ok(()) };
        let Some(&AccountState { balance, .. }) = accounts.get(&sponsor) else { return Ok(()) };
        let freed = replaced.and_then(|old| old.sponsorship).filter(|old| old.sponsor == sponsor);
        let queued = self.0.get(&sponsor).map_or(U256::ZERO, |pledged| pledged.total)
            - freed.map_or(U256::ZERO, |old| old.cost);
        if queued + cost > balance {
            Err(Refusal::SponsorFunds { sponsor, balance, queued, cost })
        } else {
            Ok(())
        }
    }
}
