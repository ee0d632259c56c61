//! Tests that a new cluster keeps P3 and P12 before its log has activated the shared queue.

use std::time::Duration;

use baton_messages::cluster::Pause;
use baton_messages::command::{COMMAND_VERSION, SHARED_VERSION};
use baton_messages::reads::Stage;
use baton_messages::types::{Height, Tx};
use bytes::Bytes;
use futures::executor::block_on;
use sim::{Ack, Cluster, ClusterPlan, Readers, Weather, cluster_run};

/// Starts three members, and returns the leader as soon as all have the first entry and it has applied that.
fn just_founded(seed: u64) -> (Cluster, usize) {
    let plan = ClusterPlan {
        weather: Weather { min_ms: 5, max_ms: 5, ..Weather::default() },
        readers: Some(Readers::every(Duration::ZERO)),
        observed: true,
        ..ClusterPlan::default()
    };
    let mut cluster = Cluster::start_with(3, seed, plan);
    let leader = cluster.wait_for_leader();
    cluster.until("a membership", |cluster| cluster.reader(leader).has_other_members());
    assert!(cluster.reader(leader).command_version() < SHARED_VERSION);
    (cluster, leader)
}

fn is_acknowledged(cluster: &Cluster) -> bool {
    cluster.machine(0).oracle.all().iter().any(|(_, ack)| *ack != Ack::Unknown)
}

#[test]
fn a_frozen_first_leader_does_not_answer_from_old_state() {
    cluster_run(1, |seed| {
        let (mut cluster, leader) = just_founded(seed);
        cluster.freeze(leader, true);
        cluster.reach(5);
        let reading = cluster.begin_read(leader, Stage::Executed);
        cluster.freeze(leader, false);
        cluster.until("the end of the read", |_| reading.borrow().is_some());
        assert!(reading.take().unwrap().expect("it catches up") >= Height(5));
    });
}

#[test]
fn an_isolated_first_leader_acknowledges_nothing() {
    cluster_run(2, |seed| {
        let (mut cluster, leader) = just_founded(seed);
        cluster.partition(&[leader]);
        cluster.submit(leader, "a=1");
        cluster.pass(Duration::from_secs(3));
        assert!(!is_acknowledged(&cluster));
        cluster.come_to_rest();
    });
}

#[test]
fn a_majority_acknowledges_by_quorum_without_a_founder() {
    for offset in [0, 1] {
        cluster_run(3, move |seed| {
            let (mut cluster, leader) = just_founded(seed);
            let survivor = (leader + 2) % 3;
            cluster.kill((leader + offset) % 3);
            cluster.reach_everywhere(1);
            cluster.submit(survivor, "a=1");
            cluster.until("an acknowledgement", is_acknowledged);
            assert!(cluster.reader(survivor).command_version() >= SHARED_VERSION);
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_pause_activates_the_version_that_it_needs() {
    cluster_run(4, |seed| {
        let (mut cluster, leader) = just_founded(seed);
        let pause = Pause { reason: "scripted".to_owned() };
        let reply = cluster.ask(leader, |node| async move { node.ports().pause.send(pause).await });
        reply.expect("the node is up").expect("raft replies").expect("it leads");
        let reader = cluster.reader(leader);
        assert!(reader.pause().is_some() && reader.command_version() >= SHARED_VERSION);
    });
}

/// The stores of 0.1.0 are in this state.
#[test]
fn a_local_queue_from_before_the_activation_is_mined() {
    cluster_run(5, |seed| {
        let (mut cluster, leader) = just_founded(seed);
        (0..3).for_each(|index| cluster.kill(index));
        let txs: Vec<Tx> = (0..3).map(|index| Tx(Bytes::from(format!("queued{index}=1")))).collect();
        for (index, tx) in txs.iter().enumerate() {
            let machine = cluster.machine(index);
            machine.oracle.attempt(tx);
            let store = machine.open();
            assert!(store.reader().command_version() < SHARED_VERSION);
            block_on(store.queue().append(vec![tx.clone()], Height(0))).expect("the disk works");
        }
        (0..3).for_each(|index| cluster.restart(index));
        cluster.reach_everywhere(1);
        cluster.until("the transactions in blocks", |cluster| {
            let reader = cluster.reader(leader);
            let heights = (1..=reader.tip().height.0).map(Height);
            let blocks: Vec<_> =
                heights.filter_map(|height| reader.block(height).expect("readable")).collect();
            txs.iter().all(|tx| blocks.iter().any(|block| block.txs().contains(tx)))
        });
        cluster.until("the newest version", |cluster| {
            cluster.reader(leader).command_version() == COMMAND_VERSION
        });
    });
}

/// A second grant could not know whether the first submission was sent, and would wait for DA's mempool.
#[test]
fn a_late_founder_does_not_interrupt_the_first_grant() {
    for seed in 0..4 {
        cluster_run(seed, |seed| {
            let mut cluster = Cluster::of(3, seed, ClusterPlan::default());
            cluster.machine(0).ledger.set_slow(Duration::from_millis(200));
            (0..2).for_each(|index| cluster.restart(index));
            cluster.pass(Duration::from_millis(5_000 + seed * 250));
            cluster.restart(2);
            cluster.reach_everywhere(20);
            let stops: u64 = (0..3).map(|index| cluster.metrics(index).supervisor.stops.get()).sum();
            assert_eq!(stops, 0);
        });
    }
}
