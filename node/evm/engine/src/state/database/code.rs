//! A cache of analysed code.

use std::sync::Arc;

use alloy_primitives::B256;
use baton_messages::sync::{Mutex, MutexGuard};
use lru::LruCache;
use revm::state::Bytecode;

/// Memory budget of the cache, in bytes.
const CACHE_BYTES: usize = 16 << 20;

/// Approximate memory of an entry without its code, in bytes.
const ENTRY_BYTES: usize = 384;

/// Code that was recently read from one store, by hash. Clones share their entries.
#[derive(Clone, Debug, Default)]
pub struct CodeCache(Arc<Mutex<Entries>>);

#[derive(Debug)]
struct Entries {
    by_hash: LruCache<B256, Bytecode>,
    bytes: usize,
}

impl Default for Entries {
    fn default() -> Self {
        Self { by_hash: LruCache::unbounded(), bytes: 0 }
    }
}

impl CodeCache {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock()
    }

    pub(super) fn get(&self, hash: &B256) -> Option<Bytecode> {
        self.lock().by_hash.get(hash).cloned()
    }

    pub(super) fn insert(&self, hash: B256, code: &Bytecode) {
        let mut entries = self.lock();
        if entries.by_hash.put(hash, code.clone()).is_none() {
            entries.bytes += bytes(code);
        }
        while entries.bytes > CACHE_BYTES
            && let Some((_, evicted)) = entries.by_hash.pop_lru()
        {
            entries.bytes -= bytes(&evicted);
        }
    }
}

/// Returns the memory of an entry. The table of jump destinations has one bit per byte.
fn bytes(code: &Bytecode) -> usize {
    ENTRY_BYTES + code.len() + code.len() / 8
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_evicts_old_code_to_stay_in_its_budget() {
        let (cache, code) = (CodeCache::default(), Bytecode::new_legacy(vec![0x7f; CACHE_BYTES / 4].into()));
        for hash in [1, 2, 2, 3, 4].map(B256::repeat_byte) {
            cache.insert(hash, &code);
        }
        let cached = [1, 2, 3, 4].map(|byte| cache.get(&B256::repeat_byte(byte)).is_some());
        assert_eq!(cached, [false, true, true, true]);
    }
}
