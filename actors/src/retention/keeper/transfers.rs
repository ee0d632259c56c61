//! Expires the holds of idle snapshot transfers.

use actix::{AsyncContext, Context, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Height;
use tracing::warn;

use super::Keeper;
use crate::support::blocking::blocking;

impl Keeper {
    /// Returns the lowest held snapshot whose later blocks are still stored.
    pub(super) fn lowest_transfer(&self) -> Option<Height> {
        let held = self.setup.holds.snapshots.as_ref()?.snapshots.held_by_transfers();
        held.into_iter().find(|height| *height >= self.setup.reader.pruned())
    }

    /// Advances the transfers by one interval, and releases the expired ones.
    pub(super) fn expire_transfers(&mut self, ctx: &mut Context<Self>) {
        let Some(plan) = &self.setup.holds.snapshots else { return };
        if planted(Mutation::TransferHoldsForEver) {
            return;
        }
        let ended = plan.snapshots.advance_transfers(self.setup.interval, self.setup.min_lease);
        if ended.is_empty() {
            return;
        }
        let (snapshots, completion) = (plan.snapshots.clone(), plan.store.completion());
        let released = async move {
            if let Err(error) = blocking(completion, move || snapshots.release(&ended)).await {
                warn!(%error, "cannot remove a snapshot after its transfer");
            }
        };
        ctx.spawn(released.into_actor(self));
    }
}
