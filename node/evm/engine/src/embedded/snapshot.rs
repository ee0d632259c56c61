//! Exports and imports the engine's state as a snapshot.
//!
//! A snapshot holds code, storage, accounts, and recent blocks with their receipts. It omits the tries: the
//! importing node rebuilds them (`state/bulk.rs`) and thereby verifies the state root.
//!
//! The recent blocks are those that the `BLOCKHASH` opcode can access. `recent.rs` verifies their headers and
//! receipts. The RPC serves neither them nor older blocks until `history.rs` has verified them against the
//! committed blocks.

mod recent;
mod trial;

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, U256, keccak256};
use baton_messages::engine::{EngineError, EnginePosition};
use baton_messages::types::{Hash, Height};
use baton_ports::engine::{ImportProgress, ImportStep};
use baton_storage::{Backend, Batch, Family, KeyRange, Record, StateExport, StoreError};
use bytes::Bytes;

use self::recent::Recent;
use super::Evm;
use super::genesis::compute_first_block;
use super::proposer::ROTATED;
use crate::execution::build::{store_block, store_first_block};
use crate::rules::chain::Chain;
use crate::state::bulk::Loader;
use crate::state::records::{self, FIRST_VERIFIED, HEAD, HISTORY, root};
use crate::state::tables::{self, Account, BlockRecord, Head, Key, damaged};

/// State of a snapshot import in progress.
#[derive(Debug)]
pub(crate) struct Import {
    loader: Loader,
    recent: Recent,
    /// The last key of each kind, by its first byte.
    last_keys: BTreeMap<u8, Bytes>,
}

/// Returns the key range `from..to` in `Family::KvState`.
fn between(from: Bytes, to: Bytes) -> KeyRange {
    KeyRange { family: Family::KvState, from, to: Some(to) }
}

fn kind(kind: u8) -> KeyRange {
    between(Bytes::copy_from_slice(&[kind]), Bytes::copy_from_slice(&[kind + 1]))
}

impl Evm {
    pub(crate) fn exported(&mut self) -> Result<StateExport, EngineError> {
        let first = records::first_block(self.backend.as_ref())?;
        let head = &self.at()?.head;
        let number = head.number;
        let first = first.max((number + 1).saturating_sub(HISTORY)).max(1);
        // Export code and storage before the accounts. An account refers to both, so the importing node needs
        // them first.
        let ranges = vec![
            kind(b'c'),
            kind(b's'),
            kind(b'a'),
            between(Key::Block(first).bytes(), Key::Block(number + 1).bytes()),
            between(Key::Receipts(first).bytes(), Key::Receipts(number + 1).bytes()),
        ];
        let head = Head { finalized: number, oldest: number, ..head.clone() };
        let meta = |key, value| Record { family: Family::KvMeta, key: Bytes::from_static(key), value };
        let mut records = vec![meta(HEAD, tables::encode(&head))];
        records.extend(self.rotation_record()?.map(|number| meta(ROTATED, number)));
        Ok(StateExport { ranges, records })
    }

    pub(crate) fn import(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        let progress = match step {
            ImportStep::Begin => {
                self.importing = Import::new(self.shared.senders.threads());
                Ok(ImportProgress::More)
            }
            ImportStep::Records(records) => {
                self.importing.take(&self.shared.chain, store, records).map(|()| ImportProgress::More)
            }
            ImportStep::Finish => self.build_tries(store),
        };
        // Free the buffers. Without its blocks, the import can no longer succeed.
        if progress.is_err() {
            self.importing = Import::new(1);
        }
        Ok(progress?)
    }

    /// Builds the next part of the tries, and verifies the snapshot after the last one.
    fn build_tries(&mut self, store: &dyn Backend) -> Result<ImportProgress, StoreError> {
        Ok(match self.importing.loader.build(store)? {
            Some(state_root) => ImportProgress::Done(Some(self.finish_import(store, state_root)?)),
            None => ImportProgress::More,
        })
    }

    fn finish_import(&self, store: &dyn Backend, state_root: B256) -> Result<EnginePosition, StoreError> {
        let wrong = |what: &str| damaged("a snapshot", &what);
        let head = records::head(store)?.ok_or_else(|| wrong("it has no position"))?;
        let own = records::head(self.backend.as_ref())?;
        if own.is_some_and(|own| own.chain_id != head.chain_id) {
            return Err(wrong("it belongs to another chain"));
        }
        let (number, chain) = (head.number, &self.shared.chain);
        if head.genesis != chain.fingerprint() {
            return Err(wrong("its chain has another Ethereum genesis"));
        }
        // Snapshots omit block 0, so take it from the local store.
        let first = records::block_record(self.backend.as_ref(), 0)?;
        // An interrupted import may have removed block 0. In that case, rebuild it from the genesis.
        let first = match first {
            Some(first) => first,
            None => compute_first_block(chain)?,
        };
        let (lowest, last) = self.importing.recent.finish(chain, &first, store)?;
        if last.header.number != number || head.oldest != number || head.finalized != number {
            return Err(wrong("its position is not that of its last block"));
        }
        if head.rules != chain.rules_of(&last.header) {
            return Err(wrong("its chain has another Ethereum genesis"));
        }
        if last.header.state_root != state_root {
            return Err(wrong("its accounts have another root than its last block"));
        }
        let mut batch = Batch::default();
        batch.put(Family::KvMeta, records::FIRST_BLOCK, lowest.to_be_bytes().to_vec());
        batch.put(Family::KvMeta, FIRST_VERIFIED, (number + 1).to_be_bytes().to_vec());
        store_first_block(&mut batch, &first);
        store.write(batch)?;
        let (height, final_height) = (Height(number), Height(number));
        let hash = Some(Hash(last.chain_hash.0));
        Ok(EnginePosition { height, hash, root: root(last.header.state_root), final_height })
    }
}

impl Import {
    pub(super) fn new(threads: usize) -> Self {
        Self { loader: Loader::new(threads), recent: Recent::default(), last_keys: BTreeMap::new() }
    }

    /// Returns whether the snapshot in `store` claims another block 0 or other rules than `chain` has.
    pub(super) fn has_other_rules(&self, chain: &Chain, store: &dyn Backend) -> Result<bool, StoreError> {
        let Some((head, last)) = records::head(store)?.zip(self.recent.last()) else { return Ok(false) };
        Ok(head.genesis != chain.fingerprint() || head.rules != chain.rules_of(&last.header))
    }

    fn take(&mut self, chain: &Chain, store: &dyn Backend, records: Vec<Record>) -> Result<(), StoreError> {
        let mut batch = Batch::default();
        for record in records {
            self.expect_ascending(&record)?;
            self.add(chain, store, &mut batch, record)?;
        }
        // An empty batch too, because the write fails if the store has been reopened.
        store.write(batch)
    }

    /// Checks that the keys of each kind ascend, as tables and tries require.
    fn expect_ascending(&mut self, record: &Record) -> Result<(), StoreError> {
        let kind = record.key.first().copied().unwrap_or_default();
        match self.last_keys.insert(kind, record.key.clone()) {
            Some(last) if last >= record.key => Err(damaged("a snapshot", &"its records are out of order")),
            Some(_) | None => Ok(()),
        }
    }

    /// Passes a part of the state to the loader, or adds another record to `batch`.
    fn add(
        &mut self,
        chain: &Chain,
        store: &dyn Backend,
        batch: &mut Batch,
        record: Record,
    ) -> Result<(), StoreError> {
        let Record { family, key, value } = record;
        let unknown = || damaged("a snapshot", &"it has records of another engine");
        let number = || Some(u64::from_be_bytes(key.get(1..)?.try_into().ok()?));
        match (family, key.first(), key.len()) {
            (Family::KvMeta, _, _) if key == HEAD => batch.put(family, key, value),
            (Family::KvMeta, _, _) if key == ROTATED && value.len() == 8 => batch.put(family, key, value),
            (Family::KvState, Some(b'c'), 33) => {
                if keccak256(&value) != key[1..] {
                    return Err(damaged("a snapshot", &"code has another hash"));
                }
                self.loader.add_code(store, B256::from_slice(&key[1..]), &value)?;
            }
            (Family::KvState, Some(b's'), 53) => {
                let (address, slot) = (Address::from_slice(&key[1..21]), U256::from_be_slice(&key[21..]));
                self.loader.add_slot(store, address, slot, tables::read_slot(&value)?)?;
            }
            (Family::KvState, Some(b'a'), 21) => {
                let account = Account::read(&value)?.ok_or_else(unknown)?;
                self.loader.add_account(store, Address::from_slice(&key[1..]), &account)?;
            }
            (Family::KvState, Some(b'b'), 9) => {
                let block: BlockRecord = tables::decode("a block", &value)?;
                self.recent.add_block(chain, number().ok_or_else(unknown)?, &block)?;
                store_block(batch, &block);
            }
            (Family::KvState, Some(b'r'), 9) => {
                self.recent.add_receipts(
                    chain,
                    number().ok_or_else(unknown)?,
                    tables::decode("receipts", &value)?,
                )?;
                batch.put(family, key, value);
            }
            _ => return Err(unknown()),
        }
        Ok(())
    }
}
