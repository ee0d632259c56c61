//! Describes broken connections by their cause.
//!
//! rustls reports a closed socket as a TLS error, which would make an operator check the certificates. A peer also
//! closes the socket when a handshake exceeds its timeout, so only the duration shows that the link is at fault.

use std::io::{self, ErrorKind};
use std::time::Duration;

/// The reason reported when the peer closes a connection.
pub(super) const CLOSED: &str = "closed by the peer";

/// The reason reported for a handshake that either side has given up.
pub(super) const SLOW_HANDSHAKE: &str =
    "the handshake takes too long: the link is slow or loses packets, or the peer is overloaded";

/// Duration from which a handshake is slow. It is half of the time that a peer allows by default.
const SLOW_AFTER: Duration = Duration::from_secs(1);

/// Describes an I/O error of a connection that neither side has refused.
pub(super) fn describe(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => CLOSED.to_owned(),
        _ => error.to_string(),
    }
}

/// Describes a handshake that broke with `reason` after the time `took`.
pub(super) fn describe_handshake(reason: String, took: Duration) -> String {
    if took >= SLOW_AFTER { SLOW_HANDSHAKE.to_owned() } else { reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_socket_is_no_tls_error() {
        for (kind, text, shown) in [
            (ErrorKind::UnexpectedEof, "tls handshake eof", CLOSED),
            (ErrorKind::UnexpectedEof, "peer closed connection without sending TLS close_notify", CLOSED),
            (ErrorKind::ConnectionReset, "Connection reset by peer", CLOSED),
            (ErrorKind::ConnectionRefused, "Connection refused", "Connection refused"),
        ] {
            assert_eq!(describe(&io::Error::new(kind, text)), shown);
        }
    }

    #[test]
    fn only_a_long_handshake_is_blamed_on_the_link() {
        let after = |millis| describe_handshake(CLOSED.to_owned(), Duration::from_millis(millis));
        assert_eq!([after(20), after(2_000)], [CLOSED, SLOW_HANDSHAKE]);
    }
}
