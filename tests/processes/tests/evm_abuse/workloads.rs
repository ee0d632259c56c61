//! Contracts that spend a transaction's gas on the slowest work.

use alloy_primitives::{Address, B256, Bytes, U256, hex};
use baton_evm_engine::dev::slowest::{self, Call};
use serde_json::{Value, json};

/// The end of a loop that begins at offset 3. The transaction succeeds, so that its results must be stored.
const WHILE_GAS_IS_LEFT: [u8; 9] = hex!("62020000" "5a11" "600357");

pub struct Workload {
    pub name: &'static str,
    pub address: Address,
    code: Vec<u8>,
    input: Vec<u8>,
}

impl Workload {
    pub fn all() -> Vec<Self> {
        let calls = (0x20..).zip(slowest::calls()).map(|(byte, call)| Self::calling(byte, call));
        let others = [
            Self::counting("KECCAK", 0x40, &hex!("60205f20" "5f52")),
            Self::counting("cold reads", 0x41, &hex!("805450" "600101")),
            Self::counting("new slots", 0x42, &hex!("438155" "600101")),
            Self::counting("huge logs", 0x43, &hex!("6120005fa0")),
        ];
        calls.chain(others).collect()
    }

    /// Creates a loop around a precompile, at the address that repeats `byte`.
    fn calling(byte: u8, Call { name, address, input, gas }: Call) -> Self {
        let (copy, call) = (hex!("365f5f37" "5b" "5f5f365f" "61"), hex!("fa50" "600456"));
        let code = [&copy[..], &address.to_be_bytes(), &[0x63], &gas.to_be_bytes(), &call].concat();
        Self { name, address: Address::repeat_byte(byte), code, input }
    }

    /// Creates a loop around `body`. The stack holds a counter, which begins at the input.
    pub fn counting(name: &'static str, byte: u8, body: &[u8]) -> Self {
        let code = [&hex!("600035" "5b")[..], body, &WHILE_GAS_IS_LEFT].concat();
        Self { name, address: Address::repeat_byte(byte), code, input: vec![] }
    }

    /// Adds the contract to a genesis. The one that reads gets this many slots.
    pub fn deploy(&self, genesis: &mut Value, slots: u64) {
        let slots = 0..if self.name == "cold reads" { slots } else { 0 };
        let storage: Value =
            slots.map(|slot| (B256::from(U256::from(slot)).to_string(), json!("0x01"))).collect();
        genesis["alloc"][self.address.to_string()] =
            json!({ "balance": "0x0", "code": hex::encode_prefixed(&self.code), "storage": storage });
    }

    /// Returns the input of a call that begins behind the slots that `gas_before` can have reached.
    pub fn input(&self, gas_before: u64) -> Bytes {
        if self.input.is_empty() {
            B256::from(U256::from(gas_before / 2_100)).into()
        } else {
            self.input.clone().into()
        }
    }
}
