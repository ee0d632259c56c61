//! Suggests a priority fee with which a transaction enters one of the next blocks.
//!
//! Like geth's oracle, it takes a percentile of the low tips in recent blocks. Unlike geth's, it counts a block with
//! room to spare as needing no tip, so the suggestion falls again when a congestion ends.
//!
//! A block can also end at its time or byte limit, with any amount of gas. Only the pool shows that, so the suggestion
//! also outbids the pool's backlog. A full node has no backlog, and takes a member's suggestion.

use std::time::Duration;

use alloy_primitives::{B256, U128};
use baton_evm_engine::pool::MAX_SUGGESTED_TIP;
use baton_evm_engine::state::records;
use baton_evm_engine::state::tables::BlockRecord;
use baton_messages::sync::{Mutex, MutexGuard};
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::Api;
use super::error::RpcError;
use super::history::PRUNED;

/// The lowest suggestion, in wei. It is geth's default minimum tip. It does not apply while the base fee is zero.
const DEFAULT_TIP: u128 = 1_000_000;

/// Number of recent blocks that are sampled. Matches geth.
const SAMPLED_BLOCKS: usize = 20;

/// Percentile of the samples that is suggested. Matches geth.
const PERCENTILE: usize = 60;

/// Percentile of a block's gas whose tip must be beaten. Cheaper transactions may be forced, or fill a last gap.
const LOW_TIP_PERCENTILE: f64 = 10.0;

/// The gas that a block has time for, whatever the work.
const SURE_GAS: u64 = 500_000;

/// Upper bound of the bytes of a transaction beside its input and lists.
const ENVELOPE_BYTES: usize = 256;

/// The time for which the tip of a backlog is reused, if it comes from a member or from a large pool.
const REUSE_FOR: Duration = Duration::from_millis(50);

/// Number of transactions from which a pool is large.
const LARGE_POOL_TXS: usize = 1_000;

/// Maximum time that a request waits for a member's suggestion.
const MEMBER_WITHIN: Duration = Duration::from_secs(1);

/// The oracle's caches.
#[derive(Debug, Default)]
pub(super) struct Samples {
    /// The samples of the most recent blocks, newest first.
    blocks: Mutex<Vec<Sample>>,
    /// The tip that overtakes the backlog, and the time when it was found.
    backlog: Mutex<Option<(u128, Instant)>>,
}

impl Samples {
    fn backlog(&self) -> MutexGuard<'_, Option<(u128, Instant)>> {
        self.backlog.lock()
    }
}

/// Returns whether wallets derive their tip from a method's answer.
pub(super) fn suggests_fees(method: &str) -> bool {
    matches!(method, "eth_maxPriorityFeePerGas" | "eth_gasPrice" | "eth_feeHistory" | "eth_fillTransaction")
}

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
        let needed = usual.max(latest).min(MAX_SUGGESTED_TIP).max(self.backlog_tip());
        let tip = self.acceptable_tip(needed, DEFAULT_TIP);
        self.shared.pool.record_suggested_tip(tip);
        Ok(tip)
    }

    /// Raises a `needed` tip to `lowest` and to the pool's minimum, unless the chain is free.
    ///
    /// The users of a free chain may have no coins at all. One wei would only overtake others who pay nothing.
    pub(super) fn acceptable_tip(&self, needed: u128, lowest: u128) -> u128 {
        let is_free = self.shared.newest().is_some_and(|head| self.shared.chain().next_base_fee(&head) == 0);
        match needed {
            0 | 1 if is_free => 0,
            _ if is_free => needed,
            _ => needed.max(lowest).max(self.shared.pool.min_tip()),
        }
    }

    /// Returns the tip that leaves about one block like the latest ahead of a transaction, or zero without a backlog.
    pub(super) fn backlog_tip(&self) -> u128 {
        let (pool, mut known) = (&self.shared.pool, self.tips.backlog());
        let is_reused = pool.len() >= LARGE_POOL_TXS && known.is_some_and(|(_, at)| at.elapsed() < REUSE_FOR);
        if self.members().is_none() && !is_reused {
            let gas = self.shared.newest().map_or(0, |header| header.gas_used).max(SURE_GAS);
            *known = Some((pool.tip_to_overtake(gas).max(pool.tip_for_bytes(0)), Instant::now()));
        }
        let tip = known.map_or(0, |(tip, _)| tip.min(MAX_SUGGESTED_TIP));
        pool.record_suggested_tip(tip);
        tip
    }

    /// Suggests a tip for a transaction with this much input, which matters while DA limits blocks.
    pub(super) fn suggested_tip_for(&self, input_bytes: usize) -> Result<u128, RpcError> {
        let tip = self.shared.pool.tip_for_bytes(input_bytes + ENVELOPE_BYTES).min(MAX_SUGGESTED_TIP);
        self.shared.pool.record_suggested_tip(tip);
        Ok(self.suggested_tip()?.max(tip))
    }

    /// On a full node, fetches a member's suggestion. Without a reply, recent blocks alone decide.
    pub(super) async fn learn_backlog(&self) {
        let is_old = self.tips.backlog().is_none_or(|(_, at)| at.elapsed() >= REUSE_FOR);
        let Some(members) = self.members().filter(|_| is_old) else { return };
        let request = self.request::<U128>(members, "eth_maxPriorityFeePerGas", json!([]));
        let tip = timeout(MEMBER_WITHIN, request).await.ok().and_then(Result::ok).map(|tip| tip.to());
        *self.tips.backlog() = Some((tip.filter(|tip| *tip > DEFAULT_TIP).unwrap_or(0), Instant::now()));
    }

    /// Handles `eth_gasPrice`. The price is valid in the latest block, where calls run, and in the next one.
    pub(super) fn gas_price(&self) -> Result<u128, RpcError> {
        let (head, _) = self.header_with_state(None)?;
        let base_fee =
            head.base_fee_per_gas.unwrap_or_default().max(self.shared.chain().next_base_fee(&head));
        let price = self.suggested_tip()?.saturating_add(base_fee.into());
        self.shared.pool.record_suggested_price(price);
        Ok(price)
    }

    /// Returns the tip that each recent block needed, newest first. Only new blocks are read.
    fn needed_tips(&self) -> Result<Vec<u128>, RpcError> {
        let known = self.tips.blocks.lock().clone();
        let (head, mut hash) = self.header_with_state(None)?;
        let mut samples = Vec::new();
        for number in (1..=head.number).rev().take(SAMPLED_BLOCKS) {
            let sample = match known.iter().find(|sample| sample.hash == hash) {
                Some(sample) => *sample,
                None => {
                    let Some(block) = records::block_record(self.backend.as_ref(), number)? else { break };
                    let tip = self.needed_tip(&block)?;
                    Sample { hash: block.hash, parent_hash: block.header.parent_hash, tip }
                }
            };
            hash = sample.parent_hash;
            samples.push(sample);
        }
        let tips = samples.iter().map(|sample| sample.tip).collect();
        *self.tips.blocks.lock() = samples;
        Ok(tips)
    }

    fn needed_tip(&self, block: &BlockRecord) -> Result<u128, RpcError> {
        if block.header.gas_used <= block.header.gas_limit / 2 {
            return Ok(0);
        }
        // In an attempt, a body on disk would look like a missing one.
        self.expect_slot()?;
        match self.stored_tips(block) {
            // An equal tip would wait behind all earlier transactions.
            Ok(tips) => Ok(tips.at(LOW_TIP_PERCENTILE).saturating_add(1)),
            // A node that started from a snapshot lacks the transactions of earlier blocks.
            Err(error) if matches!(error.code, PRUNED | RpcError::UNAVAILABLE) => Ok(0),
            Err(error) => Err(error),
        }
    }
}
