//! The size of the DA backlog: committed blocks that are not on DA yet.
//!
//! The DA submitter measures the backlog to decide when to post, and the executor to decide when to pause.

use std::collections::VecDeque;

use baton_messages::types::Height;

/// Returns the maximum backlog, in bytes of transactions, for a chain with forced inclusion. Forced
/// transactions are grouped into epochs of `epoch` DA blocks each. `submission` is the maximum size of a
/// submission.
///
/// When an epoch ends, the chain has a grace period of one more epoch to include that epoch's forced
/// transactions. Full nodes check every block that reaches DA after the grace period: the forced transactions
/// must be in that block or in an earlier one. A block that was produced in time but waited too long in the
/// backlog can fail this check. The backlog must therefore drain within one epoch.
///
/// In the worst case, a submission takes two DA blocks and is only half full. One epoch then carries the
/// bytes of `epoch / 4` full submissions.
#[must_use]
pub fn bytes_in_time(epoch: u64, submission: usize) -> usize {
    usize::try_from(epoch / 4).unwrap_or(usize::MAX).max(1).saturating_mul(submission)
}

/// The sizes of the blobs that are not on DA yet, cached so that each block is measured once.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingSizes {
    counted: Height,
    sizes: VecDeque<(Height, usize)>,
    bytes: usize,
}

impl PendingSizes {
    /// Drops the blocks up to `done`, which are on DA. Returns the next height to measure.
    pub(crate) fn settle(&mut self, done: Height) -> Height {
        while self.sizes.front().is_some_and(|(height, _)| *height <= done) {
            let (_, size) = self.sizes.pop_front().expect("the front was looked at");
            self.bytes -= size;
        }
        self.counted = self.counted.max(done);
        self.counted.next()
    }

    /// Adds the next block. `size` is `None` if the block has no blob.
    pub(crate) fn count(&mut self, height: Height, size: Option<usize>) {
        self.counted = height;
        if let Some(size) = size {
            self.sizes.push_back((height, size));
            self.bytes += size;
        }
    }

    /// Returns the number and total size of the measured blobs that are not on DA.
    #[must_use]
    pub(crate) fn waiting(&self) -> (usize, usize) {
        (self.sizes.len(), self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_block_is_counted_once_and_dropped_when_it_is_on_da() {
        let mut pile = PendingSizes::default();
        assert_eq!(pile.settle(Height(4)), Height(5));
        pile.count(Height(5), Some(10));
        pile.count(Height(6), None);
        pile.count(Height(7), Some(30));
        assert_eq!((pile.settle(Height(4)), pile.waiting()), (Height(8), (2, 40)));
        assert_eq!((pile.settle(Height(6)), pile.waiting()), (Height(8), (1, 30)));
        // Blocks can reach DA without being measured, as when the submitter finds them there in a search.
        assert_eq!((pile.settle(Height(20)), pile.waiting()), (Height(21), (0, 0)));
    }
}
