//! Chooses the *trailing members*, which get queue entries with the next block (ADR 120).
//!
//! The first successors complete the leader's quorum. The first candidate after a failure therefore has the whole log,
//! and failover takes no longer. A trailing member gets an entry at once if its commit is late.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::types::MemberId;
use baton_storage::raft_types::Membership;

use crate::support::send_window::DISTANT;

/// The part of a trailing member's patience that does not depend on its link. Timers have whole milliseconds.
const MIN_PATIENCE: Duration = Duration::from_millis(2);

pub(crate) type Trailing = BTreeSet<MemberId>;

/// Returns the members that `leader` does not need for a quorum. There are none unless enough voters can lead.
pub(super) fn choose(
    membership: &Membership,
    leader: MemberId,
    can_lead: impl Fn(MemberId) -> bool,
) -> Trailing {
    let [voters] = &membership.get_joint_config()[..] else { return Trailing::new() };
    let needed = voters.len() / 2;
    // This is the order of `succession`.
    let successors = voters.iter().copied().filter(|id| *id != leader && can_lead(*id));
    let first: Vec<MemberId> = successors.take(needed).collect();
    if first.len() < needed || !voters.contains(&leader) {
        return Trailing::new();
    }
    let machines = membership.nodes().filter(|(_, member)| !member.is_record()).map(|(id, _)| *id);
    machines.filter(|id| *id != leader && !first.contains(id)).collect()
}

/// The evidence on whether commits can do without one member.
#[derive(Debug, Default)]
pub(super) struct Replies {
    /// The moving average of the time that the member takes to store entries.
    reply_time: Option<Duration>,
    /// Whether the member has stepped in, and no entry has been committed without it since.
    is_needed: bool,
}

impl Replies {
    /// Returns how long entries may wait for a commit without this member, or `None` if it must get them at once.
    ///
    /// A distant member gets them at once, because its late start would cost clients a whole round trip.
    pub(super) fn patience(&self) -> Option<Duration> {
        let reply_time = self.reply_time.filter(|time| *time < DISTANT && !self.is_needed)?;
        Some(MIN_PATIENCE + reply_time * 2)
    }

    pub(super) const fn step_in(&mut self) {
        self.is_needed = true;
    }

    /// Records that the member has stored entries. `was_committed` means that the other members were quicker.
    pub(super) fn record_reply(&mut self, took: Duration, was_committed: bool) {
        self.reply_time = Some(self.reply_time.map_or(took, |average| (average * 7 + took) / 8));
        if was_committed {
            self.is_needed = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use baton_messages::types::Member;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn ids(numbers: &[u64]) -> Trailing {
        numbers.iter().copied().map(MemberId).collect()
    }

    /// Returns the trailing members of leader 2. Member 9 is a learner.
    fn trailing(configs: &[&[u64]], unfit: &[u64]) -> Trailing {
        let voters: Vec<Trailing> = configs.iter().map(|voters| ids(voters)).collect();
        let all = voters.iter().flatten().copied().chain([MemberId(9)]);
        let nodes: BTreeMap<MemberId, Member> = all.map(|id| (id, Member::default())).collect();
        choose(&Membership::new(voters, nodes).unwrap(), MemberId(2), |id| !unfit.contains(&id.0))
    }

    #[test]
    fn the_first_successors_never_trail() {
        assert_eq!(trailing(&[&[1, 2, 3]], &[]), ids(&[3, 9]));
        assert_eq!(trailing(&[&[1, 2, 3]], &[1]), ids(&[1, 9]));
        assert_eq!(trailing(&[&[1, 2, 3, 4]], &[]), ids(&[4, 9]));
        assert_eq!(trailing(&[&[1, 2, 3, 4, 5]], &[3]), ids(&[3, 5, 9]));
    }

    #[test]
    fn without_a_quorum_of_successors_no_member_trails() {
        assert_eq!(trailing(&[&[1, 2, 3]], &[1, 3]), ids(&[]));
        assert_eq!(trailing(&[&[1, 2, 3], &[1, 2, 4]], &[]), ids(&[]));
        assert_eq!(trailing(&[&[1, 3, 4]], &[]), ids(&[]));
    }

    #[test]
    fn a_member_that_has_stepped_in_stays_until_others_are_quicker() {
        let mut replies = Replies::default();
        assert_eq!(replies.patience(), None);
        replies.record_reply(MS, false);
        assert_eq!(replies.patience(), Some(MS * 4));
        replies.step_in();
        replies.record_reply(MS, false);
        assert_eq!(replies.patience(), None);
        replies.record_reply(MS, true);
        assert_eq!(replies.patience(), Some(MS * 4));
    }

    #[test]
    fn a_distant_member_never_waits() {
        let mut replies = Replies::default();
        replies.record_reply(DISTANT, true);
        assert_eq!(replies.patience(), None);
    }
}
