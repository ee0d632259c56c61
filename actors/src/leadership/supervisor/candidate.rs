//! Gathers the inputs of the [policy](super::policy), and explains its refusals.

use std::time::Duration;

use baton_messages::cluster::{Condition, HandOffError};
use baton_messages::reason::{Effect, Kind};
use baton_messages::types::{Hash, Member, MemberId};

use super::Supervisor;
use super::handoff::HandOffCause;
use super::peers::{Moment, Peers, Position, Unfit};
use super::policy::{self, Candidate, Impairment, Leader, Trigger};

/// Returns whether a reported reason counts against a member.
pub(super) fn counts(kind: Kind, report: &Condition) -> bool {
    !(report.witness && kind.is_normal_for_witness())
}

impl Peers {
    /// Returns the other members as candidates, based on their status reports.
    pub(super) fn candidates(
        &self,
        position: &Position,
        cluster: Option<Hash>,
        now: Moment,
        within: Duration,
    ) -> Vec<Candidate> {
        let candidate = |(id, member, votes): (MemberId, &Member, bool)| {
            let namesake = self.members().find(|(other, peer, _)| *other != id && peer.name == member.name);
            let report = self.recent(id, now, within);
            let absent = Candidate {
                id,
                votes,
                is_witness: member.witness || report.is_some_and(|report| report.witness),
                is_record: member.is_record(),
                is_silent: report.is_none(),
                impairment: Impairment::ABSENT,
                defect: Impairment::ABSENT,
                is_cooling: self.is_cooling(id, now),
                had_turn: self.last_target.is_some_and(|last| id <= last),
                priority: self.priorities.get(&member.name.to_lowercase()).copied(),
                namesake: namesake.map(|(id, ..)| id),
                ..Candidate::default()
            };
            let Some(report) = report.filter(|report| !report.closing && !report.has_ended) else {
                return absent;
            };
            let kinds = report.kinds().filter(|kind| counts(*kind, report));
            let has_other_settings = !absent.is_witness && cluster.is_some_and(|hash| hash != report.config);
            Candidate {
                impairment: Impairment::of(kinds.clone().chain(has_other_settings.then_some(Kind::Settings))),
                defect: Impairment::of_defects(kinds),
                takes_hand_off: self.fitness(id, cluster, now, within).is_ok(),
                has_other_settings,
                is_far_behind: !position.is_near(report),
                is_behind: !position.is_matched_by(report),
                ..absent
            }
        };
        self.members().filter(|(id, ..)| Some(*id) != self.own()).map(candidate).collect()
    }
}

impl Supervisor {
    /// Returns the effects of this leader's reasons.
    pub(super) fn impairment(&self) -> Impairment {
        Impairment::of_leader(self.kinds())
    }

    pub(super) fn candidates(&self) -> Vec<Candidate> {
        let within = self.config.times.election_max;
        let mut all = self.peers.candidates(&self.position(), self.settings(), self.now(), within);
        for member in all.iter_mut().filter(|member| self.da.is_no_better(member.id)) {
            member.impairment = member.impairment.with(Effect::Posts);
        }
        all
    }

    /// Selects the hand-off target, or returns the reason why each voter cannot take over.
    pub(super) fn best_target(&self, cause: HandOffCause) -> Result<MemberId, String> {
        let leader = Leader { trigger: trigger(cause), impairment: self.impairment(), ..Leader::default() };
        policy::decide(&leader, &self.candidates()).successor.ok_or_else(|| {
            self.peers.explain(|id| {
                self.fitness(id).and(Err(Unfit::Reported("no fitter than this node".to_owned())))
            })
        })
    }

    fn fitness(&self, id: MemberId) -> Result<(), Unfit> {
        self.peers.fitness(id, self.settings(), self.now(), self.config.times.election_max)
    }

    /// Checks whether a member can take over. A hand-off to a healthy one continues if this node recovers meanwhile.
    pub(super) fn check_target(&self, to: MemberId, cause: HandOffCause) -> Result<(), Unfit> {
        let succeeds = self
            .candidates()
            .iter()
            .any(|member| member.id == to && member.succeeds(trigger(cause), self.impairment()));
        if succeeds { Ok(()) } else { self.fitness(to) }
    }

    /// Checks that `to` can take over, or selects the best voter if `to` is `None`.
    pub(super) fn choose_target(
        &self,
        to: Option<MemberId>,
        cause: HandOffCause,
    ) -> Result<MemberId, HandOffError> {
        let named = |to| {
            self.check_target(to, cause)
                .map(|()| to)
                .map_err(|unfit| format!("{}: {unfit}", self.peers.name(to)))
        };
        to.map_or_else(|| self.best_target(cause), named).map_err(HandOffError::NoTarget)
    }
}

const fn trigger(cause: HandOffCause) -> Trigger {
    match cause {
        HandOffCause::Operator => Trigger::Leave,
        HandOffCause::Shutdown => Trigger::Stop,
        HandOffCause::Unfit | HandOffCause::Da => Trigger::Improve,
    }
}
