//! Counts the replies that an abuse gets, so that the report shows whether it reached the node.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use sim::process::EthError;

/// Number of characters by which errors are told apart.
const SHOWN_CHARS: usize = 60;

/// The number of replies per outcome. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub struct Tally(Arc<Mutex<BTreeMap<String, usize>>>);

impl Tally {
    fn counts(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.0.lock()
    }

    pub fn add(&self, outcome: &str) {
        // Errors that differ only in their numbers count as one outcome.
        let words = outcome.split(' ').map(|word| if word.contains(char::is_numeric) { "#" } else { word });
        let outcome = words.collect::<Vec<_>>().join(" ").chars().take(SHOWN_CHARS).collect();
        *self.counts().entry(outcome).or_default() += 1;
    }

    /// Counts a reply as `success` or as its error.
    pub fn record<T>(&self, success: &str, reply: &Result<T, EthError>) {
        self.add(reply.as_ref().map_or_else(|error| error.message.as_str(), |_| success));
    }

    pub fn is_empty(&self) -> bool {
        self.counts().is_empty()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<String> =
            self.counts().iter().map(|(outcome, count)| format!("{count} {outcome}")).collect();
        f.write_str(&counts.join("; "))
    }
}
