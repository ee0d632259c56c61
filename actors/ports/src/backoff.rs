//! Delays that double. They have no jitter, so a simulation repeats them exactly.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// An endless sequence of delays, in whole milliseconds.
#[derive(Debug)]
pub struct Backoff(ExponentialBackoff);

impl Backoff {
    /// Creates a sequence that begins with `first`, and doubles up to `max`.
    #[must_use]
    pub fn new(first: Duration, max: Duration) -> Self {
        Self(ExponentialBuilder::new().with_min_delay(first).with_max_delay(max).without_max_times().build())
    }

    /// Returns the next delay.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.0.next().expect("the number of delays is unlimited");
        // `backon` multiplies in `f32`, and a timer would round 200.000003 ms up to 201 ms.
        Duration::from_millis((delay.as_secs_f64() * 1e3).round() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_exactly_up_to_the_limit() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));
        let delays = [(); 6].map(|()| backoff.next_delay());
        assert_eq!(delays, [100, 200, 400, 800, 1_000, 1_000].map(Duration::from_millis));
    }
}
