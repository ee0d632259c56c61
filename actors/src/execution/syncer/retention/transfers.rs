//! Expires the holds of idle snapshot transfers.

use std::time::Duration;

use actix::{AsyncContext, Context, WrapFuture};
use baton_messages::types::Height;
use tracing::warn;

use super::super::{IDLE_CHECK_FACTOR, Syncer};
use crate::support::blocking::blocking;

/// Minimum time for which a hold outlasts its last request, in multiples of `retry_after`: 30 s on a real node.
const MIN_LEASE_FACTOR: u32 = 120;
/// Number of renewals that a receiver sends within the minimum lease.
const RENEWALS_PER_LEASE: u32 = 6;

impl Syncer {
    fn min_lease(&self) -> Duration {
        self.config.retry_after * MIN_LEASE_FACTOR
    }

    /// Returns the interval at which this node renews its hold on another node's snapshot.
    pub(in crate::execution::syncer) fn renewal_interval(&self) -> Duration {
        self.min_lease() / RENEWALS_PER_LEASE
    }

    /// Returns the lowest held snapshot whose later blocks are still stored.
    pub(super) fn lowest_transfer(&self) -> Option<Height> {
        let held = self.retention.setup.snapshots.as_ref()?.snapshots.held_by_transfers();
        held.into_iter().find(|height| *height >= self.reader.pruned())
    }

    /// Advances the transfers by the interval of the idle check, and releases the expired ones.
    pub(in crate::execution::syncer) fn expire_transfers(&mut self, ctx: &mut Context<Self>) {
        let Some(plan) = &self.retention.setup.snapshots else { return };
        let interval = self.config.retry_after * IDLE_CHECK_FACTOR;
        let ended = plan.snapshots.advance_transfers(interval, self.min_lease());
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
