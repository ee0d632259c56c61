//! Reports a wait for DA's mempool, which no change of the leader can shorten (ADR 79).

use baton_messages::da::MempoolWaitChanged;

use super::DaSubmitter;
use super::lane::LaneState;

impl DaSubmitter {
    pub(super) fn publish_wait(&mut self) {
        let is_first = |lane: &LaneState| lane.awaits_mempool && lane.unknown_outcomes <= 1;
        let wait = if !self.lanes.values().any(|lane| lane.awaits_mempool) {
            MempoolWaitChanged::Ended
        } else if self.lanes.values().all(|lane| is_first(lane) || lane.failures == 0) {
            MempoolWaitChanged::First
        } else {
            MempoolWaitChanged::Repeated
        };
        if self.published_wait != wait {
            self.published_wait = wait;
            self.wait_changed.do_send(wait);
        }
    }
}
