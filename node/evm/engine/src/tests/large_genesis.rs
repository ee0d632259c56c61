//! Tests a genesis whose accounts are released, and written as table files.

use std::path::{Path, PathBuf};

use baton_ports::engine::ImportStep;
use baton_storage::{Backend, Direction, OpenOptions, Record};
use serde_json::{Value, json};

use super::*;

const TOKEN: Address = Address::repeat_byte(0x22);

/// Writes a file with 6 000 plain accounts and a contract with 5 000 slots, of which one is zero.
fn large(directory: &Path) -> (PathBuf, Chain) {
    let fund = |number: u64| Fund {
        address: Address::from_word(keccak256(number.to_be_bytes())),
        balance: U256::from(number),
    };
    let funds: Vec<Fund> = (1..=6_000).map(fund).collect();
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN, &funds)).unwrap();
    let slot = |number: u64| (format!("0x{number:064x}"), json!(format!("0x{number:064x}")));
    let storage: serde_json::Map<String, Value> = (0..5_000).map(slot).collect();
    file["alloc"][TOKEN.to_string()] =
        json!({ "balance": "0x0", "nonce": "0x7", "code": "0x5f00", "storage": storage });
    let path = directory.join("eth-genesis.json");
    std::fs::write(&path, file.to_string()).unwrap();
    (path, Chain::read(&file.to_string()).unwrap())
}

fn engine(backend: Arc<dyn Backend>, chain: Chain) -> Evm {
    Evm::open(backend, EvmHandle::new(Arc::new(chain)), Config::default()).unwrap()
}

fn init() -> InitChain {
    InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() }
}

#[test]
fn released_accounts_leave_only_what_lookups_need() {
    let directory = tempfile::tempdir().unwrap();
    let (path, whole) = large(directory.path());
    let released = whole.clone().release_accounts(&path);
    assert!(released.genesis().alloc.keys().eq([&alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS]));
    for chain in [&whole, &released] {
        assert_eq!((chain.first_nonce(TOKEN), chain.first_nonce(Address::ZERO)), (7, 0));
        assert_eq!(chain.first_code_hash(TOKEN), Some(keccak256([0x5f, 0])));
        assert_eq!(chain.first_code_hash(Address::ZERO), None);
    }
    let small = chain();
    assert_eq!(Chain::clone(&small).release_accounts(&path).genesis(), small.genesis());
}

#[test]
fn a_large_genesis_yields_the_same_chain_on_every_path() {
    let directory = tempfile::tempdir().unwrap();
    let (path, whole) = large(directory.path());
    let released = whole.clone().release_accounts(&path);
    let options =
        OpenOptions { path: directory.path().join("store"), ..baton_storage::memory::options("evm") };
    let store = Store::create(options, uuid::Uuid::nil()).unwrap();
    let mut rig = Rig::of(Arc::new(whole));
    let executed = rig.execute(vec![]);
    let backends: [Arc<dyn Backend>; 2] = [store.backend(), Arc::new(Disk::new().attach())];
    for backend in backends {
        let mut engine = engine(Arc::clone(&backend), released.clone());
        let root = now(engine.init_chain(init())).unwrap();
        assert_eq!(records::block_record(&*backend, 0), records::block_record(&rig.disk.attach(), 0));
        assert_eq!(now(engine.execute_block(Arc::clone(&rig.blocks[0]))).unwrap(), executed);
        assert_eq!(now(engine.rollback(Height(0))).unwrap().root, root);
        assert_eq!(state::slot(&*backend, TOKEN, U256::from(9)), Ok(U256::from(9)));
    }
    assert!(state::undo(&*store.backend(), 0).is_err(), "only a single batch has an undo log");

    // An engine without a state computes block 0 for a snapshot.
    let (export, mut all) = (now(rig.engine.export_state()).unwrap(), vec![]);
    for range in export.ranges {
        let found = rig.disk.attach().scan(range.family, range.bounds(), Direction::Forward, usize::MAX);
        all.extend(found.unwrap().into_iter().map(|(key, value)| Record {
            family: range.family,
            key,
            value,
        }));
    }
    all.extend(export.records);
    let (mut empty, staged) = (engine(Arc::new(Disk::new().attach()), released), Disk::new().attach());
    for step in [ImportStep::Begin, ImportStep::Records(all), ImportStep::Finish] {
        now(empty.import_state(&staged, step)).unwrap();
    }
    assert_eq!(records::block_record(&staged, 0), records::block_record(&rig.disk.attach(), 0));
}

#[test]
fn a_file_that_changed_since_the_start_begins_no_chain() {
    let directory = tempfile::tempdir().unwrap();
    let (path, whole) = large(directory.path());
    let mut engine = engine(Arc::new(Disk::new().attach()), whole.release_accounts(&path));
    std::fs::write(&path, genesis::new(CHAIN, &[])).unwrap();
    let refused = now(engine.init_chain(init()));
    assert!(matches!(&refused, Err(EngineError::Unavailable(why)) if why.contains("changed")), "{refused:?}");
}
