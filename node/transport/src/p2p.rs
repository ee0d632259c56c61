//! The peer-to-peer network adapter: a libp2p swarm that is compatible with ev-node.
//!
//! Connections use TCP with Noise and Yamux. The swarm gossips blocks, serves them on request (the exchange
//! protocol) and discovers peers through the public DHT. Gossip uses GossipSub, and falls back to FloodSub
//! for peers that lack GossipSub. Since v1.1.1, ev-node needs this fallback.
//!
//! All chain logic is in the p2p actor, which uses this adapter through
//! [`baton_ports::p2p::network::Network`].

mod announced;
mod behaviour;
mod codec;
mod gossip_budget;
mod host;
pub mod inquiry;
mod moving;
mod names;
pub mod node_key;
#[cfg(test)]
mod recorder;
mod reply_budget;
mod snapshots;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use baton_messages::chain::Signer;
use baton_messages::p2p::PeerId as Peer;
use baton_messages::wire::p2p::Service;
use baton_ports::key::FileKey;
use baton_ports::p2p::{self, Parts};
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::transport::timeout::TransportTimeout;
use libp2p::core::{Transport, upgrade};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::NetworkBehaviour;
use libp2p::{Multiaddr, PeerId, Swarm, dns, noise, tcp, yamux};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tracing::warn;

use behaviour::{Behaviour, PING_INTERVAL, PING_TIMEOUT, services};
use host::{COMMANDS, EVENTS, Handle, Host};
use names::SystemNames;

use crate::inquiry::Responder;

pub use announced::Announced;
pub use host::Metrics;

/// The `p2p.*` settings, before parsing.
#[derive(Clone, Debug)]
pub struct P2p {
    /// The multiaddresses to listen on, separated by commas. An empty string disables the network.
    pub listen_address: String,
    /// Multiaddresses of the seed peers.
    pub peers: Vec<String>,
    /// Multiaddresses of peers to block.
    pub blocked_peers: Vec<String>,
    /// Multiaddresses of peers that are exempt from `blocked_peers`.
    pub allowed_peers: Vec<String>,
}

/// Timeout of a new connection, with its lookup and handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Idle connection timeout. It is effectively infinite, because gossip can arrive at any time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// Maximum time until a connection that delivers nothing is closed.
///
/// libp2p reports the second failed ping in a row. That one fails while it opens a stream, which may take 10 s.
pub const DEAD_CONNECTION_TIMEOUT: Duration =
    Duration::from_secs(2 * PING_INTERVAL.as_secs() + PING_TIMEOUT.as_secs() + 10);

/// The parsed network configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The listen address. Several addresses follow each other, each beginning with its IP address.
    pub listen: Multiaddr,
    /// Peers to dial, with their addresses.
    pub peers: Vec<(Peer, String)>,
    /// Peers whose connections are refused.
    pub blocked: BTreeSet<Peer>,
    /// Whether to discover peers through the DHT and to act as a DHT server.
    pub discovers: bool,
    /// Whether to gossip and exchange only headers, and no block data. Light nodes set this.
    pub headers_only: bool,
}

/// An error that prevents the peer-to-peer network from starting.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Listening on the address failed.
    #[error("p2p.listen_address {address}: {reason}")]
    Listen { address: Multiaddr, reason: String },
    /// A configured address is invalid.
    #[error("{key}: {address:?} is not a peer address: {reason}")]
    Address {
        /// The name of the setting.
        key: &'static str,
        address: String,
        /// The parse error.
        reason: String,
    },
    /// Building the swarm failed.
    #[error("cannot start the peer-to-peer host: {0}")]
    Host(String),
}

impl Config {
    /// Parses the settings. Returns `None` if the listen address is empty, which disables the network.
    ///
    /// # Errors
    ///
    /// Returns an error if an address is invalid. The error names the setting.
    pub fn of(settings: &P2p) -> Result<Option<Self>, Error> {
        if settings.listen_address.is_empty() {
            return Ok(None);
        }
        let joined: String = settings.listen_address.split(',').map(str::trim).collect();
        let listen = joined.parse().map_err(|error| Error::Address {
            key: "p2p.listen_address",
            address: settings.listen_address.clone(),
            reason: format!("{error}"),
        })?;
        let named = |key, addresses: &[String]| -> Result<Vec<(Peer, String)>, Error> {
            addresses.iter().map(|address| with_id(key, address)).collect()
        };
        let peers = named("p2p.peers", &settings.peers)?;
        let blocked = named("p2p.blocked_peers", &settings.blocked_peers)?;
        let allowed = named("p2p.allowed_peers", &settings.allowed_peers)?;
        // As in ev-node, `allowed_peers` overrides `blocked_peers`.
        let mut blocked: BTreeSet<Peer> = blocked.into_iter().map(|(peer, _)| peer).collect();
        for (peer, _) in &allowed {
            blocked.remove(peer);
        }
        Ok(Some(Self { listen, peers, blocked, discovers: true, headers_only: false }))
    }

    /// Returns the p2p actor's configuration for a chain whose blocks are signed by `signer`.
    #[must_use]
    pub fn for_actor(&self, key: &FileKey, signer: Signer) -> p2p::Config {
        let mut config = p2p::Config::new(peer_id(key), signer);
        config.seeds.clone_from(&self.peers);
        config.seeds.retain(|(peer, _)| *peer != config.id);
        config.blocked.clone_from(&self.blocked);
        config
    }
}

/// Parses a multiaddress that ends with a peer id, and returns the id and the normalised address.
fn with_id(key: &'static str, address: &str) -> Result<(Peer, String), Error> {
    let wrong = |reason: String| Error::Address { key, address: address.to_owned(), reason };
    let parsed: Multiaddr = address.trim().parse().map_err(|error| wrong(format!("{error}")))?;
    match parsed.iter().last() {
        Some(Protocol::P2p(peer)) => Ok((peer_of(&peer), parsed.to_string())),
        _ => Err(wrong("it does not end with /p2p/ and the peer id".to_owned())),
    }
}

/// Converts a libp2p peer id to the type that the actors use.
pub(crate) fn peer_of(peer: &PeerId) -> Peer {
    Peer::from(&*peer.to_base58())
}

/// Returns the peer id derived from `key`.
#[must_use]
pub fn peer_id(key: &FileKey) -> Peer {
    peer_of(&keypair(key).public().to_peer_id())
}

fn keypair(key: &FileKey) -> Keypair {
    let pair = key.to_pair();
    let seed: [u8; 32] = pair[..32].try_into().expect("a pair begins with the seed");
    Keypair::ed25519_from_bytes(seed).expect("32 bytes are a key")
}

/// Starts listening and spawns the swarm task on the current runtime. The task exits when the actor stops.
///
/// `responder` serves [inquiries](crate::inquiry). `announced` has the addresses at which peers reach this node, if they
/// differ from those that it listens on.
///
/// # Errors
///
/// Returns an error if the swarm cannot be built, or if the listen address is in use or unsupported.
pub async fn open(
    config: &Config,
    key: &FileKey,
    chain_id: &str,
    metrics: Metrics,
    responder: Option<Responder>,
    announced: Announced,
) -> Result<Parts, Error> {
    let services = services(config.headers_only);
    let mut swarm =
        swarm(chain_id, &keypair(key), config.discovers, services, &announced).map_err(Error::Host)?;
    listen(&mut swarm, &config.listen).await?;
    let (command, commands) = mpsc::channel(COMMANDS);
    let (event, events) = mpsc::channel(EVENTS);
    let mut host = Host::new(swarm, chain_id.to_owned(), services, commands, event, metrics);
    host.responder = responder;
    host.announce(announced);
    #[allow(clippy::disallowed_methods)]
    // Simulations do not run this adapter, so it may use `tokio::spawn`.
    tokio::spawn(host.run());
    Ok(Parts { network: Box::new(Handle(command)), events })
}

/// Listens on each of the addresses in [`Config::listen`].
async fn listen(swarm: &mut Swarm<Behaviour>, joined: &Multiaddr) -> Result<(), Error> {
    let mut addresses: Vec<Multiaddr> = vec![];
    for part in joined {
        match addresses.last_mut() {
            Some(address) if !matches!(part, Protocol::Ip4(_) | Protocol::Ip6(_)) => address.push(part),
            _ => addresses.push(Multiaddr::empty().with(part)),
        }
    }
    let refused = |address: &Multiaddr, reason: String| Error::Listen { address: address.clone(), reason };
    // The check of `[::]` also binds IPv4, so all checks come before the first listener.
    for address in &addresses {
        check_free(address).await.map_err(|error| refused(address, error.to_string()))?;
    }
    for address in &addresses {
        swarm.listen_on(address.clone()).map_err(|error| refused(address, innermost(&error)))?;
    }
    Ok(())
}

/// Returns the message of the root cause, because libp2p's outer errors often have an empty message.
fn innermost(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.last().map_or_else(String::new, ToString::to_string)
}

/// Checks that the port is free by briefly binding it exclusively.
///
/// libp2p enables port reuse so that it can dial from its listen port. Without this check, two nodes could
/// bind the same port and each receive half of the connections.
async fn check_free(address: &Multiaddr) -> std::io::Result<()> {
    let mut parts = address.iter();
    let ip: std::net::IpAddr = match parts.next() {
        Some(Protocol::Ip4(ip)) => ip.into(),
        Some(Protocol::Ip6(ip)) => ip.into(),
        _ => return Ok(()),
    };
    match parts.next() {
        Some(Protocol::Tcp(port)) if port != 0 => TcpListener::bind((ip, port)).await.map(drop),
        _ => Ok(()),
    }
}

fn swarm(
    chain_id: &str,
    keypair: &Keypair,
    discovers: bool,
    services: &[Service],
    announced: &Announced,
) -> Result<Swarm<Behaviour>, String> {
    swarm_with(keypair, Behaviour::new(chain_id, keypair, discovers, services, announced)?)
}

fn swarm_with<B: NetworkBehaviour>(keypair: &Keypair, behaviour: B) -> Result<Swarm<B>, String> {
    let named = match dns::tokio::Transport::system(tcp_transport(keypair)?) {
        Ok(transport) => transport.boxed(),
        Err(error) => {
            warn!(%error, "no DNS resolver: cannot connect to peers given by /dnsaddr");
            tcp_transport(keypair)?
        }
    };
    let transport = TransportTimeout::new(SystemNames::new(named), CONNECT_TIMEOUT).boxed();
    let config = libp2p::swarm::Config::with_tokio_executor().with_idle_connection_timeout(IDLE_TIMEOUT);
    Ok(Swarm::new(transport, behaviour, keypair.public().to_peer_id(), config))
}

fn tcp_transport(keypair: &Keypair) -> Result<Boxed<(PeerId, StreamMuxerBox)>, String> {
    let noise = noise::Config::new(keypair).map_err(|error| error.to_string())?;
    let transport = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true));
    Ok(transport
        .upgrade(upgrade::Version::V1Lazy)
        .authenticate(noise)
        .multiplex(yamux::Config::default())
        .boxed())
}
