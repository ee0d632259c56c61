//! Admission and eviction. The rules and their messages are geth's, because wallets rely on them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, U256};

use super::entry::{Entry, Stage};
use super::index::{Index, Origin};
use super::ranking::{Prospect, Rank, Ranking, evictable};
use super::sender::Sender;
use super::{AccountState, Fate, Order, PendingTx};
use crate::rules::tx::Refusal;

/// Maximum number of transactions per sender that a client can add behind a nonce gap.
const MAX_GAPPED: usize = 1024;

/// Time by which a forwarded transaction outlives the member's own copy. If it expired first, the member would send it
/// again, and it would begin another lifetime.
const FORWARDED_GRACE: Duration = Duration::from_secs(2);

/// One part in this many of the queue is reserved for replacements. A replaced transaction stays queued until its
/// replacement is on disk.
const REPLACEMENT_RESERVE: usize = 64;

impl Index {
    /// Checks a transaction against the sender's account and pending transactions. Rules that need an unknown
    /// account or base fee are left out.
    ///
    /// A member has already acknowledged its transaction, so that is not refused for a condition that can pass.
    pub(super) fn judge(
        &self,
        tx: &PendingTx,
        account: Option<&AccountState>,
        base_fee: Option<u64>,
        origin: Origin,
    ) -> Result<(), Refusal> {
        match self.by_hash(&tx.hash) {
            Some(known) if known.tx.id == tx.id => return Err(Refusal::Known),
            // Unlike a repetition, a second encoding would take a place of its own in the queue.
            Some(_) => return Err(Refusal::Other(format!("{} in another encoding", Refusal::Known))),
            None => {}
        }
        if let (Origin::Member, Some(Fate::Invalid(reason) | Fate::Operator(reason))) =
            (origin, self.fates.get(&tx.hash))
        {
            return Err(Refusal::Other(reason.clone()));
        }
        if tx.gas_limit > self.max_tx_gas {
            return Err(Refusal::GasCap { cap: self.max_tx_gas, gas: tx.gas_limit });
        }
        let none = Sender::default();
        let sender = self.senders.get(&tx.sender).unwrap_or(&none);
        let account = [sender.account(), account].into_iter().flatten().max_by_key(|account| account.block);
        if let Some(account) = account {
            if tx.nonce < account.nonce {
                return Err(Refusal::NonceTooLow { next: account.nonce, nonce: tx.nonce });
            }
            if let Some(code) = account.contract {
                return Err(Refusal::Contract { sender: tx.sender, code });
            }
        }
        if tx.tip < self.config.min_tip && base_fee.is_some_and(|base_fee| base_fee > 0) {
            return Err(Refusal::TipTooLow { tip: tx.tip, min: self.config.min_tip });
        }
        if let Some(account) = account.filter(|account| origin != Origin::Member && tx.cost > account.balance)
        {
            return Err(Refusal::Funds {
                balance: account.balance,
                cost: tx.cost,
                over: tx.cost - account.balance,
            });
        }
        // The member would drop its transaction, so only a rival that is on disk can refuse it.
        let counts = |rival: &&Entry| origin != Origin::Member || rival.stage != Stage::Storing;
        let slot = sender.slots().get(&tx.nonce);
        let rival = slot.and_then(|slot| slot.entries.iter().rfind(counts));
        if let Some(rival) = rival.filter(|rival| !tx.replaces(&rival.tx)) {
            return Err(match origin {
                Origin::Member => Refusal::Other(Fate::Replaced(rival.tx.hash).to_string()),
                Origin::Client | Origin::Repeat => Refusal::ReplacementUnderpriced,
            });
        }
        match slot {
            Some(slot) if slot.is_committed() => {
                Err(Refusal::NonceTooLow { next: tx.nonce + 1, nonce: tx.nonce })
            }
            Some(_) | None if origin == Origin::Member => Ok(()),
            Some(_) | None => self.judge_client(tx, sender, account),
        }
    }

    /// Checks the sender's total cost and limits.
    fn judge_client(
        &self,
        tx: &PendingTx,
        sender: &Sender,
        account: Option<&AccountState>,
    ) -> Result<(), Refusal> {
        let replaced = sender.slots().get(&tx.nonce).map(|slot| &slot.current().tx);
        let next = sender.first_missing_from(account.map_or(0, |account| account.nonce));
        // Transactions behind a nonce gap do not count against the balance until the gap is filled.
        if let Some(&AccountState { nonce, balance, .. }) = account {
            let freed =
                replaced.filter(|old| old.nonce < sender.first_missing()).map_or(U256::ZERO, |old| old.cost);
            let queued = sender.cost_from(nonce).saturating_sub(freed);
            let need = queued.saturating_add(tx.cost);
            if need > balance {
                return Err(Refusal::QueuedFunds { balance, queued, cost: tx.cost, over: need - balance });
            }
        }
        // A replacement takes no further room, and transactions behind a gap must not keep out the missing nonce.
        let (limit, earlier) = (self.config.sender_txs, sender.counts().gapless);
        if replaced.is_some() || (tx.nonce == next && earlier < limit) {
            return Ok(());
        }
        if limit > 0 && sender.slots().len() >= limit {
            return Err(Refusal::SenderLimit(limit));
        }
        if tx.nonce > next && sender.slots().range(next..).nth(MAX_GAPPED - 1).is_some() {
            Err(Refusal::Full)
        } else {
            Ok(())
        }
    }

    /// Admits all of these transactions or none, evicting others if necessary.
    ///
    /// A transaction that is pending, or whose nonce is used, may repeat an earlier request. It does not fail the
    /// others, and gets its refusal as its own result.
    pub(super) fn admit(
        &mut self,
        txs: &[Arc<PendingTx>],
        accounts: &BTreeMap<Address, AccountState>,
        origin: Origin,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        let (mut results, mut evicted) = (Vec::with_capacity(txs.len()), Vec::new());
        for tx in txs {
            match self.admit_one(tx, accounts, origin, &mut evicted) {
                result @ (Ok(()) | Err(Refusal::Known | Refusal::NonceTooLow { .. })) => results.push(result),
                Err(refusal) => {
                    for (tx, _) in txs.iter().zip(&results).filter(|(_, result)| result.is_ok()).rev() {
                        self.take(&tx.id);
                    }
                    for (entry, account) in evicted.into_iter().rev() {
                        self.insert_with(entry, Some(&account));
                    }
                    return Err(refusal);
                }
            }
        }
        for (entry, _) in evicted {
            self.depart(entry, Some(Fate::Evicted));
        }
        Ok(results)
    }

    fn insert_with(&mut self, entry: Entry, account: Option<&AccountState>) {
        let address = entry.tx.sender;
        self.insert(entry);
        if let Some(account) = account {
            self.change(address, |sender| sender.learn(*account));
        }
    }

    fn admit_one(
        &mut self,
        tx: &Arc<PendingTx>,
        accounts: &BTreeMap<Address, AccountState>,
        origin: Origin,
        evicted: &mut Vec<(Entry, AccountState)>,
    ) -> Result<(), Refusal> {
        let account = accounts.get(&tx.sender);
        self.judge(tx, account, account.map(|_| self.head.base_fee), origin)?;
        if origin != Origin::Member {
            let slot = self.senders.get(&tx.sender).and_then(|sender| sender.slots().get(&tx.nonce));
            self.pledges.check(tx, slot.map(|slot| slot.current().tx.as_ref()), accounts)?;
        }
        let is_sponsor_short = tx.is_sponsor_short(accounts).unwrap_or(false);
        let mut entry = Entry { is_sponsor_short, ..self.new_entry(Arc::clone(tx), Stage::Storing) };
        if origin == Origin::Member {
            entry.since += FORWARDED_GRACE;
        }
        self.insert_with(entry, account);
        let sender = &self.senders[&tx.sender];
        let is_replacement = sender.slots()[&tx.nonce].entries.len() > 1;
        if !self.is_overfull(is_replacement) {
            return Ok(());
        }
        let rank = Rank::of(tx, sender, &self.config, self.market());
        // An engine that has just lost blocks reports an old account, behind which a ready transaction has a gap.
        let is_unread =
            sender.account().is_none() || account.is_some_and(|account| account.block < self.head.number);
        while self.is_overfull(is_replacement) {
            let Some(victim) = (origin != Origin::Repeat).then(|| self.evict_below(rank)).flatten() else {
                self.take(&tx.id);
                // A member retries after `Full`, and its later transactions wait meanwhile. That is right only
                // if they must not overtake this one, or if the verdict is about to change.
                let lowest_pinned = self.ranking.as_ref().and_then(|ranking| ranking.pinned.first());
                let is_retried = origin != Origin::Member
                    || is_unread
                    || self.is_behind()
                    || (self.config.order == Order::Arrival && rank.prospect == Prospect::Ready)
                    || lowest_pinned.is_some_and(|(lowest, _)| *lowest < rank);
                return Err(if is_retried {
                    Refusal::Full
                } else {
                    Refusal::Other(Fate::Evicted.to_string())
                });
            };
            evicted.push(victim);
        }
        Ok(())
    }

    fn is_overfull(&self, may_use_reserve: bool) -> bool {
        let usable = |limit: usize| if may_use_reserve { limit } else { limit - limit / REPLACEMENT_RESERVE };
        self.queued_txs > usable(self.config.max_txs) || self.queued_bytes > usable(self.config.max_bytes)
    }

    /// Removes the transaction with the lowest rank, if that is below `rank`. Returns it with its sender's account.
    fn evict_below(&mut self, rank: Rank) -> Option<(Entry, AccountState)> {
        let prospect = if self.is_behind() { Prospect::Ready } else { Prospect::Unpaid };
        let market = self.market();
        let from = (Rank { prospect, bid: 0 }, Reverse(u64::MAX));
        let ranking = self.ranking.get_or_insert_with(|| {
            let mut ranking = Ranking::default();
            for (address, sender) in &self.senders {
                ranking.update(*address, sender, &self.config, market);
            }
            ranking
        });
        let sender = loop {
            let (&key, &address) = ranking.lowest_first.range(from..).next()?;
            let sender = &self.senders[&address];
            ranking.update(address, sender, &self.config, market);
            if ranking.keys[&address] == key {
                break (key.0 < rank).then_some(sender)?;
            }
        };
        let (id, account) = (evictable(sender)?.tx.id, *sender.account()?);
        Some((self.take(&id)?, account))
    }
}
