//! Reads the engine's position and the records of executed blocks.

use alloy_primitives::B256;
use baton_messages::types::StateRoot;
use baton_storage::{Backend, Family, StoreError};
use bytes::Bytes;

use super::tables::{self, BlockRecord, Head, Key, PlaceRecord, ReceiptRecord, damaged};

/// Key of the engine's position in `Family::KvMeta`.
pub(crate) const HEAD: &[u8] = b"evm";

/// Key that stores the number of the oldest retained block, not counting block 0. If the key is absent, that
/// number is 1.
pub(crate) const FIRST_BLOCK: &[u8] = b"evm_first_block";

pub fn root(hash: B256) -> StateRoot {
    StateRoot(Bytes::copy_from_slice(hash.as_slice()))
}

/// Reads a block record. Returns `None` if the block has not been executed or has been pruned.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn block_record(backend: &dyn Backend, number: u64) -> Result<Option<BlockRecord>, StoreError> {
    let bytes = backend.get(Family::KvState, &Key::Block(number).bytes())?;
    bytes.map(|bytes| tables::decode("a block", &bytes)).transpose()
}

/// Reads where a transaction was executed: the number of its block, and its index in that block. Returns
/// `None` if no stored block executed it.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn place(backend: &dyn Backend, hash: &B256) -> Result<Option<PlaceRecord>, StoreError> {
    let bytes = backend.get(Family::KvState, &Key::Place(*hash).bytes())?;
    bytes.map(|bytes| tables::decode("the place of a transaction", &bytes)).transpose()
}

/// Reads a block's receipts. Returns `None` if the block has not been executed or has been pruned.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn receipts(backend: &dyn Backend, number: u64) -> Result<Option<Vec<ReceiptRecord>>, StoreError> {
    let bytes = backend.get(Family::KvState, &Key::Receipts(number).bytes())?;
    bytes.map(|bytes| tables::decode("receipts", &bytes)).transpose()
}

/// Returns the number of the oldest retained block, not counting block 0. Older blocks were pruned, or
/// skipped by a snapshot import.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn first_block(backend: &dyn Backend) -> Result<u64, StoreError> {
    let Some(bytes) = backend.get(Family::KvMeta, FIRST_BLOCK)? else { return Ok(1) };
    let number = <[u8; 8]>::try_from(&bytes[..]);
    number.map(u64::from_be_bytes).map_err(|_| damaged("the first block", &"it is no number"))
}

/// Reads the engine's position. Returns `None` before the chain is initialised.
///
/// # Errors
///
/// Returns an error if the store cannot be read.
pub fn head(backend: &dyn Backend) -> Result<Option<Head>, StoreError> {
    let bytes = backend.get(Family::KvMeta, HEAD)?;
    bytes.map(|bytes| tables::decode("the engine's position", &bytes)).transpose()
}

/// Key in `Family::KvMeta` of the lowest block that a node has verified since it imported a snapshot. The key is
/// removed when the backfill reaches block 1.
pub const FIRST_VERIFIED: &[u8] = b"evm_first_verified";

/// Reads [`FIRST_VERIFIED`]. Stored blocks below it came with a snapshot, and serve only `BLOCKHASH`.
pub fn first_verified(backend: &dyn Backend) -> Result<Option<u64>, StoreError> {
    let Some(bytes) = backend.get(Family::KvMeta, FIRST_VERIFIED)? else { return Ok(None) };
    let number = <[u8; 8]>::try_from(&bytes[..]).map(u64::from_be_bytes);
    number.map(Some).map_err(|_| damaged("the first verified block", &"it is no number"))
}

/// Returns the lowest block from which all records are stored and verified, not counting block 0.
pub fn first_complete(backend: &dyn Backend) -> Result<u64, StoreError> {
    Ok(first_block(backend)?.max(first_verified(backend)?.unwrap_or(1)))
}

/// Key in `Family::KvMeta` of the first block whose transactions may lack their [`Key::Pruned`]. If the key is absent,
/// that number is 1. A snapshot, or pruning by version 0.6.0, leaves it below the first block.
pub(crate) const FIRST_UNMARKED: &[u8] = b"evm_first_unmarked";

/// Returns whether every executed transaction has either a [`place`] or [a mark](is_pruned).
pub fn has_all_hashes(backend: &dyn Backend) -> Result<bool, StoreError> {
    // Pruning raises both numbers in one batch, so this order sees no false gap.
    let first = first_complete(backend)?;
    let Some(bytes) = backend.get(Family::KvMeta, FIRST_UNMARKED)? else { return Ok(first <= 1) };
    let number = <[u8; 8]>::try_from(&bytes[..]).map(u64::from_be_bytes);
    Ok(first <= number.map_err(|_| damaged("the first unmarked block", &"it is no number"))?)
}

/// Returns whether this node has pruned a transaction whose hash begins like this one.
pub fn is_pruned(backend: &dyn Backend, hash: &B256) -> Result<bool, StoreError> {
    Ok(backend.get(Family::KvState, &Key::Pruned(*hash).bytes())?.is_some())
}

/// Number of recent blocks that `BLOCKHASH` can access.
pub const HISTORY: u64 = 256;
