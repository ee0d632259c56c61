//! Tests that an acknowledgement by quorum survives the machine that gave it (P3).

use std::time::Duration;

use baton_messages::cluster::{MemberChange, Pause, Resume};
use baton_messages::sequencer::{DropTxs, GetQueueView, QueueView, Receipt, SubmitError, SubmitTxs};
use baton_messages::types::{Hash, Tx};
use bytes::Bytes;
use sim::{Cluster, ClusterPlan, cluster_run, name};

use super::transactions::times;

fn activate(cluster: &mut Cluster) {
    cluster.reach_everywhere(3);
    cluster.until("a newer command version", |cluster| {
        cluster.up().all(|index| cluster.reader(index).command_version() > 1)
    });
}

/// Starts three members and pauses production, so that transactions stay queued. Returns the leader and a follower.
fn paused(seed: u64, plan: ClusterPlan) -> (Cluster, usize, usize) {
    paused_of(3, seed, plan)
}

fn paused_of(members: usize, seed: u64, plan: ClusterPlan) -> (Cluster, usize, usize) {
    let mut cluster = Cluster::start_with(members, seed, plan);
    activate(&mut cluster);
    let leader = cluster.wait_for_leader();
    let pause = Pause { reason: "scripted".to_owned() };
    cluster
        .ask(leader, |node| async move { node.ports().pause.send(pause).await })
        .expect("it runs")
        .expect("raft replies")
        .expect("it leads");
    cluster.pass(Duration::from_millis(300));
    (cluster, leader, (leader + 1) % 3)
}

fn resume(cluster: &mut Cluster) {
    // A leader that has just been elected may lack its lease.
    cluster.pass(Duration::from_secs(1));
    let leader = cluster.wait_for_leader();
    cluster
        .ask(leader, |node| async move { node.ports().resume.send(Resume).await })
        .expect("it runs")
        .expect("raft replies")
        .expect("it leads");
}

fn post_all(cluster: &mut Cluster, index: usize, texts: &[String]) -> Result<Vec<Receipt>, SubmitError> {
    let txs: Vec<Tx> = texts.iter().map(|text| Tx(Bytes::from(text.clone()))).collect();
    txs.iter().for_each(|tx| cluster.machine(index).oracle.attempt(tx));
    let reply = cluster
        .ask(index, |node| async move { node.ports().sequencer.submit_txs.send(SubmitTxs { txs }).await });
    reply.expect("it runs").expect("it replies")
}

fn post(cluster: &mut Cluster, index: usize, text: &str) -> Result<Vec<Receipt>, SubmitError> {
    post_all(cluster, index, &[text.to_owned()])
}

fn view(cluster: &mut Cluster, index: usize) -> QueueView {
    cluster
        .ask(index, |node| async move { node.ports().sequencer.view.send(GetQueueView).await })
        .expect("it runs")
        .expect("it replies")
}

fn shared(cluster: &Cluster, index: usize) -> usize {
    cluster.reader(index).replicated().shared_queue.0
}

fn until_mined_once(cluster: &mut Cluster, texts: &[&str]) {
    cluster.until("the transactions are in the chain", |cluster| {
        cluster.up().all(|index| texts.iter().all(|text| times(&cluster.reader(index), text) == 1))
    });
}

#[test]
fn an_acknowledgement_survives_the_leaders_machine() {
    cluster_run(1, |seed| {
        let (mut cluster, leader, follower) = paused(seed, ClusterPlan::default());
        post(&mut cluster, follower, "first=1").unwrap();
        assert_eq!(view(&mut cluster, follower).txs, 1, "a member knows what it has acknowledged");
        post(&mut cluster, leader, "second=1").unwrap();
        cluster.kill(leader);
        resume(&mut cluster);
        until_mined_once(&mut cluster, &["first=1", "second=1"]);
        cluster.come_to_rest();
    });
}

#[test]
fn members_without_a_quorum_refuse_and_name_the_cause() {
    cluster_run(3, |seed| {
        let (mut cluster, leader, follower) = paused(seed, ClusterPlan::default());
        cluster.partition(&[leader]);
        cluster.partition(&[follower]);
        for index in [leader, follower] {
            let refusal = post(&mut cluster, index, &format!("alone={index}"));
            assert!(
                matches!(&refusal, Err(SubmitError::NotReady(reason)) if reason.starts_with("no majority")),
                "{refusal:?}"
            );
        }
    });
}

#[test]
fn a_post_waits_for_the_next_leader() {
    cluster_run(4, |seed| {
        let (mut cluster, leader, follower) = paused(seed, ClusterPlan::default());
        cluster.freeze(leader, true);
        assert_eq!(
            post(&mut cluster, follower, "patient=1"),
            Ok(vec![Receipt::Queued(Hash::of(b"patient=1"))])
        );
        resume(&mut cluster);
        cluster.freeze(leader, false);
        until_mined_once(&mut cluster, &["patient=1"]);
        cluster.come_to_rest();
    });
}

#[test]
fn a_member_is_removed_without_draining_it() {
    cluster_run(5, |seed| {
        let (mut cluster, leader, follower) = paused_of(4, seed, ClusterPlan::default());
        post(&mut cluster, follower, "stays=1").unwrap();
        cluster.change(leader, MemberChange::Remove(name(follower)), false).unwrap();
        cluster.kill(follower);
        resume(&mut cluster);
        until_mined_once(&mut cluster, &["stays=1"]);
    });
}

#[test]
fn only_the_leaders_drop_removes_a_transaction() {
    cluster_run(6, |seed| {
        let (mut cluster, leader, follower) = paused(seed, ClusterPlan::default());
        post(&mut cluster, follower, "unwanted=1").unwrap();
        let drop_at = |cluster: &mut Cluster, index| {
            let drop = DropTxs { hashes: vec![Hash::of(b"unwanted=1")], reason: "scripted".to_owned() };
            cluster
                .ask(index, |node| async move { node.ports().sequencer.drop_txs.send(drop).await })
                .unwrap()
                .unwrap();
        };
        drop_at(&mut cluster, follower);
        cluster.pass(Duration::from_secs(12));
        assert_eq!([0, 1, 2].map(|index| view(&mut cluster, index).txs), [1; 3]);
        drop_at(&mut cluster, leader);
        cluster.until("the log has dropped it", |cluster| (0..3).all(|index| shared(cluster, index) == 0));
        assert_eq!([0, 1, 2].map(|index| view(&mut cluster, index).txs), [0; 3]);
    });
}

#[test]
fn a_snapshot_carries_a_queue_of_several_parts() {
    cluster_run(7, |seed| {
        let adjust =
            |_, wiring: &mut baton_wiring::wiring::Wiring| wiring.settings.sequencer.max_bytes = 8 << 20;
        let plan = ClusterPlan {
            adjust: Some(std::rc::Rc::new(adjust)),
            snapshot_after: 10,
            keep_entries: 1,
            ..ClusterPlan::default()
        };
        let (mut cluster, leader, follower) = paused(seed, plan);
        cluster.kill(follower);
        cluster.pass(Duration::from_secs(2));
        for round in 0..30 {
            let texts: Vec<String> =
                (0..10).map(|number| format!("big={round}.{number}{}", ".".repeat(9_000))).collect();
            post_all(&mut cluster, leader, &texts).unwrap();
        }
        cluster.pass(Duration::from_secs(2));
        cluster.restart(follower);
        cluster.pass(Duration::from_millis(100));
        cluster.until("the member has the queue", |cluster| shared(cluster, follower) == 300);
        assert!(cluster.metrics(follower).raft.snapshots_installed.get() > 0, "it did not replay the log");
        cluster.pass(Duration::from_secs(1));
        assert_eq!(view(&mut cluster, follower).txs, 300);
    });
}
