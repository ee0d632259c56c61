//! A year of operation: the guides' procedures, outages and ordinary mistakes, one after the other, with the real binary.
//!
//! ```text
//! seed or pairs -> script (deployment, steps) -> install -> step, check, step, check … -> ending -> Porcupine
//! ```
//!
//! To add a procedure, an outage or a mistake, write a function in `steps/`, and add a row to `steps::ALL`.
#![recursion_limit = "256"]
#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]

mod batch;
mod campaign;
mod checks;
mod clients;
mod commands;
mod da;
#[path = "../damaged_state.rs"]
mod damaged_state;
mod ending;
mod endurance;
mod headers;
mod hosts;
mod install;
mod known;
mod losses;
mod operator;
mod outage;
mod pairs;
mod porcupine;
mod progress;
mod script;
mod settings;
mod shell;
mod steps;
mod year;

use std::collections::BTreeSet;
use std::time::Duration;

use script::Script;
use sim::process::PATIENCE;

fn text(variable: &str) -> Option<String> {
    std::env::var(variable).ok().filter(|text| !text.is_empty())
}

fn number(variable: &str) -> Option<u64> {
    let text = text(variable)?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number, not `{text}`")))
}

fn first_seed() -> u64 {
    number("BATON_SEED").unwrap_or_else(|| rand::random::<u32>().into())
}

/// Returns the time after which a wait fails.
fn patience() -> Duration {
    number("BATON_PATIENCE").map_or(PATIENCE, Duration::from_secs)
}

#[test]
fn a_short_year_keeps_every_promise() {
    let script = format!("{}: move-network restore-from-archive", pairs::DEPLOYMENT);
    batch::run(&[Script::parse(1, &script).beside_other_tests()]);
}

#[test]
fn a_planned_cluster_repairs_itself() {
    batch::run(&[Script::parse(1, "three control: self-repair").without_ending().beside_other_tests()]);
}

/// Runs `BATON_SEEDS` years from `BATON_SEED` on. `BATON_YEAR` replaces their scripts.
#[test]
#[ignore = "takes minutes per seed"]
fn seeded_years_keep_every_promise() {
    let (first, count) = (first_seed(), number("BATON_SEEDS").unwrap_or(script::FULL_BATCH));
    let given = text("BATON_YEAR");
    let script = |seed| given.as_ref().map_or_else(|| Script::of(seed), |text| Script::parse(seed, text));
    let missed = batch::run(&(first..first + count).map(script).collect::<Vec<_>>());
    assert!(given.is_some() || count < script::FULL_BATCH || missed.is_empty(), "not reached: {missed:?}");
}

#[test]
#[ignore = "takes minutes per seed"]
fn every_feature_meets_every_step() {
    batch::run(&script::with_all_pairs(first_seed()));
}

#[test]
#[ignore = "takes hours"]
fn every_step_works_after_every_other() {
    campaign::run(first_seed());
}

#[test]
#[ignore = "takes an hour"]
fn five_members_endure_a_fault_every_minute() {
    let minutes = number("BATON_MINUTES").unwrap_or(60);
    batch::run(&[endurance::script(first_seed(), minutes as usize)]);
}

/// Runs the listed years that have one of the steps in `BATON_STEPS`, or all.
#[test]
#[ignore = "takes minutes per fault"]
fn known_faults_keep_failing() {
    let mut listed = known::all();
    if let Some(steps) = text("BATON_STEPS") {
        listed.retain(|known| steps.split_whitespace().any(|step| known.script.has_step(step)));
    }
    let outcomes = batch::map(&listed, known::Known::still_fails);
    assert!(!outcomes.contains(&false), "delete the lines of fixed faults from known.txt");
}

#[test]
fn any_full_batch_has_every_step_in_every_shape() {
    for first in (0..1_000).step_by(7) {
        let scripts: Vec<_> = (first..first + script::FULL_BATCH).map(Script::of).collect();
        let pairs: BTreeSet<_> = scripts.iter().flat_map(Script::pairs).collect();
        for step in steps::ALL {
            assert!(step.shapes.iter().all(|shape| pairs.contains(&(script::name(shape), step.name))));
        }
        for script in scripts {
            assert!(script.steps.len() >= 10, "{script}");
            assert_eq!(Script::parse(0, &script.to_string()).to_string(), script.to_string());
        }
    }
    assert!(script::with_all_pairs(0).len() <= 50);
}

#[test]
fn most_seeds_have_the_features_of_a_production_chain() {
    let has_all = |script: &Script| script::USUAL_FEATURES.iter().all(|feature| script.has(*feature));
    assert!((0..1_000).map(Script::of).filter(has_all).count() > 600);
}
