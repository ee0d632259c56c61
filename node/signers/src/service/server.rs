//! The service's listener: authenticates clients, dispatches their calls and reports refusals.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{ConnectInfo, Request, State};
use axum::response::Response;
use axum::{Extension, Router};
use baton_messages::control::ClientCertificate;
use baton_messages::sync::Mutex;
use baton_transport::cluster::tls::{Files, TlsError};
use baton_transport::control::ServerTls;
use baton_web::control::rate_limit::RateLimiter;
use baton_web::rpc::handshake::{Handshake, Stream};
use baton_web::rpc::serve::{BindError, Limits, Listener};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status};
use tracing::{error, warn};

use super::guard::GuardError;
use super::{GuardedKey, Refusal, frame, monitor};
use crate::grpc::proto::{GET_PUBLIC, GetPublicResponse, SIGN, SignRequest, SignResponse};

/// Maximum number of connections per port, including those in their handshake.
const MAX_CONNECTIONS: usize = 128;
/// Timeout for the TLS handshake, and for the first request after it.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a request, including the time to receive it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of log lines per minute, for each client and gRPC code, and for all failed handshakes.
const LOG_LINES_PER_MINUTE: u32 = 6;

/// The network settings of the service.
#[derive(Clone, Debug)]
pub struct Config {
    /// The gRPC address, as `HOST:PORT`.
    pub listen: String,
    /// The address for health checks and metrics.
    pub metrics_listen: Option<String>,
    pub tls: Files,
    /// Common names or SHA-256 fingerprints of the allowed certificates.
    pub allowed: Vec<String>,
}

/// The reason why the service cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// The service with its ports bound.
pub struct Server {
    listener: Listener,
    monitor: Option<Listener>,
    api: Arc<Api>,
}

/// The state shared by all requests.
struct Api {
    key: Arc<GuardedKey>,
    allowed: Vec<String>,
    reader: frame::Reader,
    log_limit: Mutex<RateLimiter>,
}

impl Server {
    /// Loads the certificates and binds the ports.
    ///
    /// # Errors
    ///
    /// Returns an error if a certificate file is invalid, or an address cannot be bound.
    pub async fn bind(config: Config, key: GuardedKey) -> Result<Self, StartError> {
        let tls = Arc::new(ServerTls::open(config.tls)?.named("the signer service"));
        let limits =
            Limits { connections: MAX_CONNECTIONS, first_request: HANDSHAKE_TIMEOUT, ..Limits::default() };
        let listener = Listener::bind(&config.listen, limits, key.metrics.connections.clone()).await?;
        let monitor = match &config.metrics_listen {
            Some(address) => Some(Listener::bind(address, limits, Default::default()).await?),
            None => None,
        };
        let api = Arc::new(Api {
            key: Arc::new(key),
            allowed: config.allowed,
            reader: frame::Reader::new(),
            log_limit: Mutex::new(RateLimiter::per_minute(LOG_LINES_PER_MINUTE)),
        });
        Ok(Self {
            listener: listener.with_fair_shares().with_handshake(handshake(tls, api.clone())),
            monitor,
            api,
        })
    }

    /// Returns the bound gRPC address.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.listener.local_addr()
    }

    /// Serves until `shutdown` completes, then finishes the requests in flight.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) {
        let Self { listener, monitor, api } = self;
        let _monitor =
            monitor.map(|port| AbortOnDropHandle::new(tokio::spawn(monitor::run(port, api.key.clone()))));
        listener.serve(Router::new().fallback(handle).with_state(api), shutdown).await;
    }
}

fn handshake(tls: Arc<ServerTls>, api: Arc<Api>) -> Handshake {
    Handshake(Arc::new(move |stream| {
        let (tls, api) = (tls.clone(), api.clone());
        Box::pin(async move {
            let peer = stream.peer_addr().ok()?;
            match tls.accept(stream).await {
                Ok((stream, certificate)) => Some((Box::new(stream) as Box<dyn Stream>, certificate)),
                // A TCP health check closes the connection without a handshake.
                Err(error)
                    if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) =>
                {
                    None
                }
                Err(error) => {
                    api.key.metrics.handshakes_refused.inc();
                    if api.may_log("handshake") {
                        warn!(%peer, %error, "refused a TLS connection");
                    }
                    None
                }
            }
        })
    }))
}

async fn handle(
    State(api): State<Arc<Api>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Extension(client): Extension<ClientCertificate>,
    request: Request,
) -> Response {
    let status = match tokio::time::timeout(REQUEST_TIMEOUT, api.call(&client, request)).await {
        Ok(Ok(response)) => return response,
        Ok(Err(status)) => status,
        Err(_) => Status::deadline_exceeded(format!("the request took more than {REQUEST_TIMEOUT:?}")),
    };
    let (code, reason) = (status.code(), status.message());
    api.key.metrics.count_refused(code);
    if api.may_log(&format!("{} {code:?}", client.fingerprint)) {
        match code {
            Code::AlreadyExists | Code::DataLoss => {
                error!(client = client.name, %peer, ?code, reason, "refused a request")
            }
            _ => warn!(client = client.name, %peer, ?code, reason, "refused a request"),
        }
    }
    status.into_http()
}

impl Api {
    async fn call(&self, client: &ClientCertificate, request: Request) -> Result<Response, Status> {
        admit(&self.allowed, client, jiff::Timestamp::now().as_second())?;
        let (head, body) = request.into_parts();
        match head.uri.path() {
            SIGN => {
                let SignRequest { message } = self.reader.read(body).await?;
                Ok(frame::respond(&SignResponse { signature: self.key.sign(message).await? }))
            }
            GET_PUBLIC => {
                self.reader.read::<()>(body).await?;
                Ok(frame::respond(&GetPublicResponse { public_key: self.key.identity.pub_key.clone() }))
            }
            _ => Err(Status::unimplemented("this port serves only evnode.v1.SignerService")),
        }
    }

    fn may_log(&self, subject: &str) -> bool {
        self.log_limit.lock().take(subject, Instant::now()).is_ok()
    }
}

/// Checks a trusted certificate at `now`, in Unix seconds. A connection can outlive its certificate.
fn admit(allowed: &[String], client: &ClientCertificate, now: i64) -> Result<(), Status> {
    let name = &client.name;
    if now > client.ends {
        return Err(Status::unauthenticated(format!("the certificate of {name:?} has expired")));
    }
    let matches = |entry: &String| match hex::decode(entry.replace(':', "")) {
        Ok(fingerprint) if fingerprint.len() == 32 => fingerprint == client.fingerprint.0,
        _ => entry.eq_ignore_ascii_case(name),
    };
    if allowed.iter().any(matches) {
        return Ok(());
    }
    Err(Status::permission_denied(format!(
        "the certificate of {name:?} is not in the service's --allow list"
    )))
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        let code = match &refusal {
            Refusal::Unsignable(_) => Code::InvalidArgument,
            Refusal::TooLargeForKey(_) => Code::OutOfRange,
            Refusal::Guard(GuardError::Conflict { .. }) => Code::AlreadyExists,
            Refusal::Guard(GuardError::BelowFloor { .. }) => Code::FailedPrecondition,
            Refusal::Guard(GuardError::Unusable { .. }) => Code::DataLoss,
            Refusal::Guard(GuardError::Lock(_) | GuardError::File(_))
            | Refusal::Key(_)
            | Refusal::Interrupted => Code::Unavailable,
        };
        Self::new(code, refusal.to_string())
    }
}

#[cfg(test)]
mod tests {
    use baton_messages::types::Hash;

    use super::*;

    #[test]
    fn clients_are_allowed_by_name_or_fingerprint() {
        let (own, other) = (["AB"; 32].join(":"), "cd".repeat(32));
        let cases = [
            (None, "n1", 10, Err(Code::PermissionDenied)),
            (None, "alice", 10, Err(Code::PermissionDenied)),
            (Some("alice"), "alice", 10, Ok(())),
            (Some("N1"), "n1", 10, Ok(())),
            (Some(&*own), "n1", 10, Ok(())),
            (Some("n1"), "n10", 10, Err(Code::PermissionDenied)),
            (Some(&*other), &*other, 10, Err(Code::PermissionDenied)),
            (Some("n1"), "n1", 11, Err(Code::Unauthenticated)),
        ];
        for (entry, name, now, expected) in cases {
            let client = ClientCertificate {
                name: name.into(),
                fingerprint: Hash([0xab; 32]),
                ends: 10,
                can_serve: name != "alice",
            };
            let admitted = admit(entry.map(str::to_owned).as_slice(), &client, now);
            assert_eq!(admitted.map_err(|status| status.code()), expected, "{entry:?} {name}");
        }
    }
}
