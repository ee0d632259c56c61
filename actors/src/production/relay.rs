//! The relay delivers clients' posts to the leader, and replies once a quorum has stored them (P3).
//!
//! `waiting -> in flight -> confirming -> replied`. With `sequencer.acknowledge: quorum`, every post passes through
//! the relay. One batch is in flight at a time, which keeps the order. A batch without a result is sent again to
//! the next leader until its deadline. The relay stores nothing: a post without a reply was never acknowledged.
//!
//! On the leader, the relay also passes other members' posts to the app's pool or the sequencer.

mod confirm;
mod handlers;

use std::collections::VecDeque;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Recipient, ResponseFuture, SpawnHandle, WrapFuture};
use baton_messages::raft::LeadershipChanged;
use baton_messages::relay::{AdmitPosts, Admitted, PostResults, RelayError, RelayedPost, SendToLeader};
use baton_messages::sequencer::{CheckQueued, CountAccepted, FindTxs, PostEach, Posted, SubmitError};
use baton_messages::types::{Height, LogIndex};
use baton_storage::Reader;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tracing::debug;

use crate::support::timer::Timer;

/// Number of transactions at which a batch is full.
const BATCH_TXS: usize = 4_096;

/// Size of the transactions, in bytes, at which a batch is full.
const BATCH_BYTES: usize = 1 << 20;

/// Delay before a batch is sent again to the same leader.
const RETRY_AFTER: Duration = Duration::from_millis(25);

/// Relay settings.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// Maximum time for which a post waits for a leader and a quorum.
    pub within: Duration,
    /// Maximum number of posts without a reply.
    pub max_posts: usize,
    /// Maximum total size of their transactions, in bytes.
    pub max_bytes: usize,
}

/// The relay's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Delivers a batch through Raft.
    pub send: Recipient<SendToLeader>,
    /// The app's pool. `None` if the app has none.
    pub pool: Option<Recipient<AdmitPosts>>,
    /// This node's own intake: the app's pool, or else the sequencer.
    pub post_each: Recipient<PostEach>,
    /// Looks up transactions in the sequencer's replay window.
    pub find: Recipient<FindTxs>,
    /// Looks up transactions in the sequencer's queue.
    pub check_queued: Recipient<CheckQueued>,
    /// Counts the transactions in this node's local queue.
    pub count_local: Recipient<CountAccepted>,
}

crate::metrics! {
    /// Relay metrics.
    pub struct Metrics {
        prefix "relay" {
            pub waiting: Gauge => "waiting", "Posts waiting for a quorum to store them";
            pub retries: Counter => "retries", "Posts sent again, because the leader changed or did not reply";
            pub timeouts: Counter => "timeouts", "Posts refused because no quorum stored them in time";
        }
    }
}

/// A post without a result.
#[derive(Debug)]
struct Waiting {
    post: RelayedPost,
    /// This node's tip when the post arrived.
    checked: Height,
    deadline: Instant,
    /// Whether an earlier attempt may have succeeded.
    is_retry: bool,
    reply: oneshot::Sender<Result<Posted, SubmitError>>,
}

fn bytes_of(post: &RelayedPost) -> usize {
    post.txs.iter().map(|tx| tx.0.len()).sum()
}

/// The state of the batch at the front of the waiting posts.
#[derive(Debug)]
enum Phase {
    Idle,
    /// The first `posts` are on their way to the leader.
    Sending {
        posts: usize,
        task: SpawnHandle,
    },
    /// The first posts are with this node's own intake.
    Local,
    /// The next attempt is scheduled.
    Pausing(Timer),
}

/// The relay actor.
#[derive(Debug)]
pub struct Relay {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    /// Number of posts that have a result, and wait until this node has applied it.
    confirming: usize,
    phase: Phase,
    /// Rises with each attempt, so that the result of an abandoned one is ignored.
    attempt: u64,
    /// The reason why the last attempt failed. Until one fails, a post can expire only behind other posts.
    last_failure: String,
    leadership: Option<LeadershipChanged>,
    /// The time until which posts wait for earlier, locally acknowledged ones to reach the leader. `Some(None)` if
    /// such posts may exist and the wait has not begun.
    local_first: Option<Option<Instant>>,
    /// Whether this node's own intake has answered a batch since the start.
    has_answered_locally: bool,
    is_stranger: bool,
    has_disk_error: bool,
    /// Signals applied entries.
    applied: watch::Sender<()>,
    /// Reply channels of pending shutdown requests. `Some` once shutdown has begun.
    leaving: Option<Vec<oneshot::Sender<()>>>,
}

fn stopping() -> SubmitError {
    SubmitError::NotReady("the node is stopping".to_owned())
}

impl Relay {
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, reader: Reader) -> Self {
        Self {
            config,
            local_first: links.pool.is_none().then_some(None),
            links,
            metrics,
            reader,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            confirming: 0,
            phase: Phase::Idle,
            attempt: 0,
            last_failure: "earlier transactions were still waiting".to_owned(),
            leadership: None,
            has_answered_locally: false,
            is_stranger: false,
            has_disk_error: false,
            applied: watch::Sender::new(()),
            leaving: None,
        }
    }

    /// Returns whether this node's own intake answers posts: the node is alone, or must refuse them for a reason
    /// that the sequencer reports.
    fn answers_locally(&self) -> bool {
        self.is_stranger || self.has_disk_error || !self.reader.has_other_members()
    }

    fn relay(
        &mut self,
        posts: Vec<RelayedPost>,
        is_retry: bool,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<PostResults> {
        let checked = self.tip_or_start();
        let deadline = Instant::now() + self.config.within;
        let mut results = Vec::with_capacity(posts.len());
        for post in posts {
            let (reply, result) = oneshot::channel();
            results.push(result);
            let txs = self.waiting.len() + self.confirming;
            let bytes = self.waiting_bytes;
            // The receiver is still alive in `results`.
            if self.leaving.is_some() {
                let _ = reply.send(Err(stopping()));
            } else if txs >= self.config.max_posts || bytes + bytes_of(&post) > self.config.max_bytes {
                let _ = reply.send(Err(SubmitError::QueueFull { txs, bytes }));
            } else {
                self.waiting_bytes += bytes_of(&post);
                self.waiting.push_back(Waiting { post, checked, deadline, is_retry, reply });
            }
        }
        self.begin_batch(ctx);
        Box::pin(async move {
            let mut all = Vec::with_capacity(results.len());
            for result in results {
                all.push(result.await.unwrap_or_else(|_| Err(stopping())));
            }
            all
        })
    }

    fn tip_or_start(&self) -> Height {
        self.reader.tip().height.max(self.reader.initial_height().previous())
    }

    /// Passes posts to this node's pool or sequencer.
    fn admit_here(&self, admit: AdmitPosts) -> ResponseFuture<PostResults> {
        let count = admit.posts.len();
        let failed = move |_| vec![Err(stopping()); count];
        if let Some(pool) = &self.links.pool {
            let results = pool.send(admit);
            return Box::pin(async move { results.await.unwrap_or_else(failed) });
        }
        let posts = admit.posts.into_iter().map(|post| post.checked_at(admit.checked));
        let results = self.links.post_each.send(PostEach(posts.collect()));
        Box::pin(async move { results.await.unwrap_or_else(failed) })
    }

    fn take_front(&mut self, count: usize) -> Vec<Waiting> {
        let taken: Vec<Waiting> = self.waiting.drain(..count).collect();
        self.waiting_bytes -= taken.iter().map(|waiting| bytes_of(&waiting.post)).sum::<usize>();
        taken
    }

    /// Refuses the posts whose deadline has passed. No batch may be in flight.
    fn expire(&mut self) {
        let now = Instant::now();
        let late = self.waiting.iter().take_while(|waiting| waiting.deadline <= now).count();
        self.metrics.timeouts.inc_by(late as u64);
        for waiting in self.take_front(late) {
            let reason = format!(
                "no majority of the cluster confirmed the transaction within {:?} ({}): it may still be included, \
                 and sending it again is safe",
                self.config.within, self.last_failure
            );
            // The client may have disconnected.
            let _ = waiting.reply.send(Err(SubmitError::NotReady(reason)));
        }
    }

    fn next_batch(&self) -> AdmitPosts {
        let mut txs = 0;
        let mut bytes = 0;
        let has_room = |waiting: &&Waiting| {
            let is_first = txs == 0;
            txs += waiting.post.txs.len().max(1);
            bytes += bytes_of(&waiting.post);
            is_first || (txs <= BATCH_TXS && bytes <= BATCH_BYTES)
        };
        let posts = self.waiting.iter().take_while(has_room).map(|waiting| waiting.post.clone()).collect();
        AdmitPosts { posts, checked: self.waiting.front().map(|first| first.checked) }
    }

    fn begin_batch(&mut self, ctx: &mut Context<Self>) {
        if matches!(self.phase, Phase::Idle) {
            self.expire();
            match self.waiting.front().map(|first| first.deadline) {
                None => {}
                Some(_) if self.answers_locally() => self.begin_local(ctx),
                Some(deadline) => self.begin_send(deadline, ctx),
            }
        }
        self.review();
    }

    fn begin_send(&mut self, deadline: Instant, ctx: &mut Context<Self>) {
        let batch = self.next_batch();
        let links = self.links.clone();
        let now = Instant::now();
        let is_active = self.reader.voters_support_sharing();
        let posts = batch.posts.len();
        let waits_for_local = if is_active && let Some(until) = &mut self.local_first {
            now < *until.get_or_insert(now + self.config.within / 2)
        } else {
            false
        };
        // The leader may have activated the shared queue before this node has applied that.
        let stays_local = !is_active && self.has_answered_locally && self.local_first.is_some();
        let sent = async move {
            // A client's earlier transactions may still be in the local queue, and must not be overtaken (hazard B7).
            if (waits_for_local || stays_local) && links.count_local.send(CountAccepted).await != Ok(Some(0))
            {
                return None;
            }
            Some(links.send.send(SendToLeader(batch)).await)
        };
        self.attempt += 1;
        let attempt = self.attempt;
        let sent = tokio::time::timeout_at(deadline, sent).into_actor(self).map(move |sent, this, ctx| {
            if this.attempt != attempt {
                return;
            }
            if is_active && matches!(sent, Ok(Some(_))) {
                this.local_first = None;
            }
            match sent {
                Ok(Some(Ok(result))) => this.end_send(posts, result, ctx),
                Ok(Some(Err(error))) => this.retry(posts, format!("no reply from raft: {error}"), ctx),
                Ok(None) if stays_local => this.begin_local(ctx),
                Ok(None) => this.retry(0, "earlier transactions have not reached the leader".to_owned(), ctx),
                // An attempt that begins just before the deadline says less than the failures before it.
                Err(_) if deadline - now < this.config.within / 2 => {
                    this.retry(posts, this.last_failure.clone(), ctx)
                }
                Err(_) => this.retry(posts, "the leader does not reply".to_owned(), ctx),
            }
        });
        self.phase = Phase::Sending { posts, task: ctx.spawn(sent) };
    }

    fn end_send(&mut self, posts: usize, result: Result<Admitted, RelayError>, ctx: &mut Context<Self>) {
        match result {
            Ok(admitted) if admitted.results.len() == posts => self.end_batch(admitted, true, ctx),
            Ok(admitted) => {
                self.retry(posts, format!("{} results for {posts} posts", admitted.results.len()), ctx)
            }
            Err(RelayError::Unsupported) => self.begin_local(ctx),
            Err(RelayError::NoLeader(reason)) => self.retry(posts, reason, ctx),
            Err(RelayError::TooLarge { bytes, limit }) => {
                self.end_batch(
                    unlogged(vec![Err(SubmitError::TooLarge { bytes, limit }); posts]),
                    false,
                    ctx,
                );
            }
        }
    }

    fn begin_local(&mut self, ctx: &mut Context<Self>) {
        let batch = self.next_batch();
        let is_retry = self.waiting.iter().take(batch.posts.len()).any(|waiting| waiting.is_retry);
        let checked = if is_retry { batch.checked } else { None };
        let results = self.admit_here(AdmitPosts { checked, ..batch });
        self.local_first = self.links.pool.is_none().then_some(None);
        self.phase = Phase::Local;
        self.has_answered_locally = true;
        ctx.spawn(results.into_actor(self).map(|results, this, ctx| {
            // The sequencer refuses the posts if the shared queue was activated meanwhile.
            let is_active = this.reader.voters_support_sharing() && !this.answers_locally();
            this.end_batch(unlogged(results), is_active, ctx);
        }));
    }

    /// Hands out the results of the first posts. With `may_retry`, posts for which the leader was not ready wait on.
    fn end_batch(
        &mut self,
        Admitted { results, index, tip }: Admitted,
        may_retry: bool,
        ctx: &mut Context<Self>,
    ) {
        let mut done = Vec::with_capacity(results.len());
        let mut again = Vec::new();
        let mut failure = None;
        for (waiting, result) in self.take_front(results.len()).into_iter().zip(results) {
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
        self.begin_confirm(done, (index, tip), ctx);
        let posts = again.len();
        for waiting in again.into_iter().rev() {
            self.waiting_bytes += bytes_of(&waiting.post);
            self.waiting.push_front(waiting);
        }
        match failure {
            Some(reason) => self.retry(posts, reason, ctx),
            None => {
                self.phase = Phase::Idle;
                self.begin_batch(ctx);
            }
        }
    }

    /// Records that the first `posts` have an unknown outcome.
    fn mark_unknown(&mut self, posts: usize) {
        self.waiting.iter_mut().take(posts).for_each(|waiting| waiting.is_retry = true);
        self.metrics.retries.inc_by(posts as u64);
    }

    fn retry(&mut self, posts: usize, reason: String, ctx: &mut Context<Self>) {
        debug!(posts, reason, "the leader did not take the posts: retrying");
        self.mark_unknown(posts);
        self.last_failure = reason;
        self.expire();
        self.phase = Phase::Pausing(Timer::start(ctx, RETRY_AFTER, |this: &mut Self, ctx| {
            this.phase = Phase::Idle;
            this.begin_batch(ctx);
        }));
        self.review();
    }

    /// Abandons an attempt at the previous leader, which may never reply.
    fn turn_to_new_leader(&mut self, ctx: &mut Context<Self>) {
        match std::mem::replace(&mut self.phase, Phase::Idle) {
            Phase::Idle => {}
            Phase::Local => self.phase = Phase::Local,
            Phase::Pausing(timer) => timer.cancel(ctx),
            Phase::Sending { posts, task } => {
                ctx.cancel_future(task);
                self.attempt += 1;
                self.mark_unknown(posts);
                "the leader has changed".clone_into(&mut self.last_failure);
            }
        }
        self.begin_batch(ctx);
    }

    /// Updates the gauge, and completes a pending shutdown once every post has its reply.
    fn review(&mut self) {
        let posts = self.waiting.len() + self.confirming;
        self.metrics.waiting.set(i64::try_from(posts).unwrap_or(i64::MAX));
        if posts == 0 {
            self.leave();
        }
    }

    fn leave(&mut self) {
        for ended in self.leaving.iter_mut().flat_map(|leaving| leaving.drain(..)) {
            // The caller may have timed out.
            let _ = ended.send(());
        }
    }
}

/// Wraps results that depend on no log entry.
fn unlogged(results: PostResults) -> Admitted {
    Admitted { results, index: LogIndex::default(), tip: Height::default() }
}
