//! Tests the format of trie checkpoints, and their relation to snapshots. The simulation tests their proofs.

use std::ops::Bound;

use baton_storage::{Backend, Batch, Direction, Family};

use super::*;
use crate::state::checkpoints::{self, Writer};
use crate::state::tables::{self, UndoRecord};

const ENABLED: Option<checkpoints::Config> = Some(checkpoints::Config::keeping(0));

/// Returns the keys and values of all checkpoint records, in hex.
fn stored(backend: &dyn Backend) -> Vec<String> {
    let range = (Bound::Included(&[1_u8][..]), Bound::Unbounded);
    let found = backend.scan(Family::KvUndo, range, Direction::Forward, usize::MAX).unwrap();
    found.iter().map(|(key, value)| format!("{}={}", hex::encode(key), hex::encode(value))).collect()
}

#[test]
fn checkpoints_have_their_golden_bytes() {
    let backend = Rig::new().disk.attach();
    let key = tables::node_key(None, &Nibbles::from_nibbles([1_u8, 15]));
    let mut batch = Batch::default();
    batch.put(Family::KvTree, key.clone(), vec![0xaa]);
    backend.write(batch).unwrap();

    let mut block = records::block_record(&backend, 0).unwrap().unwrap();
    (block.header.number, block.hash) = (7, B256::repeat_byte(0xbb));
    let (mut batch, head) = (Batch::default(), records::head(&backend).unwrap().unwrap());
    batch.delete(Family::KvTree, key);
    batch.put(Family::KvUndo, 7_u64.to_be_bytes().to_vec(), tables::encode(&UndoRecord::default()));
    Writer::default().add_block(&backend, &mut batch, ENABLED, &block, &head).unwrap();
    backend.write(batch).unwrap();
    let coverage = format!("70=e30707a0{}", "bb".repeat(32));
    assert_eq!(
        stored(&backend),
        [
            "630000000000000007=",
            "6c0000000000000007=c48361010f",
            "6e61010fff0000000000000007=aa",
            coverage.as_str()
        ]
    );
}

#[test]
fn checkpoints_stay_out_of_a_snapshot_and_begin_at_it() {
    let [(_, plain, _), (rig, manifest, (store, engine))] = [None, ENABLED].map(|config| {
        let mut rig = Rig::new();
        rig.engine = rig.engine.with_checkpoints(config);
        rig.execute(vec![transfer(0, 0, 1, 1)]);
        let (manifest, taken) = from_snapshot(&mut rig.engine, &rig.disk);
        (rig, manifest, taken.unwrap())
    });
    assert_eq!(manifest.chunks, plain.chunks);
    let (backend, address) = (store.backend(), Key::of(1).address());
    let header = records::block_record(backend.as_ref(), 1).unwrap().unwrap().header;
    // Reverting a block would request memory.
    let prove = || state::proof::attempt(backend.as_ref(), &header, address, &[], &|_| false).unwrap().nodes;
    let before = prove();
    now(engine.with_checkpoints(ENABLED).execute_block(rig.block(vec![transfer(0, 1, 1, 1)]))).unwrap();
    assert_eq!(prove(), before);
}

#[test]
fn pruning_removes_checkpoints_without_a_new_block() {
    let mut rig = Rig::new();
    rig.engine = rig.engine.with_checkpoints(Some(checkpoints::Config { keep_blocks: 0, max_changes: 0 }));
    for _ in 0..300 {
        rig.execute(vec![]);
    }
    assert_eq!(stored(rig.engine.backend.as_ref())[0], format!("63{:016x}=", 1));
    now(rig.engine.set_final(Height(300))).unwrap();
    now(rig.engine.prune(Height(40))).unwrap();
    assert_eq!(
        stored(rig.engine.backend.as_ref())[0],
        format!("63{:016x}=", 42),
        "block 41 is the oldest checkpoint"
    );
}
