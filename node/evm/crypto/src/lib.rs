//! Replaces the slowest of revm's portable cryptography (ADR 119).
//!
//! The libraries choose their code by the processor. Members may differ in their processors and builds, so every result
//! must equal revm's own, errors included. The tests compare the two.

#![warn(unreachable_pub)]

#[cfg(target_arch = "x86_64")]
mod bn254;
mod modexp;
#[cfg(test)]
mod tests;

use aws_lc_rs::digest::{Digest, SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use revm::precompile::{Crypto, DefaultCrypto, PrecompileHalt};
use revm::primitives::{Address, keccak256};
use secp256k1::Message;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};

/// The first byte of a point with both coordinates (SEC 1).
const UNCOMPRESSED: u8 = 4;

/// The argument for `revm::install_crypto`.
#[derive(Clone, Copy, Debug)]
pub struct FastCrypto;

impl Crypto for FastCrypto {
    fn sha256(&self, input: &[u8]) -> [u8; 32] {
        digest(&SHA256, input).as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// revm has an older version of this library.
    fn secp256k1_ecrecover(
        &self,
        signature: &[u8; 64],
        recovery_id: u8,
        hash: &[u8; 32],
    ) -> Result<[u8; 32], PrecompileHalt> {
        let key = RecoveryId::try_from(i32::from(recovery_id))
            .ok()
            .and_then(|id| RecoverableSignature::from_compact(signature, id).ok())
            .and_then(|signature| signature.recover_ecdsa(Message::from_digest(*hash)).ok())
            .ok_or(PrecompileHalt::Secp256k1RecoverFailed)?;
        Ok(Address::from_word(keccak256(&key.serialize_uncompressed()[1..])).into_word().0)
    }

    fn secp256r1_verify_signature(&self, hash: &[u8; 32], signature: &[u8; 64], key: &[u8; 64]) -> bool {
        let hash = Digest::import_less_safe(hash, &SHA256).expect("SHA-256 has 32 bytes");
        let key =
            UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, [&[UNCOMPRESSED], key.as_slice()].concat());
        key.verify_digest(&hash, signature).is_ok()
    }

    fn modexp(&self, base: &[u8], exponent: &[u8], modulus: &[u8]) -> Result<Vec<u8>, PrecompileHalt> {
        if modexp::is_faster(exponent, modulus)
            && let Some(power) = modexp::modexp(base, exponent, modulus)
        {
            return Ok(power);
        }
        DefaultCrypto.modexp(base, exponent, modulus)
    }

    #[cfg(target_arch = "x86_64")]
    fn bn254_g1_add(&self, left: &[u8], right: &[u8]) -> Result<[u8; 64], PrecompileHalt> {
        bn254::CURVE.add(left, right)
    }

    #[cfg(target_arch = "x86_64")]
    fn bn254_g1_mul(&self, point: &[u8], scalar: &[u8]) -> Result<[u8; 64], PrecompileHalt> {
        bn254::CURVE.multiply(point, scalar)
    }

    #[cfg(target_arch = "x86_64")]
    fn bn254_pairing_check(&self, pairs: &[(&[u8], &[u8])]) -> Result<bool, PrecompileHalt> {
        bn254::CURVE.check_pairing(pairs)
    }
}
