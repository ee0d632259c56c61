//! The trial of a wrong root: one engine of a recovered cluster computes a wrong state (P17).
//!
//! It follows the other trials, so it changes nothing else about a seed. Histories of the kind `roots` combine this fault
//! with others.

use baton_messages::reason::Kind;

use super::drive::Driver;
use super::faults::variant_name;
use super::recovery::CATCH_UP_MS;
use super::swarm::Swarm;
use super::{History, Left, Who};
use crate::RootFault;

/// The faults of the trial, and their victims.
const CASES: [(RootFault, Who); 5] = [
    (RootFault::Once, Who::Leader),
    (RootFault::Once, Who::Follower(0)),
    (RootFault::Lasting, Who::Leader),
    (RootFault::Lasting, Who::Follower(0)),
    (RootFault::WhileBuilding, Who::Leader),
];
/// Time for which the trial waits for a healthy cluster, and then for a block that the fault can strike.
const PATIENCE_MS: u64 = 2_000;
/// Time limit for new blocks.
const CONTINUED_MS: u64 = 5_000;

impl Driver {
    pub(super) fn wrong_root_trial(&mut self, history: &History) {
        let swarm = Swarm::of(history.seed).filter(|swarm| swarm.enables("trial of a wrong root"));
        let Some((fault, who)) = swarm.and_then(|swarm| swarm.pick("wrong root", &CASES)) else { return };
        let engines = |drive: &Self| -> Vec<usize> {
            drive.voters_up().into_iter().filter(|index| !drive.cluster.host(*index).is_witness()).collect()
        };
        // A leader without a second working engine continues unchecked, and a lasting tie needs an operator.
        let needed = if fault == RootFault::Lasting { 3 } else { 2 };
        let goal = self.cluster.reached_heights().0.next().next();
        let is_ready = |drive: &Self| {
            let works = |index: &usize| {
                drive.cluster.is_eligible(*index) && drive.cluster.host(*index).executions().reached() >= goal
            };
            engines(drive).len() >= needed && engines(drive).iter().all(works)
        };
        if self.is_adjusted || !self.holds_soon(is_ready) {
            return;
        }
        let Some(victim) = self.who(who).filter(|index| engines(self).contains(index)) else { return };
        let script = self.cluster.script(victim);
        script.miscalculate(Some((fault, self.cluster.reached_heights().0.next())));
        if !self.holds_soon(|_| script.wrong_executions() > 0) {
            return script.miscalculate(None);
        }
        self.coverage.injected(&format!("wrong root {}", variant_name(&fault)));
        self.blocks("P17: no block after a wrong root", CONTINUED_MS);
        if fault == RootFault::Lasting {
            self.wait("P17: a wrong member is not named", CONTINUED_MS, |drive| {
                drive.cluster.host(victim).has_reason(Kind::WrongRoot)
            });
            self.crash(victim, Left::All, 100, "stopped for the repair of its engine");
        }
        script.miscalculate(None);
        let goal = self.cluster.reached_heights().0.next();
        self.wait("P17: a wrong member does not repair itself", CATCH_UP_MS, |drive| {
            let host = drive.cluster.host(victim);
            host.is_up() && host.executions().reached() >= goal && !host.has_reason(Kind::WrongRoot)
        });
    }

    fn holds_soon(&mut self, holds: impl Fn(&Self) -> bool) -> bool {
        let until = self.now_ms() + PATIENCE_MS;
        self.wait("L1: time does not pass", 2 * PATIENCE_MS, |drive| holds(drive) || drive.now_ms() >= until);
        holds(self)
    }
}
