//! Tests the cap on a transaction's total tip.

use std::time::Duration;

use alloy_consensus::TxEip1559;
use alloy_primitives::TxKind;
use baton_evm_engine::dev::Key;
use baton_evm_engine::pool::Pool;
use baton_evm_engine::remote::RemoteHandle;
use serde_json::{Value, json};

use super::calls::{GWEI, TARGET, get, number, plain, signed};
use super::external::external;
use super::limits::{exchange, request};
use super::{LocalMember, Node};
use crate::{Config, Server};

const SEND: &str = "eth_sendRawTransaction";

fn capped(coins: f64) -> Node {
    let mut node = Node::at(0);
    node.shared.pool = Pool::default().with_tip_cap(coins);
    node
}

/// Returns the parameters that submit a transaction with 200 000 gas.
fn paying(nonce: u64, tip: u128, max_fee_per_gas: u128) -> Value {
    let tx = TxEip1559 { max_priority_fee_per_gas: tip, max_fee_per_gas, ..plain(nonce, TARGET.into(), &[]) };
    json!([Key::of(0).raw(tx)])
}

#[actix::test]
async fn every_kind_of_server_refuses_an_excessive_tip() {
    let (node, follower) = (capped(1.0), Node::at(0));
    let (member, _queue) = node.member(10).await;
    let full_node = follower.full_node(vec![Box::new(LocalMember(member.clone()))]).await;
    let shared = RemoteHandle { pool: Pool::default().with_tip_cap(1.0), ..RemoteHandle::default() };
    let (gateway, received) = external(Config::default(), shared).await;
    let message = "tx fee (200.00 ether) exceeds the configured cap (1.00 ether)";
    for server in [Server::Embedded(member), Server::Embedded(full_node), gateway] {
        for method in [SEND, "eth_sendRawTransactionSync"] {
            let reply =
                exchange(&server, 1, request(method, paying(0, 1_000_000 * GWEI, 2_000_000 * GWEI))).await;
            assert_eq!(reply["error"], json!({ "code": -32000, "message": message }));
        }
    }
    assert!(received.lock().iter().all(|method| method != SEND));
}

#[actix::test]
async fn only_the_tip_at_the_current_base_fee_counts() {
    let node = capped(1.0);
    let (api, _queue) = node.member(10).await;
    get(&api, SEND, paying(0, GWEI, GWEI * GWEI)).await;
    let price = 5_000 * GWEI + number(&get(&api, "eth_baseFee", json!([])).await);
    assert!(api.answer(SEND, paying(1, price + 1, price + 1)).await.is_err());
    get(&api, SEND, paying(1, price, price)).await;
}

#[actix::test]
async fn a_new_cap_leaves_pending_transactions_alone() {
    let node = Node::at(0);
    let (api, _queue) = node.member(10).await;
    let tx = paying(0, 1_000_000 * GWEI, 2_000_000 * GWEI);
    get(&api, SEND, tx.clone()).await;
    drop(node.shared.pool.clone().with_tip_cap(1.0));
    assert_eq!(api.answer(SEND, tx).await.unwrap_err().message, "already known");
}

#[actix::test]
async fn a_suggested_tip_is_exempt_for_ten_minutes() {
    let mut node = capped(1e-9);
    let burner =
        |nonce| signed(1, TxEip1559 { gas_limit: 16_000_000, ..plain(nonce, TxKind::Create, &[0xfe]) });
    node.execute((0..3).map(burner).collect());
    let (api, _queue) = node.member(10).await;
    let is_accepted = async |nonce, tip| api.answer(SEND, paying(nonce, tip, 100 * GWEI)).await.is_ok();
    // No client has requested this suggestion here.
    assert!(is_accepted(0, GWEI + 1).await && !is_accepted(1, GWEI + 2).await);
    (0..4).for_each(|_| node.execute(vec![]));
    for (nonce, minutes, is_exempt) in [(1, 10, true), (2, 11, false)] {
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(60 * minutes)).await;
        tokio::time::resume();
        assert!(number(&get(&api, "eth_maxPriorityFeePerGas", json!([])).await) < GWEI);
        assert_eq!(is_accepted(nonce, GWEI + 1).await, is_exempt);
    }
}
