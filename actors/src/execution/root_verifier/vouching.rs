//! Confirms the state that the pool has read, so that a wrong state drops no transaction.

use actix::{Context, Handler, ResponseFuture};
use baton_messages::roots::AwaitRoot;
use tokio::sync::oneshot;

use super::{RootVerifier, comparable};

/// The pool's request.
#[derive(Debug)]
pub(super) struct Inquiry {
    request: AwaitRoot,
    reply: oneshot::Sender<bool>,
}

impl RootVerifier {
    /// Replies to the pool once its root is decided.
    pub(super) fn answer_pool(&mut self) {
        let Some(inquiry) = &self.inquiry else { return };
        let Some(is_right) = self.is_right(&inquiry.request) else { return };
        if let Some(Inquiry { reply, .. }) = self.inquiry.take() {
            // The pool may have stopped waiting.
            let _ = reply.send(is_right);
        }
    }

    /// Compares a root with the next header's, or with the one that this leader has counted. `None` without either.
    fn is_right(&self, AwaitRoot { height, root }: &AwaitRoot) -> Option<bool> {
        if *height < self.tip() {
            let header = self.reader.header(height.next());
            return Some(matches!(header, Ok(Some(header)) if header.app_hash == root.0));
        }
        let (_, decided) = self.decided.as_ref().filter(|(decided_at, _)| decided_at == height)?;
        Some(*decided == comparable(root.clone()))
    }
}

impl Handler<AwaitRoot> for RootVerifier {
    type Result = ResponseFuture<bool>;

    fn handle(&mut self, request: AwaitRoot, ctx: &mut Context<Self>) -> Self::Result {
        let (reply, replied) = oneshot::channel();
        self.inquiry = Some(Inquiry { request, reply });
        self.review(ctx);
        Box::pin(async move { replied.await.unwrap_or(false) })
    }
}
