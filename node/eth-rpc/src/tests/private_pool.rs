//! Tests that a private pool shows a pending transaction only to clients that know its hash.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::{TxEip1559, TxLegacy};
use alloy_primitives::{B256, Bytes, TxKind, U256, hex, keccak256};
use baton_evm_engine::Clock;
use baton_evm_engine::dev::Key;
use baton_evm_engine::remote::RemoteHandle;
use baton_evm_engine::rules::senders::Senders;
use baton_evm_engine::rules::tx::Rules;
use baton_messages::types::Tx;
use serde_json::{Value, json};

use super::calls::{GWEI, TARGET, get, plain};
use super::external::external;
use super::limits::{exchange, request};
use super::sockets::{connect, receive, send};
use super::{LocalMember, Node};
use crate::methods::METHODS;
use crate::{Config, Server, SharedVisibility, Visibility};

/// The ways to serve clients.
#[derive(Clone, Copy, Debug)]
enum Setup {
    Member,
    FullNode,
    External,
}

const SETUPS: [Setup; 3] = [Setup::Member, Setup::FullNode, Setup::External];

/// Starts a server, and returns it with the nodes that must outlive it.
async fn start(setup: Setup, visibility: Visibility) -> (Server, [Node; 2]) {
    let nodes = [(); 2].map(|()| {
        let mut node = Node::at(0);
        node.shared.clock = Clock::new(|| 1_700_000_100);
        node
    });
    let member = nodes[0].member(10).await.0.with_visibility(visibility);
    let server = match setup {
        Setup::Member => Server::Embedded(member),
        Setup::FullNode => Server::Embedded(nodes[1].full_node(vec![Box::new(LocalMember(member))]).await),
        Setup::External => {
            let shared = RemoteHandle { pool: nodes[0].shared.pool.clone(), ..RemoteHandle::default() };
            external(Config::default(), shared).await.0
        }
    };
    (server.with_visibility(visibility), nodes)
}

async fn ask(server: &Server, method: &str, params: Value) -> Value {
    exchange(server, 1, request(method, params)).await
}

/// Returns a sender's first transaction. Its amount, input, gas and fees depend on `secret`.
fn order(secret: u8) -> Bytes {
    Key::of(0).raw(TxEip1559 {
        value: U256::from(secret),
        gas_limit: 100_000 + u64::from(secret),
        max_fee_per_gas: 100 * GWEI * u128::from(secret),
        max_priority_fee_per_gas: GWEI * u128::from(secret),
        ..plain(0, TARGET.into(), &vec![secret; secret.into()])
    })
}

/// Returns parameters that aim at the pending block, or at the sender and recipient of `order`.
fn probes() -> Vec<Value> {
    let (tag, sender, hash) = ("pending", Key::of(0).address(), B256::ZERO);
    // Reverts with the recipient's balance, which every kind of call then reports.
    let code = Bytes::from([&hex!("73")[..], TARGET.as_slice(), &hex!("315f5260205ffd")].concat());
    let call = json!({ "input": code });
    let payment = Key::of(1).raw(TxEip1559 { value: U256::ONE, ..plain(0, TARGET.into(), &[]) });
    let kinds = json!(["trace", "stateDiff"]);
    vec![
        json!([]),
        json!(["0x01"]),
        json!([tag]),
        json!([{ "blockNumber": tag }]),
        json!([tag, true]),
        json!([tag, kinds]),
        json!([tag, "0x0", 10]),
        json!([tag, 1, TARGET, "0x", 10]),
        json!(["0x1", tag, [50]]),
        json!([sender]),
        json!([sender, 0, 10]),
        json!([TARGET, tag]),
        json!([TARGET, "0x0", tag]),
        json!([TARGET, [], tag]),
        json!([{ TARGET.to_string(): [hash] }, tag]),
        json!([hash, "0x0"]),
        json!([hash, []]),
        json!([hash]),
        json!([call]),
        json!([call, tag]),
        json!([call, kinds, tag]),
        json!([[[call, kinds]], tag]),
        json!([{ "blockStateCalls": [{ "calls": [call] }] }, tag]),
        json!([{ "fromBlock": tag, "toBlock": tag }]),
        json!([payment, kinds, tag]),
    ]
}

/// Returns the answers of every method to every probe while `order(secret)` is pending.
async fn walk(setup: Setup, visibility: Visibility, secret: u8) -> BTreeMap<&'static str, Vec<Value>> {
    let (server, _nodes) = start(setup, visibility).await;
    let filter = ask(&server, "eth_newPendingTransactionFilter", json!([])).await["result"].take();
    let sent = ask(&server, "eth_sendRawTransaction", json!([order(secret)])).await;
    assert_eq!(sent["result"], json!(keccak256(order(secret))), "{sent}");
    let events = ask(&server, "eth_getFilterChanges", json!([filter])).await;
    let mut answers = BTreeMap::from([("eth_getFilterChanges", vec![events])]);
    for method in METHODS {
        let seen = answers.entry(method.name).or_default();
        for params in probes() {
            let mut answer = ask(&server, method.name, params).await;
            // The ids of filters are random.
            if method.name.starts_with("eth_new") {
                answer["result"].take();
            }
            seen.push(answer);
        }
        let is_understood = seen.iter().any(|answer| answer["error"]["code"] != -32602);
        assert!(is_understood, "add parameters for {} to `probes`", method.name);
    }
    answers
}

/// Returns the methods with an answer that depends on the content of a stranger's pending transaction.
async fn leaks(setup: Setup, visibility: Visibility) -> BTreeSet<&'static str> {
    let (first, second) = (walk(setup, visibility, 1).await, walk(setup, visibility, 2).await);
    first.keys().copied().filter(|method| first[method] != second[method]).collect()
}

#[actix::test]
async fn no_answer_depends_on_a_strangers_transaction() {
    for setup in SETUPS {
        assert_eq!(leaks(setup, Visibility::Private).await, BTreeSet::new(), "{setup:?}");
    }
}

#[actix::test]
async fn the_same_walk_finds_the_routes_of_a_public_pool() {
    let routes = "
        debug_storageRangeAt debug_traceBlockByNumber debug_traceCall eth_call eth_estimateGas
        eth_feeHistory eth_getBalance eth_getBlockByNumber eth_getFilterChanges eth_getProof
        eth_getRawTransactionByBlockNumberAndIndex eth_getTransactionByBlockNumberAndIndex
        eth_getTransactionBySenderAndNonce eth_simulateV1 trace_block trace_call trace_callMany
        trace_rawTransaction trace_replayBlockTransactions txpool_content txpool_contentFrom txpool_inspect";
    assert_eq!(leaks(Setup::Member, Visibility::Public).await, routes.split_whitespace().collect());
}

#[actix::test]
async fn a_subscription_to_a_private_pool_is_refused_by_name() {
    for setup in SETUPS {
        let (server, _nodes) = start(setup, Visibility::Private).await;
        let (mut socket, _served) = connect(&server).await;
        send(&mut socket, request("eth_subscribe", json!(["newPendingTransactions"]))).await;
        let refusal = receive(&mut socket).await.unwrap();
        assert!(refusal["error"]["message"].to_string().contains("eth.private_pool"), "{setup:?}: {refusal}");
    }
}

#[actix::test]
async fn a_wallet_keeps_its_nonce_and_the_lookup_by_hash() {
    for setup in SETUPS {
        let (server, _nodes) = start(setup, Visibility::Private).await;
        let result = async |method, params| ask(&server, method, params).await["result"].take();
        let hash = result("eth_sendRawTransaction", json!([order(1)])).await;
        assert_eq!(result("eth_getTransactionCount", json!([Key::of(0).address(), "pending"])).await, "0x1");
        assert_eq!(result("eth_getTransactionByHash", json!([hash])).await["input"], "0x01");
        assert_eq!(result("eth_getRawTransactionByHash", json!([hash])).await, json!(order(1)));
        assert_eq!(result("baton_getTransactionStatus", json!([hash])).await["status"], "ready");
    }
}

#[actix::test]
async fn pending_is_an_empty_block_on_the_latest_state() {
    let node = Node::at(0);
    let api = node.member(10).await.0.with_visibility(Visibility::Private);
    get(&api, "eth_sendRawTransaction", json!([order(1)])).await;
    let block = get(&api, "eth_getBlockByNumber", json!(["pending", true])).await;
    assert_eq!((&block["number"], &block["transactions"]), (&json!("0x1"), &json!([])));
    let balance = async |tag| get(&api, "eth_getBalance", json!([Key::of(0).address(), tag])).await;
    assert_eq!(balance("pending").await, balance("latest").await);
}

#[actix::test]
async fn a_subscription_ends_once_the_pool_closes() {
    for setup in [Setup::Member, Setup::External] {
        let (server, _nodes) = start(setup, Visibility::Public).await;
        let visibility = SharedVisibility::from(Visibility::Public);
        let server = server.with_visibility(visibility.clone());
        let (mut socket, _served) = connect(&server).await;
        send(&mut socket, request("eth_subscribe", json!(["newPendingTransactions"]))).await;
        assert!(receive(&mut socket).await.unwrap()["result"].is_string(), "{setup:?}");
        visibility.replace(Visibility::Private);
        assert!(ask(&server, "eth_sendRawTransaction", json!([order(1)])).await["result"].is_string());
        let closed = receive(&mut socket).await;
        assert!(closed.is_err(), "{setup:?}: {closed:?}");
    }
}

#[actix::test]
async fn a_filter_fails_once_the_pool_closes() {
    let (server, _nodes) = start(Setup::Member, Visibility::Public).await;
    let visibility = SharedVisibility::from(Visibility::Public);
    let server = server.with_visibility(visibility.clone());
    let filter = ask(&server, "eth_newPendingTransactionFilter", json!([])).await["result"].take();
    visibility.replace(Visibility::Private);
    let polled = ask(&server, "eth_getFilterChanges", json!([filter])).await;
    assert!(polled["error"]["message"].to_string().contains("eth.private_pool"), "{polled}");
}

#[actix::test]
async fn a_full_node_learns_the_visibility_from_its_member() {
    for visibility in [Visibility::Public, Visibility::Private] {
        let (Server::Embedded(full), _nodes) = start(Setup::FullNode, visibility).await else {
            unreachable!("it is embedded");
        };
        assert_eq!(full.with_visibility(Visibility::Public).visibility_at_member().await, Some(visibility));
    }
}

#[actix::test]
async fn a_replaced_transaction_does_not_name_its_replacement() {
    let (server, _nodes) = start(Setup::Member, Visibility::Private).await;
    let hash = keccak256(order(1));
    let waiting = ask(&server, "eth_sendRawTransactionSync", json!([order(1), 60_000]));
    let replacing = async {
        while ask(&server, "baton_getTransactionStatus", json!([hash])).await["result"]["status"] != "ready" {
            tokio::task::yield_now().await;
        }
        ask(&server, "eth_sendRawTransaction", json!([order(2)])).await
    };
    let (ended, _) = tokio::join!(waiting, replacing);
    let status = ask(&server, "baton_getTransactionStatus", json!([hash])).await;
    assert_eq!(ended["error"]["message"], "replaced by transaction (private)");
    assert_eq!(status["result"]["reason"], "replaced by transaction (private)");
}

#[actix::test]
async fn an_external_client_gets_no_pending_transaction() {
    let node = Node::at(0);
    node.member(10).await;
    let shared = RemoteHandle { pool: node.shared.pool.clone(), ..RemoteHandle::default() };
    let (server, received) = external(Config::default(), shared).await;
    let server = server.with_visibility(Visibility::Private);
    assert!(ask(&server, "eth_sendRawTransaction", json!([order(1)])).await["result"].is_string());
    let Server::External(gateway) = server.clone() else { unreachable!("it is external") };
    gateway.clone().refill(vec![Tx(order(1).0)]).await;

    let unprotected =
        Key::of(1).raw(TxLegacy { gas_price: 100 * GWEI, gas_limit: 60_000, ..TxLegacy::default() });
    let refusal = gateway.offer(&Tx(unprotected.0)).await.unwrap_err();
    assert!(refusal.message.contains("replay-protected"), "{refusal}");
    assert_eq!(*received.lock(), [""; 0]);
}

#[actix::test]
async fn ev_reths_list_of_deployers_refuses_a_private_creation() {
    let senders = Senders::default().with_rules(Rules::EvReth);
    let (server, received) =
        external(Config::default(), RemoteHandle { senders, ..RemoteHandle::default() }).await;
    let Server::External(gateway) = server.with_visibility(Visibility::Private) else {
        unreachable!("it is external");
    };
    let tx = |key: u64, to: TxKind| Tx(Key::of(key).raw(plain(0, to, &[])).0);
    assert_eq!(gateway.offer(&tx(0, TxKind::Create)).await, Ok(()));
    assert_eq!(gateway.offer(&tx(1, TARGET.into())).await, Ok(()));
    let refusal = gateway.offer(&tx(1, TxKind::Create)).await.unwrap_err();
    assert!(refusal.message.contains("deploy allow-list"), "{refusal}");
    assert_eq!(*received.lock(), ["eth_call"; 2]);
}
