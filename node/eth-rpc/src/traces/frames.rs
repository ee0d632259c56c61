//! Records the call frames of a transaction, and writes them in the nested form of `callTracer`.

use std::rc::Rc;

use alloy_primitives::{Address, Bytes, Log, U64, U256};
use baton_evm_engine::execution::machine::mint;
use revm::Inspector;
use revm::bytecode::opcode;
use revm::context::result::ResultGas;
use revm::context::{ContextTr, JournalTr, TxEnv};
use revm::inspector::JournalExt;
use revm::interpreter::interpreter_types::InputsTr;
use revm::interpreter::{
    CallInputs, CallOutcome, CallScheme, CreateInputs, CreateOutcome, CreateScheme, InstructionResult,
    Interpreter, InterpreterResult,
};

use super::gas_split::GasSplit;
use crate::budget::{Budget, Json};
use crate::error::RpcError;
use crate::faults::{Instruction, REVERTED};
use crate::minting::{self, Transfer};

/// Memory per frame, excluding its input and output. The list is copied when it grows.
const FRAME_BYTES: usize = 2 * size_of::<Frame>();

/// Memory per log, excluding its data.
const LOG_BYTES: usize = 384;

/// Selects the events to record.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Selection {
    pub(super) only_top_call: bool,
    pub(super) logs: bool,
    pub(super) precompiles: Precompiles,
}

/// Selects the calls to precompiles that are recorded. The outermost call and calls to the mint precompile always are.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Precompiles {
    #[default]
    All,
    /// `DELEGATECALL` and `CALLCODE` only, as in `flatCallTracer`.
    Delegated,
    /// Calls with a value only, as in Parity's traces.
    WithValue,
}

impl Precompiles {
    pub(super) fn omits(self, inputs: &CallInputs, context: &impl ContextTr) -> bool {
        let is_omitted = match self {
            Self::All => false,
            Self::Delegated => matches!(inputs.scheme, CallScheme::Call | CallScheme::StaticCall),
            Self::WithValue => inputs.call_value().is_zero(),
        };
        is_omitted && context.journal_ref().precompile_addresses().contains(&inputs.bytecode_address)
    }
}

/// Selects the frames that stay in memory, so that the others cannot exhaust a request's budget. The ancestors of a
/// selected frame stay too, without input and output.
pub(super) enum Keep {
    All,
    /// The frames with these ordinals, which are sorted.
    Ordinals(Vec<usize>),
    /// The frames that meet a condition when they end, without input and output.
    Outlines(Box<dyn Fn(&Frame) -> bool>),
}

impl Keep {
    fn has_data(&self, frame: &Frame) -> bool {
        matches!(self, Self::All | Self::Ordinals(_)) && self.selects(frame)
    }

    fn selects(&self, frame: &Frame) -> bool {
        match self {
            Self::All => true,
            Self::Ordinals(ordinals) => ordinals.binary_search(&frame.ordinal).is_ok(),
            Self::Outlines(condition) => condition(frame),
        }
    }
}

/// A call, a creation or a self-destruction.
#[derive(Debug, Default)]
pub(super) struct Frame {
    pub(super) op: u8,
    /// Number of enclosing frames.
    pub(super) depth: usize,
    /// Number of frames that began earlier in the transaction.
    pub(super) ordinal: usize,
    /// The frame's index among its siblings.
    position: usize,
    pub(super) from: Address,
    /// `None` for a failed creation.
    pub(super) to: Option<Address>,
    /// The address of a creation whose code has run, even if it failed.
    pub(super) attempted: Option<Address>,
    /// `None` for a static call.
    pub(super) value: Option<U256>,
    pub(super) gas: u64,
    pub(super) gas_used: u64,
    pub(super) split: GasSplit,
    pub(super) input: Bytes,
    pub(super) output: Bytes,
    /// `None` for a self-destruction.
    pub(super) status: Option<InstructionResult>,
    pub(super) error: Option<String>,
    /// Number of frames directly below this one.
    pub(super) children: usize,
    logs: Vec<FrameLog>,
}

#[derive(Debug)]
struct FrameLog {
    log: Log,
    /// The log's index in its block.
    index: usize,
    /// Number of calls that the frame had made before the log.
    position: usize,
}

impl Frame {
    pub(super) fn kind(&self) -> &'static str {
        opcode::OpCode::name_by_op(self.op)
    }

    /// Moves `path` from the previous frame to this one. A path is a frame's index among its siblings, preceded by
    /// those of its ancestors.
    pub(super) fn advance(&self, path: &mut Vec<usize>) {
        path.truncate(self.depth.saturating_sub(1));
        path.extend((self.depth > 0).then_some(self.position));
    }

    /// Writes the fields that `callTracer` shows, except for the logs and calls.
    fn write(&self, json: &mut Json) {
        json.field("type", self.kind()).field("from", self.from).optional("to", self.to);
        json.field("gas", U64::from(self.gas)).field("gasUsed", U64::from(self.gas_used));
        json.optional("value", self.value).field("input", &self.input);
        json.optional("output", (!self.output.is_empty()).then_some(&self.output));
        json.optional("error", self.error.as_ref());
        if self.error.as_deref() == Some(REVERTED) {
            let message = RpcError::reverted(&self.output).message;
            let reason = message.split_once(": ").map(|(_, reason)| reason);
            json.optional("revertReason", reason.filter(|reason| !reason.is_empty()));
        }
    }

    fn write_logs(&self, json: &mut Json) {
        json.key("logs").raw("[");
        for FrameLog { log, index, position } in &self.logs {
            json.element().raw("{").field("address", log.address).field("topics", log.topics());
            json.field("data", &log.data.data).field("index", U64::from(*index));
            json.field("position", U64::from(*position)).raw("}");
        }
        json.raw("]");
    }
}

/// Returns each frame with whether its effects were reverted, because it or an enclosing frame has failed.
pub(super) fn with_reverted(frames: &[Frame]) -> impl Iterator<Item = (&Frame, bool)> {
    // The depth of the outermost failed frame that encloses the current one.
    let mut failed_at = None;
    frames.iter().map(move |frame| {
        failed_at =
            failed_at.filter(|depth| *depth < frame.depth).or(frame.error.as_ref().map(|_| frame.depth));
        (frame, failed_at.is_some())
    })
}

/// An inspector that records call frames.
pub(super) struct Frames {
    selection: Selection,
    pub(super) keep: Keep,
    /// Number of frames that have begun.
    count: usize,
    budget: Rc<Budget>,
    /// Number of logs that earlier transactions of the block emitted.
    earlier_logs: usize,
    /// The frames in the order in which they began. A flat list needs no recursion at a depth of 1024.
    pub(super) all: Vec<Frame>,
    /// For each running frame, its index in `all`, or `None` if it is not recorded.
    running: Vec<Option<usize>>,
    last: Instruction,
    /// The frame for the last `SELFDESTRUCT` instruction. It is recorded if the instruction succeeds.
    destruction: Option<Frame>,
}

baton_ports::debug_with!(Frames { selection });

impl Frames {
    pub(super) fn new(selection: Selection, budget: &Rc<Budget>, earlier_logs: usize) -> Self {
        let (budget, last) = (Rc::clone(budget), Instruction::default());
        Self {
            selection,
            keep: Keep::All,
            count: 0,
            budget,
            earlier_logs,
            all: Vec::new(),
            running: Vec::new(),
            last,
            destruction: None,
        }
    }

    /// Returns the index of the innermost running frame, if that frame is recorded.
    pub(super) fn current(&self) -> Option<usize> {
        self.running.last().copied().flatten()
    }

    /// Adds the outermost frame if the transaction has ended before it. In Amsterdam, a transaction can lack the gas
    /// for the accounts that it creates.
    pub(super) fn complete(&mut self, tx: &TxEnv, gas: &ResultGas) {
        if self.count > 0 {
            return;
        }
        let to = tx.kind.to().copied();
        let frame = Frame {
            op: if to.is_some() { opcode::CALL } else { opcode::CREATE },
            from: tx.caller,
            to,
            attempted: to.is_none().then(|| tx.caller.create(tx.nonce)),
            value: Some(tx.value),
            split: GasSplit::entered_with(tx.gas_limit.saturating_sub(gas.total_gas_spent())),
            status: Some(InstructionResult::OutOfGas),
            error: self.last.error(InstructionResult::OutOfGas),
            ..Frame::default()
        };
        if let Some(index) = self.add(frame, tx.data.len(), || tx.data.clone()) {
            self.discard_unselected(index);
        }
    }

    /// Sets the gas of the outermost frame to that of the transaction, which includes intrinsic gas and refunds.
    pub(super) fn settle(&mut self, gas: u64, gas_used: u64) {
        if let Some(root) = self.all.first_mut() {
            (root.gas, root.gas_used) = (gas, gas_used);
        }
    }

    /// Writes the frames as a tree. `extend` adds further fields to the frame with the given index.
    pub(super) fn write(&self, json: &mut Json, mut extend: impl FnMut(usize, &mut Json)) {
        for (index, (frame, is_reverted)) in with_reverted(&self.all).enumerate() {
            if json.has_failed() {
                return;
            }
            frame.write(if index == 0 { json.raw("{") } else { json.element().raw("{") });
            if !is_reverted && !frame.logs.is_empty() {
                frame.write_logs(json);
            }
            extend(index, json);
            if frame.children > 0 {
                json.key("calls").raw("[");
                continue;
            }
            json.raw("}");
            for _ in self.all.get(index + 1).map_or(0, |next| next.depth)..frame.depth {
                json.raw("]}");
            }
        }
    }

    /// Records a frame below the current one, and returns its index. `input` is only called within the budget.
    fn add(&mut self, frame: Frame, input_len: usize, input: impl FnOnce() -> Bytes) -> Option<usize> {
        let mut frame = Frame { depth: self.running.len(), ordinal: self.count, ..frame };
        if (self.selection.only_top_call && frame.depth > 0) || !self.budget.record(FRAME_BYTES) {
            return None;
        }
        if self.keep.has_data(&frame) && self.budget.record(input_len) {
            frame.input = input();
        }
        if let Some(parent) = self.current() {
            frame.position = self.all[parent].children;
            self.all[parent].children += 1;
        }
        self.count += 1;
        self.all.push(frame);
        Some(self.all.len() - 1)
    }

    /// Records a frame that runs no code.
    fn add_ended(&mut self, frame: Frame) {
        if let Some(index) = self.add(frame, 0, Bytes::new) {
            self.discard_unselected(index);
        }
    }

    /// Removes a frame that has ended, unless it or a frame below it is selected.
    fn discard_unselected(&mut self, index: usize) {
        if index + 1 == self.all.len() && !self.keep.selects(&self.all[index]) {
            self.all.pop();
            self.budget.refund(FRAME_BYTES);
        }
    }

    /// Ends the current frame. `attempted` is the address of a creation.
    fn end(&mut self, result: &InterpreterResult, attempted: Option<Address>) {
        // A constructor that destroys itself ends with the result `Return`.
        if let Some(frame) = self.destruction.take().filter(|_| result.result.is_ok()) {
            self.add_ended(frame);
        }
        let Some(index) = self.running.pop().flatten() else { return };
        let frame = &mut self.all[index];
        frame.status = Some(result.result);
        frame.error = self.last.error(result.result);
        frame.attempted = attempted;
        frame.to = frame.to.or(attempted.filter(|_| frame.error.is_none()));
        frame.gas_used = frame.gas;
        frame.split.execution = frame.gas;
        if result.result.is_ok_or_revert() {
            let spent = frame.gas.saturating_sub(result.gas.remaining());
            frame.split.execution = spent.saturating_sub(result.gas.state_gas_spilled());
            // A revert returns the gas that has paid for new state.
            frame.gas_used = frame.split.execution;
            if result.result.is_ok() {
                frame.gas_used = spent;
                frame.split.state = result.gas.state_gas_spent();
            }
            if self.keep.has_data(frame) && self.budget.record(result.output.len()) {
                frame.output = result.output.clone();
            }
        }
        self.discard_unselected(index);
    }
}

impl<CTX: ContextTr<Journal: JournalExt>> Inspector<CTX> for Frames {
    fn step(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        self.last = Instruction::next(interp);
        if self.last.op == opcode::SELFDESTRUCT {
            let from = interp.input.target_address();
            let to = interp.stack.peek(0).ok().map(|word| Address::from_word(word.into()));
            let value = context.journal_ref().evm_state().get(&from).map(|account| account.info.balance);
            self.destruction = Some(Frame { op: opcode::SELFDESTRUCT, from, to, value, ..Frame::default() });
        }
    }

    fn log(&mut self, context: &mut CTX, log: Log) {
        if let Some(current) = self.current()
            && self.selection.logs
            && self.budget.record(LOG_BYTES + log.data.data.len())
        {
            // The journal already contains this log, and no longer contains reverted ones.
            let index = self.earlier_logs + context.journal_ref().logs().len().saturating_sub(1);
            let frame = &mut self.all[current];
            frame.logs.push(FrameLog { log, index, position: frame.children });
        }
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let (op, from, value) = match inputs.scheme {
            CallScheme::Call => (opcode::CALL, inputs.caller, Some(inputs.call_value())),
            CallScheme::StaticCall => (opcode::STATICCALL, inputs.caller, None),
            CallScheme::CallCode => (opcode::CALLCODE, inputs.target_address, Some(inputs.call_value())),
            CallScheme::DelegateCall => {
                (opcode::DELEGATECALL, inputs.target_address, Some(inputs.call_value()))
            }
        };
        let (to, gas) = (inputs.bytecode_address, inputs.gas_limit);
        let is_skipped = !self.running.is_empty()
            && to != mint::ADDRESS
            && self.selection.precompiles.omits(inputs, context);
        let split = GasSplit::entered_with(inputs.reservoir);
        let frame = Frame { op, from, to: Some(to), value, gas, split, ..Frame::default() };
        let index = if is_skipped {
            None
        } else {
            self.add(frame, inputs.input.len(), || inputs.input.bytes(context))
        };
        self.running.push(index);
        None
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        if let Some(Transfer { from, to, value }) = minting::transfer(context, inputs, outcome) {
            let (op, status) = (opcode::CALL, Some(InstructionResult::Stop));
            self.add_ended(Frame { op, from, to: Some(to), value: Some(value), status, ..Frame::default() });
        }
        self.end(&outcome.result, None);
    }

    fn create(&mut self, _: &mut CTX, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        let frame = Frame {
            op: if inputs.scheme() == CreateScheme::Create { opcode::CREATE } else { opcode::CREATE2 },
            from: inputs.caller(),
            value: Some(inputs.value()),
            gas: inputs.gas_limit(),
            split: GasSplit::entered_with(inputs.reservoir()),
            ..Frame::default()
        };
        let index = self.add(frame, inputs.init_code().len(), || inputs.init_code().clone());
        self.running.push(index);
        None
    }

    fn create_end(&mut self, _: &mut CTX, _: &CreateInputs, outcome: &mut CreateOutcome) {
        self.end(&outcome.result, outcome.address);
    }
}
