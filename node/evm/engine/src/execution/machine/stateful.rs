//! The parts that stateful precompiles share.

use alloy_evm::precompiles::PrecompileInput;
use alloy_evm::{EvmInternals, EvmInternalsError};
use alloy_primitives::{Address, Bytes};
use revm::bytecode::{Bytecode, opcode};
use revm::precompile::{PrecompileError, PrecompileHalt, PrecompileOutput, PrecompileResult};

/// The gas of a call that only reads, and of one that writes, with `strictPrecompiles`.
const READ_GAS: u64 = 2_100;
const WRITE_GAS: u64 = 30_000;

/// The effect of a precompile's function on the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
}

/// Reason why a call of a precompile fails.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The call is refused, and uses up its gas.
    Halt(&'static str),
    /// The state cannot be read, so the transaction has no result.
    Fatal(EvmInternalsError),
}

impl From<EvmInternalsError> for Failure {
    fn from(error: EvmInternalsError) -> Self {
        Self::Fatal(error)
    }
}

impl Failure {
    /// Converts the failure into the result of the call with this input.
    pub(crate) fn into_result(self, input: &PrecompileInput<'_>) -> PrecompileResult {
        match self {
            Self::Halt(reason) => {
                Ok(PrecompileOutput::halt(PrecompileHalt::other_static(reason), input.reservoir))
            }
            Self::Fatal(error) => Err(PrecompileError::Fatal(error.to_string())),
        }
    }
}

pub(super) fn require(holds: bool, violation: &'static str) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(Failure::Halt(violation)) }
}

/// Applies `strictPrecompiles` to a call of one of ev-reth's precompiles, and returns the call's gas.
pub(super) fn admit(input: &PrecompileInput<'_>, access: Access, is_strict: bool) -> Result<u64, Failure> {
    if !is_strict {
        return Ok(0);
    }
    check_call(input, access)?;
    let gas = if access == Access::Read { READ_GAS } else { WRITE_GAS };
    require(input.gas >= gas, "out of gas").map(|()| gas)
}

/// Refuses a delegated call, with which a contract would act in the name of its caller, and a write in a static call.
pub(crate) fn check_call(input: &PrecompileInput<'_>, access: Access) -> Result<(), Failure> {
    if !input.is_direct_call() {
        return Err(Failure::Halt("delegated call"));
    }
    if access == Access::Write && input.is_static_call() {
        Err(Failure::Halt("write in a static call"))
    } else {
        Ok(())
    }
}

/// Gives a precompile's account a code and a nonce, unless it has code. An empty account would lose its storage
/// (EIP-161).
pub(crate) fn keep_account(state: &mut EvmInternals<'_>, address: Address) -> Result<(), EvmInternalsError> {
    if state.load_account(address)?.info.is_empty_code_hash() {
        state.set_code(address, Bytecode::new_raw(Bytes::from_static(&[opcode::INVALID])))?;
        state.load_account_mut(address)?.set_nonce(1);
    }
    state.touch_account(address)
}
