//! The location of an external key. Settings contain the paths of secrets, never a secret.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use baton_ports::address::Address;

/// An external key and the limits of requests to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub provider: Provider,
    pub limits: Limits,
}

/// Timeout and retries of one request. The defaults are ev-node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Timeout of each attempt. Must not be zero.
    pub timeout: Duration,
    /// Number of further attempts after a transient failure.
    pub max_retries: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self { timeout: Duration::from_secs(10), max_retries: 3 }
    }
}

/// The service that stores the key. `Display` describes the key for messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Provider {
    Vault(Vault),
    Pkcs11(Pkcs11),
    Aws(Aws),
    Gcp(Gcp),
    Grpc(Grpc),
}

impl Provider {
    /// Returns the size limit of a signed message, if the provider has one.
    #[must_use]
    pub fn max_message_bytes(&self) -> Option<usize> {
        match self {
            Self::Aws(_) => Some(4096),
            Self::Gcp(_) => Some(64 * 1024),
            // By default, Vault limits a JSON string to 1 MiB, and the message is sent in base64.
            Self::Vault(_) => Some(768 * 1024),
            Self::Pkcs11(_) | Self::Grpc(_) => None,
        }
    }
}

impl fmt::Display for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vault(vault) => {
                write!(f, "Vault key {}/{}", vault.mount.trim_matches('/'), vault.key)?;
                vault.key_version.map_or(Ok(()), |version| write!(f, " (version {version})"))
            }
            Self::Pkcs11(hsm) => {
                let key = hsm.key_label.as_deref().or(hsm.key_id.as_deref()).unwrap_or_default();
                write!(f, "PKCS#11 key {}/{key}", hsm.token_label)
            }
            Self::Aws(aws) => write!(f, "AWS KMS key {}", aws.key_id),
            Self::Gcp(gcp) => write!(f, "Google Cloud KMS key {}", gcp.key_name),
            Self::Grpc(grpc) => write!(f, "signer service {}", Address::new(&grpc.address)),
        }
    }
}

/// A key of type `ed25519` in the transit engine of Vault or OpenBao.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vault {
    /// The server's URL. Defaults to `VAULT_ADDR`.
    pub address: Option<String>,
    /// The engine's mount path, usually `transit`.
    pub mount: String,
    /// The key's name.
    pub key: String,
    /// Defaults to the version that has the known public key, and for a new key to the latest version.
    pub key_version: Option<u32>,
    /// A file with the token, read for every request. Defaults to the value of `VAULT_TOKEN`.
    pub token_file: Option<PathBuf>,
    /// Defaults to `VAULT_NAMESPACE`.
    pub namespace: Option<String>,
    /// PEM certificates that replace the system's roots. Defaults to `VAULT_CACERT`.
    pub ca_file: Option<PathBuf>,
}

/// An Ed25519 key pair on a PKCS#11 token, selected by label, by id or by both.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pkcs11 {
    /// The vendor's shared library.
    pub module: PathBuf,
    pub token_label: String,
    /// `CKA_LABEL` of the private key.
    pub key_label: Option<String>,
    /// `CKA_ID` in hex.
    pub key_id: Option<String>,
    /// A file with the user PIN.
    pub pin_file: PathBuf,
}

/// An AWS KMS key with the key spec `ECC_NIST_EDWARDS25519`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aws {
    /// A key id, `alias/NAME`, or the ARN of either.
    pub key_id: String,
    /// Defaults to the region of the ARN, of the environment, or of the profile.
    pub region: Option<String>,
    /// A profile of the shared configuration files. Defaults to `AWS_PROFILE`.
    pub profile: Option<String>,
    /// Defaults to `AWS_ENDPOINT_URL_KMS`, `AWS_ENDPOINT_URL`, or the region's endpoint.
    pub endpoint: Option<String>,
}

/// A Google Cloud KMS key version with the algorithm `EC_SIGN_ED25519`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gcp {
    /// `projects/P/locations/L/keyRings/R/cryptoKeys/K/cryptoKeyVersions/N`.
    pub key_name: String,
    /// Defaults to the application default credentials.
    pub credentials_file: Option<PathBuf>,
    /// Defaults to the global endpoint.
    pub endpoint: Option<String>,
}

/// A key behind ev-node's `SignerService`, reached over mutual TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grpc {
    /// `HOST:PORT`, with or without `https://`.
    pub address: String,
    /// The authority that issued the server's certificate.
    pub ca_file: PathBuf,
    /// The client's certificate.
    pub cert_file: PathBuf,
    /// The private key of `cert_file`.
    pub key_file: PathBuf,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signer_service_is_named_without_credentials() {
        let grpc = Grpc { address: "me:hunter2@signer:1/key".to_owned(), ..Grpc::default() };
        assert_eq!(Provider::Grpc(grpc).to_string(), "signer service …@signer:1/…");
    }
}
