//! The key `chain` of a plan, and its translation into the flags of `baton init`.

use std::num::NonZeroU64;
use std::path::PathBuf;

use baton_runtime::init::ethereum::EthereumArgs;
use serde::Deserialize;

/// The values from which the genesis files are created. Most have the name of their flag.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "keys and values, such as `id: my-chain`")]
pub(super) struct Chain {
    pub(super) id: String,
    pub(super) forced_inclusion_epoch: Option<NonZeroU64>,
    /// The DA namespaces that the chain may leave. They are in no genesis file.
    #[serde(default)]
    pub(super) former_namespaces: Vec<String>,
    /// Funds the development accounts, and allows them roles. With `eth_genesis` or an external client, it only allows them.
    #[serde(default, deserialize_with = "super::spelling::switch")]
    pub(super) fund_dev_accounts: bool,
    /// An Ethereum genesis in place of all following values.
    pub(super) eth_genesis: Option<PathBuf>,
    pub(super) eth_chain_id: Option<u64>,
    /// Accounts with ether, as `ADDRESS=ETHER`.
    #[serde(default)]
    pub(super) fund: Vec<String>,
    pub(super) standard_contracts: Option<PathBuf>,
    min_base_fee: Option<String>,
    initial_base_fee: Option<String>,
    fee_recipient: Option<String>,
    base_fee_sink: Option<String>,
    parameter_admin: Option<String>,
    proposer_admin: Option<String>,
    mint_admin: Option<String>,
    gas_limit: Option<u64>,
    gas_per_byte: Option<u64>,
    base_fee_max_change_denominator: Option<u64>,
    base_fee_elasticity_multiplier: Option<u64>,
    contract_size_limit: Option<NonZeroU64>,
    #[serde(default)]
    deploy_allowlist: Vec<String>,
    #[serde(default, deserialize_with = "super::spelling::switch")]
    batch_transactions: bool,
    #[serde(default, deserialize_with = "super::spelling::switch")]
    amsterdam: bool,
    #[serde(default)]
    pub(super) preinstall: Vec<PathBuf>,
    #[serde(default)]
    pub(super) safe_owners: Vec<String>,
    pub(super) safe_threshold: Option<usize>,
    sender_list: Option<String>,
    sender_list_admin: Option<String>,
    #[serde(default)]
    listed_senders: Vec<String>,
}

impl Chain {
    pub(super) fn flags(&self) -> EthereumArgs {
        EthereumArgs {
            min_base_fee: self.min_base_fee.clone(),
            initial_base_fee: self.initial_base_fee.clone(),
            fee_recipient: self.fee_recipient.clone(),
            base_fee_sink: self.base_fee_sink.clone(),
            parameter_admin: self.parameter_admin.clone(),
            proposer_admin: self.proposer_admin.clone(),
            mint_admin: self.mint_admin.clone(),
            deploy_allowlist: self.deploy_allowlist.clone(),
            standard_contracts: self.standard_contracts.clone(),
            gas_limit: self.gas_limit,
            gas_per_byte: self.gas_per_byte,
            base_fee_max_change_denominator: self.base_fee_max_change_denominator,
            base_fee_elasticity_multiplier: self.base_fee_elasticity_multiplier,
            contract_size_limit: self.contract_size_limit.map(Into::into),
            evolve: self.batch_transactions,
            amsterdam: self.amsterdam,
            preinstall: self.preinstall.clone(),
            safe_owners: self.safe_owners.clone(),
            safe_threshold: self.safe_threshold,
            sender_list: self.sender_list.clone(),
            sender_list_admin: self.sender_list_admin.clone(),
            listed_senders: self.listed_senders.clone(),
            ..EthereumArgs::default()
        }
    }

    /// Returns the key of each of those flags, with its value if it is set.
    pub(super) fn options(&self) -> Vec<(&'static str, Option<String>)> {
        let number = |value: Option<u64>| value.map(|value| value.to_string());
        let switch = |is_on: bool| is_on.then(|| "set".to_owned());
        let list = |items: &[String]| (!items.is_empty()).then(|| items.join(","));
        // The files are read only for a new chain, so their directory may change.
        let packages = self.preinstall.iter().filter_map(|path| path.file_name());
        let packages: Vec<_> = packages.map(|name| name.to_string_lossy().into_owned()).collect();
        vec![
            ("chain.min_base_fee", self.min_base_fee.clone()),
            ("chain.initial_base_fee", self.initial_base_fee.clone()),
            ("chain.fee_recipient", self.fee_recipient.clone()),
            ("chain.base_fee_sink", self.base_fee_sink.clone()),
            ("chain.parameter_admin", self.parameter_admin.clone()),
            ("chain.proposer_admin", self.proposer_admin.clone()),
            ("chain.mint_admin", self.mint_admin.clone()),
            ("chain.gas_limit", number(self.gas_limit)),
            ("chain.gas_per_byte", number(self.gas_per_byte)),
            ("chain.base_fee_max_change_denominator", number(self.base_fee_max_change_denominator)),
            ("chain.base_fee_elasticity_multiplier", number(self.base_fee_elasticity_multiplier)),
            ("chain.contract_size_limit", number(self.contract_size_limit.map(Into::into))),
            ("chain.deploy_allowlist", list(&self.deploy_allowlist)),
            ("chain.batch_transactions", switch(self.batch_transactions)),
            ("chain.amsterdam", switch(self.amsterdam)),
            ("chain.preinstall", list(&packages)),
            ("chain.safe_owners", list(&self.safe_owners)),
            ("chain.safe_threshold", self.safe_threshold.map(|threshold| threshold.to_string())),
            // This key precedes its own prefix, for `with_keys`.
            ("chain.sender_list_admin", self.sender_list_admin.clone()),
            ("chain.sender_list", self.sender_list.clone()),
            ("chain.listed_senders", list(&self.listed_senders)),
            // Every accepted file yields the same code, so the path may change.
            ("chain.standard_contracts", switch(self.standard_contracts.is_some())),
        ]
    }

    /// Replaces the flags in an error of `baton init` by the plan's keys.
    pub(super) fn with_keys(&self, error: String) -> String {
        let keys =
            self.options().into_iter().map(|(key, _)| key).chain(["chain.fund_dev_accounts", "chain.fund"]);
        keys.fold(error, |error, key| error.replace(&key.replace("chain.", "--").replace('_', "-"), key))
    }
}
