//! Counts the work of all nodes, from `/proc` and from metrics that every version has.

use std::fs;

use crate::client;
use crate::network::Network;
use crate::table::Table;
use crate::threads::Threads;

/// The row that is printed as a total. Zero means that the run was too short to include the cost of DA.
const SUBMISSIONS: &str = "DA submissions in the run";

/// Rows and their metrics. A member sends one message for each call that it makes or serves.
const METRICS: [(&str, &[&str]); 5] = [
    ("messages", &["evnode_cluster_calls_total", "evnode_cluster_served_total"]),
    ("log entries", &["evnode_raft_last_log_index"]),
    ("store syncs", &["evnode_storage_fsyncs_total"]),
    ("store jobs", &["evnode_storage_jobs_total"]),
    (SUBMISSIONS, &["evnode_sequencer_da_submitter_batches_total"]),
];

/// Totals by row. Rows that a system does not report are absent.
pub struct Counts(Vec<(&'static str, f64)>);

impl Counts {
    pub fn of(network: &Network) -> Self {
        let (mut metrics, mut io) = (String::new(), String::new());
        for node in &network.nodes {
            io += &fs::read_to_string(format!("/proc/{}/io", node.pid())).unwrap_or_default();
            if let Some(rpc) = &node.rpc {
                let text = client::get(rpc, "/metrics");
                assert!(text.contains("evnode_"), "{rpc} serves no metrics");
                metrics += &text;
            }
        }
        let rows = METRICS.into_iter().map(|(row, names)| (row, sum(&metrics, names)));
        let rows = rows.chain([("bytes written to disk", sum(&io, &["write_bytes:"]))]);
        Self(rows.filter_map(|(row, total)| Some((row, total?))).collect())
    }

    /// Returns the increase since `earlier`, with the wake-ups of `threads` in the same period.
    pub fn since(mut self, earlier: &Self, threads: &[Threads]) -> Self {
        for (row, total) in &mut self.0 {
            *total -= earlier.0.iter().find(|(name, _)| *name == *row).map_or(0.0, |(_, before)| *before);
        }
        self.0.insert(0, ("wake-ups", threads.iter().map(Threads::wake_ups).sum()));
        self
    }

    /// Adds each total, divided by the number of `units`.
    pub fn add_to(&self, table: &mut Table, column: &str, unit: &str, units: f64) {
        for (row, total) in &self.0 {
            if *row == SUBMISSIONS {
                table.add(row, column, *total);
            } else {
                table.add(&format!("{row} per {unit}"), column, total / units);
            }
        }
    }
}

/// Adds up the last number of each line that has one of `names`.
pub fn sum(text: &str, names: &[&str]) -> Option<f64> {
    let lines =
        text.lines().filter(|line| line.split(['{', ' ']).next().is_some_and(|name| names.contains(&name)));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).reduce(|sum, value| sum + value)
}
