//! Log criteria and `eth_getLogs`.
//!
//! A response contains all matching logs of the requested range. A query that exceeds a limit fails, and the
//! error names a shorter range. The logs of a single block are exempt from the limits, because a client cannot
//! request less than one block.

use alloy_consensus::{Header, Sealed};
use alloy_eips::BlockNumberOrTag;
use alloy_primitives::{Address, B256, Bloom, U64};
use alloy_rpc_types_eth::{Filter, FilterBlockOption, Log};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Api;
use super::blooms::Candidates;
use super::cursor::{Budget, Cursor, Step, Stop, Unit};
use super::error::RpcError;
use super::history::chain_changed;

/// Length of a range from which the bloom index is cheaper than reading each header.
const MIN_INDEXED_BLOCKS: u64 = 16;

/// The criteria of a log query.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogQuery {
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

impl LogQuery {
    /// Returns the first and the last block of the query. A missing bound means `latest`.
    pub(super) fn bounds(&self) -> (BlockNumberOrTag, BlockNumberOrTag) {
        let (from, to) = self.filter.block_option.as_range();
        (from.copied().unwrap_or_default(), to.copied().unwrap_or_default())
    }

    /// Returns the number of addresses, followed by the number of alternatives at each topic position.
    pub(super) fn term_counts(&self) -> impl Iterator<Item = usize> {
        std::iter::once(self.filter.address.len()).chain(self.filter.topics.iter().map(|topic| topic.len()))
    }

    /// Returns `false` if the block certainly has no matching log.
    pub(super) fn may_match(&self, header: &Sealed<Header>) -> bool {
        header.logs_bloom != Bloom::ZERO
            && self.filter.get_block_hash().is_none_or(|hash| hash == header.hash())
            && self.filter.matches_bloom(header.logs_bloom)
    }

    pub(super) fn matches(&self, address: Address, topics: &[B256]) -> bool {
        topics.len() >= self.topics
            && self.filter.matches_address(address)
            && self.filter.matches_topics(topics)
    }

    /// Applies `term` to the addresses, and to the alternatives at each topic position. Wildcards are omitted.
    pub(super) fn conditions<T>(&self, term: impl Fn(&[u8]) -> T) -> Vec<Vec<T>> {
        let addresses: Vec<_> = self.filter.address.iter().map(|address| term(address.as_slice())).collect();
        let topics =
            self.filter.topics.iter().map(|set| set.iter().map(|topic| term(topic.as_slice())).collect());
        // Later topics tend to be the most selective.
        topics.rev().chain([addresses]).filter(|terms| !terms.is_empty()).collect()
    }
}

impl Api {
    /// Handles `eth_getLogs`.
    pub(super) fn find_logs(&self, query: &LogQuery) -> Result<Vec<Log>, RpcError> {
        let (from, to) = self.log_range(query)?;
        self.expect_kept(from, to)?;
        let config = &self.config;
        if to - from > config.log_blocks {
            let error = RpcError::params(format!("exceed maximum block range {}", config.log_blocks));
            return Err(with_range(error, from, from + config.log_blocks));
        }
        let deadline = Instant::now() + config.history.search_timeout;
        let budget = Budget { items: config.logs, bytes: config.answer_bytes, deadline };
        let mut index = (to - from >= MIN_INDEXED_BLOCKS).then(|| Candidates::new(self, query));
        let epoch = self.epoch();
        let step = self.read_logs(query, Cursor::at(from), to, budget, Unit::Block, index.as_mut());
        // Parent hashes do not reveal a rollback or a snapshot across skipped blocks.
        if index.is_some() {
            self.expect_kept(from, to)?;
            if self.epoch() != epoch {
                return Err(chain_changed());
            }
        }
        let Step { items, next, stop } = step?;
        let searched = next.block - 1;
        let (reason, last) = match stop {
            Stop::End => return Ok(items),
            Stop::Items => (format!("query returned more than {} results", config.logs), searched),
            Stop::Bytes => (format!("query returned more than {} bytes", config.answer_bytes), searched),
            // Suggest half of the searched range, because the next search may run more slowly.
            Stop::Deadline => ("the search takes too long".to_owned(), from.midpoint(searched)),
        };
        Err(with_range(RpcError::limit(reason), from, last))
    }

    /// Resolves the query's bounds to executed blocks.
    fn log_range(&self, query: &LogQuery) -> Result<(u64, u64), RpcError> {
        if let FilterBlockOption::AtBlockHash(hash) = query.filter.block_option {
            let number = self.find_hash(&hash)?.ok_or_else(|| RpcError::server("unknown block"))?;
            return Ok((number, number));
        }
        let ((from, to), head) = (query.bounds(), self.head());
        let (from, to) = (self.log_bound(from, head)?, self.log_bound(to, head)?);
        if from > to {
            return Err(invalid_range());
        }
        if to > head {
            return Err(RpcError::params("block range extends beyond current head block"));
        }
        Ok((from, to))
    }

    /// Resolves one bound. Both bounds must use the same `head`, because the chain can grow between them.
    pub(super) fn log_bound(&self, tag: BlockNumberOrTag, head: u64) -> Result<u64, RpcError> {
        Ok(match tag {
            BlockNumberOrTag::Latest | BlockNumberOrTag::Safe | BlockNumberOrTag::Pending => head,
            BlockNumberOrTag::Finalized => self.position()?.finalized.min(head),
            BlockNumberOrTag::Earliest => 0,
            BlockNumberOrTag::Number(number) => number,
        })
    }
}

/// Creates the error for a range that ends before it begins.
pub(super) fn invalid_range() -> RpcError {
    RpcError::params("invalid block range params")
}

/// Adds a range that is within the exceeded limit, both to the message and as data.
pub(super) fn with_range(error: RpcError, from: u64, to: u64) -> RpcError {
    let message = format!("{}. Try with this block range [{from:#x}, {to:#x}].", error.message);
    RpcError { message, data: Some(json!({ "from": U64::from(from), "to": U64::from(to) })), ..error }
}

#[cfg(test)]
mod tests {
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
