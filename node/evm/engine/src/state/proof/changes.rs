//! The accounts and slots that a range of blocks has changed, and their trie leaves at both ends of the range.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use alloy_primitives::{Address, B256, U256, keccak256};
use baton_storage::{Backend, Family, StoreError};
use bytes::Bytes;

use super::{Allow, KEY_BYTES, changed, charge, slot_key};
use crate::state::tables::{self, Account, Key, SlotName};
use crate::state::{self, slot_leaf};

/// Number of values that are read at once, between two checks of the request's budget.
const STEP_VALUES: usize = 256;

/// A trie key and its leaf, or `None` if the trie lacks the key.
pub(super) type Leaf = (B256, Option<Vec<u8>>);

/// The changed accounts and slots, each with the first block that has changed it.
#[derive(Default)]
pub(super) struct Changes {
    accounts: BTreeMap<Address, u64>,
    slots: BTreeMap<Address, BTreeMap<U256, u64>>,
}

fn leaf_of_slot(value: U256) -> Option<Vec<u8>> {
    (!value.is_zero()).then(|| slot_leaf(value))
}

impl Changes {
    /// Reads the undo records of `blocks`.
    pub(super) fn read(
        backend: &dyn Backend,
        blocks: RangeInclusive<u64>,
        allow: Allow<'_>,
    ) -> Result<Self, StoreError> {
        let mut changes = Self::default();
        for number in blocks {
            let (undo, mut added) = (state::undo(backend, number)?, 0);
            for address in undo.accounts {
                added += usize::from(*changes.accounts.entry(address).or_insert(number) == number);
            }
            for SlotName { address, slot } in undo.slots {
                let first = changes.slots.entry(address).or_default().entry(slot).or_insert(number);
                added += usize::from(*first == number);
            }
            charge(allow, added * KEY_BYTES)?;
        }
        Ok(changes)
    }

    fn slots_of(&self, address: Address) -> impl Iterator<Item = (U256, u64)> {
        self.slots.get(&address).into_iter().flatten().map(|(slot, first)| (*slot, *first))
    }

    /// Returns a trie's changed leaves as they were before the range. `owner` is the account of a storage trie.
    ///
    /// The first block that changed a value has saved it under a known key, so no search is needed.
    pub(super) fn leaves_before(
        &self,
        backend: &dyn Backend,
        owner: Option<Address>,
        allow: Allow<'_>,
    ) -> Result<Vec<Leaf>, StoreError> {
        let (trie_keys, saved_keys): (Vec<B256>, Vec<Bytes>) = match owner {
            None => self
                .accounts
                .iter()
                .map(|(address, first)| (keccak256(address), Key::AccountBefore(*address, *first).bytes()))
                .unzip(),
            Some(address) => self
                .slots_of(address)
                .map(|(slot, first)| (slot_key(slot), Key::SlotBefore(address, slot, first).bytes()))
                .unzip(),
        };
        let mut leaves = Vec::with_capacity(trie_keys.len());
        for step in saved_keys.chunks(STEP_VALUES) {
            let mut bytes = 0;
            for saved in backend.get_many(Family::KvState, step)? {
                let saved = saved.ok_or_else(|| changed("the undo log"))?;
                let leaf = match owner {
                    None => Account::read(&saved)?.as_ref().map(Account::leaf),
                    Some(_) => leaf_of_slot(tables::read_slot(&saved)?),
                };
                bytes += leaf.as_ref().map_or(0, Vec::len);
                leaves.push(leaf);
            }
            charge(allow, bytes)?;
        }
        Ok(trie_keys.into_iter().zip(leaves).collect())
    }

    /// Returns a trie's changed leaves as they were after block `number`.
    pub(super) fn leaves_after(
        &self,
        backend: &dyn Backend,
        owner: Option<Address>,
        number: u64,
        allow: Allow<'_>,
    ) -> Result<Vec<Leaf>, StoreError> {
        let mut leaves = vec![];
        let mut add = |key: B256, leaf: Option<Vec<u8>>| {
            let bytes = leaf.as_ref().map_or(0, Vec::len);
            leaves.push((key, leaf));
            charge(allow, bytes)
        };
        if let Some(address) = owner {
            for (slot, _) in self.slots_of(address) {
                add(slot_key(slot), leaf_of_slot(state::slot_at(backend, address, slot, number)?))?;
            }
        } else {
            for address in self.accounts.keys() {
                let account = state::account_at(backend, *address, number)?;
                add(keccak256(address), account.as_ref().map(Account::leaf))?;
            }
        }
        Ok(leaves)
    }
}
