//! The devnet's one URL: a small reverse proxy that passes each request to a running node.
//!
//! It prefers followers. Killing the leader then closes no web socket.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use baton_ports::http;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::devnet::plan::{Ports, http_url, loopback};
use crate::devnet::probe::NodeView;

/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 64 << 20;

/// Time for which a request waits while no node responds, and the pause between its attempts.
const MAX_WAIT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Number of consecutive unanswered status requests after which a node is considered lost.
const LOST_AFTER_MISSES: u8 = 3;

/// The first path segments that a node serves on its RPC port, besides the page and ev-node's services.
const RPC_SEGMENTS: [&str; 6] = ["status", "explorer", "health", "raft", "metrics", "da"];

/// The first path segments of wallets' links, which the page serves.
const LINK_SEGMENTS: [&str; 4] = ["tx", "address", "token", "block"];

/// A node's state, from the most to the least preferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Follower,
    Leader,
    Unready,
    /// The node has missed this number of status requests.
    Silent(u8),
    Lost,
}

impl Rank {
    /// Returns the rank after a status request.
    fn after(self, view: Option<&NodeView>) -> Self {
        match (view, self) {
            (Some(view), _) if view.ready != Some(true) => Self::Unready,
            (Some(view), _) if view.role == "leader" => Self::Leader,
            (Some(_), _) => Self::Follower,
            (None, Self::Follower | Self::Leader | Self::Unready) => Self::Silent(1),
            (None, Self::Silent(misses)) if misses + 1 < LOST_AFTER_MISSES => Self::Silent(misses + 1),
            (None, Self::Silent(_) | Self::Lost) => Self::Lost,
        }
    }
}

/// The running proxy. It stops accepting connections on drop.
#[derive(Debug)]
pub(super) struct Front {
    pub(super) port: u16,
    ranks: watch::Sender<Vec<Rank>>,
    task: JoinHandle<io::Result<()>>,
}

#[derive(Debug)]
struct Proxy {
    nodes: Vec<Ports>,
    ranks: watch::Receiver<Vec<Rank>>,
    client: reqwest::Client,
    requests: AtomicU64,
}

impl Front {
    /// Starts the proxy on `port`, or on any free port if that one is taken.
    pub(super) fn start(port: u16, nodes: Vec<Ports>) -> io::Result<Self> {
        let bind = |port| std::net::TcpListener::bind(loopback(port));
        let listener = bind(port).or_else(|_| bind(0))?;
        listener.set_nonblocking(true)?;
        let (port, listener) = (listener.local_addr()?.port(), TcpListener::from_std(listener)?);
        let client = http::trusting(http::Proxy::Never, vec![]);
        let client = client.pool_idle_timeout(MAX_WAIT).build().map_err(io::Error::other)?;
        let ranks = watch::Sender::new(vec![Rank::Lost; nodes.len()]);
        let proxy = Proxy { nodes, ranks: ranks.subscribe(), client, requests: AtomicU64::new(0) };
        let router = Router::new().fallback(handle).with_state(Arc::new(proxy));
        Ok(Self { port, ranks, task: tokio::spawn(axum::serve(listener, router).into_future()) })
    }

    /// Records the result of one status request to each node, in order.
    pub(super) fn observe<'a>(&self, views: impl Iterator<Item = Option<&'a NodeView>>) {
        self.ranks.send_modify(|ranks| {
            ranks.iter_mut().zip(views).for_each(|(rank, view)| *rank = rank.after(view))
        });
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the node's port that serves a request.
fn port_for(request: &Parts, node: Ports) -> u16 {
    let mut segments = request.uri.path().split('/').skip(1);
    let segment = segments.next().unwrap_or_default();
    // Other apps may have routes of their own with these names. A link continues with `0x…` or a height.
    let is_link = node.eth.is_some()
        && LINK_SEGMENTS.contains(&segment)
        && segments.next().is_some_and(|id| id.starts_with(|first: char| first.is_ascii_digit()));
    let is_page = request.method == Method::GET && !request.headers.contains_key(header::UPGRADE);
    let port = match segment {
        "" if is_page => None,
        "" => node.eth.or(node.kv),
        _ if is_link => None,
        _ if RPC_SEGMENTS.contains(&segment) || segment.starts_with("evnode.v1.") => None,
        _ => node.kv,
    };
    port.unwrap_or(node.rpc)
}

/// Returns whether a request may be sent twice. Nodes recognise repeated transactions, but an app's own routes
/// might not.
fn is_repeatable(request: &Parts, node: Ports) -> bool {
    request.method == Method::GET || request.uri.path() == "/tx" || Some(port_for(request, node)) != node.kv
}

async fn handle(State(proxy): State<Arc<Proxy>>, request: Request) -> Response {
    let (mut request, body) = request.into_parts();
    let Ok(body) = axum::body::to_bytes(body, MAX_BODY_BYTES).await else {
        return (StatusCode::PAYLOAD_TOO_LARGE, "the request is incomplete or too large\n").into_response();
    };
    request.headers.remove(header::TRANSFER_ENCODING);
    let (now, serial) = (jiff::Timestamp::now(), proxy.requests.fetch_add(1, Ordering::Relaxed));
    let stamp = HeaderValue::try_from(format!("{}.{serial}", now.as_microsecond()));
    request.headers.insert("baton-request", stamp.expect("digits are a valid header value"));
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        if let Some(response) = proxy.try_each(&request, &body).await {
            return response;
        }
        if Instant::now() >= deadline {
            return (StatusCode::SERVICE_UNAVAILABLE, "no node of the devnet responds\n").into_response();
        }
        sleep(RETRY_PAUSE).await;
    }
}

impl Proxy {
    /// Sends a request to the nodes in order of rank until one serves it. Returns `None` if none responds.
    async fn try_each(self: &Arc<Self>, request: &Parts, body: &Bytes) -> Option<Response> {
        let mut ranked: Vec<(Rank, usize)> = self.ranks.borrow().iter().copied().zip(0..).collect();
        ranked.sort_unstable();
        let mut refusal = None;
        for (_, node) in ranked.into_iter().filter(|(rank, _)| *rank != Rank::Lost) {
            let attempt = tokio::select! {
                biased;
                attempt = self.attempt(node, request, body) => Some(attempt),
                () = self.lost(node) => None,
            };
            let is_repeatable = is_repeatable(request, self.nodes[node]);
            match attempt {
                Some(Ok(response))
                    if response.status() == StatusCode::SERVICE_UNAVAILABLE && is_repeatable =>
                {
                    refusal = Some(response);
                }
                Some(Ok(response)) => return Some(response),
                Some(Err(error)) if error.is_connect() => {}
                Some(Err(_)) | None if is_repeatable => {}
                Some(Err(_)) | None => {
                    return Some(
                        (StatusCode::BAD_GATEWAY, "the node ended during the request\n").into_response(),
                    );
                }
            }
        }
        refusal
    }

    async fn attempt(
        self: &Arc<Self>,
        node: usize,
        request: &Parts,
        body: &Bytes,
    ) -> reqwest::Result<Response> {
        let path =
            request.uri.path_and_query().map(|path| path.as_str()).filter(|path| path.starts_with('/'));
        let url = format!("{}{}", http_url(port_for(request, self.nodes[node])), path.unwrap_or("/"));
        let sent = self.client.request(request.method.clone(), url).headers(request.headers.clone());
        let response = sent.body(body.clone()).send().await?;
        let (status, mut headers): (_, HeaderMap) = (response.status(), response.headers().clone());
        headers.remove(header::TRANSFER_ENCODING);
        let upgrade =
            request.extensions.get::<OnUpgrade>().filter(|_| status == StatusCode::SWITCHING_PROTOCOLS);
        let Some(upgrade) = upgrade.cloned() else {
            return Ok((status, headers, Body::from(response.bytes().await?)).into_response());
        };
        let (proxy, mut to_node) = (Arc::clone(self), response.upgrade().await?);
        tokio::spawn(async move {
            let Ok(mut to_client) = upgrade.await.map(TokioIo::new) else { return };
            tokio::select! {
                biased;
                _ = tokio::io::copy_bidirectional(&mut to_client, &mut to_node) => {}
                () = proxy.lost(node) => {}
            }
        });
        Ok((status, headers, Body::empty()).into_response())
    }

    /// Waits until a node is lost, or the devnet has stopped.
    async fn lost(&self, node: usize) {
        let _stopped = self.ranks.clone().wait_for(|ranks| ranks[node] == Rank::Lost).await.is_err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_go_to_the_port_that_serves_them() {
        let node = Ports { rpc: 10, kv: Some(11), p2p: Some(12), raft: Some(13), eth: Some(14) };
        for (request, port, repeatable) in [
            (Request::get("/"), 10, true),
            (Request::get("/status?recent=1"), 10, true),
            (Request::post("/evnode.v1.StoreService/GetBlock"), 10, true),
            (Request::post("/"), 14, true),
            (Request::options("/"), 14, true),
            (Request::get("/").header("upgrade", "websocket"), 14, true),
            (Request::post("/tx?wait=executed"), 11, true),
            (Request::post("/tx/batch"), 11, false),
            (Request::get("/tx/0xab"), 10, true),
            (Request::get("/address/0xAb"), 10, true),
            (Request::get("/block/7"), 10, true),
            (Request::get("/kv?key=a"), 11, true),
            (Request::post("/own"), 11, false),
        ] {
            let (request, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(
                (port_for(&request, node), is_repeatable(&request, node)),
                (port, repeatable),
                "{request:?}"
            );
        }
    }

    #[test]
    fn a_node_is_lost_after_three_missed_status_requests() {
        let leader = NodeView { role: "leader".to_owned(), ready: Some(true), ..NodeView::default() };
        let mut rank = Rank::Lost.after(Some(&leader));
        assert_eq!(rank, Rank::Leader);
        for expected in [Rank::Silent(1), Rank::Silent(2), Rank::Lost, Rank::Lost] {
            rank = rank.after(None);
            assert_eq!(rank, expected);
        }
        assert_eq!(rank.after(Some(&NodeView::default())), Rank::Unready);
    }
}
