//! The DA retriever reads the chain from the DA layer, on full and light nodes.
//!
//! It works in rounds, one at a time:
//!
//! - While behind, it reads several DA heights concurrently and sends the headers and data to the follower in
//!   order (`Offer`).
//! - At the DA head, it waits for the next block announcement. If the DA layer has no announcements, it polls
//!   the head.
//! - If a peer reports the DA height of a block (`DaHint`), it reads that height out of order.
//! - If the DA node has pruned the next height, it sends `DaPruned` to the follower, and continues at the oldest block.
//! - After a failure, or if the DA head moved backwards, it checks that DA still has the newest header found
//!   so far. If not, DA was reset or rolled back, and the retriever reads the chain again from the start.
//!
//! The retriever persists nothing. The start height comes from the store, and the follower's reply to an offer
//! can request a re-read.

pub mod decode;

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{
    Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, WrapFuture,
};
use baton_messages::da::{AwaitDaBlock, Blob, DaError, DaHead, GetBlobs, GetDaHead, GetDaHeader, Namespace};
use baton_messages::da_network::is_far_below;
use baton_messages::follow::{Candidate, DaHint, DaPruned, DaRead, Offer, Origin, Piece, RetrievalChanged};
use baton_messages::supervisor::Shutdown;
use baton_messages::types::{DaHeight, Hash, Timestamp};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tracing::{debug, info, warn};

use self::decode::{Decoder, Found};
use crate::availability::da_reader::{self, DaReader, Gap, Scan};

/// Settings of the DA retriever.
#[derive(Clone, Debug)]
pub struct Config {
    pub chain_id: String,
    /// The address of the chain's first proposer. The follower decides which keys count.
    pub proposer: bytes::Bytes,
    /// The namespace of headers.
    pub header_namespace: Namespace,
    /// The namespace of block data. May equal `header_namespace`.
    pub data_namespace: Namespace,
    /// The first DA height to read.
    pub from: DaHeight,
    /// Maximum blob size, in bytes. Larger blobs are ignored.
    pub max_blob: usize,
    /// Number of DA heights read concurrently while the node is behind.
    pub in_flight: usize,
    /// Maximum number of DA heights read in one round.
    pub together: u64,
    /// The DA layer's block time. Used as the polling interval and as the maximum backoff.
    pub da_block_time: Duration,
    /// Timeout of a request to the DA layer.
    pub reply_within: Duration,
    /// Timeout of an offer. The follower may delay its reply until it has room for the blocks.
    pub taken_within: Duration,
}

/// Maximum number of queued DA height hints. Dropping further hints is harmless, because every height is
/// eventually read in order.
const MAX_HINTS: usize = 1024;
/// Hints more than this many DA blocks above the known head are ignored.
const MAX_HINT_AHEAD: u64 = 200;
/// Pause before blocks are offered again to a follower that had no room.
const REREAD_PAUSE: Duration = Duration::from_millis(100);
/// Number of DA block times without an announcement after which the head is polled.
const ANNOUNCE_TIMEOUT_BLOCKS: u32 = 3;

/// The retriever's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reads blobs.
    pub get: Recipient<GetBlobs>,
    /// Returns the DA head.
    pub head: Recipient<GetDaHead>,
    /// Returns the time of a DA block.
    pub header: Recipient<GetDaHeader>,
    /// Waits for the next DA block.
    pub announced: Recipient<AwaitDaBlock>,
    /// Passes the retrieved headers and data to the follower.
    pub offer: Recipient<Offer>,
    /// Notifies the follower of blocks that the DA node has pruned, before reading continues above them.
    pub pruned: Recipient<DaPruned>,
    /// Notified when DA becomes unreadable and when it recovers.
    pub state: Recipient<RetrievalChanged>,
}

/// The label of the blob metric.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Kind {
    /// `header`, `data`, or the reason why the blob was ignored.
    pub kind: &'static str,
}

baton_ports::metrics! {
    /// Metrics of the DA retriever.
    pub struct Metrics {
        prefix "da_retriever" {
            pub next: Gauge => "next", "The next DA height to read";
            pub head: Gauge => "head", "The highest known DA height";
            pub heights: Counter => "heights", "DA heights read";
            pub blobs: Family<Kind, Counter> => "blobs", "Blobs read, by kind";
            pub failures: Counter => "failures", "Failed attempts to read";
            /// Reading restarts when the follower has no room or misses a blob, or when DA has lost blocks.
            pub rereads: Counter => "rereads", "Times that reading restarted from an earlier DA height";
            pub hints: Counter => "hints", "DA heights read out of order, because a peer named them";
        }
    }
}

/// The reason why a round failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply from the follower: {0}")]
    Follower(#[from] MailboxError),
    #[error(transparent)]
    Da(#[from] DaError),
}

/// The DA height at which a header was found, and the header's hash.
pub type Held = (DaHeight, Hash);

#[derive(Debug)]
pub struct DaRetriever {
    /// The state after the last round.
    reading: Reading,
    hints: BTreeSet<DaHeight>,
    /// Whether the last round read a hinted height.
    hinted: bool,
}

/// The results of earlier runs, which the store has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Start {
    /// The chain's first DA height.
    pub first: DaHeight,
    /// The newest header found on DA. The retriever first checks that it is still there.
    pub held: Option<Held>,
    /// The DA height of the proposer's first signed envelope. Above it, headers without an envelope are ignored.
    pub strict_from: Option<DaHeight>,
    pub restart: Restart,
    /// Whether the chain left a DA network before this node was created. That network counts as pruned blocks.
    pub has_former_network: bool,
}

/// The means to recognise a network that has replaced the one of the genesis: its head is newer than the genesis, but
/// far below the genesis' DA height.
#[derive(Clone, Copy, Debug, Default)]
pub struct Restart {
    pub genesis_height: DaHeight,
    pub genesis_time: Timestamp,
    /// The first DA height to read on such a network.
    pub from: DaHeight,
}

impl DaRetriever {
    /// Creates the actor. It begins to read when it is started.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics, start: Start) -> Self {
        let decoder = Decoder::new(config.chain_id.clone(), config.proposer.clone(), config.max_blob)
            .any_key()
            .remember(start.strict_from);
        let reading = Reading {
            config,
            links,
            metrics,
            decoder,
            // DA heights start at 1. Celestia refuses to read height 0.
            first: start.first.max(DaHeight(1)),
            restart: Restart { from: start.restart.from.max(DaHeight(1)), ..start.restart },
            has_unreported_move: start.has_former_network,
            held: start.held,
            checked: false,
            head: None,
            polls: false,
            failing: false,
        };
        Self { reading, hints: BTreeSet::new(), hinted: false }
    }

    fn begin_round(&mut self, mut scan: Scan, ctx: &mut Context<Self>) {
        let hint = self.hint(scan.position());
        let mut reading = self.reading.clone();
        let round = async move { (reading.round(&mut scan, hint).await, reading, scan) };
        ctx.spawn(round.into_actor(self).map(|(pause, reading, scan), this, ctx| {
            this.reading = reading;
            this.end_round(pause, scan, ctx);
        }));
    }

    fn end_round(&mut self, pause: Result<Duration, Error>, mut scan: Scan, ctx: &mut Context<Self>) {
        let pause = pause.unwrap_or_else(|error| self.reading.fail(&mut scan, &error));
        let Reading { metrics, head, .. } = &self.reading;
        metrics.next.set(i64::try_from(scan.position().0).unwrap_or(i64::MAX));
        metrics.head.set(i64::try_from(head.unwrap_or_default().0).unwrap_or(i64::MAX));
        if pause.is_zero() {
            return self.begin_round(scan, ctx);
        }
        ctx.run_later(pause, |this, ctx| this.begin_round(scan, ctx));
    }

    /// Returns the next hinted height, skipping those that the in-order read will reach soon.
    ///
    /// Hinted rounds alternate with in-order rounds, so that a flood of hints cannot starve the in-order
    /// read.
    fn hint(&mut self, next: DaHeight) -> Option<DaHeight> {
        let head = self.reading.head?;
        if std::mem::take(&mut self.hinted) && next <= head {
            return None;
        }
        let useful = next.0.saturating_add(self.reading.config.together)..=head.0;
        let hint = std::iter::from_fn(|| self.hints.pop_first()).find(|hint| useful.contains(&hint.0));
        self.hinted = hint.is_some();
        hint
    }
}

impl Actor for DaRetriever {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        let config = &self.reading.config;
        let from = self.reading.config.from.max(DaHeight(1));
        info!(from = from.0, "reading the chain from DA");
        let namespaces = [config.header_namespace, config.data_namespace];
        let da = DaReader::new(&self.reading.links.get, &namespaces, config.reply_within).without_retries();
        self.begin_round(Scan::new(da, from, config.in_flight), ctx);
    }
}

impl Handler<Shutdown> for DaRetriever {
    type Result = ();

    /// Stops reading. Each read checks the network against the store, so a closed store would look like a DA failure.
    fn handle(&mut self, _: Shutdown, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}

impl Handler<DaHint> for DaRetriever {
    type Result = ();

    /// Queues a hint. A false hint costs at most one request. The hint is dropped if its height is far above
    /// the DA head, or if the queue is full.
    fn handle(&mut self, DaHint(height): DaHint, _: &mut Context<Self>) {
        let Some(head) = self.reading.head else { return };
        if height.0 <= head.0.saturating_add(MAX_HINT_AHEAD) && self.hints.len() < MAX_HINTS {
            self.hints.insert(height);
        }
    }
}

/// The state that each round passes to the next.
#[derive(Clone, Debug)]
struct Reading {
    config: Config,
    links: Links,
    metrics: Metrics,
    decoder: Decoder,
    restart: Restart,
    /// Whether the follower has yet to learn that old blocks may be only on a former network.
    has_unreported_move: bool,
    /// The chain's first DA height.
    first: DaHeight,
    /// The newest header found on DA, and whether DA is known to have it still.
    held: Option<Held>,
    checked: bool,
    /// The highest known DA height. `None` if the head must be requested first.
    head: Option<DaHeight>,
    /// Whether the retriever polls, because the DA layer does not support announcements.
    polls: bool,
    failing: bool,
}

impl Reading {
    /// Returns the pause before the next round.
    async fn round(&mut self, scan: &mut Scan, hint: Option<DaHeight>) -> Result<Duration, Error> {
        let pause = match (self.held, hint, self.head) {
            (Some(held), ..) if !self.checked => self.check(scan, held).await?,
            (_, Some(hint), _) => self.read_hinted(scan, hint).await?,
            (.., Some(head)) if scan.position() <= head => self.read(scan, head).await?,
            _ => match self.await_head(scan).await? {
                // A head does not prove that blobs are readable.
                pause if Some(scan.position()) <= self.head => return Ok(pause),
                pause => pause,
            },
        };
        if std::mem::take(&mut self.failing) {
            info!("DA is readable again");
            self.links.state.do_send(RetrievalChanged { trouble: None });
        }
        Ok(pause)
    }

    /// Reports a failed round, and returns the pause before the next one.
    fn fail(&mut self, scan: &mut Scan, error: &Error) -> Duration {
        self.metrics.failures.inc();
        let next = scan.position().0;
        // The follower may just be busy, for example with a snapshot.
        if matches!(error, Error::Follower(_)) || std::mem::replace(&mut self.failing, true) {
            debug!(%error, next, "cannot continue to read DA yet: retrying");
        } else {
            warn!(%error, next, "cannot read DA: retrying");
        }
        // The cause can change: a DA node that was away may return on another network.
        if let Error::Da(error) = error {
            self.links.state.do_send(RetrievalChanged { trouble: Some(error.to_string()) });
        }
        self.checked = false;
        self.head = None;
        self.polls = false;
        scan.back_off(self.config.da_block_time)
    }

    /// Starts over if two reads in a row lack the newest header.
    async fn check(&mut self, scan: &mut Scan, held: Held) -> Result<Duration, Error> {
        if self.is_lost(scan, held).await? {
            tokio::time::sleep(self.config.da_block_time).await;
            if self.is_lost(scan, held).await? {
                let was = scan.position().0;
                let from = self.first.0;
                warn!(was, from, "DA has lost blocks that it had: reading all of DA again");
                self.metrics.rereads.inc();
                scan.seek(self.first);
                self.head = None;
                self.held = None;
            }
        }
        self.checked = true;
        Ok(Duration::ZERO)
    }

    async fn is_lost(&mut self, scan: &Scan, (at, hash): Held) -> Result<bool, DaError> {
        let is_it = |blob: &Blob| match self.decoder.read(at, blob) {
            Found::Piece(Piece::Header(signed)) => signed.header.hash() == hash,
            Found::Piece(_) | Found::Foreign(_) => false,
        };
        match scan.da.block(at).await {
            Err(DaError::FromTheFuture(_)) => Err(DaError::FromTheFuture(format!(
                "{at}, at which this node has already read a block of the chain"
            ))),
            // A pruned or unreadable block is no evidence that the header was lost.
            Err(DaError::Pruned(_) | DaError::NotCalled { .. } | DaError::Other(_)) => Ok(false),
            blobs => Ok(!blobs?.iter().any(is_it)),
        }
    }

    /// Waits for the next announcement, or polls the head.
    async fn await_head(&mut self, scan: &mut Scan) -> Result<Duration, Error> {
        let Config { header_namespace: namespace, da_block_time, reply_within, .. } = self.config;
        let mut announced = None;
        if self.head.is_some() && !self.polls {
            let wait = AwaitDaBlock { namespace, within: da_block_time * ANNOUNCE_TIMEOUT_BLOCKS };
            announced = self.links.announced.send(wait).timeout(wait.within + reply_within).await.ok();
        }
        let (head, idle) = match announced {
            Some(Ok(head)) => (head, Duration::ZERO),
            Some(Err(DaError::NotCalled { .. } | DaError::Other(_))) => {
                debug!("the DA layer announces no blocks: polling its head");
                self.polls = true;
                return Ok(da_block_time);
            }
            // The subscription may be dead while DA is still running.
            _ => (da_reader::head(&self.links.head, reply_within).await?, da_block_time),
        };
        self.follow_restart(scan, head);
        self.report_move(head).await?;
        let head = head.height;
        // Either DA was reset, or a lagging node behind the same address has replied.
        self.checked &= head.0.saturating_add(1) >= scan.position().0;
        let pause = if Some(head) > self.head { Duration::ZERO } else { idle };
        self.head = self.head.max(Some(head));
        Ok(pause)
    }

    /// Gives up the genesis' DA height if it is another network's. A DA node that only lags has an older head.
    fn follow_restart(&mut self, scan: &mut Scan, head: DaHead) {
        let Restart { genesis_height, genesis_time, from } = self.restart;
        let awaits_genesis =
            self.held.is_none() && scan.position() == genesis_height && from < genesis_height;
        if awaits_genesis && head.time > genesis_time && is_far_below(head.height, genesis_height) {
            info!(
                from = from.0,
                "the genesis has the height of another DA network: reading this one from its start"
            );
            self.first = from;
            self.has_unreported_move = true;
            scan.seek(from);
        }
    }

    async fn read_hinted(&mut self, scan: &Scan, height: DaHeight) -> Result<Duration, Error> {
        let blobs = scan.da.block(height).await?;
        let candidates = self.decode(height, blobs);
        self.offer(Offer { candidates, read: None }).await?;
        self.metrics.hints.inc();
        Ok(Duration::ZERO)
    }

    /// Offers the next `config.together` DA heights to the follower, in order.
    async fn read(&mut self, scan: &mut Scan, head: DaHeight) -> Result<Duration, Error> {
        let from = scan.position();
        while let Some(block) = scan.read(from.0.saturating_add(self.config.together), head).await {
            let (height, blobs) = match block {
                Ok(block) => block,
                Err(Gap::Lagging) => {
                    self.head = Some(DaHeight(scan.position().0.saturating_sub(1)));
                    return Ok(self.config.da_block_time);
                }
                Err(Gap::Pruned(tail)) => {
                    return self.skip_pruned(scan, tail, head).await.map(|()| Duration::ZERO);
                }
                Err(Gap::Unreadable(error)) => return Err(error.into()),
            };
            let candidates = self.decode(height, blobs);
            let newest = candidates.iter().rev().find_map(|candidate| match &candidate.piece {
                Piece::Header(signed) => Some((height, signed.header.hash())),
                Piece::Checked(_) | Piece::Data(_) | Piece::Posted { .. } => None,
            });
            self.held = newest.or(self.held);
            self.metrics.heights.inc();
            let read = DaRead { next: scan.position(), head, strict_from: self.decoder.strict_from() };
            let offered = self.offer(Offer { candidates, read: Some(read) }).await;
            let Some(reread) = offered.inspect_err(|_| scan.seek(from))? else { continue };
            self.metrics.rereads.inc();
            let lowest = self.first.min(from);
            if reread < lowest {
                // The DA node may not serve heights below the configured start. The follower repeats its request
                // until the read has been at that height, so report them as empty.
                scan.seek(lowest);
                let read = Some(DaRead { next: reread, ..read });
                self.offer(Offer { candidates: vec![], read }).await?;
            }
            let reread = reread.max(lowest);
            scan.seek(reread);
            if reread != from {
                info!(from = reread.0, was = from.0, "reading DA again from an earlier height");
                return Ok(REREAD_PAUSE);
            }
            debug!(from = from.0, "paused at a DA height: the follower cannot accept its blocks yet");
            // DA grows during the pause, so request its head again.
            self.head = None;
            return Ok(self.config.da_block_time.max(REREAD_PAUSE));
        }
        Ok(Duration::ZERO)
    }

    /// Reports that blocks from before this head may be missing, because a move does not post pruned blocks again.
    ///
    /// The first header on this network cannot date the move: anyone can post one earlier, even a genuine one.
    async fn report_move(&mut self, head: DaHead) -> Result<(), MailboxError> {
        if self.has_unreported_move {
            self.links
                .pruned
                .send(DaPruned(DaHead { height: DaHeight(1), ..head }))
                .timeout(self.config.taken_within)
                .await?;
            self.has_unreported_move = false;
        }
        Ok(())
    }

    /// Continues at the DA node's oldest height, once the follower knows it.
    async fn skip_pruned(&self, scan: &mut Scan, mut height: DaHeight, head: DaHeight) -> Result<(), Error> {
        let tail = loop {
            let tail = self.links.header.send(GetDaHeader(height)).timeout(self.config.reply_within).await;
            match tail.map_err(|_| da_reader::silent())? {
                // The tail moves during the search.
                Err(DaError::Pruned(_)) if height < head => height.0 += 1,
                tail => break tail?,
            }
        };
        self.links.pruned.send(DaPruned(tail)).timeout(self.config.taken_within).await?;
        scan.seek(height);
        Ok(())
    }

    fn decode(&mut self, height: DaHeight, blobs: Vec<Blob>) -> Vec<Candidate> {
        let mut candidates = vec![];
        let before = self.decoder.strict_from();
        for blob in blobs {
            let kind = match self.decoder.read(height, &blob) {
                Found::Piece(piece) => {
                    let kind = match &piece {
                        Piece::Header(_) | Piece::Checked(_) => "header",
                        Piece::Data(_) | Piece::Posted { .. } => "data",
                    };
                    candidates.push(Candidate { piece, origin: Origin::Da(height) });
                    kind
                }
                Found::Foreign(why) => {
                    debug!(da_height = height.0, bytes = blob.data.len(), why, "ignoring a foreign blob");
                    why
                }
            };
            self.metrics.blobs.get_or_create(&Kind { kind }).inc();
        }
        if let (None, Some(from)) = (before, self.decoder.strict_from()) {
            info!(from = from.0, "the proposer signs envelopes: headers without one are ignored from now on");
        }
        candidates
    }

    async fn offer(&self, offer: Offer) -> Result<Option<DaHeight>, Error> {
        Ok(self.links.offer.send(offer).timeout(self.config.taken_within).await?.reread)
    }
}
