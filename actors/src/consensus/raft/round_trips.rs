//! Derives the round trip to a quorum from the replies to status reports, so that it costs no traffic.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::types::MemberId;

/// The shortest recent round trip to each member. Longer ones include the wait for a busy thread.
#[derive(Debug, Default)]
pub(super) struct RoundTrips(BTreeMap<MemberId, Duration>);

impl RoundTrips {
    pub(super) fn record(&mut self, member: MemberId, took: Duration) {
        self.0.entry(member).and_modify(|shortest| *shortest = took.min(*shortest)).or_insert(took);
    }

    /// Returns the time in which enough voters reply for a quorum with this node, and starts a new period.
    ///
    /// A learner gets the time that it would have in a voter's place: that of a silent one, or else of the nearest.
    pub(super) fn take(&mut self, voters: impl Iterator<Item = MemberId>) -> Option<Duration> {
        let all = std::mem::take(&mut self.0);
        let voters: Vec<_> = voters.collect();
        let mut times: Vec<_> = voters.iter().filter_map(|id| all.get(id).copied()).collect();
        times.sort_unstable();
        // A voter has no round trip to itself, so only a learner can have one to every voter.
        let replaced = usize::from(times.len() == voters.len());
        times.get((voters.len() / 2).checked_sub(1)? + replaced).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_is_timed_as_the_voter_it_would_become() {
        for (case, voters, replies, expected) in [
            ("a near voter", 3, &[1, 40][..], Some(1)),
            ("a distant voter", 3, &[40, 40], Some(40)),
            ("a learner beside the distant voter", 3, &[1, 40, 40], Some(40)),
            ("a learner beside the near voters", 3, &[1, 1, 40], Some(1)),
            ("a learner beside two of five", 5, &[1, 1, 40, 40, 40], Some(40)),
            ("a learner, and a silent voter", 5, &[1, 1, 40, 40], Some(1)),
            ("a learner of a sole voter", 1, &[40], None),
        ] {
            let mut trips = RoundTrips::default();
            for (id, ms) in (0..).zip(replies) {
                trips.record(MemberId(id), Duration::from_millis(*ms));
            }
            assert_eq!(trips.take((0..voters).map(MemberId)), expected.map(Duration::from_millis), "{case}");
        }
    }
}
