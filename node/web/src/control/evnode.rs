//! `evnode.admin.v1.ControlService`, expressed in Baton's commands.

use baton_messages::control::Options;
use baton_messages::status::NodeStatus;
use baton_messages::wire::control::Nothing;
use baton_messages::wire::control::evnode::{
    CompleteHandoffRequest, CompleteHandoffResponse, HealthResponse, LeadershipTerm, PrepareHandoffRequest,
    PrepareHandoffResponse, StartSequencerRequest, StartSequencerResponse, StatusResponse,
    StopSequencerRequest, StopSequencerResponse, UnsafeHead,
};
use connectrpc::ConnectError;

use super::dispatch::{Exchange, Method, Reply, bad_request, method_table, non_empty, refused, unexpected};
use crate::admin::protocol::{Answer, Command, Head};
use crate::admin::queue::Hex;
use crate::admin::status::{SILENT_MS, Status, behind, lost_quorum, status};

pub(super) const METHODS: &[Method] = method_table! {
    "StartSequencer" => start_sequencer,
    "StopSequencer" => stop_sequencer,
    "PrepareHandoff" => prepare_handoff,
    "CompleteHandoff" => complete_handoff,
    "Health" => health,
    "Status" => sequencer_status,
};

async fn start_sequencer(exchange: Exchange) -> Reply {
    let StartSequencerRequest { reason, requester, term, idempotency_key, .. } = exchange.request()?;
    let command = Command::Start { on: exchange.api.service.node.clone() };
    let options = Options { term, idempotency_key, reason, requester, ..Options::default() };
    let (term, head) = activate(&exchange, command, options).await?;
    exchange.reply(&StartSequencerResponse { activated: true, term: Some(term), r#unsafe: Some(head) })
}

async fn stop_sequencer(exchange: Exchange) -> Reply {
    let StopSequencerRequest { force, reason, requester, term, idempotency_key, .. } = exchange.request()?;
    let command = Command::Pause { reason: reason.clone() };
    exchange.run(command, Options { term, idempotency_key, reason, requester, force, forward: true }).await?;
    exchange.reply(&StopSequencerResponse { stopped: true })
}

async fn prepare_handoff(exchange: Exchange) -> Reply {
    let PrepareHandoffRequest { target_id, reason, requester, term, .. } = exchange.request()?;
    let command = Command::PrepareHandOff { to: non_empty(target_id) };
    match exchange.run(command, Options { term, reason, requester, ..Options::default() }).await? {
        Answer::HandOffPrepared(prepared) => exchange.reply(&PrepareHandoffResponse {
            handoff_ticket: prepared.ticket.0.into(),
            term: Some(LeadershipTerm { term: prepared.term, leader_id: prepared.leader }),
            r#unsafe: Some(unsafe_head(prepared.head)),
            target_id: prepared.to,
        }),
        other => Err(unexpected(&other)),
    }
}

async fn complete_handoff(exchange: Exchange) -> Reply {
    let CompleteHandoffRequest { handoff_ticket, requester, idempotency_key } = exchange.request()?;
    if handoff_ticket.is_empty() {
        return Err(bad_request("handoff_ticket is missing: PrepareHandoff returns one"));
    }
    let command = Command::CompleteHandOff { ticket: Hex(handoff_ticket.into()) };
    let options = Options { idempotency_key, requester, ..Options::default() };
    let (term, head) = activate(&exchange, command, options).await?;
    exchange.reply(&CompleteHandoffResponse { activated: true, term: Some(term), r#unsafe: Some(head) })
}

/// Runs a hand-off or a resume. Returns the resulting leader, and this member's current head.
async fn activate(
    exchange: &Exchange,
    command: Command,
    options: Options,
) -> Result<(LeadershipTerm, UnsafeHead), ConnectError> {
    let answer = exchange.run(command, options).await?;
    // The command has succeeded, so a missing status must not turn it into an error.
    let (node, view) = observe(exchange).await.unwrap_or_default();
    let term = match answer {
        Answer::HandedOff { to, term } => LeadershipTerm { term, leader_id: to },
        _ => leadership(&view),
    };
    Ok((term, unsafe_head(node.tip.into())))
}

async fn health(exchange: Exchange) -> Reply {
    let Nothing {} = exchange.request()?;
    let (node, view) = observe(&exchange).await?;
    let problem = problem(&node, &view);
    let peers = view.members.iter().filter(|line| Some(&line.id) != view.member_id.as_ref());
    let peers = peers.filter(|line| line.told_ms_ago.is_some_and(|age| age <= SILENT_MS));
    let UnsafeHead { block_height, block_hash, .. } = unsafe_head(node.tip.into());
    exchange.reply(&HealthResponse {
        healthy: problem.is_none(),
        block_height,
        block_hash,
        peer_count: peers.count() as u64,
        da_height: node.da.da_height.0,
        last_err: problem.or(view.da.trouble).unwrap_or_default(),
    })
}

async fn sequencer_status(exchange: Exchange) -> Reply {
    let Nothing {} = exchange.request()?;
    let (node, view) = observe(&exchange).await?;
    let term = leadership(&view);
    let has_grant = node.supervisor.as_ref().is_some_and(|supervisor| supervisor.grant.is_some());
    let leads = term.leader_id == view.node;
    exchange.reply(&StatusResponse {
        sequencer_active: has_grant && view.paused.is_none() && view.pause.is_none(),
        build_version: exchange.api.config.version.clone(),
        leader_hint: term.leader_id.clone(),
        // A follower's reason for not producing is no error.
        last_err: problem(&node, &view)
            .or(view.pause.filter(|_| leads))
            .or(view.da.trouble)
            .unwrap_or_default(),
        term: Some(term),
    })
}

/// Returns this member's status, which every role may read.
async fn observe(exchange: &Exchange) -> Result<(NodeStatus, Status), ConnectError> {
    let service = &exchange.api.service;
    let node = service.node_status().await.map_err(refused)?;
    let view = status(&service.node, &node);
    Ok((node, view))
}

fn problem(node: &NodeStatus, view: &Status) -> Option<String> {
    let no_quorum =
        || lost_quorum(node).map(|voters| format!("no majority of the {voters} voters is connected"));
    node.store_trouble.clone().or_else(no_quorum).or_else(|| behind(view).map(|behind| behind.to_string()))
}

fn leadership(view: &Status) -> LeadershipTerm {
    let leader_id = view.leader.as_ref().map(|leader| leader.name.clone()).unwrap_or_default();
    LeadershipTerm { term: view.term.unwrap_or_default(), leader_id }
}

fn unsafe_head(head: Head) -> UnsafeHead {
    let timestamp = i64::try_from(head.time).unwrap_or(i64::MAX);
    UnsafeHead { block_height: head.height, block_hash: head.hash.0.into(), timestamp }
}
