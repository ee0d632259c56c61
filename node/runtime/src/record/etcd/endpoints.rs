//! The connection to an etcd cluster. It uses one endpoint at a time, and moves to the next after a failure.

use std::error::Error;
use std::io;
use std::sync::Arc;

use axum::http::uri::Scheme;
use baton_base::grpc::{Channel, Foreign};
use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::dial::Dialler;
use baton_ports::vote_store::VoteStoreError;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status};

use super::wire::{self, StatusResponse};
use crate::record::credentials::{Certificates, CredentialsError, Identity, Material, load_in_background};
use crate::record::{CALL_TIMEOUT, EtcdTls, failure};

/// Maximum size of a reply, in bytes.
const MAX_REPLY_BYTES: usize = 64 << 10;

/// The failures after which a request is sent to the next endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    /// Any failure. The request has no effect.
    Always,
    /// A failure to connect. A write that was sent may have been applied, and would then conflict with itself.
    IfUnsent,
}

/// The endpoints of one etcd cluster.
#[derive(Debug)]
pub(super) struct Endpoints {
    addresses: Vec<String>,
    /// One for each address.
    diallers: Vec<Dialler>,
    tls: Option<EtcdTls>,
    current: Mutex<Current>,
}

/// The endpoint in use.
#[derive(Clone, Debug, Default)]
struct Current {
    /// Number of moves to the next endpoint so far, which selects the address.
    moves: usize,
    channel: Option<Channel>,
}

impl Endpoints {
    pub(super) fn new(addresses: Vec<String>, tls: Option<EtcdTls>) -> Self {
        let diallers = addresses.iter().map(|_| Dialler::default()).collect();
        Self { addresses, diallers, tls, current: Mutex::default() }
    }

    /// Calls the method at `path`. Tries each endpoint at most once, and each with the whole timeout, so that one
    /// that hangs does not use up the others' time.
    pub(super) async fn call<Q, A>(
        &self,
        path: &'static str,
        request: Q,
        repeat: Repeat,
    ) -> Result<A, VoteStoreError>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
    {
        let mut untried = self.addresses.len();
        loop {
            let Current { moves, channel } = self.current().clone();
            let address = &self.addresses[moves % self.addresses.len()];
            let dialler = &self.diallers[moves % self.addresses.len()];
            let mut was_sent = false;
            let attempt = async {
                let channel = match channel {
                    Some(channel) => channel,
                    None => connect(dialler, address, self.tls.clone()).await?.0,
                };
                self.update(moves, Current { moves, channel: Some(channel.clone()) });
                was_sent = true;
                unary(channel, path, request.clone()).await.map_err(|status| of_status(address, &status))
            };
            let error = match timeout(CALL_TIMEOUT, attempt).await {
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(error)) => error,
                Err(_) => failure::timed_out(address),
            };
            // The next connection also reads the certificates again.
            if self.update(moves, Current { moves: moves + 1, channel: None }) {
                // One name may stand for several members of etcd.
                dialler.rotate();
            }
            untried -= 1;
            if untried == 0 || (was_sent && repeat == Repeat::IfUnsent) {
                return Err(error);
            }
        }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock()
    }

    /// Stores `next`, unless a concurrent call has already moved to another endpoint. Returns whether it was stored.
    fn update(&self, moves: usize, next: Current) -> bool {
        let mut current = self.current();
        if current.moves != moves {
            return false;
        }
        *current = next;
        true
    }
}

/// The certificate that a server has presented, if the connection has TLS.
type Presented = Option<CertificateDer<'static>>;

async fn connect(
    dialler: &Dialler,
    address: &str,
    tls: Option<EtcdTls>,
) -> Result<(Channel, Presented), VoteStoreError> {
    let failed = |error: io::Error| failure::of_connection(address, &error);
    let (stream, _) = dialler.connect(address).await.map_err(failed)?;
    let Some(tls) = tls else { return Ok((handshake(stream, address).await.map_err(failed)?, None)) };
    let connector = load_in_background(move || tls.connector()).await?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other).map_err(failed)?;
    let stream = connector.connect(name, stream).await.map_err(failed)?;
    let presented = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first()).cloned();
    Ok((handshake(stream, address).await.map_err(failed)?, presented))
}

/// Returns one server's certificate, and the bytes left below its quota if it reports them. Has no timeout.
pub(in crate::record) async fn inspect(
    address: &str,
    tls: Option<EtcdTls>,
) -> Result<(Presented, Option<f64>), VoteStoreError> {
    let (channel, presented) = connect(&Dialler::default(), address, tls).await?;
    match unary::<(), StatusResponse>(channel, wire::STATUS, ()).await {
        Ok(status) => Ok((presented, status.free_bytes())),
        // Some versions of etcd refuse this call unless the user is root.
        Err(refusal) if refusal.source().is_none() && refusal.code() != Code::Unavailable => {
            Ok((presented, None))
        }
        Err(status) => Err(of_status(address, &status)),
    }
}

impl EtcdTls {
    /// Reads the files. Blocks on disk I/O.
    pub(in crate::record) fn connector(&self) -> Result<TlsConnector, CredentialsError> {
        Ok(Arc::new(self.read()?.client_config(b"h2")?).into())
    }

    pub(in crate::record) fn read(&self) -> Result<Certificates, CredentialsError> {
        let identity = match &self.identity {
            Some((cert, key)) => Some(Identity { cert: Material::read(cert)?, key: Material::read(key)? }),
            None => None,
        };
        Ok(Certificates { ca: Material::read(&self.ca)?, identity })
    }
}

/// Starts HTTP/2 on `stream`. The channel does not reconnect.
async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    address: &str,
) -> io::Result<Channel> {
    let authority = address.parse().map_err(io::Error::other)?;
    Channel::open(stream, Scheme::HTTP, &authority).await.map_err(io::Error::other)
}

async fn unary<Q, A>(channel: Channel, path: &'static str, message: Q) -> Result<A, Status>
where
    Q: Message + 'static,
    A: Message + Default + 'static,
{
    let mut request = Request::new(message);
    // With this header, an etcd member without a leader refuses at once instead of waiting for one.
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    Ok(channel.call(path, request, MAX_REPLY_BYTES).await?.into_inner())
}

fn of_status(address: &str, status: &Status) -> VoteStoreError {
    if let Some(foreign) = Foreign::of(status) {
        return VoteStoreError::Unavailable(format!(
            "{address}: {foreign}; check that this is etcd's client port"
        ));
    }
    if let Some(cause) = status.source() {
        return match failure::of_connection(address, cause) {
            // etcd closes the connection after the handshake, which can hide its reason.
            VoteStoreError::Unavailable(reason) => VoteStoreError::Unavailable(format!(
                "{reason}; if this persists, check that raft.record.ca and raft.record.cert fit etcd's settings"
            )),
            other => other,
        };
    }
    let reason = format!("{address}: {}", failure::quote(status.message()));
    match status.code() {
        Code::PermissionDenied | Code::Unauthenticated => VoteStoreError::Denied(reason),
        // The requests are well-formed, so this code means that etcd requires a user and the client has none.
        Code::InvalidArgument => VoteStoreError::Denied(reason),
        Code::Unimplemented | Code::OutOfRange => VoteStoreError::Invalid(reason),
        _ => VoteStoreError::Unavailable(reason),
    }
}
