//! Tests hints. A hint is the block that the leader's engine has built. Followers verify the hint instead of
//! building the block again.

use std::rc::Rc;
use std::time::Duration;

use sim::{Cluster, ClusterPlan, cluster_run};

use super::highest_tip;

/// Starts a cluster in which a member uses hints only if `shares` returns `true` for its index. The other
/// members take and send no hints.
fn start(seed: u64, shares: impl Fn(usize) -> bool + 'static) -> Cluster {
    let adjust = move |index: usize, wiring: &mut baton_wiring::wiring::Wiring| {
        wiring.settings.engine.hints = shares(index);
    };
    let plan = ClusterPlan { observed: true, adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    Cluster::start_with(3, seed, plan)
}

/// Counts the blocks that a member has executed as a follower since its start. Returns the number verified
/// from a hint, and the number built without a hint.
fn counted(cluster: &Cluster, index: usize) -> (u64, u64) {
    let engine = &cluster.metrics(index).engine;
    (engine.hints_used.get(), engine.hints_missing.get())
}

#[test]
fn followers_verify_hints_instead_of_rebuilding_blocks() {
    for seed in 0..2 {
        cluster_run(seed, |seed| {
            let mut cluster = start(seed, |_| true);
            cluster.reach_everywhere(5);
            let leader = cluster.wait_for_leader();
            let before: Vec<_> = (0..3).map(|index| counted(&cluster, index)).collect();
            cluster.reach_everywhere(105);
            assert_eq!(cluster.leader(), Some(leader), "nothing happens to it");
            for (index, (used, missing)) in
                before.into_iter().enumerate().filter(|(index, _)| *index != leader)
            {
                let now = counted(&cluster, index);
                assert_eq!(now.1, missing, "no hint is late");
                assert!(now.0 >= used + 95, "{} of 100 blocks were verified", now.0 - used);
            }
            cluster.check();
        });
    }
}

#[test]
fn leaders_die_with_their_hints_and_the_chain_continues() {
    for seed in 0..3 {
        cluster_run(seed, |seed| {
            let mut cluster = start(seed, |_| true);
            cluster.reach_everywhere(5);
            for kill in 0..10 {
                let leader = cluster.wait_for_leader();
                cluster.pass(Duration::from_millis((seed * 7 + kill * 13) % 130));
                cluster.kill(leader);
                let height = highest_tip(&cluster);
                let since = cluster.elapsed();
                cluster.reach(height.0 + 3);
                let took = cluster.elapsed() - since;
                assert!(took < Duration::from_secs(3), "the next blocks took {took:?}");
                cluster.restart(leader);
                cluster.reach_everywhere(height.0 + 6);
            }
            cluster.come_to_rest();
        });
    }
}

#[test]
fn members_without_hint_support_can_follow_and_lead() {
    cluster_run(7, |seed| {
        let mut cluster = start(seed, |index| index == 0);
        cluster.reach_everywhere(5);
        for leader in [0, 1] {
            cluster.elect(leader);
            let height = highest_tip(&cluster);
            cluster.reach_everywhere(height.0 + 20);
        }
        assert_eq!(counted(&cluster, 0).0, 0, "its leader sent no hints");
        cluster.come_to_rest();
    });
}
