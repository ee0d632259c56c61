//! `eth_feeHistory`: the base fees and tips of recent blocks.

use alloy_consensus::Header;
use alloy_consensus::transaction::Transaction;
use alloy_eips::BlockNumberOrTag;
use alloy_rpc_types_eth::FeeHistory;
use baton_evm_engine::Chain;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::state::tables::BlockRecord;

use super::Api;
use super::budget::Work;
use super::error::RpcError;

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
        let count = count.min(MAX_BLOCKS).min(last + 1);
        let mut history = FeeHistory { oldest_block: last + 1 - count, ..FeeHistory::default() };
        if count == 0 {
            return Ok(history);
        }
        let (mut all_rewards, mut next) = (Vec::new(), 0);
        for number in history.oldest_block..=stored {
            budget.proceed()?;
            let block = self.stored_block(number)?;
            next = add(&self.shared.chain, &mut history, &block.header);
            if !percentiles.is_empty() {
                all_rewards.push(self.stored_rewards(&block, percentiles)?);
            }
        }
        if let Some(block) = pending {
            let header = &self.pending_record(&block)?.header;
            next = add(&self.shared.chain, &mut history, header);
            let txs = block.txs.iter().map(|tx| &**tx);
            all_rewards.push(rewards(header, txs.zip(block.cumulative_gas()), percentiles));
        }
        history.base_fee_per_gas.push(next.into());
        history.base_fee_per_blob_gas.push(1);
        let backlog_tip = if newest.is_latest() || newest.is_pending() { self.backlog_tip() } else { 0 };
        let min_tip = self.shared.pool.min_tip().max(backlog_tip);
        all_rewards.iter_mut().flatten().for_each(|tip| *tip = min_tip.max(*tip));
        history.reward = (!percentiles.is_empty()).then_some(all_rewards);
        Ok(history)
    }

    /// Returns the `rewards` of a stored block.
    pub(super) fn stored_rewards(
        &self,
        block: &BlockRecord,
        percentiles: &[f64],
    ) -> Result<Vec<u128>, RpcError> {
        let txs = self.bodies(block)?;
        let receipts = if txs.is_empty() { Vec::new() } else { self.records(block)? };
        let gas = receipts.iter().map(|receipt| receipt.cumulative_gas_used);
        Ok(rewards(&block.header, txs.iter().zip(gas), percentiles))
    }
}

/// Adds a block to the history, and returns the base fee of the next block.
fn add(chain: &Chain, history: &mut FeeHistory, header: &Header) -> u64 {
    history.base_fee_per_gas.push(header.base_fee_per_gas.unwrap_or_default().into());
    history.gas_used_ratio.push(header.gas_used as f64 / header.gas_limit.max(1) as f64);
    history.base_fee_per_blob_gas.push(1);
    history.blob_gas_used_ratio.push(0.0);
    chain.next_base_fee(header)
}

/// Returns a block's priority fees at the given percentiles, weighted by gas used. `txs` pairs each transaction with
/// the cumulative gas of its receipt.
fn rewards<'a>(
    header: &Header,
    txs: impl Iterator<Item = (&'a Sent, u64)>,
    percentiles: &[f64],
) -> Vec<u128> {
    let base = header.base_fee_per_gas.unwrap_or_default();
    let mut before = 0;
    let paid = txs.map(|(tx, after)| {
        (tx.effective_tip_per_gas(base).unwrap_or_default(), after - std::mem::replace(&mut before, after))
    });
    let mut paid: Vec<(u128, u64)> = paid.collect();
    paid.sort_unstable();
    let (mut tips, mut sum) = (paid.iter().peekable(), 0);
    let mut tip = 0;
    percentiles
        .iter()
        .map(|percentile| {
            let threshold = header.gas_used as f64 * percentile / 100.0;
            while let Some((next, gas)) = tips.next_if(|_| sum == 0 || (sum as f64) < threshold) {
                (tip, sum) = (*next, sum + gas);
            }
            tip
        })
        .collect()
}
