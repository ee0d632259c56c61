//! Prometheus metrics of the executor.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

/// Executor metrics.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// Committed blocks produced by this node.
    pub blocks: Counter,
    /// Transactions in those blocks. The value only rises, but is a gauge to match ev-node.
    pub txs: Gauge,
    /// Transactions in the last block.
    pub last_txs: Gauge,
    /// Transaction bytes in the last block.
    pub last_bytes: Gauge,
    /// Height of the last block produced by this node.
    pub last_height: Gauge,
    /// Transactions per block.
    pub txs_per_block: Histogram,
    /// Duration of each operation, in seconds.
    ///
    /// `block_production` runs from the batch request until the block is executed. `block_choose`,
    /// `block_filter` and `block_encode` are its steps before the proposal.
    pub operations: Family<Operation, Histogram>,
    /// Time from proposal to commit, in seconds.
    pub commit: Histogram,
    /// Time to execute a block, in seconds.
    pub execution: Histogram,
    /// Time to sign a header, including the guard write, in seconds.
    pub signing: Histogram,
    /// Proposals whose outcome was unknown at first.
    pub unknown: Counter,
    /// Rounds that ended without a block although one was due.
    pub failures: Counter,
}

/// Label for an operation's duration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Operation {
    /// Name of the operation. Operations that ev-node also measures use ev-node's name.
    pub operation: &'static str,
}

/// Creates a histogram with buckets from 0.25 ms to 10 s.
fn seconds() -> Histogram {
    Histogram::new([
        0.000_25, 0.000_5, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0,
    ])
}

impl Default for Metrics {
    fn default() -> Self {
        let txs = [0.0, 1.0, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1000.0, 2500.0, 5000.0, 10_000.0];
        Self {
            blocks: Counter::default(),
            txs: Gauge::default(),
            last_txs: Gauge::default(),
            last_bytes: Gauge::default(),
            last_height: Gauge::default(),
            txs_per_block: Histogram::new(txs),
            operations: Family::new_with_constructor(seconds),
            commit: seconds(),
            execution: seconds(),
            signing: seconds(),
            unknown: Counter::default(),
            failures: Counter::default(),
        }
    }
}

impl Metrics {
    /// Records the duration of an operation that has just ended.
    pub(super) fn took(&self, operation: &'static str, began: Instant) {
        self.operations.get_or_create(&Operation { operation }).observe(began.elapsed().as_secs_f64());
    }

    /// Registers the metrics, using ev-node's names where the meaning is the same.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("sequencer");
        registry.register(
            "latest_block_height",
            "Last block produced by this node",
            self.last_height.clone(),
        );
        registry.register("num_txs", "Transactions in the last block", self.last_txs.clone());
        registry.register("block_size_bytes", "Transaction bytes in the last block", self.last_bytes.clone());
        registry.register("blocks_produced", "Blocks committed by this producer", self.blocks.clone());
        registry.register("total_txs", "Transactions in blocks produced by this node", self.txs.clone());
        registry.register("txs_per_block", "Transactions per block", self.txs_per_block.clone());
        registry.register("operation_duration_seconds", "Duration by operation", self.operations.clone());
        registry.register(
            "block_commit_seconds",
            "Time from the proposal of a block to its commit",
            self.commit.clone(),
        );
        registry.register(
            "block_execution_seconds",
            "Time to execute a block on the leader",
            self.execution.clone(),
        );
        registry.register(
            "block_signing_seconds",
            "Time to write the guard and sign a header",
            self.signing.clone(),
        );
        registry.register("proposals_unknown", "Proposals with an unknown outcome", self.unknown.clone());
        registry.register(
            "production_failures",
            "Failed attempts to produce a block that was due",
            self.failures.clone(),
        );
    }
}
