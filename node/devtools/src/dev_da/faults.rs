//! Fault injection for the dev DA server. The same seed and request order produce the same faults.

use std::time::Duration;

use baton_messages::sync::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The faults injected into one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InjectedFaults {
    /// The delay before the request is executed.
    pub delay: Duration,
    /// The failure to report after the delay, if any.
    pub failure: Option<Failure>,
}

/// An injected failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The error message of the reply.
    pub message: &'static str,
    /// Whether the request takes effect despite the error (hazard D4).
    pub carried_out: bool,
}

/// Celestia's error messages for a failed submission. The flag is set if the blobs may have been stored
/// despite the error.
const SUBMIT_FAILURES: [(&str, bool); 4] = [
    ("timed out waiting for tx to be included in a block", true),
    ("context deadline exceeded", true),
    ("tx already in mempool", false),
    ("incorrect account sequence", false),
];
const READ_FAILURE: &str = "context deadline exceeded";

/// A seeded generator of delays and failures.
pub(crate) struct Faults {
    latency: Duration,
    error_rate: f64,
    random: Mutex<StdRng>,
}

impl Faults {
    /// Creates a generator. Delays are 0.5 to 1.5 times `latency`, and `error_rate` is the fraction of
    /// failing requests, from 0 to 1.
    pub(crate) fn new(latency: Duration, error_rate: f64, seed: u64) -> Self {
        Self { latency, error_rate, random: Mutex::new(StdRng::seed_from_u64(seed)) }
    }

    /// Draws the faults for the next request. `submits` is true if the request submits blobs. Submissions
    /// fail with different errors than reads.
    pub(crate) fn draw(&self, submits: bool) -> InjectedFaults {
        let mut random = self.random.lock();
        let delay = self.latency.mul_f64(random.random_range(0.5..1.5));
        let fails = random.random_bool(self.error_rate);
        let (message, uncertain) = SUBMIT_FAILURES[random.random_range(0..SUBMIT_FAILURES.len())];
        let carried_out = random.random_bool(0.5);
        let failure = match (fails, submits) {
            (false, _) => None,
            (true, true) => Some(Failure { message, carried_out: uncertain && carried_out }),
            (true, false) => Some(Failure { message: READ_FAILURE, carried_out: false }),
        };
        InjectedFaults { delay, failure }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fates(seed: u64, error_rate: f64) -> Vec<InjectedFaults> {
        let faults = Faults::new(Duration::from_secs(1), error_rate, seed);
        (0..200).map(|_| faults.draw(true)).collect()
    }

    #[test]
    fn the_same_seed_produces_the_same_faults() {
        assert_eq!(fates(7, 0.5), fates(7, 0.5));
        assert_ne!(fates(7, 0.5), fates(8, 0.5));
    }

    #[test]
    fn failures_match_the_error_rate_and_cover_every_kind() {
        assert!(fates(1, 0.0).iter().all(|fate| fate.failure.is_none()));
        assert!(fates(1, 1.0).iter().all(|fate| fate.failure.is_some()));
        let half = fates(1, 0.5).iter().filter(|fate| fate.failure.is_some()).count();
        assert!((70..130).contains(&half), "{half} of 200");
        for (message, uncertain) in SUBMIT_FAILURES {
            for carried_out in [false, uncertain] {
                let failure = Some(Failure { message, carried_out });
                assert!(fates(1, 1.0).iter().any(|fate| fate.failure == failure), "{failure:?}");
            }
        }
    }

    #[test]
    fn delays_stay_around_the_latency() {
        let (least, most) = (Duration::from_millis(500), Duration::from_millis(1500));
        assert!(fates(1, 0.0).iter().all(|fate| (least..most).contains(&fate.delay)));
        assert_eq!(Faults::new(Duration::ZERO, 0.0, 1).draw(false).delay, Duration::ZERO);
    }
}
