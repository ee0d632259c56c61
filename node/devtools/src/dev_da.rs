//! A DA server for development. It serves Celestia's JSON-RPC API and stores its blocks in one file.
//!
//! Like ev-node's `local-da`, it accepts HTTP POST and WebSocket requests on any path, without
//! authentication. Unlike `local-da`, it keeps blocks across restarts, stores each submission atomically,
//! verifies commitments, charges Celestia's fees, and can inject delays and failures. In its strict mode, it behaves like
//! celestia-node instead.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use baton_base::body::{Budget, Unread};
use baton_base::exit::{ExitCode, ExitError};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};
use tracing::{debug, info, warn};

use self::bank::Bank;
use self::faults::Faults;
use self::rpc::{Request, RpcError, response};
use self::store::Store;
pub use self::strict::StrictConfig;
use self::strict::{Permission, Strict};

mod bank;
mod faults;
mod frame;
mod methods;
mod rpc;
mod socket;
mod store;
mod strict;

/// The default balance of each account: one million TIA.
pub const DEFAULT_BALANCE_UTIA: u64 = 1_000_000_000_000;
/// Maximum request size in bytes, the same as in go-jsonrpc.
const MAX_REQUEST: usize = 100 << 20;
/// Timeout for receiving a request.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of HTTP connections, excluding WebSockets. Further connections wait in the listen backlog.
const MAX_CONNECTIONS: usize = 256;
/// Maximum number of WebSocket connections.
const MAX_WEBSOCKETS: usize = 256;
/// Maximum total size of the HTTP request bodies in memory, in bytes.
const MAX_BUFFERED_BODY_BYTES: usize = 4 * MAX_REQUEST;
/// Maximum number of requests processed concurrently.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// Grace period for running requests at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The configuration of the dev DA server.
#[derive(Clone, Debug)]
pub struct DevDaConfig {
    /// The listen address. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The directory of the block file, created if missing. With `None`, blocks are lost when the server
    /// stops.
    pub home: Option<PathBuf>,
    /// The interval between empty blocks. In addition, each submission creates its own block at once.
    pub block_time: Duration,
    /// Maximum blob size, in bytes.
    pub max_blob_size: usize,
    /// The mean delay added to each request. Each delay is between 0.5 and 1.5 times this value.
    pub latency: Duration,
    /// The fraction of requests that fail, from 0 to 1. As on a real DA layer, some submissions report an
    /// error although their blobs were stored.
    pub error_rate: f64,
    /// The random seed. The same seed and request order produce the same delays and failures.
    pub seed: u64,
    /// The balance of each account when the server starts.
    pub balance_utia: u64,
    /// The settings of the strict mode.
    pub mode: StrictConfig,
}

impl Default for DevDaConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 7980)),
            home: None,
            block_time: Duration::from_secs(1),
            max_blob_size: 7 << 20,
            latency: Duration::ZERO,
            error_rate: 0.0,
            seed: 0,
            balance_utia: DEFAULT_BALANCE_UTIA,
            mode: StrictConfig::default(),
        }
    }
}

/// An error that prevents the dev DA server from starting.
#[derive(Debug, thiserror::Error)]
pub enum DevDaError {
    /// A setting is out of range.
    #[error("{key} is {value}, allowed is {rule}")]
    Config {
        /// The name of the setting.
        key: &'static str,
        /// The configured value.
        value: String,
        /// The allowed range.
        rule: &'static str,
    },
    /// Binding the listen address failed.
    #[error("cannot listen on {address}: {source}; choose another port, or stop the process that uses it")]
    Listen {
        address: SocketAddr,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The block file cannot be read or written.
    #[error("cannot use the block file {path}: {source}")]
    Store {
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The file does not start with the magic number of a block file.
    #[error("{path} is not a block file of the dev DA layer; choose another home directory")]
    NotOurs { path: PathBuf },
    /// Another process has locked the block file.
    #[error("{path} is in use by another process; stop that process or choose another home directory")]
    InUse { path: PathBuf },
    /// A block other than the last one is corrupt.
    #[error(
        "{path} is damaged at byte {offset}, and more blocks follow; restore the file from a copy, or move it away \
         to start with an empty DA layer"
    )]
    Damaged {
        path: PathBuf,
        /// The byte offset of the corrupt block.
        offset: u64,
    },
}

impl From<DevDaError> for ExitError {
    fn from(error: DevDaError) -> Self {
        let code = match &error {
            DevDaError::Config { .. } => ExitCode::Usage,
            DevDaError::Listen { .. } | DevDaError::Store { .. } | DevDaError::InUse { .. } => {
                ExitCode::RetryLater
            }
            DevDaError::NotOurs { .. } => ExitCode::Config,
            DevDaError::Damaged { .. } => ExitCode::Integrity,
        };
        Self::new(code, error)
    }
}

/// A dev DA server that has bound its port and opened its block file, but is not serving yet.
pub struct DevDa {
    listener: TcpListener,
    address: SocketAddr,
    block_time: Duration,
    shared: Arc<ServerState>,
    stop: watch::Sender<bool>,
}

/// State shared by all requests.
struct ServerState {
    store: Store,
    strict: Option<Arc<Strict>>,
    bank: Bank,
    faults: Faults,
    max_blob_size: usize,
    bodies: Budget,
    requests: Semaphore,
    sockets: Arc<Semaphore>,
    stop: watch::Receiver<bool>,
}

impl ServerState {
    /// Waits for the shutdown signal.
    async fn stopped(&self) {
        // An error means that the server was dropped, which also counts as shutdown.
        let _ = self.stop.clone().wait_for(|stop| *stop).await;
    }

    /// Runs the work of a request. A request that waits for its body or for a block takes no permit.
    async fn work<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let _permit = self.requests.acquire().await.expect("the semaphore is never closed");
        self.off_thread(work).await
    }

    /// Runs file I/O on the blocking pool.
    #[allow(clippy::disallowed_methods, reason = "a server of its own, never part of a simulation")]
    async fn off_thread<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        match tokio::task::spawn_blocking(work).await {
            Ok(done) => done,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }
}

/// Opens the block file and binds the port. Call `serve` to start producing blocks and handling requests.
///
/// # Errors
///
/// Returns an error if a setting is out of range, if the block file is unusable, or if binding fails.
pub async fn bind(config: DevDaConfig) -> Result<DevDa, DevDaError> {
    check(&config)?;
    let store = Store::open(config.home.as_deref())?;
    let listen = |source| DevDaError::Listen { address: config.listen, source };
    let listener = TcpListener::bind(baton_ports::listen::supported(config.listen)).await.map_err(listen)?;
    let address = listener.local_addr().map_err(listen)?;
    let (stop, stopped) = watch::channel(false);
    let shared = Arc::new(ServerState {
        store,
        strict: config.mode.strict.then(|| Arc::new(Strict::new(config.mode.clone(), config.balance_utia))),
        bank: Bank::new(config.balance_utia),
        faults: Faults::new(config.latency, config.error_rate, config.seed),
        max_blob_size: config.max_blob_size,
        bodies: Budget::new(MAX_BUFFERED_BODY_BYTES),
        requests: Semaphore::new(MAX_CONCURRENT_REQUESTS),
        sockets: Arc::new(Semaphore::new(MAX_WEBSOCKETS)),
        stop: stopped,
    });
    // celestia-node always has a head.
    if shared.strict.is_some() {
        make_block(&shared).await;
    }
    Ok(DevDa { listener, address, block_time: config.block_time, shared, stop })
}

fn check(config: &DevDaConfig) -> Result<(), DevDaError> {
    let refuse = |key, value, rule| Err(DevDaError::Config { key, value, rule });
    if !(0.0..=1.0).contains(&config.error_rate) {
        return refuse("error-rate", config.error_rate.to_string(), "from 0 to 1");
    }
    if config.block_time.is_zero() {
        return refuse("block-time", format!("{:?}", config.block_time), "longer than zero");
    }
    if config.latency > Duration::from_secs(3600) {
        return refuse("latency", format!("{:?}", config.latency), "at most one hour");
    }
    if !(1..=64 << 20).contains(&config.max_blob_size) {
        return refuse("max-blob-size", config.max_blob_size.to_string(), "from 1 byte to 64 MiB");
    }
    Ok(())
}

impl DevDa {
    /// Returns the bound address.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Returns the height of the latest block, or zero if there is none.
    #[must_use]
    pub fn height(&self) -> u64 {
        self.shared.store.height()
    }

    /// Produces blocks and handles requests until `shutdown` completes.
    ///
    /// On return, every acknowledged submission is in the block file. Open connections get two seconds to
    /// finish.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) {
        info!(address = %self.address, height = self.height(), "the dev DA layer is running");
        let app = Router::new().fallback(entry).with_state(self.shared.clone());
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut connections = JoinSet::new();
        let mut ticks = interval_at(Instant::now() + self.block_time, self.block_time);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut shutdown = pin!(shutdown);
        loop {
            let accept = async {
                let permit = permits.clone().acquire_owned().await.expect("the semaphore is never closed");
                (self.listener.accept().await, permit)
            };
            tokio::select! {
                biased;
                () = &mut shutdown => break,
                _ = ticks.tick() => make_block(&self.shared).await,
                Some(_) = connections.join_next() => {}
                (accepted, permit) = accept => match accepted {
                    Ok((stream, _)) => {
                        let connection = serve_connection(stream, app.clone(), self.shared.clone());
                        connections.spawn(async move {
                            connection.await;
                            drop(permit);
                        });
                    }
                    Err(error) => {
                        warn!(%error, "cannot accept a connection");
                        sleep(Duration::from_millis(100)).await;
                    }
                },
            }
        }
        self.stop.send_replace(true);
        let all_ended = async { while connections.join_next().await.is_some() {} };
        if timeout(STOP_TIMEOUT, all_ended).await.is_err() {
            debug!("closed connections that did not end in time");
        }
        info!(height = self.height(), "the dev DA layer has stopped");
    }
}

async fn make_block(shared: &Arc<ServerState>) {
    let worker = shared.clone();
    let made = shared.off_thread(move || match &worker.strict {
        Some(strict) => strict.make_block(&worker.store),
        None => worker.store.append(now(), &[]).map(drop),
    });
    if let Err(error) = made.await {
        warn!(%error, "cannot make a block");
    }
}

async fn serve_connection(stream: TcpStream, app: Router, shared: Arc<ServerState>) {
    // Replies are small and clients wait for them, so disable Nagle's algorithm.
    let _ = stream.set_nodelay(true);
    // The detection of the HTTP version has no timeout of its own.
    let mut first = [0];
    tokio::select! {
        biased;
        () = shared.stopped() => return,
        () = sleep(READ_TIMEOUT) => return,
        _ = stream.peek(&mut first) => {}
    }
    let mut server = auto::Builder::new(TokioExecutor::new());
    server.http2().timer(TokioTimer::new()).keep_alive_interval(READ_TIMEOUT);
    server.http1().timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT);
    let service = TowerToHyperService::new(app);
    let mut connection = pin!(server.serve_connection_with_upgrades(TokioIo::new(stream), service));
    let ended = tokio::select! {
        biased;
        () = shared.stopped() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
        ended = &mut connection => ended,
    };
    if let Err(error) = ended {
        debug!(%error, "a connection ended");
    }
}

/// Handles every path and HTTP method: serves gRPC, upgrades to a WebSocket, or reads a JSON-RPC request from the body.
async fn entry(
    State(shared): State<Arc<ServerState>>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Response {
    if let Some(strict) = &shared.strict
        && strict::grpc::is_call(&headers)
    {
        return strict::grpc::serve(&shared, strict, uri.path(), &headers, body).await;
    }
    let permission =
        shared.strict.as_ref().map_or(Some(Permission::Write), |strict| strict.permission(&headers));
    let Some(permission) = permission else { return StatusCode::UNAUTHORIZED.into_response() };
    let Ok(upgrade) = upgrade else { return post(&shared, permission, body).await };
    let Ok(permit) = shared.sockets.clone().try_acquire_owned() else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    upgrade.max_message_size(MAX_REQUEST).max_frame_size(MAX_REQUEST).on_upgrade(move |socket| async move {
        socket::serve(socket, shared, permission).await;
        drop(permit);
    })
}

async fn post(shared: &Arc<ServerState>, permission: Permission, body: Body) -> Response {
    let (text, _held) = match shared.bodies.read(body, MAX_REQUEST, READ_TIMEOUT).await {
        Ok(read) => read,
        Err(Unread::TooSlow(_)) => return StatusCode::REQUEST_TIMEOUT.into_response(),
        Err(Unread::NoRoom(_)) => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
        Err(error @ (Unread::Broken | Unread::TooLarge(_))) => {
            let error = RpcError::invalid_request(format!("cannot read a request: {error}"));
            return respond(StatusCode::PAYLOAD_TOO_LARGE, response(None, &Err(error)));
        }
    };
    let (id, answer) = match strict::check_size(&text) {
        // go-jsonrpc checks the size before it reads the id.
        Err(error) if shared.strict.is_some() => (None, Err(error)),
        _ => answer(shared, permission, text).await,
    };
    let status = answer.as_ref().err().map_or(200, RpcError::status);
    let status = StatusCode::from_u16(status).expect("the statuses of errors are valid");
    if id.is_none() && answer.is_ok() {
        return status.into_response();
    }
    respond(status, response(id.as_ref(), &answer))
}

fn respond(status: StatusCode, body: String) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// Executes one request, with any injected delay or failure. Returns the request's id and the JSON result.
async fn answer(
    shared: &Arc<ServerState>,
    permission: Permission,
    text: Bytes,
) -> (Option<Value>, Result<String, RpcError>) {
    let request = match Request::read(&text) {
        Ok(request) => request,
        Err(error) => return (None, Err(error)),
    };
    let id = request.id.clone();
    if let Err(error) = permission.check(&request.method) {
        return (id, Err(error));
    }
    let fate = shared.faults.draw(methods::submits(&request.method));
    if !fate.delay.is_zero() {
        sleep(fate.delay).await;
    }
    if let Some(failure) = fate.failure.filter(|failure| !failure.carried_out) {
        return (id, Err(RpcError::application(failure.message)));
    }
    let (worker, copy) = (shared.clone(), text.clone());
    let lenient = move || {
        let request = Request::read(&copy)?;
        methods::call(&worker.store, &worker.bank, worker.max_blob_size, now(), &request)
    };
    let answer = match &shared.strict {
        Some(strict) => strict::call(shared, strict, text).await,
        None => shared.work(lenient).await,
    };
    match fate.failure {
        Some(failure) if answer.is_ok() => (id, Err(RpcError::application(failure.message))),
        _ => (id, answer),
    }
}

/// Returns the current time in nanoseconds since the Unix epoch.
#[allow(clippy::disallowed_methods, reason = "a server of its own, never part of a simulation")]
fn now() -> u64 {
    let since = std::time::SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
