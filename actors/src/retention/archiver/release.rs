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
