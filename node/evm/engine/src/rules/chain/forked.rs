//! The chain of a sandbox: another chain's rules and blocks, continued under a new chain id.

use alloy_evm::EvmEnv;

use super::Chain;

/// The point at which a sandbox leaves its source.
#[derive(Clone, Copy, Debug)]
pub(super) struct Forked {
    pub(super) id: u64,
    first_block: u64,
}

impl Chain {
    /// Returns this chain with another id from `first_block` on. These blocks also take transactions from contracts,
    /// so that a Safe can be impersonated.
    #[must_use]
    pub fn forked(self, id: u64, first_block: u64) -> Self {
        Self { forked: Some(Forked { id, first_block }), ..self }
    }

    /// Returns the chain id of block `number`.
    pub(crate) fn id_at(&self, number: u64) -> u64 {
        self.forked_at(number).map_or(self.genesis.config.chain_id, |forked| forked.id)
    }

    fn forked_at(&self, number: u64) -> Option<Forked> {
        self.forked.filter(|forked| number >= forked.first_block)
    }

    /// Gives a block's environment the chain id and the rule for senders of that block.
    pub(super) fn with_fork(&self, mut env: EvmEnv) -> EvmEnv {
        let number = env.block_env.number.saturating_to();
        env.cfg_env.chain_id = self.id_at(number);
        env.cfg_env.disable_eip3607 = self.forked_at(number).is_some();
        env
    }
}
