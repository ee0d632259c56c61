//! Decides when a leader has been silent for too long.
//!
//! The limit grows with recent delays: silences that ended, and checks that ran late. On an overloaded machine or a
//! congested link, the election timeouts therefore decide, and a node never mistakes its own stall for silence.

use std::time::Duration;

use baton_ports::transport::silence::Silence;
use tokio::time::Instant;

/// Factor by which the limit exceeds the longest recent delay.
const MARGIN: u32 = 3;
/// A delay raises the limit for one to two such periods.
const PERIOD: Duration = Duration::from_secs(60);
/// Number of checks per limit while beacons are overdue.
const CHECKS_PER_LIMIT: u32 = 25;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Check {
    pub(super) is_silent: bool,
    /// Whether beacons are overdue, and were not at the previous check.
    pub(super) became_overdue: bool,
    /// Whether beacons are overdue, but for less than the election timeouts.
    pub(super) may_be_delay: bool,
    /// The limit in force.
    pub(super) limit: Duration,
    /// Time until the next check.
    pub(super) next_in: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Previous {
    last_byte: Instant,
    silent_for: Duration,
    next_at: Instant,
}

#[derive(Debug)]
pub(super) struct Detector {
    own_limit: Duration,
    /// The shortest silence after which the election timeouts start an election.
    timeouts: Duration,
    /// The longest delay of the current and of the preceding period.
    delays: [Duration; 2],
    period_began: Instant,
    previous: Option<Previous>,
}

impl Detector {
    pub(super) fn new(own_limit: Duration, timeouts: Duration) -> Self {
        Self {
            own_limit,
            timeouts,
            delays: [Duration::ZERO; 2],
            period_began: Instant::now(),
            previous: None,
        }
    }

    /// Ends the observation of one leader. The delays also apply to the next one.
    pub(super) const fn pause(&mut self) {
        self.previous = None;
    }

    pub(super) fn check(&mut self, now: Instant, silence: Silence) -> Check {
        self.record_delays(now, silence.since);
        let base = self.own_limit.max(silence.limit);
        let limit = base.max(self.delays[0].max(self.delays[1]) * MARGIN);
        let silent_for = now.saturating_duration_since(silence.since);
        // A shorter silence cannot raise the limit, so it needs no measurement.
        let overdue_after = base / MARGIN;
        let may_be_delay = (overdue_after..self.timeouts).contains(&silent_for);
        let next_in = if silent_for < overdue_after {
            overdue_after - silent_for
        } else if may_be_delay {
            base / CHECKS_PER_LIMIT
        } else {
            overdue_after
        };
        let was_overdue = self.previous.is_some_and(|previous| previous.silent_for >= overdue_after);
        let became_overdue = may_be_delay && !was_overdue;
        self.previous = Some(Previous { last_byte: silence.since, silent_for, next_at: now + next_in });
        Check { is_silent: silent_for >= limit, became_overdue, may_be_delay, limit, next_in }
    }

    fn record_delays(&mut self, now: Instant, last_byte: Instant) {
        let age = now.saturating_duration_since(self.period_began);
        if age >= PERIOD {
            let preceding = if age < PERIOD * 2 { self.delays[0] } else { Duration::ZERO };
            self.delays = [Duration::ZERO, preceding];
            self.period_began = now;
        }
        let Some(previous) = self.previous else { return };
        self.delays[0] = self.delays[0].max(now.saturating_duration_since(previous.next_at));
        if last_byte > previous.last_byte {
            self.delays[0] = self.delays[0].max(previous.silent_for);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    struct Follower {
        detector: Detector,
        now: Instant,
        leaders_limit: Duration,
    }

    impl Follower {
        fn new() -> Self {
            Self { detector: Detector::new(ms(250), ms(400)), now: Instant::now(), leaders_limit: ms(250) }
        }

        fn is_silent_since(&mut self, last_byte: Instant) -> bool {
            let silence = Silence::after(last_byte, (last_byte, self.leaders_limit)).unwrap();
            let check = self.detector.check(self.now, silence);
            self.now += check.next_in;
            check.is_silent
        }

        /// Receives a beacon and then nothing, and returns whether that counts as silence.
        fn suspects_after(&mut self, millis: u64) -> bool {
            let began = self.now;
            let mut is_silent = false;
            while self.now <= began + ms(millis) {
                is_silent = self.is_silent_since(began);
            }
            is_silent
        }
    }

    #[test]
    fn the_longer_limit_of_leader_and_follower_applies() {
        for (leaders, limit) in [(100, 250), (250, 250), (350, 350)] {
            let follower = || Follower { leaders_limit: ms(leaders), ..Follower::new() };
            assert!(!follower().suspects_after(limit - 1));
            assert!(follower().suspects_after(limit + 15));
        }
    }

    #[test]
    fn a_delay_raises_the_limit_for_one_to_two_minutes() {
        for (calm, suspects) in [(ms(59_000), false), (ms(121_000), true)] {
            let mut follower = Follower::new();
            assert!(!follower.suspects_after(150));
            let end = follower.now + calm;
            while follower.now < end {
                assert!(!follower.suspects_after(50));
            }
            assert_eq!(follower.suspects_after(399), suspects);
        }
    }

    #[test]
    fn a_stall_of_this_node_is_not_silence() {
        for stall in [170, 300, 5_000, 500_000] {
            let mut follower = Follower::new();
            let last_byte = follower.now;
            assert!(!follower.is_silent_since(last_byte));
            follower.now += ms(stall);
            assert!(!follower.is_silent_since(last_byte), "{stall}");
        }
    }

    #[test]
    fn a_lost_leader_does_not_raise_the_limit() {
        let mut follower = Follower::new();
        assert!(follower.suspects_after(500));
        follower.detector.pause();
        follower.now += ms(1_000);
        assert!(follower.suspects_after(265));
    }
}
