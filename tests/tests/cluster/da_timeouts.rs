//! A timeout height shortens the wait for a lost submission, but only where the log shows it.

use std::rc::Rc;
use std::time::Duration;

use baton_actors::availability::da_cost::Meter;
use baton_messages::command::{Command, DaNote, Lane, NoteEntry};
use baton_messages::da_deadline::TIMEOUT_BLOCKS;
use baton_messages::facts::Fact;
use baton_messages::types::{DaHeight, Height};
use baton_ports::da_cost::Pricing;
use baton_storage::Submitting;
use baton_wiring::wiring::Wiring;
use sim::{ClusterPlan, DaCluster, DaState, Hardship, Mishap, cluster_run};

/// Starts three members, of which the first leads.
fn started(signs: [bool; 3], seed: u64) -> DaCluster {
    let mut sim = DaCluster::start_posting(&signs, seed, ClusterPlan::default());
    sim.cluster.elect(0);
    sim.finalize();
    sim
}

fn paid_twice(sim: &DaCluster) -> usize {
    sim.cluster.machine(0).ledger.paid_twice().len()
}

#[test]
fn the_log_has_the_timeout_before_the_transaction_leaves() {
    cluster_run(1, |seed| {
        let mut sim = started([true; 3], seed);
        sim.strike(Mishap::Delay);
        let reader = sim.cluster.reader(0);
        let head = sim.head();
        assert_eq!(reader.da_notes(Lane::Header).submitting, Submitting::Since(head));
        let until = reader.facts().deadline(Lane::Header, reader.da_progress().headers, head);
        assert_eq!(until, Some(DaHeight(head.0 + TIMEOUT_BLOCKS)));
    });
}

#[test]
fn a_lost_submission_costs_ten_da_blocks() {
    for (mishap, blocks) in
        [(Mishap::LostRequest, 11..=12), (Mishap::LostReply, 1..=4), (Mishap::WrongSequence, 1..=3)]
    {
        cluster_run(2, move |seed| {
            let mut sim = started([true; 3], seed);
            sim.strike(mishap);
            let took = sim.blocks_until_included();
            assert!(blocks.contains(&took), "{mishap:?}: {took}");
            assert_eq!((sim.cluster.leader(), paid_twice(&sim)), (Some(0), 0));
        });
    }
}

/// A successor waits exactly until the height in the record.
#[test]
fn the_log_has_the_longer_timeout_of_a_retry() {
    cluster_run(8, |seed| {
        let mut sim = started([true; 3], seed);
        sim.strike(Mishap::LostRequest);
        sim.strike(Mishap::Delay);
        let reader = sim.cluster.reader(0);
        let Submitting::Since(since) = reader.da_notes(Lane::Header).submitting else { panic!("no note") };
        let until = reader.facts().deadline(Lane::Header, reader.da_progress().headers, since);
        assert_eq!(until, Some(DaHeight(since.0 + 2 * TIMEOUT_BLOCKS)));
        sim.cluster.kill(0);
        let took = sim.blocks_until_included();
        assert!((19..=26).contains(&took), "{took}");
    });
}

#[test]
fn a_backlog_becomes_final_under_each_hardship() {
    for (signs, hardship, blocks) in [
        (true, Hardship::Uplink(16_000), 160),
        (false, Hardship::Uplink(32_000), 200),
        // Each lane fits into the first timeout, unless it counts the wait for the other lane.
        (true, Hardship::SlowInclusion(7), 60),
        (true, Hardship::SlowInclusion(14), 160),
        (true, Hardship::Lag(12), 80),
        (true, Hardship::SizeLimit(24_000), 80),
    ] {
        cluster_run(9, move |seed| {
            let mut sim = DaCluster::start_for_hardships(&[signs], seed);
            sim.impose(hardship);
            sim.pile_up(12);
            assert!(sim.is_included_within(blocks), "{hardship:?}: {}", sim.cluster.describe());
            assert_eq!(paid_twice(&sim), 0, "{hardship:?}");
        });
    }
}

#[test]
fn a_repost_between_new_blocks_ends_under_each_hardship() {
    for hardship in [Hardship::Uplink(16_000), Hardship::SizeLimit(24_000)] {
        cluster_run(11, move |seed| {
            let mut sim = DaCluster::start_for_hardships(&[true], seed);
            sim.pile_up(12);
            sim.finalize();
            sim.impose(hardship);
            let reader = sim.cluster.reader(0);
            let posted = reader.da_progress().data;
            let lost = NoteEntry { lane: Lane::Data, blocks: (Height(1), posted), note: DaNote::Lost };
            sim.cluster.record(0, Command::Note(lost)).expect("it leads");
            let has_ended = (0..200).any(|number| {
                sim.cluster.submit(0, &format!("new{number}=1"));
                sim.pass(1);
                reader.lost_ranges().is_empty()
            });
            assert!(has_ended, "{hardship:?}: {:?}", reader.lost_ranges());
            assert!(reader.da_progress().included > posted, "{hardship:?}: finality has waited");
        });
    }
}

#[test]
fn a_transaction_in_an_unreadable_da_block_is_paid_once() {
    for is_killed in [false, true] {
        cluster_run(10, move |seed| {
            let mut sim = started([true; 3], seed);
            sim.strike(Mishap::LostReply);
            sim.cluster.pass(Duration::from_millis(250));
            for index in 0..3 {
                sim.set(index, DaState::LacksBlock, sim.head());
            }
            if is_killed {
                sim.cluster.kill(0);
            }
            sim.blocks_until_included();
            sim.pass(2 * TIMEOUT_BLOCKS);
            assert_eq!(paid_twice(&sim), 0, "killed: {is_killed}");
        });
    }
}

#[test]
fn the_wait_depends_on_the_sender_and_not_on_its_successor() {
    for (signs, blocks) in [([true, false, false], 11..=13), ([false, true, true], 40..=43)] {
        cluster_run(3, move |seed| {
            let mut sim = started(signs, seed);
            // The log keeps the last deadline of another leader.
            for leader in [1, 0] {
                sim.cluster.elect(leader);
                sim.finalize();
            }
            sim.strike(Mishap::Delay);
            sim.cluster.kill(0);
            let took = sim.blocks_until_included();
            assert!(blocks.contains(&took), "{signs:?}: {took}");
        });
    }
}

#[test]
fn without_the_record_a_successor_waits_for_the_mempool() {
    cluster_run(4, |seed| {
        let mut sim = started([true; 3], seed);
        sim.strike(Mishap::LostRequest);
        sim.cluster.record(0, Command::Fact(Fact::Deadline(Lane::Header, None))).unwrap();
        sim.cluster.kill(0);
        assert!(sim.blocks_until_included() > 36);
    });
}

#[test]
fn a_successor_with_a_lagging_da_node_pays_nothing_twice() {
    cluster_run(5, |seed| {
        let mut sim = started([false; 3], seed);
        sim.make_blocks(100);
        sim.finalize();
        sim.strike(Mishap::LostReply);
        for block in 0..34 {
            sim.cluster.pass(Duration::from_millis(250));
            sim.seal(true);
            if block == 12 {
                sim.set(1, DaState::Lagging, DaHeight(sim.head().0 - 30));
                sim.cluster.elect(1);
            }
        }
        sim.finalize();
        assert_eq!(paid_twice(&sim), 0);
    });
}

/// The run without a timeout height shows that the check can fail.
#[test]
fn a_timeout_stops_the_submission_of_a_frozen_leader() {
    for signs in [true, false] {
        cluster_run(6, move |seed| {
            // The request must outlast the freeze, like one that is already in a socket's buffer.
            let adjust =
                |_, wiring: &mut Wiring| wiring.settings.da.request_timeout = Duration::from_secs(60);
            let plan = ClusterPlan { adjust: Some(Rc::new(adjust)), ..ClusterPlan::default() };
            let mut sim = DaCluster::start_posting(&[signs; 3], seed, plan);
            sim.cluster.elect(0);
            sim.finalize();
            sim.strike(Mishap::Delay);
            sim.cluster.freeze(0, true);
            sim.blocks_until_included();
            sim.cluster.freeze(0, false);
            sim.pass(12);
            assert_eq!(paid_twice(&sim) == 0, signs);
        });
    }
}

#[test]
fn every_member_reports_the_price_that_was_paid() {
    cluster_run(7, |seed| {
        let mut sim = started([true, false, false], seed);
        sim.pass(8);
        let measure = |sim: &DaCluster, gas_price| {
            let pricing = Pricing { gas_price, gas_limit: None };
            let mut meter = Meter::new(sim.cluster.reader(2), pricing, Duration::from_secs(1), None);
            meter.advance(sim.tip()).unwrap();
            (meter.paid_gas_price(), meter.rates().unwrap().tia_per_day)
        };
        let price = measure(&sim, None).0.unwrap();
        assert!((price / DaCluster::SIGNED_GAS_PRICE - 1.0).abs() < 0.01, "{price}");
        assert_eq!(measure(&sim, Some(9.0)), measure(&sim, None), "the configured price is not used");
        sim.cluster.elect(1);
        sim.pass(TIMEOUT_BLOCKS * 2);
        assert_eq!(measure(&sim, None).0, None, "a DA node reports no fee");
    });
}
