//! Detects a change of proposer, which ev-reth's proposer control can order from inside the chain.
//!
//! The rule is ev-node's: if the client's next proposer after a block is not zero and differs from the one
//! before it, the new proposer must sign the following block. Baton does not rotate keys. It executes the block
//! that changes the proposer, and refuses to continue, because ev-node's nodes would reject every later block.

use std::cell::Cell;

use alloy_primitives::{B256, U64, hex};
use baton_messages::engine::EngineError;
use baton_messages::types::Height;
use bytes::Bytes;
use tracing::error;

use super::client::{CallError, Client, code};
use super::payload::ClientBlock;

/// The client's next proposer before and after a block. Zero if the client has no proposer control.
#[derive(Clone, Copy, Debug)]
struct Observed {
    block: B256,
    before: B256,
    after: B256,
}

/// Compares the client's next proposer with the chain's proposer.
#[derive(Debug, Default)]
pub(super) struct ProposerCheck {
    /// The address of the key that signs this chain.
    signer: Bytes,
    /// The last observation, which saves all but one request per block.
    last: Cell<Option<Observed>>,
}

impl ProposerCheck {
    pub(super) fn new(signer: Bytes) -> Self {
        Self { signer, last: Cell::new(None) }
    }

    /// Checks that the chain's proposer may sign the child of `block`, which must be canonical. Logs an error
    /// when it first finds a change.
    ///
    /// Returns `EngineError::Poison` if `block` has changed the proposer, and `EngineError::Unavailable` if a
    /// request fails.
    pub(super) async fn allows_child_of(&self, eth: &Client, block: &ClientBlock) -> Result<(), EngineError> {
        let number = block.header.number;
        let Some(previous) = number.checked_sub(1) else { return Ok(()) };
        let last = self.last.get();
        let cached = last.filter(|last| last.block == block.hash);
        let Observed { before, after, .. } = match cached {
            Some(observed) => observed,
            None => {
                let before = match last.filter(|last| last.block == block.header.parent_hash) {
                    Some(parent) => parent.after,
                    None => next_proposer(eth, previous).await?,
                };
                let after = next_proposer(eth, number).await?;
                Observed { block: block.hash, before, after }
            }
        };
        self.last.set(Some(Observed { block: block.hash, before, after }));
        if after.is_zero() || after == before || after.as_slice() == self.signer {
            return Ok(());
        }
        let reason = format!(
            "block {number} changed the next proposer to {after}, and this chain is signed by {}: baton does not support \
             key rotation and stops after that block; continue the chain with ev-node and the new proposer's key",
            hex::encode_prefixed(&self.signer)
        );
        if cached.is_none() {
            error!("{reason}");
        }
        Err(EngineError::Poison { height: Height(number + 1), index: None, reason })
    }
}

/// Reads the next proposer after a block.
async fn next_proposer(eth: &Client, number: u64) -> Result<B256, CallError> {
    match eth.call("evolve_getNextProposer", [U64::from(number)]).await {
        // ev-reth has had this method since version 0.5.
        Err(error) if error.code() == Some(code::NO_METHOD) => Ok(B256::ZERO),
        proposer => proposer,
    }
}
