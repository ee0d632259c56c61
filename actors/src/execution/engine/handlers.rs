//! Handlers for the engine actor's simple requests. Each one queues a call to the adapter, except `Shutdown`.

use actix::{Context, Handler, ResponseFuture};
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, ExecutionInfo, FilterStatus, FilterTxs, GetExecutionInfo,
    GetNextProposer, GetPosition, InitChain, PendingTxs, PrepareBlocks, Rollback, SetFinal,
};
use baton_messages::floor::{GetDurableHeight, ResumeBefore};
use baton_messages::sequencer::{Receipt, SubmitError, SubmitTxs};
use baton_messages::supervisor::Shutdown;
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use futures::FutureExt;

use super::{Answer, Engine, Execution};

/// The `lookup` argument of `queue_call` for calls whose results are not cached.
fn no_lookup<T>(_: &mut Engine) -> Option<Answer<T>> {
    None
}

/// The `end` argument of `queue_call` for calls that do not change the actor's state.
fn unchanged<T>(_: &mut Engine, _: &mut Context<Engine>, _: &Answer<T>) {}

impl Handler<InitChain> for Engine {
    type Result = ResponseFuture<Answer<StateRoot>>;

    fn handle(&mut self, message: InitChain, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let answer = engine.init_chain(message).await;
            (engine, answer)
        };
        self.queue_call(ctx, "init_chain", no_lookup, call, unchanged)
    }
}

impl Handler<PendingTxs> for Engine {
    type Result = ResponseFuture<Answer<Vec<Tx>>>;

    fn handle(&mut self, message: PendingTxs, ctx: &mut Self::Context) -> Self::Result {
        let call = move |mut engine: Box<dyn Execution>| async move {
            let answer = engine.pending_txs(message).await;
            (engine, answer)
        };
        self.queue_call(ctx, "pending_txs", no_lookup, call, unchanged)
    }
}

impl Handler<FilterTxs> for Engine {
    type Result = ResponseFuture<Answer<Vec<FilterStatus>>>;

    fn handle(&mut self, message: FilterTxs, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let tx_count = message.txs.len();
            let answer = engine.filter_txs(message).await;
            (engine, answer.and_then(|statuses| check_count(&statuses, tx_count).map(|()| statuses)))
        };
        self.queue_call(ctx, "filter_txs", no_lookup, call, unchanged)
    }
}

impl Handler<BuildBlock> for Engine {
    type Result = ResponseFuture<Answer<Built>>;

    fn handle(&mut self, message: BuildBlock, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let tx_count = message.candidates.txs.len();
            let answer = engine.build_block(message).await;
            (engine, answer.and_then(|built| check_count(&built.statuses, tx_count).map(|()| built)))
        };
        let end = |this: &mut Self, ctx: &mut Context<Self>, answer: &Answer<Built>| {
            this.built_in = this.built_in.mul_f64(answer.as_ref().map_or(0.0, repeated_share));
            if answer.as_ref().is_ok_and(|built| built.is_executed) {
                this.begin_finishing_build(ctx);
            }
        };
        self.queue_call(ctx, super::BUILD, no_lookup, call, end)
    }
}

impl Engine {
    fn begin_finishing_build(&mut self, ctx: &mut Context<Self>) {
        let call = |mut engine: Box<dyn Execution>| async move {
            // The call blocks this thread, so let the reply to `BuildBlock` leave first.
            tokio::task::yield_now().await;
            engine.finish_build().await;
            (engine, Ok(()))
        };
        // The call is queued at once, and runs although its result is not awaited.
        drop(self.queue_call(ctx, "finish_build", no_lookup, call, unchanged));
    }
}

/// Returns the share of a build that the followers repeat. The rest, such as the work on a flood of invalid
/// candidates, would burden any leader, and must not make this one look slow.
fn repeated_share(built: &Built) -> f64 {
    let tried = built
        .statuses
        .iter()
        .filter(|status| !matches!(status, FilterStatus::Postpone | FilterStatus::Later));
    let included =
        tried.clone().filter(|status| !matches!(status, FilterStatus::Remove | FilterStatus::Hold)).count();
    if built.is_executed { included as f64 / tried.count().max(1) as f64 } else { 0.0 }
}

/// Checks that the engine returned one status per transaction.
fn check_count(statuses: &[FilterStatus], tx_count: usize) -> Answer<()> {
    match statuses.len() {
        count if count == tx_count => Ok(()),
        count => {
            Err(EngineError::Unavailable(format!("the engine classified {count} of {tx_count} transactions")))
        }
    }
}

/// A busy engine misses the announcement.
impl Handler<PrepareBlocks> for Engine {
    type Result = ();

    fn handle(&mut self, PrepareBlocks(blocks): PrepareBlocks, _: &mut Self::Context) {
        if let Some(engine) = &mut self.execution {
            engine.prepare_blocks(blocks);
        }
    }
}

impl Handler<GetNextProposer> for Engine {
    type Result = ResponseFuture<Answer<Option<Hash>>>;

    fn handle(&mut self, message: GetNextProposer, ctx: &mut Self::Context) -> Self::Result {
        let call = move |mut engine: Box<dyn Execution>| async move {
            let answer = engine.next_proposer(message.after).await;
            (engine, answer)
        };
        self.queue_call(ctx, super::NEXT_PROPOSER, no_lookup, call, unchanged)
    }
}

impl Handler<SetFinal> for Engine {
    type Result = ResponseFuture<Answer<()>>;

    fn handle(&mut self, message: SetFinal, ctx: &mut Self::Context) -> Self::Result {
        let call = move |mut engine: Box<dyn Execution>| async move {
            let answer = engine.set_final(message.height).await;
            (engine, answer)
        };
        let end = move |this: &mut Self, ctx: &mut Context<Self>, answer: &Answer<()>| {
            if answer.is_ok() {
                this.begin_completing(message.height, ctx);
            }
        };
        self.queue_call(ctx, "set_final", no_lookup, call, end)
    }
}

impl Handler<GetExecutionInfo> for Engine {
    type Result = ResponseFuture<Answer<ExecutionInfo>>;

    fn handle(&mut self, _: GetExecutionInfo, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let answer = engine.execution_info().await;
            (engine, answer)
        };
        self.queue_call(ctx, "execution_info", no_lookup, call, unchanged)
    }
}

impl Handler<GetPosition> for Engine {
    type Result = ResponseFuture<Answer<EnginePosition>>;

    fn handle(&mut self, _: GetPosition, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let answer = engine.position().await;
            (engine, answer)
        };
        self.queue_call(ctx, "position", no_lookup, call, |this, _, answer| this.end_position(answer))
    }
}

impl Handler<GetDurableHeight> for Engine {
    type Result = ResponseFuture<Answer<Option<Height>>>;

    fn handle(&mut self, _: GetDurableHeight, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let answer = engine.durable_height().await;
            (engine, answer)
        };
        self.queue_call(ctx, "durable_height", no_lookup, call, unchanged)
    }
}

impl Handler<ResumeBefore> for Engine {
    type Result = ResponseFuture<Answer<()>>;

    fn handle(&mut self, message: ResumeBefore, ctx: &mut Self::Context) -> Self::Result {
        let call = move |mut engine: Box<dyn Execution>| async move {
            let answer = engine.resume_before(&message.0).await;
            (engine, answer)
        };
        self.queue_call(ctx, "resume_before", no_lookup, call, unchanged)
    }
}

impl Handler<Rollback> for Engine {
    type Result = ResponseFuture<Answer<EnginePosition>>;

    fn handle(&mut self, message: Rollback, ctx: &mut Self::Context) -> Self::Result {
        let call = move |mut engine: Box<dyn Execution>| async move {
            let answer = engine.rollback(message.height).await;
            (engine, answer)
        };
        self.queue_call(ctx, "rollback", no_lookup, call, |this, _, answer| this.end_rollback(answer))
    }
}

/// Drops the queued calls and does not wait for the running one. Unfinished work is repeated after the
/// restart.
impl Handler<Shutdown> for Engine {
    type Result = ();

    fn handle(&mut self, _: Shutdown, _: &mut Self::Context) {
        self.is_stopped = true;
        self.waiting.clear();
    }
}

/// Adds transactions to the engine's pool, if the engine has one. The reaper later moves them to the sequencer.
impl Handler<SubmitTxs> for Engine {
    type Result = ResponseFuture<Result<Vec<Receipt>, SubmitError>>;

    fn handle(&mut self, message: SubmitTxs, ctx: &mut Self::Context) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            let answer = engine.submit_txs(message.txs).await;
            (engine, Ok(answer))
        };
        let answer = self.queue_call(ctx, super::SUBMIT, no_lookup, call, unchanged);
        let refused = |error: EngineError| Err(SubmitError::NotReady(error.to_string()));
        Box::pin(answer.map(move |answer| answer.unwrap_or_else(refused)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_included_candidates_count_towards_the_engines_time() {
        use FilterStatus::{Hold, Later, Remove};
        let statuses = vec![FilterStatus::Ok, Remove, Remove, Hold, Later];
        assert_eq!(repeated_share(&Built { statuses: statuses.clone(), is_executed: true }), 0.25);
        assert_eq!(repeated_share(&Built { statuses, is_executed: false }), 0.0);
        assert_eq!(repeated_share(&Built { statuses: vec![], is_executed: true }), 0.0);
    }
}
