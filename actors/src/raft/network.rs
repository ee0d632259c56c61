//! openraft's network interface, implemented on the cluster transport.
//!
//! The transport has several traffic classes, each with its own connection. Heartbeats, votes and leadership
//! transfers use the urgent class. Log entries use a second class and snapshots a third, so a heartbeat never
//! waits behind a block (hazard S15).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Member, MemberId};
use baton_storage::raft_types::{TypeConfig, Vote};
use baton_storage::{Snapshot, StateMachine, Store, VoteRecord};
use bytes::Bytes;
use futures::Stream;
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{
    Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential,
};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::storage::RaftStateMachine;
use tokio::time::Instant;
use tracing::{debug, info};

use super::coalescing::gathered;
use super::metrics::Metrics;
use super::opening::MAX_ENTRIES;
use super::pledge::Pledges;
use super::validate;
use crate::members::disk_rollback::{Rollback, RollbackDetector};
use crate::members::head_parts;
use crate::members::shared::Moved;
use crate::members::transport::{CallError, Class, Transport};
use crate::members::wire::{self, Answer, Append, Appended, Ballot, Call, RaftCall, Request};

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
pub struct Network {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) store: Store,
    pub(crate) own: MemberId,
    pub(crate) metrics: Metrics,
    /// Detects members whose disk was rolled back.
    pub(crate) rollbacks: Arc<RollbackDetector>,
    /// New addresses of members that have moved.
    pub(crate) moved: Arc<Moved>,
    /// This node's support for other candidates.
    pub(crate) pledges: Arc<Pledges>,
    /// Retry interval for an unreachable member. It is short so that a returning member is found quickly.
    pub(crate) heartbeat: Duration,
    /// Timeout for an append, including the receiver's fsync.
    pub(crate) append_within: Duration,
    /// Timeout for sending a snapshot.
    pub(crate) snapshot_within: Duration,
    /// Whether this leader withholds all appends. Pausing only heartbeats is not enough, because retried
    /// entries also keep followers from electing a new leader.
    pub(crate) appends_paused: Arc<AtomicBool>,
    pub(crate) pulse: Arc<Pulse>,
}

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Network").field("own", &self.own).finish_non_exhaustive()
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = MemberClient;

    async fn new_client(&mut self, _: MemberId, member: &Member) -> MemberClient {
        MemberClient {
            network: Arc::new(self.clone()),
            member: member.clone(),
            append: Class::Append,
            batch_limit: MAX_BATCH,
        }
    }

    async fn new_heartbeat_client(&mut self, _: MemberId, member: &Member) -> MemberClient {
        MemberClient {
            network: Arc::new(self.clone()),
            member: member.clone(),
            append: Class::Urgent,
            batch_limit: MAX_BATCH,
        }
    }
}

/// openraft's client for one member.
#[derive(Debug)]
pub struct MemberClient {
    network: Arc<Network>,
    member: Member,
    /// Transport class for this client's appends. openraft uses one client for heartbeats and another for log
    /// entries.
    append: Class,
    /// Current limit on the entries per request.
    batch_limit: usize,
}

#[doc(hidden)]
pub use self::MemberClient as Line;

/// Initial and maximum number of entries per request, equal to openraft's batch size.
const MAX_BATCH: usize = MAX_ENTRIES as usize;

/// Returns the entry limit for the next request. The limit shrinks after a timeout, and grows after a full
/// batch succeeds.
///
/// A batch that is too large for a slow link times out on every retry. A smaller batch lets the member on
/// that link catch up.
fn next_batch_limit<T>(batch_limit: usize, sent: usize, appended: &Result<T, CallError>) -> usize {
    match appended {
        Err(CallError::TimedOut(_)) if sent > 1 => sent / 2,
        Ok(_) if sent == batch_limit => (batch_limit * 2).min(MAX_BATCH),
        Ok(_) | Err(_) => batch_limit,
    }
}

impl MemberClient {
    fn target(&self) -> MemberId {
        MemberId::of(self.member.storage)
    }

    /// Returns the member with its current address, which may have changed since openraft created this client
    /// (hazard S17).
    fn member(&self) -> Member {
        let member = self.network.store.reader().member(self.target());
        self.network.moved.find(member.unwrap_or_else(|| self.member.clone()))
    }

    async fn call(&self, class: Class, call: Call, within: Duration) -> Result<(u64, Answer), CallError> {
        let Some(cluster) = self.network.store.cluster() else {
            return Err(CallError::Unreachable("this node belongs to no cluster yet".to_owned()));
        };
        let request = wire::encode(&Request::Raft(RaftCall { cluster, call }));
        self.send(class, request, within).await
    }

    /// Sends an encoded snapshot, in parts if it is large. Returns the reply to the last call.
    async fn send_head(&self, vote: VoteRecord, head: Bytes) -> Result<(u64, Answer), CallError> {
        let within = self.network.snapshot_within;
        if head.len() <= head_parts::PART_BYTES {
            return self.call(Class::Bulk, Call::Snapshot { vote, head }, within).await;
        }
        // The reply to the last part waits until the whole snapshot is on disk.
        let within = within + transfer_time(head.len());
        for part in head_parts::split(head) {
            let (boot, answer) = self.call(Class::Bulk, Call::SnapshotPart { vote, part }, within).await?;
            if answer != Answer::Taken {
                return Ok((boot, answer));
            }
        }
        Err(CallError::Denied("the last part did not install the snapshot".to_owned()))
    }

    /// Sends a request. Returns the member's boot counter, which rises with each of its restarts, and its
    /// reply.
    async fn send(&self, class: Class, request: Bytes, within: Duration) -> Result<(u64, Answer), CallError> {
        let Network { transport, metrics, .. } = &*self.network;
        let limit = transport.limit(class);
        if request.len() > limit {
            return Err(CallError::TooLarge { bytes: request.len(), limit });
        }
        let (caller, answer) = transport
            .call(self.member(), class, request, within)
            .await
            .inspect_err(|error| metrics.call_failed(&self.member.name, class, error))?;
        metrics.record_contact(&self.member.name);
        let answer = wire::answer(&answer);
        let answer = answer.map_err(|error| CallError::Denied(format!("invalid reply: {error}")))?;
        Ok((caller.boot, answer))
    }

    /// Converts a detected disk rollback into an error, so that the member's reply is ignored.
    fn reject_rollback(&self, judged: Result<(), Rollback>) -> Result<(), CallError> {
        judged.map_err(|lost| {
            self.network.metrics.found_reverted(&self.member.name, &lost);
            CallError::Denied(lost.to_string())
        })
    }

    fn failed(&self, action: RPCTypes, error: CallError) -> RPCError<TypeConfig> {
        match error {
            CallError::TimedOut(timeout) => {
                RPCError::Timeout(Timeout { action, id: self.network.own, target: self.target(), timeout })
            }
            // Report all these errors as `Unreachable`, because openraft backs off only after that error.
            // After any other error it would retry in a tight loop.
            CallError::Unreachable(_)
            | CallError::Refused(_)
            | CallError::Denied(_)
            | CallError::TooLarge { .. } => RPCError::Unreachable(Unreachable::new(&error)),
        }
    }

    /// Rejects a vote with an implausibly high term, because openraft adopts any higher term that it finds in
    /// a reply.
    fn plausible(&self, vote: VoteRecord) -> Result<VoteRecord, CallError> {
        let term = self.network.store.log().vote().map_or(0, |vote| vote.leader_id.term);
        validate::vote(&vote, term).map_err(|fault| CallError::Denied(fault.to_string()))?;
        Ok(vote)
    }

    fn unexpected(answer: &Answer) -> RPCError<TypeConfig> {
        RPCError::Network(NetworkError::from_string(format!("unexpected reply: {answer:?}")))
    }

    /// Returns an error if this node's actors hang. Such a node must send neither appends nor vote requests.
    fn is_alive(&self) -> Result<(), CallError> {
        match self.network.pulse.is_missed_for(self.network.heartbeat * HANG_AFTER_BEATS) {
            true => Err(CallError::Unreachable("the actors of this node hang".to_owned())),
            false => Ok(()),
        }
    }

    async fn ballot(
        &self,
        call: Call,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        // The member may already have voted in this term before it restarted. `may_vote` below discards its
        // vote in that case. Pre-votes skip that check, because a pre-vote reply promises nothing and carries
        // the old term.
        let is_vote = matches!(call, Call::Vote(_));
        self.is_alive().map_err(|error| self.failed(RPCTypes::Vote, error))?;
        match self.call(Class::Urgent, call, option.hard_ttl()).await {
            Ok((boot, Answer::Vote { vote, granted, last })) => {
                let vote = self.plausible(vote).map_err(|error| self.failed(RPCTypes::Vote, error))?;
                let (rollbacks, target) = (&self.network.rollbacks, self.target());
                self.reject_rollback(rollbacks.on_vote(target, boot, last))
                    .map_err(|error| self.failed(RPCTypes::Vote, error))?;
                let granted = granted && (!is_vote || rollbacks.may_vote(target, boot, vote.term));
                Ok(VoteResponse::new(Vote::from(vote), last.map(Into::into), granted))
            }
            Ok((_, answer)) => Err(Self::unexpected(&answer)),
            Err(error) => Err(self.failed(RPCTypes::Vote, error)),
        }
    }

    /// Encodes as many entries as the entry limit and the frame size allow, and returns the encoded request.
    /// If some entries did not fit, also returns the last entry that did.
    fn fitting(&self, mut append: Append) -> Result<(Bytes, Option<wire::Record>), CallError> {
        let Some(cluster) = self.network.store.cluster() else {
            return Err(CallError::Unreachable("this node belongs to no cluster yet".to_owned()));
        };
        let limit = self.network.transport.limit(self.append);
        let mut last_sent = None;
        if append.entries.len() > self.batch_limit {
            append.entries.truncate(self.batch_limit);
            last_sent = append.entries.last().cloned();
        }
        loop {
            let count = append.entries.len();
            let request = Request::Raft(RaftCall { cluster, call: Call::Append(append) });
            let bytes = wire::encode(&request);
            if bytes.len() <= limit {
                return Ok((bytes, last_sent));
            }
            if count <= 1 {
                return Err(CallError::TooLarge { bytes: bytes.len(), limit });
            }
            let Request::Raft(RaftCall { call: Call::Append(mut larger), .. }) = request else {
                return Err(CallError::TooLarge { bytes: bytes.len(), limit });
            };
            larger.entries.truncate(count / 2);
            last_sent = larger.entries.last().cloned();
            append = larger;
        }
    }

    async fn append(
        &self,
        append: Append,
        option: &RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, CallError> {
        if self.network.appends_paused.load(Ordering::Relaxed) {
            return Err(CallError::Unreachable("this leader has paused its heartbeats".to_owned()));
        }
        self.is_alive()?;
        let (entries, previous, term) = (append.entries.len(), append.previous, append.vote.term);
        let last = append.entries.last().map(|entry| entry.id.index);
        let (request, last_sent) = self.fitting(append)?;
        let within = match self.append {
            Class::Urgent => option.hard_ttl(),
            // openraft's append timeout is one heartbeat interval, which may be too short to transfer and
            // sync a block. Use a longer timeout. The longer timeout does not delay heartbeats, because they
            // use a separate connection.
            Class::Append | Class::Bulk => {
                self.network.append_within.max(option.soft_ttl()) + transfer_time(request.len())
            }
        };
        let began = Instant::now();
        let (boot, answer) = self.send(self.append, request, within).await?;
        let (rollbacks, target) = (&self.network.rollbacks, self.target());
        self.reject_rollback(match answer {
            Answer::Append(wire::Appended::Conflict) => rollbacks.on_conflict(target, boot, term, previous),
            _ => rollbacks.check(target, boot),
        })?;
        if matches!(answer, Answer::Append(Appended::Success)) {
            let part = last_sent.as_ref().map(|last| last.id.index);
            let index = part.or(last).or(previous.map(|previous| previous.index));
            rollbacks.acknowledged(target, boot, term, index.unwrap_or_default());
        }
        if entries > 0 {
            self.network.metrics.appended(&self.member.name, began.elapsed());
        }
        match (answer, last_sent) {
            (Answer::Append(Appended::Success), Some(last)) => {
                debug!(member = %self.member.name, index = last.id.index, of = entries, "sent only some of the entries: the rest follows");
                Ok(AppendEntriesResponse::PartialSuccess(Some(last.id.into())))
            }
            (Answer::Append(Appended::HigherVote(vote)), _) => {
                Ok(AppendEntriesResponse::HigherVote(self.plausible(vote)?.into()))
            }
            // A receiver must accept all entries of a request or none, so a partial reply violates the
            // protocol.
            (Answer::Append(Appended::Partial(_)), _) => {
                Err(CallError::Denied("the member accepted only some of the entries".to_owned()))
            }
            (Answer::Append(appended), _) => Ok(appended.into()),
            (other, _) => Err(CallError::Denied(format!("unexpected reply: {other:?}"))),
        }
    }
}

/// Returns the time needed to transfer and store `bytes` at about 4 MiB per second.
///
/// Callers add this time to their timeouts, so that a large block can arrive in time. A block that times out
/// on every attempt prevents the commit of all later entries.
pub(crate) fn transfer_time(bytes: usize) -> Duration {
    let units = u64::try_from(bytes >> 16).unwrap_or(u64::MAX);
    Duration::from_millis(units.saturating_mul(16))
}

/// Stream of append results, one per request.
type Appends<'s> = BoxStream<'s, Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>>;

impl RaftNetworkV2<TypeConfig> for MemberClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let sent = request.entries.len().min(self.batch_limit);
        let appended = self.append(request.into(), &option).await;
        self.batch_limit = next_batch_limit(self.batch_limit, sent, &appended);
        if appended.is_err() && planted(Mutation::CommitWithoutQuorum) {
            return Ok(AppendEntriesResponse::Success);
        }
        appended.map_err(|error| self.failed(RPCTypes::AppendEntries, error))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Appends<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let grown = self.network.store.log().grown();
        stream_append_sequential(self, gathered(input, grown), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ballot(Call::Vote(request.into()), &option).await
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
        let mut answer = self.ballot(Call::PreVote(ballot), &option).await?;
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
        let sent = self.send_head(vote.into(), wire::head_bytes(&snapshot.snapshot));
        let answer = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            answer = sent => answer,
        };
        match answer {
            Ok((_, Answer::Snapshot(vote))) => {
                let vote =
                    self.plausible(vote).map_err(|error| self.failed(RPCTypes::InstallSnapshot, error))?;
                info!(member = %self.member.name, "sent a snapshot: the log no longer has the entries that the member needs");
                self.network.metrics.snapshots_sent.inc();
                Ok(SnapshotResponse::new(vote.into()))
            }
            Ok((_, answer)) => Err(Self::unexpected(&answer).into()),
            Err(error) => Err(self.failed(RPCTypes::InstallSnapshot, error).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.call(Class::Urgent, request.into(), option.soft_ttl()).await {
            Ok((_, Answer::Transfer(taken))) => Ok(taken.map_err(Into::into)),
            Ok((_, answer)) => Err(Self::unexpected(&answer)),
            Err(error) => Err(self.failed(RPCTypes::TransferLeader, error)),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(self.network.heartbeat)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_took_too_long_is_sent_in_parts() {
        let (late, done) = (Err::<(), _>(CallError::TimedOut(Duration::ZERO)), Ok(()));
        let away = Err::<(), _>(CallError::Unreachable(String::new()));
        assert_eq!(next_batch_limit(MAX_BATCH, 20, &late), 10);
        assert_eq!(next_batch_limit(10, 10, &away), 10, "that says nothing about the line");
        assert_eq!(next_batch_limit(10, 10, &done), 20);
        assert_eq!(next_batch_limit(10, 3, &done), 10, "nor does what is small");
        assert_eq!(
            (next_batch_limit(1, 1, &late), next_batch_limit(MAX_BATCH, MAX_BATCH, &done)),
            (1, MAX_BATCH)
        );
    }

    #[test]
    fn the_append_timeout_grows_with_large_blocks_only() {
        assert_eq!([0, 1_000, 65_535].map(transfer_time), [Duration::ZERO; 3]);
        assert_eq!(transfer_time(4 << 20), Duration::from_millis(1_024));
        assert_eq!(transfer_time(48 << 20), Duration::from_millis(12_288));
        assert!(transfer_time(usize::MAX) > Duration::from_secs(3_600), "no overflow");
    }
}
