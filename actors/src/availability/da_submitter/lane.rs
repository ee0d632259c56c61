//! The state of one lane (headers or data), and the choice of its next step.

use std::time::Duration;

use baton_messages::command::Lane;
use baton_messages::types::{DaHeight, Height};
use baton_storage::backend::StoreError;
use baton_storage::{Reader, Submitting};
use tokio::time::Instant;

use super::Config;
use super::posting::Target;
use super::unconfirmed::{Copies, Unconfirmed};
use crate::availability::da_backlog::PendingSizes;

/// The state of one lane.
#[derive(Debug)]
pub(super) struct LaneState {
    pub(super) busy: bool,
    pub(super) failures: u32,
    /// Current limit on blobs per submission. Halved when DA refuses a submission as too large, and doubled
    /// after a success.
    pub(super) max_blobs: usize,
    /// Current limit on bytes per submission. Lowered when DA reports its own limit.
    pub(super) max_bytes: usize,
    /// A submission with an unknown outcome. The lane searches for it before posting anything else.
    pub(super) open: Option<Unconfirmed>,
    pub(super) copies: Copies,
    /// The last DA height that was searched for the submission in `open`.
    pub(super) searched: DaHeight,
    pub(super) loss_monitor: LossMonitor,
    /// Whether the lane has stopped reposting the blocks that DA has lost. The submitter's next timer tick
    /// clears the flag. New blocks are still posted.
    pub(super) repost_suspended: bool,
    /// Cached sizes of the pending blobs.
    pub(super) pile: PendingSizes,
    /// Start time of the current or last step.
    pub(super) began: Instant,
    /// Time of the lane's last successful post under this grant.
    pub(super) last: Option<Instant>,
    /// Whether a batch is due and not yet fully on DA.
    pub(super) due: bool,
}

/// A lane's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Search DA for a submission with an unknown outcome. Holds the DA height at which the submission began,
    /// if known.
    Search(Option<DaHeight>),
    /// Check that DA still has the blobs that it accepted.
    Verify(LossCheck),
    Post,
}

impl LaneState {
    /// Restores the lane's state from the DA progress recorded in the log.
    pub(super) fn new(config: &Config, reader: &Reader, lane: Lane) -> Self {
        let (notes, progress) = (reader.da_notes(lane), reader.da_progress());
        // A chain without blocks cannot have a submission in flight.
        let is_new = reader.tip().height < reader.initial_height();
        let open = match notes.submitting {
            _ if is_new => None,
            Submitting::No => None,
            Submitting::Unknown => Some((Target::Next, None)),
            Submitting::Since(began) => Some((Target::Next, Some(began))),
            Submitting::AgainSince(began) => {
                notes.lost.first().map(|(from, to)| (Target::Lost(*from, *to), Some(began)))
            }
        };
        Self {
            busy: false,
            failures: 0,
            max_blobs: config.max_blobs,
            max_bytes: config.max_bytes,
            open: open.map(|(what, began)| Unconfirmed::new(what, began, config.pool_blocks)),
            copies: Copies::default(),
            searched: DaHeight(0),
            // If the store is unreadable, the first attempt to post reports the error.
            loss_monitor: LossMonitor::new(went_back(reader, lane).unwrap_or_default()),
            repost_suspended: false,
            pile: PendingSizes::default(),
            began: Instant::now(),
            last: None,
            // The last leader may have recorded both lanes' results, but not the inclusion.
            due: lane == Lane::Header && progress.headers.min(progress.data) > progress.included,
        }
    }

    /// Selects the blocks for the next step. In order of priority: a submission with an unknown outcome, lost
    /// blocks, new blocks.
    pub(super) fn what(&self, lost: Option<(Height, Height)>) -> Target {
        match (&self.open, lost.filter(|_| !self.repost_suspended)) {
            (Some(open), _) => open.what,
            (None, Some((from, to))) => Target::Lost(from, to),
            (None, None) => Target::Next,
        }
    }

    /// Selects the next step. `done` is the lane's highest block on DA.
    pub(super) fn step(&mut self, done: Height) -> Step {
        match (&self.open, self.loss_monitor.due_check(done)) {
            (Some(open), _) => Step::Search(open.began),
            (None, Some(check)) => Step::Verify(check),
            (None, None) => Step::Post,
        }
    }
}

/// A check that DA still has the blobs that it accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LossCheck {
    /// The highest block to check.
    pub(super) up_to: Height,
    /// Whether the DA height has decreased. Blobs recorded above the current DA head then count as lost.
    pub(super) went_back: bool,
}

/// Detects from the recorded progress that DA was reset or rolled back, and returns the check to run in that
/// case.
///
/// A reset is detected if the lane's last posted range of blocks has a lower DA height than the previous
/// range. The submitter that posted the last range may have stopped before it could check for lost blobs, so
/// each new submitter looks for a reset at startup.
fn went_back(reader: &Reader, lane: Lane) -> Result<Option<LossCheck>, StoreError> {
    let progress = reader.da_progress();
    let done = if lane == Lane::Header { progress.headers } else { progress.data };
    let Some(up_to) = reader.range_begins(lane, done)?.map(Height::previous) else { return Ok(None) };
    let is_lower = reader.da_height(lane, done)? < reader.da_height(lane, up_to)?;
    Ok(is_lower.then_some(LossCheck { up_to, went_back: true }))
}

/// Interval between checks that DA still has the newest accepted blob, in DA block times.
const CHECK_INTERVAL_BLOCKS: u32 = 100;
/// Retry interval for a failed check, in DA block times. New blocks are posted in the meantime.
const CHECK_RETRY_BLOCKS: u32 = 10;

/// Schedules the checks that DA still has the accepted blobs.
#[derive(Debug)]
pub(super) struct LossMonitor {
    /// The pending check. If `None`, the next check looks at the newest blob.
    check: Option<LossCheck>,
    /// Time of the next check.
    next: Instant,
    /// The DA height just before the last detected decrease. Remembered so that the same decrease is not
    /// handled twice.
    below: Option<DaHeight>,
}

impl LossMonitor {
    fn new(check: Option<LossCheck>) -> Self {
        Self { check, next: Instant::now(), below: None }
    }

    /// Returns the check that is due, if any.
    fn due_check(&mut self, done: Height) -> Option<LossCheck> {
        // Keep `up_to` unchanged until the check completes. Finding a newer blob on DA would not prove that
        // the older blobs are still there.
        (Instant::now() >= self.next)
            .then(|| *self.check.get_or_insert(LossCheck { up_to: done, went_back: false }))
    }

    pub(super) fn check_completed(&mut self, block_time: Duration) {
        // A check for a DA reset covers only the blocks that were posted before the reset. So when such a
        // check completes, check the newest blocks at once.
        let were_old = self.check.is_some_and(|check| check.went_back);
        let pause = if were_old { Duration::ZERO } else { block_time * CHECK_INTERVAL_BLOCKS };
        (self.check, self.next) = (None, Instant::now() + pause);
    }

    pub(super) fn check_failed(&mut self, block_time: Duration) {
        self.next = Instant::now() + block_time * CHECK_RETRY_BLOCKS;
    }

    /// Schedules a check of the blocks up to `done`, because DA is away and may return without them.
    ///
    /// By the next submission a reset layer can have passed its old height, so that no decrease shows.
    pub(super) fn went_away(&mut self, done: Height, block_time: Duration) {
        self.check.get_or_insert(LossCheck { up_to: done, went_back: false });
        self.next = self.next.min(Instant::now() + block_time * CHECK_RETRY_BLOCKS);
    }

    /// Schedules an immediate check of the blocks up to `up_to`, because the DA height has decreased.
    ///
    /// The lane posts blocks in ranges. `was` is the DA height of the previous range, which is higher than
    /// the DA height of the newest range. Returns `false` if this decrease was already handled.
    pub(super) fn went_back(&mut self, up_to: Height, was: DaHeight) -> bool {
        if self.below == Some(was) {
            return false;
        }
        *self = Self {
            check: Some(LossCheck { up_to, went_back: true }),
            next: Instant::now(),
            below: Some(was),
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_failed_check_is_retried_for_the_same_blocks() {
        let mut loss_monitor = LossMonitor::new(None);
        let check = LossCheck { up_to: Height(7), went_back: false };
        assert_eq!(loss_monitor.due_check(Height(7)), Some(check));
        loss_monitor.check_failed(BLOCK);
        assert_eq!(loss_monitor.due_check(Height(8)), None);
        tokio::time::advance(BLOCK * CHECK_RETRY_BLOCKS).await;
        assert_eq!(loss_monitor.due_check(Height(9)), Some(check));
        loss_monitor.check_completed(BLOCK);
        tokio::time::advance(BLOCK * CHECK_INTERVAL_BLOCKS).await;
        assert_eq!(loss_monitor.due_check(Height(9)), Some(LossCheck { up_to: Height(9), ..check }));
    }

    #[tokio::test(start_paused = true)]
    async fn a_decrease_of_the_da_height_triggers_an_immediate_check() {
        let mut loss_monitor = LossMonitor::new(None);
        loss_monitor.check_completed(BLOCK);
        assert_eq!(loss_monitor.due_check(Height(7)), None);
        assert!(loss_monitor.went_back(Height(6), DaHeight(100)));
        assert_eq!(loss_monitor.due_check(Height(7)), Some(LossCheck { up_to: Height(6), went_back: true }));
        loss_monitor.check_completed(BLOCK);
        assert!(!loss_monitor.went_back(Height(7), DaHeight(100)), "asked and answered");
        assert_eq!(loss_monitor.due_check(Height(7)), Some(LossCheck { up_to: Height(7), went_back: false }));
        loss_monitor.check_completed(BLOCK);
        assert_eq!(loss_monitor.due_check(Height(7)), None);
    }
}
