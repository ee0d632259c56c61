//! Generates client load for nodes that crash and restart. The clients retry, and record every
//! acknowledgement.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use baton_messages::types::{Hash, Height, Place, Tx};
use bytes::Bytes;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::client::{Ack, Oracle};

/// Values of the `wait` parameter, which selects the state that a transaction must reach before the node
/// replies. Each client cycles through them.
const WAITS: [&str; 5] = ["accepted", "committed", "accepted", "executed", "committed"];

/// A set of clients, each of which posts one transaction at a time until it is stopped.
#[derive(Debug)]
pub struct Load {
    clients: JoinSet<()>,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
}

impl Load {
    /// Starts `clients` clients, which sleep for `pause` between transactions. All transactions are distinct.
    ///
    /// # Panics
    ///
    /// Panics if the HTTP client cannot be created.
    #[must_use]
    pub fn start(url: &str, oracle: &Oracle, clients: usize, pause: Duration) -> Self {
        Self::over(&[url.to_owned()], oracle, clients, pause)
    }

    /// Like [`Load::start`], but for several nodes. A client retries a failed request on the next node.
    ///
    /// # Panics
    ///
    /// Panics if the HTTP client cannot be created.
    #[must_use]
    pub fn over(urls: &[String], oracle: &Oracle, clients: usize, pause: Duration) -> Self {
        // Without a timeout, a request to a killed process could hang.
        let http = baton_ports::http::bare().timeout(Duration::from_secs(8)).build().expect("an HTTP client");
        let (stop, acknowledged) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let mut running = JoinSet::new();
        for number in 0..clients {
            let client = Client {
                name: rand::random(),
                http: http.clone(),
                urls: urls.to_vec(),
                at: AtomicUsize::new(number),
                oracle: oracle.clone(),
                stop: stop.clone(),
                acknowledged: acknowledged.clone(),
            };
            running.spawn(client.run(pause));
        }
        Self { clients: running, stop, acknowledged }
    }

    /// Returns the number of transactions acknowledged so far.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the clients and waits for their current requests to finish.
    ///
    /// # Panics
    ///
    /// Panics if a client received an unexpected or contradictory reply.
    pub async fn stop(mut self) {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.clients.join_next().await {
            ended.expect("a client was told nonsense");
        }
    }
}

struct Client {
    name: u32,
    http: reqwest::Client,
    urls: Vec<String>,
    /// Index of the current node in `urls`, modulo its length.
    at: AtomicUsize,
    oracle: Oracle,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
}

impl Client {
    async fn run(self, pause: Duration) {
        for number in 0_usize.. {
            if self.stop.load(Ordering::Relaxed) {
                return;
            }
            let tx = Tx(Bytes::from(format!("{:x}/{number}={number}", self.name)));
            self.oracle.attempt(&tx);
            // Three in four transactions are retried until acknowledged, which tests deduplication. The rest
            // are sent once, so their outcome may stay unknown.
            let patient = number % 4 != 3;
            loop {
                if let Some(ack) = self.post(&tx, WAITS[number % WAITS.len()]).await {
                    self.oracle.told(&tx, ack);
                    self.acknowledged.fetch_add(1, Ordering::Relaxed);
                    break;
                }
                if !patient || self.stop.load(Ordering::Relaxed) {
                    break;
                }
                self.at.fetch_add(1, Ordering::Relaxed);
                sleep(Duration::from_millis(10)).await;
            }
            sleep(pause).await;
        }
    }

    /// Posts a transaction. Returns `None` if there is no reply, or the reply is not an acknowledgement.
    async fn post(&self, tx: &Tx, wait: &str) -> Option<Ack> {
        let at = self.at.load(Ordering::Relaxed) % self.urls.len();
        let url = format!("{}/tx?wait={wait}&timeout=5s", self.urls[at]);
        let answer = self.http.post(url).body(tx.0.clone()).send().await.ok()?;
        let code = answer.status().as_u16();
        let answer: Value = answer.json().await.ok()?;
        match answer["status"].as_str() {
            Some("accepted") => Some(Ack::Accepted),
            Some("committed" | "executed") => Some(Ack::Committed(place(&answer))),
            Some("full" | "not_ready" | "unknown") => None,
            _ => panic!("{code} {answer} for {tx:?}"),
        }
    }
}

fn place(answer: &Value) -> Place {
    let mut hash = [0; 32];
    let text = answer["header_hash"].as_str().expect("a place has a header hash");
    hex::decode_to_slice(text, &mut hash).expect("a hash is hex");
    let height = Height(answer["height"].as_u64().expect("a place has a height"));
    let index = answer["index"].as_u64().and_then(|index| u32::try_from(index).ok());
    Place { height, index: index.expect("a place has an index"), header_hash: Hash(hash) }
}
