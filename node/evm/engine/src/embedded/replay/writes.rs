//! Compares the writes of a replayed block with the stored state, and finds the transaction behind a difference.
//!
//! The store has the values after each block, but not after each transaction. A differing value is therefore attributed
//! to the transaction that writes it last.

use std::collections::BTreeSet;
use std::fmt;

use alloy_primitives::{Address, U256};
use baton_storage::{Backend, StoreError};

use crate::execution::block::ExecutionOutput;
use crate::state;
use crate::state::database::StateAt;
use crate::state::tables::Account;

/// An account, or one of its slots.
type Place = (Address, Option<U256>);

#[derive(Clone, Copy, PartialEq)]
enum Value {
    /// An account without its storage root.
    Account(Account),
    Slot(U256),
}

impl Value {
    fn of(account: Option<Account>) -> Self {
        Self::Account(Account {
            storage_root: Account::EMPTY.storage_root,
            ..account.unwrap_or(Account::EMPTY)
        })
    }

    fn stored(state: &StateAt<'_>, (address, slot): Place) -> Result<Self, StoreError> {
        match slot {
            Some(slot) => state.slot(address, slot).map(Self::Slot),
            None => state.account(address).map(Self::of),
        }
    }

    fn written(ran: &ExecutionOutput, (address, slot): Place) -> Option<Self> {
        let change = ran.changes.get(&address)?;
        match slot {
            Some(slot) => change.slots.get(&slot).copied().map(Self::Slot),
            None => Some(Self::of(change.account)),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(Account { nonce, balance, code_hash, .. }) => {
                write!(f, "balance {balance}, nonce {nonce} and code hash {code_hash}")
            }
            Self::Slot(value) => write!(f, "{value:#x}"),
        }
    }
}

/// A value after the block. `Display` describes it as a predicate.
pub(super) struct Write {
    place: Place,
    own: Value,
    stored: Value,
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { place: (address, slot), own, stored } = self;
        let slot = slot.map(|slot| format!("slot {slot:#x} of ")).unwrap_or_default();
        write!(f, "leaves {slot}{address} with {own}; on the node, it has {stored}")
    }
}

/// Returns the values that differ after a block.
pub(super) fn differing(store: &dyn Backend, ran: &ExecutionOutput) -> Result<Vec<Write>, StoreError> {
    let undo = state::undo(store, ran.number())?;
    let mut places: BTreeSet<Place> = undo.accounts.iter().map(|address| (*address, None)).collect();
    places.extend(undo.slots.iter().map(|name| (name.address, Some(name.slot))));
    for (address, change) in &ran.changes {
        places.insert((*address, None));
        places.extend(change.slots.keys().map(|slot| (*address, Some(*slot))));
    }
    let (before, after) = (StateAt::after(store, ran.number() - 1), StateAt::after(store, ran.number()));
    let mut writes = vec![];
    for place in places {
        let own = Value::written(ran, place).map_or_else(|| Value::stored(&before, place), Ok)?;
        let stored = Value::stored(&after, place)?;
        if own != stored {
            writes.push(Write { place, own, stored });
        }
    }
    Ok(writes)
}

/// Returns the earliest of `writes`, with the position of its transaction if it has one.
///
/// This is a binary search, for which `execute` runs the block with only the first of its `total` transactions.
pub(super) fn first(
    writes: &[Write],
    total: usize,
    execute: impl Fn(usize) -> Result<ExecutionOutput, StoreError>,
) -> Result<Option<(Option<usize>, &Write)>, StoreError> {
    // A write that only the node has made is in no run.
    let Some(mut found) = writes.first().map(|write| (None, write)) else { return Ok(None) };
    let (mut low, mut high) = (0_usize, total + 1);
    while low < high {
        let count = low.midpoint(high);
        let ran = execute(count)?;
        match writes.iter().find(|write| Value::written(&ran, write.place) == Some(write.own)) {
            Some(write) => {
                found = (count.checked_sub(1), write);
                high = count;
            }
            None => low = count + 1,
        }
    }
    Ok(Some(found))
}
