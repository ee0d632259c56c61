//! The sequencer holds accepted transactions until they are in a committed block.
//!
//! Transactions arrive from clients, the reaper and other members. They are written to disk before they count
//! as accepted (P3). The executor reads batches without removing them: a transaction stays queued until a
//! committed block contains it or the engine rejects it (hazard B3). The replay window detects duplicates of
//! transactions in recent blocks.
//!
//! In a cluster, the leader writes transactions to the log (`sharing`), and every member's queue mirrors the applied
//! entries (`mirror`). A *local* transaction is on one disk only: its node accepted it as the only member, or under
//! release 0.6.0. A follower forwards those to the leader, and again whenever the leader changes (hazard E23).
//!
//! The sequencer *scans* committed blocks in order: it removes their transactions from the queue and adds
//! them to the replay window. If a block's body is missing, the scan waits for it. The height of the last
//! scanned block is stored with the queue and sent with each forwarded batch.

pub mod forward;
mod handlers;
mod intake;
pub mod metrics;
mod mirror;
mod oversized;
pub mod queue;
pub mod refusals;
mod rounds;
mod sharing;
mod shutdown;
pub(crate) mod waiters;
pub mod window;

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, Recipient, SpawnHandle, WrapFuture};
use baton_messages::cluster::{ForwardError, ForwardTxs};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::relay::ProposeQueue;
use baton_messages::sequencer::{DroppedBy, QueueChanged, Receipt, TxsProposed};
use baton_messages::types::{Hash, Height, Place, Term};
use baton_ports::gathering::{self, Gathering};
use baton_ports::transport::progress::LONGEST_TRANSFER;
use baton_ports::world::World;
use baton_storage::backend::StoreError;
use baton_storage::{FIRST_SHARED, QueueStore, Reader};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use self::forward::{Forwarder, Next};
pub use self::intake::NO_CLUSTER;
use self::intake::Submission;
pub use self::metrics::Metrics;
use self::queue::Queue;
use self::refusals::Refusals;
use self::waiters::Waiters;
use self::window::Window;
use crate::support::timer::Timer;

/// Maximum number of blocks scanned before yielding to the other actors on the thread.
const SCAN_STEP_BLOCKS: u64 = 256;

/// Maximum transaction bytes scanned before yielding. Scanning takes time per byte, because each block is
/// decoded and hashed.
const SCAN_STEP_BYTES: usize = 4 << 20;

/// Delay between two scan steps.
const SCAN_STEP_DELAY: Duration = Duration::from_millis(1);

/// Interval of the housekeeping tick.
const TICK: Duration = Duration::from_secs(1);

/// Maximum number of pending `AwaitTxs` requests. The executor needs only one.
const MAX_IDLE: usize = 64;

/// Sequencer settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Maximum number of queued transactions.
    pub max_txs: usize,
    /// Maximum total size of queued transactions, in bytes.
    pub max_bytes: usize,
    /// Maximum size of a transaction in bytes, chosen so that it fits into a block.
    pub max_tx_bytes: usize,
    /// Length of the replay window, in blocks.
    pub replay_window: usize,
    /// Maximum number of requests waiting for a transaction's outcome.
    pub max_waiting: usize,
    /// Maximum time that a request waits.
    pub longest_wait: Duration,
    /// Whether to reject transactions until this node has joined a cluster. Before that, there is no leader
    /// to forward them to.
    pub awaits_cluster: bool,
    /// Forwarding settings.
    pub forward: forward::Config,
    /// Maximum time for which a transaction waits for a quorum to store it.
    pub quorum_within: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_txs: 100_000,
            max_bytes: 64 << 20,
            max_tx_bytes: 1 << 20,
            replay_window: 1_000,
            max_waiting: 10_000,
            longest_wait: Duration::from_secs(120),
            awaits_cluster: false,
            forward: forward::Config::default(),
            quorum_within: Duration::from_secs(5),
        }
    }
}

/// The sequencer's outgoing messages.
#[derive(Clone, Debug, Default)]
pub struct Links {
    /// Forwards transactions to the leader through Raft. `None` on a standalone node.
    pub forward: Option<Recipient<ForwardTxs>>,
    /// Writes changes of the shared queue to the log. `None` on a standalone node and on a witness.
    pub log: Option<Recipient<ProposeQueue>>,
    /// The app's pool, which is notified of every change of the queue. `None` if the app has none.
    pub pool: Option<Recipient<QueueChanged>>,
    /// The app's pool, if it lets a lazy leader build a block while the queue entry of its transactions is in flight.
    pub proposed: Option<Recipient<TxsProposed>>,
    pub host: Host,
}

/// The member on which the sequencer runs.
#[derive(Clone, Copy, Debug)]
pub struct Host {
    /// A witness has no pool that could expire a transaction, and would resend it without end. It therefore accepts
    /// none, and keeps those on its disk only until a leader has stored them.
    pub is_witness: bool,
    /// Concurrent submissions wait for a small part of this time, so that they share a log entry.
    pub block_time: Duration,
    /// Maximum encoded bytes of a block's transactions.
    pub block_bytes: usize,
}

impl Default for Host {
    fn default() -> Self {
        Self { is_witness: false, block_time: Duration::ZERO, block_bytes: usize::MAX }
    }
}

pub struct Sequencer {
    config: Config,
    links: Links,
    metrics: Metrics,
    generator: StdRng,
    reader: Reader,
    store: QueueStore,
    queue: Queue,
    window: Window,
    waiters: Waiters,
    /// Height of the last scanned block. No queued transaction is in a block up to this height.
    scanned: Height,
    /// The scanned height that is stored on disk.
    scanned_on_disk: Height,
    incoming: Vec<Submission>,
    incoming_posts: usize,
    incoming_txs: usize,
    incoming_bytes: usize,
    appending: bool,
    /// The value that `scanned` had when the oldest submission in the running disk append arrived. `None` if
    /// no append is running.
    appending_since: Option<Height>,
    /// Shared transactions that are out of `queue`, although the log has not dropped them yet.
    dropping: BTreeMap<Hash, mirror::UnconfirmedDrop>,
    /// The number of transactions that the log has ever added to the shared queue, as far as it is mirrored.
    shared_added: u64,
    /// The queue entries in flight.
    rounds: rounds::Rounds,
    /// The timer that lets the next queue entry follow those in flight.
    next_round: Option<Timer>,
    /// The timer that ends a hand-off's hold on queue entries.
    hold: Option<Timer>,
    /// The wait before the next queue entry, and the timer that ends it.
    gathering: Option<(Gathering, Timer)>,
    gather_within: Duration,
    /// Whether the scan has yet to reach the tip since the whole queue was loaded.
    is_loading: bool,
    /// The tip when the shared queue was last loaded.
    loaded_at: Height,
    refusals: Refusals,
    idle: Vec<oneshot::Sender<()>>,
    /// Whether this node is the leader.
    leads: bool,
    term: Term,
    /// The last value of `QueueChanged::Leads`.
    pool_admits: bool,
    forwarder: Forwarder,
    /// Time and timer of the next forwarding attempt.
    forward_at: Option<(Instant, Timer)>,
    /// Timer of the next scan step.
    next_scan_step: Option<SpawnHandle>,
    /// Store generation from which the queue was loaded, or `None` before the first load.
    generation: Option<u64>,
    /// Error from the last attempt to read the queue or the chain.
    read_error: Option<String>,
    /// Problem reported by the disk monitor.
    disk_error: Option<String>,
    /// The reason why this store may be outdated, and may be discarded.
    doubt: Option<String>,
    /// Name of a member that considers this node removed from the cluster. While this is set, new
    /// transactions are rejected, because they could not be forwarded.
    stranger_to: Option<String>,
    /// Reply channels of pending shutdown requests. `Some` once shutdown has begun.
    leaving: Option<Vec<oneshot::Sender<()>>>,
}

impl Sequencer {
    /// Creates a sequencer. The queue and the replay window are loaded when the actor starts.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: &World,
        reader: Reader,
        store: QueueStore,
    ) -> Self {
        let window = Window::new(config.replay_window, window::MAX_TXS);
        let forwarder = Forwarder::new(config.forward.clone());
        let refusals = Refusals::new(config.max_txs);
        // Posts that need no pool are so cheap that the wait would limit their rate.
        let gather_within =
            if links.pool.is_some() { gathering::limit(links.host.block_time) } else { Duration::ZERO };
        Self {
            config,
            links,
            metrics,
            generator: world.generator("sequencer"),
            reader,
            store,
            queue: Queue::default(),
            window,
            waiters: Waiters::default(),
            scanned: Height::default(),
            scanned_on_disk: Height::default(),
            incoming: Vec::new(),
            incoming_posts: 0,
            incoming_txs: 0,
            incoming_bytes: 0,
            appending: false,
            appending_since: None,
            dropping: BTreeMap::new(),
            shared_added: 0,
            rounds: rounds::Rounds::default(),
            next_round: None,
            hold: None,
            gathering: None,
            gather_within,
            is_loading: false,
            loaded_at: Height(0),
            refusals,
            idle: Vec::new(),
            leads: false,
            term: Term::default(),
            pool_admits: false,
            forwarder,
            forward_at: None,
            next_scan_step: None,
            generation: None,
            read_error: None,
            disk_error: None,
            doubt: None,
            stranger_to: None,
            leaving: None,
        }
    }

    /// Loads the queue from disk at startup and after the store is reopened. Returns `false` if no load was
    /// needed.
    ///
    /// After a reopen, the queue on disk may differ from the queue in memory. An append that reported failure
    /// may have been stored, and a removal may have been lost. In both cases the disk holds an extra
    /// transaction. The reload finds that transaction now. The next restart may be too late, because the
    /// replay window may no longer recognise the transaction as a duplicate by then.
    ///
    /// Scanning restarts from the height stored with the queue, even if that height is below the replay
    /// window.
    fn load(&mut self) -> Result<bool, StoreError> {
        let generation = self.store.generation();
        if self.generation == Some(generation) {
            return Ok(false);
        }
        let checked = self.store.checked()?;
        let now = Instant::now();
        let mut queue = Queue::default();
        let mut obsolete = Vec::new();
        for (order, tx) in self.store.load()?.into_iter().take_while(|(order, _)| *order < FIRST_SHARED) {
            if !queue.insert(order, tx.hash(), tx, now) {
                obsolete.push(order);
            }
        }
        self.store.remove(&obsolete);
        // If the store has recorded where the replay window begins, rebuild the window from there. Earlier
        // blocks do not fit into the window, and reading a thousand full blocks takes many seconds.
        let begin = self.window_start().max(self.store.window_begin()?.unwrap_or_default().previous());
        self.scanned = match checked {
            Some(checked) if !queue.is_empty() => {
                begin.min(checked).max(self.reader.initial_height().previous())
            }
            Some(_) | None => begin,
        };
        self.scanned_on_disk = checked.unwrap_or_default();
        self.window = Window::new(self.config.replay_window, window::MAX_TXS);
        self.queue = queue;
        self.load_shared();
        self.forwarder.start_over();
        self.generation = Some(generation);
        info!(
            txs = self.queue.len(),
            checked = self.scanned_on_disk.0,
            from = self.scanned.next().0,
            "loaded the queue"
        );
        Ok(true)
    }

    /// Notifies the app's pool, if there is one.
    ///
    /// `do_send` keeps the order and ignores the mailbox limit. The backlog is still bounded, because every new
    /// transaction passes through the pool, and a block causes at most two notifications.
    fn notify_pool(&self, change: impl FnOnce() -> QueueChanged) {
        if let Some(pool) = &self.links.pool {
            pool.do_send(change());
        }
    }

    /// Returns the height of the last block before the longest replay window that ends at the tip.
    ///
    /// A raised `replay_window` can reach into pruned blocks. The scan must not wait for those.
    fn window_start(&self) -> Height {
        let window = u64::try_from(self.config.replay_window).unwrap_or(u64::MAX);
        let window = if planted(Mutation::WindowFromTip) { 0 } else { window };
        let before = self.reader.tip().height.0.saturating_sub(window);
        Height(before).max(self.reader.initial_height().previous()).max(self.reader.pruned())
    }

    /// Returns the first height in the replay window.
    fn window_begins(&self) -> Height {
        self.window.first().unwrap_or_else(|| self.scanned.next())
    }

    /// Skips the blocks below the replay window if no local transaction is queued or incoming.
    ///
    /// A new member therefore does not have to wait for all old block bodies.
    fn skip_to_window(&mut self) {
        let start = self.window_start();
        if start > self.scanned && !self.queue.has_local() && self.incoming.is_empty() && !self.appending {
            debug!(from = self.scanned.0, to = start.0, "the queue is empty: rebuilding the replay window");
            self.scanned = start;
            self.window = Window::new(self.config.replay_window, window::MAX_TXS);
            // The skipped blocks may hold shared transactions.
            if !self.queue.is_empty() || !self.dropping.is_empty() {
                self.load_shared();
            }
        }
    }

    /// Scans a bounded number of committed blocks and removes their transactions from the queue.
    ///
    /// Returns whether another scan step should follow.
    fn catch_up(&mut self) -> Result<bool, StoreError> {
        // After a load, allow enough blocks to read the whole window in one step.
        let window = u64::try_from(self.config.replay_window).unwrap_or(u64::MAX);
        let step = if self.load()? { SCAN_STEP_BLOCKS.saturating_add(window) } else { SCAN_STEP_BLOCKS };
        // Read the tip first, so that each scanned block's transactions have been mirrored.
        let tip = self.reader.tip().height;
        self.follow_shared();
        self.skip_to_window();
        let end = tip.0.min(self.scanned.0.saturating_add(step)).min(self.scan_limit().0);
        let mut bytes = 0;
        while self.scanned.0 < end && bytes < SCAN_STEP_BYTES {
            let Some(block) = self.reader.block(self.scanned.next())? else {
                debug!(height = self.scanned.next().0, "waiting for the body of a block");
                self.shed_committed(tip);
                self.gauge();
                return Ok(false);
            };
            bytes += block.tx_bytes();
            let (hashes, done) = self.queue.committed(block.txs());
            let concerns_pool = !done.is_empty() || !self.dropping.is_empty();
            self.scanned_shared(&hashes, &done);
            if !self.waiters.is_empty() {
                let height = block.height();
                let header_hash = block.hash();
                for (index, hash) in (0..).zip(&hashes) {
                    self.waiters.committed(hash, Place { height, index, header_hash });
                }
            }
            if concerns_pool {
                self.notify_pool(|| QueueChanged::Scanned {
                    height: block.height(),
                    committed: hashes.clone(),
                });
            }
            if self.window.push(&block, hashes) {
                self.store.note_window(self.window_begins(), &block);
            }
            fail::fail_point!("sequencer.before_remove");
            self.store.remove(&done);
            self.scanned = self.scanned.next();
        }
        // The stored value of `scanned` guarantees that no transaction in the on-disk queue is in a block up
        // to that height. A running append can break the guarantee, because one of its transactions may be in
        // a block that was just scanned. So store the height only while no append is running.
        if self.scanned > self.scanned_on_disk && self.queue.has_local() && !self.appending {
            self.store.note_checked(self.scanned);
            self.scanned_on_disk = self.scanned;
        }
        self.gauge();
        Ok(self.scanned < tip)
    }

    /// Reloads the queue if the store was reopened.
    ///
    /// An append that reported failure may still have reached the disk. Its transactions must count towards
    /// the queue's limits before another transaction is admitted (P9).
    fn reload_if_reopened(&mut self, ctx: &mut Context<Self>) {
        if self.read_error.is_none() && self.generation != Some(self.store.generation()) {
            self.catch_up_or_report(ctx);
        }
    }

    fn catch_up_or_report(&mut self, ctx: &mut Context<Self>) {
        let loaded_generation = self.generation;
        let scanned = self.scanned;
        let caught_up = self.catch_up();
        // A loaded queue lacks the transactions of all blocks up to the tip, so the pool sees false nonce gaps. The
        // first report after a load gives it the height at which they close.
        let is_due =
            if self.is_loading { self.scanned >= self.reader.tip().height } else { self.scanned != scanned };
        if is_due {
            self.is_loading = false;
            self.notify_pool(|| QueueChanged::Scanned { height: self.scanned, committed: Vec::new() });
        }
        match caught_up {
            Ok(more) => {
                if self.generation != loaded_generation {
                    // The reloaded queue may contain transactions that the leader has never received.
                    self.begin_forward(ctx);
                }
                if self.read_error.take().is_some() {
                    info!("reading queue and chain again");
                }
                if more && self.next_scan_step.is_none() {
                    let step = ctx.run_later(SCAN_STEP_DELAY, |this, ctx| {
                        this.next_scan_step = None;
                        this.catch_up_or_report(ctx);
                        this.begin_append(ctx);
                    });
                    self.next_scan_step = Some(step);
                }
            }
            Err(error) => {
                error!(%error, "cannot read queue and chain");
                self.read_error = Some(error.to_string());
            }
        }
    }

    /// Runs periodic housekeeping that no message triggers.
    fn tick(&mut self, ctx: &mut Context<Self>) {
        // No message announces a block body that the scan waits for, or a snapshot with another shared queue.
        self.catch_up_or_report(ctx);
        self.undo_old_drops();
        self.drop_oversized();
        self.begin_append(ctx);
        self.waiters.forget_absent();
        // A snapshot removes shared transactions without reporting what became of them.
        if self.read_error.is_none() && self.scanned >= self.reader.tip().height {
            self.waiters.fail_unless(|hash| self.queue.contains(hash) || self.dropping.contains_key(hash));
        }
        self.review_leaving();
        self.idle.retain(|waiting| !waiting.is_closed());
        let oldest = self.queue.oldest().map_or(0, |since| since.elapsed().as_secs());
        self.metrics.oldest.set(i64::try_from(oldest).unwrap_or(i64::MAX));
        let left = if self.leads { 0 } else { self.queue.count_from(self.forwarder.taken()) };
        self.metrics.to_forward.set(i64::try_from(left).unwrap_or(i64::MAX));
        self.gauge();
    }

    fn gauge(&self) {
        let gauge = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
        self.metrics.txs.set(gauge(self.queue.len()));
        self.metrics.bytes.set(gauge(self.queue.bytes()));
        self.metrics.waiting.set(gauge(self.waiters.len()));
        self.metrics.window_blocks.set(gauge(self.window.blocks()));
    }

    /// Removes transactions that no block will contain. Shared ones are gone once the log confirms it.
    fn drop_txs<'a>(&mut self, refused: impl Iterator<Item = (Hash, &'a str)>) {
        let refused: Vec<(Hash, &str)> =
            refused.filter(|(hash, reason)| !self.drop_shared(*hash, reason)).collect();
        if !refused.is_empty() {
            let owned = refused.iter().map(|(hash, reason)| (*hash, (*reason).to_owned()));
            self.notify_pool(|| QueueChanged::Dropped(owned.collect()));
        }
        let mut orders = Vec::new();
        for (hash, reason) in refused {
            orders.extend(self.queue.remove(&hash));
            self.record_drop(hash, reason);
        }
        self.store.remove(&orders);
        self.gauge();
    }

    fn record_drop(&mut self, hash: Hash, reason: &str) {
        self.waiters.dropped(&hash, reason);
        self.refusals.insert(hash, reason);
        self.metrics.dropped.inc();
    }

    /// Replies to an executor that waits for transactions, if there are any.
    fn wake_executor(&mut self) {
        if !self.queue.is_empty() {
            for waiting in self.idle.drain(..) {
                let _ = waiting.send(());
            }
        }
    }

    /// Logs one line for a batch of dropped transactions, because clients can cause any number of them. With a
    /// pool, replacement and eviction make drops routine.
    fn log_drop(&self, txs: usize, first: &Hash, reason: &str) {
        match self.links.pool {
            Some(_) => debug!(txs, %first, reason, "dropping transactions"),
            // The admin socket logs the command.
            None if DroppedBy::decode(reason) == DroppedBy::Operator => {}
            None => warn!(txs, %first, reason, "the engine rejected transactions: dropping them"),
        }
    }

    /// Forwards the next batch to the leader if one is due.
    fn begin_forward(&mut self, ctx: &mut Context<Self>) {
        let Some(forward) = self.links.forward.clone() else { return };
        match self.forwarder.next(Instant::now(), &self.queue) {
            Next::Idle => {}
            Next::Wait(at) => self.forward_at(at, ctx),
            Next::Send(batch) => {
                debug!(txs = batch.txs.len(), again = batch.repeated, "forwarding");
                let message =
                    ForwardTxs { leader: batch.leader, txs: batch.txs.clone(), checked: self.scanned };
                let answer =
                    forward.send(message).timeout(self.config.forward.reply_within + LONGEST_TRANSFER);
                let done = answer
                    .into_actor(self)
                    .map(move |answer, this, ctx| this.end_forward(&batch, answer, ctx));
                ctx.spawn(done);
            }
        }
    }

    /// Schedules a forwarding attempt, unless an earlier one is already scheduled.
    fn forward_at(&mut self, at: Instant, ctx: &mut Context<Self>) {
        if self.forward_at.as_ref().is_some_and(|(set, _)| *set <= at) {
            return;
        }
        if let Some((_, timer)) = self.forward_at.take() {
            timer.cancel(ctx);
        }
        let timer =
            Timer::start(ctx, at.saturating_duration_since(Instant::now()), |this: &mut Self, ctx| {
                this.forward_at = None;
                this.begin_forward(ctx);
            });
        self.forward_at = Some((at, timer));
    }

    fn end_forward(
        &mut self,
        batch: &forward::Batch,
        answer: Result<Result<Vec<Receipt>, ForwardError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        let answer = match answer {
            Ok(Ok(receipts)) if receipts.len() == batch.txs.len() => Ok(receipts),
            Ok(Ok(receipts)) => {
                let reason = format!("{} receipts for {} transactions", receipts.len(), batch.txs.len());
                Err(ForwardError::NoLeader(reason))
            }
            Ok(Err(error)) => Err(error),
            Err(error) => Err(ForwardError::NoLeader(format!("no reply from raft: {error}"))),
        };
        let now = Instant::now();
        match answer {
            Ok(receipts) => {
                let refused = receipts.iter().filter_map(|receipt| match receipt {
                    Receipt::Dropped(hash, reason)
                        if self.queue.order(hash).is_some_and(|order| order < FIRST_SHARED) =>
                    {
                        Some((*hash, reason.as_str()))
                    }
                    Receipt::Dropped(..) | Receipt::Queued(_) | Receipt::InChain(..) => None,
                });
                let refused: Vec<(Hash, &str)> = refused.collect();
                if self.forwarder.taken_over(batch, now, !refused.is_empty()) {
                    if self.links.host.is_witness || planted(Mutation::ForgetForwarded) {
                        let taken = batch.txs.iter().map(|tx| tx.hash()).filter_map(|hash| {
                            self.queue.order(&hash).filter(|order| *order < FIRST_SHARED)?;
                            self.queue.remove(&hash)
                        });
                        self.store.remove(&taken.collect::<Vec<u64>>());
                    }
                    let count =
                        if batch.repeated { &self.metrics.sent_again } else { &self.metrics.forwarded };
                    count.inc_by(receipts.len() as u64);
                    if let Some((first, reason)) = refused.first() {
                        self.log_drop(refused.len(), first, reason);
                    }
                    self.drop_txs(refused.into_iter());
                }
            }
            Err(error) => {
                let jitter = self.generator.random::<f64>();
                if self.forwarder.failed(batch, &error, now, jitter) {
                    let cause = metrics::Cause { cause: forward::cause(&error) };
                    self.metrics.forward_failures.get_or_create(&cause).inc();
                    debug!(%error, txs = batch.txs.len(), "failed to forward transactions: retrying");
                    if matches!(error, ForwardError::Refused(_)) && !self.drop_if_oversized(&batch.txs) {
                        warn!(
                            %error,
                            "the leader rejects a transaction: keeping it in this node's queue. Check that \
                             block.max_bytes is the same on all members"
                        );
                    }
                }
            }
        }
        self.begin_forward(ctx);
        self.review_leaving();
    }
}
