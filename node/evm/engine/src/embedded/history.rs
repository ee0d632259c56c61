//! The engine's history: Ethereum headers, receipts and hash indexes, as other nodes fetch and verify them.
//!
//! A record is verified from above. Its header must have the parent hash of the header above it, and the time and
//! state root of the committed chain. That header then proves the receipts, and which of the committed
//! transactions were executed. Transaction hashes, senders and the block's size are derived from the committed
//! block, and are never sent.

pub(crate) mod checks;
mod difference;

use std::sync::Arc;

use alloy_consensus::Header;
use alloy_consensus::proofs::calculate_transaction_root;
use alloy_eips::eip2935::{HISTORY_STORAGE_ADDRESS, HISTORY_STORAGE_CODE};
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::B256;
use alloy_rlp::{RlpDecodable, RlpEncodable};
use baton_messages::chain::Block;
use baton_messages::engine::EngineError;
use baton_messages::history::{EngineHistory, HistoryError, HistoryRange, OldBlock, VerifiedHistory};
use baton_messages::settings::Rules;
use baton_messages::types::{Height, Timestamp};
use baton_storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;

use super::Evm;
use crate::execution::block;
use crate::execution::build::store_block;
use crate::rules::amendment::LiveChain;
use crate::rules::chain::Chain;
use crate::rules::envelope::{self, Sent};
use crate::rules::fees::MAX_GAS_LIMIT;
use crate::state::records::{self, FIRST_BLOCK, FIRST_VERIFIED, first_complete};
use crate::state::tables::{self, BlockRecord, Key, ReceiptRecord};

/// Minimum gas per byte of receipts. A byte of a log costs 8 gas, of which refunds return up to a fifth.
const MIN_GAS_PER_BYTE: u64 = 6;

/// Upper bound of the size of a record without transactions.
const MAX_HEADER_BYTES: u64 = 1_024;

/// A block's record between nodes, encoded with RLP.
#[derive(Clone, Debug, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub(crate) struct WireRecord {
    pub(crate) header: Header,
    /// The position of each executed transaction in the Baton block.
    pub(crate) included: Vec<u64>,
    /// The encoded list of [`ReceiptRecord`]s.
    pub(crate) receipts: alloy_primitives::Bytes,
}

/// An item of [`VerifiedHistory`].
#[derive(RlpEncodable, RlpDecodable)]
struct Verified {
    block: BlockRecord,
    receipts: alloy_primitives::Bytes,
}

/// Read access to the history in a store.
pub(crate) struct StoredHistory {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) chain: LiveChain,
}

baton_ports::debug_with!(StoredHistory {});

fn no_state() -> EngineError {
    EngineError::Unavailable("the engine is starting or installing a snapshot".to_owned())
}

impl EngineHistory for StoredHistory {
    fn range(&self) -> Result<HistoryRange, EngineError> {
        let backend = self.backend.as_ref();
        let last = records::head(backend)?.ok_or_else(no_state)?.number;
        let stored = records::first_block(backend)?;
        let first = first_complete(backend)?;
        Ok(HistoryRange { stored: Height(stored), first: Height(first), last: Height(last) })
    }

    fn record(&self, height: Height) -> Result<Option<Bytes>, EngineError> {
        let block = records::block_record(self.backend.as_ref(), height.0)?;
        let receipts = self.backend.get(Family::KvState, &Key::Receipts(height.0).bytes())?;
        Ok(block.zip(receipts).map(|(BlockRecord { header, included, .. }, receipts)| {
            tables::encode(&WireRecord { header, included, receipts: receipts.into() })
        }))
    }

    fn max_record_bytes(&self, height: Height) -> u64 {
        let gas = if self.chain.get().has_admin_at(height.0) {
            MAX_GAS_LIMIT
        } else {
            self.chain.get().genesis().gas_limit
        };
        gas / MIN_GAS_PER_BYTE + MAX_HEADER_BYTES
    }

    fn root_proves_records(&self, time: Timestamp) -> bool {
        // The contract of EIP-2935 records the parent's hash, and cannot be removed.
        let chain = self.chain.get();
        let account = chain.genesis().alloc.get(&HISTORY_STORAGE_ADDRESS);
        account.is_some_and(|account| account.code.as_ref() == Some(&HISTORY_STORAGE_CODE))
            && chain.is_prague_active_at_timestamp(time.0 / 1_000_000_000)
    }

    fn rules(&self) -> Rules {
        self.chain.get().rules()
    }

    fn describe_difference(&self, block: &Block, own: &[u8], other: &[u8]) -> Option<String> {
        difference::describe(block, own, other)
    }

    fn verify(&self, blocks: &[OldBlock]) -> Result<VerifiedHistory, HistoryError> {
        let Some(top) = blocks.first().map(|old| old.block.height().0) else {
            return Ok(VerifiedHistory::default());
        };
        let backend = self.backend.as_ref();
        let stored = |number| records::block_record(backend, number).map_err(EngineError::from);
        let mut hash = expected_hash(backend, top).map_err(EngineError::from)?.ok_or_else(no_state)?;
        let mut above = stored(top + 1)?.map(|block| block.header);
        let mut verified = Vec::with_capacity(blocks.len());
        for old in blocks {
            let height = old.block.height();
            let invalid = |reason: String| HistoryError::Invalid { height, reason };
            let record: WireRecord =
                tables::decode("a record", &old.record).map_err(|_| invalid("it is malformed".into()))?;
            if record.header.hash_slow() != hash {
                return Err(HistoryError::OtherBlock(height));
            }
            let genesis = if height.0 == 1 { Some(stored(0)?.ok_or_else(no_state)?) } else { None };
            self.check_header(&record.header, old, above.as_ref(), genesis.as_ref())
                .map_err(|reason| HistoryError::Contradiction { height, reason: reason.to_owned() })?;
            let complete = complete(&self.chain.get(), record, hash, &old.block).map_err(invalid)?;
            hash = complete.block.header.parent_hash;
            verified.push(tables::encode(&complete));
            above = Some(complete.block.header);
        }
        Ok(VerifiedHistory(verified))
    }
}

impl StoredHistory {
    /// Compares a header with the committed block, with its child, and with block 0 if that is its parent.
    fn check_header(
        &self,
        header: &Header,
        old: &OldBlock,
        above: Option<&Header>,
        genesis: Option<&BlockRecord>,
    ) -> Result<(), &'static str> {
        // Committed times never decrease, so only the genesis can be later than a block's own time.
        let time = (old.block.header().time.0 / 1_000_000_000).max(self.chain.get().genesis().timestamp);
        checks::require(header.number == old.block.height().0, "it has another number")?;
        checks::require(header.timestamp == time, "it has another timestamp")?;
        let has_root = old.root.as_ref().is_none_or(|root| header.state_root[..] == root.0[..]);
        checks::require(has_root, "it has another state root")?;
        checks::fixed_fields(&self.chain.get(), header)?;
        if let Some(above) = above {
            checks::succession(&self.chain.get(), header, above)?;
        }
        let Some(genesis) = genesis else { return Ok(()) };
        checks::require(header.parent_hash == genesis.hash, "its parent is not block 0")?;
        checks::succession(&self.chain.get(), &genesis.header, header)
    }
}

/// Returns the hash that the stored records require of block `number`.
fn expected_hash(backend: &dyn Backend, number: u64) -> Result<Option<B256>, StoreError> {
    match records::block_record(backend, number + 1)? {
        Some(above) => Ok(Some(above.header.parent_hash)),
        None => Ok(records::block_record(backend, number)?.map(|block| block.hash)),
    }
}

/// Verifies the receipts and the executed transactions against the header, and derives the other fields.
fn complete(chain: &Chain, record: WireRecord, hash: B256, committed: &Block) -> Result<Verified, String> {
    let WireRecord { header, included, receipts } = record;
    checks::require(included.is_sorted_by(|one, next| one < next), "its transactions are out of order")?;
    let executed = |position: &u64| {
        let raw = committed.txs().get(usize::try_from(*position).ok()?)?;
        // The shared cache of senders is bypassed, so that old transactions do not evict pending ones.
        envelope::executed(&raw.0, None).ok()
    };
    let sent: Option<Vec<Sent>> = included.iter().map(executed).collect();
    let sent = sent.ok_or("it lists a transaction that the block does not have")?;
    let txs: Vec<_> = sent.iter().map(Sent::inner).collect();
    checks::require(
        calculate_transaction_root(&txs) == header.transactions_root,
        "its transactions do not match the transactions root",
    )?;
    let decoded: Vec<ReceiptRecord> =
        tables::decode("receipts", &receipts).map_err(|_| "its receipts are malformed")?;
    checks::receipts(chain, &header, txs.len(), decoded)?;
    let block = BlockRecord {
        hash,
        chain_hash: B256::from(committed.hash().0),
        included,
        txs: txs.iter().map(|tx| *tx.tx_hash()).collect(),
        senders: sent.iter().map(Sent::signer).collect(),
        size: block::encoded_size(&header, &txs, &[]),
        header,
    };
    Ok(Verified { block, receipts })
}

impl Evm {
    /// Writes verified records, unless pruning or a snapshot has moved the first block since their verification.
    pub(crate) fn add_history(&mut self, history: &VerifiedHistory) -> Result<(), EngineError> {
        let head = self.at()?.head.clone();
        match history_batch(self.backend.as_ref(), history)? {
            Some(batch) => self.commit(batch, head, None),
            None => Ok(()),
        }
    }
}

fn history_batch(backend: &dyn Backend, history: &VerifiedHistory) -> Result<Option<Batch>, StoreError> {
    let (mut batch, mut first) = (Batch::default(), first_complete(backend)?);
    let mut hash = expected_hash(backend, first - 1)?;
    let stored = records::first_block(backend)?;
    for bytes in &history.0 {
        let Verified { block, receipts } = tables::decode("verified history", bytes)?;
        let number = block.header.number;
        if number + 1 != first || Some(block.hash) != hash {
            return Ok(None);
        }
        (first, hash) = (number, Some(block.header.parent_hash));
        if number >= stored {
            remove_false_places(backend, &mut batch, &block)?;
        }
        store_block(&mut batch, &block);
        batch.put(Family::KvState, Key::Receipts(number).bytes(), receipts.0);
    }
    batch.put(Family::KvMeta, FIRST_BLOCK, first.min(stored).to_be_bytes().to_vec());
    match first {
        1 => batch.delete(Family::KvMeta, FIRST_VERIFIED),
        _ => batch.put(Family::KvMeta, FIRST_VERIFIED, first.to_be_bytes().to_vec()),
    }
    Ok(Some(batch))
}

/// Removes the index entries of transactions that a snapshot falsely listed in `block`.
///
/// The deletions go to the front of the batch, because a block above may really contain such a transaction.
fn remove_false_places(
    backend: &dyn Backend,
    batch: &mut Batch,
    block: &BlockRecord,
) -> Result<(), StoreError> {
    let number = block.header.number;
    let claimed = records::block_record(backend, number)?.map(|claimed| claimed.txs);
    let mut removals = Batch::default();
    for hash in claimed.filter(|claimed| *claimed != block.txs).unwrap_or_default() {
        if records::place(backend, &hash)?.is_some_and(|place| place.number == number) {
            removals.delete(Family::KvState, Key::Place(hash).bytes());
        }
    }
    batch.operations.splice(..0, removals.operations);
    Ok(())
}
