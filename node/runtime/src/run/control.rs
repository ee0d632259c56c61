//! Binds and serves the control API.

use std::sync::Arc;

use actix::Recipient;
use baton_base::exit::ExitError;
use baton_messages::cluster::HandshakeRefused;
use baton_ports::journal::Now;
use baton_transport::control::ServerTls;
use baton_web::admin::answer::AdminService;
use baton_web::control::{self, Metrics};
use baton_web::metrics;
use baton_web::rpc::handshake::{Handshake, Stream};
use baton_web::rpc::serve::Listener;
use tokio::runtime::Handle;
use tracing::{debug, info, warn};

use super::ports::{Servers, bind_on_own_threads, cores, member_threads};
use crate::backup::ServedHome;
use crate::config::control::Control;
use crate::config::{Config, table};

/// The bound listener of the control API.
pub(super) struct ControlPort {
    config: control::Config,
    listener: Listener,
    /// A runtime of its own, so that handshakes cannot delay Raft's heartbeats.
    threads: Handle,
    metrics: Metrics,
    now: Now,
    home: Arc<dyn control::download::Source>,
}

impl ControlPort {
    /// Registers the metrics, and binds `control.address` if it is set.
    pub(super) async fn bind(
        config: &Config,
        registry: &mut metrics::Builder,
        refusals: Recipient<HandshakeRefused>,
        now: Now,
    ) -> Result<Option<Self>, ExitError> {
        let metrics = Metrics::default();
        metrics.register(registry.registry());
        let Some((Control { address, access, rate_limit, .. }, tls)) = crate::start::load_control(config)?
        else {
            return Ok(None);
        };
        let (listener, threads) = bind_on_own_threads(
            "control",
            member_threads(cores()),
            table::CONTROL_ADDRESS.name,
            &address,
            control::limits(),
            metrics.connections.clone(),
        )
        .await?;
        let listener = listener.with_fair_shares().with_handshake(handshake(Arc::new(tls), metrics.clone()));
        if let Some(doubt) = crate::start::access_warning(config) {
            warn!("{doubt}");
        }
        let home = Arc::new(ServedHome(config.clone()));
        let config = control::Config { access, rate_limit, version: crate::version(), refusals };
        Ok(Some(Self { config, listener, threads, metrics, now, home }))
    }

    /// Starts to serve commands, and the routes of the RPC port.
    pub(super) fn serve(self, service: Arc<AdminService>, servers: &mut Servers) {
        let Self { config, listener, threads, metrics, now, home } = self;
        let admin = service.clone();
        let listener =
            listener.closing_revoked(move |it| admin.revokes(&it.name, &it.fingerprint.to_string()));
        info!(address = %listener.local_addr(), "serving the control API");
        let router = control::router(config, service, now, metrics, servers.rpc_routes.clone(), home);
        let _on_its_threads = threads.enter();
        servers.add(|closed| listener.serve(router, closed));
    }
}

fn handshake(tls: Arc<ServerTls>, metrics: Metrics) -> Handshake {
    Handshake(Arc::new(move |stream| {
        let (tls, refused) = (tls.clone(), metrics.handshakes_refused.clone());
        Box::pin(async move {
            let peer = stream.peer_addr().ok();
            match tls.accept(stream).await {
                Ok((stream, certificate)) => Some((Box::new(stream) as Box<dyn Stream>, certificate)),
                Err(error) => {
                    debug!(?peer, %error, "refused a connection to the control API");
                    refused.inc();
                    None
                }
            }
        })
    }))
}
