//! The interface that each provider implements.

use async_trait::async_trait;
use baton_ports::key::Urgency;
use bytes::Bytes;

use crate::{Error, Provider, PublicKey, Settings, grpc, pkcs11, vault};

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

/// Validates the settings and creates the client, without contacting the service. Runs inside the key's runtime.
pub(crate) fn create(settings: &Settings) -> Result<Box<dyn Backend>, Error> {
    let timeout = settings.limits.timeout;
    Ok(match &settings.provider {
        Provider::Vault(key) => Box::new(vault::Client::new(key, timeout)?),
        Provider::Pkcs11(key) => Box::new(pkcs11::Client::new(key)?),
        Provider::Grpc(key) => Box::new(grpc::Client::new(key, timeout)?),
        #[cfg(feature = "kms")]
        Provider::Aws(key) => Box::new(crate::aws::Client::new(key, timeout)?),
        #[cfg(feature = "kms")]
        Provider::Gcp(key) => Box::new(crate::gcp::Client::new(key, timeout)?),
        #[cfg(not(feature = "kms"))]
        Provider::Aws(_) | Provider::Gcp(_) => return Err(Error::NotBuilt),
    })
}
