//! The interface through which Raft reaches another voter or a learner.
//!
//! A voter is a Baton process (`process_voter`) or a record in an external store (`record`).

use std::time::Duration;

use baton_messages::types::MemberId;
use baton_storage::{Head, LogIdRecord, VoteRecord};
use futures::future::BoxFuture;

use super::transport::CallError;
use super::wire::{Append, Appended, Ballot, TransferRefusal};

/// Maximum number of log entries per append request. The transport's frame limit bounds their total size.
pub(crate) const MAX_ENTRIES: u64 = 256;

/// A call to a voter. Dropping it leaves the outcome unknown.
pub(crate) type Pending<'a, T> = BoxFuture<'a, Result<T, CallError>>;

/// A voter's reply to a vote or pre-vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VoteReply {
    /// The voter's current vote.
    pub(crate) vote: VoteRecord,
    pub(crate) granted: bool,
    /// The voter's last log entry.
    pub(crate) last: Option<LogIdRecord>,
}

/// Raft's calls to one member. `within` is the timeout that openraft proposes.
///
/// Every call must end by itself, because openraft keeps polling it after its timeout and its term.
pub(crate) trait RemoteVoter: Send + Sync {
    /// Checks whether a vote would be granted, without changing the voter's state.
    fn pre_vote(&mut self, ballot: Ballot, within: Duration) -> Pending<'_, VoteReply>;

    /// Requests a vote. A granted vote is durable.
    fn vote(&mut self, ballot: Ballot, within: Duration) -> Pending<'_, VoteReply>;

    /// Sends log entries or a heartbeat. Several calls can be in flight, and arrive in any order.
    fn append(&self, append: Append, within: Duration) -> Pending<'_, Appended>;

    /// Sends a Raft snapshot, and returns the voter's vote.
    fn install(&mut self, vote: VoteRecord, head: &Head) -> Pending<'_, VoteRecord>;

    /// Announces that the leader with the vote `from` hands over to `to`, which must have the entry `last`.
    fn transfer(
        &mut self,
        from: VoteRecord,
        to: MemberId,
        last: Option<LogIdRecord>,
        within: Duration,
    ) -> Pending<'_, Result<(), TransferRefusal>>;
}
