//! `eth_call` and `eth_createAccessList`: executing transactions without persisting their effects.

use std::collections::BTreeSet;

use alloy_consensus::Header;
use alloy_eips::BlockId;
use alloy_evm::eth::EthEvmContext;
use alloy_evm::overrides::{apply_block_overrides, apply_state_overrides};
use alloy_evm::{Evm, EvmEnv, EvmFactory, eth::EthEvmFactory};
use alloy_primitives::{Bytes, U256};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{AccessListResult, BlockOverrides, TransactionRequest};
use revm::Inspector;
use revm::context::TxEnv;
use revm::context::result::{EVMError, ExecutionResult, ResultAndState};
use revm::database::CacheDB;
use revm_inspectors::access_list::AccessListInspector;

use super::Api;
use super::error::RpcError;
use super::precompiles::Replaced;
use super::reasons::{output, refused};
use super::request::check_blob_fee;
use crate::database::{ReadError, StateAt};
use crate::tables::BlockRecord;

/// A temporary in-memory overlay on the stored state.
pub(super) type Scratch<'a> = CacheDB<StateAt<'a>>;

/// The state, EVM environment and precompile overrides with which calls run.
pub(super) struct Sandbox<'a> {
    pub(super) db: Scratch<'a>,
    pub(super) env: EvmEnv,
    replaced: Replaced,
}

impl<'a> Sandbox<'a> {
    /// Creates a sandbox without precompile overrides.
    pub(super) fn new(db: Scratch<'a>, env: EvmEnv) -> Self {
        Self { db, env, replaced: Replaced::default() }
    }

    /// Runs a transaction and returns its state changes without committing them.
    pub(super) fn run(&mut self, tx: &TxEnv) -> Result<ResultAndState, EVMError<ReadError>> {
        let mut evm = EthEvmFactory::default().create_evm(&mut self.db, self.env.clone());
        self.replaced.apply(evm.precompiles_mut());
        evm.transact(tx.clone())
    }

    /// Like `run`, with an inspector attached.
    pub(super) fn inspect<'b, I>(&'b mut self, tx: &TxEnv, inspector: I) -> Result<ResultAndState, RpcError>
    where
        I: Inspector<EthEvmContext<&'b mut Scratch<'a>>>,
    {
        let env = self.env.clone();
        let mut evm = EthEvmFactory::default().create_evm_with_inspector(&mut self.db, env, inspector);
        self.replaced.apply(evm.precompiles_mut());
        evm.transact(tx.clone()).map_err(|error| refused(error, tx, &self.env))
    }
}

impl Api {
    /// Creates a sandbox with the state after `block` and that block's environment, then applies the
    /// request's overrides.
    pub(super) fn sandbox(
        &self,
        block: &BlockRecord,
        state: Option<StateOverride>,
        overrides: Option<BlockOverrides>,
    ) -> Result<Sandbox<'_>, RpcError> {
        let db = CacheDB::new(StateAt::after(self.backend.as_ref(), block.header.number));
        let mut sandbox = Sandbox::new(db, self.shared.chain.env_of(&block.header));
        if let Some(overrides) = overrides {
            let unsupported = [
                ("beaconRoot", overrides.beacon_root.is_some()),
                ("withdrawals", overrides.withdrawals.is_some()),
            ];
            if let Some((field, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
                let reason = format!("block override \"{field}\" is not supported for this RPC method");
                return Err(RpcError::params(reason));
            }
            apply_block_overrides(overrides, &mut sandbox.db, &mut sandbox.env.block_env);
        }
        if let Some(state) = state {
            sandbox.replaced = Replaced::by(&state, sandbox.env.cfg_env.spec)?;
            apply_state_overrides(state, &mut sandbox.db)
                .map_err(|error| RpcError::params(error.to_string()))?;
        }
        Ok(sandbox)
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
        let mut sandbox = self.sandbox(&self.block_with_state(id)?, state, overrides)?;
        let tx = self.callable(&mut sandbox.env, request)?;
        let done = sandbox.run(&tx).map_err(|error| {
            let error = refused(error, &tx, &sandbox.env);
            RpcError { message: format!("err: {} (supplied gas {})", error.message, tx.gas_limit), ..error }
        })?;
        output(done.result)
    }

    /// Handles `eth_createAccessList`: finds the accounts and slots that a transaction accesses.
    pub(super) fn access_list(
        &self,
        mut request: TransactionRequest,
        id: Option<BlockId>,
        state: Option<StateOverride>,
    ) -> Result<AccessListResult, RpcError> {
        check_blob_fee(&request)?;
        let mut sandbox = self.sandbox(&self.block_with_state(id)?, state, None)?;
        let mut seen = BTreeSet::new();
        loop {
            let list = request.access_list.clone().unwrap_or_default();
            let mut inspector = AccessListInspector::new(list.clone());
            let tx = self.callable(&mut sandbox.env, request.clone())?;
            let done = sandbox.inspect(&tx, &mut inspector)?;
            let found = inspector.into_access_list();
            // An access list changes the transaction's gas costs, so the transaction may take another path
            // and access other slots. Therefore run the transaction again with the list just found. Stop when
            // the list no longer changes, an earlier list recurs, or the iteration limit is reached.
            if found == list || !seen.insert(format!("{found:?}")) || seen.len() > 16 {
                let gas_used = U256::from(done.result.tx_gas_used());
                let error = match done.result {
                    ExecutionResult::Revert { .. } => Some("execution reverted".to_owned()),
                    result => output(result).err().map(|error| error.message),
                };
                return Ok(AccessListResult { access_list: found, gas_used, error });
            }
            request.access_list = Some(found);
        }
    }

    /// Returns the base fee of the block after `head`.
    pub(super) fn base_fee(head: &Header) -> u64 {
        crate::Chain::next_base_fee(head)
    }
}
