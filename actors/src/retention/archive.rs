//! The format of an archive, and how to read it. See `docs/adr/0059-archive.md`.
//!
//! ```text
//! head.json, head.copy.json   what the archive holds; written last
//! profile.json, files/HASH    genesis, shared settings and the engine's file
//! blocks/MILLIONS/HEIGHT      a sealed run of signed blocks
//! blocks/newest               the blocks after the last sealed run
//! snapshots/HEIGHT/           a snapshot's folder
//! ```
//!
//! Readers need no listing, and trust nothing: every object has a size limit, and the reader verifies its content.

mod check;
mod later;
mod run;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use baton_messages::codec;
use baton_messages::da_network::MAX_NETWORK_ID_BYTES;
use baton_messages::genesis::Genesis;
use baton_messages::snapshot::{MAX_SNAPSHOT_ANSWER, Offer};
use baton_messages::types::{Hash, Height, Timestamp};
use baton_ports::archive::{ColdObject, Objects};
use baton_storage::RestorePoint;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};

pub use self::check::{Check, Pass};
pub use self::later::Later;
pub(crate) use self::run::Run;
pub(crate) use self::run::{MAX_RUN_BLOCKS, possible_starts, run_name};

/// The format version that this program writes and reads.
pub const FORMAT: u32 = 1;

pub const HEAD: &str = "head.json";
/// An older head, for when [`HEAD`] is lost.
pub const HEAD_COPY: &str = "head.copy.json";
pub const PROFILE: &str = "profile.json";
/// An object that tests the right to write.
pub const PROBE: &str = "probes/write";
pub const NEWEST: &str = "blocks/newest";

/// Maximum size of a head or a profile.
pub const MAX_TEXT_BYTES: usize = 256 << 10;
/// Maximum size of a run or a chunk.
const MAX_OBJECT_BYTES: usize = 64 << 20;

/// Number of chunks that are read or written at once.
pub(crate) const CHUNKS_IN_FLIGHT: usize = 4;

/// A request fails after this time, and one more second for each `MIN_BYTES_PER_SECOND` that it may carry.
const BASE_TIMEOUT: Duration = Duration::from_secs(10);
const MIN_BYTES_PER_SECOND: usize = 256 << 10;

/// Limit of [`Head::idle_time`], for which a restore waits.
const MAX_IDLE_TIME: Duration = Duration::from_secs(600);

/// The reason why an archive cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("cannot reach {name} in the archive: {reason}")]
    Unavailable { name: String, reason: String },
    #[error("{name} in the archive is damaged: {reason}")]
    Damaged { name: String, reason: String },
    #[error("the archive lacks {0}")]
    Missing(String),
    #[error("the archive has format {0}, but this program reads format {FORMAT}: upgrade it")]
    Format(u32),
    #[error("the archive belongs to another chain: give each chain its own archive.url")]
    OtherChain,
    #[error("{0} in the archive is in cold storage: bring it back with the tools of the bucket's provider")]
    Cold(String),
}

impl Error {
    pub fn damaged(name: &str, reason: impl ToString) -> Self {
        Self::Damaged { name: name.to_owned(), reason: reason.to_string() }
    }

    /// Returns whether an object is gone or damaged, so that another attempt would fail too.
    #[must_use]
    pub const fn is_loss(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Missing(_))
    }
}

/// The contents of `head.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub format: u32,
    /// The hash of the genesis, in hex.
    pub genesis: String,
    /// The hash of `profile.json`, in hex.
    pub profile: String,
    /// The address of the last block's proposer, in hex.
    pub proposer: String,
    /// The archive has every block from `first` to `last`. Those up to `sealed` never change their object.
    pub first: Height,
    pub sealed: Height,
    pub last: Height,
    /// The last block that was known to be on DA.
    pub included: Height,
    /// Set during the pass that follows a deleted head. That pass gives up the blocks that remain lost.
    pub repair_from: Option<Height>,
    /// What blocks do not record, as of a recent one.
    pub point: RestorePoint,
    /// The roster's revocations, separated by spaces. The rest of the roster is left out, because it grants access.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub revoked: String,
    /// The former DA namespaces that do not show yet that the chain has moved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved: Vec<String>,
    /// Whether the chain has left its first DA network, so that the present one may lack old blocks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_former_network: bool,
    /// The highest block that DA may lack because the chain has moved. A stored head may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_moved: Option<Height>,
    /// The id of the chain's DA network. A stored head may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub da_network: Option<String>,
    /// Oldest first.
    pub snapshots: Vec<Listed>,
    #[serde(default)]
    pub check: Check,
    /// The time after the last block for which the writer may hold back empty blocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_seconds: Option<u64>,
}

/// A snapshot whose upload is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    pub height: Height,
    /// Time and proposer of the header that commits to the state.
    pub time: Timestamp,
    pub proposer: String,
    /// A restore point at or above `height`, for an archive that loses its newest blocks.
    pub point: RestorePoint,
}

impl Head {
    /// Returns this head if it belongs to the chain.
    ///
    /// # Errors
    ///
    /// Returns `OtherChain` otherwise.
    pub fn of(self, genesis: &Genesis) -> Result<Self, Error> {
        if self.genesis == genesis.hash().to_string() { Ok(self) } else { Err(Error::OtherChain) }
    }

    /// Returns the id of the chain's DA network, unless it is too long to be one.
    #[must_use]
    pub fn named_da_network(&self) -> Option<String> {
        self.da_network.clone().filter(|id| id.len() <= MAX_NETWORK_ID_BYTES)
    }

    /// Returns the time for which this head may stay unchanged while the chain makes empty blocks.
    #[must_use]
    pub fn idle_time(&self) -> Duration {
        Duration::from_secs(self.idle_seconds.unwrap_or(0)).min(MAX_IDLE_TIME)
    }

    /// Returns the snapshots after which the archive has at least `blocks` blocks, newest first.
    pub fn snapshots_below(&self, blocks: u64) -> impl Iterator<Item = &Listed> {
        self.snapshots
            .iter()
            .rev()
            .filter(move |listed| listed.height.0.saturating_add(blocks) <= self.last.0)
    }

    /// Returns the newest restore point that is not above `tip`.
    #[must_use]
    pub fn point_at(&self, tip: Height) -> Option<&RestorePoint> {
        let points = self.snapshots.iter().map(|listed| &listed.point).chain([&self.point]);
        points.filter(|point| point.height <= tip).max_by_key(|point| point.height)
    }
}

/// Returns the name of the engine's file with this hash.
#[must_use]
pub fn file_name(hash: Hash) -> String {
    format!("files/{hash}")
}

pub(crate) fn chunk_name(height: Height, index: u32) -> String {
    format!("snapshots/{height}/{index:06}")
}

/// Returns the names of a snapshot's manifest, and of the header that completes it.
pub(crate) fn offer_names(height: Height) -> [String; 2] {
    ["manifest", "next"].map(|name| format!("snapshots/{height}/{name}"))
}

/// An archive in an object store. Every method fails with [`Error`].
#[derive(Clone, Debug)]
pub struct Archive(pub Arc<dyn Objects>);

impl Archive {
    /// Reads an object of at most `max_bytes`.
    pub async fn get(&self, name: &str, max_bytes: usize) -> Result<Bytes, Error> {
        in_time(name, max_bytes, self.0.get(name, max_bytes))
            .await?
            .ok_or_else(|| Error::Missing(name.to_owned()))
    }

    pub async fn put(&self, name: &str, content: Bytes) -> Result<(), Error> {
        in_time(name, content.len(), self.0.put(name, content)).await
    }

    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        in_time(name, 0, self.0.delete(name)).await
    }

    /// Reads the head, or its copy if it is lost.
    pub async fn head(&self) -> Result<Head, Error> {
        match self.head_in(HEAD).await {
            Err(lost) if lost.is_loss() => {
                self.head_in(HEAD_COPY).await.map_err(|error| if error.is_loss() { lost } else { error })
            }
            head => head,
        }
    }

    /// Reads [`HEAD`] or [`HEAD_COPY`].
    pub async fn head_in(&self, name: &str) -> Result<Head, Error> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let text = self.get(name, MAX_TEXT_BYTES).await?;
        let damaged =
            |error: serde_json::Error| Error::damaged(name, format!("invalid in line {}", error.line()));
        let Versioned { format } = serde_json::from_slice(&text).map_err(damaged)?;
        if format != FORMAT {
            return Err(Error::Format(format));
        }
        let head: Head = serde_json::from_slice(&text).map_err(damaged)?;
        let is_ordered = (Height(1)..=head.last).contains(&head.first) && head.sealed < head.last;
        if is_ordered && i64::try_from(head.last.0).is_ok() {
            Ok(head)
        } else {
            Err(Error::damaged(name, "its heights contradict each other"))
        }
    }

    pub(crate) async fn run_in(&self, name: &str) -> Result<Run, Error> {
        Run::decode(self.get(name, MAX_OBJECT_BYTES).await?).map_err(|reason| Error::damaged(name, reason))
    }

    /// Reads the run that has the block at `height`. The head may be outdated.
    pub async fn run_with(&self, height: Height, head: &Head) -> Result<Run, Error> {
        let newest = (height > head.sealed).then(|| NEWEST.to_owned());
        let mut failure = Error::Missing(format!("block {height}"));
        for name in newest.into_iter().chain(possible_starts(height).map(run_name)) {
            match self.run_in(&name).await {
                Ok(run) if run.has(height) => return Ok(run),
                Ok(_) if name != NEWEST => break,
                Ok(_) | Err(Error::Missing(_)) => {}
                Err(error @ Error::Damaged { .. }) => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    /// Reads a snapshot's manifest and the header after it.
    pub async fn offer(&self, height: Height) -> Result<Offer, Error> {
        let [manifest, next] = offer_names(height);
        let offer = Offer {
            manifest: codec::decode(&self.get(&manifest, MAX_SNAPSHOT_ANSWER).await?)
                .map_err(|error| Error::damaged(&manifest, error))?,
            next: codec::decode(&self.get(&next, MAX_TEXT_BYTES).await?)
                .map_err(|error| Error::damaged(&next, error))?,
        };
        let is_whole = offer.manifest.height == height && offer.is_signed();
        if is_whole { Ok(offer) } else { Err(Error::damaged(&manifest, "no signed header commits to it")) }
    }

    /// Reads a whole snapshot, to find a lost object.
    pub async fn check_snapshot(&self, height: Height) -> Result<(), Error> {
        let chunks = futures::stream::iter((0..).zip(self.offer(height).await?.manifest.chunks)).map(Ok);
        let check = async |(index, hash)| self.chunk(height, index, hash).await.map(drop);
        chunks.try_for_each_concurrent(CHUNKS_IN_FLIGHT, check).await
    }

    /// Reads the chunk of a snapshot that has this hash.
    pub(crate) async fn chunk(&self, height: Height, index: u32, hash: Hash) -> Result<Bytes, Error> {
        let name = chunk_name(height, index);
        let chunk = self.get(&name, MAX_OBJECT_BYTES).await?;
        if Hash::of(&chunk) == hash { Ok(chunk) } else { Err(Error::damaged(&name, "it has another hash")) }
    }
}

/// Runs a request for `name` that carries at most `bytes`.
pub async fn in_time<T>(
    name: &str,
    bytes: usize,
    request: impl Future<Output = io::Result<T>>,
) -> Result<T, Error> {
    let within = BASE_TIMEOUT + Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64);
    let unavailable = |reason: String| Error::Unavailable { name: name.to_owned(), reason };
    match tokio::time::timeout(within, request).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) if error.kind() == io::ErrorKind::FileTooLarge => Err(Error::damaged(name, error)),
        Ok(Err(error)) if error.get_ref().is_some_and(|cause| cause.is::<ColdObject>()) => {
            Err(Error::Cold(name.to_owned()))
        }
        Ok(Err(error)) => Err(unavailable(error.to_string())),
        Err(_) => Err(unavailable(format!("no reply within {within:?}"))),
    }
}
