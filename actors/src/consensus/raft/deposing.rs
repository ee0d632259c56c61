//! Replaces a leader of an earlier version whose settings differ from the majority's.
//!
//! Such a leader does not hand over. If it has missed a fork, it commits a state root that ends every other member.
//! One upgraded member of the majority therefore starts an election as if that leader had chosen it. Raft's safety
//! does not depend on who starts an election (P1).

use actix::{AsyncContext, Context, WrapFuture};
use baton_messages::cluster::Condition;
use baton_messages::command::SHARED_VERSION;
use baton_messages::types::{Hash, MemberId};
use openraft::raft::TransferLeaderRequest;
use tracing::{debug, warn};

use crate::consensus::members::shared::View;
use crate::consensus::raft::Raft;

/// Returns the voter that replaces `leader`, if one must. `majority` is the majority's settings hash.
fn challenger<'a>(
    leader: &Condition,
    majority: Hash,
    voters: impl Iterator<Item = &'a Condition>,
) -> Option<MemberId> {
    if leader.command_version >= SHARED_VERSION || leader.config == majority || leader.witness {
        return None;
    }
    let fits = |voter: &&Condition| {
        voter.command_version >= SHARED_VERSION && voter.config == majority && voter.is_eligible()
    };
    voters.filter(fits).map(|voter| voter.member).min()
}

impl Raft {
    /// Starts an election if this node is the challenger, and returns whether it did. `voters` are the recent status
    /// reports of the voters, including this node's.
    pub(super) fn depose_old_leader(
        &self,
        view: &View,
        majority: Hash,
        voters: &[&Condition],
        ctx: &mut Context<Self>,
    ) -> bool {
        let own = self.shared.id();
        // Without a fork schedule, a leader with other settings cannot stop a running chain.
        let has_forks = self.shared.cluster_settings.get().is_some_and(|own| !own.rules.forks.is_empty());
        let leader = voters.iter().find(|voter| Some(voter.member) == view.current_leader);
        let leader = leader.filter(|leader| has_forks && self.shared.is_active_leader(leader.member));
        if leader.and_then(|leader| challenger(leader, majority, voters.iter().copied())) != Some(own) {
            return false;
        }
        let Ok(raft) = self.shared.raft() else { return false };
        warn!(
            "the leader runs an earlier version with other settings than most voters: starting an election"
        );
        let request = TransferLeaderRequest::new(view.vote, own, None);
        let election = async move {
            let outcome = raft.handle_transfer_leader(request).await;
            debug!(?outcome, "requested an election");
        };
        ctx.spawn(election.into_actor(self));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_upgraded_member_challenges_an_old_differing_leader() {
        let old = Hash::of(b"old");
        let new = Hash::of(b"new");
        let report = |id, command_version, config| Condition {
            member: MemberId(id),
            command_version,
            config,
            ..Condition::default()
        };
        let ineligible = Condition { reasons: vec!["disk: full".to_owned()], ..report(2, 4, new) };
        let voters = [report(1, 3, new), ineligible, report(3, 4, old), report(5, 4, new), report(4, 4, new)];
        for (leader, expected) in
            [(report(9, 3, old), Some(MemberId(4))), (report(9, 4, old), None), (report(9, 3, new), None)]
        {
            assert_eq!(challenger(&leader, new, voters.iter()), expected, "{leader:?}");
        }
    }
}
