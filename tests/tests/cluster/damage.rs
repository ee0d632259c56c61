//! Tests clusters in which a member's disk fails or holds corrupt records.

use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::raft::Bootstrap;
use baton_messages::types::{Height, Tx};
use baton_storage::backend::{Family, StoreError};
use baton_storage::memory::{Effect, EffectOutcome};
use sim::{Cluster, ClusterPlan, HEARTBEAT, address, cluster_run};

use super::{highest_tip, running_cluster};

/// A follower has a corrupt record, which it first reads when it builds its next snapshot. The follower must
/// then report the damage and stop (P8). It must not keep reopening its store. The other members continue.
#[test]
fn corruption_found_while_building_a_snapshot_stops_the_node() {
    cluster_run(71, |seed| {
        let plan = ClusterPlan { snapshot_after: 20, keep_entries: 10, ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(10);
        let leader = cluster.wait_for_leader();
        let victim = (leader + 1) % 3;
        let hash = cluster.reader(victim).hash(Height(5)).expect("readable").expect("there");
        cluster.machine(victim).disk.damage_record(Family::Index, hash.to_bytes());
        cluster.node(victim).announce_alarm("checksum in index");
        cluster.until("a person is asked for", |cluster| !cluster.node(victim).alarms().is_empty());
        cluster.kill(victim);
        let height = highest_tip(&cluster);
        cluster.reach(height.0 + 10);
    });
}

/// Regression test (P8): a record in the queue was corrupt. Only the sequencer reads the queue, and it just
/// retried the read every second. So the node accepted and forwarded no transactions, and never reported the
/// damage.
#[test]
fn a_corrupt_queue_is_reported_and_stops_the_node() {
    cluster_run(74, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let victim = (leader + 1) % 3;
        cluster.kill(victim);
        cluster.queue_locally(victim, Tx("a=1".into()));
        cluster.pass(Duration::from_secs(1));
        cluster.machine(victim).disk.damage_record(Family::Queue, 0_u64.to_be_bytes().to_vec());
        cluster.expect_damage(victim, true);
        cluster.restart(victim);
        cluster.pass(HEARTBEAT);
        cluster.until("a person is asked for", |cluster| !cluster.node(victim).alarms().is_empty());
        cluster.kill(victim);
        let height = highest_tip(&cluster);
        cluster.reach(height.0 + 10);
    });
}

/// The first node that reads a corrupt block must reject it. The block must never enter another member's
/// chain.
#[test]
fn a_damaged_body_is_never_served_to_others() {
    cluster_run(72, |seed| {
        let plan = ClusterPlan { snapshot_after: 20, keep_entries: 10, ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.submit(0, "a=1");
        cluster.reach_everywhere(60);
        let leader = cluster.wait_for_leader();
        for victim in (0..3).filter(|index| *index != leader) {
            let reader = cluster.reader(victim);
            let hash = reader.hash(Height(3)).expect("readable").expect("there");
            let key = [&3_u64.to_be_bytes()[..], &hash.to_bytes()[..]].concat();
            cluster.machine(victim).disk.damage_record(Family::Bodies, key);
            for word in ["checksum", "damaged"] {
                cluster.node(victim).announce_alarm(word);
            }
        }
        // A new member needs the body at height 3, and must fetch it from the only intact copy.
        let joined = cluster.join();
        cluster.until("the newcomer to have every block", |cluster| {
            cluster.heights()[joined].0 >= 60 && cluster.reader(joined).missing() == Ok(None)
        });
        let block = cluster.reader(joined).block(Height(3)).expect("readable").expect("fetched");
        let original = cluster.reader(leader).block(Height(3)).expect("readable").expect("there");
        assert_eq!(block.hash(), original.hash());
    });
}

/// A node that has not joined a cluster yet writes nothing to its Raft log, so Raft does not see a disk
/// failure. The failed store must be reopened anyway (P8).
#[test]
fn a_node_waiting_for_a_cluster_reopens_its_failed_store() {
    cluster_run(73, |seed| {
        let mut cluster = Cluster::of(1, seed, ClusterPlan::default());
        let joining = cluster.add_machine(Bootstrap::Join(vec![address(0)]));
        cluster.restart(joining);
        cluster.pass(Duration::from_millis(200));
        let disk = cluster.machine(joining).disk;
        disk.set_hook(Some(Arc::new(|effect| match effect {
            Effect::BeforeSync => EffectOutcome::Fail(StoreError::Io("cable".into())),
            _ => EffectOutcome::Continue,
        })));
        // The node accepts no transactions yet, so write one directly to its queue.
        cluster.submit(joining, "a=1");
        let written = cluster.ask(joining, |node| async move {
            node.store().queue().append(vec![Tx("a=1".into())], Height(0)).await
        });
        assert!(matches!(written, Some(Err(_))), "{written:?}");
        cluster.until("the store to fail", |cluster| cluster.node(joining).trouble().is_some());
        disk.set_hook(None);
        cluster.until("the store to be open again", |cluster| cluster.node(joining).trouble().is_none());
        cluster.restart(0);
        cluster.until("the learner to follow", |cluster| cluster.heights()[joining].0 > 5);
        cluster.come_to_rest();
    });
}
