//! Buffer of forced transactions that have been read from DA but are not in a block yet.
//!
//! An epoch is a fixed range of DA heights. As in ev-node, an epoch's transactions become available once DA
//! has reached the epoch's last height.
//!
//! A *position* states how far the chain has consumed the forced transactions. It consists of an epoch and a
//! count of consumed transactions in that epoch. The count includes transactions skipped as too large, so a
//! position does not depend on a node's size limits.

use std::collections::VecDeque;

use baton_messages::command::ForcedPosition;
use baton_messages::epoch::{Epoch, Epochs};
use baton_messages::forced::{Forced, ForcedTx};
use baton_messages::types::{DaHeight, Tx};
use baton_messages::wire::p2p::MAX_TXS;
use bytes::Bytes;

/// Buffered forced transactions, in DA order.
#[derive(Debug)]
pub struct Stream {
    epochs: Epochs,
    /// Position just before the first buffered transaction.
    base: ForcedPosition,
    /// The next DA height to be read.
    next: DaHeight,
    /// Number of transactions read so far in the epoch of `next`.
    read: u64,
    /// Maximum transaction size, in bytes. Larger transactions are skipped.
    max_tx: usize,
    txs: VecDeque<ForcedTx>,
    bytes: usize,
}

impl Stream {
    /// Creates a stream that starts at `from` and skips transactions larger than `max_tx` bytes.
    #[must_use]
    pub fn new(epochs: Epochs, from: ForcedPosition, max_tx: usize) -> Self {
        let base = epochs.position(from);
        let start = epochs.at(base.da_height).start;
        // DA heights start at 1.
        let next = start.max(DaHeight(1));
        Self { epochs, base, next, read: 0, max_tx, txs: VecDeque::new(), bytes: 0 }
    }

    /// Returns the next DA height to read.
    #[must_use]
    pub const fn next(&self) -> DaHeight {
        self.next
    }

    /// Returns the total size of buffered transactions, in bytes.
    #[must_use]
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of buffered transactions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.txs.len()
    }

    /// Returns whether the buffer is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.txs.is_empty()
    }

    /// Adds the blobs of the next DA height. Returns the number of transactions skipped as too large.
    pub fn push(&mut self, blobs: impl IntoIterator<Item = Bytes>) -> u64 {
        let epoch = self.epochs.at(self.next);
        let mut skipped = 0;
        for blob in blobs.into_iter().filter(|blob| !blob.is_empty()) {
            self.read += 1;
            let after = ForcedPosition { da_height: epoch.start, tx_index: self.read };
            if after <= self.base {
                continue;
            }
            if blob.len() > self.max_tx {
                skipped += 1;
                continue;
            }
            self.bytes += blob.len();
            self.txs.push_back(ForcedTx { tx: Tx(blob), after });
        }
        if self.next >= epoch.end {
            self.read = 0;
        }
        self.next = DaHeight(self.next.0 + 1);
        skipped
    }

    /// Drops the transactions up to `position`, which the log records as consumed.
    ///
    /// If the position is outside the range read so far, resets the stream to it and returns `false`.
    pub fn taken(&mut self, position: ForcedPosition) -> bool {
        let position = self.epochs.position(position);
        if position < self.base || position > self.reached() {
            *self = Self::new(self.epochs, position, self.max_tx);
            return false;
        }
        while let Some(first) = self.txs.front().filter(|tx| tx.after <= position) {
            self.bytes -= first.tx.0.len();
            self.txs.pop_front();
        }
        self.base = position;
        true
    }

    /// Returns the position up to which DA has been read.
    fn reached(&self) -> ForcedPosition {
        let start = self.epochs.at(self.next).start;
        ForcedPosition { da_height: start, tx_index: self.read }.max(self.base)
    }

    /// Returns the next transactions from epochs that are complete at DA height `head`.
    ///
    /// The total encoded size is at most `max_bytes`, unless the result is a single transaction. The count is
    /// at most `MAX_TXS`, the number of transactions that peers accept in one block.
    #[must_use]
    pub fn show(&self, head: DaHeight, max_bytes: usize) -> Forced {
        let ended = |at: ForcedPosition| self.epochs.at(at.da_height).end <= head;
        let mut bytes = 0;
        let mut txs = vec![];
        for tx in self.txs.iter().take_while(|tx| ended(tx.after)).take(MAX_TXS) {
            bytes += tx.tx.encoded_len();
            if bytes > max_bytes && !txs.is_empty() {
                break;
            }
            txs.push(tx.clone());
        }
        let all = self.txs.get(txs.len()).is_none_or(|next| !ended(next.after));
        let end = match (all, txs.last()) {
            (false, last) => last.map_or(self.base, |last| last.after),
            (true, _) if ended(self.reached()) => self.reached(),
            // Never advance into an incomplete epoch. The stream may have read beyond `head`, because `head`
            // may come from a lagging DA node.
            (true, _) => {
                let open = self.epochs.at(DaHeight(head.0.saturating_add(1))).start;
                let da_height = open.min(self.reached().da_height);
                ForcedPosition { da_height, tx_index: 0 }.max(self.base)
            }
        };
        Forced { from: self.base, txs, end, behind: None }
    }

    /// Returns the first epoch that is not available yet. An epoch is available once this node has fully read
    /// it, and `head` has reached its last DA height.
    #[must_use]
    pub(crate) fn waits_for(&self, head: DaHeight) -> Epoch {
        let next = if self.next <= head { self.next } else { DaHeight(head.0 + 1) };
        self.epochs.at(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCHS: Epochs = Epochs::new(DaHeight(10), 3);

    const fn at(da_height: u64, tx_index: u64) -> ForcedPosition {
        ForcedPosition { da_height: DaHeight(da_height), tx_index }
    }

    fn blob(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn shown(forced: &Forced) -> Vec<&str> {
        forced.txs.iter().map(|tx| std::str::from_utf8(&tx.tx.0).unwrap()).collect()
    }

    fn two_epochs() -> Stream {
        let mut stream = Stream::new(EPOCHS, at(0, 0), 10);
        assert_eq!(stream.next(), DaHeight(10));
        stream.push([blob("a"), blob(""), blob("bb")]);
        stream.push([]);
        assert_eq!(stream.push([blob("far too large"), blob("c")]), 1);
        stream.push([blob("d")]);
        stream
    }

    #[test]
    fn an_epoch_is_available_in_da_order_once_its_last_height_exists() {
        let stream = two_epochs();
        let early = stream.show(DaHeight(11), 100);
        assert_eq!((shown(&early), early.end), (vec![], at(10, 0)));
        let first = stream.show(DaHeight(12), 100);
        assert_eq!((shown(&first), first.end), (vec!["a", "bb", "c"], at(13, 0)));
        assert_eq!(first.txs[2].after, at(10, 4), "what is too large is counted");
        let second = stream.show(DaHeight(15), 100);
        assert_eq!((shown(&second), second.end), (vec!["a", "bb", "c", "d"], at(13, 1)), "read up to here");
    }

    #[test]
    fn txs_that_do_not_fit_move_to_the_next_batch_in_order() {
        let mut stream = two_epochs();
        let first = stream.show(DaHeight(12), 7);
        assert_eq!((shown(&first), first.end), (vec!["a", "bb"], at(10, 2)));
        assert!(stream.taken(first.end));
        let rest = stream.show(DaHeight(12), 3);
        assert_eq!((shown(&rest), rest.end), (vec!["c"], at(13, 0)));
        assert_eq!(shown(&stream.show(DaHeight(12), 0)), ["c"], "a large one goes alone");
    }

    #[test]
    fn forced_txs_are_limited_by_encoded_size_and_peer_tx_limit() {
        let mut stream = Stream::new(Epochs::new(DaHeight(10), 1), at(0, 0), 10);
        stream.push(std::iter::repeat_n(blob("x"), MAX_TXS + 1));
        assert_eq!(stream.show(DaHeight(10), 30).txs.len(), 10);
        assert_eq!(stream.show(DaHeight(10), usize::MAX).txs.len(), MAX_TXS);
    }

    #[test]
    fn a_new_stream_resumes_exactly_at_the_position_in_the_log() {
        for (position, expected) in [
            (at(0, 0), vec!["a", "bb", "c", "d"]),
            (at(10, 1), vec!["bb", "c", "d"]),
            (at(10, 2), vec!["c", "d"]),
            (at(10, 4), vec!["d"]),
            (at(13, 0), vec!["d"]),
            (at(13, 1), vec![]),
        ] {
            let mut stream = Stream::new(EPOCHS, position, 10);
            let blobs = |height| match height {
                10 => vec![blob("a"), blob("bb")],
                12 => vec![blob("far too large"), blob("c")],
                13 => vec![blob("d")],
                _ => vec![],
            };
            while stream.next() < DaHeight(16) {
                stream.push(blobs(stream.next().0));
            }
            let forced = stream.show(DaHeight(15), 100);
            assert_eq!((shown(&forced), forced.end), (expected, at(16, 0)), "from {position:?}");
        }
    }

    #[test]
    fn taken_txs_are_dropped_and_unknown_positions_reset_the_stream() {
        let mut stream = two_epochs();
        assert!(stream.taken(at(10, 4)));
        assert_eq!((stream.len(), stream.bytes()), (1, 1));
        assert!(stream.taken(at(13, 0)));
        assert!(!stream.taken(at(22, 5)), "somebody else has read further");
        assert_eq!((stream.next(), stream.is_empty()), (DaHeight(22), true));
        assert!(!stream.taken(at(13, 0)), "the store was put back");
        assert_eq!(stream.next(), DaHeight(13));
    }

    #[test]
    fn the_stream_waits_for_the_first_unread_or_incomplete_epoch() {
        let stream = two_epochs();
        assert_eq!(stream.next(), DaHeight(14));
        assert_eq!(stream.waits_for(DaHeight(20)).end, DaHeight(15), "not read");
        assert_eq!(stream.waits_for(DaHeight(13)).end, DaHeight(15), "not over");
        assert_eq!(stream.waits_for(DaHeight(11)).end, DaHeight(12), "another DA node is not that far");
    }

    #[test]
    fn a_chain_that_begins_at_da_height_zero_reads_from_one() {
        let stream = Stream::new(Epochs::new(DaHeight(0), 2), at(0, 0), 10);
        assert_eq!(stream.next(), DaHeight(1));
        assert_eq!(stream.waits_for(DaHeight(1)).end, DaHeight(1));
    }
}
