//! libp2p public keys, signer addresses and signature verification.

use bytes::Bytes;
use prost::Message;

use super::signature_cache;
use crate::chain::Signer;
use crate::types::Hash;

/// The bytes that precede a raw Ed25519 key in an encoded libp2p `PublicKey`.
const ED25519_PREFIX: [u8; 4] = [0x08, 0x01, 0x12, 0x20];
/// Maximum size of an encoded public key. The largest key that libp2p accepts, 8192-bit RSA, has 1074 bytes.
const MAX_ENCODED: usize = 1100;

/// The key types that libp2p defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    /// RSA, PKIX-encoded.
    Rsa,
    /// Ed25519, 32 bytes. All standard signers use this type.
    Ed25519,
    /// secp256k1, a compressed point of 33 bytes.
    Secp256k1,
    /// ECDSA, PKIX-encoded.
    Ecdsa,
}

/// The reason why a public key or a signature is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The bytes are not a valid libp2p `PublicKey`.
    #[error("not a libp2p public key: {0}")]
    Malformed(String),
    /// The key's encoding is oversized or not canonical.
    ///
    /// A header's signature does not cover the public key that is sent with the header. A peer can thus pad
    /// the key with extra bytes and keep the signature valid. This error rejects such keys.
    #[error("{0} bytes that are not the only encoding of a libp2p public key")]
    Padded(usize),
    /// Baton cannot verify signatures of this key type.
    #[error("signatures of {0:?} keys are not supported")]
    Unsupported(KeyType),
    /// The signer has no public key.
    #[error("the signer has no public key")]
    Missing,
    /// The signature does not match the key and payload.
    #[error("the signature does not verify")]
    Mismatch,
}

/// A parsed libp2p public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    pub key_type: KeyType,
    /// The raw key. Its SHA-256 is the signer's address.
    pub raw: Bytes,
}

/// libp2p's `PublicKey` message. It is proto2, and both fields are required.
#[derive(Clone, PartialEq, Eq, Message)]
struct PublicKeyMessage {
    #[prost(uint64, optional, tag = "1")]
    key_type: Option<u64>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    data: Option<Bytes>,
}

impl PublicKey {
    /// Parses a key in libp2p's canonical encoding.
    ///
    /// An Ed25519 key must be a point on the curve. For other key types only the structure is checked.
    ///
    /// # Errors
    ///
    /// Returns `KeyError::Padded` if the encoding is oversized or not canonical, and `KeyError::Malformed` if
    /// the key is invalid.
    pub fn parse(bytes: &[u8]) -> Result<Self, KeyError> {
        let malformed = |reason: &str| KeyError::Malformed(reason.to_owned());
        let message =
            PublicKeyMessage::decode(bytes).map_err(|error| KeyError::Malformed(error.to_string()))?;
        if bytes.len() > MAX_ENCODED || message.encode_to_vec() != bytes {
            return Err(KeyError::Padded(bytes.len()));
        }
        let raw = message.data.ok_or_else(|| malformed("the key itself is missing"))?;
        let key_type = match message.key_type.ok_or_else(|| malformed("the key type is missing"))? {
            0 => KeyType::Rsa,
            1 => KeyType::Ed25519,
            2 => KeyType::Secp256k1,
            3 => KeyType::Ecdsa,
            other => return Err(KeyError::Malformed(format!("key type {other} is not known"))),
        };
        let valid = match key_type {
            KeyType::Ed25519 => signature_cache::point(&raw).is_some(),
            KeyType::Secp256k1 => is_sec1_point(&raw),
            // A PKIX key is a single DER sequence that spans the whole input.
            KeyType::Rsa | KeyType::Ecdsa => is_der_sequence(&raw),
        };
        if !valid {
            return Err(KeyError::Malformed(format!(
                "the raw {key_type:?} key of {} bytes is invalid",
                raw.len()
            )));
        }
        Ok(Self { key_type, raw })
    }

    /// Verifies a signature like Go's `crypto/ed25519`: RFC 8032, cofactorless.
    ///
    /// # Errors
    ///
    /// Returns `Mismatch` if the signature is invalid, and `Unsupported` if the key is not Ed25519.
    pub fn verify(&self, payload: &[u8], signature: &[u8]) -> Result<(), KeyError> {
        if self.key_type != KeyType::Ed25519 {
            return Err(KeyError::Unsupported(self.key_type));
        }
        signature_cache::verifies(&self.raw, payload, signature).then_some(()).ok_or(KeyError::Mismatch)
    }
}

/// Caches a signature as valid on this thread without verifying it. This speeds up simulations.
#[cfg(feature = "simulation")]
pub fn vouch(key: &ed25519_dalek::VerifyingKey, payload: &[u8], signature: &ed25519_dalek::Signature) {
    signature_cache::vouch(key, payload, signature);
}

fn is_sec1_point(raw: &[u8]) -> bool {
    matches!((raw.first(), raw.len()), (Some(2 | 3), 33) | (Some(4), 65))
}

fn is_der_sequence(raw: &[u8]) -> bool {
    let Some((&0x30, rest)) = raw.split_first() else { return false };
    let Some((&first, rest)) = rest.split_first() else { return false };
    if first < 0x80 {
        return rest.len() == usize::from(first);
    }
    let count = usize::from(first & 0x7f);
    if count == 0 || count > 4 || rest.len() < count {
        return false;
    }
    let (length, body) = rest.split_at(count);
    body.len() == length.iter().fold(0, |sum, &byte| (sum << 8) | usize::from(byte))
}

impl Signer {
    /// Creates a signer from a raw Ed25519 public key.
    #[must_use]
    pub fn ed25519(public_key: &[u8; 32]) -> Self {
        let pub_key = [&ED25519_PREFIX[..], public_key].concat();
        Self { address: Hash::of(public_key).to_bytes(), pub_key: pub_key.into() }
    }

    /// Parses the signer's public key.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is missing or is not a valid libp2p key.
    pub fn public_key(&self) -> Result<PublicKey, KeyError> {
        if self.pub_key.is_empty() {
            return Err(KeyError::Missing);
        }
        PublicKey::parse(&self.pub_key)
    }

    /// Returns the raw public key, whose SHA-256 is the address.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is missing or is not a valid libp2p key.
    pub fn raw_key(&self) -> Result<Bytes, KeyError> {
        Ok(self.public_key()?.raw)
    }
}
