//! The network interface of the transport, and its TCP implementation. Simulations provide their own
//! implementation.

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, lookup_host};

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

/// Connect timeout per IP address, if a host name resolves to several. It does not apply to the last address,
/// because no other address is left to try.
const PER_ADDRESS_TIMEOUT: Duration = Duration::from_millis(300);

/// Maximum wait for a DNS lookup if cached addresses are available.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(200);

/// The operating system's TCP stack, with a DNS cache.
///
/// If the name server is down, a lookup takes five seconds, which exceeds the connect timeout. Each lookup
/// therefore runs in a background task, which continues even if the dial is cancelled. When a lookup is slow
/// or fails, the dial uses the cached addresses.
#[derive(Clone, Debug, Default)]
pub struct Tcp {
    names: Arc<Mutex<HashMap<String, Name>>>,
}

type Found = Result<Vec<SocketAddr>, String>;

/// The cached addresses of a host name, and its running lookup.
#[derive(Debug, Default)]
struct Name {
    last: Vec<SocketAddr>,
    looking: Option<Shared<BoxFuture<'static, Found>>>,
}

impl Tcp {
    fn names(&self) -> MutexGuard<'_, HashMap<String, Name>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn look_up(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = address.parse() {
            return Ok(vec![address]);
        }
        let (last, looking) = {
            let mut names = self.names();
            let name = names.entry(address.to_owned()).or_default();
            let looking = name.looking.get_or_insert_with(|| self.begin_look_up(address.to_owned()));
            (name.last.clone(), looking.clone())
        };
        let found = if last.is_empty() {
            looking.await
        } else {
            match tokio::time::timeout(LOOKUP_TIMEOUT, looking).await {
                Ok(Ok(found)) => Ok(found),
                Ok(Err(_)) | Err(_) => Ok(last),
            }
        };
        found.map_err(io::Error::other)
    }

    fn begin_look_up(&self, address: String) -> Shared<BoxFuture<'static, Found>> {
        let this = self.clone();
        let looked = tokio::spawn(async move {
            let found =
                lookup_host(&*address).await.map(Iterator::collect).map_err(|error| error.to_string());
            let mut names = this.names();
            let name = names.entry(address).or_default();
            name.looking = None;
            if let Ok(found) = &found {
                Vec::clone_from(&mut name.last, found);
            }
            found
        });
        looked.map(|looked| looked.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared()
    }
}

impl Net for Tcp {
    type Stream = TcpStream;
    type Listener = TcpListener;

    async fn connect(&self, address: &str) -> io::Result<(TcpStream, SocketAddr)> {
        let candidates = self.look_up(address).await?;
        let mut refused = None;
        for (number, candidate) in candidates.iter().copied().enumerate() {
            let connecting = TcpStream::connect(candidate);
            let connected = if number + 1 == candidates.len() {
                connecting.await
            } else {
                tokio::time::timeout(PER_ADDRESS_TIMEOUT, connecting)
                    .await
                    .unwrap_or_else(|late| Err(late.into()))
            };
            match connected {
                Ok(stream) => {
                    // Frames are written whole, so Nagle's algorithm would only add latency.
                    stream.set_nodelay(true)?;
                    return Ok((stream, candidate));
                }
                Err(error) => refused = Some(error),
            }
        }
        Err(refused.unwrap_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the name has no address")))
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
