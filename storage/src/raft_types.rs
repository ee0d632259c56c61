//! openraft's types, instantiated with Baton's commands and members.

use baton_messages::command::{Command, Verdict};
use baton_messages::types::{Member, MemberId};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf};

openraft::declare_raft_types!(
    /// The openraft type configuration.
    ///
    /// `leader_id_std` allows at most one leader per term, so the term can serve as a fencing token (P1).
    pub TypeConfig:
        D = Command,
        R = Verdict,
        NodeId = MemberId,
        Node = Member,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, MemberId>,
        AsyncRuntime = crate::runtime::Runtime,
);

pub type Vote = VoteOf<TypeConfig>;
/// The ID of a log entry: term and index.
pub type LogId = LogIdOf<TypeConfig>;
/// A log entry.
pub type Entry = EntryOf<TypeConfig>;
/// The payload of a log entry.
pub type Payload = openraft::EntryPayload<Command, Membership>;
/// The voters and learners of a cluster.
pub type Membership = openraft::Membership<MemberId, Member>;
/// A membership and the ID of the log entry that introduced it.
pub type StoredMembership = StoredMembershipOf<TypeConfig>;
/// The last log ID and the membership of a Raft snapshot.
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

/// Creates a log ID from a term and an index.
#[must_use]
pub fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(term.into(), index)
}
