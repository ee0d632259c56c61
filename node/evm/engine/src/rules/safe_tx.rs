//! A transaction of a Safe: the typed data that its owners sign (EIP-712), and the call that executes it.
//!
//! The transaction has no value, and refunds no gas. It therefore reverts if one of its calls fails.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes, Signature, U256, address};
use alloy_sol_types::{Eip712Domain, SolCall, SolStruct, SolValue};
use serde_json::{Value, json};

use super::admin_call::AdminCall;
use super::tx;

/// Safe's `MultiSendCallOnly` 1.4.1, through which one transaction makes several calls.
pub const MULTI_SEND: Address = address!("0x9641d764fc13c8B624c04430C7356C1C7C8102e2");

/// The values of a transaction's `operation`.
const CALL: u8 = 0;
const DELEGATE_CALL: u8 = 1;

mod abi {
    #![allow(clippy::too_many_arguments, reason = "Safe defines these functions")]

    alloy_sol_types::sol! {
        struct SafeTx {
            address to;
            uint256 value;
            bytes data;
            uint8 operation;
            uint256 safeTxGas;
            uint256 baseGas;
            uint256 gasPrice;
            address gasToken;
            address refundReceiver;
            uint256 nonce;
        }

        function nonce() returns (uint64);
        function getThreshold() returns (uint16);
        function getOwners() returns (address[]);
        function domainSeparator() returns (bytes32);
        function multiSend(bytes transactions);
        function execTransaction(
            address to, uint256 value, bytes data, uint8 operation, uint256 safeTxGas, uint256 baseGas,
            uint256 gasPrice, address gasToken, address refundReceiver, bytes signatures
        );
    }
}

/// The state of a Safe of version 1.3 or later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Safe {
    pub address: Address,
    pub chain_id: u64,
    pub owners: Vec<Address>,
    /// The number of signatures that a transaction needs.
    pub threshold: usize,
    /// The nonce of its next transaction.
    pub nonce: u64,
}

impl Safe {
    /// Returns the calls whose results [`Self::decode`] takes.
    #[must_use]
    pub fn queries() -> [Bytes; 4] {
        let selectors = [
            abi::domainSeparatorCall::SELECTOR,
            abi::getOwnersCall::SELECTOR,
            abi::getThresholdCall::SELECTOR,
            abi::nonceCall::SELECTOR,
        ];
        selectors.map(Bytes::from)
    }

    /// Returns `None` if the results are not those of such a Safe.
    #[must_use]
    pub fn decode(address: Address, chain_id: u64, results: &[Bytes]) -> Option<Self> {
        let [domain, owners, threshold, nonce] = results else { return None };
        let safe = Self {
            address,
            chain_id,
            owners: abi::getOwnersCall::abi_decode_returns_validate(owners).ok()?,
            threshold: abi::getThresholdCall::abi_decode_returns_validate(threshold).ok()?.into(),
            nonce: abi::nonceCall::abi_decode_returns_validate(nonce).ok()?,
        };
        (domain[..] == safe.domain().separator()[..]).then_some(safe)
    }

    /// Returns the Safe's next transaction, which makes these calls in order.
    #[must_use]
    pub fn transaction(&self, calls: &[AdminCall]) -> SafeTx {
        let (to, data, operation) = match calls {
            [call] => (call.to, call.data.clone(), CALL),
            calls => {
                let packed = |call: &AdminCall| {
                    let head = (call.to, U256::ZERO, U256::from(call.data.len())).abi_encode_packed();
                    [&[CALL][..], &head[..], &call.data[..]].concat()
                };
                let transactions = calls.iter().flat_map(packed).collect::<Vec<u8>>().into();
                (MULTI_SEND, abi::multiSendCall { transactions }.abi_encode().into(), DELEGATE_CALL)
            }
        };
        let message = abi::SafeTx {
            to,
            value: U256::ZERO,
            data,
            operation,
            safeTxGas: U256::ZERO,
            baseGas: U256::ZERO,
            gasPrice: U256::ZERO,
            gasToken: Address::ZERO,
            refundReceiver: Address::ZERO,
            nonce: U256::from(self.nonce),
        };
        SafeTx { safe: self.clone(), message }
    }

    fn domain(&self) -> Eip712Domain {
        Eip712Domain::new(None, None, Some(U256::from(self.chain_id)), Some(self.address), None)
    }
}

/// A transaction of one Safe, for one nonce.
pub struct SafeTx {
    safe: Safe,
    message: abi::SafeTx,
}

impl SafeTx {
    /// Returns the argument of `eth_signTypedData_v4`.
    #[must_use]
    pub fn typed_data(&self) -> Value {
        let field = |(kind, name): (&str, &str)| json!({ "name": name, "type": kind });
        let domain = [("uint256", "chainId"), ("address", "verifyingContract")];
        let fields = [
            ("address", "to"),
            ("uint256", "value"),
            ("bytes", "data"),
            ("uint8", "operation"),
            ("uint256", "safeTxGas"),
            ("uint256", "baseGas"),
            ("uint256", "gasPrice"),
            ("address", "gasToken"),
            ("address", "refundReceiver"),
            ("uint256", "nonce"),
        ];
        let abi::SafeTx { to, data, operation, .. } = &self.message;
        json!({
            "types": { "EIP712Domain": domain.map(field), "SafeTx": fields.map(field) },
            "primaryType": "SafeTx",
            "domain": { "chainId": self.safe.chain_id, "verifyingContract": self.safe.address.to_string() },
            "message": {
                "to": to.to_string(), "value": "0", "data": data, "operation": operation,
                "safeTxGas": "0", "baseGas": "0", "gasPrice": "0",
                "gasToken": Address::ZERO, "refundReceiver": Address::ZERO, "nonce": self.safe.nonce,
            },
        })
    }

    /// Returns the hashes of the domain and of the message, which a hardware wallet shows.
    #[must_use]
    pub fn parts(&self) -> (B256, B256) {
        (self.safe.domain().separator(), self.message.eip712_hash_struct())
    }

    /// Returns the hash that the owners sign.
    #[must_use]
    pub fn hash(&self) -> B256 {
        self.message.eip712_signing_hash(&self.safe.domain())
    }

    /// Returns the owner that made a signature of this transaction, or `None` if no owner did.
    #[must_use]
    pub fn owner(&self, signature: &Signature) -> Option<Address> {
        tx::signer(signature, self.hash()).filter(|signer| self.safe.owners.contains(signer))
    }

    /// Returns the calldata that executes the transaction. The Safe needs the signatures in the order of their owners.
    #[must_use]
    pub fn execution(&self, signatures: &BTreeMap<Address, Signature>) -> Bytes {
        let message = &self.message;
        let call = abi::execTransactionCall {
            to: message.to,
            value: message.value,
            data: message.data.clone(),
            operation: message.operation,
            safeTxGas: message.safeTxGas,
            baseGas: message.baseGas,
            gasPrice: message.gasPrice,
            gasToken: message.gasToken,
            refundReceiver: message.refundReceiver,
            signatures: signatures.values().flat_map(Signature::as_bytes).collect::<Vec<u8>>().into(),
        };
        call.abi_encode().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dev::Key;
    use crate::rules::sender_list;

    fn safe() -> Safe {
        let owner = Key::new(B256::repeat_byte(1)).unwrap().address();
        Safe { address: Address::repeat_byte(0x5a), chain_id: 7, owners: vec![owner], threshold: 1, nonce: 3 }
    }

    #[test]
    fn a_signature_from_cast_counts_for_one_nonce_on_one_chain() {
        let calls =
            [AdminCall { to: sender_list::PRECOMPILE, data: sender_list::add(Address::repeat_byte(9)) }];
        // From `cast wallet sign --data` 1.7.1, on this transaction's typed data.
        let signature: Signature = "0x91235cdb28f8c0ece8a1078233c7c84466fede81e51ecc616130592770b0d3ff3912977ca7e395dd30252e7c722c5ae6d6013f77e0ba090f7713c44036a8c8e31b".parse().unwrap();
        assert_eq!(safe().transaction(&calls).owner(&signature), Some(safe().owners[0]));
        for other in
            [Safe { nonce: 4, ..safe() }, Safe { chain_id: 8, ..safe() }, Safe { owners: vec![], ..safe() }]
        {
            assert_eq!(other.transaction(&calls).owner(&signature), None);
        }
    }

    #[test]
    fn a_contract_with_another_domain_is_no_safe() {
        let safe = safe();
        let results = |domain: B256| {
            let words =
                [domain.abi_encode(), safe.owners.abi_encode(), 1_u64.abi_encode(), 3_u64.abi_encode()];
            words.map(Bytes::from)
        };
        assert_eq!(Safe::decode(safe.address, 7, &results(safe.domain().separator())), Some(safe.clone()));
        assert_eq!(Safe::decode(safe.address, 7, &results(B256::ZERO)), None);
    }
}
