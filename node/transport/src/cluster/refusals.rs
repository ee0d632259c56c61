//! Reports refused handshakes. Every refusal is counted, but repeats are logged and audited at most once a
//! minute.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::sync::Mutex;
use tokio::time::Instant;
use tracing::{debug, warn};
use uuid::Uuid;

use crate::cluster::hello::{Cause, Refusal};
use crate::cluster::metrics::{By, Metrics};

/// Minimum interval between two reports of the same refusal for the same peer.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of distinct refusals that the rate limiter tracks. Any further refusals are rate-limited
/// together, as if they were identical.
const MAX_KEYS: usize = 256;

/// A refused handshake that is relevant to an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The side that refused.
    pub by: By,
    /// The category of the refusal. Never [`Cause::Closed`].
    pub cause: Cause,
    /// A human-readable explanation.
    pub reason: String,
    /// The peer's address.
    pub address: String,
    /// The peer's name, if known.
    pub name: Option<String>,
    /// The peer's storage UUID, if known.
    pub storage: Option<Uuid>,
    /// Number of identical refusals suppressed since the last report.
    pub repeated: u64,
}

/// A callback that adds a refusal to the audit log. It runs at most once a minute for each distinct refusal.
pub type Audit = Arc<dyn Fn(Refused) + Send + Sync>;

/// Counts, logs and audits refusals.
pub(super) struct Refusals {
    limiter: Mutex<ReportLimiter>,
    audit: Option<Audit>,
    metrics: Metrics,
}

baton_ports::debug_with!(Refusals {});

/// The known details of the peer in a refused handshake.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerInfo {
    pub(super) address: String,
    pub(super) name: Option<String>,
    pub(super) storage: Option<Uuid>,
}

impl Refusals {
    pub(super) fn new(audit: Option<Audit>, metrics: Metrics) -> Self {
        Self { limiter: Mutex::default(), audit, metrics }
    }

    /// Counts a refusal. Also logs and audits it if it is relevant to an operator and not a recent repeat.
    pub(super) fn note(&self, by: By, refusal: &Refusal, peer_info: PeerInfo) {
        let cause = refusal.cause;
        self.metrics.refused(by, cause);
        let (name, storage) = (peer_info.name.as_deref().unwrap_or("unknown"), peer_info.storage);
        if !cause.is_reportable() {
            debug!(by = by.name(), cause = cause.name(), reason = %refusal.reason, address = %peer_info.address, name,
                "cluster handshake failed");
            return;
        }
        // Refusals with the same key count as repeats. The key omits the port, which changes with every
        // connection. For a peer whose name is unknown, the key also omits the host. This prevents unnamed
        // peers on many addresses from flooding the audit log and pushing older events out of it.
        let host = peer_info.address.rsplit_once(':').map_or(&*peer_info.address, |(host, _)| host);
        let key = match &peer_info.name {
            Some(name) => format!("{} {} {host} {name}", by.name(), cause.name()),
            None => format!("{} {}", by.name(), cause.name()),
        };
        let noted = self.limiter.lock().note(Instant::now(), key);
        let Some(repeated) = noted else {
            debug!(by = by.name(), cause = cause.name(), reason = %refusal.reason, address = %peer_info.address, name,
                "cluster handshake refused again");
            return;
        };
        warn!(by = by.name(), cause = cause.name(), reason = %refusal.reason, address = %peer_info.address, name,
            storage = storage.map(tracing::field::display), repeated, "cluster handshake refused");
        // Do not audit `Cause::Full`. Any client can trigger it by opening many connections, and could thus
        // fill the audit log.
        if let Some(audit) = self.audit.as_ref().filter(|_| cause != Cause::Full) {
            audit(Refused {
                by,
                cause,
                reason: refusal.reason.clone(),
                address: peer_info.address,
                name: peer_info.name,
                storage,
                repeated,
            });
        }
    }
}

/// A rate limiter that holds, for each key, the time of the last report and the number of repeats since.
#[derive(Debug, Default)]
struct ReportLimiter(BTreeMap<String, (Instant, u64)>);

impl ReportLimiter {
    /// Records an occurrence. If a report is due, returns the number of repeats suppressed since the last
    /// report.
    fn note(&mut self, now: Instant, key: String) -> Option<u64> {
        if self.0.len() >= MAX_KEYS {
            self.0.retain(|_, (at, _)| now.saturating_duration_since(*at) < REPORT_INTERVAL);
        }
        let key = if self.0.len() >= MAX_KEYS && !self.0.contains_key(&key) { String::new() } else { key };
        match self.0.get_mut(&key) {
            Some((at, suppressed)) if now.saturating_duration_since(*at) < REPORT_INTERVAL => {
                *suppressed += 1;
                None
            }
            Some(entry) => {
                let suppressed = entry.1;
                *entry = (now, 0);
                Some(suppressed)
            }
            None => {
                self.0.insert(key, (now, 0));
                Some(0)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_repeated_refusal_is_reported_once_a_minute_with_a_count() {
        let mut limiter = ReportLimiter::default();
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(limiter.note(start, "a".to_owned()), Some(0));
        assert_eq!(limiter.note(start, "b".to_owned()), Some(0), "another one is told at once");
        assert_eq!(limiter.note(after(1), "a".to_owned()), None);
        assert_eq!(limiter.note(after(59), "a".to_owned()), None);
        assert_eq!(limiter.note(after(60), "a".to_owned()), Some(2));
        assert_eq!(limiter.note(after(61), "a".to_owned()), None);
    }

    #[tokio::test(start_paused = true)]
    async fn unnamed_strangers_get_one_audit_line_per_minute() {
        let lines: Arc<Mutex<Vec<Refused>>> = Arc::default();
        let record = lines.clone();
        let audit: Audit = Arc::new(move |refused| record.lock().push(refused));
        let refusals = Refusals::new(Some(audit), Metrics::default());
        let refusal = Refusal::new(Cause::Certificate, "its certificate is not accepted");
        let note = |address: String, name: Option<&str>| {
            let peer_info = PeerInfo { address, name: name.map(str::to_owned), storage: None };
            refusals.note(By::Us, &refusal, peer_info);
        };
        for host in 0..=255 {
            note(format!("10.0.0.{host}:7"), None);
        }
        assert_eq!(lines.lock().len(), 1);
        note("10.0.0.1:7".to_owned(), Some("n1"));
        note("10.0.0.2:7".to_owned(), Some("n2"));
        assert_eq!(lines.lock().len(), 3, "members are told apart");
    }

    #[tokio::test(start_paused = true)]
    async fn the_report_limiter_tracks_a_bounded_number_of_keys() {
        let mut limiter = ReportLimiter::default();
        let now = Instant::now();
        let reported = (0..10_000).filter(|number| limiter.note(now, number.to_string()).is_some()).count();
        assert_eq!(reported, MAX_KEYS + 1);
        assert!(limiter.0.len() <= MAX_KEYS + 1);
        limiter.note(now + REPORT_INTERVAL, "later".to_owned());
        assert_eq!(limiter.0.len(), 1);
    }
}
