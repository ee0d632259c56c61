//! Sizes blocks so that a quorum receives one in a block time. See `docs/adr/0073-slow-links.md`.
//!
//! The measure is the time from a proposal to its commit, so the links of a slow minority do not count.

use std::time::Duration;

/// The budget of a new leader, which has not measured its links.
const INITIAL_BYTES: usize = 1 << 20;
/// The lowest budget. A delay with another cause therefore cannot empty the blocks.
const MIN_BYTES: usize = 256 << 10;
/// Size below which a block's commit measures round trips and disks, and not bandwidth.
const SMALL_BLOCK_BYTES: usize = 64 << 10;
/// Maximum ratio of a raised budget to the measured block.
const MAX_GROWTH: f64 = 4.0;
/// The time that a transfer may take even with a shorter block time.
const MIN_TARGET: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct LinkBudget {
    target: Duration,
    /// The commit time of a small block.
    latency: Duration,
    bytes: usize,
}

impl LinkBudget {
    pub(super) fn new(block_time: Duration) -> Self {
        Self { target: block_time.max(MIN_TARGET), latency: Duration::ZERO, bytes: INITIAL_BYTES }
    }

    /// Returns the bytes that the next block may take from the queue.
    pub(super) const fn get(&self) -> usize {
        self.bytes
    }

    /// Records the time that the commit of a block with `bytes` of transactions took.
    pub(super) fn committed(&mut self, bytes: usize, took: Duration) {
        if bytes < SMALL_BLOCK_BYTES {
            // The latency rises in steps, because one block may have waited behind a large entry.
            self.latency = took.min((self.latency * 3 + took) / 4);
            return;
        }
        let transfer = took.saturating_sub(self.latency);
        let fitting = (bytes as f64 * self.target.div_duration_f64(transfer).min(MAX_GROWTH)) as usize;
        if transfer > self.target {
            self.bytes = fitting.clamp(MIN_BYTES, self.bytes);
        } else {
            self.bytes = self.bytes.max(fitting);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_follows_bandwidth_and_ignores_latency() {
        for (case, latency_ms, kib, took_ms, expected_kib) in [
            ("a fast link", 0, 1_024, 0, 4_096),
            ("room for twice the block", 0, 1_024, 500, 2_048),
            ("a light block proves little", 0, 100, 1, 1_024),
            ("a slow link", 0, 1_024, 2_000, 512),
            ("an outage", 0, 1_024, 60_000, 256),
            ("a slow disk", 2_000, 1_024, 2_010, 4_096),
            ("a late small block", 0, 1, 60_000, 1_024),
        ] {
            let mut budget = LinkBudget::new(Duration::from_secs(1));
            for _ in 0..20 {
                budget.committed(0, Duration::from_millis(latency_ms));
            }
            budget.committed(kib << 10, Duration::from_millis(took_ms));
            assert_eq!(budget.get() >> 10, expected_kib, "{case}");
        }
    }
}
