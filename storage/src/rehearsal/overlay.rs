//! A backend that reads another one, and keeps its own writes in memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use baton_messages::sync::Mutex;
use bytes::Bytes;

use crate::backend::{Backend, Batch, Direction, Family, Operation, ReadView, StoreError, View, Visit};
use crate::memory::is_empty;

/// Number of records that a view reads at once.
const PAGE_RECORDS: usize = 64;

type Keys<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The writes to one family.
#[derive(Clone, Default)]
struct Changes {
    written: BTreeMap<Bytes, Bytes>,
    /// The keys of the base that are deleted.
    deleted: Vec<Range<Bytes>>,
}

impl Changes {
    fn delete(&mut self, range: Range<Bytes>) {
        self.written.retain(|key, _| !range.contains(key));
        self.deleted.push(range);
    }

    fn deletion_of(&self, key: &[u8]) -> Option<&Range<Bytes>> {
        self.deleted.iter().find(|range| range.start[..] <= *key && *key < range.end[..])
    }
}

/// The base must not change. It stays open until the overlay is dropped.
pub(super) struct Overlay {
    base: Arc<dyn Backend>,
    changes: Mutex<[Arc<Changes>; Family::ALL.len()]>,
}

impl Overlay {
    pub(super) fn new(base: impl Backend) -> Self {
        Self { base: Arc::new(base), changes: Mutex::default() }
    }

    fn changes(&self, family: Family) -> Arc<Changes> {
        self.changes.lock()[family as usize].clone()
    }
}

impl Backend for Overlay {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let changes = self.changes(family);
        match changes.written.get(key) {
            None if changes.deletion_of(key).is_none() => self.base.get(family, key),
            written => Ok(written.cloned()),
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
        let changes = self.changes(family);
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
        found
            .extend(changes.written.range::<[u8], _>(range).map(|(key, value)| (key.clone(), value.clone())));
        Ok(match direction {
            Direction::Forward => found.into_iter().take(limit).collect(),
            Direction::Reverse => found.into_iter().rev().take(limit).collect(),
        })
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let mut families = self.changes.lock();
        for operation in batch.operations {
            match operation {
                Operation::Put(family, key, value) => {
                    Arc::make_mut(&mut families[family as usize]).written.insert(key, value);
                }
                Operation::Delete(family, key) => {
                    let successor = Bytes::from([&key[..], &[0]].concat());
                    Arc::make_mut(&mut families[family as usize]).delete(key..successor);
                }
                Operation::DeleteRange(family, from, to) => {
                    Arc::make_mut(&mut families[family as usize]).delete(from..to)
                }
            }
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn freeze(&self, read: &mut ReadView<'_>) -> Result<(), StoreError> {
        let changes = self.changes.lock().clone();
        read(&Self { base: self.base.clone(), changes: Mutex::new(changes) })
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
