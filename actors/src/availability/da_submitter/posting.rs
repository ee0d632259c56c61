//! One attempt to post in a lane (headers or data): select the blocks, build and sign their blobs, submit
//! them, and record the result in the Raft log.

use std::rc::Rc;

use actix::{MailboxError, Recipient};
use baton_messages::command::{Command, Lane, Submitted};
use baton_messages::da::{Blob, DaError, DaHead, GetDaHead, Namespace, SubmitUntil};
use baton_messages::da_deadline::Fee;
use baton_messages::engine::{EngineError, GetPosition};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{ProposeError, Record};
use baton_messages::report::MAX_COMMITMENTS;
use baton_messages::signer::SignError;
use baton_messages::types::{DaHeight, Grant, Hash, Height};
use baton_storage::Reader;
use baton_storage::backend::StoreError;
use bytes::Bytes;
use tokio::sync::Mutex;

use super::blobs::SignatureCache;
use super::draining::Permits;
use super::last_blob::LastBlob;
use super::sending::Terms;
use super::timeouts::Timeouts;
use super::tracking::Tracking;
use super::{Config, Links};
use crate::support::patience::Patience;

/// The reason why an attempt failed or has an unknown outcome.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// An actor did not reply in time or has stopped.
    #[error("no reply from the {callee}: {source}")]
    NoReply {
        /// The actor's name.
        callee: &'static str,
        /// The mailbox error.
        source: MailboxError,
    },
    /// An error from the DA layer.
    #[error(transparent)]
    Da(#[from] DaError),
    /// An error from the signer.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// Raft did not commit the record.
    #[error("cannot record the DA height in the log: {0}")]
    Record(#[from] ProposeError),
    /// An error from the engine.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// An error from the store.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Error {
    /// The `callee` whose silence counts as a DA outage.
    pub(super) const DA_LAYER: &str = "DA layer";

    /// Returns the `reason` label for the failure metrics.
    #[must_use]
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::NoReply { .. } => "timeout",
            Self::Da(error) => error.reason(),
            Self::Sign(_) => "signer",
            Self::Record(_) => "not_recorded",
            Self::Engine(_) => "engine",
            Self::Store(_) => "store",
        }
    }
}

/// A submission that was passed to the DA actor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    /// The DA height before the submission, if known.
    pub since: Option<DaHeight>,
    /// The block height of the first blob.
    pub first: Height,
    pub last: Height,
    /// Number of blobs.
    pub blobs: usize,
    /// Total size of the blobs.
    pub bytes: usize,
}

/// A failed attempt.
#[derive(Debug)]
pub(crate) struct Failed {
    pub error: Error,
    /// The submission, if one was sent. It may reach DA despite the error.
    pub sent: Option<Sent>,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self { error, sent: None }
    }
}

impl From<StoreError> for Failed {
    fn from(error: StoreError) -> Self {
        Error::Store(error).into()
    }
}

/// The outcome of a lane's step.
#[derive(Debug)]
pub(crate) enum Posted {
    /// There is nothing to post.
    Nothing,
    /// DA was searched for the blobs of an unconfirmed submission.
    Searched {
        /// Number of blocks found and recorded.
        found: u64,
        /// The last DA height searched.
        to: DaHeight,
        /// The DA head.
        head: DaHeight,
        /// Whether the first blob was not found. The submission may then still be in flight.
        missing: bool,
    },
    /// DA was checked for lost blobs. Any loss has been recorded in the log.
    Verified {
        /// The range of lost blocks, if any.
        lost: Option<(Height, Height)>,
    },
    /// The check for lost blobs failed.
    Unverified(Error),
    /// A range of blocks is on DA and recorded in the log.
    Range {
        range: Submitted,
        /// Number of blobs. Zero for a data range of empty blocks.
        blobs: usize,
        /// Total size of the blobs.
        bytes: usize,
        /// The commitments of the first few blobs, for the submission's report in the journal.
        commitments: Vec<Hash>,
        /// Whether the range ended at one of the size limits of a submission. More blocks may then be ready.
        full: bool,
        /// The DA height of the previous range. Set only if this range has a lower DA height, which means
        /// that DA was reset or rolled back.
        went_back: Option<DaHeight>,
    },
}

/// The blocks that an attempt covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// The blocks that follow the last block recorded as posted.
    Next,
    /// A range that DA has lost.
    Lost(Height, Height),
}

impl Target {
    /// Returns the block below the target's. `posted_to` is the lane's highest block on DA.
    pub(super) fn block_before(self, posted_to: Height) -> Height {
        match self {
            Self::Next => posted_to,
            Self::Lost(from, _) => from.previous(),
        }
    }
}

/// A block height and its blob. An empty block has no blob in the data lane.
pub(super) type Item = (Height, Option<Bytes>);

/// The inputs of one step of a lane.
#[derive(Clone, Debug)]
pub(crate) struct Posting {
    pub(super) config: Config,
    pub(super) links: Links,
    pub(super) reader: Reader,
    pub(super) grant: Grant,
    pub(super) lane: Lane,
    pub(super) target: Target,
    pub(super) max_blobs: usize,
    pub(super) max_bytes: usize,
    /// The DA head, if it was observed recently.
    pub(super) head: Option<DaHeight>,
    pub(super) last_blob: LastBlob,
    pub(super) signatures: SignatureCache,
    /// Whether the previous attempt failed.
    pub(super) has_failed: bool,
    pub(super) patience: Patience,
    /// Set if the DA layer enforces timeout heights.
    pub(super) submit_until: Option<Recipient<SubmitUntil>>,
    pub(super) tracking: Option<Tracking>,
    pub(super) timeouts: Timeouts,
    /// Held by the lane whose submission with a timeout height is in flight.
    pub(super) account: Rc<Mutex<()>>,
    pub(super) permits: Permits,
    pub(super) last_fee: Option<Fee>,
}

impl Posting {
    /// Posts the next range, records it, and fills in the terms of the submission.
    ///
    /// # Errors
    ///
    /// Returns an error if DA, the signer, the engine, the store or Raft fails. If `Failed::sent` is set, the
    /// range may be on DA anyway.
    pub(super) async fn post(mut self, terms: &mut Terms) -> Result<Posted, Failed> {
        // After a failure, probe DA first, so that no blobs are read and signed while it is unreachable.
        if self.has_failed {
            self.head = Some(self.head().await?.height);
        }
        let (items, full) = self.next_items().await?;
        let (Some(first), Some(last)) = (items.first(), items.last()) else {
            self.include().await?;
            return Ok(Posted::Nothing);
        };
        let from = first.0;
        let to = last.0;
        let first = items.iter().find(|(_, blob)| blob.is_some()).map_or(from, |(height, _)| *height);
        let blobs: Vec<Blob> = items
            .into_iter()
            .filter_map(|(_, data)| Some(Blob { namespace: self.namespace(), data: data? }))
            .collect();
        let count = blobs.len();
        let bytes = blobs.iter().map(|blob| blob.data.len()).sum();
        let commitments = if self.links.report.is_some() { commitments(&blobs) } else { vec![] };
        let before = self.reader.da_height(self.lane, self.posted_height())?;
        let began = tokio::time::Instant::now();
        let mut sent = None;
        let da_height = if blobs.is_empty() {
            let da_height = self.reader.last_da_height()?;
            self.note_idle(da_height).await?;
            da_height
        } else {
            let submission = sent.insert(Sent { since: None, first, last: to, blobs: count, bytes });
            self.send(blobs, from, submission, terms).await?
        };
        fail::fail_point!("da.after_submit");
        let range = Submitted { lane: self.lane, from, to, da_height };
        super::spans::submitted(range, count, began);
        if planted(Mutation::NoDaReceipt) {
            return Ok(Posted::Nothing);
        }
        // Both entries share a quorum round. The second is refused unless the first is applied, and is repeated below.
        let progress = self.reader.da_progress();
        let other = if self.lane == Lane::Header { progress.data } else { progress.headers };
        let (recorded, _) =
            futures::join!(self.record(Command::Submitted(range)), self.include_up_to(to.min(other)));
        recorded.map_err(|error| Failed { error, sent })?;
        fail::fail_point!("da.after_record");
        self.include().await?;
        fail::fail_point!("da.after_include");
        let went_back = before.filter(|before| sent.is_some() && da_height < *before);
        Ok(Posted::Range { range, blobs: count, bytes, commitments, full, went_back })
    }

    pub(super) async fn head(&self) -> Result<DaHead, Error> {
        let head = self.links.head.send(GetDaHead).timeout(self.config.submit_within).await;
        Ok(head.map_err(|source| Error::NoReply { callee: Error::DA_LAYER, source })??)
    }

    pub(super) fn namespace(&self) -> Namespace {
        match self.lane {
            Lane::Header => self.config.header_namespace,
            Lane::Data => self.config.data_namespace,
        }
    }

    pub(super) fn posted_height(&self) -> Height {
        posted_height(&self.reader, self.lane)
    }

    /// Builds the blobs of the next executed and signed blocks, up to the limits of one submission. Also
    /// returns whether a limit was reached.
    pub(super) async fn next_items(&self) -> Result<(Vec<Item>, bool), Error> {
        // Blocks that waited behind a slow one could miss the deadline of its forced transactions.
        let executed = tokio::select! {
            biased;
            position = self.links.position.send(GetPosition).timeout(self.config.reply_within) => {
                position.map_err(|source| Error::NoReply { callee: "engine", source })??.height
            }
            work = self.patience.slow_block() => {
                if planted(Mutation::PostSlowBlock) { work.height } else { work.height.previous() }
            }
        };
        let executed =
            if planted(Mutation::PostBeforeExecution) { self.reader.tip().height } else { executed };
        let (height, last) = match self.target {
            Target::Next => {
                (self.posted_height().max(self.reader.initial_height().previous()).next(), executed)
            }
            // The data of pruned blocks cannot be posted again.
            Target::Lost(from, to) if self.lane == Lane::Data => {
                (from.max(self.reader.pruned().next()), to.min(executed))
            }
            Target::Lost(from, to) => (from, to.min(executed)),
        };
        self.blobs(height, last).await
    }

    pub(super) async fn record(&self, command: Command) -> Result<(), Error> {
        let record = Record { grant: self.grant, command };
        let recorded = self.links.record.send(record).timeout(self.config.reply_within).await;
        Ok(recorded.map_err(|source| Error::NoReply { callee: "raft", source })??)
    }

    /// Records in the log that blocks are included, up to the highest block that both lanes have posted.
    pub(super) async fn include(&self) -> Result<(), Error> {
        let progress = self.reader.da_progress();
        self.include_up_to(progress.headers.min(progress.data)).await
    }

    async fn include_up_to(&self, both: Height) -> Result<(), Error> {
        let progress = self.reader.da_progress();
        if both > progress.included {
            self.record(Command::Included(both)).await?;
            super::spans::included(progress.included.next(), both);
        }
        Ok(())
    }
}

/// Returns the lane's highest block on DA.
pub(super) fn posted_height(reader: &Reader, lane: Lane) -> Height {
    let progress = reader.da_progress();
    match lane {
        Lane::Header => progress.headers,
        Lane::Data => progress.data,
    }
}

/// Maximum number of bytes hashed for a report. The limit is low because the DA client also hashes every
/// blob, so the hashing here is duplicate work.
const MAX_HASHED_BYTES: usize = 256 << 10;

/// Computes the commitments of the first few blobs, for the report.
fn commitments(blobs: &[Blob]) -> Vec<Hash> {
    let mut hashed = 0;
    let affordable = blobs.iter().take(MAX_COMMITMENTS).take_while(|blob| {
        hashed += blob.data.len();
        hashed <= MAX_HASHED_BYTES
    });
    affordable.map(Blob::commitment).collect()
}
