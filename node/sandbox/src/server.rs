//! Serves a sandbox: JSON-RPC and the explorer on one loopback port, and `baton chain` on the admin socket.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::{Method, header};
use axum::routing::get;
use axum::{Json, Router};
use baton_base::exit::ExitError;
use baton_eth_rpc::Server;
use baton_web::admin::protocol::{Answer, Command, Kind, Refusal};
use baton_web::admin::{self, Admin};
use baton_web::explorer::Explorer;
use baton_web::rpc::serve::{self, Listener};
use baton_web::rpc::{Limits, with_explorer};
use futures::FutureExt;
use serde_json::json;
use tower::ServiceExt;
use tracing::warn;

use crate::Sandbox;
use crate::miner::Mining;

/// Timeout of a request, which may mine many blocks.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);

/// A sandbox's bound port and socket.
#[derive(Debug)]
pub struct Ports {
    listener: Listener,
    admin: Admin,
}

impl Ports {
    /// Binds a port on loopback, and the admin socket. No other process may use the socket's directory.
    ///
    /// # Errors
    ///
    /// Returns an error if either cannot be bound.
    pub async fn bind(port: u16, socket: PathBuf) -> Result<Self, ExitError> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port)).to_string();
        let limits = Limits { request: REQUEST_TIMEOUT, ..Limits::default() };
        let listener = Listener::bind(&address, limits, serve::Metrics::default()).await;
        let listener =
            listener.map_err(|error| ExitError::retry_later(format!("{error} with --base-port")))?;
        let admin =
            Admin::bind(admin::Config::new(socket), admin::Metrics::default()).map_err(ExitError::other)?;
        Ok(Self { listener, admin })
    }

    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.listener.local_addr()
    }
}

impl Sandbox {
    /// Serves requests until `stop` completes.
    pub async fn serve(&self, ports: Ports, explorer: Arc<dyn Explorer>, stop: impl Future<Output = ()>) {
        let (stop, sandbox) = (stop.shared(), self.clone());
        let commands = Arc::new(move |command| sandbox.clone().carry_out(command).boxed());
        let servers = futures::future::join(
            ports.listener.serve(self.router(explorer), stop.clone()),
            ports.admin.serve_sandbox(commands, stop),
        );
        tokio::select! {
            biased;
            _ = servers => {}
            () = self.mine_at_intervals() => {}
        }
    }

    fn router(&self, explorer: Arc<dyn Explorer>) -> Router {
        let (sandbox, wallet) = (self.clone(), explorer.wallet());
        let status = move || async move {
            let origin = sandbox.origin();
            Json(json!({
                "sandbox": format!("A sandbox, forked from block {} of chain {}", origin.number, origin.chain_id),
                "app": "evm",
                "chain_id": format!("Copy of {}", sandbox.reader.chain_id()),
                "node_id": "the sandbox",
                "version": env!("CARGO_PKG_VERSION"),
                "now": sandbox.clock.now().0,
                "tip": { "height": sandbox.reader.tip().height.0 },
                "wallet": wallet,
            }))
        };
        let page = with_explorer(self.reader.clone(), explorer).route("/status", get(status));
        let rpc = Server::Embedded(self.api.clone()).router();
        // Both have a route for `GET /`.
        Router::new().fallback_service(tower::service_fn(move |request: Request| {
            let is_page = request.method() == Method::GET && !request.headers().contains_key(header::UPGRADE);
            if is_page { page.clone().oneshot(request) } else { rpc.clone().oneshot(request) }
        }))
    }

    async fn carry_out(self, command: Command) -> Answer {
        let answer = match command {
            Command::Amend { request, dry_run, .. } => self.amend(&request, dry_run).await,
            // `--plan` would send the list to the real chain's full nodes.
            Command::Amendments => {
                Err("a sandbox does not list its amendments, for `chain amendments` or --plan".to_owned())
            }
            _ => Err("this is a sandbox, which takes only the commands of `baton chain`".to_owned()),
        };
        match answer {
            Ok(report) => Answer::Amended(Box::new(report)),
            Err(reason) => Answer::Refused(Refusal::new(Kind::Refused, reason)),
        }
    }

    /// Makes the blocks of `evm_setIntervalMining`. Never returns.
    pub async fn mine_at_intervals(&self) {
        let mut changes = self.methods.miner.lock().await.mining.subscribe();
        loop {
            let mining = *changes.borrow_and_update();
            let due = async {
                match mining {
                    Mining::Every(interval) => tokio::time::sleep(interval).await,
                    Mining::Automatic | Mining::Manual => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                _ = changes.changed() => continue,
                () = due => {}
            }
            if let Err(error) = self.methods.miner.lock().await.mine() {
                warn!(error = error.message, "cannot mine a block");
            }
        }
    }
}
