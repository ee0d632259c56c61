//! Fee history and the suggested priority fee.

use alloy_consensus::transaction::Transaction;
use alloy_eips::BlockNumberOrTag;
use alloy_rpc_types_eth::FeeHistory;

use super::Api;
use super::error::RpcError;
use crate::tables::BlockRecord;

/// Suggested priority fee, in wei. Transactions are ordered by arrival, so a higher fee gains nothing.
pub(super) const TIP: u64 = 1_000_000;

/// Maximum number of blocks per request.
const MAX_BLOCKS: u64 = 1024;

/// Maximum number of percentiles per request.
const MAX_PERCENTILES: usize = 100;

impl Api {
    /// Handles `eth_feeHistory`.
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
        let last = self.number_of(newest)?;
        if last > self.head() {
            return Err(RpcError::server(format!(
                "request beyond head block: requested {last}, head {}",
                self.head()
            )));
        }
        let count = count.min(MAX_BLOCKS).min(last + 1);
        let mut history = FeeHistory { oldest_block: last + 1 - count, ..FeeHistory::default() };
        if count == 0 {
            return Ok(history);
        }
        let mut rewards = Vec::new();
        let mut next = 0;
        for number in history.oldest_block..=last {
            let block = self.stored_block(number)?;
            let header = &block.header;
            history.base_fee_per_gas.push(header.base_fee_per_gas.unwrap_or_default().into());
            history.gas_used_ratio.push(header.gas_used as f64 / header.gas_limit.max(1) as f64);
            history.base_fee_per_blob_gas.push(1);
            history.blob_gas_used_ratio.push(0.0);
            next = Self::base_fee(header);
            if !percentiles.is_empty() {
                rewards.push(self.rewards(&block, percentiles)?);
            }
        }
        history.base_fee_per_gas.push(next.into());
        history.base_fee_per_blob_gas.push(1);
        history.reward = (!percentiles.is_empty()).then_some(rewards);
        Ok(history)
    }

    /// Returns a block's priority fees at the given percentiles, weighted by gas used.
    fn rewards(&self, block: &BlockRecord, percentiles: &[f64]) -> Result<Vec<u128>, RpcError> {
        let bodies = self.bodies(block)?;
        if bodies.is_empty() {
            return Ok(vec![0; percentiles.len()]);
        }
        let base = block.header.base_fee_per_gas.unwrap_or_default();
        let mut before = 0;
        let paid = bodies.iter().zip(self.records(block)?).map(|(tx, receipt)| {
            let gas =
                receipt.cumulative_gas_used - std::mem::replace(&mut before, receipt.cumulative_gas_used);
            (tx.effective_tip_per_gas(base).unwrap_or_default(), gas)
        });
        let mut paid: Vec<(u128, u64)> = paid.collect();
        paid.sort_unstable();
        let (mut tips, mut sum) = (paid.iter().peekable(), 0);
        let mut tip = 0;
        Ok(percentiles
            .iter()
            .map(|percentile| {
                let threshold = block.header.gas_used as f64 * percentile / 100.0;
                while let Some((next, gas)) = tips.next_if(|_| sum == 0 || (sum as f64) < threshold) {
                    (tip, sum) = (*next, sum + gas);
                }
                tip
            })
            .collect())
    }
}
