//! Tests block times while clocks are hours off (hazard A19).

use std::time::Duration;

use baton_messages::types::Timestamp;
use sim::{Cluster, cluster_run};

const HOUR_MS: i64 = 3_600_000;

/// Returns the time of the DA head, given the milliseconds since the start.
type DaTime = fn(i64) -> Option<i64>;

const NO_TIME: DaTime = |_| None;
const RIGHT_TIME: DaTime = Some;

fn with_members(count: usize, test: impl FnOnce(&mut Cluster) + Send + 'static) {
    cluster_run(1, move |seed| {
        let mut cluster = Cluster::start(count, seed);
        cluster.reach_everywhere(5);
        test(&mut cluster);
    });
}

fn elapsed_ms(cluster: &Cluster) -> i64 {
    cluster.elapsed().as_millis().try_into().expect("a short run")
}

fn time(cluster: &Cluster, ms: i64) -> Timestamp {
    Timestamp(cluster.machine(0).genesis.start_time.0.saturating_add_signed(ms * 1_000_000))
}

fn pass(cluster: &mut Cluster, seconds: u64, da: DaTime) {
    for _ in 0..seconds * 2 {
        if let Some(ms) = da(elapsed_ms(cluster)) {
            cluster.machine(0).ledger.make_block_at(time(cluster, ms));
        }
        cluster.pass(Duration::from_millis(500));
    }
}

fn restart_all(cluster: &mut Cluster, jump_hours: i64) {
    for index in 0..cluster.len() {
        cluster.kill(index);
        cluster.jump_clock(index, jump_hours * HOUR_MS);
        cluster.restart(index);
    }
}

#[track_caller]
fn expect_ahead(cluster: &Cluster, hours: i64) {
    let (tip, expected) =
        (cluster.reader(0).tip().time, time(cluster, elapsed_ms(cluster) + hours * HOUR_MS));
    assert!(tip.distance(expected) < Duration::from_secs(2), "the tip has {tip} instead of {expected}");
}

/// Evaluates the expression of `BatonClockIsOff`.
fn alerts(cluster: &Cluster, index: usize) -> bool {
    let metrics = &cluster.metrics(index).timekeeper;
    metrics.chain_offset.get().abs() > 2.5 || metrics.held_back.get() > 0.0
}

#[test]
fn a_wrong_clock_at_boot_stays_out_of_the_chain() {
    for (count, hours) in [(1, 8), (3, 8), (1, -8)] {
        with_members(count, move |cluster| {
            restart_all(cluster, hours);
            pass(cluster, 8, RIGHT_TIME);
            expect_ahead(cluster, 0);
            // The correction outlasts the DA layer.
            pass(cluster, 8, NO_TIME);
            expect_ahead(cluster, 0);
            assert!(alerts(cluster, 0));
            restart_all(cluster, -hours);
            pass(cluster, 5, RIGHT_TIME);
            expect_ahead(cluster, 0);
            assert!(!alerts(cluster, 0));
        });
    }
}

#[test]
fn a_leader_whose_clock_is_the_outlier_hands_over() {
    for hours in [-8, 8] {
        with_members(3, move |cluster| {
            let leader = cluster.wait_for_leader();
            cluster.jump_clock(leader, hours * HOUR_MS);
            pass(cluster, 13, NO_TIME);
            expect_ahead(cluster, 0);
            assert!(cluster.wait_for_leader() != leader && alerts(cluster, leader));
            cluster.jump_clock(leader, -hours * HOUR_MS);
            pass(cluster, 2, NO_TIME);
            cluster.elect(leader);
            pass(cluster, 4, NO_TIME);
            expect_ahead(cluster, 0);
            assert!(cluster.wait_for_leader() == leader && !alerts(cluster, leader));
        });
    }
}

#[test]
fn a_clock_glitch_does_not_freeze_a_lone_nodes_time() {
    with_members(1, |cluster| {
        cluster.jump_clock(0, -8 * HOUR_MS);
        pass(cluster, 13, NO_TIME);
        assert!(alerts(cluster, 0));
        cluster.jump_clock(0, 8 * HOUR_MS);
        pass(cluster, 10, NO_TIME);
        expect_ahead(cluster, 0);
    });
}

#[test]
fn a_chain_that_was_down_for_a_day_starts_by_itself() {
    let [live, halted, syncing]: [DaTime; 3] =
        [|ms| Some(ms + 24 * HOUR_MS), |_| Some(0), |ms| Some(ms * 50)];
    for (count, da, is_confirmed) in
        [(1, live, true), (3, halted, true), (1, halted, false), (1, syncing, false), (1, NO_TIME, false)]
    {
        with_members(count, move |cluster| {
            restart_all(cluster, 24);
            pass(cluster, 1, da);
            // If the DA head does not fit the clock, only a marker confirms the tip.
            while cluster.reader(0).tip().time < time(cluster, HOUR_MS) && elapsed_ms(cluster) < 120_000 {
                pass(cluster, 1, da);
            }
            pass(cluster, 7, da);
            expect_ahead(cluster, 24);
            assert_eq!(alerts(cluster, 0), !is_confirmed);
            pass(cluster, 3, live);
            assert!(!alerts(cluster, 0));
        });
    }
}

#[test]
fn a_da_layer_with_a_wrong_time_only_raises_the_alert() {
    for da in [|ms| Some(ms + HOUR_MS), |ms| Some(ms - HOUR_MS)] as [DaTime; 2] {
        with_members(1, move |cluster| {
            pass(cluster, 68, da);
            expect_ahead(cluster, 0);
            assert!(alerts(cluster, 0));
        });
    }
}

#[test]
fn one_slow_follower_does_not_overrule_the_leader_and_da() {
    with_members(3, |cluster| {
        let leader = cluster.wait_for_leader();
        let slow = (leader + 1) % 3;
        cluster.jump_clock(slow, -20_000);
        cluster.kill((leader + 2) % 3);
        // This covers the leader's first routine comparison.
        for second in 0..68 {
            pass(cluster, 1, RIGHT_TIME);
            assert!(!alerts(cluster, leader), "after {second} s");
        }
        assert!(alerts(cluster, slow));
    });
}
