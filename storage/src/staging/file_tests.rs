//! Tests replacements with table files on a real database.

use std::path::Path;

use uuid::Uuid;

use super::*;
use crate::backend::Table;
use crate::memory::options;
use crate::{OpenOptions, Store};

type Records = Vec<(Family, Bytes, Bytes)>;

fn at(directory: &Path) -> OpenOptions {
    OpenOptions { path: directory.to_owned(), ..options("staged") }
}

fn all(backend: &dyn Backend) -> Records {
    let found = Family::ENGINE.into_iter().flat_map(|family| {
        let found =
            backend.scan(family, (Bound::Unbounded, Bound::Unbounded), Direction::Forward, usize::MAX);
        found.unwrap().into_iter().map(move |(key, value)| (family, key, value))
    });
    found.collect()
}

fn put(backend: &dyn Backend, family: Family, key: &'static str, value: &'static str) {
    let mut batch = Batch::default();
    batch.put(family, key, value);
    backend.write(batch).unwrap();
}

/// Creates a store with an old state, and stages one of three tables and two single records.
fn prepare(directory: &Path) -> (Store, Arc<dyn Backend>) {
    let store = Store::create(at(directory), Uuid::nil()).unwrap();
    for family in Family::ENGINE {
        put(&*store.backend(), family, "c", "old");
    }
    let staged = store.staging().begin().unwrap();
    for (family, keys) in [(Family::KvState, b"xy"), (Family::KvState, b"ad"), (Family::KvTree, b"cd")] {
        let mut table = Table::default();
        keys.iter().for_each(|key| table.push(&[*key], b"new"));
        staged.bulk().unwrap().add_table(family, &table).unwrap();
    }
    put(&*staged, Family::KvState, "b", "new");
    put(&*staged, Family::KvMeta, "head", "new");
    store.backend().sync().unwrap();
    (store, staged)
}

/// Opens a store, checks that nothing is staged, and returns the engine's state.
fn restart(directory: &Path) -> Records {
    let store = Store::open(at(directory)).unwrap();
    assert!(!directory.join("staged").exists());
    assert_eq!(all(&Staged::new(store.inner.clone())), []);
    assert_eq!(store.inner.backend.get(Family::Meta, meta::REPLACING_STATE), Ok(None));
    let state = all(&*store.backend());
    store.inner.backend.close();
    state
}

#[test]
fn tables_and_single_records_are_read_as_one_state() {
    let directory = tempfile::tempdir().unwrap();
    let (_store, staged) = prepare(directory.path());
    let keys = |direction| -> Vec<u8> {
        let found =
            staged.scan(Family::KvState, (Bound::Unbounded, Bound::Excluded(&b"y"[..])), direction, 3);
        found.unwrap().iter().map(|(key, _)| key[0]).collect()
    };
    assert_eq!(keys(Direction::Forward), b"abd");
    assert_eq!(keys(Direction::Reverse), b"xdb");
    assert_eq!(staged.get(Family::KvTree, b"c"), Ok(Some("new".into())));
    assert_eq!(staged.get(Family::KvState, b"c"), Ok(None));
}

#[test]
fn a_crash_at_any_step_leaves_the_old_or_the_new_state() {
    for steps in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let (store, staged) = prepare(directory.path());
        let expected = if steps == 0 { all(&*store.backend()) } else { all(&*staged) };
        let staging = store.staging();
        let mut left = (steps > 0).then(|| staging.begin_replacing().unwrap());
        for _ in 1..steps {
            left = staging.replace(left.unwrap()).unwrap();
        }
        // A crash runs no destructor.
        std::mem::forget(staged);
        store.inner.backend.close();
        assert_eq!(restart(directory.path()), expected, "after {steps} steps");
        if steps > 0 && left.is_none() {
            assert_eq!(steps, 5, "the mark, two families of tables, the single records, and the end");
            return;
        }
    }
}

#[test]
fn a_replacement_without_its_files_is_abandoned() {
    let directory = tempfile::tempdir().unwrap();
    let (store, staged) = prepare(directory.path());
    let begun = store.staging().begin_replacing().unwrap();
    store.staging().replace(begun).unwrap();
    drop(staged);
    store.inner.backend.close();
    std::fs::remove_dir_all(directory.path().join("staged")).unwrap();
    assert_eq!(restart(directory.path()), []);
}

#[test]
fn a_dropped_import_leaves_no_files_and_replaces_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (store, staged) = prepare(directory.path());
    let old = all(&*store.backend());
    drop(staged);
    assert_eq!(std::fs::read_dir(directory.path().join("staged")).unwrap().count(), 0);
    assert!(store.staging().begin_replacing().is_err());
    assert_eq!(all(&*store.backend()), old);
}

#[test]
fn a_reopen_ends_a_replacement() {
    let directory = tempfile::tempdir().unwrap();
    let (store, _staged) = prepare(directory.path());
    let begun = store.staging().begin_replacing().unwrap();
    store.inner.backend.reopen(&|_| Ok(())).unwrap();
    assert_eq!(store.staging().replace(begun), Err(StoreError::reopened()));
    assert_eq!(all(&*store.backend()), []);
}
