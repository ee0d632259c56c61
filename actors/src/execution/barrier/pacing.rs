//! Decides when the next round begins, so that reads share rounds under load. This module does no I/O.
//!
//! Time only delays a round here. It never lets a read pass.

use std::time::Duration;

use tokio::time::Instant;

/// Age of a running round at which another may begin. Only distant members need overlapping rounds.
const OVERLAP_AFTER: Duration = Duration::from_millis(5);

/// Number of concurrent reads from which the next round waits for as many.
const MIN_GROUP_READS: usize = 3;

/// Maximum time of that wait, from the end of the previous round.
const MAX_GATHERING: Duration = Duration::from_millis(1);

/// The recent rounds.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    last_began: Option<Instant>,
    /// The end of the last successful round, and the number of reads that then needed a round.
    last_group: Option<(Instant, usize)>,
}

impl Pacing {
    pub(super) const fn on_begin(&mut self, now: Instant) {
        self.last_began = Some(now);
        self.last_group = None;
    }

    /// Records a successful round. `reads` counts those that it served and those that arrived meanwhile.
    pub(super) const fn on_success(&mut self, now: Instant, reads: usize) {
        self.last_group = Some((now, reads));
    }

    /// Returns the time until a round may begin for `waiting` reads, while `running` rounds are in flight.
    pub(super) fn delay(&self, now: Instant, running: usize, waiting: usize) -> Duration {
        let earliest = match (self.last_began, self.last_group) {
            (Some(began), _) if running > 0 => began + OVERLAP_AFTER,
            (_, Some((ended, reads))) if reads >= MIN_GROUP_READS && waiting < reads => ended + MAX_GATHERING,
            _ => now,
        };
        earliest.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_concurrent_reads_delay_a_round() {
        const ZERO: Duration = Duration::ZERO;
        let start = Instant::now();
        for (case, group, elapsed, running, waiting, delay) in [
            ("one client", 1, ZERO, 0, 1, ZERO),
            ("two clients", 2, ZERO, 0, 1, ZERO),
            ("part of a group", 6, ZERO, 0, 5, MAX_GATHERING),
            ("the whole group", 6, ZERO, 0, 6, ZERO),
            ("a lone read after a group", 6, MAX_GATHERING, 0, 1, ZERO),
            ("a young round", 1, ZERO, 1, 9, OVERLAP_AFTER),
            ("a distant leader", 1, OVERLAP_AFTER, 1, 1, ZERO),
        ] {
            let mut pacing = Pacing::default();
            pacing.on_begin(start);
            pacing.on_success(start, group);
            assert_eq!(pacing.delay(start + elapsed, running, waiting), delay, "{case}");
        }
    }
}
