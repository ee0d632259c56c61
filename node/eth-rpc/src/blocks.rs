//! Looks up blocks, transactions and receipts, and converts them to their JSON-RPC types.

use std::collections::HashMap;
use std::sync::Arc;

use alloy_consensus::transaction::{RlpEcdsaDecodableTx, Transaction as _};
use alloy_consensus::{Eip658Value, Receipt, Sealed, Signed, TxEip1559, Typed2718};
use alloy_eips::eip2718::{EIP1559_TX_TYPE_ID, Encodable2718};
use alloy_eips::{BlockId, BlockNumberOrTag, RpcBlockHash};
use alloy_primitives::{Address, B256, Bloom, Bytes, TxKind, U256, keccak256};
use alloy_rpc_types_eth::{AnyReceiptEnvelope, BlockTransactions, Header, Log};
use baton_evm_engine::rules::envelope::{self, Sent};
use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::{BlockRecord, Key, ReceiptRecord, damaged};
use baton_messages::chain::Block as Body;
use baton_messages::types::{Hash, Height};
use baton_storage::{Family, StoreError};

use super::Api;
use super::error::RpcError;
use super::history::chain_changed;
use super::indexed::IndexedBlock;
use super::shapes::{Block, ReceiptBody, Transaction, TransactionReceipt};

/// The executed transactions of a block, with their senders.
pub(super) type Bodies = Vec<Sent>;

fn no_header() -> RpcError {
    RpcError::server("header not found")
}

/// Returns an error if `id` is a hash, and the block with its number has another one by now.
fn expect_hash(id: BlockId, stored: B256) -> Result<(), RpcError> {
    if id.as_block_hash().is_none_or(|hash| hash == stored) { Ok(()) } else { Err(chain_changed()) }
}

impl Api {
    /// Returns the number of the last executed block.
    pub(super) fn head(&self) -> u64 {
        *self.shared.head.borrow()
    }

    /// Returns the number of the last final block, which the DA layer holds.
    fn finalized(&self) -> Result<u64, RpcError> {
        Ok(self.position()?.finalized.min(self.head()))
    }

    /// Resolves a block tag to a number. `safe` means the same as `latest`: a block is executed only after a
    /// quorum has committed it, so the latest block is already safe.
    pub(super) fn number_of(&self, tag: BlockNumberOrTag) -> Result<u64, RpcError> {
        Ok(match tag {
            BlockNumberOrTag::Latest | BlockNumberOrTag::Safe | BlockNumberOrTag::Pending => self.head(),
            BlockNumberOrTag::Finalized => self.finalized()?,
            BlockNumberOrTag::Earliest => self.earliest(self.first_body()?)?,
            BlockNumberOrTag::Number(number) => number,
        })
    }

    /// Looks up a block number by hash.
    pub(super) fn number_by_hash(&self, hash: &B256) -> Result<Option<u64>, RpcError> {
        let bytes = self.backend.get(Family::KvState, &Key::Number(*hash).bytes())?;
        Ok(bytes.and_then(|bytes| Some(u64::from_be_bytes(bytes.as_ref().try_into().ok()?))))
    }

    /// Looks up a block number by hash. An unknown hash is an error if this node lacks old blocks.
    pub(super) fn find_hash(&self, hash: &B256) -> Result<Option<u64>, RpcError> {
        match self.number_by_hash(hash)? {
            Some(number) => Ok(Some(number)),
            None => self.expect_full_index().map(|()| None),
        }
    }

    /// Looks up a block. Returns `None` if it is unknown, and an error if it was pruned.
    pub(super) fn block(&self, id: BlockId) -> Result<Option<BlockRecord>, RpcError> {
        let Some(number) = self.executed_number(id)? else { return Ok(None) };
        let block = self.stored_block(number)?;
        expect_hash(id, block.hash)?;
        Ok(Some(block))
    }

    /// Returns the number of a block, or `None` if this node has not executed it.
    fn executed_number(&self, id: BlockId) -> Result<Option<u64>, RpcError> {
        let number = match id {
            BlockId::Number(tag) => Some(self.number_of(tag)?),
            BlockId::Hash(RpcBlockHash { block_hash, .. }) => self.find_hash(&block_hash)?,
        };
        Ok(number.filter(|number| *number <= self.head()))
    }

    /// Like `block`, but returns `None` for the pending block, which has no receipts and no final header.
    pub(super) fn executed_block(&self, id: BlockId) -> Result<Option<BlockRecord>, RpcError> {
        if id.is_pending() { Ok(None) } else { self.block(id) }
    }

    /// Returns an error if this node lacks any block in `from..=to`. A block is missing if it was pruned, or
    /// if the node started from a snapshot that did not contain it. Block 0 is always available.
    pub(super) fn expect_kept(&self, from: u64, to: u64) -> Result<(), RpcError> {
        Self::expect_kept_since(self.first_block()?, from, to)
    }

    /// Like `expect_kept`, for a caller that has read the `first` block.
    pub(super) fn expect_kept_since(first: u64, from: u64, to: u64) -> Result<(), RpcError> {
        if from.max(1) < first && to > 0 { Err(RpcError::pruned(first)) } else { Ok(()) }
    }

    /// Looks up a block, by default the latest, and checks that its state is still available.
    pub(super) fn block_with_state(&self, id: Option<BlockId>) -> Result<BlockRecord, RpcError> {
        let block = self.block(id.unwrap_or_default())?.ok_or_else(no_header)?;
        self.open_state(&block.header, block.hash)?;
        Ok(block)
    }

    /// Like `block_with_state`, but does not decode the block's record, which grows with its transactions.
    pub(super) fn header_with_state(
        &self,
        id: Option<BlockId>,
    ) -> Result<(Arc<alloy_consensus::Header>, B256), RpcError> {
        if let Some((header, hash)) = self.shared.newest_with_hash()
            && header.number == self.head()
            && id.is_none_or(|id| id.is_latest() || id.as_u64() == Some(header.number))
        {
            self.expect_verified(header.number)?;
            self.open_state(&header, hash)?;
            return Ok((header, hash));
        }
        let id = id.unwrap_or_default();
        let number = self.executed_number(id)?.ok_or_else(no_header)?;
        self.expect_verified(number)?;
        let (header, hash) = self.stored_header(number)?.into_parts();
        expect_hash(id, hash)?;
        self.open_state(&header, hash)?;
        Ok((Arc::new(header), hash))
    }

    /// Returns the Baton block from which `block` was executed.
    pub(super) fn body(&self, block: &BlockRecord) -> Result<Arc<Body>, RpcError> {
        self.expect_slot()?;
        let number = block.header.number;
        let body = self.reader.block(Height(number))?.ok_or_else(|| self.missing_body(number))?;
        if body.hash().0 == block.chain_hash.0 { Ok(body) } else { Err(chain_changed()) }
    }

    /// Returns the executed transactions of a block.
    pub(super) fn bodies(&self, block: &BlockRecord) -> Result<Bodies, RpcError> {
        if block.included.is_empty() {
            return Ok(vec![]);
        }
        let body = self.body(block)?;
        (0..block.included.len()).map(|index| Ok(executed_tx(block, &body, index)?)).collect()
    }

    /// Returns the stored receipts of a block, in order.
    pub(super) fn records(&self, block: &BlockRecord) -> Result<Vec<ReceiptRecord>, RpcError> {
        let indexed = self.indexed(block.header.number)?;
        if indexed.record.hash != block.hash {
            return Err(chain_changed());
        }
        (0..block.txs.len()).map(|index| Ok(indexed.receipt(index)?)).collect()
    }

    /// Returns the number of the block that contains a transaction, and the transaction's index in it.
    fn tx_location(&self, hash: &B256) -> Result<Option<(u64, usize)>, RpcError> {
        let place = records::place(self.backend.as_ref(), hash)?;
        // A block is stored just before it becomes the head. Other methods do not know it until then.
        let place = place.filter(|place| place.number <= self.head());
        Ok(place.and_then(|place| Some((place.number, usize::try_from(place.index).ok()?))))
    }

    /// Returns the block that contains a transaction, and the transaction's index in it. An unknown hash is an
    /// error if this node lacks old blocks.
    pub(super) fn place(&self, hash: &B256) -> Result<Option<(BlockRecord, usize)>, RpcError> {
        let Some((number, index)) = self.tx_location(hash)? else {
            return self.expect_full_index().map(|()| None);
        };
        let block = self.stored_block(number)?;
        expect_tx(&block, index, hash)?;
        Ok(Some((block, index)))
    }

    /// Converts a block to its JSON-RPC type, with full transactions or only their hashes.
    pub(super) fn rpc_block(&self, block: BlockRecord, full: bool) -> Result<Block, RpcError> {
        let header = Header { size: Some(U256::from(block.size)), ..header(&block) };
        let transactions = if full {
            let bodies = self.bodies(&block)?;
            let txs = bodies.into_iter().enumerate().map(|(index, tx)| mined(&block, index, tx));
            BlockTransactions::Full(txs.collect())
        } else {
            BlockTransactions::Hashes(block.txs)
        };
        Ok(Block { header, uncles: vec![], transactions, withdrawals: Some(Default::default()) })
    }

    /// Looks up an executed or pending transaction.
    pub(super) fn transaction(&self, hash: &B256) -> Result<Option<Transaction>, RpcError> {
        // Read the pool first. In the other order, both lookups miss a transaction that is executed between
        // them.
        let waiting = self.shared.pool.get(hash).and_then(|tx| tx.decoded.clone());
        if let Some((number, index)) = self.tx_location(hash)? {
            let (block, body) = self.indexed_with_body(number)?;
            expect_tx(&block.record, index, hash)?;
            let tx = executed_tx(&block.record, &body, index)?;
            self.expect_slot_for(tx.encode_2718_len())?;
            return Ok(Some(mined(&block.record, index, tx)));
        }
        match waiting {
            Some(waiting) => {
                self.expect_slot_for(waiting.encode_2718_len())?;
                Ok(Some(pending((*waiting).clone())))
            }
            None => self.expect_unmined(hash).map(|()| None),
        }
    }

    /// Returns the transaction at `index` in a block.
    pub(super) fn transaction_at(
        &self,
        block: &BlockRecord,
        index: usize,
    ) -> Result<Option<Transaction>, RpcError> {
        if index >= block.txs.len() {
            return Ok(None);
        }
        let body = self.body(block)?;
        Ok(Some(mined(block, index, executed_tx(block, &body, index)?)))
    }

    /// Returns all receipts of a block.
    pub(super) fn receipts(&self, block: &BlockRecord) -> Result<Vec<TransactionReceipt>, RpcError> {
        self.selected_receipts(block, |_| true)
    }

    /// Returns the receipts of a block's transactions whose hashes are selected.
    pub(super) fn selected_receipts(
        &self,
        block: &BlockRecord,
        is_selected: impl Fn(&B256) -> bool,
    ) -> Result<Vec<TransactionReceipt>, RpcError> {
        let mut selected = (0..block.txs.len()).filter(|index| is_selected(&block.txs[*index])).peekable();
        if selected.peek().is_none() {
            return Ok(vec![]);
        }
        let (indexed, body) = self.indexed_with_body(block.header.number)?;
        if indexed.record.hash != block.hash {
            return Err(chain_changed());
        }
        let mut hashes = BloomHashes::default();
        selected.map(|index| Ok(receipt(&indexed, &body, index, &mut hashes)?)).collect()
    }

    /// Returns the receipt of a transaction, or `None` if no stored block has executed it.
    pub(super) fn receipt(&self, hash: &B256) -> Result<Option<TransactionReceipt>, RpcError> {
        let Some((number, index)) = self.tx_location(hash)? else { return Ok(None) };
        let (block, body) = self.indexed_with_body(number)?;
        expect_tx(&block.record, index, hash)?;
        self.expect_slot_for(block.log_bytes(index))?;
        Ok(Some(receipt(&block, &body, index, &mut BloomHashes::default())?))
    }

    /// Handles `eth_getTransactionReceipt`.
    pub(super) fn transaction_receipt(&self, hash: &B256) -> Result<Option<TransactionReceipt>, RpcError> {
        let began = tokio::time::Instant::now();
        let is_pending = self.shared.pool.get(hash).is_some();
        let receipt = self.receipt(hash)?;
        if receipt.is_none() && !is_pending {
            self.expect_unmined(hash)?;
        }
        let raw = || receipt.as_ref().and_then(|_| self.raw(hash).ok()?);
        baton_ports::step!("tx.receipt", raw().map(|raw| Trace::Tx(Hash::of(&raw))), began.elapsed());
        Ok(receipt)
    }

    /// Returns the EIP-2718 encoding of an executed or pending transaction.
    pub(super) fn raw(&self, hash: &B256) -> Result<Option<Bytes>, RpcError> {
        Ok(self.transaction(hash)?.map(|tx| tx.inner.encoded_2718().into()))
    }
}

/// Checks that a block still has the transaction that the hash index placed at `index`.
fn expect_tx(block: &BlockRecord, index: usize, hash: &B256) -> Result<(), RpcError> {
    if block.txs.get(index) == Some(hash) { Ok(()) } else { Err(chain_changed()) }
}

/// Decodes the executed transaction at `index` from the block's body.
fn executed_tx(block: &BlockRecord, body: &Body, index: usize) -> Result<Sent, StoreError> {
    let position = block.included.get(index).and_then(|position| usize::try_from(*position).ok());
    let found = position.and_then(|position| body.txs().get(position)).zip(block.senders.get(index));
    let (raw, sender) =
        found.ok_or_else(|| damaged("a block", &format!("transaction {index} is missing")))?;
    // The general decoder hashes the transaction. The most common type takes the stored hash instead.
    if let (Some(mut fields), Some(hash)) = (raw.0.strip_prefix(&[EIP1559_TX_TYPE_ID]), block.txs.get(index))
        && let Ok((tx, signature)) = TxEip1559::rlp_decode_with_signature(&mut fields)
    {
        let tx = Signed::new_unchecked(tx, signature, *hash).into();
        return Ok(Sent::new_unchecked(envelope::Envelope::Ethereum(tx), *sender));
    }
    envelope::executed(&raw.0, Some(*sender)).map_err(|error| damaged("an executed transaction", &error))
}

/// Converts a header to its JSON-RPC type, leaving the block size unset.
pub(super) fn header(block: &BlockRecord) -> Header {
    Header::from_sealed(Sealed::new_unchecked(block.header.clone(), block.hash))
}

fn mined(block: &BlockRecord, index: usize, tx: Sent) -> Transaction {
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
pub(crate) fn pending(tx: Sent) -> Transaction {
    Transaction {
        effective_gas_price: Some(tx.max_fee_per_gas()),
        inner: tx,
        block_hash: None,
        block_number: None,
        transaction_index: None,
        block_timestamp: None,
    }
}

/// Converts the log at `position` in a block, emitted by the transaction at `index`, to its JSON-RPC type.
pub(super) fn located(block: &BlockRecord, index: usize, position: usize, log: alloy_primitives::Log) -> Log {
    Log {
        inner: log,
        block_hash: Some(block.hash),
        block_number: Some(block.header.number),
        block_timestamp: Some(block.header.timestamp),
        transaction_hash: block.txs.get(index).copied(),
        transaction_index: Some(index as u64),
        log_index: Some(position as u64),
        removed: false,
    }
}

/// The hashes of addresses and topics, most of which recur within a block.
#[derive(Default)]
struct BloomHashes {
    addresses: HashMap<Address, B256>,
    topics: HashMap<B256, B256>,
}

impl BloomHashes {
    fn bloom(&mut self, logs: &[Log]) -> Bloom {
        let mut bloom = Bloom::ZERO;
        for log in logs {
            bloom.m3_2048_hashed(
                self.addresses.entry(log.address()).or_insert_with(|| keccak256(log.address())),
            );
            for topic in log.topics() {
                bloom.m3_2048_hashed(self.topics.entry(*topic).or_insert_with(|| keccak256(topic)));
            }
        }
        bloom
    }
}

/// Builds the receipt at `index`. No other transaction or receipt of the block is decoded.
fn receipt(
    indexed: &IndexedBlock,
    body: &Body,
    index: usize,
    hashes: &mut BloomHashes,
) -> Result<TransactionReceipt, StoreError> {
    let (block, record) = (&indexed.record, indexed.receipt(index)?);
    let tx = executed_tx(block, body, index)?;
    let (gas_before, logs_before) = indexed.totals_before(index);
    let logs = (logs_before..).zip(record.logs).map(|(position, log)| located(block, index, position, log));
    let inner = Receipt {
        status: Eip658Value::Eip658(record.success),
        cumulative_gas_used: record.cumulative_gas_used,
        logs: logs.collect::<Vec<_>>(),
    };
    let bloom = hashes.bloom(&inner.logs);
    let inner = alloy_consensus::ReceiptWithBloom::new(inner, bloom);
    let inner =
        ReceiptBody { receipt: AnyReceiptEnvelope { inner, r#type: tx.ty() }, fee_payer: tx.fee_payer() };
    let created = tx.kind() == TxKind::Create;
    Ok(TransactionReceipt {
        inner,
        transaction_hash: *tx.tx_hash(),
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
    })
}
