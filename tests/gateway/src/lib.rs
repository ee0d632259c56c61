//! A gateway on loopback that replies in place of a service, for the tests of every client (ADR 85).
//!
//! It speaks HTTP/1.1 and HTTP/2 without TLS, and runs on its own thread. A request gets the injected reply, or else
//! goes to the service behind the gateway.
//!
//! ```text
//! let gateway = Gateway::start();
//! let client = Client::new(&gateway.url());
//! for reply in gateway::table() {
//!     gateway.inject(reply);
//!     assert!(client.read().await.is_err(), "{reply}");
//! }
//! ```
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "a peer outside the node")]

mod table;

use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use hyper::service::service_fn;
use hyper::{Response, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

pub use crate::table::{Body, Reply, table};

type BoxError = Box<dyn Error + Send + Sync>;
type Outgoing = Response<UnsyncBoxBody<Bytes, BoxError>>;
type Rule = Box<dyn FnMut(&Request) -> Option<Reply> + Send>;

/// A request that reached the gateway.
#[derive(Clone, Debug)]
pub struct Request {
    /// The HTTP method.
    pub method: String,
    /// The path with its query.
    pub path: String,
    /// The body, with invalid UTF-8 replaced.
    pub body: String,
}

#[derive(Default)]
struct State {
    rule: Option<Rule>,
    injected: usize,
}

/// A running gateway. Dropping it closes its port and its connections.
pub struct Gateway {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    _stop: oneshot::Sender<()>,
}

impl Gateway {
    /// Starts a gateway without a service. A request that gets no injected reply gets status 502.
    ///
    /// # Panics
    ///
    /// Panics if no port on loopback can be bound.
    #[must_use]
    pub fn start() -> Self {
        Self::launch(None)
    }

    /// Starts a gateway in front of a service. It reads each request whole, so it passes no stream and no web socket.
    ///
    /// # Panics
    ///
    /// Panics if no port on loopback can be bound.
    #[must_use]
    pub fn before(service: SocketAddr) -> Self {
        Self::launch(Some(service))
    }

    fn launch(service: Option<SocketAddr>) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
        listener.set_nonblocking(true).expect("the socket is open");
        let address = listener.local_addr().expect("the socket is bound");
        let state = Arc::new(Mutex::new(State::default()));
        let (stop, stopped) = oneshot::channel();
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("a runtime can be built");
            runtime.spawn(accept(listener, service, shared));
            let _ = runtime.block_on(stopped);
        });
        Self { address, state, _stop: stop }
    }

    /// Returns the gateway's address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns `http://127.0.0.1:PORT`.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Sends this reply to every request.
    pub fn inject(&self, reply: Reply) {
        self.inject_with(move |_| Some(reply));
    }

    /// Sends each request the reply that the rule returns for it. Other requests go to the service.
    pub fn inject_with(&self, rule: impl FnMut(&Request) -> Option<Reply> + Send + 'static) {
        lock(&self.state).rule = Some(Box::new(rule));
    }

    /// Passes all requests to the service again.
    pub fn heal(&self) {
        lock(&self.state).rule = None;
    }

    /// Returns the number of injected replies so far.
    #[must_use]
    pub fn injected(&self) -> usize {
        lock(&self.state).injected
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn accept(listener: std::net::TcpListener, service: Option<SocketAddr>, state: Arc<Mutex<State>>) {
    let listener = TcpListener::from_std(listener).expect("the socket does not block");
    while let Ok((socket, _)) = listener.accept().await {
        let _ = socket.set_nodelay(true);
        let state = Arc::clone(&state);
        tokio::spawn(async move {
            let handler = service_fn(move |request| answer(request, service, Arc::clone(&state)));
            let server = auto::Builder::new(TokioExecutor::new());
            let _ = server.serve_connection(TokioIo::new(socket), handler).await;
        });
    }
}

async fn answer(
    request: hyper::Request<Incoming>,
    service: Option<SocketAddr>,
    state: Arc<Mutex<State>>,
) -> Result<Outgoing, hyper::Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let summary = Request {
        method: head.method.to_string(),
        path: head.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
        body: String::from_utf8_lossy(&body).into_owned(),
    };
    if let Some(reply) = choose(&state, &summary) {
        return Ok(render(reply, &body));
    }
    if let Some(service) = service
        && let Ok(response) = forward(hyper::Request::from_parts(head, Full::new(body)), service).await
    {
        return Ok(response.map(|body| body.map_err(BoxError::from).boxed_unsync()));
    }
    Ok(render(Reply { status: 502, body: Body::Html }, &[]))
}

fn choose(state: &Mutex<State>, request: &Request) -> Option<Reply> {
    let mut state = lock(state);
    let rule = state.rule.as_mut()?;
    let reply = rule(request)?;
    state.injected += 1;
    Some(reply)
}

async fn forward(
    request: hyper::Request<Full<Bytes>>,
    service: SocketAddr,
) -> io::Result<Response<Incoming>> {
    let socket = TcpStream::connect(service).await?;
    socket.set_nodelay(true)?;
    let socket = TokioIo::new(socket);
    let response = if request.version() == Version::HTTP_2 {
        let (mut sender, connection) =
            http2::handshake(TokioExecutor::new(), socket).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        sender.send_request(request).await
    } else {
        let (mut sender, connection) = http1::handshake(socket).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        sender.send_request(request).await
    };
    response.map_err(io::Error::other)
}

fn render(reply: Reply, request: &[u8]) -> Outgoing {
    let text = Bytes::from(reply.text(request));
    let mut response = Response::builder().status(reply.status);
    if let Some(content_type) = reply.content_type() {
        response = response.header(CONTENT_TYPE, content_type);
    }
    if reply.status == 302 {
        response = response.header(LOCATION, "/login");
    }
    let body = if reply.body == Body::Cut {
        response = response.header(CONTENT_LENGTH, text.len() * 2);
        let failure = stream::once(async {
            // The server writes the first part while the body is pending.
            tokio::task::yield_now().await;
            Err(BoxError::from("the service closed the connection"))
        });
        StreamBody::new(stream::iter([Ok(Frame::data(text))]).chain(failure)).boxed_unsync()
    } else {
        Full::new(text).map_err(|never: Infallible| -> BoxError { match never {} }).boxed_unsync()
    };
    response.body(body).expect("the table has valid statuses")
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    fn post(gateway: &Gateway) -> String {
        let mut socket = std::net::TcpStream::connect(gateway.address()).unwrap();
        let request =
            "POST / HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-length: 8\r\n\r\n{\"id\":7}";
        socket.write_all(request.as_bytes()).unwrap();
        let mut text = String::new();
        socket.read_to_string(&mut text).unwrap();
        text
    }

    #[test]
    fn every_row_arrives_with_its_status_and_body() {
        let gateway = Gateway::start();
        for reply in table() {
            gateway.inject(reply);
            let text = post(&gateway);
            assert!(text.starts_with(&format!("HTTP/1.1 {}", reply.status)), "{reply}: {text}");
            assert!(text.ends_with(&reply.text(br#"{"id":7}"#)), "{reply}: {text}");
        }
        assert_eq!(gateway.injected(), table().len());
    }

    #[test]
    fn other_requests_reach_the_service() {
        let service = Gateway::start();
        service.inject(Reply { status: 202, body: Body::EmptyObject });
        let gateway = Gateway::before(service.address());
        gateway.inject_with(|request| {
            (request.method == "GET").then_some(Reply { status: 404, body: Body::Html })
        });
        assert!(post(&gateway).starts_with("HTTP/1.1 202"));
        assert_eq!((gateway.injected(), service.injected()), (0, 1));
    }
}
