//! Sends a member's requests to the store, one at a time.
//!
//! A request continues when its caller gives up. Raft's timeouts can be shorter than a write, and the next caller
//! profits from the outcome.

use std::sync::Arc;
use std::time::Duration;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{Member, RECORD_NAME};
use baton_ports::vote_store::{Reply, Stored, ThirdVote, VoteStore, VoteStoreError};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tracing::{error, info, warn};

use super::link::{Job, MAX_QUEUED, Observation, RecordLink};
use super::rules::{COUNTER_AFTER_RESTORE, Change, RecordError, RecordState};
use crate::consensus::members::metrics::Metrics;
use crate::support::log_throttle::LogThrottle;

/// Timeout for one call to the store.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of writes per request that may end in a conflict.
const MAX_ATTEMPTS: usize = 4;
/// Time without a write after which a member tests one. A full or read-only store still serves reads.
const WRITE_TEST_INTERVAL: Duration = Duration::from_secs(15);

pub(super) async fn call<T>(reply: Reply<T>) -> Result<T, VoteStoreError> {
    let late = || VoteStoreError::Unavailable(format!("no reply within {CALL_TIMEOUT:?}"));
    timeout(CALL_TIMEOUT, reply).await.map_err(|_| late())?
}

fn open(access: &ThirdVote, address: &str) -> Result<Arc<dyn VoteStore>, VoteStoreError> {
    let unset =
        || VoteStoreError::Invalid(format!("this node has no client for {address}: set raft.record.url"));
    access.stores.as_ref().ok_or_else(unset)?.open(address)
}

/// Writes a new record to `address`, and returns its membership entry.
pub(crate) async fn claim(
    link: &RecordLink,
    access: &ThirdVote,
    address: &str,
    new: RecordState,
) -> Result<Member, RecordError> {
    let _working = link.working.lock().await;
    let store = open(access, address)?;
    let written = match call(store.read()).await? {
        None => store.create(new.encode()),
        Some(found) => {
            new.may_replace(&found.value)?;
            store.replace(&found, new.encode())
        }
    };
    let storage = new.identity(&call(written).await?.uid);
    Ok(Member { name: RECORD_NAME.to_owned(), address: address.to_owned(), storage, witness: true })
}

/// The client for one record.
struct Session {
    member: Member,
    store: Arc<dyn VoteStore>,
    /// The object as the previous request left it. A write can start from it, because a conflict reveals a change.
    known: Option<(Stored, RecordState)>,
    /// The time of the last write, or else of the session's start. `None` after a failed write: a read then proves nothing.
    writable_at: Option<Instant>,
}

impl Session {
    /// Replaces the object. A conflict also shows that the store takes writes.
    async fn write(&mut self, stored: &Stored, value: String) -> Result<Stored, VoteStoreError> {
        let written = call(self.store.replace(stored, value)).await;
        self.writable_at = matches!(written, Ok(_) | Err(VoteStoreError::Conflict)).then(Instant::now);
        written
    }

    /// Reads the record, and checks that it may still vote.
    async fn read(&self, link: &RecordLink) -> Result<(Stored, RecordState), RecordError> {
        let stored = call(self.store.read()).await?.ok_or(RecordError::Missing)?;
        let state = RecordState::of(&stored, self.member.storage)?;
        if !state.is_restored(link.highest_counter()) {
            return Ok((stored, state));
        }
        // Other members' writes may raise the counter again, which does not bring the lost ones back.
        if link.serves(Some(&self.member)) {
            link.status().highest = COUNTER_AFTER_RESTORE;
        }
        if !state.restored {
            // The next read repeats this write if it fails.
            let mut marked = state;
            marked.restored = true;
            let _ = call(self.store.replace(&stored, marked.encode())).await;
        }
        Err(RecordError::Restored)
    }

    /// Applies a change, and returns the resulting record. A refusal always rests on a new read.
    async fn apply(
        &mut self,
        link: &RecordLink,
        change: Option<Change>,
        metrics: &Metrics,
    ) -> Result<RecordState, RecordError> {
        let after = |state: &RecordState| state.after(change.as_ref()?);
        let mut known = self.known.take().filter(|(_, state)| after(state).is_some());
        for _ in 0..MAX_ATTEMPTS {
            let (mut stored, state) = match known.take() {
                Some(known) => known,
                None => self.read(link).await?,
            };
            let Some(next) = after(&state) else { return Ok(self.known.insert((stored, state)).1) };
            if planted(Mutation::RecordWithoutCas) {
                stored = call(self.store.read()).await?.unwrap_or(stored);
            }
            match self.write(&stored, next.encode()).await {
                Ok(written) => {
                    metrics.record_writes.inc();
                    return Ok(self.known.insert((written, next)).1);
                }
                Err(VoteStoreError::Conflict) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(VoteStoreError::Conflict.into())
    }

    /// Writes the record back unchanged, as a test.
    async fn rewrite(&mut self) -> Result<(), RecordError> {
        let Some((stored, _)) = self.known.take() else { return Ok(()) };
        match self.write(&stored, stored.value.clone()).await {
            Ok(_) | Err(VoteStoreError::Conflict) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// The task that owns a member's connection to the store.
pub(crate) struct Worker {
    link: Arc<RecordLink>,
    access: ThirdVote,
    metrics: Metrics,
    session: Option<Session>,
    throttle: LogThrottle,
}

impl Worker {
    pub(crate) fn new(link: Arc<RecordLink>, access: ThirdVote, metrics: Metrics) -> Self {
        Self { link, access, metrics, session: None, throttle: LogThrottle::default() }
    }

    /// Serves the queue. The reads of a batch share one request, so that they do not delay commits.
    pub(crate) async fn run(mut self, mut queue: mpsc::Receiver<Job>) {
        let link = self.link.clone();
        let mut batch = Vec::new();
        while queue.recv_many(&mut batch, MAX_QUEUED).await > 0 {
            let _working = link.working.lock().await;
            batch.sort_by_key(|job| job.change.is_none());
            let mut latest = None;
            for Job { identity, change, reply } in batch.drain(..) {
                let member = link.status().member.clone().filter(|member| member.storage == identity);
                let is_wanted = reply.as_ref().is_none_or(|reply| !reply.is_closed());
                if !is_wanted {
                    continue;
                }
                let Some(member) = member else { continue };
                let outcome = match latest.take().filter(|(of, _)| change.is_none() && *of == identity) {
                    Some((_, outcome)) => outcome,
                    None => self.serve(member, change, reply.is_none()).await,
                };
                if let Some(reply) = reply {
                    let _ = reply.send(outcome.clone());
                }
                latest = Some((identity, outcome));
            }
        }
    }

    /// `has_time` is set if no caller waits for the outcome.
    async fn serve(
        &mut self,
        member: Member,
        change: Option<Change>,
        has_time: bool,
    ) -> Result<RecordState, RecordError> {
        let began = Instant::now();
        let outcome = async {
            let session = match self.session.take().filter(|session| session.member == member) {
                Some(session) => session,
                None => Session {
                    store: open(&self.access, &member.address)?,
                    member: member.clone(),
                    known: None,
                    writable_at: Some(began),
                },
            };
            let session = self.session.insert(session);
            let state = session.apply(&self.link, change, &self.metrics).await?;
            if session.writable_at.is_none_or(|at| has_time && at.elapsed() >= WRITE_TEST_INTERVAL) {
                session.rewrite().await?;
            }
            Ok(state)
        };
        let outcome = outcome.await;
        if let (Some(session), Err(RecordError::Store(VoteStoreError::Denied(_)))) =
            (&mut self.session, &outcome)
        {
            session.writable_at = None;
        }
        if self.link.serves(Some(&member)) {
            self.note(&member.address, began, &outcome);
        }
        outcome
    }

    /// Publishes the outcome of a request, and logs changes.
    fn note(&mut self, address: &str, began: Instant, outcome: &Result<RecordState, RecordError>) {
        let mut status = self.link.status();
        let at = Instant::now();
        status.ended_at = Some(at);
        match outcome {
            Ok(state) => {
                let unchanged = status.seen.filter(|seen| seen.state.counter == state.counter);
                let changed_at = unchanged.map_or(at, |seen| seen.changed_at);
                status.seen = Some(Observation { state: *state, at, took: at - began, changed_at });
                status.highest = status.highest.max(state.counter);
                if status.error.take().is_some() {
                    info!(address, "the vote record is usable again");
                }
            }
            Err(error) => {
                self.metrics.record_failures.inc();
                status.error = Some(error.clone());
                if !self.throttle.should_log(&error.to_string()) {
                } else if error.is_permanent() {
                    error!(address, trouble = %error, "the vote record is lost")
                } else {
                    warn!(address, trouble = %error, "cannot use the vote record: both machines must keep running")
                }
            }
        }
    }
}
