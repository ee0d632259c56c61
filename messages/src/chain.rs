//! Headers, block data and chain state, compatible with ev-node.
//!
//! The `wire` module converts these types to and from ev-node's protobuf (see `docs/reference/wire.md`). Hashes and
//! signatures always cover the canonical re-encoding of a value, never the received bytes.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};

use crate::types::{Hash, Height, Timestamp, Tx};

/// The protocol versions of block and application. Both are zero on chains that ev-node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Version {
    /// Block version.
    pub block: u64,
    /// Application version.
    pub app: u64,
}

/// The header's protobuf fields 5, 7 and 9, which exist only on chains older than ev-node 1.0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LegacyHeaderFields {
    /// Field 5.
    pub last_commit_hash: Bytes,
    /// Field 7.
    pub consensus_hash: Bytes,
    /// Field 9.
    pub last_results_hash: Bytes,
}

/// A block header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Header {
    pub version: Version,
    pub height: Height,
    /// Nanoseconds since the Unix epoch.
    pub time: Timestamp,
    /// The hash of the previous header. Empty for the first block.
    pub last_header_hash: Bytes,
    /// Commitment to the transactions (`Data::commitment`).
    pub data_hash: Bytes,
    /// The state root *before* this block is executed.
    pub app_hash: Bytes,
    /// Address of the proposer: SHA-256 of its raw public key.
    pub proposer_address: Bytes,
    /// Empty unless an application sets it, or the block announces a rule.
    pub validator_hash: Bytes,
    pub chain_id: String,
    /// Set only on chains older than ev-node 1.0.
    pub legacy: Option<LegacyHeaderFields>,
}

/// The identity of a signer: its address and public key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Signer {
    /// SHA-256 of the raw public key.
    pub address: Bytes,
    /// The libp2p protobuf encoding of the public key, verbatim.
    pub pub_key: Bytes,
}

/// A header with its signature.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SignedHeader {
    pub header: Header,
    /// Signature over the canonical header encoding.
    pub signature: Bytes,
    pub signer: Signer,
}

/// The header fields that tie a block's data to its header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Metadata {
    /// The header's chain id.
    pub chain_id: String,
    /// The header's height.
    pub height: Height,
    /// The header's time.
    pub time: Timestamp,
    /// The `Data::hash` of the previous block. Empty for the first block.
    pub last_data_hash: Bytes,
}

/// A block's transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Data {
    /// Present in every valid block.
    pub metadata: Option<Metadata>,
    /// The transactions in order.
    ///
    /// Decoded transactions share one buffer, so a single transaction keeps the whole buffer alive. Copy a
    /// transaction if it must outlive its block.
    #[serde(deserialize_with = "in_one_buffer")]
    pub txs: Vec<Tx>,
}

/// Decodes transactions with one allocation for all of their bytes.
fn in_one_buffer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Tx>, D::Error> {
    #[derive(Deserialize)]
    struct Borrowed<'a>(#[serde(borrow, with = "serde_bytes")] Cow<'a, [u8]>);

    let txs = Vec::<Borrowed<'de>>::deserialize(deserializer)?;
    let mut all = Vec::with_capacity(txs.iter().map(|tx| tx.0.len()).sum());
    txs.iter().for_each(|tx| all.extend_from_slice(&tx.0));
    let mut all = Bytes::from(all);
    Ok(txs.iter().map(|tx| Tx(all.split_to(tx.0.len()))).collect())
}

/// Block data with the proposer's signature. This is the blob format of the DA data namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SignedData {
    pub data: Data,
    /// Signature over the canonical encoding of the data, metadata included.
    pub signature: Bytes,
    pub signer: Signer,
}

/// A signed header with a second, outer signature. This is the blob format of the DA header namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DaHeaderEnvelope {
    pub signed: SignedHeader,
    /// Signature over the canonical encoding of the signed header.
    pub envelope_signature: Bytes,
}

/// A signed header as sent in gossip and in the exchange protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct P2pSignedHeader {
    pub signed: SignedHeader,
    /// The DA height that may hold the header, or zero if unknown. Encoded even if zero.
    pub da_height_hint: u64,
}

/// Block data as sent in gossip and in the exchange protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct P2pData {
    pub data: Data,
    /// The DA height that may hold the data, or zero if unknown. Encoded even if zero.
    pub da_height_hint: u64,
}

/// The chain's state after a block, as ev-node stores and serves it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    pub version: Version,
    pub chain_id: String,
    /// Height of the first block.
    pub initial_height: Height,
    /// Height of the last block.
    pub last_block_height: Height,
    /// Time of the last block. `None` represents Go's zero time (year 1).
    pub last_block_time: Option<Timestamp>,
    pub da_height: u64,
    /// State root after the last block.
    pub app_hash: Bytes,
    /// Hash of the last header.
    pub last_header_hash: Bytes,
    /// Address of the next proposer.
    pub next_proposer_address: Bytes,
}

/// A header and its data, with the header hash cached. Blocks are shared through `Arc` instead of cloned.
///
/// The hash is not serialised. It is recomputed when a block is decoded.
#[derive(Clone, Debug, Eq, Serialize, Deserialize)]
#[serde(from = "BlockBody")]
pub struct Block {
    header: Header,
    data: Data,
    #[serde(skip)]
    hash: Hash,
    #[serde(skip)]
    commitment: OnceLock<Hash>,
}

impl PartialEq for Block {
    fn eq(&self, other: &Self) -> bool {
        self.header == other.header && self.data == other.data
    }
}

#[derive(Deserialize)]
struct BlockBody {
    header: Header,
    data: Data,
}

impl From<BlockBody> for Block {
    fn from(body: BlockBody) -> Self {
        Self::new(body.header, body.data)
    }
}

impl Block {
    /// Creates a block and computes its hash.
    #[must_use]
    pub fn new(header: Header, data: Data) -> Self {
        let hash = header.hash();
        Self { header, data, hash, commitment: OnceLock::new() }
    }

    /// Creates a block, and sets the header's `data_hash` to the commitment of `data`.
    #[must_use]
    pub fn committing(header: Header, data: Data) -> Self {
        let commitment = data.commitment();
        let block = Self::new(Header { data_hash: commitment.to_bytes(), ..header }, data);
        Self { commitment: commitment.into(), ..block }
    }

    /// Returns the cached `Data::commitment`. In an invalid block it may differ from the header's
    /// `data_hash`.
    #[must_use]
    pub fn commitment(&self) -> Hash {
        *self.commitment.get_or_init(|| self.data.commitment())
    }

    /// Creates a block in an `Arc`.
    #[must_use]
    pub fn shared(header: Header, data: Data) -> Arc<Self> {
        Arc::new(Self::new(header, data))
    }

    #[must_use]
    pub const fn header(&self) -> &Header {
        &self.header
    }

    #[must_use]
    pub const fn data(&self) -> &Data {
        &self.data
    }

    /// Returns the header hash, which identifies the block.
    #[must_use]
    pub const fn hash(&self) -> Hash {
        self.hash
    }

    #[must_use]
    pub const fn height(&self) -> Height {
        self.header.height
    }

    #[must_use]
    pub fn txs(&self) -> &[Tx] {
        &self.data.txs
    }

    /// Returns the total size of the transactions in bytes.
    #[must_use]
    pub fn tx_bytes(&self) -> usize {
        self.data.txs.iter().map(|tx| tx.0.len()).sum()
    }
}
