//! `debug_storageRangeAt`: lists an account's storage as it was just before a given transaction ran. The
//! slots are ordered by their hashes.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;

use alloy_eips::BlockId;
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rlp::Decodable;
use alloy_trie::EMPTY_ROOT_HASH;
use baton_evm_engine::state::proof::slot_key;
use baton_evm_engine::state::tables::{Key, damaged};
use baton_storage::{Direction, Family, StoreError};
use serde_json::{Value, json};

use super::Api;
use super::budget::Work;
use super::error::RpcError;

/// Maximum number of slots in a response. Clients continue from `nextKey`.
const MAX_SLOTS: u64 = 10_000;

/// Maximum number of stored slot keys that are hashed for one request.
///
/// A response contains the key of each slot, but the trie holds only the hashes of the keys. To find the
/// keys, the handler hashes the account's stored keys and compares the results with the hashes in the trie. A
/// slot without a match is returned with a null `key`.
const MAX_HASHED_SLOTS: usize = 50_000;

impl Api {
    /// Returns up to `most` slots whose hashes are at least `start`.
    pub(super) fn storage_range(
        &self,
        id: BlockId,
        index: u64,
        address: Address,
        start: &Bytes,
        most: u64,
    ) -> Result<Value, RpcError> {
        let block = self.replay(id)?;
        let sandbox = self.before(&block, index, Work::Replay)?;
        let account = sandbox.db.cache.accounts.get(&address);
        let changed: BTreeMap<U256, U256> = account
            .into_iter()
            .flat_map(|account| &account.storage)
            .map(|(slot, value)| (*slot, *value))
            .collect();
        let parent = self.block(BlockId::from(block.record.header.number - 1))?;
        let parent = parent.ok_or_else(|| RpcError::server("header not found"))?.header;
        let most = usize::try_from(most.min(MAX_SLOTS)).unwrap_or_default();
        let mut from = [0; 32];
        let length = start.len().min(32);
        from[..length].copy_from_slice(&start[..length]);
        let found = self.with_trees(&parent, sandbox.budget(), |trees, allow| {
            let mut trie = trees.storage(address, allow)?;
            if trie.root() == EMPTY_ROOT_HASH && changed.is_empty() {
                return Ok(None);
            }
            for (slot, value) in &changed {
                trie.set_slot(*slot, *value)?;
            }
            trie.range(from.into(), most + 1).map(Some)
        });
        let Some(mut found) = found? else { return Ok(json!({ "storage": null, "nextKey": null })) };
        let next = (found.len() > most).then(|| found.pop()).flatten().map(|(next, _)| next);
        let known =
            if found.is_empty() { HashMap::new() } else { self.hashed_slots(address, changed.keys())? };
        let mut storage = serde_json::Map::new();
        for (hash, leaf) in found {
            let value = U256::decode(&mut &leaf[..]).map_err(|error| damaged("a slot", &error))?;
            let entry = json!({ "key": known.get(&hash), "value": B256::from(value) });
            storage.insert(hash.to_string(), entry);
        }
        Ok(json!({ "storage": storage, "nextKey": next }))
    }

    /// Returns a map from the hash of a slot key to the key. It covers the account's stored slots and the
    /// keys in `more`.
    fn hashed_slots<'a>(
        &self,
        address: Address,
        more: impl Iterator<Item = &'a U256>,
    ) -> Result<HashMap<B256, B256>, StoreError> {
        let (first, last) = (Key::Slot(address, U256::ZERO).bytes(), Key::Slot(address, U256::MAX).bytes());
        let range = (Bound::Included(&first[..]), Bound::Included(&last[..]));
        let stored = self.backend.scan(Family::KvState, range, Direction::Forward, MAX_HASHED_SLOTS)?;
        let stored = stored.iter().filter_map(|(key, _)| U256::try_from_be_slice(key.get(21..)?));
        let slots = stored.chain(more.copied());
        Ok(slots.map(|slot| (slot_key(slot), B256::from(slot))).collect())
    }
}
