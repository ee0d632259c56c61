//! Tests failover after a leader crashes or is partitioned in one or both directions.

use std::time::Duration;

use baton_storage::memory::Keep;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sim::{Cluster, HEARTBEAT, cluster_run, listed_seeds};

use super::{highest_tip, running_cluster};

/// Crashes the leader `kills` times, and returns the virtual time from each crash to the next commit.
fn gaps(seed: u64, kills: usize, keep: Keep) -> Vec<Duration> {
    cluster_run(seed, move |seed| {
        let mut cluster = Cluster::start(3, seed);
        cluster.reach_everywhere(3);
        let mut gaps = vec![];
        for kill in 0..kills {
            let leader = cluster.wait_for_leader();
            // Vary the time of the crash relative to heartbeats and blocks.
            cluster.pass(Duration::from_millis((seed * 7 + kill as u64 * 13) % 130));
            let before = highest_tip(&cluster);
            let since = cluster.elapsed();
            cluster.crash(leader, keep);
            cluster.reach(before.0 + 1);
            gaps.push(cluster.elapsed() - since);
            cluster.restart(leader);
            let height = highest_tip(&cluster);
            cluster.reach_everywhere(height.0 + 3);
        }
        cluster.check();
        gaps
    })
}

/// Returns the median and the 99th percentile of 300 failover times, in heartbeats.
fn bounds(what: &str, keep: Keep) -> (f64, f64) {
    let mut all: Vec<f64> = (0..10)
        .flat_map(|seed| gaps(seed, 30, keep))
        .map(|gap| gap.as_secs_f64() / HEARTBEAT.as_secs_f64())
        .collect();
    all.sort_by(f64::total_cmp);
    let at = |share: f64| all[((all.len() - 1) as f64 * share).round() as usize];
    println!(
        "{} leaders {what}, heartbeats to the next block: p50 {:.1}, p90 {:.1}, p99 {:.1}, max {:.1}",
        all.len(),
        at(0.5),
        at(0.9),
        at(0.99),
        at(1.0)
    );
    (at(0.5), at(0.99))
}

#[test]
fn a_killed_leader_is_replaced_without_a_time_out() {
    let (p50, p99) = bounds("killed", Keep::All);
    assert!(p50 <= 3.0 && p99 <= 6.0, "p50 {p50:.1}, p99 {p99:.1} heartbeats");
}

#[test]
fn a_leader_without_power_is_replaced_after_a_time_out() {
    let (p50, p99) = bounds("without power", Keep::None);
    assert!(p50 <= 11.0 && p99 <= 16.0, "p50 {p50:.1}, p99 {p99:.1} heartbeats");
}

/// Resets a live leader's connections to `count` members. Returns the terms before and after.
fn with_broken_lines(seed: u64, count: usize) -> (u64, u64) {
    cluster_run(seed, move |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let before = cluster.view(leader).leader.expect("it leads").term.0;
        for other in (0..3).filter(|index| *index != leader).take(count) {
            cluster.break_line(leader, other);
        }
        cluster.pass(HEARTBEAT * 20);
        let leader = cluster.wait_for_leader();
        let after = cluster.view(leader).leader.expect("it leads").term.0;
        cluster.come_to_rest();
        (before, after)
    })
}

#[test]
fn one_broken_line_deposes_no_leader() {
    for seed in 0..20 {
        let (before, after) = with_broken_lines(seed, 1);
        assert_eq!(before, after, "seed {seed}");
    }
}

#[test]
fn resetting_all_leader_connections_costs_at_most_two_terms() {
    for seed in 0..20 {
        let (before, after) = with_broken_lines(seed, 2);
        assert!(after <= before + 2, "seed {seed}: from term {before} to {after}");
    }
}

/// Combines three faults that can make followers misjudge whether the leader is alive. A live leader's
/// connections are reset, connections work in only one direction, and the leader restarts within the election
/// timeout.
#[test]
fn misleading_resets_never_fork_or_stop_the_chain() {
    listed_seeds("misleading_resets_never_fork_or_stop_the_chain", 12, |seed| {
        cluster_run(seed, |seed| {
            let (mut rng, count) = (StdRng::seed_from_u64(seed), if seed % 3 == 0 { 5 } else { 3 });
            let mut cluster = Cluster::start(count, seed);
            cluster.reach_everywhere(3);
            for round in 0..15 {
                let leader = cluster.wait_for_leader();
                cluster.submit(leader, &format!("r{round}=v"));
                for other in (0..count).filter(|other| *other != leader) {
                    match rng.random_range(0..5) {
                        0 => cluster.cut_one_way(leader, other),
                        1 => cluster.cut_one_way(other, leader),
                        _ => {}
                    }
                    cluster.break_line(leader, other);
                    cluster.pass(Duration::from_millis(rng.random_range(0..15)));
                }
                if rng.random() {
                    cluster.kill(leader);
                    cluster.pass(Duration::from_millis(rng.random_range(0..60)));
                    cluster.restart(leader);
                }
                cluster.pass(Duration::from_millis(rng.random_range(0..300)));
                cluster.heal();
                let highest = highest_tip(&cluster);
                cluster.reach_everywhere(highest.0 + 2);
            }
            cluster.come_to_rest();
        });
    });
}

#[test]
fn a_leader_in_the_minority_makes_no_block_and_comes_back() {
    cluster_run(3, |seed| {
        let mut cluster = running_cluster(seed);
        let old = cluster.wait_for_leader();
        cluster.partition(&[old]);
        cluster.pass(Duration::from_millis(200));
        let stuck = cluster.reader(old).tip().height;
        let others: Vec<usize> = (0..3).filter(|index| *index != old).collect();
        cluster.until("a leader among the majority", |cluster| {
            others.iter().any(|index| cluster.leader() == Some(*index))
        });
        cluster.reach(stuck.0 + 20);
        assert!(cluster.reader(old).tip().height <= stuck.next(), "P1: cut off, it made blocks");
        cluster.heal();
        cluster.come_to_rest();
    });
}

/// Hazard S9: the leader's heartbeats arrive, but all replies are lost. The followers start no election while
/// they receive heartbeats. So a leader without a quorum must stop sending them.
#[test]
fn a_leader_that_receives_no_replies_is_replaced() {
    cluster_run(4, |seed| {
        let mut cluster = running_cluster(seed);
        let old = cluster.wait_for_leader();
        for other in (0..3).filter(|index| *index != old) {
            cluster.cut_one_way(other, old);
        }
        let before = highest_tip(&cluster);
        let since = cluster.elapsed();
        cluster.reach(before.0 + 5);
        let took = cluster.elapsed() - since;
        assert_ne!(cluster.leader(), Some(old));
        assert!(took < Duration::from_secs(5), "it took {took:?}");
        cluster.heal();
        cluster.come_to_rest();
    });
}

/// A follower receives messages but cannot send any. Pre-vote keeps it from deposing the leader.
#[test]
fn a_node_that_is_not_heard_disturbs_nobody() {
    cluster_run(5, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let mute = (0..3).find(|index| *index != leader).expect("three");
        for other in (0..3).filter(|index| *index != mute) {
            cluster.cut_one_way(mute, other);
        }
        cluster.pass(Duration::from_secs(5));
        assert_eq!(cluster.leader(), Some(leader));
        cluster.heal();
        cluster.pass(Duration::from_secs(1));
        assert_eq!(cluster.leader(), Some(leader), "S7: who comes back does not depose the leader");
        cluster.come_to_rest();
    });
}

/// Hazard S6: every disk is slow. Blocks still commit, but slowly. Winning an election needs a sync on two
/// disks, and these syncs take longer than the configured election timeout. The cluster must elect a leader
/// anyway.
#[test]
fn slow_disks_do_not_leave_a_cluster_without_a_leader() {
    cluster_run(7, |seed| {
        let mut cluster = running_cluster(seed);
        (0..3).for_each(|index| cluster.slow_disk(index, Some(Duration::from_millis(130))));
        let leader = cluster.wait_for_leader();
        let before = cluster.heights()[leader];
        cluster.reach(before.0 + 5);
        cluster.kill(leader);
        let since = cluster.elapsed();
        let before = highest_tip(&cluster);
        cluster.reach(before.0 + 5);
        let took = cluster.elapsed() - since;
        assert!(took < Duration::from_secs(15), "it took {took:?}");
        (0..3).for_each(|index| cluster.slow_disk(index, None));
        cluster.restart(leader);
        cluster.come_to_rest();
    });
}

/// Hazard S6: every disk is slow, and clients keep all of them busy. No member would be a better leader, so
/// the chain must keep growing despite the slow disks.
#[test]
fn l3_disks_that_are_all_slow_under_load_do_not_stop_the_chain() {
    cluster_run(8, |seed| {
        let mut cluster = running_cluster(seed);
        (0..3).for_each(|index| cluster.slow_disk(index, Some(Duration::from_millis(600))));
        let before = highest_tip(&cluster).0;
        for round in 0..120 {
            if let Some(leader) = cluster.leader() {
                cluster.submit(leader, &format!("r{round}=v"));
            }
            cluster.pass(Duration::from_millis(500));
        }
        let made = highest_tip(&cluster).0 - before;
        assert!(made >= 10, "{made} blocks in a minute; {}", cluster.describe());
        (0..3).for_each(|index| cluster.slow_disk(index, None));
        cluster.come_to_rest();
    });
}

#[test]
fn a_flapping_link_does_not_stop_the_chain() {
    cluster_run(6, |seed| {
        let mut cluster = running_cluster(seed);
        for round in 0..40 {
            let away = round % 3;
            cluster.partition(&[away]);
            cluster.pass(HEARTBEAT * (1 + round as u32 % 12));
            cluster.heal();
            cluster.pass(HEARTBEAT * 6);
        }
        cluster.come_to_rest();
    });
}

#[test]
fn the_whole_cluster_loses_power_and_comes_back() {
    cluster_run(7, |seed| {
        let mut cluster = Cluster::start(3, seed);
        for round in 0..10_u64 {
            let height = highest_tip(&cluster);
            cluster.reach(height.0 + 4);
            let leader = cluster.wait_for_leader();
            cluster.submit(leader, &format!("r{round}=v"));
            cluster.pass(Duration::from_millis(17 * round));
            for index in 0..3 {
                cluster.crash(index, if round % 2 == 0 { Keep::None } else { Keep::Prefix(2) });
            }
            for index in 0..3 {
                cluster.restart((index + round as usize) % 3);
            }
        }
        cluster.come_to_rest();
    });
}

/// Clusters of several sizes start their nodes in varying order, with varying delays.
#[test]
fn fresh_nodes_in_any_order_produce_within_three_seconds() {
    for count in [3, 5, 7] {
        listed_seeds("fresh_nodes_in_any_order_produce_within_three_seconds", 6, |seed| {
            cluster_run(seed, move |seed| {
                let mut cluster = Cluster::of(count, seed, sim::ClusterPlan::default());
                let step = 1 + (seed as usize * 2) % (count - 1);
                let step = if count.is_multiple_of(step) { 1 } else { step };
                for position in 0..count {
                    cluster.restart((seed as usize + position * step) % count);
                    cluster.pass(Duration::from_millis(seed * 37 % 150));
                }
                let since = cluster.elapsed();
                cluster.reach(2);
                let took = cluster.elapsed() - since;
                assert!(took < Duration::from_secs(3), "{count} nodes, seed {seed}: {took:?}");
                cluster.come_to_rest();
            });
        });
    }
}
