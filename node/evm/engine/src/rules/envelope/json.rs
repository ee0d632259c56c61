//! The JSON form of a transaction.

use alloy_eips::eip2930::AccessList;
use alloy_primitives::{Address, B256, Bytes, Signature, U64, U128, U256};
use serde::{Serialize, Serializer};

use super::Envelope;
use crate::rules::ev_tx::{self, Call, SignedEvTx};

/// A transaction of type `0x76` with ev-reth's fields.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownBatch<'a> {
    r#type: U64,
    chain_id: U64,
    nonce: U64,
    max_priority_fee_per_gas: U128,
    max_fee_per_gas: U128,
    gas_limit: U64,
    calls: Vec<ShownCall<'a>>,
    access_list: &'a AccessList,
    fee_payer_signature: Option<Signature>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fee_payer: Option<Address>,
    #[serde(flatten)]
    signature: Signature,
    hash: &'a B256,
    /// Not in ev-reth, like `summary`. Libraries fail on a transaction without these fields.
    gas: U64,
    /// The first call's recipient and input, with [`Envelope::recipient_value`].
    #[serde(flatten)]
    summary: ShownCall<'a>,
}

#[derive(Serialize)]
struct ShownCall<'a> {
    to: Option<&'a Address>,
    value: U256,
    input: &'a Bytes,
}

fn shown(Call { to, value, input }: &Call) -> ShownCall<'_> {
    ShownCall { to: to.to(), value: *value, input }
}

impl Serialize for Envelope {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let batch = match self {
            Self::Ethereum(tx) => return tx.serialize(serializer),
            Self::Batch(batch) => batch,
        };
        let (SignedEvTx { tx, signature, sponsor_signature }, terms) = (batch.signed(), batch.terms());
        let shown = ShownBatch {
            r#type: U64::from(ev_tx::TYPE),
            chain_id: U64::from(tx.chain_id),
            nonce: U64::from(tx.nonce),
            max_priority_fee_per_gas: U128::from(tx.max_priority_fee_per_gas),
            max_fee_per_gas: U128::from(tx.max_fee_per_gas),
            gas_limit: U64::from(tx.gas_limit),
            calls: tx.calls.iter().map(shown).collect(),
            access_list: &tx.access_list,
            fee_payer_signature: *sponsor_signature,
            fee_payer: self.fee_payer(),
            signature: *signature,
            hash: self.tx_hash(),
            gas: U64::from(tx.gas_limit),
            summary: ShownCall { to: terms.to.to(), value: self.recipient_value(), input: &terms.input },
        };
        shown.serialize(serializer)
    }
}
