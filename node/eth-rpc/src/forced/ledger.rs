//! Records what the port has posted and spent, and decides whether it posts another transaction.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256, U256};
use baton_evm_engine::Clock;
use baton_evm_engine::rules::pending::PendingTx;
use baton_evm_engine::rules::tx::Refusal;
use baton_ports::da_cost::Pricing;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Options;
use super::checks::Account;
use crate::error::RpcError;

const MINUTE_SECS: u64 = 60;
const DAY_SECS: u64 = 24 * 60 * 60;

/// Maximum number of transactions per minute, in total and from one sender.
pub(super) const TOTAL_RATE: usize = 60;
pub(super) const SENDER_RATE: usize = 20;

/// A sender is refused once it has used this fraction of the budget.
const SENDER_SHARE_DIVISOR: u64 = 10;

/// Maximum number and total size of the remembered transactions. None expires while the chain stands still.
const MAX_TXS: usize = 4_096;
const MAX_BYTES: usize = 32 << 20;

#[derive(Debug)]
struct Entry {
    tx: Arc<PendingTx>,
    admitted_at: Instant,
    /// The timestamp of the latest block at that moment.
    chain_time: u64,
    is_on_da: bool,
}

/// The DA fee of one transaction. The port stores those of the last day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// Unix time, in seconds.
    time: u64,
    hash: B256,
    sender: Address,
    utia: u64,
}

/// The result of an admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admitted {
    /// The caller must post the transaction, and then call `confirm` or `cancel`.
    New,
    /// The submission that the caller is preparing already has it.
    Repeated,
    OnDa,
}

#[derive(Debug)]
pub(super) struct Ledger {
    pricing: Pricing,
    budget_utia: u64,
    inclusion_time: Duration,
    clock: Clock,
    /// The transactions that are not overdue, mined or not, by sender and nonce.
    entries: BTreeMap<(Address, u64), Entry>,
    /// The payments of the last day, oldest first. The rate bounds their number.
    payments: VecDeque<Payment>,
}

impl Ledger {
    pub(super) fn new(options: &Options) -> Self {
        Self {
            pricing: options.pricing,
            budget_utia: options.budget_utia,
            inclusion_time: options.inclusion_time,
            clock: options.clock.clone(),
            entries: BTreeMap::new(),
            payments: VecDeque::new(),
        }
    }

    /// Returns the payments that count against the limits.
    pub(super) fn payments(&self) -> Vec<Payment> {
        self.payments.iter().cloned().collect()
    }

    /// Continues from the payments of an earlier run.
    pub(super) fn restore(&mut self, payments: Vec<Payment>) {
        self.payments = payments.into();
    }

    /// Returns a transaction that DA has.
    pub(super) fn posted(&self, hash: B256) -> Option<Arc<PendingTx>> {
        let entry = self.entries.values().find(|entry| entry.is_on_da && entry.tx.hash == hash)?;
        Some(Arc::clone(&entry.tx))
    }

    /// Returns the first nonce from `mined` on that no remembered transaction has.
    pub(super) fn next_nonce(&self, sender: Address, mined: u64) -> u64 {
        let mut next = mined;
        while self.entries.contains_key(&(sender, next)) && next < u64::MAX {
            next += 1;
        }
        next
    }

    /// Forgets the transactions whose time for inclusion has passed, so that a skipped or censored one can be sent
    /// again. The time must pass on the chain too, because an absent sequencer includes them when it returns.
    pub(super) fn forget_overdue(&mut self, chain_time: u64) {
        let limit = self.inclusion_time;
        self.entries.retain(|_, entry| {
            !entry.is_on_da
                || entry.admitted_at.elapsed() <= limit
                || chain_time.saturating_sub(entry.chain_time) <= limit.as_secs()
        });
    }

    /// Records a transaction and its fee, unless it is known.
    ///
    /// # Errors
    ///
    /// Returns an error if the transaction cannot follow its sender's earlier ones, or exceeds a limit.
    pub(super) fn admit(
        &mut self,
        tx: &Arc<PendingTx>,
        account: Account,
        chain_time: u64,
    ) -> Result<Admitted, RpcError> {
        match self.entries.get(&(tx.sender, tx.nonce)) {
            Some(entry) if entry.tx.hash != tx.hash => {
                return Err(RpcError::server(format!(
                    "nonce {} belongs to the forced transaction {}, which cannot be replaced",
                    tx.nonce, entry.tx.hash
                )));
            }
            Some(entry) if entry.is_on_da => return Ok(Admitted::OnDa),
            Some(_) => return Ok(Admitted::Repeated),
            None => {}
        }
        self.check_order(tx, account)?;
        let bytes: usize = self.entries.values().map(|entry| entry.tx.raw.0.len()).sum();
        if self.entries.len() >= MAX_TXS || bytes + tx.raw.0.len() > MAX_BYTES {
            return Err(RpcError::limit(
                "too many forced transactions wait for the sequencer, try again later",
            ));
        }
        self.pay(tx)?;
        let entry = Entry { tx: Arc::clone(tx), admitted_at: Instant::now(), chain_time, is_on_da: false };
        self.entries.insert((tx.sender, tx.nonce), entry);
        Ok(Admitted::New)
    }

    /// Forced transactions run in their order on DA, and none waits for a nonce or for funds.
    fn check_order(&self, tx: &PendingTx, account: Account) -> Result<(), Refusal> {
        let next = self.next_nonce(tx.sender, account.nonce);
        if tx.nonce != next {
            return Err(Refusal::NonceGap { next, nonce: tx.nonce });
        }
        let earlier = self.entries.range((tx.sender, account.nonce)..(tx.sender, next));
        let queued = earlier.fold(U256::ZERO, |sum, (_, entry)| sum.saturating_add(entry.tx.cost));
        let (balance, total) = (account.balance, queued.saturating_add(tx.cost));
        if total > balance {
            return Err(Refusal::QueuedFunds { balance, queued, cost: tx.cost, over: total - balance });
        }
        Ok(())
    }

    fn pay(&mut self, tx: &PendingTx) -> Result<(), RpcError> {
        let now = self.clock.now();
        // After the clock is set back, no payment may count for more than another day.
        for payment in &mut self.payments {
            payment.time = payment.time.min(now);
        }
        self.payments.retain(|payment| now - payment.time < DAY_SECS);
        let recent = || self.payments.iter().rev().take_while(|payment| now - payment.time < MINUTE_SECS);
        if recent().filter(|payment| payment.sender == tx.sender).count() >= SENDER_RATE {
            return Err(RpcError::limit(format!("a sender may force {SENDER_RATE} transactions per minute")));
        }
        if recent().count() >= TOTAL_RATE {
            return Err(RpcError::limit(format!("this port forces {TOTAL_RATE} transactions per minute")));
        }
        let utia = self.pricing.fee([tx.raw.0.len()]);
        let spent = self.payments.iter().fold(utia, |sum, payment| sum.saturating_add(payment.utia));
        if spent > self.budget_utia {
            return Err(RpcError::limit(
                "the DA fee exceeds what is left of this port's --budget for 24 hours",
            ));
        }
        let of_sender = self.payments.iter().filter(|payment| payment.sender == tx.sender);
        if of_sender.map(|payment| payment.utia).sum::<u64>() > self.budget_utia / SENDER_SHARE_DIVISOR {
            return Err(RpcError::limit(
                "this sender has used its tenth of this port's --budget for 24 hours",
            ));
        }
        self.payments.push_back(Payment { time: now, hash: tx.hash, sender: tx.sender, utia });
        Ok(())
    }

    /// Records that DA has an admitted transaction.
    pub(super) fn confirm(&mut self, tx: &PendingTx) {
        if let Some(entry) = self.entries.get_mut(&(tx.sender, tx.nonce)) {
            entry.is_on_da = true;
        }
    }

    /// Forgets a transaction whose submission has failed. Its fee still counts if it may have been paid.
    pub(super) fn cancel(&mut self, tx: &PendingTx, may_be_paid: bool) {
        self.entries.remove(&(tx.sender, tx.nonce));
        if !may_be_paid && let Some(last) = self.payments.iter().rposition(|payment| payment.hash == tx.hash)
        {
            self.payments.remove(last);
        }
    }
}
