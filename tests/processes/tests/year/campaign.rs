//! Runs the open pairs in sequences side by side, and records each result at once, so that a later run continues.
//!
//! A pair has passed when the checks after its second step have. A fault that ends a sequence counts against the pair
//! that ends with the failed step. The pairs after it become open again.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::pairs::{self, DEPLOYMENT, PAIRS_PER_SEQUENCE, Pair};
use crate::script::Script;
use crate::year::Verdict;
use crate::{batch, known, number, steps, text};

const PASSED: &str = "passed";
const FAILED: &str = "FAILED";
/// The result of a pair that has only listed faults.
const KNOWN: &str = "known";
const OPEN: &str = "open";
/// The name under which failures before the first step count.
const INSTALLATION: &str = "the installation";
/// Number of sequences that a step may end without passing once. Its other pairs then stay open in this run.
const MAX_STRIKES: usize = 3;
const MAX_CAUSE_CHARS: usize = 200;

struct Board {
    /// The file with one line per result. The last line of a pair counts.
    path: PathBuf,
    results: BTreeMap<Pair, &'static str>,
    /// The selected pairs that have no result, and are in no running sequence.
    open: BTreeSet<Pair>,
    strikes: BTreeMap<&'static str, usize>,
    passed_steps: BTreeSet<&'static str>,
    next_seed: u64,
}

impl Board {
    fn load(path: PathBuf, next_seed: u64) -> Self {
        let (lines, mut results) = (fs::read_to_string(&path).unwrap_or_default(), BTreeMap::new());
        let by_name: BTreeMap<_, _> = pairs::all().into_iter().map(|pair| (pair.to_string(), pair)).collect();
        for line in lines.lines() {
            let mut words = line.split_whitespace();
            let result = words
                .next()
                .and_then(|word| [PASSED, FAILED, KNOWN, OPEN].into_iter().find(|one| *one == word));
            if let Some((result, pair)) = result.zip(words.next().and_then(|name| by_name.get(name))) {
                results.insert(*pair, result);
            }
        }
        let (open, strikes, passed_steps) = Default::default();
        Self { path, results, open, strikes, passed_steps, next_seed }
    }

    fn result(&self, pair: Pair) -> &'static str {
        self.results.get(&pair).copied().unwrap_or(OPEN)
    }

    fn record(&mut self, pair: Pair, result: &'static str, detail: &str) {
        let line = format!("{result:<6} {pair} {detail}\n");
        let file = OpenOptions::new().append(true).create(true).open(&self.path);
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the results are writable");
        if result != OPEN {
            print!("{line}");
            self.open.remove(&pair);
        }
        self.results.insert(pair, result);
    }

    fn is_given_up(&self, step: &str) -> bool {
        self.strikes.get(step).is_some_and(|count| *count >= MAX_STRIKES) && !self.passed_steps.contains(step)
    }

    /// Returns the next sequence, and the open pairs in it.
    fn take(&mut self, deployment: &str, max_pairs: usize) -> Option<(Script, Vec<Pair>)> {
        let is_worth_trying =
            |pair: &Pair| ![INSTALLATION, pair.first, pair.second].iter().any(|step| self.is_given_up(step));
        let mut candidates: BTreeSet<_> = self.open.iter().copied().filter(is_worth_trying).collect();
        let mut bridges = pairs::all();
        bridges.retain(|pair| is_worth_trying(pair) && [PASSED, OPEN].contains(&self.result(*pair)));
        let mut sequence = pairs::take_sequence(&mut candidates, &bridges, max_pairs);
        if sequence.is_empty() {
            return None;
        }
        let script = pairs::script(self.next_seed, deployment, &sequence);
        self.next_seed += 1;
        sequence.retain(|pair| self.open.remove(pair));
        Some((script, sequence))
    }

    /// Records a verdict. `faulty` has the pairs of this sequence that already have a fault.
    fn judge(&mut self, script: &Script, verdict: &Verdict, faulty: &mut BTreeSet<Pair>) {
        let step = verdict.step.checked_sub(1).map_or(INSTALLATION, |index| script.steps[index].0.name);
        if verdict.is_fatal {
            *self.strikes.entry(step).or_default() += 1;
        } else {
            self.passed_steps.extend([INSTALLATION, step]);
        }
        let index = verdict.step.saturating_sub(2);
        let pair = Pair::at(script, index).expect("a sequence has two steps");
        let new = known::first_new(script, verdict);
        if let Some(fault) = new.or(verdict.faults.first()) {
            let cause: String =
                fault.lines().next().unwrap_or_default().chars().take(MAX_CAUSE_CHARS).collect();
            if faulty.insert(pair) || new.is_some() {
                let detail = format!("(seed {}, step {}: {step}) {cause}", script.seed, verdict.step);
                self.record(pair, if new.is_some() { FAILED } else { KNOWN }, &detail);
            }
        } else if verdict.step >= 2 && !faulty.contains(&pair) {
            self.record(pair, PASSED, "");
        }
        // No check follows a lasting outage, so this one also decides the pair that ends with it.
        let earlier = index.checked_sub(1).and_then(|index| Pair::at(script, index));
        if let Some(earlier) = earlier.filter(|earlier| !faulty.contains(earlier))
            && pair.is_lasting
            && !verdict.is_fatal
            && new.is_none()
        {
            self.record(earlier, PASSED, "");
        }
    }
}

fn lock(board: &Mutex<Board>) -> MutexGuard<'_, Board> {
    board.lock()
}

/// Returns the pairs that one of `words` selects, or all without a word.
fn select(words: &str) -> BTreeSet<Pair> {
    let mut pairs = pairs::all();
    for word in words.split_whitespace() {
        assert!(
            pairs.iter().any(|pair| pair.matches(word)),
            "{word} selects no pair. Only an outage can be lasting, and the paired steps are: {}",
            steps::names(|step| step.is_paired)
        );
    }
    pairs.retain(|pair| words.trim().is_empty() || words.split_whitespace().any(|word| pair.matches(word)));
    pairs
}

/// Runs the selected pairs that have no result in `BATON_RESULTS`.
///
/// # Panics
///
/// Panics at the end if a selected pair has failed or is still open.
pub fn run(first_seed: u64) {
    let path = text("BATON_RESULTS").expect("BATON_RESULTS is not set: use scripts/year.sh");
    let (mut board, selected) =
        (Board::load(path.into(), first_seed), select(&text("BATON_STEPS").unwrap_or_default()));
    let last_pair = |known: &known::Known| Pair::at(&known.script, known.script.steps.len().checked_sub(2)?);
    let listed: BTreeSet<_> = known::all().iter().filter_map(last_pair).collect();
    let repeat = text("BATON_REPEAT");
    for &pair in &selected {
        let is_repeated = match repeat.as_deref() {
            Some("all") => true,
            Some("failed") => [FAILED, KNOWN].contains(&board.result(pair)),
            Some(other) => panic!("BATON_REPEAT is {other}, not `all` or `failed`"),
            None => false,
        };
        if listed.contains(&pair) {
            if board.result(pair) != KNOWN {
                board.record(pair, KNOWN, "is listed: `scripts/year.sh known` runs it");
            }
        } else if board.result(pair) == OPEN {
            board.open.insert(pair);
        } else if is_repeated {
            board.record(pair, OPEN, "");
            board.open.insert(pair);
        }
    }
    println!(
        "{} of {} selected pairs are open; results: {}",
        board.open.len(),
        selected.len(),
        board.path.display()
    );

    let board = Mutex::new(board);
    let deadline = number("BATON_MINUTES").map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
    batch::side_by_side(|| while deadline.is_none_or(|end| Instant::now() < end) && run_next(&board) {});

    let board = lock(&board);
    let with = |result: &str| -> Vec<String> {
        selected.iter().filter(|pair| board.result(**pair) == result).map(Pair::to_string).collect()
    };
    println!(
        "{}",
        [PASSED, KNOWN, FAILED, OPEN].map(|result| format!("{} {result}", with(result).len())).join(", ")
    );
    for step in board.strikes.keys().filter(|step| board.is_given_up(step)) {
        println!("{step} never passed, so its other pairs were left open");
    }
    assert!(with(FAILED).is_empty(), "failed pairs: {}", with(FAILED).join(" "));
    assert!(with(OPEN).is_empty(), "{} pairs are open: repeat the command", with(OPEN).len());
}

/// Runs one sequence. Returns `false` if no pair is left for it.
fn run_next(board: &Mutex<Board>) -> bool {
    let deployment = text("BATON_DEPLOYMENT").unwrap_or_else(|| DEPLOYMENT.to_owned());
    let max_pairs = number("BATON_LENGTH").map_or(PAIRS_PER_SEQUENCE, |length| length as usize);
    let Some((script, taken)) = lock(board).take(&deployment, max_pairs) else { return false };
    let faulty = RefCell::new(BTreeSet::new());
    batch::run_one(&script, &|verdict| lock(board).judge(&script, verdict, &mut faulty.borrow_mut()));
    let mut board = lock(board);
    let unreached: Vec<_> = taken.into_iter().filter(|pair| board.result(*pair) == OPEN).collect();
    board.open.extend(unreached);
    true
}

#[test]
fn results_name_their_pairs_and_survive_a_restart() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("results");
    let script = Script::parse(1, "three: pause da-away+lasting recover restore pause");
    let (mut board, mut faulty) = (Board::load(path.clone(), 1), BTreeSet::new());
    for (step, fault) in [(1, None), (3, None), (4, Some("P3: a loss\nof two lines".to_owned()))] {
        let verdict = Verdict { step, is_fatal: fault.is_some(), faults: fault.into_iter().collect() };
        board.judge(&script, &verdict, &mut faulty);
    }
    let board = Board::load(path, 1);
    let results = [0, 1, 2, 3].map(|index| board.result(Pair::at(&script, index).expect("a pair")));
    assert_eq!(results, [PASSED, PASSED, FAILED, OPEN]);
}
