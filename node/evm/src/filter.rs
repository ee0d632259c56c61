//! Selects and orders the queued transactions for the next block.

use std::collections::{BTreeMap, HashMap};

use alloy_consensus::Header;
use alloy_consensus::transaction::Transaction;
use alloy_primitives::{Address, U256};
use baton_messages::engine::{FilterStatus, FilterTxs};
use baton_messages::types::Tx;

use crate::chain::Chain;
use crate::pool::{self, PendingTx, Pool};
use crate::tables::Account;
use crate::tx::{self, Refusal, Senders};

/// Maximum time that a transaction waits for an earlier nonce or a lower base fee, in seconds.
const MAX_WAIT_SECS: u64 = 3 * 60 * 60;

/// The inputs for filtering one batch of transactions.
#[derive(Debug)]
pub struct Filter<'a> {
    pub chain: &'a Chain,
    /// Header of the last executed block.
    pub head: &'a Header,
    /// Base fee of the next block.
    pub base_fee: u64,
    /// Cache of recovered senders.
    pub senders: &'a Senders,
    /// Pending transactions.
    pub pool: &'a Pool,
}

/// A queued transaction that passed the stateless checks.
struct Candidate {
    index: usize,
    waiting: PendingTx,
}

impl Filter<'_> {
    /// Returns a status for each transaction in the request.
    ///
    /// Forced transactions (posted directly to DA) come first. They are checked without account state, so
    /// every node reaches the same result. The remaining transactions are selected per sender in nonce order,
    /// as long as the sender's balance covers them. The callback `account` returns a sender's account as of
    /// the last executed block.
    ///
    /// # Errors
    ///
    /// Returns an error if `account` fails.
    pub fn judge<E>(
        &self,
        request: &FilterTxs,
        account: impl Fn(Address) -> Result<Option<Account>, E>,
    ) -> Result<Vec<FilterStatus>, E> {
        let (forced, queued) = request.txs.split_at(request.forced.min(request.txs.len()));
        let mut gas = self.head.gas_limit;
        let mut statuses: Vec<FilterStatus> = forced.iter().map(|tx| self.forced(tx, &mut gas)).collect();
        let mut by_sender: BTreeMap<Address, Vec<Candidate>> = BTreeMap::new();
        let mut needed = vec![0; request.txs.len()];
        for (index, read) in (statuses.len()..).zip(self.read(queued)) {
            statuses.push(FilterStatus::Hold);
            match read {
                Ok(waiting) => {
                    needed[index] = waiting.tx.gas_limit();
                    by_sender.entry(waiting.tx.signer()).or_default().push(Candidate { index, waiting });
                }
                Err(_) => statuses[index] = FilterStatus::Remove,
            }
        }
        // A forced transaction may use the same nonce as a queued transaction from the same sender. So if a
        // sender has a forced transaction in this block, all its queued transactions wait for the next block.
        let forced: Vec<Address> = forced
            .iter()
            .zip(&statuses)
            .filter(|(_, status)| **status == FilterStatus::Ok)
            .filter_map(|(tx, _)| self.senders.read(&tx.0).ok().map(|tx| tx.signer()))
            .collect();
        let mut places = HashMap::new();
        for (sender, candidates) in by_sender {
            let account = account(sender)?.unwrap_or(Account::EMPTY);
            let runs = match forced.contains(&sender) {
                true => vec![],
                false => self.select_for_sender(candidates, &account, &mut statuses),
            };
            // Reorder the sender's transactions by nonce. They only swap queue positions among themselves, so
            // the transactions of other senders do not move.
            let mut sorted = runs.clone();
            sorted.sort_unstable();
            places.extend(runs.into_iter().zip(sorted));
        }
        let mut in_order: Vec<(usize, usize)> =
            places.into_iter().map(|(index, place)| (place, index)).collect();
        in_order.sort_unstable();
        let mut is_full = false;
        for (place, index) in in_order {
            // Once a transaction does not fit, defer all later ones too. Otherwise small transactions could
            // starve a large one.
            is_full |= needed[index] > gas;
            if is_full {
                statuses[index] = FilterStatus::Later;
                continue;
            }
            gas -= needed[index];
            statuses[index] = FilterStatus::At(u32::try_from(place).unwrap_or(u32::MAX));
        }
        for (tx, status) in request.txs.iter().zip(&statuses) {
            if *status == FilterStatus::Remove
                && let Some(waiting) = self.pool.by_id(&tx.hash())
            {
                self.pool.forget(waiting.tx.tx_hash());
            }
        }
        Ok(statuses)
    }

    fn forced(&self, raw: &Tx, gas: &mut u64) -> FilterStatus {
        match tx::decode(&raw.0) {
            Ok(tx) if tx.gas_limit() <= self.head.gas_limit => match gas.checked_sub(tx.gas_limit()) {
                Some(left) => {
                    *gas = left;
                    FilterStatus::Ok
                }
                None => {
                    *gas = 0;
                    FilterStatus::Postpone
                }
            },
            Ok(_) | Err(_) => FilterStatus::Remove,
        }
    }

    /// Decodes and checks queued transactions. A transaction that is already in the pool is taken from there.
    /// Any other valid transaction is added to the pool.
    fn read(&self, queued: &[Tx]) -> Vec<Result<PendingTx, Refusal>> {
        let known: Vec<Option<PendingTx>> = queued.iter().map(|raw| self.pool.by_id(&raw.hash())).collect();
        let unknown: Vec<&Tx> =
            queued.iter().zip(&known).filter(|(_, known)| known.is_none()).map(|(raw, _)| raw).collect();
        let mut new = self.senders.read_all(&unknown).into_iter().zip(&unknown).map(|(tx, raw)| {
            let tx = tx?;
            tx::check(self.chain, self.head, &tx)?;
            let waiting = PendingTx { tx: tx.into(), id: raw.hash(), since: self.head.timestamp };
            self.pool.note(waiting.clone());
            Ok(waiting)
        });
        known.into_iter().map(|known| known.map_or_else(|| new.next().expect("one for each"), Ok)).collect()
    }

    /// Returns the indices of one sender's executable transactions, in nonce order.
    ///
    /// Marks a transaction for removal in `statuses` if it was replaced, its nonce is already used, it has
    /// waited too long, or the sender cannot afford it.
    fn select_for_sender(
        &self,
        mut candidates: Vec<Candidate>,
        account: &Account,
        statuses: &mut [FilterStatus],
    ) -> Vec<usize> {
        candidates.sort_by_key(|candidate| (candidate.waiting.tx.nonce(), candidate.index));
        let base_fee = u128::from(self.base_fee);
        let (mut next, mut balance, mut runs) = (account.nonce, account.balance, Vec::new());
        let mut left = candidates.into_iter().peekable();
        while let Some(mut candidate) = left.next() {
            // Among transactions with the same nonce, keep the first. A later transaction replaces it only if
            // its fees are high enough.
            while let Some(other) =
                left.next_if(|other| other.waiting.tx.nonce() == candidate.waiting.tx.nonce())
            {
                let replaced = match pool::replaces(&other.waiting.tx, &candidate.waiting.tx) {
                    true => std::mem::replace(&mut candidate, other),
                    false => other,
                };
                statuses[replaced.index] = FilterStatus::Remove;
            }
            let tx = &candidate.waiting.tx;
            let is_old = self.head.timestamp.saturating_sub(candidate.waiting.since) > MAX_WAIT_SECS;
            let cost = tx::cost(tx).unwrap_or(U256::MAX);
            if tx.nonce() < next {
                statuses[candidate.index] = FilterStatus::Remove;
            } else if tx.nonce() > next || tx.max_fee_per_gas() < base_fee {
                // The transaction must wait for an earlier nonce or a lower base fee. Hold it unless it has
                // expired. The sender's later nonces are held too.
                if is_old {
                    statuses[candidate.index] = FilterStatus::Remove;
                }
            } else if cost > balance {
                statuses[candidate.index] = FilterStatus::Remove;
            } else {
                balance -= cost;
                next += 1;
                runs.push(candidate.index);
            }
        }
        runs
    }
}
