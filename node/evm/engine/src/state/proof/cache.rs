//! A cache of rebuilt tries.
//!
//! An entry holds the nodes in which one trie differs from another, and names both by their roots. It is therefore
//! true on any chain, and neither a rollback nor an import has to remove it. Its block numbers are only hints.

use std::sync::Arc;

use alloy_primitives::{Address, B256};
use baton_messages::sync::{Mutex, MutexGuard};
use lru::LruCache;

use super::overlay::{NODE_BYTES, NodesByPath};

/// Memory budget of the cache, in bytes. With the default spacing of checkpoints, a trie takes up to about half.
const CACHE_BYTES: usize = 64 << 20;

/// Minimum charge for an entry, in bytes. It bounds the number of entries, all of which a search visits.
const MIN_ENTRY_BYTES: usize = 32 << 10;

/// A trie after a block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    pub(super) number: u64,
    pub(super) root: B256,
}

/// The result of a rebuild.
#[derive(Clone, Debug)]
pub(super) struct Rebuilt {
    pub(super) version: Version,
    /// The later version that has all other nodes.
    pub(super) base: Version,
    pub(super) nodes: Arc<NodesByPath>,
}

/// The tries that were recently rebuilt. Clones share their entries.
#[derive(Clone, Debug, Default)]
pub struct TrieCache(Arc<Mutex<Entries>>);

#[derive(Debug)]
struct Entries {
    /// The tries and their charges, by owner and block number.
    tries: LruCache<(Option<Address>, u64), (Rebuilt, usize)>,
    bytes: usize,
}

impl Default for Entries {
    fn default() -> Self {
        Self { tries: LruCache::unbounded(), bytes: 0 }
    }
}

impl TrieCache {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock()
    }

    /// Returns the entry from which the trie after block `number` is the fewest blocks away, if those are fewer than
    /// from `base_number`. The blocks between the two bases count too.
    pub(super) fn nearest(&self, owner: Option<Address>, number: u64, base_number: u64) -> Option<Rebuilt> {
        let mut entries = self.lock();
        let (blocks, key) = entries
            .tries
            .iter()
            .filter(|(key, _)| key.0 == owner)
            .filter_map(|(key, (rebuilt, _))| {
                Some((base_number.checked_sub(rebuilt.base.number)? + key.1.abs_diff(number), *key))
            })
            .min()?;
        if blocks >= base_number.saturating_sub(number) {
            return None;
        }
        entries.tries.get(&key).map(|(rebuilt, _)| rebuilt.clone())
    }

    pub(super) fn insert(&self, owner: Option<Address>, rebuilt: Rebuilt) {
        let bytes = rebuilt.nodes.values().map(|node| NODE_BYTES + node.len()).sum::<usize>();
        let bytes = bytes.max(MIN_ENTRY_BYTES);
        if bytes > CACHE_BYTES {
            return;
        }
        let mut entries = self.lock();
        entries.bytes += bytes;
        if let Some((_, replaced)) = entries.tries.put((owner, rebuilt.version.number), (rebuilt, bytes)) {
            entries.bytes -= replaced;
        }
        while entries.bytes > CACHE_BYTES
            && let Some((_, (_, evicted))) = entries.tries.pop_lru()
        {
            entries.bytes -= evicted;
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_trie::Nibbles;
    use bytes::Bytes;

    use super::*;

    fn rebuilt(number: u64, base_number: u64, bytes: usize) -> Rebuilt {
        let [version, base] = [number, base_number].map(|number| Version { number, root: B256::ZERO });
        let nodes = NodesByPath::from([(Nibbles::default(), Bytes::from(vec![0_u8; bytes]))]);
        Rebuilt { version, base, nodes: Arc::new(nodes) }
    }

    #[test]
    fn an_entry_is_used_only_if_it_saves_blocks() {
        let cache = TrieCache::default();
        cache.insert(None, rebuilt(10, 100, 1));
        cache.insert(None, rebuilt(50, 100, 1));
        for (number, base_number, expected) in [
            (10, 100, Some(10)),
            (5, 100, Some(10)),
            (40, 100, Some(50)),
            (60, 120, Some(50)),
            (90, 100, None),
            (10, 99, None),
        ] {
            let found = cache.nearest(None, number, base_number).map(|found| found.version.number);
            assert_eq!(found, expected, "block {number} from {base_number}");
        }
        assert!(cache.nearest(Some(Address::ZERO), 10, 100).is_none());
    }

    #[test]
    fn the_cache_evicts_old_tries_to_stay_in_its_budget() {
        let cache = TrieCache::default();
        for number in [1, 2, 2, 3, 4] {
            cache.insert(None, rebuilt(number, 100, CACHE_BYTES / 4));
        }
        cache.insert(None, rebuilt(5, 100, CACHE_BYTES));
        let entries = cache.lock();
        assert_eq!(entries.tries.iter().map(|(key, _)| key.1).collect::<Vec<_>>(), [4, 3, 2]);
        assert_eq!(entries.bytes, 3 * (CACHE_BYTES / 4 + NODE_BYTES));
    }
}
