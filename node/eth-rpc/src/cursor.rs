//! Reads headers and logs in bounded steps. Log queries, filters and subscriptions all use these steps.
//!
//! A [`Cursor`] names the next item. It also remembers the last block that was read, so that the items of
//! consecutive steps always belong to one chain.

use alloy_consensus::{Header, Sealed};
use alloy_primitives::B256;
use alloy_rpc_types_eth::Log;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::blooms::Candidates;
use super::error::RpcError;
use super::log_query::LogQuery;
use super::{Api, blocks, history};

/// Upper bounds for JSON sizes, in bytes: a log without topics and data, one topic, and a header.
const LOG_BYTES: usize = 400;
const TOPIC_BYTES: usize = 69;
pub(super) const HEADER_BYTES: usize = 2_000;

/// The code of the error for a cursor whose chain was replaced after a rollback.
pub(super) const REPLACED: i64 = -32000;

/// A position in the chain. It is valid on every member, and members exchange it as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// The next block to read.
    pub(super) block: u64,
    progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Progress {
    /// Nothing has been read.
    Start,
    /// The previous block has been read completely.
    After { parent: B256 },
    /// The block has been read up to the log at position `log`, exclusive.
    Within { hash: B256, log: usize },
}

impl Cursor {
    /// Creates a cursor at the start of a block.
    pub(super) const fn at(block: u64) -> Self {
        Self { block, progress: Progress::Start }
    }

    fn after(header: &Sealed<Header>) -> Self {
        Self { block: header.number + 1, progress: Progress::After { parent: header.hash() } }
    }
}

/// The limits of one step. A step always makes progress, even if its first item exceeds them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    pub(super) items: usize,
    /// Maximum size of the items as JSON.
    pub(super) bytes: usize,
    pub(super) deadline: Instant,
}

/// The smallest unit that a step returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Log,
    /// All matching logs of one block. For clients that can continue only at a block boundary.
    Block,
}

/// The reason why a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The last block has been read.
    End,
    Items,
    Bytes,
    Deadline,
}

/// The result of one step.
#[derive(Debug)]
pub(super) struct Step<T> {
    pub(super) items: Vec<T>,
    /// The start of the next step.
    pub(super) next: Cursor,
    pub(super) stop: Stop,
}

impl Api {
    /// Returns a cursor at the next block that this node will execute.
    pub(super) fn cursor_after_head(&self) -> Cursor {
        let head = self.head();
        match self.shared.newest_with_hash() {
            Some((newest, parent)) if newest.number == head => {
                Cursor { block: head + 1, progress: Progress::After { parent } }
            }
            _ => Cursor::at(head + 1),
        }
    }

    /// Moves a cursor past the newest block if it is next, and its bloom rules out a match. Does not read the store.
    pub(super) fn skip_newest(&self, query: &LogQuery, cursor: Cursor) -> Option<Cursor> {
        let (header, hash) = self.shared.newest_with_hash()?;
        let is_next = cursor.progress == Progress::After { parent: header.parent_hash };
        (is_next && !query.filter.matches_bloom(header.logs_bloom))
            .then_some(Cursor { block: header.number + 1, progress: Progress::After { parent: hash } })
    }

    /// Reads the header at the cursor, and checks that it continues the blocks that were read before.
    fn header_at(&self, cursor: Cursor) -> Result<Sealed<Header>, RpcError> {
        let header = self.stored_header(cursor.block)?;
        let continues = match cursor.progress {
            Progress::Start => true,
            Progress::After { parent } => header.parent_hash == parent,
            Progress::Within { hash, .. } => header.hash() == hash,
        };
        if continues {
            Ok(header)
        } else {
            Err(RpcError::new(REPLACED, "the node rolled back and replaced blocks that it had reported"))
        }
    }

    /// Reads headers from `next` up to block `last`.
    pub(super) fn read_headers<T>(
        &self,
        mut next: Cursor,
        last: u64,
        budget: Budget,
        item: impl Fn(Sealed<Header>) -> T,
    ) -> Result<Step<T>, RpcError> {
        let mut items = Vec::new();
        while next.block <= last {
            if !items.is_empty() && items.len() >= budget.items {
                return Ok(Step { items, next, stop: Stop::Items });
            }
            if !items.is_empty() && Instant::now() >= budget.deadline {
                return Ok(Step { items, next, stop: Stop::Deadline });
            }
            let header = self.header_at(next)?;
            next = Cursor::after(&header);
            items.push(item(header));
        }
        Ok(Step { items, next, stop: Stop::End })
    }

    /// Reads the matching logs from `next` up to block `last`.
    ///
    /// With an `index`, the cursor skips blocks, and the caller must check that the chain was not replaced.
    pub(super) fn read_logs(
        &self,
        query: &LogQuery,
        mut next: Cursor,
        last: u64,
        budget: Budget,
        unit: Unit,
        mut index: Option<&mut Candidates<'_>>,
    ) -> Result<Step<Log>, RpcError> {
        let (mut items, mut bytes) = (Vec::new(), 0);
        let start = next.block;
        while next.block <= last {
            if next.block > start && Instant::now() >= budget.deadline {
                return Ok(Step { items, next, stop: Stop::Deadline });
            }
            let candidate = index.as_mut().map_or(Ok(next.block), |index| index.seek(next.block))?;
            if candidate > next.block {
                next = Cursor::at(candidate.min(last + 1));
                continue;
            }
            let header = self.header_at(next)?;
            if query.may_match(&header) {
                let (block, hash) = (self.indexed(next.block)?, header.hash());
                if block.record.hash != hash {
                    return Err(history::chain_changed());
                }
                let is_exempt = unit == Unit::Block && items.is_empty();
                let first = match next.progress {
                    Progress::Within { log, .. } => log,
                    Progress::Start | Progress::After { .. } => 0,
                };
                for position in first..block.log_count() {
                    if !block.log_matches(position, query)? {
                        continue;
                    }
                    let log = block.log(position)?;
                    bytes += LOG_BYTES + TOPIC_BYTES * log.topics().len() + 2 * log.data.data.len();
                    let is_full = items.len() >= budget.items;
                    if (is_full || bytes > budget.bytes) && !is_exempt && !items.is_empty() {
                        next.progress = Progress::Within { hash, log: position };
                        return Ok(Step {
                            items,
                            next,
                            stop: if is_full { Stop::Items } else { Stop::Bytes },
                        });
                    }
                    items.push(blocks::located(&block.record, block.tx_of_log(position), position, log));
                }
            }
            next = Cursor::after(&header);
        }
        Ok(Step { items, next, stop: Stop::End })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_encoding_of_a_cursor_is_stable() {
        let hash = B256::repeat_byte(1);
        for (progress, text) in [
            (Progress::Start, json!("Start")),
            (Progress::After { parent: hash }, json!({ "After": { "parent": hash } })),
            (Progress::Within { hash, log: 3 }, json!({ "Within": { "hash": hash, "log": 3 } })),
        ] {
            assert_eq!(json!(Cursor { block: 7, progress }), json!({ "block": 7, "progress": text }));
        }
    }
}
