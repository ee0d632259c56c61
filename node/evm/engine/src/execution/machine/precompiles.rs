//! The precompiles of a block.

use alloy_evm::EvmEnv;
use alloy_evm::precompiles::{DynPrecompile, PrecompilesMap};
use alloy_primitives::Address;
use revm::precompile::{PrecompileSpecId, Precompiles};
use revm::primitives::hardfork::SpecId;

use super::mint::{self, Mint};
use super::{deployers, parameters, proposer, sender_list};
use crate::rules::chain::Chain;
use crate::rules::chain::extensions::active;
use crate::rules::state_change::Role;

/// Returns Ethereum's precompiles. Nothing may run one from elsewhere, because revm keeps the cryptography of the
/// first run.
pub(crate) fn ethereum(spec: SpecId) -> &'static Precompiles {
    #[cfg(feature = "fast-crypto")]
    revm::precompile::install_crypto(baton_evm_crypto::FastCrypto);
    Precompiles::new(PrecompileSpecId::from_spec_id(spec))
}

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
    let mut all = PrecompilesMap::from_static(ethereum(env.cfg_env.spec));
    for (address, precompile) in added(chain, env.block_env.number.saturating_to()) {
        all.apply_precompile(&address, |_| Some(precompile));
    }
    all
}

#[cfg(all(test, feature = "fast-crypto"))]
mod tests {
    use super::*;

    #[test]
    fn precompiles_run_on_the_fast_libraries() {
        ethereum(SpecId::OSAKA);
        assert_eq!(format!("{:?}", revm::precompile::crypto()), "FastCrypto");
    }
}
