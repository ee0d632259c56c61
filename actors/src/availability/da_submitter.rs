//! The DA submitter posts committed blocks to the DA layer.
//!
//! It runs on the leader for the duration of one grant, and posts only blocks that are executed and signed
//! (P10). A timer triggers its work. It reports problems with `DaStateChanged`.
//!
//! Headers and data travel in two independent *lanes*. Each lane posts in height order and has at most one
//! submission in flight. A lane takes the first of these steps that applies:
//!
//! - `Search`: a submission has an unknown outcome. Look for its blobs on DA before sending them again
//!   (hazards D3, D4).
//! - `Verify`: check periodically that DA still has the accepted blobs. Lost blobs are posted again (D6).
//! - `Post`: submit the next blobs. New blocks go before those that must be posted again (`moving`).
//!   After an expiry, the submission is smaller and gets more time (`timeouts`).
//!
//! The start and the result of each submission are recorded in the Raft log. The next leader therefore knows
//! whether a submission is in flight, and resumes at the right height (P7, hazard E13).

pub mod batching;
mod blobs;
mod draining;
pub mod fees;
mod lane;
mod last_blob;
mod loss_monitor;
mod moving;
mod outage;
pub mod posting;
mod searching;
mod sending;
mod setup;
mod spans;
mod timeouts;
mod tracking;
mod unconfirmed;
mod waiting;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Recipient, WrapFuture};
use baton_messages::chain::Signer;
use baton_messages::command::{Lane, Submitted};
use baton_messages::da::{
    DaError, DaStateChanged, GetBlobs, GetDaHead, HasMempool, MempoolWaitChanged, Namespace, SubmitBlobs,
    SubmitUntil,
};
use baton_messages::da_limit::{DaLimit, GetDaLimit};
use baton_messages::engine::GetPosition;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{Applied, Record};
use baton_messages::report::{DaReport, Outcome, Submission};
use baton_messages::signer::{SignData, SignEnvelope, SignError};
use baton_messages::types::{DaHeight, Grant, Height};
use baton_ports::world::World;
use baton_storage::Reader;
use baton_storage::backend::StoreError;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use self::batching::{Batching, PendingBlocks, Reason, Strategy};
use self::lane::{LaneState, Step};
use self::outage::Outage;
use self::posting::{Error, Failed, Posted, Posting, Sent, Target, posted_height};
use self::sending::Terms;
pub use self::setup::Setup;
use self::timeouts::{Series, Timeouts};
pub use self::tracking::Tracking;
use self::unconfirmed::Unconfirmed;
use crate::support::log_throttle::LogThrottle;
use crate::support::patience::Patience;

/// Settings of the DA submitter.
#[derive(Clone, Debug)]
pub struct Config {
    /// The namespace of header envelopes.
    pub header_namespace: Namespace,
    /// The namespace of signed data.
    pub data_namespace: Namespace,
    /// The node's public key. The store has the keys of other proposers.
    pub signer: Signer,
    /// The first height whose data is signed with the [data key](baton_ports::key::data_key).
    pub data_key_from: Option<Height>,
    /// The rule for when a lane posts.
    pub batching: Batching,
    /// Maximum total size of the blobs in one submission, in bytes.
    pub max_bytes: usize,
    /// Maximum number of blobs in one submission.
    pub max_blobs: usize,
    /// Interval at which the lanes check for work.
    pub interval: Duration,
    /// The DA layer's block time. Also the maximum retry backoff.
    pub da_block_time: Duration,
    /// Timeout of requests to the DA layer.
    pub submit_within: Duration,
    /// Timeout of requests to the other actors.
    pub reply_within: Duration,
    /// Number of DA blocks for which the DA mempool keeps a submission. During that period, DA may still
    /// include a submission whose outcome is unknown.
    pub pool_blocks: u64,
    /// The configured gas price, used only in reports. Empty if the DA node chooses the price.
    pub gas_price: String,
}

/// The DA submitter's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Submits blobs to DA.
    pub submit: Recipient<SubmitBlobs>,
    /// Reads blobs from DA.
    pub get: Recipient<GetBlobs>,
    /// Returns the DA head.
    pub head: Recipient<GetDaHead>,
    /// Signs header envelopes.
    pub sign_envelope: Recipient<SignEnvelope>,
    pub sign_data: Recipient<SignData>,
    /// Returns the engine's executed height.
    pub position: Recipient<GetPosition>,
    /// Records DA progress in the Raft log.
    pub record: Recipient<Record>,
    /// Notified when the DA status changes.
    pub state: Recipient<DaStateChanged>,
    /// Sends a report of each submission and status change to every member's journal. `None` if reports are
    /// not kept.
    pub report: Option<Recipient<DaReport>>,
}

/// The label of the failure metrics.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct FailureLabel {
    /// The cause of the failure. Uses ev-node's label value if there is one.
    pub reason: &'static str,
}

/// The label of the batch metric.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct BatchLabel {
    /// The reason why the batch became due, from [`Reason::name`].
    pub reason: &'static str,
}

baton_ports::metrics! {
    /// Metrics of the DA submitter. The names match ev-node's.
    pub struct Metrics {
        prefix "sequencer" {
            pub pending: Gauge => "da_submitter_pending_blobs", "Headers and data not yet on DA";
            pub resends: Counter => "da_submitter_resends", "Repeated submissions";
            pub failures: Family<FailureLabel, Counter> => "da_submitter_failures", "Failed submissions";
            pub last_failure: Family<FailureLabel, Gauge>
                => "da_submitter_last_failure_timestamp", "Unix time of the last failure";
            pub blobs: Counter => "da_submitter_blobs", "Blobs accepted by the DA layer";
            pub bytes: Counter => "da_submitter_bytes", "Bytes accepted by the DA layer";
            pub found: Counter => "da_submitter_found", "Unconfirmed blobs found on DA";
            pub batches: Family<BatchLabel, Counter>
                => "da_submitter_batches", "Submitted batches, by trigger";
        }
    }
}

/// Maximum number of blocks that one call of `pending_blocks` reads to add up the sizes of pending blobs. The total
/// decides whether a batch is due. The limit keeps a long backlog from blocking the thread.
const MAX_BLOCKS_PER_PASS: usize = 256;
/// Number of bytes after which one call of `pending_blocks` stops reading blocks, unless `max_bytes` is larger. The
/// other actors on this thread cannot run during these disk reads.
const MAX_BYTES_PER_PASS: usize = 4 << 20;

/// Maximum number of submissions that a lane makes in one DA block time. Does not apply while the lane has a
/// backlog.
const SUBMISSIONS_PER_DA_BLOCK: u32 = 20;

/// Upper bound on the bytes that a blob needs in addition to its transactions.
const BLOB_OVERHEAD: usize = 64 << 10;
/// Lower bound on the size limit of new blocks, in bytes. The submitter reduces that limit when DA refuses a
/// blob as too large.
const MIN_BLOCK_LIMIT: usize = 16 << 10;
/// Retry interval for a blob that DA refused as too large, in DA block times. A retry can succeed if DA's
/// size limit has been raised.
const TOO_BIG_RETRY_BLOCKS: u32 = 10;
/// Retry interval for old blocks whose key this member lacks, in DA block times. The signer logs every refusal.
const MISSING_KEY_RETRY_BLOCKS: u32 = 100;

#[derive(Debug)]
pub struct DaSubmitter {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    reader: Reader,
    grant: Grant,
    lanes: BTreeMap<Lane, LaneState>,
    /// The DA error that was last published with `DaStateChanged`.
    da_error: Option<String>,
    outage: Outage,
    unsigned_log: LogThrottle,
    /// Limit on the transaction bytes of new blocks. Set while DA refuses a block as too large.
    max_block_bytes: Option<usize>,
    /// The last observed DA height, and the time of the observation.
    head: Option<(DaHeight, Instant)>,
    last_blob: last_blob::LastBlob,
    signatures: blobs::SignatureCache,
    patience: Patience,
    drain: draining::DrainState,
    moving: moving::MoveState,
    mempool: Option<Recipient<HasMempool>>,
    has_mempool: bool,
    submit_until: Option<Recipient<SubmitUntil>>,
    tracking: Option<Tracking>,
    timeouts: Timeouts,
    account: Rc<Mutex<()>>,
    fee_metrics: fees::Metrics,
    wait_changed: Recipient<MempoolWaitChanged>,
    /// The value that was last sent to `wait_changed`.
    published_wait: MempoolWaitChanged,
    da_limit: Option<Recipient<GetDaLimit>>,
    /// The limit while DA does not keep up. Data then waits for no batch, which would leave DA's rate unused.
    limit: Option<DaLimit>,
}

impl DaSubmitter {
    /// Creates a submitter for this grant.
    #[must_use]
    pub fn from_setup(setup: Setup, grant: Grant) -> Self {
        let Setup {
            config,
            links,
            metrics,
            world,
            reader,
            patience,
            mempool,
            submit_until,
            tracking,
            fee_metrics,
            wait_changed,
            da_limit,
        } = setup;
        let timeouts = Timeouts::new(config.da_block_time, config.submit_within);
        let lanes = [Lane::Header, Lane::Data].map(|lane| (lane, LaneState::new(&config, &reader, lane)));
        Self {
            config,
            links,
            metrics,
            world,
            reader,
            grant,
            lanes: BTreeMap::from(lanes),
            da_error: None,
            outage: Outage::default(),
            unsigned_log: LogThrottle::default(),
            max_block_bytes: None,
            head: None,
            last_blob: last_blob::LastBlob::default(),
            signatures: blobs::SignatureCache::default(),
            patience,
            drain: draining::DrainState::default(),
            moving: moving::MoveState::default(),
            mempool,
            has_mempool: false,
            submit_until,
            tracking,
            timeouts,
            account: Rc::default(),
            fee_metrics,
            wait_changed,
            published_wait: MempoolWaitChanged::Ended,
            da_limit,
            limit: None,
        }
    }

    fn begin_limit_check(&self, ctx: &mut Context<Self>) {
        let Some(meter) = &self.da_limit else { return };
        let limit = meter.send(GetDaLimit).timeout(self.config.interval).into_actor(self);
        ctx.spawn(limit.map(|limit, this, _| this.limit = limit.ok().flatten()));
    }

    fn poll_lanes(&mut self, ctx: &mut Context<Self>) {
        let tip = self.reader.tip().height.0;
        let progress = self.reader.da_progress();
        let pending = tip.saturating_sub(progress.headers.0) + tip.saturating_sub(progress.data.0);
        self.metrics.pending.set(i64::try_from(pending).unwrap_or(i64::MAX));
        for lane in [Lane::Header, Lane::Data] {
            self.begin_posting(lane, ctx);
        }
    }

    fn lane(&mut self, lane: Lane) -> &mut LaneState {
        self.lanes.get_mut(&lane).expect("both lanes are there from the beginning")
    }

    /// Returns whether the lane should post now. The batching strategy decides; a batch that became due stays
    /// due until all of it is posted.
    fn is_due(&mut self, lane: Lane) -> Result<bool, StoreError> {
        if self.lane(lane).batch_due {
            return Ok(true);
        }
        let waiting = self.pending_blocks(lane)?;
        let limited =
            (self.limit.is_some() && lane == Lane::Data && waiting.blobs > 0).then_some(Reason::Backlog);
        let Some(reason) = self.config.batching.verdict(&waiting).or(limited) else { return Ok(false) };
        debug!(%lane, reason = reason.name(), ?waiting, "a batch is due");
        self.metrics.batches.get_or_create(&BatchLabel { reason: reason.name() }).inc();
        self.lane(lane).batch_due = true;
        Ok(true)
    }

    /// Returns the number and total size of the lane's pending blobs. Sizes are cached, and each call reads
    /// only a limited number of new blocks.
    fn pending_blocks(&mut self, lane: Lane) -> Result<PendingBlocks, StoreError> {
        let before_first = self.reader.initial_height().previous();
        let progress = self.reader.da_progress();
        let (posted_to, other_posted_to) = match lane {
            Lane::Header => (progress.headers, progress.data),
            Lane::Data => (progress.data, progress.headers),
        };
        let posted_to = posted_to.max(before_first);
        let tip = self.reader.tip().height;
        let mut pending_sizes = std::mem::take(&mut self.lane(lane).pending_sizes);
        let mut height = pending_sizes.settle(posted_to);
        // With `Immediate`, only the number of blobs matters. Every block has a header blob, so the header
        // lane knows that number without reading the blocks.
        if self.config.batching.strategy != Strategy::Immediate || lane == Lane::Data {
            let mut room = self.config.max_bytes.max(MAX_BYTES_PER_PASS);
            for _ in 0..MAX_BLOCKS_PER_PASS {
                // An unsigned block cannot be posted yet.
                if room == 0 || height > tip || self.reader.signature(height)?.is_none() {
                    break;
                }
                let size = match lane {
                    Lane::Header => self.reader.header(height)?.map(|header| header.encode().len()),
                    Lane::Data => self
                        .reader
                        .block(height)?
                        .and_then(|block| (!block.txs().is_empty()).then(|| block.tx_bytes())),
                };
                room = room.saturating_sub(size.unwrap_or(0));
                pending_sizes.count(height, size);
                height = height.next();
            }
        }
        let (blobs, bytes) = match (self.config.batching.strategy, lane) {
            (Strategy::Immediate, Lane::Header) => {
                (usize::try_from(tip.0.saturating_sub(posted_to.0)).unwrap_or(usize::MAX), 0)
            }
            _ => pending_sizes.waiting(),
        };
        self.lane(lane).pending_sizes = pending_sizes;
        let since_last = self.lane(lane).last_posted_at.map(|last| last.elapsed());
        let heights = tip.0.saturating_sub(posted_to.0);
        let paused = self.reader.pause().is_some();
        Ok(PendingBlocks { heights, blobs, bytes, since_last, behind: other_posted_to > posted_to, paused })
    }

    fn begin_posting(&mut self, lane: Lane, ctx: &mut Context<Self>) {
        if self.lane(lane).busy || self.drain.has_begun() || self.begin_recording_move(lane, ctx) {
            return;
        }
        let lost = match self.next_repost(lane) {
            Ok(lost) => lost,
            Err(error) => return self.end_in_failure(lane, Target::Next, &error.into(), ctx),
        };
        let posted_to = posted_height(&self.reader, lane);
        let state = self.lane(lane);
        let target = state.next_target(lost);
        let step = state.next_step(posted_to);
        if target == Target::Next && step == Step::Post {
            match self.is_due(lane) {
                Ok(true) => {}
                Ok(false) => {
                    // Nothing is due, for example because a search found the blobs on DA. Earlier failures
                    // therefore no longer matter.
                    self.lane(lane).failures = 0;
                    return self.clear_da_error();
                }
                Err(error) => return self.end_in_failure(lane, target, &error.into(), ctx),
            }
        }
        let max_blobs = *self.lane(lane).max_blobs(target);
        let LaneState { max_bytes, searched_to, failures, last_fee, .. } = *self.lane(lane);
        let max_bytes = match self.limit {
            Some(limit) if lane == Lane::Data && step == Step::Post => max_bytes.min(limit.submission_bytes),
            Some(_) | None => max_bytes,
        };
        // A search must cover all blobs of its submission.
        let max_bytes = if step == Step::Post {
            max_bytes.min(self.timeouts.max_bytes(Series::of(lane, target)))
        } else {
            max_bytes
        };
        self.lane(lane).busy = true;
        if step == Step::Post {
            self.drain.post_began(lane);
            self.lane(lane).reposts.on_post(target);
        }
        // Reuse a recent DA head, so that back-to-back submissions need no extra request.
        let head = self.head.filter(|(_, at)| at.elapsed() < self.config.da_block_time);
        let posting = Posting {
            config: self.config.clone(),
            links: self.links.clone(),
            reader: self.reader.clone(),
            grant: self.grant,
            lane,
            target,
            max_blobs,
            max_bytes,
            head: head.map(|(height, _)| height),
            last_blob: self.last_blob.clone(),
            signatures: self.signatures.clone(),
            has_failed: failures > 0,
            patience: self.patience.clone(),
            permits: self.drain.permits.clone(),
            submit_until: self.submit_until.clone(),
            tracking: self.tracking.clone(),
            timeouts: self.timeouts,
            account: Rc::clone(&self.account),
            // A predecessor's fee does not predict the price that this member's DA node chooses.
            last_fee: if self.submit_until.is_some() { last_fee } else { None },
        };
        self.lane(lane).step_started_at = Instant::now();
        let mempool = self.mempool.clone();
        let reply_timeout = self.config.reply_within;
        let unconfirmed = self.lane(lane).unconfirmed.as_mut();
        let deadline = unconfirmed.and_then(Unconfirmed::deadline_to_share);
        let posted = async move {
            if let Some((since, until)) = deadline
                && let Err(error) = posting.record_deadline(since, until).await
            {
                debug!(%error, "the deadline of a submission is not recorded: a successor waits longer");
            }
            let mut terms = Terms::default();
            let posted = match step {
                Step::Search(began) => posting.search(began, searched_to).await,
                Step::Verify(check) => posting.verify(check).await,
                Step::Post => posting.post(&mut terms).await,
            };
            if let Ok(Posted::Searched { missing: true, .. }) = posted
                && let Some(mempool) = mempool
            {
                (posted, terms, mempool.send(HasMempool).timeout(reply_timeout).await.ok())
            } else {
                (posted, terms, None)
            }
        };
        ctx.spawn(posted.into_actor(self).map(move |(posted, terms, has_mempool), this, ctx| {
            if step == Step::Post {
                this.lane(lane).terms = terms;
            }
            this.drain.step_ended(lane);
            this.has_mempool = has_mempool.unwrap_or(this.has_mempool);
            this.lane(lane).awaits_mempool = false;
            this.end_posting(lane, target, posted, ctx);
            this.publish_wait();
        }));
    }

    fn end_posting(
        &mut self,
        lane: Lane,
        target: Target,
        posted: Result<Posted, Failed>,
        ctx: &mut Context<Self>,
    ) {
        match posted {
            Ok(Posted::Nothing) => {
                let state = self.lane(lane);
                state.busy = false;
                if target != Target::Next {
                    state.repost_suspended = true;
                    warn!(%lane, what = ?target, "cannot post blocks again that DA has lost: their signatures are missing here");
                    return self.begin_posting(lane, ctx);
                }
                state.batch_due = false;
                // Nothing is left to post, for example because a search found the blobs on DA. Earlier
                // failures therefore no longer matter.
                state.failures = 0;
                self.clear_da_error();
            }
            Ok(Posted::Searched { found, to, head, missing }) => {
                if found > 0 {
                    info!(%lane, found, "found unconfirmed blobs on DA");
                    self.metrics.found.inc_by(found);
                    self.count_fee(lane);
                    self.count_inclusion(lane, head);
                    self.lane(lane).unknown_outcomes = 0;
                }
                self.head = Some((head, Instant::now()));
                let block_time = self.config.da_block_time;
                let has_mempool = self.has_mempool;
                let state = self.lane(lane);
                let has_advanced = to > state.searched_to;
                state.searched_to = to;
                if missing && let Some(unconfirmed) = &mut state.unconfirmed {
                    let stall_timeout = state.resubmissions.stall_timeout(head, block_time);
                    let is_new = unconfirmed.is_new();
                    if has_mempool {
                        unconfirmed.in_mempool(head);
                    }
                    if !unconfirmed.has_expired(head, to, stall_timeout, block_time) {
                        state.awaits_mempool = unconfirmed.can_be_included(head);
                        if is_new {
                            let until = unconfirmed.deadline().map(|height| height.0);
                            info!(%lane, da_height = head.0, until,
                                "a submission may still be in DA's mempool: waiting for it to expire before repeating it");
                        }
                        // Search again at once only if this search advanced and has not reached the DA head.
                        // A search can stall below the head: the DA address may serve several DA nodes, and
                        // some of them may lag.
                        let pause = if to < head && has_advanced { Duration::ZERO } else { block_time / 4 };
                        return self.resume_after(pause, lane, ctx);
                    }
                    state.resubmissions.count += 1;
                }
                state.busy = false;
                state.unconfirmed = None;
                if missing {
                    self.count_expiry(lane);
                }
                self.begin_posting(lane, ctx);
            }
            Ok(Posted::Verified { lost }) => {
                if let Some((from, to)) = lost {
                    warn!(%lane, from = from.0, to = to.0,
                        "DA has lost blocks that it had accepted: posting them again");
                }
                let block_time = self.config.da_block_time;
                let state = self.lane(lane);
                state.busy = false;
                state.loss_monitor.check_completed(block_time);
                self.begin_posting(lane, ctx);
            }
            Ok(Posted::Unverified(error)) => {
                // A failed check must not prevent new blocks from being posted.
                debug!(%lane, %error, "cannot check whether DA still has the accepted blocks");
                let block_time = self.config.da_block_time;
                let state = self.lane(lane);
                state.busy = false;
                state.loss_monitor.check_failed(block_time);
                self.begin_posting(lane, ctx);
            }
            Ok(Posted::Range { range, blobs, bytes, commitments, full, went_back }) => {
                debug!(%lane, from = range.from.0, to = range.to.0, blobs, bytes, da_height = range.da_height.0,
                    "on DA");
                self.metrics.blobs.inc_by(blobs as u64);
                self.metrics.bytes.inc_by(bytes as u64);
                self.count_fee(lane);
                self.count_inclusion(lane, range.da_height);
                if blobs > 0 {
                    self.head = Some((range.da_height, Instant::now()));
                }
                let max_blobs = self.config.max_blobs;
                let state = self.lane(lane);
                state.busy = false;
                // A repost does not show that DA takes the new blocks that wait.
                if target == Target::Next || !state.batch_due {
                    state.failures = 0;
                }
                state.unknown_outcomes = 0;
                if target == Target::Next {
                    state.batch_due = full;
                    state.last_posted_at = Some(Instant::now());
                }
                let blob_limit = state.max_blobs(target);
                *blob_limit = (*blob_limit * 2).min(max_blobs);
                if target == Target::Next
                    && let Some(previous_da_height) = went_back
                {
                    self.check_after_rollback(range, previous_da_height);
                }
                self.clear_da_error();
                // A data range of empty blocks needs no submission, so there is nothing to report.
                if blobs > 0 {
                    let outcome = Outcome::Included { da_height: range.da_height, commitments };
                    self.report_submission(lane, (range.from, range.to), (blobs, bytes), outcome);
                }
                // If DA replies long before its next block, throttle the lane so that it sends fewer, larger
                // submissions.
                let pause = (self.config.da_block_time / SUBMISSIONS_PER_DA_BLOCK)
                    .saturating_sub(self.lane(lane).step_started_at.elapsed());
                if blobs == 0 || full || pause.is_zero() {
                    return self.begin_posting(lane, ctx);
                }
                self.lane(lane).busy = true;
                self.resume_after(pause, lane, ctx);
            }
            // A retired key must not hold up the finality of new blocks.
            Err(Failed { error: Error::Sign(SignError::Invalid(reason)), .. }) if target != Target::Next => {
                if self.unsigned_log.should_log("unsigned") {
                    warn!(%lane, what = ?target, %reason,
                        "cannot post old blocks again: skipping them; add their key with `baton keys add` before they are pruned");
                }
                let retry_at = Instant::now() + self.config.da_block_time * MISSING_KEY_RETRY_BLOCKS;
                let state = self.lane(lane);
                state.unconfirmed = None;
                if let Target::Lost(from, to) = target {
                    state.reposts.on_unsigned((from, to), retry_at);
                }
                self.resume_after(Duration::ZERO, lane, ctx);
            }
            Err(failed) => self.end_in_failure(lane, target, &failed, ctx),
        }
    }

    fn end_in_failure(&mut self, lane: Lane, target: Target, failed: &Failed, ctx: &mut Context<Self>) {
        let Failed { error, sent } = failed;
        let label = FailureLabel { reason: error.reason() };
        self.metrics.failures.get_or_create(&label).inc();
        let seconds = i64::try_from(self.world.now().0 / 1_000_000_000).unwrap_or(i64::MAX);
        self.metrics.last_failure.get_or_create(&label).set(seconds);
        self.metrics.resends.inc();
        let is_da_error = matches!(error, Error::Da(_) | Error::NoReply { callee: Error::DA_LAYER, .. });
        let min_backoff = Duration::from_millis(100);
        let max_backoff = self.config.da_block_time;
        if is_da_error {
            self.report_failure(lane, error, *sent);
            // An idle lane does not notice the outage, and its next blob would hide a loss.
            for (watched, state) in &mut self.lanes {
                let posted_to = posted_height(&self.reader, *watched);
                state.loss_monitor.on_outage(posted_to, self.config.da_block_time);
            }
        }
        if self.lane(lane).terms.is_settled {
            self.count_expiry(lane);
        }
        let pool_blocks = self.config.pool_blocks;
        let state = self.lane(lane);
        state.busy = true;
        state.failures += 1;
        let mut pause =
            (min_backoff * 2u32.pow(state.failures.min(16) - 1)).min(max_backoff.max(min_backoff));
        let Terms { open_until, is_settled, .. } = state.terms;
        let unconfirmed = match (error, sent) {
            // A layer with timeout heights reports the outcome itself, whatever the kind of error.
            (_, Some(sent)) if open_until.is_some() => {
                state.unknown_outcomes = state.unknown_outcomes.saturating_add(1);
                open_until.map(|until| Unconfirmed::new(target, sent.since, pool_blocks).with_deadline(until))
            }
            (Error::Da(error @ DaError::TooBig(_)), Some(sent)) if sent.blobs > 1 => {
                *state.max_blobs(target) = (sent.blobs / 2).max(1);
                if let Some(limit) = error.limit().filter(|limit| *limit < sent.bytes) {
                    state.max_bytes = limit - limit / 16;
                }
                pause = Duration::ZERO;
                None
            }
            (Error::Da(error @ DaError::TooBig(_)), Some(sent)) => {
                return self.end_too_big(lane, target, *sent, error.limit(), ctx);
            }
            _ if is_settled => None,
            // DA reports a definite refusal, but may have stored the blobs anyway (hazard D4). Search for the
            // blobs once, without waiting for the submission to expire from DA's mempool.
            (Error::Da(DaError::AccountSequence(_) | DaError::Rejected(_)), Some(sent)) => {
                Some(Unconfirmed::new(target, sent.since, 0))
            }
            (Error::Da(DaError::StaleGrant(_) | DaError::NotSent(_)), _) | (_, None) => None,
            (error, Some(sent)) => {
                if let Error::Da(DaError::AlreadyInMempool(_) | DaError::NotIncluded(_)) = error {
                    pause = max_backoff;
                }
                state.unknown_outcomes = state.unknown_outcomes.saturating_add(1);
                Some(Unconfirmed::new(target, sent.since, pool_blocks))
            }
        };
        if let Some(unconfirmed) = unconfirmed {
            state.unconfirmed = Some(unconfirmed);
            state.searched_to = DaHeight(0);
        }
        let waiting = self.reader.tip().height.0.saturating_sub(self.reader.da_progress().included.0);
        self.outage.failed(error, waiting, pause);
        // Report only failures of the DA layer. Other components report their own.
        if is_da_error {
            self.set_da_error(Some(outage::reason(error)));
        }
        self.resume_after(pause, lane, ctx);
    }

    /// Schedules the checks for lost blobs, because `range` has landed below its predecessor's DA height.
    fn check_after_rollback(&mut self, range: Submitted, previous_da_height: DaHeight) {
        let lane = range.lane;
        let up_to = if planted(Mutation::RollbackCheckTooHigh) { range.to } else { range.from.previous() };
        if !self.lane(lane).loss_monitor.on_rollback(up_to, previous_da_height) {
            return;
        }
        warn!(%lane, da_height = range.da_height.0, "the DA height went back: checking which blocks DA still has");
        // DA can pass its old height before an idle lane posts again, and that blob would hide the loss.
        for (other, state) in &mut self.lanes {
            if *other != lane && !planted(Mutation::RollbackOfOneLane) {
                state.loss_monitor.on_rollback_of_other_lane(posted_height(&self.reader, *other));
            }
        }
    }

    /// Learns from the lane's last submission, which DA has included at or below `height`.
    fn count_inclusion(&mut self, lane: Lane, height: DaHeight) {
        if let Some(attempt) = self.lane(lane).terms.attempt.take() {
            self.timeouts.included(attempt, height);
        }
    }

    /// Makes the lane's next submission differ from the last one, which has expired.
    fn count_expiry(&mut self, lane: Lane) {
        if let Some(attempt) = self.lane(lane).terms.attempt.take() {
            debug!(%lane, ?attempt, "a submission has expired");
            self.timeouts.expired(attempt);
        }
    }

    /// Handles a single blob that DA refuses as too large.
    ///
    /// The blob cannot be split, because readers expect a block's data in one blob. So neither this block nor
    /// any later block can be posted until DA accepts the blob. The submitter lowers the size limit of new
    /// blocks and names the stuck block in its status.
    fn end_too_big(
        &mut self,
        lane: Lane,
        target: Target,
        sent: Sent,
        limit: Option<usize>,
        ctx: &mut Context<Self>,
    ) {
        if target != Target::Next {
            warn!(%lane, block = sent.first.0, bytes = sent.bytes,
                "DA has lost a block and now rejects it as too large: trying again later");
            self.lane(lane).repost_suspended = true;
            return self.resume_after(Duration::ZERO, lane, ctx);
        }
        // DA's limit applies to the whole DA transaction that wraps the blob. DA may therefore refuse a blob
        // that is slightly smaller than the limit.
        let limit = limit.filter(|limit| *limit < sent.bytes + BLOB_OVERHEAD);
        let room = limit.map_or(sent.bytes / 2, |limit| limit - limit / 16);
        let max_block_bytes = room.saturating_sub(BLOB_OVERHEAD).max(MIN_BLOCK_LIMIT);
        self.max_block_bytes =
            Some(self.max_block_bytes.map_or(max_block_bytes, |before| before.min(max_block_bytes)));
        let limit_text = limit.map_or_else(String::new, |limit| format!(", which is {limit} bytes"));
        let endpoint = if self.submit_until.is_some() {
            "da.tx_signer.grpc_address to a consensus node"
        } else {
            "da.address to a DA node"
        };
        let da_error = format!(
            "block {} has a {lane} blob of {} bytes, over the limit of the DA layer{limit_text}: it and all later blocks cannot \
             reach DA. Raise a proxy's limit, or set {endpoint} that accepts it. New blocks have at most \
             {max_block_bytes} bytes; set block.max_bytes to that",
            sent.first, sent.bytes
        );
        if self.da_error.as_ref() != Some(&da_error) {
            error!("{da_error}");
        }
        self.set_da_error(Some(da_error));
        self.resume_after(self.config.da_block_time * TOO_BIG_RETRY_BLOCKS, lane, ctx);
    }

    /// Resumes the lane after `pause`. The lane stays busy until then.
    fn resume_after(&mut self, pause: Duration, lane: Lane, ctx: &mut Context<Self>) {
        ctx.run_later(pause, move |this, ctx| {
            this.lane(lane).busy = false;
            this.begin_posting(lane, ctx);
        });
    }

    fn clear_da_error(&mut self) {
        if self.lanes.values().all(|state| state.failures == 0) {
            self.outage.ended();
            // Lanes post in order, so DA has accepted any block that it had refused as too large.
            self.max_block_bytes = None;
            self.set_da_error(None);
        }
    }

    fn set_da_error(&mut self, da_error: Option<String>) {
        if self.da_error != da_error {
            debug!(trouble = ?da_error, "DA status changed");
            self.da_error = da_error;
            self.publish_state();
        }
    }

    fn publish_state(&self) {
        let da_error = self.da_error.clone();
        let included = self.reader.da_progress().included;
        self.links.state.do_send(DaStateChanged {
            trouble: da_error,
            included,
            max_block_bytes: self.max_block_bytes,
        });
        self.report(None);
    }

    fn report_failure(&self, lane: Lane, error: &Error, sent: Option<Sent>) {
        let posted_to = posted_height(&self.reader, lane);
        let next = posted_to.next();
        let heights = sent.map_or((next, next), |sent| (sent.first, sent.last));
        let size = sent.map_or((0, 0), |sent| (sent.blobs, sent.bytes));
        let outcome = Outcome::Failed { reason: error.reason().to_owned(), message: error.to_string() };
        self.report_submission(lane, heights, size, outcome);
    }

    fn report_submission(
        &self,
        lane: Lane,
        (from, to): (Height, Height),
        (blobs, bytes): (usize, usize),
        outcome: Outcome,
    ) {
        let time = self.world.now();
        let gas_price = self.config.gas_price.clone();
        let blobs = blobs as u64;
        let bytes = bytes as u64;
        self.report(Some(Submission { time, lane, from, to, blobs, bytes, gas_price, outcome }));
    }

    fn report(&self, submission: Option<Submission>) {
        if let Some(link) = &self.links.report {
            let mut report = DaReport { trouble: self.da_error.clone(), submission };
            report.shorten();
            link.do_send(report);
        }
    }
}

impl Actor for DaSubmitter {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // Clear any DA problem that an earlier submitter reported.
        self.publish_state();
        self.begin_limit_check(ctx);
        self.poll_lanes(ctx);
        ctx.run_interval(self.config.interval, |this, ctx| {
            this.lanes.values_mut().for_each(|lane| lane.repost_suspended = false);
            this.begin_limit_check(ctx);
            this.poll_lanes(ctx);
        });
    }
}

impl Handler<Applied> for DaSubmitter {
    type Result = ();

    fn handle(&mut self, _: Applied, ctx: &mut Context<Self>) {
        self.poll_lanes(ctx);
    }
}
