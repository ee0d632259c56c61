//! Measures the duration of each failover stage: detected, elected, granted, first block.

use std::time::Duration;

use baton_messages::supervisor::Failover;
use baton_messages::types::{MemberId, Role, Term};

use super::peers::Moment;

/// Cause of a leader change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// No previous leader was known.
    Start,
    /// The previous leader handed off.
    HandOff,
    /// The previous leader deliberately paused its heartbeats.
    Silent,
    /// The previous leader became unreachable.
    Lost,
}

impl Cause {
    /// Returns the label used in logs, metrics and the audit log.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::HandOff => "hand-off",
            Self::Silent => "silent",
            Self::Lost => "lost",
        }
    }
}

/// A stage of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// From the previous leader's last activity until its loss is detected.
    Detected,
    /// From detection until a new leader is elected.
    Elected,
    /// From the election until the grant. Only the new leader measures this stage.
    Granted,
    /// From the grant until the first block. Members other than the new leader get no grant, so they measure
    /// from the election.
    FirstBlock,
}

impl Stage {
    /// Returns the label used in logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Detected => "detected",
            Self::Elected => "elected",
            Self::Granted => "granted",
            Self::FirstBlock => "first block",
        }
    }
}

/// A completed stage and its duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub stage: Stage,
    /// The term in which the stage ended.
    pub term: Term,
    /// Cause of the leader change.
    pub cause: Cause,
    /// Duration of the stage.
    pub took: Duration,
}

/// Tracks the failover in progress and remembers the last completed one.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    known: Option<(Term, MemberId)>,
    /// Time of the last leader activity.
    sign: Moment,
    /// End of the previous stage, or `None` if no failover is in progress.
    since: Option<Moment>,
    /// Whether the failover in progress has elected a leader.
    elected: bool,
    cause: Option<Cause>,
    last: Option<Failover>,
}

impl Timeline {
    /// Records leader activity: a status report, a heartbeat or a block.
    pub(crate) fn sign(&mut self, now: Moment) {
        if self.since.is_none() {
            self.sign = now;
        }
    }

    /// Returns the time of the last leader activity before the failover in progress.
    pub(super) const fn last_sign(&self) -> Moment {
        self.sign
    }

    /// Returns the last known leader and its term.
    #[must_use]
    pub(crate) const fn known(&self) -> Option<(Term, MemberId)> {
        self.known
    }

    /// Returns the cause of the current or most recent leader change.
    #[must_use]
    pub(crate) fn cause(&self) -> Cause {
        self.cause.unwrap_or(Cause::Start)
    }

    /// Returns the last failover that completed with a block.
    #[must_use]
    pub(crate) const fn last(&self) -> Option<&Failover> {
        self.last.as_ref()
    }

    /// Handles a change of role, term or leader, and returns the stages that it completes.
    pub(crate) fn leadership_changed(
        &mut self,
        now: Moment,
        term: Term,
        role: Role,
        leader: Option<MemberId>,
        cause: Cause,
    ) -> Vec<Ended> {
        let should_log = match (self.known, leader) {
            (Some(known), Some(leader)) => known != (term, leader),
            (Some((known, _)), None) => term != known || role == Role::Candidate,
            (None, _) => true,
        };
        if !should_log {
            return vec![];
        }
        let mut ended = Vec::new();
        if self.since.is_none() || self.elected {
            self.elected = false;
            let cause = if self.known.is_some() { cause } else { Cause::Start };
            self.cause = Some(cause);
            self.since = Some(now);
            let took = now.saturating_sub(self.sign);
            ended.push(Ended { stage: Stage::Detected, term, cause, took });
        } else if self.cause == Some(Cause::HandOff) {
            // Update the cause. The change began as a hand-off, but the target may have failed since.
            self.cause = Some(cause);
        }
        if let Some(leader) = leader {
            self.known = Some((term, leader));
            self.elected = true;
            ended.extend(self.end(Stage::Elected, term, now));
        }
        ended
    }

    /// Records that this node received a grant.
    pub(crate) fn granted(&mut self, now: Moment, term: Term) -> Option<Ended> {
        if !self.elected {
            return None;
        }
        self.end(Stage::Granted, term, now)
    }

    /// Records an applied block of `term`. The new leader's first block completes the failover.
    pub(crate) fn applied(&mut self, now: Moment, term: Term) -> Option<Ended> {
        if !self.elected || self.known.is_none_or(|(known, _)| term != known) {
            self.sign(now);
            return None;
        }
        let ended = self.end(Stage::FirstBlock, term, now)?;
        let took_ms = u64::try_from(now.saturating_sub(self.sign).as_millis()).unwrap_or(u64::MAX);
        self.last = Some(Failover { term, cause: self.cause().name(), took_ms });
        self.since = None;
        self.elected = false;
        self.sign(now);
        Some(ended)
    }

    /// Ends the failover without waiting for a first block, provided that a leader has been elected. Returns
    /// whether a failover was ended.
    ///
    /// Called while an operator has paused production, so that the pause does not count as failover time.
    pub(crate) fn expects_no_block(&mut self) -> bool {
        let ended = self.elected && self.since.is_some();
        if ended {
            self.since = None;
            self.elected = false;
        }
        ended
    }

    fn end(&mut self, stage: Stage, term: Term, now: Moment) -> Option<Ended> {
        let took = now.saturating_sub(self.since.replace(now)?);
        Some(Ended { stage, term, cause: self.cause(), took })
    }
}

#[cfg(test)]
mod tests {
    use super::super::peers::tests::at;
    use super::*;

    const ONE: Option<MemberId> = Some(MemberId(1));
    const TWO: Option<MemberId> = Some(MemberId(2));

    fn led_by_one() -> Timeline {
        let mut timeline = Timeline::default();
        timeline.leadership_changed(at(0), Term(1), Role::Follower, ONE, Cause::Lost);
        timeline.applied(at(10), Term(1));
        timeline
    }

    fn stages(ended: impl IntoIterator<Item = Ended>) -> Vec<(Stage, u128)> {
        ended.into_iter().map(|ended| (ended.stage, ended.took.as_millis())).collect()
    }

    #[test]
    fn a_failover_has_four_stages_on_the_new_leader() {
        let mut timeline = led_by_one();
        timeline.sign(at(100));
        let lost = timeline.leadership_changed(at(400), Term(2), Role::Candidate, None, Cause::Lost);
        assert_eq!(stages(lost), [(Stage::Detected, 300)]);
        let won = timeline.leadership_changed(at(410), Term(2), Role::Leader, TWO, Cause::Lost);
        assert_eq!(stages(won), [(Stage::Elected, 10)]);
        assert_eq!(stages(timeline.granted(at(415), Term(2))), [(Stage::Granted, 5)]);
        assert_eq!(stages(timeline.applied(at(422), Term(2))), [(Stage::FirstBlock, 7)]);
        assert_eq!(timeline.last(), Some(&Failover { term: Term(2), cause: "lost", took_ms: 322 }));
        assert_eq!(timeline.applied(at(500), Term(2)), None, "only the first");
    }

    #[test]
    fn a_follower_also_measures_the_failover() {
        let mut timeline = led_by_one();
        timeline.sign(at(100));
        let won = timeline.leadership_changed(at(120), Term(2), Role::Follower, TWO, Cause::HandOff);
        assert_eq!(stages(won), [(Stage::Detected, 20), (Stage::Elected, 0)]);
        assert_eq!(stages(timeline.applied(at(150), Term(2))), [(Stage::FirstBlock, 30)]);
        assert_eq!(timeline.last().map(|last| (last.cause, last.took_ms)), Some(("hand-off", 50)));
    }

    #[test]
    fn a_hand_off_whose_target_fails_counts_as_a_lost_leader() {
        let mut timeline = led_by_one();
        timeline.leadership_changed(at(100), Term(2), Role::Follower, None, Cause::HandOff);
        timeline.leadership_changed(at(400), Term(3), Role::Follower, ONE, Cause::Lost);
        timeline.applied(at(410), Term(3));
        assert_eq!(timeline.last().map(|last| last.cause), Some("lost"));
    }

    #[test]
    fn a_leader_failing_before_its_first_block_extends_the_failover() {
        let mut timeline = led_by_one();
        timeline.sign(at(100));
        timeline.leadership_changed(at(400), Term(2), Role::Follower, TWO, Cause::Lost);
        timeline.sign(at(420));
        timeline.leadership_changed(at(800), Term(3), Role::Follower, ONE, Cause::Lost);
        timeline.applied(at(900), Term(3));
        assert_eq!(timeline.last().map(|last| last.took_ms), Some(800), "F5");
    }

    #[test]
    fn the_first_leader_has_cause_start_and_repeats_are_ignored() {
        let mut timeline = Timeline::default();
        let first = timeline.leadership_changed(at(5), Term(1), Role::Leader, ONE, Cause::Lost);
        assert!(first.iter().all(|ended| ended.cause == Cause::Start));
        assert_eq!(timeline.leadership_changed(at(6), Term(1), Role::Leader, ONE, Cause::Lost), []);
        assert_eq!(timeline.known(), Some((Term(1), MemberId(1))));
    }

    #[test]
    fn an_operator_pause_does_not_count_as_failover_time() {
        let mut timeline = led_by_one();
        timeline.leadership_changed(at(400), Term(2), Role::Candidate, None, Cause::Lost);
        assert!(!timeline.expects_no_block(), "nobody is elected yet: that is still measured");
        timeline.leadership_changed(at(410), Term(2), Role::Leader, TWO, Cause::Lost);
        assert!(timeline.expects_no_block());
        assert!(!timeline.expects_no_block());
        assert_eq!(timeline.applied(at(90_000), Term(2)), None);
        assert_eq!(timeline.last().map(|last| last.term), Some(Term(1)));
        let lost = timeline.leadership_changed(at(90_100), Term(3), Role::Candidate, None, Cause::Lost);
        assert_eq!(stages(lost), [(Stage::Detected, 100)]);
    }

    #[test]
    fn a_block_of_an_older_term_does_not_complete_the_failover() {
        let mut timeline = led_by_one();
        timeline.leadership_changed(at(400), Term(2), Role::Leader, TWO, Cause::Lost);
        assert_eq!(timeline.applied(at(401), Term(1)), None, "A7: it was on its way");
        assert!(timeline.applied(at(402), Term(2)).is_some());
    }
}
