//! Tests the `pending` block, and gas estimates for the next block.

use std::sync::Arc;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Bytes, TxKind, U64, U256, hex};
use baton_evm_engine::Clock;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::creation;
use baton_messages::types::Tx;
use serde_json::{Value, json};

use super::Node;
use super::budgets::{AMPLE, limited};
use super::calls::{TARGET, deploy, get, number, plain, signed};
use crate::{Api, CallLimits};

/// Sets the slot of the current timestamp.
const ONCE_PER_SECOND: &[u8] = &hex!("60014255");

/// Starts a member whose pending block is never cut short by a slow machine.
async fn member(node: &Node) -> Api {
    limited(node.member(100).await.0, AMPLE)
}

async fn send(api: &Api, tx: &Tx) -> Value {
    get(api, "eth_sendRawTransaction", json!([Bytes::from(tx.0.clone())])).await
}

fn payment(nonce: u64) -> Tx {
    signed(0, TxEip1559 { value: U256::from(5), ..plain(nonce, TARGET.into(), &[]) })
}

#[actix::test]
async fn a_sender_sees_its_transactions_in_pending_at_once() {
    let node = Node::at(0);
    let api = member(&node).await;
    let balance = async |tag| number(&get(&api, "eth_getBalance", json!([TARGET, tag])).await);
    for nonce in 0..3 {
        let hash = send(&api, &payment(nonce)).await;
        assert_eq!((balance("pending").await, balance("latest").await), (5 * u128::from(nonce + 1), 0));
        assert_eq!(get(&api, "eth_getTransactionReceipt", json!([hash])).await, Value::Null);
    }
    send(&api, &payment(4)).await;
    assert_eq!(balance("pending").await, 15, "a transaction behind a gap is not ready");
    let replacement = plain(0, TARGET.into(), &[]);
    let (max_fee_per_gas, max_priority_fee_per_gas) =
        (2 * replacement.max_fee_per_gas, 2 * replacement.max_priority_fee_per_gas);
    send(&api, &signed(0, TxEip1559 { max_fee_per_gas, max_priority_fee_per_gas, ..replacement })).await;
    assert_eq!(balance("pending").await, 10);
    assert_eq!(get(&api, "eth_getBlockReceipts", json!(["pending"])).await, Value::Null);
}

#[actix::test]
async fn pending_calls_see_the_next_number_and_the_clock() {
    let mut node = Node::at(2);
    let latest = u128::from(node.shared.newest().unwrap().timestamp);
    for (clock, expected) in [(latest - 5, latest + 1), (latest, latest + 1), (latest + 60, latest + 60)] {
        node.shared.clock = Clock::new(move || u64::try_from(clock).unwrap());
        let api = node.reads();
        let returned =
            async |code| number(&get(&api, "eth_call", json!([{ "input": code }, "pending"])).await);
        assert_eq!((returned("0x435f5260205ff3").await, returned("0x425f5260205ff3").await), (3, expected));
    }
}

#[actix::test]
async fn every_method_predicts_the_block_that_follows() {
    let mut node = Node::at(0);
    let writer = deploy(&mut node, 2, ONCE_PER_SECOND);
    let api = member(&node).await;
    let created = Key::of(0).address().create(1);
    let txs = vec![
        payment(0),
        signed(0, plain(1, TxKind::Create, &creation(&hex!("5f5fa0602a5f55")))),
        signed(0, plain(2, created.into(), &[])),
        signed(0, plain(3, writer.into(), &[])),
    ];
    for tx in &txs {
        send(&api, tx).await;
    }
    let (slot, call) = (Bytes::from([0; 32]), json!({ "to": created }));
    let requests = |tag: &str| {
        [
            ("eth_getBalance", json!([Key::of(0).address(), tag])),
            ("eth_getTransactionCount", json!([Key::of(0).address(), tag])),
            ("eth_getCode", json!([created, tag])),
            ("eth_getStorageAt", json!([created, slot, tag])),
            ("eth_getStorageValues", json!([{ created.to_string(): [slot] }, tag])),
            ("eth_getProof", json!([created, [slot], tag])),
            ("eth_getProof", json!([Key::of(5).address(), [slot], tag])),
            ("eth_createAccessList", json!([call, tag])),
            ("eth_simulateV1", json!([{ "blockStateCalls": [{ "calls": [call] }] }, tag])),
            ("eth_feeHistory", json!([2, tag, [50]])),
            ("eth_getBlockTransactionCountByNumber", json!([tag])),
            ("eth_getTransactionByBlockNumberAndIndex", json!([tag, "0x1"])),
            ("eth_getRawTransactionByBlockNumberAndIndex", json!([tag, "0x1"])),
            ("debug_traceCall", json!([call, tag])),
            ("debug_traceBlockByNumber", json!([tag, { "tracer": "prestateTracer" }])),
            ("debug_storageRangeAt", json!([tag, 3, created, "0x", 5])),
        ]
    };
    let mut predicted = vec![];
    for (method, params) in requests("pending") {
        predicted.push(get(&api, method, params).await);
    }
    let block = get(&api, "eth_getBlockByNumber", json!(["pending", true])).await;
    assert_eq!(get(&api, "eth_getHeaderByNumber", json!(["pending"])).await, Value::Null);

    node.execute(txs);
    for ((method, params), predicted) in requests("latest").into_iter().zip(predicted) {
        assert_eq!(predicted, get(&api, method, params).await, "{method}");
    }
    let mut real = get(&api, "eth_getBlockByNumber", json!(["latest", true])).await;
    ["hash", "nonce", "miner"].iter().for_each(|field| real[field] = Value::Null);
    assert_eq!(block, real);
    let next = get(&api, "eth_getBlockByNumber", json!(["pending", false])).await;
    assert_eq!((&next["number"], &next["transactions"]), (&json!("0x3"), &json!([])));
}

#[actix::test]
async fn estimates_cover_a_write_once_per_timestamp() {
    let mut node = Node::at(0);
    let writer = deploy(&mut node, 0, ONCE_PER_SECOND);
    node.execute(vec![signed(0, plain(1, writer.into(), &[]))]);
    let api = member(&node).await;
    let estimate = async |tag: Option<&str>| {
        let gas = get(&api, "eth_estimateGas", json!([{ "to": writer }, tag])).await;
        serde_json::from_value::<U64>(gas).unwrap().to::<u64>()
    };
    // 21 000 for the transaction, and 22 100 for a new slot.
    let needed = 43_100;
    assert!(estimate(Some("latest")).await < needed, "the latest block has written its slot");
    assert!(estimate(None).await > needed && estimate(Some("pending")).await > needed);
    send(&api, &signed(1, plain(0, writer.into(), &[]))).await;
    assert!(estimate(Some("pending")).await > needed, "the transaction may miss the pending block");
}

#[actix::test]
async fn requests_share_the_pending_block_until_it_changes() {
    let mut node = Node::at(0);
    let api = member(&node).await;
    send(&api, &payment(0)).await;
    let first = api.next_block().unwrap();
    assert!(Arc::ptr_eq(&first, &api.next_block().unwrap()));
    send(&api, &payment(2)).await;
    assert!(Arc::ptr_eq(&first, &api.next_block().unwrap()), "the ready transactions are the same");
    node.execute(vec![]);
    assert_eq!(api.next_block().unwrap().parent.number, 1);
}

#[actix::test]
async fn the_pending_block_ends_at_its_budget() {
    let node = Node::at(0);
    let api = limited(node.member(100).await.0, CallLimits { memory_bytes: 400_000, ..AMPLE });
    // Writes transient slots until its gas runs out.
    let hungry = signed(0, plain(1, TxKind::Create, &hex!("5b5a5a5d5f56")));
    let first = send(&api, &payment(0)).await;
    send(&api, &hungry).await;
    send(&api, &payment(2)).await;
    let block = get(&api, "eth_getBlockByNumber", json!(["pending", false])).await;
    assert_eq!(block["transactions"], json!([first]));
}

#[actix::test]
async fn the_pending_block_ends_at_the_gas_limit() {
    let node = Node::at(0);
    let api = member(&node).await;
    // An invalid instruction uses all gas. The block has room for three of these.
    let hungry = |nonce| TxEip1559 { gas_limit: 16_000_000, ..plain(nonce, TxKind::Create, &[0xfe]) };
    for nonce in 0..4 {
        send(&api, &signed(0, hungry(nonce))).await;
    }
    let block = get(&api, "eth_getBlockByNumber", json!(["pending", false])).await;
    assert_eq!(number(&block["gasUsed"]), 48_000_000);
}
