//! The engine actor executes committed blocks, one call at a time.
//!
//! An `Execution` adapter does the work; there is one for each kind of engine. The actor queues the requests
//! in `handlers.rs` and replies to a repeated `ExecuteBlock` from a cache. It sends `BlockExecuted` after
//! each block and `EngineHealthChanged` when the engine fails or recovers.
//!
//! The actor never cancels a call, because the engine's state would be undefined afterwards. While a call is
//! past its timeout, the actor refuses all other requests so that no backlog builds up.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Recipient, ResponseFuture, WrapFuture, dev::SendError,
};
use baton_messages::engine::{
    BlockExecuted, EngineError, EngineHealthChanged, EnginePosition, Executed, TxResult,
};
use baton_messages::hint::ShareHint;
use baton_messages::history::EngineHistory;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::pace::{self, StepTimed};
use baton_messages::types::Height;
pub use baton_ports::engine::{
    Activity, Execution, ImportProgress, ImportStep, Importer, Metrics, Sharing, Working, import_records, kv,
};
use futures::future::LocalBoxFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

mod executing;
mod exporting;
mod handlers;
mod health;
mod hints;
mod history;
mod importing;
mod pruning;
mod result_cache;
#[cfg(test)]
mod tests;

use health::Health;
use hints::Hints;
use importing::{IMPORT, Importing};
use result_cache::ResultCache;

use crate::support::patience::Patience;
pub use crate::support::snapshot_plan::SnapshotPlan;
use crate::support::timer::Timer;

/// Name of the call that submits clients' transactions. Such calls have a lower priority than the node's own
/// requests.
const SUBMIT: &str = "submit_txs";

/// Name of a call that is no evidence of the engine's health, because adapters may reply without the engine.
const NEXT_PROPOSER: &str = "next_proposer";

/// Settings of the engine actor.
#[derive(Clone, Debug)]
pub struct Config {
    /// Time without a sign of work after which a running call is considered hung. The engine is unhealthy until
    /// that call returns.
    pub call_timeout: Duration,
    /// Maximum number of queued requests; further requests are refused. Client submissions may fill only half
    /// of the queue, so that clients cannot block the node's own requests.
    pub max_waiting: usize,
    /// Number of recent blocks whose results are cached for repeated requests.
    pub results_kept: usize,
    /// Whether the leader shares the blocks that its engine builds. If set, the actor calls
    /// `Execution::execute_shared`.
    pub hints: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { call_timeout: Duration::from_secs(10), max_waiting: 1024, results_kept: 16, hints: false }
    }
}

/// The engine actor's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Notified of each executed block.
    pub executed: Vec<Recipient<BlockExecuted>>,
    /// Notified when the engine becomes unhealthy and when it recovers.
    pub health: Recipient<EngineHealthChanged>,
    /// Sends built blocks to the other members. `None` on a single node or if `Config::hints` is off.
    pub hints: Option<Recipient<ShareHint>>,
    /// Receives the time of each block. `None` outside a cluster.
    pub timed: Option<Recipient<StepTimed>>,
}

pub struct Engine {
    config: Config,
    links: Links,
    metrics: Metrics,
    /// The adapter. `None` while a running call owns it.
    execution: Option<Box<dyn Execution>>,
    waiting: VecDeque<Job>,
    running: Option<Running>,
    record: ResultCache,
    hints: Hints,
    /// Read access to the adapter's history, which does not wait for a running call.
    history: Option<Arc<dyn EngineHistory>>,
    health: Health,
    patience: Patience,
    /// The part of the last build that followers repeat, until its block is executed.
    built_in: Duration,
    /// Number of calls begun.
    calls: u64,
    /// Snapshot settings. `None` if this node has no snapshots.
    snapshots: Option<SnapshotPlan>,
    /// `Some` while a background task completes a state snapshot whose data is already written (see
    /// `exporting.rs`). Holds the height of the latest final block.
    completing: Option<Height>,
    /// The time of the last snapshot that the schedule did not ask for.
    unscheduled_snapshot: Option<Instant>,
    /// The snapshot import in progress, if any.
    importing: Importing,
    /// `Some` while the history is being pruned.
    pruning: Option<pruning::Pruning>,
    /// Set by `Shutdown`. The node closes the store next.
    is_stopped: bool,
}

/// The name of the call that builds a block.
const BUILD: &str = "build_block";

/// A queued request.
struct Job {
    name: &'static str,
    run: Run,
    /// Drops the reply sender, so that the caller receives `Unavailable`.
    abandon: Box<dyn FnOnce()>,
}

/// Starts a job when it reaches the front of the queue.
type Run = Box<dyn FnOnce(&mut Engine, Box<dyn Execution>) -> Step>;

/// The outcome of starting a job.
enum Step {
    /// The reply came from the cache. The adapter is handed back unused.
    Answered(Box<dyn Execution>),
    /// A call to the engine, which yields the adapter when it ends.
    Call(LocalBoxFuture<'static, (Box<dyn Execution>, Finish)>),
}

/// Applies the result of a call to the actor. The call's future has no access to the actor's state.
type Finish = Box<dyn FnOnce(&mut Engine, &mut Context<Engine>)>;

struct Running {
    name: &'static str,
    abandon: Option<Box<dyn FnOnce()>>,
    limit: Timer,
}

type Answer<T> = Result<T, EngineError>;

/// A reply sender, shared between a job's `run` and `abandon` closures.
struct Reply<T>(Rc<RefCell<Option<oneshot::Sender<Answer<T>>>>>);

impl<T> Clone for Reply<T> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<T> Reply<T> {
    fn new(sender: oneshot::Sender<Answer<T>>) -> Self {
        Self(Rc::new(RefCell::new(Some(sender))))
    }

    fn send(&self, answer: Answer<T>) {
        if let Some(sender) = self.0.borrow_mut().take() {
            // The caller may have timed out. The actor still records the call's effect, so the caller can
            // safely retry.
            sender.send(answer).ok();
        }
    }
}

impl Engine {
    /// Creates the actor. Start it on its own arbiter, because engine calls may block the thread.
    ///
    /// Without `snapshots`, the actor neither exports nor imports one.
    #[must_use]
    pub fn new(
        execution: Box<dyn Execution>,
        config: Config,
        links: Links,
        metrics: Metrics,
        patience: Patience,
        snapshots: Option<SnapshotPlan>,
    ) -> Self {
        let record = ResultCache::new(config.results_kept);
        Self {
            config,
            links,
            metrics,
            history: execution.history(),
            execution: Some(execution),
            waiting: VecDeque::new(),
            running: None,
            record,
            hints: Hints::default(),
            health: Health::default(),
            patience,
            built_in: Duration::ZERO,
            calls: 0,
            snapshots,
            completing: None,
            unscheduled_snapshot: None,
            importing: Importing::default(),
            pruning: None,
            is_stopped: false,
        }
    }

    /// Queues a call and returns a future of its result.
    ///
    /// When the call reaches the front of the queue, `lookup` may supply a cached result. Otherwise `call`
    /// runs, and `end` applies its result to the actor.
    fn queue_call<T: 'static, F>(
        &mut self,
        ctx: &mut Context<Self>,
        name: &'static str,
        lookup: impl FnOnce(&mut Self) -> Option<Answer<T>> + 'static,
        call: impl FnOnce(Box<dyn Execution>) -> F + 'static,
        end: impl FnOnce(&mut Self, &mut Context<Self>, &Answer<T>) + 'static,
    ) -> ResponseFuture<Answer<T>>
    where
        F: Future<Output = (Box<dyn Execution>, Answer<T>)> + 'static,
    {
        if let Some(reason) = self.refusal(name) {
            self.metrics.refused.inc();
            return Box::pin(async move { Err(EngineError::Unavailable(reason)) });
        }
        let (sender, receiver) = oneshot::channel();
        let reply = Reply::new(sender);
        let dropped = reply.clone();
        self.waiting.push_back(Job {
            name,
            abandon: Box::new(move || drop(dropped.0.borrow_mut().take())),
            run: Box::new(move |this, execution| {
                if let Some(answer) = lookup(this) {
                    reply.send(answer);
                    return Step::Answered(execution);
                }
                let began = Instant::now();
                let future = call(execution);
                Step::Call(Box::pin(async move {
                    let (execution, answer) = future.await;
                    let finish: Finish = Box::new(move |this, ctx| {
                        if name != NEXT_PROPOSER || this.health.hung().is_some() {
                            this.health.record_reply(answer.as_ref().err());
                        }
                        if name == BUILD {
                            this.built_in = began.elapsed();
                        }
                        end(this, ctx, &answer);
                        reply.send(answer);
                    });
                    (execution, finish)
                }))
            }),
        });
        self.begin_calls(ctx);
        let limit = self.config.call_timeout;
        Box::pin(async move {
            receiver.await.unwrap_or_else(|_| {
                Err(EngineError::Unavailable(format!("no response within {limit:?}; try again")))
            })
        })
    }

    /// Returns the reason for refusing a new request, or `None` if the request can be queued.
    fn refusal(&self, name: &str) -> Option<String> {
        if self.is_stopped {
            return Some("this node is stopping".to_owned());
        }
        if let Some(reason) = self.health.hung() {
            return Some(reason.to_owned());
        }
        if name != IMPORT && self.importing.is_replacing() {
            return Some("a snapshot is replacing its state".to_owned());
        }
        let waiting = self.waiting.len();
        let places = self.config.max_waiting / if name == SUBMIT { 2 } else { 1 };
        (waiting >= places).then(|| busy(waiting))
    }

    /// Starts the next queued call, unless a call is running.
    fn begin_calls(&mut self, ctx: &mut Context<Self>) {
        while let Some(execution) = self.execution.take() {
            // The node's own requests take priority over client submissions.
            let own = self.waiting.iter().position(|job| job.name != SUBMIT).unwrap_or(0);
            let Some(job) = self.waiting.remove(own) else {
                self.execution = Some(execution);
                break;
            };
            match (job.run)(self, execution) {
                Step::Answered(execution) => self.execution = Some(execution),
                Step::Call(future) => {
                    self.calls += 1;
                    let allowance =
                        if job.name == IMPORT { self.importing.allowance() } else { Duration::ZERO };
                    let limit = Timer::start(ctx, self.config.call_timeout + allowance, Self::time_out);
                    self.running = Some(Running { name: job.name, abandon: Some(job.abandon), limit });
                    ctx.spawn(future.into_actor(self).map(Self::end_call));
                }
            }
        }
        self.metrics.waiting.set(i64::try_from(self.waiting.len()).unwrap_or(i64::MAX));
    }

    fn end_call(done: (Box<dyn Execution>, Finish), this: &mut Self, ctx: &mut Context<Self>) {
        let (execution, finish) = done;
        this.execution = Some(execution);
        if let Some(running) = this.running.take() {
            running.limit.cancel(ctx);
        }
        // During shutdown, a call may fail just because the store was closed. Ignore its result.
        if this.is_stopped {
            return;
        }
        finish(this, ctx);
        this.report_health();
        this.begin_calls(ctx);
    }

    /// Gives the running call more time if the engine has been working.
    fn time_out(&mut self, ctx: &mut Context<Self>) {
        let patience = self.patience.clone();
        let limit = self.config.call_timeout;
        let call = self.calls;
        let left = async move { patience.left_of(limit).await };
        ctx.spawn(left.into_actor(self).map(move |left, this, ctx| {
            if this.calls != call {
                return;
            }
            match (&mut this.running, left) {
                (Some(running), Some(left)) => running.limit = Timer::start(ctx, left, Self::time_out),
                (Some(_), None) => this.hang(),
                (None, _) => {}
            }
        }));
    }

    /// Fails the running request and all queued ones, and marks the engine as hung.
    fn hang(&mut self) {
        if planted(Mutation::HangingEngineIsWell) {
            return;
        }
        if self.is_stopped {
            return;
        }
        let Some(running) = &mut self.running else { return };
        self.health.record_timeout(running.name, self.config.call_timeout);
        if let Some(abandon) = running.abandon.take() {
            abandon();
        }
        let refused = self.waiting.len() as u64 + 1;
        // Dropping a job drops its reply sender.
        self.waiting.clear();
        self.metrics.waiting.set(0);
        self.metrics.refused.inc_by(refused);
        self.report_health();
    }

    fn report_health(&mut self) {
        let Some(reason) = self.health.changed() else { return };
        match &reason {
            Some(reason) => error!("{reason}"),
            None => info!("the engine responds again"),
        }
        self.metrics.healthy.set(i64::from(reason.is_none()));
        // Use `do_send`, because it delivers the reports in order even if the mailbox is full. It ignores the
        // mailbox limit, which is safe because reports are rare.
        self.links.health.do_send(EngineHealthChanged { trouble: reason });
    }

    fn end_execute(&mut self, ctx: &mut Context<Self>, began: Instant, answer: &Answer<Executed>) {
        let executed = match answer {
            Ok(executed) => executed,
            Err(error @ (EngineError::Poison { .. } | EngineError::Corrupt(_))) => {
                return error!(%error, "execution failed: manual intervention required");
            }
            Err(error) => {
                if let EngineError::NotNext { at, .. } = error {
                    self.record.keep_to(*at);
                }
                return warn!(%error, "execution failed");
            }
        };
        self.health.executed();
        // An engine that executes while it builds only stores the result here.
        pace::Step::Engine
            .report(began.elapsed().max(std::mem::take(&mut self.built_in)), self.links.timed.as_ref());
        self.metrics.duration.observe(began.elapsed().as_secs_f64());
        self.set_height_gauge(executed.height);
        self.metrics.blocks.inc();
        let skipped = executed.results.iter().filter(|result| matches!(result, TxResult::Skipped(_))).count();
        self.metrics.skipped.inc_by(skipped as u64);
        self.metrics.applied.inc_by((executed.results.len() - skipped) as u64);
        let height = executed.height.0;
        let txs = executed.results.len();
        debug!(height, txs, root = %executed.root, "executed a block");
        self.record.push(executed.clone());
        self.snapshot_if_due(executed.height);
        for link in &self.links.executed {
            match link.try_send(BlockExecuted(executed.clone())) {
                Ok(()) => {}
                Err(SendError::Full(executed)) => {
                    let delivery = link.send(executed).timeout(self.config.call_timeout);
                    ctx.spawn(delivery.into_actor(self).map(|delivery, this, _| {
                        if let Err(error) = delivery {
                            this.metrics.lost.inc();
                            warn!(%error, "failed to notify an actor of an executed block");
                        }
                    }));
                }
                Err(SendError::Closed(_)) => {
                    self.metrics.lost.inc();
                    debug!("no actor to notify of an executed block: the node is stopping");
                }
            }
        }
    }

    /// Drops the cached results of blocks above the engine's last executed block.
    ///
    /// A restarted engine may have lost its last blocks and must execute them again. A cached result would
    /// prevent that execution.
    fn end_position(&mut self, answer: &Answer<EnginePosition>) {
        if let Ok(position) = answer {
            self.record.keep_to(position.height);
            self.set_height_gauge(position.height);
        }
    }

    /// Updates the height gauge. The actor also calls this method when the engine reports its position. The
    /// gauge is thus correct after a restart, even before a block is executed.
    fn set_height_gauge(&self, height: Height) {
        self.metrics.height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
    }

    fn end_rollback(&mut self, answer: &Answer<EnginePosition>) {
        // A failed rollback may have reverted some blocks, so it also invalidates the cache.
        match answer {
            Ok(position) => {
                self.health.rolled_back();
                self.hints.discard_above(position.height);
                self.record.keep_to(position.height);
                self.set_height_gauge(position.height);
                info!(height = position.height.0, root = %position.root, "rolled back the engine");
            }
            Err(error) => {
                self.record.clear();
                warn!(%error, "failed to roll back the engine");
            }
        }
    }
}

/// Formats the reason for refusing a request when the queue is full.
fn busy(waiting: usize) -> String {
    format!("{waiting} requests are waiting for it")
}

impl Actor for Engine {
    type Context = Context<Self>;
}
