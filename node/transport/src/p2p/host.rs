//! The task that drives the libp2p swarm for the p2p actor.
//!
//! The task receives `Command`s from the actor and sends `Event`s to it, both through bounded channels. If
//! the actor falls behind, the task first drops gossip. If the event channel still fills up, the task stops
//! polling the swarm, which applies backpressure to the peers.
//!
//! The logger passes each warning of this module once a minute (`node/base/src/logging/p2p.rs`).

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::time::Duration;

use baton_messages::history::HistoryItem;
use baton_messages::p2p::{PeerId as Peer, Verdict};
use baton_messages::snapshot::{SnapshotAnswer, SnapshotRequest};
use baton_messages::wire::exchange::HeaderResponse;
use baton_messages::wire::p2p::{KAD_PROTOCOL, Service, rendezvous_key};
use baton_ports::p2p::network::{AskFailure, AskId, Command, Event, Network, Overloaded, Token};
use futures::StreamExt;
use libp2p::gossipsub::{self, MessageId, PublishError, TopicHash};
use libp2p::kad::store::RecordStore;
use libp2p::kad::{self, InboundRequest, QueryResult, RecordKey};
use libp2p::multiaddr::Protocol;
use libp2p::request_response::{self, InboundRequestId, OutboundFailure, OutboundRequestId, ResponseChannel};
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, identify, ping};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::behaviour::{Behaviour, BehaviourEvent, Tokens, acceptance, evict_if_full, protocol, topic};
use super::gossip_budget::GossipBudget;
use super::inquiry;
use super::reply_budget::ReplyBudget;
use crate::inquiry::Responder;
use crate::p2p::{Announced, peer_of};

/// Capacity of the command channel.
pub(super) const COMMANDS: usize = 1024;
/// Capacity of the event channel.
pub(super) const EVENTS: usize = 1024;
/// Gossip is dropped when the event channel has fewer free slots than this.
const RESERVED_EVENT_SLOTS: usize = EVENTS / 2;
/// Maximum number of addresses accepted from one peer.
pub(super) const MAX_ADDRESSES: usize = 16;
/// Maximum length of a peer's agent string, in characters.
const MAX_AGENT: usize = 64;

baton_ports::metrics! {
    /// The metrics of the network adapter.
    pub struct Metrics {
        prefix "p2p" {
            pub published: Counter => "published_messages", "Messages sent to at least one peer";
            pub unpublished: Counter => "unpublished_messages", "Messages that no peer accepted";
            pub shed: Counter => "shed_messages", "Gossip messages dropped because this node was too slow";
            pub waiting_bytes: Gauge
                => "waiting_gossip_bytes", "Bytes of received gossip waiting to be processed";
            pub answering_bytes: Gauge => "answering_bytes", "Bytes of replies being sent to peers";
            pub unanswered: Counter
                => "unanswered", "Replies to peers dropped because too many were being sent";
            pub forgotten: Counter
                => "forgotten", "Messages and requests that expired before this node processed them";
        }
    }
}

/// The actor's sender for the command channel.
#[derive(Debug)]
pub(super) struct Handle(pub(super) mpsc::Sender<Command>);

impl Network for Handle {
    fn tell(&mut self, command: Command) -> Result<(), Overloaded> {
        self.0.try_send(command).map_err(|_| Overloaded)
    }

    fn detects_stalls(&self) -> bool {
        true
    }
}

/// An inbound exchange request that awaits the actor's reply.
struct PendingExchange {
    service: Service,
    id: InboundRequestId,
    peer: PeerId,
    channel: ResponseChannel<Vec<HeaderResponse>>,
}

/// An inbound snapshot request that awaits the actor's reply.
struct PendingSnapshot {
    id: InboundRequestId,
    peer: PeerId,
    channel: ResponseChannel<SnapshotAnswer>,
}

/// Identifies a reply that is being sent. The service is `None` for the snapshot protocol.
type ReplyKey = (Option<Service>, InboundRequestId);

/// The state of the swarm task.
pub(super) struct Host {
    pub(super) swarm: Swarm<Behaviour>,
    pub(super) chain_id: String,
    services: &'static [Service],
    pub(super) commands: mpsc::Receiver<Command>,
    pub(super) events: mpsc::Sender<Event>,
    pub(super) metrics: Metrics,
    pub(super) responder: Option<Responder>,
    /// Whether peers learn the listen addresses, because no others are announced.
    announces_listeners: bool,
    /// Events that did not fit into the channel and must not be dropped.
    backlog: VecDeque<Event>,
    topics: BTreeMap<TopicHash, Service>,
    tokens: Tokens,
    gossip: BTreeMap<Token, (MessageId, PeerId)>,
    waiting: GossipBudget,
    pending_exchanges: BTreeMap<Token, PendingExchange>,
    /// The budget for unsent replies, which stay in memory until the peer reads them.
    answering: ReplyBudget<ReplyKey>,
    outbound_requests: HashMap<(Service, OutboundRequestId), (AskId, Instant)>,
    pending_snapshots: BTreeMap<Token, PendingSnapshot>,
    outbound_snapshot_requests: HashMap<OutboundRequestId, AskId>,
}

impl Host {
    pub(super) fn new(
        swarm: Swarm<Behaviour>,
        chain_id: String,
        services: &'static [Service],
        commands: mpsc::Receiver<Command>,
        events: mpsc::Sender<Event>,
        metrics: Metrics,
    ) -> Self {
        let topics = services.iter().map(|service| (topic(*service, &chain_id).hash(), *service)).collect();
        Self {
            swarm,
            chain_id,
            services,
            commands,
            events,
            waiting: GossipBudget::with_gauge(metrics.waiting_bytes.clone()),
            metrics,
            responder: None,
            announces_listeners: true,
            backlog: VecDeque::new(),
            topics,
            tokens: Tokens::default(),
            gossip: BTreeMap::new(),
            pending_exchanges: BTreeMap::new(),
            answering: ReplyBudget::default(),
            outbound_requests: HashMap::new(),
            pending_snapshots: BTreeMap::new(),
            outbound_snapshot_requests: HashMap::new(),
        }
    }

    /// Runs until the actor closes its channels.
    pub(super) async fn run(mut self) {
        let events = self.events.clone();
        loop {
            tokio::select! {
                biased;
                place = events.reserve(), if !self.backlog.is_empty() => {
                    let Ok(place) = place else { return };
                    if let Some(event) = self.backlog.pop_front() {
                        place.send(event);
                    }
                }
                command = self.commands.recv() => {
                    let Some(command) = command else { return };
                    self.handle_command(command);
                }
                event = self.swarm.select_next_some(), if self.backlog.is_empty() => self.on_swarm_event(event),
            }
        }
    }

    fn emit(&mut self, event: Event) {
        if !self.backlog.is_empty() {
            return self.backlog.push_back(event);
        }
        if let Err(mpsc::error::TrySendError::Full(event)) = self.events.try_send(event) {
            self.backlog.push_back(event);
        }
    }

    pub(super) fn handle_command(&mut self, command: Command) {
        match command {
            Command::Publish(messages) => {
                for (service, data) in messages {
                    let topic = topic(service, &self.chain_id);
                    match self.swarm.behaviour_mut().gossip.publish(topic, data) {
                        Ok(_) => drop(self.metrics.published.inc()),
                        Err(error) => {
                            self.metrics.unpublished.inc();
                            match error {
                                PublishError::NoPeersSubscribedToTopic => {
                                    debug!("no peer subscribes to gossip")
                                }
                                // A `SlowPeer` event follows.
                                PublishError::AllQueuesFull(peers) => {
                                    debug!(peers, "all gossip queues are full")
                                }
                                error => warn!(%error, "cannot publish a message"),
                            }
                        }
                    }
                }
            }
            Command::Subscribe(on) => {
                for service in self.services {
                    let topic = topic(*service, &self.chain_id);
                    let gossip = &mut self.swarm.behaviour_mut().gossip;
                    if on {
                        if let Err(error) = gossip.subscribe(&topic) {
                            warn!(%error, "cannot subscribe to gossip");
                        }
                    } else {
                        gossip.unsubscribe(&topic);
                    }
                }
            }
            Command::Judge { token, verdict } => {
                if let Some((id, from)) = self.gossip.remove(&token) {
                    self.report(&id, &from, verdict);
                }
            }
            Command::Ask { id, peer, service, request } => {
                let connected = parse(&peer).filter(|peer| self.swarm.is_connected(peer));
                let exchange = self.swarm.behaviour_mut().exchange(service);
                let failure = match (connected, exchange) {
                    (Some(to), Some(exchange)) => {
                        let outbound_id = exchange.send_request(&to, request);
                        self.outbound_requests.insert((service, outbound_id), (id, Instant::now()));
                        return;
                    }
                    (_, None) => AskFailure::Unsupported,
                    (None, _) => AskFailure::Closed,
                };
                self.emit(Event::Answered { id, outcome: Err(failure), took: Duration::ZERO });
            }
            Command::Answer { token, answer } => {
                if let Some(question) = self.pending_exchanges.remove(&token) {
                    self.answer(question, answer.unwrap_or_default());
                }
            }
            Command::AskSnapshot { id, peer, request } => self.ask_snapshot(id, &peer, request),
            Command::AnswerSnapshot { token, answer } => {
                if let Some(pending) = self.pending_snapshots.remove(&token) {
                    self.answer_snapshot(pending, answer);
                }
            }
            Command::Dial { peer, addresses } => {
                // A peer that is dialled with explicit addresses is a configured peer (`p2p.peers`) or a
                // cluster member. Exempt it from the inbound and outbound connection limits, so that unknown
                // peers cannot lock it out.
                if let Some(known) = parse(&peer).filter(|_| !addresses.is_empty()) {
                    self.swarm.behaviour_mut().limits.bypass_peer_id(&known);
                }
                self.dial(&peer, &addresses);
            }
            Command::Ban(peer) => {
                if let Some(peer) = parse(&peer) {
                    self.swarm.behaviour_mut().blocked.block_peer(peer);
                    if let Some(kad) = self.swarm.behaviour_mut().kad.as_mut() {
                        kad.remove_peer(&peer);
                    }
                    let _ = self.swarm.disconnect_peer_id(peer);
                }
            }
            Command::Close(peer) => {
                if let Some(peer) = parse(&peer) {
                    let _ = self.swarm.disconnect_peer_id(peer);
                }
            }
            Command::Unban(peer) => {
                if let Some(peer) = parse(&peer) {
                    self.swarm.behaviour_mut().blocked.unblock_peer(peer);
                }
            }
            Command::Discover => self.discover(),
        }
    }

    /// Sends an exchange reply. If the reply budget is exhausted, drops the request instead. That ends the
    /// request's stream without a reply.
    fn answer(&mut self, question: PendingExchange, answer: Vec<HeaderResponse>) {
        let PendingExchange { service, id, peer, channel } = question;
        let bytes = answer.iter().map(|response| response.body.len()).sum();
        if !self.answering.begin((Some(service), id), peer, bytes) {
            debug!(%peer, bytes, "dropping a reply: too many are being sent");
            self.metrics.unanswered.inc();
            return;
        }
        let exchange = self.swarm.behaviour_mut().exchange(service);
        let sent = exchange.is_some_and(|exchange| exchange.send_response(channel, answer).is_ok());
        if !sent {
            // The peer has already abandoned the request.
            self.answering.end(&(Some(service), id));
        }
        self.update_reply_gauge();
    }

    fn ask_snapshot(&mut self, id: AskId, peer: &Peer, request: SnapshotRequest) {
        let connected = parse(peer).filter(|peer| self.swarm.is_connected(peer));
        let failure = match (connected, self.swarm.behaviour_mut().snapshots.as_mut()) {
            (Some(to), Some(snapshots)) => {
                let outbound_id = snapshots.send_request(&to, request);
                self.outbound_snapshot_requests.insert(outbound_id, id);
                return;
            }
            (_, None) => AskFailure::Unsupported,
            (None, _) => AskFailure::Closed,
        };
        self.emit(Event::SnapshotAnswered { id, outcome: Err(failure) });
    }

    /// Sends a snapshot reply, or `Busy` if the reply budget is exhausted.
    fn answer_snapshot(&mut self, pending_snapshot: PendingSnapshot, answer: SnapshotAnswer) {
        let PendingSnapshot { id, peer, channel } = pending_snapshot;
        let bytes = match &answer {
            SnapshotAnswer::Chunk(Some(chunk)) => chunk.len(),
            SnapshotAnswer::History(items) => items.iter().map(HistoryItem::weight).sum(),
            SnapshotAnswer::Rules(rules) => rules.forks.keys().map(String::len).sum(),
            SnapshotAnswer::Chunk(None) | SnapshotAnswer::Offers(_) | SnapshotAnswer::Busy => 0,
        };
        let has_room = self.answering.begin((None, id), peer, bytes);
        let answer = if has_room { answer } else { SnapshotAnswer::Busy };
        let snapshots = self.swarm.behaviour_mut().snapshots.as_mut();
        let sent = snapshots.is_some_and(|snapshots| snapshots.send_response(channel, answer).is_ok());
        if !sent {
            self.answering.end(&(None, id));
        }
        self.update_reply_gauge();
    }

    fn on_snapshot_event(&mut self, event: request_response::Event<SnapshotRequest, SnapshotAnswer>) {
        match event {
            request_response::Event::Message { peer, message, .. } => match message {
                request_response::Message::Request { request_id: id, request, channel } => {
                    if evict_if_full(&mut self.pending_snapshots).is_some() {
                        self.metrics.forgotten.inc();
                    }
                    let token = self.tokens.next();
                    self.pending_snapshots.insert(token, PendingSnapshot { id, peer, channel });
                    self.emit(Event::SnapshotAsked { token, peer: peer_of(&peer), request });
                }
                request_response::Message::Response { request_id, response } => {
                    self.end_snapshot_ask(request_id, Ok(response));
                }
            },
            request_response::Event::OutboundFailure { request_id, error, .. } => {
                self.end_snapshot_ask(request_id, Err(failure(error)));
            }
            request_response::Event::InboundFailure { peer, request_id, error, .. } => {
                debug!(%peer, %error, "cannot send a part of a snapshot");
                self.answering.end(&(None, request_id));
                self.update_reply_gauge();
            }
            request_response::Event::ResponseSent { request_id, .. } => {
                self.answering.end(&(None, request_id));
                self.update_reply_gauge();
            }
        }
    }

    fn end_snapshot_ask(&mut self, request: OutboundRequestId, outcome: Result<SnapshotAnswer, AskFailure>) {
        if let Some(id) = self.outbound_snapshot_requests.remove(&request) {
            self.emit(Event::SnapshotAnswered { id, outcome });
        }
    }

    fn end_answer(&mut self, service: Service, id: InboundRequestId) {
        self.answering.end(&(Some(service), id));
        self.update_reply_gauge();
    }

    fn update_reply_gauge(&self) {
        self.metrics.answering_bytes.set(i64::try_from(self.answering.bytes()).unwrap_or(i64::MAX));
    }

    fn dial(&mut self, peer: &Peer, addresses: &[String]) {
        let Some(id) = parse(peer) else { return };
        let addresses: Vec<Multiaddr> = addresses.iter().filter_map(|address| address.parse().ok()).collect();
        let options = DialOpts::peer_id(id).condition(PeerCondition::DisconnectedAndNotDialing);
        let options =
            if addresses.is_empty() { options.build() } else { options.addresses(addresses).build() };
        if let Err(error) = self.swarm.dial(options) {
            self.emit(Event::DialFailed { peer: peer.clone(), reason: error.to_string() });
        }
    }

    /// Announces this node in the DHT as a peer of the chain, and looks up the other peers.
    fn discover(&mut self) {
        let key = RecordKey::new(&rendezvous_key(&self.chain_id));
        let Some(kad) = self.swarm.behaviour_mut().kad.as_mut() else { return };
        // Bootstrapping fails while no peer is known. Give up for now: a later call succeeds once a peer has
        // connected.
        if kad.bootstrap().is_err() {
            return;
        }
        if let Err(error) = kad.start_providing(key.clone()) {
            debug!(%error, "not announced in the DHT");
        }
        kad.get_providers(key);
    }

    fn report(&mut self, id: &MessageId, from: &PeerId, verdict: Verdict) {
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        gossip.report_message_validation_result(id, from, acceptance(verdict));
    }

    fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                // Register the address as external, so that the DHT advertises it to other peers.
                if self.announces_listeners {
                    self.swarm.add_external_address(address.clone());
                }
                self.emit(Event::Listening(self.with_id(address)));
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                if self.announces_listeners {
                    self.swarm.remove_external_address(&address);
                }
                self.emit(Event::NotListening(self.with_id(address)));
            }
            SwarmEvent::ListenerClosed { reason, .. } => warn!(?reason, "p2p has stopped listening"),
            SwarmEvent::ListenerError { error, .. } => debug!(%error, "cannot accept a connection"),
            SwarmEvent::ConnectionEstablished { peer_id, endpoint, num_established, .. }
                if num_established.get() == 1 =>
            {
                let address = endpoint.get_remote_address().to_string();
                let outbound = endpoint.is_dialer();
                self.emit(Event::Connected { peer: peer_of(&peer_id), address, outbound });
            }
            SwarmEvent::ConnectionClosed { peer_id, num_established, cause, .. } => {
                if let Some(ConnectionError::IO(error)) = &cause {
                    debug!(peer = %peer_id, %error, "lost a connection");
                }
                if num_established == 0 {
                    self.emit(Event::Disconnected(peer_of(&peer_id)));
                }
            }
            SwarmEvent::OutgoingConnectionError { peer_id: Some(peer), error, .. } => {
                self.emit(Event::DialFailed { peer: peer_of(&peer), reason: error.to_string() });
            }
            SwarmEvent::Behaviour(event) => self.on_behaviour_event(event),
            _ => {}
        }
    }

    /// Announces these addresses instead of the listen addresses. The actor learns both kinds, because the members of
    /// a cluster may reach each other only on their private network.
    pub(super) fn announce(&mut self, announced: Announced) {
        self.announces_listeners = announced.0.is_empty();
        for address in announced.0 {
            self.swarm.add_external_address(address.clone());
            self.emit(Event::Listening(self.with_id(address)));
        }
    }

    fn with_id(&self, address: Multiaddr) -> String {
        address.with(Protocol::P2p(*self.swarm.local_peer_id())).to_string()
    }

    fn on_behaviour_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Gossip(event) => self.on_gossip_event(event),
            BehaviourEvent::Headers(event) => self.on_exchange_event(Service::Headers, event),
            BehaviourEvent::Data(event) => self.on_exchange_event(Service::Data, event),
            BehaviourEvent::Snapshots(event) => self.on_snapshot_event(event),
            BehaviourEvent::Inquiries(event) => {
                inquiry::answer(&mut self.swarm.behaviour_mut().inquiries, self.responder.as_ref(), event);
            }
            BehaviourEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
                self.on_identify(peer_id, info);
            }
            BehaviourEvent::Kad(event) => self.on_dht_event(event),
            // libp2p only reports the failure. While the connection is open, the peer is not dialled again.
            BehaviourEvent::Ping(ping::Event { peer, connection, result: Err(error) })
                if !matches!(error, ping::Failure::Unsupported) =>
            {
                debug!(%peer, %error, "a peer answers no pings: closing its connection");
                self.swarm.close_connection(connection);
            }
            BehaviourEvent::Limits(never) => match never {},
            BehaviourEvent::Blocked(never) => match never {},
            BehaviourEvent::Identify(_) | BehaviourEvent::Ping(_) => {}
        }
    }

    fn on_gossip_event(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { propagation_source, message_id, message } => {
                let Some(service) = self.topics.get(&message.topic).copied() else { return };
                let full = self.events.capacity() < RESERVED_EVENT_SLOTS || !self.backlog.is_empty();
                let data = if full { None } else { self.waiting.take(propagation_source, message.data) };
                let Some(data) = data else {
                    self.metrics.shed.inc();
                    return self.report(&message_id, &propagation_source, Verdict::Ignore);
                };
                // If too many messages await the actor's verdict, evict the oldest one. Its verdict has
                // either been lost or is too late to matter.
                if let Some((id, from)) = evict_if_full(&mut self.gossip) {
                    self.metrics.forgotten.inc();
                    self.report(&id, &from, Verdict::Ignore);
                }
                let token = self.tokens.next();
                self.gossip.insert(token, (message_id, propagation_source));
                let peer = peer_of(&propagation_source);
                // Gossip validation requires the publisher's signature, so `source` is authentic.
                let publisher = message.source.as_ref().map_or_else(|| peer.clone(), peer_of);
                self.emit(Event::Gossip { token, peer, publisher, service, data });
            }
            gossipsub::Event::Subscribed { peer_id, topic } => self.on_subscription(&peer_id, &topic, true),
            gossipsub::Event::Unsubscribed { peer_id, topic } => {
                self.on_subscription(&peer_id, &topic, false);
            }
            gossipsub::Event::SlowPeer { peer_id, .. } => {
                warn!(peer = %peer_id, "a peer reads gossip too slowly: dropping messages for it");
            }
            _ => {}
        }
    }

    fn on_subscription(&mut self, peer: &PeerId, topic: &TopicHash, on: bool) {
        if let Some(service) = self.topics.get(topic).copied() {
            self.emit(Event::Subscribed { peer: peer_of(peer), service, on });
        }
    }

    fn on_exchange_event(
        &mut self,
        service: Service,
        event: request_response::Event<baton_messages::wire::exchange::HeaderRequest, Vec<HeaderResponse>>,
    ) {
        match event {
            request_response::Event::Message { peer, message, .. } => match message {
                request_response::Message::Request { request_id: id, request, channel } => {
                    // Evicting the oldest request drops its response channel, which ends the stream.
                    if evict_if_full(&mut self.pending_exchanges).is_some() {
                        self.metrics.forgotten.inc();
                    }
                    let token = self.tokens.next();
                    self.pending_exchanges.insert(token, PendingExchange { service, id, peer, channel });
                    self.emit(Event::Asked { token, peer: peer_of(&peer), service, request });
                }
                request_response::Message::Response { request_id, response } => {
                    self.answered(service, request_id, Ok(response));
                }
            },
            request_response::Event::OutboundFailure { request_id, error, .. } => {
                self.answered(service, request_id, Err(failure(error)));
            }
            request_response::Event::InboundFailure { peer, request_id, error, .. } => {
                debug!(%peer, %error, "cannot send a reply");
                self.end_answer(service, request_id);
            }
            request_response::Event::ResponseSent { request_id, .. } => self.end_answer(service, request_id),
        }
    }

    fn answered(
        &mut self,
        service: Service,
        request: OutboundRequestId,
        outcome: Result<Vec<HeaderResponse>, AskFailure>,
    ) {
        if let Some((id, since)) = self.outbound_requests.remove(&(service, request)) {
            self.emit(Event::Answered { id, outcome, took: since.elapsed() });
        }
    }

    pub(super) fn on_identify(&mut self, peer: PeerId, info: identify::Info) {
        let supports = |name: &str| info.protocols.iter().any(|protocol| protocol.as_ref() == name);
        let serves = self.services.iter().all(|service| {
            protocol(*service, &self.chain_id).is_ok_and(|protocol| supports(protocol.as_ref()))
        });
        let addresses: Vec<Multiaddr> = info.listen_addrs.iter().take(MAX_ADDRESSES).cloned().collect();
        if supports(KAD_PROTOCOL)
            && let Some(kad) = self.swarm.behaviour_mut().kad.as_mut()
        {
            // A peer can announce new addresses at any time, so limit the number of addresses that the DHT
            // stores for this peer.
            let known = kad.kbucket(peer).and_then(|bucket| {
                let entry = bucket.iter().find(|entry| *entry.node.key.preimage() == peer)?;
                Some(entry.node.value.len())
            });
            for address in addresses.iter().take(MAX_ADDRESSES.saturating_sub(known.unwrap_or_default())) {
                kad.add_address(&peer, address.clone());
            }
        }
        let agent = info.agent_version.chars().take(MAX_AGENT).collect();
        let addresses = addresses.iter().map(ToString::to_string).collect();
        self.emit(Event::Identified { peer: peer_of(&peer), agent, addresses, serves });
    }

    fn on_dht_event(&mut self, event: kad::Event) {
        match event {
            kad::Event::InboundRequest { request: InboundRequest::AddProvider { record: Some(record) } } => {
                if record.key == RecordKey::new(&rendezvous_key(&self.chain_id))
                    && let Some(kad) = self.swarm.behaviour_mut().kad.as_mut()
                    && let Err(error) = kad.store_mut().add_provider(record)
                {
                    debug!(%error, "cannot record a provider");
                }
            }
            kad::Event::OutboundQueryProgressed {
                result: QueryResult::GetProviders(Ok(kad::GetProvidersOk::FoundProviders { providers, .. })),
                ..
            } => {
                let own = *self.swarm.local_peer_id();
                for peer in providers.into_iter().filter(|peer| *peer != own) {
                    debug!(%peer, "found a peer of this chain in the DHT");
                    self.emit(Event::Discovered { peer: peer_of(&peer) });
                }
            }
            _ => {}
        }
    }
}

fn parse(peer: &Peer) -> Option<PeerId> {
    peer.0.parse().ok()
}

fn failure(error: OutboundFailure) -> AskFailure {
    match error {
        OutboundFailure::UnsupportedProtocols => AskFailure::Unsupported,
        OutboundFailure::Timeout => AskFailure::Timeout,
        OutboundFailure::Io(error) if error.kind() == io::ErrorKind::TimedOut => AskFailure::Timeout,
        OutboundFailure::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
            AskFailure::Malformed(error.to_string())
        }
        OutboundFailure::Io(_) | OutboundFailure::ConnectionClosed | OutboundFailure::DialFailure => {
            AskFailure::Closed
        }
    }
}
