//! The network interface of the transport, and its TCP implementation. Simulations provide their own
//! implementation.

use std::future::Future;
use std::io;
use std::net::SocketAddr;

use baton_ports::dial::Dialler;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

/// A network that can connect to and listen on `host:port` addresses.
///
/// Host names are resolved on every dial, so a member can change its IP address and keep its name (hazard
/// S17).
pub trait Net: Send + Sync + 'static {
    /// A connection.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;
    /// A listening socket.
    type Listener: Listen<Stream = Self::Stream>;

    /// Connects to `address`, and returns the stream and the resolved address.
    fn connect(&self, address: &str) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;

    /// Listens on `address`. Port 0 selects a free port.
    fn bind(&self, address: &str) -> impl Future<Output = io::Result<Self::Listener>> + Send;

    /// Returns whether traffic with `address` stays on this machine. Only such connections may use plaintext.
    fn is_private(&self, address: SocketAddr) -> bool {
        address.ip().to_canonical().is_loopback()
    }
}

/// A listening socket.
pub trait Listen: Send + 'static {
    /// A connection.
    type Stream;

    /// Accepts the next connection, and returns the stream and the peer's address.
    fn accept(&mut self) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send;

    /// Returns the bound address.
    ///
    /// # Errors
    ///
    /// Returns an error if the operating system cannot report the address.
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// The operating system's TCP stack. If a lookup is slow or fails, a dial uses the name's last addresses.
#[derive(Clone, Debug, Default)]
pub struct Tcp {
    dialler: Dialler,
}

impl Net for Tcp {
    type Stream = TcpStream;
    type Listener = TcpListener;

    async fn connect(&self, address: &str) -> io::Result<(TcpStream, SocketAddr)> {
        self.dialler.connect(address).await
    }

    async fn bind(&self, address: &str) -> io::Result<TcpListener> {
        TcpListener::bind(address).await
    }
}

impl Listen for TcpListener {
    type Stream = TcpStream;

    async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = TcpListener::accept(self).await?;
        // Ignore a failure here. If the peer has already disconnected, the handshake reports the error.
        let _ = stream.set_nodelay(true);
        Ok((stream, peer))
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}
