//! The swarm's protocols: ev-node-compatible gossip, header and data exchange, snapshots, inquiries,
//! identify, ping and the DHT.

#![allow(unreachable_code, reason = "libp2p's derive forwards the events of behaviours that have none")]

use std::collections::BTreeMap;
use std::time::Duration;

use baton_messages::p2p::Verdict;
use baton_messages::wire::p2p::{KAD_PROTOCOL, MAX_PUBSUB_RPC, Service};
use baton_ports::p2p::network::{LONGEST_REPLY, Token};
use libp2p::gossipsub::{
    self, IdentTopic, IdentityTransform, MessageAcceptance, MessageAuthenticity, MessageId, ValidationMode,
    WhitelistSubscriptionFilter,
};
use libp2p::identity::Keypair;
use libp2p::kad::store::{MemoryStore, MemoryStoreConfig};
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{StreamProtocol, allow_block_list, connection_limits, identify, kad, ping, request_response};

use super::codec::Codec;
use super::{Announced, inquiry, snapshots};

pub(super) const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Timeout for a ping. On a slow link, it waits behind the blocks in the socket buffer.
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of concurrent streams per exchange protocol and connection.
const MAX_STREAMS: usize = 16;
/// Size limit of the gossip reader, in bytes. It is larger than the largest message, because the reader's
/// buffer may hold one complete message and the start of the next.
const MAX_RECEIVED: usize = MAX_PUBSUB_RPC + (1 << 20);
/// Maximum number of gossip messages queued for one peer. Messages older than `QUEUE_FOR` are dropped.
const QUEUE: usize = 256;
const QUEUE_FOR: Duration = Duration::from_secs(5);
/// How long message ids are cached to detect duplicates.
///
/// The cache can grow large: it holds the id of every signed message, and a peer can send thousands of
/// messages per second. To keep the cache small, this duration is only a quarter of go-libp2p's default. A
/// duplicate may therefore arrive after its id has expired. If the original was validated, the p2p actor
/// still recognises the duplicate by its content.
const DUPLICATE_CACHE_TIME: Duration = Duration::from_secs(30);
/// Time for which a peer must stay out of the gossip mesh after a prune or an unsubscription.
///
/// Baton's own nodes cannot honour gossipsub's defaults. Members unsubscribe and subscribe again as outside
/// peers come and go. The two sides then record different backoffs (10 s and 60 s), and a restart erases one
/// side's record. The next graft is refused and starts another 60 s.
///
/// A node still waits at least one gossip heartbeat before it grafts again, and honours the backoff that a
/// peer requests.
const PRUNE_BACKOFF: Duration = Duration::ZERO;
/// The shortest value that gossipsub accepts. Peers receive it as zero seconds.
const UNSUBSCRIBE_BACKOFF: Duration = Duration::from_millis(1);
/// Connection limits. For comparison, ev-node keeps up to 192 connections.
const MAX_INCOMING: u32 = 96;
const MAX_OUTGOING: u32 = 64;

/// All protocols of the swarm.
#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    pub(super) limits: connection_limits::Behaviour,
    pub(super) blocked: allow_block_list::Behaviour<allow_block_list::BlockedPeers>,
    pub(super) identify: identify::Behaviour,
    pub(super) ping: ping::Behaviour,
    pub(super) gossip: Gossip,
    pub(super) headers: request_response::Behaviour<Codec>,
    pub(super) data: Toggle<request_response::Behaviour<Codec>>,
    /// Disabled on light nodes, which have no state.
    pub(super) snapshots: Toggle<snapshots::Behaviour>,
    pub(super) inquiries: inquiry::Behaviour,
    pub(super) kad: Toggle<kad::Behaviour<MemoryStore>>,
}

/// Gossip restricted to this chain's topics. Without the filter, a peer could exhaust the memory by
/// subscribing to arbitrary topics.
pub(super) type Gossip = gossipsub::Behaviour<IdentityTransform, WhitelistSubscriptionFilter>;

/// Returns the services that the node offers (headers, block data), in the order in which their messages are
/// published.
pub(super) const fn services(headers_only: bool) -> &'static [Service] {
    if headers_only { &[Service::Headers] } else { &[Service::Headers, Service::Data] }
}

/// Computes the message id like go-libp2p: the raw publisher id, followed by the big-endian sequence number.
fn message_id(message: &gossipsub::Message) -> MessageId {
    let mut id = message.source.map(|source| source.to_bytes()).unwrap_or_default();
    id.extend_from_slice(&message.sequence_number.unwrap_or_default().to_be_bytes());
    MessageId::from(id)
}

fn gossip(chain_id: &str, keypair: &Keypair, services: &[Service]) -> Result<Gossip, String> {
    let config = gossipsub::ConfigBuilder::default()
        .support_floodsub()
        .validation_mode(ValidationMode::Strict)
        .validate_messages()
        .message_id_fn(message_id)
        .max_transmit_size(MAX_RECEIVED)
        .duplicate_cache_time(DUPLICATE_CACHE_TIME)
        .prune_backoff(PRUNE_BACKOFF)
        .unsubscribe_backoff(UNSUBSCRIBE_BACKOFF)
        .connection_handler_queue_len(QUEUE)
        .publish_queue_duration(QUEUE_FOR)
        .forward_queue_duration(QUEUE_FOR)
        .build()
        .map_err(|error| error.to_string())?;
    let authenticity = MessageAuthenticity::Signed(keypair.clone());
    let topics = services.iter().map(|service| topic(*service, chain_id).hash());
    let topics = WhitelistSubscriptionFilter(topics.collect());
    let made = Gossip::new_with_subscription_filter(authenticity, config, topics);
    let mut gossip = made.map_err(ToOwned::to_owned)?;
    for service in services {
        gossip.subscribe(&topic(*service, chain_id)).map_err(|error| error.to_string())?;
    }
    Ok(gossip)
}

/// Returns the gossip topic of a service.
pub(super) fn topic(service: Service, chain_id: &str) -> IdentTopic {
    IdentTopic::new(service.topic(chain_id))
}

fn exchange(service: Service, chain_id: &str) -> Result<request_response::Behaviour<Codec>, String> {
    let config = request_response::Config::default()
        .with_request_timeout(LONGEST_REPLY)
        .with_max_concurrent_streams(MAX_STREAMS);
    let both_ways = request_response::ProtocolSupport::Full;
    Ok(request_response::Behaviour::with_codec(Codec, [(protocol(service, chain_id)?, both_ways)], config))
}

/// Returns the name of a service's exchange protocol.
pub(super) fn protocol(service: Service, chain_id: &str) -> Result<StreamProtocol, String> {
    StreamProtocol::try_from_owned(service.exchange_protocol(chain_id)).map_err(|error| error.to_string())
}

/// Creates the DHT server. It stores only the provider records that announce peers of this chain.
fn dht(keypair: &Keypair) -> kad::Behaviour<MemoryStore> {
    let mut config = kad::Config::new(StreamProtocol::new(KAD_PROTOCOL));
    config
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_provider_publication_interval(Some(Duration::from_secs(3600)))
        .set_query_timeout(Duration::from_secs(30));
    let store = MemoryStoreConfig {
        max_records: 0,
        max_provided_keys: 1,
        max_providers_per_key: 64,
        ..MemoryStoreConfig::default()
    };
    let id = keypair.public().to_peer_id();
    let mut kad = kad::Behaviour::with_config(id, MemoryStore::with_config(id, store), config);
    kad.set_mode(Some(kad::Mode::Server));
    kad
}

impl Behaviour {
    /// Creates the protocols for a node that offers `services` on the given chain.
    pub(super) fn new(
        chain_id: &str,
        keypair: &Keypair,
        discovers: bool,
        services: &[Service],
        announced: &Announced,
    ) -> Result<Self, String> {
        let data =
            services.contains(&Service::Data).then(|| exchange(Service::Data, chain_id)).transpose()?;
        let snapshots = data.is_some().then(|| snapshots::behaviour(chain_id)).transpose()?;
        let limits = connection_limits::ConnectionLimits::default()
            .with_max_pending_incoming(Some(64))
            .with_max_pending_outgoing(Some(64))
            .with_max_established_incoming(Some(MAX_INCOMING))
            .with_max_established_outgoing(Some(MAX_OUTGOING))
            .with_max_established_per_peer(Some(4));
        let identify = identify::Config::new("ipfs/0.1.0".to_owned(), keypair.public())
            .with_hide_listen_addrs(!announced.0.is_empty())
            .with_agent_version(format!("baton/{}", env!("CARGO_PKG_VERSION")));
        Ok(Self {
            limits: connection_limits::Behaviour::new(limits),
            blocked: allow_block_list::Behaviour::default(),
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::new(
                ping::Config::new().with_interval(PING_INTERVAL).with_timeout(PING_TIMEOUT),
            ),
            gossip: gossip(chain_id, keypair, services)?,
            headers: exchange(Service::Headers, chain_id)?,
            data: Toggle::from(data),
            snapshots: Toggle::from(snapshots),
            inquiries: inquiry::behaviour(request_response::ProtocolSupport::Inbound),
            kad: Toggle::from(discovers.then(|| dht(keypair))),
        })
    }

    /// Returns the exchange behaviour of a service, or `None` if this node does not offer the service.
    pub(super) fn exchange(&mut self, service: Service) -> Option<&mut request_response::Behaviour<Codec>> {
        match service {
            Service::Headers => Some(&mut self.headers),
            Service::Data => self.data.as_mut(),
        }
    }
}

/// Converts the actor's verdict to a gossipsub validation result.
pub(super) const fn acceptance(verdict: Verdict) -> MessageAcceptance {
    match verdict {
        Verdict::Accept => MessageAcceptance::Accept,
        Verdict::Ignore => MessageAcceptance::Ignore,
        Verdict::Reject => MessageAcceptance::Reject,
    }
}

/// A generator of tokens. A token identifies a gossip message or request while the p2p actor handles it. The
/// actor returns the token with its response.
#[derive(Debug, Default)]
pub(super) struct Tokens(u64);

impl Tokens {
    pub(super) const fn next(&mut self) -> Token {
        self.0 += 1;
        Token(self.0)
    }
}

/// Maximum number of entries in each table of messages or requests that await the actor's response.
const MAX_TOKENS: usize = 1024;

/// Removes and returns the oldest entry if the table is full.
///
/// An entry normally leaves the table when the p2p actor responds, but a response can get lost. Eviction
/// keeps such entries from filling the table.
pub(super) fn evict_if_full<T>(waiting: &mut BTreeMap<Token, T>) -> Option<T> {
    let full = waiting.len() >= MAX_TOKENS;
    full.then(|| waiting.pop_first()).flatten().map(|(_, oldest)| oldest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_requests_are_bounded_and_the_oldest_are_forgotten() {
        let (mut tokens, mut waiting, mut forgotten) = (Tokens::default(), BTreeMap::new(), vec![]);
        for number in 0..3 * MAX_TOKENS {
            forgotten.extend(evict_if_full(&mut waiting));
            waiting.insert(tokens.next(), number);
        }
        assert_eq!(waiting.len(), MAX_TOKENS);
        assert_eq!(forgotten, (0..2 * MAX_TOKENS).collect::<Vec<_>>(), "the oldest, each once");
    }

    #[test]
    fn the_message_id_matches_go_libp2p() {
        let keypair = Keypair::ed25519_from_bytes([7; 32]).expect("32 bytes are a key");
        let source = keypair.public().to_peer_id();
        let message = gossipsub::Message {
            source: Some(source),
            data: vec![1],
            sequence_number: Some(0x0102),
            topic: topic(Service::Headers, "chain").hash(),
        };
        let id = [&source.to_bytes()[..], &[0, 0, 0, 0, 0, 0, 1, 2]].concat();
        assert_eq!(message_id(&message).0, id);
    }

    #[test]
    fn topics_and_protocols_are_those_of_the_chain() {
        assert_eq!(topic(Service::Data, "c").hash().as_str(), "/c-dataSync/header-sub/v0.0.1");
        let protocol = protocol(Service::Headers, "c").expect("it is a protocol");
        assert_eq!(protocol.as_ref(), "/c-headerSync/header-ex/v0.0.3");
    }
}
