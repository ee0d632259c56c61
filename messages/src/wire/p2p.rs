//! Protocol names, gossip topics and size limits of ev-node's peer-to-peer network.

use prost::DecodeError;
use prost::encoding::{self, DecodeContext};

use super::WireError;
use crate::chain::{Data, P2pData, SignedHeader};
use crate::types::Hash;

/// The only pubsub protocol that ev-node supports since v1.1.1.
pub const PUBSUB_PROTOCOL: &str = "/floodsub/1.0.0";
/// The protocol of the public IPFS DHT.
pub const KAD_PROTOCOL: &str = "/ipfs/kad/1.0.0";
/// Maximum size of a pubsub RPC in bytes. The receiver resets the stream if an RPC is larger.
pub const MAX_PUBSUB_RPC: usize = 5_242_880;

/// Maximum number of transactions in a block. Baton never produces larger blocks.
///
/// An empty transaction takes two bytes on the wire but much more in memory. Without this limit, a small
/// message could cause a large allocation.
pub const MAX_TXS: usize = 1 << 18;

/// Memory overhead per transaction, in bytes.
const TX_OVERHEAD: usize = 32;
/// Fixed memory overhead of a header or of a block's data, in bytes.
const OVERHEAD: usize = 512;

impl P2pData {
    /// Decodes data from an untrusted peer. The transactions are counted first, so that a message with too
    /// many is rejected before memory is allocated for them.
    ///
    /// # Errors
    ///
    /// Returns `WireError::Excessive` if there are more than [`MAX_TXS`] transactions, and
    /// `WireError::Malformed` if the input cannot be decoded.
    pub fn decode_from_peer(bytes: &[u8]) -> Result<Self, WireError> {
        const WHAT: &str = "P2pData";
        match count_txs(bytes) {
            Ok(count) if count > MAX_TXS => {
                Err(WireError::excessive(WHAT, format!("{count} transactions, at most {MAX_TXS}")))
            }
            Ok(_) => Self::decode(bytes),
            Err(error) => Err(WireError::malformed(WHAT, error.to_string())),
        }
    }
}

impl Data {
    /// Returns the approximate size in memory. Buffer limits must use this value, because the encoded size
    /// can be much smaller.
    #[must_use]
    pub fn weight(&self) -> usize {
        let metadata = self
            .metadata
            .as_ref()
            .map_or(0, |metadata| metadata.chain_id.len() + metadata.last_data_hash.len());
        let txs: usize = self.txs.iter().map(|tx| tx.0.len()).sum();
        OVERHEAD + metadata + txs + TX_OVERHEAD * self.txs.len()
    }
}

impl SignedHeader {
    /// Returns the approximate size in memory.
    #[must_use]
    pub fn weight(&self) -> usize {
        let Self { header, signature, signer } = self;
        let legacy = header.legacy.as_ref().map_or(0, |legacy| {
            legacy.last_commit_hash.len() + legacy.consensus_hash.len() + legacy.last_results_hash.len()
        });
        let fields = [
            &header.last_header_hash,
            &header.data_hash,
            &header.app_hash,
            &header.proposer_address,
            &header.validator_hash,
            signature,
            &signer.address,
            &signer.pub_key,
        ];
        let fields: usize = fields.iter().map(|field| field.len()).sum();
        OVERHEAD + header.chain_id.len() + legacy + fields
    }
}

fn count_txs(mut bytes: &[u8]) -> Result<usize, DecodeError> {
    const TXS: u32 = 2;
    let mut count = 0;
    while !bytes.is_empty() {
        let (tag, wire_type) = encoding::decode_key(&mut bytes)?;
        count += usize::from(tag == TXS);
        encoding::skip_field(wire_type, tag, &mut bytes, DecodeContext::default())?;
    }
    Ok(count)
}

/// One of the two sync services. Both use the same gossip and exchange protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    /// The service for `P2pSignedHeader` items.
    Headers,
    /// The service for `P2pData` items.
    Data,
}

impl Service {
    const fn prefix(self) -> &'static str {
        match self {
            Self::Headers => "headerSync",
            Self::Data => "dataSync",
        }
    }

    /// Returns the service's gossip topic for a chain.
    #[must_use]
    pub fn topic(self, chain_id: &str) -> String {
        format!("/{chain_id}-{}/header-sub/v0.0.1", self.prefix())
    }

    /// Returns the name of the service's exchange protocol for a chain.
    #[must_use]
    pub fn exchange_protocol(self, chain_id: &str) -> String {
        format!("/{chain_id}-{}/header-ex/v0.0.3", self.prefix())
    }
}

/// Returns the DHT key under which a chain's nodes announce themselves: the multihash of the chain id.
#[must_use]
pub fn rendezvous_key(chain_id: &str) -> [u8; 34] {
    let mut key = [0; 34];
    // Multihash prefix: SHA-256, 32 bytes.
    key[..2].copy_from_slice(&[0x12, 0x20]);
    key[2..].copy_from_slice(&Hash::of(chain_id.as_bytes()).0);
    key
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::types::Tx;

    #[derive(Clone, PartialEq, Message)]
    struct Empty {
        #[prost(bytes = "vec", repeated, tag = "2")]
        txs: Vec<Vec<u8>>,
    }

    #[test]
    fn too_many_empty_transactions_are_refused_before_decoding() {
        let most = Empty { txs: vec![vec![]; MAX_TXS] }.encode_to_vec();
        assert_eq!(P2pData::decode_from_peer(&most).map(|data| data.data.txs.len()), Ok(MAX_TXS));
        let more = Empty { txs: vec![vec![]; MAX_TXS + 1] }.encode_to_vec();
        assert!(more.len() < MAX_PUBSUB_RPC / 8, "it is small");
        let refused = P2pData::decode_from_peer(&more);
        assert!(matches!(refused, Err(WireError::Excessive { .. })), "{refused:?}");
        let cut = P2pData::decode_from_peer(&more[..more.len() - 1]);
        assert!(matches!(cut, Err(WireError::Malformed { .. })), "{cut:?}");
    }

    #[test]
    fn the_weight_of_data_includes_per_transaction_overhead() {
        let data = Data { metadata: None, txs: vec![Tx(bytes::Bytes::new()); 1000] };
        assert!(data.weight() > 32_000, "{}", data.weight());
        let data = Data { metadata: None, txs: vec![Tx(vec![0; 1000].into())] };
        assert!((1000..2000).contains(&data.weight()), "{}", data.weight());
    }
}
