//! The step that authenticates a connection before a listener serves it.

use std::sync::Arc;

use baton_messages::control::ClientCertificate;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A connection that carries HTTP.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// An encrypted connection, and the certificate of its client.
pub(crate) type Authenticated = (Box<dyn Stream>, ClientCertificate);

/// Authenticates a new connection. The result is `None` if the client is refused.
#[derive(Clone)]
pub struct Handshake(pub Arc<dyn Fn(TcpStream) -> BoxFuture<'static, Option<Authenticated>> + Send + Sync>);

/// Returns whether a client's certificate is revoked.
#[derive(Clone)]
pub(super) struct IsRevoked(pub(super) Arc<dyn Fn(&ClientCertificate) -> bool + Send + Sync>);

baton_ports::debug_with!(IsRevoked {});

/// Completes once the certificate is revoked. The first check comes late enough for a new client to get the reason.
pub(super) async fn revoked(test: Option<IsRevoked>, certificate: Option<ClientCertificate>) {
    let Some((IsRevoked(is_revoked), certificate)) = test.zip(certificate) else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        if is_revoked(&certificate) {
            return;
        }
    }
}

impl std::fmt::Debug for Handshake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Handshake").finish_non_exhaustive()
    }
}
