//! Tests the format of trie checkpoints, and their relation to snapshots. The simulation tests their proofs.

use std::ops::Bound;

use baton_storage::memory::{Effect, EffectOutcome};
use baton_storage::{Backend, Batch, Direction, Family, StoreError};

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

/// Makes every block a checkpoint.
const EVERY_BLOCK: Option<checkpoints::Config> = Some(checkpoints::Config { keep_blocks: 0, max_changes: 0 });

/// Stores its input's third word in each slot from the first word up to the second.
const RANGE_WRITER: &[u8] = &hex!("5f35" "5b" "604035" "8155" "600101" "80602035" "11" "600257" "00");

fn tree(backend: &dyn Backend) -> BTreeMap<Bytes, Bytes> {
    let all = (Bound::Unbounded, Bound::Unbounded);
    backend.scan(Family::KvTree, all, Direction::Forward, usize::MAX).unwrap().into_iter().collect()
}

impl Rig {
    /// Returns an engine whose durable state has 1 000 slots, so that some nodes are too deep to stay in memory.
    fn with_slots() -> Self {
        let mut rig = Self::new();
        let deploy = TxEip1559 { gas_limit: 300_000, max_fee_per_gas: FEE, ..TxEip1559::default() };
        rig.execute(vec![sign(0, TxEip1559 { to: TxKind::Create, input: creation(RANGE_WRITER), ..deploy })]);
        for first in [0, 500] {
            rig.execute(vec![rig.write_slots(first, 500, 1)]);
        }
        rig.disk.attach().sync().unwrap();
        rig.restart_with_checkpoints();
        rig
    }

    fn restart_with_checkpoints(&mut self) {
        let (shared, engine) = open(&self.disk, Config::default());
        self.shared = shared;
        self.engine = engine.with_checkpoints(EVERY_BLOCK);
    }

    fn write_slots(&self, first: u64, count: u64, value: u64) -> Tx {
        let sender = Key::of(0).address();
        let nonce = state::account(&self.disk.attach(), sender).unwrap().unwrap().nonce;
        let input = [first, first + count, value].map(|word| U256::from(word).to_be_bytes::<32>()).concat();
        let tx = TxEip1559 { nonce, gas_limit: 12_000_000, max_fee_per_gas: FEE, ..TxEip1559::default() };
        sign(0, TxEip1559 { to: TxKind::Call(sender.create(0)), input: input.into(), ..tx })
    }
}

#[test]
fn a_checkpoint_does_not_read_the_nodes_that_its_block_has_read() {
    let mut rig = Rig::with_slots();
    let (backend, txs) = (rig.disk.attach(), vec![rig.write_slots(0, 300, 2)]);
    rig.build_freely(&[], &txs);
    now(rig.engine.finish_build());
    for key in tree(&backend).into_keys() {
        rig.disk.damage_record(Family::KvTree, key);
    }
    rig.execute(txs);
    assert_eq!(rig.disk.damage_seen(), 0);
    assert!(stored(&backend).len() > 300);
}

#[test]
fn a_checkpoint_saves_the_stored_nodes_after_any_history() {
    for seed in 0..6_u8 {
        let mut rig = Rig::with_slots();
        for step in 0..30_u8 {
            let random = keccak256([seed, step]).0.map(u64::from);
            // A third of the writes are zeros, which remove slots.
            let draw = |rig: &Rig, at: usize| {
                vec![rig.write_slots(random[at] * 4, 1 + random[at + 1], random[at + 2] % 3)]
            };
            let (txs, backend) = (draw(&rig, 8), rig.disk.attach());
            if random[0] < 128 {
                let built = draw(&rig, if random[0] < 64 { 8 } else { 12 });
                rig.build_freely(&[], &built);
                now(rig.engine.finish_build());
            }
            match random[1] % 8 {
                0 => {
                    rig.disk.crash(Keep::Torn(rig.disk.unsynced() / 2));
                    rig.restart_with_checkpoints();
                }
                1 => {
                    let height = (rig.blocks.len() as u64 - 2).max(3);
                    now(rig.engine.rollback(Height(height))).unwrap();
                }
                2 => {
                    let failing = if random[2] < 128 { Effect::BeforeWrite } else { Effect::AfterWrite };
                    rig.disk.set_hook(Some(Arc::new(move |effect: Effect| {
                        if effect == failing {
                            EffectOutcome::Fail(StoreError::Io("scripted".into()))
                        } else {
                            EffectOutcome::Continue
                        }
                    })));
                    let block = rig.block(txs);
                    now(rig.engine.execute_block(block)).unwrap_err();
                    rig.disk.set_hook(None);
                }
                _ => {
                    let before = tree(&backend);
                    let Executed { height, results, .. } = rig.execute(txs);
                    assert!(matches!(results[..], [TxResult::Applied(_)]), "seed {seed}, step {step}");
                    let after = tree(&backend);
                    for key in before.keys().chain(after.keys()) {
                        let saved =
                            backend.get(Family::KvUndo, &checkpoints::saved_key(key, height.0)).unwrap();
                        let node = saved.as_ref().or(after.get(key).filter(|_| before.contains_key(key)));
                        assert_eq!(node, before.get(key), "seed {seed}, step {step}");
                    }
                }
            }
            // Only the number of blocks matters.
            let number = usize::try_from(rig.engine.at().unwrap().head.number).unwrap();
            rig.blocks.resize(number, Arc::clone(&rig.blocks[0]));
        }
        // Each step of a rollback checks the stored tries against a state root.
        now(rig.engine.rollback(Height(0))).unwrap();
    }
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
    Writer::default()
        .add_block(&backend, &mut batch, ENABLED, &block, &head, state::ReadNodes::default())
        .unwrap();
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
