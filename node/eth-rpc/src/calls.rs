//! `eth_call` and `eth_createAccessList`: executing transactions without persisting their effects.

use alloy_eips::BlockId;
use alloy_primitives::{Bytes, U256};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{AccessListResult, BlockOverrides, TransactionRequest};
use revm::context::result::ExecutionResult;
use revm_inspectors::access_list::AccessListInspector;

use super::Api;
use super::budget::Work;
use super::error::RpcError;
use super::reasons::refused;
use super::request::check_blob_fee;
use super::sandbox::Sandbox;

/// Maximum number of access lists that `eth_createAccessList` tries.
const MAX_ACCESS_LISTS: usize = 16;

impl Api {
    /// Creates a sandbox with the state after a block, by default the latest, and that block's environment.
    pub(super) fn sandbox(&self, id: Option<BlockId>, work: Work) -> Result<Sandbox<'_>, RpcError> {
        let (view, env) = self.view(id, &self.budget(work))?;
        Ok(Sandbox::new(self.shared.chain(), view, env))
    }

    /// Handles `eth_call`.
    pub(super) fn call(
        &self,
        request: TransactionRequest,
        id: Option<BlockId>,
        state: Option<StateOverride>,
        overrides: Option<BlockOverrides>,
    ) -> Result<Bytes, RpcError> {
        check_blob_fee(&request)?;
        let mut sandbox = self.sandbox(id, Work::Call)?.overridden(state, overrides)?;
        let tx = self.callable(&mut sandbox, request)?;
        let done = sandbox.run_new(&tx)?.map_err(|error| {
            let error = refused(error, &tx, &sandbox.env);
            RpcError { message: format!("err: {} (supplied gas {})", error.message, tx.gas_limit), ..error }
        })?;
        sandbox.budget().last_instruction().output(done.result)
    }

    /// Handles `eth_createAccessList`: finds the accounts and slots that a transaction accesses.
    pub(super) fn access_list(
        &self,
        mut request: TransactionRequest,
        id: Option<BlockId>,
        state: Option<StateOverride>,
    ) -> Result<AccessListResult, RpcError> {
        check_blob_fee(&request)?;
        let mut sandbox = self.sandbox(id, Work::Call)?.overridden(state, None)?;
        // Unlike for `eth_call`, geth completes half a pair of fees.
        match (request.max_fee_per_gas, request.max_priority_fee_per_gas) {
            (None, Some(tip)) if tip > 0 => {
                request.max_fee_per_gas =
                    Some(tip.saturating_add(2 * u128::from(sandbox.env.block_env.basefee)));
            }
            (Some(fee), None) => request.max_priority_fee_per_gas = Some(self.suggested_tip()?.min(fee)),
            _ => {}
        }
        let mut tried = Vec::new();
        loop {
            let list = request.access_list.clone().unwrap_or_default();
            let mut inspector = AccessListInspector::new(list.clone());
            sandbox.budget().hold(list.size());
            tried.push(list);
            let tx = self.sendable(&mut sandbox, request.clone())?;
            let done = sandbox.inspect(&tx, &mut inspector)?;
            let found = inspector.into_access_list();
            // An access list changes the transaction's gas costs, so the transaction may take another path
            // and access other slots. Therefore run the transaction again with the list just found. Stop when
            // the list no longer changes, an earlier list recurs, or the iteration limit is reached.
            if tried.contains(&found) || tried.len() > MAX_ACCESS_LISTS {
                let gas_used = U256::from(done.result.tx_gas_used());
                let error = match done.result {
                    ExecutionResult::Revert { .. } => Some("execution reverted".to_owned()),
                    result => {
                        sandbox.budget().last_instruction().output(result).err().map(|error| error.message)
                    }
                };
                return Ok(AccessListResult { access_list: found, gas_used, error });
            }
            request.access_list = Some(found);
        }
    }
}
