//! Handles `eth_getLogs`.
//!
//! A response contains all matching logs of the requested range. A query that exceeds a limit fails, and the
//! error names a shorter range. The logs of a single block are exempt from the limits, because a client cannot
//! request less than one block.

use alloy_eips::BlockNumberOrTag;
use alloy_primitives::U64;
use alloy_rpc_types_eth::{FilterBlockOption, Log};
use serde_json::json;
use tokio::time::Instant;

use super::Api;
use super::blooms::Candidates;
use super::cursor::{Budget, Cursor, Step, Stop, Unit};
use super::error::RpcError;
use super::history::chain_changed;
use super::log_query::LogQuery;

/// Length of a range from which the bloom index is cheaper than reading each header.
const MIN_INDEXED_BLOCKS: u64 = 16;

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
        let mut first = from;
        if index.is_some() {
            // Pruning moves `earliest` during a long search, which must not fail for that reason.
            if query.bounds().0.is_earliest() {
                first = self.log_bound(BlockNumberOrTag::Earliest, to)?.clamp(from, to);
            }
            self.expect_kept(first, to)?;
            if self.epoch() != epoch {
                return Err(chain_changed());
            }
        }
        let Step { mut items, next, stop } = step?;
        items.retain(|log| log.block_number >= Some(first));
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
        let ((first, last), head) = (query.bounds(), self.head());
        let (mut from, to) = (self.log_bound(first, head)?, self.log_bound(last, head)?);
        if first.is_earliest() {
            // A range that ends in removed history is valid, and gets the error for that history.
            from = from.min(to);
        }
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
            BlockNumberOrTag::Earliest => self.earliest(self.first_block()?)?,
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
