//! Estimates the time left for a sequence of blocks or chunks.

use baton_messages::types::Height;
use tokio::time::Instant;

/// The start of the period whose rate the estimate assumes.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    from: Height,
    began: Instant,
}

impl Progress {
    /// Begins a period at block `from`.
    #[must_use]
    pub fn begin(from: Height) -> Self {
        Self { from, began: Instant::now() }
    }

    /// Returns the seconds that `blocks_left` further blocks take, or `None` before the first block of the period.
    #[must_use]
    pub fn seconds_left(&self, reached: Height, blocks_left: u64) -> Option<u64> {
        seconds_left(self.began, reached.0.saturating_sub(self.from.0), blocks_left)
    }
}

/// Returns the seconds that `left` further items take at the rate since `began`, or `None` if none is `done`.
pub(crate) fn seconds_left(began: Instant, done: u64, left: u64) -> Option<u64> {
    let millis = began.elapsed().as_millis().saturating_mul(left.into()).checked_div(done.into())?;
    u64::try_from(millis.div_ceil(1_000)).ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_time_left_follows_the_rate_so_far() {
        let progress = Progress::begin(Height(100));
        tokio::time::advance(Duration::from_secs(2)).await;
        assert_eq!(progress.seconds_left(Height(100), 900), None);
        assert_eq!(progress.seconds_left(Height(300), 700), Some(7));
        assert_eq!(progress.seconds_left(Height(1_000), 0), Some(0));
    }
}
