//! Builds Ethereum blocks and adds all their results to a write batch.

use std::borrow::Borrow;

use alloy_consensus::Header;
use alloy_primitives::B256;
use baton_storage::{Backend, Batch, Family, StoreError};
use bytes::Bytes;

use super::block::ExecutionOutput;
use crate::rules::chain::Chain;
use crate::rules::envelope::{Envelope, Sent};
use crate::rules::tx::Refusal;
use crate::state::State;
use crate::state::tables::{self, BlockRecord, Key, PlaceRecord, ReceiptRecord};
use crate::workers;

/// Number of transactions from which hashing them and their receipts is worth another thread.
const MIN_PARALLEL_TXS: usize = 128;

/// Builds the next block of a chain.
pub(crate) struct Builder<'a> {
    pub chain: &'a Chain,
    /// The store. It must contain the parent block.
    pub backend: &'a dyn Backend,
    /// The state after the parent block. Building a block changes this `State` in memory. The caller must
    /// therefore recreate it if building fails or the batch is not written.
    pub state: &'a mut State,
    /// Output batch for the state, trie nodes, undo log, receipts and block record.
    pub batch: &'a mut Batch,
}

impl Builder<'_> {
    /// Builds block 0 from the genesis.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub(crate) fn genesis(&mut self) -> Result<BlockRecord, StoreError> {
        let (accounts, codes) = self.chain.first_state();
        let root = self.state.change(self.backend, self.batch, 0, &accounts)?;
        for (hash, code) in codes {
            self.batch.put(Family::KvState, Key::Code(hash).bytes(), code);
        }
        let record = first_block(self.chain, root);
        store_first_block(self.batch, &record);
        Ok(record)
    }

    /// Executes `txs` and builds their block. `chain_hash` is the hash of the corresponding Baton header.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or a system contract call fails.
    #[cfg(test)]
    pub(crate) fn block(
        &mut self,
        env: alloy_evm::EvmEnv,
        context: super::block::Context,
        chain_hash: B256,
        txs: &[Result<impl Borrow<Sent>, Refusal>],
    ) -> Result<(ExecutionOutput, BlockRecord), StoreError> {
        let state = crate::state::database::StateAt::cached(self.backend, self.state);
        let ran = super::block::run(self.chain, state, env, context, txs)?;
        let record = BlockRecord { chain_hash, ..self.seal(&ran, txs)? };
        store_block(self.batch, &record);
        Ok((ran, record))
    }

    /// Computes the state root and the header of an executed block. Adds everything to the batch except the returned
    /// record, whose `chain_hash` the caller must still set.
    pub(crate) fn seal(
        &mut self,
        ran: &ExecutionOutput,
        txs: &[Result<impl Borrow<Sent>, Refusal>],
    ) -> Result<BlockRecord, StoreError> {
        let included: Vec<usize> = ran.included().collect();
        let sent: Vec<&Sent> =
            included.iter().filter_map(|index| txs[*index].as_ref().ok()).map(Borrow::borrow).collect();
        let envelopes: Vec<&Envelope> = sent.iter().map(|tx| tx.inner()).collect();
        let is_parallel = self.state.threads > 1 && sent.len() >= MIN_PARALLEL_TXS;
        let mut hash_state = || self.state.change(self.backend, self.batch, ran.number(), &ran.changes);
        let hash_rest =
            || (ran.header(self.chain, B256::ZERO, &envelopes), tables::encode(&ran.receipt_records()));
        let (state_root, ((header, size), receipts)) =
            if is_parallel { workers::both(hash_state, hash_rest) } else { (hash_state(), hash_rest()) };
        let header = Header { state_root: state_root?, ..header };
        for (hash, code) in &ran.codes {
            self.batch.put(Family::KvState, Key::Code(*hash).bytes(), code.clone());
        }
        self.batch.put(Family::KvState, Key::Receipts(ran.number()).bytes(), receipts);
        Ok(BlockRecord {
            hash: header.hash_slow(),
            chain_hash: B256::ZERO,
            included: included.iter().map(|index| *index as u64).collect(),
            txs: envelopes.iter().map(|tx| *tx.tx_hash()).collect(),
            senders: sent.iter().map(|tx| tx.signer()).collect(),
            size,
            header,
        })
    }
}

/// Adds a block record to `batch`, with index entries for the block hash and each transaction hash.
pub(crate) fn store_block(batch: &mut Batch, record: &BlockRecord) {
    let number = record.header.number;
    for (index, hash) in record.txs.iter().enumerate() {
        let place = PlaceRecord { number, index: index as u64 };
        batch.put(Family::KvState, Key::Place(*hash).bytes(), tables::encode(&place));
    }
    let by_hash = Bytes::copy_from_slice(&number.to_be_bytes());
    batch.put(Family::KvState, Key::Number(record.hash).bytes(), by_hash);
    batch.put(Family::KvState, Key::Block(number).bytes(), tables::encode(record));
}

/// Returns the record of block 0 with the given state root.
pub(crate) fn first_block(chain: &Chain, state_root: B256) -> BlockRecord {
    let header = chain.first_header(state_root);
    BlockRecord {
        hash: header.hash_slow(),
        chain_hash: B256::ZERO,
        included: vec![],
        txs: vec![],
        senders: vec![],
        size: first_size(&header),
        header,
    }
}

/// Adds block 0 and its empty list of receipts to `batch`.
pub(crate) fn store_first_block(batch: &mut Batch, record: &BlockRecord) {
    batch.put(Family::KvState, Key::Receipts(0).bytes(), tables::encode(&Vec::<ReceiptRecord>::new()));
    store_block(batch, record);
}

/// Returns the RLP size of a block without transactions.
fn first_size(header: &Header) -> u64 {
    let payload = alloy_rlp::Encodable::length(header) + 3;
    (payload + alloy_rlp::length_of_length(payload)) as u64
}
