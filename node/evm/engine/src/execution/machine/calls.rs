//! Runs the calls of a transaction of type `0x76`: in order, on shared gas, and all or none of them.
//!
//! ev-reth's versions differ if a call fails:
//!
//! | | 0.4, the default | 0.5 |
//! | --- | --- | --- |
//! | refunds of the earlier calls | forfeited | granted |
//! | nonce, if the first call is a creation | raised | raised only if the last call is the one that fails |

use alloy_evm::Database;
use alloy_evm::eth::EthEvmContext;
use alloy_primitives::{Address, Bytes, KECCAK256_EMPTY, U256};
use revm::Inspector;
use revm::context::result::EVMError;
use revm::context::{JournalTr, LocalContextTr};
use revm::context_interface::journaled_state::account::JournaledAccountTr;
use revm::handler::{FrameResult, Handler};
use revm::inspector::InspectorHandler;
use revm::inspector::handler::{frame_end, frame_start};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::interpreter_action::FrameInit;
use revm::interpreter::{CallInput, CallInputs, CallOutcome, CallScheme, CallValue, FrameInput, GasTracker};

use super::Revm;
use super::handler::{Error, Extended};
use crate::rules::chain::extensions::active;
use crate::rules::ev_tx::Call;

impl<DB: Database, I> Extended<'_, DB, I> {
    /// Runs each call with `run`. Returns the result of the last call that ran, with the gas of the transaction.
    /// Returns `None` if a call lacks the gas to begin, which only Amsterdam charges. All calls are then undone.
    pub(super) fn run_calls(
        &mut self,
        evm: &mut Revm<DB, I>,
        calls: &[Call],
        gas: &mut GasTracker,
        run: impl Fn(&mut Self, &mut Revm<DB, I>, FrameInit) -> Result<FrameResult, Error<DB>>,
    ) -> Result<Option<FrameResult>, Error<DB>> {
        let creates = evm.ctx.tx.kind.is_create();
        let checkpoint = evm.ctx.journaled_state.checkpoint();
        for (index, call) in calls.iter().enumerate() {
            let tx = &mut evm.ctx.tx;
            (tx.kind, tx.value, tx.data) = (call.to, call.value, call.input.clone());
            // In ev-reth, a call finds the memory that the previous call has left.
            if self.extensions.is_strict(self.number) {
                evm.ctx.local.shared_memory_buffer().borrow_mut().clear();
            }
            let Some(frame) = self.first_frame_input(evm, gas)? else {
                evm.ctx.journaled_state.checkpoint_revert(checkpoint);
                if creates {
                    evm.ctx.journaled_state.load_account_mut(evm.ctx.tx.caller)?.data.bump_nonce();
                }
                return Ok(None);
            };
            let mut result = run(self, evm, frame)?;
            self.last_frame_result(evm, &mut result, gas)?;
            let is_last = index + 1 == calls.len();
            if !result.instruction_result().is_ok() {
                evm.ctx.journaled_state.checkpoint_revert(checkpoint);
                let is_05 = active(&self.extensions.ev_reth_05_batches, self.number).is_some();
                if !is_05 {
                    result.gas_mut().set_refund(0);
                }
                // The revert has undone the creation's change of the nonce.
                if creates && (is_last || !is_05) {
                    evm.ctx.journaled_state.load_account_mut(evm.ctx.tx.caller)?.data.bump_nonce();
                }
                return Ok(Some(result));
            }
            if is_last {
                evm.ctx.journaled_state.checkpoint_commit();
                return Ok(Some(result));
            }
        }
        Err(EVMError::Custom("the transaction has no calls".to_owned()))
    }
}

impl<DB: Database, I: Inspector<EthEvmContext<DB>>> Extended<'_, DB, I> {
    /// Like `run_calls`, with the inspector. Tracers expect a single outermost frame, so the calls appear within an
    /// empty call from the sender to itself.
    pub(super) fn inspect_calls(
        &mut self,
        evm: &mut Revm<DB, I>,
        calls: &[Call],
        gas: &mut GasTracker,
    ) -> Result<Option<FrameResult>, Error<DB>> {
        let mut outer = empty_call(evm.ctx.tx.caller, gas.remaining());
        frame_start::<_, EthInterpreter>(&mut evm.ctx, &mut evm.inspector, &mut outer);
        let result = self.run_calls(evm, calls, gas, Self::inspect_run_exec_loop)?;
        let mut outcome = match &result {
            Some(result) => FrameResult::Call(CallOutcome::new(result.interpreter_result().clone(), 0..0)),
            None => FrameResult::new_call_oog(evm.ctx.tx.gas_limit, 0..0, 0),
        };
        frame_end::<_, EthInterpreter>(&mut evm.ctx, &mut evm.inspector, &outer, &mut outcome);
        Ok(result)
    }
}

fn empty_call(sender: Address, gas_limit: u64) -> FrameInput {
    FrameInput::Call(Box::new(CallInputs {
        input: CallInput::Bytes(Bytes::new()),
        return_memory_offset: 0..0,
        gas_limit,
        reservoir: 0,
        bytecode_address: sender,
        known_bytecode: (KECCAK256_EMPTY, Default::default()),
        target_address: sender,
        caller: sender,
        value: CallValue::Transfer(U256::ZERO),
        scheme: CallScheme::Call,
        is_static: false,
        charged_new_account_state_gas: false,
    }))
}
