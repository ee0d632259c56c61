//! Tests the simulation itself.
//!
//! A seed must give the same run in any process. The simulation must also find every bug that the `mutations`
//! feature plants on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use sim::campaign::Campaign;
use sim::history::{Form, History};

/// Returns the digest of each run of the seeds `0..count`. Runs two histories at a time.
#[allow(clippy::disallowed_methods)] // Two histories run at once, each in its own thread.
fn traces(count: u64) -> BTreeMap<u64, String> {
    let trace = |seed: u64| (seed, History::outcome_of(seed).trace.to_string());
    std::thread::scope(|scope| {
        let even = scope.spawn(|| (0..count).step_by(2).map(trace).collect::<Vec<_>>());
        let odd: Vec<_> = (0..count).skip(1).step_by(2).map(trace).collect();
        even.join().expect("a history never panics").into_iter().chain(odd).collect()
    })
}

#[test]
fn twenty_seeds_reproduce_their_histories_in_any_process() {
    let count = sim::sample(20).max(3);
    let here = traces(count);
    assert_eq!(here.len() as u64, count);
    assert_eq!(here.values().collect::<BTreeSet<_>>().len(), here.len(), "no two are the same");
    let seeds = format!("0..{count}");
    let other = Command::new(env!("CARGO_BIN_EXE_sim")).args(["traces", "--seeds", &seeds]).output();
    let other = other.expect("the program runs");
    assert!(other.status.success(), "{}", String::from_utf8_lossy(&other.stderr));
    let printed = String::from_utf8(other.stdout).expect("text");
    let there: BTreeMap<u64, String> = printed
        .lines()
        .map(|line| line.split_once(' ').expect("seed and digest"))
        .map(|(seed, trace)| (seed.parse().expect("a seed"), trace.to_owned()))
        .collect();
    assert_eq!(there, here);
}

#[test]
fn every_seed_is_run_once_whatever_the_number_of_threads() {
    let mut campaign = Campaign::new("v1", Form::USUAL, 0..3);
    let mut chunks_done = 0;
    let ended = campaign.run(
        2,
        |_, _| {},
        |_| {
            chunks_done += 1;
            Ok::<(), ()>(())
        },
    );
    assert_eq!((ended, chunks_done, campaign.tally.seeds), (Ok(()), 1, 3));
    assert!(campaign.is_done() && campaign.tally.virtual_ms > 3 * 20_000);
    assert!(campaign.to_string().contains("3 of 3"), "{campaign}");
}

#[cfg(feature = "mutations")]
#[test]
#[allow(clippy::disallowed_methods)] // A bug is planted in one thread, so two can be sought at once.
fn each_short_history_finds_its_bug() {
    let lost_from = |first: usize| -> Vec<_> {
        let half = baton_messages::mutation::Mutation::ALL.iter().skip(first).step_by(2);
        half.filter(|mutation| sim::mutants::found_by_short(**mutation).is_none()).collect()
    };
    let lost = std::thread::scope(|scope| {
        let even = scope.spawn(|| lost_from(0));
        [lost_from(1), even.join().expect("a history never panics")].concat()
    });
    assert!(lost.is_empty(), "planted and not found: {lost:?}");
}
