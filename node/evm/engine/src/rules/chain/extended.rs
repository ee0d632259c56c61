//! The parameters of a block that `config.evolve` can change.

use std::sync::Arc;

use alloy_consensus::Header;
use alloy_eips::eip1559::{BaseFeeParams, calc_next_block_base_fee};
use alloy_evm::EvmEnv;
use alloy_genesis::Genesis;
use alloy_primitives::Address;

use super::extensions::{Extensions, active, parse};
use super::{Chain, GenesisError, INITIAL_BASE_FEE};
use crate::rules::fees::PRECOMPILE;
use crate::rules::sender_list;
use crate::rules::state_change::Role;
use crate::rules::tx::Rules;

/// Reads `config.evolve`, and applies its initial base fee to `genesis`.
pub(super) fn read(genesis: &mut Genesis) -> Result<Option<Extensions>, GenesisError> {
    let Some(value) = genesis.config.extra_fields.get("evolve") else { return Ok(None) };
    let extensions = parse::from_value(value)?;
    if let Some(fee) = extensions.initial_base_fee.map(u128::from)
        && *genesis.base_fee_per_gas.get_or_insert(fee) != fee
    {
        let rule = "it must equal baseFeePerGas, if the file has both".to_owned();
        return Err(GenesisError::Refused { field: "config.evolve.initialBaseFeePerGas", rule });
    }
    // Stored values would silently replace the admin and the parameters that the file names.
    for (address, key, is_used) in [
        (PRECOMPILE, "parameterAdmin", extensions.fee_rules.is_some_and(|rules| rules.value.admin.is_some())),
        (sender_list::PRECOMPILE, "senderListAdmin", extensions.sender_list.is_some()),
    ] {
        if is_used
            && genesis.alloc.get(&address).is_some_and(|account| account.storage_slots().next().is_some())
        {
            let rule = format!("account {address} is the precompile of {key}, and must have no storage");
            return Err(GenesisError::Refused { field: "alloc", rule });
        }
    }
    Ok(Some(extensions))
}

impl Chain {
    /// Returns the contents of `config.evolve`, if the genesis has that field.
    #[must_use]
    pub const fn extensions(&self) -> Option<&Arc<Extensions>> {
        self.extensions.as_ref()
    }

    /// Returns the extensions, unless block `number` follows Ethereum's rules alone.
    #[must_use]
    pub(crate) fn extensions_at(&self, number: u64) -> Option<&Arc<Extensions>> {
        self.extensions().filter(|extensions| extensions.from <= number)
    }

    /// Returns whether a call in block `number` needs a signature of the new key to rotate by itself.
    pub(crate) fn has_proven_rotations_at(&self, number: u64) -> bool {
        self.extensions().is_some_and(|extensions| active(&extensions.proven_rotations, number).is_some())
            || self.has_pending_rotations_at(number)
    }

    /// Returns whether `setNextProposer` in block `number` leaves a rotation pending.
    pub(crate) fn has_pending_rotations_at(&self, number: u64) -> bool {
        self.extensions().is_some_and(|extensions| active(&extensions.pending_rotations, number).is_some())
    }

    /// Returns the admin of the deploy permissions, if block `number` has that precompile.
    pub(crate) fn deploy_admin_at(&self, number: u64) -> Option<Address> {
        active(&self.extensions()?.deploy_admin, number)
            .map(|first| self.admin_at(Role::Deployers, number, *first))
    }

    /// Returns the rules by which the embedded EVM decodes this chain's transactions.
    #[must_use]
    pub(crate) const fn tx_rules(&self) -> Rules {
        if self.extensions.is_some() { Rules::Extended } else { Rules::Ethereum }
    }

    /// Returns the beneficiary of block `number`, unless an admin has changed it. As in ev-reth, the base fee sink
    /// replaces the zero address.
    #[must_use]
    pub fn fee_recipient_at(&self, number: u64) -> Address {
        if self.fee_rules_at(number).is_some_and(|rules| rules.has_recipient())
            && let Some(first) = self.first_parameters()
        {
            return first.fee_recipient;
        }
        let sink = self.extensions().and_then(|extensions| active(&extensions.base_fee_sink, number));
        sink.copied().filter(|_| self.fee_recipient().is_zero()).unwrap_or(self.fee_recipient())
    }

    /// Returns the parameters of EIP-1559 that determine the base fee of block `number`.
    #[must_use]
    pub(crate) fn base_fee_params(&self, number: u64) -> BaseFeeParams {
        let params = self.extensions().and_then(|extensions| active(&extensions.base_fee_params, number));
        params.copied().unwrap_or(BaseFeeParams::ethereum())
    }

    /// Returns the base fee of the block after `parent`.
    #[must_use]
    pub fn next_base_fee(&self, parent: &Header) -> u64 {
        match self.next_min_base_fee(parent) {
            0 if self.has_free_gas_at(parent.number.saturating_add(1)) => 0,
            minimum => self.eip1559_base_fee(parent).max(minimum),
        }
    }

    pub(crate) fn has_free_gas_at(&self, number: u64) -> bool {
        self.extensions().is_some_and(|extensions| active(&extensions.free_gas, number).is_some())
    }

    /// Returns the gas that clients' transactions may use in the block of `env`.
    ///
    /// Under EIP-1559, a block above its target raises a base fee of zero to one wei, and the fee never falls back.
    /// Accounts without coins could then never send again.
    #[must_use]
    pub fn usable_gas(&self, env: &EvmEnv) -> u64 {
        let (block, number) = (&env.block_env, env.block_env.number.saturating_to::<u64>());
        // The next block's fee follows from this block's gas.
        let next = number.saturating_add(1);
        if block.basefee > 0 || self.has_free_gas_at(next) {
            return block.gas_limit;
        }
        block.gas_limit / u64::try_from(self.base_fee_params(next).elasticity_multiplier).unwrap_or(u64::MAX)
    }

    /// Returns the base fee after `parent` without the minimum. A rise saturates.
    fn eip1559_base_fee(&self, parent: &Header) -> u64 {
        let Some(fee) = parent.base_fee_per_gas else { return INITIAL_BASE_FEE };
        let params = self.base_fee_params(parent.number.saturating_add(1));
        let target = u128::from(parent.gas_limit) / params.elasticity_multiplier;
        match u128::from(parent.gas_used).saturating_sub(target) {
            excess if excess > 0 && target > 0 => {
                let rise = u128::from(fee) * excess / target / params.max_change_denominator;
                fee.saturating_add(u64::try_from(rise.max(1)).unwrap_or(u64::MAX))
            }
            _ => calc_next_block_base_fee(parent.gas_used, parent.gas_limit, fee, params),
        }
    }

    /// Sets the limit of contract sizes that applies to the block of `env`.
    #[must_use]
    pub fn extended(&self, mut env: EvmEnv) -> EvmEnv {
        if let Some(extensions) = self.extensions() {
            let limit = active(&extensions.contract_size_limit, env.block_env.number.saturating_to());
            env.cfg_env.limit_contract_code_size = limit.copied();
        }
        env
    }
}
