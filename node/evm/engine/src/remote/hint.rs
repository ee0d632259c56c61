//! Encodes and checks hints. A hint is the payload that the leader's Ethereum client has built. The leader
//! shares it so that followers need not build it again.
//!
//! A hint omits the transactions, because followers have them in the committed block.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes as Raw};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use super::Dialect;
use super::payload::{BlockAttributes, Payload};

/// The payload field that a hint omits.
const TXS: &str = "transactions";

/// A payload without its transactions. The payload is kept as raw JSON, so that fields added by future forks
/// are preserved.
#[derive(Serialize, Deserialize)]
struct Hint {
    payload: BTreeMap<String, Box<RawValue>>,
    requests: Vec<Raw>,
}

/// Payload fields that the node must check itself, because the client accepts any value for them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attributes {
    fee_recipient: Address,
    prev_randao: B256,
    extra_data: Raw,
    withdrawals: Vec<serde::de::IgnoredAny>,
}

/// Encodes a payload as a hint.
///
/// # Errors
///
/// Returns an error if the payload is not a JSON object.
pub fn write(payload: &Payload) -> Result<Bytes, serde_json::Error> {
    let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(payload.raw.get())?;
    fields.remove(TXS);
    let hint = Hint { payload: fields, requests: payload.requests.clone() };
    Ok(serde_json::to_vec(&hint)?.into())
}

/// Rebuilds a payload from a hint and the transactions, and checks it against `wanted`.
///
/// The client later verifies the computed fields, such as the state root.
///
/// # Errors
///
/// Returns an error if the hint is malformed or belongs to a different block.
pub(crate) fn read(
    hint: &[u8],
    wanted: &BlockAttributes,
    txs: &[Raw],
    dialect: Dialect,
) -> Result<Payload, String> {
    let malformed = |error: serde_json::Error| format!("malformed: {error}");
    let Hint { payload: mut fields, requests } = serde_json::from_slice(hint).map_err(malformed)?;
    fields.insert(TXS.to_owned(), to_raw_value(txs).map_err(malformed)?);
    let raw = to_raw_value(&fields).map_err(malformed)?;
    let attributes: Attributes = serde_json::from_str(raw.get()).map_err(malformed)?;
    let payload = Payload::of(raw, requests).map_err(malformed)?;
    // Two checks are relaxed for ev-reth. If the requested fee recipient is the zero address, ev-reth may use
    // another address. It also sets the extra data from its own configuration.
    let is_evolve = dialect == Dialect::Evolve;
    let checks = [
        (payload.place == (wanted.parent, wanted.number, wanted.time), "another parent, number or time"),
        (payload.gas_limit == wanted.gas_limit, "another gas limit"),
        (
            attributes.fee_recipient == wanted.fee_recipient || is_evolve && wanted.fee_recipient.is_zero(),
            "another fee recipient",
        ),
        (attributes.prev_randao == wanted.randao(), "another prevRandao"),
        (attributes.withdrawals.is_empty(), "withdrawals"),
        (attributes.extra_data.is_empty() || is_evolve, "extra data"),
    ];
    match checks.into_iter().find(|(holds, _)| !holds) {
        None => Ok(payload),
        Some((_, wrong)) => Err(format!("it has {wrong}")),
    }
}
