//! Tests that full nodes forward batches, and agree on pending transactions.

use alloy_primitives::{Bytes, keccak256};

use super::limits::{codes, exchange, request};
use super::*;

fn transfer(nonce: u64) -> Bytes {
    Key::of(0).transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000)
}

#[actix::test]
async fn a_forwarded_batch_shares_one_write() {
    let (member, full) = (Node::at(0), Node::at(0));
    let (api, queue) = member.member(10).await;
    let server = Server::Embedded(full.full_node(vec![Box::new(LocalMember(api))]).await);
    let batch = [transfer(0), Bytes::from_static(&[2]), transfer(1), transfer(1), transfer(2)];
    let replies =
        exchange(&server, 1, json!(batch.map(|raw| request("eth_sendRawTransaction", json!([raw]))))).await;
    assert!(codes(&replies).iter().map(|code| *code == 0).eq([true, false, true, false, true]), "{replies}");
    assert_eq!(replies[4]["result"], json!(keccak256(transfer(2))));
    assert_eq!(FakeQueue::take_writes(&queue).await.len(), 1);
    assert_eq!(full.shared.pool.len(), 3);
}

#[actix::test]
async fn a_full_node_finds_a_tx_that_took_another_way() {
    let (mut member, full) = (Node::at(0), Node::at(0));
    let other = member.member(10).await.0;
    let api = full.full_node(vec![Box::new(LocalMember(other.clone()))]).await;
    let ask = async |api: &Api, method| api.answer(method, json!([keccak256(transfer(0))])).await.unwrap();
    assert_eq!(ask(&api, "eth_getTransactionByHash").await, Value::Null);
    for nonce in 0..2 {
        other.answer("eth_sendRawTransaction", json!([transfer(nonce)])).await.unwrap();
    }
    let pending = ask(&other, "eth_getTransactionByHash").await;
    assert_eq!(ask(&api, "eth_getTransactionByHash").await, pending);
    assert_eq!(ask(&api, "eth_getRawTransactionByHash").await, json!(transfer(0)));
    member.execute(vec![Tx(transfer(0).0)]);
    assert_eq!(ask(&api, "eth_getTransactionByHash").await, pending, "the full node lacks the block");

    let refusal = api.answer("eth_sendRawTransaction", json!([transfer(1)])).await.unwrap_err();
    assert_eq!((&*refusal.message, full.shared.pool.len()), ("already known", 1));
}
