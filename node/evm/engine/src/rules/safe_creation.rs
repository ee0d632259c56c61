//! The transaction that creates the Safe of a new chain, in `config.safe`.
//!
//! It is no rule. The leader offers it as a candidate, and every node executes it like any other transaction. See
//! `docs/adr/0109-the-safe-is-created-by-a-transaction.md`.

use std::convert::Infallible;

use alloy_primitives::{Address, B256, U256};
use baton_messages::types::Tx;
use serde::Deserialize;

use crate::rules::admission;
use crate::rules::chain::Chain;
use crate::rules::genesis::safe::{FIELD, SafeCreation};
use crate::rules::pending::PendingTx;
use crate::rules::senders::Senders;
use crate::rules::tx::Refusal;
use crate::rules::upcoming::{Clock, Upcoming};

impl SafeCreation {
    pub(crate) fn read(&self) -> Result<PendingTx, Refusal> {
        admission::read(&Senders::default(), &Tx(self.creation.0.clone()))
    }
}

impl Chain {
    pub(crate) fn safe_creation(&self) -> Option<SafeCreation> {
        SafeCreation::deserialize(self.genesis().config.extra_fields.get(FIELD)?).ok()
    }

    /// Checks that block 1 can run the creation, and returns its sender. The chain must still have its accounts.
    pub(super) fn check_creation(&self, safe: &SafeCreation) -> Result<Address, Refusal> {
        let (tx, head) = (safe.read()?, self.first_header(B256::ZERO));
        Upcoming::expected(self, &head, &Clock::default()).check(&tx)?;
        let (sender, base) = (tx.sender, self.next_base_fee(&head));
        if tx.max_fee < base.into() {
            return Err(Refusal::FeeTooLow { sender, fee: tx.max_fee, base });
        }
        let next = self.first_nonce(sender);
        if next > tx.nonce {
            return Err(Refusal::NonceTooLow { next, nonce: tx.nonce });
        }
        let balance = self.genesis().alloc.get(&sender).map_or(U256::ZERO, |account| account.balance);
        if tx.cost > balance {
            return Err(Refusal::Funds { balance, cost: tx.cost, over: tx.cost - balance });
        }
        let Some(list) = self.sender_list_at(1) else { return Ok(sender) };
        let Ok(barred) = list.refusal(std::iter::once(sender), |_| Ok::<_, Infallible>(U256::ZERO));
        barred.map_or(Ok(sender), Err)
    }
}
