//! Faults of the vote record in a history of the form `2+r`, and the checks of its recovery.

use baton_messages::cluster::MemberChange;
use baton_messages::types::{Member, RECORD_NAME};
use serde::{Deserialize, Serialize};

use super::deeds::Action;
use super::drive::Driver;
use super::recovery::CATCH_UP_MS;
use super::rewind::Rewound;
use super::{Left, Who};
use crate::vote_store::{FakeVoteStore, RecordFault};

/// Time within which every member has read the record and the leader has added a missing one.
const NOTICED_MS: u64 = 2_500;
/// Time limit for new blocks after a machine has died. It covers the wait for a missing renewal.
const TAKEOVER_MS: u64 = 4_000;

/// A deed that affects the store of the vote record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordDeed {
    /// A temporary fault for one node, or with `None` for all nodes.
    Fault { node: Option<Who>, fault: RecordFault, for_ms: u64 },
    /// The store is restored from a backup that is older than what each member has seen. Baton does not survive
    /// every other restore.
    Restore,
    /// The record is deleted.
    Delete,
}

impl Driver {
    fn record_member(&self) -> Option<Member> {
        self.cluster
            .membership()?
            .nodes()
            .map(|(_, member)| member)
            .find(|member| member.is_record())
            .cloned()
    }

    /// Applies a deed. Returns `None` if it does not apply in the current state.
    pub(super) fn record_deed(&mut self, deed: RecordDeed) -> Option<()> {
        let store = self.cluster.vote_store()?;
        match deed {
            RecordDeed::Fault { node, fault, for_ms } => {
                let node = node.map_or(Some(None), |node| self.who(node).map(Some))?;
                store.set_fault(node, Some(fault));
                self.schedule(for_ms, Action::Record(node));
                return Some(());
            }
            // Two losses would be those of a majority, or let the counter pass for one that was never restored.
            _ if self.aims.is_on && self.rewound.is_some() => return None,
            RecordDeed::Restore => {
                let identity = self.record_member()?.storage;
                let durable_counter = |index| {
                    let machine = self.cluster.machine(index);
                    let copy = Some(machine.disk.copy()).filter(|disk| disk.holds_anything());
                    copy.and_then(|disk| machine.twin(disk).open().record_counter(identity).ok()).unwrap_or(0)
                };
                store.restore_below((0..self.cluster.len()).map(durable_counter).min()?).then_some(())?;
            }
            RecordDeed::Delete => store.delete(),
        }
        self.rewound = Some(Rewound::Record);
        Some(())
    }

    /// Replaces a lost record as an operator would. Then checks that the chain survives the death of each machine
    /// in turn (L3).
    pub(super) fn record_trial(&mut self) {
        if self.cluster.vote_store().is_none() {
            return;
        }
        self.pass(self.slowed(NOTICED_MS));
        if self.record_member().is_some() && !self.is_record_usable() {
            let lost = self.record_member();
            self.wait("L1: a lost record cannot be removed", CATCH_UP_MS, |drive| {
                let is_removed = drive.cluster.membership().is_some() && drive.record_member() != lost;
                if let Some(leader) = drive.cluster.leader().filter(|_| !is_removed) {
                    let change = MemberChange::Remove(RECORD_NAME.to_owned());
                    drive.operator.change(leader, change, false, &mut drive.cluster);
                }
                is_removed
            });
        }
        if self.voters_up().len() != 2 {
            return;
        }
        for _ in 0..2 {
            self.wait("L1: the cluster has no spare voter again", CATCH_UP_MS, |drive| {
                let is_ready = |index: usize| {
                    drive.cluster.is_eligible(index) && drive.record_gauges(index) == Some((1, 0))
                };
                drive.voters_up().len() == 2
                    && drive.voters_up().into_iter().all(is_ready)
                    && drive.is_caught_up()
            });
            // The last entry that the record has acknowledged may still be on its way to the follower.
            self.blocks("L1: no block by both machines", TAKEOVER_MS);
            let Some(leader) = self.cluster.leader() else { return };
            self.crash(leader, Left::All, u64::MAX / 2, "the machines die in turn");
            self.blocks("L3: no block by one machine and the record", TAKEOVER_MS);
            self.start(leader);
        }
    }

    /// Returns a node's gauges for a usable and for an asked record.
    fn record_gauges(&self, index: usize) -> Option<(i64, i64)> {
        let raft = &self.cluster.host(index).metrics()?.raft;
        Some((raft.record_usable.get(), raft.record_asked.get()))
    }

    fn is_record_usable(&self) -> bool {
        self.voters_up().into_iter().all(|index| matches!(self.record_gauges(index), Some((1, _))))
    }

    pub(super) fn heal_record(&self) {
        self.cluster.vote_store().iter().for_each(FakeVoteStore::heal);
    }
}
