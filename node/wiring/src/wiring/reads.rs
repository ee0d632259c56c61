//! Starts a member's read barrier.

use actix::{Addr, AsyncContext, Context};
use baton_actors::execution::barrier::{self, Barrier};
use baton_ports::barrier::{Gate, Reads};

use super::addresses::RaftAddress;
use super::start::context;
use super::{EnginePorts, Wiring, port};

/// A read barrier whose address exists, but which does not run yet.
pub(super) struct PlannedBarrier {
    config: barrier::Config,
    ctx: Context<Barrier>,
}

impl PlannedBarrier {
    pub(super) fn new(config: barrier::Config) -> Self {
        Self { config, ctx: context() }
    }

    pub(super) fn address(&self) -> Addr<Barrier> {
        self.ctx.address()
    }

    /// Runs the barrier, and returns the servers' handle to it.
    pub(super) fn start(self, wiring: &Wiring, raft: &RaftAddress, engine: &EnginePorts) -> Reads {
        let Self { config, ctx } = self;
        let position = wiring.settings.syncer.executes.then(|| engine.position.clone());
        let (links, gate) =
            (barrier::Links { read_index: port(raft), position }, Gate::new(&wiring.parts.store));
        let barrier = ctx.run(Barrier::new(config, links, wiring.metrics.reads.clone(), gate.clone()));
        // The barrier enforces the timeout itself. The margin covers a busy actor thread.
        Reads::new(port(&barrier), Some(gate), config.timeout + config.timeout / 8)
    }
}
