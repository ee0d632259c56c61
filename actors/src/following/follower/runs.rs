//! Hands runs of buffered blocks to the [runner](super::runner), and records what it has stored.
//!
//! A run extends the step that has executed the tip. It has only ordinary blocks: snapshots, rotations, conflicts and
//! invalid pieces are left to `storing`.
//!
//! The store's tip moves during a run, but [`Follower::tip`] does not, and the blocks stay in the buffer. A piece that
//! arrives meanwhile is therefore handled as if it had arrived before the run.

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, WrapFuture};
use baton_messages::command::BlockEntry;
use baton_messages::engine::Executed;
use baton_messages::types::{Hash, StateRoot, Tip};
use bytes::Bytes;
use futures::future::LocalBoxFuture;

use super::Follower;
use super::runner::{ExecuteRun, Reached};
use super::storing::{Prepared, entry_of};
use crate::execution::driver::{Error, Step};
use crate::following::candidates::Ready;
use crate::support::rules;

/// Limits of a run. They bound the checks that are repeated if it ends early. Larger blocks gain nothing from a run.
const MAX_RUN_BLOCKS: usize = 256;
const MAX_RUN_BYTES: usize = 1 << 20;

type RunReply = LocalBoxFuture<'static, Result<Result<Reached, Error>, MailboxError>>;

pub(super) struct Run {
    /// The tip before the run.
    pub(super) after: Tip,
    /// Each block with the hash of its data.
    blocks: Vec<(Ready, Bytes)>,
}

impl Follower {
    /// Selects the buffered blocks after `executed` that pass all checks which need no engine.
    fn select_run(&mut self, executed: &Executed) -> Option<(Run, Vec<BlockEntry>)> {
        let reader = self.store.reader();
        let mut tip = self.tip();
        let is_held = self.reopening || !self.conflicts.is_empty() || reader.expected_base().is_some();
        // The next step reports a store that cannot be read.
        if is_held || executed.hash != tip.hash || reader.tip_proposer().ok()? != self.proposer.expected {
            return None;
        }
        let mut last_data = self.last_data_hash().ok()?;
        let mut run = Run { after: tip, blocks: vec![] };
        let mut entries = vec![];
        let mut bytes = 0;
        while entries.len() < MAX_RUN_BLOCKS && self.candidates.settle(tip.height.next()) {
            let Some(ready) = self.candidates.ready(tip.height.next(), &last_data) else { break };
            let header = &ready.signed.header;
            // The runner compares this root with the engine's.
            let root = StateRoot(header.app_hash.clone());
            let extends =
                rules::next_by(reader.genesis(), &self.proposer.expected, &tip, &root, header).is_ok();
            bytes += ready.signed.weight() + ready.data.weight();
            if !extends || bytes > MAX_RUN_BYTES {
                break;
            }
            let Ok(prepared) = Prepared::of(&ready) else { break };
            tip = Tip { height: header.height, hash: ready.hash, time: header.time, ..tip };
            last_data = prepared.last_data;
            entries.push(entry_of(&ready, prepared.block));
            run.blocks.push((ready, last_data.clone()));
        }
        let (first, _) = run.blocks.first()?;
        self.note_signer(&first.signed.signer).ok()?;
        Some((run, entries))
    }

    /// Removes the stored blocks of the run from the buffer. Returns the last of them and their number.
    fn record_run(&mut self) -> Option<(Ready, u64)> {
        let Run { after, mut blocks } = self.run.take()?;
        let tip = self.tip();
        blocks.retain(|(ready, _)| ready.signed.header.height <= tip.height);
        for (ready, last_data) in &mut blocks {
            let height = ready.signed.header.height;
            // DA may have delivered the block during the run.
            let (header_da, data_da) = self.candidates.da_heights(height);
            ready.header_da = ready.header_da.or(header_da);
            ready.data_da = ready.data_da.or(data_da);
            self.record_da_heights(ready);
            self.candidates.passed(height);
            self.record_stored(ready, last_data.clone());
        }
        let (last, _) = blocks.pop()?;
        self.proposer.confirmed = Some(tip.height);
        self.on_stored(tip, true);
        Some((last, tip.height.0 - after.height.0))
    }

    /// Extends a step by a run, if it has executed the tip and further blocks are ready. Returns whether it did.
    pub(super) fn begin_run(&mut self, step: &Step, proposer: Option<Hash>, ctx: &mut Context<Self>) -> bool {
        let Step::Executed(executed) = step else { return false };
        let Some(runner) = self.links.runner.clone() else { return false };
        if self.driver.is_closing() || self.driver.has_error || self.driver.has_other_rules() {
            return false;
        }
        let Some((run, entries)) = self.select_run(executed) else { return false };
        self.run = Some(run);
        let reply = runner.send(ExecuteRun {
            reached: Reached { executed: executed.clone(), proposer },
            entries,
            writer: self.writer.clone(),
            patience: self.driver.patience.clone(),
            reply_timeout: self.driver.config.reply_within,
        });
        self.driver.set_position(executed.height, executed.root.clone(), self.horizon());
        self.await_run(Box::pin(reply), ctx);
        true
    }

    /// Waits for the runner's reply. A timeout is reported, but does not end the run: the runner may still store blocks.
    fn await_run(&self, mut reply: RunReply, ctx: &mut Context<Self>) {
        let patience = self.driver.patience.clone();
        let reply_timeout = self.driver.config.reply_within;
        let waited = async move {
            let outcome = patience.wait(&mut reply, reply_timeout).await;
            (outcome, reply)
        };
        ctx.spawn(waited.into_actor(self).map(|(outcome, reply), this, ctx| match outcome {
            Ok(reached) => this.end_run(reached, ctx),
            Err(error @ MailboxError::Closed) => this.end_run(Err(error.into()), ctx),
            Err(error @ MailboxError::Timeout) => {
                this.driver.report_error(&Error::NoReply(error));
                this.await_run(reply, ctx);
            }
        }));
    }

    fn end_run(&mut self, reached: Result<Reached, Error>, ctx: &mut Context<Self>) {
        if let Ok(reached) = &reached {
            self.proposer.named = reached.proposer;
        }
        if let Some((last, count)) = self.record_run() {
            // Even after a failure, the engine has executed the parent of every stored block.
            let header = &last.signed.header;
            self.driver.position = Some((header.height.previous(), StateRoot(header.app_hash.clone())));
            self.driver.metrics.executed.inc_by(count);
        }
        if let Ok(Reached { executed, .. }) = &reached {
            self.driver.notify(executed.height, &executed.root);
        }
        self.record_confirmed_forks(ctx);
        self.write_progress(ctx);
        self.end_step(reached.map(|reached| Step::Executed(reached.executed)), ctx);
    }
}
