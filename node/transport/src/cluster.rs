//! The cluster transport: request-reply calls between members over TCP and mutual TLS.
//!
//! This module implements the `Transport` trait of the Raft actor and treats request bodies as opaque bytes.
//! Each call has a `Class` (urgent, append or bulk). A node opens a separate connection for each member and
//! class, so a large transfer cannot delay a heartbeat. Connections are opened on demand. On each connection,
//! only the dialling node sends calls.
//!
//! Before the first call, both nodes exchange their identities in a `hello` frame. If the identities are
//! incompatible, the connection is closed, and both nodes log and count the reason.
//!
//! The transport runs on any tokio runtime and needs no actors or threads. It reads time only from tokio and
//! from the injected clock (`World`), so a simulation only has to replace the [`Net`].

mod backoff;
mod beacons;
pub mod boots;
mod breakage;
pub mod certificates;
mod connection;
mod contacts;
mod dialler;
pub mod frame;
mod gate;
mod handshake;
pub mod hello;
mod inbound;
pub mod inquiry;
pub mod issuing;
pub mod limits;
mod link;
pub mod metrics;
pub mod net;
mod progress;
pub mod refusals;
pub mod security;
mod slots;
#[cfg(test)]
mod tests;
pub mod tls;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use baton_base::exit::{ExitCode, ExitError};
use baton_messages::sync::{Mutex, RwLock};
use baton_messages::types::{Hash, Member};
use baton_ports::transport::silence::Silence;
use baton_ports::transport::{CallError, Caller, Class, Gone, Names, Serve, Transport};
use baton_ports::world::World;
use bytes::Bytes;
use futures::future::BoxFuture;
use rand::rngs::StdRng;
use rand::{Rng, RngExt};
use tokio::runtime::Handle;
use tokio::time::Instant;
use uuid::Uuid;

use crate::cluster::beacons::Beacons;
use crate::cluster::boots::BootStore;
pub use crate::cluster::boots::{FileBootStore, MemoryBootStore};
use crate::cluster::contacts::Contacts;
use crate::cluster::gate::Gate;
use crate::cluster::hello::{Cause, Hello, Refusal};
pub use crate::cluster::limits::Limits;
use crate::cluster::link::Link;
pub use crate::cluster::metrics::Metrics;
use crate::cluster::net::Listen;
pub use crate::cluster::net::{Net, Tcp};
use crate::cluster::refusals::Refusals;
pub use crate::cluster::refusals::{Audit, Refused};
pub use crate::cluster::security::Security;
use crate::cluster::tls::{Tls, TlsError};
use crate::inquiry::Responder;

/// Interval between checks for changed certificate files.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The identity that this node presents in handshakes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub chain_id: String,
    /// The hash of the chain's genesis.
    pub genesis: Hash,
    /// The cluster id, or `None` if the node has not joined a cluster yet.
    pub cluster: Option<Uuid>,
    /// The node's name (`raft.node_id`). With TLS, the node's certificate must contain this name.
    pub name: String,
    /// The UUID of the node's storage (its database on disk).
    pub storage: Uuid,
    /// The boot counter: how many times the storage has been opened.
    pub boot: u64,
}

/// The transport's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's identity.
    pub identity: Identity,
    /// The `host:port` to bind. Port 0 selects a free port.
    pub listen: String,
    /// Whether connections use TLS or plaintext.
    pub security: Security,
    /// Size limits, concurrency limits and timeouts.
    pub limits: Limits,
}

/// The transport's injected dependencies.
#[derive(Clone)]
pub struct Parts {
    /// The clock and the source of randomness. The clock is used to validate certificates. Randomness is used
    /// for the backoff jitter and for the run id, which identifies this process.
    pub world: World,
    /// Persistent record of the highest boot counter seen for each peer's storage. See `boots`.
    pub lives: Arc<dyn BootStore>,
    /// The initial lookup from storage UUID to member name. `Transport::know` replaces it.
    pub names: Option<Names>,
    /// The callback for refused handshakes.
    pub audit: Option<Audit>,
    pub metrics: Metrics,
}

baton_ports::debug_with!(Parts { world });

/// An error that prevents the transport from starting. No socket is left open.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The certificate files are invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The record of the members' boot counters cannot be read.
    #[error(
        "cannot read config/lives.json, the record of the members' starts: {0}; the node starts without this file, but \
         then cannot detect outdated copies: remove it only when no copy of a member's disk is in use"
    )]
    Lives(io::Error),
    /// TLS is disabled, but the listen address is not a loopback address.
    #[error(
        "{0} is reachable from other machines: raft.tls.insecure_loopback is for loopback addresses only; \
         set raft.tls.ca, raft.tls.cert and raft.tls.key (`baton tls` creates the files)"
    )]
    Plaintext(SocketAddr),
    /// Another process is listening on the address.
    #[error("{address} is in use by another process: stop that process or choose another raft.raft_addr")]
    Taken {
        /// The configured listen address.
        address: String,
    },
    /// Binding failed for another reason.
    #[error("cannot listen on {address}: {source}")]
    Refused {
        /// The configured listen address.
        address: String,
        /// The error from the operating system.
        source: io::Error,
    },
}

impl From<ListenError> for ExitError {
    fn from(error: ListenError) -> Self {
        let code = match &error {
            ListenError::Tls(error) => error.exit_code(),
            ListenError::Lives(_) | ListenError::Plaintext(_) => ExitCode::Config,
            ListenError::Taken { .. } | ListenError::Refused { .. } => ExitCode::RetryLater,
        };
        Self::new(code, error)
    }
}

/// State shared by all outbound links and inbound connections.
struct TransportState<N: Net> {
    net: N,
    gate: Arc<Gate>,
    limits: Limits,
    /// The runtime on which connection tasks are spawned. The tasks must not run on the calling actor's
    /// runtime, which stops when that actor stops.
    runtime: Handle,
    serve: RwLock<Option<Serve>>,
    responder: OnceLock<Responder>,
    rng: Mutex<StdRng>,
    contacts: Contacts,
}

impl<N: Net> TransportState<N> {
    fn jitter(&self) -> f64 {
        self.rng.lock().random()
    }

    fn serving(&self) -> Option<Serve> {
        self.serve.read().clone()
    }

    /// Records that `peer` has joined `cluster`. Refuses the peer if this node belongs to a different
    /// cluster.
    fn belongs(&self, cluster: Uuid, peer: &mut Caller) -> Result<(), Refusal> {
        match *self.gate.cluster.borrow() {
            Some(own) if own != cluster => {
                let reason = format!(
                    "{} joined cluster {cluster}, the other node belongs to cluster {own}",
                    peer.name
                );
                Err(Refusal::new(Cause::Cluster, reason))
            }
            Some(_) | None => {
                peer.cluster = Some(cluster);
                Ok(())
            }
        }
    }
}

/// Identifies a link, which carries the calls of one class to one member.
///
/// The fields are the member's address, its storage UUID, its name, and the class. Because the key includes
/// the UUID, a node that returns at the same address with a new store gets a new link.
type LinkKey = (String, Uuid, String, Class);

/// The cluster transport of this node.
pub struct Cluster<N: Net> {
    shared: Arc<TransportState<N>>,
    links: Arc<Mutex<BTreeMap<LinkKey, Link>>>,
    beacons: Beacons,
    address: SocketAddr,
}

impl<N: Net> fmt::Debug for Cluster<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("address", &self.address).finish_non_exhaustive()
    }
}

impl<N: Net> Cluster<N> {
    /// Validates the certificates, binds the listen address and starts accepting connections.
    ///
    /// Incoming calls are denied until `serve` installs a handler. The transport stops when it is closed or
    /// dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the certificates or the boot record cannot be loaded, if binding fails, or if
    /// plaintext is configured on a non-loopback address.
    pub async fn listen(config: Config, net: N, parts: Parts) -> Result<Arc<Self>, ListenError> {
        let Config { identity, listen, security, limits } = config;
        let Parts { world, lives, names, audit, metrics } = parts;
        let mut rng = world.generator("cluster transport");
        let tls = match security {
            Security::Tls(files) => Some(Tls::open(files, &identity.name, world.clone(), metrics.clone())?),
            Security::InsecureLoopback => None,
        };
        let mut run = [0; 16];
        rng.fill_bytes(&mut run);
        let own = Hello {
            chain_id: identity.chain_id,
            genesis: identity.genesis,
            cluster: identity.cluster,
            name: identity.name,
            storage: identity.storage,
            boot: identity.boot,
            run: Uuid::from_bytes(run),
            class: 0,
        };
        let refusals = Refusals::new(audit, metrics.clone());
        let gate = Gate::new(own, tls, lives, refusals, metrics).map_err(ListenError::Lives)?;
        gate.know(names);
        let refused = |source: io::Error| match source.kind() {
            io::ErrorKind::AddrInUse => ListenError::Taken { address: listen.clone() },
            _ => ListenError::Refused { address: listen.clone(), source },
        };
        let listener = net.bind(&listen).await.map_err(refused)?;
        let address = listener.local_address().map_err(refused)?;
        baton_ports::listen::warn_of_loopback(&listen, address);
        if gate.tls.is_none() && !net.is_private(address) {
            return Err(ListenError::Plaintext(address));
        }
        let shared = Arc::new(TransportState {
            net,
            gate: Arc::new(gate),
            limits,
            runtime: Handle::current(),
            serve: RwLock::default(),
            responder: OnceLock::new(),
            rng: Mutex::new(rng),
            contacts: Contacts::default(),
        });
        tokio::spawn(inbound::accept_all(shared.clone(), listener));
        if shared.gate.tls.is_some() {
            tokio::spawn(watch_certificates(shared.gate.clone()));
        }
        Ok(Arc::new(Self { shared, links: Arc::default(), beacons: Beacons::default(), address }))
    }

    /// Returns the bound address.
    #[must_use]
    pub const fn local_address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the responder for [inquiries](crate::inquiry). Only the first call has an effect.
    pub fn answer_inquiries(&self, responder: Responder) {
        let _ = self.shared.responder.set(responder);
    }

    /// Sets the test for a certificate's names and fingerprint. Only the first call has an effect.
    ///
    /// A revoked certificate is refused in the handshake, and its open connections end within a second.
    pub fn refuse_revoked(&self, is_revoked: impl Fn(&str) -> bool + Send + Sync + 'static) {
        let _ = self.shared.gate.is_revoked.set(Box::new(is_revoked));
    }

    /// Moves beacons to a runtime that has no other work. Only the first call has an effect.
    pub fn send_beacons_on(&self, runtime: Handle) {
        let _ = self.beacons.runtime.set(runtime);
    }

    /// Closes all connections and stops accepting new ones. Later calls fail.
    pub(crate) fn close(&self) {
        self.shared.gate.closing.cancel();
    }

    fn link(&self, to: Member, class: Class) -> Result<Link, CallError> {
        if self.shared.gate.closing.is_cancelled() {
            return Err(CallError::Unreachable("this node is closing its connections".to_owned()));
        }
        let target = (to.address.clone(), to.storage, to.name.clone(), class);
        let mut links = self.links.lock();
        match links.get(&target) {
            Some(link) if !link.is_over() => Ok(link.clone()),
            Some(_) | None => {
                links.retain(|_, link| !link.is_over());
                let link = Link::start(&self.shared, &self.shared.runtime, to, class);
                links.insert(target, link.clone());
                Ok(link)
            }
        }
    }
}

impl<N: Net> Drop for Cluster<N> {
    fn drop(&mut self) {
        self.close();
    }
}

/// A drop guard that counts a call as `dropped` if the caller cancels it.
struct DroppedCallCounter {
    metrics: Metrics,
    class: Class,
    ended: bool,
}

impl Drop for DroppedCallCounter {
    fn drop(&mut self) {
        if !self.ended {
            self.metrics.ended(self.class, "dropped");
        }
    }
}

impl<N: Net> Transport for Cluster<N> {
    fn call(
        &self,
        to: Member,
        class: Class,
        request: Bytes,
        within: Duration,
    ) -> BoxFuture<'static, Result<(Caller, Bytes), CallError>> {
        let limit = self.limit(class);
        let metrics = self.shared.gate.metrics.clone();
        let link = if request.len() > limit {
            Err(CallError::TooLarge { bytes: request.len(), limit })
        } else {
            self.link(to, class)
        };
        Box::pin(async move {
            let mut dropped = DroppedCallCounter { metrics: metrics.clone(), class, ended: false };
            let started = Instant::now();
            let result = match link {
                Ok(link) => link.call(request, within).await,
                Err(error) => Err(error),
            };
            dropped.ended = true;
            metrics.ended(class, metrics::outcome(result.as_ref().map(drop)));
            if result.is_ok() {
                metrics.answered_after(class, started.elapsed());
            }
            result
        })
    }

    fn serve(&self, serve: Option<Serve>) {
        *self.shared.serve.write() = serve;
    }

    fn know(&self, names: Option<Names>) {
        self.shared.gate.know(names);
    }

    fn watch(&self, gone: Option<Gone>) {
        self.shared.gate.watch(gone);
    }

    fn send_beacons(&self, to: Vec<Member>, limit: Duration) {
        self.beacons.send(&self.shared, to, limit);
    }

    fn silence(&self, of: Uuid) -> Option<Silence> {
        self.shared.gate.silence(of)
    }

    fn certificates(&self) -> Vec<(Uuid, String)> {
        self.shared.gate.certificates()
    }

    fn belongs_to(&self, cluster: Uuid) {
        self.shared.gate.cluster.send_if_modified(|known| {
            let changes = *known != Some(cluster);
            *known = Some(cluster);
            changes
        });
    }

    fn limit(&self, class: Class) -> usize {
        self.shared.limits.of(class).bytes
    }
}

/// Reloads changed certificate files periodically. Reads run on the blocking pool, so a slow disk does not
/// delay connections.
async fn watch_certificates(gate: Arc<Gate>) {
    let mut tick = tokio::time::interval(CERTIFICATE_CHECK_INTERVAL);
    loop {
        tokio::select! {
            biased;
            () = gate.closing.cancelled() => return,
            _ = tick.tick() => {
                gate.close_revoked();
                let gate = gate.clone();
                let reload_if_changed = move || {
                    if let Some(tls) = &gate.tls {
                        tls.reload_if_changed();
                    }
                };
                #[allow(clippy::disallowed_methods, reason = "files are no part of a simulation")]
                let looked = tokio::task::spawn_blocking(reload_if_changed);
                if looked.await.is_err() {
                    return;
                }
            }
        }
    }
}
