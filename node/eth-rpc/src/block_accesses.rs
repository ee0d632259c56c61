//! `eth_getBlockAccessList`: the accounts and slots that a block has read or changed (EIP-7928), in geth's format.
//!
//! Only the list's hash is stored. The block is therefore executed again, which needs the state before it.

use std::rc::Rc;

use alloy_eips::BlockId;
use alloy_eips::eip7928::{
    AccountChanges, BlockAccessIndex, BlockAccessList, compute_block_access_list_hash,
};
use alloy_evm::Evm;
use alloy_evm::block::BlockExecutor;
use alloy_evm::eth::EthBlockExecutor;
use alloy_primitives::U64;
use baton_evm_engine::Chain;
use baton_evm_engine::execution::machine::Machine;
use baton_evm_engine::execution::receipt::Receipts;
use baton_evm_engine::execution::{block, state_change};
use revm::database::State;
use serde::Serialize;

use super::Api;
use super::budget::{Budget, Json, Metered, Work};
use super::error::RpcError;
use super::replay::Replay;
use super::table::{Answer, to_raw};
use super::view::View;

/// Memory per account or slot that a transaction changes.
const CHANGE_BYTES: usize = 128;

impl Api {
    /// Handles `eth_getBlockAccessList`.
    pub(super) fn block_access_list(&self, id: BlockId) -> Answer {
        let Some(block) = self.executed_block(id)? else { return to_raw(&None::<()>) };
        let Some(hash) = block.header.block_access_list_hash else {
            return Err(RpcError::new(-32001, "block access list not found"));
        };
        if block.header.number == 0 {
            return to_raw(&[(); 0]);
        }
        let budget = self.budget(Work::Replay);
        let list = self.record_accesses(&self.replay_of(block)?, &budget);
        // An exceeded budget or a failed read is the cause of any other error.
        budget.result()?;
        let list = list?;
        if compute_block_access_list_hash(&list) != hash {
            return Err(RpcError::internal(&"the block's access list does not match its header"));
        }
        let mut json = Json::new(&budget);
        json.raw("[");
        for account in &list {
            write_account(account, json.element());
        }
        json.raw("]");
        json.finish()
    }

    fn record_accesses(&self, block: &Replay, budget: &Rc<Budget>) -> Result<BlockAccessList, RpcError> {
        let header = &block.record.header;
        let chain: &Chain = &self.shared.chain();
        let parent = self.block_with_state(Some((header.number - 1).into()))?.header;
        let env = chain.with_byte_price(chain.env_of(header), &parent);
        let view = View::after(self, parent.number, budget);
        let mut state = State::builder().with_database_ref(view).with_bal_builder().build();
        state_change::apply(chain, header.number, &mut state)?;
        let evm = Machine::inspected(chain, &mut state, env, Metered::untraced(budget));
        let mut executor = EthBlockExecutor::new(evm, block::after(header.parent_hash), chain, Receipts);
        executor.apply_pre_execution_changes().map_err(|error| RpcError::internal(&error))?;
        executor.evm.db_mut().bump_bal_index();
        for tx in &block.txs {
            budget.proceed()?;
            let ran = executor.execute_transaction_without_commit(tx);
            let ran = ran.map_err(|error| RpcError::internal(&error))?;
            let changed = ran.result.state.values().filter(|account| account.is_touched());
            let changes: usize = changed.map(|account| 1 + account.changed_storage_slots().count()).sum();
            let logs = ran.result.result.logs().iter();
            let log_bytes: usize = logs.map(|log| CHANGE_BYTES + log.data.data.len()).sum();
            budget.hold(changes * CHANGE_BYTES + log_bytes);
            executor.commit_transaction(ran);
            executor.evm.db_mut().bump_bal_index();
        }
        executor.finish().map_err(|error| RpcError::internal(&error))?;
        Ok(state.take_built_alloy_bal().unwrap_or_default())
    }
}

fn write_account(account: &AccountChanges, json: &mut Json) {
    json.raw("{").field("address", account.address).key("storageChanges").raw("[");
    for slot in &account.storage_changes {
        let values = slot.changes.iter().map(|change| (change.block_access_index, change.new_value));
        json.element().raw("{").field("slot", slot.slot);
        write_changes(json.key("slotChanges"), "postValue", values);
        json.raw("}");
    }
    json.raw("]").field("storageReads", &account.storage_reads);
    let balances =
        account.balance_changes.iter().map(|change| (change.block_access_index, change.post_balance));
    write_changes(json.key("balanceChanges"), "postBalance", balances);
    let nonces =
        account.nonce_changes.iter().map(|change| (change.block_access_index, U64::from(change.new_nonce)));
    write_changes(json.key("nonceChanges"), "postNonce", nonces);
    let codes = account.code_changes.iter().map(|change| (change.block_access_index(), change.new_code()));
    write_changes(json.key("codeChanges"), "newCode", codes);
    json.raw("}");
}

/// Writes a list of changes, each with its new value in the field `name`.
fn write_changes(
    json: &mut Json,
    name: &str,
    changes: impl Iterator<Item = (BlockAccessIndex, impl Serialize)>,
) {
    json.raw("[");
    for (index, value) in changes {
        json.element().raw("{").field("blockAccessIndex", U64::from(index.get())).field(name, value).raw("}");
    }
    json.raw("]");
}
