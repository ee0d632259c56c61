//! The checks after each step that ask what was lost: transactions, blocks, receipts, progress or fees.

use std::collections::BTreeMap;

use baton_messages::cluster::Condition;
use baton_messages::reason::{Ends, Kind};
use baton_messages::types::Height;
use baton_storage::snapshots::SnapshotFiles;
use baton_storage::{Reader, Store};

use super::roles::{KEEPER, PRUNER, PRUNER_BLOCKS};
use super::{Driver, WITHIN, describe};
use crate::Machine;

/// Maximum number of headers in a simulated submission. A new leader may repeat one that was open.
const SUBMISSION_HEADERS: u64 = 16;

/// The history's own record, against which the nodes are judged.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    /// The first block that each node served after the previous step, by node index.
    served_from: BTreeMap<usize, Height>,
    /// The members' retention at that time.
    keep_blocks: Option<u64>,
    /// The number of headers that moves had to post again.
    due_reposts: u64,
    /// The highest term so far, which bounds the number of leaders.
    term: u64,
}

impl Baseline {
    /// Forgets the members, whose indices a restored cluster uses again.
    pub(super) fn forget_members(&mut self) {
        self.served_from.retain(|index, _| [KEEPER, PRUNER].contains(index));
    }
}

impl Driver {
    /// Runs a move on DA, which may post each stored header once more.
    pub(super) fn with_repost(&mut self, make_move: impl FnOnce(&mut Self)) {
        let firsts = self.engines().into_iter().map(|index| self.cluster.reader(index).first_header());
        let first = firsts.min().unwrap_or_default();
        make_move(self);
        self.baseline.due_reposts += self.tip().next().0.saturating_sub(first.0);
    }

    /// Waits until every node and the archive have recovered from a step, and checks that nothing is lost.
    pub(super) fn require_no_loss(&mut self) {
        if self.roles.is_basic() {
            return;
        }
        let goal = self.tip();
        let deadline = self.cluster.elapsed() + WITHIN;
        self.pass(1);
        while let Some(problem) = self.shortfall(goal) {
            assert!(self.cluster.elapsed() < deadline, "{problem}");
            self.pass(1);
        }
        for (index, store, _) in self.stores() {
            let reader = store.reader();
            let first = reader.first_height_with_body();
            for height in (first.0..=reader.tip().height.0).map(Height) {
                assert!(
                    reader.block(height).is_ok_and(|block| block.is_some()),
                    "P15: n{index} cannot serve block {height}: {}",
                    describe(&reader)
                );
            }
            #[cfg(feature = "evm")]
            if self.roles.is_ethereum {
                let first = self.first_served(&store);
                self.receipts.check(index, &store, first);
            }
            self.baseline.served_from.insert(index, self.first_served(&store));
        }
        self.baseline.keep_blocks = *self.keep.borrow();
        self.check_fees();
        self.cluster.empty_queues();
        self.cluster.check_places();
    }

    /// Waits until no member reports a problem, other than the memory of an earlier one.
    pub(super) fn require_health(&mut self) {
        self.require_reports("a healthy member reports a problem", |report| {
            let is_role = |kind: Kind| report.witness && kind.is_normal_for_witness();
            report.kinds().all(|kind| is_role(kind) || kind.row().ends == Ends::InTime)
        });
    }

    /// Waits until the status of the cluster has a report of every member for which a condition holds.
    pub(super) fn require_reports(&mut self, problem: &str, holds: impl Fn(&Condition) -> bool) {
        let deadline = self.cluster.elapsed() + WITHIN;
        loop {
            let members = self.cluster.view(self.members()[0]).members;
            let Some(member) = members.iter().find(|member| !member.condition.as_ref().is_some_and(&holds))
            else {
                return;
            };
            assert!(self.cluster.elapsed() < deadline, "P14: {problem}: {member:?}");
            self.pass(1);
        }
    }

    /// Checks that the full node without a retention has dropped no block, not even for a while.
    pub(super) fn check_keeper(&self) {
        let Some(node) = self.cluster.follower(KEEPER) else { return };
        let reader = node.reader();
        assert!(
            reader.first_height_with_body() == Height(1),
            "P15: the full node that keeps everything has lost blocks: {}",
            describe(&reader)
        );
    }

    /// Returns the running nodes that execute blocks.
    fn stores(&self) -> Vec<(usize, Store, Machine)> {
        let mut stores = vec![];
        for index in self.engines() {
            stores.push((index, self.cluster.node(index).store().clone(), self.cluster.machine(index)));
        }
        for (index, machine) in &self.full_nodes {
            let node = self.cluster.follower(*index).expect("full nodes run between two steps");
            stores.push((*index, node.store().clone(), machine.clone()));
        }
        stores
    }

    /// Describes an omitted forced transaction, or the first node or archive that has not passed `goal` or lacks a block.
    fn shortfall(&self, goal: Height) -> Option<String> {
        if let Some(hash) = self.omitted() {
            return Some(format!("E7: the forced transaction {hash} is in no block"));
        }
        for (index, store, machine) in self.stores() {
            let reader = store.reader();
            let snapshots = machine.snapshots.heights().expect("memory can be read");
            let problem = if reader.da_progress().included <= goal {
                "L1: finality has stopped"
            } else if snapshots.into_iter().all(|height| height <= goal) {
                "L1: snapshots have stopped"
            } else if self.owed_from(index, &reader).is_some_and(|owed| self.first_served(&store) > owed) {
                "P15: blocks or receipts within the retention are lost"
            } else {
                continue;
            };
            return Some(format!("{problem}: n{index}, beyond block {goal}; {}", describe(&reader)));
        }
        let head = self.bucket.as_ref()?.head();
        let is_complete = head.first == Height(1) && head.last > goal && !head.snapshots.is_empty();
        (!is_complete).then(|| format!("P14: the archive lacks a snapshot or blocks up to {goal}: {head:?}"))
    }

    /// Returns the first block that a node has served and should still keep, or `None` if the node is new.
    fn owed_from(&self, index: usize, reader: &Reader) -> Option<Height> {
        let keep_blocks = match index {
            KEEPER => None,
            PRUNER => Some(PRUNER_BLOCKS),
            // A step may have changed the retention.
            _ => self.baseline.keep_blocks.into_iter().chain(*self.keep.borrow()).min(),
        };
        let expired = keep_blocks.map_or(0, |keep| reader.tip().height.0.saturating_sub(keep));
        let served_from = *self.baseline.served_from.get(&index)?;
        Some(served_from.max(Height(expired).next()))
    }

    /// Checks that headers were paid for twice only in a move, or in the open submission of a former leader.
    fn check_fees(&mut self) {
        for index in self.members() {
            let term = self.cluster.node(index).vote().map_or(0, |vote| vote.leader_id.term);
            self.baseline.term = self.baseline.term.max(term);
        }
        let ledger = self.cluster.ledger();
        let repeated = (ledger.posted_since(0).len() - ledger.headers().len()) as u64;
        let Baseline { due_reposts, term, .. } = self.baseline;
        assert!(
            repeated <= due_reposts + term * SUBMISSION_HEADERS,
            "fees: {repeated} headers were posted again in {term} terms, and moves explain {due_reposts}"
        );
    }
}
