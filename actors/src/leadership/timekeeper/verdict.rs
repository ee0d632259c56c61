//! Decides which of several clocks is right (ADR 52).
//!
//! The member clock with the most agreement wins. A tie, or a dispute between that clock and the DA layer, goes
//! to the earliest time that is not far behind the tip: a timestamp in the past heals, unlike a future one.

use std::cmp::Reverse;
use std::time::Duration;

use baton_messages::clock::{ClockReading, MAX_UNCHECKED_STEP};
use baton_messages::types::Timestamp;

/// The clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clocks<'a> {
    pub(super) own: Timestamp,
    pub(super) members: &'a [ClockReading],
    pub(super) da: Option<Timestamp>,
    pub(super) tip: Timestamp,
    /// Maximum difference between clocks that agree.
    pub(super) tolerance: Duration,
    /// Additional time by which `da` may be behind a clock that agrees with it.
    pub(super) da_lag: Duration,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ClockVerdict {
    /// The time to use, if this node's clock is overruled.
    pub(super) correction: Option<Timestamp>,
    /// Whether two independent clocks show the winning time.
    pub(super) is_confirmed: bool,
    /// Whether this node is overruled, and another leader might have a better clock.
    pub(super) is_outlier: bool,
    /// The DA layer's time, if it differs from this node's.
    pub(super) da_dissent: Option<Timestamp>,
}

impl Clocks<'_> {
    /// Returns `None` if there is no second opinion.
    pub(super) fn verdict(&self) -> Option<ClockVerdict> {
        if self.members.is_empty() && self.da.is_none() {
            return None;
        }
        let time = self.winning_time()?;
        let is_on_a_member = self.support(time) > 0;
        let da_confirms = is_on_a_member && self.fits_da(time);
        // Clocks that have jumped together share a time source, so they do not confirm each other.
        let is_steady =
            self.members.iter().any(|reading| reading.is_steady && self.agree(reading.wall, time));
        let members_confirm = self.support(time) > 1 && is_steady;
        let is_overruled = !self.agree(self.own, time);
        let is_alone = self.support(self.own) == 1;
        Some(ClockVerdict {
            correction: is_overruled.then_some(time),
            is_confirmed: da_confirms || members_confirm,
            is_outlier: is_overruled && (is_on_a_member || is_alone),
            da_dissent: if self.fits_da(self.own) { None } else { self.da },
        })
    }

    /// Returns the best member clock, unless the DA layer disputes it with a safer time.
    fn winning_time(&self) -> Option<Timestamp> {
        let best = self.best_of(self.walls())?;
        let Some(da) = self.da else { return Some(best) };
        let da_overrules = !self.fits_da(best) && self.safety(da) > self.safety(best);
        if !da_overrules {
            return Some(best);
        }
        // DA's time lags, so a member clock that fits it is more exact.
        let fitting = self.walls().filter(|wall| self.fits_da(*wall));
        Some(self.best_of(fitting).unwrap_or(da))
    }

    /// Returns the time with the most votes of members and DA. DA's vote breaks a tie, and then safety does.
    fn best_of(&self, times: impl Iterator<Item = Timestamp>) -> Option<Timestamp> {
        times.max_by_key(|&time| {
            let has_da_vote = self.fits_da(time);
            let votes = self.support(time) + usize::from(has_da_vote);
            (votes, has_da_vote, self.safety(time))
        })
    }

    fn walls(&self) -> impl Iterator<Item = Timestamp> {
        self.members.iter().map(|reading| reading.wall).chain([self.own])
    }

    fn agree(&self, one: Timestamp, other: Timestamp) -> bool {
        one.distance(other) <= self.tolerance
    }

    /// Returns the number of members, this node included, whose clocks show `time`.
    fn support(&self, time: Timestamp) -> usize {
        self.walls().filter(|wall| self.agree(*wall, time)).count()
    }

    fn fits_da(&self, time: Timestamp) -> bool {
        self.da.is_some_and(|da| self.agree(time, time.clamp(da, da.plus(self.da_lag))))
    }

    /// Ranks a time by the harm that it does if it is wrong. The safest time has the highest rank.
    fn safety(&self, time: Timestamp) -> impl Ord + use<> {
        let behind_tip = self.tip.0.saturating_sub(time.plus(MAX_UNCHECKED_STEP).0);
        Reverse((behind_tip, time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hour(hour: u64) -> Timestamp {
        Timestamp(hour * 3_600_000_000_000)
    }

    /// The tip is at hour 10.
    fn verdict(own: u64, members: &[u64], da: Option<u64>, is_steady: bool) -> Option<ClockVerdict> {
        let members = &Vec::from_iter(members.iter().map(|time| ClockReading::new(hour(*time), is_steady)));
        let tolerance = Duration::from_secs(5);
        let da_lag = Duration::from_secs(40);
        Clocks { own: hour(own), members, da: da.map(hour), tip: hour(10), tolerance, da_lag }.verdict()
    }

    #[test]
    fn agreement_wins_and_then_the_safer_time() {
        for (case, own, members, da, correction, is_confirmed, is_outlier) in [
            ("fast", 18, &[10, 10][..], None, Some(10), true, true),
            ("slow", 2, &[10, 10], None, Some(10), true, true),
            ("another is fast", 10, &[18, 10], None, None, true, false),
            ("fast in a tie", 18, &[10], None, Some(10), false, true),
            ("slow in a tie", 2, &[10], None, Some(10), false, true),
            ("right in a tie", 10, &[2, 18], None, None, false, false),
            ("two are fast", 18, &[18, 10], Some(10), Some(10), true, true),
            ("all are fast", 18, &[18, 18], Some(10), Some(10), false, false),
            ("slow and alone", 2, &[], Some(10), Some(10), false, true),
            ("DA is fast", 10, &[], Some(18), None, false, false),
            ("DA is slow", 10, &[], Some(2), None, false, false),
            ("down for a day", 34, &[], Some(34), None, true, false),
        ] {
            let found = verdict(own, members, da, true)
                .map(|verdict| (verdict.correction, verdict.is_confirmed, verdict.is_outlier));
            assert_eq!(found, Some((correction.map(hour), is_confirmed, is_outlier)), "{case}");
        }
        assert_eq!(verdict(18, &[], None, true), None);
    }

    #[test]
    fn clocks_that_jumped_together_confirm_nothing() {
        assert_eq!(verdict(18, &[18, 18], None, false), Some(ClockVerdict::default()));
    }
}
