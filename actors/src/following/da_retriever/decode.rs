//! Classifies blobs as header envelopes, legacy plain headers, signed data, or foreign blobs.
//!
//! An envelope holds a signed header and a second signature by the proposer. The second signature covers the
//! entire signed header. See `docs/reference/wire.md` for the formats.
//!
//! Anyone can write to the namespaces. A blob is foreign if it does not decode, or if it lacks the
//! signature of an accepted key. Foreign blobs are counted and otherwise ignored.

use std::sync::Arc;

use baton_messages::chain::{DaHeaderEnvelope, SignedData, SignedHeader};
use baton_messages::da::Blob;
use baton_messages::follow::Piece;
use baton_messages::types::{DaHeight, Hash};
use baton_messages::wire::validate::EnvelopeKind;
use bytes::Bytes;

/// The result of decoding a blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// The header or the data of a block.
    Piece(Piece),
    /// A blob that is not from this chain's proposer, with the reason.
    Foreign(&'static str),
}

/// Blob decoder for one chain.
#[derive(Clone, Debug)]
pub struct Decoder {
    chain_id: String,
    proposer: Bytes,
    /// Whether blobs of other keys than `proposer` are accepted.
    any_key: bool,
    max_blob: usize,
    /// The DA height of the proposer's first signed envelope. Above it, headers without an envelope signature
    /// are rejected.
    strict_from: Option<DaHeight>,
}

impl Decoder {
    /// Creates a decoder for this chain and proposer. Blobs larger than `max_blob` bytes are ignored.
    #[must_use]
    pub const fn new(chain_id: String, proposer: Bytes, max_blob: usize) -> Self {
        Self { chain_id, proposer, any_key: false, max_blob, strict_from: None }
    }

    /// Also accepts the envelopes and data of other keys, and returns all data as [`Piece::Posted`]. The caller must
    /// authenticate the pieces.
    #[must_use]
    pub const fn any_key(mut self) -> Self {
        self.any_key = true;
        self
    }

    /// Sets the DA height of the first signed envelope, as found by an earlier run.
    #[must_use]
    pub(crate) const fn remember(mut self, strict_from: Option<DaHeight>) -> Self {
        self.strict_from = strict_from;
        self
    }

    /// Returns the DA height above which headers need an envelope signature, or `None` if no signed envelope
    /// has been found yet.
    #[must_use]
    pub(crate) const fn strict_from(&self) -> Option<DaHeight> {
        self.strict_from
    }

    /// Decodes a blob found at DA height `at`. Ignores the blob's namespace, because ev-node can be
    /// configured to use one namespace for both headers and data.
    pub fn read(&mut self, at: DaHeight, blob: &Blob) -> Found {
        if blob.data.is_empty() || blob.data.len() > self.max_blob {
            return Found::Foreign("size");
        }
        if let Some(found) = self.header(at, &blob.data) {
            return found;
        }
        self.data(&blob.data)
    }

    /// Decodes a header. Returns `None` if the blob is not a header and may be data.
    fn header(&mut self, at: DaHeight, bytes: &[u8]) -> Option<Found> {
        // Require an envelope only at DA heights above that of the first signed envelope. Lower DA heights
        // hold legacy headers without an envelope, and the retriever may read those heights again.
        let strict = self.strict_from.is_some_and(|from| at > from);
        let (signed, kind) = match DaHeaderEnvelope::decode(bytes) {
            Ok(envelope) => {
                // A data blob sometimes decodes as an envelope by accident. Unlike a real header, the result
                // has no proposer address.
                if envelope.signed.header.proposer_address.is_empty() {
                    return None;
                }
                match envelope.verify(strict) {
                    Ok(kind) => (envelope.signed, kind),
                    Err(_) => return Some(Found::Foreign("envelope")),
                }
            }
            Err(_) if strict => return None,
            Err(_) => (SignedHeader::decode(bytes).ok()?, EnvelopeKind::Plain),
        };
        let header = &signed.header;
        if header.chain_id != self.chain_id {
            return Some(Found::Foreign("chain"));
        }
        let is_proposer = header.proposer_address == self.proposer;
        // Every version that can rotate its key posts envelopes.
        let is_accepted = is_proposer || (self.any_key && kind == EnvelopeKind::Signed);
        if !is_accepted || signed.signer.address != header.proposer_address {
            return Some(Found::Foreign("proposer"));
        }
        // Only an envelope signed by the proposer proves that this chain uses envelopes.
        if is_proposer && kind == EnvelopeKind::Signed {
            self.strict_from = Some(self.strict_from.map_or(at, |known| known.min(at)));
        }
        Some(Found::Piece(Piece::Header(Arc::new(signed))))
    }

    fn data(&self, bytes: &[u8]) -> Found {
        let Ok(signed) = SignedData::decode(bytes) else { return Found::Foreign("undecodable") };
        let chain = signed.data.metadata.as_ref().map(|metadata| metadata.chain_id.as_str());
        if chain != Some(self.chain_id.as_str()) {
            return Found::Foreign("chain");
        }
        let Ok(key) = signed.signer.raw_key().map(|key| Hash::of(&key)) else {
            return Found::Foreign("proposer");
        };
        if !self.any_key && (signed.signer.address != self.proposer || self.proposer != key.0[..]) {
            return Found::Foreign("proposer");
        }
        match signed.verify() {
            Ok(()) if self.any_key => Found::Piece(Piece::Posted { data: Arc::new(signed.data), key }),
            Ok(()) => Found::Piece(Piece::Data(Arc::new(signed.data))),
            Err(_) => Found::Foreign("signature"),
        }
    }
}

#[cfg(test)]
mod tests;
