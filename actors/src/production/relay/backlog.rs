//! The posts that wait for a batch, in the order of their arrival.

use std::collections::{BTreeSet, VecDeque};

use baton_messages::relay::{RelayedPost, ReplyAfter, Sender};
use baton_messages::sequencer::{Posted, SubmitError};
use baton_messages::types::Height;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Number of transactions at which a batch is full.
const BATCH_TXS: usize = 4_096;

/// Size of the transactions, in bytes, at which a batch is full.
const BATCH_BYTES: usize = 1 << 20;

/// A post without a result.
#[derive(Debug)]
pub(super) struct Waiting {
    /// The post's position in the order of arrival.
    pub(super) number: u64,
    pub(super) post: RelayedPost,
    /// `None` if the sender is unknown. All such posts count as one sender's.
    pub(super) sender: Option<Sender>,
    /// This node's tip when the post arrived.
    pub(super) checked: Height,
    pub(super) deadline: Instant,
    /// Whether an earlier attempt may have succeeded.
    pub(super) is_retry: bool,
    pub(super) reply_after: ReplyAfter,
    pub(super) reply: oneshot::Sender<Result<Posted, SubmitError>>,
}

pub(super) fn bytes_of(post: &RelayedPost) -> usize {
    post.txs.iter().map(|tx| tx.0.len()).sum()
}

#[derive(Debug, Default)]
pub(super) struct Backlog {
    posts: VecDeque<Waiting>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn len(&self) -> usize {
        self.posts.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.posts.is_empty()
    }

    /// Returns the size of the transactions, in bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, waiting: Waiting) {
        self.bytes += bytes_of(&waiting.post);
        self.posts.push_back(waiting);
    }

    /// Returns posts of a batch to their places.
    pub(super) fn put_back(&mut self, posts: Vec<Waiting>) {
        let is_ahead =
            posts.last().zip(self.posts.front()).is_none_or(|(last, next)| last.number < next.number);
        for waiting in posts.into_iter().rev() {
            self.bytes += bytes_of(&waiting.post);
            self.posts.push_front(waiting);
        }
        if !is_ahead {
            self.posts.make_contiguous().sort_by_key(|waiting| waiting.number);
        }
    }

    /// Removes the posts whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: Instant) -> Vec<Waiting> {
        let late = self.posts.iter().take_while(|waiting| waiting.deadline <= now).count();
        let expired: Vec<Waiting> = self.posts.drain(..late).collect();
        self.bytes -= expired.iter().map(|waiting| bytes_of(&waiting.post)).sum::<usize>();
        expired
    }

    /// Removes the posts of the next batch. It has none of the `busy` senders, so it cannot overtake their posts.
    pub(super) fn take_batch(&mut self, busy: &BTreeSet<Option<Sender>>) -> Vec<Waiting> {
        let mut batch = Vec::new();
        let mut skipped = Vec::new();
        let mut txs = 0;
        let mut bytes = 0;
        while let Some(waiting) = self.posts.pop_front() {
            if busy.contains(&waiting.sender) {
                skipped.push(waiting);
                continue;
            }
            let size = bytes_of(&waiting.post);
            txs += waiting.post.txs.len().max(1);
            if !batch.is_empty() && (txs > BATCH_TXS || bytes + size > BATCH_BYTES) {
                skipped.push(waiting);
                break;
            }
            bytes += size;
            batch.push(waiting);
        }
        self.bytes -= bytes;
        for waiting in skipped.into_iter().rev() {
            self.posts.push_front(waiting);
        }
        batch
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::relay::Repeats;
    use baton_messages::types::Tx;

    use super::*;

    /// Returns a backlog with one post of `bytes` for each sender. Sender 0 is unknown.
    fn backlog(senders: &[u8], bytes: usize) -> Backlog {
        let mut backlog = Backlog::default();
        for (number, sender) in (0..).zip(senders) {
            let txs = vec![Tx(vec![0; bytes].into())];
            backlog.push(Waiting {
                number,
                post: RelayedPost { txs, since: None, repeats: Repeats::Accept },
                sender: (*sender > 0).then_some(Sender([*sender; 20])),
                checked: Height(0),
                deadline: Instant::now(),
                is_retry: false,
                reply_after: ReplyAfter::Apply,
                reply: oneshot::channel().0,
            });
        }
        backlog
    }

    fn numbers(posts: &[Waiting]) -> Vec<u64> {
        posts.iter().map(|waiting| waiting.number).collect()
    }

    #[test]
    fn a_batch_skips_the_senders_that_are_in_flight() {
        let mut backlog = backlog(&[1, 0, 2, 1, 3, 0, 2], 10);
        let batch = backlog.take_batch(&[None, Some(Sender([1; 20]))].into());
        assert_eq!((numbers(&batch), backlog.len(), backlog.bytes()), (vec![2, 4, 6], 4, 40));
        backlog.put_back(batch);
        assert_eq!(backlog.bytes(), 70);
        assert_eq!(numbers(&backlog.take_batch(&BTreeSet::new())), [0, 1, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn a_full_batch_leaves_the_rest_in_order() {
        let mut backlog = backlog(&[1, 2, 2, 2, 1], BATCH_BYTES / 2);
        assert_eq!(numbers(&backlog.take_batch(&[Some(Sender([1; 20]))].into())), [1, 2]);
        assert_eq!(numbers(&backlog.take_expired(Instant::now())), [0, 3, 4]);
        assert_eq!(backlog.bytes(), 0);
    }
}
