//! Notices that the DA network has begun anew under the same id.
//!
//! A low head proves nothing, because the DA node may lag. But a block cannot reach DA below the position that the
//! chain had before that block was made.

use baton_messages::forced_network::ForcedNetwork;
use baton_messages::types::{DaHeight, Height};
use baton_storage::StoreError;
use tracing::warn;

use super::Inbox;

/// The chain's state at one moment, for a comparison with the DA height of its next block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    position: DaHeight,
    first_unposted: Height,
    next_block: Height,
}

/// A restart that the log's position does not show yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Restart {
    pub(super) before: ForcedNetwork,
    pub(super) after: ForcedNetwork,
    /// The DA height at which the chain has continued.
    pub(super) at: DaHeight,
}

impl Inbox {
    /// Judges the last sample once its next block is on DA, and takes another.
    pub(super) fn detect_restart(&mut self, head: DaHeight) -> Result<(), StoreError> {
        let posted_to = self.reader.da_progress().headers;
        if self.sample.is_some_and(|sample| posted_to < sample.next_block) {
            return Ok(());
        }
        let Some(logged) = self.network.read(self.reader.forced()) else { return Ok(()) };
        let next_block = self.reader.tip().height.next();
        let next = Sample { position: logged.da_height, first_unposted: posted_to.next(), next_block };
        let Some(sample) = self.sample.replace(next) else { return Ok(()) };
        let epochs = self.network.epochs;
        // The position may be the start of the next epoch, or a future height from the genesis.
        let is_below = |height: DaHeight| height.0.saturating_add(epochs.size()) < sample.position.0;
        if sample.position <= epochs.first().start || !is_below(head) {
            return Ok(());
        }
        let Some(place) = self.reader.present_header_place(sample.next_block)? else { return Ok(()) };
        if !is_below(place) {
            return Ok(());
        }
        let at =
            self.reader.present_header_place(sample.first_unposted)?.map_or(place, |first| first.min(place));
        warn!(was = sample.position.0, now = at.0, "the DA network has restarted at a lower height");
        // The chain has in effect left the network and returned to it, which raises the stamp.
        let id = self.reader.da_network()?.unwrap_or_default();
        let after = self.network.moved_to("a restart").moved_to(&id);
        self.restart = Some(Restart { before: self.network, after, at });
        self.follow_network()
    }
}
