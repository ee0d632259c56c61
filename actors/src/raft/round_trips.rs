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
    pub(super) fn take(&mut self, voters: impl Iterator<Item = MemberId>) -> Option<Duration> {
        let all = std::mem::take(&mut self.0);
        let voters: Vec<_> = voters.collect();
        let mut times: Vec<_> = voters.iter().filter_map(|id| all.get(id).copied()).collect();
        times.sort_unstable();
        times.get((voters.len() / 2).checked_sub(1)?).copied()
    }
}
