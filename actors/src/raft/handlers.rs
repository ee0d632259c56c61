//! Handlers for the requests that the Raft actor receives from the supervisor, the sequencer, the syncer and
//! operators.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::{AsyncContext, Context, Handler, MessageResult, ResponseFuture, WrapFuture};
use baton_messages::cluster::{
    BroadcastCondition, Campaign, ChangeError, ChangeMembers, FetchBlocks, FetchError, FetchedBlock,
    ForwardError, ForwardTxs, GetCluster, Heartbeats, PlanChange, PlannedChange, StartElection,
};
use baton_messages::codec::MAX_BLOCK_BYTES;
use baton_messages::sequencer::Receipt;
use baton_messages::types::LogIndex;
use tracing::{debug, warn};

use super::{Raft, change};
use crate::members::shared::ClusterState;
use crate::members::transport::transfer_time;
use crate::members::transport::{CallError, Class};
use crate::members::wire::{Answer, Request};

impl Handler<BroadcastCondition> for Raft {
    type Result = ();

    fn handle(&mut self, message: BroadcastCondition, ctx: &mut Context<Self>) {
        self.broadcast_status(message.0, ctx);
    }
}

impl Handler<Campaign> for Raft {
    type Result = ();

    fn handle(&mut self, message: Campaign, _: &mut Context<Self>) {
        if self.may_campaign != message.allowed {
            debug!(allowed = message.allowed, "changed whether this node can start elections");
        }
        self.may_campaign = message.allowed;
        if let Some(raft) = &self.raft {
            raft.runtime_config().elect(message.allowed);
        }
    }
}

impl Handler<StartElection> for Raft {
    type Result = ();

    fn handle(&mut self, _: StartElection, ctx: &mut Context<Self>) {
        let Some(raft) = self.raft.clone() else { return };
        debug!("starting an election");
        let stood = async move {
            if let Err(fatal) = raft.trigger().elect(true).await {
                warn!(%fatal, "cannot start an election");
            }
        };
        ctx.spawn(stood.into_actor(self));
    }
}

impl Handler<Heartbeats> for Raft {
    type Result = ();

    fn handle(&mut self, message: Heartbeats, _: &mut Context<Self>) {
        if self.heartbeats != message.enabled {
            debug!(enabled = message.enabled, "switched heartbeats");
        }
        self.heartbeats = message.enabled;
        // Log entries reset the followers' election timers just as heartbeats do. `check_lease` therefore
        // pauses and resumes log entries together with heartbeats.
        self.check_lease();
        if let Some(raft) = &self.raft {
            raft.runtime_config().heartbeat(message.enabled);
        }
    }
}

impl Handler<GetCluster> for Raft {
    type Result = MessageResult<GetCluster>;

    fn handle(&mut self, _: GetCluster, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.shared.cluster_view())
    }
}

impl Handler<ChangeMembers> for Raft {
    type Result = ResponseFuture<Result<LogIndex, ChangeError>>;

    fn handle(&mut self, message: ChangeMembers, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        let ChangeMembers { change, version, force } = message;
        Box::pin(async move { change::carry_out(&shared, &change, version, force, None).await })
    }
}

impl Handler<PlanChange> for Raft {
    type Result = ResponseFuture<Result<PlannedChange, ChangeError>>;

    fn handle(&mut self, message: PlanChange, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { change::plan(&shared, &message.0).await })
    }
}

impl Handler<ForwardTxs> for Raft {
    type Result = ResponseFuture<Result<Vec<Receipt>, ForwardError>>;

    fn handle(&mut self, message: ForwardTxs, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { forward(&shared, message).await })
    }
}

async fn forward(shared: &ClusterState, message: ForwardTxs) -> Result<Vec<Receipt>, ForwardError> {
    let ForwardTxs { leader: meant, txs, checked } = message;
    let no_leader = |reason: String| Err(ForwardError::NoLeader(reason));
    let Some((leader, hint)) = shared.leader() else { return no_leader("no leader is known".to_owned()) };
    if hint.id == shared.id() {
        return no_leader("this node is the leader".to_owned());
    }
    // The sequencer addressed this batch to an earlier leader, so do not send it. The new leader has not
    // received the preceding batches, and this batch would overtake them (hazard B7).
    if hint.id != meant {
        return no_leader(format!("{} is the leader now", hint.name));
    }
    let count = txs.len() as u64;
    let request = Request::Forward { txs, checked };
    match shared.send_request(leader, Class::Bulk, &request, shared.times.request_timeout).await {
        Ok(Answer::Forward(taken)) => {
            if taken.is_ok() {
                shared.metrics.forwarded.inc_by(count);
            }
            taken
        }
        Ok(other) => no_leader(format!("{}: unexpected reply: {other:?}", hint.name)),
        Err(error @ CallError::TooLarge { .. }) => Err(ForwardError::Refused(error.to_string())),
        Err(error) => no_leader(format!("{}: {error}", hint.name)),
    }
}

impl Handler<FetchBlocks> for Raft {
    type Result = ResponseFuture<Result<Vec<FetchedBlock>, FetchError>>;

    fn handle(&mut self, message: FetchBlocks, _: &mut Context<Self>) -> Self::Result {
        let shared = self.shared.clone();
        Box::pin(async move { fetch(&shared, message).await })
    }
}

/// Requests the blocks from one member at a time. Members that reported having the block are tried first.
/// Followers are preferred, because the leader is busier.
async fn fetch(shared: &Arc<ClusterState>, message: FetchBlocks) -> Result<Vec<FetchedBlock>, FetchError> {
    let FetchBlocks { from, hash, max_bytes, down_to, attempt } = message;
    let max_bytes = max_bytes as u64;
    for member in shared.ranked(shared.others(), attempt, |it| (it.first_body..=it.tip).contains(&from)) {
        let name = member.name.clone();
        let request = Request::Fetch { from, hash, max_bytes, down_to };
        // A reply contains at least one block, which may be very large. But a long timeout delays the
        // detection of a lost reply. The timeout therefore starts short. It grows with each failed attempt,
        // and with the size of the largest block fetched so far.
        let known = shared.largest_fetched.load(Ordering::Relaxed).saturating_mul(2);
        let expected = (1_usize << 20).max(known).saturating_mul(4usize.saturating_pow(attempt));
        let within = shared.times.request_timeout + transfer_time(expected.min(MAX_BLOCK_BYTES));
        match shared.send_request(member, Class::Bulk, &request, within).await {
            Ok(Answer::Fetch(Ok(blocks)))
                if blocks.first().is_some_and(|first| first.block.hash() == hash) =>
            {
                let largest = blocks.iter().map(|fetched| fetched.block.tx_bytes()).max().unwrap_or(0);
                shared.largest_fetched.fetch_max(largest, Ordering::Relaxed);
                return Ok(blocks);
            }
            Ok(Answer::Fetch(Err(error))) => debug!(%name, %error, "a member does not have these blocks"),
            Ok(_) => {
                warn!(%name, height = from.0, "a member sent another block than requested: trying the next")
            }
            Err(error) => debug!(%name, %error, "cannot fetch blocks from a member"),
        }
    }
    Err(FetchError::Nobody(from))
}
