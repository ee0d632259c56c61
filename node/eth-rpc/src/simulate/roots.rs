//! Computes the state roots of simulated and pending blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256, keccak256};
use baton_evm_engine::state::AccountChange;
use baton_evm_engine::state::proof::{Allow, Overlay, Trees, charge, retry_read, slot_key};
use baton_evm_engine::state::tables::Account;
use baton_storage::{Backend, StoreError};
use bytes::Bytes;

use crate::budget::Budget;
use crate::error::RpcError;

/// Memory per changed account or slot, in the tries.
const CHANGE_BYTES: usize = 512;

/// The trie nodes that prove an account and some of its slots.
#[derive(Debug)]
pub(crate) struct Paths {
    pub(crate) storage_root: B256,
    pub(crate) account: Vec<Bytes>,
    pub(crate) slots: Vec<Vec<Bytes>>,
}

/// The state changes of a simulated block.
#[derive(Debug, Default)]
pub(crate) struct Change {
    pub(crate) accounts: BTreeMap<Address, AccountChange>,
    /// Accounts whose entire storage is replaced by a state override.
    pub(crate) emptied: BTreeSet<Address>,
}

/// In-memory tries of the simulated state. Unchanged nodes are read from disk.
pub(crate) struct Roots<'a> {
    backend: &'a dyn Backend,
    base: Header,
    budget: Rc<Budget>,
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
    accounts: Overlay<'a>,
    storages: BTreeMap<Address, Overlay<'a>>,
    /// Number of simulated blocks already applied to the tries.
    blocks: usize,
}

impl<'a> Roots<'a> {
    pub(crate) fn new(backend: &'a dyn Backend, base: Header, budget: &Rc<Budget>) -> Self {
        Self { backend, base, budget: Rc::clone(budget), trees: None, blocks: vec![] }
    }

    /// Applies the next block's changes and returns the state root.
    pub(crate) fn next(&mut self, change: Change) -> Result<B256, RpcError> {
        self.blocks.push(change);
        let state = retry_read(|| self.take_updated());
        self.budget.result()?;
        Ok(self.trees.insert(state?).accounts.root())
    }

    /// Proves an account and some of its slots in the state after the last block.
    pub(crate) fn prove(mut self, address: Address, slots: &[U256]) -> Result<Paths, RpcError> {
        let paths = retry_read(|| {
            let mut state = self.take_updated()?;
            let mut storage = match state.storages.remove(&address) {
                Some(storage) => storage,
                None => state.trees.storage(address, &|bytes| self.budget.allow(bytes))?,
            };
            let slots = slots.iter().map(|slot| storage.prove(slot_key(*slot))).collect::<Result<_, _>>()?;
            Ok(Paths {
                storage_root: storage.root(),
                account: state.accounts.prove(keccak256(address))?,
                slots,
            })
        });
        self.budget.result()?;
        Ok(paths?)
    }

    /// Applies the remaining blocks to the tries and returns the tries.
    ///
    /// The tries are taken out, so that an error discards them instead of leaving them partly updated.
    fn take_updated(&mut self) -> Result<State<'a>, StoreError> {
        let allow = |bytes| self.budget.allow(bytes);
        let mut state = match self.trees.take() {
            Some(state) => state,
            None => {
                self.budget.release();
                let trees = Trees::after(self.backend, None, &self.base, &allow)?;
                State { accounts: trees.accounts(&allow)?, trees, storages: BTreeMap::new(), blocks: 0 }
            }
        };
        for change in &self.blocks[state.blocks..] {
            state.apply(self.backend, change, &allow)?;
        }
        state.blocks = self.blocks.len();
        Ok(state)
    }
}

impl<'a> State<'a> {
    fn apply(
        &mut self,
        backend: &'a dyn Backend,
        change: &Change,
        allow: Allow<'_>,
    ) -> Result<(), StoreError> {
        change.emptied.iter().for_each(|address| {
            self.storages.insert(*address, Overlay::empty(backend, *address));
        });
        for (address, AccountChange { account, slots }) in &change.accounts {
            charge(allow, (1 + slots.len()) * CHANGE_BYTES)?;
            let Some(account) = account else {
                self.storages.insert(*address, Overlay::empty(backend, *address));
                self.accounts.set(keccak256(address), None)?;
                continue;
            };
            let storage = match self.storages.entry(*address) {
                std::collections::btree_map::Entry::Occupied(known) => known.into_mut(),
                std::collections::btree_map::Entry::Vacant(new) => {
                    new.insert(self.trees.storage(*address, allow)?)
                }
            };
            for (slot, value) in slots {
                storage.set_slot(*slot, *value)?;
            }
            let account = Account { storage_root: storage.root(), ..*account };
            self.accounts.set(keccak256(address), Some(account.leaf()))?;
        }
        Ok(())
    }
}
