//! Serves requests from other members: decode, admit, execute, encode.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::cluster::{Condition, ConditionReceived, ForwardedTxs, MemberChange};
use baton_messages::p2p::MAX_ADDRESS;
use baton_messages::sequencer::CountAccepted;
use baton_messages::types::{Member, Term};
use baton_ports::transport::{Caller, Serve};
use baton_storage::raft_types::{LogId, TypeConfig};
use baton_storage::{Head, Snapshot, StoreError, VoteRecord};
use bytes::Bytes;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use serde::Serialize;
use tokio::time::Instant;
use tracing::{debug, info, warn};
use uuid::Uuid;

use super::requests::{pausing, read_index, relaying};
use super::{probing, roster, settings_record};
use crate::consensus::members::admit::{self, Denial, MemberStatus};
use crate::consensus::members::legacy;
use crate::consensus::members::services::{
    Services, app_calls, blocks, clocks, da_heads, da_networks, da_reads, da_trials, forwarding,
    fresh_evidence, hints, history, holdings, keys, reporting, roots, snapshots, step_times, timing, tips,
};
use crate::consensus::members::shared::{ClusterState, View, record};
use crate::consensus::members::validate::{self, Fault, Known};
use crate::consensus::members::wire::{
    self, Answer, Append, Call, JoinRefusal, RaftCall, Request, StatusReport,
};
use crate::consensus::raft::{change, succession};

/// Returns the transport's request handler.
///
/// The handler holds only a weak reference, because `ClusterState` owns the transport and the transport owns the
/// handler. With a reference cycle, a node that ends without `Shutdown` would never release its store.
pub(crate) fn serve(services: &Arc<Services>) -> Serve {
    let services = Arc::downgrade(services);
    Arc::new(move |caller, class, bytes| {
        let services = services.upgrade();
        Box::pin(async move {
            let services = services.ok_or_else(|| Denial::Stopped.to_string())?;
            let name = caller.name.clone();
            let request = legacy::request(&bytes).unwrap_or_else(|| wire::request(&bytes));
            let is_status = matches!(request, Ok(Request::Status(_)));
            if is_status || matches!(request, Ok(Request::Links)) {
                services.cluster.links().on_call(caller.id, Instant::now());
            }
            services.cluster.outdated.check_caller(&caller)?;
            let answered = async { answer(&services, &caller, request.map_err(malformed)?).await };
            let Refusal { denial, reason } = match answered.await {
                Ok(answer) => return Ok(wire::encode(&answer)),
                Err(refusal) => refusal,
            };
            if let Some(denial) = denial {
                services.cluster.metrics.deny(denial);
            }
            debug!(%name, class = class.name(), %reason, "denied a call");
            match denial {
                Some(denial) if is_status => Ok(wire::encode(&Answer::Denied { denial, reason })),
                _ => Err(reason),
            }
        })
    })
}

/// The reason why a request failed.
struct Refusal {
    denial: Option<Denial>,
    reason: String,
}

impl From<Denial> for Refusal {
    fn from(denial: Denial) -> Self {
        Self { denial: Some(denial), reason: denial.to_string() }
    }
}

impl From<Fatal<TypeConfig>> for Refusal {
    fn from(fatal: Fatal<TypeConfig>) -> Self {
        Self { denial: Some(Denial::Stopped), reason: fatal.to_string() }
    }
}

impl From<RaftError<TypeConfig>> for Refusal {
    fn from(error: RaftError<TypeConfig>) -> Self {
        error.unwrap_fatal().into()
    }
}

fn malformed(reason: impl std::fmt::Display) -> Refusal {
    Refusal { denial: Some(Denial::Malformed), reason: format!("{}: {reason}", Denial::Malformed) }
}

fn invalid(shared: &ClusterState, fault: Fault) -> Refusal {
    if matches!(fault, Fault::Contradiction { .. }) {
        shared.stale_logs.note_contradiction();
    }
    malformed(fault)
}

fn unreadable(error: StoreError) -> Refusal {
    Refusal { denial: Some(Denial::Stopped), reason: error.to_string() }
}

/// Returns the caller's name in the membership. An entry without an address has none, because it dates from when the
/// member was a standalone node, and the member may have been renamed since. See `ClusterState::name_of`.
fn recorded_name<'a>(view: Option<&'a View>, caller: &Caller) -> Option<&'a str> {
    let member = view?.membership_config.membership().get_node(&caller.id)?;
    (!member.address.is_empty()).then_some(member.name.as_str())
}

/// Wraps a reply that has no variant of its own.
fn encoded(reply: &impl Serialize) -> Answer {
    Answer::App(wire::encode(reply))
}

async fn answer(services: &Services, caller: &Caller, request: Request) -> Result<Answer, Refusal> {
    let shared = &services.cluster;
    let (here, view) = shared.here();
    let caller_status = ClusterState::member_status(view.as_ref(), caller.id);
    admit::admit(&here, caller.id, caller_status, &request)?;
    admit::admit_name(recorded_name(view.as_ref(), caller), &caller.name, &request)?;
    admit_disk(shared, caller, caller_status, &request, view.as_ref())?;
    if let Some(reason) = roster::refusal(shared, view.as_ref(), caller, &request) {
        shared.metrics.deny(Denial::Stranger);
        return match request {
            Request::Join { .. } => Ok(Answer::Join(Err(JoinRefusal::Refused(reason)))),
            _ => Err(Refusal { denial: None, reason }),
        };
    }
    shared.metrics.record_contact(&caller.name);
    match request {
        Request::Raft(call) => {
            let known = view.as_ref().map_or_else(Known::default, known);
            validate::call(&call.call, &known).map_err(|fault| invalid(shared, fault))?;
            admit_candidate(shared, caller, &call.call, view.as_ref())?;
            raft(shared, call, &known).await
        }
        // The sender treats an accepted status report as proof that it is still a member. While Raft is
        // stopped, this node cannot check the sender's membership, so it denies the report.
        Request::Status(_) if view.is_none() => Err(Denial::Stopped.into()),
        // A node without a membership accepts reports from any node. It does not store them, because the
        // number of non-members is unbounded.
        Request::Status(_) if caller_status == MemberStatus::Stranger => Ok(Answer::Taken),
        Request::Status(StatusReport(condition)) => {
            accept_status(services, condition);
            Ok(Answer::Taken)
        }
        Request::Forward { txs, checked } => {
            let batch = ForwardedTxs { from: caller.id, txs, checked };
            Ok(Answer::Forward(forwarding::answer(services, here.leads, batch).await))
        }
        Request::Admit(posts) => {
            let admitted = relaying::admit(services, posts).await;
            Ok(Answer::Admit(admitted.inspect(|entry| shared.awaited.note(caller.id, entry.index.0))))
        }
        Request::AdmitWithoutNotice(posts) => Ok(Answer::Admit(relaying::admit(services, posts).await)),
        Request::Fetch { from, hash, max_bytes, down_to } => {
            let read = blocks::answer(services, from, hash, max_bytes, down_to).await?;
            read.map(Answer::Fetch).map_err(unreadable)
        }
        Request::Peer { address } if address.len() > MAX_ADDRESS => {
            Err(malformed(format!("its address has {} bytes", address.len())))
        }
        Request::Peer { address } => {
            shared.set_peer_address(caller.id, address);
            Ok(Answer::Taken)
        }
        // A non-member's request gets this far only if this node has no membership. Reply without querying
        // the DA layer.
        Request::DaHead if caller_status == MemberStatus::Stranger => Ok(Answer::DaHead(None)),
        Request::DaHead => Ok(Answer::DaHead(da_heads::answer(services).await)),
        Request::Report(_) if caller_status == MemberStatus::Stranger => Ok(Answer::Taken),
        Request::Report(report) => {
            reporting::receive(services, caller.id, &report);
            Ok(Answer::Taken)
        }
        Request::App(request) => Ok(Answer::App(app_calls::answer(services.app.get(), request).await?)),
        Request::Control(request) => {
            Ok(Answer::Control(app_calls::answer(services.control.get(), request).await?))
        }
        Request::ReadIndex => Ok(read_index::answer(shared, caller.id).await?),
        Request::Timing { millis } => {
            Ok(Answer::Timing(timing::answer(services, Duration::from_millis(millis)).await))
        }
        Request::Hint(hint) => {
            hints::receive(services, caller.id, hint);
            Ok(Answer::Taken)
        }
        Request::Settings => Ok(Answer::Settings(services.settings.clone())),
        Request::ClusterSettings => Ok(Answer::ClusterSettings(settings_record::answer(shared))),
        // While Raft is stopped, this node does not know whether it has a membership. Deny the request, so
        // that the caller does not mistake this node for an empty one.
        Request::Identify if view.is_none() => Err(Denial::Stopped.into()),
        Request::Identify => Ok(Answer::Identity(shared.identity(&here))),
        Request::Join { member } => Ok(Answer::Join(join(shared, caller, member, here.leads).await)),
        Request::Pause { reason } => {
            info!(from = %caller.name, ?reason, "a member forwarded an operator's command to pause or resume production");
            Ok(Answer::Pause(pausing::record(shared, None, reason).await))
        }
        Request::Offers { from } => Ok(Answer::Offers(snapshots::offers(services, from).await?)),
        Request::Chunk { height, index, hash } => {
            Ok(Answer::Chunk(snapshots::chunk(services, height, index, hash).await?))
        }
        Request::History(wanted) => Ok(Answer::History(history::read(services, wanted).await)),
        Request::HistoryView => Ok(Answer::HistoryView(history::view(services).await)),
        Request::Keys => {
            let (keys, known) = keys::answer(services).await;
            Ok(Answer::Keys { keys, known })
        }
        Request::Accepted => {
            let count = services.links.accepted.send(CountAccepted).timeout(shared.times.request_timeout);
            Ok(Answer::Accepted(count.await.ok().flatten()))
        }
        Request::Clock => Ok(encoded(&clocks::answer(services))),
        Request::Tip(report) => {
            Ok(encoded(&tips::compare(services, &caller.name, caller_status, report).await?))
        }
        Request::DaNetwork => Ok(encoded(&da_networks::answer(services).await)),
        Request::DaReading => Ok(encoded(&da_reads::answer(services).await)),
        Request::DaTrial => Ok(encoded(&da_trials::answer(services).await)),
        Request::Holdings => Ok(encoded(&holdings::own(services))),
        Request::Rotations => Ok(encoded(&shared.reader().rotations().map_err(unreadable)?)),
        Request::Root(report) => Ok(encoded(&roots::answer(services, caller.id, report).await?)),
        Request::Links => Ok(encoded(&probing::answer(shared))),
        Request::Padded { padding, echoes } => Ok(Answer::App(if echoes { padding } else { Bytes::new() })),
        Request::Stall { is_confirmed } => {
            probing::on_stall(shared, caller.id, is_confirmed);
            Ok(Answer::Taken)
        }
        Request::LastBlock => {
            let tip = shared.reader().tip();
            Ok(encoded(&(tip.height, tip.hash)))
        }
        Request::StepTimes => Ok(encoded(&step_times::answer(services).await?)),
        Request::FreshEvidence(check) => Ok(encoded(&fresh_evidence::answer(services, check).await?)),
        Request::Evidence => Ok(encoded(&tips::evidence(services).await?)),
        Request::EvidenceAndTip => {
            let evidence = tips::evidence(services).await?;
            Ok(encoded(&(&evidence, evidence.voters_tip)))
        }
    }
}

/// Stores a member's checked status report, and passes it to the supervisor.
pub(super) fn accept_status(services: &Services, condition: Condition) {
    let shared = &services.cluster;
    shared.record_status(condition.clone());
    let leads = shared.is_active_leader(condition.member);
    // A dropped report is harmless, because the next one arrives within two heartbeat intervals.
    let received = ConditionReceived { condition, leads };
    let _ = services.links.roots.status.try_send(received.clone());
    if services.links.status.try_send(received).is_err() {
        shared.metrics.conditions_dropped.inc();
    }
}

/// Denies this node's vote if the tip verifier doubts a witness's log, or knows that this disk is outdated (ADR 55).
fn admit_candidate(
    shared: &ClusterState,
    caller: &Caller,
    call: &Call,
    view: Option<&View>,
) -> Result<(), Refusal> {
    let (Call::Vote(_) | Call::PreVote(_), Some(view)) = (call, view) else { return Ok(()) };
    let is_witness =
        view.membership_config.membership().get_node(&caller.id).is_some_and(|member| member.witness);
    match shared.stale_logs.objection(&caller.name, is_witness) {
        Some(reason) => Err(Refusal { denial: None, reason: reason.to_owned() }),
        None => Ok(()),
    }
}

/// Denies requests from a member whose disk was restored to an earlier state, until it has caught up.
fn admit_disk(
    shared: &ClusterState,
    caller: &Caller,
    caller_status: MemberStatus,
    request: &Request,
    view: Option<&View>,
) -> Result<(), Refusal> {
    let rollbacks = &shared.rollbacks;
    let boot = caller.boot;
    let judged = match request {
        // Non-members are not tracked, because their number is unbounded.
        Request::Status(_) if caller_status == MemberStatus::Stranger => Ok(()),
        Request::Status(StatusReport(condition)) => shared.check_rollback(condition, view),
        Request::Raft(RaftCall { call: Call::Vote(ballot) | Call::PreVote(ballot), .. }) => {
            rollbacks.on_vote(caller.id, boot, ballot.last)
        }
        Request::Raft(_)
        | Request::Forward { .. }
        | Request::Fetch { .. }
        | Request::ReadIndex
        | Request::Pause { .. }
        | Request::Control(_)
        | Request::Offers { .. }
        | Request::Chunk { .. }
        | Request::Admit(_)
        | Request::AdmitWithoutNotice(_)
        | Request::History(_)
        | Request::HistoryView
        | Request::Keys
        | Request::Accepted => rollbacks.check(caller.id, boot),
        Request::Identify
        | Request::Join { .. }
        | Request::Peer { .. }
        | Request::App(_)
        | Request::DaHead
        | Request::Timing { .. }
        | Request::Report(_)
        | Request::Hint(_)
        | Request::ClusterSettings
        | Request::Clock
        | Request::Tip(_)
        | Request::Evidence
        | Request::EvidenceAndTip
        | Request::FreshEvidence(_)
        | Request::DaNetwork
        | Request::DaReading
        | Request::DaTrial
        | Request::StepTimes
        | Request::Holdings
        | Request::Rotations
        | Request::Root(_)
        | Request::Links
        | Request::LastBlock
        | Request::Padded { .. }
        | Request::Stall { .. }
        | Request::Settings => Ok(()),
    };
    judged.map_err(|lost| {
        shared.metrics.found_reverted(&caller.name, &lost);
        Refusal { denial: Some(Denial::Reverted), reason: format!("{}: {lost}", Denial::Reverted) }
    })
}

/// Returns this node's term and last committed entry, against which Raft calls are validated.
fn known(view: &View) -> Known {
    Known { term: view.current_term, committed: record(view.local_committed) }
}

/// Records contact with a leader. Like openraft, this uses the time at which the call arrives. The time of
/// the reply would be too late, because the reply may wait for the disk.
fn record_leader_contact(shared: &ClusterState, vote: &VoteRecord, known: &Known) {
    if vote.term >= known.term {
        shared.led_by(vote.voted_for);
    }
}

async fn raft(shared: &ClusterState, call: RaftCall, known: &Known) -> Result<Answer, Refusal> {
    let raft = shared.raft()?;
    match call.call {
        Call::Vote(ballot) => {
            if ballot.transfer {
                shared.hands_over(Term(ballot.vote.term), ballot.vote.voted_for);
            }
            let mut request = VoteRequest::from(ballot);
            // If the leader has ended or is silent, treat the request as a leadership transfer. openraft then
            // votes without waiting for that leader's lease to expire.
            let is_released = |view: &View| {
                ballot.transfer || view.current_leader.is_some_and(|leader| shared.is_gone(leader))
            };
            request.leadership_transfer_from = shared.view().filter(is_released).map(|view| view.vote);
            Ok(raft.vote(request).await?.into())
        }
        Call::PreVote(ballot) => {
            let mut answer = raft.pre_vote(ballot.into()).await?;
            // An expired lease may only mean late heartbeats, so it does not justify an early election.
            let is_premature =
                ballot.transfer && shared.has_live_link(VoteRecord::from(answer.vote).voted_for);
            let is_valid =
                !is_premature && succession::grants(&ballot, &answer, |leader| shared.is_gone(leader));
            answer.vote_granted = shared.pledges.on_pre_vote(&ballot, is_valid);
            Ok(answer.into())
        }
        Call::Append(append) => {
            record_leader_contact(shared, &append.vote, known);
            let request = request_of(append)?;
            adopt(shared, call.cluster).await?;
            let answer = raft.append_entries(request).await?;
            Ok(Answer::Append(answer.into()))
        }
        Call::Snapshot { vote, head } => {
            record_leader_contact(shared, &vote, known);
            install(shared, call.cluster, vote, &head, known).await
        }
        Call::SnapshotPart { vote, part } => {
            record_leader_contact(shared, &vote, known);
            // A deposed leader learns of the newer term, and cannot disturb the current leader's transfer.
            if let Some(newer) =
                shared.store.log().vote().map(VoteRecord::from).filter(|own| own.term > vote.term)
            {
                return Ok(Answer::Snapshot(newer));
            }
            match shared
                .add_head_part(&part)
                .map_err(|error| Refusal { denial: None, reason: error.to_string() })?
            {
                Some(head) => install(shared, call.cluster, vote, &head, known).await,
                None => Ok(Answer::Taken),
            }
        }
        Call::Transfer { from, to, last } => {
            if to == shared.id() {
                shared.hands_over(Term(from.term + 1), to);
            }
            let request = TransferLeaderRequest::new(from.into(), to, last.map(Into::into));
            let taken = raft.handle_transfer_leader(request).await?;
            Ok(Answer::Transfer(taken.map_err(Into::into)))
        }
    }
}

/// Installs an encoded Raft snapshot.
async fn install(
    shared: &ClusterState,
    cluster: Uuid,
    vote: VoteRecord,
    head: &[u8],
    known: &Known,
) -> Result<Answer, Refusal> {
    let head = Head::decode(head).map_err(malformed)?;
    validate::snapshot(&vote, record(head.log_id()), known).map_err(|fault| invalid(shared, fault))?;
    shared.reader().check_head(&head).map_err(malformed)?;
    let meta = head.meta().map_err(malformed)?;
    adopt(shared, cluster).await?;
    // Skip a snapshot if the log already contains every entry that the snapshot covers. On installing
    // it, openraft would treat the snapshot's last entry as the end of the log. openraft's count of
    // written entries would then move backwards.
    let log = shared.store.log();
    if let Some(covered) = head.log_id()
        && log.vote().map(VoteRecord::from) == Some(vote)
        && log.holds(covered).map_err(unreadable)?
    {
        debug!(%covered, "ignoring a snapshot: the log has all entries that it covers");
        return Ok(Answer::Snapshot(vote));
    }
    // A snapshot hides the entries that would contradict this log. Only a later term's leader can have replaced them.
    let is_of_later_term = known.committed.is_some_and(|committed| committed.term < vote.term);
    if is_of_later_term && tips::has_other_block(shared, vote.voted_for).await {
        shared.stale_logs.note_contradiction();
        return Err(malformed("the snapshot continues another chain than this node's"));
    }
    let tip = head.tip();
    let covered = head.log_id();
    let snapshot = Snapshot { meta, snapshot: Box::new(head) };
    let answer = shared.raft()?.install_full_snapshot(vote.into(), snapshot).await?.vote.into();
    // A different vote in the reply means that this node is in a newer term and did not install the
    // snapshot.
    if answer == vote {
        confirm_snapshot(shared, covered).await?;
        info!(%tip, "installed a snapshot from the leader");
    }
    Ok(Answer::Snapshot(answer))
}

fn request_of(append: Append) -> Result<AppendEntriesRequest<TypeConfig>, Refusal> {
    append.try_into().map_err(|reason: String| malformed(reason))
}

/// Checks that a snapshot is durably installed, and updates the metrics.
///
/// On a slow disk, the leader may resend a snapshot while the first request is still installing it. openraft
/// then reports success for the second request at once. Without this check, the leader would wrongly consider
/// the snapshot durable (B13).
async fn confirm_snapshot(shared: &ClusterState, covered: Option<LogId>) -> Result<(), Refusal> {
    let Some(covered) = covered else { return Ok(()) };
    if !shared.store.rests_on(covered).await.map_err(unreadable)? {
        debug!(%covered, "an earlier request is still installing this snapshot");
        return Err(Denial::Busy.into());
    }
    shared.metrics.snapshot_index.set(i64::try_from(covered.index).unwrap_or(i64::MAX));
    shared.metrics.snapshots_installed.inc();
    Ok(())
}

/// Permanently binds an empty node to the cluster of the first leader that contacts it.
async fn adopt(shared: &ClusterState, cluster: Uuid) -> Result<(), Refusal> {
    if shared.store.cluster() == Some(cluster) {
        return Ok(());
    }
    let stopped = |error: baton_storage::ClusterError| Refusal {
        denial: Some(Denial::OtherCluster),
        reason: error.to_string(),
    };
    shared.store.join_cluster(cluster).await.map_err(stopped)?;
    info!(%cluster, "this node now belongs to a cluster");
    shared.transport.belongs_to(cluster);
    Ok(())
}

/// Serves a request to join as a learner. Adding a learner does not affect the quorum.
async fn join(
    shared: &Arc<ClusterState>,
    caller: &Caller,
    member: Member,
    leads: bool,
) -> Result<(), JoinRefusal> {
    if member.storage != caller.storage || member.name != caller.name {
        return Err(JoinRefusal::Refused("the request names another node than its sender".to_owned()));
    }
    if member.name.is_empty() || member.address.is_empty() {
        return Err(JoinRefusal::Refused("a member needs a name and an address".to_owned()));
    }
    if let Some(view) = shared.view()
        && let Some(known) = view.membership_config.membership().get_node(&caller.id)
    {
        shared.moved.note(known, &member.address);
    }
    if !leads {
        return Err(JoinRefusal::NotLeader(shared.hint()));
    }
    if roster::awaits_repair(shared, caller) {
        return Err(JoinRefusal::Refused(format!(
            "member {} exists with another storage: outside maintenance, the leader adds the new disk at that \
             member's address once the old one has been silent for `repair-after`",
            caller.name
        )));
    }
    let change = MemberChange::Add { name: member.name.clone(), address: member.address.clone() };
    let identity = wire::Identity { member, cluster: caller.cluster, ..wire::Identity::default() };
    match change::carry_out(shared, &change, None, false, Some(identity)).await {
        Ok(version) => {
            info!(name = %caller.name, storage = %caller.storage, version = version.0, "a node joined as a learner");
            Ok(())
        }
        Err(error) => {
            warn!(name = %caller.name, storage = %caller.storage, %error, "cannot add a node that requested to join");
            Err(change::join_refusal(error))
        }
    }
}
