//! The relay delivers clients' posts to the leader, and replies once a quorum has stored them (P3).
//!
//! `waiting -> in flight -> confirming -> replied`. A batch without a result is sent again to the next leader until
//! its deadline. The relay stores nothing: a post without a reply was never acknowledged.
//!
//! Several batches can be on their way to a distant leader, and arrive in any order. A sender's posts are in at most
//! one of them, which keeps that sender's order.
//!
//! On the leader, the relay also passes other members' posts to the app's pool or the sequencer.

mod backlog;
mod confirm;
mod handlers;
mod sending;

use std::collections::BTreeMap;
use std::time::Duration;

use actix::{Context, Recipient, ResponseFuture};
use baton_messages::raft::LeadershipChanged;
use baton_messages::relay::{AdmitPosts, PostResults, RelayPosts, SendToLeader};
use baton_messages::sequencer::{CheckQueued, CountAccepted, FindTxs, PostEach, SubmitError};
use baton_messages::types::Height;
use baton_storage::Reader;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use self::backlog::{Backlog, Waiting, bytes_of};
use self::sending::InFlight;
use crate::support::send_window::SendWindow;
use crate::support::timer::Timer;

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

baton_ports::metrics! {
    /// Relay metrics.
    pub struct Metrics {
        prefix "relay" {
            pub waiting: Gauge => "waiting", "Posts waiting for a quorum to store them";
            pub retries: Counter => "retries", "Posts sent again, because the leader changed or did not reply";
            pub timeouts: Counter => "timeouts", "Posts refused because no quorum stored them in time";
        }
    }
}

/// The relay actor.
#[derive(Debug)]
pub struct Relay {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    backlog: Backlog,
    /// Number of posts that the backlog has ever taken.
    arrivals: u64,
    /// The batches without a result, by attempt. The result of an abandoned attempt is ignored.
    in_flight: BTreeMap<u64, InFlight>,
    /// Number of posts that have a result, and wait until this node has applied it.
    confirming: usize,
    window: SendWindow,
    /// The timer that lets the next batch follow those in flight.
    next_batch: Option<Timer>,
    /// The timer that ends the pause after a failure.
    pause: Option<Timer>,
    /// The number of the last attempt.
    attempt: u64,
    /// The reason why the last attempt failed. Until one fails, a post can expire only behind other posts.
    last_failure: String,
    leadership: Option<LeadershipChanged>,
    /// The time until which posts wait for earlier, locally acknowledged ones to reach the leader. `Some(None)` if
    /// such posts may exist and the wait has not begun.
    local_first: Option<Option<Instant>>,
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
            backlog: Backlog::default(),
            arrivals: 0,
            in_flight: BTreeMap::new(),
            confirming: 0,
            window: SendWindow::default(),
            next_batch: None,
            pause: None,
            attempt: 0,
            last_failure: "earlier transactions were still waiting".to_owned(),
            leadership: None,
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

    /// Adds posts to the backlog.
    fn relay(&mut self, message: RelayPosts, ctx: &mut Context<Self>) -> ResponseFuture<PostResults> {
        let RelayPosts { posts, senders, is_retry, reply_after } = message;
        let checked = self.tip_or_start();
        let deadline = Instant::now() + self.config.within;
        let mut results = Vec::with_capacity(posts.len());
        for (index, post) in posts.into_iter().enumerate() {
            let (reply, result) = oneshot::channel();
            results.push(result);
            let (undecided, bytes) = self.undecided();
            let txs = undecided + self.confirming;
            // The receiver is still alive in `results`.
            if self.leaving.is_some() {
                let _ = reply.send(Err(stopping()));
            } else if txs >= self.config.max_posts || bytes + bytes_of(&post) > self.config.max_bytes {
                let _ = reply.send(Err(SubmitError::QueueFull { txs, bytes }));
            } else {
                self.arrivals += 1;
                let number = self.arrivals;
                let sender = senders.get(index).copied();
                self.backlog.push(Waiting {
                    number,
                    post,
                    sender,
                    checked,
                    deadline,
                    is_retry,
                    reply_after,
                    reply,
                });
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

    /// Returns the number of posts without a result, and the size of their transactions in bytes.
    fn undecided(&self) -> (usize, usize) {
        let backlog = (self.backlog.len(), self.backlog.bytes());
        self.in_flight.values().fold(backlog, |sum, batch| (sum.0 + batch.posts.len(), sum.1 + batch.bytes))
    }

    /// Updates the gauge, and completes a pending shutdown once every post has its reply.
    fn review(&mut self) {
        let posts = self.undecided().0 + self.confirming;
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
