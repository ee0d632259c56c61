//! Two machines and a vote record.

use std::time::Duration;

use baton_messages::cluster::{ChangeError, MemberChange};
use baton_messages::reads::Stage;
use baton_messages::types::{Member, RECORD_NAME};
use baton_storage::memory::Keep;
use sim::{Cluster, ClusterPlan, FakeVoteStore, RECORD_ADDRESS, Readers, RecordFault, cluster_run, name};

use super::highest_tip;

const SECOND: Duration = Duration::from_secs(1);

fn plan(store: &FakeVoteStore) -> ClusterPlan {
    ClusterPlan { vote_store: Some(store.clone()), ..ClusterPlan::default() }
}

fn record(cluster: &Cluster, index: usize) -> Option<Member> {
    let membership = cluster.reader(index).membership();
    let is_final = membership.membership().get_joint_config().len() == 1;
    membership.nodes().map(|(_, member)| member).find(|member| is_final && member.is_record()).cloned()
}

fn make_blocks(cluster: &mut Cluster) -> Duration {
    let since = cluster.elapsed();
    cluster.reach(highest_tip(cluster).0 + 3);
    cluster.elapsed() - since
}

/// Waits until either machine may fail, and returns the leader.
fn wait_for_spare(cluster: &mut Cluster) -> usize {
    cluster.pass(SECOND / 10);
    cluster.reach_everywhere(highest_tip(cluster).0 + 3);
    cluster.until("a spare voter", |cluster| {
        cluster.up().all(|index| {
            let raft = &cluster.metrics(index).raft;
            record(cluster, index).is_some() && (raft.record_usable.get(), raft.record_asked.get()) == (1, 0)
        })
    });
    make_blocks(cluster);
    cluster.wait_for_leader()
}

/// Runs `check` with a cluster that has added its record, the store, and the leader's index.
fn with_record(seed: u64, check: impl FnOnce(&mut Cluster, &FakeVoteStore, usize) + Send + 'static) {
    cluster_run(seed, move |seed| {
        let store = FakeVoteStore::default();
        let readers = Some(Readers::every(Duration::from_millis(200)));
        let mut cluster = Cluster::start_with(2, seed, ClusterPlan { readers, ..plan(&store) });
        let leader = wait_for_spare(&mut cluster);
        check(&mut cluster, &store, leader);
        store.heal();
        cluster.come_to_rest();
    });
}

fn trouble(cluster: &mut Cluster, index: usize) -> String {
    cluster.view(index).record_trouble.unwrap_or_default()
}

fn assert_halted(cluster: &mut Cluster, time: Duration) {
    cluster.pass(SECOND / 2);
    let tip = highest_tip(cluster);
    cluster.pass(time);
    assert_eq!(highest_tip(cluster), tip);
}

#[test]
fn the_machines_die_in_turn_and_the_chain_continues() {
    with_record(1, |cluster, _, mut leader| {
        for (round, keep) in [Keep::All, Keep::None, Keep::None, Keep::All].into_iter().enumerate() {
            let victim = if round < 2 { leader } else { 1 - leader };
            cluster.submit(leader, &format!("before{round}=1"));
            cluster.crash(victim, keep);
            let took = make_blocks(cluster);
            println!("round {round}: three blocks after {took:?}");
            assert!(took < SECOND * 3, "{took:?}");
            assert!(cluster.view(1 - victim).record_asked);
            cluster.submit(1 - victim, &format!("alone{round}=1"));
            let reading = cluster.begin_read(1 - victim, Stage::Executed);
            cluster.until("a consistent read", |_| matches!(*reading.borrow(), Some(Ok(_))));
            cluster.restart(victim);
            leader = wait_for_spare(cluster);
        }
    });
}

#[test]
fn an_outage_of_the_store_costs_no_block() {
    with_record(2, |cluster, store, leader| {
        let (term, writes) = (cluster.view(leader).leader.map(|hint| hint.term), store.writes());
        cluster.pass(SECOND * 2);
        assert!(store.writes() <= writes + 1, "only a checkpoint");
        for fault in [RecordFault::Away, RecordFault::Slow(20_000)] {
            store.set_fault(None, Some(fault));
            let before = highest_tip(cluster).0;
            cluster.pass(SECOND * 3);
            assert!(highest_tip(cluster).0 >= before + 30, "{fault:?}");
            assert!((0..2).all(|index| trouble(cluster, index).contains("the store")));
        }
        assert_eq!(cluster.view(leader).leader.map(|hint| hint.term), term);
        cluster.elect(1 - leader);
        make_blocks(cluster);
    });
}

#[test]
fn a_partition_between_the_machines_keeps_the_leader() {
    with_record(3, |cluster, _, leader| {
        // Without blocks both logs stay equal, so only the renewals keep the follower from an election.
        let pause = baton_messages::command::Command::Pause;
        cluster.record(leader, pause(Some("idle".to_owned()))).expect("recorded");
        cluster.pass(SECOND * 3);
        let term = cluster.view(leader).leader.map(|hint| hint.term);
        cluster.partition(&[leader]);
        cluster.pass(SECOND * 4);
        assert_eq!(cluster.view(leader).leader.map(|hint| hint.term), term);
        cluster.record(leader, pause(None)).expect("recorded");
        make_blocks(cluster);
    });
}

#[test]
fn a_leader_without_peer_and_store_is_replaced() {
    with_record(4, |cluster, store, leader| {
        store.set_fault(Some(leader), Some(RecordFault::Away));
        cluster.partition(&[leader]);
        make_blocks(cluster);
        assert_eq!(cluster.leader(), Some(1 - leader));
        store.heal();
        make_blocks(cluster);
        assert_eq!(cluster.leader(), Some(1 - leader));
    });
}

#[test]
fn one_machine_continues_after_each_fault_of_the_store() {
    with_record(5, |cluster, store, leader| {
        cluster.kill(1 - leader);
        for fault in [RecordFault::Away, RecordFault::Late(300), RecordFault::LosesReplies] {
            store.set_fault(None, Some(fault));
            match fault {
                RecordFault::Away => assert_halted(cluster, SECOND),
                // A later read may reveal a write that seemed to fail, which commits its entry.
                _ => cluster.pass(SECOND * 2),
            }
            store.heal();
            make_blocks(cluster);
        }
    });
}

#[test]
fn a_store_slower_than_an_election_allows_a_failover() {
    with_record(6, |cluster, store, leader| {
        store.set_fault(None, Some(RecordFault::Slow(200)));
        cluster.crash(leader, Keep::None);
        println!("three blocks after {:?}", make_blocks(cluster));
    });
}

#[test]
fn a_machine_that_is_behind_does_not_take_over() {
    with_record(7, |cluster, _, leader| {
        cluster.kill(1 - leader);
        // The log is purged meanwhile, so the machine later needs a snapshot.
        cluster.reach(highest_tip(cluster).0 + 100);
        cluster.kill(leader);
        cluster.restart(1 - leader);
        assert_halted(cluster, SECOND * 3);
        assert!(trouble(cluster, 1 - leader).contains("start the other machine"));
        cluster.restart(leader);
        let leader = wait_for_spare(cluster);
        assert!((0..2).any(|index| cluster.metrics(index).raft.snapshots_installed.get() > 0));
        cluster.kill(leader);
        make_blocks(cluster);
    });
}

#[test]
fn a_lost_record_gives_no_vote_until_it_is_replaced() {
    type Lose = fn(&FakeVoteStore);
    let recreate = |store: &FakeVoteStore| {
        let value = store.object().expect("it exists").value;
        store.delete();
        store.put(&value);
    };
    let losses: [(Lose, &str); 3] = [
        (FakeVoteStore::delete, "was deleted"),
        (recreate, "not the one in the membership"),
        (|store| assert!(store.restore_below(1)), "was restored"),
    ];
    with_record(8, move |cluster, store, mut leader| {
        for (lose, reason) in losses {
            cluster.until("a checkpoint", |_| !store.object().expect("it exists").value.contains("null"));
            cluster.pass(SECOND * 5 / 2);
            let lost = record(cluster, leader);
            // The follower must remember the counter through its restart.
            cluster.crash(leader, Keep::None);
            cluster.crash(1 - leader, Keep::None);
            lose(store);
            cluster.restart(1 - leader);
            assert_halted(cluster, SECOND * 2);
            assert!(trouble(cluster, 1 - leader).contains(reason), "{}", trouble(cluster, 1 - leader));
            cluster.restart(leader);
            make_blocks(cluster);
            cluster.change_at_leader(&MemberChange::Remove(RECORD_NAME.to_owned()));
            leader = wait_for_spare(cluster);
            assert_ne!(record(cluster, leader), lost);
        }
        cluster.kill(leader);
        make_blocks(cluster);
    });
}

#[test]
fn a_dead_machine_is_replaced_while_the_record_votes() {
    with_record(9, |cluster, _, leader| {
        cluster.crash(1 - leader, Keep::None);
        make_blocks(cluster);
        let remove = cluster.change(leader, MemberChange::Remove(RECORD_NAME.to_owned()), true);
        assert!(matches!(remove, Err(ChangeError::Refused(_))), "{remove:?}");
        let new = cluster.join();
        cluster.change_at_leader(&MemberChange::Replace { old: name(1 - leader), new: name(new) });
        assert_eq!(wait_for_spare(cluster), leader);
        cluster.kill(leader);
        make_blocks(cluster);
        cluster.restart(leader);
        // The final checks need every machine, so the old one returns as a learner.
        cluster.restart(1 - leader);
        let add = MemberChange::Add { name: name(1 - leader), address: sim::address(1 - leader) };
        cluster.change_at_leader(&add);
    });
}

#[test]
fn an_old_copy_of_a_disk_gets_no_vote_from_the_record() {
    cluster_run(10, |seed| {
        let store = FakeVoteStore::default();
        let mut cluster = Cluster::start_with(2, seed, plan(&store));
        let leader = wait_for_spare(&mut cluster);
        let (old, writes) = (cluster.machine(1 - leader).disk.copy(), store.writes());
        cluster.until("a checkpoint", |_| store.writes() > writes);
        cluster.kill(leader);
        cluster.kill(1 - leader);
        cluster.replace_disk(1 - leader, old);
        cluster.restart(1 - leader);
        cluster.pass(SECOND * 4);
        assert_eq!(cluster.metrics(1 - leader).raft.elections.get(), 0);
    });
}

#[test]
fn the_record_is_added_once_nothing_prevents_it() {
    cluster_run(11, |seed| {
        let store = FakeVoteStore::default();
        store.put("another program's data");
        let mut cluster = Cluster::start_with(2, seed, plan(&store));
        cluster.reach_everywhere(35);
        let leader = cluster.wait_for_leader();
        assert!(trouble(&mut cluster, leader).contains("other data"));
        assert_eq!(store.writes(), 1);
        store.put("");
        let leader = wait_for_spare(&mut cluster);
        assert_eq!(trouble(&mut cluster, leader), "");
        let add = MemberChange::Add { name: "second".to_owned(), address: RECORD_ADDRESS.to_owned() };
        for change in [add, MemberChange::Demote(RECORD_NAME.to_owned())] {
            assert!(matches!(cluster.change(leader, change, true), Err(ChangeError::Refused(_))));
        }
        cluster.come_to_rest();
    });
}

#[test]
fn a_record_that_cannot_be_written_stays_unusable() {
    with_record(2, |cluster, store, leader| {
        store.set_fault(None, Some(RecordFault::ReadOnly));
        cluster.until("a denied checkpoint", |cluster| cluster.metrics(leader).raft.record_usable.get() == 0);
        for _ in 0..30 {
            assert!(trouble(cluster, leader).contains("denies access"));
            cluster.pass(SECOND / 2);
        }
        store.heal();
        wait_for_spare(cluster);
    });
}

/// A full etcd serves reads, and a follower has no reason of its own to write.
#[test]
fn both_members_notice_a_store_that_takes_no_writes() {
    with_record(2, |cluster, store, _| {
        store.set_fault(None, Some(RecordFault::Late(3_600_000)));
        cluster.pass(SECOND * 17);
        for _ in 0..24 {
            assert_eq!([0, 1].map(|index| cluster.metrics(index).raft.record_usable.get()), [0, 0]);
            cluster.pass(SECOND / 2);
        }
        store.heal();
        wait_for_spare(cluster);
    });
}
