//! The engine executes committed blocks, one call at a time.
//!
//! One `Execution` adapter per kind of engine does the work; this actor keeps the calls in
//! order, gives the recorded answer when a block is asked for again, and tells when the
//! engine stops answering. It never cancels a call: what an engine does after a cancelled
//! one is anybody's guess. While a call hangs, everything else is refused, so nothing piles up.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Recipient, ResponseFuture, WrapFuture, dev::SendError,
};
use async_trait::async_trait;
use baton_messages::chain::Block;
use baton_messages::engine::{
    BlockExecuted, EngineError, EngineHealthChanged, EnginePosition, Executed, ExecutionInfo, FilterStatus,
    FilterTxs, InitChain, PendingTxs, TxResult,
};
use baton_messages::hint::ShareHint;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sequencer::{Receipt, SubmitError};
use baton_messages::types::{Height, StateRoot, Tx};
use baton_storage::StateExport;
use baton_storage::backend::Backend;
use futures::future::LocalBoxFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

mod executing;
mod exporting;
mod handlers;
mod health;
mod hints;
mod importing;
pub mod kv;
mod metrics;
mod record;
#[cfg(test)]
mod tests;

pub use exporting::SnapshotPlan;
pub use health::HANGS;
use health::Health;
use hints::Hints;
pub use hints::Sharing;
use importing::{IMPORT, Importing};
pub use importing::{ImportProgress, ImportStep, Importer, import_records};
pub use metrics::Metrics;
use record::Record;

use crate::timer::Timer;

/// What an engine does, one adapter per kind.
///
/// The actor calls one method at a time and waits for it to return. A method must return at
/// some point: an adapter that talks to another process puts a limit on each exchange. Errors
/// have the meaning of `EngineError`; in particular `Poison` only for what would fail on
/// every member, always (P10), and `Unavailable` for everything that may pass.
#[async_trait(?Send)]
pub trait Execution: 'static {
    /// Prepares the state before the first block. Idempotent; returns the root before the
    /// first block, also when blocks have been executed since.
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError>;

    /// Lists transactions of the engine's own pool, without those that are said to be in the chain. Consumes nothing.
    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError>;

    /// Classifies transactions for the next block, one status for each.
    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError>;

    /// Executes the block that follows the last executed one. For the last executed block
    /// itself it returns the same height, hash and root, with or without results.
    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError>;

    /// As `execute_block`, for engines that verify a built block faster than they build one: see [`Sharing`]. Called in its
    /// place where [`Config::hints`] is set.
    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        let _ = sharing;
        self.execute_block(block).await
    }

    /// Marks a height as final. Idempotent; a lower height than before changes nothing.
    async fn set_final(&mut self, height: Height) -> Result<(), EngineError>;

    /// Limits the engine puts on blocks.
    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError>;

    /// How far the engine is.
    async fn position(&mut self) -> Result<EnginePosition, EngineError>;

    /// Goes back to the state after a height.
    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError>;

    /// Forgets what is only needed to go back below a height.
    async fn prune(&mut self, height: Height) -> Result<(), EngineError>;

    /// Takes transactions into the engine's own pool, in memory: a crash loses them. Only
    /// engines with such a pool do.
    async fn submit_txs(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        let _ = txs;
        Err(SubmitError::NotReady("this engine has no pool: submit transactions to the sequencer".into()))
    }

    /// Says what of the store is the state after the last executed block, for a snapshot. By default everything in
    /// the families `KvState`, `KvTree`, `KvUndo` and `KvMeta`: right for an engine that keeps all of its state there.
    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        Ok(StateExport::everything())
    }

    /// Takes a part of a snapshot into `store`: four families like the engine's own, empty at first. They take the
    /// place of the engine's when the root is right; its `generation` is another one then.
    ///
    /// By default records are written as they are, and the root is compared only after that, with the one of
    /// `position`. An engine that computes the root here never gives up a good state for a wrong one. `Corrupt` means
    /// that the snapshot is wrong.
    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        import_records(store, step)
    }
}

/// The request of clients, by its name in metrics.
const SUBMIT: &str = "submit_txs";

/// What can be set.
#[derive(Clone, Debug)]
pub struct Config {
    /// A call that takes longer hangs: the engine counts as unhealthy until it returns.
    pub call_timeout: Duration,
    /// Most requests that wait for their turn; more are refused. Clients' transactions get half of the places: the
    /// node's own requests are few, and no client keeps it from making blocks.
    pub max_waiting: usize,
    /// Results of so many of the last blocks stay in memory, for who asks again.
    pub results_kept: usize,
    /// Members share what the leader's engine builds: `Execution::execute_shared` is called.
    pub hints: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { call_timeout: Duration::from_secs(10), max_waiting: 1024, results_kept: 16, hints: false }
    }
}

/// Everything the engine says, and to whom.
#[derive(Clone, Debug)]
pub struct Links {
    /// Learn of each executed block.
    pub executed: Vec<Recipient<BlockExecuted>>,
    /// Learns when the engine stops answering, and when it answers again.
    pub health: Recipient<EngineHealthChanged>,
    /// Sends what the engine builds to the other members; `None` where there are none, or where `Config::hints` is off.
    pub hints: Option<Recipient<ShareHint>>,
}

pub struct Engine {
    config: Config,
    links: Links,
    metrics: Metrics,
    /// Away while a call runs.
    execution: Option<Box<dyn Execution>>,
    waiting: VecDeque<Job>,
    running: Option<Running>,
    record: Record,
    hints: Hints,
    health: Health,
    /// How snapshots are taken; `None`: this node has none.
    snapshots: Option<SnapshotPlan>,
    /// While a snapshot is being completed: the last final height.
    completing: Option<Height>,
    /// A snapshot that becomes the engine's state.
    importing: Importing,
    /// The node is stopping, and closes the store next.
    is_stopped: bool,
}

/// One call, from request to reply.
struct Job {
    name: &'static str,
    run: Run,
    /// Drops the sender of the reply: who asked is answered "unavailable".
    abandon: Box<dyn FnOnce()>,
}

/// Takes its turn.
type Run = Box<dyn FnOnce(&mut Engine, Box<dyn Execution>) -> Step>;

/// What a job does in its turn.
enum Step {
    /// It was answered from memory.
    Answered(Box<dyn Execution>),
    /// The engine has to be asked.
    Call(LocalBoxFuture<'static, (Box<dyn Execution>, Finish)>),
}

/// Takes over the result of a call: state changes here, not in the future.
type Finish = Box<dyn FnOnce(&mut Engine, &mut Context<Engine>)>;

struct Running {
    name: &'static str,
    abandon: Option<Box<dyn FnOnce()>>,
    limit: Timer,
}

type Answer<T> = Result<T, EngineError>;

/// The sender of a reply, shared by the job and by whoever has to drop it.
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
            // The caller may have given up: the effect is recorded, asking again is safe.
            sender.send(answer).ok();
        }
    }
}

impl Engine {
    /// Puts the actor together; `start` it where blocking it does no harm (an arbiter of its own).
    #[must_use]
    pub fn new(execution: Box<dyn Execution>, config: Config, links: Links, metrics: Metrics) -> Self {
        let record = Record::new(config.results_kept);
        Self {
            config,
            links,
            metrics,
            execution: Some(execution),
            waiting: VecDeque::new(),
            running: None,
            record,
            hints: Hints::default(),
            health: Health::default(),
            snapshots: None,
            completing: None,
            importing: Importing::default(),
            is_stopped: false,
        }
    }

    /// Queues a call and returns the future of its answer.
    ///
    /// `lookup` may answer from memory when its turn comes; `end` takes the result over.
    fn ask<T: 'static, F>(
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
                let future = call(execution);
                Step::Call(Box::pin(async move {
                    let (execution, answer) = future.await;
                    let finish: Finish = Box::new(move |this, ctx| {
                        this.health.answered(answer.as_ref().err());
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

    /// Why a new request is not taken, when it is not.
    fn refusal(&self, name: &str) -> Option<String> {
        if self.is_stopped {
            return Some("this node is stopping".to_owned());
        }
        if let Some(trouble) = self.health.hung() {
            return Some(trouble.to_owned());
        }
        if name != IMPORT && self.importing.is_replacing() {
            return Some("a snapshot is replacing its state".to_owned());
        }
        let waiting = self.waiting.len();
        let places = self.config.max_waiting / if name == SUBMIT { 2 } else { 1 };
        (waiting >= places).then(|| busy(waiting))
    }

    /// Starts the next call, if none runs.
    fn begin_calls(&mut self, ctx: &mut Context<Self>) {
        while let Some(execution) = self.execution.take() {
            // What clients submit waits for the node's own requests.
            let own = self.waiting.iter().position(|job| job.name != SUBMIT).unwrap_or(0);
            let Some(job) = self.waiting.remove(own) else {
                self.execution = Some(execution);
                break;
            };
            match (job.run)(self, execution) {
                Step::Answered(execution) => self.execution = Some(execution),
                Step::Call(future) => {
                    let limit = Timer::start(ctx, self.config.call_timeout, Self::hang);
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
        // The call may have failed only because the store was closed meanwhile.
        if this.is_stopped {
            return;
        }
        finish(this, ctx);
        this.report_health();
        this.begin_calls(ctx);
    }

    /// The running call takes too long: everybody who waits is answered, nobody else may wait.
    fn hang(&mut self, _: &mut Context<Self>) {
        if planted(Mutation::HangingEngineIsWell) {
            return;
        }
        let Some(running) = self.running.as_mut().filter(|_| !self.is_stopped) else { return };
        self.health.hangs(running.name, self.config.call_timeout);
        if let Some(abandon) = running.abandon.take() {
            abandon();
        }
        let refused = self.waiting.len() as u64 + 1;
        // Dropping a job drops the sender of its reply.
        self.waiting.clear();
        self.metrics.waiting.set(0);
        self.metrics.refused.inc_by(refused);
        self.report_health();
    }

    fn report_health(&mut self) {
        let Some(trouble) = self.health.changed() else { return };
        match &trouble {
            Some(trouble) => error!("{trouble}"),
            None => info!("the engine responds again"),
        }
        self.metrics.healthy.set(i64::from(trouble.is_none()));
        // Reports stay in order and are few; `do_send` keeps both true with a full mailbox.
        self.links.health.do_send(EngineHealthChanged { trouble });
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
        self.metrics.duration.observe(began.elapsed().as_secs_f64());
        self.show(executed.height);
        self.metrics.blocks.inc();
        let skipped = executed.results.iter().filter(|result| matches!(result, TxResult::Skipped(_))).count();
        self.metrics.skipped.inc_by(skipped as u64);
        self.metrics.applied.inc_by((executed.results.len() - skipped) as u64);
        let (height, txs) = (executed.height.0, executed.results.len());
        debug!(height, txs, root = %executed.root, "executed a block");
        self.record.push(executed.clone());
        self.snapshot_if_due(executed.height);
        for link in &self.links.executed {
            match link.try_send(BlockExecuted(executed.clone())) {
                Ok(()) => {}
                Err(SendError::Full(executed)) => {
                    let told = link.send(executed).timeout(self.config.call_timeout);
                    ctx.spawn(told.into_actor(self).map(|told, this, _| {
                        if let Err(error) = told {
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

    /// An engine that was restarted may have lost its last executions: what it does not have is
    /// not answered from memory either, or it would never be replayed.
    fn end_position(&mut self, answer: &Answer<EnginePosition>) {
        if let Ok(position) = answer {
            self.record.keep_to(position.height);
            self.show(position.height);
        }
    }

    /// Also before the first block of a life: how far the engine is does not begin with zero.
    fn show(&self, height: Height) {
        self.metrics.height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
    }

    fn end_rollback(&mut self, answer: &Answer<EnginePosition>) {
        // Also after an error: a rollback may have gone part of the way.
        match answer {
            Ok(position) => {
                self.health.rolled_back();
                self.record.keep_to(position.height);
                self.show(position.height);
                info!(height = position.height.0, root = %position.root, "rolled back the engine");
            }
            Err(error) => {
                self.record.clear();
                warn!(%error, "failed to roll back the engine");
            }
        }
    }
}

/// Why requests are refused when so many wait.
fn busy(waiting: usize) -> String {
    format!("{waiting} requests are waiting for it")
}

impl Actor for Engine {
    type Context = Context<Self>;
}
