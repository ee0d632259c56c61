//! Shrinks blocks while pruning stands still on a nearly full disk. See `docs/adr/0089-holds.md`.
//!
//! The held blocks may be the last copy, so they stay. Smaller blocks postpone the stop at `disk.min_free`.

use std::sync::Arc;

use baton_messages::holds::RetentionView;
use tokio::sync::watch;

/// Number of blocks for which the remaining space must suffice, at any time.
const LASTING_BLOCKS: u64 = 4_096;

/// The sources of the byte budget that the leader's disk allows.
#[derive(Clone)]
pub struct DiskBudget {
    /// The state of this node's pruning.
    pub retention: watch::Receiver<RetentionView>,
    /// Returns whether the disk has room for blocks beyond the retention.
    pub has_room: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Returns the free space above the disk's minimum, in bytes, if it is measured.
    pub free_bytes: Arc<dyn Fn() -> Option<u64> + Send + Sync>,
}

baton_ports::debug_with!(DiskBudget { retention });

impl DiskBudget {
    /// Returns the bytes that the next block may take from the queue, or `None` if the disk sets no limit.
    pub(super) fn get(&self) -> Option<usize> {
        if (self.has_room)() || self.retention.borrow().pruning_stalled_seconds == 0 {
            return None;
        }
        let free = (self.free_bytes)()?;
        usize::try_from(free / LASTING_BLOCKS).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_shrink_only_while_held_blocks_fill_the_disk() {
        for (case, has_room, pruning_stalled_seconds, free_mib, expected_kib) in [
            ("enough room", true, 60, 4_096_u64, None),
            ("pruning makes room", false, 0, 768, None),
            ("a hold", false, 60, 768, Some(192_usize)),
            ("shortly before the stop", false, 60, 8, Some(2)),
        ] {
            let view = RetentionView { pruning_stalled_seconds, ..RetentionView::default() };
            let budget = DiskBudget {
                retention: watch::channel(view).1,
                has_room: Arc::new(move || has_room),
                free_bytes: Arc::new(move || Some(free_mib << 20)),
            };
            assert_eq!(budget.get(), expected_kib.map(|kib| kib << 10), "{case}");
        }
    }
}
