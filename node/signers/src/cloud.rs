//! Parts that AWS and Google Cloud share: the credential cache and the public key format.

pub(crate) mod host;

use std::time::Duration;

use reqsign_core::time::Timestamp;
use reqsign_core::{ErrorKind, ProvideCredential, SigningCredential};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tracing::warn;

use self::host::Host;
use crate::http::malformed;
use crate::{Error, PublicKey};

/// Remaining lifetime below which a request waits for new credentials.
const MIN_LIFETIME: Duration = Duration::from_secs(15);
/// Remaining lifetime below which credentials are refreshed in the background.
const REFRESH_LIFETIME: Duration = Duration::from_secs(180);
const REFRESH_INTERVAL: Duration = Duration::from_secs(20);

/// The DER encoding of an Ed25519 `SubjectPublicKeyInfo`, up to the key (RFC 8410).
const SPKI_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

pub(crate) fn parse_spki(der: &[u8]) -> Result<PublicKey, Error> {
    der.strip_prefix(&SPKI_PREFIX)
        .and_then(|key| key.try_into().ok())
        .ok_or_else(|| malformed("Ed25519 public key"))
}

/// Caches credentials and refreshes them before they expire, so that headers do not wait for a token exchange.
pub(crate) struct Credentials<P: ProvideCredential> {
    provider: P,
    /// Advice for the operator if loading fails.
    remedy: &'static str,
    timeout: Duration,
    current: Mutex<Option<P::Credential>>,
    /// Held while loading, so that concurrent requests share one exchange.
    loading: Mutex<()>,
}

impl<P: ProvideCredential<Credential: SigningCredential>> Credentials<P> {
    pub(crate) fn new(provider: P, remedy: &'static str, timeout: Duration) -> Self {
        Self { provider, remedy, timeout, current: Mutex::new(None), loading: Mutex::new(()) }
    }

    pub(crate) async fn get(&self) -> Result<P::Credential, Error> {
        self.valid_for(MIN_LIFETIME).await
    }

    /// Discards credentials that the service has rejected.
    pub(crate) async fn forget(&self) {
        *self.current.lock().await = None;
    }

    pub(crate) async fn maintain(&self) {
        loop {
            sleep(REFRESH_INTERVAL).await;
            // Without valid credentials, signing requests report the error.
            if let Ok(Err(error)) = timeout(self.timeout, self.valid_for(REFRESH_LIFETIME)).await
                && self.cached(MIN_LIFETIME).await.is_some()
            {
                warn!(%error, "failed to refresh the KMS credentials: using the old ones until they expire");
            }
        }
    }

    async fn cached(&self, lifetime: Duration) -> Option<P::Credential> {
        self.current.lock().await.clone().filter(|current| current.is_valid_at(Timestamp::now() + lifetime))
    }

    async fn valid_for(&self, lifetime: Duration) -> Result<P::Credential, Error> {
        if let Some(current) = self.cached(lifetime).await {
            return Ok(current);
        }
        let _loading = self.loading.lock().await;
        if let Some(current) = self.cached(lifetime).await {
            return Ok(current);
        }
        let loaded = self.load().await?;
        *self.current.lock().await = Some(loaded.clone());
        Ok(loaded)
    }

    async fn load(&self) -> Result<P::Credential, Error> {
        let host = Host::default();
        let context = host.context();
        let (cause, is_invalid) = match self.provider.provide_credential(&context).await {
            Ok(Some(credential)) => return Ok(credential),
            Ok(None) => ("found no credentials".to_owned(), true),
            Err(error) => {
                (format!("cannot load credentials: {error}"), error.kind() == ErrorKind::ConfigInvalid)
            }
        };
        let remedy = self.remedy;
        Err(match host.first_failure() {
            Some(failure) if failure.is_transient() => {
                Error::Unavailable(format!("{cause} ({failure}); {remedy}"))
            }
            Some(failure) => Error::Refused(format!("{cause} ({failure}); {remedy}")),
            None if host.has_reply() => {
                Error::Unavailable(format!("{cause} (the reply is not from an issuer); {remedy}"))
            }
            None if is_invalid => Error::Settings(format!("{cause}; {remedy}")),
            None => Error::Refused(format!("{cause}; {remedy}")),
        })
    }
}
