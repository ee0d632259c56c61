//! A remote voter that is a Baton process, reached through the cluster transport.
//!
//! The transport has several traffic classes, each with its own connection. Heartbeats, votes and leadership
//! transfers use the urgent class. Log entries use a second class and snapshots a third, so a heartbeat never
//! waits behind a block (hazard S15).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baton_messages::codec;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sync::Mutex;
use baton_messages::types::{Hash, Height, Member, MemberId};
use baton_storage::{Head, LogIdRecord, Store, VoteRecord};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::{debug, info};

use super::disk_rollback::{Rollback, RollbackDetector};
use super::head_parts;
use super::legacy;
use super::links::{Links, observe};
use super::metrics::Metrics;
use super::outdated::Outdated;
use super::shared::Moved;
use super::transport::{CallError, Class, Transport, transfer_time};
use super::voter::{MAX_ENTRIES, Pending, RemoteVoter, VoteReply};
use super::wire::{self, Answer, Append, Appended, Ballot, Call, RaftCall, Request, TransferRefusal};

/// The parts that the calls to all members share.
#[derive(Clone)]
pub(crate) struct Calls {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) store: Store,
    pub(crate) metrics: Metrics,
    /// Detects members whose disk was rolled back.
    pub(crate) rollbacks: Arc<RollbackDetector>,
    /// New addresses of members that have moved.
    pub(crate) moved: Arc<Moved>,
    pub(crate) outdated: Arc<Outdated>,
    pub(crate) links: Arc<Mutex<Links>>,
    /// Timeout for an append, including the receiver's fsync.
    pub(crate) append_within: Duration,
    /// Timeout for sending a snapshot.
    pub(crate) snapshot_within: Duration,
}

/// The client for one member.
pub(crate) struct ProcessVoter {
    calls: Calls,
    member: Member,
    /// Transport class for this client's appends. openraft uses one client for heartbeats and another for log
    /// entries.
    class: Class,
    /// Current limit on the entries per request.
    batch_limit: AtomicUsize,
}

/// Initial and maximum number of entries per request, equal to openraft's batch size.
const MAX_BATCH: usize = MAX_ENTRIES as usize;

/// Size of a request that any usable link carries in time.
const SMALL_BATCH_BYTES: usize = 4 << 10;

/// Returns the entry limit for the next request. The limit shrinks after a timeout, and grows after a full
/// batch succeeds.
///
/// A batch that is too large for a slow link times out on every retry. A smaller batch lets the member on
/// that link catch up. A batch of few `bytes` has waited for the disk instead. It is repeated as it is, because
/// smaller batches would need more syncs.
fn next_batch_limit<T>(
    batch_limit: usize,
    sent: usize,
    bytes: usize,
    appended: &Result<T, CallError>,
) -> usize {
    match appended {
        Err(CallError::TimedOut(_)) if sent > 1 && bytes <= SMALL_BATCH_BYTES => sent,
        Err(CallError::TimedOut(_)) if sent > 1 => sent / 2,
        Ok(_) if sent == batch_limit => (batch_limit * 2).min(MAX_BATCH),
        Ok(_) | Err(_) => batch_limit,
    }
}

fn unexpected(answer: &Answer) -> CallError {
    CallError::Denied(format!("unexpected reply: {answer:?}"))
}

impl ProcessVoter {
    pub(crate) const fn new(calls: Calls, member: Member, class: Class) -> Self {
        Self { calls, member, class, batch_limit: AtomicUsize::new(MAX_BATCH) }
    }

    fn target(&self) -> MemberId {
        MemberId::of(self.member.storage)
    }

    /// Sends a vote or pre-vote request. Returns the member's boot counter and its reply.
    async fn ballot(&self, call: Call, within: Duration) -> Result<(u64, VoteReply), CallError> {
        match self.call(Class::Urgent, call, within).await? {
            (boot, Answer::Vote { vote, granted, last }) => {
                self.reject_rollback(self.calls.rollbacks.on_vote(self.target(), boot, last))?;
                Ok((boot, VoteReply { vote, granted, last }))
            }
            (_, other) => Err(unexpected(&other)),
        }
    }

    /// Returns the member with its current address, which may have changed since openraft created this client
    /// (hazard S17).
    fn member(&self) -> Member {
        let member = self.calls.store.reader().member(self.target());
        self.calls.moved.find(member.unwrap_or_else(|| self.member.clone()))
    }

    async fn call(&self, class: Class, call: Call, within: Duration) -> Result<(u64, Answer), CallError> {
        let Some(cluster) = self.calls.store.cluster() else {
            return Err(CallError::Unreachable("this node belongs to no cluster yet".to_owned()));
        };
        let request = wire::encode(&Request::Raft(RaftCall { cluster, call }));
        self.send(class, request, within).await
    }

    /// Checks that this chain continues the member's, because a snapshot hides the entries that contradict its log.
    ///
    /// The member compares the chains too, but only if it can call this node. It keeps its tip after a refusal, so the
    /// tip verifier's next survey finds the fork.
    async fn compare_chains(&self) -> Result<(), CallError> {
        let request = wire::encode(&Request::LastBlock);
        let reply = match self.send(Class::Bulk, request, self.calls.snapshot_within).await {
            Ok((_, Answer::App(reply))) => reply,
            Ok((_, other)) => return Err(unexpected(&other)),
            Err(error) if legacy::is_unknown_request(&error) => return Ok(()),
            Err(error) => return Err(error),
        };
        let (height, hash): (Height, Hash) =
            codec::decode(&reply).map_err(|error| CallError::Denied(format!("invalid reply: {error}")))?;
        if height == Height(0) {
            return Ok(());
        }
        match self.calls.store.reader().hash(height) {
            Ok(Some(own)) if own != hash => {
                Err(CallError::Denied(format!("the member has another block of height {height}")))
            }
            Ok(_) => Ok(()),
            Err(error) => Err(CallError::Unreachable(format!("cannot read block {height}: {error}"))),
        }
    }

    /// Sends an encoded snapshot, in parts if it is large. Returns the reply to the last call.
    async fn send_head(&self, vote: VoteRecord, head: Bytes) -> Result<(u64, Answer), CallError> {
        let within = self.calls.snapshot_within;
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
        let Calls { transport, metrics, outdated, links, .. } = &self.calls;
        outdated.check_callee(self.target())?;
        let limit = transport.limit(class);
        if request.len() > limit {
            return Err(CallError::TooLarge { bytes: request.len(), limit });
        }
        let call = transport.call(self.member(), class, request, within);
        let (caller, answer) = observe(links, self.target(), class, call)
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
            self.calls.metrics.found_reverted(&self.member.name, &lost);
            CallError::Denied(lost.to_string())
        })
    }

    /// Encodes as many entries as the entry limit and the frame size allow, and returns the encoded request.
    /// If some entries did not fit, also returns the last entry that did.
    fn fitting(
        &self,
        mut append: Append,
        batch_limit: usize,
    ) -> Result<(Bytes, Option<wire::Record>), CallError> {
        let Some(cluster) = self.calls.store.cluster() else {
            return Err(CallError::Unreachable("this node belongs to no cluster yet".to_owned()));
        };
        let limit = self.calls.transport.limit(self.class);
        let mut last_sent = None;
        if append.entries.len() > batch_limit {
            append.entries.truncate(batch_limit);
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

    async fn send_entries(&self, append: Append, within: Duration) -> Result<Appended, CallError> {
        let entries = append.entries.len();
        let previous = append.previous;
        let term = append.vote.term;
        let last = append.entries.last().map(|entry| entry.id.index);
        let batch_limit = self.batch_limit.load(Ordering::Relaxed);
        let (request, last_sent) = self.fitting(append, batch_limit)?;
        let within = match self.class {
            Class::Urgent => within,
            // openraft's append timeout is one heartbeat interval, which may be too short to transfer and
            // sync a block. Use a longer timeout. The longer timeout does not delay heartbeats, because they
            // use a separate connection.
            Class::Append | Class::Bulk => {
                self.calls.append_within.max(within) + transfer_time(request.len())
            }
        };
        let began = Instant::now();
        let bytes = request.len();
        let reply = self.send(self.class, request, within).await;
        let next_limit = next_batch_limit(batch_limit, entries.min(batch_limit), bytes, &reply);
        self.batch_limit.store(next_limit, Ordering::Relaxed);
        let (boot, answer) = reply?;
        let rollbacks = &self.calls.rollbacks;
        let target = self.target();
        self.reject_rollback(match answer {
            Answer::Append(Appended::Conflict) => rollbacks.on_conflict(target, boot, term, previous),
            _ => rollbacks.check(target, boot),
        })?;
        if matches!(answer, Answer::Append(Appended::Success)) {
            let part = last_sent.as_ref().map(|last| last.id.index);
            let index = part.or(last).or(previous.map(|previous| previous.index));
            rollbacks.acknowledged(target, boot, term, index.unwrap_or_default());
        }
        if entries > 0 {
            self.calls.metrics.appended(&self.member.name, began.elapsed());
        }
        match (answer, last_sent) {
            (Answer::Append(Appended::Success), Some(last)) => {
                debug!(member = %self.member.name, index = last.id.index, of = entries, "sent only some of the entries: the rest follows");
                Ok(Appended::Partial(Some(last.id)))
            }
            // A receiver must accept all entries of a request or none, so a partial reply violates the
            // protocol.
            (Answer::Append(Appended::Partial(_)), _) => {
                Err(CallError::Denied("the member accepted only some of the entries".to_owned()))
            }
            (Answer::Append(appended), _) => Ok(appended),
            (other, _) => Err(unexpected(&other)),
        }
    }
}

impl RemoteVoter for ProcessVoter {
    fn pre_vote(&mut self, ballot: Ballot, within: Duration) -> Pending<'_, VoteReply> {
        Box::pin(async move { Ok(self.ballot(Call::PreVote(ballot), within).await?.1) })
    }

    fn vote(&mut self, ballot: Ballot, within: Duration) -> Pending<'_, VoteReply> {
        Box::pin(async move {
            let (boot, mut reply) = self.ballot(Call::Vote(ballot), within).await?;
            // The member may already have voted in this term before it restarted.
            reply.granted &= self.calls.rollbacks.may_vote(self.target(), boot, reply.vote.term);
            Ok(reply)
        })
    }

    fn append(&self, append: Append, within: Duration) -> Pending<'_, Appended> {
        Box::pin(self.send_entries(append, within))
    }

    fn install(&mut self, vote: VoteRecord, head: &Head) -> Pending<'_, VoteRecord> {
        let head = wire::head_bytes(head);
        Box::pin(async move {
            if !planted(Mutation::SnapshotOverFork) {
                self.compare_chains().await?;
            }
            match self.send_head(vote, head).await? {
                (_, Answer::Snapshot(vote)) => {
                    info!(member = %self.member.name, "sent a snapshot: the log no longer has the entries that the member needs");
                    self.calls.metrics.snapshots_sent.inc();
                    Ok(vote)
                }
                (_, other) => Err(unexpected(&other)),
            }
        })
    }

    fn transfer(
        &mut self,
        from: VoteRecord,
        to: MemberId,
        last: Option<LogIdRecord>,
        within: Duration,
    ) -> Pending<'_, Result<(), TransferRefusal>> {
        Box::pin(async move {
            match self.call(Class::Urgent, Call::Transfer { from, to, last }, within).await? {
                (_, Answer::Transfer(taken)) => Ok(taken),
                (_, other) => Err(unexpected(&other)),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_took_too_long_is_sent_in_parts() {
        let late = Err::<(), _>(CallError::TimedOut(Duration::ZERO));
        let done = Ok(());
        let away = Err::<(), _>(CallError::Unreachable(String::new()));
        assert_eq!(next_batch_limit(MAX_BATCH, 20, SMALL_BATCH_BYTES, &late), 20, "the disk is slow");
        let next_batch_limit =
            |limit, sent, reply| next_batch_limit(limit, sent, SMALL_BATCH_BYTES + 1, reply);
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
