//! Looks up blocks, transactions and receipts, and converts them to their JSON-RPC types.

use alloy_consensus::transaction::{Recovered, Transaction as _};
use alloy_consensus::{Eip658Value, Receipt, ReceiptEnvelope, Sealed, TxEnvelope, TxType};
use alloy_eips::eip2718::Encodable2718;
use alloy_eips::{BlockId, BlockNumberOrTag, RpcBlockHash};
use alloy_primitives::{B256, Bytes, TxKind, U256};
use alloy_rpc_types_eth::{Block, BlockTransactions, Header, Log, Transaction, TransactionReceipt};
use baton_messages::types::Height;
use baton_storage::Family;

use super::Api;
use super::error::RpcError;
use crate::execution;
use crate::tables::{BlockRecord, Key, ReceiptRecord};
use crate::tx;

/// The executed transactions of a block, with their senders.
pub(super) type Bodies = Vec<Recovered<TxEnvelope>>;

impl Api {
    /// Returns the number of the last executed block.
    pub(super) fn head(&self) -> u64 {
        *self.shared.head.borrow()
    }

    /// Returns the number of the last final block, which the DA layer holds.
    fn finalized(&self) -> Result<u64, RpcError> {
        Ok(execution::head(self.backend.as_ref())?.map_or(0, |head| head.finalized))
    }

    /// Resolves a block tag to a number. `safe` means the same as `latest`: a block is executed only after a
    /// quorum has committed it, so the latest block is already safe.
    pub(super) fn number_of(&self, tag: BlockNumberOrTag) -> Result<u64, RpcError> {
        Ok(match tag {
            BlockNumberOrTag::Latest | BlockNumberOrTag::Safe | BlockNumberOrTag::Pending => self.head(),
            BlockNumberOrTag::Finalized => self.finalized()?,
            BlockNumberOrTag::Earliest => 0,
            BlockNumberOrTag::Number(number) => number,
        })
    }

    /// Looks up a block number by hash.
    pub(super) fn number_by_hash(&self, hash: &B256) -> Result<Option<u64>, RpcError> {
        let bytes = self.backend.get(Family::KvState, &Key::Number(*hash).bytes())?;
        Ok(bytes.and_then(|bytes| Some(u64::from_be_bytes(bytes.as_ref().try_into().ok()?))))
    }

    /// Looks up a block. Returns `None` if it is unknown, and an error if it was pruned.
    pub(super) fn block(&self, id: BlockId) -> Result<Option<BlockRecord>, RpcError> {
        let number = match id {
            BlockId::Number(tag) => Some(self.number_of(tag)?),
            BlockId::Hash(RpcBlockHash { block_hash, .. }) => self.number_by_hash(&block_hash)?,
        };
        match number {
            Some(number) if number <= self.head() => {
                self.expect_kept(number, number)?;
                Ok(execution::block_record(self.backend.as_ref(), number)?)
            }
            _ => Ok(None),
        }
    }

    /// Returns an error if this node lacks any block in `from..=to`. A block is missing if it was pruned, or
    /// if the node started from a snapshot that did not contain it. Block 0 is always available.
    pub(super) fn expect_kept(&self, from: u64, to: u64) -> Result<(), RpcError> {
        let first = execution::first_block(self.backend.as_ref())?;
        match from.max(1) < first && to > 0 {
            true => Err(RpcError::pruned(first)),
            false => Ok(()),
        }
    }

    /// Looks up a block, by default the latest, and checks that its state is still available.
    pub(super) fn block_with_state(&self, id: Option<BlockId>) -> Result<BlockRecord, RpcError> {
        let block =
            self.block(id.unwrap_or_default())?.ok_or_else(|| RpcError::server("header not found"))?;
        let oldest = execution::head(self.backend.as_ref())?.map_or(0, |head| head.oldest);
        match block.header.number < oldest {
            true => Err(RpcError::server(format!(
                "historical state {} is not available: this node keeps states from block {oldest} on",
                block.header.state_root
            ))),
            false => Ok(block),
        }
    }

    /// Returns the executed transactions of a block, or `None` if the block's body is not stored.
    pub(super) fn bodies(&self, block: &BlockRecord) -> Result<Option<Bodies>, RpcError> {
        if block.included.is_empty() {
            return Ok(Some(vec![]));
        }
        let Some(body) = self.reader.block(Height(block.header.number))? else { return Ok(None) };
        let sent = block.included.iter().zip(&block.senders).map(|(index, sender)| {
            let raw = usize::try_from(*index).ok().and_then(|index| body.txs().get(index))?;
            Some(Recovered::new_unchecked(tx::decode(&raw.0).ok()?, *sender))
        });
        Ok(sent.collect())
    }

    /// Returns the stored receipts of a block, in order.
    pub(super) fn records(&self, block: &BlockRecord) -> Result<Vec<ReceiptRecord>, RpcError> {
        let missing = || RpcError::server("the receipts of this block are not kept");
        execution::receipts(self.backend.as_ref(), block.header.number)?.ok_or_else(missing)
    }

    /// Returns the block that contains a transaction, and the transaction's index in it.
    pub(super) fn place(&self, hash: &B256) -> Result<Option<(BlockRecord, usize)>, RpcError> {
        let Some(place) = execution::place(self.backend.as_ref(), hash)? else { return Ok(None) };
        let block = execution::block_record(self.backend.as_ref(), place.number)?;
        Ok(block.zip(usize::try_from(place.index).ok()))
    }

    /// Converts a block to its JSON-RPC type, with full transactions or only their hashes.
    pub(super) fn rpc_block(&self, block: BlockRecord, full: bool) -> Result<Block, RpcError> {
        let transactions = match full {
            false => BlockTransactions::Hashes(block.txs.clone()),
            true => {
                let missing = || RpcError::server("the transactions of this block are not kept");
                let bodies = self.bodies(&block)?.ok_or_else(missing)?;
                let txs = bodies.into_iter().enumerate().map(|(index, tx)| mined(&block, index, tx));
                BlockTransactions::Full(txs.collect())
            }
        };
        Ok(Block {
            header: Header { size: Some(U256::from(block.size)), ..header(&block) },
            uncles: vec![],
            transactions,
            withdrawals: Some(Default::default()),
        })
    }

    /// Looks up an executed or pending transaction.
    pub(super) fn transaction(&self, hash: &B256) -> Result<Option<Transaction>, RpcError> {
        if let Some((block, index)) = self.place(hash)? {
            return self.transaction_at(&block, index);
        }
        if let Some(tx) = self.shared.pool.get(hash).and_then(|tx| tx.decoded.clone()) {
            return Ok(Some(pending((*tx).clone())));
        }
        // The transaction may have moved from the pool to the chain between the two lookups.
        self.place(hash)?.map_or(Ok(None), |(block, index)| self.transaction_at(&block, index))
    }

    /// Returns the transaction at `index` in a block.
    pub(super) fn transaction_at(
        &self,
        block: &BlockRecord,
        index: usize,
    ) -> Result<Option<Transaction>, RpcError> {
        let bodies = self.bodies(block)?.unwrap_or_default();
        Ok(bodies.into_iter().nth(index).map(|tx| mined(block, index, tx)))
    }

    /// Returns all receipts of a block.
    pub(super) fn receipts(&self, block: &BlockRecord) -> Result<Vec<TransactionReceipt>, RpcError> {
        let missing = || RpcError::server("the transactions of this block are not kept");
        let bodies = self.bodies(block)?.ok_or_else(missing)?;
        let (mut gas_before, mut log_index) = (0, 0);
        let receipts = self.records(block)?.into_iter().zip(bodies).enumerate();
        Ok(receipts
            .map(|(index, (record, tx))| {
                let gas = record.cumulative_gas_used;
                let logs = record.logs.len() as u64;
                let receipt = receipt(block, index, tx, record, gas_before, log_index);
                (gas_before, log_index) = (gas, log_index + logs);
                receipt
            })
            .collect())
    }

    /// Returns the receipt of an executed transaction.
    pub(super) fn receipt(&self, hash: &B256) -> Result<Option<TransactionReceipt>, RpcError> {
        let Some((block, index)) = self.place(hash)? else { return Ok(None) };
        Ok(self.receipts(&block)?.into_iter().nth(index))
    }

    /// Returns the EIP-2718 encoding of an executed or pending transaction.
    pub(super) fn raw(&self, hash: &B256) -> Result<Option<Bytes>, RpcError> {
        Ok(self.transaction(hash)?.map(|tx| tx.inner.encoded_2718().into()))
    }

    /// Returns the logs of a block, with their block and transaction metadata.
    pub(super) fn logs(&self, block: &BlockRecord) -> Result<Vec<Log>, RpcError> {
        let mut logs = Vec::new();
        for (index, record) in self.records(block)?.into_iter().enumerate() {
            let hash = block.txs.get(index).copied();
            for log in record.logs {
                let log_index = logs.len() as u64;
                logs.push(located(block, hash, index, log_index, log));
            }
        }
        Ok(logs)
    }
}

/// Converts a header to its JSON-RPC type, leaving the block size unset.
pub(super) fn header(block: &BlockRecord) -> Header {
    Header::from_sealed(Sealed::new_unchecked(block.header.clone(), block.hash))
}

fn mined(block: &BlockRecord, index: usize, tx: Recovered<TxEnvelope>) -> Transaction {
    Transaction {
        effective_gas_price: Some(tx.effective_gas_price(block.header.base_fee_per_gas)),
        inner: tx,
        block_hash: Some(block.hash),
        block_number: Some(block.header.number),
        transaction_index: Some(index as u64),
        block_timestamp: Some(block.header.timestamp),
    }
}

/// Converts a pending transaction to its JSON-RPC type.
pub(super) fn pending(tx: Recovered<TxEnvelope>) -> Transaction {
    Transaction {
        effective_gas_price: Some(tx.max_fee_per_gas()),
        inner: tx,
        block_hash: None,
        block_number: None,
        transaction_index: None,
        block_timestamp: None,
    }
}

fn located(
    block: &BlockRecord,
    hash: Option<B256>,
    index: usize,
    log_index: u64,
    log: alloy_primitives::Log,
) -> Log {
    Log {
        inner: log,
        block_hash: Some(block.hash),
        block_number: Some(block.header.number),
        block_timestamp: Some(block.header.timestamp),
        transaction_hash: hash,
        transaction_index: Some(index as u64),
        log_index: Some(log_index),
        removed: false,
    }
}

fn receipt(
    block: &BlockRecord,
    index: usize,
    tx: Recovered<TxEnvelope>,
    record: ReceiptRecord,
    gas_before: u64,
    log_index: u64,
) -> TransactionReceipt {
    let hash = *tx.tx_hash();
    let logs = (log_index..).zip(record.logs).map(|(at, log)| located(block, Some(hash), index, at, log));
    let inner = Receipt {
        status: Eip658Value::Eip658(record.success),
        cumulative_gas_used: record.cumulative_gas_used,
        logs: logs.collect::<Vec<_>>(),
    };
    let bloom = inner.logs.iter().fold(alloy_primitives::Bloom::ZERO, |mut bloom, log| {
        bloom.accrue_log(&log.inner);
        bloom
    });
    let inner = alloy_consensus::ReceiptWithBloom::new(inner, bloom);
    let inner = match tx.tx_type() {
        TxType::Legacy => ReceiptEnvelope::Legacy(inner),
        TxType::Eip2930 => ReceiptEnvelope::Eip2930(inner),
        TxType::Eip1559 => ReceiptEnvelope::Eip1559(inner),
        TxType::Eip4844 => ReceiptEnvelope::Eip4844(inner),
        TxType::Eip7702 => ReceiptEnvelope::Eip7702(inner),
    };
    let created = tx.kind() == TxKind::Create;
    TransactionReceipt {
        inner,
        transaction_hash: hash,
        transaction_index: Some(index as u64),
        block_hash: Some(block.hash),
        block_number: Some(block.header.number),
        gas_used: record.cumulative_gas_used - gas_before,
        effective_gas_price: tx.effective_gas_price(block.header.base_fee_per_gas),
        blob_gas_used: None,
        blob_gas_price: None,
        from: tx.signer(),
        to: tx.to(),
        contract_address: created.then(|| tx.signer().create(tx.nonce())),
    }
}
