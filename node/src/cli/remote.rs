//! `--remote`: sends commands to the control API of one of several members.

use std::path::{Path, PathBuf};
use std::time::Duration;

use baton_base::exit::{ExitCode, ExitError};
use baton_messages::control::Options;
use baton_messages::wire::control::Json;
use baton_messages::wire::control::admin::{ExecuteRequest, ExecuteResponse};
use baton_ports::http::{self, Proxy};
use baton_runtime::config::text;
use baton_transport::cluster::tls::Files;
use baton_transport::control::{client_config, handshake_failure};
use baton_web::admin::client::reply_timeout;
use baton_web::admin::plain;
use baton_web::admin::protocol::{Answer, Command, Kind, Refusal};
use baton_web::admin::queue::MAX_TXS_LINE_BYTES;
use baton_web::control::{EXECUTE_PATH, REFUSAL_HEADER, download};
use clap::Args;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder, Response, Url};
use serde_json::Value;
use tokio::time::{Instant, sleep};

/// Timeout for connecting to one member, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a request to the routes of the RPC port.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a command with an idempotency key is repeated while its outcome is open.
const REPEAT_FOR: Duration = Duration::from_secs(30);
/// Pause between two rounds of repetitions.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of URLs.
const MAX_URLS: usize = 32;

/// The control API of a running node, instead of its home.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RemoteArgs {
    /// Use the control API at these URLs instead of a home; the first member that can answer does [env: BATON_REMOTE].
    #[arg(long, value_name = "URL[,URL…]", conflicts_with = "home")]
    pub remote: Option<String>,

    /// The directory with ca.pem, client.pem and client.key, from `baton tls client` [env: BATON_REMOTE_TLS].
    #[arg(long, value_name = "DIR")]
    pub remote_tls: Option<PathBuf>,
}

impl RemoteArgs {
    /// Returns the client, or `None` for a local node. A `--home` flag takes precedence over `BATON_REMOTE`.
    pub(super) fn client(&self, home: Option<&Path>) -> Result<Option<Remote>, ExitError> {
        let variable = |name| std::env::var(name).ok().filter(|value| !text::tidy(value).is_empty());
        let list = match (&self.remote, home) {
            (Some(_), Some(_)) => return Err(ExitError::usage("--home and --remote exclude each other")),
            (Some(list), None) => Some(list.clone()),
            (None, Some(_)) => None,
            (None, None) => variable("BATON_REMOTE"),
        };
        let Some(list) = list else { return Ok(None) };
        let urls = parse_urls(&list).map_err(ExitError::usage)?;
        let directory =
            self.remote_tls.clone().or_else(|| variable("BATON_REMOTE_TLS").map(|path| text::path(&path)));
        let directory = directory.ok_or_else(|| {
            ExitError::usage("--remote needs a certificate: set --remote-tls or BATON_REMOTE_TLS to a directory from `baton tls client`")
        })?;
        let [ca, cert, key] = ["ca.pem", "client.pem", "client.key"].map(|name| directory.join(name));
        let tls = client_config(&Files { ca, cert, key })?;
        let builder = http::builder(Proxy::Never).tls_backend_preconfigured(tls).pool_max_idle_per_host(0);
        let client = builder.connect_timeout(CONNECT_TIMEOUT).build().map_err(ExitError::other)?;
        Ok(Some(Remote { urls, client }))
    }
}

/// Parses a list of `https://host:port` or `host:port`, and returns the base URLs.
fn parse_urls(list: &str) -> Result<Vec<String>, String> {
    let parse = |entry: &str| {
        let full = if entry.contains("://") { entry.to_owned() } else { format!("https://{entry}") };
        let is_plain = |url: &Url| url.path() == "/" && url.query().is_none() && url.username().is_empty();
        let url = Url::parse(&full).ok().filter(|url| url.scheme() == "https" && is_plain(url));
        url.map(|url| url.origin().ascii_serialization())
            .ok_or_else(|| format!("--remote: {entry:?} must be like https://10.0.0.1:7332"))
    };
    let entries = text::tidy(list).split(',').map(str::trim).filter(|entry| !entry.is_empty());
    let urls: Vec<String> = entries.map(parse).collect::<Result<_, _>>()?;
    match urls.len() {
        1..=MAX_URLS => Ok(urls),
        _ => Err(format!("--remote needs 1 to {MAX_URLS} URLs")),
    }
}

/// The reason why a member gave no answer.
#[derive(Debug)]
enum Failure {
    /// The request was not sent.
    Unreachable(String),
    /// One side does not accept the other's certificate.
    Untrusted(String),
    /// The member may have executed the request.
    NoReply(String),
}

impl Failure {
    fn of(url: &str, error: &reqwest::Error) -> Self {
        let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
        let cause = causes.last().map(ToString::to_string).unwrap_or_default();
        match handshake_failure(error) {
            Some(reason) => Self::Untrusted(format!("{url}: {reason}")),
            None if error.is_connect() => Self::Unreachable(format!("{url}: cannot connect: {cause}")),
            None => Self::NoReply(format!("{url}: no reply: {cause}")),
        }
    }

    fn into_refusal(self, is_mutating: bool) -> Refusal {
        match self {
            Self::Untrusted(message) => Refusal::new(Kind::Forbidden, message),
            Self::NoReply(message) if is_mutating => Refusal::new(
                Kind::Unconfirmed,
                format!("{message}; the command may have been carried out: check `baton cluster status`"),
            ),
            // As after `NotLeader`, nothing has changed and another member may answer.
            Self::Unreachable(message) | Self::NoReply(message) => Refusal::new(Kind::NotLeader, message),
        }
    }
}

/// A client of the control API.
#[derive(Clone, Debug)]
pub(super) struct Remote {
    urls: Vec<String>,
    client: Client,
}

impl Remote {
    /// Returns the members' URLs. There is at least one.
    pub(super) fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Refuses several URLs, for a command whose node only the operator can choose.
    pub(super) fn require_one_url(&self) -> Result<(), ExitError> {
        match &self.urls[..] {
            [first, _, ..] => Err(ExitError::usage(format!(
                "this command concerns one node: give --remote exactly one URL, as in `--remote {first}`, or run it \
                 on that node with --home"
            ))),
            _ => Ok(()),
        }
    }

    /// Fetches a route of the RPC port from the first member that answers. With a `body`, the request is a POST.
    pub(super) async fn fetch(&self, path: &str, body: Option<&Value>) -> Result<Vec<u8>, ExitError> {
        self.fetch_within(path, body, QUERY_TIMEOUT).await
    }

    /// Like [`Self::fetch`], with a timeout for each member.
    pub(super) async fn fetch_within(
        &self,
        path: &str,
        body: Option<&Value>,
        within: Duration,
    ) -> Result<Vec<u8>, ExitError> {
        let mut refusals = vec![];
        for url in &self.urls {
            let target = format!("{url}{path}");
            let request =
                body.map_or_else(|| self.client.get(&target), |body| self.client.post(&target).json(body));
            refusals.push(match exchange(url, request.timeout(within)).await {
                // The roster's route has its refusals in the body.
                Ok(Ok(bytes)) => match serde_json::from_slice::<Result<(), Refusal>>(&bytes) {
                    Ok(Err(refusal)) if refusal.kind == Kind::NotLeader => refusal,
                    _ => return Ok(bytes),
                },
                Ok(Err(refusal)) => refusal,
                Err(failure) => failure.into_refusal(false),
            });
        }
        let Refusal { kind, message, .. } = combine(&refusals);
        Err(ExitError::new(
            if kind == Kind::Forbidden { ExitCode::Usage } else { ExitCode::RetryLater },
            message,
        ))
    }

    /// Sends a command to the members in turn, until one decides it.
    ///
    /// A mutating command with an unknown outcome is sent again only if it has an idempotency key, or edits the roster.
    pub(super) async fn send(&self, command: &Command, options: &Options) -> Result<Answer, ExitError> {
        if let Some((path, request)) = plain::request(command) {
            let reply = self.fetch_within(path, Some(&request), reply_timeout(command)).await?;
            return plain::parse_reply(command, &reply).map_err(ExitError::other);
        }
        if command.is_mutating() && command.is_local() {
            self.require_one_url()?;
        }
        let is_keyed = command.is_mutating() && !options.idempotency_key.is_empty();
        let request = ExecuteRequest {
            command: Some(Json(serde_json::to_value(command).map_err(ExitError::other)?)),
            term: options.term,
            idempotency_key: options.idempotency_key.clone(),
            reason: options.reason.clone(),
        };
        let (deadline, mut open) = (Instant::now() + REPEAT_FOR, None);
        loop {
            let (mut refusals, mut leaderless) = (vec![], None);
            for url in &self.urls {
                let refusal = match self.execute(url, command, &request).await {
                    // A member that is cut off reports an outage that the cluster may not have.
                    Ok(Ok(Answer::Status(status))) if status.leader.is_none() => {
                        leaderless.get_or_insert(status);
                        continue;
                    }
                    Ok(Ok(answer)) => return Ok(answer),
                    Ok(Err(refusal)) => refusal,
                    // Another member may have a valid certificate.
                    Err(failure @ Failure::Untrusted(_)) => {
                        refusals.push(failure.into_refusal(false));
                        continue;
                    }
                    Err(failure) => failure.into_refusal(command.is_mutating()),
                };
                match refusal.kind {
                    // Each member has its own access file.
                    Kind::NotLeader | Kind::Busy | Kind::Unrecorded | Kind::Forbidden => {
                        refusals.push(refusal)
                    }
                    Kind::Unavailable if !command.is_mutating() => refusals.push(refusal),
                    Kind::Unconfirmed | Kind::Unavailable | Kind::InProgress if is_keyed => {
                        open = Some(refusal)
                    }
                    _ => return Ok(Answer::Refused(refusal)),
                }
            }
            if let Some(status) = leaderless {
                return Ok(Answer::Status(status));
            }
            if open.is_none() || Instant::now() >= deadline {
                return Ok(Answer::Refused(open.unwrap_or_else(|| combine(&refusals))));
            }
            sleep(REPEAT_INTERVAL).await;
        }
    }

    async fn execute(
        &self,
        url: &str,
        command: &Command,
        request: &ExecuteRequest,
    ) -> Result<Result<Answer, Refusal>, Failure> {
        let post =
            self.client.post(format!("{url}{EXECUTE_PATH}")).json(request).timeout(reply_timeout(command));
        let bytes = match exchange(url, post).await? {
            Ok(bytes) => bytes,
            Err(refusal) => return Ok(Err(refusal)),
        };
        serde_json::from_slice::<ExecuteResponse>(&bytes)
            .and_then(|response| serde_json::from_value(response.answer.unwrap_or_default().0))
            .map(Ok)
            .map_err(|error| Failure::NoReply(format!("{url}: unexpected reply: {error}")))
    }
}

/// Combines the reasons why no member decided a request.
fn combine(refusals: &[Refusal]) -> Refusal {
    let is_forbidden = refusals.iter().any(|refusal| refusal.kind == Kind::Forbidden);
    let messages: Vec<_> = refusals.iter().map(|refusal| &*refusal.message).collect();
    Refusal::new(if is_forbidden { Kind::Forbidden } else { Kind::Unavailable }, messages.join("; "))
}

/// Sends a request, and returns the body of the response or the node's refusal.
async fn exchange(url: &str, request: RequestBuilder) -> Result<Result<Vec<u8>, Refusal>, Failure> {
    let mut response = request.send().await.map_err(|error| Failure::of(url, &error))?;
    let mut body = vec![];
    while let Some(chunk) = response.chunk().await.map_err(|error| Failure::of(url, &error))? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_TXS_LINE_BYTES {
            return Err(Failure::NoReply(format!("{url}: the reply is too large")));
        }
    }
    if response.status().is_success() {
        // Other replies are parsed. A part of a backup is not, and a short one ends its file.
        let is_binary =
            response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "application/octet-stream");
        if response.url().path() == download::PATH && !is_binary {
            return Err(Failure::NoReply(format!("{url}: the reply is not from a node")));
        }
        return Ok(Ok(body));
    }
    let error: Value = serde_json::from_slice(&body).unwrap_or_default();
    let text = String::from_utf8_lossy(&body);
    let message = error["message"].as_str().unwrap_or(text.trim());
    let message = &message[..message.floor_char_boundary(2_000)];
    match refusal_kind(&response) {
        Some(kind) => Ok(Err(Refusal::new(kind, message))),
        // Without Connect's error code, the reply may be a gateway's, which proves nothing about the command.
        None if response.status().is_client_error() && error["code"].is_string() => {
            Ok(Err(Refusal::new(Kind::BadRequest, format!("{url}: {message}"))))
        }
        None => Err(Failure::NoReply(format!("{url}: {}: {message}", response.status()))),
    }
}

fn refusal_kind(response: &Response) -> Option<Kind> {
    serde_json::from_value(response.headers().get(REFUSAL_HEADER)?.to_str().ok()?.into()).ok()
}

#[cfg(test)]
mod gateway_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_urls_is_tidied_and_must_use_tls() {
        let urls = parse_urls(" https://a:1/, b:2,https://[::1]:3,\r\n").unwrap();
        assert_eq!(urls, ["https://a:1", "https://b:2", "https://[::1]:3"]);
        for bad in ["", ",", "http://a:1", "https://a:1/x", "https://u@a:1", "a:b"] {
            assert!(parse_urls(bad).is_err(), "{bad}");
        }
    }
}
