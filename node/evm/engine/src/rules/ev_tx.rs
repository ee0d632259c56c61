//! ev-reth's transaction type `0x76`: several calls under one nonce, optionally with a sponsor who pays the gas.
//!
//! ```text
//! fields          chain id, nonce, tip, max fee, gas limit, calls, access list, sponsor's signature
//! encoding        0x76 ‖ rlp([fields, parity, r, s])
//! sender signs    keccak(0x76 ‖ rlp([fields]))
//! sponsor signs   keccak(0x78 ‖ sender ‖ fields)
//! ```
//!
//! In both signed messages the sponsor's signature is empty. The rules follow ev-reth 0.5, including two in
//! which it departs from Ethereum: a signature may have a high `s`, and a transaction has several valid
//! encodings, because the sponsor's `v` may be written as 0 or 1, as 27 or 28, or as in EIP-155. The
//! transaction hash and the block use the encoding with 27 or 28.

use alloy_consensus::TxEip1559;
use alloy_eips::eip2930::AccessList;
use alloy_primitives::{Address, B256, Bytes, Signature, TxKind, U256, keccak256};
use alloy_rlp::{Decodable, Encodable, RlpDecodable, RlpEncodable};
use revm::context_interface::cfg::gas_params::{Eip2780TxInfo, GasId, GasParams};
use revm::interpreter::gas::{ACCESS_LIST_ADDRESS, ACCESS_LIST_STORAGE_KEY};
use revm::primitives::hardfork::SpecId;

use super::tx::{self, Refusal};

#[cfg(test)]
mod tests;

/// The EIP-2718 type.
pub(crate) const TYPE: u8 = 0x76;

/// The first byte of the message that a sponsor signs.
const SPONSOR_DOMAIN: u8 = 0x78;

/// One call of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct Call {
    /// The callee. Only the first call may create a contract.
    pub to: TxKind,
    pub value: U256,
    pub input: Bytes,
}

/// The fields that both the sender and the sponsor sign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvTx {
    pub chain_id: u64,
    pub nonce: u64,
    pub max_priority_fee_per_gas: u128,
    pub max_fee_per_gas: u128,
    /// The gas limit of all calls together.
    pub gas_limit: u64,
    pub calls: Vec<Call>,
    pub access_list: AccessList,
}

/// A transaction with its signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedEvTx {
    pub tx: EvTx,
    /// The sender's signature.
    pub signature: Signature,
    /// The sponsor's signature. Without it, the sender pays the gas.
    pub sponsor_signature: Option<Signature>,
}

impl EvTx {
    /// Returns the hash that the sender signs.
    #[must_use]
    pub fn signature_hash(&self) -> B256 {
        keccak256(typed_list(&self.fields(None)))
    }

    /// Returns the hash that a sponsor signs to pay for this transaction of `sender`.
    #[must_use]
    pub fn sponsor_hash(&self, sender: Address) -> B256 {
        keccak256([&[SPONSOR_DOMAIN], sender.as_slice(), &self.fields(None)].concat())
    }

    /// Returns the total value of the calls. Like ev-reth, it saturates on overflow.
    #[must_use]
    pub fn value(&self) -> U256 {
        self.calls.iter().fold(U256::ZERO, |sum, call| sum.saturating_add(call.value))
    }

    /// Returns the maximum cost of the gas.
    #[must_use]
    pub(crate) fn gas_cost(&self) -> U256 {
        U256::from(self.max_fee_per_gas) * U256::from(self.gas_limit)
    }

    /// Returns the init code, if the transaction creates a contract.
    #[must_use]
    pub(crate) fn init_code(&self) -> Option<&Bytes> {
        self.calls.first().filter(|call| call.to.is_create()).map(|call| &call.input)
    }

    /// Returns the transaction as one of EIP-1559: its first call, with the value of all calls.
    #[must_use]
    pub fn terms(&self) -> TxEip1559 {
        let Call { to, input, .. } = self.calls.first().cloned().unwrap_or_default();
        TxEip1559 {
            chain_id: self.chain_id,
            nonce: self.nonce,
            gas_limit: self.gas_limit,
            max_fee_per_gas: self.max_fee_per_gas,
            max_priority_fee_per_gas: self.max_priority_fee_per_gas,
            to,
            value: self.value(),
            access_list: self.access_list.clone(),
            input,
        }
    }

    /// Checks that there is a call, and that no call but the first creates a contract.
    pub(crate) fn check_calls(&self) -> Result<(), Refusal> {
        match self.calls.split_first() {
            None => Err(Refusal::NoCalls),
            Some((_, later)) if later.iter().any(|call| call.to.is_create()) => Err(Refusal::LateCreation),
            Some(_) => Ok(()),
        }
    }

    /// Checks the gas limit against the intrinsic gas and the calldata floor.
    pub(crate) fn check_gas(
        &self,
        spec: SpecId,
        sender: Option<Address>,
        prices: Prices,
    ) -> Result<(), Refusal> {
        let (have, (intrinsic, floor)) = (self.gas_limit, self.minimum_gas(spec, sender, prices));
        if have < intrinsic {
            return Err(Refusal::IntrinsicGas { have, want: intrinsic });
        }
        if have < floor {
            return Err(Refusal::FloorGas { have, want: floor });
        }
        Ok(())
    }

    /// Returns the intrinsic gas and the calldata floor (EIP-7623). Each call counts as a transaction of its
    /// own, and the access list counts once.
    pub(crate) fn minimum_gas(&self, spec: SpecId, sender: Option<Address>, prices: Prices) -> (u64, u64) {
        let slots: u64 = self.access_list.iter().map(|item| item.storage_keys.len() as u64).sum();
        let accounts = self.access_list.len() as u64;
        // With several calls, ev-reth keeps Berlin's prices for the access list in every fork.
        let has_new_prices = prices == Prices::Ethereum && spec.is_enabled_in(SpecId::AMSTERDAM);
        let (list_gas, mut unpaid) = if self.calls.len() > 1 && !has_new_prices {
            (accounts * ACCESS_LIST_ADDRESS + slots * ACCESS_LIST_STORAGE_KEY, (0, 0))
        } else {
            (0, (accounts, slots))
        };
        self.calls.iter().fold((list_gas, 0), |(intrinsic, floor): (u64, u64), call| {
            let (accounts, slots) = std::mem::take(&mut unpaid);
            let transfer = transfer_info(spec, sender, call.to, call.value);
            let gas = prices.of(spec, call.value).initial_tx_gas(
                &call.input,
                call.to.is_create(),
                accounts,
                slots,
                0,
                transfer,
            );
            (intrinsic.saturating_add(gas.initial_total_gas()), floor.saturating_add(gas.floor_gas()))
        })
    }

    /// Encodes the fields without a list header.
    fn fields(&self, sponsor_signature: Option<&Signature>) -> Vec<u8> {
        let mut out = Vec::new();
        self.chain_id.encode(&mut out);
        self.nonce.encode(&mut out);
        self.max_priority_fee_per_gas.encode(&mut out);
        self.max_fee_per_gas.encode(&mut out);
        self.gas_limit.encode(&mut out);
        self.calls.encode(&mut out);
        self.access_list.encode(&mut out);
        let sponsor = sponsor_signature.map(Signature::as_bytes);
        sponsor.as_ref().map_or(&[][..], |bytes| &bytes[..]).encode(&mut out);
        out
    }
}

/// The source of the prices of intrinsic gas. They differ only in Amsterdam.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prices {
    Ethereum,
    /// Version 0.5 has an earlier draft of that fork than `revm` and geth.
    EvReth,
}

impl Prices {
    /// Returns the prices for a call with this value.
    pub(super) fn of(self, spec: SpecId, value: U256) -> GasParams {
        let mut prices = GasParams::new_spec(spec);
        if self == Self::EvReth && spec.is_enabled_in(SpecId::AMSTERDAM) {
            let transfer_log = if value.is_zero() { 0 } else { 1_756 };
            prices.override_gas([
                (GasId::tx_create_access_cost(), 11_000 + transfer_log),
                (GasId::tx_access_list_address_cost(), 3_000 + 20 * 64),
                (GasId::tx_access_list_storage_key_cost(), 3_000 + 32 * 64),
            ]);
        }
        prices
    }
}

/// Returns the inputs of a call's intrinsic gas under EIP-2780, or `None` before Amsterdam.
pub(super) fn transfer_info(
    spec: SpecId,
    sender: Option<Address>,
    to: TxKind,
    value: U256,
) -> Option<Eip2780TxInfo> {
    let is_self_transfer = sender.map(TxKind::Call) == Some(to);
    spec.is_enabled_in(SpecId::AMSTERDAM).then_some(Eip2780TxInfo { value, is_self_transfer })
}

/// Wraps encoded fields in a list, and puts the type before it.
fn typed_list(fields: &[u8]) -> Vec<u8> {
    let mut out = vec![TYPE];
    alloy_rlp::Header { list: true, payload_length: fields.len() }.encode(&mut out);
    out.extend_from_slice(fields);
    out
}

/// Returns whether `raw` begins with this transaction type.
#[must_use]
pub fn is_ev_tx(raw: &[u8]) -> bool {
    raw.first() == Some(&TYPE)
}

/// Returns the hash under which an Ethereum client knows the transaction `raw`, of any type.
#[must_use]
pub fn hash_of(raw: &[u8]) -> B256 {
    if is_ev_tx(raw) {
        SignedEvTx::decode(raw).map_or_else(|_| keccak256(raw), |tx| tx.hash())
    } else {
        keccak256(raw)
    }
}

impl SignedEvTx {
    /// Decodes a transaction from its EIP-2718 encoding.
    ///
    /// # Errors
    ///
    /// Returns an error if `raw` has another type or is malformed.
    pub fn decode(raw: &[u8]) -> Result<Self, Refusal> {
        match raw.split_first() {
            Some((&TYPE, list)) => {
                Self::decode_list(list).map_err(|error| Refusal::Malformed(format!("rlp: {error}")))
            }
            Some((other, _)) => Err(Refusal::Type(*other)),
            None => Err(Refusal::Malformed("typed transaction too short".to_owned())),
        }
    }

    fn decode_list(mut list: &[u8]) -> alloy_rlp::Result<Self> {
        let fields = &mut alloy_rlp::Header::decode_bytes(&mut list, true)?;
        let tx = EvTx {
            chain_id: Decodable::decode(fields)?,
            nonce: Decodable::decode(fields)?,
            max_priority_fee_per_gas: Decodable::decode(fields)?,
            max_fee_per_gas: Decodable::decode(fields)?,
            gas_limit: Decodable::decode(fields)?,
            calls: Decodable::decode(fields)?,
            access_list: Decodable::decode(fields)?,
        };
        let sponsor_signature = match alloy_rlp::Header::decode_bytes(fields, false)? {
            [] => None,
            bytes => Some(
                Signature::from_raw(bytes)
                    .map_err(|_| alloy_rlp::Error::Custom("malformed sponsor signature"))?,
            ),
        };
        let signature = Signature::decode_rlp_vrs(fields, bool::decode)?;
        if fields.is_empty() && list.is_empty() {
            Ok(Self { tx, signature, sponsor_signature })
        } else {
            Err(alloy_rlp::Error::UnexpectedLength)
        }
    }

    /// Returns the canonical EIP-2718 encoding, which ev-reth puts into a block.
    #[must_use]
    pub fn encoded(&self) -> Bytes {
        let mut fields = self.tx.fields(self.sponsor_signature.as_ref());
        self.signature.write_rlp_vrs(&mut fields, self.signature.v());
        typed_list(&fields).into()
    }

    /// Returns the transaction hash, which is the hash of the canonical encoding.
    #[must_use]
    pub fn hash(&self) -> B256 {
        keccak256(self.encoded())
    }

    /// Recovers the sender.
    ///
    /// # Errors
    ///
    /// Returns an error if the sender's signature is invalid.
    pub fn sender(&self) -> Result<Address, Refusal> {
        tx::signer(&self.signature.normalized_s(), self.tx.signature_hash())
            .ok_or_else(Refusal::bad_signature)
    }

    /// Recovers the sponsor, if there is one. `sender` is the recovered sender.
    ///
    /// # Errors
    ///
    /// Returns an error if the sponsor's signature is invalid.
    pub fn sponsor(&self, sender: Address) -> Result<Option<Address>, Refusal> {
        let recover = |signature: Signature| {
            tx::signer(&signature.normalized_s(), self.tx.sponsor_hash(sender)).ok_or(Refusal::Sponsor)
        };
        self.sponsor_signature.map(recover).transpose()
    }
}
