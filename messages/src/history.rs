//! An engine's history: the records that it keeps for each executed block, such as Ethereum's headers and
//! receipts.
//!
//! A state snapshot holds few of these records or none. A node that starts from one fetches the rest from other
//! nodes, newest first. See `docs/adr/0030-history-backfill.md`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::chain::Block;
use crate::cluster::FetchedBlock;
use crate::engine::EngineError;
use crate::p2p::PeerId;
use crate::settings::Rules;
use crate::types::{Height, StateRoot, Timestamp};

/// Read access to an engine's history.
///
/// The methods may block. They run on other threads while the engine executes blocks.
pub trait EngineHistory: fmt::Debug + Send + Sync {
    /// Returns the heights for which the engine has records.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails, or if the engine has no state at the moment.
    fn range(&self) -> Result<HistoryRange, EngineError>;

    /// Encodes the record of one block for another node. Returns `None` if the record is not stored.
    ///
    /// # Errors
    ///
    /// Returns an error if the store fails.
    fn record(&self, height: Height) -> Result<Option<Bytes>, EngineError>;

    /// Returns an upper bound of the size of a block's record, in bytes. A node buffers no larger reply.
    fn max_record_bytes(&self, height: Height) -> u64 {
        let _ = height;
        256 << 20
    }

    /// Returns whether the state root after a block of this time proves all records in a snapshot of its parent.
    /// Otherwise a restored sequencer takes no snapshot from a peer.
    fn root_proves_records(&self, time: Timestamp) -> bool {
        let _ = time;
        false
    }

    /// Returns the engine's present rules, so that a node can name one that it lacks.
    fn rules(&self) -> Rules {
        Rules::default()
    }

    /// Describes the first receipt in which this engine's record of a block differs from another member's, for a bug
    /// report. The text is public, and is cut after 2 KiB. Returns `None` if the engine cannot compare the records.
    fn describe_difference(&self, block: &Block, own: &[u8], other: &[u8]) -> Option<String> {
        let _ = (block, own, other);
        None
    }

    /// Verifies the records of consecutive blocks. The first block is the one below [`HistoryRange::first`], and
    /// the heights descend. Stores nothing.
    ///
    /// # Errors
    ///
    /// Returns an error for the first record that does not match its block or the record above it.
    fn verify(&self, blocks: &[OldBlock]) -> Result<VerifiedHistory, HistoryError>;
}

/// The heights for which an engine has records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryRange {
    /// The lowest stored record. Records below `first` came with a snapshot, and are not verified yet.
    pub stored: Height,
    /// The lowest verified record.
    pub first: Height,
    /// The last executed block.
    pub last: Height,
}

/// A committed block with an unverified record of its execution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldBlock {
    pub block: Arc<Block>,
    /// The state root after the block, from the next header. `None` if the operator has listed it as wrong.
    pub root: Option<StateRoot>,
    /// The output of [`EngineHistory::record`] on any node.
    pub record: Bytes,
}

/// Verified records in the engine's own encoding, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifiedHistory(pub Vec<Bytes>);

/// The reason why records were not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// The record is not the one that this engine's newer records refer to. Either node may be the wrong one.
    #[error("the record of block {0} is not an ancestor of this node's records")]
    OtherBlock(Height),
    /// The record is malformed, or does not match its own commitments. No honest node sends it.
    #[error("the record of block {height} is invalid: {reason}")]
    Invalid { height: Height, reason: String },
    /// This engine's newer records refer to the record, but it contradicts the committed chain. The snapshot that
    /// the engine started from was therefore forged.
    #[error("the engine's block {height} contradicts the chain: {reason}")]
    Contradiction { height: Height, reason: String },
    /// The engine or its store failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
}

/// Get read access to the engine's history. The reply is `None` if the engine keeps none.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<Arc<dyn EngineHistory>>")]
pub struct GetEngineHistory;

/// Add verified records below the engine's first one. Sent by the history actor to the engine.
///
/// The engine ignores records that no longer adjoin its first one, so a duplicate has no effect.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), EngineError>")]
pub struct StoreHistory(pub VerifiedHistory);

/// The content of a [`HistoryItem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Parts {
    /// Only the engine's record, because the requesting node has the block.
    Records,
    RecordsAndBlocks,
}

/// Read this node's history for another node, in descending order of height.
///
/// Sent by Raft and by the peer-to-peer actor to the history actor. The reply ends at a size limit or at the
/// first missing item. It is empty if the node lacks `from` or is busy.
///
/// An item that exceeds the size limit by itself is sent in pieces. A request for piece `n` has the empty range with
/// `down_to = from + 1 + n`, to which earlier versions reply with no items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Message)]
#[rtype(result = "Vec<HistoryItem>")]
pub struct ReadHistory {
    /// The highest height.
    pub from: Height,
    /// The lowest height.
    pub down_to: Height,
    pub parts: Parts,
}

/// The history of one height.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryItem {
    /// The output of [`EngineHistory::record`].
    pub record: Bytes,
    pub block: Option<FetchedBlock>,
}

impl HistoryItem {
    /// Returns the approximate size of the encoded item, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        let block = self.block.as_ref().map(|fetched| &fetched.block);
        self.record.len() + block.map_or(0, |block| block.tx_bytes() + 4 * block.txs().len() + 1024)
    }
}

/// Fetch history from the first node that has it. The reply is unverified, and `None` if no node has it.
///
/// The history actor sends this to the messenger on a member, and to the peer-to-peer actor on a full node.
/// If `wanted` names a piece, the reply is one item, assembled from at most the pieces up to that one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Option<FetchedHistory>")]
pub struct FetchHistory {
    pub wanted: ReadHistory,
    /// The number of failed attempts so far. Each attempt starts with a different node.
    pub attempt: u32,
}

/// One node's reply to [`ReadHistory`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedHistory {
    pub source: HistorySource,
    pub items: Vec<HistoryItem>,
}

/// A node that sent history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistorySource {
    /// A cluster member, by name.
    Member(String),
    Peer(PeerId),
}

impl fmt::Display for HistorySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(name) => name.fmt(f),
            Self::Peer(peer) => peer.fmt(f),
        }
    }
}

/// Get the extent of this node's history. The reply is `None` if the engine keeps none, or cannot be read now.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<HistoryView>")]
pub struct GetHistoryView;

/// Get the extent of each member's history, by name. Members that do not report one are omitted.
///
/// Sent by the admin socket to the messenger.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "BTreeMap<String, HistoryView>")]
pub struct CompareHistory;

/// The extent of a node's history. Members send it to each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryView {
    /// The lowest height from which the node has all blocks and verified records.
    pub first: Height,
    /// The last executed block.
    pub last: Height,
    /// The lowest height within the node's retention limit.
    pub wanted: Height,
    /// The reason why the backfill makes no progress.
    pub trouble: Option<String>,
}

impl HistoryView {
    /// Returns the number of blocks that the node has yet to fetch.
    #[must_use]
    pub const fn left(&self) -> u64 {
        self.first.0.saturating_sub(self.wanted.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::snapshot::{SnapshotAnswer, SnapshotRequest};

    /// These bytes are part of the peer-to-peer protocol.
    #[test]
    fn the_encoding_of_history_between_peers_is_stable() {
        let wanted = ReadHistory { from: Height(300), down_to: Height(7), parts: Parts::RecordsAndBlocks };
        assert_eq!(hex::encode(codec::encode(&SnapshotRequest::History(wanted))), "0102fb2c010701");
        let item = HistoryItem { record: Bytes::from_static(&[5, 6]), block: None };
        assert_eq!(hex::encode(codec::encode(&SnapshotAnswer::History(vec![item]))), "01030102050600");
    }
}
