//! The HTTP client of all providers: bounded replies, no redirects, and errors without secrets.
//!
//! Only an error in the service's own format can be permanent. Any other reply may be a gateway's, and is retried.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use baton_ports::http::{Proxy, system_roots, trusting};
use bytes::Bytes;
use http::header::{CONNECTION, HeaderValue};
use http::{Request, Response, StatusCode};
use reqwest::{Certificate, Identity, Url};
use serde_json::Value;

use crate::Error;

const MAX_REPLY_BYTES: usize = 1 << 20;
const MAX_QUOTED_CHARS: usize = 400;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Shorter than the idle timeouts of servers and load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection pool for one server.
pub(crate) struct Endpoint {
    url: Url,
    client: reqwest::Client,
    /// Whether the last reply was a redirect or a server error.
    is_failing: AtomicBool,
}

impl Endpoint {
    /// Creates a client that trusts `roots`, or the system's roots if there are none.
    #[cfg(feature = "kms")]
    pub(crate) fn new(url: Url, roots: Vec<Certificate>) -> Result<Self, Error> {
        Self::with_identity(url, roots, None)
    }

    /// Like `new`, with a client certificate.
    pub(crate) fn with_identity(
        url: Url,
        roots: Vec<Certificate>,
        identity: Option<Identity>,
    ) -> Result<Self, Error> {
        let is_tls = url.scheme() == "https";
        let roots = if is_tls && roots.is_empty() { system_roots() } else { roots };
        // Without TLS, a proxy could read the credentials.
        let builder = trusting(if is_tls { Proxy::UnlessLocal(&url) } else { Proxy::Never }, roots)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .tls_info(true);
        let builder = identity.into_iter().fold(builder, reqwest::ClientBuilder::identity);
        let client = builder.build();
        let client = client
            .map_err(|error| Error::Settings(format!("cannot load the certificates: {}", cause(error))))?;
        Ok(Self { url, client, is_failing: AtomicBool::new(false) })
    }

    /// Returns the URL of a relative path.
    pub(crate) fn at(&self, path: &str) -> String {
        format!("{}/{path}", self.url.as_str().trim_end_matches('/'))
    }

    /// Returns scheme, host and port, for messages.
    pub(crate) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Sends a request and returns the reply, whatever its status.
    pub(crate) async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        // A load balancer can pick a healthy server only for a new connection.
        if self.is_failing.load(Ordering::Relaxed) {
            request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        let lost = |error| {
            let cause = cause(error);
            Error::Unavailable(format!("cannot reach {}: {cause}; {}", self.origin(), remedy(&cause)))
        };
        let mut response = self.client.execute(request.try_into().map_err(lost)?).await.map_err(lost)?;
        let status = response.status();
        self.is_failing.store(status.is_server_error() || status.is_redirection(), Ordering::Relaxed);
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(lost)? {
            if body.len() + chunk.len() > MAX_REPLY_BYTES {
                return Err(Error::Unavailable(format!(
                    "the reply exceeds {MAX_REPLY_BYTES} bytes; check the address"
                )));
            }
            body.extend_from_slice(&chunk);
        }
        let mut reply = Response::new(Bytes::from(body));
        *reply.status_mut() = status;
        *reply.headers_mut() = std::mem::take(response.headers_mut());
        *reply.extensions_mut() = std::mem::take(response.extensions_mut());
        Ok(reply)
    }

    /// Sends a request and parses the reply. A body that is not JSON becomes `null`.
    pub(crate) async fn json(&self, request: Request<Bytes>) -> Result<(StatusCode, Value), Error> {
        let reply = self.send(request).await?;
        Ok((reply.status(), serde_json::from_slice(reply.body()).unwrap_or_default()))
    }
}

/// Parses a server's URL. The error omits the text, which may contain a password.
pub(crate) fn parse_url(setting: &str, text: &str) -> Result<Url, Error> {
    let is_plain = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && url.username().is_empty()
            && url.password().or(url.query()).or(url.fragment()).is_none()
    };
    Url::parse(text).ok().filter(is_plain).ok_or_else(|| {
        Error::Settings(format!("`{setting}` must be a URL such as https://HOST:PORT, without user or query"))
    })
}

/// Completes a request.
pub(crate) fn request(builder: http::request::Builder, body: String) -> Result<Request<Bytes>, Error> {
    builder.body(body.into()).map_err(|error| Error::Settings(format!("cannot build a request: {error}")))
}

/// Converts a token to a header value that `Debug` hides.
pub(crate) fn secret_header(token: &str) -> Result<HeaderValue, Error> {
    let mut value = HeaderValue::from_bytes(token.as_bytes())
        .map_err(|_| Error::Settings("the token must be one line of printable characters".into()))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Classifies an error of the service itself that has no provider-specific meaning.
pub(crate) fn failure(status: StatusCode, detail: &str) -> Error {
    let cause = if detail.is_empty() { status.to_string() } else { format!("{status} ({detail})") };
    match status.as_u16() {
        429 => Error::Throttled(format!("{cause}; raise the request quota or the block time")),
        408 | 500..=599 => Error::Unavailable(format!("{cause}; check the service's health")),
        _ => Error::Refused(format!("{cause}; check the address and the key")),
    }
}

/// Classifies a reply that is not in the service's format. The error is transient.
pub(crate) fn foreign(status: StatusCode) -> Error {
    match status.as_u16() {
        408 | 429 | 500..=599 => failure(status, ""),
        300..=399 => Error::Unavailable(format!(
            "{status}; redirects are not followed, so configure the final address"
        )),
        _ => Error::Unavailable(format!(
            "the reply ({status}) is not from the service; check the address, and any proxy in front of it"
        )),
    }
}

/// Returns a server's text as one bounded line, with `secret` removed.
pub(crate) fn quote(text: &Value, secret: Option<&str>) -> String {
    let text = text.as_str().unwrap_or_default();
    let text = secret
        .filter(|secret| !secret.is_empty())
        .map_or_else(|| text.to_owned(), |secret| text.replace(secret, "…"));
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.chars().filter(|letter| !letter.is_control()).take(MAX_QUOTED_CHARS).collect()
}

/// Decodes a base64 field of a reply.
pub(crate) fn decode(text: Option<&str>, field: &str) -> Result<Vec<u8>, Error> {
    text.and_then(|text| BASE64_STANDARD.decode(text).ok()).ok_or_else(|| malformed(field))
}

/// Returns the transient error for a successful status without a field that the service always sends.
pub(crate) fn malformed(field: &str) -> Error {
    Error::Unavailable(format!("the reply has no valid {field}; check the address"))
}

/// Returns advice for a failed connection. rustls hides the verifier's error type, so only the text shows the cause.
fn remedy(cause: &str) -> &'static str {
    if cause.contains("CaUsedAsEndEntity") {
        "the server presents an authority's certificate, such as the self-signed one of `openssl req -x509`: create it \
         with `-addext basicConstraints=CA:FALSE`, or issue one from that authority"
    } else if cause.contains("CertificateRequired") {
        "the server requires a client certificate: for Vault, set VAULT_CLIENT_CERT and VAULT_CLIENT_KEY"
    } else {
        "check the address, the network and the CA certificate"
    }
}

/// Returns the innermost cause. The URL is removed, because its query may contain a token.
fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| (*error).source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}
