//! Limits how fast block timestamps can advance (hazard A19).

use std::time::Duration;

use baton_messages::types::Timestamp;

/// Bounds the wall clock using a monotonic clock.
///
/// Without a bound, a forward jump of the wall clock would move the chain's time into the future. Later
/// leaders would then have to space their blocks one nanosecond apart, and engines reject blocks from the
/// future.
///
/// The first `limit` of a jump takes effect immediately. For the rest, block times advance at up to
/// twice the real rate. This gives an operator time to fix a wrong clock, while a correct clock is eventually
/// reached without intervention.
///
/// A backward jump takes effect immediately, because applying a block already enforces rising timestamps
/// (I6).
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    limit: Duration,
    /// The wall clock time, excluding the part of a jump that is not trusted yet.
    trusted: Timestamp,
    /// Monotonic time of the last update.
    at: Duration,
}

impl Pace {
    /// Creates a bound that trusts the current wall clock time.
    #[must_use]
    pub const fn new(limit: Duration, wall: Timestamp, elapsed: Duration) -> Self {
        Self { limit, trusted: wall, at: elapsed }
    }

    /// Returns how far block times may run ahead of the trusted time.
    #[must_use]
    pub const fn limit(&self) -> Duration {
        self.limit
    }

    /// Returns the timestamp for a block, given the wall clock time and the monotonic time.
    pub fn bounded(&mut self, wall: Timestamp, elapsed: Duration) -> Timestamp {
        self.advance(wall, elapsed);
        wall.min(self.trusted.plus(self.limit))
    }

    /// Returns how far block times are held behind the wall clock after a jump.
    pub fn held_back(&mut self, wall: Timestamp, elapsed: Duration) -> Duration {
        let bounded = self.bounded(wall, elapsed);
        Duration::from_nanos(wall.0 - bounded.0)
    }

    /// Adjusts the trusted time using the chain's current time, as estimated from live blocks.
    ///
    /// If the wall clock is far ahead of the chain, the trusted time is lowered. This catches a clock that
    /// was already wrong at startup. If the chain confirms the wall clock, the clock is trusted again.
    pub fn follow(&mut self, chain: Timestamp, wall: Timestamp, elapsed: Duration) {
        self.advance(wall, elapsed);
        if chain.plus(self.limit) < wall {
            // Never raise the trusted time here. The estimate may come from this node's own blocks, whose
            // timestamps run up to `limit` ahead of the trusted time.
            self.trusted = self.trusted.min(chain);
        } else if chain.plus(self.limit / 2) >= wall {
            self.trusted = wall;
        }
    }

    fn advance(&mut self, wall: Timestamp, elapsed: Duration) {
        let passed = elapsed.saturating_sub(self.at);
        self.at = self.at.max(elapsed);
        // Advance at twice the real rate, but gain at most `limit` per call. Otherwise a jump would be
        // trusted at once after a long gap between calls.
        let faster = passed.saturating_add(passed.min(self.limit));
        self.trusted = wall.min(self.trusted.plus(faster));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);
    const HOUR: Duration = Duration::from_secs(3_600);
    const START: Timestamp = Timestamp(1_700_000_000_000_000_000);

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Reads the time once per second over `from..=to`, with a wall clock that is fast by `ahead`.
    fn run(pace: &mut Pace, from: u64, to: u64, ahead: Duration) -> Timestamp {
        let mut last = START;
        for now in from..=to {
            last = pace.bounded(START.plus(seconds(now)).plus(ahead), seconds(now));
        }
        last
    }

    #[test]
    fn a_clock_that_runs_is_believed() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 1_000, Duration::ZERO), START.plus(seconds(1_000)));
        assert_eq!(pace.held_back(START.plus(seconds(1_000)), seconds(1_000)), Duration::ZERO);
    }

    #[test]
    fn a_correction_within_the_limit_passes_at_once() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 1, LIMIT), START.plus(seconds(1)).plus(LIMIT));
    }

    #[test]
    fn a_jump_of_an_hour_passes_at_most_twice_as_fast_as_time() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        run(&mut pace, 1, 10, Duration::ZERO);
        assert_eq!(run(&mut pace, 11, 11, HOUR), START.plus(seconds(12)).plus(LIMIT));
        assert_eq!(run(&mut pace, 12, 610, HOUR), START.plus(seconds(1_210)).plus(LIMIT));
        let wall = START.plus(seconds(610)).plus(HOUR);
        assert_eq!(pace.held_back(wall, seconds(610)), HOUR - seconds(600) - LIMIT);
        assert_eq!(run(&mut pace, 611, 3_610, HOUR), START.plus(seconds(3_610)).plus(HOUR), "reached");
    }

    #[test]
    fn a_jump_while_nobody_asked_is_held_back_too() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        let time = pace.bounded(START.plus(seconds(36_000)).plus(HOUR), seconds(36_000));
        assert_eq!(time, START.plus(seconds(36_000)).plus(LIMIT * 2));
    }

    #[test]
    fn a_clock_set_back_is_followed_at_once() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        run(&mut pace, 1, 10, HOUR);
        assert_eq!(run(&mut pace, 11, 11, Duration::ZERO), START.plus(seconds(11)));
    }

    #[test]
    fn a_clock_ahead_of_the_chain_from_the_start_is_held_back_to_it() {
        let wall = START.plus(HOUR);
        let mut pace = Pace::new(LIMIT, wall, Duration::ZERO);
        pace.follow(START.plus(seconds(4)), wall.plus(seconds(4)), seconds(4));
        let time = pace.bounded(wall.plus(seconds(5)), seconds(5));
        assert_eq!(time, START.plus(seconds(6)).plus(LIMIT));
    }

    #[test]
    fn a_jump_that_the_blocks_of_others_confirm_is_believed() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        let wall = START.plus(HOUR);
        assert!(pace.bounded(wall, seconds(1)) < wall);
        pace.follow(wall, wall.plus(seconds(1)), seconds(2));
        assert_eq!(pace.bounded(wall.plus(seconds(2)), seconds(3)), wall.plus(seconds(2)));
    }

    #[test]
    fn blocks_of_its_own_that_are_held_back_do_not_add_up() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        let mut last = START;
        for now in 1..=600 {
            let wall = START.plus(seconds(now)).plus(HOUR);
            last = pace.bounded(wall, seconds(now));
            pace.follow(last, wall, seconds(now));
        }
        assert_eq!(last, START.plus(seconds(1_200)).plus(LIMIT));
    }

    #[test]
    fn without_a_limit_everything_is_believed() {
        let mut pace = Pace::new(Duration::MAX, START, Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 1, HOUR), START.plus(seconds(1)).plus(HOUR));
        pace.follow(START, START.plus(HOUR), seconds(2));
        assert_eq!(run(&mut pace, 3, 3, HOUR), START.plus(seconds(3)).plus(HOUR));
    }
}
