//! Counts how often each promise was checked and how often it was broken.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

/// Number of violations that are shown per promise.
const EXAMPLES: usize = 3;

#[derive(Debug, Default)]
struct Count {
    checked: usize,
    violated: usize,
    examples: Vec<String>,
}

/// The results of a trial's checks. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub struct Checks(Arc<Mutex<BTreeMap<&'static str, Count>>>);

impl Checks {
    fn counts(&self) -> MutexGuard<'_, BTreeMap<&'static str, Count>> {
        self.0.lock()
    }

    /// Declares a promise that counts as broken if it is never checked.
    pub fn require(&self, promise: &'static str) {
        self.counts().entry(promise).or_default();
    }

    /// Records one check. `evidence` describes a violation.
    pub fn check(&self, promise: &'static str, holds: bool, evidence: impl FnOnce() -> String) {
        self.record(promise, if holds { Ok(()) } else { Err(evidence()) });
    }

    /// Records an error as a violation. Returns whether the promise holds.
    pub fn record(&self, promise: &'static str, result: Result<(), String>) -> bool {
        let mut counts = self.counts();
        let count = counts.entry(promise).or_default();
        count.checked += 1;
        let Err(evidence) = result else { return true };
        count.violated += 1;
        if count.examples.len() < EXAMPLES {
            // Printed at once, so that the violation appears beside the step that caused it.
            println!("VIOLATED {promise}: {evidence}");
            count.examples.push(evidence);
        }
        false
    }

    /// Returns a line for each promise that was broken or never checked.
    fn failures(&self) -> Vec<String> {
        let counts = self.counts();
        let failed = counts.iter().filter(|(_, count)| count.violated > 0 || count.checked == 0);
        let line = |(promise, Count { checked, violated, examples }): (_, &Count)| {
            format!("{promise}: violated in {violated} of {checked} checks {examples:?}")
        };
        failed.map(line).collect()
    }

    /// Prints all counts, and fails the test if a promise was broken.
    pub fn conclude(&self) {
        println!("violated  checked  promise");
        for (promise, count) in self.counts().iter() {
            println!("{:>8} {:>8}  {promise}", count.violated, count.checked);
        }
        let failures = self.failures();
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}

#[test]
fn broken_and_unchecked_promises_are_all_reported() {
    let checks = Checks::default();
    ["kept", "unchecked"].into_iter().for_each(|promise| checks.require(promise));
    checks.check("kept", true, String::new);
    (0..6).for_each(|number| checks.check("broken", number == 1, || number.to_string()));
    let expected =
        [r#"broken: violated in 5 of 6 checks ["0", "2", "3"]"#, "unchecked: violated in 0 of 0 checks []"];
    assert_eq!(checks.failures(), expected);
}
