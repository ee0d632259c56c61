//! Estimates the leader's clock from the timestamps and arrival times of blocks.

use std::collections::VecDeque;
use std::time::Duration;

use baton_messages::types::Timestamp;

/// Maximum number of samples kept.
const MAX_SAMPLES: usize = 16;
/// Minimum interval between samples.
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Minimum time that the samples must span for an estimate.
const MIN_SAMPLE_SPAN: Duration = Duration::from_secs(3);
/// Threshold that separates live (newly produced) blocks from replayed ones. If block timestamps advance more
/// than this many times faster than real time, old blocks are being replayed.
///
/// The threshold must be above 2. After a leader's clock has jumped ahead, the leader's block timestamps
/// catch up with that clock at up to twice the real rate (see `world/pace.rs`).
const MAX_LIVE_RATIO: u32 = 3;

/// Recent samples, each a block's timestamp and its arrival time.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChainClock(VecDeque<(Timestamp, Duration)>);

impl ChainClock {
    /// Records that a block with timestamp `time` arrived at the monotonic time `elapsed`.
    pub(crate) fn saw(&mut self, time: Timestamp, elapsed: Duration) {
        match self.0.back() {
            Some((last, at)) if time <= *last || elapsed < *at + MIN_SAMPLE_INTERVAL => return,
            Some(_) | None => self.0.push_back((time, elapsed)),
        }
        if self.0.len() > MAX_SAMPLES {
            self.0.pop_front();
        }
    }

    /// Estimates the current chain time. Returns `None` if there are too few samples or the blocks are not
    /// live.
    ///
    /// Blocks arrive with a delay, so the estimate uses the sample with the smallest delay.
    #[must_use]
    pub(crate) fn time(&self, elapsed: Duration) -> Option<Timestamp> {
        let (first, began) = self.0.front()?;
        let (last, ended) = self.0.back()?;
        let arrival_span = *ended - *began;
        let timestamp_span = Duration::from_nanos(last.0 - first.0);
        if self.0.len() < 3
            || arrival_span < MIN_SAMPLE_SPAN
            || timestamp_span > arrival_span * MAX_LIVE_RATIO
        {
            return None;
        }
        self.0.iter().map(|(time, at)| time.plus(elapsed.saturating_sub(*at))).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Timestamp = Timestamp(1_700_000_000_000_000_000);

    fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    /// Simulates a block every 100 ms, each arriving 20 to 80 ms after its timestamp.
    fn live(following: &mut ChainClock, from: u64, to: u64) {
        for now in (from..to).step_by(100) {
            following.saw(START.plus(ms(now)), ms(now + 20 + now % 60));
        }
    }

    #[test]
    fn live_blocks_yield_an_estimate_of_the_chain_time() {
        let mut following = ChainClock::default();
        live(&mut following, 0, 2_500);
        assert_eq!(following.time(ms(2_500)), None, "too short to tell");
        live(&mut following, 2_500, 10_000);
        let off = START.plus(ms(10_000)).0 - following.time(ms(10_000)).expect("live").0;
        assert!(off <= 40_000_000, "{off} ns");
    }

    #[test]
    fn the_estimate_keeps_advancing_when_blocks_stop() {
        let mut following = ChainClock::default();
        live(&mut following, 0, 10_000);
        let later = following.time(ms(70_000)).expect("live");
        assert!(later >= START.plus(ms(69_900)) && later <= START.plus(ms(70_000)));
    }

    #[test]
    fn replayed_blocks_yield_no_estimate() {
        let mut following = ChainClock::default();
        for now in (0..20_000).step_by(100) {
            // Replay one second of the chain every 100 ms.
            following.saw(START.plus(ms(now * 10)), ms(now));
        }
        assert_eq!(following.time(ms(20_000)), None);
        for now in (20_000..30_000).step_by(100) {
            following.saw(START.plus(ms(180_000 + now)), ms(now));
        }
        assert_eq!(following.time(ms(30_000)), Some(START.plus(ms(210_000))));
    }

    #[test]
    fn the_estimate_recovers_after_a_gap_in_block_times() {
        let mut following = ChainClock::default();
        following.saw(START, ms(10));
        for now in (0..10_000).step_by(500) {
            following.saw(START.plus(Duration::from_secs(3_600)).plus(ms(now)), ms(now + 100));
        }
        let time = following.time(ms(10_000)).expect("live");
        assert_eq!(time, START.plus(Duration::from_secs(3_600)).plus(ms(9_900)));
    }
}
