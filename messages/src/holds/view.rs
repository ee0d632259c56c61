//! The holds as an operator sees them.

use serde::{Deserialize, Serialize};

use super::{Hold, Holder};
use crate::types::Height;

/// Time after which a standstill is a warning, in seconds. The alerts use the same value.
const WARN_AFTER_SECONDS: u64 = 1_800;

/// The state of one node's pruning and snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RetentionView {
    /// The height from which the cluster has every block. `None` outside a cluster.
    pub floor: Option<Height>,
    /// The height from which this node has every block.
    pub first_block: Height,
    /// The hold that limits pruning.
    pub limit: Option<Hold>,
    /// The number of blocks that the settings would remove now, and that other holds keep.
    pub held_blocks: u64,
    /// Time for which pruning has been due without progress. Waiting for a scheduled snapshot does not count.
    pub pruning_stalled_seconds: u64,
    /// The newest complete snapshot.
    pub snapshot: Option<Height>,
    /// The age of that snapshot's block.
    pub snapshot_age_seconds: Option<u64>,
    /// Time for which a snapshot has been overdue.
    pub snapshots_stalled_seconds: u64,
}

impl RetentionView {
    /// Describes each long standstill, with its remedy.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = vec![];
        if let Some(hold) = self.limit.filter(|_| self.pruning_stalled_seconds >= WARN_AFTER_SECONDS) {
            warnings.push(format!(
                "pruning stands still at block {}: {}",
                self.first_block,
                remedy(hold.holder)
            ));
        }
        if self.snapshots_stalled_seconds >= WARN_AFTER_SECONDS {
            warnings.push(
                "a snapshot is overdue: the log has the cause, most often a lack of disk space".to_owned(),
            );
        }
        warnings
    }
}

const fn remedy(holder: Holder) -> &'static str {
    match holder {
        Holder::Execution => "the engine is behind; repair it",
        Holder::EngineDisk => "the engine does not show that its state is on disk; check its flags",
        Holder::Finality => "no later block is final; repair the connection to DA",
        Holder::Repost => "the leader has not posted lost blocks again; check its DA node and its keys",
        Holder::Queue => "a queued transaction may be in those blocks; see `baton queue list`",
        Holder::Snapshot => {
            "no later snapshot is complete; free disk space, then run `baton snapshot create`"
        }
        Holder::Archive => "the archive lacks the next blocks; repair it",
        Holder::Member => "a voter has not executed the next blocks; start it, or replace it",
        Holder::Retention | Holder::ForcedCheck | Holder::Floor | Holder::Log => "no action is needed",
    }
}
