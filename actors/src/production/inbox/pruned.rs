//! Decides where the inbox continues after the DA node has pruned its next height.
//!
//! Skipping an epoch that full nodes can still read would be censorship, so a young DA node is no reason for it.

use std::time::Duration;

use baton_messages::command::ForcedPosition;
use baton_messages::da::DaError;
use baton_messages::types::DaHeight;
use tracing::warn;

use super::Inbox;
use crate::availability::da_tail;
use crate::production::forced_switch;

impl Inbox {
    /// Continues at or above `tail`, or returns the reason why the inbox waits for the pruned blocks.
    pub(super) fn skip_pruned(&mut self, tail: DaHeight) -> Option<DaError> {
        let logged = self.logged().unwrap_or_default();
        let next = self.stream.next();
        let head = self.head.map_or(tail, |head| head.height);
        let block_time =
            self.block_time_estimator.block_time().unwrap_or(Duration::MAX).min(self.config.da_block_time);
        let from = if next >= tail {
            return None;
        } else if forced_switch::is_off(logged) {
            tail.max(forced_switch::look_back(self.network.epochs, self.last_posted().min(head)))
        } else if self.start > next {
            tail.min(self.start)
        } else if da_tail::has_expired(tail, head, block_time) {
            tail
        } else {
            return Some(DaError::Pruned(format!("{next}, its oldest is {tail}")));
        };
        let da_height = da_tail::first_whole_epoch(self.network.epochs, from);
        warn!(
            from = next.0,
            to = da_height.0,
            "DA has pruned these heights: their forced transactions are skipped"
        );
        self.skipped = Some((logged, ForcedPosition { da_height, tx_index: 0 }));
        self.follow_log();
        None
    }
}
