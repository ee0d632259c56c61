//! Tests reads that must not wait for the device.

use baton_storage::rocks::Rocks;
use baton_storage::{Backend, Batch, Family};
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
