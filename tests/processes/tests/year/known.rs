//! The list of faults that are not fixed yet, in `known.txt`.

use std::cell::Cell;

use crate::batch;
use crate::script::{Script, Slip};
use crate::year::Verdict;

pub struct Known {
    /// A year that has the fault in its last step.
    pub script: Script,
    /// A part of the fault's text.
    text: &'static str,
}

pub fn all() -> Vec<Known> {
    let lines = include_str!("known.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(Known::parse).collect()
}

/// Returns the first of a verdict's faults that is not known.
pub fn first_new<'a>(script: &Script, verdict: &'a Verdict) -> Option<&'a String> {
    let all = all();
    verdict.faults.iter().find(|fault| !all.iter().any(|known| known.covers(script, verdict.step, fault)))
}

impl Known {
    fn parse(line: &'static str) -> Self {
        let (script, text) = line.split_once('|').unwrap_or_else(|| panic!("no `|` in {line}"));
        assert!(!text.trim().is_empty(), "no fault in {line}");
        Self { script: Script::parse(1, script), text: text.trim() }
    }

    /// Returns whether this is the `fault` of any year whose first `step` steps end like the listed ones.
    fn covers(&self, script: &Script, step: usize, fault: &str) -> bool {
        let course = |script: &Script, count: usize| -> Vec<(&'static str, bool)> {
            let steps = script.steps.iter().take(count);
            steps.map(|(step, slip)| (step.name, *slip == Some(Slip::Lasting))).collect()
        };
        fault.contains(self.text) && course(script, step).ends_with(&course(&self.script, usize::MAX))
    }

    /// Runs the listed year, and returns whether it still has the fault.
    pub fn still_fails(&self) -> bool {
        let is_found = Cell::new(false);
        batch::run_one(&self.script, &|verdict| {
            if verdict.faults.iter().any(|fault| self.covers(&self.script, verdict.step, fault)) {
                is_found.set(true);
            }
        });
        let outcome = if is_found.get() { "still fails" } else { "DOES NOT FAIL AS LISTED" };
        println!("{outcome}: {} | {}", self.script, self.text);
        is_found.get()
    }
}

#[test]
fn a_known_fault_needs_its_steps_and_its_text() {
    assert!(all().iter().all(|known| !known.script.steps.is_empty()));
    let known = Known::parse("three: da-away+lasting pause | no blocks");
    for (script, step, fault, expected) in [
        ("five: recover da-away+lasting pause+repeat restore", 3, "P8: no blocks", true),
        ("five: recover da-away+lasting pause restore", 4, "P8: no blocks", false),
        ("three: da-away pause", 2, "P8: no blocks", false),
        ("three: da-away+lasting pause", 2, "P8: a crash", false),
    ] {
        assert_eq!(known.covers(&Script::parse(1, script), step, fault), expected, "{script}");
    }
}
