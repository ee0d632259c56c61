//! Counts the messages of a cluster without work.

use std::rc::Rc;

use baton_wiring::wiring::Wiring;
use sim::{Cluster, ClusterPlan, HEARTBEAT, cluster_run};

const BEATS: u32 = 100;

/// Starts a lazy chain, and waits until its log has stopped growing.
fn idle_cluster(members: usize, seed: u64, plan: ClusterPlan) -> Cluster {
    let adjust = |_: usize, wiring: &mut Wiring| wiring.settings.executor.lazy = true;
    let mut cluster =
        Cluster::start_with(members, seed, ClusterPlan { adjust: Some(Rc::new(adjust)), ..plan });
    cluster.wait_for_leader();
    cluster.pass(HEARTBEAT * BEATS);
    cluster
}

/// Returns the greatest age of a status report that a member holds during twenty heartbeat intervals, in ms.
fn oldest_report(cluster: &mut Cluster, index: usize) -> u128 {
    let mut oldest = 0;
    for _ in 0..200 {
        cluster.pass(HEARTBEAT / 10);
        for member in cluster.view(index).members {
            oldest = oldest.max(u128::from(member.told_ms_ago.expect("every member reports")));
        }
    }
    oldest
}

#[test]
fn idle_members_report_every_second_heartbeat() {
    for members in [3, 5] {
        cluster_run(1, move |seed| {
            let mut cluster = idle_cluster(members, seed, ClusterPlan::default());
            let before = cluster.net().calls()["urgent"];
            cluster.pass(HEARTBEAT * BEATS);
            let calls = cluster.net().calls()["urgent"] - before;
            let heartbeats = (members as u64 - 1) * u64::from(BEATS);
            let reports = members as u64 * heartbeats / 2;
            assert!(calls <= (heartbeats + reports) * 11 / 10, "{calls} calls among {members} members");
            assert!(oldest_report(&mut cluster, 0) <= HEARTBEAT.as_millis() * 5 / 2);
        });
    }
}
