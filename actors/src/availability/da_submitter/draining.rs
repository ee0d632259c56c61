//! Ends posting in order. The next leader would wait in vain for a submission that the log announces, but that never
//! left this process.
//!
//! Before a hand-off it is enough to pass the submission to the DA actor, which outlives the grant. Before a clean stop
//! the submission must be complete.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::command::Lane;
use baton_messages::supervisor::{Drain, HoldSubmissions};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::DaSubmitter;

const LANES: u32 = 2;

/// The permits to announce a submission: one for each lane. A hand-off takes both.
#[derive(Clone, Debug)]
pub(super) struct Permits(Arc<Semaphore>);

impl Default for Permits {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(LANES as usize)))
    }
}

impl Permits {
    pub(super) async fn take(&self, count: u32) -> OwnedSemaphorePermit {
        self.0.clone().acquire_many_owned(count).await.expect("the semaphore is never closed")
    }
}

#[derive(Debug, Default)]
pub(super) struct DrainState {
    pub(super) permits: Permits,
    has_begun: bool,
    /// The lanes whose current step is a post.
    posting: BTreeSet<Lane>,
    /// Dropping the sender replies to the request.
    reply: Option<oneshot::Sender<()>>,
}

impl DrainState {
    pub(super) const fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub(super) fn post_began(&mut self, lane: Lane) {
        self.posting.insert(lane);
    }

    pub(super) fn step_ended(&mut self, lane: Lane) {
        self.posting.remove(&lane);
        if self.posting.is_empty() {
            self.reply = None;
        }
    }
}

impl Handler<Drain> for DaSubmitter {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Drain, _: &mut Context<Self>) -> Self::Result {
        let (reply, drained) = oneshot::channel();
        self.drain.has_begun = true;
        if !self.drain.posting.is_empty() {
            self.drain.reply = Some(reply);
        }
        Box::pin(async move {
            let _ = drained.await;
        })
    }
}

impl Handler<HoldSubmissions> for DaSubmitter {
    type Result = ResponseFuture<Box<dyn Debug + Send>>;

    fn handle(&mut self, _: HoldSubmissions, _: &mut Context<Self>) -> Self::Result {
        let permits = self.drain.permits.clone();
        Box::pin(async move { Box::new(permits.take(LANES).await) as Box<dyn Debug + Send> })
    }
}
