//! Chooses between TLS and plaintext from the settings, before any socket is opened.

use std::net::IpAddr;
use std::path::PathBuf;

use baton_base::exit::ExitError;

use crate::cluster::tls::Files;

/// How connections are protected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Security {
    /// Mutual TLS 1.3.
    Tls(Files),
    /// Plaintext, restricted to loopback addresses. Intended for tests and development.
    InsecureLoopback,
}

/// An invalid combination of `raft.tls.*` settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecurityError {
    /// Neither certificates nor `insecure_loopback` are configured.
    #[error(
        "a cluster needs certificates: set raft.tls.ca, raft.tls.cert and raft.tls.key (`baton tls ca` and \
         `baton tls node` create the files); raft.tls.insecure_loopback allows plaintext on loopback addresses"
    )]
    Nothing,
    /// Only some of the three files are configured. Holds the missing setting.
    #[error("{0} is not set: set all of raft.tls.ca, raft.tls.cert and raft.tls.key")]
    Incomplete(&'static str),
    /// Certificates and `insecure_loopback` are both configured.
    #[error("raft.tls.insecure_loopback and certificates exclude each other: remove one of them")]
    Both,
    /// Plaintext is configured with a non-loopback address.
    #[error(
        "{0} is not a loopback address: raft.tls.insecure_loopback is for clusters on one machine; \
         set raft.tls.ca, raft.tls.cert and raft.tls.key"
    )]
    NotLoopback(String),
}

impl From<SecurityError> for ExitError {
    fn from(error: SecurityError) -> Self {
        Self::config(error)
    }
}

/// The `raft.tls.*` settings. Relative paths are relative to the node's home directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// The CA certificate file.
    pub ca: Option<PathBuf>,
    /// The node's certificate file.
    pub cert: Option<PathBuf>,
    /// The node's private key file.
    pub key: Option<PathBuf>,
    /// Whether plaintext is allowed on loopback addresses.
    pub insecure_loopback: bool,
}

impl TlsSettings {
    /// Returns the three certificate files, or `None` if none is configured.
    ///
    /// # Errors
    ///
    /// Returns an error if only some files are configured, or if `insecure_loopback` is set as well.
    pub fn files(&self) -> Result<Option<Files>, SecurityError> {
        let files = match (&self.ca, &self.cert, &self.key) {
            (None, None, None) => return Ok(None),
            (None, ..) => return Err(SecurityError::Incomplete("raft.tls.ca")),
            (_, None, _) => return Err(SecurityError::Incomplete("raft.tls.cert")),
            (.., None) => return Err(SecurityError::Incomplete("raft.tls.key")),
            (Some(ca), Some(cert), Some(key)) => {
                Files { ca: ca.clone(), cert: cert.clone(), key: key.clone() }
            }
        };
        if self.insecure_loopback { Err(SecurityError::Both) } else { Ok(Some(files)) }
    }

    /// Chooses TLS or plaintext. `addresses` must contain this node's bind address, its advertised address,
    /// and the addresses of its peers.
    ///
    /// # Errors
    ///
    /// Returns an error if the settings are missing, incomplete or contradictory, or if plaintext is
    /// configured with a non-loopback address.
    pub fn choose<'a>(
        &self,
        addresses: impl IntoIterator<Item = &'a str>,
    ) -> Result<Security, SecurityError> {
        if let Some(files) = self.files()? {
            return Ok(Security::Tls(files));
        }
        if !self.insecure_loopback {
            return Err(SecurityError::Nothing);
        }
        match addresses.into_iter().find(|address| !is_loopback(address)) {
            Some(address) => Err(SecurityError::NotLoopback(address.to_owned())),
            None => Ok(Security::InsecureLoopback),
        }
    }
}

/// Returns whether the host of `host:port` is `localhost` or a loopback IP address.
fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(files: [bool; 3], insecure_loopback: bool) -> TlsSettings {
        let file = |set: bool, name: &str| set.then(|| PathBuf::from(name));
        TlsSettings {
            ca: file(files[0], "ca"),
            cert: file(files[1], "cert"),
            key: file(files[2], "key"),
            insecure_loopback,
        }
    }

    #[test]
    fn either_all_tls_files_or_insecure_loopback_must_be_set() {
        let all = ["127.0.0.1:1", "10.0.0.1:1"];
        let chosen = |files, insecure| settings(files, insecure).choose(all);
        assert!(matches!(chosen([true; 3], false), Ok(Security::Tls(_))));
        assert_eq!(chosen([false; 3], false), Err(SecurityError::Nothing));
        assert_eq!(chosen([true; 3], true), Err(SecurityError::Both));
        for (missing, name) in [(0, "raft.tls.ca"), (1, "raft.tls.cert"), (2, "raft.tls.key")] {
            let mut files = [true; 3];
            files[missing] = false;
            assert_eq!(chosen(files, false), Err(SecurityError::Incomplete(name)));
        }
    }

    #[test]
    fn plaintext_is_refused_as_soon_as_one_address_is_not_loopback() {
        let settings = settings([false; 3], true);
        let local = ["127.0.0.1:0", "127.3.2.1:7", "localhost:7", "[::1]:7", "[::ffff:127.0.0.1]:7"];
        assert_eq!(settings.choose(local), Ok(Security::InsecureLoopback));
        for other in ["0.0.0.0:7", "10.0.0.1:7", "n1:7", "[::]:7", ":7", "localhost.example:7"] {
            let refused = settings.choose(["127.0.0.1:1", other]);
            assert_eq!(refused, Err(SecurityError::NotLoopback(other.to_owned())));
        }
    }
}
