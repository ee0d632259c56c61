//! Finds connections that carry nothing while the member replies to small calls, as with a wrong MTU (ADR 107).
//!
//! ```text
//! a call fails or lasts -> padded probes on its connection -> four fail in a row -> the connection is stalled
//! ```
//!
//! The call itself proves nothing, because it may have waited for a disk. A probe needs only the link, and its timeout
//! counts from the last progress, so a slow link passes. Only a probe ends a stall, because each new connection carries
//! small calls until its first large one.

use std::time::Duration;

use tokio::time::Instant;

use super::transport::CallError;

/// The padding of a probe. It exceeds a jumbo frame, and fits into TCP's first window.
pub(crate) static PADDING: [u8; 10_000] = [0; _];
/// Duration after which a call makes its connection suspect, and the minimum timeout of a probe.
pub(super) const SLOW_CALL: Duration = Duration::from_millis(500);
/// Number of failed probes after which all members test their connections, so that the next leader is a tested one.
const FAILURES_TO_WARN: u32 = 2;
/// Number of failed probes that are a stall.
const FAILURES_TO_STALL: u32 = 4;

/// Returns the timeout of a probe, given the time after which a member is silent.
pub(crate) fn probe_timeout(silent_after: Duration) -> Duration {
    SLOW_CALL.max(silent_after / 4)
}

/// Returns whether a call may have failed because its bytes were lost. A refused handshake has its own reasons.
pub(crate) const fn is_lost(error: &CallError) -> bool {
    matches!(error, CallError::Unreachable(_) | CallError::TimedOut(_))
}

/// The end of a padded probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    Failed,
    /// Small calls have failed too, so the probe shows nothing about its connection.
    Unclear,
}

/// The members to notify after a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// All members should test their connections.
    Warning,
    /// The connection to the probed member is stalled.
    Stall,
}

/// The state of this node's connection of one class to one member.
#[derive(Debug, Default)]
pub(super) struct Connection {
    is_suspect: bool,
    is_probing: bool,
    next_probe_at: Option<Instant>,
    /// Whether any call has had a reply since the probe began. The probe then only waits for its turn.
    has_replied: bool,
    failures: u32,
}

impl Connection {
    pub(super) const fn suspect(&mut self) {
        self.is_suspect = true;
    }

    /// Records the end of a call.
    pub(super) const fn end_call(&mut self, error: Option<&CallError>) {
        match error {
            Some(error) if is_lost(error) => self.suspect(),
            Some(_) | None => self.has_replied = true,
        }
    }

    pub(super) const fn is_stalled(&self) -> bool {
        self.failures >= FAILURES_TO_STALL
    }

    /// Discards the failures, because the member replies to no call.
    pub(super) const fn forget_failures(&mut self) {
        self.failures = 0;
    }

    /// Returns whether to send a probe now. [`Self::end_probe`] must follow it.
    pub(super) fn begin_probe(&mut self, timeout: Duration, now: Instant) -> bool {
        if !self.is_suspect || self.is_probing || self.next_probe_at.is_some_and(|at| now < at) {
            return false;
        }
        self.is_probing = true;
        self.has_replied = false;
        self.next_probe_at = Some(now + timeout);
        true
    }

    pub(super) fn end_probe(&mut self, outcome: Outcome, timeout: Duration, now: Instant) -> Option<Notice> {
        self.is_probing = false;
        match outcome {
            // Every call on a slow link is suspect. The pause leaves most of that link to them.
            Outcome::Passed => *self = Self { next_probe_at: Some(now + timeout * 2), ..Self::default() },
            Outcome::Failed if !self.has_replied => {
                self.failures = self.failures.saturating_add(1);
                if self.failures == FAILURES_TO_WARN {
                    return Some(Notice::Warning);
                }
            }
            Outcome::Failed | Outcome::Unclear => {}
        }
        self.is_stalled().then_some(Notice::Stall)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a probe of each outcome on a suspect connection, and returns the notices.
    fn notices(probes: &[(Outcome, bool)]) -> Vec<Option<Notice>> {
        let mut connection = Connection::default();
        let mut now = Instant::now();
        let probe = |&(outcome, has_replied)| {
            now += SLOW_CALL * 2;
            connection.suspect();
            assert!(connection.begin_probe(SLOW_CALL, now));
            connection.has_replied = has_replied;
            connection.end_probe(outcome, SLOW_CALL, now)
        };
        probes.iter().map(probe).collect()
    }

    #[test]
    fn only_a_passed_probe_ends_a_stall() {
        let failed = (Outcome::Failed, false);
        let probes =
            [failed, failed, failed, failed, (Outcome::Failed, true), (Outcome::Passed, true), failed];
        let stall = Some(Notice::Stall);
        assert_eq!(notices(&probes), [None, Some(Notice::Warning), None, stall, stall, None, None]);
    }

    #[test]
    fn a_busy_connection_and_a_silent_member_are_no_stalls() {
        assert_eq!(notices(&[(Outcome::Failed, true); 8]), [None; 8]);
        assert_eq!(notices(&[(Outcome::Unclear, false); 8]), [None; 8]);
    }

    #[test]
    fn only_a_suspect_connection_is_probed_and_not_too_often() {
        let mut connection = Connection::default();
        let now = Instant::now();
        assert!(!connection.begin_probe(SLOW_CALL, now));
        connection.suspect();
        assert!(connection.begin_probe(SLOW_CALL, now));
        assert!(!connection.begin_probe(SLOW_CALL, now + SLOW_CALL), "one at a time");
        connection.end_probe(Outcome::Failed, SLOW_CALL, now);
        assert!(!connection.begin_probe(SLOW_CALL, now + SLOW_CALL / 2), "a quick failure is no stall");
        assert!(connection.begin_probe(SLOW_CALL, now + SLOW_CALL));
    }
}
