//! Classifies the candidates for a block without executing them.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alloy_consensus::Header;
use alloy_consensus::transaction::Transaction;
use alloy_primitives::{Address, U256};
use baton_messages::engine::{FilterStatus, FilterTxs};
use baton_messages::types::Tx;

use super::pool_link::PoolLink;
use crate::rules::admission;
use crate::rules::chain::Chain;
use crate::rules::pending::PendingTx;
use crate::rules::senders::Senders;
use crate::rules::tx::{self, Refusal};
use crate::rules::upcoming::Upcoming;
use crate::state::tables::Account;

/// The inputs for filtering one batch of transactions.
#[derive(Debug)]
pub(crate) struct Filter<'a, P = PoolLink> {
    pub chain: &'a Chain,
    /// Header of the last executed block.
    pub head: &'a Header,
    /// Timestamp of the next block, or that of `head` if the request has none.
    pub time: u64,
    /// Base fee of the next block.
    pub base_fee: u64,
    /// Cache of recovered senders.
    pub senders: &'a Senders,
    /// Pending transactions, which need not be decoded again.
    pub pool: &'a P,
}

/// A queued transaction that passed the stateless checks.
pub(crate) struct Candidate {
    /// The index in the request.
    pub(crate) index: usize,
    pub(crate) tx: Arc<PendingTx>,
}

/// The remaining balances of the accounts that sponsor a block's candidates. Such an account pays for several
/// senders, and possibly for transactions of its own.
struct Sponsors(BTreeMap<Address, U256>);

impl Sponsors {
    fn read<'a, E>(
        candidates: impl Iterator<Item = &'a Candidate>,
        account: impl Fn(Address) -> Result<Option<Account>, E>,
    ) -> Result<Self, E> {
        let balance =
            |sponsor| Ok((sponsor, account(sponsor)?.map_or(U256::ZERO, |account| account.balance)));
        let sponsors = candidates.filter_map(|candidate| candidate.tx.sponsorship).map(|paid| paid.sponsor);
        sponsors.map(balance).collect::<Result<_, E>>().map(Self)
    }

    /// Deducts a transaction's costs. Returns `false`, and deducts nothing, if a balance does not cover them.
    fn charge(&mut self, tx: &PendingTx) -> bool {
        let is_covered = tx.costs().all(|(payer, cost)| self.0.get(&payer).is_none_or(|left| cost <= *left));
        for (payer, cost) in tx.costs().filter(|_| is_covered) {
            self.0.entry(payer).and_modify(|left| *left -= cost);
        }
        is_covered
    }
}

/// Returns the status that includes a queued transaction at this place.
pub(crate) fn at(place: usize) -> FilterStatus {
    FilterStatus::At(u32::try_from(place).unwrap_or(u32::MAX))
}

impl<P: Borrow<PoolLink>> Filter<'_, P> {
    pub(crate) fn block(&self) -> Upcoming<'_> {
        Upcoming::at(self.senders.rules(), self.chain, self.head, self.time)
    }

    /// Returns the gas limit of the next block.
    pub(crate) fn gas_limit(&self) -> u64 {
        self.chain.next_gas_limit(self.head)
    }

    /// Returns a status for each transaction in the request, and fills the block by declared gas.
    ///
    /// Forced transactions (posted directly to DA) come first. They are checked without account state, so every
    /// node reaches the same result. These statuses decide which forced transactions a chain owes, and must never
    /// change. The callback `account` returns the account of a sender or sponsor as of the last executed block.
    ///
    /// # Errors
    ///
    /// Returns an error if `account` fails.
    pub(crate) fn judge<E>(
        &self,
        request: &FilterTxs,
        account: impl Fn(Address) -> Result<Option<Account>, E>,
    ) -> Result<Vec<FilterStatus>, E> {
        let forced = &request.txs[..request.forced.min(request.txs.len())];
        let most = self.chain.forced_gas_limit(self.head);
        let mut left = most;
        let mut statuses: Vec<FilterStatus> = forced.iter().map(|tx| self.forced(tx, &mut left)).collect();
        let mut gas = self.block().usable_gas().saturating_sub(most - left);
        let mut bytes: usize = forced.iter().map(Tx::encoded_len).sum();
        // A forced transaction may use the same nonce as a queued transaction from the same sender. So if a
        // sender has a forced transaction in this block, all its queued transactions wait for the next block.
        let forced: Vec<Address> = forced
            .iter()
            .zip(&statuses)
            .filter(|(_, status)| **status == FilterStatus::Ok)
            .filter_map(|(tx, _)| self.senders.read(&tx.0).ok().map(|tx| tx.signer()))
            .collect();
        let runnable = self.runnable(&request.txs, &mut statuses, &account)?;
        let mut sponsors = Sponsors::read(runnable.values(), &account)?;
        let (mut held, mut is_full) = (BTreeSet::from_iter(forced), false);
        for (place, Candidate { index, tx }) in runnable {
            if held.contains(&tx.sender) || !sponsors.charge(&tx) {
                held.insert(tx.sender);
                continue;
            }
            // Once a transaction does not fit, defer all later ones too. Otherwise small transactions could
            // starve a large one.
            bytes += tx.raw.encoded_len();
            is_full |= tx.gas_limit > gas || bytes > request.max_bytes;
            statuses[index] = if is_full { FilterStatus::Later } else { at(place) };
            gas = gas.saturating_sub(tx.gas_limit);
        }
        Ok(statuses)
    }

    /// Classifies the transactions behind those that have a status, and appends `Remove` or `Hold` for each.
    ///
    /// Returns those that can run after the last executed block, with their places in the block. They keep the
    /// request's order, except that a sender's own transactions swap places to be in nonce order.
    pub(crate) fn runnable<E>(
        &self,
        txs: &[Tx],
        statuses: &mut Vec<FilterStatus>,
        account: impl Fn(Address) -> Result<Option<Account>, E>,
    ) -> Result<BTreeMap<usize, Candidate>, E> {
        let mut by_sender: BTreeMap<Address, Vec<Candidate>> = BTreeMap::new();
        let block = self.block();
        for read in read(self.pool.borrow(), self.senders, &txs[statuses.len()..]) {
            match read {
                Ok(tx) if block.check(&tx).is_ok() => {
                    by_sender.entry(tx.sender).or_default().push(Candidate { index: statuses.len(), tx });
                    statuses.push(FilterStatus::Hold);
                }
                Ok(tx) if block.check_acknowledged(&tx).is_ok() => statuses.push(FilterStatus::Hold),
                Ok(_) | Err(_) => statuses.push(FilterStatus::Remove),
            }
        }
        let mut runnable = BTreeMap::new();
        for (sender, candidates) in by_sender {
            let runs =
                self.select_for_sender(candidates, &account(sender)?.unwrap_or(Account::EMPTY), statuses);
            let mut places: Vec<usize> = runs.iter().map(|candidate| candidate.index).collect();
            places.sort_unstable();
            runnable.extend(places.into_iter().zip(runs));
        }
        Ok(runnable)
    }

    /// As in ev-node, only Ethereum's types can be forced, whatever extensions the chain has.
    fn forced(&self, raw: &Tx, gas: &mut u64) -> FilterStatus {
        match tx::decode(&raw.0) {
            Ok(tx) if tx.gas_limit() <= self.chain.forced_gas_limit(self.head) => {
                match gas.checked_sub(tx.gas_limit()) {
                    Some(left) => {
                        *gas = left;
                        FilterStatus::Ok
                    }
                    None => {
                        *gas = 0;
                        FilterStatus::Postpone
                    }
                }
            }
            Ok(_) | Err(_) => FilterStatus::Remove,
        }
    }

    /// Returns one sender's executable transactions, in nonce order.
    ///
    /// Marks a transaction for removal in `statuses` if it was replaced or its nonce is already used. A nonce gap, a
    /// low fee cap and a lack of funds can pass, so they only hold a transaction.
    fn select_for_sender(
        &self,
        mut candidates: Vec<Candidate>,
        account: &Account,
        statuses: &mut [FilterStatus],
    ) -> Vec<Candidate> {
        candidates.sort_by_key(|candidate| (candidate.tx.nonce, candidate.index));
        let (mut next, mut balance, mut runs) = (account.nonce, account.balance, Vec::new());
        let mut left = candidates.into_iter().peekable();
        while let Some(mut candidate) = left.next() {
            // Among transactions with the same nonce, keep the first. A later transaction replaces it only if
            // its fees are high enough.
            while let Some(other) = left.next_if(|other| other.tx.nonce == candidate.tx.nonce) {
                let replaced = if other.tx.replaces(&candidate.tx) {
                    std::mem::replace(&mut candidate, other)
                } else {
                    other
                };
                statuses[replaced.index] = FilterStatus::Remove;
            }
            let tx = &candidate.tx;
            if tx.nonce < account.nonce {
                statuses[candidate.index] = FilterStatus::Remove;
            } else if tx.nonce == next && tx.max_fee >= u128::from(self.base_fee) && tx.cost <= balance {
                balance -= tx.cost;
                next += 1;
                runs.push(candidate);
            }
        }
        runs
    }
}

/// Decodes transactions and recovers their senders, unless the pool already has them.
pub(crate) fn read(pool: &PoolLink, senders: &Senders, txs: &[Tx]) -> Vec<Result<Arc<PendingTx>, Refusal>> {
    let known = pool.decoded.find(txs);
    let unknown: Vec<&Tx> =
        txs.iter().zip(&known).filter(|(_, known)| known.is_none()).map(|(tx, _)| tx).collect();
    let mut new = admission::read_all(senders, &unknown).into_iter().map(|tx| tx.map(Arc::new));
    known.into_iter().map(|known| known.map_or_else(|| new.next().expect("one for each"), Ok)).collect()
}
