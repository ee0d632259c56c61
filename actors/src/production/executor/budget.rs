//! Decides how long the engine may execute candidates. See `docs/adr/0046-blocks-that-keep-their-time.md`.
//!
//! The budget starts at half a block time, and grows while busy rounds end early and the followers keep up. It never
//! falls below that half, so neither a slow network nor a slow follower can empty the blocks.

use std::time::Duration;

/// Bounds of the budget, whatever the block time.
const MIN_BUDGET: Duration = Duration::from_millis(10);
const MAX_BUDGET: Duration = Duration::from_secs(1);

/// The share of the block time that a round should take, from choosing candidates to storing the results.
const TARGET_SHARE: f64 = 0.85;

/// Number of rounds without growth after a late block, or after a follower's lag.
const BACKOFF_ROUNDS: u32 = 16;

#[derive(Debug)]
pub(super) struct ExecutionBudget {
    block_time: Duration,
    /// The budget, as a share of the block time.
    share: f64,
    backoff_rounds: u32,
}

impl ExecutionBudget {
    const MIN_SHARE: f64 = 0.5;

    /// The EVM may take a third more than its budget to finish a block, which then still fits the block time.
    const MAX_SHARE: f64 = 2.0 / 3.0;

    pub(super) const fn new(block_time: Duration) -> Self {
        Self { block_time, share: Self::MIN_SHARE, backoff_rounds: 0 }
    }

    pub(super) fn get(&self) -> Duration {
        self.block_time.mul_f64(self.share).clamp(MIN_BUDGET, MAX_BUDGET)
    }

    /// Records the duration of a round that has produced a block. The budget falls at once, and rises in steps.
    pub(super) fn round_ended(&mut self, took: Duration) {
        if took >= self.block_time {
            self.back_off();
        } else if self.backoff_rounds > 0 {
            self.backoff_rounds -= 1;
        } else {
            let fitting = if took < self.get() {
                // The budget was not used up, so the round does not show that a full block would fit.
                self.share.midpoint(Self::MIN_SHARE)
            } else {
                self.share * TARGET_SHARE / took.div_duration_f64(self.block_time)
            };
            let fitting = fitting.clamp(Self::MIN_SHARE, Self::MAX_SHARE);
            self.share = fitting.min(self.share.midpoint(fitting));
        }
    }

    /// Returns to half a block time for the next rounds.
    pub(super) const fn back_off(&mut self) {
        self.share = Self::MIN_SHARE;
        self.backoff_rounds = BACKOFF_ROUNDS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Runs rounds that take `rest` longer than their budget. Returns the budget, rounded to milliseconds.
    fn overload(budget: &mut ExecutionBudget, rounds: u32, rest: Duration) -> u128 {
        for _ in 0..rounds {
            budget.round_ended(budget.get() + rest);
        }
        (budget.get() + MS / 2).as_millis()
    }

    #[test]
    fn the_budget_takes_what_the_rest_of_a_round_leaves() {
        for (block_time, rest, expected) in [
            (100, 5, 67),
            (100, 25, 60),
            (100, 45, 50),
            (100, 900, 50),
            (0, 0, 10),
            (5, 1, 10),
            (9_000, 1, 1_000),
        ] {
            let mut budget = ExecutionBudget::new(MS * block_time);
            assert_eq!(overload(&mut budget, 30, MS * rest), expected, "{rest} of {block_time} ms");
        }
    }

    #[test]
    fn a_late_block_suspends_the_growth() {
        let mut budget = ExecutionBudget::new(MS * 100);
        overload(&mut budget, 30, MS);
        assert_eq!(overload(&mut budget, 1, MS * 40), 50);
        assert_eq!(overload(&mut budget, BACKOFF_ROUNDS, MS), 50);
        assert_eq!(overload(&mut budget, 1, MS), 58);
    }

    #[test]
    fn a_burst_after_light_blocks_starts_with_half_a_block_time() {
        let mut budget = ExecutionBudget::new(MS * 100);
        overload(&mut budget, 30, MS);
        (0..10).for_each(|_| budget.round_ended(Duration::ZERO));
        assert_eq!(budget.get().as_millis(), 50);
    }
}
