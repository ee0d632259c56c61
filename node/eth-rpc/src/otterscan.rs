//! Otterscan's methods for blocks and for the transactions of an address. Shapes and paging follow Erigon.
//!
//! Its methods that replay a transaction are in `traces/operations.rs`.

use std::ops::Range;

use alloy_consensus::Transaction as _;
use alloy_eips::BlockId;
use alloy_primitives::{Address, B256, U64, U256};
use alloy_rpc_types_trace::otterscan::InternalIssuance;
use baton_evm_engine::state::tables::BlockRecord;
use baton_storage::Direction;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::budget::{Json, Work};
use super::error::RpcError;
use super::history::chain_changed;
use super::{Api, to_json};

/// The version of Otterscan's API that is implemented.
pub(super) const API_LEVEL: u64 = 8;

const MAX_PAGE_SIZE: u64 = 1_000;

/// Length of a function selector as a JSON string, with its `0x`.
const SELECTOR_CHARS: usize = 10;

/// A receipt in a search result.
#[derive(Serialize)]
struct Dated<T> {
    #[serde(flatten)]
    receipt: T,
    timestamp: u64,
}

fn page_size(size: u64) -> Result<usize, RpcError> {
    let valid = usize::try_from(size).ok().filter(|_| (1..=MAX_PAGE_SIZE).contains(&size));
    valid.ok_or_else(|| RpcError::params(format!("the page size must be between 1 and {MAX_PAGE_SIZE}")))
}

/// Returns the indices on a page of a block with `count` transactions. Page 0 has the last ones.
fn page_range(count: usize, page: u64, size: usize) -> Range<usize> {
    let end = count.saturating_sub(usize::try_from(page).unwrap_or(usize::MAX).saturating_mul(size));
    end.saturating_sub(size)..end
}

impl Api {
    /// Handles `ots_getBlockDetails` and `ots_getBlockDetailsByHash`.
    pub(super) fn block_details(&self, id: BlockId) -> Result<Option<Value>, RpcError> {
        let Some(block) = self.executed_block(id)? else { return Ok(None) };
        let (indexed, mut fees) = (self.indexed(block.header.number)?, U256::ZERO);
        if indexed.record.hash != block.hash {
            return Err(chain_changed());
        }
        for (index, tx) in self.bodies(&block)?.iter().enumerate() {
            let gas = indexed.totals_before(index + 1).0 - indexed.totals_before(index).0;
            fees += U256::from(gas) * U256::from(tx.effective_gas_price(block.header.base_fee_per_gas));
        }
        let (block, issuance) = (self.block_summary(block)?, InternalIssuance::default());
        Ok(Some(json!({ "block": block, "issuance": issuance, "totalFees": fees })))
    }

    /// Handles `ots_getBlockTransactions`. Inputs are cut to the function selector, and receipts have no logs.
    pub(super) fn block_page(&self, id: BlockId, page: u64, size: u64) -> Result<Option<Value>, RpcError> {
        let size = page_size(size)?;
        let Some(block) = self.executed_block(id)? else { return Ok(None) };
        let (mut txs, mut receipts) = (Vec::new(), Vec::new());
        for hash in &block.txs[page_range(block.txs.len(), page, size)] {
            let mut tx = to_json(self.transaction(hash)?.ok_or_else(chain_changed)?)?;
            if let Some(Value::String(input)) = tx.get_mut("input") {
                input.truncate(SELECTOR_CHARS);
            }
            txs.push(tx);
            receipts.push(self.receipt_summary(hash)?);
        }
        self.expect_canonical(&block.hash)?;
        let mut block = self.block_summary(block)?;
        block["transactions"] = txs.into();
        Ok(Some(json!({ "fullblock": block, "receipts": Value::from(receipts) })))
    }

    fn expect_canonical(&self, block: &B256) -> Result<(), RpcError> {
        if self.is_canonical(block)? { Ok(()) } else { Err(chain_changed()) }
    }

    /// Returns a block with the number of its transactions in place of their list, and without its bloom filter.
    fn block_summary(&self, block: BlockRecord) -> Result<Value, RpcError> {
        let count = block.txs.len();
        let mut block = to_json(self.rpc_block(BlockRecord { txs: vec![], ..block }, false)?)?;
        if let Some(fields) = block.as_object_mut() {
            fields.remove("transactions");
        }
        block["transactionCount"] = count.into();
        block["logsBloom"] = Value::Null;
        Ok(block)
    }

    /// Returns a receipt without its logs and its bloom filter.
    fn receipt_summary(&self, hash: &B256) -> Result<Value, RpcError> {
        to_json(self.receipt(hash)?.ok_or_else(chain_changed)?.map_inner(|receipt| {
            json!({
                "type": U64::from(receipt.r#type),
                "status": U64::from(u8::from(receipt.status())),
                "cumulativeGasUsed": U64::from(receipt.cumulative_gas_used()),
                "logs": null,
                "logsBloom": null,
            })
        }))
    }

    /// Handles `ots_searchTransactionsBefore` and `ots_searchTransactionsAfter`.
    ///
    /// The search excludes block `base`. Zero stands for the newest or the oldest end of the chain. A page has whole
    /// blocks, so it can exceed `size`, and always lists the newest transaction first.
    pub(super) fn search(
        &self,
        address: Address,
        base: u64,
        size: u64,
        direction: Direction,
    ) -> Result<Box<RawValue>, RpcError> {
        let (size, budget) = (page_size(size)?, self.budget(Work::Search));
        let (index, head) = (self.address_index()?, self.head());
        let mut blocks = match direction {
            Direction::Forward => base.saturating_add(1)..=head,
            Direction::Reverse => index.first..=base.checked_sub(1).map_or(head, |last| last.min(head)),
        };
        let (mut lowest, mut hashes, mut has_more) = (*blocks.start(), Vec::new(), false);
        while let Some(found) = index.next_match(address, &mut blocks, direction, &budget)? {
            if hashes.len() >= size {
                has_more = true;
                break;
            }
            let block = self.stored_block(found.number)?;
            for position in found.indices {
                let hash = block.txs.get(position as usize).ok_or_else(chain_changed)?;
                hashes.push(((found.number, position), *hash, block.header.timestamp));
            }
        }
        hashes.sort_unstable_by_key(|(place, ..)| std::cmp::Reverse(*place));
        if direction == Direction::Reverse && (has_more || (index.first > 1 && base != 1)) {
            // Older transactions may exist, so this page is not the last. If it is empty, the request fails.
            (lowest, has_more) = (hashes.last().map_or(1, |((number, _), ..)| *number), true);
        }
        let mut json = Json::new(&budget);
        json.raw("{").key("txs").raw("[");
        for (_, hash, _) in &hashes {
            budget.proceed()?;
            json.element().value(self.transaction(hash)?.ok_or_else(chain_changed)?);
        }
        json.raw("]").key("receipts").raw("[");
        for (_, hash, timestamp) in &hashes {
            budget.proceed()?;
            let receipt = self.receipt(hash)?.ok_or_else(chain_changed)?;
            json.element().value(Dated { receipt, timestamp: *timestamp });
        }
        let (is_newest, is_oldest) = match direction {
            Direction::Forward => (!has_more, base == 0),
            Direction::Reverse => (base == 0, !has_more),
        };
        json.raw("]").field("firstPage", is_newest).field("lastPage", is_oldest).raw("}");
        index.confirm(lowest)?;
        json.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_pages_count_from_the_last_transaction() {
        for (page, range) in [(0, 35..60), (1, 10..35), (2, 0..10), (3, 0..0), (u64::MAX, 0..0)] {
            assert_eq!(page_range(60, page, 25), range);
        }
    }
}
