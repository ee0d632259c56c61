//! The state of one lane (headers or data), and the choice of its next step.
//!
//! A lane runs one step at a time. [`LaneState::next_step`] selects the action, and [`LaneState::next_target`]
//! selects the blocks. An unconfirmed submission has priority in both, so that its blobs are not posted twice.

use baton_messages::command::Lane;
use baton_messages::da_deadline::Fee;
use baton_messages::da_move::{BlockRange, without};
use baton_messages::types::{DaHeight, Height};
use baton_storage::{Reader, Submitting};
use tokio::time::Instant;

use super::Config;
use super::loss_monitor::{LossCheck, LossMonitor};
use super::moving::Reposts;
use super::posting::{Target, posted_height};
use super::sending::Terms;
use super::timeouts::{Attempt, Series};
use super::unconfirmed::{Resubmissions, Unconfirmed};
use crate::availability::da_backlog::PendingSizes;

/// The state of one lane.
#[derive(Debug)]
pub(super) struct LaneState {
    /// Whether a step is running, or the lane is waiting out the delay after one.
    pub(super) busy: bool,
    /// Start time of the current or last step.
    pub(super) step_started_at: Instant,
    /// Number of consecutive failures. Determines the backoff.
    pub(super) failures: u32,

    /// Cached sizes of the pending blobs.
    pub(super) pending_sizes: PendingSizes,
    /// Whether a batch is due and not yet fully on DA.
    pub(super) batch_due: bool,
    /// Time of the lane's last successful post under this grant.
    pub(super) last_posted_at: Option<Instant>,
    /// Current limits on the blobs of new and of old blocks in one submission. Each is halved when DA refuses such a
    /// submission as too large, and doubled after a success.
    max_new_blobs: usize,
    max_old_blobs: usize,
    /// Current limit on bytes per submission. Lowered when DA reports its own limit.
    pub(super) max_bytes: usize,

    /// The terms of the last submission.
    pub(super) terms: Terms,
    /// The last fee that the lane is known to have paid, under any leader.
    pub(super) last_fee: Option<Fee>,

    /// A submission with an unknown outcome. The lane searches for it before posting anything else.
    pub(super) unconfirmed: Option<Unconfirmed>,
    /// Whether the last step was a search, after which DA can still include that submission.
    pub(super) awaits_mempool: bool,
    /// Number of this submitter's submissions with an unknown outcome since one reached DA.
    pub(super) unknown_outcomes: u32,
    /// The last DA height that was searched for the unconfirmed submission.
    pub(super) searched_to: DaHeight,
    /// The submissions that were repeated while DA was stalled.
    pub(super) resubmissions: Resubmissions,

    /// The schedule of the checks for lost blobs.
    pub(super) loss_monitor: LossMonitor,
    /// Whether reposting of lost blocks is suspended until the submitter's next tick. New blocks are still posted.
    pub(super) repost_suspended: bool,
    pub(super) reposts: Reposts,
}

/// A lane's next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Search DA for a submission with an unknown outcome. Holds the DA height at which the submission began,
    /// if known.
    Search(Option<DaHeight>),
    /// Check that DA still has the blobs that it accepted.
    Verify(LossCheck),
    /// Submit the target's blobs.
    Post,
}

impl LaneState {
    /// Restores the lane's state from the DA progress recorded in the log.
    pub(super) fn new(config: &Config, reader: &Reader, lane: Lane) -> Self {
        let unconfirmed = restore_unconfirmed(reader, lane, config.pool_blocks);
        // The last leader may have recorded both lanes' results, but not the inclusion. The header lane's next
        // post records it, even if there are no new blocks.
        let progress = reader.da_progress();
        let inclusion_unrecorded = progress.headers.min(progress.data) > progress.included;
        let logged = *reader.facts().deadlines.get(lane);
        // If the last leader's submission expires, the next one gets a longer timeout.
        let attempt = logged.zip(unconfirmed.as_ref()).map(|(record, unconfirmed)| Attempt {
            series: Series::of(lane, unconfirmed.target),
            since: record.since,
            blocks: record.blocks(),
            bytes: None,
        });
        Self {
            busy: false,
            step_started_at: Instant::now(),
            failures: 0,
            pending_sizes: PendingSizes::default(),
            batch_due: lane == Lane::Header && inclusion_unrecorded,
            last_posted_at: None,
            max_new_blobs: config.max_blobs,
            max_old_blobs: config.max_blobs,
            max_bytes: config.max_bytes,
            terms: Terms { attempt, ..Terms::default() },
            last_fee: logged.and_then(|record| record.last_fee),
            unconfirmed,
            awaits_mempool: false,
            unknown_outcomes: 0,
            searched_to: DaHeight(0),
            resubmissions: Resubmissions::default(),
            loss_monitor: LossMonitor::restore(reader, lane),
            repost_suspended: false,
            reposts: Reposts::default(),
        }
    }

    /// Returns the limit on blobs in a submission of this target.
    pub(super) const fn max_blobs(&mut self, target: Target) -> &mut usize {
        match target {
            Target::Next => &mut self.max_new_blobs,
            Target::Lost(..) => &mut self.max_old_blobs,
        }
    }

    /// Selects the blocks for the next step. `lost` is the first range of blocks that must be posted again.
    pub(super) fn next_target(&self, lost: Option<(Height, Height)>) -> Target {
        if let Some(unconfirmed) = &self.unconfirmed {
            unconfirmed.target
        } else if !self.repost_suspended
            && let Some((from, to)) = lost
        {
            Target::Lost(from, to)
        } else {
            Target::Next
        }
    }

    /// Selects the next step. `posted_to` is the lane's highest block on DA.
    pub(super) fn next_step(&mut self, posted_to: Height) -> Step {
        // A due check fixes its range of blocks now, even if a search runs first.
        let due_check = self.loss_monitor.due_check(posted_to);
        if let Some(unconfirmed) = &self.unconfirmed {
            Step::Search(unconfirmed.began)
        } else if let Some(check) = due_check {
            Step::Verify(check)
        } else {
            Step::Post
        }
    }
}

/// Returns the submission that an earlier submitter may have left in flight.
fn restore_unconfirmed(reader: &Reader, lane: Lane, pool_blocks: u64) -> Option<Unconfirmed> {
    let notes = reader.da_notes(lane);
    // A chain without blocks cannot have a submission in flight.
    if reader.tip().height < reader.initial_height() {
        return None;
    }
    let facts = reader.facts();
    let logged = *facts.deadlines.get(lane);
    let (target, began, after) = match notes.submitting {
        Submitting::No => return None,
        Submitting::Unknown => {
            // Without its note, a deadline may be of another submission or network. It can only lengthen the wait.
            let logged_blocks = match logged {
                Some(record) if record.after >= posted_height(reader, lane) => record.blocks(),
                Some(_) | None => 0,
            };
            return Some(Unconfirmed::new(Target::Next, None, pool_blocks.max(logged_blocks)));
        }
        Submitting::Since(began) => (Target::Next, began, posted_height(reader, lane)),
        Submitting::AgainSince(began) => {
            let logged =
                logged.filter(|record| record.since == began && reader.is_lost(lane, record.after.next()));
            let after = logged.map(|record| record.after);
            let (from, to) = open_repost(reader, lane, after).or(notes.lost.first().copied())?;
            (Target::Lost(from, to), began, after.unwrap_or(from.previous()))
        }
    };
    let unconfirmed = Unconfirmed::new(target, Some(began), pool_blocks);
    Some(match facts.deadline(lane, after, began) {
        Some(until) => unconfirmed.with_deadline(until),
        None => unconfirmed,
    })
}

/// Returns the stored blocks of an earlier submitter's repost, which began above `after` if that is known.
///
/// That leader may have had other blocks or keys, so this member's own choice is only a guess.
fn open_repost(reader: &Reader, lane: Lane, after: Option<Height>) -> Option<BlockRange> {
    let blocks = match after {
        Some(after) => {
            reader.first_repost_of(lane, without(&reader.da_notes(lane).lost, &[(Height(0), after)]))
        }
        None => reader.next_repost(lane, reader.da_move().unwrap_or_default().unsigned.get(lane)),
    };
    blocks.ok().flatten()
}
