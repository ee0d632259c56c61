//! Graceful shutdown of the sequencer.
//!
//! By the time the sequencer shuts down, this node has already handed off leadership. The new leader normally
//! receives this node's queue within milliseconds and includes the transactions in its next block. The
//! sequencer therefore keeps running briefly while work is pending.
//!
//! Each waiting client gets either its result or a shutdown error. Transactions that are not forwarded in
//! time stay on disk and are forwarded after the restart (P3).

use std::time::Duration;

use actix::{AsyncContext, Context, Handler, ResponseFuture};
use baton_messages::supervisor::Shutdown;
use tokio::sync::oneshot;
use tracing::info;

use super::Sequencer;

/// Maximum time that shutdown waits for pending work.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that shutdown waits for another member to become leader.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_millis(300);

impl Handler<Shutdown> for Sequencer {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: Shutdown, ctx: &mut Context<Self>) -> Self::Result {
        let (ended, end) = oneshot::channel();
        self.leaving.get_or_insert_default().push(ended);
        ctx.run_later(DRAIN_TIMEOUT, |this, _| this.leave());
        ctx.run_later(NEW_LEADER_TIMEOUT, |this, _| {
            if !this.forwarder.is_led() {
                this.leave();
            }
        });
        self.review_leaving();
        Box::pin(async move {
            // An error means that the sequencer was dropped, which also completes the shutdown.
            let _ = end.await;
        })
    }
}

impl Sequencer {
    /// Completes a pending shutdown once no client is waiting and all transactions are forwarded.
    pub(super) fn review_leaving(&mut self) {
        if self.leaving.is_none() || !self.waiters.is_empty() || self.appending || self.incoming_txs > 0 {
            return;
        }
        if self.queue.count_from(self.forwarder.taken()) == 0 {
            self.leave();
        }
    }

    fn leave(&mut self) {
        let Some(leaving) = &mut self.leaving else { return };
        let waiting = self.waiters.stop();
        if waiting > 0 {
            info!(waiting, queued = self.queue.len(), "stopping: referring waiting clients to the leader");
        }
        for ended in leaving.drain(..) {
            // The caller may have timed out.
            let _ = ended.send(());
        }
    }
}
