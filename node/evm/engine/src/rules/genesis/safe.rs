//! Signs the transaction that creates the Safe of a new chain.
//!
//! The signature is a constant, and the sender is the account recovered from it. Nobody has that account's key, so
//! it can send this one transaction and no other.

use alloy_consensus::{SignableTransaction, TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Bytes, Signature, U256};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::rules::tx;

/// Both halves of the signature. The key would follow from the discrete logarithm of the point with this coordinate.
const SIGNATURE_WORD: B256 = B256::repeat_byte(0x22);

/// The gas limit, as a fixed part and a part per owner. It covers the highest price of a byte.
const GAS: (u64, u64) = (1_000_000, 40_000);

/// The same on a chain with Amsterdam, where new state takes more gas.
const AMSTERDAM_GAS: (u64, u64) = (2_000_000, 140_000);

/// The field of `config`.
pub(crate) const FIELD: &str = "safe";

/// A Safe that is not in block 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SafeCreation {
    pub(crate) address: Address,
    /// The signed transaction.
    pub(crate) creation: Bytes,
}

/// A Safe, and the call that creates it.
#[derive(Clone, Debug)]
pub struct NewSafe {
    pub address: Address,
    pub owners: Vec<Address>,
    pub(crate) factory: Address,
    pub(crate) input: Bytes,
}

impl NewSafe {
    /// Adds the creation to a genesis that has all its rules, and lets its sender send and pay.
    ///
    /// `base_fee` bounds that of block 1. The transaction offers twice as much, in case it waits for a later block.
    pub fn add_to(&self, file: &mut Value, chain_id: u64, base_fee: u64) {
        let (fixed, per_owner) = if file["config"]["amsterdamTime"].is_null() { GAS } else { AMSTERDAM_GAS };
        let terms = TxEip1559 {
            chain_id,
            gas_limit: fixed + per_owner * self.owners.len() as u64,
            max_fee_per_gas: 2 * u128::from(base_fee),
            to: self.factory.into(),
            input: self.input.clone(),
            ..TxEip1559::default()
        };
        let cost = U256::from(terms.gas_limit) * U256::from(terms.max_fee_per_gas);
        let word = U256::from_be_bytes(SIGNATURE_WORD.0);
        let signed = TxEnvelope::from(terms.into_signed(Signature::new(word, word, false)));
        let sender = tx::recover(&signed).expect("the signature has a point of the curve");
        if !cost.is_zero() {
            file["alloc"][sender.to_string()]["balance"] = json!(cost);
        }
        if file["config"]["evolve"]["senderListMode"] == "allow"
            && let Some(Value::Array(listed)) = file.pointer_mut("/config/evolve/senderList")
        {
            listed.push(json!(sender));
        }
        let creation = signed.encoded_2718().into();
        file["config"][FIELD] = json!(SafeCreation { address: self.address, creation });
    }
}
