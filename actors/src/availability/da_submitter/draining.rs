//! Completes the running submissions before a clean stop. The next leader would wait a whole mempool period for one
//! that the log announces, but that never left this process.

use std::collections::BTreeSet;

use actix::{Context, Handler, ResponseFuture};
use baton_messages::command::Lane;
use baton_messages::supervisor::Drain;
use tokio::sync::oneshot;

use super::DaSubmitter;

#[derive(Debug, Default)]
pub(super) struct DrainState {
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
