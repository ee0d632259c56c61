//! Converts call frames to Parity's traces.
//!
//! Unlike in `flatCallTracer`, the gas of the outermost trace excludes intrinsic gas and refunds.

use alloy_rpc_types_trace::parity::{
    Action, CallAction, CallOutput, CallType, CreateAction, CreateOutput, CreationMethod,
    LocalizedTransactionTrace, SelfdestructAction, TraceOutput, TransactionTrace,
};
use baton_evm_engine::state::tables::BlockRecord;
use revm::bytecode::opcode;
use revm::interpreter::InstructionResult;

use super::frames::Frame;

/// Returns the traces of a transaction, in the order in which its frames began.
pub(super) fn traces(frames: &[Frame]) -> impl Iterator<Item = TransactionTrace> {
    let mut path = Vec::new();
    frames.iter().map(move |frame| {
        frame.advance(&mut path);
        TransactionTrace { trace_address: path.clone(), ..trace(frame) }
    })
}

/// Returns the trace of a frame, without its `traceAddress`.
pub(super) fn trace(frame: &Frame) -> TransactionTrace {
    TransactionTrace {
        action: action(frame),
        error: frame.status.and_then(error),
        result: output(frame),
        subtraces: frame.children,
        trace_address: vec![],
    }
}

/// Like `traces`, with the position of the transaction at `index` in `block`.
pub(super) fn located(
    frames: &[Frame],
    block: &BlockRecord,
    index: usize,
) -> impl Iterator<Item = LocalizedTransactionTrace> {
    traces(frames).map(move |trace| LocalizedTransactionTrace {
        trace,
        block_hash: Some(block.hash),
        block_number: Some(block.header.number),
        transaction_hash: block.txs.get(index).copied(),
        transaction_position: Some(index as u64),
    })
}

fn action(frame: &Frame) -> Action {
    let (from, gas, input) = (frame.from, frame.gas, frame.input.clone());
    let (to, value) = (frame.to.unwrap_or_default(), frame.value.unwrap_or_default());
    let call = |call_type, input| Action::Call(CallAction { from, call_type, gas, input, to, value });
    let create =
        |creation_method, init| Action::Create(CreateAction { from, gas, init, value, creation_method });
    match frame.op {
        opcode::SELFDESTRUCT => {
            Action::Selfdestruct(SelfdestructAction { address: from, balance: value, refund_address: to })
        }
        opcode::CREATE => create(CreationMethod::Create, input),
        opcode::CREATE2 => create(CreationMethod::Create2, input),
        opcode::CALLCODE => call(CallType::CallCode, input),
        opcode::DELEGATECALL => call(CallType::DelegateCall, input),
        opcode::STATICCALL => call(CallType::StaticCall, input),
        _ => call(CallType::Call, input),
    }
}

/// Returns the result of a frame that returned or reverted. A reverted creation has the result of a call.
fn output(frame: &Frame) -> Option<TraceOutput> {
    frame.status.filter(|status| status.is_ok() || *status == InstructionResult::Revert)?;
    let (gas_used, output) = (frame.gas_used, frame.output.clone());
    Some(match frame.to.filter(|_| matches!(frame.op, opcode::CREATE | opcode::CREATE2)) {
        Some(address) => TraceOutput::Create(CreateOutput { address, code: output, gas_used }),
        None => TraceOutput::Call(CallOutput { gas_used, output }),
    })
}

/// Returns Parity's message for a failed frame.
fn error(status: InstructionResult) -> Option<String> {
    use InstructionResult as Status;
    let message = match status {
        _ if status.is_ok() => return None,
        Status::Revert => "Reverted",
        Status::OutOfGas
        | Status::MemoryOOG
        | Status::MemoryLimitOOG
        | Status::PrecompileOOG
        | Status::InvalidOperandOOG
        | Status::ReentrancySentryOOG
        | Status::CreateContractSizeLimit
        | Status::CreateInitCodeSizeLimit => "Out of gas",
        Status::OpcodeNotFound
        | Status::InvalidFEOpcode
        | Status::NotActivated
        | Status::InvalidImmediateEncoding => "Bad instruction",
        Status::InvalidJump => "Bad jump destination",
        Status::StackUnderflow => "Stack underflow",
        Status::StackOverflow => "Out of stack",
        Status::OutOfOffset => "Out of bounds",
        Status::StateChangeDuringStaticCall | Status::CallNotAllowedInsideStatic => {
            "Mutable Call In Static Context"
        }
        Status::OutOfFunds => "Insufficient balance for transfer",
        Status::CallTooDeep => "Max call depth exceeded",
        Status::CreateCollision => "Contract address collision",
        Status::CreateContractStartingWithEF => "Invalid code",
        Status::NonceOverflow => "Nonce overflow",
        Status::PrecompileError => "Built-in failed",
        other => return Some(format!("{other:?}")),
    };
    Some(message.to_owned())
}
