//! The executor builds blocks, has them agreed on, and signs them.
//!
//! It lives under one grant. Blocks are serial: h is committed, then executed here and signed
//! beside that, then h+1 is built on the root. Nothing is executed or signed before it is
//! committed (P2, P5). A new executor reads the store and carries on from there; it keeps
//! nothing.

pub mod build;
mod building;
mod metrics;
mod notify;
mod pausing;
mod signing;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, ResponseFuture,
    WrapFuture,
};
use baton_messages::chain::{Block, Signer};
use baton_messages::command::{ForcedPosition, HeaderSignature};
use baton_messages::engine::{EngineError, ExecuteBlock, Executed, FilterTxs, GetPosition};
use baton_messages::executor::ProductionChanged;
use baton_messages::forced::{AwaitForced, NextForced};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::p2p::{PublishBlock, PublishTail};
use baton_messages::raft::{Committed, ProposeBlock, ProposeError, Record, Settle};
use baton_messages::sequencer::{AwaitTxs, DropTxs, HoldTxs, NextBatch};
use baton_messages::signer::{CheckGuard, GetSignerView, NoteSigned, SignAgain, SignHeader};
use baton_messages::supervisor::{CheckAgain, IntegrityStop, StopProducing};
use baton_messages::types::{Grant, Height, StateRoot};
use baton_storage::Reader;
use baton_storage::backend::StoreError;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{Instrument, Span, debug, info, info_span, trace, warn};

use crate::da_submitter::batching::Pile;
use crate::log_throttle::LogThrottle;
use crate::timer::Timer;
use crate::world::World;
use building::Building;
pub use metrics::{Metrics, Operation};
use notify::Telling;

/// How blocks are made.
#[derive(Clone, Debug)]
pub struct Config {
    /// Time between two blocks.
    pub block_time: Duration,
    /// Produce only when there are transactions, or after `lazy_interval`.
    pub lazy: bool,
    /// The longest time without a block in lazy mode.
    pub lazy_interval: Duration,
    /// Most transaction bytes in a block.
    pub max_bytes: usize,
    /// Production pauses while so many blocks are not on DA yet. Zero: no limit.
    pub max_da_backlog: u64,
    /// Production pauses while blocks with so many bytes of transactions wait for DA; zero is no limit. See
    /// [`bytes_in_time`](crate::da_submitter::batching::bytes_in_time).
    pub max_da_bytes: usize,
    /// How long an answer may take before it counts as missing.
    pub reply_within: Duration,
    /// The pause after a failure, and the longest one between two checks of what a block waits for.
    pub retry_after: Duration,
    /// A signature that no block has carried for so long gets a record of its own.
    pub record_signature_after: Duration,
    /// A block is signed before the signature of its parent is in the log. Signing then runs beside the next block's
    /// commit, and each signature reaches the log one block later: see [`signs_ahead`].
    pub signs_ahead: bool,
    /// Each block's time is in a later second than its parent's, as most Ethereum clients need it.
    pub rising_seconds: bool,
}

/// Whether blocks of this time are due before the previous one can be expected to be signed.
#[must_use]
pub fn signs_ahead(block_time: Duration) -> bool {
    block_time < SIGNED_WITHIN
}

/// So many blocks, and bytes of them, are counted in one round.
const COUNTED_AT_ONCE: (usize, usize) = (256, 8 << 20);

/// Longest wait of a due block for the previous block's signature. The block carries it, which saves a log entry.
const SIGNED_WITHIN: Duration = Duration::from_millis(5);
/// Lateness that the next blocks make up for. Timers fire up to two milliseconds late, which would otherwise be added to
/// each of the shortest block times.
const MADE_UP: Duration = Duration::from_millis(5);
/// No block is built while more blocks than this wait for their signature.
const MAX_UNSIGNED: usize = 4;
/// A hand-off is done within this, whatever the block time is.
const TAKEN_OVER_WITHIN: Duration = Duration::from_secs(1);

/// Everything the executor says, and to whom.
#[derive(Clone, Debug)]
pub struct Links {
    /// Shows the next batch.
    pub next_batch: Recipient<NextBatch>,
    /// Says when there is something to sequence.
    pub await_txs: Recipient<AwaitTxs>,
    /// Forgets what can never be executed.
    pub drop_txs: Recipient<DropTxs>,
    /// Learns what waits for something else: the sequencer.
    pub hold_txs: Recipient<HoldTxs>,
    /// Classifies a batch.
    pub filter: Recipient<FilterTxs>,
    /// Says where the engine is.
    pub position: Recipient<GetPosition>,
    /// Executes a committed block.
    pub execute: Recipient<ExecuteBlock>,
    /// Says when what was proposed before is decided.
    pub settle: Recipient<Settle>,
    /// Replicates a block.
    pub propose: Recipient<ProposeBlock>,
    /// Records a signature.
    pub record: Recipient<Record>,
    /// Moves the guard up to what other members have signed.
    pub note_signed: Recipient<NoteSigned>,
    /// Compares the guard with the chain before anything is signed.
    pub check_guard: Recipient<CheckGuard>,
    /// Signs a committed header.
    pub sign: Recipient<SignHeader>,
    /// Signs the parent of the guarded header, whose signature did not reach the log before a crash.
    pub sign_again: Recipient<SignAgain>,
    /// Reports the guarded header.
    pub signer_view: Recipient<GetSignerView>,
    /// Hears when production pauses and goes on.
    pub production: Recipient<ProductionChanged>,
    /// Ends the process when a person is needed.
    pub integrity_stop: Recipient<IntegrityStop>,
    /// Tells the network; `None` where this node is not part of one.
    pub publish: Option<Publish>,
    /// Shows what users force through DA; `None` where nobody can.
    pub inbox: Option<Inbox>,
}

/// Forced transactions.
#[derive(Clone, Debug)]
pub struct Inbox {
    /// Shows what comes next.
    pub next: Recipient<NextForced>,
    /// Replies once every epoch that has ended is read.
    pub read: Recipient<AwaitForced>,
    /// In lazy mode it is asked that often.
    pub every: Duration,
}

/// What is said to the network.
#[derive(Clone, Debug)]
pub struct Publish {
    /// Tells a block that is signed and executed.
    pub block: Recipient<PublishBlock>,
    /// Tells again what the leader before may not have told.
    pub tail: Recipient<PublishTail>,
}

/// Why a due block was not made, or what stands after it is not known yet.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No answer in time.
    #[error("no reply from the {callee}: {source}")]
    NoReply {
        /// Who was asked.
        callee: &'static str,
        /// What the mailbox says.
        source: MailboxError,
    },
    /// The sequencer has not taken the tip into account yet.
    #[error("the sequencer has not processed height {0} yet")]
    SequencerBehind(Height),
    /// The engine is not at the tip.
    #[error("the engine is at height {engine}, the tip at {tip}")]
    EngineNotLevel {
        /// The engine's height.
        engine: Height,
        /// The chain's.
        tip: Height,
    },
    /// The engine refuses or fails.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The proposal has no success to report.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An epoch of DA may be due that cannot be read: no block leaves its transactions out.
    #[error("forced inclusion: {0}")]
    ForcedInclusion(String),
}

/// A block and the position of forced inclusion after it. They are proposed together, as often as
/// it takes.
#[derive(Clone, Debug)]
struct Proposal {
    block: Arc<Block>,
    forced: ForcedPosition,
}

pub struct Executor {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    reader: Reader,
    grant: Grant,
    /// Whose key signs; every header names its address.
    signer: Signer,
    /// State after a height, as the engine said last.
    executed: Option<(Height, StateRoot)>,
    /// What was said last about blocks that were not made.
    quiet: LogThrottle,
    quiet_pause: LogThrottle,
    /// A proposed block whose fate is not known: it is proposed again, never a sibling.
    in_doubt: Option<Proposal>,
    /// Blocks committed but not signed, oldest first.
    unsigned: VecDeque<Arc<Block>>,
    /// Signatures no log entry carries yet, oldest first.
    unrecorded: VecDeque<HeaderSignature>,
    /// The last height that was queued for signing, or is signed.
    queued_to: Height,
    /// The last block that this executor saw committed.
    committed_to: Height,
    signing: bool,
    signing_since: Instant,
    /// The guard was compared with the chain under this grant.
    guard_checked: bool,
    /// The height of the guard at that check, if several blocks were unsigned.
    guarded: Option<Height>,
    /// Why the last attempt to sign failed.
    unsigned_because: Option<String>,
    recording: bool,
    /// When the next block is due; the cadence does not drift.
    slot: Instant,
    round_began: Instant,
    /// What is logged about a block carries its height and term.
    round: Span,
    /// The change of leadership that this grant came from. Its first block is a part of it, the
    /// others follow from it: one trace tells what a failover cost.
    failover: Span,
    last_block_at: Option<Instant>,
    pause: Option<String>,
    /// A block is due.
    due: bool,
    /// Between two rounds: nothing is on its way.
    resting: bool,
    /// The next round begins with this timer, or with the event that it waits for.
    waiting: Option<Timer>,
    /// The inbox was asked to say when it has read what is due.
    awaits_forced: bool,
    /// Who wants no further block.
    stopping: Vec<oneshot::Sender<()>>,
    /// They were answered: nothing begins any more.
    closed: bool,
    /// What is signed or executed and not told yet.
    telling: Telling,
    /// What waits for DA, as far as it was counted.
    pile: Pile,
    /// Most transaction bytes in a block now; less than configured where DA takes less.
    max_bytes: usize,
}

impl Executor {
    /// An executor for this grant, with this signer's key.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: World,
        reader: Reader,
        grant: Grant,
        signer: Signer,
    ) -> Self {
        let max_bytes = config.max_bytes;
        Self {
            max_bytes,
            config,
            links,
            metrics,
            world,
            reader,
            grant,
            signer,
            executed: None,
            quiet: LogThrottle::default(),
            quiet_pause: LogThrottle::default(),
            in_doubt: None,
            unsigned: VecDeque::new(),
            unrecorded: VecDeque::new(),
            queued_to: Height(0),
            committed_to: Height(0),
            signing: false,
            signing_since: Instant::now(),
            guard_checked: false,
            guarded: None,
            unsigned_because: None,
            recording: false,
            slot: Instant::now(),
            round_began: Instant::now(),
            round: Span::none(),
            failover: Span::current(),
            last_block_at: None,
            pause: None,
            due: true,
            resting: true,
            waiting: None,
            awaits_forced: false,
            stopping: Vec::new(),
            closed: false,
            telling: Telling::default(),
            pile: Pile::default(),
        }
    }

    /// What an executor before this one proposed may still be on its way: first it is decided.
    fn begin_settling(&mut self, ctx: &mut Context<Self>) {
        let settled = self.links.settle.send(Settle).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(settled.map(|reply, this, ctx| match reply {
            Ok(()) => this.begin_guard_check(ctx),
            Err(error) => {
                warn!(%error, "waiting for raft to decide an earlier proposal");
                this.pause(Some(format!("waiting for an earlier proposal: {error}")), true);
                ctx.run_later(this.config.retry_after, Self::begin_settling);
            }
        }));
    }

    /// The cadence goes on across a change of leader: the first block is due one block time after
    /// the last one's header says, and at once when that is over. So it is when the header is of a time that
    /// has not come here: then it does not say how long ago the block was made (seed 404).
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
        match wait.is_zero() && self.stopping.is_empty() {
            true => self.begin_round(ctx),
            false => self.rest(wait, ctx),
        }
    }

    /// Ends a round. The next one begins after a pause, unless no further block is wanted; a block in
    /// doubt is decided even then.
    fn rest(&mut self, pause: Duration, ctx: &mut Context<Self>) {
        self.resting = true;
        if !self.stopping.is_empty() && self.in_doubt.is_none() {
            return self.close();
        }
        if pause.is_zero() {
            // A timer of zero would wait for the next millisecond.
            let others_first = tokio::task::yield_now().into_actor(self);
            ctx.spawn(others_first.map(|(), this, ctx| this.begin_round(ctx)));
        } else {
            ctx.run_later(pause, Self::begin_round);
        }
    }

    /// Ends a round that can build no block before something changes. The next round begins with that change:
    /// the timer is for changes without an event.
    fn wait(&mut self, longest: Duration, ctx: &mut Context<Self>) {
        self.resting = true;
        if !self.stopping.is_empty() && self.in_doubt.is_none() {
            return self.close();
        }
        let timer = Timer::start(ctx, longest, |this: &mut Self, ctx| {
            this.waiting = None;
            this.begin_round(ctx);
        });
        self.waiting = Some(timer);
    }

    /// Something has changed that the next block may wait for.
    fn check_again(&mut self, ctx: &mut Context<Self>) {
        if let Some(timer) = self.waiting.take() {
            timer.cancel(ctx);
            self.begin_round(ctx);
        }
    }

    fn close(&mut self) {
        self.closed = true;
        for stopped in self.stopping.drain(..) {
            let _ = stopped.send(());
        }
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        if self.closed {
            return;
        }
        self.resting = false;
        self.round_began = Instant::now();
        if let Some(reason) = self.reader.pause() {
            return self.begin_paused_round(&reason, ctx);
        }
        if let Some(proposal) = self.in_doubt.clone() {
            return self.begin_proposal(proposal, ctx);
        }
        if let Some((reason, due)) = self.reason_to_wait() {
            // Blocks that are due faster than they are signed are made at the signer's pace: no pause.
            if !due || self.slot.elapsed() >= self.config.retry_after {
                self.pause(Some(reason), due);
            }
            return self.wait(self.config.retry_after, ctx);
        }
        if let Some(left) = self.awaits_signature().filter(|_| self.stopping.is_empty()) {
            return self.wait(left, ctx);
        }
        let building = Building {
            config: self.config.clone(),
            max_bytes: self.max_bytes,
            links: self.links.clone(),
            metrics: self.metrics.clone(),
            world: self.world.clone(),
            reader: self.reader.clone(),
            proposer: self.signer.address.clone(),
            executed: self.executed.clone(),
            may_be_empty: !self.config.lazy || self.idle_for() >= self.config.lazy_interval,
        };
        let height = self.reader.tip().height.next().max(self.reader.initial_height());
        self.round = match self.last_block_at {
            None => info_span!(parent: &self.failover, "block", height = height.0, term = self.grant.term.0),
            Some(_) => info_span!(parent: None, "block", height = height.0, term = self.grant.term.0),
        };
        if self.last_block_at.is_some() {
            self.round.follows_from(&self.failover);
        }
        let building = building.next_block().instrument(self.round.clone()).into_actor(self);
        ctx.spawn(building.map(|built, this, ctx| this.end_building(built, ctx)));
    }

    /// Why no block is made now, and whether another leader might make one.
    fn reason_to_wait(&mut self) -> Option<(String, bool)> {
        if self.unsigned.len() > MAX_UNSIGNED {
            let reason = self.unsigned_because.as_deref().unwrap_or("the signer is slow");
            return Some((format!("{} blocks are not signed: {reason}", self.unsigned.len()), true));
        }
        let tip = self.reader.tip().height;
        let backlog = tip.0.saturating_sub(self.reader.da_progress().included.0);
        let limit = self.config.max_da_backlog;
        if limit > 0 && backlog >= limit {
            let reason = format!("{backlog} blocks wait for the DA layer, the limit is {limit}");
            return Some((reason, false));
        }
        let (bytes, limit) = (self.waits_for_da(), self.config.max_da_bytes);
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

    /// Bytes of transactions in blocks that are not on DA, where that is limited. A new leader counts what waits in
    /// several rounds.
    fn waits_for_da(&mut self) -> usize {
        if self.config.max_da_bytes == 0 {
            return 0;
        }
        let done = self.reader.da_progress().data.max(self.reader.initial_height().previous());
        let (mut height, mut turn) = (self.pile.settle(done), (0, 0));
        while height <= self.reader.tip().height && turn.0 < COUNTED_AT_ONCE.0 && turn.1 < COUNTED_AT_ONCE.1 {
            // What cannot be read now is counted in the next round.
            let Ok(Some(block)) = self.reader.block(height) else { break };
            turn = (turn.0 + 1, turn.1 + block.tx_bytes());
            self.pile.count(height, Some(block.tx_bytes()));
            height = height.next();
        }
        self.pile.waiting().1
    }

    fn idle_for(&self) -> Duration {
        self.last_block_at.map_or(Duration::MAX, |at| at.elapsed())
    }

    fn end_building(&mut self, built: Result<Option<Proposal>, Error>, ctx: &mut Context<Self>) {
        let _in_round = self.round.clone().entered();
        if let Some(reason) = self.reader.pause() {
            // It came while the block was built, which took nothing from anybody.
            return self.begin_paused_round(&reason, ctx);
        }
        match built {
            Ok(Some(proposal)) => {
                self.pause(self.pause.clone(), true);
                if self.round_began.saturating_duration_since(self.slot) > self.config.block_time + MADE_UP {
                    // Slots that passed in a pause are not made up for.
                    self.slot = self.round_began;
                }
                self.begin_proposal(proposal, ctx);
            }
            Ok(None) => {
                self.pause(None, false);
                self.begin_waiting(ctx);
            }
            // Mostly the hint is on its way. After a start it may have the whole replay window to read.
            Err(error @ Error::SequencerBehind(_)) => {
                if self.slot.elapsed() >= self.config.retry_after {
                    self.pause(Some(error.to_string()), true);
                }
                self.rest(Duration::from_millis(1), ctx);
            }
            // Another leader reads the same DA layer.
            Err(error @ Error::ForcedInclusion(_)) => {
                self.pause(Some(error.to_string()), false);
                self.wait(self.config.retry_after, ctx);
                self.begin_waiting_for_forced(ctx);
            }
            Err(error) => self.end_in_failure(&error, ctx),
        }
    }

    fn begin_waiting_for_forced(&mut self, ctx: &mut Context<Self>) {
        let Some(inbox) = self.links.inbox.as_ref().filter(|_| !self.awaits_forced) else { return };
        let read = inbox.read.send(AwaitForced).timeout(self.config.reply_within).into_actor(self);
        self.awaits_forced = true;
        ctx.spawn(read.map(|read, this, ctx| {
            this.awaits_forced = false;
            if read.is_ok() {
                this.check_again(ctx);
            }
        }));
    }

    fn begin_proposal(&mut self, proposal: Proposal, ctx: &mut Context<Self>) {
        let Proposal { block, forced } = &proposal;
        self.forget_recorded();
        if planted(Mutation::ExecuteBeforeCommit) {
            self.links.execute.do_send(ExecuteBlock { block: block.clone() });
        }
        if planted(Mutation::SignBeforeCommit) {
            self.links.sign.do_send(SignHeader { grant: self.grant, block: block.clone() });
        }
        fail::fail_point!("executor.before_propose");
        let propose = ProposeBlock {
            grant: self.grant,
            block: block.clone(),
            tail: self.unrecorded.front().cloned(),
            forced: *forced,
        };
        let began = Instant::now();
        let proposed = self.links.propose.send(propose).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(proposed.map(move |reply, this, ctx| {
            this.metrics.commit.observe(began.elapsed().as_secs_f64());
            this.end_proposal(&proposal, reply, ctx);
        }));
    }

    fn end_proposal(
        &mut self,
        proposal: &Proposal,
        reply: Result<Result<Committed, ProposeError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        let _in_round = self.round.clone().entered();
        let failure = match reply {
            Ok(Ok(_)) => return self.committed(&proposal.block, ctx),
            // Nothing was appended now. A block in doubt from before stays in doubt.
            Ok(Err(error @ (ProposeError::NotLeader { .. } | ProposeError::NoQuorum))) => {
                Error::Propose(error)
            }
            // Nor would it be at another leader that hears the same members. What there is goes on to DA.
            Ok(Err(error @ ProposeError::NoRoom(_))) => {
                self.pause(Some(error.to_string()), false);
                return self.rest(self.config.retry_after, ctx);
            }
            // The log says what stands at that height.
            Ok(Err(error @ ProposeError::Refused { .. })) => {
                self.in_doubt = None;
                self.executed = None;
                Error::Propose(error)
            }
            Ok(Err(error @ (ProposeError::Unknown(_) | ProposeError::Stopped(_)))) => {
                self.doubt(proposal);
                Error::Propose(error)
            }
            Err(source) => {
                self.doubt(proposal);
                Error::NoReply { callee: "raft", source }
            }
        };
        self.end_in_failure(&failure, ctx);
    }

    /// Nobody knows whether it is committed: the same bytes again or none, never a sibling (A6).
    fn doubt(&mut self, proposal: &Proposal) {
        self.metrics.unknown.inc();
        self.in_doubt = (!planted(Mutation::RetryWithSibling)).then(|| proposal.clone());
    }

    /// The block is committed: it may be signed and executed now, and not before (P2, P5).
    fn committed(&mut self, block: &Arc<Block>, ctx: &mut Context<Self>) {
        self.in_doubt = None;
        self.last_block_at = Some(self.round_began);
        self.count(block);
        self.committed_to = block.height();
        fail::fail_point!("executor.after_commit_before_execute");
        self.begin_recording(ctx);
        let began = Instant::now();
        let execute = ExecuteBlock { block: block.clone() };
        let executed = self.links.execute.send(execute).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(executed.map(move |reply, this, ctx| {
            this.metrics.execution.observe(began.elapsed().as_secs_f64());
            this.end_execution(reply, ctx);
        }));
    }

    fn end_execution(
        &mut self,
        reply: Result<Result<Executed, EngineError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        let _in_round = self.round.clone().entered();
        match reply {
            Ok(Ok(executed)) => {
                fail::fail_point!("executor.after_execute");
                // The engine has a line for each block: this one carries the span of the failover before it.
                trace!(height = executed.height.0, root = %executed.root, "produced a block");
                let ready = self.telling.executed(executed.height);
                self.begin_telling(ready, ctx);
                self.executed = Some((executed.height, executed.root));
                self.metrics.took("block_production", self.round_began);
                if self.reader.pause().is_none() {
                    self.pause(None, true);
                }
                self.end_round(ctx);
            }
            // The block stands; the next round waits until the engine is level with it.
            Ok(Err(error)) => self.end_in_failure(&Error::Engine(error), ctx),
            Err(source) => self.end_in_failure(&Error::NoReply { callee: "engine", source }, ctx),
        }
    }

    /// The next round begins in the next slot.
    fn end_round(&mut self, ctx: &mut Context<Self>) {
        let now = Instant::now();
        let earliest = match self.until_later_second() {
            Duration::ZERO => now.checked_sub(MADE_UP).unwrap_or(now),
            wait => now + wait,
        };
        self.slot = (self.slot + self.config.block_time).max(earliest);
        self.rest(self.slot.saturating_duration_since(now), ctx);
    }

    /// How long the next block waits for a second of its own, where it needs one.
    fn until_later_second(&self) -> Duration {
        let tip = self.reader.tip();
        match self.config.rising_seconds && tip.height >= self.reader.initial_height() {
            true => build::until_later_second(tip.time, self.world.now()),
            false => Duration::ZERO,
        }
    }

    fn end_in_failure(&mut self, error: &Error, ctx: &mut Context<Self>) {
        self.metrics.failures.inc();
        self.executed = None;
        let reason = error.to_string();
        match self.quiet.says(&reason) {
            true => warn!(%error, "failed to produce a block"),
            false => debug!(%error, "failed to produce a block"),
        }
        self.pause(Some(reason), true);
        match error {
            // Nothing was proposed: the next try costs a question.
            Error::EngineNotLevel { .. } | Error::Propose(ProposeError::NoQuorum) => {
                self.wait(self.config.retry_after, ctx)
            }
            _ => self.rest(self.config.retry_after, ctx),
        }
    }

    fn count(&mut self, block: &Block) {
        let gauge = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
        self.quiet.is_over();
        self.metrics.blocks.inc();
        self.metrics.txs.inc_by(gauge(block.txs().len()));
        self.metrics.txs_per_block.observe(block.txs().len() as f64);
        self.metrics.last_txs.set(gauge(block.txs().len()));
        self.metrics.last_bytes.set(gauge(block.tx_bytes()));
        self.metrics.last_height.set(i64::try_from(block.height().0).unwrap_or(i64::MAX));
    }

    /// Lazy mode: the next round begins when there are transactions, or when it must.
    fn begin_waiting(&mut self, ctx: &mut Context<Self>) {
        self.resting = true;
        if !self.stopping.is_empty() {
            return self.close();
        }
        let idle = self.idle_for();
        let at_most = self.config.lazy_interval.saturating_sub(idle);
        let every = self.links.inbox.as_ref().map_or(Duration::MAX, |inbox| inbox.every);
        let at_most = at_most.min(every).max(Duration::from_millis(1));
        let available = self.links.await_txs.send(AwaitTxs).timeout(at_most);
        // A batch that stays empty although something waits must not make this spin.
        let not_before = self.config.block_time.saturating_sub(idle).max(Duration::from_millis(5));
        let waiting = async move {
            let _ = available.await;
            tokio::time::sleep(not_before).await;
        };
        ctx.spawn(waiting.into_actor(self).map(|(), this, ctx| this.begin_round(ctx)));
    }

    fn pause(&mut self, pause: Option<String>, due: bool) {
        if self.pause == pause && self.due == due {
            return;
        }
        match &pause {
            _ if self.pause == pause => {}
            Some(reason) if self.quiet_pause.says(reason) => warn!(%reason, "block production pauses"),
            Some(reason) => debug!(%reason, "block production still pauses"),
            None => {
                self.quiet_pause.is_over();
                info!("block production resumes");
            }
        }
        self.pause.clone_from(&pause);
        self.due = due;
        self.links.production.do_send(ProductionChanged { term: self.grant.term, pause, due });
    }
}

impl Actor for Executor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let tick = (self.config.record_signature_after / 2).max(Duration::from_millis(1));
        ctx.run_interval(tick, Self::begin_recording);
        self.begin_settling(ctx);
    }
}

impl Handler<StopProducing> for Executor {
    type Result = ResponseFuture<()>;

    /// Between two blocks nothing is on its way. Close to the next block that one is still made, so
    /// that whoever takes over has most of a block time for it, or `TAKEN_OVER_WITHIN`, and misses no slot (L4).
    fn handle(&mut self, message: StopProducing, _: &mut Context<Self>) -> Self::Result {
        debug!(reason = %message.reason, "finishing the last block");
        let (stopped, done) = oneshot::channel();
        self.stopping.push(stopped);
        let until_next = self.slot.saturating_duration_since(Instant::now());
        let enough = (self.config.block_time / 2).min(TAKEN_OVER_WITHIN);
        let waits = self.waiting.is_some() && self.awaits_signature().is_none();
        let early = until_next >= enough || waits || self.pause.is_some() || !self.due;
        if self.closed || (self.resting && self.in_doubt.is_none() && early) {
            self.close();
        }
        Box::pin(async move {
            // The executor answers, or is dropped; there is nothing more to wait for.
            let _ = done.await;
        })
    }
}

impl Handler<CheckAgain> for Executor {
    type Result = ();

    fn handle(&mut self, message: CheckAgain, ctx: &mut Context<Self>) {
        self.max_bytes = self.config.max_bytes.min(message.max_block_bytes.unwrap_or(usize::MAX));
        self.check_again(ctx);
    }
}
