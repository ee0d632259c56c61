//! Serves a WebSocket connection: responses to requests, interleaved with subscription notifications.

use std::collections::HashMap;
use std::sync::Arc;

use alloy_primitives::{B128, hex};
use axum::extract::ws::{Message, WebSocket};
use serde_json::{Value, json};
use tokio::sync::{Notify, mpsc};
use tokio::task::{AbortHandle, JoinSet};

use super::Api;
use super::error::RpcError;
use super::params::Params;
use super::respond::Request;
use super::subscriptions::Feed;

/// Maximum number of subscriptions per connection.
const MAX_SUBSCRIPTIONS: usize = 100;

/// Maximum number of undelivered notifications. Subscriptions pause at this limit.
const MAX_NOTIFICATIONS: usize = 1_000;

/// Maximum number of `eth_sendRawTransactionSync` requests per connection that wait in the background.
const MAX_WAITING: usize = 100;

/// The subscriptions of one connection.
pub(super) struct Subscriptions {
    tasks: HashMap<String, AbortHandle>,
    notifications: mpsc::Sender<Vec<u8>>,
    /// Signalled when a notification cannot be delivered.
    broken: Arc<Notify>,
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        self.tasks.values().for_each(AbortHandle::abort);
    }
}

/// Serves one connection until it closes.
pub(super) async fn serve(api: Api, mut socket: WebSocket) {
    let (sender, mut notifications) = mpsc::channel::<Vec<u8>>(MAX_NOTIFICATIONS);
    let broken = Arc::new(Notify::new());
    let mut subscriptions = Subscriptions::new(sender, Arc::clone(&broken));
    let mut waiting: JoinSet<Option<Vec<u8>>> = JoinSet::new();
    loop {
        let answer = tokio::select! {
            biased;
            () = broken.notified() => break,
            Some(notification) = notifications.recv() => Some(notification),
            Some(done) = waiting.join_next() => done.ok().flatten(),
            message = socket.recv() => {
                let body = match &message {
                    Some(Ok(Message::Text(text))) => text.as_bytes(),
                    Some(Ok(Message::Binary(bytes))) => &bytes[..],
                    Some(Ok(Message::Ping(_) | Message::Pong(_))) => continue,
                    Some(Ok(Message::Close(_)) | Err(_)) | None => break,
                };
                match waits_for_a_block(body).filter(|_| waiting.len() < MAX_WAITING) {
                    Some(request) => {
                        let api = api.clone();
                        waiting.spawn(async move { api.respond_to(request, None).await });
                        None
                    }
                    None => api.respond(body, Some(&mut subscriptions)).await,
                }
            }
        };
        let Some(answer) = answer else { continue };
        let text = String::from_utf8(answer).expect("JSON is text");
        if socket.send(Message::Text(text.into())).await.is_err() {
            break;
        }
    }
}

/// Returns the request if it is `eth_sendRawTransactionSync`. That method can take a minute, so the caller
/// runs it in the background, where it does not block later requests.
fn waits_for_a_block(body: &[u8]) -> Option<Request> {
    let request = Request::read(std::str::from_utf8(body).ok()?.trim_start())?;
    (request.method.as_deref() == Some("eth_sendRawTransactionSync")).then_some(request)
}

impl Subscriptions {
    /// Creates an empty set. `broken` is signalled when a notification cannot be delivered.
    pub(super) fn new(notifications: mpsc::Sender<Vec<u8>>, broken: Arc<Notify>) -> Self {
        Self { tasks: HashMap::new(), notifications, broken }
    }

    /// Starts a subscription and returns its id.
    pub(super) fn begin(&mut self, api: &Api, params: Value) -> Result<Value, RpcError> {
        self.tasks.retain(|_, task| !task.is_finished());
        if self.tasks.len() >= MAX_SUBSCRIPTIONS {
            return Err(RpcError::limit("too many subscriptions"));
        }
        let feed = api.subscription(Params::new(params)?)?;
        let id = hex::encode_prefixed(B128::from(*uuid::Uuid::new_v4().as_bytes()));
        let task =
            tokio::spawn(notify(feed, id.clone(), self.notifications.clone(), Arc::clone(&self.broken)));
        self.tasks.insert(id.clone(), task.abort_handle());
        Ok(id.into())
    }

    /// Cancels a subscription.
    pub(super) fn end(&mut self, params: Value) -> Result<Value, RpcError> {
        let id: String = Params::new(params)?.next()?;
        let task = self.tasks.remove(&id).ok_or_else(|| RpcError::server("subscription not found"))?;
        task.abort();
        Ok(true.into())
    }
}

/// Queues a feed's notifications. If the feed fails, closes the connection, so that the client notices the gap.
async fn notify(mut feed: Feed, id: String, notifications: mpsc::Sender<Vec<u8>>, broken: Arc<Notify>) {
    while let Ok(chunk) = feed.next().await {
        for result in chunk {
            let params = json!({ "subscription": id, "result": result });
            let message = json!({ "jsonrpc": "2.0", "method": "eth_subscription", "params": params });
            if notifications.send(message.to_string().into_bytes()).await.is_err() {
                return;
            }
        }
    }
    broken.notify_one();
}
