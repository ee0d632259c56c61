//! A small cache for results that execute code, because the page requests a changing sheet every second.

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::sync::Mutex;
use tokio::time::Instant;

/// Maximum number of entries. A full cache is emptied.
const MAX_ENTRIES: usize = 1_024;
/// Time for which an entry is valid. A token can change its name.
const LIFETIME: Duration = Duration::from_secs(60);

pub(super) struct Cache<K, V>(Mutex<BTreeMap<K, (Instant, V)>>);

impl<K: Ord, V: Clone> Cache<K, V> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    pub(super) fn get(&self, key: &K) -> Option<V> {
        let entries = self.0.lock();
        entries.get(key).filter(|(since, _)| since.elapsed() < LIFETIME).map(|(_, value)| value.clone())
    }

    pub(super) fn insert(&self, key: K, value: V) {
        let mut entries = self.0.lock();
        if entries.len() >= MAX_ENTRIES {
            entries.clear();
        }
        entries.insert(key, (Instant::now(), value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn entries_are_bounded_in_number_and_age() {
        let cache = Cache::new();
        (0..=MAX_ENTRIES).for_each(|key| cache.insert(key, "value"));
        assert_eq!((cache.get(&0), cache.get(&MAX_ENTRIES)), (None, Some("value")));
        tokio::time::advance(LIFETIME).await;
        assert_eq!(cache.get(&MAX_ENTRIES), None);
    }
}
