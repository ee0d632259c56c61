//! Remembers recent reads of a database that never changes.

use baton_messages::sync::Mutex;
use bytes::Bytes;
use lru::LruCache;

use crate::backend::Family;

/// Limits of each family. A trie node fits.
const MAX_RECORDS: usize = 1 << 16;
const MAX_RECORD_BYTES: usize = 1024;

/// The values of small records, and the absence of others.
pub(super) struct ReadCache(Mutex<[LruCache<Bytes, Option<Bytes>>; Family::ALL.len()]>);

impl Default for ReadCache {
    fn default() -> Self {
        Self(Mutex::new(std::array::from_fn(|_| LruCache::unbounded())))
    }
}

impl ReadCache {
    /// Returns the result of an earlier read, or `None` if that is unknown.
    pub(super) fn get(&self, family: Family, key: &[u8]) -> Option<Option<Bytes>> {
        self.0.lock()[family as usize].get(key).cloned()
    }

    pub(super) fn put(&self, family: Family, key: &[u8], value: Option<&Bytes>) {
        if key.len() + value.map_or(0, Bytes::len) > MAX_RECORD_BYTES {
            return;
        }
        let records = &mut self.0.lock()[family as usize];
        records.put(Bytes::copy_from_slice(key), value.cloned());
        if records.len() > MAX_RECORDS {
            records.pop_lru();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_bounded_and_keeps_families_apart() {
        let cache = ReadCache::default();
        cache.put(Family::KvState, b"large", Some(&vec![0; MAX_RECORD_BYTES].into()));
        cache.put(Family::KvState, b"absent", None);
        assert_eq!(cache.get(Family::KvState, b"large"), None);
        assert_eq!(cache.get(Family::KvState, b"absent"), Some(None));
        assert_eq!(cache.get(Family::KvTree, b"absent"), None);
        for number in 0..MAX_RECORDS {
            cache.put(Family::KvState, &number.to_be_bytes(), None);
        }
        assert_eq!(cache.get(Family::KvState, b"absent"), None);
    }
}
