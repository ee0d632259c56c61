//! Serves a WebSocket connection: responses to requests, interleaved with subscription notifications.

use std::collections::HashMap;
use std::sync::Arc;

use alloy_primitives::{B128, hex};
use axum::extract::ws::{Message, WebSocket};
use serde_json::{Value, json};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, broadcast, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use super::error::RpcError;
use super::logs::LogQuery;
use super::params::Params;
use super::respond::Request;
use super::{Api, blocks, to_json};
use crate::execution;
use crate::tx::Sent;

/// Maximum number of subscriptions per connection.
const MAX_SUBSCRIPTIONS: usize = 100;

/// Maximum number of undelivered notifications. The connection is closed if a slow client exceeds this limit.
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
        let mut params = Params::new(params)?;
        let kind: String = params.next()?;
        let id = hex::encode_prefixed(B128::from(*uuid::Uuid::new_v4().as_bytes()));
        let (notifications, broken) = (self.notifications.clone(), Arc::clone(&self.broken));
        // Subscribe before spawning the task, so that no event is missed if the task starts late.
        let (mut heads, pool) = (api.shared.head.subscribe(), api.shared.pool.subscribe());
        let seen = *heads.borrow_and_update();
        let feed = Feed { api: api.clone(), id: id.clone(), notifications, broken };
        let task = match kind.as_str() {
            "newHeads" => tokio::spawn(feed.blocks(heads, seen, None)),
            "logs" => {
                let query = params.optional::<LogQuery>()?.unwrap_or_default();
                tokio::spawn(feed.blocks(heads, seen, Some(query.into())))
            }
            "newPendingTransactions" => tokio::spawn(feed.pending(pool, params.optional()?.unwrap_or(false))),
            // The node never reports itself as syncing, so this subscription has no events.
            "syncing" => tokio::spawn(std::future::pending()),
            other => {
                let name: String = other.chars().take(100).collect();
                let reason = format!("no \"{name}\" subscription in eth namespace");
                return Err(RpcError::new(-32601, reason));
            }
        };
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

/// The sender of one subscription's notifications.
struct Feed {
    api: Api,
    id: String,
    notifications: mpsc::Sender<Vec<u8>>,
    broken: Arc<Notify>,
}

impl Feed {
    /// Queues a notification. If the client reads too slowly, returns `false` and closes the connection, so
    /// that the client notices that it has missed notifications.
    fn send(&self, result: &Value) -> bool {
        let params = json!({ "subscription": self.id, "result": result });
        let message = json!({ "jsonrpc": "2.0", "method": "eth_subscription", "params": params });
        let is_queued = self.notifications.try_send(message.to_string().into_bytes()).is_ok();
        if !is_queued {
            self.broken.notify_one();
        }
        is_queued
    }

    /// Sends the header of each block after `seen`. With a filter, sends the block's matching logs instead.
    async fn blocks(self, mut heads: watch::Receiver<u64>, mut seen: u64, filter: Option<Arc<LogQuery>>) {
        while heads.changed().await.is_ok() {
            let head = *heads.borrow_and_update();
            // Adjust `seen` in two cases. After a rollback, lower it to the head, so that re-executed blocks
            // are reported again. After a snapshot import, raise it to skip the blocks that this node does
            // not have.
            let Ok(first) = execution::first_block(self.api.backend.as_ref()) else { return };
            seen = seen.min(head).max(first.saturating_sub(1));
            while seen < head {
                let (api, filter, number) = (self.api.clone(), filter.clone(), seen + 1);
                let found = self.api.blocking(move || match filter {
                    Some(filter) => api
                        .logs_between(&filter, number, number)?
                        .iter()
                        .map(to_json)
                        .collect::<Result<Vec<_>, _>>(),
                    None => {
                        let block = execution::block_record(api.backend.as_ref(), number)?;
                        block.iter().map(|block| to_json(blocks::header(block))).collect()
                    }
                });
                match found.await {
                    Ok(found) if found.iter().all(|result| self.send(result)) => seen += 1,
                    Ok(_) => return,
                    // The block cannot be reported. Close the connection, so that the client notices that it
                    // has missed notifications.
                    Err(_) => return self.broken.notify_one(),
                }
            }
        }
    }

    /// Sends each new pending transaction, in full or as a hash.
    async fn pending(self, mut feed: broadcast::Receiver<Arc<Sent>>, full: bool) {
        loop {
            let tx = match feed.recv().await {
                Ok(tx) => tx,
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => return,
            };
            let result = match full {
                true => to_json(blocks::pending((*tx).clone())),
                false => to_json(tx.tx_hash()),
            };
            if !result.is_ok_and(|result| self.send(&result)) {
                return;
            }
        }
    }
}
