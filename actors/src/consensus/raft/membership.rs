//! Validates membership change requests and translates them for openraft.
//!
//! Only one change runs at a time. A change is a compare-and-set: it applies only if the membership has not
//! changed since it was validated (hazard I12). Each change of voters passes through one joint configuration.
//! A change that could lose the quorum is refused, even with `--force`.

mod checks;
mod refusal;
mod repair;

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::cluster::{Condition, MemberChange, MemberNames};
use baton_messages::types::{Height, Member, MemberId, is_record_address};
use baton_storage::raft_types::Membership;
use openraft::ChangeMembers;
use uuid::Uuid;

use crate::consensus::members::wire::Identity;
pub use refusal::Refusal;

/// The leader's view of the cluster at the time of a request.
#[derive(Clone, Debug)]
pub(crate) struct Situation {
    /// The leader's id.
    pub own: MemberId,
    pub cluster: Option<Uuid>,
    /// The effective membership.
    pub membership: Membership,
    /// The last index in the leader's log.
    pub last_log: u64,
    /// The last log index known to be replicated to each member.
    pub matched: BTreeMap<MemberId, u64>,
    /// The leader and the members that recently acknowledged a heartbeat.
    pub reachable: BTreeSet<MemberId>,
    /// The latest status report of each member.
    pub conditions: BTreeMap<MemberId, Condition>,
    /// The height from which the leader has every block body up to its tip. Pruned bodies count as stored.
    pub first_body: Height,
    /// The queue length of the member to be removed, as that member has just reported it. `None` if that
    /// member is down.
    pub holds: Option<QueueLength>,
    /// Whether the leader adds a vote record to a membership of two machines.
    pub adds_record: bool,
}

/// The number of accepted transactions that a member has not yet seen in a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueueLength {
    /// The reported count.
    Known(u64),
    /// The member is running but reported no count. Contains the reason.
    Unknown(String),
}

/// Returns the name of the member that a change removes, if any.
#[must_use]
pub(crate) fn leaver(change: &MemberChange) -> Option<&str> {
    match change {
        MemberChange::Remove(name) | MemberChange::Replace { old: name, .. } => Some(name),
        MemberChange::Add { .. } | MemberChange::Promote(_) | MemberChange::Demote(_) => None,
    }
}

/// Returns the sorted names of the voters and the learners.
#[must_use]
pub(crate) fn names(membership: &Membership) -> MemberNames {
    let voters: BTreeSet<MemberId> = membership.voter_ids().collect();
    let mut names = MemberNames::default();
    for (id, member) in membership.nodes() {
        let list = if voters.contains(id) { &mut names.voters } else { &mut names.learners };
        list.push(member.name.clone());
    }
    names.voters.sort();
    names.learners.sort();
    names
}

/// Returns the member names after a validated change.
#[must_use]
pub(crate) fn after(before: &MemberNames, change: &MemberChange) -> MemberNames {
    let mut voters: BTreeSet<String> = before.voters.iter().cloned().collect();
    let mut learners: BTreeSet<String> = before.learners.iter().cloned().collect();
    match change {
        MemberChange::Add { name, .. } if voters.contains(name) => {}
        MemberChange::Add { name, .. } => {
            learners.insert(name.clone());
        }
        MemberChange::Promote(names) => {
            learners.retain(|learner| !names.contains(learner));
            voters.extend(names.iter().cloned());
        }
        MemberChange::Demote(name) => {
            voters.remove(name);
            learners.insert(name.clone());
        }
        MemberChange::Remove(name) => {
            voters.remove(name);
            learners.remove(name);
        }
        MemberChange::Replace { old, new } => {
            voters.remove(old);
            learners.remove(new);
            voters.insert(new.clone());
        }
    }
    MemberNames { voters: voters.into_iter().collect(), learners: learners.into_iter().collect() }
}

/// A validated change, ready to be proposed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    /// The change in openraft's representation.
    pub change: ChangeMembers<MemberId, Member>,
    /// Whether removed voters stay as learners.
    pub retain: bool,
}

impl Situation {
    /// Validates a change. Returns `None` if the membership already matches the request.
    ///
    /// When a node is being added, `identified` is the identity that it reported.
    ///
    /// # Errors
    ///
    /// Returns an error if the change is invalid or unsafe, or another change is in progress.
    pub(crate) fn plan(
        &self,
        change: &MemberChange,
        force: bool,
        identified: Option<&Identity>,
    ) -> Result<Option<Change>, Refusal> {
        if self.membership.get_joint_config().len() > 1 || self.promotes_namesake(change) {
            return Err(Refusal::InProgress);
        }
        match change {
            MemberChange::Add { name, address } => self.add(name, address, identified, None),
            MemberChange::Promote(names) => self.promote(names, force),
            MemberChange::Demote(name) => {
                let id = self.id(name)?;
                if !self.is_voter(id) {
                    return Ok(None);
                }
                if self.is_record(id) {
                    return Err(Refusal::RecordLearner);
                }
                self.not_the_leader(id, name)?;
                self.keeps_quorum(|voters| voters.retain(|voter| *voter != id), force)?;
                let change = ChangeMembers::RemoveVoters(BTreeSet::from([id]));
                Ok(Some(Change { change, retain: true }))
            }
            MemberChange::Remove(name) => self.remove(name, force),
            MemberChange::Replace { old, new } => self.replace(old, new, force),
        }
    }

    /// Adds a learner, which may have the name of the member `lost`.
    fn add(
        &self,
        name: &str,
        address: &str,
        identified: Option<&Identity>,
        lost: Option<MemberId>,
    ) -> Result<Option<Change>, Refusal> {
        if is_record_address(address) {
            return Err(Refusal::RecordAddress(address.to_owned()));
        }
        let Some(found) = identified else { return Err(Refusal::NoReply(address.to_owned())) };
        let member = Member { name: name.to_owned(), address: address.to_owned(), ..found.member.clone() };
        let id = MemberId::of(member.storage);
        if found.member.name != name {
            let address = address.to_owned();
            let found = found.member.name.clone();
            return Err(Refusal::OtherName { address, found, name: name.to_owned() });
        }
        if let Some(known) = self.membership.get_node(&id) {
            if *known == member {
                return Ok(None);
            }
            if known.name != name {
                let address = address.to_owned();
                let member = known.name.clone();
                return Err(Refusal::KnownStorage { address, member });
            }
            // The member has moved: its storage is known, but its address is new.
            let change = ChangeMembers::SetNodes(BTreeMap::from([(id, member)]));
            return Ok(Some(Change { change, retain: true }));
        }
        if self.membership.nodes().any(|(id, known)| known.name == name && Some(*id) != lost) {
            return Err(Refusal::OtherStorage(name.to_owned()));
        }
        match found.cluster {
            Some(cluster) if self.cluster != Some(cluster) => {
                return Err(Refusal::OtherCluster { address: address.to_owned(), cluster });
            }
            Some(_) | None => {}
        }
        if found.initialised && found.cluster.is_none() {
            return Err(Refusal::OwnMembership(address.to_owned()));
        }
        Ok(Some(Change { change: ChangeMembers::AddNodes(BTreeMap::from([(id, member)])), retain: true }))
    }

    fn promote(&self, names: &[String], force: bool) -> Result<Option<Change>, Refusal> {
        if names.is_empty() {
            return Err(Refusal::NoNames);
        }
        let mut ids = BTreeSet::new();
        for name in names {
            // Skip existing voters, so that a request with an unknown outcome can be retried.
            if self.id(name).is_ok_and(|id| self.is_voter(id)) {
                continue;
            }
            let id = self.learner(name)?;
            self.check_caught_up(id, name, force)?;
            ids.insert(id);
        }
        if ids.is_empty() {
            return Ok(None);
        }
        let add = |voters: &mut BTreeSet<MemberId>| voters.extend(&ids);
        self.keeps_quorum(add, force)?;
        self.keeps_bodies(add)?;
        Ok(Some(Change { change: ChangeMembers::AddVoterIds(ids), retain: true }))
    }

    fn remove(&self, name: &str, force: bool) -> Result<Option<Change>, Refusal> {
        // Succeed if the name is unknown. The member may already have been removed, and this request may be a
        // retry after a lost reply. The CLI command detects names that never belonged to a member.
        let Ok(id) = self.id(name) else { return Ok(None) };
        self.check_queue_empty(name, force)?;
        // Learners need this check too. A member may be elected while a change removes it from the voters,
        // and is then both learner and leader.
        self.not_the_leader(id, name)?;
        if !self.is_voter(id) {
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([id]));
            return Ok(Some(Change { change, retain: true }));
        }
        let without = |voters: &mut BTreeSet<MemberId>| voters.retain(|voter| *voter != id);
        self.keeps_quorum(without, force)?;
        // If this member has all block bodies, it must stay until enough other voters have fetched them. An
        // unreachable member cannot serve its blocks, so there is no reason to keep it.
        if self.reachable.contains(&id) && self.has_all_bodies(id) && !self.is_record(id) {
            self.keeps_bodies(without)?;
        }
        Ok(Some(Change { change: ChangeMembers::RemoveVoters(BTreeSet::from([id])), retain: false }))
    }

    fn replace(&self, old: &str, new: &str, force: bool) -> Result<Option<Change>, Refusal> {
        // The replacement is already done. This is a retry after the leader failed before replying, or a repair
        // was first and has left `old` as a learner.
        let votes = |name| self.id(name).is_ok_and(|id| self.is_voter(id));
        let is_gone = !self.id(old).is_ok_and(|id| self.reachable.contains(&id));
        if votes(new) && !votes(old) && is_gone {
            return self.remove(old, force);
        }
        let out = self.voter(old)?;
        let into = self.learner(new)?;
        self.not_the_leader(out, old)?;
        self.check_queue_empty(old, force)?;
        self.check_caught_up(into, new, force)?;
        let swap = |voters: &mut BTreeSet<MemberId>| {
            voters.remove(&out);
            voters.insert(into);
        };
        self.keeps_quorum(swap, force)?;
        self.keeps_bodies(swap)?;
        let change = ChangeMembers::Batch(vec![
            ChangeMembers::AddVoterIds(BTreeSet::from([into])),
            ChangeMembers::RemoveVoters(BTreeSet::from([out])),
        ]);
        Ok(Some(Change { change, retain: false }))
    }

    fn id(&self, name: &str) -> Result<MemberId, Refusal> {
        // During a repair, a name can have two disks. An operator then means the lost one.
        let found = self.membership.nodes().filter(|(_, member)| member.name == name);
        let found = found.min_by_key(|(id, _)| self.reachable.contains(id));
        found.map(|(id, _)| *id).ok_or_else(|| Refusal::Unknown(name.to_owned()))
    }

    fn is_record(&self, id: MemberId) -> bool {
        self.membership.get_node(&id).is_some_and(Member::is_record)
    }

    fn is_voter(&self, id: MemberId) -> bool {
        self.membership.voter_ids().any(|voter| voter == id)
    }

    fn voter(&self, name: &str) -> Result<MemberId, Refusal> {
        let id = self.id(name)?;
        if self.is_voter(id) { Ok(id) } else { Err(Refusal::Learner(name.to_owned())) }
    }

    fn learner(&self, name: &str) -> Result<MemberId, Refusal> {
        let id = self.id(name)?;
        if self.is_voter(id) { Err(Refusal::Voter(name.to_owned())) } else { Ok(id) }
    }
}

#[cfg(test)]
mod tests;
