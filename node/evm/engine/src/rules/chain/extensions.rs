//! The rules under `config.evolve`: ev-reth's extensions, and Baton's additions to them.
//!
//! Every rule applies from a block number on. `Chain::extension_rules` lists them for everything that compares
//! schedules: the store, snapshots and the cluster's settings record.

pub(crate) mod changes;
pub(super) mod parse;

use std::fmt;
use std::sync::Arc;

use alloy_eips::eip1559::BaseFeeParams;
use alloy_primitives::{Address, keccak256};
use baton_messages::settings::FROM_BLOCK;

use crate::rules::deployers::Listed;
use crate::rules::fees::FeeRules;
use crate::rules::proposer::ProposerControl;
use crate::rules::sender_list::SenderList;
use crate::rules::state_change::StateChange;

/// Maximum number of deployers, as in ev-reth.
pub(crate) const MAX_DEPLOYERS: usize = 1024;

/// A value that applies from a block on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scheduled<T> {
    /// The number of the first block with this value.
    pub from: u64,
    pub value: T,
}

/// Returns the value of a rule, if the rule applies to block `number`.
#[must_use]
pub(crate) fn active<T>(rule: &Option<Scheduled<T>>, number: u64) -> Option<&T> {
    rule.as_ref().filter(|rule| rule.from <= number).map(|rule| &rule.value)
}

/// The contents of `config.evolve`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extensions {
    /// The first block with ev-reth's check of balances and, by default, type `0x76`. No other rule begins earlier.
    pub from: u64,
    /// The base fee of block 0, in wei.
    pub initial_base_fee: Option<u64>,
    /// The account that receives the base fee, which Ethereum burns.
    pub base_fee_sink: Option<Scheduled<Address>>,
    /// The parameters of EIP-1559.
    pub base_fee_params: Option<Scheduled<BaseFeeParams>>,
    /// Maximum size of deployed code, in bytes. Init code may have twice that size.
    pub contract_size_limit: Option<Scheduled<usize>>,
    /// The senders whose transactions may create a contract. The list is sorted, and not empty.
    pub deploy_allowlist: Option<Scheduled<Vec<Address>>>,
    /// The admin of the mint precompile.
    pub mint_admin: Option<Scheduled<Address>>,
    /// The admin and the initial value of the proposer precompile.
    pub proposer_control: Option<Scheduled<ProposerControl>>,
    /// Precompiles refuse delegated calls and writes in static calls, and each call of a batch has its own memory.
    pub strict_precompiles: Option<Scheduled<()>>,
    /// A failed batch ends as in ev-reth 0.5, instead of 0.4.
    pub ev_reth_05_batches: Option<Scheduled<()>>,
    /// The minimum base fee, the price of bytes, the fee recipient, and the admin that changes them.
    pub fee_rules: Option<Scheduled<FeeRules>>,
    /// The value of `batchTransactions`. Earlier blocks have the opposite one.
    pub(in crate::rules) batches: Option<Scheduled<bool>>,
    /// A rotation needs a signature of the new key.
    pub(in crate::rules) proven_rotations: Option<Scheduled<()>>,
    /// A rotation without that signature is pending until a block confirms it.
    pub(in crate::rules) pending_rotations: Option<Scheduled<()>>,
    /// The base fee is zero while the chain has no minimum.
    pub(super) free_gas: Option<Scheduled<()>>,
    /// The admin of the deploy permissions. It does not begin before `deploy_allowlist`.
    pub(in crate::rules) deploy_admin: Option<Scheduled<Address>>,
    /// The list of senders, with its first admin.
    pub(super) sender_list: Option<Scheduled<SenderList>>,
    /// The state changes, by height.
    pub(super) state_changes: Arc<[StateChange]>,
}

/// One rule of a schedule, in the form that nodes compare. Stores hold a hash of its text, so the text of an
/// existing rule must never change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The key in `config.evolve`.
    pub key: &'static str,
    pub value: String,
    /// The first block with this rule. It is at least 1, because block 0 is not executed.
    pub from: u64,
}

impl Rule {
    pub(super) fn of<T>(
        key: &'static str,
        rule: &Option<Scheduled<T>>,
        text: impl Fn(&T) -> String,
    ) -> Option<Self> {
        rule.as_ref().map(|rule| Self { key, value: text(&rule.value), from: rule.from.max(1) })
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}{FROM_BLOCK}{}", self.key, self.value, self.from)
    }
}

impl Extensions {
    /// Returns the first part of `Chain::extension_rules`. Stored hashes depend on the order.
    #[must_use]
    pub fn rules(&self) -> Vec<Rule> {
        let address = |address: &Address| format!("{address:#x}");
        let on = |(): &()| "on".to_owned();
        let rules = [
            Rule::of("evolve", &Some(Scheduled { from: self.from, value: () }), on),
            Rule::of("baseFeeSink", &self.base_fee_sink, address),
            Rule::of("baseFeeParams", &self.base_fee_params, |params| {
                format!("{}/{}", params.max_change_denominator, params.elasticity_multiplier)
            }),
            Rule::of("contractSizeLimit", &self.contract_size_limit, usize::to_string),
            Rule::of("deployAllowlist", &self.deploy_allowlist, |list| {
                let bytes: Vec<u8> = list.iter().flat_map(|address| address.into_array()).collect();
                format!("hash {:#x}", keccak256(bytes))
            }),
            Rule::of("mintAdmin", &self.mint_admin, address),
            Rule::of("strictPrecompiles", &self.strict_precompiles, on),
            Rule::of("evReth05Batches", &self.ev_reth_05_batches, on),
            Rule::of("feeRules", &self.fee_rules, |rules| {
                let [recipient, admin] = [rules.fee_recipient, rules.admin]
                    .map(|one| one.as_ref().map_or_else(|| "none".to_owned(), address));
                let FeeRules { min_base_fee, gas_per_byte, .. } = rules;
                format!(
                    "minimum {min_base_fee} wei/{gas_per_byte} gas per byte/recipient {recipient}/admin {admin}"
                )
            }),
            Rule::of("proposerControl", &self.proposer_control, |control| {
                format!("admin {:#x}/initial {:#x}", control.admin, control.initial)
            }),
        ];
        rules.into_iter().flatten().collect()
    }

    /// Returns whether a transaction of `sender` may create a contract in block `number`, unless that block has
    /// `deployAllowlistAdmin`: the state then decides.
    #[must_use]
    pub(crate) fn may_deploy(&self, sender: Address, number: u64) -> bool {
        active(&self.deploy_allowlist, number).is_none_or(|list| list.binary_search(&sender).is_ok())
    }

    /// Returns the deployers that the genesis lists.
    pub(crate) fn deployers(&self) -> Listed<'_> {
        Listed::new(self.deploy_allowlist.as_ref().map(|list| list.value.as_slice()).unwrap_or_default())
    }

    /// Returns the account that receives the base fee in block `number`, which has this `beneficiary`.
    #[must_use]
    pub fn base_fee_recipient(&self, number: u64, beneficiary: Address) -> Option<Address> {
        if active(&self.fee_rules, number).is_some_and(FeeRules::has_recipient) {
            Some(beneficiary)
        } else {
            active(&self.base_fee_sink, number).copied()
        }
    }

    /// Returns whether `strictPrecompiles` applies to block `number`.
    #[must_use]
    pub(crate) fn is_strict(&self, number: u64) -> bool {
        active(&self.strict_precompiles, number).is_some()
    }
}
