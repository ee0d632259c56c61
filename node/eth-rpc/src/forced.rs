//! The JSON-RPC methods of `baton force --listen`, which lets a wallet post transactions to DA.
//!
//! ```text
//! eth_sendRawTransaction -> checks -> queue -> ledger -> the file of payments -> DA -> the hash
//! reads                  -> upstream
//! ```
//!
//! No answer depends on the sequencer. A full node would ask a member for the pending nonce and for an unmined
//! transaction, so the port answers these from its ledger.

mod checks;
mod ledger;
mod posting;
#[cfg(test)]
mod tests;
mod upstream;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use alloy_eips::BlockId;
use alloy_primitives::{Address, B256, Bytes, U64};
use axum::http::HeaderMap;
use baton_evm_engine::Clock;
use baton_evm_engine::rules::senders::Senders;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::da_cost::Pricing;
use serde_json::value::RawValue;
use tokio::sync::{mpsc, oneshot};

use self::ledger::Ledger;
pub use self::ledger::Payment;
use self::posting::Job;
pub(crate) use self::posting::Poster;
use self::upstream::{Head, Upstream};
use crate::Config;
use crate::capacity::{Capacity, Cost, Slots};
use crate::error::RpcError;
use crate::message::{Incoming, Outgoing, Request};
use crate::params::Params;
use crate::table::{Answer, to_raw};
use crate::{methods, origin, txpool};

/// The methods that are passed to the upstream. None of them changes it, or lists its pool or its accounts.
const READS: &[&str] = &[
    "eth_blobBaseFee",
    "eth_blockNumber",
    "eth_call",
    "eth_chainId",
    "eth_createAccessList",
    "eth_estimateGas",
    "eth_feeHistory",
    "eth_gasPrice",
    "eth_getBalance",
    "eth_getBlockByHash",
    "eth_getBlockByNumber",
    "eth_getBlockReceipts",
    "eth_getBlockTransactionCountByHash",
    "eth_getBlockTransactionCountByNumber",
    "eth_getCode",
    "eth_getLogs",
    "eth_getProof",
    "eth_getStorageAt",
    "eth_getTransactionByBlockHashAndIndex",
    "eth_getTransactionByBlockNumberAndIndex",
    "eth_getTransactionByHash",
    "eth_getTransactionCount",
    "eth_getTransactionReceipt",
    "eth_maxPriorityFeePerGas",
    "eth_simulateV1",
    "eth_syncing",
    "net_listening",
    "net_version",
    "web3_clientVersion",
];

/// The origins of browser extensions, such as wallets. A web page cannot send them.
const EXTENSIONS: [&str; 3] = ["chrome-extension://", "moz-extension://", "safari-web-extension://"];

/// Maximum number of requests in a batch.
const MAX_BATCH: usize = 100;

/// Maximum size of a result, and the size of a batch's response beyond which its remaining requests are refused.
const MAX_ANSWER_BYTES: usize = 16 << 20;

/// Maximum number of transactions that wait for a submission.
const MAX_QUEUED_TXS: usize = 32;

/// The settings of a port.
#[derive(Clone, Debug)]
pub struct Options {
    /// The web pages that may use the port. `*` allows all.
    pub origins: Vec<String>,
    /// Limits per client address.
    pub clients: crate::clients::ClientLimits,
    /// Maximum size of a transaction that fits into a blob.
    pub blob_bytes: usize,
    /// The prices from which DA fees are estimated.
    pub pricing: Pricing,
    /// Maximum DA fees in 24 hours, in utia.
    pub budget_utia: u64,
    /// The time within which the sequencer includes a forced transaction.
    pub inclusion_time: Duration,
    pub clock: Clock,
}

/// The back end of the port. Clones share their state.
#[derive(Clone)]
pub struct Port {
    options: Arc<Options>,
    capacity: Capacity,
    upstream: Upstream,
    chain: checks::Chain,
    senders: Senders,
    ledger: Arc<Mutex<Ledger>>,
    queue: mpsc::Sender<Job>,
}

baton_ports::debug_with!(Port { options });

impl Port {
    /// Reads the chain's id from the upstream. The port posts only while the caller runs the `Poster`.
    ///
    /// # Errors
    ///
    /// Describes for an operator why the upstream has not answered, without its credentials.
    pub async fn connect(url: &str, options: Options) -> Result<(Self, Poster), String> {
        let upstream = Upstream::new(url)?;
        let chain = upstream.chain().await?;
        let config = Config { clients: options.clients.clone(), ..Config::default() };
        let ledger = Arc::new(Mutex::new(Ledger::new(&options)));
        let (queue, jobs) = mpsc::channel(MAX_QUEUED_TXS);
        let poster = Poster { ledger: Arc::clone(&ledger), jobs };
        let port = Self {
            options: Arc::new(options),
            capacity: Capacity::new(Arc::new(config), Slots::EXTERNAL),
            upstream,
            chain,
            senders: Senders::default(),
            ledger,
            queue,
        };
        Ok((port, poster))
    }

    #[must_use]
    pub const fn chain_id(&self) -> u64 {
        self.chain.id
    }

    /// Returns whether a browser may use the port for this origin.
    #[must_use]
    pub fn allows_origin(&self, sent: &[u8]) -> bool {
        EXTENSIONS.iter().any(|scheme| sent.starts_with(scheme.as_bytes()))
            || self.options.origins.iter().any(|allowed| allowed == "*" || origin::matches(allowed, sent))
    }

    /// Answers a request, or a batch in its order. Returns no bytes if no request has an id.
    pub async fn respond(mut self, peer: IpAddr, headers: &HeaderMap, body: &[u8]) -> bytes::Bytes {
        self.capacity.assign(self.options.clients.identify(peer, headers));
        let incoming = Incoming::parse(body, MAX_BATCH);
        let in_progress = incoming.refusal.map_or_else(|| self.capacity.begin_request(), Err);
        let mut out = Outgoing::new(self.capacity.answer_buffer(), incoming.is_batch, MAX_ANSWER_BYTES);
        for request in incoming.requests {
            let result = match &in_progress {
                Err(refusal) => Err(refusal.clone()),
                Ok(_) if out.len() > MAX_ANSWER_BYTES => Err(RpcError::too_large()),
                Ok(_) => self.answer(&request).await,
            };
            out.add(request.id.as_deref(), result);
        }
        out.finish().unwrap_or_default()
    }

    async fn answer(&self, request: &Request) -> Answer {
        let (method, params) = (request.method.as_str(), request.params.as_deref());
        let cost = methods::find(method).map_or(Cost::Memory, |method| method.cost);
        self.capacity.charge(cost)?;
        match method {
            "" => return Err(RpcError::new(-32600, "invalid request")),
            "eth_accounts" => return to_raw(&[(); 0]),
            "eth_sendRawTransaction" => return to_raw(&self.send(Params::parse(params)?.only()?).await?),
            _ if !READS.contains(&method) => return Err(RpcError::no_method(method)),
            _ => {}
        }
        let _slot = self.capacity.enter(cost).await?;
        let own = match method {
            "eth_getTransactionCount" => self.pending_nonce(Params::parse(params)?).await?,
            "eth_getTransactionByHash" => self.unmined(Params::parse(params)?.next()?).await?,
            "eth_getTransactionReceipt" => self.awaited(Params::parse(params)?.next()?).await?,
            _ => None,
        };
        match own {
            Some(answer) => Ok(answer),
            None => self.upstream.pass(method, params, self.capacity.answer_memory()).await,
        }
    }

    /// Returns a transaction's hash once DA has its blob.
    async fn send(&self, raw: Bytes) -> Result<B256, RpcError> {
        let _slot = self.capacity.enter(Cost::Submit).await?;
        let tx = checks::read(&self.senders, raw, self.chain.id, self.options.blob_bytes)?;
        let (hash, head) = (tx.hash, self.head().await?);
        if lock(&self.ledger).posted(hash).is_some() {
            return Ok(hash);
        }
        let time = self.options.clock.next_block_time(head.timestamp.to());
        let account = checks::check_on_chain(&self.upstream, self.chain, &head, time, &tx).await?;
        let (reply, posted) = oneshot::channel();
        let job = Job { tx: Arc::new(tx), account, chain_time: head.timestamp.to(), reply };
        if self.queue.try_send(job).is_err() {
            return Err(RpcError::limit("too many transactions wait for the DA layer, try again"));
        }
        posted.await.map_err(|_| RpcError::unavailable("this port is stopping"))??;
        Ok(hash)
    }

    /// Answers `eth_getTransactionCount` for `pending`. The sequencer's pool does not count, because a transaction
    /// that is forced after a censored one could never run.
    async fn pending_nonce(&self, mut params: Params) -> Result<Option<Box<RawValue>>, RpcError> {
        let sender: Address = params.next()?;
        if !params.optional::<BlockId>()?.is_some_and(|block| block.is_pending()) {
            return Ok(None);
        }
        let head = self.head().await?;
        let mined: U64 = self.upstream.read("eth_getTransactionCount", (sender, head.number)).await?;
        let next = lock(&self.ledger).next_nonce(sender, mined.to());
        to_raw(&U64::from(next)).map(Some)
    }

    /// Answers `eth_getTransactionByHash` for a posted transaction that has no receipt yet.
    async fn unmined(&self, hash: B256) -> Result<Option<Box<RawValue>>, RpcError> {
        if lock(&self.ledger).posted(hash).is_none() {
            return Ok(None);
        }
        self.head().await?;
        if self.upstream.has_receipt(hash).await? {
            return Ok(None);
        }
        let posted = lock(&self.ledger).posted(hash);
        posted.map(|tx| to_raw(&txpool::listed(&tx)?)).transpose()
    }

    /// Answers `eth_getTransactionReceipt` for a posted transaction that has no receipt yet.
    async fn awaited(&self, hash: B256) -> Result<Option<Box<RawValue>>, RpcError> {
        if lock(&self.ledger).posted(hash).is_none() || self.upstream.has_receipt(hash).await? {
            return Ok(None);
        }
        to_raw(&()).map(Some)
    }

    /// Reads the latest block, and forgets the transactions that were due before it.
    async fn head(&self) -> Result<Head, RpcError> {
        let head: Head = self.upstream.read("eth_getBlockByNumber", ("latest", false)).await?;
        lock(&self.ledger).forget_overdue(head.timestamp.to());
        Ok(head)
    }
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock()
}
