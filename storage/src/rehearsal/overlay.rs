//! A backend that reads another one, and keeps its own writes in memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use baton_messages::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use bytes::Bytes;

use super::read_cache::ReadCache;
use crate::backend::{Backend, Batch, Direction, Family, Operation, ReadView, StoreError, View, Visit};
use crate::memory::is_empty;

/// Number of records that a view reads at once.
const PAGE_RECORDS: usize = 64;

type Keys<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The writes to one family.
#[derive(Clone, Default)]
struct Changes {
    written: BTreeMap<Bytes, Bytes>,
    /// The deleted ranges of the base, from start to end. They neither overlap nor touch.
    deleted: BTreeMap<Bytes, Bytes>,
}

impl Changes {
    fn deletion_of(&self, key: &[u8]) -> Option<Range<&Bytes>> {
        let (start, end) =
            self.deleted.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        (*key < end[..]).then_some(start..end)
    }

    /// Returns a key's value, or `None` if the base decides it.
    fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        match self.written.get(key) {
            None if self.deletion_of(key).is_none() => None,
            written => Some(written.cloned()),
        }
    }
}

/// One of the maps of [`Changes`].
#[derive(Clone, Copy)]
enum Map {
    Written,
    Deleted,
}

/// An entry of a map, or its absence.
struct Entry {
    family: Family,
    map: Map,
    key: Bytes,
    value: Option<Bytes>,
}

#[derive(Default)]
struct State {
    families: [Arc<Changes>; Family::ALL.len()],
    /// The replaced entries, oldest first. `None` before the first mark.
    undo_log: Option<Vec<Entry>>,
    /// The mark whose later writes must be undone before the next access.
    reverted_to: Option<Mark>,
}

impl State {
    /// Stores an entry, and returns the one that it replaces.
    fn swap(&mut self, entry: Entry) -> Entry {
        let changes = Arc::make_mut(&mut self.families[entry.family as usize]);
        let map = match entry.map {
            Map::Written => &mut changes.written,
            Map::Deleted => &mut changes.deleted,
        };
        let value = match entry.value {
            Some(value) => map.insert(entry.key.clone(), value),
            None => map.remove(&entry.key),
        };
        Entry { value, ..entry }
    }

    fn finish_revert(&mut self) {
        let Some(Mark(position)) = self.reverted_to.take() else { return };
        let undone = self.undo_log.get_or_insert_default().split_off(position);
        for entry in undone.into_iter().rev() {
            self.swap(entry);
        }
    }

    fn set(&mut self, family: Family, map: Map, key: Bytes, value: Option<Bytes>) {
        let replaced = self.swap(Entry { family, map, key, value });
        if let Some(undo_log) = &mut self.undo_log {
            undo_log.push(replaced);
        }
    }

    fn delete(&mut self, family: Family, mut range: Range<Bytes>) {
        if range.is_empty() {
            return;
        }
        let Changes { written, deleted } = &*self.families[family as usize];
        let written: Vec<Bytes> = written.range(range.clone()).map(|(key, _)| key.clone()).collect();
        let touching = deleted.range(..=range.end.clone()).rev().take_while(|(_, end)| **end >= range.start);
        let touching: Vec<Range<Bytes>> = touching.map(|(start, end)| start.clone()..end.clone()).collect();
        for key in written {
            self.set(family, Map::Written, key, None);
        }
        for other in touching {
            self.set(family, Map::Deleted, other.start.clone(), None);
            range = range.start.min(other.start)..range.end.max(other.end);
        }
        self.set(family, Map::Deleted, range.start, Some(range.end));
    }
}

/// A point in the sequence of an overlay's writes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark(usize);

/// The base must not change. It stays open until the overlay is dropped.
pub(super) struct Overlay {
    base: Arc<dyn Backend>,
    /// Reads of the base. After each revert, an engine reads the same records again.
    reads: Arc<ReadCache>,
    state: RwLock<State>,
    /// Number of calls of [`Overlay::undo`].
    generation: AtomicU64,
}

impl Overlay {
    pub(super) fn new(base: impl Backend) -> Self {
        Self {
            base: Arc::new(base),
            reads: Arc::default(),
            state: RwLock::default(),
            generation: AtomicU64::default(),
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        loop {
            let state = self.state.read();
            if state.reverted_to.is_none() {
                return state;
            }
            drop(state);
            self.state.write().finish_revert();
        }
    }

    fn change(&self) -> RwLockWriteGuard<'_, State> {
        let mut state = self.state.write();
        state.finish_revert();
        state
    }

    pub(super) fn mark(&self) -> Mark {
        Mark(self.change().undo_log.get_or_insert_default().len())
    }

    /// Undoes the writes since `mark`, which invalidates all later marks. The next access does the work.
    pub(super) fn undo(&self, mark: Mark) {
        let mut state = self.state.write();
        state.reverted_to = Some(mark);
        self.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns a key's value, or `None` if the base must be read.
    fn known(&self, family: Family, key: &[u8]) -> Option<Option<Bytes>> {
        let changed = self.read().families[family as usize].get(key);
        changed.or_else(|| self.reads.get(family, key))
    }
}

impl Backend for Overlay {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.known(family, key) {
            return Ok(value);
        }
        self.base.get(family, key).inspect(|value| self.reads.put(family, key, value.as_ref()))
    }

    fn get_from_memory(&self, family: Family, key: &[u8], max_bytes: usize) -> Option<Option<Bytes>> {
        match self.known(family, key) {
            Some(Some(value)) if value.len() > max_bytes => None,
            Some(value) => Some(value),
            None => {
                let read = self.base.get_from_memory(family, key, max_bytes);
                read.inspect(|value| self.reads.put(family, key, value.as_ref()))
            }
        }
    }

    fn scan(
        &self,
        family: Family,
        range: Keys<'_>,
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        if is_empty(&range) {
            return Ok(vec![]);
        }
        let state = self.read();
        let changes = &state.families[family as usize];
        let mut found = BTreeMap::new();
        let mut rest = range;
        loop {
            let page = self.base.scan(family, rest, direction, limit - found.len())?;
            let deletion = page.iter().find_map(|(key, _)| changes.deletion_of(key));
            found.extend(page.into_iter().take_while(|(key, _)| changes.deletion_of(key).is_none()));
            let Some(deletion) = deletion else { break };
            match direction {
                Direction::Forward => rest.0 = Bound::Included(&deletion.end[..]),
                Direction::Reverse => rest.1 = Bound::Excluded(&deletion.start[..]),
            }
        }
        let written =
            changes.written.range::<[u8], _>(range).map(|(key, value)| (key.clone(), value.clone()));
        Ok(match direction {
            Direction::Forward => {
                found.extend(written.take(limit));
                found.into_iter().take(limit).collect()
            }
            Direction::Reverse => {
                found.extend(written.rev().take(limit));
                found.into_iter().rev().take(limit).collect()
            }
        })
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let mut state = self.change();
        for operation in batch.operations {
            match operation {
                Operation::Put(family, key, value) => state.set(family, Map::Written, key, Some(value)),
                Operation::Delete(family, key) => {
                    let successor = Bytes::from([&key[..], &[0]].concat());
                    state.delete(family, key..successor);
                }
                Operation::DeleteRange(family, from, to) => state.delete(family, from..to),
            }
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        let state = State { families: self.read().families.clone(), ..State::default() };
        read(&Self {
            base: self.base.clone(),
            reads: self.reads.clone(),
            state: RwLock::new(state),
            generation: AtomicU64::default(),
        })
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }
}

impl View for Overlay {
    fn each(&self, family: Family, range: Keys<'_>, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        let mut last: Option<Bytes> = None;
        loop {
            let from = last.as_deref().map_or(range.0, Bound::Excluded);
            let mut page = self.scan(family, (from, range.1), Direction::Forward, PAGE_RECORDS)?;
            if page.is_empty() || page.iter().any(|(key, value)| visit(key, value).is_break()) {
                return Ok(());
            }
            last = page.pop().map(|(key, _)| key);
        }
    }
}
