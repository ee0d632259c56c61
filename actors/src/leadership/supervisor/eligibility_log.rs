//! Decides when to log changes of this node's eligibility.
//!
//! Logging every change would be noisy. A starting node is ineligible for only a few milliseconds, and a
//! joining member's cause of ineligibility keeps changing while it fetches blocks. The log therefore shows
//! only persistent causes, each of them once. Metrics and status show every change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use baton_messages::reason::Ends;
use baton_ports::health::Part;

use super::peers::Moment;

/// Minimum duration of a cause before it is logged.
const MIN_LOGGED_DURATION: Duration = Duration::from_secs(3);

/// An eligibility change to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EligibilityChange {
    /// The node is ineligible.
    Unfit {
        /// Whether all causes will resolve without an operator. Examples are catching up and a rolling
        /// settings change.
        by_itself: bool,
    },
    /// The node is eligible again after it was logged as ineligible.
    Fit,
}

/// Tracks the unhealthy components and which of them have been logged.
#[derive(Debug, Default)]
pub(crate) struct EligibilityLog {
    /// Time at which each component became unhealthy.
    since: BTreeMap<Part, Moment>,
    logged: BTreeSet<Part>,
}

impl EligibilityLog {
    /// Takes the currently unhealthy components and returns the change to log, if any.
    pub(crate) fn look(
        &mut self,
        now: Moment,
        parts: impl Iterator<Item = Part>,
    ) -> Option<EligibilityChange> {
        let parts: BTreeSet<Part> = parts.collect();
        // A witness is never eligible, so there is nothing to log.
        if parts.is_empty() || parts.contains(&Part::Witness) {
            self.since.clear();
            return (!std::mem::take(&mut self.logged).is_empty()).then_some(EligibilityChange::Fit);
        }
        self.since.retain(|part, _| parts.contains(part));
        for part in parts {
            self.since.entry(part).or_insert(now);
        }
        let lasting =
            self.since.iter().filter(|(_, since)| now.saturating_sub(**since) >= MIN_LOGGED_DURATION);
        let lasting: BTreeSet<Part> = lasting.map(|(part, _)| *part).collect();
        if lasting.is_subset(&self.logged) {
            return None;
        }
        let by_itself = lasting.iter().all(|part| part.kind().row().ends == Ends::ByItself);
        self.logged = lasting;
        Some(EligibilityChange::Unfit { by_itself })
    }
}

#[cfg(test)]
mod tests {
    use super::super::peers::tests::at;
    use super::*;

    const CATCHING_UP: Option<EligibilityChange> = Some(EligibilityChange::Unfit { by_itself: true });
    const ENGINE_AWAY: Option<EligibilityChange> = Some(EligibilityChange::Unfit { by_itself: false });

    #[test]
    fn brief_ineligibility_at_startup_is_not_logged() {
        let mut log = EligibilityLog::default();
        assert_eq!(log.look(at(0), [Part::Execution].into_iter()), None);
        assert_eq!(log.look(at(2_999), [Part::Execution].into_iter()), None);
        assert_eq!(log.look(at(3_000), std::iter::empty()), None);
    }

    #[test]
    fn a_persistent_cause_and_its_end_are_each_logged_once() {
        let mut log = EligibilityLog::default();
        let mut news = vec![];
        for now in (0..9_000).step_by(30) {
            // During a join, bodies are missing throughout and execution intermittently waits for them.
            let parts = [Part::Bodies, Part::Execution];
            let parts = if now % 60 == 0 { &parts[..] } else { &parts[..1] };
            news.extend(log.look(at(now), parts.iter().copied()));
        }
        news.extend(log.look(at(9_000), std::iter::empty()));
        assert_eq!(news, [CATCHING_UP.unwrap(), EligibilityChange::Fit]);
    }

    #[test]
    fn a_further_cause_is_logged_too() {
        let mut log = EligibilityLog::default();
        log.look(at(0), [Part::Execution].into_iter());
        assert_eq!(log.look(at(3_000), [Part::Execution].into_iter()), CATCHING_UP);
        let both = [Part::Engine, Part::Execution];
        assert_eq!(log.look(at(3_030), both.into_iter()), None, "it may pass");
        assert_eq!(log.look(at(6_030), both.into_iter()), ENGINE_AWAY);
        assert_eq!(log.look(at(6_060), both.into_iter()), None);
    }

    #[test]
    fn a_witness_logs_nothing() {
        let mut log = EligibilityLog::default();
        for now in [0, 5_000] {
            assert_eq!(log.look(at(now), [Part::Witness, Part::Execution].into_iter()), None);
        }
    }
}
