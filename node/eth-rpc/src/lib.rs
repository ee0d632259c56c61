//! A geth-compatible Ethereum JSON-RPC server. It exposes no administrative methods.
//!
//! ```text
//! server (HTTP), socket -> message -> respond -> methods -> Api      the embedded EVM
//!                                                        -> Gateway  an external Ethereum client
//! ```
//!
//! Each method has a cost class. `capacity` gives each class its own slots, and bounds what one client can take.
//! A member adds submitted transactions to its own queue. A full node forwards them to a member.

#![warn(unreachable_pub)]

mod accounts;
pub mod address_index;
mod addresses;
mod attempt;
mod backlog;
mod block_accesses;
mod block_gas;
mod blocks;
mod blooms;
mod body;
mod budget;
mod cache;
mod calls;
mod capabilities;
mod capacity;
pub mod clients;
mod contact;
mod cursor;
mod elections;
pub mod error;
mod estimate;
mod extension;
mod faults;
mod fee_summary;
mod feed;
mod fees;
mod fill;
mod filters;
pub mod forced;
pub mod forward;
mod freshness;
pub mod front;
pub mod gateway;
mod grouping;
mod gzip;
mod hardhat;
pub mod history;
mod hosts;
mod indexed;
mod inline;
mod lanes;
mod log_query;
mod logs;
mod lookups;
mod memory;
mod message;
mod methods;
mod metrics;
mod minting;
mod namespaces;
mod next_block;
mod oracle;
mod origin;
mod otterscan;
mod parameters;
mod params;
pub mod pending;
mod precompiles;
mod privacy;
pub mod proof;
mod queued;
mod raw;
mod reasons;
mod receipt_query;
mod replay;
mod request;
mod respond;
mod rules;
mod sandbox;
mod send_sync;
pub mod server;
mod settled;
mod shapes;
mod simulate;
mod slots;
mod socket;
mod stalls;
mod submit;
mod subscriptions;
mod syncing;
mod table;
#[cfg(test)]
mod tests;
mod traces;
mod turns;
mod txpool;
mod unfunded;
mod unsigned;
mod upstream;
mod view;
mod watch;
mod wire;
mod witness;

use std::sync::Arc;

use baton_evm_engine::EvmHandle;
use baton_evm_engine::state::proof::TrieCache;
use baton_ports::barrier::Reads;
use baton_storage::{Backend, Reader};
use serde::Serialize;
use serde_json::Value;

pub use self::budget::Limits as CallLimits;
use self::capacity::{Capacity, Cost, Slots};
use self::clients::ClientLimits;
use self::error::RpcError;
pub use self::extension::Extension;
use self::forward::Forward;
use self::gateway::Gateway;
pub use self::metrics::Metrics;
pub use self::params::{Number, Params};
pub use self::privacy::{SharedVisibility, Visibility};

/// Limits and access rules of the JSON-RPC server.
#[derive(Clone, Debug)]
pub struct Config {
    /// Gas cap for calls such as `eth_call`.
    pub call_gas: u64,
    /// Limits of a request that executes code.
    pub execution: CallLimits,
    /// Maximum block range of a log query.
    pub log_blocks: u64,
    /// Maximum number of logs in a response, unless they all belong to one block.
    pub logs: usize,
    /// Maximum size of a request or batch.
    pub request_bytes: usize,
    /// Maximum number of requests in a batch.
    pub batch: usize,
    /// Size of a batch response beyond which the remaining requests are refused.
    pub answer_bytes: usize,
    /// Maximum size of one result. The embedded EVM raises it if a block within the gas limit could need more.
    pub result_bytes: usize,
    /// Maximum number of open WebSocket connections.
    pub sockets: usize,
    /// Allowed CORS origins. `*` allows all.
    pub origins: Vec<String>,
    /// Allowed names in the `Host` header. `*` allows all. IP addresses and `localhost` are always allowed.
    pub hosts: Vec<String>,
    /// Settings for queries of blocks, receipts and logs.
    pub history: history::Config,
    /// The namespaces that are served. `*` selects all.
    pub namespaces: Vec<String>,
    /// Limits per client address.
    pub clients: ClientLimits,
    /// The barrier that requests pass before they read chain state.
    pub reads: Reads,
}

impl Config {
    /// The namespaces that can be served. The last two exist only in external Ethereum clients.
    pub const NAMESPACES: &[&str] = &[
        "baton",
        "debug",
        "erigon",
        "eth",
        "hardhat",
        "net",
        "ots",
        "rpc",
        "trace",
        "txpool",
        "web3",
        "evolve",
        "txpoolExt",
    ];
}

impl Default for Config {
    fn default() -> Self {
        Self {
            call_gas: 50_000_000,
            execution: CallLimits::default(),
            log_blocks: 1_000_000,
            logs: 20_000,
            request_bytes: 5 << 20,
            batch: 1_000,
            answer_bytes: 25_000_000,
            result_bytes: 96 << 20,
            sockets: 1_000,
            origins: vec!["*".to_owned()],
            hosts: vec!["*".to_owned()],
            history: history::Config::default(),
            namespaces: vec!["*".to_owned()],
            clients: ClientLimits::default(),
            reads: Reads::default(),
        }
    }
}

/// Destination of submitted transactions.
#[derive(Debug)]
pub enum Submission {
    /// This member's pool and durable queue.
    Queue,
    /// The cluster's members. Used by a full node, which has no queue.
    Forward(Forward),
}

/// The server's back end for the embedded EVM. Clones share their state.
#[derive(Clone)]
pub struct Api {
    config: Arc<Config>,
    shared: EvmHandle,
    backend: Arc<dyn Backend>,
    reader: Reader,
    submission: Arc<Submission>,
    extension: Option<Arc<dyn Extension>>,
    visibility: SharedVisibility,
    next_block: Arc<next_block::Latest>,
    tips: Arc<oracle::Samples>,
    front: front::Front,
    contact: contact::Contact,
    block_cache: Arc<indexed::BlockCache>,
    fee_cache: Arc<fee_summary::FeeCache>,
    chunk_cache: Arc<subscriptions::ChunkCache>,
    trie_cache: TrieCache,
    /// Whether the request runs on an asynchronous thread, where it must be brief (`attempt`).
    is_attempt: bool,
    open_section: blooms::OpenSection,
    horizon: tokio::sync::watch::Sender<syncing::Horizon>,
    /// Number of blocks below the final one that have proofs.
    proof_blocks: u64,
    opened_states: history::OpenedStates,
    capacity: Capacity,
}

baton_ports::debug_with!(Api { config });

fn to_json(value: impl Serialize) -> Result<Value, RpcError> {
    serde_json::to_value(value).map_err(|error| RpcError::new(-32603, error.to_string()))
}

impl Api {
    /// Creates a back end that reads from the given store and passes transactions to `submission`.
    #[must_use]
    pub fn new(
        config: Config,
        shared: EvmHandle,
        backend: Arc<dyn Backend>,
        reader: Reader,
        submission: Submission,
    ) -> Self {
        let config = Arc::new(config);
        let capacity = Capacity::new(Arc::clone(&config), Slots::EMBEDDED);
        Self {
            config,
            shared,
            backend,
            reader,
            submission: Arc::new(submission),
            extension: None,
            visibility: Visibility::Public.into(),
            next_block: Arc::default(),
            tips: Arc::default(),
            front: front::Front::new(watch::MAX_TERMS),
            contact: contact::Contact::default(),
            block_cache: Arc::default(),
            fee_cache: Arc::default(),
            chunk_cache: Arc::default(),
            trie_cache: TrieCache::default(),
            is_attempt: false,
            open_section: Default::default(),
            horizon: Default::default(),
            proof_blocks: proof::DEFAULT_BLOCKS,
            opened_states: Default::default(),
            capacity,
        }
    }

    /// Sizes the capacity for reads by the number of threads that serve the connections. Up to four make no difference.
    /// Call this before the back end is cloned or used.
    #[must_use]
    pub fn with_connection_threads(self, threads: usize) -> Self {
        Self { capacity: Capacity::new(Arc::clone(&self.config), Slots::embedded_on(threads)), ..self }
    }

    /// Runs blocking work in a slot of its cost class.
    async fn run<T: Send + 'static>(
        &self,
        cost: Cost,
        work: impl FnOnce(&Self) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let this = self.clone();
        self.capacity.run(cost, move || this.consistently(work)).await
    }

    /// Handles one request of the node itself, to which namespaces and rate limits do not apply.
    ///
    /// # Errors
    ///
    /// Returns the JSON-RPC error for the client if the request is invalid or cannot be served.
    pub async fn answer(&self, method: &str, params: Value) -> Result<Value, RpcError> {
        let result = Server::Embedded(self.clone()).call(method, Some(&table::to_raw(&params)?)).await?;
        serde_json::from_str(result.get()).map_err(|error| RpcError::internal(&error))
    }
}

/// The JSON-RPC server, by back end. Clones share their state.
#[derive(Clone, Debug)]
pub enum Server {
    /// The EVM in this process.
    Embedded(Api),
    /// An external Ethereum client.
    External(Gateway),
}
