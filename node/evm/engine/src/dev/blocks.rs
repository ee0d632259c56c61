//! Generates deterministic blocks with every supported transaction type, for comparing this engine with other
//! Ethereum clients.

use alloy_consensus::{TxEip1559, TxEip2930, TxEip7702, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_eips::eip7702::Authorization;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, hex, keccak256};
use baton_messages::types::Hash;

use super::Key;
use crate::rules::genesis::Fund;

/// Chain id of the generated transactions.
pub const CHAIN_ID: u64 = 4_242;

/// Number of sending accounts.
const SENDERS: u64 = 12;

/// Maximum fee per gas, in wei.
const FEE: u128 = 50_000_000_000;

/// A contract that calls another address. The first word of its input is that address, and the rest is the
/// calldata.
///
/// The contract logs the result of the call. It also stores a hash of the result, using the called address as
/// the storage key. The contract reverts if its input is empty.
pub(crate) const CALLER: &[u8] = &hex!(
    "36600957" "60006000fd" "5b" "60203603" "8060206000" "37" "60006000" "82" "6000" "600035" "5afa"
    "3d60006000" "3e" "3d600020" "01" "60003555" "600035" "3d6000a1" "5000"
);

/// A contract that writes storage slots. Its input is the number of slots to write.
pub const WRITER: &[u8] = &hex!("600035" "5b" "80156015" "57" "80430181" "55" "60019003" "600356" "5b00");

/// Returns init code that deploys `code`.
///
/// # Panics
///
/// Panics if `code` is longer than 255 bytes.
#[must_use]
pub fn creation(code: &[u8]) -> Bytes {
    let length = u8::try_from(code.len()).expect("a short contract");
    [&[0x60, length, 0x80, 0x60, 0x0b, 0x60, 0x00, 0x39, 0x60, 0x00, 0xf3][..], code].concat().into()
}

/// Returns the sending accounts, which the genesis must fund.
#[must_use]
pub fn funds() -> Vec<Fund> {
    let balance = U256::from(10).pow(U256::from(24));
    (0..SENDERS).map(|number| Fund { address: Key::of(number).address(), balance }).collect()
}

/// An endless iterator over generated blocks.
#[derive(Debug, Default)]
pub struct Blocks {
    number: u64,
    nonces: [u64; SENDERS as usize],
    contracts: Vec<(Address, &'static [u8])>,
}

impl Iterator for Blocks {
    type Item = Vec<Bytes>;

    /// Returns the transactions of the next block.
    fn next(&mut self) -> Option<Vec<Bytes>> {
        self.number += 1;
        let count = if self.number.is_multiple_of(10) { 60 } else { self.number % 7 };
        Some((0..count).map(|index| self.tx(self.number * 100 + index)).collect())
    }
}

impl Blocks {
    /// Generates a transaction from the seed `choice` and the contracts deployed so far.
    fn tx(&mut self, choice: u64) -> Bytes {
        let random = keccak256(choice.to_be_bytes());
        let sender = u64::from(random[0]) % SENDERS;
        let slot = usize::try_from(sender).expect("small");
        let nonce = self.nonces[slot];
        self.nonces[slot] += 1;
        let key = Key::of(sender);
        let (chain_id, gas_limit) = (CHAIN_ID, 1_500_000);
        let tip = u128::from(random[1]) * 1_000_000;
        let other = Key::of(u64::from(random[2])).address();
        let target = self.contracts.get(usize::from(random[3]) % self.contracts.len().max(1)).copied();
        let call = |contract: (Address, &[u8])| (TxKind::Call(contract.0), input(contract.1, &random));
        let signed = match (random[4] % 10, target) {
            (0, _) | (_, None) => {
                let code = if self.contracts.len().is_multiple_of(3) { WRITER } else { CALLER };
                self.contracts.push((key.address().create(nonce), code));
                let to = TxKind::Create;
                let max_priority_fee_per_gas = tip;
                let input = creation(code);
                let value = U256::ZERO;
                let tx = TxEip1559 { chain_id, nonce, gas_limit, to, value, input, ..TxEip1559::default() };
                key.sign(TxEip1559 { max_fee_per_gas: FEE, max_priority_fee_per_gas, ..tx })
            }
            (1 | 2, _) => {
                let (gas_price, value) = (FEE, U256::from_be_slice(&random[20..28]));
                let (to, chain_id) = (TxKind::Call(other), Some(chain_id));
                let tx = TxLegacy {
                    chain_id,
                    nonce,
                    gas_price,
                    gas_limit: 30_000,
                    to,
                    value,
                    input: Bytes::new(),
                };
                key.sign(tx)
            }
            (3, Some(contract)) => {
                let (to, input) = call(contract);
                let storage_keys = vec![B256::with_last_byte(random[5] % 18), B256::ZERO];
                let access_list = AccessList(vec![AccessListItem { address: contract.0, storage_keys }]);
                let tx = TxEip2930 { chain_id, nonce, gas_price: FEE, gas_limit, to, ..TxEip2930::default() };
                key.sign(TxEip2930 { input, access_list, ..tx })
            }
            (4, Some(contract)) => {
                // Delegate an account to a contract (EIP-7702), then call that account.
                let authority = Key::of(1_000 + u64::from(random[6] % 8));
                let authorization =
                    Authorization { chain_id: U256::from(chain_id), address: contract.0, nonce: 0 };
                let signature = authority.sign_hash(authorization.signature_hash());
                let (_, input) = call(contract);
                let tx = TxEip7702 { chain_id, nonce, gas_limit, input, ..TxEip7702::default() };
                key.sign(TxEip7702 {
                    max_fee_per_gas: FEE,
                    max_priority_fee_per_gas: tip,
                    to: authority.address(),
                    authorization_list: vec![authorization.into_signed(signature)],
                    ..tx
                })
            }
            (kind, Some(contract)) => {
                let (to, input) = call(contract);
                // Make some calls fail, with too little gas or with empty input.
                let gas_limit = if kind == 5 { 45_000 } else { gas_limit };
                let input = if kind == 6 && random[7] > 127 { Bytes::new() } else { input };
                let tx = TxEip1559 { chain_id, nonce, gas_limit, to, input, ..TxEip1559::default() };
                key.sign(TxEip1559 { max_fee_per_gas: FEE, max_priority_fee_per_gas: tip, ..tx })
            }
        };
        signed.encoded_2718().into()
    }
}

/// Generates calldata for the contract with the given code.
fn input(code: &[u8], random: &B256) -> Bytes {
    if code == WRITER {
        return B256::with_last_byte(random[8] % 24).into();
    }
    // Cover every precompile, plus two addresses that are not precompiles.
    let which = u16::from(random[9] % 20);
    let which = if which == 19 { 0x100 } else { which };
    [&B256::from(U256::from(which))[..], &precompile_input(which, random)].concat().into()
}

/// Left-pads `bytes` to a 32-byte word.
fn word(bytes: &[u8]) -> B256 {
    B256::left_padding_from(bytes)
}

/// Generates valid, partly random input for the precompile at address `which`.
fn precompile_input(which: u16, random: &B256) -> Vec<u8> {
    let g1 = || {
        let mut point = vec![0; 16];
        point.extend(hex!(
            "17f1d3a73197d7942695638c4fa9ac0fc3688c4f9774b905a14e3a3f171bac586c55e83ff97a1aeffb3af00adb22c6bb"
        ));
        point.extend([0; 16]);
        point.extend(hex!(
            "08b3f481e3aaa0f1a09e30ed741d8ae4fcf5e095d5d00af600db18cb2c04b3edd03cc744a2888ae40caa232946c5e7e1"
        ));
        point
    };
    match which {
        1 => {
            let signature = Key::of(u64::from(random[10])).sign_hash(*random).as_bytes();
            [&random[..], &word(&[signature[64]])[..], &signature[..64]].concat()
        }
        5 => {
            let length = word(&[32]);
            [&length[..], &length[..], &length[..], &random[..], &keccak256(random)[..], &random[..]].concat()
        }
        // BN254: add the generator to itself (6), or multiply it by a random scalar (7).
        6 => [word(&[1]), word(&[2]), word(&[1]), word(&[2])].concat(),
        7 => [word(&[1]), word(&[2]), *random].concat(),
        8 => pairing(),
        9 => {
            let mut input = vec![0, 0, 0, random[11] % 20];
            (0..7).for_each(|part| input.extend(keccak256([part, random[12]])));
            input.truncate(4 + 64 + 128 + 16);
            input.push(random[13] % 2);
            input
        }
        10 => {
            // A KZG proof for the zero polynomial.
            let infinity = [&[0xc0][..], &[0; 47]].concat();
            let mut hash = Hash::of(&infinity).0;
            hash[0] = 1;
            [&hash[..], &[&[0][..], &random[1..]].concat(), &[0; 32], &infinity, &infinity].concat()
        }
        11 => [g1(), g1()].concat(),
        12 => [g1(), random.to_vec()].concat(),
        13 => vec![0; 512],
        14 => [vec![0; 256], random.to_vec()].concat(),
        15 => vec![0; 384],
        16 => [vec![0; 32], random.to_vec()].concat(),
        17 => [vec![0; 32], random.to_vec(), vec![0; 32], random.to_vec()].concat(),
        _ => random[..usize::from(random[14] % 33)].to_vec(),
    }
}

/// Returns input for a successful BN254 pairing check: a G1 point and its negation, each paired with the same
/// G2 point.
fn pairing() -> Vec<u8> {
    let other = hex!(
        "198e9393920d483a7260bfb731fb5d25f1aa493335a9e71297e485b7aef312c2"
        "1800deef121f1e76426a00665e5c4479674322d4f75edadd46debd5cd992f6ed"
        "090689d0585ff075ec9e99ad690c3395bc4b313370b38ef355acdadcd122975b"
        "12c85ea5db8c6deb4aab71808dcb408fe3d1e7690c43d37b4ce6cc0166fa7daa"
    );
    let negative = hex!("30644e72e131a029b85045b68181585d97816a916871ca8d3c208c16d87cfd45");
    [&word(&[1])[..], &word(&[2])[..], &other, &word(&[1])[..], &negative, &other].concat()
}
