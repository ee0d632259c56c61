//! Fetches the blocks after the tip from peers, on full and light nodes.
//!
//! Gossip delivers new blocks. This actor fetches the blocks that were produced before the node joined, and
//! those that gossip missed. It works in rounds, and each round requests either the peers' newest headers or
//! one range of blocks.
//!
//! The received pieces (headers and block data) are offered to the follower, which validates and stores them.
//! Peers that sent invalid pieces are reported.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, WrapFuture};
use baton_messages::chain::{P2pData, P2pSignedHeader};
use baton_messages::follow::{Candidate, CheckHeaders, DaHint, Offer, Origin, Piece, PieceStatus};
use baton_messages::p2p::{
    FetchData, FetchError, FetchHead, FetchHeaders, Fetched, FromPeer, Offence, PeerChanged, PeerId,
    ReportPeer,
};
use baton_messages::types::{DaHeight, Height};
use baton_messages::wire::validate::{Invalid, Payload};
use baton_ports::p2p::network::LONGEST_REPLY;
use baton_storage::Reader;
use futures::future::LocalBoxFuture;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tracing::{debug, info, warn};

use crate::support::log_throttle::LogThrottle;
use crate::support::rules::is_empty;
use crate::support::timer::Timer;

/// After a range of at least this many blocks without a transaction, the next range is expected to need no data.
const IDLE_RANGE_BLOCKS: usize = 256;

/// Number of requests without a block, at one tip, after which the operator is warned.
const UNSERVED_BEFORE_WARNING: u64 = 10;

/// Peer sync settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Maximum number of blocks per range request.
    pub count: u64,
    /// Interval at which the peers' newest headers are requested while the tip does not advance.
    pub pause: Duration,
    /// Timeout for requests to peers and to the header verifier.
    pub reply_within: Duration,
    /// Timeout for offering pieces to the follower. The follower delays its reply while its buffer is full.
    pub taken_within: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            count: 512,
            pause: Duration::from_secs(1),
            reply_within: Duration::from_secs(65),
            taken_within: Duration::from_secs(60),
        }
    }
}

/// Recipients of the actor's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Fetches the peers' newest headers.
    pub head: Recipient<FetchHead>,
    /// Fetches a range of headers.
    pub headers: Recipient<FetchHeaders>,
    /// Fetches a range of block data. `None` on a light node.
    pub data: Option<Recipient<FetchData>>,
    /// Verifies header signatures.
    pub check: Recipient<CheckHeaders>,
    /// Passes the received pieces to the follower.
    pub offer: Recipient<Offer>,
    /// Receives reports about peers that sent invalid pieces.
    pub report: Recipient<ReportPeer>,
    /// Receives the DA heights at which blocks were posted, according to peers. `None` if the node does not
    /// read DA.
    pub hint: Option<Recipient<DaHint>>,
}

baton_ports::metrics! {
    /// Peer sync metrics.
    pub struct Metrics {
        prefix "gatherer" {
            pub highest: Gauge => "highest", "Highest header reported by a peer";
            pub headers: Counter => "headers", "Headers received from peers";
            pub data: Counter => "data", "Data received from peers";
            pub failures: Counter => "failures", "Requests that no peer answered";
            pub wrong: Counter => "wrong", "Invalid headers and data received from peers";
        }
    }
}

/// The reason why a round failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply from the {callee}: {source}")]
    NoReply { callee: &'static str, source: MailboxError },
    #[error(transparent)]
    Fetch(#[from] FetchError),
}

/// The action for the next round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// Request a range, given as first height and count.
    Range(Height, u64),
    /// Request the peers' newest headers.
    Head,
    /// Wait, because gossip is delivering blocks or the fetched blocks are still being stored.
    Nothing,
}

/// The state from which the next request is chosen.
#[derive(Clone, Copy, Debug, Default)]
struct Plan {
    /// The highest block height that peers are known to have.
    highest: Height,
    /// The height up to which all blocks have been requested.
    requested: Height,
    /// The tip at the last decision.
    tip: Height,
    /// Whether the last range request returned nothing. If so, the next request is for a single block.
    last_range_empty: bool,
    /// Whether the last range was long, and had no transactions.
    is_idle: bool,
    /// Number of complete blocks in the last range.
    last_whole: u64,
    /// Number of range requests that returned nothing since the tip last grew.
    unserved: u64,
}

impl Plan {
    /// Chooses the next action. `after_pause` is set if the actor has paused since the last decision.
    fn next(&mut self, tip: Height, first: Height, count: u64, after_pause: bool) -> Next {
        let grew = tip > self.tip;
        self.tip = tip;
        if grew {
            self.unserved = 0;
        }
        // The tip has stalled, so request the blocks above it again.
        if after_pause && !grew {
            self.requested = tip;
        }
        self.requested = self.requested.max(tip);
        self.highest = self.highest.max(tip);
        if self.requested < self.highest {
            let from = self.requested.next().max(first);
            let count = if self.last_range_empty { 1 } else { count };
            return Next::Range(
                from,
                count.min(self.highest.0.saturating_add(1).saturating_sub(from.0)).max(1),
            );
        }
        if after_pause && !grew && self.requested <= tip { Next::Head } else { Next::Nothing }
    }

    /// Returns the start of the range after this one, if it exists and ranges of this length arrive complete.
    fn range_after(&self, from: Height, count: u64) -> Option<Height> {
        let next = from.0.checked_add(count)?;
        (self.last_whole >= count && next.checked_add(count)? <= self.highest.0).then_some(Height(next))
    }

    /// Records that the proposer has signed a header at this height, so all blocks up to it exist.
    fn saw(&mut self, height: Height) {
        self.highest = self.highest.max(height);
    }

    /// Records the reply to a range request. `headers` is the number of headers received. `whole` is the
    /// number of complete blocks (header and data) at the start of the range.
    ///
    /// The next range starts at the first incomplete block, because blocks after a gap cannot be stored.
    fn on_range_reply(&mut self, from: Height, headers: u64, whole: u64) {
        let last = Height(from.0.saturating_add(whole)).previous();
        self.requested = self.requested.max(last);
        self.last_whole = whole;
        self.last_range_empty = headers == 0;
        if headers == 0 {
            // No peer has these blocks, so stop assuming that the chain extends beyond the local tip.
            self.highest = self.tip;
            self.unserved += 1;
        }
    }
}

/// The outcome of a round.
#[derive(Debug)]
enum Round {
    /// The peers' newest headers. `seen` is the proposer's highest header. `highest` also counts headers of other
    /// keys, because the chain may have rotated.
    Heads { highest: Height, seen: Height },
    /// The reply to a range request. `headers` is the number of headers received, and `whole` is the number
    /// of complete blocks at the start of the range. `seen` is the height of the highest header that the
    /// follower has received from any source. `is_idle` marks a long range without transactions.
    Received { from: Height, headers: u64, whole: u64, data: u64, wrong: u64, seen: Height, is_idle: bool },
}

/// A request for headers that has been sent.
struct HeaderRequest {
    from: Height,
    count: u64,
    reply: LocalBoxFuture<'static, Result<Fetched<P2pSignedHeader>, Error>>,
}

#[derive(Debug)]
pub struct PeerSync {
    config: Config,
    links: Links,
    metrics: Metrics,
    reader: Reader,
    plan: Plan,
    busy: bool,
    pause: Option<Timer>,
    throttle: LogThrottle,
}

impl PeerSync {
    /// Creates the actor. It sends no requests until it is started.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, reader: Reader) -> Self {
        Self {
            config,
            links,
            metrics,
            reader,
            plan: Plan::default(),
            busy: false,
            pause: None,
            throttle: LogThrottle::default(),
        }
    }

    /// Starts a round. `early` is a request that the previous round has sent for it.
    fn begin_round(&mut self, after_pause: bool, early: Option<HeaderRequest>, ctx: &mut Context<Self>) {
        if self.busy {
            return;
        }
        if let Some(pause) = self.pause.take() {
            pause.cancel(ctx);
        }
        let tip = self.reader.tip().height;
        let first = self.reader.next_height();
        // A snapshot's block needs its data even if it is empty, for the hash of the previous data.
        let expects_empty = self.plan.is_idle && self.reader.expected_base().is_none();
        let task = RoundTask { config: self.config.clone(), links: self.links.clone() };
        let mut ahead = None;
        let round: LocalBoxFuture<'static, Result<Round, Error>> =
            match self.plan.next(tip, first, self.config.count, after_pause) {
                Next::Range(from, count) => {
                    let early = early.filter(|early| early.from == from && early.count == count);
                    let request = early.unwrap_or_else(|| task.request_headers(from, count));
                    // Peers serve the next headers while the signatures of these are verified.
                    ahead = self.plan.range_after(from, count).map(|next| task.request_headers(next, count));
                    Box::pin(task.range(request, expects_empty))
                }
                Next::Head => Box::pin(task.heads()),
                Next::Nothing => return self.start_pause(ctx),
            };
        self.busy = true;
        ctx.spawn(round.into_actor(self).map(move |round, this, ctx| this.end_round(round, ahead, ctx)));
    }

    fn end_round(
        &mut self,
        round: Result<Round, Error>,
        ahead: Option<HeaderRequest>,
        ctx: &mut Context<Self>,
    ) {
        self.busy = false;
        match round {
            Ok(Round::Heads { highest, seen }) => {
                if highest > self.plan.highest {
                    self.log_newer_blocks(highest);
                    self.plan.highest = highest;
                    self.metrics.highest.set(i64::try_from(seen.0).unwrap_or(i64::MAX));
                    return self.begin_round(false, None, ctx);
                }
            }
            Ok(Round::Received { from, headers, whole, data, wrong, seen, is_idle }) => {
                self.plan.is_idle = is_idle;
                self.metrics.headers.inc_by(headers);
                self.metrics.data.inc_by(data);
                self.metrics.wrong.inc_by(wrong);
                self.plan.on_range_reply(from, headers, whole);
                // A light node cannot pass a rotation, so it repeats this request indefinitely.
                self.plan.last_range_empty |= whole == 0 && self.links.data.is_none();
                if headers > 0 {
                    self.plan.saw(seen);
                }
                // Continue immediately only after a fully valid reply. Otherwise retry after a pause.
                if whole > 0 && wrong == 0 {
                    return self.begin_round(false, ahead, ctx);
                }
            }
            Err(error) => {
                self.metrics.failures.inc();
                debug!(%error, "no peer sent any blocks");
            }
        }
        self.start_pause(ctx);
    }

    fn log_newer_blocks(&mut self, highest: Height) {
        let tip = self.plan.tip.0;
        if self.plan.unserved == 0 {
            info!(highest = highest.0, tip, "peers have newer blocks: fetching them");
        } else if self.plan.unserved >= UNSERVED_BEFORE_WARNING && self.throttle.should_log("unserved") {
            warn!(
                highest = highest.0,
                tip,
                "peers have newer blocks, but none serves the next one: if they have pruned it, this node needs a \
                 snapshot (snapshot.join_blocks, and snapshot.trusted_proposer after a key rotation), archive.url, or a \
                 peer with old blocks"
            );
        }
    }

    fn start_pause(&mut self, ctx: &mut Context<Self>) {
        let timer = Timer::start(ctx, self.config.pause, |this: &mut Self, ctx| {
            this.pause = None;
            this.begin_round(true, None, ctx);
        });
        self.pause = Some(timer);
    }
}

impl Actor for PeerSync {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.begin_round(true, None, ctx);
    }
}

impl Handler<PeerChanged> for PeerSync {
    type Result = ();

    fn handle(&mut self, message: PeerChanged, ctx: &mut Context<Self>) {
        if message.connected {
            self.begin_round(true, None, ctx);
        }
    }
}

/// The requests of one round. Owns copies of its inputs so that the future does not borrow the actor.
struct RoundTask {
    config: Config,
    links: Links,
}

impl RoundTask {
    async fn heads(self) -> Result<Round, Error> {
        let heads = self.links.head.send(FetchHead).timeout(self.config.reply_within).await;
        let heads = heads.map_err(|source| Error::NoReply { callee: "peer-to-peer actor", source })??;
        let candidates = heads.iter().map(|fetched| header(&fetched.peer, &fetched.item)).collect();
        let (judged, seen) = self.offer(candidates).await?;
        let good = heads.iter().zip(&judged).filter(|(_, judged)| !is_wrong(judged));
        let highest = good.map(|(fetched, _)| fetched.item.signed.header.height).max();
        // The queried peers may be behind or may report too low a height, so also use the height known from
        // gossip and DA.
        Ok(Round::Heads { highest: highest.unwrap_or_default().max(seen), seen })
    }

    /// Sends the request at once, before its reply is awaited.
    fn request_headers(&self, from: Height, count: u64) -> HeaderRequest {
        let within = self.config.reply_within + LONGEST_REPLY;
        let sent = self.links.headers.send(FetchHeaders { from, count }).timeout(within);
        let reply = async move {
            match sent.await.map_err(|source| Error::NoReply { callee: "peer-to-peer actor", source })? {
                Err(FetchError::NotFound { .. }) => Ok(vec![]),
                headers => headers.map_err(Error::Fetch),
            }
        };
        HeaderRequest { from, count, reply: Box::pin(reply) }
    }

    async fn fetch_data(&self, request: Option<FetchData>) -> Result<Fetched<P2pData>, Error> {
        let (Some(link), Some(request)) = (&self.links.data, request) else { return Ok(vec![]) };
        let data = link.send(request).timeout(self.config.reply_within + LONGEST_REPLY).await;
        // Continue even if the request failed, because empty blocks need only their header.
        Ok(data
            .map_err(|source| Error::NoReply { callee: "peer-to-peer actor", source })?
            .unwrap_or_default())
    }

    /// Fetches a range and offers it. If `expects_empty`, the headers decide which data is requested.
    async fn range(self, request: HeaderRequest, expects_empty: bool) -> Result<Round, Error> {
        let HeaderRequest { from, count, reply } = request;
        let checked = async {
            let headers = reply.await?;
            self.check(&headers).await.map(|checked| (headers, checked))
        };
        let early = self.fetch_data((!expects_empty).then_some(FetchData { from, count }));
        let (checked, early) = futures::future::join(checked, early).await;
        let (headers, (accepted, forged)) = checked?;
        let needed = needed_data(&headers);
        let is_idle = needed.is_none() && headers.len() >= IDLE_RANGE_BLOCKS;
        let data = if expects_empty { self.fetch_data(needed).await? } else { early? };
        let of_headers = headers.len() as u64;
        let of_data = data.len() as u64;
        let whole = if self.links.data.is_some() { count_complete(&headers, &data) } else { of_headers };
        self.hint(&headers, &data);
        let offered = in_order(accepted, &data);
        let heights: Vec<Option<Height>> =
            offered.iter().map(|candidate| height_of(&candidate.piece)).collect();
        let (judged, seen) = self.offer(offered).await?;
        let whole = whole.min(count_accepted(from, &heights, &judged));
        let wrong = judged.iter().filter(|judged| is_wrong(judged)).count() as u64;
        Ok(Round::Received {
            from,
            headers: of_headers,
            whole,
            data: of_data,
            wrong: wrong + forged,
            seen,
            is_idle,
        })
    }

    /// Verifies header signatures and reports the senders of invalid headers. Returns the accepted headers
    /// and the number of invalid ones.
    async fn check(&self, headers: &Fetched<P2pSignedHeader>) -> Result<(Vec<Candidate>, u64), Error> {
        let signed: Vec<_> = headers.iter().map(|fetched| Arc::new(fetched.item.signed.clone())).collect();
        let verdicts = self.links.check.send(CheckHeaders(signed.clone())).timeout(self.config.reply_within);
        let verdicts = verdicts.await.map_err(|source| Error::NoReply { callee: "checker", source })?;
        let mut good = Vec::with_capacity(signed.len());
        let mut forged = 0;
        for ((fetched, signed), verdict) in headers.iter().zip(signed).zip(verdicts) {
            let origin = Origin::Peer(fetched.peer.0.clone());
            match verdict {
                Ok(Payload::Wire | Payload::Custom) => {
                    good.push(Candidate { piece: Piece::Checked(signed), origin });
                }
                // Mark these headers as unchecked, so that the follower checks them itself. In the legacy
                // format, two different encodings of a header may share one valid signature (hazard H21). A
                // header with a future timestamp may become valid later.
                Ok(Payload::Legacy) | Err(Invalid::FromTheFuture { .. }) => {
                    good.push(Candidate { piece: Piece::Header(signed), origin });
                }
                Err(wrong) => {
                    forged += 1;
                    self.report(&fetched.peer, wrong.to_string());
                }
            }
        }
        Ok((good, forged))
    }

    fn report(&self, peer: &PeerId, reason: String) {
        self.links.report.do_send(ReportPeer { peer: peer.clone(), offence: Offence::Lie, reason });
    }

    /// Offers pieces to the follower and reports the senders of invalid ones. Returns the verdicts and the
    /// height of the highest header that the follower has received.
    async fn offer(&self, candidates: Vec<Candidate>) -> Result<(Vec<PieceStatus>, Height), Error> {
        if candidates.is_empty() {
            return Ok((vec![], Height(0)));
        }
        let origins: Vec<Origin> = candidates.iter().map(|candidate| candidate.origin.clone()).collect();
        let offer = Offer { candidates, read: None };
        let taken = self.links.offer.send(offer).timeout(self.config.taken_within).await;
        let taken = taken.map_err(|source| Error::NoReply { callee: "follower", source })?;
        for (origin, judged) in origins.iter().zip(&taken.judged) {
            if let (Origin::Peer(peer), PieceStatus::Invalid(reason)) = (origin, judged) {
                self.report(&PeerId(peer.clone()), reason.clone());
            }
        }
        Ok((taken.judged, taken.highest))
    }

    /// Sends the DA retriever a hint: the highest DA height that the peers reported for these blocks. Lower
    /// DA heights need no hint, because the retriever reads them in order anyway.
    fn hint(&self, headers: &Fetched<P2pSignedHeader>, data: &Fetched<P2pData>) {
        let Some(link) = &self.links.hint else { return };
        let hints = headers.iter().map(|fetched| fetched.item.da_height_hint);
        let hints = hints.chain(data.iter().map(|fetched| fetched.item.da_height_hint));
        if let Some(hint) = hints.filter(|hint| *hint > 0).max() {
            link.do_send(DaHint(DaHeight(hint)));
        }
    }
}

const fn is_wrong(judged: &PieceStatus) -> bool {
    matches!(judged, PieceStatus::Invalid(_))
}

/// Returns the request that covers the blocks with transactions, if there are any.
fn needed_data(headers: &Fetched<P2pSignedHeader>) -> Option<FetchData> {
    let headers = headers.iter().map(|fetched| &fetched.item.signed.header);
    let mut heights = headers.filter(|header| !is_empty(&header.data_hash)).map(|header| header.height);
    let from = heights.next()?;
    let last = heights.next_back().unwrap_or(from);
    Some(FetchData { from, count: last.0.saturating_sub(from.0).saturating_add(1) })
}

/// Counts the complete blocks at the start of `headers`. A block is complete if its data was received or if
/// it is empty.
fn count_complete(headers: &Fetched<P2pSignedHeader>, data: &Fetched<P2pData>) -> u64 {
    let heights = data.iter().filter_map(|fetched| fetched.item.data.metadata.as_ref());
    let heights: BTreeSet<Height> = heights.map(|metadata| metadata.height).collect();
    let has_data = |fetched: &&FromPeer<P2pSignedHeader>| {
        let header = &fetched.item.signed.header;
        is_empty(&header.data_hash) || heights.contains(&header.height)
    };
    headers.iter().take_while(has_data).count() as u64
}

/// Returns the height of a piece. Returns `None` for empty data, which no block needs.
fn height_of(piece: &Piece) -> Option<Height> {
    match piece {
        Piece::Header(signed) | Piece::Checked(signed) => Some(signed.header.height),
        Piece::Data(data) | Piece::Posted { data, .. } => {
            if data.txs.is_empty() {
                return None;
            }
            data.metadata.as_ref().map(|metadata| metadata.height)
        }
    }
}

/// Counts the blocks from height `from` up to the first block for which the follower had no room. Returns
/// `u64::MAX` if the follower had room for all blocks. The next range request starts at the first block that
/// did not fit.
fn count_accepted(from: Height, heights: &[Option<Height>], judged: &[PieceStatus]) -> u64 {
    let ignored = heights.iter().zip(judged).filter(|(_, judged)| **judged == PieceStatus::Ignored);
    let first = ignored.filter_map(|(height, _)| *height).min();
    first.map_or(u64::MAX, |first| first.0.saturating_sub(from.0))
}

fn header(peer: &PeerId, item: &P2pSignedHeader) -> Candidate {
    let piece = Piece::Header(Arc::new(item.signed.clone()));
    Candidate { piece, origin: Origin::Peer(peer.0.clone()) }
}

/// Merges headers and data by height, with each header before its data.
fn in_order(headers: Vec<Candidate>, data: &Fetched<P2pData>) -> Vec<Candidate> {
    let mut data = data.iter().peekable();
    let mut all = Vec::with_capacity(headers.len() + data.len());
    for header in headers {
        let height = match &header.piece {
            Piece::Header(signed) | Piece::Checked(signed) => signed.header.height,
            Piece::Data(_) | Piece::Posted { .. } => continue,
        };
        all.push(header);
        let is_next =
            |item: &P2pData| item.data.metadata.as_ref().is_some_and(|metadata| metadata.height <= height);
        while let Some(fetched) = data.next_if(|fetched| is_next(&fetched.item)) {
            let piece = Piece::Data(Arc::new(fetched.item.data.clone()));
            all.push(Candidate { piece, origin: Origin::Peer(fetched.peer.0.clone()) });
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header, Metadata, SignedHeader};
    use bytes::Bytes;

    use super::*;

    const FIRST: Height = Height(1);

    #[test]
    fn consecutive_ranges_are_requested_up_to_the_peers_height() {
        let mut plan = Plan::default();
        assert_eq!(plan.next(Height(0), FIRST, 10, true), Next::Head);
        plan.highest = Height(25);
        assert_eq!(plan.next(Height(0), FIRST, 10, false), Next::Range(Height(1), 10));
        plan.on_range_reply(Height(1), 10, 10);
        assert_eq!(plan.next(Height(3), FIRST, 10, false), Next::Range(Height(11), 10));
        plan.on_range_reply(Height(11), 4, 4);
        assert_eq!(
            plan.next(Height(3), FIRST, 10, false),
            Next::Range(Height(15), 10),
            "a short answer is continued"
        );
        plan.on_range_reply(Height(15), 10, 10);
        assert_eq!(plan.next(Height(9), FIRST, 10, false), Next::Range(Height(25), 1));
        plan.on_range_reply(Height(25), 1, 1);
        assert_eq!(plan.next(Height(9), FIRST, 10, false), Next::Nothing, "all of it was asked for");
    }

    #[test]
    fn headers_are_requested_ahead_only_after_a_complete_range() {
        let mut plan = Plan { highest: Height(35), ..Plan::default() };
        plan.on_range_reply(Height(1), 10, 10);
        assert_eq!(plan.range_after(Height(11), 10), Some(Height(21)));
        assert_eq!(plan.range_after(Height(21), 10), None, "the chain ends");
        plan.on_range_reply(Height(11), 10, 3);
        assert_eq!(plan.range_after(Height(14), 10), None);
    }

    /// A data reply is limited to 64 MiB, so it may cover only a few large blocks. The header reply for the
    /// same range still covers all 512 blocks.
    #[test]
    fn where_data_end_early_the_next_range_begins() {
        let header = |height: u64, data_hash: &'static [u8]| {
            let header = Header {
                height: Height(height),
                data_hash: Bytes::from_static(data_hash),
                ..Header::default()
            };
            let signed = SignedHeader { header, ..SignedHeader::default() };
            FromPeer { peer: "a".into(), item: Arc::new(P2pSignedHeader { signed, da_height_hint: 0 }) }
        };
        let data = |height: u64| {
            let metadata = Some(Metadata { height: Height(height), ..Metadata::default() });
            let data = Data { metadata, ..Data::default() };
            FromPeer { peer: "a".into(), item: Arc::new(P2pData { data, da_height_hint: 0 }) }
        };
        let headers = vec![header(1, b"x"), header(2, b""), header(3, b"x"), header(4, b"x"), header(5, b"")];
        assert_eq!(count_complete(&headers, &vec![data(1), data(3)]), 3);
        assert_eq!(count_complete(&headers, &vec![data(3)]), 0);
        let needed =
            |first: usize| needed_data(&headers[first..].to_vec()).map(|data| (data.from.0, data.count));
        assert_eq!([0, 1, 3, 4].map(needed), [Some((1, 4)), Some((3, 2)), Some((4, 1)), None]);
        let mut plan = Plan { highest: Height(900), ..Plan::default() };
        assert_eq!(plan.next(Height(0), FIRST, 512, false), Next::Range(Height(1), 512));
        plan.on_range_reply(Height(1), 512, 3);
        assert_eq!(plan.next(Height(0), FIRST, 512, false), Next::Range(Height(4), 512));
    }

    #[test]
    fn blocks_the_follower_had_no_room_for_are_requested_first() {
        let heights = [Some(Height(7)), Some(Height(7)), None, Some(Height(8)), Some(Height(9))];
        let new = PieceStatus::New;
        let ignored = PieceStatus::Ignored;
        let judged =
            |last: [&PieceStatus; 3]| [&[new.clone(), new.clone()][..], &last.map(Clone::clone)].concat();
        assert_eq!(count_accepted(Height(7), &heights, &judged([&ignored, &new, &new])), u64::MAX);
        assert_eq!(count_accepted(Height(7), &heights, &judged([&new, &ignored, &ignored])), 1);
    }

    #[test]
    fn blocks_are_requested_again_when_the_tip_stalls() {
        let mut plan = Plan { highest: Height(20), ..Plan::default() };
        assert_eq!(plan.next(Height(5), FIRST, 100, false), Next::Range(Height(6), 15));
        plan.on_range_reply(Height(6), 15, 15);
        assert_eq!(plan.next(Height(9), FIRST, 100, true), Next::Nothing, "it gets in");
        assert_eq!(plan.next(Height(9), FIRST, 100, true), Next::Range(Height(10), 11));
    }

    #[test]
    fn peers_are_asked_for_their_head_only_when_gossip_stalls() {
        let mut plan = Plan::default();
        assert_eq!(plan.next(Height(5), FIRST, 10, true), Next::Nothing, "gossip brings it");
        assert_eq!(plan.next(Height(6), FIRST, 10, true), Next::Nothing);
        assert_eq!(plan.next(Height(6), FIRST, 10, true), Next::Head);
    }

    #[test]
    fn a_reported_height_is_forgotten_if_no_peer_serves_its_blocks() {
        let mut plan = Plan { highest: Height(1_000_000), ..Plan::default() };
        assert_eq!(plan.next(Height(5), FIRST, 10, false), Next::Range(Height(6), 10));
        plan.on_range_reply(Height(6), 0, 0);
        assert_eq!(plan.next(Height(5), FIRST, 10, true), Next::Head);
        plan.highest = Height(1_000_000);
        assert_eq!(
            plan.next(Height(5), FIRST, 10, false),
            Next::Range(Height(6), 1),
            "it may be said for ever"
        );
        plan.on_range_reply(Height(6), 1, 1);
        assert_eq!(plan.next(Height(5), FIRST, 10, false), Next::Range(Height(7), 10));
    }

    #[test]
    fn heights_known_from_other_sources_are_requested_too() {
        let mut plan = Plan { highest: Height(6), ..Plan::default() };
        assert_eq!(plan.next(Height(5), FIRST, 10, false), Next::Range(Height(6), 1));
        plan.on_range_reply(Height(6), 1, 1);
        plan.saw(Height(30));
        assert_eq!(plan.next(Height(5), FIRST, 10, false), Next::Range(Height(7), 10));
        plan.saw(Height(3));
        assert_eq!(plan.highest, Height(30));
    }

    #[test]
    fn requests_start_at_the_initial_height_of_the_chain() {
        let mut plan = Plan { highest: Height(8), ..Plan::default() };
        assert_eq!(plan.next(Height(0), Height(5), 10, false), Next::Range(Height(5), 4));
    }
}
