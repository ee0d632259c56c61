//! Turns failures of the transport into errors of the store.

use std::error::Error;
use std::io;

use baton_ports::vote_store::VoteStoreError;
use tokio_rustls::rustls::{self, AlertDescription as Alert};

use super::{CALL_TIMEOUT, CredentialsError};

/// Maximum number of characters quoted from a store's message.
const MAX_QUOTE_CHARS: usize = 300;

impl From<CredentialsError> for VoteStoreError {
    fn from(error: CredentialsError) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// Shortens a store's message and removes its control characters, so that it fits into one line of a log.
pub(super) fn quote(message: &str) -> String {
    message
        .chars()
        .take(MAX_QUOTE_CHARS)
        .map(|letter| if letter.is_control() { ' ' } else { letter })
        .collect()
}

/// Returns the error for a call to `server` that has timed out.
pub(super) fn timed_out(server: &str) -> VoteStoreError {
    VoteStoreError::Unavailable(format!("{server} did not reply within {CALL_TIMEOUT:?}"))
}

/// Returns the error for a failed connection to `server`, by the innermost cause.
pub(super) fn of_connection(server: &str, error: &(dyn Error + 'static)) -> VoteStoreError {
    let mut cause = error;
    // The `source` of an I/O error skips the error that it wraps.
    while let Some(inner) = wrapped(cause).or_else(|| cause.source()) {
        cause = inner;
    }
    let reason = quote(&cause.to_string());
    match cause.downcast_ref() {
        Some(rustls::Error::InvalidCertificate(_)) => {
            VoteStoreError::Invalid(format!("the certificate of {server} is not trusted: {reason}"))
        }
        Some(rustls::Error::AlertReceived(
            Alert::BadCertificate | Alert::CertificateExpired | Alert::CertificateRequired | Alert::UnknownCA,
        )) => VoteStoreError::Denied(format!("{server} refuses this node's client certificate: {reason}")),
        _ => VoteStoreError::Unavailable(format!("{server}: {reason}")),
    }
}

fn wrapped<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    Some(error.downcast_ref::<io::Error>()?.get_ref()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_tls_error_decides_the_kind_of_failure() {
        let of = |tls: rustls::Error| of_connection("s", &io::Error::other(io::Error::other(tls)));
        assert!(matches!(of(rustls::CertificateError::Expired.into()), VoteStoreError::Invalid(_)));
        assert!(matches!(of(rustls::Error::AlertReceived(Alert::UnknownCA)), VoteStoreError::Denied(_)));
        assert!(matches!(of(rustls::Error::DecryptError), VoteStoreError::Unavailable(_)));
    }

    #[test]
    fn a_quoted_message_is_one_short_line() {
        assert_eq!(quote("one\ntwo\u{1b}"), "one two ");
        assert_eq!(quote(&"é".repeat(10_000)).chars().count(), MAX_QUOTE_CHARS);
    }
}
