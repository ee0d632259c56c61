//! The interface to the signing key, and an in-memory implementation.

use std::fmt;

use baton_messages::genesis::Genesis;
use baton_messages::types::{Hash, Height};
use bytes::Bytes;
use ed25519_dalek::{Signer as _, SigningKey};
use futures::future::BoxFuture;
use tokio::time::Instant;
use zeroize::Zeroizing;

/// A failure of the key or of the service that holds it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KeyFailure(pub String);

/// The message that tests an external key. No protobuf message starts with a zero byte, so its signature is
/// never valid for a header or a blob.
pub const PROBE: &[u8] = b"\0baton key probe";

/// Extends [`PROBE`] by the chain and its next unsigned height, so that a signer with a guard can refuse the probe
/// if it would refuse the chain's headers.
#[must_use]
pub fn chain_probe(chain_id: &str, next: Height) -> Bytes {
    [PROBE, &next.0.to_be_bytes(), chain_id.as_bytes()].concat().into()
}

/// Reverses [`chain_probe`]. Returns `None` for any other message.
#[must_use]
pub fn read_chain_probe(message: &[u8]) -> Option<(&str, Height)> {
    let (next, chain_id) = message.strip_prefix(PROBE)?.split_first_chunk()?;
    Some((str::from_utf8(chain_id).ok()?, Height(u64::from_be_bytes(*next))))
}

/// The priority of a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The publication of a block, or the node's eligibility, waits for the signature.
    Header,
    /// A signature for DA or for an old block. It must not delay a header.
    Background,
}

/// A signature in progress.
pub type Signing = BoxFuture<'static, Result<Bytes, KeyFailure>>;

/// An Ed25519 key that signs any message. The signer actor decides which messages may be signed.
pub trait Key: Send + 'static {
    /// Returns the raw public key.
    fn public(&self) -> [u8; 32];

    /// Signs a message, and may block. The same message always produces the same 64 bytes.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is unavailable.
    fn sign(&self, message: &[u8]) -> Result<Bytes, KeyFailure>;

    /// Starts a signature. The default calls [`Key::sign`], which suits a key in memory.
    ///
    /// An external key must return at once. Its future must end eventually, on any runtime.
    fn begin_sign(&self, message: Bytes, urgency: Urgency) -> Signing {
        let _ = urgency;
        Box::pin(std::future::ready(self.sign(&message)))
    }

    /// Returns whether a service or a device holds the key. The signer actor tests such a key with [`chain_probe`].
    fn is_external(&self) -> bool {
        false
    }

    /// Returns when a cheaper test than a signature last showed that the key still signs. A recent one replaces a probe.
    fn confirmed_at(&self) -> Option<Instant> {
        None
    }

    /// Returns the size of the largest message that the key signs, if there is a limit.
    fn max_message_bytes(&self) -> Option<usize> {
        None
    }
}

/// Returns the key that signs block data in place of the proposer's key.
///
/// It is derived from the genesis, so that all members post identical blobs (P7). It is no secret: readers
/// authenticate such data by the `data_hash` of a signed header.
#[must_use]
pub fn data_key(genesis: &Genesis) -> FileKey {
    FileKey::from_seed(&Hash::of(&[b"baton data key".as_slice(), &genesis.hash().0].concat()).0)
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
