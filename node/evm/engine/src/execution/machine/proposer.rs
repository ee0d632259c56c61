//! ev-reth's proposer precompile. It emits no logs, and costs gas only with `strictPrecompiles`.

use alloy_evm::precompiles::{DynPrecompile, PrecompileInput};
use alloy_primitives::{Address, Bytes};
use alloy_sol_types::SolInterface;
use revm::precompile::{PrecompileId, PrecompileOutput};

use super::stateful::{Access, Failure, admit, keep_account, require};
use crate::rules::chain::extensions::{Extensions, active};
use crate::rules::proposer::IProposerControl::IProposerControlCalls as Function;
use crate::rules::proposer::{PRECOMPILE, ProposerControl, SLOT};

/// Returns the precompile, if block `number` has it.
pub(super) fn at(extensions: &Extensions, number: u64) -> Option<(Address, DynPrecompile)> {
    let (control, is_strict) = (*active(&extensions.proposer_control, number)?, extensions.is_strict(number));
    let precompile =
        DynPrecompile::new_stateful(PrecompileId::custom("proposer_control"), move |mut input| {
            call(control, is_strict, &mut input).or_else(|failure| failure.into_result(&input))
        });
    Some((PRECOMPILE, precompile))
}

fn call(
    control: ProposerControl,
    is_strict: bool,
    input: &mut PrecompileInput<'_>,
) -> Result<PrecompileOutput, Failure> {
    let function = Function::abi_decode(input.data).map_err(|_| Failure::Halt("malformed call"))?;
    let access = if matches!(function, Function::setNextProposer(_)) { Access::Write } else { Access::Read };
    let gas = admit(input, access, is_strict)?;
    let (caller, is_static, state) = (input.caller, input.is_static_call(), &mut input.internals);
    let is_new = state.load_account(PRECOMPILE)?.is_loaded_as_not_existing();
    let output = match function {
        Function::admin(_) => control.admin.into_word().into(),
        Function::nextProposer(_) => control.value(state.sload(PRECOMPILE, SLOT)?.data).into(),
        Function::setNextProposer(call) => {
            require(!is_static, "write in a static call")?;
            require(caller == control.admin, "unauthorized caller")?;
            require(!call.proposer.is_zero(), "zero proposer")?;
            // ev-reth gives no code to an account that exists, for example because it has received coins.
            if is_strict || is_new {
                keep_account(state, PRECOMPILE)?;
            }
            state.sstore(PRECOMPILE, SLOT, call.proposer.into())?;
            state.touch_account(PRECOMPILE)?;
            Bytes::new()
        }
    };
    Ok(PrecompileOutput::new(gas, output, input.reservoir))
}
