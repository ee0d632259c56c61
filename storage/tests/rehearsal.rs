//! Compares a rehearsal's store with the real one.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::ops::{Bound, ControlFlow};

use baton_storage::{Backend, Batch, Completion, Direction, Family, ForkedStore, OpenOptions, Store};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::common::{STORAGE, options};

const FAMILY: Family = Family::KvState;

fn contents(backend: &dyn Backend) -> Vec<Vec<u8>> {
    let mut records = vec![];
    let mut visit = |key: &[u8], value: &[u8]| {
        records.push([key, value].concat());
        ControlFlow::Continue(())
    };
    backend.freeze(&mut |view| view.each(FAMILY, (Bound::Unbounded, Bound::Unbounded), &mut visit)).unwrap();
    records
}

#[test]
fn a_rehearsal_reads_its_writes_and_stores_none() {
    let directory = tempfile::tempdir().unwrap();
    let options = OpenOptions { path: directory.path().to_owned(), ..options(Completion::Thread) };
    let real = Store::create(options.clone(), STORAGE).unwrap().backend();
    let mut batch = Batch::default();
    (0..200_u8).for_each(|key| batch.put(FAMILY, vec![key], "old"));
    real.write(batch).unwrap();
    let rehearse = || Store::rehearse_open(options.clone()).unwrap().backend();
    let rehearsed = rehearse();
    let mut random = SmallRng::seed_from_u64(1);
    for step in 0..150_u8 {
        let [key, from, to] = [(); 3].map(|()| [random.random_range(0..220_u8)]);
        let mut batch = Batch::default();
        match step % 3 {
            0 => batch.put(FAMILY, key.to_vec(), vec![step]),
            1 => batch.delete(FAMILY, key.to_vec()),
            _ => batch.delete_range(FAMILY, key.to_vec(), vec![key[0] + 5]),
        }
        real.write(batch.clone()).unwrap();
        rehearsed.write(batch).unwrap();
        assert_eq!(rehearsed.get(FAMILY, &from), real.get(FAMILY, &from));
        assert_eq!(contents(&*rehearsed), contents(&*real));
        let range = (Bound::Excluded(&from[..]), Bound::Included(&to[..]));
        for direction in [Direction::Forward, Direction::Reverse] {
            assert_eq!(rehearsed.scan(FAMILY, range, direction, 9), real.scan(FAMILY, range, direction, 9));
        }
    }
    rehearsed.put_large(FAMILY, "only".into(), "rehearsed".into()).unwrap();
    rehearsed.sync().unwrap();
    assert_eq!(contents(&*rehearse()), contents(&*real));
}

#[test]
fn a_forked_store_goes_back_to_each_savepoint() {
    let directory = tempfile::tempdir().unwrap();
    let options = OpenOptions { path: directory.path().to_owned(), ..options(Completion::Thread) };
    let real = Store::create(options, STORAGE).unwrap().backend();
    let mut batch = Batch::default();
    (0..200_u8).for_each(|key| batch.put(FAMILY, vec![key], "old"));
    real.write(batch).unwrap();
    let forked = ForkedStore::open(directory.path()).unwrap();
    let backend = forked.store().backend();
    let (mut random, mut saved) = (SmallRng::seed_from_u64(2), vec![]);
    for step in 0..150_u8 {
        saved.push((forked.save(), contents(&*backend)));
        let (key, mut batch) = (random.random_range(0..220_u8), Batch::default());
        batch.delete_range(FAMILY, vec![key], vec![key + step % 4]);
        batch.put(FAMILY, vec![key + 1], vec![step]);
        batch.delete(FAMILY, vec![key / 2]);
        backend.write(batch).unwrap();
    }
    for (savepoint, expected) in saved.iter().rev() {
        let generation = backend.generation();
        forked.restore(savepoint);
        assert_eq!(contents(&*backend), *expected);
        assert_ne!(backend.generation(), generation);
    }
    assert_eq!(contents(&*backend), contents(&*real));
}
