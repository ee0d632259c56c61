//! Metrics of the engine actor.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

use super::hints::HintOutcome;

/// Metrics of the engine actor.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// The last executed height.
    pub height: Gauge,
    /// Executed blocks.
    pub blocks: Counter,
    /// Transactions that took effect.
    pub applied: Counter,
    /// Transactions that were invalid and skipped.
    pub skipped: Counter,
    /// Execution time per block, in seconds.
    pub duration: Histogram,
    /// Queued requests.
    pub waiting: Gauge,
    /// Requests refused because a call hung or the queue was full.
    pub refused: Counter,
    /// 1 while the engine is healthy, otherwise 0.
    pub healthy: Gauge,
    /// `BlockExecuted` notifications that could not be delivered.
    pub lost: Counter,
    /// Height of the last complete snapshot.
    pub snapshot: Gauge,
    /// Snapshots taken by this node whose state root differs from the chain's.
    pub snapshots_wrong: Counter,
    /// Blocks that this follower verified with the leader's hint instead of building them.
    pub hints_used: Counter,
    /// Blocks that this follower built because it had no hint.
    pub hints_missing: Counter,
    /// Blocks that this follower built because the hint was wrong.
    pub hints_refused: Counter,
}

impl Default for Metrics {
    fn default() -> Self {
        let healthy = Gauge::default();
        healthy.set(1);
        Self {
            height: Gauge::default(),
            blocks: Counter::default(),
            applied: Counter::default(),
            skipped: Counter::default(),
            duration: Histogram::new(exponential_buckets(0.0001, 2.0, 18)),
            waiting: Gauge::default(),
            refused: Counter::default(),
            healthy,
            lost: Counter::default(),
            snapshot: Gauge::default(),
            snapshots_wrong: Counter::default(),
            hints_used: Counter::default(),
            hints_missing: Counter::default(),
            hints_refused: Counter::default(),
        }
    }
}

impl Metrics {
    pub(super) fn count(&self, end: HintOutcome) {
        match end {
            HintOutcome::Leads => return,
            HintOutcome::Missing => &self.hints_missing,
            HintOutcome::Refused => &self.hints_refused,
            HintOutcome::Used => &self.hints_used,
        }
        .inc();
    }

    /// Adds the metrics to a registry, all with the prefix `engine`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("engine");
        registry.register("height", "The last executed height", self.height.clone());
        registry.register("blocks", "Executed blocks", self.blocks.clone());
        registry.register("txs_applied", "Transactions that took effect", self.applied.clone());
        registry.register("txs_skipped", "Invalid transactions in blocks", self.skipped.clone());
        registry.register_with_unit(
            "execute",
            "Time to execute a block",
            Unit::Seconds,
            self.duration.clone(),
        );
        registry.register("waiting", "Requests waiting for the engine", self.waiting.clone());
        registry.register(
            "refused",
            "Requests refused: the engine did not respond, or too many requests waited",
            self.refused.clone(),
        );
        registry.register("healthy", "1 while the engine responds", self.healthy.clone());
        let lost = "Executed blocks of which an actor was not notified";
        registry.register("announcements_lost", lost, self.lost.clone());
        registry.register("snapshot_height", "The last complete snapshot", self.snapshot.clone());
        registry.register(
            "snapshots_wrong",
            "Removed snapshots whose state root differs from the chain's",
            self.snapshots_wrong.clone(),
        );
        registry.register(
            "hints_used",
            "Blocks verified with a hint from the leader",
            self.hints_used.clone(),
        );
        registry.register(
            "hints_missing",
            "Blocks built by this follower: the leader sent no hint",
            self.hints_missing.clone(),
        );
        registry.register(
            "hints_refused",
            "Blocks built by this follower: the leader's hint was wrong",
            self.hints_refused.clone(),
        );
    }
}
