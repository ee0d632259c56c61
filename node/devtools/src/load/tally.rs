//! Counts the outcomes and latencies of posted transactions, and summarises a run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::load::target::Outcome;

/// Upper bound of the latency histogram, in microseconds. It exceeds the request timeout.
const MAX_LATENCY_MICROS: u64 = 120_000_000;

/// The numbers of executed transactions and of blocks, as a node reports them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    /// Number of executed transactions.
    pub executed: u64,
    pub blocks: u64,
}

impl Counters {
    /// Returns the difference between two readings. It saturates at zero, because a restart may reset the
    /// node's counters.
    pub(crate) fn between(before: Self, after: Self) -> Self {
        Self {
            executed: after.executed.saturating_sub(before.executed),
            blocks: after.blocks.saturating_sub(before.blocks),
        }
    }
}

/// The outcome counts and the latency histogram of a run. Memory use is independent of the number of
/// requests.
#[derive(Clone, Debug)]
pub(crate) struct Tally {
    accepted: u64,
    committed: u64,
    executed: u64,
    failed: u64,
    again: u64,
    refused: BTreeMap<u16, u64>,
    latency: Histogram<u64>,
}

impl Default for Tally {
    fn default() -> Self {
        let latency = Histogram::new_with_max(MAX_LATENCY_MICROS, 3)
            .expect("three digits up to two minutes is a histogram");
        Self {
            accepted: 0,
            committed: 0,
            executed: 0,
            failed: 0,
            again: 0,
            refused: BTreeMap::new(),
            latency,
        }
    }
}

impl Tally {
    /// Records one outcome. An executed transaction also counts as committed and accepted.
    pub(crate) fn record(&mut self, outcome: Outcome, latency: Duration) {
        match outcome {
            Outcome::Refused(status) => *self.refused.entry(status).or_default() += 1,
            Outcome::Failed => self.failed += 1,
            Outcome::Accepted | Outcome::Committed | Outcome::Executed => {
                self.accepted += 1;
                self.committed += u64::from(matches!(outcome, Outcome::Committed | Outcome::Executed));
                self.executed += u64::from(outcome == Outcome::Executed);
                self.latency
                    .saturating_record(u64::try_from(latency.as_micros()).unwrap_or(MAX_LATENCY_MICROS));
            }
        }
    }

    /// Records that a transaction was retried on another node.
    pub(crate) fn posted_again(&mut self) {
        self.again += 1;
    }

    /// Formats a progress line with the changes during the past second. `last` is the tally as it was one
    /// second ago.
    pub(crate) fn progress(&self, last: &Self, second: u64) -> String {
        let accepted = self.accepted - last.accepted;
        let refused = self.all_refused() - last.all_refused();
        let failed = self.failed - last.failed;
        let pushed_back = self.pushed_back() - last.pushed_back();
        format!(
            "{second:>4} s: {accepted} answered, {refused} refused ({pushed_back} back-pressure), {failed} failed; p99 so far {:.1} ms",
            millis(self.latency.value_at_quantile(0.99)),
        )
    }

    fn all_refused(&self) -> u64 {
        self.refused.values().sum()
    }

    fn pushed_back(&self) -> u64 {
        self.refused.get(&429).unwrap_or(&0) + self.refused.get(&503).unwrap_or(&0)
    }
}

/// The result of a run. Rates are per second and latencies are in milliseconds. Values that were not observed
/// are `null` in JSON.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Summary {
    /// The duration of the run.
    pub seconds: f64,
    /// The seed, which reproduces the same transactions.
    pub seed: u64,
    /// Number of accepted transactions.
    pub accepted: u64,
    /// Accepted transactions per second.
    pub accepted_per_second: f64,
    /// Committed transactions per second. Requires `--wait committed` or `--wait executed`.
    pub committed_per_second: Option<f64>,
    /// Executed transactions per second. With `--wait executed`, this is counted from the replies. Otherwise
    /// it comes from the node's counter.
    pub executed_per_second: Option<f64>,
    /// Number of refusals, by HTTP status.
    pub refused: BTreeMap<u16, u64>,
    /// Number of refusals due to backpressure: status 429 or 503.
    pub back_pressure: u64,
    /// Number of requests without a reply.
    pub failed: u64,
    /// Number of retries on another node.
    pub posted_again: u64,
    /// Number of acknowledged transactions found in the chain after the run. Requires `--verify`.
    pub verified: Option<u64>,
    /// Median latency of successful requests.
    pub p50_ms: f64,
    /// 99th percentile latency of successful requests.
    pub p99_ms: f64,
    /// Maximum latency of successful requests.
    pub max_ms: f64,
    pub blocks_per_second: Option<f64>,
}

impl Summary {
    /// Builds the summary from the tally and, if available, the change in the node's counters.
    pub(crate) fn new(tally: &Tally, took: Duration, seed: u64, node: Option<Counters>) -> Self {
        let seconds = took.as_secs_f64().max(f64::MIN_POSITIVE);
        let rate = |count: u64| count as f64 / seconds;
        let seen = |count: u64| (count > 0).then(|| rate(count));
        Self {
            seconds,
            seed,
            accepted: tally.accepted,
            accepted_per_second: rate(tally.accepted),
            committed_per_second: seen(tally.committed),
            executed_per_second: seen(tally.executed).or_else(|| node.map(|node| rate(node.executed))),
            refused: tally.refused.clone(),
            back_pressure: tally.pushed_back(),
            failed: tally.failed,
            posted_again: tally.again,
            verified: None,
            p50_ms: millis(tally.latency.value_at_quantile(0.5)),
            p99_ms: millis(tally.latency.value_at_quantile(0.99)),
            max_ms: millis(tally.latency.max()),
            blocks_per_second: node.map(|node| rate(node.blocks)),
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let maybe =
            |rate: Option<f64>| rate.map_or_else(|| "not observed".to_owned(), |rate| format!("{rate:.1}"));
        let refused: Vec<_> =
            self.refused.iter().map(|(status, count)| format!("{status}: {count}")).collect();
        let refused = if refused.is_empty() { "none".to_owned() } else { refused.join(", ") };
        writeln!(out, "time        {:.1} s, seed {}", self.seconds, self.seed)?;
        writeln!(out, "accepted/s  {:.1} ({} in all)", self.accepted_per_second, self.accepted)?;
        writeln!(out, "committed/s {}", maybe(self.committed_per_second))?;
        writeln!(out, "executed/s  {}", maybe(self.executed_per_second))?;
        writeln!(
            out,
            "refused     {refused} (back-pressure: {}); no answer: {}; posted again: {}",
            self.back_pressure, self.failed, self.posted_again
        )?;
        if let Some(verified) = self.verified {
            writeln!(out, "verified    {verified} acknowledged transactions are in the chain")?;
        }
        writeln!(
            out,
            "latency     p50 {:.2} ms, p99 {:.2} ms, max {:.2} ms",
            self.p50_ms, self.p99_ms, self.max_ms
        )?;
        writeln!(out, "blocks/s    {}", maybe(self.blocks_per_second))
    }
}

fn millis(micros: u64) -> f64 {
    micros as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally() -> Tally {
        let mut tally = Tally::default();
        tally.record(Outcome::Executed, Duration::from_millis(2));
        tally.record(Outcome::Committed, Duration::from_millis(4));
        tally.record(Outcome::Refused(429), Duration::from_secs(9));
        tally.record(Outcome::Refused(400), Duration::from_secs(9));
        tally.record(Outcome::Failed, Duration::from_secs(9));
        tally
    }

    #[test]
    fn the_summary_separates_back_pressure_from_other_refusals() {
        let summary = Summary::new(&tally(), Duration::from_secs(2), 1, None);
        assert_eq!((summary.accepted, summary.back_pressure, summary.failed), (2, 1, 1));
        assert_eq!(summary.refused, BTreeMap::from([(400, 1), (429, 1)]));
        assert_eq!(summary.committed_per_second, Some(1.0));
        assert_eq!(summary.executed_per_second, Some(0.5));
        assert_eq!(summary.blocks_per_second, None);
    }

    #[test]
    fn latency_covers_only_successful_requests_and_is_capped() {
        let mut tally = tally();
        assert!(Summary::new(&tally, Duration::from_secs(1), 1, None).max_ms < 5.0);
        tally.record(Outcome::Accepted, Duration::MAX);
        assert!(Summary::new(&tally, Duration::from_secs(1), 1, None).max_ms >= 119_000.0);
    }

    #[test]
    fn unobserved_rates_come_from_the_node_counters() {
        let mut tally = Tally::default();
        tally.record(Outcome::Accepted, Duration::from_millis(1));
        let node =
            Counters::between(Counters { executed: 10, blocks: 5 }, Counters { executed: 30, blocks: 9 });
        let summary = Summary::new(&tally, Duration::from_secs(2), 1, Some(node));
        assert_eq!((summary.executed_per_second, summary.blocks_per_second), (Some(10.0), Some(2.0)));
        assert_eq!(summary.committed_per_second, None);
    }

    #[test]
    fn the_progress_line_counts_only_the_last_second() {
        let mut later = tally();
        later.record(Outcome::Accepted, Duration::from_millis(1));
        let progress = later.progress(&tally(), 3);
        let numbers =
            progress.split(|letter: char| !letter.is_ascii_digit()).filter_map(|part| part.parse().ok());
        assert_eq!(numbers.take(3).collect::<Vec<u64>>(), [3, 1, 0], "{progress}");
    }
}
