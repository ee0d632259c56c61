//! One attempt of one lane: which blobs, their bytes, the submission and its record.

use std::sync::Arc;

use actix::MailboxError;
use baton_messages::chain::{DaHeaderEnvelope, SignedData, SignedHeader};
use baton_messages::command::{Command, DaNote, Lane, Submitted};
use baton_messages::da::{Blob, DaError, DaHead, GetDaHead, Namespace, SubmitBlobs};
use baton_messages::engine::{EngineError, GetPosition};
use baton_messages::mutation::{Mutation, planted};
use baton_messages::raft::{ProposeError, Record};
use baton_messages::report::MAX_COMMITMENTS;
use baton_messages::signer::{SignData, SignEnvelope, SignError};
use baton_messages::types::{DaHeight, Grant, Hash, Height};
use baton_storage::Reader;
use baton_storage::backend::StoreError;
use bytes::Bytes;

use super::last_blob::LastBlob;
use super::{Config, Links};

/// Why nothing was posted, or is not known to be.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No answer in time.
    #[error("no reply from the {callee}: {source}")]
    NoReply {
        /// Who was asked.
        callee: &'static str,
        /// What the mailbox says.
        source: MailboxError,
    },
    /// The DA layer's answer.
    #[error(transparent)]
    Da(#[from] DaError),
    /// The signer's.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// Raft's, about the record.
    #[error("cannot record the DA height in the log: {0}")]
    Record(#[from] ProposeError),
    /// The engine's.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The store's.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Error {
    /// The value of the failure metric's label.
    #[must_use]
    pub fn reason(&self) -> &'static str {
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

/// A submission that was begun.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    /// How far DA was before; `None`: nobody asked.
    pub since: Option<DaHeight>,
    /// The height of the first blob.
    pub first: Height,
    pub last: Height,
    /// How many blobs.
    pub blobs: usize,
    /// How many bytes.
    pub bytes: usize,
}

/// An attempt that came to nothing, as far as anybody knows.
#[derive(Debug)]
pub struct Failed {
    pub error: Error,
    /// What may be on its way to DA all the same.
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

/// What an attempt came to.
#[derive(Debug)]
pub enum Posted {
    /// There is nothing to post.
    Nothing,
    /// DA was searched for blobs it may have taken; so many were found and recorded.
    Searched {
        /// How many.
        found: u64,
        /// Up to this DA height.
        to: DaHeight,
        /// How far DA is.
        head: DaHeight,
        /// The first one is not there: the submission may be on its way.
        missing: bool,
    },
    /// DA was asked whether it holds what it took. What it lacks is noted in the log.
    Verified {
        /// The range that it lacks.
        lost: Option<(Height, Height)>,
    },
    /// DA could not be asked that.
    Unverified(Error),
    /// A range is on DA and recorded.
    Range {
        range: Submitted,
        /// How many blobs; none when all blocks of a data range were empty.
        blobs: usize,
        /// How many bytes.
        bytes: usize,
        /// The commitments of the first blobs.
        commitments: Vec<Hash>,
        /// A limit of one submission ended it: there may be more to post at once.
        full: bool,
        /// DA is not as far as it was when it took the range before, which is this: it began anew, or was put back.
        went_back: Option<DaHeight>,
    },
}

/// Which heights an attempt is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// Those after the last recorded one.
    Next,
    /// A range that DA does not hold any more.
    Lost(Height, Height),
}

/// A height and its blob; empty blocks have none in the data lane.
pub(super) type Item = (Height, Option<Bytes>);

/// One attempt of one lane.
#[derive(Clone, Debug)]
pub struct Posting {
    pub(super) config: Config,
    pub(super) links: Links,
    pub(super) reader: Reader,
    pub(super) grant: Grant,
    pub(super) lane: Lane,
    pub(super) what: What,
    pub(super) max_blobs: usize,
    pub(super) max_bytes: usize,
    /// How far DA is, where an answer of it was recent enough.
    pub(super) head: Option<DaHeight>,
    pub(super) last_blob: LastBlob,
    /// The last attempt failed.
    pub(super) has_failed: bool,
}

impl Posting {
    /// Posts the next range and records it.
    ///
    /// # Errors
    ///
    /// `Failed` when DA, the signer or Raft refuses; the range may be on DA when something was sent.
    pub async fn post(mut self) -> Result<Posted, Failed> {
        // Nothing is read and signed again for a DA layer that is away.
        if self.has_failed {
            self.head = Some(self.head().await?.height);
        }
        let (items, full) = self.next_items().await?;
        let (Some(first), Some(last)) = (items.first(), items.last()) else {
            self.include().await?;
            return Ok(Posted::Nothing);
        };
        let (from, to) = (first.0, last.0);
        let first = items.iter().find(|(_, blob)| blob.is_some()).map_or(from, |(height, _)| *height);
        let blobs: Vec<Blob> = items
            .into_iter()
            .filter_map(|(_, data)| Some(Blob { namespace: self.namespace(), data: data? }))
            .collect();
        let count = blobs.len();
        let bytes = blobs.iter().map(|blob| blob.data.len()).sum();
        let commitments = if self.links.report.is_some() { commitments(&blobs) } else { vec![] };
        let before = self.reader.da_height(self.lane, self.done())?;
        let mut sent = None;
        let da_height = match blobs.is_empty() {
            true => self.reader.da_progress().da_height,
            false => {
                let since = self.announce().await?;
                sent = Some(Sent { since, first, last: to, blobs: count, bytes });
                let failed = |error| Failed { error, sent };
                let submit = SubmitBlobs { grant: self.grant, blobs };
                fail::fail_point!("da.before_submit");
                let taken = self.links.submit.send(submit).timeout(self.config.submit_within).await;
                let taken = taken.map_err(|source| failed(Error::NoReply { callee: "DA layer", source }))?;
                taken.map_err(|error| failed(Error::Da(error)))?
            }
        };
        fail::fail_point!("da.after_submit");
        let range = Submitted { lane: self.lane, from, to, da_height };
        if planted(Mutation::NoDaReceipt) {
            return Ok(Posted::Nothing);
        }
        self.record(Command::Submitted(range)).await.map_err(|error| Failed { error, sent })?;
        fail::fail_point!("da.after_record");
        self.include().await?;
        fail::fail_point!("da.after_include");
        let went_back = before.filter(|before| sent.is_some() && da_height < *before);
        Ok(Posted::Range { range, blobs: count, bytes, commitments, full, went_back })
    }

    /// Records in the log that a submission begins, and with DA at which height: the next leader waits for it. Before the
    /// first range of a lane no recorded height could carry the note, and the next leader waits in any case.
    async fn announce(&self) -> Result<Option<DaHeight>, Error> {
        let done = self.done();
        if self.what == What::Next && done < self.reader.initial_height() {
            return Ok(self.head);
        }
        let since = match self.head {
            Some(head) => head,
            None => self.head().await?.height,
        };
        let (heights, note) = match self.what {
            What::Next => ((done, done), DaNote::Submitting(since)),
            What::Lost(from, to) => ((from, to), DaNote::SubmittingAgain(since)),
        };
        self.record(Command::Submitted(Submitted::noting(self.lane, heights, note))).await?;
        Ok(Some(since))
    }

    pub(super) async fn head(&self) -> Result<DaHead, Error> {
        let head = self.links.head.send(GetDaHead).timeout(self.config.submit_within).await;
        Ok(head.map_err(|source| Error::NoReply { callee: "DA layer", source })??)
    }

    pub(super) fn namespace(&self) -> Namespace {
        match self.lane {
            Lane::Header => self.config.header_namespace,
            Lane::Data => self.config.data_namespace,
        }
    }

    pub(super) fn done(&self) -> Height {
        let progress = self.reader.da_progress();
        match self.lane {
            Lane::Header => progress.headers,
            Lane::Data => progress.data,
        }
    }

    /// The blobs it is about: executed, signed, and within the limits of one submission.
    /// Says whether a limit ended them.
    pub(super) async fn next_items(&self) -> Result<(Vec<Item>, bool), Error> {
        let position = self.links.position.send(GetPosition).timeout(self.config.reply_within).await;
        let executed = position.map_err(|source| Error::NoReply { callee: "engine", source })??.height;
        let executed =
            if planted(Mutation::PostBeforeExecution) { self.reader.tip().height } else { executed };
        let (mut height, last) = match self.what {
            What::Next => (self.done().max(self.reader.initial_height().previous()).next(), executed),
            // Removed blocks cannot be posted again.
            What::Lost(from, to) if self.lane == Lane::Data => {
                (from.max(self.reader.pruned().next()), to.min(executed))
            }
            What::Lost(from, to) => (from, to.min(executed)),
        };
        let (mut items, mut blobs, mut bytes) = (Vec::new(), 0, 0);
        while height <= last {
            if blobs >= self.max_blobs || items.len() >= MAX_HEIGHTS {
                return Ok((items, true));
            }
            let Some(signed) = self.reader.signed_header(height, &self.config.signer)? else { break };
            let blob = match self.lane {
                Lane::Header => Some(self.header_blob(signed).await?),
                Lane::Data => self.data_blob(height).await?,
            };
            if let Some(blob) = &blob {
                if blobs > 0 && bytes + blob.len() > self.max_bytes {
                    return Ok((items, true));
                }
                blobs += 1;
                bytes += blob.len();
            }
            items.push((height, blob));
            height = height.next();
        }
        Ok((items, false))
    }

    async fn header_blob(&self, signed: SignedHeader) -> Result<Bytes, Error> {
        let signed = Arc::new(signed);
        let sign = SignEnvelope { signed: signed.clone() };
        let envelope_signature = self.links.sign_envelope.send(sign).timeout(self.config.reply_within).await;
        let envelope_signature =
            envelope_signature.map_err(|source| Error::NoReply { callee: "signer", source })??;
        let signed = Arc::unwrap_or_clone(signed);
        Ok(DaHeaderEnvelope { signed, envelope_signature }.encode().into())
    }

    async fn data_blob(&self, height: Height) -> Result<Option<Bytes>, Error> {
        let missing = || StoreError::Corrupt(format!("the body of block {height} is missing"));
        let block = self.reader.block(height)?.ok_or_else(missing)?;
        if block.txs().is_empty() {
            return Ok(None);
        }
        let sign = SignData { block: block.clone() };
        let signature = self.links.sign_data.send(sign).timeout(self.config.reply_within).await;
        let signature = signature.map_err(|source| Error::NoReply { callee: "signer", source })??;
        let signer = self.config.signer.clone();
        Ok(Some(SignedData { data: block.data().clone(), signature, signer }.encode().into()))
    }

    pub(super) async fn record(&self, command: Command) -> Result<(), Error> {
        let record = Record { grant: self.grant, command };
        let recorded = self.links.record.send(record).timeout(self.config.reply_within).await;
        Ok(recorded.map_err(|source| Error::NoReply { callee: "raft", source })??)
    }

    /// What both lanes have done is included, and recorded as such.
    pub(super) async fn include(&self) -> Result<(), Error> {
        let progress = self.reader.da_progress();
        let both = progress.headers.min(progress.data);
        if both > progress.included {
            self.record(Command::Included(both)).await?;
        }
        Ok(())
    }
}

/// Bytes that are hashed for a report; the DA client hashes all blobs once more.
const HASHED: usize = 256 << 10;

/// The commitments of the first blobs.
fn commitments(blobs: &[Blob]) -> Vec<Hash> {
    let mut hashed = 0;
    let affordable = blobs.iter().take(MAX_COMMITMENTS).take_while(|blob| {
        hashed += blob.data.len();
        hashed <= HASHED
    });
    affordable.map(Blob::commitment).collect()
}

/// Heights of one data range: bounds the work when most blocks are empty.
const MAX_HEIGHTS: usize = 10_000;
