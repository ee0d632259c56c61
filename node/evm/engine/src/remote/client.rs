//! JSON-RPC over HTTP to the Ethereum client. Every request has a timeout and a response size limit.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use baton_messages::engine::EngineError;
use baton_ports::address::Address;
use baton_ports::engine::BlockTimeout;
use baton_ports::http::{self, Proxy};
use baton_ports::jsonrpc::{self, Answer, ErrorObject};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::token::Secret;
use crate::rules::tx::Duplicate;

/// A wall clock that returns Unix time in seconds.
pub type Seconds = Arc<dyn Fn() -> u64 + Send + Sync>;

/// Response size limit. It is several times the size of the largest block when that block is
/// hex-encoded.
const MAX_RESPONSE_BYTES: usize = 512 << 20;

/// Maximum number of requests per batch. geth allows 1 000.
const MAX_BATCH: usize = 500;

/// Maximum number of characters quoted from an error message.
const MAX_ERROR_CHARS: usize = 300;

/// Engine API error codes.
pub mod code {
    /// The call has reverted.
    pub(crate) const REVERTED: i64 = 3;
    /// The method does not exist.
    pub const NO_METHOD: i64 = -32601;
    /// The client cannot read the parameters.
    pub(crate) const INVALID_PARAMS: i64 = -32602;
    /// The client has failed internally.
    pub(crate) const INTERNAL: i64 = -32603;
    /// geth has given up on a request that outlasted its HTTP write timeout.
    pub(crate) const TIMED_OUT: i64 = -32002;
    /// A rate limit or quota is exceeded (EIP-1474).
    pub(crate) const LIMIT_EXCEEDED: i64 = -32005;
    /// The payload is unknown.
    pub(crate) const UNKNOWN_PAYLOAD: i64 = -38001;
    /// The fork choice state is inconsistent.
    pub(crate) const INVALID_FORKCHOICE: i64 = -38002;
    /// The method version does not match the payload's fork.
    pub(crate) const UNSUPPORTED_FORK: i64 = -38005;
}

/// An error text of the server. It is searched as it arrived, and shown without the words of the server's address.
#[derive(Clone, PartialEq, Eq)]
pub struct ServerText {
    received: String,
    shown: String,
}

impl ServerText {
    /// Wraps a text that needs no hiding.
    pub(crate) fn plain(text: &str) -> Self {
        Self { received: text.to_owned(), shown: text.to_owned() }
    }

    fn of(address: &Address, text: &str) -> Self {
        // A wallet that gets the text as its refusal searches it too.
        Self { received: text.to_owned(), shown: address.quote_except(text, &Duplicate::PHRASES) }
    }

    /// Returns whether the server has written `part`, in any letter case.
    #[must_use]
    pub fn contains(&self, part: &str) -> bool {
        self.received.to_ascii_lowercase().contains(&part.to_ascii_lowercase())
    }
}

impl fmt::Display for ServerText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}

impl fmt::Debug for ServerText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.shown, f)
    }
}

/// Reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The connection failed, the request timed out, or the response is not a reply to this request.
    #[error("no reply from {url} to {method}: {reason}")]
    NoAnswer { url: String, method: String, reason: String },
    /// The server returned an HTTP error status.
    #[error("{url} refuses {method} with HTTP status {status}: {text}{}", advice(.status, .text))]
    Http {
        url: String,
        method: String,
        status: u16,
        /// The beginning of the response body.
        text: ServerText,
    },
    /// The Ethereum client returned a JSON-RPC error.
    #[error("{url} replies to {method} with an error: {} (code {code})", shorten(&message.shown))]
    Rpc {
        url: String,
        method: String,
        code: i64,
        message: ServerText,
        /// The error's optional `data` member.
        data: Option<Value>,
    },
    /// The response is too large, or its result has another type.
    #[error("cannot read the reply of {url} to {method}: {reason}")]
    Unreadable { url: String, method: String, reason: String },
}

/// Returns advice for the operator on fixing an HTTP error.
fn advice(status: &u16, text: &ServerText) -> &'static str {
    match *status {
        401 | 403 if text.contains("token") && !text.contains("signature") && !text.contains("missing") => {
            "; the clocks of node and engine differ by more than a minute"
        }
        401 | 403 => "; evm.jwt_secret_file must hold the secret of the engine",
        413 => {
            "; start the engine with a larger limit: `--rpc.http-body-limit 16` of geth, `--rpc.max-request-size 16` of reth"
        }
        _ => "",
    }
}

impl CallError {
    /// Returns the JSON-RPC error code, if any.
    #[must_use]
    pub const fn code(&self) -> Option<i64> {
        match self {
            Self::Rpc { code, .. } => Some(*code),
            Self::NoAnswer { .. } | Self::Http { .. } | Self::Unreadable { .. } => None,
        }
    }

    /// Returns whether this is a JSON-RPC error with a code that no Ethereum client uses, but gateways do.
    #[must_use]
    pub const fn is_gateways(&self) -> bool {
        matches!(self, Self::Rpc { code: 400..=599 | -32099..=-32020, .. })
    }

    /// Returns the message of an error that judges the content of the request.
    ///
    /// Timeouts and rate limits judge nothing. Gateways that speak JSON-RPC report their failures with those codes,
    /// or with an HTTP status as the code.
    pub(super) fn verdict(&self) -> Option<&ServerText> {
        match self {
            _ if self.is_gateways() => None,
            Self::Rpc { code: code::TIMED_OUT | code::LIMIT_EXCEEDED, .. } => None,
            Self::Rpc { message, .. } => Some(message),
            Self::NoAnswer { .. } | Self::Http { .. } | Self::Unreadable { .. } => None,
        }
    }
}

impl From<CallError> for EngineError {
    /// Treats every error as temporary. Permanent errors cannot be recognised reliably, because the error
    /// messages of Ethereum clients change too often.
    fn from(error: CallError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// A JSON-RPC client for one HTTP endpoint of the Ethereum client.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    address: Address,
    /// JWT secret and clock. Set only for the Engine API.
    secret: Option<(Secret, Seconds)>,
    within: Duration,
    /// Set if requests may execute a block.
    block_timeout: Option<BlockTimeout>,
    /// The next request id. Clones share it.
    next_id: Arc<AtomicU64>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("url", &self.address).finish_non_exhaustive()
    }
}

#[derive(Serialize)]
struct Request<'a, P> {
    jsonrpc: &'static str,
    id: u64,
    method: &'a str,
    params: P,
}

/// Trims and truncates text received from the Ethereum client.
fn shorten(text: &str) -> String {
    text.trim().chars().take(MAX_ERROR_CHARS).collect()
}

impl Client {
    /// Creates a client. It does not connect until the first request.
    ///
    /// # Errors
    ///
    /// Returns an error if the HTTP client cannot be initialised.
    pub fn new(url: &str, secret: Option<(Secret, Seconds)>, within: Duration) -> Result<Self, String> {
        let http = http::builder(Proxy::Never).connect_timeout(within.min(Duration::from_secs(3))).build();
        let http = http.map_err(|error| error.to_string())?;
        Ok(Self {
            http,
            address: Address::new(url),
            secret,
            within,
            block_timeout: None,
            next_id: Arc::new(AtomicU64::new(1)),
        })
    }

    /// Returns a client for requests that execute a block.
    pub(super) fn for_blocks(&self, timeout: &BlockTimeout) -> Self {
        Self { block_timeout: Some(timeout.clone()), ..self.clone() }
    }

    /// Returns the URL without credentials, for logs and errors.
    #[must_use]
    pub fn shown(&self) -> String {
        self.address.to_string()
    }

    /// Sends a request and parses the result.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails, or the response is a JSON-RPC error or cannot be parsed.
    pub async fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        params: impl Serialize,
    ) -> Result<T, CallError> {
        self.call_within(method, params, |_| true).await
    }

    /// Like `call`, but passes the size of the response to `has_room` while the response arrives.
    ///
    /// # Errors
    ///
    /// Returns an error if `call` would, or if `has_room` returns `false`.
    pub async fn call_within<T: DeserializeOwned>(
        &self,
        method: &str,
        params: impl Serialize,
        has_room: impl FnMut(usize) -> bool,
    ) -> Result<T, CallError> {
        let id = self.new_id();
        let request = Request { jsonrpc: "2.0", id, method, params };
        let request = serde_json::to_vec(&request).map_err(|error| self.unreadable(method, &error))?;
        let body = self.exchange_within(method, request, has_room).await?;
        self.decode(method, &body, id)
    }

    /// Calls a method without parameters in a request that is padded to `bytes`.
    ///
    /// # Errors
    ///
    /// Returns an error if `call` would.
    pub(super) async fn call_padded(&self, method: &str, bytes: usize) -> Result<(), CallError> {
        let id = self.new_id();
        let request = Request { jsonrpc: "2.0", id, method, params: [(); 0] };
        let mut request = serde_json::to_vec(&request).map_err(|error| self.unreadable(method, &error))?;
        request.resize(bytes.max(request.len()), b' ');
        let body = self.exchange(method, request).await?;
        self.decode::<IgnoredAny>(method, &body, id).map(drop)
    }

    /// Calls `method` once per element of `params`, in batches. Returns the results in the same order.
    ///
    /// # Errors
    ///
    /// Returns the first error if any call fails.
    pub(crate) async fn call_each<P: Serialize, T: DeserializeOwned>(
        &self,
        method: &str,
        params: &[P],
    ) -> Result<Vec<T>, CallError> {
        let mut results = Vec::with_capacity(params.len());
        for some in params.chunks(MAX_BATCH) {
            let requests: Vec<_> = some
                .iter()
                .map(|params| Request { jsonrpc: "2.0", id: self.new_id(), method, params })
                .collect();
            let ids: Vec<u64> = requests.iter().map(|request| request.id).collect();
            let requests = serde_json::to_vec(&requests).map_err(|error| self.unreadable(method, &error))?;
            let body = self.exchange(method, requests).await?;
            for answer in jsonrpc::batch(&body, &ids).map_err(|error| self.no_answer(method, &error))? {
                results.push(self.result(method, answer)?);
            }
        }
        Ok(results)
    }

    fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    fn decode<T: DeserializeOwned>(&self, method: &str, body: &[u8], id: u64) -> Result<T, CallError> {
        let answer = jsonrpc::reply(body, id).map_err(|error| self.no_answer(method, &error))?;
        self.result(method, answer)
    }

    fn result<T>(&self, method: &str, answer: Answer<T>) -> Result<T, CallError> {
        answer.map_err(|ErrorObject { code, message, data }| CallError::Rpc {
            url: self.shown(),
            method: method.to_owned(),
            code,
            // The reason of a revert is a contract's text.
            message: if code == code::REVERTED {
                ServerText::plain(&message)
            } else {
                ServerText::of(&self.address, &message)
            },
            data: data.filter(|data| code == code::REVERTED || self.address.may_show(&data.to_string())),
        })
    }

    fn no_answer(&self, method: &str, error: &jsonrpc::Error) -> CallError {
        if matches!(error, jsonrpc::Error::Undecodable(_)) {
            return self.unreadable(method, error);
        }
        CallError::NoAnswer {
            url: self.shown(),
            method: method.to_owned(),
            reason: shorten(&self.address.quote(&error.to_string())),
        }
    }

    fn unreadable(&self, method: &str, reason: &dyn fmt::Display) -> CallError {
        CallError::Unreadable {
            url: self.shown(),
            method: method.to_owned(),
            reason: shorten(&self.address.quote(&reason.to_string())),
        }
    }

    /// Posts a raw body and returns the raw response, which may be a gateway's. `method` is used only in error messages.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no response, the response is too large, or it has an HTTP error status.
    pub(crate) async fn exchange(
        &self,
        method: &str,
        body: impl Into<reqwest::Body>,
    ) -> Result<Vec<u8>, CallError> {
        self.exchange_within(method, body, |_| true).await
    }

    async fn exchange_within(
        &self,
        method: &str,
        body: impl Into<reqwest::Body>,
        mut has_room: impl FnMut(usize) -> bool,
    ) -> Result<Vec<u8>, CallError> {
        let lost = |error: reqwest::Error| {
            if error.is_timeout() && !error.is_connect() {
                self.block_timeout.iter().for_each(BlockTimeout::expired);
            }
            let error = error.without_url();
            let mut reason = error.to_string();
            let mut cause: Option<&(dyn std::error::Error + 'static)> = std::error::Error::source(&error);
            while let Some(error) = cause {
                reason = error.to_string();
                cause = error.source();
            }
            CallError::NoAnswer { url: self.shown(), method: method.to_owned(), reason }
        };
        let invalid = |reason| CallError::NoAnswer { url: self.shown(), method: method.to_owned(), reason };
        let mut request = self
            .http
            .post(self.address.reveal().map_err(invalid)?)
            .header("content-type", "application/json")
            .body(body);
        if let Some((secret, clock)) = &self.secret {
            request = request.bearer_auth(secret.token(clock()));
        }
        let within = self.block_timeout.as_ref().map_or(self.within, |timeout| timeout.current(self.within));
        let mut response = request.timeout(within).send().await.map_err(lost)?;
        let status = response.status();
        let mut answer = Vec::new();
        while let Some(more) = response.chunk().await.map_err(lost)? {
            if !has_room(answer.len() + more.len()) {
                return Err(self.unreadable(method, &"there is no room for the reply"));
            }
            if answer.len() + more.len() > MAX_RESPONSE_BYTES {
                return Err(
                    self.unreadable(method, &format!("the reply is longer than {MAX_RESPONSE_BYTES} bytes"))
                );
            }
            answer.extend_from_slice(&more);
        }
        if status.is_success() {
            return Ok(answer);
        }
        let body = String::from_utf8_lossy(&answer);
        let text = ServerText { received: shorten(&body), shown: shorten(&self.address.quote(&body)) };
        Err(CallError::Http { url: self.shown(), method: method.to_owned(), status: status.as_u16(), text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::{Dialect, refusal};

    #[test]
    fn an_error_is_classified_before_its_words_are_hidden() {
        let client = Client::new("http://geth.invalid/chain", None, Duration::from_secs(1)).unwrap();
        let reply =
            br#"{"jsonrpc":"2.0","id":1,"error":{"code":-32000,"message":"invalid chain id for signer"}}"#;
        let error = client.decode::<IgnoredAny>("testing_buildBlockV1", reply, 1).unwrap_err();
        let reason = refusal::reason(Dialect::Testing, &error).map(ToString::to_string);
        assert_eq!(reason.as_deref(), Some("invalid … id for signer"));
        assert!(!format!("{error} {error:?}").contains("chain"), "{error:?}");
    }

    #[test]
    fn a_timeout_or_a_rate_limit_is_no_verdict() {
        for (code, is_verdict) in [
            (-32000, true),
            (-32603, true),
            (3, true),
            (-32002, false),
            (-32005, false),
            (429, false),
            (502, false),
        ] {
            let error = CallError::Rpc {
                url: String::new(),
                method: String::new(),
                code,
                message: ServerText::plain("m"),
                data: None,
            };
            assert_eq!(error.verdict().is_some(), is_verdict, "{code}");
        }
    }
}
