//! Sequencer keys that are stored outside the node.
//!
//! ```text
//! signer actor -> ExternalKey (own thread) -> lanes (capacity, timeout, retries) -> Backend -> service
//! ```
//!
//! [`public_key`] reads the public key once, when the key is added to a node. [`open`] takes that public key
//! and does not contact the service, so a node starts while the service is down.

#![warn(unreachable_pub)]

#[cfg(feature = "kms")]
mod aws;
mod backend;
#[cfg(feature = "kms")]
mod cloud;
mod error;
mod expiry;
mod external;
#[cfg(feature = "kms")]
mod gcp;
mod grpc;
mod http;
mod input;
mod lanes;
mod pkcs11;
pub mod service;
mod settings;
#[cfg(test)]
mod tests;
mod vault;

pub use error::Error;
pub use expiry::Expiry;
pub(crate) use external::ExternalKey;
pub use settings::{Aws, Gcp, Grpc, Limits, Pkcs11, Provider, Settings, Vault};

/// A raw Ed25519 public key.
pub(crate) type PublicKey = [u8; 32];

/// Reads the public key from the service. Blocks the calling thread, inside or outside a runtime.
///
/// # Errors
///
/// Returns an error if the settings are invalid, the service is unavailable or refuses the request, or the key
/// is not an Ed25519 signing key.
pub fn public_key(settings: &Settings) -> Result<PublicKey, Error> {
    external::Worker::start(settings)?.public_key()
}

/// Opens the key that has this public key, without contacting the service.
///
/// # Errors
///
/// Returns an error if the settings are invalid, or if this build lacks the provider.
pub fn open(settings: &Settings, public: PublicKey) -> Result<ExternalKey, Error> {
    Ok(ExternalKey::new(external::Worker::start(settings)?, public))
}
