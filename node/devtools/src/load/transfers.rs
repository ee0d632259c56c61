//! `baton load --eth`: sends transfers on an Ethereum chain and measures the time until each is in a block.
//!
//! Transfers are sent singly, as wallets do, or in JSON-RPC batches. Only standard methods are used, so any
//! Ethereum client can be measured.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use baton_evm_engine::dev::{FIRST_KEY, Key};
use baton_evm_engine::rules::fees::abi;
use baton_messages::sync::Mutex;
use baton_ports::http;
use hdrhistogram::Histogram;
use reqwest::Client;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use super::{Args, Error};
use crate::load::pace::Pace;
use crate::load::refusal::{Verdict, verdict};

/// Interval between polls for the next block.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum wait for pending transfers at the end of a run.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum wait until the next transfer that funds an account is mined.
const FUNDING_TIMEOUT: Duration = Duration::from_secs(120);

/// Maximum wait of a read for a connection. It outlasts the restart of a load balancer.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause before a request is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Number of consecutive lasting refusals per node after which a transfer is given up. One is not enough, because a
/// node may not have executed the block that funds the sender yet.
const MAX_LASTING_REFUSALS: usize = 25;

/// The maximum fee per gas of a transfer, in wei.
const MAX_FEE: u128 = 100_000_000_000;

/// The gas limit of a transfer that funds an account. From Amsterdam on, a new account costs 204 600 gas.
const FUNDING_GAS: u64 = 250_000;

/// The result of a run.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Summary {
    /// Number of transfers that a node accepted.
    pub sent: u64,
    /// Number of transfers found in a block.
    pub mined: u64,
    /// Number of attempts to send a transfer that were refused or got no reply.
    pub refused: u64,
    pub seconds: f64,
    /// Mined transfers per second.
    pub mined_per_second: f64,
    /// Time from sending a transfer until its block was readable, in milliseconds: median, 99th percentile
    /// and maximum.
    pub mined_after_ms: [u64; 3],
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sent, mined, refused, seconds, mined_per_second, mined_after_ms: [half, most, last] } =
            self;
        writeln!(
            f,
            "{sent} transfers sent, {mined} mined in {seconds:.1} s: {mined_per_second:.0}/s; {refused} refused"
        )?;
        writeln!(f, "mined after p50 {half} ms, p99 {most} ms, max {last} ms")
    }
}

struct Chain {
    client: Client,
    urls: Vec<String>,
    id: u64,
    /// Number of transfers per request.
    batch: u32,
    waiting: Mutex<HashMap<B256, Instant>>,
    times: Mutex<Histogram<u64>>,
    refused: AtomicU64,
    sent: AtomicU64,
    stop: AtomicBool,
}

fn number(value: &Value) -> Option<u64> {
    u64::from_str_radix(value.as_str()?.strip_prefix("0x")?, 16).ok()
}

fn request(id: usize, method: &str, params: Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params })
}

impl Chain {
    async fn connect(args: &Args) -> Result<Self, Error> {
        let mut chain = Self {
            client: http::for_tool(Duration::from_secs(10)).build().map_err(Error::Client)?,
            urls: args.eth.clone(),
            id: 0,
            batch: args.eth_batch,
            waiting: Mutex::default(),
            times: Mutex::new(Histogram::new_with_bounds(1, 3_600_000, 3).expect("the bounds are right")),
            refused: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            stop: AtomicBool::new(false),
        };
        chain.id = chain.read_number("eth_chainId", json!([])).await?;
        Ok(chain)
    }

    async fn post(&self, at: usize, request: &Value) -> Result<Value, Error> {
        let url = &self.urls[at % self.urls.len()];
        let failed = |source| Error::NoAnswer { url: url.clone(), setting: "--eth.address", source };
        let answer = self.client.post(url).json(request).send().await.map_err(failed)?;
        answer.json().await.map_err(failed)
    }

    fn result(&self, at: usize, mut answer: Value) -> Result<Value, Error> {
        if let Some(result) = answer.get_mut("result") {
            return Ok(result.take());
        }
        let url = self.urls[at % self.urls.len()].clone();
        Err(Error::Refused { url, reason: answer["error"]["message"].to_string() })
    }

    async fn call(&self, at: usize, method: &str, params: Value) -> Result<Value, Error> {
        self.result(at, self.post(at, &request(0, method, params)).await?)
    }

    /// Sends transactions in one batch request and returns a result for each. A single transaction is sent
    /// without a batch, as wallets do.
    async fn send_batch(&self, at: usize, raw: &[Bytes]) -> Result<Vec<Result<Value, Error>>, Error> {
        if let [raw] = raw {
            return Ok(vec![self.call(at, "eth_sendRawTransaction", json!([raw])).await]);
        }
        let send = |(id, raw)| request(id, "eth_sendRawTransaction", json!([raw]));
        let requests = raw.iter().enumerate().map(send).collect();
        match self.post(at, &Value::Array(requests)).await? {
            // JSON-RPC allows batch replies in any order.
            Value::Array(mut answers) if answers.len() == raw.len() => {
                answers.sort_by_key(|answer| answer["id"].as_u64());
                Ok(answers.into_iter().map(|answer| self.result(at, answer)).collect())
            }
            answer => Ok(vec![self.result(at, answer)]),
        }
    }

    /// Reads a number from the first node. Repeats the request if the connection is refused or lost.
    async fn read_number(&self, method: &str, params: Value) -> Result<u64, Error> {
        let deadline = Instant::now() + RECONNECT_TIMEOUT;
        loop {
            match self.call(0, method, params.clone()).await {
                Ok(answer) => return Ok(number(&answer).unwrap_or_default()),
                Err(Error::NoAnswer { source, .. }) if source.is_request() && Instant::now() < deadline => {
                    sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn nonce(&self, address: Address, tag: &str) -> Result<u64, Error> {
        self.read_number("eth_getTransactionCount", json!([address, tag])).await
    }

    /// Waits until the funder has `count` mined transactions. Returns an error if none is mined within `timeout`.
    async fn await_funding(&self, funder: Address, count: u64, timeout: Duration) -> Result<(), Error> {
        let mut mined = 0;
        let mut deadline = Instant::now() + timeout;
        loop {
            let nonce = self.nonce(funder, "latest").await?;
            if nonce >= count {
                return Ok(());
            }
            if nonce > mined {
                mined = nonce;
                deadline = Instant::now() + timeout;
            } else if Instant::now() >= deadline {
                let reason = format!(
                    "transaction {mined} of the funder {funder} was not mined within {timeout:?}; check that the \
                     chain produces blocks, and that its base fee is below {MAX_FEE} wei"
                );
                return Err(Error::Refused { url: self.urls[0].clone(), reason });
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Sends transfers to the node at index `first`. Transfers that fail are sent to the next node, and so
    /// on, until all are accepted.
    ///
    /// Returns the last error if the nodes keep refusing for a lasting reason, or at the `deadline`.
    async fn send(&self, first: usize, mut raw: Vec<Bytes>, deadline: Instant) -> Result<(), Error> {
        let (mut at, mut lasting) = (first, 0);
        loop {
            let answers = self.send_batch(at, &raw).await.unwrap_or_else(|error| vec![Err(error)]);
            let verdicts = answers.iter().map(|answer| match answer {
                Ok(_) => Verdict::Accepted,
                Err(Error::Refused { reason, .. }) => verdict(reason, at > first),
                Err(_) => Verdict::Temporary,
            });
            let verdicts: Vec<_> = verdicts.collect();
            if verdicts.len() == raw.len() {
                let mut verdicts = verdicts.iter();
                raw.retain(|_| verdicts.next() != Some(&Verdict::Accepted));
                self.sent.fetch_add((answers.len() - raw.len()) as u64, Ordering::Relaxed);
            }
            if raw.is_empty() {
                return Ok(());
            }
            self.refused.fetch_add(raw.len() as u64, Ordering::Relaxed);
            lasting = if verdicts.contains(&Verdict::Lasting) { lasting + 1 } else { 0 };
            let is_over = self.stop.load(Ordering::Relaxed) || Instant::now() >= deadline;
            if is_over || lasting >= MAX_LASTING_REFUSALS * self.urls.len() {
                let mut waiting = self.waiting.lock();
                raw.iter().for_each(|raw| _ = waiting.remove(&keccak256(raw)));
                return answers.into_iter().rev().find_map(Result::err).map_or(Ok(()), Err);
            }
            at += 1;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Polls for new blocks and records the latency of each pending transfer that they contain.
    async fn watch(self: Arc<Self>, mut seen: u64) {
        loop {
            let block =
                self.call(0, "eth_getBlockByNumber", json!([format!("{:#x}", seen + 1), false])).await;
            let Ok(Value::Object(block)) = block else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            seen += 1;
            let now = Instant::now();
            let hashes = block.get("transactions").and_then(Value::as_array).into_iter().flatten();
            let hashes: Vec<B256> = hashes.filter_map(|hash| hash.as_str()?.parse().ok()).collect();
            let (mut waiting, mut times) = (self.waiting.lock(), self.times.lock());
            for since in hashes.iter().filter_map(|hash| waiting.remove(hash)) {
                times.saturating_record(
                    u64::try_from(now.duration_since(since).as_millis()).unwrap_or(u64::MAX),
                );
            }
        }
    }

    async fn account(
        self: Arc<Self>,
        index: usize,
        key: Key,
        to: Address,
        pace: Pace,
        until: Instant,
        begin: Instant,
    ) {
        let each = self.urls.len();
        let first = match self.nonce(key.address(), "latest").await {
            Ok(nonce) => nonce,
            Err(error) => return eprintln!("account {} sends nothing: {error}", key.address()),
        };
        for nonce in (first..).step_by(self.batch as usize) {
            let due = begin + pace.due(nonce - first);
            sleep_until(due).await;
            if Instant::now() >= until || self.stop.load(Ordering::Relaxed) {
                return;
            }
            let nonces = nonce..nonce + u64::from(self.batch);
            let raw: Vec<Bytes> =
                nonces.map(|nonce| key.transfer(self.id, nonce, to, U256::ONE, MAX_FEE)).collect();
            let now = Instant::now();
            self.waiting.lock().extend(raw.iter().map(|raw| (keccak256(raw), now)));
            // Each account always sends to the same node, so that this node knows all of the account's
            // pending nonces.
            if let Err(error) = self.send(index % each, raw, until + DRAIN_TIMEOUT).await {
                eprintln!("account {} stops sending: {error}", key.address());
                return;
            }
        }
    }
}

/// Returns a transfer of one ether to an account that may not exist.
fn funding(funder: &Key, chain_id: u64, nonce: u64, to: Address) -> Bytes {
    let mut tx = abi::transaction(chain_id, Bytes::new());
    tx.nonce = nonce;
    tx.to = to.into();
    tx.value = U256::from(10).pow(U256::from(18));
    tx.gas_limit = FUNDING_GAS;
    tx.max_fee_per_gas = MAX_FEE;
    tx.max_priority_fee_per_gas = 1_000_000;
    funder.raw(tx)
}

/// Sends transfers for the configured duration or until Ctrl-C.
pub(super) async fn run(args: &Args) -> Result<Summary, Error> {
    let chain = Arc::new(Chain::connect(args).await?);
    let funder = match &args.eth_key {
        None => Key::new(FIRST_KEY),
        Some(key) => key.trim().parse().ok().and_then(Key::new),
    };
    let funder = funder.ok_or_else(|| Error::Url {
        flag: "--eth-key",
        value: "…".to_owned(),
        reason: "a private key has 32 bytes, in hex".to_owned(),
    })?;
    let seed = args.seed.unwrap_or_else(rand::random);
    let keys: Vec<Key> =
        (0..u64::from(args.connections)).map(|index| Key::of(seed ^ (index << 32))).collect();
    let first = chain.nonce(funder.address(), "pending").await?;
    for (nonce, key) in (first..).zip(&keys) {
        let transfer = funding(&funder, chain.id, nonce, key.address());
        chain.send(0, vec![transfer], Instant::now() + DRAIN_TIMEOUT).await?;
    }
    chain.await_funding(funder.address(), first + keys.len() as u64, FUNDING_TIMEOUT).await?;
    chain.sent.store(0, Ordering::Relaxed);

    let head = chain.read_number("eth_blockNumber", json!([])).await?;
    let watch = tokio::spawn(Arc::clone(&chain).watch(head));
    let (begin, each) = (Instant::now(), args.rate.map(|rate| rate.div_ceil(keys.len() as u64).max(1)));
    let until = begin + args.run_for;
    let accounts = keys.iter().enumerate().map(|(index, key)| {
        let to = keys[(index + 1) % keys.len()].address();
        // Stagger the accounts, so that they do not all send at the same moment.
        let offset =
            each.map_or(Duration::ZERO, |each| Duration::from_secs(1) / u32::try_from(each).unwrap_or(1));
        let begin = begin + offset * u32::try_from(index).unwrap_or(0) / args.connections;
        let (chain, key) = (Arc::clone(&chain), key.clone());
        tokio::spawn(chain.account(index, key, to, Pace::new(each), until, begin))
    });
    let accounts: Vec<_> = accounts.collect();
    let mut ended = futures::future::join_all(accounts);
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => {
            chain.stop.store(true, Ordering::Relaxed);
            let _ = (&mut ended).await;
        }
        _ = &mut ended => {}
    }
    let drained = Instant::now() + DRAIN_TIMEOUT;
    while !chain.waiting.lock().is_empty() && Instant::now() < drained {
        sleep(POLL_INTERVAL).await;
    }
    let seconds = begin.elapsed().as_secs_f64();
    watch.abort();
    let times = chain.times.lock().clone();
    Ok(Summary {
        sent: chain.sent.load(Ordering::Relaxed),
        mined: times.len(),
        refused: chain.refused.load(Ordering::Relaxed),
        seconds,
        mined_per_second: times.len() as f64 / seconds,
        mined_after_ms: [times.value_at_quantile(0.5), times.value_at_quantile(0.99), times.max()],
    })
}

#[cfg(test)]
mod tests {
    use axum::{Json, Router, routing};
    use baton_evm_engine::rules::envelope;
    use baton_evm_engine::rules::runnable::Runnable;
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    /// Starts a node that closes its first connections without a reply, and refuses every transfer. Every nonce is 1.
    async fn start_node(lost_connections: usize) -> Args {
        let reply = |Json(request): Json<Value>| async move {
            Json(match request["method"].as_str() {
                Some("eth_sendRawTransaction") => json!({ "error": { "message": "insufficient funds" } }),
                _ => json!({ "result": "0x1" }),
            })
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            for _ in 0..lost_connections {
                drop(listener.accept().await);
            }
            axum::serve(listener, Router::new().route("/", routing::post(reply))).await
        });
        Cli::parse_from(["load", "--eth", &url]).args
    }

    async fn ends_with_the_refusal(lost_connections: usize) {
        let error = run(&start_node(lost_connections).await).await.unwrap_err();
        assert!(
            matches!(&error, Error::Refused { reason, .. } if reason.contains("insufficient")),
            "{error}"
        );
    }

    #[test]
    fn funding_has_the_gas_for_a_new_account_in_amsterdam() {
        let raw = funding(&Key::of(0), 1, 0, Address::ZERO);
        let tx = Runnable::of(&envelope::executed(&raw, None).unwrap());
        assert!(tx.gas_limit >= 204_600 && tx.kind.to() == Some(&Address::ZERO), "{tx:?}");
    }

    #[tokio::test]
    async fn a_funder_without_ether_ends_the_run_with_the_refusal() {
        ends_with_the_refusal(0).await;
    }

    #[tokio::test]
    async fn a_lost_connection_does_not_end_the_run() {
        ends_with_the_refusal(1).await;
    }

    #[tokio::test]
    async fn funding_that_is_never_mined_ends_the_run() {
        let chain = Chain::connect(&start_node(0).await).await.unwrap();
        chain.await_funding(Address::ZERO, 1, Duration::ZERO).await.unwrap();
        let error = chain.await_funding(Address::ZERO, 2, Duration::ZERO).await.unwrap_err();
        assert!(error.to_string().contains("transaction 1 of the funder"), "{error}");
    }
}
