//! The signer service: `evnode.v1.SignerService` as gRPC over mutual TLS, for one key and one chain.
//!
//! ```text
//! TLS handshake -> allowed client -> bounded read -> classify -> guard (headers and probes) -> key
//! ```
//!
//! Whatever its clients send, the service signs at most one header per height. It cannot know whether that
//! header is committed.

mod classify;
mod frame;
pub mod guard;
mod monitor;
mod server;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use baton_messages::chain::Signer;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::key::{Key, KeyFailure, Signing, Urgency};
use bytes::Bytes;

use self::classify::{Kind, Unsignable, classify};
use self::guard::{Guard, GuardError};
use self::monitor::Metrics;
pub use self::server::{Config, Server, StartError};

/// The reason why a message is not signed.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    Unsignable(#[from] Unsignable),
    #[error("the service's key signs at most {0} bytes: set signer.data_key_from on the members")]
    TooLargeForKey(usize),
    #[error(transparent)]
    Guard(#[from] GuardError),
    #[error("the service's key failed: {0}")]
    Key(#[from] KeyFailure),
    #[error("the request was interrupted")]
    Interrupted,
}

/// A key that signs only the messages of its chain that the guard permits.
pub struct GuardedKey {
    chain_id: String,
    identity: Signer,
    key: Box<dyn Key + Sync>,
    guard: Mutex<Guard>,
    metrics: Metrics,
}

impl GuardedKey {
    /// Combines a key with the guard that was opened for it and for `chain_id`.
    #[must_use]
    pub fn new(chain_id: String, key: Box<dyn Key + Sync>, guard: Guard) -> Self {
        let metrics = Metrics::default();
        metrics.observe_guard(guard.history());
        Self { chain_id, identity: Signer::ed25519(&key.public()), key, guard: Mutex::new(guard), metrics }
    }

    /// Signs on a thread of the blocking pool, so that neither large data nor the disk delays other requests.
    async fn sign(self: &Arc<Self>, message: Bytes) -> Result<Bytes, Refusal> {
        let this = self.clone();
        #[allow(clippy::disallowed_methods, reason = "the signer service is no part of the simulation")]
        let begun = tokio::task::spawn_blocking(move || this.begin_sign(message)).await;
        let (kind, signing) = begun.map_err(|_| Refusal::Interrupted)??;
        let signature = signing.await?;
        self.metrics.count_signed(kind);
        Ok(signature)
    }

    fn begin_sign(&self, message: Bytes) -> Result<(&'static str, Signing), Refusal> {
        let kind = classify(&message, &self.chain_id, &self.identity)?;
        if let Some(limit) = self.key.max_message_bytes().filter(|limit| message.len() > *limit) {
            return Err(Refusal::TooLargeForKey(limit));
        }
        let (label, urgency) = match kind {
            Kind::Header(header) => {
                let mut guard = self.guard();
                guard.authorize(header)?;
                self.metrics.observe_guard(guard.history());
                ("header", Urgency::Header)
            }
            Kind::Probe(next) => {
                let mut guard = self.guard();
                guard.check()?;
                next.map_or(Ok(()), |next| guard.history().check_reached(next))?;
                ("probe", Urgency::Header)
            }
            Kind::Proof => ("proof", Urgency::Background),
            Kind::Envelope => ("envelope", Urgency::Background),
            Kind::Data => ("data", Urgency::Background),
        };
        Ok((label, self.key.begin_sign(message, urgency)))
    }

    fn guard(&self) -> MutexGuard<'_, Guard> {
        self.guard.lock()
    }
}
