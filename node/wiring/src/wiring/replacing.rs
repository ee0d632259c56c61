//! Connects actors that replace built-in ones.
//!
//! A core actor is replaced by a function that receives its setup, such as [`Wiring::replace_executor`]. Any other
//! replacement receives messages through the ports that are set in [`Wiring`], and sends messages through the [`Links`]
//! that [`Wiring::on_start`] provides.

use actix::{Actor, ActorFutureExt, Context, Handler, Recipient, ResponseActFuture, WrapFuture};
use baton_actors::availability::da_submitter;
use baton_actors::consensus::raft;
use baton_actors::execution::syncer;
use baton_actors::leadership::supervisor;
use baton_actors::production::{executor, reaper, sequencer};
use baton_messages::engine::{BlockExecuted, EngineError, EngineHealthChanged, ExecuteBlock, Executed};
use baton_messages::supervisor::{CheckAgain, Drain, FollowerLagged, HoldSubmissions, StopProducing};
use baton_messages::types::{Grant, Hash};

use super::factories;
use super::start::context;
use super::{EnginePorts, Handles, P2pPorts, RaftActor, RaftPorts, SupervisorActor, SyncerActor, Wiring};

/// The outgoing links of each replaceable actor. Those of a core actor are only a part of its setup.
#[derive(Clone, Debug)]
pub struct Links {
    pub executor: executor::Links,
    pub da_submitter: da_submitter::Links,
    pub reaper: reaper::Links,
    pub sequencer: sequencer::Links,
    pub syncer: syncer::Links,
    /// The recipient to which a replacement engine reports its health. A replacement engine need not report
    /// executed blocks, because `report_executions` does that.
    pub engine_health: Recipient<EngineHealthChanged>,
    /// The Raft actor that owns the log. It also runs if [`Wiring::raft`] is set.
    pub raft: RaftPorts,
    /// The built-in peer-to-peer actor, if the node has a network.
    pub p2p: Option<P2pPorts>,
}

/// A callback that runs when the node starts.
pub(super) type Connect = Box<dyn FnOnce(&Links)>;

impl Wiring {
    /// Calls `connect` when the node starts, before any producer is created.
    pub fn on_start(&mut self, connect: impl FnOnce(&Links) + 'static) {
        self.connects.push(Box::new(connect));
    }

    /// Runs the actor that `make` creates instead of the Raft actor.
    pub fn replace_raft<A: RaftActor>(&mut self, make: impl FnOnce(raft::Setup) -> A + 'static) {
        self.factories.raft = factories::raft(make);
    }

    /// Runs the actor that `make` creates instead of the supervisor.
    pub fn replace_supervisor<A: SupervisorActor>(
        &mut self,
        make: impl FnOnce(supervisor::Setup) -> A + 'static,
    ) {
        self.factories.supervisor = factories::supervisor(make);
    }

    /// Runs the actor that `make` creates instead of the syncer.
    pub fn replace_syncer<A: SyncerActor>(&mut self, make: impl FnOnce(syncer::Setup) -> A + 'static) {
        self.factories.syncer = factories::syncer(make);
    }

    /// Runs the actor that `make` creates for each grant instead of the executor.
    pub fn replace_executor<A>(&mut self, make: impl Fn(executor::Setup, Grant) -> A + 'static)
    where
        A: Actor<Context = Context<A>>
            + Handles<StopProducing>
            + Handles<CheckAgain>
            + Handles<FollowerLagged>,
    {
        self.factories.producers.executor = factories::executor(make);
    }

    /// Runs the actor that `make` creates for each grant instead of the DA submitter.
    pub fn replace_da_submitter<A>(&mut self, make: impl Fn(da_submitter::Setup, Grant) -> A + 'static)
    where
        A: Actor<Context = Context<A>> + Handles<Drain> + Handles<HoldSubmissions>,
    {
        self.factories.producers.da_submitter = factories::da_submitter(make);
    }

    /// Runs the actor that `make` creates for each grant instead of the reaper. A node has no reaper if
    /// [`Settings::reaper`](super::Settings::reaper) is `None`.
    pub fn replace_reaper<A>(&mut self, make: impl Fn(reaper::Setup, Grant) -> A + 'static)
    where
        A: Actor<Context = Context<A>>,
    {
        self.factories.producers.reaper = factories::reaper(make);
    }
}

/// Wraps the ports of a replaced engine, so that `listeners` receive each executed block and its results.
pub(super) fn report_executions(
    engine: EnginePorts,
    listeners: Vec<Recipient<BlockExecuted>>,
) -> EnginePorts {
    let reporter = ExecutionReporter { execute: engine.execute, listeners, last_reported: None };
    EnginePorts { execute: context().run(reporter).recipient(), ..engine }
}

struct ExecutionReporter {
    execute: Recipient<ExecuteBlock>,
    listeners: Vec<Recipient<BlockExecuted>>,
    /// The hash of the last reported block, to filter out duplicates. On the leader, both the executor and
    /// the syncer send `ExecuteBlock` for each block, but listeners must be notified only once.
    last_reported: Option<Hash>,
}

impl Actor for ExecutionReporter {
    type Context = Context<Self>;
}

impl Handler<ExecuteBlock> for ExecutionReporter {
    type Result = ResponseActFuture<Self, Result<Executed, EngineError>>;

    /// Forwards the request without a timeout. The caller has its own timeout. If the engine finishes after
    /// the caller has given up, the listeners must still be notified.
    fn handle(&mut self, message: ExecuteBlock, _: &mut Context<Self>) -> Self::Result {
        Box::pin(self.execute.send(message).into_actor(self).map(|reply, this, _| {
            let executed = reply.map_err(|error| EngineError::Unavailable(error.to_string()))??;
            if this.last_reported.replace(executed.hash) != Some(executed.hash) {
                for listener in &this.listeners {
                    listener.do_send(BlockExecuted(executed.clone()));
                }
            }
            Ok(executed)
        }))
    }
}
