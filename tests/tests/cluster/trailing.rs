//! Tests that queue entries reach only a quorum at once, and that neither clients nor a failover wait for the others.

use std::time::Duration;

use baton_messages::types::MemberId;
use sim::{Cluster, ClusterPlan, Weather, cluster_run};
use tokio::time::Instant;

const MS: Duration = Duration::from_millis(1);

/// Starts a cluster with rare blocks, just after one. Also returns its leader, and the followers in their succession.
fn start(voters: usize, seed: u64) -> (Cluster, usize, Vec<usize>) {
    let weather = Weather { min_ms: 1, max_ms: 1, ..Weather::default() };
    let plan = ClusterPlan { block_time: MS * 1_000, weather, ..ClusterPlan::default() };
    let mut cluster = Cluster::start_with(voters, seed, plan);
    cluster.reach_everywhere(4);
    cluster.pass(MS * 100);
    let leader = cluster.wait_for_leader();
    let mut followers: Vec<usize> = (0..voters).filter(|index| *index != leader).collect();
    followers.sort_by_key(|index| MemberId::of(cluster.machine(*index).storage));
    (cluster, leader, followers)
}

/// Submits `count` transactions one after another, and returns the time of each.
fn submit(cluster: &mut Cluster, member: usize, name: &'static str, count: usize) -> Vec<Duration> {
    let times = cluster.ask(member, move |node| async move {
        let mut times = Vec::new();
        for number in 0..count {
            let began = Instant::now();
            node.submit(&format!("{name}{number}=1")).await.expect("it is accepted");
            times.push(began.elapsed());
        }
        times
    });
    times.expect("the member runs")
}

#[test]
fn a_trailing_member_syncs_once_for_several_queue_entries() {
    for voters in [3, 5, 7] {
        cluster_run(1, move |seed| {
            let (mut cluster, leader, followers) = start(voters, seed);
            let syncs = |cluster: &Cluster| -> Vec<_> {
                followers.iter().map(|index| cluster.machine(*index).disk.syncs()).collect()
            };
            let before = syncs(&cluster);
            submit(&mut cluster, leader, "a", 40);
            for (rank, (after, before)) in syncs(&cluster).into_iter().zip(before).enumerate() {
                let expected = if rank < voters / 2 { 40..50 } else { 1..10 };
                assert!(expected.contains(&(after - before)), "successor {rank}: {} syncs", after - before);
            }
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_silent_successor_delays_one_round() {
    for voters in [3, 5, 7] {
        cluster_run(1, move |seed| {
            let (mut cluster, leader, followers) = start(voters, seed);
            let usual = submit(&mut cluster, leader, "a", 10).into_iter().max().expect("there are ten");
            cluster.freeze(followers[0], true);
            let times = submit(&mut cluster, leader, "b", 40);
            assert!(times[0] <= usual * 6, "{times:?} instead of {usual:?}");
            assert!(times[1..].iter().all(|time| *time <= usual * 2), "{times:?} instead of {usual:?}");
            cluster.freeze(followers[0], false);
            cluster.come_to_rest();
        });
    }
}

#[test]
fn the_first_successor_takes_over_at_once_although_others_trail() {
    for voters in [3, 5, 7] {
        cluster_run(1, move |seed| {
            let (mut cluster, leader, followers) = start(voters, seed);
            submit(&mut cluster, leader, "a", 3);
            let end = |index: usize| cluster.reader(index).last_log();
            assert!(end(followers[voters - 2]) < end(leader), "the last successor trails");
            let began = cluster.elapsed();
            cluster.kill(leader);
            assert_eq!(cluster.wait_for_leader(), followers[0]);
            let took = cluster.elapsed() - began;
            assert!(took < MS * 15, "{took:?}");
            cluster.come_to_rest();
        });
    }
}
