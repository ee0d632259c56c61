//! Trials in which an operator makes a mistake. Baton must refuse it, and the chain must continue afterwards.

use std::time::Duration;

use baton_actors::signer::slot::Slots;
use baton_messages::cluster::{ChangeError, ChangeMembers, MemberChange};
use baton_messages::types::LogIndex;

use super::draw::Chance;
use super::drive::Drive;
use super::{History, Left};
use crate::cluster::name;

/// Percentage of histories with each trial.
const PERCENT: u64 = 7;
/// Time after which a leader considers a silent member unreachable: two election timeouts, and a margin.
const UNREACHABLE_MS: u64 = 400;
/// Time for which a node runs with a bad guard. It covers one round of the notary and one repeated guard check.
const BAD_GUARD_MS: u64 = 2_000;
/// Time limit for a reply to a membership change, and for new blocks.
const REPLY_MS: u64 = 12_000;

impl Drive {
    /// Runs the trial that this seed has drawn, if any.
    pub(super) fn mistake_trial(&mut self, history: &History) {
        let Some(leader) = self.cluster.leader() else { return };
        match Chance::new(history.seed ^ 0x6d69_7374_616b_6573).below(100) / PERCENT {
            0 => self.unsafe_membership_changes(leader),
            1 => self.missing_guard(leader),
            2 => self.old_guard(leader),
            _ => {}
        }
    }

    /// I12: with one of three voters down, every change that needs the two others is refused.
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
            // Two voters need `force`.
            (MemberChange::Remove(name(down)), false, None),
            (MemberChange::Demote(name(down)), false, None),
            // A safe change, but based on another version of the membership.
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

    /// P2: a member whose guard is missing signs nothing and creates no new guard.
    fn missing_guard(&mut self, leader: usize) {
        if let Some(slots) = self.run_with_guard(leader, &Slots::Missing) {
            assert!(slots == Slots::Missing, "P2: n{leader} created a new guard for a chain that has blocks");
        }
    }

    /// P2: a sole voter signs nothing with an old copy of its guard, because its store may be an old copy too.
    fn old_guard(&mut self, leader: usize) {
        for other in self.voters_up().into_iter().filter(|index| *index != leader) {
            let change =
                ChangeMembers { change: MemberChange::Demote(name(other)), version: None, force: true };
            if self.change_members(leader, change).is_err() {
                return;
            }
        }
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        if !self.cluster.reader(leader).is_sole_voter() {
            return;
        }
        let old = self.cluster.machine(leader).guard.slots();
        // Two signatures can be outside the log. The copy must be older than those.
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        self.blocks("L1: no block by a sole voter", REPLY_MS);
        if let Some(slots) = self.run_with_guard(leader, &old) {
            assert!(
                slots == old,
                "P2: n{leader} is the only voter, and continued with an old copy of its guard"
            );
        }
    }

    /// Restarts a member with another guard for a while, then with its own again. Returns the final content of the other
    /// guard, or `None` if the member does not use the machine's guard.
    fn run_with_guard(&mut self, index: usize, slots: &Slots) -> Option<Slots> {
        let guard = self.cluster.machine(index).guard;
        if guard.slots() == Slots::Missing {
            return None;
        }
        self.crash(index, Left::All, u64::MAX / 2, "its guard is replaced");
        // The last signatures of the ended boot are checked against its own guard.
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
