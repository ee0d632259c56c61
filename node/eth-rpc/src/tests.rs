//! Tests the JSON-RPC API on an in-memory chain: geth compatibility, batches and forwarding.

mod accountant;
mod addresses;
mod amsterdam;
mod attempts;
mod blooms;
mod budgets;
mod calls;
mod contact;
mod copies;
mod events;
mod extensions;
mod external;
mod fee_rules;
mod fees;
mod forced;
mod freshness;
mod front;
mod full_nodes;
mod fuzz;
mod gateway_tests;
mod gzip;
mod history;
mod like_geth;
mod limits;
mod metrics;
mod next_block;
mod otterscan;
mod overload;
mod overrides;
mod parity;
mod private_pool;
mod proofs;
mod receipts;
mod relaying;
mod repeats;
mod sockets;
mod spelling;
mod stalls;
mod state_changes;
mod tip_cap;

use std::sync::Arc;

use alloy_primitives::{Address, U256};
use baton_evm_engine::dev::Key;
use baton_evm_engine::dev::blocks::{Blocks, CHAIN_ID, funds};
use baton_evm_engine::fixtures::queue::{FakeQueue, start};
use baton_evm_engine::rules::genesis;
use baton_evm_engine::{Chain, Evm, EvmHandle};
use baton_messages::chain::{Block, Data, Header, Metadata};
use baton_messages::command::{BlockEntry, Command, ForcedPosition, Verdict};
use baton_messages::engine::InitChain;
use baton_messages::types::{Height, Term, Timestamp, Tip, Tx};
use baton_ports::engine::Execution;
use baton_storage::Store;
use baton_storage::memory::{Disk, options};
use baton_storage::raft_types::{Entry, Payload, log_id};
use serde_json::{Value, json};

use super::forward::{Forward, Member, Posted as Answered};
use super::message::Incoming;
use super::socket::Subscriptions;
use super::{Api, Config, Server, Submission};

/// Length of the test chain. Blocks 10 and 20 have 60 transactions each.
const BLOCKS: u64 = 20;

/// Returns the timestamp of the block at `height`.
fn time(height: u64) -> Timestamp {
    Timestamp((1_700_000_000 + height) * 1_000_000_000)
}

/// A node's engine and store.
struct Node {
    store: Store,
    shared: EvmHandle,
    engine: Evm,
    next: Blocks,
}

impl Node {
    /// Creates a node that has executed the first `blocks` blocks of the test chain. The same chain is used
    /// for the comparison with geth.
    fn at(blocks: u64) -> Self {
        let mut node = Self::of(Arc::new(Chain::read(&genesis::new(CHAIN_ID, &funds())).unwrap()));
        for _ in 0..blocks {
            let txs = node.next.next().expect("they do not end").into_iter().map(|tx| Tx(tx.0)).collect();
            node.execute(txs);
        }
        node
    }

    /// Creates a node that has block 0 of `chain`.
    fn of(chain: Arc<Chain>) -> Self {
        let mut options = options("geth");
        options.genesis.start_time = time(1);
        let store = Store::create_in_memory(&Disk::new(), options, uuid::Uuid::from_u128(1)).unwrap();
        let shared = EvmHandle::new(chain);
        let engine = Evm::open(store.backend(), shared.clone(), baton_evm_engine::Config::default()).unwrap();
        let mut node = Self { store, shared, engine, next: Blocks::default() };
        let genesis =
            InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "geth".to_owned() };
        futures::executor::block_on(node.engine.init_chain(genesis)).unwrap();
        node
    }

    fn execute(&mut self, txs: Vec<Tx>) {
        let tip = self.store.reader().tip();
        let height = tip.height.next();
        let time = time(height.0);
        let last_data_hash = bytes::Bytes::new();
        let metadata = Metadata { chain_id: "geth".to_owned(), height, time, last_data_hash };
        let data = Data { metadata: Some(metadata), txs };
        let header = Header {
            height,
            time,
            last_header_hash: if tip == Tip::default() { bytes::Bytes::new() } else { tip.hash.to_bytes() },
            data_hash: data.commitment().to_bytes(),
            validator_hash: self.shared.chain().rules().notice(height),
            chain_id: "geth".to_owned(),
            ..Header::default()
        };
        let block = Block::shared(header, data);
        let (term, forced) = (Term(1), ForcedPosition::default());
        let entry = BlockEntry { term, block: Arc::clone(&block), tail: None, forced };
        let payload = Payload::Normal(Command::Block(entry));
        let entry = Entry { log_id: log_id(1, height.0), payload };
        let verdicts = self.store.writer(Box::new(|_| {})).import(&[entry]).unwrap();
        assert!(matches!(verdicts[..], [Verdict::Committed(_)]), "{verdicts:?}");
        futures::executor::block_on(self.engine.execute_block(block)).unwrap();
    }

    fn api(&self, submission: Submission) -> Api {
        let (backend, reader) = (self.store.backend(), self.store.reader());
        // No answer may depend on the speed of this machine.
        let execution = super::CallLimits { timeout: budgets::AMPLE.timeout, ..Default::default() };
        Api::new(Config { execution, ..Config::default() }, self.shared.clone(), backend, reader, submission)
    }

    /// Starts the pool on a queue with room for `room` transactions, and returns a member's API.
    async fn member(&self, room: usize) -> (Api, actix::Addr<FakeQueue>) {
        let queue = FakeQueue::with_room_for(room);
        start(&self.shared, self.store.backend(), Some(&queue)).await;
        (self.api(Submission::Queue), queue)
    }

    /// Starts a pool without a queue, and returns a full node's API.
    async fn full_node(&self, members: Vec<Box<dyn Member>>) -> Api {
        start(&self.shared, self.store.backend(), None).await;
        self.api(Submission::Forward(Forward::new(members)))
    }

    /// Returns a read-only API, which rejects transactions.
    fn reads(&self) -> Api {
        self.api(Submission::Forward(Forward::new(vec![])))
    }
}

impl Api {
    /// Handles a message as the server does, without a transport.
    async fn respond(&self, body: &[u8], subscriptions: Option<&mut Subscriptions>) -> Option<Vec<u8>> {
        let incoming = Incoming::parse(body, self.config.batch);
        Server::Embedded(self.clone()).respond(incoming, subscriptions).await.map(Vec::from)
    }
}

fn parsed(answer: Option<Vec<u8>>) -> Value {
    serde_json::from_slice(&answer.expect("an answer is expected")).unwrap()
}

/// The test `the_evm_makes_the_blocks_that_geth_makes` recorded the expected responses from a running geth.
#[tokio::test]
async fn answers_are_those_of_geth() {
    let api = Node::at(BLOCKS).reads();
    let all: Vec<Value> = serde_json::from_str(include_str!("tests/geth-1.17.11.json")).unwrap();
    let mut different = vec![];
    for request in &all {
        let method = request["method"].as_str().unwrap();
        let ours = match api.answer(method, request["params"].clone()).await {
            Ok(result) => json!({ "result": result }),
            Err(error) => json!({ "error": error }),
        };
        if ours != request["answer"] {
            let (ours, theirs) = (&ours, &request["answer"]);
            different.push(format!("{method} {}\n  ours {ours}\n  geth {theirs}", request["params"]));
        }
    }
    assert!(different.is_empty(), "{} of {}:\n{}", different.len(), all.len(), different.join("\n"));
}

#[tokio::test]
async fn a_batch_is_answered_in_order_and_within_its_bounds() {
    let node = Node::at(3);
    let api = node.reads();
    let request = |id: usize| json!({ "id": id, "method": "eth_getBlockByNumber", "params": [format!("{:#x}", id % 4), false] });
    let all: Vec<Value> = (0..1_000).map(request).collect();
    let answers = parsed(api.respond(json!(all).to_string().as_bytes(), None).await);
    for (id, answer) in answers.as_array().unwrap().iter().enumerate() {
        assert_eq!(
            (&answer["id"], &answer["result"]["number"]),
            (&json!(id), &json!(format!("{:#x}", id % 4)))
        );
    }
    assert_eq!(answers.as_array().unwrap().len(), 1_000);

    let many = json!([&all[..], &[request(0)]].concat()).to_string();
    let refused = parsed(api.respond(many.as_bytes(), None).await);
    assert_eq!(
        refused,
        json!([{ "jsonrpc": "2.0", "id": 0, "error": { "code": -32600, "message": "batch too large" } }])
    );

    let mixed =
        json!([1, { "id": 7, "method": "eth_chainId" }, { "method": "eth_chainId" }, [8, "eth_chainId", []]]);
    let answers = parsed(api.respond(mixed.to_string().as_bytes(), None).await);
    let codes: Vec<_> = answers.as_array().unwrap().iter().map(|answer| &answer["error"]["code"]).collect();
    assert_eq!(codes, [&json!(-32600), &Value::Null, &json!(-32600)]);

    let small = Api { config: Config { answer_bytes: 3_000, ..Config::default() }.into(), ..api };
    let answers = parsed(small.respond(json!(all[..9]).to_string().as_bytes(), None).await);
    let refused =
        answers.as_array().unwrap().iter().filter(|answer| answer["error"]["code"] == -32003).count();
    assert!((1..9).contains(&refused), "{refused} of 9");
}

#[tokio::test]
async fn subscriptions_begin_and_end_within_a_batch() {
    let mut node = Node::at(1);
    let api = node.reads();
    let mut subscriptions = Subscriptions::default();
    let batch = json!([
        { "id": 1, "method": "eth_subscribe", "params": ["newHeads"] },
        { "id": 2, "method": "eth_blockNumber" },
        { "id": 3, "method": "eth_subscribe", "params": ["nothing"] },
    ]);
    let batch = batch.to_string().into_bytes();
    let answers = parsed(api.respond(&batch, Some(&mut subscriptions)).await);
    assert_eq!((&answers[1]["result"], &answers[2]["error"]["code"]), (&json!("0x1"), &json!(-32601)));
    let id = answers[0]["result"].clone();
    node.execute(vec![]);
    let notification: Value = serde_json::from_slice(&subscriptions.next().await.unwrap()[0]).unwrap();
    assert_eq!(notification["params"]["subscription"], id);
    assert_eq!(notification["params"]["result"]["number"], "0x2");
    assert_eq!(node.shared.newest().unwrap().number, 2, "transactions are judged by this block");
    let end = json!([{ "id": 1, "method": "eth_unsubscribe", "params": [id] }]).to_string();
    assert_eq!(parsed(api.respond(end.as_bytes(), Some(&mut subscriptions)).await)[0]["result"], true);

    let refused = parsed(api.respond(&batch, None).await);
    assert_eq!(refused[0]["error"]["message"], "notifications not supported");
}

#[actix::test]
async fn batched_transactions_share_one_write_but_fail_separately() {
    let node = Node::at(0);
    let key = Key::of(0);
    let send = |nonce: u64| {
        let raw = key.transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000);
        json!({ "id": nonce, "method": "eth_sendRawTransaction", "params": [raw] })
    };
    let (api, queue) = node.member(4).await;
    let errors = async |batch: Value| {
        let answers = parsed(api.respond(batch.to_string().as_bytes(), None).await);
        let answers = answers.as_array().unwrap().clone();
        assert!(
            answers.iter().zip(batch.as_array().unwrap()).all(|(answer, sent)| answer["id"] == sent["id"])
        );
        let errors: Vec<Value> = answers.iter().map(|answer| answer["error"]["message"].clone()).collect();
        (errors, FakeQueue::take_writes(&queue).await)
    };
    let unreadable = json!({ "id": 7, "method": "eth_sendRawTransaction", "params": ["0x01"] });
    let missing = json!({ "id": 8, "method": "eth_sendRawTransaction" });
    let count = json!({ "id": 9, "method": "eth_getTransactionCount", "params": [key.address(), "pending"] });
    let (errors_of_all, posts) =
        errors(json!([send(0), unreadable, send(1), missing, send(1), send(2), count])).await;
    let null = Value::Null;
    let known = json!("already known");
    assert_eq!(
        (&errors_of_all[0], &errors_of_all[2], &errors_of_all[5], &errors_of_all[6]),
        (&null, &null, &null, &null)
    );
    assert_eq!(errors_of_all[4], known);
    assert!(errors_of_all[1].is_string() && errors_of_all[3].is_string());
    assert_eq!(posts, [4], "the repeated one is known only once the first is durable");

    let (errors, posts) = errors(json!([send(3), send(4)])).await;
    assert_eq!(errors, [null, json!("txpool is full")]);
    assert_eq!(posts, [2]);
}

/// A member that runs in this process.
struct LocalMember(Api);

impl Member for LocalMember {
    fn name(&self) -> &str {
        "near"
    }

    fn post(&self, request: Vec<u8>) -> Answered<'_> {
        Box::pin(async move { Ok(self.0.respond(&request, None).await.expect("it has an id")) })
    }
}

#[actix::test]
async fn a_full_node_uses_a_member_for_submission_and_pending_nonces() {
    let (member, follower) = (Node::at(0), Node::at(0));
    let near = LocalMember(member.member(10).await.0);
    let api = follower.full_node(vec![Box::new(near)]).await;
    let key = Key::of(0);
    let raw = |nonce| key.transfer(CHAIN_ID, nonce, Address::ZERO, U256::ONE, 2_000_000_000);
    let count = async |tag| api.answer("eth_getTransactionCount", json!([key.address(), tag])).await.unwrap();
    let hash = api.answer("eth_sendRawTransaction", json!([raw(0)])).await.unwrap();
    assert_eq!((count("pending").await, count("latest").await), (json!("0x1"), json!("0x0")));
    let shown = api.answer("eth_getTransactionByHash", json!([hash])).await.unwrap();
    assert_eq!((&shown["hash"], &shown["blockHash"]), (&hash, &Value::Null));
    let again = api.answer("eth_sendRawTransaction", json!([raw(0)])).await.unwrap_err();
    assert_eq!((again.code, &*again.message), (-32000, "already known"));

    let request = json!([{ "from": key.address(), "to": Address::ZERO, "value": "0x1" }]);
    let filled = api.answer("eth_fillTransaction", request).await.unwrap();
    assert_eq!((&filled["tx"]["nonce"], &filled["tx"]["gas"]), (&json!("0x1"), &json!("0x5208")));

    let alone = follower.reads();
    let refused = alone.answer("eth_sendRawTransaction", json!([raw(1)])).await.unwrap_err();
    assert!(refused.message.contains("eth.forward"), "{refused}");
}

#[actix::test]
async fn a_resubmission_after_a_lost_reply_counts_as_accepted() {
    /// A member that processes requests but loses the responses.
    struct Lossy(Api);

    impl Member for Lossy {
        fn name(&self) -> &str {
            "lossy"
        }

        fn post(&self, request: Vec<u8>) -> Answered<'_> {
            Box::pin(async move {
                self.0.respond(&request, None).await;
                Err(super::forward::NoAnswer::Lost("reset".to_owned()))
            })
        }
    }

    let (member, follower) = (Node::at(0), Node::at(0));
    let api = member.member(10).await.0;
    let members: Vec<Box<dyn Member>> = vec![Box::new(Lossy(api.clone())), Box::new(LocalMember(api))];
    let api = follower.full_node(members).await;
    let raw = Key::of(0).transfer(CHAIN_ID, 0, Address::ZERO, U256::ONE, 2_000_000_000);
    let hash = api.answer("eth_sendRawTransaction", json!([raw])).await.unwrap();
    assert_eq!(hash, json!(alloy_primitives::keccak256(&raw)));
}
