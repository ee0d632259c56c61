//! Keeps a majority on old disks from electing a leader, and notices a leader that such a majority has elected.

use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::tips::SupportWitnesses;
use tokio::time::Instant;

/// Time for which a contradiction counts. Its leader repeats the call more often.
const CONTRADICTED_FOR: Duration = Duration::from_secs(5);

/// The state that the tip verifier's messages and the requests of other members share.
#[derive(Debug, Default)]
pub(crate) struct StaleLogs(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    witnesses: SupportWitnesses,
    contradicted_at: Option<Instant>,
}

impl StaleLogs {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(crate) fn support(&self, witnesses: SupportWitnesses) {
        self.state().witnesses = witnesses;
    }

    /// Returns the reason why the candidate with this name must not get this node's vote.
    pub(crate) fn objection(&self, candidate: &str, is_witness: bool) -> Option<&'static str> {
        match &self.state().witnesses {
            SupportWitnesses::Only(names) if is_witness && !names.iter().any(|name| name == candidate) => {
                Some("the witness's log may lack blocks that DA has")
            }
            SupportWitnesses::All | SupportWitnesses::Only(_) => None,
            SupportWitnesses::Nobody => Some("the voter's disk was copied or restored"),
        }
    }

    /// Records that a leader has sent an entry in place of a committed one.
    pub(crate) fn note_contradiction(&self) {
        self.state().contradicted_at = Some(Instant::now());
    }

    pub(crate) fn is_contradicted(&self) -> bool {
        self.state().contradicted_at.is_some_and(|at| at.elapsed() < CONTRADICTED_FOR)
    }
}
