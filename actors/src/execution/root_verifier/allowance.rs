//! Decides when a leader stops waiting for its only other engine, because that engine keeps the chain slow.
//!
//! With three engines, the two fast ones confirm each root. With two, one slow member would set the pace (ADR 106).

use std::time::Duration;

use tokio::time::Instant;

/// The delay beyond the tolerance at which the leader stops waiting beyond the block time.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// Minimum number of late blocks in that delay. One hang of an engine does not end the check.
const MIN_LATE_BLOCKS: u32 = 3;
/// The chain may lose one part of its time in this many to the wait.
const TOLERANCE: u32 = 20;
/// Number of consecutive reports before their block is due, after which the leader waits again.
const TIMELY_REPORTS: u32 = 8;

#[derive(Clone, Copy, Debug)]
enum State {
    /// The delay that the tolerance has not yet paid off, and the number of blocks that have caused it.
    Waiting {
        delay: Duration,
        late_blocks: u32,
    },
    Spent {
        timely_reports: u32,
    },
}

const FRESH: State = State::Waiting { delay: Duration::ZERO, late_blocks: 0 };

/// The delay that waits for reports have caused, since the term began or the engines last differed.
#[derive(Debug)]
pub(super) struct Allowance {
    block_time: Duration,
    last_confirmed: Option<Instant>,
    state: State,
}

impl Allowance {
    pub(super) const fn new(block_time: Duration) -> Self {
        Self { block_time, last_confirmed: None, state: FRESH }
    }

    pub(super) const fn is_spent(&self) -> bool {
        matches!(self.state, State::Spent { .. })
    }

    /// Returns the time at which the next block is due, unless it is the first.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.last_confirmed.map(|last| last + self.block_time)
    }

    /// Records that a block may be proposed, after it has `waited` for its root.
    pub(super) fn on_confirmed(&mut self, now: Instant, waited: Duration, is_checked: bool) {
        let Some(last) = self.last_confirmed.replace(now) else { return };
        let period = now.saturating_duration_since(last);
        let (caused, tolerated) = (waited.min(period.saturating_sub(self.block_time)), period / TOLERANCE);
        self.state = match self.state {
            State::Waiting { delay, late_blocks } => {
                let delay = (delay + caused).saturating_sub(tolerated);
                let late_blocks = late_blocks.saturating_add(u32::from(caused > tolerated));
                if delay.is_zero() {
                    FRESH
                } else if delay >= MAX_DELAY && late_blocks >= MIN_LATE_BLOCKS {
                    State::Spent { timely_reports: 0 }
                } else {
                    State::Waiting { delay, late_blocks }
                }
            }
            State::Spent { .. } if !is_checked => State::Spent { timely_reports: 0 },
            State::Spent { timely_reports } if timely_reports + 1 == TIMELY_REPORTS => FRESH,
            State::Spent { timely_reports } => State::Spent { timely_reports: timely_reports + 1 },
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK_TIME: Duration = Duration::from_millis(500);

    /// Confirms `count` blocks with this period and wait in milliseconds. Returns whether the leader still waits.
    fn waits_after(
        allowance: &mut Allowance,
        count: u32,
        (period, waited): (u64, u64),
        is_checked: bool,
    ) -> bool {
        for _ in 0..count {
            let now = allowance.last_confirmed.unwrap_or_else(Instant::now) + Duration::from_millis(period);
            allowance.on_confirmed(now, Duration::from_millis(waited), is_checked);
        }
        !allowance.is_spent()
    }

    #[test]
    fn only_a_lasting_delay_by_the_other_engine_ends_the_wait() {
        for (count, times, waits) in [
            (20, (610, 110), false),
            (4, (2_500, 2_000), false),
            (3, (2_500, 2_000), true),
            // Blocks that are due at once, a leader that is slow itself, and a delay within the tolerance.
            (1_000, (40, 30), true),
            (1_000, (900, 0), true),
            (1_000, (520, 20), true),
        ] {
            assert_eq!(
                waits_after(&mut Allowance::new(BLOCK_TIME), count, times, true),
                waits,
                "{count} {times:?}"
            );
        }
    }

    #[test]
    fn hangs_add_up_unless_they_are_rare() {
        for (blocks_between, waits) in [(6, false), (100, true)] {
            let allowance = &mut Allowance::new(BLOCK_TIME);
            for _ in 0..3 {
                waits_after(allowance, blocks_between, (500, 0), true);
                waits_after(allowance, 1, (2_500, 2_000), false);
            }
            assert_eq!(!allowance.is_spent(), waits, "{blocks_between}");
        }
    }

    #[test]
    fn the_wait_returns_after_a_run_of_timely_reports() {
        let allowance = &mut Allowance::new(BLOCK_TIME);
        assert!(!waits_after(allowance, MIN_LATE_BLOCKS + 1, (2_500, 2_000), true));
        assert!(!waits_after(allowance, TIMELY_REPORTS - 1, (500, 0), true));
        assert!(!waits_after(allowance, 1, (500, 0), false));
        assert!(!waits_after(allowance, TIMELY_REPORTS - 1, (500, 0), true));
        assert!(waits_after(allowance, 1, (500, 0), true));
    }
}
