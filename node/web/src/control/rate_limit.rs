//! A token bucket per certificate.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);

/// Maximum number of certificates with a bucket that is not full. Further certificates have to wait.
const MAX_BUCKETS: usize = 4096;

/// Buckets that hold one minute's tokens, and refill continuously.
#[derive(Debug)]
pub struct RateLimiter {
    /// The time to refill one token.
    interval: Duration,
    /// The time at which each bucket is full again, by fingerprint.
    full_at: BTreeMap<String, Instant>,
}

impl RateLimiter {
    /// Creates buckets of `tokens` each.
    #[must_use]
    pub fn per_minute(tokens: u32) -> Self {
        Self { interval: MINUTE / tokens.max(1), full_at: BTreeMap::new() }
    }

    /// Takes a token.
    ///
    /// # Errors
    ///
    /// Returns the time until the next token if the bucket is empty.
    pub fn take(&mut self, fingerprint: &str, now: Instant) -> Result<(), Duration> {
        self.full_at.retain(|_, full_at| *full_at > now);
        let full_at = match self.full_at.get(fingerprint) {
            Some(full_at) => *full_at + self.interval,
            None if self.full_at.len() >= MAX_BUCKETS => return Err(self.interval),
            None => now + self.interval,
        };
        if full_at > now + MINUTE {
            return Err(full_at - (now + MINUTE));
        }
        self.full_at.insert(fingerprint.to_owned(), full_at);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_certificate_has_a_burst_and_then_a_steady_rate() {
        let (mut limiter, start) = (RateLimiter::per_minute(2), Instant::now());
        for (name, second, wait) in [
            ("a", 0, None),
            ("a", 0, None),
            ("a", 10, Some(20)),
            ("b", 10, None),
            ("a", 30, None),
            ("a", 30, Some(30)),
            ("a", 500, None),
            ("a", 500, None),
            ("a", 500, Some(30)),
        ] {
            let taken = limiter.take(name, start + Duration::from_secs(second));
            assert_eq!(taken.err().map(|wait| wait.as_secs()), wait, "{name} at {second}");
        }
    }
}
