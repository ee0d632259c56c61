//! The send schedule of the load generator.

use std::time::Duration;

/// A constant transaction rate, or no rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pace {
    per_second: Option<u64>,
}

impl Pace {
    /// Creates a schedule. Without a rate, every transaction is due immediately.
    pub(crate) fn new(per_second: Option<u64>) -> Self {
        Self { per_second }
    }

    /// Returns when transaction `number` is due, measured from the start of the run. Rounding errors do not
    /// accumulate: transaction `n * rate` is due after exactly `n` seconds.
    pub(crate) fn due(&self, number: u64) -> Duration {
        let Some(rate) = self.per_second else { return Duration::ZERO };
        let within = u128::from(number % rate) * 1_000_000_000 / u128::from(rate);
        let within = u64::try_from(within).expect("less than a second in nanoseconds");
        Duration::from_secs(number / rate) + Duration::from_nanos(within)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schedule_follows_the_rate_without_drift() {
        let pace = Pace::new(Some(3));
        assert_eq!(pace.due(0), Duration::ZERO);
        assert_eq!(pace.due(1), Duration::from_nanos(333_333_333));
        assert_eq!(pace.due(3_000_000), Duration::from_secs(1_000_000));
    }

    #[test]
    fn without_a_rate_every_transaction_is_due_at_once() {
        assert_eq!(Pace::new(None).due(u64::MAX), Duration::ZERO);
    }
}
