//! Transfer of engine state snapshots between peers, in chunks.
//!
//! The protocol is specific to Baton, so ev-node peers do not support it. If a request shows that a peer
//! lacks support, that peer receives no further requests.
//!
//! A serving node limits its concurrent disk reads and the bytes that it sends per second. This leaves disk
//! and network capacity for block production, gossip and block requests. A request above these limits gets
//! the reply `Busy`.

mod history;
mod names;

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::time::Duration;

use actix::{
    ActorFutureExt, Addr, AsyncContext, Context, Handler, MailboxError, Message, MessageResult, Recipient,
    ResponseFuture, WrapFuture,
};
use baton_messages::genesis::Genesis;
use baton_messages::history::{HistoryItem, ReadHistory};
use baton_messages::holds::Receiver;
use baton_messages::p2p::{Offence, PeerId, ReportPeer};
use baton_messages::snapshot::{
    FetchChunk, FindSnapshots, MAX_SNAPSHOT_ANSWER, NoChunk, Offer, SnapshotAnswer, SnapshotRefused,
    SnapshotRequest,
};
use baton_messages::types::{Hash, Height, Timestamp};
pub use baton_ports::p2p::SnapshotLimits as Config;
use baton_storage::{Reader, Snapshots};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, join_all};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::network::{AskFailure, AskId, Command, LONGEST_REPLY, Token};
use super::peers::PeerBehaviour;
use super::{P2p, RequestIds, metrics};
use crate::support::blocking::blocking;
use crate::support::rules;
use crate::support::snapshot_plan::ServedSnapshots;

/// Maximum number of snapshots in one reply.
const MAX_OFFERS: usize = 2;
/// Maximum number of peers queried per search.
const MAX_QUERIED_PEERS: usize = 8;
/// Maximum number of snapshots for which the offering peers are remembered.
const MAX_REMEMBERED: usize = 64;
/// Delay before a retry when all peers are busy.
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Period after startup in which a snapshot search waits for the first configured peer to connect.
///
/// Without this wait, the node would start to execute old blocks before any peer could offer a snapshot.
const FIRST_PEER_WAIT: Duration = Duration::from_secs(10);

/// Token bucket for served bytes. Its balance can become negative, because a reply's size is known only after
/// the disk read.
#[derive(Clone, Copy, Debug)]
struct Budget {
    left: f64,
    at: Instant,
}

impl Budget {
    fn has_some(&mut self, per_second: u32, now: Instant) -> bool {
        let gained = now.duration_since(self.at).as_secs_f64() * f64::from(per_second);
        self.left = (self.left + gained).min(f64::from(per_second));
        self.at = now;
        self.left > 0.0
    }

    fn spend(&mut self, bytes: usize) {
        self.left -= bytes as f64;
    }
}

/// The peers that offered a snapshot.
#[derive(Debug)]
struct Offered {
    height: Height,
    peers: BTreeSet<PeerId>,
}

type Outcome = Result<SnapshotAnswer, AskFailure>;

/// The node's part in the snapshot protocol.
#[derive(Debug, Default)]
pub struct Host {
    /// The snapshots that it serves.
    pub shelf: Option<ServedSnapshots>,
    /// The source of the history that it serves.
    pub history: Option<Recipient<ReadHistory>>,
    /// Whether it is a restored sequencer. That takes offers only from its configured peers, because nothing proves
    /// that the blocks below a snapshot are on DA.
    pub is_restore: bool,
}

/// State of incoming and outgoing snapshot requests.
#[derive(Debug)]
pub(super) struct Exchange {
    config: Config,
    began: Instant,
    reader: Reader,
    shelf: Option<ServedSnapshots>,
    history: Option<Recipient<ReadHistory>>,
    budget: Budget,
    /// Number of running disk reads per peer.
    reading: BTreeMap<PeerId, usize>,
    ids: RequestIds,
    in_flight: BTreeMap<AskId, (PeerId, SnapshotRequest, oneshot::Sender<Outcome>)>,
    /// Connected peers that do not support the protocol.
    unsupported: BTreeSet<PeerId>,
    offered: BTreeMap<Hash, Offered>,
    /// Whether only the configured peers are asked for offers.
    is_restore: bool,
}

impl Exchange {
    pub(super) fn new(config: Config, reader: Reader, host: Host) -> Self {
        let Host { shelf, history, is_restore } = host;
        Self {
            config,
            began: Instant::now(),
            reader,
            shelf,
            history,
            budget: Budget { left: f64::from(config.bytes_per_second), at: Instant::now() },
            reading: BTreeMap::new(),
            ids: RequestIds::default(),
            in_flight: BTreeMap::new(),
            unsupported: BTreeSet::new(),
            offered: BTreeMap::new(),
            is_restore,
        }
    }

    /// Forgets that a disconnected peer lacks support for the protocol. The peer may be upgraded before it
    /// reconnects.
    pub(super) fn disconnected(&mut self, peer: &PeerId) {
        self.unsupported.remove(peer);
    }

    fn has_room(&mut self, peer: &PeerId, now: Instant) -> bool {
        let all: usize = self.reading.values().sum();
        let of_peer = self.reading.get(peer).copied().unwrap_or_default();
        let Config { reads, reads_of_one, bytes_per_second, .. } = self.config;
        all < reads && of_peer < reads_of_one && self.budget.has_some(bytes_per_second, now)
    }

    /// Returns a future that reads the reply to a request.
    fn read(&self, request: SnapshotRequest) -> LocalBoxFuture<'static, SnapshotAnswer> {
        match (request, self.shelf.clone()) {
            (SnapshotRequest::History(wanted), _) => self.read_history(wanted),
            (SnapshotRequest::Rules, _) => Box::pin(ready(SnapshotAnswer::Rules(self.recorded_rules()))),
            (SnapshotRequest::Offers { from }, Some(shelf)) => {
                blocking(shelf.completion, move || read_offers(&shelf.snapshots, from)).boxed_local()
            }
            (SnapshotRequest::Chunk { height, index, hash }, Some(shelf)) => {
                blocking(shelf.completion, move || read_chunk(&shelf.snapshots, height, index, hash))
                    .boxed_local()
            }
            (SnapshotRequest::Offers { .. }, None) => Box::pin(ready(SnapshotAnswer::Offers(vec![]))),
            (SnapshotRequest::Chunk { .. }, None) => Box::pin(ready(SnapshotAnswer::Chunk(None))),
        }
    }

    fn begin_read(&mut self, peer: &PeerId) {
        *self.reading.entry(peer.clone()).or_default() += 1;
    }

    fn end_read(&mut self, peer: &PeerId, bytes: usize) {
        self.budget.spend(bytes);
        if let Some(count) = self.reading.get_mut(peer) {
            *count -= 1;
            if *count == 0 {
                self.reading.remove(peer);
            }
        }
    }

    fn remember(&mut self, id: Hash, height: Height, peer: PeerId) {
        if self.offered.len() >= MAX_REMEMBERED && !self.offered.contains_key(&id) {
            let lowest = self.offered.iter().min_by_key(|(_, offered)| offered.height).map(|(id, _)| *id);
            self.offered.retain(|id, _| Some(*id) != lowest);
        }
        self.offered
            .entry(id)
            .or_insert_with(|| Offered { height, peers: BTreeSet::new() })
            .peers
            .insert(peer);
    }

    /// Orders the peers for a chunk request. Peers that offered the snapshot come first, and their order
    /// rotates with each attempt.
    fn sources(&self, height: Height, attempt: u32, peers: Vec<PeerId>) -> Vec<PeerId> {
        let offered = |peer: &PeerId| {
            self.offered.values().any(|offered| offered.height == height && offered.peers.contains(peer))
        };
        let (mut first, others): (Vec<_>, Vec<_>) = peers.into_iter().partition(offered);
        let turns = usize::try_from(attempt).unwrap_or(0).checked_rem(first.len());
        first.rotate_left(turns.unwrap_or(0));
        first.extend(others);
        first.truncate(MAX_QUERIED_PEERS);
        first
    }
}

/// Returns the size of a reply, as charged to the budget.
fn bytes_of(answer: &SnapshotAnswer) -> usize {
    match answer {
        SnapshotAnswer::Chunk(Some(chunk)) => chunk.len(),
        SnapshotAnswer::Offers(offers) => {
            offers.iter().map(|offer| offer.manifest.chunks.len() * size_of::<Hash>() + 1024).sum()
        }
        SnapshotAnswer::History(items) => items.iter().map(HistoryItem::weight).sum(),
        SnapshotAnswer::Rules(rules) => rules.forks.keys().map(String::len).sum(),
        SnapshotAnswer::Chunk(None) | SnapshotAnswer::Busy => 0,
    }
}

/// Reads the offers for a peer. Unreadable snapshots are reported to the peer as missing.
fn read_offers(snapshots: &Snapshots, from: Height) -> SnapshotAnswer {
    let mut offers = snapshots.serve_offers(from, MAX_OFFERS).unwrap_or_else(|error| {
        warn!(%error, "cannot read this node's snapshots");
        vec![]
    });
    // A damaged file may still decode. The peer would then ban this node, and ignore its other offers.
    for damaged in offers.extract_if(.., |offer| !offer.is_signed()) {
        snapshots.set_aside(damaged.manifest.height, "no signed header commits to it");
    }
    SnapshotAnswer::Offers(offers)
}

/// Reads a chunk. An unreadable chunk is reported to the peer as missing.
fn read_chunk(snapshots: &Snapshots, height: Height, index: u32, hash: Hash) -> SnapshotAnswer {
    SnapshotAnswer::Chunk(snapshots.serve_chunk(Receiver::Peer, height, index, hash).unwrap_or_else(
        |error| {
            warn!(%error, height = height.0, index, "cannot read a chunk of a snapshot");
            None
        },
    ))
}

/// Replaces a reply that exceeds the protocol's size limit.
fn within_limit(request: SnapshotRequest, answer: SnapshotAnswer) -> SnapshotAnswer {
    if bytes_of(&answer) > MAX_SNAPSHOT_ANSWER - 1024 {
        warn!(?request, "cannot send part of a snapshot: it is too large");
        SnapshotAnswer::Chunk(None)
    } else {
        answer
    }
}

/// Checks that a signed header commits to the offered state. The follower decides whether it trusts the key.
fn check(genesis: &Genesis, offer: &Offer) -> Result<(), String> {
    if offer.manifest.genesis != genesis.hash() {
        return Err("a snapshot of another chain".to_owned());
    }
    rules::header_of_any_key(genesis, &offer.next, Timestamp(u64::MAX)).map_err(|wrong| wrong.to_string())?;
    if offer.manifest.precedes(&offer.next.header) {
        Ok(())
    } else {
        Err("a snapshot whose state root differs from its header's".to_owned())
    }
}

/// Sends a request to one peer.
///
/// The tasks `find` and `fetch` cannot borrow the actor's state, so they send this message to the actor.
#[derive(Message)]
#[rtype(result = "Outcome")]
struct AskPeer {
    peer: PeerId,
    request: SnapshotRequest,
}

/// Lists the connected peers that may have snapshots, best first. An internal message, like [`AskPeer`].
#[derive(Message)]
#[rtype(result = "Vec<PeerId>")]
struct ListPeers;

/// Records which peers offered which snapshots.
#[derive(Message)]
#[rtype(result = "()")]
struct RecordOffers(Vec<(PeerId, Hash, Height)>);

impl P2p {
    pub(super) fn on_snapshot_request(
        &mut self,
        token: Token,
        peer: PeerId,
        request: SnapshotRequest,
        ctx: &mut Context<Self>,
    ) {
        let of = metrics::ServiceLabel { service: metrics::SNAPSHOTS };
        let now = Instant::now();
        let may_ask = self.peers.may_ask(&peer, now);
        if !may_ask {
            self.score_peer(&peer, PeerBehaviour::TooMuch);
        }
        if !may_ask || !self.snapshots.has_room(&peer, now) {
            self.metrics.refused.get_or_create(&of).inc();
            self.send_command(Command::AnswerSnapshot { token, answer: SnapshotAnswer::Busy });
            return;
        }
        self.snapshots.begin_read(&peer);
        ctx.spawn(self.snapshots.read(request).into_actor(self).map(move |answer, this, _| {
            let answer = within_limit(request, answer);
            this.snapshots.end_read(&peer, bytes_of(&answer));
            this.metrics.served.get_or_create(&of).inc();
            this.send_command(Command::AnswerSnapshot { token, answer });
        }));
    }

    pub(super) fn on_snapshot_reply(&mut self, id: AskId, outcome: Outcome) {
        let Some((peer, request, reply)) = self.snapshots.in_flight.remove(&id) else { return };
        let name = match &outcome {
            Ok(SnapshotAnswer::History(items)) if items.is_empty() => "nothing",
            Ok(
                SnapshotAnswer::Chunk(Some(_))
                | SnapshotAnswer::Offers(_)
                | SnapshotAnswer::History(_)
                | SnapshotAnswer::Rules(_),
            ) => "items",
            Ok(SnapshotAnswer::Chunk(None)) => "nothing",
            Ok(SnapshotAnswer::Busy) => "refused",
            Err(_) => "failed",
        };
        let question = metrics::Question { service: metrics::SNAPSHOTS, outcome: name };
        self.metrics.asked.get_or_create(&question).inc();
        match &outcome {
            Err(AskFailure::Unsupported) => drop(self.snapshots.unsupported.insert(peer)),
            // A peer whose version lacks this request closes the stream, which is no fault.
            Err(AskFailure::Closed)
                if matches!(request, SnapshotRequest::History(_) | SnapshotRequest::Rules) => {}
            Err(AskFailure::Closed | AskFailure::Timeout) => self.score_peer(&peer, PeerBehaviour::Silent),
            Err(AskFailure::Malformed(reason)) => {
                warn!(%peer, reason, "a peer has not responded to a request for a snapshot");
                self.score_peer(&peer, PeerBehaviour::Lied);
            }
            Ok(_) => {}
        }
        // The task that sent the request may already have ended, so ignore a send error.
        let _ = reply.send(outcome);
    }

    /// Returns the connected peers that may have snapshots, best first.
    fn snapshot_peers(&self) -> Vec<PeerId> {
        let peers = self.peers.to_ask().into_iter().map(|(peer, _)| peer);
        peers.filter(|peer| !self.snapshots.unsupported.contains(peer)).collect()
    }
}

impl Handler<AskPeer> for P2p {
    type Result = ResponseFuture<Outcome>;

    fn handle(&mut self, message: AskPeer, _: &mut Context<Self>) -> Self::Result {
        let AskPeer { peer, request } = message;
        let (reply, answer) = oneshot::channel();
        let id = self.snapshots.ids.next();
        let mut within = self.snapshots.config.answer_within;
        if self.network.detects_stalls() && !matches!(request, SnapshotRequest::Offers { .. }) {
            within = within.max(LONGEST_REPLY);
        }
        self.snapshots.in_flight.retain(|_, (_, _, reply)| !reply.is_closed());
        self.snapshots.in_flight.insert(id, (peer.clone(), request, reply));
        if !self.send_command(Command::AskSnapshot { id, peer, request }) {
            self.snapshots.in_flight.remove(&id);
        }
        Box::pin(async move {
            match tokio::time::timeout(within, answer).await {
                Ok(answer) => answer.unwrap_or(Err(AskFailure::Closed)),
                Err(_) => Err(AskFailure::Timeout),
            }
        })
    }
}

impl Handler<ListPeers> for P2p {
    type Result = MessageResult<ListPeers>;

    fn handle(&mut self, _: ListPeers, _: &mut Context<Self>) -> Self::Result {
        let mut peers = self.snapshot_peers();
        if self.snapshots.is_restore {
            peers.retain(|peer| self.config.seeds.iter().any(|(configured, _)| configured == peer));
        }
        peers.truncate(MAX_QUERIED_PEERS);
        MessageResult(peers)
    }
}

impl Handler<RecordOffers> for P2p {
    type Result = ();

    fn handle(&mut self, RecordOffers(offers): RecordOffers, _: &mut Context<Self>) {
        for (peer, id, height) in offers {
            self.snapshots.remember(id, height, peer);
        }
    }
}

impl Handler<FindSnapshots> for P2p {
    type Result = ResponseFuture<Vec<Offer>>;

    fn handle(&mut self, message: FindSnapshots, ctx: &mut Context<Self>) -> Self::Result {
        let until = self.snapshots.began
            + if self.config.seeds.is_empty() { Duration::ZERO } else { FIRST_PEER_WAIT };
        Box::pin(find(ctx.address(), self.snapshots.reader.clone(), message.from, until))
    }
}

async fn ask(own: &Addr<P2p>, peer: &PeerId, request: SnapshotRequest) -> Result<Outcome, MailboxError> {
    own.send(AskPeer { peer: peer.clone(), request }).await
}

fn report(own: &Addr<P2p>, peer: &PeerId, reason: String) {
    own.do_send(ReportPeer { peer: peer.clone(), offence: Offence::Lie, reason });
}

async fn find(own: Addr<P2p>, reader: Reader, from: Height, until: Instant) -> Vec<Offer> {
    let mut peers = own.send(ListPeers).await.unwrap_or_default();
    while peers.is_empty() && Instant::now() < until {
        tokio::time::sleep(BUSY_PAUSE).await;
        peers = own.send(ListPeers).await.unwrap_or_default();
    }
    let answers = peers.iter().map(|peer| ask(&own, peer, SnapshotRequest::Offers { from }));
    let mut found = vec![];
    let mut notes = vec![];
    for (peer, answer) in peers.iter().zip(join_all(answers).await) {
        let offers = match answer {
            Ok(Ok(SnapshotAnswer::Offers(offers))) => offers,
            other => {
                debug!(%peer, ?other, "a peer offers no snapshots");
                continue;
            }
        };
        for offer in offers.into_iter().take(MAX_OFFERS) {
            match check(reader.genesis(), &offer) {
                Ok(()) => {
                    notes.push((peer.clone(), offer.manifest.id(), offer.manifest.height));
                    found.push(offer);
                }
                Err(reason) => {
                    report(&own, peer, reason);
                    break;
                }
            }
        }
    }
    own.do_send(RecordOffers(notes));
    found
}

impl Handler<FetchChunk> for P2p {
    type Result = ResponseFuture<Result<Bytes, NoChunk>>;

    fn handle(&mut self, message: FetchChunk, ctx: &mut Context<Self>) -> Self::Result {
        // Spread concurrent chunk requests over several peers.
        let turn = message.attempt.wrapping_add(message.index);
        let peers = self.snapshots.sources(message.height, turn, self.snapshot_peers());
        let until = Instant::now() + self.snapshots.config.search_for;
        Box::pin(fetch(ctx.address(), peers, message, until))
    }
}

async fn fetch(
    own: Addr<P2p>,
    mut peers: Vec<PeerId>,
    wanted: FetchChunk,
    until: Instant,
) -> Result<Bytes, NoChunk> {
    let FetchChunk { height, index, hash, .. } = wanted;
    while !peers.is_empty() && Instant::now() < until {
        let mut busy = vec![];
        for peer in peers {
            match ask(&own, &peer, SnapshotRequest::Chunk { height, index, hash }).await {
                Ok(Ok(SnapshotAnswer::Chunk(Some(chunk)))) if Hash::of(&chunk) == hash => return Ok(chunk),
                Ok(Ok(SnapshotAnswer::Chunk(None))) => {
                    debug!(%peer, height = height.0, "a peer does not have this snapshot");
                }
                Ok(Ok(SnapshotAnswer::Busy)) => busy.push(peer),
                Ok(Ok(
                    SnapshotAnswer::Chunk(Some(_))
                    | SnapshotAnswer::Offers(_)
                    | SnapshotAnswer::History(_)
                    | SnapshotAnswer::Rules(_),
                )) => {
                    report(&own, &peer, format!("a wrong chunk {index} of the snapshot at height {height}"));
                }
                Ok(Err(failure)) => debug!(%peer, ?failure, "a peer sent no chunk"),
                Err(_) => return Err(NoChunk { height, index }),
            }
        }
        if !busy.is_empty() {
            tokio::time::sleep(BUSY_PAUSE).await;
        }
        peers = busy;
    }
    Err(NoChunk { height, index })
}

impl Handler<SnapshotRefused> for P2p {
    type Result = ();

    fn handle(&mut self, message: SnapshotRefused, _: &mut Context<Self>) {
        let Some(Offered { height, peers }) = self.snapshots.offered.remove(&message.id) else { return };
        for peer in peers {
            warn!(%peer, height = height.0, reason = message.reason, "a peer offered a wrong snapshot");
            self.score_peer(&peer, PeerBehaviour::Lied);
        }
    }
}

#[cfg(test)]
mod tests {
    use baton_storage::Store;
    use baton_storage::memory::{Disk, options};
    use uuid::Uuid;

    use super::*;

    fn exchange() -> Exchange {
        let store = Store::create_in_memory(&Disk::new(), options("chain"), Uuid::nil()).expect("empty");
        let config = Config { bytes_per_second: 1000, reads: 3, reads_of_one: 2, ..Config::default() };
        Exchange::new(config, store.reader(), Host::default())
    }

    fn peers(names: &[&str]) -> Vec<PeerId> {
        names.iter().map(|name| PeerId::from(*name)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn serving_is_limited_per_peer_in_total_and_by_byte_rate() {
        let mut exchange = exchange();
        let now = Instant::now();
        let [a, b, c] = ["a", "b", "c"].map(PeerId::from);
        for _ in 0..2 {
            assert!(exchange.has_room(&a, now));
            exchange.begin_read(&a);
        }
        assert!(!exchange.has_room(&a, now), "two at a time");
        assert!(exchange.has_room(&b, now));
        exchange.begin_read(&b);
        assert!(!exchange.has_room(&c, now), "three of all");
        exchange.end_read(&a, 3000);
        assert!(!exchange.has_room(&c, now), "the bytes of two seconds are spent ahead");
        assert!(!exchange.has_room(&c, now + Duration::from_secs(1)));
        assert!(exchange.has_room(&c, now + Duration::from_secs(4)));
    }

    #[tokio::test(start_paused = true)]
    async fn chunks_are_requested_from_peers_that_offered_them_first() {
        let mut exchange = exchange();
        for name in ["c", "d"] {
            exchange.remember(Hash([1; 32]), Height(40), PeerId::from(name));
        }
        let all = peers(&["a", "b", "c", "d"]);
        assert_eq!(exchange.sources(Height(40), 0, all.clone()), peers(&["c", "d", "a", "b"]));
        assert_eq!(exchange.sources(Height(40), 1, all.clone()), peers(&["d", "c", "a", "b"]));
        assert_eq!(exchange.sources(Height(80), 3, all.clone()), all, "another snapshot");
        for height in 0..200 {
            exchange.remember(Hash::of(&[height]), Height(100 + u64::from(height)), PeerId::from("a"));
        }
        assert_eq!(exchange.offered.len(), MAX_REMEMBERED);
    }
}
