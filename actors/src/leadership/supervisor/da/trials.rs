//! Decides which members can post where the leader cannot.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::da::DaTrial;
use baton_messages::types::MemberId;

use super::{AFTER_OUTAGE, Moment};

/// The other members' trials of posting during one stall.
#[derive(Debug, Default)]
pub(super) struct Trials {
    /// The last time at which each member reported a failure.
    failed_at: BTreeMap<MemberId, Moment>,
    /// Whether the leader waits for the mempool between its attempts.
    pub(super) are_retries_slow: bool,
}

impl Trials {
    /// Records a member's trial, and returns whether it justifies a hand-off. `limit` is the DA limit.
    pub(super) fn is_better(
        &mut self,
        member: MemberId,
        trial: Option<DaTrial>,
        now: Moment,
        limit: Duration,
    ) -> bool {
        if trial == Some(DaTrial::Failed) {
            self.failed_at.insert(member, now);
        }
        // A failure that the member shared may have ended for the leader too, so the leader tries again first.
        let retry_within = if self.are_retries_slow { limit * AFTER_OUTAGE } else { limit };
        matches!(trial, Some(DaTrial::Included | DaTrial::Untested))
            && self.failed_at.get(&member).is_none_or(|at| now.saturating_sub(*at) >= retry_within)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_retries_first_after_a_shared_failure() {
        let seconds = Duration::from_secs;
        for (are_retries_slow, due) in [(false, 60), (true, 300)] {
            let mut trials = Trials { are_retries_slow, ..Trials::default() };
            let mut is_better = |trial, now| trials.is_better(MemberId(2), trial, seconds(now), seconds(60));
            assert!(is_better(Some(DaTrial::Untested), 0));
            assert!(is_better(Some(DaTrial::Included), 0));
            for trial in [None, Some(DaTrial::Running), Some(DaTrial::Failed)] {
                assert!(!is_better(trial, 0), "{trial:?}");
            }
            assert!(!is_better(Some(DaTrial::Included), due - 1));
            assert!(is_better(Some(DaTrial::Included), due));
        }
    }
}
