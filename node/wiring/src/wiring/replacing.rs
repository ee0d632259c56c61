//! Connects actors that replace built-in ones.
//!
//! A replacement receives messages through the ports that are set in [`Wiring`], and sends messages through the
//! [`Links`] that [`Wiring::on_start`] provides.

use std::fmt;

use actix::{Actor, ActorFutureExt, Context, Handler, Recipient, ResponseActFuture, WrapFuture};
use baton_actors::availability::da_submitter;
use baton_actors::execution::syncer;
use baton_actors::production::{executor, reaper, sequencer};
use baton_messages::engine::{BlockExecuted, EngineError, EngineHealthChanged, ExecuteBlock, Executed};
use baton_messages::types::Hash;

use super::start::context;
use super::{EnginePorts, P2pPorts, RaftPorts, Wiring};

/// The outgoing links of each replaceable actor.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Links {
    pub executor: executor::Links,
    pub da_submitter: da_submitter::Links,
    pub reaper: reaper::Links,
    pub sequencer: sequencer::Links,
    pub syncer: syncer::Links,
    /// The recipient to which a replacement engine reports its health. A replacement engine need not report
    /// executed blocks, because `report_executions` does that.
    pub engine_health: Recipient<EngineHealthChanged>,
    /// The built-in Raft actor. It always runs, because it owns the log.
    pub raft: RaftPorts,
    /// The built-in peer-to-peer actor, if the node has a network.
    pub p2p: Option<P2pPorts>,
}

/// A callback registered with [`Wiring::on_start`].
pub struct OnStart(pub(super) Box<dyn FnOnce(&Links)>);

impl fmt::Debug for OnStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnStart(..)")
    }
}

impl Wiring {
    /// Calls `connect` when the node starts, before any producer is created.
    pub fn on_start(&mut self, connect: impl FnOnce(&Links) + 'static) {
        self.on_start.push(OnStart(Box::new(connect)));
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
