//! Tests the port of `baton force --listen` with a full node as its upstream, whose members are away.

use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use ::gateway::{Gateway, table};
use alloy_consensus::{TxEip1559, TxEip7702, TxLegacy};
use alloy_eips::eip7702::Authorization;
use alloy_primitives::{Bytes, TxKind, keccak256};
use axum::http::HeaderMap;
use baton_evm_engine::Clock;
use baton_messages::da::DaError;
use baton_messages::types::DaHeight;
use baton_ports::da_cost::Pricing;

use super::*;
use crate::forced::{Options, Payment, Port};
use crate::forward::NoAnswer;

const FEE: u128 = 10_000_000_000;

pub(super) struct Away;

impl Member for Away {
    fn name(&self) -> &str {
        "away"
    }

    fn post(&self, _: Vec<u8>) -> Answered<'_> {
        Box::pin(std::future::ready(Err(NoAnswer::NotSent("refused".to_owned()))))
    }
}

#[derive(Default)]
struct Da {
    blobs: Vec<Bytes>,
    failure: Option<DaError>,
    saved: Vec<Payment>,
    is_disk_full: bool,
}

struct Stage {
    node: Node,
    gateway: Gateway,
    port: Port,
    da: Rc<RefCell<Da>>,
}

fn options() -> Options {
    Options {
        origins: vec![],
        clients: crate::clients::ClientLimits::default(),
        blob_bytes: usize::MAX,
        pricing: Pricing::default(),
        budget_utia: 1_000_000,
        inclusion_time: Duration::from_secs(600),
        clock: Clock::default(),
    }
}

impl Stage {
    async fn of(node: Node) -> Self {
        Self::with(node, options(), vec![]).await
    }

    async fn with(node: Node, options: Options, saved: Vec<Payment>) -> Self {
        let router = Server::Embedded(node.full_node(vec![Box::new(Away)]).await).router();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let gateway = Gateway::before(listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let (port, poster) = Port::connect(&gateway.url(), options).await.unwrap();
        let da = Rc::new(RefCell::new(Da::default()));
        let (shared, disk) = (Rc::clone(&da), Rc::clone(&da));
        let save = move |payments: &[Payment]| {
            let mut disk = disk.borrow_mut();
            if disk.is_disk_full {
                return Err("no space".to_owned());
            }
            disk.saved = payments.to_vec();
            Ok(())
        };
        actix::spawn(poster.run(saved, save, async move |txs: Vec<bytes::Bytes>| {
            let mut da = shared.borrow_mut();
            if let Some(failure) = da.failure.take() {
                return Err(failure);
            }
            da.blobs.extend(txs.into_iter().map(Bytes));
            Ok(DaHeight(1))
        }));
        Self { node, gateway, port, da }
    }

    async fn post(&self, body: Value) -> Value {
        let (headers, body) = (HeaderMap::new(), body.to_string());
        let answer = self.port.clone().respond(Ipv4Addr::LOCALHOST.into(), &headers, body.as_bytes()).await;
        serde_json::from_slice(&answer).unwrap()
    }

    async fn ask(&self, method: &str, params: Value) -> Value {
        self.post(json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params })).await
    }

    /// Returns the hash or the error message.
    async fn send(&self, raw: &Bytes) -> String {
        let answer = self.ask("eth_sendRawTransaction", json!([raw])).await;
        answer["result"].as_str().or(answer["error"]["message"].as_str()).unwrap().to_owned()
    }

    async fn pending_nonce(&self) -> Value {
        self.ask("eth_getTransactionCount", json!([Key::of(0).address(), "pending"])).await["result"].take()
    }
}

fn terms(nonce: u64) -> TxEip1559 {
    let to = Address::repeat_byte(7).into();
    TxEip1559 {
        chain_id: CHAIN_ID,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: FEE,
        to,
        ..TxEip1559::default()
    }
}

fn hash(raw: &Bytes) -> String {
    keccak256(raw).to_string()
}

#[actix::test]
async fn a_tx_that_cannot_run_is_not_paid_for() {
    let (mut node, key) = (Node::at(0), Key::of(0));
    node.execute(vec![Tx(key.raw(terms(0)).0)]);
    let stage = Stage::of(node).await;
    let unprotected = TxLegacy { nonce: 1, gas_price: FEE, gas_limit: 60_000, ..TxLegacy::default() };
    let bytes = |count| Bytes::from(vec![1; count]);
    let creation = TxEip1559 { to: TxKind::Create, gas_limit: 9_000_000, input: bytes(100_000), ..terms(1) };
    let mut wrong = Vec::new();
    for (raw, cause) in [
        (Bytes::new(), "too short"),
        (Bytes::from([2, 0xc0]), "rlp"),
        (Bytes::from([0x76, 0xc0]), "type 118"),
        (key.raw(alloy_consensus::TxEip4844::default()), "type 3"),
        (key.raw(unprotected), "replay-protected"),
        (key.raw(TxEip7702 { chain_id: CHAIN_ID, ..TxEip7702::default() }), "empty auth list"),
        (key.raw(TxEip1559 { chain_id: 1, ..terms(1) }), "invalid chain id"),
        (key.raw(TxEip1559 { input: bytes(128 << 10), ..terms(1) }), "oversized"),
        (key.raw(terms(0)), "nonce too low"),
        (key.raw(terms(2)), "nonce too high"),
        (Key::of(9_999).raw(terms(0)), "insufficient funds"),
        (key.raw(TxEip1559 { max_fee_per_gas: 1, ..terms(1) }), "less than block base fee"),
        (key.raw(TxEip1559 { max_priority_fee_per_gas: FEE + 1, ..terms(1) }), "higher than max fee"),
        (key.raw(TxEip1559 { gas_limit: 20_999, ..terms(1) }), "intrinsic gas too low"),
        (key.raw(TxEip1559 { gas_limit: 40_000, input: bytes(1_000), ..terms(1) }), "floor data gas"),
        (key.raw(TxEip1559 { gas_limit: (1 << 24) + 1, ..terms(1) }), "gas limit too high"),
        (key.raw(TxEip1559 { gas_limit: 1 << 40, ..terms(1) }), "exceeds block gas limit"),
        (key.raw(creation), "max initcode size"),
    ] {
        let answer = stage.send(&raw).await;
        if !answer.contains(cause) {
            wrong.push(format!("{cause}: {answer}"));
        }
    }
    assert_eq!((wrong, stage.da.borrow().blobs.len()), (vec![], 0));
}

fn node_with(edit: impl FnOnce(&mut Value)) -> Node {
    let mut file: Value = serde_json::from_str(&genesis::new(CHAIN_ID, &funds())).unwrap();
    edit(&mut file);
    Node::of(Arc::new(Chain::read(&file.to_string()).unwrap()))
}

#[actix::test]
async fn the_port_and_the_pool_accept_what_the_next_block_runs() {
    let delegation = Authorization { chain_id: U256::ZERO, address: Address::ZERO, nonce: 0 };
    let signature = Key::of(9).sign_hash(delegation.signature_hash());
    let authorization_list = vec![delegation.into_signed(signature)];
    let (chain_id, gas_limit) = (CHAIN_ID, 400_000);
    let txs = [
        Key::of(0).raw(TxEip1559 { to: TxKind::Create, gas_limit, ..terms(0) }),
        Key::of(1).raw(TxEip1559 { to: TxKind::Create, gas_limit, input: vec![0xfe].into(), ..terms(0) }),
        Key::of(2).raw(TxEip1559 { gas_limit: 15_000, ..terms(0) }),
        Key::of(3).raw(TxEip1559 { gas_limit: 31_000, input: vec![0; 1_000].into(), ..terms(0) }),
        Key::of(4).raw(TxEip1559 { gas_limit: (1 << 24) + 1, ..terms(0) }),
        Key::of(5).raw(TxEip7702 {
            chain_id,
            gas_limit,
            max_fee_per_gas: FEE,
            authorization_list,
            ..TxEip7702::default()
        }),
    ];
    let (first, barred, now) = (Key::of(0).address(), Key::of(9).address(), time(1).0 / 1_000_000_000);
    let senders = json!({ "senderListMode": "deny", "senderListAdmin": first, "senderList": [barred] });
    for (evolve, has_fork, expected) in [
        (json!({}), false, [true, true, false, true, false, true]),
        (json!({}), true, [true, true, true, false, true, true]),
        (json!({ "deployAllowlist": [first] }), false, [true, false, false, true, false, true]),
        (json!({ "gasPerByte": 100 }), false, [true, true, false, false, false, true]),
        (senders, false, [true, true, false, true, false, false]),
    ] {
        let edit = |file: &mut Value| {
            file["config"]["evolve"] = evolve.clone();
            if has_fork {
                genesis::add_amsterdam(file, now);
            }
        };
        let (clock, mut member) = (Clock::new(move || now), node_with(edit));
        member.shared.clock = clock.clone();
        let pool = member.member(10).await.0;
        let mut stage = Stage::with(node_with(edit), Options { clock, ..options() }, vec![]).await;
        let (mut posted, mut pooled, mut mined) = (vec![], vec![], vec![]);
        for raw in &txs {
            posted.push(stage.send(raw).await == hash(raw));
            pooled.push(pool.answer("eth_sendRawTransaction", json!([raw])).await.is_ok());
        }
        stage.node.execute(txs.iter().map(|raw| Tx(raw.0.clone())).collect());
        for raw in &txs {
            mined
                .push(stage.ask("eth_getTransactionReceipt", json!([hash(raw)])).await["result"].is_object());
        }
        assert_eq!([posted, pooled, mined], [expected; 3], "{evolve}, Amsterdam: {has_fork}");
    }
}

#[actix::test]
async fn the_port_posts_no_tx_that_could_end_a_free_chain() {
    for (has_rule, has_fork, target) in
        [(false, false, 100_000), (false, true, 30_000_000), (true, true, 30_000_000)]
    {
        let stage = Stage::of(node_with(|file| {
            file["baseFeePerGas"] = json!("0x0");
            file["gasLimit"] = json!(2 * target);
            file["config"]["evolve"] = json!({ "freeGas": has_rule });
            if has_fork {
                genesis::add_amsterdam(file, 0);
            }
        }))
        .await;
        for (sender, gas_limit, is_posted) in [(0, target, true), (1, target + 1, has_rule)] {
            let raw = Key::of(sender).raw(TxEip1559 { gas_limit, max_fee_per_gas: 0, ..terms(0) });
            let (answer, expected) =
                (stage.send(&raw).await, if is_posted { hash(&raw) } else { "gas target".into() });
            assert!(answer.contains(&expected), "{gas_limit}, rule: {has_rule}: {answer}");
        }
    }
}

#[actix::test]
async fn the_budget_outlasts_a_restart() {
    let options = || Options { budget_utia: Pricing::default().fee([200]), ..options() };
    let (first, second) = (Key::of(0).raw(terms(0)), Key::of(1).raw(terms(0)));
    let stage = Stage::with(Node::at(0), options(), vec![]).await;
    stage.da.borrow_mut().is_disk_full = true;
    assert!(stage.send(&first).await.contains("has not reached") && stage.da.borrow().blobs.is_empty());
    stage.da.replace(Da { failure: Some(DaError::NotSent(String::new())), ..Da::default() });
    assert!(stage.send(&first).await.contains("has not reached") && stage.da.borrow().saved.is_empty());
    assert_eq!(stage.send(&first).await, hash(&first));
    let restarted = Stage::with(Node::at(0), options(), stage.da.take().saved).await;
    assert!(restarted.send(&second).await.contains("what is left"));
}

#[actix::test]
async fn a_wallet_continues_while_no_member_answers() {
    let (mut stage, key) = (Stage::of(Node::at(0)).await, Key::of(0));
    let half = TxEip1559 { value: funds()[0].balance / U256::from(2), ..terms(0) };
    let (first, second) = (key.raw(half.clone()), key.raw(terms(1)));
    let twice = tokio::join!(stage.send(&first), stage.send(&first));
    assert_eq!([twice.0, twice.1, stage.send(&first).await], [(); 3].map(|()| hash(&first)));
    assert_eq!(stage.pending_nonce().await, "0x1");
    assert!(stage.send(&key.raw(terms(0))).await.contains("cannot be replaced"));
    assert!(stage.send(&key.raw(TxEip1559 { nonce: 1, ..half })).await.contains("queued cost"));
    assert_eq!(stage.send(&second).await, hash(&second));
    assert_eq!(stage.da.borrow().blobs, [first.clone(), second]);

    let found = stage.ask("eth_getTransactionByHash", json!([hash(&first)])).await;
    assert_eq!([&found["result"]["nonce"], &found["result"]["blockNumber"]], [&json!("0x0"), &Value::Null]);
    stage.node.execute(vec![Tx(first.0.clone())]);
    let found = stage.ask("eth_getTransactionByHash", json!([hash(&first)])).await;
    assert_eq!((&found["result"]["blockNumber"], stage.pending_nonce().await), (&json!("0x1"), json!("0x2")));
}

#[actix::test]
async fn no_hash_is_returned_unless_da_has_the_blob() {
    let (stage, raw) = (Stage::of(Node::at(0)).await, Key::of(0).raw(terms(0)));
    let secret = || "celestia1account".to_owned();
    for (failure, cause) in
        [(DaError::NotSent(secret()), "has not reached"), (DaError::Unavailable(secret()), "may still run")]
    {
        stage.da.borrow_mut().failure = Some(failure);
        let answer = stage.send(&raw).await;
        assert!(answer.contains(cause) && !answer.contains(&secret()), "{answer}");
        assert_eq!(stage.pending_nonce().await, "0x0");
    }
    assert_eq!(stage.send(&raw).await, hash(&raw));
}

#[actix::test]
async fn a_posted_tx_is_awaited_at_an_upstream_that_lacks_blocks() {
    let mut node = Node::at(0);
    (0..8).for_each(|_| node.execute(vec![]));
    super::history::prune_without_marks(&node);
    let (stage, raw) = (Stage::of(node).await, Key::of(0).raw(terms(0)));
    let receipt = async || stage.ask("eth_getTransactionReceipt", json!([hash(&raw)])).await;
    assert_eq!(receipt().await["error"]["code"], 4444);
    assert_eq!(stage.send(&raw).await, hash(&raw));
    assert_eq!(receipt().await.get("result"), Some(&Value::Null));
}

#[actix::test]
async fn only_reads_reach_the_upstream() {
    let stage = Stage::of(Node::at(0)).await;
    assert_eq!(stage.ask("eth_blockNumber", Value::Null).await["result"], "0x0");
    stage.gateway.inject(table()[0]);
    let request = |method| json!({ "id": 1, "method": method, "params": [Key::of(0).raw(terms(0))] });
    let methods = [
        "eth_sendRawTransactionSync",
        "eth_sendRawTransactionConditional",
        "eth_sendTransaction",
        "eth_SendRawTransaction",
        "eth_sign",
        "eth_newPendingTransactionFilter",
        "txpool_content",
        "debug_setHead",
        "admin_peers",
    ];
    let answers = stage.post(methods.map(request).into_iter().collect()).await;
    let codes: Vec<_> = answers.as_array().unwrap().iter().map(|answer| &answer["error"]["code"]).collect();
    assert_eq!(codes, [&json!(-32601); 9]);
    let answers = stage.post(vec![request("eth_chainId"); 101].into()).await;
    assert_eq!((&answers[0]["error"]["message"], stage.gateway.injected()), (&json!("batch too large"), 0));
}

#[actix::test]
async fn no_reply_of_a_gateway_passes_for_the_upstreams() {
    let (stage, key) = (Stage::of(Node::at(0)).await, Key::of(0));
    let (posted, next) = (key.raw(terms(0)), key.raw(terms(1)));
    assert_eq!(stage.send(&posted).await, hash(&posted));
    let send = |raw: &Bytes| ("eth_sendRawTransaction", json!([raw]));
    let url = format!("http://user:opensesame@{}/?key=5f1c9a77b3e04d21", stage.gateway.address());
    for reply in table() {
        // Each request of the port, by a part of its text, and a client's request that causes it.
        for (part, (method, params)) in [
            ("eth_getBlockByNumber", send(&next)),
            ("eth_getTransactionCount", send(&next)),
            ("eth_getBalance", send(&next)),
            ("00ba71", send(&next)),
            ("eth_simulateV1", send(&next)),
            ("eth_getTransactionCount", ("eth_getTransactionCount", json!([key.address(), "pending"]))),
            ("eth_getTransactionReceipt", ("eth_getTransactionByHash", json!([hash(&posted)]))),
            ("eth_getTransactionReceipt", ("eth_getTransactionReceipt", json!([hash(&posted)]))),
        ] {
            stage.gateway.inject_with(move |request| request.body.contains(part).then_some(reply));
            let answer = stage.ask(method, params).await;
            assert_eq!(answer["error"]["code"], -32002, "{part}, {reply}: {answer}");
        }
        for part in ["eth_chainId", "baton_getChainParameters"] {
            stage.gateway.inject_with(move |request| request.body.contains(part).then_some(reply));
            let cause = Port::connect(&url, options()).await.unwrap_err();
            assert!(!cause.contains("opensesame") && !cause.contains("5f1c9a77"), "{cause}");
        }
    }
    assert_eq!(stage.da.borrow().blobs, [posted]);
}
