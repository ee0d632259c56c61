//! Tests that suggested fees are accepted by calls, by the pool, and in full blocks.

use alloy_consensus::TxEip1559;
use alloy_primitives::{TxKind, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::pool::{self, Pool};
use baton_messages::types::Tx;
use serde_json::json;

use super::Node;
use super::calls::{GWEI, TARGET, get, number, plain, signed};
use super::limits::{exchange, request};
use super::repeats::counted;
use crate::{Api, Server};

/// Returns three transactions that use 80 % of a block's gas.
fn crowd(first_nonce: u64, tip: u128) -> Vec<Tx> {
    let tx = |nonce| TxEip1559 {
        gas_limit: 16_000_000,
        max_priority_fee_per_gas: tip,
        ..plain(nonce, TxKind::Create, &[0xfe])
    };
    (first_nonce..first_nonce + 3).map(|nonce| signed(1, tx(nonce))).collect()
}

async fn tip(api: &Api) -> u128 {
    number(&get(api, "eth_maxPriorityFeePerGas", json!([])).await)
}

#[tokio::test]
async fn calls_accept_the_suggested_price_as_fees_fall_and_rise() {
    let mut node = Node::at(0);
    let api = node.reads();
    for txs in [vec![], crowd(0, 0)] {
        node.execute(txs);
        let price = get(&api, "eth_gasPrice", json!([])).await;
        let call = json!({ "from": Key::of(0).address(), "to": TARGET, "value": "0x1", "gasPrice": price });
        for method in ["eth_estimateGas", "eth_call", "eth_createAccessList"] {
            for tag in [None, Some("latest"), Some("pending")] {
                get(&api, method, json!([call, tag])).await;
            }
        }
    }
}

#[tokio::test]
async fn an_attempt_does_not_take_a_full_block_for_a_missing_one() {
    let mut node = Node::at(0);
    node.execute(crowd(0, 7 * GWEI));
    let server = Server::Embedded(counted(&node).0);
    let reply = exchange(&server, 1, request("eth_maxPriorityFeePerGas", json!([]))).await;
    assert_eq!(number(&reply["result"]), 7 * GWEI + 1);
}

#[tokio::test]
async fn a_chain_without_fees_suggests_none() {
    let genesis = super::genesis::new(super::CHAIN_ID, &super::funds());
    let mut genesis: serde_json::Value = serde_json::from_str(&genesis).unwrap();
    genesis["baseFeePerGas"] = json!("0x0");
    genesis["config"]["evolve"] = json!({ "freeGas": true });
    let chain = super::Chain::read(&genesis.to_string()).unwrap();
    let mut node = Node::of(std::sync::Arc::new(chain));
    for (min_tip, txs) in [(0, vec![]), (5, vec![]), (5, crowd(0, 0))] {
        node.execute(txs);
        node.shared.pool = Pool::new(pool::Config { min_tip, ..pool::Config::default() });
        let api = node.reads();
        assert_eq!((tip(&api).await, number(&get(&api, "eth_gasPrice", json!([])).await)), (0, 0));
        let history = get(&api, "eth_feeHistory", json!([1, "latest", [50]])).await;
        assert_eq!(history["reward"], json!([["0x0"]]));
    }
    node.execute(crowd(3, 7));
    assert_eq!(tip(&node.reads()).await, 8, "those who pay must still be outbid");
}

#[tokio::test]
async fn no_suggestion_is_below_the_pools_minimum_tip() {
    let mut node = Node::at(2);
    node.execute(vec![]);
    let min_tip = 700 * GWEI;
    node.shared.pool = Pool::new(pool::Config { min_tip, ..pool::Config::default() });
    let api = node.reads();
    assert_eq!(tip(&api).await, min_tip);
    let base_fee = number(&get(&api, "eth_baseFee", json!([])).await);
    assert!(number(&get(&api, "eth_gasPrice", json!([])).await) >= base_fee + min_tip);
    let history = get(&api, "eth_feeHistory", json!([2, "latest", [10]])).await;
    assert_eq!(history["reward"], json!([[U256::from(min_tip)], [U256::from(min_tip)]]));
    let filled =
        get(&api, "eth_fillTransaction", json!([{ "from": Key::of(0).address(), "to": TARGET }])).await;
    assert_eq!(number(&filled["tx"]["maxPriorityFeePerGas"]), min_tip);
}

#[tokio::test]
async fn the_suggested_tip_outbids_full_blocks_and_falls_again() {
    let mut node = Node::at(0);
    let api = node.reads();
    let idle = tip(&api).await;
    node.execute(vec![signed(0, plain(0, TARGET.into(), &[]))]);
    assert_eq!(tip(&api).await, idle, "a tip in a block with room was not needed");
    for block in 0..3 {
        node.execute(crowd(3 * block, 7 * GWEI));
        assert_eq!(tip(&api).await, 7 * GWEI + 1);
    }
    node.execute(vec![]);
    assert_eq!(tip(&api).await, 7 * GWEI + 1, "one block with room does not end a congestion");
    (0..4).for_each(|_| node.execute(vec![]));
    assert_eq!(tip(&api).await, idle);
}

#[tokio::test]
async fn the_largest_tip_does_not_overflow_the_filled_fee() {
    let request = json!([{ "to": TARGET, "gas": "0x5208", "maxPriorityFeePerGas": U256::from(u128::MAX) }]);
    let filled = get(&Node::at(0).reads(), "eth_fillTransaction", request).await;
    assert_eq!(number(&filled["tx"]["maxFeePerGas"]), u128::MAX);
}

/// Any of these calls may take a block's whole time, although they use little of its gas.
#[actix::test]
async fn suggestions_outbid_a_backlog_also_on_a_full_node() {
    let (mut node, follower) = (Node::at(0), Node::at(0));
    node.shared.pool = Pool::new(pool::Config { order: pool::Order::Tip, ..pool::Config::default() });
    let (api, _queue) = node.member(10).await;
    let (idle, calls) = (tip(&api).await, crowd(0, 7 * GWEI));
    for (tx, expected) in calls.iter().zip([idle, 7 * GWEI + 1]) {
        get(&api, "eth_sendRawTransaction", json!([alloy_primitives::Bytes(tx.0.clone())])).await;
        assert_eq!(tip(&api).await, expected);
    }
    let full = follower.full_node(vec![Box::new(super::LocalMember(api.clone()))]).await;
    for (newest, reward) in [("latest", 7 * GWEI + 1), ("0x0", 0)] {
        let request =
            json!({ "jsonrpc": "2.0", "id": 1, "method": "eth_feeHistory", "params": [1, newest, [10]] });
        for api in [&api, &full] {
            let history = super::parsed(api.respond(request.to_string().as_bytes(), None).await);
            assert_eq!(number(&history["result"]["reward"][0][0]), reward);
        }
    }
    assert_eq!(tip(&full).await, 7 * GWEI + 1);
}
