//! Determines which members are in contact with this node, for its status and its log.
//!
//! openraft forgets a leader only when the term rises, and the term does not rise without a quorum. Even a
//! restart restores the leader from the stored vote. The status therefore relies on recent messages instead.

use std::time::Duration;

use baton_messages::types::MemberId;
use openraft::ServerState;

use super::shared::{ClusterState, View};

/// The voters, as seen from this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Quorum {
    pub(crate) voters: usize,
    /// Names of the voters without a recent status report.
    pub(crate) silent: Vec<String>,
}

impl ClusterState {
    pub(crate) fn silent_after(&self) -> Duration {
        self.times.silent_after()
    }

    /// Returns the leader, unless its heartbeats or its status reports have stopped.
    pub(crate) fn live_leader(&self, view: &View) -> Option<MemberId> {
        let leader = view.current_leader?;
        let limit = self.silent_after();
        let leads = self.last_leader_contact().is_some_and(|(id, at)| id == leader && at.elapsed() <= limit);
        let reports = self.report_age(leader).is_none_or(|age| age <= limit);
        (leader == self.id() || (leads && reports)).then_some(leader)
    }

    /// Returns the live leader, unless it lacks the replies of a majority.
    pub(crate) fn acknowledged_leader(&self, view: &View) -> Option<MemberId> {
        let leader = self.live_leader(view)?;
        let is_acknowledged = if leader == self.id() {
            view.state == ServerState::Leader && !self.leads_without_quorum(view)
        } else {
            !self.is_silent_leader(leader)
        };
        is_acknowledged.then_some(leader)
    }

    /// Returns whether this node leads, and no majority has replied to it for a while.
    pub(crate) fn leads_without_quorum(&self, view: &View) -> bool {
        if view.state != ServerState::Leader || view.membership_config.membership().voter_ids().count() <= 1 {
            return false;
        }
        match &view.last_quorum_acked {
            Some(at) => openraft::Instant::elapsed(&**at) > self.silent_after(),
            // The leader is new, or has restored its role from the stored vote.
            None => self.quorum(view).is_some_and(|quorum| quorum.silent.len() * 2 >= quorum.voters),
        }
    }

    /// Returns the state of the voters, or `None` if this node has no membership.
    pub(crate) fn quorum(&self, view: &View) -> Option<Quorum> {
        let membership = view.membership_config.membership();
        let limit = self.silent_after();
        let is_silent =
            |id: &MemberId| *id != self.id() && self.report_age(*id).is_none_or(|age| age > limit);
        let silent = membership.voter_ids().filter(is_silent);
        let silent = silent.filter_map(|id| Some(membership.get_node(&id)?.name.clone())).collect();
        let voters = membership.voter_ids().count();
        (voters > 0).then_some(Quorum { voters, silent })
    }
}
