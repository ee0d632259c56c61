//! The reply of `/status`, for the node that sends it and for the tools that read it.
//!
//! The RPC port has no login, so a value is public only if it has a field here. `docs/reference/http.md` describes the
//! fields. A section is `None` if the node lacks that part, or if its actor did not reply.

use baton_messages::command::Lane;
use baton_messages::history::HistoryView;
use baton_messages::holds::RetentionView;
use baton_messages::pause::Pause;
use baton_messages::reads::ReadMode;
use baton_messages::reason::Reason;
use baton_messages::types::{DaHeight, Height, LogIndex, Role, Term, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::admin::problems::Problem;
use crate::admin::status::{Acknowledge, Status};
use crate::explorer::Wallet;
use crate::pool::PoolStatus;
use crate::spending::Spending;
use crate::versions::Versions;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PublicStatus {
    pub chain_id: String,
    pub node_id: String,
    pub version: String,
    /// The engine's kind, or empty if the node has no engine.
    pub app: String,
    pub now: Timestamp,
    pub ready: bool,
    /// The reasons why the node is not ready.
    pub reasons: Vec<String>,
    /// Whether no actor has replied.
    pub silent: bool,
    pub silent_after_ms: Option<u64>,
    pub block_time_ms: u64,
    pub lazy_interval_ms: Option<u64>,
    pub tip: Tip,
    pub da: Da,
    pub storage: Storage,
    pub disk: Disk,
    pub reads: Option<ReadMode>,
    pub follow: Option<Follow>,
    pub raft: Option<Raft>,
    pub cluster: Option<Status>,
    pub problems: Option<Vec<Problem>>,
    pub supervisor: Option<Supervisor>,
    pub leadership: Option<Leadership>,
    pub queue: Option<Queue>,
    pub pool: Option<PoolStatus>,
    pub signer: Option<Signer>,
    pub certificate: Option<Certificate>,
    pub spending: Option<Spending>,
    pub wallet: Option<Wallet>,
    pub history: Option<HistoryView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender_list: Option<SenderList>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadlines: Option<Vec<Deadline>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions: Option<Versions>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionView>,
    /// The version of `events` and of `da.submissions`. Both are `None` if the client has passed it as `?recent=`.
    pub recent: u64,
    /// The public fields of the latest audit events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<Value>>,
}

impl PublicStatus {
    /// Reads a reply of `/status`.
    ///
    /// # Errors
    ///
    /// Returns an error for any other document, such as a gateway's error.
    pub fn read(reply: &Value) -> serde_json::Result<Self> {
        if !reply["ready"].is_boolean() {
            return Err(serde::de::Error::missing_field("ready"));
        }
        Self::deserialize(reply)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tip {
    pub height: Height,
    pub hash: String,
    pub time: Timestamp,
    pub term: Term,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Da {
    pub headers: Height,
    pub data: Height,
    pub included: Height,
    pub da_height: DaHeight,
    pub backlog: u64,
    pub max_backlog: u64,
    pub trouble: Option<String>,
    pub limit_bytes_per_second: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub submissions: Option<Vec<Submission>>,
}

/// A DA submission. It has a `da_height` if it was included, and a `reason` and a `message` if it failed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Submission {
    pub time: Timestamp,
    pub by: String,
    pub lane: Lane,
    pub from: Height,
    pub to: Height,
    pub blobs: u64,
    pub bytes: u64,
    pub gas_price: String,
    pub attempts: u64,
    pub da_height: Option<DaHeight>,
    pub reason: Option<String>,
    pub message: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Storage {
    pub trouble: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Disk {
    pub free_bytes: i64,
    pub min_free_bytes: u64,
}

/// The progress of a node that is no member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Follow {
    pub mode: String,
    /// `None` on a light node.
    pub executed: Option<u64>,
    pub reasons: Option<Vec<String>>,
    pub waits: Option<Vec<String>>,
    pub da_trouble: Option<String>,
    pub forward_trouble: Option<String>,
    pub fork: Option<String>,
    pub highest: Option<Height>,
    pub pending: Option<usize>,
    pub pending_bytes: Option<usize>,
    /// The number of recorded forks.
    pub evidence: Option<usize>,
    pub da_next: Option<DaHeight>,
    pub da_head: Option<DaHeight>,
    pub catch_up: Option<CatchUp>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CatchUp {
    pub blocks_left: u64,
    pub da_left: u64,
    pub blocks_per_second: f64,
    pub seconds_left: Option<u64>,
}

/// Raft's state. `/raft/node` has the same fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Raft {
    pub is_leader: bool,
    pub member_id: String,
    pub role: Role,
    pub leader: Option<Leader>,
    pub term: Term,
    pub last_log: LogIndex,
    pub committed: LogIndex,
    pub applied: LogIndex,
    pub voters: Vec<Member>,
    pub learners: Vec<Member>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    pub id: String,
    pub name: String,
    pub address: String,
    pub witness: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Leader {
    #[serde(flatten)]
    pub member: Member,
    pub rpc: Option<String>,
    pub intake: Option<String>,
    pub term: Term,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Supervisor {
    pub grant: Option<Term>,
    pub executed: Height,
    pub eligible: bool,
    pub reasons: Vec<Reason>,
    pub pause: Option<String>,
    pub paused: Option<Pause>,
    pub caretaker: bool,
    pub silent: Option<String>,
    pub hand_over: Option<String>,
    pub last_failover: Option<Failover>,
    pub da_trouble: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failover {
    pub term: Term,
    pub cause: String,
    pub took_ms: u64,
}

/// The last change of the leader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Leadership {
    pub leader: String,
    pub term: Term,
    pub since: Timestamp,
    pub before: Option<String>,
    pub cause: String,
    pub first_block: Option<Height>,
    pub gap_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Queue {
    pub txs: usize,
    pub bytes: usize,
    pub max_txs: usize,
    pub max_bytes: usize,
    pub waiting: usize,
    pub window: usize,
    pub acknowledge: Acknowledge,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Signer {
    pub address: String,
    pub trouble: Option<String>,
    pub keys: Vec<Key>,
    pub guarded: Option<Guarded>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Key {
    pub address: String,
    pub needed: bool,
    pub trouble: Option<String>,
}

/// The last header in the guard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Guarded {
    pub height: Height,
    pub hash: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Certificate {
    pub seconds_left: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SenderList {
    pub mode: String,
    /// The first block to which the list applies.
    pub from: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Deadline {
    pub kind: String,
    pub subject: String,
    pub seconds_left: i64,
    pub urgency: String,
    pub text: String,
}
