//! The control API: the admin socket's commands over mutual TLS, in Connect and gRPC.
//!
//! TLS handshake -> role from the access file -> decode -> rate limit -> [`AdminService::answer`].
//!
//! The role is looked up for every request, so a withdrawal also ends the access of open connections.

pub mod access_file;
mod dispatch;
pub mod download;
mod evnode;
mod methods;
mod plain;
pub mod rate_limit;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use baton_messages::cluster::HandshakeRefused;
use baton_messages::control::{AccessRole, ClientCertificate, Options, Principal};
use baton_messages::status::GetNodeStatus;
use baton_messages::sync::Mutex;
use baton_ports::journal::{DENIAL_CAUSE, Now};
use connectrpc::{ConnectError, ConnectRpcService};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{error, warn};

use self::access_file::{AccessList, Denial};
pub use self::dispatch::REFUSAL_HEADER;
use self::dispatch::{Methods, refused};
use self::rate_limit::RateLimiter;
use crate::admin::access::authorise;
use crate::admin::answer::AdminService;
use crate::admin::call::Call;
use crate::admin::protocol::{Answer, Command, Kind, Refusal};
use crate::rpc::{self, Limits};

/// The path of the method that runs any command.
pub const EXECUTE_PATH: &str = "/baton.admin.v1.AdminService/Execute";

/// The path of the method that stops the node.
const STOP_PATH: &str = "/baton.admin.v1.AdminService/Stop";

/// Maximum size of a request in bytes, for roles that may import transactions or amend the chain.
const MAX_ADMIN_REQUEST_BYTES: usize = 16 << 20;
/// Maximum size of a request in bytes, for other roles.
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// Maximum number of concurrent requests with a role below `operator`, and of all other requests. The two are
/// separate, so that dashboards cannot crowd out commands.
const MAX_REQUESTS: usize = 16;
/// Timeout for a request. It exceeds the timeouts of the commands.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(85);

/// Returns the limits of the control API's listener.
#[must_use]
pub fn limits() -> Limits {
    Limits { connections: 128, first_request: Duration::from_secs(5), ..Limits::default() }
}

baton_ports::metrics! {
    /// Metrics of the control API.
    pub struct Metrics {
        prefix "control" {
            calls: Family<CallLabels, Counter> => "calls", "Replies of the control API, by method and Connect code";
            denied: Counter => "denied", "Requests with a trusted certificate that has no role, is revoked or has expired";
            pub handshakes_refused: Counter => "handshakes_refused", "Failed TLS handshakes on the control API";
            pub connections: rpc::serve::Metrics;
        }
    }
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct CallLabels {
    method: String,
    code: String,
}

/// Configuration of the control API.
#[derive(Clone, Debug)]
pub struct Config {
    /// The file that assigns roles to certificates.
    pub access: PathBuf,
    /// Maximum number of mutations per minute and certificate.
    pub rate_limit: u32,
    /// The program's version.
    pub version: String,
    /// The journal, which records the certificates that are turned away.
    pub refusals: Recipient<HandshakeRefused>,
}

/// The state shared by all requests.
struct Api {
    doubt_logged: std::sync::Once,
    config: Config,
    service: Arc<AdminService>,
    now: Now,
    metrics: Metrics,
    limiter: Mutex<RateLimiter>,
    viewers: Semaphore,
    operators: Semaphore,
    /// Limits the running commands. A command continues after its client has left.
    commands: Arc<Semaphore>,
}

/// Returns the routes of the control API, with backups of `home`. Other paths go to `fallback`, for every role.
///
/// Each request must carry a [`ClientCertificate`] and a `ConnectInfo<SocketAddr>`.
pub fn router(
    config: Config,
    service: Arc<AdminService>,
    now: Now,
    metrics: Metrics,
    fallback: Router,
    home: Arc<dyn download::Source>,
) -> Router {
    let limiter = Mutex::new(RateLimiter::per_minute(config.rate_limit));
    let (viewers, operators) = (Semaphore::new(MAX_REQUESTS), Semaphore::new(MAX_REQUESTS));
    let commands = Arc::new(Semaphore::new(4 * MAX_REQUESTS));
    let api = Arc::new(Api {
        doubt_logged: std::sync::Once::new(),
        config,
        service,
        now,
        metrics,
        limiter,
        viewers,
        operators,
        commands,
    });
    let limited = |bytes| {
        let limits =
            connectrpc::Limits::default().with_max_request_body_size(bytes).with_max_message_size(bytes);
        ConnectRpcService::new(Methods(api.clone())).with_limits(limits)
    };
    let (small, large) = (limited(MAX_REQUEST_BYTES), limited(MAX_ADMIN_REQUEST_BYTES));
    let by_role = tower::service_fn(move |request: Request| {
        let role = request.extensions().get::<Principal>().map(Principal::role);
        tower::ServiceExt::oneshot(
            if role >= Some(AccessRole::Amender) { &large } else { &small }.clone(),
            request,
        )
    });
    Router::new()
        .route(download::PATH, download::route(api.clone(), home))
        .merge(plain::router(api.clone()))
        .route_service("/evnode.admin.v1.ControlService/{method}", by_role.clone())
        .route_service("/baton.admin.v1.AdminService/{method}", by_role)
        .fallback_service(fallback)
        .layer(middleware::from_fn_with_state(api, admit))
}

/// Identifies the caller before the body is read, and bounds the number and duration of requests.
async fn admit(State(api): State<Arc<Api>>, mut request: Request, next: Next) -> Response {
    let headers = request.headers().clone();
    let certificate = request.extensions().get::<ClientCertificate>().cloned();
    let address = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0.to_string());
    let served = async {
        let certificate =
            certificate.ok_or_else(|| ConnectError::unauthenticated("no client certificate"))?;
        let principal = api.identify(certificate, address.unwrap_or_default()).await?;
        let slots = if principal.role() == AccessRole::Viewer { &api.viewers } else { &api.operators };
        let _slot = slots.try_acquire().map_err(|_| refused(busy()))?;
        // `Api::run` decides these, once it knows the command.
        let may_be_stop = [EXECUTE_PATH, STOP_PATH].contains(&request.uri().path());
        if !may_be_stop {
            api.check_membership().await?;
        }
        request.extensions_mut().insert(principal);
        let response = tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await;
        response.map_err(|_| refused(Refusal::new(Kind::Unconfirmed, "the request timed out")))
    };
    served.await.unwrap_or_else(|error: ConnectError| error.into_http_response(&headers).map(Body::new))
}

fn busy() -> Refusal {
    Refusal::new(Kind::Busy, "too many requests to the control API")
}

impl Api {
    /// Returns the principal of a certificate, according to the current access file.
    async fn identify(
        &self,
        certificate: ClientCertificate,
        address: String,
    ) -> Result<Principal, ConnectError> {
        let path = self.config.access.clone();
        #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
        let list = tokio::task::spawn_blocking(move || AccessList::load(&path)).await;
        let now = i64::try_from((self.now)().0 / 1_000_000_000).unwrap_or(i64::MAX);
        let role = match list.map_err(|error| ConnectError::internal(error.to_string()))? {
            Ok(_) if self.service.revokes(&certificate.name, &certificate.fingerprint.to_string()) => {
                Err(Denial::Revoked.to_string())
            }
            Ok(list) => {
                if let Some(doubt) = list.doubt(&self.config.access) {
                    self.doubt_logged.call_once(|| warn!("{doubt}"));
                }
                list.role(&certificate, now).map_err(|denial| denial.to_string())
            }
            // The error quotes the file, so it goes only to the log.
            Err(error) => {
                if self.take_token("").is_ok() {
                    error!(%error, "refusing all clients of the control API until the access file is repaired");
                }
                Err("the access file is unreadable or invalid: see the node's log".to_owned())
            }
        };
        let (name, fingerprint) = (certificate.name, certificate.fingerprint.to_string());
        let why = match role {
            Ok(role) => return Ok(Principal::Remote { certificate: name, fingerprint, role, address }),
            Err(why) => why,
        };
        self.metrics.denied.inc();
        // The limit keeps a withdrawn certificate from flooding the log.
        if self.take_token(&fingerprint).is_ok() {
            warn!(
                certificate = name,
                fingerprint,
                address,
                reason = why,
                "refused a client of the control API"
            );
            let event = HandshakeRefused {
                address,
                name: name.clone(),
                cause: DENIAL_CAUSE.to_owned(),
                reason: why.clone(),
            };
            self.config.refusals.do_send(event);
        }
        Err(refused(Refusal::new(
            Kind::Forbidden,
            format!("certificate {name:?} has no access to {}: {why}", self.service.node),
        )))
    }

    /// Refuses on a removed node, which learns of no further revocation. Clients then try their next URL.
    async fn check_membership(&self) -> Result<(), ConnectError> {
        let AdminService { node, links, patience, .. } = &*self.service;
        // A member whose actors hang must stay reachable.
        let status = links.node_status.send(GetNodeStatus).timeout(patience.look).await.unwrap_or_default();
        status
            .removal()
            .map_or(Ok(()), |why| Err(refused(Refusal::new(Kind::NotLeader, format!("{node}: {why}")))))
    }

    fn take_token(&self, fingerprint: &str) -> Result<(), Duration> {
        self.limiter.lock().take(fingerprint, Instant::now())
    }

    /// Counts a call against its certificate's limit. Fails with the time until the next one is allowed.
    fn limit_rate(&self, Call { command, options, principal, .. }: &Call) -> Result<(), Duration> {
        // An external key may charge for each signature, and a refusal is audited.
        let is_limited = command.is_mutating()
            || matches!(command, Command::ProveKey { .. })
            || authorise(principal, command, options).is_err();
        match principal {
            Principal::Remote { fingerprint, .. } if is_limited => self.take_token(fingerprint),
            Principal::Remote { .. } | Principal::Local { .. } => Ok(()),
        }
    }

    /// Runs a call in a separate task, which completes and audits it even if the client disconnects.
    async fn answer(&self, call: Call) -> Answer {
        let Ok(slot) = self.commands.clone().try_acquire_owned() else { return Answer::Refused(busy()) };
        let service = self.service.clone();
        let task = tokio::spawn(async move {
            let (answer, _slot) = (service.answer(call).await, slot);
            if answer == Answer::Stopping {
                // The listener still delivers the responses of requests in flight.
                service.links.stop.notify_one();
            }
            answer
        });
        task.await.unwrap_or_else(|error| Answer::Refused(Refusal::new(Kind::Unconfirmed, error)))
    }

    /// Runs the command of a Connect or gRPC method.
    async fn run(
        &self,
        principal: &Principal,
        mut command: Command,
        options: Options,
    ) -> Result<Answer, ConnectError> {
        if let Command::Amend { is_sole_amender, .. } = &mut command {
            let path = self.config.access.clone();
            #[allow(clippy::disallowed_methods, reason = "the control API is no part of the simulation")]
            let list = tokio::task::spawn_blocking(move || AccessList::load(&path)).await;
            // A revoked amender still counts. Otherwise an admin could lift the need for approval.
            *is_sole_amender = matches!(list, Ok(Ok(list)) if list.amenders() == 1);
        }
        // A stop is the last step of a removal, and cannot affect the cluster.
        if !matches!(command, Command::Stop { .. }) {
            self.check_membership().await?;
        }
        let options = Options { forward: true, ..options };
        let call = Call { command, options, principal: principal.clone(), via: None };
        self.limit_rate(&call).map_err(|wait| dispatch::rate_limited(self.config.rate_limit, wait))?;
        match self.answer(call).await {
            Answer::Refused(refusal) => Err(refused(refusal)),
            // The settings may contain secrets, and only a backup on the member itself needs them.
            Answer::Checkpoint { .. } => Ok(Answer::Checkpoint { settings: String::new() }),
            answer => Ok(answer),
        }
    }
}
