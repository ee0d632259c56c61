//! A hiccup of DA costs at most one wait for its mempool, and moves no leader.

use std::rc::Rc;
use std::time::Duration;

use baton_messages::cluster::{HandOff, PrepareStop, StopRefused};
use baton_messages::command::Lane;
use baton_messages::supervisor::Shutdown;
use baton_storage::Submitting;
use baton_wiring::wiring::Wiring;
use sim::DaState::{Current, Fails, Slow};
use sim::{ClusterPlan, DaCall, DaCluster, cluster_run};

use super::da_calls::observe;

const DA_BLOCK: Duration = Duration::from_millis(250);
/// The wait for the mempool, in DA blocks. As on Celestia, it outlasts the DA limit.
const WAIT: u64 = 39;

/// Starts three members, of which the first leads.
fn started(seed: u64) -> DaCluster {
    let adjust = |_, wiring: &mut Wiring| {
        wiring.settings.da_submitter.pool_blocks = WAIT;
        wiring.settings.supervisor.da_limit = DA_BLOCK * 16;
    };
    let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
    let mut sim = DaCluster::start_with(3, seed, true, plan);
    sim.make_blocks(WAIT * 2);
    sim.cluster.elect(0);
    sim.finalize();
    sim
}

fn lose_submission(sim: &mut DaCluster) {
    sim.set(0, Fails(DaCall::Submit), sim.head());
    sim.pass(4);
    sim.set(0, Current, sim.head());
}

fn begin_slow_submission(sim: &mut DaCluster) {
    sim.set(0, Slow, sim.head());
    sim.cluster.pass(DA_BLOCK * 4);
    let reader = sim.cluster.reader(0);
    let before = reader.da_progress().headers;
    sim.seal(false);
    sim.cluster.until("the next announcement", |_| {
        reader.da_progress().headers > before && reader.da_notes(Lane::Header).submitting != Submitting::No
    });
}

/// Requires that the tip reaches DA within this number of DA blocks, and that no blob was paid twice.
fn assert_posted_within(sim: &mut DaCluster, blocks: u64) {
    let goal = sim.tip();
    sim.pass(blocks);
    let ledger = sim.cluster.machine(0).ledger;
    assert!(ledger.tip() >= goal, "{}", sim.cluster.describe());
    assert_eq!(ledger.posted_since(0).len(), ledger.headers().len());
}

#[test]
fn a_lost_submission_moves_no_leader() {
    cluster_run(1, |seed| {
        let mut sim = started(seed);
        lose_submission(&mut sim);
        assert_posted_within(&mut sim, WAIT + 4);
        assert_eq!(observe(&mut sim, 20).0, [0]);
    });
}

#[test]
fn a_leader_that_loses_every_submission_hands_over() {
    cluster_run(2, |seed| {
        let mut sim = started(seed);
        sim.set(0, Fails(DaCall::Submit), sim.head());
        assert_eq!(observe(&mut sim, WAIT * 2).0.len(), 2);
        sim.finalize();
    });
}

#[test]
fn congestion_after_a_halt_moves_no_leader() {
    cluster_run(3, |seed| {
        let mut sim = started(seed);
        sim.cluster.pass(DA_BLOCK * 40);
        for _ in 0..5 {
            sim.seal(true);
            sim.cluster.pass(DA_BLOCK * 2);
        }
        assert_eq!(observe(&mut sim, 10).0, [0]);
        sim.finalize();
    });
}

#[test]
fn a_successor_inherits_the_deadline() {
    cluster_run(4, |seed| {
        let mut sim = started(seed);
        lose_submission(&mut sim);
        let ledger = sim.cluster.machine(0).ledger;
        let posted = ledger.tip();
        sim.pass(20);
        sim.cluster.elect(1);
        sim.pass(10);
        assert_eq!(ledger.tip(), posted, "the mempool may still have it");
        assert_posted_within(&mut sim, WAIT - 30 + 8);
    });
}

#[test]
fn a_clean_stop_sends_the_announced_submission() {
    cluster_run(5, |seed| {
        let mut sim = started(seed);
        begin_slow_submission(&mut sim);
        let stopped = sim.cluster.ask(0, async |node| node.ports().shutdown[0].send(Shutdown).await);
        assert_eq!(stopped, Some(Ok(())));
        sim.cluster.kill(0);
        assert_posted_within(&mut sim, 8);
    });
}

#[test]
fn no_follower_can_stop_while_the_leader_drains() {
    cluster_run(5, |seed| {
        let mut sim = started(seed);
        begin_slow_submission(&mut sim);
        let can_stop = |sim: &mut DaCluster| {
            sim.cluster
                .ask(1, async |node| node.ports().prepare_stop.send(PrepareStop { force: false }).await)
        };
        assert_eq!(can_stop(&mut sim), Some(Ok(Ok(()))));

        let tip = sim.tip();
        let stopped = sim.cluster.begin(0, async |node| node.ports().shutdown[0].send(Shutdown).await);
        sim.cluster.reach_everywhere(tip.0 + 2);
        assert!(stopped.borrow().is_none(), "the leader produces until its submission ends");
        let needed = StopRefused::NoQuorum { left: 1, voters: 3, quorum: 2 };
        assert_eq!(can_stop(&mut sim), Some(Ok(Err(needed))));
    });
}

#[test]
fn the_leader_stays_if_submissions_fail_on_all_members() {
    cluster_run(6, |seed| {
        let mut sim = started(seed);
        (0..3).for_each(|index| sim.set(index, Fails(DaCall::Submit), sim.head()));
        assert_eq!(observe(&mut sim, WAIT * 4).0, [0]);
        (0..3).for_each(|index| sim.set(index, Current, sim.head()));
        assert_eq!(observe(&mut sim, WAIT + 4).0, [0], "the end of the outage moves nothing");
        assert_posted_within(&mut sim, 8);
    });
}

#[test]
fn a_hand_off_at_any_moment_costs_no_wait() {
    cluster_run(7, |seed| {
        let mut sim = started(seed);
        // A slow disk widens the Raft round of the announcement, which follows each DA block.
        (0..3).for_each(|index| sim.cluster.slow_disk(index, Some(Duration::from_millis(5))));
        for moment in 0..25 {
            sim.cluster.pass(Duration::from_millis(moment * 3));
            let leader = sim.cluster.wait_for_leader();
            let request = HandOff { to: None, reason: "scripted".to_owned() };
            let reply = sim.cluster.ask(leader, async move |node| node.ports().hand_off.send(request).await);
            assert!(matches!(reply, Some(Ok(Ok(_)))), "{reply:?}");
            assert_posted_within(&mut sim, 6);
        }
    });
}
