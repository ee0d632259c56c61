//! Wire format of Raft's calls and replies, and its conversion from and to openraft's types.

use std::collections::BTreeSet;

use baton_messages::command::Command;
use baton_messages::types::MemberId;
use baton_storage::raft_types::{Entry, LogId, Membership, Payload, TypeConfig};
use baton_storage::{Head, LogIdRecord, MembersRecord, VoteRecord};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, VoteRequest};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::consensus::members::head_parts::HeadPart;

/// A Raft protocol call, with the cluster that it is meant for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftCall {
    /// The caller's cluster. It is sent with every call, because the handshake may have taken place before
    /// the caller joined a cluster.
    pub cluster: Uuid,
    pub call: Call,
}

/// The calls of the Raft protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Requests a vote.
    Vote(Ballot),
    /// Checks whether a vote would be granted.
    PreVote(Ballot),
    /// Log entries or a heartbeat.
    Append(Append),
    /// Installs a Raft snapshot, sent as an encoded [`Head`].
    Snapshot {
        /// The leader's vote.
        vote: VoteRecord,
        head: Bytes,
    },
    /// Transfers leadership.
    Transfer {
        /// The leader's vote.
        from: VoteRecord,
        /// The designated successor.
        to: MemberId,
        /// The last entry that the successor must have.
        last: Option<LogIdRecord>,
    },
    /// A part of a large Raft snapshot. The last part installs the snapshot, and the others get `Answer::Taken`.
    SnapshotPart {
        /// The leader's vote.
        vote: VoteRecord,
        part: HeadPart,
    },
}

impl Call {
    /// Returns the name used in logs and metrics.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Vote(_) => "vote",
            Self::PreVote(_) => "pre-vote",
            Self::Append(_) => "append",
            Self::Snapshot { .. } | Self::SnapshotPart { .. } => "snapshot",
            Self::Transfer { .. } => "transfer",
        }
    }

    /// Returns the candidate or leader that the call claims to come from.
    #[must_use]
    pub(crate) const fn speaker(&self) -> MemberId {
        match self {
            Self::Vote(ballot) | Self::PreVote(ballot) => ballot.vote.voted_for,
            Self::Append(append) => append.vote.voted_for,
            Self::Snapshot { vote, .. } | Self::SnapshotPart { vote, .. } => vote.voted_for,
            Self::Transfer { from, .. } => from.voted_for,
        }
    }
}

/// A vote or pre-vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    /// The requested vote.
    pub vote: VoteRecord,
    /// The candidate's last log entry.
    pub last: Option<LogIdRecord>,
    /// In a vote, whether the leader chose this candidate in a transfer. If so, voters ignore the leader's
    /// lease. In a pre-vote, whether the election is early (see `members::pledge`).
    pub transfer: bool,
}

/// Entries to append.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The leader's vote.
    pub vote: VoteRecord,
    /// The entry that must precede `entries` in the receiver's log.
    pub previous: Option<LogIdRecord>,
    /// The leader's last committed entry.
    pub committed: Option<LogIdRecord>,
    pub entries: Vec<Record>,
}

/// A log entry with its full payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The entry's term and index.
    pub id: LogIdRecord,
    /// The entry's payload.
    pub content: Content,
}

/// The payload of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The empty entry that starts a leader's term.
    Blank,
    Membership(MembersRecord),
    Command(Command),
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Appended {
    /// All entries are durable on the receiver.
    Success,
    /// The entries up to this one are durable on the receiver.
    Partial(Option<LogIdRecord>),
    /// The receiver's log does not contain the previous entry.
    Conflict,
    /// The receiver has a higher vote.
    HigherVote(VoteRecord),
}

/// The reason why a member refuses a leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferRefusal {
    /// The sender's term has ended.
    VoteChanged {
        /// The vote in the request.
        expected: VoteRecord,
        /// The receiver's current vote.
        actual: VoteRecord,
    },
    /// The receiver has not flushed the required log entries yet.
    NotFlushed {
        /// The required last entry.
        expected: Option<LogIdRecord>,
        /// The receiver's last flushed entry.
        actual: Option<LogIdRecord>,
    },
}

/// A member's reply to `Request::ReadIndex`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadReport {
    /// The member's current vote.
    pub vote: VoteRecord,
    /// Present if the member leads and has committed an entry of its term.
    pub commit: Option<Commit>,
}

/// A leader's commit index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The last committed entry.
    pub id: LogIdRecord,
    /// The voters of the leader's effective membership: two sets during a joint change, otherwise one.
    pub voters: Vec<BTreeSet<MemberId>>,
}

/// Converts a log entry to its wire form.
#[must_use]
pub(crate) fn record_of(entry: Entry) -> Record {
    let content = match entry.payload {
        EntryPayload::Blank => Content::Blank,
        EntryPayload::Membership(membership) => Content::Membership((&membership).into()),
        EntryPayload::Normal(command) => Content::Command(command),
    };
    Record { id: entry.log_id.into(), content }
}

/// Converts a log entry from its wire form.
///
/// # Errors
///
/// Returns an error if the entry contains an inconsistent membership.
pub(crate) fn entry_of(record: Record) -> Result<Entry, String> {
    let payload: Payload = match record.content {
        Content::Blank => EntryPayload::Blank,
        Content::Membership(members) => {
            let membership = Membership::try_from(members).map_err(|error| error.to_string())?;
            EntryPayload::Membership(membership)
        }
        Content::Command(command) => EntryPayload::Normal(command),
    };
    Ok(Entry { log_id: record.id.into(), payload })
}

impl From<VoteRequest<TypeConfig>> for Ballot {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(Into::into),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

/// Omits `transfer`: openraft needs the vote of the leader that hands over, which the receiver supplies.
impl From<Ballot> for VoteRequest<TypeConfig> {
    fn from(ballot: Ballot) -> Self {
        Self::new(ballot.vote.into(), ballot.last.map(Into::into))
    }
}

impl From<AppendEntriesRequest<TypeConfig>> for Append {
    fn from(request: AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(Into::into),
            committed: request.leader_commit.map(Into::into),
            entries: request.entries.into_iter().map(record_of).collect(),
        }
    }
}

impl TryFrom<Append> for AppendEntriesRequest<TypeConfig> {
    type Error = String;

    fn try_from(append: Append) -> Result<Self, String> {
        Ok(Self {
            vote: append.vote.into(),
            prev_log_id: append.previous.map(Into::into),
            entries: append.entries.into_iter().map(entry_of).collect::<Result<_, _>>()?,
            leader_commit: append.committed.map(Into::into),
        })
    }
}

impl From<AppendResult<TypeConfig>> for Appended {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl Appended {
    /// Converts the reply to a request with the entries after `previous`, up to `last`.
    ///
    /// Returns `None` for a conflict without a previous entry, which violates the protocol.
    pub(crate) fn result(
        self,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::Partial(to) => Ok(to.map(Into::into)),
            Self::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        })
    }
}

impl From<TransferLeaderError<TypeConfig>> for TransferRefusal {
    fn from(error: TransferLeaderError<TypeConfig>) -> Self {
        match error {
            TransferLeaderError::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                Self::NotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
            }
        }
    }
}

impl From<TransferRefusal> for TransferLeaderError<TypeConfig> {
    fn from(refusal: TransferRefusal) -> Self {
        match refusal {
            TransferRefusal::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            TransferRefusal::NotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) }
            }
        }
    }
}

/// Encodes a snapshot for sending.
#[must_use]
pub(crate) fn head_bytes(head: &Head) -> Bytes {
    head.encode().into()
}
