//! The interface that each provider implements.

use std::path::Path;

use async_trait::async_trait;
use baton_ports::key::Urgency;
use baton_transport::cluster::tls::TlsError;
use baton_transport::validity;
use baton_web::deadlines::Deadline;
use bytes::Bytes;
use tokio::time::Instant;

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

    /// See [`baton_ports::key::Key::confirmed_at`].
    fn confirmed_at(&self) -> Option<Instant> {
        None
    }

    /// Opens a new connection, and returns the deadlines of both sides' certificates.
    async fn certificates(&self) -> Result<Vec<Deadline>, Error> {
        Ok(vec![])
    }

    /// Returns the deadlines of a token that the node cannot replace by itself. `now` is in Unix seconds.
    async fn token_deadlines(&self, _now: i64) -> Result<Vec<Deadline>, Error> {
        Ok(vec![])
    }
}

/// Returns the deadlines of the service's chain of certificates, and of the client's file.
pub(crate) fn connection_deadlines(
    chain: &[impl AsRef<[u8]>],
    own: Option<&Path>,
    ca: Option<&Path>,
) -> Result<Vec<Deadline>, Error> {
    let invalid = |error: TlsError| Error::Settings(error.to_string());
    let mut all = Deadline::of_certificates("signer", validity::of_presented(chain, ca).map_err(invalid)?);
    if let Some(own) = own {
        all.extend(Deadline::of_certificates("signer-client", validity::of_file(own, ca).map_err(invalid)?));
    }
    Ok(all)
}
