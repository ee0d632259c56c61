//! Filters that clients poll for changes.
//!
//! A filter stores a position in the chain instead of events. A poll returns as many events as its limits
//! allow, and advances the position only past those. The remaining events come with later polls.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, PoisonError};

use alloy_primitives::U256;
use alloy_rpc_types_eth::Log;
use baton_messages::sync::{Mutex, MutexGuard};
use serde::{Serialize, Serializer};
use tokio::time::{Duration, Instant};

use super::cursor::{Budget, Cursor, REPLACED};
use super::error::RpcError;
use super::history::PRUNED;
use super::log_query::LogQuery;
use super::shapes::FilterChanges;
use super::watch::{LogWatch, PendingWatch, TermBudget};
use super::{Api, Config};

/// Time after which a filter that is not polled expires. Matches geth.
pub(super) const FILTER_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Maximum number of installed filters.
const MAX_FILTERS: usize = 10_000;

/// The installed filters.
#[derive(Debug, Default)]
pub(super) struct Filters {
    by_id: Mutex<HashMap<U256, InstalledFilter>>,
    pub(super) terms: TermBudget,
}

#[derive(Debug)]
struct InstalledFilter {
    /// The client whose limit the filter counts against. Any client that knows the id may poll.
    client: IpAddr,
    kind: FilterKind,
    last_poll: Instant,
}

#[derive(Clone, Debug)]
enum FilterKind {
    /// New logs that match `logs`, or the hashes of new blocks if it is `None`.
    Chain {
        logs: Option<Arc<LogWatch>>,
        next: Cursor,
    },
    Pending(Arc<Mutex<PendingWatch>>),
}

/// The result of a poll.
///
/// The server refuses a response that exceeds its memory budget by failing the serialisation. The poll is then
/// undone, so that the client does not lose the events.
#[derive(Debug)]
pub(super) struct Polled {
    pub(super) changes: FilterChanges,
    undo: Undo,
}

#[derive(Debug)]
enum Undo {
    Chain { filters: Arc<Filters>, id: U256, from: Cursor, to: Cursor },
    Pending(Arc<Mutex<PendingWatch>>),
}

impl Polled {
    fn undo(&self) {
        let count = match &self.changes {
            FilterChanges::Empty => 0,
            FilterChanges::Logs(logs) => logs.len(),
            FilterChanges::Hashes(hashes) => hashes.len(),
            FilterChanges::Transactions(txs) => txs.len(),
        };
        match &self.undo {
            _ if count == 0 => {}
            Undo::Chain { filters, id, from, to } => {
                // If another poll has returned later events, only an error can reveal the gap.
                if !filters.move_cursor(*id, *to, *from) {
                    filters.lock().remove(id);
                }
            }
            Undo::Pending(watch) => watch.lock().unwrap_or_else(PoisonError::into_inner).mark_missed(count),
        }
    }
}

impl Serialize for Polled {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.changes.serialize(serializer).inspect_err(|_| self.undo())
    }
}

impl Filters {
    fn lock(&self) -> MutexGuard<'_, HashMap<U256, InstalledFilter>> {
        self.by_id.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the filters that were not polled in time.
    pub(super) fn expire(&self) {
        let now = Instant::now();
        self.lock().retain(|_, installed| now.duration_since(installed.last_poll) < FILTER_TIMEOUT);
    }

    /// Returns a copy of a filter, so that a slow search does not hold the lock, and restarts its timeout.
    fn touch(&self, id: U256) -> Result<FilterKind, RpcError> {
        let mut filters = self.lock();
        let installed = filters.get_mut(&id).ok_or_else(not_found)?;
        installed.last_poll = Instant::now();
        Ok(installed.kind.clone())
    }

    /// Moves a filter's position. Returns `false` if a concurrent poll has moved it first.
    fn move_cursor(&self, id: U256, from: Cursor, to: Cursor) -> bool {
        match self.lock().get_mut(&id).map(|installed| &mut installed.kind) {
            Some(FilterKind::Chain { next, .. }) if *next == from => {
                *next = to;
                true
            }
            _ => false,
        }
    }
}

impl Api {
    fn install_filter(&self, client: IpAddr, kind: FilterKind) -> Result<U256, RpcError> {
        let mut filters = self.filters.lock();
        check_count(&self.config, client, filters.values().map(|installed| installed.client))?;
        let id = loop {
            // Ids are random, so that clients cannot guess each other's filters.
            let id = U256::from_be_slice(uuid::Uuid::new_v4().as_bytes());
            if !filters.contains_key(&id) {
                break id;
            }
        };
        filters.insert(id, InstalledFilter { client, kind, last_poll: Instant::now() });
        Ok(id)
    }

    /// Handles `eth_newFilter`.
    pub(super) fn new_log_filter(&self, client: IpAddr, query: LogQuery) -> Result<U256, RpcError> {
        self.filters.expire();
        let (watch, next) = self.watch_logs(query)?;
        self.install_filter(client, FilterKind::Chain { logs: Some(watch), next })
    }

    /// Handles `eth_newBlockFilter`.
    pub(super) fn new_block_filter(&self, client: IpAddr) -> Result<U256, RpcError> {
        self.filters.expire();
        self.install_filter(client, FilterKind::Chain { logs: None, next: self.cursor_after_head() })
    }

    /// Handles `eth_newPendingTransactionFilter`.
    pub(super) fn new_pending_filter(&self, client: IpAddr, full: bool) -> Result<U256, RpcError> {
        self.filters.expire();
        let watch = PendingWatch::new(self.shared.pool.subscribe(), full);
        self.install_filter(client, FilterKind::Pending(Arc::new(Mutex::new(watch))))
    }

    /// Handles `eth_uninstallFilter`.
    pub(super) fn uninstall_filter(&self, id: U256) -> bool {
        self.filters.lock().remove(&id).is_some()
    }

    /// Handles `eth_getFilterChanges`. A filter whose next events are permanently unavailable fails once, and
    /// is then uninstalled. After any other error, the next poll repeats the read.
    pub(super) fn filter_changes(&self, id: U256) -> Result<Polled, RpcError> {
        // Leave room for the other responses of a batch.
        let bytes = self.config.answer_bytes / 2;
        let deadline = Instant::now() + self.config.history.search_timeout;
        let budget = Budget { items: self.config.logs, bytes, deadline };
        loop {
            let (logs, from) = match self.filters.touch(id)? {
                FilterKind::Chain { logs, next } => (logs, next),
                FilterKind::Pending(watch) => {
                    let changes = watch.lock().unwrap_or_else(PoisonError::into_inner).take(bytes)?;
                    return Ok(Polled { changes, undo: Undo::Pending(watch) });
                }
            };
            let read = match logs {
                Some(watch) => self
                    .next_logs(&watch, from, budget)
                    .map(|step| (FilterChanges::Logs(step.items), step.next)),
                None => self
                    .read_headers(from, self.head(), budget, |header| header.hash())
                    .map(|step| (FilterChanges::Hashes(step.items), step.next)),
            };
            match read {
                Ok((changes, to)) if self.filters.move_cursor(id, from, to) => {
                    let undo = Undo::Chain { filters: Arc::clone(&self.filters), id, from, to };
                    return Ok(Polled { changes, undo });
                }
                // A concurrent poll has returned these events. Continue after them.
                Ok(_) => {}
                Err(error) => {
                    if [PRUNED, REPLACED].contains(&error.code) {
                        self.uninstall_filter(id);
                    }
                    return Err(error);
                }
            }
        }
    }

    /// Handles `eth_getFilterLogs`, which returns all logs that match an installed log filter.
    pub(super) fn filter_logs(&self, id: U256) -> Result<Vec<Log>, RpcError> {
        match self.filters.touch(id)? {
            FilterKind::Chain { logs: Some(watch), .. } => self.find_logs(&watch.query),
            FilterKind::Chain { logs: None, .. } | FilterKind::Pending(_) => Err(not_found()),
        }
    }
}

/// Checks that `client` may install another filter. `installed` yields the client of each existing filter.
pub(super) fn check_count(
    config: &Config,
    client: IpAddr,
    installed: impl ExactSizeIterator<Item = IpAddr>,
) -> Result<(), RpcError> {
    if installed.len() >= MAX_FILTERS {
        return Err(RpcError::limit("too many filters"));
    }
    let limit = config.history.filters_per_client;
    if limit > 0 && installed.filter(|other| *other == client).count() >= limit {
        return Err(RpcError::limit(format!("too many filters: at most {limit} per client")));
    }
    Ok(())
}

pub(super) fn not_found() -> RpcError {
    RpcError::server("filter not found")
}
