//! The HTTP API of the key-value app.
//!
//! `POST /tx`, `POST /tx/batch`, `GET /kv`, `GET /store` and `GET /stats` return the same statuses and bodies
//! as ev-node's testapp, so its clients work unchanged. There are two differences: a transaction is accepted
//! only after it is on disk, and an oversized body is rejected instead of truncated.
//!
//! `POST /tx?wait=accepted|committed|executed[&timeout=5s]` waits for the given stage and reports the
//! transaction's progress as JSON. Followers accept transactions too. If a node cannot report a definite
//! outcome, its response identifies the leader.
//!
//! A response can include a height called `since`. It means that the transaction is not in any block at or
//! below that height. A client that retries passes the height back as `since=HEIGHT`. The node then needs to
//! check only the higher blocks to rule out a duplicate.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use axum::Router;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequestParts, Query, RawQuery};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use axum::routing::any;
use baton_messages::cluster::{GetCluster, LeaderHint};
use baton_messages::reads::Stage;
use baton_messages::sequencer::{AwaitError, AwaitTx, Level, PostTxs, Posted, Receipt, SubmitError};
use baton_messages::types::{Hash, Height, Tx};
use baton_ports::barrier::Reads;
use baton_ports::engine::kv::View;
use baton_storage::StoreError;
use bytes::Bytes;
use prometheus_client::metrics::counter::Counter;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tracing::{debug, error};

mod answer;
mod batcher;
mod browsers;
#[cfg(test)]
mod socket_tests;
#[cfg(test)]
mod tests;

use baton_base::body::{Budget, Unread};

use self::answer::{Answer, Stats, accepted, error_text, json_line, refusal, text, value};
pub use self::batcher::PostBatcher;
pub use self::browsers::refuse_foreign_pages;
use crate::da_limit::Meter;

/// Limits of the sequencer's queue.
#[derive(Clone, Debug)]
pub struct Queue {
    /// Maximum number of transactions.
    pub max_txs: usize,
    /// Maximum total size in bytes.
    pub max_bytes: usize,
    /// Maximum size of one transaction in bytes. It must fit into both a block and the queue.
    pub max_tx_bytes: usize,
    /// Maximum number of requests waiting for an outcome.
    pub max_waiting: usize,
}

/// An app's admission check, which returns the reason if it rejects a transaction. It may read the store.
pub type Admit = Arc<dyn Fn(&Tx) -> Result<(), String> + Send + Sync>;

/// Limits and timeouts of the API.
#[derive(Clone, Debug)]
pub struct Config {
    /// Maximum body size of `POST /tx`.
    pub max_tx_bytes: usize,
    /// Maximum body size of `POST /tx/batch`.
    pub max_batch_bytes: usize,
    /// Maximum number of transactions in a `POST /tx/batch`. The sequencer serves no other request while it
    /// checks a batch for duplicates, so a huge batch would delay other clients.
    pub max_batch_txs: usize,
    /// Timeout for receiving a request body. The same timeout then applies again to accepting the body's
    /// transactions.
    pub request_timeout: Duration,
    /// Timeout for `wait` if the request has no `timeout` parameter.
    pub default_wait: Duration,
    /// Maximum value of the `timeout` parameter.
    pub max_wait: Duration,
    /// Maximum number of concurrent requests. Further requests are rejected.
    pub max_requests: usize,
    /// Maximum total size of the request bodies in memory. Further requests are rejected.
    pub max_body_bytes: usize,
    /// Maximum number of concurrent `GET /store` requests. A few more may wait, and the rest are rejected.
    pub max_listings: usize,
    /// Maximum number of entries that `GET /store` returns.
    pub max_entries: usize,
    /// Maximum number of bytes that `GET /store` returns.
    pub max_listing_bytes: usize,
    /// Timeout for looking up the current leader.
    pub leader_within: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_tx_bytes: 1 << 20,
            max_batch_bytes: 4 << 20,
            max_batch_txs: 10_000,
            request_timeout: Duration::from_secs(10),
            default_wait: Duration::from_secs(10),
            max_wait: Duration::from_secs(60),
            max_requests: 8_192,
            max_body_bytes: 128 << 20,
            max_listings: 2,
            max_entries: 100_000,
            max_listing_bytes: 16 << 20,
            leader_within: Duration::from_millis(250),
        }
    }
}

impl Config {
    /// Returns the default configuration, adjusted to the limits of the queue.
    #[must_use]
    pub fn of(queue: &Queue) -> Self {
        let default = Self::default();
        let max_batch_txs = default.max_batch_txs.min(queue.max_txs);
        Self { max_tx_bytes: queue.max_tx_bytes, max_batch_txs, ..default }
    }
}

baton_ports::metrics! {
    /// Metrics of the API.
    pub struct Metrics {
        prefix "kv_http" {
            pub accepted: Counter => "txs_accepted", "Transactions accepted over HTTP";
            pub refused: Counter => "txs_refused", "Transactions refused over HTTP";
            pub overloaded: Counter => "overloaded", "Requests refused because too many were in progress";
        }
    }
}

/// The API's configuration and its links to the actors.
#[derive(Clone)]
pub struct KvHttp {
    /// The recipient of new transactions, normally the sequencer.
    pub post: Recipient<PostTxs>,
    /// Combines concurrent posts of single transactions into one message. If this field is set, such posts
    /// are not sent to `post`.
    pub gather: Option<Arc<PostBatcher>>,
    /// Reports when a transaction is committed or executed.
    pub await_tx: Recipient<AwaitTx>,
    /// Reports the current leader. `None` if no other node can be the leader.
    pub cluster: Option<Recipient<GetCluster>>,
    /// The key-value app's state. `None` if the node runs a different app, which provides its own routes.
    pub view: Option<View>,
    /// The barrier that requests pass before they read that state.
    pub reads: Reads,
    /// The app's admission check.
    pub admit: Option<Admit>,
    pub config: Config,
    pub metrics: Metrics,
}

baton_ports::debug_with!(KvHttp { config });

/// Number of `GET /store` requests that may wait, as a multiple of `max_listings`.
const WAITERS_PER_LISTING: usize = 4;

/// State shared by the request handlers.
struct Api {
    http: KvHttp,
    meter: Meter,
    requests: Semaphore,
    bodies: Budget,
    listings: Semaphore,
    listings_and_waiting: Semaphore,
}

impl Deref for Api {
    type Target = KvHttp;

    fn deref(&self) -> &KvHttp {
        &self.http
    }
}

impl Api {
    /// Waits at the read barrier. On failure, returns the HTTP response to send.
    async fn catch_up(&self) -> Result<(), Response> {
        let Err(error) = self.reads.wait(Stage::Executed).await else { return Ok(()) };
        let answer = Answer::without_hash("not_ready").with_reason(error.for_client());
        Err(self.respond_with_leader(answer, StatusCode::SERVICE_UNAVAILABLE).await)
    }

    /// Reads the app's state on a blocking thread, so that a slow disk does not delay other requests.
    async fn read<T: Send + 'static>(
        &self,
        what: impl FnOnce(&View) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, String> {
        let view = self.view.clone().ok_or("this node does not run the key-value app")?;
        #[allow(clippy::disallowed_methods, reason = "the HTTP server is no part of the simulation")]
        let read = tokio::task::spawn_blocking(move || what(&view).map_err(|error| error.to_string()));
        read.await.unwrap_or_else(|failed| Err(failed.to_string()))
    }
}

/// Gives a handler access to the API and holds one of the `max_requests` permits until dropped. Refuses
/// foreign web pages.
///
/// This is an extractor because extractors are cheaper than middleware.
struct Admitted(Arc<Api>);

impl FromRequestParts<Arc<Api>> for Admitted {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Response> {
        if let Some(reason) = browsers::refusal(&parts.headers) {
            return Err(error_text(StatusCode::FORBIDDEN, reason));
        }
        let Ok(permit) = api.requests.try_acquire() else {
            api.metrics.overloaded.inc();
            return Err(refusal(StatusCode::TOO_MANY_REQUESTS, "full", "too many requests in progress"));
        };
        permit.forget();
        Ok(Self(api.clone()))
    }
}

impl Deref for Admitted {
    type Target = Api;

    fn deref(&self) -> &Api {
        &self.0
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.requests.add_permits(1);
    }
}

impl KvHttp {
    /// Builds the router. The server that runs it must limit connections and header sizes.
    ///
    /// With `meter`, a timeout also names the DA layer's limit on blocks.
    pub fn router(self, meter: Meter) -> Router {
        let mut routes = Router::new().route("/tx", any(post_tx)).route("/tx/batch", any(post_batch));
        if self.view.is_some() {
            routes = routes
                .route("/kv", any(get_value))
                .route("/store", any(get_store))
                .route("/stats", any(get_stats));
        }
        routes.fallback(|| async { error_text(StatusCode::NOT_FOUND, "404 page not found") }).with_state(
            Arc::new(Api {
                requests: Semaphore::new(self.config.max_requests),
                bodies: Budget::new(self.config.max_body_bytes),
                listings: Semaphore::new(self.config.max_listings),
                listings_and_waiting: Semaphore::new(self.config.max_listings * (1 + WAITERS_PER_LISTING)),
                http: self,
                meter,
            }),
        )
    }

    /// Submits transactions. On failure, returns the HTTP response to send.
    async fn accept(&self, txs: Vec<Tx>, since: Option<Height>) -> Result<Posted, Response> {
        let count = txs.len() as u64;
        if let Some(admit) = self.admit.clone() {
            self.check(admit, txs.clone()).await.inspect_err(|_| {
                self.metrics.refused.inc_by(count);
            })?;
        }
        let (post, within) = (PostTxs { txs, since }, self.config.request_timeout);
        let answer = match self.gather.as_ref().filter(|_| count == 1) {
            Some(gather) => gather.post(post, within).await,
            None => self.post.send(post).timeout(within).await,
        };
        let refused = match answer {
            // An app's pool refuses a post as a whole.
            Ok(Ok(posted)) => match posted.receipts.first() {
                Some(Receipt::Dropped(_, reason)) => {
                    refusal(StatusCode::BAD_REQUEST, "invalid", reason.clone())
                }
                Some(Receipt::Queued(_) | Receipt::InChain(..)) | None => {
                    self.metrics.accepted.inc_by(count);
                    return Ok(posted);
                }
            },
            Ok(Err(error)) => self.refused(&error).await,
            Err(MailboxError::Timeout) => {
                let reason = format!(
                    "not accepted within {:?}, but it may be queued: sending it again is safe",
                    self.config.request_timeout
                );
                let answer = Answer::without_hash("unknown").with_reason(reason);
                // The outcome is unknown, so the transactions are not counted as rejected.
                return Err(self.respond_with_leader(answer, StatusCode::GATEWAY_TIMEOUT).await);
            }
            Err(MailboxError::Closed) => {
                let answer =
                    Answer::without_hash("not_ready").with_reason("this node is stopping".to_owned());
                self.respond_with_leader(answer, StatusCode::SERVICE_UNAVAILABLE).await
            }
        };
        self.metrics.refused.inc_by(count);
        Err(refused)
    }

    /// Runs the app's admission check on a blocking thread, so that a slow disk does not delay other
    /// requests.
    async fn check(&self, admit: Admit, txs: Vec<Tx>) -> Result<(), Response> {
        #[allow(clippy::disallowed_methods, reason = "the HTTP server is no part of the simulation")]
        let checked = tokio::task::spawn_blocking(move || txs.iter().try_for_each(|tx| admit(tx)));
        let checked = checked.await.unwrap_or_else(|failed| Err(failed.to_string()));
        checked.map_err(|reason| refusal(StatusCode::BAD_REQUEST, "invalid", reason))
    }

    /// Converts a submit error into an HTTP response.
    async fn refused(&self, error: &SubmitError) -> Response {
        let (status, word) = match error {
            SubmitError::QueueFull { .. } => (StatusCode::TOO_MANY_REQUESTS, "full"),
            SubmitError::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "too_large"),
            SubmitError::TooOld { .. } => (StatusCode::CONFLICT, "too_old"),
            SubmitError::Empty => return error_text(StatusCode::BAD_REQUEST, "Empty transaction"),
            SubmitError::NotReady(reason) => {
                let answer = Answer::without_hash("not_ready").with_reason(format!("not ready: {reason}"));
                return self.respond_with_leader(answer, StatusCode::SERVICE_UNAVAILABLE).await;
            }
        };
        refusal(status, word, error.to_string())
    }

    /// Builds a response that also identifies the leader, so that the client can retry there.
    async fn respond_with_leader(&self, answer: Answer, status: StatusCode) -> Response {
        answer.with_leader(self.leader().await).respond(status)
    }

    async fn leader(&self) -> Option<LeaderHint> {
        let reply = self.cluster.as_ref()?.send(GetCluster).timeout(self.config.leader_within);
        reply.await.ok()?.leader
    }

    /// Waits until an accepted transaction reaches the stage `wait`, and builds the response.
    async fn wait_and_respond(
        &self,
        hash: Hash,
        wait: Wait,
        timeout: Duration,
        receipt: Receipt,
        since: Height,
        meter: &Meter,
    ) -> Response {
        let dropped = |reason: String| {
            Answer::new("dropped", hash).with_reason(reason).respond(StatusCode::UNPROCESSABLE_ENTITY)
        };
        let level = match (wait, receipt) {
            (_, Receipt::Dropped(_, reason)) => return dropped(reason),
            (Wait::Accepted, Receipt::Queued(_)) => {
                return Answer::accepted(hash, since).respond(StatusCode::ACCEPTED);
            }
            (Wait::Accepted | Wait::Committed, Receipt::InChain(_, place)) => {
                return Answer::committed(hash, place).respond(StatusCode::OK);
            }
            (Wait::Committed, Receipt::Queued(_)) => Level::Committed,
            (Wait::Executed, Receipt::Queued(_) | Receipt::InChain(..)) => Level::Executed,
        };
        let outcome = tokio::time::timeout(timeout, self.await_tx.send(AwaitTx { hash, level })).await;
        let (status, reason) = match outcome.unwrap_or(Err(MailboxError::Timeout)) {
            Ok(Ok(outcome)) => {
                return match level {
                    Level::Committed => Answer::committed(hash, outcome.place).respond(StatusCode::OK),
                    Level::Executed => Answer::executed(hash, outcome).respond(StatusCode::OK),
                };
            }
            Ok(Err(AwaitError::Dropped(reason))) => return dropped(reason),
            Ok(Err(error @ AwaitError::Unknown)) => {
                let answer = Answer::new("unknown", hash).with_reason(error.to_string());
                return answer.respond(StatusCode::NOT_FOUND);
            }
            Ok(Err(error @ AwaitError::TooMany(_))) => {
                (StatusCode::TOO_MANY_REQUESTS, format!("{error}; the transaction stays queued"))
            }
            Ok(Err(AwaitError::TooLong)) | Err(MailboxError::Timeout) => {
                let word = wait.word();
                let cause = meter.limit().await.map(|limit| format!(": {limit}")).unwrap_or_default();
                let reason = format!("not {word} within {timeout:?}{cause}; the transaction stays queued");
                (StatusCode::GATEWAY_TIMEOUT, reason)
            }
            Ok(Err(AwaitError::Stopping)) | Err(MailboxError::Closed) => {
                let reason = "this node is stopping; the transaction stays queued".to_owned();
                (StatusCode::SERVICE_UNAVAILABLE, reason)
            }
        };
        self.respond_with_leader(Answer::accepted(hash, since).with_reason(reason), status).await
    }
}

/// The stage that a transaction must reach before the node responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Wait {
    Accepted,
    Committed,
    Executed,
}

impl Wait {
    const fn word(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Committed => "committed",
            Self::Executed => "executed",
        }
    }
}

#[derive(Debug, Deserialize)]
struct TxQuery {
    wait: Option<Wait>,
    #[serde(default, with = "humantime_serde")]
    timeout: Option<Duration>,
    since: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct BatchQuery {
    since: Option<u64>,
}

async fn post_tx(
    api: Admitted,
    method: Method,
    query: Result<Query<TxQuery>, QueryRejection>,
    body: Body,
) -> Response {
    if method != Method::POST {
        return error_text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed");
    }
    let Query(TxQuery { wait, timeout, since }) = match query {
        Ok(query) => query,
        Err(error) => return refusal(StatusCode::BAD_REQUEST, "invalid", error.body_text()),
    };
    let longest = api.config.max_wait;
    let timeout = timeout.unwrap_or(api.config.default_wait);
    if timeout > longest || timeout.is_zero() {
        let reason = format!("timeout is {timeout:?}, but must be above zero and at most {longest:?}");
        return refusal(StatusCode::BAD_REQUEST, "invalid", reason);
    }
    let read = api.bodies.read(body, api.config.max_tx_bytes, api.config.request_timeout).await;
    let (tx, held) = match read {
        Ok((body, held)) => (Tx(body), held),
        Err(error) => return body_error_response(error),
    };
    if tx.0.is_empty() {
        return error_text(StatusCode::BAD_REQUEST, "Empty transaction");
    }
    let Posted { receipts, since } = match api.accept(vec![tx.clone()], since.map(Height)).await {
        Ok(posted) => posted,
        Err(refused) => return refused,
    };
    let receipt = receipts.into_iter().next().unwrap_or_else(|| Receipt::Queued(tx.hash()));
    let (Receipt::Queued(hash) | Receipt::InChain(hash, _) | Receipt::Dropped(hash, _)) = receipt;
    // Release the body's share of `max_body_bytes`. The transaction now counts against the queue's limit
    // instead.
    drop((tx, held));
    debug!(%hash, "accepted a transaction");
    match wait {
        None => accepted(since),
        // Box this future, because it is large. An unboxed future is stored inside the handler's future, so
        // even requests that do not wait would pay for its memory.
        Some(wait) => Box::pin(api.wait_and_respond(hash, wait, timeout, receipt, since, &api.meter)).await,
    }
}

/// Handles `POST /tx/batch`, which has one transaction per line. The batch is accepted or rejected as a
/// whole.
async fn post_batch(
    api: Admitted,
    method: Method,
    query: Result<Query<BatchQuery>, QueryRejection>,
    body: Body,
) -> Response {
    if method != Method::POST {
        return error_text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed");
    }
    let Query(BatchQuery { since }) = match query {
        Ok(query) => query,
        Err(error) => return refusal(StatusCode::BAD_REQUEST, "invalid", error.body_text()),
    };
    let read = api.bodies.read(body, api.config.max_batch_bytes, api.config.request_timeout).await;
    let (body, _held) = match read {
        Ok(read) => read,
        Err(error) => return body_error_response(error),
    };
    if body.is_empty() {
        return text(StatusCode::BAD_REQUEST, "Empty body");
    }
    let ends = memchr::memchr_iter(b'\n', &body).chain([body.len()]);
    let lines = ends.scan(0, |start, end| Some(&body[std::mem::replace(start, end + 1)..end]));
    let lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let lines = lines.filter(|line| !line.is_empty());
    let most = api.config.max_batch_txs;
    // Copy each line, because a slice would keep the whole body in memory for the transaction's lifetime.
    let txs: Vec<Tx> = lines.take(most + 1).map(|line| Tx(Bytes::copy_from_slice(line))).collect();
    if txs.len() > most {
        let reason = format!("the batch has more than {most} transactions: send several smaller ones");
        return refusal(StatusCode::PAYLOAD_TOO_LARGE, "too_large", reason);
    }
    let accepted = txs.len();
    if accepted == 0 {
        return json_line(&serde_json::json!({ "accepted": accepted }));
    }
    match api.accept(txs, since.map(Height)).await {
        Ok(posted) => json_line(&serde_json::json!({ "accepted": accepted, "since": posted.since.0 })),
        Err(refused) => refused,
    }
}

async fn get_value(api: Admitted, method: Method, RawQuery(query): RawQuery) -> Response {
    if method != Method::GET {
        return error_text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed");
    }
    let key = key_of(query.as_deref().unwrap_or_default());
    if key.is_empty() {
        return error_text(StatusCode::BAD_REQUEST, "Missing key parameter");
    }
    if let Err(refused) = api.catch_up().await {
        return refused;
    }
    match api.read(move |view| view.get(&key)).await {
        Ok(Some(found)) => value(found),
        Ok(None) => error_text(StatusCode::NOT_FOUND, "Key not found"),
        Err(error) => {
            error!(%error, "cannot read a value");
            error_text(StatusCode::INTERNAL_SERVER_ERROR, "Failed to retrieve key")
        }
    }
}

/// Handles `GET /store`, which lists the whole state. Fails if the state exceeds a limit.
async fn get_store(api: Admitted, method: Method) -> Response {
    if method != Method::GET {
        return error_text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed");
    }
    if let Err(refused) = api.catch_up().await {
        return refused;
    }
    let Ok(_waiting) = api.listings_and_waiting.try_acquire() else {
        api.metrics.overloaded.inc();
        return refusal(StatusCode::TOO_MANY_REQUESTS, "full", "too many listings in progress");
    };
    // Limit concurrency, because building a listing briefly needs several times its size in memory.
    let _permit = api.listings.acquire().await.expect("the semaphore is never closed");
    let (max_entries, max_bytes) = (api.config.max_entries, api.config.max_listing_bytes);
    let listed = api.read(move |view| {
        let listing = view.all(max_entries, max_bytes)?;
        if listing.truncated {
            let reason = format!(
                "the state has more than {max_entries} pairs or {max_bytes} bytes: read single keys with GET /kv"
            );
            return Ok(refusal(StatusCode::UNPROCESSABLE_ENTITY, "too_large", reason));
        }
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let map: serde_json::Map<String, serde_json::Value> =
            listing.entries.iter().map(|(key, value)| (text(key), text(value).into())).collect();
        Ok(json_line(&map))
    });
    match listed.await {
        Ok(response) => response,
        Err(error) => {
            error!(%error, "cannot list the store");
            error_text(StatusCode::INTERNAL_SERVER_ERROR, "Failed to list the store")
        }
    }
}

/// Handles `GET /stats`. `injected_txs` counts the transactions accepted since this process started. The
/// other counters cover the whole chain.
async fn get_stats(api: Admitted, method: Method) -> Response {
    if method != Method::GET {
        return error_text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed");
    }
    if let Err(refused) = api.catch_up().await {
        return refused;
    }
    match api.read(View::stats).await {
        Ok(stats) => json_line(&Stats {
            injected_txs: api.metrics.accepted.get(),
            executed_txs: stats.txs,
            blocks_produced: stats.blocks,
        }),
        Err(error) => {
            error!(%error, "cannot read the counters");
            error_text(StatusCode::INTERNAL_SERVER_ERROR, "Failed to read the counters")
        }
    }
}

/// Decodes the first `key` parameter of a query string.
///
/// The query is parsed by hand because a key may contain arbitrary bytes. The usual parser decodes values as
/// lossy UTF-8, which would corrupt such a key.
fn key_of(query: &str) -> Vec<u8> {
    let decode =
        |text: &str| -> Vec<u8> { percent_encoding::percent_decode_str(&text.replace('+', " ")).collect() };
    let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let mut values = pairs.filter(|(name, _)| decode(name) == b"key").map(|(_, value)| decode(value));
    values.next().unwrap_or_default()
}

fn body_error_response(unread: Unread) -> Response {
    let (status, word) = match unread {
        Unread::Broken => return error_text(StatusCode::BAD_REQUEST, "Failed to read request body"),
        Unread::TooLarge(_) => (StatusCode::PAYLOAD_TOO_LARGE, "too_large"),
        Unread::TooSlow(_) => (StatusCode::REQUEST_TIMEOUT, "too_slow"),
        Unread::NoRoom(_) => (StatusCode::TOO_MANY_REQUESTS, "full"),
    };
    refusal(status, word, unread.to_string())
}
