//! The proof that a key exists, which a rotation needs on a chain with `provenRotations`.
//!
//! The chain sets a *challenge*, and the new key signs it. See `docs/adr/0056-checked-rotations.md`.

use actix::Message;
use ed25519_dalek::{Signature, VerifyingKey};
use serde::{Deserialize, Serialize};

use crate::signer::SignError;
use crate::types::Hash;

/// No protobuf message starts with a zero byte, so a proof is never valid for a header, an envelope or block data.
const PREFIX: &[u8] = b"\0baton rotation";

/// Returns the message that a key signs for a challenge.
#[must_use]
pub fn message(challenge: Hash) -> Vec<u8> {
    [PREFIX, &challenge.0].concat()
}

/// Returns whether the bytes are the [`message`] of a challenge.
#[must_use]
pub fn is_message(bytes: &[u8]) -> bool {
    bytes.strip_prefix(PREFIX).is_some_and(|challenge| challenge.len() == size_of::<Hash>())
}

/// Sign a challenge with the key that has this address.
///
/// Sent by the admin service to the signer. It changes no state, so it may be repeated.
#[derive(Clone, Copy, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "Result<KeyProof, SignError>")]
pub struct ProveKey {
    pub address: Hash,
    pub challenge: Hash,
}

/// A raw Ed25519 public key, and the two halves of its signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyProof {
    pub public_key: [u8; 32],
    pub r: [u8; 32],
    pub s: [u8; 32],
}

impl KeyProof {
    /// Returns `None` unless the signature has 64 bytes.
    #[must_use]
    pub fn new(public_key: [u8; 32], signature: &[u8]) -> Option<Self> {
        let (r, s) = signature.split_first_chunk()?;
        Some(Self { public_key, r: *r, s: s.try_into().ok()? })
    }

    /// Returns whether the key with this address has signed the challenge. Block execution depends on the result.
    ///
    /// The verification is strict, because anyone can sign for a point of small order, such as 32 zero bytes.
    #[must_use]
    pub fn proves(&self, address: Hash, challenge: Hash) -> bool {
        let signature = Signature::from_components(self.r, self.s);
        Hash::of(&self.public_key) == address
            && VerifyingKey::from_bytes(&self.public_key)
                .is_ok_and(|key| key.verify_strict(&message(challenge), &signature).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::{Data, Header, SignedHeader};

    #[test]
    fn the_message_is_stable_and_is_no_header_or_data() {
        let bytes = message(Hash([7; 32]));
        assert_eq!(hex::encode(&bytes), format!("006261746f6e20726f746174696f6e{}", "07".repeat(32)));
        assert!(Header::decode(&bytes).is_err() && SignedHeader::decode(&bytes).is_err());
        assert!(Data::decode(&bytes).is_err());
    }

    #[test]
    fn a_key_of_small_order_proves_nothing() {
        let mut identity = [0; 32];
        identity[0] = 1;
        let proof = KeyProof { public_key: identity, r: identity, s: [0; 32] };
        assert!(!proof.proves(Hash::of(&identity), Hash([7; 32])));
    }
}
