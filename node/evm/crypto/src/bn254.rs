//! The curve of EIP-196 and EIP-197, on mcl.
//!
//! Inputs are checked in the same order as in revm, so an input with two faults gives the same error.

use std::sync::LazyLock;

use mcl_rust::{CurveType, Fp, Fp2, Fr, G1, G2, GT};
use revm::precompile::PrecompileHalt;
use revm::primitives::{U256, uint};

/// The order of the field.
const P: U256 = uint!(0x30644e72e131a029b85045b68181585d97816a916871ca8d3c208c16d87cfd47_U256);

/// The parameter from which the curve is derived.
const SEED: U256 = uint!(0x44e992b44a6909f1_U256);

/// The only instance. Every use of mcl goes through it, so the library is set up first, and once.
pub(crate) static CURVE: LazyLock<Curve> = LazyLock::new(Curve::new);

/// The constants of the curve.
pub(crate) struct Curve {
    /// The constant `b` of the twist `y² = x³ + b`, which contains G2.
    twist_b: Fp2,
    /// The factors by which the twist's Frobenius map multiplies x and y.
    frobenius: (Fp2, Fp2),
}

impl Curve {
    fn new() -> Self {
        // mcl calls Ethereum's curve `SNARK`. Its `BN254` has other parameters.
        assert!(mcl_rust::init(CurveType::SNARK), "mcl supports Ethereum's curve");
        let non_residue = complex(9, 1);
        let power_for = |divisor: u64| power(non_residue, (P - U256::ONE) / U256::from(divisor));
        Self { twist_b: complex(3, 0) / non_residue, frobenius: (power_for(3), power_for(2)) }
    }

    pub(crate) fn add(&self, left: &[u8], right: &[u8]) -> Result<[u8; 64], PrecompileHalt> {
        Ok(encode(&(decode_g1(left)? + decode_g1(right)?)))
    }

    pub(crate) fn multiply(&self, point: &[u8], scalar: &[u8]) -> Result<[u8; 64], PrecompileHalt> {
        let point = decode_g1(point)?;
        let mut factor = Fr::zero();
        let is_set = factor.set_little_endian_mod(&U256::from_be_slice(scalar).to_le_bytes::<32>());
        assert!(is_set, "mcl reduces scalars of up to 64 bytes");
        let mut product = G1::zero();
        G1::mul(&mut product, &point, &factor);
        Ok(encode(&product))
    }

    /// Returns whether the product of the pairings is one.
    pub(crate) fn check_pairing(&self, pairs: &[(&[u8], &[u8])]) -> Result<bool, PrecompileHalt> {
        let mut points = Vec::with_capacity(pairs.len());
        for (g1, g2) in pairs {
            let g1 = decode_g1(g1)?;
            let g2 = self.decode_g2(g2)?;
            if !g1.is_zero() && !g2.is_zero() {
                points.push((g1, g2));
            }
        }
        if points.is_empty() {
            return Ok(true);
        }
        let mut product = GT::zero();
        mcl_rust::final_exp(&mut product, &miller_loop(points));
        Ok(product.is_one())
    }

    fn decode_g2(&self, bytes: &[u8]) -> Result<G2, PrecompileHalt> {
        let x = decode_fp2(&bytes[..64])?;
        let y = decode_fp2(&bytes[64..])?;
        if x.is_zero() && y.is_zero() {
            return Ok(G2::zero());
        }
        let point = G2 { x, y, z: complex(1, 0) };
        if y * y == x * x * x + self.twist_b && self.is_in_g2(point) {
            Ok(point)
        } else {
            Err(PrecompileHalt::Bn254AffineGFailedToCreate)
        }
    }

    /// Tests a point of the twist as in section 3.1 of Dai, Lin, Zhao and Zhou, "Fast Subgroup Membership Testings"
    /// (IACR ePrint 2022/348). mcl's own test multiplies by the group's order, which is four times as long as the
    /// seed.
    fn is_in_g2(&self, point: G2) -> bool {
        let multiple = times(point, SEED);
        let once = self.frobenius(multiple);
        let twice = self.frobenius(once);
        let thrice = self.frobenius(twice);
        point + multiple + once + twice == thrice + thrice
    }

    fn frobenius(&self, point: G2) -> G2 {
        let (for_x, for_y) = self.frobenius;
        G2 { x: conjugate(point.x) * for_x, y: conjugate(point.y) * for_y, z: conjugate(point.z) }
    }
}

/// Multiplies any point of the twist. `G2::mul` assumes that the point is in G2.
fn times(point: G2, factor: U256) -> G2 {
    let mut multiple = G2::zero();
    for bit in (0..factor.bit_len()).rev() {
        let half = multiple;
        G2::dbl(&mut multiple, &half);
        if factor.bit(bit) {
            multiple += point;
        }
    }
    multiple
}

/// Runs one Miller loop for all pairs, which share its squarings.
#[expect(unsafe_code, reason = "mcl_rust wraps only the loop for one pair")]
fn miller_loop(pairs: Vec<(G1, G2)>) -> GT {
    unsafe extern "C" {
        fn mclBn_millerLoopVec(result: *mut GT, g1: *const G1, g2: *const G2, count: usize);
    }
    let (g1, g2): (Vec<G1>, Vec<G2>) = pairs.into_iter().unzip();
    let mut result = GT::zero();
    // SAFETY: The types have mcl's layout, and both vectors have the given length.
    unsafe { mclBn_millerLoopVec(&raw mut result, g1.as_ptr(), g2.as_ptr(), g1.len()) };
    result
}

fn decode_g1(bytes: &[u8]) -> Result<G1, PrecompileHalt> {
    let x = decode_fp(&bytes[..32])?;
    let y = decode_fp(&bytes[32..])?;
    if x.is_zero() && y.is_zero() {
        return Ok(G1::zero());
    }
    // Every point of the curve is in G1.
    let point = G1 { x, y, z: Fp::from_int(1) };
    if point.is_valid() { Ok(point) } else { Err(PrecompileHalt::Bn254AffineGFailedToCreate) }
}

fn decode_fp2(bytes: &[u8]) -> Result<Fp2, PrecompileHalt> {
    let imaginary = decode_fp(&bytes[..32])?;
    let real = decode_fp(&bytes[32..])?;
    Ok(Fp2 { d: [real, imaginary] })
}

fn decode_fp(bytes: &[u8]) -> Result<Fp, PrecompileHalt> {
    let mut element = Fp::zero();
    // This refuses a number that is not below the field's order.
    if element.deserialize(&U256::from_be_slice(bytes).to_le_bytes::<32>()) {
        Ok(element)
    } else {
        Err(PrecompileHalt::Bn254FieldPointNotAMember)
    }
}

fn encode(point: &G1) -> [u8; 64] {
    let mut bytes = [0; 64];
    if point.is_zero() {
        return bytes;
    }
    let mut affine = G1::zero();
    G1::normalize(&mut affine, point);
    // mcl writes the least significant byte first.
    bytes[..32].copy_from_slice(&affine.y.serialize());
    bytes[32..].copy_from_slice(&affine.x.serialize());
    bytes.reverse();
    bytes
}

fn complex(real: i32, imaginary: i32) -> Fp2 {
    Fp2 { d: [Fp::from_int(real), Fp::from_int(imaginary)] }
}

fn conjugate(number: Fp2) -> Fp2 {
    let [real, imaginary] = number.d;
    Fp2 { d: [real, -imaginary] }
}

fn power(base: Fp2, exponent: U256) -> Fp2 {
    let mut result = complex(1, 0);
    for bit in (0..exponent.bit_len()).rev() {
        result = result * result;
        if exponent.bit(bit) {
            result *= base;
        }
    }
    result
}

#[cfg(test)]
mod tests;
