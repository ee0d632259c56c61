//! Tests nodes that start after the DA node has pruned the chain's first blocks.

use std::time::Duration;

use baton_actors::retention::archiver::Retention;
use baton_messages::da::{Blob, Namespace};
use baton_messages::types::{DaHeight, Height, Timestamp, Tx};
use sim::{Bucket, FollowPlan, FollowingNode, Machine, Node, Plan, Power, check_follows, sim_run};
use tokio::time::sleep;

const EPOCH: u64 = 10;

/// Returns a chain with an archive, from which new nodes get the blocks that DA has pruned.
fn chain(seed: u64) -> Machine {
    let mut machine = Machine::new(seed);
    machine.genesis.da_epoch_forced_inclusion = EPOCH;
    machine.use_archive(Bucket::default().setup(Retention::default()));
    machine
}

fn force(machine: &Machine, text: &str) -> Tx {
    let tx = sim::tx(text);
    machine.oracle.attempt(&tx);
    machine.ledger.append(vec![Blob { namespace: Namespace::of("forced"), data: tx.0.clone() }]);
    tx
}

/// Produces blocks, first with queued and forced transactions and then without. Returns the last final one.
fn produce(machine: &Machine, forced: bool, rounds: u64) -> Height {
    let made = machine.clone();
    sim_run(5, move || async move {
        let node = Node::start(&Plan { forced, ..Plan::on(made.clone(), Power::default()) });
        sleep(Duration::from_secs(2)).await;
        for _ in 0..rounds {
            let number = made.ledger.head();
            force(&made, &format!("forced{number}=v"));
            node.submit(&format!("k{number}=v")).await.expect("accepted");
            sleep(Duration::from_millis(700)).await;
        }
        let end = made.ledger.head().0 + 70;
        node.until("idle DA blocks", |_| made.ledger.head().0 > end).await;
        node.drain().await;
    });
    machine.open().reader().da_progress().included
}

fn checking(machine: &Machine) -> FollowPlan {
    FollowPlan { forced: true, ..FollowPlan::on(machine.clone(), Power::default()) }
}

#[test]
fn a_full_node_finalizes_wherever_the_tail_cuts_the_chain() {
    let machine = chain(1);
    let goal = produce(&machine, true, 4);
    let last_data = machine.ledger.data_places().into_values().max().expect("there is data");
    for tail in 2..last_data.0 + 4 {
        machine.ledger.prune(DaHeight(tail), Timestamp(0));
        let full = machine.another(1);
        // The second start finds the gap again.
        for _ in 0..2 {
            let plan = checking(&full);
            sim_run(tail, move || async move {
                let node = FollowingNode::start(&plan).await.expect("on");
                node.reach(goal).await;
                sleep(Duration::from_secs(2)).await;
                assert_eq!(node.observer().await.reasons, [""; 0], "tail {tail}");
            });
        }
        check_follows(&full, &machine);
    }
}

#[test]
fn blocks_that_are_younger_than_the_tail_must_be_on_da() {
    let machine = chain(2);
    let goal = produce(&machine, true, 2);
    let made = machine.open().reader().tip().time;
    machine.ledger.prune(DaHeight(20), Timestamp(made.0 - 3_600_000_000_000));
    let (plan, ledger) = (checking(&machine.another(1)), machine.ledger.clone());
    let again = plan.clone();
    sim_run(2, move || async move {
        let node = FollowingNode::start(&plan).await.expect("on");
        node.until("the blocks", |node| node.tip().height >= goal).await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(node.reader().da_progress().included, Height(0));
        assert!(node.observer().await.reasons[0].contains("pruned its blocks below 20"));
    });
    // A DA node that keeps everything fills the gap.
    ledger.prune(DaHeight(0), Timestamp(0));
    sim_run(2, move || async move { FollowingNode::start(&again).await.expect("on").reach(goal).await });
}

#[test]
fn a_censor_is_found_above_the_tail_and_gains_nothing_by_waiting_for_it() {
    let machine = chain(3);
    let (goal, full) = (produce(&machine, false, 8), machine.another(1));
    for tail in [25, machine.ledger.head().0 - 5] {
        machine.ledger.prune(DaHeight(tail), Timestamp(0));
        let plan = checking(&full);
        sim_run(3, move || async move {
            let node = FollowingNode::start_with(&plan, |_| {}).await.expect("on");
            node.until("the blocks", |node| node.tip().height >= goal).await;
            sleep(Duration::from_secs(10)).await;
            assert!(node.reader().held_by().is_some_and(|omission| omission.from.0 > 25), "tail {tail}");
        });
    }
}

#[test]
fn an_old_chain_begins_to_force_above_the_tail() {
    let machine = chain(4);
    produce(&machine, false, 0);
    machine.ledger.prune(DaHeight(machine.ledger.head().0 - 15), Timestamp(0));
    let (goal, plan) = (produce(&machine, true, 2), checking(&machine.another(1)));
    let txs: Vec<_> = machine.ledger.data().into_values().flat_map(|signed| signed.data.txs).collect();
    assert_eq!(txs.iter().filter(|tx| tx.0.starts_with(b"forced")).count(), 2);
    sim_run(4, move || async move { FollowingNode::start(&plan).await.expect("on").reach(goal).await });
}

#[test]
fn a_new_full_node_finalizes_after_the_move_of_a_pruned_chain() {
    let machine = chain(9);
    let goal = produce(&machine, true, 2);
    // The members had pruned all data, and perhaps the first headers.
    for pruned_headers in [0, 20] {
        let mut full = machine.another(1);
        full.ledger = sim::Ledger::default();
        let namespace = Namespace::of("headers");
        // A stranger has posted a genuine header there, long before the move.
        let replayed = machine.ledger.places_of(namespace).remove(0).0;
        let at = full.ledger.append(vec![Blob { namespace, data: replayed }]);
        full.ledger.prune(at, Timestamp(1));
        full.ledger.make_block_at(machine.open().reader().tip().time);
        for (data, _) in machine.ledger.places_of(namespace).into_iter().skip(pruned_headers) {
            full.ledger.append(vec![Blob { namespace, data }]);
        }
        (0..100).for_each(|_| full.ledger.make_block());
        {
            let store = full.open();
            futures::executor::block_on(store.writer(Box::new(|_| {})).begin_follow(DaHeight(1))).unwrap();
            futures::executor::block_on(store.allow_da_move("mocha-5")).unwrap();
        }
        let plan = checking(&full);
        sim_run(9, move || async move {
            let node = FollowingNode::start(&plan).await.expect("on");
            node.reach(goal).await;
        });
    }
}
