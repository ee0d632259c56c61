//! Reads certificates, keys and tokens, and builds the TLS configuration for a record's store.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use baton_messages::text::{NotText, decode};
use baton_ports::signer::files::{FileError, read_public};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{self, ClientConfig, InconsistentKeys, RootCertStore};
use zeroize::Zeroizing;

/// Maximum size of a kubeconfig, PEM or token file, in bytes.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// Credentials that cannot be used. The messages name files and fields, but never quote their contents.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CredentialsError {
    /// A file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// A file has malformed bytes.
    #[error("{origin} is {source}")]
    NotText { origin: String, source: NotText },
    /// A file or a field does not contain what it should.
    #[error("{origin} contains no valid {what}")]
    Content { origin: String, what: &'static str },
    /// The key belongs to another certificate.
    #[error("the certificate in {cert} and the key in {key} do not match")]
    Mismatch { cert: String, key: String },
    /// The kubeconfig is invalid, or uses an unsupported feature.
    #[error("kubeconfig {}: {problem}", path.display())]
    Kubeconfig { path: PathBuf, problem: super::kubernetes::KubeconfigError },
    /// No kubeconfig is set, and the process has no service account.
    #[error("this process does not run in a Kubernetes pod: set raft.record.kubeconfig")]
    NoPod,
    /// An endpoint of etcd is not a loopback address, and no authority is set.
    #[error("etcd needs TLS outside loopback, or any host could forge the third vote: set raft.record.ca")]
    NoAuthority,
}

/// The contents of a file or of a kubeconfig field. They are hidden in debug output and zeroed on drop.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Material {
    /// The file or field, for error messages.
    pub(super) origin: String,
    pub(super) bytes: Zeroizing<Vec<u8>>,
}

baton_ports::debug_with!(Material { origin });

impl Material {
    /// Reads a file. Its mode is not checked, because Kubernetes mounts tokens and secrets world-readable.
    pub(super) fn read(path: &Path) -> Result<Self, CredentialsError> {
        let origin = path.display().to_string();
        let bytes = Zeroizing::new(read_public(path, MAX_FILE_BYTES)?);
        match decode(&bytes) {
            Ok(text) => Ok(Self { origin, bytes: Zeroizing::new(text.into_owned().into_bytes()) }),
            Err(source) => Err(CredentialsError::NotText { origin, source }),
        }
    }

    /// Returns the error for contents that are not a valid `what`.
    pub(super) fn invalid(&self, what: &'static str) -> CredentialsError {
        CredentialsError::Content { origin: self.origin.clone(), what }
    }

    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
        let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        parsed.ok().filter(|all| !all.is_empty()).ok_or_else(|| self.invalid("PEM certificate"))
    }
}

/// A client certificate and its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) cert: Material,
    pub(super) key: Material,
}

/// The trusted authorities, and the client's optional certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Certificates {
    pub(super) ca: Material,
    pub(super) identity: Option<Identity>,
}

impl Certificates {
    /// Builds a TLS configuration that trusts only `ca` and offers the application protocol `alpn`.
    pub(super) fn client_config(&self, alpn: &[u8]) -> Result<ClientConfig, CredentialsError> {
        let mut roots = RootCertStore::empty();
        if roots.add_parsable_certificates(self.ca.certificates()?).0 == 0 {
            return Err(self.ca.invalid("certificate authority"));
        }
        #[allow(deprecated, reason = "the other provider needs a large C library")]
        let builder = ClientConfig::builder_with_provider(Arc::new(baton_ports::tls::provider()))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .with_root_certificates(roots);
        let mut config = match &self.identity {
            Some(identity) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.certified()?)))
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![alpn.to_vec()];
        Ok(config)
    }
}

impl Identity {
    fn certified(&self) -> Result<CertifiedKey, CredentialsError> {
        let Self { cert, key } = self;
        let parsed = PrivateKeyDer::from_pem_slice(&key.bytes).ok();
        let signer =
            parsed.and_then(|parsed| baton_ports::tls::provider().key_provider.load_private_key(parsed).ok());
        let signer = signer.ok_or_else(|| key.invalid("unencrypted RSA, ECDSA or Ed25519 key"))?;
        let certified = CertifiedKey::new(cert.certificates()?, signer);
        match certified.keys_match() {
            Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
                Err(CredentialsError::Mismatch { cert: cert.origin.clone(), key: key.origin.clone() })
            }
            // rustls cannot parse the version 1 certificates that `openssl x509 -req` issues, but both stores
            // accept them.
            Ok(()) | Err(_) => Ok(certified),
        }
    }
}

/// Runs `load` on a blocking thread, so that a slow disk does not delay Raft's heartbeats.
#[allow(clippy::disallowed_methods, reason = "the real stores are no part of the simulation")]
pub(super) async fn load_in_background<T: Send + 'static>(load: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(load).await {
        Ok(loaded) => loaded,
        // A panic ends the process, so the task was cancelled by a runtime that is shutting down.
        Err(_) => std::future::pending().await,
    }
}
