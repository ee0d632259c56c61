//! Refuses transactions before their signatures are checked, if their client submits faster than the node accepts.
//!
//! Each client has its own backlog, so that one client's flood causes no refusals for the others (P11).

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// Default number of a client's transactions that may wait beyond `MAX_DELAY`.
const PATIENT_TXS: usize = 2_048;

/// Time for which a larger backlog may wait before it stops growing.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The submissions without a reply.
#[derive(Debug)]
pub(super) struct Backlog(Mutex<State>);

#[derive(Debug)]
struct State {
    /// Zero disables the limit.
    patient_txs: usize,
    /// The sequence number of the last submission.
    number: u64,
    /// Only clients with a submission have an entry.
    clients: HashMap<IpAddr, Share>,
}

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

impl Default for Backlog {
    fn default() -> Self {
        Self(Mutex::new(State { patient_txs: PATIENT_TXS, number: 0, clients: HashMap::new() }))
    }
}

impl Backlog {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(super) fn set_limit(&self, txs: usize) {
        self.state().patient_txs = txs;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state().clients.is_empty()
    }

    /// Stops counting the submissions that wait now.
    pub(super) fn excuse(&self) {
        self.state().clients.clear();
    }

    /// Adds a submission, unless the client's backlog is both large and old.
    pub(super) fn add(self: &Arc<Self>, client: IpAddr, txs: usize) -> Option<Waiting> {
        let state = &mut *self.state();
        let share = state.clients.entry(client).or_default();
        let is_late = share.arrivals.values().next().is_some_and(|oldest| oldest.elapsed() >= MAX_DELAY);
        if is_late && state.patient_txs > 0 && share.txs >= state.patient_txs {
            return None;
        }
        state.number += 1;
        share.arrivals.insert(state.number, Instant::now());
        share.txs += txs;
        Some(Waiting { backlog: Arc::clone(self), client, number: state.number, txs })
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let clients = &mut self.backlog.state().clients;
        let Some(share) = clients.get_mut(&self.client) else { return };
        if share.arrivals.remove(&self.number).is_some() {
            share.txs -= self.txs;
        }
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
        assert!(backlog.is_empty());
    }
}
