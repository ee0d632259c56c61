//! A thread-local cache of verified Ed25519 signatures, like Bitcoin Core's `CSignatureCache`.
//!
//! Nearly all signatures of a chain come from one key. Most are verified several times: in the signer, on
//! arrival from peers, and on arrival from DA. A cache lookup is about 50 times cheaper than a verification.
//! Only valid signatures are cached, so invalid input cannot evict entries.

use std::cell::RefCell;

use ed25519_dalek::{Signature, Verifier, VerifyingKey};
use sha2::{Digest, Sha256};

/// The number of cache slots, of 32 bytes each. A new entry replaces the previous entry in its slot.
const CACHE_SLOTS: usize = 512;

#[derive(Default)]
struct SignatureCache {
    /// The most recently used key, in decompressed form. It is cached because decompression computes a square
    /// root, which is expensive.
    key: Option<VerifyingKey>,
    /// The slots. Each holds one digest, computed over a valid signature with its key and payload. The slots
    /// are allocated on the first insert.
    signatures: Vec<[u8; 32]>,
}

thread_local! {
    static CACHE: RefCell<SignatureCache> = RefCell::default();
}

/// Decompresses a raw Ed25519 key. Returns `None` if it is not a point on the curve.
pub(super) fn point(raw: &[u8]) -> Option<VerifyingKey> {
    CACHE.with_borrow_mut(|cache| {
        if cache.key.is_none_or(|key| key.as_bytes()[..] != *raw) {
            cache.key = Some(VerifyingKey::from_bytes(raw.try_into().ok()?).ok()?);
        }
        cache.key
    })
}

/// Verifies a signature like Go's `crypto/ed25519`: RFC 8032, cofactorless.
pub(super) fn verifies(raw: &[u8], payload: &[u8], signature: &[u8]) -> bool {
    let (Some(key), Ok(signature)) = (point(raw), Signature::from_slice(signature)) else { return false };
    let digest = digest(&key, payload, &signature);
    let slot = slot(&digest);
    if CACHE.with_borrow(|cache| cache.signatures.get(slot) == Some(&digest)) {
        return true;
    }
    let valid = key.verify(payload, &signature).is_ok();
    if valid {
        remember(digest);
    }
    valid
}

/// Caches a signature as valid without verifying it.
///
/// Simulations call this for signatures that they just created, because verification would dominate their run
/// time.
#[cfg(feature = "simulation")]
pub(super) fn vouch(key: &VerifyingKey, payload: &[u8], signature: &Signature) {
    remember(digest(key, payload, signature));
}

fn digest(key: &VerifyingKey, payload: &[u8], signature: &Signature) -> [u8; 32] {
    // Key and signature have fixed lengths, so the concatenation is unambiguous.
    let hash = Sha256::new().chain_update(key.as_bytes()).chain_update(signature.to_bytes());
    hash.chain_update(payload).finalize().into()
}

fn slot(digest: &[u8; 32]) -> usize {
    usize::from(u16::from_le_bytes([digest[0], digest[1]])) % CACHE_SLOTS
}

fn remember(digest: [u8; 32]) {
    CACHE.with_borrow_mut(|cache| {
        cache.signatures.resize(CACHE_SLOTS, [0; 32]);
        cache.signatures[slot(&digest)] = digest;
    });
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::{Signer, SigningKey};

    use super::*;

    #[test]
    fn a_cached_signature_does_not_validate_altered_input() {
        let (key, other) = (SigningKey::from_bytes(&[7; 32]), SigningKey::from_bytes(&[8; 32]));
        let raw = key.verifying_key().to_bytes();
        let signature = key.sign(b"payload").to_bytes();
        let mut forged = signature;
        forged[40] ^= 1;
        for _ in 0..3 {
            assert!(verifies(&raw, b"payload", &signature));
            assert!(!verifies(&raw, b"payloae", &signature));
            assert!(!verifies(&raw, b"payload", &forged));
            assert!(!verifies(&raw, b"payload", &signature[..63]));
            assert!(!verifies(&other.verifying_key().to_bytes(), b"payload", &signature));
        }
    }

    #[test]
    fn signatures_still_verify_when_the_cache_overflows() {
        let key = SigningKey::from_bytes(&[7; 32]);
        let raw = key.verifying_key().to_bytes();
        let signed = |number: u32| (number.to_le_bytes(), key.sign(&number.to_le_bytes()).to_bytes());
        let all: Vec<_> = (0..600).map(signed).collect();
        for (payload, signature) in all.iter().chain(&all) {
            assert!(verifies(&raw, payload, signature));
        }
    }
}
