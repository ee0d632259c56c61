//! Failures of an external key, classified by whether a retry can help.

use baton_messages::types::Hash;

use crate::PublicKey;

/// A failure of an external key. The text names the cause and the remedy, and contains no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A setting, or a file that it names, is invalid. Not retried.
    #[error("{0}")]
    Settings(String),
    /// The provider needs the cargo feature `kms`.
    #[error(
        "this build has no support for AWS KMS and Google Cloud KMS: use a release package or `make release`, \
         or build with `--features kms`"
    )]
    NotBuilt,
    /// The service is unreachable, slow or failing, or the reply is not the service's. Retried.
    #[error("{0}")]
    Unavailable(String),
    /// The service limits the request rate. Retried, and background requests pause.
    #[error("{0}")]
    Throttled(String),
    /// The service rejects the credentials or the request, or the key is unsuitable. Not retried.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    /// Returns whether the same request may succeed without manual intervention.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Throttled(_))
    }

    /// Checks that the service still holds the key that the node has recorded.
    pub(crate) fn check_key(found: &PublicKey, expected: &PublicKey) -> Result<(), Self> {
        if found == expected {
            return Ok(());
        }
        Err(Self::Refused(format!(
            "the key has the address {}, but this node expects {}; point the settings at the original key",
            Hash::of(found),
            Hash::of(expected)
        )))
    }

    /// Prefixes the text with the key's description.
    pub(crate) fn about(mut self, key: &str) -> Self {
        match &mut self {
            Self::Settings(text) | Self::Unavailable(text) | Self::Throttled(text) | Self::Refused(text) => {
                *text = format!("{key}: {text}");
            }
            Self::NotBuilt => {}
        }
        self
    }
}
