//! The settings that a network adapter derives for the p2p actor.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::Duration;

use baton_messages::chain::Signer;
use baton_messages::p2p::PeerId;

/// Settings of the p2p actor.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's peer id.
    pub id: PeerId,
    /// Peers to dial, each with one of its multiaddrs.
    pub seeds: Vec<(PeerId, String)>,
    /// Peers that are never allowed to connect.
    pub blocked: BTreeSet<PeerId>,
    /// The signer of this chain's headers. Its public key may be empty at first; the actor then takes the key
    /// from a valid header.
    pub signer: Signer,
    /// Rate limits and ban settings.
    pub peers: PeerLimits,
    /// Settings for range requests.
    pub range: RangeLimits,
    /// Maximum number of concurrent fetch requests from other actors.
    pub max_fetches: usize,
    /// Number of recent blocks that a new leader gossips again.
    pub tail: u64,
    /// Timeout for the verdict on a gossiped item.
    pub judge_within: Duration,
    /// Number of gossiped items remembered for duplicate detection.
    pub remember: NonZeroUsize,
    /// Target number of peers. Discovery runs while fewer are connected.
    pub wanted_peers: usize,
    /// Interval between peer discovery rounds.
    pub discover_every: Duration,
    /// Interval between lookups of the other cluster members' addresses.
    pub meet_every: Duration,
    /// Settings for serving and requesting snapshots.
    pub snapshots: SnapshotLimits,
}

impl Config {
    /// Returns the default settings for this peer id and chain signer.
    #[must_use]
    pub fn new(id: PeerId, signer: Signer) -> Self {
        Self {
            id,
            seeds: vec![],
            blocked: BTreeSet::new(),
            signer,
            peers: PeerLimits::default(),
            range: RangeLimits::default(),
            max_fetches: 16,
            tail: 16,
            judge_within: Duration::from_secs(5),
            remember: NonZeroUsize::new(16_384).expect("not zero"),
            wanted_peers: 16,
            discover_every: Duration::from_secs(60),
            meet_every: Duration::from_secs(5),
            snapshots: SnapshotLimits::default(),
        }
    }
}

/// Rate limits and ban settings.
#[derive(Clone, Debug)]
pub struct PeerLimits {
    /// Duration of the first ban. It doubles with each further ban, up to `longest_ban`.
    pub ban_for: Duration,
    pub longest_ban: Duration,
    /// Maximum number of remembered bans. The ban that expires first is evicted first.
    pub max_bans: usize,
    /// Gossip messages allowed per peer and second.
    pub messages_per_second: u32,
    /// Gossip messages allowed per peer in a burst.
    pub burst: u32,
    /// Forged messages that a peer may forward per second. A message is forged if it fails a check that
    /// ev-node peers skip, such as signature verification. Above this rate, all of the peer's gossip is
    /// ignored.
    pub forged_per_second: u32,
    /// Forged messages that a peer may forward in a burst.
    pub forged_burst: u32,
    /// Maximum number of requests in flight to one peer.
    pub asks_per_peer: usize,
    /// Requests served per peer and second.
    pub questions_per_second: u32,
}

impl Default for PeerLimits {
    fn default() -> Self {
        Self {
            ban_for: Duration::from_secs(600),
            longest_ban: Duration::from_secs(6 * 3600),
            max_bans: 1024,
            // Each block needs two messages, and the block time can be as short as one millisecond.
            messages_per_second: 2000,
            burst: 4000,
            // Keep this limit low, because each forged message costs two signature checks. ev-node peers
            // forward forged messages without any limit.
            forged_per_second: 20,
            forged_burst: 200,
            asks_per_peer: 4,
            questions_per_second: 100,
        }
    }
}

/// Settings for range requests.
#[derive(Clone, Copy, Debug)]
pub struct RangeLimits {
    /// Maximum number of items per request.
    pub piece: u64,
    /// Maximum number of requests in flight per range.
    pub window: usize,
    /// Time after which a piece is also requested from another peer.
    pub slow_after: Duration,
    /// Timeout for one request.
    pub answer_within: Duration,
    /// Maximum number of peers tried for one piece.
    pub tries: usize,
    /// Timeout for the whole range. When it expires, the items received so far are returned.
    pub end_after: Duration,
    /// Maximum in-memory size of the whole result, in bytes.
    pub max_bytes: usize,
}

impl Default for RangeLimits {
    fn default() -> Self {
        Self {
            piece: baton_messages::wire::exchange::MAX_AMOUNT,
            window: 8,
            slow_after: Duration::from_secs(2),
            answer_within: Duration::from_secs(8),
            tries: 4,
            end_after: Duration::from_secs(40),
            max_bytes: baton_messages::p2p::MAX_FETCHED_BYTES,
        }
    }
}

/// Settings for serving and requesting snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotLimits {
    /// Maximum bytes served per second, across all peers. One large chunk may exceed the limit briefly.
    pub bytes_per_second: u32,
    /// Maximum number of concurrent disk reads.
    pub reads: usize,
    /// Maximum number of concurrent disk reads per peer.
    pub reads_of_one: usize,
    /// Timeout for a request to a peer.
    pub answer_within: Duration,
    /// Maximum time spent retrying a chunk while all peers are busy.
    pub search_for: Duration,
}

impl Default for SnapshotLimits {
    fn default() -> Self {
        Self {
            bytes_per_second: 64 << 20,
            reads: 4,
            reads_of_one: 2,
            answer_within: Duration::from_secs(20),
            search_for: Duration::from_secs(30),
        }
    }
}

impl SnapshotLimits {
    /// Returns lower limits for a cluster member, which may have to produce blocks.
    #[must_use]
    pub fn of_member() -> Self {
        Self { bytes_per_second: 16 << 20, reads: 2, reads_of_one: 1, ..Self::default() }
    }
}
