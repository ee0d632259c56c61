//! Tests reads that must not wait for the device.

use std::ops::Bound;

use baton_storage::rocks::Rocks;
use baton_storage::{Backend, Batch, Direction, Family};
use bytes::Bytes;

#[test]
fn a_value_on_disk_is_unknown_but_never_absent_or_outdated() {
    let directory = tempfile::tempdir().unwrap();
    let rocks = Rocks::open(directory.path()).unwrap();
    let keys = || (0..5_000_u32).map(u32::to_be_bytes);
    let from_memory = |key: &[u8], max_bytes| rocks.get_from_memory(Family::KvState, key, max_bytes);
    for version in [1, 2] {
        let value = Bytes::from(vec![version; 100]);
        let known = Some(Some(value.clone()));
        let mut batch = Batch::default();
        keys().for_each(|key| batch.put(Family::KvState, key.to_vec(), value.clone()));
        rocks.write(batch).unwrap();
        assert_eq!(from_memory(&[0; 4], 100), known);
        assert_eq!(from_memory(&[0; 4], 99), None);
        assert_eq!(from_memory(b"absent", 100), Some(None));

        // A checkpoint moves the new values into a file, and leaves the earlier ones in the cache.
        rocks.checkpoint(&tempfile::tempdir().unwrap().path().join("copy")).unwrap();
        let mut unknown = 0;
        for key in keys() {
            if from_memory(&key, 100).is_none() {
                unknown += 1;
                rocks.get(Family::KvState, &key).unwrap();
            }
            assert_eq!(from_memory(&key, 100), known);
        }
        assert!(unknown > 0);
    }
}

#[test]
fn the_first_pair_of_a_range_is_unknown_or_that_of_a_scan() {
    let directory = tempfile::tempdir().unwrap();
    let rocks = Rocks::open(directory.path()).unwrap();
    // Three files and the write buffer overlap, and each file's index has several partitions.
    for step in [7, 5, 11, 1_001] {
        rocks.checkpoint(&tempfile::tempdir().unwrap().path().join("copy")).unwrap();
        let mut batch = Batch::default();
        for key in (0..100_000_u32).step_by(step) {
            batch.put(Family::KvState, key.to_be_bytes().to_vec(), vec![step as u8; 400]);
        }
        rocks.write(batch).unwrap();
    }
    let (mut unknown, mut absent) = (0, 0);
    for start in (0..100_000_u32).step_by(13) {
        let [from, to] = [start, start + 2].map(u32::to_be_bytes);
        let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
        let before = rocks.first_from_memory(Family::KvState, range, 400);
        let first = rocks.scan(Family::KvState, range, Direction::Forward, 1).unwrap().pop();
        assert!(before.is_none() || before.as_ref() == Some(&first), "{start}");
        assert_eq!(rocks.first_from_memory(Family::KvState, range, 399).is_none(), first.is_some());
        unknown += usize::from(before.is_none());
        absent += usize::from(first.is_none());
        assert_eq!(rocks.first_from_memory(Family::KvState, range, 400), Some(first));
    }
    assert!(unknown > 0 && absent > 0);
}

#[test]
fn a_search_gives_up_among_many_deleted_keys() {
    let directory = tempfile::tempdir().unwrap();
    let rocks = Rocks::open(directory.path()).unwrap();
    let mut batch = Batch::default();
    (0..1_000_u32).for_each(|key| batch.delete(Family::KvState, key.to_be_bytes().to_vec()));
    rocks.write(batch).unwrap();
    assert_eq!(rocks.first_from_memory(Family::KvState, (Bound::Unbounded, Bound::Unbounded), 1), None);
}
