//! The actor that owns the pool. It applies queue and block events to the index, provides the candidates for blocks,
//! and replies to clients that wait for a transaction. `intake.rs` handles new transactions.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, Message, Recipient, ResponseFuture, WrapFuture,
};
use alloy_primitives::{Address, B256};
use baton_messages::cluster::ForwardedTxs;
use baton_messages::engine::BlockExecuted;
use baton_messages::relay::RelayPosts;
use baton_messages::roots::AwaitRoot;
use baton_messages::sequencer::{
    Batch, DropTxs, FindTxs, HoldTxs, NextBatch, PostEach, QueueChanged, TxsProposed,
};
use baton_messages::types::{Hash, Tx};
use baton_messages::wire::p2p::MAX_TXS;
use tokio::sync::oneshot;
use tracing::debug;

use super::entry::Stage;
use super::index::{Departure, Index};
use super::metrics::Cause;
use super::sender::Sender;
use super::{Fate, Ledger, Metrics, PendingTx, Pool, Reading};
use crate::execution::pool_link::{LimitCandidates, OfferConfirmations};
use crate::rules::tx::Refusal;

/// Interval of expiry, metrics and the rereading of accounts.
const TICK: Duration = Duration::from_secs(1);

/// Maximum number of accounts per read of the ledger.
pub(super) const READ_ACCOUNTS: usize = 1_024;

/// Number of senders whose accounts are reread per tick, in turn, even if no change is known.
const REREAD_ACCOUNTS: usize = 256;

/// Maximum time for which a request for candidates waits until the sequencer has reported the previous block.
const SCAN_WAIT: Duration = Duration::from_millis(100);

/// Maximum time for which requests wait until the sequencer has read its queue. A node that cannot read it must
/// still serve the chain.
const LOAD_WAIT: Duration = Duration::from_secs(10);

/// The sequencer's ports.
#[derive(Clone, Debug)]
pub struct Queue {
    /// Stores clients' transactions.
    pub post_each: Recipient<PostEach>,
    /// Stores transactions from other members.
    pub forwarded: Recipient<ForwardedTxs>,
    /// Removes transactions.
    pub drop_txs: Recipient<DropTxs>,
    /// Makes the sequencer report what this node has applied.
    pub find: Recipient<FindTxs>,
    /// Has the leader admit clients' transactions. Without it, as in unit tests, this pool admits them itself.
    pub relay: Option<Recipient<RelayPosts>>,
}

/// The owner of a [`Pool`]. It recovers senders, so it needs a thread of its own.
pub struct Mempool {
    pub(super) pool: Pool,
    pub(super) ledger: Rc<dyn Ledger>,
    /// `None` on a full node, whose pool only shows the transactions that it has forwarded.
    pub(super) queue: Option<Queue>,
    /// Confirms a state before it drops a transaction. Connected on a member.
    pub(super) root_verifier: Option<Recipient<AwaitRoot>>,
    pub(super) is_purging: bool,
    /// Whether the sequencer refused the last write, because it was not ready.
    pub(super) is_queue_down: Rc<Cell<bool>>,
    /// Whether this node is the leader.
    pub(super) leads: bool,
    /// The transactions that this pool has requested the sequencer to drop as expired.
    expiring: BTreeSet<Hash>,
    metrics: Metrics,
    /// Senders and sponsors whose accounts must be read again.
    pub(super) stale: BTreeSet<Address>,
    /// The last sender that was reread in turn.
    reread_after: Option<Address>,
    refresh: Refresh,
    /// The last block whose changed accounts were added to `stale`.
    changes_known_to: u64,
    /// A request for candidates that waits for the sequencer's report of the previous block.
    next_batch: Option<(NextBatch, oneshot::Sender<Batch>)>,
    max_candidates: usize,
    confirmations: OfferConfirmations,
    /// Number of the last candidates that the engine could not run.
    held_candidates: usize,
    waiters: BTreeMap<B256, Vec<oneshot::Sender<Option<Fate>>>>,
    waiter_count: usize,
}

/// The state of reading the ledger. One read runs at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refresh {
    Idle,
    Running,
    /// A read is running, and another one must follow.
    Outdated,
}

baton_ports::debug_with!(Mempool { queue });

impl Mempool {
    /// Creates the actor for a pool that has none yet.
    #[must_use]
    pub fn new(pool: Pool, ledger: impl Ledger, queue: Option<Queue>, metrics: Metrics) -> Self {
        metrics.export_causes();
        pool.index_mut().scanned = queue.as_ref().map(|_| 0);
        Self {
            pool,
            ledger: Rc::new(ledger),
            queue,
            root_verifier: None,
            is_purging: false,
            is_queue_down: Rc::default(),
            leads: false,
            expiring: BTreeSet::new(),
            metrics,
            stale: BTreeSet::new(),
            reread_after: None,
            refresh: Refresh::Idle,
            changes_known_to: 0,
            next_batch: None,
            max_candidates: MAX_TXS,
            confirmations: OfferConfirmations::default(),
            held_candidates: 0,
            waiters: BTreeMap::new(),
            waiter_count: 0,
        }
    }

    fn set_leads(&mut self, leads: bool) {
        self.leads = leads;
        let relay = self.queue.as_ref().and_then(|queue| queue.relay.clone());
        *self.pool.0.followers_relay.lock() = if leads { None } else { relay };
    }

    /// Changes the index, and then removes the dropped transactions from the queue and replies to waiting clients.
    pub(super) fn update<T>(&mut self, change: impl FnOnce(&mut Index) -> T) -> T {
        let (result, dropped) = self.apply(change);
        dropped.into_iter().for_each(|(reason, hashes)| self.drop_from_queue(DropTxs { hashes, reason }));
        result
    }

    /// Changes the index, and replies to waiting clients. Also returns the dropped transactions that were in the queue,
    /// by reason.
    fn apply<T>(&mut self, change: impl FnOnce(&mut Index) -> T) -> (T, BTreeMap<String, Vec<Hash>>) {
        let mut index = self.pool.index_mut();
        let (result, departures) = (change(&mut index), std::mem::take(&mut index.departures));
        drop(index);
        let mut dropped: BTreeMap<String, Vec<Hash>> = BTreeMap::new();
        for Departure { entry, fate } in departures {
            if let Some(fate) = &fate {
                debug!(hash = %entry.tx.hash, %fate, "dropped a transaction");
                self.metrics.dropped.get_or_create(&Cause { cause: fate.cause() }).inc();
                if entry.stage == Stage::Stored && !matches!(fate, Fate::DroppedUpstream(_)) {
                    dropped.entry(fate.encode()).or_default().push(entry.tx.id);
                }
            }
            for waiter in self.waiters.remove(&entry.tx.hash).into_iter().flatten() {
                self.waiter_count -= 1;
                // The client may have disconnected.
                let _ = waiter.send(fate.clone());
            }
        }
        (result, dropped)
    }

    /// Uses `do_send`, so that the sequencer has made room before any later transaction reaches it. The queue's
    /// size bounds the backlog.
    fn drop_from_queue(&self, message: DropTxs) {
        if let Some(queue) = &self.queue {
            queue.drop_txs.do_send(message);
        }
    }

    /// Records transactions that are in the queue.
    pub(super) fn stored(&mut self, txs: &[Arc<PendingTx>]) {
        let mut new = txs.to_vec();
        self.update(|index| new.retain(|tx| index.stored(tx)));
        let index = self.pool.index();
        for tx in new.iter().filter(|tx| index.entry(&tx.id).is_some()) {
            // Blocks that were executed during the admission are not reflected in the account yet.
            if index.senders[&tx.sender].account().is_none_or(|account| account.block < self.changes_known_to)
            {
                self.stale.insert(tx.sender);
            }
            if let Some(sent) = &tx.decoded {
                // An error means that there is no subscriber.
                let _ = self.pool.0.feed.send(Arc::clone(sent));
            }
        }
    }

    /// Handles transactions that the sequencer has stored. Decodes those that the index lacks.
    fn added(&mut self, txs: &[(Hash, Tx)]) {
        let index = self.pool.index();
        let known: Vec<_> =
            txs.iter().map(|(id, _)| index.entry(id).map(|entry| Arc::clone(&entry.tx))).collect();
        drop(index);
        let unknown = txs.iter().zip(&known).filter(|(_, known)| known.is_none()).map(|((_, tx), _)| tx);
        let mut decoded = self.ledger.decode(&unknown.collect::<Vec<_>>()).into_iter();
        let mut stored = Vec::with_capacity(txs.len());
        for ((id, _), known) in txs.iter().zip(known) {
            match known.map_or_else(|| decoded.next().expect("one for each").map(Arc::new), Ok) {
                Ok(tx) => stored.push(tx),
                Err(refusal) => {
                    self.drop_from_queue(DropTxs { hashes: vec![*id], reason: refusal.to_string() })
                }
            }
        }
        self.stored(&stored);
    }

    fn loaded(&mut self, txs: Vec<Tx>) {
        self.expiring.clear();
        let txs: Vec<(Hash, Tx)> = txs.into_iter().map(|tx| (tx.hash(), tx)).collect();
        let queued: BTreeSet<&Hash> = txs.iter().map(|(id, _)| id).collect();
        self.update(|index| {
            // The sequencer scans the chain again, and reports which of these transactions are committed.
            (index.scanned, index.is_loading) = (Some(0), true);
            let gone: Vec<Hash> =
                index.entries().map(|entry| entry.tx.id).filter(|id| !queued.contains(id)).collect();
            gone.iter().rev().for_each(|id| index.remove(id, Stage::Stored, None));
        });
        self.added(&txs);
        self.pool.0.is_loading.send_replace(false);
    }

    /// Reads the head, the stale accounts, and the sponsors of their transactions.
    pub(super) fn begin_refresh(&mut self, ctx: &mut Context<Self>) {
        if self.refresh != Refresh::Idle {
            self.refresh = Refresh::Outdated;
            return;
        }
        self.refresh = Refresh::Running;
        let mut addresses: BTreeSet<Address> =
            std::iter::from_fn(|| self.stale.pop_first()).take(READ_ACCOUNTS).collect();
        let index = self.pool.index();
        let senders = addresses.iter().filter_map(|address| index.senders.get(address));
        addresses.extend(senders.flat_map(Sender::sponsors).collect::<Vec<_>>());
        drop(index);
        let (ledger, known) = (Rc::clone(&self.ledger), self.pool.index().head.number);
        let is_backlog = !self.stale.is_empty();
        let reading = async move {
            if is_backlog {
                tokio::task::yield_now().await;
            }
            (ledger.read(&addresses).await, addresses)
        };
        ctx.spawn(reading.into_actor(self).map(move |(reading, addresses), this, ctx| {
            let is_outdated = std::mem::replace(&mut this.refresh, Refresh::Idle) == Refresh::Outdated;
            match reading {
                Ok(reading) => {
                    this.learn(&reading, known);
                    this.begin_purge(ctx);
                    if is_outdated || !this.stale.is_empty() {
                        this.begin_refresh(ctx);
                    }
                }
                // The next tick or block retries.
                Err(error) => {
                    debug!(error, "the pool cannot read the chain");
                    this.stale.extend(addresses);
                }
            }
        }));
    }

    /// Applies a reading, and marks the accounts that new blocks have changed. `known` is the head from before the
    /// reading began, so a lower head means a rollback.
    fn learn(&mut self, reading: &Reading, known: u64) {
        let number = reading.header.number;
        let changed = if number < known || number < self.changes_known_to {
            self.update(Index::unlearn);
            None
        } else {
            self.ledger.changed(self.changes_known_to, number)
        };
        self.changes_known_to = number;
        self.update(|index| {
            index.learn(reading);
            index.learn_sponsors(reading);
        });
        self.suspect_barred_senders(reading.accounts.keys());
        let index = self.pool.index();
        let changed = changed.unwrap_or_else(|| index.senders.keys().copied().collect());
        let is_stale = |address: &Address| {
            (index.senders.contains_key(address) || index.pledges.is_sponsor(address))
                && !reading.accounts.contains_key(address)
        };
        self.stale.extend(changed.into_iter().chain(index.committed_senders(number)).filter(is_stale));
        drop(index);
        if self.stale.is_empty() {
            self.update(|index| index.accounts_at = number);
        }
    }

    /// Drops expired transactions. A follower keeps them until its sequencer confirms the drop, because a shared one
    /// can be mined until it expires on the leader.
    fn expire(&mut self) {
        let mut hashes = self.pool.index().expired();
        let requested = std::mem::take(&mut self.expiring);
        if self.leads || self.queue.is_none() {
            self.update(|index| {
                hashes.iter().for_each(|id| index.remove(id, Stage::Stored, Some(Fate::Expired)))
            });
            return;
        }
        self.expiring.extend(&hashes);
        hashes.retain(|id| !requested.contains(id));
        if !hashes.is_empty() {
            self.drop_from_queue(DropTxs { hashes, reason: Fate::Expired.encode() });
        }
    }

    fn tick(&mut self, ctx: &mut Context<Self>) {
        self.update(|index| index.ranking.take_if(|ranking| ranking.is_outdated));
        self.expire();
        self.begin_purge(ctx);
        self.waiters.retain(|_, waiters| {
            waiters.retain(|waiter| !waiter.is_closed());
            !waiters.is_empty()
        });
        self.waiter_count = self.waiters.values().map(Vec::len).sum();
        let index = self.pool.index();
        self.metrics.measure(&index);
        let after = self.reread_after.map_or(Bound::Unbounded, Bound::Excluded);
        let turn = index.senders.range((after, Bound::Unbounded)).take(REREAD_ACCOUNTS);
        let turn: Vec<Address> = turn.map(|(address, _)| *address).collect();
        let is_empty = index.senders.is_empty();
        drop(index);
        self.reread_after = turn.get(REREAD_ACCOUNTS - 1).copied();
        self.stale.extend(turn);
        if !is_empty {
            self.begin_refresh(ctx);
        }
    }

    /// Replies to the request for candidates once the transactions of all earlier blocks have left the queue (P3).
    fn reply_if_scanned(&mut self) {
        let index = self.pool.index();
        let is_scanned =
            |(request, _): &mut (NextBatch, _)| index.scanned == Some(request.height.previous().0);
        let Some((request, reply)) = self.next_batch.take_if(is_scanned) else { return };
        let (max_bytes, is_external) = (request.max_bytes, self.ledger.is_external());
        let mut txs: Vec<_> = index.candidates(max_bytes, is_external).take(self.max_candidates).collect();
        // The engine's limit saves time, and candidates that cannot run take almost none.
        let limit = self.max_candidates + std::mem::take(&mut self.held_candidates).min(self.max_candidates);
        txs.extend(index.substitutes(&txs, limit - txs.len(), max_bytes, is_external));
        let mut txs: Vec<Tx> = txs.iter().map(|tx| tx.raw.clone()).collect();
        txs.splice(..0, self.ledger.safe_creation(request.height.0));
        self.confirmations.add_to(&mut txs, request.height.0);
        // The executor may have stopped.
        let _ = reply.send(Batch { txs, current: true });
    }
}

impl Actor for Mempool {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.pool.0.mempool.set(ctx.address()).expect("a pool has one owner");
        self.set_leads(false);
        self.pool.0.link.limit_candidates.get_or_init(|| ctx.address().recipient());
        self.pool.0.link.offer_confirmations.get_or_init(|| ctx.address().recipient());
        self.pool.0.link.drop_txs.get_or_init(|| ctx.address().recipient());
        ctx.run_interval(TICK, Self::tick);
        let wait = if self.queue.is_some() { LOAD_WAIT } else { Duration::ZERO };
        ctx.run_later(wait, |this, _| {
            this.pool.0.is_loading.send_replace(false);
        });
    }
}

impl Handler<QueueChanged> for Mempool {
    type Result = ();

    fn handle(&mut self, change: QueueChanged, ctx: &mut Context<Self>) {
        match change {
            QueueChanged::Loaded(txs) => self.loaded(txs),
            QueueChanged::Added(txs) => self.added(&txs),
            QueueChanged::Scanned { height, committed } => {
                self.update(|index| index.scan(height.0, &committed));
                let index = self.pool.index();
                self.stale.extend(index.committed_senders(index.head.number));
                drop(index);
                self.reply_if_scanned();
            }
            QueueChanged::Dropped(txs) => {
                for (id, reason) in txs {
                    let fate =
                        if self.expiring.remove(&id) { Fate::Expired } else { Fate::DroppedUpstream(reason) };
                    self.apply(|index| index.remove(&id, Stage::Stored, Some(fate)));
                }
            }
            QueueChanged::Removed(txs) => drop(self.apply(|index| {
                for (id, reason) in txs {
                    index.remove(&id, Stage::Stored, Some(Fate::decode(reason)));
                }
            })),
            QueueChanged::Leads(leads) => self.set_leads(leads),
        }
        self.begin_purge(ctx);
        if !self.stale.is_empty() {
            self.begin_refresh(ctx);
        }
    }
}

impl Handler<TxsProposed> for Mempool {
    type Result = ();

    fn handle(&mut self, TxsProposed(ids): TxsProposed, _: &mut Context<Self>) {
        self.pool.index_mut().proposed = ids.into_iter().collect();
    }
}

impl Handler<BlockExecuted> for Mempool {
    type Result = ();

    fn handle(&mut self, BlockExecuted(executed): BlockExecuted, ctx: &mut Context<Self>) {
        let index = self.pool.index();
        self.stale.extend(index.committed_senders(executed.height.0));
        // An empty pool has nothing to update, and the next admission reads the head.
        let is_empty = index.senders.is_empty();
        drop(index);
        if !is_empty {
            self.begin_refresh(ctx);
        }
    }
}

impl Handler<NextBatch> for Mempool {
    type Result = ResponseFuture<Batch>;

    fn handle(&mut self, request: NextBatch, ctx: &mut Context<Self>) -> Self::Result {
        let (reply, batch) = oneshot::channel();
        self.next_batch = Some((request, reply));
        // Let a refresh that the previous block has started finish first, if it need not wait.
        ctx.spawn(std::future::ready(()).into_actor(self).map(|(), this, _| this.reply_if_scanned()));
        Box::pin(async move {
            tokio::time::timeout(SCAN_WAIT, batch).await.ok().and_then(Result::ok).unwrap_or_default()
        })
    }
}

impl Handler<LimitCandidates> for Mempool {
    type Result = ();

    fn handle(&mut self, LimitCandidates(limit): LimitCandidates, _: &mut Context<Self>) {
        self.max_candidates = limit;
    }
}

impl Handler<OfferConfirmations> for Mempool {
    type Result = ();

    fn handle(&mut self, confirmations: OfferConfirmations, _: &mut Context<Self>) {
        self.confirmations = confirmations;
    }
}

/// The engine could not run transactions that the pool considers ready, so their senders' accounts are outdated.
impl Handler<HoldTxs> for Mempool {
    type Result = ();

    fn handle(&mut self, HoldTxs(ids): HoldTxs, ctx: &mut Context<Self>) {
        self.held_candidates = ids.len();
        self.suspect_barred_candidates(&ids);
        self.begin_purge(ctx);
        let index = self.pool.index();
        self.stale.extend(ids.iter().filter_map(|id| Some(index.entry(id)?.tx.sender)));
        drop(index);
        self.begin_refresh(ctx);
    }
}

/// The engine has found that these transactions can never run, or an operator drops them.
impl Handler<DropTxs> for Mempool {
    type Result = ();

    fn handle(&mut self, DropTxs { hashes, reason }: DropTxs, _: &mut Context<Self>) {
        let fate = Fate::decode(reason);
        // The engine's verdict carries no reason.
        let explained = |id: &Hash| {
            let tx = self.pool.index().entry(id).map(|entry| Arc::clone(&entry.tx));
            let refusal =
                tx.filter(|_| matches!(fate, Fate::Invalid(_))).and_then(|tx| self.ledger.objection(&tx));
            refusal.map_or_else(|| fate.clone(), |refusal| Fate::Invalid(refusal.to_string()))
        };
        let fates: Vec<Fate> = hashes.iter().map(explained).collect();
        self.update(|index| {
            hashes.iter().zip(fates).for_each(|(id, fate)| index.remove(id, Stage::Stored, Some(fate)))
        });
    }
}

/// Remove a transaction that a member has dropped. Sent by a full node's server.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct Forget {
    pub(super) hash: B256,
    pub(super) reason: String,
}

impl Handler<Forget> for Mempool {
    type Result = ();

    fn handle(&mut self, Forget { hash, reason }: Forget, _: &mut Context<Self>) {
        self.update(|index| {
            if let Some(id) = index.by_hash(&hash).map(|entry| entry.tx.id) {
                index.remove(&id, Stage::Stored, Some(Fate::DroppedUpstream(reason)));
            }
        });
    }
}

/// Get a channel that receives a transaction's fate, or `None`, once the transaction is not in the pool.
#[derive(Debug, Message)]
#[rtype(result = "Result<oneshot::Receiver<Option<Fate>>, Refusal>")]
pub(super) struct AwaitDeparture(pub(super) B256);

impl Handler<AwaitDeparture> for Mempool {
    type Result = Result<oneshot::Receiver<Option<Fate>>, Refusal>;

    fn handle(&mut self, AwaitDeparture(hash): AwaitDeparture, _: &mut Context<Self>) -> Self::Result {
        let (reply, departed) = oneshot::channel();
        let index = self.pool.index();
        if index.by_hash(&hash).is_none() {
            let _ = reply.send(index.fates.get(&hash).cloned());
        } else if self.waiter_count < index.config.max_waiting {
            self.waiters.entry(hash).or_default().push(reply);
            self.waiter_count += 1;
        } else {
            let reason =
                format!("{} requests wait for receipts; the transaction stays queued", self.waiter_count);
            return Err(Refusal::Unavailable(reason));
        }
        Ok(departed)
    }
}
