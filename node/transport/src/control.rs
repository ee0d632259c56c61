//! Mutual TLS 1.3 for the control API and the signer service: the server, which reloads changed files, and the client.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::control::ClientCertificate;
use baton_messages::sync::Mutex;
use baton_messages::types::Hash;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{self, ClientConfig, ServerConfig, version};
use tokio_rustls::server::TlsStream;
use tracing::{info, warn};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::cluster::certificates::{Stamps, read_chain, read_key, read_roots, stamps};
use crate::cluster::tls::{Files, TlsError};

/// Time and bytes for which a refused client's request is still read. Closing with unread data would reset the
/// connection, and the client could lose the alert that names the cause.
const LINGER: (Duration, u64) = (Duration::from_secs(1), 64 << 10);

/// The server side.
#[derive(Debug)]
pub struct ServerTls {
    files: Files,
    /// The server's name in log lines.
    service: &'static str,
    /// The files' stamps at the last attempt to load them, and the last valid configuration.
    state: Mutex<(Stamps, Arc<ServerConfig>)>,
}

impl ServerTls {
    /// Loads the files.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is unreadable or invalid, or if the key does not match the certificate.
    pub fn open(files: Files) -> Result<Self, TlsError> {
        let state = Mutex::new((stamps(&files), server_config(&files)?));
        Ok(Self { files, service: "the control API", state })
    }

    /// Sets the server's name in log lines.
    #[must_use]
    pub fn named(self, service: &'static str) -> Self {
        Self { service, ..self }
    }

    /// Returns the configuration, reloaded if a file has changed. Blocks on disk I/O.
    fn current(&self) -> Arc<ServerConfig> {
        let mut state = self.state.lock();
        let now = stamps(&self.files);
        if std::mem::replace(&mut state.0, now) != now {
            match server_config(&self.files) {
                Ok(config) => {
                    info!("reloaded the certificates of {}", self.service);
                    state.1 = config;
                }
                Err(error) => {
                    warn!(%error, "cannot use the changed certificates of {}: keeping the old ones", self.service)
                }
            }
        }
        state.1.clone()
    }

    /// Runs the handshake, and returns the connection with the client's certificate. The caller sets the timeout.
    ///
    /// # Errors
    ///
    /// Returns an error unless the client presents a valid certificate from a trusted authority.
    pub async fn accept(
        self: Arc<Self>,
        stream: TcpStream,
    ) -> io::Result<(TlsStream<TcpStream>, ClientCertificate)> {
        #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
        let config = tokio::task::spawn_blocking(move || self.current()).await?;
        match TlsAcceptor::from(config).accept(stream).into_fallible().await {
            Ok(stream) => {
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                let certificate = chain.first().and_then(|first| describe(first));
                Ok((
                    stream,
                    certificate.ok_or_else(|| io::Error::other("cannot parse the client's certificate"))?,
                ))
            }
            Err((error, mut stream)) => {
                let drain = async {
                    stream.shutdown().await?;
                    tokio::io::copy(&mut stream.take(LINGER.1), &mut tokio::io::sink()).await
                };
                let _ = tokio::time::timeout(LINGER.0, drain).await;
                Err(error)
            }
        }
    }
}

/// Reads the fields of a DER-encoded certificate that decide its access.
#[must_use]
pub(crate) fn describe(der: &[u8]) -> Option<ClientCertificate> {
    let (_, parsed) = X509Certificate::from_der(der).ok()?;
    let name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    // A certificate without the extension is valid for every purpose.
    let can_serve =
        parsed.extended_key_usage().ok()?.is_none_or(|usage| usage.value.server_auth || usage.value.any);
    let (name, ends) = (name.unwrap_or_default().to_owned(), parsed.validity().not_after.timestamp());
    Some(ClientCertificate { name, fingerprint: Hash::of(der), ends, can_serve })
}

/// Builds the server's configuration. Session resumption is disabled because it would skip certificate validation.
fn server_config(files: &Files) -> Result<Arc<ServerConfig>, TlsError> {
    #[allow(deprecated, reason = "the other provider needs a large C library")]
    let provider = Arc::new(baton_ports::tls::provider());
    let clients =
        WebPkiClientVerifier::builder_with_provider(Arc::new(read_roots(&files.ca)?), provider.clone());
    let clients = clients.build().map_err(|error| TlsError::Content {
        path: files.ca.clone(),
        what: "certificate of an authority",
        reason: error.to_string(),
    })?;
    let (chain, key) = (read_chain(&files.cert)?, read_key(&files.key)?);
    let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(&[&version::TLS13]);
    let built =
        builder.and_then(|builder| builder.with_client_cert_verifier(clients).with_single_cert(chain, key));
    let mut config = built.map_err(|error| mismatch(files, &error))?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Builds a client's configuration. The client trusts only `files.ca`, and verifies the server's host name.
///
/// # Errors
///
/// Returns an error if a file is unreadable or invalid, or if the key does not match the certificate.
#[allow(deprecated, reason = "the other provider needs a large C library")]
pub fn client_config(files: &Files) -> Result<ClientConfig, TlsError> {
    let (roots, chain, key) = (read_roots(&files.ca)?, read_chain(&files.cert)?, read_key(&files.key)?);
    ClientConfig::builder_with_provider(Arc::new(baton_ports::tls::provider()))
        .with_protocol_versions(&[&version::TLS13])
        .and_then(|builder| builder.with_root_certificates(roots).with_client_auth_cert(chain, key))
        .map_err(|error| mismatch(files, &error))
}

fn mismatch(files: &Files, error: &rustls::Error) -> TlsError {
    TlsError::Mismatch { cert: files.cert.clone(), key: files.key.clone(), reason: error.to_string() }
}

/// Explains a client's error if the TLS handshake caused it. The server has then read no request.
#[must_use]
pub fn handshake_failure(error: &(dyn Error + 'static)) -> Option<String> {
    match error.downcast_ref::<rustls::Error>() {
        Some(tls @ rustls::Error::InvalidCertificate(_)) => Some(format!(
            "the node's certificate is not accepted ({tls}); it must be from the authority in ca.pem and name the URL's \
             host, see `baton tls node --address`"
        )),
        Some(tls @ rustls::Error::AlertReceived(_)) => Some(format!(
            "the node refuses the connection ({tls}); the client's certificate must be valid and from the node's \
             authority, and the port must be control.address"
        )),
        Some(tls @ rustls::Error::InvalidMessage(_)) => {
            Some(format!("this port does not serve the control API ({tls})"))
        }
        Some(_) => None,
        // `source` skips the error that an `io::Error` wraps.
        None => match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inner) => handshake_failure(inner),
            None => handshake_failure(error.source()?),
        },
    }
}
