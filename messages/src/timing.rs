//! Measurements of the network and the disks of a running cluster, from which an operator derives its timeouts.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

/// The allowed durations of a measurement.
pub const DURATIONS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(30);

/// Time by which the reply to [`MeasureTiming`] may exceed the duration of the measurement.
pub const OVERTIME: Duration = Duration::from_secs(6);

/// Let all members measure their round trips and sync times, and reply with the result of each, sorted by name.
///
/// Sent by the admin service to the messenger, on any member. It changes nothing, so it can be repeated.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Vec<MemberTiming>, TimingError>")]
pub struct MeasureTiming {
    /// A duration within [`DURATIONS`].
    pub duration: Duration,
}

/// The reason why a member did not measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum TimingError {
    #[error("a measurement must take between {:?} and {:?}", DURATIONS.start(), DURATIONS.end())]
    Duration,
    #[error("another measurement is running")]
    InProgress,
    #[error("the node belongs to no cluster yet, or its store has failed")]
    NoCluster,
}

/// One member's part of the result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberTiming {
    pub name: String,
    pub voter: bool,
    pub outcome: Outcome,
}

/// A member's measurement, or the reason why there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Measured(Measurement),
    /// The voter is a record in an external store. It has no process, and receives no heartbeats.
    Record,
    /// The member is unreachable or refused the request.
    Failed(String),
}

/// The latencies that one member observed, and the timeouts with which it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measurement {
    /// Time until a small write to the store is durable.
    pub sync: Probe,
    /// Round-trip time to each other member, by name.
    pub round_trips: BTreeMap<String, Probe>,
    pub heartbeat_interval_ms: u64,
    pub election_timeout_max_ms: u64,
}

/// The result of repeating one operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Probe {
    Measured(Latency),
    /// Every attempt failed. Holds the last error.
    Failed(String),
}

impl Probe {
    /// Returns the latency, unless every attempt failed.
    #[must_use]
    pub const fn latency(&self) -> Option<Latency> {
        match self {
            Self::Measured(latency) => Some(*latency),
            Self::Failed(_) => None,
        }
    }
}

/// The distribution of an operation's duration, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// Number of successful attempts.
    pub samples: u64,
    /// Number of attempts that failed or timed out. They are not part of the distribution.
    pub failures: u64,
    pub median_us: u64,
    pub p99_us: u64,
    pub max_us: u64,
}

impl Latency {
    /// Summarises samples with the nearest-rank method. Returns `None` if there are none.
    #[must_use]
    pub fn of(mut samples: Vec<Duration>, failures: u64) -> Option<Self> {
        samples.sort_unstable();
        let percentile = |percent: usize| {
            let sample = samples.get((samples.len() * percent).div_ceil(100).checked_sub(1)?)?;
            Some(u64::try_from(sample.as_micros()).unwrap_or(u64::MAX))
        };
        Some(Self {
            samples: samples.len() as u64,
            failures,
            median_us: percentile(50)?,
            p99_us: percentile(99)?,
            max_us: percentile(100)?,
        })
    }

    #[must_use]
    pub const fn median(&self) -> Duration {
        Duration::from_micros(self.median_us)
    }

    #[must_use]
    pub const fn p99(&self) -> Duration {
        Duration::from_micros(self.p99_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_samples_of_the_nearest_rank() {
        for (count, expected) in
            [(0, None), (1, Some([1, 1, 1])), (3, Some([2, 3, 3])), (200, Some([100, 198, 200]))]
        {
            let latency = Latency::of((1..=count).rev().map(Duration::from_micros).collect(), 0);
            assert_eq!(
                latency.map(|latency| [latency.median_us, latency.p99_us, latency.max_us]),
                expected,
                "{count} samples"
            );
        }
    }
}
