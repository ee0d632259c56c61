//! The gRPC connection to one consensus node. A call reaches the node only if it is on the caller's network.
//!
//! Any failure closes the connection, and so does a reply that is stale or not gRPC. Behind a balancer, or a name with
//! several addresses, the next connection may reach a sound node.

use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fmt, io};

use baton_base::grpc::{Channel, broken};
use baton_messages::da::DaError;
use baton_messages::sync::{Mutex, MutexGuard};
use baton_messages::types::DaHeight;
use baton_ports::da::credentials::AuthToken;
use baton_ports::dial::Dialler;
use http::StatusCode;
use http::uri::{Authority, Scheme};
use prost::Message;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Response, Status};

use crate::proto::{NodeInfoResponse, TOKEN_HEADER, method};
use crate::reply;

/// Timeout of a connection attempt, and of a call without its upload: about two blocks of Celestia.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The slowest uplink. It is low, because a submission's timeout height ends its upload, and follows the real rate.
const MIN_UPLOAD_BYTES_PER_SECOND: usize = 4 << 10;
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const MAX_QUOTED_CHARS: usize = 400;
const MAX_ENDPOINTS: usize = 8;
const MIN_TOKEN_BYTES: usize = 8;

/// The reason why a list of endpoints is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("must be up to {MAX_ENDPOINTS} addresses like host:9090 or https://host, separated by commas")]
    Address,
    #[error("must have one token for each address, separated by commas; a token may be empty")]
    Token,
}

/// The validated settings of an endpoint.
#[derive(Clone, Debug)]
pub struct Target {
    authority: Authority,
    host: ServerName<'static>,
    port: u16,
    uses_tls: bool,
    token: Option<AsciiMetadataValue>,
}

impl Target {
    /// Parses addresses and their tokens into a list that is never empty. `tls` applies to addresses without a scheme.
    ///
    /// # Errors
    ///
    /// Returns an error if an entry is invalid. A token is never shared, because addresses may have different owners.
    pub fn list(addresses: &str, tokens: &str, tls: bool) -> Result<Vec<Self>, Error> {
        let targets: Option<Vec<Self>> =
            addresses.split(',').map(|text| Self::parse(text.trim(), tls)).collect();
        let mut targets = targets.filter(|targets| targets.len() <= MAX_ENDPOINTS).ok_or(Error::Address)?;
        if !tokens.is_empty() && tokens.split(',').count() != targets.len() {
            return Err(Error::Token);
        }
        for (target, token) in targets.iter_mut().zip(tokens.split(',').map(AuthToken::new)) {
            if !token.reveal().is_empty() {
                let mut value: AsciiMetadataValue = token.reveal().parse().map_err(|_| Error::Token)?;
                value.set_sensitive(true);
                target.token = Some(value);
            }
        }
        Ok(targets)
    }

    fn parse(text: &str, tls: bool) -> Option<Self> {
        let (rest, uses_tls, default_port) = match text.split_once("://") {
            Some(("https", rest)) => (rest, true, Some(443)),
            Some(("http", rest)) => (rest, false, Some(80)),
            Some(_) => return None,
            None => (text, tls, None),
        };
        if rest.contains('@') {
            return None;
        }
        let authority: Authority = rest.trim_end_matches('/').parse().ok()?;
        let port =
            if authority.as_str() == authority.host() { default_port? } else { authority.port_u16()? };
        let host = authority.host().trim_matches(['[', ']']).to_owned().try_into().ok()?;
        Some(Self { authority, host, port, uses_tls, token: None })
    }
}

/// A connection that never reconnects, so that its network stays the one that was checked.
struct Connection {
    channel: Channel,
    network: String,
}

/// A client of one consensus node. Connects on the first call.
pub struct Endpoint {
    target: Target,
    tls: Option<TlsConnector>,
    dialler: Dialler,
    /// The DA node's height, against which replies are checked.
    head: AtomicU64,
    /// A call takes the connection and returns it after the reply, so a silent connection is not used again.
    idle: Mutex<Option<Connection>>,
}

impl Endpoint {
    /// Creates a client. With TLS, it reads the system's root certificates.
    #[must_use]
    pub fn new(target: Target) -> Self {
        Self {
            tls: target.uses_tls.then(tls_connector),
            target,
            dialler: Dialler::default(),
            head: AtomicU64::new(0),
            idle: Mutex::default(),
        }
    }

    /// Sets the DA node's height. It may fall, because `da.address` may have led to another network.
    pub(crate) fn set_head(&self, head: DaHeight) {
        self.head.store(head.0, Ordering::Relaxed);
    }

    /// Records a height that the DA node has reached at some time.
    pub(crate) fn raise_head(&self, head: DaHeight) {
        self.head.fetch_max(head.0, Ordering::Relaxed);
    }

    /// Returns the DA node's height, as far as it is known.
    pub(crate) fn head(&self) -> DaHeight {
        DaHeight(self.head.load(Ordering::Relaxed))
    }

    /// Closes the idle connection.
    pub(crate) fn disconnect(&self) {
        *self.idle() = None;
    }

    /// Calls a method without effects. Repeats it once on a new connection if the idle one is closed or unusable.
    pub(crate) async fn query<Q, A>(
        &self,
        network: &str,
        path: &'static str,
        request: Q,
    ) -> Result<Response<A>, Status>
    where
        Q: Message + Clone + 'static,
        A: Message + Default + 'static,
    {
        let was_connected = self.idle().is_some();
        match self.call(network, path, request.clone()).await {
            Err(status) if was_connected && status.source().is_some() => {
                self.call(network, path, request).await
            }
            reply => reply,
        }
    }

    /// Sends a request at most once.
    pub(crate) async fn call<Q, A>(
        &self,
        network: &str,
        path: &'static str,
        request: Q,
    ) -> Result<Response<A>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let idle = self.idle().take();
        let connection = match idle {
            Some(connection) => connection,
            None => within(CALL_TIMEOUT, self.connect()).await?,
        };
        if connection.network != network {
            return Err(Status::failed_precondition(format!(
                "it is on the network {:?}, but da.address is on {network:?}: correct da.tx_signer.grpc_address",
                connection.network
            )));
        }
        let upload = Duration::from_secs((request.encoded_len() / MIN_UPLOAD_BYTES_PER_SECOND) as u64);
        let head = self.head.load(Ordering::Relaxed);
        let reply =
            within(CALL_TIMEOUT + upload, self.send(&connection.channel, path, request, head)).await?;
        *self.idle() = Some(connection);
        Ok(reply)
    }

    /// Connects, and returns the node's network.
    pub(crate) async fn network(&self) -> Result<String, Status> {
        let connection = within(CALL_TIMEOUT, self.connect()).await?;
        let network = connection.network.clone();
        *self.idle() = Some(connection);
        Ok(network)
    }

    /// Converts the failure of a call. The error says nothing about earlier broadcasts.
    pub(crate) fn error(&self, status: &Status) -> DaError {
        let causes = std::iter::successors(status.source(), |cause| (*cause).source());
        let mut text = causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string);
        // A provider may quote the token, and the status is public. A short one may be an ordinary word.
        let token = self.target.token.as_ref().and_then(|token| token.to_str().ok());
        if let Some(token) = token.filter(|token| token.len() >= MIN_TOKEN_BYTES) {
            text = text.replace(token, "…");
        }
        let text = format!("consensus node {self}: {}", printable(text.as_bytes()));
        if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied)
            || matches!(reply::gateway_status(status), Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN))
        {
            DaError::Rejected(format!("{text}: unauthorized; check da.tx_signer.grpc_auth_token"))
        } else {
            DaError::NotSent(text)
        }
    }

    async fn connect(&self) -> Result<Connection, Status> {
        let Target { authority, host, port, .. } = &self.target;
        let unreachable = |error: io::Error| Status::unavailable(format!("cannot connect: {error}"));
        let socket = self.dialler.connect_to(&host.to_str(), *port).await.map_err(unreachable)?;
        // Only a failure leads to another connection, which should then reach another node.
        self.dialler.rotate();
        let channel = match &self.tls {
            Some(tls) => {
                let stream = tls.connect(host.clone(), socket).await.map_err(|error| {
                    Status::unavailable(format!(
                        "TLS failed: {error}; check the certificate and da.tx_signer.grpc_tls"
                    ))
                })?;
                Channel::open(stream, Scheme::HTTPS, authority).await?
            }
            None => Channel::open(socket, Scheme::HTTP, authority).await?,
        };
        // Heights are not comparable until the network is known.
        let reply: NodeInfoResponse = self.send(&channel, method::NODE_INFO, (), 0).await?.into_inner();
        Ok(Connection { channel, network: reply.info.unwrap_or_default().network })
    }

    async fn send<Q, A>(
        &self,
        channel: &Channel,
        path: &'static str,
        message: Q,
        head: u64,
    ) -> Result<Response<A>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut request = Request::new(message);
        if let Some(token) = &self.target.token {
            request.metadata_mut().insert(TOKEN_HEADER, token.clone());
        }
        let reply = channel.call(path, request, MAX_RESPONSE_BYTES).await;
        reply::check(reply.as_ref().map_or_else(Status::metadata, Response::metadata), head)
            .map_err(broken)?;
        reply
    }

    fn idle(&self) -> MutexGuard<'_, Option<Connection>> {
        self.idle.lock()
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.target.authority.as_str())
    }
}

/// Reduces a node's text to a short line of ASCII.
pub(crate) fn printable(text: &[u8]) -> String {
    let letters = text.iter().map(|byte| if (b' '..=b'~').contains(byte) { char::from(*byte) } else { '?' });
    letters.take(MAX_QUOTED_CHARS).collect()
}

async fn within<T>(limit: Duration, work: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    timeout(limit, work).await.map_err(|_| Status::deadline_exceeded(format!("no reply within {limit:?}")))?
}

fn tls_connector() -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    #[allow(deprecated, reason = "the other provider needs a large C library")]
    let mut config = ClientConfig::builder_with_provider(Arc::new(baton_ports::tls::provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config).into()
}

#[cfg(test)]
mod gateway_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_has_its_own_scheme_and_token() {
        let targets = Target::list("a:9090, http://[::1]:1/,https://c", "hidden,,hidden", true).unwrap();
        let found: Vec<_> =
            targets.iter().map(|target| (target.port, target.uses_tls, target.token.is_some())).collect();
        assert_eq!(found, [(9090, true, true), (1, false, false), (443, true, true)]);
        assert!(!format!("{targets:?}").contains("hidden"));
        assert_eq!(Target::list("a:1,b:1", "token", true).unwrap_err(), Error::Token);
        for bad in ["", "a", "a:1,", "ws://a:1", "u:p@a:1", "https://a/path", "https://a:99999"] {
            assert_eq!(Target::list(bad, "", true).unwrap_err(), Error::Address, "{bad}");
        }
    }

    proptest::proptest! {
        #[test]
        fn an_accepted_address_makes_a_uri(text in r"(https?://)?[a1:.,@/%é\[\]]{0,8}(:1)?", token in ".?") {
            for target in Target::list(&text, &token, true).unwrap_or_default() {
                assert!(format!("http://{}", target.authority).parse::<http::Uri>().is_ok());
            }
        }
    }
}
