//! Validates a step of a repair with the checks for an operator's change. No step is ever forced.

use std::collections::BTreeSet;

use baton_messages::cluster::MemberChange;
use baton_messages::repair::Repair;
use baton_messages::types::MemberId;
use openraft::ChangeMembers;

use super::{Change, Identity, Refusal, Situation};

impl Situation {
    /// Returns `None` if the step is no longer needed.
    pub(crate) fn plan_repair(
        &self,
        step: Repair,
        found: Option<&Identity>,
    ) -> Result<Option<Change>, Refusal> {
        let member =
            |id: MemberId| self.membership.get_node(&id).ok_or_else(|| Refusal::Unknown(id.to_string()));
        let change = match step {
            Repair::Readmit(id) | Repair::Forget(id) | Repair::Swap { old: id, .. }
                if self.reachable.contains(&id) =>
            {
                return Ok(None);
            }
            Repair::Readmit(id) => return self.add(&member(id)?.name, &member(id)?.address, found, Some(id)),
            Repair::Forget(id) => ChangeMembers::RemoveNodes([id].into()),
            Repair::Swap { old, new } | Repair::Relieve { old, new } => {
                let swap = |voters: &mut BTreeSet<MemberId>| {
                    voters.remove(&old);
                    voters.insert(new);
                };
                self.not_the_leader(old, &member(old)?.name)?;
                self.check_caught_up(new, &member(new)?.name, false)?;
                self.keeps_quorum(swap, false)?;
                self.keeps_bodies(swap)?;
                ChangeMembers::Batch(vec![
                    ChangeMembers::AddVoterIds([new].into()),
                    ChangeMembers::RemoveVoters([old].into()),
                ])
            }
        };
        Ok(Some(Change { change, retain: true }))
    }

    /// Returns whether a change gives a vote to a name that has two disks, because its repair is unfinished.
    pub(super) fn promotes_namesake(&self, change: &MemberChange) -> bool {
        let has_two =
            |name: &String| self.membership.nodes().filter(|(_, member)| member.name == *name).count() > 1;
        match change {
            MemberChange::Promote(names) => names.iter().any(has_two),
            MemberChange::Replace { new, .. } => has_two(new),
            MemberChange::Add { .. } | MemberChange::Demote(_) | MemberChange::Remove(_) => false,
        }
    }
}
