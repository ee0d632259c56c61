//! openraft's log storage, implemented on the store's job queue.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use baton_messages::codec::encode;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Hash, Height};
use futures::{Stream, TryStreamExt, stream};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};

use crate::backend::{Batch, Family, Operation, StoreError};
use crate::chain;
use crate::jobs::{Job, Kind};
use crate::log::{State, block_of, record_of};
use crate::raft_types::{Entry, LogId, TypeConfig, Vote};
use crate::records::{LogIdRecord, LogRecord, VoteRecord, body_key, decode, meta, number_key};
use crate::store::Inner;

/// Maximum bytes of entries per read, for both replication and apply.
const READ_BYTES: usize = 4 << 20;

/// A handle to the Raft log. Clones share the same log.
///
/// Block bodies are stored separately from the log, keyed by height and hash. Entries that contain the same
/// block share one body (P4).
#[derive(Clone)]
pub struct LogStore {
    inner: Arc<Inner>,
}

impl Debug for LogStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogStore").finish_non_exhaustive()
    }
}

pub(crate) fn io_error(error: StoreError) -> io::Error {
    io::Error::other(error)
}

impl LogStore {
    pub(crate) fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// Returns the last purged index, and the number of newest log records that fit into `bytes`. The sizes
    /// of block bodies are not counted.
    #[must_use]
    pub fn newest_within(&self, bytes: u64) -> (u64, u64) {
        let state = self.inner.log.lock();
        (state.purged.map_or(0, |purged| purged.index), state.newest_within(bytes))
    }

    /// Returns the lowest block height in the log, or `None` if the log has no block entries.
    #[must_use]
    pub fn lowest_block(&self) -> Option<Height> {
        self.inner.log.lock().lowest_block()
    }

    /// Returns the highest block height in the log, committed or not.
    #[must_use]
    pub fn highest_block(&self) -> Option<Height> {
        self.inner.log.lock().highest_block()
    }

    /// Returns this member's last saved vote.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.inner.log.lock().vote
    }

    /// Returns the last entry that this member knows to be committed.
    #[must_use]
    pub fn committed(&self) -> Option<LogId> {
        self.inner.log.lock().committed
    }

    /// Returns `true` if the log durably holds this entry, and therefore all entries before it.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the data is corrupt.
    pub fn holds(&self, id: LogId) -> Result<bool, StoreError> {
        if self.inner.log.durable().is_none_or(|last| last.index < id.index) {
            return Ok(false);
        }
        let found = self.inner.report_err(self.inner.backend.get(Family::Log, &number_key(id.index)))?;
        let Some(bytes) = found else { return Ok(false) };
        let record: LogRecord = self.inner.report_err(decode("log entry", &bytes))?;
        Ok(record.term == id.leader_id.term)
    }

    /// Returns `true` if the committed header at `height` has this hash.
    fn is_committed(&self, height: Height, hash: Hash) -> Result<bool, StoreError> {
        if height > self.inner.chain.read().tip().height {
            return Ok(false);
        }
        Ok(chain::header(&*self.inner.backend, height)?.is_some_and(|record| record.hash == hash))
    }

    /// Like `is_committed`, but also returns `true` if the committed header at `height` is unknown.
    ///
    /// The header is unknown if `height` is at or below the tip but has no stored header yet. A concurrent
    /// backfill may then be storing the block, so its body must not be deleted.
    fn may_be_committed(&self, height: Height, hash: Hash) -> Result<bool, StoreError> {
        let header = chain::header(&*self.inner.backend, height)?;
        let tip = self.inner.chain.read().tip();
        Ok(header.map_or(height <= tip.height, |record| record.hash == hash))
    }

    /// Drops one log reference for each item in `bodies`.
    ///
    /// When a body loses its last reference, its deletion is added to `batch`. A body that may belong to a
    /// committed block is kept.
    fn release(
        &self,
        state: &mut State,
        bodies: Vec<(Height, Hash)>,
        batch: &mut Batch,
    ) -> Result<(), StoreError> {
        for (height, hash) in bodies {
            if state.release(height, hash).is_some() && !self.may_be_committed(height, hash)? {
                batch.delete(Family::Bodies, body_key(height, hash));
            }
        }
        Ok(())
    }

    /// Adds an entry to a batch. Also adds its block body, unless the body is already stored.
    fn write_entry(&self, state: &mut State, entry: &Entry, batch: &mut Batch) -> Result<(), StoreError> {
        let record = record_of(entry);
        if let Some(block) = block_of(entry) {
            let (height, hash) = (block.height(), block.hash());
            if !state.refers_to(height, hash) {
                let key = body_key(height, hash);
                let stored = self.is_committed(height, hash)?
                    && self.inner.backend.get(Family::Bodies, &key)?.is_some();
                if !stored {
                    batch.put(Family::Bodies, key, encode(block.data()));
                }
            }
        }
        state.refer(&record);
        let record = encode(&record);
        state.push_record_size(record.len());
        batch.put(Family::Log, number_key(entry.log_id.index), record);
        Ok(())
    }

    /// Queues a change without waiting for the write. Later jobs reach the disk after it.
    ///
    /// If `covers` is set, the change is synced, and that entry then counts as durable.
    async fn queue(
        &self,
        kind: Kind,
        covers: Option<LogId>,
        change: impl FnOnce(&mut State, &mut Batch) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let slot = self.inner.jobs.slot().await;
        if let Some(trouble) = self.inner.jobs.trouble() {
            return Err(trouble);
        }
        let mut state = self.inner.log.lock();
        let mut batch = Batch::default();
        change(&mut state, &mut batch).inspect_err(|error| self.inner.jobs.report(error))?;
        let durable = self.inner.log.note_durable();
        let done = Box::new(move |result: Result<(), StoreError>| {
            if result.is_ok() && covers.is_some() {
                durable(covers);
            }
        });
        self.inner.jobs.push(Job { kind, batch, sync: covers.is_some(), done, slot });
        Ok(())
    }

    fn read(&self, from: u64, to: u64, budget: usize) -> Result<Vec<Entry>, io::Error> {
        let found = self.inner.log.read(&*self.inner.backend, from, to, budget);
        found.inspect_err(|error| self.inner.jobs.report(error)).map_err(io_error)
    }
}

/// Converts a range to an inclusive start and an exclusive end.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(from) => *from,
        Bound::Excluded(from) => from.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(to) => to.saturating_add(1),
        Bound::Excluded(to) => *to,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = bounds(&range);
        self.read(from, to, usize::MAX)
    }

    /// Reads the entries in parts, because a lagging member may have hundreds of large blocks to apply.
    ///
    /// The stream yields to the runtime between parts. The state machine fills a batch only with entries that
    /// the stream can deliver without yielding. A batch therefore holds at most one part.
    async fn entries_stream<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend {
        let ((from, to), log) = (bounds(&range), self.clone());
        let parts = stream::try_unfold(from, move |next| {
            let log = log.clone();
            async move {
                if next >= to {
                    return Ok(None);
                }
                if next > from {
                    tokio::task::yield_now().await;
                }
                let entries = log.read(next, to, READ_BYTES)?;
                let end = entries.last().map(|entry| entry.log_id.index + 1);
                Ok::<_, io::Error>(end.map(|end| (stream::iter(entries.into_iter().map(Ok)), end)))
            }
        });
        parts.try_flatten()
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.inner.log.lock().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        self.read(start, end, READ_BYTES)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let state = self.inner.log.lock();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    /// The vote is durable on return.
    ///
    /// The vote's job does not wait for a free queue slot, but it is written after the jobs already queued.
    /// This order keeps a crash from preserving the vote while losing the log entries that the vote was based
    /// on (ADR 3).
    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let mut batch = Batch::default();
        batch.put(Family::Meta, meta::VOTE, encode(&VoteRecord::from(*vote)));
        let durable = !planted(Mutation::VoteWithoutSync);
        self.inner.jobs.run(Kind::Vote, batch, durable).await.map_err(io_error)?;
        self.inner.log.lock().vote = Some(*vote);
        Ok(())
    }

    /// The commit position is written with the next job and is not durable on return. It is written after all
    /// queued entries, so it never points beyond the stored log.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.inner.log.lock().committed = committed;
        if let Some(committed) = committed {
            let record = encode(&LogIdRecord::from(committed));
            let key = bytes::Bytes::from_static(meta::COMMITTED);
            self.inner.jobs.hint(Operation::Put(Family::Meta, key, record.into()));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.inner.log.lock().committed)
    }

    /// The entries are readable on return and durable when the callback is called.
    ///
    /// A failed store returns its error from this call, not through the callback. After a successful return,
    /// openraft assumes that it can read the entries.
    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let slot = self.inner.jobs.slot().await;
        if let Some(trouble) = self.inner.jobs.trouble() {
            return Err(io_error(trouble));
        }
        let mut state = self.inner.log.lock();
        let mut batch = Batch::default();
        for entry in &entries {
            self.write_entry(&mut state, entry, &mut batch)
                .inspect_err(|error| self.inner.jobs.report(error))
                .map_err(io_error)?;
        }
        let (durable, last) = (self.inner.log.note_durable(), entries.last().map(|entry| entry.log_id));
        let done = Box::new(move |result: Result<(), StoreError>| {
            if result.is_ok() {
                durable(last);
            }
            callback.io_completed(result.map_err(io_error));
        });
        let sync = !planted(Mutation::AckBeforeSync);
        let job = self.inner.jobs.push(Job { kind: Kind::Append, batch, sync, done, slot });
        let written = self.inner.jobs.written();
        for entry in entries {
            state.push(entry, job, written);
        }
        drop(state);
        Ok(())
    }

    /// The truncation takes effect on return but is not synced. It becomes durable with the sync of the next
    /// append.
    ///
    /// The bodies of the removed entries are deleted too, unless a remaining entry or a committed header
    /// references them.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let change = |state: &mut State, batch: &mut Batch| {
            let last = last_log_id.max(state.purged);
            let from = last.map_or(0, |last| last.index + 1);
            if from >= state.next() {
                return Ok(());
            }
            let from = if planted(Mutation::CutMatchingEntry) { from.saturating_sub(1) } else { from };
            let bodies = state.bodies_of(&*self.inner.backend, from, u64::MAX)?;
            self.release(state, bodies, batch)?;
            batch.delete_range(Family::Log, number_key(from), number_key(u64::MAX));
            state.cut_after(last);
            self.inner.log.limit_durable(last);
            Ok(())
        };
        self.queue(Kind::Other, None, change).await.map_err(io_error)
    }

    /// The purge takes effect on return but is not synced. If a crash loses the purge, the entries are purged
    /// again later. The bodies of committed blocks are kept.
    ///
    /// A follower can apply and purge an entry before its append is synced, so the purge alone does not make
    /// the entry durable. A purge that empties the log, as after a snapshot, is followed by no append that
    /// would record its position. Such a purge is synced in the background and records the position itself.
    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let change = |state: &mut State, batch: &mut Batch| {
            if state.purged.is_some_and(|purged| purged.index >= log_id.index) {
                return Ok(());
            }
            let bodies = state.bodies_of(&*self.inner.backend, 0, log_id.index + 1)?;
            self.release(state, bodies, batch)?;
            batch.delete_range(Family::Log, number_key(0), number_key(log_id.index + 1));
            batch.put(Family::Meta, meta::PURGED, encode(&LogIdRecord::from(log_id)));
            state.cut_before(log_id);
            Ok(())
        };
        let past_end = self.inner.log.lock().last.is_none_or(|last| last.index <= log_id.index);
        let is_durable = self.inner.log.durable().is_some_and(|last| last >= log_id);
        let covers = (past_end && !is_durable).then_some(log_id);
        self.queue(Kind::Purge, covers, change).await.map_err(io_error)
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use uuid::Uuid;

    use super::*;
    use crate::Store;
    use crate::memory::{Disk, options};
    use crate::raft_types::log_id;

    /// Returns a store whose log has the durable entries 0 to 2 of term 4.
    fn three_entries() -> Store {
        let disk = Disk::new();
        let store = Store::create_in_memory(&disk, options("log"), Uuid::nil()).expect("an empty disk");
        let mut batch = Batch::default();
        for index in 0..3 {
            let entry = Entry { log_id: log_id(4, index), payload: EntryPayload::Blank };
            batch.put(Family::Log, number_key(index), encode(&record_of(&entry)));
        }
        store.backend().write(batch).expect("no hook");
        store.backend().sync().expect("no hook");
        drop(store);
        Store::in_memory(&disk, options("log")).expect("its store")
    }

    #[tokio::test]
    async fn truncated_entries_no_longer_count_as_durable() {
        let store = three_entries();
        store.log().truncate_after(Some(log_id(4, 0))).await.unwrap();
        assert_eq!(store.reader().durable_log().map(|(_, index)| index.0), Some(0));

        // Write a new leader's entry in place of the truncated entries, without syncing it.
        let mut batch = Batch::default();
        let entry = Entry { log_id: log_id(5, 1), payload: EntryPayload::Blank };
        batch.put(Family::Log, number_key(1), encode(&record_of(&entry)));
        store.backend().write(batch).unwrap();
        assert_eq!(store.log().holds(log_id(5, 1)), Ok(false));
    }

    #[tokio::test]
    async fn a_purge_past_the_end_moves_the_durable_position() {
        let store = three_entries();
        store.log().purge(log_id(5, 9)).await.unwrap();
        assert_eq!(store.reader().durable_log().map(|(term, index)| (term.0, index.0)), Some((5, 9)));
    }

    #[test]
    fn an_entry_is_held_only_if_durable_and_of_the_same_term() {
        let log = three_entries().log();
        assert_eq!(log.holds(log_id(4, 2)), Ok(true));
        assert_eq!(log.holds(log_id(3, 2)), Ok(false), "another leader's");
        assert_eq!(log.holds(log_id(4, 3)), Ok(false), "beyond its end");
    }
}
