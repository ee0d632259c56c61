//! The budget of file descriptors that all clients of a node share (P11).
//!
//! Limit of open files -> [`Split`] -> [`ClientFiles`] -> a [`Share`] for each port and each forwarding target -> a
//! [`Permit`] for each connection. The node's own descriptors lie outside the budget, so clients cannot take them.

mod split;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baton_messages::sync::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tracing::warn;

pub use self::split::{HEALTH_CHECKS_PER_PORT, Split};

/// Minimum time between two warnings about refused clients.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

static OF_PROCESS: OnceLock<ClientFiles> = OnceLock::new();

crate::metrics! {
    /// Metrics of the clients' budget.
    pub struct Metrics {
        prefix "client_files" {
            budget: Gauge => "budget", "File descriptors that clients may use together";
            open: Gauge => "open", "File descriptors that clients use";
            refused: Counter => "refused", "Connections, web sockets and forwarded requests refused because too many were open";
        }
    }
}

/// The file descriptors that clients may use.
#[derive(Debug)]
pub struct ClientFiles {
    split: Split,
    /// The descriptors that are not set aside for a share.
    common: Arc<Semaphore>,
    metrics: Metrics,
    warned_at: Mutex<Option<Instant>>,
}

impl ClientFiles {
    /// Creates the budget for a limit of open files.
    #[must_use]
    pub fn new(limit: u64) -> Self {
        let (split, metrics) = (Split::of(limit), Metrics::default());
        metrics.budget.set(i64::try_from(split.clients).unwrap_or(i64::MAX));
        Self { split, common: Arc::new(Semaphore::new(split.clients)), metrics, warned_at: Mutex::default() }
    }

    /// Sets the budget of this process. Has no effect after the first call of this function or [`Self::of_process`].
    pub fn install(limit: u64) {
        OF_PROCESS.get_or_init(|| Self::new(limit));
    }

    /// Returns the budget of this process, which is practically unlimited unless one was installed.
    #[must_use]
    pub fn of_process() -> &'static Self {
        OF_PROCESS.get_or_init(|| Self::new(u64::MAX))
    }

    /// Returns the sizes of the budget and its parts.
    #[must_use]
    pub const fn split(&self) -> Split {
        self.split
    }

    /// Returns the metrics, for registration.
    #[must_use]
    pub const fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Creates the share of a port.
    #[must_use]
    pub fn for_port(&self) -> Share {
        self.share(self.split.guaranteed, 0)
    }

    /// Creates the share of a forwarding target, whose client may keep [`Split::per_upstream`] idle connections.
    #[must_use]
    pub fn for_upstream(&self) -> Share {
        self.share(self.split.per_upstream, self.split.per_upstream)
    }

    fn share(&self, guaranteed: usize, idle: usize) -> Share {
        let count = (guaranteed + idle).min(self.common.available_permits());
        let set_aside = self.common.clone().try_acquire_many_owned(u32::try_from(count).unwrap_or(u32::MAX));
        Share {
            own: Arc::new(Semaphore::new(guaranteed)),
            common: self.common.clone(),
            open: self.metrics.open.clone(),
            _set_aside: set_aside.ok(),
        }
    }

    /// Counts a refused client of `service`, and warns at most once a minute.
    pub fn record_refusal(&self, service: &str) {
        self.metrics.refused.inc();
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) {
            return;
        }
        *warned_at = Some(Instant::now());
        drop(warned_at);
        warn!(
            service,
            open = self.metrics.open.get(),
            budget = self.split.clients,
            refused = self.metrics.refused.get(),
            "too many connections: refusing clients; `baton doctor` checks the limit of open files"
        );
    }
}

/// One user's access to the budget: descriptors of its own first, then the common ones.
#[derive(Debug)]
pub struct Share {
    own: Arc<Semaphore>,
    common: Arc<Semaphore>,
    open: Gauge,
    _set_aside: Option<OwnedSemaphorePermit>,
}

impl Share {
    /// Takes a descriptor, if one is free.
    #[must_use]
    pub fn try_take(&self) -> Option<Permit> {
        let taken = self.own.clone().try_acquire_owned().or_else(|_| self.common.clone().try_acquire_owned());
        taken.ok().map(|taken| self.permit(taken))
    }

    /// Takes a descriptor. If none is free, waits up to `timeout` for one of the share's own.
    pub async fn take(&self, timeout: Duration) -> Option<Permit> {
        if let Some(permit) = self.try_take() {
            return Some(permit);
        }
        let taken = tokio::time::timeout(timeout, self.own.clone().acquire_owned()).await.ok()?;
        taken.ok().map(|taken| self.permit(taken))
    }

    fn permit(&self, taken: OwnedSemaphorePermit) -> Permit {
        self.open.inc();
        Permit { open: self.open.clone(), _taken: taken }
    }
}

/// The right to one file descriptor, released on drop.
#[derive(Debug)]
pub struct Permit {
    open: Gauge,
    _taken: OwnedSemaphorePermit,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.open.dec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(share: &Share) -> Vec<Permit> {
        std::iter::from_fn(|| share.try_take()).collect()
    }

    #[test]
    fn a_flood_leaves_other_shares_their_guarantee() {
        let files = ClientFiles::new(1_024);
        let shares = [files.for_port(), files.for_port(), files.for_upstream()];
        let held = shares.each_ref().map(fill);
        // The remaining two of the 144 descriptors are for idle connections.
        assert_eq!(held.each_ref().map(Vec::len), [132, 8, 2]);
        assert_eq!(files.metrics.open.get(), 142);
        drop(held);
        assert_eq!(files.metrics.open.get(), 0);
        assert_eq!(fill(&shares[1]).len(), 132);
    }

    #[tokio::test(start_paused = true)]
    async fn a_forwarded_request_waits_for_a_descriptor() {
        let (share, timeout) = (ClientFiles::new(0).for_upstream(), Duration::from_secs(1));
        let held = fill(&share);
        assert!(share.take(timeout).await.is_none());
        let (permit, ()) = futures::join!(share.take(timeout), async { drop(held) });
        assert!(permit.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn all_refusals_count_but_few_warn() {
        let files = ClientFiles::new(0);
        let start = Instant::now();
        for expected in [start, start, start + WARNING_INTERVAL] {
            files.record_refusal("test");
            assert_eq!(*files.warned_at.lock(), Some(expected));
            tokio::time::advance(WARNING_INTERVAL / 2).await;
        }
        assert_eq!(files.metrics.refused.get(), 3);
    }
}
