//! The validity periods of the certificates on which a connection depends.

use std::ops::Range;
use std::path::Path;

use x509_parser::prelude::{FromDer, X509Certificate};

use crate::cluster::certificates::read_chain;
use crate::cluster::tls::TlsError;

/// A validity period, in seconds since the Unix epoch.
pub(crate) type Period = Range<i64>;

/// Returns the periods of DER-encoded certificates, and of their issuers among `authorities`.
///
/// The other authorities of a bundle do not count, nor does the older copy of an issuer that was extended.
pub fn of_chain(chain: &[impl AsRef<[u8]>], authorities: &[impl AsRef<[u8]>]) -> Vec<Period> {
    let (chain, authorities) = (parse(chain), parse(authorities));
    let issuers = chain.iter().filter_map(|issued| {
        let copies = authorities.iter().filter(|authority| authority.subject() == issued.issuer());
        copies.map(period).max_by_key(|period| period.end)
    });
    chain.iter().map(period).chain(issuers).collect()
}

/// Like [`of_chain`], with the authorities in a PEM file.
///
/// # Errors
///
/// Returns an error if the file is unreadable, or has no certificate.
pub fn of_presented(chain: &[impl AsRef<[u8]>], ca: Option<&Path>) -> Result<Vec<Period>, TlsError> {
    Ok(of_chain(chain, &ca.map(read_chain).transpose()?.unwrap_or_default()))
}

/// Like [`of_chain`], for two PEM files.
///
/// # Errors
///
/// Returns an error if a file is unreadable, or has no certificate.
pub fn of_file(cert: &Path, ca: Option<&Path>) -> Result<Vec<Period>, TlsError> {
    of_presented(&read_chain(cert)?, ca)
}

fn parse(all: &[impl AsRef<[u8]>]) -> Vec<X509Certificate<'_>> {
    all.iter().filter_map(|der| Some(X509Certificate::from_der(der.as_ref()).ok()?.1)).collect()
}

fn period(certificate: &X509Certificate<'_>) -> Period {
    certificate.validity().not_before.timestamp()..certificate.validity().not_after.timestamp()
}
