//! Validation errors for headers, block data and blobs.

use std::time::Duration;

use super::keys::KeyError;
use crate::types::{Hash, Height, Timestamp};

/// The reason why a header, block data or blob is invalid. The item is dropped, and its sender may be
/// penalised.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// The header has no proposer address.
    #[error("the proposer address is empty")]
    NoProposer,
    /// The time is zero or at least 2^63 ns.
    #[error("the time {0} is out of range")]
    Time(Timestamp),
    /// The time is too far ahead of this node's clock.
    #[error("the time {time} is more than {limit:?} ahead of the clock, {now}")]
    FromTheFuture {
        time: Timestamp,
        /// This node's clock.
        now: Timestamp,
        /// The maximum allowed clock drift.
        limit: Duration,
    },
    /// The signature is empty.
    #[error("the signature is empty")]
    NoSignature,
    /// The public key or the signature is invalid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The signer's address does not match its public key.
    #[error("the signer's address {address} is not of its key, {expected}")]
    Address {
        /// The claimed address, in hex.
        address: String,
        /// The SHA-256 of the raw key.
        expected: Hash,
    },
    /// The signer is not the header's proposer.
    #[error("the proposer {proposer} is not the signer {signer}")]
    Proposer {
        /// The header's proposer address, in hex.
        proposer: String,
        /// The signer's address, in hex.
        signer: String,
    },
    /// The data has no metadata to tie it to a header.
    #[error("the data has no metadata")]
    NoMetadata,
    /// The chain id is empty.
    #[error("the chain id is empty")]
    NoChain,
    /// The height is zero.
    #[error("the height is zero")]
    NoHeight,
    /// The signed data has no transactions.
    #[error("signed data without transactions")]
    NoTransactions,
    /// The data's metadata does not match the header.
    #[error("the data's {field} is not the header's")]
    Metadata {
        /// The name of the mismatched field.
        field: &'static str,
    },
    /// The header commits to different transactions.
    #[error("the header commits to the transactions {header}, these are {data}")]
    Commitment {
        /// `Header.data_hash`, in hex.
        header: String,
        /// The commitment of the data.
        data: Hash,
    },
    /// The item belongs to another chain.
    #[error("it belongs to chain {found}, not to {expected}")]
    Chain {
        /// The item's chain id.
        found: String,
        /// This node's chain id.
        expected: String,
    },
    /// The item's height is not above the newest known height.
    #[error("height {found} does not come after {known}")]
    Known {
        found: Height,
        /// The newest known height.
        known: Height,
    },
    /// The item's time is earlier than that of the newest known item.
    #[error("the time {found} is before {known}")]
    Backwards {
        /// The item's time.
        found: Timestamp,
        /// The time of the newest known item.
        known: Timestamp,
    },
    /// The item does not link to the previous item.
    #[error("its parent is {found}, but the previous header is {expected}")]
    Link {
        /// The item's parent hash, in hex.
        found: String,
        /// The hash of the previous item.
        expected: Hash,
    },
    /// The header blob has no envelope signature, although the proposer has started to post envelopes.
    #[error("the header blob is not signed as an envelope")]
    NoEnvelope,
}
