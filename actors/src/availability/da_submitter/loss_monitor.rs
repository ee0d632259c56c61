//! Schedules a lane's checks that DA still has the blobs that it accepted.
//!
//! A check runs at startup, periodically, soon after a DA outage, and immediately after a *rollback*. A rollback
//! or reset of DA is detected when a submission lands at a lower DA height than the previous one, in
//! either lane.

use std::collections::VecDeque;
use std::time::Duration;

use baton_messages::command::Lane;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{DaHeight, Height};
use baton_storage::{Reader, StoreError};
use tokio::time::Instant;

use super::posting::posted_height;

/// Interval between checks that DA still has the newest accepted blob, in DA block times.
const CHECK_INTERVAL_BLOCKS: u32 = 100;
/// Retry interval for a failed check, in DA block times. New blocks are posted in the meantime.
const CHECK_RETRY_BLOCKS: u32 = 10;
/// Maximum number of checks that wait for the pending one.
const MAX_LATER_CHECKS: usize = 64;

/// A check that DA still has the blobs that it accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LossCheck {
    /// The highest block to check.
    pub(super) up_to: Height,
    /// Whether a rollback triggered the check. Blobs recorded above the current DA head then count as lost.
    pub(super) after_rollback: bool,
}

/// An event in which DA may have lost blobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Incident {
    Outage,
    Rollback,
}

/// The schedule of one lane's checks.
#[derive(Debug)]
pub(super) struct LossMonitor {
    /// The check that has yet to complete. If `None`, the next check covers the newest blob.
    pending: Option<LossCheck>,
    /// The check that was last due. The other lane can change `pending` while it runs.
    started: Option<LossCheck>,
    /// The checks of blobs that DA accepted after those of `pending`, but before a further incident.
    later: VecDeque<LossCheck>,
    /// The worst incident since the lane's last step began. DA may have accepted that step's blobs before it.
    incident: Option<Incident>,
    next_check_at: Instant,
    /// The DA height before the last rollback, so that the same rollback is not handled twice.
    last_rollback_from: Option<DaHeight>,
}

impl LossMonitor {
    fn new(pending: Option<LossCheck>) -> Self {
        Self {
            pending,
            started: None,
            later: VecDeque::new(),
            incident: None,
            next_check_at: Instant::now(),
            last_rollback_from: None,
        }
    }

    /// Creates the monitor of a new submitter. The previous submitter may have stopped between a rollback and
    /// its check, so that check is restored from the log.
    pub(super) fn restore(reader: &Reader, lane: Lane) -> Self {
        // If the store is unreadable, the first attempt to post reports the error.
        Self::new(detect_rollback(reader, lane).unwrap_or_default())
    }

    /// Returns the check that is due, if any. `posted_to` is the lane's highest block on DA. Call it before each step.
    pub(super) fn due_check(&mut self, posted_to: Height) -> Option<LossCheck> {
        if let Some(incident) = self.incident.take() {
            self.add_check(LossCheck { up_to: posted_to, after_rollback: incident == Incident::Rollback });
        }
        if Instant::now() < self.next_check_at {
            return None;
        }
        self.ensure_pending(posted_to);
        self.started = self.pending;
        self.pending
    }

    /// Clears the pending check and schedules the next one, unless a rollback was detected meanwhile.
    pub(super) fn check_completed(&mut self, block_time: Duration) {
        if self.started.take() != self.pending {
            return;
        }
        let delay = match std::mem::replace(&mut self.pending, self.later.pop_front()) {
            _ if self.pending.is_some() => Duration::ZERO,
            // That check covered only the blocks posted before the rollback, so the newer ones are next.
            Some(check) if check.after_rollback => Duration::ZERO,
            Some(_) | None => block_time * CHECK_INTERVAL_BLOCKS,
        };
        self.next_check_at = Instant::now() + delay;
    }

    /// Schedules a retry of the pending check.
    pub(super) fn check_failed(&mut self, block_time: Duration) {
        self.next_check_at = Instant::now() + block_time * CHECK_RETRY_BLOCKS;
    }

    /// Schedules an early check of the blocks up to `posted_to`, because DA may recover without them.
    ///
    /// A reset DA layer can pass its old height before the next submission, which would hide the rollback.
    pub(super) fn on_outage(&mut self, posted_to: Height, block_time: Duration) {
        if !planted(Mutation::OutageCheckUnbounded) {
            self.ensure_pending(posted_to);
            self.incident = self.incident.max(Some(Incident::Outage));
        }
        self.next_check_at = self.next_check_at.min(Instant::now() + block_time * CHECK_RETRY_BLOCKS);
    }

    /// Schedules an immediate check of the blocks up to `up_to`, because a submission has landed below
    /// `previous_da_height`. Returns `false` if this rollback was already handled.
    pub(super) fn on_rollback(&mut self, up_to: Height, previous_da_height: DaHeight) -> bool {
        if self.last_rollback_from == Some(previous_da_height) {
            return false;
        }
        self.pending = Some(LossCheck { up_to, after_rollback: true });
        self.next_check_at = Instant::now();
        self.last_rollback_from = Some(previous_da_height);
        true
    }

    /// Schedules an immediate check of the blocks up to `posted_to`, because the other lane has detected a rollback.
    pub(super) fn on_rollback_of_other_lane(&mut self, posted_to: Height) {
        let up_to = self.pending.map_or(posted_to, |pending| pending.up_to);
        self.pending = Some(LossCheck { up_to, after_rollback: true });
        self.incident = Some(Incident::Rollback);
        self.next_check_at = Instant::now();
    }

    /// Schedules a check after the pending ones, unless the last of them has the same blocks.
    fn add_check(&mut self, check: LossCheck) {
        match self.later.back().copied().or(self.pending) {
            None => {
                self.pending = Some(check);
                self.next_check_at = Instant::now();
            }
            Some(last) if last.up_to < check.up_to && self.later.len() < MAX_LATER_CHECKS => {
                self.later.push_back(check);
            }
            Some(_) => {}
        }
    }

    /// Creates a check unless one is pending. A pending check keeps its range, because finding a newer blob on DA
    /// would not prove that the older blobs still exist.
    fn ensure_pending(&mut self, up_to: Height) {
        if self.pending.is_none() {
            self.pending = Some(LossCheck { up_to, after_rollback: false });
        }
    }
}

/// Returns the check to run if the lane's last recorded range has a lower DA height than the range before it.
fn detect_rollback(reader: &Reader, lane: Lane) -> Result<Option<LossCheck>, StoreError> {
    let posted_to = posted_height(reader, lane);
    let Some(last_range_start) = reader.range_begins(lane, posted_to)? else { return Ok(None) };
    let previous_range_end = last_range_start.previous();
    if reader.da_height(lane, posted_to)? < reader.da_height(lane, previous_range_end)? {
        Ok(Some(LossCheck { up_to: previous_range_end, after_rollback: true }))
    } else {
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_failed_check_is_retried_for_the_same_blocks() {
        let mut loss_monitor = LossMonitor::new(None);
        let check = LossCheck { up_to: Height(7), after_rollback: false };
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
    async fn a_rollback_during_a_check_repeats_that_check() {
        let mut loss_monitor = LossMonitor::new(None);
        let check = loss_monitor.due_check(Height(7)).unwrap();
        loss_monitor.on_rollback_of_other_lane(Height(8));
        loss_monitor.check_completed(BLOCK);
        assert_eq!(loss_monitor.due_check(Height(9)), Some(LossCheck { after_rollback: true, ..check }));
    }

    #[tokio::test(start_paused = true)]
    async fn a_submission_in_flight_and_a_second_outage_get_checks_of_their_own() {
        let mut loss_monitor = LossMonitor::new(None);
        loss_monitor.check_completed(BLOCK);
        loss_monitor.on_outage(Height(4), BLOCK);
        assert_eq!(loss_monitor.due_check(Height(5)), None);
        assert_eq!(loss_monitor.due_check(Height(6)), None);
        loss_monitor.on_outage(Height(7), BLOCK);
        assert_eq!(loss_monitor.due_check(Height(7)), None);
        tokio::time::advance(BLOCK * CHECK_RETRY_BLOCKS).await;
        for up_to in [4, 5, 7] {
            assert_eq!(loss_monitor.due_check(Height(9)).map(|check| check.up_to), Some(Height(up_to)));
            loss_monitor.check_completed(BLOCK);
        }
        assert_eq!(loss_monitor.due_check(Height(9)), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_decrease_of_the_da_height_triggers_an_immediate_check() {
        let mut loss_monitor = LossMonitor::new(None);
        loss_monitor.check_completed(BLOCK);
        assert_eq!(loss_monitor.due_check(Height(7)), None);
        assert!(loss_monitor.on_rollback(Height(6), DaHeight(100)));
        assert_eq!(
            loss_monitor.due_check(Height(7)),
            Some(LossCheck { up_to: Height(6), after_rollback: true })
        );
        loss_monitor.check_completed(BLOCK);
        assert!(!loss_monitor.on_rollback(Height(7), DaHeight(100)), "already handled");
        assert_eq!(
            loss_monitor.due_check(Height(7)),
            Some(LossCheck { up_to: Height(7), after_rollback: false })
        );
        loss_monitor.check_completed(BLOCK);
        assert_eq!(loss_monitor.due_check(Height(7)), None);
    }
}
