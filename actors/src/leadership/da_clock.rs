//! Derives the time from the DA layer's heads.
//!
//! A head proves only that its time has passed. It shows the present once heads advance as fast as time does: a
//! halted layer repeats its head, and a DA node that is syncing advances faster.

use std::collections::VecDeque;
use std::time::Duration;

use baton_messages::da::DaHead;
use baton_messages::types::Timestamp;

/// Number of advances over which the rate is measured.
const MAX_ADVANCES: usize = 8;
/// Uncertainty of the moment of an advance, because heads are polled.
const POLL_ERROR: Duration = Duration::from_millis(1_500);

/// The heads that one inquiry has observed. Durations are monotonic times.
#[derive(Debug, Default)]
pub(crate) struct DaClock {
    head: Option<DaHead>,
    advances: VecDeque<(Timestamp, Duration)>,
    /// The last advance at the real rate.
    live: Option<(Timestamp, Duration)>,
}

impl DaClock {
    pub(crate) fn observe(&mut self, head: DaHead, at: Duration) {
        if !self.head.replace(head).is_some_and(|last| head.height > last.height && head.time > last.time) {
            return;
        }
        if let Some((first, began)) = self.advances.front() {
            let shown = head.time.distance(*first);
            let passed = at.saturating_sub(*began);
            if shown.abs_diff(passed) <= passed / 4 + POLL_ERROR {
                self.live = Some((head.time, at));
            }
        }
        if self.advances.len() == MAX_ADVANCES {
            self.advances.pop_front();
        }
        self.advances.push_back((head.time, at));
    }

    /// Returns the time of the newest head. It is zero on a layer without times.
    pub(crate) fn head_time(&self) -> Option<Timestamp> {
        self.head.map(|head| head.time)
    }

    /// Returns the earliest possible time at `now`. If the layer halts, the monotonic clock carries it on.
    pub(crate) fn time(&self, now: Duration) -> Option<Timestamp> {
        self.live.map(|(time, at)| time.plus(now.saturating_sub(at)))
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::DaHeight;

    use super::*;

    #[test]
    fn only_heads_at_the_real_rate_show_the_time() {
        for (speed, is_live) in [(0, false), (1, true), (2, false), (100, false)] {
            let mut clock = DaClock::default();
            for second in 0..60 {
                let height = second * speed / 6;
                let head = DaHead { height: DaHeight(height), time: Timestamp(height * 6_000_000_000) };
                clock.observe(head, Duration::from_secs(second));
            }
            assert_eq!(clock.time(Duration::from_secs(70)), is_live.then_some(Timestamp(70_000_000_000)));
        }
    }
}
