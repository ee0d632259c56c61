//! Accounts that pay the gas of other senders' transactions (type `0x76`).

use std::collections::{BTreeMap, HashMap};

use alloy_primitives::{Address, U256};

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

/// The total cost of the pending transactions of each sponsor.
#[derive(Debug, Default)]
pub(super) struct Pledges(HashMap<Address, U256>);

impl Pledges {
    pub(super) fn add(&mut self, tx: &PendingTx) {
        if let Some(Sponsorship { sponsor, cost }) = tx.sponsorship.filter(|paid| !paid.cost.is_zero()) {
            *self.0.entry(sponsor).or_default() += cost;
        }
    }

    pub(super) fn remove(&mut self, tx: &PendingTx) {
        let Some(Sponsorship { sponsor, cost }) = tx.sponsorship else { return };
        if let Some(left) = self.0.remove(&sponsor).map(|total| total - cost).filter(|left| !left.is_zero()) {
            self.0.insert(sponsor, left);
        }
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
        let queued =
            self.0.get(&sponsor).copied().unwrap_or_default() - freed.map_or(U256::ZERO, |old| old.cost);
        match queued + cost > balance {
            true => Err(Refusal::SponsorFunds { sponsor, balance, queued, cost }),
            false => Ok(()),
        }
    }
}
