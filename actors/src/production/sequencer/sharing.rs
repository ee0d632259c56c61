//! Writes the leader's changes of the shared queue to the log.
//!
//! An entry holds the pending drops, then this node's local transactions, then the waiting submissions. A submission
//! is acknowledged once the log has all of its transactions. The entry is refused if a block or another entry
//! overtakes it, so a transaction is never admitted behind the block that contains it (P3).
//!
//! If the quorum is distant, further submissions follow in a *successor* before the result of the previous entry. A
//! successor names the position at which that entry ends, so the log refuses it unless that entry was applied.

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, WrapFuture};
use baton_messages::command::{QueueEntry, SHARED_VERSION};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::ProposeError;
use baton_messages::relay::{HoldQueue, ProposeQueue};
use baton_messages::sequencer::{QueueChanged, SubmitError, TxsProposed};
use baton_messages::types::{Hash, Tx};
use baton_ports::gathering::Gathering;
use baton_storage::MAX_SHARED_BYTES;
use tokio::time::Instant;
use tracing::debug;

use super::Sequencer;
use super::rounds::{Failure, Plan};
use crate::support::send_window::Turn;
use crate::support::timer::Timer;

/// Maximum number of added or of dropped transactions per entry.
const MAX_ENTRY_TXS: usize = 8_192;

/// Size of the added transactions, in bytes, at which an entry is full.
const MAX_ENTRY_BYTES: usize = 1 << 20;

/// Delay before the next entry after one was refused.
const RETRY_AFTER: Duration = Duration::from_millis(2);

/// The transactions that an entry adds.
#[derive(Debug, Default)]
struct Additions {
    txs: Vec<Tx>,
    bytes: usize,
    /// Whether a transaction did not fit.
    is_full: bool,
}

impl Additions {
    /// Adds a transaction. Returns `false` if the entry is full.
    fn push(&mut self, tx: &Tx) -> bool {
        let fits = self.txs.len() < MAX_ENTRY_TXS && self.bytes < MAX_ENTRY_BYTES;
        if fits {
            self.bytes += tx.0.len();
            self.txs.push(tx.clone());
        }
        self.is_full = !fits;
        fits
    }
}

impl Sequencer {
    /// Notifies the pool whether it admits transactions itself. Until the shared queue is active they pass through
    /// the relay, which activates it.
    pub(super) fn review_admission(&mut self) {
        let admits = self.leads && self.reader.command_version() >= SHARED_VERSION;
        if std::mem::replace(&mut self.pool_admits, admits) != admits {
            self.notify_pool(|| QueueChanged::Leads(admits));
        }
    }

    /// Returns whether new transactions go to the log instead of the local queue.
    ///
    /// The only member's disk is a quorum by itself. If its cluster has just shrunk, new transactions still follow the
    /// shared ones.
    pub(super) fn shares(&self) -> bool {
        self.reader.has_other_members() || (self.leads && self.reader.is_queue_shared())
    }

    /// Proposes the next entry, if there is anything to write. No other write may be running.
    pub(super) fn begin_share(&mut self, ctx: &mut Context<Self>) {
        let log = match &self.links.log {
            Some(log) if self.leads => log.clone(),
            Some(_) | None => {
                let error = not_ready("this node is a witness, or is not the leader");
                return self.fail_incoming(self.incoming.len(), &error);
            }
        };
        if self.hold.is_some() {
            return;
        }
        if self.reader.command_version() < SHARED_VERSION {
            return self.fail_incoming(self.incoming.len(), &not_ready("the shared queue is not active yet"));
        }
        match self
            .gathering
            .take_if(|(gathering, _)| gathering.is_complete(self.incoming.len(), self.incoming_txs))
        {
            Some((_, timer)) => timer.cancel(ctx),
            None if self.gathering.is_some() => return,
            None => {}
        }
        let within = self.config.quorum_within;
        let late = self.incoming.iter().take_while(|waiting| waiting.arrived.elapsed() >= within).count();
        self.fail_incoming(late, &not_ready("the leader is catching up with its log"));
        let tip = self.reader.tip();
        let drops = self.dropping.iter().take(MAX_ENTRY_TXS);
        let dropped: Vec<(Hash, String)> = drops.map(|(hash, drop)| (*hash, drop.reason.clone())).collect();
        // Additions are checked against the tip, and may need the room that the drops make.
        let can_add =
            self.read_error.is_none() && self.scanned >= tip.height && dropped.len() == self.dropping.len();
        let (added, mut plan) = if can_add { self.additions(self.shared_added) } else { Default::default() };
        if added.is_empty() || planted(Mutation::AcceptBeforeQuorum) {
            self.accept_incoming(std::mem::take(&mut plan.covered));
        }
        if added.is_empty() && dropped.is_empty() {
            return;
        }
        let entry = QueueEntry { after: tip.hash, added_before: self.shared_added, dropped, added };
        self.propose(&log, entry, plan, ctx);
    }

    /// Proposes the submissions that have arrived since the entries in flight, if it is their turn.
    pub(super) fn begin_successor(&mut self, ctx: &mut Context<Self>) {
        let Some((turn, added_before)) = self.rounds.successor() else { return };
        if self.hold.is_some() || self.incoming.len() <= self.rounds.covered() {
            return;
        }
        match turn {
            Turn::Now => {}
            Turn::At(time) => return self.schedule_successor(time, ctx),
            Turn::AfterReply => return,
        }
        let Some(log) = self.links.log.clone() else { return };
        let tip = self.reader.tip();
        let is_current = self.leads && self.read_error.is_none() && self.scanned >= tip.height;
        // Drops wait for all results, because they depend on the queue that those entries leave.
        if !is_current || !self.dropping.is_empty() || self.queue.has_local() {
            return;
        }
        let (added, plan) = self.additions(added_before);
        if added.is_empty() {
            return self.rounds.cover(plan.covered);
        }
        let entry = QueueEntry { after: tip.hash, added_before, dropped: Vec::new(), added };
        self.propose(&log, entry, plan, ctx);
    }

    fn schedule_successor(&mut self, time: Instant, ctx: &mut Context<Self>) {
        self.next_round.get_or_insert_with(|| {
            Timer::start(ctx, time.saturating_duration_since(Instant::now()), |this: &mut Self, ctx| {
                this.next_round = None;
                this.begin_successor(ctx);
            })
        });
    }

    fn propose(
        &mut self,
        log: &Recipient<ProposeQueue>,
        entry: QueueEntry,
        plan: Plan,
        ctx: &mut Context<Self>,
    ) {
        self.appending = true;
        let id = self.rounds.begin(plan);
        if !self.idle.is_empty()
            && !entry.added.is_empty()
            && let Some(pool) = &self.links.proposed
        {
            pool.do_send(TxsProposed(self.rounds.pending().collect()));
            // Dropping the reply channels wakes the executor.
            self.idle.clear();
        }
        let written =
            log.send(ProposeQueue { checked: self.scanned, entry }).timeout(self.config.quorum_within);
        ctx.spawn(written.into_actor(self).map(move |written, this, ctx| this.end_share(id, written, ctx)));
    }

    /// Chooses the transactions of an entry that follows those in flight, and begins at the position `added_before`.
    fn additions(&mut self, added_before: u64) -> (Vec<Tx>, Plan) {
        let is_first = self.rounds.is_empty();
        // An entry with an unknown outcome may have taken the room that a submission was given on arrival.
        while is_first && self.incoming.first().is_some_and(|first| !self.fits(&first.txs)) {
            let txs = self.queue.len();
            let bytes = self.queue.bytes();
            self.fail_incoming(1, &SubmitError::QueueFull { txs, bytes });
        }
        let mut added = Additions::default();
        let mut plan = Plan::default();
        let (pending_txs, pending_bytes) = self.rounds.pending_size();
        let all = (self.queue.len() + pending_txs, self.queue.bytes() + pending_bytes);
        let (mut count, mut bytes) =
            self.queue.local().fold(all, |(count, bytes), tx| (count - 1, bytes - tx.0.len()));
        // Local transactions wait for room too, or each new leader would add a full queue to every member's (P9).
        let share = |tx: &Tx| {
            count += 1;
            bytes += tx.0.len();
            self.is_within_limits(count, bytes) && added.push(tx)
        };
        if self.queue.local().all(share) {
            'entry: for submission in self.incoming.iter().skip(self.rounds.covered()) {
                let is_new = |(hash, _): &&(Hash, Tx)| {
                    !self.queue.contains(hash)
                        && !self.rounds.is_pending(hash)
                        && self.place_of(submission, hash).is_none()
                };
                let new: Vec<_> = submission.txs.iter().filter(is_new).collect();
                count += new.len();
                bytes += new.iter().map(|(_, tx)| tx.0.len()).sum::<usize>();
                let is_known_to_fit = new.is_empty() || (is_first && plan.covered == 0);
                if !is_known_to_fit && !self.is_within_limits(count, bytes) {
                    break;
                }
                for (hash, tx) in new {
                    if !plan.submitted.contains(hash) && !added.push(tx) {
                        break 'entry;
                    }
                    plan.submitted.insert(*hash);
                }
                plan.covered += 1;
            }
        }
        plan.bytes = added.bytes;
        if !added.is_full && self.dropping.is_empty() && !self.queue.has_local() {
            plan.next_position = Some(added_before + added.txs.len() as u64);
        }
        (added.txs, plan)
    }

    /// Returns whether the queue has room for those of the transactions that are new.
    fn fits(&self, txs: &[(Hash, Tx)]) -> bool {
        let new = txs.iter().filter(|(hash, _)| !self.is_known(hash));
        let (count, bytes) = new.fold((0, 0), |(count, bytes), (_, tx)| (count + 1, bytes + tx.0.len()));
        count == 0 || self.is_within_limits(self.queue.len() + count, self.queue.bytes() + bytes)
    }

    pub(super) fn is_within_limits(&self, txs: usize, bytes: usize) -> bool {
        txs <= self.config.max_txs && bytes <= self.config.max_bytes.min(MAX_SHARED_BYTES)
    }

    fn begin_gathering(&mut self, ctx: &mut Context<Self>) {
        let gathering = Gathering::after_round(self.incoming.len(), self.incoming_txs, self.gather_within);
        self.gathering = gathering.map(|gathering| {
            let timer = Timer::start(ctx, self.gather_within, |this: &mut Self, ctx| {
                this.gathering = None;
                this.begin_append(ctx);
                this.review_leaving();
            });
            (gathering, timer)
        });
    }

    fn end_share(&mut self, id: u64, written: Written, ctx: &mut Context<Self>) {
        self.catch_up_or_report(ctx);
        self.rounds.end(id, result_of(written));
        while let Some(round) = self.rounds.take_committed() {
            self.metrics.accepted.inc_by(round.counted_twice.0 as u64);
            // With a distant quorum, the interval between entries gathers the submissions.
            if self.rounds.is_empty() && !self.rounds.is_distant() {
                self.begin_gathering(ctx);
            }
            self.accept_incoming(round.plan.covered);
        }
        let Some(failure) = self.rounds.take_failed() else {
            self.appending = !self.rounds.is_empty();
            self.begin_append(ctx);
            return self.review_leaving();
        };
        debug!(?failure, "the log did not take a change of the queue");
        match failure {
            Failure::Overtaken => {
                ctx.run_later(RETRY_AFTER, |this, ctx| {
                    this.appending = false;
                    this.catch_up_or_report(ctx);
                    this.begin_append(ctx);
                });
            }
            // Drops and local transactions are proposed again after the next tick, entry or submission.
            Failure::Unknown(reason) => {
                self.appending = false;
                self.fail_incoming(self.incoming.len(), &not_ready(&reason));
                self.review_leaving();
            }
        }
    }
}

impl Handler<HoldQueue> for Sequencer {
    type Result = ();

    fn handle(&mut self, HoldQueue(time): HoldQueue, ctx: &mut Context<Self>) {
        if let Some(timer) = self.hold.take() {
            timer.cancel(ctx);
            self.begin_append(ctx);
        }
        if !time.is_zero() {
            self.hold = Some(Timer::start(ctx, time, |this: &mut Self, ctx| {
                this.hold = None;
                this.begin_append(ctx);
            }));
        }
    }
}

/// Raft's reply to a proposal.
type Written = Result<Result<(), ProposeError>, MailboxError>;

fn result_of(written: Written) -> Result<(), Failure> {
    let reason = match written {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(ProposeError::Refused { .. })) => return Err(Failure::Overtaken),
        Ok(Err(error)) => error.to_string(),
        Err(MailboxError::Timeout) => "no quorum has confirmed the transactions in time".to_owned(),
        Err(MailboxError::Closed) => "the node is stopping".to_owned(),
    };
    Err(Failure::Unknown(reason))
}

fn not_ready(reason: &str) -> SubmitError {
    SubmitError::NotReady(reason.to_owned())
}
