//! The steps of a snapshot import: search -> download every chunk -> load them into the engine -> install.
//!
//! The engine receives nothing until the download is complete, so its speed does not prolong the need for the source.

use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::chain::Header;
use baton_messages::engine::EnginePosition;
use baton_messages::holds::ImportPhase;
use baton_messages::snapshot::{
    FetchChunk, ImportError, ImportState, Manifest, NoChunk, Offer, RequireTrial,
};
use baton_messages::types::{Hash, Height};
use baton_ports::transport::progress::LONGEST_TRANSFER;
use baton_storage::snapshots::SnapshotError;
use baton_storage::state::records_in;
use baton_storage::{Base, Reader, Writer};
use bytes::Bytes;
use futures::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::Source;
use crate::support::blocking::blocking;
use crate::support::patience::Patience;
use crate::support::planner::Missing;

/// Delay before each request to sources that have failed repeatedly.
const ABSENT_SOURCE_PAUSE: Duration = Duration::from_secs(1);

/// Number of times that the engine may fail in the middle of a snapshot, before the node tries another way.
const MAX_FAILED_LOADS: u32 = 3;

/// The reason why an import step failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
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
    pub(crate) const fn is_refusal(&self) -> bool {
        matches!(self, Self::Import(ImportError::Refused(_)) | Self::Files(SnapshotError::Wrong { .. }))
    }

    /// Returns whether a request to the engine failed or got no reply.
    pub(crate) const fn is_engine_error(&self) -> bool {
        matches!(self, Self::Import(ImportError::Engine(_)) | Self::NoReply(_))
    }
}

/// A snapshot import in progress.
#[derive(Clone, Debug)]
pub(crate) struct Download {
    pub(crate) offer: Offer,
    trial: Option<RequireTrial>,
    pub(crate) began: Instant,
    /// Whether the offer is from the reserve.
    pub(crate) is_reserve: bool,
    /// The number of leading chunks that are on disk.
    stored: u32,
    /// The time at which a source last sent a chunk.
    pub(crate) last_fetch: Option<Instant>,
    /// Whether the engine has received the manifest.
    begun: bool,
    /// The number of chunks that the engine has received.
    loaded: u32,
    failed_loads: u32,
    /// Whether the engine has received the request to replace its state. Its old state may then be gone.
    may_have_installed: bool,
    install_steps: u64,
    /// The number of failures since the last chunk.
    pub(crate) attempts: u32,
    /// Whether the store has recorded the block from which the chain will continue.
    expected: bool,
}

#[derive(Debug)]
pub(crate) enum StepOutcome {
    /// No node offers a usable snapshot.
    NoOffer,
    /// The only usable snapshots are signed by keys that this node does not trust. Contains one such address.
    Untrusted(Bytes),
    /// No source leads to the tip.
    Missing(Missing),
    /// The import needs more steps.
    InProgress(Box<Download>),
    /// The header that commits to the snapshot's state is not stored yet.
    AwaitingHeader(Box<Download>),
    Failed(Box<Download>, Error),
    /// The import is complete, and the engine is at this position.
    Done(Box<Download>, EnginePosition),
}

/// One step of an import after its search. Steps are short so that they do not delay a shutdown.
pub(crate) struct Step {
    pub(crate) source: Source,
    pub(crate) reader: Reader,
    /// The store's writer, used to continue the chain from the snapshot's block. Only set on a node outside a
    /// cluster.
    pub(crate) writer: Option<Writer>,
    pub(crate) require_trial: Option<Recipient<RequireTrial>>,
    pub(crate) patience: Patience,
}

impl Step {
    pub(crate) async fn run(self, mut download: Box<Download>) -> StepOutcome {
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

    /// Performs the next action: downloads chunks, begins the import, loads one chunk, or finishes the import.
    async fn advance(&self, download: &mut Download) -> Result<Option<EnginePosition>, Error> {
        let manifest = &download.offer.manifest;
        let next = self.next_header(&download.offer)?;
        if next.is_none() && self.is_outdated(manifest) {
            return Err(Error::Outdated);
        }
        if next.as_ref().is_some_and(|next| !manifest.precedes(next)) {
            let reason = format!("the chain commits to another state root after height {}", manifest.height);
            return Err(ImportError::Refused(reason).into());
        }
        if download.left() > 0 {
            return self.download(download).await.map(|()| None);
        }
        if !download.begun {
            self.import(manifest, ImportState::Begin(Box::new(manifest.clone()))).await?;
            if let Some((link, trial)) = self.require_trial.as_ref().zip(download.trial.clone()) {
                let required = link.send(trial).timeout(self.source.config.reply_within);
                required.await?.map_err(ImportError::from)?;
            }
            download.begun = true;
            return Ok(None);
        }
        if let Some(hash) = manifest.chunks.get(download.loaded as usize) {
            let chunk = self.chunk(manifest.height, download.loaded, *hash, download.attempts).await?;
            self.import(manifest, ImportState::Chunk(chunk.bytes)).await?;
            download.loaded += 1;
            download.attempts = 0;
            return Ok(None);
        }
        if next.is_none() {
            return Ok(None);
        }
        if let Some(writer) = &self.writer
            && !download.expected
        {
            // Record the snapshot's block in the store before the engine's state is replaced. Otherwise a
            // crash could leave the engine ahead of the chain.
            writer.expect_base(Base { height: manifest.height, hash: manifest.hash }).await?;
            download.expected = true;
        }
        download.may_have_installed = true;
        let Some(position) = self.import(manifest, ImportState::Finish).await? else {
            download.install_steps += 1;
            return Ok(None);
        };
        let snapshots = self.source.snapshots.clone();
        let offer = download.offer.clone();
        if let Err(error) = blocking(self.source.completion, move || snapshots.adopt(&offer)).await {
            warn!(%error, "cannot offer the snapshot to other nodes");
        }
        Ok(Some(position))
    }

    async fn import(&self, manifest: &Manifest, part: ImportState) -> Result<Option<EnginePosition>, Error> {
        let within = self.source.config.reply_within + manifest.import_allowance();
        Ok(self.patience.wait(self.source.import.send(part), within).await??)
    }

    /// Downloads the next few chunks.
    async fn download(&self, download: &mut Download) -> Result<(), Error> {
        let manifest = &download.offer.manifest;
        let (height, attempt) = (manifest.height, download.attempts);
        if download.stored == 0 && attempt == 0 {
            self.remove_other_downloads(height).await?;
        }
        let wanted = (download.stored..).zip(manifest.chunks.iter().copied().skip(download.stored as usize));
        let wanted = wanted.take(self.source.config.together.max(1));
        let chunks = join_all(wanted.map(|(index, hash)| self.chunk(height, index, hash, attempt))).await;
        // The chunks after a failed one are on disk, where the next step finds them.
        for chunk in chunks {
            if chunk?.is_fetched {
                download.last_fetch = Some(Instant::now());
            }
            download.stored += 1;
            download.attempts = 0;
        }
        Ok(())
    }

    async fn remove_other_downloads(&self, height: Height) -> Result<(), SnapshotError> {
        let snapshots = self.source.snapshots.clone();
        let remove = move || {
            let mut others = snapshots.begun()?.into_iter().filter(|other| *other != height);
            others.try_for_each(|other| snapshots.remove_download(other))
        };
        Ok(blocking(self.source.completion, remove).await?)
    }

    /// Returns a chunk from disk. If it is missing or damaged, fetches and saves it.
    async fn chunk(&self, height: Height, index: u32, hash: Hash, attempt: u32) -> Result<Chunk, Error> {
        let snapshots = self.source.snapshots.clone();
        let stored = blocking(self.source.completion, move || snapshots.chunk(height, index, hash)).await;
        if let Some(bytes) = stored.map_err(SnapshotError::from)? {
            return Ok(Chunk { bytes, is_fetched: false });
        }
        if attempt >= self.source.config.attempts {
            sleep(ABSENT_SOURCE_PAUSE).await;
        }
        let within = self.source.config.reply_within + LONGEST_TRANSFER;
        let reply = self.source.fetch.send(FetchChunk { height, index, hash, attempt }).timeout(within).await;
        let bytes = reply.unwrap_or(Err(NoChunk { height, index }))?;
        let snapshots = self.source.snapshots.clone();
        let keep = move || -> Result<Chunk, Error> {
            // A manifest of malformed chunks is refused before it can fill the disk.
            records_in(&bytes).map_err(|error| ImportError::Refused(error.to_string()))?;
            snapshots.keep_chunk(height, index, &bytes).map_err(SnapshotError::from)?;
            Ok(Chunk { bytes, is_fetched: true })
        };
        blocking(self.source.completion, keep).await
    }
}

struct Chunk {
    bytes: Bytes,
    /// Whether it came from another node, and not from the disk.
    is_fetched: bool,
}

impl Download {
    pub(super) fn new(offer: Offer, trial: Option<RequireTrial>, is_reserve: bool) -> Self {
        Self {
            offer,
            trial,
            began: Instant::now(),
            is_reserve,
            stored: 0,
            last_fetch: None,
            begun: false,
            loaded: 0,
            failed_loads: 0,
            may_have_installed: false,
            install_steps: 0,
            attempts: 0,
            expected: false,
        }
    }

    /// Returns whether the engine has received all chunks.
    pub(crate) fn has_all_chunks(&self) -> bool {
        self.begun && self.loaded as usize == self.offer.manifest.chunks.len()
    }

    /// Returns the number of chunks that are not on disk yet.
    pub(crate) fn left(&self) -> usize {
        self.offer.manifest.chunks.len().saturating_sub(self.stored as usize)
    }

    /// Returns the phase, and the chunks or steps that it has completed.
    pub(crate) fn position(&self) -> (ImportPhase, u64) {
        if self.left() > 0 {
            (ImportPhase::Download, self.stored.into())
        } else if self.has_all_chunks() {
            (ImportPhase::Install, self.install_steps)
        } else {
            (ImportPhase::Load, self.loaded.into())
        }
    }

    /// Records a failed request to the engine, and returns whether to load the snapshot again. An engine that takes no
    /// chunk at all is down, and could not execute blocks either.
    pub(crate) fn may_load_again(&mut self, error: &Error) -> bool {
        if self.loaded > 0 && matches!(error, Error::Import(_)) {
            self.failed_loads += 1;
        }
        self.may_have_installed || self.failed_loads < MAX_FAILED_LOADS
    }

    /// Makes the engine start over, with the chunks on disk.
    pub(crate) fn restart_loading(&mut self) {
        self.begun = false;
        self.loaded = 0;
        self.install_steps = 0;
    }

    /// Returns whether the sources have been failing for less time than the download has taken, and than `longest`.
    pub(crate) fn is_worth_waiting(&self, longest: Duration) -> bool {
        self.last_fetch.is_some_and(|last| last.elapsed() < last.duration_since(self.began).min(longest))
    }
}
