//! Loads and validates the certificate files, and builds the rustls configurations.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::text::decode_lossy;
use baton_ports::signer::files::{read_private, read_public};
use baton_ports::world::World;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use tokio_rustls::rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::time_provider::TimeProvider;
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig,
    SignatureScheme, version,
};
use zeroize::Zeroizing;

use crate::cluster::tls::{Files, TlsError, server_name};

/// Maximum size of a PEM file, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The ALPN protocol id, which distinguishes a member from an unrelated TLS server.
const ALPN: &[u8] = b"baton-cluster";

/// The fields of a certificate that Baton uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The DNS names among the subject alternative names.
    pub names: Vec<String>,
    /// The expiry time, in seconds since the Unix epoch.
    pub ends: i64,
}

pub fn read_certificate(certificate: &[u8]) -> Result<CertificateInfo, String> {
    use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|error| error.to_string())?;
    let alternatives = parsed.subject_alternative_name().map_err(|error| error.to_string())?;
    let names = alternatives.map_or(&[][..], |extension| &extension.value.general_names);
    let names = names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    });
    Ok(CertificateInfo { names: names.collect(), ends: parsed.validity().not_after.timestamp() })
}

/// Provides the node's clock to rustls for certificate validation.
#[derive(Debug)]
struct TlsClock(World);

impl TlsClock {
    fn time(&self) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_nanos(self.0.now().0))
    }
}

impl TimeProvider for TlsClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.time())
    }
}

/// A verifier that accepts any server certificate signed by the CA, without checking its name.
///
/// A node that joins a cluster may know only the peer's address, and not its name. The name is checked later
/// in the handshake: the certificate must contain the name that the peer announces in its `Hello` frame.
#[derive(Debug)]
struct CaVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for CaVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("only TLS 1.3 is supported".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The TLS configurations built from the certificate files.
pub(super) struct Loaded {
    pub(super) stamps: Stamps,
    pub(super) client: Arc<ClientConfig>,
    pub(super) server: Arc<ServerConfig>,
    /// The expiry time of this node's certificate, in seconds since the Unix epoch.
    pub(super) ends: i64,
}

/// Inode, size and modification time of the three files, used to detect changes.
pub(crate) type Stamps = [Option<(u64, u64, i64, i64)>; 3];

pub(crate) fn stamps(files: &Files) -> Stamps {
    let stamp = |path: &Path| {
        let file = std::fs::metadata(path).ok()?;
        Some((file.ino(), file.len(), file.mtime(), file.mtime_nsec()))
    };
    [stamp(&files.ca), stamp(&files.cert), stamp(&files.key)]
}

/// Loads the files and validates this node's certificate in the same way as other members will.
pub(super) fn load(files: &Files, node: &str, world: &World) -> Result<Loaded, TlsError> {
    let stamps = stamps(files);
    let now = Arc::new(TlsClock(world.clone()));
    #[allow(deprecated, reason = "the other provider needs a large C library")]
    let provider = Arc::new(baton_ports::tls::provider());
    let roots = Arc::new(read_roots(&files.ca)?);
    let chain = read_chain(&files.cert)?;
    let key = read_key(&files.key)?;
    let certificate_info = read_certificate(&chain[0]).map_err(|reason| TlsError::Content {
        path: files.cert.clone(),
        what: "certificate",
        reason,
    })?;
    if !certificate_info.names.iter().any(|name| name.eq_ignore_ascii_case(node)) {
        let names = if certificate_info.names.is_empty() {
            "no DNS name".to_owned()
        } else {
            certificate_info.names.join(", ")
        };
        return Err(TlsError::Name { cert: files.cert.clone(), names, node: node.to_owned() });
    }
    let untrusted =
        |reason: String| TlsError::Untrusted { cert: files.cert.clone(), ca: files.ca.clone(), reason };
    let refused = |error: rustls::Error| match error {
        rustls::Error::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => TlsError::NotYet { cert: files.cert.clone(), ca: files.ca.clone(), reason: error.to_string() },
        _ => untrusted(error.to_string()),
    };
    let signed = CaVerifier { roots: roots.clone(), algorithms: provider.signature_verification_algorithms };
    let members = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
        .build()
        .map_err(|error| untrusted(error.to_string()))?;
    // Verify the certificate in both roles, because this node acts as both TLS server and TLS client.
    let (end_entity, intermediates) = chain.split_first().expect("a chain that was read is not empty");
    let name = server_name(node);
    signed.verify_server_cert(end_entity, intermediates, &name, &[], now.time()).map_err(refused)?;
    members.verify_client_cert(end_entity, intermediates, now.time()).map_err(refused)?;
    let (client, server) = configure(provider, now, signed, members, chain, key).map_err(|error| {
        TlsError::Mismatch { cert: files.cert.clone(), key: files.key.clone(), reason: error.to_string() }
    })?;
    Ok(Loaded { stamps, client: Arc::new(client), server: Arc::new(server), ends: certificate_info.ends })
}

/// Builds the client and server configurations. Session resumption is disabled because it would skip
/// certificate validation.
fn configure(
    provider: Arc<CryptoProvider>,
    now: Arc<TlsClock>,
    signed: CaVerifier,
    members: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<(ClientConfig, ServerConfig), rustls::Error> {
    let mut client = ClientConfig::builder_with_details(provider.clone(), now.clone())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(signed))
        .with_client_auth_cert(chain.clone(), key.clone_key())?;
    client.resumption = Resumption::disabled();
    client.alpn_protocols = vec![ALPN.to_vec()];
    let mut server = ServerConfig::builder_with_details(provider, now)
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(members)
        .with_single_cert(chain, key)?;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    server.alpn_protocols = vec![ALPN.to_vec()];
    Ok((client, server))
}

pub(crate) fn read_roots(path: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in read_chain(path)? {
        roots.add(certificate).map_err(|error| TlsError::Content {
            path: path.to_owned(),
            what: "certificate of an authority",
            reason: error.to_string(),
        })?;
    }
    Ok(roots)
}

/// Trims whitespace around each line, such as the indentation of a PEM block copied from a YAML file.
fn tidy(pem: Zeroizing<Vec<u8>>) -> Zeroizing<Vec<u8>> {
    let pem = Zeroizing::new(decode_lossy(&pem).into_owned().into_bytes());
    let mut tidy = Zeroizing::new(Vec::with_capacity(pem.len() + 1));
    for line in pem.split(|byte| *byte == b'\n') {
        tidy.extend_from_slice(line.trim_ascii());
        tidy.push(b'\n');
    }
    tidy
}

pub(crate) fn read_chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let content = |reason: String| TlsError::Content { path: path.to_owned(), what: "certificate", reason };
    let pem = tidy(Zeroizing::new(read_public(path, MAX_FILE_BYTES)?));
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let chain = chain.map_err(|error| content(error.to_string()))?;
    if chain.is_empty() {
        return Err(content("the file has no CERTIFICATE section".to_owned()));
    }
    Ok(chain)
}

pub(crate) fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let pem = tidy(read_private(path, MAX_FILE_BYTES)?);
    PrivateKeyDer::from_pem_slice(&pem).map_err(|error| TlsError::Content {
        path: path.to_owned(),
        what: "private key",
        reason: error.to_string(),
    })
}
