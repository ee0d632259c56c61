//! Caches the outcomes of the histories that have run in this process.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::{History, Outcome};

type Once = Arc<OnceLock<Arc<Outcome>>>;

/// Returns the outcome of a seed's history with the default cluster size. If another thread is running that
/// history, waits for its result.
pub(super) fn outcome(seed: u64) -> Arc<Outcome> {
    static CACHE: Mutex<BTreeMap<u64, Once>> = Mutex::new(BTreeMap::new());
    let cached = CACHE.lock().entry(seed).or_default().clone();
    let run = || {
        let outcome = History::of(seed).run();
        // The event log is large, and is needed only if a promise was broken.
        let events = if outcome.broken.is_some() { outcome.events } else { vec![] };
        Arc::new(Outcome { events, ..outcome })
    };
    cached.get_or_init(run).clone()
}
