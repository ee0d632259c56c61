//! A year of operation: the guides' procedures and ordinary mistakes, in a seeded order, with the real binary.
//!
//! ```text
//! seed -> script (deployment, steps) -> install -> clients start -> step, check, step, check … -> Porcupine
//! ```
//!
//! To add a procedure or a mistake, write a function in `steps/`, and add a row to `steps::ALL`.
#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]
#![allow(clippy::disallowed_types, reason = "only the locks of the node are checked")]

mod batch;
mod checks;
mod clients;
mod headers;
mod hosts;
mod install;
mod operator;
mod porcupine;
mod script;
mod shell;
mod steps;
mod year;

use std::collections::BTreeSet;

use script::Script;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

fn first_seed() -> u64 {
    number("BATON_SEED").unwrap_or_else(|| rand::random::<u32>().into())
}

#[test]
fn a_short_year_keeps_every_promise() {
    let script = "three pruning forced fees control: back-up rotate-key+repeat restore+interrupt";
    batch::run(&[Script::parse(1, script)]);
}

#[test]
fn a_planned_cluster_repairs_itself() {
    batch::run(&[Script::parse(1, "three control: self-repair")]);
}

/// Runs `BATON_SEEDS` years from `BATON_SEED` on. `BATON_YEAR` replaces their scripts.
#[test]
#[ignore = "takes minutes per seed"]
fn seeded_years_keep_every_promise() {
    let (first, count) = (first_seed(), number("BATON_SEEDS").unwrap_or(script::FULL_BATCH));
    let given = std::env::var("BATON_YEAR").ok();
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
    assert!(script::with_all_pairs(0).len() <= 30);
}
