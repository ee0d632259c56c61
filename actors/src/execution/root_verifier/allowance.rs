//! Decides when a leader stops waiting for its only other engine, because that engine keeps the chain slow.
//!
//! With three engines, the two fast ones confirm each root. With two, one slow member would set the pace (ADR 106).

use std::time::Duration;

use tokio::time::Instant;

/// The total delay of blocks at which the leader stops waiting beyond the block time.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// Minimum number of late blocks that reach [`MAX_DELAY`], and the number of timely reports that end it.
const BLOCKS: u32 = 8;
/// The chain may lose one part of its time in this many to the wait.
const TOLERANCE: u32 = 20;

/// The delay that waits for reports have caused in one term.
#[derive(Debug)]
pub(super) struct Allowance {
    block_time: Duration,
    last_confirmed: Option<Instant>,
    delay: Duration,
    is_spent: bool,
}

impl Allowance {
    pub(super) const fn new(block_time: Duration) -> Self {
        Self { block_time, last_confirmed: None, delay: Duration::ZERO, is_spent: false }
    }

    /// Returns the time from which the next block waits for no report, or `None` while the other engine keeps up.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.last_confirmed.filter(|_| self.is_spent).map(|last| last + self.block_time)
    }

    /// Records that a block may be proposed, after it has `waited` for its root.
    pub(super) fn on_confirmed(&mut self, now: Instant, waited: Duration, is_checked: bool) {
        let Some(last) = self.last_confirmed.replace(now) else { return };
        let (period, step) = (now.saturating_duration_since(last), MAX_DELAY / BLOCKS);
        if self.is_spent {
            self.delay = if is_checked { self.delay.saturating_sub(step) } else { MAX_DELAY };
            self.is_spent = !self.delay.is_zero();
        } else {
            let caused = waited.min(period.saturating_sub(self.block_time));
            let before = self.delay;
            self.delay =
                (before + caused).saturating_sub(period / TOLERANCE).min(before + step).min(MAX_DELAY);
            self.is_spent = self.delay == MAX_DELAY;
        }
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
        allowance.deadline().is_none()
    }

    #[test]
    fn only_a_lasting_delay_by_the_other_engine_ends_the_wait() {
        for (count, times, waits) in [
            (20, (610, 110), false),
            (9, (2_500, 2_000), false),
            (7, (2_500, 2_000), true),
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
    fn the_wait_returns_after_a_run_of_timely_reports() {
        let allowance = &mut Allowance::new(BLOCK_TIME);
        assert!(!waits_after(allowance, 9, (2_500, 2_000), true));
        assert!(!waits_after(allowance, BLOCKS - 1, (500, 0), true));
        assert!(!waits_after(allowance, 1, (500, 0), false));
        assert!(!waits_after(allowance, BLOCKS - 1, (500, 0), true));
        assert!(waits_after(allowance, 1, (500, 0), true));
    }
}
