//! Cache of recent execution results. The executor and the syncer may both request the same block, and the
//! cache lets them share one execution.

use std::collections::BTreeMap;

use baton_messages::engine::{EngineError, Executed};
use baton_messages::types::{Hash, Height};

/// Identifies a requested block.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockId {
    pub height: Height,
    pub hash: Hash,
}

/// A bounded cache of the results of consecutive blocks.
#[derive(Debug)]
pub(super) struct ResultCache {
    keep: usize,
    answers: BTreeMap<Height, Executed>,
}

impl ResultCache {
    /// Creates a cache for `keep` results, with a minimum of one.
    pub(super) fn new(keep: usize) -> Self {
        Self { keep: keep.max(1), answers: BTreeMap::new() }
    }

    /// Returns the cached result, or `None` on a cache miss. The result is an error if a different block was
    /// executed at this height.
    pub(super) fn answer(&self, block_id: BlockId) -> Option<Result<Executed, EngineError>> {
        let known = self.answers.get(&block_id.height)?;
        if known.hash == block_id.hash {
            return Some(Ok(known.clone()));
        }
        let BlockId { height, hash } = block_id;
        Some(Err(EngineError::OtherBlock { height, executed: known.hash, asked: hash }))
    }

    /// Adds a result and evicts the oldest ones beyond the capacity.
    pub(super) fn push(&mut self, executed: Executed) {
        self.answers.insert(executed.height, executed);
        while self.answers.len() > self.keep {
            self.answers.pop_first();
        }
    }

    /// Removes all results above `height`.
    pub(super) fn keep_to(&mut self, height: Height) {
        self.answers.split_off(&height.next());
    }

    pub(super) fn clear(&mut self) {
        self.answers.clear();
    }
}
