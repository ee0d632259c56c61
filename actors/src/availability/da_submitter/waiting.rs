//! Reports a wait for DA's mempool, which no change of the leader can shorten (ADR 79).

use actix::Recipient;
use baton_messages::da::MempoolWaitChanged;

use super::DaSubmitter;
use super::lane::LaneState;

impl DaSubmitter {
    /// Reports when posting only waits for DA's mempool.
    #[doc(hidden)]
    #[must_use]
    pub fn with_wait_reports(self, wait_changed: Recipient<MempoolWaitChanged>) -> Self {
        Self { wait_changed: Some(wait_changed), ..self }
    }

    pub(super) fn publish_wait(&mut self) {
        // A second loss in a row may be the fault of this member's DA node.
        let waits = |lane: &LaneState| lane.awaits_mempool && lane.unknown_outcomes <= 1;
        let awaits_mempool = self.lanes.values().any(waits)
            && self.lanes.values().all(|lane| waits(lane) || lane.failures == 0);
        if self.awaits_mempool != awaits_mempool
            && let Some(link) = &self.wait_changed
        {
            self.awaits_mempool = awaits_mempool;
            link.do_send(MempoolWaitChanged(awaits_mempool));
        }
    }
}
