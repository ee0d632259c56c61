//! Generates transactions and blocks for the benchmarks.

use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Height, StateRoot, Timestamp, Tx};
use baton_ports::build;
use bytes::Bytes;

/// Size of each transaction, in bytes.
pub const TX_BYTES: usize = 32;

/// Size of a transaction including its protobuf tag and length prefix. The block size limit counts this size.
pub const ENCODED_TX_BYTES: usize = TX_BYTES + 2;

/// Number of distinct keys. Later transactions overwrite them, so the state stops growing.
const KEYS: u64 = 100_000;

/// The chain id of the benchmarks.
pub const CHAIN: &str = "benchmark";

/// A generator of distinct key-value transactions of [`TX_BYTES`] bytes each.
#[derive(Debug, Default)]
pub struct Feed(u64);

impl Feed {
    /// Returns the next `count` transactions.
    #[must_use]
    pub fn txs(&mut self, count: usize) -> Vec<Tx> {
        (0..count).map(|_| self.tx()).collect()
    }

    fn tx(&mut self) -> Tx {
        let number = self.0;
        self.0 += 1;
        // Scatter consecutive transactions across the key space.
        let key = number.wrapping_mul(7_919) % KEYS;
        let text = format!("k{key:010}={number:020}");
        debug_assert_eq!(text.len(), TX_BYTES);
        Tx(Bytes::from(text))
    }
}

/// Returns a genesis whose start time is in the past.
#[must_use]
pub fn genesis(proposer_address: Bytes) -> Genesis {
    Genesis {
        chain_id: CHAIN.to_owned(),
        start_time: Timestamp(1_700_000_000_000_000_000),
        initial_height: Height(1),
        proposer_address,
        da_start_height: DaHeight(1),
        da_epoch_forced_inclusion: 50,
    }
}

/// A generator of consecutive blocks.
#[derive(Debug)]
pub struct Chain {
    genesis: Genesis,
    parent: Option<Arc<Block>>,
    feed: Feed,
}

impl Default for Chain {
    fn default() -> Self {
        Self { genesis: genesis(Bytes::from_static(&[7; 32])), parent: None, feed: Feed::default() }
    }
}

impl Chain {
    /// Returns the chain's genesis.
    #[must_use]
    pub const fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Returns the next block, with `txs` transactions.
    #[must_use]
    pub fn block(&mut self, txs: usize) -> Arc<Block> {
        let txs = self.feed.txs(txs);
        let root = StateRoot(Bytes::from_static(&[1; 32]));
        let proposer = &self.genesis.proposer_address;
        let now = Timestamp(0);
        let block = build::next_block(&self.genesis, self.parent.as_deref(), &root, proposer, now, txs);
        let block = Arc::new(block);
        self.parent = Some(block.clone());
        block
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn transactions_are_distinct_and_of_equal_size() {
        let mut feed = Feed::default();
        let txs: Vec<Tx> = feed.txs(5_000).into_iter().chain(feed.txs(5_000)).collect();
        assert!(txs.iter().all(|tx| tx.0.len() == TX_BYTES));
        let different: HashSet<_> = txs.iter().map(Tx::hash).collect();
        assert_eq!(different.len(), 10_000);
    }
}
