//! The precompiles of a block.

use alloy_evm::EvmEnv;
use alloy_evm::precompiles::{DynPrecompile, PrecompilesMap};
use alloy_primitives::Address;
use revm::precompile::{PrecompileSpecId, Precompiles};

use super::mint::{self, Mint};
use super::{deployers, parameters, proposer, sender_list};
use crate::rules::chain::Chain;
use crate::rules::chain::extensions::active;
use crate::rules::state_change::Role;

/// Returns the precompiles that the extensions add to block `number`.
#[must_use]
pub fn added(chain: &Chain, number: u64) -> Vec<(Address, DynPrecompile)> {
    let Some(extensions) = chain.extensions() else { return Vec::new() };
    let mint = active(&extensions.mint_admin, number).map(|first| {
        let admin = chain.admin_at(Role::Mint, number, *first);
        (mint::ADDRESS, Mint { admin, is_strict: extensions.is_strict(number) }.into())
    });
    [
        mint,
        proposer::at(chain, number),
        deployers::at(chain, number),
        parameters::at(chain, number),
        sender_list::at(chain, number),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Returns all precompiles of the block with the environment `env`.
#[must_use]
pub fn all(chain: &Chain, env: &EvmEnv) -> PrecompilesMap {
    let mut all =
        PrecompilesMap::from_static(Precompiles::new(PrecompileSpecId::from_spec_id(env.cfg_env.spec)));
    for (address, precompile) in added(chain, env.block_env.number.saturating_to()) {
        all.apply_precompile(&address, |_| Some(precompile));
    }
    all
}
