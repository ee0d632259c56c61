//! Handles `Offer`, which delivers pieces (headers and block data) from DA and from peers.
//!
//! The reply is delayed while the piece buffer is full, which applies backpressure to the sender. If the
//! offer comes from the sequential read of DA, the reply may request that DA be read again from an earlier
//! height.

use actix::{Context, Handler, ResponseFuture};
use baton_messages::follow::{Offer, Taken};
use baton_messages::types::DaHeight;
use tokio::sync::oneshot;

use super::Follower;
use crate::following::catch_up::Trigger;

/// An offer whose reply is delayed until the buffer has room.
pub(super) struct DelayedOffer {
    /// Whether the offer comes from the sequential DA read. Only that read can be rewound.
    reads: bool,
    reply: oneshot::Sender<Option<DaHeight>>,
}

impl Follower {
    /// Returns whether the DA read has reached the head, and the blocks in progress may show that it must be
    /// rewound. Only a reply can request that, and the reader sends no further offer until DA has a new block.
    fn may_rewind_from_head(&self) -> bool {
        self.read.is_some_and(|read| read.next > read.head)
            && self.standby.lowest_da().is_some()
            && (self.is_contested() || self.standby.has_evicted_data())
    }

    fn release(&mut self, busy: bool) {
        if self.waiting.is_empty() {
            return;
        }
        let (reading, others): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|waiting| waiting.reads);
        for waiting in others {
            // The sender of the offer may have stopped waiting.
            let _ = waiting.reply.send(None);
        }
        if !reading.is_empty() {
            self.schedule_reread();
            if busy && self.may_rewind_from_head() {
                self.waiting.extend(reading.into_iter().filter(|waiting| !waiting.reply.is_closed()));
                return;
            }
        }
        for waiting in reading {
            // Request the reread, but keep `reread_from` (the DA height of the pending reread) set until the DA
            // reader has actually rewound. The reader may have stopped or may ignore this reply.
            let _ = waiting.reply.send(self.reread_from);
        }
    }

    /// Replies to delayed offers if the buffer has room.
    ///
    /// Also replies if the follower is idle or has failed. Such a follower stores no blocks, so a further delay
    /// frees no room.
    pub(super) fn release_offers(&mut self) {
        let busy = self.driver.busy && !self.driver.has_error;
        if !busy || !self.candidates.is_half_full() {
            self.release(busy);
        }
    }
}

impl Handler<Offer> for Follower {
    type Result = ResponseFuture<Taken>;

    fn handle(&mut self, offer: Offer, ctx: &mut Context<Self>) -> Self::Result {
        let Offer { candidates, read } = offer;
        self.observe_chain_end(&candidates, read);
        let judged = self.validate_pieces(candidates, ctx);
        if let Some(read) = read {
            self.record_da_read(read);
        }
        // Update the catch-up state before storing anything, so that even a short catch-up is reported.
        // The whole offer may be stored before the next periodic update.
        self.update_catch_up(Trigger::Meanwhile);
        self.write_progress(ctx);
        let (reply, released) = oneshot::channel();
        let highest = self.highest;
        self.waiting.push(DelayedOffer { reads: read.is_some(), reply });
        self.resume(ctx);
        Box::pin(async move {
            // If the follower has stopped, do not request a reread.
            let reread = released.await.unwrap_or_default();
            Taken { judged, reread, highest }
        })
    }
}
