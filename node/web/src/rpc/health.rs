//! Evaluates readiness and leadership, and builds the JSON bodies of `/raft/node` and `/status`.
//!
//! The bodies contain ev-node's fields plus Baton's own.

mod following;
mod reason;
mod sections;

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::reason::{Effect, Kind, Reason};
use baton_messages::status::{GetNodeStatus, NodeStatus};
use baton_messages::supervisor::SupervisorView;
use baton_messages::types::{Role, Timestamp};
use serde_json::{Value, json};
use tracing::debug;

pub use self::reason::NO_QUORUM;
use self::reason::{NotLeading, Unready};
pub(crate) use self::sections::status;
use crate::admin::status::{MAX_CAUGHT_UP_LAG, leader, lost_quorum, silent_after_ms};

/// Timeout for the reply of the status board, the actor that collects the node's status.
///
/// The board itself waits a shorter time for the other actors. If one of those actors hangs, the board's
/// partial status therefore still arrives in time.
const BOARD_REPLIES_WITHIN: Duration = Duration::from_secs(3);

/// Queries the node's status and evaluates its readiness.
#[derive(Clone)]
pub struct Condition {
    /// The status board, which collects the node's status from the actors.
    pub node_status: Recipient<GetNodeStatus>,
    /// The wall clock.
    pub now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    /// Maximum age of the tip while this node produces. `None` disables the check.
    ///
    /// As in ev-node, the limit is five block times. In lazy mode, an idle chain produces blocks at a longer
    /// interval, and the limit is twice that interval.
    pub stale_after: Option<Duration>,
}

baton_ports::debug_with!(Condition { stale_after });

/// The node's status and readiness.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The status board's reply.
    pub status: NodeStatus,
    /// The reasons why the node is not ready. Empty if it is ready.
    pub reasons: Vec<String>,
}

impl Report {
    /// Returns the report to use when the status board does not reply.
    #[must_use]
    pub fn silent() -> Self {
        Self { reasons: vec!["the node's actors do not answer".to_owned()], ..Self::default() }
    }
}

impl Condition {
    /// Queries the current status. Returns `None` if the status board does not reply, which means that the
    /// actors are stuck.
    pub async fn ask(&self) -> Option<Report> {
        match self.node_status.send(GetNodeStatus).timeout(BOARD_REPLIES_WITHIN).await {
            Ok(status) => {
                let reasons = unready(&status, (self.now)(), self.stale_after);
                let reasons = reasons.iter().map(Unready::to_string).collect();
                Some(Report { status, reasons })
            }
            Err(error) => {
                debug!(%error, "the status board does not answer");
                None
            }
        }
    }
}

/// Returns the reasons why the node is not ready. The list is empty if it is ready.
///
/// A member is ready if all of these hold:
///
/// - Its store works and contains at least one block.
/// - It is in contact with a leader and with a majority of the voters.
/// - It has no reason with the effect `Serves`. A cause that all members share, such as the
///   outage of a signer, must not take them all out of service.
/// - It has caught up since the last consistent read that timed out, and is not behind the other members.
///
/// A leader must also be producing. As in ev-node, a leader whose tip is older than `stale_after` counts as
/// not producing.
#[must_use]
fn unready(status: &NodeStatus, now: Timestamp, stale_after: Option<Duration>) -> Vec<Unready> {
    // A removed node has no leader and no quorum, but the cluster has no outage.
    if let Some(removal) = status.removal() {
        return vec![Unready::Ineligible(Kind::Vote.because(removal))];
    }
    let mut reasons = Vec::new();
    if let Some(trouble) = &status.store_trouble {
        reasons.push(Unready::Storage(trouble.clone()));
    }
    if status.tip.height.0 == 0 {
        reasons.push(Unready::NoBlocks);
    }
    if let Some(follow) = &status.follow {
        reasons.extend(following::unready(status, follow, now));
        return reasons;
    }
    let leads = match &status.raft {
        None => {
            reasons.push(Unready::NoReply("raft"));
            false
        }
        Some(raft) => {
            let no_leader = raft.leader.is_none().then_some(Unready::NoLeader(raft.term));
            reasons.extend(lost_quorum(status).map(Unready::QuorumLost).or(no_leader));
            raft.role == Role::Leader
        }
    };
    reasons.extend(status.reads.as_ref().and_then(|reads| reads.trouble.clone()).map(Unready::Reads));
    let Some(supervisor) = &status.supervisor else {
        reasons.push(Unready::NoReply("the supervisor"));
        return reasons;
    };
    let unfit = &supervisor.eligibility.reasons;
    // A witness has no engine or key by design, so their absence does not affect its readiness.
    let is_witness = supervisor.eligibility.reason(Kind::Witness).is_some();
    let lacks_leader = status.raft.as_ref().is_some_and(|raft| raft.leader.is_none());
    let counts = |reason: &&Reason| match reason.kind {
        Kind::Inbound => lacks_leader,
        kind => kind.has(Effect::Serves) && !(is_witness && kind.is_normal_for_witness()),
    };
    reasons.extend(unfit.iter().filter(counts).cloned().map(Unready::Ineligible));
    if !leads {
        reasons.extend(behind_members(status, now));
        if reasons.is_empty() && !is_witness {
            reasons.extend(behind_store(status, supervisor));
        }
        return reasons;
    }
    match (&supervisor.pause, supervisor.grant) {
        (Some(pause), _) => reasons.push(Unready::Paused(pause.clone())),
        (None, None) => reasons.push(Unready::NoGrant),
        (None, Some(_)) => reasons.extend(stale(status, now, stale_after)),
    }
    reasons
}

/// Returns the reason why clients must not treat this node as the leader.
///
/// Returns `None` if the node leads, holds the grant for its term, and is acknowledged by a quorum.
#[must_use]
pub(crate) fn not_leading(status: &NodeStatus) -> Option<NotLeading> {
    if status.follow.is_some() {
        return Some(NotLeading::Follows);
    }
    let Some(raft) = &status.raft else { return Some(NotLeading::NoReply("raft")) };
    if raft.role != Role::Leader {
        return Some(leader(status).map_or(NotLeading::NoLeader(raft.term), NotLeading::Other));
    }
    let Some(supervisor) = &status.supervisor else { return Some(NotLeading::NoReply("the supervisor")) };
    match supervisor.grant {
        Some(grant) if grant.term == raft.term && supervisor.paused.is_none() => {
            supervisor.lease_lapsed.then_some(NotLeading::NoQuorum)
        }
        Some(_) | None => {
            let reason = supervisor.pause.clone().unwrap_or_else(|| "it has no grant yet".to_owned());
            Some(NotLeading::Idle { term: raft.term, reason })
        }
    }
}

/// Returns the lag of a member that lacks committed blocks, which its supervisor does not know of.
///
/// With fast blocks, a healthy member is often several behind. So a lag counts only if its newest block is old too.
fn behind_members(status: &NodeStatus, now: Timestamp) -> Option<Unready> {
    let view = status.cluster.as_ref()?;
    let limit_ms = silent_after_ms(view);
    let in_contact = view.members.iter().filter(|member| member.told_ms_ago.is_some_and(|ms| ms <= limit_ms));
    let highest = in_contact.filter_map(|member| member.condition.as_ref()).map(|report| report.tip).max()?;
    let tip = status.tip.height;
    let is_old = status.tip.time.plus(Duration::from_millis(limit_ms)) < now;
    (is_old && tip.0 + MAX_CAUGHT_UP_LAG < highest.0).then_some(Unready::Behind { tip, highest })
}

/// Returns the engine's lag. A Raft snapshot raises the store's tip before the supervisor learns of it.
fn behind_store(status: &NodeStatus, supervisor: &SupervisorView) -> Option<Unready> {
    let (executed, tip) = (supervisor.executed, status.tip.height);
    if executed.0 + MAX_CAUGHT_UP_LAG >= tip.0 {
        return None;
    }
    Some(Unready::Ineligible(Kind::Execution.because(format!("executed {executed} of {tip}"))))
}

fn stale(status: &NodeStatus, now: Timestamp, stale_after: Option<Duration>) -> Option<Unready> {
    let limit = stale_after.filter(|_| status.tip.height.0 > 0)?;
    let age = Duration::from_nanos(now.0.saturating_sub(status.tip.time.0));
    let age = Duration::from_millis(u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    (age > limit).then_some(Unready::Late(age))
}

/// Returns whether this node could take over now.
#[must_use]
pub(crate) fn is_eligible(supervisor: &SupervisorView) -> bool {
    !supervisor.eligibility.reasons.iter().any(|reason| reason.kind.is_obstacle())
}

/// Builds the body of `/raft/node`.
///
/// The fields `is_leader` and `node_id` come from ev-node. `is_leader` is false if the Raft actor does not
/// reply.
#[must_use]
pub(crate) fn raft_node(node: &str, status: &NodeStatus, reasons: &[String]) -> Value {
    let supervisor = status.supervisor.as_ref();
    let cluster = status.cluster.as_ref();
    // A member that cannot post or sign is still ready, so readiness alone does not explain `eligible`.
    let mut reasons = reasons.to_vec();
    for reason in supervisor.iter().flat_map(|supervisor| &supervisor.eligibility.reasons) {
        let text = reason.to_string();
        if reason.kind.is_obstacle() && !reasons.contains(&text) {
            reasons.push(text);
        }
    }
    let mut body = json!({
        "is_leader": false,
        "node_id": node,
        "role": null,
        "executed": supervisor.map(|supervisor| supervisor.executed.0),
        "eligible": supervisor.map(is_eligible),
        "reasons": reasons,
        "producing": supervisor.map(|supervisor| supervisor.grant.is_some() && supervisor.pause.is_none()),
        "pause": supervisor.map(|supervisor| supervisor.pause.clone()),
        "paused": supervisor.map(|supervisor| supervisor.paused.clone()),
        "cluster_id": cluster.map(|cluster| cluster.cluster.map(|id| id.to_string())),
        "config_version": cluster.map(|cluster| cluster.version.0),
        "joint": cluster.map(|cluster| cluster.joint),
        "command_version": cluster.map(|cluster| cluster.command_version),
        "waits_for": cluster.map(|cluster| cluster.waits_for.clone()),
    });
    if let (Some(raft), Some(body)) = (&status.raft, body.as_object_mut())
        && let Value::Object(raft) = json!(sections::raft(raft, leader(status).as_ref()))
    {
        body.extend(raft);
    }
    if let (Some(follow), Some(body)) = (&status.follow, body.as_object_mut()) {
        body.insert("role".to_owned(), json!(follow.mode));
        body.insert("executed".to_owned(), json!(following::executed(follow)));
    }
    body
}

#[cfg(test)]
mod tests {
    use baton_messages::cluster::{ClusterView, LeaderHint, MemberView};
    use baton_messages::command::DaProgress;
    use baton_messages::raft::RaftView;
    use baton_messages::supervisor::Eligibility;
    use baton_messages::types::{Grant, Height, Member, MemberId, Term, Tip};

    use super::*;
    use crate::admin::status::status as cluster_status;

    const NOW: Timestamp = Timestamp(100_000_000_000);
    const STALE: Option<Duration> = Some(Duration::from_secs(5));

    fn member(id: u64) -> (MemberId, Member) {
        (MemberId(id), Member { name: format!("n{id}"), address: format!("h{id}:5001"), ..Member::default() })
    }

    /// Returns the status of a leader in term 3 that has just produced block 7.
    fn leader() -> NodeStatus {
        let raft = RaftView {
            id: MemberId(1),
            role: Role::Leader,
            term: Term(3),
            leader: Some(member(1)),
            voters: vec![member(1)],
            ..RaftView::default()
        };
        let supervisor = SupervisorView {
            grant: Some(Grant { term: Term(3) }),
            executed: Height(7),
            ..SupervisorView::default()
        };
        NodeStatus {
            tip: Tip { height: Height(7), time: NOW, term: Term(3), ..Tip::default() },
            da: DaProgress { included: Height(5), ..DaProgress::default() },
            raft: Some(raft),
            supervisor: Some(supervisor),
            ..NodeStatus::default()
        }
    }

    fn follower() -> NodeStatus {
        let mut status = leader();
        if let (Some(raft), Some(supervisor)) = (&mut status.raft, &mut status.supervisor) {
            (raft.id, raft.role, supervisor.grant) = (MemberId(2), Role::Follower, None);
        }
        status
    }

    fn reasons(status: &NodeStatus) -> Vec<Unready> {
        unready(status, NOW, STALE)
    }

    #[test]
    fn a_member_whose_reads_fail_is_not_ready_but_eligible() {
        use baton_messages::reads::{ReadError, ReadMode, ReadsView};

        let reads = Some(ReadsView { mode: ReadMode::Consistent, trouble: Some(ReadError::NoQuorum) });
        let failing = NodeStatus { reads, ..follower() };
        assert_eq!(reasons(&failing), [Unready::Reads(ReadError::NoQuorum)]);
        let body = json!(status("chain", "n2", &failing, &[]));
        assert_eq!((&body["reads"], &body["supervisor"]["eligible"]), (&json!("consistent"), &json!(true)));
    }

    /// Returns the leader's status with `change` applied to the supervisor's view.
    fn supervised(change: impl FnOnce(&mut SupervisorView)) -> NodeStatus {
        let mut status = leader();
        status.supervisor.as_mut().map(change);
        status
    }

    #[test]
    fn a_producing_leader_and_an_eligible_follower_are_ready() {
        assert_eq!(reasons(&leader()), []);
        assert_eq!(reasons(&follower()), []);
    }

    #[test]
    fn a_chain_without_blocks_is_not_ready() {
        let status = NodeStatus { tip: Tip::default(), ..leader() };
        assert_eq!(reasons(&status), [Unready::NoBlocks]);
    }

    #[test]
    fn a_paused_leader_says_why() {
        let status = supervised(|view| view.pause = Some("a pause".to_owned()));
        assert_eq!(reasons(&status), [Unready::Paused("a pause".to_owned())]);
        let status = supervised(|view| view.grant = None);
        assert_eq!(reasons(&status), [Unready::NoGrant]);
    }

    #[test]
    fn engine_and_disk_problems_are_both_reported() {
        let why = [Reason::decode("engine: hangs"), Reason::decode("disk: full")];
        let status = supervised(|view| view.eligibility = Eligibility { reasons: why.to_vec() });
        assert_eq!(reasons(&status), why.map(Unready::Ineligible));
    }

    #[test]
    fn a_member_with_newer_settings_stays_ready_during_a_rollout() {
        let mut status = follower();
        let reason = Reason::decode("settings: other settings than the leader's");
        status.supervisor.as_mut().unwrap().eligibility.reasons = vec![reason.clone()];
        assert_eq!(reasons(&status), []);
        assert_eq!(raft_node("n2", &status, &[])["eligible"], json!(true));
        let supervisor = &json!(super::status("c", "n2", &status, &[]).supervisor);
        assert_eq!((&supervisor["eligible"], &supervisor["reasons"]), (&json!(true), &json!([reason])));
    }

    #[test]
    fn a_member_without_its_signer_is_ready_but_not_eligible() {
        let mut status = follower();
        status.supervisor.as_mut().unwrap().eligibility.reasons = vec![Reason::decode("key: sealed")];
        assert_eq!(reasons(&status), []);
        assert_eq!(raft_node("n2", &status, &[])["eligible"], json!(false));
        for unready in [vec![], vec!["key: sealed".to_owned()]] {
            assert_eq!(raft_node("n2", &status, &unready)["reasons"], json!(["key: sealed"]));
        }
    }

    #[test]
    fn da_trouble_alone_keeps_the_node_ready() {
        let status = supervised(|view| view.da_trouble = Some("connection refused".to_owned()));
        assert_eq!(reasons(&status), []);
    }

    #[test]
    fn without_a_leader_there_is_no_quorum() {
        let mut status = follower();
        status.raft.as_mut().unwrap().leader = None;
        assert_eq!(reasons(&status), [Unready::NoLeader(Term(3))]);
    }

    #[test]
    fn a_follower_without_a_majority_of_voters_is_not_ready() {
        // This node and the leader are two of five voters.
        let with_others = |ms, silent_after_ms| {
            let voter = |id| {
                let told_ms_ago = if id <= 2 { Some(20) } else { ms };
                MemberView { id: MemberId(id), voter: true, told_ms_ago, ..MemberView::default() }
            };
            let members = (1..=5).map(voter).collect();
            let cluster = Some(ClusterView { members, silent_after_ms, ..ClusterView::default() });
            let status = NodeStatus { cluster, ..follower() };
            assert_eq!(reasons(&status).is_empty(), cluster_status("n2", &status).spare_voters.is_some());
            reasons(&status)
        };
        assert_eq!(with_others(Some(1_000), 1_000), []);
        assert_eq!(with_others(Some(1_001), 1_000), [Unready::QuorumLost(5)], "S21");
        assert_eq!(with_others(None, 1_000), [Unready::QuorumLost(5)]);
        assert_eq!(with_others(Some(2_000), 2_500), [], "long election timeouts");
    }

    #[test]
    fn a_member_that_lacks_committed_blocks_is_not_ready() {
        let voter = |id: u64, tip: u64, told_ms_ago: u64| MemberView {
            id: MemberId(id),
            member: member(id).1,
            voter: true,
            condition: Some(baton_messages::cluster::Condition { tip: Height(tip), ..Default::default() }),
            told_ms_ago: Some(told_ms_ago),
            matched: None,
        };
        let beside = |other: MemberView, tip_age_ms: u64| {
            let members = vec![voter(1, 7, 20), voter(2, 7, 0), other];
            let cluster = Some(ClusterView { members, silent_after_ms: 1_000, ..ClusterView::default() });
            let status = NodeStatus { cluster, ..follower() };
            unready(&status, NOW.plus(Duration::from_millis(tip_age_ms)), STALE)
        };
        let behind = Unready::Behind { tip: Height(7), highest: Height(10) };
        assert_eq!(beside(voter(3, 10, 20), 1_001), [behind], "P14");
        assert_eq!(beside(voter(3, 900, 20), 1_000), [], "fast blocks");
        assert_eq!(beside(voter(3, 9, 20), 60_000), [], "the first blocks after an idle time");
        assert_eq!(beside(voter(3, 10, 1_001), 60_000), [], "a silent member");
    }

    #[test]
    fn a_member_that_has_just_installed_a_snapshot_is_not_ready() {
        let mut status = follower();
        status.tip.height = Height(9);
        assert_eq!(reasons(&status), []);
        status.tip.height = Height(10);
        assert_eq!(
            reasons(&status),
            [Unready::Ineligible(Reason::decode("execution: executed 7 of 10"))],
            "P14"
        );
        status.supervisor.as_mut().unwrap().eligibility.reasons = vec![Reason::decode("witness: no engine")];
        assert_eq!(reasons(&status), []);
    }

    #[test]
    fn a_witness_is_ready_without_an_engine_but_not_with_a_full_disk() {
        let why = ["witness: no engine", "execution: unknown"];
        let mut status = follower();
        let supervisor = status.supervisor.as_mut().unwrap();
        supervisor.eligibility.reasons = why.map(Reason::decode).to_vec();
        assert_eq!(reasons(&status), []);
        status.supervisor.as_mut().unwrap().eligibility.reasons.push(Reason::decode("disk: full"));
        assert_eq!(reasons(&status), [Unready::Ineligible(Reason::decode("disk: full"))]);
    }

    #[test]
    fn a_store_error_is_a_reason_for_not_being_ready() {
        let status = NodeStatus { store_trouble: Some("i/o".to_owned()), ..leader() };
        assert_eq!(reasons(&status), [Unready::Storage("i/o".to_owned())]);
    }

    #[test]
    fn actors_that_do_not_reply_are_reported() {
        let status = NodeStatus { raft: None, supervisor: None, ..leader() };
        assert_eq!(reasons(&status), [Unready::NoReply("raft"), Unready::NoReply("the supervisor")]);
    }

    #[test]
    fn a_producing_leader_whose_tip_grows_old_is_not_ready() {
        let mut status = leader();
        status.tip.time = Timestamp(NOW.0 - 5_000_000_000);
        assert_eq!(reasons(&status), []);
        status.tip.time = Timestamp(NOW.0 - 5_001_000_000);
        assert_eq!(reasons(&status), [Unready::Late(Duration::from_millis(5_001))]);
        assert_eq!(unready(&status, NOW, None), []);
        let mut follower = follower();
        follower.tip.time = status.tip.time;
        assert_eq!(reasons(&follower), []);
    }

    #[test]
    fn raft_node_has_the_fields_of_ev_node_and_more() {
        let body = raft_node("n2", &follower(), &[]);
        assert_eq!(body["is_leader"], json!(false));
        assert_eq!(body["node_id"], json!("n2"));
        assert_eq!(body["role"], json!("follower"));
        assert_eq!(body["leader"]["name"], json!("n1"));
        assert_eq!(body["leader"]["address"], json!("h1:5001"));
        assert_eq!(body["leader"]["id"], json!("0000000000000001"));
        assert_eq!(body["term"], json!(3));
        assert_eq!(body["executed"], json!(7));
        assert_eq!(body["eligible"], json!(true));
        assert_eq!(body["voters"].as_array().map(Vec::len), Some(1));
        assert_eq!(raft_node("n1", &leader(), &[])["is_leader"], json!(true));
    }

    #[test]
    fn the_leader_check_requires_a_grant_and_a_quorum() {
        assert_eq!(not_leading(&leader()), None);
        assert!(matches!(not_leading(&follower()), Some(NotLeading::Other(leader)) if leader.name == "n1"));
        let status = supervised(|view| view.grant = None);
        assert!(matches!(not_leading(&status), Some(NotLeading::Idle { term: Term(3), .. })));
        let status = supervised(|view| view.grant = Some(Grant { term: Term(2) }));
        assert!(not_leading(&status).is_some(), "a grant of an older term");
        let status = supervised(|view| view.lease_lapsed = true);
        assert_eq!(not_leading(&status), Some(NotLeading::NoQuorum));
        // A leader that is paused by its DA backlog still accepts transactions.
        let status = supervised(|view| view.pause = Some("1000 blocks wait for the DA layer".to_owned()));
        assert_eq!(not_leading(&status), None);
        let mut status = follower();
        status.raft.as_mut().unwrap().leader = None;
        assert_eq!(not_leading(&status), Some(NotLeading::NoLeader(Term(3))));
    }

    #[test]
    fn raft_node_reports_the_cluster_and_the_leaders_endpoints() {
        let hint = LeaderHint {
            id: MemberId(1),
            rpc: "h1:7331".to_owned(),
            intake: "h1:9090".to_owned(),
            ..LeaderHint::default()
        };
        let mut status = follower();
        status.cluster = Some(ClusterView {
            version: baton_messages::types::LogIndex(4),
            leader: Some(hint),
            ..ClusterView::default()
        });
        let body = raft_node("n2", &status, &[]);
        assert_eq!(
            (&body["leader"]["rpc"], &body["leader"]["intake"]),
            (&json!("h1:7331"), &json!("h1:9090"))
        );
        assert_eq!((&body["config_version"], &body["cluster_id"]), (&json!(4), &Value::Null));
        assert_eq!(body["producing"], json!(false));
        let other = not_leading(&status).unwrap().to_string();
        assert!(other.contains("rpc h1:7331") && other.contains("intake h1:9090"), "{other}");
    }

    #[test]
    fn a_node_whose_raft_does_not_answer_is_no_leader() {
        let status = NodeStatus { raft: None, ..leader() };
        let reasons = ["a reason".to_owned()];
        let body = raft_node("n1", &status, &reasons);
        assert_eq!(body["is_leader"], json!(false));
        assert_eq!(body["node_id"], json!("n1"));
        assert_eq!(body["reasons"], json!(reasons));
    }
}
