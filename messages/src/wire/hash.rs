//! Hashes and signature payloads of headers and block data. See `docs/reference/wire.md`.
//!
//! Legacy headers come from chains older than ev-node 1.0. They have three extra fields, and are hashed in a
//! different encoding, the legacy payload.

use bytes::Bytes;
use prost::Message;
use prost::encoding::{self, WireType};
use sha2::{Digest, Sha256};

use super::proto;
use crate::chain::{Data, Header, LegacyHeaderFields};
use crate::types::{Hash, Tx};

/// The value of field 7 in the legacy payload if the header has no consensus hash.
static ZERO_CONSENSUS_HASH: [u8; 32] = [0; 32];

impl Header {
    /// Returns the SHA-256 of the canonical encoding, or of the legacy payload for a legacy header.
    #[must_use]
    pub fn hash(&self) -> Hash {
        if self.is_legacy() { Hash::of(&self.legacy_payload()) } else { Hash::of(&self.encode()) }
    }

    /// Returns whether any legacy field is set.
    #[must_use]
    pub fn is_legacy(&self) -> bool {
        self.legacy.as_ref().is_some_and(|legacy| {
            !(legacy.last_commit_hash.is_empty()
                && legacy.consensus_hash.is_empty()
                && legacy.last_results_hash.is_empty())
        })
    }

    /// Returns the encoding that chains older than ev-node 1.0 hashed and signed.
    #[must_use]
    pub fn legacy_payload(&self) -> Vec<u8> {
        let proto::Header { version, last_header_hash, data_hash, app_hash, legacy, .. } = self.into();
        let consensus_hash = if legacy.consensus_hash.is_empty() {
            Bytes::from_static(&ZERO_CONSENSUS_HASH)
        } else {
            legacy.consensus_hash
        };
        let payload = proto::LegacyPayload {
            version,
            height: Some(self.height.0),
            time: Some(self.time.0),
            last_header_hash,
            last_commit_hash: legacy.last_commit_hash,
            data_hash,
            consensus_hash,
            app_hash,
            last_results_hash: legacy.last_results_hash,
            proposer_address: self.proposer_address.clone(),
            validator_hash: self.validator_hash.clone(),
            chain_id: self.chain_id.clone(),
        };
        payload.encode_to_vec()
    }

    /// Returns this header's *twin*, if it has one: a different header with the same legacy payload (hazard
    /// H21).
    ///
    /// The legacy payload encodes an absent consensus hash as 32 zero bytes. Two headers therefore have the
    /// same legacy payload: one with no legacy fields, and a copy of it that has an all-zero consensus hash.
    /// A signature over that payload is valid for both headers, although their hashes differ.
    #[must_use]
    pub fn twin(&self) -> Option<Self> {
        let zeros = Bytes::from_static(&ZERO_CONSENSUS_HASH);
        if !self.is_legacy() {
            let legacy = LegacyHeaderFields { consensus_hash: zeros, ..LegacyHeaderFields::default() };
            return Some(Self { legacy: Some(legacy), ..self.clone() });
        }
        let legacy = self.legacy.as_ref()?;
        let alone = legacy.last_commit_hash.is_empty() && legacy.last_results_hash.is_empty();
        (alone && legacy.consensus_hash == zeros).then(|| Self { legacy: None, ..self.clone() })
    }

    /// Returns the payloads that a header signature may cover, in the order in which verifiers try them.
    ///
    /// New signatures always cover the first payload.
    #[must_use]
    pub fn signature_payloads(&self) -> [Vec<u8>; 2] {
        [self.encode(), self.legacy_payload()]
    }
}

impl Data {
    /// Returns `SHA-256(00 || Data with metadata)`, which is the next block's `last_data_hash`.
    #[must_use]
    pub fn hash(&self) -> Hash {
        let mut digest = leaf();
        if let Some(metadata) = &self.metadata {
            let mut field = Vec::new();
            encoding::message::encode(1, &proto::Metadata::from(metadata), &mut field);
            digest.update(&field);
        }
        digest_txs(&mut digest, &self.txs);
        Hash(digest.finalize().into())
    }

    /// Returns `SHA-256(00 || Data without metadata)`, which is the header's `data_hash`.
    #[must_use]
    pub fn commitment(&self) -> Hash {
        let mut digest = leaf();
        digest_txs(&mut digest, &self.txs);
        Hash(digest.finalize().into())
    }
}

fn leaf() -> Sha256 {
    Sha256::new_with_prefix([0])
}

/// Hashes the protobuf encoding of the transactions (field 2 of `Data`) incrementally, to avoid copying a
/// large block.
fn digest_txs(digest: &mut Sha256, txs: &[Tx]) {
    let mut prefix = Vec::with_capacity(11);
    for tx in txs {
        prefix.clear();
        encoding::encode_key(2, WireType::LengthDelimited, &mut prefix);
        encoding::encode_varint(tx.0.len() as u64, &mut prefix);
        digest.update(&prefix);
        digest.update(&tx.0);
    }
}
