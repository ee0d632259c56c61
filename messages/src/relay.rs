//! Messages of the shared queue, which Raft replicates so that an acknowledgement survives its machine (P3).
//!
//! `client -> relay -> Raft -> the leader's relay -> pool, if any -> sequencer -> log -> every member's sequencer`
//!
//! See `docs/adr/0027-shared-queue.md`.

use std::time::Duration;

use actix::Message;
use serde::{Deserialize, Serialize};

use crate::command::QueueEntry;
use crate::raft::ProposeError;
use crate::sequencer::{PostTxs, Posted, SubmitError};
use crate::types::{Height, LogIndex, Tx};

/// Append a change of the shared queue to the log, and reply once it is applied on this node.
///
/// Sent by the leader's sequencer to Raft. `ProposeError::Refused` means that the chain or the queue has changed since
/// the sequencer checked the entry. After a timeout the entry may still be committed.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<(), ProposeError>")]
pub struct ProposeQueue {
    /// The height of the block that the entry's `after` names.
    pub checked: Height,
    pub entry: QueueEntry,
}

/// Propose no change of the shared queue for this time. Zero ends the hold.
///
/// Sent by the leader's supervisor to the sequencer during a hand-off. The target needs the whole log, which steady
/// transactions keep extending.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct HoldQueue(pub Duration);

/// A pool's refusal of a transaction that it has stored before, under [`Repeats::Refuse`].
pub const ALREADY_KNOWN: &str = "already known";

/// The treatment of a transaction that is already pending or mined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Repeats {
    /// The reply is the first submission's, as `POST /tx` promises.
    Accept,
    /// The pool refuses it, as Ethereum's JSON-RPC does. Such a post has exactly one transaction.
    Refuse,
}

/// A client's transactions on their way to the leader. See [`PostTxs`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedPost {
    pub txs: Vec<Tx>,
    pub since: Option<Height>,
    pub repeats: Repeats,
}

impl From<PostTxs> for RelayedPost {
    fn from(PostTxs { txs, since }: PostTxs) -> Self {
        Self { txs, since, repeats: Repeats::Accept }
    }
}

/// The result of each post, in order.
pub type PostResults = Vec<Result<Posted, SubmitError>>;

/// The event after which the relay replies to a post.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyAfter {
    /// The leader reports the commit. The client finds its transaction on this node only after the read barrier.
    Commit,
    /// This node has applied the entry too.
    Apply,
}

/// Have the leader admit posts, and reply once a quorum has stored them. Sent by the app's pool to the relay.
#[derive(Clone, Debug, Message)]
#[rtype(result = "PostResults")]
pub struct RelayPosts {
    pub posts: Vec<RelayedPost>,
    /// The sender of each post, or none if they are unknown. A post need not wait for a distant leader's reply to
    /// another sender.
    pub senders: Vec<Sender>,
    /// Whether an earlier attempt for the same request may have succeeded.
    pub is_retry: bool,
    pub reply_after: ReplyAfter,
}

/// The account whose posts must reach the leader in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sender(pub [u8; 20]);

/// Admit posts on this node, and add them to the queue.
///
/// Sent by the leader's Raft to its relay, which passes them to the app's pool if there is one. Sending them again
/// is safe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Message)]
#[rtype(result = "PostResults")]
pub struct AdmitPosts {
    pub posts: Vec<RelayedPost>,
    /// The relaying member's tip before its first attempt. Only a later block can be the result of an attempt.
    pub checked: Option<Height>,
}

impl RelayedPost {
    /// Converts the post for the sequencer, which then refuses it unless the replay window reaches back to `checked`.
    #[must_use]
    pub fn checked_at(self, checked: Option<Height>) -> PostTxs {
        PostTxs { txs: self.txs, since: self.since.into_iter().chain(checked).min() }
    }
}

/// Deliver posts to the leader, which may be this node. Sent by the relay to Raft.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Admitted, RelayError>")]
pub struct SendToLeader {
    pub posts: AdmitPosts,
    pub reply_after: ReplyAfter,
}

/// The leader's reply to relayed posts. Every accepted transaction is in a committed log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admitted {
    pub results: PostResults,
    /// The last entry that the leader had applied when it replied.
    pub index: LogIndex,
    /// The leader's tip at that entry.
    pub tip: Height,
}

/// The reason why relayed posts have no result. A leader replies with `NoLeader`, so that must stay the second variant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum RelayError {
    /// The posts exceed the size limit of a request between members. Nothing was sent.
    #[error("a request of {bytes} bytes exceeds the limit of {limit}")]
    TooLarge { bytes: usize, limit: usize },
    /// The leader is unknown, has changed or does not reply. It may have admitted the posts.
    #[error("{0}")]
    NoLeader(String),
}
