//! Tests snapshots on a disk with little room.

use uuid::Uuid;

use super::*;
use crate::memory::{Disk, options};
use crate::{Family, Record, Store};

/// Number of chunks in a snapshot.
const CHUNKS: u32 = 10;

/// A disk that takes a limited number of chunks.
struct SmallDisk {
    files: MemoryFiles,
    room: u32,
}

impl SnapshotFiles for SmallDisk {
    fn heights(&self) -> io::Result<Vec<Height>> {
        self.files.heights()
    }

    fn read(&self, height: Height, name: &str) -> io::Result<Option<Bytes>> {
        self.files.read(height, name)
    }

    fn write(&self, height: Height, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut used = 0;
        for stored in self.heights()? {
            for index in 0..CHUNKS {
                used += u32::from(self.read(stored, &chunk_name(index))?.is_some());
            }
        }
        if used >= self.room && name != MANIFEST && name != NEXT {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.files.write(height, name, bytes)
    }

    fn remove(&self, height: Height) -> io::Result<()> {
        self.files.remove(height)
    }
}

/// Tries to take a snapshot at each of the heights 1 to 4.
fn take_four(room: u32, is_held: bool) -> Snapshots {
    let store = Store::create_in_memory(&Disk::new(), options("chain"), Uuid::nil()).unwrap();
    let files = Arc::new(SmallDisk { files: MemoryFiles::default(), room });
    let open = || {
        Snapshots::open(files.clone(), Hash::default(), 2).unwrap().in_chunks_of(1).with_newest_held(is_held)
    };
    let record = Record { family: Family::ENGINE[0], key: "key".into(), value: "value".into() };
    for height in (1..=4).map(Height) {
        let snapshots = open();
        let export = StateExport { ranges: vec![], records: vec![record.clone(); CHUNKS as usize] };
        let at = EnginePosition { height, ..EnginePosition::default() };
        snapshots.begin(store.backend(), Completion::Inline, export, at, Box::new(|_| {})).unwrap();
        if let Some(StoredSnapshot { manifest, .. }) = snapshots.kept(height).unwrap() {
            snapshots.adopt(&Offer { manifest, next: SignedHeader::default() }).unwrap();
        }
    }
    open()
}

fn heights(snapshots: &Snapshots) -> Vec<u64> {
    snapshots.list().unwrap().iter().map(|stored| stored.manifest.height.0).collect()
}

#[test]
fn all_snapshots_but_the_newest_make_room_for_the_next() {
    for (room, kept) in [(35, vec![3, 4]), (25, vec![3, 4]), (20, vec![3, 4]), (15, vec![1])] {
        for is_held in [true, false] {
            assert_eq!(heights(&take_four(room, is_held)), kept, "room for {room} chunks, held: {is_held}");
        }
    }
}

#[test]
fn a_full_disk_leaves_the_snapshot_that_pruning_needs() {
    for (is_held, kept) in [(true, vec![4]), (false, vec![])] {
        let snapshots = take_four(35, is_held);
        while snapshots.make_room().unwrap().is_some() {}
        assert_eq!(heights(&snapshots), kept);
    }
}
