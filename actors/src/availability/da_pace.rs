//! Measures the DA layer's block time from the timestamps in its headers.

use std::time::Duration;

use baton_messages::da::DaHead;

/// Minimum number of blocks in one measurement, to average out jitter.
const MIN_SAMPLE_BLOCKS: u64 = 20;

/// Block time estimator. Tolerates gaps between headers and headers that arrive out of order.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BlockTimeEstimator {
    /// The header at which the current measurement began.
    from: Option<DaHead>,
    measured: Option<Duration>,
}

impl BlockTimeEstimator {
    /// Records a header. Returns the block time if the header completes a measurement.
    pub(crate) fn observe(&mut self, head: DaHead) -> Option<Duration> {
        // Restart the measurement if the header has no time, or if its height or time is below that of the
        // measurement's first header. This can happen after a switch to another chain or DA node.
        if head.time.0 == 0 {
            self.from = None;
            return None;
        }
        let Some(from) = self.from.filter(|from| from.height <= head.height && from.time <= head.time) else {
            self.from = Some(head);
            return None;
        };
        let blocks = head.height.0 - from.height.0;
        if blocks < MIN_SAMPLE_BLOCKS {
            return None;
        }
        self.from = Some(head);
        let took = Duration::from_nanos((head.time.0 - from.time.0) / blocks);
        self.measured = if took.is_zero() { None } else { Some(took) };
        self.measured
    }

    /// Returns the last measured block time.
    #[must_use]
    pub(crate) const fn block_time(&self) -> Option<Duration> {
        self.measured
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::{DaHeight, Timestamp};

    use super::*;

    fn head(height: u64, ms: u64) -> DaHead {
        DaHead { height: DaHeight(height), time: Timestamp(ms * 1_000_000) }
    }

    #[test]
    fn da_block_time_is_measured_over_many_blocks_and_updated() {
        let mut estimator = BlockTimeEstimator::default();
        assert_eq!(estimator.observe(head(100, 6_000)), None);
        assert_eq!(estimator.observe(head(110, 40_000)), None, "too few");
        assert_eq!(estimator.observe(head(120, 58_000)), Some(Duration::from_millis(2_600)));
        assert_eq!(estimator.observe(head(160, 298_000)), Some(Duration::from_secs(6)));
        assert_eq!(estimator.block_time(), Some(Duration::from_secs(6)));
    }

    #[test]
    fn a_missing_time_or_a_lower_height_restarts_the_measurement() {
        let mut estimator = BlockTimeEstimator::default();
        assert_eq!((estimator.observe(head(1, 0)), estimator.observe(head(90, 0))), (None, None));
        estimator.observe(head(100, 1_000_000));
        assert_eq!(estimator.observe(head(5, 2_000_000)), None, "it begins anew");
        assert_eq!(estimator.observe(head(25, 2_020_000)), Some(Duration::from_secs(1)));
    }
}
