//! Compares each function with revm's portable one, on seeded random inputs that favour the edges.

use p256::ecdsa::signature::hazmat::PrehashSigner;
use p256::ecdsa::{Signature, SigningKey};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use revm::precompile::{Crypto, DefaultCrypto};
use revm::primitives::{U256, uint};

use super::{FastCrypto, modexp};

const P256_ORDER: U256 = uint!(0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551_U256);
const P256_FIELD: U256 = uint!(0xffffffff00000001000000000000000000000000ffffffffffffffffffffffff_U256);
const SECP256K1_ORDER: U256 = uint!(0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141_U256);

/// Returns the configuration of a property. `PROPTEST_CASES` overrides the number of cases.
pub(crate) fn seeded() -> Config {
    Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() }
}

/// Returns random numbers, and those next to zero and to `limit`.
pub(crate) fn number(limit: U256) -> impl Strategy<Value = U256> {
    let near =
        |edge: U256| (0..5_u8).prop_map(move |step| edge.wrapping_add(U256::from(step)) - U256::from(2));
    prop_oneof![3 => any::<[u8; 32]>().prop_map(U256::from_be_bytes), 1 => near(U256::ZERO), 1 => near(limit)]
}

pub(crate) fn pair(first: U256, second: U256) -> [u8; 64] {
    let mut bytes = [0; 64];
    bytes[..32].copy_from_slice(&first.to_be_bytes::<32>());
    bytes[32..].copy_from_slice(&second.to_be_bytes::<32>());
    bytes
}

/// Returns big-endian numbers of up to `max_bytes`, often with long runs of zeros or ones.
fn big_number(max_bytes: usize) -> impl Strategy<Value = Vec<u8>> {
    let run = prop_oneof![
        3 => vec(any::<u8>(), 0..=max_bytes / 3),
        1 => vec(Just(0), 0..=max_bytes / 3),
        1 => vec(Just(0xff), 0..=max_bytes / 3),
        1 => Just(vec![1]),
    ];
    vec(run, 0..=3).prop_map(|runs| runs.concat())
}

fn without_leading_zeros(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().copied().skip_while(|byte| *byte == 0).collect()
}

fn assert_same_power(base: &[u8], exponent: &[u8], modulus: &[u8]) {
    // The precompile pads the result to the length of the modulus.
    let power = |crypto: &dyn Crypto| without_leading_zeros(&crypto.modexp(base, exponent, modulus).unwrap());
    assert_eq!(power(&FastCrypto), power(&DefaultCrypto));
}

/// Returns the signature's `r` and `s`, and the public key's `x` and `y`.
fn signed(secret: u64, hash: U256) -> [U256; 4] {
    let key = SigningKey::from_slice(&U256::from(secret).to_be_bytes::<32>()).unwrap();
    let signature: Signature = key.sign_prehash(&hash.to_be_bytes::<32>()).unwrap();
    let point = key.verifying_key().to_sec1_point(false);
    let bytes = [&signature.to_bytes()[..], &point.as_bytes()[1..]].concat();
    std::array::from_fn(|index| U256::from_be_slice(&bytes[32 * index..][..32]))
}

/// Returns the verdict on a P-256 signature, which must be the same in both libraries.
fn is_valid(hash: U256, [r, s, x, y]: [U256; 4]) -> bool {
    let verdict = |crypto: &dyn Crypto| {
        crypto.secp256r1_verify_signature(&hash.to_be_bytes(), &pair(r, s), &pair(x, y))
    };
    let expected = verdict(&DefaultCrypto);
    assert_eq!(verdict(&FastCrypto), expected);
    expected
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn hashes_are_equal(input in vec(any::<u8>(), 0..600)) {
        prop_assert_eq!(FastCrypto.sha256(&input), DefaultCrypto.sha256(&input));
    }

    #[test]
    fn recovered_addresses_are_equal(
        hash in number(SECP256K1_ORDER), r in number(SECP256K1_ORDER), s in number(SECP256K1_ORDER), id in 0..2_u8,
    ) {
        let recover = |crypto: &dyn Crypto| crypto.secp256k1_ecrecover(&pair(r, s), id, &hash.to_be_bytes());
        prop_assert_eq!(recover(&FastCrypto), recover(&DefaultCrypto));
    }

    #[test]
    fn a_p256_signature_is_valid_with_either_s(secret in 1_u64.., hash in number(P256_ORDER)) {
        let [r, s, x, y] = signed(secret, hash);
        prop_assert!(is_valid(hash, [r, s, x, y]));
        prop_assert!(is_valid(hash, [r, P256_ORDER - s, x, y]));
    }

    #[test]
    fn a_p256_signature_with_a_wrong_part_is_invalid(
        secret in 1_u64.., part in 0..4_usize, wrong in prop_oneof![number(P256_ORDER), number(P256_FIELD)],
    ) {
        let mut parts = signed(secret, U256::ONE);
        parts[part] = wrong;
        prop_assert!(!is_valid(U256::ONE, parts));
    }

    #[test]
    fn powers_are_equal(base in big_number(300), exponent in big_number(48), modulus in big_number(150)) {
        assert_same_power(&base, &exponent, &modulus);
    }

    #[test]
    fn powers_with_an_odd_modulus_are_equal(
        base in big_number(300), exponent in vec(any::<u8>(), 32), mut modulus in big_number(150),
    ) {
        modulus.extend([0xf1; 9]);
        prop_assert!(modexp::is_faster(&exponent, &modulus));
        prop_assert!(modexp::modexp(&base, &exponent, &modulus).is_some());
        assert_same_power(&base, &exponent, &modulus);
    }
}

#[test]
fn the_point_at_infinity_is_no_p256_key_and_no_result() {
    let [r, s, x, y] = signed(1, U256::ONE);
    assert!(!is_valid(U256::ONE, [r, s, U256::ZERO, U256::ZERO]));
    // The key is the generator, so this hash cancels it.
    assert!(!is_valid(P256_ORDER - r, [r, s, x, y]));
}

/// Before Osaka, the size of a modulus has no limit but gas.
#[test]
fn moduli_around_the_librarys_limits_give_equal_powers() {
    for bytes in [1_024, 1_025, 2_048, 2_049, 8_193] {
        assert_same_power(&vec![0xa7; bytes + 1], &[3], &vec![0xf1; bytes]);
    }
}
