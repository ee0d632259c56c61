//! `eth_feeHistory`: the base fees and tips of recent blocks.

use std::sync::Arc;

use alloy_eips::BlockNumberOrTag;
use alloy_rpc_types_eth::FeeHistory;

use super::Api;
use super::budget::Work;
use super::error::RpcError;
use super::fee_summary::{FeeSummary, Tips};

/// Maximum number of blocks per request.
const MAX_BLOCKS: u64 = 1024;

/// Maximum number of percentiles per request.
const MAX_PERCENTILES: usize = 100;

impl Api {
    /// Handles `eth_feeHistory`.
    ///
    /// Wallets choose their tip from the rewards, so no reward is below the pool's minimum tip. In a history up to
    /// the `latest` or `pending` block, none is below the tip that overtakes the backlog either.
    pub(super) fn fee_history(
        &self,
        count: u64,
        newest: BlockNumberOrTag,
        percentiles: &[f64],
    ) -> Result<FeeHistory, RpcError> {
        if percentiles.len() > MAX_PERCENTILES {
            return Err(RpcError::params(format!("over the query limit {MAX_PERCENTILES}")));
        }
        let in_order = percentiles.windows(2).all(|pair| pair[0] <= pair[1]);
        if !in_order || percentiles.iter().any(|percentile| !(0.0..=100.0).contains(percentile)) {
            return Err(RpcError::params("invalid reward percentile"));
        }
        let budget = self.budget(Work::Blocks);
        let pending = newest.is_pending().then(|| self.next_block()).transpose()?;
        let stored =
            pending.as_ref().map_or_else(|| self.number_of(newest), |block| Ok(block.parent.number))?;
        if stored > self.head() {
            return Err(RpcError::server(format!(
                "request beyond head block: requested {stored}, head {}",
                self.head()
            )));
        }
        let last = stored + u64::from(pending.is_some());
        let needs_tips = !percentiles.is_empty();
        let is_recent = newest.is_latest() || newest.is_pending();
        // Tools cannot send without a recent history, so it ends where this node's blocks do.
        let kept = self.first_block()?;
        let first = if needs_tips { kept.max(self.reader.first_height_with_body().0) } else { kept };
        let first = if is_recent && first > 1 && first <= last + 1 { first } else { 0 };
        let available = if newest.is_earliest() { 1 } else { last + 1 - first };
        let count = count.min(MAX_BLOCKS).min(available);
        let mut history = FeeHistory { oldest_block: last + 1 - count, ..FeeHistory::default() };
        if count == 0 {
            return Ok(history);
        }
        Self::expect_kept_since(kept, history.oldest_block, stored)?;
        let mut blocks = self.fee_summaries(history.oldest_block..=stored, needs_tips, &budget)?;
        if let Some(block) = pending {
            let record = self.pending_record(&block)?;
            let txs = block.txs.iter().map(|tx| &**tx);
            let tips = Tips::of(&record.header, txs.zip(block.cumulative_gas()));
            blocks.push(Arc::new(FeeSummary::new(&self.shared.chain(), record, Some(tips))));
        }
        let next_base_fee = blocks.last().map(|block| block.next_base_fee);
        let base_fees = blocks.iter().map(|block| block.base_fee).chain(next_base_fee);
        history.base_fee_per_gas = base_fees.map(u128::from).collect();
        history.gas_used_ratio = blocks.iter().map(|block| block.gas_used_ratio).collect();
        history.base_fee_per_blob_gas = vec![1; blocks.len() + 1];
        history.blob_gas_used_ratio = vec![0.0; blocks.len()];
        let backlog_tip = if is_recent { self.backlog_tip() } else { 0 };
        let min_tip = self.acceptable_tip(backlog_tip, 0);
        if needs_tips {
            let rewards = history.reward.insert(Vec::new());
            for tips in blocks.iter().filter_map(|block| block.tips.as_ref()) {
                budget.proceed()?;
                rewards
                    .push(percentiles.iter().map(|percentile| tips.at(*percentile).max(min_tip)).collect());
            }
        }
        Ok(history)
    }
}
