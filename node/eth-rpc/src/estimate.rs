//! `eth_estimateGas`: binary search for the lowest gas limit at which a transaction succeeds.

use alloy_eips::BlockId;
use alloy_evm::call::{CallError, caller_gas_allowance};
use alloy_primitives::{TxKind, U256};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{BlockOverrides, TransactionRequest};
use baton_evm_engine::rules::tx::max_gas_limit;
use baton_evm_engine::rules::upcoming::Upcoming;
use revm::DatabaseRef;
use revm::context::TxEnv;
use revm::context::result::{EVMError, ExecutionResult, HaltReason, InvalidTransaction};

use super::Api;
use super::budget::Work;
use super::error::RpcError;
use super::reasons::refused;
use super::request::check_blob_fee;
use super::sandbox::Sandbox;
use super::view::View;

/// The gas of a transfer to an existing account. Before Amsterdam, no transaction needs less.
pub(super) const TRANSFER_GAS: u64 = 21_000;

/// Gas stipend that the callee receives in a call with value.
const STIPEND: u64 = 2_300;

/// Maximum relative amount by which an estimate may exceed the true minimum.
const ESTIMATE_ERROR: f64 = 0.015;

impl Api {
    /// Handles `eth_estimateGas`.
    ///
    /// By default, the transaction runs on the latest state, as in geth, but with the number and time of the next
    /// block, because it cannot enter an earlier one.
    pub(super) fn estimate_gas(
        &self,
        request: TransactionRequest,
        id: Option<BlockId>,
        state: Option<StateOverride>,
        overrides: Option<BlockOverrides>,
    ) -> Result<u64, RpcError> {
        check_blob_fee(&request)?;
        let sandbox = if id.is_some() { self.sandbox(id, Work::Call)? } else { self.empty_next_block()? };
        let may_be_later =
            overrides.is_none() && sandbox.db.db.pending.as_ref().is_some_and(|block| !block.txs.is_empty());
        let is_overridden = overrides.is_some();
        let mut sandbox = sandbox.overridden(state, overrides)?;
        let requested = request.gas.filter(|gas| *gas >= TRANSFER_GAS);
        let (mut cap, usable) =
            (max_gas_limit(&sandbox.env.cfg_env), self.shared.chain().usable_gas(&sandbox.env));
        // The pool of a chain without a base fee refuses more.
        if !is_overridden && usable < sandbox.env.block_env.gas_limit {
            cap = cap.min(usable);
        }
        let most = requested.unwrap_or(sandbox.env.block_env.gas_limit).min(cap).min(self.config.call_gas);
        let tx = self.sendable(&mut sandbox, request)?;
        let gas = estimate(&mut sandbox, &tx, most)?;
        if may_be_later { allow_for_later_block(&mut sandbox, &tx, gas, most) } else { Ok(gas) }
    }

    /// Returns a sandbox with the latest state and the environment of the next block.
    fn empty_next_block(&self) -> Result<Sandbox<'_>, RpcError> {
        let (head, hash) = self.header_with_state(None)?;
        let chain = &self.shared.chain();
        let mut env = Upcoming::expected(chain, &head, &self.shared.clock).env;
        // Clients derive their fees from either block.
        env.block_env.basefee = env.block_env.basefee.min(head.base_fee_per_gas.unwrap_or_default());
        let view = View::after(self, head.number, &self.budget(Work::Call));
        let mut sandbox = Sandbox::new(chain.clone(), view, env);
        sandbox.begin_block(hash)?;
        Ok(sandbox)
    }
}

/// Raises an estimate for the pending block, so that it also suffices in the block after it.
///
/// A pending transaction may already have paid for a write that a contract makes once per block or timestamp. If the
/// estimated transaction misses that block, it pays for the write itself.
fn allow_for_later_block(
    sandbox: &mut Sandbox<'_>,
    tx: &TxEnv,
    gas: u64,
    most: u64,
) -> Result<u64, RpcError> {
    sandbox.env.block_env.number += U256::ONE;
    sandbox.env.block_env.timestamp += U256::ONE;
    sandbox.env.block_env.slot_num += 1;
    if succeeds(attempt(sandbox, tx, gas)?.as_ref()) {
        return Ok(gas);
    }
    // A transaction that is only valid in the pending block keeps its estimate.
    let later = estimate(sandbox, tx, most).unwrap_or(gas);
    sandbox.budget().result().map(|()| later.max(gas))
}

/// Runs a transaction with the given gas limit. Returns `None` if the limit is too low for the transaction to
/// start. To start, a transaction must cover both its intrinsic gas and the minimum cost of its calldata
/// (EIP-7623).
fn attempt(sandbox: &mut Sandbox<'_>, tx: &TxEnv, gas: u64) -> Result<Option<ExecutionResult>, RpcError> {
    match sandbox.run_new(&TxEnv { gas_limit: gas, ..tx.clone() })? {
        Ok(done) => Ok(Some(done.result)),
        Err(EVMError::Transaction(
            InvalidTransaction::CallGasCostMoreThanGasLimit { .. }
            | InvalidTransaction::GasFloorMoreThanGasLimit { .. },
        )) => Ok(None),
        Err(error) => {
            let error = refused(error, tx, &sandbox.env);
            Err(RpcError { message: format!("failed with {gas} gas: {}", error.message), ..error })
        }
    }
}

fn succeeds(result: Option<&ExecutionResult>) -> bool {
    result.is_some_and(ExecutionResult::is_success)
}

/// Returns whether a transaction is a plain transfer that runs no code.
fn is_transfer(sandbox: &Sandbox<'_>, tx: &TxEnv) -> Result<bool, RpcError> {
    let TxKind::Call(to) = tx.kind else { return Ok(false) };
    let account = sandbox.db.basic_ref(to)?;
    Ok(tx.data.is_empty() && account.is_none_or(|account| account.is_empty_code_hash()))
}

fn estimate(sandbox: &mut Sandbox<'_>, tx: &TxEnv, most: u64) -> Result<u64, RpcError> {
    let mut high = most;
    if tx.gas_price > 0 {
        let allowance = caller_gas_allowance(&mut sandbox.db, tx).map_err(|error| match error {
            CallError::InsufficientFunds(_) => RpcError::server("insufficient funds for transfer"),
            CallError::Database(error) => error,
        })?;
        high = high.min(allowance);
    }
    // A plain transfer needs only one run. If it creates an account in Amsterdam, or fails, the search follows.
    if is_transfer(sandbox, tx)?
        && let Ok(Some(result)) = attempt(sandbox, tx, TRANSFER_GAS)
        && result.is_success()
    {
        return Ok(result.tx_gas_used());
    }
    let first = match attempt(sandbox, tx, high)? {
        Some(result) if result.is_success() => result,
        Some(ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), .. }) | None => {
            return Err(RpcError::server(format!("gas required exceeds allowance ({high})")));
        }
        Some(failed) => return sandbox.budget().last_instruction().output(failed).map(|_| high),
    };
    let mut low = first.tx_gas_used().saturating_sub(1);
    // The minimum cost of calldata (EIP-7623) can exceed the gas that was spent.
    let likely = (first.gas().total_gas_spent().max(first.tx_gas_used()) + STIPEND) * 64 / 63;
    if likely < high {
        if succeeds(attempt(sandbox, tx, likely)?.as_ref()) {
            high = likely;
        } else {
            low = likely;
        }
    }
    while low + 1 < high && (high - low) as f64 / high as f64 >= ESTIMATE_ERROR {
        // Bias the search towards `low`, because the required gas limit is usually only slightly above the
        // gas used.
        let middle = (low + (high - low) / 2).min(low.saturating_mul(2));
        if succeeds(attempt(sandbox, tx, middle)?.as_ref()) {
            high = middle;
        } else {
            low = middle;
        }
    }
    Ok(high)
}
