//! Releases blocks for publication in height order, once they are both signed and executed on this node
//! (P10).

use std::collections::BTreeMap;
use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Height;
use bytes::Bytes;

/// Holds signed blocks until they are executed.
#[derive(Debug, Default)]
pub(super) struct PublishQueue {
    executed: Height,
    signed: BTreeMap<Height, (Arc<Block>, Bytes)>,
}

impl PublishQueue {
    /// Records that all blocks up to `height` are executed, and returns the blocks that are ready to publish.
    pub(super) fn executed(&mut self, height: Height) -> Vec<(Arc<Block>, Bytes)> {
        self.executed = self.executed.max(height);
        let later = self.signed.split_off(&self.executed.next());
        std::mem::replace(&mut self.signed, later).into_values().collect()
    }

    /// Records a signed block, and returns the blocks that are ready to publish.
    pub(super) fn signed(&mut self, block: Arc<Block>, signature: Bytes) -> Vec<(Arc<Block>, Bytes)> {
        if planted(Mutation::TellBeforeExecution) {
            return vec![(block, signature)];
        }
        self.signed.insert(block.height(), (block, signature));
        self.executed(self.executed)
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header};

    use super::*;

    fn block(height: u64) -> Arc<Block> {
        Block::shared(Header { height: Height(height), ..Header::default() }, Data::default())
    }

    fn heights(published: &[(Arc<Block>, Bytes)]) -> Vec<u64> {
        published.iter().map(|(block, _)| block.height().0).collect()
    }

    #[test]
    fn a_block_is_published_once_when_it_is_both_signed_and_executed() {
        let mut publish_queue = PublishQueue::default();
        assert_eq!(heights(&publish_queue.executed(Height(2))), [0; 0]);
        assert_eq!(heights(&publish_queue.signed(block(1), Bytes::new())), [1]);
        assert_eq!(heights(&publish_queue.signed(block(3), Bytes::new())), [0; 0]);
        assert_eq!(heights(&publish_queue.signed(block(4), Bytes::new())), [0; 0]);
        assert_eq!(heights(&publish_queue.executed(Height(4))), [3, 4]);
        assert_eq!(heights(&publish_queue.executed(Height(5))), [0; 0]);
    }
}
