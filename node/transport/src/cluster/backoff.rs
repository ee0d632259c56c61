//! Backoff between attempts to connect to an unreachable member.

use std::time::Duration;

use tokio::time::Instant;

/// The delay after the first failure.
const INITIAL_DELAY: Duration = Duration::from_millis(20);
/// The maximum delay.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay for urgent calls.
const MAX_URGENT_DELAY: Duration = Duration::from_millis(50);

/// Exponential backoff from 20 ms to 1 s.
///
/// Jitter shortens each delay by up to half, so that nodes do not all reconnect to a peer at the same time
/// (hazard S20).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    failures: u32,
    failed: Option<(Instant, Duration)>,
}

impl Backoff {
    /// Returns whether the delay since the last failure has elapsed. For an urgent call, the delay is capped
    /// at `MAX_URGENT_DELAY`.
    pub(super) fn may_dial(&self, now: Instant, urgent: bool) -> bool {
        self.failed.is_none_or(|(at, pause)| {
            let since = now.saturating_duration_since(at);
            since >= pause || (urgent && since >= MAX_URGENT_DELAY)
        })
    }

    /// Records a failed attempt. `jitter` is a random number between 0 and 1.
    pub(super) fn failed(&mut self, now: Instant, jitter: f64) {
        let full = INITIAL_DELAY.saturating_mul(1 << self.failures.min(10)).min(MAX_DELAY);
        self.failures = self.failures.saturating_add(1);
        self.failed = Some((now, full.mul_f64(1.0 - jitter / 2.0)));
    }

    /// Resets the backoff after a successful attempt.
    pub(super) fn succeeded(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pause(backoff: &Backoff) -> Duration {
        backoff.failed.unwrap().1
    }

    #[tokio::test(start_paused = true)]
    async fn the_delay_doubles_up_to_a_second_and_resets_on_success() {
        let now = Instant::now();
        let mut backoff = Backoff::default();
        assert!(backoff.may_dial(now, false));
        let mut pauses = vec![];
        for _ in 0..8 {
            backoff.failed(now, 0.0);
            pauses.push(pause(&backoff).as_millis());
        }
        assert_eq!(pauses, [20, 40, 80, 160, 320, 640, 1000, 1000]);
        backoff.succeeded();
        assert!(backoff.may_dial(now, false));
        backoff.failed(now, 1.0);
        assert_eq!(pause(&backoff).as_millis(), 10);
    }

    #[tokio::test(start_paused = true)]
    async fn an_urgent_call_waits_at_most_fifty_milliseconds() {
        let now = Instant::now();
        let mut backoff = Backoff::default();
        (0..8).for_each(|_| backoff.failed(now, 0.0));
        let later = |millis| now + Duration::from_millis(millis);
        assert!(!backoff.may_dial(later(49), true));
        assert!(backoff.may_dial(later(50), true));
        assert!(!backoff.may_dial(later(999), false));
        assert!(backoff.may_dial(later(1000), false));
    }
}
