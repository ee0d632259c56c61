//! Gives the history actor access to the engine's records of old blocks.

use actix::{Context, Handler, MessageResult, ResponseFuture};
use baton_messages::history::{GetEngineHistory, StoreHistory};
use futures::FutureExt;

use super::{Answer, Engine, Execution};

impl Handler<GetEngineHistory> for Engine {
    type Result = MessageResult<GetEngineHistory>;

    fn handle(&mut self, _: GetEngineHistory, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.history.clone())
    }
}

impl Handler<StoreHistory> for Engine {
    type Result = ResponseFuture<Answer<()>>;

    fn handle(&mut self, StoreHistory(verified): StoreHistory, ctx: &mut Context<Self>) -> Self::Result {
        let call = |mut engine: Box<dyn Execution>| async move {
            // Background work must not make the engine unhealthy, so its result is wrapped.
            let answer = engine.store_history(verified).await;
            (engine, Ok(answer))
        };
        let answer = self.queue_call(ctx, "store_history", |_| None, call, |_, _, _| {});
        Box::pin(answer.map(|answer| answer.unwrap_or_else(Err)))
    }
}
