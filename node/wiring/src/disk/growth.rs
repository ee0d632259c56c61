//! Estimates how fast the store's file system fills up, and when production stops.

use std::collections::VecDeque;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);

/// Number of samples in six hours, over which compactions and snapshots even out.
const MAX_SAMPLES: usize = 360;

/// The shortest time over which growth is spread, so that the writes of a start do not look like a trend.
const MIN_SPAN: Duration = Duration::from_secs(3_600);

/// The days left of a disk that does not fill up.
const MAX_DAYS: f64 = 3_650.0;

const DAY_SECONDS: f64 = 86_400.0;

baton_ports::metrics! {
    /// Metrics of the disk's growth.
    pub struct GrowthMetrics {
        prefix "disk" {
            per_day: Gauge<f64, AtomicU64>
                => "growth_bytes_per_day", "Loss of free space per day, over the last six hours";
            days_left: Gauge<f64, AtomicU64>
                => "days_left", "Days until the free space falls to disk.min_free at that rate; at most 3650";
        }
    }
}

impl GrowthMetrics {
    /// Returns the time until production stops, or `None` if the disk does not fill up.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        (self.per_day.get() > 0.0).then(|| Duration::from_secs_f64(self.days_left.get() * DAY_SECONDS))
    }
}

/// Recent measurements of the free bytes, oldest first.
#[derive(Debug, Default)]
pub(super) struct Growth {
    samples: VecDeque<(Instant, u64)>,
    metrics: GrowthMetrics,
}

impl Growth {
    pub(super) const fn new(metrics: GrowthMetrics) -> Self {
        Self { samples: VecDeque::new(), metrics }
    }

    pub(super) fn record(&mut self, now: Instant, free: u64, min_free: u64) {
        if self.samples.back().is_none_or(|(at, _)| now - *at >= SAMPLE_INTERVAL) {
            self.samples.push_back((now, free));
        }
        if self.samples.len() > MAX_SAMPLES {
            self.samples.pop_front();
        }
        let (since, before) = self.samples[0];
        let per_day =
            before.saturating_sub(free) as f64 * DAY_SECONDS / (now - since).max(MIN_SPAN).as_secs_f64();
        self.metrics.days_left.set((free.saturating_sub(min_free) as f64 / per_day.max(1.0)).min(MAX_DAYS));
        self.metrics.per_day.set(per_day);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_days_left_follow_the_last_six_hours() {
        let (mut growth, mut now, mut free) = (Growth::default(), Instant::now(), 1_000_000);
        let mut after = |minutes: u32, bytes_per_minute: u64| {
            for _ in 0..minutes {
                (now, free) = (now + SAMPLE_INTERVAL, free - bytes_per_minute);
                growth.record(now, free, 100_000);
            }
            (growth.metrics.per_day.get(), growth.metrics.days_left.get())
        };
        assert_eq!(after(2, 100).0, 2_400.0, "a start is no trend");
        assert_eq!(after(358, 100), (144_000.0, 6.0));
        assert_eq!(after(360, 0), (0.0, MAX_DAYS));
        assert_eq!(after(1, 900_000).1, 0.0);
    }
}
