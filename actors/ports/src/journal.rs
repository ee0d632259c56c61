//! The journal's events, and the request for recent ones.

use std::sync::Arc;

use actix::Message;
use baton_messages::control::Principal;
use baton_messages::report::Submission;
use baton_messages::types::{Hash, Height, LogIndex, Term, Timestamp};
use serde::{Deserialize, Serialize};

use crate::serde_formats::{hex_hash, rfc3339};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// Time at which the event was recorded, stored in RFC 3339 format.
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    /// The recorded event.
    #[serde(flatten)]
    pub event: Event,
}

/// An audit event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// A committed block was applied on this node.
    Block {
        height: Height,
        /// The header hash.
        #[serde(with = "hex_hash")]
        hash: Hash,
        /// Term of the block's log entry. Absent for backfilled blocks.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        term: Option<Term>,
        /// Index of the block's log entry. Absent for backfilled blocks.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        index: Option<LogIndex>,
    },
    /// A range of committed blocks that have no individual lines.
    Unrecorded {
        /// First height of the range.
        from: Height,
        /// Last height of the range, inclusive.
        to: Height,
    },
    /// This node learned of a new leader.
    Leadership {
        term: Term,
        /// The leader's name, or its ID if the name is unknown.
        leader: String,
        /// Cause of the change: `start`, `hand-off`, `silent` or `lost`.
        cause: String,
    },
    /// The membership changed.
    Members {
        /// The config version.
        version: LogIndex,
        /// Whether a membership change is in progress.
        joint: bool,
        /// Voters by name.
        voters: Vec<String>,
        /// Learners by name.
        learners: Vec<String>,
    },
    /// An operator ran a command.
    Command {
        command: String,
        /// The user or certificate that sent the command.
        #[serde(flatten)]
        principal: Principal,
        /// The member that received the command and forwarded it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        via: Option<String>,
        /// The client's own description of the sender.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        requester: String,
        /// Result of the command.
        outcome: String,
    },
    /// The cluster transport refused a connection.
    HandshakeRefused {
        /// The remote address.
        address: String,
        /// The name that the peer claimed.
        name: String,
        /// Short name of the cause.
        cause: String,
        /// Description of the cause.
        reason: String,
    },
    /// This member's state root after a block differed from another engine's. Roots are in hex; one of more than
    /// 64 bytes is replaced by its SHA-256 hash.
    RootDispute {
        height: Height,
        /// The header hash, if the store has it.
        hash: Option<String>,
        /// The root of this member's first execution.
        own: String,
        /// The root of the majority or of the next header, or the other roots of a tie.
        others: Vec<String>,
        /// The first receipt that differs, or the reason why it is unknown.
        difference: String,
    },
    /// A full or light node found that the proposer signed two conflicting chains.
    Fork {
        /// Height at which the chains diverge.
        height: Height,
        /// Description of the conflicting blocks and their sources.
        reason: String,
    },
}

/// Wall clock for the timestamps of lines.
pub type Now = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// Returns recent events and submissions. Sent by the `/status` handler to the journal.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "RecentView")]
pub struct GetRecent {
    /// The version that the caller already has. The reply omits the lists if this version is current.
    pub seen: Option<u64>,
}

/// A snapshot of recent activity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentView {
    /// Version of the lists. It rises with every change, even across restarts.
    pub version: u64,
    /// The last known leader.
    pub leadership: Option<Leadership>,
    /// The lists, or `None` if the caller already has the current version.
    pub lists: Option<Lists>,
}

/// Events and submissions, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lists {
    /// All journal events except blocks.
    pub events: Vec<Line>,
    /// DA submissions reported by members.
    pub submissions: Vec<Posted>,
}

/// A DA submission, or a run of consecutive submissions that failed for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Posted {
    /// Name of the submitting member.
    pub by: String,
    /// The latest submission of the run.
    pub submission: Submission,
    /// Number of submissions in the run.
    pub attempts: u64,
}

/// The current leader and details of its election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub term: Term,
    /// The leader's name.
    pub leader: String,
    /// Time at which its leadership began, as observed by this node.
    pub since: Timestamp,
    /// The previous leader's name.
    pub before: Option<String>,
    /// Cause of the change: `start`, `hand-off`, `silent` or `lost`.
    pub cause: String,
    /// The first block of the term, once there is one.
    pub takeover: Option<Takeover>,
}

/// The first block of a term, and the time since the previous block. All members compute the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Takeover {
    pub term: Term,
    /// Height of the first block.
    pub height: Height,
    pub time: Timestamp,
    /// Milliseconds between the previous block's timestamp and this block's.
    pub gap_ms: u64,
}

/// The `cause` of the audit event for a certificate without access.
pub const DENIAL_CAUSE: &str = "control";
