//! Prometheus metrics of the sequencer.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

/// Label for a failed forwarding attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Cause {
    /// Short name of the cause.
    pub cause: &'static str,
}

baton_ports::metrics! {
    /// Sequencer metrics.
    pub struct Metrics {
        prefix "queue" {
            pub txs: Gauge => "txs", "Transactions waiting for a block";
            pub bytes: Gauge => "bytes", "Bytes of transactions waiting for a block";
            pub oldest: Gauge => "oldest_seconds", "Age of the oldest waiting transaction";
            pub waiting: Gauge => "waiting", "Requests waiting for the outcome of a transaction";
            /// Lower than the configured window length if the window has reached its transaction limit.
            pub window_blocks: Gauge => "window_blocks", "Blocks in the replay window";
            pub accepted: Counter => "accepted", "Transactions accepted";
            pub duplicates: Counter
                => "duplicates", "Submitted transactions that were already queued or in the chain";
            pub refused_full: Counter => "refused_full", "Submissions refused because the queue was full";
            pub refused_old: Counter => "refused_old",
                "Submissions refused because their first attempt is older than the replay window";
            pub dropped: Counter => "dropped", "Transactions dropped because the engine rejected them";
            pub to_forward: Gauge
                => "to_forward", "Transactions that this node has not forwarded to the leader yet";
            pub forwarded: Counter => "forwarded", "Transactions forwarded to the leader";
            pub sent_again: Counter => "sent_again", "Transactions forwarded to the leader again";
            pub forward_failures: Family<Cause, Counter>
                => "forward_failures", "Forwarded batches refused by the leader, by cause";
            pub taken_over: Counter => "taken_over", "Transactions received from other members";
            pub take_over_failures: Family<Cause, Counter>
                => "take_over_failures", "Refused batches from other members, by cause";
        }
    }
}
