//! The event sources that filters and subscriptions share: new logs and new pending transactions.

use std::sync::Arc;

use alloy_eips::BlockNumberOrTag;
use alloy_eips::eip2718::Encodable2718;
use alloy_rpc_types_eth::Log;
use baton_evm_engine::rules::envelope::Sent;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, broadcast};

use super::cursor::{Budget, Cursor, Step, Unit};
use super::error::RpcError;
use super::log_query::LogQuery;
use super::logs::invalid_range;
use super::shapes::FilterChanges;
use super::{Api, blocks};

/// Maximum number of addresses, and of alternatives per topic position. Matches geth.
const MAX_TERMS_PER_POSITION: usize = 1_000;

/// Maximum number of addresses and topics in all filters and subscriptions together. Each takes less than
/// 100 bytes.
pub(super) const MAX_TERMS: usize = 1_000_000;

/// Replaces `MAX_TERMS` with an external client, whose users may fill every filter up to geth's limit.
pub(super) const MAX_EXTERNAL_TERMS: usize = 10_000_000;

/// Number of terms per filter that do not count towards `MAX_TERMS`, so that large filters cannot lock out
/// ordinary ones.
const FREE_TERMS: usize = 16;

/// Upper bounds for JSON sizes, in bytes: a hash, and a transaction without its variable parts.
const HASH_BYTES: usize = 69;
const TX_BYTES: usize = 1_000;

/// The memory budget for the criteria of filters and subscriptions.
#[derive(Debug)]
pub(super) struct TermBudget(Arc<Semaphore>);

impl TermBudget {
    pub(super) fn new(max_terms: usize) -> Self {
        Self(Arc::new(Semaphore::new(max_terms)))
    }
}

/// Checks the criteria of a filter or subscription by geth's rules.
///
/// # Errors
///
/// Returns an error if a position has too many terms, or the range is reversed.
pub(super) fn check_criteria(query: &LogQuery) -> Result<(), RpcError> {
    if query.term_counts().any(|count| count > MAX_TERMS_PER_POSITION) {
        return Err(RpcError::server("exceed max addresses or topics per search position"));
    }
    match query.bounds() {
        (BlockNumberOrTag::Number(from), BlockNumberOrTag::Number(to)) if from > to => Err(invalid_range()),
        _ => Ok(()),
    }
}

/// The criteria of a log filter or subscription, with their share of the [`TermBudget`].
#[derive(Debug)]
pub(super) struct LogWatch {
    pub(super) query: LogQuery,
    _terms: OwnedSemaphorePermit,
}

impl LogWatch {
    /// Charges the criteria of a filter or subscription to `budget`.
    ///
    /// # Errors
    ///
    /// Returns an error if the budget has no room for them.
    pub(super) fn new(query: LogQuery, budget: &TermBudget) -> Result<Arc<Self>, RpcError> {
        let terms = query.term_counts().sum::<usize>().saturating_sub(FREE_TERMS);
        let terms = u32::try_from(terms).unwrap_or(u32::MAX);
        let terms = Arc::clone(&budget.0).try_acquire_many_owned(terms).map_err(|_| {
            RpcError::limit(format!("too many large filters: use at most {FREE_TERMS} addresses and topics"))
        })?;
        Ok(Arc::new(Self { query, _terms: terms }))
    }

    /// Returns the position of the first log to report, given the position after the head.
    pub(super) fn start(&self, next: Cursor) -> Cursor {
        match self.query.bounds().0 {
            BlockNumberOrTag::Number(from) if from > next.block => Cursor::at(from),
            _ => next,
        }
    }

    /// Returns whether the criteria are few enough to be compared with a bloom on an asynchronous thread.
    pub(super) fn is_small(&self) -> bool {
        self.query.term_counts().sum::<usize>() <= FREE_TERMS
    }
}

impl Api {
    /// Reads the next logs of a filter or subscription.
    pub(super) fn next_logs(
        &self,
        watch: &LogWatch,
        next: Cursor,
        budget: Budget,
    ) -> Result<Step<Log>, RpcError> {
        let head = self.head();
        let last = self.log_bound(watch.query.bounds().1, head)?.min(head);
        self.read_logs(&watch.query, next, last, budget, Unit::Log, None)
    }
}

/// A receiver of new pending transactions that reports gaps.
#[derive(Debug)]
pub(super) struct PendingWatch {
    feed: broadcast::Receiver<Arc<Sent>>,
    /// Whether to report full transactions instead of hashes.
    full: bool,
    /// The next transaction to report, or the number of transactions that were missed at this point.
    peeked: Option<Result<Arc<Sent>, u64>>,
    /// Whether a gap of unknown size precedes the next transaction.
    has_gap: bool,
}

impl PendingWatch {
    pub(super) const fn new(feed: broadcast::Receiver<Arc<Sent>>, full: bool) -> Self {
        Self { feed, full, peeked: None, has_gap: false }
    }

    /// Waits until `take_lazily` has something to report. Cancel safe.
    pub(super) async fn ready(&mut self) -> Result<(), RpcError> {
        if self.peeked.is_none() {
            self.peeked = Some(match self.feed.recv().await {
                Ok(tx) => Ok(tx),
                Err(RecvError::Lagged(missed)) => Err(missed),
                Err(RecvError::Closed) => return Err(RpcError::stopping()),
            });
        }
        Ok(())
    }

    /// Returns whether full transactions are reported.
    pub(super) const fn is_full(&self) -> bool {
        self.full
    }

    /// Returns whether the last `take_lazily` has left nothing to report.
    pub(super) const fn is_drained(&self) -> bool {
        self.peeked.is_none()
    }

    /// Takes the next transactions, up to about `max_bytes` of JSON, and leaves their copying to the returned
    /// function. Fails once for each gap, and then continues after the gap.
    pub(super) fn take_lazily(
        &mut self,
        max_bytes: usize,
    ) -> Result<impl FnOnce() -> FilterChanges + use<>, RpcError> {
        if std::mem::take(&mut self.has_gap) {
            return Err(RpcError::limit("missed some pending transactions: the filter continues after them"));
        }
        let (mut txs, mut bytes) = (Vec::new(), 0);
        while let Some(next) = self.try_next() {
            match next {
                Ok(tx) if txs.is_empty() || bytes < max_bytes => {
                    // Hex encoding doubles the size, and an access list grows by slightly more.
                    bytes += if self.full { TX_BYTES + 3 * tx.encode_2718_len() } else { HASH_BYTES };
                    txs.push(tx);
                }
                Err(missed) if txs.is_empty() => {
                    let reason = format!("missed {missed} pending transactions: read them more often");
                    return Err(RpcError::limit(reason));
                }
                later => {
                    self.peeked = Some(later);
                    break;
                }
            }
        }
        let full = self.full;
        Ok(move || {
            if full {
                FilterChanges::Transactions(txs.iter().map(|tx| blocks::pending((**tx).clone())).collect())
            } else {
                FilterChanges::Hashes(txs.iter().map(|tx| *tx.tx_hash()).collect())
            }
        })
    }

    /// Skips all transactions so far, because it is unknown which of them the client has. The gap is reported.
    pub(super) fn skip(&mut self) {
        self.feed = self.feed.resubscribe();
        self.peeked = None;
        self.has_gap = true;
    }

    fn try_next(&mut self) -> Option<Result<Arc<Sent>, u64>> {
        self.peeked.take().or_else(|| match self.feed.try_recv() {
            Ok(tx) => Some(Ok(tx)),
            Err(TryRecvError::Lagged(missed)) => Some(Err(missed)),
            Err(TryRecvError::Empty | TryRecvError::Closed) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use alloy_consensus::transaction::Recovered;
    use alloy_consensus::{Transaction, TxEip1559};
    use baton_evm_engine::dev::Key;
    use baton_evm_engine::rules::envelope::Envelope;

    use super::*;

    #[test]
    fn a_gap_in_pending_transactions_is_reported_once() {
        let (sender, feed) = broadcast::channel(4);
        let (mut watch, key) = (PendingWatch::new(feed, true), Key::of(0));
        let send = |nonces: std::ops::Range<u64>| {
            for nonce in nonces {
                let tx = key.sign(TxEip1559 { nonce, ..TxEip1559::default() });
                sender
                    .send(Arc::new(Recovered::new_unchecked(Envelope::Ethereum(tx), key.address())))
                    .unwrap();
            }
        };
        let mut take = |max_bytes| {
            let convert = watch.take_lazily(max_bytes).map_err(|error| error.message)?;
            let txs = convert();
            Ok::<Vec<u64>, String>(txs.as_transactions().unwrap().iter().map(Transaction::nonce).collect())
        };
        send(0..2);
        assert_eq!(take(1), Ok(vec![0]));
        send(2..9);
        assert_eq!(take(usize::MAX), Ok(vec![1]));
        assert_eq!(take(usize::MAX), Err("missed 3 pending transactions: read them more often".to_owned()));
        assert_eq!(take(usize::MAX), Ok(vec![5, 6, 7, 8]));
        assert_eq!(take(usize::MAX), Ok(vec![]));
        watch.skip();
        assert!(watch.take_lazily(usize::MAX).is_err() && watch.take_lazily(usize::MAX).is_ok());
    }
}
