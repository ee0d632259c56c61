//! Regression tests for bugs found in other projects.
//!
//! Each test is named after the upstream issue or commit. Its comment describes the upstream bug.

use std::time::Duration;

use actix::{Actor, Context};
use baton_actors::leadership::supervisor::plan::{Action, Plan};
use baton_messages::cluster::DiskSpace;
use baton_messages::cluster::{HandOff, HandOffError, MemberChange};
use baton_messages::supervisor::{DiskHealthChanged, GetSupervisorView, SupervisorView};
use baton_messages::types::{Grant, Height, Role, Term};
use baton_storage::memory::Keep;
use baton_wiring::wiring::producer;
use sim::history::{Among, Deed, DiskFault, EngineFault, EventKind, History, Left, Outcome, What, Who};
use sim::{Cluster, ClusterPlan, Cut, HEARTBEAT, cluster_run, name};

use super::{highest_tip, running_cluster};

/// Runs a three-node history with only these faults, and asserts that no promise is broken.
fn run_faults(seed: u64, deeds: &[(u64, What)]) -> Outcome {
    let deeds = deeds.iter().map(|(at_ms, what)| Deed { at_ms: *at_ms, what: what.clone() }).collect();
    let history = History { deeds, ..History::calm(seed) };
    let outcome = history.run();
    assert_eq!(outcome.broken, None, "{}", sim::story::story(&history, &outcome));
    outcome
}

/// Returns the longest interval without a commit between two times, in milliseconds.
fn longest_pause(outcome: &Outcome, from_ms: u64, to_ms: u64) -> u64 {
    let blocks = outcome.events.iter().filter(|event| matches!(event.what, EventKind::Committed { .. }));
    let times = blocks.map(|event| event.at_ms).filter(|at_ms| (from_ms..=to_ms).contains(at_ms));
    let times: Vec<u64> = std::iter::once(from_ms).chain(times).chain([to_ms]).collect();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

/// Returns the nodes that became leader, in order. Ignores the fault-free phase at the end of the history.
fn leaders(outcome: &Outcome) -> Vec<usize> {
    let done = outcome.events.iter().take_while(|event| event.what != EventKind::RestBegins);
    let leads = done.filter(|event| matches!(event.what, EventKind::Leads { .. }));
    leads.filter_map(|event| event.node).collect()
}

fn view(cluster: &mut Cluster, index: usize) -> SupervisorView {
    let asked =
        cluster.ask(index, |node| async move { node.ports().supervisor.send(GetSupervisorView).await });
    asked.expect("the node runs").expect("the supervisor answers")
}

fn term(cluster: &mut Cluster, index: usize) -> Term {
    cluster.view(index).leader.map_or(Term(0), |leader| leader.term)
}

/// The leader's disk write hung without an error. Heartbeats continued, and the chain stalled forever.
#[test]
fn hashicorp_raft_503_a_leader_whose_disk_hangs_is_succeeded() {
    let hang = What::Disk { node: Who::Leader, fault: DiskFault::Hang, for_ms: 5_000 };
    let outcome = run_faults(1, &[(2_000, hang)]);
    let pause = longest_pause(&outcome, 2_000, 7_000);
    assert!(pause < 2_500, "no block for {pause} ms while the disk hung");
}

/// A leader with a full disk panicked and was re-elected, repeatedly for ten minutes.
#[test]
fn hashicorp_raft_614_a_leader_whose_disk_is_full_is_succeeded() {
    let full = What::Disk { node: Who::Leader, fault: DiskFault::Full, for_ms: 5_000 };
    let outcome = run_faults(2, &[(2_000, full)]);
    let pause = longest_pause(&outcome, 2_000, 7_000);
    assert!(pause < 2_500, "no block for {pause} ms while the disk was full");
}

/// A heartbeat of a newer term arrived while the leader was still appending in the older term.
#[test]
fn hashicorp_raft_695_late_requests_of_old_leaders_are_ignored() {
    let hold = |to| What::Hold { from: Who::Leader, to: Who::Follower(to), for_ms: 900 };
    let deeds: Vec<(u64, What)> =
        (1..6).flat_map(|round| [(round * 1_500, hold(0)), (round * 1_500, hold(1))]).collect();
    let outcome = run_faults(3, &deeds);
    assert!(leaders(&outcome).len() > 1, "nobody was succeeded: nothing came late");
}

/// A node lost and regained leadership between two checks of its role, so it did not notice the loss.
#[test]
fn nomad_4749_regained_leadership_requires_a_new_grant() {
    let mut plan = Plan::new();
    plan.leadership_changed(Term(1), Role::Leader);
    plan.executed_to(Height(5));
    let grant = |term| Grant { term: Term(term) };
    assert_eq!(plan.term_applied(Term(1), Height(5)), [Action::StartProducers(grant(1))]);
    let stopped = plan.leadership_changed(Term(3), Role::Leader);
    assert!(matches!(stopped[..], [Action::StopProducers(_)]), "{stopped:?}");
    plan.producers_ended();
    assert_eq!(plan.term_applied(Term(3), Height(5)), [Action::StartProducers(grant(3))]);
}

/// With four or more voters, an entry was committed without a quorum.
#[test]
fn openraft_1802_a_leader_without_a_majority_commits_nothing() {
    for count in [4, 5] {
        cluster_run(11, move |seed| {
            let mut cluster = Cluster::start(count, seed);
            cluster.reach_everywhere(5);
            let leader = cluster.wait_for_leader();
            let beside = (leader + 1) % count;
            cluster.partition(&[leader, beside]);
            // An entry in flight may still commit.
            cluster.pass(Duration::from_millis(50));
            let stood = cluster.reader(leader).tip().height;
            cluster.pass(Duration::from_secs(3));
            assert!(cluster.reader(leader).tip().height <= stood.next(), "{count} voters");
            cluster.heal();
            cluster.come_to_rest();
        });
    }
}

/// A restarted node reported ready before it had applied the committed entries.
#[test]
fn openraft_1246_a_restart_applies_committed_entries_first() {
    cluster_run(12, |seed| {
        let mut cluster = Cluster::start(3, seed);
        for round in 0..5_u64 {
            let height = highest_tip(&cluster);
            cluster.reach(height.0 + 5);
            cluster.pass(Duration::from_millis(round * 13));
            let before = highest_tip(&cluster);
            (0..3).for_each(|index| cluster.crash(index, Keep::All));
            (0..3).for_each(|index| cluster.restart(index));
            let granted = loop {
                cluster.pass(Duration::from_millis(5));
                if let Some(index) = (0..3).find(|index| view(&mut cluster, *index).grant.is_some()) {
                    break index;
                }
            };
            assert!(cluster.reader(granted).tip().height >= before, "S16");
        }
        cluster.come_to_rest();
    });
}

/// Appends completed out of order, so a node acknowledged entries that it had not stored yet.
#[test]
fn openraft_1960_slow_disk_appends_are_acknowledged_in_order() {
    let slow = |node| What::Disk { node, fault: DiskFault::Slow(25), for_ms: 4_000 };
    let crash = What::Crash { node: Who::Leader, left: Left::Nothing, down_ms: 200 };
    let deeds = [
        (1_000, slow(Who::Node(0))),
        (1_000, slow(Who::Node(1))),
        (1_500, slow(Who::Node(2))),
        (3_000, crash.clone()),
        (4_000, crash),
    ];
    run_faults(4, &deeds);
}

/// A snapshot replaced the current membership with an older one.
#[test]
fn openraft_1808_a_snapshot_does_not_restore_old_membership() {
    cluster_run(13, |seed| {
        let plan = ClusterPlan { snapshot_after: 10, keep_entries: 2, ..ClusterPlan::default() };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.reach_everywhere(30);
        let third = cluster.join();
        cluster.reach_everywhere(60);
        let away = (0..3).find(|index| cluster.leader() != Some(*index)).expect("three");
        cluster.kill(away);
        cluster.change_at_leader(&MemberChange::Remove(name(third)));
        let height = highest_tip(&cluster);
        cluster.reach(height.0 + 60);
        cluster.restart(away);
        let height = highest_tip(&cluster);
        cluster.until("the node to be level", |cluster| cluster.heights()[away] > height);
        let leader = cluster.wait_for_leader();
        let members = |cluster: &mut Cluster, index| {
            cluster.view(index).members.into_iter().map(|member| member.member.name).collect::<Vec<_>>()
        };
        assert_eq!(members(&mut cluster, away), members(&mut cluster, leader));
    });
}

/// Election timeouts were randomised only once instead of for each election. Two surviving nodes could
/// therefore split the vote forever.
#[test]
fn fluree_db_1845_two_survivors_elect_one_of_them_every_time() {
    cluster_run(14, |seed| {
        let mut cluster = Cluster::start(3, seed);
        cluster.reach_everywhere(3);
        for _ in 0..40 {
            let leader = cluster.wait_for_leader();
            let (height, since) = (highest_tip(&cluster), cluster.elapsed());
            cluster.kill(leader);
            cluster.reach(height.0 + 2);
            let took = cluster.elapsed() - since;
            assert!(took < Duration::from_secs(2), "two survivors took {took:?}");
            cluster.restart(leader);
            let height = highest_tip(&cluster);
            cluster.reach_everywhere(height.0 + 2);
        }
        cluster.come_to_rest();
    });
}

/// An isolated node returned with a higher term and deposed the leader.
#[test]
fn zksync_os_server_1295_a_returning_node_deposes_no_leader() {
    cluster_run(15, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let before = term(&mut cluster, leader);
        for round in 0..10 {
            let away = (leader + 1 + round % 2) % 3;
            cluster.partition(&[away]);
            cluster.pass(Duration::from_millis(700));
            cluster.heal();
            cluster.pass(HEARTBEAT * 10);
        }
        assert_eq!((cluster.leader(), term(&mut cluster, leader)), (Some(leader), before), "S7");
        cluster.come_to_rest();
    });
}

/// A follower handled an append by first truncating its log at the append's first index. It crashed before it
/// had written the new entries, and so lost committed ones.
#[test]
fn async_raft_9540c904_a_crash_in_an_append_loses_no_commit() {
    cluster_run(16, |seed| {
        let mut cluster = Cluster::start(3, seed);
        for effect in 1..30_u64 {
            let height = highest_tip(&cluster);
            cluster.reach_everywhere(height.0 + 2);
            let leader = cluster.wait_for_leader();
            let follower = (leader + 1) % 3;
            cluster.kill(follower);
            cluster.restart_with(follower, Cut::AtEffect(effect));
            cluster.until("the power to go", |cluster| !cluster.lost_power().is_empty());
            cluster.crash(follower, if effect % 2 == 0 { Keep::None } else { Keep::Prefix(1) });
            // Kill the old leader, so that the next quorum must include the crashed follower.
            cluster.kill(leader);
            cluster.restart(follower);
            let height = highest_tip(&cluster);
            cluster.reach(height.0 + 2);
            cluster.restart(leader);
        }
        cluster.come_to_rest();
    });
}

/// The first heartbeat after a restart made a follower commit an entry that the leader did not have.
#[test]
fn async_raft_6202138f_a_heartbeat_commits_only_leader_entries() {
    for seed in 0..6 {
        cluster_run(seed, |seed| {
            let mut cluster = running_cluster(seed);
            let old = cluster.wait_for_leader();
            cluster.pass(Duration::from_millis(seed * 17));
            cluster.partition(&[old]);
            cluster.submit(old, "never=seen");
            cluster.pass(Duration::from_millis(110));
            cluster.kill(old);
            let height = highest_tip(&cluster);
            cluster.reach(height.0 + 5);
            cluster.heal();
            cluster.restart(old);
            cluster.come_to_rest();
        });
    }
}

/// A node that restarted during a membership change considered itself the only member.
#[test]
fn async_raft_6c0ccaf3_a_restarted_node_does_not_elect_itself() {
    for delay in 0..12_u64 {
        cluster_run(delay, move |seed| {
            let mut cluster = Cluster::start(1, seed);
            cluster.reach(5);
            let joined = [cluster.join(), cluster.join()];
            cluster.until("both to be level", |cluster| {
                let heights = cluster.heights();
                joined.iter().all(|index| heights[*index].0 + 2 >= heights[0].0 && heights[0] > Height(5))
            });
            cluster.pass(Duration::from_secs(1));
            let names = joined.iter().map(|index| name(*index)).collect();
            let promote = MemberChange::Promote(names);
            drop(cluster.begin(0, move |node| async move {
                let message =
                    baton_messages::cluster::ChangeMembers { change: promote, version: None, force: false };
                node.ports().cluster.change.send(message).timeout(Duration::from_secs(20)).await
            }));
            cluster.pass(Duration::from_millis(delay));
            cluster.kill(0);
            cluster.partition(&[0]);
            cluster.restart(0);
            cluster.pass(Duration::from_secs(3));
            // The cluster must continue with one chain, whether or not the change had begun.
            cluster.heal();
            cluster.come_to_rest();
        });
    }
}

/// An isolated leader wrongly concluded that it still had a quorum. Its quorum check had an off-by-one error,
/// and required one reply too few.
#[test]
fn async_raft_d60f1e85_an_isolated_leader_reports_its_lost_quorum() {
    cluster_run(17, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        assert!(!view(&mut cluster, leader).lease_lapsed);
        cluster.partition(&[leader]);
        cluster.pass(Duration::from_millis(250));
        let cut_off = view(&mut cluster, leader);
        assert!(cut_off.grant.is_none() || cut_off.lease_lapsed, "{cut_off:?}");
        cluster.heal();
        cluster.come_to_rest();
    });
}

fn report_disk_trouble(cluster: &mut Cluster, index: usize) {
    cluster.ask(index, |node| async move {
        for port in &node.ports().disk {
            port.do_send(DiskHealthChanged {
                trouble: Some("scripted".to_owned()),
                space: DiskSpace::Enough,
            });
        }
    });
}

/// Two unhealthy nodes passed leadership back and forth, and the healthy node never received it.
#[test]
fn optimism_9248_and_18697_the_one_healthy_node_leads() {
    cluster_run(18, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let healthy = (leader + 2) % 3;
        report_disk_trouble(&mut cluster, (leader + 1) % 3);
        report_disk_trouble(&mut cluster, leader);
        cluster.until("the healthy one to lead", |cluster| cluster.leader() == Some(healthy));
        let before = (highest_tip(&cluster), term(&mut cluster, healthy));
        cluster.pass(Duration::from_secs(10));
        assert_eq!((cluster.leader(), term(&mut cluster, healthy)), (Some(healthy), before.1), "S5");
        assert!(highest_tip(&cluster).0 > before.0.0 + 80, "it produces");
    });
}

/// A new leader that was two or more blocks behind could not fetch the missing blocks.
#[test]
fn optimism_22143_and_ev_node_3255_a_member_far_behind_can_lead() {
    cluster_run(19, |seed| {
        let mut cluster = running_cluster(seed);
        let leader = cluster.wait_for_leader();
        let behind = (leader + 1) % 3;
        cluster.partition(&[behind]);
        let height = highest_tip(&cluster);
        cluster.reach(height.0 + 150);
        cluster.heal();
        // Kill the leader, so that the quorum needs the lagging member.
        let height = highest_tip(&cluster);
        cluster.pass(HEARTBEAT * 2);
        cluster.kill(leader);
        cluster.reach(height.0 + 5);
        cluster.elect(behind);
        let height = highest_tip(&cluster);
        cluster.until("blocks by the one that was behind", |cluster| highest_tip(cluster).0 > height.0 + 5);
        assert_eq!(cluster.leader(), Some(behind));
        cluster.restart(leader);
        cluster.come_to_rest();
    });
}

/// A new leader's engine was behind its log.
#[test]
fn optimism_10707_and_ev_node_3330_a_lagging_engine_is_replayed() {
    let lost = |node| What::Engine { node, fault: EngineFault::Lost, for_ms: 100 };
    let deeds = [
        (2_000, lost(Who::Follower(0))),
        (2_010, lost(Who::Follower(1))),
        (2_050, What::Crash { node: Who::Leader, left: Left::All, down_ms: 1_000 }),
    ];
    let outcome = run_faults(5, &deeds);
    let pause = longest_pause(&outcome, 2_000, 6_000);
    assert!(pause < 2_000, "no block for {pause} ms");
}

struct Idle;

impl Actor for Idle {
    type Context = Context<Self>;
}

/// A snapshot was taken before the first block existed.
#[test]
fn optimism_13363_a_snapshot_taken_before_any_block_is_usable() {
    cluster_run(20, |seed| {
        let plan = ClusterPlan {
            snapshot_after: 1,
            keep_entries: 0,
            adjust: Some(std::rc::Rc::new(|_, wiring| wiring.executor = Some(producer("idle", |_| Idle)))),
            ..ClusterPlan::default()
        };
        let mut cluster = Cluster::start_with(3, seed, plan);
        cluster.pass(Duration::from_secs(2));
        let leader = cluster.wait_for_leader();
        let joined = cluster.join();
        cluster.pass(HEARTBEAT);
        cluster.until("the node to have joined", |cluster| {
            cluster
                .reader(joined)
                .applied()
                .is_some_and(|(index, _)| index >= cluster.reader(leader).applied().expect("it leads").0)
        });
        assert_eq!(highest_tip(&cluster), Height(0));
        let names = vec![name(joined)];
        cluster.change_at_leader(&MemberChange::Promote(names));
        let left = |index: usize| index != leader;
        cluster.kill(leader);
        cluster.until("another leader", |cluster| cluster.leader().is_some_and(left));
    });
}

/// A false alarm of the health check caused an unnecessary leadership transfer.
#[test]
fn optimism_14585_a_slow_engine_or_disk_keeps_leadership() {
    let deeds = [
        (2_000, What::Engine { node: Who::Leader, fault: EngineFault::Slow(30), for_ms: 3_000 }),
        (5_500, What::Disk { node: Who::Leader, fault: DiskFault::Slow(20), for_ms: 3_000 }),
    ];
    let outcome = run_faults(6, &deeds);
    assert_eq!(leaders(&outcome).len(), 1, "leadership moved: {:?}", leaders(&outcome));
}

/// A single node stopped producing blocks while it grew into a cluster.
#[test]
fn optimism_17899_growing_from_one_to_three_misses_no_block() {
    cluster_run(21, |seed| {
        let mut cluster = Cluster::start(1, seed);
        cluster.reach(10);
        let joined = [cluster.join(), cluster.join()];
        let (since, height) = (cluster.elapsed(), highest_tip(&cluster));
        cluster.until("both to be level", |cluster| {
            let heights = cluster.heights();
            joined.iter().all(|index| heights[*index].0 + 2 >= heights[0].0)
        });
        cluster.pass(Duration::from_secs(1));
        let names = joined.iter().map(|index| name(*index)).collect();
        cluster.change_at_leader(&MemberChange::Promote(names));
        cluster.pass(Duration::from_secs(2));
        let slots = (cluster.elapsed() - since).as_millis() / 100;
        let made = u128::from(highest_tip(&cluster).0 - height.0);
        assert!(made + 3 >= slots, "{made} blocks in {slots} slots");
        cluster.come_to_rest();
    });
}

/// A client retried a transfer request because the reply was slow. The transfer then ran twice.
#[test]
fn optimism_22925_a_repeated_transfer_request_runs_once() {
    cluster_run(22, |seed| {
        let mut cluster = running_cluster(seed);
        let from = cluster.wait_for_leader();
        let to = (from + 1) % 3;
        let before = term(&mut cluster, from);
        let mut ask = || {
            let asked = HandOff { to: Some(name(to)), reason: "scripted".to_owned() };
            cluster.begin(from, move |node| async move {
                node.ports().hand_off.send(asked).timeout(Duration::from_secs(10)).await
            })
        };
        let (first, second) = (ask(), ask());
        cluster.until("both answers", |_| first.borrow().is_some() && second.borrow().is_some());
        let again = second.borrow_mut().take().expect("an answer").expect("the supervisor answers");
        assert_eq!(again, Err(HandOffError::InProgress));
        cluster.pass(Duration::from_secs(2));
        assert_eq!(cluster.leader(), Some(to), "F1");
        assert_eq!(term(&mut cluster, to).0, before.0 + 1, "F1: one transfer, one term");
        cluster.come_to_rest();
    });
}

/// The status reported a new leader 10 to 148 seconds late.
#[test]
fn ev_node_3265_all_nodes_learn_a_new_leader_within_heartbeats() {
    cluster_run(23, |seed| {
        let mut cluster = running_cluster(seed);
        for _ in 0..5 {
            let old = cluster.wait_for_leader();
            cluster.kill(old);
            cluster.until("another leader", |cluster| cluster.leader().is_some_and(|leader| leader != old));
            cluster.pass(HEARTBEAT * 3);
            let leader = cluster.leader().expect("nothing happens to it");
            for index in cluster.up().collect::<Vec<_>>() {
                let hint = cluster.view(index).leader.expect("it knows");
                assert_eq!(hint.name, name(leader), "n{index}");
            }
            cluster.restart(old);
            let height = highest_tip(&cluster);
            cluster.reach_everywhere(height.0 + 3);
        }
    });
}

/// Two of three disks filled up, and the cluster had no leader. It must recover by itself once there is
/// space.
#[test]
fn horcrux_95_production_resumes_once_full_disks_have_room() {
    let full = |node| What::Disk { node, fault: DiskFault::Full, for_ms: 2_000 };
    let outcome = run_faults(7, &[(2_000, full(Who::Leader)), (2_000, full(Who::Follower(0)))]);
    let pause = longest_pause(&outcome, 6_500, 10_000);
    assert!(pause < 1_000, "no block for {pause} ms although there is room");
}

/// The signer's state was written but not synced.
#[test]
fn tmkms_1220_power_loss_at_a_guard_write_never_double_signs() {
    for after in 1..5 {
        let crash = |at_ms| {
            let (among, left) = (Among::Guard, Left::Nothing);
            (at_ms, What::CrashAt { node: Who::Leader, among, after, left, down_ms: 100 })
        };
        run_faults(after, &[crash(1_000), crash(4_000), crash(7_000)]);
    }
}

/// An acknowledged append was lost in a power failure.
#[test]
fn yugabyte_db_32875_acknowledged_writes_survive_power_loss() {
    cluster_run(24, |seed| {
        let mut cluster = Cluster::start(3, seed);
        for round in 0..8_u64 {
            let height = highest_tip(&cluster);
            cluster.reach(height.0 + 3);
            cluster.pass(Duration::from_millis(round * 11));
            let before = highest_tip(&cluster);
            (0..3).for_each(|index| cluster.crash(index, Keep::None));
            (0..3).for_each(|index| cluster.restart(index));
            cluster.reach(before.0 + 1);
        }
        cluster.come_to_rest();
    });
}

/// When two nodes led in the same term, the event was only logged and the cluster kept running.
#[cfg(feature = "mutations")]
#[test]
fn nuraft_531_two_leaders_in_one_term_fail_the_simulation() {
    use baton_messages::mutation::{Mutation, plant};
    plant(Some(Mutation::FormAlone));
    let broken =
        (0..20).find_map(|seed| History::of(seed).run().broken.filter(|broken| broken.promise == "A8"));
    plant(None);
    assert!(broken.is_some(), "two clusters that formed beside each other were not seen");
}
