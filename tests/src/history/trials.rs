//! Trials: single faults that are injected after the cluster has recovered.
//!
//! The cluster must keep working while the fault lasts (L3).

use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::sequencer::SubmitError;

use super::draw::SeededRng;
use super::drive::Driver;
use super::recovery::CATCH_UP_MS;
use super::{DiskFault, History, Situation};
use crate::app::Sender;
use crate::cluster::name;

/// Time limit for replacing a leader whose disk hangs. It covers detection, a failed hand-off and an
/// election.
const DISK_MS: u64 = 3_000;
/// Time limit for replacing a leader whose engine hangs. It covers the call timeout and a hand-off.
const ENGINE_MS: u64 = 2_000 + 2_500;
/// Time limit for new blocks in the `flap` trial. In that trial, a leader loses leadership and regains it,
/// and its supervisor is not notified of the loss.
const FLAP_MS: u64 = 2_500;
/// Time limit for replacing a leader that has lost its connection to DA, and for posting the backlog. The
/// leader needs a quarter of this time to detect the problem. In the remaining time, the leader queries the
/// other members and hands off leadership. The new leader then posts the backlog.
const DA_MS: u64 = 20_000;
/// Time limit for replacing a leader that cannot sign, and for signing the backlog.
const GUARD_MS: u64 = 5_000;
/// Time limit for the reply to a member's removal.
const REMOVED_MS: u64 = 12_000;
/// Time within which a member learns of its removal: the maximum election timeout and a few heartbeats.
const REMOVAL_NOTICED_MS: u64 = 1_000;
/// Percentage of histories that run each of the trials in `second_trial`.
const SECOND_TRIAL_PERCENT: u64 = 8;
/// Number of blocks that must be produced during a fault.
const BLOCKS: u64 = 3;
/// Maximum number of attempts to transfer leadership. A block in flight can make an attempt fail.
const ATTEMPTS: usize = 30;

impl Driver {
    /// Runs the trial that the seed selects. A seed that is a multiple of four gets no trial, because its
    /// recovery phase ends with a hand-off.
    pub(super) fn trial(&mut self, history: &History) {
        let Some(leader) = self.cluster.leader().filter(|_| self.voters_up().len() >= 3) else { return };
        match history.seed % 4 {
            1 => {
                self.cluster.hang_disk(leader);
                self.blocks("L3: no block while the leader's disk hangs", DISK_MS);
                self.heal_disk(leader, DiskFault::Hang);
            }
            2 => {
                self.cluster.script(leader).hang();
                self.blocks("L3: no block while the leader's engine hangs", ENGINE_MS);
                self.heal_engine(leader);
            }
            3 => self.flap(leader),
            _ => {}
        }
    }

    /// Runs a second trial in some histories. A separate generator selects the trial.
    pub(super) fn second_trial(&mut self, history: &History) {
        let Some(leader) = self.cluster.leader().filter(|_| self.voters_up().len() >= 3) else { return };
        let drawn = SeededRng::new(history.seed ^ 0x7365_636f_6e64).below(100);
        if drawn < SECOND_TRIAL_PERCENT {
            self.loses_da(leader);
        } else if drawn < 2 * SECOND_TRIAL_PERCENT {
            self.removed_runs_on(leader);
        } else if drawn < 3 * SECOND_TRIAL_PERCENT {
            self.loses_guard(leader);
        }
    }

    /// Checks that another member takes over if the leader cannot write its guard (L3). The guard may be on a
    /// separate disk, so it can fail while the store works.
    fn loses_guard(&mut self, leader: usize) {
        if self.successor(leader).is_none() {
            return;
        }
        let guard = self.cluster.machine(leader).guard;
        guard.fail(true);
        let wanted = self.cluster.reached_heights().1.0 + BLOCKS;
        self.wait("L3: nothing is signed while the leader's guard cannot be written", GUARD_MS, |drive| {
            drive.cluster.reached_heights().1.0 >= wanted
        });
        self.reached(Situation::GuardFailed);
        guard.fail(false);
    }

    /// Checks that blocks still reach DA if only the leader loses its connection to DA (L3, ADR 67).
    fn loses_da(&mut self, leader: usize) {
        if self.successor(leader).is_none() {
            return;
        }
        self.cluster.cut_da(leader, true);
        let wanted = self.cluster.reached_heights().0.0 + BLOCKS;
        self.wait("L3: nothing comes to DA while the leader alone has lost it", DA_MS, |drive| {
            let leads = drive.cluster.leader().filter(|index| drive.cluster.is_up(*index));
            leads.is_some_and(|index| drive.cluster.reader(index).da_progress().included.0 >= wanted)
        });
        self.reached(Situation::DaSucceeded);
        self.cluster.cut_da(leader, false);
    }

    /// Removes a member but leaves it running, and checks that the member then refuses transactions (P3). A
    /// removed member must refuse, because it can no longer forward transactions to a leader.
    fn removed_runs_on(&mut self, leader: usize) {
        let Some(out) = self.successor(leader) else { return };
        let id = self.cluster.id_of(out);
        self.operator.change(leader, MemberChange::Remove(name(out)), true, &mut self.cluster);
        self.wait("L1: a removal is not answered", REMOVED_MS, |drive| !drive.operator.is_busy());
        self.wait("L1: nobody leads", REMOVED_MS, |drive| drive.cluster.membership().is_some());
        let members = self.cluster.membership();
        if members.is_none_or(|members| members.nodes().any(|(member, _)| *member == id)) {
            // The leader may refuse the removal if the cluster needs this member.
            return;
        }
        let oracle = self.cluster.machine(out).oracle;
        // The removal used `force`, so the transactions that the member has accepted may be lost.
        oracle.lost(out);
        self.pass(self.slowed(REMOVAL_NOTICED_MS));
        let tx = self.cluster.machine(out).app.tx(Sender::Refused, 0, "removed=1".to_owned());
        let answer = self.cluster.post(out, tx);
        self.wait("P3: a removed member does not answer", REMOVAL_NOTICED_MS * 3, |_| {
            answer.borrow().is_some()
        });
        let answer = answer.borrow_mut().take();
        assert!(
            matches!(answer, Some(Ok(Err(SubmitError::NotReady(_))))),
            "P3: n{out} was removed, nobody will take what it accepts, and it says {answer:?}"
        );
        self.reached(Situation::RemovedRefused);
        self.wait("L1: nobody leads without it", CATCH_UP_MS, |drive| {
            let Self { operator, cluster, .. } = drive;
            operator.retire(cluster);
            operator.retired.contains(&out)
        });
    }

    /// Returns another running voter that is not a witness.
    pub(super) fn successor(&self, leader: usize) -> Option<usize> {
        let successor = |index: &usize| *index != leader && !self.cluster.host(*index).is_witness();
        self.voters_up().into_iter().find(successor)
    }

    /// Returns whether a node is eligible or is a witness. Witnesses are included because they never become
    /// eligible, and callers wait until this method returns `true`.
    pub(super) fn is_eligible_or_witness(&self, index: usize) -> bool {
        self.cluster.host(index).is_witness() || self.cluster.is_eligible(index)
    }

    pub(super) fn voters_up(&self) -> Vec<usize> {
        let Some(membership) = self.cluster.membership() else { return vec![] };
        let voters = membership.membership().voter_ids();
        let voters = voters.filter_map(|id| self.cluster.index_of(id));
        voters.filter(|index| self.cluster.is_up(*index)).collect()
    }

    pub(super) fn blocks(&mut self, what: &str, within_ms: u64) {
        let wanted = self.cluster.reached_heights().0.0 + BLOCKS;
        self.wait(what, within_ms, |drive| drive.cluster.reached_heights().0.0 >= wanted);
    }

    /// Moves leadership to another member and back. The first leader's supervisor is notified only of the
    /// final state, so it never sees the loss of leadership. Production must resume nevertheless (E14).
    fn flap(&mut self, leader: usize) {
        let Some(other) = self.successor(leader) else { return };
        self.cluster.hold_leadership_events(leader, true);
        if self.moved(leader, other) {
            self.blocks("L3: no block by the one in between", FLAP_MS);
            self.moved(other, leader);
        }
        self.cluster.hold_leadership_events(leader, false);
        self.blocks("L3: no block after leadership was lost and regained unseen", FLAP_MS);
    }

    /// Repeats a leadership transfer until it succeeds or the attempts run out. Returns whether `to` is the
    /// leader.
    fn moved(&mut self, from: usize, to: usize) -> bool {
        for _ in 0..ATTEMPTS {
            if self.cluster.leader() == Some(to) {
                return true;
            }
            drop(self.cluster.begin_transfer(from, to));
            let until = self.cluster.elapsed() + Duration::from_millis(70);
            while self.cluster.elapsed() < until && self.cluster.leader() != Some(to) {
                self.turn(&mut [].iter().peekable(), self.now_ms() + 5);
            }
        }
        self.cluster.leader() == Some(to)
    }
}
