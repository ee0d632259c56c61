//! Tests that followers report the true state of the leader and of DA.

use std::time::Duration;

use baton_messages::raft::GetRaftView;
use baton_messages::report::DaReported;
use baton_ports::health::MIN_SILENCE;
use sim::{Cluster, HEARTBEAT, cluster_run, probe};

use super::running_cluster;

/// Returns whether a member names a leader. Its two views must agree.
fn names_leader(cluster: &mut Cluster, index: usize) -> bool {
    let raft = cluster.ask(index, |node| async move { node.ports().raft.view.send(GetRaftView).await });
    let is_named = raft.expect("the node runs").expect("raft answers").leader.is_some();
    assert_eq!(cluster.view(index).leader.is_some(), is_named);
    is_named
}

#[test]
fn a_member_without_a_quorum_names_no_dead_leader() {
    cluster_run(1, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let (other, alone) = ((leader + 1) % 3, (leader + 2) % 3);
        assert!(names_leader(&mut cluster, alone));
        cluster.kill(other);
        cluster.kill(leader);
        cluster.pass(MIN_SILENCE + HEARTBEAT);
        assert!(!names_leader(&mut cluster, alone));
        cluster.kill(alone);
        cluster.restart(alone);
        cluster.pass(HEARTBEAT * 3);
        assert!(!names_leader(&mut cluster, alone), "its stored vote names the old leader");
        cluster.restart(other);
        cluster.wait_for_leader();
        cluster.pass(HEARTBEAT * 2);
        assert!(names_leader(&mut cluster, alone));
        cluster.come_to_rest();
    });
}

#[test]
fn every_member_reports_the_leaders_da_trouble() {
    cluster_run(2, |seed| {
        // Members exchange DA reports only if they have a recipient, such as the journal.
        let mut cluster =
            Cluster::swapped(3, seed, |_, wiring| wiring.da_reports.push(probe(|_: &DaReported| ()).0));
        cluster.reach_everywhere(5);
        let troubled =
            |cluster: &mut Cluster| (0..3).filter(|at| cluster.view(*at).da_trouble.is_some()).count();
        assert_eq!(troubled(&mut cluster), 0);
        cluster.machine(0).ledger.set_away(true);
        cluster.pass(Duration::from_secs(10));
        assert_eq!(troubled(&mut cluster), 3);
        let follower = (cluster.wait_for_leader() + 1) % 3;
        cluster.kill(follower);
        cluster.restart(follower);
        cluster.pass(HEARTBEAT * 24);
        assert_eq!(troubled(&mut cluster), 3, "the leader repeats its report");
        cluster.machine(0).ledger.set_away(false);
        let tip = cluster.reader(follower).tip().height;
        cluster.until("the blocks on DA", |cluster| cluster.reader(follower).da_progress().included >= tip);
        cluster.pass(Duration::from_secs(2));
        assert_eq!(troubled(&mut cluster), 0);
        cluster.come_to_rest();
    });
}
