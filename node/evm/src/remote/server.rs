//! Serves the JSON-RPC gateway over HTTP and WebSocket. The gateway passes users' requests to the Ethereum
//! client, but only for allowed methods.

use std::collections::HashMap;
use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::feed;
use super::gateway::{Answer, Gateway, to_raw_json};
use crate::rpc::error::RpcError;

/// Maximum number of undelivered notifications per connection. A subscription ends if its next notification
/// would exceed this limit.
const MAX_NOTIFICATIONS: usize = 1_000;

/// Deserialises any present field as `Some`, even if its value is `null`.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::<RawValue>::deserialize(deserializer).map(Some)
}

/// A user's request.
///
/// The gateway forwards a newly serialised copy of the request, never the user's original bytes. The Ethereum
/// client might parse the original bytes differently from the gateway, and so run a method that the gateway
/// has not allowed.
#[derive(Deserialize)]
struct Request {
    #[serde(default, deserialize_with = "present")]
    id: Option<Box<RawValue>>,
    #[serde(default)]
    method: String,
    #[serde(default, deserialize_with = "present")]
    params: Option<Box<RawValue>>,
}

/// The subscription tasks of one connection, by id.
pub(super) type Subscriptions = HashMap<String, AbortHandle>;

fn written(id: Option<&RawValue>, answer: &Answer) -> Vec<u8> {
    let id = id.map_or("null", RawValue::get);
    match answer {
        Ok(result) => format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{}}}"#, result.get()),
        Err(error) => {
            let error = serde_json::to_string(error).expect("an error is written to memory");
            format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{error}}}"#)
        }
    }
    .into_bytes()
}

fn unreadable(error: &serde_json::Error) -> Vec<u8> {
    let error = match error.is_data() {
        true => RpcError::new(-32600, "invalid request"),
        false => RpcError::new(-32700, "parse error"),
    };
    written(None, &Err(error))
}

impl Gateway {
    /// Returns the server's router.
    pub fn router(self) -> Router {
        let limit = self.limits.request_bytes;
        let route = get(upgrade).post(post).options(preflight);
        Router::new().route("/", route).layer(DefaultBodyLimit::max(limit)).with_state(self)
    }

    /// Returns the `Access-Control-Allow-Origin` value if the request has an allowed origin.
    fn allowed(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        let origin = headers.get(header::ORIGIN)?;
        if self.limits.origins.iter().any(|allowed| allowed == "*") {
            return Some(HeaderValue::from_static("*"));
        }
        let is_named = self.limits.origins.iter().any(|allowed| allowed.as_bytes() == origin.as_bytes());
        is_named.then(|| origin.clone())
    }

    /// Handles a request or batch. Returns `None` if no response is expected.
    async fn respond(&self, body: &[u8]) -> Option<Vec<u8>> {
        if body.iter().find(|byte| !byte.is_ascii_whitespace()) != Some(&b'[') {
            return match serde_json::from_slice::<Request>(body) {
                Ok(request) => self.respond_to(&request).await,
                Err(error) => Some(unreadable(&error)),
            };
        }
        let refused = |reason: &str| Some(written(None, &Err(RpcError::new(-32600, reason))));
        let requests = match serde_json::from_slice::<Vec<Box<RawValue>>>(body) {
            Ok(requests) if requests.is_empty() => return refused("empty batch"),
            Ok(requests) if requests.len() > self.limits.batch => return refused("batch too large"),
            Ok(requests) => requests,
            Err(error) => return Some(unreadable(&error)),
        };
        let mut all = vec![b'['];
        for request in requests {
            let answer = match serde_json::from_str::<Request>(request.get()) {
                Ok(request) if all.len() > self.limits.answer_bytes => {
                    Some(written(request.id.as_deref(), &Err(RpcError::new(-32003, "response too large"))))
                }
                Ok(request) => self.respond_to(&request).await,
                Err(_) => refused("invalid request"),
            };
            if let Some(answer) = answer {
                if all.len() > 1 {
                    all.push(b',');
                }
                all.extend(answer);
            }
        }
        all.push(b']');
        (all.len() > 2).then_some(all)
    }

    async fn respond_to(&self, request: &Request) -> Option<Vec<u8>> {
        let answer = match request.method.as_str() {
            "" => Err(RpcError::new(-32600, "invalid request")),
            method => self.answer(method, request.params.as_deref()).await,
        };
        request.id.as_deref().map(|id| written(Some(id), &answer))
    }

    fn with_cors(&self, headers: &HeaderMap, answer: impl IntoResponse) -> Response {
        let mut response = answer.into_response();
        if let Some(origin) = self.allowed(headers) {
            response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            response.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
        }
        response
    }
}

async fn preflight(State(gateway): State<Gateway>, headers: HeaderMap) -> Response {
    let mut response = gateway.with_cors(&headers, StatusCode::NO_CONTENT);
    if response.headers().contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN) {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("*"));
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    }
    response
}

async fn post(State(gateway): State<Gateway>, headers: HeaderMap, body: Bytes) -> Response {
    // Accept only JSON. A browser sends cross-origin JSON only after a CORS preflight, so a page from a
    // forbidden origin cannot post requests.
    let is_json = headers.get(header::CONTENT_TYPE).is_some_and(|kind| {
        kind.to_str().is_ok_and(|kind| kind.trim().to_ascii_lowercase().starts_with("application/json"))
    });
    if !is_json {
        let reason = "invalid content type, only application/json is supported";
        return gateway.with_cors(&headers, (StatusCode::UNSUPPORTED_MEDIA_TYPE, reason));
    }
    let json = [(header::CONTENT_TYPE, "application/json")];
    let answer = gateway.respond(&body).await;
    gateway.with_cors(&headers, (json, answer.unwrap_or_default()))
}

async fn upgrade(
    State(gateway): State<Gateway>,
    method: Method,
    headers: HeaderMap,
    socket: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Response {
    match socket {
        // Browsers do not apply CORS to WebSocket connections, so the server must check the origin.
        Ok(_) if headers.contains_key(header::ORIGIN) && gateway.allowed(&headers).is_none() => {
            (StatusCode::FORBIDDEN, "origin not allowed").into_response()
        }
        Ok(socket) => {
            let Ok(permit) = Arc::clone(&gateway.sockets).try_acquire_owned() else {
                return (StatusCode::SERVICE_UNAVAILABLE, "too many web sockets").into_response();
            };
            let limit = gateway.limits.request_bytes;
            socket.max_message_size(limit).on_upgrade(move |socket| async move {
                let _permit = permit;
                serve(gateway, socket).await;
            })
        }
        Err(_) if method == Method::HEAD => StatusCode::OK.into_response(),
        Err(_) => {
            gateway.with_cors(&headers, "Ethereum JSON-RPC: POST requests here, or open a web socket\n")
        }
    }
}

/// Serves one WebSocket connection. Requests are handled in order, with notifications sent between them.
async fn serve(gateway: Gateway, mut socket: WebSocket) {
    let (notify, mut notifications) = mpsc::channel::<Vec<u8>>(MAX_NOTIFICATIONS);
    let mut subscriptions = Subscriptions::new();
    loop {
        let answer = tokio::select! {
            biased;
            Some(notification) = notifications.recv() => Some(notification),
            message = socket.recv() => match message {
                Some(Ok(Message::Text(text))) => {
                    answer(&gateway, text.as_bytes(), &notify, &mut subscriptions).await
                }
                Some(Ok(Message::Binary(bytes))) => answer(&gateway, &bytes, &notify, &mut subscriptions).await,
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => None,
                Some(Ok(Message::Close(_)) | Err(_)) | None => break,
            },
        };
        let Some(answer) = answer else { continue };
        let text = String::from_utf8(answer).expect("JSON is text");
        if socket.send(Message::Text(text.into())).await.is_err() {
            break;
        }
    }
    subscriptions.values().for_each(AbortHandle::abort);
}

async fn answer(
    gateway: &Gateway,
    body: &[u8],
    notify: &mpsc::Sender<Vec<u8>>,
    subscriptions: &mut Subscriptions,
) -> Option<Vec<u8>> {
    let Ok(request) = serde_json::from_slice::<Request>(body) else { return gateway.respond(body).await };
    let params = request.params.as_deref();
    let answer = match request.method.as_str() {
        "eth_subscribe" => feed::subscribe(gateway, params, notify, subscriptions),
        "eth_unsubscribe" => {
            let id = params.and_then(|params| serde_json::from_str::<[String; 1]>(params.get()).ok());
            match id.and_then(|[id]| subscriptions.remove(&id)) {
                Some(task) => {
                    task.abort();
                    to_raw_json(&true)
                }
                None => Err(RpcError::server("subscription not found")),
            }
        }
        _ => return gateway.respond_to(&request).await,
    };
    request.id.as_deref().map(|id| written(Some(id), &answer))
}
