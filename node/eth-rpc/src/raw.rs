//! The `debug_getRaw*` methods, which return RLP-encoded headers, blocks and receipts.

use alloy_consensus::{Block, BlockBody};
use alloy_eips::BlockId;
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::Bytes;
use baton_evm_engine::execution::receipt::Receipt;
use baton_evm_engine::state::tables::{BlockRecord, ReceiptRecord};

use super::Api;
use super::error::RpcError;

impl Api {
    fn known(&self, id: BlockId) -> Result<Option<BlockRecord>, RpcError> {
        match (self.executed_block(id)?, id) {
            (None, BlockId::Hash(hash)) => {
                Err(RpcError::server(format!("block {} not found", hash.block_hash)))
            }
            (block, _) => Ok(block),
        }
    }

    /// Returns the encoded header, or empty bytes for an unknown block number.
    pub(super) fn raw_header(&self, id: BlockId) -> Result<Bytes, RpcError> {
        let block = self.known(id)?;
        Ok(block.map(|block| alloy_rlp::encode(&block.header).into()).unwrap_or_default())
    }

    /// Returns the encoded block, or empty bytes for an unknown block number.
    pub(super) fn raw_block(&self, id: BlockId) -> Result<Bytes, RpcError> {
        let Some(block) = self.known(id)? else { return Ok(Bytes::new()) };
        let bodies = self.bodies(&block)?;
        let transactions = bodies.into_iter().map(|tx| tx.into_inner()).collect();
        let body = BlockBody { transactions, ommers: vec![], withdrawals: Some(Default::default()) };
        Ok(alloy_rlp::encode(Block { header: block.header, body }).into())
    }

    /// Returns the encoded receipts. Like geth, returns `None` for an unknown block number and an empty list
    /// for an unknown hash.
    pub(super) fn raw_receipts(&self, id: BlockId) -> Result<Option<Vec<Bytes>>, RpcError> {
        let Some(block) = self.executed_block(id)? else { return Ok(id.is_hash().then(Vec::new)) };
        Ok(Some(self.records(&block)?.into_iter().map(encoded).collect()))
    }
}

/// Encodes a receipt as in the receipt trie (EIP-2718). Legacy receipts have no type byte.
fn encoded(record: ReceiptRecord) -> Bytes {
    Receipt::from(record).encoded_2718().into()
}
