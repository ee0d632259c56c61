//! Binds a node's network ports and runs its HTTP servers, for every kind of node.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use baton_base::exit::ExitError;
use baton_ports::files::ClientFiles;
use baton_web::admin::retention::RetentionFeed;
use baton_web::da_limit::Meter;
use baton_web::deadlines::Deadlines;
use baton_web::explorer::Queue;
use baton_web::explorer::kv::Keys;
use baton_web::kv_http::{KvHttp, refuse_foreign_pages};
use baton_web::metrics;
use baton_web::rpc::serve::{BindError, Listener};
use baton_web::rpc::{self, ForwardTrouble, Limits};
use baton_web::versions::Survey;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::{info, warn};

use crate::app::{Intake, Opened};
use crate::config::{Config, table};

/// The sources of the parts of `/status` that the status board does not collect.
type Extensions = (Deadlines, Meter, Survey, RetentionFeed, ForwardTrouble);

/// Timeout for all servers to finish during shutdown.
pub(super) const END_WITHIN: Duration = Duration::from_secs(2);

/// Maximum total size of the unread responses of the app's server. The logs of one Ethereum block can take tens
/// of megabytes.
const APP_ANSWER_BYTES: usize = 256 << 20;

/// The bound ports of a node, before any request is served.
#[derive(Debug)]
pub(super) struct Ports {
    kv: Option<(Listener, Handle)>,
    rpc: Listener,
    metrics: Option<(Listener, Limits)>,
    /// The listener of the app's own server, and the runtime that serves it.
    app: Option<(Listener, Handle)>,
}

impl Ports {
    /// Binds the configured addresses and registers their metrics.
    ///
    /// Ports are bound before the actors start, so that a port conflict is reported before any block is
    /// produced or synced.
    ///
    /// # Errors
    ///
    /// Returns a retryable error if an address is in use or cannot be bound.
    pub(super) async fn bind(
        config: &Config,
        app: Option<&Opened>,
        limits: Limits,
        rpc: &rpc::Metrics,
        registry: &mut metrics::Builder,
    ) -> Result<Self, ExitError> {
        let files = ClientFiles::of_process();
        files.metrics().register(registry.registry());
        let (kv, metrics) = (rpc::serve::Metrics::default(), rpc::serve::Metrics::default());
        kv.register(registry.registry().sub_registry_with_prefix("kv_http"));
        metrics.register(registry.registry().sub_registry_with_prefix("metrics_http"));
        let threads =
            if config.node.aggregator { member_threads(cores()) } else { follower_threads(cores()) };
        let kv = match &config.kv.listen {
            Some(address) => {
                match bind_on_own_threads("intake", threads, table::KV_LISTEN.name, address, limits, kv).await
                {
                    Err(error) if is_intake_optional(config) => {
                        warn!(%error, "continuing without POST /tx, which wallets do not use: set kv.listen to get it");
                        None
                    }
                    bound => Some(bound?),
                }
            }
            None => None,
        };
        let rpc = Listener::bind(&config.rpc.address, limits, rpc.connections())
            .await
            .map_err(unbound(table::RPC_ADDRESS.name))?
            .with_budget(files)
            .with_health_checks();
        let metrics = match &config.metrics {
            Some(endpoint) => {
                let limits =
                    Limits { connections: endpoint.max_connections.min(limits.connections), ..limits };
                let bound = rpc::Server::listen_for_metrics(&endpoint.address, limits, metrics).await;
                let listener = bound.map_err(unbound(table::INSTRUMENTATION_PROMETHEUS_LISTEN_ADDR.name))?;
                Some((listener.with_budget(files), limits))
            }
            None => None,
        };
        let counted = rpc::serve::Metrics::default();
        counted.register(registry.registry().sub_registry_with_prefix("app_http"));
        let app = match app.and_then(|app| app.server.as_ref()) {
            Some((address, _)) => {
                let limits = Limits { answers: APP_ANSWER_BYTES, ..limits };
                let app = crate::app::find(&config.settings.value(table::ENGINE_KIND));
                let listens = app.and_then(|app| app.listen_address(&config.settings));
                let setting = listens.map_or("the app's address", |(setting, _)| setting);
                Some(bind_on_own_threads("app-server", threads, setting, address, limits, counted).await?)
            }
            None => None,
        };
        Ok(Self { kv, rpc, metrics, app })
    }

    /// Starts serving on all ports. `kv` is the HTTP API that accepts transactions. It is `None` if the node
    /// has no engine.
    pub(super) fn serve(
        self,
        mut rpc: rpc::Parts,
        (deadlines, meter, versions, retention, forwarding): Extensions,
        kv: Option<KvHttp>,
        app: Option<Opened>,
        intake: &Intake,
        servers: &mut Servers,
    ) {
        let checks_origins = app.as_ref().is_some_and(|app| app.checks_origins);
        let guarded =
            |routes: axum::Router| if checks_origins { routes } else { refuse_foreign_pages(routes) };
        let (routes, own, explorer) =
            app.map(|app| (app.routes, app.server, app.explorer)).unwrap_or_default();
        rpc.about.explorer = match (explorer, kv.as_ref().and_then(|kv| kv.view.clone())) {
            (Some(explorer), _) => Some(explorer(intake)),
            (None, Some(view)) => Some(Arc::new(Keys(view))),
            (None, None) => None,
        };
        rpc.about.queue = intake
            .which_wait
            .clone()
            .map(|which_wait| Queue { which_wait, await_tx: intake.await_tx.clone() });
        let scraped = rpc.metrics.clone();
        let server = rpc::Server::on(self.rpc, rpc)
            .with_deadlines(deadlines)
            .with_meter(meter.clone())
            .with_versions(versions)
            .with_retention(retention)
            .with_forwarding(forwarding);
        info!(address = %server.local_addr(), "serving RPC");
        servers.rpc_routes = server.routes();
        servers.add(|closed| server.serve(closed));
        if let (Some((listener, threads)), Some(kv)) = (self.kv, kv) {
            info!(address = %listener.local_addr(), "serving the key-value app");
            let routes = routes.map(|routes| guarded(routes(intake))).unwrap_or_default();
            let _on_its_threads = threads.enter();
            servers.add(|closed| listener.with_half_close().serve(kv.router(meter).merge(routes), closed));
        }
        if let (Some((listener, threads)), Some((_, serve))) = (self.app, own) {
            info!(address = %listener.local_addr(), "serving the app");
            let _on_its_threads = threads.enter();
            let router = guarded(serve(intake));
            let listener = listener.with_fair_shares().with_short_send_queues().with_health_checks();
            servers.add(|closed| listener.serve(router, closed));
        }
        if let Some((listener, limits)) = self.metrics {
            let server = rpc::Server::for_metrics(listener, scraped, limits);
            servers.add(|closed| server.serve(closed));
        }
    }
}

/// Returns whether a node starts even if `kv.listen` is taken: it is an Ethereum node, and has the default, which is
/// also Prometheus' port.
#[must_use]
pub fn is_intake_optional(config: &Config) -> bool {
    let settings = &config.settings;
    matches!(settings.value(table::ENGINE_KIND).as_str(), "evm" | "engine-api")
        && !settings.setting(table::KV_LISTEN).is_set()
}

pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the number of threads of a member's port. Clients must leave most cores to Raft and the blocks (P11).
pub(super) fn member_threads(cores: usize) -> usize {
    (cores / 2).clamp(1, 4)
}

/// Returns the number of threads of a full node's port. Clients must leave one core to the engine.
fn follower_threads(cores: usize) -> usize {
    cores.saturating_sub(1).max(1)
}

/// Starts a runtime with `count` threads for a port that users reach, and binds the port on it.
///
/// The runtime is separate from Raft's, so that a flood of requests cannot delay heartbeats.
pub(super) async fn bind_on_own_threads(
    name: &str,
    count: usize,
    setting: &'static str,
    address: &str,
    limits: Limits,
    metrics: rpc::serve::Metrics,
) -> Result<(Listener, Handle), ExitError> {
    let runtime = Builder::new_multi_thread().worker_threads(count).thread_name(name).enable_all().build();
    // Like the actors' threads, these threads run until the process exits.
    let threads = std::mem::ManuallyDrop::new(runtime.map_err(ExitError::retry_later)?).handle().clone();
    // A socket belongs to the runtime that created it.
    let address = address.to_owned();
    let bound = threads.spawn(async move { Listener::bind(&address, limits, metrics).await });
    let listener = bound.await.map_err(ExitError::other)?.map_err(unbound(setting))?;
    Ok((listener.with_budget(ClientFiles::of_process()), threads))
}

/// Converts a failure to bind the address in `setting`.
fn unbound(setting: &'static str) -> impl Fn(BindError) -> ExitError {
    move |error| ExitError::retry_later(format!("{setting}: {error}"))
}

/// The server tasks, which run until the node stops.
#[derive(Debug)]
pub(super) struct Servers {
    closing: watch::Sender<bool>,
    running: Vec<JoinHandle<()>>,
    /// The routes of the RPC port, once it is served.
    pub(super) rpc_routes: axum::Router,
}

impl Servers {
    pub(super) fn new() -> Self {
        Self { closing: watch::channel(false).0, running: Vec::new(), rpc_routes: axum::Router::new() }
    }

    /// Spawns a server. The server is given a future that completes when it must shut down.
    pub(super) fn add<F>(&mut self, server: impl FnOnce(Closed) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.running.push(tokio::spawn(server(closed(self.closing.subscribe()))));
    }

    /// Signals all servers to stop accepting requests.
    pub(super) fn close(&self) {
        let _ = self.closing.send(true);
    }

    /// Waits up to `END_WITHIN` for the servers to finish.
    pub(super) async fn end(self) {
        let _ = tokio::time::timeout(END_WITHIN, futures::future::join_all(self.running)).await;
    }
}

type Closed = std::pin::Pin<Box<dyn Future<Output = ()> + Send>>;

fn closed(mut closing: watch::Receiver<bool>) -> Closed {
    Box::pin(async move {
        let _ = closing.wait_for(|closing| *closing).await;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_full_node_gives_its_clients_most_cores() {
        let cores = [1, 2, 4, 8, 64];
        assert_eq!(cores.map(member_threads), [1, 1, 2, 4, 4]);
        assert_eq!(cores.map(follower_threads), [1, 1, 3, 7, 63]);
    }
}
