//! Logs one line when a member loses its quorum, and one when the quorum is restored.

use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::Raft;
use crate::consensus::members::liveness::Quorum;

/// Duration of a loss before it is logged. A node that was itself suspended needs this time to receive new
/// status reports.
const CONFIRM_AFTER: Duration = Duration::from_millis(500);
/// The same for a node that has had no quorum since it started, because members start one after another.
const CONFIRM_AFTER_START: Duration = Duration::from_secs(10);

/// A quorum change to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QuorumEvent {
    Lost,
    /// The quorum is back after this time.
    Restored(Duration),
}

/// The state of the quorum, and whether its loss was logged.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum QuorumLog {
    #[default]
    Starting,
    Held,
    /// The quorum is missing. The loss is logged at `log_at`.
    Missing {
        since: Instant,
        log_at: Instant,
    },
    Logged {
        since: Instant,
    },
}

impl QuorumLog {
    fn update(&mut self, now: Instant, is_held: bool) -> Option<QuorumEvent> {
        let missing = |delay| Self::Missing { since: now, log_at: now + delay };
        let (next, event) = match (*self, is_held) {
            (Self::Logged { since }, true) => (Self::Held, Some(QuorumEvent::Restored(now - since))),
            (_, true) => (Self::Held, None),
            (Self::Starting, false) => (missing(CONFIRM_AFTER_START), None),
            (Self::Held, false) => (missing(CONFIRM_AFTER), None),
            (Self::Missing { since, log_at }, false) if now >= log_at => {
                (Self::Logged { since }, Some(QuorumEvent::Lost))
            }
            (state @ (Self::Missing { .. } | Self::Logged { .. }), false) => (state, None),
        };
        *self = next;
        event
    }
}

impl Raft {
    /// Logs a change of the quorum. Called once per heartbeat interval.
    pub(crate) fn log_quorum(&mut self) {
        // A node that was removed or is stopping expects no reports.
        if self.notified_denial.stranger_to.is_some() || self.shared.is_closing() {
            return;
        }
        let Some(view) = self.shared.view() else { return };
        let Some(Quorum { voters, silent }) = self.shared.quorum(&view) else { return };
        // The first test is the cheaper one.
        let is_held =
            self.shared.acknowledged_leader(&view).is_some() || self.shared.cluster_view().has_quorum();
        match self.quorum_log.update(Instant::now(), is_held) {
            Some(QuorumEvent::Lost) => warn!(
                voters,
                silent = silent.join(" "),
                "quorum lost: no majority of the voters replies. Check their machines and the network"
            ),
            Some(QuorumEvent::Restored(after)) => info!(after_ms = after.as_millis(), "quorum restored"),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_loss_and_its_end_are_each_logged_once() {
        let mut log = QuorumLog::default();
        let start = Instant::now();
        let mut update = |ms, is_held| log.update(start + Duration::from_millis(ms), is_held);
        assert_eq!([update(0, false), update(9_000, false), update(9_050, true)], [None; 3], "a start");
        assert_eq!([update(10_000, false), update(10_450, false), update(10_500, true)], [None; 3]);
        assert_eq!([update(11_000, false), update(11_500, false)], [None, Some(QuorumEvent::Lost)]);
        assert_eq!(update(60_000, false), None);
        assert_eq!(update(71_000, true), Some(QuorumEvent::Restored(Duration::from_secs(60))));
        assert_eq!(update(71_050, true), None);
    }

    #[test]
    fn a_start_without_a_quorum_is_logged() {
        let mut log = QuorumLog::default();
        let start = Instant::now();
        assert_eq!(log.update(start, false), None);
        assert_eq!(log.update(start + CONFIRM_AFTER_START, false), Some(QuorumEvent::Lost));
    }
}
