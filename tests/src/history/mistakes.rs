//! Simulates an operator's mistake after the cluster has recovered from a history's faults. Each such
//! scenario is called a *trial*.
//!
//! Baton must refuse the mistake, and the chain must continue afterwards.

use std::time::Duration;

use baton_actors::consensus::raft::metrics::Peer;
use baton_messages::cluster::{ChangeError, ChangeMembers, MemberChange};
use baton_messages::types::LogIndex;
use baton_ports::signer::slot::Slots;
use baton_storage::memory::Keep;

use super::deeds::Action;
use super::draw::SeededRng;
use super::drive::Driver;
use super::recovery::CATCH_UP_MS;
use super::{History, Left, What, Who};
use crate::cluster::name;

/// Percentage of histories that run each kind of trial.
const PERCENT: u64 = 7;
/// Time after which a leader considers a member unreachable: two election timeouts and a margin.
const UNREACHABLE_MS: u64 = 400;
/// How long a node runs with a missing or outdated guard. This is long enough for the notary to run once, and
/// for the node to check its guard a second time.
const BAD_GUARD_MS: u64 = 2_000;
/// How long a node runs on an old copy of a store. This is long enough for an election and a guard check.
const OLD_STORE_MS: u64 = 1_000;
/// Time limit for a reply to a membership change, and for new blocks.
const REPLY_MS: u64 = 12_000;

impl Driver {
    /// Runs the trial that this seed has drawn, if any.
    pub(super) fn mistake_trial(&mut self, history: &History) {
        let Some(leader) = self.cluster.leader() else { return };
        match SeededRng::new(history.seed ^ 0x6d69_7374_616b_6573).below(100) / PERCENT {
            // Two machines that get a vote record need no `force`.
            0 if self.cluster.vote_store().is_none() => self.unsafe_membership_changes(leader),
            1 => self.missing_guard(leader),
            2 => self.old_guard(leader),
            3 => self.old_store(leader),
            4 => self.old_disk_is_noticed(leader),
            _ => {}
        }
    }

    /// Starts a follower on an old disk. The other followers must notice that by themselves, because they count its
    /// vote once the leader has died (A11).
    fn old_disk_is_noticed(&mut self, leader: usize) {
        let others = Vec::from_iter(self.voters_up().into_iter().filter(|index| *index != leader));
        let &[old, observer, ..] = &others[..] else { return };
        let copy = self.cluster.machine(old).disk.after_crash(Keep::All);
        for _ in 0..3 {
            self.blocks("L1: no block after a backup", REPLY_MS);
            self.wait("L1: a member stays behind", REPLY_MS, |drive| drive.is_caught_up());
        }
        if !self.cluster.can_spare(old) {
            return;
        }
        self.crash(old, Left::All, u64::MAX / 2, "stopped for a restore");
        self.cluster.write_off(old);
        self.cluster.replace_disk(old, copy);
        self.deed(&What::CutOneWay { from: Who::Node(leader), to: Who::Node(old), for_ms: OLD_STORE_MS });
        self.start(old);
        let label = Peer { member: name(old) };
        self.wait("A11: a follower does not notice an old disk", OLD_STORE_MS, |drive| {
            let metrics = drive.cluster.host(observer).metrics();
            metrics.is_some_and(|metrics| metrics.raft.reverted.get(&label).is_some())
        });
        self.run_action(Action::Reinstall(old));
        self.wait("L1: a reinstalled member does not return", CATCH_UP_MS, |drive| {
            !drive.operator.is_busy() && drive.is_caught_up()
        });
    }

    /// Stops one of three voters, and checks that the leader then refuses every membership change that would
    /// leave the cluster without a quorum (I12).
    fn unsafe_membership_changes(&mut self, leader: usize) {
        let others: Vec<usize> = self.voters_up().into_iter().filter(|index| *index != leader).collect();
        let voters = self.cluster.membership().map(|members| members.membership().voter_ids().count());
        let (&[down, live], Some(3)) = (&others[..], voters) else { return };
        self.crash(down, Left::All, u64::MAX / 2, "down during membership changes");
        self.pass(self.slowed(UNREACHABLE_MS));
        let changes = [
            (MemberChange::Remove(name(live)), true, None),
            (MemberChange::Demote(name(live)), true, None),
            (MemberChange::Remove(name(leader)), true, None),
            (MemberChange::Demote(name(leader)), true, None),
            (MemberChange::Replace { old: name(live), new: name(down) }, true, None),
            // These changes keep a quorum. They must still be refused, because shrinking to two voters
            // requires `force`.
            (MemberChange::Remove(name(down)), false, None),
            (MemberChange::Demote(name(down)), false, None),
            // This change is safe, but names the wrong config version.
            (MemberChange::Demote(name(down)), true, Some(LogIndex(u64::MAX))),
        ];
        for (change, force, version) in changes {
            let reply = self.change_members(leader, ChangeMembers { change: change.clone(), version, force });
            let is_refused = matches!(
                reply,
                Err(ChangeError::Refused(_)
                    | ChangeError::Version { .. }
                    | ChangeError::NotLeader(_)
                    | ChangeError::InProgress)
            );
            assert!(is_refused, "I12: while n{down} is down, {change:?} (force: {force}) ended in {reply:?}");
        }
        self.blocks("L3: no block after refused membership changes", REPLY_MS);
        self.start(down);
    }

    /// Checks that a member with a missing guard signs nothing and creates no new guard (P2).
    fn missing_guard(&mut self, leader: usize) {
        if let Some(slots) = self.run_with_guard(leader, &Slots::Missing) {
            assert!(slots == Slots::Missing, "P2: n{leader} created a new guard for a chain that has blocks");
        }
    }

    /// Demotes every voter except the leader. Returns whether the leader is now the only voter.
    fn shrink_to(&mut self, leader: usize) -> bool {
        // Give up if a member runs an older release. After the demotions, the leader activates a newer
        // command version, which that member cannot read.
        if self.command_versions.values().any(|version| *version < self.newer_version) {
            return false;
        }
        for other in self.voters_up().into_iter().filter(|index| *index != leader) {
            let change =
                ChangeMembers { change: MemberChange::Demote(name(other)), version: None, force: true };
            if self.change_members(leader, change).is_err() {
                return false;
            }
        }
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        self.cluster.reader(leader).is_sole_voter()
    }

    /// Starts a guest from an old copy of a sole voter's store and a copy of the current guard.
    ///
    /// The guest must not commit a block that differs from the cluster's chain (P1). The checks that run on
    /// every guest verify this.
    fn old_store(&mut self, leader: usize) {
        if !self.shrink_to(leader) || self.cluster.machine(leader).guard.slots() == Slots::Missing {
            return;
        }
        let old = self.cluster.machine(leader).disk.copy();
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        let guest = self.cluster.start_isolated_copy(leader, old);
        self.pass(OLD_STORE_MS);
        self.cluster.end_guest(guest);
    }

    /// Checks that a sole voter signs nothing with an old copy of its guard (P2). The node must refuse,
    /// because it cannot rule out that its store is an old copy too.
    fn old_guard(&mut self, leader: usize) {
        if !self.shrink_to(leader) {
            return;
        }
        let old = self.cluster.machine(leader).guard.slots();
        // Produce more blocks, so that the log contains a signature that is newer than the copied guard.
        // Several blocks are needed, because the two newest signatures may not be in the log yet.
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        if let Some(slots) = self.run_with_guard(leader, &old) {
            assert!(
                slots == old,
                "P2: n{leader} is the only voter, and continued with an old copy of its guard"
            );
        }
    }

    /// Overwrites a member's guard with `slots`, runs the member for a while, and then restores the original
    /// contents.
    ///
    /// Returns the guard's contents just before the restore. Does nothing and returns `None` if the member
    /// has no guard file.
    fn run_with_guard(&mut self, index: usize, slots: &Slots) -> Option<Slots> {
        let guard = self.cluster.machine(index).guard;
        if guard.slots() == Slots::Missing {
            return None;
        }
        self.crash(index, Left::All, u64::MAX / 2, "its guard is replaced");
        // Check the last signatures now, while the original guard is still in place.
        self.cluster.check_signatures(index);
        let own = guard.slots();
        guard.replace(slots.clone());
        self.start(index);
        self.pass(BAD_GUARD_MS);
        self.crash(index, Left::All, u64::MAX / 2, "its guard is put back");
        let after = guard.slots();
        guard.replace(own);
        self.start(index);
        self.blocks("L1: no block after the guard was put back", REPLY_MS);
        Some(after)
    }

    fn change_members(&mut self, at: usize, message: ChangeMembers) -> Result<LogIndex, ChangeError> {
        let reply = self.cluster.begin(at, move |node| async move {
            node.ports().cluster.change.send(message).timeout(Duration::from_secs(10)).await
        });
        self.wait("L1: a membership change is not answered", REPLY_MS, |_| reply.borrow().is_some());
        let reply = reply.take().expect("the wait has ended");
        reply.unwrap_or_else(|error| Err(ChangeError::Unconfirmed(error.to_string())))
    }
}
