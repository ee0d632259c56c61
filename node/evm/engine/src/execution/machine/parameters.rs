//! Connects the rules of the parameters' precompile (`fees/admin.rs`) to the EVM.

use alloy_evm::precompiles::{DynPrecompile, PrecompileInput};
use alloy_evm::{EvmInternals, EvmInternalsError};
use alloy_primitives::{Address, Log, U256};
use alloy_sol_types::SolError;
use revm::precompile::{PrecompileHalt, PrecompileId, PrecompileOutput};

use super::stateful::{Access, Failure, check_call, keep_account};
use crate::rules::chain::Chain;
use crate::rules::fee_admin::{Call, Effect, Revert, Stored};
use crate::rules::fees::PRECOMPILE;

/// Returns the precompile, if block `number` has it.
pub(super) fn at(chain: &Chain, number: u64) -> Option<(Address, DynPrecompile)> {
    let genesis = Stored::of_genesis(chain, number)?;
    let precompile =
        DynPrecompile::new_stateful(PrecompileId::custom("chain_parameters"), move |mut input| {
            call(genesis, &mut input).or_else(|failure| failure.into_result(&input))
        });
    Some((PRECOMPILE, precompile))
}

fn call(genesis: Stored, input: &mut PrecompileInput<'_>) -> Result<PrecompileOutput, Failure> {
    let reservoir = input.reservoir;
    let revert = |gas, reason: Revert| {
        let output = alloy_sol_types::Revert::from(reason.to_string()).abi_encode();
        PrecompileOutput::revert(gas, output.into(), reservoir)
    };
    let call = match Call::decode(input.data) {
        Ok(call) => call,
        Err(reason) => return Ok(revert(0, reason)),
    };
    check_call(input, if call.is_view() { Access::Read } else { Access::Write })?;
    if input.gas < call.gas() {
        return Ok(PrecompileOutput::halt(PrecompileHalt::OutOfGas, reservoir));
    }
    if !input.value.is_zero() {
        return Ok(revert(call.gas(), Revert::Value));
    }
    let (caller, state) = (input.caller, &mut input.internals);
    state.load_account(PRECOMPILE)?;
    let stored = genesis.read(|slot| state.sload(PRECOMPILE, slot).map(|value| value.data))?;
    let Effect { output, writes, event } = match stored.run(call, caller, sender_funds(state)?) {
        Ok(effect) => effect,
        Err(reason) => return Ok(revert(call.gas(), reason)),
    };
    for (slot, value) in writes {
        keep_account(state, PRECOMPILE)?;
        state.sstore(PRECOMPILE, slot, value)?;
    }
    if let Some(data) = event {
        state.log(Log { address: PRECOMPILE, data });
    }
    Ok(PrecompileOutput::new(call.gas(), output, reservoir))
}

/// Returns the balance of the transaction's sender, plus the gas that was paid in advance. The result therefore does
/// not depend on the gas limit, which `eth_estimateGas` raises as far as the balance allows.
fn sender_funds(state: &mut EvmInternals<'_>) -> Result<U256, EvmInternalsError> {
    let (tx, base_fee) = (state.tx_env(), state.block_env().basefee());
    let advance = U256::from(tx.gas_limit()) * U256::from(tx.effective_gas_price(base_fee.into()));
    let sender = state.tx_origin();
    Ok(state.load_account(sender)?.info.balance.saturating_add(advance))
}
