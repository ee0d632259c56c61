//! A cache with a memory budget, which evicts the least recently used entries.

use std::hash::Hash;

use baton_messages::sync::{Mutex, MutexGuard};
use lru::LruCache;

/// A value that a [`Cache`] can hold. Cloning it must be cheap.
pub(super) trait Cached: Clone {
    /// Memory budget of a cache of such values, in bytes.
    const BUDGET_BYTES: usize;

    /// Returns the approximate memory of the value and its entry, which must not change.
    fn bytes(&self) -> usize;
}

/// Recently used values. The engine notifies no cache, so readers must check for pruning and rollbacks.
#[derive(Debug)]
pub(super) struct Cache<K: Hash + Eq, V>(Mutex<Entries<K, V>>);

#[derive(Debug)]
struct Entries<K: Hash + Eq, V> {
    by_key: LruCache<K, V>,
    bytes: usize,
}

impl<K: Hash + Eq, V> Default for Cache<K, V> {
    fn default() -> Self {
        Self(Mutex::new(Entries { by_key: LruCache::unbounded(), bytes: 0 }))
    }
}

impl<K: Hash + Eq, V: Cached> Cache<K, V> {
    fn lock(&self) -> MutexGuard<'_, Entries<K, V>> {
        self.0.lock()
    }

    pub(super) fn get(&self, key: &K) -> Option<V> {
        self.lock().by_key.get(key).cloned()
    }

    /// Adds or replaces a value, unless it alone exceeds the budget.
    pub(super) fn insert(&self, key: K, value: V) {
        let bytes = value.bytes();
        if bytes > V::BUDGET_BYTES {
            return;
        }
        let mut entries = self.lock();
        entries.bytes += bytes;
        if let Some(replaced) = entries.by_key.put(key, value) {
            entries.bytes -= replaced.bytes();
        }
        while entries.bytes > V::BUDGET_BYTES
            && let Some((_, evicted)) = entries.by_key.pop_lru()
        {
            entries.bytes -= evicted.bytes();
        }
    }
}
