//! Runs Ethereum's public execution tests for the forks that this engine supports.
//!
//! `scripts/ethereum-tests.sh` downloads a release of ethereum/execution-spec-tests and runs this module.
//!
//! The tests' transactions pass through the same code as in production: decoding, sender recovery, then
//! `Builder::block`. That function executes them and writes state, tries and receipts. Each test ends by
//! reverting its blocks.

mod blocks;
mod rig;
mod self_check;
mod states;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use baton_messages::sync::Mutex;

/// The outcome of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    /// Holds a description of the mismatch.
    Failed(String),
    /// The test was skipped. Holds the reason: a feature that the test needs and this engine does not
    /// support.
    Skipped(&'static str),
}

/// A callback that receives the fork, name and outcome of each test.
type Report<'a> = dyn FnMut(&str, &str, Outcome) + 'a;

/// A function that runs all tests in the text of one fixture file.
type Run = fn(&str, &mut Report<'_>);

/// A category of tests, with its runner.
struct Kind {
    /// The category's directory in a release.
    folder: &'static str,
    run: Run,
}

const KINDS: [Kind; 2] =
    [Kind { folder: "state_tests", run: states::run }, Kind { folder: "blockchain_tests", run: blocks::run }];

/// Runs one test. A panic fails only that test.
fn outcome(test: impl FnOnce() -> Result<Outcome, String>) -> Outcome {
    match catch_unwind(AssertUnwindSafe(test)) {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(difference)) => Outcome::Failed(difference),
        Err(_) => Outcome::Failed("it panicked".to_owned()),
    }
}

#[derive(Default)]
struct Tally {
    /// Numbers of passed, failed and skipped tests, by folder and fork.
    counts: BTreeMap<(&'static str, String), [usize; 3]>,
    failures: Vec<String>,
    skipped: BTreeMap<&'static str, usize>,
}

impl Tally {
    fn add(&mut self, folder: &'static str, fork: &str, name: &str, outcome: Outcome) {
        let counts = self.counts.entry((folder, fork.to_owned())).or_default();
        match outcome {
            Outcome::Passed => counts[0] += 1,
            Outcome::Failed(difference) => {
                counts[1] += 1;
                println!("FAILED {name} [{fork}]: {difference}");
                self.failures.push(name.to_owned());
            }
            Outcome::Skipped(reason) => {
                counts[2] += 1;
                *self.skipped.entry(reason).or_default() += 1;
            }
        }
    }

    fn print(&self) {
        println!("{:<18}{:<24}{:>8}{:>8}{:>8}", "", "", "passed", "failed", "skipped");
        let mut all = [0; 3];
        for ((folder, fork), counts) in &self.counts {
            println!("{folder:<18}{fork:<24}{:>8}{:>8}{:>8}", counts[0], counts[1], counts[2]);
            all.iter_mut().zip(counts).for_each(|(all, count)| *all += count);
        }
        self.skipped.iter().for_each(|(reason, count)| println!("skipped {count}: {reason}"));
        println!("{} passed, {} failed, {} skipped", all[0], all[1], all[2]);
    }
}

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "json") {
            found.push(path);
        }
    }
}

#[test]
#[ignore = "the public tests are missing: scripts/ethereum-tests.sh fetches and runs them"]
fn ethereums_public_tests_pass() {
    let variable = |name| std::env::var(name).ok();
    let root =
        PathBuf::from(variable("BATON_ETHEREUM_TESTS").expect("BATON_ETHEREUM_TESTS names a directory"));
    let only = variable("BATON_ETHEREUM_ONLY").unwrap_or_default();
    let tally = Mutex::new(Tally::default());
    for Kind { folder, run } in KINDS {
        let mut found = vec![];
        files(&root.join(folder), &mut found);
        found.retain(|path| path.to_string_lossy().contains(&only));
        let next = Mutex::new(found.into_iter());
        let work = || {
            while let Some(path) = { next.lock().next() } {
                let text = std::fs::read_to_string(&path).unwrap();
                run(&text, &mut |fork, name, outcome| tally.lock().add(folder, fork, name, outcome));
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..std::thread::available_parallelism().map_or(1, Into::into) {
                scope.spawn(work);
            }
        });
    }
    let tally = tally.into_inner();
    tally.print();
    assert!(!tally.counts.is_empty(), "no test was found in {}", root.display());
    assert!(tally.failures.is_empty(), "{} tests failed", tally.failures.len());
}
