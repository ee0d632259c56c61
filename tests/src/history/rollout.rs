//! Adds a rule to the chain by a rolling restart, in time or too late (D11).
//!
//! The rule applies to its first block on every member or on none, and the chain continues either way.

use baton_messages::settings::{FROM_BLOCK, SettingsRecord};
use baton_messages::types::Height;
use baton_storage::memory::Keep;

use super::aims::LONGEST_BLOW_MS;
use super::draw::SeededRng;
use super::drive::Driver;
use super::recovery::CATCH_UP_MS;
use super::{History, Left};
use crate::app::RuleFiles;
use crate::moments::{self, Moment};

/// A rule must take effect if every member has it this many blocks before its height.
const MARGIN_BLOCKS: u64 = 10;

/// Absence of a member that misses a rollout.
const SLEEP_MS: u64 = 6_000;

/// A rolling restart in progress.
struct Rollout<'a> {
    files: &'a dyn RuleFiles,
    members: Vec<usize>,
    /// The members that have the new file.
    updated: Vec<usize>,
    /// The rule's first block.
    from: Height,
    /// Whether the rule applied when its first block was first executed.
    applies: Option<bool>,
    /// Whether the block before the first one is committed.
    is_due: bool,
}

impl Rollout<'_> {
    fn has_executed(&self, drive: &Driver, index: usize) -> bool {
        drive.cluster.host(index).executions().highest() >= self.from
    }

    fn is_in(&self, record: &SettingsRecord) -> bool {
        let rule = format!("{FROM_BLOCK}{}", self.from);
        record.settings.rules.forks.keys().any(|name| name.ends_with(&rule))
    }

    /// Checks that the files and records of all members that have executed the first block agree.
    fn check(&mut self, drive: &Driver) {
        if drive.cluster.reached_heights().0.next() >= self.from && !std::mem::replace(&mut self.is_due, true)
        {
            moments::reach(Moment::RuleDue, None);
        }
        for &index in &self.members {
            if !self.has_executed(drive, index) {
                continue;
            }
            let (has_rule, from) = (self.updated.contains(&index), self.from);
            let applies = *self.applies.get_or_insert(has_rule);
            assert!(
                has_rule == applies,
                "D11: n{index} executed block {from} under other rules than the chain"
            );
            let node = drive.cluster.host(index).node().filter(|node| node.reader().tip().height >= from);
            if let Some(record) = node.and_then(|node| node.reader().settings()) {
                assert!(
                    self.is_in(&record) == applies,
                    "D11: the rules of committed block {from} have changed"
                );
            }
        }
    }

    fn pass(&mut self, drive: &mut Driver, ms: u64) {
        let until_ms = drive.now_ms() + ms;
        drive.wait("L1: time does not pass", ms + 1_000, |drive| {
            self.check(drive);
            drive.now_ms() >= until_ms
        });
    }

    /// Restarts a member with or without the rule.
    fn restart(&mut self, drive: &mut Driver, index: usize, has_rule: bool, down_ms: u64) {
        drive.crash(index, Left::All, down_ms, "its rules change");
        // A node refuses a file that changes an executed block, so the operator keeps the old one.
        if !self.has_executed(drive, index) {
            self.updated.retain(|other| *other != index);
            self.updated.extend(has_rule.then_some(index));
            self.files.set(Some(index), has_rule.then_some(self.from));
        }
        self.pass(drive, down_ms + 100);
    }
}

impl Driver {
    /// Runs a rollout if the app has drawn one for this history.
    pub(super) fn rollout_trial(&mut self, history: &History) {
        let Some(pools) = self.pools.clone() else { return };
        let (Some(files), Some(leader)) = (pools.rule_files(), self.cluster.leader()) else { return };
        // Older releases keep no record.
        if self.cluster.reader(leader).settings().is_none() {
            return;
        }
        let mut rng = SeededRng::new(history.seed ^ 0x0072_6f6c_6c6f_7574);
        let mut members = Vec::from_iter(self.cluster.up().filter(|it| !self.cluster.host(*it).is_witness()));
        let leader_rank = if rng.percent(70) { 100 } else { rng.below(100) };
        members.sort_by_cached_key(|index| if *index == leader { leader_rank } else { rng.below(100) });
        let from = Height(self.cluster.reached_heights().0.0 + 3 + rng.below(12 * members.len() as u64));
        // In half of the rollouts, the member that completes the majority returns around the rule's height.
        let slow = rng.percent(50).then(|| members[members.len() / 2]);
        let mut rollout =
            Rollout { files, members: members.clone(), updated: vec![], from, applies: None, is_due: false };
        // The full node has no record. It gets the chain's file in the end.
        self.cluster.crash_full(Keep::All);
        self.aim_at_rollout();
        // The first member may sleep through the rollout, and learn of it from a Raft snapshot.
        let sleeper = (members.len() > 2 && rng.percent(50)).then(|| members[0]);
        sleeper.inspect(|index| self.crash(*index, Left::All, SLEEP_MS, "away during a rollout"));
        let awake_ms = self.now_ms() + sleeper.map_or(0, |_| SLEEP_MS);
        for &index in members.iter().filter(|index| Some(**index) != sleeper) {
            let blocks_left = from.0.saturating_sub(self.cluster.reached_heights().0.0 + 3);
            let delay = if slow == Some(index) { blocks_left + rng.below(8) } else { 0 };
            rollout.restart(self, index, true, delay * history.shape.block_time_ms + rng.below(200));
            rollout.pass(self, 100 + rng.below(400));
        }
        rollout.pass(self, (awake_ms + 1).saturating_sub(self.now_ms()));
        let is_in_time = sleeper.is_none() && self.cluster.reached_heights().0.0 + MARGIN_BLOCKS <= from.0;
        let mut applies = false;
        self.wait("D11: the chain does not pass the height of a new rule", CATCH_UP_MS, |drive| {
            rollout.check(drive);
            let Some(leader) = drive.cluster.leader().and_then(|it| drive.cluster.host(it).node()) else {
                return false;
            };
            applies = leader.reader().settings().is_some_and(|record| rollout.is_in(&record));
            // The last voter with the old file can stop between the commit and the execution of the first block.
            let can_produce = |it: &usize| members.contains(it) && rollout.updated.contains(it) == applies;
            let blocks = if drive.voters_up().iter().any(can_produce) { MARGIN_BLOCKS } else { 0 };
            leader.tip().height.0 >= from.0 + blocks
        });
        if self.aims.is_on {
            moments::disarm();
            rollout.pass(self, LONGEST_BLOW_MS + 10);
        }
        assert!(applies || !is_in_time, "D11: a rule that all members had in time does not apply");
        for &index in &members {
            if rollout.updated.contains(&index) != applies {
                rollout.restart(self, index, applies, 0);
            }
        }
        files.set(None, applies.then_some(from));
        self.cluster.start_full();
        self.wait("D11: a member with the chain's rules does not recover", CATCH_UP_MS, |drive| {
            rollout.check(drive);
            let is_well =
                |index: &usize| rollout.has_executed(drive, *index) && drive.cluster.is_eligible(*index);
            drive.cluster.leader().is_some() && members.iter().all(is_well)
        });
    }
}
