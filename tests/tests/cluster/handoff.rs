//! Tests hand-offs on command, at shutdown, and by an ineligible leader.

use std::time::Duration;

use baton_messages::cluster::DiskSpace;
use baton_messages::cluster::{HandOff, HandOffError, HandedOff};
use baton_messages::reason::Reason;
use baton_messages::supervisor::{DiskHealthChanged, Shutdown};
use baton_messages::types::Height;
use sim::{Cluster, cluster_run, listed_seeds, name};

use super::{highest_tip, running_cluster};

const BLOCK_TIME: Duration = Duration::from_millis(100);

fn hand_off(cluster: &mut Cluster, from: usize, to: Option<usize>) -> Result<HandedOff, HandOffError> {
    let asked = HandOff { to: to.map(name), reason: "scripted".to_owned() };
    let answer = cluster.ask(from, move |node| async move {
        node.ports().hand_off.send(asked).timeout(Duration::from_secs(20)).await
    });
    answer.expect("the node is up").expect("the supervisor answers")
}

/// Returns the longest interval between two consecutive headers, starting at height `from`. The unit is the
/// configured block time.
pub(super) fn longest_gap(cluster: &Cluster, from: u64) -> f64 {
    let reader = cluster.reader(cluster.up().next().expect("somebody is up"));
    let time = |height| reader.header(Height(height)).expect("readable").expect("there").time.0;
    let tip = reader.tip().height.0;
    let gaps = (from..tip).map(|height| time(height + 1) - time(height));
    gaps.max().unwrap_or_default() as f64 / BLOCK_TIME.as_nanos() as f64
}

/// L4: a hand-off causes no missed block, regardless of its timing relative to blocks and heartbeats.
#[test]
fn a_hand_off_misses_no_slot() {
    listed_seeds("a_hand_off_misses_no_slot", 10, |seed| {
        cluster_run(seed, |seed| {
            let mut cluster = running_cluster(seed);
            let mut longest = 0.0_f64;
            for order in 0..30_u64 {
                let from = cluster.wait_for_leader();
                cluster.submit(from, &format!("s{seed}o{order}=v"));
                cluster.pass(Duration::from_millis((seed * 31 + order * 17) % 130));
                let before = cluster.reader(from).tip().height.0;
                let to = (from + 1 + order as usize % 2) % 3;
                let done = hand_off(&mut cluster, from, Some(to)).expect("everybody is well");
                assert_eq!(done.to, name(to));
                cluster.reach(before + 4);
                assert_eq!(cluster.leader(), Some(to));
                longest = longest.max(longest_gap(&cluster, before - 1));
            }
            assert!(longest <= 1.5, "seed {seed}: {longest:.2} block times between two headers");
            cluster.come_to_rest();
        });
    });
}

#[test]
fn a_stopping_leader_hands_over_without_missing_a_slot() {
    cluster_run(51, |seed| {
        let mut cluster = running_cluster(seed);
        for _ in 0..10 {
            let from = cluster.wait_for_leader();
            let before = cluster.reader(from).tip().height.0;
            let stopped = cluster.ask(from, |node| async move {
                for part in &node.ports().shutdown {
                    part.send(Shutdown).timeout(Duration::from_secs(10)).await.expect("it ends in time");
                }
            });
            assert!(stopped.is_some());
            cluster.kill(from);
            cluster.reach(before + 5);
            assert!(longest_gap(&cluster, before - 1) <= 1.5, "L4");
            assert_ne!(cluster.leader(), Some(from));
            cluster.restart(from);
            cluster.reach_everywhere(before + 15);
        }
        cluster.come_to_rest();
    });
}

#[test]
fn a_hand_off_target_that_fails_costs_at_most_one_failover() {
    for moment in 0..25_u64 {
        cluster_run(moment, move |seed| {
            let mut cluster = running_cluster(seed);
            let from = cluster.wait_for_leader();
            let to = (from + 1) % 3;
            let asked = HandOff { to: Some(name(to)), reason: "scripted".to_owned() };
            let answer = cluster.begin(from, move |node| async move {
                node.ports().hand_off.send(asked).timeout(Duration::from_secs(20)).await
            });
            cluster.pass(Duration::from_millis(moment * 4));
            let height = highest_tip(&cluster);
            cluster.kill(to);
            let since = cluster.elapsed();
            cluster.reach(height.0 + 5);
            let took = cluster.elapsed() - since;
            assert!(took < Duration::from_secs(3), "F4, F5: no block for {took:?}, {moment}");
            cluster.until("an answer", |_| answer.borrow().is_some());
            cluster.restart(to);
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_leader_with_a_disk_filling_up_hands_over_leadership() {
    cluster_run(53, |seed| {
        let mut cluster = running_cluster(seed);
        let ill = cluster.wait_for_leader();
        let before = cluster.reader(ill).tip().height.0;
        let trouble = || DiskHealthChanged { trouble: Some("scripted".to_owned()), space: DiskSpace::Enough };
        cluster.ask(ill, move |node| async move {
            for port in &node.ports().disk {
                port.do_send(trouble());
            }
        });
        cluster.reach(before + 10);
        assert_ne!(cluster.leader(), Some(ill), "E18, S2");
        assert!(longest_gap(&cluster, before - 1) <= 2.5, "a block or two late");
        let view = cluster.ask(ill, |node| async move { node.supervisor().await }).expect("up");
        assert_eq!(view.eligibility.reasons, ["disk: scripted"].map(Reason::decode));
        // While its disk is unhealthy, the node is neither a hand-off target nor elected.
        let leader = cluster.wait_for_leader();
        let refusal = hand_off(&mut cluster, leader, Some(ill)).expect_err("the target is unfit");
        assert!(matches!(refusal, HandOffError::NoTarget(_)));
        // The third member could take over, so the refusal speaks of the target alone.
        assert_eq!(refusal.to_string(), format!("cannot hand off: {}: disk: scripted", name(ill)));
        cluster.kill(leader);
        cluster.reach(before + 20);
        assert_ne!(cluster.leader(), Some(ill), "P6");
    });
}

/// Returns the cause of the last leader change, as each running node has recorded it. A node records the
/// cause when it applies the new leader's first block.
fn causes(cluster: &mut Cluster) -> Vec<&'static str> {
    let up: Vec<usize> = cluster.up().collect();
    let views =
        up.into_iter().filter_map(|index| cluster.ask(index, |node| async move { node.supervisor().await }));
    views.filter_map(|view| view.last_failover).map(|failover| failover.cause).collect()
}

#[test]
fn a_failure_is_never_recorded_as_a_hand_off() {
    cluster_run(59, |seed| {
        let mut cluster = running_cluster(seed);
        for moment in 0..12 {
            let from = cluster.wait_for_leader();
            hand_off(&mut cluster, from, Some((from + 1) % 3)).expect("everybody is well");
            let height = highest_tip(&cluster).0;
            cluster.reach_everywhere(height + 3);
            // A member learns of the hand-off from the new leader's vote request. The new leader's first
            // heartbeat can overtake that request, and then the member does not learn the cause. So the test
            // requires only two of the three members to record a hand-off.
            let known = causes(&mut cluster).into_iter().filter(|cause| *cause == "hand-off").count();
            assert!(known >= 2, "{moment}: {known}");
            // Hand off again, and kill the new leader soon after its election. Depending on the round, it
            // dies before it gets its grant, before its first block, or later.
            let from = cluster.wait_for_leader();
            let to = (from + 1) % 3;
            hand_off(&mut cluster, from, Some(to)).expect("everybody is well");
            cluster.pass(Duration::from_millis(moment));
            cluster.kill(to);
            let height = highest_tip(&cluster).0;
            cluster.reach(height + 3);
            assert_eq!(causes(&mut cluster), ["lost"; 2], "{moment}");
            cluster.restart(to);
            cluster.reach_everywhere(height + 10);
        }
        cluster.come_to_rest();
    });
}
