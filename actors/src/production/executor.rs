//! The executor builds blocks, proposes them to Raft, and has them executed and signed.
//!
//! An executor runs for one grant. At startup it waits until this node's earlier proposals are decided, and
//! checks the guard and the clock. Then each round takes a batch from the sequencer, lets the engine choose from
//! it, and proposes a block. `phase.rs` lists the steps.
//!
//! Blocks are serial. Block h is committed first, then executed and signed concurrently. Block h+1 is built
//! on the resulting state root, and proposed once other engines have confirmed that root (P17). No block is signed,
//! and no result is stored, before the block is committed (P2, P5). The executor has no persistent state of its
//! own, so a new one resumes from the store.

mod backlog;
mod budget;
mod building;
mod clock_check;
mod disk_budget;
mod lazy;
mod link_budget;
mod links;
mod metering;
mod metrics;
mod pausing;
mod phase;
mod proposing;
mod publish_queue;
mod setup;
mod signable;
mod signing;

use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, ResponseFuture,
    WrapFuture,
};
use baton_messages::chain::{Block, Signer};
use baton_messages::clock::CheckClock;
use baton_messages::command::ForcedPosition;
use baton_messages::da_limit::{DaLimit, GetDaLimit};
use baton_messages::engine::{EngineError, GetExecutionInfo};
use baton_messages::executor::ProductionChanged;
use baton_messages::forced::AwaitForced;
use baton_messages::raft::{ProposeError, Settle};
use baton_messages::roots::{ConfirmRoot, Unconfirmed};
use baton_messages::sequencer::CheckBacklog;
use baton_messages::settings::Rules;
use baton_messages::supervisor::{CheckAgain, FollowerLagged, StopProducing};
use baton_messages::types::{Grant, Height, StateRoot};
use baton_ports::build;
use baton_ports::world::World;
use baton_storage::Reader;
use baton_storage::backend::StoreError;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{Instrument, Span, debug, info, info_span, warn};

use self::backlog::ForcedBacklog;
use self::budget::ExecutionBudget;
use self::building::BlockBuilder;
pub use self::disk_budget::DiskBudget;
use self::link_budget::LinkBudget;
pub use self::links::{Inbox, Links, Publish};
pub use self::metrics::{Metrics, Operation};
use self::phase::Phase;
use self::publish_queue::PublishQueue;
pub use self::setup::Setup;
pub use self::signable::KeyLimits;
use self::signing::Signatures;
use crate::availability::da_backlog::PendingSizes;
use crate::support::log_throttle::LogThrottle;
use crate::support::patience::Patience;
use crate::support::timer::Timer;

/// Block production settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Time between two blocks.
    pub block_time: Duration,
    /// Whether to produce a block only when there are transactions or `lazy_interval` has elapsed.
    pub lazy: bool,
    /// Maximum time between blocks in lazy mode.
    pub lazy_interval: Duration,
    /// Maximum transaction bytes per block.
    pub max_bytes: usize,
    /// Number of blocks waiting for DA at which production pauses. Zero disables the limit.
    pub max_da_backlog: u64,
    /// Maximum transaction bytes waiting for DA before production pauses. Zero disables the limit. See
    /// [`bytes_in_time`](crate::availability::da_backlog::bytes_in_time).
    pub max_da_bytes: usize,
    /// Timeout for replies from other actors.
    pub reply_within: Duration,
    /// Retry delay after a failure, and the polling interval while production is blocked.
    pub retry_after: Duration,
    /// Time without a new block after which a signature gets its own log entry. Normally a block's signature
    /// is logged as part of the next block's entry.
    pub record_signature_after: Duration,
    /// Whether a block may be signed before its parent's signature is in the log.
    ///
    /// If set, one block is signed while the next block is being committed. Each signature then reaches the
    /// log one block later. See [`signs_ahead`].
    pub signs_ahead: bool,
    /// Number of unsigned blocks above which production pauses.
    pub max_unsigned: usize,
    /// Whether each block's timestamp must be in a later second than its parent's, as most Ethereum clients
    /// require.
    pub rising_seconds: bool,
}

/// Returns whether the block time is so short that a block's parent is usually still unsigned when the block
/// is due.
#[must_use]
pub fn signs_ahead(block_time: Duration) -> bool {
    block_time < MAX_SIGNATURE_WAIT
}

/// Maximum number of blocks that one round reads to measure the DA backlog.
const BACKLOG_SCAN_BLOCKS: usize = 256;
/// Number of transaction bytes after which a round stops reading those blocks.
const BACKLOG_SCAN_BYTES: usize = 8 << 20;

/// Maximum time that a due block waits for its parent's signature. If the signature arrives in time, the
/// block's log entry carries it, which saves a separate entry.
const MAX_SIGNATURE_WAIT: Duration = Duration::from_millis(5);
/// Maximum delay that the executor compensates for. If a block starts late, the following blocks start
/// sooner, by up to this amount.
///
/// Timers fire up to 2 ms late. Without compensation, that delay would noticeably lengthen very short block
/// times.
const MAX_TIMER_SLIP: Duration = Duration::from_millis(5);
/// The value of [`Config::max_unsigned`] for keys in memory.
pub const MAX_UNSIGNED: usize = 4;
/// Assumed maximum duration of a hand-off, regardless of the block time.
const HAND_OFF_ALLOWANCE: Duration = Duration::from_secs(1);

/// Reason why a round failed to produce or execute a block.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// A request to another actor timed out or could not be delivered.
    #[error("no reply from the {callee}: {source}")]
    NoReply {
        /// Name of the actor.
        callee: &'static str,
        /// The mailbox error.
        source: MailboxError,
    },
    /// The sequencer has not processed the tip yet.
    #[error("the sequencer has not processed height {0} yet")]
    SequencerBehind(Height),
    /// The engine is not at the tip.
    #[error("the engine is at height {engine}, the tip at {tip}")]
    EngineNotLevel {
        /// The engine's height.
        engine: Height,
        /// The height of the tip.
        tip: Height,
    },
    /// The engine returned an error.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The proposal failed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The other engines have not confirmed the root that the block would hold.
    #[error(transparent)]
    Unconfirmed(#[from] Unconfirmed),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This node cannot read a DA epoch whose forced transactions may already be due. No block is built,
    /// because the block could omit those transactions.
    #[error("forced inclusion: {0}")]
    ForcedInclusion(String),
    /// The chain has rotated to a key that this node lacks. Holds the key's address in hex.
    #[error("the next proposer is {0}, and this node lacks that key: add it with `baton keys add`")]
    MissingKey(String),
}

/// A block to propose, and its forced inclusion position. The position states how far the chain has consumed
/// the forced transactions on DA, including this block. A retry proposes both unchanged.
#[derive(Clone, Debug)]
struct Proposal {
    block: Arc<Block>,
    forced: ForcedPosition,
    /// The backlog of forced transactions after this block.
    backlog: Option<ForcedBacklog>,
}

pub struct Executor {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    check_clock: Recipient<CheckClock>,
    confirm_root: Option<Recipient<ConfirmRoot>>,
    reader: Reader,
    grant: Grant,
    /// The public keys of this node's signer. At least one.
    keys: Arc<[Signer]>,
    /// Last executed height and its state root, as reported by the engine.
    executed: Option<(Height, StateRoot)>,
    /// Throttles warnings about failed rounds.
    failure_log: LogThrottle,
    pause_log: LogThrottle,
    signing_log: LogThrottle,
    /// A proposal with an unknown outcome. It is retried unchanged, never replaced by another block at that
    /// height.
    in_doubt: Option<Proposal>,
    /// The time of the first proposal of the current block.
    proposed_at: Instant,
    link_budget: LinkBudget,
    disk_budget: Option<DiskBudget>,
    phase: Phase,
    signatures: Signatures,
    /// The next block's *slot*: the time at which it is due. It advances by the block time, so the schedule
    /// does not drift.
    slot: Instant,
    round_began: Instant,
    /// Tracing span of the current round, with the block's height and term.
    round_span: Span,
    /// Tracing span of the failover that led to this grant. The spans of blocks link to it with
    /// `follows_from`. Only the span of a chain's first block is its child.
    failover_span: Span,
    last_block_at: Option<Instant>,
    /// The tip at which lazy mode last waited for transactions.
    waited_at: Option<Height>,
    /// The app's pool, if it can report a backlog that waits for empty blocks.
    check_backlog: Option<Recipient<CheckBacklog>>,
    /// The last tip at which the pool reported such a backlog.
    pool_backlog_at: Option<Height>,
    /// The reason why production is paused, as reported to the supervisor.
    pause_reason: Option<String>,
    /// Whether a block is due, as reported to the supervisor. The value is false during a pause that would
    /// also stop any other leader. The supervisor then attempts no hand-off, which would be useless.
    due: bool,
    /// Whether an `AwaitForced` request to the inbox is in flight.
    awaits_forced: bool,
    /// Reply channels of pending `StopProducing` requests.
    stop_requests: Vec<oneshot::Sender<()>>,
    /// Signed blocks that wait for execution before they are published.
    publish_queue: PublishQueue,
    /// Running count of the blocks and bytes that wait for DA.
    da_pending_sizes: PendingSizes,
    /// Current limit on transaction bytes per block. It is lower than the configured limit if DA has refused
    /// a block as too large.
    max_bytes: usize,
    budget: ExecutionBudget,
    da_limit: Option<Recipient<GetDaLimit>>,
    /// The time until which blocks are built without a request to `da_limit`.
    unlimited_until: Instant,
    patience: Patience,
    info: Option<Recipient<GetExecutionInfo>>,
    backlog: Option<ForcedBacklog>,
    key_limits: KeyLimits,
    rules: Arc<Rules>,
}

impl Executor {
    /// Creates an executor for one grant.
    #[must_use]
    pub fn from_setup(setup: Setup, grant: Grant) -> Self {
        let Setup {
            config,
            links,
            metrics,
            world,
            reader,
            signer,
            check_clock,
            confirm_root,
            check_backlog,
            da_limit,
            disk_budget,
            info,
            patience,
            key_limits,
            rules,
        } = setup;
        let max_bytes = config.max_bytes;
        Self {
            max_bytes,
            link_budget: LinkBudget::new(config.block_time),
            disk_budget,
            budget: ExecutionBudget::new(config.block_time),
            da_limit,
            unlimited_until: Instant::now(),
            config,
            links,
            metrics,
            world,
            check_clock,
            confirm_root,
            reader,
            grant,
            keys: Arc::new([signer]),
            executed: None,
            failure_log: LogThrottle::default(),
            pause_log: LogThrottle::default(),
            signing_log: LogThrottle::default(),
            in_doubt: None,
            proposed_at: Instant::now(),
            phase: Phase::Starting,
            signatures: Signatures::new(),
            slot: Instant::now(),
            round_began: Instant::now(),
            round_span: Span::none(),
            failover_span: Span::current(),
            last_block_at: None,
            waited_at: None,
            check_backlog,
            pool_backlog_at: None,
            pause_reason: None,
            due: true,
            awaits_forced: false,
            stop_requests: Vec::new(),
            publish_queue: PublishQueue::default(),
            da_pending_sizes: PendingSizes::default(),
            patience,
            info,
            key_limits,
            rules,
            backlog: None,
        }
    }

    /// Waits until any proposal from a previous executor is decided, then checks the guard.
    fn begin_settling(&mut self, ctx: &mut Context<Self>) {
        let settled = self.links.settle.send(Settle).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(settled.map(|reply, this, ctx| match reply {
            Ok(()) => this.begin_guard_check(ctx),
            Err(error) => {
                warn!(%error, "waiting for raft to decide an earlier proposal");
                this.set_pause(Some(format!("waiting for an earlier proposal: {error}")), true);
                ctx.run_later(this.config.retry_after, Self::begin_settling);
            }
        }));
    }

    /// Schedules the first round one block time after the tip's timestamp, to keep the cadence across a
    /// leader change.
    ///
    /// The block is due immediately if that time has passed. It is also due immediately if the tip's
    /// timestamp is ahead of the local clock, because the tip's age is then unknown.
    fn begin_first_round(&mut self, ctx: &mut Context<Self>) {
        let tip = self.reader.tip();
        let mut wait = Duration::ZERO;
        if tip.height >= self.reader.initial_height() {
            let now = self.world.now();
            let due = tip.time.plus(self.config.block_time);
            if tip.time <= now {
                wait = Duration::from_nanos(due.0.saturating_sub(now.0));
            }
            let age = Duration::from_nanos(now.0.saturating_sub(tip.time.0));
            self.last_block_at = Instant::now().checked_sub(age);
        }
        wait = wait.max(self.until_later_second());
        self.slot = Instant::now() + wait;
        if wait.is_zero() && self.stop_requests.is_empty() {
            self.begin_round(ctx)
        } else {
            self.schedule_round(wait, ctx)
        }
    }

    /// Ends a round and schedules the next one after `pause`.
    ///
    /// If a stop was requested, closes the executor instead. Closing is deferred while a proposal has an
    /// unknown outcome.
    fn schedule_round(&mut self, pause: Duration, ctx: &mut Context<Self>) {
        self.phase.enter(Phase::Scheduled);
        if !self.stop_requests.is_empty() && self.in_doubt.is_none() {
            return self.close();
        }
        if pause.is_zero() {
            // A zero-length timer would wait until the next millisecond, so yield instead.
            let yielded = tokio::task::yield_now().into_actor(self);
            ctx.spawn(yielded.map(|(), this, ctx| this.begin_round(ctx)));
        } else {
            ctx.run_later(pause, Self::begin_round);
        }
    }

    /// Ends a round that could not proceed. The next round starts when `check_again` is called, or when
    /// `timeout` has elapsed.
    fn wait(&mut self, timeout: Duration, ctx: &mut Context<Self>) {
        if !self.stop_requests.is_empty() && self.in_doubt.is_none() {
            return self.close();
        }
        self.phase.enter(Phase::Waiting(Timer::start(ctx, timeout, Self::begin_round)));
    }

    /// Starts the next round if it is waiting for an event.
    fn check_again(&mut self, ctx: &mut Context<Self>) {
        if let Some(timer) = self.phase.end_waiting() {
            timer.cancel(ctx);
            self.begin_round(ctx);
        }
    }

    fn close(&mut self) {
        self.phase = Phase::Closed;
        for stopped in self.stop_requests.drain(..) {
            let _ = stopped.send(());
        }
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        if self.phase.is_closed() {
            return;
        }
        self.phase.enter(Phase::Building);
        self.round_began = Instant::now();
        if let Some(reason) = self.reader.pause() {
            return self.begin_paused_round(&reason, ctx);
        }
        if let Some(proposal) = self.in_doubt.clone() {
            return self.repeat_proposal(proposal, ctx);
        }
        if let Some((reason, due)) = self.reason_to_wait() {
            // Do not report a short wait for the signer as a pause. Production simply runs at the signer's
            // pace.
            if !due || self.slot.elapsed() >= self.config.retry_after {
                self.set_pause(Some(reason), due);
            }
            return self.wait(self.config.retry_after, ctx);
        }
        if let Some(left) = self.remaining_signature_wait()
            && self.stop_requests.is_empty()
        {
            return self.wait(left, ctx);
        }
        self.begin_metering(ctx);
    }

    fn begin_building(&mut self, da_limit: Option<DaLimit>, ctx: &mut Context<Self>) {
        let link_bytes = self.reader.has_other_members().then(|| self.link_budget.get());
        let disk_bytes = self.disk_budget.as_ref().and_then(DiskBudget::get);
        let building = BlockBuilder {
            da_limit,
            has_ethereum_pool: self.check_backlog.is_some(),
            config: self.config.clone(),
            max_bytes: self.max_bytes,
            budget: self.budget.get(),
            queued_bytes: link_bytes.into_iter().chain(disk_bytes).min(),
            links: self.links.clone(),
            metrics: self.metrics.clone(),
            world: self.world.clone(),
            reader: self.reader.clone(),
            keys: self.keys.clone(),
            patience: self.patience.clone(),
            confirm_root: self.confirm_root.clone(),
            info: self.info.clone(),
            key_limits: self.key_limits.clone(),
            rules: self.rules.clone(),
            backlog: self.backlog,
            executed: self.executed.clone(),
            may_be_empty: self.may_be_empty(),
        };
        let height = self.reader.tip().height.next().max(self.reader.initial_height());
        self.round_span = match self.last_block_at {
            None => {
                info_span!(parent: &self.failover_span, "block", height = height.0, term = self.grant.term.0)
            }
            Some(_) => info_span!(parent: None, "block", height = height.0, term = self.grant.term.0),
        };
        if self.last_block_at.is_some() {
            self.round_span.follows_from(&self.failover_span);
        }
        let building = building.next_block().instrument(self.round_span.clone()).into_actor(self);
        ctx.spawn(building.map(|built, this, ctx| this.end_building(built, ctx)));
    }

    /// Returns the reason why no block can be built now, and whether a different leader might be able to
    /// build one.
    fn reason_to_wait(&mut self) -> Option<(String, bool)> {
        if self.signatures.unsigned.len() > self.config.max_unsigned {
            let reason = self.signatures.error.as_deref().unwrap_or("the signer is slow");
            return Some((
                format!("{} blocks are not signed: {reason}", self.signatures.unsigned.len()),
                true,
            ));
        }
        let tip = self.reader.tip().height;
        let backlog = tip.0.saturating_sub(self.reader.da_progress().included.0);
        let limit = self.config.max_da_backlog;
        if limit > 0 && backlog >= limit {
            let reason = format!("{backlog} blocks wait for the DA layer, the limit is {limit}");
            return Some((reason, false));
        }
        let bytes = self.da_backlog_bytes();
        let limit = self.config.max_da_bytes;
        if bytes > limit {
            let reason = format!(
                "{bytes} bytes of transactions wait for the DA layer, the limit with forced inclusion is {limit}"
            );
            return Some((reason, false));
        }
        let start = self.reader.genesis().start_time;
        if tip < self.reader.initial_height() && self.world.now() < start {
            return Some((format!("waiting for the genesis time {start}"), false));
        }
        None
    }

    /// Returns the transaction bytes that wait for DA, or zero if they are not limited.
    ///
    /// A new leader may need several rounds to count the whole backlog.
    fn da_backlog_bytes(&mut self) -> usize {
        if self.config.max_da_bytes == 0 {
            return 0;
        }
        let posted_to = self.reader.da_progress().data.max(self.reader.initial_height().previous());
        let mut height = self.da_pending_sizes.settle(posted_to);
        let mut scanned_blocks = 0;
        let mut scanned_bytes = 0;
        while height <= self.reader.tip().height
            && scanned_blocks < BACKLOG_SCAN_BLOCKS
            && scanned_bytes < BACKLOG_SCAN_BYTES
        {
            // An unreadable block is retried in the next round.
            let Ok(Some(block)) = self.reader.block(height) else { break };
            scanned_blocks += 1;
            scanned_bytes += block.tx_bytes();
            self.da_pending_sizes.count(height, Some(block.tx_bytes()));
            height = height.next();
        }
        self.da_pending_sizes.waiting().1
    }

    fn idle_for(&self) -> Duration {
        self.last_block_at.map_or(Duration::MAX, |at| at.elapsed())
    }

    fn end_building(&mut self, built: Result<Option<Proposal>, Error>, ctx: &mut Context<Self>) {
        let _in_round = self.round_span.clone().entered();
        if let Some(reason) = self.reader.pause() {
            // The pause began while the block was being built. Discarding the block is safe, because its
            // transactions are still queued.
            return self.begin_paused_round(&reason, ctx);
        }
        match built {
            Ok(Some(proposal)) => {
                baton_ports::step!(
                    "block.build",
                    [Trace::Block(proposal.block.height())],
                    self.round_began.elapsed()
                );
                self.set_pause(self.pause_reason.clone(), true);
                if self.round_began.saturating_duration_since(self.slot)
                    > self.config.block_time + MAX_TIMER_SLIP
                {
                    // Skip the slots that were missed during a pause.
                    self.slot = self.round_began;
                }
                self.proposed_at = Instant::now();
                self.begin_proposal(proposal, ctx);
            }
            Ok(None) => {
                self.backlog = None;
                self.set_pause(None, false);
                self.begin_waiting(ctx);
            }
            // The sequencer has not processed the tip yet. Usually its `Applied` message is still in flight,
            // so retry soon. After a restart, the sequencer may first have to read the whole replay window.
            Err(error @ Error::SequencerBehind(_)) => {
                if self.slot.elapsed() >= self.config.retry_after {
                    self.set_pause(Some(error.to_string()), true);
                }
                self.schedule_round(Duration::from_millis(1), ctx);
            }
            // Report the block as not due, because the epoch may be unreadable for every member. The supervisor
            // compares the members' reads of DA, and hands over only if another member's succeed.
            Err(error @ Error::ForcedInclusion(_)) => {
                self.set_pause(Some(error.to_string()), false);
                self.wait(self.config.retry_after, ctx);
                self.begin_waiting_for_forced(ctx);
            }
            // Report the block as not due. An outvoted leader loses its grant, and a tie would stop any leader.
            Err(error @ Error::Unconfirmed(_)) => {
                self.executed = None;
                self.set_pause(Some(error.to_string()), false);
                self.wait(self.config.retry_after, ctx);
            }
            Err(error) => self.end_in_failure(&error, ctx),
        }
    }

    fn begin_waiting_for_forced(&mut self, ctx: &mut Context<Self>) {
        if self.awaits_forced {
            return;
        }
        let Some(inbox) = &self.links.inbox else { return };
        let read = inbox.read.send(AwaitForced).timeout(self.config.reply_within).into_actor(self);
        self.awaits_forced = true;
        ctx.spawn(read.map(|read, this, ctx| {
            this.awaits_forced = false;
            if read.is_ok() {
                this.check_again(ctx);
            }
        }));
    }

    /// Schedules the next round for the next slot.
    fn end_round(&mut self, ctx: &mut Context<Self>) {
        let now = Instant::now();
        let earliest = match self.until_later_second() {
            Duration::ZERO => now.checked_sub(MAX_TIMER_SLIP).unwrap_or(now),
            wait => now + wait,
        };
        self.slot = (self.slot + self.config.block_time).max(earliest);
        self.schedule_round(self.slot.saturating_duration_since(now), ctx);
    }

    /// Returns how long the next block must wait to satisfy `rising_seconds`.
    fn until_later_second(&self) -> Duration {
        let tip = self.reader.tip();
        if self.config.rising_seconds && tip.height >= self.reader.initial_height() {
            build::until_later_second(tip.time, self.world.now())
        } else {
            Duration::ZERO
        }
    }

    fn end_in_failure(&mut self, error: &Error, ctx: &mut Context<Self>) {
        self.metrics.failures.inc();
        self.executed = None;
        let reason = error.to_string();
        // Raft logs a lasting loss of the quorum, and the supervisor logs a change of leader.
        if matches!(error, Error::Propose(ProposeError::NoQuorum | ProposeError::NotLeader { .. })) {
            debug!(%error, "failed to produce a block");
            self.report_pause(Some(reason), true);
        } else {
            if self.failure_log.should_log(&reason) {
                warn!(%error, "failed to produce a block");
            } else {
                debug!(%error, "failed to produce a block");
            }
            self.set_pause(Some(reason), true);
        }
        match error {
            // Nothing was appended and a retry is cheap, so let `check_again` start the next round early.
            Error::EngineNotLevel { .. } | Error::Propose(ProposeError::NoQuorum) => {
                self.wait(self.config.retry_after, ctx)
            }
            _ => self.schedule_round(self.config.retry_after, ctx),
        }
    }

    /// Logs and reports a change of the reason why production pauses.
    fn set_pause(&mut self, pause: Option<String>, due: bool) {
        match &pause {
            _ if self.pause_reason == pause => {}
            Some(reason) if self.pause_log.should_log(reason) => warn!(%reason, "block production pauses"),
            Some(reason) => debug!(%reason, "block production still pauses"),
            None => {
                self.pause_log.is_over();
                info!("block production resumes");
            }
        }
        self.report_pause(pause, due);
    }

    /// Reports a pause to the supervisor without logging it.
    fn report_pause(&mut self, pause: Option<String>, due: bool) {
        if self.pause_reason == pause && self.due == due {
            return;
        }
        self.pause_reason.clone_from(&pause);
        self.due = due;
        self.links.production.do_send(ProductionChanged { term: self.grant.term, pause, due });
    }
}

impl Actor for Executor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let tick = (self.config.record_signature_after / 2).max(Duration::from_millis(1));
        ctx.run_interval(tick, Self::sign_and_record);
        self.begin_settling(ctx);
    }
}

impl Handler<StopProducing> for Executor {
    type Result = ResponseFuture<()>;

    /// Stops production at a block boundary.
    ///
    /// The next leader needs time to take over before the next block is due (hazard L4). The executor
    /// reserves half a block time or `HAND_OFF_ALLOWANCE` for the hand-off, whichever is shorter. If the next
    /// block is due within the reserved time, the executor produces that block before it stops.
    fn handle(&mut self, message: StopProducing, _: &mut Context<Self>) -> Self::Result {
        debug!(reason = %message.reason, "finishing the last block");
        let (stopped, done) = oneshot::channel();
        self.stop_requests.push(stopped);
        let until_next = self.slot.saturating_duration_since(Instant::now());
        let hand_off_time = (self.config.block_time / 2).min(HAND_OFF_ALLOWANCE);
        let is_blocked = matches!(self.phase, Phase::Waiting(_)) && self.remaining_signature_wait().is_none();
        let can_stop_now =
            until_next >= hand_off_time || is_blocked || self.pause_reason.is_some() || !self.due;
        if self.phase.is_closed()
            || (self.phase.is_between_rounds() && self.in_doubt.is_none() && can_stop_now)
        {
            self.close();
        }
        Box::pin(async move {
            // An error means that the executor was dropped, which also ends production.
            let _ = done.await;
        })
    }
}

impl Handler<FollowerLagged> for Executor {
    type Result = ();

    fn handle(&mut self, _: FollowerLagged, _: &mut Context<Self>) {
        self.budget.back_off();
    }
}

impl Handler<CheckAgain> for Executor {
    type Result = ();

    fn handle(&mut self, message: CheckAgain, ctx: &mut Context<Self>) {
        self.max_bytes = self.config.max_bytes.min(message.max_block_bytes.unwrap_or(usize::MAX));
        self.check_again(ctx);
    }
}
