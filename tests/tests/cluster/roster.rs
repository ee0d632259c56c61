//! Tests the roster: admission, self-repair and preferred leaders.

use std::time::Duration;

use baton_messages::cluster::{HandOff, MemberChange, Resume};
use baton_messages::roster::Roster;
use sim::{Cluster, ClusterPlan, address, cluster_run, name};

use super::{highest_tip, running_cluster};

const SECOND: Duration = Duration::from_secs(1);

/// Starts three voters, of which `n0` leads, and some learners. All up to `n4` are named.
pub(super) fn repairing(seed: u64, learners: usize) -> Cluster {
    let mut cluster = running_cluster(seed);
    cluster.elect(0);
    cluster.edit_roster(&["members n0 n1 n2 n3 n4", "repair-after 2s", "prefer-after 1s"]).expect("a roster");
    for _ in 0..learners {
        cluster.join();
    }
    advance(&mut cluster);
    cluster
}

pub(super) fn advance(cluster: &mut Cluster) {
    let height = highest_tip(cluster).0 + 5;
    cluster.until("new blocks", |it| it.up().all(|index| it.heights()[index].0 >= height));
}

fn members(cluster: &Cluster) -> usize {
    cluster.reader(0).membership().nodes().count()
}

#[test]
fn spares_replace_voters_and_a_returning_voter_is_a_spare() {
    cluster_run(1, |seed| {
        let mut cluster = repairing(seed, 1);
        cluster.kill(0);
        cluster.pass(SECOND * 2);
        assert!(cluster.votes(0), "the time counts from the election");
        cluster.until("the spare to vote", |it| it.votes(3) && !it.votes(0));
        cluster.kill(1);
        advance(&mut cluster);
        cluster.restart(0);
        cluster.until("the old voter to vote", |it| it.votes(0) && !it.votes(1));
        cluster.come_to_rest();
    });
}

#[test]
fn an_empty_disk_and_then_the_right_one_get_the_vote() {
    cluster_run(2, |seed| {
        let mut cluster = repairing(seed, 1);
        let right = cluster.machine(2);
        cluster.kill(2);
        cluster.queue_locally(2, sim::tx("only=here"));
        cluster.pass(SECOND / 4);
        cluster.wipe(2);
        cluster.restart(2);
        cluster.until("the empty disk to vote", |it| it.votes(2) && members(it) == 4);
        cluster.kill(2);
        cluster.remount(2, right);
        cluster.restart(2);
        cluster.pass(SECOND);
        assert!(!cluster.votes(2) && cluster.leader() == Some(0));
        cluster.until("the right disk to vote", |it| it.votes(2) && members(it) == 4);
        assert!(!cluster.votes(3));
        cluster.come_to_rest();
    });
}

#[test]
fn a_witness_with_an_empty_disk_gets_its_vote_back() {
    cluster_run(2, |seed| {
        let mut cluster =
            Cluster::start_with(3, seed, ClusterPlan { witness: Some(2), ..ClusterPlan::default() });
        cluster.reach_everywhere(5);
        cluster.edit_roster(&["members n0 n1 n2", "repair-after 2s"]).expect("a roster");
        advance(&mut cluster);
        cluster.kill(2);
        cluster.wipe(2);
        cluster.restart(2);
        cluster.until("the empty disk to vote", |it| it.votes(2) && members(it) == 3);
    });
}

#[test]
fn the_right_disk_keeps_its_vote_if_it_returns_in_time() {
    cluster_run(3, |seed| {
        let mut cluster = repairing(seed, 0);
        let right = cluster.machine(2);
        cluster.kill(2);
        cluster.wipe(2);
        cluster.restart(2);
        cluster.until("a second disk", |it| members(it) == 4);
        cluster.kill(2);
        cluster.remount(2, right);
        cluster.restart(2);
        cluster.until("the wrong disk to leave", |it| {
            assert!(it.votes(2));
            members(it) == 3
        });
        cluster.come_to_rest();
    });
}

#[test]
fn a_repair_needs_an_order_a_name_and_no_maintenance() {
    cluster_run(4, |seed| {
        let mut cluster = repairing(seed, 1);
        cluster.kill(2);
        for statements in
            [["maintenance on", ""], ["maintenance off", "forget n3"], ["admit n3", "repair-after off"]]
        {
            cluster.edit_roster(&statements).unwrap();
            cluster.pass(SECOND * 4);
            assert!(cluster.votes(2), "{statements:?}");
        }
        cluster.edit_roster(&["repair-after 2s"]).unwrap();
        cluster.until("the spare to vote", |it| it.votes(3));
    });
}

#[test]
fn time_without_a_majority_does_not_count() {
    cluster_run(5, |seed| {
        let mut cluster = repairing(seed, 2);
        let version = cluster.view(0).version;
        cluster.partition(&[1]);
        cluster.kill(2);
        cluster.pass(SECOND * 6);
        cluster.heal();
        cluster.pass(SECOND);
        assert_eq!(cluster.view(0).version, version);
        cluster.until("a spare to vote", |it| it.votes(1) && !it.votes(2));
    });
}

#[test]
fn priorities_choose_the_successor_and_leadership_returns() {
    cluster_run(6, |seed| {
        let mut cluster = repairing(seed, 0);
        cluster.edit_roster(&["admit n0=2 n2=1"]).unwrap();
        advance(&mut cluster);
        // Without priorities, the successors would take turns.
        for _ in 0..2 {
            let order = HandOff { to: None, reason: String::new() };
            let done = cluster.ask(0, |node| async move { node.ports().hand_off.send(order).await });
            assert_eq!(done.unwrap().unwrap().unwrap().to, "n2");
            cluster.pass(SECOND / 2);
            assert_eq!(cluster.leader(), Some(2));
            cluster.until("the return", |it| it.leader() == Some(0));
            advance(&mut cluster);
        }
        cluster.edit_roster(&["maintenance on", "admit n1=3"]).unwrap();
        cluster.pass(SECOND * 3);
        assert_eq!(cluster.leader(), Some(0));
    });
}

#[test]
fn a_preferred_member_that_keeps_failing_waits_ever_longer() {
    cluster_run(7, |seed| {
        let mut cluster = repairing(seed, 0);
        cluster.edit_roster(&["admit n1=1"]).unwrap();
        for wait in [1, 2, 4] {
            cluster.pass(SECOND * wait - SECOND * 3 / 4);
            assert_eq!(cluster.leader(), Some(0));
            cluster.until("the preferred leader", |it| it.leader() == Some(1));
            advance(&mut cluster);
            cluster.elect(0);
        }
    });
}

#[test]
fn only_named_nodes_join_and_forward_commands() {
    cluster_run(8, |seed| {
        let mut cluster = repairing(seed, 0);
        cluster.edit_roster(&["admission named", "forget n3"]).unwrap();
        let new = cluster.join();
        cluster.pass(SECOND * 6);
        assert!(cluster.view(new).waits_for.unwrap().contains("roster admit n3"));
        cluster.change_at_leader(&MemberChange::Add { name: name(new), address: address(new) });
        advance(&mut cluster);
        assert_eq!(cluster.reader(new).roster(), cluster.reader(0).roster());
        assert!(cluster.metrics(new).raft.snapshots_installed.get() > 0);
        let resume = |it: &mut Cluster| {
            it.ask(new, |node| async move { node.ports().resume.send(Resume).await }).unwrap().unwrap()
        };
        assert!(resume(&mut cluster).unwrap_err().to_string().contains("not in the roster"));
        cluster.edit_roster(&["admit N3"]).unwrap();
        resume(&mut cluster).unwrap();
        cluster.join();
        advance(&mut cluster);
    });
}

#[test]
fn no_revocation_cuts_off_the_leader_or_the_quorum() {
    cluster_run(10, |seed| {
        let mut cluster = repairing(seed, 0);
        assert!(cluster.edit_roster(&["revoke n0"]).is_err());
        cluster.edit_roster(&["revoke n1"]).unwrap();
        assert!(cluster.edit_roster(&["revoke n2"]).is_err());
    });
}

#[test]
fn statements_are_read_as_meant_or_refused() {
    let revoke = format!("revoke {} # was bob", ["AB"; 32].join(":"));
    let roster = Roster::default().edited(&[&*revoke, "admit a=7", "admit A"]).unwrap();
    assert!(roster.revokes(&"ab".repeat(32)) && !roster.revokes("bob") && roster.priority("a") == 7);
    let text = roster.to_string();
    assert_eq!(Roster::default().edited(&text.lines().collect::<Vec<_>>()), Ok(roster));
    for wrong in
        ["admit a // b", "admit a=256", "members", "repair-after 10", "prefer-after 0s", &revoke[..60]]
    {
        assert!(Roster::default().edited(&[wrong]).is_err(), "{wrong}");
    }
}

#[test]
fn an_empty_disk_is_told_to_wait_for_its_repair() {
    cluster_run(3, |seed| {
        let mut cluster = repairing(seed, 0);
        cluster.edit_roster(&["repair-after 1h"]).unwrap();
        cluster.kill(2);
        cluster.wipe(2);
        cluster.restart(2);
        cluster.pass(SECOND * 5);
        assert!(cluster.view(2).waits_for.unwrap().contains("repair-after"));
    });
}

#[test]
fn only_automatic_admission_closes_at_the_first_name() {
    let auto =
        Roster::default().edited(&["admit a", "admission auto", "revoke b", "maintenance on"]).unwrap();
    assert!(auto.admits("stranger") && !auto.admits("b") && !auto.names("*"));
    for statement in ["admit c", "members c", "forget a", "admission named"] {
        let named = auto.clone().edited(&[statement]).unwrap();
        assert!(!named.admits("stranger") && !named.members.contains_key("*"), "{statement}");
    }
    assert!(auto.clone().edited(&["admission open", "admit c"]).unwrap().admits("stranger"));
    assert!(Roster::default().edited(&["admit c"]).unwrap().admits("stranger"));
    let text = auto.to_string();
    assert_eq!(Roster::default().edited(&text.lines().collect::<Vec<_>>()), Ok(auto));
}

#[test]
fn a_removal_ends_open_admission_and_deletes_the_name() {
    for mode in ["admission auto", "admission open", "admission named"] {
        let before = Roster::default().edited(&["admit a=2 b", mode]).unwrap();
        let after = before.without("B", &["a", "C"]);
        assert!(!after.admits("b") && !after.admits("stranger"), "{mode}");
        assert!(after.names("a") && after.priority("a") == 2, "{mode}");
        assert_eq!(after.names("c"), mode != "admission named", "{mode}");
    }
}
