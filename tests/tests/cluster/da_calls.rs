//! Blocks and finality continue beside a DA node that fails one kind of call.

use sim::DaState::{Current, Fails, Hangs, LacksBlock, Peerless};
use sim::{ClusterPlan, DaCall, DaCluster, cluster_run};

/// An epoch of 20 s. Half of it exceeds the DA limit, as with the values that `init` writes.
const EPOCH: u64 = 80;

/// Starts three members, of which the first leads.
fn started(seed: u64, forced_epoch: Option<u64>) -> DaCluster {
    let mut sim =
        DaCluster::start_with(3, seed, true, ClusterPlan { forced_epoch, ..ClusterPlan::default() });
    sim.cluster.elect(0);
    sim.finalize();
    sim
}

/// Advances time by DA blocks. Returns the sequence of leaders, and the most DA blocks in a row without a block.
pub(super) fn observe(sim: &mut DaCluster, blocks: u64) -> (Vec<usize>, usize) {
    let mut leaders = Vec::from_iter(sim.cluster.leader());
    let mut tips = vec![];
    for _ in 0..blocks {
        sim.pass(1);
        leaders.extend(sim.cluster.leader());
        tips.push(sim.tip());
    }
    leaders.dedup();
    (leaders, tips.chunk_by(PartialEq::eq).map(<[_]>::len).max().unwrap_or_default())
}

fn reasons(sim: &mut DaCluster, index: usize) -> String {
    let view = sim.cluster.ask(index, async |node| node.supervisor().await).expect("it runs");
    baton_messages::reason::describe(&view.eligibility.reasons)
}

#[test]
fn no_failing_call_of_one_da_node_stops_the_chain() {
    for call in DaCall::ALL {
        cluster_run(1, move |seed| {
            let mut sim = started(seed, Some(EPOCH));
            sim.set(0, Fails(call), sim.head());
            let (leaders, gap) = observe(&mut sim, EPOCH * 2);
            let is_needed = matches!(call, DaCall::Submit | DaCall::GetAll | DaCall::Head);
            assert_eq!(leaders.len(), if is_needed { 2 } else { 1 }, "{call:?}: {leaders:?}");
            assert!(gap < 20, "{call:?}: no block for {gap} DA blocks");
            assert_eq!(reasons(&mut sim, 0).is_empty(), !is_needed, "{call:?}");
            sim.finalize();
        });
    }
}

#[test]
fn a_successor_that_reads_no_blobs_hands_over_again() {
    cluster_run(2, |seed| {
        let mut sim = started(seed, None);
        // The submission in the mempool gives the successor something to search for.
        sim.cluster.pass(std::time::Duration::from_millis(500));
        sim.set(1, Peerless, sim.head());
        sim.cluster.elect(1);
        sim.finalize();
        assert_ne!(sim.cluster.leader(), Some(1));
        assert!(reasons(&mut sim, 1).contains("context deadline"));
        sim.set(1, Current, sim.head());
        sim.pass(12);
        assert_eq!(reasons(&mut sim, 1), "");
    });
}

#[test]
fn a_leader_that_lacks_one_forced_block_hands_over() {
    for state in [LacksBlock, Hangs] {
        cluster_run(3, move |seed| {
            let mut sim = started(seed, Some(20));
            sim.set(0, state, sim.head());
            assert_eq!(observe(&mut sim, 100).0.len(), 2, "{state:?}");
            sim.finalize();
        });
    }
}

#[test]
fn the_lead_goes_to_the_only_member_that_reads_blobs() {
    for reader in [1, 2] {
        cluster_run(4, move |seed| {
            let mut sim = started(seed, Some(20));
            sim.set(0, Peerless, sim.head());
            sim.set(3 - reader, Peerless, sim.head());
            assert_eq!(observe(&mut sim, 100).0, [0, reader]);
            assert!(reasons(&mut sim, 3 - reader).starts_with("da_node: "), "P14");
            sim.finalize();
        });
    }
}

#[test]
fn the_leader_stays_if_no_da_node_reads_blobs() {
    cluster_run(5, |seed| {
        let mut sim = started(seed, Some(20));
        (0..3).for_each(|index| sim.set(index, Peerless, sim.head()));
        assert_eq!(observe(&mut sim, 160).0, [0]);
        for index in 0..3 {
            assert!(reasons(&mut sim, index).starts_with("da_read: "));
        }
        (0..3).for_each(|index| sim.set(index, Current, sim.head()));
        assert_eq!(observe(&mut sim, 40).0, [0], "the end of the outage moves nothing");
        sim.finalize();
    });
}
