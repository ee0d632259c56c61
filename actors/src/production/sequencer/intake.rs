//! Transaction intake: validate, write to disk, then accept.
//!
//! A *post* is one request's list of transactions, which is accepted or refused as a whole. A post is *too
//! old* if blocks after its `since` height have already left the replay window.
//!
//! The sequencer *scans* committed blocks in order: it removes their transactions from the queue and adds
//! them to the replay window.

use actix::{ActorFutureExt, AsyncContext, Context, ResponseFuture, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sequencer::{PostTxs, Posted, QueueChanged, Receipt, SubmitError};
use baton_messages::types::{Hash, Height, Place, Tx};
use baton_storage::backend::StoreError;
use hashbrown::{HashMap, HashSet};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::error;

use super::Sequencer;

/// Chain positions of submitted transactions that are already in a block.
type Found = HashMap<Hash, Place>;

/// Reason given for refusing transactions before this node has joined a cluster.
pub const NO_CLUSTER: &str = "this node has not joined a cluster yet";

/// The result of each post of a submission, in order.
type Results = Vec<Result<Posted, SubmitError>>;

/// Posts that arrived together and are waiting to be written to disk.
pub(super) struct Submission {
    /// Transactions of all admitted posts.
    pub(super) txs: Vec<(Hash, Tx)>,
    /// For each post, its number of transactions or the reason why it was refused.
    posts: Vec<Result<usize, SubmitError>>,
    /// Transactions that were already in the chain when the posts arrived. Their positions are saved here,
    /// because the replay window may evict them before the reply is sent.
    found: Found,
    /// Height of the last block that the sequencer had scanned when the posts arrived.
    checked: Height,
    pub(super) arrived: Instant,
    reply: oneshot::Sender<Results>,
}

impl Submission {
    /// Replies with `error` for each admitted post.
    fn fail(self, error: &SubmitError) {
        let results = self.posts.into_iter().map(|post| post.and_then(|_| Err(error.clone())));
        // The client may have disconnected.
        let _ = self.reply.send(results.collect());
    }
}

fn stopping() -> SubmitError {
    SubmitError::NotReady("the node is stopping".to_owned())
}

impl Sequencer {
    /// Adds all transactions to the queue, or none. The future resolves once they are durable.
    pub(super) fn submit(
        &mut self,
        txs: Vec<Tx>,
        since: Option<Height>,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<Result<Posted, SubmitError>> {
        let results = self.submit_each(vec![PostTxs { txs, since }], ctx);
        Box::pin(async move { results.await.pop().expect("each post has a result") })
    }

    /// Like `submit`, but for several posts that share one disk sync and one reply.
    pub(super) fn submit_each(
        &mut self,
        posts: Vec<PostTxs>,
        ctx: &mut Context<Self>,
    ) -> impl Future<Output = Results> + use<> {
        self.reload_if_reopened(ctx);
        let count = posts.len();
        let ready = self.check_ready();
        let mut txs = Vec::with_capacity(count);
        let mut found = Found::new();
        let admit = |post| ready.clone().and_then(|()| self.admit(post, &mut txs, &mut found));
        let posts: Vec<_> = posts.into_iter().map(admit).collect();
        let (reply, results) = oneshot::channel();
        let submission =
            Submission { txs, posts, found, checked: self.scanned, arrived: Instant::now(), reply };
        if submission.posts.iter().any(Result::is_ok) {
            self.incoming.push(submission);
            self.begin_append(ctx);
        } else {
            submission.fail(&stopping());
        }
        async move { results.await.unwrap_or_else(|_| vec![Err(stopping()); count]) }
    }

    /// Adds all of a post's transactions to the next append, or none. Returns their number.
    fn admit(
        &mut self,
        PostTxs { txs, since }: PostTxs,
        admitted: &mut Vec<(Hash, Tx)>,
        found: &mut Found,
    ) -> Result<usize, SubmitError> {
        let before = admitted.len();
        let examined = self.check(&txs, since).and_then(|()| {
            admitted.extend(txs.into_iter().map(|tx| (tx.hash(), tx)));
            self.examine(&admitted[before..], since, found)
        });
        if let Err(error) = examined {
            admitted.truncate(before);
            match error {
                SubmitError::QueueFull { .. } => self.metrics.refused_full.inc(),
                SubmitError::TooOld { .. } => self.metrics.refused_old.inc(),
                SubmitError::TooLarge { .. } | SubmitError::Empty | SubmitError::NotReady(_) => 0,
            };
            return Err(error);
        }
        let txs = &admitted[before..];
        self.incoming_posts += 1;
        self.incoming_txs += txs.len();
        self.incoming_bytes += bytes_of(txs);
        Ok(txs.len())
    }

    /// Checks whether this node currently accepts transactions.
    fn check_ready(&self) -> Result<(), SubmitError> {
        if self.leaving.is_some() {
            return Err(stopping());
        }
        if self.links.host.is_witness {
            return Err(SubmitError::NotReady("this node is a witness".to_owned()));
        }
        if let Some(error) = self.disk_error.as_ref().or(self.read_error.as_ref()) {
            return Err(SubmitError::NotReady(error.clone()));
        }
        if self.config.awaits_cluster && self.reader.applied().is_none() {
            return Err(SubmitError::NotReady(NO_CLUSTER.to_owned()));
        }
        let start = self.window_start();
        if self.scanned < start {
            let left = self.reader.tip().height.0 - self.scanned.0;
            return Err(SubmitError::NotReady(format!(
                "this node is catching up: {left} blocks behind its cluster"
            )));
        }
        if let Some(doubt) = &self.doubt {
            return Err(SubmitError::NotReady(doubt.clone()));
        }
        if let Some(member) = &self.stranger_to {
            return Err(SubmitError::NotReady(format!(
                "removed from the cluster, according to {member}: post to a member, or add this node again \
                 (`baton cluster add`)"
            )));
        }
        Ok(())
    }

    /// Runs the cheap checks, which do not need the hash of every transaction. Running them first keeps the
    /// cost of refusing a flood of requests low.
    fn check(&self, txs: &[Tx], since: Option<Height>) -> Result<(), SubmitError> {
        for tx in txs {
            if tx.0.is_empty() {
                return Err(SubmitError::Empty);
            }
            if tx.0.len() > self.config.max_tx_bytes {
                return Err(SubmitError::TooLarge { bytes: tx.0.len(), limit: self.config.max_tx_bytes });
            }
        }
        // A transaction that is already queued or in the replay window needs no queue space. Its post still
        // counts towards `max_waiting`.
        let is_new = |tx: &Tx| !self.is_known(&tx.hash());
        // Do not report `QueueFull` for a post that is too old, because that error invites the client to
        // retry. `examine` reports `TooOld` instead.
        let is_too_old = since.is_some_and(|since| self.is_too_old(since));
        let has_no_room = || !is_too_old && !self.has_room(1, 0) && txs.iter().any(is_new);
        if self.incoming_posts >= self.config.max_waiting || has_no_room() {
            Err(self.full())
        } else {
            Ok(())
        }
    }

    /// Looks up duplicates, and refuses new transactions if the post is too old or the queue is full.
    fn examine(
        &self,
        txs: &[(Hash, Tx)],
        since: Option<Height>,
        found: &mut Found,
    ) -> Result<(), SubmitError> {
        let mut new = 0;
        let mut new_bytes = 0;
        for (hash, tx) in txs {
            if let Some(place) = self.window.place(hash) {
                found.insert(*hash, place);
            } else if !self.queue.contains(hash) {
                new += 1;
                new_bytes += tx.0.len();
            }
        }
        if let Some(since) = since.filter(|since| new > 0 && self.is_too_old(*since)) {
            return Err(SubmitError::TooOld { since, window: self.window_begins() });
        }
        if new > 0 && !self.has_room(new, new_bytes) {
            return Err(self.full());
        }
        self.metrics.duplicates.inc_by((txs.len() - new) as u64);
        Ok(())
    }

    /// Returns whether any block above height `since` has already left the replay window. The sequencer
    /// cannot detect duplicates of the transactions in such a block.
    fn is_too_old(&self, since: Height) -> bool {
        since < self.window_begins().previous()
    }

    /// Returns the number and total size of queued transactions, including those not yet on disk.
    fn held(&self) -> (usize, usize) {
        let incoming = if planted(Mutation::QueueWithoutIncoming) { 0 } else { self.incoming_txs };
        let (txs, bytes) = self.rounds.counted_twice();
        (
            (self.queue.len() + incoming).saturating_sub(txs),
            (self.queue.bytes() + self.incoming_bytes).saturating_sub(bytes),
        )
    }

    fn has_room(&self, txs: usize, bytes: usize) -> bool {
        let held = self.held();
        held.0 + txs <= self.config.max_txs && held.1 + bytes <= self.config.max_bytes
    }

    fn full(&self) -> SubmitError {
        let (txs, bytes) = self.held();
        SubmitError::QueueFull { txs, bytes }
    }

    pub(super) fn is_known(&self, hash: &Hash) -> bool {
        self.queue.contains(hash) || self.window.place(hash).is_some()
    }

    /// Returns the highest block that may be scanned while submissions are pending.
    ///
    /// A submission is checked against the replay window again once it is on disk. That check needs every
    /// block that was scanned since the submission arrived, so the scan must not push those blocks out of the
    /// window.
    pub(super) fn scan_limit(&self) -> Height {
        let since = self.appending_since.or_else(|| self.incoming.first().map(|first| first.checked));
        let window = u64::try_from(self.config.replay_window).unwrap_or(u64::MAX);
        since.map_or(Height(u64::MAX), |since| Height(since.0.saturating_add(window)))
    }

    /// Returns the chain position of a submitted transaction, if it is in a block.
    ///
    /// The replay window was searched when the submission arrived. The search is repeated only if blocks were
    /// scanned since then.
    pub(super) fn place_of(&self, submission: &Submission, hash: &Hash) -> Option<Place> {
        let since = || if self.scanned > submission.checked { self.window.place(hash) } else { None };
        submission.found.get(hash).copied().or_else(since)
    }

    /// Writes all submissions that arrived during the previous append to disk in one batch, or to the log.
    pub(super) fn begin_append(&mut self, ctx: &mut Context<Self>) {
        if self.appending {
            return self.begin_successor(ctx);
        }
        if self.shares() {
            return self.begin_share(ctx);
        }
        if self.incoming.is_empty() {
            return;
        }
        self.appending = true;
        let submissions = std::mem::take(&mut self.incoming);
        self.appending_since = submissions.first().map(|first| first.checked);
        let mut fresh = HashSet::with_capacity(self.incoming_txs);
        self.incoming_posts = 0;
        self.incoming_txs = 0;
        self.incoming_bytes = 0;
        let txs: Vec<(Hash, Tx)> = submissions
            .iter()
            .flat_map(|submission| {
                submission.txs.iter().filter(|(hash, _)| self.place_of(submission, hash).is_none())
            })
            .filter(|(hash, _)| !self.queue.contains(hash) && fresh.insert(*hash))
            .cloned()
            .collect();
        // These transactions count as incoming until they are in the queue.
        self.incoming_txs += txs.len();
        self.incoming_bytes += bytes_of(&txs);
        let append = self.store.append(txs.iter().map(|(_, tx)| tx.clone()).collect(), self.scanned);
        let done = append.into_actor(self).map(move |orders, this, ctx| {
            this.end_append(orders, txs, submissions, ctx);
        });
        ctx.spawn(done);
    }

    fn end_append(
        &mut self,
        orders: Result<Vec<u64>, StoreError>,
        txs: Vec<(Hash, Tx)>,
        submissions: Vec<Submission>,
        ctx: &mut Context<Self>,
    ) {
        self.appending = false;
        self.appending_since = None;
        self.incoming_txs -= txs.len();
        self.incoming_bytes -= bytes_of(&txs);
        match orders {
            Ok(orders) => {
                fail::fail_point!("sequencer.before_ack");
                self.accept(&orders, txs, submissions);
                fail::fail_point!("sequencer.after_ack");
            }
            Err(error) => {
                error!(%error, "cannot store transactions");
                let error = SubmitError::NotReady(error.to_string());
                submissions.into_iter().for_each(|submission| submission.fail(&error));
            }
        }
        self.begin_append(ctx);
        self.begin_forward(ctx);
    }

    fn accept(&mut self, orders: &[u64], txs: Vec<(Hash, Tx)>, submissions: Vec<Submission>) {
        let now = Instant::now();
        let mut obsolete = Vec::new();
        let has_new_blocks = submissions.first().is_some_and(|first| self.scanned > first.checked);
        self.metrics.accepted.inc_by(txs.len() as u64);
        let for_pool = self.links.pool.as_ref().map(|_| txs.clone());
        for (order, (hash, tx)) in orders.iter().zip(txs) {
            // The transaction may have been committed in a block while it was being written to disk.
            let is_in_chain = has_new_blocks && self.window.place(&hash).is_some();
            // A reload of the queue may already have inserted this same entry.
            let is_new = !is_in_chain
                && (self.queue.insert(*order, hash, tx, now) || self.queue.order(&hash) == Some(*order));
            if !is_new {
                obsolete.push(*order);
            }
        }
        self.store.remove(&obsolete);
        if let Some(mut added) = for_pool {
            added.retain(|(hash, _)| self.queue.contains(hash));
            self.notify_pool(|| QueueChanged::Added(added));
        }
        submissions.into_iter().for_each(|submission| self.acknowledge(submission));
        self.wake_executor();
        self.gauge();
    }

    /// Replies to a submission whose transactions are all durable.
    fn acknowledge(&self, mut submission: Submission) {
        let hashes = submission.txs.iter().map(|(hash, _)| *hash);
        baton_ports::step!("tx.accept", hashes.map(Trace::Tx), submission.arrived.elapsed());
        let posts = std::mem::take(&mut submission.posts).into_iter();
        let mut receipts = submission.txs.iter().map(|(hash, _)| match self.place_of(&submission, hash) {
            Some(place) => Receipt::InChain(*hash, place),
            None => Receipt::Queued(*hash),
        });
        let mut posted = |count| Posted::new(receipts.by_ref().take(count).collect(), self.scanned);
        let results = posts.map(|post| post.map(&mut posted)).collect();
        // The client may have disconnected.
        let _ = submission.reply.send(results);
    }

    /// Removes the first `count` waiting submissions.
    fn take_incoming(&mut self, count: usize) -> Vec<Submission> {
        let taken: Vec<Submission> = self.incoming.drain(..count).collect();
        for submission in &taken {
            self.incoming_posts -= submission.posts.iter().flatten().count();
            self.incoming_txs -= submission.txs.len();
            self.incoming_bytes -= bytes_of(&submission.txs);
        }
        taken
    }

    /// Acknowledges the first `count` waiting submissions.
    pub(super) fn accept_incoming(&mut self, count: usize) {
        self.take_incoming(count).into_iter().for_each(|submission| self.acknowledge(submission));
    }

    /// Refuses the first `count` waiting submissions.
    pub(super) fn fail_incoming(&mut self, count: usize, error: &SubmitError) {
        self.take_incoming(count).into_iter().for_each(|submission| submission.fail(error));
    }
}

fn bytes_of(txs: &[(Hash, Tx)]) -> usize {
    txs.iter().map(|(_, tx)| tx.0.len()).sum()
}
