//! The trial of self-repair: a voter is lost under load, further faults strike, and no operator acts.
//!
//! It has its own generator, so it changes nothing about the earlier trials.

use super::draw::SeededRng;
use super::drive::Driver;
use super::recovery::CATCH_UP_MS;
use super::{History, Left, What, Who};
use crate::cluster::name;

/// Percentage of histories that run the trial.
const PERCENT: u64 = 15;
/// Maximum duration of a further fault. It can outlast `repair-after`, and so cause a second repair.
const LONGEST_FAULT_MS: u64 = 1_500;

impl Driver {
    pub(super) fn repair_trial(&mut self, history: &History) {
        let mut rng = SeededRng::new(history.seed ^ 0x7265_7061_6972);
        if !rng.percent(PERCENT) || self.is_adjusted || !self.command_versions.is_empty() {
            return;
        }
        self.wait("L1: no leader before a repair", CATCH_UP_MS, |drive| {
            drive.cluster.membership().is_some() && drive.is_caught_up()
        });
        let (voters, count) = (self.voters_up(), self.voter_count());
        let engines = voters.iter().filter(|index| !self.cluster.host(**index).is_witness()).count();
        if count < 3 || engines < 2 {
            return;
        }
        let lost = rng.pick(&voters);
        let is_wiped = rng.percent(50) && self.cluster.can_spare(lost);
        if !is_wiped || rng.percent(50) {
            self.cluster.join();
        }
        let names: Vec<_> = self.cluster.up().map(name).collect();
        self.order(&[&format!("members {}", names.join(" ")), "admission named", "repair-after 1s"]);
        self.wait("L1: a spare does not catch up", CATCH_UP_MS, |drive| drive.is_caught_up());
        let old = self.cluster.id_of(lost);
        self.crash(lost, Left::Nothing, u64::MAX / 2, "lost until the cluster has repaired itself");
        if is_wiped {
            self.cluster.write_off(lost);
            self.cluster.wipe(lost);
            self.start(lost);
        }
        self.disturb_repair(&mut rng);
        self.wait("P14: a lost voter is not replaced", CATCH_UP_MS, |drive| {
            let has_vote = drive.cluster.membership().is_none_or(|it| it.voter_ids().any(|id| id == old));
            !has_vote && drive.voter_count() == count && drive.voters_up().len() == voters.len()
        });
        if !is_wiped {
            self.start(lost);
        }
        self.wait("L1: members stay behind after a repair", CATCH_UP_MS, |drive| {
            drive.is_caught_up() && drive.voter_count() == count
        });
        let Some(preferred) = self.cluster.leader().and_then(|leader| self.successor(leader)) else { return };
        self.order(&[&format!("admit {}=1", name(preferred)), "prefer-after 1s"]);
        self.wait("L1: the preferred member does not lead", CATCH_UP_MS, |drive| {
            drive.cluster.leader() == Some(preferred)
        });
        self.order(&["maintenance on"]);
        self.blocks("L1: no block from the preferred leader", CATCH_UP_MS);
    }

    /// Strikes a member, mostly the leader, when the membership changes.
    fn disturb_repair(&mut self, rng: &mut SeededRng) {
        let version = |drive: &Self| drive.cluster.membership().map(|it| *it.log_id());
        self.wait("L1: no leader after the loss of a voter", CATCH_UP_MS, |drive| version(drive).is_some());
        for _ in 0..rng.below(3) {
            let (before, until) = (version(self), self.now_ms() + 3_000);
            self.wait("L1: time does not pass", CATCH_UP_MS, |drive| {
                version(drive) != before || drive.now_ms() >= until
            });
            let node = if rng.percent(70) { Who::Leader } else { Who::Follower(rng.index(2)) };
            let for_ms = rng.between(50, LONGEST_FAULT_MS);
            self.deed(&match rng.below(3) {
                0 => What::Crash { node, left: Left::Nothing, down_ms: for_ms },
                1 => What::Partition { away: vec![node], for_ms },
                _ => What::Freeze { node, for_ms },
            });
            self.pass(for_ms + 500);
        }
    }

    fn voter_count(&self) -> usize {
        self.cluster.membership().map_or(0, |it| it.voter_ids().count())
    }

    fn order(&mut self, statements: &[&str]) {
        self.wait("L1: the roster is not recorded", CATCH_UP_MS, |drive| {
            drive.cluster.leader().is_some() && drive.cluster.edit_roster(statements).is_ok()
        });
    }
}
