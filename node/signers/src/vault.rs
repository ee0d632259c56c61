//! The transit engine of Vault or OpenBao.
//!
//! Every request names the key version that has the node's public key, so a rotation inside Vault has no effect
//! on the chain.

mod confirmation;
#[cfg(test)]
mod gateway_tests;
mod server;
mod token_expiry;

use std::path::PathBuf;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use baton_messages::types::Hash;
use baton_ports::da::credentials::AuthToken;
use baton_ports::http::is_local;
use baton_ports::key::Urgency;
use baton_web::deadlines::Deadline;
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use self::confirmation::Confirmation;
use self::server::Server;
use crate::backend::Backend;
use crate::http::{decode, failure, foreign, malformed, parse_url, quote, request, secret_header};
use crate::input::{self, is_segment, or_env};
use crate::{Error, PublicKey, Vault};

/// Interval of checks for a new token or a due renewal.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Also the retry interval after Vault has refused a renewal, as it does for a token that is not renewable.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_secs(600);

pub(crate) struct Client {
    server: Server,
    confirmation: Confirmation,
    /// The last time to live that a renewal granted in full, in seconds.
    full_ttl: AtomicI64,
    token: TokenSource,
    namespace: Option<String>,
    key_path: String,
    sign_path: String,
    configured_version: Option<u64>,
    /// The version that has the node's public key. Cleared by a failure, since the key may have changed.
    version: Mutex<Option<u64>>,
    timeout: Duration,
}

enum TokenSource {
    File(PathBuf),
    Fixed(AuthToken),
    /// The listener of a Vault Agent or Proxy adds its own token.
    Agent,
}

impl Client {
    pub(crate) fn new(settings: &Vault, timeout: Duration) -> Result<Self, Error> {
        let invalid = |text: &str| Error::Settings(text.to_owned());
        let address = or_env(settings.address.as_deref(), &["VAULT_ADDR", "BAO_ADDR"]);
        let url = parse_url("address", &address.ok_or_else(|| invalid("set `address` or VAULT_ADDR"))?)?;
        if url.path().trim_end_matches('/').ends_with("/v1") {
            return Err(invalid("`address` must be the server's URL, without /v1"));
        }
        if url.scheme() == "http" && !is_local(&url) {
            warn!(%url, "the Vault token is sent unencrypted: use an https address");
        }
        let (mount, key) = (settings.mount.trim_matches('/'), &settings.key);
        if !mount.split('/').all(is_segment) {
            return Err(invalid("`mount` must be the path of the transit engine, such as `transit`"));
        }
        if !is_segment(key) {
            return Err(invalid("`key` must be the name of a transit key, without its path"));
        }
        let token = match (&settings.token_file, or_env(None, &["VAULT_TOKEN", "BAO_TOKEN"])) {
            (Some(path), _) => TokenSource::File(path.clone()),
            (None, Some(token)) => TokenSource::Fixed(AuthToken::new(&token)),
            (None, None) if is_local(&url) => TokenSource::Agent,
            (None, None) => return Err(invalid("set `token_file` or VAULT_TOKEN")),
        };
        Ok(Self {
            server: Server::new(url, settings)?,
            confirmation: Confirmation::default(),
            full_ttl: AtomicI64::new(0),
            token,
            namespace: or_env(settings.namespace.as_deref(), &["VAULT_NAMESPACE", "BAO_NAMESPACE"]),
            key_path: format!("{mount}/keys/{key}"),
            sign_path: format!("{mount}/sign/{key}"),
            configured_version: settings.key_version.filter(|version| *version > 0).map(u64::from),
            version: Mutex::new(None),
            timeout,
        })
    }

    fn token(&self) -> Result<AuthToken, Error> {
        match &self.token {
            TokenSource::File(path) => Ok(AuthToken::new(&input::read("token_file", path)?)),
            TokenSource::Fixed(token) => Ok(token.clone()),
            TokenSource::Agent => Ok(AuthToken::new("")),
        }
    }

    async fn call(&self, method: Method, path: &str, body: String) -> Result<Value, Error> {
        let (token, endpoint) = (self.token()?, self.server.endpoint());
        let has_token = !matches!(self.token, TokenSource::Agent);
        let capability = if method == Method::GET { "read" } else { "update" };
        let mut builder = Request::builder()
            .method(method)
            .uri(endpoint.at(&format!("v1/{path}")))
            .header("content-type", "application/json")
            // The listener of a Vault Agent can require this header.
            .header("x-vault-request", "true");
        if has_token {
            builder = builder.header("x-vault-token", secret_header(token.reveal())?);
        }
        if let Some(namespace) = &self.namespace {
            builder = builder.header("x-vault-namespace", namespace);
        }
        let (status, reply) = endpoint.json(request(builder, body)?).await?;
        let detail = quote(&reply["errors"][0], Some(token.reveal()));
        Err(match status {
            StatusCode::OK if reply["data"].is_object() || reply["auth"].is_object() => return Ok(reply),
            StatusCode::TEMPORARY_REDIRECT => Error::Unavailable(
                "the server is a standby, and redirects are not followed; enable request forwarding, or use the \
                 address of the active server".into(),
            ),
            // Each error of Vault has this list, which may be empty.
            _ if status.is_success() || !reply["errors"].is_array() => foreign(status),
            StatusCode::FORBIDDEN if !has_token => Error::Refused(format!(
                "access denied ({detail}); set `token_file` or VAULT_TOKEN, or use a Vault Agent with \
                 use_auto_auth_token whose policy allows `{capability}` on {path}"
            )),
            StatusCode::FORBIDDEN => Error::Refused(format!(
                "access denied ({detail}); supply an unexpired token whose policy allows `{capability}` on {path}"
            )),
            StatusCode::NOT_FOUND => Error::Refused(format!(
                "{path} does not exist; check `mount`, `key` and `namespace`, or create a key of type ed25519"
            )),
            StatusCode::PRECONDITION_FAILED => Error::Unavailable("the standby has not caught up yet".into()),
            StatusCode::SERVICE_UNAVAILABLE => {
                Error::Unavailable(format!("{status} ({detail}); check that Vault is unsealed and has an active server"))
            }
            _ => failure(status, &detail),
        })
    }

    /// Reads the key, and returns the version to sign with and its public key.
    async fn read_key(&self, expected: Option<&PublicKey>) -> Result<(u64, PublicKey), Error> {
        let reply = self.call(Method::GET, &self.key_path, String::new()).await?;
        select_version(&reply["data"], self.configured_version, expected)
    }

    /// Renews the token, and returns its new time to live.
    async fn renew(&self) -> Result<Duration, Error> {
        let reply =
            timeout(self.timeout, self.call(Method::POST, "auth/token/renew-self", "{}".into())).await;
        let reply = reply.map_err(|error| Error::Unavailable(error.to_string()))??;
        match reply["auth"]["lease_duration"].as_u64() {
            Some(0) => Err(Error::Refused("the token has no lease to renew".into())),
            Some(seconds) => Ok(Duration::from_secs(seconds)),
            None => Err(malformed("lease duration")),
        }
    }

    async fn keep_tokens_alive(&self) {
        // An agent renews its own token.
        if matches!(self.token, TokenSource::Agent) {
            return;
        }
        loop {
            match self.token() {
                Ok(token) => self.keep_alive(&token).await,
                // Signing requests report the error.
                Err(_) => sleep(TOKEN_CHECK_INTERVAL).await,
            }
            self.confirmation.withdraw();
        }
    }

    /// Renews the token after each third of its time to live. Returns when the token is replaced.
    async fn keep_alive(&self, token: &AuthToken) {
        let (mut due, mut longest, mut warned) = (Instant::now(), Duration::ZERO, false);
        while self.token().is_ok_and(|current| current.reveal() == token.reveal()) {
            if Instant::now() >= due {
                let interval = match self.renew().await {
                    Ok(ttl) => {
                        longest = longest.max(ttl);
                        if ttl < longest / 2 && !std::mem::replace(&mut warned, true) {
                            warn!(
                                ttl_s = ttl.as_secs(),
                                "the Vault token nears its maximum lifetime: replace it"
                            );
                        }
                        ttl / 3
                    }
                    Err(error) => {
                        debug!(%error, "the Vault token was not renewed");
                        let was_renewable = !longest.is_zero();
                        if error.is_transient() || was_renewable {
                            TOKEN_CHECK_INTERVAL * 2
                        } else {
                            MAX_RENEWAL_INTERVAL
                        }
                    }
                };
                due = Instant::now() + interval.min(MAX_RENEWAL_INTERVAL);
            }
            sleep(TOKEN_CHECK_INTERVAL).await;
        }
    }
}

#[async_trait]
impl Backend for Client {
    async fn public_key(&self) -> Result<PublicKey, Error> {
        Ok(self.read_key(None).await?.1)
    }

    async fn sign(&self, public: &PublicKey, message: Bytes, _: Urgency) -> Result<Bytes, Error> {
        let attempt = self.confirmation.begin();
        let known = *self.version.lock().await;
        let version = match known {
            Some(version) => version,
            None => self.read_key(Some(public)).await?.0,
        };
        let body = format!(r#"{{"key_version":{version},"input":"{}"}}"#, BASE64_STANDARD.encode(message));
        let reply = self.call(Method::POST, &self.sign_path, body).await;
        *self.version.lock().await = matches!(reply, Ok(_) | Err(Error::Throttled(_))).then_some(version);
        let (reply, prefix) = (reply?, format!("vault:v{version}:"));
        let signature = reply["data"]["signature"].as_str().and_then(|text| text.strip_prefix(&prefix));
        let signature = decode(signature, "signature")?;
        attempt.succeed();
        Ok(signature.into())
    }

    async fn maintain(&self) {
        futures::join!(self.keep_tokens_alive(), self.confirmation.maintain(&self.server));
    }

    fn confirmed_at(&self) -> Option<Instant> {
        self.confirmation.last()
    }

    async fn certificates(&self) -> Result<Vec<Deadline>, Error> {
        self.server.certificates().await
    }

    async fn token_deadlines(&self, now: i64) -> Result<Vec<Deadline>, Error> {
        self.look_up_token(now).await
    }
}

/// Selects the configured version, or else the one with the expected public key, or else the latest.
fn select_version(
    key: &Value,
    configured: Option<u64>,
    expected: Option<&PublicKey>,
) -> Result<(u64, PublicKey), Error> {
    let listed = key["keys"].as_object().ok_or_else(|| malformed("list of key versions"))?;
    if key["type"] != "ed25519" {
        let kind = quote(&key["type"], None);
        return Err(Error::Refused(format!("the key has the type {kind}; create one with type=ed25519")));
    }
    if key["derived"] == true {
        return Err(Error::Refused(
            "a derived key has no fixed public key; create one with derived=false".into(),
        ));
    }
    let mut versions = listed.iter().filter_map(|(number, version)| {
        let public = PublicKey::try_from(decode(version["public_key"].as_str(), "public key").ok()?).ok()?;
        Some((number.parse::<u64>().ok()?, public))
    });
    let (version, public) = match (configured, expected) {
        (Some(wanted), _) => versions
            .find(|(number, _)| *number == wanted)
            .ok_or_else(|| Error::Refused(format!("the key has no version {wanted}; check `key_version`"))),
        (None, Some(expected)) => versions.find(|(_, public)| public == expected).ok_or_else(|| {
            Error::Refused(format!(
                "no available version has the address {}; check `key` and its min_decryption_version",
                Hash::of(expected)
            ))
        }),
        (None, None) => versions.max().ok_or_else(|| malformed("public key")),
    }?;
    Error::check_key(&public, expected.unwrap_or(&public))?;
    if key["min_encryption_version"].as_u64().is_some_and(|minimum| version < minimum) {
        return Err(Error::Refused(format!(
            "version {version} may not sign; lower the key's min_encryption_version"
        )));
    }
    Ok((version, public))
}
