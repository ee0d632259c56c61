//! Resumes the checks after a majority has returned to old disks.
//!
//! Raft promises nothing while such members disagree. Once they follow one leader, their log is the new baseline.

use std::rc::Rc;

use super::{Checks, NodeState};
use crate::cluster::host::Host;

impl Checks {
    /// Returns whether the checks apply to the running members.
    pub(super) fn resume_if_agreed(&mut self, hosts: &[Rc<Host>]) -> bool {
        let Some(agreeing) = &self.agreeing else { return true };
        let running: Vec<_> = hosts.iter().filter(|host| host.is_up()).collect();
        if running.iter().all(|host| agreeing.contains(&host.index())) {
            return !running.is_empty();
        }
        if running.len() * 2 <= hosts.len() || !Self::have_new_leader(&running) {
            return false;
        }
        self.forget_lost_history(hosts);
        self.agreeing = Some(running.iter().map(|host| host.index()).collect());
        true
    }

    /// Returns whether these members have applied the same entry, and one of them produces.
    fn have_new_leader(running: &[&Rc<Host>]) -> bool {
        let position = |host: &Host| Some((host.vote()?, host.node()?.reader().applied()?, host.tip().hash));
        let Some(first @ (vote, (_, term), _)) = position(running[0]) else { return false };
        let is_led = |host: &&Rc<Host>| host.metrics().is_some_and(|all| all.supervisor.producing.get() == 1);
        vote.leader_id.term == term.0
            && running.iter().any(is_led)
            && running.iter().all(|host| position(host) == Some(first))
    }

    /// Discards the observations that the restore has voided. The history itself judges what was signed twice.
    fn forget_lost_history(&mut self, hosts: &[Rc<Host>]) {
        let machine = hosts[0].machine();
        drop(machine.oracle.take_quorum_acks());
        let before = std::mem::take(self);
        self.notes = before.notes;
        self.verifies_inclusions = before.verifies_inclusions;
        self.may_roll_back = hosts.iter().map(|host| host.index()).collect();
        self.posted = machine.ledger.posted_since(0).len();
        self.checked_replies = machine.oracle.places_since(0).len();
        for host in hosts {
            let audited = host.with_machine(|machine| machine.audit.lines().len());
            self.tracked.insert(host.index(), NodeState { audited, ..NodeState::default() });
            self.commits(host);
        }
        // Blocks up to here were signed while the checks were off.
        self.signed.clone_from(&self.committed);
    }
}
