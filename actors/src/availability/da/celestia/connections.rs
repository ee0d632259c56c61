//! Replaces the connections to a DA node whose head has stopped (ADR 87).
//!
//! A TCP balancer sends new connections to a sound node, but leaves open ones with a node that has lost its peers.
//! A halted network looks the same, so the head of a new connection is accepted as it is.

use std::time::Duration;

use baton_messages::da::DaError;
use baton_messages::sync::Mutex;
use baton_messages::types::DaHeight;
use baton_ports::da::json::HeaderJson;
use baton_ports::dial::Dialler;
use baton_storage::Completion;
use reqwest::header::HeaderValue;
use reqwest::{Client, Url};
use tokio::time::Instant;
use tracing::debug;

use super::{Celestia, ConfigError, Purpose, http_client};
use crate::support::blocking::blocking;

/// Time without a higher head after which the connections count as stale: five blocks of Celestia or more.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// The pooled HTTP connections, and the progress of the DA node behind them.
pub(super) struct Pool {
    client: Mutex<Client>,
    authorization: Option<HeaderValue>,
    dialler: Dialler,
    progress: Mutex<Progress>,
}

impl Pool {
    pub(super) fn new(url: &Url, authorization: Option<HeaderValue>) -> Result<Self, ConfigError> {
        let dialler = Dialler::default();
        let client = Mutex::new(http_client(url, authorization.clone(), dialler.clone())?);
        Ok(Self { client, authorization, dialler, progress: Mutex::new(Progress::new(Instant::now())) })
    }

    pub(super) fn client(&self) -> Client {
        self.client.lock().clone()
    }

    fn is_stale_after(&self, head: Option<DaHeight>) -> bool {
        self.progress.lock().is_stale_after(head, Instant::now())
    }

    /// Starts a new pool, which begins with another address. Running requests finish on the old one.
    async fn renew(&self, url: Url) {
        self.dialler.rotate();
        let authorization = self.authorization.clone();
        let dialler = self.dialler.clone();
        // A new client reads the system's certificates.
        match blocking(Completion::Thread, move || http_client(&url, authorization, dialler)).await {
            Ok(client) => *self.client.lock() = client,
            Err(error) => debug!(%error, "cannot replace the connections to the DA node"),
        }
    }
}

/// The highest head on the current connections, and the time when it was first reported.
struct Progress {
    highest: Option<DaHeight>,
    since: Instant,
}

impl Progress {
    const fn new(now: Instant) -> Self {
        Self { highest: None, since: now }
    }

    /// Records a head, or `None` for a failure. Returns whether to replace the connections, and then starts anew.
    fn is_stale_after(&mut self, head: Option<DaHeight>, now: Instant) -> bool {
        if head > self.highest {
            *self = Self { highest: head, since: now };
            return false;
        }
        let is_stale = now.duration_since(self.since) >= STALE_AFTER;
        if is_stale {
            *self = Self::new(now);
        }
        is_stale
    }
}

impl Celestia {
    /// Reads the newest header. A stale one is discarded, and read again over a new connection.
    pub(super) async fn current_header(&self) -> Result<HeaderJson, DaError> {
        let mut reply = self.network_head().await;
        if self.pool.is_stale_after(reply.as_ref().ok().map(|header| header.head().height)) {
            debug!("the DA node reports no new block: reconnecting");
            if let Some(socket) = &self.socket {
                socket.retire().await;
            }
            self.pool.renew(self.url.clone()).await;
            // A failed request may have used up the caller's time.
            if reply.is_ok() {
                reply = self.network_head().await;
            }
        }
        let header = reply?;
        if let Some(signer) = &self.signer {
            signer.observe_head(header.head().height);
        }
        Ok(header)
    }

    async fn network_head(&self) -> Result<HeaderJson, DaError> {
        self.call("header.NetworkHead", &[(); 0], Purpose::Head).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_stale_without_a_higher_head() {
        let start = Instant::now();
        let mut progress = Progress::new(start);
        for (seconds, head, is_stale) in [
            (100, Some(5), false),
            (129, Some(5), false),
            (130, Some(5), true),
            // The next node may be lower.
            (131, Some(3), false),
            (200, Some(4), false),
            (210, Some(2), false),
            (220, Some(4), false),
            (230, None, true),
            (259, None, false),
            (260, None, true),
        ] {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(progress.is_stale_after(head.map(DaHeight), now), is_stale, "{seconds}");
        }
    }
}
