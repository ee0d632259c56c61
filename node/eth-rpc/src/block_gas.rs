//! The gas of a predicted or simulated block.

use alloy_evm::EvmEnv;
use revm::context::Cfg;
use revm::context::result::ResultGas;

/// The gas that a block's transactions have used.
///
/// From Amsterdam on, execution and new state each have the block's whole limit (EIP-8037), and refunds free none of it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BlockGas {
    /// The sum of the receipts.
    pub(super) paid: u64,
    execution: u64,
    state: u64,
}

impl BlockGas {
    pub(super) const fn add(&mut self, gas: &ResultGas) {
        self.paid += gas.tx_gas_used();
        self.execution += gas.block_regular_gas_used();
        self.state += gas.block_state_gas_used();
    }

    /// Returns the header's `gasUsed`.
    pub(super) fn used(&self, env: &EvmEnv) -> u64 {
        if is_amsterdam(env) { self.execution.max(self.state) } else { self.paid }
    }

    /// Returns the highest gas limit with which another transaction fits.
    pub(super) fn available(&self, env: &EvmEnv) -> u64 {
        let limit = env.block_env.gas_limit;
        // Only the gas up to the cap can pay for execution.
        if is_amsterdam(env) && limit.saturating_sub(self.execution) >= env.cfg_env.tx_gas_limit_cap() {
            return limit.saturating_sub(self.state);
        }
        limit.saturating_sub(self.used(env))
    }
}

/// Returns whether a block has Amsterdam's rules.
pub(super) const fn is_amsterdam(env: &EvmEnv) -> bool {
    env.cfg_env.enable_amsterdam_eip8037
}
