//! Tests recovery from the permanent loss of a majority at an arbitrary time (ADR 20).

use std::time::Duration;

use baton_actors::signing::signer::audit::Event;
use baton_storage::memory::Keep;
use futures::executor::block_on;
use sim::{Cluster, ClusterPlan, cluster_run};
use uuid::Uuid;

/// Destroys two of three members, and recovers the cluster from the survivor. If the survivor lacks a block
/// that was already signed, this function skips the recovery and returns `false`.
fn recovered(seed: u64) -> bool {
    let plan = ClusterPlan { snapshot_after: 20, keep_entries: 5, ..ClusterPlan::default() };
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.reach_everywhere(3 + seed % 40);
    let left = usize::try_from(seed % 3).expect("small");
    for number in 0..10 {
        cluster.submit(left, &format!("k{number}={seed}"));
    }
    // In some runs, the survivor has been partitioned for a while.
    if seed.is_multiple_of(4) {
        cluster.partition(&[left]);
        cluster.pass(Duration::from_secs(2));
    }
    // The nodes crash shortly after one another, at varying stages of a block.
    for (number, lost) in [(left + 1) % 3, (left + 2) % 3, left].into_iter().enumerate() {
        cluster.pass(Duration::from_micros(seed * 7_919 * (number as u64 + 1) % 120_000));
        cluster.crash(lost, Keep::None);
    }
    let signed = (0..3).flat_map(|index| cluster.machine(index).audit.lines());
    let signed = signed.filter_map(|line| match line.event {
        Event::Signed { height, hash, .. } => Some((height, hash)),
        _ => None,
    });
    let newest = signed.max().expect("blocks were made");
    let store = cluster.machine(left).open();
    let last = store.rest().expect("a member of three").last;
    if last != newest && last.0 <= newest.0 {
        return false;
    }
    block_on(store.go_on_alone(Uuid::from_u128(seed.into()))).expect("the disk is well");
    drop(store);
    cluster.restart(left);
    cluster.reach(last.0.0 + 5);
    cluster.empty_queues();
    cluster.check();
    true
}

#[test]
fn p1_the_survivor_of_a_lost_quorum_never_signs_a_height_twice() {
    let recoveries = (0..40).filter(|seed| cluster_run(*seed, recovered)).count();
    assert!((20..40).contains(&recoveries), "{recoveries} of 40 members had every signed block");
}
