//! Merkle proofs for accounts and storage slots, at the latest or a recent block.
//!
//! The tries of an older block are rebuilt in memory by reverting the changes of later blocks. The rebuild starts at
//! the next [checkpoint](super::checkpoints), or else at the last executed block. A cached trie of the same or
//! a nearby block shortens it.

mod base;
mod cache;
mod changes;
mod overlay;
mod rebuild;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256, keccak256};
use baton_storage::{Backend, Family, StoreError, View};
use bytes::Bytes;

use self::base::Base;
pub use self::cache::TrieCache;
use self::changes::Changes;
pub use self::overlay::Overlay;
use super::tables::{self, Account, Head, SlotName, damaged};
use super::{checkpoints, records, slot_leaf};
use crate::state;

/// Maximum age of a block whose tries are rebuilt without a view of the store, in blocks. Matches geth.
pub const MAX_AGE_BLOCKS: u64 = 128;

/// Number of attempts to read the tries. A read fails if a block is executed concurrently.
const READ_ATTEMPTS: usize = 5;

/// Memory per account or slot in a set, and in the sorted list that is made from it.
const KEY_BYTES: usize = 128;

/// Decides whether rebuilding a trie may continue and allocate the given number of bytes.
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

/// Accounts, each with some of its slots.
pub type Keys = BTreeMap<Address, BTreeSet<U256>>;

/// The state tries after a given block. Its methods fail if the store cannot be read, or `allow` refuses.
pub struct Trees<'a> {
    base: Base<'a>,
    number: u64,
    state_root: B256,
    /// The block whose tries `base` holds.
    base_number: u64,
    /// Cache of state changes, by block range.
    changes: RefCell<BTreeMap<(u64, u64), Rc<Changes>>>,
    cache: Option<&'a TrieCache>,
}

/// Returns whether the block is recent enough for its tries to be rebuilt.
pub fn has_trees(backend: &dyn Backend, header: &Header) -> Result<bool, StoreError> {
    let head = records::head(backend)?.map_or(0, |head| head.number);
    Ok(head.saturating_sub(header.number) <= MAX_AGE_BLOCKS)
}

/// Calls `read` until it succeeds, at most `READ_ATTEMPTS` times.
///
/// Retries are needed because concurrent block execution changes the stored tries.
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
pub fn charge(allow: Allow<'_>, bytes: usize) -> Result<(), StoreError> {
    allow(bytes).then_some(()).ok_or_else(|| damaged("a tree", &"rebuilding it exceeds the request's budget"))
}

/// Adds the accounts and slots that block `number` has changed to `keys`.
fn add_changes(
    backend: &dyn Backend,
    number: u64,
    keys: &mut Keys,
    allow: Allow<'_>,
) -> Result<(), StoreError> {
    let (undo, accounts, mut slots) = (state::undo(backend, number)?, keys.len(), 0);
    for address in undo.accounts {
        keys.entry(address).or_default();
    }
    for SlotName { address, slot } in undo.slots {
        slots += usize::from(keys.entry(address).or_default().insert(slot));
    }
    charge(allow, (keys.len() - accounts + slots) * KEY_BYTES)
}

impl<'a> Trees<'a> {
    /// Opens the tries after a block. Without a `view` of the store, reading them fails if a block is executed
    /// meanwhile: use `retry_read`.
    pub fn after(
        backend: &'a dyn Backend,
        view: Option<&'a dyn View>,
        header: &Header,
        allow: Allow<'_>,
    ) -> Result<Self, StoreError> {
        let trees = Self::open(backend, view, header)?;
        trees.changes_between(trees.number, trees.base_number, allow)?;
        Ok(trees)
    }

    /// Like `after`, but reuses and keeps rebuilt tries, and reads changes only when it needs them.
    pub fn cached(
        backend: &'a dyn Backend,
        view: Option<&'a dyn View>,
        header: &Header,
        cache: &'a TrieCache,
    ) -> Result<Self, StoreError> {
        Ok(Self { cache: Some(cache), ..Self::open(backend, view, header)? })
    }

    fn open(
        backend: &'a dyn Backend,
        view: Option<&'a dyn View>,
        header: &Header,
    ) -> Result<Self, StoreError> {
        let head = match view {
            Some(view) => base::first(view, Family::KvMeta, records::HEAD, records::HEAD)?
                .map(|bytes| tables::decode::<Head>("the engine's position", &bytes))
                .transpose()?,
            None => records::head(backend)?,
        };
        let head = head.map_or(0, |head| head.number);
        let checkpoint = checkpoints::next(backend, header.number, head)?;
        Ok(Self {
            base: Base { backend, view, checkpoint },
            number: header.number,
            state_root: header.state_root,
            base_number: checkpoint.unwrap_or(head),
            changes: RefCell::default(),
            cache: None,
        })
    }

    /// Rebuilds the account trie.
    pub fn accounts(&self, allow: Allow<'_>) -> Result<Overlay<'a>, StoreError> {
        self.rebuild(None, allow)
    }

    /// Rebuilds the storage trie of an account.
    pub fn storage(&self, address: Address, allow: Allow<'_>) -> Result<Overlay<'a>, StoreError> {
        self.rebuild(Some(address), allow)
    }

    /// Fails if the block's state has been pruned or rolled back. The undo log then yields another block's values.
    pub fn check_retained(&self) -> Result<(), StoreError> {
        let is_retained = |head: Head| (head.oldest..=head.number).contains(&self.number);
        if records::head(self.base.backend)?.is_some_and(is_retained) {
            Ok(())
        } else {
            Err(changed("the state"))
        }
    }

    /// Proves an account and some of its slots.
    pub fn prove(&self, address: Address, slots: &[U256], allow: Allow<'_>) -> Result<Proof, StoreError> {
        let stored = state::account_at(self.base.backend, address, self.number)?;
        let (account, mut storage) = (stored.unwrap_or(Account::EMPTY), self.storage(address, allow)?);
        if storage.root() != account.storage_root {
            return Err(changed("the storage"));
        }
        let slots = slots.iter().map(|slot| {
            let value = state::slot_at(self.base.backend, address, *slot, self.number)?;
            Ok((value, storage.prove_leaf(slot_key(*slot), (!value.is_zero()).then(|| slot_leaf(value)))?))
        });
        Ok(Proof {
            slots: slots.collect::<Result<_, StoreError>>()?,
            account,
            nodes: self
                .accounts(allow)?
                .prove_leaf(keccak256(address), stored.as_ref().map(Account::leaf))?,
        })
    }

    /// Returns the nodes that are needed to execute the next block and to compute its state root. `keys` are the
    /// accounts and slots that it reads; those that it changes are added.
    pub fn witness(&self, keys: &mut Keys, allow: Allow<'_>) -> Result<BTreeSet<Bytes>, StoreError> {
        let (backend, next) = (self.base.backend, self.number + 1);
        add_changes(backend, next, keys, allow)?;
        let (mut nodes, mut accounts) = (BTreeSet::new(), vec![]);
        for (address, slots) in &*keys {
            charge(allow, KEY_BYTES)?;
            accounts.push((keccak256(address), state::account_at(backend, *address, next)?.is_none()));
            let slots = slots.iter().map(|slot| {
                charge(allow, KEY_BYTES)?;
                Ok((slot_key(*slot), state::slot_at(backend, *address, *slot, next)?.is_zero()))
            });
            let slots = slots.collect::<Result<Vec<_>, StoreError>>()?;
            if !slots.is_empty() {
                nodes.extend(self.storage(*address, allow)?.witness(&slots, allow)?);
            }
        }
        nodes.extend(self.accounts(allow)?.witness(&accounts, allow)?);
        Ok(nodes)
    }
}

/// Returns the trie key of a storage slot.
pub fn slot_key(slot: U256) -> B256 {
    keccak256(B256::from(slot))
}

/// Builds a proof in one attempt, for `retry_read`.
pub fn attempt(
    backend: &dyn Backend,
    header: &Header,
    address: Address,
    slots: &[U256],
    allow: Allow<'_>,
) -> Result<Proof, StoreError> {
    Trees::after(backend, None, header, allow)?.prove(address, slots, allow)
}
