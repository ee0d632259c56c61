//! P13 and P7 hold whatever state each member's own DA node is in.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::cluster::MemberChange;
use baton_messages::da::Namespace;
use baton_messages::types::Hash;
use sim::DaState::{
    self, Away, CatchingUp, Current, Foreign, Hangs, LacksBlock, Lagging, Pruned, RateLimited, Slow, Stuck,
};
use sim::history::da::{DaHistory, SITUATIONS};
use sim::{ClusterPlan, DaCluster, cluster_run, listed_seeds, name};

/// The states that show the blocks after the power cut, and those that do not.
const SEEING: [DaState; 5] = [Current, RateLimited, Pruned, LacksBlock, Slow];
const BLIND: [DaState; 6] = [Away, Stuck, CatchingUp(200), CatchingUp(500), Lagging, Foreign];

/// Number of histories that reach every situation.
const HISTORIES: u64 = 30;

#[test]
fn random_da_nodes_neither_fork_nor_stop_the_chain() {
    let counts = RefCell::new(BTreeMap::from(SITUATIONS.map(|name| (name.to_owned(), 0))));
    let outcomes = RefCell::new(vec![]);
    listed_seeds("random_da_nodes_neither_fork_nor_stop_the_chain", HISTORIES, |seed| {
        let reached =
            DaHistory::of(seed).run().inspect_err(|broken| eprintln!("BATON_SEED={seed}: {}", broken.text));
        outcomes.borrow_mut().push(reached.is_err().then_some(seed));
        for name in reached.unwrap_or_default() {
            *counts.borrow_mut().entry(name).or_default() += 1;
        }
    });
    let (counts, outcomes) = (counts.into_inner(), outcomes.into_inner());
    println!("situations in {} histories: {counts:?}", outcomes.len());
    let failed = Vec::from_iter(outcomes.iter().flatten());
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
    assert!((outcomes.len() as u64) < HISTORIES || counts.values().all(|count| *count > 0), "{counts:?}");
}

/// Makes the disks old, by posting a later header of the key. Then no member may produce. With
/// `is_overruled`, an operator overrules each member that finds no evidence.
fn assert_old_disks_sign_nothing(seed: u64, is_overruled: bool, states: Vec<DaState>) {
    cluster_run(seed, move |seed| {
        let mut sim = DaCluster::start(states.len(), seed, true);
        let (end, mark) = (sim.cut_power(), sim.head());
        sim.pass(300);
        sim.continue_elsewhere(end.next());
        sim.pass(300);
        for (index, draw) in Hash::of(&seed.to_le_bytes()).0.into_iter().enumerate().take(states.len()) {
            sim.set(index, states[index], mark);
            sim.cluster.restart(index);
            sim.pass(u64::from(draw % 3) * 8);
        }
        sim.pass(60);
        for index in 0..states.len() {
            if is_overruled && sim.overrule_if_blind(index) {
                sim.pass(40);
            }
        }
        assert!(
            sim.tip() <= end,
            "P13: with {states:?}, overruled: {is_overruled}; {}",
            sim.cluster.describe()
        );
    });
}

#[test]
fn an_old_disk_finds_its_header_above_a_gap() {
    SEEING.into_iter().for_each(|state| assert_old_disks_sign_nothing(1, true, vec![state]));
}

#[test]
fn a_da_node_that_is_behind_confirms_no_old_disk() {
    BLIND.into_iter().for_each(|state| assert_old_disks_sign_nothing(1, false, vec![state]));
}

#[test]
fn one_da_node_stops_a_majority_of_old_disks() {
    listed_seeds("one_da_node_stops_a_majority_of_old_disks", 16, |seed| {
        let [order, mode, ..] = Hash::of(&seed.to_be_bytes()).0;
        let (seeing, blind) = (SEEING[seed as usize % 5], BLIND[seed as usize % 6]);
        let states = if order < 128 { vec![seeing, blind, blind] } else { vec![blind, seeing, blind] };
        assert_old_disks_sign_nothing(seed, mode >= 64, states);
    });
}

#[test]
fn a_member_that_its_da_node_deceives_heeds_the_others() {
    cluster_run(1, |seed| {
        let mut sim = DaCluster::start(3, seed, true);
        let (end, mark) = (sim.cut_power(), sim.head());
        sim.pass(100);
        sim.continue_elsewhere(end.next());
        // The clock is as far behind as the DA node, so each head looks new.
        sim.set(0, Lagging, mark);
        sim.cluster.jump_clock(0, -25_000);
        for index in 0..2 {
            sim.cluster.restart(index);
            sim.pass(30);
        }
        assert!(sim.tip() <= end, "P13: {}", sim.cluster.describe());
    });
}

#[test]
fn only_a_start_with_a_wrong_clock_pays_for_a_marker() {
    for (hours, markers) in [(0, 0), (8, 1), (-8, 1)] {
        cluster_run(1, move |seed| {
            let mut sim = DaCluster::start(1, seed, true);
            sim.cut_power();
            sim.cluster.jump_clock(0, hours * 3_600_000);
            sim.cluster.restart(0);
            sim.finalize();
            let posted = sim.cluster.machine(0).ledger.places_of(Namespace::of("baton-marker"));
            assert_eq!(
                Vec::from_iter(posted.iter().map(|(blob, _)| blob.len())),
                vec![32; markers],
                "{hours} h"
            );
        });
    }
}

#[test]
fn a_majority_with_one_current_da_node_finalizes() {
    listed_seeds("a_majority_with_one_current_da_node_finalizes", 8, |seed| {
        cluster_run(seed, |seed| {
            let mut sim = DaCluster::start(3, seed, true);
            let ahead = sim.cluster.wait_for_leader();
            let behind = (ahead + 1) % 3;
            sim.cluster.kill(behind);
            sim.pass(1 + seed % 5);
            sim.cut_power();
            let mark = sim.head();
            sim.pass(60);
            sim.set(ahead, [&BLIND[..], &SEEING[2..4]].concat()[seed as usize % 8], mark);
            [ahead, behind].into_iter().for_each(|index| sim.cluster.restart(index));
            sim.finalize();
        });
    });
}

#[test]
fn a_repaired_da_node_ends_the_wait() {
    for state in [Pruned, LacksBlock, Hangs] {
        cluster_run(1, move |seed| {
            let mut sim = DaCluster::start(1, seed, true);
            let (end, mark) = (sim.cut_power(), sim.head());
            sim.pass(60);
            sim.set(0, state, mark);
            sim.cluster.restart(0);
            sim.pass(if state == Hangs { 120 } else { 40 });
            assert!(sim.tip() <= end, "{state:?} counts as empty");
            sim.set(0, Current, mark);
            sim.finalize();
        });
    }
}

#[test]
fn a_restart_continues_the_search_of_a_paused_leader() {
    cluster_run(1, |seed| {
        let mut sim = DaCluster::start(1, seed, true);
        sim.pause();
        sim.pass(8);
        sim.make_blocks(2_000);
        sim.pass(80);
        assert!(sim.take_requests(0) > 2_000);
        sim.cluster.kill(0);
        sim.pass(60);
        sim.cluster.restart(0);
        sim.pass(40);
        let requests = sim.take_requests(0);
        assert!((60..700).contains(&requests), "{requests} requests");
    });
}

#[test]
fn a_new_member_skips_old_da_blocks_but_sees_a_new_fork() {
    cluster_run(1, |seed| {
        let plan = ClusterPlan {
            snapshots_every: Some(20),
            keep_blocks: Some(24),
            replay_window: 10,
            snapshot_after: 20,
            keep_entries: 10,
            ..ClusterPlan::default()
        };
        let mut sim = DaCluster::start_with(3, seed, true, plan);
        sim.pass(400);
        sim.cluster.machine(0).prune_headers();
        sim.cluster.kill(2);
        let new = sim.cluster.join();
        sim.pass(20);
        let requests = sim.take_requests(new);
        assert!(requests < 150, "{requests} requests, for a chain in {} DA blocks", sim.head());

        sim.pass(40);
        sim.cluster.change_at_leader(&MemberChange::Replace { old: name(2), new: name(new) });
        sim.cluster.elect(new);
        sim.finalize();
        let forked = sim.cluster.reader(new).tip().height;
        sim.continue_elsewhere(forked);
        sim.pass(20);
        let evidence = sim.cluster.reader(new).evidence();
        assert_eq!(evidence.first().map(|fork| fork.height), Some(forked), "P13");
    });
}

#[test]
fn a_hanging_da_block_hides_no_later_header() {
    cluster_run(1, |seed| {
        let mut sim = DaCluster::start(1, seed, true);
        let (end, mark) = (sim.cut_power(), sim.head());
        sim.make_blocks(5_000);
        sim.continue_elsewhere(end.next());
        sim.set(0, Hangs, mark);
        sim.cluster.restart(0);
        sim.pass(300);
        let view = sim.cluster.ask(0, async |node| node.supervisor().await).unwrap();
        let reasons = &view.eligibility.reasons;
        assert!(reasons.iter().any(|reason| reason.text.contains("DA has block")), "P13: {view:?}");
    });
}

#[test]
fn one_refused_submission_delays_finality_briefly() {
    let slowest = |refuses| {
        cluster_run(1, move |seed| {
            let mut sim = DaCluster::start(1, seed, true);
            sim.pass(20);
            if refuses {
                sim.refuse_once(0);
            }
            let rounds = (0..4).map(|_| {
                let began = sim.head();
                sim.finalize();
                sim.head().0 - began.0
            });
            rounds.max().unwrap()
        })
    };
    // An unknown outcome would wait for the mempool's expiry, which takes 9 DA blocks.
    let (usual, delayed) = (slowest(false), slowest(true));
    assert!(delayed <= usual + 4, "{delayed} DA blocks instead of {usual}");
}

#[test]
fn members_frozen_during_a_da_halt_wait_for_da() {
    cluster_run(1, |seed| {
        let mut sim = DaCluster::start(3, seed, true);
        (0..3).for_each(|index| sim.cluster.freeze(index, true));
        sim.cluster.pass(Duration::from_secs(33));
        // A block that was in flight may still be committed.
        let end = sim.tip().next();
        (0..3).for_each(|index| sim.cluster.freeze(index, false));
        sim.cluster.pass(Duration::from_secs(15));
        assert!(sim.tip() <= end, "{}", sim.cluster.describe());
        sim.finalize();
    });
}
