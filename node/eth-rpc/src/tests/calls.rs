//! Tests the results of calls, simulations and traces, and provides helpers for tests that execute code.

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, B256, Bytes, TxKind, U64, U256, hex, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{CHAIN_ID, creation};
use baton_messages::types::{Height, Tx};
use baton_ports::engine::Execution;
use serde_json::{Value, json};

use super::Node;
use crate::Api;

/// An address for overridden code.
pub(super) const TARGET: Address = Address::repeat_byte(0xaa);

pub(super) const GWEI: u128 = 1_000_000_000;

/// Returns an unsigned transaction with 200 000 gas.
pub(super) fn plain(nonce: u64, to: TxKind, input: &[u8]) -> TxEip1559 {
    TxEip1559 {
        chain_id: CHAIN_ID,
        nonce,
        gas_limit: 200_000,
        max_fee_per_gas: 100 * GWEI,
        max_priority_fee_per_gas: GWEI,
        to,
        input: Bytes::copy_from_slice(input),
        ..TxEip1559::default()
    }
}

pub(super) fn signed(sender: u64, tx: TxEip1559) -> Tx {
    Tx(Key::of(sender).raw(tx).0)
}

/// Deploys `code` in a new block, with the first transaction of `sender`.
pub(super) fn deploy(node: &mut Node, sender: u64, code: &[u8]) -> Address {
    node.execute(vec![signed(sender, plain(0, TxKind::Create, &creation(code)))]);
    Key::of(sender).address().create(0)
}

pub(super) async fn get(api: &Api, method: &str, params: Value) -> Value {
    api.answer(method, params).await.unwrap_or_else(|error| panic!("{method}: {error}"))
}

pub(super) fn number(value: &Value) -> u128 {
    serde_json::from_value::<U256>(value.clone()).unwrap().to()
}

/// Increments slot 0, logs, and returns the slot's new value.
const COUNTER: &[u8] = &hex!("5f54600101" "805f55" "5f5fa0" "5f5260205ff3");

/// Returns a node whose block 2 calls `COUNTER` three times.
fn counted() -> (Node, Address, Vec<Tx>) {
    let mut node = Node::at(0);
    let counter = deploy(&mut node, 0, COUNTER);
    let txs: Vec<Tx> = (1..4).map(|nonce| signed(0, plain(nonce, counter.into(), &[]))).collect();
    node.execute(txs.clone());
    (node, counter, txs)
}

#[tokio::test]
async fn a_traced_call_runs_before_the_transaction_at_tx_index() {
    let (node, counter, _) = counted();
    let api = node.reads();
    let at = |index: Option<u64>| json!([{ "to": counter }, "latest", { "tracer": "callTracer", "txIndex": index.map(U64::from) }]);
    for (index, count) in [(Some(0), 1), (Some(2), 3), (None, 4)] {
        assert_eq!(number(&get(&api, "debug_traceCall", at(index)).await["output"]), count);
    }
    let error = api.answer("debug_traceCall", at(Some(3))).await.unwrap_err();
    assert!(error.message.starts_with("transaction index 3 out of range for block 0x"), "{error}");
}

#[tokio::test]
async fn traces_agree_with_receipts_on_log_index_and_gas() {
    let (node, _, txs) = counted();
    let api = node.reads();
    let options = json!({
        "tracer": "muxTracer",
        "tracerConfig": { "callTracer": { "withLog": true }, "flatCallTracer": {} },
    });
    let block = get(&api, "debug_traceBlockByNumber", json!(["0x2", options])).await;
    for (index, tx) in txs.iter().enumerate() {
        let hash = keccak256(&tx.0);
        let receipt = get(&api, "eth_getTransactionReceipt", json!([hash])).await;
        let trace = get(&api, "debug_traceTransaction", json!([hash, options])).await;
        assert_eq!(block[index], json!({ "txHash": hash, "result": trace }));
        assert_eq!(trace["callTracer"]["logs"][0]["index"], receipt["logs"][0]["logIndex"]);
        let flat = &trace["flatCallTracer"][0];
        assert_eq!(flat["result"]["gasUsed"], receipt["gasUsed"]);
        assert_eq!(
            (&flat["blockHash"], &flat["transactionPosition"]),
            (&receipt["blockHash"], &json!(index))
        );
    }
}

#[tokio::test]
async fn blockhash_is_zero_beyond_the_block_of_the_call() {
    let api = Node::at(3).reads();
    // Returns the hash of the previous block.
    let call = json!({ "input": "0x60014303405f5260205ff3" });
    let hash = async |base, at| get(&api, "eth_call", json!([call, base, {}, { "number": at }])).await;
    assert_eq!(hash("0x1", "0x2").await, get(&api, "eth_getHeaderByNumber", json!(["0x1"])).await["hash"]);
    assert_eq!(number(&hash("0x1", "0x3").await), 0, "block 2 exists, but follows block 1");
    assert_eq!(number(&hash("latest", "0xffffff").await), 0);
}

#[tokio::test]
async fn blockhash_of_a_pruned_block_is_an_error() {
    let mut node = Node::at(0);
    (0..259).for_each(|_| node.execute(vec![]));
    node.engine.set_final(Height(259)).await.unwrap();
    node.engine.prune(Height(3)).await.unwrap();
    // Returns the hash of block 2.
    let call = json!([{ "input": "0x6002405f5260205ff3" }, "latest", {}, { "number": "0x10" }]);
    assert_eq!(node.reads().answer("eth_call", call).await.unwrap_err().code, 4444);
    let simulation =
        json!([{ "blockStateCalls": [{ "calls": [{ "input": "0x6002405f5260205ff3" }] }] }, "0x10"]);
    assert_eq!(node.reads().answer("eth_simulateV1", simulation).await.unwrap_err().code, 4444);
}

#[tokio::test]
async fn an_invalid_simulated_call_is_no_internal_error() {
    let api = Node::at(0).reads();
    let unversioned_blob = json!({ "to": TARGET, "blobVersionedHashes": [B256::ZERO] });
    let below_the_floor =
        json!({ "to": TARGET, "input": Bytes::from([0xff; 100]), "gas": U64::from(24_000) });
    for (call, reason) in [
        (unversioned_blob, "err: blob 0 has invalid hash version"),
        (below_the_floor, "err: insufficient gas for floor data gas cost"),
    ] {
        let request = json!([{ "blockStateCalls": [{ "calls": [call] }] }]);
        let error = api.answer("eth_simulateV1", request).await.unwrap_err();
        assert!(error.message.starts_with(reason), "{error}");
        assert_eq!(error.code, -32602, "{error}");
    }
}

#[tokio::test]
async fn max_used_gas_includes_the_minimum_cost_of_calldata() {
    let call = json!({ "to": TARGET, "input": Bytes::from([0xff; 100]) });
    let request = json!([{ "blockStateCalls": [{ "calls": [call] }] }]);
    let blocks = get(&Node::at(0).reads(), "eth_simulateV1", request).await;
    let call = &blocks[0]["calls"][0];
    assert_eq!((number(&call["gasUsed"]), number(&call["maxUsedGas"])), (25_000, 25_000));
}

#[test]
fn the_deepest_call_stack_can_be_traced() {
    let node = Node::at(0);
    let config = crate::Config { call_gas: 1 << 40, ..Default::default() };
    let api = Api { config: config.into(), ..node.reads() };
    let request = serde_json::from_value(json!({ "to": TARGET })).unwrap();
    // Calls itself.
    let options = json!({ "tracer": "callTracer", "stateOverrides": { TARGET.to_string(): { "code": "0x5f5f5f5f5f305af1" } } });
    let trace = api.trace_call(request, None, serde_json::from_value(options).unwrap()).unwrap();
    assert_eq!(trace.get().matches("\"calls\"").count(), 1_025);
    assert_eq!(trace.get().matches("max call depth exceeded").count(), 1);
}
