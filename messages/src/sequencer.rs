//! Messages to the sequencer, which queues transactions and provides batches for new blocks.
//!
//! The RPC servers and the reaper submit transactions, and the executor reads the next batch. Transactions
//! stay in the queue until their block is committed (hazard B3). A node that is not the leader forwards its
//! accepted transactions to the leader (`cluster::ForwardTxs`).

use std::sync::Arc;

use actix::Message;

use crate::engine::TxResult;
use crate::types::{Hash, Height, Place, Tx};

/// Add transactions to the queue, and reply once they are durable (*accepted*, P3): on this node's disk, or in
/// a committed log entry if the queue is shared.
///
/// Either all transactions are queued or none. After a timeout they may have been queued. Submitting them
/// again is safe.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Vec<Receipt>, SubmitError>")]
pub struct SubmitTxs {
    /// The transactions, in sequencing order.
    pub txs: Vec<Tx>,
}

/// Queue transactions that the client may already have posted to this or another node.
///
/// Sent by the transaction intake. Works like [`SubmitTxs`], with one difference: a transaction is refused if
/// the client first posted it before the replay window begins. The reason is that the node cannot detect
/// whether such a transaction is already in the chain (P3, hazard B5).
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Posted, SubmitError>")]
pub struct PostTxs {
    /// The transactions, in sequencing order.
    pub txs: Vec<Tx>,
    /// A lower bound on the chain height when the transactions were first posted.
    ///
    /// The client copies it from `Posted::since` in an earlier reply. `None` for a first post.
    pub since: Option<Height>,
}

/// Several posts that arrived together. They share one disk sync, and the reply has one result per post.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Vec<Result<Posted, SubmitError>>")]
pub struct PostEach(pub Vec<PostTxs>);

/// Look up transactions in the replay window.
///
/// Sent by an intake that bypasses the sequencer's queue, for example by submitting to the engine's pool.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Found")]
pub struct FindTxs(pub Vec<Hash>);

/// Check which of these transactions are in the queue.
///
/// Sent by an app that displays pending transactions. A transaction is not in the queue until it has been
/// written to disk. After posting a transaction, the app should therefore wait a few seconds before it
/// checks.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Vec<bool>")]
pub struct CheckQueued(pub Vec<Hash>);

/// The result of a lookup in the replay window.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The position of each transaction, in request order. `None` if it is not in the window.
    pub places: Vec<Option<Place>>,
    /// The first height in the window.
    pub window: Height,
    /// The last height in the window.
    pub seen: Height,
}

/// The result of posting transactions.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Posted {
    /// One receipt per transaction, in order.
    pub receipts: Vec<Receipt>,
    /// None of the transactions is in a block at or below this height. A retry passes the value as
    /// `PostTxs::since`.
    pub since: Height,
}

impl Posted {
    /// Creates the result. The caller guarantees that the blocks up to `queued_since` contain none of the
    /// queued transactions.
    #[must_use]
    pub fn new(receipts: Vec<Receipt>, queued_since: Height) -> Self {
        let before = receipts.iter().filter_map(|receipt| match receipt {
            Receipt::InChain(_, place) => Some(place.height.previous()),
            Receipt::Queued(_) | Receipt::Dropped(..) => None,
        });
        let since = before.min().map_or(queued_since, |before| before.min(queued_since));
        Self { receipts, since }
    }
}

/// The result of submitting one transaction.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Receipt {
    /// The transaction is in the queue, from this or an earlier submission.
    Queued(Hash),
    /// The transaction is already in a block within the replay window.
    InChain(Hash, Place),
    /// The transaction is not queued, for the given reason: the app's pool refused it, or a member forwarded
    /// it again after the leader's engine had rejected it permanently.
    Dropped(Hash, String),
}

/// The reason why no transaction was queued.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum SubmitError {
    /// The queue is full. Back off and try again.
    #[error("the queue is full: {txs} transactions, {bytes} bytes")]
    QueueFull {
        /// The number of queued transactions.
        txs: usize,
        /// The total size of the queued transactions.
        bytes: usize,
    },
    /// A transaction is too large for any block.
    #[error("a transaction of {bytes} bytes exceeds the limit of {limit}")]
    TooLarge {
        /// The transaction's size.
        bytes: usize,
        limit: usize,
    },
    /// A transaction is empty.
    #[error("the transaction is empty")]
    Empty,
    /// The node cannot accept transactions at the moment, for the given reason. Try again.
    #[error("not ready: {0}")]
    NotReady(String),
    /// The transaction was first posted before the start of the replay window, so an older block may contain
    /// it.
    ///
    /// The client must search those blocks, and post the transaction as a new one only if it is not there.
    #[error(
        "first posted after height {since}, but duplicates are detected only from block {window} on: search the \
         blocks from {} to {} for it, and post it without since if none has it",
        since.next(),
        window.previous()
    )]
    TooOld {
        /// The `since` height that the client sent.
        since: Height,
        /// The first height in the window.
        window: Height,
    },
}

/// Mark queued transactions as held. A held transaction is one that the engine cannot include yet, for
/// example because of a nonce gap.
///
/// Held transactions may fill only a part of each batch, and they take turns in that part. They therefore do
/// not block the rest of the queue.
///
/// The sequencer never evicts a held transaction. An engine that holds transactions therefore needs an intake
/// or a pool that limits their number.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct HoldTxs(pub Vec<Hash>);

/// Get the transactions for the next block, in order, without removing them from the queue.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Batch")]
pub struct NextBatch {
    /// The height of the next block. The sequencer must have processed all lower blocks.
    pub height: Height,
    /// Maximum size of the batch in bytes.
    pub max_bytes: usize,
}

/// The transactions for the next block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The transactions, in order.
    pub txs: Vec<Tx>,
    /// Whether the sequencer has processed all blocks below the requested height. If false, send the request
    /// again.
    pub current: bool,
}

/// Remove transactions from the queue. Sent by the executor for those that the engine rejected permanently, and
/// by the app's pool for those that it replaces, expires or evicts.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct DropTxs {
    pub hashes: Vec<Hash>,
    /// The reason, which waiting clients receive.
    pub reason: String,
}

/// The start of [`DropTxs::reason`] for transactions that an operator drops.
pub const DROPPED_BY_OPERATOR: &str = "dropped by an operator";

/// The party that has dropped a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DroppedBy {
    Operator,
    /// The engine or its pool.
    App,
}

impl DroppedBy {
    /// Decodes the party from a [`DropTxs::reason`]. The log stores only that text.
    #[must_use]
    pub fn decode(reason: &str) -> Self {
        if reason.starts_with(DROPPED_BY_OPERATOR) { Self::Operator } else { Self::App }
    }
}

/// The queue has changed. Sent by the sequencer to the app's pool, in the order of the changes.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum QueueChanged {
    /// The queue was read from disk, at startup or after the store was reopened. It holds exactly these
    /// transactions, in arrival order.
    Loaded(Vec<Tx>),
    /// These transactions are now on disk.
    Added(Vec<(Hash, Tx)>),
    /// The transactions of all blocks up to `height` have left the queue.
    Scanned {
        height: Height,
        /// The transactions of the block at `height`. May be empty if none of them was queued.
        committed: Vec<Hash>,
    },
    /// These transactions were removed without a block, each for the given reason.
    Dropped(Vec<(Hash, String)>),
    /// The log has removed these transactions from the shared queue, each for the reason that the leader gave.
    Removed(Vec<(Hash, String)>),
    /// Whether this node now decides on admission: it leads, and does not wait for the shared queue to begin.
    Leads(bool),
}

/// The leader has proposed a queue entry with these transactions. The next block follows that entry in the log, so it
/// may already take them.
///
/// Sent by the sequencer to the app's pool in lazy mode. It holds until the next [`QueueChanged::Scanned`].
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct TxsProposed(pub Vec<Hash>);

/// Wait until the queue has transactions. Sent by the executor in lazy mode.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct AwaitTxs;

/// Check whether empty blocks would let a queued transaction run, for example by lowering the base fee.
///
/// Sent by the executor to the app's pool in lazy mode. The reply is `false` until the pool knows the block `after`.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub struct CheckBacklog {
    /// The height of the tip.
    pub after: Height,
}

impl CheckBacklog {
    #[must_use]
    pub const fn after(after: Height) -> Self {
        Self { after }
    }
}

/// The stage that a transaction must reach before `AwaitTx` replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The transaction is in a committed block.
    Committed,
    Executed,
}

/// Wait until a submitted transaction reaches a stage. The caller sets the timeout.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Outcome, AwaitError>")]
pub struct AwaitTx {
    /// The transaction's hash.
    pub hash: Hash,
    /// The stage to wait for.
    pub level: Level,
}

/// The outcome of a transaction that is in the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The transaction's position in the chain.
    pub place: Place,
    /// The execution result. Set only for `Level::Executed`, and only if the engine keeps results.
    pub result: Option<TxResult>,
}

/// The reason why waiting for a transaction failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AwaitError {
    /// The transaction is neither in the queue nor in the replay window.
    #[error("this node does not know the transaction")]
    Unknown,
    /// The engine rejected the transaction before it entered a block.
    #[error("the engine refused the transaction: {0}")]
    Dropped(String),
    /// The maximum wait time has passed. The transaction stays in the queue.
    #[error("still waiting; the transaction stays queued")]
    TooLong,
    /// The node is stopping. The transaction stays in the queue, and is forwarded after the restart unless a
    /// leader already has it.
    #[error("the node is stopping; the transaction stays queued")]
    Stopping,
    /// Too many requests are already waiting.
    #[error("too many requests are waiting ({0})")]
    TooMany(usize),
}

/// Get the queue's size and limits.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "QueueView")]
pub struct GetQueueView;

/// Count the accepted transactions that only this node is known to have. The shared queue does not count.
///
/// Sent by Raft on behalf of a leader that is about to remove this member. The reply is `None` if the queue
/// cannot be read at the moment.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<u64>")]
pub struct CountAccepted;

/// The queue's size and limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueView {
    /// The number of queued transactions.
    pub txs: usize,
    /// The total size of the queued transactions.
    pub bytes: usize,
    /// The limit on `txs`.
    pub max_txs: usize,
    /// The limit on `bytes`.
    pub max_bytes: usize,
    /// The number of requests that wait for an outcome.
    pub waiting: usize,
    /// The number of transactions in the replay window.
    pub window: usize,
}

/// The engine's per-transaction results for an executed block, shared among the waiting requests.
pub type Results = Arc<Vec<TxResult>>;
