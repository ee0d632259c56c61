//! Outgoing TCP connections: `name -> system resolver -> one attempt per address -> first connection` (ADR 87).

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use futures::future::{BoxFuture, Shared};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use reqwest::dns::{Addrs, Resolve, Resolving};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

/// Head start of a connection attempt over the attempt at the next address.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Maximum wait for a lookup if the name has resolved before.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(200);

/// Connects to `host:port` addresses, with a new lookup for each connection. Clones share their state.
///
/// If a name server is down, a lookup takes five seconds, which exceeds most connect timeouts. Each lookup therefore
/// runs in a background task, which continues even if the dial is cancelled. When a lookup is slow or fails, the dial
/// uses the name's last addresses. These are never evicted, so names must not come from strangers.
#[derive(Clone, Debug, Default)]
pub struct Dialler {
    names: Arc<Mutex<HashMap<String, Name>>>,
    /// Number of calls to `rotate`.
    rotations: Arc<AtomicUsize>,
}

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, String>>>;

/// The last addresses of a name, and its running lookup.
#[derive(Debug, Default)]
struct Name {
    last: Vec<SocketAddr>,
    lookup: Option<Lookup>,
}

impl Dialler {
    /// Connects to `host:port`, and returns the stream and the address that accepted it. The caller sets the timeout.
    ///
    /// # Errors
    ///
    /// Returns an error if the name has never resolved, or if every address fails.
    pub async fn connect(&self, address: &str) -> io::Result<(TcpStream, SocketAddr)> {
        race(self.addresses(address).await?, connect_one).await
    }

    /// Like [`Dialler::connect`], for a name or an IP address, with or without brackets.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Dialler::connect`].
    pub async fn connect_to(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let address = match host.parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, port).to_string(),
            Err(_) => format!("{host}:{port}"),
        };
        let (stream, _) = self.connect(&address).await?;
        Ok(stream)
    }

    /// Makes later connections begin one address further, to pass a server that accepts connections but is of no use.
    pub fn rotate(&self) {
        self.rotations.fetch_add(1, Ordering::Relaxed);
    }

    /// Resolves `host:port`, and returns the addresses in the order in which to try them.
    ///
    /// # Errors
    ///
    /// Returns an error if the name has never resolved.
    pub async fn addresses(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = address.parse() {
            return Ok(vec![address]);
        }
        let (last, lookup) = {
            let mut names = self.names();
            let name = names.entry(address.to_owned()).or_default();
            let lookup = name.lookup.get_or_insert_with(|| self.begin_lookup(address.to_owned()));
            (name.last.clone(), lookup.clone())
        };
        let mut found = if last.is_empty() {
            lookup.await.map_err(io::Error::other)?
        } else {
            match timeout(LOOKUP_TIMEOUT, lookup).await {
                Ok(Ok(found)) => found,
                Ok(Err(_)) | Err(_) => last,
            }
        };
        let first = self.rotations.load(Ordering::Relaxed).checked_rem(found.len()).unwrap_or(0);
        found.rotate_left(first);
        Ok(found)
    }

    fn begin_lookup(&self, address: String) -> Lookup {
        let this = self.clone();
        let task = tokio::spawn(async move {
            let found = look_up(&address).await.map_err(|error| error.to_string());
            let mut names = this.names();
            let name = names.entry(address).or_default();
            name.lookup = None;
            if let Ok(found) = &found {
                name.last.clone_from(found);
            }
            found
        });
        task.map(|ended| ended.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared()
    }

    fn names(&self) -> MutexGuard<'_, HashMap<String, Name>> {
        self.names.lock()
    }
}

impl Resolve for Dialler {
    fn resolve(&self, name: reqwest::dns::Name) -> Resolving {
        let this = self.clone();
        // reqwest replaces port 0 by the URL's port.
        let address = format!("{}:0", name.as_str());
        Box::pin(async move {
            let found = this.addresses(&address).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

/// Resolves `host:port` through the system's resolver. IPv4 and IPv6 addresses alternate in the result.
///
/// # Errors
///
/// Returns the resolver's error.
pub async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(alternate_families(lookup_host(address).await?.collect()))
}

/// Returns the first attempt that succeeds, and cancels the others.
///
/// An attempt begins when an earlier one fails, or after `ATTEMPT_DELAY`. Earlier attempts continue, so a distant
/// server is not given up for a dead one.
///
/// # Errors
///
/// Returns the last error if every attempt fails.
pub async fn race<A, T, F>(candidates: Vec<A>, mut attempt: impl FnMut(A) -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let mut untried = candidates.into_iter();
    let mut running = FuturesUnordered::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    loop {
        if let Some(candidate) = untried.next() {
            running.push(attempt(candidate));
        }
        let ended = if untried.as_slice().is_empty() {
            running.next().await
        } else {
            let Ok(ended) = timeout(ATTEMPT_DELAY, running.next()).await else { continue };
            ended
        };
        match ended {
            Some(Ok(connection)) => return Ok(connection),
            Some(Err(error)) => failure = error,
            None => return Err(failure),
        }
    }
}

async fn connect_one(address: SocketAddr) -> io::Result<(TcpStream, SocketAddr)> {
    let stream = TcpStream::connect(address).await?;
    // Messages are written whole, so Nagle's algorithm would only add latency.
    stream.set_nodelay(true)?;
    Ok((stream, address))
}

/// Orders addresses so that a family without a route delays a connection only once.
fn alternate_families(found: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let prefers_ipv6 = found.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, others): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|address| address.is_ipv6() == prefers_ipv6);
    let mut others = others.into_iter();
    let mut ordered = Vec::new();
    for address in preferred {
        ordered.push(address);
        ordered.extend(others.next());
    }
    ordered.extend(others);
    ordered
}

#[cfg(test)]
pub(crate) mod tests;
