//! Serves a WebSocket connection: responses to requests, interleaved with subscription notifications.
//!
//! A subscription produces its next notifications only after the connection has taken the previous ones. If it
//! cannot continue, the connection is closed with the reason, so that the client notices the gap. A node that
//! stops answers the requests that it has read, and then closes the connection.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use alloy_primitives::{B128, hex};
use bytes::Bytes;
use futures::FutureExt;
use serde_json::value::RawValue;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::capacity::Capacity;
use super::error::RpcError;
use super::freshness::{Pass, reads_state};
use super::memory::Reservation;
use super::message::Incoming;
use super::params::Params;
use super::wire::{Ended, Wire};
use super::{Server, feed, subscriptions};

/// Maximum number of subscriptions per connection.
const MAX_SUBSCRIPTIONS: usize = 100;

/// Maximum number of `eth_sendRawTransactionSync` requests per connection that wait in the background.
const MAX_WAITING: usize = 100;

/// Maximum number of messages, and their total size, that a connection reads ahead to share a pass of the read
/// barrier. The last message may exceed the size.
const MAX_AHEAD: usize = 64;
const MAX_AHEAD_BYTES: usize = 64 << 10;

/// Maximum size of a subscription's parameters. The largest criteria that geth allows take about 320 kB.
const MAX_PARAMS_BYTES: usize = 512 << 10;

/// The memory that a subscription is charged in addition to its parameters.
const SUBSCRIPTION_BYTES: usize = 512;

/// Time between two attempts to reserve memory for notifications.
const MEMORY_RETRY: Duration = Duration::from_millis(50);

/// Time for which a stopping node waits for the receipts that a connection has requested.
const STOP_GRACE: Duration = Duration::from_secs(1);

impl Server {
    /// Closes all WebSocket connections with code 1001, including later ones, and waits until they have ended.
    pub async fn close_sockets(&self) {
        self.capacity().stopping().send_replace(true);
        self.capacity().stopping().closed().await;
    }
}

async fn until_stop(server: &Server) {
    let mut stopping = server.capacity().stopping().subscribe();
    // The server holds the sender, so the channel stays open.
    let _ = stopping.wait_for(|is_stopping| *is_stopping).await;
}

/// Serves one connection until it closes.
pub(super) async fn serve(server: Server, stream: impl AsyncRead + AsyncWrite + Unpin) {
    // `close_sockets` waits for this receiver.
    let _open = server.capacity().stopping().subscribe();
    let mut wire = Wire::new(stream, server.config().request_bytes, server.capacity().socket_memory()).await;
    let Err(Ended) = exchange(&server, &mut wire).await;
    wire.finish().await;
}

async fn exchange(
    server: &Server,
    wire: &mut Wire<impl AsyncRead + AsyncWrite + Unpin>,
) -> Result<Infallible, Ended> {
    let mut subscriptions = Subscriptions::default();
    let mut waiting: JoinSet<Option<Bytes>> = JoinSet::new();
    let (mut received, mut pass) = (VecDeque::new(), Pass::default());
    let mut stop = pin!(until_stop(server));
    let mut grace = pin!(async {
        until_stop(server).await;
        tokio::time::sleep(STOP_GRACE).await;
    });
    let mut is_stopping = false;
    while !is_stopping || !received.is_empty() || !waiting.is_empty() {
        // The branches are polled in random order, so that neither requests nor notifications starve.
        let messages = tokio::select! {
            () = &mut stop, if !is_stopping => {
                is_stopping = true;
                continue;
            }
            () = &mut grace, if is_stopping => break,
            notifications = subscriptions.next() => notifications,
            Some(done) = waiting.join_next() => {
                done.map(Vec::from_iter).map_err(|error| RpcError::internal(&error))
            }
            message = wire.receive(), if received.is_empty() && !is_stopping => {
                match message? {
                    Some(first) => (received, pass) = (read_ahead(server, wire, first).await?, Pass::default()),
                    None => wire.check().await?,
                }
                continue;
            }
            Some((incoming, reservation)) = async { received.pop_front() } => {
                if waits_for_a_block(&incoming) && waiting.len() < MAX_WAITING {
                    let server = server.clone();
                    waiting.spawn(async move {
                        let _reservation = reservation;
                        server.respond(incoming, None).await
                    });
                    continue;
                }
                Ok(Vec::from_iter(server.respond_in_pass(incoming, Some(&mut subscriptions), &mut pass).await))
            }
        };
        match messages {
            Ok(messages) => wire.send(messages).await?,
            Err(_) if is_stopping => break,
            Err(error) => return Err(wire.end(CloseCode::Error, &error.message)),
        }
    }
    Err(wire.end(CloseCode::Away, &RpcError::stopping().message))
}

/// Parses a message. If it has to wait for the read barrier, also takes the messages that have already arrived.
/// Otherwise each of them would wait for a round trip of its own.
async fn read_ahead(
    server: &Server,
    wire: &mut Wire<impl AsyncRead + AsyncWrite + Unpin>,
    first: Bytes,
) -> Result<VecDeque<(Incoming, Reservation)>, Ended> {
    let (mut received, mut bytes, mut next) = (VecDeque::new(), 0, Some(first));
    while let Some(message) = next.take() {
        bytes += message.len();
        let mut reservation = server.capacity().request_memory();
        let incoming = server.parse(vec![message], &mut reservation).await;
        let waits = !received.is_empty()
            || (server.config().reads.must_wait()
                && incoming.requests.iter().any(|request| reads_state(&request.method)));
        received.push_back((incoming, reservation));
        if waits && received.len() < MAX_AHEAD && bytes < MAX_AHEAD_BYTES {
            next = wire.receive().now_or_never().transpose()?.flatten();
        }
    }
    Ok(received)
}

/// Returns whether the message is one `eth_sendRawTransactionSync`. That method can take a minute, so it runs
/// in the background, where it does not block later requests.
fn waits_for_a_block(incoming: &Incoming) -> bool {
    let is_sync = incoming.requests.iter().all(|request| request.method == "eth_sendRawTransactionSync");
    is_sync && !incoming.is_batch && incoming.refusal.is_none()
}

/// The source of one subscription's results.
enum Feed {
    Embedded(Box<subscriptions::Feed>),
    External(Box<feed::Feed>),
}

impl Feed {
    /// Passes the next notifications, if there are any, to the connection.
    async fn forward(
        &mut self,
        capacity: &Capacity,
        head: &str,
        sender: &mpsc::Sender<Vec<Bytes>>,
    ) -> Result<(), RpcError> {
        match self {
            Self::Embedded(feed) => {
                feed.ready().await?;
                // Only the subscription that holds the channel's slot has a chunk in memory.
                let permit = sender.reserve().await.map_err(|error| RpcError::internal(&error))?;
                let results = feed.read().await?;
                while !results.is_empty() {
                    match notifications(capacity, head, &results) {
                        Ok(notifications) => {
                            permit.send(notifications);
                            break;
                        }
                        Err(_) if feed.has_small_chunks() => tokio::time::sleep(MEMORY_RETRY).await,
                        Err(error) => return Err(error),
                    }
                }
                Ok(())
            }
            // These results arrive unasked, so they must be charged before they wait for the channel.
            Self::External(feed) => {
                let notifications = notifications(capacity, head, &feed.next().await?)?;
                sender.send(notifications).await.map_err(|error| RpcError::internal(&error))
            }
        }
    }
}

/// The subscriptions of one connection. They end when this is dropped.
pub(super) struct Subscriptions {
    by_id: HashMap<String, AbortHandle>,
    /// One task per subscription. A task ends only if it fails or is aborted.
    tasks: JoinSet<Result<Infallible, RpcError>>,
    sender: mpsc::Sender<Vec<Bytes>>,
    notifications: mpsc::Receiver<Vec<Bytes>>,
}

impl Default for Subscriptions {
    fn default() -> Self {
        let (sender, notifications) = mpsc::channel(1);
        Self { by_id: HashMap::new(), tasks: JoinSet::new(), sender, notifications }
    }
}

impl Subscriptions {
    /// Starts a subscription and returns its id.
    pub(super) fn begin(&mut self, server: &Server, params: Option<&RawValue>) -> Result<String, RpcError> {
        if self.by_id.len() >= MAX_SUBSCRIPTIONS {
            return Err(RpcError::limit("too many subscriptions"));
        }
        let params_bytes = params.map_or(0, |params| params.get().len());
        if params_bytes > MAX_PARAMS_BYTES {
            return Err(RpcError::params(format!("the parameters exceed {MAX_PARAMS_BYTES} bytes")));
        }
        let capacity = server.capacity().clone();
        let counted = capacity.begin_subscription()?;
        let mut reservation = capacity.socket_memory();
        reservation.grow_to(SUBSCRIPTION_BYTES + params_bytes)?;
        let mut feed = match server {
            Server::Embedded(api) => Feed::Embedded(Box::new(api.subscription(Params::parse(params)?)?)),
            Server::External(gateway) => {
                Feed::External(Box::new(gateway.subscription(Params::parse(params)?)?))
            }
        };
        let id = hex::encode_prefixed(B128::from(*uuid::Uuid::new_v4().as_bytes()));
        let head = format!(
            r#"{{"jsonrpc":"2.0","method":"eth_subscription","params":{{"subscription":"{id}","result":"#
        );
        // This subscription reports on the node itself, so it stays true during a stall.
        let is_about_node = Params::parse(params)?.next::<String>()? == "syncing";
        let sender = self.sender.clone();
        let task = self.tasks.spawn(async move {
            let _held = (reservation, counted);
            let mut stalled = pin!(capacity.stalled().notified());
            loop {
                tokio::select! {
                    biased;
                    () = &mut stalled, if !is_about_node => {
                        return Err(RpcError::unavailable("this node does not follow the chain: use another one"));
                    }
                    forwarded = feed.forward(&capacity, &head, &sender) => forwarded?,
                }
            }
        });
        self.by_id.insert(id.clone(), task);
        Ok(id)
    }

    /// Cancels a subscription.
    pub(super) fn end(&mut self, params: Option<&RawValue>) -> Result<bool, RpcError> {
        let id: String = Params::parse(params)?.next()?;
        self.by_id.remove(&id).ok_or_else(|| RpcError::server("subscription not found"))?.abort();
        Ok(true)
    }

    /// Waits for the next notifications. This method is cancel safe.
    ///
    /// # Errors
    ///
    /// Returns the error of a subscription that cannot continue, after its last notifications.
    pub(super) async fn next(&mut self) -> Result<Vec<Bytes>, RpcError> {
        loop {
            tokio::select! {
                biased;
                Some(notifications) = self.notifications.recv() => return Ok(notifications),
                Some(ended) = self.tasks.join_next() => match ended {
                    Ok(Err(error)) => return Err(error),
                    Err(error) if error.is_panic() => return Err(RpcError::internal(&error)),
                    Err(_) => {}
                },
            }
        }
    }
}

/// Wraps each result in a notification that begins with `head`. All of them share one budgeted buffer.
fn notifications(capacity: &Capacity, head: &str, results: &[Box<RawValue>]) -> Result<Vec<Bytes>, RpcError> {
    let (mut buffer, mut ranges) = (capacity.answer_buffer(), Vec::with_capacity(results.len()));
    for result in results {
        let start = buffer.len();
        [head, result.get(), "}}"].iter().try_for_each(|part| buffer.push(part.as_bytes()))?;
        ranges.push(start..buffer.len());
    }
    let all = buffer.freeze();
    Ok(ranges.into_iter().map(|range| all.slice(range)).collect())
}
