//! Decides when a node's readiness gets a line of text. Every start and failover makes nodes briefly not ready.

use std::time::Duration;

use tokio::time::Instant;

/// Time for which a node may be not ready without a report.
const GRACE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub(super) enum Readiness {
    Ready,
    NotReadySince(Instant),
    Reported,
}

impl Readiness {
    /// Applies an observation, and returns whether to report it.
    pub(super) fn see(&mut self, is_ready: bool, now: Instant) -> bool {
        let (next, reports) = match *self {
            state if is_ready => (Self::Ready, matches!(state, Self::Reported)),
            Self::Ready => (Self::NotReadySince(now), false),
            Self::NotReadySince(since) if now >= since + GRACE => (Self::Reported, true),
            state => (state, false),
        };
        *self = next;
        reports
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_problem_and_its_end_are_reported() {
        let (mut state, start) = (Readiness::Ready, Instant::now());
        let seen =
            [(0, false), (4, true), (5, false), (9, false), (10, false), (20, false), (21, true), (22, true)];
        let reported =
            seen.into_iter().filter(|(at, is_ready)| state.see(*is_ready, start + Duration::from_secs(*at)));
        assert_eq!(reported.collect::<Vec<_>>(), [(10, false), (21, true)]);
    }
}
