//! Clients that only read: an indexer with a cursor, and readers that check that no answer is older than an earlier one.
//!
//! A reader notes what any client has been shown before it sends its request. The answer must include that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use alloy_primitives::B256;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sim::process::{EthCluster, quantity};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::eventually;
use super::users::{self, Clients, Emitted, USERS};

const READERS: usize = 2;

/// A reader's pause between two rounds, and the indexer's between two polls. Neither divides the block time.
const READ_PAUSE: Duration = Duration::from_millis(70);
const INDEX_PAUSE: Duration = Duration::from_millis(230);

const HEAD: &str = "reads: the block number never falls";
const BLOCK: &str = "reads: a shown block is served";
const NONCE: &str = "reads: a nonce never falls";
const RECEIPT: &str = "reads: the receipt of a used nonce is served";
const PENDING: &str = "reads: the pending nonce covers acknowledgements";
const KNOWN: &str = "reads: an acknowledged transaction is found";
const FIRST: &str = "reads: the first receipt is never null";
const INDEXED: &str = "the indexer sees each event once";

#[derive(Debug)]
struct Shown {
    clients: Arc<Clients>,
    /// The highest block number and nonces that any reader has been shown.
    head: AtomicU64,
    nonces: [AtomicU64; USERS as usize],
    /// The last block that the indexer has covered.
    cursor: AtomicU64,
    /// How often the indexer has seen the event of each transaction.
    events: Mutex<BTreeMap<B256, usize>>,
}

impl Shown {
    /// Reads a number that must be at least `least`.
    async fn at_least(&self, promise: &'static str, method: &str, params: Value, least: u64) -> u64 {
        let Ok(answer) = self.clients.ask(method, params.clone()).await else { return least };
        let number = quantity(&answer);
        self.clients
            .checks
            .check(promise, number >= least, || format!("{method} {params} is {number} after {least}"));
        number
    }

    /// Reads a number that must not be below `highest`, and raises that.
    async fn rising(&self, promise: &'static str, method: &str, params: Value, highest: &AtomicU64) -> u64 {
        let number = self.at_least(promise, method, params, highest.load(Ordering::SeqCst)).await;
        highest.fetch_max(number, Ordering::SeqCst).max(number)
    }

    /// Reads an object that must exist.
    async fn present(&self, promise: &'static str, method: &str, params: Value) {
        if let Ok(answer) = self.clients.ask(method, params.clone()).await {
            self.clients.checks.check(promise, !answer.is_null(), || format!("{method} {params} is null"));
        }
    }

    async fn read(self: Arc<Self>) {
        for user in (0..USERS).cycle() {
            let head = self.rising(HEAD, "eth_blockNumber", json!([]), &self.head).await;
            self.present(BLOCK, "eth_getBlockByNumber", json!([format!("{head:#x}"), false])).await;

            let (address, highest) = (users::address(user), &self.nonces[user as usize]);
            let used =
                self.rising(NONCE, "eth_getTransactionCount", json!([address, "latest"]), highest).await;
            if let Some(last) = used.checked_sub(1) {
                self.present(RECEIPT, "eth_getTransactionReceipt", json!([users::hash(user, last)])).await;
                self.present(FIRST, "eth_getTransactionReceipt", json!([users::hash(user, 0)])).await;
            }

            if let Some(last) = self.clients.acknowledged(user).checked_sub(1) {
                self.present(KNOWN, "eth_getTransactionByHash", json!([users::hash(user, last)])).await;
            }
            let acknowledged = self.clients.acknowledged(user);
            self.at_least(PENDING, "eth_getTransactionCount", json!([address, "pending"]), acknowledged)
                .await;
            sleep(READ_PAUSE).await;
        }
    }

    /// Reads the events between the cursor and the head. After an error, the cursor stays.
    async fn index_once(&self) -> Option<()> {
        let head: u64 = quantity(&self.clients.ask("eth_blockNumber", json!([])).await.ok()?);
        let first = Some(self.cursor.load(Ordering::SeqCst) + 1).filter(|first| *first <= head)?;
        let (from, to) = (format!("{first:#x}"), format!("{head:#x}"));
        let query = json!([{ "address": EthCluster::EMITTER, "fromBlock": from, "toBlock": to }]);
        let logs = self.clients.ask("eth_getLogs", query).await.ok()?;
        let mut events = self.events.lock();
        for log in logs.as_array().expect("a list of logs") {
            let hash = serde_json::from_value(log["transactionHash"].clone()).expect("a hash");
            *events.entry(hash).or_default() += 1;
        }
        self.cursor.store(head, Ordering::SeqCst);
        Some(())
    }

    async fn index(self: Arc<Self>) {
        loop {
            self.index_once().await;
            sleep(INDEX_PAUSE).await;
        }
    }
}

/// The running readers and the indexer, which begins at the first block.
#[derive(Debug)]
pub struct Readers {
    shown: Arc<Shown>,
    tasks: JoinSet<()>,
}

impl Readers {
    pub fn start(clients: &Arc<Clients>) -> Self {
        for promise in [HEAD, BLOCK, NONCE, RECEIPT, PENDING, KNOWN, FIRST, INDEXED] {
            clients.checks.require(promise);
        }
        let shown = Arc::new(Shown {
            clients: Arc::clone(clients),
            head: AtomicU64::new(0),
            nonces: Default::default(),
            cursor: AtomicU64::new(0),
            events: Mutex::default(),
        });
        let mut tasks: JoinSet<()> = (0..READERS).map(|_| Arc::clone(&shown).read()).collect();
        tasks.spawn(Arc::clone(&shown).index());
        Self { shown, tasks }
    }

    /// Lets the indexer pass the last event, stops all tasks, and checks the indexed events.
    pub async fn finish(mut self, emitted: &Emitted) {
        let (shown, last) = (&self.shown, emitted.values().copied().max().unwrap_or(0));
        let has_passed = eventually(async || match shown.cursor.load(Ordering::SeqCst) {
            cursor if cursor < last => Err(format!("it is at block {cursor} of {last}")),
            _ => Ok(()),
        });
        shown.clients.checks.record("the indexer reaches the last event", has_passed.await);
        assert!(self.tasks.try_join_next().is_none(), "a reader has ended");
        self.tasks.shutdown().await;
        let events = shown.events.lock();
        for (hash, block) in emitted {
            let count = events.get(hash).copied().unwrap_or(0);
            shown
                .clients
                .checks
                .check(INDEXED, count == 1, || format!("{count} times for {hash} in block {block}"));
        }
    }
}

/// Stops all clients, and makes the checks that need the whole chain.
pub async fn finish(clients: &Clients, users: users::Users, readers: Readers) {
    let emitted = users.finish().await;
    clients.checks.record("all blocks are served", emitted.as_ref().map(drop).map_err(Clone::clone));
    readers.finish(&emitted.unwrap_or_default()).await;
    println!("{} transactions were acknowledged. Errors: [{}]", clients.all_acknowledged(), clients.errors);
}
