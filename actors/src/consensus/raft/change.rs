//! Executes membership changes on the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::cluster::{ChangeError, MemberChange, PlannedChange};
use baton_messages::repair::{Repair, RepairMembers};
use baton_messages::types::{LogIndex, Member, MemberId, is_record_address};
use baton_ports::transport::CallError;
use baton_storage::raft_types::{Membership, Payload, TypeConfig};
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::membership::{RaftMembership, RaftMembershipEdit};
use openraft::raft::Precondition;
use openraft::{ChangeMembers, ServerState};
use tracing::{debug, info, warn};

use super::membership::{self, Change, QueueLength, Situation, leaver, names};
use super::{Openraft, release_check, roster};
use crate::consensus::members::question;
use crate::consensus::members::shared::{self, ClusterState, View};
use crate::consensus::members::wire::{Identity, JoinRefusal};

/// A validated change, with the Raft state that it was validated against.
struct Prepared {
    raft: Openraft,
    view: View,
    /// `None` if the membership already matches the request.
    change: Option<Change>,
}

/// Validates a change against the current state of the members.
async fn prepare(
    shared: &Arc<ClusterState>,
    change: &MemberChange,
    expected: Option<LogIndex>,
    force: bool,
    identified: Option<Identity>,
) -> Result<Prepared, ChangeError> {
    leading(shared)?;
    let identified = match (change, identified) {
        (MemberChange::Add { address, .. }, None) if !is_record_address(address) => {
            Some(identify(shared, address).await?)
        }
        (_, identified) => identified,
    };
    if let Some(identity) = &identified {
        check_release(shared, &identity.member).await?;
    }
    let holds = match leaver(change) {
        Some(name) if !force => accepted(shared, name).await,
        _ => None,
    };
    // Check leadership again, because it may have been lost during the requests above.
    let (raft, view) = leading(shared)?;
    let current = shared::version(&view);
    if let Some(expected) = expected
        && expected != current
    {
        return Err(ChangeError::Version { current, expected });
    }
    let situation = Situation { holds, ..situation(shared, &view) };
    let keeps_spare = returns_vote(shared, &situation, change);
    let change = situation.plan(change, force, identified.as_ref())?;
    Ok(Prepared {
        raft,
        view,
        change: change.map(|change| Change { retain: change.retain || keeps_spare, ..change }),
    })
}

/// Returns whether a change gives the vote of a running spare to a preferred member. The spare then stays a learner.
fn returns_vote(shared: &ClusterState, situation: &Situation, change: &MemberChange) -> bool {
    let (MemberChange::Replace { old, new }, Some(roster)) = (change, shared.reader().roster()) else {
        return false;
    };
    let runs = situation
        .membership
        .nodes()
        .any(|(id, member)| member.name == *old && situation.reachable.contains(id));
    runs && roster.repair_after.is_some() && roster.names(old) && roster.priority(new) > roster.priority(old)
}

/// Returns the membership that a change would produce, without changing anything.
///
/// # Errors
///
/// Returns an error if `carry_out` would refuse the change.
pub(crate) async fn plan(
    shared: &Arc<ClusterState>,
    message: &baton_messages::cluster::ChangeMembers,
) -> Result<PlannedChange, ChangeError> {
    let _lock = shared.changing.try_lock().map_err(|_| ChangeError::InProgress)?;
    let prepared = prepare(shared, &message.change, message.version, message.force, None).await?;
    let before = names(prepared.view.membership_config.membership());
    let after = match (prepared.change, &message.change) {
        (Some(Change { retain: true, .. }), MemberChange::Replace { old, .. })
            if before.voters.contains(old) =>
        {
            membership::after(
                &membership::after(&before, &message.change),
                &MemberChange::Demote(old.clone()),
            )
        }
        (Some(_), change) => membership::after(&before, change),
        (None, _) => before.clone(),
    };
    Ok(PlannedChange { version: shared::version(&prepared.view), before, after })
}

/// Validates and executes a change, and returns the new config version.
///
/// # Errors
///
/// Returns an error if the change is refused or its outcome cannot be confirmed.
pub(crate) async fn carry_out(
    shared: &Arc<ClusterState>,
    change: &MemberChange,
    expected: Option<LogIndex>,
    force: bool,
    identified: Option<Identity>,
) -> Result<LogIndex, ChangeError> {
    let _lock = shared.changing.try_lock().map_err(|_| ChangeError::InProgress)?;
    let Prepared { raft, view, change: planned } =
        prepare(shared, change, expected, force, identified).await?;
    let current = shared::version(&view);
    let Some(planned) = planned else { return Ok(current) };
    if let Some(name) = leaver(change) {
        roster::withdraw(shared, &view, name, &planned).await?;
    }
    info!(version = current.0, "changing the membership: {change}");
    commit(shared, &raft, &view, planned).await
}

/// Validates and executes a step of a repair, and returns the new config version.
pub(crate) async fn repair(shared: &ClusterState, order: RepairMembers) -> Result<LogIndex, ChangeError> {
    let mut found = None;
    if let Repair::Readmit(id) = order.step
        && let Some(member) = shared.reader().member(id)
    {
        // The name selects an address in `raft.dial`. A dead machine must not hold up the next step for long.
        let anew = Member { name: member.name, ..shared::unidentified(&member.address) };
        found = shared.ask(&anew, &question::identify().within(shared.silent_after())).await.ok();
    }
    let _lock = shared.changing.try_lock().map_err(|_| ChangeError::InProgress)?;
    let (raft, view) = leading(shared)?;
    let current = shared::version(&view);
    let expected = order.version;
    if current != expected {
        return Err(ChangeError::Version { current, expected });
    }
    let is_wanted = shared
        .reader()
        .roster()
        .is_some_and(|roster| roster.repair_after.is_some() && !roster.in_maintenance);
    match situation(shared, &view).plan_repair(order.step, found.as_ref())? {
        Some(planned) if is_wanted => commit(shared, &raft, &view, planned).await,
        _ => Err(ChangeError::Refused("the member replies, or repairs are off".to_owned())),
    }
}

impl Change {
    /// Returns the membership that results from this change.
    pub(super) fn goal(&self, current: &Membership) -> Result<Membership, ChangeError> {
        let goal = self.change.clone().apply(current, self.retain);
        goal.map_err(|error| ChangeError::Refused(error.to_string()))
    }
}

/// Commits a change, unless the membership differs from that in `view`.
pub(super) async fn commit(
    shared: &ClusterState,
    raft: &Openraft,
    view: &View,
    planned: Change,
) -> Result<LogIndex, ChangeError> {
    let after = |last_membership_log_id| [Precondition::LastMembershipLogId { last_membership_log_id }];
    let current = view.membership_config.membership();
    let mut last = *view.membership_config.log_id();
    let goal = planned.goal(current)?;
    // openraft would change a single voter in one step, without a quorum of the old voters (I12).
    if goal.get_joint_config() != current.get_joint_config() {
        let joint = raft.append_membership(current.joint_with(&goal), Payload::Blank, after(last)).await;
        last = Some(joint.map_err(|error| change_error(shared, error))?.log_id);
    }
    let changed = raft.change_membership_if(planned.change, planned.retain, after(last)).await;
    let version = changed.map(|written| LogIndex(written.log_id.index));
    let version = version.map_err(|error| change_error(shared, error))?;
    debug!(version = version.0, "changed the membership");
    wait_until_visible(shared, raft, version).await;
    Ok(version)
}

/// Waits until this node's view reflects the change.
///
/// The wait ensures that a client sees the new membership once the client has the reply. If the wait times
/// out, the change is still in effect.
async fn wait_until_visible(shared: &ClusterState, raft: &Openraft, version: LogIndex) {
    let shown = raft.wait(Some(shared.times.request_timeout));
    let shown = shown.metrics(|view| shared::version(view) >= version, "the change is shown");
    if let Err(error) = shown.await {
        warn!(%error, version = version.0, "the membership has changed, but this node does not show it yet");
    }
}

pub(crate) fn leading(shared: &ClusterState) -> Result<(Openraft, View), ChangeError> {
    let raft = shared.raft().map_err(|denial| ChangeError::Unconfirmed(denial.to_string()))?;
    let view = shared.view().filter(|view| view.state == ServerState::Leader);
    view.map(|view| (raft, view)).ok_or_else(|| ChangeError::NotLeader(shared.hint()))
}

async fn identify(shared: &ClusterState, address: &str) -> Result<Identity, ChangeError> {
    let reply = shared.ask(&shared::unidentified(address), &question::identify()).await;
    reply.map_err(|error| ChangeError::Refused(format!("cannot add the node at {address}: {error}")))
}

/// Refuses a new node whose release is too old.
async fn check_release(shared: &ClusterState, node: &Member) -> Result<(), ChangeError> {
    let id = MemberId::of(node.storage);
    let is_member =
        shared.view().is_some_and(|view| view.membership_config.membership().get_node(&id).is_some());
    if is_member {
        return Ok(());
    }
    // A node that requests to join waits for the reply meanwhile.
    let within = shared.times.request_timeout / 2;
    release_check::check_newcomer(shared, node, within).await.map_err(ChangeError::Refused)
}

/// Returns this node and the members that recently acknowledged a heartbeat.
pub(crate) fn reachable(shared: &ClusterState, view: &View) -> BTreeSet<MemberId> {
    let fresh = shared.times.election_max * 2;
    let answered = view
        .heartbeat
        .iter()
        .flatten()
        .filter(|(_, at)| at.as_ref().is_some_and(|at| openraft::Instant::elapsed(&**at) < fresh));
    let mut reachable: BTreeSet<_> = answered.map(|(id, _)| *id).chain([shared.id()]).collect();
    // While the record is not needed, its heartbeats are answered without the store.
    if let Some(record) = super::third_vote::record_of(view)
        && !shared.record.is_usable()
    {
        reachable.remove(&MemberId::of(record.storage));
    }
    reachable
}

fn situation(shared: &ClusterState, view: &View) -> Situation {
    let own = shared.id();
    let last_log = view.last_log_index.unwrap_or(0);
    let matched = view.replication.iter().flatten();
    let matched = matched.map(|(id, matched)| (*id, matched.map_or(0, |id| id.index)));
    let conditions = shared.conditions();
    Situation {
        own,
        cluster: shared.store.cluster(),
        membership: view.membership_config.membership().clone(),
        last_log,
        matched: matched.chain([(own, last_log)]).collect(),
        reachable: reachable(shared, view),
        conditions: conditions.into_iter().map(|(id, (condition, _))| (id, condition)).collect(),
        first_body: shared.reader().complete_from(),
        holds: None,
        adds_record: shared.record_address.get().is_some(),
    }
}

/// Requests a member's count of accepted transactions. Returns `None` if the member is down.
///
/// The request is sent even if the member looks unreachable, because the member may only be reopening its
/// store. During a reopen it sends no status reports, but it still replies to this request.
async fn accepted(shared: &ClusterState, name: &str) -> Option<QueueLength> {
    let view = shared.view()?;
    let membership = view.membership_config.membership();
    // Of two disks under one name, an operator means the lost one.
    let named = membership.nodes().filter(|(_, member)| member.name == name);
    let reachable = reachable(shared, &view);
    let (id, member) = named.min_by_key(|(id, _)| reachable.contains(id))?;
    if *id == shared.id() || member.is_record() {
        return None;
    }
    let within = shared.times.request_timeout.min(Duration::from_secs(1));
    Some(match shared.ask(member, &question::accepted().within(within)).await {
        Ok(Some(count)) => QueueLength::Known(count),
        Ok(None) => QueueLength::Unknown("its queue cannot be read now".to_owned()),
        Err(error @ CallError::Denied(_)) => QueueLength::Unknown(error.to_string()),
        Err(error) if is_responsive(shared, &shared.view()?, *id) => QueueLength::Unknown(error.to_string()),
        Err(_) => return None,
    })
}

/// Returns whether a member recently sent a status report or acknowledged a heartbeat.
fn is_responsive(shared: &ClusterState, view: &View, id: MemberId) -> bool {
    let report = shared.conditions().get(&id).map(|(_, age)| *age);
    report.is_some_and(|age| age < shared.times.election_max * 2) || reachable(shared, view).contains(&id)
}

/// Error message for a change that fails because this node is losing leadership.
const DEPOSED: &str = "this node just lost leadership and no new leader is known: repeat the command, it changes \
                       nothing twice";

/// Converts an openraft error. The match has no wildcard, so every variant is handled explicitly.
fn change_error(
    shared: &ClusterState,
    error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
) -> ChangeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => match shared.hint() {
            Some(hint) if hint.id == shared.id() => ChangeError::Unconfirmed(DEPOSED.to_owned()),
            hint => ChangeError::NotLeader(hint),
        },
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::UncommittedLeaderLog(_),
        )) => ChangeError::InProgress,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            ChangeError::Refused(error.to_string())
        }
        RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => ChangeError::InProgress,
        RaftError::APIError(error @ ClientWriteError::LogEntryDiscarded(_)) => {
            ChangeError::Unconfirmed(error.to_string())
        }
        RaftError::Fatal(fatal) => ChangeError::Unconfirmed(fatal.to_string()),
    }
}

/// Converts a failed change into the reply to a join request.
pub(crate) fn join_refusal(error: ChangeError) -> JoinRefusal {
    match error {
        ChangeError::NotLeader(hint) => JoinRefusal::NotLeader(hint),
        ChangeError::InProgress
        | ChangeError::Unconfirmed(_)
        | ChangeError::Version { .. }
        | ChangeError::NotFinalized => JoinRefusal::Later(error.to_string()),
        ChangeError::Refused(reason) => JoinRefusal::Refused(reason),
    }
}

/// Returns whether the membership is a joint configuration, which means that the second step of a change is
/// pending.
pub(crate) fn is_joint(view: &View) -> bool {
    view.membership_config.membership().get_joint_config().len() > 1
}

/// Returns whether the joint configuration replaces a voter other than this node. A replacement is the only
/// kind of change that removes one voter and adds another.
fn replaces_another(view: &View, own: MemberId) -> bool {
    let joint = view.membership_config.membership().get_joint_config();
    let (Some(before), Some(after)) = (joint.first(), joint.last()) else { return false };
    !before.is_subset(after) && !after.is_subset(before) && after.contains(&own)
}

/// Completes an interrupted membership change, after any running change has ended. If no change was
/// interrupted, updates this leader's own membership entry instead.
///
/// A change of voters has two steps: the cluster enters a joint configuration, then leaves it. The change is
/// interrupted if an earlier leader failed between the steps, or if this leader's lease expired before the
/// second step. The cluster then stays in the joint configuration, which blocks all other changes and all
/// hand-offs.
///
/// If the change was a replacement, the replaced voter leaves the cluster. Otherwise the joint configuration
/// does not show whether the change was a removal or a demotion. The outgoing voter then stays as a learner.
pub(crate) async fn finish(shared: Arc<ClusterState>) {
    let _lock = shared.changing.lock().await;
    let Ok((raft, view)) = leading(&shared) else { return };
    if !is_joint(&view) {
        return update_own_entry(&shared, &raft, &view).await;
    }
    info!("an earlier leader left a change of the membership unfinished: completing it");
    let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
    let unchanged =
        Precondition::LastMembershipLogId { last_membership_log_id: *view.membership_config.log_id() };
    // The change may be a repair, whose outgoing voter must be able to return with its accepted transactions (P3).
    let may_be_repair = shared.reader().roster().is_some_and(|roster| roster.repair_after.is_some());
    let retain = may_be_repair || !replaces_another(&view, shared.id());
    match raft.change_membership_if(nothing, retain, [unchanged]).await {
        Ok(written) => info!(version = written.log_id.index, "completed the change of the membership"),
        Err(error) => warn!(%error, "cannot complete the change of the membership yet: retrying"),
    }
}

/// Updates this leader's membership entry if its configured name or address has changed.
///
/// For example, a single node may have been started without an address. Other nodes can join it only after an
/// address has been added to its entry.
async fn update_own_entry(shared: &ClusterState, raft: &Openraft, view: &View) {
    let own = shared.own.clone();
    let id = shared.id();
    let known = view.membership_config.membership().get_node(&id);
    if !known.is_some_and(|known| known.storage == own.storage && *known != own) {
        return;
    }
    // A node that is temporarily started without an address keeps its recorded address.
    if own.address.is_empty() {
        return;
    }
    let taken = view.membership_config.membership().nodes();
    if taken.into_iter().any(|(other, member)| *other != id && member.name == own.name) {
        return warn!(
            name = own.name,
            "another member has this node's name: keeping the old one in the membership"
        );
    }
    info!(name = own.name, address = own.address, "updating this node's name and address in the membership");
    let nodes = ChangeMembers::SetNodes([(id, own)].into());
    let unchanged =
        Precondition::LastMembershipLogId { last_membership_log_id: *view.membership_config.log_id() };
    if let Err(error) = raft.change_membership_if(nodes, true, [unchanged]).await {
        warn!(%error, "cannot update this node's name and address in the membership yet");
    }
}
