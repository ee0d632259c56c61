//! A listener for HTTP/1.1 and cleartext HTTP/2 (h2c) that limits connections and idle time.
//!
//! A connection above the limit gets a 503 response and is closed. Each connection has a short timeout for
//! its first request and a longer timeout between requests. Slow or idle clients therefore occupy a bounded
//! number of slots for a bounded time. The listeners of a node also share one budget of file descriptors.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use baton_base::body::{Budget, Unsent};
use baton_ports::files::{ClientFiles, HEALTH_CHECKS_PER_PORT, Share, Split};
use futures::FutureExt;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tower::ServiceExt;
use tracing::{debug, error, warn};

use super::admission::{Admission, Admitted, Place};
use super::counted::Counted;
use super::handshake::{Handshake, IsRevoked, Stream, revoked};
use super::overflow::Overflow;
use super::slots::Slots;

/// Resource limits and timeouts of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of open connections. Further connections get a 503 response and are closed.
    pub connections: usize,
    /// Timeout from accepting a connection until its first request header is complete.
    pub first_request: Duration,
    /// Timeout from the end of one request until the next request header is complete. It includes the time
    /// that the client takes to read the response.
    pub idle: Duration,
    /// Timeout from a request's header until its response, including the time to receive the body.
    pub request: Duration,
    /// Maximum size of a request body in bytes. Valid RPC requests need only a few hundred bytes.
    pub body: usize,
    /// Maximum total size of the RPC request bodies in memory. Further calls fail with `unavailable`.
    pub bodies: usize,
    /// Maximum total size of the responses that clients have not read yet. Further large responses are
    /// replaced with 503.
    ///
    /// One connection may use at most a quarter of this budget. Small responses still get through when the
    /// budget is used up, because each connection also has a small allowance of its own.
    pub answers: usize,
    /// Maximum number of concurrent RPC calls. Further calls fail with `unavailable`.
    pub calls: usize,
    /// Maximum number of RPC calls that read the store concurrently. Further calls wait.
    pub reads: usize,
    /// Grace period for in-flight requests at shutdown.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 1024,
            first_request: Duration::from_secs(10),
            idle: Duration::from_secs(120),
            request: Duration::from_secs(10),
            body: 1 << 20,
            bodies: 64 << 20,
            answers: 128 << 20,
            calls: 64,
            reads: 8,
            drain: Duration::from_secs(5),
        }
    }
}

impl Limits {
    /// Lowers the connection limit to fit the process's limit of open files.
    ///
    /// The lower limit may cause clients to be rejected, but it leaves enough file descriptors for the store.
    #[must_use]
    pub fn within(self, open_files: u64) -> Self {
        Self { connections: self.connections.min(Split::of(open_files).per_port), ..self }
    }
}

/// Raises the process's soft limit of open files to the hard limit, and returns the resulting limit.
///
/// The soft limit is usually only 1024. Shells and service managers keep it that low for compatibility with
/// programs that use `select`.
pub fn raise_open_files() -> u64 {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    if let Err(error) = raised {
        debug!(%error, "cannot raise the limit of open files");
        return current.unwrap_or(u64::MAX);
    }
    maximum.unwrap_or(u64::MAX)
}

/// Maximum number of concurrent streams per HTTP/2 connection, as in ev-node.
const MAX_STREAMS: u32 = 100;
/// Interval and timeout of HTTP/2 keep-alive pings.
const PING: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(15));
/// Maximum size of a request header in bytes.
const MAX_HEADER_BYTES: usize = 64 << 10;
/// Length of the accept queue. The kernel caps it at `somaxconn`.
const BACKLOG: u32 = 4096;
/// Size of a connection's unsent data in the kernel at which writes wait. See [`Listener::with_short_send_queues`].
const SEND_QUEUE_BYTES: libc::c_int = 64 << 10;
/// Maximum time for which an unread response holds memory, however long a connection may be idle.
const MAX_UNREAD_TIME: Duration = Duration::from_secs(120);

/// Time allowed for the graceful shutdown of an idle connection.
const IDLE_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Backoff after an accept error, such as running out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

baton_ports::metrics! {
    /// Connection metrics of a listener.
    pub struct Metrics {
        prefix "" {
            open: Gauge => "connections", "Open connections";
            refused: Counter => "connections_refused", "Connections refused because too many were open";
        }
    }
}

/// An error binding a listener.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// Another process is listening on the address.
    #[error("{address} is in use by another process: stop that process or choose another address")]
    Taken {
        /// The requested address.
        address: String,
    },
    /// Binding failed for any other reason.
    #[error("cannot listen on {address}: {source}")]
    Refused {
        /// The requested address.
        address: String,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// State shared by all connections of a listener.
#[derive(Clone)]
struct ConnectionContext {
    router: Router,
    answers: Budget,
    limits: Limits,
    half_close: bool,
    handshake: Option<Handshake>,
    is_revoked: Option<IsRevoked>,
    stopping: watch::Receiver<bool>,
}

/// A bound port that is not serving requests yet.
#[derive(Debug)]
pub struct Listener {
    listener: TcpListener,
    address: SocketAddr,
    limits: Limits,
    metrics: Metrics,
    half_close: bool,
    handshake: Option<Handshake>,
    is_revoked: Option<IsRevoked>,
    /// Number of connections that are kept for peers with few connections.
    reserved: usize,
    budget: Option<(&'static ClientFiles, Share)>,
    /// Number of health checks that are answered at once while the port is full.
    health_checks: usize,
}

impl Listener {
    /// Binds `host:port`. Port zero selects a free port.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or cannot be bound.
    pub async fn bind(address: &str, limits: Limits, metrics: Metrics) -> Result<Self, BindError> {
        let refused = |source: io::Error| match source.kind() {
            io::ErrorKind::AddrInUse => BindError::Taken { address: address.to_owned() },
            _ => BindError::Refused { address: address.to_owned(), source },
        };
        let listener = listen(address).await.map_err(refused)?;
        let bound = listener.local_addr().map_err(refused)?;
        Ok(Self {
            listener,
            address: bound,
            limits,
            metrics,
            half_close: false,
            handshake: None,
            is_revoked: None,
            reserved: 0,
            budget: None,
            health_checks: 0,
        })
    }

    /// Counts each connection against the clients' budget until it closes, also after an upgrade.
    ///
    /// This may lower the connection limit, so call it before [`Self::with_fair_shares`].
    #[must_use]
    pub fn with_budget(mut self, files: &'static ClientFiles) -> Self {
        self.limits.connections = self.limits.connections.min(files.split().per_port);
        self.budget = Some((files, files.for_port()));
        self
    }

    /// Answers HTTP/1 requests for `/health/…` even while other connections are refused.
    #[must_use]
    pub const fn with_health_checks(mut self) -> Self {
        self.health_checks = HEALTH_CHECKS_PER_PORT;
        self
    }

    /// Answers HTTP/1 requests even after the client has closed its sending side.
    ///
    /// By default, the end of the client's stream cancels the current request. With this option, a request
    /// whose client has left runs until it completes or times out.
    #[must_use]
    pub const fn with_half_close(mut self) -> Self {
        self.half_close = true;
        self
    }

    /// Authenticates each connection first. Its requests then carry the client's certificate as an extension.
    #[must_use]
    pub fn with_handshake(mut self, handshake: Handshake) -> Self {
        self.handshake = Some(handshake);
        self
    }

    /// Closes a connection once its certificate is revoked.
    #[must_use]
    pub fn closing_revoked(
        mut self,
        is_revoked: impl Fn(&baton_messages::control::ClientCertificate) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.is_revoked = Some(IsRevoked(Arc::new(is_revoked)));
        self
    }

    /// Keeps a quarter of the connections for peers that have few, so that one peer cannot take them all.
    #[must_use]
    pub const fn with_fair_shares(mut self) -> Self {
        self.reserved = self.limits.connections / 4;
        self
    }

    /// Limits the unsent data that the kernel accepts per connection. Data in flight is not limited.
    ///
    /// By default, the kernel accepts megabytes for a client that never reads, and the server must produce them first.
    #[must_use]
    pub fn with_short_send_queues(self) -> Self {
        let (socket, bytes) = (self.listener.as_raw_fd(), SEND_QUEUE_BYTES);
        let (value, size) = ((&raw const bytes).cast(), size_of_val(&bytes) as libc::socklen_t);
        #[allow(unsafe_code)]
        // SAFETY: the socket is open, and `value` points to `size` readable bytes.
        let result =
            unsafe { libc::setsockopt(socket, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, value, size) };
        // Accepted connections inherit the option.
        if result != 0 {
            debug!(error = %io::Error::last_os_error(), "cannot limit the send queues of a port");
        }
        self
    }

    /// Returns the bound address.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves requests until `shutdown` completes, then waits up to `Limits::drain` for in-flight requests.
    ///
    /// Each request carries the address of its peer as a `ConnectInfo<SocketAddr>`.
    pub async fn serve(self, router: Router, shutdown: impl Future<Output = ()>) {
        let Self { listener, limits, metrics, half_close, handshake, is_revoked, .. } = self;
        let mut admission = Admission {
            address: self.address,
            slots: Slots::new(limits.connections, self.reserved, metrics.open),
            budget: self.budget,
            overflow: Overflow::new(self.health_checks),
            refused: metrics.refused,
        };
        let (stop, stopping) = watch::channel(false);
        let answers = Budget::new(limits.answers);
        let context =
            ConnectionContext { router, answers, limits, half_close, handshake, is_revoked, stopping };
        let mut connections = JoinSet::new();
        tokio::pin!(shutdown);
        loop {
            let admitted = tokio::select! {
                biased;
                () = &mut shutdown => break,
                Some(ended) = connections.join_next() => {
                    report(ended);
                    None
                }
                Some(excess) = admission.overflow.next_due() => admission.screen(excess),
                accepted = listener.accept() => match accepted {
                    Ok((stream, peer)) => admission.admit(stream, peer),
                    Err(error) => {
                        warn!(%error, "cannot accept connections: trying again");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                        None
                    }
                },
            };
            if let Some(admitted) = admitted {
                connections.spawn(handle_connection(admitted, context.clone()));
            }
        }
        // Also serve the connections that are already in the accept queue.
        while let Some(Ok((stream, peer))) = listener.accept().now_or_never() {
            let Some(admitted) = admission.admit(stream, peer) else { break };
            connections.spawn(handle_connection(admitted, context.clone()));
        }
        drop(admission.overflow);
        drop(listener);
        stop.send_replace(true);
        let drained = async {
            while let Some(ended) = connections.join_next().await {
                report(ended);
            }
        };
        if tokio::time::timeout(limits.drain, drained).await.is_err() {
            connections.shutdown().await;
        }
    }
}

/// Binds like `TcpListener::bind`, but with a longer accept queue.
///
/// The default queue holds only 128 connections. When a burst of clients overflows it, most of the clients
/// wait a second for a TCP retransmission.
async fn listen(configured: &str) -> io::Result<TcpListener> {
    let mut refused = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    for address in tokio::net::lookup_host(configured).await? {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        match socket.bind(address).and_then(|()| socket.listen(BACKLOG)) {
            Ok(listener) => {
                baton_ports::listen::warn_of_loopback(configured, address);
                return Ok(listener);
            }
            Err(error) => refused = error,
        }
    }
    Err(refused)
}

fn report(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended
        && error.is_panic()
    {
        error!(%error, "serving a connection panicked");
    }
}

/// Serves one connection until the client closes it, it times out, or the server shuts down.
async fn handle_connection(admitted: Admitted, context: ConnectionContext) {
    let Admitted { stream, peer, place, permit } = admitted;
    let ConnectionContext { router, answers, limits, half_close, handshake, is_revoked, mut stopping } =
        context;
    // Disable Nagle's algorithm, which would delay a response until the previous one is acknowledged.
    if let Err(error) = stream.set_nodelay(true) {
        debug!(%error, "cannot switch off delays on a connection");
    }
    let (stream, certificate): (Box<dyn Stream>, _) = match handshake {
        None => (Box::new(stream), None),
        Some(Handshake(handshake)) => {
            match tokio::time::timeout(limits.first_request, handshake(stream)).await {
                Ok(Some((stream, certificate))) => (stream, Some(certificate)),
                Ok(None) | Err(_) => return,
            }
        }
    };
    let unread_timeout = limits.idle.min(MAX_UNREAD_TIME);
    let idle_timer = Arc::new(IdleTimer::new(limits));
    let unsent = Unsent::new(answers);
    let service = service_fn(|mut request: hyper::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        let busy = idle_timer.begin();
        let answer = router.clone().oneshot(request.map(Body::new));
        let unsent = unsent.clone();
        async move {
            let answer = answer.await;
            drop(busy);
            answer.map(|answer| {
                let full =
                    || (StatusCode::SERVICE_UNAVAILABLE, "too many clients do not read their replies\n");
                unsent.hold(answer).unwrap_or_else(|| full().into_response())
            })
        }
    });
    let mut builder = auto::Builder::new(TokioExecutor::new());
    // Disable hyper's header timeout, which needs one timer per request. `idle_timer` already limits the time
    // to read a header.
    builder.http1().header_read_timeout(None).max_buf_size(MAX_HEADER_BYTES).half_close(half_close);
    builder.http1().keep_alive(matches!(place, Place::Client { .. }));
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(u32::try_from(MAX_HEADER_BYTES).unwrap_or(u32::MAX))
        .keep_alive_interval(PING.0)
        .keep_alive_timeout(PING.1);
    let connection =
        builder.serve_connection_with_upgrades(TokioIo::new(Counted::new(stream, permit)), service);
    let revoked = revoked(is_revoked, certificate.clone());
    tokio::pin!(connection, revoked);
    let mut last = None;
    loop {
        // Wake up regularly to check for unread responses. The idle timeout alone is not enough, because a
        // client that keeps sending requests is never idle, even if it reads no response.
        let due = last.unwrap_or_else(|| idle_timer.due().min(Instant::now() + unread_timeout / 4));
        tokio::select! {
            biased;
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    debug!(%error, "a connection ended with an error");
                }
                return;
            }
            _ = stopping.changed(), if last.is_none() => {
                connection.as_mut().graceful_shutdown();
                last = Some(Instant::now() + limits.drain);
            }
            () = &mut revoked, if last.is_none() => {
                connection.as_mut().graceful_shutdown();
                last = Some(Instant::now() + IDLE_CLOSE_TIMEOUT);
            }
            () = tokio::time::sleep_until(due) => {
                if last.is_some() {
                    return;
                }
                if unsent.oldest().is_some_and(|since| since.elapsed() >= unread_timeout) {
                    debug!("closed a connection whose client does not read replies");
                    return;
                }
                if idle_timer.is_expired() {
                    connection.as_mut().graceful_shutdown();
                    last = Some(Instant::now() + IDLE_CLOSE_TIMEOUT);
                }
            }
        }
    }
}

/// Tracks when a connection has been idle for too long.
struct IdleTimer {
    since: Instant,
    idle: Duration,
    /// Number of in-flight requests.
    busy: AtomicUsize,
    /// The idle deadline, in milliseconds after `since`.
    deadline: AtomicU64,
}

impl IdleTimer {
    fn new(limits: Limits) -> Self {
        let deadline = AtomicU64::new(millis(limits.first_request));
        Self { since: Instant::now(), idle: limits.idle, busy: AtomicUsize::new(0), deadline }
    }

    fn begin(self: &Arc<Self>) -> RequestGuard {
        self.busy.fetch_add(1, Ordering::SeqCst);
        RequestGuard(Arc::clone(self))
    }

    /// Returns the time of the next idle check.
    fn due(&self) -> Instant {
        match self.busy.load(Ordering::SeqCst) {
            0 => self.since + Duration::from_millis(self.deadline.load(Ordering::SeqCst)),
            _ => Instant::now() + self.idle,
        }
    }

    fn is_expired(&self) -> bool {
        self.busy.load(Ordering::SeqCst) == 0 && self.due() <= Instant::now()
    }
}

/// A guard for an in-flight request. Dropping it restarts the idle timeout.
struct RequestGuard(Arc<IdleTimer>);

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let deadline = millis(self.0.since.elapsed() + self.0.idle);
        self.0.deadline.store(deadline, Ordering::SeqCst);
        self.0.busy.fetch_sub(1, Ordering::SeqCst);
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn little_is_queued_for_a_client_that_never_reads() {
        let listener = Listener::bind("127.0.0.1:0", Limits::default(), Metrics::default()).await.unwrap();
        let listener = listener.with_short_send_queues();
        let client = TcpSocket::new_v4().unwrap();
        client.set_recv_buffer_size(32 << 10).unwrap();
        let _client = client.connect(listener.local_addr()).await.unwrap();
        let (stream, _) = listener.listener.accept().await.unwrap();
        stream.writable().await.unwrap();
        let queued: usize = std::iter::from_fn(|| stream.try_write(&[0; 32 << 10]).ok()).sum();
        assert!((1..=256 << 10).contains(&queued), "{queued}");
    }
}
