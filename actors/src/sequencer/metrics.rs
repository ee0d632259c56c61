//! Prometheus metrics of the sequencer.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Label for a failed forwarding attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Cause {
    /// Short name of the cause.
    pub cause: &'static str,
}

/// Sequencer metrics.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Number of queued transactions.
    pub txs: Gauge,
    /// Total size of queued transactions, in bytes.
    pub bytes: Gauge,
    /// Age of the oldest queued transaction, in whole seconds.
    pub oldest: Gauge,
    /// Requests waiting for an outcome.
    pub waiting: Gauge,
    /// Blocks in the replay window. This is below the configured length when the window's transaction limit
    /// applies.
    pub window_blocks: Gauge,
    /// Transactions accepted.
    pub accepted: Counter,
    /// Submitted transactions that were already queued or in the chain.
    pub duplicates: Counter,
    /// Submissions refused because the queue was full.
    pub refused_full: Counter,
    /// Submissions refused because their first attempt predates the replay window.
    pub refused_old: Counter,
    /// Transactions permanently rejected by the engine.
    pub dropped: Counter,
    /// Queued transactions that the leader has not accepted yet.
    pub to_forward: Gauge,
    /// Forwarded transactions that the leader accepted.
    pub forwarded: Counter,
    /// Transactions resent to a leader that had already accepted them.
    pub sent_again: Counter,
    /// Batches that could not be forwarded, by cause.
    pub forward_failures: Family<Cause, Counter>,
    /// Transactions that other members forwarded to this node.
    pub taken_over: Counter,
    /// Batches from other members that this node refused, by cause.
    pub take_over_failures: Family<Cause, Counter>,
}

impl Metrics {
    /// Registers the metrics with the prefix `queue`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("queue");
        registry.register("txs", "Transactions waiting for a block", self.txs.clone());
        registry.register("bytes", "Bytes of transactions waiting for a block", self.bytes.clone());
        registry.register("oldest_seconds", "Age of the oldest waiting transaction", self.oldest.clone());
        registry.register(
            "waiting",
            "Requests waiting for the outcome of a transaction",
            self.waiting.clone(),
        );
        registry.register("window_blocks", "Blocks in the replay window", self.window_blocks.clone());
        registry.register("accepted", "Transactions accepted", self.accepted.clone());
        registry.register(
            "duplicates",
            "Submitted transactions that were already queued or in the chain",
            self.duplicates.clone(),
        );
        registry.register(
            "refused_full",
            "Submissions refused because the queue was full",
            self.refused_full.clone(),
        );
        registry.register(
            "refused_old",
            "Submissions refused because their first attempt is older than the replay window",
            self.refused_old.clone(),
        );
        registry.register(
            "dropped",
            "Transactions dropped because the engine rejected them",
            self.dropped.clone(),
        );
        registry.register(
            "to_forward",
            "Transactions that this node has not forwarded to the leader yet",
            self.to_forward.clone(),
        );
        registry.register("forwarded", "Transactions forwarded to the leader", self.forwarded.clone());
        registry.register(
            "sent_again",
            "Transactions forwarded to the leader again",
            self.sent_again.clone(),
        );
        registry.register(
            "forward_failures",
            "Forwarded batches refused by the leader, by cause",
            self.forward_failures.clone(),
        );
        registry.register("taken_over", "Transactions received from other members", self.taken_over.clone());
        registry.register(
            "take_over_failures",
            "Refused batches from other members, by cause",
            self.take_over_failures.clone(),
        );
    }
}
