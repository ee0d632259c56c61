//! A simulated peer-to-peer network that implements the same `Network` trait as the real libp2p swarm.
//!
//! The network has two kinds of peers: nodes that run real actors, and peers that follow a test's script.
//! Delays and message loss derive from a seed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use baton_actors::following::p2p;
use baton_messages::chain::Signer;
use baton_messages::p2p::{PeerId, Verdict};
use baton_messages::snapshot::{SnapshotAnswer, SnapshotRequest};
use baton_messages::wire::exchange::{HeaderRequest, HeaderResponse};
use baton_messages::wire::p2p::Service;
use baton_ports::p2p::Parts;
use baton_ports::p2p::network::{AskFailure, AskId, Command, Event, Network, Overloaded, Token};
use baton_transport::p2p::DEAD_CONNECTION_TIMEOUT;
use bytes::Bytes;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// The request handler of a scripted peer. It returns a delay and a response, or `None` to never respond.
pub type Script = Box<
    dyn FnMut(Service, &HeaderRequest) -> Option<(Duration, Result<Vec<HeaderResponse>, AskFailure>)> + Send,
>;

/// A filter that alters a node's snapshot responses. It returns `None` to drop the response.
pub type Meddle = Box<dyn FnMut(SnapshotRequest, SnapshotAnswer) -> Option<SnapshotAnswer> + Send>;

/// Time after which the real network reports an unanswered request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

enum Peer {
    Node(mpsc::Sender<Event>),
    Scripted(Script),
}

struct State {
    rng: StdRng,
    peers: BTreeMap<PeerId, Peer>,
    links: BTreeSet<(PeerId, PeerId)>,
    /// Links that are open and deliver nothing, with the time of their node's next command.
    silenced: BTreeMap<(PeerId, PeerId), Option<Instant>>,
    /// Peers that can neither dial nor be dialled.
    isolated: BTreeSet<PeerId>,
    /// Peers that can dial, but cannot be dialled.
    closed: BTreeSet<PeerId>,
    /// Nodes that have unsubscribed from gossip.
    unsubscribed: BTreeSet<PeerId>,
    /// Gossip that awaits a node's verdict: publisher, forwarding peer, service and payload.
    gossip: BTreeMap<Token, (PeerId, PeerId, Service, Bytes)>,
    /// Open header and data requests: requester, request ID and responder.
    header_requests: BTreeMap<Token, (PeerId, AskId, PeerId)>,
    /// Open snapshot requests: requester, request ID, responder and request.
    snapshot_requests: BTreeMap<Token, (PeerId, AskId, PeerId, SnapshotRequest)>,
    /// Filters for snapshot responses, by responding node.
    meddles: BTreeMap<PeerId, Meddle>,
    tokens: u64,
    loss: f64,
    delay: (Duration, Duration),
    published: Vec<(PeerId, Service, Bytes)>,
    verdicts: Vec<(PeerId, Service, Verdict)>,
    bans: Vec<(PeerId, PeerId)>,
    dialled: Vec<(PeerId, PeerId)>,
}

/// A shared handle to the simulated peer-to-peer network.
#[derive(Clone)]
pub struct P2pNet(Arc<Mutex<State>>);

impl std::fmt::Debug for P2pNet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("P2pNet").finish_non_exhaustive()
    }
}

/// A node's identity and seed peers in a simulated network.
#[derive(Clone, Debug)]
pub struct Peering {
    /// The network to join.
    pub net: P2pNet,
    /// The node's peer ID.
    pub id: String,
    /// IDs of the peers that the node dials.
    pub dials: Vec<String>,
}

impl Peering {
    /// Returns the configuration of the node's peer-to-peer actor for a chain with this signer.
    #[must_use]
    pub fn config(&self, signer: Signer) -> p2p::Config {
        let seed = |id: &String| (PeerId::from(id.as_str()), format!("/memory/{id}"));
        let seeds = self.dials.iter().map(seed).collect();
        p2p::Config { seeds, ..p2p::Config::new(PeerId::from(self.id.as_str()), signer) }
    }

    /// Joins the network. Must be called in the node's `LocalSet`.
    #[must_use]
    pub fn join(&self) -> Parts {
        self.net.join(&self.id)
    }
}

/// One node's endpoint on the network.
struct Endpoint(mpsc::UnboundedSender<Command>);

impl Network for Endpoint {
    fn tell(&mut self, command: Command) -> Result<(), Overloaded> {
        self.0.send(command).map_err(|_| Overloaded)
    }
}

impl P2pNet {
    /// Creates an empty network whose randomness derives from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            rng: StdRng::seed_from_u64(seed),
            peers: BTreeMap::new(),
            links: BTreeSet::new(),
            silenced: BTreeMap::new(),
            isolated: BTreeSet::new(),
            closed: BTreeSet::new(),
            unsubscribed: BTreeSet::new(),
            gossip: BTreeMap::new(),
            header_requests: BTreeMap::new(),
            snapshot_requests: BTreeMap::new(),
            meddles: BTreeMap::new(),
            tokens: 0,
            loss: 0.0,
            delay: (Duration::from_millis(1), Duration::from_millis(20)),
            published: vec![],
            verdicts: vec![],
            bans: vec![],
            dialled: vec![],
        })))
    }

    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        act(&mut self.0.lock())
    }

    /// Sets the fraction of gossip messages that each link loses.
    pub fn lose(&self, share: f64) {
        self.with(|state| state.loss = share);
    }

    /// Adds a node, initially without connections. Must be called in a `LocalSet`.
    #[must_use]
    pub fn join(&self, id: &str) -> Parts {
        let (event, events) = mpsc::channel(1024);
        let (command, mut commands) = mpsc::unbounded_channel();
        let (id, net) = (PeerId::from(id), self.clone());
        self.with(|state| {
            state.unsubscribed.remove(&id);
            state.peers.insert(id.clone(), Peer::Node(event));
        });
        tokio::task::spawn_local(async move {
            while let Some(command) = commands.recv().await {
                net.close_dead_connections(&id);
                net.handle_command(&id, command);
            }
        });
        Parts { network: Box::new(Endpoint(command)), events }
    }

    /// Adds a scripted peer.
    pub fn script(
        &self,
        id: &str,
        script: impl FnMut(Service, &HeaderRequest) -> Option<(Duration, Result<Vec<HeaderResponse>, AskFailure>)>
        + Send
        + 'static,
    ) {
        self.with(|state| state.peers.insert(PeerId::from(id), Peer::Scripted(Box::new(script))));
    }

    /// Filters a node's snapshot responses, to simulate a malicious or unresponsive peer.
    pub fn meddle(
        &self,
        id: &str,
        meddle: impl FnMut(SnapshotRequest, SnapshotAnswer) -> Option<SnapshotAnswer> + Send + 'static,
    ) {
        self.with(|state| state.meddles.insert(PeerId::from(id), Box::new(meddle)));
    }

    /// Removes a node or scripted peer. Its connections close and its open requests fail.
    pub fn leave(&self, id: &str) {
        let id = PeerId::from(id);
        let linked = self.with(|state| {
            state.peers.remove(&id);
            state.gossip.retain(|_, (_, from, ..)| *from != id);
            state.bans.retain(|(by, _)| *by != id);
            state.unsubscribed.remove(&id);
            let others = state.links.iter().filter(|(from, _)| *from == id).map(|(_, to)| to.clone());
            others.collect::<Vec<_>>()
        });
        for other in linked {
            self.cut(&id, &other);
        }
    }

    /// Sets whether a peer is isolated. An isolated peer loses all connections, and dials to or from it fail.
    pub fn set_away(&self, id: &str, isolated: bool) {
        let id = PeerId::from(id);
        let linked = self.with(|state| {
            if isolated {
                state.isolated.insert(id.clone());
            } else {
                state.isolated.remove(&id);
            };
            let others = state.links.iter().filter(|(from, _)| *from == id).map(|(_, to)| to.clone());
            if isolated { others.collect::<Vec<_>>() } else { vec![] }
        });
        for other in linked {
            self.cut(&id, &other);
        }
    }

    /// Makes later dials to a peer fail. Its own dials succeed.
    pub(crate) fn close_port(&self, id: &str) {
        self.with(|state| state.closed.insert(PeerId::from(id)));
    }

    /// Makes all open connections drop later gossip and requests without closing. New connections work.
    ///
    /// A node that uses such a connection closes it after the time that the real network's pings take.
    pub fn silence_connections(&self) {
        self.with(|state| {
            for link in &state.links {
                state.silenced.entry(link.clone()).or_default();
            }
        });
    }

    fn is_silenced(&self, from: &PeerId, to: &PeerId) -> bool {
        self.with(|state| state.silenced.contains_key(&(from.clone(), to.clone())))
    }

    /// Closes a node's connections that have been silenced for too long.
    fn close_dead_connections(&self, node: &PeerId) {
        let mut dead = vec![];
        self.with(|state| {
            for ((_, peer), since) in state.silenced.iter_mut().filter(|((from, _), _)| from == node) {
                if since.get_or_insert_with(Instant::now).elapsed() >= DEAD_CONNECTION_TIMEOUT {
                    dead.push(peer.clone());
                }
            }
        });
        for peer in dead {
            self.cut(node, &peer);
        }
    }

    /// Connects two peers. Both announce that they serve the chain, and whether they subscribe to gossip.
    pub fn connect(&self, one: &str, other: &str) {
        let (one, other) = (PeerId::from(one), PeerId::from(other));
        self.with(|state| {
            state.links.insert((one.clone(), other.clone()));
            state.links.insert((other.clone(), one.clone()));
        });
        for (to, peer, outbound) in [(&one, &other, true), (&other, &one, false)] {
            let is_subscribed = self.with(|state| !state.unsubscribed.contains(peer));
            let address = format!("/memory/{peer}");
            self.notify(to, Event::Connected { peer: peer.clone(), address, outbound });
            let identified = Event::Identified {
                peer: peer.clone(),
                agent: "sim".to_owned(),
                addresses: vec![],
                serves: true,
            };
            self.notify(to, identified);
            for service in [Service::Headers, Service::Data] {
                self.notify(to, Event::Subscribed { peer: peer.clone(), service, on: is_subscribed });
            }
        }
    }

    /// Returns whether two peers are connected.
    #[must_use]
    pub fn are_connected(&self, one: &str, other: &str) -> bool {
        self.with(|state| state.links.contains(&(PeerId::from(one), PeerId::from(other))))
    }

    /// Closes the connection between two peers.
    pub fn disconnect(&self, one: &str, other: &str) {
        self.cut(&PeerId::from(one), &PeerId::from(other));
    }

    fn cut(&self, one: &PeerId, other: &PeerId) {
        let linked = self.with(|state| {
            state.silenced.remove(&(one.clone(), other.clone()));
            state.silenced.remove(&(other.clone(), one.clone()));
            state.links.remove(&(one.clone(), other.clone()))
                | state.links.remove(&(other.clone(), one.clone()))
        });
        if !linked {
            return;
        }
        // Fail the open requests between the two peers.
        let unanswered = self.with(|state| {
            let between = |requester: &PeerId, responder: &PeerId| {
                (requester == one && responder == other) || (requester == other && responder == one)
            };
            let open = state
                .header_requests
                .iter()
                .filter(|(_, (requester, _, responder))| between(requester, responder));
            let open: Vec<_> =
                open.map(|(token, (requester, id, _))| (*token, requester.clone(), *id)).collect();
            for (token, ..) in &open {
                state.header_requests.remove(token);
            }
            open
        });
        for (_, requester, id) in unanswered {
            let (outcome, took) = (Err(AskFailure::Closed), Duration::ZERO);
            self.notify(&requester, Event::Answered { id, outcome, took });
        }
        let unanswered = self.with(|state| {
            let between = |requester: &PeerId, responder: &PeerId| {
                (requester == one && responder == other) || (requester == other && responder == one)
            };
            let open = state
                .snapshot_requests
                .iter()
                .filter(|(_, (requester, _, responder, _))| between(requester, responder));
            let open: Vec<_> =
                open.map(|(token, (requester, id, ..))| (*token, requester.clone(), *id)).collect();
            for (token, ..) in &open {
                state.snapshot_requests.remove(token);
            }
            open
        });
        for (_, requester, id) in unanswered {
            self.notify(&requester, Event::SnapshotAnswered { id, outcome: Err(AskFailure::Closed) });
        }
        self.notify(one, Event::Disconnected(other.clone()));
        self.notify(other, Event::Disconnected(one.clone()));
    }

    /// Publishes a gossip message from a scripted peer to a node.
    pub fn gossip(&self, from: &str, to: &str, service: Service, data: impl Into<Bytes>) {
        self.relay(from, from, to, service, data);
    }

    /// Forwards a gossip message of `publisher` from a scripted peer to a node.
    pub fn relay(&self, publisher: &str, from: &str, to: &str, service: Service, data: impl Into<Bytes>) {
        let (publisher, from, to) = (PeerId::from(publisher), PeerId::from(from), PeerId::from(to));
        self.send_gossip(&publisher, &from, &to, service, data.into());
    }

    /// Sends a header or data request from a node or scripted peer to a node.
    pub fn ask(&self, from: &str, to: &str, service: Service, request: HeaderRequest) {
        self.send_request(&PeerId::from(from), AskId(0), &PeerId::from(to), service, &request);
    }

    /// Removes and returns the messages that nodes have published, in order.
    #[must_use]
    pub fn published(&self) -> Vec<(PeerId, Service, Bytes)> {
        self.with(|state| std::mem::take(&mut state.published))
    }

    /// Removes and returns the nodes' verdicts on gossip, as (forwarding peer, service, verdict).
    #[must_use]
    pub fn verdicts(&self) -> Vec<(PeerId, Service, Verdict)> {
        self.with(|state| std::mem::take(&mut state.verdicts))
    }

    /// Returns the current bans, as (banning node, banned peer).
    #[must_use]
    pub fn bans(&self) -> Vec<(PeerId, PeerId)> {
        self.with(|state| state.bans.clone())
    }

    /// Returns all dial attempts, as (dialling node, target).
    #[must_use]
    pub fn dialled(&self) -> Vec<(PeerId, PeerId)> {
        self.with(|state| state.dialled.clone())
    }

    fn notify(&self, to: &PeerId, event: Event) {
        let node = self.with(|state| match state.peers.get(to) {
            Some(Peer::Node(node)) => Some(node.clone()),
            _ => None,
        });
        // A stopped node receives nothing. A slow node loses events, as it does on the real network under
        // load.
        if let Some(node) = node {
            let _ = node.try_send(event);
        }
    }

    fn after(&self, delay: Duration, act: impl FnOnce(&Self) + 'static) {
        let net = self.clone();
        tokio::task::spawn_local(async move {
            sleep(delay).await;
            act(&net);
        });
    }

    fn delay(&self) -> Duration {
        self.with(|state| {
            let (from, to) = state.delay;
            state.rng.random_range(from..=to)
        })
    }

    fn token(&self) -> Token {
        self.with(|state| {
            state.tokens += 1;
            Token(state.tokens)
        })
    }

    fn send_gossip(&self, publisher: &PeerId, from: &PeerId, to: &PeerId, service: Service, data: Bytes) {
        let lost = self.with(|state| state.loss > 0.0 && state.rng.random_bool(state.loss));
        let is_reachable = self.with(|state| {
            state.links.contains(&(from.clone(), to.clone())) && !state.unsubscribed.contains(to)
        });
        if lost || !is_reachable || self.is_silenced(from, to) {
            return;
        }
        let (from, to, delay) = (from.clone(), to.clone(), self.delay());
        let publisher = publisher.clone();
        self.after(delay, move |net| {
            let token = net.token();
            let kept = (publisher.clone(), from.clone(), service, data.clone());
            net.with(|state| state.gossip.insert(token, kept));
            net.notify(&to, Event::Gossip { token, peer: from, publisher, service, data });
        });
    }

    fn neighbours(&self, of: &PeerId) -> Vec<PeerId> {
        self.with(|state| {
            state.links.iter().filter(|(from, _)| from == of).map(|(_, to)| to.clone()).collect()
        })
    }

    fn handle_command(&self, node: &PeerId, command: Command) {
        match command {
            Command::Publish(messages) => {
                for (service, data) in messages {
                    self.with(|state| state.published.push((node.clone(), service, data.clone())));
                    for peer in self.neighbours(node) {
                        self.send_gossip(node, node, &peer, service, data.clone());
                    }
                }
            }
            Command::Subscribe(on) => {
                self.with(|state| {
                    if on { state.unsubscribed.remove(node) } else { state.unsubscribed.insert(node.clone()) }
                });
                for peer in self.neighbours(node) {
                    for service in [Service::Headers, Service::Data] {
                        self.notify(&peer, Event::Subscribed { peer: node.clone(), service, on });
                    }
                }
            }
            Command::Judge { token, verdict } => {
                let Some((publisher, from, service, data)) = self.with(|state| state.gossip.remove(&token))
                else {
                    return;
                };
                self.with(|state| state.verdicts.push((from.clone(), service, verdict)));
                if verdict == Verdict::Accept {
                    for peer in self.neighbours(node).into_iter().filter(|peer| *peer != from) {
                        self.send_gossip(&publisher, node, &peer, service, data.clone());
                    }
                }
            }
            Command::Ask { id, peer, service, request } => {
                self.send_request(node, id, &peer, service, &request)
            }
            Command::Answer { token, answer } => {
                let Some((to, id, _)) = self.with(|state| state.header_requests.remove(&token)) else {
                    return;
                };
                let outcome = answer.ok_or(AskFailure::Closed);
                let delay = self.delay();
                self.after(delay, move |net| net.notify(&to, Event::Answered { id, outcome, took: delay }));
            }
            Command::AskSnapshot { id, peer, request } => self.request_snapshot(node, id, &peer, request),
            Command::AnswerSnapshot { token, answer } => self.answer_snapshot(node, token, answer),
            Command::Dial { peer, .. } => {
                self.with(|state| state.dialled.push((node.clone(), peer.clone())));
                let there = self.with(|state| {
                    let isolated = state.isolated.contains(&peer) || state.isolated.contains(node);
                    state.peers.contains_key(&peer) && !isolated && !state.closed.contains(&peer)
                });
                let banned = self.with(|state| state.bans.contains(&(peer.clone(), node.clone())));
                if there && !banned {
                    self.connect(&node.0, &peer.0)
                } else {
                    self.notify(node, Event::DialFailed { peer, reason: "nobody there".to_owned() })
                }
            }
            Command::Ban(peer) => {
                self.with(|state| state.bans.push((node.clone(), peer.clone())));
                self.cut(node, &peer);
            }
            Command::Close(peer) => self.cut(node, &peer),
            Command::Unban(peer) => {
                self.with(|state| state.bans.retain(|ban| *ban != (node.clone(), peer.clone())));
            }
            Command::Discover => {}
        }
    }

    fn request_snapshot(&self, from: &PeerId, id: AskId, to: &PeerId, request: SnapshotRequest) {
        if self.is_silenced(from, to) {
            let from = from.clone();
            let failed = Event::SnapshotAnswered { id, outcome: Err(AskFailure::Timeout) };
            return self.after(REQUEST_TIMEOUT, move |net| net.notify(&from, failed));
        }
        let there = self.with(|state| {
            let linked = state.links.contains(&(from.clone(), to.clone()));
            (linked, matches!(state.peers.get(to), Some(Peer::Scripted(_))))
        });
        let failure = match there {
            (false, _) => AskFailure::Closed,
            // Like ev-node, scripted peers do not support snapshots.
            (true, true) => AskFailure::Unsupported,
            (true, false) => {
                let (token, delay) = (self.token(), self.delay());
                self.with(|state| {
                    state.snapshot_requests.insert(token, (from.clone(), id, to.clone(), request))
                });
                let (from, to) = (from.clone(), to.clone());
                return self.after(delay, move |net| {
                    net.notify(&to, Event::SnapshotAsked { token, peer: from, request });
                });
            }
        };
        self.notify(from, Event::SnapshotAnswered { id, outcome: Err(failure) });
    }

    fn answer_snapshot(&self, node: &PeerId, token: Token, answer: SnapshotAnswer) {
        let Some((to, id, _, request)) = self.with(|state| state.snapshot_requests.remove(&token)) else {
            return;
        };
        // Run the filter without the lock, because it may access the network.
        let meddle = self.with(|state| state.meddles.remove(node));
        let answer = match meddle {
            None => Some(answer),
            Some(mut meddle) => {
                let answer = meddle(request, answer);
                self.with(|state| state.meddles.insert(node.clone(), meddle));
                answer
            }
        };
        let Some(answer) = answer else { return };
        let delay = self.delay();
        self.after(delay, move |net| net.notify(&to, Event::SnapshotAnswered { id, outcome: Ok(answer) }));
    }

    fn send_request(&self, from: &PeerId, id: AskId, to: &PeerId, service: Service, request: &HeaderRequest) {
        let linked = self.with(|state| state.links.contains(&(from.clone(), to.clone())));
        if !linked {
            let (outcome, took) = (Err(AskFailure::Closed), Duration::ZERO);
            return self.notify(from, Event::Answered { id, outcome, took });
        }
        if self.is_silenced(from, to) {
            let from = from.clone();
            let failed = Event::Answered { id, outcome: Err(AskFailure::Timeout), took: REQUEST_TIMEOUT };
            return self.after(REQUEST_TIMEOUT, move |net| net.notify(&from, failed));
        }
        // Run the script without the lock, because it may access the network.
        let scripted = self.with(|state| match state.peers.remove(to) {
            Some(Peer::Scripted(script)) => Some(script),
            Some(node) => {
                state.peers.insert(to.clone(), node);
                None
            }
            None => None,
        });
        if let Some(mut script) = scripted {
            let answer = script(service, request);
            self.with(|state| state.peers.insert(to.clone(), Peer::Scripted(script)));
            if let Some((took, outcome)) = answer {
                let from = from.clone();
                self.after(took, move |net| net.notify(&from, Event::Answered { id, outcome, took }));
            }
            return;
        }
        let token = self.token();
        self.with(|state| state.header_requests.insert(token, (from.clone(), id, to.clone())));
        let (from, to, request, delay) = (from.clone(), to.clone(), request.clone(), self.delay());
        self.after(delay, move |net| net.notify(&to, Event::Asked { token, peer: from, service, request }));
    }
}
