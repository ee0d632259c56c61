//! The JSON-RPC server and its HTTP transport: routes, CORS, request bodies and WebSocket upgrades.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Router, middleware};
use baton_evm_engine::pool::Pool;
use baton_evm_engine::rules::senders::Senders;
use futures::StreamExt;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::body::Pieces;
use super::capacity::{Capacity, Cost};
use super::clients::Client;
use super::error::RpcError;
use super::message::REQUEST_OVERHEAD_BYTES;
use super::{Config, Metrics, Server, Submission, gzip, hosts, socket};

/// HTTP header with the number of full nodes that have forwarded a request.
pub const FORWARDED: &str = "baton-forwarded";

/// Time that a client has to send the body of a request.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

impl Server {
    /// Sets the metrics in which requests are counted. Only the first call has an effect.
    #[must_use]
    pub fn with_metrics(self, metrics: Metrics) -> Self {
        self.capacity().metrics().get_or_init(|| metrics);
        self
    }

    /// Returns the server's routes.
    ///
    /// The listener must add each request's peer as a `ConnectInfo<SocketAddr>`. Requests without one count as
    /// the node's own, and have no limits per client.
    pub fn router(self) -> Router {
        let names: Arc<[String]> = self.config().hosts.clone().into();
        let others = Router::new()
            .route("/", get(upgrade).options(preflight))
            .layer(middleware::from_fn_with_state(names, hosts::check))
            .layer(middleware::map_response_with_state(self.capacity().clone(), count))
            .with_state(self.clone());
        // Each layer clones and boxes the route and its state for every request, so the busy route has none.
        Router::new().route("/", post(serve_post)).with_state(Arc::new(self)).merge(others)
    }

    pub(super) fn config(&self) -> &Config {
        match self {
            Self::Embedded(api) => &api.config,
            Self::External(gateway) => &gateway.config,
        }
    }

    pub(super) const fn capacity(&self) -> &Capacity {
        match self {
            Self::Embedded(api) => &api.capacity,
            Self::External(gateway) => &gateway.capacity,
        }
    }

    pub(super) const fn pool(&self) -> &Pool {
        match self {
            Self::Embedded(api) => &api.shared.pool,
            Self::External(gateway) => &gateway.shared.pool,
        }
    }

    pub(super) const fn senders(&self) -> &Senders {
        match self {
            Self::Embedded(api) => &api.shared.senders,
            Self::External(gateway) => &gateway.shared.senders,
        }
    }

    /// Subscribes to the number of the last executed block.
    pub(super) fn heads(&self) -> watch::Receiver<u64> {
        match self {
            Self::Embedded(api) => api.shared.head.subscribe(),
            Self::External(gateway) => gateway.shared.head.subscribe(),
        }
    }

    /// Returns the maximum size of one result. It is large enough for whatever a valid block contains.
    pub(super) fn result_bytes(&self) -> usize {
        let gas = match self {
            Self::Embedded(api) => api.shared.newest().map_or(0, |header| header.gas_limit),
            Self::External(_) => 0,
        };
        // Empty logs yield the most JSON for their gas: under one byte per unit, or 1.25 with refunds.
        let of_block = usize::try_from(gas.saturating_add(gas / 2)).unwrap_or(usize::MAX);
        self.config().result_bytes.max(of_block).max(self.config().execution.trace_bytes)
    }

    /// Runs blocking work in a slot of its cost class.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        cost: Cost,
        work: impl FnOnce(&Self) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let this = self.clone();
        self.capacity().run(cost, move || work(&this)).await
    }

    /// Returns a server that charges its work to `client`.
    pub(super) fn for_client(mut self, client: Client) -> Self {
        match &mut self {
            Self::Embedded(api) => api.capacity.assign(client),
            Self::External(gateway) => gateway.capacity.assign(client),
        }
        self
    }

    fn for_request(mut self, request: &Parts) -> Self {
        if let Self::Embedded(api) = &mut self
            && let Submission::Forward(members) = &*api.submission
            && let Some(hops) = request.headers.get(FORWARDED)
        {
            let hops = hops.to_str().ok().and_then(|hops| hops.parse().ok()).unwrap_or(1);
            api.submission = Arc::new(Submission::Forward(members.after(hops)));
        }
        let peer = request.extensions.get::<ConnectInfo<SocketAddr>>();
        let identify =
            |peer: &ConnectInfo<SocketAddr>| self.config().clients.identify(peer.ip(), &request.headers);
        let client = peer.map_or(Client::LOCAL, identify);
        self.for_client(client)
    }

    /// Returns the `Access-Control-Allow-Origin` value if the request has an allowed origin.
    fn allowed_origin(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        let (origin, allowed) = (headers.get(header::ORIGIN)?, &self.config().origins);
        if allowed.iter().any(|allowed| allowed == "*") {
            return Some(HeaderValue::from_static("*"));
        }
        allowed
            .iter()
            .any(|allowed| crate::origin::matches(allowed, origin.as_bytes()))
            .then(|| origin.clone())
    }

    fn with_cors(&self, headers: &HeaderMap, answer: impl IntoResponse) -> Response {
        let mut response = answer.into_response();
        if let Some(origin) = self.allowed_origin(headers) {
            response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            response.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
        }
        response
    }

    /// Reads a request body within the limits on size, time and memory.
    async fn read_body(&self, body: Body) -> Result<Pieces, (StatusCode, String)> {
        let busy = |error: RpcError| (StatusCode::SERVICE_UNAVAILABLE, error.message);
        let read = async {
            let mut reservation = self.capacity().request_memory();
            reservation.grow_to(REQUEST_OVERHEAD_BYTES).map_err(busy)?;
            let (mut buffer, mut parts) = (Pieces::new(reservation), body.into_data_stream());
            let limit = self.config().request_bytes;
            while let Some(part) = parts.next().await {
                let part =
                    part.map_err(|_| (StatusCode::BAD_REQUEST, "the request is incomplete".to_owned()))?;
                if buffer.len() + part.len() > limit {
                    return Err((
                        StatusCode::PAYLOAD_TOO_LARGE,
                        format!("the request exceeds {limit} bytes"),
                    ));
                }
                buffer.push(&part).map_err(busy)?;
            }
            Ok(buffer)
        };
        tokio::time::timeout(BODY_TIMEOUT, read).await.unwrap_or_else(|_| {
            Err((StatusCode::REQUEST_TIMEOUT, format!("the request did not arrive within {BODY_TIMEOUT:?}")))
        })
    }
}

async fn count(State(capacity): State<Capacity>, response: Response) -> Response {
    if let Some(metrics) = capacity.metrics().get() {
        metrics.responded(response.status());
    }
    response
}

async fn preflight(State(server): State<Server>, headers: HeaderMap) -> Response {
    let mut response = server.with_cors(&headers, StatusCode::NO_CONTENT);
    if response.headers().contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN) {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("*"));
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    }
    response
}

async fn serve_post(State(server): State<Arc<Server>>, request: Request) -> Response {
    let response = match hosts::refusal(&server.config().hosts, &request) {
        Some(refusal) => refusal,
        // The future is large, and axum would move it several times.
        None => Box::pin(answer_post(Server::clone(&server), request)).await,
    };
    count(State(server.capacity().clone()), response).await
}

async fn answer_post(server: Server, request: Request) -> Response {
    let (request, body) = request.into_parts();
    let (server, headers) = (server.for_request(&request).stamped(&request.headers), &request.headers);
    // Accept only JSON. A browser sends cross-origin JSON only after a CORS preflight, so a page from a
    // forbidden origin cannot post requests.
    let is_json = headers.get(header::CONTENT_TYPE).is_some_and(|kind| {
        kind.to_str().is_ok_and(|kind| kind.trim().to_ascii_lowercase().starts_with("application/json"))
    });
    if !is_json {
        let reason = "invalid content type, only application/json is supported";
        return server.with_cors(headers, (StatusCode::UNSUPPORTED_MEDIA_TYPE, reason));
    }
    let body = match server.read_body(body).await {
        Ok(body) => body,
        Err((status, reason)) => {
            return server.with_cors(headers, (status, [(header::CONNECTION, "close")], reason));
        }
    };
    let (body, mut reservation) = body.into_parts();
    let incoming = server.parse(body, &mut reservation).await;
    let answer = server.respond(incoming, None).await.unwrap_or_default();
    let status = server.status_of(&answer);
    let compressed = gzip::compressed(server.capacity(), headers, &answer).await;
    let encoding = compressed.is_some().then_some([(header::CONTENT_ENCODING, "gzip")]);
    let content_type = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    server.with_cors(headers, (status, content_type, encoding, Body::from(compressed.unwrap_or(answer))))
}

/// Returns the `Sec-WebSocket-Accept` value if the request is a WebSocket handshake (RFC 6455).
fn accept_key(request: &Parts) -> Option<String> {
    let has = |name: HeaderName, token: &str| {
        let value = request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        value.split(',').any(|part| part.trim().eq_ignore_ascii_case(token))
    };
    let is_handshake = request.method == Method::GET
        && has(header::CONNECTION, "upgrade")
        && has(header::UPGRADE, "websocket")
        && has(header::SEC_WEBSOCKET_VERSION, "13");
    let key = request.headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| is_handshake)?;
    Some(derive_accept_key(key.as_bytes()))
}

/// Opens a WebSocket connection. axum's extractor is not used, because it hides the byte stream, which
/// `socket` needs to meter incomplete messages.
async fn upgrade(State(server): State<Server>, request: Request) -> Response {
    let (mut request, _) = request.into_parts();
    let (Some(accept), Some(upgrade)) = (accept_key(&request), request.extensions.remove::<OnUpgrade>())
    else {
        let text = "Ethereum JSON-RPC: POST requests here, or open a web socket\n";
        return server.with_cors(&request.headers, text);
    };
    // Browsers do not apply CORS to WebSocket connections, so the server must check the origin.
    if request.headers.contains_key(header::ORIGIN) && server.allowed_origin(&request.headers).is_none() {
        return (StatusCode::FORBIDDEN, "origin not allowed").into_response();
    }
    let server = server.for_request(&request);
    let Some(counted) = server.capacity().open_socket() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "too many web sockets").into_response();
    };
    tokio::spawn(async move {
        let _counted = counted;
        if let Ok(stream) = upgrade.await {
            socket::serve(server, TokioIo::new(stream)).await;
        }
    });
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, &accept),
    ];
    (StatusCode::SWITCHING_PROTOCOLS, headers, Body::empty()).into_response()
}
