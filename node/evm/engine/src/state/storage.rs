//! Writes accounts' storage, and keeps the upper nodes of recently changed storage tries in memory.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, U256, keccak256};
use baton_storage::{Batch, Family, StoreError};
use lru::LruCache;

use super::tables::{self, Key};
use super::trie::{Nodes, Trie};
use super::{CACHED_DEPTH, slot_leaf, store_nodes};

/// Number of nodes in the cached levels of a full trie.
const MAX_TRIE_NODES: usize = (16usize.pow(CACHED_DEPTH as u32) - 1) / 15;

/// Maximum number of cached nodes over all tries. A branch takes about 2 KiB.
const MAX_NODES: usize = 4 * MAX_TRIE_NODES;

#[derive(Debug)]
struct Cached {
    trie: Trie,
    root: B256,
    /// An estimate of the branches in memory: one path per written slot.
    nodes: usize,
}

/// The storage tries that were changed most recently.
#[derive(Debug)]
pub(crate) struct StorageTries {
    tries: LruCache<Address, Cached>,
    nodes: usize,
}

impl Default for StorageTries {
    fn default() -> Self {
        Self { tries: LruCache::unbounded(), nodes: 0 }
    }
}

impl StorageTries {
    /// Updates slots in the account's storage trie with the given root, and returns the new root.
    pub(crate) fn set_slots(
        &mut self,
        stored: &(dyn Nodes + Sync),
        batch: &mut Batch,
        (address, root): (Address, B256),
        slots: &BTreeMap<U256, U256>,
        threads: usize,
    ) -> Result<B256, StoreError> {
        let mut leaves = Vec::with_capacity(slots.len());
        for (slot, value) in slots {
            let key = Key::Slot(address, *slot).bytes();
            if value.is_zero() {
                batch.delete(Family::KvState, key);
            } else {
                batch.put(Family::KvState, key, tables::slot_bytes(*value));
            }
            leaves.push((keccak256(slot.to_be_bytes::<32>()), (!value.is_zero()).then(|| slot_leaf(*value))));
        }
        let cached = self.tries.pop(&address).inspect(|cached| self.nodes -= cached.nodes);
        let cached = cached.filter(|cached| cached.root == root);
        let (mut trie, nodes) =
            cached.map_or_else(|| (Trie::new(root), 0), |cached| (cached.trie, cached.nodes));
        let (root, changes) = trie.update(stored, leaves, threads)?;
        store_nodes(batch, Some(address), changes);
        trie.forget_below(CACHED_DEPTH);
        self.keep(
            address,
            Cached { trie, root, nodes: (nodes + CACHED_DEPTH * slots.len()).min(MAX_TRIE_NODES) },
        );
        Ok(root)
    }

    fn keep(&mut self, address: Address, cached: Cached) {
        self.nodes += cached.nodes;
        self.tries.put(address, cached);
        while self.nodes > MAX_NODES
            && let Some((_, oldest)) = self.tries.pop_lru()
        {
            self.nodes -= oldest.nodes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_changed_tries_make_room() {
        let mut cache = StorageTries::default();
        for number in 0..6 {
            let cached = Cached { trie: Trie::new(B256::ZERO), root: B256::ZERO, nodes: MAX_TRIE_NODES };
            cache.keep(Address::repeat_byte(number), cached);
        }
        let kept: Vec<u8> = cache.tries.iter().map(|(address, _)| address[0]).collect();
        assert_eq!((kept, cache.nodes), (vec![5, 4, 3, 2], MAX_NODES));
    }
}
