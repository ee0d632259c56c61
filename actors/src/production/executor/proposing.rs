//! The second half of a round: proposes the built block, and has it executed once it is committed.

use std::sync::Arc;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, WrapFuture};
use baton_messages::chain::Block;
use baton_messages::engine::{EngineError, ExecuteBlock, Executed};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{Committed, ProposeBlock, ProposeError};
use baton_messages::signer::SignHeader;
use baton_ports::step;
use tokio::time::Instant;
use tracing::trace;

use super::{Error, Executor, Phase, Proposal};

impl Executor {
    pub(super) fn begin_proposal(&mut self, proposal: Proposal, ctx: &mut Context<Self>) {
        self.phase.enter(Phase::Proposing);
        let Proposal { block, forced, .. } = &proposal;
        self.forget_recorded();
        if planted(Mutation::ExecuteBeforeCommit) {
            self.links.execute.do_send(ExecuteBlock { block: block.clone() });
        }
        if planted(Mutation::SignBeforeCommit) {
            self.links.sign.do_send(SignHeader { grant: self.grant, block: block.clone() });
        }
        fail::fail_point!("executor.before_propose");
        let propose = ProposeBlock {
            grant: self.grant,
            block: block.clone(),
            tail: self.signatures.unrecorded.front().cloned(),
            forced: *forced,
        };
        let began = Instant::now();
        let proposed = self.links.propose.send(propose).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(proposed.map(move |reply, this, ctx| {
            this.metrics.commit.observe(began.elapsed().as_secs_f64());
            let error = (!matches!(reply, Ok(Ok(_)))).then_some("no commit was confirmed");
            step!("block.replicate", [Trace::Block(proposal.block.height())], began.elapsed(), error);
            this.end_proposal(&proposal, reply, ctx);
        }));
    }

    /// Resolves a proposal with an unknown outcome.
    pub(super) fn repeat_proposal(&mut self, proposal: Proposal, ctx: &mut Context<Self>) {
        // If slow links have delayed the commit, a second entry with the same transactions would time out too.
        if !proposal.block.txs().is_empty() && self.reader.tip().hash == proposal.block.hash() {
            self.backlog = proposal.backlog;
            return self.committed(&proposal.block, ctx);
        }
        self.begin_proposal(proposal, ctx);
    }

    fn end_proposal(
        &mut self,
        proposal: &Proposal,
        reply: Result<Result<Committed, ProposeError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        let _in_round = self.round_span.clone().entered();
        let failure = match reply {
            Ok(Ok(_)) => {
                self.backlog = proposal.backlog;
                return self.committed(&proposal.block, ctx);
            }
            // This attempt appended nothing to the log. If an earlier attempt had an unknown outcome, that
            // outcome is still unknown, so `in_doubt` stays unchanged.
            Ok(Err(error @ (ProposeError::NotLeader { .. } | ProposeError::NoQuorum))) => {
                Error::Propose(error)
            }
            // Too many members are low on disk space. Report the block as not due, because a hand-off would
            // not help: another leader would have the same problem. Existing blocks are still posted to DA.
            Ok(Err(error @ ProposeError::NoRoom(_))) => {
                self.set_pause(Some(error.to_string()), false);
                return self.schedule_round(self.config.retry_after, ctx);
            }
            // The block stays due, because a leader with the cluster's rules can produce it.
            Ok(Err(error @ ProposeError::OtherRules(_))) => {
                self.set_pause(Some(error.to_string()), true);
                return self.schedule_round(self.config.retry_after, ctx);
            }
            // The log has decided this height, so the next round starts from the new tip.
            Ok(Err(error @ ProposeError::Refused { .. })) => {
                self.in_doubt = None;
                self.executed = None;
                Error::Propose(error)
            }
            Ok(Err(error @ (ProposeError::Unknown(_) | ProposeError::Stopped(_)))) => {
                self.mark_in_doubt(proposal);
                Error::Propose(error)
            }
            Err(source) => {
                self.mark_in_doubt(proposal);
                Error::NoReply { callee: "raft", source }
            }
        };
        self.end_in_failure(&failure, ctx);
    }

    /// Records that a proposal's outcome is unknown. The block may still be committed, so only the same block
    /// may be proposed again at this height (A6).
    fn mark_in_doubt(&mut self, proposal: &Proposal) {
        self.metrics.unknown.inc();
        self.in_doubt = (!planted(Mutation::RetryWithSibling)).then(|| proposal.clone());
    }

    /// Starts signing and executing a block, which is allowed only once it is committed (P2, P5).
    pub(super) fn committed(&mut self, block: &Arc<Block>, ctx: &mut Context<Self>) {
        self.phase.enter(Phase::Executing);
        self.in_doubt = None;
        self.last_block_at = Some(self.round_began);
        self.link_budget.committed(block.tx_bytes(), self.proposed_at.elapsed());
        self.record_block_metrics(block);
        self.trace_roots(block);
        self.signatures.committed_to = block.height();
        fail::fail_point!("executor.after_commit_before_execute");
        self.sign_and_record(ctx);
        let began = Instant::now();
        let execute = ExecuteBlock { block: block.clone() };
        let request = self.links.execute.send(execute);
        let patience = self.patience.clone();
        let reply_timeout = self.config.reply_within;
        let executed = async move { patience.wait(request, reply_timeout).await }.into_actor(self);
        ctx.spawn(executed.map(move |reply, this, ctx| {
            this.metrics.execution.observe(began.elapsed().as_secs_f64());
            this.end_execution(reply, ctx);
        }));
    }

    fn end_execution(
        &mut self,
        reply: Result<Result<Executed, EngineError>, MailboxError>,
        ctx: &mut Context<Self>,
    ) {
        let _in_round = self.round_span.clone().entered();
        match reply {
            Ok(Ok(executed)) => {
                fail::fail_point!("executor.after_execute");
                // The engine actor already logs each block. Log the block here too, because only this event
                // is linked to the tracing span in `failover_span`.
                trace!(height = executed.height.0, root = %executed.root, "produced a block");
                let ready = self.publish_queue.executed(executed.height);
                self.begin_publishing(ready, ctx);
                self.executed = Some((executed.height, executed.root));
                self.metrics.took("block_production", self.round_began);
                self.budget.round_ended(self.round_began.elapsed());
                if self.reader.pause().is_none() {
                    self.set_pause(None, true);
                }
                self.end_round(ctx);
            }
            // The block remains committed. The next round waits until the engine has executed it.
            Ok(Err(error)) => self.end_in_failure(&Error::Engine(error), ctx),
            Err(source) => self.end_in_failure(&Error::NoReply { callee: "engine", source }, ctx),
        }
    }

    /// Records the root spans of a committed block and its transactions.
    fn trace_roots(&self, block: &Block) {
        let height = block.height().0;
        let term = self.grant.term.0;
        let began = self.round_began;
        step!(
            "block",
            [Trace::Block(block.height())],
            began.elapsed(),
            height,
            term,
            txs = block.txs().len()
        );
        step!("transaction", block.txs().iter().map(|tx| Trace::Tx(tx.hash())), began.elapsed(), height);
    }

    fn record_block_metrics(&mut self, block: &Block) {
        let gauge = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
        self.failure_log.is_over();
        self.metrics.blocks.inc();
        self.metrics.txs.inc_by(gauge(block.txs().len()));
        self.metrics.txs_per_block.observe(block.txs().len() as f64);
        self.metrics.last_txs.set(gauge(block.txs().len()));
        self.metrics.last_bytes.set(gauge(block.tx_bytes()));
        self.metrics.last_height.set(i64::try_from(block.height().0).unwrap_or(i64::MAX));
    }
}
