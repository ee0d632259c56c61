//! Changes the state without a block. Only a sandbox may do that.
//!
//! The change counts as part of the last block, so earlier states stay as they were. That block gets the new state
//! root, but keeps its hash.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, Bytes, U256, keccak256};
use baton_messages::engine::EngineError;
use baton_storage::{Backend, Batch, Family, StoreError};

use super::Evm;
use crate::state::tables::{self, Account, Key, SlotName, UndoRecord};
use crate::state::{self, AccountChange};

/// A part of an account, with its new value.
#[derive(Clone, Debug)]
pub enum Field {
    Balance(U256),
    Nonce(u64),
    Code(Bytes),
    Slot { key: U256, value: U256 },
}

impl Evm {
    /// Sets a field of an account in the state after the last executed block.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails.
    pub fn overwrite(&mut self, address: Address, field: Field) -> Result<(), EngineError> {
        let backend = Arc::clone(&self.backend);
        let backend = backend.as_ref();
        self.at()?;
        let mut account = state::account(backend, address)?.unwrap_or(Account::EMPTY);
        let (mut batch, mut slots) = (Batch::default(), BTreeMap::new());
        match field {
            Field::Balance(balance) => account.balance = balance,
            Field::Nonce(nonce) => account.nonce = nonce,
            Field::Code(code) => {
                account.code_hash = keccak256(&code);
                batch.put(Family::KvState, Key::Code(account.code_hash).bytes(), code.0);
            }
            Field::Slot { key, value } => slots = [(key, value)].into(),
        }
        let exists = account != Account::EMPTY || !slots.is_empty();
        let slot = slots.keys().next().copied();
        let changes = [(address, AccountChange { account: exists.then_some(account), slots })].into();

        // The state in memory gets ahead of the store.
        self.needs_reload = true;
        self.candidate = None;
        let at = self.at.as_mut().expect("it was read above");
        let (head, mut block) = (at.head.clone(), at.block.clone());
        block.header.state_root = at.state.change(backend, &mut batch, head.number, &changes)?;
        batch.put(Family::KvState, Key::Block(head.number).bytes(), tables::encode(&block));
        extend_undo_log(backend, &mut batch, head.number, address, slot)?;
        // Trie checkpoints would lack the replaced nodes.
        let read = std::mem::take(&mut at.state.read_nodes);
        at.checkpoints.add_block(backend, &mut batch, None, &block, &head, read)?;
        self.commit(batch, head, Some(block))
    }
}

/// Merges the stored undo log of block `number` into the one that `batch` has for an account and a slot of it.
fn extend_undo_log(
    backend: &dyn Backend,
    batch: &mut Batch,
    number: u64,
    address: Address,
    slot: Option<U256>,
) -> Result<(), StoreError> {
    let undo_key = number.to_be_bytes();
    // A snapshot's block has none.
    let stored = backend.get(Family::KvUndo, &undo_key)?;
    let mut undo: UndoRecord =
        stored.map(|bytes| tables::decode("an undo record", &bytes)).transpose()?.unwrap_or_default();
    let mut keep = |key: Key| {
        let before = backend.get(Family::KvState, &key.bytes())?;
        Ok::<_, StoreError>(before.map(|before| batch.put(Family::KvState, key.bytes(), before)).is_some())
    };
    if !keep(Key::AccountBefore(address, number))? {
        undo.accounts.push(address);
    }
    if let Some(slot) = slot
        && !keep(Key::SlotBefore(address, slot, number))?
    {
        undo.slots.push(SlotName { address, slot });
    }
    batch.put(Family::KvUndo, undo_key.to_vec(), tables::encode(&undo));
    Ok(())
}
