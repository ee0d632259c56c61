//! Prometheus metrics of the signer.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

/// The signer's metrics.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// Headers signed.
    pub signed: Counter,
    /// Requests refused.
    pub refused: Counter,
    /// 1 while the signer cannot sign, otherwise 0.
    pub refusing: Gauge,
    /// Time to write and sync the guard, in seconds.
    pub guard_write: Histogram,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            signed: Counter::default(),
            refused: Counter::default(),
            refusing: Gauge::default(),
            guard_write: Histogram::new(exponential_buckets(0.0001, 2.0, 16)),
        }
    }
}

impl Metrics {
    /// Registers the metrics with the prefix `signer`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("signer");
        registry.register("signed_headers", "Headers signed", self.signed.clone());
        registry.register("refused", "Refused signing requests", self.refused.clone());
        registry.register(
            "refusing",
            "1 while the signer cannot sign: manual intervention required",
            self.refusing.clone(),
        );
        let (name, help) = ("guard_write", "Time to write and sync the guard");
        registry.register_with_unit(name, help, Unit::Seconds, self.guard_write.clone());
    }
}
