//! `debug_executionWitness`: the data with which a block can be executed without the state, in reth's format.
//!
//! A replay finds the accounts, slots, code and block hashes that the block reads. The parent's tries prove them.

use std::collections::BTreeSet;

use alloy_eips::BlockId;
use alloy_eips::eip4788::SYSTEM_ADDRESS;
use alloy_primitives::{B256, Bytes};
use baton_evm_engine::rules::fees;
use baton_evm_engine::rules::runnable::Runnable;
use baton_evm_engine::state::proof::Keys;
use revm::Database;
use revm::inspector::NoOpInspector;
use revm::state::Bytecode;

use super::Api;
use super::budget::{Json, Work};
use super::error::RpcError;
use super::replay::Replay;
use super::sandbox::Sandbox;
use super::table::Answer;

impl Api {
    /// Handles `debug_executionWitness`.
    pub(super) fn witness(&self, id: BlockId) -> Answer {
        let block = self.executed_block(id)?.ok_or_else(|| RpcError::server("block not found"))?;
        self.open_state(&block.header, block.hash)?;
        let block = self.replay_of(block)?;
        let sandbox = self.replay_whole(&block)?;
        let (read, parent) = (&sandbox.db.cache, block.record.header.number - 1);

        let accounts = read.accounts.iter();
        let mut keys: Keys = accounts
            .map(|(address, account)| (*address, account.storage.keys().copied().collect()))
            .collect();
        let header = self.stored_header(parent)?;
        let nodes =
            self.with_trees(&header, sandbox.budget(), |trees, allow| trees.witness(&mut keys, allow))?;
        let codes = read.contracts.values().map(Bytecode::original_bytes).filter(|code| !code.is_empty());
        let addresses = keys.keys().map(|address| Bytes::copy_from_slice(address.as_slice()));
        let slots = keys.values().flatten().map(|slot| Bytes::from(B256::from(*slot)));
        let oldest = read.block_hashes.keys().min().map_or(parent, |number| number.saturating_to());
        let headers =
            (oldest..=parent).map(|number| Ok(alloy_rlp::encode(self.stored_header(number)?.inner()).into()));

        let mut json = Json::new(sandbox.budget());
        json.raw("{").field("state", nodes.into_iter().map(Bytes::from).collect::<Vec<_>>());
        json.field("codes", codes.collect::<BTreeSet<_>>());
        json.field("keys", addresses.chain(slots).collect::<BTreeSet<_>>());
        json.field("headers", headers.collect::<Result<Vec<Bytes>, RpcError>>()?).raw("}");
        json.finish()
    }

    /// Returns a sandbox whose cache has everything that the block reads.
    fn replay_whole(&self, block: &Replay) -> Result<Sandbox<'_>, RpcError> {
        let (header, mut sandbox) = (&block.record.header, self.before(block, 0, Work::Proof)?);
        for tx in &block.txs {
            // The block has read the list of senders for each transaction.
            sandbox.bars(tx)?;
            let done = sandbox.inspect(&Runnable::of(tx), NoOpInspector)?;
            sandbox.commit(done);
        }
        if header.requests_hash.is_some() {
            sandbox.end_block()?;
        }
        self.shared.chain().extra_data(header.number, |slot| sandbox.db.storage(fees::PRECOMPILE, slot))?;
        // Other EVMs may load these two accounts for a system call.
        for address in [SYSTEM_ADDRESS, header.beneficiary] {
            sandbox.db.basic(address)?;
        }
        Ok(sandbox)
    }
}
