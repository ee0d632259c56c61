//! The secp256k1 key of an account.

use baton_messages::types::Hash;
use secp256k1::ecdsa::Signature;
use secp256k1::{Message, PublicKey, SecretKey};
use zeroize::Zeroizing;

use crate::address::Address;

/// A private key. It is erased on drop.
#[derive(Clone)]
pub struct AccountKey(SecretKey);

impl AccountKey {
    #[must_use]
    pub fn generate(random: &mut dyn rand::CryptoRng) -> Self {
        let mut bytes = Zeroizing::new([0_u8; 32]);
        loop {
            random.fill_bytes(bytes.as_mut_slice());
            if let Some(key) = Self::from_bytes(bytes.as_slice()) {
                return key;
            }
        }
    }

    /// Returns `None` unless the input is a valid scalar of 32 bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        SecretKey::from_secret_bytes(bytes.try_into().ok()?).ok().map(Self)
    }

    #[must_use]
    pub fn reveal(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_secret_bytes())
    }

    #[must_use]
    pub fn address(&self) -> Address {
        Address::of(&self.public())
    }

    /// Returns the SHA-256 of the public key, by which the audit log names every key.
    #[must_use]
    pub fn fingerprint(&self) -> Hash {
        Hash::of(&self.public())
    }

    pub(crate) fn public(&self) -> [u8; 33] {
        PublicKey::from_secret_key(&self.0).serialize()
    }

    /// Signs deterministically, with the low `s` that the Cosmos SDK requires.
    pub(crate) fn sign(&self, digest: Hash) -> [u8; 64] {
        self.0.sign_ecdsa(Message::from_digest(digest.0)).serialize_compact()
    }
}

impl Drop for AccountKey {
    fn drop(&mut self) {
        self.0.non_secure_erase();
    }
}

/// Returns whether a signature is valid and has a low `s`.
pub(crate) fn verify(public_key: &[u8], digest: Hash, signature: &[u8]) -> bool {
    let Ok(public_key) = PublicKey::from_slice(public_key) else { return false };
    let Ok(signature) = Signature::from_compact(signature) else { return false };
    signature.verify(Message::from_digest(digest.0), &public_key).is_ok()
}
