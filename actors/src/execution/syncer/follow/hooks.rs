//! The hooks through which the syncer drives a full or light node. None has an effect on a cluster member.
//!
//! | When | Hook |
//! | --- | --- |
//! | at startup | `start_progress_timer` |
//! | before a step | `store_before_step`, or `store_headers` (in `headers`) without an engine |
//! | during a step | `with_proposer_lookup`, `begin_preparing` (in `storing`) |
//! | after a step | `record_next_proposer`, `begin_run` (in `runs`), `release_offers` (in `offers`) |
//! | after a snapshot import | `relocate_after_import` |
//!
//! The syncer also queries `Following` for the store's writer and the heights to notify. A snapshot import
//! queries it for the trusted key and the highest header, and holds its DA cursor.

use std::time::Duration;

use actix::{AsyncContext, Context};
use baton_messages::engine::GetNextProposer;
use baton_messages::types::Hash;

use super::super::{Error, Step, StepFuture, Syncer};

/// Interval at which a full or light node reports and stores its sync progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

impl Syncer {
    pub(in crate::execution::syncer) fn start_progress_timer(&self, ctx: &mut Context<Self>) {
        if self.follow.is_some() {
            ctx.run_interval(PROGRESS_INTERVAL, Self::on_progress_tick);
        }
    }

    /// Stores the next block if it is ready. Returns whether the step may start.
    pub(in crate::execution::syncer) fn store_before_step(&mut self, ctx: &mut Context<Self>) -> bool {
        let Some(follow) = &self.follow else { return true };
        // No new block enters the store during a snapshot import.
        if self.snapshot.is_importing() {
            return !follow.reopening;
        }
        self.store_next_block(ctx)
    }

    /// Extends a step: if it leaves a full node's engine at a new block, it also reads the next proposer.
    pub(in crate::execution::syncer) fn with_proposer_lookup(
        &self,
        step: StepFuture,
    ) -> impl Future<Output = Result<(Step, Option<Hash>), Error>> + use<> {
        let link = self.follow.as_ref().and_then(|follow| follow.proposer.link.clone());
        let initial_height = self.reader.initial_height();
        let reply_timeout = self.config.reply_within;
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

    /// Records the result of `with_proposer_lookup`.
    pub(in crate::execution::syncer) fn record_next_proposer(&mut self, step: &Step, proposer: Option<Hash>) {
        if let Some(follow) = &mut self.follow
            && matches!(step, Step::Located(_) | Step::Executed(_))
        {
            follow.proposer.named = proposer;
        }
    }

    /// Makes the next step locate the engine, which also reads the next proposer from the imported state.
    pub(in crate::execution::syncer) fn relocate_after_import(&mut self) {
        if self.follow.is_some() {
            self.position = None;
        }
    }
}
