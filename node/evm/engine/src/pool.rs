//! The transaction pool: decides which transactions this node queues, and in which order blocks take them.
//!
//! `intake -> Mempool -> sequencer's queue (durable) -> Mempool -> block`. The [`Mempool`] actor stands in front
//! of the sequencer, and is the only writer of the pool's index. The index mirrors the queue, from the
//! sequencer's events. [`Pool`] is the read-only view of that index, and the way to reach the actor.
//!
//! A transaction is *ready* if the sender's earlier nonces are mined or ready, the balance covers all of them,
//! and its fee cap reaches the base fee. Otherwise it *waits*. It leaves the pool in a block, or with a [`Fate`].
//! See `docs/adr/0025-one-pool.md`.

mod admit;
mod backlog;
mod direct;
mod encoding;
mod entry;
mod fate;
mod funds;
mod index;
mod intake;
mod ledger;
mod market;
mod mempool;
mod metrics;
mod purge;
mod ranking;
mod relayed;
mod run;
mod scarcity;
mod select;
mod sender;
mod sponsors;
mod substitutes;
#[cfg(test)]
mod tests;
mod tip_cap;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::{Addr, Recipient};
use alloy_primitives::{Address, B256};
use baton_messages::cluster::SurveyKeys;
use baton_messages::relay::RelayPosts;
use baton_messages::sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use baton_messages::types::Hash;
use tokio::sync::{broadcast, watch};

pub use self::fate::Fate;
use self::index::{Index, Origin};
use self::intake::Submit;
pub use self::ledger::{AccountState, Ledger, Reading, Signatures, StoreLedger};
use self::mempool::{AwaitDeparture, Forget};
pub use self::mempool::{Mempool, Queue};
pub use self::metrics::Metrics;
use self::relayed::Settle;
pub use self::tip_cap::MAX_SUGGESTED_TIP;
use self::tip_cap::TipCap;
use crate::execution::pool_link::PoolLink;
use crate::rules::envelope::Sent;
use crate::rules::pending::PendingTx;
use crate::rules::tx::Refusal;

/// Number of transactions that a slow subscriber may lag behind.
const FEED_CAPACITY: usize = 4096;

/// The order in which blocks take ready transactions. A sender's own transactions are always in nonce order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Strictly by arrival. A ready transaction is never evicted.
    #[default]
    Arrival,
    /// By effective tip, then by arrival, as in geth. While DA limits blocks, by fee per byte.
    Tip,
}

/// The pool's rules and limits.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    pub order: Order,
    /// Minimum tip per gas, in wei. It does not apply while the base fee is zero.
    pub min_tip: u128,
    /// Maximum number of transactions per sender. Zero disables the limit.
    pub sender_txs: usize,
    /// Time since its arrival after which a waiting transaction expires.
    pub lifetime: Duration,
    /// Maximum number of transactions in the sequencer's queue.
    pub max_txs: usize,
    /// Maximum total size of the transactions in the sequencer's queue.
    pub max_bytes: usize,
    /// Maximum number of requests that wait for a transaction to leave the pool.
    pub max_waiting: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            order: Order::Arrival,
            min_tip: 0,
            sender_txs: 0,
            lifetime: Duration::from_secs(3 * 60 * 60),
            max_txs: 100_000,
            max_bytes: 64 << 20,
            max_waiting: 10_000,
        }
    }
}

/// The pool's knowledge of a transaction. The chain takes precedence: another member may still mine a transaction
/// that this node has dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// A block can take the transaction, or has taken it and is being executed.
    Ready,
    /// The transaction waits, for the given reason.
    Waiting(Obstacle),
    Dropped(Fate),
    Unknown,
}

/// The reason why a transaction is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("this node lacks the sender's nonce {0}")]
    NonceGap(u64),
    #[error("the sender's balance does not cover it and the earlier nonces")]
    Funds,
    #[error("a sponsor's balance does not cover the gas of it, or of an earlier nonce")]
    SponsorFunds,
    #[error("its fee cap, or that of an earlier nonce, is below the base fee {0}")]
    BaseFee(u64),
    #[error("the sender's account has not been read yet")]
    AccountUnknown,
}

/// A handle to the pool. Clones share their state.
///
/// The pool removes a mined transaction after its block can be read. A reader that consults both the pool and the
/// chain must therefore read the chain last, or it can miss the transaction in both.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    config: Config,
    index: RwLock<Index>,
    tip_cap: Mutex<TipCap>,
    feed: broadcast::Sender<Arc<Sent>>,
    /// Whether the index still lacks the transactions that were queued before a restart.
    is_loading: watch::Sender<bool>,
    /// Set when the actor starts.
    mempool: OnceLock<Addr<Mempool>>,
    /// The relay, while this node is a member that admits no transactions itself.
    followers_relay: Mutex<Option<Recipient<RelayPosts>>>,
    link: PoolLink,
}

impl std::borrow::Borrow<PoolLink> for Pool {
    fn borrow(&self) -> &PoolLink {
        &self.0.link
    }
}

impl Default for Pool {
    fn default() -> Self {
        Self::new(Config::default())
    }
}

fn not_running() -> Refusal {
    Refusal::Unavailable("this node is starting or stopping: use another member".to_owned())
}

impl Pool {
    /// Creates an empty pool. It accepts transactions once a [`Mempool`] runs for it.
    #[must_use]
    pub fn new(config: Config) -> Self {
        let (index, feed) = (Index::new(config), broadcast::channel(FEED_CAPACITY).0);
        let (is_strict, decoded) = (config.order == Order::Arrival, index.decoded.clone());
        Self(Arc::new(Shared {
            config,
            index: RwLock::new(index),
            tip_cap: Mutex::default(),
            feed,
            is_loading: watch::Sender::new(false),
            mempool: OnceLock::new(),
            followers_relay: Mutex::default(),
            link: PoolLink {
                is_strict,
                decoded,
                limit_candidates: Arc::default(),
                offer_confirmations: Arc::default(),
                drop_txs: Arc::default(),
                survey_keys: Arc::default(),
                announced_proposer: Arc::default(),
            },
        }))
    }

    /// Refuses transactions that declare more gas, which bounds the time that one of them can take. Zero sets no limit.
    #[must_use]
    pub fn with_max_tx_gas(self, gas: u64) -> Self {
        self.index_mut().max_tx_gas = if gas == 0 { u64::MAX } else { gas };
        self
    }

    /// Lets blocks take a rotation to the key with this address, although no majority of the voters holds it. A pool
    /// keeps its first address.
    #[must_use]
    pub fn with_announced_proposer(self, address: Option<Hash>) -> Self {
        if let Some(address) = address {
            self.0.link.announced_proposer.get_or_init(|| address);
        }
        self
    }

    /// Makes the engine check queued rotations against the members' keys.
    pub fn check_rotations(&self, survey: Recipient<SurveyKeys>) {
        self.0.link.survey_keys.get_or_init(|| survey);
    }

    /// Announces that an actor will start for this pool. `loaded` then waits until it knows the queue.
    pub fn expect_actor(&self) {
        self.0.is_loading.send_replace(true);
    }

    /// Waits until the pool has the transactions that were queued before a restart (P12).
    pub async fn loaded(&self) {
        if *self.0.is_loading.borrow() {
            // The sender lives as long as `self`.
            let _ = self.0.is_loading.subscribe().wait_for(|is_loading| !is_loading).await;
        }
    }

    /// Waits until the pool has every change of the queue that this node has applied.
    pub async fn settled(&self) {
        if let Some(mempool) = self.0.mempool.get() {
            // An error means that the node is stopping.
            let _ = mempool.send(Settle).await;
        }
    }

    pub(crate) fn link(&self) -> PoolLink {
        self.0.link.clone()
    }

    fn index(&self) -> RwLockReadGuard<'_, Index> {
        self.0.index.read()
    }

    fn index_mut(&self) -> RwLockWriteGuard<'_, Index> {
        self.0.index.write()
    }

    /// Admits a client's transactions in order, and returns one result each. An admitted transaction is durable.
    /// All of them share one disk sync.
    pub async fn submit(&self, txs: Vec<PendingTx>) -> Vec<Result<(), Refusal>> {
        self.send(Submit { txs, origin: Origin::Client }).await
    }

    /// Shows a transaction as pending on a node without a queue, after a member has accepted it.
    pub async fn show(&self, tx: PendingTx) {
        self.send(Submit { txs: vec![tx], origin: Origin::Member }).await;
    }

    async fn send(&self, submit: Submit) -> Vec<Result<(), Refusal>> {
        let count = submit.txs.len();
        let results = async { self.0.mempool.get()?.send(submit).await.ok() };
        results.await.unwrap_or_else(|| vec![Err(not_running()); count])
    }

    /// Stops showing a transaction on a node without a queue, because the member has dropped it.
    pub fn forget(&self, hash: B256, reason: String) {
        if let Some(mempool) = self.0.mempool.get() {
            mempool.do_send(Forget { hash, reason });
        }
    }

    /// Waits until a transaction is no longer in the pool. Returns its fate if it was dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if too many requests are waiting, or the node is stopping.
    pub async fn departure(&self, hash: B256) -> Result<Option<Fate>, Refusal> {
        let mempool = self.0.mempool.get().ok_or_else(not_running)?;
        let departed = mempool.send(AwaitDeparture(hash)).await.map_err(|_| not_running())??;
        departed.await.map_err(|_| not_running())
    }

    /// Checks a client's transaction against the sender's account and pending transactions, without admitting it.
    ///
    /// # Errors
    ///
    /// Returns the refusal that `submit` would return. A full pool is not detected.
    pub fn check(&self, tx: &PendingTx, account: &AccountState, base_fee: u64) -> Result<(), Refusal> {
        self.index().judge(tx, Some(account), Some(base_fee), Origin::Client)
    }

    #[must_use]
    pub fn config(&self) -> &Config {
        &self.0.config
    }

    /// Returns the configured minimum tip per gas, in wei.
    #[must_use]
    pub fn min_tip(&self) -> u128 {
        self.0.config.min_tip
    }

    /// Returns a number that changes whenever the pool does.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.index().version
    }

    /// Looks up a transaction by its Ethereum hash.
    #[must_use]
    pub fn get(&self, hash: &B256) -> Option<Arc<PendingTx>> {
        self.index().by_hash(hash).map(|entry| Arc::clone(&entry.tx))
    }

    #[must_use]
    pub fn status(&self, hash: &B256) -> Status {
        self.index().status(hash)
    }

    /// Returns the sender's next nonce, counting pending transactions. `next` is the account's nonce.
    #[must_use]
    pub fn next_nonce(&self, sender: Address, next: u64) -> u64 {
        self.index().senders.get(&sender).map_or(next, |txs| txs.first_missing_from(next))
    }

    /// Returns up to `max_txs` transactions in the order in which they are expected to run: committed ones that
    /// are not executed yet, then the candidates for the next block.
    #[must_use]
    pub fn ready(&self, max_txs: usize) -> Vec<Arc<Sent>> {
        let index = self.index();
        let committed = index.committed.values().filter_map(|id| index.entry(id)).map(|entry| &entry.tx);
        let all = committed.chain(index.candidates(usize::MAX, false)).filter_map(|tx| tx.decoded.clone());
        all.take(max_txs).collect()
    }

    /// Returns the tip per gas with which a new transaction has about `gas` of declared gas ahead of it. It is zero if
    /// less is ready, or if tips do not decide the order.
    #[must_use]
    pub fn tip_to_overtake(&self, gas: u64) -> u128 {
        if self.0.config.order == Order::Arrival {
            return 0;
        }
        let (index, mut ahead, mut lowest) = (self.index(), 0_u64, u128::MAX);
        for tx in index.candidates(usize::MAX, false) {
            // A sender's later nonce may pay more than the one that it waits for.
            lowest = lowest.min(index.market().bid(tx));
            // One that fills most of a block hides its like from the candidates.
            if ahead >= gas || tx.gas_limit > index.head.gas_limit / 2 {
                return index.market().tip_above(lowest, 0);
            }
            ahead = ahead.saturating_add(tx.gas_limit);
        }
        0
    }

    /// Counts the transactions that `content` lists, in constant time.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.index().counts
    }

    /// Like `content`, but returns `None` if there are more than `max_txs` transactions. The actor waits while they
    /// are listed, so a client's request must have such a limit.
    #[must_use]
    pub fn content_up_to(&self, only: Option<Address>, max_txs: usize) -> Option<BTreeMap<Address, Content>> {
        let Counts { gapless, gapped } = match only {
            Some(sender) => self.index().senders.get(&sender).map(sender::Sender::counts).unwrap_or_default(),
            None => self.counts(),
        };
        (gapless + gapped <= max_txs).then(|| self.content(only))
    }

    /// Returns the transactions of all senders, or of one, sorted by nonce.
    #[must_use]
    pub fn content(&self, only: Option<Address>) -> BTreeMap<Address, Content> {
        let index = self.index();
        let senders =
            index.senders.range(only.unwrap_or(Address::ZERO)..=only.unwrap_or(Address::repeat_byte(255)));
        let content = |txs: &sender::Sender| {
            let (gapless, gapped) = txs.current().cloned().partition(|tx| tx.nonce < txs.first_missing());
            Content { gapless, gapped }
        };
        senders.map(|(address, txs)| (*address, content(txs))).collect()
    }

    /// Returns the number of transactions, including committed ones that are not executed yet.
    #[must_use]
    pub fn len(&self) -> usize {
        self.index().len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Subscribes to transactions that are accepted after this call.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<Arc<Sent>> {
        self.0.feed.subscribe()
    }
}

/// One sender's transactions, split as in geth's `txpool` methods.
#[derive(Clone, Debug, Default)]
pub struct Content {
    /// Transactions that follow the account's nonce without a gap. geth calls them `pending`.
    pub gapless: Vec<Arc<PendingTx>>,
    /// Transactions behind a missing nonce. geth calls them `queued`.
    pub gapped: Vec<Arc<PendingTx>>,
}

/// The numbers of transactions in the two parts of [`Content`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub gapless: usize,
    pub gapped: usize,
}
