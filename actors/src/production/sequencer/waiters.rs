//! Tracks requests that wait for a transaction to be committed or executed.

use std::collections::{BTreeMap, HashMap, VecDeque};

use baton_messages::engine::TxResult;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sequencer::{AwaitError, Level, Outcome, Results};
use baton_messages::types::{Hash, Height, Place};
use tokio::sync::oneshot;

type Reply = oneshot::Sender<Result<Outcome, AwaitError>>;

/// Maximum number of blocks whose results are cached. The cache serves requests that arrive after their block
/// was executed.
const MAX_CACHED_BLOCKS: usize = 64;
/// Maximum number of cached transaction results. The newest block's results are always kept.
const MAX_CACHED_TXS: usize = 200_000;

/// Pending requests, and the execution results of recent blocks.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    for_commit: HashMap<Hash, Vec<(Level, Reply)>>,
    for_execution: BTreeMap<Height, Vec<(Place, Reply)>>,
    results: VecDeque<(Height, Results)>,
    executed: Height,
    count: usize,
}

impl Waiters {
    /// Returns the number of pending requests.
    #[must_use]
    pub(crate) const fn len(&self) -> usize {
        self.count
    }

    /// Returns whether no request is pending.
    #[must_use]
    pub(crate) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Registers a request for a transaction that is not committed yet.
    pub(crate) fn wait_for_commit(&mut self, hash: Hash, level: Level, reply: Reply) {
        self.count += 1;
        self.for_commit.entry(hash).or_default().push((level, reply));
    }

    /// Registers a request for a committed transaction, or replies immediately if it is already executed.
    pub(crate) fn wait_for_execution(&mut self, place: Place, reply: Reply) {
        if self.is_executed(place.height) {
            let _ = reply.send(Ok(Outcome { place, result: self.result(place) }));
            return;
        }
        self.count += 1;
        self.for_execution.entry(place.height).or_default().push((place, reply));
    }

    /// Handles the commit of a transaction: each request either gets its reply or continues to wait for
    /// execution.
    pub(crate) fn committed(&mut self, hash: &Hash, place: Place) {
        for (level, reply) in self.for_commit.remove(hash).unwrap_or_default() {
            self.count -= 1;
            match level {
                Level::Executed if !planted(Mutation::ExecutedAtCommit) => {
                    self.wait_for_execution(place, reply);
                }
                Level::Committed | Level::Executed => {
                    let _ = reply.send(Ok(Outcome { place, result: None }));
                }
            }
        }
    }

    /// Fails the requests for a transaction that the engine has permanently rejected.
    pub(crate) fn dropped(&mut self, hash: &Hash, reason: &str) {
        for (_, reply) in self.for_commit.remove(hash).unwrap_or_default() {
            self.count -= 1;
            let _ = reply.send(Err(AwaitError::Dropped(reason.to_owned())));
        }
    }

    /// Fails the requests for transactions that are no longer pending, although no block or drop was seen for them.
    pub(crate) fn fail_unless(&mut self, is_pending: impl Fn(&Hash) -> bool) {
        let mut gone: Vec<Hash> = self.for_commit.keys().filter(|hash| !is_pending(hash)).copied().collect();
        // The map's order is random, and a simulation must be repeatable.
        gone.sort_unstable();
        for (_, reply) in gone.iter().filter_map(|hash| self.for_commit.remove(hash)).flatten() {
            self.count -= 1;
            let _ = reply.send(Err(AwaitError::Unknown));
        }
    }

    /// Records that all blocks up to `height` are executed, without results for their transactions.
    pub(crate) fn followed(&mut self, height: Height) {
        self.executed(height, Results::default());
    }

    /// Returns whether the block is executed.
    #[must_use]
    pub(crate) fn is_executed(&self, height: Height) -> bool {
        height <= self.executed
    }

    /// Caches an executed block's results, and replies to all requests that wait for this block or an earlier
    /// one.
    pub(crate) fn executed(&mut self, height: Height, results: Results) {
        self.executed = self.executed.max(height);
        if !results.is_empty() {
            self.results.push_back((height, results));
        }
        let mut txs: usize = self.results.iter().map(|(_, results)| results.len()).sum();
        while self.results.len() > MAX_CACHED_BLOCKS || (txs > MAX_CACHED_TXS && self.results.len() > 1) {
            txs -= self.results.pop_front().map_or(0, |(_, results)| results.len());
        }
        let later = self.for_execution.split_off(&height.next());
        let due = std::mem::replace(&mut self.for_execution, later);
        for (place, reply) in due.into_values().flatten() {
            self.count -= 1;
            let _ = reply.send(Ok(Outcome { place, result: self.result(place) }));
        }
    }

    /// Fails all requests at shutdown. Returns the number of callers that were still waiting.
    pub(crate) fn stop(&mut self) -> usize {
        let for_commit = std::mem::take(&mut self.for_commit).into_values().flatten();
        let for_execution = std::mem::take(&mut self.for_execution).into_values().flatten();
        let replies = for_commit.map(|(_, reply)| reply).chain(for_execution.map(|(_, reply)| reply));
        self.count = 0;
        let mut answered = 0;
        for reply in replies {
            answered += usize::from(reply.send(Err(AwaitError::Stopping)).is_ok());
        }
        answered
    }

    /// Removes requests whose callers have gone away.
    pub(crate) fn forget_absent(&mut self) {
        for waiting in self.for_commit.values_mut() {
            waiting.retain(|(_, reply)| !reply.is_closed());
        }
        self.for_commit.retain(|_, waiting| !waiting.is_empty());
        for waiting in self.for_execution.values_mut() {
            waiting.retain(|(_, reply)| !reply.is_closed());
        }
        self.for_execution.retain(|_, waiting| !waiting.is_empty());
        self.count = self.for_commit.values().map(Vec::len).sum::<usize>()
            + self.for_execution.values().map(Vec::len).sum::<usize>();
    }

    fn result(&self, place: Place) -> Option<TxResult> {
        let (_, results) = self.results.iter().rev().find(|(height, _)| *height == place.height)?;
        results.get(usize::try_from(place.index).ok()?).cloned()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;

    use super::*;

    fn place(height: u64) -> Place {
        Place { height: Height(height), index: 0, header_hash: Hash::of(b"block") }
    }

    fn results() -> Results {
        Arc::new(vec![TxResult::Applied(Bytes::from_static(b"ok"))])
    }

    #[test]
    fn a_request_that_waits_for_execution_gets_the_result() {
        let mut waiters = Waiters::default();
        let (reply, mut outcome) = oneshot::channel();
        waiters.wait_for_commit(Hash::of(b"tx"), Level::Executed, reply);
        waiters.committed(&Hash::of(b"tx"), place(3));
        assert!(outcome.try_recv().is_err());
        assert_eq!(waiters.len(), 1);
        waiters.executed(Height(3), results());
        let outcome = outcome.try_recv().expect("answered").expect("executed");
        assert_eq!(outcome.result, Some(results()[0].clone()));
        assert!(waiters.is_empty());
    }

    #[test]
    fn a_request_for_an_executed_block_gets_an_immediate_reply() {
        let mut waiters = Waiters::default();
        waiters.executed(Height(3), results());
        let (reply, mut outcome) = oneshot::channel();
        waiters.wait_for_execution(place(3), reply);
        assert!(outcome.try_recv().expect("answered").expect("executed").result.is_some());
    }

    #[test]
    fn requests_for_blocks_executed_before_a_restart_get_a_reply() {
        let mut waiters = Waiters::default();
        let (early, mut outcome) = oneshot::channel();
        waiters.wait_for_execution(place(3), early);
        waiters.followed(Height(5));
        assert_eq!(outcome.try_recv().expect("answered").expect("executed").result, None);
        let (late, mut outcome) = oneshot::channel();
        waiters.wait_for_execution(place(5), late);
        assert_eq!(outcome.try_recv().expect("answered").expect("executed").place, place(5));
    }

    #[test]
    fn the_result_cache_is_limited_in_blocks_and_transactions() {
        let mut waiters = Waiters::default();
        (1..=100).for_each(|height| waiters.executed(Height(height), results()));
        assert_eq!(waiters.results.len(), MAX_CACHED_BLOCKS);
        let many: Results = Arc::new(vec![TxResult::Applied(Bytes::new()); MAX_CACHED_TXS / 2 + 1]);
        waiters.executed(Height(101), many.clone());
        assert_eq!(waiters.results.len(), MAX_CACHED_BLOCKS);
        waiters.executed(Height(102), many);
        assert_eq!(waiters.results.len(), 1);
        waiters.executed(Height(103), Arc::new(vec![TxResult::Applied(Bytes::new()); MAX_CACHED_TXS + 1]));
        assert_eq!(waiters.results.len(), 1, "those of the last block are kept");
    }

    #[test]
    fn all_pending_requests_fail_at_shutdown() {
        let mut waiters = Waiters::default();
        let (commit, mut committed) = oneshot::channel();
        waiters.wait_for_commit(Hash::of(b"tx"), Level::Committed, commit);
        let (execution, mut executed) = oneshot::channel();
        waiters.wait_for_execution(place(3), execution);
        let (absent, gone) = oneshot::channel();
        drop(gone);
        waiters.wait_for_execution(place(4), absent);
        assert_eq!(waiters.stop(), 2);
        assert!(waiters.is_empty());
        for outcome in [committed.try_recv(), executed.try_recv()] {
            assert_eq!(outcome.expect("answered"), Err(AwaitError::Stopping));
        }
    }

    #[test]
    fn abandoned_requests_are_removed() {
        let mut waiters = Waiters::default();
        let (reply, outcome) = oneshot::channel();
        waiters.wait_for_commit(Hash::of(b"tx"), Level::Committed, reply);
        drop(outcome);
        waiters.forget_absent();
        assert!(waiters.is_empty());
    }
}
