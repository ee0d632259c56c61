//! Prometheus metrics of the signer.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

baton_ports::metrics! {
    /// The signer's metrics.
    pub struct Metrics {
        prefix "signer" {
            pub signed: Counter => "signed_headers", "Headers signed";
            pub refused: Counter => "refused", "Refused signing requests";
            pub refusing: Gauge => "refusing", "1 while the signer cannot sign: manual intervention required";
            pub guard_write: Histogram = Histogram::new(exponential_buckets(0.0001, 2.0, 16))
                => "guard_write" in Seconds, "Time to write and sync the guard";
            pub external: Histogram = Histogram::new(exponential_buckets(0.001, 2.0, 16))
                => "external" in Seconds, "Time that an external signer takes for a header or a blob, with retries";
            pub external_failures: Counter => "external_failures", "Failed requests to an external signer, with probes";
            pub unavailable_keys: Gauge => "unavailable_keys", "External keys with which this node cannot sign now";
        }
    }
}
