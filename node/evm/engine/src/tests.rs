//! Tests the built-in EVM engine on an in-memory disk that simulates crashes.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_consensus::{TxEip1559, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_evm::eth::eip6110::DepositEvent;
use alloy_primitives::{Address, B256, TxKind, U256, hex, keccak256};
use alloy_sol_types::SolEvent;
use alloy_trie::Nibbles;
use alloy_trie::proof::verify_proof;
use baton_messages::chain::{Block, Data, Header, Metadata};
use baton_messages::engine::{EngineError, Executed, FilterStatus, FilterTxs, InitChain, TxResult};
use baton_messages::snapshot::{ImportError, Manifest};
use baton_messages::types::{Hash, Height, Timestamp, Tx};
use baton_ports::engine::{Execution, Importer};
use baton_storage::memory::{Disk, Keep};
use baton_storage::snapshots::MemoryFiles;
use baton_storage::{Completion, Snapshots, Store};
use bytes::Bytes;

use crate::dev::blocks::{CALLER, WRITER, creation};
use crate::dev::{Key, evnode};
use crate::fixtures::extensions::FEE;
use crate::rules::genesis::{self, Fund};
use crate::rules::tx::Refusal;
use crate::state::{self, records};
use crate::{Chain, Config, Evm, EvmHandle};

mod building;
mod caching;
mod checkpoints;
mod ethereum;
mod extensions;
mod history;
mod large_genesis;
mod repair;

const CHAIN: u64 = 1234;
const ETHER: u128 = 1_000_000_000_000_000_000;

/// An engine whose genesis funds ten accounts with 100 ether each.
struct Rig {
    disk: Disk,
    shared: EvmHandle,
    engine: Evm,
    blocks: Vec<Arc<Block>>,
}

fn chain() -> Arc<Chain> {
    let funds: Vec<Fund> = (0..10)
        .map(|number| Fund { address: Key::of(number).address(), balance: U256::from(100 * ETHER) })
        .collect();
    Arc::new(Chain::read(&genesis::new(CHAIN, &funds)).unwrap())
}

fn open(disk: &Disk, config: Config) -> (EvmHandle, Evm) {
    let shared = EvmHandle::new(chain());
    let engine = Evm::open(Arc::new(disk.attach()), shared.clone(), config).unwrap();
    (shared, engine)
}

/// Runs a future that completes without waiting.
fn now<T>(future: impl Future<Output = T>) -> T {
    futures::executor::block_on(future)
}

impl Rig {
    fn new() -> Self {
        Self::with(Config::default())
    }

    fn with(config: Config) -> Self {
        let disk = Disk::new();
        let (shared, engine) = open(&disk, config);
        let mut rig = Self { disk, shared, engine, blocks: vec![] };
        rig.begin();
        rig
    }

    fn begin(&mut self) {
        let genesis =
            InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() };
        now(self.engine.init_chain(genesis)).unwrap();
    }

    fn block(&self, txs: Vec<Tx>) -> Arc<Block> {
        let height = Height(self.blocks.len() as u64 + 1);
        // Three blocks per second.
        let time = Timestamp(1_700_000_000_000_000_000 + height.0 * 333_333_333);
        let metadata = Metadata { height, time, ..Metadata::default() };
        let all: Vec<u8> = txs.iter().flat_map(|tx| tx.0.to_vec()).collect();
        let data_hash = Hash::of(&all).to_bytes();
        let validator_hash = self.shared.chain().rules().notice(height);
        let header = Header { height, time, data_hash, validator_hash, ..Header::default() };
        Block::shared(header, Data { metadata: Some(metadata), txs })
    }

    fn execute(&mut self, txs: Vec<Tx>) -> Executed {
        let block = self.block(txs);
        self.blocks.push(Arc::clone(&block));
        now(self.engine.execute_block(block)).unwrap()
    }

    fn hash(&self, number: u64) -> B256 {
        records::block_record(&self.disk.attach(), number).unwrap().expect("it was executed").hash
    }

    fn balance(&self, address: Address) -> U256 {
        state::account(&self.disk.attach(), address).unwrap().map_or(U256::ZERO, |account| account.balance)
    }

    fn filter(&mut self, txs: &[Tx]) -> Vec<FilterStatus> {
        now(self.engine.filter_txs(FilterTxs { txs: txs.to_vec(), max_bytes: 1 << 20, forced: 0 })).unwrap()
    }
}

fn transfer(from: u64, nonce: u64, to: u64, ether: u128) -> Tx {
    let to = Key::of(to).address();
    Tx(Key::of(from).transfer(CHAIN, nonce, to, U256::from(ether * ETHER), FEE).0)
}

fn sign(from: u64, tx: TxEip1559) -> Tx {
    Tx(Key::of(from).sign(TxEip1559 { chain_id: CHAIN, ..tx }).encoded_2718().into())
}

#[test]
fn a_transfer_moves_money_and_leaves_a_receipt() {
    let mut rig = Rig::new();
    let executed = rig.execute(vec![transfer(0, 0, 77, 3)]);
    assert_eq!(*executed.results, [TxResult::Applied(Bytes::new())]);
    assert_eq!(rig.balance(Key::of(77).address()), U256::from(3 * ETHER));
    let block = records::block_record(&rig.disk.attach(), 1).unwrap().unwrap();
    assert_eq!(&executed.root.0[..], block.header.state_root);
    assert_eq!((block.header.gas_used, block.txs.len()), (21_000, 1));
    // Re-executing the same block returns the same result. A different block at that height is rejected.
    let again = now(rig.engine.execute_block(Arc::clone(&rig.blocks[0]))).unwrap();
    assert_eq!((again.root, again.hash), (executed.root, executed.hash));
    let other = Rig::new().block(vec![transfer(1, 0, 2, 1)]);
    assert!(matches!(now(rig.engine.execute_block(other)), Err(EngineError::OtherBlock { .. })));
}

#[test]
fn transactions_that_cannot_run_leave_no_trace() {
    let bad = || {
        let foreign = Key::of(1).transfer(7, 0, Address::ZERO, U256::ZERO, FEE);
        vec![
            Tx(Bytes::new()),
            Tx(Bytes::from_static(b"hello=world")),
            transfer(1, 5, 2, 1),
            transfer(1, 0, 2, 1_000),
            Tx(foreign.0),
            sign(1, TxEip1559 { gas_limit: 20_999, max_fee_per_gas: FEE, ..TxEip1559::default() }),
            sign(1, TxEip1559 { gas_limit: 60_000_001, max_fee_per_gas: FEE, ..TxEip1559::default() }),
            sign(
                1,
                TxEip1559 {
                    gas_limit: 21_000,
                    max_fee_per_gas: u128::MAX,
                    max_priority_fee_per_gas: u128::MAX,
                    ..TxEip1559::default()
                },
            ),
            sign(1, TxEip1559 { gas_limit: 21_000, max_fee_per_gas: 1, ..TxEip1559::default() }),
        ]
    };
    let (mut with, mut without) = (Rig::new(), Rig::new());
    let good = || vec![transfer(0, 0, 3, 1), transfer(0, 1, 4, 1)];
    let mixed = [bad(), vec![good()[0].clone()], bad(), vec![good()[1].clone()], bad()].concat();
    let results = with.execute(mixed).results;
    without.execute(good());
    assert_eq!(results.iter().filter(|result| matches!(result, TxResult::Applied(_))).count(), 2);
    assert!(results.iter().all(|result| !matches!(result, TxResult::Skipped(why) if why.is_empty())));
    assert_eq!(with.hash(1), without.hash(1));
}

/// Since Prague, a malformed event from the deposit contract makes a block invalid. The engine must therefore
/// skip the transaction that emits such an event. This test's genesis names a faulty contract as the deposit
/// contract.
#[test]
fn a_malformed_deposit_event_skips_only_its_transaction() {
    let (fund, contract) =
        (Fund { address: Key::of(0).address(), balance: U256::from(ETHER) }, Address::repeat_byte(7));
    let mut genesis: serde_json::Value = serde_json::from_str(&genesis::new(CHAIN, &[fund])).unwrap();
    // This contract emits a deposit event without data.
    let code = [&[0x7f][..], &DepositEvent::SIGNATURE_HASH[..], &[0x60, 0, 0x60, 0, 0xa1]].concat();
    genesis["config"]["depositContractAddress"] = contract.to_string().into();
    genesis["alloc"][contract.to_string()] =
        serde_json::json!({ "balance": "0x0", "nonce": "0x1", "code": hex::encode_prefixed(code) });
    let (disk, shared) = (Disk::new(), EvmHandle::new(Arc::new(Chain::read(&genesis.to_string()).unwrap())));
    let engine = Evm::open(Arc::new(disk.attach()), shared.clone(), Config::default()).unwrap();
    let mut rig = Rig { disk, shared, engine, blocks: vec![] };
    rig.begin();
    let to = TxKind::Call(contract);
    let tx = TxEip1559 { gas_limit: 100_000, max_fee_per_gas: FEE, to, ..TxEip1559::default() };
    let results = rig.execute(vec![sign(0, tx), transfer(0, 0, 1, 0)]).results;
    assert!(
        matches!(&results[0], TxResult::Skipped(why) if *why == Refusal::Deposit.to_string()),
        "{results:?}"
    );
    assert!(matches!(results[1], TxResult::Applied(_)), "the nonce was not used: {results:?}");
}

/// Transfers and contract creations produce the same blocks after a rollback or a crash.
#[test]
fn replay_after_a_rollback_or_crash_gives_the_same_blocks() {
    let mut rig = Rig::new();
    let mut nonces = BTreeMap::<u64, u64>::new();
    for round in 0..30_u64 {
        let txs = (0..round % 4).map(|index| {
            let from = (round * 3 + index) % 10;
            let nonce = nonces.entry(from).or_default();
            *nonce += 1;
            match (round + index) % 3 {
                0 => sign(
                    from,
                    TxEip1559 {
                        nonce: *nonce - 1,
                        gas_limit: 500_000,
                        max_fee_per_gas: FEE,
                        to: TxKind::Create,
                        input: creation(CALLER),
                        ..TxEip1559::default()
                    },
                ),
                _ => transfer(from, *nonce - 1, 100 + round, 1),
            }
        });
        let txs = txs.collect();
        rig.execute(txs);
    }
    let hashes: Vec<B256> = (0..=30).map(|number| rig.hash(number)).collect();
    let roots: Vec<_> =
        (0..=30).map(|number| records::block_record(&rig.disk.attach(), number).unwrap()).collect();

    // Roll back to several heights and re-execute.
    for height in [29, 17, 0] {
        let position = now(rig.engine.rollback(Height(height))).unwrap();
        assert_eq!(&position.root.0[..], roots[height as usize].as_ref().unwrap().header.state_root);
        assert!(records::block_record(&rig.disk.attach(), height + 1).unwrap().is_none());
        for block in &rig.blocks[height as usize..] {
            now(rig.engine.execute_block(Arc::clone(block))).unwrap();
        }
        assert_eq!((0..=30).map(|number| rig.hash(number)).collect::<Vec<_>>(), hashes);
    }

    // A crash loses the results of the latest blocks, so these blocks are executed again.
    rig.disk.crash(Keep::None);
    let (shared, engine) = open(&rig.disk, Config::default());
    (rig.shared, rig.engine) = (shared, engine);
    rig.begin();
    let at = now(rig.engine.position()).unwrap().height;
    for block in &rig.blocks[at.0 as usize..] {
        now(rig.engine.execute_block(Arc::clone(block))).unwrap();
    }
    assert_eq!((0..=30).map(|number| rig.hash(number)).collect::<Vec<_>>(), hashes);

    // Proofs for past states verify against the headers of their blocks.
    for number in [0, 3, 12, 30] {
        let block = roots[number].as_ref().unwrap();
        let address = Key::of(3).address();
        let proof =
            crate::state::proof::attempt(&rig.disk.attach(), &block.header, address, &[U256::ZERO], &|_| {
                true
            })
            .unwrap();
        let nodes: Vec<alloy_primitives::Bytes> = proof.nodes.into_iter().map(Into::into).collect();
        let key = Nibbles::unpack(keccak256(address));
        verify_proof(block.header.state_root, key, Some(proof.account.leaf()), &nodes).unwrap();
    }
}

#[test]
fn old_states_are_pruned_only_after_they_are_final() {
    let mut rig = Rig::with(Config { keep_states: 5 });
    for nonce in 0..20 {
        rig.execute(vec![transfer(0, nonce, 50, 1)]);
    }
    assert_eq!(now(rig.engine.rollback(Height(0))).unwrap().height, Height(0), "nothing was final");
    for block in rig.blocks.clone() {
        now(rig.engine.execute_block(block)).unwrap();
    }
    now(rig.engine.set_final(Height(18))).unwrap();
    rig.execute(vec![]);
    let refused = now(rig.engine.rollback(Height(3)));
    assert_eq!(refused, Err(EngineError::CannotRollBack { asked: Height(3), oldest: Height(16) }));
    let account = state::account_at(&rig.disk.attach(), Key::of(50).address(), 17).unwrap();
    assert_eq!(account.unwrap().balance, U256::from(17 * ETHER));
}

#[test]
fn the_filter_orders_each_senders_transactions_by_nonce() {
    use FilterStatus::{At, Hold, Remove};
    let mut rig = Rig::new();
    rig.execute(vec![transfer(5, 0, 6, 1)]);
    let txs = [
        transfer(0, 1, 9, 1), // runs second
        transfer(1, 0, 9, 1),
        transfer(0, 0, 9, 1), // runs first
        transfer(0, 3, 9, 1), // nonce 2 is missing
        transfer(5, 0, 9, 1), // nonce already used
        transfer(2, 0, 9, 60),
        transfer(2, 1, 9, 60), // waits for funds
        Tx(Bytes::from_static(b"garbage")),
    ];
    assert_eq!(rig.filter(&txs), [At(2), At(1), At(0), Hold, Remove, At(5), Hold, Remove]);
}

#[test]
fn a_replacement_transaction_must_raise_both_fees_enough() {
    let mut rig = Rig::new();
    let paying = |fee| {
        let to = Key::of(9).address();
        Tx(Key::of(0).transfer(CHAIN, 0, to, U256::from(fee), fee).0)
    };
    let (cheap, hardly, better) = (paying(FEE), paying(FEE * 105 / 100), paying(FEE * 2));
    let judged = rig.filter(&[cheap.clone(), hardly.clone()]);
    assert_eq!(judged, [FilterStatus::At(0), FilterStatus::Remove], "a tenth more at least");
    let judged = rig.filter(&[cheap, better]);
    // `better` doubles the maximum fee but has the same priority fee. A replacement must raise both fees, so
    // `better` is removed.
    assert_eq!(judged, [FilterStatus::At(0), FilterStatus::Remove]);
    let legacy = |price| {
        let tx =
            TxLegacy { chain_id: Some(CHAIN), gas_price: price, gas_limit: 21_000, ..TxLegacy::default() };
        let tx = TxLegacy { to: TxKind::Call(Address::ZERO), ..tx };
        Tx(Key::of(1).sign(tx).encoded_2718().into())
    };
    let judged = rig.filter(&[legacy(FEE), legacy(FEE * 2)]);
    assert_eq!(judged, [FilterStatus::Remove, FilterStatus::At(1)]);
}

#[test]
fn a_store_of_another_chain_is_refused() {
    let rig = Rig::new();
    let other =
        EvmHandle::new(Arc::new(Chain::read(&genesis::new(CHAIN, &genesis::dev_accounts())).unwrap()));
    let refused = Evm::open(Arc::new(rig.disk.attach()), other, Config::default());
    assert!(matches!(refused, Err(crate::OpenError::OtherChain(_))));
}

#[test]
fn an_unsupported_genesis_setting_is_refused_by_field_name() {
    let good: serde_json::Value = serde_json::from_str(&genesis::new(CHAIN, &[])).unwrap();
    for (field, value) in [
        ("chainId", serde_json::json!(0)),
        ("londonBlock", serde_json::json!(7)),
        ("terminalTotalDifficulty", serde_json::json!(1)),
        ("cancunTime", serde_json::json!(99)),
        ("bogotaTime", serde_json::json!(99)),
    ] {
        let mut bad = good.clone();
        bad["config"][field] = value;
        bad["config"]["terminalTotalDifficultyPassed"] = (field != "terminalTotalDifficulty").into();
        let refused = Chain::read(&bad.to_string()).unwrap_err();
        assert!(
            matches!(&refused, crate::GenesisError::Refused { field: named, .. } if named.ends_with(field)),
            "{refused}"
        );
    }
    let mut bad = good.clone();
    bad["config"]["evolve"] = serde_json::json!({ "mintAdmin": "0x0" });
    let refused = Chain::read(&bad.to_string()).unwrap_err().to_string();
    assert!(refused.starts_with("config.evolve.mintAdmin: "), "{refused}");
    let mut bad = good.clone();
    bad["alloc"][Address::ZERO.to_string()] =
        serde_json::json!({ "balance": "0x1", "storage": { "0x01": "0x01" } });
    let refused = Chain::read(&bad.to_string()).unwrap_err();
    assert!(matches!(refused, crate::GenesisError::Refused { field: "alloc", .. }), "{refused}");
    bad["alloc"][Address::ZERO.to_string()]["nonce"] = "0x1".into();
    Chain::read(&bad.to_string()).unwrap();
    assert!(Chain::read("{}").is_err());
}

/// Checks block 0 against a recorded hash. The test `ev_nodes_genesis_makes_the_block_0_that_geth_makes`
/// checks the same genesis against a running geth.
#[test]
fn a_chain_begins_with_ev_nodes_own_genesis() {
    let shared = EvmHandle::new(Arc::new(Chain::read(&evnode::genesis()).unwrap()));
    let disk = Disk::new();
    let mut engine = Evm::open(Arc::new(disk.attach()), shared, Config::default()).unwrap();
    let (time, initial_height) = (Timestamp(0), Height(1));
    now(engine.init_chain(InitChain { time, initial_height, chain_id: "evolve".to_owned() })).unwrap();
    let first = records::block_record(&disk.attach(), 0).unwrap().unwrap();
    assert_eq!(first.hash.to_string(), evnode::GENESIS_HASH);
    // This genesis activates the Prague fork but lacks Prague's system contracts. Like ev-reth, the engine
    // still builds blocks.
    let header = Header { height: Height(1), time: Timestamp(1_000_000_000), ..Header::default() };
    let executed = now(engine.execute_block(Block::shared(header, Data::default()))).unwrap();
    assert_eq!(&executed.root.0[..], first.header.state_root);
}

/// The test `the_evm_makes_the_blocks_that_geth_makes` recorded the expected hashes from a running geth.
#[test]
fn blocks_have_the_hashes_that_geth_gives_them() {
    let genesis = genesis::new(crate::dev::blocks::CHAIN_ID, &crate::dev::blocks::funds());
    let shared = EvmHandle::new(Arc::new(Chain::read(&genesis).unwrap()));
    let disk = Disk::new();
    let mut engine = Evm::open(Arc::new(disk.attach()), shared, Config::default()).unwrap();
    let (time, initial_height) = (Timestamp(0), Height(1));
    now(engine.init_chain(InitChain { time, initial_height, chain_id: "geth".to_owned() })).unwrap();
    let hash = |number| records::block_record(&disk.attach(), number).unwrap().unwrap().hash.to_string();
    let mut theirs = include_str!("tests/geth-1.17.11.txt").lines();
    assert_eq!(Some(&*hash(0)), theirs.next());
    for ((number, txs), theirs) in (1..).zip(crate::dev::blocks::Blocks::default()).zip(theirs) {
        let time = Timestamp((1_700_000_000 + number) * 1_000_000_000);
        let txs = txs.into_iter().map(|tx| Tx(tx.0)).collect();
        let header = Header { height: Height(number), time, ..Header::default() };
        now(engine.execute_block(Block::shared(header, Data { metadata: None, txs }))).unwrap();
        assert_eq!(hash(number), theirs, "block {number}");
    }
}

/// Exports a snapshot of `source` and imports it into a new engine.
fn from_snapshot(source: &mut Evm, disk: &Disk) -> (Manifest, Result<(Store, Evm), ImportError>) {
    let options = baton_storage::memory::options("evm");
    let snapshots = Snapshots::open(Arc::new(MemoryFiles::default()), Hash::default(), 1).unwrap();
    let (export, at) = (now(source.export_state()).unwrap(), now(source.position()).unwrap());
    let written = Box::new(|made: Result<Manifest, _>| drop(made.unwrap()));
    let backend = Arc::new(disk.attach());
    let height = snapshots.begin(backend, Completion::Inline, export, at, written).unwrap();
    let manifest = snapshots.kept(height).unwrap().unwrap().manifest;

    let store = Store::create_in_memory(&Disk::new(), options, uuid::Uuid::nil()).unwrap();
    let mut engine =
        Evm::open(store.backend(), EvmHandle::new(Arc::clone(&source.shared.chain)), Config::default())
            .unwrap();
    let genesis = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() };
    now(engine.init_chain(genesis)).unwrap();
    let taken = now(async {
        let mut importer = Importer::begin(&mut engine, store.staging(), manifest.clone()).await?;
        for (index, hash) in (0..).zip(&manifest.chunks) {
            let chunk = snapshots.chunk(height, index, *hash).unwrap().unwrap();
            importer.take(&mut engine, &chunk).await?;
        }
        while importer.finish(&mut engine).await?.is_none() {}
        Ok(())
    });
    (manifest, taken.map(|()| (store, engine)))
}

#[test]
fn an_engine_continues_from_the_snapshot_of_another() {
    let mut rig = Rig::new();
    let transfers = |nonce| vec![transfer(0, nonce, 77 + nonce, 1), transfer(1, nonce, 78, 2)];
    let call = |nonce, to, input| {
        let (gas_limit, max_fee_per_gas) = (5_000_000, FEE);
        sign(2, TxEip1559 { nonce, to, input, gas_limit, max_fee_per_gas, ..TxEip1559::default() })
    };
    let contract = TxKind::Call(Key::of(2).address().create(0));
    rig.execute(vec![call(0, TxKind::Create, creation(WRITER))]);
    for (nonce, slots) in [(1, 40_u64), (2, 90)] {
        rig.execute(vec![call(nonce, contract, U256::from(slots).to_be_bytes_vec().into())]);
    }
    rig.execute(transfers(0));
    rig.execute(transfers(1));
    let (manifest, taken) = from_snapshot(&mut rig.engine, &rig.disk);
    let (store, mut engine) = taken.expect("it is honest");
    let position = now(engine.position()).unwrap();
    assert_eq!((position.height, &position.root), (Height(5), &manifest.root));
    let mut txs = transfers(2);
    txs.push(call(3, contract, U256::from(60).to_be_bytes_vec().into()));
    let block = rig.block(txs);
    let [one, other] = [&mut rig.engine, &mut engine].map(|engine| now(engine.execute_block(block.clone())));
    assert_eq!(one, other, "after the snapshot both go on alike");
    let backend = store.backend();
    assert_eq!(records::first_block(backend.as_ref()), Ok(1));
    for number in 0..=6 {
        let [here, there] = [backend.clone(), Arc::new(rig.disk.attach())]
            .map(|backend: Arc<dyn baton_storage::Backend>| records::block_record(backend.as_ref(), number));
        assert_eq!(here, there, "block {number}");
    }
    assert!(now(engine.rollback(Height(4))).is_err(), "the snapshot has no way back");
    assert_eq!(now(engine.rollback(Height(5))).unwrap().root, manifest.root);
}

#[test]
fn pruning_keeps_block_0_and_the_last_256_blocks() {
    let mut rig = Rig::new();
    for nonce in 0..300 {
        rig.execute(vec![transfer(0, nonce, 1, 0)]);
    }
    now(rig.engine.set_final(Height(300))).unwrap();
    let tx = records::block_record(&rig.disk.attach(), 7).unwrap().unwrap().txs[0];
    now(rig.engine.prune(Height(290))).unwrap();
    let backend = rig.disk.attach();
    let block = |number| records::block_record(&backend, number).unwrap();
    // Pruning keeps the 256 blocks that `BLOCKHASH` can access.
    assert_eq!(records::first_block(&backend), Ok(45));
    assert!(block(44).is_none() && block(45).is_some() && block(0).is_some());
    assert_eq!(records::receipts(&backend, 44), Ok(None));
    assert_eq!(records::place(&backend, &tx), Ok(None));
    assert_eq!([records::is_pruned(&backend, &tx), records::has_all_hashes(&backend)], [Ok(true), Ok(true)]);
    assert!(matches!(now(rig.engine.rollback(Height(44))), Err(EngineError::CannotRollBack { .. })));
    assert_eq!(now(rig.engine.rollback(Height(45))).unwrap().height, Height(45));
    rig.blocks.truncate(45);
    rig.execute(vec![transfer(0, 45, 1, 0)]);
}
