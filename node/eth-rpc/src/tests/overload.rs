//! Tests that an exhausted budget or lane loses neither results nor subscribers.

use std::time::Duration;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use futures::FutureExt;
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::Node;
use super::limits::{as_client, codes, exchange, request, server};
use super::sockets::{connect, receive, send};
use crate::capacity::Cost;
use crate::memory::Reservation;
use crate::message::Outgoing;
use crate::params::Params;
use crate::subscriptions::PENDING_PAUSE;
use crate::table::to_raw;
use crate::{Config, Server};

/// Takes the client's whole share of the memory for small answers.
fn exhaust(server: &Server) -> Vec<Reservation> {
    let reserve = |bytes| {
        let mut reservation = server.capacity().answer_memory();
        reservation.grow_to(bytes).ok().map(|()| reservation)
    };
    [64 << 10, 512].into_iter().flat_map(|bytes| std::iter::from_fn(move || reserve(bytes))).collect()
}

#[tokio::test]
async fn a_written_result_survives_an_exhausted_budget() {
    let (server, id) = (server(&Node::at(0), Config::default()), to_raw(&1).unwrap());
    // One of these lengths fills the buffer exactly.
    for length in 470..480 {
        let mut out = Outgoing::new(server.capacity().answer_buffer(), true, 1_000);
        out.add(Some(&id), Ok("a".repeat(length)));
        let _held = exhaust(&server);
        out.add(Some(&id), Ok("a".repeat(900)));
        assert_eq!(codes(&serde_json::from_slice(&out.finish().unwrap()).unwrap()), [0, -32005]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_waits_for_a_slot_and_for_memory() {
    let mut node = Node::at(0);
    let server = server(&node, Config::default());
    let (mut socket, _served) = connect(&server).await;
    send(&mut socket, request("eth_subscribe", json!(["newHeads"]))).await;
    receive(&mut socket).await.unwrap();
    let slots: Vec<_> = (0..3).map(|_| server.capacity().enter(Cost::Notify).now_or_never()).collect();
    let memory = exhaust(&server);
    node.execute(vec![]);
    assert!(timeout(Duration::from_secs(40), receive(&mut socket)).await.is_err());
    drop(slots);
    assert!(timeout(Duration::from_secs(1), receive(&mut socket)).await.is_err());
    drop(memory);
    assert_eq!(receive(&mut socket).await.unwrap()["params"]["result"]["number"], "0x1");
}

#[actix::test]
async fn pending_transactions_are_listed_and_sent_in_a_lane() {
    let node = Node::at(0);
    let server = Server::Embedded(node.member(10).await.0);
    let (mut socket, _served) = connect(&server).await;
    send(&mut socket, request("eth_subscribe", json!(["newPendingTransactions", true]))).await;
    receive(&mut socket).await.unwrap();
    let slots: Vec<_> = (0..3).map(|_| server.capacity().enter(Cost::Notify).now_or_never()).collect();
    let raw = Key::of(0).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000);
    exchange(&server, 1, request("eth_sendRawTransaction", json!([raw]))).await;
    assert!(timeout(Duration::from_millis(20), receive(&mut socket)).await.is_err());
    drop(slots);
    let tx = receive(&mut socket).await.unwrap()["params"]["result"].take();

    let sender = Key::of(0).address();
    let own = exchange(&server, 1, request("txpool_contentFrom", json!([sender]))).await;
    assert_eq!(own["result"], json!({ "pending": { "0": tx }, "queued": {} }));
    let price: U256 = tx["gasPrice"].as_str().unwrap().parse().unwrap();
    let lines = exchange(&server, 1, request("txpool_inspect", json!([]))).await;
    let line = format!("{}: 1 wei + 21000 gas × {price} wei", Address::ZERO);
    assert_eq!(lines["result"]["pending"][sender.to_string()]["0"], line);
}

#[tokio::test]
async fn subscriptions_are_limited_per_client() {
    let server = server(&Node::at(0), Config::default());
    let client = as_client(&server, 1);
    let held: Vec<_> = (0..10_001).filter_map(|_| client.capacity().begin_subscription().ok()).collect();
    assert_eq!(held.len(), 10_000);
    let (mut socket, _served) = connect(&client).await;
    send(&mut socket, request("eth_subscribe", json!(["newHeads"]))).await;
    assert_eq!(receive(&mut socket).await.unwrap()["error"]["code"], -32005);
    assert!(as_client(&server, 2).capacity().begin_subscription().is_ok());
}

#[actix::test]
async fn pending_transactions_are_announced_in_groups() {
    let node = Node::at(0);
    let api = node.member(10).await.0;
    let params = Params::new(json!(["newPendingTransactions"])).unwrap();
    let (mut feed, server) = (api.subscription(params).unwrap(), Server::Embedded(api));
    let submit = async |nonce| {
        let raw = Key::of(0).transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000);
        server.send(raw).await.unwrap();
    };
    submit(0).await;
    let began = Instant::now();
    assert_eq!(feed.next().await.unwrap().len(), 1);
    submit(1).await;
    submit(2).await;
    assert_eq!(feed.next().await.unwrap().len(), 2);
    assert!(began.elapsed() >= PENDING_PAUSE);
}

#[actix::test]
async fn an_old_backlog_refuses_only_its_own_clients_transactions() {
    let node = Node::at(0);
    let server = Server::Embedded(node.member(10).await.0);
    let _backlog = as_client(&server, 1).capacity().begin_submission(2_048).unwrap();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(1)).await;
    tokio::time::resume();
    let raw = Key::of(0).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000);
    let submit = |client| exchange(&server, client, request("eth_sendRawTransaction", json!([raw])));
    assert_eq!(submit(1).await["error"]["code"], -32005);
    assert_eq!(submit(2).await["result"], json!(alloy_primitives::keccak256(&raw)));
}
