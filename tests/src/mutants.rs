//! Mutation testing: shows that the simulation finds planted bugs.
//!
//! A *mutation* is one planted bug. For each mutation, the histories of a range of seeds are run until one
//! history breaks a promise.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use baton_messages::mutation::{Mutation, plant};

use crate::history::{Broken, Event, Form, History, Outcome};
use crate::story;
use crate::threads::broken_order;

/// Number of seeds within which every mutation must be found.
pub const LIMIT: u64 = 200;
/// Number of runs of the thread-order test (`broken_order`). Each run crashes a member while its storage
/// thread is blocked.
const ORDER_ATTEMPTS: u64 = 50;
/// Maximum number of seeds listed per mutation.
const MAX_LISTED_SEEDS: usize = 8;

/// Short histories for bugs that random seeds rarely reach, by mutation name. They run before any seed.
const SHORT_HISTORIES: [(&str, &str); 14] = [
    ("accept before the quorum", include_str!("mutants/accept-before-the-quorum.json")),
    ("executed at commit", include_str!("mutants/executed-at-commit.json")),
    ("hand off before execution", include_str!("mutants/hand-off-before-execution.json")),
    ("post before execution", include_str!("mutants/post-before-execution.json")),
    ("queue without incoming", include_str!("mutants/queue-without-incoming.json")),
    ("read from a deposed leader", include_str!("mutants/read-from-a-deposed-leader.json")),
    ("leader commits without the record", include_str!("mutants/leader-commits-without-the-record.json")),
    ("record ignores logs", include_str!("mutants/record-ignores-logs.json")),
    ("record without compare-and-set", include_str!("mutants/record-without-compare-and-set.json")),
    ("restored record votes", include_str!("mutants/restored-record-votes.json")),
    ("snapshot lifts no pause", include_str!("mutants/snapshot-lifts-no-pause.json")),
    ("snapshot without forced position", include_str!("mutants/snapshot-without-forced-position.json")),
    ("tell before execution", include_str!("mutants/tell-before-execution.json")),
    ("window not rebuilt", include_str!("mutants/window-not-rebuilt.json")),
];

/// The result of the search for one mutation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hunt {
    /// The planted bug.
    pub mutation: Mutation,
    /// The first seed that broke a promise, and the violation. The seed is `None` if a short history or the
    /// thread-order test found the bug.
    pub found: Option<(Option<u64>, Broken)>,
    /// The seeds whose runs the bug changed without breaking a promise.
    pub unnoticed: Vec<u64>,
}

/// Returns whether the bug is in the EVM app, and therefore needs histories that run this app.
fn is_of_an_app(mutation: Mutation) -> bool {
    mutation.place().starts_with("node/evm/")
}

/// Returns the form of the clusters in which the bug can take effect.
fn form(mutation: Mutation) -> Form {
    if mutation.place().contains("/record/") { Form::RECORD } else { Form::USUAL }
}

fn run(mutation: Mutation, seed: u64) -> Outcome {
    let history = History::with(form(mutation), seed);
    match is_of_an_app(mutation) {
        #[cfg(feature = "evm")]
        true => history.run_app(crate::evm::EvmChain),
        _ => history.run(),
    }
}

/// Runs the history of `seed` with `mutation` planted.
fn with(mutation: Mutation, seed: u64) -> Outcome {
    plant(Some(mutation));
    let outcome = run(mutation, seed);
    plant(None);
    outcome
}

fn without(mutation: Mutation, seed: u64) -> Arc<Outcome> {
    let is_cached = !is_of_an_app(mutation) && form(mutation) == Form::USUAL;
    if is_cached { History::outcome_of(seed) } else { Arc::new(run(mutation, seed)) }
}

/// The most recently saved output of [`table`].
pub const FOUND: &str = include_str!("mutants/found.md");

/// Parses the output of `table`. Returns the seed that found each mutation, by mutation name.
#[must_use]
pub fn found_before<'a>(document: &'a str) -> BTreeMap<&'a str, u64> {
    let row = |line: &'a str| {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, seeds, _, _] = cells[..] else { return None };
        Some((name, seeds.parse::<u64>().ok()?.checked_sub(1)?))
    };
    document.lines().filter_map(row).collect()
}

/// Runs the mutation's short history, if there is one. Returns the violation only if the history fails with
/// the bug and passes without it.
fn found_by_short(mutation: Mutation) -> Option<Broken> {
    let (_, text) = SHORT_HISTORIES.iter().find(|(name, _)| *name == mutation.name())?;
    let history: History = serde_json::from_str(text).expect("a history of this version");
    plant(Some(mutation));
    let changed = history.run();
    plant(None);
    changed.broken.filter(|_| history.run().broken.is_none())
}

/// Searches for a thread-ordering bug by blocking the storage thread in a sync. Returns the violation.
fn found_by_order(mutation: Mutation) -> Option<Broken> {
    if mutation != Mutation::SnapshotOvertakes {
        return None;
    }
    plant(Some(mutation));
    let broken = (0..ORDER_ATTEMPTS).find_map(broken_order);
    plant(None);
    broken
}

/// Searches for a run in which `mutation` breaks a promise. Tries the mutation's short history first, then
/// the thread-order test (`broken_order`), then `seeds`.
///
/// Seeds that also fail without the mutation are ignored. If `compares` is set, every seed is also run
/// without the mutation, which doubles the run time. The result then lists each seed whose run the mutation
/// changed without breaking a promise.
#[must_use]
pub fn hunt(mutation: Mutation, seeds: impl IntoIterator<Item = u64>, compares: bool) -> Hunt {
    let mut unnoticed = vec![];
    if let Some(broken) = found_by_short(mutation).or_else(|| found_by_order(mutation)) {
        return Hunt { mutation, found: Some((None, broken)), unnoticed };
    }
    for seed in seeds {
        let changed = with(mutation, seed);
        if changed.broken.is_none() && !compares {
            continue;
        }
        let usual = without(mutation, seed);
        match changed.broken {
            _ if usual.broken.is_some() => {}
            Some(broken) => return Hunt { mutation, found: Some((Some(seed), broken)), unnoticed },
            None if changed.trace != usual.trace => unnoticed.push(seed),
            None => {}
        }
    }
    Hunt { mutation, found: None, unnoticed }
}

/// Describes the first event that differs between the runs of `seed` with and without the mutation.
#[must_use]
pub fn difference(mutation: Mutation, seed: u64) -> String {
    let (changed, usual) = (with(mutation, seed), run(mutation, seed));
    let text = |event: Option<&Event>| event.map_or_else(|| "the end".to_owned(), story::in_words);
    let longest = changed.events.len().max(usual.events.len());
    let first = (0..longest).find(|index| changed.events.get(*index) != usual.events.get(*index));
    match first {
        Some(index) => {
            format!("{}; without it {}", text(changed.events.get(index)), text(usual.events.get(index)))
        }
        None => "messages and writes only".to_owned(),
    }
}

/// Searches for all `mutations` on `threads` threads, and returns the results sorted by mutation.
///
/// `first` maps a mutation's name to the seed to try first. `on_result` is called after each search.
#[allow(clippy::disallowed_methods)] // Fresh threads have no thread-local state from earlier runs.
pub fn hunt_all(
    mutations: &[Mutation],
    first: &BTreeMap<&str, u64>,
    seeds: &Range<u64>,
    threads: usize,
    compares: bool,
    on_result: impl Fn(&Hunt) + Sync,
) -> Vec<Hunt> {
    let (next, hunts) = (AtomicUsize::new(0), Mutex::new(vec![]));
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                while let Some(mutation) = mutations.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let first = first.get(mutation.name()).copied().filter(|seed| seeds.contains(seed));
                    let others = seeds.clone().filter(|seed| Some(*seed) != first);
                    let hunt = hunt(*mutation, first.into_iter().chain(others), compares);
                    on_result(&hunt);
                    hunts.lock().unwrap_or_else(PoisonError::into_inner).push(hunt);
                }
            });
        }
    });
    let mut hunts = hunts.into_inner().unwrap_or_else(PoisonError::into_inner);
    hunts.sort_by_key(|hunt| hunt.mutation);
    hunts
}

/// Formats a Markdown table with the number of seeds needed to find each mutation, and the promise that it
/// broke.
///
/// The entry `short` means that a short history or the thread-order test found the mutation.
#[must_use]
pub fn table(hunts: &[Hunt]) -> String {
    let mut text = String::from("| mutation | seeds | broken |\n|---|---|---|\n");
    for Hunt { mutation, found, .. } in hunts {
        let (seeds, promise) = match found {
            Some((Some(seed), broken)) => ((seed + 1).to_string(), broken.promise.clone()),
            Some((None, broken)) => ("short".to_owned(), broken.promise.clone()),
            None => ("not found".to_owned(), String::new()),
        };
        let _ = writeln!(text, "| {mutation} | {seeds} | {promise} |");
    }
    text
}

/// Formats a Markdown table of the runs that a bug changed but in which no promise was broken. Returns an
/// empty string if there are no such runs.
///
/// Bugs that were never found come first, because they indicate a missing check. Their rows include the
/// output of `difference`.
#[must_use]
pub fn unnoticed(hunts: &[Hunt], difference: impl Fn(Mutation, u64) -> String) -> String {
    let mut changed: Vec<&Hunt> = hunts.iter().filter(|hunt| !hunt.unnoticed.is_empty()).collect();
    if changed.is_empty() {
        return String::new();
    }
    changed.sort_by_key(|hunt| (hunt.found.is_some(), hunt.mutation));
    let mut text =
        String::from("| mutation | found | changed and unbroken | first difference |\n|---|---|---|---|\n");
    for Hunt { mutation, found, unnoticed } in changed {
        let seeds: Vec<String> = unnoticed.iter().take(MAX_LISTED_SEEDS).map(ToString::to_string).collect();
        let more = if unnoticed.len() > MAX_LISTED_SEEDS { ", …" } else { "" };
        let (found, first) = match found {
            Some((seed, _)) => (seed.map_or_else(String::new, |seed| format!("seed {seed}")), String::new()),
            None => ("**never**".to_owned(), difference(*mutation, unnoticed[0])),
        };
        let _ = writeln!(
            text,
            "| {mutation} | {found} | {} seeds: {}{more} | {first} |",
            unnoticed.len(),
            seeds.join(", ")
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_that_found_a_mutation_is_parsed_from_the_table() {
        let broken = Broken { promise: "I6".to_owned(), at_ms: 1, text: "I6: time".to_owned() };
        let hunts = [
            Hunt { mutation: Mutation::EqualTime, found: Some((Some(7), broken)), unnoticed: vec![] },
            Hunt { mutation: Mutation::NoDaFence, found: None, unnoticed: vec![] },
        ];
        let table = table(&hunts);
        assert_eq!(found_before(&table), BTreeMap::from([(Mutation::EqualTime.name(), 7)]));
    }

    #[test]
    fn a_mutation_that_was_not_found_is_in_the_table() {
        let broken = Broken { promise: "I6".to_owned(), at_ms: 1, text: "I6: time".to_owned() };
        let hunts = [
            Hunt { mutation: Mutation::EqualTime, found: Some((Some(0), broken)), unnoticed: vec![] },
            Hunt { mutation: Mutation::NoDaFence, found: None, unnoticed: vec![] },
        ];
        let table = table(&hunts);
        assert!(table.contains("| equal time allowed | 1 | I6 |\n"), "{table}");
        assert!(table.contains("| no DA fence | not found |  |\n"), "{table}");
    }
    #[test]
    fn each_short_history_finds_its_bug() {
        for (name, _) in SHORT_HISTORIES {
            let mutation = Mutation::named(name).expect("it is on the list");
            let found = found_by_short(mutation);
            assert!(found.is_some(), "{name}");
            println!("{name}: {}", found.map(|broken| broken.text).unwrap_or_default());
        }
    }

    #[test]
    fn mutations_that_no_check_finds_are_listed_first() {
        let broken = Broken { promise: "I6".to_owned(), at_ms: 1, text: "I6: time".to_owned() };
        let hunts = [
            Hunt {
                mutation: Mutation::EqualTime,
                found: Some((Some(9), broken)),
                unnoticed: (0..9).collect(),
            },
            Hunt { mutation: Mutation::NoDaFence, found: None, unnoticed: vec![4, 7] },
            Hunt { mutation: Mutation::NoGuard, found: None, unnoticed: vec![] },
        ];
        let list = unnoticed(&hunts, |mutation, seed| format!("{mutation} at {seed}"));
        let lines: Vec<&str> = list.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "| no DA fence | **never** | 2 seeds: 4, 7 | no DA fence at 4 |",
                "| equal time allowed | seed 9 | 9 seeds: 0, 1, 2, 3, 4, 5, 6, 7, … |  |",
            ]
        );
        assert_eq!(unnoticed(&hunts[2..], |_, _| String::new()), "");
    }
}
