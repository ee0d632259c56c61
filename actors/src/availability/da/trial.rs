//! Tests whether this member can post, for a leader that cannot (ADR 79).

use std::rc::Rc;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MessageResult, WrapFuture};
use baton_messages::da::{Blob, DaError, DaTrial, Namespace, TryPosting};
use baton_storage::Reader;
use bytes::Bytes;
use tokio::time::Instant;
use tracing::info;

use super::{Da, DaLayer};
use crate::availability::da_cost::fee_of_backlog;
use crate::availability::da_network::MARKERS;
use crate::support::blocking::blocking;

/// Refuses a trial that this member could not follow up as the leader. It would spend the last funds, which the
/// members may share, and move the lead in vain. Unknown funds are left to the trial.
async fn check_funds(layer: &dyn DaLayer, backlog: Option<Reader>) -> Result<(), DaError> {
    let Some(reader) = backlog else { return Ok(()) };
    let Some(budget) = layer.budget().await else { return Ok(()) };
    let fees = blocking(reader.completion(), move || fee_of_backlog(&reader, budget.pricing)).await;
    let fees = fees.map_err(|error| DaError::NotSent(format!("cannot read the waiting blocks: {error}")))?;
    let needed = fees.saturating_add(budget.pricing.fee([1]));
    if budget.utia < needed {
        return Err(DaError::Rejected(format!(
            "insufficient funds: a trial and the waiting blocks need {needed} utia, and {} are left",
            budget.utia
        )));
    }
    Ok(())
}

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
        let backlog = self.backlog.clone();
        let posted = self.run("submit", &self.submits, async move {
            check_funds(&*layer, backlog).await?;
            layer.submit(&[marker]).await
        });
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
