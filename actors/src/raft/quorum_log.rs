//! Logs when a leader loses its quorum, when the loss persists, and when the quorum is restored.

use std::time::Duration;

use baton_messages::types::Term;
use tracing::{info, warn};

/// Duration of a quorum loss after which a warning is logged. By then, members are probably down or
/// partitioned.
const WARN_AFTER: Duration = Duration::from_secs(5);

/// A quorum change to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QuorumEvent {
    Lost,
    StillLost,
    Restored,
}

/// The last logged state of an ongoing quorum loss.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QuorumLog(Option<QuorumEvent>);

impl QuorumLog {
    /// Logs the quorum state if it has changed. `last_ack` is the time since a quorum last acknowledged this
    /// leader, or `None` if this node is not the leader.
    pub(crate) fn update(&mut self, last_ack: Option<Duration>, term: Term, lease: Duration) {
        let Some(event) = self.event(last_ack, lease) else { return };
        let (last_ack_ms, term) = (last_ack.unwrap_or_default().as_millis(), term.0);
        match event {
            QuorumEvent::Lost => {
                info!(
                    last_ack_ms,
                    term, "quorum lost: pausing heartbeats, so that other voters can elect a leader"
                );
            }
            QuorumEvent::StillLost => {
                warn!(
                    last_ack_ms,
                    term, "quorum still lost: producing no blocks until a majority of voters replies"
                );
            }
            QuorumEvent::Restored => info!(term, "quorum restored"),
        }
    }

    fn event(&mut self, last_ack: Option<Duration>, lease: Duration) -> Option<QuorumEvent> {
        let now = match last_ack {
            // This node is not the leader. Log nothing, because leadership changes are logged elsewhere.
            None => {
                self.0 = None;
                return None;
            }
            Some(age) if age < lease => None,
            Some(age) if age < WARN_AFTER => Some(QuorumEvent::Lost),
            Some(_) => Some(QuorumEvent::StillLost),
        };
        let before = std::mem::replace(&mut self.0, now);
        match now {
            None => before.map(|_| QuorumEvent::Restored),
            Some(event) => (before != now).then_some(event),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_is_logged_once() {
        let mut log = QuorumLog::default();
        let mut event = |last_ack: Option<u64>| {
            log.event(last_ack.map(Duration::from_millis), Duration::from_millis(250))
        };
        assert_eq!(event(Some(10)), None);
        assert_eq!(event(Some(260)), Some(QuorumEvent::Lost));
        assert_eq!(event(Some(900)), None);
        assert_eq!(event(Some(5_000)), Some(QuorumEvent::StillLost));
        assert_eq!(event(Some(60_000)), None);
        assert_eq!(event(Some(20)), Some(QuorumEvent::Restored));
        assert_eq!(event(Some(260)), Some(QuorumEvent::Lost));
        assert_eq!(event(None), None, "it was succeeded");
        assert_eq!(event(Some(10)), None);
    }
}
