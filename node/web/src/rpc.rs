//! The node's HTTP server, which serves ev-node's RPC services, health checks, status and metrics on one
//! port.
//!
//! It supports HTTP/1.1 and cleartext HTTP/2 (h2c). `docs/reference/http.md` lists the routes. The server responds in
//! every role, without a quorum, and after a store failure. If the store has failed, calls that need it
//! return an error and the readiness check reports the cause (P8).

mod about;
mod admission;
pub(crate) mod connect;
mod counted;
mod da;
pub mod handshake;
mod health;
mod index;
mod overflow;
mod page;
mod probes;
pub mod serve;
mod service;
mod slots;
#[cfg(test)]
mod tests;
mod view;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use actix::Recipient;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Json, Router};
use baton_base::body::{Budget, Unread};
use baton_messages::p2p::GetNetInfo;
use baton_ports::barrier::Reads;
use connectrpc::{CompressionPolicy, ConnectError, ConnectRpcService, DeadlinePolicy, Protocol};
use http_body_util::{BodyExt, Full};
use serde::Deserialize;
use tokio::sync::{Semaphore, SemaphorePermit};
use tower_http::timeout::TimeoutLayer;

pub use self::about::{About, ProfileSource};
pub(crate) use self::health::is_eligible;
pub use self::health::{Condition, NO_QUORUM, Report};
pub use self::page::with_explorer;
pub use self::serve::{BindError, Limits};
pub use self::service::Chain;
use crate::da_limit::Meter;
use crate::deadlines::Deadlines;
use crate::explorer::{self, Source};
use crate::versions::Survey;
use crate::{admin, metrics};

/// Minimum response size in bytes for compression, as in ev-node. A response is compressed only if the client
/// requests it.
const COMPRESS_FROM: usize = 1024;

baton_ports::metrics! {
    /// Metrics of the HTTP server.
    pub struct Metrics {
        prefix "rpc" {
            connections: serve::Metrics;
            calls: connect::Metrics;
        }
    }
}

impl Metrics {
    /// Returns the listener's connection metrics.
    #[must_use]
    pub fn connections(&self) -> serve::Metrics {
        self.connections.clone()
    }
}

/// The server's data sources and limits.
#[derive(Clone, Debug)]
pub struct Parts {
    /// The node's configured name, reported as `node_id` in `/raft/node`.
    pub node: String,
    pub chain: Chain,
    /// The source of the node's status and readiness.
    pub condition: Condition,
    /// The registry served at `/metrics`.
    pub metrics: metrics::Metrics,
    /// The server's own metrics. The caller must have registered them.
    pub counters: Metrics,
    pub limits: Limits,
    /// Lists the connected peers. `None` if p2p is disabled.
    pub net_info: Option<Recipient<GetNetInfo>>,
    /// Additional data for `/status` and the status page.
    pub about: About,
}

/// A bound HTTP server that is not serving requests yet.
pub struct Server {
    listener: serve::Listener,
    router: Router,
}

baton_ports::debug_with!(Server { listener });

impl Server {
    /// Binds `host:port` and sets up all routes. Port zero selects a free port.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or cannot be bound.
    #[cfg(test)]
    pub(crate) async fn bind(address: &str, parts: Parts) -> Result<Self, BindError> {
        let listener =
            serve::Listener::bind(address, parts.limits, parts.counters.connections.clone()).await?;
        Ok(Self::on(listener, parts))
    }

    /// Creates a server with all routes on an existing listener.
    #[must_use]
    pub fn on(listener: serve::Listener, parts: Parts) -> Self {
        Self { listener, router: router(parts) }
    }

    /// Binds the separate metrics port (`instrumentation.prometheus_listen_addr`) without serving it yet.
    ///
    /// An address without a host, such as `:26660`, binds all interfaces, as in ev-node.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is in use or cannot be bound.
    pub async fn listen_for_metrics(
        address: &str,
        limits: Limits,
        counters: serve::Metrics,
    ) -> Result<serve::Listener, BindError> {
        let address = if address.starts_with(':') { format!("0.0.0.0{address}") } else { address.to_owned() };
        serve::Listener::bind(&address, limits, counters).await
    }

    /// Creates a server with only the `/metrics` route on an existing listener.
    #[must_use]
    pub fn for_metrics(listener: serve::Listener, metrics: metrics::Metrics, limits: Limits) -> Self {
        Self { listener, router: plain(metrics.router(), limits) }
    }

    /// Adds the DA layer's limit on blocks to `/status`.
    #[must_use]
    pub fn with_meter(self, meter: Meter) -> Self {
        Self { router: self.router.layer(Extension(meter)), ..self }
    }

    /// Adds the members' versions to `/status`.
    #[must_use]
    pub fn with_versions(self, survey: Survey) -> Self {
        Self { router: self.router.layer(Extension(survey)), ..self }
    }

    /// Adds the node's deadlines to `/status`.
    #[must_use]
    pub fn with_deadlines(self, deadlines: Deadlines) -> Self {
        Self { router: self.router.layer(Extension(deadlines)), ..self }
    }

    /// Adds the floor, the newest snapshot and the hold that limits pruning to `/status`.
    #[must_use]
    pub fn with_retention(self, feed: admin::retention::RetentionFeed) -> Self {
        Self { router: self.router.layer(Extension(feed)), ..self }
    }

    /// Adds the state of a full node's forwarding to `/status`.
    #[must_use]
    pub fn with_forwarding(self, trouble: ForwardTrouble) -> Self {
        Self { router: self.router.layer(Extension(trouble)), ..self }
    }

    /// Returns the routes, so that another listener can serve them too.
    pub fn routes(&self) -> Router {
        self.router.clone()
    }

    /// Returns the bound address.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }

    /// Serves requests until `shutdown` completes, then gives in-flight requests a grace period.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) {
        self.listener.serve(self.router, shutdown).await;
    }
}

/// State of the health and status routes.
#[derive(Clone)]
struct StatusState {
    node: Arc<str>,
    chain_id: Arc<str>,
    condition: Condition,
    about: Arc<About>,
    reader: baton_storage::Reader,
}

/// Builds the router for all routes. Connection limits are left to the listener.
fn router(parts: Parts) -> Router {
    let Parts { node, chain, condition, metrics, counters, limits, net_info, about } = parts;
    let services = services(chain.clone(), net_info, condition.clone(), counters.calls, limits);
    let explorer = explorer::router(Source {
        reader: chain.store.reader(),
        position: chain.engine_position.clone(),
        queue: about.queue.clone(),
        app: about.explorer.clone(),
    });
    let about = Arc::new(about);
    let visualiser = da::router(da::Visualiser {
        about: about.clone(),
        condition: condition.clone(),
        namespaces: [chain.header_namespace, chain.data_namespace],
        fetch_permits: Arc::new(Semaphore::new(1)),
    });
    let chain_id = chain.genesis.chain_id.as_str().into();
    let state = StatusState { node: node.into(), chain_id, condition, about, reader: chain.store.reader() };
    let routes = Router::new()
        .route("/health/live", get(live))
        .route("/health/ready", get(ready))
        .route("/health/leader", get(is_leader))
        .route("/profile", get(profile))
        .route("/raft/node", get(raft_node))
        .route("/status", get(status))
        .with_state(state)
        .merge(page::router())
        .merge(explorer)
        .merge(visualiser)
        .merge(metrics.router());
    plain(routes, limits).merge(services)
}

/// Adds 404 and 405 fallbacks and a request timeout to routes that take no body.
fn plain(routes: Router, limits: Limits) -> Router {
    routes
        .method_not_allowed_fallback(async || (StatusCode::METHOD_NOT_ALLOWED, "method not allowed\n"))
        .fallback(unknown)
        .layer(TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, limits.request))
}

/// Handles an unknown path. gRPC clients get `unimplemented`, and all other clients get 404.
async fn unknown(request: Request) -> Response {
    match Protocol::detect(request.headers()) {
        Some(call) if call.protocol != Protocol::Connect => {
            let error = ConnectError::unimplemented(format!("no method {}", request.uri().path()));
            error.into_http_response(request.headers()).map(Body::new)
        }
        _ => (StatusCode::NOT_FOUND, "not found\n").into_response(),
    }
}

/// Builds the routes of ev-node's RPC services.
///
/// `connectrpc` limits the body size, the decompressed size and the duration of each call.
fn services(
    chain: Chain,
    net_info: Option<Recipient<GetNetInfo>>,
    condition: Condition,
    metrics: connect::Metrics,
    limits: Limits,
) -> Router {
    let reads = chain.reads.clone();
    let service = service::Service::new(chain, net_info, condition);
    let dispatcher = connect::Services::new(service, limits.reads, metrics);
    let bounds = connectrpc::Limits::default()
        .with_max_request_body_size(limits.body)
        .with_max_message_size(limits.body);
    let deadline = DeadlinePolicy::new().with_default_timeout(limits.request).with_max(limits.request);
    let service = ConnectRpcService::new(dispatcher)
        .with_limits(bounds)
        .with_deadline_policy(deadline)
        .with_compression_policy(CompressionPolicy::default().with_min_size(COMPRESS_FROM));
    let limiter = CallLimiter {
        bodies: Budget::new(limits.bodies),
        permits: Arc::new(Semaphore::new(limits.calls)),
        reads,
        limits,
    };
    let mut routes = Router::new();
    for name in ["StoreService", "P2PService", "ConfigService", "HealthService"] {
        routes = routes.route_service(&format!("/evnode.v1.{name}/{{method}}"), service.clone());
    }
    routes.layer(middleware::from_fn_with_state(limiter, bounded))
}

/// The limits that each RPC call must pass.
#[derive(Clone)]
struct CallLimiter {
    bodies: Budget,
    permits: Arc<Semaphore>,
    reads: Reads,
    limits: Limits,
}

impl CallLimiter {
    /// Passes the read barrier if the call reads the chain, and then takes a permit. Waiting reads hold no permit,
    /// so that `Livez` answers during an election.
    async fn admit(&self, path: &str) -> Result<SemaphorePermit<'_>, ConnectError> {
        if let Some(stage) = connect::stage_of(path) {
            self.reads.wait(stage).await.map_err(|error| ConnectError::unavailable(error.for_client()))?;
        }
        self.permits.try_acquire().map_err(|_| ConnectError::unavailable("too many calls at once"))
    }
}

/// Reads a call's body, then runs the call unless too many are in progress.
///
/// The call takes a permit only after its body has arrived, so a slow sender cannot block other clients.
async fn bounded(State(limiter): State<CallLimiter>, request: Request, next: Next) -> Response {
    let Limits { body: limit, request: within, .. } = limiter.limits;
    let (head, body) = request.into_parts();
    let refused = match limiter.bodies.read(body, limit, within).await {
        Ok((body, _held)) => match limiter.admit(head.uri.path()).await {
            Ok(_place) => {
                return with_known_size(next.run(Request::from_parts(head, Body::from(body))).await).await;
            }
            Err(error) => error,
        },
        Err(error @ Unread::Broken) => ConnectError::invalid_argument(error.to_string()),
        Err(error @ Unread::TooLarge(_)) => ConnectError::resource_exhausted(error.to_string()),
        Err(error @ Unread::TooSlow(_)) => ConnectError::deadline_exceeded(error.to_string()),
        Err(error @ Unread::NoRoom(_)) => ConnectError::unavailable(error.to_string()),
    };
    refused.into_http_response(&head.headers).map(Body::new)
}

/// Buffers a response so that its body has a known size.
///
/// The server limits the total size of unread responses ([`Unsent`](baton_base::body::Unsent)), but it can count
/// only bodies of known size. `connectrpc` does not report the size, although it already holds the whole body
/// in memory.
async fn with_known_size(answer: Response) -> Response {
    let (head, body) = answer.into_parts();
    let Ok(body) = body.collect().await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let trailers = body.trailers().cloned();
    let body = Full::new(body.to_bytes());
    let body = match trailers {
        None => Body::new(body),
        Some(trailers) => Body::new(body.with_trailers(std::future::ready(Some(Ok(trailers))))),
    };
    Response::from_parts(head, body)
}

/// Handles `/health/live`, which succeeds while the actors respond.
///
/// A store failure or a lost quorum does not fail the check, because a restart would fix neither (P8).
async fn live(State(plain): State<StatusState>) -> Response {
    match plain.condition.ask().await {
        Some(_) => (StatusCode::OK, "OK\n").into_response(),
        None => (StatusCode::SERVICE_UNAVAILABLE, "FAIL\n").into_response(),
    }
}

/// Handles `/health/ready`, which lists the reasons if the node is not ready.
async fn ready(State(plain): State<StatusState>) -> Response {
    let Report { reasons, .. } = plain.report().await;
    if reasons.is_empty() {
        return (StatusCode::OK, "READY\n").into_response();
    }
    let one_line = reasons.join("; ").replace(['\r', '\n'], " ");
    (StatusCode::SERVICE_UNAVAILABLE, format!("UNREADY: {one_line}\n")).into_response()
}

/// Handles `/health/leader`, which succeeds only on the active leader. Response headers identify the leader
/// if it is known.
async fn is_leader(State(plain): State<StatusState>) -> Response {
    let Report { status, .. } = plain.report().await;
    let mut headers = HeaderMap::new();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if let Some(leader) = admin::status::leader(&status) {
        let leader_headers = [
            ("baton-leader", leader.name),
            ("baton-leader-rpc", leader.rpc),
            ("baton-leader-intake", leader.intake),
            ("baton-term", leader.term.to_string()),
        ];
        for (name, value) in leader_headers.into_iter().filter(|(_, value)| !value.is_empty()) {
            if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
                headers.insert(name, value);
            }
        }
    }
    match health::not_leading(&status) {
        None => (StatusCode::OK, headers, "LEADER\n").into_response(),
        Some(why) => {
            let one_line = why.to_string().replace(['\r', '\n'], " ");
            (StatusCode::SERVICE_UNAVAILABLE, headers, format!("NOT LEADER: {one_line}\n")).into_response()
        }
    }
}

/// Handles `/profile`, which returns what a new node receives from this one.
async fn profile(State(plain): State<StatusState>) -> Response {
    match plain.about.profile.as_ref().map_or_else(|| Err("not found".to_owned()), |profile| profile()) {
        Ok(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        Err(reason) => (StatusCode::NOT_FOUND, format!("{reason}\n")).into_response(),
    }
}

async fn raft_node(State(plain): State<StatusState>) -> Response {
    let Report { status, reasons } = plain.report().await;
    Json(health::raft_node(&plain.node, &status, &reasons)).into_response()
}

#[derive(Deserialize)]
struct StatusQuery {
    recent: Option<u64>,
}

/// The causes for which a full node cannot forward transactions to some of its URLs.
#[derive(Clone, Debug)]
pub struct ForwardTrouble(pub tokio::sync::watch::Receiver<Option<String>>);

/// Handles `/status`.
///
/// The body includes two lists: recent events and recent DA submissions. The body's `recent` field is a
/// version number for both lists. A client can pass that number back as `?recent=`. If the lists have not
/// changed since that version, the response omits them.
async fn status(
    State(plain): State<StatusState>,
    deadlines: Option<Extension<Deadlines>>,
    meter: Option<Extension<Meter>>,
    survey: Option<Extension<Survey>>,
    retention: Option<Extension<admin::retention::RetentionFeed>>,
    forwarding: Option<Extension<ForwardTrouble>>,
    seen: Result<Query<StatusQuery>, QueryRejection>,
) -> Response {
    let seen = seen.ok().and_then(|Query(seen)| seen.recent);
    let meter = meter.map(|Extension(meter)| meter).unwrap_or_default();
    let (report, recent, limit) =
        futures::join!(plain.condition.ask(), plain.about.recent(seen), meter.limit());
    let is_silent = report.is_none();
    let Report { status, reasons } = report.unwrap_or_else(|| plain.silent_report());
    let mut body = health::status(&plain.chain_id, &plain.node, &status, &reasons);
    plain.about.add_to(&mut body, &status, (plain.condition.now)(), recent);
    body.silent = is_silent;
    body.da.limit_bytes_per_second = limit.map(|limit| limit.bytes_per_second);
    body.deadlines = deadlines.map(|deadlines| deadlines.public());
    body.problems = plain.about.problems(&plain.node, &status);
    if let (Some(survey), Some(view)) = (survey, &status.cluster) {
        body.versions = Some(survey.versions(view, admin::status::silent_after_ms(view)).await);
    }
    body.retention = retention.map(|feed| feed.borrow().clone());
    if let (Some(Extension(trouble)), Some(follow)) = (forwarding, &mut body.follow) {
        follow.forward_trouble.clone_from(&trouble.0.borrow());
    }
    let fresh = (header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    ([fresh], Json(body)).into_response()
}

impl StatusState {
    /// Returns the node's status. Returns a fallback report if the actor that collects the status does not
    /// reply.
    async fn report(&self) -> Report {
        self.condition.ask().await.unwrap_or_else(|| self.silent_report())
    }

    /// Returns the report of a node whose actors do not reply. The store has its heights in memory.
    fn silent_report(&self) -> Report {
        let mut report = Report::silent();
        report.status.tip = self.reader.tip();
        report.status.da = self.reader.da_progress();
        report
    }
}
