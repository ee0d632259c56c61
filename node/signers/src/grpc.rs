//! The client of `evnode.v1.SignerService`, which [`crate::service`] serves.
//!
//! Each urgency has its own connection, so a header never waits behind block data. A connection is replaced
//! after any call that gets no reply.

mod connection;
pub(crate) mod proto;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::wire::keys::{self, KeyType};
use baton_ports::key::{PROBE, Urgency};
use baton_web::deadlines::Deadline;
use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::connection::{Connection, Target};
use self::proto::{GET_PUBLIC, GetPublicResponse, SIGN, SignRequest, SignResponse};
use crate::backend::Backend;
use crate::{Error, Grpc, PublicKey};

/// Maximum time for connecting, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval at which a probe also tests a new connection, because an open one outlives the certificates.
const HANDSHAKE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct Client {
    target: Target,
    connect_timeout: Duration,
    handshake_tested: Mutex<Instant>,
    headers: Mutex<Option<Arc<Connection>>>,
    background: Mutex<Option<Arc<Connection>>>,
}

impl Client {
    /// Validates the address and the certificate files.
    pub(crate) fn new(settings: &Grpc, timeout: Duration) -> Result<Self, Error> {
        Ok(Self {
            target: Target::new(settings)?,
            connect_timeout: timeout.min(CONNECT_TIMEOUT),
            handshake_tested: Mutex::new(Instant::now()),
            headers: Mutex::default(),
            background: Mutex::default(),
        })
    }

    async fn connection(&self, urgency: Urgency) -> Result<Arc<Connection>, Error> {
        let mut current = match urgency {
            Urgency::Header => self.headers.lock().await,
            Urgency::Background => self.background.lock().await,
        };
        let connection = match current.take().filter(|connection| connection.is_usable()) {
            Some(connection) => connection,
            None => Arc::new(self.open().await?),
        };
        Ok(current.insert(connection).clone())
    }

    async fn open(&self) -> Result<Connection, Error> {
        let within = self.connect_timeout;
        let opened = tokio::time::timeout(within, Connection::open(&self.target)).await;
        opened.map_err(|_| Error::Unavailable(format!("no connection within {within:?}")))?
    }
}

#[async_trait]
impl Backend for Client {
    async fn public_key(&self) -> Result<PublicKey, Error> {
        let reply: GetPublicResponse =
            self.connection(Urgency::Header).await?.call(GET_PUBLIC, ()).await.map_err(doubt)?;
        parse_public_key(&reply.public_key)
            .ok_or_else(|| Error::Refused("the service's key is not an Ed25519 key".into()))
    }

    async fn sign(&self, _: &PublicKey, message: Bytes, urgency: Urgency) -> Result<Bytes, Error> {
        if message.starts_with(PROBE) && self.handshake_tested.lock().await.elapsed() >= HANDSHAKE_INTERVAL {
            // The refusal of a client's certificate arrives only with the first reply.
            let _: GetPublicResponse = self.open().await?.call(GET_PUBLIC, ()).await.map_err(doubt)?;
            *self.handshake_tested.lock().await = Instant::now();
        }
        let reply: SignResponse =
            self.connection(urgency).await?.call(SIGN, SignRequest { message }).await.map_err(doubt)?;
        // A stored signature must not keep the receive buffer alive.
        Ok(Bytes::copy_from_slice(&reply.signature))
    }

    async fn certificates(&self) -> Result<Vec<Deadline>, Error> {
        self.target.certificates().await
    }
}

/// Makes a refusal transient if a gateway may have sent it.
///
/// Every signer service has both methods, so `Unimplemented` means a missing route. tonic reports only as text that it
/// has derived a code from the HTTP status.
fn doubt(error: Error) -> Error {
    match error {
        Error::Refused(text)
            if text.starts_with("Unimplemented") || text.contains("grpc-status header missing") =>
        {
            Error::Unavailable(format!("{text}; check the address, and any proxy in front of the service"))
        }
        error => error,
    }
}

/// Parses an Ed25519 key, raw or in libp2p's encoding.
fn parse_public_key(bytes: &[u8]) -> Option<PublicKey> {
    bytes.try_into().ok().or_else(|| {
        let key = keys::PublicKey::parse(bytes).ok().filter(|key| key.key_type == KeyType::Ed25519)?;
        key.raw[..].try_into().ok()
    })
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::Signer;
    use baton_ports::key::{FileKey, Key};

    use super::*;

    #[test]
    fn a_public_key_is_raw_or_in_libp2p_encoding() {
        let public = FileKey::from_seed(&[1; 32]).public();
        assert_eq!(parse_public_key(&public), Some(public));
        assert_eq!(parse_public_key(&Signer::ed25519(&public).pub_key), Some(public));
        let secp256k1 = [&[8, 2, 18, 33, 2][..], &public].concat();
        for other in [&secp256k1[..], &public[1..], &[]] {
            assert_eq!(parse_public_key(other), None);
        }
    }
}
