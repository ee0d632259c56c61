//! Parity's `vmTrace`: every instruction with its effects, nested by call. It is written while the EVM runs.
//!
//! An instruction has a `sub` exactly if `trace` lists the call or creation that it began. Otterscan relies on this
//! to match the two.

use std::ops::Range;

use alloy_primitives::{Bytes, U256};
use alloy_rpc_types_trace::parity::{MemoryDelta, StorageDelta, VmExecutedOperation};
use revm::Inspector;
use revm::bytecode::opcode::{self, OpCode};
use revm::context::ContextTr;
use revm::interpreter::interpreter_types::{Jumps, LoopControl, ReturnData};
use revm::interpreter::{
    CallInputs, CallOutcome, CreateInputs, CreateOutcome, InstructionResult, Interpreter, InterpreterAction,
};

use super::frames::Precompiles;
use crate::budget::Json;
use crate::faults::failure;

/// An instruction whose effects have not been written.
#[derive(Debug)]
struct Running {
    op: u8,
    pc: usize,
    gas: u64,
    /// The memory that the instruction reads as a word, or can write.
    memory: Range<usize>,
    store: Option<StorageDelta>,
}

/// A frame that has begun.
#[derive(Debug)]
enum Level {
    /// A call to a precompile that `trace` omits.
    Hidden,
    /// Nothing has been written, and the frame may have no code.
    Entered,
    /// The list of instructions is open. The last one waits if it began another frame.
    Listing { waiting: Option<Running> },
}

#[derive(Debug)]
pub(super) struct VmTrace<'a> {
    json: &'a mut Json,
    /// The size of the result before the trace.
    start: usize,
    levels: Vec<Level>,
    running: Option<Running>,
}

/// Returns the memory range of an instruction, given its operands.
fn memory_range(op: u8, operand: impl Fn(usize) -> U256) -> Range<usize> {
    let at = |index| operand(index).saturating_to::<usize>();
    let (start, len) = match op {
        opcode::MLOAD | opcode::MSTORE => (at(0), 32),
        opcode::MSTORE8 => (at(0), 1),
        opcode::CALLDATACOPY | opcode::CODECOPY | opcode::RETURNDATACOPY | opcode::MCOPY => (at(0), at(2)),
        opcode::EXTCODECOPY => (at(1), at(3)),
        opcode::DELEGATECALL | opcode::STATICCALL => (at(4), at(5)),
        opcode::CALL | opcode::CALLCODE => (at(5), at(6)),
        _ => (0, 0),
    };
    start..start.saturating_add(len)
}

impl Running {
    /// Returns the effects of the instruction, which has just completed.
    fn effects(self, interp: &Interpreter) -> VmExecutedOperation {
        let (stack, memory) = (interp.stack.data(), interp.memory.context_memory());
        let pushed = OpCode::new(self.op).map_or(0, |op| usize::from(op.outputs()));
        let (off, data) = (self.memory.start, memory.get(self.memory).filter(|data| !data.is_empty()));
        VmExecutedOperation {
            used: interp.gas.remaining(),
            push: stack[stack.len().saturating_sub(pushed)..].to_vec(),
            mem: data.map(|data| MemoryDelta { off, data: Bytes::copy_from_slice(data) }),
            store: self.store,
        }
    }
}

impl<'a> VmTrace<'a> {
    pub(super) fn new(json: &'a mut Json) -> Self {
        Self { start: json.written(), json, levels: Vec::new(), running: None }
    }

    /// Completes the trace of a transaction that may have ended before its first frame.
    pub(super) fn finish(self) {
        if self.json.written() == self.start {
            self.json.raw(r#"{"code":"0x","ops":[]}"#);
        }
    }

    fn begin_list(&mut self, code: Bytes) {
        if let Some(level @ Level::Entered) = self.levels.last_mut() {
            *level = Level::Listing { waiting: None };
            self.json.raw("{").field("code", code).key("ops").raw("[");
        }
    }

    fn enter(&mut self, level: Level) {
        // The root of a batch has no code, and its calls appear as instructions without effects.
        self.begin_list(Bytes::new());
        if let Some(Level::Listing { waiting: None }) = self.levels.last() {
            self.json.element().raw(r#"{"pc":0,"op":"CALL","cost":0,"ex":null,"sub":"#);
        }
        self.levels.push(level);
    }

    fn leave(&mut self) {
        self.begin_list(Bytes::new());
        match self.levels.pop() {
            Some(Level::Listing { waiting: Some(_) }) => self.json.raw(r#","ex":null}]}"#),
            Some(Level::Listing { waiting: None }) => self.json.raw("]}"),
            Some(Level::Hidden | Level::Entered) | None => self.json.raw("null"),
        };
        if let Some(Level::Listing { waiting: None }) = self.levels.last() {
            self.json.raw("}");
        }
    }
}

impl<CTX: ContextTr> Inspector<CTX> for VmTrace<'_> {
    fn initialize_interp(&mut self, interp: &mut Interpreter, _: &mut CTX) {
        self.begin_list(interp.bytecode.original_bytes());
    }

    fn step(&mut self, interp: &mut Interpreter, _: &mut CTX) {
        if let Some(Level::Listing { waiting }) = self.levels.last_mut()
            && let Some(mut call) = waiting.take()
        {
            // A call overwrites only as much memory as it returned.
            call.memory.end = call.memory.start + call.memory.len().min(interp.return_data.buffer().len());
            self.json.field("ex", call.effects(interp)).raw("}");
        }
        let (op, pc) = (interp.bytecode.opcode(), interp.bytecode.pc());
        let operand = |index| interp.stack.peek(index).unwrap_or_default();
        // The EVM runs a `STOP` beyond the end of the code, which is not shown.
        self.running = (pc < interp.bytecode.original_byte_slice().len()).then(|| Running {
            op,
            pc,
            gas: interp.gas.remaining(),
            memory: memory_range(op, operand),
            store: (op == opcode::SSTORE).then(|| StorageDelta { key: operand(0), val: operand(1) }),
        });
    }

    fn step_end(&mut self, interp: &mut Interpreter, _: &mut CTX) {
        let Some(running) = self.running.take() else { return };
        self.json.element().raw("{").field("pc", running.pc).field("op", OpCode::name_by_op(running.op));
        self.json.field("cost", running.gas.saturating_sub(interp.gas.remaining())).key("sub");
        if matches!(interp.bytecode.action(), Some(InterpreterAction::NewFrame(_))) {
            if let Some(Level::Listing { waiting }) = self.levels.last_mut() {
                *waiting = Some(running);
            }
            return;
        }
        let has_run = failure(interp).is_none_or(|result| result == InstructionResult::Revert);
        self.json.raw("null").field("ex", has_run.then(|| running.effects(interp))).raw("}");
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let is_hidden = !self.levels.is_empty() && Precompiles::WithValue.omits(inputs, context);
        self.enter(if is_hidden { Level::Hidden } else { Level::Entered });
        None
    }

    fn call_end(&mut self, _: &mut CTX, _: &CallInputs, _: &mut CallOutcome) {
        self.leave();
    }

    fn create(&mut self, _: &mut CTX, _: &mut CreateInputs) -> Option<CreateOutcome> {
        self.enter(Level::Entered);
        None
    }

    fn create_end(&mut self, _: &mut CTX, _: &CreateInputs, _: &mut CreateOutcome) {
        self.leave();
    }
}
