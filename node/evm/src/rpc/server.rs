//! The HTTP and WebSocket server for JSON-RPC: routes, CORS, host checks and connection limits.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use super::{Api, Submission, hosts, socket};
use crate::rpc::forward::Forward;

/// HTTP header that marks a request as forwarded by a full node.
pub const FORWARDED: &str = "baton-forwarded";

impl Api {
    /// Returns the server's router.
    pub fn router(self) -> Router {
        let limit = self.config.request_bytes;
        let names: Arc<[String]> = self.config.hosts.clone().into();
        let route = get(upgrade).post(post).options(preflight);
        Router::new()
            .route("/", route)
            .layer(DefaultBodyLimit::max(limit))
            .layer(middleware::from_fn_with_state(names, hosts::check))
            .with_state(self)
    }

    /// Returns the `Access-Control-Allow-Origin` value if the request has an allowed origin.
    fn allowed(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        let origin = headers.get(header::ORIGIN)?;
        let allows = |allowed: &String| allowed == "*" || allowed.as_bytes() == origin.as_bytes();
        self.config.origins.iter().any(allows).then(|| {
            match self.config.origins.iter().any(|one| one == "*") {
                true => HeaderValue::from_static("*"),
                false => origin.clone(),
            }
        })
    }

    /// Disables forwarding for a request that another full node has already forwarded. Otherwise two full
    /// nodes that forward to each other would pass the request back and forth forever.
    fn for_request(self, headers: &HeaderMap) -> Self {
        match &*self.submission {
            Submission::Forward(_) if headers.contains_key(FORWARDED) => {
                Self { submission: Arc::new(Submission::Forward(Forward::new(vec![]))), ..self }
            }
            Submission::Forward(_) | Submission::Queue => self,
        }
    }
}

fn with_cors(api: &Api, headers: &HeaderMap, answer: impl IntoResponse) -> Response {
    let mut response = answer.into_response();
    if let Some(origin) = api.allowed(headers) {
        response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        response.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
    }
    response
}

async fn preflight(State(api): State<Api>, headers: HeaderMap) -> Response {
    let mut response = with_cors(&api, &headers, StatusCode::NO_CONTENT);
    if response.headers().contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN) {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("*"));
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    }
    response
}

async fn post(State(api): State<Api>, headers: HeaderMap, body: Bytes) -> Response {
    // Accept only JSON. A browser sends cross-origin JSON only after a CORS preflight, so a page from a
    // forbidden origin cannot post requests.
    let is_json = headers.get(header::CONTENT_TYPE).is_some_and(|kind| {
        kind.to_str().is_ok_and(|kind| kind.trim().to_ascii_lowercase().starts_with("application/json"))
    });
    if !is_json {
        let reason = "invalid content type, only application/json is supported";
        return with_cors(&api, &headers, (StatusCode::UNSUPPORTED_MEDIA_TYPE, reason));
    }
    let json = [(header::CONTENT_TYPE, "application/json")];
    let api = api.for_request(&headers);
    let answer = api.respond(&body, None).await;
    with_cors(&api, &headers, (json, answer.unwrap_or_default()))
}

async fn upgrade(
    State(api): State<Api>,
    method: Method,
    headers: HeaderMap,
    socket: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Response {
    match socket {
        // Browsers do not apply CORS to WebSocket connections, so the server must check the origin.
        Ok(_) if headers.contains_key(header::ORIGIN) && api.allowed(&headers).is_none() => {
            (StatusCode::FORBIDDEN, "origin not allowed").into_response()
        }
        Ok(socket) => {
            let Ok(permit) = Arc::clone(&api.sockets).try_acquire_owned() else {
                return (StatusCode::SERVICE_UNAVAILABLE, "too many web sockets").into_response();
            };
            let limit = api.config.request_bytes;
            socket.max_message_size(limit).on_upgrade(move |socket| async move {
                let _permit = permit;
                socket::serve(api, socket).await;
            })
        }
        Err(_) if method == Method::HEAD => StatusCode::OK.into_response(),
        Err(_) => {
            let text = "Ethereum JSON-RPC: POST requests here, or open a web socket\n";
            with_cors(&api, &headers, text)
        }
    }
}
