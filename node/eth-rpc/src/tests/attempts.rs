//! Tests which requests are answered on the connection's thread, and that their answers are those of a slot.

use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, keccak256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_messages::types::Tx;
use serde_json::json;
use tokio::time::Instant;

use super::Node;
use super::events::emit;
use super::limits::{call_returning, exchange, request};
use super::repeats::counted;
use crate::Server;

#[tokio::test(start_paused = true)]
async fn only_small_reads_are_answered_without_a_slot() {
    let mut node = Node::at(0);
    let txs = [emit(0, 1, 0), emit(1, 2_000, 0)];
    let [small, large] = txs.each_ref().map(|tx| keccak256(&tx.0));
    node.execute(txs.to_vec());
    let (api, store) = counted(&node);
    let server = Server::Embedded(api);
    let sender = Key::of(0).address();
    let pairing = Address::with_last_byte(8);
    for (body, needs_slot) in [
        (request("eth_getBalance", json!([sender, "latest"])), false),
        (request("eth_getBalance", json!([sender, "0x0"])), false),
        (request("eth_call", json!([{ "from": sender, "to": sender }, "0x0"])), false),
        (request("eth_getBalance", json!([sender, "pending"])), true),
        (request("eth_getBlockByNumber", json!(["0x1", false])), false),
        (request("eth_getBlockByNumber", json!(["0x1", true])), true),
        (request("eth_getTransactionReceipt", json!([small])), false),
        (request("eth_getTransactionReceipt", json!([large])), true),
        (request("eth_feeHistory", json!([2, "latest", [50]])), false),
        (request("eth_gasPrice", json!([])), false),
        (request("eth_maxPriorityFeePerGas", json!(null)), false),
        (request("eth_estimateGas", json!([{ "to": sender }])), false),
        (request("eth_estimateGas", json!([{ "to": pairing }])), true),
        (request("eth_call", json!([{ "to": pairing }])), true),
        (request("eth_call", json!([{ "input": "0x5f5ffd" }])), true),
        (call_returning(32), false),
        (call_returning(100_000), true),
    ] {
        let in_slot = exchange(&server, 1, json!([body])).await;
        assert!(store.take_reads() > 0);
        assert_eq!(exchange(&server, 1, &body).await, in_slot[0], "{body}");
        assert_eq!(store.take_reads() > 0, needs_slot, "{body}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_nonce_needs_no_slot() {
    let mut node = Node::at(0);
    node.execute(vec![emit(0, 1, 0)]);
    let (api, store) = counted(&node);
    for (block, nonce) in [("latest", "0x1"), ("pending", "0x1"), ("0x0", "0x0")] {
        let answer = api.answer("eth_getTransactionCount", json!([Key::of(0).address(), block])).await;
        assert_eq!((answer, store.take_reads()), (Ok(json!(nonce)), 0), "{block}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_large_transaction_of_a_cached_block_needs_a_slot() {
    let mut node = Node::at(0);
    let txs = [(0, 100), (1, 40_000)].map(|(nonce, bytes)| {
        let (to, input) = (Address::repeat_byte(7).into(), vec![0; bytes].into());
        let terms = TxEip1559 { chain_id: CHAIN_ID, nonce, to, input, ..TxEip1559::default() };
        Tx(Key::of(0).raw(TxEip1559 { gas_limit: 1_000_000, max_fee_per_gas: 10_000_000_000, ..terms }).0)
    });
    let [small, large] = txs.each_ref().map(|tx| keccak256(&tx.0));
    node.execute(txs.to_vec());
    let (api, store) = counted(&node);
    for (hash, needs_slot) in [(small, true), (small, false), (large, true)] {
        let found = api.answer("eth_getTransactionByHash", json!([hash])).await.unwrap();
        assert_eq!((&found["hash"], store.take_reads() > 0), (&json!(hash), needs_slot));
    }
}

#[tokio::test]
async fn a_long_call_moves_to_a_slot() {
    let (api, store) = counted(&Node::at(0));
    let endless = request("eth_call", json!([{ "input": "0x5b5f56", "gas": "0x400000" }]));
    let server = Server::Embedded(api.clone());
    assert_eq!(exchange(&server, 1, &endless).await["error"]["message"], "out of gas");
    assert!(store.take_reads() > 0);
    let call = serde_json::from_value(endless["params"][0].clone()).unwrap();
    let error = api.in_memory().call(call, None, None, None).unwrap_err();
    assert!(error.message.contains("timeout = 1ms"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn attempts_pause_while_their_share_is_spent() {
    let (api, store) = counted(&Node::at(0));
    api.capacity.attempt_share().charge(Instant::now(), Duration::from_secs(1));
    let server = Server::Embedded(api);
    for needs_slot in [true, false] {
        let nonce = request("eth_getTransactionCount", json!([Key::of(0).address(), "pending"]));
        for body in [call_returning(1), nonce] {
            assert!(exchange(&server, 1, &body).await["result"].is_string());
            assert_eq!(store.take_reads() > 0, needs_slot, "{body}");
        }
        tokio::time::advance(Duration::from_secs(4)).await;
    }
}
