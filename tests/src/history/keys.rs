//! Faults of the external key service in a history, and the checks of the recovery from them.

use super::deeds::Action;
use super::draw::SeededRng;
use super::drive::Driver;
use super::{History, Situation, Who};
use crate::key::KeyFault;

/// Time limit for signing the backlog. It covers a request that times out, the detection of a failed key, and
/// a hand-off.
const SIGNED_MS: u64 = 8_000;
/// Percentage of the histories with a key service that run `key_trial`.
const TRIAL_PERCENT: u64 = 25;

impl Driver {
    fn has_key_service(&self) -> bool {
        self.cluster.machine(0).keys.plan().external_ms.is_some()
    }

    /// Applies a fault to one node, or with `None` to all nodes. Returns `None` if it does not apply.
    pub(super) fn key_deed(&mut self, node: Option<Who>, fault: KeyFault, for_ms: u64) -> Option<()> {
        self.has_key_service().then_some(())?;
        let nodes = match node {
            Some(node) => vec![self.who(node)?],
            None => (0..self.cluster.len()).collect(),
        };
        for index in nodes {
            self.cluster.machine(index).key_service.set_fault(Some(fault));
            self.schedule(for_ms, Action::Key(index));
        }
        Some(())
    }

    /// Waits until signing has caught up with the commits (L1). A slow request outlasts its fault.
    pub(super) fn wait_for_signatures(&mut self) {
        if self.has_key_service() {
            self.wait("L1: committed blocks stay unsigned", SIGNED_MS, |drive| {
                let (tip, signed) = drive.cluster.reached_heights();
                signed >= tip
            });
        }
    }

    /// Checks that another member takes over if only the leader loses the key service (L3).
    pub(super) fn key_trial(&mut self, history: &History) {
        if !self.has_key_service() || !SeededRng::new(history.seed ^ 0x006b_6d73).percent(TRIAL_PERCENT) {
            return;
        }
        let Some(leader) = self.cluster.leader().filter(|leader| self.successor(*leader).is_some()) else {
            return;
        };
        let service = self.cluster.machine(leader).key_service;
        service.set_fault(Some(KeyFault::Away));
        let unsigned = self.cluster.reached_heights().0.next();
        self.wait("L3: nothing is signed while the leader alone has lost its key", SIGNED_MS, |drive| {
            drive.cluster.reached_heights().1 >= unsigned
        });
        self.reached(Situation::KeyFailed);
        service.set_fault(None);
        self.wait("L1: a member stays ineligible after its key is back", SIGNED_MS, |drive| {
            drive.cluster.is_eligible(leader)
        });
    }
}
