//! The reasons for refusing a membership change, with their messages for the operator.

use baton_messages::cluster::ChangeError;
use baton_messages::types::Height;
use uuid::Uuid;

/// The reason why the leader refuses a membership change. A refused change has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// An earlier change has not finished.
    #[error("another change of the membership is in progress")]
    InProgress,
    /// The node to be added does not reply at the given address.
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
    /// The node's storage UUID is already in the membership under another name.
    #[error("the storage at {address} belongs to member {member}")]
    KnownStorage { address: String, member: String },
    /// The name is already used by a member with a different storage UUID.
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
        "{name} was reachable a moment ago, but does not report whether it has accepted transactions ({reason}): if it \
         is down, try again in a few seconds; otherwise wait until its evnode_queue_txs is 0, then use --force"
    )]
    TxsUnknown {
        /// The member.
        name: String,
        /// The reason why the queue length is unknown.
        reason: String,
    },
    /// After the change, no majority of the voters would have the oldest blocks.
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
    /// The address to add is that of a vote record.
    #[error("{0} is not a node: set raft.record.url on both machines, and the leader adds the record")]
    RecordAddress(String),
    /// The member to demote is the vote record.
    #[error("the vote record cannot be a learner: remove it instead")]
    RecordLearner,
}

impl From<Refusal> for ChangeError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::InProgress => Self::InProgress,
            reason => Self::Refused(reason.to_string()),
        }
    }
}
