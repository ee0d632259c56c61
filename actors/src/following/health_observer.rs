//! `HealthObserver` tracks the health of a full or light node, and stops the node when manual intervention is
//! required.
//!
//! It replaces the supervisor on nodes that produce no blocks. The engine, the disk watch, the follower and the
//! DA retriever report failures to it. The health and status endpoints query it with `GetObserverView`.

use std::collections::BTreeMap;

use actix::{Actor, Context, Handler, MessageResult, Recipient};
use baton_messages::engine::{BlockExecuted, EngineHealthChanged};
use baton_messages::follow::{
    DaGapChanged, ForcedIncluded, ForcedLeftOut, ForkFound, GetObserverView, ObserverView, ProductionWaits,
    RetrievalChanged, RotationSuspected,
};
use baton_messages::supervisor::{DiskHealthChanged, IntegrityStop};
use baton_messages::syncer::{ExecutionFollowed, ExecutionTrouble};
use baton_messages::types::Height;
use tracing::{error, info, warn};

/// Recipients of the actor's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Stops the process when manual intervention is required.
    pub integrity_stop: Recipient<IntegrityStop>,
}

/// A component whose health is tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Engine,
    Execution,
    Disk,
    Proposer,
    DaGap,
}

#[derive(Debug)]
pub struct HealthObserver {
    links: Links,
    executed: Height,
    errors: BTreeMap<Part, String>,
    da_error: Option<String>,
    fork: Option<String>,
    left_out: Option<String>,
    waits: Vec<String>,
}

impl HealthObserver {
    /// Creates the actor with the findings of an earlier run, if any. `fork` describes a fork. `left_out`
    /// describes forced transactions that the proposer omitted.
    #[must_use]
    pub const fn new(links: Links, fork: Option<String>, left_out: Option<String>) -> Self {
        Self {
            links,
            executed: Height(0),
            errors: BTreeMap::new(),
            da_error: None,
            fork,
            left_out,
            waits: vec![],
        }
    }

    fn set_health(&mut self, part: Part, error: Option<String>) {
        match error {
            Some(error) => {
                if self.errors.get(&part) != Some(&error) {
                    warn!(?part, trouble = %error, "unhealthy");
                }
                self.errors.insert(part, error);
            }
            None => {
                if self.errors.remove(&part).is_some() {
                    info!(?part, "healthy");
                }
            }
        }
    }
}

impl Actor for HealthObserver {
    type Context = Context<Self>;
}

impl Handler<ExecutionFollowed> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: ExecutionFollowed, _: &mut Context<Self>) {
        self.executed = message.height;
    }
}

impl Handler<ExecutionTrouble> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: ExecutionTrouble, _: &mut Context<Self>) {
        if message.integrity {
            let reason = message.trouble.clone().unwrap_or_default();
            error!(height = message.height.0, %reason, "manual intervention required");
            self.links.integrity_stop.do_send(IntegrityStop { reason });
        }
        self.set_health(Part::Execution, message.trouble);
    }
}

impl Handler<EngineHealthChanged> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: EngineHealthChanged, _: &mut Context<Self>) {
        self.set_health(Part::Engine, message.trouble);
    }
}

impl Handler<BlockExecuted> for HealthObserver {
    type Result = ();

    /// Ignores the event. The follower checks each execution result against the chain, and then reports the
    /// same progress in `ExecutionFollowed`.
    fn handle(&mut self, _: BlockExecuted, _: &mut Context<Self>) {}
}

impl Handler<DiskHealthChanged> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: DiskHealthChanged, _: &mut Context<Self>) {
        self.set_health(Part::Disk, message.trouble);
    }
}

impl Handler<DaGapChanged> for HealthObserver {
    type Result = ();

    fn handle(&mut self, DaGapChanged(error): DaGapChanged, _: &mut Context<Self>) {
        self.set_health(Part::DaGap, error);
    }
}

impl Handler<RetrievalChanged> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: RetrievalChanged, _: &mut Context<Self>) {
        self.da_error = message.trouble;
    }
}

impl Handler<RotationSuspected> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: RotationSuspected, _: &mut Context<Self>) {
        self.set_health(Part::Proposer, message.reason);
    }
}

impl Handler<ForkFound> for HealthObserver {
    type Result = ();

    /// Records the fork, which makes the node unready. Blocks at or above the fork's height never become
    /// final. The node keeps running, because one of the two branches is correct.
    fn handle(&mut self, message: ForkFound, _: &mut Context<Self>) {
        // The follower reports a further fork only if it is lower.
        self.fork = Some(message.reason);
    }
}

impl Handler<ForcedLeftOut> for HealthObserver {
    type Result = ();

    /// Records that the proposer omitted forced transactions. The node keeps serving its stored blocks.
    fn handle(&mut self, message: ForcedLeftOut, _: &mut Context<Self>) {
        self.left_out.get_or_insert(message.reason);
    }
}

impl Handler<ForcedIncluded> for HealthObserver {
    type Result = ();

    fn handle(&mut self, _: ForcedIncluded, _: &mut Context<Self>) {
        self.left_out = None;
    }
}

impl Handler<ProductionWaits> for HealthObserver {
    type Result = ();

    fn handle(&mut self, message: ProductionWaits, _: &mut Context<Self>) {
        self.waits = message.reasons;
    }
}

impl Handler<GetObserverView> for HealthObserver {
    type Result = MessageResult<GetObserverView>;

    fn handle(&mut self, _: GetObserverView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(ObserverView {
            executed: self.executed,
            reasons: self.errors.values().chain(&self.fork).chain(&self.left_out).cloned().collect(),
            da_trouble: self.da_error.clone(),
            fork: self.fork.clone(),
            left_out: self.left_out.clone(),
            waits: self.waits.clone(),
        })
    }
}
