//! Counts the blocks of each second, for the overview's chart.

use baton_messages::types::Height;
use baton_storage::{Reader, StoreError};
use serde::Serialize;

/// Number of seconds that a reply covers before the newest block's second.
const SECONDS: u64 = 60;
const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// The numbers of blocks in consecutive seconds. The last second is that of the newest block.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Minute {
    /// The first second, counted from the Unix epoch.
    first: u64,
    blocks: Vec<u64>,
}

impl Minute {
    /// Counts the blocks from the second `from` on, for at most a minute before the newest block.
    pub(super) fn read(reader: &Reader, from: u64) -> Result<Self, StoreError> {
        let tip = reader.tip();
        let second_of =
            |height| Ok(reader.header(Height(height))?.map(|header| header.time.0 / NANOS_PER_SECOND));
        Self::count(tip.height.0, tip.time.0 / NANOS_PER_SECOND, from, second_of)
    }

    /// Finds the first block of each second by an exponential search, so that short block times cost few reads.
    /// `second_of` returns `None` for a block that is not stored.
    fn count(
        tip: u64,
        last: u64,
        from: u64,
        second_of: impl Fn(u64) -> Result<Option<u64>, StoreError>,
    ) -> Result<Self, StoreError> {
        let first = from.clamp(last.saturating_sub(SECONDS), last);
        let (mut blocks, mut lowest) = (vec![], tip + 1);
        for second in (first..=last).rev() {
            let is_within = |height: Option<u64>| {
                height.map_or(Ok(None), &second_of).map(|found| found.is_some_and(|found| found >= second))
            };
            let (above, mut step) = (lowest, 1);
            while is_within(lowest.checked_sub(step))? {
                lowest -= step;
                step *= 2;
            }
            while step > 1 {
                step /= 2;
                if is_within(lowest.checked_sub(step))? {
                    lowest -= step;
                }
            }
            blocks.push(above - lowest);
        }
        blocks.reverse();
        Ok(Self { first, blocks })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn blocks_are_counted_by_the_second_of_their_timestamp() {
        // Blocks 1 to 9. No block has second 12.
        let seconds = [10, 10, 11, 11, 11, 11, 11, 13, 14];
        let second_of = |height: u64| Ok((height as usize).checked_sub(1).map(|index| seconds[index]));
        for (from, first, blocks) in
            [(9, 9, vec![0, 2, 5, 0, 1, 1]), (13, 13, vec![1, 1]), (u64::MAX, 14, vec![1])]
        {
            assert_eq!(Minute::count(9, 14, from, second_of).unwrap(), Minute { first, blocks });
        }
        assert_eq!(Minute::count(0, 0, 0, |_| Ok(None)).unwrap(), Minute { first: 0, blocks: vec![0] });
    }

    #[test]
    fn a_minute_of_a_fast_chain_takes_few_reads() {
        let reads = Cell::new(0);
        let second_of = |height| {
            reads.set(reads.get() + 1);
            Ok(Some(height / 1_000))
        };
        let minute = Minute::count(4_999_999, 4_999, 0, second_of).unwrap();
        assert_eq!(minute, Minute { first: 4_939, blocks: vec![1_000; 61] });
        assert!(reads.get() < 1_300, "{reads:?}");
    }
}
