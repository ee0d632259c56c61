//! Messages between the members of a cluster, and operator commands for the cluster.
//!
//! Members exchange their `Condition`, forward transactions to the leader, and fetch
//! blocks from each other. Operators change the membership and hand off leadership. All traffic between
//! members goes through the `Raft` actor, which owns the transport.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::chain::{Block, Signer};
use crate::control::Principal;
use crate::reason::{Kind, Reason};
use crate::sequencer::Receipt;
use crate::signer::KeyView;
use crate::types::{DaHeight, Hash, Height, LogIndex, Member, MemberId, Term, Tx};

/// Collect the keys of all members, including this one. Any member's Raft actor replies, also without a quorum.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Vec<MemberKeys>")]
pub struct SurveyKeys;

/// One member's reply to [`SurveyKeys`]. A vote record has no entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberKeys {
    /// The member's name.
    pub member: String,
    pub is_voter: bool,
    /// The member's keys, or the reason why they are unknown. A witness has none.
    pub keys: Result<Vec<KeyView>, String>,
    /// All public keys that the member knows, including retired ones.
    pub known: Vec<Signer>,
}

/// A member's self-reported status. It is advisory, and is resent at least every second heartbeat interval.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// The reporting member.
    pub member: MemberId,
    /// The boot counter of the member's store, which increases with every start.
    pub boot: u64,
    /// The member's current term.
    pub term: Term,
    /// The member's [reasons](crate::reason). There are at most eight, each up to 200 bytes long.
    /// They include warnings.
    pub reasons: Vec<Reason>,
    /// Whether the member is a witness, which never produces blocks.
    pub witness: bool,
    /// Whether the member is shutting down and will not become a candidate.
    pub closing: bool,
    /// Whether the member is a leader that has paused its heartbeats to trigger an election (hazard E3).
    pub silent: bool,
    /// Whether the member holds a grant.
    pub producing: bool,
    /// The height of the last applied block.
    pub tip: Height,
    /// The height of the last executed block.
    pub executed: Height,
    /// The index of the last durable log entry.
    pub last_log: LogIndex,
    /// The term of the entry at `last_log`. Elections compare the term before the index.
    pub last_log_term: Term,
    /// The member has the bodies of all blocks from this height up to its tip. Pruned bodies count as stored.
    pub first_body: Height,
    /// The newest command version (format of log entries) that the member can apply.
    pub command_version: u8,
    /// A hash of the settings that must be equal on all members (hazard D11).
    pub config: Hash,
    /// The `host:port` of the member's RPC server. Not-leader replies pass it on to clients.
    pub rpc: String,
    /// The `host:port` of the member's transaction intake, or empty if it has none.
    pub intake: String,
    /// The member's free disk space. It is sent beside this struct, whose encoding is fixed.
    #[serde(skip)]
    pub space: DiskSpace,
    /// Whether the member's process has ended since this report. The receiving node sets it.
    #[serde(skip)]
    pub has_ended: bool,
}

/// Whether a node has room for more blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskSpace {
    /// The free space is above `disk.min_free`, or unknown.
    #[default]
    Enough,
    /// The free space is below `disk.min_free`.
    Low,
}

impl Condition {
    /// Returns whether the member can produce blocks.
    #[must_use]
    pub fn is_eligible(&self) -> bool {
        self.kinds().all(Kind::is_warning) && !self.witness && !self.closing
    }

    /// Returns the kinds of the member's reasons.
    pub fn kinds(&self) -> impl Iterator<Item = Kind> + Clone + '_ {
        self.reasons.iter().map(|reason| reason.kind)
    }
}

/// Send this node's status report to the other members. Sent by the supervisor to Raft.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct BroadcastCondition(pub Condition);

/// Another member sent a status report. Sent by Raft to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ConditionReceived {
    pub condition: Condition,
    /// Whether the reporting member is currently acting as leader. True if this node has recently accepted a
    /// message that the member sent as leader. "Recently" means within the maximum election timeout.
    ///
    /// This node's stored vote is not enough to identify the leader. The member named in the vote may have
    /// restarted as a follower.
    pub leads: bool,
}

/// Collect the DA head height that each voter sees, including this node.
///
/// A leader's supervisor sends this to the messenger when its blocks do not reach DA. That queries the other members.
/// A voter is missing from the reply in three cases: the voter is unreachable, its DA node does not reply in
/// time, or its version does not support the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "BTreeMap<MemberId, DaHeight>")]
pub struct CollectDaHeads;

/// The effective membership changed. Sent by Raft to the supervisor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct MembersChanged {
    pub own: MemberId,
    /// The config version: the log index of the membership entry. A change request can name the version that
    /// it expects, and is refused if the version differs.
    pub version: LogIndex,
    /// Whether this is a joint configuration, which means that a change is in progress.
    pub joint: bool,
    pub voters: Vec<(MemberId, Member)>,
    pub learners: Vec<(MemberId, Member)>,
}

/// Another member has reported that this node does not belong to the cluster, or such a denial has ended.
///
/// Sent by Raft to the supervisor and the sequencer. The sequencer needs this information, because a leader
/// refuses transactions that a non-member forwards.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct MembershipDenialChanged {
    /// The name of a member that denies this node's membership. `None` if no denial is known.
    pub stranger_to: Option<String>,
}

/// Allow or forbid this node to start an election when it has no leader. Sent by the supervisor to Raft.
///
/// The setting applies only to elections that a timeout triggers. A leadership transfer to this node and
/// [`StartElection`] both start an election regardless of the setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Campaign {
    pub allowed: bool,
}

/// Start an election now, beginning with a pre-vote.
///
/// Sent by the supervisor to Raft to make this node a caretaker: a leader that cannot produce blocks, and
/// leads only until an eligible member can take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct StartElection;

/// Enable or disable the leader's heartbeats.
///
/// A leader that cannot commit disables them, so that its followers elect a new leader (hazard E3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct Heartbeats {
    pub enabled: bool,
}

/// Transfer leadership to another voter, and reply once a leader of a later term is known.
///
/// The caller must stop new proposals first, because openraft cannot cancel a transfer. If no new leader
/// appears within twice the maximum election timeout, the Raft instance is rebuilt in place and the reply is
/// `NoSuccessor`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<(Term, MemberId), TransferError>")]
pub struct TransferLeadership {
    /// The term in which this node leads.
    pub term: Term,
    /// The voter that should take over.
    pub to: MemberId,
}

/// The reason why a leadership transfer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This node is not the leader of that term. Nothing changed.
    #[error("this node does not lead term {0}")]
    NotLeader(Term),
    /// The target is not a voter or is unreachable. Nothing changed.
    #[error("the target cannot lead: {0}")]
    Target(String),
    /// The target has not replicated the whole log. Nothing changed.
    #[error("the target has the log up to entry {matched}, the last one is {last}")]
    Behind {
        /// The leader's last log index.
        last: LogIndex,
        /// The last index that the target has replicated.
        matched: LogIndex,
    },
    /// No member took over in time. This node rebuilt its Raft instance and is now a follower.
    #[error("no new leader within {0} ms; raft was restarted in place")]
    NoSuccessor(u64),
    /// Raft is not running.
    #[error("raft is not running: {0}")]
    Stopped(String),
}

/// Forward transactions to the leader's sequencer.
///
/// Sent by the sequencer to the messenger on a node that is not the leader. After a timeout the leader may have queued
/// the transactions. Sending them again is safe.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Vec<Receipt>, ForwardError>")]
pub struct ForwardTxs {
    /// The member that the sequencer considers the leader. That member has already received all transactions
    /// that this node accepted earlier.
    ///
    /// The field exists because leadership may change before the sequencer is notified. A new leader does not
    /// have the earlier transactions yet. It must receive them before it receives `txs` (hazard B7).
    pub leader: MemberId,
    pub txs: Vec<Tx>,
    /// The height up to which the sender has checked that no block contains these transactions.
    ///
    /// The leader refuses the request if its replay window does not reach back to this height (P3).
    pub checked: Height,
}

/// The reason why the leader did not accept forwarded transactions.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ForwardError {
    /// The leader is unknown or does not reply. The sender keeps the transactions and retries.
    #[error("no leader accepts transactions: {0}")]
    NoLeader(String),
    /// The leader's queue is full. The sender keeps the transactions and retries later.
    #[error("the leader's queue is full")]
    Full,
    /// The sender's duplicate check ended below the start of the leader's replay window. Neither node has
    /// checked the blocks in between. The sender must catch up, then retry.
    #[error(
        "searched for duplicates up to block {checked}, but the leader's replay window begins at {window}"
    )]
    TooOld {
        /// The height up to which the sender checked.
        checked: Height,
        /// The first height in the window.
        window: Height,
    },
    /// The leader permanently rejects one of the transactions.
    #[error("refused by the leader: {0}")]
    Refused(String),
}

/// Queue transactions that another member forwarded, and reply once they are durable.
///
/// Sent by Raft to the sequencer on the leader.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Vec<Receipt>, ForwardError>")]
pub struct ForwardedTxs {
    /// The forwarding member.
    pub from: MemberId,
    pub txs: Vec<Tx>,
    /// See `checked` in [`ForwardTxs`].
    pub checked: Height,
}

/// A block fetched from another member to fill a gap in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchedBlock {
    pub block: Arc<Block>,
    /// The header signature, if known.
    pub signature: Option<Bytes>,
    /// The DA heights of the header and of the data, if known.
    pub da: Option<(DaHeight, DaHeight)>,
}

/// Fetch blocks from another member, in descending order of height.
///
/// Sent by the keeper to the messenger when block bodies are missing after a snapshot was installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Vec<FetchedBlock>, FetchError>")]
pub struct FetchBlocks {
    /// The highest requested height.
    pub from: Height,
    /// The header hash of the block at `from`.
    pub hash: Hash,
    /// Maximum size of the reply in bytes. The reply contains at least one block, even if it is larger.
    pub max_bytes: usize,
    /// The lowest requested height.
    pub down_to: Height,
    /// The number of failed attempts so far. Each attempt starts with a different member.
    pub attempt: u32,
}

/// The reason why no blocks were fetched.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum FetchError {
    /// No reachable member has the block. Try again.
    #[error("no member can serve block {0} now")]
    Nobody(Height),
    /// The queried member does not have the block.
    #[error("this member has no body of block {0}")]
    Missing(Height),
}

/// A change of the membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// Add a learner. The leader requests the storage UUID from the new node.
    Add {
        name: String,
        /// The node's advertised address.
        address: String,
    },
    /// Promote learners to voters in one joint change. Members that are already voters are ignored.
    Promote(Vec<String>),
    /// Demote a voter to a learner.
    Demote(String),
    /// Remove a learner or a voter.
    Remove(String),
    /// Replace a voter with a learner in one joint change.
    ///
    /// A retry after a lost reply is safe. If `old` is already gone and `new` is already a voter, the change
    /// counts as done.
    Replace {
        /// The voter to remove.
        old: String,
        /// The learner to promote.
        new: String,
    },
}

impl fmt::Display for MemberChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { name, address } => write!(f, "add {name} at {address}"),
            Self::Promote(names) => write!(f, "promote {}", names.join(" ")),
            Self::Demote(name) => write!(f, "demote {name}"),
            Self::Remove(name) => write!(f, "remove {name}"),
            Self::Replace { old, new } => write!(f, "replace {old} by {new}"),
        }
    }
}

/// Change the membership. Sent by the admin socket to Raft. The leader carries out the change.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<LogIndex, ChangeError>")]
pub struct ChangeMembers {
    pub change: MemberChange,
    /// The config version that the operator expects. `None` skips the check.
    pub version: Option<LogIndex>,
    /// Allows a change that results in two voters or involves a lagging member. A change that would lose the
    /// quorum is still refused.
    pub force: bool,
}

/// Check a [`ChangeMembers`] request on the leader without applying it (a dry run).
///
/// Sent by the admin socket to Raft.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<PlannedChange, ChangeError>")]
pub struct PlanChange(pub ChangeMembers);

/// The membership before and after a change that would be accepted now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedChange {
    /// The config version on which the change would be based.
    pub version: LogIndex,
    /// The current members.
    pub before: MemberNames,
    /// The members after the change. Equal to `before` if the change has no effect.
    pub after: MemberNames,
}

/// The names of a cluster's members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberNames {
    /// Voters, sorted.
    pub voters: Vec<String>,
    /// Learners, sorted.
    pub learners: Vec<String>,
}

/// The reason why a membership change, pause or resume failed.
///
/// Nothing was changed, except possibly in the `Unconfirmed` case.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeError {
    /// This node is not the leader. Send the request to the leader.
    #[error("this node does not lead; {}", describe_leader(.0.as_ref()))]
    NotLeader(Option<LeaderHint>),
    /// The membership changed in the meantime. Check the status again.
    #[error("the config version is {current}, not {expected}: look at `baton cluster status` again")]
    Version {
        /// The current config version.
        current: LogIndex,
        /// The config version that the operator expected.
        expected: LogIndex,
    },
    /// Another change is in progress, or the check before a resume is.
    #[error("another change of the membership is in progress")]
    InProgress,
    /// The change would lose the quorum or violate another rule.
    #[error("refused: {0}")]
    Refused(String),
    /// Raft failed or has no quorum. The change may have taken effect, so check the status.
    #[error("the change was not confirmed: {0}")]
    Unconfirmed(String),
    /// The change needs log entries that the previous release cannot read.
    #[error(
        "the cluster still uses the formats of the previous release: upgrade all members, and run `baton cluster finalize`"
    )]
    NotFinalized,
}

fn describe_leader(leader: Option<&LeaderHint>) -> String {
    leader.map_or_else(|| "no leader is known".to_owned(), |leader| format!("the leader is {}", leader.name))
}

/// The identity and addresses of the leader, included in every not-leader reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderHint {
    pub id: MemberId,
    pub name: String,
    /// The leader's cluster address.
    pub address: String,
    /// The leader's RPC address, if it has reported one.
    pub rpc: String,
    /// The leader's transaction intake address, if it has reported one.
    pub intake: String,
    pub term: Term,
}

/// Hand off leadership to another voter, and reply once the hand-off has completed or been aborted.
///
/// Sent to the supervisor by the admin socket and during shutdown.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<HandedOff, HandOffError>")]
pub struct HandOff {
    /// The name of the target. `None` selects the best eligible voter.
    pub to: Option<String>,
    /// The reason for the hand-off, used in the log, the metric and the audit log.
    pub reason: String,
}

/// The result of a successful hand-off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandedOff {
    /// The name of the new leader.
    pub to: String,
    /// The new term.
    pub term: Term,
}

/// The reason why a hand-off failed.
///
/// If the hand-off fails before the Raft transfer starts, this node continues to produce blocks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum HandOffError {
    /// This node is not the leader.
    #[error("this node does not lead; {}", describe_leader(.0.as_ref()))]
    NotLeader(Option<LeaderHint>),
    /// The named target cannot take over or, if none was named, no voter can. The text gives the reason for each.
    #[error("cannot hand off: {0}")]
    NoTarget(String),
    /// Another hand-off is in progress.
    #[error("another hand-off is in progress")]
    InProgress,
    /// The hand-off was aborted before the transfer. This node remains the leader.
    #[error("aborted: {0}")]
    Aborted(String),
    /// The transfer started, but no member took over in time.
    #[error("the transfer did not succeed: {0}")]
    Failed(String),
}

/// Pause block production in the cluster until [`Resume`]. Leadership does not change.
///
/// Sent by the admin socket to Raft on any member. The leader records the pause in the log, so the pause
/// survives restarts and leader changes. The reply is the entry's log index, sent once the leader has applied
/// the entry. Only a block that is already in flight may still be committed after the pause.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<LogIndex, ChangeError>")]
pub struct Pause {
    pub reason: String,
}

/// Resume block production. Like [`Pause`], it can be sent on any member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<LogIndex, ChangeError>")]
pub struct Resume;

/// Repost a range of blocks that the DA layer no longer holds. Only the leader accepts this request.
///
/// The reply is the range that will be posted, sent once the range is recorded in the log. If leadership
/// changes, the new leader continues the repost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<(Height, Height), ChangeError>")]
pub struct Repost {
    /// The first height.
    pub from: Height,
    /// The last height, inclusive.
    pub to: Height,
}

/// Maximum lag, in log entries, at which a voter counts as caught up. Replicating this many entries takes one
/// or two heartbeat intervals.
pub const MAX_VOTER_LAG_ENTRIES: u64 = 64;

/// Check that this node can stop without halting the chain (hazard F8).
///
/// Sent by the admin socket to the supervisor before it stops the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<(), StopRefused>")]
pub struct PrepareStop {
    /// Allows the stop regardless of its effect on the cluster.
    pub force: bool,
}

/// The reason why stopping this node would halt the chain.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopRefused {
    /// The remaining voters would not form a quorum.
    #[error(
        "without this node only {left} of {voters} voters would be connected and caught up, and {quorum} are required: \
         the chain would stop"
    )]
    NoQuorum {
        /// The number of remaining voters that are connected and caught up.
        left: usize,
        /// The total number of voters.
        voters: usize,
        /// The number of voters required for a quorum.
        quorum: usize,
    },
    /// The remaining voters form a quorum, but none of them can produce blocks.
    #[error("no other member could produce blocks: {0}")]
    NobodyProduces(String),
}

/// A member's settings by name, as printed by `baton config show`, without secrets and addresses.
pub type MemberSettings = BTreeMap<String, String>;

/// The entry of [`MemberSettings`] that holds the member's release, such as `0.6.0`.
pub const VERSION_KEY: &str = "version";

/// Collect the settings of all members, keyed by member name.
///
/// Sent by the admin socket to the messenger, which queries the other members. Members that do not reply in time are
/// omitted.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "BTreeMap<String, MemberSettings>")]
pub struct CompareSettings;

/// Get this node's view of the cluster.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "ClusterView")]
pub struct GetCluster;

/// The cluster as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterView {
    /// The cluster id. `None` until this node belongs to a cluster.
    pub cluster: Option<uuid::Uuid>,
    /// The config version: the log index of the membership entry.
    pub version: LogIndex,
    /// Whether a membership change is in progress.
    pub joint: bool,
    /// The leader, if it is in contact with this node, and a majority acknowledges it.
    pub leader: Option<LeaderHint>,
    /// The active command version (format of log entries).
    pub command_version: u8,
    /// All members, including this node.
    pub members: Vec<MemberView>,
    /// The reason why this node has not formed or joined a cluster yet. `None` once it has a membership.
    pub waits_for: Option<String>,
    /// Age in milliseconds after which a member's last status report no longer counts towards the quorum.
    #[serde(default)]
    pub silent_after_ms: u64,
    /// The reason why blocks do not reach DA, as reported by the leader.
    #[serde(default)]
    pub da_trouble: Option<String>,
    /// The reason why the vote record gives this node no vote, or is not a voter yet.
    #[serde(default)]
    pub record_trouble: Option<String>,
    /// Whether this node leads and commits with the vote record, because the other machine is silent or behind.
    #[serde(default)]
    pub record_asked: bool,
    /// The upgrade that is not finalized yet.
    #[serde(default)]
    pub upgrade: Option<Upgrade>,
}

/// An upgrade that can be undone, because the log still has the formats of the previous release (ADR 113).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// The members that prevent the finalization: those with the previous release, and voters that are down.
    pub waits_for: Vec<String>,
    /// The time until the leader finalizes it. `None` until every voter is upgraded, and on a learner.
    pub seconds_left: Option<u64>,
}

impl ClusterView {
    /// Returns whether a majority acknowledges a leader that this node follows or is, or else could elect one.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        if self.leader.is_some() {
            return true;
        }
        let leads = self.members.iter().any(|member| member.matched.is_some());
        let voters = self.members.iter().filter(|member| member.voter);
        let is_in_contact =
            |member: &&MemberView| member.told_ms_ago.is_some_and(|ms| ms <= self.silent_after_ms);
        !leads && voters.clone().filter(is_in_contact).count() * 2 > voters.count()
    }
}

/// One member's entry in a `ClusterView`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: MemberId,
    /// The member's record in the Raft membership.
    pub member: Member,
    pub voter: bool,
    /// The member's last status report.
    pub condition: Option<Condition>,
    /// The age of `condition` in milliseconds.
    pub told_ms_ago: Option<u64>,
    /// The last log index that the member is known to have replicated. `None` unless this node is the leader.
    pub matched: Option<LogIndex>,
}

/// Record an operator's command, and reply whether the line was written.
///
/// Sent by the admin service to the journal.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "bool")]
pub struct CommandAudited {
    /// The command that was requested.
    pub command: String,
    pub principal: Principal,
    /// The member that received the command and forwarded it.
    pub via: Option<String>,
    /// The client's own description of the sender. May be empty.
    pub requester: String,
    /// The result of the command.
    pub outcome: String,
}

/// The cluster transport refused a peer during the handshake. Sent by the transport to the journal.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct HandshakeRefused {
    pub address: String,
    /// The name that the peer presented. Empty if the handshake failed before that.
    pub name: String,
    /// A one-word label for the cause.
    pub cause: String,
    /// A description of the cause.
    pub reason: String,
}
