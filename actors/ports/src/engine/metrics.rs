//! Metrics of the engine actor.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use super::HintOutcome;

crate::metrics! {
    /// Metrics of the engine actor.
    pub struct Metrics {
        prefix "engine" {
            pub height: Gauge => "height", "The last executed height";
            pub blocks: Counter => "blocks", "Executed blocks";
            pub applied: Counter => "txs_applied", "Transactions that took effect";
            pub skipped: Counter => "txs_skipped", "Invalid transactions in blocks";
            pub duration: Histogram = Histogram::new(exponential_buckets(0.0001, 2.0, 18))
                => "execute" in Seconds, "Time to execute a block";
            pub waiting: Gauge => "waiting", "Requests waiting for the engine";
            pub refused: Counter
                => "refused", "Requests refused: the engine did not respond, or too many requests waited";
            pub healthy: Gauge = one() => "healthy", "1 while the engine responds";
            pub lost: Counter => "announcements_lost", "Executed blocks of which an actor was not notified";
            pub snapshot: Gauge => "snapshot_height", "The last complete snapshot";
            pub snapshots_wrong: Counter
                => "snapshots_wrong", "Removed snapshots whose state root differs from the chain's";
            pub hints_used: Counter => "hints_used", "Blocks verified with a hint from the leader";
            pub hints_missing: Counter
                => "hints_missing", "Blocks built by this follower: the leader sent no hint";
            pub hints_refused: Counter
                => "hints_refused", "Blocks built by this follower: the leader's hint was wrong";
        }
    }
}

/// Creates a gauge that starts at 1.
fn one() -> Gauge {
    let gauge = Gauge::default();
    gauge.set(1);
    gauge
}

impl Metrics {
    pub fn count(&self, end: HintOutcome) {
        match end {
            HintOutcome::Leads => return,
            HintOutcome::Missing => &self.hints_missing,
            HintOutcome::Refused => &self.hints_refused,
            HintOutcome::Used => &self.hints_used,
        }
        .inc();
    }
}
