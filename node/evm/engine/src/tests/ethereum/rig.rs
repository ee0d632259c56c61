//! An in-memory chain that builds blocks with the environments given by test fixtures.

use std::collections::BTreeMap;

use alloy_eips::eip7840::BlobParams;
use alloy_evm::EvmEnv;
use alloy_genesis::{ChainConfig, Genesis, GenesisAccount};
use alloy_primitives::{Address, B256, Bytes, U64, U256, keccak256};
use alloy_trie::EMPTY_ROOT_HASH;
use baton_messages::types::Tx;
use baton_storage::memory::{Disk, Memory};
use baton_storage::{Backend, Batch, StoreError};
use serde::Deserialize;

use crate::execution::block::{Context, ExecutionOutput};
use crate::execution::build::Builder;
use crate::rules::chain::{Chain, GenesisError};
use crate::rules::senders::Senders;
use crate::state::tables::{Account, BlockRecord};
use crate::state::{self, State};

/// The forks that this engine supports, in activation order, except Amsterdam.
const FORKS: [&str; 8] = ["Cancun", "Prague", "Osaka", "BPO1", "BPO2", "BPO3", "BPO4", "BPO5"];

/// In the fixtures, this fork follows BPO2.
const AMSTERDAM: &str = "Amsterdam";

/// Skip reason for tests with blob transactions, which the engine rejects during decoding.
pub(crate) const BLOBS: &str = "blob transactions, which a chain of Baton refuses";

/// Skip reason for tests whose genesis has a storage-only account: one with storage, but without code or a
/// nonce.
pub(crate) const ONLY_STORAGE: &str = "accounts with storage alone, which a genesis may not have";

/// The accounts of a state.
pub(crate) type Accounts = BTreeMap<Address, GenesisAccount>;

/// A fixture's chain configuration, without the fork schedule.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Config {
    chainid: U64,
    #[serde(default)]
    blob_schedule: BTreeMap<String, Blobs>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Blobs {
    target: U64,
    max: U64,
    base_fee_update_fraction: U64,
}

impl Config {
    /// Returns the configuration for a network name such as `Prague` or `PragueToOsakaAtTime15k`. Returns
    /// `None` if the network has an unsupported fork.
    pub(crate) fn of(&self, network: &str) -> Option<ChainConfig> {
        let (first, then) = match network.strip_suffix("AtTime15k").and_then(|forks| forks.split_once("To")) {
            Some((first, then)) => (first, Some(then)),
            None => (network, None),
        };
        let (first, then, amsterdam_time) = match (first, then) {
            (AMSTERDAM, None) => ("BPO2", None, Some(0)),
            (_, Some(AMSTERDAM)) => (first, None, Some(15_000)),
            _ => (first, then, None),
        };
        let index = |name| FORKS.iter().position(|fork| *fork == name);
        let mut times = [None; FORKS.len()];
        times[..=index(first)?].fill(Some(0));
        if let Some(then) = then {
            times[index(then)?] = Some(15_000);
        }
        let [cancun_time, prague_time, osaka_time, bpo1_time, bpo2_time, bpo3_time, bpo4_time, bpo5_time] =
            times;
        let blobs = |blobs: &Blobs| BlobParams {
            target_blob_count: blobs.target.to(),
            max_blob_count: blobs.max.to(),
            max_blobs_per_tx: blobs.max.to(),
            update_fraction: blobs.base_fee_update_fraction.to(),
            ..BlobParams::cancun()
        };
        Some(ChainConfig {
            chain_id: self.chainid.to(),
            london_block: Some(0),
            terminal_total_difficulty: Some(U256::ZERO),
            shanghai_time: Some(0),
            cancun_time,
            prague_time,
            osaka_time,
            bpo1_time,
            bpo2_time,
            bpo3_time,
            bpo4_time,
            bpo5_time,
            amsterdam_time,
            blob_schedule: self
                .blob_schedule
                .iter()
                .map(|(fork, params)| (fork.to_lowercase(), blobs(params)))
                .collect(),
            ..ChainConfig::default()
        })
    }
}

/// Returns whether a transaction carries blobs.
pub(crate) fn is_blob(tx: &Bytes) -> bool {
    tx.first() == Some(&3)
}

/// Creates a fixture's chain. Returns `None` if the engine rejects its genesis accounts.
pub(crate) fn chain(genesis: Genesis) -> Result<Option<Chain>, String> {
    match Chain::new(genesis) {
        Err(GenesisError::Refused { field: "alloc", .. }) => Ok(None),
        chain => chain.map(Some).map_err(text),
    }
}

/// Converts an error to its message.
pub(crate) fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// A block that has been built but not written.
pub(crate) struct Built {
    pub ran: ExecutionOutput,
    pub record: BlockRecord,
    batch: Batch,
}

/// A chain with its store.
pub(crate) struct Rig {
    pub chain: Chain,
    store: Memory,
    state: State,
    /// Whether the last built block has not been written to the store. If so, the in-memory state is ahead of
    /// the store, and the next build must reset it.
    ahead: bool,
    blocks: Vec<BlockRecord>,
    senders: Senders,
}

impl Rig {
    pub(crate) fn new(chain: Chain) -> Result<Self, String> {
        let (store, mut state, mut batch) =
            (Disk::new().attach(), State::new(EMPTY_ROOT_HASH), Batch::default());
        let mut builder = Builder { chain: &chain, backend: &store, state: &mut state, batch: &mut batch };
        let first = builder.genesis().map_err(text)?;
        store.write(batch).map_err(text)?;
        Ok(Self { chain, store, state, ahead: false, blocks: vec![first], senders: Senders::default() })
    }

    /// Returns the latest block.
    pub(crate) fn last(&self) -> &BlockRecord {
        self.blocks.last().expect("there is always block 0")
    }

    pub(crate) fn build(
        &mut self,
        env: EvmEnv,
        context: Context,
        txs: &[Bytes],
    ) -> Result<Built, StoreError> {
        if std::mem::replace(&mut self.ahead, true) {
            self.state = State::new(self.last().header.state_root);
        }
        let txs: Vec<Tx> = txs.iter().map(|tx| Tx(tx.0.clone())).collect();
        let sent = self.senders.read_all(&txs.iter().collect::<Vec<_>>());
        let mut batch = Batch::default();
        let mut builder =
            Builder { chain: &self.chain, backend: &self.store, state: &mut self.state, batch: &mut batch };
        let (ran, record) = builder.block(env, context, B256::ZERO, &sent)?;
        Ok(Built { ran, record, batch })
    }

    /// Writes a built block and makes it the latest.
    pub(crate) fn take(&mut self, built: Built) -> Result<(), String> {
        self.store.write(built.batch).map_err(text)?;
        self.blocks.push(built.record);
        self.ahead = false;
        Ok(())
    }

    /// Compares the stored accounts and slots with those that a fixture expects.
    pub(crate) fn compare(&self, accounts: &Accounts) -> Result<(), String> {
        for (address, wanted) in accounts {
            let account = state::account(&self.store, *address).map_err(text)?;
            let account = account.ok_or_else(|| format!("account {address} is missing"))?;
            let wanted_account = Account {
                nonce: wanted.nonce.unwrap_or(0),
                balance: wanted.balance,
                code_hash: keccak256(wanted.code.clone().unwrap_or_default()),
                storage_root: account.storage_root,
            };
            if account != wanted_account {
                return Err(format!("account {address} is {account:?}, not {wanted_account:?}"));
            }
            for (slot, value) in wanted.storage.iter().flatten() {
                let have = state::slot(&self.store, *address, (*slot).into()).map_err(text)?;
                if have != U256::from_be_bytes(value.0) {
                    return Err(format!("slot {slot} of {address} is {have:#x}, not {value}"));
                }
            }
        }
        Ok(())
    }

    /// Reverts all blocks, checking that each revert restores the parent's state root.
    pub(crate) fn take_back(mut self) -> Result<(), String> {
        self.state = State::new(self.last().header.state_root);
        while let [.., parent, last] = &self.blocks[..] {
            let (mut batch, number) = (Batch::default(), last.header.number);
            let root = self.state.take_back(&self.store, &mut batch, number).map_err(text)?;
            if root != parent.header.state_root {
                return Err(format!("without block {number} the state root is {root}, not its parent's"));
            }
            self.store.write(batch).map_err(text)?;
            self.blocks.pop();
        }
        Ok(())
    }
}
