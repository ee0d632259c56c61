//! Ranks the members from which this node fetches blocks, snapshot chunks and history.

use baton_messages::cluster::Condition;
use baton_messages::types::{Member, MemberId};

use super::shared::ClusterState;

/// The reasons to try a member later, the strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    /// A request to a silent member probably costs a whole timeout.
    is_silent: bool,
    /// The member has not reported that it has the data.
    may_lack: bool,
    /// The leader is the busiest member.
    leads: bool,
}

/// Returns the sources in the order to try them.
///
/// Each attempt starts with another source, because the previous result was unusable. Silent sources stay last.
fn rank<T>(mut sources: Vec<(Drawbacks, T)>, attempt: u32) -> Vec<T> {
    sources.sort_by_key(|(drawbacks, _)| *drawbacks);
    for group in sources.chunk_by_mut(|(a, _), (b, _)| a.is_silent == b.is_silent) {
        group.rotate_left(attempt as usize % group.len());
    }
    sources.into_iter().map(|(_, source)| source).collect()
}

impl ClusterState {
    /// Ranks `members` by their status reports. `has` returns whether a report suggests that its sender has the data.
    pub(crate) fn ranked(
        &self,
        members: Vec<Member>,
        attempt: u32,
        has: impl Fn(&Condition) -> bool,
    ) -> Vec<Member> {
        let reports = self.conditions();
        let leader = self.view().and_then(|view| view.current_leader);
        let judge = |member: Member| {
            let id = MemberId::of(member.storage);
            let is_recent = reports.get(&id).is_some_and(|(_, age)| *age <= self.times.election_max);
            let is_silent = !is_recent && !self.is_active_leader(id);
            let may_lack = !reports.get(&id).is_some_and(|(report, _)| has(report));
            (Drawbacks { is_silent, may_lack, leads: leader == Some(id) }, member)
        };
        rank(members.into_iter().map(judge).collect(), attempt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: Drawbacks = Drawbacks { is_silent: false, may_lack: false, leads: false };
    const LEADER: Drawbacks = Drawbacks { leads: true, ..FOLLOWER };
    const LACKING: Drawbacks = Drawbacks { may_lack: true, ..FOLLOWER };
    const DEAD: Drawbacks = Drawbacks { is_silent: true, ..FOLLOWER };

    #[test]
    fn sources_rank_by_liveness_then_data_then_load() {
        for (case, sources, attempt, order) in [
            ("no other member", vec![], 3, ""),
            ("a follower spares the leader", vec![LEADER, FOLLOWER], 0, "ba"),
            ("the leader precedes a dead follower", vec![DEAD, LEADER], 0, "ba"),
            ("also in a retry", vec![DEAD, LEADER], 1, "ba"),
            ("only the leader has the data", vec![LACKING, LEADER], 0, "ba"),
            ("a refusal is cheaper than a timeout", vec![DEAD, LACKING], 0, "ba"),
            ("equal sources keep their order", vec![FOLLOWER; 3], 0, "abc"),
            ("all kinds", vec![DEAD, LACKING, LEADER, FOLLOWER], 0, "dcba"),
            ("a retry starts with the next", vec![DEAD, LACKING, LEADER, FOLLOWER], 1, "cbda"),
            ("retries wrap around", vec![DEAD, LACKING, LEADER, FOLLOWER], u32::MAX, "dcba"),
            ("silent sources take turns too", vec![DEAD, DEAD, LEADER], 1, "cba"),
        ] {
            let ranked = rank(sources.into_iter().zip('a'..).collect(), attempt);
            assert_eq!(String::from_iter(ranked), order, "{case}");
        }
    }
}
