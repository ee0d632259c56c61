//! Sends batches of posts to the leader, or to this node's own intake, and handles their results.

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, SpawnHandle, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::relay::{AdmitPosts, Admitted, PostResults, RelayError, ReplyAfter, SendToLeader};
use baton_messages::sequencer::{CountAccepted, SubmitError};
use baton_messages::types::{Height, LogIndex};
use tokio::time::Instant;
use tracing::debug;

use super::Relay;
use super::backlog::{Waiting, bytes_of};
use super::confirm::reply;
use crate::support::send_window::Turn;
use crate::support::timer::Timer;

/// Delay before a batch is sent again to the same leader.
const RETRY_AFTER: Duration = Duration::from_millis(25);

/// A batch without a result.
#[derive(Debug)]
pub(super) struct InFlight {
    pub(super) posts: Vec<Waiting>,
    pub(super) bytes: usize,
    /// The call to the leader. `None` if the batch is with this node's own intake.
    call: Option<SpawnHandle>,
}

impl InFlight {
    fn new(posts: Vec<Waiting>, call: Option<SpawnHandle>) -> Self {
        let bytes = posts.iter().map(|waiting| bytes_of(&waiting.post)).sum();
        Self { posts, bytes, call }
    }
}

fn request_of(posts: &[Waiting]) -> AdmitPosts {
    AdmitPosts {
        posts: posts.iter().map(|waiting| waiting.post.clone()).collect(),
        checked: posts.first().map(|first| first.checked),
    }
}

/// Returns the event after which a batch gets its replies. Only this node's queue and chain explain the refusal of a
/// repeated post.
fn reply_after(posts: &[Waiting]) -> ReplyAfter {
    if posts.iter().all(|waiting| waiting.reply_after == ReplyAfter::Commit && !waiting.is_retry) {
        ReplyAfter::Commit
    } else {
        ReplyAfter::Apply
    }
}

impl Relay {
    /// Sends the next batch if it is its turn.
    pub(super) fn begin_batch(&mut self, ctx: &mut Context<Self>) {
        if self.pause.is_none() && !self.backlog.is_empty() {
            match self.window.turn(self.in_flight.values().map(|batch| batch.bytes)) {
                Turn::Now => self.send_batch(ctx),
                Turn::At(time) => self.schedule_batch(time, ctx),
                Turn::AfterReply => {}
            }
        }
        self.review();
    }

    fn schedule_batch(&mut self, time: Instant, ctx: &mut Context<Self>) {
        self.next_batch.get_or_insert_with(|| {
            Timer::start(ctx, time.saturating_duration_since(Instant::now()), |this: &mut Self, ctx| {
                this.next_batch = None;
                this.begin_batch(ctx);
            })
        });
    }

    fn send_batch(&mut self, ctx: &mut Context<Self>) {
        self.expire();
        let sent = self.in_flight.values().flat_map(|batch| &batch.posts);
        let busy: BTreeSet<_> = sent.map(|waiting| waiting.sender).collect();
        let posts = self.backlog.take_batch(&busy);
        // The interval also begins if every sender is busy, so that not each arrival searches the backlog.
        self.window.begin_interval();
        match posts.first().map(|first| first.deadline) {
            None => {}
            Some(_) if self.answers_locally() => self.begin_local(posts, ctx),
            Some(deadline) => self.begin_send(posts, deadline, ctx),
        }
    }

    /// Refuses the posts in the backlog whose deadline has passed.
    fn expire(&mut self) {
        for waiting in self.backlog.take_expired(Instant::now()) {
            self.metrics.timeouts.inc();
            let reason = format!(
                "no majority of the cluster confirmed the transaction within {:?} ({}): it may still be included, \
                 and sending it again is safe",
                self.config.within, self.last_failure
            );
            // The client may have disconnected.
            let _ = waiting.reply.send(Err(SubmitError::NotReady(reason)));
        }
    }

    fn begin_send(&mut self, posts: Vec<Waiting>, deadline: Instant, ctx: &mut Context<Self>) {
        let mut request = SendToLeader { posts: request_of(&posts), reply_after: reply_after(&posts) };
        if planted(Mutation::RepeatWithNewTip) {
            request.posts.checked = Some(self.tip_or_start());
        }
        let links = self.links.clone();
        let now = Instant::now();
        let waits_for_local = if let Some(until) = &mut self.local_first {
            now < *until.get_or_insert(now + self.config.within / 2)
        } else {
            false
        };
        let sent = async move {
            // A client's earlier transactions may still be in the local queue, and must not be overtaken (hazard B7).
            if waits_for_local && links.count_local.send(CountAccepted).await != Ok(Some(0)) {
                return None;
            }
            Some(links.send.send(request).await)
        };
        self.attempt += 1;
        let attempt = self.attempt;
        let sent = tokio::time::timeout_at(deadline, sent).into_actor(self).map(move |sent, this, ctx| {
            let Some(InFlight { posts, .. }) = this.in_flight.remove(&attempt) else { return };
            if matches!(sent, Ok(Some(_))) {
                this.local_first = None;
            }
            match sent {
                Ok(Some(Ok(result))) => this.end_send(posts, result, now.elapsed(), ctx),
                Ok(Some(Err(error))) => this.retry(posts, format!("no reply from raft: {error}"), ctx),
                Ok(None) => {
                    this.backlog.put_back(posts);
                    this.retry(
                        Vec::new(),
                        "earlier transactions have not reached the leader".to_owned(),
                        ctx,
                    );
                }
                // This attempt had little time, so the previous failure is the more useful reason.
                Err(_) if deadline - now < this.config.within / 2 => {
                    this.retry(posts, this.last_failure.clone(), ctx)
                }
                Err(_) => this.retry(posts, "the leader does not reply".to_owned(), ctx),
            }
        });
        self.in_flight.insert(attempt, InFlight::new(posts, Some(ctx.spawn(sent))));
    }

    fn end_send(
        &mut self,
        posts: Vec<Waiting>,
        result: Result<Admitted, RelayError>,
        took: Duration,
        ctx: &mut Context<Self>,
    ) {
        let count = posts.len();
        match result {
            Ok(admitted) if admitted.results.len() == count => {
                self.window.record_reply(took);
                self.end_batch(posts, admitted, true, ctx);
            }
            Ok(admitted) => {
                self.retry(posts, format!("{} results for {count} posts", admitted.results.len()), ctx)
            }
            Err(RelayError::NoLeader(reason)) => self.retry(posts, reason, ctx),
            Err(RelayError::TooLarge { bytes, limit }) => {
                let results = vec![Err(SubmitError::TooLarge { bytes, limit }); count];
                self.end_batch(posts, unlogged(results), false, ctx);
            }
        }
    }

    fn begin_local(&mut self, posts: Vec<Waiting>, ctx: &mut Context<Self>) {
        let request = request_of(&posts);
        let is_retry = posts.iter().any(|waiting| waiting.is_retry);
        let checked = if is_retry { request.checked } else { None };
        let results = self.admit_here(AdmitPosts { checked, ..request });
        self.local_first = self.links.pool.is_none().then_some(None);
        self.window.reset();
        self.attempt += 1;
        let attempt = self.attempt;
        self.in_flight.insert(attempt, InFlight::new(posts, None));
        ctx.spawn(results.into_actor(self).map(move |results, this, ctx| {
            let Some(InFlight { posts, .. }) = this.in_flight.remove(&attempt) else { return };
            // The sequencer refuses the posts if another member has joined meanwhile.
            let may_retry = !this.answers_locally();
            this.end_batch(posts, unlogged(results), may_retry, ctx);
        }));
    }

    /// Hands out the results of a batch. With `may_retry`, posts for which the leader was not ready are sent again.
    fn end_batch(
        &mut self,
        posts: Vec<Waiting>,
        Admitted { results, index, tip }: Admitted,
        may_retry: bool,
        ctx: &mut Context<Self>,
    ) {
        let reply_after = reply_after(&posts);
        let mut done = Vec::with_capacity(results.len());
        let mut again = Vec::new();
        let mut failure = None;
        for (waiting, result) in posts.into_iter().zip(results) {
            baton_ports::step!(
                "tx.relay",
                waiting.post.txs.iter().map(|tx| Trace::Tx(tx.hash())),
                (waiting.deadline - self.config.within).elapsed(),
                error = result.as_ref().err().map(tracing::field::display)
            );
            match result {
                Err(SubmitError::NotReady(reason)) if may_retry => {
                    failure = Some(reason);
                    again.push(waiting);
                }
                // The height is the relay's, not the client's.
                Err(SubmitError::TooOld { since, window }) if waiting.post.since != Some(since) => {
                    let reason = format!(
                        "this member was at block {since}, and the leader's replay window begins at {window}"
                    );
                    done.push((waiting, Err(SubmitError::NotReady(reason))));
                }
                result => done.push((waiting, result)),
            }
        }
        match reply_after {
            ReplyAfter::Commit => reply(done),
            ReplyAfter::Apply => self.begin_confirm(done, (index, tip), ctx),
        }
        match failure {
            Some(reason) => self.retry(again, reason, ctx),
            None => self.begin_batch(ctx),
        }
    }

    /// Returns posts with an unknown outcome to the backlog.
    fn put_back_unknown(&mut self, mut posts: Vec<Waiting>) {
        posts.iter_mut().for_each(|waiting| waiting.is_retry = true);
        self.metrics.retries.inc_by(posts.len() as u64);
        self.backlog.put_back(posts);
    }

    fn retry(&mut self, posts: Vec<Waiting>, reason: String, ctx: &mut Context<Self>) {
        debug!(posts = posts.len(), reason, "the leader did not take the posts: retrying");
        self.put_back_unknown(posts);
        self.last_failure = reason;
        self.expire();
        self.pause.get_or_insert_with(|| {
            Timer::start(ctx, RETRY_AFTER, |this: &mut Self, ctx| {
                this.pause = None;
                this.begin_batch(ctx);
            })
        });
        self.review();
    }

    /// Abandons the attempts at the previous leader, which may never reply.
    pub(super) fn turn_to_new_leader(&mut self, ctx: &mut Context<Self>) {
        if let Some(timer) = self.pause.take() {
            timer.cancel(ctx);
        }
        for (attempt, batch) in std::mem::take(&mut self.in_flight) {
            if let Some(call) = batch.call {
                ctx.cancel_future(call);
                self.put_back_unknown(batch.posts);
                "the leader has changed".clone_into(&mut self.last_failure);
            } else {
                self.in_flight.insert(attempt, batch);
            }
        }
        self.window.reset();
        self.begin_batch(ctx);
    }
}

/// Wraps results that depend on no log entry.
fn unlogged(results: PostResults) -> Admitted {
    Admitted { results, index: LogIndex::default(), tip: Height::default() }
}
