//! The rules for replacing lost members, and for returning leadership to a preferred one. This module does no I/O.
//!
//! ```text
//! silent for `repair_after` -> another disk under its name?  yes: Readmit -> Swap -> Forget
//!                                                            no:  Swap with a spare; it stays a learner
//! ```

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::repair::Repair;
use baton_messages::roster::Roster;
use baton_messages::types::{Member, MemberId};

use super::peers::Moment;

/// Number of times that the wait for a preferred leader doubles.
const MAX_DOUBLINGS: u32 = 6;

/// A member's state, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Health {
    Silent,
    /// It reports, but lags, is stopping, or has a stalled disk.
    Weak,
    /// It stores the log in time.
    Storing,
    /// It is also eligible, or a witness without a problem.
    Fit,
}

/// A member as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen<'a> {
    pub(super) id: MemberId,
    pub(super) member: &'a Member,
    pub(super) votes: bool,
    pub(super) health: Health,
}

/// The leader's observations over time.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Each member's state and its duration. Only time with a healthy majority counts.
    states: BTreeMap<MemberId, (Health, Duration)>,
    /// The number of recent hand-offs to a preferred member, and the time of the last one.
    returns: (u32, Moment),
}

impl Watch {
    /// Forgets the members' states.
    pub(super) fn reset(&mut self) {
        self.states.clear();
    }

    /// Records the states after a further `elapsed`. Returns whether a majority of the voters is healthy.
    pub(super) fn look(&mut self, all: &[Seen<'_>], elapsed: Duration) -> bool {
        let voters = || all.iter().filter(|it| it.votes);
        let is_healthy = voters().filter(|it| it.health >= Health::Storing).count() > voters().count() / 2;
        let counted = if is_healthy { elapsed } else { Duration::ZERO };
        let state = |it: &Seen<'_>| (it.id, (it.health, self.time(it, it.health) + counted));
        self.states = all.iter().map(state).collect();
        is_healthy
    }

    fn time(&self, member: &Seen<'_>, health: Health) -> Duration {
        self.states
            .get(&member.id)
            .filter(|(state, _)| *state == health)
            .map_or(Duration::ZERO, |(_, time)| *time)
    }

    /// Returns the possible steps, best first. Only the first one that succeeds is to be taken.
    pub(super) fn repairs(&self, roster: &Roster, all: &[Seen<'_>]) -> Vec<Repair> {
        let Some(after) = roster.repair_after else { return vec![] };
        let namesake =
            |of: &Seen<'_>| all.iter().find(|it| it.id != of.id && it.member.name == of.member.name);
        let mut all: Vec<_> = all.iter().filter(|it| !it.member.is_record()).collect();
        all.sort_by_key(|it| (!it.votes, Reverse(roster.priority(&it.member.name))));
        let mut steps = vec![];
        for &lost in all.iter().filter(|it| self.time(it, Health::Silent) >= after) {
            let other_disk = namesake(lost);
            match other_disk {
                None if roster.names(&lost.member.name) => steps.push(Repair::Readmit(lost.id)),
                Some(_) if !lost.votes => steps.push(Repair::Forget(lost.id)),
                None | Some(_) => {}
            }
            // The machine's new disk gets a second period to catch up, before a spare takes the vote.
            let takes_spare = other_disk.is_none() || self.time(lost, Health::Silent) >= after * 2;
            let spares = all.iter().copied().filter(|it| takes_spare && namesake(it).is_none());
            let successors = other_disk.into_iter().chain(spares).filter(|it| {
                let is_equal = lost.member.witness || !it.member.witness;
                lost.votes
                    && !it.votes
                    && it.health == Health::Fit
                    && is_equal
                    && roster.names(&it.member.name)
            });
            steps.extend(successors.map(|new| Repair::Swap { old: lost.id, new: new.id }));
        }
        steps
    }

    /// Returns the voter that should lead instead of `own`, and counts the hand-off.
    ///
    /// A member can be fit as a follower and fail as leader. Each hand-off therefore doubles the next wait.
    pub(super) fn preferred(
        &mut self,
        roster: &Roster,
        all: &[Seen<'_>],
        own: &str,
        now: Moment,
    ) -> Option<MemberId> {
        let (count, last) = self.returns;
        let is_recent = now.saturating_sub(last) < roster.prefer_after * (4_u32 << MAX_DOUBLINGS);
        let count = if is_recent { count.min(MAX_DOUBLINGS) } else { 0 };
        let wait = roster.prefer_after * (1_u32 << count);
        let steady =
            all.iter().filter(|it| it.votes && !it.member.witness && self.time(it, Health::Fit) >= wait);
        let (priority, id) = steady.map(|it| (roster.priority(&it.member.name), it.id)).max()?;
        (priority > roster.priority(own)).then(|| {
            self.returns = (count + 1, now);
            self.states.remove(&id);
            id
        })
    }
}
