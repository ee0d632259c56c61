//! A short history in which an intact member meets a majority that has forked.

use baton_storage::memory::Keep;

use crate::history::Broken;
use crate::history::faults::{self, Faults};
use crate::net::Firewall;
use crate::{DaCluster, DaState};

/// Checks that the intact member keeps its chain and that all members stop, although it can call no other member, and
/// the majority's log no longer has the entries that contradict its own.
#[must_use]
pub fn snapshot_over_a_fork() -> Option<Broken> {
    faults::run(1, Faults::default(), |seed, _| play(seed)).broken
}

fn play(seed: u64) {
    let mut sim = DaCluster::start(3, seed, true);
    let intact = sim.cluster.wait_for_leader();
    let stale = [(intact + 1) % 3, (intact + 2) % 3];
    let images = stale.map(|index| {
        let machine = sim.cluster.machine(index);
        (index, machine.twin(machine.disk.after_crash(Keep::All)))
    });
    sim.finalize();
    let end = sim.cut_power();
    for (index, image) in images {
        sim.set(index, DaState::Away, sim.head());
        sim.cluster.restore_image(index, image);
        sim.cluster.restart(index);
    }
    sim.pass(40);
    for index in stale {
        if sim.overrule_if_blind(index) {
            sim.pass(20);
        }
    }
    sim.pass(120);
    assert!(sim.tip().0 > end.0 + 80, "the majority has purged its log: {}", sim.cluster.describe());

    for index in stale {
        sim.cluster.close_port(intact, index, Firewall::Rejects);
    }
    sim.cluster.restart(intact);
    sim.pass(40);
    assert!(
        sim.cluster.reader(intact).tip().height <= end,
        "P13: the intact member has joined the other chain"
    );
    for index in 0..3 {
        assert!(!sim.cluster.node(index).alarms().is_empty(), "P13: n{index} continues beside another chain");
    }
}
