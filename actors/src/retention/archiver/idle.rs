//! Bounds the writes of an idle chain to a store that keeps every version of the head and of the newest blocks.
//!
//! A head that ends with an empty block announces a time for which further empty blocks may wait. Followers, drills and
//! restores read it there, so they do not take the pause for a failure.

use baton_messages::types::{Height, Timestamp};

use super::Task;
use crate::retention::archive::{Head, MAX_RUN_BLOCKS};

impl Task {
    /// Returns [`Head::idle_seconds`] for a head that ends with the block `last`.
    pub(super) fn idle_seconds(&self, last: Height) -> Option<u64> {
        let seconds = self.setup.idle_interval.as_secs();
        (seconds > 0 && self.setup.archive.0.keeps_versions() && self.is_empty(last)).then_some(seconds)
    }

    /// Returns whether everything that the head lacks may still wait.
    pub(super) fn is_idle(&self, head: &Head, now: Timestamp) -> bool {
        let tip = self.reader.tip().height;
        if head.idle_seconds.is_none() || tip.0.saturating_sub(head.last.0) > MAX_RUN_BLOCKS {
            return false;
        }
        let Ok(Some(last)) = self.reader.header(head.last) else { return false };
        now.distance(last.time) < head.idle_time()
            && self.reader.pause().is_none()
            && head.point.pause.is_none()
            && self.reader.tip_proposer().is_ok_and(|proposer| proposer == last.proposer_address)
            && head.revoked == self.revoked()
            && self.reader.da_network().is_ok_and(|id| id == head.da_network)
            && (head.last.next().0..=tip.0).all(|height| self.is_empty(Height(height)))
    }

    fn is_empty(&self, height: Height) -> bool {
        matches!(self.reader.block(height), Ok(Some(block)) if block.txs().is_empty())
    }
}
