//! The parameters of a block under the chain's [fee rules](crate::rules::fees).

use alloy_consensus::Header;
use alloy_evm::EvmEnv;
use alloy_primitives::{Address, Bytes, U256};

use super::Chain;
use super::extensions::{Scheduled, active};
use crate::rules::fees::{FeeRules, MAX_GAS_LIMIT, MIN_GAS_LIMIT, PARAMETERS_SLOT, Parameters, floor};
use crate::rules::tx::max_gas_limit;

impl Chain {
    /// Returns the fee rules of the genesis, with their first block.
    #[must_use]
    pub fn fee_rules(&self) -> Option<Scheduled<FeeRules>> {
        self.extensions()?.fee_rules
    }

    /// Returns the fee rules of the genesis, if they apply to block `number`.
    #[must_use]
    pub fn fee_rules_at(&self, number: u64) -> Option<FeeRules> {
        active(&self.fee_rules(), number).copied()
    }

    /// Returns the parameters of the first block with fee rules.
    pub(crate) fn first_parameters(&self) -> Option<Parameters> {
        let Scheduled { from, value: rules } = self.fee_rules()?;
        let sink = active(&self.extensions()?.base_fee_sink, from.max(1)).copied();
        Some(Parameters {
            gas_limit: self.genesis.gas_limit.clamp(MIN_GAS_LIMIT, MAX_GAS_LIMIT),
            min_base_fee: rules.min_base_fee,
            gas_per_byte: rules.gas_per_byte,
            fee_recipient: rules.fee_recipient.or(sink).unwrap_or(self.genesis.coinbase),
        })
    }

    /// Returns whether an admin sets the parameters of block `number`, whose header then announces those of the next.
    pub(crate) fn has_admin_at(&self, number: u64) -> bool {
        number > 0 && self.fee_rules_at(number).is_some_and(|rules| rules.admin.is_some())
    }

    /// Returns the parameters of the block after `parent`, if it has fee rules.
    fn parameters_after(&self, parent: &Header) -> Option<Parameters> {
        self.fee_rules_at(parent.number.saturating_add(1))?;
        let announced = Parameters::decode(&parent.extra_data).filter(|_| self.has_admin_at(parent.number));
        announced.or_else(|| self.first_parameters())
    }

    /// Returns the extra data of block `number`. `slot` reads the precompile's storage after that block.
    pub fn extra_data<E>(&self, number: u64, slot: impl FnOnce(U256) -> Result<U256, E>) -> Result<Bytes, E> {
        match self.first_parameters().filter(|_| self.has_admin_at(number)) {
            Some(first) => Ok(first.or_stored(slot(PARAMETERS_SLOT)?).encode().into()),
            None => Ok(Bytes::new()),
        }
    }

    /// Returns the gas limit of the block after `parent`.
    #[must_use]
    pub fn next_gas_limit(&self, parent: &Header) -> u64 {
        let set =
            self.parameters_after(parent).filter(|_| self.has_admin_at(parent.number.saturating_add(1)));
        set.map_or(parent.gas_limit, |parameters| parameters.gas_limit)
    }

    /// Returns the gas limit that decides which forced transactions the chain owes. A full node checks them at a later
    /// head than the sequencer had, so the limit must not follow the admin's changes.
    pub(crate) fn forced_gas_limit(&self, head: &Header) -> u64 {
        if self.fee_rules().is_some() { self.genesis.gas_limit } else { head.gas_limit }
    }

    /// Returns the highest gas limit of a transaction in the block after `parent`, if that block has this time.
    pub(crate) fn next_tx_gas_limit(&self, parent: &Header, time: u64) -> u64 {
        let env = self.next(parent, time);
        max_gas_limit(&env.cfg_env).min(env.block_env.gas_limit)
    }

    /// Returns the minimum base fee of the block after `parent`, in wei.
    #[must_use]
    pub fn next_min_base_fee(&self, parent: &Header) -> u64 {
        self.parameters_after(parent).map_or(0, |parameters| parameters.min_base_fee)
    }

    /// Returns the beneficiary of the block after `parent`.
    #[must_use]
    pub fn next_fee_recipient(&self, parent: &Header) -> Address {
        let number = parent.number.saturating_add(1);
        let set = self.parameters_after(parent).filter(|_| self.has_admin_at(number));
        set.map_or_else(|| self.fee_recipient_at(number), |parameters| parameters.fee_recipient)
    }

    /// Sets the price of a byte that `parent` announces, if the block of `env` has fee rules.
    #[must_use]
    pub fn with_byte_price(&self, mut env: EvmEnv, parent: &Header) -> EvmEnv {
        if self.fee_rules_at(env.block_env.number.saturating_to()).is_some() {
            let price = self.parameters_after(parent).map_or(0, |parameters| parameters.gas_per_byte);
            floor::set_price(&mut env.cfg_env, price);
        }
        env
    }
}
