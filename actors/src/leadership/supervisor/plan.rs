//! State machine that decides when this node holds a grant.
//!
//! Its inputs are leadership changes, applied and executed heights, and component health. Its outputs are
//! actions that start or stop the producers.
//!
//! A grant requires that this node leads, has applied the first entry of its term, has executed the tip, and
//! is healthy (P6). Each grant is tied to one term, so rapid leader changes are harmless (hazard E14). Some
//! health problems do not end a grant: the leader reports them and keeps producing until an eligible member
//! takes over.

use std::collections::BTreeMap;

use baton_messages::mutation::{Mutation, planted};
use baton_messages::pause::Pause;
use baton_messages::reason::{Effect, Kind, Reason};
use baton_messages::types::{Grant, Height, Role, Term};
use baton_ports::health::Part;

/// Reason why a node produces no blocks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// The node is not the leader.
    #[error("not the leader")]
    NotLeader,
    /// The node is shutting down.
    #[error("shutting down")]
    Closing,
    /// A component is unhealthy.
    #[error("{}: {trouble}", part.name())]
    Trouble { part: Part, trouble: String },
    /// An operator has paused production, with the given reason.
    #[error("operator: paused: {0}")]
    Paused(String),
    /// A hand-off to the named member is in progress.
    #[error("handing leadership to {0}")]
    HandingOver(String),
    /// Leadership may already have been transferred in this term.
    #[error("a hand-off was started in term {0}: waiting for the next leader")]
    GivenAway(Term),
    /// The producers of the previous grant are still running.
    #[error("waiting for the previous producers to stop")]
    Stopping,
    /// Entries from earlier terms may not all be applied yet.
    #[error("waiting until the first log entry of term {0} is applied")]
    TermNotApplied(Term),
    /// The engine has not executed the tip yet.
    #[error("the engine has executed height {executed}, the tip is height {tip}")]
    Behind {
        /// The last executed height.
        executed: Height,
        /// The last applied height.
        tip: Height,
    },
    /// The grant was for an earlier term.
    #[error("the grant was for term {granted}, the current term is {now}")]
    TermOver {
        /// The term of the grant.
        granted: Term,
        /// The node's current term.
        now: Term,
    },
}

/// An action for the supervisor to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Starts all producers under this grant.
    StartProducers(Grant),
    /// Stops all producers for the given reason.
    StopProducers(Halt),
}

/// Maximum number of unexecuted blocks. A node with a larger backlog becomes ineligible, and stays so until
/// it has executed all blocks.
const BACKLOG_TO_STOP: u64 = 2;

/// Returns the component that stands for a kind.
pub(super) fn part_of(kind: Kind) -> Option<Part> {
    Part::ALL.into_iter().find(|part| part.kind() == kind)
}

/// The current grant and the state that determines it.
#[derive(Debug, Default)]
pub struct Plan {
    term: Term,
    role: Role,
    term_applied: Option<Term>,
    tip: Height,
    executed: Option<Height>,
    lagging: bool,
    problems: BTreeMap<Kind, Vec<Reason>>,
    /// Reason for the operator's pause, if any.
    ///
    /// A pause does not make the node ineligible and does not end the grant. The producers must keep running,
    /// because committed blocks must still reach DA (P7).
    pause: Option<Pause>,
    grant: Option<Grant>,
    /// Whether the previous grant's producers are still stopping. No grant is issued until they have
    /// terminated.
    stopping: bool,
    /// Set during a hand-off, to block new grants until it ends.
    handing_over: Option<Halt>,
    /// Term in which leadership may have been transferred. No further grant is issued for this term.
    given_away: Option<Term>,
    closing: bool,
}

impl Plan {
    /// Creates a plan without a grant.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the current grant.
    #[must_use]
    pub const fn grant(&self) -> Option<Grant> {
        self.grant
    }

    /// Returns the last executed height.
    #[must_use]
    pub fn executed(&self) -> Height {
        self.executed.unwrap_or_default()
    }

    /// Returns this node's term and role.
    #[must_use]
    pub(crate) const fn role(&self) -> (Term, Role) {
        (self.term, self.role)
    }

    /// Returns the last applied height.
    #[must_use]
    pub const fn tip(&self) -> Height {
        self.tip
    }

    /// Returns whether the first entry of the current term is applied on this leader.
    pub(super) fn has_applied_term(&self) -> bool {
        self.term_applied == Some(self.term)
    }

    /// Returns whether the previous grant's producers are still stopping.
    #[must_use]
    pub(crate) const fn is_stopping(&self) -> bool {
        self.stopping
    }

    /// Returns the reported problem of a component, if any.
    #[must_use]
    pub(crate) fn trouble(&self, part: Part) -> Option<&str> {
        self.reasons_of(part.kind()).first().map(|reason| reason.text.as_str())
    }

    pub(super) fn reasons_of(&self, kind: Kind) -> &[Reason] {
        self.problems.get(&kind).map_or(&[], Vec::as_slice)
    }

    /// Returns the reason for the operator's cluster-wide pause, if any.
    #[must_use]
    pub fn pause(&self) -> Option<&Pause> {
        self.pause.as_ref()
    }

    /// Returns the unhealthy components. Unlike the texts from `reasons`, the result stays constant while the
    /// same problems last.
    pub fn parts(&self) -> impl Iterator<Item = Part> + '_ {
        self.kinds().filter_map(part_of)
    }

    pub(super) fn kinds(&self) -> impl Iterator<Item = Kind> + '_ {
        let waits =
            (self.executed.is_none() || self.lagging) && !self.problems.contains_key(&Kind::Execution);
        self.problems.keys().copied().chain(waits.then_some(Kind::Execution))
    }

    /// Returns this node's reasons, without the warnings.
    #[must_use]
    pub fn reasons(&self) -> Vec<Reason> {
        self.all_reasons().filter(|reason| !reason.kind.is_warning()).collect()
    }

    pub(super) fn all_reasons(&self) -> impl Iterator<Item = Reason> + '_ {
        let problems = self.problems.values().flatten().cloned();
        let execution = match self.executed {
            None => Some("the engine has not reported its height yet".to_owned()),
            Some(executed) if self.lagging => Some(format!("executed {executed} of {}", self.tip)),
            Some(_) => None,
        };
        problems.chain(execution.map(|trouble| Kind::Execution.because(trouble)))
    }

    /// Returns the first health problem that rules out a grant.
    fn obstacle(&self) -> Option<Halt> {
        let reason = self.all_reasons().find(|reason| reason.kind.has(Effect::Stops))?;
        Some(Halt::Trouble { part: part_of(reason.kind).unwrap_or(Part::Takeover), trouble: reason.text })
    }

    /// Returns the reason why this node produces no blocks: an unmet requirement for a grant, or an
    /// operator's pause.
    #[must_use]
    pub(crate) fn waiting_for(&self) -> Option<Halt> {
        if self.grant.is_some() {
            return self.pause.as_ref().map(|pause| Halt::Paused(pause.to_string()));
        }
        if self.role != Role::Leader {
            return Some(Halt::NotLeader);
        }
        if self.closing {
            return Some(Halt::Closing);
        }
        if let Some(reason) = self.obstacle() {
            return Some(reason);
        }
        if let Some(reason) = &self.handing_over {
            return Some(reason.clone());
        }
        if self.is_given_away() {
            return Some(Halt::GivenAway(self.term));
        }
        if self.stopping {
            return Some(Halt::Stopping);
        }
        if !self.has_applied_term() {
            return Some(Halt::TermNotApplied(self.term));
        }
        Some(Halt::Behind { executed: self.executed(), tip: self.tip })
    }

    /// Handles a change of term or role.
    pub fn leadership_changed(&mut self, term: Term, role: Role) -> Vec<Action> {
        self.term = term;
        self.role = role;
        self.decide()
    }

    /// Records that the first entry of the leader's term is applied.
    pub fn term_applied(&mut self, term: Term, tip: Height) -> Vec<Action> {
        self.term_applied = Some(term);
        self.tip = self.tip.max(tip);
        self.decide()
    }

    /// Records a new applied tip.
    pub fn applied(&mut self, tip: Height) -> Vec<Action> {
        self.tip = self.tip.max(tip);
        self.decide()
    }

    /// Records the executed height, which decreases after a rollback.
    pub fn executed_to(&mut self, height: Height) -> Vec<Action> {
        self.executed = Some(height);
        self.decide()
    }

    /// Records the start of a hand-off. Running producers finish their last block, and no new grant is
    /// issued.
    pub(crate) fn hand_over(&mut self, to: String) {
        self.handing_over = Some(Halt::HandingOver(to));
    }

    /// Records a transfer request to Raft, which blocks further grants in this term.
    pub(crate) fn give_away(&mut self, term: Term) {
        self.given_away = Some(term);
    }

    /// Returns whether leadership may have been transferred in the current term.
    #[must_use]
    pub(crate) fn is_given_away(&self) -> bool {
        self.given_away == Some(self.term)
    }

    /// Ends a hand-off that had no effect, so that production resumes in the same term immediately (hazard
    /// F4).
    pub(crate) fn keep(&mut self) -> Vec<Action> {
        self.given_away = None;
        self.handing_over = None;
        self.decide()
    }

    /// Ends a hand-off whose transfer succeeded or has an unknown outcome.
    pub(crate) fn handed_over(&mut self) -> Vec<Action> {
        self.handing_over = None;
        self.decide()
    }

    /// Revokes the grant and records that the producers are stopping.
    pub(crate) fn producers_stopping(&mut self) {
        self.stopping = true;
        self.grant = None;
    }

    /// Records that one block was executed. On the leader, this notification can arrive before the syncer
    /// reports the same height.
    ///
    /// The notification is ignored until the syncer has reported a first height. Before that, the syncer has
    /// not yet verified that the engine's state matches the chain.
    pub(crate) fn block_executed(&mut self, height: Height) -> Vec<Action> {
        match self.executed {
            Some(executed) if executed < height => self.executed_to(height),
            Some(_) | None => vec![],
        }
    }

    /// Records a component's problem, or its recovery if `trouble` is `None`.
    pub(crate) fn health_changed(&mut self, part: Part, trouble: Option<String>) -> Vec<Action> {
        self.set_reasons(part.kind(), Vec::from_iter(trouble.map(|text| part.kind().because(text))))
    }

    /// Replaces the reasons of one kind.
    pub(super) fn set_reasons(&mut self, kind: Kind, reasons: Vec<Reason>) -> Vec<Action> {
        if reasons.is_empty() {
            self.problems.remove(&kind);
        } else {
            self.problems.insert(kind, reasons);
        };
        self.decide()
    }

    /// Updates the text of an existing problem, such as a count, without re-evaluating the grant.
    pub(crate) fn describe(&mut self, part: Part, trouble: &str) {
        if let Some(known) = self.problems.get_mut(&part.kind()) {
            *known = vec![part.kind().because(trouble)];
        }
    }

    /// Records that an operator paused or resumed production.
    ///
    /// Grants are unaffected. The executor builds no blocks, but committed blocks are still signed, published
    /// and posted to DA.
    pub(crate) fn pause_changed(&mut self, pause: Option<Pause>) {
        self.pause = pause;
    }

    /// Ends the grant and blocks all future grants, for shutdown.
    pub(crate) fn close(&mut self) -> Vec<Action> {
        self.closing = true;
        self.decide()
    }

    /// Records that all producers have terminated, which allows a new grant.
    pub fn producers_ended(&mut self) -> Vec<Action> {
        self.stopping = false;
        self.grant = None;
        self.decide()
    }

    fn backlog(&self) -> u64 {
        self.tip.0.saturating_sub(self.executed().0)
    }

    fn decide(&mut self) -> Vec<Action> {
        self.lagging = self.executed.is_some()
            && if self.lagging { self.backlog() > 0 } else { self.backlog() > BACKLOG_TO_STOP };
        match self.grant {
            Some(grant) => match self.objection(grant) {
                Some(reason) => {
                    self.producers_stopping();
                    vec![Action::StopProducers(reason)]
                }
                None => vec![],
            },
            None if self.may_start() => {
                let grant = Grant { term: self.term };
                self.grant = Some(grant);
                vec![Action::StartProducers(grant)]
            }
            None => vec![],
        }
    }

    fn objection(&self, grant: Grant) -> Option<Halt> {
        if self.closing {
            return Some(Halt::Closing);
        }
        if self.term != grant.term && !planted(Mutation::BooleanLeadership) {
            return Some(Halt::TermOver { granted: grant.term, now: self.term });
        }
        if self.role != Role::Leader {
            return Some(Halt::NotLeader);
        }
        self.obstacle()
    }

    fn may_start(&self) -> bool {
        !self.closing
            && !self.stopping
            && self.handing_over.is_none()
            && !self.is_given_away()
            && self.role == Role::Leader
            && self.has_applied_term()
            && self.obstacle().is_none()
            && self.backlog() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(part: Part, trouble: &str) -> Halt {
        Halt::Trouble { part, trouble: trouble.to_owned() }
    }

    fn leading(term: u64, height: u64) -> Plan {
        let mut plan = Plan::new();
        assert_eq!(plan.leadership_changed(Term(term), Role::Leader), []);
        assert_eq!(plan.executed_to(Height(height)), []);
        let grant = Grant { term: Term(term) };
        assert_eq!(plan.term_applied(Term(term), Height(height)), [Action::StartProducers(grant)]);
        plan
    }

    #[test]
    fn a_leader_waits_for_its_own_entry_before_it_produces() {
        let plan = leading(3, 5);
        assert_eq!(plan.grant(), Some(Grant { term: Term(3) }));
    }

    #[test]
    fn a_leader_that_lags_catches_up_before_it_produces() {
        let mut plan = Plan::new();
        plan.leadership_changed(Term(1), Role::Leader);
        assert_eq!(plan.term_applied(Term(1), Height(5)), []);
        assert_eq!(plan.executed_to(Height(4)), []);
        assert_eq!(plan.executed_to(Height(5)), [Action::StartProducers(Grant { term: Term(1) })]);
    }

    #[test]
    fn applying_an_entry_of_an_older_term_gives_no_grant() {
        let mut plan = Plan::new();
        plan.leadership_changed(Term(2), Role::Leader);
        plan.executed_to(Height(0));
        assert_eq!(plan.term_applied(Term(1), Height(0)), []);
        assert_eq!(plan.term_applied(Term(2), Height(0)), [Action::StartProducers(Grant { term: Term(2) })]);
    }

    #[test]
    fn a_new_term_ends_the_grant_even_when_the_role_is_the_same() {
        let mut plan = leading(1, 5);
        let actions = plan.leadership_changed(Term(3), Role::Leader);
        assert!(matches!(&actions[..], [Action::StopProducers(_)]));
        assert_eq!(plan.grant(), None);
        assert_eq!(plan.term_applied(Term(3), Height(5)), [], "those of term 1 are still there");
        assert_eq!(plan.producers_ended(), [Action::StartProducers(Grant { term: Term(3) })]);
    }

    #[test]
    fn production_stops_on_a_health_problem_and_resumes_on_recovery() {
        let parts = [Part::Raft, Part::Engine, Part::Execution, Part::Disk, Part::Signer, Part::Rules];
        for part in parts.into_iter().chain([Part::Storage, Part::Bodies, Part::Takeover, Part::Witness]) {
            let mut plan = leading(1, 5);
            let actions = plan.health_changed(part, Some("broken".to_owned()));
            assert_eq!(actions, [Action::StopProducers(broken(part, "broken"))]);
            assert_eq!(plan.waiting_for(), Some(broken(part, "broken")));
            assert_eq!(plan.producers_ended(), []);
            let actions = plan.health_changed(part, None);
            assert_eq!(actions, [Action::StartProducers(Grant { term: Term(1) })]);
        }
    }

    #[test]
    fn an_operators_pause_affects_neither_grant_nor_eligibility() {
        let mut plan = leading(1, 5);
        let paused = Halt::Paused("a look".to_owned());
        plan.pause_changed(Some("a look".to_owned().into()));
        assert_eq!(plan.applied(Height(5)), []);
        assert_eq!(plan.grant(), Some(Grant { term: Term(1) }), "what is committed has still to get to DA");
        assert_eq!((plan.waiting_for(), plan.reasons()), (Some(paused.clone()), vec![]));
        assert!(matches!(&plan.leadership_changed(Term(2), Role::Leader)[..], [Action::StopProducers(_)]));
        assert_eq!(plan.term_applied(Term(2), Height(5)), []);
        let next = Action::StartProducers(Grant { term: Term(2) });
        assert_eq!(plan.producers_ended(), [next], "the next leader has the same to do");
        assert_eq!(plan.waiting_for(), Some(paused));
        plan.pause_changed(None);
        assert_eq!((plan.grant(), plan.waiting_for()), (Some(Grant { term: Term(2) }), None));
    }

    #[test]
    fn a_health_problem_is_reported_in_preference_to_a_pause() {
        let mut plan = leading(1, 5);
        plan.pause_changed(Some("a look".to_owned().into()));
        let actions = plan.health_changed(Part::Engine, Some("away".to_owned()));
        assert_eq!(actions, [Action::StopProducers(broken(Part::Engine, "away"))]);
        assert_eq!(plan.waiting_for(), Some(broken(Part::Engine, "away")));
        assert_eq!(plan.pause(), Some(&"a look".to_owned().into()));
    }

    #[test]
    fn the_backlog_has_hysteresis() {
        let mut plan = leading(1, 5);
        assert_eq!(plan.applied(Height(7)), []);
        assert!(matches!(&plan.applied(Height(8))[..], [Action::StopProducers(_)]));
        assert_eq!(plan.producers_ended(), []);
        assert_eq!(plan.executed_to(Height(6)), []);
        assert!(!plan.reasons().is_empty(), "two behind is still behind for who fell back");
        assert_eq!(plan.executed_to(Height(8)), [Action::StartProducers(Grant { term: Term(1) })]);
    }

    #[test]
    fn blocks_executed_by_the_executor_count_as_executed_at_once() {
        let mut plan = Plan::new();
        plan.leadership_changed(Term(1), Role::Leader);
        assert_eq!(plan.block_executed(Height(9)), [], "where the engine is was not found out yet");
        let mut plan = leading(1, 5);
        for height in 6..20 {
            assert_eq!(plan.applied(Height(height)), []);
            assert_eq!(plan.block_executed(Height(height)), []);
        }
        assert_eq!(plan.block_executed(Height(7)), []);
        assert_eq!(plan.executed(), Height(19));
    }

    #[test]
    fn nothing_starts_once_the_node_is_closing() {
        let mut plan = leading(1, 5);
        assert!(matches!(&plan.close()[..], [Action::StopProducers(_)]));
        assert_eq!(plan.leadership_changed(Term(2), Role::Leader), []);
        assert_eq!(plan.term_applied(Term(2), Height(5)), []);
        assert_eq!(plan.waiting_for(), Some(Halt::Closing));
    }

    #[test]
    fn guard_progress_and_settings_problems_do_not_end_the_grant() {
        for part in [Part::Guard, Part::Key, Part::Progress, Part::Settings] {
            let mut plan = leading(1, 5);
            assert_eq!(plan.health_changed(part, Some("not well".to_owned())), []);
            assert_eq!(plan.reasons(), [part.kind().because("not well")], "the others are told");
            assert_eq!(plan.parts().collect::<Vec<_>>(), [part]);
        }
    }

    #[test]
    fn a_lagging_member_reports_its_executed_height_and_tip() {
        let mut plan = leading(1, 5);
        plan.applied(Height(90));
        plan.executed_to(Height(40));
        let reasons = plan.reasons();
        let [reason] = &reasons[..] else { panic!("{reasons:?}") };
        assert_eq!(*reason, Kind::Execution.because("executed 40 of 90"));
        assert_eq!(plan.parts().collect::<Vec<_>>(), [Part::Execution]);
    }

    #[test]
    fn describe_only_updates_the_text_of_an_existing_problem() {
        let mut plan = leading(1, 5);
        plan.describe(Part::Bodies, "fetching old blocks: 7 left");
        assert_eq!(plan.reasons(), [], "a description makes no trouble");
        plan.health_changed(Part::Bodies, Some("fetching old blocks: 7 left".to_owned()));
        plan.describe(Part::Bodies, "fetching old blocks: 3 left");
        assert_eq!(plan.reasons(), [Kind::Bodies.because("fetching old blocks: 3 left")]);
    }

    #[test]
    fn a_hand_off_without_effect_resumes_in_the_same_term() {
        let mut plan = leading(1, 5);
        plan.hand_over("two".to_owned());
        assert_eq!(plan.grant(), Some(Grant { term: Term(1) }), "the last block is being finished");
        assert_eq!(plan.producers_ended(), []);
        assert_eq!(plan.waiting_for(), Some(Halt::HandingOver("two".to_owned())));
        plan.give_away(Term(1));
        assert_eq!(plan.applied(Height(5)), []);
        assert_eq!(plan.keep(), [Action::StartProducers(Grant { term: Term(1) })]);
    }

    #[test]
    fn no_grant_is_issued_in_a_term_after_a_possible_transfer() {
        let mut plan = leading(1, 5);
        plan.hand_over("two".to_owned());
        plan.producers_ended();
        plan.give_away(Term(1));
        assert_eq!(plan.handed_over(), []);
        assert_eq!(plan.leadership_changed(Term(1), Role::Leader), []);
        assert_eq!(plan.waiting_for(), Some(Halt::GivenAway(Term(1))));
        plan.leadership_changed(Term(2), Role::Leader);
        assert_eq!(plan.term_applied(Term(2), Height(5)), [Action::StartProducers(Grant { term: Term(2) })]);
    }

    #[test]
    fn no_grant_is_issued_until_the_previous_producers_have_stopped() {
        let mut plan = leading(1, 5);
        plan.producers_stopping();
        assert_eq!(plan.applied(Height(5)), []);
        assert_eq!(plan.executed_to(Height(5)), []);
        assert_eq!(plan.producers_ended(), [Action::StartProducers(Grant { term: Term(1) })]);
    }
}
