//! The inspector that enforces a budget while the EVM runs.

use std::rc::Rc;

use alloy_primitives::{Address, Log, U256};
use baton_evm_engine::execution::machine;
use revm::Inspector;
use revm::context::{ContextTr, JournalTr, LocalContextTr};
use revm::context_interface::ContextError;
use revm::inspector::{JournalExt, NoOpInspector};
use revm::interpreter::instructions::{GasTable, gas_table_spec};
use revm::interpreter::interpreter_types::{LoopControl, RuntimeFlag};
use revm::interpreter::{
    CallInputs, CallOutcome, CreateInputs, CreateOutcome, Host, InstructionResult, Interpreter,
};

use super::Budget;
use crate::faults::Instruction;

/// Gas between two checks. Reading the clock costs more than most instructions.
const CHECK_INTERVAL_GAS: u64 = 16_384;

/// Memory per journal entry or log, including the map entry that belongs to it and spare capacity.
const ENTRY_BYTES: usize = 320;

/// Speed of the slowest precompile, `modexp` before Osaka.
const PRECOMPILE_GAS_PER_MILLISECOND: u64 = 10_000;

/// Stops the EVM when the budget is spent, and passes all events on to another inspector.
#[derive(Debug)]
pub(crate) struct Metered<I> {
    pub(crate) inner: I,
    budget: Rc<Budget>,
    /// Remaining gas before the current instruction.
    gas_before: u64,
    /// Gas used since the last check.
    unchecked_gas: u64,
    /// The original gas limit of the running precompile call, if that limit was lowered.
    lowered_from: Option<u64>,
    /// Whether `inner` must see each instruction.
    is_traced: bool,
    /// The fixed gas of each opcode, once an untraced frame has run.
    gas_table: Option<GasTable>,
}

impl Metered<NoOpInspector> {
    /// Creates a meter that runs the instructions itself. revm's loop for inspectors takes twice as long.
    pub(crate) fn untraced(budget: &Rc<Budget>) -> Self {
        Self { is_traced: false, ..Self::new(budget, NoOpInspector) }
    }
}

impl<I> Metered<I> {
    pub(crate) fn new(budget: &Rc<Budget>, inner: I) -> Self {
        Self {
            inner,
            budget: Rc::clone(budget),
            gas_before: 0,
            unchecked_gas: 0,
            lowered_from: None,
            is_traced: true,
            gas_table: None,
        }
    }

    /// Checks the budget if that is due, and halts the EVM once it is spent.
    #[inline]
    fn may_continue<CTX>(&mut self, interp: &mut Interpreter, context: &mut CTX) -> bool
    where
        CTX: ContextTr<Journal: JournalExt>,
    {
        if self.unchecked_gas >= CHECK_INTERVAL_GAS {
            self.check(context);
        }
        if !self.budget.has_failed() {
            return true;
        }
        // The error in the context unwinds all frames. The caller reports the budget's error instead.
        *context.error() = Err(ContextError::Custom("the budget is spent".to_owned()));
        interp.bytecode.reset_action();
        interp.halt_fatal();
        false
    }

    /// Runs instructions until a check is due, or the frame calls or ends.
    fn run_until_check<H: Host>(&mut self, interp: &mut Interpreter, host: &mut H) {
        let instructions = &const { machine::instructions::<H>() };
        let gas_table = &*self.gas_table.get_or_insert_with(|| gas_table_spec(interp.runtime_flag.spec_id()));
        let gas_before = interp.gas.remaining();
        let check_at = gas_before.saturating_sub(CHECK_INTERVAL_GAS - self.unchecked_gas);
        let (last, result) = loop {
            let instruction = Instruction::next(interp);
            let result = interp.step(instructions, gas_table, host);
            if result.is_err() || interp.gas.remaining() <= check_at {
                break (instruction, result);
            }
        };
        if let Err(reason) = result
            && interp.bytecode.action().is_none()
        {
            interp.halt(reason);
        }
        self.budget.last_instruction.set(last);
        self.count_gas_since(gas_before, interp);
    }

    #[inline]
    fn count_gas_since(&mut self, gas_before: u64, interp: &Interpreter) {
        let used = gas_before.saturating_sub(interp.gas.remaining());
        self.unchecked_gas = self.unchecked_gas.saturating_add(used);
    }

    #[cold]
    fn check<CTX: ContextTr<Journal: JournalExt>>(&mut self, context: &CTX) {
        self.unchecked_gas = 0;
        let entries = context.journal_ref().journal().len() + context.journal_ref().logs().len();
        // Each frame can also hold return data, which costs as much gas as memory does.
        let memory = 2 * context.local().shared_memory_buffer().borrow().len();
        self.budget.check_memory(memory + entries * ENTRY_BYTES);
        self.budget.check_time();
    }

    /// Lowers the gas of a precompile call to the amount that fits into the remaining time.
    ///
    /// A precompile cannot be interrupted, but it compares its cost with its gas before it starts.
    fn lower_gas(&mut self, inputs: &mut CallInputs) {
        let millis = u64::try_from(self.budget.time_left().as_millis()).unwrap_or(u64::MAX);
        let most = millis
            .saturating_mul(PRECOMPILE_GAS_PER_MILLISECOND)
            .saturating_add(self.budget.min_precompile_gas);
        if inputs.gas_limit > most {
            self.lowered_from = Some(std::mem::replace(&mut inputs.gas_limit, most));
        }
    }

    /// Returns the gas that `lower_gas` withheld, so that the caller cannot observe the lower limit.
    fn restore_gas(&self, limit: u64, outcome: &mut CallOutcome) {
        if outcome.result.result == InstructionResult::PrecompileOOG {
            self.budget.time_out();
        }
        // The outcome also carries the caller's reservoir of state gas, which must stay.
        let spent = outcome.result.gas.total_gas_spent();
        outcome.result.gas.tracker_mut().set_limit(limit);
        if outcome.result.result.is_ok_or_revert() {
            outcome.result.gas.set_spent(spent);
        } else {
            outcome.result.gas.spend_all();
        }
    }
}

impl<CTX: ContextTr<Journal: JournalExt> + Host, I: Inspector<CTX>> Inspector<CTX> for Metered<I> {
    fn initialize_interp(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        self.inner.initialize_interp(interp, context);
    }

    #[inline]
    fn step(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        if !self.is_traced {
            while !interp.bytecode.is_end() && self.may_continue(interp, context) {
                self.run_until_check(interp, context);
            }
        } else if self.may_continue(interp, context) {
            self.budget.last_instruction.set(Instruction::next(interp));
            self.gas_before = interp.gas.remaining();
            self.inner.step(interp, context);
        }
    }

    #[inline]
    fn step_end(&mut self, interp: &mut Interpreter, context: &mut CTX) {
        self.count_gas_since(self.gas_before, interp);
        self.inner.step_end(interp, context);
    }

    fn log(&mut self, context: &mut CTX, log: Log) {
        self.inner.log(context, log);
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let outcome = self.inner.call(context, inputs);
        if inputs.gas_limit > self.budget.min_precompile_gas
            && context.journal_ref().precompile_addresses().contains(&inputs.bytecode_address)
        {
            self.lower_gas(inputs);
        }
        outcome
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        if let Some(limit) = self.lowered_from.take() {
            self.restore_gas(limit, outcome);
        }
        self.inner.call_end(context, inputs, outcome);
    }

    fn create(&mut self, context: &mut CTX, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.inner.create(context, inputs)
    }

    fn create_end(&mut self, context: &mut CTX, inputs: &CreateInputs, outcome: &mut CreateOutcome) {
        self.inner.create_end(context, inputs, outcome);
    }

    fn selfdestruct(&mut self, contract: Address, target: Address, value: U256) {
        self.inner.selfdestruct(contract, target, value);
    }
}
