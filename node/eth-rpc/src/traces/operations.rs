//! Otterscan's methods that replay a transaction.

use alloy_primitives::{Address, B256, Bytes};
use alloy_rpc_types_trace::otterscan::{InternalOperation, OperationType, TraceEntry};
use revm::bytecode::opcode;

use super::frames::{Frame, Keep, with_reverted};
use super::recorder::Recorded;
use crate::Api;
use crate::error::RpcError;
use crate::table::Answer;

fn not_found(hash: &B256) -> RpcError {
    RpcError::server(format!("transaction {hash} not found"))
}

/// Returns the recipient of a frame. Otterscan requires one even for a failed creation.
fn recipient(frame: &Frame) -> Address {
    frame.to.or(frame.attempted).unwrap_or_default()
}

fn operation(frame: &Frame) -> Option<InternalOperation> {
    let value = frame.value.unwrap_or_default();
    let kind = match frame.op {
        _ if frame.depth == 0 => return None,
        opcode::CALL if !value.is_zero() => OperationType::OpTransfer,
        opcode::SELFDESTRUCT => OperationType::OpSelfDestruct,
        opcode::CREATE => OperationType::OpCreate,
        opcode::CREATE2 => OperationType::OpCreate2,
        _ => return None,
    };
    Some(InternalOperation { r#type: kind, from: frame.from, to: recipient(frame), value })
}

fn entry(frame: &Frame) -> TraceEntry {
    TraceEntry {
        r#type: frame.kind().to_owned(),
        depth: u32::try_from(frame.depth).unwrap_or(u32::MAX),
        from: frame.from,
        to: recipient(frame),
        value: frame.value.filter(|_| frame.op != opcode::DELEGATECALL),
        input: frame.input.clone(),
        output: frame.output.clone(),
    }
}

impl Api {
    fn recorded(&self, hash: &B256, keep: Keep) -> Result<Recorded, RpcError> {
        self.record_calls(hash, keep)?.ok_or_else(|| not_found(hash))
    }

    /// Handles `ots_getInternalOperations`: the transfers, creations and self-destructions below the outermost call.
    ///
    /// An operation has no status. Unlike in Erigon, one with a value is therefore omitted if it was reverted.
    pub(crate) fn internal_operations(&self, hash: &B256) -> Answer {
        let recorded = self.recorded(hash, Keep::Outlines(Box::new(|frame| operation(frame).is_some())))?;
        recorded.list(with_reverted(&recorded.frames).filter_map(|(frame, is_reverted)| {
            operation(frame).filter(|operation| !is_reverted || operation.value.is_zero())
        }))
    }

    /// Handles `ots_traceTransaction`.
    pub(crate) fn call_entries(&self, hash: &B256) -> Answer {
        let recorded = self.recorded(hash, Keep::All)?;
        recorded.list(recorded.frames.iter().map(entry))
    }

    /// Handles `ots_getTransactionError`: the revert data, which is empty unless the transaction reverted.
    pub(crate) fn revert_data(&self, hash: &B256) -> Result<Bytes, RpcError> {
        let (block, index) = self.place(hash)?.ok_or_else(|| not_found(hash))?;
        if self.indexed(block.header.number)?.receipt(index)?.success {
            return Ok(Bytes::new());
        }
        Ok(self
            .recorded(hash, Keep::Ordinals(vec![0]))?
            .frames
            .first()
            .map(|root| root.output.clone())
            .unwrap_or_default())
    }
}
