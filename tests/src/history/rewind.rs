//! Restores one voter of two machines and a vote record to an earlier state, at a random time among the other faults.
//!
//! A voter that forgets an entry is, together with one that never had it, a majority without that entry (ADR 35). So
//! a history rewinds either the record or a disk, and only if the other two voters can tell.
//!
//! A disk goes through `Copy -> Stop -> Swap -> Reinstall`.

use baton_storage::memory::{Disk, Keep};
use baton_storage::{LogIdRecord, VoteRecord};

use super::deeds::Action;
use super::draw::SPAN_MS;
use super::drive::Driver;
use super::recovery::CATCH_UP_MS;
use super::{EventKind, Left, RecordDeed, What, Who};

/// Interval at which a step is tried again.
const RETRY_MS: u64 = 70;
/// Time for the other machine to continue with the record. After it, the stopped one returns with its own disk.
const TAKEOVER_MS: u64 = 2_000;

/// The voter that a history has rewound or lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rewound {
    Record,
    /// This machine runs on an old disk.
    Disk(usize),
    /// The machine with the old disk was reinstalled.
    Reinstalled,
}

/// The next step of a rewind.
pub(super) enum Step {
    Record,
    Copy,
    Stop { index: usize, copy: Disk },
    Swap { index: usize, copy: Disk, until_ms: u64 },
    Reinstall,
}

impl Driver {
    pub(super) fn plan_rewind(&mut self) {
        if self.cluster.vote_store().is_some() {
            let rng = &mut self.aims.rng;
            let (in_ms, step) = if rng.percent(50) {
                (rng.below(SPAN_MS / 2), Step::Copy)
            } else {
                (rng.between(SPAN_MS / 8, SPAN_MS), Step::Record)
            };
            self.schedule(in_ms, Action::Rewind(step));
        }
    }

    pub(super) fn rewind(&mut self, step: Step) {
        let (in_ms, next) = match step {
            Step::Reinstall if self.reinstall_old_disk() => return,
            Step::Reinstall => (RETRY_MS, step),
            _ if self.rewound.is_some() => return,
            Step::Record if self.restore_any_record().is_some() => return,
            Step::Copy if self.has_two_machines_and_record(0) && self.has_two_machines_and_record(1) => {
                let index = self.aims.rng.index(2);
                let copy = self.cluster.machine(index).disk.after_crash(Keep::All);
                (self.aims.rng.log_uniform(100, 4_000), Step::Stop { index, copy })
            }
            Step::Stop { index, copy } => {
                self.crash(index, Left::All, TAKEOVER_MS, "stopped for a restore");
                (RETRY_MS, Step::Swap { index, copy, until_ms: self.now_ms() + TAKEOVER_MS })
            }
            Step::Swap { index, copy, .. } if !self.cluster.is_up(index) && self.is_superseded(index) => {
                self.start_old_disk(index, copy);
                (self.aims.rng.between(500, 3_000), Step::Reinstall)
            }
            Step::Swap { until_ms, .. } if self.now_ms() >= until_ms => (TAKEOVER_MS, Step::Copy),
            Step::Record | Step::Copy | Step::Swap { .. } => (RETRY_MS, step),
        };
        self.schedule(in_ms, Action::Rewind(next));
    }

    /// Completes a rewind that the end of the faults has interrupted.
    pub(super) fn finish_rewind(&mut self) {
        let deadline_ms = self.now_ms() + CATCH_UP_MS;
        while !self.reinstall_old_disk() {
            assert!(
                self.now_ms() < deadline_ms,
                "L1: no leader beside an old disk; {}",
                self.cluster.describe()
            );
            self.pass(RETRY_MS);
        }
    }

    /// Returns whether a running node has applied a membership whose voters are the founders and the record.
    fn has_two_machines_and_record(&self, index: usize) -> bool {
        let Some(node) = self.cluster.host(index).node() else { return false };
        let stored = node.reader().membership();
        let [voters] = &stored.membership().get_joint_config()[..] else { return false };
        voters.len() == 3
            && [0, 1].iter().all(|index| voters.contains(&self.cluster.id_of(*index)))
            && stored.nodes().any(|(id, member)| member.is_record() && voters.contains(id))
            && !self.operator.is_busy()
    }

    /// Returns the vote and the last entry on a machine's disk after a crash.
    fn stored_position(&self, index: usize, keep: Keep) -> Option<(VoteRecord, LogIdRecord)> {
        let machine = self.cluster.machine(index);
        let store = machine.twin(machine.disk.after_crash(keep)).open();
        let (term, index) = store.reader().last_log()?;
        Some((store.log().vote()?.into(), LogIdRecord { term: term.0, index: index.0 }))
    }

    /// Returns whether the other machine leads the newest term, and so has every committed entry, and has all blocks.
    fn other_leads(&self, index: usize) -> bool {
        let term = |index| self.cluster.machine(index).disk.durable_vote().map(|vote| vote.term);
        self.cluster.leader() == Some(1 - index)
            && term(1 - index) >= term(index)
            && self.cluster.reader(1 - index).gaps().is_empty()
    }

    /// Returns whether the other machine and the record both know all that a stopped machine has promised.
    fn is_superseded(&self, index: usize) -> bool {
        let Some((vote, last)) = self.cluster.vote_store().and_then(|store| store.position()) else {
            return false;
        };
        self.other_leads(index)
            && self.has_two_machines_and_record(1 - index)
            && self.cluster.machine(1 - index).disk.durable_vote() == Some(vote)
            && self.stored_position(index, Keep::All).is_some_and(|(_, own)| Some(own) < last)
    }

    fn start_old_disk(&mut self, index: usize, copy: Disk) {
        self.rewound = Some(Rewound::Disk(index));
        self.cluster.write_off(index);
        self.cluster.replace_disk(index, copy);
        self.note(
            None,
            EventKind::Done { what: What::Restore { node: Who::Node(index), age_ms: 0, down_ms: 0 } },
        );
        self.start(index);
        self.tempt(Who::Node(1 - index));
    }

    /// Often stops a machine, so that the other one requests the record's vote.
    fn tempt(&mut self, node: Who) {
        let rng = &mut self.aims.rng;
        if rng.percent(60) {
            let (in_ms, down_ms) = (rng.pick(&[0, 0, 30, 300]), rng.between(500, 2_500));
            self.schedule(in_ms, Action::Deed(What::Crash { node, left: Left::All, down_ms }));
        }
    }

    /// Reinstalls the machine with the old disk. Returns `false` if that must wait, because it may have entries that
    /// the other one lacks.
    fn reinstall_old_disk(&mut self) -> bool {
        let Some(Rewound::Disk(index)) = self.rewound else { return true };
        if !self.other_leads(index) {
            self.deed(&What::Transfer { to: Who::Node(1 - index) });
            return false;
        }
        self.rewound = Some(Rewound::Reinstalled);
        self.run_action(Action::Reinstall(index));
        true
    }

    /// Restores a backup of any age if both machines know all that the record has promised. They may not notice that.
    /// Otherwise restores one that both notice.
    fn restore_any_record(&mut self) -> Option<()> {
        let store = self.cluster.vote_store()?;
        let (vote, last) = store.position()?;
        let knows = |index| {
            self.has_two_machines_and_record(index)
                && self.stored_position(index, Keep::None).is_some_and(|(own_vote, own_last)| {
                    own_vote.committed && own_vote.term >= vote.term && Some(own_last) >= last
                })
        };
        if knows(0) && knows(1) {
            let lost_writes = self.aims.rng.pick(&[0, 0, 2, 20]);
            store.restore_below(store.counter()?.saturating_sub(lost_writes)).then_some(())?;
            self.rewound = Some(Rewound::Record);
        } else {
            self.record_deed(RecordDeed::Restore)?;
        }
        self.note(None, EventKind::Done { what: What::Record(RecordDeed::Restore) });
        self.tempt(Who::Leader);
        Some(())
    }
}
