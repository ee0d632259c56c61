//! Snapshots of the engine's state: manifests, transfer between nodes, and import into the engine.
//!
//! A snapshot holds the state after one block. The next block's header commits to that state, so any node
//! that knows the chain can verify a snapshot. See `docs/adr/0023-state-snapshots.md`.

use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::chain::{Block, SignedHeader};
use crate::codec;
use crate::engine::{EngineError, EnginePosition};
use crate::history::{HistoryItem, ReadHistory};
use crate::settings::Rules;
use crate::types::{Hash, Height, StateRoot};

/// Upper bound on the time that an engine needs to import one record, in microseconds.
const RECORD_ALLOWANCE_MICROS: u64 = 100;

/// The description of a snapshot. Nodes that take a snapshot at the same height produce the same manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The hash of the chain's genesis.
    pub genesis: Hash,
    /// The height of the last block that the state includes.
    pub height: Height,
    /// The header hash of that block.
    pub hash: Hash,
    /// The state root after that block.
    pub root: StateRoot,
    /// The SHA-256 of each chunk, in order.
    pub chunks: Vec<Hash>,
    /// The total size of all chunks.
    pub bytes: u64,
    /// The total number of records in all chunks.
    pub records: u64,
}

impl Manifest {
    /// Returns the snapshot's id. Manifests with the same id have the same chunks.
    #[must_use]
    pub fn id(&self) -> Hash {
        Hash::of(&codec::encode(self))
    }

    /// Returns the time that one step of an import may take beyond the usual timeout. An engine may process all
    /// records in a single step.
    #[must_use]
    pub fn import_allowance(&self) -> Duration {
        // A peer can claim any number of records, but each takes several bytes of a chunk.
        let most = (self.chunks.len() as u64).saturating_mul(1 << 17);
        Duration::from_micros(self.records.min(most).saturating_mul(RECORD_ALLOWANCE_MICROS))
    }

    /// Returns whether `next` is the child of the snapshot's block and commits to the snapshot's state.
    #[must_use]
    pub fn precedes(&self, next: &crate::chain::Header) -> bool {
        next.height == self.height.next()
            && next.last_header_hash == self.hash.to_bytes()
            && next.app_hash == self.root.0
    }
}

/// A complete snapshot: its manifest and the header that commits to its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    pub manifest: Manifest,
    /// The header of the next block, signed by the chain's proposer.
    pub next: SignedHeader,
}

impl Offer {
    /// Returns whether the header commits to the manifest, and has a valid signature of any key.
    #[must_use]
    pub fn is_signed(&self) -> bool {
        self.manifest.precedes(&self.next.header) && self.next.verify_signer().is_ok()
    }
}

/// Find snapshots that other nodes hold.
///
/// A cluster member's syncer sends this to the messenger. A follower sends it to the peer-to-peer actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Vec<Offer>")]
pub struct FindSnapshots {
    /// The lowest snapshot height to return.
    pub from: Height,
}

/// Fetch one chunk of a snapshot from any node that offers it. Routed like [`FindSnapshots`].
///
/// The returned chunk is verified against `hash`. A node that sends a different chunk is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Bytes, NoChunk>")]
pub struct FetchChunk {
    /// The snapshot's height.
    pub height: Height,
    /// The index of the chunk.
    pub index: u32,
    /// The SHA-256 of the chunk.
    pub hash: Hash,
    /// The number of failed attempts so far. Each attempt starts with a different node.
    pub attempt: u32,
}

impl FetchChunk {
    /// Creates a request that only renews the sources' hold on a snapshot. No snapshot has its index, so every source
    /// receives it, and replies that it lacks the chunk. So do versions without holds.
    #[must_use]
    pub const fn renewal(height: Height) -> Self {
        Self { height, index: u32::MAX, hash: Hash([0; 32]), attempt: 0 }
    }

    /// Returns whether this request is a [`renewal`](Self::renewal).
    #[must_use]
    pub const fn is_renewal(&self) -> bool {
        self.index == u32::MAX
    }
}

/// No reachable node has the chunk. Try again, or look for another snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("no node serves chunk {index} of the snapshot at height {height} now")]
pub struct NoChunk {
    /// The snapshot's height.
    pub height: Height,
    /// The index of the chunk.
    pub index: u32,
}

/// A snapshot does not match the chain, so the peers that offered it are at fault.
///
/// Sent by the follower to the peer-to-peer actor on a full node. There is no reply.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct SnapshotRefused {
    /// The snapshot's [`Manifest::id`].
    pub id: Hash,
    /// A description of the mismatch, for the log.
    pub reason: String,
}

/// Fetch from some peers the forks that their chain has scheduled. The reply is unverified.
///
/// Sent by the follower to the peer-to-peer actor on a full node that cannot catch up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Rules")]
pub struct FetchRules;

/// Returns the libp2p protocol name for snapshot requests. ev-node does not have this protocol.
#[must_use]
pub fn protocol(chain_id: &str) -> String {
    format!("/{chain_id}-baton/snapshots/1")
}

/// Maximum size of an encoded [`SnapshotRequest`], in bytes.
pub const MAX_SNAPSHOT_REQUEST: usize = 128;

/// Maximum size of an encoded [`SnapshotAnswer`], in bytes.
///
/// Most chunks have about 1 MiB, but a chunk with one large record can be bigger. Chunks above this limit are
/// not served to peers.
pub const MAX_SNAPSHOT_ANSWER: usize = 16 << 20;

/// A peer's request in the snapshot protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotRequest {
    /// Requests the newest complete snapshots.
    Offers {
        /// The lowest snapshot height to return.
        from: Height,
    },
    Chunk {
        /// The snapshot's height.
        height: Height,
        /// The index of the chunk.
        index: u32,
        /// The SHA-256 of the chunk.
        hash: Hash,
    },
    /// Requests the engine's history. A peer whose version lacks this request closes the stream.
    History(ReadHistory),
    /// Requests the chain's rules. A peer whose version lacks this request closes the stream.
    Rules,
}

/// The reply to a [`SnapshotRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotAnswer {
    /// Complete snapshots, the newest first.
    Offers(Vec<Offer>),
    /// The chunk, or `None` if the node does not have it.
    Chunk(Option<Bytes>),
    /// The node is busy serving other peers or producing blocks. Retry later, or try another peer.
    Busy,
    /// The requested history, newest first. Empty if the node does not have it.
    History(Vec<HistoryItem>),
    /// The rules of which the node has a record.
    Rules(Rules),
}

/// Import a snapshot into the engine, one step per message.
///
/// The syncer or the follower sends the manifest, then every chunk in order, and then repeats [`ImportState::Finish`] until
/// the reply contains a position. The engine keeps its old state until the new state root is verified. After
/// an error, start again with `Begin`.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Option<EnginePosition>, ImportError>")]
pub enum ImportState {
    /// Starts an import with this manifest, and removes the leftovers of any earlier import.
    Begin(Box<Manifest>),
    /// The next chunk.
    Chunk(Bytes),
    /// Runs one step of verifying and installing the imported state.
    Finish,
}

/// Make the import in progress depend on a trial: the block after the snapshot must lead to `root`.
///
/// Sent by the follower to the engine, after each [`ImportState::Begin`]. `Finish` reports the outcome.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), EngineError>")]
pub struct RequireTrial {
    pub block: Arc<Block>,
    /// The state root in the signed header of the block's child.
    pub root: StateRoot,
}

impl RequireTrial {
    #[must_use]
    pub const fn new(block: Arc<Block>, root: StateRoot) -> Self {
        Self { block, root }
    }
}

/// The reason why an import step failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The snapshot does not match its manifest or the chain. The engine's state is unchanged.
    #[error("the snapshot is refused: {0}")]
    Refused(String),
    /// The snapshot was made under other rules than the engine's. The engine's state is unchanged.
    #[error(
        "the snapshot follows other rules than this node: get each state change and fork from the chain's operator, \
         and run `baton chain accept FILE`, or use the chain's present genesis"
    )]
    OtherRules,
    /// The engine or its store failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
}

/// Take a snapshot of the engine's current state. Sent by the admin socket to the engine.
///
/// The reply is the snapshot's height, sent as soon as the state is captured. The snapshot is written in the
/// background while blocks are executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<Height, EngineError>")]
pub struct TakeSnapshot;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::Header;

    fn manifest() -> Manifest {
        Manifest {
            genesis: Hash([1; 32]),
            height: Height(7),
            hash: Hash([2; 32]),
            root: StateRoot(Bytes::from_static(&[3])),
            chunks: vec![Hash([4; 32])],
            bytes: 300,
            records: 5,
        }
    }

    /// These bytes are part of the snapshot file format and of the network protocol.
    #[test]
    fn the_manifest_encoding_is_stable() {
        let repeated = |byte: &str| byte.repeat(32);
        let golden = format!("01{}07{}010301{}fb2c0105", repeated("01"), repeated("02"), repeated("04"));
        assert_eq!(hex::encode(codec::encode(&manifest())), golden);
    }

    /// These bytes are part of the peer-to-peer protocol.
    #[test]
    fn the_encoding_of_snapshot_requests_and_replies_is_stable() {
        let chunk = SnapshotRequest::Chunk { height: Height(300), index: 2, hash: Hash([4; 32]) };
        let requests = [
            (SnapshotRequest::Offers { from: Height(7) }, "010007".to_owned()),
            (SnapshotRequest::Rules, "0103".to_owned()),
            (chunk, format!("0101fb2c0102{}", "04".repeat(32))),
        ];
        for (request, golden) in requests {
            let bytes = codec::encode(&request);
            assert_eq!(hex::encode(&bytes), golden);
            assert!(bytes.len() <= MAX_SNAPSHOT_REQUEST);
        }
        let answers = [
            (SnapshotAnswer::Offers(vec![]), "010000"),
            (SnapshotAnswer::Chunk(None), "010100"),
            (SnapshotAnswer::Chunk(Some(Bytes::from_static(&[5, 6]))), "010101020506"),
            (SnapshotAnswer::Busy, "0102"),
            (SnapshotAnswer::Rules(Rules::default()), "01040000"),
        ];
        for (answer, golden) in answers {
            assert_eq!(hex::encode(codec::encode(&answer)), golden);
        }
        assert_eq!(protocol("chain"), "/chain-baton/snapshots/1");
    }

    #[test]
    fn only_the_next_header_with_the_same_root_confirms_a_snapshot() {
        let manifest = manifest();
        let next = Header {
            height: Height(8),
            last_header_hash: manifest.hash.to_bytes(),
            app_hash: manifest.root.0.clone(),
            ..Header::default()
        };
        assert!(manifest.precedes(&next));
        let other = Bytes::from_static(&[9]);
        assert!(!manifest.precedes(&Header { height: Height(9), ..next.clone() }));
        assert!(!manifest.precedes(&Header { app_hash: other.clone(), ..next.clone() }));
        assert!(!manifest.precedes(&Header { last_header_hash: other, ..next }));
    }
}
