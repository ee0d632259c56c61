//! A member's handle on the record: the queue to its `worker`, and the outcome of the latest request.

use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::Member;
use baton_storage::{LogIdRecord, VoteRecord};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::warn;
use uuid::Uuid;

use super::duty::Need;
use super::rules::{Change, RENEW_INTERVAL, RecordError, RecordState};
use crate::consensus::members::voter::VoteReply;
use crate::consensus::members::wire::Ballot;

/// Maximum number of requests that wait for the store.
pub(super) const MAX_QUEUED: usize = 32;

/// Age up to which the outcome of a request describes the record. One late renewal is tolerated.
pub(super) const VALID_FOR: Duration = RENEW_INTERVAL.saturating_mul(2);

/// The reason why the record refuses a machine that is behind.
const BEHIND: &str = "the other machine has committed entries that this one lacks: start the other machine, or \
                      restore the connection to it";

/// A request for the worker.
#[derive(Debug)]
pub(crate) struct Job {
    /// The identity of the record that the request is meant for.
    pub(super) identity: Uuid,
    /// `None` only reads.
    pub(super) change: Option<Change>,
    /// Receives the record as the request left it.
    pub(super) reply: Option<oneshot::Sender<Result<RecordState, RecordError>>>,
}

/// The record, as a successful request left it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observation {
    pub(super) state: RecordState,
    /// The end of the request.
    pub(super) at: Instant,
    /// The duration of the request.
    pub(super) took: Duration,
    /// The time at which this member first saw the current counter.
    pub(super) changed_at: Instant,
}

/// This member's knowledge of the record in the membership.
#[derive(Debug, Default)]
pub(super) struct Status {
    /// The record's membership entry.
    pub(super) member: Option<Member>,
    /// The highest counter that this member has seen.
    pub(super) highest: u64,
    pub(super) seen: Option<Observation>,
    /// The failure of the latest request.
    pub(super) error: Option<RecordError>,
    /// The end of the latest request.
    pub(super) ended_at: Option<Instant>,
    /// The reason why the configured record is not in the membership.
    absence: Option<String>,
    /// The end of this member's log when the record last refused it as too short.
    refused_log: Option<LogIdRecord>,
}

impl Status {
    /// Returns the outcome of the latest request, if it succeeded recently.
    pub(super) fn current(&self) -> Option<Observation> {
        self.seen.filter(|seen| self.error.is_none() && seen.at.elapsed() < VALID_FOR + seen.took)
    }
}

/// The state that the Raft actor, openraft's clients and the worker share.
#[derive(Debug)]
pub(crate) struct RecordLink {
    jobs: mpsc::Sender<Job>,
    /// The worker holds this lock while it serves requests.
    pub(super) working: tokio::sync::Mutex<()>,
    pub(super) need: watch::Sender<Need>,
    status: Mutex<Status>,
    election_max: Duration,
}

impl RecordLink {
    /// Returns a link, and the queue for its worker.
    pub(crate) fn new(election_max: Duration) -> (Self, mpsc::Receiver<Job>) {
        let (jobs, queue) = mpsc::channel(MAX_QUEUED);
        let need = watch::Sender::default();
        let working = tokio::sync::Mutex::default();
        (Self { jobs, working, need, status: Mutex::default(), election_max }, queue)
    }

    pub(super) fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock()
    }

    /// Returns whether `member` is the record that this link serves.
    pub(crate) fn serves(&self, member: Option<&Member>) -> bool {
        self.status().member.as_ref() == member
    }

    /// Switches to another record. `highest` is the highest counter that this member has seen in that record.
    pub(crate) fn set_record(&self, member: Option<Member>, highest: u64) {
        *self.status() = Status { member, highest, ..Status::default() };
    }

    pub(crate) fn set_need(&self, need: Need) {
        self.need.send_if_modified(|before| std::mem::replace(before, need) != need);
    }

    /// Sets the reason why the configured record is not in the membership.
    pub(crate) fn set_absence(&self, reason: Option<String>) {
        self.status().absence = reason;
    }

    /// Returns whether this node leads and depends on the record.
    pub(crate) fn is_asked(&self) -> bool {
        self.need.borrow().is_asked
    }

    /// Returns whether the record would vote now.
    pub(crate) fn is_usable(&self) -> bool {
        self.status().current().is_some()
    }

    /// Returns the highest counter that this member has seen.
    pub(crate) fn highest_counter(&self) -> u64 {
        self.status().highest
    }

    /// Returns the reason why the record gives no vote, or is not a voter yet.
    pub(crate) fn error(&self) -> Option<String> {
        let status = self.status();
        let is_late = status.seen.is_some() && status.current().is_none();
        let late = is_late.then(|| "the store does not reply".to_owned());
        status.error.as_ref().map(RecordError::to_string).or(late).or_else(|| status.absence.clone())
    }

    /// Returns the reason why the record refuses its vote to a log that ends with `last`.
    pub(crate) fn refusal(&self, last: Option<LogIdRecord>) -> Option<String> {
        self.status().current().filter(|seen| last < seen.state.last).map(|_| BEHIND.to_owned())
    }

    /// Starts a request whose outcome only updates the status, unless another request is under way. Returns whether
    /// it did.
    pub(super) fn begin(&self, identity: Uuid, change: Option<Change>) -> bool {
        let is_idle = self.jobs.capacity() == MAX_QUEUED && self.working.try_lock().is_ok();
        is_idle && self.jobs.try_send(Job { identity, change, reply: None }).is_ok()
    }

    /// Reads the record if no request has ended recently, so that a problem shows before the vote is needed.
    pub(crate) fn probe(&self, identity: Uuid) {
        if self.status().ended_at.is_none_or(|at| at.elapsed() >= RENEW_INTERVAL) {
            self.begin(identity, None);
        }
    }

    /// Starts to record a leader's last committed entry, if the record is usable and lacks it. Returns whether it
    /// did.
    pub(crate) fn checkpoint(
        &self,
        identity: Uuid,
        vote: VoteRecord,
        committed: Option<LogIdRecord>,
    ) -> bool {
        let is_news = self.status().current().is_some_and(|seen| seen.state.last < committed);
        is_news && self.begin(identity, Some(Change::Checkpoint { vote, committed }))
    }

    /// Returns the record after a request that starts later than this call.
    pub(crate) async fn request(
        &self,
        identity: Uuid,
        change: Option<Change>,
    ) -> Result<RecordState, RecordError> {
        let (reply, outcome) = oneshot::channel();
        self.jobs.try_send(Job { identity, change, reply: Some(reply) }).map_err(|_| RecordError::Busy)?;
        outcome.await.unwrap_or(Err(RecordError::Busy))
    }

    /// Checks whether the record would grant a vote.
    ///
    /// If a read takes about as long as the caller waits, the latest one is used. The election then starts, and
    /// extends its timeouts if it fails (see `election_backoff`).
    pub(crate) async fn pre_vote(
        &self,
        identity: Uuid,
        ballot: &Ballot,
        within: Duration,
    ) -> Result<VoteReply, RecordError> {
        let slow = self.status().current().filter(|seen| seen.took * 2 > within);
        let state = match slow {
            Some(seen) => seen.state,
            None => self.request(identity, None).await?,
        };
        let unchanged_for = self.status().seen.map_or(Duration::ZERO, |seen| seen.changed_at.elapsed());
        if ballot.last < state.last
            && std::mem::replace(&mut self.status().refused_log, ballot.last) != ballot.last
        {
            warn!("the vote record refuses its vote, because {BEHIND}");
        }
        let granted = state.pre_votes(ballot, unchanged_for, self.election_max);
        Ok(VoteReply { vote: state.vote, granted, last: state.last })
    }
}
