//! Tests the server's HTTP transport, and its budgets for time, memory and clients.

use std::net::{IpAddr, SocketAddr};

use alloy_primitives::{Address, U256};
use axum::body::{Body, Bytes};
use axum::extract::ConnectInfo;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use futures::{FutureExt, StreamExt};
use serde_json::{Value, json};
use tower::ServiceExt;

use super::Node;
use crate::capacity::Cost;
use crate::clients::{Client, ClientLimits};
use crate::{Api, Config, Server, Submission};

/// Returns a server for `node`. Nothing is bound: requests go to its router directly.
pub(super) fn server(node: &Node, config: Config) -> Server {
    let (backend, reader) = (node.store.backend(), node.store.reader());
    Server::Embedded(Api::new(config, node.shared.clone(), backend, reader, Submission::Queue))
}

fn address(client: u8) -> IpAddr {
    [192, 0, 2, client].into()
}

pub(super) fn as_client(server: &Server, client: u8) -> Server {
    server.clone().for_client(Client { address: address(client), is_exempt: false })
}

pub(super) async fn post(server: &Server, client: u8, headers: &[(&str, &str)], body: Body) -> Response {
    let request = Request::post("/").header("content-type", "application/json");
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let request = request.extension(ConnectInfo(SocketAddr::new(address(client), 1)));
    server.clone().router().oneshot(request.body(body).unwrap()).await.unwrap()
}

async fn json_of(response: Response) -> Value {
    serde_json::from_slice(&axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap()
}

pub(super) async fn exchange(server: &Server, client: u8, body: impl ToString) -> Value {
    json_of(post(server, client, &[], body.to_string().into()).await).await
}

pub(super) fn request(method: &str, params: Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params })
}

/// Returns the error code of each response in a batch, or 0 for a result.
pub(super) fn codes(responses: &Value) -> Vec<i64> {
    let code = |response: &Value| response["error"]["code"].as_i64().unwrap_or_default();
    responses.as_array().unwrap().iter().map(code).collect()
}

/// Returns a call whose output has `bytes` bytes.
pub(super) fn call_returning(bytes: u32) -> Value {
    let to = Address::repeat_byte(0x11);
    let code = json!({ to.to_string(): { "code": format!("0x63{bytes:08x}5ff3") } });
    request("eth_call", json!([{ "to": to }, "latest", code]))
}

/// Returns a body that stalls after `bytes` bytes.
fn half_sent(bytes: usize) -> Body {
    let first = futures::stream::iter([Ok::<_, std::io::Error>(Bytes::from(vec![b' '; bytes]))]);
    Body::from_stream(first.chain(futures::stream::pending()))
}

#[actix::test]
async fn slow_calls_delay_neither_reads_nor_submissions() {
    let node = Node::at(0);
    let server = Server::Embedded(node.member(10).await.0);
    let slow_call = async |client| as_client(&server, client).capacity().enter(Cost::Execute).await.unwrap();
    let mut running = vec![slow_call(1).await, slow_call(1).await, slow_call(1).await];
    let mut fourth = Box::pin(exchange(&server, 1, call_returning(1)));
    assert!((&mut fourth).now_or_never().is_none());
    assert_eq!(exchange(&server, 2, call_returning(1)).await["result"], "0x00");

    running.push(slow_call(2).await);
    let raw = Key::of(0).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000);
    let others = json!([
        request("eth_getBalance", json!([Address::ZERO])),
        request("eth_sendRawTransaction", json!([raw])),
        request("eth_blockNumber", json!([])),
        request("eth_getLogs", json!([{}])),
    ]);
    assert_eq!(codes(&exchange(&server, 1, others).await), [0; 4]);
    assert!((&mut fourth).now_or_never().is_none());
    drop(running);
    assert_eq!(fourth.await["result"], "0x00");
}

#[tokio::test]
async fn searches_and_calls_run_at_a_lower_priority() {
    let server = server(&Node::at(0), Config::default());
    let nice = || rustix::process::getpriority_process(None).unwrap();
    let (own, of) = (nice(), async |cost| server.run(cost, move |_| Ok(nice())).await.unwrap());
    let lower = (own + 16).min(19);
    assert_eq!([of(Cost::Execute).await, of(Cost::Scan).await, of(Cost::Notify).await], [lower; 3]);
    assert_eq!(of(Cost::Submit).await, (own + 8).min(19), "submissions rank between blocks and calls");
    assert_eq!([of(Cost::Read).await, nice()], [own; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_half_sent_request_is_closed() {
    let server = server(&Node::at(0), Config::default());
    let response = post(&server, 1, &[], half_sent(1)).await;
    assert_eq!(response.status(), StatusCode::REQUEST_TIMEOUT);
    assert_eq!(response.headers()["connection"], "close");
    assert_eq!(post(&server, 1, &[], half_sent((5 << 20) + 1)).await.status(), StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test(start_paused = true)]
async fn request_bodies_have_a_budget_per_client() {
    let server = server(&Node::at(0), Config::default());
    // Six bodies fit into a client's 32 MiB.
    let mut posts: Vec<_> = (0..9).map(|_| Box::pin(post(&server, 1, &[], half_sent(5 << 20)))).collect();
    let refused: Vec<_> =
        posts.iter_mut().filter_map(FutureExt::now_or_never).map(|no| no.status()).collect();
    assert_eq!(refused, [StatusCode::SERVICE_UNAVAILABLE; 3]);
    let small = request("net_listening", json!([])).to_string();
    assert_eq!(exchange(&server, 1, &small).await["result"], true);
    assert_eq!(exchange(&server, 2, small + &" ".repeat(100_000)).await["result"], true);
}

#[tokio::test]
async fn unread_answers_have_a_budget_per_client() {
    let server = server(&Node::at(0), Config::default());
    let mut earlier = as_client(&server, 1).capacity().answer_memory();
    earlier.grow_to((96 << 20) - 150_000).unwrap();
    let large = call_returning(50_000);
    let unread = post(&server, 1, &[], large.to_string().into()).await;
    assert_eq!(exchange(&server, 1, &large).await["error"]["code"], -32005);
    assert_eq!(exchange(&server, 1, call_returning(1)).await["result"], "0x00");
    assert!(exchange(&server, 2, &large).await["result"].is_string());
    assert!(json_of(unread).await["result"].is_string());
    assert!(exchange(&server, 1, &large).await["result"].is_string());
}

#[tokio::test]
async fn a_filter_keeps_the_events_that_did_not_fit() {
    let mut node = Node::at(0);
    let server = server(&node, Config::default());
    let id = exchange(&server, 1, request("eth_newBlockFilter", json!([]))).await["result"].take();
    (0..10).for_each(|_| node.execute(vec![]));
    // Leave room for an error, but not for ten hashes.
    let reserve = |bytes| {
        let mut reservation = as_client(&server, 1).capacity().answer_memory();
        reservation.grow_to(bytes).ok().map(|()| reservation)
    };
    let mut earlier: Vec<_> = std::iter::from_fn(|| reserve(64 << 10)).collect();
    earlier.pop();
    earlier.extend(reserve((64 << 10) - 512));
    let poll = request("eth_getFilterChanges", json!([id]));
    assert_eq!(exchange(&server, 1, &poll).await["error"]["code"], -32005);
    drop(earlier);
    assert_eq!(exchange(&server, 1, &poll).await["result"].as_array().map(Vec::len), Some(10));
}

#[tokio::test]
async fn a_single_answer_is_bounded_but_a_block_fits() {
    let node = Node::at(10);
    let server = server(&node, Config { answer_bytes: 1_000, result_bytes: 1_000, ..Config::default() });
    let receipts = exchange(&server, 1, request("eth_getBlockReceipts", json!(["0xa"]))).await;
    assert_eq!(receipts["result"].as_array().unwrap().len(), 60);

    let mut out = crate::message::Outgoing::new(server.capacity().answer_buffer(), true, 100);
    let id = crate::table::to_raw(&1).unwrap();
    out.add(Some(&id), Ok("a".repeat(98)));
    out.add(Some(&id), Ok("a".repeat(99)));
    out.fail(Some(&id), crate::error::RpcError::reverted(&[0; 100]));
    assert_eq!(codes(&serde_json::from_slice(&out.finish().unwrap()).unwrap()), [0, -32003, -32003]);
}

#[tokio::test]
async fn parameters_that_would_swell_in_memory_are_refused() {
    let server = server(&Node::at(0), Config::default());
    for padding in [r#"{"a":0},"#.repeat(50_001), "0,".repeat(250_001)] {
        let body = format!(r#"{{"id":1,"method":"eth_getLogs","params":[{{"x":[{padding}0]}}]}}"#);
        let refused = exchange(&server, 1, body).await;
        assert!(refused["error"]["message"].as_str().unwrap().contains("too many values"), "{refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_rate_is_limited_per_client_behind_a_proxy() {
    let network = |client| vec![address(client).to_string().parse().unwrap()];
    let clients =
        ClientLimits { rate: 1, proxies: network(9), exempt: network(8), ..ClientLimits::default() };
    let server = server(&Node::at(0), Config { clients, ..Config::default() });
    let batch = json!(vec![request("eth_chainId", json!([])); 12]).to_string();
    let served = async |peer, user: u8| {
        let user = address(user).to_string();
        let response = post(&server, peer, &[("x-forwarded-for", &user)], batch.clone().into()).await;
        let codes = codes(&json_of(response).await);
        assert!(codes.len() == 12 && codes.iter().all(|code| [0, -32005].contains(code)));
        codes.iter().filter(|code| **code == 0).count()
    };
    assert_eq!([served(9, 1).await, served(9, 1).await, served(9, 2).await], [10, 0, 10]);
    assert_eq!([served(1, 3).await, served(1, 8).await], [0, 0], "only a proxy's header counts");
    assert_eq!([served(8, 1).await, served(9, 8).await], [12, 12]);
}

#[tokio::test]
async fn concurrency_is_limited_per_client() {
    let clients = ClientLimits { concurrency: 2, ..ClientLimits::default() };
    let server = server(&Node::at(0), Config { clients, ..Config::default() });
    let client = as_client(&server, 1);
    let running: Vec<_> = (0..3).map(|_| client.capacity().enter(Cost::Execute).now_or_never()).collect();
    let mut waiting = [(); 2].map(|()| Box::pin(exchange(&server, 1, call_returning(1))));
    assert!(waiting.iter_mut().all(|call| call.now_or_never().is_none()));
    let cheap = json!([request("eth_chainId", json!([]))]);
    assert_eq!(codes(&exchange(&server, 1, &cheap).await), [-32005]);
    assert_eq!(codes(&exchange(&server, 2, &cheap).await), [0]);
    drop((waiting, running));
    assert_eq!(codes(&exchange(&server, 1, &cheap).await), [0]);
}

#[tokio::test]
async fn one_client_cannot_take_all_web_sockets() {
    let server = server(&Node::at(0), Config { sockets: 100, ..Config::default() });
    let fill = |client| std::iter::from_fn(|| as_client(&server, client).capacity().open_socket()).collect();
    let open: [Vec<_>; 6] = [1, 2, 3, 4, 5, 6].map(fill);
    assert_eq!(open.each_ref().map(Vec::len), [75, 8, 8, 8, 1, 0]);
}

#[tokio::test]
async fn only_the_selected_namespaces_are_served() {
    let node = Node::at(0);
    let batch = ["eth_chainId", "txpool_status", "debug_getRawHeader", "rpc_modules"];
    let batch = json!(batch.map(|method| request(method, json!(["latest"]))));
    let all = exchange(&server(&node, Config::default()), 1, &batch).await;
    assert_eq!(codes(&all), [0; 4]);
    let names: Vec<_> = all[3]["result"].as_object().unwrap().keys().collect();
    assert_eq!(names, ["baton", "debug", "erigon", "eth", "net", "ots", "rpc", "trace", "txpool", "web3"]);

    let only_eth = server(&node, Config { namespaces: vec!["eth".to_owned()], ..Config::default() });
    let some = exchange(&only_eth, 1, &batch).await;
    assert_eq!(codes(&some), [0, -32601, -32601, 0]);
    assert_eq!(some[3]["result"], json!({ "eth": "1.0", "rpc": "1.0" }));
}

#[test]
fn each_method_is_declared_once_in_a_known_namespace() {
    let mut names = std::collections::BTreeSet::new();
    for method in crate::methods::METHODS {
        assert!(names.insert(method.name), "{}", method.name);
        assert!(Config::NAMESPACES.contains(&method.name.split_once('_').unwrap().0), "{}", method.name);
    }
}

#[tokio::test]
async fn a_negative_timeout_is_refused_by_name() {
    let server = server(&Node::at(0), Config::default());
    let reply = exchange(&server, 1, request("eth_sendRawTransactionSync", json!(["0x00", -1]))).await;
    assert_eq!(reply["error"]["message"], "invalid argument 1: expected an unsigned 64-bit integer, got -1");
}
