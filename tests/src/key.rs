//! The signing key of simulated chains. It produces valid Ed25519 signatures at almost no cost.
//!
//! The expensive step of signing is one curve multiplication per nonce. This key reuses a single nonce, so it
//! multiplies only once. Nonce reuse reveals the private key, which is harmless in a simulation.
//!
//! The key also registers each of its signatures as valid with `keys::vouch`. Simulated nodes do not verify a
//! registered signature, which saves more time. All other signatures are verified as usual.

mod plan;
mod rotating;
mod service;

use std::fmt;

use baton_messages::types::Hash;
use baton_messages::wire::keys::vouch;
use baton_ports::key::{Key, KeyFailure};
use bytes::Bytes;
use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_dalek::{Signature, SigningKey, VerifyingKey};
pub use plan::{KeyPlan, Keys, Rotation};
pub(crate) use rotating::rotating;
pub use service::{KeyFault, KeyService};
use sha2::{Digest, Sha512};

/// A signing key derived from a seed.
#[derive(Clone)]
pub struct SimKey {
    public: VerifyingKey,
    private: Scalar,
    nonce: Scalar,
    /// The nonce's curve point, which is the first half of every signature.
    point: [u8; 32],
}

impl SimKey {
    /// Derives the key from `seed`.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        let key = SigningKey::from_bytes(&secret(seed));
        let nonce = Scalar::from(seed) + Scalar::ONE;
        let point = EdwardsPoint::mul_base(&nonce).compress().to_bytes();
        Self { public: key.verifying_key(), private: key.to_scalar(), nonce, point }
    }
}

fn secret(seed: u64) -> [u8; 32] {
    let mut bytes = [7; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes
}

impl fmt::Debug for SimKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimKey({})", Hash::of(self.public.as_bytes()))
    }
}

impl Key for SimKey {
    fn public(&self) -> [u8; 32] {
        self.public.to_bytes()
    }

    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure> {
        let hash = Sha512::new().chain_update(self.point).chain_update(self.public.as_bytes());
        let challenge = Scalar::from_bytes_mod_order_wide(&hash.chain_update(message).finalize().into());
        let response = self.nonce + challenge * self.private;
        let signature = Signature::from_components(self.point, response.to_bytes());
        vouch(&self.public, message, &signature);
        Ok(Bytes::copy_from_slice(&signature.to_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use baton_ports::key::FileKey;

    use super::*;

    #[test]
    fn signatures_pass_real_ed25519_verification() {
        for seed in [0, 1, u64::MAX] {
            let key = SimKey::of(seed);
            assert_eq!(key.public(), FileKey::from_seed(&secret(seed)).public());
            for message in [&b""[..], b"a header", &[9; 1000]] {
                let signature =
                    Signature::from_slice(&key.sign(message).expect("it signs")).expect("64 bytes");
                assert!(key.public.verify_strict(message, &signature).is_ok());
                assert!(key.public.verify_strict(b"another", &signature).is_err());
            }
        }
    }
}
