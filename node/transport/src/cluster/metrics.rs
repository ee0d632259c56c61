//! Prometheus metrics of the cluster transport.

use std::time::Duration;

use baton_ports::transport::{CallError, Class};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::cluster::hello::Cause;

/// The label for a connection's traffic class: urgent, append or bulk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ClassLabel {
    /// The value of [`Class::name`].
    pub class: &'static str,
}

/// Labels for class and direction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct WayLabels {
    /// The value of [`Class::name`].
    pub class: &'static str,
    /// `out` or `in`.
    pub way: &'static str,
}

/// Labels for a completed call.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct CallLabels {
    /// The value of [`Class::name`].
    pub class: &'static str,
    /// `answered`, `unreachable`, `timed_out`, `refused`, `denied`, `too_large` or `dropped`.
    pub outcome: &'static str,
}

/// Labels for a refused handshake.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct RefusedLabels {
    /// The value of [`By::name`].
    pub by: &'static str,
    /// The value of [`Cause::name`].
    pub cause: &'static str,
}

/// The label for the outcome of a certificate reload.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ReloadLabels {
    /// `loaded` or `refused`.
    pub outcome: &'static str,
}

/// The side that refused a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum By {
    /// This node.
    Us,
    /// The peer.
    Them,
}

impl By {
    /// Returns the label for logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Us => "us",
            Self::Them => "them",
        }
    }
}

baton_ports::metrics! {
    /// The metrics of the cluster transport.
    pub struct Metrics {
        prefix "cluster" {
            /// A connection is counted only once its handshake is complete.
            pub connections: Family<WayLabels, Gauge>
                => "connections", "Open connections to and from members";
            pub calls: Family<CallLabels, Counter> => "calls", "Calls to members, by outcome";
            /// The outcome is `answered`, `denied` or `expired`.
            pub served: Family<CallLabels, Counter> => "served", "Calls from members, by outcome";
            /// Excludes TLS overhead.
            pub bytes: Family<WayLabels, Counter> => "transport_bytes", "Bytes to and from members";
            pub in_flight: Family<WayLabels, Gauge> => "in_flight", "Calls in flight";
            pub waiting: Family<ClassLabel, Gauge> => "waiting", "Calls that wait for a free slot";
            pub failed_dials: Family<ClassLabel, Counter> => "failed_dials", "Failed connection attempts";
            pub refused_handshakes: Family<RefusedLabels, Counter>
                => "refused_handshakes", "Refused handshakes, by side and cause";
            pub reloads: Family<ReloadLabels, Counter>
                => "certificate_reloads", "Reloads of the cluster certificates, by outcome";
            pub unsaved_lives: Counter => "unsaved_lives", "Failed saves of config/lives.json";
            pub round_trip: Family<ClassLabel, Histogram> = Family::new_with_constructor(latency)
                => "round_trip" in Seconds, "Time from a call to its reply";
            /// Negative after expiry, and zero without TLS.
            pub certificate_expiry: Gauge
                => "certificate_expiry" in Seconds, "Time until this node's cluster certificate expires";
        }
    }
}

fn latency() -> Histogram {
    Histogram::new(exponential_buckets(0.0001, 2.0, 17))
}

impl Metrics {
    pub(super) fn ended(&self, class: Class, outcome: &'static str) {
        self.calls.get_or_create(&CallLabels { class: class.name(), outcome }).inc();
    }

    pub(super) fn answered_after(&self, class: Class, time: Duration) {
        self.round_trip.get_or_create(&ClassLabel { class: class.name() }).observe(time.as_secs_f64());
    }

    pub(super) fn served_as(&self, class: Class, outcome: &'static str) {
        self.served.get_or_create(&CallLabels { class: class.name(), outcome }).inc();
    }

    pub(super) fn refused(&self, by: By, cause: Cause) {
        let labels = RefusedLabels { by: by.name(), cause: cause.name() };
        self.refused_handshakes.get_or_create(&labels).inc();
    }

    pub(super) fn failed_dial(&self, class: Class) {
        self.failed_dials.get_or_create(&ClassLabel { class: class.name() }).inc();
    }

    pub(super) fn gauge(family: &Family<WayLabels, Gauge>, class: Class, way: &'static str) -> GaugeGuard {
        GaugeGuard::new(family.get_or_create_owned(&WayLabels { class: class.name(), way }))
    }

    pub(super) fn waits(&self, class: Class) -> GaugeGuard {
        GaugeGuard::new(self.waiting.get_or_create_owned(&ClassLabel { class: class.name() }))
    }

    pub(super) fn bytes(&self, class: Class, way: &'static str) -> Counter {
        self.bytes.get_or_create_owned(&WayLabels { class: class.name(), way })
    }
}

/// Returns the `outcome` label for the result of a call.
pub(super) const fn outcome(result: Result<(), &CallError>) -> &'static str {
    match result {
        Ok(()) => "answered",
        Err(CallError::Unreachable(_)) => "unreachable",
        Err(CallError::TimedOut(_)) => "timed_out",
        Err(CallError::Refused(_) | CallError::Outlived(_)) => "refused",
        Err(CallError::Denied(_)) => "denied",
        Err(CallError::TooLarge { .. }) => "too_large",
    }
}

/// A guard that increments a gauge on creation and decrements it on drop.
#[derive(Debug)]
pub(super) struct GaugeGuard(Gauge);

impl GaugeGuard {
    fn new(gauge: Gauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
