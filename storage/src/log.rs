//! The in-memory state of the Raft log: its bounds, the vote, and a cache of recent entries called the tail.
//!
//! Reads combine the tail with older entries from the disk.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::command::{BlockEntry, Command, QueueEntry};
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Hash, Height};
use openraft::EntryPayload;

use crate::backend::{Backend, Direction, Family, StoreError};
use crate::chain;
use crate::raft_types::{Entry, LogId, Payload, Vote, log_id};
use crate::records::{
    BlockRecord, Content, LogIdRecord, LogRecord, VoteRecord, decode, key_number, meta, number_key,
};

/// Maximum number of entries in the tail. An entry that is not on disk yet stays in the tail regardless of
/// this limit.
const TAIL_ENTRIES: usize = 1024;
/// Maximum size of the tail in bytes. The oldest entry does not count towards the limit. A single block
/// larger than the limit can therefore stay in the tail and be replicated from memory.
const TAIL_BYTES: usize = 16 << 20;
/// Number of records read from the disk per scan.
const CHUNK: usize = 64;

/// An entry in the tail.
struct TailEntry {
    entry: Entry,
    bytes: usize,
    /// The sequence number of the storage job that writes the entry.
    job: u64,
}

/// The log state that is available without reading the disk.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    /// The last entry, or the last purged entry if the log is empty.
    pub(crate) last: Option<LogId>,
    tail: VecDeque<TailEntry>,
    tail_bytes: usize,
    /// The number of retained entries that reference each block body.
    bodies: BTreeMap<(Height, Hash), usize>,
    /// The on-disk size in bytes of each retained record, excluding block bodies, in log order.
    sizes: VecDeque<u32>,
    /// Number of truncations and purges so far. A read compares this number before and after its work to
    /// detect a concurrent removal.
    cuts: u64,
}

/// The Raft log of a store.
pub(crate) struct Log {
    state: Mutex<State>,
    /// The last synced entry.
    durable: Arc<Mutex<Option<LogId>>>,
}

impl Log {
    /// Loads the vote and the log's bounds, and counts the references to block bodies. Does not read the
    /// bodies.
    pub(crate) fn load(backend: &dyn Backend) -> Result<Self, StoreError> {
        let position = |key: &[u8], what: &str| -> Result<Option<LogId>, StoreError> {
            let found = backend.get(Family::Meta, key)?;
            found.map(|bytes| decode::<LogIdRecord>(what, &bytes).map(Into::into)).transpose()
        };
        let vote = backend.get(Family::Meta, meta::VOTE)?;
        let vote = vote.map(|bytes| decode::<VoteRecord>("vote", &bytes)).transpose()?;
        let purged = position(meta::PURGED, "purged position")?;
        let mut state = State {
            vote: vote.map(Into::into),
            committed: position(meta::COMMITTED, "committed position")?,
            purged,
            last: purged,
            ..State::default()
        };
        let mut from = 0;
        loop {
            let records = records(backend, from, u64::MAX, CHUNK)?;
            let Some((last, record, _)) = records.last() else { break };
            let before = state.sizes.len();
            let first = if before == 0 { records[0].0 } else { from };
            if let Some(hole) = (first..).zip(&records).find_map(|(at, found)| (found.0 != at).then_some(at))
            {
                return Err(hole_at(hole));
            }
            state.last = Some(log_id(record.term, *last));
            from = last + 1;
            for (_, record, bytes) in &records {
                state.refer(record);
                state.sizes.push_back(*bytes);
            }
        }
        // The stored commit position may point to unsynced entries that a crash has lost. Lower it to the end
        // of the log, because lost entries cannot be reapplied.
        state.committed = state.committed.min(state.last);
        let durable = Arc::new(Mutex::new(state.last));
        Ok(Self { state: Mutex::new(state), durable })
    }

    /// Reloads the state after the backend has been reopened.
    pub(crate) fn reload(&self, backend: &dyn Backend) -> Result<(), StoreError> {
        let Self { state: loaded, durable, .. } = Self::load(backend)?;
        let loaded = loaded.into_inner();
        let mut state = self.lock();
        let cuts = state.cuts + 1;
        *state = State { cuts, ..loaded };
        *lock_durable(&self.durable) = *lock_durable(&durable);
        Ok(())
    }

    /// Returns the last entry that survives a power loss, in the log or in the applied state.
    pub(crate) fn durable(&self) -> Option<LogId> {
        *lock_durable(&self.durable)
    }

    /// Returns a callback that records the last entry of an append or a purge as durable. Call it after the job
    /// is synced. Jobs are synced in order.
    pub(crate) fn note_durable(&self) -> impl Fn(Option<LogId>) + Send + use<> {
        let durable = self.durable.clone();
        move |last| *lock_durable(&durable) = last
    }

    /// Lowers the last synced entry to `last`, after a truncation.
    ///
    /// An append from before the truncation cannot raise the value again, because all such appends have
    /// completed. A member saves the new leader's vote before it truncates, and saving a vote waits for all
    /// queued appends.
    pub(crate) fn limit_durable(&self, last: Option<LogId>) {
        let mut durable = self.durable.lock();
        if durable.map(|id| id.index) > last.map(|id| id.index) {
            *durable = last;
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Reads the stored entries in `from..to`, up to `budget` bytes. The first entry is returned even if it
    /// exceeds the budget.
    pub(crate) fn read(
        &self,
        backend: &dyn Backend,
        from: u64,
        to: u64,
        budget: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        loop {
            let (cuts, planned) = {
                let state = self.lock();
                (state.cuts, state.plan(from, to))
            };
            match self.read_planned(backend, planned, budget) {
                // A truncation or purge ran during the read, so the missing data does not indicate
                // corruption. Retry the read. This can happen to a deposed leader, which may still be reading
                // entries for its followers while its log is truncated.
                Err(StoreError::Corrupt(_)) if self.lock().cuts != cuts => {}
                read => return read,
            }
        }
    }

    fn read_planned(
        &self,
        backend: &dyn Backend,
        (from, on_disk, in_memory): (u64, u64, Vec<Entry>),
        budget: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut found: Vec<Entry> = Vec::new();
        let mut bytes = 0;
        let mut next = from;
        while next < on_disk {
            let chunk = records(backend, next, on_disk, CHUNK)?;
            if chunk.is_empty() {
                break;
            }
            for (index, record, _) in chunk {
                if index != next {
                    self.tolerate_gap(next, &mut found)?;
                }
                next = index + 1;
                let Some(entry) = self.assemble_entry(backend, index, record)? else { continue };
                bytes += size(&entry);
                if bytes > budget && !found.is_empty() {
                    return Ok(found);
                }
                found.push(entry);
            }
        }
        for entry in in_memory {
            let index = entry.log_id.index;
            if index != next {
                self.tolerate_gap(next, &mut found)?;
            }
            next = index + 1;
            bytes += size(&entry);
            if bytes > budget && !found.is_empty() {
                break;
            }
            found.push(entry);
        }
        Ok(found)
    }

    /// Handles a missing entry at index `at`.
    ///
    /// A concurrent purge may have moved the start of the log past `at`. In that case, the entries read so
    /// far are discarded. Any other missing entry is corruption.
    fn tolerate_gap(&self, at: u64, found: &mut Vec<Entry>) -> Result<(), StoreError> {
        if at < self.lock().first_retained() {
            found.clear();
            Ok(())
        } else {
            Err(hole_at(at))
        }
    }

    /// Builds an entry from its record and its block body. Returns `None` if the entry was purged
    /// concurrently.
    fn assemble_entry(
        &self,
        backend: &dyn Backend,
        index: u64,
        record: LogRecord,
    ) -> Result<Option<Entry>, StoreError> {
        let id = log_id(record.term, index);
        let payload = match record.content {
            Content::Blank => EntryPayload::Blank,
            Content::Membership(members) => EntryPayload::Membership(members.try_into()?),
            Content::Signature(signature) => EntryPayload::Normal(Command::Signature(signature)),
            Content::Submitted(range) => EntryPayload::Normal(Command::Submitted(range)),
            Content::Included(height) => EntryPayload::Normal(Command::Included(height)),
            Content::Activate(version) => EntryPayload::Normal(Command::Activate(version)),
            Content::Pause(reason) => EntryPayload::Normal(Command::Pause(reason)),
            Content::Queue(entry) => EntryPayload::Normal(Command::Queue(*entry)),
            Content::Settings(entry) => EntryPayload::Normal(Command::Settings(entry)),
            Content::Key(entry) => EntryPayload::Normal(Command::Key(entry)),
            Content::Fact(fact) => EntryPayload::Normal(Command::Fact(fact)),
            Content::Note(entry) => EntryPayload::Normal(Command::Note(entry)),
            Content::Amend(entry) => EntryPayload::Normal(Command::Amend(entry)),
            Content::Block(record) => {
                let height = record.header.height;
                let Some(data) = chain::body(backend, height, record.hash)? else {
                    if self.lock().purged.is_some_and(|purged| index <= purged.index) {
                        return Ok(None);
                    }
                    return Err(StoreError::Corrupt(format!(
                        "the block body of log entry {index} is missing"
                    )));
                };
                let block = Block::shared(record.header, data);
                if block.hash() != record.hash {
                    return Err(StoreError::Corrupt(format!(
                        "the block of log entry {index} does not match its hash"
                    )));
                }
                let entry = BlockEntry { term: record.term, block, tail: record.tail, forced: record.forced };
                EntryPayload::Normal(Command::Block(entry))
            }
        };
        Ok(Some(entry(id, payload)))
    }
}

impl State {
    /// Returns the first index in the tail, or the next index if the tail is empty.
    fn disk_end(&self) -> u64 {
        match self.tail.front() {
            Some(first) => first.entry.log_id.index,
            None => self.next(),
        }
    }

    /// Returns the index after the last entry.
    pub(crate) fn next(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    /// Returns the index of the first retained entry, or the next index if the log is empty.
    fn first_retained(&self) -> u64 {
        self.next().saturating_sub(self.sizes.len() as u64)
    }

    fn first(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index + 1)
    }

    /// Splits a read between the disk and the tail. Returns the start and end of the range to read from the
    /// disk, and the entries from the tail.
    fn plan(&self, from: u64, to: u64) -> (u64, u64, Vec<Entry>) {
        let (from, to) = (from.max(self.first()), to.min(self.next()));
        let on_disk = to.min(self.disk_end());
        let at = |index: u64| self.tail.partition_point(|cached| cached.entry.log_id.index < index);
        (
            from,
            on_disk,
            self.tail.range(at(from)..at(to.max(from))).map(|cached| cached.entry.clone()).collect(),
        )
    }

    /// Returns the sequence number of the storage job that writes an entry.
    ///
    /// Returns `None` if the entry has left the tail. Such an entry is already written, because only written
    /// entries are evicted.
    pub(crate) fn job_of(&self, index: u64) -> Option<u64> {
        let first = self.tail.front()?.entry.log_id.index;
        let position = usize::try_from(index.checked_sub(first)?).ok()?;
        self.tail.get(position).map(|cached| cached.job)
    }

    pub(crate) fn refers_to(&self, height: Height, hash: Hash) -> bool {
        self.bodies.contains_key(&(height, hash))
    }

    pub(crate) fn refer(&mut self, record: &LogRecord) {
        if let Content::Block(block) = &record.content {
            *self.bodies.entry((block.header.height, block.hash)).or_default() += 1;
        }
    }

    /// Drops one reference to a body. Returns the body's key if that was the last reference.
    pub(crate) fn release(&mut self, height: Height, hash: Hash) -> Option<(Height, Hash)> {
        let count = self.bodies.get_mut(&(height, hash))?;
        *count -= 1;
        if *count > 0 {
            return None;
        }
        self.bodies.remove(&(height, hash));
        Some((height, hash))
    }

    /// Returns the height and hash of each block entry in `from..to`, including duplicates.
    pub(crate) fn bodies_of(
        &self,
        backend: &dyn Backend,
        from: u64,
        to: u64,
    ) -> Result<Vec<(Height, Hash)>, StoreError> {
        let (mut next, on_disk, in_memory) = self.plan(from, to);
        let mut found = Vec::new();
        while next < on_disk {
            let records = records(backend, next, on_disk, CHUNK)?;
            let Some((last, _, _)) = records.last() else { break };
            next = last + 1;
            for (_, record, _) in records {
                if let Content::Block(block) = record.content {
                    found.push((block.header.height, block.hash));
                }
            }
        }
        found.extend(in_memory.iter().filter_map(block_of).map(|block| (block.height(), block.hash())));
        Ok(found)
    }

    /// Returns how many of the newest records fit into `bytes`, excluding block bodies.
    pub(crate) fn newest_within(&self, bytes: u64) -> u64 {
        let mut left = bytes;
        let fits = |size: &&u32| {
            let rest = left.checked_sub(u64::from(**size));
            left = rest.unwrap_or(0);
            rest.is_some()
        };
        self.sizes.iter().rev().take_while(fits).count() as u64
    }

    /// Returns the lowest block height among the retained entries.
    pub(crate) fn lowest_block(&self) -> Option<Height> {
        self.bodies.first_key_value().map(|((height, _), _)| *height)
    }

    /// Returns the highest block height among the retained entries.
    pub(crate) fn highest_block(&self) -> Option<Height> {
        self.bodies.last_key_value().map(|((height, _), _)| *height)
    }

    /// Records the encoded size of an entry that is about to be pushed.
    pub(crate) fn push_record_size(&mut self, bytes: usize) {
        self.sizes.push_back(u32::try_from(bytes).unwrap_or(u32::MAX));
    }

    pub(crate) fn push(&mut self, entry: Entry, job: u64, written: u64) {
        let bytes = size(&entry);
        self.last = Some(entry.log_id);
        self.tail_bytes += bytes;
        self.tail.push_back(TailEntry { entry, bytes, job });
        // Evict only written entries, because an unwritten entry can be read only from the tail.
        while let Some(first) = self.tail.front().filter(|first| first.job <= written)
            && (self.tail.len() > TAIL_ENTRIES || self.tail_bytes - first.bytes > TAIL_BYTES)
        {
            self.drop_first();
        }
    }

    fn drop_first(&mut self) {
        if let Some(first) = self.tail.pop_front() {
            self.tail_bytes -= first.bytes;
        }
    }

    /// Drops all entries after `last`.
    pub(crate) fn cut_after(&mut self, last: Option<LogId>) {
        self.cuts += 1;
        let next = last.map_or(0, |last| last.index + 1);
        let dropped = self.last.map_or(0, |last| (last.index + 1).saturating_sub(next));
        let kept = self.sizes.len().saturating_sub(usize::try_from(dropped).unwrap_or(usize::MAX));
        self.sizes.truncate(kept);
        while self.tail.back().is_some_and(|cached| cached.entry.log_id.index >= next) {
            if let Some(cached) = self.tail.pop_back() {
                self.tail_bytes -= cached.bytes;
            }
        }
        self.last = last;
    }

    /// Drops all entries up to and including `purged`.
    pub(crate) fn cut_before(&mut self, purged: LogId) {
        self.cuts += 1;
        let kept = self.last.map_or(0, |last| last.index.saturating_sub(purged.index));
        let kept = usize::try_from(kept).unwrap_or(usize::MAX);
        self.sizes.drain(..self.sizes.len().saturating_sub(kept));
        while self.tail.front().is_some_and(|cached| cached.entry.log_id.index <= purged.index) {
            self.drop_first();
        }
        self.purged = Some(purged);
        if self.last.is_none_or(|last| last.index <= purged.index) {
            self.last = Some(purged);
        }
    }
}

fn lock_durable(durable: &Mutex<Option<LogId>>) -> MutexGuard<'_, Option<LogId>> {
    durable.lock()
}

fn hole_at(index: u64) -> StoreError {
    StoreError::Corrupt(format!("log entry {index} is missing"))
}

fn entry(id: LogId, payload: Payload) -> Entry {
    Entry { log_id: id, payload }
}

/// Returns the block in an entry, if any.
pub(crate) fn block_of(entry: &Entry) -> Option<&Arc<Block>> {
    match &entry.payload {
        EntryPayload::Normal(Command::Block(entry)) => Some(&entry.block),
        _ => None,
    }
}

/// Estimates an entry's memory use in bytes: its transactions plus a fixed overhead.
fn size(entry: &Entry) -> usize {
    256 + match &entry.payload {
        EntryPayload::Normal(Command::Queue(QueueEntry { dropped, added, .. })) => {
            let reasons = dropped.iter().map(|(hash, reason)| size_of_val(hash) + reason.len());
            reasons.chain(added.iter().map(|tx| tx.0.len())).sum()
        }
        _ => block_of(entry).map_or(0, |block| block.tx_bytes()),
    }
}

/// Converts an entry to its stored form, which excludes the block body.
pub(crate) fn record_of(entry: &Entry) -> LogRecord {
    let content = match &entry.payload {
        EntryPayload::Blank => Content::Blank,
        EntryPayload::Membership(membership) => Content::Membership(membership.into()),
        EntryPayload::Normal(Command::Signature(signature)) => Content::Signature(signature.clone()),
        EntryPayload::Normal(Command::Submitted(range)) => Content::Submitted(*range),
        EntryPayload::Normal(Command::Included(height)) => Content::Included(*height),
        EntryPayload::Normal(Command::Activate(version)) => Content::Activate(*version),
        EntryPayload::Normal(Command::Pause(reason)) => Content::Pause(reason.clone()),
        EntryPayload::Normal(Command::Queue(entry)) => Content::Queue(Box::new(entry.clone())),
        EntryPayload::Normal(Command::Settings(entry)) => Content::Settings(entry.clone()),
        EntryPayload::Normal(Command::Key(entry)) => Content::Key(entry.clone()),
        EntryPayload::Normal(Command::Fact(fact)) => Content::Fact(fact.clone()),
        EntryPayload::Normal(Command::Note(entry)) => Content::Note(*entry),
        EntryPayload::Normal(Command::Amend(entry)) => Content::Amend(entry.clone()),
        EntryPayload::Normal(Command::Block(entry)) => Content::Block(Box::new(BlockRecord {
            term: entry.term,
            hash: entry.block.hash(),
            header: entry.block.header().clone(),
            tail: entry.tail.clone(),
            forced: entry.forced,
        })),
    };
    LogRecord { term: entry.log_id.leader_id.term, content }
}

/// Reads up to `limit` records in `from..to`, each with its index and its on-disk size in bytes.
fn records(
    backend: &dyn Backend,
    from: u64,
    to: u64,
    limit: usize,
) -> Result<Vec<(u64, LogRecord, u32)>, StoreError> {
    let (from, to) = (number_key(from), number_key(to));
    let range = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
    let found = backend.scan(Family::Log, range, Direction::Forward, limit)?;
    let read = |(key, value): (bytes::Bytes, bytes::Bytes)| {
        let bytes = u32::try_from(value.len()).unwrap_or(u32::MAX);
        Ok((key_number("log entry", &key)?, decode("log entry", &value)?, bytes))
    };
    found.into_iter().map(read).collect()
}

#[cfg(test)]
mod tests;
