//! How transactions come in: checked, on disk, then accepted.

use actix::{ActorFutureExt, AsyncContext, Context, ResponseFuture, WrapFuture};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::sequencer::{PostTxs, Posted, Receipt, SubmitError};
use baton_messages::types::{Hash, Height, Place, Tx};
use baton_storage::backend::StoreError;
use hashbrown::{HashMap, HashSet};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::error;

use super::Sequencer;

/// Where the chain has transactions that were submitted again.
type Found = HashMap<Hash, Place>;

/// Why a node that waits for its cluster refuses transactions.
pub const NO_CLUSTER: &str = "this node has not joined a cluster yet";

/// The result of each post of a submission, in order.
type Results = Vec<Result<Posted, SubmitError>>;

/// Posts that arrived together and wait for the disk.
pub(super) struct Submission {
    /// Of all admitted posts.
    txs: Vec<(Hash, Tx)>,
    /// How many of them each post has, or why it was refused.
    posts: Vec<Result<usize, SubmitError>>,
    /// What was in the chain when it came: the window may forget it before the answer.
    found: Found,
    /// Up to this height blocks were looked at for them.
    checked: Height,
    reply: oneshot::Sender<Results>,
}

impl Submission {
    /// Gives each admitted post this result.
    fn fail(self, error: &SubmitError) {
        let results = self.posts.into_iter().map(|post| post.and_then(|_| Err(error.clone())));
        // The client may have gone.
        let _ = self.reply.send(results.collect());
    }
}

fn stopping() -> SubmitError {
    SubmitError::NotReady("the node is stopping".to_owned())
}

impl Sequencer {
    /// Takes transactions into the queue, all or none. Answers when they are durable.
    pub(super) fn submit(
        &mut self,
        txs: Vec<Tx>,
        since: Option<Height>,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<Result<Posted, SubmitError>> {
        let results = self.submit_each(vec![PostTxs { txs, since }], ctx);
        Box::pin(async move { results.await.pop().expect("each post has a result") })
    }

    /// As `submit`, for several posts that share a sync and a reply.
    pub(super) fn submit_each(
        &mut self,
        posts: Vec<PostTxs>,
        ctx: &mut Context<Self>,
    ) -> impl Future<Output = Results> + use<> {
        let (count, ready) = (posts.len(), self.check_ready());
        let (mut txs, mut found) = (Vec::with_capacity(count), Found::new());
        let admit = |post| ready.clone().and_then(|()| self.admit(post, &mut txs, &mut found));
        let posts: Vec<_> = posts.into_iter().map(admit).collect();
        let (reply, results) = oneshot::channel();
        let submission = Submission { txs, posts, found, checked: self.seen, reply };
        if submission.posts.iter().any(Result::is_ok) {
            self.incoming.push(submission);
            self.begin_append(ctx);
        } else {
            submission.fail(&stopping());
        }
        async move { results.await.unwrap_or_else(|_| vec![Err(stopping()); count]) }
    }

    /// Adds the transactions of a post to those of the next append, all or none. Returns how many it has.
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

    /// Whether this node accepts any transaction now.
    fn check_ready(&self) -> Result<(), SubmitError> {
        if self.leaving.is_some() {
            return Err(stopping());
        }
        if let Some(trouble) = self.disk_trouble.as_ref().or(self.trouble.as_ref()) {
            return Err(SubmitError::NotReady(trouble.clone()));
        }
        if self.config.awaits_cluster && self.reader.applied().is_none() {
            return Err(SubmitError::NotReady(NO_CLUSTER.to_owned()));
        }
        let start = self.window_start();
        if self.seen < start {
            let left = self.reader.tip().height.0 - self.seen.0;
            return Err(SubmitError::NotReady(format!(
                "this node is catching up: {left} blocks behind its cluster"
            )));
        }
        if let Some(member) = &self.stranger_to {
            return Err(SubmitError::NotReady(format!(
                "removed from the cluster, according to {member}: post to a member, or add this node again \
                 (`baton cluster add`)"
            )));
        }
        Ok(())
    }

    /// What can be refused without a hash of each transaction: a flood of requests must cost less than blocks.
    fn check(&self, txs: &[Tx], since: Option<Height>) -> Result<(), SubmitError> {
        for tx in txs {
            if tx.0.is_empty() {
                return Err(SubmitError::Empty);
            }
            if tx.0.len() > self.config.max_tx_bytes {
                return Err(SubmitError::TooLarge { bytes: tx.0.len(), limit: self.config.max_tx_bytes });
            }
        }
        // Known transactions need no room in the queue, but their request waits for the disk too.
        let is_new = |tx: &Tx| !self.is_known(&tx.hash());
        // What is refused as too old must not be sent again when there is room.
        let is_too_old = since.is_some_and(|since| self.is_too_old(since));
        let has_no_room = || !is_too_old && !self.has_room(1, 0) && txs.iter().any(is_new);
        match self.incoming_posts >= self.config.max_waiting || has_no_room() {
            true => Err(self.full()),
            false => Ok(()),
        }
    }

    /// Looks transactions up; refuses those that the queue cannot take.
    fn examine(
        &self,
        txs: &[(Hash, Tx)],
        since: Option<Height>,
        found: &mut Found,
    ) -> Result<(), SubmitError> {
        let (mut new, mut new_bytes) = (0, 0);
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

    /// Whether blocks since then have left the replay window: a transaction may have been in one of them.
    fn is_too_old(&self, since: Height) -> bool {
        since < self.window_begins().previous()
    }

    /// Transactions and bytes in the queue, with those on their way to the disk.
    fn held(&self) -> (usize, usize) {
        let incoming = if planted(Mutation::QueueWithoutIncoming) { 0 } else { self.incoming_txs };
        (self.queue.len() + incoming, self.queue.bytes() + self.incoming_bytes)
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

    /// What comes in is compared with the window once more when it is on disk: until then nothing leaves the
    /// window that came after it was looked at first.
    pub(super) fn may_see_up_to(&self) -> Height {
        let since = self.appending_since.or_else(|| self.incoming.first().map(|first| first.checked));
        let window = u64::try_from(self.config.replay_window).unwrap_or(u64::MAX);
        since.map_or(Height(u64::MAX), |since| Height(since.0.saturating_add(window)))
    }

    /// Where the chain has a transaction of this submission. The window is asked again only after a new block.
    fn place_of(&self, submission: &Submission, hash: &Hash) -> Option<Place> {
        let since = || if self.seen > submission.checked { self.window.place(hash) } else { None };
        submission.found.get(hash).copied().or_else(since)
    }

    /// Everything that came in while the last append was on its way goes to disk together.
    fn begin_append(&mut self, ctx: &mut Context<Self>) {
        if self.appending || self.incoming.is_empty() {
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
        // Counted until they are in the queue proper.
        self.incoming_txs += txs.len();
        self.incoming_bytes += bytes_of(&txs);
        let append = self.store.append(txs.iter().map(|(_, tx)| tx.clone()).collect(), self.seen);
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
        let (now, mut obsolete) = (Instant::now(), Vec::new());
        let has_new_blocks = submissions.first().is_some_and(|first| self.seen > first.checked);
        self.metrics.accepted.inc_by(txs.len() as u64);
        for (order, (hash, tx)) in orders.iter().zip(txs) {
            // A block may have brought it in the meantime.
            let is_in_chain = has_new_blocks && self.window.place(&hash).is_some();
            // Or it was read from the disk before its append was known to be durable.
            let is_new = !is_in_chain
                && (self.queue.insert(*order, hash, tx, now) || self.queue.order(&hash) == Some(*order));
            if !is_new {
                obsolete.push(*order);
            }
        }
        self.store.remove(&obsolete);
        for mut submission in submissions {
            let posts = std::mem::take(&mut submission.posts).into_iter();
            let mut receipts =
                submission.txs.iter().map(|(hash, _)| match self.place_of(&submission, hash) {
                    Some(place) => Receipt::InChain(*hash, place),
                    None => Receipt::Queued(*hash),
                });
            let mut posted = |count| Posted::new(receipts.by_ref().take(count).collect(), self.seen);
            let results = posts.map(|post| post.map(&mut posted)).collect();
            // The client may have gone.
            let _ = submission.reply.send(results);
        }
        if !self.queue.is_empty() {
            for waiting in self.idle.drain(..) {
                let _ = waiting.send(());
            }
        }
        self.gauge();
    }
}

fn bytes_of(txs: &[(Hash, Tx)]) -> usize {
    txs.iter().map(|(_, tx)| tx.0.len()).sum()
}
