//! Snapshot import. A node that is far behind loads the engine's state from a snapshot instead of executing
//! every block.
//!
//! The snapshot is fetched from other nodes in chunks. Chunks are saved to disk, so the download resumes
//! after a restart, even from another source. A manifest describes the snapshot: its block, its state root
//! and its chunks. The engine verifies the imported state against the manifest. The syncer verifies the
//! manifest against the header of the block that follows the snapshot. On a mismatch, the snapshot is
//! discarded and the engine keeps its old state.
//!
//! A cluster member reads that header from its own chain. A full node does not have the header, so the peer
//! that offers the snapshot sends it along, signed by a trusted key. The full node then continues the
//! chain from the snapshot's block and skips all earlier blocks.
//!
//! An engine's records of blocks are outside the state root. If a peer sends them, the snapshot must also pass a
//! *trial*: the next block must lead to the chain's root. See `docs/adr/0023-state-snapshots.md`.

mod search;

use std::collections::BTreeSet;
use std::time::Duration;

use actix::{AsyncContext, Context, MailboxError, Recipient, WrapFuture};
use baton_messages::chain::Header;
use baton_messages::engine::EnginePosition;
use baton_messages::snapshot::{
    FetchChunk, FindSnapshots, ImportError, ImportState, Manifest, NoChunk, Offer, RequireTrial,
    SnapshotRefused,
};
use baton_messages::types::{Hash, Height};
use baton_ports::transport::progress::LONGEST_TRANSFER;
use baton_storage::snapshots::SnapshotError;
use baton_storage::{Base, Completion, Reader, Snapshots, Writer};
use futures::future::join_all;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use self::search::{Found, Meter, Search};
use super::Syncer;
use super::follow::Following;
use crate::support::blocking::blocking;
use crate::support::log_throttle::LogThrottle;
use crate::support::patience::Patience;
use crate::support::planner::Missing;
use crate::support::snapshot_plan::SnapshotPlan;

/// Thresholds and timeouts for snapshot imports.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// Minimum number of blocks by which a snapshot must be ahead of the engine.
    pub min_gain: u64,
    /// Timeout for each request.
    pub reply_within: Duration,
    /// Maximum delay between searches while no node offers a snapshot.
    pub look_every: Duration,
    /// Number of attempts per chunk before the snapshot is abandoned.
    pub attempts: u32,
    /// Number of chunks fetched concurrently.
    pub together: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            min_gain: 2_000,
            reply_within: Duration::from_secs(60),
            look_every: Duration::from_secs(30),
            attempts: 10,
            together: 1,
        }
    }
}

/// Dependencies of a snapshot import.
#[derive(Clone, Debug)]
pub struct Source {
    pub config: Config,
    /// Lists the snapshots of other nodes. Implemented by the Raft actor or the p2p actor.
    pub find: Recipient<FindSnapshots>,
    /// Fetches a chunk from another node.
    pub fetch: Recipient<FetchChunk>,
    /// Imports the snapshot into the engine.
    pub import: Recipient<ImportState>,
    /// Receives reports of invalid snapshots. `None` if snapshots come from cluster members.
    pub report: Option<Recipient<SnapshotRefused>>,
    /// The snapshots on this node's disk.
    pub snapshots: Snapshots,
    /// Whether disk operations run on separate threads.
    pub completion: Completion,
}

impl Source {
    /// Creates a source that imports snapshots from other nodes into the engine described by `plan`.
    #[must_use]
    pub fn of(
        config: Config,
        plan: &SnapshotPlan,
        find: Recipient<FindSnapshots>,
        fetch: Recipient<FetchChunk>,
        import: Recipient<ImportState>,
    ) -> Self {
        let completion = plan.store.completion();
        let snapshots = plan.snapshots.clone();
        Self { config, find, fetch, import, report: None, snapshots, completion }
    }

    /// Enables reports of invalid snapshots. Use this when snapshots come from untrusted peers.
    #[must_use]
    pub fn reporting(mut self, report: Recipient<SnapshotRefused>) -> Self {
        self.report = Some(report);
        self
    }
}

crate::metrics! {
    /// Snapshot import metrics.
    pub struct Metrics {
        prefix "snapshot" {
            pub left: Gauge => "chunks_left", "Chunks still missing from the snapshot that is being fetched";
            pub taken: Counter => "taken", "Imported snapshots";
            pub refused: Counter => "refused", "Rejected snapshots: their state differs from the chain's";
        }
    }
}

/// The reason why an import step failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("no reply: {0}")]
    NoReply(#[from] MailboxError),
    #[error("the cluster has pruned the blocks after it")]
    Outdated,
    #[error(transparent)]
    NoChunk(#[from] NoChunk),
    #[error(transparent)]
    Import(#[from] ImportError),
    #[error(transparent)]
    Files(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] baton_storage::StoreError),
}

impl Error {
    /// Returns whether the snapshot itself is invalid, so that a retry would fail too.
    const fn is_refusal(&self) -> bool {
        matches!(self, Self::Import(ImportError::Refused(_)) | Self::Files(SnapshotError::Wrong { .. }))
    }

    /// Returns whether a request to the engine failed, or whether a request got no reply.
    const fn is_engine_error(&self) -> bool {
        matches!(self, Self::Import(ImportError::Engine(_)) | Self::NoReply(_))
    }
}

/// A snapshot import in progress.
#[derive(Clone, Debug)]
pub(super) struct Download {
    offer: Offer,
    trial: Option<RequireTrial>,
    began: Instant,
    /// Whether the offer is from the syncer's reserve.
    is_reserve: bool,
    begun: bool,
    next: u32,
    attempts: u32,
    /// Whether the store has recorded the block from which the chain will continue.
    expected: bool,
}

/// The outcome of one import step.
#[derive(Debug)]
pub(super) enum StepOutcome {
    /// No node offers a usable snapshot.
    NoOffer,
    /// The only usable snapshots are signed by keys that this node does not trust. Contains one such address.
    Untrusted(bytes::Bytes),
    /// No source leads to the tip.
    Missing(Missing),
    /// The import needs more steps.
    InProgress(Box<Download>),
    /// The header that commits to the snapshot's state is not stored yet.
    AwaitingHeader(Box<Download>),
    /// The step failed.
    Failed(Box<Download>, Error),
    /// The import is complete, and the engine is at this position.
    Done(Box<Download>, EnginePosition),
}

/// The syncer's snapshot import state.
#[derive(Debug, Default)]
pub(super) struct State {
    download: Option<Box<Download>>,
    /// Earliest time for the next search after an unsuccessful one.
    next_search: Option<Instant>,
    /// Number of searches that found no snapshot.
    empty_searches: u32,
    /// IDs of rejected snapshots.
    refused: BTreeSet<Hash>,
    meter: Meter,
    throttle: LogThrottle,
}

impl State {
    /// Returns whether an import is in progress.
    pub(super) const fn is_importing(&self) -> bool {
        self.download.is_some()
    }

    /// Returns the height of the snapshot that is being imported.
    pub(super) fn importing(&self) -> Option<Height> {
        self.download.as_ref().map(|download| download.offer.manifest.height)
    }

    /// Delays the next search with exponential backoff. The first delays are short, because other nodes may
    /// still be connecting after startup.
    fn back_off(&mut self, longest: Duration) {
        let pause = FIRST_PAUSE * 2u32.pow(self.empty_searches.min(16));
        self.empty_searches += 1;
        self.next_search = Some(Instant::now() + pause.min(longest));
    }
}

/// Delay before the second search.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Maximum number of remembered rejected snapshots.
const MAX_REFUSED: usize = 64;

/// One step of an import. Steps are short so that they do not delay a shutdown.
pub(super) struct Step {
    source: Source,
    reader: Reader,
    /// Set unless a download is in progress.
    search: Option<Search>,
    download: Option<Box<Download>>,
    /// The store's writer, used to continue the chain from the snapshot's block. Only set on a node outside a
    /// cluster.
    writer: Option<Writer>,
    require_trial: Option<Recipient<RequireTrial>>,
    patience: Patience,
}

impl Step {
    pub(super) async fn run(mut self) -> StepOutcome {
        let Some(mut download) = self.download.take() else {
            let Some(search) = self.search.take() else { return StepOutcome::NoOffer };
            return match search.run().await {
                Found::Snapshot { offer, trial, is_reserve } => StepOutcome::InProgress(Box::new(Download {
                    offer: *offer,
                    trial,
                    began: Instant::now(),
                    is_reserve,
                    begun: false,
                    next: 0,
                    attempts: 0,
                    expected: false,
                })),
                Found::Untrusted(key) => StepOutcome::Untrusted(key),
                Found::Missing(missing) => StepOutcome::Missing(missing),
                Found::Nothing => StepOutcome::NoOffer,
            };
        };
        match self.advance(&mut download).await {
            Ok(Some(position)) => StepOutcome::Done(download, position),
            Ok(None) if self.lacks_header(&download) => StepOutcome::AwaitingHeader(download),
            Ok(None) => StepOutcome::InProgress(download),
            Err(error) => StepOutcome::Failed(download, error),
        }
    }

    /// Returns whether this member will never have the block after a snapshot.
    fn is_outdated(&self, manifest: &Manifest) -> bool {
        self.writer.is_none() && manifest.height < self.reader.pruned()
    }

    fn lacks_header(&self, download: &Download) -> bool {
        download.has_all_chunks() && matches!(self.next_header(&download.offer), Ok(None))
    }

    /// Returns the header that commits to the snapshot's state.
    ///
    /// If that header is not stored, a node outside a cluster uses the header from the offer. The signature
    /// of the offered header was already verified by the search.
    fn next_header(&self, offer: &Offer) -> Result<Option<Header>, baton_storage::StoreError> {
        let own = self.reader.header(offer.manifest.height.next())?;
        Ok(own.or_else(|| self.writer.is_some().then(|| offer.next.header.clone())))
    }

    /// Performs the next action: begins the import, imports one chunk, or finishes the import.
    async fn advance(&self, download: &mut Download) -> Result<Option<EnginePosition>, Error> {
        let manifest = &download.offer.manifest;
        if self.lacks_header(download) && self.is_outdated(manifest) {
            return Err(Error::Outdated);
        }
        if !download.begun {
            self.import(ImportState::Begin(Box::new(manifest.clone()))).await?;
            if let Some((link, trial)) = self.require_trial.as_ref().zip(download.trial.clone()) {
                let required = link.send(trial).timeout(self.source.config.reply_within);
                required.await?.map_err(ImportError::from)?;
            }
            download.begun = true;
            return Ok(None);
        }
        if (download.next as usize) < manifest.chunks.len() {
            let chunk = self.chunk(manifest, download.next, download.attempts).await?;
            self.import(ImportState::Chunk(chunk)).await?;
            download.next += 1;
            download.attempts = 0;
            return Ok(None);
        }
        let Some(next) = self.next_header(&download.offer)? else { return Ok(None) };
        if !manifest.precedes(&next) {
            let reason = format!("the chain commits to another state root after height {}", manifest.height);
            return Err(ImportError::Refused(reason).into());
        }
        if let Some(writer) = &self.writer
            && !download.expected
        {
            // Record the snapshot's block in the store before the engine's state is replaced. Otherwise a
            // crash could leave the engine ahead of the chain.
            writer.expect_base(Base { height: manifest.height, hash: manifest.hash }).await?;
            download.expected = true;
        }
        let Some(position) = self.import(ImportState::Finish).await? else { return Ok(None) };
        let snapshots = self.source.snapshots.clone();
        let offer = download.offer.clone();
        if let Err(error) = blocking(self.source.completion, move || snapshots.adopt(&offer)).await {
            warn!(%error, "cannot offer the snapshot to other nodes");
        }
        Ok(Some(position))
    }

    async fn import(&self, part: ImportState) -> Result<Option<EnginePosition>, Error> {
        Ok(self.patience.wait(self.source.import.send(part), self.source.config.reply_within).await??)
    }

    /// Returns a chunk from disk. If it is missing, downloads and saves it together with the next few chunks.
    async fn chunk(&self, manifest: &Manifest, index: u32, attempt: u32) -> Result<bytes::Bytes, Error> {
        let height = manifest.height;
        let wanted = (index..).zip(manifest.chunks.iter().copied().skip(index as usize));
        let wanted: Vec<_> = wanted.take(self.source.config.together.max(1)).collect();
        if let Some((index, hash)) = wanted.first().copied() {
            let snapshots = self.source.snapshots.clone();
            let here = blocking(self.source.completion, move || snapshots.chunk(height, index, hash)).await;
            if let Some(chunk) = here.map_err(SnapshotError::from)? {
                return Ok(chunk);
            }
        }
        let fetched = wanted.into_iter().map(|(index, hash)| self.fetch(height, index, hash, attempt));
        // Ignore failures of the prefetched chunks. They are requested again when they are needed.
        let first = join_all(fetched).await.into_iter().next();
        first.unwrap_or(Err(NoChunk { height, index }.into()))
    }

    async fn fetch(
        &self,
        height: Height,
        index: u32,
        hash: Hash,
        attempt: u32,
    ) -> Result<bytes::Bytes, Error> {
        let wanted = FetchChunk { height, index, hash, attempt };
        let within = self.source.config.reply_within + LONGEST_TRANSFER;
        let chunk = self.source.fetch.send(wanted).timeout(within).await??;
        let snapshots = self.source.snapshots.clone();
        let kept = chunk.clone();
        let kept = blocking(self.source.completion, move || snapshots.keep_chunk(height, index, &kept)).await;
        kept.map_err(SnapshotError::from)?;
        Ok(chunk)
    }
}

impl Download {
    /// Returns whether all chunks have been imported.
    fn has_all_chunks(&self) -> bool {
        self.begun && self.next as usize == self.offer.manifest.chunks.len()
    }

    fn left(&self) -> usize {
        self.offer.manifest.chunks.len().saturating_sub(self.next as usize)
    }
}

impl Syncer {
    /// Returns the next import step, or `None` if the engine should execute blocks instead.
    pub(super) fn snapshot_step(&mut self, at: Height, tip: Height) -> Option<Step> {
        let mut source = self.links.snapshots.clone()?;
        // A full node stores a block only after executing its parent, so its own tip does not show how far
        // behind it is. Use the highest header that it has received instead.
        let (writer, tip) = match &self.follow {
            Some(follow) => (Some(follow.writer()), follow.highest_trusted().max(tip)),
            None => (None, tip),
        };
        let download = self.snapshot.download.take();
        let search = if download.is_some() { None } else { Some(self.plan_search(&source, at, tip)?) };
        if let Some(reserve) = &self.reserve
            && download.as_ref().is_some_and(|download| download.is_reserve)
        {
            source.fetch = reserve.fetch.clone();
        }
        if let Some(follow) = &mut self.follow
            && download.as_ref().is_some_and(|download| download.has_all_chunks())
        {
            follow.hold_cursor();
        }
        let require_trial = match &self.proofs {
            Some(proofs) => Some(proofs.require_trial.clone()),
            None => self.reserve.as_ref().map(|reserve| reserve.require_trial.clone()),
        };
        let reader = self.reader.clone();
        let patience = self.patience.clone();
        Some(Step { source, reader, search, download, writer, require_trial, patience })
    }

    /// Processes the outcome of a step. Returns the engine's new position when the import is complete.
    pub(super) fn end_snapshot_step(
        &mut self,
        outcome: StepOutcome,
        ctx: &mut Context<Self>,
    ) -> Option<EnginePosition> {
        let Some(source) = &self.links.snapshots else { return None };
        let config = source.config;
        let now = Instant::now();
        match outcome {
            StepOutcome::NoOffer => self.snapshot.back_off(config.look_every),
            StepOutcome::Untrusted(key) => {
                if self.snapshot.throttle.should_log("untrusted") {
                    warn!(
                        key = hex::encode(key),
                        "refusing a snapshot that an untrusted key has signed: executing blocks instead; if the \
                         proposer's key was rotated, get its address from the chain's operator and set \
                         snapshot.trusted_proposer"
                    );
                }
                self.snapshot.back_off(config.look_every);
            }
            StepOutcome::Missing(missing) => {
                if self.snapshot.throttle.should_log("missing") {
                    warn!("cannot catch up: {missing}");
                }
                self.snapshot.back_off(config.look_every);
            }
            StepOutcome::InProgress(download) => {
                if !download.begun {
                    let height = download.offer.manifest.height.0;
                    let chunks = download.offer.manifest.chunks.len();
                    info!(height, chunks, "far behind: importing a snapshot of the engine's state");
                }
                self.metrics.snapshot.left.set(i64::try_from(download.left()).unwrap_or(i64::MAX));
                self.snapshot.download = Some(download);
            }
            StepOutcome::AwaitingHeader(download) => {
                self.snapshot.download = Some(download);
                self.retry_later(ctx);
            }
            StepOutcome::Failed(download, error) => self.on_import_failure(download, &error, ctx),
            StepOutcome::Done(download, position) => {
                let height = position.height.0;
                let took = now.duration_since(download.began);
                info!(height, ?took, "imported a snapshot");
                self.snapshot.meter.imported(took);
                self.snapshot.empty_searches = 0;
                if let Some(follow) = &mut self.follow {
                    follow.release_cursor(false);
                }
                self.metrics.snapshot.taken.inc();
                self.metrics.snapshot.left.set(0);
                return Some(position);
            }
        }
        None
    }

    fn on_import_failure(&mut self, mut download: Box<Download>, error: &Error, ctx: &mut Context<Self>) {
        let Some(source) = self.links.snapshots.clone() else { return };
        let height = download.offer.manifest.height;
        download.attempts += 1;
        if error.is_refusal() {
            warn!(height = height.0, %error, "rejected a snapshot: trying another one");
            self.metrics.snapshot.refused.inc();
            if self.snapshot.refused.len() >= MAX_REFUSED {
                self.snapshot.refused.pop_first();
            }
            let id = download.offer.manifest.id();
            self.snapshot.refused.insert(id);
            if let Some(report) = &source.report {
                report.do_send(SnapshotRefused { id, reason: error.to_string() });
            }
        } else if error.is_engine_error() || download.attempts < source.config.attempts {
            debug!(height = height.0, %error, attempts = download.attempts, "no progress with a snapshot");
            // The engine may have been reopened and lost the imported chunks. Restart the import, because
            // that is the only way to return the engine to a known state.
            if error.is_engine_error() {
                download.begun = false;
                download.next = 0;
            }
            self.snapshot.download = Some(download);
            return self.retry_later(ctx);
        } else {
            warn!(height = height.0, %error, "giving up a snapshot: executing blocks instead, and trying again later");
            self.snapshot.next_search = Some(Instant::now() + source.config.look_every);
        }
        self.metrics.snapshot.left.set(0);
        if let Some(follow) = &mut self.follow {
            follow.release_cursor(true);
        }
        let writer = self.follow.as_ref().map(Following::writer);
        // An engine at an unknown position may hold an earlier snapshot. The store is settled when it is located.
        let engine = self.position.as_ref().map(|(height, _)| *height);
        // Remove the snapshot's files, because they may have caused the failure.
        let removed = async move {
            if let Some((writer, engine)) = writer.zip(engine)
                && let Err(error) = writer.settle_base(engine).await
            {
                warn!(%error, height = height.0, "failed to reset the store after a rejected snapshot");
            }
            let removed = blocking(source.completion, move || source.snapshots.remove(height)).await;
            if let Err(error) = removed {
                warn!(%error, height = height.0, "cannot remove the files of a snapshot");
            }
        };
        ctx.wait(removed.into_actor(self));
    }
}
