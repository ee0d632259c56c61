//! The events that are recorded while a history runs.

use serde::{Deserialize, Serialize};

use super::What;

/// One entry in the event log of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The time in virtual milliseconds since the start.
    pub at_ms: u64,
    /// The affected node, or `None` for the whole cluster.
    pub node: Option<usize>,
    pub what: EventKind,
}

/// The kind of an event, with its details.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A deed was applied.
    Done { what: What },
    /// The effect of a deed ended.
    Over { what: What },
    /// A node started, with this boot counter.
    Started { boot: u64 },
    /// A node stopped or crashed.
    Ended { reason: String },
    /// A node voted for a candidate.
    Voted { term: u64, candidate: Option<usize> },
    /// A node became the leader.
    Leads { term: u64 },
    /// A node began to follow a leader.
    Follows { term: u64, leader: Option<usize> },
    /// A node received a grant.
    Granted { term: u64 },
    /// A node's grant ended.
    GrantEnded { term: u64 },
    /// A block was applied for the first time on any node.
    Committed { height: u64, term: u64, hash: String, txs: usize },
    /// A node applied the blocks up to this height.
    Applied { height: u64 },
    /// A header was signed.
    Signed { height: u64, term: u64 },
    /// A header was signed again, because its signature had been lost.
    SignedAgain { height: u64 },
    /// An engine executed the blocks up to this height.
    Executed { height: u64 },
    /// Headers up to this height were posted to DA.
    Posted { height: u64 },
    /// A node learned from the log that all blocks up to this height are on DA.
    Included { height: u64 },
    /// A node installed a snapshot.
    Installed { height: u64 },
    /// A node applied the membership in the log entry with this index.
    MembershipApplied { index: u64 },
    /// A component refused a request or a peer. `by` is `guard`, `verdict` (the state machine), `raft` or
    /// `full` (the full node).
    Refused { by: String, text: String },
    /// A hand-off request completed.
    HandedOff { ok: bool, text: String },
    /// The full node caught up.
    Level { height: u64 },
    /// A node requires manual intervention.
    Alarm { text: String },
    /// A node's store failed (`Some`) or recovered (`None`).
    Trouble { text: Option<String> },
    /// All faults ended, and the recovery phase began.
    RestBegins,
    /// The cluster recovered and passed the final checks.
    RestEnds,
}
