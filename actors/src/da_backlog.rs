//! The size of the DA backlog: committed blocks that are not on DA yet.
//!
//! The DA submitter measures the backlog to decide when to post, and the executor to decide when to pause.

use std::collections::VecDeque;

use baton_messages::types::Height;

/// Returns the maximum backlog, in bytes of transactions, for a chain with forced inclusion. `epoch` is the
/// epoch length in DA blocks, and `submission` the maximum size of a submission.
///
/// Full nodes expect an epoch's forced transactions to be in the chain by the time they see a block that
/// reached DA more than one epoch later. This also applies to blocks that were produced earlier and then
/// delayed, so the backlog must drain within one epoch. In the worst case, a submission takes two DA blocks
/// and is only half full. That gives `epoch / 4` full submissions per epoch.
#[must_use]
pub fn bytes_in_time(epoch: u64, submission: usize) -> usize {
    usize::try_from(epoch / 4).unwrap_or(usize::MAX).max(1).saturating_mul(submission)
}

/// The sizes of a lane's pending blobs, cached so that each block is measured once.
#[derive(Clone, Debug, Default)]
pub struct PendingSizes {
    counted: Height,
    sizes: VecDeque<(Height, usize)>,
    bytes: usize,
}

impl PendingSizes {
    /// Drops the blocks up to `done`, which are on DA. Returns the next height to measure.
    pub fn settle(&mut self, done: Height) -> Height {
        while self.sizes.front().is_some_and(|(height, _)| *height <= done) {
            let (_, size) = self.sizes.pop_front().expect("the front was looked at");
            self.bytes -= size;
        }
        self.counted = self.counted.max(done);
        self.counted.next()
    }

    /// Adds the next block. `size` is `None` if the block has no blob.
    pub fn count(&mut self, height: Height, size: Option<usize>) {
        self.counted = height;
        if let Some(size) = size {
            self.sizes.push_back((height, size));
            self.bytes += size;
        }
    }

    /// Returns the number and total size of the measured blobs that are not on DA.
    #[must_use]
    pub fn waiting(&self) -> (usize, usize) {
        (self.sizes.len(), self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pile_counts_each_block_once_and_forgets_what_is_on_da() {
        let mut pile = PendingSizes::default();
        assert_eq!(pile.settle(Height(4)), Height(5));
        pile.count(Height(5), Some(10));
        pile.count(Height(6), None);
        pile.count(Height(7), Some(30));
        assert_eq!((pile.settle(Height(4)), pile.waiting()), (Height(8), (2, 40)));
        assert_eq!((pile.settle(Height(6)), pile.waiting()), (Height(8), (1, 30)));
        // A search found blocks on DA beyond the last measured height.
        assert_eq!((pile.settle(Height(20)), pile.waiting()), (Height(21), (0, 0)));
    }
}
