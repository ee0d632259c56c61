//! A test node that consists of the HTTP server, an in-memory store and fake actors.

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use actix::{Actor, AsyncContext, Context, Handler, MessageResult};
use baton_messages::chain::{Block, Data, Header, Metadata, Signer};
use baton_messages::command::{
    BlockEntry, Command, ForcedPosition, HeaderSignature, Lane, Submitted, Verdict,
};
use baton_messages::da::Namespace;
use baton_messages::engine::{EngineError, EnginePosition, GetNextProposer, GetPosition};
use baton_messages::genesis::Genesis;
use baton_messages::status::{GetNodeStatus, NodeStatus};
use baton_messages::types::{DaHeight, Hash, Height, Term, Timestamp, Tx};
use baton_storage::memory::Disk;
use baton_storage::raft_types::{Entry, Payload, log_id};
use baton_storage::{Completion, OpenOptions, Store};
use bytes::Bytes;
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::task::LocalSet;
use uuid::Uuid;

use crate::metrics;
use crate::rpc::{About, Chain, Condition, Limits, Metrics, Parts, Server};

/// The genesis time in nanoseconds. Blocks are one second apart.
pub(super) const START: u64 = 1_735_787_046_123_456_789;
/// The current time in tests, which is later than all blocks.
pub(super) const NOW: u64 = START + 10_000_000_000;
pub(super) const TERM: Term = Term(1);

/// An actor with preset replies. It fakes both the engine and the actor that collects the node's status.
struct FakeActors {
    status: NodeStatus,
    position: EnginePosition,
    next_proposer: Option<Hash>,
}

impl Actor for FakeActors {
    type Context = Context<Self>;
}

impl Handler<GetNodeStatus> for FakeActors {
    type Result = MessageResult<GetNodeStatus>;

    fn handle(&mut self, _: GetNodeStatus, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.status.clone())
    }
}

impl Handler<GetPosition> for FakeActors {
    type Result = Result<EnginePosition, EngineError>;

    fn handle(&mut self, _: GetPosition, _: &mut Self::Context) -> Self::Result {
        Ok(self.position.clone())
    }
}

impl Handler<GetNextProposer> for FakeActors {
    type Result = Result<Option<Hash>, EngineError>;

    fn handle(&mut self, query: GetNextProposer, _: &mut Self::Context) -> Self::Result {
        assert_eq!(query.after, self.position.height);
        Ok(self.next_proposer)
    }
}

/// The configuration of a test node.
pub(super) struct Setup {
    pub(super) store: Store,
    pub(super) status: NodeStatus,
    pub(super) position: EnginePosition,
    pub(super) next_proposer: Option<Hash>,
    pub(super) signer: Signer,
    pub(super) limits: Limits,
    /// Whether the status board has stopped.
    pub(super) is_silent: bool,
}

/// A running test node.
pub(super) struct Node {
    pub(super) address: SocketAddr,
    pub(super) metrics: metrics::Metrics,
    http: reqwest::Client,
}

pub(super) fn key() -> SigningKey {
    SigningKey::from_bytes(&[7; 32])
}

pub(super) fn signer() -> Signer {
    Signer::ed25519(key().verifying_key().as_bytes())
}

pub(super) fn genesis() -> Genesis {
    Genesis {
        chain_id: "test-chain".to_owned(),
        start_time: Timestamp(START),
        initial_height: Height(1),
        proposer_address: signer().address,
        da_start_height: DaHeight(4),
        da_epoch_forced_inclusion: 1,
    }
}

/// Returns three blocks. Only the second contains a transaction.
pub(super) fn blocks() -> Vec<Arc<Block>> {
    let mut blocks: Vec<Arc<Block>> = Vec::new();
    for height in 1..=3_u64 {
        let parent = blocks.last();
        let txs = if height == 2 { vec![Tx(Bytes::from_static(b"a=b"))] } else { vec![] };
        let time = Timestamp(START + (height - 1) * 1_000_000_000);
        let metadata = Metadata {
            chain_id: "test-chain".to_owned(),
            height: Height(height),
            time,
            last_data_hash: parent.map_or_else(Bytes::new, |parent| parent.data().hash().to_bytes()),
        };
        let data = Data { metadata: Some(metadata), txs };
        let header = Header {
            height: Height(height),
            time,
            last_header_hash: parent.map_or_else(Bytes::new, |parent| parent.hash().to_bytes()),
            data_hash: data.commitment().to_bytes(),
            app_hash: root(height - 1),
            proposer_address: signer().address,
            chain_id: "test-chain".to_owned(),
            ..Header::default()
        };
        blocks.push(Block::shared(header, data));
    }
    blocks
}

/// Returns the state root after the block at `height`.
pub(super) fn root(height: u64) -> Bytes {
    Bytes::from(format!("root {height}"))
}

pub(super) fn signature(block: &Block) -> HeaderSignature {
    let signature = Bytes::copy_from_slice(&key().sign(&block.header().encode()).to_bytes());
    HeaderSignature { height: block.height(), hash: block.hash(), signature }
}

/// Returns a log that commits the three blocks. The first two are signed and included on DA, and the third is
/// unsigned.
pub(super) fn log() -> Vec<Command> {
    let blocks = blocks();
    let entry = |index: usize| {
        let tail = index.checked_sub(1).map(|parent| signature(&blocks[parent]));
        Command::Block(BlockEntry {
            term: TERM,
            block: Arc::clone(&blocks[index]),
            tail,
            forced: ForcedPosition::default(),
        })
    };
    let submitted = |lane, from, to, da_height| {
        Command::Submitted(Submitted {
            lane,
            from: Height(from),
            to: Height(to),
            da_height: DaHeight(da_height),
        })
    };
    vec![
        entry(0),
        entry(1),
        entry(2),
        submitted(Lane::Header, 1, 2, 7),
        submitted(Lane::Data, 1, 2, 8),
        Command::Included(Height(2)),
    ]
}

impl Setup {
    /// Creates a setup whose store has applied `log`.
    pub(super) fn new(log: Vec<Command>) -> Self {
        let store = empty_store();
        apply(&store, log);
        let reader = store.reader();
        let status = NodeStatus { tip: reader.tip(), da: reader.da_progress(), ..NodeStatus::default() };
        Self {
            store,
            status,
            position: EnginePosition::default(),
            next_proposer: None,
            signer: signer(),
            limits: Limits::default(),
            is_silent: false,
        }
    }

    /// Serves the node while `test` runs.
    pub(super) async fn run<F: Future<Output = ()>>(self, test: impl FnOnce(Node) -> F) {
        let Self { store, status, position, next_proposer, signer, limits, is_silent } = self;
        LocalSet::new()
            .run_until(async {
                let actors = FakeActors { status, position, next_proposer }.start();
                let now = Arc::new(|| Timestamp(NOW));
                let board = if is_silent { Context::<FakeActors>::new().address() } else { actors.clone() };
                let condition = Condition { node_status: board.recipient(), now, stale_after: None };
                let counters = Metrics::default();
                let mut registry = metrics::Builder::new("test-chain", "evnode");
                counters.register(registry.registry());
                let metrics = registry.build(condition.clone(), store.clone());
                let chain = Chain {
                    store,
                    genesis: Arc::new(genesis()),
                    signer,
                    header_namespace: Namespace([1; 29]),
                    data_namespace: Namespace([2; 29]),
                    next_proposer: Some(actors.clone().recipient()),
                    engine_position: Some(actors.recipient()),
                    reads: baton_ports::barrier::Reads::default(),
                };
                let parts = Parts {
                    node: "n1".to_owned(),
                    chain,
                    condition,
                    metrics: metrics.clone(),
                    counters,
                    limits,
                    net_info: None,
                    about: About::default(),
                };
                let server = Server::bind("127.0.0.1:0", parts).await.unwrap();
                let address = server.local_addr();
                let (stop, stopped) = oneshot::channel::<()>();
                let serving = tokio::spawn(server.serve(async {
                    let _ = stopped.await;
                }));
                test(Node { address, metrics, http: baton_ports::http::bare().build().unwrap() }).await;
                drop(stop);
                serving.await.unwrap();
            })
            .await;
    }
}

impl Node {
    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Sends a request without a body, and returns the response's status and body.
    pub(super) async fn ask(&self, method: reqwest::Method, path: &str) -> (u16, String) {
        let response = self.http.request(method, self.url(path)).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    pub(super) async fn get(&self, path: &str) -> (u16, String) {
        self.ask(reqwest::Method::GET, path).await
    }

    /// Calls an RPC method with a raw body.
    pub(super) async fn post(&self, method: &str, content_type: &str, body: Vec<u8>) -> (u16, Vec<u8>) {
        let path = self.url(&format!("/evnode.v1.{method}"));
        let request = self.http.post(path).header("content-type", content_type).body(body);
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.bytes().await.unwrap().to_vec())
    }

    /// Calls an RPC method using Connect JSON.
    pub(super) async fn json(&self, method: &str, request: Value) -> (u16, Value) {
        let (status, body) = self.post(method, "application/json", request.to_string().into_bytes()).await;
        (status, serde_json::from_slice(&body).unwrap_or_else(|_| json!(String::from_utf8_lossy(&body))))
    }
}

/// Returns the hash by which ev-node indexes a block.
pub(super) fn index_hash(block: &Block) -> Hash {
    let signed = baton_messages::chain::SignedHeader {
        header: block.header().clone(),
        signature: signature(block).signature,
        signer: signer(),
    };
    Hash::of(&signed.encode())
}

/// Creates an empty in-memory store.
fn empty_store() -> Store {
    let options = OpenOptions {
        path: PathBuf::new(),
        chain_id: "test-chain".to_owned(),
        genesis: genesis(),
        completion: Completion::Inline,
    };
    Store::create_in_memory(&Disk::new(), options, Uuid::from_u128(1)).unwrap()
}

/// Applies a log from its first index, and asserts that no entry is rejected.
fn apply(store: &Store, log: Vec<Command>) {
    let entry = |(index, command)| Entry { log_id: log_id(TERM.0, index), payload: Payload::Normal(command) };
    let entries: Vec<_> = (1..).zip(log).map(entry).collect();
    for verdict in store.writer(Box::new(|_| {})).import(&entries).unwrap() {
        assert!(matches!(verdict, Verdict::Committed(_) | Verdict::Recorded), "{verdict}");
    }
}
