//! The DA retriever reads the chain from the DA layer, on full and light nodes.
//!
//! It works in rounds, one at a time:
//!
//! - While behind, it reads several DA heights concurrently and sends the headers and data to the syncer in
//!   order (`Offer`).
//! - At the DA head, it waits for the next block announcement. If the DA layer has no announcements, it polls
//!   the head.
//! - If a peer reports the DA height of a block (`DaHint`), it reads that height out of order.
//! - If the DA node has pruned the next height, it tells the syncer (`DaPruned`), and continues at the oldest block.
//! - After a failure, or if the DA head moved backwards, it checks that DA still has the newest header found
//!   so far. If not, DA was reset or rolled back, and the retriever reads the chain again from the start.
//!
//! The retriever persists nothing. The start height comes from the store, and the syncer's reply to an offer
//! can request a re-read.

pub mod decode;

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, MailboxError, Recipient, WrapFuture};
use baton_messages::da::{AwaitDaBlock, Blob, DaError, GetBlobs, GetDaHead, GetDaHeader, Namespace};
use baton_messages::follow::{Candidate, DaHint, DaPruned, DaRead, Offer, Origin, Piece, RetrievalChanged};
use baton_messages::types::{DaHeight, Hash};
use futures::StreamExt;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tracing::{debug, info, warn};

use decode::{Decoder, Found};

use crate::da_reader::DaReader;
use crate::timer::Timer;

/// Settings of the DA retriever.
#[derive(Clone, Debug)]
pub struct Config {
    pub chain_id: String,
    /// The address of the chain's first proposer. The syncer decides which keys count.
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
    /// Timeout of an offer. The syncer may delay its reply until it has room for the blocks.
    pub taken_within: Duration,
}

/// Maximum number of queued DA height hints. Dropping further hints is harmless, because every height is
/// eventually read in order.
const MAX_HINTS: usize = 1024;
/// Hints more than this many DA blocks above the known head are ignored.
const MAX_HINT_AHEAD: u64 = 200;
/// A DA block counts as large if its blobs exceed this many bytes. DA blocks can hold 128 MB (CIP-38), and
/// filling them is cheap.
const LARGE_BLOCK_BYTES: usize = 8 << 20;
/// Initial backoff after a failure.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
/// Number of DA block times without an announcement after which the head is polled.
const ANNOUNCE_TIMEOUT_BLOCKS: u32 = 3;

/// The retriever's outgoing messages.
#[derive(Clone, Debug)]
pub struct Links {
    /// Reads blobs.
    pub get: Recipient<GetBlobs>,
    /// Returns the DA head.
    pub head: Recipient<GetDaHead>,
    /// Waits for the next DA block.
    pub announced: Recipient<AwaitDaBlock>,
    /// Passes the retrieved headers and data to the syncer.
    pub offer: Recipient<Offer>,
    /// Notified when DA becomes unreadable and when it recovers.
    pub state: Recipient<RetrievalChanged>,
}

/// The label of the blob metric.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Kind {
    /// `header`, `data`, or the reason why the blob was ignored.
    pub kind: &'static str,
}

crate::metrics! {
    /// Metrics of the DA retriever.
    pub struct Metrics {
        prefix "da_retriever" {
            pub next: Gauge => "next", "The next DA height to read";
            pub head: Gauge => "head", "The highest known DA height";
            pub heights: Counter => "heights", "DA heights read";
            pub blobs: Family<Kind, Counter> => "blobs", "Blobs read, by kind";
            pub failures: Counter => "failures", "Failed attempts to read";
            /// Reading restarts when the syncer has no room, or when DA has lost blocks.
            pub rereads: Counter => "rereads", "Times that reading restarted from an earlier DA height";
            pub hints: Counter => "hints", "DA heights read out of order, because a peer named them";
        }
    }
}

/// The reason why a round failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no reply from the {callee}: {source}")]
    NoReply { callee: &'static str, source: MailboxError },
    #[error(transparent)]
    Da(#[from] DaError),
}

/// The outcome of a round.
#[derive(Debug)]
enum Round {
    /// The round read DA heights in order. Reading continues at `next`. `reread` is set if the syncer
    /// requested that DA be read again from `next`.
    Read { next: DaHeight, decoder: Decoder, reread: bool, large: bool, held: Option<Held> },
    /// All heights below `next` were read. The DA node does not have height `next` yet, although an earlier
    /// reply reported a head at least that high.
    Short { next: DaHeight, decoder: Decoder, held: Option<Held> },
    /// All heights below `next` were read. Reading `next` failed.
    Broken { next: DaHeight, decoder: Decoder, held: Option<Held>, error: Error },
    /// A hinted height was read.
    Hinted { decoder: Decoder },
    /// The DA layer announced this block.
    Announced(DaHeight),
    /// The DA layer reported this head.
    Head(DaHeight),
    /// The DA layer does not support announcements.
    NoAnnouncements,
    /// Whether DA still has the newest header that the retriever found. `None` if this cannot be checked,
    /// because the DA head is below the DA height at which the header was found.
    Checked(Option<bool>),
}

/// The DA height at which a header was found, and the header's hash.
pub type Held = (DaHeight, Hash);

#[derive(Debug)]
pub struct DaRetriever {
    config: Config,
    links: Links,
    metrics: Metrics,
    decoder: Decoder,
    next: DaHeight,
    /// The highest known DA height. `None` if the head must be requested first.
    head: Option<DaHeight>,
    hints: BTreeSet<DaHeight>,
    /// Whether the last round read a hinted height.
    hinted: bool,
    /// Whether the last read found a large DA block. Heights are then read one at a time, to limit memory and
    /// bandwidth use.
    large: bool,
    failures: u32,
    in_trouble: bool,
    /// Whether a round is in progress.
    busy: bool,
    /// The timer of the next round.
    pause: Option<Timer>,
    /// Whether the retriever polls, because the DA layer does not support announcements.
    polls: bool,
    /// The chain's first DA height.
    first: DaHeight,
    /// The newest header found on DA.
    held: Option<Held>,
    /// `Some` if the retriever must check that DA still has the header in `held`. A failure or a decrease of
    /// the DA head triggers this check. The value counts the checks that did not find the header.
    recheck: Option<u32>,
    skip: Option<Skip>,
}

/// The links for continuing above pruned blocks.
type Skip = (Recipient<GetDaHeader>, Recipient<DaPruned>);

impl DaRetriever {
    /// Creates the actor. It begins to read when it is started.
    #[must_use]
    pub fn new(config: Config, links: Links, metrics: Metrics) -> Self {
        let decoder =
            Decoder::new(config.chain_id.clone(), config.proposer.clone(), config.max_blob).any_key();
        // DA heights start at 1.
        let first = config.from.max(DaHeight(1));
        Self {
            next: first,
            config,
            links,
            metrics,
            decoder,
            head: None,
            hints: BTreeSet::new(),
            hinted: false,
            large: false,
            failures: 0,
            in_trouble: false,
            busy: false,
            pause: None,
            polls: false,
            first,
            held: None,
            recheck: None,
            skip: None,
        }
    }

    /// Sets the chain's first DA height and the newest header that an earlier run found on DA. The retriever
    /// first checks that this header is still there.
    #[must_use]
    pub const fn held(mut self, first: DaHeight, held: Option<Held>) -> Self {
        // Celestia refuses to read height 0.
        self.first = if first.0 == 0 { DaHeight(1) } else { first };
        self.held = held;
        self.recheck = Some(0);
        self
    }

    /// Sets the DA height of the proposer's first signed envelope, if an earlier run found one. Above that DA
    /// height, the retriever ignores headers without an envelope.
    #[must_use]
    pub fn strict_from(mut self, height: Option<DaHeight>) -> Self {
        self.decoder = self.decoder.remember(height);
        self
    }

    /// Continues above the blocks that the DA node has pruned, instead of waiting for them.
    #[doc(hidden)]
    #[must_use]
    pub fn skipping_pruned(self, header: Recipient<GetDaHeader>, pruned: Recipient<DaPruned>) -> Self {
        Self { skip: Some((header, pruned)), ..self }
    }

    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        if self.busy {
            return;
        }
        if let Some(pause) = self.pause.take() {
            pause.cancel(ctx);
        }
        // After a failure, read one height at a time. If the concurrent reads caused the failure, repeating
        // them could fail forever.
        let in_flight = if self.failures > 0 || self.large { 1 } else { self.config.in_flight };
        let reading = Reading {
            config: Config { in_flight, ..self.config.clone() },
            links: self.links.clone(),
            metrics: self.metrics.clone(),
            decoder: self.decoder.clone(),
            held: self.held,
            skip: self.skip.clone(),
        };
        let round: futures::future::LocalBoxFuture<'static, Result<Round, Error>> = match self.head {
            _ if self.recheck.is_some() && self.held.is_some() => Box::pin(reading.check()),
            None => Box::pin(reading.head()),
            Some(head) => match self.hint(head) {
                Some(hint) => Box::pin(reading.hinted(hint)),
                None if self.next <= head => Box::pin(reading.read(self.next, head)),
                None if self.polls => Box::pin(reading.head()),
                None => Box::pin(reading.announced()),
            },
        };
        self.busy = true;
        ctx.spawn(round.into_actor(self).map(|round, this, ctx| this.end_round(round, ctx)));
    }

    /// Returns the next hinted height, skipping those that the in-order read will reach soon.
    ///
    /// Hinted rounds alternate with in-order rounds, so that a flood of hints cannot starve the in-order
    /// read.
    fn hint(&mut self, head: DaHeight) -> Option<DaHeight> {
        if std::mem::take(&mut self.hinted) && self.next <= head {
            return None;
        }
        while let Some(hint) = self.hints.pop_first() {
            let soon = hint.0 < self.next.0.saturating_add(self.config.together);
            if !soon && hint <= head {
                self.hinted = true;
                return Some(hint);
            }
        }
        None
    }

    fn end_round(&mut self, round: Result<Round, Error>, ctx: &mut Context<Self>) {
        self.busy = false;
        match round {
            Ok(Round::Checked(held)) => self.end_check(held, ctx),
            Ok(Round::Read { next, decoder, reread, large, held }) => {
                self.update_decoder(decoder);
                self.held = held;
                self.large = large;
                let waits = reread && next == self.next;
                if waits {
                    debug!(from = next.0, "paused at a DA height: the syncer cannot accept its blocks yet");
                } else if reread {
                    info!(from = next.0, was = self.next.0, "reading DA again from an earlier height");
                }
                self.metrics.rereads.inc_by(u64::from(reread));
                self.next = next;
                self.clear_trouble();
                match (reread, waits) {
                    (false, _) => self.begin_round(ctx),
                    // The syncer requested a re-read. It has no room yet, so pause before offering the blocks
                    // again.
                    (true, false) => self.pause_for(MIN_BACKOFF, ctx),
                    (true, true) => {
                        // DA grows during the pause, so request its head again.
                        self.head = None;
                        self.pause_for(self.config.da_block_time.max(MIN_BACKOFF), ctx);
                    }
                }
            }
            Ok(Round::Short { next, decoder, held }) => {
                self.update_decoder(decoder);
                (self.next, self.held) = (next, held);
                self.head = Some(DaHeight(next.0.saturating_sub(1)));
                self.clear_trouble();
                self.pause_for(self.config.da_block_time, ctx);
            }
            Ok(Round::Hinted { decoder }) => {
                self.update_decoder(decoder);
                self.metrics.hints.inc();
                self.clear_trouble();
                self.begin_round(ctx);
            }
            Ok(Round::Announced(head)) => {
                self.recheck_if_head_dropped(head);
                self.head = Some(self.head.map_or(head, |known| known.max(head)));
                self.clear_trouble_if_caught_up(head);
                self.begin_round(ctx);
            }
            Ok(Round::Head(head)) => {
                self.recheck_if_head_dropped(head);
                let grew = self.head.is_none_or(|known| head > known);
                self.head = Some(self.head.map_or(head, |known| known.max(head)));
                self.clear_trouble_if_caught_up(head);
                match grew {
                    true => self.begin_round(ctx),
                    false => self.pause_for(self.config.da_block_time, ctx),
                }
            }
            Ok(Round::NoAnnouncements) => {
                debug!("the DA layer announces no blocks: polling its head");
                self.polls = true;
                self.pause_for(self.config.da_block_time, ctx);
            }
            Ok(Round::Broken { next, decoder, held, error }) => {
                self.update_decoder(decoder);
                (self.next, self.held) = (next, held);
                self.failures = 0;
                self.end_in_failure(&error, ctx);
            }
            Err(error) => self.end_in_failure(&error, ctx),
        }
        self.update_gauges();
    }

    /// Schedules a check that DA still has the header in `held`, if `head` is below a height that was already
    /// read.
    ///
    /// Such a head has two possible causes, which the check tells apart. The DA layer may have been reset. Or
    /// the DA address may serve several DA nodes, and a lagging node replied.
    fn recheck_if_head_dropped(&mut self, head: DaHeight) {
        if head.0.saturating_add(1) < self.next.0 {
            self.recheck.get_or_insert(0);
        }
    }

    fn end_check(&mut self, held: Option<bool>, ctx: &mut Context<Self>) {
        match (held, self.recheck) {
            (Some(true), _) => {
                self.recheck = None;
                self.clear_trouble();
                self.begin_round(ctx);
            }
            (Some(false), Some(0) | None) => {
                self.recheck = Some(1);
                self.pause_for(self.config.da_block_time, ctx);
            }
            (Some(false), Some(_)) => {
                warn!(
                    was = self.next.0,
                    from = self.first.0,
                    "DA has lost blocks that it had: reading all of DA again"
                );
                self.metrics.rereads.inc();
                (self.next, self.head, self.held, self.recheck) = (self.first, None, None, None);
                self.begin_round(ctx);
            }
            (None, _) => {
                let at = self.held.map_or(0, |(at, _)| at.0);
                let behind = format!("{at}, at which this node has already read a block of the chain");
                self.end_in_failure(&Error::Da(DaError::FromTheFuture(behind)), ctx);
            }
        }
    }

    fn end_in_failure(&mut self, error: &Error, ctx: &mut Context<Self>) {
        self.failures += 1;
        self.recheck.get_or_insert(0);
        self.metrics.failures.inc();
        let pause = MIN_BACKOFF * 2u32.pow(self.failures.min(16) - 1);
        let pause = pause.min(self.config.da_block_time.max(MIN_BACKOFF));
        if let Error::NoReply { callee: SYNCER, .. } = error {
            debug!(
                next = self.next.0,
                "the syncer is busy, for example with a snapshot: sending it these blocks again"
            );
        } else if !std::mem::replace(&mut self.in_trouble, true) {
            warn!(%error, next = self.next.0, "cannot read DA: retrying");
            self.links.state.do_send(RetrievalChanged { trouble: Some(error.to_string()) });
        } else {
            debug!(%error, failures = self.failures, ?pause, "cannot read DA yet: retrying");
        }
        // After the recovery, find out again whether the DA layer supports announcements.
        self.head = None;
        self.polls = false;
        self.pause_for(pause, ctx);
    }

    fn update_decoder(&mut self, decoder: Decoder) {
        if let (Some(from), None) = (decoder.strict_from(), self.decoder.strict_from()) {
            info!(from = from.0, "the proposer signs envelopes: headers without one are ignored from now on");
        }
        self.decoder = decoder;
    }

    fn pause_for(&mut self, pause: Duration, ctx: &mut Context<Self>) {
        let timer = Timer::start(ctx, pause, |this: &mut Self, ctx| {
            this.pause = None;
            this.begin_round(ctx);
        });
        self.pause = Some(timer);
    }

    /// Clears the failure state if nothing is left to read. Otherwise a read must succeed first, because a
    /// successful head request does not prove that blobs are readable.
    fn clear_trouble_if_caught_up(&mut self, head: DaHeight) {
        if self.next > head {
            self.clear_trouble();
        }
    }

    fn clear_trouble(&mut self) {
        self.failures = 0;
        if std::mem::take(&mut self.in_trouble) {
            info!("DA is readable again");
            self.links.state.do_send(RetrievalChanged { trouble: None });
        }
    }

    fn update_gauges(&self) {
        self.metrics.next.set(i64::try_from(self.next.0).unwrap_or(i64::MAX));
        let head = self.head.unwrap_or_default();
        self.metrics.head.set(i64::try_from(head.0).unwrap_or(i64::MAX));
    }
}

impl Actor for DaRetriever {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        info!(from = self.next.0, "reading the chain from DA");
        self.begin_round(ctx);
    }
}

impl Handler<DaHint> for DaRetriever {
    type Result = ();

    /// Queues a hint. A false hint costs at most one request. The hint is dropped if its height is far above
    /// the DA head, or if the queue is full.
    fn handle(&mut self, DaHint(height): DaHint, _: &mut Context<Self>) {
        let Some(head) = self.head else { return };
        if height >= self.next
            && height.0 <= head.0.saturating_add(MAX_HINT_AHEAD)
            && self.hints.len() < MAX_HINTS
        {
            self.hints.insert(height);
        }
    }
}

/// A copy of the state that one round needs, so that the round can run without borrowing the actor.
struct Reading {
    config: Config,
    links: Links,
    metrics: Metrics,
    decoder: Decoder,
    held: Option<Held>,
    skip: Option<Skip>,
}

impl Reading {
    /// Checks whether the newest header is still at its DA height.
    async fn check(mut self) -> Result<Round, Error> {
        let Some((at, hash)) = self.held else { return Ok(Round::Checked(Some(true))) };
        let blobs = match self.da().block(at).await.map_err(Error::Da) {
            Ok(blobs) => blobs,
            Err(Error::Da(DaError::FromTheFuture(_))) => return Ok(Round::Checked(None)),
            // A pruned or unreadable block is no evidence that the header was lost.
            Err(Error::Da(DaError::Pruned(_) | DaError::Other(_))) => return Ok(Round::Checked(Some(true))),
            Err(error) => return Err(error),
        };
        let is_it = |blob: &Blob| match self.decoder.read(at, blob) {
            Found::Piece(Piece::Header(signed)) => signed.header.hash() == hash,
            Found::Piece(_) | Found::Foreign(_) => false,
        };
        Ok(Round::Checked(Some(blobs.iter().any(is_it))))
    }

    async fn head(self) -> Result<Round, Error> {
        let head = self.links.head.send(GetDaHead).timeout(self.config.reply_within).await;
        let head = head.map_err(|source| Error::NoReply { callee: "DA layer", source })??;
        Ok(Round::Head(head.height))
    }

    /// Waits for the DA layer to announce its next block.
    async fn announced(self) -> Result<Round, Error> {
        let within = self.config.da_block_time * ANNOUNCE_TIMEOUT_BLOCKS;
        let wait = AwaitDaBlock { namespace: self.config.header_namespace, within };
        let announced = self.links.announced.send(wait).timeout(within + self.config.reply_within).await;
        match announced.map_err(|source| Error::NoReply { callee: "DA layer", source })? {
            Ok(head) => Ok(Round::Announced(head.height)),
            Err(DaError::Other(_)) => Ok(Round::NoAnnouncements),
            // The subscription may be dead while DA is still running, so poll the head.
            Err(_) => self.head().await,
        }
    }

    async fn hinted(mut self, height: DaHeight) -> Result<Round, Error> {
        let blobs = self.da().block(height).await?;
        let candidates = self.decode(height, blobs);
        self.offer(Offer { candidates, read: None }).await?;
        Ok(Round::Hinted { decoder: self.decoder })
    }

    /// Reads the DA heights from `from` to `head`, and offers their blobs to the syncer in order. Stops after
    /// `config.together` heights.
    async fn read(mut self, from: DaHeight, head: DaHeight) -> Result<Round, Error> {
        let last = head.0.min(from.0.saturating_add(self.config.together - 1));
        let da = self.da();
        let mut all = da.blocks(from.0..=last, self.config.in_flight);
        let (mut next, mut large) = (from, false);
        while let Some((height, blobs)) = all.next().await {
            let blobs = match blobs.map_err(Error::Da) {
                Ok(blobs) => blobs,
                Err(Error::Da(DaError::FromTheFuture(_))) => {
                    return Ok(Round::Short { next, decoder: self.decoder, held: self.held });
                }
                Err(Error::Da(DaError::Pruned(_))) if self.skip.is_some() => {
                    drop(all);
                    let next = self.skip_pruned(next, head).await?;
                    return Ok(Round::Read {
                        next,
                        decoder: self.decoder,
                        reread: false,
                        large,
                        held: self.held,
                    });
                }
                // Occasional failures are expected in a long read, so keep the progress made.
                Err(error) if next > from => {
                    return Ok(Round::Broken { next, decoder: self.decoder, held: self.held, error });
                }
                Err(error) => return Err(error),
            };
            large |= blobs.iter().map(|blob| blob.data.len()).sum::<usize>() > LARGE_BLOCK_BYTES;
            let candidates = self.decode(height, blobs);
            let newest = candidates.iter().rev().find_map(|candidate| match &candidate.piece {
                Piece::Header(signed) => Some((height, signed.header.hash())),
                Piece::Checked(_) | Piece::Data(_) | Piece::Posted { .. } => None,
            });
            self.held = newest.or(self.held);
            next = DaHeight(height.0 + 1);
            self.metrics.heights.inc();
            let read = Some(DaRead { next, head, strict_from: self.decoder.strict_from() });
            if let Some(reread) = self.offer(Offer { candidates, read }).await? {
                let (decoder, held) = (self.decoder, self.held);
                return Ok(Round::Read { next: reread, decoder, reread: true, large, held });
            }
            if large && self.config.in_flight > 1 {
                break;
            }
        }
        Ok(Round::Read { next, decoder: self.decoder, reread: false, large, held: self.held })
    }

    /// Returns the DA node's oldest height, once the syncer knows it.
    async fn skip_pruned(&self, pruned: DaHeight, head: DaHeight) -> Result<DaHeight, Error> {
        let (Some((header, syncer)), within) = (&self.skip, self.config.reply_within) else {
            return Ok(pruned);
        };
        let mut height = self.da().tail(pruned, head).await?;
        let tail = loop {
            let tail = header.send(GetDaHeader(height)).timeout(within).await;
            match tail.map_err(|source| Error::NoReply { callee: "DA layer", source })? {
                // The tail moves during the search.
                Err(DaError::Pruned(_)) if height < head => height.0 += 1,
                tail => break tail?,
            }
        };
        let told = syncer.send(DaPruned(tail)).timeout(self.config.taken_within).await;
        told.map_err(|source| Error::NoReply { callee: SYNCER, source })?;
        Ok(height)
    }

    fn da(&self) -> DaReader<'static> {
        let Config { header_namespace, data_namespace, reply_within, .. } = self.config;
        DaReader::new(&self.links.get, &[header_namespace, data_namespace], reply_within).without_retries()
    }

    fn decode(&mut self, height: DaHeight, blobs: Vec<Blob>) -> Vec<Candidate> {
        let mut candidates = vec![];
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
        candidates
    }

    async fn offer(&self, offer: Offer) -> Result<Option<DaHeight>, Error> {
        let taken = self.links.offer.send(offer).timeout(self.config.taken_within).await;
        Ok(taken.map_err(|source| Error::NoReply { callee: SYNCER, source })?.reread)
    }
}

/// The syncer's name in `Error::NoReply`.
const SYNCER: &str = "syncer";
