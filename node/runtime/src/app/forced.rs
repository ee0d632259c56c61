//! The HTTP server of `baton force --listen`.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use axum::Router;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use baton_base::body::{Budget, Unread};
use baton_base::exit::ExitError;
use baton_eth_rpc::forced::{Options, Payment, Port};
use baton_evm_engine::Clock;
use baton_messages::da::{Blob, Namespace};
use baton_ports::address::Address;
use baton_ports::da_cost::UTIA_PER_TIA;
use baton_ports::signer::files::{FileError, Overwrite, read_public, write_private};
use baton_ports::world::Clock as _;
use baton_web::rpc::serve::{Limits, Listener, Metrics, raise_open_files};
use bytes::Bytes;

use super::eth_server;
use crate::clock::SystemClock;
use crate::config::table;
use crate::config::text::bindable;
use crate::da;
use crate::init::args::FORCED_INCLUSION_EPOCH;
use crate::place::StoppedNode;

const MAX_CONNECTIONS: usize = 256;

/// The leader skips a forced transaction that leaves less room than this in a blob.
const BLOB_OVERHEAD_BYTES: u64 = 1 << 10;

/// Minimum time for which a posted transaction is remembered. Very short epochs exist only in development.
const MIN_INCLUSION_TIME: Duration = Duration::from_secs(60);

/// Maximum size of the file of payments. The port's rate allows 15 MB in a day, which take 0.1 s to rewrite.
const MAX_PAYMENTS_BYTES: u64 = 32 << 20;

/// The flags of the port.
#[derive(Clone, Debug)]
pub struct Flags {
    pub listen: String,
    /// By default, the Ethereum port of the home's node.
    pub upstream: Option<Address>,
    pub origins: Vec<String>,
    /// Maximum DA fees in 24 hours, in TIA.
    pub budget: f64,
}

#[derive(Clone)]
struct Routes {
    port: Port,
    limits: Limits,
    bodies: Budget,
}

/// Serves wallets until `stop` completes. `has_home` states whether the home in `place` belongs to the chain.
///
/// # Errors
///
/// Returns an error if a flag is invalid, the upstream does not answer, or the address cannot be bound.
pub async fn serve(
    flags: Flags,
    (place, has_home): (&StoppedNode, bool),
    (client, namespace): (&da::Client, Namespace),
    stop: impl Future<Output = ()>,
) -> Result<(), ExitError> {
    let settings = &place.settings;
    let genesis = if has_home && place.files.genesis().exists() { Some(place.genesis()?) } else { None };
    let upstream = match (flags.upstream, &genesis) {
        (Some(upstream), _) => upstream,
        (None, Some(_)) => own_upstream(place)?,
        (None, None) => return Err(no_upstream()),
    };
    let url = upstream.reveal().ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url =
        url.ok_or_else(|| ExitError::usage("--upstream must be a URL that begins with http:// or https://"))?;
    let epoch = genesis.map_or(FORCED_INCLUSION_EPOCH, |genesis| genesis.da_epoch_forced_inclusion);
    // The rest of the transaction's epoch, and the grace.
    let da_blocks = u32::try_from(epoch.saturating_mul(2)).unwrap_or(u32::MAX);
    let inclusion_time = settings.value(table::DA_BLOCK_TIME).saturating_mul(da_blocks);
    let blob_bytes = settings.value(table::DA_MAX_BLOB_BYTES).saturating_sub(BLOB_OVERHEAD_BYTES);
    let options = Options {
        origins: flags.origins,
        clients: eth_server::config(settings)?.clients,
        blob_bytes: usize::try_from(blob_bytes).unwrap_or(usize::MAX),
        pricing: client.pricing(),
        budget_utia: (flags.budget * UTIA_PER_TIA).round() as u64,
        inclusion_time: inclusion_time.max(MIN_INCLUSION_TIME),
        clock: Clock::new(|| SystemClock(0).now().0 / 1_000_000_000),
    };
    let (port, poster) = Port::connect(url.as_str(), options).await.map_err(|cause| {
        ExitError::retry_later(format!(
            "{cause}; start that node, or set --upstream to a full node's JSON-RPC URL"
        ))
    })?;
    let limits = Limits { connections: MAX_CONNECTIONS, ..Limits::default() }.within(raise_open_files());
    let listener = Listener::bind(&bindable(flags.listen), limits, Metrics::default()).await;
    let listener = listener.map_err(|error| ExitError::config(format!("--listen: {error}")))?;
    // Several ports can share a home, and each has its own budget.
    let name = format!("force-{}-{}.json", port.chain_id(), listener.local_addr());
    let path = place.files.root().join(name);
    let saved = load_payments(&path).and_then(|saved| save_payments(&path, &saved).map(|()| saved));
    let saved = saved.map_err(|cause| {
        ExitError::config(format!(
            "cannot keep the port's budget: {cause}; correct the permissions, or delete that file to reset the budget"
        ))
    })?;
    tracing::info!(
        address = %listener.local_addr(),
        %upstream,
        chain_id = port.chain_id(),
        budget_tia = flags.budget,
        "forcing the transactions of wallets"
    );
    let routes = Routes { port, limits, bodies: Budget::new(limits.bodies) };
    let router = Router::new().fallback(respond).with_state(routes);
    let submit = async |txs: Vec<Bytes>| {
        let blobs: Vec<Blob> = txs.into_iter().map(|data| Blob { namespace, data }).collect();
        client.layer().submit(&blobs).await
    };
    tokio::select! {
        biased;
        () = listener.with_fair_shares().serve(router, stop) => {}
        () = poster.run(saved, |payments| save_payments(&path, payments), submit) => {}
    }
    Ok(())
}

fn load_payments(path: &Path) -> Result<Vec<Payment>, String> {
    match read_public(path, MAX_PAYMENTS_BYTES) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| format!("{}: {error}", path.display())),
        Err(FileError::Missing { .. }) => Ok(vec![]),
        Err(error) => Err(error.to_string()),
    }
}

fn save_payments(path: &Path, payments: &[Payment]) -> Result<(), String> {
    let bytes = serde_json::to_vec(payments).map_err(|error| error.to_string())?;
    write_private(path, &bytes, Overwrite::Replace).map_err(|error| error.to_string())
}

fn own_upstream(place: &StoppedNode) -> Result<Address, ExitError> {
    let kind = place.settings.value(table::ENGINE_KIND);
    let listens = super::find(&kind).and_then(|app| app.listen_address(&place.settings));
    match listens {
        Some((setting, address)) if setting == table::ETH_ADDRESS.name => {
            Ok(Address::new(&format!("http://{address}")))
        }
        _ => Err(no_upstream()),
    }
}

fn no_upstream() -> ExitError {
    ExitError::usage(
        "add --upstream with a full node's JSON-RPC URL, or --home with the home of an Ethereum node",
    )
}

/// Refuses other origins outright. CORS alone would only hide the answer, and would not stop a page whose own name
/// resolves to this machine. A browser sends `Origin` with every POST.
async fn respond(State(routes): State<Routes>, request: Request) -> Response {
    let Some(origin) = request.headers().get(header::ORIGIN).cloned() else {
        return answer(routes, request).await;
    };
    if !routes.port.allows_origin(origin.as_bytes()) {
        return (StatusCode::FORBIDDEN, "origin not allowed: --origin does not name it\n").into_response();
    }
    let cors =
        [(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin), (header::VARY, HeaderValue::from_static("Origin"))];
    (cors, answer(routes, request).await).into_response()
}

async fn answer(routes: Routes, request: Request) -> Response {
    let (request, body) = request.into_parts();
    if request.method == Method::OPTIONS {
        let allowed = [
            (header::ACCESS_CONTROL_ALLOW_METHODS, "POST"),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, "*"),
            (header::ACCESS_CONTROL_MAX_AGE, "600"),
        ];
        return (StatusCode::NO_CONTENT, allowed).into_response();
    }
    // Prometheus needs no sample to know that the port is up.
    if request.method == Method::GET && request.uri.path() == "/metrics" {
        return ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], "").into_response();
    }
    if request.method != Method::POST {
        let text = "forced inclusion: POST Ethereum JSON-RPC requests here\n";
        return (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "POST")], text).into_response();
    }
    // A page can send other types without a preflight.
    let kind = request.headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    if !kind.is_some_and(|kind| kind.trim().to_ascii_lowercase().starts_with("application/json")) {
        let text = "invalid content type, only application/json is supported\n";
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, text).into_response();
    }
    let (body, _held) = match routes.bodies.read(body, routes.limits.body, routes.limits.request).await {
        Ok(read) => read,
        Err(error) => {
            let status = match error {
                Unread::Broken => StatusCode::BAD_REQUEST,
                Unread::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
                Unread::TooSlow(_) => StatusCode::REQUEST_TIMEOUT,
                Unread::NoRoom(_) => StatusCode::SERVICE_UNAVAILABLE,
            };
            return (status, [(header::CONNECTION, "close")], error.to_string()).into_response();
        }
    };
    let peer = request.extensions.get::<ConnectInfo<SocketAddr>>().expect("the listener adds the peer");
    let answer = routes.port.respond(peer.ip(), &request.headers, &body).await;
    ([(header::CONTENT_TYPE, "application/json")], answer).into_response()
}
