//! The `trace_*` methods, which report executions in Parity's format. Details follow reth.

use alloy_eips::BlockId;
use alloy_primitives::{B256, Bytes};
use alloy_rpc_types_eth::state::StateOverride;
use alloy_rpc_types_eth::{BlockOverrides, TransactionRequest};
use alloy_rpc_types_trace::parity::{LocalizedTransactionTrace, StateDiff, TraceType};
use baton_evm_engine::rules::envelope;
use baton_evm_engine::rules::runnable::Runnable;
use revm_inspectors::tracing::parity::populate_state_diff;
use serde_json::value::RawValue;

use super::actions::{located, traces};
use super::frames::Keep;
use super::recorder::Recorder;
use crate::Api;
use crate::budget::{Json, Work};
use crate::error::RpcError;
use crate::params::Number;
use crate::replay::Replay;
use crate::sandbox::Sandbox;
use crate::table::{Answer, to_raw};

/// The result for a transaction that this node does not know.
fn unknown() -> Answer {
    to_raw(&None::<()>)
}

/// Traces the transactions of a block that has begun in `sandbox`, until `visit` returns `false`.
fn visit_block(
    mut sandbox: Sandbox<'_>,
    block: &Replay,
    mut visit: impl FnMut(LocalizedTransactionTrace) -> bool,
) -> Result<(), RpcError> {
    for (index, tx) in block.txs.iter().enumerate() {
        let (frames, done) = Recorder::calls(&mut sandbox, &Runnable::of(tx), Keep::All)?;
        if !located(&frames, &block.record, index).all(&mut visit) {
            break;
        }
        sandbox.commit(done);
        sandbox.budget().release();
    }
    sandbox.budget().result()
}

/// Runs a transaction, commits it to the sandbox, and writes the fields of its result into an open object.
fn write_results(
    sandbox: &mut Sandbox<'_>,
    tx: &Runnable,
    types: &[TraceType],
    json: &mut Json,
) -> Result<(), RpcError> {
    let steps = if types.contains(&TraceType::VmTrace) {
        Some(json.key("vmTrace"))
    } else {
        json.key("vmTrace").raw("null");
        None
    };
    let has_calls = types.contains(&TraceType::Trace);
    let mut recorder = Recorder::new(sandbox, has_calls, steps);
    let done = sandbox.inspect(tx, &mut recorder)?;
    let frames = recorder.finish(tx, &done);
    json.field("output", done.result.output().unwrap_or(&Bytes::new())).key("trace").raw("[");
    for trace in traces(&frames) {
        sandbox.budget().result()?;
        json.element().value(trace);
    }
    let mut diff = types.contains(&TraceType::StateDiff).then(StateDiff::default);
    if let Some(diff) = &mut diff {
        populate_state_diff(diff, &sandbox.db, &done.state)?;
    }
    json.raw("]").field("stateDiff", diff);
    sandbox.commit(done);
    sandbox.budget().release();
    sandbox.budget().result()
}

/// Returns the results of one transaction as an object. `hash` is set for an executed transaction.
fn results(mut sandbox: Sandbox<'_>, tx: &Runnable, hash: Option<&B256>, types: &[TraceType]) -> Answer {
    let mut json = Json::new(sandbox.budget());
    write_results(&mut sandbox, tx, types, json.raw("{").optional("transactionHash", hash))?;
    json.raw("}");
    json.finish()
}

impl Api {
    /// Handles `trace_transaction`.
    pub(crate) fn parity_transaction(&self, hash: &B256) -> Answer {
        let Some(recorded) = self.record_calls(hash, Keep::All)? else { return unknown() };
        recorded.list(located(&recorded.frames, &recorded.block, recorded.index))
    }

    /// Handles `trace_get`, which selects a call by its `traceAddress`.
    pub(crate) fn parity_get(
        &self,
        hash: &B256,
        path: &[Number],
    ) -> Result<Option<LocalizedTransactionTrace>, RpcError> {
        let Some(recorded) = self.record_calls(hash, Keep::All)? else { return Ok(None) };
        let path: Vec<usize> =
            path.iter().map(|index| usize::try_from(index.0).unwrap_or(usize::MAX)).collect();
        let mut all = located(&recorded.frames, &recorded.block, recorded.index);
        Ok(all.find(|found| found.trace.trace_address == path))
    }

    /// Handles `trace_block`. There are no block rewards, so an empty block has no traces and needs no state.
    pub(crate) fn parity_block(&self, id: BlockId) -> Answer {
        self.list_for_block(id, |sandbox, block, json| {
            visit_block(sandbox, block, |trace| !json.element().value(trace).has_failed())
        })
    }

    /// Handles `trace_replayBlockTransactions`.
    pub(crate) fn parity_replay_block(&self, id: BlockId, types: &[TraceType]) -> Answer {
        self.list_for_block(id, |mut sandbox, block, json| {
            for tx in &block.txs {
                json.element().raw("{").field("transactionHash", tx.tx_hash());
                write_results(&mut sandbox, &Runnable::of(tx), types, json)?;
                json.raw("}");
            }
            Ok(())
        })
    }

    /// Returns the list whose elements `write` produces from the state before a block.
    fn list_for_block(
        &self,
        id: BlockId,
        write: impl FnOnce(Sandbox<'_>, &Replay, &mut Json) -> Result<(), RpcError>,
    ) -> Answer {
        let block = self.replay(id)?;
        if block.txs.is_empty() {
            return to_raw(&[(); 0]);
        }
        let sandbox = self.before(&block, 0, Work::ParityTrace)?;
        let mut json = Json::new(sandbox.budget());
        write(sandbox, &block, json.raw("["))?;
        json.raw("]");
        json.finish()
    }

    /// Handles `trace_replayTransaction`.
    pub(crate) fn parity_replay(&self, hash: &B256, types: &[TraceType]) -> Answer {
        let Some((block, index)) = self.place(hash)? else { return unknown() };
        let block = self.replay_of(block)?;
        let sandbox = self.before(&block, index as u64, Work::ParityTrace)?;
        results(sandbox, &Runnable::of(&block.txs[index]), Some(hash), types)
    }

    /// Handles `trace_rawTransaction`.
    pub(crate) fn parity_raw(&self, raw: &[u8], types: &[TraceType], id: Option<BlockId>) -> Answer {
        let tx = Runnable::of(&envelope::executed(raw, None)?);
        if tx.gas_limit > self.config.call_gas {
            let most = self.config.call_gas;
            return Err(RpcError::limit(format!("the gas limit is above {most}, this node's eth.call_gas")));
        }
        results(self.sandbox(id, Work::ParityTrace)?, &tx, None, types)
    }

    /// Handles `trace_call`.
    pub(crate) fn parity_call(
        &self,
        request: TransactionRequest,
        types: &[TraceType],
        id: Option<BlockId>,
        state: Option<StateOverride>,
        overrides: Option<BlockOverrides>,
    ) -> Answer {
        let mut sandbox = self.sandbox(id, Work::ParityTrace)?.overridden(state, overrides)?;
        let tx = Runnable::from(self.callable(&mut sandbox, request)?);
        results(sandbox, &tx, None, types)
    }

    /// Handles `trace_callMany`. Each call runs on the state that the previous ones left, and all share one budget.
    pub(crate) fn parity_calls(
        &self,
        calls: Vec<(TransactionRequest, Vec<TraceType>)>,
        id: Option<BlockId>,
    ) -> Result<Box<RawValue>, RpcError> {
        let mut sandbox = self.sandbox(id, Work::Blocks)?;
        let (env, mut json) = (sandbox.env.clone(), Json::new(sandbox.budget()));
        json.raw("[");
        for (request, types) in calls {
            // A call without a gas price clears the base fee.
            sandbox.env = env.clone();
            let tx = Runnable::from(self.callable(&mut sandbox, request)?);
            write_results(&mut sandbox, &tx, &types, json.element().raw("{"))?;
            json.raw("}");
        }
        json.raw("]");
        json.finish()
    }
}
