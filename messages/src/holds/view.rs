//! The holds and a running snapshot import, as an operator sees them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Hold, Holder};
use crate::types::Height;

/// Time after which a standstill is a warning, in seconds. The alerts use the same value.
const WARN_AFTER_SECONDS: u64 = 1_800;

/// The state of one node's pruning and snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RetentionView {
    /// The height from which the cluster has every block. `None` outside a cluster.
    pub floor: Option<Height>,
    /// The height from which this node has every block.
    pub first_block: Height,
    /// The first block that a full node has executed after its last snapshot. `None` if it has taken no snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_verified: Option<Height>,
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
    /// The snapshot that this node is importing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub import: Option<ImportView>,
    /// The reason why this node cannot catch up from any source, with its remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// The part of a snapshot import that is running.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportPhase {
    /// The chunks are fetched to the disk.
    #[default]
    Download,
    /// The engine reads the chunks.
    Load,
    /// The engine computes the state root, and replaces its state.
    Install,
}

/// The progress of a snapshot import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImportView {
    /// The snapshot's height.
    pub height: Height,
    pub phase: ImportPhase,
    /// The number of chunks that the phase has completed.
    pub done: u64,
    pub chunks: u64,
    /// The estimated time until the phase ends.
    pub seconds_left: Option<u64>,
    /// A progress counter. The installation may be one long call of the engine, so it adds one step per second, up to
    /// the snapshot's [allowance](crate::snapshot::Manifest::import_allowance).
    pub steps: u64,
}

impl fmt::Display for ImportView {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { height, done, chunks, .. } = self;
        match self.phase {
            ImportPhase::Download => write!(out, "downloading the snapshot of block {height}")?,
            ImportPhase::Load => write!(out, "loading the snapshot of block {height}")?,
            ImportPhase::Install => {
                return write!(out, "verifying and installing the snapshot of block {height}");
            }
        }
        write!(out, ": {done} of {chunks} chunks")?;
        self.seconds_left.map_or(Ok(()), |seconds| write!(out, ", about {seconds} s left"))
    }
}

/// Detects the progress of an import, for a command that waits for the node.
///
/// An import that starts over counts only beyond its earlier position, so a wait ends despite endless retries.
#[derive(Clone, Copy, Debug, Default)]
pub struct ImportWatch {
    highest_steps: u64,
}

impl ImportWatch {
    /// Returns whether `view` is ahead of all earlier ones.
    pub fn has_advanced(&mut self, view: &ImportView) -> bool {
        let has_advanced = view.steps > self.highest_steps;
        self.highest_steps = self.highest_steps.max(view.steps);
        has_advanced
    }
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
        Holder::Transfer => "another node is fetching a snapshot; the hold ends by itself",
        Holder::Retention | Holder::ForcedCheck | Holder::Floor | Holder::Log => "no action is needed",
    }
}
