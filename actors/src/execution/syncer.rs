//! The syncer keeps the engine in step with the stored chain.
//!
//! At startup it replays the blocks that the engine is missing, or rolls back an engine that is ahead. It
//! then executes every applied block, and finalizes the blocks that are included on DA. Before it executes a
//! block, it compares the engine's state root with the root in that block's header (P5). On a leader, both
//! the executor and the syncer request the execution of each block, and the engine replies to both.
//!
//! The inputs are `Applied` and `TermApplied`. The outputs are engine calls, `ExecutionFollowed` and
//! `ExecutionTrouble`. The syncer works in steps, one at a time. Each step does one of the following:
//!
//! - Locate the engine, that is, find its position on the stored chain.
//! - Recheck that position.
//! - Execute a block.
//! - Execute the last block again, if its root is disputed.
//! - Finalize blocks.
//! - Import part of a snapshot.
//!
//! Old blocks belong to the keeper (`retention::keeper`), which the syncer starts and reports to. It fetches the missing
//! ones, and prunes. A witness has no engine, so only its keeper works.
//!
//! On a node outside a cluster, the syncer owns the store's `Writer` and stores the blocks found on DA and
//! received from peers (`follow`). A light node has no engine and stores only headers. A member runs none of
//! that code; `follow/hooks.rs` lists the calls into it.

pub mod follow;
mod keeper_link;
mod repeating;
mod setup;
pub mod snapshots;

use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, ResponseFuture,
    WrapFuture,
};
use baton_messages::chain::Block;
use baton_messages::engine::{
    EngineError, EnginePosition, ExecuteBlock, Executed, GetPosition, InitChain, Rollback, SetFinal,
};
use baton_messages::floor::ResumeBefore;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{Applied, TermApplied};
use baton_messages::settings::{Conflict, Difference, Rules};
use baton_messages::supervisor::Shutdown;
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::types::{Height, StateRoot};
use baton_storage::backend::StoreError;
use baton_storage::{Reader, Writer};
use futures::future::LocalBoxFuture;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::oneshot;
use tracing::{debug, error, info, trace, warn};

use self::repeating::Repeat;
pub use self::repeating::RootVerifierLinks;
pub use self::setup::{Reserve, Restore, Setup};
use crate::retention::keeping::{
    self, BackfillConfig, BackfillLinks, BackfillMetrics, ExternalEngine, Occasion, PruningLinks, Supply,
    SyncReport,
};
use crate::support::log_throttle::LogThrottle;
use crate::support::patience::Patience;
use crate::support::progress::Progress;
use crate::support::timer::Timer;

#[derive(Clone, Debug)]
pub struct Config {
    /// Timeout for engine calls.
    pub reply_within: Duration,
    /// Delay before a retry after a transient failure.
    pub retry_after: Duration,
    /// Interval between progress logs during a replay, in blocks.
    pub log_every: u64,
    /// Settings for fetching missing block bodies.
    pub backfill: BackfillConfig,
    /// Whether the node has an engine. Witnesses and light nodes have none: a witness only fetches block
    /// bodies, and a light node only stores headers.
    pub executes: bool,
}

/// Recipients of the syncer's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Initializes the engine's state before the first block.
    pub init_chain: Recipient<InitChain>,
    pub position: Recipient<GetPosition>,
    /// Executes a committed block.
    pub execute: Recipient<ExecuteBlock>,
    pub rollback: Recipient<Rollback>,
    /// Finalizes an included block.
    pub set_final: Recipient<SetFinal>,
    /// Subscribers to execution progress.
    pub followed: Vec<Recipient<ExecutionFollowed>>,
    /// Receives the errors that pause or stop execution.
    pub trouble: Recipient<ExecutionTrouble>,
    /// Source of missing block bodies. `None` if there are no other members to fetch from.
    pub source: Option<BackfillLinks>,
    /// Source of engine state snapshots. `None` if this node does not import snapshots.
    pub snapshots: Option<snapshots::Source>,
    /// Pruning of old blocks. `None` if all blocks are kept.
    pub pruning: Option<PruningLinks>,
}

baton_ports::metrics! {
    pub struct Metrics {
        prefix "sequencer" {
            pub height: Gauge => "height", "Last executed height";
            pub final_height: Gauge => "da_inclusion_height", "Last height made final";
        }
        prefix "execution" {
            /// On a leader, this includes blocks whose execution the executor had already requested.
            pub executed: Counter => "blocks", "Blocks executed by the syncer";
            pub failures: Counter => "failures", "Failed attempts to execute a block";
        }
        prefix "" {
            pub backfill: BackfillMetrics;
            pub snapshot: snapshots::Metrics;
        }
    }
}

/// The reason why execution paused or stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no reply from the engine: {0}")]
    NoReply(#[from] MailboxError),
    /// The engine failed or rejected the call.
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "the engine's state root after height {height} is {own}, but the chain's is {chain}: \
         if this node has missed a fork, get it from the chain's operator; roll the engine back or restore it, then \
         restart the node; \
         if the chain's operator confirms that the chain's root is wrong, set node.wrong_roots \
         (docs/operate/failures.md#a-header-has-a-wrong-root)"
    )]
    OtherRoot {
        /// The executed height.
        height: Height,
        own: StateRoot,
        /// The root in the next header.
        chain: StateRoot,
    },
    /// The root differs from the chain's, and a peer has named the probable cause.
    #[error("the engine's state root after height {height} is not the chain's: {advice}")]
    LackingRule { height: Height, advice: String },
    /// The engine's state root changed although no block was executed.
    #[error(
        "the engine's state root after height {height} changed from {before} to {now}: \
         restore the engine, then restart the node"
    )]
    ChangedRoot {
        /// The executed height.
        height: Height,
        before: StateRoot,
        now: StateRoot,
    },
    /// The engine reported a successful rollback but is still above the requested height.
    #[error(
        "the engine reported a rollback to height {asked}, but is at height {now}: \
         restore the engine to a state from before height {asked}, then restart the node"
    )]
    NotRolledBack {
        asked: Height,
        /// The engine's height after the rollback.
        now: Height,
    },
    /// The engine is ahead of the tip. The missing blocks may still be waiting in the Raft log.
    #[error("the engine is at height {engine}, ahead of the tip at {tip}: waiting for committed blocks")]
    Ahead {
        engine: Height,
        /// The last applied height.
        tip: Height,
    },
    /// The next block's body is missing.
    #[error("{}", describe_missing(*left))]
    NoBody {
        /// Number of missing bodies. Zero if the block is pruned.
        left: u64,
    },
    /// This node's rules differ from the cluster's at the next block. Executing it could store false results.
    #[error("block {height} has other rules: on this node, {difference}")]
    OtherRules { height: Height, difference: Difference },
    /// The parent of the next header is not the tip.
    #[error(
        "the chain forks below height {height}: {reason}; find out which chain is the right one, then start with an empty store and node.trusted_block"
    )]
    OtherParent {
        height: Height,
        /// A description of the expected and the actual parent.
        reason: String,
    },
}

/// Describes the wait for the engine's next block, while `left` blocks are missing.
fn describe_missing(left: u64) -> String {
    if left > 0 {
        return format!("fetching old blocks: {left} left");
    }
    "the next block is pruned: waiting for a snapshot".to_owned()
}

impl Error {
    /// Returns whether the error requires manual intervention. A restart does not fix such an error.
    const fn is_integrity(&self) -> bool {
        match self {
            Self::OtherRoot { .. }
            | Self::LackingRule { .. }
            | Self::ChangedRoot { .. }
            | Self::OtherParent { .. }
            | Self::NotRolledBack { .. } => true,
            Self::Engine(error) => {
                matches!(error, EngineError::Corrupt(_) | EngineError::CannotRollBack { .. })
            }
            Self::Store(error) => matches!(error, StoreError::Corrupt(_)),
            Self::NoReply(_) | Self::Ahead { .. } | Self::NoBody { .. } | Self::OtherRules { .. } => false,
        }
    }
}

/// Interval of the idle check, in multiples of `retry_after`.
///
/// The check rereads the engine's position if the engine was not called since the previous check. The reread
/// therefore happens one to two intervals after the last engine call.
const IDLE_CHECK_FACTOR: u32 = 4;

type StepFuture = LocalBoxFuture<'static, Result<Step, Error>>;

/// The outcome of one step.
enum Step {
    /// The engine was located at this position, which is on the stored chain.
    Located(EnginePosition),
    Executed(Executed),
    /// The last block was rolled back, which may have lowered the final height, and executed again.
    Repeated {
        executed: Executed,
        final_height: Height,
    },
    /// All blocks up to this height are final.
    Final(Height),
    /// The engine is at or beyond its last known position.
    Rechecked,
    /// A step of a snapshot import finished.
    Snapshot(snapshots::StepOutcome),
}

#[derive(Debug)]
pub struct Syncer {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    /// The engine's rules. Blocks that the cluster executes under other rules are not executed.
    rules: Rules,
    patience: Patience,
    /// The engine's height and state root. `None` until they have been checked against the store.
    position: Option<(Height, StateRoot)>,
    /// The last executed height sent to subscribers.
    notified_height: Height,
    final_height: Height,
    /// Whether the tip covers every block that was committed before this process started.
    tip_is_known: bool,
    /// Whether no step has started since the last idle check.
    idle: bool,
    /// Whether the engine's position must be rechecked before the next block.
    recheck: bool,
    busy: bool,
    /// `Some` while the engine is behind the tip.
    replay: Option<Progress>,
    /// Whether a reported error is still in effect.
    has_error: bool,
    throttle: LogThrottle,
    /// The parts with which the keeper starts.
    keeping: keeping::Parts,
    /// `None` until this actor has started.
    keeper: Option<Recipient<SyncReport>>,
    /// The keeper's last report.
    supply: Supply,
    snapshot: snapshots::State,
    /// `None` on a member, and on a node without peers.
    proofs: Option<follow::Proofs>,
    reserve: Option<Reserve>,
    /// `None` unless this is a restored sequencer, or its drill.
    restore: Option<Restore>,
    /// `None` outside a cluster.
    root_verifier: Option<RootVerifierLinks>,
    repeat: Option<Repeat>,
    retry: Option<Timer>,
    /// Sync state of a full or light node. `None` on a cluster member.
    follow: Option<follow::Following>,
    /// Set on shutdown, after which no new step starts. Holds the callers that wait for the current step to
    /// end.
    closing: Option<Vec<oneshot::Sender<()>>>,
}

impl Syncer {
    /// Creates a syncer. It does no work until the actor is started.
    #[must_use]
    pub fn from_setup(setup: Setup) -> Self {
        let Setup {
            config,
            links,
            metrics,
            reader,
            rules,
            patience,
            floor,
            has_archive,
            prunes_headers,
            follow,
            proofs,
            archived_blocks,
            peers,
            reserve,
            restore,
            retention,
            root_verifier,
        } = setup;
        Self {
            config,
            links,
            metrics,
            reader,
            rules,
            patience,
            position: None,
            notified_height: Height(0),
            final_height: Height(0),
            // Without a Raft log to apply, the stored tip is already up to date.
            tip_is_known: follow.is_some(),
            idle: false,
            recheck: false,
            busy: false,
            replay: None,
            has_error: false,
            throttle: LogThrottle::default(),
            keeping: keeping::Parts {
                floor,
                has_archive,
                prunes_headers,
                archive: archived_blocks,
                peers,
                holds: retention,
            },
            keeper: None,
            supply: Supply::default(),
            snapshot: snapshots::State::default(),
            proofs,
            reserve,
            restore,
            root_verifier,
            repeat: None,
            retry: None,
            follow,
            closing: None,
        }
    }

    /// Starts the next step, unless one is already running.
    fn begin_step(&mut self, ctx: &mut Context<Self>) {
        if self.busy || self.closing.is_some() {
            return;
        }
        if !self.config.executes {
            return self.store_headers(ctx);
        }
        if !self.store_before_step(ctx) {
            return;
        }
        let tip = self.reader.tip().height;
        let included =
            if planted(Mutation::FinalWhenExecuted) { tip } else { self.reader.da_progress().included };
        // Read the record after the tip, so that it is at least as recent as every block up to the tip.
        let record = self.reader.settings();
        let cluster = record.as_ref().map(|record| &record.settings.rules);
        let rules_differ = cluster
            .and_then(|cluster| self.rules.difference_at(cluster, tip, self.reader.tip().time))
            .is_some();
        let conflict = cluster.and_then(|cluster| self.rules.conflict(cluster));
        let conflict = conflict.filter(|conflict| conflict.affects(self.reader.tip().time));
        let engine = EngineCalls {
            links: self.links.clone(),
            reader: self.reader.clone(),
            reply_timeout: self.config.reply_within,
            patience: self.patience.clone(),
            tip_is_known: self.tip_is_known,
            external: self.keeping.external().cloned(),
            writer: self.follow.as_ref().map(follow::Following::writer),
        };
        let snapshot = match &self.position {
            // The engine accepts no other calls while its state is being replaced.
            _ if self.snapshot.is_importing() => self.snapshot_step(Height(0), tip),
            Some((at, _)) if !self.recheck && !rules_differ => self.snapshot_step(*at, tip),
            Some(_) | None => None,
        };
        let position = self.position.clone();
        let step: StepFuture = match (snapshot, position) {
            (Some(step), _) => Box::pin(async move { Ok(Step::Snapshot(step.await)) }),
            (None, None) => Box::pin(engine.locate()),
            (None, Some((at, root))) if self.recheck => Box::pin(engine.recheck(at, root)),
            (None, Some((at, _))) if let Some(repeat) = self.repeat.take() => {
                Box::pin(engine.repeat(at, repeat, conflict))
            }
            (None, Some((at, root))) if at < tip => Box::pin(engine.execute_after(at, root, conflict)),
            (None, Some((at, _))) if self.final_height < included.min(at) => {
                Box::pin(engine.finalize(included.min(at)))
            }
            (None, Some(_)) => return,
        };
        self.busy = true;
        self.idle = false;
        self.recheck = false;
        let step = self.with_proposer_lookup(step);
        ctx.spawn(step.into_actor(self).map(|outcome, this, ctx| {
            if let Ok((step, proposer)) = &outcome {
                this.record_next_proposer(step, *proposer);
                if this.begin_run(step, *proposer, ctx) {
                    return;
                }
            }
            this.end_step(outcome.map(|(step, _)| step), ctx);
        }));
        self.begin_preparing(ctx);
    }

    fn end_step(&mut self, step: Result<Step, Error>, ctx: &mut Context<Self>) {
        self.busy = false;
        if let Some(closing) = &mut self.closing {
            for waiting in closing.drain(..) {
                // The caller may have stopped waiting.
                let _ = waiting.send(());
            }
            return;
        }
        // An engine that tells its position may still fail the next call, so only that call ends an error.
        let keeps_error = matches!(&step, Ok(Step::Located(position)) if self.has_work_for(position));
        match step {
            Ok(Step::Located(position)) => {
                if !self.has_error {
                    info!(height = position.height.0, root = %position.root, "the engine's state matches the chain");
                }
                self.final_height = position.final_height;
                self.set_position(position.height, position.root);
                self.report_to_keeper(Occasion::Located);
            }
            Ok(Step::Executed(executed)) => {
                trace!(height = executed.height.0, root = %executed.root, "block executed");
                self.metrics.executed.inc();
                self.log_replay(executed.height);
                self.set_position(executed.height, executed.root);
            }
            Ok(Step::Repeated { executed, final_height }) => {
                self.final_height = final_height;
                self.set_position(executed.height, executed.root);
            }
            Ok(Step::Final(height)) => {
                debug!(height = height.0, "final");
                self.final_height = height;
                self.metrics.final_height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
                if self.links.pruning.is_some() {
                    self.report_to_keeper(Occasion::Final);
                }
            }
            Ok(Step::Rechecked) => {}
            Ok(Step::Snapshot(outcome)) => {
                let Some(position) = self.end_snapshot_step(outcome, ctx) else {
                    // The import is not complete yet. Any reported execution error stays in effect, because
                    // its cause is removed only when the import completes.
                    if self.retry.is_none() {
                        self.begin_step(ctx);
                    }
                    return;
                };
                self.final_height = position.final_height;
                self.set_position(position.height, position.root);
                self.relocate_after_import();
            }
            Err(error) => {
                self.report_error(&error);
                return self.retry_later(ctx);
            }
        }
        if !keeps_error {
            self.clear_error();
        }
        self.begin_step(ctx);
        self.release_offers();
    }

    /// Returns whether an engine at this position has a block to execute or to finalize.
    fn has_work_for(&self, position: &EnginePosition) -> bool {
        let included = self.reader.da_progress().included;
        position.height < self.reader.tip().height || position.final_height < included.min(position.height)
    }

    fn retry_later(&mut self, ctx: &mut Context<Self>) {
        let retry = Timer::start(ctx, self.config.retry_after, |this: &mut Self, ctx| {
            this.retry = None;
            this.begin_step(ctx);
            // A member's reopened store may have lost the block that failed. Only a step ends the error, and until
            // then no new block starts one.
            if this.has_error && !this.busy && this.follow.is_none() {
                this.begin_recheck(ctx);
            }
        });
        if let Some(before) = self.retry.replace(retry) {
            before.cancel(ctx);
        }
    }

    /// Rechecks the position of an idle engine.
    ///
    /// The engine may have restarted and lost its last executions, or it may have recovered from a failure.
    /// An idle node makes no other engine call that can detect these events.
    fn recheck_idle_engine(&mut self, ctx: &mut Context<Self>) {
        if self.closing.is_none() {
            self.review_import(ctx);
            self.report_to_keeper(Occasion::Interval);
        }
        if std::mem::replace(&mut self.idle, true) && !self.has_error {
            self.begin_recheck(ctx);
        }
    }

    fn begin_recheck(&mut self, ctx: &mut Context<Self>) {
        self.recheck = true;
        self.begin_step(ctx);
    }

    fn set_position(&mut self, height: Height, root: StateRoot) {
        self.metrics.height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
        self.position = Some((height, root.clone()));
        if self.follow.as_ref().is_none_or(|follow| follow.should_notify(height)) {
            self.notify(height, &root);
        }
    }

    fn notify(&mut self, height: Height, root: &StateRoot) {
        self.notified_height = height;
        for link in &self.links.followed {
            link.do_send(ExecutionFollowed { height, root: root.clone() });
        }
    }

    fn log_replay(&mut self, height: Height) {
        let left = self.reader.tip().height.0.saturating_sub(height.0);
        if left == 0 {
            self.replay = None;
            return;
        }
        let replay = self.replay.get_or_insert_with(|| Progress::begin(height));
        if height.0.is_multiple_of(self.config.log_every) {
            info!(
                height = height.0,
                left,
                seconds_left = replay.seconds_left(height, left),
                "replaying blocks"
            );
        }
    }

    fn report_error(&mut self, error: &Error) {
        self.metrics.failures.inc();
        let height = self.position.as_ref().map_or(Height(0), |(height, _)| *height).next();
        let is_disputed = self.hand_over_wrong_root(error);
        let integrity = error.is_integrity() && !is_disputed;
        let mut reason = error.to_string();
        let is_external = self.keeping.external().is_some() || self.keeping.holds.durable_height.is_some();
        if is_external && matches!(error, Error::NoBody { left: 0 }) {
            reason.push_str("; an external engine needs a copy of another node's data");
        }
        let should_log = self.throttle.should_log(&reason);
        match error {
            _ if integrity => error!(%error, "execution stopped: manual intervention required"),
            // The root verifier logs the dispute.
            _ if is_disputed => debug!("execution paused: {reason}"),
            // The engine actor already logs this error.
            Error::Engine(EngineError::Unavailable(_)) => debug!("execution paused: {reason}"),
            Error::Store(closed) if closed.is_closed() => debug!("execution paused: {reason}"),
            Error::NoBody { .. } | Error::Ahead { .. } if should_log && !self.has_error => {
                info!("execution paused: {reason}");
            }
            Error::NoBody { .. } | Error::Ahead { .. } => debug!("execution paused: {reason}"),
            _ if should_log => warn!("execution paused: {reason}"),
            _ => debug!("execution paused: {reason}"),
        }
        // The engine may have lost its most recently executed blocks, so discard its position and locate it
        // again. `NoBody` and `OtherRules` are not engine failures, so the position is still valid.
        if !integrity && !matches!(error, Error::NoBody { .. } | Error::OtherRules { .. }) {
            self.position = None;
        }
        // Only other data takes an external engine past pruned blocks.
        if self.keeping.external().is_some() && matches!(error, Error::NoBody { left: 0 }) {
            self.position = None;
        }
        self.has_error = true;
        // The syncer's timers outlast the store of a node that stops.
        if matches!(error, Error::Store(error) if error.is_closed()) {
            return;
        }
        self.links.trouble.do_send(ExecutionTrouble { height, trouble: Some(reason), integrity });
    }

    fn clear_error(&mut self) {
        if std::mem::take(&mut self.has_error) && !planted(Mutation::TroubleStays) {
            self.throttle.is_over();
            let height = self.position.as_ref().map_or(Height(0), |(height, _)| *height);
            self.links.trouble.do_send(ExecutionTrouble { height, trouble: None, integrity: false });
        }
    }
}

impl Actor for Syncer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_asking_for_records(ctx);
        self.start_keeper(ctx);
        self.connect_root_verifier(ctx);
        self.begin_step(ctx);
        ctx.run_interval(self.config.retry_after * IDLE_CHECK_FACTOR, Self::recheck_idle_engine);
        self.start_progress_timer(ctx);
    }
}

impl Handler<Applied> for Syncer {
    type Result = ();

    fn handle(&mut self, _: Applied, ctx: &mut Context<Self>) {
        if self.reader.bodies_missing() > 0 {
            self.report_to_keeper(Occasion::Gap);
        }
        if !self.has_error {
            self.begin_step(ctx);
        }
    }
}

impl Handler<Shutdown> for Syncer {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Shutdown, _: &mut Context<Self>) -> Self::Result {
        self.report_to_keeper(Occasion::Shutdown);
        let closing = self.closing.get_or_insert_default();
        // A download may wait for a slow source, and writes nothing to the store.
        if !self.busy || self.snapshot.is_downloading() {
            return Box::pin(std::future::ready(()));
        }
        let (ended, end) = oneshot::channel();
        closing.push(ended);
        Box::pin(async move {
            // A dropped sender means that the syncer has already stopped.
            let _ = end.await;
        })
    }
}

impl Handler<TermApplied> for Syncer {
    type Result = ();

    fn handle(&mut self, _: TermApplied, ctx: &mut Context<Self>) {
        self.tip_is_known = true;
        if !self.has_error {
            // The store may have been reopened before this term. An engine that keeps its state in the store
            // may then have lost executed blocks, so recheck its position.
            self.begin_recheck(ctx);
        }
    }
}

/// The engine calls of one step. Owns copies of its inputs so that the future does not borrow the actor.
struct EngineCalls {
    links: Links,
    reader: Reader,
    reply_timeout: Duration,
    patience: Patience,
    tip_is_known: bool,
    external: Option<ExternalEngine>,
    /// The store's writer. Only set on a node outside a cluster.
    writer: Option<Writer>,
}

impl EngineCalls {
    async fn reply<T>(
        &self,
        request: impl Future<Output = Result<Result<T, EngineError>, MailboxError>>,
    ) -> Result<T, Error> {
        Ok(self.patience.wait(request, self.reply_timeout).await??)
    }

    /// Reads the engine's position, and rolls the engine back if it is not on the stored chain.
    async fn locate(self) -> Result<Step, Error> {
        let genesis = self.reader.genesis();
        let init = InitChain {
            time: genesis.start_time,
            initial_height: genesis.initial_height,
            chain_id: genesis.chain_id.clone(),
        };
        self.reply(self.links.init_chain.send(init)).await?;
        let mut position = self.reply(self.links.position.send(GetPosition)).await?;
        position = self.pass_pruned_blocks(position).await?;
        if let Some(writer) = &self.writer {
            // A snapshot import first records the snapshot's block in the store, and then replaces the
            // engine's state. If the import was interrupted between these two steps, clear that record.
            writer.settle_base(position.height).await?;
        }
        let base = self.reader.expected_base();
        if base.is_some_and(|base| position.hash.is_none_or(|hash| hash == base.hash)) {
            // The engine holds a snapshot's state, and the store will continue from that snapshot's block.
            return Ok(Step::Located(position));
        }
        loop {
            // An engine that has executed nothing reports the height just below the initial height, which can
            // be far above zero. Raise the tip to that height, so that such an engine does not count as
            // ahead.
            let tip = self.reader.tip().height.max(genesis.initial_height.previous());
            if position.height > tip {
                if !self.tip_is_known {
                    return Err(Error::Ahead { engine: position.height, tip });
                }
                warn!(
                    engine = position.height.0,
                    tip = tip.0,
                    "the engine is ahead of the chain: rolling it back"
                );
                position = self.roll_back(tip).await?;
                continue;
            }
            if position.height < genesis.initial_height {
                break;
            }
            let ours = self.reader.hash(position.height)?;
            if position.hash.is_none() || position.hash == ours {
                break;
            }
            if ours.is_none() && position.height <= self.reader.pruned() {
                // The header will never arrive. The next block checks the root, or a snapshot replaces the state.
                break;
            }
            if ours.is_none() {
                // The header is not stored yet. Backfill fetches it together with the body.
                return Err(Error::NoBody { left: self.reader.bodies_missing() });
            }
            warn!(
                height = position.height.0,
                "the engine executed a block that is not in the chain: rolling it back"
            );
            position = self.roll_back(position.height.previous()).await?;
        }
        Ok(Step::Located(position))
    }

    /// Moves an external engine whose next block is pruned to the first stored block, if its data reaches that far.
    async fn pass_pruned_blocks(&self, position: EnginePosition) -> Result<EnginePosition, Error> {
        let Some(engine) = &self.external else { return Ok(position) };
        let pruned = self.reader.pruned();
        if position.height >= pruned {
            return Ok(position);
        }
        if let Some(next) = self.reader.header(pruned.next())? {
            self.reply(engine.resume_before.send(ResumeBefore(next))).await?;
        }
        let position = self.reply(self.links.position.send(GetPosition)).await?;
        if position.height < pruned {
            return Err(Error::NoBody { left: self.reader.bodies_missing() });
        }
        Ok(position)
    }

    /// Compares the engine's position with the last known one. If the engine has lost blocks, locates it
    /// again.
    async fn recheck(self, at: Height, root: StateRoot) -> Result<Step, Error> {
        let position = self.reply(self.links.position.send(GetPosition)).await?;
        // The executor may have advanced the engine in the meantime.
        if position.height > at || (position.height == at && position.root == root) {
            return Ok(Step::Rechecked);
        }
        let ours = self.reader.header(at)?.map(|header| header.hash());
        let same_block = position.height == at && (position.hash.is_none() || position.hash == ours);
        if same_block && at >= self.reader.initial_height() {
            return Err(Error::ChangedRoot { height: at, before: root, now: position.root });
        }
        // The engine lost executed blocks, and possibly its `InitChain` state too.
        warn!(was = at.0, now = position.height.0, "the engine lost executed blocks: executing them again");
        self.locate().await
    }

    /// Rolls the engine back and verifies the height that it reports afterwards (hazard C6).
    async fn roll_back(&self, height: Height) -> Result<EnginePosition, Error> {
        let back = self.reply(self.links.rollback.send(Rollback { height })).await?;
        if back.height > height {
            return Err(Error::NotRolledBack { asked: height, now: back.height });
        }
        Ok(back)
    }

    async fn execute_after(
        self,
        at: Height,
        root: StateRoot,
        conflict: Option<Conflict>,
    ) -> Result<Step, Error> {
        let at = at.max(self.reader.initial_height().previous());
        let next = at.next();
        let missing = || Error::NoBody { left: self.reader.bodies_missing() };
        let block: Arc<Block> = self.reader.block(next)?.ok_or_else(missing)?;
        if let Some(Conflict { difference, .. }) =
            conflict.filter(|conflict| conflict.affects(block.header().time))
        {
            return Err(Error::OtherRules { height: next, difference });
        }
        let chain = StateRoot(block.header().app_hash.clone());
        if self.reader.wrong_roots().contradicts(block.header(), &root) {
            return Err(Error::OtherRoot { height: at, own: root, chain });
        }
        Ok(Step::Executed(self.reply(self.links.execute.send(ExecuteBlock { block })).await?))
    }

    async fn finalize(self, height: Height) -> Result<Step, Error> {
        self.reply(self.links.set_final.send(SetFinal { height })).await?;
        Ok(Step::Final(height))
    }
}
