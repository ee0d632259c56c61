//! Decides when the next round begins, so that reads share rounds under load. This module does no I/O.
//!
//! Time only delays a round here. It never lets a read pass.

use std::time::Duration;

use tokio::time::Instant;

/// Duration below which a round shows that a quorum is near, and the time for which that is assumed.
const QUICK_ROUND: Duration = Duration::from_millis(5);
const NEAR_FOR: Duration = Duration::from_secs(10);

/// Age of a running round at which another may begin, if the quorum is distant.
const DISTANT_OVERLAP: Duration = Duration::from_millis(5);

/// The same if the quorum is near. A slow round then indicates busy machines, which further rounds would only load.
const NEAR_OVERLAP: Duration = Duration::from_millis(50);

/// Number of concurrent reads from which the next round waits for as many.
const MIN_GROUP_READS: usize = 3;

/// Maximum time of that wait, which otherwise equals the duration of the previous round.
const MAX_GATHERING: Duration = Duration::from_millis(5);

/// The recent rounds.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    last_began: Option<Instant>,
    last_quick: Option<Instant>,
    /// The number of reads that the next round waits for, and the end of that wait.
    gathering: Option<(usize, Instant)>,
}

impl Pacing {
    pub(super) const fn on_begin(&mut self, now: Instant) {
        self.last_began = Some(now);
        self.gathering = None;
    }

    /// Records a successful round. `reads` counts those that it served and those that arrived meanwhile.
    pub(super) fn on_success(&mut self, began: Instant, now: Instant, reads: usize) {
        let took = now - began;
        if took < QUICK_ROUND {
            self.last_quick = Some(now);
        }
        self.gathering = (reads >= MIN_GROUP_READS).then_some((reads, now + took.min(MAX_GATHERING)));
    }

    /// Returns the time until a round may begin for `waiting` reads, while `running` rounds are in flight.
    pub(super) fn delay(&self, now: Instant, running: usize, waiting: usize) -> Duration {
        let is_near = self.last_quick.is_some_and(|ended| now < ended + NEAR_FOR);
        let overlap = if is_near { NEAR_OVERLAP } else { DISTANT_OVERLAP };
        let earliest = match (self.last_began, self.gathering) {
            (Some(began), _) if running > 0 => began + overlap,
            (_, Some((reads, until))) if waiting < reads => until,
            _ => now,
        };
        earliest.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pacing after a round that took `millis` with `reads`, and the end of that round.
    fn after_round(millis: u64, reads: usize) -> (Pacing, Instant) {
        let began = Instant::now();
        let ended = began + Duration::from_millis(millis);
        let mut pacing = Pacing::default();
        pacing.on_begin(began);
        pacing.on_success(began, ended, reads);
        (pacing, ended)
    }

    #[test]
    fn only_a_group_of_reads_delays_the_next_round() {
        for (case, round_ms, reads, elapsed_ms, waiting, delay_ms) in [
            ("one client", 1, 1, 0, 1, 0),
            ("two clients", 1, 2, 0, 1, 0),
            ("part of a group", 1, 6, 0, 5, 1),
            ("the whole group", 1, 6, 0, 6, 0),
            ("a lone read after a group", 1, 6, 1, 1, 0),
            ("a distant quorum", 80, 6, 0, 5, 5),
        ] {
            let (pacing, ended) = after_round(round_ms, reads);
            let delay = pacing.delay(ended + Duration::from_millis(elapsed_ms), 0, waiting);
            assert_eq!(delay.as_millis(), delay_ms, "{case}");
        }
    }

    #[test]
    fn rounds_overlap_early_only_for_a_distant_quorum() {
        for (round_ms, pause, delay) in [
            (1, Duration::ZERO, NEAR_OVERLAP),
            (80, Duration::ZERO, DISTANT_OVERLAP),
            (1, NEAR_FOR, DISTANT_OVERLAP),
        ] {
            let (mut pacing, ended) = after_round(round_ms, 1);
            pacing.on_begin(ended + pause);
            assert_eq!(pacing.delay(ended + pause, 1, 9), delay);
        }
    }
}
