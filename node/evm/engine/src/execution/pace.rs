//! Sizes blocks so that they keep the block time. See `docs/adr/0046-blocks-that-keep-their-time.md`.
//!
//! *Finishing* a block, which means hashing and storing its results, often takes longer than executing it. That time
//! grows with the block's *changes*: its transactions, their logs, and the distinct accounts and slots that they write.

use std::time::Duration;

use baton_messages::wire::p2p::MAX_TXS;

/// Number of changes below which the fixed cost of a block dominates. A smaller block would hardly be faster.
const MIN_CHANGES: u32 = 256;

/// Minimum number of candidates that the engine asks for.
const MIN_CANDIDATES: usize = 64;

/// The engine's estimate of its own speed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// The time to finish one change. Zero until it has been measured.
    per_change: Duration,
    max_candidates: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { per_change: Duration::ZERO, max_candidates: MAX_TXS }
    }
}

impl Pace {
    /// Returns whether a block must close after it has been executed for `elapsed`.
    ///
    /// The budget is half to two thirds of a block time. Executing and finishing may together take a third more.
    pub(crate) fn is_late(&self, budget: Duration, elapsed: Duration, changes: usize) -> bool {
        let changes = u32::try_from(changes).unwrap_or(u32::MAX);
        let expected = elapsed.saturating_add(self.per_change.saturating_mul(changes));
        elapsed >= budget || (changes >= MIN_CHANGES && expected >= budget.saturating_add(budget / 3))
    }

    /// Records the time that it took to finish a block. The estimate rises quickly and falls slowly, and a single
    /// stall at most doubles it.
    pub(crate) fn finished(&mut self, changes: usize, took: Duration) {
        let Some(changes) = u32::try_from(changes).ok().filter(|changes| *changes >= MIN_CHANGES) else {
            return;
        };
        self.per_change = match (self.per_change, took / changes) {
            (Duration::ZERO, new) => new,
            (old, new) if new > old => (old + new.min(old * 3)) / 2,
            (old, new) => (old * 3 + new) / 4,
        };
    }

    /// Records the number of candidates after which a block ran out of time, if it did. Returns the new limit of
    /// candidates if that has changed.
    ///
    /// Only a lack of time lowers the limit, so candidates that cannot run never keep others out for long (P11).
    pub(crate) fn built(&mut self, late_after: Option<usize>) -> Option<usize> {
        let limit = (2 * late_after.unwrap_or(self.max_candidates) + MIN_CANDIDATES).min(MAX_TXS);
        (std::mem::replace(&mut self.max_candidates, limit) != limit).then_some(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_block_closes_in_time_to_be_finished() {
        let mut pace = Pace::default();
        pace.finished(1_000, 20 * MS);
        for (elapsed, changes, is_late) in
            [(10, 3_499, false), (10, 3_500, true), (59, 1, false), (60, 1, true)]
        {
            assert_eq!(
                pace.is_late(60 * MS, elapsed * MS, changes),
                is_late,
                "{elapsed} ms, {changes} changes"
            );
        }
    }

    #[test]
    fn a_slow_disk_does_not_empty_the_blocks() {
        let mut pace = Pace::default();
        pace.finished(1_000, 20 * MS);
        pace.finished(5, 9_000 * MS);
        pace.finished(1_000, 9_000 * MS);
        assert_eq!(pace.per_change, Duration::from_micros(40));
        (0..100).for_each(|_| pace.finished(1_000, 9_000 * MS));
        assert!(!pace.is_late(50 * MS, MS, 255));
        (0..100).for_each(|_| pace.finished(300, 6 * MS));
        assert_eq!(pace.per_change, Duration::from_micros(20));
    }

    #[test]
    fn the_limit_of_candidates_is_lifted_when_blocks_have_time_again() {
        let mut pace = Pace::default();
        assert_eq!(pace.built(None), None);
        assert_eq!(pace.built(Some(500)), Some(1_064));
        assert_eq!(pace.built(None), Some(2_192));
        assert_eq!((0..16).filter_map(|_| pace.built(None)).last(), Some(MAX_TXS));
    }
}
