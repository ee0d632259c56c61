//! Pins the fingerprint. A change of these values locks every node out of its store.

use alloy_genesis::{ChainConfig, Genesis, GenesisAccount};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use crate::dev::evnode;
use crate::rules::chain::{Chain, fingerprint};
use crate::rules::genesis;

/// A file with every field that is part of the fingerprint.
pub(super) const EVERY_FIELD: &str = r#"{
    "config": {
        "chainId": 7, "berlinBlock": 0, "londonBlock": 0, "terminalTotalDifficulty": 0, "shanghaiTime": 0,
        "cancunTime": 0, "pragueTime": 0, "osakaTime": 900, "bpo1Time": 1000,
        "depositContractAddress": "0x4242424242424242424242424242424242424242",
        "blobSchedule": {
            "cancun": { "target": 3, "max": 6, "baseFeeUpdateFraction": 3338477 },
            "bpo1": { "target": 10, "max": 15, "baseFeeUpdateFraction": 8346193 }
        }
    },
    "nonce": "0x42", "timestamp": 100, "extraData": "0xC0FFEE", "gasLimit": "30000000", "difficulty": "0x01",
    "mixHash": "0x00000000000000000000000000000000000000000000000000000000000000Aa",
    "coinbase": "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
    "alloc": {
        "0xd143C405751162d0F96bEE2eB5eb9C61882a736E": {
            "balance": "1000", "nonce": "0x0", "code": "0x6000", "storage": { "0x02": "0x00", "0x01": "0x0a" },
            "secretKey": "0x0000000000000000000000000000000000000000000000000000000000000001"
        },
        "0000000000000000000000000000000000000001": { "balance": "0x0", "code": "0x", "storage": {} }
    },
    "baseFeePerGas": "0x0", "excessBlobGas": "0x1", "blobGasUsed": "0x2", "slotNumber": "0x3", "number": "0x0",
    "gasUsed": "0x0", "parentHash": "0x00000000000000000000000000000000000000000000000000000000000000bb"
}"#;

/// Returns the encoding that defined the fingerprint in earlier versions.
fn alloy_encoding(genesis: &Genesis) -> String {
    serde_json::to_string(&Genesis { config: ChainConfig::default(), ..genesis.clone() }).unwrap()
}

#[test]
fn fingerprints_have_their_recorded_values() {
    let files = [EVERY_FIELD.to_owned(), evnode::genesis(), genesis::new(31_337, &genesis::dev_accounts())];
    let recorded = [
        "0xa016e07d75ef5bba7b248251864ba90986b0c5957e4af8e624196ff39c1a56f4",
        "0x060e44216d141c4120fadf66e944752c4ab05937868f60365b463a42ca32ffa5",
        "0xa19411145f0a35774767438281bed09c3e8162d469b996d32dbe64f2a18c0180",
    ];
    let of = |text: &String| Chain::read(text).unwrap().fingerprint().to_string();
    assert_eq!(files.each_ref().map(of), recorded);
}

/// Generates numbers of every length, including zero.
fn number() -> impl Strategy<Value = U256> {
    (any::<[u64; 4]>(), 0..300_usize).prop_map(|(limbs, shift)| U256::from_limbs(limbs) >> shift)
}

fn small() -> impl Strategy<Value = u64> {
    (any::<u64>(), 0..80_u32).prop_map(|(number, shift)| number.checked_shr(shift).unwrap_or(0))
}

fn word() -> impl Strategy<Value = B256> {
    number().prop_map(B256::from)
}

fn bytes() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..5).prop_map(Bytes::from)
}

prop_compose! {
    fn account()(
        nonce in option::of(small()),
        balance in number(),
        code in option::of(bytes()),
        storage in option::of(btree_map(word(), word(), 0..3)),
        private_key in option::of(word()),
    ) -> GenesisAccount {
        GenesisAccount { nonce, balance, code, storage, private_key }
    }
}

prop_compose! {
    fn any_genesis()(
        (nonce, timestamp, gas_limit) in (small(), small(), small()),
        (extra_data, difficulty, mix_hash) in (bytes(), number(), word()),
        coinbase in word().prop_map(Address::from_word),
        alloc in btree_map(word().prop_map(Address::from_word), account(), 0..4),
        base_fee_per_gas in option::of(number().prop_map(|fee| fee.wrapping_to::<u128>())),
        (excess_blob_gas, blob_gas_used) in (option::of(small()), option::of(small())),
        (slot_number, number) in (option::of(small()), option::of(small())),
        parent_hash in option::of(word()),
    ) -> Genesis {
        Genesis {
            config: ChainConfig { chain_id: nonce, osaka_time: number, ..ChainConfig::default() },
            nonce, timestamp, extra_data, gas_limit, difficulty, mix_hash, coinbase, alloc, base_fee_per_gas,
            excess_blob_gas, blob_gas_used, slot_number, number, parent_hash,
        }
    }
}

proptest! {
    /// If an update of alloy breaks this test, alloy's output has changed. Keep the encoder as it is.
    #[test]
    fn the_encoding_equals_that_of_alloy(genesis in any_genesis()) {
        let (mut encoded, expected) = (String::new(), alloy_encoding(&genesis));
        fingerprint::encode(&genesis, &mut |text| encoded.push_str(text));
        prop_assert_eq!(&encoded, &expected);
        prop_assert_eq!(fingerprint::of(&genesis), keccak256(expected));
    }
}
