//! Basic types shared by all crates: heights, terms, hashes, transactions and member identities.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::mutation::{Mutation, planted};

/// A block height. The first block has the initial height from the genesis. Zero means "no block".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Height(pub u64);

impl Height {
    /// Returns the next height, saturating at `u64::MAX`.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns the previous height, saturating at zero.
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Height {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A Raft term. It is also the fencing token for all actions of a leader: an action from an older term is
/// refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A position in the Raft log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogIndex(pub u64);

impl fmt::Display for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A height of the data availability layer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DaHeight(pub u64);

impl fmt::Display for DaHeight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Nanoseconds since the Unix epoch.
///
/// Validation rejects values of 2^63 and above, because ev-node reads them as negative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns the timestamp one nanosecond later.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the time between two timestamps, in either order.
    #[must_use]
    pub const fn distance(self, other: Self) -> std::time::Duration {
        std::time::Duration::from_nanos(self.0.abs_diff(other.0))
    }

    /// Adds a duration, saturating at `u64::MAX`.
    #[must_use]
    pub fn plus(self, duration: std::time::Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl fmt::Display for Timestamp {
    /// Formats the time as RFC 3339: `2025-01-02T03:04:05.123456789Z`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match jiff::Timestamp::from_nanosecond(self.0.into()) {
            Ok(time) => time.fmt(f),
            Err(_) => write!(f, "{} ns after 1970", self.0),
        }
    }
}

/// A SHA-256 digest. `Display` and `Debug` are lower-case hex.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Hash(pub [u8; 32]);

/// Feeds only the first 16 bytes of the digest to the hasher. That is enough for a hash table key.
impl std::hash::Hash for Hash {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        state.write_u128(u128::from_le_bytes(*self.0.first_chunk().expect("a digest has 32 bytes")));
    }
}

impl Hash {
    /// Computes the SHA-256 digest of `bytes`.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    /// Copies the digest into a `Bytes` buffer.
    #[must_use]
    pub fn to_bytes(self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A transaction. Its bytes are opaque to everything except the engine.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tx(pub Bytes);

impl Tx {
    /// Returns the SHA-256 of the transaction's bytes, which identifies the transaction.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash::of(&self.0)
    }

    /// Returns the size of the transaction in an encoded `Data`, including protobuf tag and length prefix.
    ///
    /// Size limits use this value, so that a block of many small transactions still fits into a blob.
    #[must_use]
    pub const fn encoded_len(&self) -> usize {
        let bytes = self.0.len();
        let significant_bits = (usize::BITS - (bytes | 1).leading_zeros()) as usize;
        1 + significant_bits.div_ceil(7) + bytes
    }
}

impl fmt::Debug for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tx({} bytes, {})", self.0.len(), self.hash())
    }
}

/// The engine's commitment to its state. It can have any length, including zero.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StateRoot(pub Bytes);

impl fmt::Display for StateRoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

impl fmt::Debug for StateRoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StateRoot({self})")
    }
}

/// The identity of a member: the first eight bytes of the random UUID of its storage directory.
///
/// A node with a wiped disk is therefore a new member, even if it keeps its name (hazards E4, A9).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberId(pub u64);

impl MemberId {
    /// Derives the member id from a storage UUID.
    #[must_use]
    pub fn of(storage: uuid::Uuid) -> Self {
        let (first, second) = storage.as_u64_pair();
        Self(if planted(Mutation::KeepIdentity) { second } else { first })
    }
}

impl From<u64> for MemberId {
    fn from(id: u64) -> Self {
        Self(id)
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A member's record in the Raft membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The operator's name for the node, unique in the cluster.
    pub name: String,
    /// The `host:port` of the member's cluster transport. Empty for a sole voter.
    pub address: String,
    /// The UUID of the member's storage.
    pub storage: uuid::Uuid,
    /// Whether the member is a witness: a voter that stores the full log but has no engine and no key.
    pub witness: bool,
}

/// The member name of the vote record.
pub const RECORD_NAME: &str = "record";

/// Returns whether an address is the URL of a vote record, and not the `host:port` of a node.
#[must_use]
pub fn is_record_address(address: &str) -> bool {
    address.contains("://")
}

impl Member {
    /// Returns whether this voter is the vote record: an object in an external store, without a process or a log.
    #[must_use]
    pub fn is_record(&self) -> bool {
        self.witness && is_record_address(&self.address)
    }
}

/// Permission to produce blocks for one term.
///
/// The supervisor issues grants. A grant's term is checked by Raft, by the guard, by the DA adapter and by
/// the P2P adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Grant {
    /// The term in which this node leads.
    pub term: Term,
}

/// The last block that a node has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tip {
    /// The block's height. Zero before the first block.
    pub height: Height,
    /// The block's header hash. All zeros before the first block.
    pub hash: Hash,
    /// The block's header time.
    pub time: Timestamp,
    /// The term of the log entry that contains the block.
    pub term: Term,
}

impl fmt::Display for Tip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "height {} ({})", self.height, self.hash)
    }
}

/// The position of a transaction in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The block's height.
    pub height: Height,
    /// The zero-based index in the block.
    pub index: u32,
    /// The block's header hash.
    pub header_hash: Hash,
}

/// The Raft role of this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The node is not a voter, or Raft is not running.
    #[default]
    Learner,
    /// A voter that is neither leader nor candidate.
    Follower,
    /// A voter that is requesting votes.
    Candidate,
    /// The leader of the current term.
    Leader,
}
