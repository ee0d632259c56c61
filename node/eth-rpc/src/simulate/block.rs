//! Executes one simulated block.

use std::borrow::Cow;
use std::collections::BTreeMap;

use alloy_consensus::constants::EMPTY_WITHDRAWALS;
use alloy_consensus::proofs::{calculate_receipt_root, calculate_withdrawals_root};
use alloy_consensus::transaction::{Recovered, Transaction as _};
use alloy_consensus::{Header, Typed2718};
use alloy_eips::eip4895::Withdrawals;
use alloy_eips::eip7928::compute_block_access_list_hash;
use alloy_evm::block::{BlockExecutionResult, BlockExecutor};
use alloy_evm::eth::{EthBlockExecutionCtx, EthBlockExecutor, EthTxResult, NextEvmEnvAttributes};
use alloy_evm::overrides::{OverrideBlockHashes, apply_state_overrides};
use alloy_evm::{Evm, EvmEnv};
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::{Address, B256, Bloom, Log as Event, U256};
use alloy_rlp::Encodable;
use alloy_rpc_types_eth::simulate::{SimCallResult, SimulateError, SimulatedBlock};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{Block, BlockTransactions, Log, Transaction, TransactionRequest};
use alloy_trie::root::ordered_trie_root_encoded;
use baton_evm_engine::execution::machine::Machine;
use baton_evm_engine::execution::receipt::{Receipt, Receipts};
use baton_evm_engine::execution::state_change;
use baton_evm_engine::rules::envelope::TxType;
use baton_evm_engine::rules::fees::PRECOMPILE;
use baton_evm_engine::rules::tx::{Refusal, max_gas_limit};
use baton_evm_engine::state::AccountChange;
use baton_evm_engine::state::tables::Account;
use revm::Database;
use revm::context::TxEnv;
use revm::context::result::{EVMError, ExecutionResult, InvalidTransaction};
use revm::database::AccountStatus;
use revm::database::bal::EvmDatabaseError;
use revm::database::states::bundle_state::{BundleRetention, BundleState};
use revm::state::bal::Bal;

use super::Simulation;
use super::logs::Logs;
use super::plan::Planned;
use super::roots::Change;
use crate::block_gas::{BlockGas, is_amsterdam};
use crate::budget::Metered;
use crate::error::RpcError;
use crate::faults::Instruction;
use crate::precompiles::Replaced;
use crate::reasons::refused_in_simulation;
use crate::request::{BLOBS, is_free, runnable};
use crate::unsigned::{Unsigned, unsigned};

/// Memory per call for its transaction, receipt and result, excluding their data.
const CALL_BYTES: usize = 4_096;

/// An executed call and its result.
struct ExecutedCall {
    tx: Unsigned,
    sender: Address,
    result: ExecutionResult,
    last_instruction: Instruction,
    logs: Vec<Event>,
    /// Whether the call's gas limit was lowered to the gas that the whole simulation has left.
    capped: bool,
}

fn internal(error: impl std::fmt::Display) -> RpcError {
    RpcError::new(-32603, error.to_string())
}

impl Simulation<'_> {
    /// Runs a block and makes it the parent of the next one.
    pub(super) fn run(&mut self, planned: Planned) -> Result<SimulatedBlock, RpcError> {
        let Planned { state, calls, overrides, .. } = &planned;
        if overrides.difficulty.is_some() {
            let reason =
                format!("block {}: difficulty override is not allowed after the merge", planned.number);
            return Err(RpcError::params(reason));
        }
        let (env, mut change, mut replaced) = (self.env(&planned), Change::default(), Replaced::default());
        self.state.bal_state.bal_builder = is_amsterdam(&env).then(Bal::new);
        self.state.reset_bal_index();
        state_change::apply(self.chain, planned.number, &mut self.state)?;
        // The block's access list does not include the overrides.
        let access_list = self.state.bal_state.bal_builder.take();
        if let Some(state) = state {
            replaced = Replaced::by(state, self.chain, &env)?;
            let emptied = state.iter().filter(|(_, account)| account.state.is_some());
            change.emptied = emptied.map(|(address, _)| *address).collect();
            apply_state_overrides(state.clone(), &mut self.state)
                .map_err(|error| RpcError::server(error.to_string()))?;
        }
        let beacon_root = overrides.beacon_root.unwrap_or_default();
        let withdrawals = overrides.withdrawals.clone().unwrap_or_default();
        let context = EthBlockExecutionCtx {
            parent_hash: self.parent_hash,
            parent_beacon_block_root: Some(beacon_root),
            ommers: &[],
            withdrawals: Some(Cow::Borrowed(&withdrawals)),
            extra_data: Default::default(),
            tx_count_hint: Some(calls.len()),
            slot_number: None,
        };
        self.state.bal_state.bal_builder = access_list;
        let logs = Metered::new(&self.budget, Logs::new(self.transfers, &env, &self.budget));
        let mut evm = Machine::inspected(self.chain, &mut self.state, env.clone(), logs);
        replaced.apply(evm.precompiles_mut());
        let mut executor = EthBlockExecutor::new(evm, context, self.chain, Receipts);
        executor.apply_pre_execution_changes().map_err(internal)?;
        // The logs of system calls are not shown.
        executor.evm.inspector_mut().inner.take();
        executor.evm.db_mut().bump_bal_index();
        let cap = if self.validates { max_gas_limit(&env.cfg_env) } else { u64::MAX };
        let mut gas = BlockGas::default();
        let mut done = Vec::with_capacity(calls.len());
        for call in calls {
            self.budget.begin_transaction()?;
            let (mut call, left) = (call.clone(), gas.available(&env));
            let sender = call.from.unwrap_or_default();
            let next = executor.evm.db_mut().basic(sender)?.unwrap_or_default().nonce;
            let nonce = *call.nonce.get_or_insert(next);
            let wanted = call.gas.unwrap_or(left.min(cap));
            if wanted > cap {
                return Err(RpcError::params(Refusal::GasCap { cap, gas: wanted }.to_string()));
            }
            if wanted > left {
                let reason = format!("block gas limit reached: remaining: {left}, required: {wanted}");
                return Err(RpcError::new(-38015, reason));
            }
            call.gas = Some(wanted.min(self.gas));
            // A deployment gets its address from the account's nonce, also if the call names another one.
            let tx =
                TxEnv { nonce: next, ..transaction(call.clone(), self.chain.id(), &env, self.validates)? };
            executor.evm.cfg_mut().disable_base_fee = !self.validates && is_free(&tx);
            let refuse =
                |error: EVMError<EvmDatabaseError<RpcError>>| refused_in_simulation(error, &tx, &env);
            // Check the nonce before `revm` does. If both the nonce and the fees are wrong, geth reports the
            // nonce, whereas `revm` would report the fees.
            if self.validates && nonce != next {
                let (tx, state) = (nonce, next);
                return Err(refuse(EVMError::Transaction(if nonce < next {
                    InvalidTransaction::NonceTooLow { tx, state }
                } else {
                    InvalidTransaction::NonceTooHigh { tx, state }
                })));
            }
            let ran = executor.evm.transact_raw(tx.clone().into()).map_err(refuse)?;
            let (result, unsigned) = (ran.result.clone(), unsigned(call, self.chain.id()));
            // A revert's output is also shown as the error's data and message.
            self.budget.hold(
                CALL_BYTES + 4 * (unsigned.raw.len() + result.output().map_or(0, |output| output.len())),
            );
            self.gas = self.gas.saturating_sub(result.tx_gas_used());
            executor.commit_transaction(EthTxResult {
                result: ran,
                blob_gas_used: unsigned.tx.blob_gas_used().unwrap_or_default(),
                tx_type: TxType(unsigned.tx.ty()),
            });
            executor.evm.db_mut().bump_bal_index();
            gas.add(result.gas());
            let logs = executor.evm.inspector_mut().inner.take();
            done.push(ExecutedCall {
                tx: unsigned,
                sender,
                result,
                last_instruction: self.budget.last_instruction(),
                logs,
                capped: wanted > tx.gas_limit,
            });
        }
        let (_, ended) = executor.finish().map_err(internal)?;
        let access_list = self.state.take_built_alloy_bal();
        change.accounts = baton_evm_engine::execution::block::changes(self.take_bundle()).0;
        if let Some(state) = state {
            self.add_overridden_storage(state, &mut change)?;
        }
        let state_root = match &mut self.roots {
            Some(roots) => roots.next(change)?,
            None => B256::ZERO,
        };
        let extra_data = self.chain.extra_data(planned.number, |slot| {
            self.state.basic(PRECOMPILE)?;
            self.state.storage(PRECOMPILE, slot)
        })?;
        let header = Header {
            extra_data,
            block_access_list_hash: access_list.as_deref().map(compute_block_access_list_hash),
            slot_number: is_amsterdam(&env).then_some(env.block_env.slot_num),
            ..self.header(&env, state_root, beacon_root, &withdrawals, &ended, &done)
        };
        let (hash, number) = (header.hash_slow(), header.number);
        self.state.override_block_hashes(BTreeMap::from([(number, hash)]));
        (self.parent, self.parent_hash) = (header.clone(), hash);
        Ok(rpc_block(header, hash, withdrawals, done, self.full_txs))
    }

    /// Adds the present value of every overridden slot to a block's changes.
    ///
    /// The bundle can lack them. It has no account whose storage was only cleared. An override also claims that the
    /// slot held the inverse of its value, so a call that stores that inverse seems to undo the change.
    fn add_overridden_storage(
        &mut self,
        overrides: &StateOverride,
        change: &mut Change,
    ) -> Result<(), RpcError> {
        for (address, overridden) in overrides {
            let Some(slots) = overridden.state.as_ref().or(overridden.state_diff.as_ref()) else { continue };
            let account = self.state.basic(*address)?.filter(|info| !info.is_empty()).map(|info| Account {
                nonce: info.nonce,
                balance: info.balance,
                code_hash: info.code_hash,
                ..Account::EMPTY
            });
            let changed =
                change.accounts.entry(*address).or_insert(AccountChange { account, slots: BTreeMap::new() });
            for slot in slots.keys() {
                let slot = U256::from_be_bytes(slot.0);
                changed.slots.insert(slot, self.state.storage(*address, slot)?);
            }
        }
        Ok(())
    }

    /// Returns the state changes since the previous block.
    fn take_bundle(&mut self) -> BundleState {
        // An override can clear an account, which can then be created. `revm` panics on that transition unless
        // the account counts as unchanged at the start of the bundle.
        for account in self.state.transition_state.iter_mut().flat_map(|all| all.transitions.values_mut()) {
            if account.previous_status == AccountStatus::Changed {
                account.previous_status = AccountStatus::Loaded;
            }
        }
        self.state.merge_transitions(BundleRetention::PlainState);
        self.state.take_bundle()
    }

    /// Returns the EVM environment of a block. If validation is disabled, the base fee defaults to zero, so
    /// that calls need not pay it.
    fn env(&self, planned: &Planned) -> EvmEnv {
        let (chain, parent, overrides) = (self.chain, &self.parent, &planned.overrides);
        // Block 0 and the blocks before an activation can have another recipient than their child.
        let has_rule = chain.fee_rules_at(parent.number + 1).is_some_and(|rules| rules.has_recipient());
        let recipient = if has_rule || parent.beneficiary == chain.fee_recipient() {
            chain.next_fee_recipient(parent)
        } else {
            parent.beneficiary
        };
        let attributes = NextEvmEnvAttributes {
            timestamp: planned.time,
            suggested_fee_recipient: overrides.coinbase.unwrap_or(recipient),
            prev_randao: overrides.random.unwrap_or_default(),
            gas_limit: overrides.gas_limit.unwrap_or_else(|| chain.next_gas_limit(parent)),
            slot_number: Some(planned.number),
        };
        let base_fee = match overrides.base_fee {
            Some(fee) => fee.saturating_to(),
            None if self.validates => chain.next_base_fee(parent),
            None => 0,
        };
        let blobs = Some(chain.blob_params(planned.time));
        let env = EvmEnv::for_eth_next_block(parent, attributes, base_fee, chain, chain.id(), blobs);
        let mut env = chain.with_byte_price(chain.extended(env), parent);
        if let (Some(fee), Some(blobs)) =
            (overrides.blob_base_fee, &mut env.block_env.blob_excess_gas_and_price)
        {
            blobs.blob_gasprice = fee.saturating_to();
        }
        if !self.validates {
            env.cfg_env.tx_gas_limit_cap = Some(u64::MAX);
        }
        let cfg = &mut env.cfg_env;
        cfg.disable_nonce_check = !self.validates;
        cfg.disable_eip3607 = true;
        cfg.disable_block_gas_limit = true;
        env
    }

    fn header(
        &self,
        env: &EvmEnv,
        state_root: B256,
        beacon_root: B256,
        withdrawals: &Withdrawals,
        ended: &BlockExecutionResult<Receipt>,
        done: &[ExecutedCall],
    ) -> Header {
        let block = &env.block_env;
        let mut logs_bloom = Bloom::ZERO;
        ended.receipts.iter().for_each(|receipt| logs_bloom.accrue_bloom(receipt.bloom_ref()));
        let timestamp = block.timestamp.saturating_to();
        let raw: Vec<_> = done.iter().map(|call| &call.tx.raw).collect();
        let has_requests = self.chain.is_prague_active_at_timestamp(timestamp);
        Header {
            parent_hash: self.parent_hash,
            beneficiary: block.beneficiary,
            state_root,
            transactions_root: ordered_trie_root_encoded(&raw),
            receipts_root: calculate_receipt_root(&ended.receipts),
            logs_bloom,
            number: block.number.saturating_to(),
            gas_limit: block.gas_limit,
            gas_used: ended.gas_used,
            timestamp,
            mix_hash: block.prevrandao.unwrap_or_default(),
            base_fee_per_gas: Some(block.basefee),
            withdrawals_root: Some(if withdrawals.is_empty() {
                EMPTY_WITHDRAWALS
            } else {
                calculate_withdrawals_root(withdrawals)
            }),
            blob_gas_used: Some(ended.blob_gas_used),
            excess_blob_gas: Some(block.blob_excess_gas_and_price.map_or(0, |blobs| blobs.excess_blob_gas)),
            parent_beacon_block_root: Some(beacon_root),
            requests_hash: has_requests.then(|| ended.requests.requests_hash()),
            ..Header::default()
        }
    }
}

/// Converts a call into an EVM transaction. If validation is disabled, a missing blob fee defaults to the
/// block's blob gas price.
fn transaction(
    call: TransactionRequest,
    chain_id: u64,
    env: &EvmEnv,
    validates: bool,
) -> Result<TxEnv, RpcError> {
    let mut tx = runnable(call, chain_id)?;
    if (tx.tx_type, tx.max_fee_per_blob_gas) == (BLOBS, 0) && !validates {
        let blobs = env.block_env.blob_excess_gas_and_price;
        tx.max_fee_per_blob_gas = blobs.map_or(0, |blobs| blobs.blob_gasprice);
    }
    Ok(tx)
}

/// Returns the RLP size of a block, in bytes.
fn size(header: &Header, withdrawals: &Withdrawals, done: &[ExecutedCall]) -> usize {
    let list = |payload: usize| payload + alloy_rlp::length_of_length(payload);
    // In a block body, a typed transaction is wrapped in an RLP string.
    let of_tx = |call: &ExecutedCall| match call.tx.raw.first() {
        Some(first) if *first >= alloy_rlp::EMPTY_LIST_CODE => call.tx.raw.len(),
        _ => list(call.tx.raw.len()),
    };
    let no_uncles = 1;
    list(header.length() + list(done.iter().map(of_tx).sum()) + no_uncles + withdrawals.length())
}

fn rpc_block(
    header: Header,
    hash: B256,
    withdrawals: Withdrawals,
    done: Vec<ExecutedCall>,
    full_txs: bool,
) -> SimulatedBlock {
    let size = size(&header, &withdrawals, &done);
    let mut header = alloy_rpc_types_eth::Header::new(header);
    (header.hash, header.size) = (hash, Some(U256::from(size)));
    let transactions = if full_txs {
        let txs = done.iter().enumerate().map(|(index, call)| Transaction {
            effective_gas_price: Some(call.tx.tx.effective_gas_price(header.base_fee_per_gas)),
            inner: Recovered::new_unchecked(call.tx.tx.clone(), call.sender),
            block_hash: Some(hash),
            block_number: Some(header.number),
            transaction_index: Some(index as u64),
            block_timestamp: Some(header.timestamp),
        });
        BlockTransactions::Full(txs.collect())
    } else {
        BlockTransactions::Hashes(done.iter().map(|call| *call.tx.tx.tx_hash()).collect())
    };
    let mut log_index = 0;
    let calls = done.into_iter().enumerate().map(|(index, call)| {
        let hash = *call.tx.tx.tx_hash();
        let logs = (log_index..).zip(call.logs).map(|(log_index, inner)| Log {
            inner,
            block_hash: Some(header.hash),
            block_number: Some(header.number),
            block_timestamp: Some(header.timestamp),
            transaction_hash: Some(hash),
            transaction_index: Some(index as u64),
            log_index: Some(log_index),
            removed: false,
        });
        let logs: Vec<Log> = logs.collect();
        log_index += logs.len() as u64;
        outcome(call.result, call.last_instruction, logs, call.capped)
    });
    let calls = calls.collect();
    SimulatedBlock {
        inner: Block { header, uncles: vec![], transactions, withdrawals: Some(withdrawals) },
        calls,
    }
}

fn outcome(result: ExecutionResult, last: Instruction, logs: Vec<Log>, capped: bool) -> SimCallResult {
    let gas_used = result.tx_gas_used();
    // The minimum cost of calldata (EIP-7623) can exceed the gas that was spent.
    let max_used_gas = Some(result.gas().total_gas_spent().max(gas_used));
    let status = result.is_success();
    let (return_data, error) = match result {
        ExecutionResult::Success { output, .. } => (output.into_data(), None),
        ExecutionResult::Revert { output, .. } => {
            let message = RpcError::reverted(&output).message;
            (output.clone(), Some(SimulateError { code: 3, message, data: Some(output) }))
        }
        ExecutionResult::Halt { reason, .. } => {
            let why = if capped { " (gas limit was capped by the RPC server's global gas cap)" } else { "" };
            let message = last.halt_message(reason) + why;
            (Default::default(), Some(SimulateError { code: -32015, message, data: None }))
        }
    };
    SimCallResult { return_data, logs, gas_used, max_used_gas, status, error }
}
