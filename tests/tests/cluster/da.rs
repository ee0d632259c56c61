//! Tests leadership changes when members lose their connections to DA.

use std::time::Duration;

use baton_messages::types::Height;
use sim::{Cluster, ClusterPlan, cluster_run, listed_seeds};

use super::{highest_tip, running_cluster};

/// The time that a simulated leader tolerates a DA outage. After this time, it asks the other members whether
/// they can reach DA.
const LIMIT: Duration = Duration::from_secs(5);

/// Returns the highest included height known to any running member.
fn included(cluster: &Cluster) -> Height {
    cluster.up().map(|index| cluster.reader(index).da_progress().included).max().unwrap_or_default()
}

fn reach_on_da(cluster: &mut Cluster, height: Height) {
    cluster.until(&format!("{height} on DA"), |cluster| included(cluster) >= height);
}

/// Only the leader's DA node fails. The other members have their own DA nodes.
fn the_leader_alone_loses_da(seed: u64, plan: ClusterPlan) {
    let mut cluster = Cluster::start_with(3, seed, plan);
    cluster.reach_everywhere(5);
    reach_on_da(&mut cluster, Height(5));
    let cut = cluster.wait_for_leader();
    cluster.cut_da(cut, true);
    let since = cluster.elapsed();
    cluster.until("another leader", |cluster| cluster.leader().is_some_and(|leader| leader != cut));
    let took = cluster.elapsed() - since;
    assert!(took >= LIMIT, "S6: DA comes back mostly, and it took {took:?}");
    assert!(took < LIMIT * 2, "L3: it took {took:?}");
    let tip = highest_tip(&cluster);
    reach_on_da(&mut cluster, Height(tip.0 + 10));
    // The old leader is healthy apart from its DA connection. Leadership must not return to it.
    let leader = cluster.wait_for_leader();
    cluster.pass(LIMIT * 4);
    assert_eq!(cluster.leader(), Some(leader));
    // A member without DA access can still be elected. It must then pass leadership on to a member that
    // reaches DA.
    cluster.elect(cut);
    let tip = highest_tip(&cluster);
    reach_on_da(&mut cluster, Height(tip.0 + 100));
    assert_ne!(cluster.leader(), Some(cut));
    cluster.cut_da(cut, false);
    cluster.come_to_rest();
}

#[test]
fn a_leader_that_alone_loses_da_access_is_replaced() {
    listed_seeds("a_leader_that_alone_loses_da_access_is_replaced", 3, |seed| {
        cluster_run(seed, |seed| the_leader_alone_loses_da(seed, ClusterPlan::default()));
    });
}

/// With forced inclusion, a leader without DA cannot read the forced transactions, so it stops producing
/// blocks.
#[test]
fn a_leader_that_alone_cannot_read_what_is_forced_is_succeeded() {
    listed_seeds("a_leader_that_alone_cannot_read_what_is_forced_is_succeeded", 2, |seed| {
        cluster_run(seed, |seed| {
            let plan = ClusterPlan { forced_epoch: Some(4), ..ClusterPlan::default() };
            the_leader_alone_loses_da(seed, plan);
        });
    });
}

/// No member reaches DA. Production stops once too many blocks are waiting for DA. No other member can do
/// better, so the leader must keep its leadership.
#[test]
fn an_outage_that_all_share_moves_no_leadership() {
    listed_seeds("an_outage_that_all_share_moves_no_leadership", 4, |seed| {
        cluster_run(seed, |seed| {
            let mut cluster = running_cluster(seed);
            let leader = cluster.wait_for_leader();
            let term = cluster.reader(leader).tip().term;
            if seed % 2 == 0 {
                cluster.machine(0).ledger.set_away(true);
            } else {
                // The members' DA nodes fail one after another.
                for index in 0..3 {
                    cluster.cut_da(index, true);
                    cluster.pass(Duration::from_secs(1));
                }
            }
            cluster.pass(LIMIT * 6);
            assert_eq!(cluster.leader(), Some(leader), "S5");
            let view = cluster.ask(leader, |node| async move { node.supervisor().await }).expect("up");
            let reader = cluster.reader(leader);
            let backlog = reader.tip().height.0 - reader.da_progress().included.0;
            assert!(
                view.pause.is_some_and(|reason| reason.starts_with(&format!("{backlog} blocks "))),
                "the backlog is full"
            );
            assert!(view.eligibility.reasons.is_empty(), "it can still be handed over, and is ready");
            assert!(cluster.metrics(leader).supervisor.da_questions.get() > 10, "it goes on looking");
            cluster.machine(0).ledger.heal();
            for index in 0..3 {
                cluster.cut_da(index, false);
            }
            let tip = cluster.reader(leader).tip();
            reach_on_da(&mut cluster, Height(tip.height.0 + 20));
            assert_eq!((cluster.leader(), cluster.reader(leader).tip().term), (Some(leader), term), "S5");
            cluster.come_to_rest();
        });
    });
}

#[test]
fn a_leader_whose_da_comes_and_goes_keeps_leadership() {
    listed_seeds("a_leader_whose_da_comes_and_goes_keeps_leadership", 3, |seed| {
        cluster_run(seed, |seed| {
            let mut cluster = running_cluster(seed);
            let leader = cluster.wait_for_leader();
            for _ in 0..10 {
                cluster.cut_da(leader, true);
                cluster.pass(LIMIT - Duration::from_millis(600));
                cluster.cut_da(leader, false);
                cluster.pass(Duration::from_secs(2));
            }
            assert_eq!(cluster.leader(), Some(leader), "S6");
            cluster.come_to_rest();
        });
    });
}

#[test]
fn the_lead_moves_only_to_a_member_with_funds() {
    for poor in 1..=3 {
        cluster_run(1, move |seed| {
            let mut cluster = running_cluster(seed);
            let (ledger, mut leaders) = (cluster.machine(0).ledger, vec![cluster.wait_for_leader()]);
            ledger.set_poor((0..poor).map(|offset| cluster.machine((leaders[0] + offset) % 3).storage));
            let goal = highest_tip(&cluster).next();
            for _ in 0..300 {
                ledger.make_block();
                cluster.pass(LIMIT / 25);
                leaders.extend(cluster.leader());
            }
            leaders.dedup();
            assert_eq!(leaders.len(), if poor < 3 { 2 } else { 1 }, "{poor} without funds: {leaders:?}");
            assert_eq!(included(&cluster) > goal, poor < 3);
        });
    }
}
