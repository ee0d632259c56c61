//! JSON-RPC over a single WebSocket connection, including go-jsonrpc's subscriptions.
//!
//! The connection is opened on demand. Any incoming traffic, including pings, counts as a sign that it is
//! alive. The client never waits for pongs, because go-jsonrpc sends pings but does not reply to them.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use baton_messages::da::DaError;
use baton_messages::sync::Mutex;
use baton_ports::dial::Dialler;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use reqwest::Url;
use reqwest::header::{AUTHORIZATION, HeaderValue, USER_AGENT};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, interval, timeout};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, client_async_tls_with_config};
use tracing::{debug, info, warn};

use crate::availability::da::rpc;

/// Connect timeout, including the DNS lookup. A resolver tries its second name server only after five
/// seconds, so the timeout must be longer than that.
pub(crate) const DIAL_WITHIN: Duration = Duration::from_secs(10);
/// Initial reconnect backoff. Doubles after each failure.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
/// Maximum reconnect backoff. It equals the interval at which ev-node retries the WebSocket after a fallback
/// to HTTP.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Interval between pings. The server uses the same interval.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// The connection is considered dead after this time without incoming bytes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Capacity of the outbox, the queue of outgoing requests. Callers wait when the outbox is full.
const OUTBOX: usize = 16;
/// Number of events buffered per subscriber. New events are dropped when the buffer is full.
const EVENT_BUFFER: usize = 16;

/// The reason why a call got no response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NoAnswer {
    /// The request was not sent. Sending it over another transport is safe.
    NotSent(String),
    /// The connection closed while the request was in flight. The server may have executed it.
    Lost(String),
}

/// A WebSocket connection that reconnects on demand.
pub(crate) struct Socket {
    url: Url,
    authorization: Option<HeaderValue>,
    max_message: usize,
    dialler: Dialler,
    state: tokio::sync::Mutex<State>,
}

#[derive(Default)]
struct State {
    outbox: Option<mpsc::Sender<Outgoing>>,
    /// Whether the last connection was retired. Its replacement is not logged.
    is_retired: bool,
    failures: u32,
    not_before: Option<Instant>,
}

enum Outgoing {
    Request { id: u64, text: Utf8Bytes, waiter: Waiter },
    Cancel { id: u64 },
    Retire,
}

enum Waiter {
    Call(oneshot::Sender<Utf8Bytes>),
    Subscription(oneshot::Sender<Result<mpsc::Receiver<Utf8Bytes>, Utf8Bytes>>),
}

impl Waiter {
    fn is_closed(&self) -> bool {
        match self {
            Self::Call(waiter) => waiter.is_closed(),
            Self::Subscription(waiter) => waiter.is_closed(),
        }
    }
}

/// A subscription's stream of values, each as the text of a whole frame. The stream ends when the connection
/// closes. A slow reader loses values.
pub(crate) struct Channel {
    id: u64,
    values: mpsc::Receiver<Utf8Bytes>,
    outbox: mpsc::Sender<Outgoing>,
}

impl Channel {
    /// Returns the next frame, or `None` once the server has ended the stream or the connection has closed.
    pub(crate) async fn next(&mut self) -> Option<Utf8Bytes> {
        self.values.recv().await
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        // Best effort: if the outbox is full, the server keeps sending events and the client ignores them.
        let _ = self.outbox.try_send(Outgoing::Cancel { id: self.id });
    }
}

impl Socket {
    /// Creates the socket without connecting.
    pub(crate) fn new(url: Url, authorization: Option<HeaderValue>, max_message: usize) -> Self {
        Self {
            url,
            authorization,
            max_message,
            dialler: Dialler::default(),
            state: tokio::sync::Mutex::default(),
        }
    }

    /// Makes the next request connect anew, beginning with another address. Subscriptions end, and the old connection
    /// closes after its last call.
    pub(crate) async fn retire(&self) {
        let mut state = self.state.lock().await;
        self.dialler.rotate();
        let Some(outbox) = state.outbox.take() else { return };
        state.is_retired = true;
        // The outbox may be full.
        tokio::spawn(async move { send(&outbox, Outgoing::Retire).await });
    }

    /// Sends a request and waits for the response frame.
    pub(crate) async fn call(&self, id: u64, text: Utf8Bytes) -> Result<Utf8Bytes, NoAnswer> {
        round_trip(&self.connected().await?, id, text).await
    }

    /// Opens a subscription.
    pub(crate) async fn subscribe(&self, id: u64, method: &str, text: Utf8Bytes) -> Result<Channel, DaError> {
        let unavailable = |error| match error {
            NoAnswer::NotSent(why) | NoAnswer::Lost(why) => DaError::Unavailable(why),
        };
        let outbox = self.connected().await.map_err(unavailable)?;
        let (waiter, answer) = oneshot::channel();
        let request = Outgoing::Request { id, text, waiter: Waiter::Subscription(waiter) };
        send(&outbox, request).await.map_err(unavailable)?;
        match answer.await {
            Ok(Ok(values)) => Ok(Channel { id, values, outbox }),
            Ok(Err(frame)) => {
                let error = rpc::response::<IgnoredAny>(method, frame.as_bytes()).err();
                Err(error
                    .unwrap_or_else(|| DaError::Other(format!("the response to {method} has no channel"))))
            }
            Err(_) => Err(DaError::Unavailable("the connection was closed".to_owned())),
        }
    }

    /// Returns the outbox of the current connection, connecting first if necessary. Fails at once during the
    /// reconnect backoff.
    async fn connected(&self) -> Result<mpsc::Sender<Outgoing>, NoAnswer> {
        let mut state = self.state.lock().await;
        if let Some(outbox) = state.outbox.as_ref().filter(|outbox| !outbox.is_closed()) {
            return Ok(outbox.clone());
        }
        state.outbox = None;
        if state.not_before.is_some_and(|instant| Instant::now() < instant) {
            return Err(NoAnswer::NotSent("not connected: waiting before the next attempt".to_owned()));
        }
        // `pause` is the backoff after a failed dial. A successful dial starts a short backoff too. Otherwise
        // a server that closes each new connection at once would cause a busy loop.
        let pause = MIN_BACKOFF.saturating_mul(1 << state.failures.min(9)).min(MAX_BACKOFF);
        let is_replacement = std::mem::take(&mut state.is_retired);
        match self.dial().await {
            Ok((stream, last_read)) => {
                if !is_replacement {
                    info!(url = %self.url.origin().ascii_serialization(), "connected to the DA layer");
                }
                let (outbox, requests) = mpsc::channel(OUTBOX);
                tokio::spawn(run(stream, last_read, requests));
                state.outbox = Some(outbox.clone());
                state.failures = 0;
                state.not_before = Some(Instant::now() + MIN_BACKOFF);
                Ok(outbox)
            }
            Err(why) => {
                state.failures += 1;
                state.not_before = Some(Instant::now() + pause);
                warn!(%why, failures = state.failures, "cannot connect to the DA layer by WebSocket: retrying");
                Err(NoAnswer::NotSent(why))
            }
        }
    }

    async fn dial(&self) -> Result<(WebSocketStream<MaybeTlsStream<TrackedStream>>, LastRead), String> {
        let mut request = self.url.as_str().into_client_request().map_err(|error| error.to_string())?;
        request.headers_mut().insert(USER_AGENT, HeaderValue::from_static(baton_ports::http::USER_AGENT));
        if let Some(authorization) = &self.authorization {
            request.headers_mut().insert(AUTHORIZATION, authorization.clone());
        }
        let limit = Some(self.max_message);
        let config = WebSocketConfig::default().max_message_size(limit).max_frame_size(limit);
        let last_read: LastRead = Arc::new(Mutex::new(Instant::now()));
        let host = self.url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let port = self.url.port_or_known_default().unwrap_or(80);
        let tracked = last_read.clone();
        let dial = async move {
            let stream = self.dialler.connect_to(host, port).await?;
            let stream = TrackedStream { stream, last_read: tracked };
            client_async_tls_with_config(request, stream, Some(config), None).await
        };
        match timeout(DIAL_WITHIN, dial).await {
            Ok(Ok((stream, _))) => Ok((stream, last_read)),
            Ok(Err(error)) => Err(rpc::shorten(&error.to_string())),
            Err(_) => Err(format!("no connection within {DIAL_WITHIN:?}")),
        }
    }
}

async fn round_trip(
    outbox: &mpsc::Sender<Outgoing>,
    id: u64,
    text: Utf8Bytes,
) -> Result<Utf8Bytes, NoAnswer> {
    let (waiter, answer) = oneshot::channel();
    send(outbox, Outgoing::Request { id, text, waiter: Waiter::Call(waiter) }).await?;
    let mut cancel_on_drop = CancelOnDrop { id, outbox, waits: true };
    let answer = answer.await;
    cancel_on_drop.waits = false;
    answer.map_err(|_| NoAnswer::Lost("the connection was closed".to_owned()))
}

/// Cancels a request on the server if the caller stops waiting. Otherwise an unwanted response of many
/// megabytes would delay the responses behind it.
struct CancelOnDrop<'a> {
    id: u64,
    outbox: &'a mpsc::Sender<Outgoing>,
    waits: bool,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        if self.waits {
            let _ = self.outbox.try_send(Outgoing::Cancel { id: self.id });
        }
    }
}

async fn send(outbox: &mpsc::Sender<Outgoing>, outgoing: Outgoing) -> Result<(), NoAnswer> {
    outbox.send(outgoing).await.map_err(|_| NoAnswer::NotSent("the connection was closed".to_owned()))
}

/// The time when bytes were last received.
type LastRead = Arc<Mutex<Instant>>;

/// A TCP stream that records when bytes arrive. This keeps the idle timeout from firing while a large message
/// is being received.
struct TrackedStream {
    stream: TcpStream,
    last_read: LastRead,
}

impl AsyncRead for TrackedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        if buf.filled().len() > before {
            *self.last_read.lock() = Instant::now();
        }
        polled
    }
}

impl AsyncWrite for TrackedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// The pending requests and open subscriptions of one connection.
#[derive(Default)]
struct Pending {
    requests: BTreeMap<u64, Waiter>,
    channels: BTreeMap<u64, mpsc::Sender<Utf8Bytes>>,
    /// Whether the connection only finishes its calls.
    is_retired: bool,
}

impl Pending {
    fn retire(&mut self) {
        self.is_retired = true;
        self.channels.clear();
    }
}

/// Drives one connection until it closes or all outbox senders are dropped. Pending callers then find their
/// channels closed.
async fn run<S>(stream: WebSocketStream<S>, last_read: LastRead, requests: mpsc::Receiver<Outgoing>)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (sink, stream) = stream.split();
    let waiting = Arc::new(Mutex::new(Pending::default()));
    let why = tokio::select! {
        biased;
        why = read(stream, &last_read, &waiting) => why,
        why = write(sink, requests, &waiting) => why,
    };
    debug!(%why, "the WebSocket connection to the DA layer was closed");
}

async fn write<S>(
    mut sink: SplitSink<WebSocketStream<S>, Message>,
    mut requests: mpsc::Receiver<Outgoing>,
    waiting: &Mutex<Pending>,
) -> String
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut pings = interval(PING_INTERVAL);
    loop {
        let message = tokio::select! {
            biased;
            _ = pings.tick() => Message::Ping(bytes::Bytes::new()),
            outgoing = requests.recv() => match outgoing {
                None => return "no longer needed".to_owned(),
                Some(Outgoing::Cancel { id }) => Message::text(cancellation(id)),
                Some(Outgoing::Retire) => {
                    waiting.lock().retire();
                    continue;
                }
                Some(Outgoing::Request { id, text, waiter }) => {
                    let requests = &mut waiting.lock().requests;
                    // Remove the entries of callers that have stopped waiting.
                    requests.retain(|_, waiter| !waiter.is_closed());
                    requests.insert(id, waiter);
                    Message::Text(text)
                }
            },
        };
        if let Err(error) = sink.send(message).await {
            return error.to_string();
        }
    }
}

fn cancellation(id: u64) -> String {
    format!(r#"{{"jsonrpc":"2.0","method":"xrpc.cancel","params":[{id}]}}"#)
}

async fn read<S>(
    mut stream: SplitStream<WebSocketStream<S>>,
    last_read: &Mutex<Instant>,
    waiting: &Mutex<Pending>,
) -> String
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    loop {
        match timeout(IDLE_TIMEOUT, stream.next()).await {
            // A large message is still being received.
            Err(_) if last_read.lock().elapsed() < IDLE_TIMEOUT => {}
            Err(_) => return format!("no message for {IDLE_TIMEOUT:?}"),
            Ok(None | Some(Ok(Message::Close(_)))) => return "closed by the server".to_owned(),
            Ok(Some(Err(error))) => return error.to_string(),
            Ok(Some(Ok(Message::Text(text)))) => {
                if let Err(error) = dispatch(text, &mut waiting.lock()) {
                    return format!("not JSON-RPC: {error}");
                }
            }
            Ok(Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Binary(_) | Message::Frame(_)))) => {}
        }
    }
}

/// Routes a frame to the pending request or subscription that it belongs to.
fn dispatch(text: Utf8Bytes, waiting: &mut Pending) -> Result<(), serde_json::Error> {
    #[derive(Deserialize)]
    struct Frame {
        #[serde(default)]
        jsonrpc: Option<IgnoredAny>,
        #[serde(default)]
        id: Option<u64>,
        #[serde(default)]
        method: Option<String>,
    }
    let frame: Frame = serde_json::from_str(&text)?;
    match (frame.method.as_deref(), frame.id) {
        (Some("xrpc.ch.val"), _) => dispatch_value(text, waiting)?,
        (Some("xrpc.ch.close"), _) => {
            #[derive(Deserialize)]
            struct Close {
                params: (u64,),
            }
            let close: Close = serde_json::from_str(&text)?;
            waiting.channels.remove(&close.params.0);
        }
        (Some(method), _) => debug!(method, "ignoring an unknown call from the DA layer"),
        (None, Some(id)) => match waiting.requests.remove(&id) {
            Some(Waiter::Call(waiter)) => {
                let _ = waiter.send(text);
            }
            Some(Waiter::Subscription(_)) if waiting.is_retired => {}
            Some(Waiter::Subscription(waiter)) => {
                let opened = rpc::response::<u64>("subscribe", text.as_bytes()).map(|channel| {
                    let (values, receiver) = mpsc::channel(EVENT_BUFFER);
                    waiting.channels.insert(channel, values);
                    receiver
                });
                let _ = waiter.send(opened.map_err(|_| text));
            }
            None => debug!(id, "ignoring a late response"),
        },
        (None, None) if frame.jsonrpc.is_some() => debug!("ignoring a response without an id"),
        // A gateway has replied to one of the calls, which would otherwise wait for its timeout.
        (None, None) => return Err(serde::de::Error::missing_field("jsonrpc")),
    }
    Ok(())
}

fn dispatch_value(text: Utf8Bytes, waiting: &mut Pending) -> Result<(), serde_json::Error> {
    #[derive(Deserialize)]
    struct Value {
        params: (u64, IgnoredAny),
    }
    let value: Value = serde_json::from_str(&text)?;
    let channel = value.params.0;
    match waiting.channels.get(&channel).map(|values| values.try_send(text)) {
        None | Some(Ok(())) => {}
        Some(Err(TrySendError::Full(_))) => warn!(channel, "dropping an event: a subscriber is too slow"),
        Some(Err(TrySendError::Closed(_))) => {
            waiting.channels.remove(&channel);
        }
    }
    Ok(())
}

#[cfg(test)]
mod gateway_tests;
#[cfg(test)]
mod tests;
