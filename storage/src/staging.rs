//! The staging area, where a state snapshot is assembled and verified before it replaces the engine's state.
//!
//! The area mirrors the engine's four column families under a reserved key prefix in `Family::Bodies`. It has
//! no column family of its own, because the set of families is part of the store's format.
//!
//! On disk, an engine can also stage whole table files (`rocks/tables.rs`), which the database adopts without copying.
//!
//! The staged state replaces the engine's state only after its root has been verified. The replacement takes
//! several steps: mark and delete the old state, add the tables, copy the other records, remove the mark. After a
//! crash between them, the next start repeats the replacement if the state has tables. Otherwise the engine restarts
//! with an empty state, and the node executes the chain from genesis or installs the snapshot again.

#[cfg(test)]
mod file_tests;
mod staged;

use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::{info, warn};

use self::staged::Staged;
use crate::backend::{Backend, Batch, Direction, Family, FillState, StoreError};
use crate::records::meta;
use crate::rocks::tables::{self, TableSet};
use crate::state::tag;
use crate::store::Inner;

/// The key prefix of staged records. Staged keys cannot collide with the keys of block bodies. A body's key
/// starts with the block's height, and these bytes encode a height that no block reaches.
const PREFIX: [u8; 8] = [0xff; 8];

/// Limits for one batch of a replacement, in bytes and in records.
const PART_BYTES: usize = 1 << 20;
const PART_RECORDS: usize = 8192;

/// Number of tables that one step of a replacement adds. Other writes wait meanwhile.
const PART_TABLES: u64 = 32;

/// The key in `Family::KvMeta` whose value is the name of the app that owns the state. A replacement
/// preserves this key.
pub(crate) const OWNER: &[u8] = b"app";

/// A handle to a store's staging area. Clones share the same area.
#[derive(Clone)]
pub struct Staging {
    inner: Arc<Inner>,
}

impl std::fmt::Debug for Staging {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Staging").finish_non_exhaustive()
    }
}

/// A cursor that tracks the progress of a state replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    generation: u64,
    tables: Option<TableSet>,
    /// The number of tables that have been added to each of [`Family::ENGINE`].
    ingested: [u64; 4],
    /// The last staged key that has been copied.
    after: Bytes,
}

impl Replacement {
    /// Marks the replacement as unfinished, and deletes the engine's state.
    fn begin(backend: &dyn Backend, generation: u64, tables: Option<TableSet>) -> Result<Self, StoreError> {
        let mut batch = Batch { only_in: Some(generation), ..Batch::default() };
        batch.put(
            Family::Meta,
            meta::REPLACING_STATE,
            tables.as_ref().map(TableSet::encode).unwrap_or_default(),
        );
        clear_engine(backend, &mut batch)?;
        backend.write(batch)?;
        // An added table is durable at once, and must not outlive the mark.
        if tables.is_some() {
            backend.sync()?;
        }
        Ok(Self { generation, tables, ingested: [0; 4], after: Bytes::copy_from_slice(&PREFIX) })
    }

    /// Performs the next step. Returns `None` after the last one.
    fn step(mut self, backend: &dyn Backend) -> Result<Option<Self>, StoreError> {
        if self.ingest_part(backend)? || self.copy_part(backend)? {
            return Ok(Some(self));
        }
        let mut batch = Batch { only_in: Some(self.generation), ..Batch::default() };
        clear_staged(&mut batch);
        batch.delete(Family::Meta, meta::REPLACING_STATE);
        backend.write(batch)?;
        if self.tables.is_some() {
            // A start needs the files for as long as it may find the mark.
            backend.sync()?;
            remove_files(backend);
        }
        Ok(None)
    }

    /// Adds the next tables. Returns `false` if none were left.
    fn ingest_part(&mut self, backend: &dyn Backend) -> Result<bool, StoreError> {
        let Some(tables) = self.tables else { return Ok(false) };
        let Some(index) =
            (0..Family::ENGINE.len()).find(|index| self.ingested[*index] < tables.counts[*index])
        else {
            return Ok(false);
        };
        let files =
            backend.table_files().ok_or_else(|| StoreError::Io("this store takes no tables".into()))?;
        let (family, first) = (Family::ENGINE[index], self.ingested[index]);
        if first == 0 {
            files.drop_deleted(family)?;
        }
        let end = tables.counts[index].min(first + PART_TABLES);
        files.ingest(
            family,
            &tables.paths(&files.staging_directory(), family, first..end),
            self.generation,
        )?;
        self.ingested[index] = end;
        Ok(true)
    }

    /// Copies the next batch of staged records. Returns `false` if none were left.
    fn copy_part(&mut self, backend: &dyn Backend) -> Result<bool, StoreError> {
        let mut batch = Batch { only_in: Some(self.generation), ..Batch::default() };
        let (mut last, mut bytes) = (None, 0);
        let end = staged_end();
        let range = (Bound::Excluded(&self.after[..]), Bound::Excluded(&end[..]));
        backend.freeze(&mut |view| {
            view.each(Family::Bodies, range, &mut |key, value| {
                let family = Family::ENGINE[usize::from(key[PREFIX.len()])];
                bytes += key.len() + value.len();
                let own = &key[PREFIX.len() + 1..];
                // Keep this node's own app name instead of the snapshot's.
                if (family, own) != (Family::KvMeta, OWNER) {
                    batch.put(family, Bytes::copy_from_slice(own), Bytes::copy_from_slice(value));
                }
                last = Some(Bytes::copy_from_slice(key));
                if bytes >= PART_BYTES || batch.operations.len() >= PART_RECORDS {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })
        })?;
        let Some(last) = last else { return Ok(false) };
        backend.write(batch)?;
        self.after = last;
        Ok(true)
    }
}

impl Staging {
    pub(crate) const fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    fn backend(&self) -> &dyn Backend {
        &*self.inner.backend
    }

    /// Clears the staging area and returns a backend that maps the engine's column families into it. Keep that
    /// backend until `begin_replacing` returns, because dropping it removes the staged files.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn begin(&self) -> Result<Arc<dyn Backend>, StoreError> {
        // An unfinished replacement leaves a partial state, which must be discarded.
        if self.backend().get(Family::Meta, meta::REPLACING_STATE)?.is_some() {
            self.clear_engine()?;
        }
        let mut batch = Batch::default();
        clear_staged(&mut batch);
        self.inner.report_err(self.backend().write(batch))?;
        *self.inner.staged_files.lock() = None;
        remove_files(self.backend());
        Ok(Arc::new(Staged::new(self.inner.clone())))
    }

    /// Deletes the engine's state and starts replacing it with the staged state. The engine has no valid
    /// state until `replace` returns `None`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn begin_replacing(&self) -> Result<Replacement, StoreError> {
        let files = self.inner.staged_files.lock().take();
        let gone = || StoreError::Io("the staged files have been removed".into());
        let tables = files.map(|files| files.upgrade().ok_or_else(gone)?.keep()).transpose()?;
        let begun = Replacement::begin(self.backend(), self.backend().generation(), tables);
        // A failed sync leaves the old state deleted too.
        self.inner.engine_generation.fetch_add(1, Ordering::Relaxed);
        self.inner.report_err(begun)
    }

    /// Moves the next part of the staged state into the engine's column families. Returns `None` when the
    /// replacement is complete.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the store was reopened during the replacement. The caller must
    /// then start over.
    pub fn replace(&self, at: Replacement) -> Result<Option<Replacement>, StoreError> {
        let left = self.inner.report_err(at.step(self.backend()))?;
        if left.is_none() {
            // Change the generation, which makes the engine reload its position (see `Backend::generation`).
            self.inner.engine_generation.fetch_add(1, Ordering::Relaxed);
        }
        Ok(left)
    }

    /// Stages the state that `fill` writes, and replaces the engine's with it.
    pub(crate) fn replace_with(&self, fill: &mut FillState<'_>) -> Result<(), StoreError> {
        let staged = self.begin()?;
        fill(&*staged)?;
        let mut left = Some(self.begin_replacing()?);
        while let Some(at) = left {
            left = self.replace(at)?;
        }
        Ok(())
    }

    /// Deletes the engine's state and the staged state. Used when the engine's state turns out to be invalid.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn clear_engine(&self) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        abandon(self.backend(), &mut batch)?;
        self.inner.report_err(self.backend().write(batch))?;
        self.inner.engine_generation.fetch_add(1, Ordering::Relaxed);
        remove_files(self.backend());
        Ok(())
    }
}

/// Completes or abandons the installation that a crash has interrupted, and removes what was staged for it.
pub(crate) fn recover(backend: &dyn Backend) -> Result<(), StoreError> {
    if backend.table_files().is_none() {
        return abandon_unfinished(backend);
    }
    let mark = backend.get(Family::Meta, meta::REPLACING_STATE)?;
    if let Some(tables) = mark.as_deref().and_then(TableSet::decode) {
        info!("the node stopped while it installed a state: completing the installation");
        // A copy of the store has the mark, but not the files.
        if let Err(error) = repeat_replacement(backend, tables) {
            warn!(%error, "cannot complete the installation");
        }
    }
    abandon_unfinished(backend)?;
    remove_files(backend);
    let end = staged_end();
    let range = (Bound::Included(&PREFIX[..]), Bound::Excluded(&end[..]));
    if backend.scan(Family::Bodies, range, Direction::Forward, 1).is_ok_and(|staged| staged.is_empty()) {
        return Ok(());
    }
    let mut batch = Batch::default();
    clear_staged(&mut batch);
    backend.write(batch)
}

fn repeat_replacement(backend: &dyn Backend, tables: TableSet) -> Result<(), StoreError> {
    let mut left = Some(Replacement::begin(backend, backend.generation(), Some(tables))?);
    while let Some(at) = left {
        left = at.step(backend)?;
    }
    Ok(())
}

/// Removes a partly installed state. A reopen never completes it, because the importer may clear it at any moment.
pub(crate) fn abandon_unfinished(backend: &dyn Backend) -> Result<(), StoreError> {
    if backend.get(Family::Meta, meta::REPLACING_STATE)?.is_none() {
        return Ok(());
    }
    warn!("the node stopped while it installed a snapshot: the engine starts without a state");
    let mut batch = Batch::default();
    abandon(backend, &mut batch)?;
    backend.write(batch)?;
    remove_files(backend);
    Ok(())
}

fn remove_files(backend: &dyn Backend) {
    if let Some(files) = backend.table_files() {
        tables::remove(&files.staging_directory());
    }
}

fn abandon(backend: &dyn Backend, batch: &mut Batch) -> Result<(), StoreError> {
    clear_engine(backend, batch)?;
    clear_staged(batch);
    batch.delete(Family::Meta, meta::REPLACING_STATE);
    Ok(())
}

fn clear_engine(backend: &dyn Backend, batch: &mut Batch) -> Result<(), StoreError> {
    let all = (Bound::Unbounded, Bound::Unbounded);
    for family in Family::ENGINE {
        let newest = backend.scan(family, all, Direction::Reverse, 1)?;
        let Some((last, _)) = newest.first() else { continue };
        let end = successor(last);
        if family == Family::KvMeta {
            batch.delete_range(family, Bytes::new(), OWNER);
            if end > successor(OWNER) {
                batch.delete_range(family, successor(OWNER), end);
            }
        } else {
            batch.delete_range(family, Bytes::new(), end);
        }
    }
    Ok(())
}

fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

fn clear_staged(batch: &mut Batch) {
    batch.delete_range(Family::Bodies, &PREFIX[..], staged_end());
}

fn staged_end() -> Bytes {
    [&PREFIX[..], &[0xff]].concat().into()
}

/// Returns the key under which an engine record is staged.
fn staged_key(family: Family, key: &[u8]) -> Bytes {
    [&PREFIX[..], &[tag(family)], key].concat().into()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::Store;
    use crate::memory::{Disk, Keep, options};

    fn store() -> (Disk, Store) {
        let disk = Disk::new();
        let store = Store::create_in_memory(&disk, options("staged"), Uuid::nil()).expect("an empty disk");
        (disk, store)
    }

    fn set(backend: &dyn Backend, pairs: &[(Family, &'static [u8], &'static [u8])]) {
        let mut batch = Batch::default();
        pairs.iter().for_each(|(family, key, value)| batch.put(*family, *key, *value));
        backend.write(batch).expect("no hook");
    }

    fn all(backend: &dyn Backend) -> Vec<(Family, Bytes, Bytes)> {
        let range = (Bound::Unbounded, Bound::Unbounded);
        let found = Family::ENGINE.into_iter().flat_map(|family| {
            let found = backend.scan(family, range, Direction::Forward, usize::MAX).expect("readable");
            found.into_iter().map(move |(key, value)| (family, key, value))
        });
        found.collect()
    }

    const OLD: [(Family, &[u8], &[u8]); 4] = [
        (Family::KvState, b"old", b"1"),
        (Family::KvUndo, &[0xff; 9], b"2"),
        (Family::KvMeta, OWNER, b"counter"),
        (Family::KvMeta, b"head", b"3"),
    ];
    const NEW: [(Family, &[u8], &[u8]); 3] =
        [(Family::KvState, b"", b"4"), (Family::KvState, &[0xff; 3], b"5"), (Family::KvMeta, b"head", b"6")];

    fn replace(store: &Store) -> Result<(), StoreError> {
        let staging = store.staging();
        let mut at = Some(staging.begin_replacing()?);
        while let Some(next) = at {
            at = staging.replace(next)?;
        }
        Ok(())
    }

    fn owned(pairs: &[(Family, &'static [u8], &'static [u8])]) -> Vec<(Family, Bytes, Bytes)> {
        let pairs = pairs
            .iter()
            .map(|(family, key, value)| (*family, Bytes::from_static(key), Bytes::from_static(value)));
        let mut pairs: Vec<_> = pairs.collect();
        pairs.sort();
        pairs
    }

    #[test]
    fn a_staged_state_completely_replaces_the_engines_state() {
        let (_, store) = store();
        let engine = store.backend();
        set(&*engine, &OLD);
        let staged = store.staging().begin().expect("no hook");
        set(&*staged, &NEW);
        assert_eq!(all(&*engine), owned(&OLD), "the engine keeps its state while another is put together");
        assert_eq!(all(&*staged), owned(&NEW));
        let before = engine.generation();
        replace(&store).expect("no hook");
        let mut new = NEW.to_vec();
        new.push(OLD[2]);
        assert_eq!(all(&*engine), owned(&new), "only the name of the app stays");
        assert_eq!(all(&*staged), vec![]);
        assert_ne!(engine.generation(), before, "the engine has to read its position again");
        let late = Batch { only_in: Some(before), ..Batch::default() };
        assert!(engine.write(late).is_err(), "what was computed from the old state is refused");
    }

    #[test]
    fn a_crash_leaves_the_old_state_the_new_one_or_none() {
        let (old, none) = (owned(&OLD), owned(&OLD[2..3]));
        let new = owned(&[&NEW[..], &OLD[2..3]].concat());
        let mut outcomes = std::collections::BTreeSet::new();
        for kept in 0..8 {
            let (disk, store) = store();
            set(&*store.backend(), &OLD);
            set(&*store.staging().begin().expect("no hook"), &NEW);
            store.backend().sync().expect("no hook");
            replace(&store).expect("no hook");
            disk.crash(Keep::Prefix(kept));
            let store = Store::in_memory(&disk, options("staged")).expect("it opens again");
            let found = all(&*store.backend());
            let which = [&old, &none, &new].iter().position(|state| **state == found);
            outcomes
                .insert(which.unwrap_or_else(|| panic!("{kept} batches kept leave half a state: {found:?}")));
        }
        assert_eq!(outcomes.len(), 3, "each of them was seen");
    }
}
