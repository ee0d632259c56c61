//! Tests whether this member can post, for a leader that cannot (ADR 79).

use std::rc::Rc;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MessageResult, WrapFuture};
use baton_messages::da::{Blob, DaTrial, Namespace, TryPosting};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::info;

use super::Da;
use crate::availability::da_network::MARKERS;

impl Handler<TryPosting> for Da {
    type Result = MessageResult<TryPosting>;

    /// Reuses a result for the DA limit, which bounds the fees however often other members request it.
    fn handle(&mut self, _: TryPosting, ctx: &mut Context<Self>) -> Self::Result {
        let valid_for = self.config.request_timeout.max(self.config.block_time.saturating_mul(5));
        if let Some((trial, at)) = self.trial
            && (trial == DaTrial::Running || at.elapsed() < valid_for)
        {
            return MessageResult(trial);
        }
        self.trial = Some((DaTrial::Running, Instant::now()));
        let layer = Rc::clone(&self.layer);
        let marker = Blob { namespace: Namespace::of(MARKERS), data: Bytes::from_static(b"trial") };
        let posted = self.run("submit", &self.submits, async move { layer.submit(&[marker]).await });
        ctx.spawn(posted.into_actor(self).map(|posted, this, _| {
            let trial = match posted {
                Ok(height) => {
                    info!(da_height = height.0, "the leader cannot post to DA, but this member can");
                    DaTrial::Included
                }
                Err(error) => {
                    info!(%error, "the leader cannot post to DA, and neither can this member");
                    DaTrial::Failed
                }
            };
            this.trial = Some((trial, Instant::now()));
        }));
        MessageResult(DaTrial::Running)
    }
}
