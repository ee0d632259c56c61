//! Chooses the heights of the next batch. This module does no I/O.

use baton_messages::history::{Parts, ReadHistory};
use baton_messages::holds::window_below;
use baton_messages::types::Height;

/// Maximum number of blocks in a batch.
pub(super) const MAX_BLOCKS: usize = 256;
/// Size at which a batch ends, in bytes. Its first block may be larger.
pub(super) const MAX_BYTES: usize = 1 << 20;
/// Number of transactions at which a batch ends. The engine writes an index entry for each of them between two
/// blocks.
pub(super) const MAX_TXS: usize = 2_048;

/// The heights that determine the next batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Watermarks {
    pub(super) tip: Height,
    /// The lowest height within the retention limit.
    pub(super) wanted: Height,
    /// The engine's lowest verified record.
    pub(super) first_record: Height,
    /// The lowest height from which the store has all bodies.
    pub(super) first_body: Height,
    /// The height up to which the store lacks bodies that the keeper does not fetch.
    pub(super) pruned: Height,
}

/// Returns the lowest height within the retention limit. Pruning removes only lower blocks.
pub(super) fn wanted(floor: Height, tip: Height, keep_blocks: Option<u64>) -> Height {
    window_below(tip, keep_blocks).max(floor)
}

/// Returns the next batch, or `None` if the history is complete or the keeper must store blocks first.
pub(super) fn next(now: &Watermarks) -> Option<ReadHistory> {
    let from = now.first_record.previous().max(now.pruned);
    // The state root after a block is in the next header.
    if from < now.wanted || from >= now.tip {
        return None;
    }
    let lowest = now.wanted.max(Height(from.0.saturating_sub(MAX_BLOCKS as u64 - 1)));
    if from >= now.first_body {
        return Some(ReadHistory { from, down_to: lowest.max(now.first_body), parts: Parts::Records });
    }
    let adjoins = from == now.pruned && from.next() == now.first_body;
    adjoins.then_some(ReadHistory { from, down_to: lowest, parts: Parts::RecordsAndBlocks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_descend_to_the_retention_limit() {
        let records = Parts::Records;
        let blocks = Parts::RecordsAndBlocks;
        for (case, [tip, wanted, first_record, first_body, pruned], expected) in [
            ("complete", [900, 1, 1, 1, 0], None),
            ("a member after a snapshot", [900, 1, 801, 1, 0], Some((800, 545, records))),
            ("the last batch", [900, 1, 40, 1, 0], Some((39, 1, records))),
            ("some bodies are missing", [900, 1, 801, 700, 0], Some((800, 700, records))),
            ("the next body is missing", [900, 1, 700, 700, 0], None),
            ("the engine is ahead of the chain", [800, 1, 801, 1, 0], None),
            ("the base of a full node", [900, 1, 801, 800, 799], Some((800, 800, records))),
            ("below the base", [900, 1, 800, 800, 799], Some((799, 544, blocks))),
            ("records without blocks", [900, 1, 545, 800, 799], Some((799, 544, blocks))),
            ("a gap above pruned blocks", [900, 1, 1, 850, 799], None),
            ("near the limit", [900, 790, 800, 800, 799], Some((799, 790, blocks))),
            ("pruned up to the limit", [900, 800, 645, 800, 799], None),
        ] {
            let [tip, wanted, first_record, first_body, pruned] =
                [tip, wanted, first_record, first_body, pruned].map(Height);
            let batch = next(&Watermarks { tip, wanted, first_record, first_body, pruned });
            assert_eq!(batch.map(|batch| (batch.from.0, batch.down_to.0, batch.parts)), expected, "{case}");
        }
    }

    #[test]
    fn the_retention_limit_counts_from_the_tip() {
        let lowest = |keep| wanted(Height(1), Height(900), keep).0;
        assert_eq!([None, Some(100), Some(900), Some(5_000)].map(lowest), [1, 801, 1, 1]);
    }
}
