//! The read barrier delays a read until this node has everything that was committed before the read arrived.
//!
//! `AwaitFresh -> a round (GetReadIndex) -> the index is applied -> its block is executed -> reply`
//!
//! A read uses only a round that began after the read arrived. A lone read starts a round at once, and concurrent
//! reads share one (`pacing`). Failed rounds are repeated until the read times out. The node is then not ready,
//! and the barrier probes until the node has caught up.
//!
//! A read that passes also confirms this node's chain. Servers then answer for executed blocks without the barrier.

mod pacing;
mod waiters;

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, MessageResult, Recipient, ResponseActFuture,
    ResponseFuture, SpawnHandle, WrapFuture,
};
use baton_messages::engine::{BlockExecuted, GetPosition};
use baton_messages::raft::{Applied, LeadershipChanged};
use baton_messages::reads::{AwaitFresh, GetReadIndex, GetReadsView, ReadError, ReadMode, ReadsView, Stage};
use baton_messages::roots::RootDoubted;
use baton_messages::supervisor::Shutdown;
use baton_messages::syncer::ExecutionFollowed;
use baton_messages::tips::TipDoubted;
use baton_messages::types::{Height, LogIndex};
use baton_ports::barrier::Gate;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use self::pacing::Pacing;
use self::waiters::{Progress, Waiters};

/// Maximum number of concurrent rounds.
const MAX_ROUNDS: usize = 4;

/// Interval at which failed rounds are repeated and timeouts are checked, while reads are waiting.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Time that the waiting reads get to pass when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(250);

/// Settings of the read barrier.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// Time after which a waiting read fails.
    pub timeout: Duration,
    /// Maximum number of waiting reads.
    pub max_waiting: usize,
}

/// The barrier's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Runs a round.
    pub read_index: Recipient<GetReadIndex>,
    /// Returns the engine's position. `None` on a witness.
    pub position: Option<Recipient<GetPosition>>,
}

baton_ports::metrics! {
    /// Metrics of the read barrier.
    pub struct Metrics {
        prefix "reads" {
            pub wait: Histogram = Histogram::new(exponential_buckets(0.0001, 2.0, 16)) => "wait" in Seconds,
                "Time that a consistent read waited until this node had caught up";
            pub rounds: Counter => "rounds", "Requests for the cluster's commit index, each shared by the waiting reads";
            failures: Family<Failure, Counter> => "failures", "Consistent reads that were refused, by reason";
        }
    }
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct Failure {
    reason: &'static str,
}

impl Metrics {
    /// Returns the counter of reads that failed with this kind of error.
    #[must_use]
    pub fn failures(&self, error: &ReadError) -> Counter {
        self.failures.get_or_create(&Failure { reason: error.name() }).clone()
    }
}

/// The origin of a waiting read.
#[derive(Debug)]
enum Caller {
    Server(oneshot::Sender<Result<(), ReadError>>),
    /// The barrier itself, which checks whether the node has recovered.
    Probe,
}

/// The barrier's knowledge of the engine.
#[derive(Clone, Copy, Debug, Default)]
struct Execution {
    /// The store's generation for which `executed` holds. An engine may lose blocks when the generation changes.
    generation: u64,
    executed: Height,
    /// The height in the syncer's last notification.
    followed: Option<Height>,
    /// Whether a request for the engine's position is in flight.
    is_locating: bool,
}

/// The read barrier.
#[derive(Debug)]
pub struct Barrier {
    config: Config,
    links: Links,
    metrics: Metrics,
    gate: Gate,
    waiters: Waiters<Caller>,
    next_round: u64,
    /// The running rounds that began under the current leader.
    rounds: BTreeSet<u64>,
    pacing: Pacing,
    /// The timer of a delayed round, with its deadline.
    delayed: Option<(SpawnHandle, Instant)>,
    /// The error of the last round, which is reported to reads that time out without an index.
    round_error: ReadError,
    execution: Execution,
    read_error: Option<ReadError>,
    is_ticking: bool,
    /// Whether the node is stopping, so that no further round can succeed.
    is_stopped: bool,
    /// Whether the store may be outdated, whatever Raft reports.
    is_doubted: bool,
    /// Whether the engine's state may be wrong.
    is_root_doubted: bool,
    /// The time of the last event that withdrew the confirmation. Only a later read restores it.
    unconfirmed_at: Instant,
}

impl Barrier {
    /// Creates a barrier. Its handles must use a clone of `gate`.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, gate: Gate) -> Self {
        Self {
            config,
            links,
            metrics,
            waiters: Waiters::default(),
            next_round: 0,
            rounds: BTreeSet::new(),
            pacing: Pacing::default(),
            delayed: None,
            round_error: ReadError::NoLeader,
            execution: Execution { generation: gate.generation(), ..Execution::default() },
            gate,
            read_error: None,
            is_ticking: false,
            is_stopped: false,
            is_doubted: false,
            is_root_doubted: false,
            unconfirmed_at: Instant::now(),
        }
    }

    fn enqueue(&mut self, stage: Stage, caller: Caller, ctx: &mut Context<Self>) {
        self.waiters.push(stage, self.next_round, Instant::now(), caller);
        self.begin_round(ctx);
        if !std::mem::replace(&mut self.is_ticking, true) {
            ctx.run_later(RETRY_INTERVAL, Self::tick);
        }
    }

    /// Starts a round if a read needs one that is not running yet.
    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        if self.waiters.needed_round() <= self.rounds.last().copied() || self.rounds.len() >= MAX_ROUNDS {
            return;
        }
        let now = Instant::now();
        let delay = self.pacing.delay(now, self.rounds.len(), self.waiters.without_index());
        if !delay.is_zero() {
            return self.delay_round(now, delay, ctx);
        }
        self.cancel_delay(ctx);
        self.pacing.on_begin(now);
        let round = self.next_round;
        self.next_round += 1;
        self.rounds.insert(round);
        self.metrics.rounds.inc();
        let index = self.links.read_index.send(GetReadIndex).timeout(self.config.timeout);
        ctx.spawn(index.into_actor(self).map(move |index, this, ctx| {
            this.end_round(round, now, index.unwrap_or(Err(ReadError::RaftStopped)), ctx);
        }));
    }

    fn delay_round(&mut self, now: Instant, delay: Duration, ctx: &mut Context<Self>) {
        if self.delayed.is_some_and(|(_, deadline)| deadline <= now + delay) {
            return;
        }
        self.cancel_delay(ctx);
        let timer = ctx.run_later(delay, |this, ctx| {
            this.delayed = None;
            this.begin_round(ctx);
        });
        self.delayed = Some((timer, now + delay));
    }

    fn cancel_delay(&mut self, ctx: &mut Context<Self>) {
        if let Some((timer, _)) = self.delayed.take() {
            ctx.cancel_future(timer);
        }
    }

    fn end_round(
        &mut self,
        round: u64,
        began: Instant,
        index: Result<LogIndex, ReadError>,
        ctx: &mut Context<Self>,
    ) {
        self.rounds.remove(&round);
        match if self.is_doubted { Err(ReadError::TipNotConfirmed) } else { index } {
            Ok(index) => {
                self.round_error = ReadError::NoLeader;
                self.pacing.on_success(began, Instant::now(), self.waiters.without_index());
                self.waiters.on_round(round, index);
                self.release(ctx);
                self.begin_round(ctx);
            }
            // The next tick repeats the round.
            Err(error) => self.round_error = error,
        }
    }

    /// Makes reads of executed blocks pass the barrier too, until one succeeds.
    fn withdraw_confirmation(&mut self) {
        self.unconfirmed_at = Instant::now();
        self.gate.doubt_chain();
    }

    fn progress(&self) -> Progress {
        let reader = self.gate.reader();
        let is_located = self.execution.generation == self.gate.generation();
        // Read the index first, so that the tip covers it.
        let applied = reader.applied().map_or(LogIndex(0), |(index, _)| index);
        let executed = match &self.links.position {
            None => Height(u64::MAX),
            Some(_) if is_located => self.execution.executed,
            Some(_) => Height(0),
        };
        let is_alone = reader.is_only_member();
        self.gate.note_executed(executed);
        Progress { applied, tip: reader.tip().height, executed, is_alone }
    }

    /// Replies to the reads that this node has caught up with.
    fn release(&mut self, ctx: &mut Context<Self>) {
        if self.waiters.is_empty() || self.is_root_doubted {
            return;
        }
        self.begin_locating(ctx);
        let generation = self.gate.generation();
        for passed in self.waiters.take_passed(self.progress()) {
            if passed.stage == Stage::Executed {
                if passed.was_alone && !self.is_doubted {
                    self.gate.open(generation);
                }
                if passed.arrived > self.unconfirmed_at {
                    self.gate.confirm_chain(generation);
                }
                if self.read_error.take().is_some() {
                    info!("this node has caught up: serving reads again");
                }
            }
            if let Caller::Server(reply) = passed.caller {
                self.metrics.wait.observe(passed.arrived.elapsed().as_secs_f64());
                // The client may have left.
                let _ = reply.send(Ok(()));
            }
        }
    }

    /// Requests the engine's position if the store's generation has changed. The syncer sends no notification if
    /// the engine has lost nothing.
    fn begin_locating(&mut self, ctx: &mut Context<Self>) {
        let generation = self.gate.generation();
        let Some(link) = &self.links.position else { return };
        if self.execution.generation == generation || self.execution.is_locating {
            return;
        }
        self.execution.is_locating = true;
        let position = link.send(GetPosition).timeout(self.config.timeout);
        ctx.spawn(position.into_actor(self).map(move |position, this, ctx| {
            this.execution.is_locating = false;
            match position {
                Ok(Ok(position)) => {
                    this.execution.generation = generation;
                    this.execution.executed = position.height;
                    this.release(ctx);
                }
                Ok(Err(error)) => debug!(%error, "cannot read the height of the engine"),
                Err(error) => debug!(%error, "no reply from the engine"),
            }
        }));
    }

    /// Fails the reads that have timed out, and repeats failed rounds. It also notices a Raft snapshot, whose
    /// installation sends no `Applied`.
    fn tick(&mut self, ctx: &mut Context<Self>) {
        self.release(ctx);
        let now = Instant::now();
        let progress = self.progress();
        for (caller, obstacle) in self.waiters.take_expired(now, self.config.timeout, progress) {
            let obstacle = if self.is_root_doubted { Some(ReadError::RootDisputed) } else { obstacle };
            let error = obstacle.unwrap_or_else(|| self.round_error.clone());
            self.withdraw_confirmation();
            if self.read_error.replace(error.clone()).is_none() {
                warn!(%error, "a read timed out: this node is not ready until it has caught up");
            }
            if let Caller::Server(reply) = caller {
                self.metrics.failures(&error).inc();
                let _ = reply.send(Err(error));
            }
        }
        // A load balancer sends no reads to a node that is not ready, so recovery must not depend on them.
        if self.read_error.is_some() && !self.waiters.has(Stage::Executed) {
            self.waiters.push(Stage::Executed, self.next_round, now, Caller::Probe);
        }
        self.begin_round(ctx);
        self.is_ticking = !self.waiters.is_empty();
        if self.is_ticking {
            ctx.run_later(RETRY_INTERVAL, Self::tick);
        }
    }
}

impl Actor for Barrier {
    type Context = Context<Self>;
}

impl Handler<AwaitFresh> for Barrier {
    type Result = ResponseFuture<Result<(), ReadError>>;

    fn handle(&mut self, AwaitFresh(stage): AwaitFresh, ctx: &mut Context<Self>) -> Self::Result {
        if self.is_stopped || self.waiters.len() >= self.config.max_waiting {
            let error = if self.is_stopped { ReadError::RaftStopped } else { ReadError::TooMany };
            self.metrics.failures(&error).inc();
            return Box::pin(std::future::ready(Err(error)));
        }
        let (reply, replied) = oneshot::channel();
        self.enqueue(stage, Caller::Server(reply), ctx);
        Box::pin(async move { replied.await.unwrap_or(Err(ReadError::NoReply)) })
    }
}

impl Handler<Applied> for Barrier {
    type Result = ();

    fn handle(&mut self, _: Applied, ctx: &mut Context<Self>) {
        // After the cluster has shrunk again, this node must first catch up with what the others have shown.
        if !self.gate.reader().is_only_member() {
            self.gate.close();
        }
        self.release(ctx);
    }
}

impl Handler<BlockExecuted> for Barrier {
    type Result = ();

    fn handle(&mut self, BlockExecuted(executed): BlockExecuted, ctx: &mut Context<Self>) {
        self.execution.executed = executed.height;
        self.gate.note_executed(executed.height);
        self.release(ctx);
    }
}

impl Handler<ExecutionFollowed> for Barrier {
    type Result = ();

    fn handle(&mut self, ExecutionFollowed { height, .. }: ExecutionFollowed, ctx: &mut Context<Self>) {
        // The syncer may lag behind `BlockExecuted`. It repeats a height only after locating the engine anew,
        // which may have lost blocks.
        let is_relocated = self.execution.followed.replace(height) >= Some(height);
        if is_relocated && height < self.execution.executed {
            self.withdraw_confirmation();
            self.gate.close();
        }
        if is_relocated || height > self.execution.executed {
            self.execution.executed = height;
        }
        self.release(ctx);
    }
}

impl Handler<LeadershipChanged> for Barrier {
    type Result = ();

    /// Starts a new round without waiting for the running ones, which may wait for a leader that has vanished.
    fn handle(&mut self, _: LeadershipChanged, ctx: &mut Context<Self>) {
        self.rounds.clear();
        self.withdraw_confirmation();
        self.begin_round(ctx);
    }
}

impl Handler<TipDoubted> for Barrier {
    type Result = ();

    fn handle(&mut self, doubt: TipDoubted, _: &mut Context<Self>) {
        self.is_doubted = doubt.reason.is_some();
        if self.is_doubted {
            self.withdraw_confirmation();
            self.gate.close();
        }
    }
}

impl Handler<RootDoubted> for Barrier {
    type Result = ();

    fn handle(&mut self, RootDoubted(is_doubted): RootDoubted, _: &mut Context<Self>) {
        self.is_root_doubted = is_doubted;
        if is_doubted {
            self.withdraw_confirmation();
            self.gate.close();
        }
    }
}

impl Handler<Shutdown> for Barrier {
    type Result = ResponseActFuture<Self, ()>;

    /// Lets the waiting reads pass while Raft still runs, and refuses those that cannot.
    fn handle(&mut self, _: Shutdown, ctx: &mut Context<Self>) -> Self::Result {
        let (reply, passed) = oneshot::channel();
        if !self.waiters.is_empty() {
            // This read passes after all earlier ones.
            self.enqueue(Stage::Executed, Caller::Server(reply), ctx);
        }
        Box::pin(tokio::time::timeout(DRAIN_TIMEOUT, passed).into_actor(self).map(|_, this, _| {
            this.is_stopped = true;
            this.withdraw_confirmation();
            this.read_error = None;
            for (caller, _) in this.waiters.take_expired(Instant::now(), Duration::ZERO, this.progress()) {
                if let Caller::Server(reply) = caller {
                    let _ = reply.send(Err(ReadError::RaftStopped));
                }
            }
        }))
    }
}

impl Handler<GetReadsView> for Barrier {
    type Result = MessageResult<GetReadsView>;

    fn handle(&mut self, _: GetReadsView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(ReadsView { mode: ReadMode::Consistent, trouble: self.read_error.clone() })
    }
}
