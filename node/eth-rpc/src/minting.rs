//! Presents minted coins as a transfer from the mint precompile, and burnt coins as a transfer to it.
//!
//! The precompile changes balances without a call or a log. With these transfers, a client that knows only Ethereum
//! arrives at the balance of every account except the precompile's own.

use alloy_primitives::{Address, U256};
use alloy_sol_types::SolInterface;
use baton_evm_engine::execution::machine::mint::ADDRESS;
use baton_evm_engine::execution::machine::mint::INativeToken::INativeTokenCalls as Function;
use revm::context::ContextTr;
use revm::interpreter::{CallInputs, CallOutcome};

#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    pub(super) from: Address,
    pub(super) to: Address,
    pub(super) value: U256,
}

/// Returns the transfer for a call that has just ended, if it has minted or burnt coins.
pub(super) fn transfer(
    context: &impl ContextTr,
    inputs: &CallInputs,
    outcome: &CallOutcome,
) -> Option<Transfer> {
    // Before the precompile's activation, a call to its address succeeds without an effect.
    let is_precompile = outcome.was_precompile_called && inputs.bytecode_address == ADDRESS;
    // Only the function that anybody may call has an output. Its input can be large, and is not copied.
    if !(is_precompile && outcome.result.is_ok() && outcome.output().is_empty()) {
        return None;
    }
    match Function::abi_decode(&inputs.input.bytes(context)).ok()? {
        Function::mint(call) => Some(Transfer { from: ADDRESS, to: call.to, value: call.amount }),
        Function::burn(call) => Some(Transfer { from: call.from, to: ADDRESS, value: call.amount }),
        Function::addToAllowList(_) | Function::removeFromAllowList(_) | Function::allowlist(_) => None,
    }
}
