//! geth's names of opcodes, and its messages for failed instructions and call frames.

use std::borrow::Cow;

use alloy_primitives::Bytes;
use revm::bytecode::opcode::{self, OpCode};
use revm::context::result::{ExecutionResult, HaltReason};
use revm::interpreter::interpreter_types::{Jumps, LoopControl};
use revm::interpreter::{InstructionResult, Interpreter, SuccessOrHalt};

use crate::error::RpcError;
use crate::reasons::halted;

pub(super) const REVERTED: &str = "execution reverted";

/// An instruction that is about to run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Instruction {
    pub(super) op: u8,
    stack_len: usize,
    /// The byte after `DUPN`, `SWAPN` or `EXCHANGE` (EIP-8024).
    immediate: Option<u8>,
}

impl Instruction {
    #[inline]
    pub(super) fn next(interp: &Interpreter) -> Self {
        let op = interp.bytecode.opcode();
        let immediate = matches!(op, opcode::DUPN..=opcode::EXCHANGE).then(|| {
            interp.bytecode.original_byte_slice().get(interp.bytecode.pc() + 1).copied().unwrap_or(0)
        });
        Self { op, stack_len: interp.stack.len(), immediate }
    }

    /// Returns the error of an instruction of EIP-8024 that has failed for its immediate or for a short stack.
    fn immediate_error(self, result: InstructionResult) -> Option<String> {
        use InstructionResult::{InvalidImmediateEncoding, OpcodeNotFound, StackOverflow, StackUnderflow};
        let (immediate, stack_len) = (self.immediate?, self.stack_len);
        if !matches!(result, InvalidImmediateEncoding | OpcodeNotFound | StackOverflow | StackUnderflow) {
            return None;
        }
        // geth checks this depth before it decodes the immediate.
        let least = if self.op == opcode::DUPN { 1 } else { 2 };
        let depth = usize::from(immediate.wrapping_add(145));
        let (row, column) = (usize::from(immediate ^ 143) / 16, usize::from(immediate ^ 143) % 16);
        let required = match self.op {
            _ if stack_len < least => least,
            _ if matches!(result, InvalidImmediateEncoding | OpcodeNotFound) => {
                return Some(format!("invalid opcode: {} (operand: {immediate:#04x})", self.name()));
            }
            opcode::DUPN => depth,
            opcode::SWAPN => depth + 1,
            _ if row < column => column + 2,
            _ => 30 - row,
        };
        (stack_len < required).then(|| format!("stack underflow ({stack_len} <=> {required})"))
    }

    pub(super) fn name(self) -> Cow<'static, str> {
        match OpCode::new(self.op) {
            Some(known) => known.as_str().into(),
            None => format!("opcode {:#x} not defined", self.op).into(),
        }
    }

    /// Returns the output of a call that ended at this instruction, or the error for its revert or halt.
    pub(super) fn output(self, result: ExecutionResult) -> Result<Bytes, RpcError> {
        match result {
            ExecutionResult::Success { output, .. } => Ok(output.into_data()),
            ExecutionResult::Revert { output, .. } => Err(RpcError::reverted(&output)),
            ExecutionResult::Halt { reason, .. } => Err(RpcError::server(self.halt_message(reason))),
        }
    }

    /// Returns the error of a call that halted at this instruction.
    pub(super) fn halt_message(self, reason: HaltReason) -> String {
        match reason {
            HaltReason::PrecompileErrorWithContext(message) => message,
            reason => self.error(reason.clone().into()).unwrap_or_else(|| halted(&reason)),
        }
    }

    /// Returns the error of a frame that ended at this instruction, or `None` if the frame succeeded.
    pub(super) fn error(self, result: InstructionResult) -> Option<String> {
        if let Some(error) = self.immediate_error(result) {
            return Some(error);
        }
        let (inputs, outputs) = OpCode::new(self.op).map_or((0, 0), |op| (op.inputs(), op.outputs()));
        let stack_len = self.stack_len;
        Some(match result {
            result if result.is_ok() => return None,
            InstructionResult::Revert => REVERTED.to_owned(),
            // revm reports both failures of `DUP` as an overflow.
            InstructionResult::StackUnderflow | InstructionResult::StackOverflow
                if stack_len < usize::from(inputs) =>
            {
                format!("stack underflow ({stack_len} <=> {inputs})")
            }
            InstructionResult::StackOverflow => {
                format!(
                    "stack limit reached {stack_len} ({})",
                    1024 + usize::from(inputs) - usize::from(outputs)
                )
            }
            InstructionResult::OpcodeNotFound | InstructionResult::NotActivated => {
                format!("invalid opcode: {}", self.name())
            }
            InstructionResult::ReentrancySentryOOG => {
                "out of gas: not enough gas for reentrancy sentry".to_owned()
            }
            // geth finds these while it computes the instruction's gas.
            InstructionResult::StateChangeDuringStaticCall
            | InstructionResult::CallNotAllowedInsideStatic
                if !matches!(self.op, opcode::TSTORE | opcode::LOG0..=opcode::LOG4) =>
            {
                "out of gas: write protection".to_owned()
            }
            InstructionResult::OutOfGas if self.op == opcode::RETURN => {
                "contract creation code storage out of gas".to_owned()
            }
            result => match SuccessOrHalt::<HaltReason>::from(result) {
                SuccessOrHalt::Halt(reason) => halted(&reason),
                _ => format!("{result:?}"),
            },
        })
    }
}

/// Returns whether a frame has empty code. The EVM then runs one `STOP`, which geth does not show.
pub(super) fn has_no_code(interp: &Interpreter) -> bool {
    interp.bytecode.original_byte_slice().is_empty()
}

/// Returns the result with which the instruction that just ran has failed, if any.
pub(super) fn failure(interp: &mut Interpreter) -> Option<InstructionResult> {
    interp.bytecode.action().as_ref()?.instruction_result().filter(|result| !result.is_ok())
}
