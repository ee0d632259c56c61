//! The key-value app's stored metadata: its position and its undo log.

use baton_messages::codec;
use baton_messages::types::{Hash, Height};
use baton_storage::backend::{Backend, Batch, Family, StoreError};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(super) const HEAD: &[u8] = b"head";

/// The app's position. Written in the same batch as each block's changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    pub chain_id: String,
    pub initial_height: Height,
    pub mark: Mark,
    pub final_height: Height,
    /// The lowest height that a rollback can reach.
    pub oldest: Height,
}

/// A summary of the state after one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    pub height: Height,
    /// The block's hash. `None` before the first block.
    pub hash: Option<Hash>,
    pub root: Hash,
    /// Number of blocks executed since genesis.
    pub blocks: u64,
    /// Number of transactions that took effect since genesis.
    pub txs: u64,
}

/// The undo record of a block: the data needed to restore the state before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Undo {
    pub before: Mark,
    pub values: Replaced,
}

/// The keys that a block changed, with their previous values.
pub(super) type Replaced = Vec<(Bytes, Option<Bytes>)>;

impl Head {
    pub(super) fn load(backend: &dyn Backend) -> Result<Option<Self>, StoreError> {
        let bytes = backend.get(Family::KvMeta, HEAD)?;
        let decode = |bytes: Bytes| {
            codec::decode(&bytes)
                .map_err(|error| StoreError::Corrupt(format!("the engine's position: {error}")))
        };
        bytes.map(decode).transpose()
    }

    pub(super) fn store(&self, batch: &mut Batch) {
        batch.put(Family::KvMeta, HEAD, codec::encode(self));
    }
}

impl Undo {
    fn key(height: Height) -> [u8; 8] {
        height.0.to_be_bytes()
    }

    /// Loads the undo record of the block at `height`.
    pub(super) fn load(backend: &dyn Backend, height: Height) -> Result<Self, StoreError> {
        let damaged = |what: &dyn std::fmt::Display| {
            StoreError::Corrupt(format!("the engine's undo record of height {height}: {what}"))
        };
        let bytes = backend.get(Family::KvUndo, &Self::key(height))?;
        codec::decode(&bytes.ok_or_else(|| damaged(&"missing"))?).map_err(|error| damaged(&error))
    }

    pub(super) fn store(&self, batch: &mut Batch, height: Height) {
        batch.put(Family::KvUndo, Bytes::copy_from_slice(&Self::key(height)), codec::encode(self));
    }

    /// Deletes the undo records of the heights `first..=last`.
    pub(super) fn delete(batch: &mut Batch, first: Height, last: Height) {
        let key = |height| Bytes::copy_from_slice(&Self::key(height));
        if first == last {
            batch.delete(Family::KvUndo, key(first));
        } else if first < last {
            batch.delete_range(Family::KvUndo, key(first), key(last.next()));
        }
    }
}
