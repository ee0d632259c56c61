//! The result of `baton_getChainParameters`.

use alloy_primitives::Address;
use serde::{Deserialize, Serialize};

use super::Parameters;

/// The rules of the block after the latest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    #[serde(with = "alloy_serde::quantity")]
    pub chain_id: u64,
    /// The number of the block to which the values apply.
    #[serde(with = "alloy_serde::quantity")]
    pub block_number: u64,
    #[serde(with = "alloy_serde::quantity")]
    pub gas_limit: u64,
    #[serde(with = "alloy_serde::quantity")]
    pub base_fee: u64,
    #[serde(with = "alloy_serde::quantity")]
    pub min_base_fee: u64,
    #[serde(with = "alloy_serde::quantity")]
    pub gas_per_byte: u64,
    /// The account that receives tips.
    pub fee_recipient: Address,
    /// The account that receives base fees. Without one, they are burnt.
    pub base_fee_recipient: Option<Address>,
    /// The account that may change the parameters. Without one, they are fixed.
    pub admin: Option<Address>,
    /// The account that may take over as the admin.
    pub pending_admin: Option<Address>,
    /// The first block with fee rules, which may be in the future.
    #[serde(with = "alloy_serde::quantity::opt")]
    pub fee_rules_from: Option<u64>,
}

impl Report {
    #[must_use]
    pub const fn parameters(&self) -> Parameters {
        let Self { gas_limit, min_base_fee, gas_per_byte, fee_recipient, .. } = *self;
        Parameters { gas_limit, min_base_fee, gas_per_byte, fee_recipient }
    }
}
