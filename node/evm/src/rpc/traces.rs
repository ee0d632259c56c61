//! The `debug_trace*` methods, which re-execute transactions with a tracer.

use alloy_eips::BlockId;
use alloy_evm::block::SystemCaller;
use alloy_evm::{EvmFactory, ToTxEnv, eth::EthEvmFactory};
use alloy_primitives::{B256, KECCAK256_EMPTY};
use alloy_rpc_types_eth::TransactionRequest;
use alloy_rpc_types_trace::geth::{
    GethDebugTracingCallOptions, GethDebugTracingOptions, GethTrace, PreStateFrame, TraceResult,
};
use revm::context::TxEnv;
use revm::database::CacheDB;
use revm::state::EvmState;
use revm::{DatabaseCommit, DatabaseRef};
use revm_inspectors::tracing::{DebugInspector, TransactionContext};

use super::Api;
use super::calls::Sandbox;
use super::error::RpcError;
use super::reasons::refused;
use crate::database::StateAt;
use crate::tables::BlockRecord;

impl Api {
    /// Returns a sandbox with the state just before the block's first transaction.
    pub(super) fn before(&self, block: &BlockRecord) -> Result<Sandbox<'_>, RpcError> {
        let parent = block.header.number.checked_sub(1);
        let parent = parent.ok_or_else(|| RpcError::server("genesis is not traceable"))?;
        self.block_with_state(Some(parent.into()))?;
        let mut db = CacheDB::new(StateAt::after(self.backend.as_ref(), parent));
        let env = self.shared.chain.env_of(&block.header);
        let mut evm = EthEvmFactory::default().create_evm(&mut db, env.clone());
        let mut system = SystemCaller::new(self.shared.chain.as_ref());
        system
            .apply_blockhashes_contract_call(block.header.parent_hash, &mut evm)
            .and_then(|()| system.apply_beacon_root_contract_call(Some(B256::ZERO), &mut evm))
            .map_err(|error| RpcError::new(-32603, error.to_string()))?;
        drop(evm);
        Ok(Sandbox::new(db, env))
    }

    /// Traces a transaction and commits its changes to the sandbox.
    fn trace(
        sandbox: &mut Sandbox<'_>,
        tx: TxEnv,
        options: GethDebugTracingOptions,
        context: Option<TransactionContext>,
    ) -> Result<GethTrace, RpcError> {
        let bad = |error: &dyn std::fmt::Display| RpcError::params(error.to_string());
        let mut inspector = DebugInspector::new(options).map_err(|error| bad(&error))?;
        let done = sandbox.inspect(&tx, &mut inspector)?;
        let block = &sandbox.env.block_env;
        let trace = inspector.get_result(context, &tx, block, &done, &mut sandbox.db);
        let mut trace = trace.map_err(|error| RpcError::new(-32603, error.to_string()))?;
        if let GethTrace::PreStateTracer(frame) = &mut trace {
            add_code_hashes(frame, sandbox, &done.state)?;
        }
        sandbox.db.commit(done.state);
        Ok(trace)
    }

    /// Traces all transactions of a block, or just the one at index `only`.
    fn trace_up_to(
        &self,
        block: &BlockRecord,
        only: Option<usize>,
        options: &GethDebugTracingOptions,
    ) -> Result<Vec<TraceResult>, RpcError> {
        let bodies = self.bodies(block)?;
        let mut sandbox = self.before(block)?;
        let mut traces = Vec::new();
        for (index, sent) in bodies.iter().enumerate() {
            let tx: TxEnv = sent.to_tx_env();
            if only.is_some_and(|only| index < only) {
                run_again(&mut sandbox, &tx)?;
                continue;
            }
            let hash = *sent.tx_hash();
            let context = TransactionContext {
                block_hash: Some(block.hash),
                tx_index: Some(index),
                tx_hash: Some(hash),
            };
            let trace = Self::trace(&mut sandbox, tx, options.clone(), Some(context))?;
            traces.push(TraceResult::new_success(trace, Some(hash)));
            if only.is_some() {
                break;
            }
        }
        Ok(traces)
    }

    /// Handles `debug_traceTransaction`.
    pub(super) fn trace_transaction(
        &self,
        hash: &B256,
        options: &GethDebugTracingOptions,
    ) -> Result<GethTrace, RpcError> {
        let missing = || RpcError::server("transaction not found");
        let (block, index) = self.place(hash)?.ok_or_else(missing)?;
        match self.trace_up_to(&block, Some(index), options)?.pop() {
            Some(TraceResult::Success { result, .. }) => Ok(result),
            _ => Err(missing()),
        }
    }

    /// Handles `debug_traceBlockByNumber` and `debug_traceBlockByHash`.
    pub(super) fn trace_block(
        &self,
        id: BlockId,
        options: &GethDebugTracingOptions,
    ) -> Result<Vec<TraceResult>, RpcError> {
        let block = self.block(id)?.ok_or_else(|| RpcError::server("block not found"))?;
        self.trace_up_to(&block, None, options)
    }

    /// Handles `debug_traceCall`.
    pub(super) fn trace_call(
        &self,
        request: TransactionRequest,
        id: Option<BlockId>,
        options: GethDebugTracingCallOptions,
    ) -> Result<GethTrace, RpcError> {
        let block = self.block_with_state(id)?;
        let GethDebugTracingCallOptions { tracing_options, state_overrides, block_overrides, .. } = options;
        let mut sandbox = self.sandbox(&block, state_overrides, block_overrides)?;
        let tx = self.callable(&mut sandbox.env, request)?;
        Self::trace(&mut sandbox, tx, tracing_options, None)
    }
}

/// Re-executes a transaction without tracing, and commits its changes to the sandbox.
pub(super) fn run_again(sandbox: &mut Sandbox<'_>, tx: &TxEnv) -> Result<(), RpcError> {
    let done = sandbox.run(tx).map_err(|error| refused(error, tx, &sandbox.env))?;
    sandbox.db.commit(done.state);
    Ok(())
}

/// Adds code hashes to a prestate trace, because clients cache code by hash.
///
/// In diff mode, the trace has a second part, `post`, with the state after the transaction. An account in
/// `post` gets a code hash only if the transaction changed the account's code.
fn add_code_hashes(
    frame: &mut PreStateFrame,
    sandbox: &Sandbox<'_>,
    changed: &EvmState,
) -> Result<(), RpcError> {
    let before = |address| -> Result<B256, RpcError> {
        let account = sandbox.db.basic_ref(address)?;
        Ok(account.map_or(KECCAK256_EMPTY, |account| account.code_hash))
    };
    let (pre, post) = match frame {
        PreStateFrame::Default(accounts) => (&mut accounts.0, None),
        PreStateFrame::Diff(diff) => {
            // Like geth, omit accounts that did not exist before the transaction.
            for address in diff.pre.keys().copied().collect::<Vec<_>>() {
                if sandbox.db.basic_ref(address)?.is_none_or(|account| account.is_empty()) {
                    diff.pre.remove(&address);
                }
            }
            (&mut diff.pre, Some(&mut diff.post))
        }
    };
    for (address, account) in pre {
        account.code_hash = Some(before(*address)?).filter(|hash| *hash != KECCAK256_EMPTY);
    }
    for (address, account) in post.into_iter().flatten() {
        let (before, after) = (before(*address)?, changed.get(address).map(|account| account.info.code_hash));
        account.code_hash = after.filter(|after| *after != before);
    }
    Ok(())
}
