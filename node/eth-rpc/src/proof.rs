//! Merkle proofs for `eth_getProof`.

use alloy_consensus::Header;
use alloy_primitives::{Address, U256};
use baton_evm_engine::state::proof::{MAX_AGE_BLOCKS, Proof, attempt, has_trees, retry_read};
use baton_storage::{Backend, StoreError};

use super::error::RpcError;

/// Builds the proof for an account and the given slots, as of the end of a block.
///
/// # Errors
///
/// Returns an error if the block is too old. The inner error means that the store cannot be read, or that `allow`
/// has refused the memory for rebuilding the tries.
pub fn prove(
    backend: &dyn Backend,
    header: &Header,
    address: Address,
    slots: &[U256],
    allow: &dyn Fn(usize) -> bool,
) -> Result<Result<Proof, StoreError>, RpcError> {
    if !has_trees(backend, header)? {
        return Err(RpcError::server(format!(
            "proofs reach {MAX_AGE_BLOCKS} blocks back, and block {} is older",
            header.number
        )));
    }
    Ok(retry_read(|| attempt(backend, header, address, slots, allow)))
}
