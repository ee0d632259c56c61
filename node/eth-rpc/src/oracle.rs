//! Suggests a priority fee with which a transaction enters one of the next blocks.
//!
//! Like geth's oracle, it takes a percentile of the low tips in recent blocks. Unlike geth's, it counts a block with
//! room to spare as needing no tip, so the suggestion falls again when a congestion ends.

use std::sync::{Mutex, PoisonError};

use alloy_primitives::B256;
use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::BlockRecord;

use super::Api;
use super::error::RpcError;
use super::history::PRUNED;

/// The lowest suggestion, in wei. It is geth's default minimum tip.
const DEFAULT_TIP: u128 = 1_000_000;

/// The highest suggestion that recent blocks can cause, in wei. Matches geth.
const MAX_TIP: u128 = 500_000_000_000;

/// Number of recent blocks that are sampled. Matches geth.
const SAMPLED_BLOCKS: usize = 20;

/// Percentile of the samples that is suggested. Matches geth.
const PERCENTILE: usize = 60;

/// Percentile of a block's gas whose tip must be beaten. Cheaper transactions may be forced, or fill a last gap.
const LOW_TIP_PERCENTILE: f64 = 10.0;

/// Number of blocks like the latest that the ready transactions must fill to count as a backlog.
const BACKLOG_BLOCKS: usize = 4;

/// Minimum number of transactions in a backlog.
const MIN_BACKLOG_TXS: usize = 100;

/// The samples of the most recent blocks, newest first.
#[derive(Debug, Default)]
pub(super) struct Samples(Mutex<Vec<Sample>>);

#[derive(Clone, Copy, Debug)]
struct Sample {
    hash: B256,
    parent_hash: B256,
    /// The tip that a transaction needed to enter the block.
    tip: u128,
}

impl Api {
    /// Handles `eth_maxPriorityFeePerGas`.
    pub(super) fn suggested_tip(&self) -> Result<u128, RpcError> {
        let mut tips = self.needed_tips()?;
        // The latest block counts on its own, so that the suggestion follows a congestion at once.
        let latest = tips.first().copied().unwrap_or_default();
        tips.sort_unstable();
        let usual = tips.get(tips.len().saturating_sub(1) * PERCENTILE / 100).copied().unwrap_or_default();
        Ok(usual.max(latest).clamp(DEFAULT_TIP, MAX_TIP).max(self.shared.pool.min_tip()))
    }

    /// Handles `eth_gasPrice`. The price is valid in the latest block, where calls run, and in the next one.
    pub(super) fn gas_price(&self) -> Result<u128, RpcError> {
        let head = self.block_with_state(None)?.header;
        let base_fee = head.base_fee_per_gas.unwrap_or_default().max(self.shared.chain.next_base_fee(&head));
        Ok(self.suggested_tip()?.saturating_add(base_fee.into()))
    }

    /// Returns the tip that each recent block needed, newest first. Each block is read only once.
    fn needed_tips(&self) -> Result<Vec<u128>, RpcError> {
        let mut known = self.tips.0.lock().unwrap_or_else(PoisonError::into_inner);
        let head = self.block_with_state(None)?;
        let (mut hash, mut samples) = (head.hash, Vec::new());
        for number in (1..=head.header.number).rev().take(SAMPLED_BLOCKS) {
            let sample = match known.iter().find(|sample| sample.hash == hash) {
                Some(sample) => *sample,
                None => {
                    let Some(block) = records::block_record(self.backend.as_ref(), number)? else { break };
                    let tip = self.needed_tip(&block, samples.is_empty())?;
                    Sample { hash: block.hash, parent_hash: block.header.parent_hash, tip }
                }
            };
            hash = sample.parent_hash;
            samples.push(sample);
        }
        *known = samples;
        Ok(known.iter().map(|sample| sample.tip).collect())
    }

    fn needed_tip(&self, block: &BlockRecord, is_latest: bool) -> Result<u128, RpcError> {
        // A block can also end at its byte or time limit. Only the pool shows that.
        let backlog = (block.txs.len() * BACKLOG_BLOCKS).max(MIN_BACKLOG_TXS);
        let is_crowded = block.header.gas_used > block.header.gas_limit / 2
            || (is_latest && self.shared.pool.ready(backlog).len() >= backlog);
        if !is_crowded {
            return Ok(0);
        }
        match self.stored_rewards(block, &[LOW_TIP_PERCENTILE]) {
            // An equal tip would wait behind all earlier transactions.
            Ok(low) => Ok(low.first().map_or(0, |tip| tip.saturating_add(1))),
            // A node that started from a snapshot lacks the transactions of earlier blocks.
            Err(error) if matches!(error.code, PRUNED | RpcError::UNAVAILABLE) => Ok(0),
            Err(error) => Err(error),
        }
    }
}
