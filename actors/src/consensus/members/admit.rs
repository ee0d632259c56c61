//! Admission rules for requests from other nodes. This module does no I/O.
//!
//! Raft calls must come from members of the effective membership, identified by their storage UUID (hazards
//! A9, E4). There are two exceptions:
//!
//! - A node without a membership accepts calls from any node of the same chain, because the caller may be a
//!   leader that is adding this node.
//! - A member that was down for a long time may not know the current leader. The member accepts an unknown
//!   leader of its own cluster, because only that leader can send it the new membership.

use baton_messages::types::MemberId;
use baton_storage::LogIdRecord;
use uuid::Uuid;

pub use super::denial::Denial;
use super::wire::{Call, RaftCall, Request, StatusReport};

/// The local state that admission depends on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LocalState {
    /// The cluster that this node's store belongs to.
    pub cluster: Option<Uuid>,
    /// Whether this node has a membership.
    pub initialised: bool,
    /// Log id of this node's effective membership.
    pub membership: Option<LogIdRecord>,
    pub leads: bool,
}

/// The caller's status in this node's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberStatus {
    /// A voter in at least one active configuration.
    Voter,
    /// A member without a vote.
    Learner,
    /// Not a member.
    Stranger,
}

/// Checks that the caller's name matches the name that the membership records for the caller's storage UUID.
/// `Identify` and `Join` requests are exempt.
///
/// # Errors
///
/// Returns `Impostor` if the names differ. The caller is then a different node that runs on a copy of a
/// member's disk.
pub(crate) fn admit_name(known: Option<&str>, name: &str, request: &Request) -> Result<(), Denial> {
    if matches!(request, Request::Identify | Request::Join { .. }) {
        return Ok(());
    }
    match known {
        Some(known) if !known.eq_ignore_ascii_case(name) => Err(Denial::Impostor),
        Some(_) | None => Ok(()),
    }
}

/// Checks that the caller may send this request.
///
/// # Errors
///
/// Returns an error if the caller lacks the required membership status, belongs to another cluster, or uses
/// another member's id.
pub(crate) fn admit(
    here: &LocalState,
    caller: MemberId,
    caller_status: MemberStatus,
    request: &Request,
) -> Result<(), Denial> {
    match request {
        // Open to any node of the same chain. The handshake has already checked the chain.
        Request::Identify | Request::Join { .. } | Request::LastBlock => Ok(()),
        Request::Status(StatusReport(condition)) if condition.member != caller => Err(Denial::Impostor),
        // Open to all members. No stricter check is needed, because these requests allow nothing that a
        // member could not do as the leader. A node that reopens its store knows no members, but its clock still counts.
        Request::Status(_)
        | Request::Forward { .. }
        | Request::Fetch { .. }
        | Request::Pause { .. }
        | Request::Peer { .. }
        | Request::Admit(_)
        | Request::AdmitWithoutNotice(_)
        | Request::Accepted
        | Request::Offers { .. }
        | Request::Chunk { .. }
        | Request::History(_)
        | Request::HistoryView
        | Request::Keys
        | Request::ReadIndex
        | Request::DaHead
        | Request::Timing { .. }
        | Request::Hint(_)
        | Request::Report(_)
        | Request::Clock => {
            if caller_status == MemberStatus::Stranger && here.initialised {
                Err(Denial::Stranger)
            } else {
                Ok(())
            }
        }
        // Open only to members, even on a node without a membership.
        Request::App(_)
        | Request::Control(_)
        | Request::Settings
        | Request::ClusterSettings
        | Request::Tip(_)
        | Request::Evidence
        | Request::EvidenceAndTip
        | Request::FreshEvidence(_)
        | Request::DaNetwork
        | Request::DaReading
        | Request::DaTrial
        | Request::StepTimes
        | Request::Holdings
        | Request::Rotations
        | Request::Padded { .. }
        | Request::Stall { .. }
        | Request::Root(_)
        | Request::Links => {
            if caller_status == MemberStatus::Stranger {
                Err(Denial::Stranger)
            } else {
                Ok(())
            }
        }
        Request::Raft(call) => admit_raft(here, caller, caller_status, call),
    }
}

fn admit_raft(
    here: &LocalState,
    caller: MemberId,
    caller_status: MemberStatus,
    call: &RaftCall,
) -> Result<(), Denial> {
    if here.cluster.is_some_and(|cluster| cluster != call.cluster) {
        return Err(Denial::OtherCluster);
    }
    if call.call.speaker() != caller {
        return Err(Denial::Impostor);
    }
    if !here.initialised || caller_status == MemberStatus::Voter {
        return Ok(());
    }
    match &call.call {
        // This node does not know the candidate as a voter, but this node's membership may be outdated. Admit
        // the candidate if its log extends beyond this node's latest membership entry, because that log may
        // contain a newer membership. A removed member fails this check, because its log has no entries after
        // its removal.
        Call::Vote(ballot) | Call::PreVote(ballot) => {
            let newer = ballot.last.map(|last| (last.term, last.index))
                > here.membership.map(|here| (here.term, here.index));
            match caller_status {
                _ if newer => Ok(()),
                MemberStatus::Learner => Err(Denial::NotVoter),
                MemberStatus::Stranger | MemberStatus::Voter => Err(Denial::Stranger),
            }
        }
        // Only a leader sends these calls, and a quorum of this cluster has elected it. So accept the call
        // even if this node does not know the leader as a voter. Raft itself rejects stale terms.
        Call::Append(_) | Call::Snapshot { .. } | Call::SnapshotPart { .. } | Call::Transfer { .. }
            if here.cluster.is_some() =>
        {
            Ok(())
        }
        Call::Append(_) | Call::Snapshot { .. } | Call::SnapshotPart { .. } | Call::Transfer { .. } => {
            Err(Denial::Stranger)
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::Condition;
    use baton_messages::types::{Hash, Height, Member};
    use baton_storage::VoteRecord;

    use super::*;
    use crate::consensus::members::wire::{Append, Ballot};

    const OWN: Uuid = Uuid::from_u128(1);
    const OTHER: Uuid = Uuid::from_u128(2);
    const CALLER: MemberId = MemberId(7);

    fn here() -> LocalState {
        let membership = Some(LogIdRecord { term: 2, index: 10 });
        LocalState { cluster: Some(OWN), initialised: true, membership, leads: false }
    }

    fn vote(voted_for: MemberId) -> VoteRecord {
        VoteRecord { term: 3, voted_for, committed: true }
    }

    fn raft(cluster: Uuid, call: Call) -> Request {
        Request::Raft(RaftCall { cluster, call })
    }

    fn ballot(index: u64) -> Call {
        let last = Some(LogIdRecord { term: 2, index });
        Call::Vote(Ballot { vote: vote(CALLER), last, transfer: false })
    }

    fn append(from: MemberId) -> Call {
        Call::Append(Append { vote: vote(from), previous: None, committed: None, entries: vec![] })
    }

    fn asked(caller_status: MemberStatus, request: &Request) -> Result<(), Denial> {
        admit(&here(), CALLER, caller_status, request)
    }

    #[test]
    fn a_voter_may_request_votes_and_append_entries() {
        assert_eq!(asked(MemberStatus::Voter, &raft(OWN, ballot(10))), Ok(()));
        assert_eq!(asked(MemberStatus::Voter, &raft(OWN, append(CALLER))), Ok(()));
    }

    #[test]
    fn calls_for_another_cluster_are_refused_from_any_caller() {
        for caller_status in [MemberStatus::Voter, MemberStatus::Learner, MemberStatus::Stranger] {
            assert_eq!(asked(caller_status, &raft(OTHER, append(CALLER))), Err(Denial::OtherCluster));
            assert_eq!(asked(caller_status, &raft(OTHER, ballot(99))), Err(Denial::OtherCluster));
        }
    }

    #[test]
    fn a_caller_may_not_use_the_id_of_another_member() {
        assert_eq!(asked(MemberStatus::Voter, &raft(OWN, append(MemberId(8)))), Err(Denial::Impostor));
        let condition = Condition { member: MemberId(8), ..Condition::default() };
        assert_eq!(
            asked(MemberStatus::Voter, &Request::Status(StatusReport(condition))),
            Err(Denial::Impostor)
        );
    }

    #[test]
    fn a_member_disk_under_another_node_name_may_only_identify() {
        let ballot = raft(OWN, ballot(10));
        assert_eq!(admit_name(Some("n1"), "n4", &ballot), Err(Denial::Impostor));
        let condition = Request::Status(StatusReport(Condition { member: CALLER, ..Condition::default() }));
        assert_eq!(admit_name(Some("n1"), "n4", &condition), Err(Denial::Impostor));
        assert_eq!(admit_name(Some("n1"), "N1", &ballot), Ok(()), "names of hosts have no case");
        assert_eq!(admit_name(None, "n4", &ballot), Ok(()), "the rules for strangers hold");
        assert_eq!(admit_name(Some("n1"), "n4", &Request::Identify), Ok(()));
    }

    #[test]
    fn a_learner_gets_no_vote() {
        assert_eq!(asked(MemberStatus::Learner, &raft(OWN, ballot(10))), Err(Denial::NotVoter));
    }

    #[test]
    fn a_non_voter_is_admitted_as_candidate_only_with_a_newer_log() {
        assert_eq!(asked(MemberStatus::Stranger, &raft(OWN, ballot(9))), Err(Denial::Stranger));
        assert_eq!(asked(MemberStatus::Stranger, &raft(OWN, ballot(10))), Err(Denial::Stranger));
        assert_eq!(asked(MemberStatus::Stranger, &raft(OWN, ballot(11))), Ok(()));
        assert_eq!(asked(MemberStatus::Learner, &raft(OWN, ballot(11))), Ok(()));
    }

    #[test]
    fn a_member_accepts_an_unknown_leader_of_its_own_cluster() {
        assert_eq!(asked(MemberStatus::Stranger, &raft(OWN, append(CALLER))), Ok(()));
        let legacy = LocalState { cluster: None, ..here() };
        let refused = admit(&legacy, CALLER, MemberStatus::Stranger, &raft(OWN, append(CALLER)));
        assert_eq!(refused, Err(Denial::Stranger));
    }

    #[test]
    fn a_node_without_a_cluster_accepts_raft_calls_from_any_node() {
        let empty = LocalState::default();
        for call in [ballot(10), append(CALLER)] {
            assert_eq!(admit(&empty, CALLER, MemberStatus::Stranger, &raft(OTHER, call)), Ok(()));
        }
        let promised = LocalState { cluster: Some(OWN), ..LocalState::default() };
        let refused = admit(&promised, CALLER, MemberStatus::Stranger, &raft(OTHER, append(CALLER)));
        assert_eq!(refused, Err(Denial::OtherCluster));
    }

    #[test]
    fn a_node_without_a_cluster_shows_its_clock_but_no_settings() {
        let asked = |request| admit(&LocalState::default(), CALLER, MemberStatus::Stranger, &request);
        assert_eq!(asked(Request::Clock), Ok(()));
        for request in [Request::Settings, Request::Control("a".into()), Request::EvidenceAndTip] {
            assert_eq!(asked(request), Err(Denial::Stranger));
        }
    }

    #[test]
    fn non_members_may_only_send_identify_and_join_requests() {
        assert_eq!(asked(MemberStatus::Stranger, &Request::Identify), Ok(()));
        assert_eq!(asked(MemberStatus::Stranger, &Request::Join { member: Member::default() }), Ok(()));
        let condition = Condition { member: CALLER, ..Condition::default() };
        let fetch =
            Request::Fetch { from: Height(1), hash: Hash::default(), max_bytes: 1, down_to: Height(1) };
        let forward = Request::Forward { txs: vec![], checked: Height(0) };
        let pause = Request::Pause { reason: None };
        let peer = Request::Peer { address: String::new() };
        let others = [fetch, forward, pause, peer, Request::DaHead, Request::Settings];
        for request in [Request::Status(StatusReport(condition))].into_iter().chain(others) {
            assert_eq!(asked(MemberStatus::Stranger, &request), Err(Denial::Stranger));
            assert_eq!(asked(MemberStatus::Learner, &request), Ok(()));
        }
    }
}
