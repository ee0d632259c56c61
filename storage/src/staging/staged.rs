//! The backend through which an engine writes and reads a staged state.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::{PREFIX, staged_key};
use crate::backend::{Backend, Batch, Bulk, Direction, Family, Operation, ReadView, StoreError, Table};
use crate::rocks::tables::Area;
use crate::state::tag;
use crate::store::Inner;

/// A backend that maps the engine's column families into the staging area. It supports no other column
/// families.
pub(super) struct Staged {
    inner: Arc<Inner>,
    /// The backend's generation when staging began. Writes fail after a reopen, which may have lost staged
    /// records.
    generation: u64,
    /// The directory for files. `None` if the store is in memory or read-only.
    directory: Option<PathBuf>,
    /// The files, from their first use on.
    area: OnceLock<Result<Arc<Area>, StoreError>>,
}

impl Staged {
    pub(super) fn new(inner: Arc<Inner>) -> Self {
        let generation = inner.backend.generation();
        let directory = inner.backend.table_files().map(|files| files.staging_directory());
        Self { inner, generation, directory, area: OnceLock::new() }
    }

    fn area(&self) -> Option<&Arc<Area>> {
        self.area.get()?.as_ref().ok()
    }

    fn area_or_create(&self) -> Result<&Arc<Area>, StoreError> {
        let create = || -> Result<Arc<Area>, StoreError> {
            let none = || StoreError::Io("this staging area has no files".into());
            let area = Arc::new(Area::create(self.directory.as_deref().ok_or_else(none)?)?);
            *self.inner.staged_files.lock() = Some(Arc::downgrade(&area));
            Ok(area)
        };
        self.area.get_or_init(create).as_ref().map_err(StoreError::clone)
    }
}

impl Backend for Staged {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let written =
            self.inner.report_err(self.inner.backend.get(Family::Bodies, &staged_key(family, key)))?;
        match (written, self.area()) {
            (None, Some(area)) => area.get(family, key),
            (written, _) => Ok(written),
        }
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let in_tables = self.area().map(|area| area.scan(family, range, direction, limit)).transpose()?;
        let moved = |bound: Bound<&[u8]>| bound.map(|key| staged_key(family, key));
        let from = match moved(range.0) {
            Bound::Unbounded => Bound::Included(staged_key(family, &[])),
            from => from,
        };
        let to = match moved(range.1) {
            Bound::Unbounded => Bound::Excluded([&PREFIX[..], &[tag(family) + 1]].concat().into()),
            to => to,
        };
        let range = (from.as_ref().map(|key: &Bytes| &key[..]), to.as_ref().map(|key: &Bytes| &key[..]));
        let found =
            self.inner.report_err(self.inner.backend.scan(Family::Bodies, range, direction, limit))?;
        let mut all: BTreeMap<Bytes, Bytes> = in_tables.into_iter().flatten().collect();
        all.extend(found.into_iter().map(|(key, value)| (key.slice(PREFIX.len() + 1..), value)));
        Ok(match direction {
            Direction::Forward => all.into_iter().take(limit).collect(),
            Direction::Reverse => all.into_iter().rev().take(limit).collect(),
        })
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let staged = |operation| match operation {
            Operation::Put(family, key, value) => {
                Operation::Put(Family::Bodies, staged_key(family, &key), value)
            }
            Operation::Delete(family, key) => Operation::Delete(Family::Bodies, staged_key(family, &key)),
            Operation::DeleteRange(family, from, to) => {
                Operation::DeleteRange(Family::Bodies, staged_key(family, &from), staged_key(family, &to))
            }
        };
        let operations = batch.operations.into_iter().map(staged).collect();
        self.inner.report_err(self.inner.backend.write(Batch { operations, only_in: Some(self.generation) }))
    }

    fn bulk(&self) -> Option<&dyn Bulk> {
        if self.directory.is_some() { Some(self) } else { None }
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.inner.report_err(self.inner.backend.sync())
    }

    fn freeze(&self, _: &mut ReadView<'_>) -> Result<(), StoreError> {
        Err(StoreError::Io("the staging area has no views".into()))
    }

    fn generation(&self) -> u64 {
        self.generation
    }
}

/// Errors are not reported to the store, whose own files are unaffected.
impl Bulk for Staged {
    fn add_table(&self, family: Family, table: &Table) -> Result<(), StoreError> {
        self.area_or_create()?.add_table(family, table)
    }

    fn spill(&self, bytes: &[u8]) -> Result<u64, StoreError> {
        self.area_or_create()?.spill(bytes)
    }

    fn read_spilled(&self, offset: u64, bytes: &mut [u8]) -> Result<(), StoreError> {
        self.area_or_create()?.read_spilled(offset, bytes)
    }
}
