//! The interface that each provider implements.

use async_trait::async_trait;
use baton_ports::key::Urgency;
use bytes::Bytes;

use crate::{Error, PublicKey};

/// A client of one key in one service.
///
/// Each call is a single attempt. Calls run concurrently on the key's thread, must not block it, and are
/// dropped at the timeout.
#[async_trait]
pub(crate) trait Backend: Send + Sync + 'static {
    /// Reads the public key.
    async fn public_key(&self) -> Result<PublicKey, Error>;

    /// Signs with the key that has the public key `public`, which is the same in every call.
    async fn sign(&self, public: &PublicKey, message: Bytes, urgency: Urgency) -> Result<Bytes, Error>;

    /// Keeps credentials valid. Runs from the first signing request until the key is dropped.
    async fn maintain(&self) {}
}
