//! Unusual contracts in a genesis must not let a transaction halt the chain.

use std::sync::Arc;

use alloy_consensus::TxEip1559;
use alloy_evm::eth::eip6110::DepositEvent;
use alloy_primitives::{Address, TxKind, U256, hex};
use alloy_sol_types::{SolEvent, SolValue};
use baton_messages::chain::{Block, Data, Header};
use baton_messages::engine::{InitChain, TxResult};
use baton_messages::types::{Height, Timestamp, Tx};
use baton_ports::engine::Execution;
use baton_storage::memory::Disk;
use futures::executor::block_on;
use serde_json::{Value, json};

use crate::dev::Key;
use crate::rules::genesis::{self, Fund};
use crate::rules::tx::Refusal;
use crate::state::records;
use crate::state::tables::ReceiptRecord;
use crate::{Chain, Config, Evm, EvmHandle};

/// The contract under test, which is also the deposit contract.
const CONTRACT: Address = Address::repeat_byte(0x42);

/// Executes a block with `txs` and then an empty block. Returns the results and receipts of the first.
pub(super) fn execute(chain: Chain, txs: Vec<Tx>) -> (Vec<TxResult>, Vec<ReceiptRecord>) {
    let disk = Disk::new();
    let shared = EvmHandle::new(Arc::new(chain));
    let mut engine = Evm::open(Arc::new(disk.attach()), shared, Config::default()).unwrap();
    let first = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "test".to_owned() };
    block_on(engine.init_chain(first)).unwrap();
    let mut run = |height: u64, txs: Vec<Tx>| {
        let time = Timestamp(height * 1_000_000_000_000);
        let header = Header { height: Height(height), time, ..Header::default() };
        block_on(engine.execute_block(Block::shared(header, Data { metadata: None, txs }))).unwrap()
    };
    let results = run(1, txs).results.to_vec();
    run(2, vec![]);
    (results, records::receipts(&disk.attach(), 1).unwrap().unwrap())
}

/// Calls `code` with the data of a well-formed deposit event.
fn call(code: &str) -> (Vec<TxResult>, Vec<ReceiptRecord>) {
    let key = Key::of(0);
    let fund = Fund { address: key.address(), balance: U256::from(u64::MAX) };
    let mut file: Value = serde_json::from_str(&genesis::new(7, &[fund])).unwrap();
    file["config"]["depositContractAddress"] = json!(CONTRACT);
    file["alloc"][CONTRACT.to_string()] = json!({ "balance": "0x0", "code": code });
    let zeros = |length: usize| alloy_primitives::Bytes::from(vec![0; length]);
    let tx = TxEip1559 {
        chain_id: 7,
        gas_limit: 100_000,
        max_fee_per_gas: 2_000_000_000,
        to: TxKind::Call(CONTRACT),
        input: (zeros(48), zeros(32), zeros(8), zeros(96), zeros(8)).abi_encode_params().into(),
        ..TxEip1559::default()
    };
    execute(Chain::read(&file.to_string()).unwrap(), vec![Tx(key.raw(tx).0)])
}

#[test]
fn a_deposit_event_with_a_second_topic_is_skipped() {
    // Both contracts copy their input to memory and log it, with `LOG1` and with `LOG2`.
    let signature = hex::encode(DepositEvent::SIGNATURE_HASH);
    let (_, receipts) = call(&format!("0x365f5f377f{signature}365fa1"));
    assert!(matches!(&receipts[..], [receipt] if receipt.success && receipt.logs.len() == 1));
    let (results, receipts) = call(&format!("0x365f5f3760017f{signature}365fa2"));
    assert!(matches!(&results[..], [TxResult::Skipped(why)] if *why == Refusal::Deposit.to_string()));
    assert!(receipts.is_empty());
}

#[test]
fn code_that_only_starts_like_a_delegation_fails_the_call() {
    for code in ["0xef01".to_owned(), "0xef0100".to_owned(), format!("0xef0101{}", "11".repeat(20))] {
        let (_, receipts) = call(&code);
        let used: Vec<_> =
            receipts.iter().map(|receipt| (receipt.success, receipt.cumulative_gas_used)).collect();
        assert_eq!(used, [(false, 100_000)], "{code}");
    }
}
