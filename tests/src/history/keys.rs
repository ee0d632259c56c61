//! Faults of the external key service in a history, and the checks of the recovery from them.

use baton_messages::types::Height;
use baton_ports::key::Key;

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
/// Interval and number of the observations within which a member must notice that it lacks a key.
const WATCH_MS: u64 = 300;
const MAX_STRIKES: u32 = 6;

impl Driver {
    /// Checks that a member which keeps executing blocks is eligible only with the key of the next one to post (P6).
    pub(super) fn watch_keys(&mut self, index: usize, before: Height, strikes: u32) {
        let (machine, executed) =
            (self.cluster.machine(index), self.cluster.host(index).executions().reached());
        let is_wrong = executed > before && self.cluster.is_eligible(index) && {
            let needed = machine.keys.due(self.cluster.reader(index).da_progress().included.next()).public();
            machine.key_service.held(&machine.keys).iter().all(|key| key.public() != needed)
        };
        let strikes = if is_wrong { strikes + 1 } else { 0 };
        assert!(strikes < MAX_STRIKES, "P6: n{index} stays eligible without a needed key");
        self.schedule(WATCH_MS, Action::WatchKeys { index, executed, strikes });
    }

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
