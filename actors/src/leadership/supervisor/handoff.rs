//! State machine for a hand-off of leadership to another voter, the *target*.
//!
//! 1. `CatchingUp`: this node keeps producing until the target is nearly caught up.
//! 2. `Closing`: the producers finish their last block and stop.
//! 3. `Matching`: the target reports that it has stored and executed that block.
//! 4. `Transferring`: Raft transfers leadership.
//!
//! A failure before step 4 aborts the hand-off, and this node resumes in the same term (hazards F2, F3, F4).
//! A transfer that may have taken effect is never retried (F1).

use std::time::Duration;

use baton_messages::cluster::{Condition, HandOffError, HandedOff, TransferError};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::{MemberId, Term};

use super::peers::{Moment, Position, Times, Unfit};

/// Maximum lag of the target, in log entries, at which this node stops its producers. The target can fetch
/// the remaining entries while the last block executes.
const MAX_TARGET_LAG: u64 = 64;

/// Reason for a hand-off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum HandOffCause {
    /// An operator requested it.
    Operator,
    /// The node is shutting down.
    Shutdown,
    /// The leader is not eligible to produce blocks.
    Unfit,
    /// The leader's DA layer is unreachable or behind.
    Da,
}

impl HandOffCause {
    /// Returns the label used in logs and metrics.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Shutdown => "shutdown",
            Self::Unfit => "unfit",
            Self::Da => "da",
        }
    }
}

/// Reason why a hand-off ended without a leadership transfer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Abort {
    /// This node no longer leads the term of the hand-off.
    #[error("this node no longer leads term {0}")]
    NotLeading(Term),
    /// The target can no longer take over.
    #[error("{name} cannot take over: {reason}")]
    Target {
        /// The name of the target.
        name: String,
        /// Reason why the target cannot take over.
        reason: Unfit,
    },
    /// The deadline passed during the described step.
    #[error("timed out {0}")]
    TimedOut(String),
    /// The producers stopped before the outcome of their last block was known.
    #[error("the last block was not committed in time")]
    Undecided,
    /// Raft rejected the transfer without starting it.
    #[error("{0}")]
    Raft(TransferError),
}

/// An action for the supervisor to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Lets the producers finish their last block, then stops them.
    Close,
    /// Requests the leadership transfer from Raft.
    Transfer {
        /// The term this node leads.
        term: Term,
        /// The target.
        to: MemberId,
    },
    /// Ends the hand-off. The errors `Aborted` and `NotLeader` mean that no transfer was started.
    End(Result<HandedOff, HandOffError>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Waiting for the target to nearly catch up, while this node keeps producing.
    CatchingUp,
    /// Waiting for the producers to stop.
    Closing,
    /// Waiting for the target to store the whole log and execute the last block.
    Matching,
    /// Waiting for Raft's reply.
    Transferring,
}

/// This node's state at the time of a decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View<'a> {
    pub now: Moment,
    /// The current term, if this node is the leader.
    pub leads: Option<Term>,
    /// Whether the first entry of that term is applied. Until then, the log can have blocks above the tip.
    pub has_applied_term: bool,
    /// Whether the producers are running.
    pub producing: bool,
    /// This node's log position and tip.
    pub position: Position,
    /// The target's latest status report, or the reason why it cannot take over.
    pub target: Result<&'a Condition, &'a Unfit>,
}

/// The state machine of one hand-off.
#[derive(Clone, Debug)]
pub(crate) struct HandOffMachine {
    /// The target.
    pub to: MemberId,
    pub name: String,
    /// The term in which the hand-off started.
    pub term: Term,
    pub why: HandOffCause,
    times: Times,
    step: Step,
    /// Whether the hand-off has stopped the producers or requested the transfer.
    tried: bool,
    /// Deadline for requesting the transfer.
    deadline: Moment,
    /// Earliest time to retry after Raft rejected the transfer because the target was behind.
    retry_at: Moment,
}

impl HandOffMachine {
    /// Starts a hand-off. `within` is the time limit for requesting the transfer. If the limit passes first,
    /// the hand-off aborts.
    #[must_use]
    pub(crate) fn new(
        to: (MemberId, String),
        term: Term,
        why: HandOffCause,
        times: Times,
        now: Moment,
        within: Duration,
    ) -> Self {
        let (to, name) = to;
        Self {
            to,
            name,
            term,
            why,
            times,
            step: Step::CatchingUp,
            tried: false,
            deadline: now + within,
            retry_at: now,
        }
    }

    /// Describes the current step for status output and logs.
    #[must_use]
    pub(crate) fn waits_for(&self) -> String {
        let Self { name, .. } = self;
        match self.step {
            Step::CatchingUp => format!("waiting for {name} to catch up"),
            Step::Closing => "finishing the last block".to_owned(),
            Step::Matching => format!("waiting for {name} to store and execute the last block"),
            Step::Transferring => format!("waiting for {name} to become leader"),
        }
    }

    /// Returns whether the hand-off waits for the target to store the whole log.
    pub(super) fn is_matching(&self) -> bool {
        self.step == Step::Matching
    }

    /// Returns whether the transfer was requested. From then on, only Raft's reply can end the hand-off.
    #[must_use]
    pub(crate) fn is_transferring(&self) -> bool {
        self.step == Step::Transferring
    }

    /// Returns whether the hand-off has stopped the producers or requested the transfer.
    #[must_use]
    pub(crate) const fn was_tried(&self) -> bool {
        self.tried
    }

    /// Advances the state machine and returns the actions to perform.
    pub(crate) fn look(&mut self, view: &View<'_>) -> Vec<Action> {
        if self.step == Step::Transferring {
            return vec![];
        }
        if view.leads != Some(self.term) {
            return abort(&Abort::NotLeading(self.term));
        }
        let target = match view.target {
            Ok(target) => Some(target),
            // A target that receives a backlog lags until it has executed it. Any other cause can choose another target.
            Err(Unfit::CatchingUp(_)) if self.why == HandOffCause::Operator => None,
            Err(reason) => {
                return abort(&Abort::Target { name: self.name.clone(), reason: reason.clone() });
            }
        };
        if view.now >= self.deadline {
            return abort(&Abort::TimedOut(self.waits_for()));
        }
        let Some(target) = target else { return vec![] };
        match self.step {
            Step::CatchingUp | Step::Matching if !is_nearly_caught_up(&view.position, target) => vec![],
            // Stop the producers before the transfer. They can be running even in `Matching`, if they started
            // after the hand-off began.
            Step::CatchingUp | Step::Matching if view.producing => {
                self.step = Step::Closing;
                self.tried = true;
                vec![Action::Close]
            }
            Step::CatchingUp | Step::Matching => self.match_last(view, target),
            Step::Closing | Step::Transferring => vec![],
        }
    }

    /// Records that the producers have stopped. `finished` is false if any of them did not complete its last
    /// block.
    pub(crate) fn closed(&mut self, finished: bool, now: Moment) -> Vec<Action> {
        if self.step != Step::Closing {
            return vec![];
        }
        if !finished && self.why != HandOffCause::Unfit {
            return abort(&Abort::Undecided);
        }
        self.step = Step::Matching;
        // The chain produces no blocks from now until the hand-off ends, so shorten the deadline.
        self.deadline = self.deadline.min(now + self.times.election_max * 2);
        vec![]
    }

    fn match_last(&mut self, view: &View<'_>, target: &Condition) -> Vec<Action> {
        self.step = Step::Matching;
        // An unfit leader may never apply another entry.
        if !view.has_applied_term && self.why != HandOffCause::Unfit {
            return vec![];
        }
        let has_all = view.position.is_matched_by(target) && target.tip >= view.position.tip;
        let has_executed = target.executed >= target.tip || planted(Mutation::HandOffUnexecuted);
        if !has_all || !has_executed || view.now < self.retry_at {
            return vec![];
        }
        self.step = Step::Transferring;
        self.tried = true;
        vec![Action::Transfer { term: self.term, to: self.to }]
    }

    /// Returns the retry delay after Raft rejected the transfer because the target was behind.
    #[must_use]
    pub(crate) fn rest(&self) -> Duration {
        (self.times.heartbeat / 10).max(Duration::from_millis(1))
    }

    /// Handles Raft's reply to the transfer request. `answer` is `None` after a timeout.
    pub(crate) fn transferred(
        &mut self,
        now: Moment,
        answer: Option<Result<(Term, MemberId), TransferError>>,
        name: impl Fn(MemberId) -> String,
    ) -> Vec<Action> {
        let failed = |reason: String| vec![Action::End(Err(HandOffError::Failed(reason)))];
        match answer {
            Some(Ok((term, leader))) => vec![Action::End(Ok(HandedOff { to: name(leader), term }))],
            // The target is behind. Either an entry was appended after its last report, or the target's
            // acknowledgement is still in flight. Retry shortly.
            Some(Err(TransferError::Behind { .. })) => {
                self.step = Step::Matching;
                self.retry_at = now + self.rest();
                vec![]
            }
            Some(Err(error @ (TransferError::NotLeader(_) | TransferError::Target(_)))) => {
                abort(&Abort::Raft(error))
            }
            Some(Err(error @ (TransferError::NoSuccessor(_) | TransferError::Stopped(_)))) => {
                failed(error.to_string())
            }
            None => failed("no reply from raft".to_owned()),
        }
    }
}

fn abort(reason: &Abort) -> Vec<Action> {
    vec![Action::End(Err(HandOffError::Aborted(reason.to_string())))]
}

fn is_nearly_caught_up(position: &Position, target: &Condition) -> bool {
    let (_, last) = position.last_log;
    last.0.saturating_sub(target.last_log.0) <= MAX_TARGET_LAG
}

#[cfg(test)]
mod tests {
    use baton_messages::types::{Height, LogIndex};

    use super::super::peers::tests::{at, fit, position};
    use super::*;

    const TERM: Term = Term(1);
    const TRANSFER: Action = Action::Transfer { term: TERM, to: MemberId(2) };

    fn hand_off(why: HandOffCause) -> HandOffMachine {
        let to = (MemberId(2), "two".to_owned());
        HandOffMachine::new(to, TERM, why, Times::default(), at(0), Duration::from_secs(5))
    }

    fn view(now: u64, target: &Condition) -> View<'_> {
        View {
            now: at(now),
            leads: Some(TERM),
            has_applied_term: true,
            producing: true,
            position: position(100),
            target: Ok(target),
        }
    }

    /// Returns a hand-off whose producers stopped at 10 ms.
    fn closed() -> HandOffMachine {
        let mut hand_off = hand_off(HandOffCause::Operator);
        assert_eq!(hand_off.look(&view(0, &fit(2, 100))), [Action::Close]);
        assert_eq!(hand_off.closed(true, at(10)), []);
        hand_off
    }

    fn named(id: MemberId) -> String {
        format!("member {}", id.0)
    }

    #[test]
    fn production_continues_until_the_target_has_nearly_caught_up() {
        let mut hand_off = hand_off(HandOffCause::Operator);
        assert_eq!(hand_off.look(&view(0, &fit(2, 30))), []);
        assert!(!hand_off.was_tried());
        assert_eq!(hand_off.look(&view(90, &fit(2, 40))), [Action::Close]);
        assert_eq!(hand_off.look(&view(120, &fit(2, 100))), [], "once");
    }

    #[test]
    fn leadership_transfers_only_after_the_target_executed_the_tip() {
        let mut hand_off = closed();
        let mut poll = |target: Condition| hand_off.look(&View { producing: false, ..view(20, &target) });
        assert_eq!(poll(fit(2, 99)), [], "F2: it lacks an entry");
        let behind = Condition { executed: Height(99), ..fit(2, 100) };
        assert_eq!(poll(behind), [], "F2: it has not executed it");
        assert_eq!(poll(fit(2, 100)), [TRANSFER]);
        assert_eq!(poll(fit(2, 100)), [], "F1: never a second time");
        let answer = Some(Ok((Term(2), MemberId(2))));
        let done = HandedOff { to: "member 2".to_owned(), term: Term(2) };
        assert_eq!(hand_off.transferred(at(25), answer, named), [Action::End(Ok(done))]);
    }

    #[test]
    fn a_new_leader_learns_its_tip_before_it_hands_over_unless_it_is_unfit() {
        let target = fit(2, 100);
        let elected = View { has_applied_term: false, producing: false, ..view(0, &target) };
        let mut requested = hand_off(HandOffCause::Operator);
        assert_eq!(requested.look(&elected), [], "F2: both logs may have a block that neither has applied");
        assert_eq!(requested.look(&View { has_applied_term: true, ..elected }), [TRANSFER]);
        assert_eq!(hand_off(HandOffCause::Unfit).look(&elected), [TRANSFER]);
    }

    #[test]
    fn the_transfer_is_retried_once_the_target_has_a_late_entry() {
        let mut hand_off = closed();
        let target = fit(2, 100);
        let stopped = View { producing: false, ..view(20, &target) };
        assert_eq!(hand_off.look(&stopped), [TRANSFER]);
        let behind = TransferError::Behind { last: LogIndex(101), matched: LogIndex(100) };
        assert_eq!(hand_off.transferred(at(20), Some(Err(behind)), named), []);
        let grown = View { position: position(101), ..stopped };
        assert_eq!(hand_off.look(&grown), []);
        let target = fit(2, 101);
        let at_once = View { target: Ok(&target), ..grown };
        assert_eq!(hand_off.look(&at_once), [], "raft is not asked in a loop");
        assert_eq!(hand_off.look(&View { now: at(23), ..at_once }), [TRANSFER]);
    }

    #[test]
    fn a_target_failing_before_the_transfer_aborts_the_hand_off() {
        let gone = View { target: Err(&Unfit::Unreachable), ..view(20, &Condition::default()) };
        let aborted = abort(&Abort::Target { name: "two".to_owned(), reason: Unfit::Unreachable });
        assert_eq!(hand_off(HandOffCause::Operator).look(&gone), aborted);
        let mut closing = hand_off(HandOffCause::Operator);
        closing.look(&view(0, &fit(2, 100)));
        assert_eq!(closing.look(&gone), aborted);
        assert_eq!(closed().look(&gone), aborted);
    }

    #[test]
    fn an_operators_hand_off_waits_for_a_target_that_executes_its_backlog() {
        let (lag, level) = (Unfit::CatchingUp("execution: executed 90 of 99".to_owned()), fit(2, 100));
        let lagging = |now| View { target: Err(&lag), ..view(now, &level) };
        let mut patient = hand_off(HandOffCause::Operator);
        assert_eq!(patient.look(&lagging(20)), []);
        assert_eq!(patient.clone().look(&view(40, &level)), [Action::Close]);
        assert_eq!(patient.look(&lagging(5_000)), abort(&Abort::TimedOut(patient.waits_for())));
        let aborted = abort(&Abort::Target { name: "two".to_owned(), reason: lag.clone() });
        assert_eq!(hand_off(HandOffCause::Shutdown).look(&lagging(20)), aborted);
    }

    #[test]
    fn a_hand_off_aborts_at_its_deadline() {
        let mut hand_off = hand_off(HandOffCause::Operator);
        assert_eq!(hand_off.look(&view(4_999, &fit(2, 0))), []);
        let waits = hand_off.waits_for();
        assert_eq!(hand_off.look(&view(5_000, &fit(2, 0))), abort(&Abort::TimedOut(waits)));
        // Once production has stopped, the limit is two maximum election timeouts.
        let mut closed = closed();
        let behind = fit(2, 99);
        assert_eq!(closed.look(&View { producing: false, ..view(309, &behind) }), []);
        let waits = closed.waits_for();
        let late = View { producing: false, ..view(310, &behind) };
        assert_eq!(closed.look(&late), abort(&Abort::TimedOut(waits)));
    }

    #[test]
    fn an_undecided_last_block_aborts_the_hand_off_of_a_fit_leader() {
        for (why, goes_on) in [
            (HandOffCause::Operator, false),
            (HandOffCause::Shutdown, false),
            (HandOffCause::Unfit, true),
            (HandOffCause::Da, false),
        ] {
            let mut hand_off = hand_off(why);
            assert_eq!(hand_off.look(&view(0, &fit(2, 100))), [Action::Close]);
            let actions = hand_off.closed(false, at(10));
            assert_eq!(actions.is_empty(), goes_on, "{actions:?}");
        }
    }

    #[test]
    fn losing_leadership_before_the_transfer_aborts_the_hand_off() {
        let target = fit(2, 100);
        let lost = View { leads: Some(Term(2)), ..view(0, &target) };
        assert_eq!(hand_off(HandOffCause::Operator).look(&lost), abort(&Abort::NotLeading(TERM)));
    }

    #[test]
    fn a_refused_transfer_aborts_and_an_uncertain_transfer_fails() {
        let ask = |answer| {
            let mut hand_off = closed();
            let target = fit(2, 100);
            assert_eq!(hand_off.look(&View { producing: false, ..view(20, &target) }), [TRANSFER]);
            hand_off.transferred(at(25), answer, named)
        };
        for refused in [TransferError::NotLeader(TERM), TransferError::Target("gone".to_owned())] {
            assert_eq!(ask(Some(Err(refused.clone()))), abort(&Abort::Raft(refused)));
        }
        let uncertain = [
            Some(Err(TransferError::NoSuccessor(300))),
            Some(Err(TransferError::Stopped("fatal".to_owned()))),
            None,
        ];
        for answer in uncertain {
            assert!(matches!(&ask(answer)[..], [Action::End(Err(HandOffError::Failed(_)))]));
        }
    }

    #[test]
    fn a_caretaker_has_no_producers_to_stop() {
        let mut hand_off = hand_off(HandOffCause::Unfit);
        let target = fit(2, 100);
        assert_eq!(hand_off.look(&View { producing: false, ..view(0, &target) }), [TRANSFER]);
    }

    #[test]
    fn producers_started_during_a_hand_off_stop_before_the_transfer() {
        let mut hand_off = hand_off(HandOffCause::Unfit);
        let behind = fit(2, 99);
        assert_eq!(hand_off.look(&View { producing: false, ..view(0, &behind) }), []);
        let target = fit(2, 100);
        assert_eq!(hand_off.look(&view(30, &target)), [Action::Close]);
    }
}
