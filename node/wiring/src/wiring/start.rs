//! Builds the parts that every kind of node has: the engine actor, the peer-to-peer actor, and the links of the keeper
//! and of the engine's driver.

use actix::{Actor, Addr, Context, Recipient};
use actix_rt::{Arbiter, ArbiterHandle};
use baton_actors::execution::driver::{self, snapshots};
use baton_actors::execution::engine::{self, Activity, Engine, Execution, SnapshotPlan};
use baton_actors::execution::slow_block_monitor::SlowBlockMonitor;
use baton_actors::following::follower::runner::Runner;
use baton_actors::following::p2p::{self, P2p};
use baton_actors::retention::history::{self, History};
use baton_actors::retention::keeping::{HoldSources, PruningLinks};
use baton_actors::support::patience::Patience;
use baton_messages::engine::EngineWorked;
use baton_messages::keeper::SyncReport;
use baton_messages::pace::StepTimed;
use baton_messages::snapshot::{FetchChunk, FindSnapshots};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::tips::HeaderSeen;
use baton_ports::world::World;
use baton_storage::Store;

use super::{EnginePorts, Make, StatePorts, Threads, port};
use crate::witness::Absent;

/// Mailbox capacity of the long-lived actors. The actors limit their queued work themselves, and do not rely
/// on this capacity.
const MAILBOX: usize = 1024;

/// The dependencies from which every kind of node builds its actors.
pub(super) struct Builder {
    pub(super) world: World,
    pub(super) store: Store,
    pub(super) threads: Threads,
    pub(super) snapshots: Option<SnapshotPlan>,
    pub(super) history: Addr<History>,
    /// The supervisor, on a member.
    pub(super) worked: Option<Recipient<EngineWorked>>,
    /// The supervisor, on a member.
    pub(super) timed: Option<Recipient<StepTimed>>,
    /// The tip verifier, on a member.
    pub(super) forks: Option<Recipient<HeaderSeen>>,
    /// Whether the node is a restored sequencer that has not taken over yet.
    pub(super) is_restore: bool,
}

impl Builder {
    /// Starts the engine actor and its monitor. Without `execution`, starts a stub that refuses all requests.
    pub(super) fn start_engine(
        &self,
        execution: Option<Make<Box<dyn Execution>>>,
        config: engine::Config,
        links: engine::Links,
        metrics: engine::Metrics,
    ) -> StartedEngine {
        let Some(execution) = execution else {
            return StartedEngine::substitute(EnginePorts::of(&Absent.start()));
        };
        let (plan, activity) = (self.snapshots.clone(), Activity::default());
        let patience =
            Patience::new(port(&SlowBlockMonitor::new(activity.clone(), self.worked.clone()).start()));
        let own_patience = patience.clone();
        let thread = new_thread(self.threads);
        let engine = start_on(thread.as_ref(), move || {
            let mut execution = execution();
            execution.report_activity(activity);
            Engine::new(execution, config, links, metrics, own_patience, plan)
        });
        StartedEngine {
            ports: EnginePorts::of(&engine),
            state: StatePorts::of(&engine),
            actor: Some(engine),
            thread,
            patience,
        }
    }

    /// Starts the peer-to-peer actor, which also serves this node's snapshots and history.
    pub(super) fn start_p2p(
        &self,
        parts: p2p::Parts,
        config: p2p::Config,
        links: p2p::Links,
        metrics: p2p::Metrics,
    ) -> Addr<P2p> {
        let (world, reader) = (self.world.clone(), self.store.reader());
        let host = p2p::snapshots::Host {
            shelf: self.snapshots.as_ref().map(SnapshotPlan::shelf),
            history: Some(port(&self.history)),
            is_restore: self.is_restore,
        };
        start_blocking(self.threads, move || P2p::new(config, links, metrics, world, reader, parts, host))
    }

    /// Returns the source of snapshots, or `None` if downloads are disabled or the engine cannot
    /// import a snapshot.
    pub(super) fn snapshot_source(
        &self,
        config: Option<snapshots::Config>,
        engine: &StartedEngine,
        find: Recipient<FindSnapshots>,
        fetch: Recipient<FetchChunk>,
    ) -> Option<snapshots::Source> {
        let import = engine.state.import.clone()?;
        Some(snapshots::Source::of(config?, self.snapshots.as_ref()?, find, fetch, import))
    }

    /// Returns the engine actor if the engine's state is outside the store, so that it has no snapshots.
    pub(super) fn external<'a>(&self, engine: &'a StartedEngine) -> Option<&'a Addr<Engine>> {
        engine.actor.as_ref().filter(|_| self.snapshots.is_none())
    }

    /// Adds the snapshots, the clock and an external engine to the sources of the keeper's holds.
    pub(super) fn holds(&self, mut setup: HoldSources, engine: &StartedEngine) -> HoldSources {
        setup.durable_height = self.external(engine).map(port);
        setup.snapshots.clone_from(&self.snapshots);
        setup.world = Some(self.world.clone());
        setup
    }

    /// Returns the keeper's links for pruning, or `None` if the node keeps all blocks.
    ///
    /// If `needs_snapshot` is true, a block is removed only if a state snapshot of a later block exists. If
    /// it is false, pruning also works without snapshots.
    ///
    /// In both cases, a node that takes periodic snapshots keeps the blocks above its newest snapshot. Peers
    /// that download that snapshot need those blocks.
    pub(super) fn pruning(
        &self,
        keep: Option<u64>,
        engine: &StartedEngine,
        needs_snapshot: bool,
    ) -> Option<PruningLinks> {
        let plan = self.snapshots.as_ref().filter(|plan| needs_snapshot || plan.every > 0);
        if needs_snapshot && plan.is_none() {
            return None;
        }
        Some(PruningLinks {
            keep: keep?,
            filler: self.store.filler(),
            queue: self.store.queue(),
            engine: engine.state.prune.clone(),
            snapshots: plan.map(|plan| plan.snapshots.clone()),
            needs_snapshot,
        })
    }
}

/// Handles to the engine actor or its substitute.
pub(super) struct StartedEngine {
    /// The engine actor's thread, if it has its own.
    thread: Option<ArbiterHandle>,
    pub(super) ports: EnginePorts,
    pub(super) state: StatePorts,
    /// The built-in engine actor; `None` if the node has no engine or a test replaces it.
    pub(super) actor: Option<Addr<Engine>>,
    pub(super) patience: Patience,
}

impl StartedEngine {
    /// Starts the follower's runner on the engine's thread.
    pub(super) fn start_runner(&self) -> Option<Addr<Runner>> {
        let engine = self.actor.clone()?;
        let make = move || Runner::new(port(&engine), port(&engine), port(&engine));
        Some(match &self.thread {
            Some(thread) => Runner::start_in_arbiter(thread, move |_| make()),
            None => make().start(),
        })
    }

    /// Wraps the ports of an actor that runs instead of the engine actor.
    pub(super) fn substitute(ports: EnginePorts) -> Self {
        Self { ports, state: StatePorts::default(), actor: None, thread: None, patience: Patience::default() }
    }

    /// Returns the history actor's links to the built-in engine actor.
    pub(super) fn history_links(&self) -> Option<history::EngineLinks> {
        self.actor.as_ref().map(|engine| history::EngineLinks { get: port(engine), store: port(engine) })
    }

    /// Returns the links of this engine's driver, without the optional ones.
    pub(super) fn driver_links(
        &self,
        followed: Vec<Recipient<ExecutionFollowed>>,
        trouble: Recipient<ExecutionTrouble>,
        keeper: Recipient<SyncReport>,
    ) -> driver::Links {
        driver::Links {
            init_chain: self.ports.init_chain.clone(),
            position: self.ports.position.clone(),
            execute: self.ports.execute.clone(),
            rollback: self.ports.rollback.clone(),
            set_final: self.ports.set_final.clone(),
            followed,
            trouble,
            keeper,
            snapshots: None,
            reserve: None,
            resume_before: None,
            root_verifier: None,
        }
    }
}

/// Creates the context of a long-lived actor. Its address is usable before the actor runs.
pub(super) fn context<A: Actor<Context = Context<A>>>() -> Context<A> {
    let mut context = Context::new();
    context.set_mailbox_capacity(MAILBOX);
    context
}

/// Starts an actor that may block, either on its own arbiter or on the current thread.
pub(super) fn start_blocking<A>(threads: Threads, make: impl FnOnce() -> A + Send + 'static) -> Addr<A>
where
    A: Actor<Context = Context<A>>,
{
    start_on(new_thread(threads).as_ref(), make)
}

fn new_thread(threads: Threads) -> Option<ArbiterHandle> {
    match threads {
        Threads::Dedicated => Some(Arbiter::new().handle()),
        Threads::Shared => None,
    }
}

/// Starts the first actor of a thread, or an actor on the current thread.
fn start_on<A>(thread: Option<&ArbiterHandle>, make: impl FnOnce() -> A + Send + 'static) -> Addr<A>
where
    A: Actor<Context = Context<A>>,
{
    match thread {
        Some(thread) => A::start_in_arbiter(thread, |ctx| {
            name_thread::<A>();
            ctx.set_mailbox_capacity(MAILBOX);
            make()
        }),
        None => make().start(),
    }
}

/// Names the calling thread after its actor, for `top` and profilers. actix gives all its threads the same prefix.
fn name_thread<A>() {
    let name = std::any::type_name::<A>().rsplit("::").next().unwrap_or_default();
    if let Err(error) = std::fs::write("/proc/thread-self/comm", name.to_lowercase()) {
        tracing::debug!(%error, name, "cannot name a thread");
    }
}
