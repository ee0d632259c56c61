//! The gRPC messages between a node and an external engine.
//!
//! They belong to ev-node's `ExecutorService` and Baton's `EngineService`. The `.proto` files for other
//! languages are in `messages/proto/`.

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

use super::WireError;
use super::p2p::MAX_TXS;
use super::proto::Timestamp;
use crate::types::Tx;

const TX_BATCH: &str = "TxBatch";

/// Transactions packed into one buffer.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TxBatch {
    /// The concatenated transactions.
    #[prost(bytes = "bytes", tag = "1")]
    pub data: Bytes,
    /// The length of each transaction.
    #[prost(uint32, repeated, tag = "2")]
    pub tx_sizes: Vec<u32>,
}

impl TxBatch {
    /// Packs transactions into a batch.
    #[must_use]
    pub fn of(txs: &[Tx]) -> Self {
        let mut data = BytesMut::with_capacity(txs.iter().map(|tx| tx.0.len()).sum());
        txs.iter().for_each(|tx| data.put_slice(&tx.0));
        let size = |tx: &Tx| u32::try_from(tx.0.len()).expect("a block is below 4 GiB");
        Self { data: data.freeze(), tx_sizes: txs.iter().map(size).collect() }
    }

    /// Splits the batch into transactions, which share the batch's buffer.
    ///
    /// # Errors
    ///
    /// Returns an error if the sizes do not add up to the length of `data`, or if there are more than
    /// [`MAX_TXS`] transactions.
    pub fn txs(&self) -> Result<Vec<Tx>, WireError> {
        let (sizes, bytes) = (&self.tx_sizes, self.data.len());
        if sizes.len() > MAX_TXS {
            let count = sizes.len();
            return Err(WireError::excessive(TX_BATCH, format!("{count} transactions, at most {MAX_TXS}")));
        }
        let sum: u64 = sizes.iter().map(|size| u64::from(*size)).sum();
        if sum != bytes as u64 {
            let reason = format!("the sizes add up to {sum} bytes, and there are {bytes}");
            return Err(WireError::malformed(TX_BATCH, reason));
        }
        let mut rest = self.data.clone();
        Ok(sizes.iter().map(|size| Tx(rest.split_to(*size as usize))).collect())
    }
}

/// Initialise the genesis state. Idempotent.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct InitChainRequest {
    /// The genesis time.
    #[prost(message, optional, tag = "1")]
    pub genesis_time: Option<Timestamp>,
    /// The height of the first block.
    #[prost(uint64, tag = "2")]
    pub initial_height: u64,
    #[prost(string, tag = "3")]
    pub chain_id: String,
}

/// The reply to `InitChainRequest`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct InitChainResponse {
    /// The genesis state root, even if blocks have been executed since.
    #[prost(bytes = "bytes", tag = "1")]
    pub state_root: Bytes,
}

/// The transactions in the engine's own pool.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct GetTxsResponse {
    /// The transactions, in the format of engines older than ev-node 1.1.2.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub txs: Vec<Bytes>,
    /// The transactions, in the current format.
    #[prost(message, optional, tag = "2")]
    pub tx_batch: Option<TxBatch>,
}

/// Execute a block. Repeating the request after a lost reply returns the same state root.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ExecuteTxsRequest {
    /// The height of the block.
    #[prost(uint64, tag = "2")]
    pub block_height: u64,
    /// The time of the block.
    #[prost(message, optional, tag = "3")]
    pub timestamp: Option<Timestamp>,
    /// The state root before the block.
    #[prost(bytes = "bytes", tag = "4")]
    pub prev_state_root: Bytes,
    /// The transactions, in order.
    #[prost(message, optional, tag = "5")]
    pub tx_batch: Option<TxBatch>,
}

/// The state after a block.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ExecuteTxsResponse {
    /// The state root after the block.
    #[prost(bytes = "bytes", tag = "1")]
    pub updated_state_root: Bytes,
    /// Not used.
    #[prost(uint64, tag = "2")]
    pub max_bytes: u64,
    /// The address of the key that must sign the next block. Empty if the proposer is unchanged.
    #[prost(bytes = "bytes", tag = "3")]
    pub next_proposer_address: Bytes,
}

/// Mark a block as final. Idempotent.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct SetFinalRequest {
    /// The height of the block.
    #[prost(uint64, tag = "1")]
    pub block_height: u64,
}

/// The engine's block limits.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct GetExecutionInfoResponse {
    /// Maximum gas per block. Zero if the engine does not meter gas.
    #[prost(uint64, tag = "1")]
    pub max_gas: u64,
}

/// Classify transactions for the next block.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FilterTxsRequest {
    /// Maximum size of the block in bytes.
    #[prost(uint64, tag = "2")]
    pub max_bytes: u64,
    /// Maximum gas of the block. Zero if the engine does not meter gas.
    #[prost(uint64, tag = "3")]
    pub max_gas: u64,
    /// Whether the batch starts with forced transactions, which were posted directly to DA.
    #[prost(bool, tag = "4")]
    pub has_force_included_transaction: bool,
    /// The transactions.
    #[prost(message, optional, tag = "5")]
    pub tx_batch: Option<TxBatch>,
}

/// One status per transaction: 0 includes it, 1 drops it, and 2 postpones it to a later block.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FilterTxsResponse {
    /// The statuses, in order.
    #[prost(int32, repeated, tag = "1")]
    pub statuses: Vec<i32>,
}

/// The engine's last executed block (`baton.v1.EngineService`).
#[derive(Clone, PartialEq, Eq, Message)]
pub struct GetPositionResponse {
    /// The last executed height. Zero before the first block.
    #[prost(uint64, tag = "1")]
    pub height: u64,
    /// The state root after that block.
    #[prost(bytes = "bytes", tag = "2")]
    pub state_root: Bytes,
    /// The last finalised height, if the engine tracks it.
    #[prost(uint64, tag = "3")]
    pub final_height: u64,
}

/// Roll back to the state after a given block (`baton.v1.EngineService`).
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct RollbackRequest {
    /// The block's height. Zero selects the genesis state.
    #[prost(uint64, tag = "1")]
    pub height: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(data: &'static [u8], tx_sizes: &[u32]) -> TxBatch {
        TxBatch { data: Bytes::from_static(data), tx_sizes: tx_sizes.to_vec() }
    }

    #[test]
    fn transactions_survive_packing_and_unpacking() {
        let txs: Vec<Tx> = [&b"one"[..], b"", b"three"].map(|tx| Tx(Bytes::from_static(tx))).to_vec();
        assert_eq!(TxBatch::of(&txs), batch(b"onethree", &[3, 0, 5]));
        assert_eq!(TxBatch::of(&txs).txs(), Ok(txs));
        assert_eq!(TxBatch::default().txs(), Ok(vec![]));
    }

    #[test]
    fn sizes_that_do_not_add_up_are_refused() {
        let sizes: [&[u32]; 5] = [&[], &[2], &[4], &[1, 1], &[u32::MAX, u32::MAX, 5]];
        for sizes in sizes {
            let refused = batch(b"one", sizes).txs();
            assert!(matches!(refused, Err(WireError::Malformed { .. })), "{sizes:?}: {refused:?}");
        }
        assert!(matches!(batch(b"", &[1]).txs(), Err(WireError::Malformed { .. })));
    }

    #[test]
    fn a_batch_with_too_many_empty_transactions_is_refused() {
        let refused = batch(b"", &vec![0; MAX_TXS + 1]).txs();
        assert!(matches!(refused, Err(WireError::Excessive { .. })), "{refused:?}");
    }
}
