//! Gathers the inputs of the [policy](super::policy), and explains its refusals.

use std::time::Duration;

use baton_messages::cluster::{Condition, HandOffError};
use baton_messages::command::SHARED_VERSION;
use baton_messages::reason::{Effect, Kind};
use baton_messages::types::{Hash, Member, MemberId};

use super::Supervisor;
use super::handoff::Why;
use super::peers::{Moment, Peers, Position, Unfit};
use super::policy::{self, Harm, Leader, Standing, Wish};

/// Returns whether a reported reason counts against a member. `cluster` is the hash of the cluster's settings.
pub(super) fn counts(kind: Kind, report: &Condition, cluster: Option<Hash>) -> bool {
    // A member of an earlier version compares its settings with the leader's, even if the leader differs.
    let is_mistaken = kind == Kind::Settings && cluster.is_some() && report.command_version < SHARED_VERSION;
    !(is_mistaken || (report.witness && kind.is_normal_for_witness()))
}

impl Peers {
    /// Returns the other members' standings, as far as their status reports determine them.
    pub(super) fn standings(
        &self,
        position: &Position,
        cluster: Option<Hash>,
        now: Moment,
        within: Duration,
    ) -> Vec<Standing> {
        let standing = |(id, member, votes): (MemberId, &Member, bool)| {
            let namesake = self.members().find(|(other, it, _)| *other != id && it.name == member.name);
            let report = self.recent(id, now, within);
            let absent = Standing {
                id,
                votes,
                is_witness: member.witness || report.is_some_and(|it| it.witness),
                is_record: member.is_record(),
                is_silent: report.is_none(),
                harm: Harm::ABSENT,
                defect: Harm::ABSENT,
                is_cooling: self.is_cooling(id, now),
                had_turn: self.last_target.is_some_and(|last| id <= last),
                priority: self.priorities.get(&member.name.to_lowercase()).copied(),
                namesake: namesake.map(|(id, ..)| id),
                ..Standing::default()
            };
            let Some(report) = report.filter(|it| !it.closing && !it.has_ended) else { return absent };
            let kinds = report.kinds().filter(|kind| counts(*kind, report, cluster));
            let has_other_settings = !absent.is_witness && cluster.is_some_and(|it| it != report.config);
            Standing {
                harm: Harm::of(kinds.clone().chain(has_other_settings.then_some(Kind::Settings))),
                defect: Harm::of_defects(kinds),
                takes_hand_off: self.fitness(id, cluster, now, within).is_ok(),
                has_other_settings,
                is_far_behind: !position.is_near(report),
                is_behind: !position.is_matched_by(report),
                ..absent
            }
        };
        self.members().filter(|(id, ..)| Some(*id) != self.own()).map(standing).collect()
    }
}

impl Supervisor {
    /// Returns the effects of this leader's reasons.
    pub(super) fn harm(&self) -> Harm {
        Harm::of_leader(self.kinds())
    }

    pub(super) fn standings(&self) -> Vec<Standing> {
        let within = self.config.times.election_max;
        let mut all = self.peers.standings(&self.position(), self.settings(), self.now(), within);
        for member in all.iter_mut().filter(|it| self.posting.is_no_better(it.id)) {
            member.harm = member.harm.with(Effect::Posts);
        }
        all
    }

    /// Selects the hand-off target, or returns the reason why each voter cannot take over.
    pub(super) fn best(&self, why: Why) -> Result<MemberId, String> {
        let leader = Leader { wish: wish(why), harm: self.harm(), ..Leader::default() };
        policy::decide(&leader, &self.standings()).successor.ok_or_else(|| {
            self.peers.explain(|id| {
                self.fitness(id).and(Err(Unfit::Reported("no fitter than this node".to_owned())))
            })
        })
    }

    fn fitness(&self, id: MemberId) -> Result<(), Unfit> {
        self.peers.fitness(id, self.settings(), self.now(), self.config.times.election_max)
    }

    /// Checks whether a member can take over. A hand-off to a healthy one continues if this node recovers meanwhile.
    pub(super) fn fit(&self, to: MemberId, why: Why) -> Result<(), Unfit> {
        let succeeds = self.standings().iter().any(|it| it.id == to && it.succeeds(wish(why), self.harm()));
        if succeeds { Ok(()) } else { self.fitness(to) }
    }

    /// Checks that `to` can take over, or selects the best voter if `to` is `None`.
    pub(super) fn choose_target(&self, to: Option<MemberId>, why: Why) -> Result<MemberId, HandOffError> {
        let named =
            |to| self.fit(to, why).map(|()| to).map_err(|unfit| format!("{}: {unfit}", self.peers.name(to)));
        to.map_or_else(|| self.best(why), named).map_err(HandOffError::NoTarget)
    }
}

const fn wish(why: Why) -> Wish {
    match why {
        Why::Operator => Wish::Leave,
        Why::Shutdown => Wish::Stop,
        Why::Unfit | Why::Da => Wish::Improve,
    }
}
