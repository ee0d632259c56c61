//! Syncs the store in the background, so that a power cut loses only the last blocks (P15).
//!
//! No block waits for the disk. Without any sync, a node could lose blocks that its sources have pruned since, or so
//! many that it counts as new and skips them with a snapshot.

use actix::{ActorFutureExt, AsyncContext, Context, WrapFuture};
use baton_messages::types::Height;

use super::Follower;

#[derive(Debug, Default)]
pub(super) struct State {
    /// The tip at the start of the last successful sync.
    durable: Height,
    is_running: bool,
}

impl Follower {
    /// Starts a sync if the tip has changed since the last one.
    pub(super) fn begin_flush(&mut self, ctx: &mut Context<Self>) {
        if self.driver.is_closing() || self.reopening || self.flushing.is_running {
            return;
        }
        let tip = self.tip().height;
        if tip == self.flushing.durable {
            return;
        }
        self.flushing.is_running = true;
        let store = self.store.clone();
        let synced = async move { store.sync().await };
        ctx.spawn(synced.into_actor(self).map(move |synced, this, _| {
            this.flushing.is_running = false;
            // The store remembers a failure, and the next write of the progress reopens it.
            if synced.is_ok() {
                this.flushing.durable = tip;
            }
        }));
    }
}
