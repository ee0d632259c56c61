//! Snapshot import. A node that is far behind loads the engine's state from a snapshot instead of executing
//! every block.
//!
//! The snapshot is fetched from other nodes in chunks. Chunks are saved to disk, so the download resumes
//! after a restart of either side, even from another source. The node's requests make the sources hold the snapshot
//! and the later blocks, and it renews that hold until it has caught up.
//!
//! A manifest describes the snapshot: its block, its state root and its chunks. The engine verifies the imported state
//! against the manifest. The node verifies the manifest against the header of the block that follows the snapshot.
//! On a mismatch, the snapshot is discarded and the engine keeps its old state.
//!
//! A cluster member reads that header from its own chain. A full node does not have the header, so the peer
//! that offers the snapshot sends it along, signed by a trusted key. The full node then continues the
//! chain from the snapshot's block and skips all earlier blocks.
//!
//! An engine's records of blocks are outside the state root. If a peer sends them, the snapshot must also pass a
//! *trial*: the next block must lead to the chain's root. See `docs/adr/0023-state-snapshots.md`.
//!
//! The engine's driver runs these steps, because the engine can execute nothing meanwhile.

pub(crate) mod progress;
pub(crate) mod search;
pub(crate) mod step;

use std::time::Duration;

use actix::Recipient;
use baton_messages::snapshot::{FetchChunk, FetchRules, FindSnapshots, ImportState, SnapshotRefused};
use baton_storage::{Completion, Snapshots};

use crate::support::snapshot_plan::SnapshotPlan;

/// Thresholds and timeouts for snapshot imports.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// Minimum number of blocks by which a snapshot must be ahead of the engine.
    pub min_gain: u64,
    /// Timeout for each request.
    pub reply_within: Duration,
    /// Maximum delay between searches while no node offers a snapshot.
    pub look_every: Duration,
    /// Minimum number of attempts per chunk before the snapshot is abandoned.
    pub attempts: u32,
    /// Number of chunks fetched concurrently.
    pub together: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            min_gain: 2_000,
            reply_within: Duration::from_secs(60),
            look_every: Duration::from_secs(30),
            attempts: 10,
            together: 1,
        }
    }
}

/// Dependencies of a snapshot import.
#[derive(Clone, Debug)]
pub struct Source {
    pub config: Config,
    /// Lists the snapshots of other nodes. Implemented by the Raft actor or the p2p actor.
    pub find: Recipient<FindSnapshots>,
    /// Fetches a chunk from another node.
    pub fetch: Recipient<FetchChunk>,
    /// Imports the snapshot into the engine.
    pub import: Recipient<ImportState>,
    /// Receives reports of invalid snapshots. `None` if snapshots come from cluster members.
    pub report: Option<Recipient<SnapshotRefused>>,
    /// Fetches the peers' rules. `None` if snapshots come from cluster members.
    pub rules: Option<Recipient<FetchRules>>,
    /// The snapshots on this node's disk.
    pub snapshots: Snapshots,
    /// Whether disk operations run on separate threads.
    pub completion: Completion,
}

impl Source {
    /// Creates a source that imports snapshots from other nodes into the engine described by `plan`.
    #[must_use]
    pub fn of(
        config: Config,
        plan: &SnapshotPlan,
        find: Recipient<FindSnapshots>,
        fetch: Recipient<FetchChunk>,
        import: Recipient<ImportState>,
    ) -> Self {
        let completion = plan.store.completion();
        let snapshots = plan.snapshots.clone();
        Self { config, find, fetch, import, report: None, rules: None, snapshots, completion }
    }
}
