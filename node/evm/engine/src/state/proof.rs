//! Merkle proofs for accounts and storage slots, at the latest or a recent block.
//!
//! Only the latest tries are stored on disk. The tries of an older block are rebuilt in memory by reverting
//! the changes of all later blocks.

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_trie::EMPTY_ROOT_HASH;
use baton_storage::{Backend, StoreError};
use bytes::Bytes;

use super::tables::{Account, damaged};
use super::trie::Trie;
use super::{StoredNodes, records};
use crate::state;

/// Maximum age of a block whose tries can be rebuilt, in blocks. Matches geth.
#[doc(hidden)]
pub const MAX_AGE_BLOCKS: u64 = 128;

/// Number of attempts to read the tries. A read fails if a block is executed concurrently.
const READ_ATTEMPTS: usize = 5;

/// Memory per account or slot that is reverted in a trie.
const REVERTED_BYTES: usize = 512;

/// Decides whether rebuilding a trie may continue and allocate the given number of bytes.
#[doc(hidden)]
pub type Allow<'a> = &'a dyn Fn(usize) -> bool;

/// An account and some of its storage slots, with their Merkle proofs.
#[derive(Debug)]
pub struct Proof {
    pub account: Account,
    /// Trie nodes on the path from the state root to the account.
    pub nodes: Vec<Bytes>,
    /// For each requested slot: its value, and the trie nodes on the path from the storage root to that slot.
    pub slots: Vec<(U256, Vec<Bytes>)>,
}

/// In-memory view of the state tries after a given block.
#[doc(hidden)]
pub struct Trees<'a> {
    backend: &'a dyn Backend,
    number: u64,
    /// The account trie.
    pub accounts: Trie,
    /// Slots changed by later blocks, by account.
    changed: BTreeMap<Address, BTreeSet<U256>>,
}

/// Returns whether the block is recent enough for its tries to be rebuilt.
#[doc(hidden)]
pub fn has_trees(backend: &dyn Backend, header: &Header) -> Result<bool, StoreError> {
    let head = records::head(backend)?.map_or(0, |head| head.number);
    Ok(head.saturating_sub(header.number) <= MAX_AGE_BLOCKS)
}

/// Calls `read` until it succeeds, at most `READ_ATTEMPTS` times.
///
/// Retries are needed because concurrent block execution changes the stored tries.
#[doc(hidden)]
pub fn retry_read<T>(mut read: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let mut last = read();
    for _ in 1..READ_ATTEMPTS {
        if last.is_ok() {
            break;
        }
        last = read();
    }
    last
}

fn changed(what: &str) -> StoreError {
    damaged("a tree", &format!("{what} changed meanwhile"))
}

/// Returns an error if `allow` refuses `bytes`.
#[doc(hidden)]
pub fn charge(allow: Allow<'_>, bytes: usize) -> Result<(), StoreError> {
    allow(bytes).then_some(()).ok_or_else(|| damaged("a tree", &"rebuilding it exceeds the request's budget"))
}

impl<'a> Trees<'a> {
    /// Rebuilds the account trie as it was after the given block.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or a block is executed concurrently. Use `retry_read` to
    /// handle the second case. Also returns an error if `allow` refuses.
    pub fn after(backend: &'a dyn Backend, header: &Header, allow: Allow<'_>) -> Result<Self, StoreError> {
        let (number, head) = (header.number, records::head(backend)?.map_or(0, |head| head.number));
        let newest = records::block_record(backend, head)?.ok_or_else(|| damaged("a block", &"missing"))?;
        let (mut later, mut slots) = (BTreeSet::new(), BTreeMap::<Address, BTreeSet<U256>>::new());
        for number in number + 1..=head {
            let undo = state::undo(backend, number)?;
            charge(allow, undo.slots.len() * size_of::<[U256; 2]>())?;
            later.extend(undo.accounts);
            undo.slots.into_iter().for_each(|slot| {
                slots.entry(slot.address).or_default().insert(slot.slot);
            });
        }
        let mut accounts = Trie::new(newest.header.state_root);
        let nodes = StoredNodes { backend, owner: None };
        for address in later {
            charge(allow, REVERTED_BYTES)?;
            match state::account_at(backend, address, number)? {
                Some(account) => accounts.set(&nodes, keccak256(address), account.leaf())?,
                None => accounts.remove(&nodes, keccak256(address))?,
            }
        }
        match accounts.commit().0 == header.state_root {
            true => Ok(Self { backend, number, accounts, changed: slots }),
            false => Err(changed("the state")),
        }
    }

    /// Returns an account and its storage trie.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read, a block is executed concurrently, or `allow` refuses.
    pub fn storage(&self, address: Address, allow: Allow<'_>) -> Result<(Account, Trie), StoreError> {
        let (backend, number) = (self.backend, self.number);
        let account = state::account_at(backend, address, number)?.unwrap_or(Account::EMPTY);
        let now = state::account(backend, address)?.map_or(EMPTY_ROOT_HASH, |account| account.storage_root);
        let (mut trie, nodes) = (Trie::new(now), StoredNodes { backend, owner: Some(address) });
        for slot in self.changed.get(&address).into_iter().flatten() {
            charge(allow, REVERTED_BYTES)?;
            let value = state::slot_at(backend, address, *slot, number)?;
            set_slot(&mut trie, &nodes, *slot, value)?;
        }
        match trie.commit().0 == account.storage_root {
            true => Ok((account, trie)),
            false => Err(changed("the storage")),
        }
    }
}

/// Sets a slot in a storage trie. A zero value removes the slot.
#[doc(hidden)]
pub fn set_slot(trie: &mut Trie, nodes: &StoredNodes<'_>, slot: U256, value: U256) -> Result<(), StoreError> {
    let key = slot_key(slot);
    match value.is_zero() {
        true => trie.remove(nodes, key),
        false => trie.set(nodes, key, state::slot_leaf(value)),
    }
}

/// Returns the trie key of a storage slot.
#[doc(hidden)]
pub fn slot_key(slot: U256) -> B256 {
    keccak256(B256::from(slot))
}

/// Builds a proof in one attempt, for `retry_read`.
#[doc(hidden)]
pub fn attempt(
    backend: &dyn Backend,
    header: &Header,
    address: Address,
    slots: &[U256],
    allow: Allow<'_>,
) -> Result<Proof, StoreError> {
    let mut trees = Trees::after(backend, header, allow)?;
    let (account, mut storage) = trees.storage(address, allow)?;
    let stored = StoredNodes { backend, owner: Some(address) };
    let proofs = slots.iter().map(|slot| {
        let value = state::slot_at(backend, address, *slot, header.number)?;
        let nodes = match account.storage_root == EMPTY_ROOT_HASH {
            true => vec![],
            false => storage.prove(&stored, slot_key(*slot))?,
        };
        Ok((value, nodes))
    });
    let slots = proofs.collect::<Result<_, StoreError>>()?;
    let nodes = StoredNodes { backend, owner: None };
    Ok(Proof { account, nodes: trees.accounts.prove(&nodes, keccak256(address))?, slots })
}
