//! Mutation testing: shows that the simulation finds planted bugs.
//!
//! A *mutation* is one planted bug. Each mutation has a short history that finds it (`directed`). A *hunt* runs the
//! histories of a range of seeds instead, until one breaks a promise.

pub mod conversion;
mod directed;
pub mod forks;
mod queue;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use baton_messages::mutation::{Mutation, plant};
use directed::Directed;
use parking_lot::Mutex;

use crate::history::da::DaHistory;
use crate::history::{Broken, Event, Form, History, Outcome};
use crate::kind::Kind;
use crate::story;
use crate::themes::Theme;

/// Number of seeds within which every mutation must be found.
pub const LIMIT: u64 = 200;
/// Maximum number of seeds listed per mutation.
const MAX_LISTED_SEEDS: usize = 8;

/// The result of the search for one mutation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hunt {
    /// The planted bug.
    pub mutation: Mutation,
    /// The first seed that broke a promise, and the violation. The seed is `None` if a short history or a
    /// test of the store found the bug.
    pub found: Option<(Option<u64>, Broken)>,
    /// The seeds whose runs the bug changed without breaking a promise.
    pub unnoticed: Vec<u64>,
}

/// Returns the kind of history in which the bug can take effect.
fn kind(mutation: Mutation) -> Kind {
    let form = if mutation.place().contains("/record/") { Form::RECORD } else { Form::USUAL };
    let needs_evm = matches!(mutation, Mutation::HeightsNeverPass | Mutation::NoTurns | Mutation::NoShedding);
    Kind::new(form, needs_evm || mutation.place().starts_with("node/evm/"))
}

fn run(mutation: Mutation, seed: u64) -> Outcome {
    kind(mutation).run(&History::with(kind(mutation).form, seed))
}

/// Runs the history of `seed` with `mutation` planted.
fn with(mutation: Mutation, seed: u64) -> Outcome {
    plant(Some(mutation));
    let outcome = run(mutation, seed);
    plant(None);
    outcome
}

fn without(mutation: Mutation, seed: u64) -> Arc<Outcome> {
    let is_cached = kind(mutation) == Kind::new(Form::USUAL, false);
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

/// Runs the mutation's short history. Returns the violation only if the history fails with the bug and passes
/// without it.
#[must_use]
pub fn found_by_short(mutation: Mutation) -> Option<Broken> {
    match directed::of(mutation) {
        Directed::Common(text) | Directed::Rare(text) => directed::timings(text)
            .iter()
            .find_map(|history| found_by(mutation, || kind(mutation).run(history).broken)),
        Directed::DaNodes(fits) => {
            directed::da_histories(fits).find_map(|history| found_by(mutation, || history.run().err()))
        }
        Directed::Themed(theme, seed) => {
            found_by_theme(mutation, theme, seed..seed + LIMIT).map(|(_, broken)| broken)
        }
        Directed::Store(test) => found_by(mutation, test),
    }
}

fn found_by_theme(
    mutation: Mutation,
    theme: Theme,
    seeds: impl IntoIterator<Item = u64>,
) -> Option<(Option<u64>, Broken)> {
    seeds
        .into_iter()
        .find_map(|seed| Some((Some(seed), found_by(mutation, || theme.history(seed).run().broken)?)))
}

fn found_by(mutation: Mutation, test: impl Fn() -> Option<Broken>) -> Option<Broken> {
    plant(Some(mutation));
    let broken = test();
    plant(None);
    broken.filter(|_| test().is_none())
}

/// Searches for a run in which `mutation` breaks a promise. A bug that `seeds` rarely reach gets its short
/// history first.
///
/// Seeds that also fail without the mutation are ignored. If `compares` is set, every seed is also run
/// without the mutation, which doubles the run time. The result then lists each seed whose run the mutation
/// changed without breaking a promise.
#[must_use]
pub fn hunt(mutation: Mutation, seeds: impl IntoIterator<Item = u64>, compares: bool) -> Hunt {
    let mut unnoticed = vec![];
    if matches!(directed::of(mutation), Directed::DaNodes(_)) {
        let finds = |seed| Some((Some(seed), found_by(mutation, || DaHistory::of(seed).run().err())?));
        let found = seeds.into_iter().find_map(finds).or_else(|| Some((None, found_by_short(mutation)?)));
        return Hunt { mutation, found, unnoticed };
    }
    if let Directed::Themed(theme, _) = directed::of(mutation) {
        let found =
            found_by_theme(mutation, theme, seeds).or_else(|| Some((None, found_by_short(mutation)?)));
        return Hunt { mutation, found, unnoticed };
    }
    let is_rare = !matches!(directed::of(mutation), Directed::Common(_));
    if is_rare && let Some(broken) = found_by_short(mutation) {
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

/// Runs the mixed batch until `mutation` breaks a promise. Returns that seed, and the violation.
#[must_use]
pub fn hunt_mixed(mutation: Mutation, seeds: Range<u64>) -> Option<(u64, Broken)> {
    let run = |seed| match Theme::mixed(seed) {
        Some(theme) => theme.history(seed).run().broken,
        None => Kind::mixed(seed).run(&Kind::mixed(seed).history(seed)).broken,
    };
    seeds.into_iter().find_map(|seed| Some((seed, found_by(mutation, || run(seed))?)))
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
                    hunts.lock().push(hunt);
                }
            });
        }
    });
    let mut hunts = hunts.into_inner();
    hunts.sort_by_key(|hunt| hunt.mutation);
    hunts
}

/// Formats a Markdown table with the number of seeds needed to find each mutation, and the promise that it
/// broke.
///
/// The entry `short` means that a short history or another short test found the mutation.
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
