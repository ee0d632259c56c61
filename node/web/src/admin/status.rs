//! A member's view of the cluster, used by `baton cluster status`, `/raft/node` and `/status`.

use std::collections::BTreeMap;
use std::fmt;

use baton_messages::archive::ArchiveView;
use baton_messages::cluster::{
    ClusterView, Condition, LeaderHint, MAX_VOTER_LAG_ENTRIES, MemberSettings, MemberView, Upgrade,
};
use baton_messages::history::HistoryView;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::pause::Pause;
use baton_messages::reads::ReadMode;
use baton_messages::reason::{self, Effect, Ends, Kind, Reason, count_connected};
use baton_messages::status::NodeStatus;
use baton_messages::types::{MemberId, Role};
use baton_ports::health::MIN_SILENCE;
use serde::{Deserialize, Serialize};

use crate::admin::amendments::Waiting;
use crate::admin::history::Histories;
use crate::admin::keys::{KeyStatus, Signing};
use crate::pool::PoolStatus;
use crate::spending::Spending;

/// The durability of a member's acknowledgements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Acknowledge {
    /// The transaction is on the member's disk. Only a member of 0.6.0 reports this.
    Local,
    /// The transaction is on a majority of the voters' disks.
    Quorum,
}

impl fmt::Display for Acknowledge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Local => "local",
            Self::Quorum => "quorum",
        })
    }
}

/// One member's view of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The name of the reporting node.
    pub node: String,
    /// This node's member ID, in hex.
    pub member_id: Option<String>,
    /// This node's Raft role.
    pub role: Option<Role>,
    /// This node's current term.
    pub term: Option<u64>,
    /// The cluster ID. `None` until the node joins a cluster.
    pub cluster: Option<String>,
    /// The membership's config version. A membership change with the `--version` option is rejected unless
    /// the option equals this value.
    pub version: u64,
    /// Whether a membership change is in progress (joint consensus).
    pub joint: bool,
    /// The current leader, if known.
    pub leader: Option<Leader>,
    /// The active command version.
    pub command_version: u8,
    /// The upgrade that is not finalized yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// The guarantee of this node's reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<ReadMode>,
    /// The durability of this node's acknowledgements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledge: Option<Acknowledge>,
    /// The condition that this node is waiting for, if it has not joined a cluster yet.
    pub waits_for: Option<String>,
    /// The reason why this node produces no blocks although it is the leader.
    pub pause: Option<String>,
    /// The operator's reason for pausing production. The pause applies to every leader.
    #[serde(default)]
    pub paused: Option<Pause>,
    /// Whether the roster suspends repairs. Filled in by the admin socket.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub maintenance: bool,
    /// The amendments that the chain has not reached. Filled in by the admin socket.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub amendments: Vec<Waiting>,
    /// Number of reachable voters that can fail without stopping the chain. `None` if there is no quorum.
    #[serde(default)]
    pub spare_voters: Option<usize>,
    /// The reason why this node cannot use the vote record, or why the record is not a voter yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_trouble: Option<String>,
    /// Whether this node leads and commits with the vote record, because the other machine does not acknowledge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub record_asked: bool,
    /// The reasons why this node is not eligible.
    pub reasons: Vec<Reason>,
    /// Progress of DA inclusion.
    #[serde(default)]
    pub da: Da,
    /// The archive as this node sees it, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveView>,
    /// The extent of this node's history, if its engine keeps one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<HistoryView>,
    /// The extent of each member's history. Filled in by `baton cluster status`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub histories: Histories,
    /// All members including this node, with voters first.
    pub members: Vec<Line>,
    /// Settings that differ between members. Filled in by `baton cluster status`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<Difference>,
    /// This node's pool, if its app has one. Filled in by the admin socket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolStatus>,
    /// The DA cost, fees and this member's DA balance. Filled in by the admin socket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spending: Option<Spending>,
    /// The proposer and the last signed block. Filled in by the admin socket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing: Option<Signing>,
    /// The keys with which this node cannot sign. Only a needed key makes it ineligible.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_keys: Vec<KeyStatus>,
}

/// Progress of DA inclusion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Da {
    /// All headers and data up to this height are on DA, as recorded in the Raft log.
    pub included: u64,
    /// Number of blocks above `included`.
    pub waiting: u64,
    /// The leader's current DA error.
    pub trouble: Option<String>,
}

/// A setting whose value differs between members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// The setting's name.
    pub key: String,
    /// The names of the members, grouped by value.
    pub values: BTreeMap<String, Vec<String>>,
}

/// Returns the settings whose values differ between members. A member that omits a setting is ignored for
/// that setting.
#[must_use]
pub fn differences(settings: &BTreeMap<String, MemberSettings>) -> Vec<Difference> {
    let mut all: BTreeMap<&str, BTreeMap<String, Vec<String>>> = BTreeMap::new();
    for (member, settings) in settings {
        for (key, value) in settings {
            all.entry(key).or_default().entry(value.clone()).or_default().push(member.clone());
        }
    }
    let differing = all.into_iter().filter(|(_, values)| values.len() > 1);
    differing.map(|(key, values)| Difference { key: key.to_owned(), values }).collect()
}

/// The leader's identity and addresses, as reported to clients and operators.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// The member ID, in hex.
    pub id: String,
    pub name: String,
    /// The address for cluster traffic.
    pub address: String,
    /// The RPC address, or empty if unknown.
    pub rpc: String,
    /// The address that accepts transactions, or empty if there is none or it is unknown.
    pub intake: String,
    pub term: u64,
}

impl From<&LeaderHint> for Leader {
    fn from(hint: &LeaderHint) -> Self {
        let LeaderHint { id, name, address, rpc, intake, term } = hint.clone();
        Self { id: id.to_string(), name, address, rpc, intake, term: term.0 }
    }
}

/// Age in milliseconds after which a member's last report is stale. It spans many heartbeat intervals.
pub(crate) const SILENT_MS: u64 = MIN_SILENCE.as_secs() * 1_000;
/// The reason shown for a member that has reported its shutdown.
const SHUTTING_DOWN: &str = "shutting down";

/// The known state of one member, shown as one row of the member table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The member ID, in hex.
    pub id: String,
    pub name: String,
    /// The address for cluster traffic.
    pub address: String,
    /// `leader`, `voter`, `witness`, `record` or `learner`.
    pub role: String,
    /// Whether the member is a voter.
    pub voter: bool,
    /// Whether the member is a witness.
    pub witness: bool,
    /// Whether the member is producing blocks.
    pub producing: bool,
    /// Whether the member is eligible. `None` if it has not reported yet.
    pub eligible: Option<bool>,
    /// The reasons why the member is not eligible.
    pub reasons: Vec<Reason>,
    /// Advisory notes that do not affect eligibility.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Reason>,
    /// Height of the last applied block.
    pub height: Option<u64>,
    /// Height of the last executed block.
    pub executed: Option<u64>,
    /// Number of blocks behind the highest block that any member has applied.
    pub lag: Option<u64>,
    /// The lowest height from which the member has all block bodies. Pruned bodies count as stored.
    pub first_body: Option<u64>,
    /// The last log index, as reported by the member.
    pub last_log: Option<u64>,
    /// The last log index that the leader knows to be replicated on the member. `None` unless this node is
    /// the leader.
    pub matched: Option<u64>,
    /// The newest command version that the member can apply.
    pub command_version: Option<u8>,
    /// The boot counter of the member's store, which increases with every start.
    pub boot: Option<u64>,
    /// A hash of the settings that must be equal on all members.
    pub config: Option<String>,
    /// Age of the member's last report, in milliseconds.
    pub told_ms_ago: Option<u64>,
    /// The RPC address.
    #[serde(default)]
    pub rpc: Option<String>,
}

/// Builds the cluster view from the status reported by this node's actors.
#[must_use]
pub fn status(node: &str, status: &NodeStatus) -> Status {
    let view = status.cluster.clone().unwrap_or_default();
    let own = status.raft.as_ref().map(|raft| raft.id);
    let leader = leader(status);
    let supervisor = status.supervisor.as_ref();
    let members = lines(&view, status, leader.as_ref().map(|leader| leader.id));
    let keys = status.signer.iter().flat_map(|signer| &signer.keys);
    Status {
        node: node.to_owned(),
        member_id: own.map(|id| id.to_string()),
        role: status.raft.as_ref().map(|raft| raft.role),
        term: status.raft.as_ref().map(|raft| raft.term.0),
        cluster: view.cluster.map(|cluster| cluster.to_string()),
        version: view.version.0,
        joint: view.joint,
        command_version: view.command_version,
        upgrade: view.upgrade.clone(),
        reads: status.reads.as_ref().map(|reads| reads.mode),
        acknowledge: status.queue.map(|_| Acknowledge::Quorum),
        waits_for: view.waits_for.clone(),
        record_trouble: view.record_trouble.clone(),
        record_asked: view.record_asked,
        pause: supervisor.and_then(|supervisor| supervisor.pause.clone()),
        reasons: supervisor.map(|view| split(&view.eligibility.reasons).0).unwrap_or_default(),
        paused: supervisor.and_then(|supervisor| supervisor.paused.clone()),
        da: Da {
            included: status.da.included.0,
            waiting: status.tip.height.0.saturating_sub(status.da.included.0),
            trouble: da_trouble(status),
        },
        archive: status.archive.clone(),
        history: status.history.clone(),
        histories: Histories::new(),
        differences: vec![],
        maintenance: false,
        amendments: vec![],
        pool: None,
        spending: None,
        signing: None,
        failing_keys: keys.filter(|key| key.trouble.is_some()).map(KeyStatus::from).collect(),
        spare_voters: spare_voters(&members, &view),
        members,
        leader: leader.as_ref().map(Leader::from),
    }
}

/// Returns the leader's DA error. On the leader, the supervisor's copy is the most recent one.
#[must_use]
pub fn da_trouble(status: &NodeStatus) -> Option<String> {
    let own = status.supervisor.as_ref().and_then(|supervisor| supervisor.da_trouble.clone());
    own.or_else(|| status.cluster.as_ref()?.da_trouble.clone())
}

/// Returns the age of a report from which its member counts as silent.
pub(crate) fn silent_after_ms(view: &ClusterView) -> u64 {
    view.silent_after_ms.max(SILENT_MS)
}

/// Returns the number of voters if this node is a member and has no quorum.
#[must_use]
pub(crate) fn lost_quorum(status: &NodeStatus) -> Option<usize> {
    let view = status.cluster.as_ref()?;
    let voters = view.members.iter().filter(|member| member.voter).count();
    (voters > 0 && !view.has_quorum()).then_some(voters)
}

/// Returns the leader according to Raft, with the RPC and intake addresses that the leader has advertised.
#[must_use]
pub fn leader(status: &NodeStatus) -> Option<LeaderHint> {
    let hint = status.cluster.as_ref().and_then(|view| view.leader.clone());
    let Some(raft) = &status.raft else { return hint };
    let (id, member) = raft.leader.as_ref()?;
    let advertised = hint.filter(|hint| hint.id == *id).unwrap_or_default();
    Some(LeaderHint {
        id: *id,
        name: member.name.clone(),
        address: member.address.clone(),
        rpc: advertised.rpc,
        intake: advertised.intake,
        term: raft.term,
    })
}

/// Maximum lag in blocks at which a member counts as caught up. Some lag is normal, because reports are up to
/// one heartbeat old.
pub(crate) const MAX_CAUGHT_UP_LAG: u64 = 2;

/// Maximum number of unexecuted blocks of a member that the failure tolerance counts as a producer. A busy follower
/// is often a few blocks behind.
const MAX_SPARE_BACKLOG_BLOCKS: u64 = 32;

/// The reason why a node has not caught up.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Behind {
    /// The node has not joined a cluster yet. The string describes what it is waiting for.
    #[error("{0}")]
    Waits(String),
    /// No leader is known.
    #[error("no leader is known")]
    NoLeader,
    /// The leader has not added this node yet.
    #[error("this node is not a member of a cluster yet")]
    NoMember,
    /// The leader has sent no recent heartbeat, so the node's view may be stale.
    #[error("no heartbeat from the leader {0}")]
    LeaderSilent(String),
    /// No majority acknowledges the leader, which may be this node. Another one may lead by now.
    #[error("no quorum: most voters are unreachable")]
    NoQuorum,
    /// The node is missing this number of blocks.
    #[error("{0} blocks behind")]
    Blocks(u64),
    /// The node has the blocks, but its engine has not executed them.
    #[error("executed {executed} of {height} blocks")]
    Execution {
        /// Height of the last executed block.
        executed: u64,
        /// Height of the last applied block.
        height: u64,
    },
    /// The other members cannot call the node.
    #[error("{0}")]
    Unreachable(Reason),
    /// The node is not eligible.
    #[error("{0}")]
    Ineligible(String),
}

/// Returns the reason why the reporting node has not caught up.
///
/// Returns `None` if the node has caught up. If the node is a voter with an engine, `None` also means that it
/// can take over.
#[must_use]
pub fn behind(status: &Status) -> Option<Behind> {
    if let Some(waits_for) = &status.waits_for {
        return Some(Behind::Waits(waits_for.clone()));
    }
    // A closed port is also the cause of a missing leader.
    if let Some(cut) = status.reasons.iter().find(|reason| reason.kind == Kind::Inbound) {
        return Some(Behind::Unreachable(cut.clone()));
    }
    let Some(leader) = &status.leader else { return Some(Behind::NoLeader) };
    let Some(own) = status.members.iter().find(|line| Some(&line.id) == status.member_id.as_ref()) else {
        return Some(Behind::NoMember);
    };
    let leads = status.members.iter().find(|line| line.id == leader.id);
    if leads.is_none_or(|line| line.told_ms_ago.is_none_or(|ms| ms > SILENT_MS)) {
        return Some(Behind::LeaderSilent(leader.name.clone()));
    }
    if status.spare_voters.is_none() {
        return Some(Behind::NoQuorum);
    }
    let (height, executed, lag) = (own.height.unwrap_or(0), own.executed.unwrap_or(0), own.lag.unwrap_or(0));
    if lag > MAX_CAUGHT_UP_LAG {
        return Some(Behind::Blocks(lag));
    }
    if !own.witness && executed + MAX_CAUGHT_UP_LAG < height {
        return Some(Behind::Execution { executed, height });
    }
    let is_moved = own.notes.iter().any(|note| note.kind == Kind::DaMove);
    if is_moved && own.reasons.iter().all(|reason| reason.kind.is_normal_in_da_move()) {
        return None;
    }
    own.obstacles().map(Behind::Ineligible)
}

/// Returns the number of reachable voters that can fail before the chain stops. Returns `None` if there is
/// no quorum.
fn spare_voters(members: &[Line], view: &ClusterView) -> Option<usize> {
    let silent_after_ms = silent_after_ms(view);
    let is_closing = |member: &&MemberView| member.condition.as_ref().is_some_and(|report| report.closing);
    let closing: Vec<_> =
        view.members.iter().filter(is_closing).map(|member| member.id.to_string()).collect();
    let voters = members.iter().filter(|line| line.voter);
    let quorum = voters.clone().count() / 2 + 1;
    let reachable = voters.filter(|line| line.told_ms_ago.is_some_and(|ms| ms <= silent_after_ms));
    let staying = reachable.filter(|line| !closing.contains(&line.id));
    // No block is committed while a voter that the quorum needs is still catching up.
    let log_end = staying.clone().filter_map(|line| line.last_log).max().unwrap_or(0);
    let is_near = |line: &&Line| line.last_log.is_none_or(|last| log_end - last <= MAX_VOTER_LAG_ENTRIES);
    let caught_up = staying.filter(|line| is_near(line) || planted(Mutation::SpareWhileBehind));
    let voting = caught_up.clone().filter(|line| line.has_reliable_vote());
    let reasons = voting.map(|line| (line.name.as_str(), line.reasons.iter().chain(&line.notes).collect()));
    let voting = count_connected(reasons.collect());
    let producers =
        caught_up.filter(|line| !line.witness && line.defect().is_none() && !line.is_replaying()).count();
    view.has_quorum().then(|| voting.saturating_sub(quorum).min(producers.saturating_sub(1)))
}

impl Line {
    /// Returns the reasons why the member cannot do its job in a takeover. A witness only has to vote.
    #[must_use]
    pub fn obstacles(&self) -> Option<String> {
        if self.witness {
            self.defect().map(Reason::to_string)
        } else {
            (!self.reasons.is_empty()).then(|| reason::describe(&self.reasons))
        }
    }

    /// Returns whether an election could use the member's vote. A voter can send reports although its disk
    /// hangs, or a new leader could not connect to it.
    fn has_reliable_vote(&self) -> bool {
        !self.reasons.iter().any(|reason| reason.kind.has(Effect::Votes))
    }

    /// Returns whether the member has many blocks to fetch or execute before it could produce.
    fn is_replaying(&self) -> bool {
        let left = self.height.unwrap_or(0).saturating_sub(self.executed.unwrap_or(0));
        left > MAX_SPARE_BACKLOG_BLOCKS
    }

    /// Returns a reason why the member cannot take over until something is repaired.
    pub(super) fn defect(&self) -> Option<&Reason> {
        let is_defect = |kind: Kind| {
            if self.witness {
                kind.has(Effect::Votes)
            } else {
                matches!(kind.row().ends, Ends::OnRepair | Ends::OnRecovery)
            }
        };
        self.reasons.iter().find(|reason| is_defect(reason.kind))
    }
}

fn lines(view: &ClusterView, status: &NodeStatus, leader: Option<MemberId>) -> Vec<Line> {
    let own = status.raft.as_ref().map(|raft| raft.id);
    let paused = status.supervisor.as_ref().is_some_and(|supervisor| supervisor.paused.is_some());
    let mut lines: Vec<_> = view.members.iter().map(|member| line(member, leader, paused)).collect();
    // Fill this node's own row from its local state. The local state is newer than the last status report
    // that the node sent to the other members.
    for (line, member) in lines.iter_mut().zip(&view.members) {
        if Some(member.id) != own {
            continue;
        }
        line.height = Some(status.tip.height.0);
        line.last_log = status.raft.as_ref().map(|raft| raft.last_log.0);
        line.told_ms_ago = Some(0);
        if let Some(supervisor) = &status.supervisor {
            line.executed = Some(supervisor.executed.0);
            (line.reasons, line.notes) = split(&supervisor.eligibility.reasons);
            line.eligible = Some(line.reasons.is_empty() && !member.member.witness);
            line.producing =
                supervisor.grant.is_some() && supervisor.pause.is_none() && supervisor.paused.is_none();
        }
    }
    let highest = lines.iter().filter_map(|line| line.height).max();
    for line in &mut lines {
        line.lag = line.height.and_then(|height| Some(highest? - height));
        line.producing &= line.told_ms_ago.is_some_and(|ms| ms <= silent_after_ms(view));
    }
    lines.sort_by(|one, other| (!one.voter, &one.name).cmp(&(!other.voter, &other.name)));
    lines
}

fn line(view: &MemberView, leader: Option<MemberId>, paused: bool) -> Line {
    // A vote record has no blocks and no process, so its condition holds nothing to show.
    let condition = view.condition.as_ref().filter(|_| !view.member.is_record());
    let role = match (view.voter, view.member.witness) {
        _ if leader == Some(view.id) => "leader",
        _ if view.member.is_record() => "record",
        (true, true) => "witness",
        (true, false) => "voter",
        (false, _) => "learner",
    };
    Line {
        id: view.id.to_string(),
        name: view.member.name.clone(),
        address: view.member.address.clone(),
        role: role.to_owned(),
        voter: view.voter,
        witness: view.member.witness,
        // The last report of a dead leader still claims it.
        producing: !paused
            && leader.is_none_or(|leader| leader == view.id)
            && condition.is_some_and(|it| {
                it.producing && !it.kinds().any(|kind| matches!(kind, Kind::HeldBack | Kind::RootTie))
            }),
        eligible: condition.map(|condition| reasons(condition).is_empty() && !condition.witness),
        reasons: condition.map(reasons).unwrap_or_default(),
        notes: condition.map(|condition| split(&condition.reasons).1).unwrap_or_default(),
        height: condition.map(|condition| condition.tip.0),
        executed: condition.map(|condition| condition.executed.0),
        lag: None,
        first_body: condition.map(|condition| condition.first_body.0),
        last_log: condition.map(|condition| condition.last_log.0),
        matched: view.matched.map(|matched| matched.0),
        command_version: condition.map(|condition| condition.command_version),
        boot: condition.map(|condition| condition.boot),
        config: condition.map(|condition| condition.config.to_string()),
        told_ms_ago: view.told_ms_ago,
        rpc: condition.map(|condition| condition.rpc.clone()),
    }
}

/// Splits reasons into those that make a member ineligible and those that are only advisory.
fn split(reasons: &[Reason]) -> (Vec<Reason>, Vec<Reason>) {
    reasons.iter().cloned().partition(|reason| reason.kind.is_obstacle())
}

fn reasons(condition: &Condition) -> Vec<Reason> {
    let (mut reasons, _) = split(&condition.reasons);
    if condition.closing {
        reasons.push(Kind::Unknown.because(SHUTTING_DOWN));
    }
    reasons
}

#[cfg(test)]
pub(crate) mod tests {
    use baton_messages::cluster::Condition;
    use baton_messages::raft::RaftView;
    use baton_messages::supervisor::{Eligibility, SupervisorView};
    use baton_messages::types::{Grant, Height, LogIndex, Member, Term, Tip};

    use super::*;

    fn member(id: u64) -> Member {
        Member { name: format!("n{id}"), address: format!("h{id}:5001"), ..Member::default() }
    }

    fn view(id: u64, voter: bool, tip: u64) -> MemberView {
        let condition = Condition {
            member: MemberId(id),
            tip: Height(tip),
            executed: Height(tip - 1),
            last_log: LogIndex(tip + 5),
            command_version: 1,
            ..Condition::default()
        };
        MemberView {
            id: MemberId(id),
            member: member(id),
            voter,
            condition: Some(condition),
            told_ms_ago: Some(20),
            matched: Some(LogIndex(tip + 5)),
        }
    }

    /// Returns a status in which n1 leads term 3 at height 9, n2 is a voter at height 7, and n3 is a learner
    /// that has never reported.
    pub(crate) fn node_status() -> NodeStatus {
        let hint = LeaderHint {
            id: MemberId(1),
            rpc: "h1:7331".to_owned(),
            intake: "h1:9090".to_owned(),
            ..LeaderHint::default()
        };
        let mut silent = view(3, false, 1);
        (silent.condition, silent.told_ms_ago, silent.matched) = (None, None, None);
        NodeStatus {
            tip: Tip { height: Height(9), ..Tip::default() },
            raft: Some(RaftView {
                id: MemberId(1),
                role: Role::Leader,
                term: Term(3),
                leader: Some((MemberId(1), member(1))),
                last_log: LogIndex(14),
                ..RaftView::default()
            }),
            supervisor: Some(SupervisorView {
                grant: Some(Grant { term: Term(3) }),
                executed: Height(9),
                eligibility: Eligibility::default(),
                ..SupervisorView::default()
            }),
            cluster: Some(ClusterView {
                cluster: Some(uuid::Uuid::from_u128(7)),
                version: LogIndex(4),
                leader: Some(hint),
                command_version: 1,
                members: vec![silent, view(2, true, 7), view(1, true, 8)],
                ..ClusterView::default()
            }),
            ..NodeStatus::default()
        }
    }

    #[test]
    fn members_are_listed_in_order_with_their_role_and_lag() {
        let status = status("n1", &node_status());
        let rows: Vec<_> = status.members.iter().map(|line| (&*line.name, &*line.role, line.lag)).collect();
        assert_eq!(rows, [("n1", "leader", Some(0)), ("n2", "voter", Some(2)), ("n3", "learner", None)]);
        assert_eq!((status.version, status.term), (4, Some(3)));
        // The node's own heights come from its local state, not from its last report.
        assert_eq!((status.members[0].height, status.members[0].executed), (Some(9), Some(9)));
        assert!(status.members[0].producing);
        assert_eq!((status.members[2].eligible, status.members[2].told_ms_ago), (None, None));
    }

    #[test]
    fn a_paused_leader_is_not_shown_as_producing() {
        let mut node = node_status();
        node.supervisor.as_mut().unwrap().pause = Some("no quorum acknowledges it".to_owned());
        assert!(!status("n1", &node).members[0].producing);
    }

    #[test]
    fn a_follower_shows_why_the_leader_holds_back_blocks() {
        let mut node = node_status();
        let raft = node.raft.as_mut().unwrap();
        (raft.role, raft.leader) = (Role::Follower, Some((MemberId(2), member(2))));
        let leader = node.cluster.as_mut().unwrap().members[1].condition.as_mut().unwrap();
        leader.producing = true;
        leader.reasons = vec![Reason::decode("held_back: forced inclusion: unread")];
        let status = status("n1", &node);
        assert_eq!((status.members[1].producing, status.members[1].eligible), (false, Some(true)));
        let page = crate::admin::show::bare_page(&status);
        assert!(page.contains("n2 produces no blocks: forced inclusion: unread"), "{page}");

        let leader = node.cluster.as_mut().unwrap().members[1].condition.as_mut().unwrap();
        leader.reasons = vec![Kind::RootTie.because("no root has a majority")];
        assert!(!super::status("n1", &node).members[1].producing);
    }

    #[test]
    fn a_silent_or_deposed_member_is_not_shown_as_producing() {
        let mut node = node_status();
        for (leader, told_ms_ago, producing) in [(2, 20, true), (2, 5_000, false), (1, 20, false)] {
            node.raft.as_mut().unwrap().leader = Some((MemberId(leader), member(leader)));
            let view = node.cluster.as_mut().unwrap();
            view.leader.as_mut().unwrap().id = MemberId(leader);
            view.members[1].condition.as_mut().unwrap().producing = true;
            view.members[1].told_ms_ago = Some(told_ms_ago);
            assert_eq!(status("n1", &node).members[1].producing, producing);
        }
    }

    #[test]
    fn the_leader_comes_from_raft_and_has_its_advertised_addresses() {
        let leader = leader(&node_status()).unwrap();
        assert_eq!((&*leader.name, &*leader.address, &*leader.rpc), ("n1", "h1:5001", "h1:7331"));
        let mut other = node_status();
        other.raft.as_mut().unwrap().leader = Some((MemberId(2), member(2)));
        let leader = super::leader(&other).unwrap();
        assert_eq!((&*leader.name, &*leader.rpc), ("n2", ""), "the address was told for another leader");
        other.raft.as_mut().unwrap().leader = None;
        assert_eq!(super::leader(&other), None);
    }

    #[test]
    fn spare_voters_are_counted_among_reachable_voters_only() {
        let line = |voter, told_ms_ago| Line { voter, told_ms_ago, ..Line::default() };
        let (here, silent, learner) = (line(true, Some(20)), line(true, Some(5_000)), line(false, Some(1)));
        let spare = |lines: &[&Line]| {
            let member = |line: &&Line| MemberView {
                voter: line.voter,
                told_ms_ago: line.told_ms_ago,
                ..MemberView::default()
            };
            let members = lines.iter().map(member).collect();
            let view = ClusterView { members, silent_after_ms: SILENT_MS, ..ClusterView::default() };
            spare_voters(&lines.iter().map(|line| (*line).clone()).collect::<Vec<_>>(), &view)
        };
        assert_eq!(spare(&[&here, &here, &here, &learner]), Some(1));
        assert_eq!(spare(&[&here, &here, &silent, &learner]), Some(0), "a learner does not vote");
        assert_eq!(spare(&[&here, &silent, &silent]), None);
        assert_eq!(spare(&[&here]), Some(0));
    }

    #[test]
    fn a_voter_that_is_far_behind_is_not_spare() {
        for (tip, spare) in [(199, 1), (100, 0)] {
            let mut node = node_status();
            node.raft.as_mut().unwrap().last_log = LogIndex(205);
            node.cluster.as_mut().unwrap().members =
                vec![view(1, true, 200), view(2, true, 200), view(3, true, tip)];
            assert_eq!(status("n1", &node).spare_voters, Some(spare), "{tip}");
        }
    }

    #[test]
    fn a_witness_and_an_engine_far_behind_are_no_reserve() {
        for (executed, spare) in [(195, 1), (100, 0)] {
            let mut members = vec![view(1, true, 200), view(2, true, 200), view(3, true, 200)];
            members[1].condition.as_mut().unwrap().executed = Height(executed);
            members[2].member.witness = true;
            let mut node = node_status();
            node.raft.as_mut().unwrap().last_log = LogIndex(205);
            node.cluster.as_mut().unwrap().members = members;
            assert_eq!(status("n1", &node).spare_voters, Some(spare), "{executed}");
        }
    }

    #[test]
    fn a_leader_has_a_quorum_by_replies_and_not_by_reports() {
        let mut node = node_status();
        node.cluster.as_mut().unwrap().members[1].told_ms_ago = Some(60_000);
        assert_eq!((lost_quorum(&node), status("n1", &node).spare_voters), (None, Some(0)));
        let mut node = node_status();
        node.cluster.as_mut().unwrap().leader = None;
        assert_eq!((lost_quorum(&node), status("n1", &node).spare_voters), (Some(2), None));
    }

    #[test]
    fn voters_that_cannot_call_each_other_count_once() {
        for (callee, spare) in [("n3", 0), ("a-learner", 1)] {
            let mut members = vec![view(1, true, 9), view(2, true, 9), view(3, true, 9)];
            members[1].condition.as_mut().unwrap().reasons =
                vec![Reason::decode(&format!("link: cannot call {callee} at x: y"))];
            let mut node = node_status();
            node.cluster.as_mut().unwrap().members = members;
            assert_eq!(status("n1", &node).spare_voters, Some(spare), "{callee}");
        }
    }

    #[test]
    fn a_member_without_a_leader_names_its_closed_port() {
        let cut = Reason::decode("inbound: n2 cannot call n1 at x");
        let status = Status { leader: None, reasons: vec![cut.clone()], ..status("n1", &node_status()) };
        assert_eq!(behind(&status), Some(Behind::Unreachable(cut)));
    }

    #[test]
    fn a_voter_that_reports_its_stop_is_not_spare() {
        // The row of n1 has the reasons of its supervisor, and none of its report.
        for (stopping, spare) in [(None::<usize>, 1), (Some(0), 0), (Some(1), 0)] {
            let mut members = vec![view(1, true, 9), view(2, true, 9), view(3, true, 9)];
            if let Some(index) = stopping {
                members[index].condition.as_mut().unwrap().closing = true;
            }
            let mut node = node_status();
            node.cluster.as_mut().unwrap().members = members;
            assert_eq!(status("n1", &node).spare_voters, Some(spare), "{stopping:?}");
        }
    }

    #[test]
    fn differing_settings_are_a_note_and_do_not_prevent_eligibility() {
        let mut node = node_status();
        let differs = Reason::decode("settings: other settings than the leader's");
        let view = node.cluster.as_mut().unwrap();
        view.members[1].condition.as_mut().unwrap().reasons = vec![differs.clone()];
        node.supervisor.as_mut().unwrap().eligibility.reasons =
            vec![differs.clone(), Reason::decode("disk: full")];
        let status = status("n1", &node);
        let line = &status.members[1];
        assert_eq!(
            (line.eligible, &line.reasons, &line.notes),
            (Some(true), &vec![], &vec![differs.clone()])
        );
        let own = &status.members[0];
        assert_eq!((own.eligible, &own.notes), (Some(false), &vec![differs]));
        assert_eq!(
            (&own.reasons, &status.reasons),
            (&vec![Reason::decode("disk: full")], &vec![Reason::decode("disk: full")])
        );
    }

    #[test]
    fn a_fork_is_a_warning_and_leaves_the_member_eligible() {
        let (mut node, fork) = (node_status(), "fork: the key signed two blocks of height 5");
        node.cluster.as_mut().unwrap().members[1].condition.as_mut().unwrap().reasons =
            vec![Reason::decode(fork)];
        node.supervisor.as_mut().unwrap().eligibility.reasons = vec![Reason::decode(fork)];
        let status = status("n1", &node);
        let page = crate::admin::show::bare_page(&status);
        for line in &status.members[..2] {
            assert!(page.contains(&format!("{}: {fork}", line.name)), "{page}");
            assert_eq!((line.eligible, line.reasons.len()), (Some(true), 0));
        }
        assert_eq!(behind(&status), None);
    }

    #[test]
    fn settings_that_differ_are_listed_with_every_value() {
        let settings = |pairs: &[(&str, &str)]| -> MemberSettings {
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
        };
        let all = BTreeMap::from([
            ("n1".to_owned(), settings(&[("a", "1"), ("b", "1")])),
            ("n2".to_owned(), settings(&[("a", "2"), ("b", "1")])),
            ("n3".to_owned(), settings(&[("a", "1")])),
        ]);
        let values = [("1", vec!["n1", "n3"]), ("2", vec!["n2"])];
        let values = values.map(|(value, members)| {
            (value.to_owned(), members.into_iter().map(str::to_owned).collect::<Vec<_>>())
        });
        assert_eq!(differences(&all), [Difference { key: "a".to_owned(), values: values.into() }]);
    }

    #[test]
    fn caught_up_means_eligible_and_in_contact_with_the_leader() {
        let leading = status("n1", &node_status());
        assert_eq!(behind(&leading), None);
        let member_id = Some(leading.members[1].id.clone());
        let follower = Status { node: "n2".to_owned(), member_id, ..leading.clone() };
        assert_eq!(behind(&follower), None, "two blocks may be on their way");
        type Change = fn(&mut Status);
        let full = || "disk: full".to_owned();
        let cases: [(Change, Behind); 7] = [
            (|status| status.members[1].lag = Some(3), Behind::Blocks(3)),
            (|status| status.members[1].executed = Some(2), Behind::Execution { executed: 2, height: 7 }),
            (
                |status| status.members[1].reasons = vec![Reason::decode("disk: full")],
                Behind::Ineligible(full()),
            ),
            (|status| status.members[0].told_ms_ago = Some(5_000), Behind::LeaderSilent("n1".to_owned())),
            (|status| status.spare_voters = None, Behind::NoQuorum),
            (|status| status.leader = None, Behind::NoLeader),
            (|status| status.members.clear(), Behind::NoMember),
        ];
        for (change, why) in cases {
            let mut status = follower.clone();
            change(&mut status);
            assert_eq!(behind(&status), Some(why));
        }
    }

    #[test]
    fn a_node_without_a_cluster_reports_no_leader_and_no_members() {
        let status = status("n9", &NodeStatus::default());
        assert_eq!((status.cluster, status.leader, status.members.len()), (None, None, 0));
    }

    #[test]
    fn a_moved_member_is_caught_up_before_the_chain_moves() {
        let mut status = status("n1", &node_status());
        status.members[0].reasons = vec![Reason::decode("da_network: another")];
        assert!(behind(&status).is_some());
        status.members[0].notes = vec![Reason::decode("da_move: waiting")];
        assert_eq!(behind(&status), None);
        status.members[0].reasons.push(Reason::decode("disk: full"));
        assert!(behind(&status).is_some());
    }
}
