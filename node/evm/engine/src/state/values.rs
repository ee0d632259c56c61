//! A cache of the accounts and slots that recent blocks have read or written.
//!
//! It mirrors the store key by key, and belongs to one [`State`](super::State). It is therefore dropped with a block
//! that is discarded or not written (P5).

use std::num::NonZeroUsize;

use alloy_primitives::{Address, U256};
use baton_messages::sync::{Mutex, MutexGuard};
use baton_storage::{Backend, StoreError};
use lru::LruCache;

use super::tables::Account;

/// Maximum number of accounts, and of slots. Together they take about 12 MiB.
const CAPACITY: NonZeroUsize = NonZeroUsize::new(1 << 15).expect("not zero");

/// Current values, including absent ones. The lock only lets the EVM read through a shared reference.
#[derive(Debug)]
pub(crate) struct Values(Mutex<Entries>);

#[derive(Debug)]
struct Entries {
    accounts: LruCache<Address, Option<Account>>,
    slots: LruCache<(Address, U256), U256>,
}

impl Default for Values {
    fn default() -> Self {
        Self(Mutex::new(Entries { accounts: LruCache::sparse(CAPACITY), slots: LruCache::sparse(CAPACITY) }))
    }
}

impl Values {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock()
    }

    pub(crate) fn account(
        &self,
        backend: &dyn Backend,
        address: Address,
    ) -> Result<Option<Account>, StoreError> {
        self.lock().accounts.try_get_or_insert(address, || super::account(backend, address)).copied()
    }

    pub(super) fn slot(
        &self,
        backend: &dyn Backend,
        address: Address,
        slot: U256,
    ) -> Result<U256, StoreError> {
        self.lock().slots.try_get_or_insert((address, slot), || super::slot(backend, address, slot)).copied()
    }

    pub(super) fn set_account(&mut self, address: Address, account: Option<Account>) {
        self.lock().accounts.put(address, account);
    }

    pub(super) fn set_slot(&mut self, address: Address, slot: U256, value: U256) {
        self.lock().slots.put((address, slot), value);
    }

    pub(super) fn clear(&mut self) {
        let mut entries = self.lock();
        entries.accounts.clear();
        entries.slots.clear();
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::memory::Disk;

    use super::*;
    use crate::state;

    impl Values {
        /// Returns whether every cached value is the stored one.
        pub(crate) fn mirrors(&self, backend: &dyn Backend) -> bool {
            let entries = self.lock();
            entries
                .accounts
                .iter()
                .all(|(address, account)| state::account(backend, *address) == Ok(*account))
                && entries.slots.iter().all(|(key, value)| state::slot(backend, key.0, key.1) == Ok(*value))
        }

        pub(crate) fn resize(&self, capacity: NonZeroUsize) {
            let mut entries = self.lock();
            entries.accounts.resize(capacity);
            entries.slots.resize(capacity);
        }
    }

    #[test]
    fn reads_of_absent_values_stay_within_the_capacity() {
        let (values, backend) = (Values::default(), Disk::new().attach());
        for number in 0..=CAPACITY.get() {
            let address = Address::left_padding_from(&number.to_be_bytes());
            assert_eq!(values.account(&backend, address), Ok(None));
            assert_eq!(values.slot(&backend, address, U256::ZERO), Ok(U256::ZERO));
        }
        let entries = values.lock();
        assert_eq!([entries.accounts.len(), entries.slots.len()], [CAPACITY.get(); 2]);
    }
}
