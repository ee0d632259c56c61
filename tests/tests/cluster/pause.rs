//! Tests that an operator's pause applies to every leader until it is lifted. The operator can lift it
//! through any member.

use std::time::Duration;

use baton_messages::cluster::{ChangeError, HandOff, Pause, Resume};
use baton_messages::command::MAX_PAUSE_REASON;
use baton_messages::control::{KeyEntry, WriteKey};
use baton_messages::types::{Hash, LogIndex};
use sim::{Cluster, cluster_run};

use super::{highest_tip, running_cluster};

fn pause(cluster: &mut Cluster, index: usize) -> Result<LogIndex, ChangeError> {
    let asked = Pause { reason: "scripted".to_owned() };
    let answer = cluster.ask(index, |node| async move { node.ports().pause.send(asked).await });
    answer.expect("the node is up").expect("raft answers")
}

fn resume(cluster: &mut Cluster, index: usize) -> Result<LogIndex, ChangeError> {
    let answer = cluster.ask(index, |node| async move { node.ports().resume.send(Resume).await });
    answer.expect("the node is up").expect("raft answers")
}

/// Asserts that no block is produced for three seconds.
fn assert_paused(cluster: &mut Cluster) {
    cluster.pass(Duration::from_millis(500));
    let before = cluster.heights().into_iter().max();
    cluster.pass(Duration::from_secs(3));
    assert_eq!(cluster.heights().into_iter().max(), before, "a block was made although an operator said no");
}

#[test]
fn a_paused_leader_keeps_leadership_and_can_be_resumed() {
    cluster_run(54, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        pause(&mut cluster, leader).expect("it leads");
        assert_paused(&mut cluster);
        assert_eq!(cluster.leader(), Some(leader));
        resume(&mut cluster, leader).expect("it is paused");
        let height = cluster.reader(leader).tip().height.0;
        cluster.reach(height + 5);
        cluster.come_to_rest();
    });
}

#[test]
fn a_pause_survives_leader_changes_and_any_member_can_lift_it() {
    cluster_run(55, |seed| {
        let mut cluster = running_cluster(seed);
        for round in 0..4 {
            let leader = cluster.wait_for_leader();
            let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
            // A follower forwards the request to the leader.
            pause(&mut cluster, if round % 2 == 0 { one } else { leader }).expect("somebody leads");
            assert_paused(&mut cluster);
            cluster.kill(leader);
            cluster.until("another leader", |cluster| cluster.leader().is_some());
            assert_paused(&mut cluster);
            cluster.restart(leader);
            if round == 3 {
                (0..3).for_each(|index| cluster.kill(index));
                (0..3).for_each(|index| cluster.restart(index));
                cluster.until("another leader", |cluster| cluster.leader().is_some());
            }
            assert_paused(&mut cluster);
            let height = highest_tip(&cluster).0;
            resume(&mut cluster, other).expect("somebody leads");
            cluster.reach_everywhere(height + 5);
            resume(&mut cluster, one).expect("it may be asked again, when the answer was lost");
        }
        cluster.come_to_rest();
    });
}

/// Waits until every running member knows that all committed blocks are on DA. Asserts that the chain did not
/// grow during the wait.
fn drains(cluster: &mut Cluster) {
    let tip = highest_tip(cluster);
    cluster.until("everything committed to be DA-included", |cluster| {
        cluster.up().all(|index| {
            let reader = cluster.reader(index);
            reader.tip().height == tip && reader.da_progress().included == tip
        })
    });
    assert_eq!(
        cluster.heights().into_iter().max(),
        Some(tip),
        "a block was made although an operator said no"
    );
    assert_eq!(cluster.machine(0).ledger.tip(), tip);
}

fn lag(cluster: &Cluster, index: usize) -> u64 {
    let reader = cluster.reader(index);
    reader.tip().height.0 - reader.da_progress().included.0
}

#[test]
fn blocks_committed_before_a_pause_reach_a_slow_da_during_it() {
    cluster_run(57, |seed| {
        let mut cluster = running_cluster(seed);
        cluster.machine(0).ledger.set_slow(Duration::from_millis(1_500));
        let leader = cluster.wait_for_leader();
        let height = cluster.reader(leader).tip().height.0;
        cluster.reach(height + 30);
        cluster.submit(leader, "last=1");
        cluster
            .until("its block", |cluster| super::transactions::times(&cluster.reader(leader), "last=1") == 1);
        cluster.empty_queues();
        pause(&mut cluster, leader).expect("it leads");
        cluster.pass(Duration::from_millis(500));
        assert!(lag(&cluster, leader) > 10, "P7: there is a tail to bring to DA");
        drains(&mut cluster);
        let view = cluster.ask(leader, |node| async move { node.supervisor().await }).expect("it is up");
        assert_eq!(view.pause.as_deref(), Some("operator: paused: scripted"), "it still says so");
        assert_eq!(view.paused.clone().map(String::from).as_deref(), Some("scripted"));
        assert!(view.grant.is_some() && view.eligibility.reasons.is_empty(), "{view:?}");
        assert_eq!(cluster.leader(), Some(leader));
        // The admin service repeats the request while DA is being read.
        let reply = (0..10)
            .map(|_| resume(&mut cluster, leader))
            .find(|reply| *reply != Err(ChangeError::InProgress));
        reply.expect("the check ends").expect("it is paused");
        cluster.come_to_rest();
    });
}

#[test]
fn a_leader_elected_during_a_pause_posts_the_pending_blocks() {
    cluster_run(58, |seed| {
        let mut cluster = running_cluster(seed);
        for round in 0..3 {
            cluster.machine(0).ledger.set_away(true);
            let leader = cluster.wait_for_leader();
            let height = cluster.reader(leader).tip().height.0;
            cluster.reach(height + 20);
            pause(&mut cluster, leader).expect("it leads");
            cluster.pass(Duration::from_millis(500));
            assert!(lag(&cluster, leader) > 10, "P7: there is a tail to bring to DA");
            // In round 0, the leader hands off. In rounds 1 and 2, it is killed. In round 2, DA also stays
            // down for five more seconds after the change of leader.
            match round {
                0 => {
                    let asked = HandOff { to: None, reason: "scripted".to_owned() };
                    let done =
                        cluster.ask(leader, |node| async move { node.ports().hand_off.send(asked).await });
                    done.expect("it is up").expect("it answers").expect("somebody is level");
                }
                _ => cluster.kill(leader),
            }
            cluster.until("another leader", |cluster| cluster.leader().is_some_and(|now| now != leader));
            if round == 2 {
                cluster.pass(Duration::from_secs(5));
            }
            cluster.machine(0).ledger.set_away(false);
            drains(&mut cluster);
            if round > 0 {
                cluster.restart(leader);
            }
            let height = highest_tip(&cluster).0;
            let leader = cluster.wait_for_leader();
            resume(&mut cluster, leader).expect("it leads");
            cluster.reach_everywhere(height + 5);
        }
        cluster.come_to_rest();
    });
}

#[test]
fn a_new_leader_takes_a_command_at_once() {
    cluster_run(57, |seed| {
        let mut cluster = running_cluster(seed);
        let has_led = (0..10).any(|_| {
            cluster.pass(Duration::from_secs(3));
            let old = cluster.wait_for_leader();
            cluster.kill(old);
            let reply = cluster.ask((old + 1) % 3, async |node| {
                for _ in 0..3_000 {
                    let release = WriteKey::Key(KeyEntry::Release(Hash::of(b"a key")));
                    match node.ports().control.write_key.send(release).await.expect("raft answers") {
                        Err(ChangeError::NotLeader(_)) => tokio::time::sleep(Duration::from_millis(1)).await,
                        reply => return Some(reply),
                    }
                }
                None
            });
            cluster.restart(old);
            reply.flatten().inspect(|reply| assert_eq!(*reply, Ok(None))).is_some()
        });
        assert!(has_led);
    });
}

#[test]
fn a_pause_needs_a_quorum() {
    cluster_run(56, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        cluster.partition(&[leader]);
        let alone = pause(&mut cluster, leader);
        assert!(matches!(alone, Err(ChangeError::Unconfirmed(_) | ChangeError::NotLeader(_))), "{alone:?}");
        cluster.heal();
    });
}

#[test]
fn a_pause_right_after_the_first_start_succeeds() {
    for count in [1, 3, 5] {
        cluster_run(57, move |seed| {
            let mut cluster = Cluster::start(count, seed);
            cluster.reach(1);
            let leader = cluster.wait_for_leader();
            pause(&mut cluster, (leader + 1) % count).expect("it is recorded");
            assert_paused(&mut cluster);
            resume(&mut cluster, leader).expect("it leads");
            cluster.come_to_rest();
        });
    }
}

#[test]
fn the_length_of_a_reason_is_limited() {
    cluster_run(60, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let mut pause_with = |bytes| {
            let asked = Pause { reason: "x".repeat(bytes) };
            let answer = cluster.ask(leader, |node| async move { node.ports().pause.send(asked).await });
            answer.expect("the node is up").expect("raft answers")
        };
        assert!(matches!(pause_with(MAX_PAUSE_REASON + 1), Err(ChangeError::Refused(_))));
        pause_with(MAX_PAUSE_REASON).expect("it fits");
    });
}
