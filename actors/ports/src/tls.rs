//! The cryptography of all TLS connections.

use tokio_rustls::rustls::crypto::CryptoProvider;

/// Returns the algorithms of ring, which libp2p and the cloud clients use too.
#[must_use]
#[expect(deprecated, reason = "the only successor, aws-lc, would be a second library of cryptography")]
pub fn provider() -> CryptoProvider {
    tokio_rustls::rustls::crypto::ring::default_provider()
}
