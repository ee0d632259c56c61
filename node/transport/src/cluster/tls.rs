//! Mutual TLS 1.3 between members, with certificate reloading.
//!
//! Each node presents a certificate signed by the certificate authority (CA) in `raft.tls.ca`. A node also
//! announces its name in the handshake, and that name must be one of the certificate's DNS names.
//!
//! The CA, certificate and key files are reloaded when they change, so renewal needs no restart (hazard S18).
//! A reload does not affect open connections.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use baton_messages::sync::Mutex;
use baton_messages::types::Hash;
use baton_ports::signer::files::FileError;
use baton_ports::world::World;
use tokio::time::Instant;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, TlsConnector, rustls};
use tracing::{error, info, warn};

use crate::cluster::certificates::{Loaded, Stamps, load, read_certificate, stamps};
use crate::cluster::hello::{Cause, Refusal};
use crate::cluster::metrics::{By, Metrics, ReloadLabels};

/// Interval between retries after the files failed to load. If the files change, they are reloaded without
/// this delay.
const RELOAD_RETRY_INTERVAL: Duration = Duration::from_secs(30);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The paths of the three PEM files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The trusted CA certificates.
    pub ca: PathBuf,
    /// This node's certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// This node's private key. Only the file's owner may have access.
    pub key: PathBuf,
}

/// An error in the certificate files.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// A file has invalid content.
    #[error("{} contains no valid {what}: {reason}", path.display())]
    Content {
        path: PathBuf,
        /// The expected kind of content.
        what: &'static str,
        /// The parse error.
        reason: String,
    },
    /// The key does not match the certificate.
    #[error("certificate {} and key {} do not match: {reason}", cert.display(), key.display())]
    Mismatch {
        /// The certificate file.
        cert: PathBuf,
        key: PathBuf,
        /// The error from rustls.
        reason: String,
    },
    /// The certificate fails verification against the CA, so other members would reject it.
    #[error(
        "the certificate {} is not valid with the authority {}: {reason}; renew it: docs/operate/certificates.md#renew",
        cert.display(), ca.display()
    )]
    Untrusted {
        /// The certificate file.
        cert: PathBuf,
        /// The CA file.
        ca: PathBuf,
        reason: String,
    },
    /// The node or CA certificate is not valid yet according to this machine's clock.
    #[error(
        "the certificate {} is not valid yet with the authority {}: {reason}; check this machine's clock, or wait",
        cert.display(), ca.display()
    )]
    NotYet {
        /// The certificate file.
        cert: PathBuf,
        /// The CA file.
        ca: PathBuf,
        /// The error from rustls, with the start of validity and the current time.
        reason: String,
    },
    /// The certificate does not contain this node's name.
    #[error("the certificate {} is for {names}, this node is {node:?}: `baton tls node {node}` creates one for it", cert.display())]
    Name {
        /// The certificate file.
        cert: PathBuf,
        names: String,
        /// The node's name.
        node: String,
    },
}

impl From<TlsError> for ExitError {
    fn from(error: TlsError) -> Self {
        Self::new(error.exit_code(), error)
    }
}

impl TlsError {
    /// Returns the process exit code for this error.
    pub(super) const fn exit_code(&self) -> ExitCode {
        match self {
            // The machine may have just booted, and its clock may not be synchronised yet. A later start can
            // then succeed.
            Self::NotYet { .. } => ExitCode::RetryLater,
            Self::File(_)
            | Self::Content { .. }
            | Self::Mismatch { .. }
            | Self::Untrusted { .. }
            | Self::Name { .. } => ExitCode::Config,
        }
    }
}

/// Validates the files in the same way as at startup, without using them.
///
/// # Errors
///
/// Returns an error if a file is unreadable or invalid, or if other members would reject the certificate.
pub fn check(files: &Files, node: &str, world: &World) -> Result<(), TlsError> {
    load(files, node, world).map(drop)
}

/// The active TLS configuration, reloaded when its files change.
pub(super) struct Tls {
    files: Files,
    node: String,
    world: World,
    metrics: Metrics,
    state: Mutex<State>,
}

struct State {
    loaded: Loaded,
    /// The last failed load: the files' stamps (inode, size and modification time), and the time of the
    /// attempt.
    refused: Option<(Stamps, Instant)>,
    warned: Option<Instant>,
}

baton_ports::debug_with!(Tls { files });

impl Tls {
    /// Loads and validates the files. A certificate that other members would reject fails here, at startup.
    pub(super) fn open(files: Files, node: &str, world: World, metrics: Metrics) -> Result<Self, TlsError> {
        let loaded = load(&files, node, &world)?;
        let state = State { loaded, refused: None, warned: None };
        let tls = Self { files, node: node.to_owned(), world, metrics, state: Mutex::new(state) };
        tls.watch_expiry(&mut tls.lock());
        Ok(tls)
    }

    fn lock(&self) -> baton_messages::sync::MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Reloads the files if they have changed, and updates the expiry metric.
    ///
    /// Blocks on disk I/O. Meanwhile, new connections use the previous certificates.
    pub(super) fn reload_if_changed(&self) {
        let current = stamps(&self.files);
        let is_due = {
            let state = self.lock();
            // Retry rejected files periodically even if they are unchanged, because a certificate may become
            // valid later.
            let tried =
                |(stamps, at): &(Stamps, Instant)| *stamps == current && at.elapsed() < RELOAD_RETRY_INTERVAL;
            current != state.loaded.stamps && !state.refused.as_ref().is_some_and(tried)
        };
        if is_due {
            let loaded = load(&self.files, &self.node, &self.world);
            let mut state = self.lock();
            let outcome = match loaded {
                Ok(loaded) => {
                    info!(ends = loaded.ends, "reloaded the cluster certificates");
                    state.loaded = loaded;
                    state.refused = None;
                    "loaded"
                }
                // These files were reported at the first attempt.
                Err(_) if state.refused.is_some_and(|(stamps, _)| stamps == current) => {
                    state.refused = Some((current, Instant::now()));
                    return self.watch_expiry(&mut state);
                }
                // The operator may be halfway through replacing the files. Keep the old certificates until
                // the next change triggers another reload.
                Err(error) => {
                    warn!(%error, "cannot use the changed cluster certificates: keeping the old ones");
                    state.refused = Some((current, Instant::now()));
                    "refused"
                }
            };
            self.metrics.reloads.get_or_create(&ReloadLabels { outcome }).inc();
        }
        self.watch_expiry(&mut self.lock());
    }

    fn watch_expiry(&self, state: &mut State) {
        let now = i64::try_from(self.world.now().0 / 1_000_000_000).unwrap_or(i64::MAX);
        let left = state.loaded.ends.saturating_sub(now);
        self.metrics.certificate_expiry.set(left);
        let due = state.warned.is_none_or(|warned| warned.elapsed() >= DAY);
        if left < 0 && due {
            state.warned = Some(Instant::now());
            let path = self.files.cert.display();
            error!(%path, "the cluster certificate has expired and members refuse this node: replace the file, no restart is needed");
        }
    }

    /// Returns the connector for an outbound connection.
    pub(super) fn connector(&self) -> TlsConnector {
        self.lock().loaded.client.clone().into()
    }

    /// Returns the [`labels`] of this node's certificate.
    pub(super) fn own_labels(&self) -> Vec<String> {
        let own = self.lock().loaded.client.client_auth_cert_resolver.resolve(&[], &[]);
        own.and_then(|own| own.cert.first().map(labels)).unwrap_or_default()
    }

    /// Returns the acceptor for an inbound connection.
    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.lock().loaded.server.clone().into()
    }
}

/// Returns the texts by which a certificate can be revoked: its DNS names and its fingerprint.
pub(super) fn labels(certificate: &CertificateDer<'_>) -> Vec<String> {
    let names = read_certificate(certificate).map(|it| it.names).unwrap_or_default();
    names.into_iter().chain([Hash::of(certificate).to_string()]).collect()
}

/// Returns the TLS server name for dialling `member`, or a placeholder if `member` is not a valid host name.
///
/// A placeholder is safe, because the server name plays no part in verification. The peer's certificate is
/// checked against the name that the peer announces in the handshake.
pub(super) fn server_name(member: &str) -> ServerName<'static> {
    ServerName::try_from(member.to_owned())
        .or_else(|_| ServerName::try_from("member.invalid"))
        .expect("it is a name of a host")
}

/// Converts a TLS error to a refusal and the side that refused. Returns `None` for other I/O errors.
pub(super) fn as_refusal(error: &io::Error) -> Option<(By, Refusal)> {
    use rustls::{AlertDescription as Alert, Error as Tls};
    let tls = error.get_ref()?.downcast_ref::<Tls>()?;
    Some(match tls {
        Tls::InvalidCertificate(_) | Tls::NoCertificatesPresented => {
            let reason = format!("the peer's certificate is not valid: {tls}");
            (By::Us, Refusal::new(Cause::Certificate, reason))
        }
        Tls::AlertReceived(
            Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnknownCA
            | Alert::AccessDenied
            | Alert::DecryptError
            | Alert::CertificateRequired,
        ) => {
            let reason = format!("the peer refuses this node's certificate: {tls}");
            (By::Them, Refusal::new(Cause::Certificate, reason))
        }
        Tls::AlertReceived(_) => (By::Them, Refusal::new(Cause::Malformed, tls.to_string())),
        _ => (By::Us, Refusal::new(Cause::Malformed, format!("not the cluster protocol: {tls}"))),
    })
}
