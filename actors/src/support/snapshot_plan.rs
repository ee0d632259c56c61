//! Handles to a node's state snapshots. The engine writes the snapshots, its driver downloads them, and the
//! p2p actor serves them.

use baton_messages::chain::Signer;
use baton_storage::{Completion, Snapshots, Staging, Store};

/// The snapshot schedule, and the resources needed to export and import snapshots.
#[derive(Clone, Debug)]
pub struct SnapshotPlan {
    pub snapshots: Snapshots,
    /// Staging area in which an imported snapshot is assembled.
    pub staging: Staging,
    /// The store that holds the engine's state.
    pub store: Store,
    /// The signer of the chain's headers.
    pub signer: Signer,
    /// Interval between snapshots, in blocks. A snapshot is taken at each height that is a multiple of this
    /// value. If it is zero, snapshots are taken only on request.
    pub every: u64,
}

impl SnapshotPlan {
    /// Creates a plan for the engine whose state is in `store`.
    #[must_use]
    pub fn new(snapshots: Snapshots, store: Store, signer: Signer, every: u64) -> Self {
        Self { snapshots, staging: store.staging(), store, signer, every }
    }

    /// Returns the handle through which the p2p actor serves the snapshots.
    #[must_use]
    pub fn shelf(&self) -> ServedSnapshots {
        ServedSnapshots { snapshots: self.snapshots.clone(), completion: self.store.completion() }
    }
}

/// The snapshots that a node serves.
#[derive(Clone, Debug)]
pub struct ServedSnapshots {
    /// The snapshots on this node's disk.
    pub snapshots: Snapshots,
    /// Whether disk operations run on separate threads.
    pub completion: Completion,
}
