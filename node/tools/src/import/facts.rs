//! Collects the facts that are checked before this node takes over a chain. They come from the old
//! sequencer's database, key and RPC address, and from the DA layer.

use std::error::Error;
use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use baton_actors::availability::da_reader::DaReader;
use baton_actors::following::da_retriever::decode::{Decoder, Found};
use baton_base::exit::ExitError;
use baton_messages::da::{Blob, DaError, Namespace};
use baton_messages::follow::Piece;
use baton_messages::genesis::Genesis;
use baton_messages::types::{DaHeight, Hash, Height};
use baton_ports::da::DaLayer;
use baton_ports::http;
use baton_runtime::config::Config;
use futures::stream::{Stream, StreamExt};
use rustix::fs::FlockOperation;

use super::judge::Seen;
use super::proposers::Proposers;

/// Timeout of a request.
const REQUEST_WITHIN: Duration = Duration::from_secs(3);

/// Maximum number of DA blocks that `baton import --finish` reads. If more are unread, the operator should
/// start the node, because a running node reads them faster.
const MAX_DA_BLOCKS: u64 = 2_000;

/// Finds the first of `paths` that exists but is unreadable for this user, and returns an error message about
/// it.
#[must_use]
pub(crate) fn hidden<'a>(mut paths: impl Iterator<Item = &'a PathBuf>) -> Option<String> {
    paths.find_map(|path| match File::open(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Some(format!("cannot read {}: {error}; run this as a user with access", path.display()))
        }
        Ok(_) | Err(_) => None,
    })
}

/// Returns the first of `databases` that a process has open.
///
/// ev-node's database locks its directory, and Baton's store locks a `LOCK` file. This function tests both
/// locks and writes nothing.
#[must_use]
pub(crate) fn in_use(databases: &[PathBuf]) -> Option<PathBuf> {
    databases.iter().find(|path| is_locked(path)).cloned()
}

fn is_locked(path: &Path) -> bool {
    let directory = File::open(path).is_ok_and(|directory| {
        rustix::fs::flock(&directory, FlockOperation::NonBlockingLockShared)
            == Err(rustix::io::Errno::WOULDBLOCK)
    });
    let lock = File::options().read(true).write(true).open(path.join("LOCK"));
    directory
        || lock.is_ok_and(|lock| {
            let held = rustix::fs::fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive);
            matches!(held, Err(rustix::io::Errno::WOULDBLOCK | rustix::io::Errno::ACCESS))
        })
}

/// The state of the old sequencer, as seen at its RPC address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Old {
    /// A server replies, or at least accepts connections.
    Answers,
    /// The machine refuses connections.
    Stopped,
    /// The state is unknown, for the given reason. A failed name lookup or an unreachable machine does not
    /// prove that the process has stopped.
    Unknown(String),
}

/// Probes the health endpoint at the old sequencer's RPC address.
pub(crate) async fn old_sequencer(address: &str) -> Old {
    // Separate timeouts distinguish an unreachable server from one that accepts a connection but never
    // replies. A redirect is not followed, because a refusal at its target would look like a stop.
    let client =
        http::builder(http::Proxy::Never).timeout(REQUEST_WITHIN * 2).connect_timeout(REQUEST_WITHIN).build();
    let client = match client {
        Ok(client) => client,
        Err(error) => return Old::Unknown(error.to_string()),
    };
    match client.get(format!("http://{address}/health/live")).send().await {
        Ok(_) => Old::Answers,
        Err(error) if error.is_builder() => Old::Unknown(format!("{address} is not an address")),
        // A server that accepts a connection but does not reply is still running.
        Err(error) if !error.is_connect() => Old::Answers,
        Err(error) if is_refused(&error) => Old::Stopped,
        Err(error) => Old::Unknown(format!("{address} cannot be reached: {}", innermost(&error))),
    }
}

fn is_refused(error: &reqwest::Error) -> bool {
    causes(error).any(|cause| {
        let cause = cause.downcast_ref::<io::Error>();
        cause.is_some_and(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
    })
}

fn innermost(error: &reqwest::Error) -> String {
    causes(error).last().map_or_else(|| error.to_string(), ToString::to_string)
}

/// Iterates over an error and its chain of causes.
fn causes(error: &reqwest::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    let error: &(dyn Error + 'static) = error;
    std::iter::successors(Some(error), |error| (*error).source())
}

/// Scans DA for the chain's blocks, starting at DA height `from`. The result shows whether DA has any block
/// above this node's last one.
pub(crate) async fn seen_on_da(
    config: &Config,
    genesis: &Genesis,
    da: &dyn DaLayer,
    from: DaHeight,
    proposers: &Proposers,
) -> Vec<Seen> {
    let blocks = newest(config, da).await.and_then(|newest| unread(from, newest));
    let shown = match blocks {
        Ok(blocks) => shown_in(config, genesis, da, blocks, proposers).await,
        Err(gap) => return vec![Seen::Silent(gap.to_string())],
    };
    let gap = shown.gap(proposers.last.0).map(|gap| Seen::Silent(gap.to_string()));
    std::iter::once(Seen::Highest(shown.header)).chain(gap).collect()
}

fn limit(config: &Config) -> Duration {
    REQUEST_WITHIN.max(config.da.request_timeout)
}

/// Returns the height of the newest DA block.
///
/// # Errors
///
/// Returns `Gap::NoHead` if the DA node fails or does not reply.
pub(crate) async fn newest(config: &Config, da: &dyn DaLayer) -> Result<DaHeight, Gap> {
    let head = tokio::time::timeout(limit(config), da.head()).await;
    let head = head.map_err(|_| Gap::NoHead(NO_REPLY.to_owned()))?;
    Ok(head.map_err(|error| Gap::NoHead(error.to_string()))?.height)
}

const NO_REPLY: &str = "the DA node does not reply";

/// Maximum number of concurrent requests for DA blocks.
const IN_FLIGHT: usize = 8;
/// Number of unreadable DA blocks after which the scan stops.
const MAX_UNREADABLE: u32 = 16;

/// A reason why DA may hold later blocks than the scan found.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Gap {
    /// DA has a block's data but not its header. The key signs the header before the data, so a signed header
    /// for that block must exist, unless the data is a forgery under the data key.
    #[error("DA has the data of block {0}, but not its header")]
    NoHeader(Height),
    /// A header of an unknown key extends the last block, and the engine cannot name the next proposer.
    #[error(
        "the unknown key {address} has signed block {height}, and the chain may have rotated to that key"
    )]
    UnknownKey {
        height: Height,
        /// The key's address in hex.
        address: String,
    },
    /// Several DA nodes serve the configured address. One of them reported this DA block as its head. The
    /// request for the block reached another DA node, which does not have the block yet.
    #[error("DA block {0} has not reached all DA nodes yet")]
    Spreading(DaHeight),
    /// A DA block could not be read.
    #[error("DA block {height} cannot be read: {error}")]
    Unreadable {
        /// The first unreadable DA block that was encountered.
        height: DaHeight,
        /// The DA node's error.
        error: DaError,
    },
    /// The DA node lacks blocks that this node has seen.
    #[error(
        "DA's newest block is {head}, but this node knows block {known}: the DA node lags, or serves another DA layer"
    )]
    Behind {
        /// The DA node's newest block.
        head: DaHeight,
        /// A later DA block. This node has already read it, or has posted blobs to it.
        known: DaHeight,
    },
    /// More than `MAX_DA_BLOCKS` DA blocks are unread. The operator should start the node, which reads them
    /// faster.
    #[error("{0} DA blocks are still to be read: start the node again to read them")]
    Backlog(u64),
    /// No DA node is configured, or the DA node does not report its head.
    #[error("{0}")]
    NoHead(String),
}

/// The result of a DA scan: the highest header and the highest data that the proposer has signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Shown {
    /// The highest header.
    pub header: Option<(Height, Hash)>,
    /// The height of the highest signed data. It may exceed the height of `header`, because a block's data
    /// can reach DA before its header.
    data: Option<Height>,
    /// A reason why DA may have more blocks.
    pub unread: Option<Gap>,
}

impl Shown {
    /// Returns an empty result, with the reason why DA was not read.
    pub(crate) fn nothing(why: Gap) -> Self {
        Self { unread: Some(why), ..Self::default() }
    }

    /// Returns the height of a block whose data is on DA but whose header is not. Only blocks above `last`
    /// count. Such a block was signed, but cannot be restored from DA.
    pub(crate) fn headless(&self, last: Height) -> Option<Height> {
        let seen = last.max(self.header.map_or(Height(0), |(height, _)| height));
        self.data.filter(|height| *height > seen)
    }

    /// Returns a reason why blocks above `last` may exist, even though the scan found no header for them.
    fn gap(&self, last: Height) -> Option<Gap> {
        self.headless(last).map(Gap::NoHeader).or_else(|| self.unread.clone())
    }

    fn add(&mut self, piece: &Piece, proposers: &Proposers) {
        match piece {
            // Anyone can post a header with the proposer's address and a different key.
            Piece::Header(signed) if signed.verify_signer().is_ok() => {
                let (header, height) = (&signed.header, signed.header.height);
                if proposers.signs_header(&header.proposer_address, height) {
                    self.header =
                        self.header.filter(|known| known.0 >= height).or(Some((height, header.hash())));
                } else if proposers.may_be_next(header) {
                    let address = hex::encode(&header.proposer_address);
                    self.unread = Some(Gap::UnknownKey { height, address });
                }
            }
            Piece::Posted { data, key } => {
                let height = data.metadata.as_ref().map(|metadata| metadata.height);
                self.data = self.data.max(height.filter(|height| proposers.signs_data(*key, *height)));
            }
            Piece::Header(_) | Piece::Checked(_) | Piece::Data(_) => {}
        }
    }
}

/// Scans the given DA blocks for signed headers and data. An unreadable block does not invalidate the
/// findings from the other blocks.
pub(crate) async fn shown_in(
    config: &Config,
    genesis: &Genesis,
    da: &dyn DaLayer,
    blocks: RangeInclusive<u64>,
    proposers: &Proposers,
) -> Shown {
    let (chain, proposer) = (genesis.chain_id.clone(), genesis.proposer_address.clone());
    let mut decoder = Decoder::new(chain, proposer, config.da.max_blob_bytes.max(8 << 20)).any_key();
    let namespaces = [Namespace::of(&config.da.namespace), Namespace::of(&config.da.data_namespace)];
    let da = DaReader::direct(da, &namespaces, limit(config));
    // Read the newest blocks first, because the DA node may have pruned many of the oldest.
    shown(&mut decoder, proposers, da.blocks(blocks.rev(), IN_FLIGHT)).await
}

async fn shown(
    decoder: &mut Decoder,
    proposers: &Proposers,
    answers: impl Stream<Item = (DaHeight, Result<Vec<Blob>, DaError>)>,
) -> Shown {
    let mut answers = pin!(answers);
    let (mut shown, mut unread) = (Shown::default(), 0);
    while let Some((height, blobs)) = answers.next().await {
        match blobs {
            Ok(blobs) => {
                for blob in blobs {
                    if let Found::Piece(piece) = decoder.read(height, &blob) {
                        shown.add(&piece, proposers);
                    }
                }
            }
            // The DA node that replied does not have this block yet, so a different DA node must have
            // reported the head. The replying node may be many blocks behind, so keep reading the older
            // blocks.
            Err(DaError::FromTheFuture(_)) => {
                shown.unread.get_or_insert(Gap::Spreading(height));
            }
            Err(error) => {
                // All older blocks are pruned too.
                unread = if matches!(error, DaError::Pruned(_)) { MAX_UNREADABLE } else { unread + 1 };
                shown.unread.get_or_insert(Gap::Unreadable { height, error });
                if unread == MAX_UNREADABLE {
                    break;
                }
            }
        }
    }
    shown
}

/// Returns the range of DA blocks that have not been read yet.
///
/// Fails if the DA head is below a DA block that this node has already read. In that case the DA node lags or
/// serves another network, so its replies cannot prove that the chain has no later blocks.
fn unread(from: DaHeight, head: DaHeight) -> Result<RangeInclusive<u64>, Gap> {
    let from = from.0.max(1);
    if head.0.saturating_add(1) < from {
        return Err(Gap::Behind { head, known: DaHeight(from - 1) });
    }
    if head.0.saturating_sub(from) > MAX_DA_BLOCKS {
        return Err(Gap::Backlog(head.0 - from));
    }
    Ok(from..=head.0)
}

/// Returns the first DA height to read. The node read all lower heights while it followed the chain.
///
/// # Errors
///
/// Returns an error if the store is not following a chain.
pub(crate) fn cursor(reader: &baton_storage::Reader) -> Result<DaHeight, ExitError> {
    reader.follow().map(|record| record.cursor).ok_or_else(|| {
        ExitError::config("this store follows no chain: it was not created by `baton import --from`")
    })
}

#[cfg(test)]
mod gateway_tests;
#[cfg(test)]
mod tests;
