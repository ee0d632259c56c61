use std::path::Path;

use baton_messages::types::Hash;

use super::*;
use crate::backend::{Backend, Batch};
use crate::rocks::Rocks;

/// Returns incompressible bytes.
fn noise(seed: u64, bytes: u64) -> Bytes {
    (0..bytes / 32).flat_map(|part| Hash::of(&(seed * bytes + part).to_be_bytes()).0).collect()
}

/// Writes the keys `0..1000` into ten tables.
fn filled(path: &Path, family: Family, value_bytes: u64) -> Rocks {
    let rocks = Rocks::open(path).unwrap();
    for table in 0..10 {
        let mut batch = Batch::default();
        for number in table * 100..(table + 1) * 100 {
            batch.put(family, number_key(number), noise(number, value_bytes));
        }
        rocks.write(batch).unwrap();
        let db = rocks.db().unwrap();
        db.flush_cf(db.cf_handle(family.name()).unwrap()).unwrap();
    }
    rocks
}

fn prune(rocks: &Rocks, delete: impl FnOnce(&mut Batch)) {
    let mut batch = Batch::default();
    delete(&mut batch);
    batch.put(Family::Meta, meta::PRUNED_BODIES, number_key(899));
    rocks.write(batch).unwrap();
}

/// Runs a round, and returns the size of a column family's files.
fn bytes_after_round(rocks: &Rocks, family: Family) -> u64 {
    let db = rocks.db().unwrap();
    let worker = &db.reclaimer.as_ref().unwrap().worker;
    worker.round();
    worker.table_bytes(family) + worker.property(family, "rocksdb.live-blob-file-size")
}

#[test]
fn a_deleted_range_returns_its_space() {
    for (family, value_bytes) in [(Family::Bodies, 8_192), (Family::Headers, 512)] {
        let directory = tempfile::tempdir().unwrap();
        let rocks = filled(directory.path(), family, value_bytes);
        assert!(bytes_after_round(&rocks, family) >= 1_000 * value_bytes);
        prune(&rocks, |batch| batch.delete_range(family, number_key(0), number_key(900)));
        let left = bytes_after_round(&rocks, family);
        assert!(left < 150 * value_bytes, "{family:?} has {left} bytes");
        assert_eq!(rocks.get(family, &number_key(900)), Ok(Some(noise(900, value_bytes))));
    }
}

#[test]
fn deleted_keys_return_their_space() {
    let directory = tempfile::tempdir().unwrap();
    let rocks = filled(directory.path(), Family::Index, 512);
    prune(&rocks, |batch| (0..900).for_each(|number| batch.delete(Family::Index, number_key(number))));
    assert!(bytes_after_round(&rocks, Family::Index) < 150 * 512);
}

#[test]
fn a_restart_does_not_forget_pruned_bodies() {
    let directory = tempfile::tempdir().unwrap();
    let rocks = filled(directory.path(), Family::Bodies, 8_192);
    prune(&rocks, |batch| batch.delete_range(Family::Bodies, number_key(0), number_key(900)));
    drop(rocks);
    let rocks = Rocks::open(directory.path()).unwrap();
    assert!(bytes_after_round(&rocks, Family::Bodies) < 150 * 8_192);
}

#[test]
fn an_open_view_only_postpones_the_compaction() {
    let directory = tempfile::tempdir().unwrap();
    let rocks = filled(directory.path(), Family::Headers, 512);
    let frozen = rocks.freeze(&mut |_| {
        prune(&rocks, |batch| batch.delete_range(Family::Headers, number_key(0), number_key(900)));
        assert!(bytes_after_round(&rocks, Family::Headers) >= 1_000 * 512);
        Ok(())
    });
    assert_eq!(frozen, Ok(()));
    assert!(bytes_after_round(&rocks, Family::Headers) < 150 * 512);
}
