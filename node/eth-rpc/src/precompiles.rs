//! State overrides that replace or move precompiles.

use alloy_evm::EvmEnv;
use alloy_evm::precompiles::PrecompilesMap;
use alloy_primitives::Address;
use alloy_rpc_types_eth::state::StateOverride;
use baton_evm_engine::Chain;
use baton_evm_engine::execution::machine::precompiles;

use super::error::RpcError;

/// The overridden precompiles. Each entry holds the precompile's original address and, if the precompile is
/// moved, its new address.
#[derive(Clone, Debug, Default)]
pub(super) struct Replaced(Vec<(Address, Option<Address>)>);

impl Replaced {
    /// Extracts the precompile changes from a request's state overrides.
    ///
    /// # Errors
    ///
    /// Returns an error if the overrides conflict, or if they try to move an account that is not a
    /// precompile.
    pub(super) fn by(state: &StateOverride, chain: &Chain, env: &EvmEnv) -> Result<Self, RpcError> {
        let known = precompiles::all(chain, env);
        let mut replaced = Vec::new();
        for (address, account) in state {
            if account.state.is_some() && account.state_diff.is_some() {
                return Err(RpcError::server(format!("account {address} has both 'state' and 'stateDiff'")));
            }
            let is_precompile = known.get(address).is_some();
            if let Some(to) = account.move_precompile_to {
                let refuse = |reason: String| Err(RpcError::server(reason));
                if !is_precompile {
                    return refuse(format!("account {address} is not a precompile"));
                }
                if state.contains_key(&to) {
                    return refuse(format!("account {to} is already overridden"));
                }
            }
            if is_precompile {
                replaced.push((*address, account.move_precompile_to));
            }
        }
        Ok(Self(replaced))
    }

    /// Applies the changes to an EVM's precompiles.
    pub(super) fn apply(&self, precompiles: &mut PrecompilesMap) {
        for (address, to) in &self.0 {
            let mut moved = None;
            precompiles.apply_precompile(address, |precompile| {
                moved = precompile;
                None
            });
            if let (Some(to), Some(precompile)) = (to, moved) {
                precompiles.apply_precompile(to, |_| Some(precompile));
            }
        }
    }
}
