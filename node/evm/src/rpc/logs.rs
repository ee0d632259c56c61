//! Log queries, and filters that clients poll for changes.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use alloy_eips::BlockNumberOrTag;
use alloy_primitives::{B256, U256};
use alloy_rpc_types_eth::{Filter, FilterBlockOption, FilterChanges, Log, Transaction};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::broadcast;
use tokio::time::{Duration, Instant};

use super::Api;
use super::error::RpcError;
use crate::execution;
use crate::tx::Sent;

/// Time after which a filter that is not polled expires. Matches geth.
const FILTER_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Maximum number of installed filters.
const MAX_FILTERS: usize = 10_000;

/// Time limit of a log search.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The criteria of a log query.
#[derive(Clone, Debug, Default)]
pub(super) struct LogQuery {
    filter: Filter,
    /// Minimum number of topics that a log must have to match. It equals the length of the query's topic
    /// list, including trailing `null` entries. A `null` matches any topic, but not a missing one.
    topics: usize,
}

impl<'de> Deserialize<'de> for LogQuery {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut fields = serde_json::Map::deserialize(deserializer)?;
        // Ignore unknown fields, as geth does.
        fields.retain(|name, _| {
            ["fromBlock", "toBlock", "blockHash", "address", "topics"].contains(&name.as_str())
        });
        let topics = fields.get("topics").and_then(Value::as_array).map_or(0, Vec::len);
        let filter = serde_json::from_value(Value::Object(fields)).map_err(serde::de::Error::custom)?;
        Ok(Self { filter, topics })
    }
}

/// The installed filters, by id.
#[derive(Debug, Default)]
pub(super) struct Filters(Mutex<HashMap<U256, InstalledFilter>>);

#[derive(Debug)]
struct InstalledFilter {
    kind: FilterKind,
    last_poll: Instant,
}

#[derive(Debug)]
enum FilterKind {
    /// New blocks. Holds the number of the last reported block.
    Blocks(u64),
    /// New matching logs. Holds the number of the last searched block.
    Logs(Box<LogQuery>, u64),
    /// New pending transactions. The flag selects full transactions instead of hashes.
    Pending(broadcast::Receiver<std::sync::Arc<Sent>>, bool),
}

impl Api {
    /// Handles `eth_getLogs`.
    pub(super) fn find_logs(&self, query: &LogQuery) -> Result<Vec<Log>, RpcError> {
        let (from, to) = match query.filter.block_option {
            FilterBlockOption::AtBlockHash(hash) => {
                let number = self.number_by_hash(&hash)?.ok_or_else(|| RpcError::server("unknown block"))?;
                (number, number)
            }
            FilterBlockOption::Range { from_block, to_block } => {
                let number = |tag: Option<BlockNumberOrTag>| self.number_of(tag.unwrap_or_default());
                (number(from_block)?, number(to_block)?)
            }
        };
        if from > to {
            return Err(RpcError::params("invalid block range params"));
        }
        let to = to.min(self.head());
        if to.saturating_sub(from) > self.config.log_blocks {
            return Err(RpcError::params(format!("exceed maximum block range {}", self.config.log_blocks)));
        }
        self.logs_between(query, from, to)
    }

    /// Returns the matching logs of the blocks `from..=to`.
    pub(super) fn logs_between(&self, query: &LogQuery, from: u64, to: u64) -> Result<Vec<Log>, RpcError> {
        self.expect_kept(from, to)?;
        let (mut found, since) = (Vec::new(), Instant::now());
        let matches = |log: &Log| log.topics().len() >= query.topics && query.filter.matches(&log.inner);
        for number in from..=to {
            let Some(block) = execution::block_record(self.backend.as_ref(), number)? else { continue };
            if since.elapsed() > SEARCH_TIMEOUT {
                return Err(RpcError::limit("the search takes too long, try with a smaller block range"));
            }
            if !query.filter.matches_bloom(block.header.logs_bloom) {
                continue;
            }
            found.extend(self.logs(&block)?.into_iter().filter(matches));
            if found.len() > self.config.logs {
                return Err(RpcError::limit(format!(
                    "query returned more than {} results, try with a smaller block range",
                    self.config.logs
                )));
            }
        }
        Ok(found)
    }

    fn install_filter(&self, kind: FilterKind) -> Result<U256, RpcError> {
        let mut filters = self.filters.0.lock().unwrap_or_else(PoisonError::into_inner);
        filters.retain(|_, installed| installed.last_poll.elapsed() < FILTER_TIMEOUT);
        if filters.len() >= MAX_FILTERS {
            return Err(RpcError::limit("too many filters"));
        }
        let id = loop {
            // Ids are random, so that clients cannot guess each other's filters.
            let id = U256::from_be_slice(uuid::Uuid::new_v4().as_bytes());
            if !filters.contains_key(&id) {
                break id;
            }
        };
        filters.insert(id, InstalledFilter { kind, last_poll: Instant::now() });
        Ok(id)
    }

    pub(super) fn new_log_filter(&self, query: LogQuery) -> Result<U256, RpcError> {
        self.install_filter(FilterKind::Logs(Box::new(query), self.head()))
    }

    pub(super) fn new_block_filter(&self) -> Result<U256, RpcError> {
        self.install_filter(FilterKind::Blocks(self.head()))
    }

    pub(super) fn new_pending_filter(&self, full: bool) -> Result<U256, RpcError> {
        self.install_filter(FilterKind::Pending(self.shared.pool.subscribe(), full))
    }

    pub(super) fn uninstall_filter(&self, id: U256) -> bool {
        self.filters.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&id).is_some()
    }

    /// Returns the changes since the filter was last polled.
    pub(super) fn filter_changes(&self, id: U256) -> Result<FilterChanges, RpcError> {
        // Release the lock before the search, which can be slow and would block all other filters.
        let (filter, from) = {
            let mut filters = self.filters.0.lock().unwrap_or_else(PoisonError::into_inner);
            let installed = filters.get_mut(&id).ok_or_else(|| RpcError::server("filter not found"))?;
            installed.last_poll = Instant::now();
            let head = self.head();
            match &mut installed.kind {
                FilterKind::Logs(filter, seen) => (Some(filter.clone()), std::mem::replace(seen, head)..head),
                FilterKind::Blocks(seen) => (None, std::mem::replace(seen, head)..head),
                FilterKind::Pending(feed, full) => return Ok(new_pending(feed, *full)),
            }
        };
        let (first, last) = (from.start + 1, from.end);
        match filter {
            Some(filter) => Ok(FilterChanges::Logs(self.logs_between(&filter, first, last)?)),
            None => {
                let mut hashes: Vec<B256> = Vec::new();
                for number in first..=last {
                    let block = execution::block_record(self.backend.as_ref(), number)?;
                    hashes.extend(block.map(|block| block.hash));
                }
                Ok(FilterChanges::Hashes(hashes))
            }
        }
    }

    /// Returns all logs that match an installed log filter.
    pub(super) fn filter_logs(&self, id: U256) -> Result<Vec<Log>, RpcError> {
        let filter = {
            let mut filters = self.filters.0.lock().unwrap_or_else(PoisonError::into_inner);
            match filters.get_mut(&id) {
                Some(InstalledFilter { kind: FilterKind::Logs(filter, _), last_poll }) => {
                    *last_poll = Instant::now();
                    filter.clone()
                }
                _ => return Err(RpcError::server("filter not found")),
            }
        };
        self.find_logs(&filter)
    }
}

fn new_pending(feed: &mut broadcast::Receiver<std::sync::Arc<Sent>>, full: bool) -> FilterChanges {
    let mut new = Vec::new();
    loop {
        match feed.try_recv() {
            Ok(tx) => new.push(tx),
            // A client that polls too rarely misses some transactions.
            Err(broadcast::error::TryRecvError::Lagged(_)) => {}
            Err(broadcast::error::TryRecvError::Empty | broadcast::error::TryRecvError::Closed) => break,
        }
    }
    match full {
        false => FilterChanges::Hashes(new.iter().map(|tx| *tx.tx_hash()).collect()),
        true => {
            let txs = new.iter().map(|tx| super::blocks::pending((**tx).clone()));
            FilterChanges::Transactions(txs.collect::<Vec<Transaction>>())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn trailing_null_topics_count_and_unknown_fields_are_ignored() {
        let query = |value| serde_json::from_value::<LogQuery>(value).map(|query| query.topics);
        assert_eq!(query(json!({})).unwrap(), 0);
        assert_eq!(query(json!({ "topics": [null, null], "limit": 1 })).unwrap(), 2);
        assert!(query(json!({ "topics": "x" })).is_err());
        assert!(query(json!([])).is_err());
    }
}
