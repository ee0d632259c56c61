//! Reads a filter's events from an external Ethereum client.
//!
//! The client's own filters are not polled, because their position can be neither read nor set.

use std::sync::Arc;

use alloy_eips::BlockNumberOrTag;
use alloy_primitives::{B256, U64};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::Gateway;
use crate::capacity::Cost;
use crate::cursor::{Cursor, REPLACED};
use crate::error::RpcError;
use crate::filters::{Changes, budget};
use crate::log_query::LogQuery;
use crate::table::{Answer, to_raw};
use crate::watch::LogWatch;

/// Maximum number of blocks that one poll reads.
const MAX_BLOCKS: u64 = 10_000;

/// Upper bound for the size of an address or topic as JSON.
const TERM_BYTES: usize = 69;

#[derive(Deserialize)]
struct Block {
    number: U64,
    hash: B256,
}

/// Returns the cost of serialising a query, which can be as large as a request.
fn encoding_cost(query: &LogQuery) -> Cost {
    Cost::of_parsing(query.term_counts().sum::<usize>() * TERM_BYTES)
}

impl Gateway {
    /// Installs a filter in the client, and removes it again.
    ///
    /// # Errors
    ///
    /// Returns the client's refusal.
    pub(crate) async fn check_criteria(&self, query: &LogQuery) -> Result<(), RpcError> {
        let (cost, query) = (encoding_cost(query), query.clone());
        let params = self.capacity.run(cost, move || to_raw(&[query])).await?;
        let id = self.call(Cost::Read, "eth_newFilter", params).await?;
        if let Err(error) = self.call(Cost::Read, "eth_uninstallFilter", [id]).await {
            tracing::debug!(%error, "cannot uninstall a filter: it expires in the engine");
        }
        Ok(())
    }

    /// Returns all logs that match a filter.
    pub(crate) async fn all_logs(&self, watch: &Arc<LogWatch>) -> Answer {
        let (cost, watch) = (encoding_cost(&watch.query), Arc::clone(watch));
        let params = self.capacity.run(cost, move || to_raw(&[&watch.query])).await?;
        self.call(Cost::Scan, "eth_getLogs", params).await
    }

    /// Returns the number of the client's latest block. After a restart of the client, it can be below the node's.
    pub(crate) async fn head(&self) -> Result<u64, RpcError> {
        let head: U64 = self.read(Cost::Read, "eth_blockNumber", [(); 0]).await.map_err(as_temporary)?;
        Ok(head.saturating_to())
    }

    async fn block(&self, tag: BlockNumberOrTag) -> Result<Block, RpcError> {
        let block: Option<Block> =
            self.read(Cost::Scan, "eth_getBlockByNumber", (tag, false)).await.map_err(as_temporary)?;
        block.ok_or_else(|| RpcError::unavailable(format!("the engine lacks block {tag}")))
    }

    /// Reads the hashes of the blocks from `first` on.
    pub(crate) async fn read_hashes(&self, first: u64) -> Result<Changes, RpcError> {
        let deadline = budget(&self.config).deadline;
        let last = self.head().await?.min(first.saturating_add(MAX_BLOCKS - 1));
        let (mut hashes, mut next) = (Vec::new(), first);
        while next <= last && (next == first || Instant::now() < deadline) {
            hashes.push(self.block(BlockNumberOrTag::Number(next)).await?.hash);
            next += 1;
        }
        Ok((to_raw(&hashes)?, Cursor::at(next)))
    }

    /// Reads the matching logs from block `first` on. Each client has its own limits and errors for a search, so a range
    /// that fails is halved.
    pub(crate) async fn read_logs(&self, watch: &Arc<LogWatch>, first: u64) -> Result<Changes, RpcError> {
        let budget = budget(&self.config);
        let bound = match watch.query.bounds().1 {
            BlockNumberOrTag::Number(number) => number,
            BlockNumberOrTag::Earliest => 0,
            BlockNumberOrTag::Finalized => {
                self.block(BlockNumberOrTag::Finalized).await?.number.saturating_to()
            }
            BlockNumberOrTag::Latest | BlockNumberOrTag::Safe | BlockNumberOrTag::Pending => u64::MAX,
        };
        // Some clients answer a range beyond their head with an empty list.
        let mut last = self.head().await?.min(bound).min(first.saturating_add(MAX_BLOCKS - 1));
        if last < first {
            return Ok((to_raw(&[(); 0])?, Cursor::at(first)));
        }
        loop {
            let (cost, watch) = (encoding_cost(&watch.query), Arc::clone(watch));
            let (from, to) = (BlockNumberOrTag::Number(first), BlockNumberOrTag::Number(last));
            let params =
                self.capacity.run(cost, move || to_raw(&[watch.query.to_json_between(from, to)])).await?;
            let logs = self.read::<Vec<Box<RawValue>>>(Cost::Scan, "eth_getLogs", params).await;
            let can_shrink = last > first && Instant::now() < budget.deadline;
            match logs.and_then(|logs| to_raw(&logs)) {
                Ok(logs) if can_shrink && logs.get().len() > budget.bytes => {}
                Ok(logs) => return Ok((logs, Cursor::at(last + 1))),
                Err(error)
                    if can_shrink && ![RpcError::UNAVAILABLE, RpcError::PRUNED].contains(&error.code) => {}
                Err(error) => return Err(as_temporary(error)),
            }
            last = first.midpoint(last);
        }
    }
}

/// Changes the code of a client's generic error. That code would end the filter, and make libraries install a new one.
fn as_temporary(error: RpcError) -> RpcError {
    if error.code == REPLACED { RpcError { code: RpcError::UNAVAILABLE, ..error } } else { error }
}
