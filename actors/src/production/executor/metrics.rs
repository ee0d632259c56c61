//! Prometheus metrics of the executor.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use tokio::time::Instant;

baton_ports::metrics! {
    /// Executor metrics.
    pub struct Metrics {
        prefix "sequencer" {
            pub last_height: Gauge => "latest_block_height", "Last block produced by this node";
            pub last_txs: Gauge => "num_txs", "Transactions in the last block";
            pub last_bytes: Gauge => "block_size_bytes", "Transaction bytes in the last block";
            pub blocks: Counter => "blocks_produced", "Blocks committed by this producer";
            /// The value only rises, but is a gauge to match ev-node.
            pub txs: Gauge => "total_txs", "Transactions in blocks produced by this node";
            pub txs_per_block: Histogram = tx_counts() => "txs_per_block", "Transactions per block";
            /// The operation `block_production` lasts from the batch request until the block is executed. It
            /// includes the operations `block_choose`, `block_filter` and `block_encode`, which precede the
            /// proposal.
            pub operations: Family<Operation, Histogram> = Family::new_with_constructor(seconds)
                => "operation_duration_seconds", "Duration by operation";
            pub commit: Histogram = seconds()
                => "block_commit_seconds", "Time from the proposal of a block to its commit";
            pub execution: Histogram = seconds()
                => "block_execution_seconds", "Time to execute a block on the leader";
            pub signing: Histogram = seconds()
                => "block_signing_seconds", "Time to write the guard and sign a header";
            pub unknown: Counter => "proposals_unknown", "Proposals with an unknown outcome";
            pub failures: Counter => "production_failures", "Failed attempts to produce a block that was due";
        }
    }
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

/// Creates a histogram with buckets from 0 to 10 000 transactions.
fn tx_counts() -> Histogram {
    Histogram::new([0.0, 1.0, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1000.0, 2500.0, 5000.0, 10_000.0])
}

impl Metrics {
    /// Records the duration of an operation that has just ended.
    pub(super) fn took(&self, operation: &'static str, began: Instant) {
        self.operations.get_or_create(&Operation { operation }).observe(began.elapsed().as_secs_f64());
    }
}
