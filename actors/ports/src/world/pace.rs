//! Limits how fast block timestamps can advance (hazard A19).

use std::time::Duration;

use baton_messages::types::Timestamp;

/// Bounds the wall clock using a monotonic clock.
///
/// A forward jump of the wall clock must not move the chain's time into the future, for two reasons. First,
/// timestamps must rise. A later leader with a correct clock could then advance them by only one nanosecond
/// per block. Second, engines reject blocks from the future.
///
/// A jump of up to `limit` takes effect immediately. After a larger jump, block times catch up with the wall
/// clock at up to twice the real rate. If the clock is wrong, the delay gives an operator time to fix it. If
/// the clock is right, block times eventually reach it without intervention.
///
/// A backward jump takes effect immediately. It needs no bound here, because the rules for applying a block
/// already enforce rising timestamps (I6). The trusted time ignores a large one, so that the clock's return does
/// not count as a forward jump.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    limit: Duration,
    /// The *trusted time*: a copy of the wall clock time that follows forward jumps only gradually. Block
    /// times are at most `limit` ahead of it.
    trusted: Timestamp,
    /// Monotonic time of the last update.
    at: Duration,
    /// Wall clock time of the last update.
    wall: Timestamp,
    /// Nanoseconds to add to a wall clock that other clocks have overruled. The clock's next jump voids them.
    correction: i64,
}

impl Pace {
    /// Creates a bound whose trusted time starts at the current wall clock time.
    #[must_use]
    pub(crate) const fn new(limit: Duration, wall: Timestamp, elapsed: Duration) -> Self {
        Self { limit, trusted: wall, at: elapsed, wall, correction: 0 }
    }

    /// Returns how far block times may run ahead of the trusted time.
    #[must_use]
    pub(crate) const fn limit(&self) -> Duration {
        self.limit
    }

    /// Returns the timestamp for a block, given the wall clock time and the monotonic time.
    pub(crate) fn bounded(&mut self, wall: Timestamp, elapsed: Duration) -> Timestamp {
        self.advance(wall, elapsed).min(self.trusted.plus(self.limit))
    }

    /// Returns how far block times are held behind the wall clock after a jump.
    pub(crate) fn held_back(&mut self, wall: Timestamp, elapsed: Duration) -> Duration {
        let bounded = self.bounded(wall, elapsed);
        Duration::from_nanos(wall.0.saturating_sub(bounded.0))
    }

    /// Returns whether the wall clock is neither overruled nor far from the trusted time.
    pub(crate) fn is_steady(&mut self, wall: Timestamp, elapsed: Duration) -> bool {
        self.advance(wall, elapsed) == wall && wall.distance(self.trusted) <= self.limit
    }

    /// Uses `time` in place of the wall clock, or with `None` the wall clock again.
    pub(crate) fn correct(&mut self, time: Option<Timestamp>, wall: Timestamp, elapsed: Duration) {
        self.advance(wall, elapsed);
        self.correction = time.map_or(0, |time| time.0.wrapping_sub(wall.0).cast_signed());
        self.trusted = time.map_or(self.trusted, |time| time.min(self.trusted));
    }

    /// Trusts the corrected wall clock at once.
    pub(crate) fn confirm(&mut self, wall: Timestamp, elapsed: Duration) {
        self.trusted = self.advance(wall, elapsed);
    }

    /// Raises the bound to the timestamp of a committed block. A lower bound would only freeze the chain's time.
    pub(crate) fn allow(&mut self, committed: Timestamp) {
        let lack = committed.0.saturating_sub(self.trusted.plus(self.limit).0);
        self.trusted = self.trusted.plus(Duration::from_nanos(lack));
    }

    /// Adjusts the trusted time using the chain's current time, as estimated from newly produced blocks.
    ///
    /// If the wall clock is far ahead of the chain, the trusted time is lowered. This rule catches a clock
    /// that was already wrong at startup. If the chain's time is close to the wall clock, the trusted time is
    /// set to the wall clock time.
    pub(crate) fn follow(&mut self, chain: Timestamp, wall: Timestamp, elapsed: Duration) {
        let wall = self.advance(wall, elapsed);
        if chain.plus(self.limit) < wall {
            // Never raise the trusted time here. The estimate may come from this node's own blocks, whose
            // timestamps are up to `limit` ahead of the trusted time. Adopting the estimate would add that
            // lead again on every call.
            self.trusted = self.trusted.min(chain);
        } else if chain.distance(wall) <= self.limit / 2 {
            self.trusted = wall;
        }
    }

    /// Updates the trusted time, and returns the corrected wall clock time.
    fn advance(&mut self, wall: Timestamp, elapsed: Duration) -> Timestamp {
        let passed = elapsed.saturating_sub(self.at);
        self.at = self.at.max(elapsed);
        if wall.distance(self.wall.plus(passed)) > self.limit {
            // A clock that passes the trusted time is not returning to it, so its earlier jump back may have been right.
            if wall > self.trusted.plus(passed).plus(self.limit) {
                self.trusted =
                    self.trusted.min(Timestamp(self.wall.0.saturating_add_signed(self.correction)));
            }
            self.correction = 0;
        }
        self.wall = wall;
        let wall = Timestamp(wall.0.saturating_add_signed(self.correction));
        // Advance the trusted time at twice the real rate, but add at most `limit` of extra time per call.
        // The cap keeps a single call after a long pause from covering a whole jump.
        let faster = passed.saturating_add(passed.min(self.limit));
        self.trusted = match self.trusted.plus(passed) {
            expected if wall.plus(self.limit) < expected => expected,
            _ => wall.min(self.trusted.plus(faster)),
        };
        wall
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
    fn a_steady_clock_is_not_held_back() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 1_000, Duration::ZERO), START.plus(seconds(1_000)));
        assert_eq!(pace.held_back(START.plus(seconds(1_000)), seconds(1_000)), Duration::ZERO);
    }

    #[test]
    fn a_jump_within_the_limit_takes_effect_immediately() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 1, LIMIT), START.plus(seconds(1)).plus(LIMIT));
    }

    #[test]
    fn block_times_catch_up_with_a_jump_at_twice_the_real_rate() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        run(&mut pace, 1, 10, Duration::ZERO);
        assert_eq!(run(&mut pace, 11, 11, HOUR), START.plus(seconds(12)).plus(LIMIT));
        assert_eq!(run(&mut pace, 12, 610, HOUR), START.plus(seconds(1_210)).plus(LIMIT));
        let wall = START.plus(seconds(610)).plus(HOUR);
        assert_eq!(pace.held_back(wall, seconds(610)), HOUR - seconds(600) - LIMIT);
        assert_eq!(run(&mut pace, 611, 3_610, HOUR), START.plus(seconds(3_610)).plus(HOUR), "reached");
    }

    #[test]
    fn a_jump_during_a_long_gap_between_calls_is_held_back() {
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
    fn a_clock_that_is_fast_at_startup_is_held_back_to_the_chain_time() {
        let wall = START.plus(HOUR);
        let mut pace = Pace::new(LIMIT, wall, Duration::ZERO);
        pace.follow(START.plus(seconds(4)), wall.plus(seconds(4)), seconds(4));
        let time = pace.bounded(wall.plus(seconds(5)), seconds(5));
        assert_eq!(time, START.plus(seconds(6)).plus(LIMIT));
    }

    #[test]
    fn a_jump_that_the_chain_time_confirms_is_trusted() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        let wall = START.plus(HOUR);
        assert!(pace.bounded(wall, seconds(1)) < wall);
        pace.follow(wall, wall.plus(seconds(1)), seconds(2));
        assert_eq!(pace.bounded(wall.plus(seconds(2)), seconds(3)), wall.plus(seconds(2)));
    }

    #[test]
    fn own_held_back_blocks_do_not_raise_the_trusted_time() {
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
    fn a_clock_that_returns_from_the_past_is_followed_at_once() {
        let mut pace = Pace::new(LIMIT, START.plus(HOUR), Duration::ZERO);
        run(&mut pace, 1, 60, Duration::ZERO);
        pace.follow(START.plus(HOUR), START.plus(seconds(60)), seconds(60));
        assert_eq!(run(&mut pace, 61, 61, HOUR), START.plus(HOUR + seconds(61)));
    }

    #[test]
    fn a_clock_that_was_slow_at_startup_resumes_at_the_tip() {
        let mut pace = Pace::new(LIMIT, START, Duration::ZERO);
        pace.allow(START.plus(HOUR));
        assert_eq!(run(&mut pace, 1, 1, HOUR), START.plus(HOUR + seconds(1)));
    }

    #[test]
    fn a_correction_lasts_until_the_clock_is_set() {
        let mut pace = Pace::new(LIMIT, START.plus(HOUR), Duration::ZERO);
        pace.correct(Some(START), START.plus(HOUR), Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 100, HOUR), START.plus(seconds(100)));
        assert_eq!(run(&mut pace, 101, 101, Duration::ZERO), START.plus(seconds(101)));
    }

    #[test]
    fn without_a_limit_no_jump_is_held_back() {
        let mut pace = Pace::new(Duration::MAX, START, Duration::ZERO);
        assert_eq!(run(&mut pace, 1, 1, HOUR), START.plus(seconds(1)).plus(HOUR));
        pace.follow(START, START.plus(HOUR), seconds(2));
        assert_eq!(run(&mut pace, 3, 3, HOUR), START.plus(seconds(3)).plus(HOUR));
    }

    #[test]
    fn a_jump_does_not_revive_the_error_that_a_clock_had_at_boot() {
        let (limit, hour) = (Duration::from_secs(5), |hour: u64| Timestamp(hour * 3_600_000_000_000));
        let mut pace = Pace::new(limit, hour(12), Duration::ZERO);
        assert_eq!(pace.bounded(hour(10), Duration::ZERO), hour(10));
        assert_eq!(pace.bounded(hour(27), Duration::ZERO), hour(10).plus(limit));
    }
}
