//! The policy: one pure function chooses the leader and the voters (ADR 67).
//!
//! ```text
//! reasons -> table of effects -> Impairment -> decide -> a successor, and changes of the membership
//! ```
//!
//! Unasked, leadership moves only to a member with less impairment, or to a healthy one with a higher priority. It
//! therefore cannot circle while the reasons stay the same.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::time::Duration;

use baton_messages::reason::{Effect, Ends, Kind, Scope};
use baton_messages::repair::Repair;
use baton_messages::types::MemberId;

/// The effects that the policy weighs, lightest first. Each outweighs all before it together.
const RANKING: [Effect; 8] = [
    Effect::Advisory,
    Effect::Pace,
    Effect::Unproven,
    Effect::Posts,
    Effect::TakesOver,
    Effect::Stalls,
    Effect::Produces,
    Effect::Votes,
];

/// Time for which a spare must be better than a sick voter. On a busy chain, brief lags would keep interrupting a
/// longer one.
const SPARE_PROBATION: Duration = Duration::from_secs(10);

/// A set of effects. The lesser set is the better one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Impairment(u8);

impl Impairment {
    pub(super) const NONE: Self = Self(0);
    /// The impairment of a member that is silent or stopping.
    pub(super) const ABSENT: Self = Self::NONE.with(Effect::Produces).with(Effect::Votes);

    const fn bit(effect: Effect) -> u8 {
        let mut rank = 0;
        while rank < RANKING.len() {
            if RANKING[rank] as u8 == effect as u8 {
                return 1 << rank;
            }
            rank += 1;
        }
        0
    }

    /// Returns the effects of a member's own reasons.
    pub(super) fn of(kinds: impl IntoIterator<Item = Kind>) -> Self {
        let own = kinds.into_iter().map(Kind::row).filter(|row| row.scope == Scope::Own);
        own.flat_map(|row| row.effects).fold(Self::NONE, |impairment, effect| impairment.with(*effect))
    }

    /// Returns the effects that can cost a vote. A reason that ends in time recalls an earlier term, and its cause may
    /// have been shared.
    pub(super) fn of_defects(kinds: impl IntoIterator<Item = Kind>) -> Self {
        Self::of(kinds.into_iter().filter(|kind| !matches!(kind.row().ends, Ends::ByItself | Ends::InTime)))
    }

    /// Returns the effects on a running leader. Its stall ranks with that of an earlier leader.
    pub(super) fn of_leader(kinds: impl IntoIterator<Item = Kind>) -> Self {
        let each = kinds.into_iter().map(|kind| match Self::of([kind]) {
            impairment if impairment.has(Effect::Stalls) => impairment.without(Effect::Produces),
            impairment => impairment,
        });
        Self(each.fold(0, |all, impairment| all | impairment.0))
            .without(Effect::TakesOver)
            .without(Effect::Votes)
    }

    pub(super) const fn with(self, effect: Effect) -> Self {
        Self(self.0 | Self::bit(effect))
    }

    const fn without(self, effect: Effect) -> Self {
        Self(self.0 & !Self::bit(effect))
    }

    pub(super) const fn has(self, effect: Effect) -> bool {
        self.0 & Self::bit(effect) != 0
    }

    /// Returns whether a failover to or with this member may leave the chain without blocks.
    pub(super) const fn is_grave(self) -> bool {
        self.0 >= Self::bit(Effect::TakesOver)
    }
}

/// Another member, as the leader sees it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Candidate {
    pub(super) id: MemberId,
    pub(super) votes: bool,
    pub(super) is_witness: bool,
    pub(super) is_record: bool,
    pub(super) is_silent: bool,
    pub(super) impairment: Impairment,
    /// The impairment that ends neither by itself nor in time, unlike a lag, a rollout or an earlier refusal.
    pub(super) defect: Impairment,
    /// Whether an operator may make it the leader.
    pub(super) takes_hand_off: bool,
    pub(super) has_other_settings: bool,
    /// Whether it lacks more than a few log entries.
    pub(super) is_far_behind: bool,
    /// Whether it lacks any log entry.
    pub(super) is_behind: bool,
    /// Whether a hand-off to it has just failed.
    pub(super) is_cooling: bool,
    /// Whether it has had its turn among equal successors.
    pub(super) had_turn: bool,
    /// `None` if the roster does not name it.
    pub(super) priority: Option<u8>,
    /// Another disk under the same name.
    pub(super) namesake: Option<MemberId>,
    /// The member that got its vote.
    pub(super) stand_in: Option<MemberId>,
    pub(super) ages: Ages,
}

/// The durations of a member's current states.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ages {
    pub(super) silent: Duration,
    /// The time for which it has reported a defect.
    pub(super) sick: Duration,
    pub(super) usable: Duration,
    pub(super) healthy: Duration,
}

impl Candidate {
    /// Returns whether the member could do a voter's job, if not well. A spare without DA still restores a quorum.
    pub(super) const fn is_usable(&self) -> bool {
        !self.impairment.is_grave() && !self.is_far_behind && !self.has_other_settings
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.is_usable() && self.impairment == Impairment::NONE
    }

    fn is_spare(&self) -> bool {
        !self.votes && self.priority.is_some() && self.is_usable()
    }

    fn rank(&self) -> u8 {
        self.priority.unwrap_or(0)
    }

    /// Returns whether the member is an acceptable successor for a leader with this trigger and impairment.
    pub(super) fn succeeds(&self, trigger: Trigger, leader: Impairment) -> bool {
        let can_lead = self.votes && !self.is_witness && !self.impairment.has(Effect::Produces);
        can_lead
            && match trigger {
                Trigger::Improve => self.impairment.without(Effect::Votes) < leader,
                Trigger::Leave => self.takes_hand_off,
                Trigger::Stop => true,
            }
    }
}

/// The occasion of a decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Trigger {
    /// The leader stays unless another member is better.
    #[default]
    Improve,
    /// An operator wants another leader.
    Leave,
    /// The leader is stopping, so any successor is better than an election.
    Stop,
}

/// The leader's side of a decision.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Leader {
    pub(super) trigger: Trigger,
    pub(super) impairment: Impairment,
    pub(super) priority: u8,
    /// The time for which a preferred member must be healthy. `None` suspends such returns.
    pub(super) prefer_after: Option<Duration>,
    /// The time after which a silent or sick voter is replaced. `None` leaves all votes where they are.
    pub(super) repair_after: Option<Duration>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Decision {
    /// The member that should lead instead.
    pub(super) successor: Option<MemberId>,
    /// Possible changes, best first. Only the first one that succeeds is to be made.
    pub(super) changes: Vec<Repair>,
}

/// Chooses the leader and the voters.
pub(super) fn decide(leader: &Leader, others: &[Candidate]) -> Decision {
    let is_preferred = |member: &Candidate| {
        member.succeeds(Trigger::Stop, leader.impairment)
            && member.rank() > leader.priority
            && is_steady(leader, member)
    };
    let order = |member: &&Candidate| {
        let doubts = (member.is_cooling, member.impairment.has(Effect::Votes));
        let priority = Reverse(if member.is_far_behind { 0 } else { member.rank() });
        (
            member.impairment.without(Effect::Votes),
            doubts,
            priority,
            member.is_behind,
            member.had_turn,
            member.id,
        )
    };
    let successors = others
        .iter()
        .filter(|member| member.succeeds(leader.trigger, leader.impairment) || is_preferred(member));
    Decision {
        successor: successors.min_by_key(order).map(|member| member.id),
        changes: leader.repair_after.map_or_else(Vec::new, |after| changes(leader, others, after)),
    }
}

fn is_steady(leader: &Leader, member: &Candidate) -> bool {
    member.is_healthy() && leader.prefer_after.is_some_and(|wait| member.ages.healthy >= wait)
}

/// Lists the replacements of lost members, then those of sick voters, then the returns of votes.
fn changes(leader: &Leader, others: &[Candidate], after: Duration) -> Vec<Repair> {
    let mut all: Vec<_> = others.iter().filter(|member| !member.is_record).collect();
    all.sort_by_key(|member| (!member.votes, Reverse(member.defect), Reverse(member.rank())));
    let mut spares: Vec<_> = others.iter().filter(|member| member.is_spare()).collect();
    spares.sort_by_key(|member| (member.namesake.is_none(), member.impairment, Reverse(member.rank())));
    let spares_for = |old: Candidate| {
        spares.iter().copied().filter(move |new| {
            old.votes && (old.is_witness || !new.is_witness) && new.namesake.is_none_or(|id| id == old.id)
        })
    };
    let mut steps = vec![];
    for &old in all.iter().filter(|member| member.ages.silent >= after) {
        match old.namesake {
            None if old.priority.is_some() => steps.push(Repair::Readmit(old.id)),
            Some(_) if !old.votes => steps.push(Repair::Forget(old.id)),
            None | Some(_) => {}
        }
        // The machine's new disk gets a second period to catch up, before a spare takes the vote.
        let takes_any = old.namesake.is_none() || old.ages.silent >= after * 2;
        let successors = spares_for(*old).filter(|new| takes_any || new.namesake.is_some());
        steps.extend(successors.map(|new| Repair::Swap { old: old.id, new: new.id }));
    }
    // A defect that the leader shares may come with the job.
    let is_sick = |member: &Candidate| {
        !member.is_silent && member.ages.sick >= after && member.defect.0 & !leader.impairment.0 != 0
    };
    for &old in all.iter().filter(|member| is_sick(member)) {
        let better_for =
            |new: &Candidate| if old.defect.is_grave() { new.ages.usable } else { new.ages.healthy };
        let successors = spares_for(*old).filter(|new| better_for(new) >= after.min(SPARE_PROBATION));
        steps.extend(successors.map(|new| Repair::Relieve { old: old.id, new: new.id }));
    }
    // While a voter is sick, the spare is kept for it.
    if all.iter().all(|member| !member.votes || member.defect == Impairment::NONE) {
        steps.extend(spares.iter().filter_map(|new| returned_vote(leader, &all, new)));
    }
    steps
}

/// Returns the vote to a preferred member that a repair has made a spare. The outgoing voter becomes the spare.
fn returned_vote(leader: &Leader, all: &[&Candidate], new: &Candidate) -> Option<Repair> {
    let stand_in = new.stand_in?;
    if !is_steady(leader, new) || new.is_witness {
        return None;
    }
    // A stand-in that leads cannot give up its own vote.
    let leads = all.iter().all(|member| member.id != stand_in) && leader.priority < new.rank();
    let outgoing =
        all.iter().filter(|member| member.votes && !member.is_witness && (leads || member.id == stand_in));
    let old = outgoing.min_by_key(|member| member.rank()).filter(|member| member.rank() < new.rank())?;
    Some(Repair::Relieve { old: old.id, new: new.id })
}
