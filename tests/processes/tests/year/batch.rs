//! Runs years side by side, reports each as it ends, and counts what the passed ones have reached.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Instant;
use std::{fs, thread};

use parking_lot::Mutex;

use crate::script::{self, FEATURES, SHAPES, SLIPS, Script, name};
use crate::steps::Kind;
use crate::year::Verdict;
use crate::{known, number, shell, steps, year};

/// Number of a failed year's last commands that are printed.
const SHOWN_COMMANDS: usize = 25;

/// Runs `work` in `BATON_JOBS` threads.
pub fn side_by_side(work: impl Fn() + Sync) {
    thread::scope(|scope| {
        for _ in 0..number("BATON_JOBS").unwrap_or(3) {
            scope.spawn(&work);
        }
    });
}

/// Calls `work` for each item, side by side. Returns the results in any order.
pub fn map<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let (queue, results) = (Mutex::new(items.iter()), Mutex::new(vec![]));
    let next = || queue.lock().next();
    side_by_side(|| {
        while let Some(item) = next() {
            let result = work(item);
            results.lock().push(result);
        }
    });
    results.into_inner()
}

/// Runs the years. Returns the names that no year has reached.
///
/// # Panics
///
/// Panics after the last year if any has a fault that is not known.
pub fn run(scripts: &[Script]) -> Vec<String> {
    let outcomes = map(scripts, |script| {
        let has_failed = Cell::new(false);
        let note = |verdict: &Verdict| {
            has_failed.set(has_failed.get() || known::first_new(script, verdict).is_some())
        };
        let names = run_one(script, &note);
        (script.clone(), names, has_failed.get())
    });
    let (mut reached, mut pairs, mut failed) = (vec![], BTreeSet::new(), vec![]);
    for (script, names, has_failed) in outcomes {
        if has_failed {
            failed.push(script.seed);
        } else if let Some(names) = names {
            reached.extend(names);
            pairs.extend(script.pairs());
        }
    }
    println!("{} of {} years have no new fault", scripts.len() - failed.len(), scripts.len());
    let missed = print_counts(&reached);
    println!("pairs of feature and step: {} of {}", pairs.len(), script::all_pairs().len());
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
    missed
}

/// Runs a year, and passes each verdict to `judge`. Returns the names that it has reached, unless a fault has ended it.
///
/// The directory of a year with a new fault is kept.
pub fn run_one(script: &Script, judge: &dyn Fn(&Verdict)) -> Option<Vec<String>> {
    let directory = tempfile::Builder::new().prefix("year-").tempdir().expect("a temporary directory");
    let (seed, began, faults) = (script.seed, Instant::now(), RefCell::new(vec![]));
    println!("seed {seed} begins in {}: {script}", directory.path().display());
    let collect = |verdict: &Verdict| {
        if known::first_new(script, verdict).is_some() {
            faults
                .borrow_mut()
                .extend(verdict.faults.iter().map(|fault| format!("step {}: {fault}", verdict.step)));
        }
        judge(verdict);
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let outcome = runtime.block_on(Box::pin(year::run(script, directory.path(), &collect)));
    let (seconds, faults) = (began.elapsed().as_secs(), faults.take());
    if faults.is_empty() {
        let ending = outcome.as_ref().map_or("at a known fault", |(_, verdict)| verdict.as_str());
        println!("seed {seed} ended after {seconds} s ({ending})");
    } else {
        let kept = directory.keep();
        let commands = fs::read_to_string(kept.join(shell::COMMANDS)).unwrap_or_default();
        let lines: Vec<_> = commands.lines().collect();
        let shown = if outcome.is_some() { 0 } else { SHOWN_COMMANDS.min(lines.len()) };
        println!(
            "{}\nseed {seed} FAILED after {seconds} s:\n{}\nkept {}\n\
             repeat it, with the same other variables: BATON_SEED={seed} BATON_SEEDS=1 BATON_YEAR='{script}' scripts/year.sh",
            lines[lines.len() - shown..].join("\n"),
            faults.join("\n"),
            kept.display()
        );
    }
    outcome.map(|(reached, _)| reached)
}

/// Returns the names with a count of zero.
fn print_counts(reached: &[String]) -> Vec<String> {
    let steps =
        |kind: Kind| steps::ALL.iter().filter(move |step| step.kind == kind).map(|step| step.name.to_owned());
    let groups: [(_, Vec<_>); 4] = [
        ("deployments", SHAPES.iter().map(name).chain(FEATURES.iter().map(name)).collect()),
        ("procedures", steps(Kind::Procedure).collect()),
        ("outages", steps(Kind::Outage).collect()),
        ("mistakes", steps(Kind::Mistake).chain(SLIPS.iter().map(name)).collect()),
    ];
    let counted = |name| format!("{name} {}", reached.iter().filter(|one| *one == name).count());
    for (title, names) in &groups {
        println!("{title}: {}", names.iter().map(counted).collect::<Vec<_>>().join(", "));
    }
    groups.iter().flat_map(|(_, names)| names).filter(|name| !reached.contains(name)).cloned().collect()
}
