//! Keeps the engine in step with the stored chain. A `Driver` is a part of a member's syncer, and of a follower.
//!
//! At startup it replays the blocks that the engine is missing, or rolls back an engine that is ahead. It
//! then executes every stored block, and finalizes the blocks that are included on DA. Before it executes a
//! block, it compares the engine's state root with the root in that block's header (P5).
//!
//! It works in steps, one at a time. Its actor runs the future of `next_step`, and passes the result to `end_step`.
//! Each step does one of the following:
//!
//! - Locate the engine, that is, find its position on the stored chain.
//! - Recheck that position.
//! - Execute a block.
//! - Execute the last block again, if its root is disputed.
//! - Finalize blocks.
//! - Import part of a snapshot.
//!
//! The outputs are engine calls, `ExecutionFollowed`, `ExecutionTrouble`, and a `SyncReport` to the keeper.

mod calls;
mod error;
mod outlook;
mod repeating;
mod setup;
pub mod snapshots;

use std::ops::ControlFlow;

use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture};
use baton_messages::engine::{EnginePosition, Executed};
use baton_messages::keeper::{BackfillEvent, Occasion, Supply, SyncReport, SyncState};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::settings::Rules;
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::types::{Height, StateRoot};
use baton_storage::{Reader, Writer};
use futures::future::LocalBoxFuture;
use tokio::sync::oneshot;
use tracing::{debug, info, trace};

use self::calls::EngineCalls;
pub use self::error::Error;
pub use self::outlook::Restore;
pub(crate) use self::outlook::{Horizon, Outlook, Skipping};
use self::repeating::Repeat;
pub use self::setup::{Config, Links, Metrics, Reserve, RootVerifierLinks, Setup};
use crate::retention::keeping::Retention;
use crate::support::log_throttle::LogThrottle;
use crate::support::patience::Patience;
use crate::support::progress::Progress;
use crate::support::timer::Timer;

/// An actor with a driver, whose timers and requests return to it through these methods.
pub(crate) trait Drives: Actor<Context = Context<Self>> + Handler<BackfillEvent> {
    fn driver(&mut self) -> &mut Driver;

    /// Starts the next step, unless one is already running.
    fn begin_step(&mut self, ctx: &mut Context<Self>);

    fn begin_recheck(&mut self, ctx: &mut Context<Self>) {
        self.driver().recheck = true;
        self.begin_step(ctx);
    }
}

pub(crate) type StepFuture = LocalBoxFuture<'static, Result<Step, Error>>;

/// The outcome of one step.
pub(crate) enum Step {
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

/// The consequence of a step for the actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The step has failed, or the node is stopping.
    Halted,
    /// The engine has completed a call.
    Advanced,
    /// The engine has the state of a snapshot.
    Imported,
    /// The search for a snapshot, or its import, continues.
    Importing,
    /// The only useful snapshot has the signature of an untrusted key.
    Untrusted,
    /// No source has what the node needs to catch up.
    Stuck,
    /// An import has failed.
    Abandoned { has_other_rules: bool },
}

#[derive(Debug)]
pub(crate) struct Driver {
    pub(crate) config: Config,
    pub(crate) links: Links,
    pub(crate) metrics: Metrics,
    pub(crate) patience: Patience,
    pub(crate) reader: Reader,
    /// `None` on a member, whose blocks come from Raft.
    writer: Option<Writer>,
    /// The engine's rules. Blocks that the cluster executes under other rules are not executed.
    rules: Rules,
    retention: Retention,
    /// The engine's height and state root. `None` until they have been checked against the store.
    pub(crate) position: Option<(Height, StateRoot)>,
    /// The last executed height sent to subscribers.
    notified_height: Height,
    pub(crate) final_height: Height,
    /// Whether the tip covers every block that was committed before this process started.
    pub(crate) tip_is_known: bool,
    /// Whether no step has started since the last idle check.
    idle: bool,
    /// Whether the engine's position must be rechecked before the next block.
    pub(crate) recheck: bool,
    pub(crate) busy: bool,
    /// `Some` while the engine is behind the tip.
    replay: Option<Progress>,
    /// Whether a reported error is still in effect.
    pub(crate) has_error: bool,
    throttle: LogThrottle,
    /// The keeper's last report.
    supply: Supply,
    pub(crate) snapshot: snapshots::State,
    repeat: Option<Repeat>,
    retry: Option<Timer>,
    /// Set on shutdown, after which no new step starts. Holds the callers that wait for the current step to
    /// end.
    closing: Option<Vec<oneshot::Sender<()>>>,
}

impl Driver {
    pub(crate) fn new(setup: Setup, writer: Option<Writer>) -> Self {
        let Setup { config, links, metrics, reader, rules, patience, retention } = setup;
        Self {
            config,
            links,
            metrics,
            patience,
            reader,
            // Without a Raft log to apply, the stored tip is already up to date.
            tip_is_known: writer.is_some(),
            writer,
            rules,
            retention,
            position: None,
            notified_height: Height(0),
            final_height: Height(0),
            idle: false,
            recheck: false,
            busy: false,
            replay: None,
            has_error: false,
            throttle: LogThrottle::default(),
            supply: Supply::default(),
            snapshot: snapshots::State::default(),
            repeat: None,
            retry: None,
            closing: None,
        }
    }

    pub(crate) fn start<A: Drives>(&self, ctx: &mut Context<A>) {
        self.begin_asking_for_records(ctx);
        self.report_to_keeper(Occasion::Started(ctx.address().recipient()), Horizon::default());
    }

    pub(crate) const fn is_closing(&self) -> bool {
        self.closing.is_some()
    }

    /// Returns whether a step may start.
    pub(crate) const fn is_free(&self) -> bool {
        !self.busy && !self.is_closing()
    }

    pub(crate) fn executed_height(&self) -> Option<Height> {
        self.position.as_ref().map(|(height, _)| *height)
    }

    /// Returns whether the engine's rules differ from the cluster's at any time.
    pub(crate) fn has_other_rules(&self) -> bool {
        self.reader.settings().is_some_and(|record| self.rules.conflict(&record.settings.rules).is_some())
    }

    /// Returns the next step of a free driver, or `None` if the engine has no work. A member has no `outlook`.
    pub(crate) fn next_step(&mut self, outlook: Option<Outlook>) -> Option<StepFuture> {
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
        let engine = EngineCalls::of(self);
        let snapshot = match &self.position {
            // The engine accepts no other calls while its state is being replaced.
            _ if self.snapshot.is_importing() => self.snapshot_step(Height(0), tip, outlook),
            Some((at, _)) if !self.recheck && !rules_differ => self.snapshot_step(*at, tip, outlook),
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
            (None, Some(_)) => return None,
        };
        self.busy = true;
        self.idle = false;
        self.recheck = false;
        Some(step)
    }

    pub(crate) fn end_step<A: Drives>(
        &mut self,
        step: Result<Step, Error>,
        horizon: Horizon,
        ctx: &mut Context<A>,
    ) -> Effect {
        self.busy = false;
        if let Some(closing) = &mut self.closing {
            for waiting in closing.drain(..) {
                // The caller may have stopped waiting.
                let _ = waiting.send(());
            }
            return Effect::Halted;
        }
        // An engine that reports its position may still fail the next call, so only that call ends an error.
        let keeps_error = matches!(&step, Ok(Step::Located(position)) if self.has_work_for(position));
        let mut effect = Effect::Advanced;
        match step {
            Ok(Step::Located(position)) => {
                if !self.has_error {
                    info!(height = position.height.0, root = %position.root, "the engine's state matches the chain");
                }
                self.final_height = position.final_height;
                self.set_position(position.height, position.root, horizon);
                self.report_to_keeper(Occasion::Located, horizon);
            }
            Ok(Step::Executed(executed)) => {
                trace!(height = executed.height.0, root = %executed.root, "block executed");
                self.metrics.executed.inc();
                self.log_replay(executed.height);
                self.set_position(executed.height, executed.root, horizon);
            }
            Ok(Step::Repeated { executed, final_height }) => {
                self.final_height = final_height;
                self.set_position(executed.height, executed.root, horizon);
            }
            Ok(Step::Final(height)) => {
                debug!(height = height.0, "final");
                self.final_height = height;
                self.metrics.final_height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
                if self.retention.keep_blocks.is_some() {
                    self.report_to_keeper(Occasion::Final, horizon);
                }
            }
            Ok(Step::Rechecked) => {}
            Ok(Step::Snapshot(outcome)) => match self.end_snapshot_step(outcome, ctx) {
                ControlFlow::Break(position) => {
                    self.final_height = position.final_height;
                    self.set_position(position.height, position.root, horizon);
                    effect = Effect::Imported;
                }
                // A reported error stays in effect, because only a complete import removes its cause.
                ControlFlow::Continue(effect) => return effect,
            },
            Err(error) => {
                self.report_error(&error);
                self.retry_later(ctx);
                return Effect::Halted;
            }
        }
        if !keeps_error {
            self.clear_error();
        }
        effect
    }

    /// Returns whether the next step follows at once on a step with this effect.
    pub(crate) const fn continues_after(&self, effect: Effect) -> bool {
        match effect {
            Effect::Halted => false,
            Effect::Advanced | Effect::Imported => true,
            Effect::Importing | Effect::Untrusted | Effect::Stuck | Effect::Abandoned { .. } => {
                self.retry.is_none()
            }
        }
    }

    /// Returns whether an engine at this position has a block to execute or to finalize.
    fn has_work_for(&self, position: &EnginePosition) -> bool {
        let included = self.reader.da_progress().included;
        position.height < self.reader.tip().height || position.final_height < included.min(position.height)
    }

    fn retry_later<A: Drives>(&mut self, ctx: &mut Context<A>) {
        let retry = Timer::start(ctx, self.config.retry_after, |actor: &mut A, ctx| {
            actor.driver().retry = None;
            actor.begin_step(ctx);
            // A member's reopened store may have lost the block that failed. Only a step ends the error, and until
            // then no new block starts one.
            let driver = actor.driver();
            if driver.has_error && !driver.busy && driver.writer.is_none() {
                actor.begin_recheck(ctx);
            }
        });
        if let Some(before) = self.retry.replace(retry) {
            before.cancel(ctx);
        }
    }

    /// Does the periodic work, and returns whether the position of an idle engine must be rechecked.
    ///
    /// The engine may have restarted and lost its last executions, or it may have recovered from a failure.
    /// An idle node makes no other engine call that can detect these events.
    pub(crate) fn review<A: Drives>(&mut self, horizon: Horizon, ctx: &mut Context<A>) -> bool {
        if !self.is_closing() {
            self.review_import(horizon, ctx);
            self.report_to_keeper(Occasion::Interval, horizon);
        }
        std::mem::replace(&mut self.idle, true) && !self.has_error
    }

    pub(crate) fn set_position(&mut self, height: Height, root: StateRoot, horizon: Horizon) {
        self.metrics.height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
        self.position = Some((height, root.clone()));
        if horizon.should_notify(height) {
            self.notify(height, &root);
        }
    }

    pub(crate) fn notify(&mut self, height: Height, root: &StateRoot) {
        self.notified_height = height;
        for link in &self.links.followed {
            link.do_send(ExecutionFollowed { height, root: root.clone() });
        }
    }

    /// Notifies subscribers of the executed height, if a catch-up has skipped it.
    pub(crate) fn flush_notifications(&mut self) {
        if let Some((height, root)) = self.position.clone()
            && height != self.notified_height
        {
            self.notify(height, &root);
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

    pub(crate) fn report_to_keeper(&self, occasion: Occasion, horizon: Horizon) {
        let state = SyncState {
            executed: self.executed_height(),
            highest: horizon.highest,
            has_error: self.has_error,
            is_busy: self.busy,
            importing: self.snapshot.importing(),
            import: self.snapshot.view(),
            missing: self.missing_source(),
        };
        self.links.keeper.do_send(SyncReport(occasion, state));
    }

    /// Handles an event of the keeper, and returns whether a step that waits for its retry can start now.
    pub(crate) fn on_backfill<A: Drives>(&mut self, event: BackfillEvent, ctx: &mut Context<A>) -> bool {
        match event {
            BackfillEvent::Supply(supply) => self.supply = supply,
            BackfillEvent::Complete => {
                if let Some(retry) = self.retry.take() {
                    retry.cancel(ctx);
                    return true;
                }
            }
            BackfillEvent::Corrupt(error) => {
                let height = self.executed_height().unwrap_or_default().next();
                self.has_error = true;
                self.links.trouble.do_send(ExecutionTrouble {
                    height,
                    trouble: Some(error),
                    integrity: true,
                });
            }
        }
        false
    }

    /// Starts no further step, and stops the keeper. The future ends with the running step.
    pub(crate) fn close(&mut self) -> ResponseFuture<()> {
        self.report_to_keeper(Occasion::Shutdown, Horizon::default());
        let closing = self.closing.get_or_insert_default();
        // A download may wait for a slow source, and writes nothing to the store.
        if !self.busy || self.snapshot.is_downloading() {
            return Box::pin(std::future::ready(()));
        }
        let (ended, end) = oneshot::channel();
        closing.push(ended);
        Box::pin(async move {
            // A dropped sender means that the actor has already stopped.
            let _ = end.await;
        })
    }
}
