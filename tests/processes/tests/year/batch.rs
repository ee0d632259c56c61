//! Runs years side by side, reports each as it ends, and counts what the passed ones have reached.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use std::{fs, panic, thread};

use crate::script::{self, FEATURES, SHAPES, SLIPS, Script, name};
use crate::{number, shell, steps, year};

/// Runs `BATON_JOBS` years at a time. Returns the names that no year has reached.
///
/// # Panics
///
/// Panics after the last year if any has failed.
pub fn run(scripts: &[Script]) -> Vec<String> {
    let next = AtomicUsize::new(0);
    let work = || {
        let queue = std::iter::from_fn(|| scripts.get(next.fetch_add(1, Ordering::Relaxed)));
        queue.map(|script| (script, run_one(script))).collect::<Vec<_>>()
    };
    let outcomes: Vec<_> = thread::scope(|scope| {
        let jobs: Vec<_> = (0..number("BATON_JOBS").unwrap_or(3)).map(|_| scope.spawn(work)).collect();
        jobs.into_iter().flat_map(|job| job.join().expect("failures are caught")).collect()
    });
    let (mut reached, mut pairs, mut failed) = (vec![], BTreeSet::new(), vec![]);
    for (script, outcome) in outcomes {
        match outcome {
            Some(names) => {
                reached.extend(names);
                pairs.extend(script.pairs());
            }
            None => failed.push(script.seed),
        }
    }
    println!("{} of {} years passed", scripts.len() - failed.len(), scripts.len());
    let missed = print_counts(&reached);
    println!("pairs of feature and step: {} of {}", pairs.len(), script::all_pairs().len());
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
    missed
}

/// Returns the names that the year has reached, or `None` if it has failed.
fn run_one(script: &Script) -> Option<Vec<String>> {
    let directory = tempfile::Builder::new().prefix("year-").tempdir().expect("a temporary directory");
    let (seed, began) = (script.seed, Instant::now());
    let outcome = panic::catch_unwind(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(year::run(script, directory.path()))
    });
    let seconds = began.elapsed().as_secs();
    match outcome {
        Ok((reached, verdict)) => {
            println!("seed {seed} passed in {seconds} s ({verdict}): {script}");
            Some(reached)
        }
        Err(panic) => {
            let kept = directory.keep();
            let commands = fs::read_to_string(kept.join(shell::COMMANDS)).unwrap_or_default();
            let cause = panic.downcast_ref::<String>().map(String::as_str);
            let cause = cause.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            println!(
                "{commands}seed {seed} FAILED after {seconds} s: {cause}\nkept {}\n\
                 repeat it: BATON_SEED={seed} BATON_SEEDS=1 BATON_YEAR='{script}' scripts/year.sh",
                kept.display()
            );
            None
        }
    }
}

/// Returns the names with a count of zero.
fn print_counts(reached: &[String]) -> Vec<String> {
    let steps = |are_mistakes| {
        steps::ALL.iter().filter(move |step| step.is_mistake == are_mistakes).map(|step| step.name.to_owned())
    };
    let groups: [(_, Vec<_>); 3] = [
        ("deployments", SHAPES.iter().map(name).chain(FEATURES.iter().map(name)).collect()),
        ("procedures", steps(false).collect()),
        ("mistakes", steps(true).chain(SLIPS.iter().map(name)).collect()),
    ];
    let counted = |name| format!("{name} {}", reached.iter().filter(|one| *one == name).count());
    for (title, names) in &groups {
        println!("{title}: {}", names.iter().map(counted).collect::<Vec<_>>().join(", "));
    }
    groups.iter().flat_map(|(_, names)| names).filter(|name| !reached.contains(name)).cloned().collect()
}
