//! Requests a block's byte budget from the DA meter.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::da_limit::GetDaLimit;
use tokio::time::Instant;

use super::Executor;

/// Time for which the absence of a limit is trusted, so that short blocks do not pay for a request each.
const UNLIMITED_FOR: Duration = Duration::from_millis(100);

impl Executor {
    /// Builds the next block once its byte budget is known. Without a reply, only the pause bounds the backlog.
    pub(super) fn begin_metering(&mut self, ctx: &mut Context<Self>) {
        if self.round_began < self.unlimited_until {
            return self.begin_building(None, ctx);
        }
        let Some(meter) = &self.da_limit else { return self.begin_building(None, ctx) };
        let limit = meter.send(GetDaLimit).timeout(self.config.reply_within).into_actor(self);
        ctx.spawn(limit.map(|reply, this, ctx| {
            let limit = reply.ok().flatten();
            if limit.is_none() {
                this.unlimited_until = Instant::now() + UNLIMITED_FOR;
            }
            this.begin_building(limit, ctx);
        }));
    }
}
