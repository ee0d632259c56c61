//! `baton load`: posts transactions to one or more nodes and measures throughput and latency.
//!
//! Each connection has at most one request in flight, so a slow node reduces the load instead of building up
//! a backlog. With several nodes, a transaction that fails temporarily on one node is retried on the next.
//! Retries are safe, because the chain deduplicates transactions.
#![allow(clippy::disallowed_methods, reason = "a client of a running node, outside of the simulation")]

pub mod pace;
#[cfg(feature = "evm")]
mod refusal;
pub mod tally;
pub mod target;
#[cfg(feature = "evm")]
pub mod transfers;
pub mod verify;

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use baton_base::exit::{ExitCode, ExitError};
use baton_messages::sync::Mutex;
use clap::Args as ClapArgs;
use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::load::pace::Pace;
use crate::load::tally::{Counters, Summary, Tally};
use crate::load::target::{Outcome, Target, Wait};
use crate::load::verify::Numbers;

/// The backoff of a connection after a temporary failure.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(5))
    .with_max_delay(Duration::from_millis(320))
    .without_max_times();

/// Maximum wait for in-flight requests at the end of a run.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Posts transactions to a node's `POST /tx`, at a fixed rate or as fast as the node accepts them.
#[derive(Clone, Debug, ClapArgs)]
pub struct Args {
    /// Key-value app of the node, or of several nodes of a cluster, separated by commas. A transaction that one node
    /// refuses is posted to the next.
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:27011", value_delimiter = ',')]
    pub url: Vec<String>,

    /// RPC of a node, to read its height [default: use the block count of the app].
    #[arg(long, value_name = "URL")]
    pub rpc: Option<String>,

    /// Ethereum JSON-RPC of one or more nodes: sends transfers there instead, from one account per connection.
    #[cfg(feature = "evm")]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub eth: Vec<String>,

    /// With `--eth`: private key of an account that funds the others [default: the first account of a devnet].
    #[cfg(feature = "evm")]
    #[arg(long, value_name = "HEX", requires = "eth")]
    pub eth_key: Option<String>,

    /// With `--eth`: transfers per request.
    #[cfg(feature = "evm")]
    #[arg(long, value_name = "N", requires = "eth", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub eth_batch: u32,

    /// Transactions per second [default: as many as the node accepts].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub rate: Option<u64>,

    /// Duration of the load.
    #[arg(long = "for", value_name = "D", default_value = "10s", value_parser = humantime::parse_duration)]
    pub run_for: Duration,

    /// Maximum requests in flight.
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub connections: u32,

    /// Bytes per transaction.
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = clap::value_parser!(u32).range(48..=16_777_216))]
    pub size: u32,

    /// What the reply to each request waits for.
    #[arg(long, value_enum, default_value_t = Wait::None)]
    pub wait: Wait,

    /// Seed of the transactions. A chain accepts the transactions of a seed only once [default: random].
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,

    /// At the end, look up every acknowledged transaction, and fail if one is missing.
    #[arg(long)]
    pub verify: bool,

    /// Write the summary to stdout as JSON.
    #[arg(long)]
    pub json: bool,
}

/// An error of `baton load`.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A flag has an invalid address or key.
    #[error("{flag} {value}: {reason}")]
    Url {
        /// The name of the flag.
        flag: &'static str,
        /// The given value.
        value: String,
        /// The reason why the value is invalid.
        reason: String,
    },
    /// Creating the HTTP client failed.
    #[error("cannot create an HTTP client: {0}")]
    Client(reqwest::Error),
    /// A node did not reply.
    #[error("no reply from {url}: {source}; check that the node runs with {setting}")]
    NoAnswer {
        /// The requested URL.
        url: String,
        /// The node's flag that enables this endpoint.
        setting: &'static str,
        /// The error from the HTTP client.
        source: reqwest::Error,
    },
    /// A node replied with an error.
    #[error("{url}: {reason}")]
    Refused {
        /// The requested URL.
        url: String,
        /// The node's error message.
        reason: String,
    },
    /// Acknowledged transactions are missing from the chain.
    #[error("{missing} of {acknowledged} acknowledged transactions are missing, such as {example}")]
    Lost {
        /// Number of missing transactions.
        missing: u64,
        /// Number of acknowledged transactions.
        acknowledged: u64,
        /// The key of one missing transaction.
        example: String,
    },
    /// Writing to stdout failed.
    #[error("cannot write the summary: {0}")]
    Output(#[from] io::Error),
}

impl From<Error> for ExitError {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::Url { .. } => ExitCode::Usage,
            Error::NoAnswer { .. } => ExitCode::RetryLater,
            Error::Lost { .. } => ExitCode::Integrity,
            Error::Client(_) | Error::Refused { .. } | Error::Output(_) => ExitCode::Other,
        };
        Self::new(code, error)
    }
}

/// Posts transactions for the configured duration or until Ctrl-C, then prints a summary.
pub async fn run(args: Args) -> Result<(), ExitError> {
    #[cfg(feature = "evm")]
    if !args.eth.is_empty() {
        let summary = transfers::run(&args).await?;
        let text = if args.json {
            serde_json::to_string(&summary).expect("numbers are written as JSON") + "\n"
        } else {
            summary.to_string()
        };
        return Ok(io::stdout().write_all(text.as_bytes()).map_err(Error::Output)?);
    }
    let (summary, lost) = post(&args).await?;
    let text = if args.json {
        serde_json::to_string(&summary).expect("numbers are written as JSON") + "\n"
    } else {
        summary.to_string()
    };
    io::stdout().write_all(text.as_bytes()).map_err(Error::Output)?;
    lost.map_or(Ok(()), |lost| Err(lost.into()))
}

/// State shared by the connection tasks.
struct RunState {
    target: Target,
    acknowledged: Option<Mutex<Numbers>>,
    pace: Pace,
    next: AtomicU64,
    stop: AtomicBool,
    until: Instant,
    tally: Mutex<Tally>,
}

async fn post(args: &Args) -> Result<(Summary, Option<Error>), Error> {
    let seed = args.seed.unwrap_or_else(rand::random);
    let target = Target::new(args, seed)?;
    // This request also checks that a node is reachable.
    let before = target.counters().await?;
    let start = Instant::now();
    let shared = Arc::new(RunState {
        target,
        acknowledged: args.verify.then(Mutex::default),
        pace: Pace::new(args.rate),
        next: AtomicU64::new(0),
        stop: AtomicBool::new(false),
        until: start + args.run_for,
        tally: Mutex::new(Tally::default()),
    });
    let connections = (0..args.connections).map(|_| tokio::spawn(connection(shared.clone(), start)));
    let connections: Vec<_> = connections.collect();
    let aborts: Vec<_> = connections.iter().map(tokio::task::JoinHandle::abort_handle).collect();

    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => {}
        () = progress(&shared, start) => {}
    }
    let took = start.elapsed();
    shared.stop.store(true, Ordering::Relaxed);
    if timeout(DRAIN_TIMEOUT, join_all(connections)).await.is_err() {
        aborts.iter().for_each(tokio::task::AbortHandle::abort);
    }
    let after = shared.target.counters().await.ok();
    let tally = shared.tally.lock().clone();
    let mut summary = Summary::new(&tally, took, seed, after.map(|after| Counters::between(before, after)));
    let Some(acknowledged) = &shared.acknowledged else { return Ok((summary, None)) };
    let numbers = acknowledged.lock().clone();
    let missing = verify::missing(&shared.target, &numbers, args.connections).await?;
    summary.verified = Some(numbers.len() - missing.len() as u64);
    let lost = missing.first().map(|number| Error::Lost {
        missing: missing.len() as u64,
        acknowledged: numbers.len(),
        example: target::key(seed, *number),
    });
    Ok((summary, lost))
}

/// Prints a progress line to stderr every second until the run ends.
async fn progress(shared: &RunState, start: Instant) {
    let mut last = Tally::default();
    for second in 1.. {
        let tick = start + Duration::from_secs(second);
        sleep_until(tick.min(shared.until)).await;
        let now = shared.tally.lock().clone();
        eprintln!("{}", now.progress(&last, second));
        last = now;
        if tick >= shared.until {
            return;
        }
    }
}

/// Runs one connection, which posts transactions sequentially.
async fn connection(shared: Arc<RunState>, start: Instant) {
    let mut backoff = BACKOFF.build();
    loop {
        let number = shared.next.fetch_add(1, Ordering::Relaxed);
        let due = start + shared.pace.due(number);
        if due >= shared.until {
            return;
        }
        sleep_until(due).await;
        if shared.stop.load(Ordering::Relaxed) || Instant::now() >= shared.until {
            return;
        }
        let sent = Instant::now();
        let outcome = post_until_taken(&shared, number, &mut backoff).await;
        let pushed_back = outcome.is_passing();
        if !pushed_back && let Some(numbers) = &shared.acknowledged {
            let taken = !matches!(outcome, Outcome::Refused(_));
            numbers.lock().note(number, taken);
        }
        shared.tally.lock().record(outcome, sent.elapsed());
        if pushed_back {
            sleep(backoff.next().expect("the backoff has no end")).await;
        } else {
            backoff = BACKOFF.build();
        }
    }
}

/// Posts a transaction. With several nodes, retries temporary failures on the next node until the run ends.
async fn post_until_taken(
    shared: &RunState,
    number: u64,
    backoff: &mut impl Iterator<Item = Duration>,
) -> Outcome {
    loop {
        let (outcome, node_index) = shared.target.post(number).await;
        if !outcome.is_passing() || shared.target.is_single() || shared.stop.load(Ordering::Relaxed) {
            return outcome;
        }
        shared.target.turn_from(node_index);
        shared.tally.lock().posted_again();
        sleep(backoff.next().expect("the backoff has no end")).await;
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::http::StatusCode;
    use axum::routing::{get, post as posted};
    use clap::Parser;
    use tokio::net::TcpListener;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    fn args(words: &[&str]) -> Args {
        Cli::try_parse_from(std::iter::once(&"load").chain(words)).unwrap().args
    }

    /// A fake node that refuses every third transaction and records the peak concurrency.
    #[derive(Default)]
    struct Node {
        posted: AtomicU64,
        now: AtomicU64,
        most: AtomicU64,
    }

    impl Node {
        async fn take(&self) -> StatusCode {
            let now = self.now.fetch_add(1, Ordering::SeqCst) + 1;
            self.most.fetch_max(now, Ordering::SeqCst);
            tokio::task::yield_now().await;
            self.now.fetch_sub(1, Ordering::SeqCst);
            match self.posted.fetch_add(1, Ordering::SeqCst) % 3 {
                0 => StatusCode::TOO_MANY_REQUESTS,
                _ => StatusCode::ACCEPTED,
            }
        }
    }

    async fn serve() -> (Arc<Node>, String) {
        let node = Arc::new(Node::default());
        let taking = node.clone();
        let tx = posted(move || {
            let node = taking.clone();
            async move { node.take().await }
        });
        let stats = get(|| async { r#"{"injected_txs":0,"executed_txs":0,"blocks_produced":0}"# });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let app = Router::new().route("/tx", tx).route("/stats", stats);
        tokio::spawn(async move { axum::serve(listener, app).await });
        (node, url)
    }

    #[tokio::test]
    async fn each_request_is_counted_once_and_concurrency_is_bounded() {
        let (node, url) = serve().await;
        let (summary, _) =
            post(&args(&["--url", &url, "--for", "300ms", "--connections", "3"])).await.unwrap();
        assert!(node.most.load(Ordering::SeqCst) <= 3);
        assert!(summary.accepted > 0 && summary.back_pressure > 0);
        assert_eq!(summary.accepted + summary.back_pressure, node.posted.load(Ordering::SeqCst));
        assert_eq!(summary.failed, 0);
    }

    #[tokio::test]
    async fn a_rate_is_never_exceeded() {
        let (node, url) = serve().await;
        post(&args(&["--url", &url, "--for", "500ms", "--rate", "20"])).await.unwrap();
        assert!((1..=10).contains(&node.posted.load(Ordering::SeqCst)));
    }

    #[tokio::test]
    async fn a_dead_node_is_skipped_and_its_transactions_go_to_another() {
        let (node, url) = serve().await;
        let both = format!("http://127.0.0.1:1,{url}");
        let (summary, _) =
            post(&args(&["--url", &both, "--for", "300ms", "--connections", "2"])).await.unwrap();
        assert!(summary.accepted > 0 && summary.posted_again > 0);
        // A failed transaction is retried on the other node, and counts as a failure only if the run ends
        // first. Each of the two connections can therefore record at most one failure.
        assert!(summary.back_pressure + summary.failed <= 2, "{summary:?}");
        assert!(node.posted.load(Ordering::SeqCst) >= summary.accepted);
    }

    #[tokio::test]
    async fn an_acknowledged_transaction_missing_in_the_chain_is_an_error() {
        let (_node, url) = serve().await;
        let (summary, lost) = post(&args(&["--url", &url, "--for", "200ms", "--verify"])).await.unwrap();
        assert_eq!(summary.verified, Some(0), "this node keeps nothing");
        let Some(Error::Lost { missing, acknowledged, .. }) = lost else { panic!("{lost:?}") };
        assert_eq!((missing, acknowledged), (summary.accepted, summary.accepted));
    }

    #[tokio::test]
    async fn a_node_that_is_not_there_is_named() {
        let error = post(&args(&["--url", "http://127.0.0.1:1"])).await.unwrap_err();
        assert!(
            matches!(&error, Error::NoAnswer { url, .. } if url.contains("127.0.0.1:1/stats")),
            "{error}"
        );
    }

    #[test]
    fn numbers_without_a_bound_are_refused() {
        for words in [["--connections", "0"], ["--rate", "0"], ["--size", "10"], ["--connections", "1000000"]]
        {
            let words = std::iter::once("load").chain(words);
            assert!(Cli::try_parse_from(words).is_err());
        }
    }
}
