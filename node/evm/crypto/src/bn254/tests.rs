//! Compares the curve with revm's portable one.

use proptest::collection::vec;
use proptest::prelude::*;
use revm::precompile::{Crypto, DefaultCrypto};
use revm::primitives::hex;

use super::*;
use crate::tests::{number, pair, seeded};

/// The order of G1 and G2.
const ORDER: U256 = uint!(0x30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000001_U256);

/// The smallest prime factor of the number of the twist's points.
const SMALL_ORDER: u64 = 10_069;

const G2_GENERATOR: [u8; 128] = hex!(
    "198e9393920d483a7260bfb731fb5d25f1aa493335a9e71297e485b7aef312c2"
    "1800deef121f1e76426a00665e5c4479674322d4f75edadd46debd5cd992f6ed"
    "090689d0585ff075ec9e99ad690c3395bc4b313370b38ef355acdadcd122975b"
    "12c85ea5db8c6deb4aab71808dcb408fe3d1e7690c43d37b4ce6cc0166fa7daa"
);

fn g1(factor: U256) -> [u8; 64] {
    DefaultCrypto.bn254_g1_mul(&pair(U256::ONE, U256::from(2)), &factor.to_be_bytes::<32>()).unwrap()
}

fn g2(factor: U256) -> G2 {
    times(CURVE.decode_g2(&G2_GENERATOR).unwrap(), factor)
}

fn encode_g2(point: G2) -> Vec<u8> {
    if point.is_zero() {
        return vec![0; 128];
    }
    let mut affine = G2::zero();
    G2::normalize(&mut affine, &point);
    let mut bytes = [affine.y.serialize(), affine.x.serialize()].concat();
    bytes.reverse();
    bytes
}

/// Returns a point of the twist, which is almost surely outside G2.
fn twist_point(start: i16) -> G2 {
    let b = CURVE.twist_b;
    let at = |real: i32| {
        let (x, mut y) = (complex(real, 1), Fp2::zero());
        Fp2::square_root(&mut y, &(x * x * x + b)).then(|| G2 { x, y, z: complex(1, 0) })
    };
    (i32::from(start)..).find_map(at).unwrap()
}

/// Returns points of G1, and pairs of numbers that are almost surely none.
fn any_g1() -> impl Strategy<Value = [u8; 64]> {
    prop_oneof![4 => number(ORDER).prop_map(g1), 1 => (number(P), number(P)).prop_map(|(x, y)| pair(x, y))]
}

fn any_g2() -> impl Strategy<Value = Vec<u8>> {
    let numbers = vec(number(P), 4).prop_map(|all| all.iter().flat_map(U256::to_be_bytes::<32>).collect());
    prop_oneof![
        4 => number(ORDER).prop_map(|factor| encode_g2(g2(factor))),
        1 => any::<i16>().prop_map(|start| encode_g2(twist_point(start))),
        1 => numbers,
    ]
}

/// Returns the result of a pairing check, which must be the same in both libraries.
fn check(pairs: &[([u8; 64], Vec<u8>)]) -> Result<bool, PrecompileHalt> {
    let pairs: Vec<(&[u8], &[u8])> = pairs.iter().map(|(g1, g2)| (&g1[..], &g2[..])).collect();
    let expected = DefaultCrypto.bn254_pairing_check(&pairs);
    assert_eq!(CURVE.check_pairing(&pairs), expected);
    expected
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn sums_are_equal(left in any_g1(), right in any_g1()) {
        prop_assert_eq!(CURVE.add(&left, &right), DefaultCrypto.bn254_g1_add(&left, &right));
        prop_assert_eq!(CURVE.add(&left, &left), DefaultCrypto.bn254_g1_add(&left, &left));
    }

    #[test]
    fn products_are_equal(point in any_g1(), factor in number(ORDER)) {
        let factor = factor.to_be_bytes::<32>();
        prop_assert_eq!(CURVE.multiply(&point, &factor), DefaultCrypto.bn254_g1_mul(&point, &factor));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: seeded().cases / 8, ..seeded() })]

    #[test]
    fn pairings_are_equal(pairs in vec((any_g1(), any_g2()), 0..4)) {
        let _either = check(&pairs);
    }

    #[test]
    fn a_pairing_is_bilinear(a in number(ORDER), b in number(ORDER)) {
        let inverse = ORDER - a.mul_mod(b, ORDER);
        let pairs = [(g1(a), encode_g2(g2(b))), (g1(inverse), G2_GENERATOR.to_vec())];
        prop_assert_eq!(check(&pairs), Ok(true));
    }

    #[test]
    fn a_part_of_small_order_keeps_a_point_out_of_g2(start in any::<i16>(), factor in number(ORDER)) {
        let cofactor = P + P - ORDER;
        let small = times(times(twist_point(start), ORDER), cofactor / U256::from(SMALL_ORDER));
        prop_assume!(!small.is_zero());
        prop_assert!(times(small, U256::from(SMALL_ORDER)).is_zero());
        // The check must not skip a pair whose other point is at infinity.
        let refused = check(&[([0; 64], encode_g2(g2(factor) + small))]);
        prop_assert_eq!(refused, Err(PrecompileHalt::Bn254AffineGFailedToCreate));
    }
}

#[test]
fn a_point_and_its_inverse_add_up_to_infinity() {
    assert_eq!(CURVE.add(&g1(U256::from(5)), &g1(ORDER - U256::from(5))), Ok([0; 64]));
}

#[test]
fn a_coordinate_is_not_reduced() {
    let beyond = pair(P + U256::ONE, U256::from(2));
    assert_eq!(CURVE.add(&beyond, &[0; 64]), Err(PrecompileHalt::Bn254FieldPointNotAMember));
    assert_eq!(CURVE.add(&pair(P, P), &[0; 64]), Err(PrecompileHalt::Bn254FieldPointNotAMember));
}

/// mcl runs the loop for sixteen pairs at a time.
#[test]
fn every_pair_of_a_long_list_counts() {
    for count in [15_u64, 16, 17, 32, 40] {
        let mut pairs = vec![(g1(U256::ONE), G2_GENERATOR.to_vec()); count as usize];
        pairs.push((g1(ORDER - U256::from(count)), G2_GENERATOR.to_vec()));
        assert_eq!(check(&pairs), Ok(true));
        assert_eq!(check(&pairs[1..]), Ok(false));
    }
}
