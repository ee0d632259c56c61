//! ev-node's records for Raft replication and for its sequencer.
//!
//! These types exist for compatibility with ev-node's data. Baton's cluster replicates with its own codec.

use bytes::Bytes;
use prost::Message;

use crate::types::{Hash, Tx};

/// ev-node's Raft log entry and snapshot content.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RaftBlockState {
    /// The block's height.
    #[prost(uint64, tag = "1")]
    pub height: u64,
    /// Headers up to this height are on DA.
    #[prost(uint64, tag = "2")]
    pub last_submitted_da_header_height: u64,
    /// Data up to this height is on DA.
    #[prost(uint64, tag = "3")]
    pub last_submitted_da_data_height: u64,
    /// The header hash.
    #[prost(bytes = "bytes", tag = "4")]
    pub hash: Bytes,
    /// The header time in nanoseconds.
    #[prost(uint64, tag = "5")]
    pub timestamp: u64,
    /// The encoded signed header.
    #[prost(bytes = "bytes", tag = "6")]
    pub header: Bytes,
    /// The encoded data.
    #[prost(bytes = "bytes", tag = "7")]
    pub data: Bytes,
}

/// ev-node's forced-inclusion position.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct SequencerDaCheckpoint {
    #[prost(uint64, tag = "1")]
    pub da_height: u64,
    /// The number of transactions already consumed at `da_height`.
    #[prost(uint64, tag = "2")]
    pub tx_index: u64,
}

/// A batch in the queue of ev-node's sequencer.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Batch {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub txs: Vec<Bytes>,
}

impl From<&[Tx]> for Batch {
    fn from(txs: &[Tx]) -> Self {
        Self { txs: txs.iter().map(|tx| tx.0.clone()).collect() }
    }
}

impl Batch {
    /// Returns ev-node's batch hash, which is never sent over the network.
    #[must_use]
    pub fn hash(&self) -> Hash {
        if self.txs.is_empty() {
            return Hash::of(&[]);
        }
        let mut bytes = (self.txs.len() as u64).to_be_bytes().to_vec();
        for tx in &self.txs {
            bytes.extend_from_slice(&(tx.len() as u64).to_be_bytes());
            bytes.extend_from_slice(tx);
        }
        Hash::of(&bytes)
    }
}
