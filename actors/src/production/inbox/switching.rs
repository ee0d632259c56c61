//! Moves the inbox near the present when forced inclusion is switched on, so that the chain's age costs nothing.

use std::time::Duration;

use baton_messages::command::ForcedPosition;
use baton_messages::types::DaHeight;
use tracing::info;

use super::Inbox;
use crate::production::forced_switch;

/// Number of old DA blocks that are read completely. If the setting was only missing for a short time, full nodes may
/// be waiting for their transactions.
const MAX_UNSKIPPED_BLOCKS: u64 = 1_000;

impl Inbox {
    /// Returns whether no DA height has been read since the switch. Blocks then keep the position that records
    /// forced inclusion as off, because only that position allows skipping the heights that turn out to be pruned.
    pub(super) fn is_switching(&self) -> bool {
        let first = self.network.epochs.position(self.position()).da_height.max(DaHeight(1));
        self.switched_at > DaHeight(0)
            && self.stream.next() <= first
            && forced_switch::is_off(self.reader.forced())
    }

    /// Skips the old epochs of a chain that has run without forced inclusion. Called with the first DA head.
    pub(super) fn skip_unforced(&mut self, head: DaHeight) {
        let logged = self.logged().unwrap_or_default();
        if !forced_switch::is_off(logged) {
            return;
        }
        // A block can reach DA long after it was made. The chain has ignored no epoch that is newer than its tip.
        let block_time = self.config.da_block_time.max(Duration::from_nanos(1));
        let since_tip = self.age(self.reader.tip().time).as_nanos() / block_time.as_nanos();
        let made_at = DaHeight(head.0.saturating_sub(u64::try_from(since_tip).unwrap_or(u64::MAX)));
        let present = self.last_posted().min(made_at);
        let da_height = self.network.epochs.at(forced_switch::look_back(self.network.epochs, present)).start;
        if da_height <= self.stream.next() {
            return;
        }
        self.switched_at = present;
        if present.0 - self.stream.next().0 <= MAX_UNSKIPPED_BLOCKS {
            return;
        }
        info!(from = da_height.0, "forced inclusion is switched on: older DA heights are not read");
        self.skipped = Some((logged, ForcedPosition { da_height, tx_index: 0 }));
        self.follow_log();
    }
}
