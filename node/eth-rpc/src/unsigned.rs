//! Encodes unsigned transactions as geth does, with zeros in place of the signature.

use alloy_consensus::transaction::RlpEcdsaEncodableTx;
use alloy_consensus::{
    SignableTransaction, Signed, TxEip1559, TxEip2930, TxEip4844, TxEip4844Variant, TxEip7702, TxEnvelope,
    TxLegacy,
};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Bytes, Signature, TxKind, U256, keccak256};
use alloy_rpc_types_eth::TransactionRequest;

/// The all-zero placeholder signature.
const NONE: Signature = Signature::new(U256::ZERO, U256::ZERO, false);

/// An unsigned transaction and its encoding.
#[derive(Clone, Debug)]
pub(super) struct Unsigned {
    pub(super) tx: TxEnvelope,
    pub(super) raw: Bytes,
}

/// Builds an unsigned transaction from a request. The fields that are set determine its type, and missing
/// numbers default to zero.
pub(super) fn unsigned(request: TransactionRequest, chain_id: u64) -> Unsigned {
    let TransactionRequest {
        to,
        gas_price,
        max_fee_per_gas,
        max_priority_fee_per_gas,
        max_fee_per_blob_gas,
        gas,
        value,
        input,
        nonce,
        access_list,
        blob_versioned_hashes,
        authorization_list,
        ..
    } = request;
    let (to, value) = (to.unwrap_or(TxKind::Create), value.unwrap_or_default());
    let (nonce, gas_limit) = (nonce.unwrap_or_default(), gas.unwrap_or_default());
    let (input, max_fee_per_gas) =
        (input.into_input().unwrap_or_default(), max_fee_per_gas.unwrap_or_default());
    let max_priority_fee_per_gas = max_priority_fee_per_gas.unwrap_or_default();
    let account = to.to().copied().unwrap_or_default();
    let tx: TxEnvelope = match (gas_price, access_list, authorization_list, blob_versioned_hashes) {
        (Some(gas_price), None, ..) => {
            let tx = TxLegacy { chain_id: None, nonce, gas_price, gas_limit, to, value, input };
            return legacy(tx);
        }
        (Some(gas_price), Some(access_list), ..) => {
            let tx = TxEip2930 { chain_id, nonce, gas_price, gas_limit, to, value, access_list, input };
            tx.into_signed(NONE).into()
        }
        (None, access_list, Some(authorization_list), _) => {
            let tx = TxEip7702 {
                chain_id,
                nonce,
                gas_limit,
                value,
                input,
                authorization_list,
                ..TxEip7702::default()
            };
            let access_list = access_list.unwrap_or_default();
            let tx = TxEip7702 { to: account, access_list, max_fee_per_gas, max_priority_fee_per_gas, ..tx };
            tx.into_signed(NONE).into()
        }
        (None, access_list, None, Some(blob_versioned_hashes)) => {
            let max_fee_per_blob_gas = max_fee_per_blob_gas.unwrap_or_default();
            let tx = TxEip4844 { chain_id, nonce, gas_limit, value, input, ..TxEip4844::default() };
            let tx = TxEip4844 { blob_versioned_hashes, max_fee_per_blob_gas, to: account, ..tx };
            let access_list = access_list.unwrap_or_default();
            let tx = TxEip4844 { access_list, max_fee_per_gas, max_priority_fee_per_gas, ..tx };
            <TxEip4844Variant>::from(tx).into_signed(NONE).into()
        }
        (None, access_list, None, None) => {
            let access_list = access_list.unwrap_or_default();
            let tx = TxEip1559 {
                chain_id,
                nonce,
                gas_limit,
                to,
                value,
                input,
                access_list,
                ..TxEip1559::default()
            };
            TxEip1559 { max_fee_per_gas, max_priority_fee_per_gas, ..tx }.into_signed(NONE).into()
        }
    };
    let raw = tx.encoded_2718().into();
    Unsigned { tx, raw }
}

/// Encodes an unsigned legacy transaction by hand. The library would encode `v` as 27 or more, but geth uses
/// zero.
fn legacy(tx: TxLegacy) -> Unsigned {
    let mut fields = Vec::new();
    tx.rlp_encode_fields(&mut fields);
    fields.extend([alloy_rlp::EMPTY_STRING_CODE; 3]);
    let mut raw = Vec::new();
    alloy_rlp::Header { list: true, payload_length: fields.len() }.encode(&mut raw);
    raw.extend(fields);
    let tx = Signed::new_unchecked(tx, NONE, keccak256(&raw)).into();
    Unsigned { tx, raw: raw.into() }
}

/// Sets `v` to zero in the JSON of an unsigned legacy transaction, as geth does.
pub(super) fn without_signature(tx_json: &mut serde_json::Value) {
    if tx_json["type"] == "0x0" {
        tx_json["v"] = "0x0".into();
    }
}
