//! Starts the keeper, reports the syncer's state to it, and handles its events.

use std::time::Duration;

use actix::{AsyncContext, Context, Handler};
use baton_messages::archive::LimitPruning;
use baton_messages::holds::Role;
use baton_messages::syncer::ExecutionTrouble;
use baton_messages::types::Height;

use super::follow::Following;
use super::{IDLE_CHECK_FACTOR, Syncer};
use crate::retention::keeping::{BackfillEvent, Occasion, Setup, SyncReport, SyncState, Window};
use crate::retention::start_keeper;

/// Minimum time for which a transfer's hold outlasts its last request, in multiples of `retry_after`: 30 s on a real node.
const MIN_LEASE_FACTOR: u32 = 120;

impl Syncer {
    pub(super) fn role(&self) -> Role {
        match (&self.follow, self.config.executes) {
            (Some(_), false) => Role::Light,
            (Some(_), true) if self.keeping.holds.is_restoring => Role::Restoring,
            (Some(_), true) => Role::Full,
            (None, false) => Role::Witness,
            (None, true) if self.keeping.external().is_some() => Role::External,
            (None, true) => Role::Member,
        }
    }

    pub(super) fn min_lease(&self) -> Duration {
        self.config.retry_after * MIN_LEASE_FACTOR
    }

    pub(super) fn start_keeper(&mut self, ctx: &Context<Self>) {
        let mut parts = self.keeping.clone();
        let mut window = None;
        if let (Some(restore), Some(proofs), Some(follow)) = (&self.restore, &self.proofs, &self.follow) {
            window = Some(Window { blocks: restore.replay_window, filler: follow.filler() });
            parts.peers = Some(proofs.clone());
        }
        self.keeper = Some(start_keeper(Setup {
            role: self.role(),
            reader: self.reader.clone(),
            parts,
            config: self.config.backfill.clone(),
            metrics: self.metrics.backfill.clone(),
            reply_within: self.config.reply_within,
            interval: self.config.retry_after * IDLE_CHECK_FACTOR,
            min_lease: self.min_lease(),
            members: self.links.source.clone(),
            pruning: self.links.pruning.clone(),
            window,
            released_by_forced_check: self.follow.as_ref().and_then(Following::released_by_check),
            syncer: ctx.address().recipient(),
        }));
    }

    pub(super) fn report_to_keeper(&self, occasion: Occasion) {
        let Some(keeper) = &self.keeper else { return };
        let state = SyncState {
            executed: self.position.as_ref().map(|(height, _)| *height),
            highest: self.follow.as_ref().map_or(Height(0), Following::highest_seen),
            has_error: self.has_error,
            is_busy: self.busy,
            importing: self.snapshot.importing(),
            import: self.snapshot.view(),
            missing: self.missing_source(),
        };
        keeper.do_send(SyncReport(occasion, state));
    }
}

impl Handler<LimitPruning> for Syncer {
    type Result = ();

    fn handle(&mut self, LimitPruning(limit): LimitPruning, _: &mut Context<Self>) {
        self.report_to_keeper(Occasion::Archived(limit));
    }
}

impl Handler<BackfillEvent> for Syncer {
    type Result = ();

    fn handle(&mut self, event: BackfillEvent, ctx: &mut Context<Self>) {
        match event {
            BackfillEvent::Supply(supply) => self.supply = supply,
            BackfillEvent::Complete => {
                if let Some(retry) = self.retry.take() {
                    retry.cancel(ctx);
                    self.begin_step(ctx);
                }
            }
            BackfillEvent::Corrupt(error) => {
                let height = self.position.as_ref().map_or(Height(0), |(height, _)| *height).next();
                self.has_error = true;
                self.links.trouble.do_send(ExecutionTrouble {
                    height,
                    trouble: Some(error),
                    integrity: true,
                });
            }
        }
    }
}
