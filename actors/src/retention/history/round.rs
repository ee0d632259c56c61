//! One round of the backfill: plans a batch, fetches it, verifies it and stores it.

use std::sync::Arc;
use std::time::Duration;

use actix::{MailboxError, Recipient};
use baton_messages::chain::Block;
use baton_messages::cluster::FetchedBlock;
use baton_messages::engine::EngineError;
use baton_messages::history::{
    EngineHistory, FetchHistory, FetchedHistory, HistoryError, HistorySource, HistoryView, OldBlock, Parts,
    ReadHistory, StoreHistory, VerifiedHistory,
};
use baton_messages::p2p::FetchHeaders;
use baton_messages::types::Height;
use baton_storage::{Backfill, BackfillError, Filler, Reader, StoreError};
use bytes::Bytes;
use prometheus_client::encoding::EncodeLabelSet;
use tokio::time::Instant;
use tracing::warn;

use super::Config;
use super::plan::{self, MAX_BYTES, MAX_TXS, Watermarks};
use super::replay::{self, ReplayHistory, read_records};
use crate::retention::old_blocks::{DataLink, Flaw, is_forged, linked, parent_hash, signer_of};
use crate::support::blocking::blocking;
use crate::support::history_pieces;

/// Timeout for a fetch, which may try several nodes, and for the engine's write.
const REPLY_TIMEOUT: Duration = Duration::from_secs(180);

/// The result of a successful round.
#[derive(Debug)]
pub(super) enum Outcome {
    /// There is nothing to fetch now.
    Idle,
    Stored {
        blocks: u64,
        /// The duration of the round, without the wait for another node.
        worked: Duration,
    },
}

/// The reason why a round failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("no reachable node serves the history of block {0}")]
    NoSource(Height),
    #[error("no reachable node serves the history of block {0}, and the archive cannot be replayed: {1}")]
    Replay(Height, replay::Error),
    #[error("{from} has another history at block {height}")]
    OtherBlock { from: HistorySource, height: Height },
    #[error("{from} sent invalid history: {reason}")]
    Invalid { from: HistorySource, reason: String },
    #[error("this node started from a forged snapshot: {0}")]
    Forged(HistoryError),
    /// This node's store, engine or one of its actors failed.
    #[error("{0}")]
    Local(String),
}

impl From<EngineError> for Error {
    fn from(error: EngineError) -> Self {
        Self::Local(error.to_string())
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::Local(error.to_string())
    }
}

impl From<MailboxError> for Error {
    fn from(error: MailboxError) -> Self {
        Self::Local(format!("no reply: {error}"))
    }
}

/// Label for the cause of a failed round.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Cause {
    /// `no_source`, `other_block`, `invalid`, `forged_snapshot` or `local`.
    pub cause: &'static str,
}

impl Error {
    pub(super) const fn cause(&self) -> Cause {
        let cause = match self {
            Self::NoSource(_) | Self::Replay(..) => "no_source",
            Self::OtherBlock { .. } => "other_block",
            Self::Invalid { .. } => "invalid",
            Self::Forged(_) => "forged_snapshot",
            Self::Local(_) => "local",
        };
        Cause { cause }
    }
}

/// This node's blocks and records.
#[derive(Clone, Debug)]
pub(super) struct Local {
    pub(super) config: Config,
    pub(super) engine: Arc<dyn EngineHistory>,
    pub(super) reader: Reader,
    pub(super) filler: Filler,
    /// Whether the node is a restored sequencer, which stores no block with an unproven link.
    pub(super) is_restore: bool,
}

/// The work of a round.
enum Batch {
    /// Records that came with the snapshot, and passed verification.
    Verified(VerifiedHistory),
    /// A request for other nodes, with the blocks that this node has for it.
    Missing(ReadHistory, Vec<Arc<Block>>),
}

/// The sources of a round, in the order in which they are asked.
pub(super) struct Sources {
    /// The members, or a full node's peers.
    pub(super) nodes: Option<Recipient<FetchHistory>>,
    /// A member's peers.
    pub(super) peers: Option<Recipient<FetchHistory>>,
    pub(super) replay: Option<Recipient<ReplayHistory>>,
}

/// Returns the name under which the replay's records are verified.
pub(super) fn replay_source() -> HistorySource {
    HistorySource::Member("the replay of the archive".to_owned())
}

/// Requests a batch from other nodes.
async fn fetch_from(
    link: Option<&Recipient<FetchHistory>>,
    local: &Local,
    wanted: ReadHistory,
    attempt: u32,
) -> Result<Option<FetchedHistory>, MailboxError> {
    let Some(link) = link else { return Ok(None) };
    let fetched = link.send(FetchHistory { wanted, attempt }).timeout(REPLY_TIMEOUT).await?;
    if fetched.is_some() {
        return Ok(fetched);
    }
    // The first item may be too large for one reply.
    let (wanted, within) = history_pieces::up_to(wanted, local.engine.max_record_bytes(wanted.from));
    link.send(FetchHistory { wanted, attempt }).timeout(REPLY_TIMEOUT + within).await
}

pub(super) async fn run(
    local: Local,
    sources: Sources,
    headers: Option<Recipient<FetchHeaders>>,
    store: Recipient<StoreHistory>,
    attempt: u32,
) -> Result<Outcome, Error> {
    let completion = local.reader.completion();
    let mut began = Instant::now();
    let planner = local.clone();
    let verified = match blocking(completion, move || planner.plan()).await? {
        None => return Ok(Outcome::Idle),
        Some(Batch::Verified(verified)) => verified,
        Some(Batch::Missing(wanted, blocks)) => {
            let mut fetched = fetch_from(sources.nodes.as_ref(), &local, wanted, attempt).await?;
            // A member's reserves supply only records, which its stored blocks prove.
            let has_blocks = wanted.parts == Parts::Records;
            if has_blocks && fetched.is_none() {
                fetched = fetch_from(sources.peers.as_ref(), &local, wanted, attempt).await?;
            }
            // A full node takes the blocks too, because it can fetch the keys that verify them.
            let may_replay = has_blocks || headers.is_some();
            if let Some(replay) = sources.replay.as_ref().filter(|_| may_replay && fetched.is_none()) {
                began = Instant::now();
                let items = replay.send(ReplayHistory(wanted)).timeout(REPLY_TIMEOUT).await?;
                let Some(items) = items.map_err(|error| Error::Replay(wanted.from, error))? else {
                    return Ok(Outcome::Stored { blocks: 0, worked: began.elapsed() });
                };
                fetched = Some(FetchedHistory { source: replay_source(), items });
            }
            let fetched = fetched.ok_or(Error::NoSource(wanted.from))?;
            let top = fetched.items.first().and_then(|item| item.block.as_ref());
            if let (Some(headers), Some(top)) = (&headers, top) {
                local.learn_key(&top.block, &fetched.source, headers).await?;
            }
            began = Instant::now();
            blocking(completion, move || local.accept(wanted, blocks, fetched)).await?
        }
    };
    let blocks = verified.0.len() as u64;
    if blocks > 0 {
        store.send(StoreHistory(verified)).timeout(REPLY_TIMEOUT).await??;
    }
    Ok(Outcome::Stored { blocks, worked: began.elapsed() })
}

impl Local {
    fn wanted(&self) -> Height {
        plan::wanted(self.reader.floor(), self.reader.tip().height, self.config.keep_blocks)
    }

    /// Returns the extent of the history, or `None` if the engine cannot be read.
    pub(super) async fn view(self) -> Option<HistoryView> {
        blocking(self.reader.completion(), move || {
            let range = self.engine.range().ok()?;
            let first = range.first.max(self.reader.first_height_with_body());
            Some(HistoryView { first, last: range.last, wanted: self.wanted(), trouble: None })
        })
        .await
    }

    fn plan(&self) -> Result<Option<Batch>, Error> {
        // The engine has no state while it starts or installs a snapshot. It reports its own failures.
        let Ok(range) = self.engine.range() else { return Ok(None) };
        let now = Watermarks {
            tip: self.reader.tip().height,
            wanted: self.wanted(),
            first_record: range.first,
            first_body: self.reader.first_height_with_body(),
            pruned: self.reader.pruned(),
        };
        let Some(wanted) = plan::next(&now) else { return Ok(None) };
        if wanted.parts == Parts::RecordsAndBlocks {
            return Ok(Some(Batch::Missing(wanted, vec![])));
        }
        let blocks = self.stored_blocks(wanted)?;
        let Some(down_to) = blocks.last().map(|block| block.height()) else { return Ok(None) };
        if wanted.from >= range.stored {
            let records = read_records(&*self.engine, wanted.from, down_to)?;
            match self.engine.verify(&self.pair(&blocks, records)?) {
                Ok(verified) if !verified.0.is_empty() => return Ok(Some(Batch::Verified(verified))),
                Err(error @ HistoryError::Contradiction { .. }) => return Err(Error::Forged(error)),
                Err(HistoryError::Engine(error)) => return Err(error.into()),
                Err(error @ (HistoryError::Invalid { .. } | HistoryError::OtherBlock(_))) => {
                    warn!(%error, "the snapshot has a false record: fetching it from another node");
                }
                Ok(_) => {}
            }
        }
        Ok(Some(Batch::Missing(ReadHistory { down_to, ..wanted }, blocks)))
    }

    /// Reads the blocks of a batch, up to its limits.
    fn stored_blocks(&self, wanted: ReadHistory) -> Result<Vec<Arc<Block>>, StoreError> {
        let mut blocks = vec![];
        let mut bytes = 0;
        let mut txs = 0;
        for height in (wanted.down_to.0..=wanted.from.0).rev() {
            let Some(block) = self.reader.block(Height(height))? else { break };
            bytes += block.tx_bytes();
            txs += block.txs().len();
            blocks.push(block);
            if bytes >= MAX_BYTES || txs >= MAX_TXS {
                break;
            }
        }
        Ok(blocks)
    }

    /// Pairs committed blocks, newest first, with their records and state roots.
    fn pair(&self, blocks: &[Arc<Block>], records: Vec<Bytes>) -> Result<Vec<OldBlock>, Error> {
        let Some(above) = blocks.first().map(|block| block.height().next()) else { return Ok(vec![]) };
        let header = self.reader.header(above)?;
        let header = header.ok_or_else(|| Error::Local(format!("header {above} is not stored")))?;
        let wrong_roots = self.reader.wrong_roots();
        let mut root = wrong_roots.root_before(&header);
        let pair = |(block, record): (&Arc<Block>, Bytes)| {
            let root = std::mem::replace(&mut root, wrong_roots.root_before(block.header()));
            OldBlock { block: Arc::clone(block), root, record }
        };
        Ok(blocks.iter().zip(records).map(pair).collect())
    }

    fn knows_key(&self, block: &Block) -> bool {
        signer_of(&self.config.signer, &self.reader, block.header()).is_some()
    }

    /// Fetches the public key of a block's proposer if it is unknown. History has no keys, but headers do.
    async fn learn_key(
        &self,
        block: &Block,
        from: &HistorySource,
        headers: &Recipient<FetchHeaders>,
    ) -> Result<(), Error> {
        if self.knows_key(block) {
            return Ok(());
        }
        let height = block.height();
        // Only the proposers of committed blocks may enter the table of keys.
        if self.reader.header(height.next())?.as_ref().and_then(parent_hash) != Some(block.hash()) {
            return Err(Error::Invalid {
                from: from.clone(),
                reason: format!("block {height} is not in the chain"),
            });
        }
        let fetched = headers.send(FetchHeaders { from: height, count: 1 }).timeout(REPLY_TIMEOUT).await?;
        for given in fetched.unwrap_or_default() {
            if given.item.signed.signer.address == block.header().proposer_address {
                self.filler.note_signer(&given.item.signed.signer)?;
            }
        }
        if self.knows_key(block) { Ok(()) } else { Err(Error::NoSource(height)) }
    }

    /// Verifies a reply and stores its blocks. Returns the records that the engine lacks.
    fn accept(
        &self,
        wanted: ReadHistory,
        stored: Vec<Arc<Block>>,
        fetched: FetchedHistory,
    ) -> Result<VerifiedHistory, Error> {
        let FetchedHistory { source: from, items } = fetched;
        let items = items.into_iter().zip(wanted.down_to.0..=wanted.from.0);
        let (records, sent): (Vec<_>, Vec<_>) = items.map(|(item, _)| (item.record, item.block)).unzip();
        let blocks = match wanted.parts {
            Parts::Records => stored,
            Parts::RecordsAndBlocks => self.restore(wanted, sent, &from)?,
        };
        let mut old = self.pair(&blocks, records)?;
        let first = self.engine.range()?.first;
        old.retain(|old| old.block.height() < first);
        self.engine.verify(&old).map_err(|error| match error {
            HistoryError::OtherBlock(height) => Error::OtherBlock { from, height },
            HistoryError::Invalid { .. } => Error::Invalid { from, reason: error.to_string() },
            HistoryError::Contradiction { .. } => Error::Forged(error),
            HistoryError::Engine(error) => error.into(),
        })
    }

    /// Stores fetched blocks, if they are the wanted part of the committed chain.
    fn restore(
        &self,
        ReadHistory { from: top, down_to, .. }: ReadHistory,
        sent: Vec<Option<FetchedBlock>>,
        from: &HistorySource,
    ) -> Result<Vec<Arc<Block>>, Error> {
        let invalid = |reason: String| Error::Invalid { from: from.clone(), reason };
        let sent: Option<Vec<_>> = sent.into_iter().collect();
        let sent = sent.filter(|sent| sent.first().is_some_and(|first| first.block.height() == top));
        let sent = sent.ok_or_else(|| invalid(format!("the blocks from {top} downwards are missing")))?;
        let is_member = matches!(from, HistorySource::Member(_)) && *from != replay_source();
        let checked = |FetchedBlock { block, signature, da }| {
            let is_forged = signature.as_ref().is_some_and(|signature| {
                is_forged(&self.config.signer, &self.reader, block.header(), signature)
            });
            // A full node cannot sign the block later, so it takes the block from another peer.
            if is_forged && !is_member {
                return Err(invalid(format!("the signature of block {} is invalid", block.height())));
            }
            let signature = if is_forged { None } else { signature };
            // No header commits to DA heights, so they are accepted only from members.
            let da = if is_member { da } else { None };
            Ok(Backfill { block, signature, da })
        };
        // A peer's batch ends before an unknown key, which the next round fetches. Members are trusted.
        let sent = sent.into_iter().take_while(|sent| is_member || self.knows_key(&sent.block));
        let mut blocks = sent.map(checked).collect::<Result<Vec<_>, _>>()?;
        // The store checks a member's data links itself.
        let link = if self.is_restore { DataLink::Exact } else { DataLink::Unchecked };
        let (count, flaw) = match self.reader.block(top.next())? {
            Some(above) => {
                let parent = parent_hash(above.header()).unwrap_or_default();
                linked(blocks.iter().map(|sent| &*sent.block), (top, parent), down_to, Some(&above), link)
            }
            None => (0, None),
        };
        if let Some(Flaw::Block(height)) = flaw {
            return Err(invalid(format!("block {height} is not in the chain")));
        }
        blocks.truncate(count);
        if self.is_restore && blocks.is_empty() {
            return Err(Error::NoSource(top));
        }
        match self.filler.restore(&blocks) {
            Ok(true) => Ok(blocks.into_iter().map(|restored| restored.block).collect()),
            Ok(false) | Err(BackfillError::Complete) => Ok(vec![]),
            Err(error @ (BackfillError::NotLinked { .. } | BackfillError::Contradiction(_))) => {
                Err(invalid(error.to_string()))
            }
            Err(BackfillError::Store(error)) => Err(error.into()),
        }
    }
}
