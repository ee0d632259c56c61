//! The interface to the signing key, and an in-memory implementation.

use std::fmt;

use baton_messages::types::Hash;
use bytes::Bytes;
use ed25519_dalek::{Signer as _, SigningKey};
use zeroize::Zeroizing;

/// A failure of the key or of the service that holds it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KeyFailure(pub String);

/// An Ed25519 key that signs any message. The signer actor decides which messages may be signed.
///
/// Methods may block, because the signer runs on its own thread.
pub trait Key: Send + 'static {
    /// Returns the raw public key.
    fn public(&self) -> [u8; 32];

    /// Signs a message. The same message always produces the same 64 bytes.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is unavailable.
    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure>;
}

/// A key loaded from a key file into memory. It is zeroed on drop, and `Debug` shows only its address.
#[derive(Clone)]
pub struct FileKey(SigningKey);

impl FileKey {
    /// Creates a key from its seed.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// Generates a random key.
    pub fn generate(random: &mut dyn rand::CryptoRng) -> Self {
        let mut seed = Zeroizing::new([0; 32]);
        random.fill_bytes(&mut *seed);
        Self::from_seed(&seed)
    }

    /// Parses Go's 64-byte key format: the seed followed by the public key. Returns `None` if the public key
    /// does not match the seed.
    #[must_use]
    pub fn from_pair(pair: &[u8; 64]) -> Option<Self> {
        SigningKey::from_keypair_bytes(pair).ok().map(Self)
    }

    /// Returns the seed followed by the public key.
    #[must_use]
    pub fn to_pair(&self) -> Zeroizing<[u8; 64]> {
        Zeroizing::new(self.0.to_keypair_bytes())
    }

    /// Returns the key's address, which is the SHA-256 hash of the raw public key.
    #[must_use]
    pub fn address(&self) -> Hash {
        Hash::of(&self.public())
    }
}

impl fmt::Debug for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileKey({})", self.address())
    }
}

impl Key for FileKey {
    fn public(&self) -> [u8; 32] {
        self.0.verifying_key().to_bytes()
    }

    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure> {
        Ok(Bytes::copy_from_slice(&self.0.sign(message).to_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pair_whose_public_key_does_not_match_its_seed_is_rejected() {
        let key = FileKey::from_seed(&[7; 32]);
        let mut pair = *key.to_pair();
        assert_eq!(FileKey::from_pair(&pair).unwrap().public(), key.public());
        pair[63] ^= 1;
        assert!(FileKey::from_pair(&pair).is_none());
    }

    #[test]
    fn debug_shows_the_address_and_no_secret() {
        let key = FileKey::from_seed(&[7; 32]);
        let shown = format!("{key:?}");
        assert_eq!(shown, format!("FileKey({})", key.address()));
        assert!(!shown.contains(&hex::encode([7; 32])));
    }
}
