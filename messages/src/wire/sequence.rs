//! State transitions of the chain: checks that a header extends a state, and computes the next state.

use bytes::Bytes;

use crate::chain::{Block, Header, State};
use crate::genesis::Genesis;
use crate::types::{Height, StateRoot, Timestamp};

/// The reason why a header does not extend a state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotNext {
    /// The header is not from the expected proposer.
    #[error("the proposer is {found}, expected {expected}")]
    Proposer {
        /// The header's proposer address, in hex.
        found: String,
        /// The expected proposer address, in hex.
        expected: String,
    },
    /// The header belongs to another chain.
    #[error("the header belongs to chain {found}, not to {expected}")]
    Chain {
        /// The header's chain id.
        found: String,
        /// The state's chain id.
        expected: String,
    },
    /// The header's height is not the next height.
    #[error("the height is {found}, expected {expected}")]
    Height {
        /// The header's height.
        found: Height,
        /// The next height.
        expected: Height,
    },
    /// The header's time is earlier than the last block's time.
    #[error("the time {found} is before the last block's, {last}")]
    Time {
        /// The header's time.
        found: Timestamp,
        /// The last block's time.
        last: Timestamp,
    },
    /// The header has a different parent, so the chain has forked. Manual intervention is required.
    #[error("the header links to {found}, the last header is {expected}")]
    Parent {
        /// The header's parent hash, in hex.
        found: String,
        /// The last header's hash, in hex.
        expected: String,
    },
    /// The header's state root differs from the computed one. Manual intervention is required (P5).
    #[error("the header has state root {found}, this node computed {expected}")]
    StateRoot {
        /// The header's state root, in hex.
        found: String,
        /// The state root that this node computed, in hex.
        expected: String,
    },
}

impl NotNext {
    /// Returns whether the error means that the chain or this node's state is broken. For other errors,
    /// dropping the block is enough.
    #[must_use]
    pub const fn is_integrity(&self) -> bool {
        matches!(self, Self::Parent { .. } | Self::StateRoot { .. })
    }
}

impl State {
    /// Returns the state before the first block. `root` is the engine's genesis state root.
    #[must_use]
    pub fn before_first(genesis: &Genesis, root: &StateRoot) -> Self {
        Self {
            chain_id: genesis.chain_id.clone(),
            initial_height: genesis.initial_height,
            last_block_height: genesis.initial_height.previous(),
            last_block_time: Some(genesis.start_time),
            da_height: genesis.da_start_height.0,
            app_hash: root.0.clone(),
            next_proposer_address: genesis.proposer_address.clone(),
            ..Self::default()
        }
    }

    /// Checks that `header` extends this state.
    ///
    /// # Errors
    ///
    /// Returns an error for the first violated rule. Use `NotNext::is_integrity` to decide whether the error
    /// is fatal.
    pub fn validate_next(&self, header: &Header) -> Result<(), NotNext> {
        if !self.next_proposer_address.is_empty() && header.proposer_address != self.next_proposer_address {
            return Err(NotNext::Proposer {
                found: hex::encode(&header.proposer_address),
                expected: hex::encode(&self.next_proposer_address),
            });
        }
        if header.chain_id != self.chain_id {
            return Err(NotNext::Chain { found: header.chain_id.clone(), expected: self.chain_id.clone() });
        }
        let first = self.last_header_hash.is_empty();
        let expected = if first { self.initial_height } else { self.last_block_height.next() };
        if header.height != expected {
            return Err(NotNext::Height { found: header.height, expected });
        }
        if first {
            return Ok(());
        }
        if let Some(last) = self.last_block_time.filter(|last| header.time < *last) {
            return Err(NotNext::Time { found: header.time, last });
        }
        if header.last_header_hash != self.last_header_hash {
            return Err(NotNext::Parent {
                found: hex::encode(&header.last_header_hash),
                expected: hex::encode(&self.last_header_hash),
            });
        }
        if header.app_hash != self.app_hash {
            return Err(NotNext::StateRoot {
                found: hex::encode(&header.app_hash),
                expected: hex::encode(&self.app_hash),
            });
        }
        Ok(())
    }

    /// Returns the state after `block`. The DA height does not change.
    ///
    /// `root` and `next_proposer` come from the engine. An empty `next_proposer` keeps the current proposer.
    #[must_use]
    pub fn after(&self, block: &Block, root: &StateRoot, next_proposer: &Bytes) -> Self {
        let header = block.header();
        let candidates = [next_proposer, &self.next_proposer_address, &header.proposer_address];
        let proposer = candidates.into_iter().find(|address| !address.is_empty());
        Self {
            version: self.version,
            chain_id: self.chain_id.clone(),
            initial_height: self.initial_height,
            last_block_height: header.height,
            last_block_time: Some(header.time),
            da_height: self.da_height,
            app_hash: root.0.clone(),
            last_header_hash: block.hash().to_bytes(),
            next_proposer_address: proposer.cloned().unwrap_or_default(),
        }
    }
}
