//! State shared between the Raft actor and the handlers of requests from other members.
//!
//! The handlers use this state directly, so that requests do not pass through the actor's mailbox.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::Recipient;
use baton_messages::cluster::{ClusterView, Condition, DiskSpace, LeaderHint, MemberView, Upgrade};
use baton_messages::command::PREVIOUS_VERSION;
use baton_messages::settings::ClusterSettings;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::tips::CheckResume;
use baton_messages::types::{LogIndex, Member, MemberId, Term};
use baton_ports::health;
use baton_storage::raft_types::{LogId, Membership, TypeConfig};
use baton_storage::{LogIdRecord, Reader, StateMachine, Store};
use openraft::async_runtime::WatchReceiver;
use openraft::{RaftMetrics, ServerState};
use tokio::time::Instant;
use uuid::Uuid;

use super::admit::{Denial, LocalState, MemberStatus};
use super::awaited::Awaited;
use super::disk_rollback::{Rollback, RollbackDetector};
use super::head_parts::{Assembly, HeadPart, PartError};
use super::links::Links;
use super::metrics::Metrics;
use super::outdated::Outdated;
use super::pledge::Pledges;
use super::record::link::RecordLink;
use super::stale_logs::StaleLogs;
use super::transport::Transport;
use super::wire;

pub(crate) type Openraft = openraft::Raft<TypeConfig, StateMachine>;

/// This node's knowledge of the cluster, and its connection to the other members.
pub(crate) struct ClusterState {
    pub(crate) own: Member,
    /// This member's values of the settings that the log records. Unset on a witness.
    pub(crate) cluster_settings: OnceLock<Arc<ClusterSettings>>,
    /// The configured address of the vote record.
    pub(crate) record_address: OnceLock<String>,
    pub(crate) record: Arc<RecordLink>,
    pub(crate) store: Store,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) metrics: Metrics,
    /// The member names of the cluster that this node wants to form.
    pub(crate) forming: Vec<String>,
    /// Serialises membership changes.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Serialises the entries that pause or resume production.
    pub(crate) pausing: tokio::sync::Mutex<()>,
    pub(crate) check_resume: OnceLock<Recipient<CheckResume>>,
    pub(crate) times: Times,
    /// Detects members whose disk was rolled back.
    pub(crate) rollbacks: Arc<RollbackDetector>,
    /// New addresses of members that have moved.
    pub(crate) moved: Arc<Moved>,
    pub(crate) outdated: Arc<Outdated>,
    /// This node's support for a candidate.
    pub(crate) pledges: Arc<Pledges>,
    pub(crate) stale_logs: StaleLogs,
    pub(crate) awaited: Awaited,
    pub(crate) links: Arc<Mutex<Links>>,
    state: Mutex<State>,
}

/// Timeouts for requests between members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    /// Interval between heartbeats.
    pub heartbeat: Duration,
    /// Maximum election timeout.
    pub election_max: Duration,
    /// Timeout for a request in `Class::Bulk`.
    pub request_timeout: Duration,
}

impl Times {
    /// Returns the time without a message after which a member is silent.
    pub(crate) fn silent_after(self) -> Duration {
        health::silent_after(self.election_max)
    }
}

/// The state of the link from a leader that sends beacons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LeaderLink {
    #[default]
    Unobserved,
    Live(MemberId),
    /// No data has arrived for the silence limit.
    Silent(MemberId),
}

#[derive(Default)]
struct State {
    raft: Option<Openraft>,
    /// The latest status report of each member, including this node.
    conditions: BTreeMap<MemberId, (Condition, Instant)>,
    /// The peer-to-peer address that each other member announced.
    peers: BTreeMap<MemberId, String>,
    /// The last leader that contacted this node, and the time of that contact.
    led_by: Option<(MemberId, Instant)>,
    /// The DA problem in the latest DA report, with the report's sender and this node's term at its arrival.
    da_error: Option<(MemberId, u64, String)>,
    /// Members whose process ended. An entry is removed when the member contacts this node as leader.
    gone: BTreeSet<MemberId>,
    leader_link: LeaderLink,
    /// The member that was the leader when this node stopped. Waiting clients are redirected to that member.
    last_leader: Option<LeaderHint>,
    /// The reason why this node has no membership yet.
    waiting: Option<String>,
    /// The name of a member that denies this node's membership.
    removed_by: Option<String>,
    /// The term and the designated successor of the last hand-off.
    handed_over: Option<(Term, MemberId)>,
    /// The Raft snapshot that is arriving in parts.
    head: Assembly,
    upgrade: Option<Upgrade>,
}

/// New addresses that members have announced, but that are not in the membership yet.
///
/// Committing an address change may require the moved member's acknowledgement. That member must therefore be
/// reachable at its new address before the change is committed. A moved member repeats its announcement
/// periodically. If the announcements stop, the address in the membership applies again.
#[derive(Debug, Default)]
pub(crate) struct Moved(Mutex<BTreeMap<MemberId, MovedTo>>);

#[derive(Debug)]
struct MovedTo {
    before: String,
    now: String,
    announced_at: Instant,
}

/// Time for which an announced address stays valid.
const ANNOUNCEMENT_TTL: Duration = Duration::from_secs(10);

impl Moved {
    fn places(&self) -> MutexGuard<'_, BTreeMap<MemberId, MovedTo>> {
        self.0.lock()
    }

    /// Records the address that a member announced.
    pub(crate) fn note(&self, known: &Member, now: &str) {
        let id = MemberId::of(known.storage);
        if known.address == now {
            self.places().remove(&id);
        } else {
            let place =
                MovedTo { before: known.address.clone(), now: now.to_owned(), announced_at: Instant::now() };
            self.places().insert(id, place);
        }
    }

    /// Returns the member with its announced address, if a valid announcement exists.
    pub(crate) fn find(&self, mut member: Member) -> Member {
        if let Some(place) = self.places().get(&MemberId::of(member.storage))
            && place.before == member.address
            && place.announced_at.elapsed() < ANNOUNCEMENT_TTL
        {
            member.address.clone_from(&place.now);
        }
        member
    }
}

baton_ports::debug_with!(ClusterState { own });

/// A point-in-time copy of openraft's state.
pub(crate) type View = RaftMetrics<TypeConfig>;

pub(crate) fn record(id: Option<LogId>) -> Option<LogIdRecord> {
    id.map(Into::into)
}

impl ClusterState {
    pub(crate) fn new(
        own: Member,
        store: Store,
        transport: Arc<dyn Transport>,
        metrics: Metrics,
        forming: Vec<String>,
        times: Times,
        record: RecordLink,
    ) -> Self {
        Self {
            own,
            cluster_settings: OnceLock::new(),
            record_address: OnceLock::new(),
            record: Arc::new(record),
            store,
            transport,
            metrics,
            forming,
            pausing: tokio::sync::Mutex::default(),
            check_resume: OnceLock::new(),
            changing: tokio::sync::Mutex::default(),
            times,
            rollbacks: Arc::default(),
            moved: Arc::default(),
            outdated: Arc::default(),
            stale_logs: StaleLogs::default(),
            awaited: Awaited::default(),
            pledges: Arc::new(Pledges::new(times.election_max, times.heartbeat)),
            links: Arc::new(Mutex::new(Links::new(times.silent_after()))),
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn links(&self) -> MutexGuard<'_, Links> {
        self.links.lock()
    }

    pub(crate) fn id(&self) -> MemberId {
        MemberId::of(self.own.storage)
    }

    pub(crate) fn reader(&self) -> Reader {
        self.store.reader()
    }

    pub(crate) fn set_raft(&self, raft: Option<Openraft>) {
        self.state().raft = raft;
    }

    pub(crate) fn raft(&self) -> Result<Openraft, Denial> {
        self.state().raft.clone().ok_or(Denial::Stopped)
    }

    /// Returns openraft's current state, or `None` while no instance is running.
    pub(crate) fn view(&self) -> Option<View> {
        let raft = self.state().raft.clone()?;
        let view = raft.metrics().borrow_watched().clone();
        Some(view)
    }

    /// Releases the openraft instance at shutdown, and remembers the leader for redirecting clients.
    pub(crate) fn stop(&self) {
        let last_leader = self.hint().filter(|leader| leader.id != self.id());
        let mut state = self.state();
        state.last_leader = last_leader;
        state.raft = None;
    }

    pub(crate) fn set_upgrade(&self, upgrade: Option<Upgrade>) {
        self.state().upgrade = upgrade;
    }

    pub(crate) fn set_waiting(&self, waiting: Option<String>) {
        self.state().waiting = waiting;
    }

    pub(crate) fn waiting(&self) -> Option<String> {
        self.state().waiting.clone()
    }

    pub(crate) fn set_removed_by(&self, member: Option<&str>) {
        self.state().removed_by = member.map(str::to_owned);
    }

    /// Describes this node's removal from the cluster, if another member has reported it.
    pub(crate) fn removal(&self) -> Option<String> {
        let by = self.state().removed_by.clone()?;
        Some(format!(
            "this node was removed from the cluster, according to {by}: stop it, or add it again with `baton cluster add`"
        ))
    }

    /// Records contact with a leader.
    pub(crate) fn led_by(&self, leader: MemberId) {
        let mut state = self.state();
        state.led_by = Some((leader, Instant::now()));
        state.gone.remove(&leader);
        if state.leader_link == LeaderLink::Silent(leader) {
            state.leader_link = LeaderLink::Live(leader);
        }
    }

    /// Records that a node's process ended. Non-members are ignored.
    pub(crate) fn gone(&self, node: MemberId) {
        if self.view().is_some_and(|view| view.membership_config.membership().get_node(&node).is_some()) {
            self.state().gone.insert(node);
        }
    }

    /// Returns whether a member's process ended or it became silent, and it has not contacted this node as leader since.
    pub(crate) fn is_gone(&self, member: MemberId) -> bool {
        let state = self.state();
        state.gone.contains(&member) || state.leader_link == LeaderLink::Silent(member)
    }

    /// Records the state of the leader's link, and returns whether it has changed.
    pub(crate) fn set_leader_link(&self, link: LeaderLink) -> bool {
        std::mem::replace(&mut self.state().leader_link, link) != link
    }

    /// Returns whether this node observes a leader's link, and has no sign of that leader's loss.
    pub(crate) fn has_live_link(&self, leader: MemberId) -> bool {
        let state = self.state();
        state.leader_link == LeaderLink::Live(leader) && !state.gone.contains(&leader)
    }

    /// Returns the last leader that contacted this node, and the time of that contact.
    pub(crate) fn last_leader_contact(&self) -> Option<(MemberId, Instant)> {
        self.state().led_by
    }

    /// Returns whether a member recently contacted this node as leader.
    pub(crate) fn is_active_leader(&self, id: MemberId) -> bool {
        let led_by = self.state().led_by;
        led_by.is_some_and(|(leader, at)| leader == id && at.elapsed() < self.times.election_max)
    }

    /// Records that the leader chose `to` as its successor for `term`.
    pub(crate) fn hands_over(&self, term: Term, to: MemberId) {
        self.state().handed_over = Some((term, to));
    }

    /// Returns whether a term began with a hand-off.
    pub(crate) fn was_handed_over(&self, term: Term, leader: Option<MemberId>) -> bool {
        let handed_over = self.state().handed_over;
        handed_over.is_some_and(|(began, to)| began == term && leader.is_none_or(|leader| leader == to))
    }

    /// Stores a member's status report.
    pub(crate) fn record_status(&self, condition: Condition) {
        self.state().conditions.insert(condition.member, (condition, Instant::now()));
    }

    /// Returns the age of a member's latest status report.
    pub(crate) fn report_age(&self, member: MemberId) -> Option<Duration> {
        self.state().conditions.get(&member).map(|(_, at)| at.elapsed())
    }

    /// Returns a member's latest status report, unless it is older than `max_age`.
    pub(crate) fn recent_report(&self, member: MemberId, max_age: Duration) -> Option<Condition> {
        let state = self.state();
        let (report, at) = state.conditions.get(&member)?;
        (at.elapsed() <= max_age).then(|| report.clone())
    }

    /// Returns whether a member has reported that it leads without the support of a majority.
    pub(crate) fn is_silent_leader(&self, member: MemberId) -> bool {
        self.state().conditions.get(&member).is_some_and(|(report, _)| report.silent)
    }

    /// Returns the boot counter in a member's latest status report.
    pub(crate) fn reported_boot(&self, member: MemberId) -> Option<u64> {
        self.state().conditions.get(&member).map(|(report, _)| report.boot)
    }

    /// Returns whether this node has reported that it is shutting down.
    pub(crate) fn is_closing(&self) -> bool {
        self.is_stopping(self.id())
    }

    /// Returns whether a member has reported that it is shutting down.
    pub(crate) fn is_stopping(&self, member: MemberId) -> bool {
        self.state().conditions.get(&member).is_some_and(|(report, _)| report.closing)
    }

    /// Returns whether a member has reported that it holds a grant.
    pub(crate) fn is_producing(&self, member: MemberId) -> bool {
        self.state().conditions.get(&member).is_some_and(|(report, _)| report.producing)
    }

    /// Returns the DA problem that the current leader has reported in its term.
    pub(crate) fn da_error(&self, view: &View) -> Option<String> {
        let (by, term, error) = self.state().da_error.clone()?;
        (self.live_leader(view) == Some(by) && term == view.current_term).then_some(error)
    }

    /// Stores the DA problem that a member reports, if that member is the leader.
    pub(crate) fn set_da_error(&self, by: MemberId, error: Option<String>) {
        if let Some(view) = self.view().filter(|view| view.current_leader == Some(by)) {
            self.state().da_error = error.map(|error| (by, view.current_term, error));
        }
    }

    /// Stores a member's peer-to-peer address.
    pub(crate) fn set_peer_address(&self, member: MemberId, address: String) {
        self.state().peers.insert(member, address);
    }

    /// Returns the peer-to-peer addresses that members have announced.
    pub(crate) fn peers(&self) -> BTreeMap<MemberId, String> {
        self.state().peers.clone()
    }

    /// Checks a member's status report for a disk rollback.
    pub(crate) fn check_rollback(&self, condition: &Condition, view: Option<&View>) -> Result<(), Rollback> {
        let end = LogIdRecord { term: condition.last_log_term.0, index: condition.last_log.0 };
        let end = (condition.last_log_term > Term(0)).then_some(end);
        let committed = view.and_then(|view| record(view.local_committed));
        self.rollbacks.on_status(condition.member, condition.boot, condition.term.0, end, committed)
    }

    /// Returns the member name for a storage UUID. Uses the applied membership while Raft is stopped.
    ///
    /// Returns `None` for a membership entry without an address, because the name in such an entry may be
    /// outdated. The entry dates from when the member was a standalone node, and the operator may have
    /// renamed that node when forming the cluster. A joining node receives the old entry before the new one.
    /// The joining node must not refuse the member because of the old name.
    pub(crate) fn name_of(&self, storage: Uuid) -> Option<String> {
        let id = MemberId::of(storage);
        let member = match self.view() {
            Some(view) => view.membership_config.membership().get_node(&id).cloned(),
            None => self.reader().member(id),
        };
        member.filter(|member| !member.address.is_empty()).map(|member| member.name)
    }

    /// Adds a part of a Raft snapshot. Returns the snapshot once it is complete.
    pub(crate) fn add_head_part(&self, part: &HeadPart) -> Result<Option<bytes::Bytes>, PartError> {
        self.state().head.add(part)
    }

    /// Returns whether any member reports low disk space.
    pub(crate) fn any_disk_is_full(&self) -> bool {
        self.state().conditions.values().any(|(report, _)| report.space == DiskSpace::Low)
    }

    /// Returns each member's latest status report and its age.
    pub(crate) fn conditions(&self) -> BTreeMap<MemberId, (Condition, Duration)> {
        let state = self.state();
        let aged = |(id, (condition, at)): (&MemberId, &(Condition, Instant))| {
            (*id, (condition.clone(), at.elapsed()))
        };
        state.conditions.iter().map(aged).collect()
    }

    /// Discards the state of former members.
    pub(crate) fn forget_strangers(&self, membership: &Membership) {
        let own = self.id();
        self.state().conditions.retain(|id, _| *id == own || membership.get_node(id).is_some());
        self.state().peers.retain(|id, _| membership.get_node(id).is_some());
        self.state().gone.retain(|id| membership.get_node(id).is_some());
        self.rollbacks.retain(|id| membership.get_node(&id).is_some());
        self.outdated.retain(|id| membership.get_node(&id).is_some());
    }

    /// Returns the local state that `admit` needs to check a request, and the `View` from which that state
    /// was derived.
    pub(crate) fn here(&self) -> (LocalState, Option<View>) {
        let view = self.view();
        let initialised = view.as_ref().is_some_and(is_initialised);
        let membership = view.as_ref().and_then(|view| record(*view.membership_config.log_id()));
        let leads = view.as_ref().is_some_and(|view| view.state == ServerState::Leader);
        (LocalState { cluster: self.store.cluster(), initialised, membership, leads }, view)
    }

    /// Returns a node's status in the membership.
    pub(crate) fn member_status(view: Option<&View>, id: MemberId) -> MemberStatus {
        let Some(view) = view else { return MemberStatus::Stranger };
        let membership = view.membership_config.membership();
        if membership.voter_ids().any(|voter| voter == id) {
            MemberStatus::Voter
        } else if membership.get_node(&id).is_some() {
            MemberStatus::Learner
        } else {
            MemberStatus::Stranger
        }
    }

    /// Returns whether this node's configured address differs from the address in its membership entry.
    /// Returns `false` if no address is configured, because a node may be started temporarily without one.
    pub(crate) fn has_moved(&self, view: &View) -> bool {
        let known = view.membership_config.membership().get_node(&self.id());
        let address = &self.own.address;
        !address.is_empty() && known.is_some_and(|known| known.address != *address)
    }

    /// Returns the other members in the order of their ids, without the vote record.
    pub(crate) fn others(&self) -> Vec<Member> {
        let Some(view) = self.view() else { return vec![] };
        let members = view.membership_config.membership().nodes().map(|(_, member)| member);
        members.filter(|member| member.storage != self.own.storage && !member.is_record()).cloned().collect()
    }

    /// Returns the addresses of the other members, the leader's first.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let leader = self.view().and_then(|view| view.current_leader);
        let mut others = self.others();
        others.sort_by_key(|member| (leader != Some(MemberId::of(member.storage)), member.address.clone()));
        others.into_iter().map(|member| member.address).collect()
    }

    /// Returns the current leader, if known.
    pub(crate) fn leader(&self) -> Option<(Member, LeaderHint)> {
        let view = self.view()?;
        let id = view.current_leader?;
        let member = view.membership_config.membership().get_node(&id)?.clone();
        let state = self.state();
        let condition = state.conditions.get(&id).map(|(condition, _)| condition);
        let hint = LeaderHint {
            id,
            name: member.name.clone(),
            address: member.address.clone(),
            rpc: condition.map_or_else(String::new, |condition| condition.rpc.clone()),
            intake: condition.map_or_else(String::new, |condition| condition.intake.clone()),
            term: Term(view.current_term),
        };
        Some((member, hint))
    }

    pub(crate) fn hint(&self) -> Option<LeaderHint> {
        self.leader().map(|(_, hint)| hint)
    }

    /// Returns this node's reply to `Request::Identify`.
    pub(crate) fn identity(&self, here: &LocalState) -> wire::Identity {
        wire::Identity {
            member: self.own.clone(),
            cluster: here.cluster,
            initialised: here.initialised,
            leader: self.hint(),
            forming: self.forming.clone(),
        }
    }

    /// Returns this node's view of the cluster.
    pub(crate) fn cluster_view(&self) -> ClusterView {
        let cluster = self.store.cluster();
        let command_version = self.reader().command_version();
        // The membership of a removed node is outdated, and its members would all look silent.
        let removal = self.removal();
        let view = if removal.is_none() { self.view() } else { None };
        let waits_for = removal.or_else(|| self.waiting());
        let Some(view) = view else {
            let leader = self.state().last_leader.clone();
            return ClusterView { cluster, command_version, waits_for, leader, ..ClusterView::default() };
        };
        let conditions = self.conditions();
        let membership = view.membership_config.membership();
        let leads = view.state == ServerState::Leader;
        let own = self.id();
        let matched = |id: &MemberId| {
            let last = view.last_log_index.unwrap_or(0);
            let known = view.replication.as_ref().and_then(|all| all.get(id));
            match (leads, *id == own) {
                (true, true) => Some(LogIndex(last)),
                (true, false) => Some(LogIndex(known.and_then(|id| *id).map_or(0, |id| id.index))),
                (false, _) => None,
            }
        };
        let members = membership.nodes().map(|(id, member)| {
            let report = conditions.get(id);
            MemberView {
                id: *id,
                member: member.clone(),
                voter: membership.voter_ids().any(|voter| voter == *id),
                condition: report.map(|(condition, _)| condition.clone()),
                told_ms_ago: report.map(|(_, age)| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
                matched: matched(id),
            }
        });
        // A follower is behind the record whenever its leader uses that, so only a member without one reports it.
        let refusal = || {
            let last =
                self.reader().last_log().map(|(term, index)| LogIdRecord { term: term.0, index: index.0 });
            let refusal = self.record.refusal(last)?;
            if self.live_leader(&view).is_none() { Some(refusal) } else { None }
        };
        // The last review may precede the activation.
        let upgrade = self.state().upgrade.clone().filter(|_| command_version <= PREVIOUS_VERSION);
        ClusterView {
            cluster,
            upgrade,
            version: version(&view),
            joint: membership.get_joint_config().len() > 1,
            leader: self.acknowledged_leader(&view).and_then(|id| self.hint().filter(|hint| hint.id == id)),
            command_version,
            members: members.collect(),
            waits_for,
            silent_after_ms: u64::try_from(self.silent_after().as_millis()).unwrap_or(u64::MAX),
            da_trouble: self.da_error(&view),
            record_trouble: self.record.error().or_else(refusal),
            record_asked: self.record.is_asked(),
        }
    }
}

/// Returns a placeholder for a node of which only the address is known.
pub(crate) fn unidentified(address: &str) -> Member {
    Member { address: address.to_owned(), ..Member::default() }
}

pub(crate) fn is_initialised(view: &View) -> bool {
    view.membership_config.membership().nodes().next().is_some()
}

/// Returns the config version, which is the log index of the effective membership.
pub(crate) fn version(view: &View) -> LogIndex {
    LogIndex(view.membership_config.log_id().map_or(0, |id| id.index))
}

/// Returns whether `granted` contains a majority of every active configuration.
pub(crate) fn is_quorum(membership: &Membership, granted: &[MemberId]) -> bool {
    let joint = membership.get_joint_config();
    !joint.is_empty()
        && joint.iter().all(|voters| {
            let count = voters.iter().filter(|voter| granted.contains(voter)).count();
            count * 2 > voters.len()
        })
}
