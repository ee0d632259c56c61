//! Tests the server with a fake external Ethereum client as its back end.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256, U256, keccak256};
use axum::http::StatusCode;
use axum::{Json, Router};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_evm_engine::fixtures::queue::FakeQueue;
use baton_evm_engine::remote::RemoteHandle;
use baton_evm_engine::remote::client::Client;
use baton_messages::sync::Mutex;
use serde_json::{Value, json};

use super::Node;
use super::limits::{codes, exchange, post, request, server};
use super::sockets::{connect, receive, send};
use crate::gateway::Gateway;
use crate::{Config, Server};

/// The methods that the fake client has received.
type Received = Arc<Mutex<Vec<String>>>;

/// Answers as a client that has blocks up to 2, and a full pool without this node's transactions.
fn answer(method: &str, params: &Value) -> Value {
    let bytes = |hex: &Value| hex.as_str().map_or(0, |hex| hex.len() / 2 - 1);
    let too_large = json!({ "error": { "code": -32000, "message": "max initcode size exceeded" } });
    let result = match method {
        // Like ev-reth, the pool keeps Ethereum's limit for init code on a chain that allows more.
        "eth_sendRawTransaction" if bytes(&params[0]) > 49_152 => return too_large,
        "eth_call" if bytes(&params[0]["data"]) > 65_536 => return too_large,
        // Only key 0 is on the list of deployers.
        "eth_call" if params[0]["data"] == "0x00" && params[0]["from"] != json!(Key::of(0).address()) => {
            return json!({ "error": { "code": -32603, "message": "contract deployment not allowed" } });
        }
        "eth_sendRawTransaction" => {
            return json!({ "error": { "code": -32000, "message": "txpool is full" } });
        }
        "eth_getTransactionCount" => json!("0x0"),
        "eth_getBlockByNumber" if params[0] != "0x3" => {
            json!({ "number": params[0], "hash": B256::ZERO, "transactions": [] })
        }
        "eth_getLogs" => json!(vec![json!({ "blockHash": params[0]["blockHash"] }); 1_100]),
        "eth_getBlockReceipts" => {
            json!([1, 2].map(|byte| json!({ "transactionHash": B256::repeat_byte(byte) })))
        }
        "trace_block" => json!("a".repeat(1_000)),
        _ => Value::Null,
    };
    json!({ "result": result })
}

pub(super) async fn external(config: Config, shared: RemoteHandle) -> (Server, Received) {
    let received = Received::default();
    let log = Arc::clone(&received);
    let handler = async move |Json(request): Json<Value>| {
        let method = request["method"].as_str().unwrap();
        log.lock().push(method.to_owned());
        let mut reply = answer(method, &request["params"]);
        reply["jsonrpc"] = json!("2.0");
        reply["id"] = request["id"].clone();
        Json(reply)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().route("/", axum::routing::post(handler));
    tokio::spawn(async move { axum::serve(listener, router).await });
    let client = Client::new(&url, None, Gateway::TIMEOUT).unwrap();
    (Server::External(Gateway::new(config, client, shared)), received)
}

#[tokio::test]
async fn both_back_ends_refuse_alike() {
    let config = Config { hosts: vec!["rpc.example.com".to_owned()], batch: 3, ..Config::default() };
    let embedded = server(&Node::at(0), config.clone());
    let (external, received) = external(config, RemoteHandle::default()).await;
    let batch = |request: Value| json!([request]).to_string();
    for (body, code) in [
        (json!(vec![request("eth_chainId", json!([])); 4]).to_string(), -32600),
        ("[[]]".to_owned(), -32600),
        ("[{}]".to_owned(), -32600),
        (batch(request("debug_setHead", json!(["0x0"]))), -32601),
        (batch(request("debug_traceBlockFromFile", json!(["block.rlp"]))), -32601),
        (batch(request("eth_subscribe", json!(["newHeads"]))), -32601),
        (batch(request("eth_sign", json!([]))), -32000),
        (batch(request("eth_sendRawTransaction", json!([]))), -32602),
        (batch(request("eth_sendRawTransaction", json!(["0x01"]))), -32000),
        (batch(request("eth_sendRawTransaction", json!(["0x01", {}]))), -32602),
        (batch(request("eth_sendRawTransactionSync", json!(["0x01", "soon"]))), -32602),
    ] {
        let refusal = exchange(&embedded, 1, &body).await;
        assert_eq!(codes(&refusal), [code], "{body}");
        assert_eq!(exchange(&external, 1, &body).await, refusal);
    }
    for server in [embedded, external] {
        let status = async |host| post(&server, 1, &[("host", host)], "[]".into()).await.status();
        assert_eq!(status("other.example.com").await, StatusCode::FORBIDDEN);
        assert_eq!(status("rpc.example.com").await, StatusCode::OK);
    }
    assert_eq!(*received.lock(), [""; 0]);
}

#[tokio::test]
async fn the_clients_answers_are_bounded() {
    let trace = request("trace_block", json!(["latest"]));
    let (server, _) = external(Config::default(), RemoteHandle::default()).await;
    assert_eq!(exchange(&server, 1, &trace).await["result"].as_str().unwrap().len(), 1_000);
    let (server, _) =
        external(Config { result_bytes: 500, ..Config::default() }, RemoteHandle::default()).await;
    assert_eq!(exchange(&server, 1, &trace).await["error"]["code"], -32003);
}

#[actix::test]
async fn pending_transactions_come_from_the_nodes_pool() {
    let node = Node::at(0);
    let (_, queue) = node.member(10).await;
    let shared = RemoteHandle { pool: node.shared.pool.clone(), ..RemoteHandle::default() };
    let (server, _) = external(Config::default(), shared).await;
    let key = Key::of(0);
    let raw = [0, 1].map(|nonce| key.transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000));
    let sends = json!(raw.each_ref().map(|raw| request("eth_sendRawTransaction", json!([raw]))));
    assert_eq!(codes(&exchange(&server, 1, sends).await), [0, 0]);
    assert_eq!(FakeQueue::take_writes(&queue).await, [2]);

    let hash = keccak256(&raw[1]);
    let result = async |method, params| exchange(&server, 1, request(method, params)).await["result"].take();
    assert_eq!(result("eth_getTransactionCount", json!([key.address(), "pending"])).await, "0x2");
    assert_eq!(result("eth_getTransactionCount", json!([key.address(), "latest"])).await, "0x0");
    assert_eq!(result("eth_getTransactionByHash", json!([hash])).await["nonce"], "0x1");
    assert_eq!(result("eth_getRawTransactionByHash", json!([hash])).await, json!(raw[1]));
    assert_eq!(result("txpool_status", json!([])).await["pending"], "0x2");
    assert_eq!(result("baton_getTransactionStatus", json!([hash])).await["status"], "ready");
}

#[actix::test]
async fn a_full_node_acknowledges_nothing_that_it_cannot_store() {
    let node = Node::at(0);
    node.full_node(vec![]).await;
    let shared = RemoteHandle { pool: node.shared.pool.clone(), ..RemoteHandle::default() };
    let (server, _) = external(Config::default(), shared).await;
    let raw = Key::of(0).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000);
    let refused = exchange(&server, 1, request("eth_sendRawTransaction", json!([raw]))).await;
    assert_eq!((&refused["error"]["code"], node.shared.pool.len()), (&json!(-32002), 0));
}

#[tokio::test]
async fn the_chains_code_limit_counts_not_that_of_the_clients_pool() {
    let (Server::External(gateway), _) = external(Config::default(), RemoteHandle::default()).await else {
        unreachable!("it is external");
    };
    for (bytes, is_accepted) in [(60_000, true), (70_000, false)] {
        let creation = alloy_consensus::TxEip1559 { input: vec![0; bytes].into(), ..Default::default() };
        let offered = gateway.offer(&baton_messages::types::Tx(Key::of(0).raw(creation).0)).await;
        assert_eq!(offered.is_ok(), is_accepted, "{offered:?}");
    }
}

#[tokio::test]
async fn a_feed_reports_every_event_or_closes_the_socket() {
    let shared = RemoteHandle::default();
    let (server, _) = external(Config::default(), shared.clone()).await;
    let (mut socket, served) = connect(&server).await;
    send(&mut socket, request("eth_subscribe", json!(["logs", { "topics": "x" }]))).await;
    assert_eq!(receive(&mut socket).await.unwrap()["error"]["code"], -32602);
    send(&mut socket, request("eth_subscribe", json!(["logs"]))).await;
    assert!(receive(&mut socket).await.unwrap()["result"].is_string());
    shared.head.send_replace(2);
    for _ in 0..2_200 {
        assert_eq!(receive(&mut socket).await.unwrap()["params"]["result"]["blockHash"], json!(B256::ZERO));
    }
    // The client lacks block 3, so the feed gives up after its retries.
    tokio::time::pause();
    shared.head.send_replace(3);
    let closed = tokio::time::timeout(Duration::from_secs(600), receive(&mut socket)).await.unwrap();
    assert!(closed.unwrap_err().contains("engine"));
    served.await.unwrap();
}
