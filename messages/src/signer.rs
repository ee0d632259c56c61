//! Messages to the signer, which holds the keys and the double-sign guard (P2).
//!
//! The signer never signs arbitrary bytes. It signs only values that it can check: a committed header, the DA
//! envelope of a header that it signed, the data of a block, and the challenge of a rotation (`key_proof.rs`).

use std::sync::Arc;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::chain::{Block, Header, SignedHeader, Signer};
use crate::types::{Grant, Hash, Height};

/// Maximum number of blocks at the end of a chain whose signatures are not in the log, with any settings.
pub const MAX_UNSIGNED_TAIL: u64 = 1024;

/// Sign the header of a committed block.
///
/// The signer writes the chain id, height and hash to the guard before it signs. Repeating the request
/// returns the same signature. A different header at the guarded height is always refused.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Bytes, SignError>")]
pub struct SignHeader {
    /// The caller's grant.
    pub grant: Grant,
    /// The committed block.
    pub block: Arc<Block>,
}

/// Sign the DA envelope for a signed header. The signer first verifies the header's own signature.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Bytes, SignError>")]
pub struct SignEnvelope {
    pub signed: Arc<SignedHeader>,
}

/// Sign a block's data for DA. The block's height must not exceed the guard's height.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Bytes, SignError>")]
pub struct SignData {
    pub block: Arc<Block>,
}

/// Sign a committed header again, because all copies of its signature were lost.
///
/// The child header proves that `header` belongs to the chain: the child is signed by its proposer and contains
/// the hash of `header`. The child's height must not exceed the guard's height. Ed25519 is deterministic, so
/// the new signature equals the lost one.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Bytes, SignError>")]
pub struct SignAgain {
    pub header: Arc<Header>,
    /// The header at the next height.
    pub child: Arc<SignedHeader>,
}

/// Advance the guard to a header that another member signed.
///
/// A follower sends this for the signatures that it finds in the log. Its guard thus stays current, and the
/// follower can sign the remaining unsigned blocks once it becomes leader. The signer verifies the signature
/// as proof that the header was signed. Only the newest signature matters, so heights may be skipped. The
/// reply is sent once the guard is on disk.
///
/// The signer refuses to sign while its guard lags behind the log. With several voters such a lag is normal.
/// This message removes the lag, so that the signer signs again.
///
/// Do not send this message on a sole voter. A sole voter made every signature itself, so its guard can lag
/// only if the file was replaced by an old copy. In that case the signer must keep refusing
/// (`docs/adr/0007-double-sign-guard.md`).
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), SignError>")]
pub struct NoteSigned {
    /// The committed header with the signature from the log.
    pub signed: Arc<SignedHeader>,
    /// This node's last committed height. The guard may already be at a later block than `signed`, because
    /// signatures reach the log with a delay. The signer needs this height to recognise that case.
    pub last_block: Height,
}

/// Check the guard against this node's committed chain (P2).
///
/// Sent once all committed entries are applied, and again after the signer has refused to sign. Until the
/// first `CheckGuard` arrives, the signer uses the result of its check at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "Result<(), SignError>")]
pub struct CheckGuard {
    /// The height of this node's highest block. Zero before the first block.
    pub last_block: Height,
    /// The highest block whose signature is in the log.
    ///
    /// With several voters, the caller must first report that signature with [`NoteSigned`].
    pub last_signed: Option<(Height, Hash)>,
}

/// Get the signer's identity and the state of its guard.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "SignerView")]
pub struct GetSignerView;

/// The signer's identity and the state of its guard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SignerView {
    /// Address and public key. With several keys, the current proposer's.
    pub signer: Signer,
    /// The height and hash of the last header recorded in the guard.
    pub guarded: Option<(Height, Hash)>,
    /// The reason why the signer refuses to sign until an operator intervenes. `None` if it can sign.
    pub refusal: Option<String>,
    /// The node's keys, followed by any key that the chain needs and the node lacks.
    pub keys: Vec<KeyView>,
}

impl SignerView {
    /// Returns the reason why the node cannot sign with a key that the chain needs.
    #[must_use]
    pub fn key_trouble(&self) -> Option<String> {
        self.keys.iter().filter(|key| key.needed).find_map(|key| {
            Some(format!("cannot sign for {}: {}", hex::encode(&key.signer.address), key.trouble.as_ref()?))
        })
    }
}

/// The state of one key on one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyView {
    /// Address and public key. The public key is empty if the member lacks the key.
    pub signer: Signer,
    /// Whether the key signs the next block, or a block that DA has not included yet.
    pub needed: bool,
    /// The reason why the member cannot sign with the key now.
    pub trouble: Option<String>,
}

/// The prefix of the [`SignError::StaleGrant`] message. It identifies that error in the audit log, which
/// stores only text.
pub const STALE_GRANT: &str = "the grant is of the earlier term";

/// The reason why a request to the signer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The guard holds a different header at this height. Manual intervention is required.
    #[error("the guard holds {guarded} at height {height}: refusing to sign {asked}")]
    DoubleSign {
        height: Height,
        /// The hash recorded in the guard.
        guarded: Hash,
        /// The hash of the requested header.
        asked: Hash,
    },
    /// The height is below the guard's height.
    #[error("height {asked} is below the guard's height {guarded}")]
    BelowGuard {
        /// The requested height.
        asked: Height,
        /// The guard's height.
        guarded: Height,
    },
    /// The height is more than one above the guard's height. First cover the missing heights with
    /// `SignHeader` or `NoteSigned`.
    #[error("height {asked} does not follow the guard's height {guarded}")]
    Gap {
        /// The requested height.
        asked: Height,
        /// The guard's height.
        guarded: Height,
    },
    /// The guard has not yet advanced to the requested height.
    ///
    /// This error is temporary. Retry after the guard has been checked against the chain in the current term.
    #[error("height {asked} is above the guard, which has followed the chain to {guarded}")]
    NotFollowed {
        /// The requested height.
        asked: Height,
        /// The guard's height.
        guarded: Height,
    },
    /// The grant is from an earlier term.
    #[error("{STALE_GRANT} {asked}: the guard has seen term {seen}")]
    StaleGrant {
        /// The caller's term.
        asked: u64,
        /// The newest term that the guard has seen.
        seen: u64,
    },
    /// The guard could not be written, so nothing was signed.
    #[error("the guard cannot be written: {0}")]
    Guard(String),
    /// The guard is missing, damaged, older than the log or ahead of the log. Nothing is signed until an
    /// operator resolves the problem.
    #[error("the guard refuses: {0}")]
    Refused(String),
    /// The guard holds a different header than the log, or belongs to another chain.
    ///
    /// Neither waiting nor replaying the log can fix this. Manual intervention is required.
    #[error("the guard contradicts the chain: {0}")]
    Contradiction(String),
    /// The header or data to sign failed validation.
    #[error("not signed: {0}")]
    Invalid(String),
    /// The key or the signing service failed.
    #[error("the signer failed: {0}")]
    Key(String),
}
