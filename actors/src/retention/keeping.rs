//! The keeper's dependencies.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use baton_messages::chain::Signer;
use baton_messages::cluster::{FetchBlocks, GetCluster};
use baton_messages::engine::Prune;
use baton_messages::floor::{GetDurableHeight, ReviewFloor};
use baton_messages::history::GetEngineHistory;
use baton_messages::holds::{Holder, RetentionView, Role};
use baton_messages::signer::SignAgain;
use baton_messages::types::Height;
use baton_ports::world::World;
use baton_storage::{Filler, QueueStore, Reader, Snapshots, StoreError};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::watch;

pub use crate::support::proofs::Proofs;
use crate::support::snapshot_plan::SnapshotPlan;

/// Everything that a keeper needs.
#[derive(Debug)]
pub struct Setup {
    pub role: Role,
    pub reader: Reader,
    pub config: BackfillConfig,
    pub metrics: BackfillMetrics,
    /// Timeout for requests to the engine and to Raft.
    pub reply_within: Duration,
    /// The time between two reports of `Occasion::Interval`.
    pub interval: Duration,
    /// Minimum time for which the hold of a snapshot transfer outlasts its last request.
    pub min_lease: Duration,
    /// `None` outside a cluster.
    pub members: Option<BackfillLinks>,
    /// Supplies the blocks that no member has. With it, pruning waits for the first `LimitPruning`.
    pub archive: Option<Recipient<FetchBlocks>>,
    /// Supplies the blocks that the archive lacks too.
    pub peers: Option<Proofs>,
    /// `None` if all blocks are kept.
    pub pruning: Option<PruningLinks>,
    pub prunes_headers: bool,
    /// `None` outside a cluster.
    pub floor: Option<FloorLinks>,
    pub holds: HoldSources,
    /// `None` unless this is a restored sequencer with a source of blocks.
    pub window: Option<Window>,
    /// `None` unless this is a full node that checks forced inclusion.
    pub released_by_forced_check: Option<Released>,
}

impl Setup {
    #[must_use]
    pub fn retention(&self) -> Retention {
        Retention {
            role: self.role,
            keep_blocks: self.pruning.as_ref().map(|pruning| pruning.keep),
            has_external_engine: self.holds.durable_height.is_some(),
            history: self.holds.history.clone(),
            free_bytes: self.holds.free_bytes.clone(),
        }
    }
}

/// The part of the keeper's setup that decides between executing blocks and importing a snapshot.
#[derive(Clone, Default)]
pub struct Retention {
    pub(crate) role: Role,
    pub(crate) keep_blocks: Option<u64>,
    pub(crate) has_external_engine: bool,
    pub(crate) history: Option<Recipient<GetEngineHistory>>,
    pub(crate) free_bytes: Option<FreeBytes>,
}

baton_ports::debug_with!(Retention { role, keep_blocks });

/// Returns the highest block, at most the given one, that a check no longer reads.
pub type Released = fn(&Reader, Height) -> Result<Height, StoreError>;

/// Returns the free space above the disk's minimum, in bytes, if it is measured.
pub type FreeBytes = Arc<dyn Fn() -> Option<u64> + Send + Sync>;

/// The last blocks, which a restored sequencer must store even below its snapshot. Without them, it could include a
/// transaction a second time (P3).
#[derive(Debug)]
pub struct Window {
    pub blocks: u64,
    pub filler: Filler,
}

#[derive(Clone, Debug)]
pub struct BackfillConfig {
    /// Maximum size of the blocks in one reply, in bytes.
    pub max_bytes: usize,
    /// Timeout for each request, without the time of a slow transfer.
    pub reply_within: Duration,
    /// Initial backoff after a failure. It doubles with each consecutive failure, up to `longest_pause`.
    pub first_pause: Duration,
    pub longest_pause: Duration,
    /// Interval between progress logs.
    pub log_every: Duration,
}

impl Default for BackfillConfig {
    fn default() -> Self {
        Self {
            max_bytes: 1 << 20,
            // Long enough to time out on one or two unresponsive members.
            reply_within: Duration::from_secs(60),
            first_pause: Duration::from_millis(100),
            longest_pause: Duration::from_secs(5),
            log_every: Duration::from_secs(5),
        }
    }
}

#[derive(Clone, Debug)]
pub struct BackfillLinks {
    /// Fetches blocks from other members through the messenger.
    pub fetch: Recipient<FetchBlocks>,
    /// Stores the fetched blocks.
    pub filler: Filler,
    /// The signer of the chain's headers.
    pub signer: Signer,
    /// Signs a header again if no member has its signature.
    pub sign_again: Recipient<SignAgain>,
}

/// Label for the cause of a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Cause {
    /// `no_reply`, `nobody_has_it`, `other_block` or `store`.
    pub cause: &'static str,
}

baton_ports::metrics! {
    pub struct BackfillMetrics {
        prefix "backfill" {
            pub left: Gauge => "left", "Missing block bodies";
            pub blocks: Counter => "blocks", "Fetched block bodies";
            pub failures: Family<Cause, Counter>
                => "failures", "Failed attempts to fetch block bodies, by cause";
        }
    }
}

/// Settings and dependencies for pruning.
#[derive(Clone, Debug)]
pub struct PruningLinks {
    /// Number of recent blocks to keep.
    pub keep: u64,
    /// Removes block bodies from the store.
    pub filler: Filler,
    /// The transaction queue. The sequencer scans blocks to find out which queued transactions are committed,
    /// so a block is kept until it has been scanned.
    pub queue: QueueStore,
    /// Prunes the engine's undo data and its records of old blocks.
    pub engine: Option<Recipient<Prune>>,
    /// The state snapshots on this node's disk. A new member imports the newest snapshot and executes the
    /// blocks above it, so those blocks are kept. `None` if no members can join.
    pub snapshots: Option<Snapshots>,
    /// Whether pruning waits for the first complete snapshot.
    pub needs_snapshot: bool,
}

/// A member's dependencies for the floor.
#[derive(Clone, Debug)]
pub struct FloorLinks {
    pub review: Recipient<ReviewFloor>,
    pub filler: Filler,
    pub queue: QueueStore,
}

/// The sources of a node's holds beside its store, and the targets of their report.
#[derive(Clone, Default)]
pub struct HoldSources {
    pub metrics: RetentionMetrics,
    /// Receives the status at intervals.
    pub feed: watch::Sender<RetentionView>,
    /// Returns whether the disk has room for blocks beyond the retention. Without it, the disk always has.
    pub has_room: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
    pub free_bytes: Option<FreeBytes>,
    /// Reports whether a member's engine keeps records of old blocks.
    pub history: Option<Recipient<GetEngineHistory>>,
    /// The lowest block that a restored sequencer needs for its search of forced transactions, if it is not stored.
    pub wanted: watch::Sender<Option<Height>>,
    /// Whether the node is a sequencer that follows its chain until it takes over.
    pub is_restoring: bool,
    /// The node's snapshots and their schedule.
    pub snapshots: Option<SnapshotPlan>,
    /// The clock for the age of a snapshot.
    pub world: Option<World>,
    /// Reports the voters' executed heights to a witness.
    pub cluster: Option<Recipient<GetCluster>>,
    /// The engine, if its state is outside the store.
    pub durable_height: Option<Recipient<GetDurableHeight>>,
}

baton_ports::debug_with!(HoldSources { is_restoring });

/// Label for a holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct HolderLabel {
    /// The result of [`Holder::name`].
    pub holder: &'static str,
}

baton_ports::metrics! {
    /// Metrics of pruning and snapshots.
    pub struct RetentionMetrics {
        prefix "retention" {
            floor: Gauge => "floor", "Height from which the cluster has every block; 0 outside a cluster";
            held: Gauge => "held_blocks", "Blocks that the settings would remove, and that a hold keeps";
            limit: Family<HolderLabel, Gauge> => "limit", "1 for the holder that limits pruning";
            pruning_stalled: Gauge => "pruning_stalled_seconds", "Time for which pruning has been due without progress";
            snapshot_age: Gauge => "snapshot_age_seconds", "Age of the newest snapshot's block; 0 without a snapshot";
            snapshots_stalled: Gauge => "snapshots_stalled_seconds", "Time for which a snapshot has been overdue";
        }
    }
}

impl RetentionMetrics {
    pub(crate) fn show(&self, view: &RetentionView) {
        let to_gauge = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        self.floor.set(to_gauge(view.floor.unwrap_or_default().0));
        self.held.set(to_gauge(view.held_blocks));
        self.pruning_stalled.set(to_gauge(view.pruning_stalled_seconds));
        self.snapshot_age.set(to_gauge(view.snapshot_age_seconds.unwrap_or(0)));
        self.snapshots_stalled.set(to_gauge(view.snapshots_stalled_seconds));
        for holder in Holder::ALL {
            let limits = view.limit.is_some_and(|hold| hold.holder == *holder);
            self.limit.get_or_create(&HolderLabel { holder: holder.name() }).set(i64::from(limits));
        }
    }
}
