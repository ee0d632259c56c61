//! Process metrics from the kernel, with the standard Prometheus names.

use std::fmt;

use procfs::process::{self, LimitValue};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;

/// A collector that reads `/proc/self` at each scrape. Unreadable values are omitted.
#[derive(Debug)]
pub(super) struct Process;

impl Collector for Process {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        let mut gauge = |name: &str, help: &str, value: Option<u64>| match value {
            Some(value) => {
                encoder.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
            }
            None => Ok(()),
        };
        let process = process::Process::myself().ok();
        let stat = process.as_ref().and_then(|process| process.stat().ok());
        let stat = stat.as_ref();
        gauge(
            "process_resident_memory_bytes",
            "Resident memory",
            stat.map(|stat| stat.rss * procfs::page_size()),
        )?;
        gauge("process_virtual_memory_bytes", "Virtual memory", stat.map(|stat| stat.vsize))?;
        gauge("process_threads", "Threads", stat.and_then(|stat| stat.num_threads.try_into().ok()))?;
        gauge("process_open_fds", "Open file descriptors", process.as_ref().and_then(open_files))?;
        gauge("process_max_fds", "Maximum open file descriptors", process.as_ref().and_then(max_files))?;
        encoder
            .encode_descriptor(
                "process_log_lines_dropped",
                "Log lines dropped because the reader of the log was too slow",
                None,
                MetricType::Counter,
            )?
            .encode_counter::<NoLabelSet, _, u64>(&baton_base::logging::dropped_lines(), None)?;
        if let Some(stat) = stat {
            let seconds = (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64;
            encoder
                .encode_descriptor("process_cpu_seconds", "User and system time", None, MetricType::Counter)?
                .encode_counter::<NoLabelSet, _, u64>(&seconds, None)?;
        }
        Ok(())
    }
}

fn open_files(process: &process::Process) -> Option<u64> {
    process.fd_count().ok()?.try_into().ok()
}

fn max_files(process: &process::Process) -> Option<u64> {
    match process.limits().ok()?.max_open_files.soft_limit {
        LimitValue::Value(limit) => Some(limit),
        LimitValue::Unlimited => None,
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn a_scrape_has_the_values_of_this_process() {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Process));
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        let value = |name: &str| -> f64 {
            text.lines().find_map(|line| line.strip_prefix(name)).expect(name).trim().parse().unwrap()
        };
        assert!(value("process_resident_memory_bytes") > 1e6, "{text}");
        assert!(value("process_virtual_memory_bytes") >= value("process_resident_memory_bytes"), "{text}");
        assert!(value("process_threads") >= 1.0, "{text}");
        assert!((1.0..=value("process_max_fds")).contains(&value("process_open_fds")), "{text}");
        assert!(value("process_cpu_seconds_total") >= 0.0, "{text}");
    }
}
