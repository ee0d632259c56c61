//! Messages to and from the Raft actor.
//!
//! The executor proposes blocks. The executor and the DA submitter also record signatures and DA progress in
//! the log. Raft notifies the other actors of applied entries and of leadership changes.

use std::sync::Arc;

use actix::Message;

use crate::chain::Block;
use crate::command::{Command, ForcedPosition, HeaderSignature, Refusal};
use crate::types::{Grant, LogIndex, Member, MemberId, Role, Term, Tip};

/// Replicate a block, and reply once it is committed and applied on this node.
///
/// Sent by the executor to Raft, one proposal at a time. After the error `Unknown` or a timeout, the block
/// may still be committed. The caller must then read the tip. If no block is committed at that height, the
/// caller may propose the same block again, but never a different one.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Committed, ProposeError>")]
pub struct ProposeBlock {
    /// The executor's grant.
    pub grant: Grant,
    pub block: Arc<Block>,
    /// The signature of the previous block, if it is not in the log yet.
    pub tail: Option<HeaderSignature>,
    /// The forced-inclusion position after the block.
    pub forced: ForcedPosition,
}

/// The block is committed, and survives the loss of any minority of voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The new tip, which is the proposed block.
    pub tip: Tip,
    /// The index of the log entry that contains the block.
    pub index: LogIndex,
}

/// The reason why a proposal failed or could not be confirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The proposal was rejected before the append. Nothing was stored, signed or published.
    #[error("rejected before the append in term {term}: {reason}")]
    NotLeader {
        /// Raft's current term.
        term: Term,
        reason: String,
    },
    /// The proposal was refused when it was applied, because it does not extend the tip.
    #[error("refused when applied ({refusal:?}): the tip is {tip}")]
    Refused {
        /// The rule that the proposal violated.
        refusal: Refusal,
        /// The last committed block.
        tip: Tip,
    },
    /// The leader's lease has expired. Try again once a quorum responds.
    #[error("no quorum acknowledges this leader now")]
    NoQuorum,
    /// Members that are needed for a quorum are running out of disk space. Nothing was appended. Try again
    /// later.
    #[error("the disks of {0} are full, and the other voters are no quorum: free space there")]
    NoRoom(String),
    /// This node's rules differ from the cluster's at the block's timestamp. Nothing was appended.
    #[error("this node's rules differ from the cluster's: {0}")]
    OtherRules(String),
    /// The proposal may or may not be committed. Read the tip before doing anything else.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// Raft has stopped on a storage error.
    #[error("raft is not running: {0}")]
    Stopped(String),
}

/// Append an entry other than a block to the log, and reply once it is applied on this node.
///
/// Sending the same command again has no further effect.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), ProposeError>")]
pub struct Record {
    /// The caller's grant.
    pub grant: Grant,
    /// A header signature, a submitted DA range or an included height.
    pub command: Command,
}

/// Wait until no proposal is in flight.
///
/// A new executor sends this before it reads the tip. When the reply arrives, the outcome of the previous
/// executor's last proposal is known. The new executor therefore cannot build a competing block at the same
/// height (hazard A6).
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct Settle;

/// This node's role or term changed. Sent by Raft to the supervisor. Consecutive changes may be coalesced.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct LeadershipChanged {
    pub term: Term,
    /// This node's role in the term.
    pub role: Role,
    /// The leader, if known.
    pub leader: Option<MemberId>,
    /// Whether the previous leader triggered this term's election, in a planned hand-off.
    pub handed_over: bool,
}

/// This leader has applied the first entry of its term, and therefore all entries committed in earlier terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct TermApplied {
    /// The term in which this node leads.
    pub term: Term,
    /// The tip after that entry.
    pub tip: Tip,
}

/// This leader gained or lost its lease. The lease holds while a quorum acknowledges the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct LeaseChanged {
    pub term: Term,
    /// Whether the lease holds.
    pub held: bool,
}

/// New entries were applied to the store. The receiver reads their content from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Applied {
    /// The current tip.
    pub tip: Tip,
}

/// Blocks were applied on this node. Sent by Raft to actors that keep a record of blocks.
///
/// A receiver detects a lost message by the gap in heights, and reads the missing blocks from the store.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct BlocksApplied {
    /// The blocks with the indexes of their log entries, in log order.
    pub blocks: Vec<(LogIndex, Tip)>,
}

/// Raft stopped or is running again. Sent to the supervisor (P8).
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct RaftHealthChanged {
    /// The reason why Raft stopped. `None` if it is running.
    pub trouble: Option<String>,
}

/// Get Raft's current state.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "RaftView")]
pub struct GetRaftView;

/// Raft's state, read from the running instance at the time of the request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftView {
    pub id: MemberId,
    pub role: Role,
    pub term: Term,
    /// The leader, if it is known and in contact with this node.
    pub leader: Option<(MemberId, Member)>,
    /// The last index in this node's log.
    pub last_log: LogIndex,
    /// The last index known to be committed.
    pub committed: LogIndex,
    /// The last index applied on this node.
    pub applied: LogIndex,
    pub voters: Vec<(MemberId, Member)>,
    pub learners: Vec<(MemberId, Member)>,
}
