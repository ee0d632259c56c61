//! Tests the removal of members that hold accepted transactions (P3).

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baton_actors::consensus::raft::membership::Refusal;
use baton_messages::cluster::{MemberChange, Pause, Resume};
use baton_messages::command::SHARED_VERSION;
use baton_messages::sequencer::{GetQueueView, Receipt, SubmitError, SubmitTxs};
use baton_messages::status::NodeStatus;
use baton_messages::types::Tx;
use baton_storage::StoreError;
use baton_storage::memory::{Effect, EffectOutcome, Keep};
use baton_wiring::wiring::Wiring;
use bytes::Bytes;
use sim::{Cluster, ClusterPlan, HEARTBEAT, address, cluster_run, name, tx};

use super::highest_tip;

/// Returns a plan with a log long enough for a re-added member to catch up without a snapshot.
fn long_log() -> ClusterPlan {
    ClusterPlan { keep_entries: 100_000, ..ClusterPlan::default() }
}

/// Like `long_log`, with queues that two transactions fill.
fn small_queues() -> ClusterPlan {
    let adjust = |_, wiring: &mut Wiring| wiring.settings.sequencer.max_txs = 2;
    ClusterPlan { adjust: Some(Rc::new(adjust)), ..long_log() }
}

/// Restarts a member with transactions in its local queue. They stay there, because the paused leader's queue is full.
fn hold_locally(cluster: &mut Cluster, leader: usize, member: usize, texts: &[&str]) {
    for text in ["full=1", "full=2"] {
        post(cluster, leader, text).expect("accepted");
    }
    cluster.kill(member);
    for text in texts {
        cluster.queue_locally(member, tx(text));
    }
    cluster.restart(member);
    cluster.pass(Duration::from_secs(1));
}

/// Submits a transaction to a node, and returns the node's reply.
fn post(cluster: &mut Cluster, index: usize, text: &str) -> Result<Vec<Receipt>, SubmitError> {
    let tx = Tx(Bytes::copy_from_slice(text.as_bytes()));
    cluster.machine(index).oracle.attempt(&tx);
    let asked = cluster.ask(index, |node| async move {
        node.ports().sequencer.submit_txs.send(SubmitTxs { txs: vec![tx] }).await
    });
    asked.expect("the node runs").expect("the sequencer answers in every state")
}

fn waiting(cluster: &mut Cluster, index: usize) -> usize {
    let asked =
        cluster.ask(index, |node| async move { node.ports().sequencer.view.send(GetQueueView).await });
    asked.expect("the node runs").expect("the sequencer answers in every state").txs
}

/// Pauses production, so that accepted transactions stay queued. Returns the leader.
fn pause(cluster: &mut Cluster) -> usize {
    cluster.until("entries of the version of a pause", |cluster| {
        cluster.up().all(|index| cluster.reader(index).command_version() >= SHARED_VERSION)
    });
    let leader = cluster.wait_for_leader();
    let asked = Pause { reason: "scripted".to_owned() };
    let answer = cluster.ask(leader, |node| async move { node.ports().pause.send(asked).await });
    answer.expect("it runs").expect("raft answers").expect("it leads");
    cluster.pass(Duration::from_millis(300));
    leader
}

fn resume(cluster: &mut Cluster, leader: usize) {
    let answer = cluster.ask(leader, |node| async move { node.ports().resume.send(Resume).await });
    answer.expect("it runs").expect("raft answers").expect("it is paused");
}

fn has_txs(member: usize, count: u64) -> Refusal {
    Refusal::HasTxs { name: name(member), count }
}

fn refuses_posts(cluster: &mut Cluster, index: usize, text: &str) {
    let posted = post(cluster, index, text);
    assert!(
        matches!(&posted, Err(SubmitError::NotReady(reason)) if reason.contains("`baton cluster add`")),
        "P3: no leader would ever take it: {posted:?}"
    );
}

/// Regression test: a removed member kept accepting transactions, even after a restart. No leader would ever
/// receive these transactions.
#[test]
fn a_removed_member_rejects_transactions_until_it_is_readded() {
    cluster_run(71, |seed| {
        let mut cluster = Cluster::start_with(4, seed, long_log());
        cluster.reach_everywhere(5);
        let leader = cluster.wait_for_leader();
        let out = (leader + 1) % 4;
        cluster.change_at_leader(&MemberChange::Remove(name(out)));
        cluster.pass(HEARTBEAT * 3);
        refuses_posts(&mut cluster, out, "removed=1");
        // The node must still know of its removal after an election and after a restart.
        cluster.elect((leader + 2) % 4);
        cluster.pass(Duration::from_secs(1));
        refuses_posts(&mut cluster, out, "elected=1");
        cluster.kill(out);
        cluster.restart(out);
        cluster.pass(Duration::from_secs(1));
        refuses_posts(&mut cluster, out, "restarted=1");
        assert_eq!(waiting(&mut cluster, out), 0);
        assert!(cluster.view(out).members.is_empty(), "its membership is outdated");
        // An operator adds the node again.
        cluster.change_at_leader(&MemberChange::Add { name: name(out), address: address(out) });
        cluster.pass(HEARTBEAT * 10);
        assert_eq!(cluster.view(out).waits_for, None);
        cluster.submit(out, "added=1");
        cluster.until("its transaction to be in the chain", |cluster| {
            let reader = cluster.reader(out);
            let holds = |height| {
                let block = reader.block(baton_messages::types::Height(height)).ok().flatten();
                block.is_some_and(|block| block.txs().iter().any(|tx| &tx.0[..] == b"added=1"))
            };
            (1..=reader.tip().height.0).any(holds)
        });
        cluster.come_to_rest();
    });
}

/// A removed member's queued transactions are never committed. So the leader must refuse to remove a member
/// whose queue is not empty.
#[test]
fn removing_a_live_member_fails_while_it_holds_accepted_txs() {
    cluster_run(73, |seed| {
        let mut cluster = Cluster::start_with(4, seed, small_queues());
        let fresh = cluster.join();
        cluster.reach_everywhere(10);
        let leader = pause(&mut cluster);
        let out = (leader + 1) % 4;
        hold_locally(&mut cluster, leader, out, &["a=1", "b=1"]);
        let remove = MemberChange::Remove(name(out));
        let replace = MemberChange::Replace { old: name(out), new: name(fresh) };
        for change in [&remove, &replace] {
            assert_eq!(cluster.change(leader, change.clone(), false), Err(has_txs(out, 2).into()));
        }
        // Demoting the member is allowed, because a learner still forwards its queue to the leader.
        cluster.change(leader, MemberChange::Demote(name(out)), false).expect("three voters are left");
        assert_eq!(cluster.change(leader, remove.clone(), false), Err(has_txs(out, 2).into()));
        resume(&mut cluster, leader);
        while waiting(&mut cluster, out) > 0 {
            cluster.pass(HEARTBEAT);
        }
        cluster.change(leader, remove, false).expect("it holds nothing");
        cluster.pass(HEARTBEAT * 3);
        refuses_posts(&mut cluster, out, "c=1");
        cluster.crash(out, Keep::All);
        let height = highest_tip(&cluster);
        cluster.reach(height.0 + 5);
        cluster.check();
    });
}

/// Makes all writes of a node fail, including those that reopen the store.
fn fail_disk(cluster: &mut Cluster, index: usize) {
    cluster.machine(index).disk.set_hook(Some(Arc::new(|effect| match effect {
        Effect::BeforeWrite => EffectOutcome::Fail(StoreError::Io("scripted".to_owned())),
        _ => EffectOutcome::Continue,
    })));
    let written = cluster.ask(index, |node| async move {
        node.store().queue().append(vec![tx("fails=1")], node.tip().height).await
    });
    assert!(matches!(written, Some(Err(_))), "{written:?}");
}

/// A member sends no status while it reopens its store. It is still alive and still holds its queue, so the
/// leader must refuse to remove it.
#[test]
fn removal_does_not_treat_a_member_with_a_failed_disk_as_dead() {
    cluster_run(75, |seed| {
        let mut cluster = Cluster::start_with(4, seed, small_queues());
        cluster.reach_everywhere(5);
        let leader = pause(&mut cluster);
        let out = (leader + 1) % 4;
        hold_locally(&mut cluster, leader, out, &["a=1"]);
        fail_disk(&mut cluster, out);
        cluster.pass(Duration::from_secs(2));
        let refused = cluster.change(leader, MemberChange::Remove(name(out)), false);
        assert_eq!(refused, Err(has_txs(out, 1).into()));
    });
}

/// Regression test: a removed node asked a member whether it still belonged to the cluster. That member was
/// reopening its store, so its Raft instance was down and it did not know the membership. The removed node
/// mistook the reply for a yes.
#[test]
fn a_removed_member_stays_removed_while_others_reopen_stores() {
    cluster_run(76, |seed| {
        let mut cluster = Cluster::start_with(2, seed, long_log());
        cluster.reach_everywhere(5);
        let leader = cluster.wait_for_leader();
        let out = 1 - leader;
        cluster.change(leader, MemberChange::Remove(name(out)), true).expect("a person insists");
        cluster.pass(HEARTBEAT * 3);
        refuses_posts(&mut cluster, out, "a=1");
        fail_disk(&mut cluster, leader);
        for _ in 0..20 {
            cluster.pass(HEARTBEAT * 3);
            refuses_posts(&mut cluster, out, "b=1");
        }
    });
}

/// A removal normally requires that the member's queue is empty. The leader skips this check for a forced
/// removal, and for a dead member.
#[test]
fn a_member_holding_txs_is_removed_if_forced_or_dead() {
    for by_force in [true, false] {
        cluster_run(74, move |seed| {
            let mut cluster = Cluster::start_with(4, seed, small_queues());
            cluster.reach_everywhere(5);
            let leader = pause(&mut cluster);
            let out = (leader + 1) % 4;
            hold_locally(&mut cluster, leader, out, &["a=1"]);
            if !by_force {
                cluster.kill(out);
                cluster.pass(Duration::from_secs(2));
            }
            let remove = MemberChange::Remove(name(out));
            cluster.change(leader, remove, by_force).expect("nothing is asked of it");
            // The transaction is still on the node's disk, and is forwarded once the node is a member again.
            if !by_force {
                cluster.restart(out);
            }
            cluster.pass(Duration::from_secs(1));
            refuses_posts(&mut cluster, out, "b=1");
            cluster.change_at_leader(&MemberChange::Add { name: name(out), address: address(out) });
            resume(&mut cluster, leader);
            cluster.come_to_rest();
        });
    }
}

#[test]
fn a_removed_member_advises_no_restore() {
    cluster_run(71, |seed| {
        let mut cluster = Cluster::start(4, seed);
        cluster.reach_everywhere(5);
        let out = (cluster.wait_for_leader() + 1) % 4;
        cluster.change_at_leader(&MemberChange::Remove(name(out)));
        cluster.kill(out);
        cluster.pass(Duration::from_secs(1));
        cluster.restart(out);
        cluster.pass(Duration::from_secs(5));
        let supervisor = cluster.ask(out, |node| async move { node.supervisor().await });
        let status = NodeStatus { supervisor, cluster: Some(cluster.view(out)), ..NodeStatus::default() };
        assert!(status.removal().is_some_and(|it| it.contains("was removed")), "{status:?}");
        let reasons = baton_messages::reason::describe(&status.supervisor.unwrap().eligibility.reasons);
        assert!(
            reasons.contains("takeover: this node was removed") && !reasons.contains("restore"),
            "{reasons}"
        );
    });
}
