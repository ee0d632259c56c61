//! ev-reth's precompile for deploy permissions, with which an admin changes the senders that may create contracts.
//! It emits no logs, and costs gas only with `strictPrecompiles`.

use std::sync::Arc;

use alloy_evm::EvmInternals;
use alloy_evm::precompiles::{DynPrecompile, PrecompileInput};
use alloy_primitives::{Address, Bytes, U256};
use alloy_sol_types::{SolInterface, SolValue, sol};
use revm::bytecode::{Bytecode, opcode};
use revm::precompile::{PrecompileId, PrecompileOutput};

use self::IDeployPermissions::IDeployPermissionsCalls as Function;
use super::stateful::{Access, Failure, admit, require};
use crate::rules::chain::Chain;
use crate::rules::chain::extensions::{Extensions, MAX_DEPLOYERS};
use crate::rules::deployers::{Listed, PRECOMPILE, count_slot, disabled_slot, member_slot};

sol! {
    /// The functions of the precompile.
    interface IDeployPermissions {
        function addDeployer(address account) external;
        function removeDeployer(address account) external;
        function setEnabled(bool enabled) external;
        function isDeployerAllowed(address account) external view returns (bool);
        function isEnabled() external view returns (bool);
        function deployerCount() external view returns (uint256);
        function admin() external view returns (address);
    }
}

/// The reason for a stored count that no call can have written. Only a genesis or a state override causes it.
const INVALID_COUNT: &str = "invalid count of deployers";

/// The precompile's rules in one block.
struct Permissions {
    admin: Address,
    extensions: Arc<Extensions>,
    /// Whether `strictPrecompiles` applies.
    is_strict: bool,
}

/// Returns the precompile with its address, if block `number` has it.
pub(super) fn at(chain: &Chain, number: u64) -> Option<(Address, DynPrecompile)> {
    let (admin, extensions) = (chain.deploy_admin_at(number)?, chain.extensions()?);
    let permissions =
        Permissions { admin, extensions: Arc::clone(extensions), is_strict: extensions.is_strict(number) };
    let precompile =
        DynPrecompile::new_stateful(PrecompileId::custom("deploy_permissions"), move |mut input| {
            match permissions.call(&mut input) {
                Ok((gas, output)) => Ok(PrecompileOutput::new(gas, output, input.reservoir)),
                Err(failure) => failure.into_result(&input),
            }
        });
    Some((PRECOMPILE, precompile))
}

impl Permissions {
    /// Returns the gas used and the output.
    fn call(&self, input: &mut PrecompileInput<'_>) -> Result<(u64, Bytes), Failure> {
        let function = Function::abi_decode(input.data).map_err(|_| Failure::Halt("malformed call"))?;
        let is_write = matches!(
            function,
            Function::addDeployer(_) | Function::removeDeployer(_) | Function::setEnabled(_)
        );
        let gas = admit(input, if is_write { Access::Write } else { Access::Read }, self.is_strict)?;
        if is_write {
            require(!input.is_static_call(), "write in a static call")?;
            require(input.caller == self.admin, "unauthorized caller")?;
        }
        let state = &mut input.internals;
        state.load_account(PRECOMPILE)?;
        let output = match function {
            Function::addDeployer(call) => self.set_deployer(state, call.account, true).map(|()| vec![])?,
            Function::removeDeployer(call) => {
                self.set_deployer(state, call.account, false).map(|()| vec![])?
            }
            Function::setEnabled(call) => set_enabled(state, call.enabled).map(|()| vec![])?,
            Function::isDeployerAllowed(call) => self.is_deployer(state, call.account)?.abi_encode(),
            Function::isEnabled(_) => is_enabled(state)?.abi_encode(),
            Function::deployerCount(_) => U256::from(self.count(state)?).abi_encode(),
            Function::admin(_) => self.admin.abi_encode(),
        };
        Ok((gas, output.into()))
    }

    fn listed(&self) -> Listed<'_> {
        self.extensions.deployers()
    }

    fn is_deployer(&self, state: &mut EvmInternals<'_>, account: Address) -> Result<bool, Failure> {
        Ok(!account.is_zero() && self.listed().is_member(account, read(state, member_slot(account))?))
    }

    fn count(&self, state: &mut EvmInternals<'_>) -> Result<usize, Failure> {
        let Some(count) = read(state, count_slot())?.checked_sub(U256::ONE) else {
            return Ok(self.listed().count());
        };
        require(count <= U256::from(MAX_DEPLOYERS), INVALID_COUNT)?;
        Ok(count.saturating_to())
    }

    /// Adds or removes a deployer. A call that changes nothing writes nothing.
    fn set_deployer(
        &self,
        state: &mut EvmInternals<'_>,
        account: Address,
        is_deployer: bool,
    ) -> Result<(), Failure> {
        require(!account.is_zero(), "the zero address cannot be a deployer")?;
        if self.is_deployer(state, account)? == is_deployer {
            return Ok(());
        }
        let before = self.count(state)?;
        let count = if is_deployer {
            require(before < MAX_DEPLOYERS, "too many deployers")?;
            before + 1
        } else {
            before.checked_sub(1).ok_or(Failure::Halt(INVALID_COUNT))?
        };
        write(state, member_slot(account), self.listed().entry(account, is_deployer))?;
        write(state, count_slot(), U256::from(count + 1))
    }
}

fn is_enabled(state: &mut EvmInternals<'_>) -> Result<bool, Failure> {
    Ok(read(state, disabled_slot())?.is_zero())
}

fn set_enabled(state: &mut EvmInternals<'_>, enabled: bool) -> Result<(), Failure> {
    if is_enabled(state)? == enabled {
        return Ok(());
    }
    write(state, disabled_slot(), if enabled { U256::ZERO } else { U256::ONE })
}

fn read(state: &mut EvmInternals<'_>, slot: U256) -> Result<U256, Failure> {
    Ok(state.sload(PRECOMPILE, slot)?.data)
}

/// Writes a slot. Unlike its other precompiles, ev-reth gives this one a missing code and a missing nonce separately.
fn write(state: &mut EvmInternals<'_>, slot: U256, value: U256) -> Result<(), Failure> {
    if state.load_account(PRECOMPILE)?.info.is_empty_code_hash() {
        state.set_code(PRECOMPILE, Bytecode::new_raw(Bytes::from_static(&[opcode::INVALID])))?;
    }
    if state.load_account(PRECOMPILE)?.info.nonce == 0 {
        state.load_account_mut(PRECOMPILE)?.set_nonce(1);
    }
    state.sstore(PRECOMPILE, slot, value)?;
    Ok(state.touch_account(PRECOMPILE)?)
}
