//! Answers Raft's calls in the name of the record.
//!
//! To openraft, the record is a voter that acknowledges late: an append waits until the machines have committed it.
//! Only if they fail to does the leader write the record (see `duty`). The record thus never falls behind in
//! openraft's view, and needs no catching up at the moment when the other machine fails.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::MemberId;
use baton_ports::transport::{CallError, Class};
use baton_storage::{Head, LogIdRecord, Store, VoteRecord};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::duty::Response;
use super::link::{Observation, RecordLink, VALID_FOR};
use super::rules::{Change, RENEW_INTERVAL, RecordError, RecordState};
use crate::consensus::members::voter::{Pending, RemoteVoter, VoteReply};
use crate::consensus::members::wire::{Append, Appended, Ballot, TransferRefusal};

/// Interval at which a leader checks whether it has synced an entry.
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Time after which an append fails if the leader has not synced its entries. openraft then repeats it.
const SYNC_TIMEOUT: Duration = Duration::from_secs(1);

/// openraft's client for the record.
pub(crate) struct RecordVoter {
    pub(crate) link: Arc<RecordLink>,
    pub(crate) store: Store,
    /// The storage UUID in the record's membership entry.
    pub(crate) identity: Uuid,
    /// `Class::Urgent` for heartbeats, which cannot wait for the store.
    pub(crate) class: Class,
}

fn unreachable(reason: impl ToString) -> CallError {
    CallError::Unreachable(reason.to_string())
}

impl From<RecordError> for CallError {
    fn from(error: RecordError) -> Self {
        unreachable(error)
    }
}

/// Returns the reply that a record gives to a leader, or `None` if it must be written first.
fn reply(state: &RecordState, leader: VoteRecord, open: Option<LogIdRecord>) -> Option<Appended> {
    if state.vote.term > leader.term {
        return Some(Appended::HigherVote(VoteRecord { committed: false, ..state.vote }));
    }
    state.acknowledges(leader, open).then_some(Appended::Success)
}

impl RecordVoter {
    fn durable(&self) -> Option<LogIdRecord> {
        self.store.reader().durable_log().map(|(term, index)| LogIdRecord { term: term.0, index: index.0 })
    }

    /// Acknowledges the leader's log up to `end`.
    async fn acknowledge(&self, leader: VoteRecord, end: Option<LogIdRecord>) -> Result<Appended, CallError> {
        let mut needs = self.link.need.subscribe();
        let need = needs.wait_for(|need| need.term == leader.term && need.response(end) != Response::Wait);
        let late = |_| CallError::TimedOut(SYNC_TIMEOUT);
        let need = *timeout(SYNC_TIMEOUT, need).await.map_err(late)?.map_err(unreachable)?;
        match need.response(end) {
            Response::Store(open) => match self.ask(leader, open).await {
                Err(_) if planted(Mutation::LeaderCommitsAlone) => Ok(Appended::Success),
                appended => appended,
            },
            Response::Skip | Response::Wait => Ok(Appended::Success),
        }
    }

    /// Replies from the latest renewal if that covers `open`. Otherwise writes the record.
    async fn ask(&self, leader: VoteRecord, open: Option<LogIdRecord>) -> Result<Appended, CallError> {
        let seen = self.link.status().current();
        let is_renewed =
            |seen: &Observation| seen.state.asked && seen.changed_at.elapsed() < VALID_FOR + seen.took;
        let known = seen.filter(|seen| is_renewed(seen) || seen.state.vote.term > leader.term);
        let known = known.and_then(|seen| reply(&seen.state, leader, open));
        if self.class == Class::Urgent {
            // Other members rely on the interval, so the duration of the write counts towards it.
            let is_due = seen.is_none_or(|seen| seen.changed_at.elapsed() + seen.took >= RENEW_INTERVAL);
            if known.is_none() || is_due {
                self.link.begin(self.identity, Some(Change::Lead { vote: leader, durable: self.durable() }));
            }
            return known.ok_or_else(|| unreachable("the record has not been renewed"));
        }
        if let Some(known) = known {
            return Ok(known);
        }
        // If the record named an entry that a crash then removed, it would refuse its vote to both machines.
        let deadline = Instant::now() + SYNC_TIMEOUT;
        while self.durable() < open {
            if Instant::now() >= deadline {
                return Err(CallError::TimedOut(SYNC_TIMEOUT));
            }
            sleep(SYNC_POLL_INTERVAL).await;
        }
        let change = Change::Lead { vote: leader, durable: self.durable() };
        let state = self.link.request(self.identity, Some(change)).await?;
        reply(&state, leader, open).ok_or_else(|| unreachable("this node's log has changed"))
    }
}

impl RemoteVoter for RecordVoter {
    fn pre_vote(&mut self, ballot: Ballot, within: Duration) -> Pending<'_, VoteReply> {
        Box::pin(async move { Ok(self.link.pre_vote(self.identity, &ballot, within).await?) })
    }

    fn vote(&mut self, ballot: Ballot, _: Duration) -> Pending<'_, VoteReply> {
        Box::pin(async move {
            let state = self.link.request(self.identity, Some(Change::Vote(ballot))).await?;
            Ok(VoteReply { vote: state.vote, granted: state.has_granted(&ballot), last: state.last })
        })
    }

    fn append(&self, append: Append, _: Duration) -> Pending<'_, Appended> {
        // A heartbeat only repeats a position that the record has acknowledged.
        let end = if self.class == Class::Urgent {
            None
        } else {
            append.entries.last().map(|entry| entry.id).or(append.previous)
        };
        Box::pin(self.acknowledge(append.vote, end))
    }

    /// A snapshot covers only committed entries, so the record has nothing to store.
    fn install(&mut self, vote: VoteRecord, _: &Head) -> Pending<'_, VoteRecord> {
        Box::pin(async move {
            match self.acknowledge(vote, None).await? {
                Appended::HigherVote(higher) => Ok(higher),
                Appended::Success | Appended::Partial(_) | Appended::Conflict => Ok(vote),
            }
        })
    }

    /// The record holds no lease that a hand-off would have to end.
    fn transfer(
        &mut self,
        _: VoteRecord,
        _: MemberId,
        _: Option<LogIdRecord>,
        _: Duration,
    ) -> Pending<'_, Result<(), TransferRefusal>> {
        Box::pin(std::future::ready(Ok(Ok(()))))
    }
}
