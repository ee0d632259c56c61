//! Tests which snapshots stay: on a disk with little room, during transfers, and beside damaged ones.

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
    snapshots.list().unwrap().iter().map(|(height, _)| height.0).collect()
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

#[test]
fn a_source_stops_offering_a_damaged_snapshot() {
    let snapshots = take_four(35, true);
    let hash = snapshots.offer(Height(4)).unwrap().unwrap().manifest.chunks[1];
    let serve = |hash| snapshots.serve_chunk(holds::Receiver::Peer, Height(4), 1, hash).unwrap();
    assert_eq!(
        (serve(Hash::default()), heights(&snapshots)),
        (None, vec![3, 4]),
        "another hash shows nothing"
    );
    assert!(serve(hash).is_some());
    snapshots.keep_chunk(Height(4), 1, b"damaged").unwrap();
    assert_eq!((serve(hash), heights(&snapshots), snapshots.newest()), (None, vec![3], Some(Height(3))));
}

/// Adds a complete snapshot without chunks.
fn adopt(snapshots: &Snapshots, height: u64) {
    let manifest = Manifest {
        genesis: Hash::default(),
        height: Height(height),
        hash: Hash::default(),
        root: EnginePosition::default().root,
        chunks: vec![],
        bytes: 0,
        records: 0,
    };
    snapshots.adopt(&Offer { manifest, next: SignedHeader::default() }).unwrap();
}

#[test]
fn a_transfer_holds_its_snapshot_through_a_restart() {
    let files = Arc::new(MemoryFiles::default());
    let open = || Snapshots::open(files.clone(), Hash::default(), 1).unwrap();
    let snapshots = open();
    adopt(&snapshots, 1);
    for height in [1, 7] {
        assert_eq!(
            snapshots.serve_chunk(holds::Receiver::Peer, Height(height), u32::MAX, Hash::default()).unwrap(),
            None
        );
    }
    assert_eq!(snapshots.held_by_transfers(), [Height(1)]);
    adopt(&snapshots, 2);
    snapshots.serve_chunk(holds::Receiver::Peer, Height(2), 0, Hash::default()).unwrap();

    let snapshots = open();
    (3..=4).for_each(|height| adopt(&snapshots, height));
    assert_eq!(heights(&snapshots), [1, 2, 4]);
    let offers = snapshots.serve_offers(Height(0), 2).unwrap();
    assert_eq!(offers.iter().map(|offer| offer.manifest.height.0).collect::<Vec<_>>(), [4, 1]);
    assert_eq!(snapshots.make_room().unwrap(), Some(Height(1)), "a full disk ends the hold");
    snapshots.serve_chunk(holds::Receiver::Peer, Height(4), 0, Hash::default()).unwrap();

    let second = std::time::Duration::from_secs(1);
    let ended = snapshots.advance_transfers(second * 60, second);
    assert_eq!(ended, [Height(2), Height(4)]);
    snapshots.release(&ended).unwrap();
    assert_eq!(heights(&snapshots), [4]);
    assert_eq!(open().held_by_transfers(), []);
}

#[test]
fn a_snapshot_stays_until_its_last_upload_ends() {
    let snapshots = Snapshots::open(Arc::new(MemoryFiles::default()), Hash::default(), 1).unwrap();
    adopt(&snapshots, 1);
    let upload = snapshots.hold_for_upload(Height(1));
    drop(snapshots.hold_for_upload(Height(1)));
    (2..=3).for_each(|height| adopt(&snapshots, height));
    assert_eq!(heights(&snapshots), [1, 3]);
    assert_eq!(snapshots.held_by_transfers(), [], "an upload holds no blocks");
    drop(upload);
    adopt(&snapshots, 4);
    assert_eq!(heights(&snapshots), [4]);
}

#[test]
fn a_full_disk_first_takes_the_snapshots_that_nobody_copies() {
    let snapshots = Snapshots::open(Arc::new(MemoryFiles::default()), Hash::default(), 4).unwrap();
    (1..=4).for_each(|height| adopt(&snapshots, height));
    let _upload = snapshots.hold_for_upload(Height(1));
    snapshots.serve_chunk(holds::Receiver::Peer, Height(2), 0, Hash::default()).unwrap();
    let removed: Vec<_> = std::iter::from_fn(|| snapshots.make_room().unwrap()).collect();
    assert_eq!(removed, [3, 1, 2, 4].map(Height));
}

#[test]
fn a_download_stays_until_a_later_snapshot_is_complete() {
    let snapshots = Snapshots::open(Arc::new(MemoryFiles::default()), Hash::default(), 2).unwrap();
    snapshots.keep_chunk(Height(5), 0, b"chunk").unwrap();
    adopt(&snapshots, 4);
    snapshots.remove_download(Height(4)).unwrap();
    assert_eq!((heights(&snapshots), snapshots.begun().unwrap()), (vec![4], vec![Height(5)]));
    adopt(&snapshots, 6);
    assert_eq!(snapshots.begun().unwrap(), []);
}

fn offered(snapshots: &Snapshots) -> Vec<u64> {
    snapshots.offers(Height(0)).unwrap().iter().map(|offer| offer.manifest.height.0).collect()
}

#[test]
fn a_damaged_snapshot_hides_no_other_and_replaces_none() {
    for name in [MANIFEST, NEXT] {
        for (damaged, intact) in [(1, 2), (2, 1)] {
            let files = Arc::new(MemoryFiles::default());
            let open = || Snapshots::open(files.clone(), Hash::default(), 2).unwrap();
            let running = open();
            (1..=2).for_each(|height| adopt(&running, height));
            files.write(Height(damaged), name, b"x").unwrap();
            for snapshots in [&running, &open()] {
                assert_eq!((offered(snapshots), snapshots.newest()), (vec![intact], Some(Height(intact))));
                let listed = snapshots.list().unwrap().into_iter();
                let readable: Vec<_> = listed.map(|(_, stored)| stored.is_ok()).collect();
                assert_eq!(readable, [intact == 1, intact == 2]);
            }
            adopt(&running, 3);
            assert_eq!(heights(&running), [intact, 3], "{name} of {damaged}");
        }
    }
}

#[test]
fn a_folder_that_cannot_be_read_or_removed_blocks_nothing() {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("2"), "a file in place of a folder").unwrap();
    let snapshots = Snapshots::open(Arc::new(Directory::new(root.path(), 0)), Hash::default(), 2).unwrap();
    for height in [1, 3, 4] {
        adopt(&snapshots, height);
    }
    snapshots.keep_chunk(Height(5), 0, b"chunk").unwrap();
    assert_eq!((offered(&snapshots), snapshots.begun().unwrap()), (vec![4, 3], vec![Height(5)]));
    assert_eq!(snapshots.make_room().unwrap(), Some(Height(3)));
}
