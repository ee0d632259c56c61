//! Decides which snapshots and blocks an archive keeps. This module does no I/O.
//!
//! A restored sequencer starts from a snapshot below all the blocks that it must keep: the *anchor*. Some later
//! snapshots are kept as its *successors*, which take its place as the chain grows.

use baton_messages::types::Height;

use crate::retention::archive::{Head, Listed, MAX_RUN_BLOCKS};

/// The limits of an archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// Number of newest snapshots to keep.
    pub snapshots: usize,
    /// Number of newest blocks to keep; zero keeps all.
    pub blocks: u64,
    /// Number of blocks that the members keep; zero if all.
    pub member_blocks: u64,
}

impl Retention {
    fn depth(&self) -> u64 {
        self.blocks.max(self.member_blocks)
    }

    /// Returns the height from which these limits keep every block, whatever the head states.
    pub(super) fn needed_from(&self, tip: Height) -> Height {
        Height(if self.blocks == 0 { 0 } else { tip.0.saturating_sub(self.depth()) })
    }

    /// Returns the anchor of an archive that ends with the block `last`.
    pub(super) fn anchor(&self, head: &Head, last: Height) -> Option<Height> {
        let heights = head.snapshots.iter().map(|listed| listed.height);
        heights.filter(|height| height.0.saturating_add(self.depth()) <= last.0).max()
    }

    /// Lists a new snapshot, and removes from the head what is no longer needed at the block `last`.
    pub(super) fn add(&self, head: &mut Head, snapshot: Listed, last: Height) {
        if snapshot.height < head.first
            || head.snapshots.iter().any(|listed| listed.height >= snapshot.height)
        {
            return;
        }
        head.snapshots.push(snapshot);
        let depth = self.depth();
        let anchor = self.anchor(head, last);
        let recent_from = head.snapshots[head.snapshots.len().saturating_sub(self.snapshots.max(1))].height;
        // The anchor and its successors are at least half the depth apart.
        let mut keep_from = anchor.unwrap_or_default();
        head.snapshots.retain(|listed| {
            let is_anchor_or_successor = listed.height >= keep_from;
            if is_anchor_or_successor {
                keep_from = Height(listed.height.0.saturating_add(depth / 2));
            }
            is_anchor_or_successor || listed.height >= recent_from
        });
        if self.blocks > 0 && anchor.is_some() {
            // No run crosses such a multiple.
            head.first = head.first.max(Height(head.snapshots[0].height.0 / MAX_RUN_BLOCKS * MAX_RUN_BLOCKS));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_always_finds_its_blocks_and_the_archive_stays_bounded() {
        for (blocks, member_blocks) in [(0, 0), (0, 50_000), (300, 0), (80_000, 2_000), (2_000, 80_000)] {
            let retention = Retention { snapshots: 2, blocks, member_blocks };
            let depth = blocks.max(member_blocks);
            let mut head = Head { first: Height(1), ..Head::default() };
            for height in (1..400).map(|number| number * 1_000) {
                head.last = Height(height + 30);
                retention.add(
                    &mut head,
                    Listed { height: Height(height), ..Listed::default() },
                    Height(height + 30),
                );
                assert!(head.snapshots.len() <= 5 && head.first <= head.snapshots[0].height, "{head:?}");
                assert!(
                    head.snapshots_below(depth).next().is_some()
                        || (head.first.0 == 1 && height <= depth + 1_000)
                );
                assert!(if blocks == 0 {
                    head.first.0 == 1
                } else {
                    height - head.first.0 <= 2 * depth + 2_000
                });
            }
            assert!(head.snapshots.iter().rev().take(2).map(|listed| listed.height.0).eq([399_000, 398_000]));
        }
    }
}
