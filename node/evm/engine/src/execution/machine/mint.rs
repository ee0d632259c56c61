//! ev-reth's mint precompile, which creates and destroys the native coin. It emits no logs, and costs gas only
//! with `strictPrecompiles`.
//!
//! Its storage has one slot per listed minter: the address itself, with the value 1.

use alloy_evm::EvmInternals;
use alloy_evm::precompiles::{DynPrecompile, PrecompileInput};
use alloy_primitives::{Address, Bytes, U256, address};
use alloy_sol_types::{SolInterface, SolValue, sol};
use revm::precompile::{PrecompileId, PrecompileOutput};

use self::INativeToken::INativeTokenCalls as Function;
use super::stateful::{Access, Failure, admit, keep_account, require};

/// The address of the precompile.
pub const ADDRESS: Address = address!("0x000000000000000000000000000000000000F100");

sol! {
    /// The functions of the precompile.
    interface INativeToken {
        function mint(address to, uint256 amount) external;
        function burn(address from, uint256 amount) external;
        function addToAllowList(address account) external;
        function removeFromAllowList(address account) external;
        function allowlist(address account) external view returns (bool);
    }
}

/// The precompile's rules in one block.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mint {
    pub(super) admin: Address,
    /// Whether `strictPrecompiles` applies.
    pub(super) is_strict: bool,
}

impl From<Mint> for DynPrecompile {
    fn from(mint: Mint) -> Self {
        Self::new_stateful(PrecompileId::custom("native_mint"), move |mut input| {
            match mint.call(&mut input) {
                Ok((gas, output)) => Ok(PrecompileOutput::new(gas, output, input.reservoir)),
                Err(failure) => failure.into_result(&input),
            }
        })
    }
}

fn slot(minter: Address) -> U256 {
    minter.into_word().into()
}

impl Mint {
    /// Returns the gas used and the output.
    fn call(self, input: &mut PrecompileInput<'_>) -> Result<(u64, Bytes), Failure> {
        let function = Function::abi_decode(input.data).map_err(|_| Failure::Halt("malformed call"))?;
        let access = if matches!(function, Function::allowlist(_)) { Access::Read } else { Access::Write };
        let gas = admit(input, access, self.is_strict)?;
        let (caller, state) = (input.caller, &mut input.internals);
        match function {
            Function::mint(call) => {
                self.prepare_transfer(state, caller, call.to)?;
                require(state.load_account_mut(call.to)?.incr_balance(call.amount), "balance overflow")?;
            }
            Function::burn(call) => {
                self.prepare_transfer(state, caller, call.from)?;
                require(
                    state.load_account_mut(call.from)?.decr_balance(call.amount),
                    "insufficient balance",
                )?;
            }
            Function::addToAllowList(call) => self.set_listed(state, caller, call.account, U256::ONE)?,
            Function::removeFromAllowList(call) => {
                self.set_listed(state, caller, call.account, U256::ZERO)?
            }
            Function::allowlist(call) => {
                return Ok((gas, self.is_listed(state, call.account)?.abi_encode().into()));
            }
        }
        Ok((gas, Bytes::new()))
    }

    /// Checks that `caller` may mint and burn, and touches the account whose balance will change.
    fn prepare_transfer(
        self,
        state: &mut EvmInternals<'_>,
        caller: Address,
        holder: Address,
    ) -> Result<(), Failure> {
        require(caller == self.admin || self.is_listed(state, caller)?, "unauthorized caller")?;
        if holder == ADDRESS {
            self.open(state, Access::Write)?;
        }
        state.load_account(holder)?;
        Ok(state.touch_account(holder)?)
    }

    fn is_listed(self, state: &mut EvmInternals<'_>, account: Address) -> Result<bool, Failure> {
        self.open(state, Access::Read)?;
        Ok(!state.sload(ADDRESS, slot(account))?.is_zero())
    }

    fn set_listed(
        self,
        state: &mut EvmInternals<'_>,
        caller: Address,
        account: Address,
        value: U256,
    ) -> Result<(), Failure> {
        require(caller == self.admin, "unauthorized caller")?;
        self.open(state, Access::Write)?;
        state.sstore(ADDRESS, slot(account), value)?;
        Ok(state.touch_account(ADDRESS)?)
    }

    /// Loads the precompile's account, and gives it code if that is due.
    ///
    /// ev-reth does so even for a read, but never if the account exists, for example because it has received coins.
    fn open(self, state: &mut EvmInternals<'_>, access: Access) -> Result<(), Failure> {
        let is_new = state.load_account(ADDRESS)?.is_loaded_as_not_existing();
        let is_due = if self.is_strict { access == Access::Write } else { is_new };
        if is_due {
            keep_account(state, ADDRESS)?;
        }
        Ok(())
    }
}
