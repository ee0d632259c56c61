//! Capacity, timeout and retries of requests to one key.
//!
//! Headers and background requests have separate lanes. They share the service's rate limit, so any throttled
//! request pauses the background lane.

use std::time::Duration;

use baton_ports::backoff::Backoff;
use baton_ports::key::Urgency;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::debug;

use crate::{Error, Limits};

pub(crate) const HEADERS_IN_FLIGHT: usize = 32;
pub(crate) const BACKGROUND_IN_FLIGHT: usize = 16;
/// Limit of each lane's requests, waiting or in flight.
pub(crate) const MAX_REQUESTS: usize = 4096;

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

pub(crate) struct Lanes {
    limits: Limits,
    header: Lane,
    background: Lane,
    pause: Mutex<Pause>,
}

struct Lane {
    admitted: Semaphore,
    in_flight: Semaphore,
}

/// The backoff of the background lane.
struct Pause {
    until: Instant,
    /// Lengths of the next pauses. A successful background request resets them.
    lengths: Backoff,
}

impl Lanes {
    pub(crate) fn new(limits: Limits) -> Self {
        let lane = |width| Lane { admitted: Semaphore::new(MAX_REQUESTS), in_flight: Semaphore::new(width) };
        let pause = Mutex::new(Pause { until: Instant::now(), lengths: pause_lengths() });
        Self { limits, header: lane(HEADERS_IN_FLIGHT), background: lane(BACKGROUND_IN_FLIGHT), pause }
    }

    /// Waits for capacity, then calls `attempt` until it succeeds, fails permanently or runs out of retries.
    pub(crate) async fn run<T, F>(&self, urgency: Urgency, attempt: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let is_background = matches!(urgency, Urgency::Background);
        let lane = if is_background { &self.background } else { &self.header };
        let within = self.limits.timeout;
        let busy = || {
            Error::Unavailable("too many requests are waiting; check the service's latency and quota".into())
        };
        let _admitted = lane.admitted.try_acquire().map_err(|_| busy())?;
        let _in_flight = timeout(within, lane.in_flight.acquire()).await.map_err(|_| busy())?;

        let mut retries = 0;
        let mut backoff = Backoff::new(FIRST_BACKOFF, MAX_BACKOFF);
        loop {
            let paused_until = self.pause.lock().await.until;
            if is_background && paused_until > Instant::now() {
                sleep_until(paused_until).await;
            }
            let result = timeout(within, attempt()).await.unwrap_or_else(|_| {
                Err(Error::Unavailable(format!(
                    "no reply within {within:?}; check the service and the network"
                )))
            });
            let error = match result {
                Ok(value) => {
                    if is_background {
                        self.pause.lock().await.lengths = pause_lengths();
                    }
                    return Ok(value);
                }
                Err(error) => error,
            };
            if matches!(error, Error::Throttled(_)) {
                self.pause.lock().await.begin(Instant::now());
            }
            if !error.is_transient() || retries == self.limits.max_retries {
                return Err(error);
            }
            debug!(%error, retries, "request to an external key failed: retrying");
            sleep(backoff.next_delay()).await;
            retries += 1;
        }
    }
}

impl Pause {
    /// Starts the next pause unless one is running, so a burst of throttled requests counts once.
    fn begin(&mut self, now: Instant) {
        if now >= self.until {
            self.until = now + self.lengths.next_delay();
        }
    }
}

/// The first pause is longer than a header's first backoff, so that the header gets the quota.
fn pause_lengths() -> Backoff {
    Backoff::new(2 * FIRST_BACKOFF, MAX_BACKOFF)
}
