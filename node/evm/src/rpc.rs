//! A geth-compatible Ethereum JSON-RPC API. It exposes no administrative methods.
//!
//! Cheap requests are answered from memory. Requests that read the store or run the EVM use a bounded number
//! of blocking threads. A member adds submitted transactions to its own queue. A full node forwards them to a
//! member.

mod accounts;
mod blocks;
mod calls;
mod capabilities;
mod cursor;
pub mod error;
mod estimate;
mod fees;
mod fill;
mod filters;
pub mod forward;
mod hardhat;
pub mod history;
mod hosts;
mod indexed;
mod logs;
mod methods;
mod params;
pub mod pending;
mod precompiles;
mod raw;
mod reasons;
mod request;
mod respond;
mod rules;
pub mod server;
mod simulate;
mod slots;
mod socket;
mod submit;
mod subscriptions;
mod syncing;
mod traces;
mod txpool;
mod unsigned;
mod watch;

use std::sync::Arc;

use alloy_eips::BlockId;
use alloy_primitives::Address;
use baton_storage::{Backend, Reader};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use self::error::RpcError;
use self::forward::Forward;
use self::methods::Number;
use self::params::Params;
use crate::execution::EvmHandle;

/// Limits and access rules of the JSON-RPC server.
#[derive(Clone, Debug)]
pub struct Config {
    /// Gas cap for calls such as `eth_call`.
    pub call_gas: u64,
    /// Maximum block range of a log query.
    pub log_blocks: u64,
    /// Maximum number of logs in a response, unless they all belong to one block.
    pub logs: usize,
    /// Maximum number of requests that read the store or run the EVM concurrently. Further requests wait.
    pub at_a_time: usize,
    /// Maximum size of a request or batch.
    pub request_bytes: usize,
    /// Maximum number of requests in a batch.
    pub batch: usize,
    /// Maximum size of a batch response.
    pub answer_bytes: usize,
    /// Maximum number of open WebSocket connections.
    pub sockets: usize,
    /// Allowed CORS origins. `*` allows all.
    pub origins: Vec<String>,
    /// Allowed names in the `Host` header. `*` allows all. IP addresses and `localhost` are always allowed.
    pub hosts: Vec<String>,
    /// Settings for queries of blocks, receipts and logs.
    pub history: history::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            call_gas: 50_000_000,
            log_blocks: 1_000_000,
            logs: 20_000,
            at_a_time: 4,
            request_bytes: 5 << 20,
            batch: 1_000,
            answer_bytes: 25_000_000,
            sockets: 1_000,
            origins: vec!["*".to_owned()],
            hosts: vec!["*".to_owned()],
            history: history::Config::default(),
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

/// The resource that a request needs, which determines how it is dispatched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Needs {
    /// None: the result is in memory.
    Nothing,
    /// A blocking thread, to read the store or run the EVM.
    BlockingThread,
    /// An asynchronous wait. The request waits for the sequencer's reply, a member's reply, or a future
    /// block.
    AsyncReply,
}

/// The JSON-RPC request handler. Clones share their state.
#[derive(Clone)]
pub struct Api {
    config: Arc<Config>,
    shared: EvmHandle,
    backend: Arc<dyn Backend>,
    reader: Reader,
    submission: Arc<Submission>,
    filters: Arc<filters::Filters>,
    block_cache: Arc<indexed::BlockCache>,
    horizon: tokio::sync::watch::Sender<syncing::Horizon>,
    opened_states: history::OpenedStates,
    blocking_permits: Arc<Semaphore>,
    sockets: Arc<Semaphore>,
}

impl std::fmt::Debug for Api {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Api").field("config", &self.config).finish_non_exhaustive()
    }
}

fn to_json(value: impl Serialize) -> Result<Value, RpcError> {
    serde_json::to_value(value).map_err(|error| RpcError::new(-32603, error.to_string()))
}

impl Api {
    /// Creates a handler that reads from the given store and passes transactions to `submission`.
    #[must_use]
    pub fn new(
        config: Config,
        shared: EvmHandle,
        backend: Arc<dyn Backend>,
        reader: Reader,
        submission: Submission,
    ) -> Self {
        let blocking_permits = Arc::new(Semaphore::new(config.at_a_time));
        let sockets = Arc::new(Semaphore::new(config.sockets));
        let (config, submission, filters) = (config.into(), submission.into(), Arc::default());
        Self {
            config,
            shared,
            backend,
            reader,
            submission,
            filters,
            block_cache: Arc::default(),
            horizon: Default::default(),
            opened_states: Default::default(),
            blocking_permits,
            sockets,
        }
    }

    /// Runs a closure on a blocking thread. At most `Config::at_a_time` closures run concurrently.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let permit =
            Arc::clone(&self.blocking_permits).acquire_owned().await.expect("the semaphore is never closed");
        #[allow(clippy::disallowed_methods, reason = "the server is no part of the simulation")]
        let done = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        done.await.unwrap_or_else(|error| Err(RpcError::new(-32603, error.to_string())))
    }

    /// Determines how a request is dispatched.
    fn needs(&self, method: &str, params: &Value) -> Needs {
        let forwards = matches!(&*self.submission, Submission::Forward(members) if !members.is_empty());
        let is_pending = || {
            let id = params.get(1).cloned().and_then(|id| serde_json::from_value::<BlockId>(id).ok());
            id.is_some_and(|id| id.is_pending())
        };
        match method {
            "eth_sendRawTransaction" | "eth_sendRawTransactionSync" => Needs::AsyncReply,
            "eth_fillTransaction" | "baton_getTransactionStatus" if forwards => Needs::AsyncReply,
            "eth_getTransactionCount" if forwards && is_pending() => Needs::AsyncReply,
            "eth_chainId" | "eth_blockNumber" | "net_version" | "web3_clientVersion" | "eth_accounts"
            | "eth_syncing" | "eth_coinbase" | "net_listening" | "rpc_modules" => Needs::Nothing,
            _ => Needs::BlockingThread,
        }
    }

    /// Handles one request.
    ///
    /// # Errors
    ///
    /// Returns the JSON-RPC error for the client if the request is invalid or cannot be served.
    pub async fn answer(&self, method: &str, params: Value) -> Result<Value, RpcError> {
        match self.needs(method, &params) {
            Needs::Nothing => self.read(method, Params::new(params)?),
            Needs::AsyncReply => self.wait_for(method, params).await,
            Needs::BlockingThread => {
                let (this, method, params) = (self.clone(), method.to_owned(), Params::new(params)?);
                self.blocking(move || this.read(&method, params)).await
            }
        }
    }

    /// Handles a request that waits for the sequencer, a member or a future block.
    async fn wait_for(&self, method: &str, list: Value) -> Result<Value, RpcError> {
        let mut params = Params::new(list.clone())?;
        match (method, &*self.submission) {
            ("eth_sendRawTransaction", _) => to_json(self.send(params.only()?).await?),
            ("eth_sendRawTransactionSync", _) => {
                let (raw, timeout) = (params.next()?, params.optional::<Number>()?);
                to_json(self.send_and_wait(raw, timeout.map(|timeout| timeout.0)).await?)
            }
            // A full node has no queue, so it requests the pending nonce from a member.
            ("eth_getTransactionCount", Submission::Forward(members)) => {
                members.send_request(method, list).await?.result
            }
            ("baton_getTransactionStatus", Submission::Forward(members)) => {
                members.send_request(method, list).await?.result
            }
            (_, Submission::Forward(members)) => {
                let mut request: serde_json::Map<String, Value> = params.next()?;
                if request.get("nonce").is_none_or(Value::is_null) {
                    let from = request.get("from").cloned().unwrap_or_else(|| json!(Address::ZERO));
                    let next =
                        members.send_request("eth_getTransactionCount", json!([from, "pending"])).await?;
                    request.insert("nonce".to_owned(), next.result?);
                }
                let (this, params) = (self.clone(), Params::new(json!([request]))?);
                self.blocking(move || this.read("eth_fillTransaction", params)).await
            }
            (_, Submission::Queue) => Err(RpcError::no_method(method)),
        }
    }
}

#[cfg(test)]
mod tests;
