//! Computes the fingerprint of a genesis: the Keccak-256 hash of a fixed JSON encoding.
//!
//! Stores, snapshots and members compare fingerprints, so **the encoding must never change**. It equals the
//! output of `alloy-genesis` 2.8.0 for the genesis with a default `config`: no white space, lowercase hex,
//! numbers without leading zeros, maps in key order, and absent optional fields left out.

use alloy_genesis::{Genesis, GenesisAccount};
use alloy_primitives::{B256, Keccak256, U256, hex};

/// Replaces the chain's `config`, so that scheduling a fork does not change the fingerprint.
const CONFIG: &str = r#"{"chainId":1,"daoForkSupport":false,"terminalTotalDifficultyPassed":false}"#;

/// Returns the fingerprint of `genesis`.
pub(super) fn of(genesis: &Genesis) -> B256 {
    let mut hasher = Keccak256::new();
    encode(genesis, &mut |text| hasher.update(text));
    hasher.finalize()
}

/// Passes the encoding to `out` in pieces.
pub(super) fn encode(genesis: &Genesis, out: &mut dyn FnMut(&str)) {
    let mut object = Object::begin(out);
    object.key("config")(CONFIG);
    object.number("nonce", Some(U256::from(genesis.nonce)));
    object.number("timestamp", Some(U256::from(genesis.timestamp)));
    object.bytes("extraData", Some(&genesis.extra_data));
    object.number("gasLimit", Some(U256::from(genesis.gas_limit)));
    object.number("difficulty", Some(genesis.difficulty));
    object.bytes("mixHash", Some(genesis.mix_hash));
    object.bytes("coinbase", Some(genesis.coinbase));
    let mut alloc = Object::begin(object.key("alloc"));
    for (address, account) in &genesis.alloc {
        encode_account(account, alloc.key(&hex::encode_prefixed(address)));
    }
    alloc.end();
    object.number("baseFeePerGas", genesis.base_fee_per_gas.map(U256::from));
    object.number("excessBlobGas", genesis.excess_blob_gas.map(U256::from));
    object.number("blobGasUsed", genesis.blob_gas_used.map(U256::from));
    object.number("slotNumber", genesis.slot_number.map(U256::from));
    object.number("number", genesis.number.map(U256::from));
    object.bytes("parentHash", genesis.parent_hash);
    object.end();
}

fn encode_account(account: &GenesisAccount, out: &mut dyn FnMut(&str)) {
    let mut object = Object::begin(out);
    object.number("nonce", account.nonce.map(U256::from));
    object.number("balance", Some(account.balance));
    object.bytes("code", account.code.as_ref());
    if let Some(storage) = &account.storage {
        let mut slots = Object::begin(object.key("storage"));
        for (slot, value) in storage {
            slots.bytes(&hex::encode_prefixed(slot), Some(value));
        }
        slots.end();
    }
    object.bytes("secretKey", account.private_key);
    object.end();
}

/// A JSON object that is being written.
struct Object<'a> {
    out: &'a mut dyn FnMut(&str),
    is_empty: bool,
}

impl<'a> Object<'a> {
    fn begin(out: &'a mut dyn FnMut(&str)) -> Self {
        out("{");
        Self { out, is_empty: true }
    }

    /// Writes a key, and returns the output for its value.
    fn key(&mut self, key: &str) -> &mut dyn FnMut(&str) {
        let comma = if std::mem::take(&mut self.is_empty) { "" } else { "," };
        (self.out)(&format!("{comma}\"{key}\":"));
        &mut *self.out
    }

    fn bytes(&mut self, key: &str, bytes: Option<impl AsRef<[u8]>>) {
        if let Some(bytes) = bytes {
            self.key(key)(&format!("\"0x{}\"", hex::encode(bytes)));
        }
    }

    fn number(&mut self, key: &str, number: Option<U256>) {
        if let Some(number) = number {
            let digits = hex::encode(number.to_be_bytes::<32>());
            self.key(key)(&format!("\"0x{:0>1}\"", digits.trim_start_matches('0')));
        }
    }

    fn end(self) {
        (self.out)("}");
    }
}
