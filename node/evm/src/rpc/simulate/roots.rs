//! Computes the state roots of simulated blocks.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, keccak256};
use alloy_trie::EMPTY_ROOT_HASH;
use baton_storage::{Backend, StoreError};

use crate::proof::{Trees, has_trees, retry_read, set_slot};
use crate::state::{AccountChange, StoredNodes};
use crate::tables::Account;
use crate::trie::Trie;

/// The state changes of a simulated block.
#[derive(Debug, Default)]
pub(super) struct Change {
    pub(super) accounts: BTreeMap<Address, AccountChange>,
    /// Accounts whose entire storage is replaced by a state override.
    pub(super) emptied: BTreeSet<Address>,
}

/// In-memory tries of the simulated state. Unchanged nodes are read from disk.
pub(super) struct Roots<'a> {
    backend: &'a dyn Backend,
    base: Header,
    /// The tries, or `None` until they are first needed.
    ///
    /// The engine may execute a real block during the simulation. That block changes the stored trie nodes,
    /// so reading a node can fail. After a failed read, this field is reset to `None` and the tries are
    /// rebuilt.
    trees: Option<State<'a>>,
    blocks: Vec<Change>,
}

struct State<'a> {
    trees: Trees<'a>,
    storages: BTreeMap<Address, Trie>,
    /// Number of simulated blocks already applied to the tries.
    blocks: usize,
}

impl<'a> Roots<'a> {
    pub(super) fn new(backend: &'a dyn Backend, base: Header) -> Self {
        Self { backend, base, trees: None, blocks: vec![] }
    }

    /// Applies the next block's changes and returns the state root. Returns zero if the tries cannot be
    /// rebuilt because `base`, the block on which the simulation builds, is too old.
    pub(super) fn next(&mut self, change: Change) -> Result<B256, StoreError> {
        self.blocks.push(change);
        match self.trees.is_some() || has_trees(self.backend, &self.base)? {
            true => retry_read(|| self.attempt()),
            false => Ok(B256::ZERO),
        }
    }

    fn attempt(&mut self) -> Result<B256, StoreError> {
        // Take the tries out, so that an error discards them instead of leaving them partly updated.
        let mut state = match self.trees.take() {
            Some(state) => state,
            None => {
                let trees = Trees::after(self.backend, &self.base)?;
                State { trees, storages: BTreeMap::new(), blocks: 0 }
            }
        };
        for change in &self.blocks[state.blocks..] {
            state.apply(self.backend, change)?;
        }
        state.blocks = self.blocks.len();
        let root = state.trees.accounts.commit().0;
        self.trees = Some(state);
        Ok(root)
    }
}

impl State<'_> {
    fn apply(&mut self, backend: &dyn Backend, change: &Change) -> Result<(), StoreError> {
        let empty = || Trie::new(EMPTY_ROOT_HASH);
        change.emptied.iter().for_each(|address| {
            self.storages.insert(*address, empty());
        });
        let accounts = StoredNodes { backend, owner: None };
        for (address, AccountChange { account, slots }) in &change.accounts {
            let Some(account) = account else {
                self.storages.insert(*address, empty());
                self.trees.accounts.remove(&accounts, keccak256(address))?;
                continue;
            };
            let storage = match self.storages.entry(*address) {
                std::collections::btree_map::Entry::Occupied(known) => known.into_mut(),
                std::collections::btree_map::Entry::Vacant(new) => {
                    new.insert(self.trees.storage(*address)?.1)
                }
            };
            let nodes = StoredNodes { backend, owner: Some(*address) };
            for (slot, value) in slots {
                set_slot(storage, &nodes, *slot, *value)?;
            }
            let account = Account { storage_root: storage.commit().0, ..*account };
            self.trees.accounts.set(&accounts, keccak256(address), account.leaf())?;
        }
        Ok(())
    }
}
