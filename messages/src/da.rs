//! Messages to and from the adapter for the data availability (DA) layer.
//!
//! The DA submitter and the DA retriever send requests to the adapter, which calls Celestia's JSON-RPC API.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use actix::Message;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use crate::commitment::blob_commitment;
use crate::types::{DaHeight, Grant, Hash, Height, MemberId, Timestamp};

/// A version-0 Celestia namespace of 29 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Namespace(pub [u8; 29]);

impl Namespace {
    /// Derives the namespace from a configured name. The name is always hashed, even if it looks like hex.
    #[must_use]
    pub fn of(name: &str) -> Self {
        let mut bytes = [0; 29];
        bytes[19..].copy_from_slice(&Hash::of(name.as_bytes()).0[..10]);
        Self(bytes)
    }

    /// Encodes the namespace as standard base64, as used in the DA layer's JSON.
    #[must_use]
    pub fn to_base64(self) -> String {
        STANDARD.encode(self.0)
    }

    /// Parses the output of `to_base64`. Returns `None` unless `text` is the base64 encoding of 29 bytes.
    #[must_use]
    pub fn from_base64(text: &str) -> Option<Self> {
        STANDARD.decode(text).ok()?.try_into().ok().map(Self)
    }
}

impl fmt::Display for Namespace {
    /// Formats the namespace like ev-node: `0x` and 58 lower-case hex digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{}", hex::encode(self.0))
    }
}

/// A blob on the DA layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blob {
    pub namespace: Namespace,
    /// The payload, which is never empty.
    pub data: Bytes,
}

impl Blob {
    /// Computes the blob's share commitment.
    #[must_use]
    pub fn commitment(&self) -> Hash {
        blob_commitment(&self.namespace, &self.data)
    }
}

/// Submit blobs to the DA layer atomically, and reply once they are in a DA block.
///
/// After a timeout the blobs may still be included. Search the DA layer before submitting them again (hazard
/// D4).
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<DaHeight, DaError>")]
pub struct SubmitBlobs {
    /// The caller's grant. The adapter refuses grants from older terms.
    pub grant: Grant,
    /// The blobs, which may belong to different namespaces.
    pub blobs: Vec<Blob>,
}

/// Like [`SubmitBlobs`], but no DA block above `timeout_height` includes the blobs.
///
/// Sent by the DA submitter to an adapter whose layer enforces that height.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<DaReceipt, SubmitFailure>")]
pub struct SubmitUntil {
    pub submission: SubmitBlobs,
    pub timeout_height: DaHeight,
}

/// Get the id of the transaction that carries a [`SubmitUntil`]. The reply is `None` until it is signed.
///
/// Sent by the DA submitter while the submission is open. A repeat is harmless.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Option<Hash>")]
pub struct GetTxId {
    pub blobs: Vec<Blob>,
    pub timeout_height: DaHeight,
}

impl GetTxId {
    #[must_use]
    pub const fn new(blobs: Vec<Blob>, timeout_height: DaHeight) -> Self {
        Self { blobs, timeout_height }
    }
}

/// Get the DA block that includes a transaction of any account. The reply `None` proves nothing.
///
/// Sent by the DA submitter before it searches DA. A repeat is harmless.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<DaHeight>")]
pub struct GetTxHeight(pub Hash);

/// What a DA layer reports about an included submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DaReceipt {
    /// The DA block that includes the blobs.
    pub height: DaHeight,
    /// The fee that was paid, in utia. `None` if the layer does not know it.
    pub fee: Option<u64>,
}

impl DaReceipt {
    /// Creates a receipt without a fee.
    #[must_use]
    pub const fn at(height: DaHeight) -> Self {
        Self { height, fee: None }
    }

    /// Adds the fee that was paid, in utia.
    #[must_use]
    pub const fn with_fee(self, utia: u64) -> Self {
        Self { fee: Some(utia), ..self }
    }
}

/// A failed submission, and whether DA may have its blobs anyway.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct SubmitFailure {
    pub error: DaError,
    /// Whether a DA block may include the blobs, now or later.
    pub is_open: bool,
    /// The fee in utia that an open submission pays if it is included. `None` if the layer does not know it.
    pub fee: Option<u64>,
}

impl SubmitFailure {
    /// Creates the failure of a submission that no DA block has or will have. The caller may repeat it at once.
    #[must_use]
    pub const fn settled(error: DaError) -> Self {
        Self { error, is_open: false, fee: None }
    }

    /// Creates the failure of a submission whose outcome is unknown.
    #[must_use]
    pub const fn open(error: DaError) -> Self {
        Self { error, is_open: true, fee: None }
    }

    /// Adds the fee that the submission offers, in utia.
    #[must_use]
    pub fn with_fee(self, utia: u64) -> Self {
        Self { fee: Some(utia), ..self }
    }
}

impl From<DaError> for SubmitFailure {
    /// Judges the outcome by the kind of error.
    fn from(error: DaError) -> Self {
        match error {
            DaError::TooBig(_) | DaError::NotSent(_) | DaError::Rejected(_) | DaError::StaleGrant(_) => {
                Self::settled(error)
            }
            DaError::AlreadyInMempool(_)
            | DaError::NotIncluded(_)
            | DaError::AccountSequence(_)
            | DaError::FromTheFuture(_)
            | DaError::Pruned(_)
            | DaError::Unavailable(_)
            | DaError::NotCalled { .. }
            | DaError::Other(_) => Self::open(error),
        }
    }
}

/// Get all blobs of the given namespaces at a DA height, in DA order. The reply is empty if there are none.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Vec<Blob>, DaError>")]
pub struct GetBlobs {
    pub height: DaHeight,
    pub namespaces: Vec<Namespace>,
}

/// Get the newest DA block.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<DaHead, DaError>")]
pub struct GetDaHead;

/// Get the time of a DA block.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<DaHead, DaError>")]
pub struct GetDaHeader(pub DaHeight);

/// Ask whether the DA layer is known to keep submissions in a mempool, where they expire by height and not by time.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub struct HasMempool;

/// Subscribe to a namespace, and wait until the DA layer announces a block on that subscription.
///
/// The reply is the block's height and time. The block may have no blobs in the namespace. It may also be
/// older than the caller expects, so check the height. The error `Other` means that this DA layer has no
/// subscriptions, and the caller must poll `GetDaHead` instead.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<DaHead, DaError>")]
pub struct AwaitDaBlock {
    pub namespace: Namespace,
    /// The maximum time to wait.
    pub within: Duration,
}

/// Test whether this member can read DA and, if it cannot, whether the other voters can.
///
/// Sent by the supervisor to the messenger. A repeat is harmless. The reply omits members that do not reply or
/// reach no DA node.
#[derive(Clone, Copy, Debug, Default, Message)]
#[rtype(result = "BTreeMap<MemberId, DaReading>")]
pub struct CollectDaReadings {}

/// A member's ability to read DA. It is sent between members, so new variants go at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DaReading {
    Works,
    /// The DA node serves its newest block, but a due epoch of forced transactions is unread.
    Behind,
    /// The DA node does not serve the blobs of its newest block.
    Fails,
}

/// Get the result of this member's recent trial of posting. Without one, begin a trial, which pays for a tiny blob.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "DaTrial")]
pub struct TryPosting;

/// Send [`TryPosting`] to the other voters.
///
/// Sent to the messenger by the supervisor of a leader whose submissions fail. The reply omits members that do not
/// reply.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "BTreeMap<MemberId, DaTrial>")]
pub struct CollectDaTrials;

/// A member's ability to post to DA. It is sent between members, so new variants go at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DaTrial {
    Running,
    Included,
    Failed,
    /// The member makes no trials.
    Untested,
}

/// A DA block's height and time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DaHead {
    pub height: DaHeight,
    pub time: Timestamp,
}

/// An error from the DA layer or its adapter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DaError {
    /// A blob or the whole submission exceeds the size limit. Split the submission.
    #[error("too big for the DA layer: {0}")]
    TooBig(String),
    /// The submission is already in the DA layer's mempool. Wait for its inclusion.
    #[error("already in the DA layer's pool: {0}")]
    AlreadyInMempool(String),
    /// The submission was not included in time. It may still be included later.
    #[error("not included in time: {0}")]
    NotIncluded(String),
    /// The account's sequence number is wrong. Try again.
    #[error("wrong account sequence: {0}")]
    AccountSequence(String),
    /// The height does not exist yet.
    #[error("the DA height is from the future: {0}")]
    FromTheFuture(String),
    /// The DA node has pruned the block.
    #[error(
        "the DA node has deleted this block ({0}): use a DA node that keeps all blocks or, if the chain starts later, set \
         da.start_height"
    )]
    Pruned(String),
    /// The DA node is unreachable or did not reply in time.
    #[error("the DA layer is not available: {0}")]
    Unavailable(String),
    /// The DA node is unavailable, and the request was never sent.
    #[error("the DA layer is not available: {0}")]
    NotSent(String),
    /// The submission was rejected before it entered a mempool.
    #[error("the DA layer refused: {0}")]
    Rejected(String),
    /// The grant is from an earlier term.
    #[error("the grant is of the earlier term {0}")]
    StaleGrant(u64),
    /// The DA node's JSON-RPC server refused the request before it called the method.
    #[error("the DA layer refused: {message} (code {code})")]
    NotCalled { code: i64, message: String },
    /// Any other error, with the DA layer's message.
    #[error("the DA layer refused: {0}")]
    Other(String),
}

/// The texts that precede the limit in an error message. They come from celestia-app, from its mempool and from gRPC.
const LIMIT_PREFIXES: [&str; 3] = ["MaxTxSize of ", "Max size is ", " vs. "];

const REFUSAL_CAUSES: [(&str, DaRefusal); 4] = [
    ("insufficient fee", DaRefusal::InsufficientFee),
    ("insufficient funds", DaRefusal::InsufficientFunds),
    ("missing permission", DaRefusal::Unauthorized),
    ("unauthorized", DaRefusal::Unauthorized),
];

/// The parts of the error for an account that does not exist.
const MISSING_ACCOUNT: [&str; 2] = ["account", "not found"];

impl DaError {
    /// Returns the phrases that [`Self::refusal`] and [`Self::limit`] search for. They must stay in a message from
    /// which credentials are removed.
    pub fn phrases() -> impl Iterator<Item = &'static str> {
        REFUSAL_CAUSES.into_iter().map(|(phrase, _)| phrase).chain(MISSING_ACCOUNT).chain(LIMIT_PREFIXES)
    }

    /// Returns the `reason` label for the failure metric. Labels match ev-node's where ev-node has one.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::TooBig(_) => "too_big",
            Self::AlreadyInMempool(_) => "already_in_mempool",
            Self::NotIncluded(_) => "not_included_in_block",
            Self::AccountSequence(_) => "account_sequence",
            Self::FromTheFuture(_) => "from_the_future",
            Self::Pruned(_) => "pruned",
            Self::Unavailable(_) | Self::NotSent(_) => "timeout",
            Self::StaleGrant(_) => "stale_grant",
            Self::Rejected(_) | Self::NotCalled { .. } | Self::Other(_) => match self.refusal() {
                Some(DaRefusal::InsufficientFee) => "insufficient_fee",
                Some(DaRefusal::InsufficientFunds) => "insufficient_funds",
                Some(DaRefusal::Unauthorized) => "unauthorized",
                None => "unknown",
            },
        }
    }

    /// Returns the cause of a refusal, if the DA node's message names a known one.
    #[must_use]
    pub fn refusal(&self) -> Option<DaRefusal> {
        let (Self::Rejected(message) | Self::NotCalled { message, .. } | Self::Other(message)) = self else {
            return None;
        };
        DaRefusal::of(message)
    }

    /// Returns the DA layer's size limit in bytes, if this is a `TooBig` error whose message states the
    /// limit.
    #[must_use]
    pub fn limit(&self) -> Option<usize> {
        let Self::TooBig(text) = self else { return None };
        let rest = LIMIT_PREFIXES.iter().find_map(|prefix| Some(text.split_once(prefix)?.1))?;
        let digits = rest.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(rest.len());
        rest[..digits].parse().ok().filter(|limit| *limit > 0)
    }
}

/// A cause for which a DA node refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaRefusal {
    InsufficientFee,
    InsufficientFunds,
    Unauthorized,
}

impl DaRefusal {
    /// Classifies a DA node's error message.
    fn of(message: &str) -> Option<Self> {
        if message.starts_with("401") || message.starts_with("403") {
            return Some(Self::Unauthorized);
        }
        // On Celestia, an account does not exist until it has received funds, so a missing account means missing
        // funds.
        if MISSING_ACCOUNT.iter().all(|part| message.contains(part)) {
            return Some(Self::InsufficientFunds);
        }
        REFUSAL_CAUSES.into_iter().find(|(part, _)| message.contains(part)).map(|(_, cause)| cause)
    }
}

/// The state of DA posting changed. Sent by the DA submitter to the supervisor, for health checks and
/// metrics.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct DaStateChanged {
    /// The DA layer's current error. `None` if posting works.
    pub trouble: Option<String>,
    /// The last height whose header and data are on DA.
    pub included: Height,
    /// The limit on the transaction bytes of new blocks while DA refuses a blob as too large. `None` lifts the
    /// limit, once DA has accepted that blob.
    pub max_block_bytes: Option<usize>,
}

/// The DA submitter has begun or ended a wait for a submission that DA's mempool may hold. Sent to the supervisor,
/// which does not count a first wait as a refusal. A repeat is harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum MempoolWaitChanged {
    Ended,
    /// The wait is the only obstacle, and the first since a submission reached DA.
    First,
    /// Other submissions have failed too, so this member's DA node may be at fault.
    Repeated,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fund_and_token_errors_get_their_own_metric_labels() {
        for (words, reason) in [
            ("insufficient fees; got: 1utia required: 200utia: insufficient fee", "insufficient_fee"),
            ("spendable balance 0utia is smaller than 2000utia: insufficient funds", "insufficient_funds"),
            ("rpc error: code = NotFound desc = account celestia1abc not found", "insufficient_funds"),
            ("401 Unauthorized: say the DA node's token", "unauthorized"),
            ("missing permission to invoke 'Submit' (need 'write')", "unauthorized"),
            ("blob: not found", "unknown"),
            ("height 401 is odd", "unknown"),
        ] {
            assert_eq!(DaError::Other(words.to_owned()).reason(), reason, "{words}");
        }
    }

    #[test]
    fn the_size_limit_is_parsed_from_too_big_errors() {
        for (text, limit) in [
            (
                "tx size 9000000 bytes is larger than the application's configured MaxTxSize of 8388608 bytes",
                Some(8_388_608),
            ),
            ("Tx too large. Max size is 7897088, but got 9000000", Some(7_897_088)),
            ("grpc: received message larger than max (9000000 vs. 4194304)", Some(4_194_304)),
            ("blob: over size limit", None),
            ("broadcast tx error: hash AB error:  code: 21", None),
        ] {
            assert_eq!(DaError::TooBig(text.to_owned()).limit(), limit, "{text}");
        }
        assert_eq!(DaError::Other("Max size is 7".to_owned()).limit(), None);
    }
}
