//! Verifies that the proposer includes the transactions forced through DA, using ev-node's rule.
//!
//! DA heights are grouped into epochs, and each epoch is followed by a grace period. The first block that
//! reaches DA after the grace period is the deadline. Every transaction forced in the epoch must be in that
//! block or in an earlier one. `reposted` has the exception for blocks that were posted again.
//!
//! Blocks are checked in chain order once they are found on DA, even if they first came from a peer. A block
//! becomes final only after this check. The check reads each block's DA height from the store, and it reads
//! the forced transactions from DA. It keeps no other durable state, so a restart loses nothing.

mod awaiting;
mod reposted;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, Recipient, WrapFuture};
use baton_messages::da::{DaError, GetBlobs, Namespace};
use baton_messages::da_network::is_far_below;
use baton_messages::engine::{EngineError, FilterStatus, FilterTxs};
use baton_messages::epoch::{Epoch, Epochs};
use baton_messages::follow::{ForcedIncluded, ForcedLeftOut};
use baton_messages::forced::OWED_BYTES;
use baton_messages::types::{DaHeight, Hash, Height, Timestamp, Tx};
use baton_storage::{LeftOut, MAX_EVIDENCE, Reader, StoreError};
use futures::StreamExt;
use tracing::{debug, error, info, warn};

use super::Follower;
use super::forks::persist_evidence;
use crate::availability::da_reader::DaReader;
use crate::availability::da_tail;
use crate::following::inclusion::{Inclusion, UNKNOWN};
use crate::support::log_throttle::LogThrottle;
use reposted::Later;

#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The DA namespace of forced transactions.
    pub namespace: Namespace,
    /// Maximum size of a forced transaction. The sequencer skips larger ones.
    pub max_tx_bytes: usize,
    /// Timeout for each request.
    pub reply_within: Duration,
}

/// Recipients of the check's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reads blobs from DA.
    pub get: Recipient<GetBlobs>,
    /// Identifies invalid transactions, which the proposer is allowed to omit.
    pub filter: Recipient<FilterTxs>,
    /// Notified when the proposer has omitted forced transactions.
    pub left_out: Recipient<ForcedLeftOut>,
    /// Notified once a later block has them.
    pub included: Recipient<ForcedIncluded>,
}

/// Everything that the check needs.
#[derive(Debug)]
pub struct Setup {
    pub config: Config,
    pub links: Links,
    /// The namespaces of headers and data, in which the check looks for later blocks.
    pub block_namespaces: [Namespace; 2],
}

/// Transaction bytes above which a DA block counts as full: 80% of the maximum blob size.
const FULL: u64 = 4_194_304;
/// Maximum grace period, in epochs.
const MAX_GRACE_EPOCHS: u64 = 4;
/// Number of DA heights read concurrently.
const IN_FLIGHT: usize = 16;
/// Stop condition for the backward search in `scan_chain`. The search ends after this many consecutive blocks
/// that reached DA before the epoch began. One such block is not enough, because blocks reach DA only roughly
/// in height order.
const OUT_OF_ORDER: u32 = 256;
/// Number of blocks scanned before yielding to other tasks on the thread.
const YIELD_INTERVAL: u32 = 64;
/// Maximum number of blocks that are released for pruning at once.
const RELEASE_STEP: usize = 4_096;

/// Returns the length of an epoch's grace period, in epochs. `bytes` is the size of the transactions posted
/// to DA during the epoch, and `heights` is the number of DA heights in the epoch.
fn grace(bytes: u64, heights: u64) -> u64 {
    let average = bytes / heights.max(1);
    let extra = average.saturating_sub(FULL) / FULL;
    (1 + extra).min(MAX_GRACE_EPOCHS)
}

/// A block that cannot become final until `epoch` has been checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PendingCheck {
    epoch: Epoch,
    height: Height,
    da: DaHeight,
}

/// Tracks the blocks and epochs that have been checked.
#[derive(Debug)]
struct Progress {
    epochs: Epochs,
    /// Last DA height of the newest checked epoch. `None` if no epoch has been checked.
    checked_to: Option<DaHeight>,
    /// The epoch whose grace period has been extended, if any. The pair is the epoch's last DA height and the
    /// grace period's last DA height.
    extended: Option<(DaHeight, DaHeight)>,
    /// The highest block that may become final.
    admitted: Height,
    /// The DA height of each block that may become final but is not yet recorded as included.
    recent: BTreeMap<Height, DaHeight>,
    wanted: Option<PendingCheck>,
    /// Whether the chain has moved to another DA network, and no block has been found there yet.
    is_moving: bool,
}

impl Progress {
    /// Resumes the check after the last included block, which is at DA height `at`.
    ///
    /// An epoch counts as checked if even the maximum grace period would have ended before `at`. Later epochs
    /// are checked again.
    fn new(epochs: Epochs, included: Height, at: Option<DaHeight>) -> Self {
        let longest = epochs.size().saturating_mul(MAX_GRACE_EPOCHS);
        let checked_to = at.and_then(|at| at.0.checked_sub(longest)).and_then(|over| {
            let epoch = epochs.at(DaHeight(over));
            // The epoch that contains `over` may still be in its grace period. Count only the epochs before
            // it as checked.
            (epoch.number > 1).then(|| DaHeight(epoch.start.0 - 1))
        });
        Self {
            epochs,
            checked_to,
            extended: None,
            admitted: included,
            recent: BTreeMap::new(),
            wanted: None,
            is_moving: false,
        }
    }

    /// Skips the epochs up to the one in which the chain has appeared on a new DA network. The proposer did not read them.
    fn arrive(&mut self, at: DaHeight) {
        self.is_moving = false;
        self.epochs = self.epochs.extended_down();
        self.checked_to = self.checked_to.max(Some(self.epochs.at(at).end));
    }

    /// Returns the epoch that must be checked before a block at this DA height may become final.
    fn due(&self, da: DaHeight) -> Option<Epoch> {
        let epoch = match self.checked_to {
            None => self.epochs.first(),
            Some(checked_to) => self.epochs.at(DaHeight(checked_to.0.saturating_add(1))),
        };
        let usual = epoch.end.0.saturating_add(self.epochs.size().max(1));
        let grace = self.extended.filter(|(end, _)| *end == epoch.end).map_or(usual, |(_, until)| until.0);
        (grace < da.0).then_some(epoch)
    }

    /// Returns the highest block, at most `up_to`, that may become final.
    fn up_to(&mut self, inclusion: &Inclusion, included: Height, up_to: Height) -> Height {
        self.admitted = self.admitted.max(included);
        self.recent = self.recent.split_off(&included.next());
        self.wanted = None;
        while self.admitted < up_to
            && let Some(da) = inclusion.place(self.admitted.next())
        {
            let height = self.admitted.next();
            if (self.is_moving && da != UNKNOWN) || is_far_below(da, self.epochs.first().start) {
                // New blocks precede those that are posted again.
                self.arrive(inclusion.first_header_place().unwrap_or(da));
            }
            if let Some(epoch) = self.due(da) {
                self.wanted = Some(PendingCheck { epoch, height, da });
                break;
            }
            self.recent.insert(height, da);
            self.admitted = height;
        }
        up_to.min(self.admitted)
    }
}

#[derive(Debug)]
pub(super) struct Check {
    config: Config,
    links: Links,
    progress: Progress,
    awaited: Option<awaiting::Awaited>,
    reposted: reposted::State,
    busy: bool,
    throttle: LogThrottle,
}

impl Check {
    pub(super) fn new(setup: Setup, reader: &Reader) -> Result<Self, StoreError> {
        let Setup { config, links, block_namespaces } = setup;
        let progress = Self::progress(reader)?;
        Ok(Self {
            config,
            links,
            progress,
            awaited: None,
            reposted: reposted::State::new(block_namespaces),
            busy: false,
            throttle: LogThrottle::default(),
        })
    }

    fn progress(reader: &Reader) -> Result<Progress, StoreError> {
        let included = reader.da_progress().included;
        let at = reader.present_place(included)?;
        let moved_after = reader.moved_after()?;
        let epochs = Epochs::of(reader.genesis());
        let epochs = if moved_after.is_some() { epochs.extended_down() } else { epochs };
        let mut progress = Progress::new(epochs, included, at);
        progress.is_moving = moved_after >= Some(included);
        if let Some(arrival) = reader.da_arrival()? {
            progress.arrive(arrival);
        }
        // The store holds a violation, but the operator has allowed the node to continue. Do not check that
        // violation's epoch again.
        if let Some(passed) = reader.left_out()
            && reader.held_by().is_none()
            && moved_after < Some(passed.height)
        {
            progress.checked_to = progress.checked_to.max(Some(passed.to));
        }
        Ok(progress)
    }

    /// Resets the progress to the state recorded in the store.
    pub(super) fn reset(&mut self, reader: &Reader) -> Result<(), StoreError> {
        self.progress = Self::progress(reader)?;
        self.awaited = None;
        Ok(())
    }

    /// Returns whether forced transactions are known to be missing.
    pub(super) const fn holds_finality(&self) -> bool {
        self.awaited.is_some()
    }

    /// Returns the highest block, at most `up_to`, that may become final.
    pub(super) fn up_to(&mut self, inclusion: &Inclusion, included: Height, up_to: Height) -> Height {
        self.progress.up_to(inclusion, included, up_to)
    }
}

/// Returns the highest block, at most `to`, that no check reads any more, even after a restart.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn released(reader: &Reader, to: Height) -> Result<Height, StoreError> {
    let checked_to = Check::progress(reader)?.checked_to;
    let mut released = reader.pruned().max(reader.initial_height().previous());
    for height in (released.next().0..=to.0).take(RELEASE_STEP).map(Height) {
        if reader.present_place(height)? > checked_to {
            break;
        }
        released = height;
    }
    Ok(released.min(to))
}

enum EpochOutcome {
    /// All forced transactions are in the chain.
    Complete,
    /// Some transactions are missing, but the grace period lasts until this DA height.
    GraceExtended(DaHeight),
    /// The block was posted again, and later blocks have or may have the missing transactions.
    Reposted(Later),
    /// These transactions are missing after the end of the grace period.
    LeftOut(Vec<Hash>),
    /// The DA node has no block below this height.
    Pruned(DaHeight),
}

/// The reason why an epoch could not be checked.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply: {0}")]
    NoReply(#[from] MailboxError),
    #[error(transparent)]
    Da(#[from] DaError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("block {0} is not stored yet")]
    NoBlock(Height),
    #[error("the chain begins at a snapshot, or after pruned DA blocks")]
    NoPlace,
}

/// A task that checks one epoch. Owns copies of its inputs so that the future does not borrow the actor.
struct EpochCheck {
    config: Config,
    links: Links,
    reader: Reader,
    epochs: Epochs,
    wanted: PendingCheck,
    recent: BTreeMap<Height, DaHeight>,
    view: reposted::View,
}

impl EpochCheck {
    async fn run(self) -> Result<EpochOutcome, Error> {
        let da = DaReader::new(&self.links.get, &[self.config.namespace], self.config.reply_within);
        let mut missing = match self.forced(&da).await {
            Err(Error::Da(DaError::Pruned(_))) => {
                return Ok(EpochOutcome::Pruned(da.tail(self.wanted.epoch.start, self.wanted.da).await?));
            }
            forced => forced?,
        };
        if missing.is_empty() {
            return Ok(EpochOutcome::Complete);
        }
        let bytes = match self.scan_chain(&mut missing).await {
            // The node pruned it before the check was switched on.
            Err(Error::NoBlock(height)) if height <= self.reader.pruned() => {
                warn!(
                    to = self.wanted.epoch.end.0,
                    "forced inclusion is not checked for an epoch whose blocks are pruned"
                );
                return Ok(EpochOutcome::Complete);
            }
            Err(error @ Error::NoPlace) => {
                info!(to = self.wanted.epoch.end.0, "forced inclusion is not checked for an epoch: {error}");
                return Ok(EpochOutcome::Complete);
            }
            scanned => scanned?,
        };
        if missing.is_empty() {
            return Ok(EpochOutcome::Complete);
        }
        let PendingCheck { epoch, da, .. } = self.wanted;
        let size = self.epochs.size().max(1);
        let until = epoch.end.0.saturating_add(grace(bytes, size).saturating_mul(size));
        if until >= da.0 {
            return Ok(EpochOutcome::GraceExtended(DaHeight(until)));
        }
        Ok(match self.search_later(&missing, DaHeight(until)).await? {
            Later::Absent => EpochOutcome::LeftOut(missing.into_iter().collect()),
            later => EpochOutcome::Reposted(later),
        })
    }

    /// Returns the hashes of the valid transactions forced in the epoch.
    async fn forced(&self, da: &DaReader<'_>) -> Result<BTreeSet<Hash>, Error> {
        let Epoch { start, end, .. } = self.wanted.epoch;
        let mut answers = da.blocks(start.0.max(1)..=end.0, IN_FLIGHT);
        let mut txs = vec![];
        let mut bytes = 0;
        while let Some((_, blobs)) = answers.next().await {
            let most = self.config.max_tx_bytes.min(OWED_BYTES);
            for blob in blobs?.into_iter().filter(|blob| !blob.data.is_empty() && blob.data.len() <= most) {
                bytes += blob.data.len();
                if bytes <= OWED_BYTES {
                    txs.push(Tx(blob.data));
                }
            }
        }
        if txs.is_empty() {
            return Ok(BTreeSet::new());
        }
        let filter = FilterTxs { forced: txs.len(), txs: txs.clone(), max_bytes: OWED_BYTES };
        let statuses = self.links.filter.send(filter).timeout(self.config.reply_within).await??;
        let valid = txs.iter().zip(statuses).filter(|(_, status)| *status == FilterStatus::Ok);
        Ok(valid.map(|(tx, _)| tx.hash()).collect())
    }

    /// Removes from `missing` the transactions found in the chain.
    ///
    /// The scan starts at the block that waits for this check, and goes backwards to the start of the epoch.
    /// Returns the total transaction size of the scanned blocks that reached DA during the epoch.
    async fn scan_chain(&self, missing: &mut BTreeSet<Hash>) -> Result<u64, Error> {
        let PendingCheck { epoch, height: from, da } = self.wanted;
        let mut height = from;
        let mut below = 0;
        let mut bytes = 0_u64;
        let mut turn = 0;
        let mut earliest = da;
        while height >= self.reader.initial_height() && below < OUT_OF_ORDER && !missing.is_empty() {
            let at = match self.recent.get(&height) {
                _ if height == from => Some(da),
                Some(at) => Some(*at),
                None => self.reader.present_place(height)?,
            };
            if at.is_some_and(|at| at >= epoch.start) {
                below = 0;
                earliest = at.unwrap_or(earliest);
                let block = self.reader.block(height)?.ok_or(Error::NoBlock(height))?;
                if at.is_some_and(|at| at <= epoch.end) {
                    bytes += block.tx_bytes() as u64;
                }
                for tx in block.txs() {
                    missing.remove(&tx.hash());
                }
            } else if below == 0 && at.is_none_or(|at| at == UNKNOWN) {
                // Whatever this epoch owes is in blocks that were made after its end.
                return if earliest < epoch.end { Ok(bytes) } else { Err(Error::NoPlace) };
            } else {
                below += 1;
            }
            height = height.previous();
            turn += 1;
            if turn % YIELD_INTERVAL == 0 {
                tokio::task::yield_now().await;
            }
        }
        Ok(bytes)
    }
}

impl Follower {
    /// Starts to check the epoch that holds up finality, unless a check is already running.
    pub(super) fn begin_epoch_check(&mut self, ctx: &mut Context<Self>) {
        let is_reading = self.read.is_none_or(|read| read.next <= read.head);
        let Some(check) = &mut self.check else { return };
        if check.busy || check.holds_finality() {
            return;
        }
        let Some(wanted) = check.progress.wanted else { return };
        let initial_header = self.inclusion.header_place(self.driver.reader.initial_height());
        let view = reposted::View {
            state: check.reposted,
            tip: self.driver.reader.tip(),
            is_reading,
            initial_header,
        };
        if view.is_waiting(wanted.epoch) {
            return;
        }
        check.busy = true;
        let epoch_check = EpochCheck {
            config: check.config,
            links: check.links.clone(),
            reader: self.driver.reader.clone(),
            epochs: check.progress.epochs,
            wanted,
            recent: check.progress.recent.clone(),
            view,
        };
        let task = epoch_check.run().into_actor(self);
        ctx.spawn(task.map(move |outcome, this, ctx| this.end_epoch_check(wanted, outcome, ctx)));
    }

    fn end_epoch_check(
        &mut self,
        wanted: PendingCheck,
        outcome: Result<EpochOutcome, Error>,
        ctx: &mut Context<Self>,
    ) {
        let now = self.world.wall();
        let Some(check) = &mut self.check else { return };
        check.busy = false;
        let PendingCheck { epoch, .. } = wanted;
        if check.progress.wanted.is_none_or(|current| current.epoch != epoch) {
            return self.resume_finality(ctx);
        }
        match outcome {
            Ok(EpochOutcome::Complete) => {
                debug!(
                    from = epoch.start.0,
                    to = epoch.end.0,
                    "all forced transactions of this epoch are in the chain"
                );
                check.throttle.is_over();
                check.progress.checked_to = Some(epoch.end);
            }
            Ok(EpochOutcome::Reposted(later)) => {
                info!(
                    to = epoch.end.0,
                    ?later,
                    "a block was posted again: later blocks decide forced inclusion"
                );
                check.throttle.is_over();
                check.reposted.record(epoch, later, now);
                if let Later::Found(_) = later {
                    check.progress.checked_to = Some(epoch.end);
                }
            }
            Ok(EpochOutcome::Pruned(tail)) => {
                check.await_recorded(&self.driver.reader, tail);
                if check.awaited.is_none() {
                    let to = DaHeight(da_tail::first_whole_epoch(check.progress.epochs, tail).0 - 1);
                    warn!(
                        from = epoch.start.0,
                        to = to.0,
                        "forced inclusion is not checked for epochs that DA has pruned"
                    );
                    check.progress.checked_to = Some(to);
                }
            }
            Ok(EpochOutcome::GraceExtended(until)) => {
                info!(
                    to = epoch.end.0,
                    until = until.0,
                    "forced transactions are late because DA was full: extending their deadline"
                );
                check.progress.extended = Some((epoch.end, until));
            }
            Ok(EpochOutcome::LeftOut(missing)) => {
                return self.report_omission(wanted, missing, ctx);
            }
            Err(error) => {
                if check.throttle.should_log(&error.to_string()) {
                    warn!(%error, from = epoch.start.0, to = epoch.end.0, "cannot check forced inclusion: retrying")
                } else {
                    debug!(%error, from = epoch.start.0, to = epoch.end.0, "cannot check forced inclusion yet")
                }
                ctx.run_later(self.driver.config.retry_after, Self::begin_epoch_check);
                return;
            }
        }
        self.resume_finality(ctx);
    }

    fn resume_finality(&mut self, ctx: &mut Context<Self>) {
        self.write_progress(ctx);
        self.resume(ctx);
    }

    /// Handles censorship by the proposer: holds finality, stores the evidence and alerts the operator.
    fn report_omission(&mut self, wanted: PendingCheck, missing: Vec<Hash>, ctx: &mut Context<Self>) {
        let writer = self.writer.clone();
        let found = self.world.wall();
        let pause = self.config.reopen_after;
        if self.driver.reader.left_out().is_none_or(|known| known.to != wanted.epoch.end) {
            self.metrics.left_out.inc_by(missing.len() as u64);
        }
        let Some(check) = &mut self.check else { return };
        check.awaited = Some(awaiting::Awaited::new(wanted, &missing));
        let left_out = LeftOut {
            from: wanted.epoch.start,
            to: wanted.epoch.end,
            height: wanted.height,
            da_height: wanted.da,
            count: missing.len() as u64,
            txs: missing.into_iter().take(MAX_EVIDENCE).collect(),
            found,
        };
        let reason = describe(&left_out);
        error!(%reason, "forced inclusion violated");
        let recipient = check.links.left_out.clone();
        let keep = async move || writer.keep_left_out(left_out.clone()).await;
        let notify = move || recipient.do_send(ForcedLeftOut { reason });
        ctx.spawn(persist_evidence(keep, notify, pause).into_actor(self));
    }
}

/// Describes omitted forced transactions for the operator, and recommends an action.
#[must_use]
pub fn describe(left_out: &LeftOut) -> String {
    let LeftOut { from, to, height, da_height, count, txs, found: Timestamp(_) } = left_out;
    let first = txs.first().map(Hash::to_string).unwrap_or_default();
    format!(
        "the proposer left out {count} transactions that were forced at DA heights {from} to {to}, {first} among them: \
         block {height}, at DA height {da_height}, does not contain them: no block from there on is final; \
         finality continues once a later block contains them; \
         unset da.forced_inclusion_namespace to follow this proposer anyway"
    )
}

#[cfg(test)]
mod tests {
    use baton_messages::command::Lane;

    use super::*;

    const EPOCHS: Epochs = Epochs::new(DaHeight(10), 5);

    fn seen(places: &[(u64, u64)]) -> Inclusion {
        let mut inclusion = Inclusion::new(100);
        for (height, da) in places {
            inclusion.saw(Lane::Header, Height(*height), DaHeight(*da), true);
        }
        inclusion
    }

    #[test]
    fn finality_waits_for_the_check_of_each_epoch_past_its_grace_period() {
        let mut progress = Progress::new(EPOCHS, Height(0), None);
        let inclusion = seen(&[(1, 12), (2, 19), (3, 20), (4, 25)]);
        assert_eq!(progress.up_to(&inclusion, Height(0), Height(9)), Height(2), "19 is within the grace");
        let wanted = progress.wanted.expect("the first epoch");
        assert_eq!((wanted.epoch.end, wanted.height, wanted.da), (DaHeight(14), Height(3), DaHeight(20)));
        progress.checked_to = Some(wanted.epoch.end);
        assert_eq!(progress.up_to(&inclusion, Height(0), Height(9)), Height(3));
        assert_eq!(progress.wanted.map(|wanted| wanted.epoch.end), Some(DaHeight(19)));
        progress.extended = Some((DaHeight(19), DaHeight(29)));
        assert_eq!(progress.up_to(&inclusion, Height(0), Height(9)), Height(4), "it has more grace");
        assert_eq!(progress.up_to(&inclusion, Height(0), Height(1)), Height(1), "a fork holds back more");
    }

    #[test]
    fn on_a_new_network_the_check_begins_after_the_first_block() {
        let moved = Progress { is_moving: true, ..Progress::new(EPOCHS, Height(0), None) };
        let created_later = Progress::new(Epochs::new(DaHeight(13_200_000), 5), Height(0), None);
        for mut progress in [moved, created_later] {
            let inclusion = seen(&[(1, 502), (2, 514), (3, 515)]);
            assert_eq!(progress.up_to(&inclusion, Height(0), Height(9)), Height(2));
            assert_eq!(progress.wanted.map(|wanted| wanted.epoch.start), Some(DaHeight(505)));
        }
    }

    #[test]
    fn a_late_repost_exempts_no_epoch_on_a_new_network() {
        let mut progress = Progress { is_moving: true, ..Progress::new(EPOCHS, Height(0), None) };
        assert_eq!(progress.up_to(&seen(&[(1, 600), (2, 502)]), Height(0), Height(9)), Height(0));
        assert_eq!(progress.wanted.map(|wanted| wanted.epoch.start), Some(DaHeight(505)));
    }

    #[test]
    fn checking_stops_at_a_block_whose_header_is_not_on_da() {
        let mut progress = Progress::new(EPOCHS, Height(0), None);
        let mut inclusion = seen(&[(2, 12)]);
        inclusion.saw(Lane::Data, Height(1), DaHeight(11), false);
        assert_eq!(progress.up_to(&inclusion, Height(0), Height(9)), Height(0));
        assert_eq!(progress.wanted, None);
    }

    #[test]
    fn a_restart_rechecks_epochs_that_may_be_in_an_extended_grace_period() {
        let checked_to = |at| Progress::new(EPOCHS, Height(7), Some(DaHeight(at))).checked_to;
        assert_eq!([12, 34, 35].map(checked_to), [None, None, Some(DaHeight(14))]);
        assert_eq!(checked_to(44), Some(DaHeight(19)));
        let progress = Progress::new(EPOCHS, Height(7), Some(DaHeight(35)));
        assert_eq!(progress.due(DaHeight(36)).map(|epoch| epoch.end), Some(DaHeight(19)));
    }

    #[test]
    fn full_da_blocks_extend_the_grace_period_as_in_ev_node() {
        assert_eq!(grace(0, 50), 1);
        assert_eq!(grace(FULL * 50, 50), 1);
        assert_eq!(grace((2 * FULL - 1) * 50, 50), 1);
        assert_eq!(grace(2 * FULL * 50, 50), 2);
        assert_eq!(grace(99 * FULL * 50, 50), 4);
        assert_eq!(grace(FULL, 0), 1);
    }
}
