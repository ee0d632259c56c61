//! The executor's behaviour while an operator has paused production.
//!
//! The grant remains valid. No blocks are built, but committed blocks are still signed, executed, published
//! and posted to DA (P7).
//!
//! The executor works in rounds, each of which normally builds one block. Each round reads the pause state
//! from the applied log. The reply to the operator's command is based on the same state, so the reply and the
//! executor agree on whether production is paused.

use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::chain::Block;
use baton_messages::pause::Pause;
use baton_messages::raft::Settle;
use tracing::{debug, warn};

use super::{Executor, Phase};

impl Executor {
    /// Runs a round without building a block.
    ///
    /// If a proposal has an unknown outcome, waits for Raft to decide it instead of proposing it again.
    pub(super) fn begin_paused_round(&mut self, pause: &Pause, ctx: &mut Context<Self>) {
        self.report_pause(Some(format!("operator: paused: {pause}")), false);
        let Some(proposal) = self.in_doubt.clone() else { return self.wait(self.config.retry_after, ctx) };
        self.phase.enter(Phase::Proposing);
        let settled = self.links.settle.send(Settle).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(settled.map(move |reply, this, ctx| match reply {
            Ok(()) => this.resolve_in_doubt(&proposal.block, ctx),
            Err(error) => {
                warn!(%error, "waiting for raft to decide the last block before the pause");
                this.schedule_round(this.config.retry_after, ctx);
            }
        }));
    }

    /// Resolves a proposal with an unknown outcome by reading the block stored at its height. Called once no
    /// proposal is in flight.
    fn resolve_in_doubt(&mut self, block: &Arc<Block>, ctx: &mut Context<Self>) {
        match self.reader.hash(block.height()) {
            Ok(Some(hash)) if hash == block.hash() => return self.committed(block, ctx),
            Ok(Some(other)) => {
                debug!(height = block.height().0, %other, "another block was committed at this height");
                self.in_doubt = None;
                self.executed = None;
            }
            // No block was committed at this height. Keep the proposal, because the same block must be
            // proposed again when the pause ends.
            Ok(None) if self.stop_requests.is_empty() => {}
            Ok(None) => return self.close(),
            Err(error) => {
                warn!(%error, "cannot find out whether the last block before the pause was committed")
            }
        }
        self.schedule_round(self.config.retry_after, ctx);
    }
}
