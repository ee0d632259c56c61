//! Finds a DA node's *tail*, the oldest block that it has not pruned. Readers that meet a pruned height continue there.

use std::time::Duration;

use baton_messages::da::DaError;
use baton_messages::epoch::Epochs;
use baton_messages::types::DaHeight;

/// A DA node with this much history has its network's whole window, which is a week on Celestia.
const WHOLE_WINDOW: Duration = Duration::from_secs(5 * 86_400);
/// A longer block time is taken for a wrong setting, or for a measurement across a halt.
const MAX_BLOCK_TIME: Duration = Duration::from_secs(3);
/// Number of hours for which celestia-node keeps a block.
const WINDOW_HOURS: u64 = 169;
/// Number of blocks from which a window may be a whole one. That has 101,400 blocks of 6 s.
const MIN_WINDOW_BLOCKS: u64 = 100_000;
/// An hour in blocks of 2.6 s, and of 0.8 s.
const MIN_EDGE_BLOCKS: u64 = 1_400;
const MAX_EDGE_BLOCKS: u64 = 4_500;

/// Returns the first height above `pruned` that `read` does not report as pruned; at most the one after `last`.
///
/// # Errors
///
/// Returns any other error of `read`.
pub(crate) async fn find<T>(
    DaHeight(mut pruned): DaHeight,
    last: DaHeight,
    read: impl AsyncFn(DaHeight) -> Result<T, DaError>,
) -> Result<DaHeight, DaError> {
    let mut kept = last.0.max(pruned).saturating_add(1);
    while kept - pruned > 1 {
        let middle = pruned + (kept - pruned) / 2;
        match read(DaHeight(middle)).await {
            Ok(_) => kept = middle,
            Err(DaError::Pruned(_)) => pruned = middle,
            Err(error) => return Err(error),
        }
    }
    Ok(DaHeight(kept + edge_blocks(last.0.saturating_sub(kept))))
}

/// Returns the number of blocks at the start of a window that count as pruned: at least an hour of a whole window.
/// celestia-node removes data and headers separately, and can report a block without data as one without blobs.
fn edge_blocks(window_blocks: u64) -> u64 {
    if window_blocks <= MIN_WINDOW_BLOCKS {
        return 0;
    }
    (window_blocks / WINDOW_HOURS).clamp(MIN_EDGE_BLOCKS, MAX_EDGE_BLOCKS)
}

/// Returns whether the blocks below `tail` are gone for everyone. Otherwise the DA node is only young.
#[must_use]
pub fn has_expired(tail: DaHeight, head: DaHeight, block_time: Duration) -> bool {
    block_time
        .min(MAX_BLOCK_TIME)
        .saturating_mul(u32::try_from(head.0.saturating_sub(tail.0)).unwrap_or(u32::MAX))
        >= WHOLE_WINDOW
}

/// Returns the start of the first epoch that lies wholly at or above `tail`.
#[must_use]
pub fn first_whole_epoch(epochs: Epochs, tail: DaHeight) -> DaHeight {
    let epoch = epochs.at(tail);
    if epoch.start >= tail { epoch.start } else { DaHeight(epoch.end.0.saturating_add(1)) }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn the_tail_of_a_year_takes_few_requests() {
        for (tail, edge) in [
            (6, 4_500),
            (11_239_500, 4_500),
            (11_770_000, 1_400),
            (11_898_600, 1_400),
            (11_990_000, 0),
            (12_000_000, 0),
            (12_000_001, 0),
        ] {
            let requests = Cell::new(0);
            let read = async |height: DaHeight| {
                requests.set(requests.get() + 1);
                if height.0 < tail { Err(DaError::Pruned(String::new())) } else { Ok(()) }
            };
            assert_eq!(find(DaHeight(5), DaHeight(12_000_000), read).await, Ok(DaHeight(tail + edge)));
            assert!(requests.get() <= 24);
        }
    }

    #[tokio::test]
    async fn an_outage_is_not_taken_for_pruning() {
        let away = DaError::Unavailable("away".to_owned());
        assert_eq!(find(DaHeight(5), DaHeight(9), async |_| Err::<(), _>(away.clone())).await, Err(away));
    }

    #[test]
    fn a_partly_pruned_epoch_is_passed() {
        let first = |tail| first_whole_epoch(Epochs::new(DaHeight(100), 10), DaHeight(tail)).0;
        assert_eq!([3, 100, 101, 110, 111].map(first), [100, 100, 110, 110, 120]);
    }
}
