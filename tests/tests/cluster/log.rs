//! Tests the cost, versioning and application of Raft log entries.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::command::{BlockEntry, COMMAND_VERSION, Command, PREVIOUS_VERSION};
use baton_messages::types::Height;
use baton_storage::StoreError;
use sim::{Cluster, ClusterPlan, cluster_run, name};

use super::{highest_tip, running_cluster};

/// Hazard E19: committing a block takes one quorum round trip and at most one fsync per node.
#[test]
fn a_block_costs_one_round_and_one_fsync_per_node() {
    cluster_run(31, |seed| {
        let mut cluster = Cluster::start(3, seed);
        cluster.reach_everywhere(10);
        let leader = cluster.wait_for_leader();
        let before: Vec<u64> = (0..3).map(|index| cluster.machine(index).disk.syncs()).collect();
        let rounds = cluster.net().calls()["append"];
        let from = cluster.reader(leader).applied().expect("blocks").0;
        let height = cluster.heights()[leader];
        cluster.reach(height.0 + 50);
        let entries = cluster.reader(leader).applied().expect("blocks").0.0 - from.0;
        for (index, before) in before.into_iter().enumerate() {
            let syncs = cluster.machine(index).disk.syncs() - before;
            assert!(syncs <= entries + 2, "n{index}: {syncs} fsyncs for {entries} entries");
        }
        // Allow two calls per follower and entry. The first call carries the entry. The second call announces
        // the commit, and needs no fsync.
        let calls = cluster.net().calls()["append"] - rounds;
        assert!(calls <= 4 * entries + 4, "{calls} calls for {entries} entries to two followers");
        cluster.come_to_rest();
    });
}

/// Hazard A25: a new command version (format of log entries) is used only after every voter supports it.
#[test]
fn a_new_entry_version_is_activated_once_every_voter_knows_it() {
    cluster_run(32, |seed| {
        let command_versions = BTreeMap::from([(2, PREVIOUS_VERSION)]);
        let plan = ClusterPlan { command_versions, ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(30);
        for index in 0..3 {
            assert_eq!(
                cluster.reader(index).command_version(),
                PREVIOUS_VERSION,
                "one voter does not know it"
            );
        }
        cluster.kill(2);
        cluster.restart_knowing(2, COMMAND_VERSION);
        cluster.until("the newer version in force", |cluster| {
            (0..3).all(|index| cluster.reader(index).command_version() == COMMAND_VERSION)
        });
        cluster.kill(1);
        cluster.restart(1);
        cluster.pass(Duration::from_secs(1));
        assert_eq!(cluster.reader(1).command_version(), COMMAND_VERSION, "it is part of what is stored");
        let height = highest_tip(&cluster);
        cluster.reach_everywhere(height.0 + 10);
    });
}

#[test]
fn a_new_cluster_begins_finalized() {
    for count in [1, 3] {
        cluster_run(34, move |seed| {
            let plan = ClusterPlan { finalize_after: Duration::from_hours(24), ..ClusterPlan::default() };
            let mut cluster = Cluster::start_with(count, seed, plan);
            cluster.reach_everywhere(10);
            for index in 0..count {
                assert!(cluster.reader(index).is_finalized() && cluster.view(index).upgrade.is_none());
            }
        });
    }
}

#[test]
fn a_new_member_does_not_finalize_an_upgrade_early() {
    cluster_run(35, |seed| {
        let plan = ClusterPlan { finalize_after: Duration::from_hours(24), ..ClusterPlan::default() };
        let mut cluster = Cluster::of(1, seed, plan);
        cluster.restart_knowing(0, PREVIOUS_VERSION);
        cluster.reach(3);
        cluster.kill(0);
        cluster.restart_knowing(0, COMMAND_VERSION);
        let learners = vec![name(cluster.join()), name(cluster.join())];
        cluster.reach_everywhere(20);
        cluster.change_at_leader(&MemberChange::Promote(learners));
        cluster.elect(1);
        cluster.pass(Duration::from_secs(2));
        let upgrade = cluster.view(1).upgrade.expect("it is not finalized");
        assert!(upgrade.waits_for.is_empty() && upgrade.seconds_left > Some(86_000), "{upgrade:?}");
    });
}

#[test]
fn every_member_converts_the_same_facts() {
    assert_eq!(sim::mutants::conversion::first_broken(), None);
}

/// A node that cannot decode an entry must stop and name the required upgrade.
#[test]
fn an_unknown_entry_version_stops_the_node_with_an_upgrade_hint() {
    cluster_run(33, |seed| {
        let mut cluster = Cluster::start(3, seed);
        cluster.step();
        let newer = StoreError::newer(COMMAND_VERSION, PREVIOUS_VERSION).to_string();
        cluster.node(2).announce_alarm(&newer);
        // This node reports the newest version, so the cluster activates that. But the node cannot decode it.
        cluster.node(2).pretend_to_know(PREVIOUS_VERSION);
        cluster.elect(0);
        cluster.until("the older node to stop", |cluster| !cluster.node(2).alarms().is_empty());
        assert_eq!(cluster.node(2).alarms().remove(0), newer);
        // The other members continue.
        let height = highest_tip(&cluster);
        cluster.reach(height.0 + 10);
    });
}

/// Hazard A7: all members must reach the same outcome for a deposed leader's last entry. Either the next
/// leader commits the entry, or every member refuses it while applying the log.
///
/// Hazard A6: the deposed leader never builds a second block for that height.
#[test]
fn an_entry_of_a_deposed_leader_is_decided_the_same_everywhere() {
    for seed in 0..12 {
        cluster_run(seed, |seed| {
            let mut cluster = running_cluster(seed);
            let old = cluster.wait_for_leader();
            cluster.submit(old, "first=v");
            // The next entry reaches none, one or all of the followers, and the acknowledgements are lost.
            cluster.pass(Duration::from_millis(seed * 11 % 100));
            let heard = (old + 1 + seed as usize % 2) % 3;
            for other in (0..3).filter(|index| *index != old) {
                if seed % 3 == 0 && other == heard {
                    cluster.cut_one_way(other, old);
                } else {
                    cluster.partition(&[old]);
                }
            }
            cluster.pass(Duration::from_millis(120));
            let others: Vec<usize> = (0..3).filter(|index| *index != old).collect();
            cluster
                .until("a successor", |cluster| others.iter().any(|index| cluster.leader() == Some(*index)));
            let height = highest_tip(&cluster);
            cluster.reach(height.0 + 3);
            cluster.heal();
            cluster.come_to_rest();
        });
    }
}

/// Records an already committed block again in a new entry. Every member must reach the same verdict when it
/// applies the entry.
#[test]
fn all_members_reach_the_same_verdict_on_a_repeated_block() {
    cluster_run(34, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let block = cluster.reader(leader).block(Height(2)).expect("readable").expect("there");
        let term = cluster.reader(leader).tip().term;
        let stale = BlockEntry { term, block, tail: None, forced: cluster.reader(leader).forced() };
        let outcome = cluster.record(leader, Command::Block(stale));
        assert!(outcome.is_ok(), "the very block that stands there: {outcome:?}");
        cluster.come_to_rest();
    });
}
