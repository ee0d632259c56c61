//! The events that a filter reports, and how they are read from either back end.
//!
//! A filter stores a position in the chain instead of events, so any member can continue it. A read returns as many
//! events as its limits allow, with the position after them. `front` holds the filters and their positions.

use std::sync::Arc;

use baton_messages::sync::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::capacity::{Capacity, Cost};
use super::cursor::{Budget, Cursor, REPLACED};
use super::error::RpcError;
use super::log_query::LogQuery;
use super::table::Answer;
use super::watch::{LogWatch, PendingWatch, TermBudget, check_criteria};
use super::{Config, Server};

/// The events that a filter selects. Members exchange it as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Criteria {
    /// The hashes of new blocks.
    Blocks,
    Logs(Box<LogQuery>),
    /// New pending transactions, in full or as hashes.
    Pending {
        full: bool,
    },
}

impl Criteria {
    /// Checks the criteria of a new filter. An external client may have laxer rules, so it has the last word.
    ///
    /// # Errors
    ///
    /// Returns an error if the back end refuses the criteria.
    pub(crate) async fn check(&self, server: &Server) -> Result<(), RpcError> {
        let Self::Logs(query) = self else { return Ok(()) };
        match (check_criteria(query), server) {
            (Err(_), Server::External(gateway)) => gateway.check_criteria(query).await,
            (checked, _) => checked,
        }
    }
}

/// [`Criteria`] with the resources that they hold on this node. Clones share them.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    Blocks,
    Logs(Arc<LogWatch>),
    Pending(Arc<Mutex<PendingWatch>>),
}

/// A list of events as JSON, and the position after them.
pub(crate) type Changes = (Box<RawValue>, Cursor);

impl Source {
    /// Charges `criteria` to `terms`.
    ///
    /// # Errors
    ///
    /// Returns an error if the budget has no room for them, or if they select from a private pool.
    pub(crate) fn new(criteria: Criteria, terms: &TermBudget, server: &Server) -> Result<Self, RpcError> {
        Ok(match criteria {
            Criteria::Blocks => Self::Blocks,
            Criteria::Logs(query) => Self::Logs(LogWatch::new(*query, terms)?),
            Criteria::Pending { full } => {
                let feed = server.listable_pool()?.subscribe();
                Self::Pending(Arc::new(Mutex::new(PendingWatch::new(feed, full))))
            }
        })
    }

    pub(crate) fn criteria(&self) -> Criteria {
        match self {
            Self::Blocks => Criteria::Blocks,
            Self::Logs(watch) => Criteria::Logs(Box::new(watch.query.clone())),
            Self::Pending(watch) => Criteria::Pending { full: lock(watch).is_full() },
        }
    }

    /// Returns the number of addresses and topics in the criteria.
    pub(crate) fn terms(&self) -> usize {
        match self {
            Self::Logs(watch) => watch.query.term_counts().sum(),
            Self::Blocks | Self::Pending(_) => 0,
        }
    }

    /// Returns whether a read can be repeated from its position. Pending transactions have no position.
    pub(crate) const fn is_repeatable(&self) -> bool {
        !matches!(self, Self::Pending(_))
    }

    /// Prepares a read from an earlier position. A source that cannot repeat its events reports a gap instead.
    pub(crate) fn rewind(&self) {
        if let Self::Pending(watch) = self {
            lock(watch).skip();
        }
    }

    /// Returns the position of a new filter. As in geth, blocks that have already been executed are not reported.
    ///
    /// # Errors
    ///
    /// Returns an error if the external client does not report its head.
    pub(crate) async fn start(&self, server: &Server) -> Result<Cursor, RpcError> {
        let next = match server {
            Server::Embedded(api) => api.cursor_after_head(),
            Server::External(gateway) => Cursor::at(gateway.head().await?.saturating_add(1)),
        };
        Ok(match self {
            Self::Logs(watch) => watch.start(next),
            Self::Blocks | Self::Pending(_) => next,
        })
    }

    /// Reads the events at a position.
    ///
    /// # Errors
    ///
    /// Returns an error if the events cannot be read. See [`ends_filter`].
    pub(crate) async fn read(&self, server: &Server, from: Cursor) -> Result<Changes, RpcError> {
        let limit = server.result_bytes();
        match (self.clone(), server) {
            (Self::Blocks, Server::External(gateway)) => gateway.read_hashes(from.block).await,
            (Self::Logs(watch), Server::External(gateway)) => gateway.read_logs(&watch, from.block).await,
            (Self::Blocks, Server::Embedded(api)) => {
                api.run(Cost::Scan, move |api| {
                    let step =
                        api.read_headers(from, api.head(), budget(&api.config), |header| header.hash())?;
                    Ok((encode(&api.capacity, &step.items, limit)?, step.next))
                })
                .await
            }
            (Self::Logs(watch), Server::Embedded(api)) => {
                api.run(Cost::Scan, move |api| {
                    let step = api.next_logs(&watch, from, budget(&api.config))?;
                    Ok((encode(&api.capacity, &step.items, limit)?, step.next))
                })
                .await
            }
            (Self::Pending(watch), _) => {
                server.listable_pool()?;
                let events = server.run(Cost::Scan, move |server| {
                    let convert = lock(&watch).take_lazily(budget(server.config()).bytes)?;
                    encode(server.capacity(), &convert(), limit).inspect_err(|_| lock(&watch).skip())
                });
                Ok((events.await?, from))
            }
        }
    }

    /// Handles `eth_getFilterLogs`, which returns all logs that match a log filter.
    ///
    /// # Errors
    ///
    /// Returns an error if this is not a log filter, or if the search fails.
    pub(crate) async fn all_logs(&self, server: &Server) -> Answer {
        let Self::Logs(watch) = self else { return Err(not_found()) };
        match server {
            Server::External(gateway) => gateway.all_logs(watch).await,
            Server::Embedded(api) => {
                let (watch, limit) = (Arc::clone(watch), server.result_bytes());
                api.run(Cost::Scan, move |api| encode(&api.capacity, &api.find_logs(&watch.query)?, limit))
                    .await
            }
        }
    }
}

fn lock(watch: &Mutex<PendingWatch>) -> MutexGuard<'_, PendingWatch> {
    watch.lock()
}

/// Returns the limits of a poll that begins now. They leave room for the other responses of a batch.
pub(crate) fn budget(config: &Config) -> Budget {
    let deadline = Instant::now() + config.history.search_timeout;
    Budget { items: config.logs, bytes: config.answer_bytes / 2, deadline }
}

/// Serialises a result of at most `limit` bytes, within the client's memory budget.
fn encode(capacity: &Capacity, value: &impl Serialize, limit: usize) -> Answer {
    let mut out = capacity.answer_buffer();
    out.push_json(value, limit)?;
    serde_json::from_slice(out.as_ref()).map_err(|error| RpcError::internal(&error))
}

/// Returns whether a read has failed because the next events are permanently unavailable. After any other error, the
/// next poll repeats the read.
pub(crate) const fn ends_filter(error: &RpcError) -> bool {
    matches!(error.code, RpcError::PRUNED | REPLACED)
}

pub(crate) fn not_found() -> RpcError {
    RpcError::server("filter not found")
}
