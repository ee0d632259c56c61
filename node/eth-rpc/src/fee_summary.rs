//! The fees of a block, summarised once for all requests.

use std::ops::RangeInclusive;
use std::sync::Arc;

use alloy_consensus::Header;
use alloy_consensus::transaction::Transaction;
use alloy_primitives::B256;
use baton_evm_engine::Chain;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::state::tables::BlockRecord;

use super::Api;
use super::budget::Budget;
use super::cache::{Cache, Cached};
use super::error::RpcError;
use super::history::chain_changed;

/// Approximate memory of a cached summary without tips, in bytes.
const ENTRY_BYTES: usize = 256;

/// The priority fees of a block.
#[derive(Debug, Default)]
pub(super) struct Tips {
    /// The distinct fees in ascending order, each with the gas that paid at most this fee.
    steps: Box<[(u128, u64)]>,
    /// The header's gas, to which geth's percentiles refer. From Amsterdam on, it is not the sum of the receipts.
    gas_used: u64,
}

impl Tips {
    /// Summarises a block's transactions, each paired with the cumulative gas of its receipt.
    pub(super) fn of<'a>(header: &Header, txs: impl Iterator<Item = (&'a Sent, u64)>) -> Self {
        let base_fee = header.base_fee_per_gas.unwrap_or_default();
        let mut paid = Vec::new();
        let mut gas_before = 0;
        for (tx, gas_after) in txs {
            paid.push((tx.effective_tip_per_gas(base_fee).unwrap_or_default(), gas_after - gas_before));
            gas_before = gas_after;
        }
        paid.sort_unstable();
        let mut steps = Vec::new();
        let mut total = 0;
        for equal in paid.chunk_by(|left, right| left.0 == right.0) {
            total += equal.iter().map(|(_, gas)| gas).sum::<u64>();
            steps.push((equal[0].0, total));
        }
        Self { steps: steps.into(), gas_used: header.gas_used }
    }

    /// Returns the priority fee at a percentile of the block's gas, or zero for an empty block.
    pub(super) fn at(&self, percentile: f64) -> u128 {
        let Some((highest, _)) = self.steps.last() else { return 0 };
        let threshold = self.gas_used as f64 * percentile / 100.0;
        let index = self.steps.partition_point(|(_, gas)| *gas == 0 || (*gas as f64) < threshold);
        self.steps.get(index).map_or(*highest, |(tip, _)| *tip)
    }
}

/// One block's part of a fee history.
#[derive(Debug)]
pub(super) struct FeeSummary {
    hash: B256,
    parent_hash: B256,
    pub(super) base_fee: u64,
    pub(super) next_base_fee: u64,
    pub(super) gas_used_ratio: f64,
    /// `None` until a request needs them, because they require the block's body.
    pub(super) tips: Option<Tips>,
}

impl FeeSummary {
    pub(super) fn new(chain: &Chain, block: &BlockRecord, tips: Option<Tips>) -> Self {
        let header = &block.header;
        Self {
            hash: block.hash,
            parent_hash: header.parent_hash,
            base_fee: header.base_fee_per_gas.unwrap_or_default(),
            next_base_fee: chain.next_base_fee(header),
            gas_used_ratio: header.gas_used as f64 / header.gas_limit.max(1) as f64,
            tips,
        }
    }

    fn tip_bytes(&self) -> usize {
        self.tips.as_ref().map_or(0, |tips| size_of_val(&*tips.steps))
    }
}

impl Cached for Arc<FeeSummary> {
    const BUDGET_BYTES: usize = 8 << 20;

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.tip_bytes()
    }
}

/// Recently used summaries, by block number.
pub(super) type FeeCache = Cache<u64, Arc<FeeSummary>>;

impl Api {
    /// Returns the summaries of executed blocks, oldest first.
    ///
    /// Only the newest cached block is checked against the store. Each older one must be the parent of the next.
    ///
    /// # Errors
    ///
    /// Returns an error if a block is pruned or rolled back, or if the budget is spent.
    pub(super) fn fee_summaries(
        &self,
        numbers: RangeInclusive<u64>,
        needs_tips: bool,
        budget: &Budget,
    ) -> Result<Vec<Arc<FeeSummary>>, RpcError> {
        let first_body = self.reader.first_height_with_body().0;
        let mut summaries: Vec<Arc<FeeSummary>> = Vec::new();
        for number in numbers.rev() {
            budget.proceed()?;
            let is_on_chain = |summary: &FeeSummary| match summaries.last() {
                Some(child) => Ok(child.parent_hash == summary.hash),
                None => self.is_canonical(&summary.hash),
            };
            // Tips expire with the body, so that an answer does not depend on earlier requests.
            let has_tips = |summary: &FeeSummary| {
                summary.tips.is_some() && (number >= first_body || summary.tip_bytes() == 0)
            };
            let summary = match self.fee_cache.get(&number) {
                Some(cached) if (!needs_tips || has_tips(&cached)) && is_on_chain(&cached)? => cached,
                _ => {
                    let summary = self.summarise(number, needs_tips)?;
                    if !is_on_chain(&summary)? {
                        return Err(chain_changed());
                    }
                    summary
                }
            };
            summaries.push(summary);
        }
        summaries.reverse();
        Ok(summaries)
    }

    fn summarise(&self, number: u64, needs_tips: bool) -> Result<Arc<FeeSummary>, RpcError> {
        let block = self.stored_block(number)?;
        let tips = if needs_tips { Some(self.stored_tips(&block)?) } else { None };
        let summary = Arc::new(FeeSummary::new(&self.shared.chain(), &block, tips));
        self.fee_cache.insert(number, Arc::clone(&summary));
        Ok(summary)
    }

    /// Decodes the tips of a stored block.
    pub(super) fn stored_tips(&self, block: &BlockRecord) -> Result<Tips, RpcError> {
        let txs = self.bodies(block)?;
        if txs.is_empty() {
            return Ok(Tips::default());
        }
        let indexed = self.indexed(block.header.number)?;
        if indexed.record.hash != block.hash {
            return Err(chain_changed());
        }
        Ok(Tips::of(&block.header, txs.iter().zip(indexed.cumulative_gas())))
    }
}
