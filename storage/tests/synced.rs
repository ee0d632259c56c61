//! Damages the write-ahead log of a real store, below and above its last sync.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::{Path, PathBuf};

use baton_storage::rocks::Rocks;
use baton_storage::{Backend, Batch, Family, StoreError};

/// Writes three synced and three unsynced records. Returns the log, and its length at the last sync.
fn fill(directory: &Path) -> (PathBuf, usize) {
    let rocks = Rocks::open(directory).unwrap();
    let mut paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let log = paths.find(|path| path.extension().is_some_and(|extension| extension == "log")).unwrap();
    let mut synced = 0;
    for key in 0..6_u8 {
        let mut batch = Batch::default();
        batch.put(Family::Queue, vec![key], vec![7; 20]);
        rocks.write(batch).unwrap();
        if key < 3 {
            rocks.sync().unwrap();
            synced = fs::read(&log).unwrap().len();
        }
    }
    (log, synced)
}

/// A flipped bit, a truncation, and a part that never reached the disk.
const DAMAGES: [fn(&mut Vec<u8>, usize); 3] =
    [|bytes, at| bytes[at] ^= 1, Vec::truncate, |bytes, at| bytes[at..at + 16].fill(0)];

#[test]
fn lost_synced_writes_are_refused_until_given_up() {
    let directory = tempfile::tempdir().unwrap();
    let (log, synced) = fill(directory.path());
    let mark = directory.path().join("SYNCED");
    assert_eq!(fs::read(&mark).unwrap(), [0, 0, 0, 0, 0, 0, 0, 3, 255, 255, 255, 255, 255, 255, 255, 252]);
    let whole = fs::read(&log).unwrap();
    let is_refused =
        || matches!(Rocks::open(directory.path()), Err(StoreError::Corrupt(text)) if text.contains("SYNCED"));
    fs::remove_file(&log).unwrap();
    assert!(is_refused());
    for at in (0..synced).step_by(5) {
        for damage in DAMAGES {
            let mut bytes = whole.clone();
            damage(&mut bytes, at);
            fs::write(&log, &bytes).unwrap();
            assert!(is_refused(), "byte {at}");
            assert_eq!(fs::read(&log).unwrap(), bytes);
        }
    }
    fs::remove_file(mark).unwrap();
    assert!(Rocks::open(directory.path()).unwrap().get(Family::Queue, &[1]).unwrap().is_some());
}

#[test]
fn torn_writes_after_the_last_sync_open() {
    for offset in [0, 5, 110] {
        for damage in DAMAGES {
            let directory = tempfile::tempdir().unwrap();
            let (log, synced) = fill(directory.path());
            let mut bytes = fs::read(&log).unwrap();
            damage(&mut bytes, synced + offset);
            fs::write(&log, bytes).unwrap();
            for _ in 0..2 {
                let rocks = Rocks::open(directory.path()).unwrap();
                assert_eq!(
                    [2, 5].map(|key| rocks.get(Family::Queue, &[key]).unwrap().is_some()),
                    [true, false]
                );
            }
        }
    }
}

#[test]
fn a_torn_record_of_the_last_sync_opens() {
    let directory = tempfile::tempdir().unwrap();
    fill(directory.path());
    for torn in [&[][..], &[7; 9], &[7; 16]] {
        fs::write(directory.path().join("SYNCED"), torn).unwrap();
        assert!(Rocks::open(directory.path()).unwrap().get(Family::Queue, &[5]).unwrap().is_some());
    }
}
