//! Decides whether a DA node's head was made after the tip became unconfirmed. This module does no I/O.
//!
//! A DA node that is behind replies like one that is current. The head's time distinguishes them, unless the clock is
//! wrong. So if heads advance and never fit the clock, the member posts a *marker*, whose height is the present.

use std::time::Duration;

use baton_messages::da::DaHead;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{DaHeight, Timestamp};

/// Age above which a head's time shows nothing.
pub(super) const MAX_HEAD_AGE: Duration = Duration::from_secs(60);
/// A head that is further in the future shows that the clock is slow.
const MAX_HEAD_LEAD: Duration = Duration::from_secs(5);
/// Number of advances before the first marker. A current DA node needs at most three to fit a correct clock.
const ADVANCES_BEFORE_MARKER: u32 = 4;

/// The heads and the marker of one inquiry.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Freshness {
    /// The DA height of this inquiry's marker.
    pub(super) marker: Option<DaHeight>,
    highest_stale: Option<DaHeight>,
    advances: u32,
}

impl Freshness {
    /// Returns whether `head` is current. With `asked`, it must have been made within that time.
    pub(super) fn is_current(&self, head: DaHead, now: Timestamp, asked: Option<Duration>) -> bool {
        let fits_clock = match asked {
            Some(asked) if !planted(Mutation::RecentIsCurrent) => {
                now <= head.time.plus(asked.min(MAX_HEAD_AGE)) && head.time <= now.plus(MAX_HEAD_LEAD)
            }
            _ => now <= head.time.plus(MAX_HEAD_AGE),
        };
        head.time == Timestamp(0)
            || self.marker.map_or(fits_clock, |marker| head.height >= marker)
            || (planted(Mutation::AdvancingIsCurrent) && self.advances >= 2)
    }

    /// Records a head that is not current, and returns whether to post a marker. Even a failed submission may cost a
    /// fee, so the interval doubles.
    pub(super) fn is_marker_due(&mut self, head: DaHeight) -> bool {
        let has_advanced = self.highest_stale.is_some_and(|highest| head > highest);
        self.highest_stale = self.highest_stale.max(Some(head));
        self.advances = self.advances.saturating_add(u32::from(has_advanced));
        has_advanced
            && self.marker.is_none()
            && self.advances >= ADVANCES_BEFORE_MARKER
            && self.advances.is_power_of_two()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_counts_if_it_follows_the_question_or_the_marker() {
        let at = |second: u64| Timestamp(second * 1_000_000_000);
        for (made, asked, marker, is_current) in [
            (998, Some(2), None, true),
            (997, Some(2), None, false),
            (939, Some(100), None, false),
            (1_006, Some(2), None, false),
            (940, None, None, true),
            (939, None, None, false),
            (0, Some(2), None, true),
            (1, Some(2), Some(7), true),
            (999, Some(2), Some(8), false),
        ] {
            let freshness = Freshness { marker: marker.map(DaHeight), ..Freshness::default() };
            let head = DaHead { height: DaHeight(7), time: at(made) };
            let asked = asked.map(Duration::from_secs);
            assert_eq!(
                freshness.is_current(head, at(1_000), asked),
                is_current,
                "{made}, {asked:?}, {marker:?}"
            );
        }
    }

    #[test]
    fn failed_markers_become_rare() {
        let mut freshness = Freshness::default();
        let heads = (0..200).map(|poll| poll / 2);
        let due: Vec<_> = heads.filter(|head| freshness.is_marker_due(DaHeight(*head))).collect();
        assert_eq!(due, [4, 8, 16, 32, 64]);
    }
}
