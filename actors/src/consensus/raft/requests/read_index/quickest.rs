//! Chooses the members that a round queries first: the leader, this node, and the quickest other voters.
//!
//! A round queries the remaining voters only if one of those is late. Such a *full* round measures the order of the
//! replies anew, so a silent member delays reads once.

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::types::MemberId;
use tokio::time::Instant;

use super::is_quorum;

/// The interval between full rounds. They return reads to a near member that was late once.
const FULL_ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// The time that a reply may take beyond twice the duration of the last full round.
const JITTER: Duration = Duration::from_millis(5);

/// The outcome of the last full round.
#[derive(Clone, Debug)]
pub(super) struct Quickest {
    /// The members that confirmed the leader, in the order of their replies.
    pub(super) members: Vec<MemberId>,
    pub(super) took: Duration,
    pub(super) ended: Instant,
}

/// The members that a round queries.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Participants {
    pub(super) first: BTreeSet<MemberId>,
    /// The voters that are queried if one of `first` fails or is late.
    pub(super) spare: BTreeSet<MemberId>,
    pub(super) late_after: Duration,
}

impl Participants {
    pub(super) fn choose(
        own: MemberId,
        leader: MemberId,
        voters: &[BTreeSet<MemberId>],
        quickest: Option<&Quickest>,
        now: Instant,
    ) -> Self {
        let mut first = BTreeSet::from([own, leader]);
        let suffices = |members: &BTreeSet<MemberId>| is_quorum(voters, |id| members.contains(id));
        if suffices(&first) {
            return Self { first, spare: BTreeSet::new(), late_after: Duration::ZERO };
        }
        let all: BTreeSet<MemberId> = voters.iter().flatten().chain(&first).copied().collect();
        if let Some(quickest) = quickest
            && now < quickest.ended + FULL_ROUND_INTERVAL
        {
            for member in quickest.members.iter().filter(|member| all.contains(member)) {
                first.insert(*member);
                if suffices(&first) {
                    let spare = &all - &first;
                    return Self { first, spare, late_after: quickest.took * 2 + JITTER };
                }
            }
        }
        Self { first: all, spare: BTreeSet::new(), late_after: Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIVE: &[u64] = &[1, 2, 3, 4, 5];

    /// Returns the first and the spare members of a round in which 1 leads.
    fn queried(own: u64, voters: &[&[u64]], quickest: &[u64], age: Duration) -> [Vec<u64>; 2] {
        let voters: Vec<BTreeSet<MemberId>> =
            voters.iter().map(|set| set.iter().copied().map(MemberId).collect()).collect();
        let members = quickest.iter().copied().map(MemberId).collect();
        let quickest = Quickest { members, took: Duration::ZERO, ended: Instant::now() };
        let now = quickest.ended + age;
        let chosen = Participants::choose(MemberId(own), MemberId(1), &voters, Some(&quickest), now);
        [chosen.first, chosen.spare].map(|members| members.iter().map(|id| id.0).collect())
    }

    #[test]
    fn a_round_queries_other_voters_only_if_it_needs_them() {
        let fresh = |own, voters: &[&[u64]], quickest: &[u64]| queried(own, voters, quickest, Duration::ZERO);
        assert_eq!(fresh(1, &[&[1]], &[]), [vec![1], vec![]]);
        assert_eq!(fresh(2, &[&[1, 2, 3]], &[3, 1]), [vec![1, 2], vec![]]);
        assert_eq!(fresh(1, &[&[1, 2, 3]], &[1, 3]), [vec![1, 3], vec![2]]);
        assert_eq!(fresh(7, &[&[1, 2, 3]], &[7, 3, 2, 1]), [vec![1, 3, 7], vec![2]], "a learner");
        assert_eq!(fresh(2, &[FIVE], &[2, 5, 4, 1]), [vec![1, 2, 5], vec![3, 4]]);
        assert_eq!(fresh(1, &[FIVE], &[1, 5, 3]), [vec![1, 3, 5], vec![2, 4]]);
        assert_eq!(fresh(1, &[&[1, 2, 3], &[1, 4, 5]], &[2, 5]), [vec![1, 2, 5], vec![3, 4]], "joint");
    }

    #[test]
    fn a_round_queries_all_voters_without_a_recent_quorum() {
        let all = [FIVE.to_vec(), vec![]];
        assert_eq!(queried(2, &[FIVE], &[], Duration::ZERO), all);
        assert_eq!(queried(2, &[FIVE], &[2, 1, 9], Duration::ZERO), all, "a removed voter");
        assert_eq!(queried(2, &[FIVE], &[2, 1, 5], FULL_ROUND_INTERVAL), all);
    }
}
