//! Replaces most probes of an idle key by Vault's health check, which is not written to its audit log.
//!
//! An outage shows as quickly as with probes. A revoked token or key shows at the next signature.

use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use super::server::Server;

/// Time after a signature during which health checks can stand in for another.
const SIGNATURE_VALIDITY: Duration = Duration::from_secs(15);
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
struct Times {
    signed: Instant,
    confirmed: Instant,
}

/// The evidence that the key still signs. Any failure withdraws it.
#[derive(Default)]
pub(super) struct Confirmation(Mutex<Option<Times>>);

/// A signing request. It has failed if it is dropped, as at a timeout.
pub(super) struct Attempt<'a> {
    confirmation: &'a Confirmation,
    began: Instant,
    is_signed: bool,
}

impl Confirmation {
    pub(super) fn begin(&self) -> Attempt<'_> {
        Attempt { confirmation: self, began: Instant::now(), is_signed: false }
    }

    pub(super) fn withdraw(&self) {
        *self.times() = None;
    }

    pub(super) fn last(&self) -> Option<Instant> {
        self.times().filter(|times| times.signed.elapsed() < SIGNATURE_VALIDITY).map(|times| times.confirmed)
    }

    pub(super) async fn maintain(&self, server: &Server) {
        loop {
            let age = self.last().map_or(Duration::ZERO, |at| at.elapsed());
            if age < HEALTH_INTERVAL {
                sleep(HEALTH_INTERVAL - age).await;
                continue;
            }
            let confirmed = Instant::now();
            let is_healthy = timeout(HEALTH_INTERVAL, server.is_healthy()).await.unwrap_or(false);
            let mut times = self.times();
            *times = times.filter(|_| is_healthy).map(|times| Times { confirmed, ..times });
        }
    }

    fn times(&self) -> MutexGuard<'_, Option<Times>> {
        self.0.lock()
    }
}

impl Attempt<'_> {
    pub(super) fn succeed(mut self) {
        self.is_signed = true;
        drop(self);
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        *self.confirmation.times() =
            self.is_signed.then_some(Times { signed: self.began, confirmed: self.began });
    }
}
