//! Access to the tries of earlier blocks, for proofs, witnesses and storage ranges.

use alloy_consensus::Header;
use alloy_eips::BlockNumberOrTag;
use baton_evm_engine::state::proof::{Allow, Trees};
use baton_storage::StoreError;

use super::Api;
use super::budget::Budget;
use super::error::RpcError;

/// Default number of blocks below the final one that can be proved. Finality advances by a whole DA batch at a time.
pub(super) const DEFAULT_BLOCKS: u64 = 4_096;

impl Api {
    /// Sets the number of blocks below the final one that have proofs. Zero means all whose state is kept.
    #[must_use]
    pub fn with_proof_blocks(self, blocks: u64) -> Self {
        Self { proof_blocks: if blocks == 0 { u64::MAX } else { blocks }, ..self }
    }

    /// Returns the oldest block in the window for proofs. Its state may have been pruned.
    pub(super) fn oldest_proof(&self) -> Result<u64, RpcError> {
        Ok(self.number_of(BlockNumberOrTag::Finalized)?.saturating_sub(self.proof_blocks))
    }

    /// Calls `read` with the tries after a block. Blocks that are executed meanwhile do not affect them.
    pub(super) fn with_trees<T>(
        &self,
        header: &Header,
        budget: &Budget,
        mut read: impl FnMut(&Trees<'_>, Allow<'_>) -> Result<T, StoreError>,
    ) -> Result<T, RpcError> {
        let oldest = self.oldest_proof()?;
        if header.number < oldest {
            return Err(RpcError::server(format!(
                "proofs reach back to block {oldest}, and block {} is older: use a node with a higher eth.proof_blocks",
                header.number
            )));
        }
        let (backend, allow, mut result) = (self.backend.as_ref(), |bytes| budget.allow(bytes), None);
        backend.freeze(&mut |view| {
            // The store would take an error of this callback, such as a spent budget, for a failure of its own.
            result = Some(Trees::cached(backend, Some(view), header, &self.trie_cache).and_then(|trees| {
                let found = read(&trees, &allow)?;
                trees.check_retained().map(|()| found)
            }));
            Ok(())
        })?;
        budget.result()?;
        Ok(result.expect("a successful freeze has called its reader")?)
    }
}
