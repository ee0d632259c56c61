//! Serves one WebSocket connection to the dev DA server: calls, subscriptions and keepalive pings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::ws::{Message, WebSocket};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt};
use serde_json::Value;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Semaphore, broadcast, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{interval, timeout};
use tracing::debug;

use super::rpc::{Request, RpcError, response};
use super::store::NewBlock;
use super::strict::{self, Permission};
use super::{ServerState, answer, methods};

/// Interval between pings.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Read and write timeout. Pings and pongs count as activity.
const IO_TIMEOUT: Duration = Duration::from_secs(30);
/// Capacity of the write queue, in frames.
const OUTBOX: usize = 16;
/// Maximum number of concurrent calls per connection. Reading pauses at the limit.
const MAX_CALLS: usize = 32;
/// Maximum number of subscriptions per connection.
const MAX_SUBSCRIPTIONS: usize = 64;

/// Serves a connection until it ends.
pub(super) async fn serve(socket: WebSocket, shared: Arc<ServerState>, permission: Permission) {
    let (sink, stream) = socket.split();
    let (out, outbox) = mpsc::channel(OUTBOX);
    let connection = Connection {
        shared: shared.clone(),
        permission,
        out,
        calls: Arc::new(Semaphore::new(MAX_CALLS)),
        tasks: JoinSet::new(),
        subscriptions: BTreeMap::new(),
        channels: 0,
    };
    tokio::select! {
        biased;
        () = shared.stopped() => {}
        () = write(sink, outbox) => {}
        () = connection.read(stream) => {}
    }
    debug!("a WebSocket connection ended");
}

async fn write(mut sink: SplitSink<WebSocket, Message>, mut outbox: mpsc::Receiver<Message>) {
    let mut pings = interval(PING_INTERVAL);
    loop {
        let message = tokio::select! {
            biased;
            _ = pings.tick() => Message::Ping(Bytes::new()),
            message = outbox.recv() => match message {
                Some(message) => message,
                None => return,
            },
        };
        if !matches!(timeout(IO_TIMEOUT, sink.send(message)).await, Ok(Ok(()))) {
            return;
        }
    }
}

struct Connection {
    shared: Arc<ServerState>,
    permission: Permission,
    out: mpsc::Sender<Message>,
    calls: Arc<Semaphore>,
    tasks: JoinSet<()>,
    /// The cancellation handle of each subscription, keyed by the id of its request.
    subscriptions: BTreeMap<String, oneshot::Sender<()>>,
    channels: u64,
}

impl Connection {
    async fn read(mut self, mut stream: SplitStream<WebSocket>) {
        // The WebSocket library replies to pings automatically.
        while let Ok(Some(Ok(message))) = timeout(IO_TIMEOUT, stream.next()).await {
            let open = match message {
                Message::Text(text) => self.dispatch(text.into()).await,
                Message::Binary(bytes) => self.dispatch(bytes).await,
                Message::Ping(_) | Message::Pong(_) => true,
                Message::Close(_) => false,
            };
            if !open {
                return;
            }
            while self.tasks.try_join_next().is_some() {}
        }
    }

    /// Dispatches one request. Returns `false` if the connection is closed.
    async fn dispatch(&mut self, text: Bytes) -> bool {
        let request = match Request::read(&text) {
            Ok(request) => request,
            Err(error) => return send(&self.out, response(None, &Err(error))).await,
        };
        match request.method.as_str() {
            "xrpc.cancel" => {
                self.cancel(&request);
                true
            }
            "blob.Subscribe" => self.subscribe(&request).await,
            _ => {
                let calls = Arc::clone(&self.calls);
                let permit = calls.acquire_owned().await.expect("the semaphore is never closed");
                let (shared, permission, out) = (self.shared.clone(), self.permission, self.out.clone());
                self.tasks.spawn(async move {
                    let (id, answer) = answer(&shared, permission, text).await;
                    if id.is_some() {
                        send(&out, response(id.as_ref(), &answer)).await;
                    }
                    drop(permit);
                });
                true
            }
        }
    }

    /// Cancels a subscription. Ordinary calls cannot be cancelled and still get their reply.
    fn cancel(&mut self, request: &Request<'_>) {
        if let Ok((id,)) = request.params::<(Value,)>(1) {
            // Dropping the sender stops the subscription task.
            self.subscriptions.remove(&id.to_string());
        }
    }

    async fn subscribe(&mut self, request: &Request<'_>) -> bool {
        self.subscriptions.retain(|_, end| !end.is_closed());
        let key = request.id.as_ref().map(Value::to_string);
        let namespace = self.permission.check(&request.method).and_then(|()| request.namespace());
        let opened = match (namespace, key) {
            (Err(error), _) => Err(error),
            (Ok(_), None) => Err(RpcError::invalid_request("invalid request: a subscription needs an id")),
            (Ok(_), Some(_)) if self.subscriptions.len() >= MAX_SUBSCRIPTIONS => {
                Err(RpcError::application("too many subscriptions on this connection"))
            }
            (Ok(namespace), Some(key)) => Ok((namespace, key)),
        };
        let (namespace, key) = match opened {
            Ok(opened) => opened,
            Err(error) => return send(&self.out, response(request.id.as_ref(), &Err(error))).await,
        };
        self.channels += 1;
        let channel = self.channels;
        // The order matters. Subscribe to the store before replying, so that no block is missed. Spawn the
        // task that sends events only after replying, so that the client gets the reply before the first
        // event.
        let blocks = self.shared.store.subscribe();
        let (end, ended) = oneshot::channel();
        self.subscriptions.insert(key, end);
        let answered = send(&self.out, response(request.id.as_ref(), &Ok(channel.to_string()))).await;
        let (shared, out) = (self.shared.clone(), self.out.clone());
        self.tasks.spawn(push(shared, blocks, namespace, channel, out, ended));
        answered
    }
}

/// Sends an event to a subscriber for every new block. A slow subscriber loses the oldest events.
async fn push(
    shared: Arc<ServerState>,
    mut blocks: broadcast::Receiver<NewBlock>,
    namespace: [u8; 29],
    channel: u64,
    out: mpsc::Sender<Message>,
    mut ended: oneshot::Receiver<()>,
) {
    loop {
        let block = tokio::select! {
            biased;
            _ = &mut ended => break,
            block = blocks.recv() => block,
        };
        match block {
            Ok(block) => {
                let store = shared.clone();
                let event = move || match store.strict {
                    Some(_) => strict::event(&store.store, block.height, namespace),
                    None => methods::event(&store.store, &block, namespace),
                };
                let event = shared.off_thread(event).await;
                let text =
                    format!(r#"{{"jsonrpc":"2.0","method":"xrpc.ch.val","params":[{channel},{event}]}}"#);
                if !send(&out, text).await {
                    return;
                }
            }
            Err(RecvError::Lagged(lost)) => debug!(lost, "a slow subscriber lost events"),
            Err(RecvError::Closed) => break,
        }
    }
    send(&out, format!(r#"{{"jsonrpc":"2.0","method":"xrpc.ch.close","params":[{channel}]}}"#)).await;
}

async fn send(out: &mpsc::Sender<Message>, text: String) -> bool {
    out.send(Message::text(text)).await.is_ok()
}
