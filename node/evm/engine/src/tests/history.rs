//! Tests forged snapshots, and the verification and storage of fetched history.

use alloy_consensus::proofs::calculate_receipt_root;
use alloy_consensus::{Receipt, ReceiptEnvelope, TxType};
use baton_messages::history::{HistoryError, OldBlock};
use baton_messages::types::StateRoot;
use baton_ports::engine::ImportStep;
use baton_storage::{Backend, Direction, Family, Record};

use super::*;
use crate::embedded::history::WireRecord;
use crate::rules::fees::Parameters;
use crate::state::tables::{self, BlockRecord, Key as StoreKey, ReceiptRecord};

/// Length of the test chain. A snapshot holds its blocks from 5 on.
const BLOCKS: u64 = 260;

/// Returns a chain in which blocks 2, 100 and 259 execute two transactions, and skip one between them.
fn source() -> Rig {
    let mut rig = Rig::new();
    let mut nonce = 0;
    for number in 1..=BLOCKS {
        let mut txs = vec![];
        if [2, 100, 259].contains(&number) {
            txs = vec![transfer(0, nonce, 7, 1), transfer(2, 999, 7, 1), transfer(1, nonce, 7, 1)];
            nonce += 1;
        }
        rig.execute(txs);
    }
    rig
}

/// The records of a snapshot, for a test to forge.
#[derive(Clone)]
struct Snapshot(Vec<Record>);

impl Snapshot {
    fn of(rig: &mut Rig) -> Self {
        let (export, mut records) = (now(rig.engine.export_state()).unwrap(), vec![]);
        for range in export.ranges {
            let (family, to) = (range.family, range.to.unwrap());
            let bounds = (std::ops::Bound::Included(&range.from[..]), std::ops::Bound::Excluded(&to[..]));
            let found = rig.disk.attach().scan(family, bounds, Direction::Forward, usize::MAX).unwrap();
            records.extend(found.into_iter().map(|(key, value)| Record { family, key, value }));
        }
        Self([records, export.records].concat())
    }

    fn edit<T>(&mut self, key: StoreKey, change: impl FnOnce(&mut T))
    where
        T: alloy_rlp::Decodable + alloy_rlp::Encodable,
    {
        let record = self.0.iter_mut().find(|record| record.key == key.bytes()).unwrap();
        let mut value = tables::decode("a record", &record.value).unwrap();
        change(&mut value);
        record.value = tables::encode(&value);
    }

    /// Changes a header, and updates the hashes and base fees from there on, as a careful forger would.
    fn forge_header(&mut self, number: u64, change: impl FnOnce(&mut alloy_consensus::Header)) {
        self.edit(StoreKey::Block(number), |block: &mut BlockRecord| change(&mut block.header));
        let mut parent: Option<BlockRecord> = None;
        for number in number..=BLOCKS {
            self.edit(StoreKey::Block(number), |block: &mut BlockRecord| {
                if let Some(parent) = &parent {
                    block.header.parent_hash = parent.hash;
                    block.header.base_fee_per_gas = Some(chain().next_base_fee(&parent.header));
                }
                block.hash = block.header.hash_slow();
                parent = Some(block.clone());
            });
        }
    }

    /// Marks the first transaction of a block as failed. Returns the root of the forged receipts.
    fn forge_receipts(&mut self, number: u64) -> B256 {
        let mut root = B256::ZERO;
        self.edit(StoreKey::Receipts(number), |records: &mut Vec<ReceiptRecord>| {
            records[0].success = false;
            let receipt = |record: &ReceiptRecord| {
                let (status, cumulative_gas_used) = (record.success.into(), record.cumulative_gas_used);
                let receipt = Receipt { status, cumulative_gas_used, logs: record.logs.clone() };
                ReceiptEnvelope::from_typed(TxType::Eip1559, receipt.with_bloom())
            };
            root = calculate_receipt_root(&records.iter().map(receipt).collect::<Vec<_>>());
        });
        root
    }

    fn remove(&mut self, key: StoreKey) {
        self.0.retain(|record| record.key != key.bytes());
    }

    /// Imports the records, and opens an engine on the result.
    fn import(self) -> Result<(Disk, Evm), EngineError> {
        self.import_into(chain())
    }

    fn import_into(self, chain: Arc<Chain>) -> Result<(Disk, Evm), EngineError> {
        let (mut importer, disk) = (Rig::of(chain), Disk::new());
        for step in [ImportStep::Begin, ImportStep::Records(self.0), ImportStep::Finish] {
            now(importer.engine.import_state(&disk.attach(), step))?;
        }
        let engine = Evm::open(Arc::new(disk.attach()), importer.shared, Config::default()).unwrap();
        Ok((disk, engine))
    }
}

#[test]
fn a_forged_snapshot_is_refused() {
    type Forge = fn(&mut Snapshot);
    let cases: [(&str, Forge); 9] = [
        ("block 100: its receipts do not match the receipts root", |snapshot| {
            snapshot.forge_receipts(100);
        }),
        ("the state records another parent", |snapshot| {
            let root = snapshot.forge_receipts(259);
            snapshot.forge_header(259, |header| header.receipts_root = root);
        }),
        ("block 260: the base fee does not follow", |snapshot| {
            snapshot.forge_header(BLOCKS, |header| header.base_fee_per_gas = Some(1_000));
        }),
        ("the state records another parent", |snapshot| {
            snapshot.forge_header(5, |header| header.base_fee_per_gas = Some(1_000));
        }),
        ("a header field differs", |snapshot| snapshot.forge_header(BLOCKS, |header| header.gas_limit += 1)),
        ("the timestamp decreases", |snapshot| snapshot.forge_header(BLOCKS, |header| header.timestamp -= 9)),
        ("`BLOCKHASH` needs", |snapshot| {
            snapshot.remove(StoreKey::Block(5));
            snapshot.remove(StoreKey::Receipts(5));
        }),
        ("its receipts are missing", |snapshot| snapshot.remove(StoreKey::Receipts(BLOCKS))),
        ("out of order", |snapshot| {
            let account = snapshot.0.iter().find(|record| record.key[0] == b'a').unwrap().clone();
            snapshot.0.push(account);
        }),
    ];
    let honest = Snapshot::of(&mut source());
    for (reason, forge) in cases {
        let mut snapshot = honest.clone();
        forge(&mut snapshot);
        let refused = snapshot.import().err();
        assert!(
            matches!(&refused, Some(EngineError::Corrupt(why)) if why.contains(reason)),
            "{reason}: {refused:?}"
        );
    }
    assert!(honest.import().is_ok());
}

/// Returns the blocks from `from` down to `down_to`, with the records that `rig` serves.
fn served(rig: &Rig, from: u64, down_to: u64) -> Vec<OldBlock> {
    let (history, backend) = (rig.engine.history().unwrap(), rig.disk.attach());
    let old = |number: u64| {
        let root = records::block_record(&backend, number).unwrap().unwrap().header.state_root;
        let block = Arc::clone(&rig.blocks[usize::try_from(number).unwrap() - 1]);
        OldBlock {
            block,
            root: Some(records::root(root)),
            record: history.record(Height(number)).unwrap().unwrap(),
        }
    };
    (down_to..=from).rev().map(old).collect()
}

fn fill(engine: &mut Evm, blocks: &[OldBlock]) -> Result<u64, HistoryError> {
    let history = engine.history().unwrap();
    now(engine.store_history(history.verify(blocks)?))?;
    Ok(history.range()?.first.0)
}

/// Returns all block records, receipts and hash indexes.
fn records(disk: &Disk) -> Vec<(Bytes, Bytes)> {
    let all = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
    let all = disk.attach().scan(Family::KvState, all, Direction::Forward, usize::MAX).unwrap();
    all.into_iter().filter(|(key, _)| b"brnt".contains(&key[0])).collect()
}

#[test]
fn the_backfill_yields_the_records_of_an_executing_node() {
    let mut rig = source();
    let mut snapshot = Snapshot::of(&mut rig);
    // No header commits to these fields, so the import cannot detect the forgery.
    snapshot.edit(StoreKey::Block(100), |block: &mut BlockRecord| {
        (block.txs[0], block.senders[1], block.size) = (B256::ZERO, Address::ZERO, 1);
    });
    let (disk, mut engine) = snapshot.import().unwrap();
    let range = engine.history().unwrap().range().unwrap();
    assert_eq!([range.stored, range.first, range.last], [5, 261, 260].map(Height));

    assert_eq!(fill(&mut engine, &served(&rig, 200, 150)), Ok(261), "they do not adjoin the verified ones");
    assert_eq!(fill(&mut engine, &served(&rig, BLOCKS, 4)), Ok(4));
    assert_eq!(fill(&mut engine, &served(&rig, BLOCKS, 4)), Ok(4), "a duplicate has no effect");
    let (_, mut restarted) = open(&disk, Config::default());
    assert_eq!(fill(&mut restarted, &served(&rig, 3, 1)), Ok(1));
    assert_eq!(records(&disk), records(&rig.disk));
    assert_eq!(crate::state::records::first_verified(&disk.attach()), Ok(None));
}

#[test]
fn snapshots_and_history_follow_the_extensions() {
    use crate::fixtures::extensions::{SINK, batch, extended, pay, unsigned};
    let from = |height: u64| {
        extended(
            serde_json::json!({ "activationHeight": height, "baseFeeSink": SINK, "baseFeeElasticityMultiplier": 9_000 }),
        )
    };
    let mut rig = Rig::of(from(3));
    // The first two blocks skip their transaction.
    for nonce in [0, 0, 0, 1, 2] {
        rig.execute(vec![batch(0, Some(1), unsigned(nonce, &[pay(1), pay(2)]))]);
    }
    assert_eq!(rig.balance(crate::fixtures::extensions::PAYEE), U256::from(9));
    let snapshot = Snapshot::of(&mut rig);
    for other in [2, 4, 9] {
        assert!(matches!(snapshot.clone().import_into(from(other)), Err(EngineError::Corrupt(_))));
    }
    let (disk, mut engine) = snapshot.import_into(from(3)).unwrap();
    assert_eq!(fill(&mut engine, &served(&rig, 5, 1)), Ok(1));
    assert_eq!(records(&disk), records(&rig.disk));
}

#[test]
fn snapshots_and_history_follow_an_admins_changes() {
    use crate::fixtures::extensions::{MINIMUM, SINK, extended, owned_by, set, single};
    let chain = extended(owned_by(Key::of(0).address()));
    let new =
        Parameters { gas_limit: 9_000_000, min_base_fee: 2 * MINIMUM, gas_per_byte: 7, fee_recipient: SINK };
    let mut rig = Rig::of(Arc::clone(&chain));
    for txs in [vec![], vec![single(0, 0, set(new.into()))], vec![], vec![]] {
        rig.execute(txs);
    }
    let snapshot = Snapshot::of(&mut rig);
    type Forge = fn(&mut alloy_consensus::Header);
    let cases: [(&str, Forge); 5] = [
        ("does not follow from the parent", |header| header.gas_limit += 1),
        ("does not follow from the parent", |header| header.beneficiary = Address::ZERO),
        ("does not follow from the parent", |header| header.base_fee_per_gas = Some(MINIMUM)),
        ("it announces no valid parameters", |header| header.extra_data.clear()),
        ("the state has other parameters", |header| {
            header.extra_data = [&header.extra_data[..31], &[0]].concat().into()
        }),
    ];
    for (reason, forge) in cases {
        let mut forged = snapshot.clone();
        forged.edit(StoreKey::Block(4), |block: &mut BlockRecord| {
            forge(&mut block.header);
            block.hash = block.header.hash_slow();
        });
        let error = forged.import_into(Arc::clone(&chain)).err().unwrap().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
    let (disk, mut engine) = snapshot.import_into(chain).unwrap();
    assert_eq!(fill(&mut engine, &served(&rig, 4, 1)), Ok(1));
    let executed = rig.execute(vec![single(1, 0, crate::fixtures::extensions::pay(1))]);
    assert_eq!(now(engine.execute_block(Arc::clone(&rig.blocks[4]))), Ok(executed));
    assert_eq!(records(&disk), records(&rig.disk));
}

#[test]
fn snapshots_and_history_cross_amsterdam() {
    use crate::fixtures::extensions::{CLEARS_SLOT, amsterdam, call, create, pay, single};
    // Block 4 is the first of its second.
    let from = |time| amsterdam(serde_json::Value::Null, time);
    let chain = from(1_700_000_001);
    let mut rig = Rig::of(Arc::clone(&chain));
    // The receipts of block 4 have less gas than its header, and those of block 6 more.
    for (nonce, call) in
        (0..).zip([create(9), create(9), create(9), call(CLEARS_SLOT, 0, []), create(9), pay(1)])
    {
        rig.execute(vec![single(0, nonce, call)]);
    }
    let snapshot = Snapshot::of(&mut rig);
    for other in [1_700_000_000, 1_700_000_002] {
        assert!(matches!(snapshot.clone().import_into(from(other)), Err(EngineError::Corrupt(_))));
    }
    type Forge = fn(&mut alloy_consensus::Header);
    let cases: [(&str, Forge); 4] = [
        ("a header field differs", |header| header.slot_number = Some(7)),
        ("a header field differs", |header| {
            (header.block_access_list_hash, header.slot_number) = (None, None)
        }),
        ("do not match the gas used", |header| header.gas_used /= 2),
        ("do not match the gas used", |header| header.gas_used *= 2),
    ];
    for (reason, forge) in cases {
        let mut forged = snapshot.clone();
        forged.edit(StoreKey::Block(6), |block: &mut BlockRecord| {
            forge(&mut block.header);
            block.hash = block.header.hash_slow();
        });
        let error = forged.import_into(Arc::clone(&chain)).err().unwrap().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
    let (disk, mut engine) = snapshot.import_into(chain).unwrap();
    assert_eq!(fill(&mut engine, &served(&rig, 6, 1)), Ok(1));
    let executed = rig.execute(vec![single(1, 0, pay(1))]);
    assert_eq!(now(engine.execute_block(Arc::clone(&rig.blocks[6]))), Ok(executed));
    assert_eq!(records(&disk), records(&rig.disk));
}

#[test]
fn forged_history_is_refused() {
    fn edit(old: &mut OldBlock, change: impl FnOnce(&mut WireRecord)) {
        let mut record = tables::decode("a record", &old.record).unwrap();
        change(&mut record);
        old.record = tables::encode(&record);
    }
    type Forge = fn(&mut OldBlock);
    let cases: [(&str, Forge); 8] = [
        ("is invalid: it is malformed", |old| old.record.truncate(9)),
        ("is not an ancestor", |old| edit(old, |record| record.header.base_fee_per_gas = Some(1))),
        ("is invalid: its transactions do not match", |old| edit(old, |record| record.included = vec![0, 1])),
        ("is invalid: its transactions are out", |old| edit(old, |record| record.included = vec![2, 0])),
        ("is invalid: it lists a transaction", |old| edit(old, |record| record.included = vec![0, 3])),
        ("is invalid: its receipts do not match", |old| {
            edit(old, |record| {
                let mut receipts: Vec<ReceiptRecord> = tables::decode("receipts", &record.receipts).unwrap();
                receipts[1].logs.push(alloy_primitives::Log::default());
                record.receipts = tables::encode(&receipts).into();
            });
        }),
        ("contradicts the chain: it has another state root", |old| old.root = Some(StateRoot(Bytes::new()))),
        ("contradicts the chain: it has another timestamp", |old| {
            let header = Header { time: Timestamp(u64::MAX), ..old.block.header().clone() };
            old.block = Block::shared(header, old.block.data().clone());
        }),
    ];
    let mut rig = source();
    let (_, mut engine) = Snapshot::of(&mut rig).import().unwrap();
    assert_eq!(fill(&mut engine, &served(&rig, BLOCKS, 5)), Ok(5));
    for (reason, forge) in cases {
        let mut blocks = served(&rig, 4, 1);
        forge(&mut blocks[2]);
        let refused = fill(&mut engine, &blocks).unwrap_err().to_string();
        assert!(refused.contains("block 2") && refused.contains(reason), "{reason}: {refused}");
    }
    assert_eq!(fill(&mut engine, &served(&rig, 4, 1)), Ok(1));
}

/// These bytes are sent between nodes.
#[test]
fn the_encoding_of_a_history_record_is_stable() {
    let header = alloy_consensus::Header::default();
    let receipt = ReceiptRecord { kind: 2, success: true, cumulative_gas_used: 21_000, logs: vec![] };
    let receipts = tables::encode(&vec![receipt]).into();
    let record = WireRecord { header: header.clone(), included: vec![1], receipts };
    let golden = format!("f901fb{}c10188c7c60201825208c0", hex::encode(alloy_rlp::encode(header)));
    assert_eq!(hex::encode(tables::encode(&record)), golden);
}

#[test]
fn the_first_differing_receipt_is_described() {
    let mut rig = Rig::new();
    rig.execute(vec![transfer(0, 0, 7, 1), transfer(2, 999, 7, 1), transfer(1, 0, 7, 1)]);
    let OldBlock { block, record, .. } = served(&rig, 1, 1).remove(0);
    let history = rig.engine.history().unwrap();
    let describe = |change: fn(&mut Vec<u64>, &mut Vec<ReceiptRecord>)| {
        let mut other: WireRecord = tables::decode("a record", &record).unwrap();
        let mut receipts = tables::decode("receipts", &other.receipts).unwrap();
        change(&mut other.included, &mut receipts);
        other.receipts = tables::encode(&receipts).into();
        history.describe_difference(&block, &record, &tables::encode(&other)).unwrap()
    };
    let hash = alloy_primitives::keccak256(&block.txs()[2].0);
    let here = format!("transaction 2 ({hash}) succeeded with 21000 gas and 0 logs here; it");

    assert_eq!(describe(|_, _| {}), "all 2 receipts are equal");
    assert_eq!(
        describe(|_, receipts| receipts[1].success = false),
        format!("{here} failed with 21000 gas and 0 logs there")
    );
    assert_eq!(describe(|included, _| included.truncate(1)), format!("{here} was skipped there"));
    let executed_there = describe(|included, _| included[1] = 1);
    assert!(executed_there.starts_with("transaction 1 ") && executed_there.contains("was skipped here"));
    let large_log = describe(|_, receipts| {
        let data = vec![0xab; 100_000].into();
        receipts[1].logs.push(alloy_primitives::Log::new_unchecked(Address::ZERO, vec![B256::ZERO; 4], data));
    });
    assert!(large_log.contains("100000 bytes from 0xabab") && large_log.len() < 1_024, "{large_log}");
    assert_eq!(history.describe_difference(&block, &record, b"malformed"), None);
}
