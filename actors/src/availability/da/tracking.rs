//! Reports the ids, the outcomes and the fees of the transactions that the DA layer signs (ADR 79).
//!
//! Fees are counted here because this actor outlives every grant, and also posts trials and markers.

use std::rc::Rc;
use std::time::Duration;

use actix::{AsyncContext, Context, Handler, MessageResult, ResponseFuture, WrapFuture};
use baton_messages::da::{GetTxHeight, GetTxId};
use baton_messages::types::DaHeight;
use tokio::time::{sleep, timeout};

use super::Da;

const FEE_INTERVAL: Duration = Duration::from_secs(1);

impl Da {
    pub(super) fn begin_counting_fees(&self, ctx: &mut Context<Self>) {
        let Some(paid) = self.fees.clone() else { return };
        let layer = Rc::clone(&self.layer);
        let counting = async move {
            while let Some(tracker) = layer.tracker() {
                sleep(FEE_INTERVAL).await;
                let network = layer.network().unwrap_or_default();
                paid.inc_by(tracker.take_fees(&network).await);
            }
        };
        ctx.spawn(counting.into_actor(self));
    }
}

impl Handler<GetTxId> for Da {
    type Result = MessageResult<GetTxId>;

    fn handle(&mut self, request: GetTxId, _: &mut Context<Self>) -> Self::Result {
        let tracker = self.layer.tracker();
        MessageResult(tracker.and_then(|tracker| tracker.tx_id(&request.blobs, request.timeout_height)))
    }
}

impl Handler<GetTxHeight> for Da {
    type Result = ResponseFuture<Option<DaHeight>>;

    fn handle(&mut self, GetTxHeight(id): GetTxHeight, _: &mut Context<Self>) -> Self::Result {
        let layer = Rc::clone(&self.layer);
        let limit = self.config.request_timeout;
        Box::pin(async move {
            let tracker = layer.tracker()?;
            // The caller has read the head, which fails on another network than the chain's.
            let network = layer.network().unwrap_or_default();
            timeout(limit, tracker.tx_height(&network, id)).await.ok().flatten()
        })
    }
}
