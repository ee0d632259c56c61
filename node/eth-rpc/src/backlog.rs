//! Refuses transactions before their signatures are checked, if their client submits faster than the node accepts.
//!
//! Each client has its own backlog, so that one client's flood causes no refusals for the others (P11).

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Number of a client's transactions that may wait however long that takes, such as during an election.
const PATIENT_TXS: usize = 2_048;

/// Time for which a larger backlog may wait before it stops growing.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The submissions without a reply. Only clients with such a submission have an entry.
#[derive(Debug, Default)]
pub(super) struct Backlog(Mutex<HashMap<IpAddr, Share>>);

#[derive(Debug, Default)]
struct Share {
    txs: usize,
    /// The times of arrival, by sequence number.
    arrivals: BTreeMap<u64, Instant>,
}

/// A submission in the backlog, removed on drop.
#[derive(Debug)]
pub(super) struct Waiting {
    backlog: Arc<Backlog>,
    client: IpAddr,
    number: u64,
    txs: usize,
}

impl Backlog {
    /// Adds a submission, unless the client's backlog is both large and old.
    pub(super) fn add(self: &Arc<Self>, client: IpAddr, txs: usize) -> Option<Waiting> {
        let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let share = clients.entry(client).or_default();
        let is_late = share.arrivals.values().next().is_some_and(|oldest| oldest.elapsed() >= MAX_DELAY);
        if is_late && share.txs >= PATIENT_TXS {
            return None;
        }
        let number = share.arrivals.last_key_value().map_or(0, |(last, _)| last + 1);
        share.arrivals.insert(number, Instant::now());
        share.txs += txs;
        Some(Waiting { backlog: Arc::clone(self), client, number, txs })
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let mut clients = self.backlog.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(share) = clients.get_mut(&self.client) else { return };
        share.arrivals.remove(&self.number);
        share.txs -= self.txs;
        if share.arrivals.is_empty() {
            clients.remove(&self.client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_large_and_old_backlog_is_closed() {
        let backlog = Arc::<Backlog>::default();
        let add = |client: u8, txs| backlog.add([192, 0, 2, client].into(), txs);
        let (flood, few) = (add(1, PATIENT_TXS), add(2, PATIENT_TXS - 1));
        assert!(add(1, 10 * PATIENT_TXS).is_some(), "a burst is accepted");
        tokio::time::advance(MAX_DELAY).await;
        assert!(add(1, 1).is_none());
        assert!(add(2, 1).is_some() && add(3, 1).is_some());
        drop((flood, few));
        assert!(add(1, 1).is_some());
        assert!(backlog.0.lock().unwrap().is_empty());
    }
}
