//! Switching forced inclusion on stops no blocks, however old the chain is.

use std::cell::Cell;
use std::rc::Rc;

use baton_messages::types::Height;
use baton_wiring::wiring::Wiring;
use sim::{ClusterPlan, DaCluster, DaState, Sources, cluster_run};

use super::da_calls::observe;

const EPOCH: u64 = 40;

/// Restarts one member after another. Returns the most DA blocks in a row without a block.
fn restart_all(sim: &mut DaCluster) -> usize {
    let gaps = (0..sim.cluster.len()).map(|index| {
        sim.cluster.kill(index);
        sim.cluster.restart(index);
        observe(sim, 40).1
    });
    gaps.max().unwrap_or_default()
}

fn switch_on(seed: u64, members: usize, was_on: bool) {
    let is_on = Rc::new(Cell::new(was_on));
    let switch = is_on.clone();
    let adjust = move |_, wiring: &mut Wiring| {
        if !is_on.get() {
            wiring.settings.inbox = None;
        }
    };
    let plan =
        ClusterPlan { forced_epoch: Some(EPOCH), adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    let mut sim = DaCluster::start_with(members, seed, true, plan);
    if switch.replace(false) {
        restart_all(&mut sim);
    }
    sim.make_blocks(4_000);
    sim.finalize();
    sim.pass(8);

    (0..members).for_each(|index| sim.set(index, DaState::Slow, sim.head()));
    switch.set(true);
    let gap = restart_all(&mut sim);
    let forced = sim.force("forced=1");
    let gap = gap.max(observe(&mut sim, EPOCH * 3).1);
    assert!(gap < 20, "no block for {gap} DA blocks");
    let reader = sim.cluster.reader(0);
    let blocks =
        (1..=reader.tip().height.0).filter_map(|height| reader.block(Height(height)).expect("readable"));
    assert_eq!(blocks.filter(|block| block.txs().contains(&forced)).count(), 1);

    let goal = reader.da_progress().included;
    sim.cluster.add_full(Sources { da: true, peers: false }, false);
    sim.cluster.start_full();
    sim.cluster.until("the full node", |cluster| cluster.full_is_level(goal));
    assert!(sim.cluster.full_node().expect("it runs").reader().left_out().is_none());
}

#[test]
fn an_old_chain_begins_to_force_without_a_pause() {
    for members in [1, 3] {
        cluster_run(1, move |seed| switch_on(seed, members, false));
    }
}

#[test]
fn a_chain_forces_again_without_a_pause() {
    for members in [1, 3] {
        cluster_run(2, move |seed| switch_on(seed, members, true));
    }
}
