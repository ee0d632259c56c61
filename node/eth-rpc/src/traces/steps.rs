//! The default tracer, which logs every instruction (`structLogs`).

use std::collections::BTreeMap;
use std::rc::Rc;

use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rpc_types_trace::geth::GethDefaultTracingOptions;
use revm::Inspector;
use revm::bytecode::opcode;
use revm::context::result::ExecutionResult;
use revm::context::{ContextTr, JournalTr};
use revm::interpreter::interpreter_types::{InputsTr, Jumps, LoopControl, ReturnData};
use revm::interpreter::{FrameInput, GasTracker, InstructionResult, Interpreter, InterpreterAction};

use crate::block_gas::is_amsterdam;
use crate::budget::{Budget, Json};
use crate::faults::{Instruction, failure, has_no_code};
use crate::sandbox::Sandbox;

/// Memory per remembered storage slot.
const SLOT_BYTES: usize = 128;

/// Writes each instruction to the result as it runs.
#[derive(Debug)]
pub(super) struct StepLogger<'a> {
    options: GethDefaultTracingOptions,
    is_amsterdam: bool,
    budget: Rc<Budget>,
    json: &'a mut Json,
    /// The size of the result before the first instruction.
    start: usize,
    /// The instruction whose entry is open.
    running: Option<Running>,
    /// The slots that each contract has accessed.
    storage: BTreeMap<Address, BTreeMap<B256, B256>>,
    /// The transaction's refund counter, as last seen at each depth. The EVM counts refunds per frame.
    refunds: Vec<i64>,
}

#[derive(Debug)]
struct Running {
    instruction: Instruction,
    /// The frame's gas before the instruction.
    gas: GasTracker,
    /// The two topmost stack items.
    operands: [U256; 2],
}

impl<'a> StepLogger<'a> {
    pub(super) fn begin(
        options: GethDefaultTracingOptions,
        sandbox: &Sandbox<'_>,
        json: &'a mut Json,
    ) -> Self {
        let start = json.raw("{").key("structLogs").raw("[").written();
        let (storage, refunds) = (BTreeMap::new(), Vec::new());
        let is_amsterdam = is_amsterdam(&sandbox.env);
        Self {
            options,
            is_amsterdam,
            budget: Rc::clone(sandbox.budget()),
            json,
            start,
            running: None,
            storage,
            refunds,
        }
    }

    pub(super) fn end(self, result: &ExecutionResult) {
        self.json.raw("]").field("gas", result.tx_gas_used()).field("failed", !result.is_success());
        if self.is_amsterdam {
            let gas = result.gas();
            self.json.field("regularGasUsed", gas.block_regular_gas_used());
            self.json
                .field("stateGasUsed", gas.block_state_gas_used())
                .field("gasRefund", gas.inner_refunded());
        }
        self.json.field("returnValue", result.output().unwrap_or(&Bytes::new())).raw("}");
    }

    /// Returns whether the entries have exceeded the client's `limit`. As in geth, the limit is in bytes.
    fn is_full(&self) -> bool {
        self.options.limit.is_some_and(|limit| limit > 0 && (self.json.written() - self.start) as u64 > limit)
    }

    fn write_memory(&mut self, memory: &[u8]) {
        self.json.key("memory").raw("[");
        for word in memory.chunks(32) {
            self.json.element().value(B256::right_padding_from(word));
        }
        self.json.raw("]");
    }

    fn write_storage(&mut self, contract: Address, slot: U256, value: U256) {
        let slots = self.storage.entry(contract).or_default();
        if slots.insert(slot.into(), value.into()).is_none() {
            self.budget.record(SLOT_BYTES);
        }
        self.json.field("storage", slots);
    }
}

impl<CTX: ContextTr> Inspector<CTX> for StepLogger<'_> {
    fn step(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        if self.is_full() || has_no_code(interp) {
            return;
        }
        let (instruction, gas) = (Instruction::next(interp), *interp.gas.tracker());
        let operands = [0, 1].map(|index| interp.stack.peek(index).unwrap_or_default());
        self.running = Some(Running { instruction, gas, operands });
        // Earlier blocks keep the name that their traces have always had.
        let is_renamed = self.is_amsterdam && instruction.op == opcode::DIFFICULTY;
        let name = if is_renamed { "PREVRANDAO".into() } else { instruction.name() };
        self.json.element().raw("{").field("pc", interp.bytecode.pc()).field("op", name);
        self.json.field("gas", gas.remaining()).field("depth", context.journal_ref().depth());
        self.json.optional("stateGasReservoir", (gas.reservoir() > 0).then_some(gas.reservoir()));
        if self.options.is_stack_enabled() {
            self.json.field("stack", interp.stack.data());
        }
        let returned = interp.return_data.buffer();
        if self.options.is_return_data_enabled() && !returned.is_empty() {
            self.json.field("returnData", returned);
        }
        let memory = interp.memory.context_memory();
        if self.options.is_memory_enabled() && !memory.is_empty() {
            self.write_memory(&memory);
        }
    }

    fn step_end(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        let Some(Running { instruction, gas, operands: [slot, stored] }) = self.running.take() else {
            return;
        };
        // A revert fails the frame, but not the instruction.
        let failed = failure(interp).filter(|result| *result != InstructionResult::Revert);
        // Gas that pays for new state, because the reservoir is empty, is no cost of execution.
        let before = gas.remaining() + gas.state_gas_spilled();
        let used = before.saturating_sub(interp.gas.remaining() + interp.gas.state_gas_spilled());
        let cost = match (failed, interp.bytecode.action()) {
            (Some(_), _) => 0,
            // geth counts the gas passed to a call, but not the gas passed to a creation.
            (_, Some(InterpreterAction::NewFrame(FrameInput::Create(inputs)))) => {
                used.saturating_sub(inputs.gas_limit())
            }
            _ => used,
        };
        let error = failed.and_then(|result| instruction.error(result));
        self.json.field("gasCost", cost).optional("error", error);
        let state_cost = interp.gas.state_gas_spent() - gas.state_gas_spent();
        self.json.optional("stateGasCost", (failed.is_none() && state_cost != 0).then_some(state_cost));
        if self.options.is_storage_enabled() && failed.is_none() {
            let contract = interp.input.target_address();
            match instruction.op {
                opcode::SLOAD => self.write_storage(contract, slot, interp.stack.peek(0).unwrap_or_default()),
                opcode::SSTORE => self.write_storage(contract, slot, stored),
                _ => {}
            }
        }
        self.refunds.resize(context.journal_ref().depth().saturating_sub(1), 0);
        let of_callers = self.refunds.last().copied().unwrap_or_default();
        self.refunds.push(of_callers + interp.gas.refunded());
        // geth shows the counter before the instruction. Earlier blocks keep the counter after it.
        let refund = of_callers + if self.is_amsterdam { gas.refunded() } else { interp.gas.refunded() };
        self.json.optional("refund", (refund > 0).then_some(refund)).raw("}");
    }
}
