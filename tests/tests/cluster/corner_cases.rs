//! Tests rare combinations of faults during elections, membership changes and replication.

use std::time::Duration;

use baton_actors::consensus::raft::Bootstrap;
use baton_actors::consensus::raft::admit::Denial;
use baton_actors::consensus::raft::transport::{CallError, Class};
use baton_actors::consensus::raft::wire::{self, Append, Ballot, Call, Content, RaftCall, Record, Request};
use baton_messages::cluster::DiskSpace;
use baton_messages::cluster::{ChangeMembers, GetCluster, MemberChange};
use baton_messages::supervisor::{DiskHealthChanged, LOW_DISK_MARKER};
use baton_messages::types::{MemberId, Term};
use baton_storage::memory::Keep;
use baton_storage::{LogIdRecord, VoteRecord};
use sim::{Cluster, ClusterPlan, HEARTBEAT, Weather, address, cluster_run, member, name};

use super::running_cluster;

/// Reports a nearly full disk to a member, which makes it ineligible.
fn make_ineligible(cluster: &mut Cluster, index: usize) {
    disk(cluster, index, Some("in trouble by script".to_owned()));
}

fn disk(cluster: &mut Cluster, index: usize, trouble: Option<String>) {
    let is_low = trouble.as_ref().is_some_and(|trouble| trouble.contains(LOW_DISK_MARKER));
    let space = if is_low { DiskSpace::Low } else { DiskSpace::Enough };
    let told = cluster.ask(index, move |node| async move {
        for disk in &node.ports().disk {
            disk.do_send(DiskHealthChanged { trouble: trouble.clone(), space });
        }
    });
    told.expect("the node is up");
}

/// Both followers are low on disk space. The leader must stop producing before their disks fill up
/// completely. A store cannot be reopened on a full disk, so two full disks cost the cluster its quorum.
#[test]
fn p9_nobody_fills_the_disks_without_which_there_is_no_quorum() {
    cluster_run(66, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
        for other in &others {
            disk(&mut cluster, *other, Some(format!("7 {LOW_DISK_MARKER}")));
        }
        cluster.pass(Duration::from_secs(2));
        let height = cluster.heights()[leader];
        cluster.pass(Duration::from_secs(5));
        assert_eq!(cluster.heights(), [height; 3], "P9");
        assert_eq!(cluster.leader(), Some(leader), "nobody could do better");
        assert_eq!(cluster.reader(leader).da_progress().included, height, "P7: what there is goes on to DA");
        disk(&mut cluster, others[0], None);
        cluster.reach(height.0 + 10);
        disk(&mut cluster, others[1], None);
        cluster.come_to_rest();
    });
}

/// The leader is the only eligible member. Its disk hangs, so an entry is committed with only the two
/// followers' copies. The leader then loses that entry in a power failure, and restarts at once. Its log is
/// now too short to win an election.
///
/// The former leader still sends status reports. The followers must not mistake these reports for a sign that
/// it still leads. They must start an election (P6).
#[test]
fn a_leader_that_lost_its_log_tail_does_not_block_elections() {
    cluster_run(61, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
        for other in &others {
            make_ineligible(&mut cluster, *other);
        }
        cluster.hang_disk(leader);
        let before = cluster.heights()[leader];
        cluster.until("the others to have what the leader will lose", |cluster| {
            others.iter().all(|other| cluster.heights()[*other] > before)
        });
        assert_eq!(cluster.leader(), Some(leader), "it leads still");
        let had = cluster.heights()[others[0]];
        cluster.crash(leader, Keep::None);
        cluster.release_disk(leader);
        cluster.pass(HEARTBEAT);
        cluster.restart(leader);
        cluster.pass(HEARTBEAT);
        assert!(cluster.heights()[leader] < had, "it lost its tail");
        // One of the ineligible members must lead until the old leader has caught up. That member must then
        // hand leadership back to the old leader.
        cluster.reach(had.0 + 10);
        assert_eq!(cluster.leader(), Some(leader));
        cluster.come_to_rest();
    });
}

/// The leader and another eligible member are at different sites. The link between the sites is cut, but a
/// witness still reaches both. The leader then becomes ineligible. It receives no status reports from the
/// other site, so it has no hand-off target. The member at the other site must become leader anyway.
#[test]
fn an_unfit_leader_is_replaced_by_a_site_only_a_witness_reaches() {
    cluster_run(64, |seed| {
        let witness = 2;
        let plan = ClusterPlan { witness: Some(witness), ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(5);
        cluster.until("a leader that produces", |cluster| {
            cluster.leader().is_some_and(|leader| leader != witness)
        });
        let leader = cluster.wait_for_leader();
        let other = 1 - leader;
        // Cut only the direction towards the leader. The leader's heartbeats still arrive, so no election
        // starts until the leader itself stops sending them.
        cluster.cut_one_way(other, leader);
        make_ineligible(&mut cluster, leader);
        let before = cluster.heights()[leader];
        cluster.reach(before.0 + 10);
        assert_eq!(cluster.leader(), Some(other));
        cluster.heal();
        cluster.come_to_rest();
    });
}

/// Returns the number of configurations in the applied membership: two during joint consensus.
fn configurations(cluster: &Cluster, index: usize) -> usize {
    cluster.reader(index).membership().membership().get_joint_config().len()
}

/// Returns whether a member's log is in joint consensus.
fn is_joint(cluster: &mut Cluster, index: usize) -> bool {
    let view = cluster.ask(index, |node| async move { node.ports().cluster.view.send(GetCluster).await });
    view.is_some_and(|view| view.is_ok_and(|view| view.joint))
}

fn begin_change(cluster: &mut Cluster, index: usize, change: MemberChange) {
    drop(cluster.begin(index, move |node| async move {
        let message = ChangeMembers { change, version: None, force: false };
        node.ports().cluster.change.send(message).await
    }));
}

/// Regression test: a leader died between the two steps of a joint-consensus membership change. The next
/// leader tried to complete the change, but failed because it was busy with an operator's request. It did not
/// retry. The change stayed unfinished for the whole term, and blocked all other changes and hand-offs.
#[test]
fn a_busy_new_leader_completes_an_unfinished_membership_change() {
    cluster_run(62, |seed| {
        let mut cluster = running_cluster(seed);
        let learner = cluster.join();
        cluster.until("the learner to follow", |cluster| cluster.heights()[learner].0 >= 10);
        // This node runs but is unreachable. A request to add it will keep the next leader busy.
        let mute = cluster.add_machine(Bootstrap::Join((0..3).map(address).collect()));
        cluster.restart(mute);
        cluster.partition(&[mute]);
        cluster.net().set_weather(Weather { min_ms: 8, max_ms: 10, ..Weather::default() });
        let old = cluster.wait_for_leader();
        begin_change(&mut cluster, old, MemberChange::Promote(vec![name(learner)]));
        cluster.pass(Duration::from_millis(4));
        let joint = cluster.reader(old).last_log();
        let others: Vec<usize> = (0..3).filter(|index| *index != old).collect();
        // The replies are lost, so the leader does not learn that the first step is committed.
        for other in [learner].iter().chain(&others) {
            cluster.cut_one_way(*other, old);
        }
        cluster.until("the others to have the first step", |cluster| {
            others.iter().all(|other| cluster.reader(*other).last_log() >= joint)
        });
        assert_eq!(configurations(&cluster, old), 1, "the leader does not know that it is committed");
        cluster.kill(old);
        cluster.heal();
        cluster.partition(&[mute]);
        cluster.until("another leader", |cluster| cluster.leader().is_some_and(|leader| leader != old));
        let next = cluster.wait_for_leader();
        let add = MemberChange::Add { name: name(mute), address: address(mute) };
        begin_change(&mut cluster, next, add);
        cluster.pass(Duration::from_secs(1));
        assert_eq!(configurations(&cluster, next), 2, "it waits for an answer to the question");
        cluster.until("the end of the change", |cluster| configurations(cluster, next) == 1);
        assert_eq!(cluster.leader(), Some(next));
        cluster.come_to_rest();
    });
}

/// The leader dies in the middle of a membership change that replaces a running member. The next leader
/// completes the change. If the operator then repeats the request, it succeeds and changes nothing.
#[test]
fn an_unfinished_replacement_is_completed_by_the_next_leader() {
    cluster_run(67, |seed| {
        let mut cluster = running_cluster(seed);
        let learner = cluster.join();
        cluster.until("the learner to follow", |cluster| cluster.heights()[learner].0 >= 10);
        cluster.net().set_weather(Weather { min_ms: 8, max_ms: 10, ..Weather::default() });
        let first = cluster.wait_for_leader();
        let (out, next) = ((first + 1) % 3, (first + 2) % 3);
        make_ineligible(&mut cluster, out);
        let replace = move || MemberChange::Replace { old: name(out), new: name(learner) };
        begin_change(&mut cluster, first, replace());
        // The change does not begin at once, because the leader first checks that the old member has no
        // queued transactions. Wait until joint consensus has begun.
        while !is_joint(&mut cluster, first) {
            assert!(cluster.elapsed() < Duration::from_secs(60), "the change does not begin");
            cluster.pass(Duration::from_millis(1));
        }
        let joint = cluster.reader(first).last_log();
        for other in [learner, out, next] {
            cluster.cut_one_way(other, first);
        }
        while cluster.reader(next).last_log() < joint {
            assert!(
                cluster.elapsed() < Duration::from_secs(60),
                "the next leader does not get the first step"
            );
            cluster.pass(Duration::from_millis(1));
        }
        assert_eq!(configurations(&cluster, first), 1, "the leader does not know that it is committed");
        cluster.kill(first);
        cluster.heal();
        cluster.until("another leader", |cluster| cluster.leader().is_some_and(|leader| leader != first));
        let next = cluster.wait_for_leader();
        cluster.until("the end of the change", |cluster| {
            configurations(cluster, next) == 1
                && cluster.reader(next).membership().membership().nodes().count() == 3
        });
        let asked = cluster.ask(next, move |node| async move {
            let message = ChangeMembers { change: replace(), version: None, force: false };
            node.ports().cluster.change.send(message).await
        });
        assert!(matches!(asked, Some(Ok(Ok(_)))), "it is done: {asked:?}");
        let height = cluster.heights()[next];
        cluster.reach(height.0 + 10);
    });
}

/// A voter with corrupt memory or code sends invalid Raft requests (P9). The receiver must refuse them before
/// they reach openraft. Such requests can trigger openraft's assertions, leave a gap in the log, or raise the
/// term so high that no election can follow.
#[test]
fn what_contradicts_the_protocol_is_refused_whoever_says_it() {
    cluster_run(63, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let damaged = (0..3).find(|index| *index != leader).expect("three");
        let witness = (0..3).find(|index| ![leader, damaged].contains(index)).expect("three");
        let belongs = cluster.view(leader).cluster.expect("it belongs to a cluster");
        cluster.kill(damaged);
        let (term, last) = cluster.reader(witness).last_log().expect("it has a log");
        let (machine, net) = (cluster.machine(damaged), cluster.net().clone());
        let (own, target) = (member(damaged, &machine), member(witness, &cluster.machine(witness)));
        let id = MemberId::of(machine.storage);
        let elected = |term: Term| VoteRecord { term: term.0 + 1, voted_for: id, committed: true };
        let previous = Some(LogIdRecord { term: term.0, index: last.0 });
        let after = LogIdRecord { term: term.0, index: last.0 + 2 };
        let entries = vec![Record { id: after, content: Content::Blank }];
        let hole = Call::Append(Append { vote: elected(term), previous, committed: None, entries });
        let vote = VoteRecord { term: u64::MAX, voted_for: id, committed: false };
        let ballot = Call::Vote(Ballot { vote, last: Some(after), transfer: true });
        let genesis = machine.genesis.clone();
        let calls = [hole, ballot];
        let boot = 1_000;
        let answers = cluster.ask(leader, move |_| async move {
            let chain = (genesis.chain_id.as_str(), genesis.hash());
            let line = net.attach(&own, chain, boot, machine.lives.clone());
            let mut answers = vec![];
            for call in calls {
                let request = wire::encode(&Request::Raft(RaftCall { cluster: belongs, call }));
                let within = Duration::from_millis(500);
                answers.push(line.call(target.clone(), Class::Append, request, within).await);
            }
            answers
        });
        for answer in answers.expect("the node is up") {
            let denied = matches!(&answer, Err(CallError::Denied(reason)) if reason.starts_with(&Denial::Malformed.to_string()));
            assert!(denied, "{answer:?}");
        }
        assert_eq!(cluster.reader(witness).last_log().map(|(term, _)| term), Some(term));
        cluster.kill(witness);
        cluster.restart(witness);
        let height = cluster.heights()[leader];
        cluster.until("more blocks on both", |cluster| {
            [leader, witness].iter().all(|index| cluster.heights()[*index].0 >= height.0 + 5)
        });
        cluster.check();
    });
}

/// From the moment of its election, the new leader receives no replies. Its heartbeats reach the followers,
/// but it never gets an acknowledgement from a quorum. Another member must replace it.
#[test]
fn a_new_leader_that_is_never_acknowledged_is_replaced() {
    cluster_run(64, |seed| {
        let mut cluster = running_cluster(seed);
        cluster.net().set_weather(Weather { min_ms: 8, max_ms: 10, ..Weather::default() });
        let old = cluster.wait_for_leader();
        let next = (old + 1) % 3;
        let before = cluster.heights()[old];
        // The transfer does not start while a block is in flight, so retry.
        for _ in 0..50 {
            drop(cluster.begin_transfer(old, next));
            cluster.pass(Duration::from_millis(3));
            for _ in 0..40 {
                if cluster.leader() == Some(next) {
                    break;
                }
                cluster.step();
            }
            if cluster.leader() == Some(next) {
                break;
            }
        }
        assert_eq!(cluster.leader(), Some(next));
        for other in (0..3).filter(|index| *index != next) {
            cluster.cut_one_way(other, next);
        }
        let since = cluster.elapsed();
        cluster.until("another leader", |cluster| cluster.leader() != Some(next));
        let took = cluster.elapsed() - since;
        assert!(took < Duration::from_secs(3), "S9: it took {took:?}");
        cluster.reach(before.0 + 5);
        cluster.heal();
        cluster.come_to_rest();
    });
}
