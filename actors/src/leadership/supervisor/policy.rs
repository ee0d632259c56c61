//! The policy: one pure function chooses the leader and the voters (ADR 67).
//!
//! ```text
//! reasons -> table of effects -> Harm -> decide -> a successor, and changes of the membership
//! ```
//!
//! Unasked, leadership moves only to a member with less harm, or to a healthy one with a higher priority. It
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
pub(super) struct Harm(u8);

impl Harm {
    pub(super) const NONE: Self = Self(0);
    /// The harm of a member that is silent or stopping.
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
        own.flat_map(|row| row.effects).fold(Self::NONE, |harm, effect| harm.with(*effect))
    }

    /// Returns the effects that can cost a vote. A reason that ends in time recalls an earlier term, and its cause may
    /// have been shared.
    pub(super) fn of_defects(kinds: impl IntoIterator<Item = Kind>) -> Self {
        Self::of(kinds.into_iter().filter(|kind| !matches!(kind.row().ends, Ends::ByItself | Ends::InTime)))
    }

    /// Returns the effects on a running leader. Its stall ranks with that of an earlier leader.
    pub(super) fn of_leader(kinds: impl IntoIterator<Item = Kind>) -> Self {
        let each = kinds.into_iter().map(|kind| match Self::of([kind]) {
            harm if harm.has(Effect::Stalls) => harm.without(Effect::Produces),
            harm => harm,
        });
        Self(each.fold(0, |all, harm| all | harm.0)).without(Effect::TakesOver).without(Effect::Votes)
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
pub(super) struct Standing {
    pub(super) id: MemberId,
    pub(super) votes: bool,
    pub(super) is_witness: bool,
    pub(super) is_record: bool,
    pub(super) is_silent: bool,
    pub(super) harm: Harm,
    /// The harm that ends neither by itself nor in time, unlike a lag, a rollout or an earlier refusal.
    pub(super) defect: Harm,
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

impl Standing {
    /// Returns whether the member could do a voter's job, if not well. A spare without DA still restores a quorum.
    pub(super) const fn is_usable(&self) -> bool {
        !self.harm.is_grave() && !self.is_far_behind && !self.has_other_settings
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.is_usable() && self.harm == Harm::NONE
    }

    fn is_spare(&self) -> bool {
        !self.votes && self.priority.is_some() && self.is_usable()
    }

    fn rank(&self) -> u8 {
        self.priority.unwrap_or(0)
    }

    /// Returns whether the member is an acceptable successor for a leader with this wish and harm.
    pub(super) fn succeeds(&self, wish: Wish, leader: Harm) -> bool {
        let can_lead = self.votes && !self.is_witness && !self.harm.has(Effect::Produces);
        can_lead
            && match wish {
                Wish::Improve => self.harm.without(Effect::Votes) < leader,
                Wish::Leave => self.takes_hand_off,
                Wish::Stop => true,
            }
    }
}

/// The occasion of a decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Wish {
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
    pub(super) wish: Wish,
    pub(super) harm: Harm,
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
pub(super) fn decide(leader: &Leader, others: &[Standing]) -> Decision {
    let is_preferred = |it: &Standing| {
        it.succeeds(Wish::Stop, leader.harm) && it.rank() > leader.priority && is_steady(leader, it)
    };
    let order = |it: &&Standing| {
        let doubts = (it.is_cooling, it.harm.has(Effect::Votes));
        let priority = Reverse(if it.is_far_behind { 0 } else { it.rank() });
        (it.harm.without(Effect::Votes), doubts, priority, it.is_behind, it.had_turn, it.id)
    };
    let successors = others.iter().filter(|it| it.succeeds(leader.wish, leader.harm) || is_preferred(it));
    Decision {
        successor: successors.min_by_key(order).map(|it| it.id),
        changes: leader.repair_after.map_or_else(Vec::new, |after| changes(leader, others, after)),
    }
}

fn is_steady(leader: &Leader, member: &Standing) -> bool {
    member.is_healthy() && leader.prefer_after.is_some_and(|wait| member.ages.healthy >= wait)
}

/// Lists the replacements of lost members, then those of sick voters, then the returns of votes.
fn changes(leader: &Leader, others: &[Standing], after: Duration) -> Vec<Repair> {
    let mut all: Vec<_> = others.iter().filter(|it| !it.is_record).collect();
    all.sort_by_key(|it| (!it.votes, Reverse(it.defect), Reverse(it.rank())));
    let mut spares: Vec<_> = others.iter().filter(|it| it.is_spare()).collect();
    spares.sort_by_key(|it| (it.namesake.is_none(), it.harm, Reverse(it.rank())));
    let spares_for = |old: Standing| {
        spares.iter().copied().filter(move |new| {
            old.votes && (old.is_witness || !new.is_witness) && new.namesake.is_none_or(|id| id == old.id)
        })
    };
    let mut steps = vec![];
    for &old in all.iter().filter(|it| it.ages.silent >= after) {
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
    let is_sick = |it: &Standing| !it.is_silent && it.ages.sick >= after && it.defect.0 & !leader.harm.0 != 0;
    for &old in all.iter().filter(|it| is_sick(it)) {
        let better_for =
            |new: &Standing| if old.defect.is_grave() { new.ages.usable } else { new.ages.healthy };
        let successors = spares_for(*old).filter(|new| better_for(new) >= after.min(SPARE_PROBATION));
        steps.extend(successors.map(|new| Repair::Relieve { old: old.id, new: new.id }));
    }
    // While a voter is sick, the spare is kept for it.
    if all.iter().all(|it| !it.votes || it.defect == Harm::NONE) {
        steps.extend(spares.iter().filter_map(|new| returned_vote(leader, &all, new)));
    }
    steps
}

/// Returns the vote to a preferred member that a repair has made a spare. The outgoing voter becomes the spare.
fn returned_vote(leader: &Leader, all: &[&Standing], new: &Standing) -> Option<Repair> {
    let stand_in = new.stand_in.filter(|_| is_steady(leader, new) && !new.is_witness)?;
    // A stand-in that leads cannot give up its own vote.
    let leads = all.iter().all(|it| it.id != stand_in) && leader.priority < new.rank();
    let outgoing = all.iter().filter(|it| it.votes && !it.is_witness && (leads || it.id == stand_in));
    let old = outgoing.min_by_key(|it| it.rank()).filter(|it| it.rank() < new.rank())?;
    Some(Repair::Relieve { old: old.id, new: new.id })
}
