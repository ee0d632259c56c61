//! Handles `ExecuteBlock`. A follower may first wait for a hint: the block as the leader's engine built it.

use std::cell::Cell;
use std::rc::Rc;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture, WrapFuture};
use baton_messages::engine::{EngineError, ExecuteBlock, Executed};
use baton_messages::hint::HintShared;
use baton_messages::raft::LeadershipChanged;
use baton_messages::settings::Rules;
use baton_messages::types::Role;
use baton_ports::engine::{HintOutcome, Sharing};
use baton_ports::step;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::debug;

use super::result_cache::BlockId;
use super::{Answer, Engine, Execution};

/// State of one block's execution. The three closures that `execute` passes to `queue_call` share it.
struct Call {
    began: Cell<Instant>,
    /// `None` if hints are disabled.
    sharing: Cell<Option<Sharing>>,
    end: Cell<Option<HintOutcome>>,
}

impl Handler<ExecuteBlock> for Engine {
    type Result = ResponseFuture<Answer<Executed>>;

    fn handle(&mut self, message: ExecuteBlock, ctx: &mut Self::Context) -> Self::Result {
        let height = message.block.height();
        let wait = if self.links.hints.is_some() { self.hints.wait(height, Instant::now()) } else { None };
        let Some((longest, hinted)) = wait else { return self.execute(message, ctx) };
        // Wait outside the call queue, so that other requests are served in the meantime.
        let (sender, receiver) = oneshot::channel();
        let waited = tokio::time::timeout(longest, hinted).into_actor(self);
        ctx.spawn(waited.map(move |waited, this, ctx| {
            if waited.is_err() {
                debug!(height = height.0, ?longest, "no hint from the leader: building the block");
                this.hints.missed(height);
            }
            let answer = this.execute(message, ctx);
            // Ignore a send error: it only means that the caller has timed out.
            ctx.spawn(async move { drop(sender.send(answer.await)) }.into_actor(this));
        }));
        Box::pin(async move {
            receiver
                .await
                .unwrap_or_else(|_| Err(EngineError::Unavailable("the node is stopping".to_owned())))
        })
    }
}

impl Engine {
    fn execute(
        &mut self,
        message: ExecuteBlock,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<Answer<Executed>> {
        let block_id = BlockId { height: message.block.height(), hash: message.block.hash() };
        let call = Call { began: Cell::new(Instant::now()), sharing: Cell::default(), end: Cell::default() };
        let (call, looked_up, ended) = {
            let call = Rc::new(call);
            (Rc::clone(&call), Rc::clone(&call), call)
        };
        let lookup = move |this: &mut Self| {
            let answer = this.record.answer(block_id);
            if answer.is_none() {
                // Read the hint only now: it may have arrived while the request was queued.
                looked_up
                    .sharing
                    .set(this.links.hints.as_ref().map(|share| this.hints.sharing(block_id, share)));
            }
            answer
        };
        let block = message.block.clone();
        let call = move |mut engine: Box<dyn Execution>| async move {
            call.began.set(Instant::now());
            let answer = match call.sharing.take() {
                None => engine.execute_block(message.block).await,
                Some(mut sharing) => {
                    let answer = engine.execute_shared(message.block, &mut sharing).await;
                    call.end.set(Some(sharing.end()));
                    answer
                }
            };
            (engine, answer)
        };
        let end = move |this: &mut Self, ctx: &mut Context<Self>, answer: &Answer<Executed>| {
            if let (Ok(_), Some(end)) = (answer, ended.end.get()) {
                this.metrics.count(end);
            }
            let took = ended.began.get().elapsed();
            let height = block.height();
            let error = answer.as_ref().err().map(tracing::field::display);
            step!("block.execute", [Trace::Block(height)], took, error);
            step!("tx.execute", block.txs().iter().map(|tx| Trace::Tx(tx.hash())), took, error);
            // The syncer retries until the operator has added the rule, which can take days.
            if let Err(error @ EngineError::Unavailable(_)) = answer
                && !Rules::announced_by(block.header()).is_empty()
                && this.health.record_declined(error.to_string())
            {
                return;
            }
            this.end_execute(ctx, ended.began.get(), answer);
        };
        self.queue_call(ctx, "execute_block", lookup, call, end)
    }
}

impl Handler<HintShared> for Engine {
    type Result = ();

    fn handle(&mut self, HintShared(hint): HintShared, _: &mut Self::Context) {
        self.hints.shared(hint, Instant::now());
    }
}

/// Stops waiting for hints from the previous leader.
impl Handler<LeadershipChanged> for Engine {
    type Result = ();

    fn handle(&mut self, message: LeadershipChanged, _: &mut Self::Context) {
        self.hints.set_leader(message.leader, message.role == Role::Leader);
    }
}
