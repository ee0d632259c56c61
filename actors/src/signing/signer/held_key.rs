//! One of the signer's keys, and the verification of its signatures.

use baton_messages::chain::Signer;
use baton_messages::signer::KeyView;
use baton_messages::wire::keys::PublicKey;
use bytes::Bytes;
use ed25519_dalek::VerifyingKey;
use tokio::time::Instant;

use super::availability::Availability;
use super::key::{Key, KeyFailure, Signing, Urgency};

pub(super) struct HeldKey {
    key: Box<dyn Key>,
    pub(super) identity: Signer,
    pub(super) verifier: Verifier,
    /// `None` for a local key.
    pub(super) availability: Option<Availability>,
}

impl HeldKey {
    pub(super) fn new(key: Box<dyn Key>) -> Self {
        let identity = Signer::ed25519(&key.public());
        let availability = key.is_external().then(Availability::default);
        Self { key, verifier: Verifier::new(&identity), identity, availability }
    }

    pub(super) fn public(&self) -> [u8; 32] {
        self.key.public()
    }

    /// Signs a payload, and verifies the signature.
    pub(super) fn sign(&self, payload: Bytes, urgency: Urgency) -> Signing {
        let signing = self.key.begin_sign(payload.clone(), urgency);
        let verifier = self.verifier.clone();
        Box::pin(async move {
            let signature = signing.await?;
            if verifier.verifies(&payload, &signature) {
                Ok(signature)
            } else {
                Err(KeyFailure("the new signature does not verify".into()))
            }
        })
    }

    /// Returns whether the key must be probed now, after taking its own confirmation into account.
    pub(super) fn needs_probe(&mut self, now: Instant) -> bool {
        self.availability.as_mut().is_some_and(|availability| {
            availability.needs_probe(now)
                && !self.key.confirmed_at().is_some_and(|at| availability.confirm(at, now))
        })
    }

    /// Returns the key's state. Only the key tracker can tell that the chain does not need the key.
    pub(super) fn view(&self) -> KeyView {
        let trouble = self
            .availability
            .as_ref()
            .and_then(|availability| availability.unavailable_reason(Instant::now()));
        KeyView { signer: self.identity.clone(), needed: true, trouble }
    }
}

/// A public key. It is absent, so that no signature verifies, if it is weak or does not match its address.
#[derive(Clone)]
pub(super) struct Verifier(Option<PublicKey>);

impl Verifier {
    pub(super) fn new(signer: &Signer) -> Self {
        let is_valid =
            signer.pub_key.last_chunk().is_some_and(|raw| is_sound(raw) && Signer::ed25519(raw) == *signer);
        if is_valid { Self(signer.public_key().ok()) } else { Self(None) }
    }

    /// Verifies a signature as other nodes will, with one additional check.
    ///
    /// The first half of an Ed25519 signature is a curve point derived from the nonce. If that point has
    /// small order, the nonce was faulty, and publishing the signature would leak the private key. Such a
    /// signature is rejected.
    pub(super) fn verifies(&self, payload: &[u8], signature: &[u8]) -> bool {
        signature.first_chunk().is_some_and(is_sound)
            && self.0.as_ref().is_some_and(|key| key.verify(payload, signature).is_ok())
    }
}

/// Returns whether the bytes encode a curve point that does not have small order.
pub(super) fn is_sound(point: &[u8; 32]) -> bool {
    VerifyingKey::from_bytes(point).is_ok_and(|point| !point.is_weak())
}
