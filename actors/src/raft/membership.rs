//! Validates membership change requests and translates them for openraft.
//!
//! Only one change runs at a time, as a compare-and-set on the membership's log entry (I12). Voters change
//! through one joint configuration. A change that could lose the quorum is refused, even with `--force`.

use std::collections::{BTreeMap, BTreeSet};

use baton_messages::cluster::{ChangeError, Condition, MemberChange, MemberNames};
use baton_messages::types::{Height, LogIndex, Member, MemberId};
use baton_storage::raft_types::Membership;
use openraft::ChangeMembers;
use uuid::Uuid;

use crate::members::wire::Identity;

/// Maximum number of log entries that a learner may lag and still be promoted.
const MAX_LOG_LAG: u64 = 256;

/// Maximum number of blocks that a learner's engine may lag the learner's tip at promotion. A voter that has
/// not executed the chain cannot take over.
const MAX_EXECUTION_LAG: u64 = 32;

/// The leader's view of the cluster at the time of a request.
#[derive(Clone, Debug)]
pub struct Situation {
    /// The leader's id.
    pub own: MemberId,
    pub cluster: Option<Uuid>,
    /// The effective membership.
    pub membership: Membership,
    /// Log index of the effective membership.
    pub version: LogIndex,
    /// The last index in the leader's log.
    pub last_log: u64,
    /// The last log index known to be replicated to each member.
    pub matched: BTreeMap<MemberId, u64>,
    /// The leader and the members that recently acknowledged a heartbeat.
    pub reachable: BTreeSet<MemberId>,
    /// The latest status report of each member.
    pub conditions: BTreeMap<MemberId, Condition>,
    /// The height from which the leader has every block body up to its tip.
    pub first_body: Height,
    /// The queue length just reported by the member to be removed. `None` if that member is down.
    pub holds: Option<Holds>,
}

/// The number of accepted transactions that a member has not yet seen in a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holds {
    /// The reported count.
    Known(u64),
    /// The member is running but reported no count, for this reason.
    Unknown(String),
}

/// Returns the name of the member that a change removes, if any.
#[must_use]
pub fn leaver(change: &MemberChange) -> Option<&str> {
    match change {
        MemberChange::Remove(name) | MemberChange::Replace { old: name, .. } => Some(name),
        MemberChange::Add { .. } | MemberChange::Promote(_) | MemberChange::Demote(_) => None,
    }
}

/// Returns the sorted names of the voters and the learners.
#[must_use]
pub fn names(membership: &Membership) -> MemberNames {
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
pub fn after(before: &MemberNames, change: &MemberChange) -> MemberNames {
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
pub struct Change {
    /// The change in openraft's representation.
    pub change: ChangeMembers<MemberId, Member>,
    /// Whether removed voters stay as learners.
    pub retain: bool,
}

/// The reason why the leader refuses a membership change. A refused change has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// An earlier change has not finished.
    #[error("another change of the membership is in progress")]
    InProgress,
    /// No node replies at the address to add.
    #[error("no node replies at {0}")]
    NoReply(String),
    /// The node at the address has a different name than requested.
    #[error("the node at {address} is called {found}, not {name}")]
    OtherName {
        address: String,
        /// The name that the node reports.
        found: String,
        /// The name in the request.
        name: String,
    },
    /// The node's storage is already in the membership under another name.
    #[error("the storage at {address} belongs to member {member}")]
    KnownStorage { address: String, member: String },
    /// A member with a different storage already has this name.
    #[error(
        "member {0} exists with another storage: a node that lost its disk is a new member. Add it under a new \
         name and replace {0}, or remove {0} first"
    )]
    OtherStorage(String),
    /// The node belongs to another cluster.
    #[error("the node at {address} belongs to cluster {cluster}")]
    OtherCluster {
        address: String,
        /// The node's cluster.
        cluster: Uuid,
    },
    /// The node has a membership, but no cluster id.
    #[error("the node at {0} has a membership of its own")]
    OwnMembership(String),
    /// The promotion names no learner.
    #[error("name at least one learner")]
    NoNames,
    /// The name is not in the membership.
    #[error("there is no member {0}")]
    Unknown(String),
    /// The change requires a voter, but this member is a learner.
    #[error("{0} is a learner, not a voter")]
    Learner(String),
    /// The change requires a learner, but this member is a voter.
    #[error("{0} is already a voter")]
    Voter(String),
    /// The member is the leader.
    #[error("{0} is the leader: transfer leadership first (`baton handoff`)")]
    Leader(String),
    /// The learner to promote does not reply.
    #[error("{0} does not reply")]
    Unreachable(String),
    /// The learner's log is too far behind.
    #[error("{name} has {matched} of {last} log entries: wait until it has caught up")]
    LogBehind {
        /// The learner.
        name: String,
        /// The last index replicated to the learner.
        matched: u64,
        /// The leader's last log index.
        last: u64,
    },
    /// The learner has sent no status report yet.
    #[error("{0} has not reported its state yet: retry in a moment")]
    NoReport(String),
    /// The learner's engine is too far behind.
    #[error(
        "{name} has executed {executed} of {tip} blocks and could not take over: wait until it has caught up"
    )]
    NotExecuted {
        /// The learner.
        name: String,
        /// The learner's last executed block.
        executed: Height,
        tip: Height,
    },
    /// The learner is still fetching old blocks.
    #[error(
        "{name} has block bodies from height {first} on, the cluster from {wanted} on: wait until it has fetched the rest"
    )]
    BodiesMissing {
        /// The learner.
        name: String,
        /// Height of the learner's lowest block body.
        first: Height,
        /// Height of the lowest block body in the cluster.
        wanted: Height,
    },
    /// The member to remove has transactions that would be lost.
    #[error(
        "{name} has {count} accepted transactions that are in no block yet: stop clients from posting to it, and \
         wait until its queue is empty; with --force they stay on its disk"
    )]
    HasTxs {
        /// The member.
        name: String,
        /// The length of the member's queue.
        count: u64,
    },
    /// The member to remove is running, but does not report its queue length.
    #[error(
        "{name} replies, but does not report whether it has accepted transactions ({reason}): wait until its \
         evnode_queue_txs is 0, then use --force"
    )]
    TxsUnknown {
        /// The member.
        name: String,
        /// The reason why the queue length is unknown.
        reason: String,
    },
    /// No majority of the new voters would store the oldest blocks.
    #[error(
        "only {complete} of the {voters} voters after this change would have block bodies from height {first} on: \
         wait until more voters have fetched them"
    )]
    FewBodies {
        /// Number of voters after the change.
        voters: usize,
        /// Number of those voters that have all block bodies.
        complete: usize,
        /// Height of the lowest block body in the cluster.
        first: Height,
    },
    /// The change would lose the quorum.
    #[error("only {reachable} of the {voters} voters after this change reply now, which is no majority")]
    NoMajority {
        /// Number of voters after the change.
        voters: usize,
        /// Number of those voters that are reachable.
        reachable: usize,
    },
    /// The change would leave two voters, which cannot tolerate any failure.
    #[error("with two voters, the chain stops if either fails: have one or three, or use --force")]
    TwoVoters,
}

impl From<Refusal> for ChangeError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::InProgress => Self::InProgress,
            reason => Self::Refused(reason.to_string()),
        }
    }
}

impl Situation {
    /// Validates a change. Returns `None` if the membership already matches the request.
    ///
    /// When a node is being added, `identified` is the identity that it reported.
    ///
    /// # Errors
    ///
    /// Returns an error if the change is invalid or unsafe, or another change is in progress.
    pub fn plan(
        &self,
        change: &MemberChange,
        force: bool,
        identified: Option<&Identity>,
    ) -> Result<Option<Change>, Refusal> {
        if self.membership.get_joint_config().len() > 1 {
            return Err(Refusal::InProgress);
        }
        match change {
            MemberChange::Add { name, address } => self.add(name, address, identified),
            MemberChange::Promote(names) => self.promote(names, force),
            MemberChange::Demote(name) => {
                let id = self.id(name)?;
                if !self.is_voter(id) {
                    return Ok(None);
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

    fn add(
        &self,
        name: &str,
        address: &str,
        identified: Option<&Identity>,
    ) -> Result<Option<Change>, Refusal> {
        let Some(found) = identified else { return Err(Refusal::NoReply(address.to_owned())) };
        let member = Member { name: name.to_owned(), address: address.to_owned(), ..found.member.clone() };
        let id = MemberId::of(member.storage);
        if found.member.name != name {
            let (address, found) = (address.to_owned(), found.member.name.clone());
            return Err(Refusal::OtherName { address, found, name: name.to_owned() });
        }
        if let Some(known) = self.membership.get_node(&id) {
            if *known == member {
                return Ok(None);
            }
            if known.name != name {
                let (address, member) = (address.to_owned(), known.name.clone());
                return Err(Refusal::KnownStorage { address, member });
            }
            // The member has moved: its storage is known, but its address is new.
            let change = ChangeMembers::SetNodes(BTreeMap::from([(id, member)]));
            return Ok(Some(Change { change, retain: true }));
        }
        if self.membership.nodes().any(|(_, known)| known.name == name) {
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
        // An unknown name may be a retry after a lost reply. The CLI command reports if the member never
        // existed.
        let Ok(id) = self.id(name) else { return Ok(None) };
        self.check_queue_empty(name, force)?;
        // Even a learner can be the leader, if it was elected while its removal was in progress.
        self.not_the_leader(id, name)?;
        if !self.is_voter(id) {
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([id]));
            return Ok(Some(Change { change, retain: true }));
        }
        let without = |voters: &mut BTreeSet<MemberId>| voters.retain(|voter| *voter != id);
        self.keeps_quorum(without, force)?;
        // Check the bodies only if the member is reachable, because only then can others still fetch its
        // blocks.
        if self.reachable.contains(&id) && self.has_all_bodies(id) {
            self.keeps_bodies(without)?;
        }
        Ok(Some(Change { change: ChangeMembers::RemoveVoters(BTreeSet::from([id])), retain: false }))
    }

    fn replace(&self, old: &str, new: &str, force: bool) -> Result<Option<Change>, Refusal> {
        // The replacement is already done. This is a retry after the leader failed before replying.
        if self.id(new).is_ok_and(|id| self.is_voter(id)) && self.id(old).is_err() {
            return Ok(None);
        }
        let (out, into) = (self.voter(old)?, self.learner(new)?);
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
        let found = self.membership.nodes().find(|(_, member)| member.name == name);
        found.map(|(id, _)| *id).ok_or_else(|| Refusal::Unknown(name.to_owned()))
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

    fn not_the_leader(&self, id: MemberId, name: &str) -> Result<(), Refusal> {
        if id == self.own {
            return Err(Refusal::Leader(name.to_owned()));
        }
        Ok(())
    }

    fn check_caught_up(&self, id: MemberId, name: &str, force: bool) -> Result<(), Refusal> {
        if !self.reachable.contains(&id) {
            return Err(Refusal::Unreachable(name.to_owned()));
        }
        if force {
            return Ok(());
        }
        let matched = self.matched.get(&id).copied().unwrap_or(0);
        if matched.saturating_add(MAX_LOG_LAG) < self.last_log {
            return Err(Refusal::LogBehind { name: name.to_owned(), matched, last: self.last_log });
        }
        let Some(condition) = self.conditions.get(&id) else {
            return Err(Refusal::NoReport(name.to_owned()));
        };
        let (tip, executed) = (condition.tip, condition.executed);
        if !condition.witness && executed.0.saturating_add(MAX_EXECUTION_LAG) < tip.0 {
            return Err(Refusal::NotExecuted { name: name.to_owned(), executed, tip });
        }
        let wanted = self.lowest_body();
        if condition.first_body > wanted {
            return Err(Refusal::BodiesMissing {
                name: name.to_owned(),
                first: condition.first_body,
                wanted,
            });
        }
        Ok(())
    }

    /// Refuses to remove a member that has accepted transactions (P3). They would be stranded on its disk,
    /// because the leader accepts no forwarded transactions from a non-member. A member that is down passes
    /// the check, because its transactions cannot be recovered anyway.
    fn check_queue_empty(&self, name: &str, force: bool) -> Result<(), Refusal> {
        match &self.holds {
            _ if force => Ok(()),
            None | Some(Holds::Known(0)) => Ok(()),
            Some(Holds::Known(count)) => Err(Refusal::HasTxs { name: name.to_owned(), count: *count }),
            Some(Holds::Unknown(reason)) => {
                Err(Refusal::TxsUnknown { name: name.to_owned(), reason: reason.clone() })
            }
        }
    }

    /// Returns the height of the lowest block body on any reachable member. The leader itself may still be
    /// fetching old blocks.
    fn lowest_body(&self) -> Height {
        let answer = self.conditions.iter().filter(|(id, _)| self.reachable.contains(id));
        answer.map(|(_, condition)| condition.first_body).chain([self.first_body]).min().unwrap_or_default()
    }

    /// Returns whether a member has every block body that is available in the cluster.
    fn has_all_bodies(&self, id: MemberId) -> bool {
        let reported = self.conditions.get(&id).map(|condition| condition.first_body);
        let first = if id == self.own { Some(self.first_body) } else { reported };
        first.is_some_and(|first| first <= self.lowest_body())
    }

    /// Checks that a majority of the new voters has every block body, even with `--force`. History stored by
    /// only a minority is lost if that minority fails.
    fn keeps_bodies(&self, change: impl FnOnce(&mut BTreeSet<MemberId>)) -> Result<(), Refusal> {
        let mut voters: BTreeSet<MemberId> = self.membership.voter_ids().collect();
        change(&mut voters);
        let complete = voters.iter().filter(|id| self.has_all_bodies(**id)).count();
        if complete <= voters.len() / 2 {
            return Err(Refusal::FewBodies { voters: voters.len(), complete, first: self.lowest_body() });
        }
        Ok(())
    }

    /// Checks that a majority of the new voters is reachable. Exactly two voters require `--force`, because
    /// the chain stops if either fails.
    fn keeps_quorum(&self, change: impl FnOnce(&mut BTreeSet<MemberId>), force: bool) -> Result<(), Refusal> {
        let mut voters: BTreeSet<MemberId> = self.membership.voter_ids().collect();
        change(&mut voters);
        let reachable = voters.intersection(&self.reachable).count();
        if reachable <= voters.len() / 2 {
            return Err(Refusal::NoMajority { voters: voters.len(), reachable });
        }
        if voters.len() == 2 && !force {
            return Err(Refusal::TwoVoters);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> MemberId {
        MemberId::of(storage(number))
    }

    fn storage(number: u64) -> Uuid {
        Uuid::from_u64_pair(number, 0)
    }

    fn member(number: u64) -> Member {
        Member {
            name: format!("n{number}"),
            address: format!("h:{number}"),
            storage: storage(number),
            witness: false,
        }
    }

    /// Returns a cluster led by the first member, in which every member is reachable and caught up.
    fn situation(voters: u64, learners: u64) -> Situation {
        let nodes: BTreeMap<_, _> = (1..=voters + learners).map(|n| (id(n), member(n))).collect();
        let config: BTreeSet<_> = (1..=voters).map(id).collect();
        let condition = Condition { first_body: Height(1), ..Condition::default() };
        Situation {
            own: id(1),
            cluster: Some(Uuid::from_u128(1)),
            membership: Membership::new(vec![config], nodes.clone()).expect("coherent"),
            version: LogIndex(1),
            last_log: 1000,
            matched: nodes.keys().map(|id| (*id, 1000)).collect(),
            reachable: nodes.keys().copied().collect(),
            conditions: nodes.keys().map(|id| (*id, condition.clone())).collect(),
            first_body: Height(1),
            holds: None,
        }
    }

    fn planned(now: &Situation, change: &MemberChange) -> Result<Option<Change>, Refusal> {
        now.plan(change, false, None)
    }

    fn promote(names: &[&str]) -> MemberChange {
        MemberChange::Promote(names.iter().map(|name| (*name).to_owned()).collect())
    }

    fn add(number: u64) -> MemberChange {
        MemberChange::Add { name: format!("n{number}"), address: format!("h:{number}") }
    }

    fn identity(number: u64) -> Identity {
        Identity { member: member(number), ..Identity::default() }
    }

    /// A dry run predicts the result of the real change.
    #[test]
    fn the_members_after_a_change_are_those_of_the_plan() {
        let now = names(&situation(3, 1).membership);
        let members = |voters: &str, learners: &str| {
            let names = |names: &str| names.split_whitespace().map(str::to_owned).collect();
            MemberNames { voters: names(voters), learners: names(learners) }
        };
        assert_eq!(now, members("n1 n2 n3", "n4"));
        let replace = MemberChange::Replace { old: "n2".into(), new: "n4".into() };
        for (change, expected) in [
            (promote(&["n4"]), members("n1 n2 n3 n4", "")),
            (MemberChange::Demote("n3".into()), members("n1 n2", "n3 n4")),
            (MemberChange::Remove("n4".into()), members("n1 n2 n3", "")),
            (replace, members("n1 n3 n4", "")),
            (add(5), members("n1 n2 n3", "n4 n5")),
        ] {
            assert_eq!(after(&now, &change), expected, "{change}");
        }
    }

    #[test]
    fn an_empty_node_is_added_once() {
        let now = situation(1, 0);
        let planned = now.plan(&add(2), false, Some(&identity(2))).expect("an empty node");
        let nodes = BTreeMap::from([(id(2), member(2))]);
        assert_eq!(planned, Some(Change { change: ChangeMembers::AddNodes(nodes), retain: true }));
        let now = situation(1, 1);
        assert_eq!(now.plan(&add(2), false, Some(&identity(2))), Ok(None));
    }

    #[test]
    fn a_member_that_moved_gets_its_new_address() {
        let now = situation(2, 0);
        let moved = MemberChange::Add { name: "n2".into(), address: "elsewhere:2".into() };
        let planned = now.plan(&moved, false, Some(&identity(2))).expect("the same storage");
        let change = planned.expect("another address").change;
        let ChangeMembers::SetNodes(nodes) = change else { panic!("{change:?}") };
        assert_eq!(nodes[&id(2)].address, "elsewhere:2");
    }

    #[test]
    fn a_wiped_disk_is_a_new_member_whatever_its_name() {
        let now = situation(3, 0);
        let mut wiped = identity(3);
        wiped.member.storage = storage(99);
        assert_eq!(now.plan(&add(3), false, Some(&wiped)), Err(Refusal::OtherStorage("n3".into())));
    }

    #[test]
    fn a_node_of_another_cluster_or_name_is_not_added() {
        let now = situation(1, 0);
        let (address, cluster) = ("h:2".to_owned(), Uuid::from_u128(2));
        let other = Identity { cluster: Some(cluster), ..identity(2) };
        let refusal = Refusal::OtherCluster { address: address.clone(), cluster };
        assert_eq!(now.plan(&add(2), false, Some(&other)), Err(refusal));
        let formed = Identity { initialised: true, ..identity(2) };
        assert_eq!(now.plan(&add(2), false, Some(&formed)), Err(Refusal::OwnMembership(address.clone())));
        let refusal = Refusal::OtherName { address: address.clone(), found: "n3".into(), name: "n2".into() };
        assert_eq!(now.plan(&add(2), false, Some(&identity(3))), Err(refusal));
        assert_eq!(now.plan(&add(2), false, None), Err(Refusal::NoReply(address)));
    }

    #[test]
    fn two_voters_require_force() {
        let now = situation(1, 2);
        assert_eq!(planned(&now, &promote(&["n2"])), Err(Refusal::TwoVoters));
        assert!(now.plan(&promote(&["n2"]), true, None).is_ok());
        let both = planned(&now, &promote(&["n2", "n3"])).expect("three voters").expect("a change");
        assert_eq!(both.change, ChangeMembers::AddVoterIds(BTreeSet::from([id(2), id(3)])));
        let now = situation(3, 0);
        assert_eq!(planned(&now, &MemberChange::Remove("n3".into())), Err(Refusal::TwoVoters));
    }

    #[test]
    fn a_learner_is_promoted_only_once_it_has_caught_up() {
        let both = promote(&["n2", "n3"]);
        let mut now = situation(1, 2);
        let matched = 1000 - MAX_LOG_LAG - 1;
        now.matched.insert(id(3), matched);
        let behind = Refusal::LogBehind { name: "n3".into(), matched, last: 1000 };
        assert_eq!(planned(&now, &both), Err(behind));
        let mut now = situation(1, 2);
        now.conditions.get_mut(&id(2)).expect("there").first_body = Height(5);
        let missing = Refusal::BodiesMissing { name: "n2".into(), first: Height(5), wanted: Height(1) };
        assert_eq!(planned(&now, &both), Err(missing));
        assert!(now.plan(&both, true, None).is_ok(), "forced");
        now.conditions.get_mut(&id(3)).expect("there").first_body = Height(5);
        let few = Refusal::FewBodies { voters: 3, complete: 1, first: Height(1) };
        assert_eq!(now.plan(&both, true, None), Err(few), "even by force");
        let mut now = situation(1, 2);
        now.conditions.remove(&id(2));
        assert_eq!(planned(&now, &both), Err(Refusal::NoReport("n2".into())));
    }

    #[test]
    fn a_member_that_has_not_executed_the_chain_gets_no_vote() {
        let mut now = situation(3, 1);
        let behind = Condition { tip: Height(3_795), executed: Height(51), ..now.conditions[&id(4)].clone() };
        now.conditions.insert(id(4), behind.clone());
        let replace = MemberChange::Replace { old: "n3".into(), new: "n4".into() };
        for change in [replace.clone(), promote(&["n4"])] {
            let (executed, tip) = (Height(51), Height(3_795));
            let behind = Refusal::NotExecuted { name: "n4".into(), executed, tip };
            assert_eq!(planned(&now, &change), Err(behind));
            assert!(now.plan(&change, true, None).is_ok(), "forced");
        }
        now.conditions.insert(id(4), Condition { witness: true, ..behind.clone() });
        assert!(planned(&now, &replace).is_ok(), "a witness executes nothing");
        now.conditions.insert(id(4), Condition { executed: Height(3_790), ..behind });
        assert!(planned(&now, &replace).is_ok());
    }

    #[test]
    fn the_last_member_with_all_bodies_stays_until_others_have_them() {
        let mut now = situation(3, 1);
        now.first_body = Height(5);
        for number in [1, 2, 4] {
            now.conditions.get_mut(&id(number)).expect("there").first_body = Height(5);
        }
        let replace = MemberChange::Replace { old: "n3".into(), new: "n4".into() };
        for change in [replace.clone(), MemberChange::Remove("n3".into())] {
            let refused = now.plan(&change, true, None);
            assert!(
                matches!(refused, Err(Refusal::FewBodies { first: Height(1), complete: 0, .. })),
                "{change:?}: {refused:?}"
            );
        }
        // A dead member's blocks are lost either way, so they do not prevent the change.
        now.reachable.remove(&id(3));
        assert!(now.plan(&replace, true, None).is_ok());
    }

    #[test]
    fn quorum_is_never_given_away_also_not_by_force() {
        let mut now = situation(3, 0);
        now.reachable = BTreeSet::from([id(1), id(2)]);
        let remove = MemberChange::Remove("n2".into());
        assert_eq!(now.plan(&remove, true, None), Err(Refusal::NoMajority { voters: 2, reachable: 1 }));
        let mut now = situation(1, 2);
        now.reachable = BTreeSet::from([id(1)]);
        let refused = now.plan(&promote(&["n2", "n3"]), true, None);
        assert_eq!(refused, Err(Refusal::Unreachable("n2".into())));
    }

    #[test]
    fn a_dead_voter_is_replaced_in_one_change() {
        let mut now = situation(3, 1);
        now.reachable.remove(&id(3));
        let replace = MemberChange::Replace { old: "n3".into(), new: "n4".into() };
        let change = planned(&now, &replace).expect("a majority answers").expect("a change");
        assert!(!change.retain, "the dead one is no member afterwards");
        let ChangeMembers::Batch(steps) = change.change else { panic!("one joint change") };
        assert_eq!(steps.len(), 2);
    }

    #[test]
    fn the_leader_hands_over_before_it_goes() {
        let now = situation(3, 0);
        for change in [MemberChange::Remove("n1".into()), MemberChange::Demote("n1".into())] {
            assert_eq!(planned(&now, &change), Err(Refusal::Leader("n1".into())));
        }
    }

    #[test]
    fn a_leader_that_does_not_vote_any_more_is_not_removed_either() {
        let mut now = situation(2, 1);
        now.own = id(3);
        assert_eq!(planned(&now, &MemberChange::Remove("n3".into())), Err(Refusal::Leader("n3".into())));
    }

    #[test]
    fn a_demoted_voter_stays_as_a_learner_and_a_removed_one_goes() {
        let now = situation(5, 1);
        let demoted = planned(&now, &MemberChange::Demote("n5".into())).expect("four").expect("a change");
        assert!(demoted.retain);
        let removed = planned(&now, &MemberChange::Remove("n5".into())).expect("four").expect("a change");
        assert!(!removed.retain);
        let learner =
            planned(&now, &MemberChange::Remove("n6".into())).expect("a learner").expect("a change");
        assert_eq!(learner.change, ChangeMembers::RemoveNodes(BTreeSet::from([id(6)])));
    }

    #[test]
    fn removing_a_member_with_accepted_txs_requires_force() {
        let (remove, learner) = (MemberChange::Remove("n3".into()), MemberChange::Remove("n5".into()));
        let replace = MemberChange::Replace { old: "n3".into(), new: "n5".into() };
        for change in [&remove, &learner, &replace] {
            let mut now = situation(4, 1);
            now.holds = Some(Holds::Known(7));
            let name = leaver(change).expect("a member leaves").to_owned();
            assert_eq!(planned(&now, change), Err(Refusal::HasTxs { name: name.clone(), count: 7 }));
            assert!(now.plan(change, true, None).is_ok(), "forced");
            let reason = "an older version".to_owned();
            now.holds = Some(Holds::Unknown(reason.clone()));
            assert_eq!(planned(&now, change), Err(Refusal::TxsUnknown { name, reason }));
            for nothing in [Some(Holds::Known(0)), None] {
                now.holds = nothing;
                assert!(planned(&now, change).is_ok());
            }
        }
        let demote = MemberChange::Demote("n3".into());
        let mut now = situation(4, 0);
        now.holds = Some(Holds::Known(7));
        assert!(
            leaver(&demote).is_none() && planned(&now, &demote).is_ok(),
            "learners hand on what they hold"
        );
    }

    #[test]
    fn what_is_done_already_may_be_asked_for_again() {
        let now = situation(3, 1);
        for done in [promote(&["n2"]), MemberChange::Demote("n4".into()), MemberChange::Remove("n9".into())] {
            assert_eq!(planned(&now, &done), Ok(None), "{done:?}");
        }
        let change =
            planned(&now, &promote(&["n2", "n4"])).expect("one of them is a learner").expect("a change");
        assert_eq!(change.change, ChangeMembers::AddVoterIds(BTreeSet::from([id(4)])));
        let replace = |old: &str| MemberChange::Replace { old: old.into(), new: "n2".into() };
        assert_eq!(planned(&now, &replace("n9")), Ok(None), "n2 has its place");
        assert_eq!(planned(&now, &replace("n3")), Err(Refusal::Voter("n2".into())));
        let swapped = planned(&now, &replace("n4"));
        assert_eq!(swapped, Err(Refusal::Learner("n4".into())), "the names are the wrong way round");
    }

    #[test]
    fn unknown_members_and_meaningless_changes_are_refused_by_name() {
        let now = situation(3, 1);
        let unknown = Err(Refusal::Unknown("n9".into()));
        assert_eq!(planned(&now, &promote(&["n9"])), unknown);
        assert_eq!(planned(&now, &promote(&[])), Err(Refusal::NoNames));
        assert_eq!(planned(&now, &MemberChange::Demote("n9".into())), unknown);
    }

    #[test]
    fn one_change_at_a_time() {
        let mut now = situation(3, 1);
        let nodes: BTreeMap<_, _> = (1..=4).map(|n| (id(n), member(n))).collect();
        let configs = vec![(1..=3).map(id).collect(), (1..=4).map(id).collect()];
        now.membership = Membership::new(configs, nodes).expect("coherent");
        assert_eq!(planned(&now, &promote(&["n4"])), Err(Refusal::InProgress));
    }
}
