//! Requests to an API server, with credentials that follow their files.

use std::time::Duration;

use baton_messages::sync::{Mutex, MutexGuard};
use baton_ports::vote_store::VoteStoreError;
use reqwest::{Client, Method, StatusCode};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::access::{Access, Source};
use crate::record::credentials::{CredentialsError, load_in_background};
use crate::record::{CALL_TIMEOUT, failure};

/// Age after which the credentials are read again. The kubelet renews a token minutes before it expires.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum size of a reply, in bytes. Kubernetes limits the annotations of an object to 256 KiB.
pub(super) const MAX_REPLY_BYTES: usize = 1 << 20;

/// A client of one API server.
#[derive(Debug)]
pub(super) struct Api {
    source: Source,
    session: Mutex<Option<Session>>,
}

/// The credentials as they were last read, and the connections that use them.
#[derive(Clone, Debug)]
struct Session {
    access: Access,
    client: Client,
    loaded_at: Instant,
}

impl Api {
    pub(super) const fn new(source: Source) -> Self {
        Self { source, session: Mutex::new(None) }
    }

    /// Sends a request about a Lease. Returns the reply, or `None` if the Lease does not exist.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Option<Value>, VoteStoreError> {
        let call = async {
            let session = self.current().await?;
            let mut reply = session.send(method.clone(), path, body).await?;
            if reply.0 == StatusCode::UNAUTHORIZED {
                // The token may have been replaced since it was read. The refused request had no effect.
                let renewed = self.reload().await?;
                if renewed.access != session.access {
                    reply = renewed.send(method, path, body).await?;
                }
            }
            interpret(reply.0, &reply.1)
        };
        timeout(CALL_TIMEOUT, call).await.unwrap_or_else(|_| Err(failure::timed_out("the API server")))
    }

    fn session(&self) -> MutexGuard<'_, Option<Session>> {
        self.session.lock()
    }

    async fn current(&self) -> Result<Session, CredentialsError> {
        let session = self.session().clone();
        match session {
            Some(session) if session.loaded_at.elapsed() < RELOAD_INTERVAL => Ok(session),
            // The files may be halfway through a replacement. Their error is reported once the server refuses
            // the old credentials.
            Some(session) => Ok(self.reload().await.unwrap_or(session)),
            None => self.reload().await,
        }
    }

    /// Reads the credentials. The open connections are kept if nothing has changed.
    async fn reload(&self) -> Result<Session, CredentialsError> {
        let (source, old) = (self.source.clone(), self.session().clone());
        let load = move || {
            let access = source.load()?;
            let kept = old.filter(|old| old.access == access);
            let client = kept.map_or_else(|| access.client(), |old| Ok(old.client))?;
            Ok::<_, CredentialsError>((access, client))
        };
        let (access, client) = load_in_background(load).await?;
        let session = Session { access, client, loaded_at: Instant::now() };
        *self.session() = Some(session.clone());
        Ok(session)
    }
}

impl Session {
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(StatusCode, Vec<u8>), VoteStoreError> {
        let server = self.access.server.as_str().trim_end_matches('/');
        let failed = |error: reqwest::Error| failure::of_connection(server, &error);
        let mut request = self.client.request(method, format!("{server}/{path}"));
        if let Some(body) = body {
            request = request.json(body);
        }
        let mut response = request.send().await.map_err(failed)?;
        let mut bytes = vec![];
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if bytes.len() + chunk.len() > MAX_REPLY_BYTES {
                return Err(VoteStoreError::Invalid(format!(
                    "the reply of {server} exceeds {MAX_REPLY_BYTES} bytes"
                )));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok((response.status(), bytes))
    }
}

/// Interprets a reply. Only the API server's own `Status` proves that a Lease is missing or has changed, or that
/// access is denied: a proxy in front of it may use the same status codes.
pub(super) fn interpret(status: StatusCode, body: &[u8]) -> Result<Option<Value>, VoteStoreError> {
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let is_status = json["kind"] == "Status";
    let is_about_lease = is_status && json["details"]["kind"] == "leases";
    let message = json["message"].as_str().map(failure::quote);
    let reason = message.map_or_else(|| status.to_string(), |message| format!("{status}: {message}"));
    match status.as_u16() {
        200 | 201 if json["kind"] == "Lease" => Ok(Some(json)),
        404 if is_about_lease => Ok(None),
        409 if is_about_lease => Err(VoteStoreError::Conflict),
        401 if is_status => {
            Err(VoteStoreError::Denied("the API server does not accept the token or certificate".to_owned()))
        }
        403 if is_status => Err(VoteStoreError::Denied(reason)),
        408 | 429 | 500.. => Err(VoteStoreError::Unavailable(format!("the API server replied {reason}"))),
        _ => Err(VoteStoreError::Invalid(format!("unexpected reply from the API server: {reason}"))),
    }
}
