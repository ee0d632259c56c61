//! Collects the logs of a simulated call, and optionally adds a log for each ether transfer.

use std::rc::Rc;

use alloy_evm::EvmEnv;
use alloy_primitives::{Address, B256, Log, LogData, U256};
use revm::Inspector;
use revm::context::{ContextTr, JournalTr};
use revm::interpreter::{CallInputs, CallOutcome, CallScheme, CreateInputs, CreateOutcome};
use revm_inspectors::transfer::{TRANSFER_EVENT_TOPIC, TRANSFER_LOG_EMITTER};

use crate::block_gas::is_amsterdam;
use crate::budget::Budget;
use crate::minting::{self, Transfer};

/// Memory per log, excluding its data, in the call's result, its receipt and the response together.
const LOG_BYTES: usize = 1_024;

/// An inspector that collects logs per call frame and discards those of failed frames.
#[derive(Debug)]
pub(super) struct Logs {
    transfers: bool,
    /// Whether the EVM itself logs transfers (EIP-7708). It never logs mints and burns.
    evm_logs_transfers: bool,
    budget: Rc<Budget>,
    frames: Vec<Vec<Log>>,
    ended: Vec<Log>,
}

impl Logs {
    pub(super) fn new(transfers: bool, env: &EvmEnv, budget: &Rc<Budget>) -> Self {
        Self {
            transfers,
            evm_logs_transfers: is_amsterdam(env),
            budget: Rc::clone(budget),
            frames: Vec::new(),
            ended: Vec::new(),
        }
    }

    /// Takes the logs of the last call.
    pub(super) fn take(&mut self) -> Vec<Log> {
        self.frames.clear();
        std::mem::take(&mut self.ended)
    }

    fn add(&mut self, log: Log) {
        self.budget.hold(LOG_BYTES + log.data.data.len());
        if let Some(frame) = self.frames.last_mut() {
            frame.push(log);
        }
    }

    fn transfer(&mut self, from: Address, to: Address, value: U256) {
        if !self.evm_logs_transfers {
            self.add_transfer(from, to, value);
        }
    }

    fn add_transfer(&mut self, from: Address, to: Address, value: U256) {
        if self.transfers && !value.is_zero() {
            let topics = vec![TRANSFER_EVENT_TOPIC, from.into_word(), to.into_word()];
            let data = LogData::new_unchecked(topics, B256::from(value).into());
            self.add(Log { address: TRANSFER_LOG_EMITTER, data });
        }
    }

    fn end(&mut self, succeeded: bool) {
        let logs = self.frames.pop().filter(|_| succeeded).unwrap_or_default();
        self.frames.last_mut().unwrap_or(&mut self.ended).extend(logs);
    }
}

impl<CTX: ContextTr> Inspector<CTX> for Logs {
    fn log(&mut self, _: &mut CTX, log: Log) {
        self.add(log);
    }

    fn call(&mut self, _: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.frames.push(vec![]);
        // Skip `CALLCODE`, which transfers value from an account to itself.
        if let Some(value) = inputs.transfer_value().filter(|_| inputs.scheme != CallScheme::CallCode) {
            self.transfer(inputs.transfer_from(), inputs.transfer_to(), value);
        }
        None
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        if let Some(Transfer { from, to, value }) = minting::transfer(context, inputs, outcome) {
            self.add_transfer(from, to, value);
        }
        self.end(outcome.result.is_ok());
    }

    fn create(&mut self, context: &mut CTX, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.frames.push(vec![]);
        // A read error can be ignored here, because the same error makes the call itself fail.
        if let Ok(caller) = context.journal_mut().load_account(inputs.caller()) {
            let address = inputs.created_address(caller.data.info.nonce);
            self.transfer(inputs.caller(), address, inputs.value());
        }
        None
    }

    fn create_end(&mut self, _: &mut CTX, _: &CreateInputs, outcome: &mut CreateOutcome) {
        self.end(outcome.result.is_ok());
    }

    fn selfdestruct(&mut self, contract: Address, target: Address, value: U256) {
        self.transfer(contract, target, value);
    }
}
