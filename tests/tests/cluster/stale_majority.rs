//! Both followers return from old images before the intact member does (P13, L1).

use baton_storage::memory::Keep;
use sim::{ClusterPlan, DaCluster, DaState, cluster_run};

/// Runs the members on old disks for ten seconds, then starts the intact one, and returns its index. With
/// `is_overruled`, an operator overrules their checks first.
fn return_from_images(sim: &mut DaCluster, da: DaState, is_overruled: bool) -> usize {
    let intact = sim.cluster.wait_for_leader();
    let images = [(intact + 1) % 3, (intact + 2) % 3].map(|index| {
        let machine = sim.cluster.machine(index);
        (index, machine.twin(machine.disk.after_crash(Keep::All)))
    });
    for _ in 0..4 {
        sim.finalize();
    }
    sim.cut_power();
    for (index, image) in images {
        sim.set(index, da, sim.head());
        sim.cluster.restore_image(index, image);
        sim.cluster.restart(index);
    }
    sim.pass(40);
    for index in [(intact + 1) % 3, (intact + 2) % 3] {
        if is_overruled && sim.overrule_if_blind(index) {
            sim.pass(20);
        }
    }
    sim.cluster.restart(intact);
    intact
}

#[test]
fn a_stale_witness_does_not_lock_out_the_intact_member() {
    for da in [DaState::Current, DaState::Away, DaState::Slow] {
        cluster_run(1, move |seed| {
            let plan = ClusterPlan { witness: Some(2), ..ClusterPlan::recommended() };
            let mut sim = DaCluster::start_with(3, seed, true, plan);
            return_from_images(&mut sim, da, false);
            sim.finalize();
        });
    }
}

#[test]
fn a_member_that_old_disks_have_outvoted_is_not_eligible() {
    cluster_run(1, |seed| {
        let mut sim = DaCluster::start(3, seed, true);
        sim.pause();
        let intact = return_from_images(&mut sim, DaState::Away, true);
        sim.pass(40);
        for _ in 0..10 {
            sim.pass(4);
            let view = sim.cluster.ask(intact, async |node| node.supervisor().await).unwrap();
            assert!(
                view.eligibility.reasons.iter().any(|reason| reason.to_string().contains("old disks")),
                "{view:?}"
            );
        }
    });
}

#[test]
fn old_disks_learn_from_each_other_of_a_member_that_has_gone() {
    cluster_run(1, |seed| {
        let mut sim = DaCluster::start(5, seed, true);
        let intact = sim.cluster.wait_for_leader();
        let stale = [1, 2, 3, 4].map(|offset| (intact + offset) % 5);
        let images = stale.map(|index| {
            let machine = sim.cluster.machine(index);
            (index, machine.twin(machine.disk.after_crash(Keep::All)))
        });
        for _ in 0..4 {
            sim.finalize();
        }
        sim.cut_power();
        for index in 0..5 {
            sim.set(index, DaState::Away, sim.head());
        }
        for (index, image) in images {
            sim.cluster.restore_image(index, image);
        }

        // Only the first old disk meets the intact member, and only the second meets the first.
        let mut informed = intact;
        sim.cluster.restart(informed);
        for index in &stale[..2] {
            sim.cluster.restart(*index);
            sim.pass(40);
            sim.cluster.crash(informed, Keep::All);
            informed = *index;
        }
        sim.cluster.restart(stale[2]);
        sim.cluster.restart(stale[3]);
        sim.pass(160);
        for index in &stale[1..] {
            let view = sim.cluster.ask(*index, async |node| node.supervisor().await).unwrap();
            let reasons = &view.eligibility.reasons;
            assert!(reasons.iter().any(|reason| reason.text.contains("a member has block")), "{view:?}");
        }

        sim.cluster.restart(intact);
        for index in 0..5 {
            sim.set(index, DaState::Current, sim.head());
        }
        sim.finalize();
    });
}

#[test]
#[cfg(feature = "mutations")]
fn a_member_that_cannot_call_gets_no_forked_snapshot() {
    assert_eq!(sim::mutants::forks::snapshot_over_a_fork(), None);
}
