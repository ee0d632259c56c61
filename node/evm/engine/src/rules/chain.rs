//! The chain specification from an Ethereum genesis file: fork schedule, limits and initial state.

mod allocation;
mod amended;
mod batches;
mod changes;
mod checks;
mod draft;
mod early;
mod extended;
pub mod extensions;
mod fees;
mod file;
mod fingerprint;
mod forked;
mod import;
mod json;
mod public_keys;
mod reading;
mod rules;
mod summary;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use alloy_consensus::constants::EMPTY_WITHDRAWALS;
use alloy_consensus::{BlockHeader, Header};
use alloy_eips::eip7685::EMPTY_REQUESTS_HASH;
use alloy_eips::eip7840::BlobParams;
use alloy_eips::eip7892::BlobScheduleBlobParams;
use alloy_eips::eip7928::EMPTY_BLOCK_ACCESS_LIST_HASH;
use alloy_evm::EvmEnv;
use alloy_evm::eth::NextEvmEnvAttributes;
use alloy_evm::eth::spec::EthExecutorSpec;
use alloy_genesis::{Genesis, GenesisAccount};
use alloy_hardforks::{EthereumHardfork, EthereumHardforks, ForkCondition};
use alloy_primitives::{Address, B256, U256, keccak256};

pub(crate) use self::checks::TRANSFER_GAS;
pub(crate) use self::draft::Confirmed;
pub use self::draft::Draft;
use self::extensions::Extensions;
pub use self::import::Dumps;
pub use self::import::ImportedAccounts;
pub use self::reading::Reading;

/// Initial base fee in wei, if the genesis does not set one.
const INITIAL_BASE_FEE: u64 = 1_000_000_000;

/// Reason for rejecting a genesis file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// The file is not in geth's genesis format.
    #[error("not an Ethereum genesis: {0}")]
    Malformed(String),
    /// A field has a value that this engine does not support.
    #[error("{field}: {rule}")]
    Refused {
        field: &'static str,
        /// The requirement that the value violates.
        rule: String,
    },
    /// A field is missing, malformed or implausible.
    #[error("{field}: {rule}")]
    Invalid {
        /// The field's path in the file.
        field: String,
        /// The requirement that the file violates.
        rule: String,
    },
    /// geth and earlier versions of Baton build different chains from a field.
    #[error(
        "{field}: {cause}. For geth's reading, {geth}. To join a chain that an earlier version of Baton began \
         with this file, {legacy}"
    )]
    Ambiguous {
        /// The field's path in the file.
        field: String,
        /// The difference between the readings.
        cause: String,
        /// The edit that selects geth's reading.
        geth: String,
        /// The edit that selects the reading of earlier versions.
        legacy: String,
    },
}

/// The specification of an Ethereum chain.
#[derive(Clone, Debug)]
pub struct Chain {
    genesis: Genesis,
    fingerprint: B256,
    blobs: BlobScheduleBlobParams,
    extensions: Option<Arc<Extensions>>,
    /// Set if `genesis` no longer has all accounts.
    released: Option<Arc<allocation::Released>>,
    /// Set in a sandbox.
    forked: Option<forked::Forked>,
}

impl Chain {
    /// Parses a genesis file in geth's format, as [`Reading::for_empty_store`] does.
    ///
    /// # Errors
    ///
    /// Returns an error if a field is malformed, missing, ambiguous or unsupported.
    pub fn read(text: &str) -> Result<Self, GenesisError> {
        Ok(Reading::for_empty_store(text)?.chain)
    }

    /// Validates a genesis and creates the chain specification.
    ///
    /// # Errors
    ///
    /// Returns an error if a field has an unsupported value, such as an unknown fork or extension.
    pub fn new(mut genesis: Genesis) -> Result<Self, GenesisError> {
        let extensions = extended::read(&mut genesis)?.map(Arc::new);
        let refuse = |field, rule: &str| Err(GenesisError::Refused { field, rule: rule.to_owned() });
        let config = &genesis.config;
        let begins = |time: Option<u64>| time.is_some_and(|time| time <= genesis.timestamp);
        if config.chain_id == 0 {
            return refuse("config.chainId", "it must be above 0: wallets refuse chain id 0");
        }
        if config.london_block != Some(0) {
            return refuse(
                "config.londonBlock",
                "it must be 0: the chain starts with the rules of Cancun or later",
            );
        }
        if config.terminal_total_difficulty != Some(U256::ZERO) && !config.terminal_total_difficulty_passed {
            return refuse("config.terminalTotalDifficulty", "it must be 0: this chain has no mining");
        }
        if !begins(config.shanghai_time) {
            return refuse("config.shanghaiTime", "it must be 0, or not later than the genesis timestamp");
        }
        if !begins(config.cancun_time) {
            return refuse("config.cancunTime", "it must be 0, or not later than the genesis timestamp");
        }
        if config.bogota_time.is_some() {
            return refuse(
                "config.bogotaTime",
                "not supported: this version of baton executes forks up to Amsterdam",
            );
        }
        if config
            .amsterdam_time
            .is_some_and(|time| config.osaka_time.is_none_or(|osaka| osaka > time && !begins(Some(osaka))))
        {
            return refuse("config.amsterdamTime", "it requires an osakaTime that is not later");
        }
        if genesis.number.is_some_and(|number| number != 0) {
            return refuse("number", "it must be 0, the number of the genesis block");
        }
        if let Some((address, _)) = genesis.alloc.iter().find(|(_, account)| is_only_storage(account)) {
            // EIP-7610 forbids creating a contract at an address that has storage. `revm` does not enforce
            // this rule for an account that has only storage, without code or nonce. So the genesis must not
            // contain such an account.
            return refuse(
                "alloc",
                &format!("account {address} has storage, but no code and no nonce: set its nonce to 0x1"),
            );
        }
        let blobs = config.blob_schedule_blob_params();
        Ok(Self {
            fingerprint: fingerprint::of(&genesis),
            blobs,
            genesis,
            extensions,
            released: None,
            forked: None,
        })
    }

    /// Returns the hash of the genesis without its config. A different fingerprint means a different chain.
    #[must_use]
    pub const fn fingerprint(&self) -> B256 {
        self.fingerprint
    }

    /// Returns the hash of the complete schedule of forks and extensions. All members must agree on it.
    #[must_use]
    pub fn schedule(&self) -> B256 {
        self.rules_at(u64::MAX, u64::MAX)
    }

    /// Returns a hash of `Chain::rules_until` and of the extensions that apply to block `number`.
    ///
    /// The hash detects an edit of the genesis that changes the rules for blocks up to that one.
    #[must_use]
    pub fn rules_at(&self, number: u64, time: u64) -> B256 {
        let active = self.extension_rules().into_iter().filter(|rule| rule.from <= number);
        active.fold(self.rules_until(time), |hash, rule| {
            keccak256([&hash[..], rule.to_string().as_bytes()].concat())
        })
    }

    /// Returns the hash of the rules with which the block `header` is executed.
    #[must_use]
    pub(crate) fn rules_of(&self, header: &Header) -> B256 {
        self.rules_at(header.number, header.timestamp)
    }

    /// Returns a hash of the chain id, the deposit contract address and the forks active at `time`.
    #[must_use]
    pub(crate) fn rules_until(&self, time: u64) -> B256 {
        let config = &self.genesis.config;
        let forks = [
            config.prague_time,
            config.osaka_time,
            config.bpo1_time,
            config.bpo2_time,
            config.bpo3_time,
            config.bpo4_time,
            config.bpo5_time,
        ];
        let mut rules = config.chain_id.to_be_bytes().to_vec();
        for fork in forks {
            rules.extend(fork.filter(|fork| *fork <= time).unwrap_or(u64::MAX).to_be_bytes());
        }
        rules.extend(config.deposit_contract_address.unwrap_or_default());
        // Stored hashes of chains without this fork do not cover it.
        rules.extend(
            config.amsterdam_time.filter(|fork| *fork <= time).into_iter().flat_map(u64::to_be_bytes),
        );
        keccak256(rules)
    }

    /// Returns the forks that are scheduled by time, in order, with their names in the genesis file.
    fn forks(&self) -> Vec<(&'static str, Option<u64>)> {
        let config = &self.genesis.config;
        let mut forks = vec![
            ("shanghai", config.shanghai_time),
            ("cancun", config.cancun_time),
            ("prague", config.prague_time),
            ("osaka", config.osaka_time),
            ("bpo1", config.bpo1_time),
            ("bpo2", config.bpo2_time),
            ("bpo3", config.bpo3_time),
            ("bpo4", config.bpo4_time),
            ("bpo5", config.bpo5_time),
        ];
        // Settings records hold these names, so a chain without the fork must not list it.
        if config.amsterdam_time.is_some() {
            forks.insert(6, ("amsterdam", config.amsterdam_time));
        }
        forks
    }

    /// Returns the fork activation times, sorted and without duplicates.
    #[must_use]
    pub fn fork_times(&self) -> Vec<u64> {
        let mut times: Vec<u64> = self.forks().into_iter().filter_map(|(_, time)| time).collect();
        times.sort_unstable();
        times.dedup();
        times
    }

    /// Returns the EIP-155 chain id.
    #[must_use]
    pub const fn id(&self) -> u64 {
        match self.forked {
            Some(forked) => forked.id,
            None => self.genesis.config.chain_id,
        }
    }

    #[must_use]
    pub const fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Returns the fee recipient that the genesis names. [`Chain::fee_recipient_at`] returns that of a block.
    #[must_use]
    pub const fn fee_recipient(&self) -> Address {
        self.genesis.coinbase
    }

    /// Returns the base fee of block 0.
    fn first_base_fee(&self) -> u64 {
        self.genesis.base_fee_per_gas.and_then(|fee| u64::try_from(fee).ok()).unwrap_or(INITIAL_BASE_FEE)
    }

    /// Builds the header of block 0 with the given state root.
    #[must_use]
    pub fn first_header(&self, state_root: B256) -> Header {
        let genesis = &self.genesis;
        let prague = self.is_prague_active_at_timestamp(genesis.timestamp);
        let amsterdam = self.is_amsterdam_active_at_timestamp(genesis.timestamp);
        Header {
            parent_hash: genesis.parent_hash.unwrap_or_default(),
            beneficiary: genesis.coinbase,
            state_root,
            difficulty: genesis.difficulty,
            gas_limit: genesis.gas_limit,
            timestamp: genesis.timestamp,
            extra_data: genesis.extra_data.clone(),
            mix_hash: genesis.mix_hash,
            nonce: genesis.nonce.into(),
            base_fee_per_gas: Some(self.first_base_fee()),
            withdrawals_root: Some(EMPTY_WITHDRAWALS),
            blob_gas_used: Some(genesis.blob_gas_used.unwrap_or(0)),
            excess_blob_gas: Some(genesis.excess_blob_gas.unwrap_or(0)),
            parent_beacon_block_root: Some(B256::ZERO),
            requests_hash: prague.then_some(EMPTY_REQUESTS_HASH),
            block_access_list_hash: amsterdam.then_some(EMPTY_BLOCK_ACCESS_LIST_HASH),
            slot_number: amsterdam.then_some(genesis.slot_number.unwrap_or(0)),
            ..Header::default()
        }
    }

    /// Returns the blob parameters in effect at `time`.
    #[must_use]
    pub fn blob_params(&self, time: u64) -> BlobParams {
        if let Some(params) = self.blobs.active_scheduled_params_at_timestamp(time) {
            return *params;
        }
        if self.is_osaka_active_at_timestamp(time) {
            self.blobs.osaka
        } else if self.is_prague_active_at_timestamp(time) {
            self.blobs.prague
        } else {
            self.blobs.cancun
        }
    }

    /// Returns the EVM environment for the block after `parent`.
    ///
    /// The block attributes are the same as in ev-node. An Ethereum client driven by ev-node therefore builds
    /// the same block.
    #[must_use]
    pub fn next(&self, parent: &Header, time: u64) -> EvmEnv {
        let attributes = NextEvmEnvAttributes {
            timestamp: time,
            suggested_fee_recipient: self.next_fee_recipient(parent),
            prev_randao: B256::from(U256::from(parent.number + 1)),
            gas_limit: self.next_gas_limit(parent),
            slot_number: self.is_amsterdam_active_at_timestamp(time).then_some(parent.number + 1),
        };
        self.child_env(parent, attributes)
    }

    /// Returns the EVM environment for the block after `parent`, with attributes chosen by the caller.
    #[must_use]
    pub(crate) fn child_env(&self, parent: &Header, attributes: NextEvmEnvAttributes) -> EvmEnv {
        let blobs = Some(self.blob_params(attributes.timestamp));
        let base_fee = self.next_base_fee(parent);
        let env = EvmEnv::for_eth_next_block(parent, attributes, base_fee, self, self.id(), blobs);
        self.with_byte_price(self.extended(self.with_fork(env)), parent)
    }

    /// Returns the EVM environment of an existing block, for calls on the state after it. Bytes therefore have the
    /// price of the next block.
    #[must_use]
    pub fn env_of(&self, header: &Header) -> EvmEnv {
        let blobs = Some(self.blob_params(header.timestamp()));
        let env = EvmEnv::for_eth_block(header, self, self.id(), blobs);
        self.with_byte_price(self.extended(self.with_fork(env)), header)
    }
}

/// Returns whether an account has storage but neither code nor a nonce.
///
/// Execution never produces such an account, because contract creation sets the nonce.
fn is_only_storage(account: &GenesisAccount) -> bool {
    let is_blank = account.nonce.unwrap_or(0) == 0 && account.non_empty_code().is_none();
    is_blank && account.storage_slots().any(|(_, value)| !value.is_zero())
}

impl EthereumHardforks for Chain {
    fn ethereum_fork_activation(&self, fork: EthereumHardfork) -> ForkCondition {
        let config = &self.genesis.config;
        let time = match fork {
            EthereumHardfork::Dao => None,
            EthereumHardfork::Shanghai => config.shanghai_time,
            EthereumHardfork::Cancun => config.cancun_time,
            EthereumHardfork::Prague => config.prague_time,
            EthereumHardfork::Osaka => config.osaka_time,
            EthereumHardfork::Bpo1 => config.bpo1_time,
            EthereumHardfork::Bpo2 => config.bpo2_time,
            EthereumHardfork::Bpo3 => config.bpo3_time,
            EthereumHardfork::Bpo4 => config.bpo4_time,
            EthereumHardfork::Bpo5 => config.bpo5_time,
            EthereumHardfork::Amsterdam => config.amsterdam_time,
            fork if fork <= EthereumHardfork::Paris => return ForkCondition::ZERO_BLOCK,
            _ => None,
        };
        time.map_or(ForkCondition::Never, ForkCondition::Timestamp)
    }
}

impl EthExecutorSpec for Chain {
    fn deposit_contract_address(&self) -> Option<Address> {
        self.genesis.config.deposit_contract_address
    }
}
