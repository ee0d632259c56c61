//! The sequencer's message handlers.

use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, MessageResult, ResponseFuture};
use baton_messages::cluster::{ForwardError, ForwardedTxs, MembershipDenialChanged};
use baton_messages::da_limit::GetHeldBytes;
use baton_messages::engine::BlockExecuted;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{Applied, LeadershipChanged};
use baton_messages::sequencer::{
    AwaitError, AwaitTx, AwaitTxs, Batch, CheckQueued, CountAccepted, DropTxs, FindTxs, Found, GetQueueView,
    HoldTxs, Level, NextBatch, Outcome, PostEach, PostTxs, Posted, QueueView, Receipt, SubmitError,
    SubmitTxs,
};
use baton_messages::supervisor::DiskHealthChanged;
use baton_messages::syncer::ExecutionFollowed;
use baton_messages::tips::TipDoubted;
use baton_messages::types::{Role, Tx};
use tokio::sync::oneshot;
use tracing::{debug, info};

use super::metrics::Cause;
use super::{MAX_IDLE, Sequencer, forward};

impl Handler<SubmitTxs> for Sequencer {
    type Result = ResponseFuture<Result<Vec<Receipt>, SubmitError>>;

    fn handle(&mut self, message: SubmitTxs, ctx: &mut Context<Self>) -> Self::Result {
        let posted = self.submit(message.txs, None, ctx);
        Box::pin(async move { Ok(posted.await?.receipts) })
    }
}

impl Handler<PostTxs> for Sequencer {
    type Result = ResponseFuture<Result<Posted, SubmitError>>;

    fn handle(&mut self, message: PostTxs, ctx: &mut Context<Self>) -> Self::Result {
        self.submit(message.txs, message.since, ctx)
    }
}

impl Handler<PostEach> for Sequencer {
    type Result = ResponseFuture<Vec<Result<Posted, SubmitError>>>;

    fn handle(&mut self, message: PostEach, ctx: &mut Context<Self>) -> Self::Result {
        Box::pin(self.submit_each(message.0, ctx))
    }
}

impl Handler<ForwardedTxs> for Sequencer {
    type Result = ResponseFuture<Result<Vec<Receipt>, ForwardError>>;

    /// Accepts transactions from another member. The Raft actor has already checked that this node leads. If
    /// the node has lost leadership since that check, the sequencer forwards the transactions to the new
    /// leader.
    fn handle(&mut self, message: ForwardedTxs, ctx: &mut Context<Self>) -> Self::Result {
        let ForwardedTxs { from, txs, checked } = message;
        self.reload_if_reopened(ctx);
        let window = self.window_begins();
        if checked < window.previous() {
            let error = ForwardError::TooOld { checked, window };
            self.metrics.take_over_failures.get_or_create(&Cause { cause: forward::cause(&error) }).inc();
            return Box::pin(std::future::ready(Err(error)));
        }
        // A pool has just admitted these transactions, so an earlier reason to drop them no longer applies.
        if self.refusals.is_empty() || self.links.pool.is_some() {
            debug!(%from, txs = txs.len(), "accepted forwarded transactions");
            return self.take_over(txs, ctx);
        }
        let mut fresh = Vec::with_capacity(txs.len());
        let mut refused = Vec::with_capacity(txs.len());
        for tx in txs {
            let hash = tx.hash();
            let reason = if self.is_known(&hash) { None } else { self.refusals.tell(&hash) };
            if reason.is_none() {
                fresh.push(tx);
            }
            refused.push(reason.map(|reason| Receipt::Dropped(hash, reason)));
        }
        debug!(%from, txs = fresh.len(), refused = refused.len() - fresh.len(), "accepted forwarded transactions");
        let taken_over = self.take_over(fresh, ctx);
        Box::pin(async move {
            let mut taken = taken_over.await?.into_iter();
            Ok(refused.into_iter().filter_map(|refused| refused.or_else(|| taken.next())).collect())
        })
    }
}

impl Sequencer {
    fn take_over(
        &mut self,
        txs: Vec<Tx>,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<Result<Vec<Receipt>, ForwardError>> {
        if txs.is_empty() {
            return Box::pin(std::future::ready(Ok(vec![])));
        }
        let posted = self.submit(txs, None, ctx);
        let metrics = self.metrics.clone();
        Box::pin(async move {
            match posted.await {
                Ok(posted) => {
                    metrics.taken_over.inc_by(posted.receipts.len() as u64);
                    Ok(posted.receipts)
                }
                Err(error) => {
                    let error = to_forward_error(&error);
                    metrics.take_over_failures.get_or_create(&Cause { cause: forward::cause(&error) }).inc();
                    Err(error)
                }
            }
        })
    }
}

/// Converts a submission error into the error for the forwarding member.
fn to_forward_error(error: &SubmitError) -> ForwardError {
    match error {
        SubmitError::QueueFull { .. } => ForwardError::Full,
        SubmitError::TooLarge { .. } | SubmitError::Empty => ForwardError::Refused(error.to_string()),
        SubmitError::NotReady(reason) => ForwardError::NoLeader(reason.clone()),
        SubmitError::TooOld { since, window } => ForwardError::TooOld { checked: *since, window: *window },
    }
}

impl Handler<LeadershipChanged> for Sequencer {
    type Result = ();

    fn handle(&mut self, message: LeadershipChanged, ctx: &mut Context<Self>) {
        let led = std::mem::replace(&mut self.leads, message.role == Role::Leader);
        let term = std::mem::replace(&mut self.term, message.term);
        if (self.leads, self.term) != (led, term) {
            self.rounds.reset_window();
            self.undo_drops(Duration::ZERO);
            self.review_admission();
            self.begin_append(ctx);
        }
        let other = if self.leads { None } else { message.leader };
        self.forwarder.led_by(message.term, other);
        if let Some(leader) = other
            && self.queue.has_local()
        {
            debug!(term = message.term.0, %leader, txs = self.queue.len(), "forwarding transactions to the leader");
        }
        self.begin_forward(ctx);
    }
}

impl Handler<MembershipDenialChanged> for Sequencer {
    type Result = ();

    /// Rejects new transactions once this node has been removed from the cluster. The sequencer keeps its
    /// queued transactions and keeps trying to forward them, because the node may be added again.
    fn handle(&mut self, message: MembershipDenialChanged, _: &mut Context<Self>) {
        match &message.stranger_to {
            Some(_) => {
                info!(
                    queued = self.queue.len(),
                    "removed from the cluster: rejecting new transactions, keeping queued ones"
                );
            }
            None if planted(Mutation::StrangerForEver) => return,
            None => info!("accepting transactions again"),
        }
        self.stranger_to = message.stranger_to;
    }
}

impl Handler<CountAccepted> for Sequencer {
    type Result = Option<u64>;

    /// Includes transactions that are being written to disk, because they are about to be accepted.
    fn handle(&mut self, _: CountAccepted, ctx: &mut Context<Self>) -> Self::Result {
        self.catch_up_or_report(ctx);
        let count = self.queue.count_from(0) + if self.shares() { 0 } else { self.incoming_txs };
        if self.read_error.is_some() { None } else { u64::try_from(count).ok() }
    }
}

impl Handler<NextBatch> for Sequencer {
    type Result = MessageResult<NextBatch>;

    fn handle(&mut self, message: NextBatch, ctx: &mut Context<Self>) -> Self::Result {
        self.catch_up_or_report(ctx);
        // Return a batch only if the transactions of all earlier blocks have been removed from the queue
        // (P3).
        let current = self.scanned.next() == message.height;
        let txs = if current { self.queue.next(message.max_bytes) } else { Vec::new() };
        if planted(Mutation::DrainEarly) {
            let orders: Vec<u64> = txs.iter().filter_map(|tx| self.queue.remove(&tx.hash())).collect();
            self.store.remove(&orders);
        }
        debug!(height = message.height.0, txs = txs.len(), current, "selected the next batch");
        MessageResult(Batch { txs, current })
    }
}

impl Handler<AwaitTxs> for Sequencer {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: AwaitTxs, _: &mut Context<Self>) -> Self::Result {
        self.idle.retain(|waiting| !waiting.is_closed());
        if !self.queue.is_empty() || self.idle.len() >= MAX_IDLE {
            return Box::pin(std::future::ready(()));
        }
        let (reply, available) = oneshot::channel();
        self.idle.push(reply);
        // The timeout ends this future even if the caller has gone away.
        let waiting = tokio::time::timeout(self.config.longest_wait, available);
        Box::pin(async move {
            let _ = waiting.await;
        })
    }
}

impl Handler<DropTxs> for Sequencer {
    type Result = ();

    fn handle(&mut self, message: DropTxs, ctx: &mut Context<Self>) {
        if let Some(first) = message.hashes.first() {
            self.log_drop(message.hashes.len(), first, &message.reason);
        }
        self.drop_txs(message.hashes.iter().map(|hash| (*hash, message.reason.as_str())));
        self.begin_append(ctx);
    }
}

impl Handler<HoldTxs> for Sequencer {
    type Result = ();

    fn handle(&mut self, message: HoldTxs, _: &mut Context<Self>) {
        self.queue.hold(&message.0);
    }
}

impl Handler<GetHeldBytes> for Sequencer {
    type Result = usize;

    fn handle(&mut self, _: GetHeldBytes, _: &mut Context<Self>) -> usize {
        self.queue.held_bytes()
    }
}

impl Handler<Applied> for Sequencer {
    type Result = ();

    fn handle(&mut self, _: Applied, ctx: &mut Context<Self>) {
        self.review_admission();
        self.catch_up_or_report(ctx);
        self.drop_oversized();
        self.begin_append(ctx);
        self.review_leaving();
    }
}

impl Handler<BlockExecuted> for Sequencer {
    type Result = ();

    fn handle(&mut self, message: BlockExecuted, ctx: &mut Context<Self>) {
        self.catch_up_or_report(ctx);
        self.waiters.executed(message.0.height, message.0.results);
        self.review_leaving();
        self.gauge();
    }
}

impl Handler<ExecutionFollowed> for Sequencer {
    type Result = ();

    /// Replies to clients whose transaction is in a block that was executed before this node restarted. These
    /// clients need this handler, because no `BlockExecuted` arrives for such a block.
    fn handle(&mut self, message: ExecutionFollowed, _: &mut Context<Self>) {
        self.waiters.followed(message.height);
        self.review_leaving();
        self.gauge();
    }
}

impl Handler<AwaitTx> for Sequencer {
    type Result = ResponseFuture<Result<Outcome, AwaitError>>;

    fn handle(&mut self, message: AwaitTx, _: &mut Context<Self>) -> Self::Result {
        let refuse = |error| -> Self::Result { Box::pin(std::future::ready(Err(error))) };
        if self.leaving.as_ref().is_some_and(Vec::is_empty) {
            return refuse(AwaitError::Stopping);
        }
        // `max_waiting` does not apply to requests that can be answered immediately.
        let has_room = self.waiters.len() < self.config.max_waiting;
        let is_pending = self.queue.contains(&message.hash) || self.dropping.contains_key(&message.hash);
        let (reply, outcome) = oneshot::channel();
        match (self.window.place(&message.hash), message.level) {
            (Some(place), Level::Committed) => {
                let _ = reply.send(Ok(Outcome { place, result: None }));
            }
            (Some(place), Level::Executed) if has_room || self.waiters.is_executed(place.height) => {
                self.waiters.wait_for_execution(place, reply);
            }
            (None, level) if has_room && is_pending => {
                self.waiters.wait_for_commit(message.hash, level, reply);
            }
            (Some(_), Level::Executed) => return refuse(AwaitError::TooMany(self.waiters.len())),
            (None, _) if is_pending => {
                return refuse(AwaitError::TooMany(self.waiters.len()));
            }
            (None, _) => {
                return match self.refusals.reason(&message.hash) {
                    Some(reason) => refuse(AwaitError::Dropped(reason)),
                    None => refuse(AwaitError::Unknown),
                };
            }
        }
        self.gauge();
        // The timeout ends this future even if the caller has gone away.
        let waiting = tokio::time::timeout(self.config.longest_wait, outcome);
        let began = baton_ports::spans::is_enabled().then(tokio::time::Instant::now);
        Box::pin(async move {
            let outcome = waiting.await;
            if let (Some(began), Ok(Ok(Ok(_)))) = (began, &outcome) {
                baton_ports::step!("tx.receipt", [Trace::Tx(message.hash)], began.elapsed());
            }
            match outcome {
                Ok(outcome) => outcome.unwrap_or(Err(AwaitError::Unknown)),
                Err(_) => Err(AwaitError::TooLong),
            }
        })
    }
}

impl Handler<DiskHealthChanged> for Sequencer {
    type Result = ();

    fn handle(&mut self, message: DiskHealthChanged, _: &mut Context<Self>) {
        self.disk_error = message.trouble;
    }
}

impl Handler<TipDoubted> for Sequencer {
    type Result = ();

    fn handle(&mut self, message: TipDoubted, _: &mut Context<Self>) {
        self.doubt = message.reason;
    }
}

impl Handler<FindTxs> for Sequencer {
    type Result = MessageResult<FindTxs>;

    fn handle(&mut self, message: FindTxs, ctx: &mut Context<Self>) -> Self::Result {
        self.catch_up_or_report(ctx);
        let places = message.0.iter().map(|hash| self.window.place(hash)).collect();
        MessageResult(Found { places, window: self.window_begins(), seen: self.scanned })
    }
}

impl Handler<CheckQueued> for Sequencer {
    type Result = MessageResult<CheckQueued>;

    fn handle(&mut self, message: CheckQueued, _: &mut Context<Self>) -> Self::Result {
        MessageResult(message.0.iter().map(|hash| self.queue.contains(hash)).collect())
    }
}

impl Handler<GetQueueView> for Sequencer {
    type Result = MessageResult<GetQueueView>;

    fn handle(&mut self, _: GetQueueView, _: &mut Context<Self>) -> Self::Result {
        MessageResult(QueueView {
            txs: self.queue.len(),
            bytes: self.queue.bytes(),
            max_txs: self.config.max_txs,
            max_bytes: self.config.max_bytes,
            waiting: self.waiters.len(),
            window: self.window.len(),
        })
    }
}

impl Actor for Sequencer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // The number of pending messages is bounded elsewhere. Requests are limited by the queue's capacity
        // and by the maximum number of RPC connections. Each block causes only one notification.
        ctx.set_mailbox_capacity(1024);
        self.catch_up_or_report(ctx);
        debug!(txs = self.queue.len(), height = self.scanned.0, "loaded the queue and the replay window");
        ctx.run_interval(super::TICK, Self::tick);
    }
}
