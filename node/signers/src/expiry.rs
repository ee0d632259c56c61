//! Finds out when the access to an external key ends.

use baton_web::deadlines::Deadline;

use crate::backend::Backend;
use crate::external::create_backend;
use crate::{Error, Provider, Settings};

/// A client of a key's service that signs nothing. It runs on the caller's runtime, and the caller sets timeouts.
pub struct Expiry(Box<dyn Backend>);

impl Expiry {
    /// Returns `None` if the settings are invalid, or if the access to this provider has no end that a client can see.
    #[must_use]
    pub fn of(settings: &Settings) -> Option<Self> {
        match settings.provider {
            Provider::Vault(_) | Provider::Grpc(_) => create_backend(settings).ok().map(Self),
            Provider::Pkcs11(_) | Provider::Aws(_) | Provider::Gcp(_) => None,
        }
    }

    /// Returns the deadlines of both sides' certificates.
    ///
    /// # Errors
    ///
    /// Returns an error if a new connection fails.
    pub async fn certificates(&self) -> Result<Vec<Deadline>, Error> {
        self.0.certificates().await
    }

    /// Returns the deadlines of the token, if there is one. `now` is in seconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Returns an error if the service is unavailable, or does not reveal them.
    pub async fn token(&self, now: i64) -> Result<Vec<Deadline>, Error> {
        self.0.token_deadlines(now).await
    }
}
