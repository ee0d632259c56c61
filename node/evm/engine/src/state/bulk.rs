//! Writes a whole state into an empty store, in bounded memory (ADR 95).
//!
//! ```text
//! code, slots, accounts ─┬─▶ tables of values
//!                        └─▶ leaves ─▶ sorted runs (sort.rs) ─▶ merge ─▶ parts (tries.rs) ─▶ tables of nodes
//! ```
//!
//! An account's leaf has the storage root that the account claims, so all tries are built in one pass. Each claim is
//! compared with its trie. A store without files takes the tables as batches, and the leaves stay in memory.

mod sort;
#[cfg(test)]
mod tests;
mod tries;

use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_trie::{EMPTY_ROOT_HASH, KECCAK_EMPTY};
use baton_storage::backend::Table;
use baton_storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;
use tracing::info;

use self::sort::{Leaf, Merge, Sorter};
use self::tries::{Built, Item, Open};
use super::tables::{self, Account, Key, damaged};
use super::{account, code, slot_leaf};
use crate::workers;

/// Maximum number of threads. Each holds a part of about 30 MiB, and one merge feeds them all.
const MAX_THREADS: usize = 8;

/// Number of leaves between two log lines.
const PROGRESS_INTERVAL_LEAVES: u64 = 1 << 20;

/// The sizes that bound the memory of a [`Loader`].
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// Number of leaves that are sorted in memory.
    run_leaves: usize,
    /// Number of leaves whose nodes a thread builds at once. They fill one table.
    part_leaves: usize,
    /// Size of a table of values.
    table_bytes: usize,
}

const LIMITS: Limits = Limits { run_leaves: 1 << 18, part_leaves: 1 << 16, table_bytes: 30 << 20 };

/// The kinds of values, in the order of their arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Code,
    Slots,
    Accounts,
    /// All values have arrived.
    End,
}

/// Receives all code, then all slots, then all accounts, each in ascending order of their keys. It cannot be used
/// after an error.
#[derive(Debug)]
pub(crate) struct Loader {
    limits: Limits,
    threads: usize,
    kind: Kind,
    values: Table,
    sorter: Sorter,
    merge: Merge,
    /// The items of unfinished tries, in order.
    carried: Vec<Item>,
    /// Number of accounts that claim to have storage, and whose trie is not finished.
    claims: u64,
    leaves: u64,
    built_leaves: u64,
    root: B256,
}

fn invalid(reason: &str) -> StoreError {
    damaged("a snapshot", &reason)
}

impl Loader {
    pub(crate) fn new(threads: usize) -> Self {
        Self::with_limits(threads, LIMITS)
    }

    fn with_limits(threads: usize, limits: Limits) -> Self {
        let threads = threads.clamp(1, MAX_THREADS);
        Self {
            limits,
            threads,
            kind: Kind::Code,
            values: Table::default(),
            sorter: Sorter::new(threads, limits.run_leaves),
            merge: Merge::default(),
            carried: vec![],
            claims: 0,
            leaves: 0,
            built_leaves: 0,
            root: EMPTY_ROOT_HASH,
        }
    }

    pub(crate) fn add_code(
        &mut self,
        store: &dyn Backend,
        hash: B256,
        code: &[u8],
    ) -> Result<(), StoreError> {
        self.add_value(store, Kind::Code, Key::Code(hash), code)
    }

    pub(crate) fn add_slot(
        &mut self,
        store: &dyn Backend,
        address: Address,
        slot: U256,
        value: U256,
    ) -> Result<(), StoreError> {
        if value.is_zero() {
            return Err(invalid("it lists a slot that is zero"));
        }
        self.add_value(store, Kind::Slots, Key::Slot(address, slot), &tables::slot_bytes(value))?;
        self.leaves += 1;
        self.sorter.push(store, Leaf { owner: Some(address), key: B256::from(slot), value: slot_leaf(value) })
    }

    pub(crate) fn add_account(
        &mut self,
        store: &dyn Backend,
        address: Address,
        account: &Account,
    ) -> Result<(), StoreError> {
        // This comes first, because it writes the last table of code.
        self.add_value(store, Kind::Accounts, Key::Account(address), &account.bytes())?;
        if account.code_hash != KECCAK_EMPTY && code(store, account.code_hash)?.is_none() {
            return Err(invalid(&format!("the code of {address} is missing")));
        }
        self.claims += u64::from(account.storage_root != EMPTY_ROOT_HASH);
        self.leaves += 1;
        self.sorter.push(store, Leaf { owner: None, key: address.into_word(), value: account.leaf() })
    }

    fn add_value(
        &mut self,
        store: &dyn Backend,
        kind: Kind,
        key: Key,
        value: &[u8],
    ) -> Result<(), StoreError> {
        if kind < self.kind {
            return Err(invalid("its records are out of order"));
        }
        if kind > self.kind || self.values.size_bytes() >= self.limits.table_bytes {
            write_table(store, Family::KvState, &std::mem::take(&mut self.values))?;
            self.kind = kind;
        }
        self.values.push(&key.bytes(), value);
        Ok(())
    }

    /// Builds one part of the tries on each thread. Returns the state root once all are complete.
    pub(crate) fn build(&mut self, store: &dyn Backend) -> Result<Option<B256>, StoreError> {
        if self.kind != Kind::End {
            self.kind = Kind::End;
            write_table(store, Family::KvState, &std::mem::take(&mut self.values))?;
            self.merge = self.sorter.finish(store)?;
        }
        let (mut parts, before) = (vec![], self.built_leaves);
        while parts.len() < self.threads && !self.merge.is_empty() {
            let part: Vec<Item> = self.merge.take(store, self.limits.part_leaves)?;
            self.built_leaves += part.len() as u64;
            parts.push(part);
        }
        let build_part = |part: Vec<Item>| -> Result<Built, StoreError> {
            let mut built = Built::of(&part, Open { left: true, right: true });
            drop(part);
            write_table(store, Family::KvTree, &built.take_table())?;
            Ok(built)
        };
        for built in workers::each(parts, build_part) {
            self.accept(store, built?)?;
        }
        // A table of the nodes above the parts would overlap the parts' tables, so those nodes go into a batch.
        let is_last = self.merge.is_empty();
        let mut built = Built::of(&std::mem::take(&mut self.carried), Open { left: false, right: !is_last });
        write_batch(store, Family::KvTree, &built.take_table())?;
        self.accept(store, built)?;
        if before / PROGRESS_INTERVAL_LEAVES != self.built_leaves / PROGRESS_INTERVAL_LEAVES {
            info!(entries = self.built_leaves, total = self.leaves, "building the tries of the new state");
        }
        if is_last && self.claims > 0 {
            return Err(invalid("the storage of an account is missing"));
        }
        Ok(is_last.then_some(self.root))
    }

    /// Verifies the roots of finished tries, and keeps the rest for the next step.
    fn accept(&mut self, store: &dyn Backend, built: Built) -> Result<(), StoreError> {
        for (owner, root) in built.roots {
            let Some(address) = owner else {
                self.root = root;
                continue;
            };
            let absent = || invalid("there is storage of an account that is not there");
            if account(store, address)?.ok_or_else(absent)?.storage_root != root {
                return Err(invalid(&format!("the slots of {address} have another root than its account")));
            }
            self.claims -= 1;
        }
        self.carried.extend(built.unfinished);
        Ok(())
    }
}

fn write_table(store: &dyn Backend, family: Family, table: &Table) -> Result<(), StoreError> {
    match store.bulk() {
        Some(bulk) if !table.is_empty() => bulk.add_table(family, table),
        Some(_) | None => write_batch(store, family, table),
    }
}

fn write_batch(store: &dyn Backend, family: Family, table: &Table) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    for (key, value) in table.records() {
        batch.put(family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
    }
    if batch.is_empty() { Ok(()) } else { store.write(batch) }
}

/// Computes the root of one trie in memory, from distinct keys that are not hashed yet.
pub(crate) fn root_of(leaves: impl Iterator<Item = (impl AsRef<[u8]>, Vec<u8>)>) -> B256 {
    let leaf = |(key, value)| Item::from(Leaf { owner: None, key: keccak256(key), value });
    tries::root(leaves.map(leaf).collect())
}
