//! Determines what a signature over given bytes would mean.
//!
//! Verifiers check a signature against their own canonical encoding of a value. The service accepts only
//! canonical encodings, and their top-level protobuf fields keep the kinds apart:
//!
//! | encoding | fields |
//! | --- | --- |
//! | header | always 10 and 12; never 5, 7 or 9 |
//! | legacy payload of any header (refused) | always 7 |
//! | envelope | exactly 1, 2 and 3 |
//! | data | only 1 and 2 |
//! | probe, proof for a rotation | not protobuf |
//!
//! A CometBFT vote, which ABCI chains sign instead of the header, begins with its length. Every accepted
//! protobuf message begins with the byte 10, and a vote is longer than that.

use baton_messages::chain::{Data, Header, SignedHeader, Signer};
use baton_messages::key_proof;
use baton_messages::types::{Hash, Height};
use baton_ports::key::{PROBE, read_chain_probe};
use prost::encoding::{decode_varint, encoded_len_varint};

use super::guard::HeaderId;

/// Maximum size of a header, an envelope or the metadata of block data, in bytes.
pub(super) const MAX_HEADER_BYTES: usize = 64 << 10;
/// The encoded protobuf keys of the fields of `Data`.
const METADATA_KEY: u8 = 0x0a;
const TX_KEY: u8 = 0x12;

/// A kind of message that the service signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Header(HeaderId),
    Envelope,
    Data,
    /// A test of the key, with the client's next unsigned height if the client is a running node.
    Probe(Option<Height>),
    /// The challenge of a rotation to the service's key.
    Proof,
}

/// The reason why a message is never signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unsignable {
    #[error("the message is not the canonical encoding of a header, a signed header or block data")]
    Unknown,
    #[error("the message is for chain {found:?}, but the service signs for {expected:?}")]
    OtherChain { found: String, expected: String },
    #[error("the header's proposer is not the service's key")]
    OtherProposer,
    #[error("the header has fields of chains older than ev-node 1.0")]
    Legacy,
    #[error("the header in the envelope has no valid signature of the service's key")]
    Unsigned,
}

pub(super) fn classify(message: &[u8], chain_id: &str, signer: &Signer) -> Result<Kind, Unsignable> {
    let expect_chain = |found: &str| {
        if found == chain_id {
            Ok(())
        } else {
            Err(Unsignable::OtherChain {
                found: found.chars().take(64).collect(),
                expected: chain_id.to_owned(),
            })
        }
    };
    let expect_own = |header: &Header| {
        expect_chain(&header.chain_id)?;
        (header.proposer_address == signer.address).then_some(()).ok_or(Unsignable::OtherProposer)
    };
    if message == PROBE {
        return Ok(Kind::Probe(None));
    }
    if let Some((found, next)) = read_chain_probe(message) {
        return expect_chain(found).map(|()| Kind::Probe(Some(next)));
    }
    if key_proof::is_message(message) {
        return Ok(Kind::Proof);
    }
    if let Some(found) = chain_of_data(message) {
        return expect_chain(&found).map(|()| Kind::Data);
    }
    if message.len() > MAX_HEADER_BYTES {
        return Err(Unsignable::Unknown);
    }
    if let Some(header) = Header::decode(message).ok().filter(|header| header.encode() == message) {
        expect_own(&header)?;
        if header.is_legacy() {
            return Err(Unsignable::Legacy);
        }
        let parent = header.last_header_hash[..].try_into().ok().map(Hash);
        return Ok(Kind::Header(HeaderId { height: header.height, hash: header.hash(), parent }));
    }
    let signed = SignedHeader::decode(message).ok().filter(|signed| signed.encode() == message);
    let signed = signed.ok_or(Unsignable::Unknown)?;
    expect_own(&signed.header)?;
    let is_signed = signed.signer == *signer && signed.verify_signature().is_ok();
    is_signed.then_some(Kind::Envelope).ok_or(Unsignable::Unsigned)
}

/// Returns the chain id if `message` is the canonical encoding of block data with metadata.
///
/// Transactions are checked in place, because decoding many short ones takes 16 times their size in memory.
fn chain_of_data(message: &[u8]) -> Option<String> {
    let mut txs = skip_field(message, METADATA_KEY)?;
    let head = Some(&message[..message.len() - txs.len()]).filter(|head| head.len() <= MAX_HEADER_BYTES)?;
    let metadata = Data::decode(head).ok().filter(|data| data.encode() == head)?.metadata?;
    while !txs.is_empty() {
        txs = skip_field(txs, TX_KEY)?;
    }
    Some(metadata.chain_id)
}

/// Returns the bytes after a length-delimited field, if its length has the shortest encoding.
fn skip_field(bytes: &[u8], key: u8) -> Option<&[u8]> {
    let mut rest = bytes.strip_prefix(&[key])?;
    let length = decode_varint(&mut rest).ok()?;
    let is_canonical = bytes.len() - rest.len() == 1 + encoded_len_varint(length);
    rest.get(usize::try_from(length).ok()?..).filter(|_| is_canonical)
}

#[cfg(test)]
mod tests;
