//! Recreates the state before a transaction by executing the earlier transactions of its block.

use alloy_eips::BlockId;
use baton_evm_engine::rules::envelope::Sent;
use baton_evm_engine::rules::runnable::Runnable;
use baton_evm_engine::state::tables::BlockRecord;

use super::Api;
use super::budget::{Budget, Work};
use super::error::RpcError;
use super::reasons::refused;
use super::sandbox::Sandbox;
use super::view::View;

/// A stored or pending block with its executed transactions.
#[derive(Debug)]
pub(super) struct Replay {
    pub(super) record: BlockRecord,
    pub(super) txs: Vec<Sent>,
}

impl Api {
    /// Looks up a block with its transactions.
    pub(super) fn replay(&self, id: BlockId) -> Result<Replay, RpcError> {
        if id.is_pending() {
            let block = self.next_block()?;
            let txs = block.txs.iter().map(|tx| Sent::clone(tx)).collect();
            return Ok(Replay { record: self.pending_record(&block)?.clone(), txs });
        }
        self.replay_of(self.block(id)?.ok_or_else(|| RpcError::server("block not found"))?)
    }

    /// Loads the transactions of a stored block.
    pub(super) fn replay_of(&self, record: BlockRecord) -> Result<Replay, RpcError> {
        Ok(Replay { txs: self.bodies(&record)?, record })
    }

    /// Returns a sandbox with the state before a block, for a request that replays several. The sandbox has memory
    /// of its own, and the deadline of `request`.
    pub(super) fn begin_within(&self, block: &Replay, request: &Budget) -> Result<Sandbox<'_>, RpcError> {
        let sandbox = self.before(block, 0, Work::Replay)?;
        sandbox.budget().shorten(request.time_left());
        Ok(sandbox)
    }

    /// Returns a sandbox with the state just before the transaction at `index`. Index 0 is valid in an empty block.
    pub(super) fn before(&self, block: &Replay, index: u64, work: Work) -> Result<Sandbox<'_>, RpcError> {
        let (header, chain) = (&block.record.header, &self.shared.chain());
        let parent =
            header.number.checked_sub(1).ok_or_else(|| RpcError::server("genesis is not traceable"))?;
        let earlier = usize::try_from(index).unwrap_or(usize::MAX);
        if earlier > 0 && earlier >= block.txs.len() {
            let reason = format!("transaction index {index} out of range for block {}", block.record.hash);
            return Err(RpcError::server(reason));
        }
        let env =
            chain.with_byte_price(chain.env_of(header), &self.block_with_state(Some(parent.into()))?.header);
        let view = View::after(self, parent, &self.budget(work));
        let mut sandbox = Sandbox::new(chain.clone(), view, env);
        sandbox.begin_block(header.parent_hash)?;
        for tx in &block.txs[..earlier] {
            let tx = Runnable::of(tx);
            let done = sandbox.run(&tx)?.map_err(|error| refused(error, &tx, &sandbox.env))?;
            sandbox.commit(done);
        }
        Ok(sandbox)
    }
}
