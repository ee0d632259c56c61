//! Suspends openraft's timer while it has nothing to do.
//!
//! The timer fires five times per heartbeat interval, to send a leader's heartbeats and to start elections. A
//! follower resumes it before the earliest possible election timeout, so no election starts later.

use std::time::Duration;

use baton_messages::types::Term;
use openraft::ServerState;

use super::Raft;
use crate::members::shared::View;

impl Raft {
    /// Runs when the role or the membership changes, and once per heartbeat interval.
    pub(super) fn review_ticks(&self, view: &View) {
        let Some(raft) = &self.raft else { return };
        let members = view.membership_config.membership().nodes().count();
        let contact = self.shared.last_leader_contact().filter(|(id, _)| view.current_leader == Some(*id));
        let grace = self.config.election_timeout_min.saturating_sub(self.config.heartbeat_interval);
        let is_needed = needs_ticks(view.state, members, contact.map(|(_, at)| at.elapsed()), grace);
        let takes_over = self.shared.was_handed_over(Term(view.current_term + 1), Some(view.id));
        raft.runtime_config().tick(is_needed || takes_over);
    }
}

/// `silence` is the time since the current leader's last message. Below `grace`, no timeout precedes the next review.
fn needs_ticks(state: ServerState, members: usize, silence: Option<Duration>, grace: Duration) -> bool {
    match state {
        ServerState::Leader => members > 1,
        ServerState::Follower | ServerState::Learner => silence.is_none_or(|silence| silence >= grace),
        ServerState::Candidate | ServerState::Shutdown => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timer_runs_only_if_a_heartbeat_or_election_is_near() {
        for (state, members, silence, expected) in [
            (ServerState::Leader, 1, None, false),
            (ServerState::Leader, 2, Some(0), true),
            (ServerState::Follower, 1, None, true),
            (ServerState::Follower, 3, Some(99), false),
            (ServerState::Follower, 3, Some(100), true),
            (ServerState::Candidate, 3, Some(0), true),
        ] {
            let (silence, grace) = (silence.map(Duration::from_millis), Duration::from_millis(100));
            assert_eq!(needs_ticks(state, members, silence, grace), expected, "{state:?} {silence:?}");
        }
    }
}
