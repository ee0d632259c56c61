//! The peer-to-peer actor, which shares headers and block data with other nodes. It uses two protocols:
//! gossip, and a request-reply protocol called *exchange*.
//!
//! The actor publishes this node's blocks, validates incoming gossip, fetches ranges from several peers in
//! parallel, serves stored blocks, and scores peers. On full and light nodes, the follower makes the final
//! decision on whether a gossiped item is valid.
//!
//! The inputs are network events and requests from other actors (`handlers`). The outputs are network
//! commands, `Gossiped` and `PeerChanged`. Connections and I/O belong to the network adapter behind
//! [`network::Network`].

pub mod answers;
pub(crate) mod dialling;
mod fetching;
mod handlers;
pub mod intake;
pub mod judge;
pub mod library;
pub mod metrics;
mod notify;
pub mod peers;
pub mod range;
pub mod snapshots;

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, MailboxError, Recipient, StreamHandler, WrapFuture,
};
use baton_messages::p2p::{
    ExchangePeerAddresses, Gossiped, Item, MAX_PENDING_GOSSIP, NetView, PeerChanged, PeerId, Verdict,
};
use baton_messages::tips::HeaderSeen;
use baton_messages::types::Term;
use baton_messages::wire::exchange::HeaderRequest;
use baton_messages::wire::p2p::{MAX_PUBSUB_RPC, Service};
use baton_ports::p2p::network;
pub use baton_ports::p2p::{Config, Parts};
use baton_ports::world::World;
use baton_storage::Reader;
use bytes::Bytes;
use futures::stream;
use network::{AskId, Command, Event, Network, Token};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::{debug, error, info, warn};

use self::dialling::Dialling;
use self::fetching::Fetches;
use self::intake::{Intake, Key, Stopped};
use self::judge::{Judge, Judgement};
use self::library::ServedBlocks;
pub use self::metrics::Metrics;
use self::notify::{Announcer, ENVELOPE};
use self::peers::{Consequence, PeerBehaviour, Peers};

/// Recipients of the actor's outgoing messages.
#[derive(Clone, Debug, Default)]
pub struct Links {
    /// Validates gossiped items. `None` on members, which take blocks only from the Raft log.
    pub gossiped: Option<Recipient<Gossiped>>,
    /// Notified when a peer that serves this chain connects or disconnects.
    pub peers: Vec<Recipient<PeerChanged>>,
    /// Provides the addresses of the other cluster members. `None` on full and light nodes.
    pub members: Option<Recipient<ExchangePeerAddresses>>,
    /// Receives the second header of each fork, as evidence. `None` on full and light nodes.
    pub forks: Option<Recipient<HeaderSeen>>,
}

/// Maximum memory for gossiped block data that arrived before its header, in bytes.
const MAX_EARLY_BYTES: usize = 16 << 20;
/// Maximum memory for items that wait for the follower's verdict, in bytes. A single item may exceed it.
const MAX_JUDGING_BYTES: usize = 64 << 20;
/// Interval of the periodic check for timeouts and due dials.
const TICK: Duration = Duration::from_millis(250);
/// Interval at which peer scores decay towards zero.
const SCORE_DECAY_INTERVAL: Duration = Duration::from_secs(10);
/// Time after which a peer is disconnected if it neither serves this chain nor subscribes to it.
const IDLE_PEER_TIMEOUT: Duration = Duration::from_secs(60);

/// The peer-to-peer actor.
pub struct P2p {
    config: Config,
    links: Links,
    metrics: Metrics,
    world: World,
    network: Box<dyn Network>,
    events: Option<mpsc::Receiver<Event>>,
    peers: Peers,
    dialling: Dialling,
    intake: Intake,
    judge: Judge,
    library: ServedBlocks,
    announcer: Announcer,
    fetches: Fetches,
    snapshots: snapshots::Exchange,
    /// The highest known Raft term.
    term: Term,
    /// Number of gossiped items that wait for the follower's verdict.
    judging: usize,
    /// Memory used by the items that wait for a verdict, in bytes.
    judging_bytes: usize,
    /// Gossip that cannot be validated yet. Only used on members.
    early: Vec<Early>,
    listening: BTreeSet<String>,
    aged: Instant,
    discovered: Option<Instant>,
    met: Option<Instant>,
    began: Instant,
    /// The other cluster members whose addresses are known.
    members: BTreeSet<PeerId>,
    /// Whether this node subscribes to gossip.
    subscribed: bool,
    /// Heights of the forks already logged, so that gossip cannot flood the log.
    forks: BTreeSet<baton_messages::types::Height>,
}

/// The origin of a gossip message.
#[derive(Clone)]
struct Sender {
    /// The peer that delivered the message to this node.
    forwarder: PeerId,
    /// The peer that created and signed the message.
    publisher: PeerId,
}

/// Gossiped block data that waits for its header, or a header that waits for the log to show its proposer.
struct Early {
    token: Token,
    from: Sender,
    item: Item,
    key: Key,
    since: Instant,
}

impl std::fmt::Debug for P2p {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("P2p").field("id", &self.config.id).finish_non_exhaustive()
    }
}

impl P2p {
    /// Creates the actor on top of the given network adapter.
    #[must_use]
    pub fn new(
        config: Config,
        links: Links,
        metrics: Metrics,
        world: World,
        reader: Reader,
        parts: Parts,
        host: snapshots::Host,
    ) -> Self {
        let now = Instant::now();
        let detects_stalls = parts.network.detects_stalls();
        Self {
            network: parts.network,
            events: Some(parts.events),
            peers: Peers::new(config.peers.clone()),
            dialling: Dialling::new(&config.seeds, now),
            intake: Intake::new(reader.chain_id(), reader.initial_height(), config.remember),
            judge: Judge::new(reader.clone(), reader.genesis().proposer_address.clone()),
            library: ServedBlocks::new(reader.clone(), config.signer.clone()),
            announcer: Announcer::new(reader.clone(), config.tail),
            fetches: Fetches::new(config.range, config.max_fetches, reader.chain_id(), detects_stalls),
            snapshots: snapshots::Exchange::new(config.snapshots, reader, host),
            term: Term(0),
            judging: 0,
            judging_bytes: 0,
            early: vec![],
            listening: BTreeSet::new(),
            aged: now,
            discovered: None,
            met: None,
            began: now,
            members: BTreeSet::new(),
            subscribed: true,
            forks: BTreeSet::new(),
            config,
            links,
            metrics,
            world,
        }
    }

    /// Sends a command to the network adapter. Returns `false` if the adapter is overloaded and drops the
    /// command. All protocols in this actor tolerate lost commands.
    fn send_command(&mut self, command: Command) -> bool {
        let sent = self.network.tell(command).is_ok();
        if !sent {
            self.metrics.overloaded.inc();
        }
        sent
    }

    /// Updates a peer's score, and bans the peer if the score reaches the minimum.
    fn score_peer(&mut self, peer: &PeerId, behaviour: PeerBehaviour) {
        match self.peers.did(peer, behaviour, Instant::now()) {
            Consequence::None => {}
            Consequence::Banned { length, freed } => {
                info!(%peer, seconds = length.as_secs(), "banned a peer");
                self.metrics.bans.inc();
                self.send_command(Command::Ban(peer.clone()));
                if let Some(freed) = freed.filter(|freed| !self.config.blocked.contains(freed)) {
                    self.send_command(Command::Unban(freed));
                }
            }
        }
        self.metrics.banned.set(gauge(self.peers.banned(Instant::now())));
    }

    /// Refreshes the addresses of the other cluster members, so that this node stays connected to them.
    /// Members relay the leader's gossip to peers that are not connected to the leader.
    fn refresh_members(&mut self, now: Instant, ctx: &mut Context<Self>) {
        let Some(members) = &self.links.members else { return };
        // Refresh more often after startup, because members that start together publish their addresses at
        // different times.
        let just_started = now.duration_since(self.began) < self.config.meet_every * 6;
        let every = if just_started { self.config.meet_every / 5 } else { self.config.meet_every };
        if self.met.is_some_and(|at| now.duration_since(at) < every) {
            return;
        }
        // This node has no address to share until it is listening, so retry on the next tick.
        self.met = (!self.listening.is_empty()).then_some(now);
        let lookup = members.send(ExchangePeerAddresses { own: self.listening.iter().cloned().collect() });
        ctx.spawn(lookup.timeout(self.config.meet_every).into_actor(self).map(|answer, this, _| {
            let Ok(addresses) = answer else { return };
            let peers = addresses.into_iter().filter_map(|address| {
                let peer = PeerId::from(address.rsplit_once("/p2p/")?.1);
                let fits = peer != this.config.id && !this.config.blocked.contains(&peer);
                fits.then_some((peer, address))
            });
            let peers: Vec<_> = peers.collect();
            this.dialling.meet(&peers, Instant::now());
            this.members = peers.iter().map(|(peer, _)| peer.clone()).collect();
            this.subscribe_as_needed();
            for (peer, _) in peers.iter().filter(|(peer, _)| this.peers.is_connected(peer)) {
                this.dialling.connected(peer);
            }
        }));
    }

    /// Subscribes to gossip only while this node needs it. The leader then does not have to send gossip to
    /// members that have no use for it.
    ///
    /// A member receives blocks through the Raft log, so it needs gossip only for forwarding to peers outside
    /// the cluster. A witness also needs gossip until it has learned the signer's key.
    fn subscribe_as_needed(&mut self) {
        let is_needed = self.links.members.is_none()
            || self.peers.has_other_than(&self.members)
            || !self.library.knows_signer();
        if is_needed != self.subscribed && self.send_command(Command::Subscribe(is_needed)) {
            self.subscribed = is_needed;
        }
    }

    fn tick(&mut self, ctx: &mut Context<Self>) {
        let now = Instant::now();
        self.subscribe_as_needed();
        self.refresh_members(now, ctx);
        for (peer, addresses) in self.dialling.due(now) {
            if !self.peers.is_banned(&peer, now) {
                self.send_command(Command::Dial { peer, addresses });
            }
        }
        if now.duration_since(self.aged) >= SCORE_DECAY_INTERVAL {
            self.aged = now;
            let mut idlers = self.peers.idlers(IDLE_PEER_TIMEOUT, now);
            idlers.retain(|peer| !self.dialling.knows(peer));
            for peer in idlers {
                debug!(%peer, "peer does not serve this chain");
                self.send_command(Command::Close(peer));
            }
            for peer in self.peers.age(now) {
                if !self.config.blocked.contains(&peer) {
                    self.send_command(Command::Unban(peer));
                }
            }
        }
        let due = self.discovered.is_none_or(|at| now.duration_since(at) >= self.config.discover_every);
        if due && self.peers.len() < self.config.wanted_peers {
            self.discovered = Some(now);
            self.send_command(Command::Discover);
        }
        let within = self.config.judge_within;
        self.judge_early(|early| now.duration_since(early.since) >= within);
        self.expire_requests(now);
        self.drive_fetches();
    }

    fn on_event(&mut self, event: Event, ctx: &mut Context<Self>) {
        match event {
            Event::Listening(address) => {
                info!(%address, "listening for peers");
                self.listening.insert(address);
            }
            Event::NotListening(address) => {
                self.listening.remove(&address);
            }
            Event::Connected { peer, address, outbound } => self.on_connected(peer, address, outbound),
            Event::Disconnected(peer) => self.on_disconnected(peer),
            Event::Identified { peer, agent, addresses, serves } => {
                debug!(%peer, agent, serves, "identified a peer");
                if self.peers.identified(&peer, agent, addresses, serves) {
                    self.peer_changed(peer, true);
                    self.drive_fetches();
                }
            }
            Event::Subscribed { peer, service, on } => self.peers.subscribed(&peer, service, on),
            Event::DialFailed { peer, reason } => {
                if !self.peers.is_connected(&peer)
                    && let Some(pause) = self.dialling.failed(&peer, Instant::now())
                {
                    if self.dialling.is_worth_reporting(&peer, Instant::now()) {
                        warn!(%peer, reason, "peer unreachable for 30 s: retrying")
                    } else {
                        debug!(%peer, reason, pause = pause.as_secs(), "peer unreachable: retrying")
                    }
                }
            }
            Event::Discovered { peer } => self.on_discovered(peer),
            Event::Gossip { token, peer, publisher, service, data } => {
                let from = Sender { forwarder: peer, publisher };
                self.on_gossip(token, from, service, &data, ctx);
            }
            Event::Asked { token, peer, service, request } => {
                self.on_request(token, &peer, service, &request)
            }
            Event::Answered { id, outcome, took } => {
                self.on_reply(id, outcome, took);
                self.drive_fetches();
            }
            Event::SnapshotAsked { token, peer, request } => {
                self.on_snapshot_request(token, peer, request, ctx);
            }
            Event::SnapshotAnswered { id, outcome } => self.on_snapshot_reply(id, outcome),
        }
    }

    fn on_connected(&mut self, peer: PeerId, address: String, outbound: bool) {
        let now = Instant::now();
        if self.config.blocked.contains(&peer) || self.peers.is_banned(&peer, now) {
            self.send_command(Command::Ban(peer));
            return;
        }
        self.dialling.connected(&peer);
        if self.peers.connected(&peer, address.clone(), outbound, now) {
            debug!(%peer, address, outbound, "peer connected");
            self.subscribe_as_needed();
        }
        self.metrics.peers.set(gauge(self.peers.len()));
    }

    fn on_disconnected(&mut self, peer: PeerId) {
        debug!(%peer, "peer disconnected");
        if self.dialling.failed(&peer, Instant::now()).is_some() {
            info!(%peer, "configured peer disconnected: reconnecting");
        }
        self.snapshots.disconnected(&peer);
        if self.peers.disconnected(&peer) {
            self.peer_changed(peer, false);
        }
        self.metrics.peers.set(gauge(self.peers.len()));
    }

    fn on_discovered(&mut self, peer: PeerId) {
        let now = Instant::now();
        let unfit = peer == self.config.id
            || self.peers.is_connected(&peer)
            || self.dialling.knows(&peer)
            || self.config.blocked.contains(&peer)
            || self.peers.is_banned(&peer, now);
        if !unfit && self.peers.len() < self.config.wanted_peers {
            self.send_command(Command::Dial { peer, addresses: vec![] });
        }
    }

    fn peer_changed(&self, peer: PeerId, connected: bool) {
        let serving = self.peers.serving();
        self.metrics.serving.set(gauge(serving));
        for subscriber in &self.links.peers {
            subscriber.do_send(PeerChanged { peer: peer.clone(), connected, serving });
        }
    }

    fn on_gossip(
        &mut self,
        token: Token,
        from: Sender,
        service: Service,
        data: &Bytes,
        ctx: &mut Context<Self>,
    ) {
        let peer = &from.forwarder;
        if !self.peers.may_gossip(peer, Instant::now()) {
            self.metrics.gossiped(service, "flood");
            self.score_peer(peer, PeerBehaviour::TooMuch);
            self.send_command(Command::Judge { token, verdict: Verdict::Ignore });
            return;
        }
        if !self.peers.is_worth_a_look(peer, Instant::now()) {
            self.metrics.gossiped(service, "unseen");
            self.send_command(Command::Judge { token, verdict: Verdict::Ignore });
            return;
        }
        if data.len() + ENVELOPE > MAX_PUBSUB_RPC {
            // The message is too large to forward: an ev-node peer resets the stream when it receives such a
            // message. Do not penalize the sender, because even honest publishers do not check the size.
            debug!(%peer, bytes = data.len(), "dropping a message: too large to forward");
            return self.settle(token, peer, service, Verdict::Ignore);
        }
        let (item, key) = match self.intake.look(service, data, self.world.wall()) {
            Ok(fresh) => fresh,
            Err(stopped) => {
                debug!(%peer, service = metrics::name(service), ?stopped, "not forwarding a message");
                return match stopped {
                    Stopped::Refused(_) => self.settle(token, peer, service, Verdict::Reject),
                    Stopped::Copy | Stopped::Early | Stopped::Forged(_) => {
                        self.settle_blaming_publisher(token, &from, service, stopped.verdict());
                    }
                };
            }
        };
        if let Item::Header(header) = &item {
            self.library.learn(&header.signed);
        }
        match self.links.gossiped.clone() {
            Some(judge) => self.begin_judging(judge, token, from, item, key, ctx),
            None => {
                let since = Instant::now();
                let header_height = (item.service() == Service::Headers).then(|| item.height());
                self.judge(Early { token, from, item, key, since });
                if let Some(height) = header_height {
                    self.judge_early(|early| early.item.height() == height);
                }
            }
        }
    }

    fn begin_judging(
        &mut self,
        judge: Recipient<Gossiped>,
        token: Token,
        from: Sender,
        item: Item,
        key: Key,
        ctx: &mut Context<Self>,
    ) {
        let weight = item.weight();
        if self.judging >= MAX_PENDING_GOSSIP
            || (self.judging > 0 && self.judging_bytes + weight > MAX_JUDGING_BYTES)
        {
            self.intake.settled(key, Verdict::Ignore);
            return self.settle_blaming_publisher(token, &from, key.0, Verdict::Ignore);
        }
        self.judging += 1;
        self.judging_bytes += weight;
        self.metrics.judging.set(gauge(self.judging));
        let Sender { forwarder: peer, publisher } = from.clone();
        let verdict = judge.send(Gossiped { peer, publisher, item }).timeout(self.config.judge_within);
        ctx.spawn(verdict.into_actor(self).map(move |verdict, this, _| {
            this.judging_bytes -= weight;
            this.end_judging(token, &from, key, verdict);
        }));
    }

    fn end_judging(&mut self, token: Token, from: &Sender, key: Key, verdict: Result<Verdict, MailboxError>) {
        self.judging -= 1;
        self.metrics.judging.set(gauge(self.judging));
        let verdict = verdict.unwrap_or_else(|error| {
            debug!(%error, "no verdict on a message in time");
            Verdict::Ignore
        });
        self.intake.settled(key, verdict);
        self.settle_blaming_publisher(token, from, key.0, verdict);
    }

    /// Applies the verdict of a check that ev-node peers skip, such as signature verification.
    ///
    /// An honest ev-node peer may forward a message that fails such a check. A rejection therefore lowers the
    /// score of the message's publisher, not that of the forwarder. That alone is not enough, because an
    /// attacker can create publisher identities for free. So a rejection also counts against a rate limit of
    /// the forwarder.
    fn settle_blaming_publisher(&mut self, token: Token, from: &Sender, service: Service, verdict: Verdict) {
        let mut responsible = &from.forwarder;
        if verdict == Verdict::Reject {
            self.peers.forwarded_forged(&from.forwarder, Instant::now());
            responsible = &from.publisher;
        }
        self.settle(token, responsible, service, verdict);
    }

    fn settle(&mut self, token: Token, peer: &PeerId, service: Service, verdict: Verdict) {
        self.metrics.gossiped(service, metrics::verdict(verdict));
        self.score_peer(peer, PeerBehaviour::Gossiped(verdict));
        self.send_command(Command::Judge { token, verdict });
    }

    /// Validates an item against a member's own store. Data that arrives before its header is held until the
    /// header arrives.
    fn judge(&mut self, early: Early) {
        let verdict = match self.judge.judge(&early.item) {
            Ok(Judgement::Verdict(verdict)) => verdict,
            Ok(Judgement::TooEarly) => {
                let held: usize = self.early.iter().map(|early| early.item.weight()).sum();
                let room =
                    self.early.len() < MAX_PENDING_GOSSIP && held + early.item.weight() <= MAX_EARLY_BYTES;
                if room && early.since.elapsed() < self.config.judge_within {
                    return self.early.push(early);
                }
                Verdict::Ignore
            }
            Ok(Judgement::Fork { height, one, other }) => {
                if self.forks.len() < 1024 && self.forks.insert(height) {
                    self.metrics.forks.inc();
                    let publisher = &early.from.publisher;
                    error!(%height, ours = %one, %other, %publisher, "two headers of one height are \
                        signed with the sequencer's key: find out which other node has this key");
                    if let (Some(tip_verifier), Item::Header(header)) = (&self.links.forks, &early.item) {
                        tip_verifier
                            .do_send(HeaderSeen::new(header.signed.clone(), format!("peer {publisher}")));
                    }
                }
                Verdict::Reject
            }
            Err(error) => {
                warn!(%error, "cannot validate gossip");
                Verdict::Ignore
            }
        };
        self.intake.settled(early.key, verdict);
        self.settle_blaming_publisher(early.token, &early.from, early.key.0, verdict);
    }

    /// Repeats the validation of the held items that `which` selects.
    fn judge_early(&mut self, which: impl Fn(&Early) -> bool) {
        let (again, still) = std::mem::take(&mut self.early).into_iter().partition(which);
        self.early = still;
        for early in again {
            self.judge(early);
        }
    }

    fn on_request(&mut self, token: Token, peer: &PeerId, service: Service, request: &HeaderRequest) {
        let answer = if self.peers.may_ask(peer, Instant::now()) {
            self.library.answer(service, request).unwrap_or_else(|error| {
                warn!(%error, "cannot read stored blocks for a peer");
                None
            })
        } else {
            self.score_peer(peer, PeerBehaviour::TooMuch);
            None
        };
        let of = metrics::ServiceLabel { service: metrics::name(service) };
        match &answer {
            Some(items) => {
                self.metrics.served.get_or_create(&of).inc_by(items.len() as u64);
                self.peers.was_served(peer, items.len(), items.iter().map(|item| item.body.len()).sum());
            }
            None => {
                self.metrics.refused.get_or_create(&of).inc();
            }
        }
        debug!(%peer, ?request, items = answer.as_ref().map(Vec::len), "received a request from a peer");
        self.send_command(Command::Answer { token, answer });
    }

    fn view(&self) -> NetView {
        NetView {
            id: self.config.id.to_string(),
            listen_addresses: self.listening.iter().cloned().collect(),
            peers: self.peers.views(),
            waiting_for: self.dialling.missing(),
        }
    }
}

impl Actor for P2p {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let events = self.events.take().expect("it starts once");
        let events =
            stream::unfold(events, async |mut events| events.recv().await.map(|event| (event, events)));
        ctx.add_stream(events);
        for peer in self.config.blocked.clone() {
            self.send_command(Command::Ban(peer));
        }
        self.tick(ctx);
        ctx.run_interval(TICK, Self::tick);
    }
}

impl StreamHandler<Event> for P2p {
    fn handle(&mut self, event: Event, ctx: &mut Context<Self>) {
        self.on_event(event, ctx);
    }

    /// Keeps the actor running after the adapter ends. The actor continues to reply to requests, but has no
    /// peers.
    fn finished(&mut self, _: &mut Context<Self>) {
        warn!("the network adapter has ended: this node has no peers");
    }
}

fn gauge(value: usize) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Generator of request IDs.
#[derive(Debug, Default)]
struct RequestIds(u64);

impl RequestIds {
    const fn next(&mut self) -> AskId {
        self.0 += 1;
        AskId(self.0)
    }
}
