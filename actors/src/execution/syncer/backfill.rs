//! Backfill of the block bodies that are missing after a snapshot.
//!
//! Bodies are fetched from other members, or else from the archive, or else from peers, newest first. Each block is
//! verified against the parent hash in the block above it. A block that fails this check is discarded and requested
//! from another source. The gaps are recorded on disk, so the backfill resumes after a restart.

use std::sync::Arc;
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, MailboxError, Recipient, WrapFuture};
use baton_messages::chain::{Block, Signer};
use baton_messages::cluster::{FetchBlocks, FetchError, FetchedBlock};
use baton_messages::signer::SignAgain;
use baton_messages::types::{Hash, Height};
use baton_ports::transport::progress::LONGEST_TRANSFER;
use baton_storage::{Backfill, BackfillError, Filler, Reader, StoreError, verdict};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::Syncer;
use super::follow::Proofs;
use super::signatures;
use crate::support::blocking::blocking;
use crate::support::log_throttle::LogThrottle;
use crate::support::planner;

/// Backfill settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// Maximum size of the blocks in one reply, in bytes.
    pub max_bytes: usize,
    /// Timeout for each request, without the time of a slow transfer.
    pub reply_within: Duration,
    /// Initial backoff after a failure. It doubles with each consecutive failure, up to `longest_pause`.
    pub first_pause: Duration,
    pub longest_pause: Duration,
    /// Interval between progress logs.
    pub log_every: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_bytes: 1 << 20,
            // Long enough to time out on one or two unresponsive members.
            reply_within: Duration::from_secs(60),
            first_pause: Duration::from_millis(100),
            longest_pause: Duration::from_secs(5),
            log_every: Duration::from_secs(5),
        }
    }
}

/// Dependencies of the backfill.
#[derive(Clone, Debug)]
pub struct Source {
    /// Fetches blocks from other members through the Raft actor.
    pub fetch: Recipient<FetchBlocks>,
    /// Stores the fetched blocks.
    pub filler: Filler,
    /// The signer of the chain's headers.
    pub signer: Signer,
    /// Signs a header again if no member has its signature.
    pub sign_again: Recipient<SignAgain>,
}

/// Label for the cause of a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Cause {
    /// `no_reply`, `nobody_has_it`, `other_block` or `store`.
    pub cause: &'static str,
}

crate::metrics! {
    /// Backfill metrics.
    pub struct Metrics {
        prefix "backfill" {
            pub left: Gauge => "left", "Missing block bodies";
            pub blocks: Counter => "blocks", "Fetched block bodies";
            pub failures: Family<Cause, Counter>
                => "failures", "Failed attempts to fetch block bodies, by cause";
        }
    }
}

/// The reason why a backfill attempt failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("no reply from raft: {0}")]
    NoReply(#[from] MailboxError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("no member serves block {0}, and the archive cannot be read")]
    ArchiveAway(Height),
    #[error("a member sent another block in place of block {0}: discarded it")]
    Other(Height),
    #[error(transparent)]
    Backfill(#[from] BackfillError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Error {
    const fn cause(&self) -> &'static str {
        match self {
            Self::NoReply(_) | Self::ArchiveAway(_) => "no_reply",
            Self::Fetch(_) => "nobody_has_it",
            Self::Other(_)
            | Self::Backfill(
                BackfillError::NotLinked { .. } | BackfillError::Contradiction(_) | BackfillError::Complete,
            ) => "other_block",
            Self::Backfill(BackfillError::Store(_)) | Self::Store(_) => "store",
        }
    }

    /// Returns whether the store contradicts the committed chain, which requires manual intervention.
    pub(super) const fn is_integrity(&self) -> bool {
        matches!(
            self,
            Self::Backfill(BackfillError::Store(StoreError::Corrupt(_)))
                | Self::Store(StoreError::Corrupt(_))
        )
    }
}

/// A source of old blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    Members,
    Archive,
    Peers,
}

/// Maximum number of blocks in one request to peers.
const PEER_BATCH_BLOCKS: u64 = 32;

/// The syncer's backfill state.
#[derive(Debug, Default)]
pub(super) struct State {
    busy: bool,
    failures: u32,
    /// The source of the last batch.
    origin: Origin,
    /// The peers of a member. `None` without a network.
    peers: Option<Proofs>,
    /// Whether the last attempt got no answer from the archive, which may still have the block.
    awaits_archive: bool,
    progress: Option<Progress>,
    /// Suppresses repeated log lines for the same error.
    throttle: LogThrottle,
}

/// Number of consecutive failures after which the missing blocks are assumed to be pruned on all members.
const FAILURES_UNTIL_PRUNED: u32 = 5;

impl State {
    pub(super) fn new(peers: Option<Proofs>) -> Self {
        Self { peers, ..Self::default() }
    }

    /// Returns whether the last attempt has failed, and the archive is not expected to supply the block.
    pub(super) const fn has_failed(&self) -> bool {
        self.failures > 0 && !self.awaits_archive
    }

    /// Returns whether no member has served the last request.
    pub(super) const fn members_have_failed(&self) -> bool {
        self.failures > 0 || !matches!(self.origin, Origin::Members)
    }

    /// Returns whether the next missing block has repeatedly been unavailable.
    pub(super) const fn lacks_source(&self) -> bool {
        self.failures >= FAILURES_UNTIL_PRUNED
    }
}

/// Start time and initial size of a backfill, and the time of its last progress log.
#[derive(Clone, Copy, Debug)]
struct Progress {
    since: Instant,
    left: u64,
    logged: Instant,
}

impl Progress {
    /// Returns the average rate in blocks per second, and the estimated remaining time.
    fn rate(&self, left: u64, now: Instant) -> (f64, Option<Duration>) {
        let spent = now.duration_since(self.since).as_secs_f64();
        let done = u32::try_from(self.left.saturating_sub(left)).unwrap_or(u32::MAX);
        if done == 0 || spent <= 0.0 {
            return (0.0, None);
        }
        let rate = f64::from(done) / spent;
        let rest = u32::try_from(left).map_or(f64::MAX, f64::from) / rate;
        (rate, Duration::try_from_secs_f64(rest).ok())
    }
}

/// Returns the length of the valid prefix of `blocks`.
///
/// The prefix starts with the `wanted` block and continues through its ancestors, down to height `down_to` at
/// most. Each block's data must match that block's header. The data must also match the data hash recorded in
/// the next higher block.
fn linked(
    blocks: &[FetchedBlock],
    wanted: (Height, Hash),
    down_to: Height,
    mut above: Option<Arc<Block>>,
) -> usize {
    let mut wanted = Some(wanted);
    let fits = |fetched: &&FetchedBlock| {
        let block = &fetched.block;
        let Some((height, hash)) = wanted else { return false };
        let fits = block.height() == height && block.hash() == hash && height >= down_to;
        let parent = <[u8; 32]>::try_from(&block.header().last_header_hash[..]).ok();
        wanted = if height > down_to { parent.map(|parent| (height.previous(), Hash(parent))) } else { None };
        let agrees = above.as_ref().is_none_or(|above| verdict::agrees_with_above(block, above));
        above = Some(block.clone());
        fits && agrees && verdict::agrees_with_itself(block)
    };
    blocks.iter().take_while(fits).count()
}

/// Number of consecutive failures after which a warning is logged.
const FAILURES_UNTIL_WARNING: u32 = 5;

impl Syncer {
    /// Fetches the next missing bodies, unless a request is already in flight.
    pub(super) fn begin_backfill(&mut self, ctx: &mut Context<Self>) {
        let Some(source) = self.links.source.clone() else { return };
        if self.backfill.busy {
            return;
        }
        let gaps = self.reader.gaps();
        let Some((down_to, _)) = gaps.last().copied() else { return self.finish_backfill() };
        let now = Instant::now();
        let left = self.reader.bodies_missing();
        self.metrics.backfill.left.set(i64::try_from(left).unwrap_or(i64::MAX));
        if self.backfill.progress.is_none() {
            info!(left, "fetching old blocks from other members");
            self.backfill.progress = Some(Progress { since: now, left, logged: now });
        }
        self.backfill.busy = true;
        let reader = self.reader.clone();
        let config = self.config.backfill.clone();
        let needs_peers = self.backfill.lacks_source() || self.backfill.origin == Origin::Peers;
        let peers = self.backfill.peers.clone().filter(|_| needs_peers);
        let filled =
            fill(source, self.archive_for_backfill(), peers, reader, config, down_to, self.backfill.failures);
        ctx.spawn(filled.into_actor(self).map(|filled, this, ctx| this.end_backfill(filled, ctx)));
    }

    /// Returns the archive, and the lowest block that is worth reading there: the cluster owes it, this member's settings
    /// keep it, or the engine has yet to execute it.
    fn archive_for_backfill(&self) -> Option<(Recipient<FetchBlocks>, Height)> {
        let archive = self.archived_blocks.clone()?;
        let keep = self.links.pruning.as_ref().map_or(u64::MAX, |links| links.keep);
        let kept = planner::first_of_last(keep, self.reader.tip().height, self.reader.initial_height());
        let executed = self.snapshot.importing().or(self.position.as_ref().map(|(height, _)| *height));
        Some((archive, kept.min(self.reader.floor()).min(executed.unwrap_or_default().next())))
    }

    fn end_backfill(&mut self, filled: Result<Filled, Error>, ctx: &mut Context<Self>) {
        self.backfill.busy = false;
        self.backfill.awaits_archive = matches!(filled, Err(Error::ArchiveAway(_)));
        match filled {
            Ok(Filled { count, origin }) => {
                self.backfill.origin = origin;
                self.backfill.failures = 0;
                self.metrics.backfill.blocks.inc_by(count as u64);
                self.log_backfill_progress();
                self.begin_backfill(ctx);
            }
            Err(error) => {
                self.backfill.failures += 1;
                self.metrics.backfill.failures.get_or_create(&Cause { cause: error.cause() }).inc();
                if error.is_integrity() {
                    return self.report_corruption(&error);
                }
                self.begin_abandoning(ctx);
                if !self.config.executes && self.backfill.lacks_source() {
                    self.begin_pruning(ctx);
                }
                let config = &self.config.backfill;
                let pause = config.first_pause * 2u32.pow(self.backfill.failures.min(16) - 1);
                let pause = pause.min(config.longest_pause);
                // Do not warn about the first failures. Their cause may be harmless, such as a member that is
                // shutting down.
                if self.backfill.failures < FAILURES_UNTIL_WARNING
                    || !self.backfill.throttle.should_log(&error.to_string())
                {
                    debug!(%error, failures = self.backfill.failures, ?pause, "failed to fetch old blocks: retrying")
                } else {
                    warn!(%error, failures = self.backfill.failures, "failed to fetch old blocks: retrying")
                }
                self.backfill.busy = true;
                ctx.run_later(pause, |this, ctx| {
                    this.backfill.busy = false;
                    this.begin_backfill(ctx);
                });
            }
        }
        if self.reader.bodies_missing() == 0 {
            self.end_gaps(ctx);
        }
    }

    /// Continues the work that has waited for the last missing block.
    pub(super) fn end_gaps(&mut self, ctx: &mut Context<Self>) {
        self.signature_repair.restart_scan();
        self.begin_signature_repair(ctx);
        self.on_backfill_complete(ctx);
    }

    fn log_backfill_progress(&mut self) {
        let left = self.reader.bodies_missing();
        let now = Instant::now();
        let Some(progress) = &mut self.backfill.progress else { return };
        let (rate, rest) = progress.rate(left, now);
        if now.duration_since(progress.logged) >= self.config.backfill.log_every {
            progress.logged = now;
            let rest = rest.map_or(0, |rest| rest.as_secs());
            info!(left, blocks_per_second = rate.round(), seconds_left = rest, "fetching old blocks");
        } else {
            debug!(left, "fetched old blocks");
        }
    }

    fn finish_backfill(&mut self) {
        self.backfill.origin = Origin::Members;
        self.backfill.failures = 0;
        self.metrics.backfill.left.set(0);
        if let Some(progress) = self.backfill.progress.take() {
            let (rate, _) = progress.rate(0, Instant::now());
            info!(
                blocks = progress.left,
                blocks_per_second = rate.round(),
                "fetched the bodies of all old blocks"
            );
        }
    }
}

/// A stored batch.
struct Filled {
    count: usize,
    origin: Origin,
}

/// Fetches, verifies and stores one batch of blocks.
async fn fill(
    source: Source,
    archive: Option<(Recipient<FetchBlocks>, Height)>,
    peers: Option<Proofs>,
    reader: Reader,
    config: Config,
    down_to: Height,
    attempt: u32,
) -> Result<Filled, Error> {
    let Some((from, hash)) = reader.missing()? else {
        return Ok(Filled { count: 0, origin: Origin::Members });
    };
    let request = FetchBlocks { from, hash, max_bytes: config.max_bytes, down_to, attempt };
    let within = config.reply_within + LONGEST_TRANSFER;
    let mut fetched =
        source.fetch.send(request).timeout(within).await?.map(|blocks| (blocks, Origin::Members));
    if let Some((archive, _)) = archive.filter(|(_, lowest)| fetched.is_err() && from >= *lowest) {
        match archive.send(request).timeout(within).await {
            Ok(Ok(blocks)) => fetched = Ok((blocks, Origin::Archive)),
            Ok(Err(FetchError::Missing(_))) => {}
            Ok(Err(FetchError::Nobody(_))) | Err(_) => return Err(Error::ArchiveAway(from)),
        }
    }
    let above = reader.block(from.next())?;
    if let Some(peers) = peers.filter(|_| fetched.is_err() && from >= reader.floor()) {
        let lowest = planner::first_of_last(PEER_BATCH_BLOCKS, from, down_to.max(reader.floor()));
        let is_valid =
            |blocks: &[FetchedBlock]| linked(blocks, (from, hash), down_to, above.clone()) == blocks.len();
        if let Some(blocks) = peers.old_blocks(lowest, from, is_valid).await {
            fetched = Ok((blocks, Origin::Peers));
        }
    }
    let (mut blocks, origin) = fetched?;
    blocks.truncate(linked(&blocks, (from, hash), down_to, above));
    if blocks.is_empty() {
        return Err(Error::Other(from));
    }
    let filler = source.filler.clone();
    let completion = reader.completion();
    let fill = move |FetchedBlock { block, signature, da }: FetchedBlock| {
        let signature =
            signature.filter(|signature| signatures::is_valid(&source, &reader, block.header(), signature));
        Backfill { block, signature, da }
    };
    // This member may already lead, and a thousand signatures would delay its next block.
    let blocks: Vec<Backfill> = blocking(completion, move || blocks.into_iter().map(fill).collect()).await;
    filler.backfill(&blocks).await?;
    Ok(Filled { count: blocks.len(), origin })
}

#[cfg(test)]
mod tests {
    use baton_messages::chain::{Data, Header, Metadata};
    use baton_messages::types::Tx;
    use bytes::Bytes;

    use super::*;

    /// Builds a chain of linked blocks, newest first.
    fn chain(heights: std::ops::RangeInclusive<u64>) -> Vec<FetchedBlock> {
        let mut blocks = Vec::new();
        let mut parent = Hash::of(b"below");
        let mut last_data_hash = Bytes::new();
        for height in heights {
            let height = Height(height);
            let metadata = Some(Metadata { height, last_data_hash, ..Metadata::default() });
            let data = Data { metadata, txs: vec![Tx(Bytes::from_static(b"a=1"))] };
            let last_header_hash = parent.to_bytes();
            let data_hash = data.commitment().to_bytes();
            let header = Header { height, last_header_hash, data_hash, ..Header::default() };
            let block = Arc::new(Block::new(header, data));
            parent = block.hash();
            last_data_hash = block.data().hash().to_bytes();
            blocks.insert(0, FetchedBlock { block, signature: None, da: None });
        }
        blocks
    }

    #[test]
    fn only_the_requested_block_and_its_ancestors_are_accepted() {
        let blocks = chain(3..=7);
        let wanted = (Height(7), blocks[0].block.hash());
        assert_eq!(linked(&blocks, wanted, Height(1), None), 5);
        assert_eq!(linked(&blocks, wanted, Height(6), None), 2, "nobody asked for what is below");
        assert_eq!(linked(&blocks, (Height(7), Hash::of(b"other")), Height(1), None), 0);
        assert_eq!(linked(&blocks, (Height(6), blocks[1].block.hash()), Height(1), None), 0);
        let mut skips = blocks.clone();
        skips.remove(2);
        assert_eq!(linked(&skips, wanted, Height(1), None), 2);
        let mut forged = blocks;
        forged[1] = chain(6..=6).remove(0);
        assert_eq!(linked(&forged, wanted, Height(1), None), 1, "what is before the forged one is good");
        let mut hollow = forged;
        hollow[0].block = Arc::new(Block::new(hollow[0].block.header().clone(), Data::default()));
        assert_eq!(linked(&hollow, wanted, Height(1), None), 0, "the right header over other data");
        assert_eq!(linked(&[], wanted, Height(1), None), 0);
    }

    /// No header commits to a body's `last_data_hash` field. A block with a forged `last_data_hash` therefore
    /// still has the correct block hash. The forgery must be detected through the data hash recorded in the
    /// next block.
    #[test]
    fn a_fetched_body_must_match_the_data_hash_in_the_next_block() {
        let blocks = chain(3..=7);
        let wanted = (Height(6), blocks[1].block.hash());
        let above = Some(blocks[0].block.clone());
        let mut below = blocks[1..].to_vec();
        let linked = |below: &[FetchedBlock], above| super::linked(below, wanted, Height(1), above);
        assert_eq!(linked(&below, above.clone()), 4);
        for forged in [0, 2] {
            let mut blocks = below.clone();
            let block = &blocks[forged].block;
            let metadata = block.data().metadata.clone().expect("it has some");
            let metadata = Metadata { last_data_hash: Bytes::from_static(&[1; 32]), ..metadata };
            let data = Data { metadata: Some(metadata), txs: block.txs().to_vec() };
            let body = Arc::new(Block::new(block.header().clone(), data));
            assert_eq!(body.hash(), block.hash(), "the header is the same");
            blocks[forged].block = body;
            assert_eq!(linked(&blocks, above.clone()), forged);
        }
        below.truncate(1);
        assert_eq!(linked(&below, None), 1, "nothing is known of what is above");
    }

    #[tokio::test(start_paused = true)]
    async fn the_remaining_time_is_estimated_from_the_average_rate() {
        let since = Instant::now();
        let progress = Progress { since, left: 1_000, logged: since };
        let now = since + Duration::from_secs(2);
        assert_eq!(progress.rate(1_000, now), (0.0, None));
        assert_eq!(progress.rate(800, now), (100.0, Some(Duration::from_secs(8))));
        assert_eq!(progress.rate(0, now), (500.0, Some(Duration::ZERO)));
        assert_eq!(progress.rate(0, since), (0.0, None), "nothing is known yet");
    }

    #[test]
    fn only_store_corruption_is_an_integrity_error_in_backfill() {
        let other = Error::Other(Height(3));
        assert_eq!((other.cause(), other.is_integrity()), ("other_block", false));
        let nobody = Error::Fetch(FetchError::Nobody(Height(3)));
        assert_eq!((nobody.cause(), nobody.is_integrity()), ("nobody_has_it", false));
        let damaged = Error::Store(StoreError::Corrupt("bits".to_owned()));
        assert_eq!((damaged.cause(), damaged.is_integrity()), ("store", true));
    }
}
