//! Tests the subscription `transactionReceipts`.

use alloy_primitives::{B256, keccak256};
use baton_evm_engine::remote::RemoteHandle;
use serde_json::json;

use super::Node;
use super::calls::{TARGET, get, plain, signed};
use super::external::external;
use super::limits::{request, server};
use super::sockets::{connect, receive, send};
use crate::Config;

#[tokio::test]
async fn each_block_with_a_match_is_one_notification() {
    let txs = [0, 1].map(|nonce| signed(0, plain(nonce, TARGET.into(), &[])));
    for (query, skipped) in [(json!(null), 0), (json!({ "TransactionHashes": [keccak256(&txs[1].0)] }), 1)] {
        let mut node = Node::at(0);
        let (mut socket, _served) = connect(&server(&node, Config::default())).await;
        send(&mut socket, request("eth_subscribe", json!(["transactionReceipts", query]))).await;
        assert!(receive(&mut socket).await.unwrap()["result"].is_string());
        node.execute(vec![]);
        node.execute(txs.to_vec());
        let receipts = get(&node.reads(), "eth_getBlockReceipts", json!(["0x2"])).await;
        let expected = json!(receipts.as_array().unwrap()[skipped..]);
        assert_eq!(receive(&mut socket).await.unwrap()["params"]["result"], expected);
    }
}

#[tokio::test]
async fn an_external_clients_receipts_are_selected_by_200_hashes() {
    let shared = RemoteHandle::default();
    let (server, _) = external(Config::default(), shared.clone()).await;
    let (mut socket, _served) = connect(&server).await;
    let hash = B256::repeat_byte(2);
    for (count, field) in [(201, "error"), (200, "result")] {
        let params = json!(["transactionReceipts", { "transactionHashes": vec![hash; count] }]);
        send(&mut socket, request("eth_subscribe", params)).await;
        assert!(receive(&mut socket).await.unwrap().get(field).is_some());
    }
    shared.head.send_replace(1);
    assert_eq!(receive(&mut socket).await.unwrap()["params"]["result"], json!([{ "transactionHash": hash }]));
}
