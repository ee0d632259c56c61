//! Messages for nodes that follow the chain from DA or from peers, such as full and light nodes.
//!
//! The DA retriever and the peer-to-peer actors offer headers and data to the follower as they find them. These
//! pieces may be out of order, duplicated or invalid. Only the follower decides which ones enter the store. The
//! observer actor collects the node's status.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;

use crate::chain::{Data, SignedHeader};
use crate::types::{DaHeight, Hash, Height};
use crate::wire::validate::{Invalid, Payload};

/// The source of a piece, used to attribute invalid pieces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The piece was read from DA at this height.
    Da(DaHeight),
    /// The piece came from this peer.
    Peer(Arc<str>),
}

impl Origin {
    /// Returns the DA height if the piece was read from DA.
    #[must_use]
    pub const fn da(&self) -> Option<DaHeight> {
        match self {
            Self::Da(height) => Some(*height),
            Self::Peer(_) => None,
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Da(height) => write!(f, "DA height {height}"),
            Self::Peer(peer) => write!(f, "peer {peer}"),
        }
    }
}

/// One half of a block: its header or its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// A signed header that has not been validated yet.
    Header(Arc<SignedHeader>),
    /// A header that passed [`CheckHeaders`]: it is well-formed and correctly signed. The signature covers
    /// the current header encoding, not the legacy encoding from before ev-node 1.0.
    ///
    /// The follower still has to check that the signer is the chain's proposer.
    Checked(Arc<SignedHeader>),
    /// A block's data, with metadata. For data from DA, the proposer's signature has been verified.
    Data(Arc<Data>),
    /// A block's data from DA, with a valid signature of any key. Unless that key is the proposer's, only a header
    /// authenticates the data.
    Posted {
        data: Arc<Data>,
        /// The address of the signing key.
        key: Hash,
    },
}

/// A piece and its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub piece: Piece,
    pub origin: Origin,
}

/// The progress of reading the DA layer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DaRead {
    /// The next DA height to read. The pieces from all lower DA heights have been sent to the follower, in this
    /// `Offer` or an earlier one.
    pub next: DaHeight,
    /// The newest known DA height.
    pub head: DaHeight,
    /// Above this DA height, a header is accepted only inside an envelope. An envelope is a blob that wraps
    /// the signed header in a second signature.
    ///
    /// `None` until an envelope signed by the proposer has been found.
    pub strict_from: Option<DaHeight>,
}

/// Run the stateless checks on headers: structure, time and signature.
///
/// Sent by the peer sync actor to the header verifier, which has its own thread, so signature verification runs
/// in parallel with storing and executing blocks. The reply has one result per header, in order. A result is
/// either a validation error or the header encoding that the signature covers.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Vec<Result<Payload, Invalid>>")]
pub struct CheckHeaders(pub Vec<Arc<SignedHeader>>);

/// Offer pieces to the follower, which replies once it has evaluated them.
///
/// If the follower's buffer is full and it has blocks to process, it delays the reply until there is room.
/// After a timeout, send the same offer again.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Taken")]
pub struct Offer {
    /// The pieces, in the order in which they were found.
    pub candidates: Vec<Candidate>,
    /// The DA progress including this offer. `None` unless the offer comes from reading DA sequentially.
    pub read: Option<DaRead>,
}

/// The follower's reply to an `Offer`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Taken {
    /// One result per piece, in order.
    pub judged: Vec<PieceStatus>,
    /// If set, the DA retriever must go back to this DA height instead of continuing at `DaRead::next`.
    ///
    /// The follower sets it when it needs a piece that it dropped earlier for lack of room.
    pub reread: Option<DaHeight>,
    /// The height of the proposer's highest known header, from any source.
    pub highest: Height,
}

/// The follower's decision about one piece.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PieceStatus {
    /// The piece is new, and is buffered until its block can be stored.
    New,
    /// The data is buffered, but cannot be verified until the header of the same height arrives.
    Unproven,
    /// The node already has the piece.
    Known,
    /// The piece may be valid, but there is no room for it or it cannot be evaluated yet.
    Ignored,
    /// The piece is invalid for the given reason. No honest node produces such a piece.
    Invalid(String),
    /// The header conflicts with another header from the same proposer. Both are stored as evidence once
    /// the key is known to be the proposer's at that height.
    Fork,
}

/// Read this DA height now, ahead of the sequential scan, because it may hold blocks.
///
/// The hint comes from a header or data that a peer sent. A wrong hint costs one DA request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct DaHint(pub DaHeight);

/// The DA node has pruned the next height, so reading continues at this block, its oldest.
///
/// Sent by the DA retriever to the follower, before it offers any later piece. A duplicate is harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct DaPruned(pub crate::da::DaHead);

/// The chain has not been found above DA's pruned blocks, or now has (`None`). Sent by the follower to the observer.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct DaGapChanged(pub Option<String>);

/// Reading from DA started to fail or recovered. Sent by the DA retriever to the observer.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct RetrievalChanged {
    /// The DA layer's current error. `None` if reading works.
    pub trouble: Option<String>,
}

/// The proposer signed two conflicting headers. Sent by the follower to the observer once both are stored.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ForkFound {
    /// The height at which the chain forks.
    pub height: Height,
    /// A description with the hashes and sources of both headers.
    pub reason: String,
}

/// Only another key continues a light node's chain. Sent by the follower to the observer.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct RotationSuspected {
    /// A description with the height and the key. `None` once the proposer has continued the chain.
    pub reason: Option<String>,
}

/// The proposer omitted forced transactions. Sent by the follower to the observer.
///
/// The follower accepts no further blocks.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ForcedLeftOut {
    /// A description of the omission and of the remedy.
    pub reason: String,
}

/// Later blocks contain the forced transactions that were left out. Sent by the follower to the observer.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct ForcedIncluded;

/// The reasons why this node cannot produce blocks yet. Applies to a sequencer node that first has to catch
/// up with the chain.
///
/// The node checks repeatedly whether it has caught up, and sends this message to the observer after every
/// check.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct ProductionWaits {
    pub reasons: Vec<String>,
}

/// Get the sync progress from the follower.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "SyncView")]
pub struct GetSyncView;

/// The sync progress of a following node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncView {
    /// The height of the proposer's highest known header.
    pub highest: Height,
    /// The address that must sign the next block. `None` until the tip is executed, and on a light node.
    pub proposer: Option<Bytes>,
    /// The number of buffered pieces. A piece waits for earlier blocks, or for the matching header or data.
    pub pending: usize,
    /// The total size of the buffered pieces in bytes.
    pub pending_bytes: usize,
    /// The progress of reading DA. `None` if this node does not follow DA.
    pub read: Option<DaRead>,
    /// The remaining work, while the node is catching up.
    pub catch_up: Option<CatchUpView>,
    /// The number of pairs of conflicting headers.
    pub evidence: usize,
    /// The time since a source last confirmed that this node had the chain's last block.
    pub confirmed_ago: Option<Duration>,
}

/// The progress of a node that is catching up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CatchUpView {
    /// The number of blocks known to be missing.
    pub blocks_left: u64,
    /// The number of DA blocks that have not been read yet.
    pub da_left: u64,
    /// The recent sync rate, in thousandths of a block per second.
    pub milliblocks_per_second: u64,
    /// The estimated remaining time at that rate. `None` if there is no estimate yet.
    pub seconds_left: Option<u64>,
}

/// Get the health of a following node from the observer.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "ObserverView")]
pub struct GetObserverView;

/// The health of a following node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObserverView {
    /// The last executed height.
    pub executed: Height,
    /// The node's current problems. Empty if the node is healthy.
    pub reasons: Vec<String>,
    /// The DA layer's current error, if any. The node continues to sync from peers.
    pub da_trouble: Option<String>,
    /// A description of the fork, if one was detected.
    pub fork: Option<String>,
    /// A description of the forced transactions that the proposer omitted, if any.
    pub left_out: Option<String>,
    /// The reasons why a sequencer that is catching up cannot produce blocks yet.
    pub waits: Vec<String>,
}

/// The part of `NodeStatus` that describes a following node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FollowView {
    /// The sync mode: `full`, `da`, `p2p`, `light`, or `catch-up` for a sequencer that does not produce yet.
    pub mode: &'static str,
    /// The node's health. `None` if the observer does not reply.
    pub observer: Option<ObserverView>,
    /// The sync progress. `None` if the follower does not reply.
    pub sync: Option<SyncView>,
    /// The node counts as ready only if it is at most this many blocks behind. Zero allows no lag.
    pub max_behind: u64,
    /// The node counts as ready only if its last block was made, or confirmed as the chain's last, within this many
    /// seconds. Zero disables the check.
    pub readiness_window: u64,
}

impl FollowView {
    /// Returns whether a source has confirmed, within the readiness window, that this node has the chain's last block.
    #[must_use]
    pub fn is_tip_confirmed(&self) -> bool {
        let confirmed_ago = self.sync.as_ref().and_then(|sync| sync.confirmed_ago);
        confirmed_ago.is_some_and(|ago| ago <= Duration::from_secs(self.readiness_window))
    }
}
