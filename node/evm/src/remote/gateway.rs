//! The gateway: the Ethereum JSON-RPC API of a node that uses an external Ethereum client.
//!
//! A submitted transaction goes into the node's durable queue. It also goes into the client's pool, so that
//! wallets see it as pending. The node has its own pool too, an in-memory index of the queued transactions.
//!
//! Read-only methods are proxied to the client, with limits on size, concurrency and time.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{B256, Bytes, keccak256};
use baton_messages::types::Tx;
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::Semaphore;
use tracing::debug;

use super::RemoteHandle;
use super::client::{CallError, Client};
use crate::admission;
use crate::rpc::error::RpcError;
use crate::tx::{MAX_TX_BYTES, Refusal};

/// Default and maximum timeout of `eth_sendRawTransactionSync`.
const DEFAULT_WAIT: Duration = Duration::from_secs(20);
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Limits and access rules of the gateway.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Timeout of each request to the Ethereum client.
    pub within: Duration,
    /// Maximum size of a request or batch.
    pub request_bytes: usize,
    /// Maximum number of requests in a batch.
    pub batch: usize,
    /// Maximum size of a response.
    pub answer_bytes: usize,
    /// Maximum number of concurrent requests to the Ethereum client. Further requests wait.
    pub at_a_time: usize,
    /// Maximum number of open WebSocket connections.
    pub sockets: usize,
    /// Allowed CORS origins. `*` allows all.
    pub origins: Vec<String>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            within: Duration::from_secs(30),
            request_bytes: 5 << 20,
            batch: 1_000,
            answer_bytes: 25_000_000,
            at_a_time: 32,
            sockets: 1_000,
            origins: vec!["*".to_owned()],
        }
    }
}

/// The JSON-RPC request handler. Clones share their state.
#[derive(Clone)]
pub struct Gateway {
    pub(super) limits: Arc<Limits>,
    eth: Client,
    pub(super) shared: RemoteHandle,
    permits: Arc<Semaphore>,
    pub(super) sockets: Arc<Semaphore>,
}

impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gateway")
            .field("eth", &self.eth)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}

/// The result of a request.
pub type Answer = Result<Box<RawValue>, RpcError>;

/// The way in which the gateway handles a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// Proxy the request to the Ethereum client.
    Client,
    /// Add the transaction to the queue.
    Queue,
    /// Add the transaction to the queue and wait for its receipt.
    QueueAndWait,
    /// Reject the method, because it needs a user's private key.
    Keyless,
    /// Reject the method, because it may modify the Ethereum client or is not meant for users.
    Closed,
}

/// Returns the route for a method.
///
/// Only methods known to be harmless are proxied, because Ethereum clients also have methods that modify
/// their chain.
fn route(method: &str) -> Route {
    match method {
        "eth_sendRawTransaction" => Route::Queue,
        "eth_sendRawTransactionSync" => Route::QueueAndWait,
        "eth_sendTransaction" | "eth_sign" | "eth_signTransaction" | "eth_signTypedData" => Route::Keyless,
        "rpc_modules" => Route::Client,
        _ => {
            let Some((space, name)) = method.split_once('_') else { return Route::Closed };
            let reads = match space {
                "eth" => !["send", "sign", "submit", "resend", "subscribe"]
                    .iter()
                    .any(|verb| name.starts_with(verb)),
                "net" | "web3" | "txpool" | "txpoolExt" | "trace" | "ots" | "evolve" => true,
                "debug" => name.starts_with("trace") || name.starts_with("getRaw"),
                _ => false,
            };
            if reads { Route::Client } else { Route::Closed }
        }
    }
}

impl From<CallError> for RpcError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Rpc { code, message, data, .. } => Self { code, message, data },
            error => {
                debug!(%error, "no reply from the engine to a client's request");
                Self::server(NO_ENGINE)
            }
        }
    }
}

/// The parameters of `eth_sendRawTransaction` and `eth_sendRawTransactionSync`.
#[derive(Deserialize)]
#[serde(untagged)]
enum SendParams {
    One([Bytes; 1]),
    WithTimeout(Bytes, Option<u64>),
}

impl SendParams {
    fn read(params: Option<&RawValue>) -> Result<(Bytes, Option<u64>), RpcError> {
        let params = params.map_or("[]", RawValue::get);
        let read = serde_json::from_str(params)
            .map_err(|_| RpcError::params("the first parameter must be a signed transaction in hex"))?;
        Ok(match read {
            Self::One([raw]) => (raw, None),
            Self::WithTimeout(raw, timeout) => (raw, timeout),
        })
    }
}

/// Error message for requests while the Ethereum client is unreachable.
const NO_ENGINE: &str = "no reply from this node's engine: try again, or use another member";

/// Returns whether an error from the client's pool can be ignored. That pool may be full or may already have
/// the transaction, but neither prevents the node from queueing it.
fn is_ignorable(message: &str) -> bool {
    ["already known", "txpool is full", "AlreadyKnown", "already imported"]
        .iter()
        .any(|text| message.contains(text))
}

impl Gateway {
    /// Creates a gateway that proxies requests to `eth` and submits transactions to the pool.
    #[must_use]
    pub fn new(limits: Limits, eth: Client, shared: RemoteHandle) -> Self {
        let permits = Arc::new(Semaphore::new(limits.at_a_time));
        let sockets = Arc::new(Semaphore::new(limits.sockets));
        let eth = eth.with_longest(limits.answer_bytes);
        Self { limits: limits.into(), eth, shared, permits, sockets }
    }

    /// Handles one request.
    pub async fn answer(&self, method: &str, params: Option<&RawValue>) -> Answer {
        match route(method) {
            Route::Client => self.call_client(method, params).await,
            Route::Queue => {
                let (raw, _) = SendParams::read(params)?;
                to_raw_json(&self.send(raw).await?)
            }
            Route::QueueAndWait => {
                let (raw, timeout) = SendParams::read(params)?;
                self.send_and_wait(raw, timeout).await
            }
            Route::Keyless => Err(RpcError::server(
                "unknown account: this node has no keys of users, send signed transactions",
            )),
            Route::Closed => Err(RpcError::no_method(method)),
        }
    }

    /// Sends a request to the Ethereum client, waiting if the concurrency limit is reached.
    pub(super) async fn call_client(&self, method: &str, params: impl serde::Serialize) -> Answer {
        let _permit = self.permits.acquire().await.expect("the semaphore is never closed");
        let answer: Option<Box<RawValue>> = self.eth.call(method, params).await?;
        answer.map_or_else(|| to_raw_json(&()), Ok)
    }

    /// Adds a transaction to the durable queue.
    ///
    /// On success, the transaction is on disk. The node forwards it to each new leader until it is in a
    /// block.
    async fn send(&self, raw: Bytes) -> Result<B256, RpcError> {
        if raw.len() > MAX_TX_BYTES {
            return Err(Refusal::Oversized { size: raw.len(), limit: MAX_TX_BYTES }.into());
        }
        let hash = keccak256(&raw);
        // Submit to the client's pool first. The client validates the transaction against the state, and
        // returns the error messages that wallets expect.
        match self.call_client("eth_sendRawTransaction", [&raw]).await {
            Ok(_) => {}
            // The queue works without the client. The leader's engine then checks the state.
            Err(error) if is_ignorable(&error.message) || error.message == NO_ENGINE => {}
            Err(error) => return Err(error),
        }
        let tx = admission::read(&self.shared.senders, &Tx(raw.0))?;
        match self.shared.pool.submit(vec![tx]).await.pop().expect("one answer for each") {
            // The reaper may have been faster, with the copy in the client's pool.
            Ok(()) | Err(Refusal::Known) => Ok(hash),
            Err(refusal) => Err(refusal.into()),
        }
    }

    /// Handles `eth_sendRawTransactionSync` (EIP-7966): submits a transaction and waits for its receipt.
    ///
    /// A receipt implies that a quorum has stored the block.
    async fn send_and_wait(&self, raw: Bytes, timeout: Option<u64>) -> Answer {
        let wait =
            timeout.filter(|timeout| *timeout > 0).map_or(DEFAULT_WAIT, Duration::from_millis).min(MAX_WAIT);
        let mut heads = self.shared.head.subscribe();
        let hash = self.send(raw).await?;
        let receipt = async {
            loop {
                heads.borrow_and_update();
                let receipt = self.call_client("eth_getTransactionReceipt", [hash]).await?;
                if receipt.get() != "null" {
                    return Ok(receipt);
                }
                if heads.changed().await.is_err() {
                    return Err(RpcError::server("the node is stopping: the transaction stays queued"));
                }
            }
        };
        tokio::time::timeout(wait, receipt).await.unwrap_or_else(|_| {
            let message =
                format!("The transaction was added to the transaction pool but wasn't processed in {wait:?}");
            Err(RpcError { data: Some(hash.to_string().into()), ..RpcError::new(4, message) })
        })
    }

    /// Sends the transactions that were queued before this node restarted to the client's pool.
    pub async fn refill(self, queued: Vec<Tx>) {
        for tx in queued {
            // A rejection by the client does not affect the queue, so only log it.
            if let Err(error) = self.call_client("eth_sendRawTransaction", [Bytes(tx.0)]).await {
                debug!(%error, "the engine's pool does not accept a queued transaction");
            }
        }
    }
}

pub(super) fn to_raw_json(value: &impl serde::Serialize) -> Answer {
    to_raw_value(value).map_err(|error| RpcError::new(-32603, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_read_only_methods_are_proxied_to_the_client() {
        for open in [
            "eth_call",
            "eth_getLogs",
            "eth_newFilter",
            "debug_traceBlockByNumber",
            "txpool_status",
            "web3_sha3",
        ] {
            assert_eq!(route(open), Route::Client, "{open}");
        }
        for closed in [
            "debug_setHead",
            "debug_chaindbCompact",
            "testing_buildBlockV1",
            "testing_commitBlockV1",
            "admin_addPeer",
            "miner_setGasLimit",
            "personal_sign",
            "engine_forkchoiceUpdatedV3",
            "eth_sendRawTransactionConditional",
            "eth_sendBundle",
            "eth_subscribe",
            "eth",
            "",
        ] {
            assert_eq!(route(closed), Route::Closed, "{closed}");
        }
        assert_eq!((route("eth_sendRawTransaction"), route("eth_sign")), (Route::Queue, Route::Keyless));
    }

    #[test]
    fn send_parameters_have_an_optional_timeout() {
        let read = |text: &str| {
            let params = RawValue::from_string(text.to_owned()).unwrap();
            SendParams::read(Some(&params)).map(|(raw, timeout)| (raw.len(), timeout))
        };
        assert_eq!(read(r#"["0x0102"]"#), Ok((2, None)));
        assert_eq!(read(r#"["0x0102", 500]"#), Ok((2, Some(500))));
        assert_eq!(read(r#"["0x0102", null]"#), Ok((2, None)));
        for bad in ["[]", "{}", r#"["zz"]"#, "[7]", "null"] {
            assert!(read(bad).is_err(), "{bad}");
        }
        assert!(SendParams::read(None).is_err());
    }
}
