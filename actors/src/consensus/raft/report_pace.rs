//! Omits status reports that a member has just accepted.
//!
//! A changed report is always sent, because hand-offs, repairs and the rollback detector need it. An unchanged
//! one only proves that its sender runs, and is sent every second heartbeat interval.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::cluster::Condition;
use baton_messages::types::MemberId;
use tokio::time::Instant;

use crate::consensus::members::shared::Times;

/// Maximum gap that an omission may cause: half of the default election timeout. While the Raft times are being
/// raised, a receiver's timeout is shorter than this node's.
const MAX_GAP: Duration = Duration::from_millis(125);

#[derive(Debug)]
pub(super) struct SentReport {
    pub(super) condition: Condition,
    /// The sender's commit index. After a commit, the same report advances the receiver's rollback watermark.
    pub(super) committed: Option<u64>,
    pub(super) at: Instant,
}

/// The last report to each member, if the member accepted it.
#[derive(Debug, Default)]
pub(super) struct ReportPace(BTreeMap<MemberId, SentReport>);

impl ReportPace {
    /// Returns whether `report` can wait for another heartbeat interval.
    pub(super) fn can_omit(&self, to: MemberId, report: &SentReport, times: Times) -> bool {
        // A receiver takes a member for unreachable after `election_max`.
        let max_gap = MAX_GAP.min(times.election_max.min(times.heartbeat * 5) / 2);
        self.0.get(&to).is_some_and(|last| {
            last.condition == report.condition
                && last.committed == report.committed
                && report.at - last.at + times.heartbeat <= max_gap
        })
    }

    pub(super) fn on_reply(&mut self, from: MemberId, report: SentReport, is_accepted: bool) {
        if is_accepted {
            self.0.insert(from, report);
        } else {
            self.0.remove(&from);
        }
    }

    /// Discards the state of former members.
    pub(super) fn retain(&mut self, is_member: impl Fn(MemberId) -> bool) {
        self.0.retain(|member, _| is_member(*member));
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::LogIndex;

    use super::*;

    #[test]
    fn only_a_recent_accepted_equal_report_is_omitted() {
        let ms = Duration::from_millis;
        let start = Instant::now();
        let to = MemberId(2);
        let times = |beat, max| Times { heartbeat: ms(beat), election_max: ms(max), request_timeout: ms(1) };
        let report = |at, last_log, committed| SentReport {
            condition: Condition { last_log: LogIndex(last_log), ..Condition::default() },
            committed: Some(committed),
            at: start + ms(at),
        };
        let mut pace = ReportPace::default();
        pace.on_reply(to, report(0, 7, 6), true);
        assert!(pace.can_omit(to, &report(50, 7, 6), times(50, 250)));
        for due in [report(100, 7, 6), report(1, 8, 6), report(1, 7, 7)] {
            assert!(!pace.can_omit(to, &due, times(50, 250)), "{due:?}");
        }
        assert!(!pace.can_omit(to, &report(50, 7, 6), times(50, 150)), "a short timeout");
        assert!(!pace.can_omit(to, &report(150, 7, 6), times(150, 750)), "a long interval");
        pace.on_reply(to, report(10, 7, 6), false);
        assert!(!pace.can_omit(to, &report(50, 7, 6), times(50, 250)));
    }
}
