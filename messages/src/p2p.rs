//! Messages to and from the peer-to-peer actor: gossip, the exchange protocol and peer management.
//!
//! The actor passes each gossiped item to the follower, whose verdict decides whether the item is forwarded and
//! how its sender is scored. Fetched items are returned with the peer that sent them, so that the caller can
//! report invalid ones. The actor also serves the stored chain to other peers.

use std::fmt;
use std::sync::Arc;

use actix::Message;
use bytes::Bytes;

use crate::chain::{Block, P2pData, P2pSignedHeader, SignedHeader};
use crate::types::{Grant, Hash, Height, Term};
use crate::wire::p2p::Service;

/// Maximum number of items in a [`FetchHeaders`] or [`FetchData`] request.
///
/// The range is split among several peers, in requests of at most [`crate::wire::exchange::MAX_AMOUNT`]
/// items.
pub const MAX_FETCH: u64 = 1024;
/// Maximum number of headers in the reply to a [`FetchHead`].
pub const MAX_HEADS: usize = 4;

/// A libp2p peer id in base58.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId(pub Arc<str>);

impl From<&str> for PeerId {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A header or block data, as sent in gossip and in the exchange protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// A signed header with its DA height hint.
    Header(Arc<P2pSignedHeader>),
    /// Block data with its DA height hint.
    Data(Arc<P2pData>),
}

impl Item {
    /// Returns which of the two p2p services, headers or data, carries the item.
    #[must_use]
    pub const fn service(&self) -> Service {
        match self {
            Self::Header(_) => Service::Headers,
            Self::Data(_) => Service::Data,
        }
    }

    /// Returns the item's approximate size in memory.
    #[must_use]
    pub fn weight(&self) -> usize {
        match self {
            Self::Header(header) => header.signed.weight(),
            Self::Data(data) => data.data.weight(),
        }
    }

    /// Returns the height that the item claims, or zero for data without metadata.
    #[must_use]
    pub fn height(&self) -> Height {
        match self {
            Self::Header(header) => header.signed.header.height,
            Self::Data(data) => data.data.metadata.as_ref().map_or(Height(0), |metadata| metadata.height),
        }
    }
}

/// Gossip a block: first its header, then its data.
///
/// The executor sends this in height order, for blocks that are committed, signed and executed on this node
/// (P10). With the first block of a grant, the actor also republishes the preceding blocks, because the
/// previous leader may not have published them.
///
/// The reply is sent once the messages are passed to the network. Gossip is not stored, so peers that connect
/// later must request the block.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), NotPublished>")]
pub struct PublishBlock {
    /// The caller's grant.
    pub grant: Grant,
    /// The header with its signature.
    pub signed: Arc<SignedHeader>,
    /// The block that belongs to `signed`.
    pub block: Arc<Block>,
}

/// Republish the newest blocks that are signed and executed on this node.
///
/// Sent by the executor at the start of its grant, because the previous leader may have failed between
/// committing and gossiping a block.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), NotPublished>")]
pub struct PublishTail {
    /// The caller's grant.
    pub grant: Grant,
}

/// The reason why a block was not gossiped. Peers can still request a committed block from the store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotPublished {
    /// The grant has expired, because a newer term has begun.
    #[error("not published: the grant is of term {}, the node is in term {term}", grant.term)]
    StaleGrant {
        /// The caller's grant.
        grant: Grant,
        /// The newest term that this node knows.
        term: Term,
    },
    /// A message exceeds the gossip size limit. Peers can get the block only through the exchange protocol.
    #[error("not gossiped: {bytes} bytes exceed the limit of {limit}; peers can request the block")]
    TooLarge {
        /// The size of the header message or the data message, whichever is larger.
        bytes: usize,
        limit: usize,
    },
    /// This node has not committed the block. Only committed blocks may be published (P1).
    #[error("not published: height {height} is not committed here with the hash {hash}")]
    NotCommitted {
        height: Height,
        /// The block's hash.
        hash: Hash,
    },
    /// The network layer accepted none of the messages.
    #[error("not published: {0}")]
    Network(String),
}

/// The decision about a gossiped item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The item is valid and new. Forward it and raise the sender's score.
    Accept,
    /// The item is known, old or not verifiable yet. Do not forward it, and do not penalise the sender.
    Ignore,
    /// No honest peer sends such an item. Do not forward it, and lower the sender's score.
    Reject,
}

/// Validate an item that a peer gossiped. Sent by the peer-to-peer actor to the follower.
///
/// The actor has already checked that the item decodes, belongs to this chain, is new, and is not too far in
/// the future. For a header, it has also verified the signature, but only against the key that the header
/// itself contains. Anyone could have made that key. The follower must therefore check that the key is the
/// proposer's. The follower must also check the order of items, and everything else that depends on the chain.
///
/// The follower must reply quickly. While [`MAX_PENDING_GOSSIP`] requests are pending, further items are
/// ignored. An item is also ignored if the follower's reply takes more than a few seconds.
///
/// An honest publisher sends a header before its data, but the messages may arrive in either order.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Verdict")]
pub struct Gossiped {
    /// The peer that forwarded the item to this node. It may differ from the publisher.
    pub peer: PeerId,
    /// The peer that published the item. ev-node forwards items without checking for certain defects, so an
    /// honest peer may forward a defective item. For such defects, the publisher is penalised instead of
    /// `peer`.
    pub publisher: PeerId,
    /// The item. Its encoding has at most [`crate::wire::p2p::MAX_PUBSUB_RPC`] bytes.
    pub item: Item,
}

/// Maximum number of pending [`Gossiped`] requests.
pub const MAX_PENDING_GOSSIP: usize = 64;

/// An item and the peer that sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FromPeer<T> {
    pub peer: PeerId,
    pub item: Arc<T>,
}

/// Fetched items with consecutive heights, starting at the first requested height.
///
/// The list may be shorter than requested, but is never empty. The actor has checked that the items decode,
/// belong to this chain and have the expected heights. It checks hash links only within one reply from one
/// peer. The caller must check everything else, and report invalid items with [`ReportPeer`].
pub type Fetched<T> = Vec<FromPeer<T>>;

/// Exchange peer-to-peer addresses with the other cluster members, so that members connect to each other as
/// peers.
///
/// Sent by the peer-to-peer actor to the messenger every few seconds. The reply has the addresses that the other
/// members reported. Each is a multiaddress that ends in `/p2p/<id>` and has at most [`MAX_ADDRESS`] bytes.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Vec<String>")]
pub struct ExchangePeerAddresses {
    /// This node's listen addresses.
    pub own: Vec<String>,
}

/// Maximum length of an address exchanged between members, in bytes.
pub const MAX_ADDRESS: usize = 256;

/// Fetch a range of headers from peers. The reply arrives within a minute.
///
/// Ranges of 64 headers are requested from several peers in parallel. If a peer is slow or sends an invalid
/// reply, another peer is tried. The result ends at the first height that no peer has. Its size is limited by
/// [`MAX_FETCHED_BYTES`].
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Fetched<P2pSignedHeader>, FetchError>")]
pub struct FetchHeaders {
    /// The first height, which must not be zero.
    pub from: Height,
    /// The number of headers, capped at [`MAX_FETCH`].
    pub count: u64,
}

/// Fetch the data of a range of blocks from peers. Works like [`FetchHeaders`].
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Fetched<P2pData>, FetchError>")]
pub struct FetchData {
    /// The first height, which must not be zero.
    pub from: Height,
    /// The number of blocks, capped at [`MAX_FETCH`].
    pub count: u64,
}

/// Fetch one block's data from each source that the operator has configured: the peers in `p2p.peers`, or the archive.
///
/// Sent by a restored sequencer, for the metadata that no signature covers. The reply omits a source that is
/// unreachable or lacks the block.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Fetched<P2pData>")]
pub struct FetchTrustedData {
    pub height: Height,
}

/// Maximum encoded size of the reply to [`FetchHeaders`] or [`FetchData`], in bytes.
///
/// A single item is returned even if it is larger.
pub const MAX_FETCHED_BYTES: usize = 64 << 20;

/// Request the newest header from up to [`MAX_HEADS`] peers.
///
/// The reply has the headers that arrived within a few seconds, highest first. They have passed the same
/// checks as a [`Gossiped`] item. Do not rely on such a header until all headers below it have been verified.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Fetched<P2pSignedHeader>, FetchError>")]
pub struct FetchHead;

/// Fetch an item by hash, trying one peer after another.
///
/// The hash is a header hash or a [`crate::chain::Data::hash`], and the returned item is checked against it.
/// Peers that run ev-node can look up only their newest blocks by hash. For the address of a retired key, a Baton peer
/// that has pruned blocks returns a header of that key.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(PeerId, Item), FetchError>")]
pub struct FetchByHash {
    pub service: Service,
    /// The hash, 32 bytes.
    pub hash: Bytes,
}

/// The reason why a fetch returned nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// No usable peer for this chain is connected. Wait for [`PeerChanged`].
    #[error("no peer to ask")]
    NoPeers,
    /// The queried peers replied, but none has the item.
    #[error("none of {asked} peers has it")]
    NotFound {
        /// The number of queried peers.
        asked: usize,
    },
    /// Too many requests are in flight. Retry once one has completed.
    #[error("{limit} requests are already in flight")]
    Busy { limit: usize },
    /// All queried peers failed or timed out.
    #[error("no peer sent it: {0}")]
    Failed(String),
}

/// The severity of a peer's misbehaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offence {
    /// The peer sent something that no honest peer sends. It is disconnected and temporarily banned.
    Lie,
    /// The peer's reply was useless, which may not be its fault. Other peers are preferred for later
    /// requests.
    Useless,
}

/// Report a peer that sent an invalid or useless item. There is no reply.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct ReportPeer {
    pub peer: PeerId,
    pub offence: Offence,
    /// A description for the log, at most a few hundred bytes long.
    pub reason: String,
}

/// A peer that serves this chain connected, or a peer disconnected.
///
/// Sent by the peer-to-peer actor to the peer sync actor, which then fetches immediately instead of waiting
/// for its next attempt.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct PeerChanged {
    pub peer: PeerId,
    /// True if the peer connected, false if it disconnected.
    pub connected: bool,
    /// The number of connected peers that serve this chain.
    pub serving: usize,
}

/// Get this node's peer id, addresses and peers.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "NetView")]
pub struct GetNetInfo;

/// This node's peer id, addresses and peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetView {
    pub id: String,
    /// The listen addresses, each ending in `/p2p/<id>`.
    pub listen_addresses: Vec<String>,
    /// The connected peers, sorted by id.
    pub peers: Vec<PeerView>,
    /// The configured peers that are not connected. The node keeps redialling them.
    pub waiting_for: Vec<String>,
}

/// A connected peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerView {
    pub id: PeerId,
    /// The peer's observed and advertised addresses.
    pub addresses: Vec<String>,
    /// Whether this node dialled the peer.
    pub outbound: bool,
    /// Whether the peer supports this chain's exchange protocols.
    pub serves: bool,
    /// Whether the peer is subscribed to this chain's gossip.
    pub subscribed: bool,
    /// The peer's score, from -100 to 100. It starts at 0, and the peer is disconnected at -100.
    pub score: i32,
    /// The software name that the peer reports.
    pub agent: String,
}
