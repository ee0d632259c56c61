//! Tests two servers behind a load balancer: filters that move between them, and repeated requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use alloy_primitives::{Address, U256};
use axum::http::StatusCode;
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::CHAIN_ID;
use baton_messages::app_calls::{AppCallError, AppCalls, AppHandler, CallApp, ServeApp};
use baton_messages::sync::Mutex;
use baton_messages::types::{MemberId, Tx};
use bytes::Bytes;
use serde_json::{Value, json};

use super::Node;
use super::limits::{as_client, exchange, post, request, server};
use crate::front::REQUEST_HEADER;
use crate::{Config, Server};

/// The connections between the members.
#[derive(Default)]
pub(super) struct Network {
    pub(super) handlers: BTreeMap<MemberId, AppHandler>,
    loses_replies: bool,
}

/// One member's Raft actor.
struct Link(MemberId, Arc<Mutex<Network>>);

impl Actor for Link {
    type Context = Context<Self>;
}

impl Handler<ServeApp> for Link {
    type Result = ();

    fn handle(&mut self, ServeApp(handler): ServeApp, _: &mut Context<Self>) {
        self.1.lock().handlers.insert(self.0, handler);
    }
}

impl Handler<CallApp> for Link {
    type Result = ResponseFuture<Result<Bytes, AppCallError>>;

    fn handle(&mut self, delegated: CallApp, _: &mut Context<Self>) -> Self::Result {
        assert_ne!(delegated.to, self.0);
        let network = self.1.lock();
        let (handler, is_lost) = (network.handlers.get(&delegated.to).cloned(), network.loses_replies);
        Box::pin(async move {
            let reply = handler.ok_or(AppCallError::NoMember)?(delegated.request).await.unwrap();
            if is_lost { Err(AppCallError::NoReply("reset".to_owned())) } else { Ok(reply) }
        })
    }
}

/// Starts a member of a cluster with the ids 1 to 3.
pub(super) async fn join(server: Server, id: u64, network: &Arc<Mutex<Network>>) -> Server {
    let link = Link(MemberId(id), Arc::clone(network)).start();
    let calls = AppCalls { own: MemberId(id), send: link.clone().recipient(), serve: link.recipient() };
    let server = server.sharing_filters(Some(calls), || (1..=3).map(MemberId).collect());
    while !network.lock().handlers.contains_key(&MemberId(id)) {
        tokio::task::yield_now().await;
    }
    server
}

/// Starts two members on one chain, and installs a block filter on the first.
async fn pair(node: &Node) -> ([Server; 2], Arc<Mutex<Network>>, Value) {
    let network = Arc::default();
    let owner = join(server(node, Config::default()), 1, &network).await;
    let other = join(server(node, Config::default()), 2, &network).await;
    let filter = ask(&owner, "eth_newBlockFilter", &Value::Null).await;
    ([owner, other], network, filter)
}

/// Returns the result of a response, or the message of its error.
fn outcome(response: &Value) -> Value {
    response.get("result").unwrap_or(&response["error"]["message"]).clone()
}

pub(super) async fn ask(server: &Server, method: &str, param: &Value) -> Value {
    outcome(&exchange(server, 1, request(method, json!([param]))).await)
}

async fn stamped(server: &Server, stamp: &str, body: Value) -> (StatusCode, Value) {
    let response = post(server, 1, &[(REQUEST_HEADER, stamp)], body.to_string().into()).await;
    let status = response.status();
    (
        status,
        serde_json::from_slice(&axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap())
            .unwrap(),
    )
}

/// Executes an empty block, and returns what a block filter reports for it.
pub(super) fn grow(node: &mut Node) -> Value {
    node.execute(vec![]);
    json!([node.shared.newest().unwrap().hash_slow()])
}

#[actix::test]
async fn every_member_serves_a_filter_until_it_is_uninstalled() {
    let mut node = Node::at(1);
    let (members, _, filter) = pair(&node).await;
    for turn in [1, 0, 1, 1, 0] {
        let block = grow(&mut node);
        assert_eq!(ask(&members[turn], "eth_getFilterChanges", &filter).await, block);
        assert_eq!(ask(&members[1 - turn], "eth_getFilterChanges", &filter).await, json!([]));
    }
    let (block, logs) = (grow(&mut node), request("eth_getLogs", json!([{}])));
    let batch =
        exchange(&members[1], 1, json!([logs, request("eth_getFilterChanges", json!([filter]))])).await;
    assert_eq!(batch[1]["result"], block);

    let logs = ask(&members[1], "eth_newFilter", &json!({})).await;
    assert_eq!(ask(&members[0], "eth_getFilterLogs", &logs).await, json!([]));
    assert_eq!(ask(&members[1], "eth_getFilterLogs", &filter).await, "filter not found");
    for uninstalled in [true, false] {
        assert_eq!(ask(&members[0], "eth_uninstallFilter", &logs).await, uninstalled);
    }
    for id in [logs, json!("0x1"), json!(U256::MAX)] {
        for member in &members {
            assert_eq!(ask(member, "eth_getFilterChanges", &id).await, "filter not found");
        }
    }
}

#[actix::test]
async fn a_cut_off_member_does_not_deny_a_living_filter() {
    let mut node = Node::at(1);
    let ([_owner, _standby], network, filter) = pair(&node).await;
    let other = join(server(&node, Config::default()), 3, &network).await;
    network.lock().loses_replies = true;
    let logs = ask(&other, "eth_getFilterLogs", &filter).await;
    assert_eq!(logs, "no reply from the filter's member: try again");
    network.lock().loses_replies = false;
    let block = grow(&mut node);
    assert_eq!(ask(&other, "eth_getFilterChanges", &filter).await, block);

    network.lock().loses_replies = true;
    tokio::time::pause();
    for expected in [&logs, &logs, &json!("filter not found")] {
        assert_eq!(ask(&other, "eth_getFilterLogs", &filter).await, *expected, "the members count as lost");
        tokio::time::advance(Duration::from_secs(160)).await;
    }
}

#[actix::test]
async fn a_reply_lost_between_members_is_read_again() {
    let mut node = Node::at(1);
    let ([owner, _standby], network, filter) = pair(&node).await;
    let other = join(server(&node, Config::default()), 3, &network).await;
    let block = grow(&mut node);
    network.lock().loses_replies = true;
    assert!(ask(&other, "eth_getFilterChanges", &filter).await.is_string());
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(5)).await;
    tokio::time::resume();
    for expected in [json!([]), block, json!([])] {
        assert_eq!(ask(&owner, "eth_getFilterChanges", &filter).await, expected);
    }
}

#[actix::test]
async fn a_poll_whose_response_is_refused_loses_no_events() {
    let mut node = Node::at(1);
    let ([_owner, other], _, filter) = pair(&node).await;
    let blocks: Vec<Value> = (0..10).map(|_| grow(&mut node)[0].clone()).collect();
    // Leave room for an error, but not for ten hashes.
    let reserve = |bytes| {
        let mut reservation = as_client(&other, 1).capacity().answer_memory();
        reservation.grow_to(bytes).ok().map(|()| reservation)
    };
    let mut earlier: Vec<_> = std::iter::from_fn(|| reserve(64 << 10)).collect();
    earlier.pop();
    earlier.extend(reserve((64 << 10) - 512));
    assert!(ask(&other, "eth_getFilterChanges", &filter).await.is_string());
    drop(earlier);
    assert_eq!(ask(&other, "eth_getFilterChanges", &filter).await, json!(blocks));
}

#[actix::test]
async fn a_repeated_poll_gets_the_same_events() {
    let mut node = Node::at(1);
    let ([owner, other], _, filter) = pair(&node).await;
    let poll = request("eth_getFilterChanges", json!([filter]));
    let first = grow(&mut node);
    let (_, lost) = stamped(&other, "20.1", json!([poll, poll])).await;
    assert_eq!([outcome(&lost[0]), outcome(&lost[1])], [first, json!([])]);
    let second = grow(&mut node);
    assert_eq!(stamped(&owner, "20.1", json!([poll, poll])).await.1, lost);
    assert_eq!(stamped(&other, "10.0", poll.clone()).await.1["result"], json!([]), "its client has left");
    assert_eq!(stamped(&other, "20.2", poll).await.1["result"], second);
}

#[actix::test]
async fn a_repeated_send_gets_the_hash_if_pending_or_mined() {
    let mut node = Node::at(0);
    let transfer =
        |nonce, wei| Key::of(0).transfer(CHAIN_ID, nonce, Address::ZERO, U256::from(wei), 10_000_000_000);
    let (mined, pending) = (transfer(0, 1), transfer(1, 1));
    node.execute(vec![Tx(mined.0.clone())]);
    let (api, _queue) = node.member(10).await;
    let member = Server::Embedded(api);
    let send = async |raw| {
        outcome(&stamped(&member, "1.0", request("eth_sendRawTransaction", json!([raw]))).await.1)
    };
    for raw in [&mined, &pending, &pending] {
        assert_eq!(send(raw.clone()).await, json!(alloy_primitives::keccak256(raw)));
    }
    assert_eq!(send(transfer(0, 2)).await, "nonce too low: next nonce 1, tx nonce 0");
    assert_eq!(ask(&member, "eth_sendRawTransaction", &json!(pending)).await, "already known");
}

#[tokio::test]
async fn only_a_load_balancer_gets_503_for_an_unavailable_node() {
    let member = server(&Node::at(0), Config::default());
    let error = |code: i64| json!({ "id": 1, "error": { "code": code, "message": "" } }).to_string();
    assert_eq!(member.status_of(error(-32002).as_bytes()), StatusCode::OK);
    let headers = [(REQUEST_HEADER.parse().unwrap(), "1.0".parse().unwrap())].into_iter().collect();
    let member = member.stamped(&headers);
    assert_eq!(member.status_of(error(-32002).as_bytes()), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(member.status_of(error(-32000).as_bytes()), StatusCode::OK);
}
