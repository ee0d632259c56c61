//! Writes the leader's changes of the shared queue to the log, one entry at a time.
//!
//! An entry holds the pending drops, then this node's local transactions, then the waiting submissions. A submission
//! is acknowledged once the log has all of its transactions. The entry is refused if a block or another entry
//! overtakes it, so a transaction is never admitted behind the block that contains it (P3).

use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, WrapFuture};
use baton_messages::command::{QueueEntry, SHARED_VERSION};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::ProposeError;
use baton_messages::relay::{Acknowledge, Acknowledging, ProposeQueue};
use baton_messages::sequencer::{QueueChanged, SubmitError, TxsProposed};
use baton_messages::types::{Hash, Tx};
use baton_ports::gathering::Gathering;
use baton_storage::{MAX_SHARED_BYTES, SharedTx};
use hashbrown::HashSet;
use tracing::debug;

use super::Sequencer;
use crate::support::timer::Timer;

/// Maximum number of added or of dropped transactions per entry.
const MAX_ENTRY_TXS: usize = 8_192;

/// Size of the added transactions, in bytes, at which an entry is full.
const MAX_ENTRY_BYTES: usize = 1 << 20;

/// Delay before the next entry after one was refused.
const RETRY_AFTER: Duration = Duration::from_millis(2);

/// The entry in flight.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// The submitted transactions that the entry adds.
    submitted: HashSet<Hash>,
    /// Number and size of those that are in the queue already, although their submissions are still waiting.
    pub(super) counted_twice: (usize, usize),
}

impl Round {
    pub(super) fn mirrored(&mut self, txs: &[SharedTx]) {
        for added in txs.iter().filter(|added| self.submitted.remove(&added.hash)) {
            self.counted_twice = (self.counted_twice.0 + 1, self.counted_twice.1 + added.tx.0.len());
        }
    }
}

/// The transactions that an entry adds.
#[derive(Debug, Default)]
struct Additions {
    txs: Vec<Tx>,
    bytes: usize,
}

impl Additions {
    /// Adds a transaction. Returns `false` if the entry is full.
    fn push(&mut self, tx: &Tx) -> bool {
        let fits = self.txs.len() < MAX_ENTRY_TXS && self.bytes < MAX_ENTRY_BYTES;
        if fits {
            self.bytes += tx.0.len();
            self.txs.push(tx.clone());
        }
        fits
    }
}

impl Sequencer {
    pub(super) fn acknowledging(&self) -> Acknowledging {
        match self.config.acknowledge {
            Acknowledge::Local => Acknowledging::Local,
            Acknowledge::Quorum if !self.reader.voters_support_sharing() => Acknowledging::AwaitingVersion,
            Acknowledge::Quorum => Acknowledging::Quorum,
        }
    }

    /// Notifies the pool whether it admits transactions itself. Until the shared queue is active they pass through
    /// the relay, which activates it if every voter supports it.
    pub(super) fn review_admission(&mut self) {
        let is_active = self.reader.command_version() >= SHARED_VERSION;
        let admits = self.leads && (is_active || self.config.acknowledge == Acknowledge::Local);
        if std::mem::replace(&mut self.pool_admits, admits) != admits {
            self.notify_pool(|| QueueChanged::Leads(admits));
        }
    }

    /// Returns whether new transactions go to the log instead of the local queue.
    ///
    /// The only member's disk is a quorum by itself. A leader with local acknowledgements shares its queue once
    /// another member needs that.
    pub(super) fn shares(&self) -> bool {
        (self.acknowledging() == Acknowledging::Quorum && self.reader.has_other_members())
            || (self.leads && self.reader.is_queue_shared())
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
        let (added, mut covered) = if can_add { self.additions() } else { (Vec::new(), 0) };
        if added.is_empty() || planted(Mutation::AcceptBeforeQuorum) {
            self.accept_incoming(std::mem::take(&mut covered));
        }
        if added.is_empty() && dropped.is_empty() {
            return;
        }
        self.appending = true;
        if !self.idle.is_empty()
            && !added.is_empty()
            && let Some(pool) = &self.proposed
        {
            pool.do_send(TxsProposed(self.round.submitted.iter().copied().collect()));
            // Dropping the reply channels wakes the executor.
            self.idle.clear();
        }
        let entry = QueueEntry { after: tip.hash, added_before: self.shared_added, dropped, added };
        let written = log.send(ProposeQueue { checked: self.scanned, entry }).timeout(within);
        ctx.spawn(
            written.into_actor(self).map(move |written, this, ctx| this.end_share(written, covered, ctx)),
        );
    }

    /// Chooses the transactions of the next entry. Also returns the number of waiting submissions that they complete.
    fn additions(&mut self) -> (Vec<Tx>, usize) {
        // An entry with an unknown outcome may have taken the room that a submission was given on arrival.
        while self.incoming.first().is_some_and(|first| !self.fits(&first.txs)) {
            let txs = self.queue.len();
            let bytes = self.queue.bytes();
            self.fail_incoming(1, &SubmitError::QueueFull { txs, bytes });
        }
        let mut added = Additions::default();
        let mut submitted = HashSet::new();
        let mut covered = 0;
        let all = (self.queue.len(), self.queue.bytes());
        let (mut count, mut bytes) =
            self.queue.local().fold(all, |(count, bytes), tx| (count - 1, bytes - tx.0.len()));
        // Local transactions wait for room too, or each new leader would add a full queue to every member's (P9).
        let share = |tx: &Tx| {
            count += 1;
            bytes += tx.0.len();
            self.is_within_limits(count, bytes) && added.push(tx)
        };
        if self.queue.local().all(share) {
            'entry: for submission in &self.incoming {
                let is_new = |(hash, _): &&(Hash, Tx)| {
                    !self.queue.contains(hash) && self.place_of(submission, hash).is_none()
                };
                let new: Vec<_> = submission.txs.iter().filter(is_new).collect();
                count += new.len();
                bytes += new.iter().map(|(_, tx)| tx.0.len()).sum::<usize>();
                if covered > 0 && !new.is_empty() && !self.is_within_limits(count, bytes) {
                    break;
                }
                for (hash, tx) in new {
                    if !submitted.contains(hash) && !added.push(tx) {
                        break 'entry;
                    }
                    submitted.insert(*hash);
                }
                covered += 1;
            }
        }
        self.round = Round { submitted, counted_twice: (0, 0) };
        (added.txs, covered)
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

    fn end_share(
        &mut self,
        written: Result<Result<(), ProposeError>, MailboxError>,
        covered: usize,
        ctx: &mut Context<Self>,
    ) {
        self.catch_up_or_report(ctx);
        let accepted = std::mem::take(&mut self.round).counted_twice.0;
        let reason = match written {
            Ok(Ok(())) => {
                self.appending = false;
                self.metrics.accepted.inc_by(accepted as u64);
                self.begin_gathering(ctx);
                self.accept_incoming(covered);
                self.begin_append(ctx);
                return self.review_leaving();
            }
            Ok(Err(ProposeError::Refused { .. })) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(MailboxError::Timeout) => Some("no quorum has confirmed the transactions in time".to_owned()),
            Err(MailboxError::Closed) => Some("the node is stopping".to_owned()),
        };
        debug!(?reason, "the log did not take a change of the queue");
        let Some(reason) = reason else {
            ctx.run_later(RETRY_AFTER, |this, ctx| {
                this.appending = false;
                this.catch_up_or_report(ctx);
                this.begin_append(ctx);
            });
            return;
        };
        // Drops and local transactions are proposed again after the next tick, entry or submission.
        self.appending = false;
        self.fail_incoming(self.incoming.len(), &not_ready(&reason));
        self.review_leaving();
    }
}

fn not_ready(reason: &str) -> SubmitError {
    SubmitError::NotReady(reason.to_owned())
}
