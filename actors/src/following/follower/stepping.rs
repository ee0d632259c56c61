//! Runs the steps of the engine's driver, and stores the next block between them.

use actix::{ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use baton_messages::engine::GetNextProposer;
use baton_messages::keeper::BackfillEvent;
use baton_messages::types::Hash;

use super::Follower;
use crate::execution::driver::{Driver, Drives, Effect, Error, Horizon, Outlook, Skipping, Step, StepFuture};
use crate::support::planner::Missing;

impl Drives for Follower {
    fn driver(&mut self) -> &mut Driver {
        &mut self.driver
    }

    fn begin_step(&mut self, ctx: &mut Context<Self>) {
        if !self.driver.is_free() {
            return;
        }
        if !self.driver.config.executes {
            return self.store_headers(ctx);
        }
        // No new block enters the store during a snapshot import.
        let may_step =
            if self.driver.snapshot.is_importing() { !self.reopening } else { self.store_next_block(ctx) };
        if !may_step {
            return;
        }
        if self.driver.snapshot.has_all_chunks() {
            self.hold_cursor();
        }
        let Some(step) = self.driver.next_step(Some(self.outlook())) else { return };
        let step = self.with_proposer_lookup(step);
        ctx.spawn(step.into_actor(self).map(|outcome, this, ctx| {
            if let Ok((step, proposer)) = &outcome {
                if matches!(step, Step::Located(_) | Step::Executed(_)) {
                    this.proposer.named = *proposer;
                }
                if this.begin_run(step, *proposer, ctx) {
                    return;
                }
            }
            this.end_step(outcome.map(|(step, _)| step), ctx);
        }));
        self.begin_preparing(ctx);
    }
}

impl Follower {
    pub(super) fn end_step(&mut self, step: Result<Step, Error>, ctx: &mut Context<Self>) {
        let effect = self.driver.end_step(step, self.horizon(), ctx);
        match effect {
            Effect::Halted | Effect::Advanced | Effect::Importing => {}
            Effect::Imported => {
                self.release_cursor(false);
                // Locating the engine also reads the next proposer from the imported state.
                self.driver.position = None;
            }
            Effect::Untrusted => {
                if let Some(block) = self.denied_block() {
                    self.report_missing(Missing::Untrusted(block), ctx);
                }
            }
            Effect::Stuck => self.begin_naming_rule(ctx),
            Effect::Abandoned { has_other_rules } => {
                if has_other_rules {
                    self.begin_naming_rule(ctx);
                }
                self.release_cursor(true);
            }
        }
        if self.driver.continues_after(effect) {
            self.begin_step(ctx);
        }
        if matches!(effect, Effect::Advanced | Effect::Imported) {
            self.release_offers();
        }
    }

    pub(super) fn review(&mut self, ctx: &mut Context<Self>) {
        if self.driver.review(self.horizon(), ctx) {
            self.begin_recheck(ctx);
        }
    }

    /// Extends a step: if it leaves the engine at a new block, it also reads the next proposer.
    fn with_proposer_lookup(
        &self,
        step: StepFuture,
    ) -> impl Future<Output = Result<(Step, Option<Hash>), Error>> + use<> {
        let link = self.links.next_proposer.clone();
        let initial_height = self.store.reader().initial_height();
        let reply_timeout = self.driver.config.reply_within;
        async move {
            let step = step.await?;
            let after = match &step {
                Step::Located(position) if position.height >= initial_height => Some(position.height),
                Step::Executed(executed) => Some(executed.height),
                Step::Located(_)
                | Step::Repeated { .. }
                | Step::Final(_)
                | Step::Rechecked
                | Step::Snapshot(_) => None,
            };
            let Some((link, after)) = link.zip(after) else { return Ok((step, None)) };
            Ok((step, link.send(GetNextProposer { after }).timeout(reply_timeout).await??))
        }
    }

    pub(super) fn horizon(&self) -> Horizon {
        Horizon {
            highest: self.highest,
            trusted: self.highest_trusted(),
            is_catching_up: self.catch_up.is_on(),
        }
    }

    fn outlook(&self) -> Outlook {
        Outlook {
            trusted: self.highest_trusted(),
            claimed: self.highest_claimed(),
            is_live: self.has_reached_live_chain(),
            is_stranded: self.denied_block().is_some() && self.da_lacks_next_block(),
            skipping: self.skipping(),
            has_archive: self.links.has_archive,
            now: self.world.wall(),
            snapshot_key: self.snapshot_key(),
            proofs: self.links.proofs.clone(),
            restore: self.restore,
        }
    }

    /// Returns whether a snapshot may skip blocks that the check of forced inclusion would read: if DA has pruned
    /// their epochs, or if a new node starts from an archive. It never skips a known omission.
    pub(super) fn skipping(&self) -> Skipping {
        if self.check.is_none() {
            Skipping::Allowed
        } else if self.store.reader().held_by().is_some() {
            Skipping::Forbidden
        } else if self.gap.is_some() {
            Skipping::Allowed
        } else if self.links.has_archive {
            Skipping::OnlyIfNew
        } else {
            Skipping::Forbidden
        }
    }
}

impl Handler<BackfillEvent> for Follower {
    type Result = ();

    fn handle(&mut self, event: BackfillEvent, ctx: &mut Context<Self>) {
        if self.driver.on_backfill(event, ctx) {
            self.begin_step(ctx);
        }
    }
}
