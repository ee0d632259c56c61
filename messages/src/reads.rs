//! Messages for consistent reads: once any member has shown a block, no member answers from an older state.
//!
//! A server sends `AwaitFresh` to the read barrier before it reads. The barrier obtains the cluster's commit
//! index from Raft, and replies once this node has caught up with it.

use std::fmt;

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::types::{Height, LogIndex};

/// The progress that a read depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The store: blocks, signatures and DA progress.
    Applied,
    /// The store and the engine's state.
    Executed,
}

/// Wait until this node has everything that was committed before this message was sent.
///
/// Sent by servers to the read barrier. After an error, the caller must not answer from the local state.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), ReadError>")]
pub struct AwaitFresh(pub Stage);

/// Get a log index that covers every entry committed before this message was sent.
///
/// Sent by the read barrier to Raft, which makes one attempt. Repeating the request is safe.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<LogIndex, ReadError>")]
pub struct GetReadIndex;

/// The reason why this node's state is not known to be current.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader is known, or it did not report a commit index.
    #[error("no leader replies")]
    NoLeader,
    /// Too few voters replied, or they are in a later term than the leader.
    #[error("no quorum confirms the leader")]
    NoQuorum,
    /// The disk may be outdated, whatever Raft reports.
    #[error("neither DA nor a member has confirmed its last block")]
    TipNotConfirmed,
    /// The engine's last root is disputed.
    #[error("its state root differs from another member's")]
    RootDisputed,
    /// Raft has stopped on a storage error, or has not started yet.
    #[error("raft is not running")]
    RaftStopped,
    /// The store lacks committed entries.
    #[error("applied {applied} of {committed} log entries")]
    NotApplied { applied: u64, committed: u64 },
    /// The engine lacks committed blocks.
    #[error("executed {executed} of {tip} blocks")]
    NotExecuted { executed: Height, tip: Height },
    /// The limit of waiting reads is reached.
    #[error("too many reads are waiting")]
    TooMany,
    /// The node is stopping or stuck.
    #[error("the read barrier does not reply")]
    NoReply,
}

impl ReadError {
    /// Returns the metric label.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::NoLeader => "no_leader",
            Self::NoQuorum => "no_quorum",
            Self::TipNotConfirmed => "tip_not_confirmed",
            Self::RootDisputed => "root_disputed",
            Self::RaftStopped => "raft_stopped",
            Self::NotApplied { .. } => "not_applied",
            Self::NotExecuted { .. } => "not_executed",
            Self::TooMany => "too_many",
            Self::NoReply => "no_reply",
        }
    }

    /// Returns the text for a client whose read was refused.
    #[must_use]
    pub fn for_client(&self) -> String {
        format!("this member's state may be outdated ({self}): try again, or use another member")
    }
}

/// The guarantee that this node's reads have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadMode {
    /// Reads return this node's state, which may lag behind.
    #[default]
    Local,
    /// Reads wait until this node has caught up.
    Consistent,
}

impl fmt::Display for ReadMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Local => "local",
            Self::Consistent => "consistent",
        })
    }
}

/// Get the read barrier's state.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "ReadsView")]
pub struct GetReadsView;

/// The read barrier's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadsView {
    pub mode: ReadMode,
    /// The reason why the last read timed out. It is cleared once the node has caught up.
    pub trouble: Option<ReadError>,
}
