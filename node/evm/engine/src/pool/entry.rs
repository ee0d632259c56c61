//! A transaction in the pool's index.

use std::sync::Arc;

use tokio::time::Instant;

use super::PendingTx;

/// A transaction's progress in the sequencer's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Admitted, and being written to disk.
    Storing,
    /// In the queue.
    Stored,
    /// In a committed block, at this height and index. It stays visible until that block is executed.
    Committed(u64, usize),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) tx: Arc<PendingTx>,
    pub(super) stage: Stage,
    /// Position in the order of arrival.
    pub(super) arrival: u64,
    pub(super) since: Instant,
    /// Whether the sponsor's balance, as last read, is too low for this transaction after the sponsor's earlier ones.
    pub(super) is_sponsor_short: bool,
}
