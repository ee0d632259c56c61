//! Releases blocks for pruning. Each member first reads them back from the archive itself, shortly before they are due.

use baton_messages::mutation::{Mutation, planted};
use baton_messages::types::Height;

use super::{Error, Task};
use crate::retention::archive::Head;

/// Maximum number of runs that a member reads back in one round.
const RUNS_PER_ROUND: usize = 64;

/// One member's progress. A restart reads its unpruned blocks again.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Release {
    /// The number of blocks that the member keeps; `None` if all.
    pub(super) keep_blocks: Option<u64>,
    /// The last block that may be pruned.
    pub(super) height: Height,
    /// The head's lost blocks, which this member may still have.
    lost: Option<(Height, Height)>,
}

impl Release {
    pub(super) fn new(keep_blocks: Option<u64>) -> Self {
        Self { keep_blocks, ..Self::default() }
    }

    /// Returns the highest block that pruning may remove. `last_missing` is the top of this member's highest gap.
    ///
    /// Nothing is read back until that gap closes. A gap beyond the retention need not be fetched as far as the head
    /// lists its blocks. The rest of it may soon have no other copy.
    pub(super) fn limit(&self, head: &Head, tip: Height, last_missing: Option<Height>) -> Height {
        let due = self.keep_blocks.map(|keep| Height(tip.0.saturating_sub(keep)));
        let old_gap = last_missing.filter(|last| Some(*last) <= due).unwrap_or_default();
        let listed = head.lost().map_or(old_gap, |(from, _)| old_gap.min(from.previous()));
        self.height.max(listed).min(head.sealed)
    }
}

impl Task {
    /// Reads and repairs the blocks that this member is about to prune, and those that the leader could not replace.
    pub(super) async fn release(&self, release: &mut Release, head: &Head) -> Result<(), Error> {
        // After a Raft snapshot, the blocks in and below the gap look pruned. They must still be read back once it closes.
        if !self.reader.gaps().is_empty() {
            return Ok(());
        }
        if let Some((from, _)) = head.lost().filter(|lost| Some(*lost) != release.lost) {
            release.height = release.keep_blocks.map_or(from, |_| from.min(release.height.next())).previous();
        }
        release.lost = head.lost();
        let tip = self.reader.tip().height;
        let due = release.keep_blocks.map(|keep| Height(tip.0.saturating_sub(keep)));
        let goal = due.max(release.lost.map(|(_, to)| to)).unwrap_or_default().min(head.sealed).min(tip);
        let needed_from = head.owed_from().min(self.setup.retention.needed_from(tip));
        release.height = release.height.max(needed_from.max(self.reader.first_height_with_body()).previous());
        if planted(Mutation::PruneOnHead) {
            release.height = head.sealed;
        }
        for _ in 0..RUNS_PER_ROUND {
            let next = release.height.next();
            if next > goal {
                break;
            }
            let end = match self.repair_run(next, head).await? {
                Some(run) => run.end(),
                None if next < head.first => self.after_lost(next),
                None => return Err(Error::Lacks(next)),
            };
            release.height = end.previous();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_is_released_only_as_far_as_the_archive_has_it() {
        let release = Release { keep_blocks: Some(100), height: Height(20), lost: None };
        for (case, sealed, last_missing, limit) in [
            ("no gap", 990, None, 20),
            ("a gap among the blocks to keep", 990, Some(901), 20),
            ("an old gap", 990, Some(900), 900),
            ("the archive lags", 500, Some(900), 500),
            ("an empty archive", 0, Some(900), 0),
        ] {
            let head = Head { first: Height(1), sealed: Height(sealed), ..Head::default() };
            assert_eq!(
                release.limit(&head, Height(1_000), last_missing.map(Height)),
                Height(limit),
                "{case}"
            );
        }
    }
}
