//! Fills a block by executing candidates, up to its gas limit, its size limit and a time budget.
//!
//! Every other node executes the resulting list under the rules of `block.rs`. Only a forced transaction is listed
//! although it cannot run, because full nodes require it in the chain. The confirmation of a rotation may end the list.

use std::collections::BTreeSet;
use std::sync::Arc;

use alloy_consensus::Transaction;
use alloy_primitives::Address;
use baton_messages::engine::{BuildBlock, FilterStatus};
use baton_messages::types::{Hash, Tx};
use baton_storage::StoreError;

use super::block::{OpenBlock, Rotation};
use super::filter::{self, Candidate, Filter};
use super::pace::Pace;
use super::pending_rotations::PendingRotations;
use super::rotations::Rotations;
use super::unpaid::Unpaid;
use crate::rules::envelope::Sent;
use crate::rules::pending::PendingTx;
use crate::rules::proposer::{confirmation, confirmed_by};
use crate::rules::tx::{self, Refusal};
use crate::state::tables::Account;

/// A transaction in a block's list, or the reason why it cannot be read.
pub(crate) type Listed = Result<Arc<Sent>, Refusal>;

/// Returns the form of a transaction that the EVM executes.
pub(crate) fn listed(tx: &PendingTx) -> Listed {
    tx.decoded.clone().ok_or_else(|| Refusal::Type(tx.raw.0[0]))
}

/// The chosen transactions.
#[derive(Default)]
pub(crate) struct Filled {
    /// One status per candidate.
    pub(crate) statuses: Vec<FilterStatus>,
    /// The block's list, encoded and decoded.
    pub(crate) txs: Vec<Tx>,
    pub(crate) listed: Vec<Listed>,
    /// The number of candidates after which the time was up, if it was.
    pub(crate) late_after: Option<usize>,
}

/// The part of a leader's choices that outlasts a block.
#[derive(Default)]
pub(crate) struct Policy {
    rotations: Rotations,
    pub(crate) pending: PendingRotations,
    unpaid: Unpaid,
}

/// A block that is being filled.
pub(crate) struct Filling<'a> {
    filter: &'a Filter<'a>,
    request: &'a BuildBlock,
    pace: Pace,
    policy: &'a mut Policy,
    filled: Filled,
    /// Total encoded size of the listed transactions.
    bytes: usize,
    /// The key that this block should confirm.
    confirms: Option<Hash>,
}

impl<'a> Filling<'a> {
    pub(crate) fn new(
        filter: &'a Filter<'a>,
        request: &'a BuildBlock,
        pace: Pace,
        policy: &'a mut Policy,
    ) -> Self {
        let confirms = policy.pending.due();
        Self { filter, request, pace, policy, filled: Filled::default(), bytes: 0, confirms }
    }

    /// Executes the candidates that fit. Returns for each listed transaction the reason why it was skipped, if it was.
    pub(crate) fn fill(
        &mut self,
        block: &mut dyn OpenBlock,
        account: impl Fn(Address) -> Result<Option<Account>, StoreError>,
    ) -> Result<Vec<Option<Refusal>>, StoreError> {
        let mut skipped = self.add_forced(block)?;
        // Full blocks must not delay a rotation forever.
        let reserved =
            self.confirms.map_or(0, |proposer| confirmation(self.number(), proposer).encoded_len());
        self.add_queued(block, account, self.request.candidates.max_bytes.saturating_sub(reserved))?;
        skipped.resize(self.filled.txs.len(), None);
        if self.filter.chain.has_pending_rotations_at(self.number()) {
            skipped.extend(self.add_confirmation().map(Some));
        }
        Ok(skipped)
    }

    pub(crate) fn finish(self) -> Filled {
        self.filled
    }

    fn number(&self) -> u64 {
        self.filter.head.number + 1
    }

    fn list(&mut self, raw: &Tx, tx: Listed) {
        self.bytes += raw.encoded_len();
        self.filled.txs.push(raw.clone());
        self.filled.listed.push(tx);
    }

    /// Lists forced transactions until one declares more gas than is left.
    ///
    /// The same transactions are removed as by `Filter::judge`, and at least as many are listed, because a transaction
    /// uses at most the gas that it declares. The time budget does not apply, because they have a deadline.
    fn add_forced(&mut self, block: &mut dyn OpenBlock) -> Result<Vec<Option<Refusal>>, StoreError> {
        let (request, limit) = (&self.request.candidates, self.filter.gas_limit());
        let forced = &request.txs[..request.forced.min(request.txs.len())];
        let (most, mut skipped) = (self.filter.chain.forced_gas_limit(self.filter.head), Vec::new());
        let runnable_gas = self.filter.chain.next_tx_gas_limit(self.filter.head, self.filter.time);
        for (raw, read) in forced.iter().zip(filter::read(self.filter.pool, self.filter.senders, forced)) {
            match tx::decode(&raw.0).map(|tx| tx.gas_limit()).ok().filter(|gas| *gas <= most) {
                None => self.filled.statuses.push(FilterStatus::Remove),
                // One above Osaka's cap or a lowered gas limit runs in no block. It is listed and skipped at once.
                Some(gas) if gas <= runnable_gas && gas > limit - block.gas_used() => break,
                Some(_) => {
                    let tx = read.and_then(|tx| listed(&tx));
                    skipped.push(match &tx {
                        Ok(tx) => block.execute(tx)?.err(),
                        Err(refusal) => Some(refusal.clone()),
                    });
                    self.list(raw, tx);
                    self.filled.statuses.push(FilterStatus::Ok);
                }
            }
        }
        self.filled.statuses.resize(forced.len(), FilterStatus::Later);
        Ok(skipped)
    }

    /// Executes queued transactions in the order of the request, and lists those that run.
    fn add_queued(
        &mut self,
        block: &mut dyn OpenBlock,
        account: impl Fn(Address) -> Result<Option<Account>, StoreError>,
        max_bytes: usize,
    ) -> Result<(), StoreError> {
        let (request, limit) = (&self.request.candidates, self.filter.block().usable_gas());
        let began = block.now();
        self.policy.rotations.begin_block(self.filter.head.number + 1);
        self.policy.unpaid.begin_block(began);
        let runnable = self.filter.runnable(&request.txs, &mut self.filled.statuses, account)?;
        let (mut stopped_senders, mut is_closed, mut now) = (BTreeSet::new(), false, block.now());
        for (place, Candidate { index, tx }) in runnable {
            self.filled.statuses[index] = FilterStatus::Later;
            if is_closed || stopped_senders.contains(&tx.sender) {
                continue;
            }
            let paused = self.policy.unpaid.pauses(tx.gas_limit).then_some(FilterStatus::Later);
            if let Some(status) = self.policy.rotations.recall(self.filter.pool, &tx).or(paused) {
                self.filled.statuses[index] = status;
                stopped_senders.insert(tx.sender);
                continue;
            }
            let gas_left = limit.saturating_sub(block.gas_used());
            let fits = tx.gas_limit <= gas_left && self.bytes + tx.raw.encoded_len() <= max_bytes;
            let Some(sent) = listed(&tx).ok().filter(|_| fits) else {
                stopped_senders.insert(tx.sender);
                is_closed = self.filter.pool.is_strict;
                continue;
            };
            let mut declined = None;
            let mut is_deferred = false;
            let outcome = block.execute_if(&sent, &mut |rotation, gas| {
                declined =
                    self.policy.rotations.judge(self.filter.pool, &tx, rotation.proposer).zip(Some(gas));
                is_deferred = declined.is_none() && !self.admit(rotation);
                declined.is_none() && !is_deferred
            })?;
            let before = std::mem::replace(&mut now, block.now());
            if let Some((status, gas)) = declined {
                self.policy.unpaid.add(gas, before, now, self.request.budget);
                self.filled.statuses[index] = status;
                stopped_senders.insert(tx.sender);
                continue;
            }
            if is_deferred {
                stopped_senders.insert(tx.sender);
                continue;
            }
            self.filled.statuses[index] = match outcome {
                Ok(()) => {
                    self.list(&tx.raw, Ok(sent));
                    filter::at(place)
                }
                Err(Refusal::Deposit) => FilterStatus::Remove,
                // An earlier transaction of this block has used the nonce or the funds. The block may not be
                // committed, so the transaction stays.
                Err(_) => FilterStatus::Hold,
            };
            let paid = (now - began).saturating_sub(self.policy.unpaid.time());
            is_closed = self.pace.is_late(self.request.budget, paid, block.changes());
            self.filled.late_after = is_closed.then_some(place + 1);
        }
        Ok(())
    }

    /// Returns whether a checked rotation runs in this block. It then replaces any earlier pending one.
    fn admit(&mut self, Rotation { proposer, is_pending }: Rotation) -> bool {
        let number = self.number();
        if is_pending && self.policy.pending.defers(proposer, number) {
            return false;
        }
        self.confirms = is_pending.then_some(proposer);
        true
    }

    /// Ends the list with the wanted confirmation, if it is a candidate. Returns the reason why the EVM skips that entry.
    fn add_confirmation(&mut self) -> Option<Refusal> {
        let request = &self.request.candidates;
        let mut wanted = None;
        for (index, raw) in request.txs.iter().enumerate().skip(request.forced) {
            let Some(proposer) = confirmed_by(raw, self.number()) else { continue };
            // The entry is in no queue, so there is nothing to remove.
            self.filled.statuses[index] = FilterStatus::Later;
            if self.confirms == Some(proposer) && self.bytes + raw.encoded_len() <= request.max_bytes {
                wanted = Some((index, raw));
            }
        }
        let (index, raw) = wanted?;
        let read = filter::read(self.filter.pool, self.filter.senders, std::slice::from_ref(raw)).pop()?;
        let refusal = read.and_then(|tx| listed(&tx)).err()?;
        self.list(raw, Err(refusal.clone()));
        self.filled.statuses[index] = filter::at(request.txs.len());
        Some(refusal)
    }
}
