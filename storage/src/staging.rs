//! The staging area, where a state snapshot is assembled and verified before it replaces the engine's state.
//!
//! The area mirrors the engine's four column families under a reserved key prefix in `Family::Bodies`. It has
//! no column family of its own, because an additional family would prevent older versions of baton from
//! opening the store.
//!
//! The staged state replaces the engine's state only after its root has been verified. The replacement takes
//! several batches. If the node crashes between them, the engine restarts with an empty state. The node then
//! executes the chain from genesis or installs the snapshot again.

use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::warn;

use crate::backend::{Backend, Batch, Direction, Family, Operation, ReadView, StoreError};
use crate::records::meta;
use crate::state::tag;
use crate::store::Inner;

/// The key prefix of staged records. Staged keys cannot collide with the keys of block bodies. A body's key
/// starts with the block's height, and these bytes encode a height that no block reaches.
const PREFIX: [u8; 8] = [0xff; 8];

/// Limits for one batch of a replacement, in bytes and in records.
const PART_BYTES: usize = 1 << 20;
const PART_RECORDS: usize = 8192;

/// The key in `Family::KvMeta` whose value is the name of the app that owns the state. A replacement
/// preserves this key.
pub const OWNER: &[u8] = b"app";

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
    after: Bytes,
}

impl Staging {
    pub(crate) const fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    fn backend(&self) -> &dyn Backend {
        &*self.inner.backend
    }

    /// Clears the staging area and returns a backend that maps the engine's column families into it.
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
        Ok(Arc::new(Staged { inner: self.inner.clone(), generation: self.backend().generation() }))
    }

    /// Deletes the engine's state and starts replacing it with the staged state. The engine has no valid
    /// state until `replace` returns `None`.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails.
    pub fn begin_replacing(&self) -> Result<Replacement, StoreError> {
        let generation = self.backend().generation();
        let mut batch = Batch { only_in: Some(generation), ..Batch::default() };
        batch.put(Family::Meta, meta::REPLACING_STATE, vec![]);
        clear_engine(self.backend(), &mut batch)?;
        self.inner.report_err(self.backend().write(batch))?;
        self.inner.engine_generation.fetch_add(1, Ordering::Relaxed);
        Ok(Replacement { generation, after: Bytes::copy_from_slice(&PREFIX) })
    }

    /// Copies the next batch of staged records into the engine's column families. Returns `None` when the
    /// replacement is complete.
    ///
    /// # Errors
    ///
    /// Returns an error if the device fails or the store was reopened during the replacement. The caller must
    /// then start over.
    pub fn replace(&self, at: Replacement) -> Result<Option<Replacement>, StoreError> {
        let Replacement { generation, after } = at;
        let mut batch = Batch { only_in: Some(generation), ..Batch::default() };
        let (mut last, mut bytes) = (None, 0);
        let end = staged_end();
        let range = (Bound::Excluded(&after[..]), Bound::Excluded(&end[..]));
        self.backend().freeze(&mut |view| {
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
        if last.is_none() {
            clear_staged(&mut batch);
            batch.delete(Family::Meta, meta::REPLACING_STATE);
        }
        self.inner.report_err(self.backend().write(batch))?;
        if last.is_none() {
            // Change the generation, which makes the engine reload its position (see `Backend::generation`).
            self.inner.engine_generation.fetch_add(1, Ordering::Relaxed);
        }
        Ok(last.map(|after| Replacement { generation, after }))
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
        Ok(())
    }
}

/// Removes a state whose installation was interrupted by a crash.
pub(crate) fn recover(backend: &dyn Backend) -> Result<(), StoreError> {
    if backend.get(Family::Meta, meta::REPLACING_STATE)?.is_none() {
        return Ok(());
    }
    warn!("the node stopped while it installed a snapshot: the engine starts without a state");
    let mut batch = Batch::default();
    abandon(backend, &mut batch)?;
    backend.write(batch)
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

/// A backend that maps the engine's column families into the staging area. It supports no other column
/// families.
struct Staged {
    inner: Arc<Inner>,
    /// The backend's generation when staging began. Writes fail after a reopen, which may have lost staged
    /// records.
    generation: u64,
}

impl Backend for Staged {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.inner.report_err(self.inner.backend.get(Family::Bodies, &staged_key(family, key)))
    }

    fn scan(
        &self,
        family: Family,
        range: (Bound<&[u8]>, Bound<&[u8]>),
        direction: Direction,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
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
        Ok(found.into_iter().map(|(key, value)| (key.slice(PREFIX.len() + 1..), value)).collect())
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
