//! Messages with which the members' engines agree on a state root before it enters a header (P17).
//!
//! Header h+1 holds the root after block h. Each voter reports that root to the leader, whose root verifier counts
//! the reports. The executor proposes block h+1 only after `ConfirmRoot`. See `docs/adr/0106-agreed-roots.md`.

use actix::{Message, MessageResponse, Recipient};
use serde::{Deserialize, Serialize};

use crate::types::{Hash, Height, MemberId, StateRoot};

/// The root that a member's engine has computed for its last executed block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootReport {
    pub height: Height,
    pub root: StateRoot,
    /// Whether an operator has named this root as the right one in a tie.
    pub is_trusted: bool,
}

/// The reply to a [`RootReport`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, MessageResponse)]
pub enum Ruling {
    /// Reports are missing, or the receiver does not lead.
    Open,
    /// A majority of the engines has computed this root, or an operator has named it.
    Agreed(StateRoot),
    /// The engines have computed these roots, and none has a majority.
    Tie(Vec<StateRoot>),
    /// The next header is committed, and holds the root.
    Past,
}

/// Send this node's root to another member. Sent by the root verifier to the messenger. A repeat is harmless.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Ruling, ReportError>")]
pub struct SendRootReport {
    pub to: MemberId,
    pub report: RootReport,
}

/// The reason why a [`RootReport`] has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportError {
    /// The member's release does not compare roots.
    Unsupported,
    Unreachable,
}

/// Another member has reported its root. Sent by Raft to the root verifier.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Ruling")]
pub struct RootReported {
    pub from: MemberId,
    pub report: RootReport,
}

/// Wait until the root after a block may enter the next header.
///
/// Sent by the executor to the root verifier, one request at a time. A later request replaces an earlier one.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), Unconfirmed>")]
pub struct ConfirmRoot {
    pub height: Height,
    pub root: StateRoot,
}

/// The reason why a root must not enter a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unconfirmed {
    #[error("the engines differ on the state root after block {0}")]
    Disputed(Height),
    /// The tip or this node's root has changed since the block was built.
    #[error("the state root after block {0} is outdated")]
    Outdated(Height),
    /// The leader's lease has lapsed, so the missing reports prove nothing about the other engines.
    #[error("no quorum has confirmed the state root")]
    NoQuorum,
}

/// Wait until the root after a block is decided, and reply whether it is this one.
///
/// Sent by the Ethereum pool to the root verifier, before it drops what that state rules out. A later request replaces
/// an earlier one, whose reply is then `false`. A follower knows the root only from the next header.
#[derive(Clone, Debug, Message)]
#[rtype(result = "bool")]
pub struct AwaitRoot {
    pub height: Height,
    pub root: StateRoot,
}

/// The root verifier has started. Sent by a member's wiring to the Ethereum pool, before the sequencer starts.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct RootVerifierConnected(pub Recipient<AwaitRoot>);

/// A committed header contradicts this node's root. Sent by the syncer to the root verifier, again with each retry.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct RootContradicted {
    /// The executed height.
    pub height: Height,
    pub own: StateRoot,
    /// The root in the next header.
    pub chain: StateRoot,
}

/// Roll the engine's last block back, execute it again without hints or kept results, and reply with its root.
///
/// Sent by the root verifier to the syncer. After a timeout or `Interrupted`, the request can be repeated.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<StateRoot, RepeatError>")]
pub struct ExecuteAgain {
    pub height: Height,
}

/// The reason why a block was not executed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepeatError {
    /// The engine cannot roll this block back.
    NoRollback,
    /// The engine has failed, or is at another height.
    Interrupted,
}

/// This node's state may be wrong, or is known to be right again. Sent by the root verifier to the read barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct RootDoubted(pub bool);

/// Keep the evidence of a difference for a bug report.
///
/// Sent by the root verifier, once per difference. The engine is rolled back after the reply or a timeout.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct KeepEvidence {
    /// The executed height.
    pub height: Height,
    pub own: StateRoot,
    /// The root of the majority or of the next header, or the other roots of a tie.
    pub others: Vec<StateRoot>,
}

/// The evidence of a difference is complete. Sent by the root recorder to the journal.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub struct RootDisputeAudited {
    pub height: Height,
    /// The block's hash. `None` if the store lacks it.
    pub hash: Option<Hash>,
    pub own: StateRoot,
    pub others: Vec<StateRoot>,
    /// The first receipt that differs, or the reason why it is unknown.
    pub difference: String,
}

/// Name this node's root as the right one in a tie, and reply with it. Sent for an operator to the root verifier.
///
/// The choice holds for one block, and ends with this process. A majority of all engines overrules it.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<RootReport, TrustError>")]
pub struct TrustRoot;

/// The reason why an operator cannot name this node's root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    #[error("this member is in no tie of state roots")]
    NoTie,
    #[error("this member is still executing block {0} again, which may end the tie: try again later")]
    Repeating(Height),
    #[error("the state root after block {0} is decided against this member (docs/operate/wrong-root.md)")]
    Outvoted(Height),
}

/// The syncer can repeat a block. Sent to the root verifier when the syncer starts. A replacement need not send it.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct SyncerConnected(pub Recipient<ExecuteAgain>);
