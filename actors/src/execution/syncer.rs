//! The syncer has a member's engine execute and finalize the blocks that Raft has applied.
//!
//! Each `Applied` starts the next step of its [driver](super::driver), which also rolls back an engine that has left
//! the chain, and imports snapshots. On a leader, both the executor and the syncer request the execution of each block,
//! and the engine replies to both. On a witness, the syncer only reports to the keeper.

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::keeper::{BackfillEvent, Occasion};
use baton_messages::raft::{Applied, TermApplied};
use baton_messages::roots::{ExecuteAgain, RepeatError, SyncerConnected};
use baton_messages::types::StateRoot;

pub use super::driver::{Config, Error, Links, Metrics, Setup};
use super::driver::{Driver, Drives, Horizon, Step};

#[derive(Debug)]
pub struct Syncer {
    driver: Driver,
}

impl Syncer {
    /// Creates a syncer. It does no work until the actor is started.
    #[must_use]
    pub fn from_setup(setup: Setup) -> Self {
        Self { driver: Driver::new(setup, None) }
    }

    fn end_step(&mut self, step: Result<Step, Error>, ctx: &mut Context<Self>) {
        let effect = self.driver.end_step(step, Horizon::default(), ctx);
        if self.driver.continues_after(effect) {
            self.begin_step(ctx);
        }
    }

    fn review(&mut self, ctx: &mut Context<Self>) {
        if self.driver.review(Horizon::default(), ctx) {
            self.begin_recheck(ctx);
        }
    }
}

impl Drives for Syncer {
    fn driver(&mut self) -> &mut Driver {
        &mut self.driver
    }

    fn begin_step(&mut self, ctx: &mut Context<Self>) {
        if !self.driver.is_free() || !self.driver.config.executes {
            return;
        }
        if let Some(step) = self.driver.next_step(None) {
            ctx.spawn(step.into_actor(self).map(|step, this, ctx| this.end_step(step, ctx)));
        }
    }
}

impl Actor for Syncer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.driver.start(ctx);
        if let Some(verifier) = &self.driver.links.root_verifier {
            verifier.connected.do_send(SyncerConnected(ctx.address().recipient()));
        }
        self.begin_step(ctx);
        ctx.run_interval(self.driver.config.review_interval(), Self::review);
    }
}

impl Handler<Applied> for Syncer {
    type Result = ();

    fn handle(&mut self, _: Applied, ctx: &mut Context<Self>) {
        if self.driver.reader.bodies_missing() > 0 {
            self.driver.report_to_keeper(Occasion::Gap, Horizon::default());
        }
        if !self.driver.has_error {
            self.begin_step(ctx);
        }
    }
}

impl Handler<TermApplied> for Syncer {
    type Result = ();

    fn handle(&mut self, _: TermApplied, ctx: &mut Context<Self>) {
        self.driver.tip_is_known = true;
        if !self.driver.has_error {
            // The store may have been reopened before this term. An engine that keeps its state in the store
            // may then have lost executed blocks, so recheck its position.
            self.begin_recheck(ctx);
        }
    }
}

impl Handler<BackfillEvent> for Syncer {
    type Result = ();

    fn handle(&mut self, event: BackfillEvent, ctx: &mut Context<Self>) {
        if self.driver.on_backfill(event, ctx) {
            self.begin_step(ctx);
        }
    }
}

impl Handler<ExecuteAgain> for Syncer {
    type Result = ResponseFuture<Result<StateRoot, RepeatError>>;

    fn handle(&mut self, ExecuteAgain { height }: ExecuteAgain, ctx: &mut Context<Self>) -> Self::Result {
        let root = self.driver.request_repeat(height);
        self.begin_step(ctx);
        root
    }
}
