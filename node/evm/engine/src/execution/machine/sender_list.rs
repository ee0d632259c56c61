//! The precompile with which an admin changes the list of senders, and the check of a transaction against that list.
//!
//! The check is no step of the EVM, so calls and estimates work for every account.

use alloy_evm::precompiles::{DynPrecompile, PrecompileInput};
use alloy_primitives::{Address, Bytes, Log};
use alloy_sol_types::{SolEvent, SolInterface, SolValue};
use revm::Database;
use revm::precompile::{PrecompileId, PrecompileOutput};

use super::stateful::{Access, Failure, admit, keep_account, require};
use crate::rules::chain::Chain;
use crate::rules::envelope::Sent;
use crate::rules::sender_list::ISenderList::{ISenderListCalls as Function, Listed, Unlisted};
use crate::rules::sender_list::{Mode, PRECOMPILE, SenderList, signers};
use crate::rules::tx::Refusal;

/// Returns the reason why the list bars `tx` in block `number`, if it does. The reads warm nothing and cost no gas.
///
/// # Errors
///
/// Returns an error if the state cannot be read.
pub fn refusal<D: Database>(
    chain: &Chain,
    number: u64,
    database: &mut D,
    tx: &Sent,
) -> Result<Option<Refusal>, D::Error> {
    let Some(list) = chain.sender_list_at(number) else { return Ok(None) };
    // A caching database expects an account to be loaded before its slots.
    database.basic(PRECOMPILE)?;
    list.refusal(signers(tx), |slot| database.storage(PRECOMPILE, slot))
}

/// Returns the precompile with its address, if block `number` has it.
pub(super) fn at(chain: &Chain, number: u64) -> Option<(Address, DynPrecompile)> {
    let list = chain.sender_list_at(number)?;
    let precompile = DynPrecompile::new_stateful(PrecompileId::custom("sender_list"), move |mut input| {
        match call(&list, &mut input) {
            Ok((gas, output)) => Ok(PrecompileOutput::new(gas, output, input.reservoir)),
            Err(failure) => failure.into_result(&input),
        }
    });
    Some((PRECOMPILE, precompile))
}

/// Returns the gas used and the output.
fn call(list: &SenderList, input: &mut PrecompileInput<'_>) -> Result<(u64, Bytes), Failure> {
    let function = Function::abi_decode(input.data).map_err(|_| Failure::Halt("malformed call"))?;
    let is_write = matches!(function, Function::add(_) | Function::remove(_));
    let gas = admit(input, if is_write { Access::Write } else { Access::Read }, true)?;
    require(input.value.is_zero(), "the precompile accepts no value")?;
    input.internals.load_account(PRECOMPILE)?;
    let mut read = |slot| input.internals.sload(PRECOMPILE, slot).map(|value| value.data);
    let output = match function {
        Function::isListed(call) => list.is_listed(call.account, &mut read)?.abi_encode(),
        Function::maySend(call) => list.may_send(call.account, &mut read)?.abi_encode(),
        Function::isAllowList(_) => (list.mode == Mode::Allow).abi_encode(),
        Function::admin(_) => list.admin.abi_encode(),
        Function::add(call) => set(list, input, call.account, true).map(|()| vec![])?,
        Function::remove(call) => set(list, input, call.account, false).map(|()| vec![])?,
    };
    Ok((gas, output.into()))
}

/// Adds or removes an entry. A call that changes nothing writes nothing, and emits no event.
fn set(
    list: &SenderList,
    input: &mut PrecompileInput<'_>,
    account: Address,
    is_listed: bool,
) -> Result<(), Failure> {
    require(input.caller == list.admin, "unauthorized caller")?;
    require(!account.is_zero(), "the zero address cannot be listed")?;
    let state = &mut input.internals;
    let (slot, value) = list.entry(account, is_listed);
    if state.sload(PRECOMPILE, slot)?.data == value {
        return Ok(());
    }
    keep_account(state, PRECOMPILE)?;
    state.sstore(PRECOMPILE, slot, value)?;
    let data =
        if is_listed { Listed { account }.encode_log_data() } else { Unlisted { account }.encode_log_data() };
    state.log(Log { address: PRECOMPILE, data });
    Ok(())
}
