//! Metrics of the store.

use std::fmt;

use baton_storage::Store;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

/// A collector that reads the store's counters at each scrape. Without a store, all values are zero.
#[derive(Debug)]
pub(super) struct Storage(pub(super) Option<Store>);

impl Collector for Storage {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let stats = self.0.as_ref().map(Store::stats).unwrap_or_default();
        let usage = self.0.as_ref().map(Store::usage).unwrap_or_default();
        let counters = [
            ("fsyncs", "Syncs of the write-ahead log", stats.fsyncs),
            ("batches", "Group commits: writes of several jobs at once", stats.batches),
            ("jobs", "Jobs taken", stats.jobs),
            ("cache_hits", "Table blocks found in the block cache", usage.cache_hits),
            ("cache_misses", "Table blocks not found in the block cache", usage.cache_misses),
        ];
        for (name, help, value) in counters {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Counter);
            metric?.encode_counter::<NoLabelSet, _, u64>(&value, None)?;
        }
        let times = [
            ("append_seconds", "Time spent writing log entries", stats.append),
            ("append_sync_seconds", "Time spent syncing log entries", stats.append_sync),
            ("apply_seconds", "Time spent applying committed log entries", stats.apply),
            ("write_stall_seconds", "Time that writes waited for flushes and compactions", usage.write_stall),
        ];
        for (name, help, time) in times {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Counter);
            metric?.encode_counter::<NoLabelSet, _, f64>(&time.as_secs_f64(), None)?;
        }
        let mut gauge = |name: &str, help: &str, value: f64| {
            encoder.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
        };
        gauge("queue_length", "Jobs waiting", stats.queue_length as f64)?;
        gauge("last_fsync_seconds", "Duration of the last sync", stats.last_fsync.as_secs_f64())?;
        gauge("cache_bytes", "Size of the block cache", usage.cache_bytes as f64)?;
        gauge("cache_capacity_bytes", "Maximum size of the block cache", usage.cache_capacity_bytes as f64)?;
        Ok(())
    }
}
