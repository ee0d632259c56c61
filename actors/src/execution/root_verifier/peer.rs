//! Another voter, as the root verifier sees it: its ballot, and the reports that it is owed.

use std::time::Duration;

use baton_messages::cluster::Condition;
use baton_messages::reason::Kind;
use baton_messages::roots::RootReport;
use baton_messages::types::Height;
use tokio::time::Instant;

use super::tally::Ballot;

/// Number of blocks by which a member may lag behind the tip while its reports still count as timely.
pub(super) const MAX_LAG: u64 = 2;

/// The reasons with which a member executes no block.
const FAILURES: [Kind; 4] = [Kind::Raft, Kind::Engine, Kind::Storage, Kind::Rules];

/// The fields of a status report that determine whether a root report is expected.
#[derive(Clone, Copy, Debug)]
struct Status {
    at: Instant,
    can_execute: bool,
    /// The height at which the member waits because its own root is in doubt.
    disputed: Option<Height>,
}

#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) has_engine: bool,
    /// The member's last report. It outlasts the member, so that a crash does not end a tie.
    pub(super) report: Option<RootReport>,
    /// Whether a root was decided without this member. Nothing waits for it until it has caught up.
    pub(super) is_late: bool,
    /// Whether the running process is of a release without root reports.
    pub(super) is_unsupported: bool,
    /// Whether the member's last status report names a cut link to the leader.
    pub(super) lacks_leader: bool,
    /// The last report of this node that the member has answered, or as the leader has settled.
    pub(super) delivered: Option<RootReport>,
    /// The report that is not sent again before the next tick.
    pub(super) attempted: Option<RootReport>,
    pub(super) is_sending: bool,
    boot: u64,
    status: Option<Status>,
    /// Whether the member has ended, or was voted out as leader, since its last status report.
    is_lost: bool,
}

impl Peer {
    pub(super) fn new(is_late: bool) -> Self {
        Self { is_late, ..Self::default() }
    }

    pub(super) fn on_status(&mut self, condition: &Condition, now: Instant) {
        if condition.has_ended {
            return self.on_loss();
        }
        if std::mem::replace(&mut self.boot, condition.boot) != condition.boot {
            self.is_unsupported = false;
            self.delivered = None;
        }
        self.is_lost = false;
        self.lacks_leader = condition.kinds().any(|kind| kind == Kind::LeaderLink);
        let is_disputed = condition.kinds().any(|kind| matches!(kind, Kind::WrongRoot | Kind::RootTie));
        self.status = Some(Status {
            at: now,
            can_execute: !condition.closing && !condition.kinds().any(|kind| FAILURES.contains(&kind)),
            disputed: is_disputed.then_some(condition.executed),
        });
    }

    /// Counts the member as absent until its next status report.
    pub(super) fn on_loss(&mut self) {
        self.status = None;
        self.is_lost = true;
    }

    /// Forgets the member's silence and lateness. One that has never reported counts as working.
    pub(super) fn await_again(&mut self, now: Instant) {
        self.is_late = false;
        if !self.is_lost {
            self.status.get_or_insert(Status { at: now, can_execute: true, disputed: None }).at = now;
        }
    }

    pub(super) fn on_report(&mut self, report: RootReport, tip: Height) {
        if report.height.0.saturating_add(MAX_LAG) >= tip.0 {
            self.is_late = false;
        }
        self.report = Some(report);
    }

    /// Returns the member's last report, if a dispute holds it at a block before `height`.
    pub(super) fn report_disputed_before(&self, height: Height) -> Option<&RootReport> {
        self.report
            .as_ref()
            .filter(|_| self.status.and_then(|status| status.disputed).is_some_and(|at| at < height))
    }

    pub(super) fn is_running(&self, now: Instant, silent_after: Duration) -> bool {
        self.status.is_some_and(|status| now.saturating_duration_since(status.at) <= silent_after)
    }

    pub(super) fn has_reported(&self, height: Height) -> bool {
        self.report.as_ref().is_some_and(|report| report.height == height)
    }

    /// Returns the member's ballot for the root after `height`.
    pub(super) fn ballot(&self, height: Height, now: Instant, silent_after: Duration) -> Ballot<'_> {
        if let Some(report) = self.report.as_ref().filter(|report| report.height == height) {
            return Ballot::Cast(report);
        }
        // A failed rollback must not take one side out of a tie. The right side may still be executing the previous
        // block again, and must check this one.
        let will_report = self.status.is_some_and(|status| status.can_execute || status.disputed.is_some());
        if will_report && self.is_running(now, silent_after) && !self.is_late && !self.is_unsupported {
            Ballot::Expected
        } else {
            Ballot::Absent
        }
    }

    /// Returns whether a member that does not lead needs this node's report.
    ///
    /// The first report shows whether its release has reports. It also gets a disputed root and its correction,
    /// because it may be the next leader.
    pub(super) fn lacks(&self, own: &RootReport, is_disputed: bool) -> bool {
        self.delivered
            .as_ref()
            .is_none_or(|delivered| delivered != own && (is_disputed || delivered.height == own.height))
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::StateRoot;

    use super::*;

    const SILENCE: Duration = Duration::from_secs(1);

    fn report(height: u64, root: &'static str) -> RootReport {
        RootReport { height: Height(height), root: StateRoot(root.into()), is_trusted: false }
    }

    fn with_reasons(kinds: &[Kind], now: Instant) -> Peer {
        let reasons = kinds.iter().map(|kind| kind.because("a cause")).collect();
        let mut peer = Peer::default();
        peer.on_status(&Condition { reasons, executed: Height(7), ..Condition::default() }, now);
        peer
    }

    #[test]
    fn a_report_is_expected_only_from_a_working_engine() {
        let now = Instant::now();
        for (kinds, height, ballot) in [
            (&[][..], 8, Ballot::Expected),
            (&[Kind::Execution], 8, Ballot::Expected),
            (&[Kind::Engine], 8, Ballot::Absent),
            (&[Kind::Engine, Kind::RootTie], 7, Ballot::Expected),
            (&[Kind::WrongRoot], 8, Ballot::Expected),
        ] {
            assert_eq!(with_reasons(kinds, now).ballot(Height(height), now, SILENCE), ballot, "{kinds:?}");
        }
        assert_eq!(with_reasons(&[], now).ballot(Height(8), now + SILENCE * 2, SILENCE), Ballot::Absent);
    }

    #[test]
    fn only_a_dispute_about_an_earlier_block_has_its_report_checked() {
        for (kinds, height, is_checked) in
            [(&[Kind::WrongRoot][..], 8, true), (&[Kind::WrongRoot], 7, false), (&[], 8, false)]
        {
            let mut peer = with_reasons(kinds, Instant::now());
            peer.on_report(report(7, "a"), Height(7));
            assert_eq!(
                peer.report_disputed_before(Height(height)).is_some(),
                is_checked,
                "{kinds:?} {height}"
            );
        }
    }

    #[test]
    fn a_ballot_outlasts_its_member() {
        let now = Instant::now();
        let mut peer = with_reasons(&[], now);
        peer.on_report(report(7, "a"), Height(7));
        peer.on_status(&Condition { has_ended: true, ..Condition::default() }, now);
        assert_eq!(peer.ballot(Height(7), now, SILENCE), Ballot::Cast(&report(7, "a")));
        assert_eq!(peer.ballot(Height(8), now, SILENCE), Ballot::Absent);
    }

    #[test]
    fn a_late_member_counts_again_once_it_has_caught_up() {
        let now = Instant::now();
        let mut peer = Peer { is_late: true, ..with_reasons(&[], now) };
        peer.on_report(report(7, "a"), Height(10));
        assert_eq!(peer.ballot(Height(10), now, SILENCE), Ballot::Absent);
        peer.on_report(report(8, "a"), Height(10));
        assert_eq!(peer.ballot(Height(10), now, SILENCE), Ballot::Expected);
    }

    #[test]
    fn only_a_lost_member_is_not_awaited_again() {
        let later = Instant::now() + SILENCE * 2;
        let silent = Peer { is_late: true, ..with_reasons(&[], Instant::now()) };
        let mut lost = with_reasons(&[], Instant::now());
        lost.on_loss();
        for (mut peer, ballot) in
            [(silent, Ballot::Expected), (Peer::default(), Ballot::Expected), (lost, Ballot::Absent)]
        {
            peer.await_again(later);
            assert_eq!(peer.ballot(Height(8), later, SILENCE), ballot);
        }
    }

    #[test]
    fn a_member_without_reports_is_absent_until_it_restarts() {
        let now = Instant::now();
        let mut peer = Peer { is_unsupported: true, ..Peer::default() };
        peer.on_status(&Condition::default(), now);
        assert_eq!(peer.ballot(Height(1), now, SILENCE), Ballot::Absent);
        peer.on_status(&Condition { boot: 1, ..Condition::default() }, now);
        assert_eq!(peer.ballot(Height(1), now, SILENCE), Ballot::Expected);
    }

    #[test]
    fn a_follower_gets_only_disputed_and_corrected_roots() {
        let peer = Peer { delivered: Some(report(7, "a")), ..Peer::default() };
        assert!(Peer::default().lacks(&report(7, "a"), false));
        assert!(!peer.lacks(&report(7, "a"), true));
        assert!(!peer.lacks(&report(8, "b"), false));
        assert!(peer.lacks(&report(8, "b"), true));
        assert!(peer.lacks(&report(7, "b"), false));
    }
}
