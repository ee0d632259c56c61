//! Exports and imports the engine's state as a snapshot.
//!
//! A snapshot holds code, storage, accounts, and recent blocks with their receipts. It omits the tries: the
//! importing node rebuilds them and thereby verifies the state root.
//!
//! The recent blocks are those that the `BLOCKHASH` opcode can access. `recent.rs` verifies their headers and
//! receipts. The RPC serves neither them nor older blocks until `history.rs` has verified them against the
//! committed blocks.

mod recent;
mod trial;

use std::collections::BTreeMap;
use std::ops::Bound;

use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_trie::{EMPTY_ROOT_HASH, KECCAK_EMPTY};
use baton_messages::engine::{EngineError, EnginePosition};
use baton_messages::types::{Hash, Height};
use baton_ports::engine::{ImportProgress, ImportStep};
use baton_storage::{Backend, Batch, Direction, Family, KeyRange, Record, StateExport, StoreError};
use bytes::Bytes;

use self::recent::Recent;
use super::Evm;
use super::proposer::ROTATED;
use crate::execution::build::{Builder, store_block};
use crate::rules::chain::Chain;
use crate::state::records::{self, FIRST_VERIFIED, HEAD, HISTORY, root};
use crate::state::tables::{self, Account, BlockRecord, Head, Key, ReceiptRecord, damaged};
use crate::state::{self, AccountChange, State, StorageTries};

/// Key prefix for the storage roots of accounts that have not been imported yet.
///
/// An import receives an account's slots before the account itself. It keeps the root of these slots under
/// this prefix until the account arrives. The prefix cannot collide with the keys of trie nodes, which begin
/// with `a` or `s`.
const PENDING_ROOT: u8 = 0xfe;

/// State of a snapshot import in progress.
#[derive(Debug)]
pub(crate) struct Import {
    accounts: State,
    state_root: B256,
    recent: Recent,
    /// The last key of each kind, by its first byte.
    last_keys: BTreeMap<u8, Bytes>,
}

impl Default for Import {
    fn default() -> Self {
        let (recent, last_keys) = Default::default();
        Self { accounts: State::new(EMPTY_ROOT_HASH), state_root: EMPTY_ROOT_HASH, recent, last_keys }
    }
}

/// Returns the key range `from..to` in `Family::KvState`.
fn between(from: Bytes, to: Bytes) -> KeyRange {
    KeyRange { family: Family::KvState, from, to: Some(to) }
}

fn kind(kind: u8) -> KeyRange {
    between(Bytes::copy_from_slice(&[kind]), Bytes::copy_from_slice(&[kind + 1]))
}

fn pending_root_key(address: Address) -> Bytes {
    [&[PENDING_ROOT][..], address.as_slice()].concat().into()
}

/// The slots and accounts of one snapshot chunk.
#[derive(Default)]
struct ChunkState {
    slots: BTreeMap<Address, BTreeMap<U256, U256>>,
    accounts: BTreeMap<Address, Account>,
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
        match step {
            ImportStep::Begin => self.importing = Import::default(),
            ImportStep::Records(records) => self.importing.take(&self.shared.chain, store, records)?,
            ImportStep::Finish => {
                let position = self.finish_import(store)?;
                return Ok(ImportProgress::Done(Some(position)));
            }
        }
        Ok(ImportProgress::More)
    }

    fn finish_import(&mut self, store: &dyn Backend) -> Result<EnginePosition, StoreError> {
        let wrong = |what: &str| damaged("a snapshot", &what);
        let left = store.scan(
            Family::KvTree,
            (Bound::Included(&[PENDING_ROOT][..]), Bound::Unbounded),
            Direction::Forward,
            1,
        )?;
        if !left.is_empty() {
            return Err(wrong("there is storage of an account that is not there"));
        }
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
            None => {
                let (mut state, mut unused) = (State::new(EMPTY_ROOT_HASH), Batch::default());
                let (backend, batch) = (self.backend.as_ref(), &mut unused);
                Builder { chain, backend, state: &mut state, batch }.genesis()?
            }
        };
        let (lowest, last) = self.importing.recent.finish(chain, &first, store)?;
        if last.header.number != number || head.oldest != number || head.finalized != number {
            return Err(wrong("its position is not that of its last block"));
        }
        if head.rules != chain.rules_of(&last.header) {
            return Err(wrong("its chain has another Ethereum genesis"));
        }
        if last.header.state_root != self.importing.state_root {
            return Err(wrong("its accounts have another root than its last block"));
        }
        let mut batch = Batch::default();
        batch.put(Family::KvMeta, records::FIRST_BLOCK, lowest.to_be_bytes().to_vec());
        batch.put(Family::KvMeta, FIRST_VERIFIED, (number + 1).to_be_bytes().to_vec());
        store_block(&mut batch, &first);
        let nothing = tables::encode(&Vec::<ReceiptRecord>::new());
        batch.put(Family::KvState, Key::Receipts(0).bytes(), nothing);
        store.write(batch)?;
        let (height, final_height) = (Height(number), Height(number));
        let hash = Some(Hash(last.chain_hash.0));
        Ok(EnginePosition { height, hash, root: root(last.header.state_root), final_height })
    }
}

impl Import {
    fn take(&mut self, chain: &Chain, store: &dyn Backend, records: Vec<Record>) -> Result<(), StoreError> {
        // Import in three steps: first code and blocks, then slots, then accounts. Each step writes its own
        // batch, so that the next step can read the results from the store.
        let mut batch = Batch::default();
        let mut sorted = ChunkState::default();
        for record in records {
            self.expect_ascending(&record)?;
            self.sort(chain, &mut batch, &mut sorted, record)?;
        }
        store.write(batch)?;
        let mut batch = Batch::default();
        for (address, slots) in &sorted.slots {
            let root = storage_root(store, *address)?;
            let stored = state::StoredNodes { backend: store, owner: Some(*address) };
            let root = StorageTries::default().set_slots(&stored, &mut batch, (*address, root), slots, 1)?;
            batch.put(Family::KvTree, pending_root_key(*address), Bytes::copy_from_slice(root.as_slice()));
        }
        store.write(batch)?;
        if sorted.accounts.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::default();
        for (address, account) in &sorted.accounts {
            if account.code_hash != KECCAK_EMPTY && state::code(store, account.code_hash)?.is_none() {
                return Err(damaged("a snapshot", &format!("the code of {address} is missing")));
            }
            let now = Account { storage_root: storage_root(store, *address)?, ..Account::EMPTY };
            let change = AccountChange { account: Some(*account), ..AccountChange::default() };
            self.accounts.set(store, &mut batch, *address, Some(now), &change)?;
            batch.delete(Family::KvTree, pending_root_key(*address));
        }
        self.state_root = self.accounts.root(&mut batch);
        store.write(batch)
    }

    /// Checks that the keys of each kind ascend. A repeated account would drop its slots from the state root,
    /// but not from the state.
    fn expect_ascending(&mut self, record: &Record) -> Result<(), StoreError> {
        let kind = record.key.first().copied().unwrap_or_default();
        match self.last_keys.insert(kind, record.key.clone()) {
            Some(last) if last >= record.key => Err(damaged("a snapshot", &"its records are out of order")),
            Some(_) | None => Ok(()),
        }
    }

    fn sort(
        &mut self,
        chain: &Chain,
        batch: &mut Batch,
        sorted: &mut ChunkState,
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
                batch.put(family, key, value);
            }
            (Family::KvState, Some(b's'), 53) => {
                let (address, slot) = (Address::from_slice(&key[1..21]), U256::from_be_slice(&key[21..]));
                sorted.slots.entry(address).or_default().insert(slot, tables::read_slot(&value)?);
            }
            (Family::KvState, Some(b'a'), 21) => {
                let account = Account::read(&value)?.ok_or_else(unknown)?;
                sorted.accounts.insert(Address::from_slice(&key[1..]), account);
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

/// Returns the storage root of the slots imported so far for `address`.
fn storage_root(store: &dyn Backend, address: Address) -> Result<B256, StoreError> {
    let found = store.get(Family::KvTree, &pending_root_key(address))?;
    Ok(found.map_or(EMPTY_ROOT_HASH, |root| B256::from_slice(&root)))
}
