//! The HTTP client for the nodes under load, and the generation of test transactions.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baton_ports::http;
use clap::ValueEnum;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use reqwest::{Client, Url};
use serde::Deserialize;

use crate::load::tally::Counters;
use crate::load::{Args, Error};

/// Timeout for posting a transaction.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for reading a node's counters or looking up a key.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// The stage that a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Wait {
    /// Nothing: the short reply of ev-node's app, without JSON.
    None,
    /// The transaction is in the node's durable queue.
    Accepted,
    /// The transaction is in a committed block.
    Committed,
    /// The block with the transaction was executed.
    Executed,
}

/// The outcome of posting one transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The transaction is in the node's durable queue.
    Accepted,
    /// The transaction is in a committed block.
    Committed,
    /// The transaction was executed.
    Executed,
    /// The node refused the transaction with this HTTP status.
    Refused(u16),
    /// The node did not reply. The transaction may still reach the chain.
    Failed,
}

impl Outcome {
    /// Returns whether the failure is temporary, so that a retry later or on another node may succeed.
    #[must_use]
    pub(crate) const fn is_passing(self) -> bool {
        matches!(self, Self::Refused(429 | 503 | 504) | Self::Failed)
    }
}

/// The endpoint URLs of one node.
#[derive(Clone, Debug)]
struct Node {
    tx: Url,
    stats: Url,
    kv: Url,
}

/// The nodes under load.
#[derive(Debug)]
pub struct Target {
    client: Client,
    nodes: Vec<Node>,
    /// The index of the node that currently receives requests.
    current_node: AtomicUsize,
    status: Option<Url>,
    wait: Wait,
    seed: u64,
    size: usize,
}

/// The app's counters, as returned by `GET /stats`.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
struct Stats {
    executed_txs: u64,
    blocks_produced: u64,
}

impl Target {
    /// Validates the URLs and creates a client with persistent connections.
    pub fn new(args: &Args, seed: u64) -> Result<Self, Error> {
        let wait = match args.wait {
            Wait::None => None,
            Wait::Accepted => Some("accepted"),
            Wait::Committed => Some("committed"),
            Wait::Executed => Some("executed"),
        };
        let node = |url: &String| -> Result<Node, Error> {
            let base = base("--url", url)?;
            let mut tx = join(&base, "tx");
            if let Some(wait) = wait {
                tx.query_pairs_mut().append_pair("wait", wait);
            }
            Ok(Node { tx, stats: join(&base, "stats"), kv: join(&base, "kv") })
        };
        let nodes = args.url.iter().map(node).collect::<Result<Vec<_>, _>>()?;
        let status = args.rpc.as_deref().map(|rpc| base("--rpc", rpc)).transpose()?;
        let client = http::for_tool(REQUEST_TIMEOUT)
            .pool_max_idle_per_host(usize::try_from(args.connections).unwrap_or(usize::MAX))
            .build()
            .map_err(Error::Client)?;
        let status = status.map(|rpc| join(&rpc, "status"));
        let (wait, size, current_node) = (args.wait, args.size as usize, AtomicUsize::new(0));
        Ok(Self { client, nodes, current_node, status, wait, seed, size })
    }

    /// Returns whether only one node is configured.
    pub(crate) fn is_single(&self) -> bool {
        self.nodes.len() == 1
    }

    /// Switches to the next node, unless another task has already switched away from `node_index`.
    pub(crate) fn turn_from(&self, node_index: usize) {
        let next = (node_index + 1) % self.nodes.len();
        let _turned =
            self.current_node.compare_exchange(node_index, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Posts one transaction to the current node, and returns the outcome and the node's index.
    pub(crate) async fn post(&self, number: u64) -> (Outcome, usize) {
        let node_index = self.current_node.load(Ordering::Relaxed);
        (self.post_to(&self.nodes[node_index], number).await, node_index)
    }

    async fn post_to(&self, node: &Node, number: u64) -> Outcome {
        let request = self.client.post(node.tx.clone()).body(transaction(self.seed, number, self.size));
        let Ok(response) = request.send().await else { return Outcome::Failed };
        let status = response.status();
        // The connection can be reused only after the body has been read.
        if response.bytes().await.is_err() {
            return Outcome::Failed;
        }
        if !status.is_success() {
            return Outcome::Refused(status.as_u16());
        }
        match self.wait {
            Wait::None | Wait::Accepted => Outcome::Accepted,
            Wait::Committed => Outcome::Committed,
            Wait::Executed => Outcome::Executed,
        }
    }

    /// Returns whether the transaction's key is in the app's state, or `None` if no node gives a valid reply.
    pub async fn has(&self, number: u64) -> Option<bool> {
        for _ in &self.nodes {
            let node_index = self.current_node.load(Ordering::Relaxed);
            let mut url = self.nodes[node_index].kv.clone();
            url.query_pairs_mut().append_pair("key", &key(self.seed, number));
            let answer = self.client.get(url).timeout(QUERY_TIMEOUT).send().await;
            match answer.map(|answer| answer.status().as_u16()) {
                Ok(200) => return Some(true),
                Ok(404) => return Some(false),
                Ok(_) | Err(_) => self.turn_from(node_index),
            }
        }
        None
    }

    /// Reads the progress counters from the first node that replies.
    pub(crate) async fn counters(&self) -> Result<Counters, Error> {
        let mut stats = Err(None);
        for node in &self.nodes {
            match self.get::<Stats>(&node.stats).await {
                Ok(found) => {
                    stats = Ok(found);
                    break;
                }
                Err(error) => stats = Err(Some(error)),
            }
        }
        let stats = stats.map_err(|error| error.expect("there is one node at least"))?;
        let height = match &self.status {
            Some(status) => crate::devnet::probe::view(&self.get(status).await?).height,
            None => None,
        };
        Ok(Counters { executed: stats.executed_txs, blocks: height.unwrap_or(stats.blocks_produced) })
    }

    async fn get<T: serde::de::DeserializeOwned>(&self, url: &Url) -> Result<T, Error> {
        let response = self.client.get(url.clone()).timeout(QUERY_TIMEOUT).send().await;
        let answer = async { response?.error_for_status()?.json().await };
        answer.await.map_err(|source| Error::NoAnswer {
            url: url.to_string(),
            setting: "--kv-endpoint",
            source,
        })
    }
}

/// Returns the key of transaction `number` for a seed.
pub fn key(seed: u64, number: u64) -> String {
    format!("load-{seed:016x}-{number:x}")
}

/// Generates transaction `number` for a seed: a `key=value` pair of `size` bytes with a unique key.
fn transaction(seed: u64, number: u64, size: usize) -> Vec<u8> {
    let mut tx = key(seed, number).into_bytes();
    tx.push(b'=');
    let head = tx.len();
    tx.resize(size.max(head), 0);
    // Fill the whole value with one call to the random generator. Calling it once per byte is so slow that it
    // dominates the CPU time.
    StdRng::seed_from_u64(seed ^ number.rotate_left(32)).fill_bytes(&mut tx[head..]);
    tx[head..].iter_mut().for_each(|byte| *byte = b'a' + *byte % 16);
    tx
}

fn base(flag: &'static str, value: &str) -> Result<Url, Error> {
    let refused = |reason: String| Error::Url { flag, value: value.to_owned(), reason };
    let url = Url::parse(value).map_err(|error| refused(format!("{error}; write http://HOST:PORT")))?;
    match url.scheme() {
        "http" if url.has_host() => Ok(url),
        _ => Err(refused("not an http:// address".to_owned())),
    }
}

fn join(base: &Url, path: &str) -> Url {
    let mut url = base.clone();
    url.set_path(&format!("{}/{path}", base.path().trim_end_matches('/')));
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_are_reproducible_from_the_seed_and_distinct() {
        assert_eq!(transaction(7, 1, 100), transaction(7, 1, 100));
        assert_ne!(transaction(7, 1, 100), transaction(7, 2, 100));
        assert_ne!(transaction(7, 1, 100), transaction(8, 1, 100));
    }

    #[test]
    fn a_transaction_has_a_key_a_value_and_the_size_asked_for() {
        let tx = transaction(u64::MAX, u64::MAX, 48);
        assert_eq!(tx.len(), 48);
        let text = String::from_utf8(tx).unwrap();
        let (key, value) = text.split_once('=').unwrap();
        assert!(!key.is_empty() && !value.is_empty());
    }

    #[test]
    fn an_invalid_url_is_refused_with_the_name_of_its_flag() {
        for bad in ["127.0.0.1:1", "ftp://127.0.0.1", "https://127.0.0.1", ""] {
            assert!(base("--url", bad).unwrap_err().to_string().starts_with("--url"), "{bad}");
        }
        assert_eq!(
            join(&base("--url", "http://127.0.0.1:1/").unwrap(), "tx").as_str(),
            "http://127.0.0.1:1/tx"
        );
    }
}
