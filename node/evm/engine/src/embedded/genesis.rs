//! Writes the genesis state and block 0. A large state takes the path of a snapshot import.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_genesis::GenesisAccount;
use alloy_primitives::{B256, U256, keccak256};
use alloy_trie::{EMPTY_ROOT_HASH, KECCAK_EMPTY};
use baton_messages::engine::EngineError;
use baton_storage::{Backend, Batch, Family, StoreError};
use tracing::info;

use super::{Evm, LoadedState};
use crate::execution::build::{Builder, first_block, store_first_block};
use crate::rules::chain::Chain;
use crate::state::bulk::{self, Loader};
use crate::state::records::HEAD;
use crate::state::tables::{self, Account, BlockRecord, Head};
use crate::state::{State, slot_leaf};

impl Evm {
    /// Writes the genesis state and block 0, and returns the state root.
    pub(super) fn begin(&mut self, chain_id: String) -> Result<B256, EngineError> {
        let chain = Arc::clone(&self.shared.chain);
        let head = |record: &BlockRecord| Head {
            chain_id: chain_id.clone(),
            genesis: chain.fingerprint(),
            rules: chain.rules_of(&record.header),
            number: 0,
            finalized: 0,
            oldest: 0,
        };
        let mut complete = chain.with_accounts().map_err(EngineError::Unavailable)?;
        if complete.has_large_state() {
            let threads = self.shared.senders.threads();
            self.needs_reload = true;
            let is_written = self.backend.replace_state(&mut |staged| {
                info!(accounts = complete.genesis().alloc.len(), "writing the state of the Ethereum genesis");
                let mut loader = Loader::new(threads);
                add_accounts(&mut loader, staged, &complete)?;
                // Free the accounts before the tries need memory.
                complete = Cow::Borrowed(&*chain);
                let record = loop {
                    if let Some(root) = loader.build(staged)? {
                        break first_block(&chain, root);
                    }
                };
                let mut batch = Batch::default();
                store_first_block(&mut batch, &record);
                batch.put(Family::KvMeta, HEAD, tables::encode(&head(&record)));
                staged.write(batch)
            })?;
            if is_written {
                return Ok(self.at()?.block.header.state_root);
            }
        }
        let (mut batch, mut state) = (Batch::default(), State::new(EMPTY_ROOT_HASH));
        let backend = self.backend.as_ref();
        let record = Builder { chain: &complete, backend, state: &mut state, batch: &mut batch }.genesis()?;
        let (root, head) = (record.header.state_root, head(&record));
        self.at =
            Some(LoadedState { head: head.clone(), block: record, state, checkpoints: Default::default() });
        self.needs_reload = true;
        self.commit(batch, head, None)?;
        Ok(root)
    }
}

/// Computes block 0 without a store.
pub(super) fn compute_first_block(chain: &Chain) -> Result<BlockRecord, StoreError> {
    let complete = chain.with_accounts().map_err(StoreError::Io)?;
    let accounts = complete.genesis().alloc.iter();
    let root = bulk::root_of(accounts.map(|(address, account)| (*address, first_account(account).leaf())));
    Ok(first_block(chain, root))
}

fn add_accounts(loader: &mut Loader, store: &dyn Backend, chain: &Chain) -> Result<(), StoreError> {
    let accounts = &chain.genesis().alloc;
    let codes = accounts.values().filter_map(GenesisAccount::non_empty_code);
    for (hash, code) in codes.map(|code| (keccak256(code), code)).collect::<BTreeMap<_, _>>() {
        loader.add_code(store, hash, code)?;
    }
    for (address, account) in accounts {
        for (slot, value) in slots(account) {
            loader.add_slot(store, *address, U256::from_be_bytes(slot.0), value)?;
        }
    }
    accounts
        .iter()
        .try_for_each(|(address, account)| loader.add_account(store, *address, &first_account(account)))
}

fn slots(account: &GenesisAccount) -> impl Iterator<Item = (B256, U256)> {
    account.storage_slots().filter(|(_, value)| !value.is_zero())
}

fn first_account(account: &GenesisAccount) -> Account {
    Account {
        nonce: account.nonce.unwrap_or(0),
        balance: account.balance,
        storage_root: bulk::root_of(slots(account).map(|(slot, value)| (slot, slot_leaf(value)))),
        code_hash: account.non_empty_code().map_or(KECCAK_EMPTY, keccak256),
    }
}
