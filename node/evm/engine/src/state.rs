//! The Ethereum state: accounts, storage and code, with their history and tries.
//!
//! Values are stored directly under their keys, outside the tries, so the EVM reads each value with one
//! lookup. A block's state changes go into the same write batch as the block's other results.
//!
//! When a block overwrites a value, the old value is saved under the block's number. The saved values form
//! the undo log, which is used for rollbacks and historical queries.

pub(crate) mod bulk;
pub mod checkpoints;
pub mod database;
mod earned;
pub mod proof;
mod read_nodes;
pub mod records;
mod storage;
pub mod tables;
pub mod trie;
mod values;

use std::collections::BTreeMap;
use std::ops::Bound;

use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
use baton_storage::{Backend, Batch, Direction, Family, StoreError};
use bytes::Bytes;

pub use self::earned::earned;
pub(crate) use self::read_nodes::ReadNodes;
use self::read_nodes::Recorder;
pub(crate) use self::storage::StorageTries;
use self::tables::{Account, Key, SlotName, UndoRecord};
use self::trie::{Nodes, Trie};
use self::values::Values;
use crate::rules::chain::Chain;

/// Number of top levels of a trie that stay in memory.
const CACHED_DEPTH: usize = 4;

/// A block's changes to one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountChange {
    /// The account after the block, or `None` if it does not exist. Its storage root is ignored.
    pub account: Option<Account>,
    /// New values of the changed slots.
    pub slots: BTreeMap<U256, U256>,
}

/// Reads an account from the current state.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn account(backend: &dyn Backend, address: Address) -> Result<Option<Account>, StoreError> {
    let bytes = backend.get(Family::KvState, &Key::Account(address).bytes())?;
    Account::read(&bytes.unwrap_or_default())
}

/// Reads a storage slot from the current state.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn slot(backend: &dyn Backend, address: Address, slot: U256) -> Result<U256, StoreError> {
    let bytes = backend.get(Family::KvState, &Key::Slot(address, slot).bytes())?;
    tables::read_slot(&bytes.unwrap_or_default())
}

/// Lists the slots of an account that are not zero.
pub(crate) fn slots(backend: &dyn Backend, address: Address) -> Result<Vec<U256>, StoreError> {
    let [first, last] = [U256::ZERO, U256::MAX].map(|slot| Key::Slot(address, slot).bytes());
    let range = (Bound::Included(&first[..]), Bound::Included(&last[..]));
    let stored = backend.scan(Family::KvState, range, Direction::Forward, usize::MAX)?;
    Ok(stored.iter().map(|(key, _)| U256::from_be_slice(&key[key.len() - U256::BYTES..])).collect())
}

/// Reads code by its hash. Returns `None` if the hash is unknown.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub(crate) fn code(backend: &dyn Backend, hash: B256) -> Result<Option<Bytes>, StoreError> {
    backend.get(Family::KvState, &Key::Code(hash).bytes())
}

/// Reads a value as it was after block `number`.
///
/// If a later block changed the value, the old value is in the undo log of the first such block. Otherwise
/// the current value is returned.
///
/// The function reads the current value first and the undo log second. This order is safe while blocks are
/// being executed: if a block changes the value between the two reads, the second read finds the old value in
/// that block's undo log.
fn at(
    backend: &dyn Backend,
    now: &Key,
    before: impl Fn(u64) -> Key,
    number: u64,
) -> Result<Bytes, StoreError> {
    let current = backend.get(Family::KvState, &now.bytes())?;
    let (from, to) = (before(number.saturating_add(1)).bytes(), before(u64::MAX).bytes());
    let range = (Bound::Included(&from[..]), Bound::Included(&to[..]));
    let later = backend.scan(Family::KvState, range, Direction::Forward, 1)?;
    Ok(later.into_iter().next().map(|(_, replaced)| replaced).or(current).unwrap_or_default())
}

/// Reads an account as it was after block `number`.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn account_at(
    backend: &dyn Backend,
    address: Address,
    number: u64,
) -> Result<Option<Account>, StoreError> {
    let before = |number| Key::AccountBefore(address, number);
    Account::read(&at(backend, &Key::Account(address), before, number)?)
}

/// Reads a storage slot as it was after block `number`.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn slot_at(backend: &dyn Backend, address: Address, slot: U256, number: u64) -> Result<U256, StoreError> {
    let before = |number| Key::SlotBefore(address, slot, number);
    tables::read_slot(&at(backend, &Key::Slot(address, slot), before, number)?)
}

/// Reader for the stored nodes of one trie.
pub(crate) struct StoredNodes<'a> {
    pub backend: &'a dyn Backend,
    /// The account that owns the storage trie, or `None` for the account trie.
    pub owner: Option<Address>,
}

impl Nodes for StoredNodes<'_> {
    fn node(&self, path: &Nibbles) -> Result<Option<Bytes>, StoreError> {
        self.backend.get(Family::KvTree, &tables::node_key(self.owner, path))
    }
}

/// Encodes a slot value as a trie leaf.
pub(crate) fn slot_leaf(value: U256) -> Vec<u8> {
    alloy_rlp::encode(value)
}

/// The state writer. It caches its changes, so it must be recreated after an error or if a batch is not written.
#[derive(Debug)]
pub(crate) struct State {
    accounts: Trie,
    storage: StorageTries,
    pub(crate) values: Values,
    code: database::CodeCache,
    /// The trie nodes that the last call of `change` has read.
    pub(crate) read_nodes: ReadNodes,
    /// The number of threads that hash a large block.
    pub(crate) threads: usize,
}

impl State {
    /// Creates a writer for the state with the given root.
    #[must_use]
    pub(crate) fn new(root: B256) -> Self {
        Self {
            accounts: Trie::new(root),
            storage: StorageTries::default(),
            values: Values::default(),
            code: database::CodeCache::default(),
            read_nodes: ReadNodes::default(),
            threads: 1,
        }
    }

    /// Adds a block's changes and its undo log to `batch`, and returns the new state root.
    ///
    /// # Errors
    ///
    /// Returns an error if the current state cannot be read.
    pub(crate) fn change(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        number: u64,
        changes: &BTreeMap<Address, AccountChange>,
    ) -> Result<B256, StoreError> {
        self.read_nodes = ReadNodes::default();
        let (mut undo, mut leaves) = (UndoRecord::default(), Vec::with_capacity(changes.len()));
        for (address, change) in changes {
            let before = self.values.account(backend, *address)?;
            batch.put(Family::KvState, Key::AccountBefore(*address, number).bytes(), stored(before.as_ref()));
            undo.accounts.push(*address);
            for (slot, value) in &change.slots {
                let before = self.values.slot(backend, *address, *slot)?;
                self.values.set_slot(*address, *slot, *value);
                let key = Key::SlotBefore(*address, *slot, number).bytes();
                batch.put(Family::KvState, key, tables::slot_bytes(before));
                undo.slots.push(SlotName { address: *address, slot: *slot });
            }
            let after = self.write(backend, batch, *address, before, change)?;
            self.values.set_account(*address, after);
            leaves.push((keccak256(address), after.as_ref().map(Account::leaf)));
        }
        batch.put(Family::KvUndo, Bytes::copy_from_slice(&number.to_be_bytes()), tables::encode(&undo));
        let recorder = Recorder { backend, owner: None, read: &self.read_nodes };
        let (root, nodes) = self.accounts.update(&recorder, leaves, self.threads)?;
        store_nodes(batch, None, nodes);
        self.accounts.forget_below(CACHED_DEPTH);
        Ok(root)
    }

    /// Adds the writes that revert the last block to `batch`, and returns the previous state root.
    ///
    /// # Errors
    ///
    /// Returns an error if the undo log or the current state cannot be read.
    pub(crate) fn take_back(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        number: u64,
    ) -> Result<B256, StoreError> {
        let undo = undo(backend, number)?;
        let missing =
            || tables::damaged("the way back", &format!("a value before block {number} is missing"));
        let before = |key: Key| backend.get(Family::KvState, &key.bytes())?.ok_or_else(missing);
        let mut changes: BTreeMap<Address, AccountChange> = BTreeMap::new();
        for address in &undo.accounts {
            let account = Account::read(&before(Key::AccountBefore(*address, number))?)?;
            changes.entry(*address).or_default().account = account;
        }
        for SlotName { address, slot } in &undo.slots {
            let value = tables::read_slot(&before(Key::SlotBefore(*address, *slot, number))?)?;
            changes.entry(*address).or_default().slots.insert(*slot, value);
        }
        for (address, change) in &changes {
            let now = account(backend, *address)?;
            self.set(backend, batch, *address, now, change)?;
        }
        forget(batch, number, &undo);
        Ok(self.root(batch))
    }

    /// Applies `change` to one account, its slots and its trie leaf. `now` is the account before the change.
    pub(crate) fn set(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        address: Address,
        now: Option<Account>,
        change: &AccountChange,
    ) -> Result<(), StoreError> {
        // Only rollbacks take this path, and they gain nothing from cached values.
        self.values.clear();
        let nodes = StoredNodes { backend, owner: None };
        match self.write(backend, batch, address, now, change)? {
            Some(account) => self.accounts.set(&nodes, keccak256(address), account.leaf()),
            None => self.accounts.remove(&nodes, keccak256(address)),
        }
    }

    /// Adds an account and its slots to `batch`, and returns the account with its new storage root.
    fn write(
        &mut self,
        backend: &dyn Backend,
        batch: &mut Batch,
        address: Address,
        now: Option<Account>,
        change: &AccountChange,
    ) -> Result<Option<Account>, StoreError> {
        let root = now.map_or(EMPTY_ROOT_HASH, |now| now.storage_root);
        let storage_root = if change.slots.is_empty() {
            root
        } else {
            let recorder = Recorder { backend, owner: Some(address), read: &self.read_nodes };
            self.storage.set_slots(&recorder, batch, (address, root), &change.slots, self.threads)?
        };
        let account = change.account.map(|account| Account { storage_root, ..account });
        match account {
            Some(account) => batch.put(Family::KvState, Key::Account(address).bytes(), account.bytes()),
            None => batch.delete(Family::KvState, Key::Account(address).bytes()),
        }
        Ok(account)
    }

    /// Adds the changed nodes of the account trie to `batch`, and returns the state root.
    pub(crate) fn root(&mut self, batch: &mut Batch) -> B256 {
        let (root, changes) = self.accounts.commit();
        store_nodes(batch, None, changes);
        self.accounts.forget_below(CACHED_DEPTH);
        root
    }
}

fn stored(account: Option<&Account>) -> Bytes {
    account.map(Account::bytes).unwrap_or_default()
}

fn store_nodes(batch: &mut Batch, owner: Option<Address>, changes: crate::state::trie::Changes) {
    for path in &changes.removed {
        batch.delete(Family::KvTree, tables::node_key(owner, path));
    }
    for (path, node) in changes.written {
        batch.put(Family::KvTree, tables::node_key(owner, &path), node);
    }
}

/// Reads the list of accounts and slots that a block changed.
///
/// # Errors
///
/// Returns an error if the record cannot be read or has been pruned.
pub fn undo(backend: &dyn Backend, number: u64) -> Result<UndoRecord, StoreError> {
    let bytes = backend.get(Family::KvUndo, &number.to_be_bytes())?;
    let missing = || tables::damaged("the way back", &format!("that of block {number} is missing"));
    tables::decode("the way back", &bytes.ok_or_else(missing)?)
}

/// Deletes a block's undo log. Earlier states can then no longer be queried or restored.
pub(crate) fn forget(batch: &mut Batch, number: u64, undo: &UndoRecord) {
    for address in &undo.accounts {
        batch.delete(Family::KvState, Key::AccountBefore(*address, number).bytes());
    }
    for SlotName { address, slot } in &undo.slots {
        batch.delete(Family::KvState, Key::SlotBefore(*address, *slot, number).bytes());
    }
    batch.delete(Family::KvUndo, Bytes::copy_from_slice(&number.to_be_bytes()));
}

impl Chain {
    /// Returns the genesis accounts, and their code by hash.
    #[must_use]
    pub(crate) fn first_state(&self) -> (BTreeMap<Address, AccountChange>, BTreeMap<B256, Bytes>) {
        let (mut accounts, mut codes) = (BTreeMap::new(), BTreeMap::new());
        for (address, account) in &self.genesis().alloc {
            let mut first =
                Account { nonce: account.nonce.unwrap_or(0), balance: account.balance, ..Account::EMPTY };
            if let Some(code) = account.non_empty_code() {
                first.code_hash = keccak256(code);
                codes.insert(first.code_hash, code.0.clone());
            }
            let slots = account.storage_slots().filter(|(_, value)| !value.is_zero());
            let slots = slots.map(|(slot, value)| (slot.into(), value)).collect();
            accounts.insert(*address, AccountChange { account: Some(first), slots });
        }
        (accounts, codes)
    }
}
