//! Reports the holds, the newest snapshot and any standstill, for the status and the metrics.

use baton_messages::holds::{self, Hold, Holder, Holds, RetentionView};
use baton_messages::types::{Height, Timestamp};
use tokio::time::Instant;

use super::Keeper;
use crate::retention::archive::MAX_RUN_BLOCKS;

#[derive(Debug, Default)]
pub(super) struct State {
    pruning: Standstill,
    snapshots: Standstill,
    /// The final height at the first report. Without a snapshot, the schedule counts from it.
    first_final: Option<Height>,
    /// The newest snapshot, and the time of its block.
    snapshot_time: Option<(Height, Timestamp)>,
}

/// The height at which due work has stopped, and the time since.
#[derive(Debug, Default)]
struct Standstill(Option<(Height, Instant)>);

impl Standstill {
    /// Records the work's height, and returns for how many seconds it has been due at that height.
    fn seconds(&mut self, height: Height, is_due: bool) -> u64 {
        self.0 = match self.0 {
            _ if !is_due => None,
            Some((before, since)) if before == height => Some((height, since)),
            _ => Some((height, Instant::now())),
        };
        self.0.map_or(0, |(_, since)| since.elapsed().as_secs())
    }
}

/// Returns whether the final height is more than two intervals above the last snapshot.
fn is_overdue(interval: u64, last: Height, final_height: Height) -> bool {
    interval > 0 && final_height.0.saturating_sub(last.0) > interval.saturating_mul(2)
}

/// Returns whether blocks beyond the retention wait for something that may need an operator.
fn is_pruning_due(holds: &Holds, tip: Height, expects_snapshot: bool) -> bool {
    let is_unusual = |hold: Hold| match hold.holder {
        // The archive releases a run only once it is complete.
        Holder::Archive => tip.0.saturating_sub(hold.from.0) > MAX_RUN_BLOCKS,
        Holder::Snapshot => !expects_snapshot,
        Holder::Transfer => false,
        other => !other.trails(),
    };
    holds.held_blocks() > 0 && holds.limit().is_some_and(is_unusual)
}

impl Keeper {
    pub(super) fn report_retention(&mut self) {
        // The store reports its own failures.
        let Ok(holds) = self.holds() else { return };
        let plan = self.setup.holds.snapshots.as_ref();
        let newest = plan.and_then(|plan| plan.snapshots.newest());
        let interval = plan.map_or(0, |plan| plan.every);
        let pruned = self.setup.reader.pruned();
        let is_member = self.is_member();
        let strands_members = is_member && plan.is_some() && holds::lacks_snapshot(newest, pruned);
        let final_height = self.setup.reader.da_progress().included;

        let mut view = RetentionView {
            floor: is_member.then(|| self.setup.reader.floor()),
            first_block: self.setup.reader.first_height_with_body(),
            first_verified: self.setup.reader.first_verified(),
            limit: holds.limit(),
            held_blocks: holds.held_blocks(),
            snapshot: newest,
            import: self.sync.import,
            missing: self.sync.missing.clone(),
            snapshot_age_seconds: newest.and_then(|height| self.snapshot_age_seconds(height)),
            ..RetentionView::default()
        };

        let state = &mut self.report;
        let first_final = *state.first_final.get_or_insert(final_height);
        let last = newest.unwrap_or(first_final);
        let is_late = strands_members || is_overdue(interval, last, final_height);
        view.snapshots_stalled_seconds = state.snapshots.seconds(last, is_late);
        let is_due = is_pruning_due(&holds, self.setup.reader.tip().height, interval > 0 && !is_late);
        view.pruning_stalled_seconds = state.pruning.seconds(pruned, is_due);

        self.setup.holds.metrics.show(&view);
        self.setup.holds.feed.send_replace(view);
    }

    /// Returns `None` while the snapshot's header is not stored.
    fn snapshot_age_seconds(&mut self, height: Height) -> Option<u64> {
        let now = self.setup.holds.world.as_ref()?.wall();
        let time = match self.report.snapshot_time {
            Some((known, time)) if known == height => time,
            _ => self.setup.reader.header(height).ok()??.time,
        };
        self.report.snapshot_time = Some((height, time));
        Some(now.max(time).distance(time).as_secs())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use baton_messages::holds::Facts;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_standstill_ends_with_progress_or_with_its_cause() {
        let mut standstill = Standstill::default();
        for (height, is_due, seconds) in
            [(5, true, 0), (5, true, 10), (6, true, 0), (6, false, 0), (6, true, 0)]
        {
            assert_eq!(standstill.seconds(Height(height), is_due), seconds);
            tokio::time::advance(Duration::from_secs(10)).await;
        }
    }

    #[test]
    fn a_snapshot_is_overdue_after_two_intervals() {
        for (interval, final_height, overdue) in [(50, 200, false), (50, 201, true), (0, 9_000, false)] {
            assert_eq!(is_overdue(interval, Height(100), Height(final_height)), overdue);
        }
    }

    #[test]
    fn the_usual_waits_of_pruning_are_no_standstill() {
        let tip = Height(1_000);
        let node = Facts { tip, executed: tip, included: tip, keep_blocks: Some(10), ..Facts::default() };
        let old = Some(Height(100));
        for (case, facts, expects_snapshot, is_due) in [
            ("nothing is held", node, false, false),
            ("all blocks stay", Facts { keep_blocks: None, archived: old, ..node }, true, false),
            ("a scheduled snapshot", Facts { snapshot: old, ..node }, true, false),
            ("a transfer", Facts { transfer: old, ..node }, false, false),
            ("the log", Facts { logged_from: old, ..node }, true, false),
            ("the archive's open run", Facts { archived: Some(Height(767)), ..node }, true, false),
            ("an overdue snapshot", Facts { snapshot: old, ..node }, false, true),
            ("the archive", Facts { archived: old, ..node }, true, true),
        ] {
            assert_eq!(is_pruning_due(&Holds::of(&facts), tip, expects_snapshot), is_due, "{case}");
        }
    }
}
