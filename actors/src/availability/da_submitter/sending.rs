//! Sends one submission: `wait for the account -> announce in the log -> submit -> withdraw it, if DA has refused`.
//!
//! Nothing leaves before the log shows it, with its timeout height if the DA layer enforces one. Any later leader
//! therefore knows how far it must search before it may pay for the same blocks (ADR 79).

use std::time::Duration;

use actix::MailboxError;
use baton_messages::command::{Command, DaNote, NoteEntry, SHARED_VERSION};
use baton_messages::da::{Blob, DaError, DaReceipt, GetTxId, SubmitBlobs, SubmitFailure, SubmitUntil};
use baton_messages::da_deadline::{DaDeadline, Fee, blocks_in, time_of};
use baton_messages::facts::Fact;
use baton_messages::types::{DaHeight, Height};
use baton_storage::Submitting;
use futures::future::{FutureExt, LocalBoxFuture, TryFutureExt};
use tracing::debug;

use super::fees;
use super::posting::{Error, Failed, Posting, Sent, Target};
use super::timeouts::{Attempt, Series};
use super::tracking::Tracked;

/// The facts about a submission. Except for `attempt`, only a layer with timeout heights provides them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Terms {
    /// Set until the submission's inclusion or expiry has been counted.
    pub(super) attempt: Option<Attempt>,
    /// The DA height up to which to search, unless the submission is known to have failed.
    pub(super) open_until: Option<DaHeight>,
    /// Whether the submission is known to have failed.
    pub(super) is_settled: bool,
    /// The fee that is paid if DA includes the submission.
    pub(super) fee: Option<Fee>,
}

type Reply = Result<Result<DaReceipt, SubmitFailure>, MailboxError>;

impl Posting {
    /// Announces and submits the blobs of the blocks `from..=sent.last`. Returns their DA height, and fills in
    /// `sent.since` and `terms`.
    pub(super) async fn send(
        &self,
        blobs: Vec<Blob>,
        from: Height,
        sent: &mut Sent,
        terms: &mut Terms,
    ) -> Result<DaHeight, Failed> {
        // An account has one transaction in flight. The wait for the other lane must not use up the timeout.
        let _turn = if self.submit_until.is_some() { Some(self.account.lock().await) } else { None };
        sent.since = self.start_height().await?;
        let blocks = self.timeout_blocks(sent.bytes);
        let timeout_height = match (&self.submit_until, sent.since) {
            (Some(_), Some(since)) => Some(DaHeight(since.0.saturating_add(blocks))),
            _ => None,
        };
        // Without the record, this leader waits as long as its successor would.
        let unlogged_blocks =
            if self.logs_deadlines() { 0 } else { self.config.pool_blocks.saturating_sub(blocks) };
        let permit = self.permits.take(1).await;
        if let Some(since) = sent.since {
            self.announce(since, timeout_height).await?;
        }
        terms.open_until = timeout_height.map(|height| DaHeight(height.0.saturating_add(unlogged_blocks)));
        terms.attempt =
            sent.since.map(|since| Attempt { series: self.series(), since, blocks, bytes: Some(sent.bytes) });
        let gas = fees::gas(&blobs);
        let tracked = match (sent.since, timeout_height) {
            (Some(since), Some(height)) if self.tracking.is_some() && self.logs_deadlines() => {
                Some(Tracked { request: GetTxId::new(blobs.clone(), height), since, from, to: sent.last })
            }
            _ => None,
        };
        fail::fail_point!("da.before_submit");
        let reply = self.submit(blobs, timeout_height, time_of(blocks, self.config.da_block_time));
        // After a failure, another refusal is likely. A hand-off then also waits for its withdrawal.
        if !self.has_failed {
            drop(permit);
        }
        let error = match self.track(tracked.as_ref(), reply).await {
            Ok(Ok(receipt)) => {
                terms.fee = receipt.fee.map(|utia| Fee { utia, gas });
                return Ok(receipt.height);
            }
            Ok(Err(failure)) if failure.is_open => {
                terms.fee = failure.fee.map(|utia| Fee { utia, gas });
                // The transaction may have been signed, or signed again, since the last request for its id.
                if let Some(tracked) = &tracked {
                    self.record_transaction(tracked).await;
                }
                Error::Da(failure.error)
            }
            Ok(Err(failure)) => {
                let has_expired = matches!(failure.error, DaError::NotIncluded(_));
                let attempt = if has_expired { terms.attempt } else { None };
                *terms = Terms { attempt, is_settled: timeout_height.is_some(), ..Terms::default() };
                if let Some(since) = sent.since {
                    self.withdraw(since).await;
                }
                Error::Da(failure.error)
            }
            Err(source) => Error::NoReply { callee: Error::DA_LAYER, source },
        };
        Err(Failed { error, sent: Some(*sent) })
    }

    /// Returns the number of DA blocks that a submission gets. Without a timeout height, its request limits it.
    fn timeout_blocks(&self, bytes: usize) -> u64 {
        if self.submit_until.is_none() {
            blocks_in(self.config.submit_within, self.config.da_block_time)
        } else if self.logs_deadlines() && self.can_be_noted() {
            self.timeouts.blocks(self.series(), bytes)
        } else {
            self.timeouts.unlogged_blocks(self.series(), bytes, self.config.pool_blocks)
        }
    }

    /// Puts a submission into the DA actor's mailbox. `window` is the time until its timeout height.
    fn submit(
        &self,
        blobs: Vec<Blob>,
        timeout_height: Option<DaHeight>,
        window: Duration,
    ) -> LocalBoxFuture<'static, Reply> {
        let submission = SubmitBlobs { grant: self.grant, blobs };
        let within = self.config.submit_within;
        if let Some((link, timeout_height)) = self.submit_until.as_ref().zip(timeout_height) {
            let reply = link.send(SubmitUntil { submission, timeout_height });
            return reply.timeout(within.saturating_add(window)).boxed_local();
        }
        let reply = self.links.submit.send(submission).timeout(within);
        reply.map_ok(|height| height.map(DaReceipt::at).map_err(SubmitFailure::from)).boxed_local()
    }

    /// Returns the current DA height, unless it is neither known nor needed.
    async fn start_height(&self) -> Result<Option<DaHeight>, Error> {
        // An old head would use up part of the timeout.
        if self.submit_until.is_some() || (self.head.is_none() && self.can_be_noted()) {
            return Ok(self.head.max(Some(self.head().await?.height)));
        }
        Ok(self.head)
    }

    /// Returns whether the log can note the submission. A note refers to blocks that are recorded as posted, so a
    /// lane's first submission has none. A new leader then assumes that one is in flight.
    fn can_be_noted(&self) -> bool {
        self.target != Target::Next || self.posted_height() >= self.reader.initial_height()
    }

    const fn series(&self) -> Series {
        Series::of(self.lane, self.target)
    }

    fn logs_deadlines(&self) -> bool {
        self.reader.command_version() >= SHARED_VERSION
    }

    pub(super) fn block_before(&self) -> Height {
        self.target.block_before(self.posted_height())
    }

    /// Records the start of a submission, and its deadline if that is known.
    async fn announce(&self, since: DaHeight, until: Option<DaHeight>) -> Result<(), Error> {
        if let Some(until) = until {
            let (noted, recorded) =
                futures::join!(self.record_start(since), self.record_deadline(since, until));
            return noted.and(recorded);
        }
        self.record_start(since).await?;
        // An earlier attempt may have begun at the same DA height.
        let stale = self.reader.facts().deadline(self.lane, self.block_before(), since);
        if stale.is_some() {
            self.record(Command::Fact(Fact::Deadline(self.lane, None))).await?;
        }
        Ok(())
    }

    /// Gives a range of empty blocks a note, which the range then closes. A successor without notes, on a new chain or
    /// after a Raft snapshot, would otherwise assume that data was sent without a timeout height.
    pub(super) async fn note_idle(&self, at: DaHeight) -> Result<(), Error> {
        let is_useful = match self.reader.da_notes(self.lane).submitting {
            Submitting::Unknown => true,
            Submitting::No => self.logs_deadlines(),
            // A note must not replace that of a real submission.
            Submitting::Since(_) | Submitting::AgainSince(_) => false,
        };
        if is_useful && self.submit_until.is_some() && self.can_be_noted() {
            self.announce(at, Some(at)).await?;
        }
        Ok(())
    }

    /// Records that no mempool has the submission, so that the next leader searches for it without waiting.
    async fn withdraw(&self, since: DaHeight) {
        // A leader that reads no deadlines waits for at most two mempool periods from the start.
        let long_ago = DaHeight(since.0.saturating_sub(self.config.pool_blocks.saturating_mul(2)));
        if let Err(error) = self.announce(long_ago, Some(long_ago)).await {
            debug!(%error, "the refusal of a submission is not recorded: a successor waits for it");
        }
    }

    async fn record_start(&self, since: DaHeight) -> Result<(), Error> {
        if !self.can_be_noted() {
            return Ok(());
        }
        let posted_to = self.posted_height();
        let (blocks, note) = match self.target {
            Target::Next => ((posted_to, posted_to), DaNote::Submitting(since)),
            Target::Lost(from, to) => ((from, to), DaNote::SubmittingAgain(since)),
        };
        self.record(Command::Note(NoteEntry { lane: self.lane, blocks, note })).await
    }

    /// Records that no DA block above `until` can include the submission that began at `since`.
    pub(super) async fn record_deadline(&self, since: DaHeight, until: DaHeight) -> Result<(), Error> {
        if !self.logs_deadlines() {
            return Ok(());
        }
        let deadline = DaDeadline { after: self.block_before(), since, until, last_fee: self.last_fee };
        self.record(Command::Fact(Fact::Deadline(self.lane, Some(deadline)))).await
    }
}
