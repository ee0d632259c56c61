//! The block after the head: its time and its rules.
//!
//! Estimates, the pool and the block builder all judge a transaction for this block. They take its rules from here, so
//! they agree also when a fork begins while the chain is idle.

use std::fmt;
use std::sync::Arc;

use alloy_consensus::Header;
use alloy_evm::EvmEnv;
use revm::primitives::hardfork::SpecId;

use super::chain::Chain;
use super::ev_tx::Prices;
use super::tx::Rules;

/// A source of the time in seconds since the Unix epoch. The default always returns zero.
#[derive(Clone, Default)]
pub struct Clock(Option<Arc<dyn Fn() -> u64 + Send + Sync>>);

impl Clock {
    #[must_use]
    pub fn new(now: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(now)))
    }

    #[must_use]
    pub fn now(&self) -> u64 {
        self.0.as_ref().map_or(0, |now| now())
    }

    /// Returns the expected timestamp of the block after one with `parent_time`.
    ///
    /// Blocks can share a second, but a contract that writes once per timestamp needs more gas in a new second.
    /// Assuming a new second keeps gas estimates safe.
    #[must_use]
    pub fn next_block_time(&self, parent_time: u64) -> u64 {
        self.now().max(parent_time.saturating_add(1))
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

/// The block after `head`.
#[derive(Debug)]
pub struct Upcoming<'a> {
    pub(super) rules: Rules,
    pub(super) chain: &'a Chain,
    pub(super) head: &'a Header,
    pub env: EvmEnv,
}

impl<'a> Upcoming<'a> {
    /// Returns the block that the embedded EVM would build now.
    #[must_use]
    pub fn expected(chain: &'a Chain, head: &'a Header, clock: &Clock) -> Self {
        Self::at(chain.tx_rules(), chain, head, clock.next_block_time(head.timestamp))
    }

    /// Returns the block with the timestamp `time`.
    pub(crate) fn at(rules: Rules, chain: &'a Chain, head: &'a Header, time: u64) -> Self {
        let mut env = chain.next(head, time);
        // An external client may run Amsterdam, which `eth_config` does not reveal. Its headers then have a slot number.
        if head.slot_number.is_some() && !env.cfg_env.enable_amsterdam_eip8037 {
            env.cfg_env.set_spec_and_mainnet_gas_params(SpecId::AMSTERDAM);
        }
        if rules == Rules::EvReth {
            env.cfg_env.limit_contract_initcode_size = Some(usize::MAX);
        }
        Self { rules, chain, head, env }
    }

    pub(super) const fn number(&self) -> u64 {
        self.head.number + 1
    }

    pub(super) const fn prices(&self) -> Prices {
        match self.rules {
            Rules::Ethereum | Rules::Extended => Prices::Ethereum,
            Rules::EvReth => Prices::EvReth,
        }
    }

    /// Returns the gas that clients' transactions may use. ev-reth's target is unknown.
    pub(crate) fn usable_gas(&self) -> u64 {
        match self.rules {
            Rules::Ethereum | Rules::Extended => self.chain.usable_gas(&self.env),
            Rules::EvReth => self.env.block_env.gas_limit,
        }
    }
}
