//! Decides from recent signatures whether an external key is available.
//!
//! Members usually share one signing service, and a hand-off cannot help while that service is down. The
//! leader therefore reports an outage later than its followers, and reports the recovery earlier.

use std::time::Duration;

use tokio::time::Instant;

/// Interval between the probes of a key that signs no headers.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a signed probe proves that the key is available, counted from the request.
pub(super) const PROBE_VALIDITY: Duration = Duration::from_secs(3);
/// The same time for a signed header.
const HEADER_VALIDITY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Availability {
    /// The end of the latest signature's validity.
    valid_until: Option<Instant>,
    /// Whether only one probe has succeeded since an outage.
    is_recovering: bool,
    last_header: Option<Instant>,
    last_error: Option<String>,
}

impl Availability {
    pub(super) fn header_signed(&mut self, requested: Instant) {
        self.is_recovering = false;
        self.last_header = Some(requested);
        self.extend(requested + HEADER_VALIDITY);
    }

    pub(super) fn probe_signed(&mut self, requested: Instant, now: Instant) {
        self.is_recovering = self.valid_until.is_some_and(|until| until <= now);
        self.extend(requested + PROBE_VALIDITY);
    }

    /// Counts a recent confirmation as a probe, and returns whether it did. Only a signature ends an outage.
    pub(super) fn confirm(&mut self, at: Instant, now: Instant) -> bool {
        let counts = now < at + PROBE_VALIDITY / 2
            && self.last_error.is_none()
            && self.unavailable_reason(now).is_none();
        if counts {
            self.extend(at + PROBE_VALIDITY);
        }
        counts
    }

    fn extend(&mut self, until: Instant) {
        self.valid_until = self.valid_until.max(Some(until));
        self.last_error.take_if(|_| !self.is_recovering);
    }

    pub(super) fn failed(&mut self, error: String) {
        self.last_error = Some(error);
    }

    pub(super) fn needs_probe(&self, now: Instant) -> bool {
        self.last_header.is_none_or(|at| now >= at + PROBE_INTERVAL)
    }

    /// Returns the reason why the key counts as unavailable.
    pub(super) fn unavailable_reason(&self, now: Instant) -> Option<String> {
        let is_available = !self.is_recovering && self.valid_until.is_some_and(|until| now < until);
        (!is_available).then(|| self.last_error.as_deref().unwrap_or("waiting for the signer's reply").into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock() -> impl Fn(u64) -> Instant {
        let start = Instant::now();
        move |millis| start + Duration::from_millis(millis)
    }

    #[test]
    fn a_key_is_unavailable_until_its_first_signature() {
        let at = clock();
        let mut key = Availability::default();
        assert!(key.unavailable_reason(at(0)).is_some());
        key.probe_signed(at(0), at(10));
        assert_eq!(key.unavailable_reason(at(10)), None);
    }

    #[test]
    fn the_leader_is_last_to_fail_and_first_to_recover() {
        let at = clock();
        let mut leader = Availability::default();
        let mut follower = Availability::default();
        leader.header_signed(at(0));
        follower.probe_signed(at(900), at(910));
        assert!(!leader.needs_probe(at(999)) && leader.needs_probe(at(1_000)));
        leader.failed("sealed".into());
        follower.failed("sealed".into());
        assert_eq!(follower.unavailable_reason(at(3_800)), None);
        assert_eq!(
            (leader.unavailable_reason(at(4_900)), follower.unavailable_reason(at(3_900))),
            (None, Some("sealed".into()))
        );
        assert_eq!(leader.unavailable_reason(at(5_000)), Some("sealed".into()));

        follower.probe_signed(at(9_000), at(9_010));
        leader.header_signed(at(9_500));
        assert_eq!(
            (leader.unavailable_reason(at(9_600)), follower.unavailable_reason(at(9_600))),
            (None, Some("sealed".into()))
        );
        follower.probe_signed(at(10_000), at(10_010));
        assert_eq!(follower.unavailable_reason(at(10_010)), None);
    }

    #[test]
    fn a_very_slow_key_does_not_flap() {
        let at = clock();
        let mut key = Availability::default();
        key.probe_signed(at(0), at(2_500));
        for requested in [1_000, 2_000, 3_000] {
            key.probe_signed(at(requested), at(requested + 2_500));
            assert!(key.unavailable_reason(at(requested + 2_500)).is_some());
        }
    }
}
