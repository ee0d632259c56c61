//! Random access to the receipts and logs of a block.
//!
//! A block's receipts are stored as one RLP list. The first reader records the offset of each log without
//! decoding any, and a cache shares that index. A later request decodes only the items that it returns.

use std::ops::Range;
use std::sync::Arc;

use alloy_primitives::{Address, B256, Log};
use alloy_rlp::{Decodable, Header};
use baton_evm_engine::state::tables::{BlockRecord, Key, ReceiptRecord, damaged};
use baton_messages::chain::Block;
use baton_storage::{Family, StoreError};
use bytes::Bytes;

use super::Api;
use super::cache::{Cache, Cached};
use super::error::RpcError;
use super::log_query::LogQuery;

/// Memory budget of the cache, in bytes.
const CACHE_BYTES: usize = 64 << 20;

/// Approximate memory of a cache entry without transactions, in bytes.
const ENTRY_BYTES: usize = 2 << 10;

/// Approximate memory per transaction, apart from its encoding and its receipt's encoding, in bytes.
const TX_BYTES: usize = 100;

/// An executed block with its encoded receipts.
#[derive(Debug)]
pub(super) struct IndexedBlock {
    pub(super) record: BlockRecord,
    encoded: Bytes,
    receipts: Vec<Summary>,
    /// The offset of each log in `encoded`.
    logs: Vec<usize>,
}

/// A receipt without the contents of its logs.
#[derive(Debug)]
struct Summary {
    kind: u8,
    success: bool,
    cumulative_gas_used: u64,
    /// The positions of the receipt's logs in the block.
    logs: Range<usize>,
}

impl IndexedBlock {
    fn new(record: BlockRecord, encoded: Bytes) -> alloy_rlp::Result<Self> {
        let (mut receipts, mut logs) = (Vec::with_capacity(record.txs.len()), Vec::new());
        let mut rest = &encoded[..];
        let mut list = Header::decode_bytes(&mut rest, true)?;
        while !list.is_empty() {
            let mut fields = Header::decode_bytes(&mut list, true)?;
            let (kind, success) = (u8::decode(&mut fields)?, bool::decode(&mut fields)?);
            let cumulative_gas_used = u64::decode(&mut fields)?;
            let (mut own, first) = (Header::decode_bytes(&mut fields, true)?, logs.len());
            let end = encoded.len() - rest.len() - list.len() - fields.len();
            while !own.is_empty() {
                logs.push(end - own.len());
                Header::decode_bytes(&mut own, true)?;
            }
            receipts.push(Summary { kind, success, cumulative_gas_used, logs: first..logs.len() });
        }
        if !rest.is_empty() || receipts.len() != record.txs.len() {
            return Err(alloy_rlp::Error::UnexpectedLength);
        }
        Ok(Self { record, encoded, receipts, logs })
    }

    /// Returns the number of logs in the block.
    pub(super) fn log_count(&self) -> usize {
        self.logs.len()
    }

    /// Decodes the log at `position`, which must be below `log_count`.
    pub(super) fn log(&self, position: usize) -> Result<Log, StoreError> {
        Log::decode(&mut &self.encoded[self.logs[position]..]).map_err(|error| damaged("a log", &error))
    }

    /// Returns whether the log at `position` matches a query, without allocating or reading its data.
    pub(super) fn log_matches(&self, position: usize, query: &LogQuery) -> Result<bool, StoreError> {
        let matches = || -> alloy_rlp::Result<bool> {
            let mut fields = Header::decode_bytes(&mut &self.encoded[self.logs[position]..], true)?;
            let (address, mut list) =
                (Address::decode(&mut fields)?, Header::decode_bytes(&mut fields, true)?);
            let (mut topics, mut count) = ([B256::ZERO; 4], 0);
            while !list.is_empty() && count < topics.len() {
                topics[count] = B256::decode(&mut list)?;
                count += 1;
            }
            Ok(query.matches(address, &topics[..count]))
        };
        matches().map_err(|error| damaged("a log", &error))
    }

    /// Returns the index of the transaction that emitted the log at `position`.
    pub(super) fn tx_of_log(&self, position: usize) -> usize {
        self.receipts.partition_point(|receipt| receipt.logs.end <= position)
    }

    /// Returns the gas used and the number of logs emitted by the transactions before `index`.
    pub(super) fn totals_before(&self, index: usize) -> (u64, usize) {
        let previous = index.checked_sub(1).and_then(|previous| self.receipts.get(previous));
        previous.map_or((0, 0), |previous| (previous.cumulative_gas_used, previous.logs.end))
    }

    /// Returns an upper bound for the encoded size of the logs of the receipt at `index`.
    pub(super) fn log_bytes(&self, index: usize) -> usize {
        let offset = |position: usize| self.logs.get(position).copied().unwrap_or(self.encoded.len());
        self.receipts.get(index).map_or(0, |receipt| offset(receipt.logs.end) - offset(receipt.logs.start))
    }

    /// Returns the cumulative gas of each receipt.
    pub(super) fn cumulative_gas(&self) -> impl Iterator<Item = u64> {
        self.receipts.iter().map(|receipt| receipt.cumulative_gas_used)
    }

    /// Decodes the receipt at `index`.
    pub(super) fn receipt(&self, index: usize) -> Result<ReceiptRecord, StoreError> {
        let missing = || damaged("receipts", &format!("number {index} is missing"));
        let summary = self.receipts.get(index).ok_or_else(missing)?;
        let Summary { kind, success, cumulative_gas_used, .. } = *summary;
        let logs = summary.logs.clone().map(|position| self.log(position)).collect::<Result<_, _>>()?;
        Ok(ReceiptRecord { kind, success, cumulative_gas_used, logs })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    block: Arc<IndexedBlock>,
    /// The block's body, once a request has needed it. Log queries do not.
    body: Option<Arc<Block>>,
}

impl Cached for Entry {
    const BUDGET_BYTES: usize = CACHE_BYTES;

    fn bytes(&self) -> usize {
        let IndexedBlock { encoded, receipts, logs, .. } = &*self.block;
        let body = self.body.as_ref().map_or(0, |body| body.tx_bytes() + body.txs().len() * TX_BYTES);
        ENTRY_BYTES + encoded.len() + receipts.len() * TX_BYTES + size_of_val(&logs[..]) + body
    }
}

/// Recently read blocks, by number.
pub(super) type BlockCache = Cache<u64, Entry>;

impl Api {
    /// Returns an executed block with its receipts.
    pub(super) fn indexed(&self, number: u64) -> Result<Arc<IndexedBlock>, RpcError> {
        Ok(self.cache_entry(number)?.block)
    }

    /// Returns an executed block with its receipts and its body.
    pub(super) fn indexed_with_body(&self, number: u64) -> Result<(Arc<IndexedBlock>, Arc<Block>), RpcError> {
        let Entry { block, body } = self.cache_entry(number)?;
        if let Some(body) = body {
            return Ok((block, body));
        }
        let body = self.body(&block.record)?;
        self.block_cache.insert(number, Entry { block: Arc::clone(&block), body: Some(Arc::clone(&body)) });
        Ok((block, body))
    }

    fn cache_entry(&self, number: u64) -> Result<Entry, RpcError> {
        // The engine does not notify the cache, so check that the block was neither pruned nor rolled back.
        if let Some(entry) = self.block_cache.get(&number)
            && self.is_canonical(&entry.block.record.hash)?
        {
            return Ok(entry);
        }
        let record = self.stored_block(number)?;
        let encoded = match self.backend.get(Family::KvState, &Key::Receipts(number).bytes())? {
            // After a rollback between the two reads, the receipts may belong to another block.
            Some(encoded) if self.is_canonical(&record.hash)? => encoded,
            _ => return Err(self.missing_block(number)),
        };
        let block = IndexedBlock::new(record, encoded).map_err(|error| damaged("receipts", &error))?;
        let entry = Entry { block: Arc::new(block), body: None };
        self.block_cache.insert(number, entry.clone());
        Ok(entry)
    }
}

#[cfg(test)]
mod tests {
    use baton_evm_engine::state::tables;

    use super::*;

    fn block(number: u64, receipts: Vec<ReceiptRecord>) -> IndexedBlock {
        let record = BlockRecord {
            header: alloy_consensus::Header { number, ..Default::default() },
            hash: B256::ZERO,
            chain_hash: B256::ZERO,
            included: vec![],
            txs: vec![B256::ZERO; receipts.len()],
            senders: vec![],
            size: 0,
        };
        IndexedBlock::new(record, tables::encode(&receipts)).unwrap()
    }

    /// Returns a receipt with one log for each data size.
    fn receipt(gas: u64, sizes: &[usize]) -> ReceiptRecord {
        let log = |size: &usize| {
            Log::new_unchecked(Address::repeat_byte(1), vec![B256::ZERO; size % 5], vec![7; *size].into())
        };
        let logs = sizes.iter().map(log).collect();
        ReceiptRecord { kind: 2, success: !sizes.is_empty(), cumulative_gas_used: gas, logs }
    }

    #[test]
    fn the_index_finds_every_receipt_and_log() {
        let receipts =
            vec![receipt(5, &[]), receipt(300, &[0, 1, 70_000]), receipt(400, &[]), receipt(900, &[56])];
        let block = block(1, receipts.clone());
        assert_eq!((0..4).map(|index| block.receipt(index).unwrap()).collect::<Vec<_>>(), receipts);
        assert_eq!((0..block.log_count()).map(|log| block.tx_of_log(log)).collect::<Vec<_>>(), [1, 1, 1, 3]);
        assert_eq!([0, 1, 3].map(|index| block.totals_before(index)), [(0, 0), (5, 0), (400, 3)]);
        assert!(block.receipt(4).is_err());
        assert!(IndexedBlock::new(block.record, block.encoded.slice(..100)).is_err());
    }

    #[test]
    fn the_cache_evicts_old_blocks_to_stay_in_its_budget() {
        let cache = BlockCache::default();
        for number in [1, 2, 2, 3, 4] {
            let block = block(number, vec![receipt(1, &[CACHE_BYTES / 4])]);
            cache.insert(number, Entry { block: Arc::new(block), body: None });
        }
        assert_eq!([1, 2, 3, 4].map(|number| cache.get(&number).is_some()), [false, true, true, true]);
    }
}
