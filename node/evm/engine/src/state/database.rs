//! Implements the `revm` database traits on top of the stored state.

mod code;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use alloy_primitives::{Address, B256, U256};
use baton_storage::{Backend, Family, StoreError};
use revm::database_interface::DBErrorMarker;
use revm::state::{AccountInfo, Bytecode};
use revm::{Database, DatabaseRef};

pub(crate) use self::code::CodeCache;
use super::tables::{self, Account, BlockRecord, Key, damaged};
use super::values::Values;
use crate::state::{self, State};

/// A store error during EVM execution.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct ReadError(#[from] pub StoreError);

impl DBErrorMarker for ReadError {}

/// Handle to the first store error during EVM execution.
///
/// The EVM wraps database errors in its own types, so callers use this handle to get the original error.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failure(Rc<RefCell<Option<StoreError>>>);

impl Failure {
    /// Takes the recorded error, if any.
    #[must_use]
    pub(crate) fn take(&self) -> Option<StoreError> {
        self.0.borrow_mut().take()
    }
}

/// Read-only view of the state after a block.
pub struct StateAt<'a> {
    backend: &'a dyn Backend,
    /// The block number, or `None` for the current state.
    number: Option<u64>,
    /// Whether block `number` was the last executed block at the previous read.
    is_head: Cell<bool>,
    /// The store's version before `is_head` was last confirmed.
    confirmed_at: Cell<Option<u64>>,
    code: Option<&'a CodeCache>,
    values: Option<&'a Values>,
    failure: Failure,
}

impl std::fmt::Debug for StateAt<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateAt").field("number", &self.number).finish_non_exhaustive()
    }
}

impl<'a> StateAt<'a> {
    /// Creates a view of the current state. Only the task that writes the state may use this view. For any
    /// other task, the state could change between two reads.
    #[must_use]
    pub(crate) fn now(backend: &'a dyn Backend) -> Self {
        Self {
            backend,
            number: None,
            is_head: Cell::new(false),
            confirmed_at: Cell::new(None),
            code: None,
            values: None,
            failure: Failure::default(),
        }
    }

    /// Like `now`, but reads through the cache of `writer`, whose changes must all be in the store.
    pub(crate) fn cached(backend: &'a dyn Backend, writer: &'a State) -> Self {
        Self { values: Some(&writer.values), code: Some(&writer.code), ..Self::now(backend) }
    }

    /// Creates a view of the state after block `number`. Executing further blocks does not affect the view.
    #[must_use]
    pub fn after(backend: &'a dyn Backend, number: u64) -> Self {
        Self { number: Some(number), ..Self::now(backend) }
    }

    /// Like `after`, but faster for as long as block `number` is the last executed block.
    pub fn after_head(backend: &'a dyn Backend, number: u64) -> Self {
        Self { is_head: Cell::new(true), ..Self::after(backend, number) }
    }

    /// Reads code through a cache, which must belong to the same store.
    pub fn with_code(self, cache: &'a CodeCache) -> Self {
        Self { code: Some(cache), ..self }
    }

    /// Returns a handle to the first store error.
    #[must_use]
    pub(crate) fn failure(&self) -> Failure {
        self.failure.clone()
    }

    /// Reads a value from the current state if that is the viewed state, and through the undo log otherwise.
    fn read<T>(
        &self,
        current: impl FnOnce() -> Result<T, StoreError>,
        historical: impl FnOnce(u64) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let Some(number) = self.number else { return current() };
        if self.is_head.get() {
            let value = current()?;
            let version = self.backend.version();
            if version.is_some() && version == self.confirmed_at.get() {
                return Ok(value);
            }
            // A block's changes and its undo record are written in one batch. If the next block has no undo
            // record after the read, it cannot have changed the value.
            if self.backend.get(Family::KvUndo, &(number + 1).to_be_bytes())?.is_none() {
                self.confirmed_at.set(version);
                return Ok(value);
            }
            self.is_head.set(false);
        }
        historical(number)
    }

    pub(crate) fn account(&self, address: Address) -> Result<Option<Account>, StoreError> {
        self.read(
            || match self.values {
                Some(values) => values.account(self.backend, address),
                None => state::account(self.backend, address),
            },
            |number| state::account_at(self.backend, address, number),
        )
    }

    pub(crate) fn slot(&self, address: Address, slot: U256) -> Result<U256, StoreError> {
        self.read(
            || match self.values {
                Some(values) => values.slot(self.backend, address, slot),
                None => state::slot(self.backend, address, slot),
            },
            |number| state::slot_at(self.backend, address, slot, number),
        )
    }

    /// Lists the slots that the removal of an account clears. In an earlier state, the list is complete only if the
    /// stored next block has removed the account too.
    pub(crate) fn slots_to_clear(&self, address: Address) -> Result<Vec<U256>, StoreError> {
        self.read(
            || state::slots(self.backend, address),
            |number| {
                let changed = state::undo(self.backend, number + 1)?.slots.into_iter();
                Ok(changed.filter(|name| name.address == address).map(|name| name.slot).collect())
            },
        )
    }

    fn record_failure<T>(&self, read: Result<T, StoreError>) -> Result<T, ReadError> {
        read.map_err(|error| {
            self.failure.0.borrow_mut().get_or_insert_with(|| error.clone());
            ReadError(error)
        })
    }
}

impl DatabaseRef for StateAt<'_> {
    type Error = ReadError;

    fn basic_ref(&self, address: Address) -> Result<Option<AccountInfo>, ReadError> {
        Ok(self.record_failure(self.account(address))?.map(|account| AccountInfo {
            balance: account.balance,
            nonce: account.nonce,
            code_hash: account.code_hash,
            code: None,
            ..AccountInfo::default()
        }))
    }

    fn code_by_hash_ref(&self, hash: B256) -> Result<Bytecode, ReadError> {
        if let Some(code) = self.code.and_then(|cache| cache.get(&hash)) {
            return Ok(code);
        }
        let code = state::code(self.backend, hash).and_then(|code| {
            let code = code.ok_or_else(|| damaged("code", &format!("that of hash {hash} is missing")))?;
            // A genesis can contain code that starts like an EIP-7702 delegation without being one. As in
            // geth, it is ordinary code whose first instruction is invalid.
            let code = alloy_primitives::Bytes::from(code);
            Ok(Bytecode::new_raw_checked(code.clone()).unwrap_or_else(|_| Bytecode::new_legacy(code)))
        });
        if let (Some(cache), Ok(code)) = (self.code, &code) {
            cache.insert(hash, code);
        }
        self.record_failure(code)
    }

    fn storage_ref(&self, address: Address, slot: U256) -> Result<U256, ReadError> {
        self.record_failure(self.slot(address, slot))
    }

    fn block_hash_ref(&self, number: u64) -> Result<B256, ReadError> {
        let hash = self.backend.get(Family::KvState, &Key::Block(number).bytes()).and_then(|bytes| {
            let bytes = bytes.ok_or_else(|| damaged("a block", &format!("number {number} is missing")))?;
            tables::decode::<BlockRecord>("a block", &bytes)
        });
        Ok(self.record_failure(hash)?.hash)
    }
}

impl Database for StateAt<'_> {
    type Error = ReadError;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, ReadError> {
        self.basic_ref(address)
    }

    fn code_by_hash(&mut self, hash: B256) -> Result<Bytecode, ReadError> {
        self.code_by_hash_ref(hash)
    }

    fn storage(&mut self, address: Address, slot: U256) -> Result<U256, ReadError> {
        self.storage_ref(address, slot)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, ReadError> {
        self.block_hash_ref(number)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use alloy_trie::EMPTY_ROOT_HASH;
    use baton_storage::Batch;
    use baton_storage::rocks::Rocks;

    use super::*;
    use crate::state::AccountChange;

    #[test]
    fn a_view_of_the_head_keeps_its_values_when_the_next_block_is_stored() {
        let directory = tempfile::tempdir().unwrap();
        let store = Rocks::open(directory.path()).unwrap();
        let mut state = State::new(EMPTY_ROOT_HASH);
        let mut execute = |number: u64| {
            let slots = BTreeMap::from([(U256::ONE, U256::from(number))]);
            let changes =
                BTreeMap::from([(Address::ZERO, AccountChange { account: Some(Account::EMPTY), slots })]);
            let mut batch = Batch::default();
            state.change(&store, &mut batch, number, &changes).unwrap();
            store.write(batch).unwrap();
        };
        execute(1);
        let view = StateAt::after_head(&store, 1);
        assert_eq!(view.slot(Address::ZERO, U256::ONE), Ok(U256::ONE));
        assert!(view.confirmed_at.get().is_some(), "the next read needs no second lookup");
        execute(2);
        assert_eq!(view.slot(Address::ZERO, U256::ONE), Ok(U256::ONE));
    }
}
