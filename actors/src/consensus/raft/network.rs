//! openraft's network interface, implemented on `RemoteVoter`.
//!
//! This module adds the rules that hold for every kind of voter: a hung or paused leader sends nothing, a node
//! that supports another candidate collects no pre-votes, and implausible terms are rejected.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Member, MemberId};
use baton_ports::transport::{CallError, Class};
use baton_storage::raft_types::{TypeConfig, Vote};
use baton_storage::{Snapshot, StateMachine, VoteRecord};
use futures::{FutureExt, Stream};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{
    Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::storage::RaftStateMachine;
use tokio::sync::watch;
use tokio::time::Instant;

use super::coalescing::{Demand, gathered};
use super::pipeline::{Pipeline, Reply, last_id};
use super::trailing::Trailing;
use crate::consensus::members::awaited::Indexes;
use crate::consensus::members::pledge::Pledges;
use crate::consensus::members::process_voter::{Calls, ProcessVoter};
use crate::consensus::members::record::link::RecordLink;
use crate::consensus::members::record::voter::RecordVoter;
use crate::consensus::members::validate;
use crate::consensus::members::voter::{RemoteVoter, VoteReply};
use crate::consensus::members::wire::{Append, Appended, Ballot};

type SnapshotData = <StateMachine as RaftStateMachine<TypeConfig>>::SnapshotData;

/// Liveness signal of this node's actors.
///
/// openraft runs on its own threads, so it keeps running when the actors hang. Without this signal, a hung
/// leader would keep sending heartbeats, and no other member would be elected (hazard E3).
#[derive(Debug)]
pub(crate) struct Pulse {
    created_at: Instant,
    /// Time of the last beat, in milliseconds since `created_at`.
    beat: AtomicU64,
}

impl Default for Pulse {
    fn default() -> Self {
        Self { created_at: Instant::now(), beat: AtomicU64::new(0) }
    }
}

impl Pulse {
    fn age(&self) -> u64 {
        u64::try_from(self.created_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Records that the actors are running.
    pub(crate) fn beat(&self) {
        self.beat.store(self.age(), Ordering::Relaxed);
    }

    fn is_missed_for(&self, longest: Duration) -> bool {
        let since = self.age().saturating_sub(self.beat.load(Ordering::Relaxed));
        Duration::from_millis(since) > longest
    }
}

/// Time without a beat after which the actors count as hung, in heartbeat intervals.
const HANG_AFTER_BEATS: u32 = 40;

/// Factory for openraft's clients to other members.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) calls: Calls,
    pub(crate) record: Arc<RecordLink>,
    pub(crate) own: MemberId,
    /// This node's support for other candidates.
    pub(crate) pledges: Arc<Pledges>,
    pub(crate) awaited: watch::Receiver<Indexes>,
    pub(crate) trailing: watch::Receiver<Trailing>,
    /// Retry interval for an unreachable member. It is short so that a returning member is found quickly.
    pub(crate) heartbeat: Duration,
    /// Whether this leader withholds all appends. Pausing only heartbeats is not enough, because retried
    /// entries also keep followers from electing a new leader.
    pub(crate) appends_paused: Arc<AtomicBool>,
    pub(crate) pulse: Arc<Pulse>,
}

baton_ports::debug_with!(Network { own });

impl Network {
    /// Returns a client whose appends use the transport class `class`.
    fn client(&self, target: MemberId, member: &Member, class: Class) -> MemberClient {
        let voter: Box<dyn RemoteVoter> = if member.is_record() {
            let link = self.record.clone();
            let store = self.calls.store.clone();
            Box::new(RecordVoter { link, store, identity: member.storage, class })
        } else {
            Box::new(ProcessVoter::new(self.calls.clone(), member.clone(), class))
        };
        // The record delays its replies on purpose, and a heartbeat is a single request.
        let is_pipelined = !member.is_record() && class == Class::Append;
        let demand = Demand {
            member: target,
            awaited: self.awaited.clone(),
            trailing: self.trailing.clone(),
            replies: Arc::default(),
        };
        MemberClient { network: self.clone(), target, voter, is_pipelined, demand }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = MemberClient;

    async fn new_client(&mut self, target: MemberId, member: &Member) -> MemberClient {
        self.client(target, member, Class::Append)
    }

    async fn new_heartbeat_client(&mut self, target: MemberId, member: &Member) -> MemberClient {
        self.client(target, member, Class::Urgent)
    }
}

/// openraft's client for one member.
pub(crate) struct MemberClient {
    network: Network,
    target: MemberId,
    voter: Box<dyn RemoteVoter>,
    /// Whether several appends can be in flight.
    is_pipelined: bool,
    demand: Demand,
}

baton_ports::debug_with!(MemberClient { target });

impl MemberClient {
    fn failed(&self, action: RPCTypes, error: CallError) -> RPCError<TypeConfig> {
        match error {
            CallError::TimedOut(timeout) => {
                RPCError::Timeout(Timeout { action, id: self.network.own, target: self.target, timeout })
            }
            // Report all these errors as `Unreachable`, because openraft backs off only after that error.
            // After any other error it would retry in a tight loop.
            CallError::Unreachable(_)
            | CallError::Refused(_)
            | CallError::Outlived(_)
            | CallError::Denied(_)
            | CallError::TooLarge { .. } => RPCError::Unreachable(Unreachable::new(&error)),
        }
    }

    /// Rejects a vote with an implausibly high term, because openraft adopts any higher term that it finds in
    /// a reply.
    fn plausible(&self, vote: VoteRecord) -> Result<VoteRecord, CallError> {
        let term = self.network.calls.store.log().vote().map_or(0, |vote| vote.leader_id.term);
        validate::vote(&vote, term).map_err(|fault| CallError::Denied(fault.to_string()))?;
        Ok(vote)
    }

    /// Returns an error if this node's actors hang. Such a node must send neither appends nor vote requests.
    fn is_alive(&self) -> Result<(), CallError> {
        if self.network.pulse.is_missed_for(self.network.heartbeat * HANG_AFTER_BEATS) {
            Err(CallError::Unreachable("the actors of this node hang".to_owned()))
        } else {
            Ok(())
        }
    }

    /// Converts the result of a vote or pre-vote request.
    fn counted(
        &self,
        reply: Result<VoteReply, CallError>,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let response = reply.and_then(|VoteReply { vote, granted, last }| {
            Ok(VoteResponse::new(Vote::from(self.plausible(vote)?), last.map(Into::into), granted))
        });
        response.map_err(|error| self.failed(RPCTypes::Vote, error))
    }

    async fn append(&self, append: Append, within: Duration) -> Result<Appended, CallError> {
        if self.network.appends_paused.load(Ordering::Relaxed) {
            return Err(CallError::Unreachable("this leader has paused its heartbeats".to_owned()));
        }
        self.is_alive()?;
        match self.voter.append(append, within).await? {
            Appended::HigherVote(vote) => Ok(Appended::HigherVote(self.plausible(vote)?)),
            appended => Ok(appended),
        }
    }

    async fn replicate(&self, request: AppendEntriesRequest<TypeConfig>, within: Duration) -> Reply {
        let previous = request.prev_log_id;
        let last = last_id(&request);
        let began = Instant::now();
        let appended = self.append(request.into(), within).await;
        if appended.is_ok() && last != previous {
            let was_committed = self.network.calls.store.log().committed() >= last;
            self.demand.replies.lock().record_reply(began.elapsed(), was_committed);
        }
        if appended.is_err() && planted(Mutation::CommitWithoutQuorum) {
            return Ok(Ok(last));
        }
        let invalid =
            || CallError::Denied("the member reported a conflict before the first entry".to_owned());
        let result = appended.and_then(|appended| appended.result(previous, last).ok_or_else(invalid));
        result.map_err(|error| self.failed(RPCTypes::AppendEntries, error))
    }
}

/// Stream of append results, one per request.
type Appends<'s> = BoxStream<'s, Reply>;

impl RaftNetworkV2<TypeConfig> for MemberClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        self.replicate(request, option.hard_ttl()).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Appends<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let input = gathered(input, self.demand.clone());
        if !self.is_pipelined {
            return stream_append_sequential(self, input, option);
        }
        let client: &'s Self = self;
        let within = option.hard_ttl();
        let pipeline = Pipeline::new(input, move |request| client.replicate(request, within).boxed());
        let appends: Appends<'s> = Box::pin(pipeline);
        Box::pin(std::future::ready(Ok(appends)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.is_alive().map_err(|error| self.failed(RPCTypes::Vote, error))?;
        let reply = self.voter.vote(request.into(), option.hard_ttl()).await;
        self.counted(reply)
    }

    /// Overrides openraft's default implementation, which treats every pre-vote as granted.
    ///
    /// A node that supports another candidate neither requests nor counts pre-votes, to avoid a split vote.
    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let ballot = Ballot::from(request);
        if !self.network.pledges.collect(&ballot) {
            let deferred = CallError::Unreachable("this node supports another candidate".to_owned());
            return Err(self.failed(RPCTypes::Vote, deferred));
        }
        self.is_alive().map_err(|error| self.failed(RPCTypes::Vote, error))?;
        let reply = self.voter.pre_vote(ballot, option.hard_ttl()).await;
        let mut answer = self.counted(reply)?;
        answer.vote_granted &= !self.network.pledges.has_yielded(&ballot);
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = self.voter.install(vote.into(), &snapshot.snapshot);
        let answer = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            answer = sent => answer,
        };
        match answer.and_then(|vote| self.plausible(vote)) {
            Ok(vote) => Ok(SnapshotResponse::new(vote.into())),
            Err(error) => Err(self.failed(RPCTypes::InstallSnapshot, error).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let from = (*request.from_leader()).into();
        let last = request.last_log_id().copied().map(Into::into);
        match self.voter.transfer(from, *request.to_node_id(), last, option.soft_ttl()).await {
            Ok(taken) => Ok(taken.map_err(Into::into)),
            Err(error) => Err(self.failed(RPCTypes::TransferLeader, error)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(self.network.heartbeat)))
    }
}
