//! Tests hints, using fake Ethereum clients. A hint is the payload that the leader's client built for a
//! block. The leader shares it, so that followers need not build the block themselves.
//!
//! A fake client keeps no accounts. Its state root is a hash of all transactions so far.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes as Raw, U64, U256, keccak256};
use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use baton_messages::chain::{Block, Data, Header as ChainHeader};
use baton_messages::engine::{Executed, InitChain, TxResult};
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::{Height, Timestamp, Tx};
use baton_ports::engine::{Activity, Execution, Sharing};
use baton_storage::memory::Disk;
use bytes::Bytes;
use serde_json::{Value, json};

use super::token::Secret;
use super::{Config, Dialect, Remote, RemoteHandle};
use crate::dev::Key;

const SECRET: &str = "0707070707070707070707070707070707070707070707070707070707070707";
const GAS: u64 = 30_000_000;

/// The state of a fake client, and its request counts by method.
#[derive(Default)]
struct ClientState {
    blocks: HashMap<B256, Value>,
    chain: Vec<B256>,
    calls: BTreeMap<String, usize>,
    /// Whether building a block with transactions outlasts the client's own timeout.
    times_out: bool,
    /// The time that building takes.
    build_time: Duration,
    /// The keys that `debug_dbGet` finds, if the client has that method.
    database: Option<HashMap<Vec<u8>, Vec<u8>>>,
    is_geth: bool,
}

#[derive(Clone, Default)]
struct Client(Arc<Mutex<ClientState>>);

impl Client {
    /// Starts a fake client and returns it with its URL.
    async fn start() -> (Self, String) {
        let client = Self::default();
        let first = Header { gas_limit: GAS, timestamp: 100, ..Header::default() };
        client.state().insert(&first, &[]);
        let first = first.hash_slow();
        client.state().chain.push(first);
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().route("/", post(answer)).with_state(client.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        (client, url)
    }

    fn state(&self) -> MutexGuard<'_, ClientState> {
        self.0.lock()
    }

    /// Returns the numbers of blocks built and executed since the previous call.
    fn work(&self) -> (usize, usize) {
        let calls = std::mem::take(&mut self.state().calls);
        let count = |method: &str| calls.get(method).copied().unwrap_or_default();
        (count("testing_buildBlockV1"), count("engine_newPayloadV4"))
    }

    fn head(&self) -> B256 {
        *self.state().chain.last().unwrap()
    }
}

fn read<T: serde::de::DeserializeOwned>(value: &Value) -> T {
    serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{value}: {error}"))
}

/// Returns the fake state root after applying `txs` to `parent`.
fn root(parent: &Value, txs: &[Raw]) -> B256 {
    let before: B256 = read(&parent["stateRoot"]);
    txs.iter().fold(before, |root, tx| keccak256([root.as_slice(), tx].concat()))
}

impl ClientState {
    fn insert(&mut self, header: &Header, txs: &[Raw]) {
        let mut block = serde_json::to_value(header).unwrap();
        block["hash"] = json!(header.hash_slow());
        block["transactions"] = txs.iter().map(|tx| json!(keccak256(tx))).collect();
        self.blocks.insert(header.hash_slow(), block);
    }

    fn answer(&mut self, method: &str, params: &Value) -> Result<Value, (i64, &'static str)> {
        *self.calls.entry(method.to_owned()).or_default() += 1;
        let valid = |is_valid: bool| json!({ "status": if is_valid { "VALID" } else { "INVALID" } });
        match method {
            "eth_chainId" => Ok(json!("0x7")),
            "eth_getBlockByNumber" => {
                let number = match params[0].as_str() {
                    Some("latest") => self.chain.len() - 1,
                    _ => read::<U64>(&params[0]).to(),
                };
                Ok(self.chain.get(number).map_or(Value::Null, |hash| self.blocks[hash].clone()))
            }
            "testing_buildBlockV1" if self.times_out && params[2] != json!([]) => {
                Err((-32002, "request timed out"))
            }
            "testing_buildBlockV1" => {
                let (attributes, txs): (_, Vec<Raw>) = (&params[1], read(&params[2]));
                let parent = &self.blocks[&read::<B256>(&params[0])];
                let mut payload = json!({
                    "parentHash": params[0],
                    "feeRecipient": attributes["suggestedFeeRecipient"],
                    "stateRoot": root(parent, &txs),
                    "receiptsRoot": B256::ZERO,
                    "logsBloom": alloy_primitives::Bloom::ZERO,
                    "prevRandao": attributes["prevRandao"],
                    "blockNumber": U64::from(read::<U64>(&parent["number"]).to::<u64>() + 1),
                    "gasLimit": parent["gasLimit"],
                    "gasUsed": U64::from(21_000 * txs.len()),
                    "timestamp": attributes["timestamp"],
                    "extraData": "0x",
                    "baseFeePerGas": "0x7",
                    "withdrawals": [],
                    "transactions": txs,
                });
                payload["blockHash"] = json!(header(&payload).hash_slow());
                Ok(json!({ "executionPayload": payload, "executionRequests": [] }))
            }
            "engine_newPayloadV4" => {
                let (payload, header) = (&params[0], header(&params[0]));
                let txs: Vec<Raw> = read(&payload["transactions"]);
                let parent = &self.blocks[&header.parent_hash];
                let is_valid = json!(header.hash_slow()) == payload["blockHash"]
                    && header.state_root == root(parent, &txs);
                if is_valid {
                    self.insert(&header, &txs);
                }
                Ok(valid(is_valid))
            }
            "engine_forkchoiceUpdatedV3" => {
                let mut at: B256 = read(&params[0]["headBlockHash"]);
                let mut chain = vec![];
                while let Some(block) = self.blocks.get(&at) {
                    chain.insert(0, at);
                    at = read(&block["parentHash"]);
                }
                self.chain = chain;
                Ok(json!({ "payloadStatus": valid(true), "payloadId": null }))
            }
            "engine_getClientVersionV1" if self.is_geth => Ok(json!([{ "code": "GE" }])),
            "debug_dbGet" => {
                let database = self.database.as_ref().ok_or((-32601_i64, "no such method"))?;
                let value =
                    database.get(&read::<Raw>(&params[0])[..]).ok_or((-32000_i64, "pebble: not found"))?;
                Ok(json!(Raw::copy_from_slice(value)))
            }
            _ => Err((-32601, "no such method")),
        }
    }
}

/// Builds the header of a payload, without the requests hash and the beacon root.
fn header(payload: &Value) -> Header {
    let number = |name: &str| read::<U64>(&payload[name]).to::<u64>();
    let txs: Vec<Raw> = read(&payload["transactions"]);
    Header {
        parent_hash: read(&payload["parentHash"]),
        beneficiary: read(&payload["feeRecipient"]),
        state_root: read(&payload["stateRoot"]),
        transactions_root: keccak256(txs.concat()),
        mix_hash: read(&payload["prevRandao"]),
        number: number("blockNumber"),
        gas_limit: number("gasLimit"),
        gas_used: number("gasUsed"),
        timestamp: number("timestamp"),
        extra_data: read(&payload["extraData"]),
        base_fee_per_gas: Some(number("baseFeePerGas")),
        ..Header::default()
    }
}

async fn answer(State(client): State<Client>, Json(request): Json<Value>) -> Json<Value> {
    let method = request["method"].as_str().unwrap();
    let build_time = client.state().build_time;
    if method == "testing_buildBlockV1" {
        tokio::time::sleep(build_time).await;
    }
    Json(match client.state().answer(method, &request["params"]) {
        Ok(result) => json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }),
        Err((code, message)) => {
            json!({ "jsonrpc": "2.0", "id": request["id"], "error": { "code": code, "message": message } })
        }
    })
}

/// A member: an engine and its client.
struct Member {
    client: Client,
    engine: Remote,
}

impl Member {
    async fn start() -> Self {
        let (client, url) = Client::start().await;
        let config = Config {
            eth_url: url.clone(),
            engine_url: url,
            secret: Secret::read(SECRET).unwrap(),
            genesis: client.head(),
            fee_recipient: Address::repeat_byte(0xfe),
            dialect: Dialect::Testing,
            within: Duration::from_secs(10),
            block_bytes: 1 << 10,
            follows: false,
            clock: Arc::new(|| 0),
        };
        let mut engine =
            Remote::new(config, Arc::new(Disk::new().attach()), RemoteHandle::default()).unwrap();
        let init = InitChain { time: Timestamp(0), initial_height: Height(1), chain_id: "chain".to_owned() };
        engine.init_chain(init).await.unwrap();
        client.work();
        Self { client, engine }
    }

    /// Executes a block as the leader, and returns the result and the shared hint.
    async fn lead(&mut self, block: &Arc<Block>) -> (Executed, Option<Bytes>) {
        let shared = Arc::new(Mutex::new(None));
        let sender = Arc::clone(&shared);
        let mut sharing = Sharing::leading(move |built| *sender.lock() = built);
        let executed = self.engine.execute_shared(Arc::clone(block), &mut sharing).await.unwrap();
        (executed, shared.lock().take())
    }

    /// Executes a block as a follower, and returns the result and whether the hint was used.
    async fn follow(&mut self, block: &Arc<Block>, hint: Option<Bytes>) -> (Executed, bool) {
        let mut sharing = Sharing::following(hint);
        let executed = self.engine.execute_shared(Arc::clone(block), &mut sharing).await.unwrap();
        (executed, sharing.is_used())
    }
}

fn transfer(nonce: u64) -> Tx {
    Tx(Key::of(1).transfer(7, nonce, Address::ZERO, U256::from(1), 10).0)
}

fn block(number: u64, txs: Vec<Tx>) -> Arc<Block> {
    let time = Timestamp((100 + number) * 1_000_000_000);
    let header = ChainHeader { height: Height(number), time, ..ChainHeader::default() };
    Block::shared(header, Data { metadata: None, txs })
}

#[tokio::test]
async fn a_follower_with_a_hint_executes_the_block_without_building_it() {
    let (mut leader, mut follower) = (Member::start().await, Member::start().await);
    for number in 1..=3 {
        // Forced transactions can be arbitrary bytes. A malformed one is omitted from the payload.
        let block =
            block(number, vec![transfer(2 * number), Tx(vec![0xc0, 1].into()), transfer(2 * number + 1)]);
        let (built, hint) = leader.lead(&block).await;
        let hint = hint.expect("the leader shares what it built");
        assert!(hint.len() < 2_048, "{} bytes, without transactions", hint.len());
        let (verified, is_used) = follower.follow(&block, Some(hint)).await;
        assert_eq!((verified.root, is_used), (built.root, true));
        assert_eq!(verified.results, built.results);
        assert!(matches!(
            verified.results[..],
            [TxResult::Applied(_), TxResult::Skipped(_), TxResult::Applied(_)]
        ));
        assert_eq!(follower.client.head(), leader.client.head());
        assert_eq!((leader.client.work(), follower.client.work()), ((1, 1), (0, 1)));
    }
    // Without a hint, the follower builds the same block itself.
    let block = block(4, vec![]);
    let (_, hint) = leader.lead(&block).await;
    assert!(!follower.follow(&block, None).await.1);
    assert!(hint.is_some() && follower.client.head() == leader.client.head());
    assert_eq!(follower.client.work(), (1, 1));
}

#[tokio::test]
async fn a_wrong_hint_changes_nothing() {
    let mut leader = Member::start().await;
    let first = block(1, vec![transfer(0)]);
    let hint = leader.lead(&first).await.1.expect("the leader shares what it built");
    let (head, hint): (_, Value) = (leader.client.head(), serde_json::from_slice(&hint).unwrap());
    let mut wrong = vec![json!(7), json!({ "payload": {}, "requests": [] })];
    for (field, value) in [
        ("parentHash", json!(B256::repeat_byte(1))),
        ("blockNumber", json!("0x2")),
        ("timestamp", json!("0x100")),
        ("gasLimit", json!("0x1")),
        ("feeRecipient", json!(Address::ZERO)),
        ("prevRandao", json!(B256::ZERO)),
        ("withdrawals", json!([{ "index": "0x0" }])),
        ("extraData", json!("0x01")),
        // The node does not check the next two fields. The Ethereum client detects that they are wrong.
        ("stateRoot", json!(B256::ZERO)),
        ("blockHash", json!(B256::ZERO)),
    ] {
        let mut other = hint.clone();
        other["payload"][field] = value;
        if field != "blockHash" {
            // Make the block hash match the changed field, as a faulty leader could. The hint must then be
            // rejected because of that field, not because of its hash.
            let mut payload = other["payload"].clone();
            payload["transactions"] = json!([transfer(0).0]);
            other["payload"]["blockHash"] = json!(header(&payload).hash_slow());
        }
        wrong.push(other);
    }
    for wrong in wrong {
        let mut follower = Member::start().await;
        let (_, is_used) = follower.follow(&first, Some(wrong.to_string().into())).await;
        assert_eq!((is_used, follower.client.head()), (false, head), "{wrong}");
        assert_eq!(follower.client.work().0, 1, "it built the block");
    }
    // A hint for a different list of transactions is rejected too.
    let mut follower = Member::start().await;
    let other = block(1, vec![transfer(0), transfer(1)]);
    assert!(!follower.follow(&other, Some(hint.to_string().into())).await.1);
    assert_ne!(follower.client.head(), head);
}

#[tokio::test]
async fn a_timeout_in_the_client_skips_no_transaction() {
    let mut member = Member::start().await;
    member.client.state().times_out = true;
    let error = member.engine.execute_block(block(1, vec![transfer(0)])).await.unwrap_err();
    assert!(error.to_string().contains("WriteTimeout"), "{error}");
    assert_eq!(member.client.work(), (1, 0));
}

#[tokio::test]
async fn a_block_that_outlasts_the_request_timeout_is_finished() {
    let (Member { client, mut engine }, activity) = (Member::start().await, Activity::default());
    engine.config.within = Duration::from_millis(200);
    engine.driver = super::Driver::new(&engine.config).unwrap();
    engine.report_activity(activity.clone());
    client.state().build_time = Duration::from_millis(700);
    let is_seen_working = async {
        while activity.confirmed().await.is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let is_finished = async { while engine.execute_block(block(1, vec![transfer(0)])).await.is_err() {} };
    let both = futures::future::join(is_seen_working, is_finished);
    tokio::time::timeout(Duration::from_secs(60), both).await.unwrap();
    assert_eq!(activity.work(), None);
}

#[tokio::test]
async fn only_states_on_the_disk_of_geth_count_as_durable() {
    // The state changes in blocks 2, 4, 6 and 8. Each root is the hash of its node.
    let mut member = Member::start().await;
    let genesis: B256 = read(&member.client.state().blocks.values().next().unwrap()["stateRoot"]);
    let mut states = vec![(genesis, vec![])];
    for number in 1..=10 {
        let txs = if number % 2 == 0 && number < 10 { vec![transfer(number)] } else { vec![] };
        if let Some(tx) = txs.first() {
            let node = [states[states.len() - 1].0.as_slice(), &tx.0[..]].concat();
            states.push((keccak256(&node), node));
        }
        member.lead(&block(number, txs)).await;
    }
    member.engine.set_final(Height(9)).await.unwrap();
    assert_eq!(member.engine.durable_height().await.unwrap(), Some(Height(9)), "another client");

    let hash_scheme = |first: usize| {
        Some(
            states[first..]
                .iter()
                .map(|(root, node)| (root.to_vec(), node.clone()))
                .collect::<HashMap<_, _>>(),
        )
    };
    let path_scheme = |stored: u64| {
        let keys = states.iter().map(|(root, _)| [&b"L"[..], root.as_slice()].concat());
        let numbers = keys.zip(1_u64..).chain([(b"LastStateID".to_vec(), stored)]);
        Some(numbers.map(|(key, number)| (key, number.to_be_bytes().to_vec())).collect::<HashMap<_, _>>())
    };
    member.client.state().is_geth = true;
    for (case, database, durable) in [
        ("no debug API", None, 0),
        ("an archive node", hash_scheme(1), 9),
        ("only a clean stop has written states", hash_scheme(3), 0),
        ("only the genesis is written", path_scheme(1), 1),
        ("a later write", path_scheme(4), 7),
        ("no write since", path_scheme(4), 7),
        ("an older copy of the data", path_scheme(2), 3),
        ("a write beyond the final block", path_scheme(5), 9),
    ] {
        member.client.state().database = database;
        assert_eq!(member.engine.durable_height().await.unwrap(), Some(Height(durable)), "{case}");
    }
}
