//! One connection to a signer service, and the classification of its failures.

use std::error::Error as _;
use std::io;
use std::sync::{Arc, OnceLock};

use axum::http::uri::{Authority, Scheme};
use baton_base::grpc::Channel;
use baton_ports::dial::Dialler;
use baton_transport::cluster::tls::Files;
use baton_transport::control::client_config;
use baton_web::deadlines::Deadline;
use prost::Message;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsConnector, rustls};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Request, Status};

use crate::backend::connection_deadlines;
use crate::{Error, Grpc};

/// Maximum size of a response in bytes.
const MAX_RESPONSE_BYTES: usize = 4096;
/// Maximum number of characters quoted from the service's error message.
const MAX_REASON_CHARS: usize = 500;
/// Size of the buffers between the gRPC client and the socket, in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// The service's address, and the client's certificate files.
pub(super) struct Target {
    authority: Authority,
    host: ServerName<'static>,
    port: u16,
    files: Files,
    dialler: Dialler,
}

impl Target {
    pub(super) fn new(settings: &Grpc) -> Result<Self, Error> {
        let (authority, host, port) = parse_address(&settings.address)
            .ok_or_else(|| Error::Settings("address must be HOST:PORT or https://HOST:PORT".into()))?;
        let Grpc { ca_file: ca, cert_file: cert, key_file: key, .. } = settings.clone();
        let files = Files { ca, cert, key };
        connector(&files)?;
        Ok(Self { authority, host, port, files, dialler: Dialler::default() })
    }

    /// Connects with the current certificate files, so a renewal needs no restart.
    pub(super) async fn connect(&self) -> Result<TlsStream<TcpStream>, Error> {
        let files = self.files.clone();
        #[allow(clippy::disallowed_methods, reason = "external keys are no part of the simulation")]
        let tls = tokio::task::spawn_blocking(move || connector(&files)).await;
        let tls = tls.map_err(|error| broken(&error))??;
        let socket = self.dialler.connect_to(&self.host.to_str(), self.port).await;
        let socket = socket.map_err(|error| Error::Unavailable(format!("cannot connect: {error}")))?;
        tls.connect(self.host.clone(), socket).await.map_err(|error| socket_error(&error))
    }

    pub(super) async fn certificates(&self) -> Result<Vec<Deadline>, Error> {
        let stream = self.connect().await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        connection_deadlines(chain, Some(&self.files.cert), Some(&self.files.ca))
    }
}

fn parse_address(text: &str) -> Option<(Authority, ServerName<'static>, u16)> {
    let text = text.strip_prefix("https://").unwrap_or(text).trim_end_matches('/');
    let authority = text.parse::<Authority>().ok().filter(|_| !text.contains('@'))?;
    let host = authority.host().trim_matches(['[', ']']).to_owned().try_into().ok()?;
    let port = authority.port_u16()?;
    Some((authority, host, port))
}

fn connector(files: &Files) -> Result<TlsConnector, Error> {
    let mut config = client_config(files).map_err(|error| Error::Settings(error.to_string()))?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config).into())
}

/// A connection that never reconnects. Dropping it closes the socket.
pub(super) struct Connection {
    channel: Channel,
    /// The task that copies between `channel` and the socket.
    relay: AbortOnDropHandle<()>,
    /// The socket's error. In TLS 1.3, the refusal of a client certificate arrives after the handshake, and
    /// the HTTP/2 client would discard its type.
    failure: Arc<OnceLock<Error>>,
    /// Cancelled once a call ends without a reply.
    retired: CancellationToken,
}

impl Connection {
    pub(super) async fn open(target: &Target) -> Result<Self, Error> {
        let mut stream = target.connect().await?;
        let (near, mut far) = tokio::io::duplex(BUFFER_BYTES);
        let failure = Arc::new(OnceLock::new());
        let recorded = failure.clone();
        let relay = AbortOnDropHandle::new(tokio::spawn(async move {
            let copied =
                tokio::io::copy_bidirectional_with_sizes(&mut stream, &mut far, BUFFER_BYTES, BUFFER_BYTES);
            if let Err(error) = copied.await {
                recorded.get_or_init(|| socket_error(&error));
            }
        }));
        match Channel::open(near, Scheme::HTTPS, &target.authority).await {
            Ok(channel) => Ok(Self { channel, relay, failure, retired: CancellationToken::new() }),
            Err(error) => Err(failure.get().cloned().unwrap_or_else(|| broken(&error))),
        }
    }

    pub(super) fn is_usable(&self) -> bool {
        !self.relay.is_finished() && !self.retired.is_cancelled()
    }

    /// Calls a method. Dropping the future retires the connection, because the peer may have vanished.
    pub(super) async fn call<Q, A>(&self, path: &'static str, request: Q) -> Result<A, Error>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let retire = self.retired.clone().drop_guard();
        match self.channel.call(path, Request::new(request), MAX_RESPONSE_BYTES).await {
            Err(status) if status.source().is_some() => Err(self.lost(&status)),
            // A new connection presents the renewed certificate, if there is one.
            Err(status) if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) => {
                Err(refusal(&status))
            }
            reply => {
                retire.disarm();
                reply.map(tonic::Response::into_inner).map_err(|status| refusal(&status))
            }
        }
    }

    fn lost(&self, error: &dyn std::error::Error) -> Error {
        self.failure.get().cloned().unwrap_or_else(|| broken(error))
    }
}

fn broken(error: &dyn std::error::Error) -> Error {
    error.source().map_or_else(|| Error::Unavailable(format!("the connection failed: {error}")), broken)
}

fn socket_error(error: &io::Error) -> Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(tls @ rustls::Error::InvalidCertificate(_)) => Error::Refused(format!(
            "the service's certificate is not accepted ({tls}); it must be from the authority in ca_file and name \
             the address's host, see `baton tls node --address`"
        )),
        Some(tls @ rustls::Error::AlertReceived(_)) => Error::Refused(format!(
            "the service refuses the TLS connection ({tls}); check the port, and that cert_file is valid and from \
             the service's authority"
        )),
        Some(tls @ rustls::Error::InvalidMessage(_)) => Error::Unavailable(format!(
            "the reply is not TLS ({tls}); the port is wrong, or the service has too many connections"
        )),
        _ if error.kind() == io::ErrorKind::UnexpectedEof => {
            Error::Unavailable("the service closed the connection".into())
        }
        _ => broken(error),
    }
}

fn refusal(status: &Status) -> Error {
    let reason: String =
        status.message().chars().filter(|letter| !letter.is_control()).take(MAX_REASON_CHARS).collect();
    let text = format!("{:?}: {reason}", status.code());
    match status.code() {
        Code::ResourceExhausted => Error::Throttled(text),
        Code::Unavailable
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::Internal
        | Code::Unknown => Error::Unavailable(text),
        _ => Error::Refused(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for (text, expected) in
            [("signer:7", "signer"), ("https://127.0.0.1:7/", "127.0.0.1"), ("[::1]:7", "::1")]
        {
            let (_, host, port) = parse_address(text).unwrap();
            assert_eq!((&*host.to_str(), port), (expected, 7));
        }
        for text in
            ["", "signer", ":7", "signer:70000", "http://signer:7", "me@signer:7", "signer:7/x", "a:7,b:7"]
        {
            assert!(parse_address(text).is_none(), "{text}");
        }
    }
}
