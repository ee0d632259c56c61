//! The `debug_trace*` methods, which re-execute transactions with a tracer.
//!
//! The tracers follow geth's output. They write JSON text directly, and charge everything that they record to the
//! request's budget. The `trace_*` and `ots_*` methods in the submodules share the call frames and the writer.

mod actions;
mod erc7562;
mod filter;
mod flat;
mod frames;
mod gas_split;
mod operations;
mod parity;
mod prestate;
mod recorder;
mod steps;
mod timeout;
mod tracer;
mod vm;

use std::rc::Rc;

use alloy_eips::BlockId;
use alloy_primitives::B256;
use alloy_rpc_types_eth::TransactionRequest;
use alloy_rpc_types_trace::geth::{GethDebugTracingCallOptions, GethDebugTracingOptions};
use baton_evm_engine::rules::runnable::Runnable;
use serde_json::value::RawValue;

pub(super) use self::filter::TraceQuery;
use self::steps::StepLogger;
use self::tracer::Tracer;
use super::Api;
use super::budget::{Json, Work};
use super::error::RpcError;
use super::replay::Replay;
use super::sandbox::Sandbox;

/// The position of a traced transaction in the chain. A call has none, and uses the default.
#[derive(Clone, Copy, Debug, Default)]
struct Position {
    block_hash: Option<B256>,
    block_number: u64,
    tx_hash: Option<B256>,
    tx_index: usize,
}

impl Api {
    /// Handles `debug_traceTransaction`.
    pub(super) fn trace_transaction(
        &self,
        hash: &B256,
        options: &GethDebugTracingOptions,
    ) -> Result<Box<RawValue>, RpcError> {
        let (block, index) = self.place(hash)?.ok_or_else(|| RpcError::server("transaction not found"))?;
        let block = self.replay_of(block)?;
        let mut sandbox = self.before(&block, index as u64, Work::Trace)?;
        let mut json = Json::new(sandbox.budget());
        trace_at(&mut sandbox, &block, index, options, &mut json)?;
        json.finish()
    }

    /// Handles `debug_traceBlockByNumber` and `debug_traceBlockByHash`. All transactions share one budget.
    pub(super) fn trace_block(
        &self,
        id: BlockId,
        options: &GethDebugTracingOptions,
    ) -> Result<Box<RawValue>, RpcError> {
        let block = self.replay(id)?;
        let mut sandbox = self.before(&block, 0, Work::BlockTrace)?;
        let mut json = Json::new(sandbox.budget());
        json.raw("[");
        for (index, hash) in block.record.txs.iter().enumerate() {
            json.element().raw("{").field("txHash", hash).key("result");
            trace_at(&mut sandbox, &block, index, options, &mut json)?;
            json.raw("}");
        }
        json.raw("]");
        json.finish()
    }

    /// Handles `debug_traceCall`. The call runs after the block, or before the transaction at `txIndex`.
    pub(super) fn trace_call(
        &self,
        request: TransactionRequest,
        id: Option<BlockId>,
        options: GethDebugTracingCallOptions,
    ) -> Result<Box<RawValue>, RpcError> {
        let sandbox = match options.tx_index {
            Some(index) => self.before(&self.replay(id.unwrap_or_default())?, index, Work::Trace)?,
            None => self.sandbox(id, Work::Trace)?,
        };
        let mut sandbox = sandbox.overridden(options.state_overrides, options.block_overrides)?;
        let tx = self.callable(&mut sandbox, request)?;
        let mut json = Json::new(sandbox.budget());
        trace(&mut sandbox, &tx.into(), &options.tracing_options, Position::default(), &mut json)?;
        json.finish()
    }
}

/// Traces the transaction at `index` in a block.
fn trace_at(
    sandbox: &mut Sandbox<'_>,
    block: &Replay,
    index: usize,
    options: &GethDebugTracingOptions,
    json: &mut Json,
) -> Result<(), RpcError> {
    let tx = block.txs.get(index).ok_or_else(|| RpcError::server("transaction not found"))?;
    let position = Position {
        block_hash: Some(block.record.hash),
        block_number: block.record.header.number,
        tx_hash: Some(*tx.tx_hash()),
        tx_index: index,
    };
    trace(sandbox, &Runnable::of(tx), options, position, json)
}

/// Traces a transaction, writes the trace, and commits the transaction's changes to the sandbox.
fn trace(
    sandbox: &mut Sandbox<'_>,
    tx: &Runnable,
    options: &GethDebugTracingOptions,
    position: Position,
    json: &mut Json,
) -> Result<(), RpcError> {
    if let Some(text) = &options.timeout {
        sandbox.budget().shorten(timeout::parse(text)?);
    }
    let budget = Rc::clone(sandbox.budget());
    let failed = |error: RpcError| {
        if budget.has_failed() {
            error
        } else {
            RpcError { message: format!("tracing failed: {error}"), ..error }
        }
    };
    let done = match options.tracer.as_ref().map(|tracer| tracer.as_str()).filter(|name| !name.is_empty()) {
        Some(name) => {
            let mut tracer = Tracer::new(name, &options.tracer_config.0, sandbox)?;
            let done = sandbox.inspect(tx, &mut tracer).map_err(failed)?;
            tracer.write(sandbox, tx, &done, position, json)?;
            done
        }
        None => {
            let mut logger = StepLogger::begin(options.config, sandbox, json);
            let done = sandbox.inspect(tx, &mut logger).map_err(failed)?;
            logger.end(&done.result);
            done
        }
    };
    sandbox.commit(done);
    sandbox.budget().release();
    sandbox.budget().result()
}
