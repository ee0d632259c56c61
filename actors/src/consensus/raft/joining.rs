//! Forms or joins a cluster on a node without a membership.
//!
//! Each round queries the configured peers, chooses an action with the rules in `raft::bootstrap`, and
//! executes it. Rounds repeat with backoff until the node has a membership.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{AsyncContext, Context, WrapFuture};
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::CallError;
use openraft::errors::{InitializeError, RaftError};
use tokio::time::Instant;
use tracing::{info, warn};
use uuid::Uuid;

use crate::consensus::members::question;
use crate::consensus::members::shared::{self, ClusterState};
use crate::consensus::members::wire::{Identity, JoinRefusal};
use crate::consensus::raft::bootstrap::{self, Bootstrap, Step, WaitReason};
use crate::consensus::raft::{Openraft, Raft, release_check};
use crate::support::log_throttle::LogThrottle;

/// Initial delay between rounds. Doubles after each round.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// Time without a cluster after which a warning is logged. The members of a new cluster normally start within
/// this time.
const WARN_AFTER: Duration = Duration::from_secs(60);
/// Maximum time for a listed node to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

impl Raft {
    /// Spawns a task that runs until this node has a membership.
    pub(crate) fn begin_joining(&mut self, raft: Openraft, ctx: &mut Context<Self>) {
        let shared = self.shared.clone();
        let bootstrap = self.config.bootstrap.clone();
        let cluster = self.config.fresh_cluster;
        ctx.spawn(form_or_join(shared, raft, bootstrap, cluster).into_actor(self));
    }
}

async fn form_or_join(shared: Arc<ClusterState>, raft: Openraft, bootstrap: Bootstrap, fresh: Uuid) {
    let mut pause = FIRST_PAUSE;
    let mut last_reason = None;
    let mut quiet = LogThrottle::default();
    let began = Instant::now();
    // The loop also ends when the openraft instance stops. The next instance starts a new loop.
    while let Ok(led) = raft.is_initialized().await
        && shared.reader().has_belonged() == Ok(false)
    {
        // If a leader has contacted this node, give that leader time to send its log entries. Do not leave
        // the loop yet. The leader may lose leadership before it commits the entry that adds this node. This
        // node must then request to join again.
        if led {
            tokio::time::sleep(LONGEST_PAUSE).await;
            if shared.reader().has_belonged() != Ok(false) {
                break;
            }
        }
        let waiting = round(&shared, &raft, &bootstrap, fresh, led).await.err();
        match &waiting {
            None => {}
            Some(reason) if began.elapsed() >= WARN_AFTER && quiet.should_log(reason) => {
                warn!("this node has no cluster yet: {reason}");
            }
            Some(reason) if waiting != last_reason => info!("{reason}"),
            Some(_) => {}
        }
        shared.set_waiting(waiting.clone());
        last_reason = waiting;
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
    shared.set_waiting(None);
}

/// Queries all configured peers once and executes the resulting action. An error describes what the node is
/// waiting for.
///
/// If `led` is true, a leader has already contacted this node, so the node never forms a new cluster.
async fn round(
    shared: &Arc<ClusterState>,
    raft: &Openraft,
    bootstrap: &Bootstrap,
    fresh: Uuid,
    led: bool,
) -> Result<(), String> {
    let own = &shared.own;
    let questions = bootstrap.addresses(own).into_iter().map(|address| async move {
        let answer = identify(shared, &address).await;
        (address, answer)
    });
    let answers: BTreeMap<_, _> = futures::future::join_all(questions).await.into_iter().collect();
    match bootstrap::decide(bootstrap, own, shared.store.cluster(), &answers) {
        Step::Initialise(_) if led => Ok(()),
        Step::Initialise(members) => initialise(shared, raft, fresh, members).await,
        Step::Join(addresses) => join(shared, addresses).await,
        Step::Wait(reason) => Err(reason.to_string()),
    }
}

async fn identify(shared: &ClusterState, address: &str) -> Result<Identity, String> {
    let within = shared.times.request_timeout.min(REPLY_TIMEOUT);
    match shared.ask(&shared::unidentified(address), &question::identify().within(within)).await {
        Ok(identity) => Ok(identity),
        // Strip the address, because the caller adds it again.
        Err(CallError::Unreachable(reason)) => {
            Err(reason.strip_prefix(&format!("{address}: ")).map(str::to_owned).unwrap_or(reason))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Forms a cluster, or resumes an interrupted attempt. The cluster id is stored before the first log entry.
pub(crate) async fn initialise(
    shared: &ClusterState,
    raft: &Openraft,
    fresh: Uuid,
    members: BTreeMap<MemberId, Member>,
) -> Result<(), String> {
    let within = shared.times.request_timeout.min(REPLY_TIMEOUT);
    let checks = members.values().map(|founder| release_check::check_newcomer(shared, founder, within));
    futures::future::try_join_all(checks).await?;
    let cluster = shared.store.make_cluster(fresh).await.map_err(|error| error.to_string())?;
    let names: Vec<&str> = members.values().map(|member| member.name.as_str()).collect();
    info!(%cluster, members = names.join(" "), "forming the cluster");
    shared.transport.belongs_to(cluster);
    match raft.initialize(members).await {
        // `NotAllowed` means that a leader contacted this node first, or that a membership already exists.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

/// Notifies the leader of this member's new address by sending a join request. The leader recognises the
/// existing member by the UUID of its storage.
pub(crate) async fn announce(shared: Arc<ClusterState>) -> Result<(), String> {
    let addresses = shared.addresses();
    request_join(&shared, addresses).await
}

/// Requests to join as a learner. Always returns an error that describes what the node is waiting for: after
/// a successful request, the node still needs the leader's log.
async fn join(shared: &ClusterState, addresses: Vec<String>) -> Result<(), String> {
    request_join(shared, addresses).await?;
    Err("joined as a learner: waiting for the leader's log".to_owned())
}

async fn request_join(shared: &ClusterState, addresses: Vec<String>) -> Result<(), String> {
    let question = question::join(shared.own.clone());
    let mut next: Vec<String> = addresses.into_iter().rev().collect();
    let mut tried = vec![];
    let mut reason = "no other member is known".to_owned();
    while let Some(address) = next.pop() {
        // Skip this node's own address. Another node may report that address as the leader's. This happens if
        // this machine was the leader before its disk was replaced.
        if tried.contains(&address) || address == shared.own.address {
            continue;
        }
        match shared.ask(&shared::unidentified(&address), &question).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(JoinRefusal::NotLeader(hint))) => {
                reason = WaitReason::NoLeader.to_string();
                next.extend(hint.map(|hint| hint.address));
            }
            Ok(Err(JoinRefusal::Later(later))) => reason = later,
            Ok(Err(JoinRefusal::Refused(refused))) => return Err(refused),
            Err(error) => reason = format!("{address}: {error}"),
        }
        tried.push(address);
    }
    Err(reason)
}
