//! A [`DaLayer`] that uses Celestia's JSON-RPC API.
//!
//! With an `http(s)://` address, each request is an HTTP POST. With a `ws(s)://` address, requests share one
//! WebSocket connection, and fall back to HTTP POST on the same endpoint while that connection is down (ADR
//! 0005).

mod balance;
mod connections;
mod reply;
mod signed;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use baton_messages::da::{Blob, DaError, DaHead, DaReceipt, Namespace, SubmitFailure, blob_commitment};
use baton_messages::sync::Mutex;
use baton_messages::types::{DaHeight, Hash, Timestamp};
use baton_ports::address::Address;
pub use baton_ports::da::credentials::AuthToken;
pub use baton_ports::da::json::SubmitOptions;
use baton_ports::da::json::{
    BlobJson, CommitmentJson, HeaderJson, NamespaceJson, SubmissionJson, SubscriptionJson,
};
use baton_ports::da::signer::{TxSigner, TxTracker};
use baton_ports::da::{DaLayer, Proof};
use baton_ports::da_cost::Pricing;
use baton_ports::dial::Dialler;
use baton_ports::http::{self, Proxy};
use baton_storage::Completion;
use bytes::Bytes;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use reqwest::{StatusCode, Url};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};
use tokio_tungstenite::tungstenite::Utf8Bytes;
use zeroize::Zeroizing;

pub use self::balance::BalanceError;
use self::reply::{Purpose, Response};
use crate::availability::da::accounts::{self, Accounts, Outcome, Payers};
use crate::availability::da::rpc;
use crate::availability::da::socket::{Channel, DIAL_WITHIN, NoAnswer, Socket};
use crate::support::blocking::blocking;

/// Connection settings for a DA node.
#[derive(Clone)]
pub struct Config {
    /// The DA node's URL, with the scheme `http`, `https`, `ws` or `wss`.
    pub address: String,
    /// Sent as `Authorization: Bearer`, if set.
    pub auth_token: Option<AuthToken>,
    /// Timeout of each request.
    pub request_timeout: Duration,
    /// The options of each submission.
    pub submit_options: SubmitOptions,
    /// Accounts used in rotation as `signer_address`. If empty, the address in `submit_options` applies.
    pub signing_addresses: Vec<String>,
    /// Maximum number of concurrent submissions per signing address.
    pub submits_per_account: usize,
    /// Maximum size of a response, in bytes.
    pub max_answer: usize,
}

baton_ports::debug_with!(Config { request_timeout, submit_options, signing_addresses, max_answer });

impl Config {
    /// Returns the default settings for `address`: no token and no submit options.
    #[must_use]
    pub fn at(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            auth_token: None,
            request_timeout: Duration::from_secs(60),
            submit_options: SubmitOptions::default(),
            signing_addresses: Vec::new(),
            submits_per_account: 1,
            max_answer: 256 << 20,
        }
    }
}

/// The reason why a client cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The address is invalid.
    #[error("invalid DA address {address:?}: {reason}; write it as http://host:port or ws://host:port")]
    Address {
        /// The configured address, with secrets redacted.
        address: String,
        /// The reason why the address is invalid.
        reason: String,
    },
    /// The token contains characters that are invalid in an HTTP header.
    #[error(
        "the DA auth token contains characters that are invalid in an HTTP header; check the file it was read from"
    )]
    AuthToken,
    /// The HTTP client could not be set up.
    #[error("cannot set up the HTTP client: {0}")]
    Http(reqwest::Error),
}

/// A client for one DA node. Connects on the first request.
pub struct Celestia {
    pool: connections::Pool,
    auth_token: Option<AuthToken>,
    address: Address,
    /// The address with the scheme of HTTP.
    url: Url,
    socket: Option<Socket>,
    request_timeout: Duration,
    submit_options: SubmitOptions,
    payers: Payers,
    /// The node's own account. With it, the DA node only serves reads.
    signer: Option<Box<dyn TxSigner>>,
    funds: balance::Funds,
    max_answer: usize,
    last_id: AtomicU64,
    has_mempool: AtomicBool,
    network: Mutex<Option<String>>,
    /// The subscription to new DA blocks. Opened by the first call to `announced`.
    announcements: tokio::sync::Mutex<Option<(Namespace, Subscription)>>,
}

impl fmt::Debug for Celestia {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Celestia").field("url", &self.address).finish_non_exhaustive()
    }
}

impl Celestia {
    /// Creates a client without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if the address or the token is invalid, or if the HTTP client cannot be built.
    pub fn new(config: Config) -> Result<Self, ConfigError> {
        Self::counted(config, accounts::Metrics::default())
    }

    /// Like [`Celestia::new`], but records the submissions of each account in `metrics`.
    ///
    /// # Errors
    ///
    /// Returns an error if the address or the token is invalid, or if the HTTP client cannot be built.
    pub fn counted(config: Config, metrics: accounts::Metrics) -> Result<Self, ConfigError> {
        let address = Address::new(&config.address);
        let mut url = parse_address(&address)?;
        let authorization = config.auth_token.as_ref().map(bearer).transpose()?;
        let socket = url
            .scheme()
            .starts_with("ws")
            .then(|| Socket::new(url.clone(), authorization.clone(), config.max_answer));
        let scheme = if matches!(url.scheme(), "https" | "wss") { "https" } else { "http" };
        url.set_scheme(scheme).expect("http and ws are both special schemes");
        Ok(Self {
            funds: balance::Funds::of(&config),
            pool: connections::Pool::new(&url, authorization)?,
            auth_token: config.auth_token,
            address,
            url,
            socket,
            request_timeout: config.request_timeout,
            submit_options: config.submit_options,
            payers: Payers::new(
                Accounts::new(&config.signing_addresses, config.submits_per_account),
                metrics,
            ),
            signer: None,
            max_answer: config.max_answer,
            last_id: AtomicU64::new(0),
            has_mempool: AtomicBool::new(false),
            network: Mutex::default(),
            announcements: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the gas price and gas limit of this client's submissions.
    #[must_use]
    pub fn pricing(&self) -> Pricing {
        self.submit_options.pricing()
    }

    /// Subscribes to a namespace. Yields one event per DA block, even if the block has no blobs in the
    /// namespace. The stream ends when the connection closes; the caller must then subscribe again.
    ///
    /// # Errors
    ///
    /// Returns [`DaError::Other`] if the address is not a WebSocket address. Also returns an error if the DA
    /// node is unreachable or refuses the subscription.
    pub async fn subscribe(&self, namespace: Namespace) -> Result<Subscription, DaError> {
        const METHOD: &str = "blob.Subscribe";
        let Some(socket) = &self.socket else {
            let advice = "a subscription needs a ws:// address; poll the head over HTTP instead";
            return Err(DaError::Other(advice.to_owned()));
        };
        let (id, text) = self.write(METHOD, &(NamespaceJson::from(namespace),))?;
        let channel = self.in_time(METHOD, socket.subscribe(id, METHOD, text)).await?;
        Ok(Subscription { channel })
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: &'static str,
        params: &impl Serialize,
        purpose: Purpose,
    ) -> Result<T, DaError> {
        self.send(method, self.write(method, params)?, purpose).await
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: &'static str,
        (id, text): (u64, Utf8Bytes),
        purpose: Purpose,
    ) -> Result<T, DaError> {
        let response = self.in_time(method, self.exchange(id, text, purpose)).await?;
        let token = self.auth_token.as_ref();
        let decoded = response.decode((id, method), purpose, token);
        decoded.map_err(|error| reply::without_credentials(error, &self.address, token))
    }

    /// Submits blobs. Hashing and encoding run on another thread. On the actors' thread, encoding a few
    /// megabytes would delay block production and transaction intake by milliseconds.
    async fn send_blobs(&self, blobs: Vec<Blob>, options: SubmitOptions) -> Result<u64, DaError> {
        const METHOD: &str = "blob.Submit";
        let id = self.next_id();
        let write = move || rpc::request(id, METHOD, &(SubmissionJson(&blobs), options));
        let text = blocking(Completion::Thread, write).await?;
        // Never resend the request here: if only the response was lost, the blobs may already be on DA. The
        // DA submitter searches for the blobs before it retries.
        self.send(METHOD, (id, text.into()), Purpose::Submit).await
    }

    fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn write(&self, method: &str, params: &impl Serialize) -> Result<(u64, Utf8Bytes), DaError> {
        let id = self.next_id();
        Ok((id, rpc::request(id, method, params)?.into()))
    }

    async fn in_time<T>(
        &self,
        method: &str,
        work: impl Future<Output = Result<T, DaError>>,
    ) -> Result<T, DaError> {
        let limit = self.request_timeout;
        let late = || DaError::Unavailable(format!("no response to {method} within {limit:?}"));
        timeout(limit, work).await.unwrap_or_else(|_| Err(late()))
    }

    /// Sends a request over the WebSocket, and falls back to HTTP if necessary.
    async fn exchange(&self, id: u64, text: Utf8Bytes, purpose: Purpose) -> Result<Response, DaError> {
        if let Some(socket) = &self.socket {
            match (socket.call(id, text.clone()).await, purpose) {
                (Ok(answer), _) => return Ok(Response { status: StatusCode::OK, body: answer.into() }),
                (Err(NoAnswer::Lost(why)), Purpose::Submit) => return Err(DaError::Unavailable(why)),
                (Err(NoAnswer::Lost(_) | NoAnswer::NotSent(_)), _) => {}
            }
        }
        self.post(text.into()).await
    }

    async fn post(&self, text: Bytes) -> Result<Response, DaError> {
        let away = |error: reqwest::Error| DaError::Unavailable(describe(&error.without_url()));
        let sent = self.pool.client().post(self.url.clone()).body(text).send().await;
        let mut response = sent.map_err(|error| {
            if error.is_connect() { DaError::NotSent(describe(&error.without_url())) } else { away(error) }
        })?;
        let status = response.status();
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(away)? {
            if body.len() + chunk.len() > self.max_answer {
                if !status.is_success() {
                    // The status of a long error page is enough.
                    break;
                }
                return Err(DaError::Other(format!(
                    "the response exceeds {} bytes (da.max_response_bytes)",
                    self.max_answer
                )));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response { status, body: body.into() })
    }
}

/// An empty `blob.GetAll` result is not trusted if the request took at least this long.
///
/// If a block really has no blobs, celestia-node replies at once. If celestia-node lacks the block, it
/// queries its peers for a minute and then returns the same empty result. Only the duration distinguishes the
/// two cases.
const SLOW_EMPTY_RESULT: Duration = Duration::from_secs(45);

fn parse_address(address: &Address) -> Result<Url, ConfigError> {
    let refused = |reason: String| ConfigError::Address { address: address.to_string(), reason };
    let url = address.reveal().map_err(refused)?;
    if !matches!(url.scheme(), "http" | "https" | "ws" | "wss") {
        return Err(refused("unknown scheme".to_owned()));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(refused("it contains a user name; use the auth token instead".to_owned()));
    }
    Ok(url)
}

fn bearer(token: &AuthToken) -> Result<HeaderValue, ConfigError> {
    let text = Zeroizing::new(format!("Bearer {}", token.reveal()));
    let mut value = HeaderValue::from_bytes(text.as_bytes()).map_err(|_| ConfigError::AuthToken)?;
    value.set_sensitive(true);
    Ok(value)
}

fn http_client(
    url: &Url,
    authorization: Option<HeaderValue>,
    dialler: Dialler,
) -> Result<reqwest::Client, ConfigError> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(authorization) = authorization {
        headers.insert(AUTHORIZATION, authorization);
    }
    let builder = http::builder(Proxy::UnlessLocal(url)).default_headers(headers);
    let builder = builder.dns_resolver(Arc::new(dialler));
    // Close idle connections before the server does: a POST on a connection that the server just closed would
    // fail.
    let builder = builder.pool_idle_timeout(Duration::from_secs(10));
    builder.connect_timeout(DIAL_WITHIN).build().map_err(ConfigError::Http)
}

/// Formats an error with its chain of causes, because the outermost error alone is rarely informative.
fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    rpc::shorten(&text)
}

#[async_trait(?Send)]
impl DaLayer for Celestia {
    async fn submit(&self, blobs: &[Blob]) -> Result<DaHeight, DaError> {
        if self.signer.is_some() {
            let posted = self.post_signed(blobs, None).await;
            return posted.map(|receipt| receipt.height).map_err(|failure| match failure.error {
                // Without `is_open`, only the kind of error shows that nothing can be included.
                DaError::NotIncluded(text) if !failure.is_open => DaError::NotSent(text),
                error => error,
            });
        }
        let payer = self.payers.next().await;
        let mut options = self.submit_options.clone();
        if let Some(payer) = &payer {
            options.signer_address.clone_from(&payer.address);
        }
        let mut taken = self.send_blobs(blobs.to_vec(), options.clone()).await;
        // A single blob cannot be split, and every later block waits for it.
        if blobs.len() == 1
            && options.gas > 0
            && matches!(&taken, Err(DaError::Other(text)) if rpc::lacks_gas(text))
        {
            tracing::warn!(
                bytes = blobs[0].data.len(),
                "one blob needs more than the gas in da.submit_options: posting it with the DA node's estimate"
            );
            taken = self.send_blobs(blobs.to_vec(), SubmitOptions { gas: 0, ..options }).await;
        }
        let taken = taken.map(DaHeight).map_err(|error| match error {
            // A fixed gas limit is a limit on the size, so a smaller batch may fit.
            DaError::Other(text) if self.submit_options.gas > 0 && rpc::lacks_gas(&text) => {
                DaError::TooBig(format!("{text}; raise or remove gas in da.submit_options"))
            }
            DaError::NotCalled { code, message } => DaError::Rejected(format!("{message} (code {code})")),
            DaError::Other(text) if rpc::was_never_sent(&text) => DaError::Rejected(text),
            error => error,
        });
        if let Some(payer) = payer {
            payer.end(Outcome::of(&taken));
        }
        taken
    }

    fn enforces_timeout(&self) -> bool {
        self.signer.is_some()
    }

    fn tracker(&self) -> Option<&dyn TxTracker> {
        self.signer.as_ref()?.tracker()
    }

    async fn submit_until(
        &self,
        blobs: &[Blob],
        timeout_height: DaHeight,
    ) -> Result<DaReceipt, SubmitFailure> {
        self.post_signed(blobs, Some(timeout_height)).await
    }

    async fn get_all(&self, height: DaHeight, namespaces: &[Namespace]) -> Result<Vec<Blob>, DaError> {
        if namespaces.is_empty() {
            return self.header(height).await.map(|_| Vec::new());
        }
        let namespaces: Vec<NamespaceJson> = namespaces.iter().copied().map(NamespaceJson::from).collect();
        let started = Instant::now();
        let answer = self.call("blob.GetAll", &(height.0, namespaces), Purpose::Read).await;
        let blobs: Option<Vec<BlobJson>> = unless_not_found(answer)?.flatten();
        if blobs.as_ref().is_none_or(Vec::is_empty) && started.elapsed() >= SLOW_EMPTY_RESULT {
            let took = started.elapsed();
            return Err(DaError::Unavailable(format!(
                "the DA node found no blob at height {height} within {took:?}: it may not have that block"
            )));
        }
        Ok(blobs.unwrap_or_default().into_iter().filter_map(BlobJson::into_blob).collect())
    }

    async fn get(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Blob>, DaError> {
        let params = (height.0, NamespaceJson::from(namespace), CommitmentJson::from(commitment));
        let answer = self.call("blob.Get", &params, Purpose::Read).await;
        let Some(blob): Option<Blob> =
            unless_not_found::<Option<BlobJson>>(answer)?.flatten().and_then(BlobJson::into_blob)
        else {
            return Ok(None);
        };
        if blob.namespace != namespace || blob_commitment(&namespace, &blob.data) != commitment {
            return Err(DaError::Other("the DA node returned another blob than requested".to_owned()));
        }
        Ok(Some(blob))
    }

    async fn proof(
        &self,
        height: DaHeight,
        namespace: Namespace,
        commitment: Hash,
    ) -> Result<Option<Proof>, DaError> {
        let params = (height.0, NamespaceJson::from(namespace), CommitmentJson::from(commitment));
        let answer = self.call("blob.GetProof", &params, Purpose::Read).await;
        Ok(unless_not_found(answer)?.map(Proof))
    }

    async fn included(
        &self,
        height: DaHeight,
        namespace: Namespace,
        proof: &Proof,
        commitment: Hash,
    ) -> Result<bool, DaError> {
        let namespace = NamespaceJson::from(namespace);
        let params = (height.0, namespace, &proof.0, CommitmentJson::from(commitment));
        let answer = self.call("blob.Included", &params, Purpose::Read).await;
        Ok(unless_not_found(answer)?.unwrap_or(false))
    }

    async fn head(&self) -> Result<DaHead, DaError> {
        let header = self.current_header().await?;
        self.has_mempool.store(header.has_commit(), Ordering::Relaxed);
        // A server without an id gets the empty one, so that it cannot pass for a network that has one.
        *self.network.lock() = Some(header.network().unwrap_or_default().to_owned());
        Ok(header.head())
    }

    async fn budget(&self) -> Option<baton_ports::da::funds::Budget> {
        self.read_budget().await
    }

    fn network(&self) -> Option<String> {
        self.network.lock().clone()
    }

    fn has_mempool(&self) -> bool {
        self.has_mempool.load(Ordering::Relaxed)
    }

    async fn header(&self, height: DaHeight) -> Result<DaHead, DaError> {
        let header: HeaderJson = self.call("header.GetByHeight", &(height.0,), Purpose::Read).await?;
        Ok(header.head())
    }

    async fn announced(&self, namespace: Namespace) -> Result<DaHead, DaError> {
        let mut announcements = self.announcements.lock().await;
        if announcements.as_ref().is_none_or(|(of, _)| *of != namespace) {
            *announcements = Some((namespace, self.subscribe(namespace).await?));
        }
        let Some((_, subscription)) = &mut *announcements else {
            return Err(DaError::Unavailable("there is no subscription".to_owned()));
        };
        match subscription.next().await {
            Some(event) => {
                event.map(|event| DaHead { height: event.height, time: event.time.unwrap_or_default() })
            }
            None => {
                *announcements = None;
                Err(DaError::Unavailable("the DA node ended the subscription".to_owned()))
            }
        }
    }
}

fn unless_not_found<T>(answer: Result<T, DaError>) -> Result<Option<T>, DaError> {
    match answer {
        Ok(value) => Ok(Some(value)),
        Err(error) if rpc::is_not_found(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A stream of new DA blocks. Dropping it cancels the subscription.
pub struct Subscription {
    channel: Channel,
}

/// One DA block from a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DaEvent {
    pub height: DaHeight,
    /// The block's blobs in the subscribed namespace.
    pub blobs: Vec<Blob>,
    /// The block's time, if the server sends it.
    pub time: Option<Timestamp>,
}

impl Subscription {
    /// Returns the next block, or `None` once the server has ended the stream or the connection has closed. A
    /// slow reader sees gaps in the heights.
    ///
    /// # Errors
    ///
    /// Returns an error if an event cannot be decoded. The stream remains usable.
    pub async fn next(&mut self) -> Option<Result<DaEvent, DaError>> {
        #[derive(Deserialize)]
        struct Frame {
            params: (u64, SubscriptionJson),
        }
        let text = self.channel.next().await?;
        let event = serde_json::from_str::<Frame>(&text)
            .map(|frame| to_event(frame.params.1))
            .map_err(|error| DaError::Other(format!("cannot read an event of a DA subscription: {error}")));
        Some(event)
    }
}

fn to_event(event: SubscriptionJson) -> DaEvent {
    let time = event.header.map(|header| header.head().time).filter(|time| time.0 != 0);
    let blobs = event.blobs.unwrap_or_default().into_iter().filter_map(BlobJson::into_blob).collect();
    DaEvent { height: DaHeight(event.height), blobs, time }
}

#[cfg(test)]
mod gateway_tests;
#[cfg(test)]
mod tests;
