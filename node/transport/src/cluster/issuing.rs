//! Certificate generation for clusters that have no existing certificate authority (CA).

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use zeroize::Zeroizing;

/// New certificates are backdated by this duration, so that a node with a slow clock accepts them.
const BACKDATE: Duration = Duration::from_secs(24 * 3600);

/// A certificate and its private key, both PEM-encoded.
pub struct Pair {
    pub cert: String,
    /// The private key, zeroed on drop.
    pub key: Zeroizing<String>,
}

baton_ports::debug_with!(Pair {});

/// The validity period of a certificate, in seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first valid second.
    pub from: u64,
    /// The last valid second.
    pub to: u64,
}

impl Validity {
    /// Returns a period that starts one day before `now` and ends `days` days after `now`.
    #[must_use]
    pub fn days(now: u64, days: u32) -> Self {
        let to = now.saturating_add(u64::from(days) * 24 * 3600);
        Self { from: now.saturating_sub(BACKDATE.as_secs()), to }
    }

    fn set(self, params: &mut CertificateParams) {
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        params.not_before = epoch + Duration::from_secs(self.from);
        params.not_after = epoch + Duration::from_secs(self.to);
    }
}

/// Generates a self-signed CA certificate and its key.
///
/// # Errors
///
/// Returns an error if key generation or signing fails.
pub fn make_authority(validity: Validity) -> Result<Pair, rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    // Certificates refer to their issuer by name, so each CA needs a unique name. Derive it from the public
    // key.
    let id = hex::encode(&key.public_key_raw()[1..9]);
    params.distinguished_name.push(DnType::CommonName, format!("baton cluster authority {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    validity.set(&mut params);
    let cert = params.self_signed(&key)?.pem();
    Ok(Pair { cert, key: Zeroizing::new(key.serialize_pem()) })
}

/// Generates a node certificate signed by `authority`, and its key.
///
/// # Errors
///
/// Returns an error if `authority` cannot be parsed, if a name is not valid in a certificate, or if signing
/// fails.
pub fn make_node(
    authority: &Pair,
    name: &str,
    addresses: &[String],
    validity: Validity,
) -> Result<Pair, rcgen::Error> {
    let mut names = vec![name.to_owned()];
    names.extend(addresses.iter().filter(|address| *address != name).cloned());
    let mut params = CertificateParams::new(names)?;
    // Every member acts as both TLS server and TLS client.
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    issue(authority, name, params, validity)
}

/// Generates a certificate for a client of the control API, signed by `authority`, and its key.
///
/// The certificate has no DNS name and is not valid for a server, so its holder cannot pose as a member.
///
/// # Errors
///
/// Returns an error if `authority` cannot be parsed, or if signing fails.
pub fn make_client(authority: &Pair, name: &str, validity: Validity) -> Result<Pair, rcgen::Error> {
    let mut params = CertificateParams::default();
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    issue(authority, name, params, validity)
}

fn issue(
    authority: &Pair,
    name: &str,
    mut params: CertificateParams,
    validity: Validity,
) -> Result<Pair, rcgen::Error> {
    let issuer = Issuer::from_ca_cert_pem(&authority.cert, KeyPair::from_pem(&authority.key)?)?;
    let key = KeyPair::generate()?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    validity.set(&mut params);
    let cert = params.signed_by(&key, &issuer)?.pem();
    Ok(Pair { cert, key: Zeroizing::new(key.serialize_pem()) })
}
