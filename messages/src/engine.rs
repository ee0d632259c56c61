//! Messages to and from the adapter for the execution engine.
//!
//! The requests are modelled on ev-node's execution interface. They come from the executor, syncer,
//! sequencer, reaper and RPC server. An executed block is identified by its hash, never by its time (hazard
//! E6). After a timeout a request may or may not have taken effect. Retrying is safe, because executing a
//! height is idempotent.

use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;

use crate::chain::Block;
use crate::types::{Hash, Height, Place, StateRoot, Timestamp, Tx};

/// Initialise the genesis state and return its root. A repeated request returns the same root.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<StateRoot, EngineError>")]
pub struct InitChain {
    /// The genesis time.
    pub time: Timestamp,
    /// The height of the first block.
    pub initial_height: Height,
    pub chain_id: String,
}

/// List the transactions in the engine's own pool, without removing them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Message)]
#[rtype(result = "Result<Vec<Tx>, EngineError>")]
pub struct PendingTxs {
    /// Maximum total size of the listed transactions, in bytes.
    pub max_bytes: usize,
    /// Previously listed transactions that are already in the chain. The engine must stop listing them.
    pub in_chain: Vec<(Hash, Place)>,
}

/// The engine's decision about a transaction that is a candidate for the next block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilterStatus {
    /// Include the transaction.
    Ok,
    /// Drop the transaction, because it can never be included.
    Remove,
    /// Leave this transaction and all following ones for a later block.
    Postpone,
    /// Skip the transaction, because it depends on something else, such as an earlier nonce. Following
    /// transactions may be included.
    Hold,
    /// Leave the transaction for the next block, because it does not fit. Following queued transactions may
    /// be included, but no following forced one.
    Later,
    /// Include the transaction, and use this value as its sort key. The block's transactions are sorted by
    /// key in ascending order. For a transaction with status `Ok`, the key is its index in the request.
    At(u32),
}

/// Classify transactions for the next block (P10). The reply has one status per transaction, in order.
///
/// Full nodes derive from the statuses of forced transactions which of them the chain owes. These statuses must
/// therefore be the same on every node and in every version.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Vec<FilterStatus>, EngineError>")]
pub struct FilterTxs {
    pub txs: Vec<Tx>,
    /// The block's size limit in bytes.
    pub max_bytes: usize,
    /// The number of forced transactions (posted directly to DA) at the start of `txs`.
    pub forced: usize,
}

/// Choose the transactions of the next block. The engine may execute them in memory to do so.
///
/// Sent by the executor. The engine stores and shows nothing of the result unless `ExecuteBlock` follows with the
/// same transactions and time (P5). A later request discards the result.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Built, EngineError>")]
pub struct BuildBlock {
    /// The candidates: forced transactions, then queued ones in order of priority.
    pub candidates: FilterTxs,
    /// The block's timestamp.
    pub time: Timestamp,
    /// The time after which the engine executes no further candidate.
    pub budget: Duration,
}

/// The engine's choice for the next block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Built {
    /// One status per candidate, in order.
    pub statuses: Vec<FilterStatus>,
    /// Whether the engine has executed its choice. If so, the block must have the requested timestamp.
    pub is_executed: bool,
}

/// The result of executing a transaction.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum TxResult {
    /// The transaction took effect. Contains the engine's output.
    Applied(Bytes),
    /// The transaction was invalid and had no effect. Contains the reason.
    Skipped(String),
}

/// The result of executing a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Executed {
    /// The block's height.
    pub height: Height,
    /// The block's header hash.
    pub hash: Hash,
    /// The state root after the block.
    pub root: StateRoot,
    /// One result per transaction, in order.
    ///
    /// Empty if the block was executed before a restart and the engine does not store results.
    pub results: Arc<Vec<TxResult>>,
}

/// Execute a *committed* block (P5).
///
/// The block must normally follow the last executed block. It may also be the last executed block itself, in
/// which case the engine returns the recorded result.
///
/// The execution is durable once the store's write-ahead log is synced. A crash may undo the latest
/// executions, but those blocks can always be replayed from the Raft log.
#[derive(Clone, Debug, Message)]
#[rtype(result = "Result<Executed, EngineError>")]
pub struct ExecuteBlock {
    pub block: Arc<Block>,
}

/// Announce the blocks that probably follow the last executed one. Sent to the engine by a full node that catches up.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct PrepareBlocks(pub Vec<Arc<Block>>);

/// Mark a block as final, because it is included on DA. Idempotent. The final height never decreases.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), EngineError>")]
pub struct SetFinal {
    pub height: Height,
}

/// Get the engine's block limits.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<ExecutionInfo, EngineError>")]
pub struct GetExecutionInfo;

/// The engine's block limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExecutionInfo {
    /// Maximum gas per block. Zero if the engine does not meter gas.
    pub max_gas: u64,
}

/// Get the engine's last executed block.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<EnginePosition, EngineError>")]
pub struct GetPosition;

/// Get the address of the key that must sign the next block. `None` means the key of the block before it.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<Option<Hash>, EngineError>")]
pub struct GetNextProposer {
    /// The engine's last executed height.
    pub after: Height,
}

/// The engine's last executed block and its state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnginePosition {
    /// The last executed height. Directly after `InitChain`, this is the initial height minus one.
    pub height: Height,
    /// The hash of that block, if the engine knows it.
    pub hash: Option<Hash>,
    /// The state root after that block.
    pub root: StateRoot,
    /// The last finalised height.
    pub final_height: Height,
}

/// Roll the engine back to the state after a given block.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<EnginePosition, EngineError>")]
pub struct Rollback {
    /// The last executed height after the rollback.
    pub height: Height,
}

/// Discard the data that is needed only to roll back below a given height.
///
/// The engine actor may reply first, and delete a long history in the background.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Result<(), EngineError>")]
pub struct Prune {
    /// The lowest height that a future rollback may target.
    pub height: Height,
}

/// A committed block was executed. Sent by the engine to the sequencer and the supervisor.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct BlockExecuted(pub Executed);

/// The engine became unresponsive or recovered. Sent to the supervisor.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct EngineHealthChanged {
    /// A description of the problem. `None` if the engine is healthy.
    pub trouble: Option<String>,
}

/// A slow block on which the engine is still working.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    /// The height of the block. The engine has executed its parent.
    pub height: Height,
    /// The running transaction, by the hash under which users know it. `None` if the engine names none.
    pub tx: Option<Hash>,
    /// The time spent on the block.
    pub elapsed: Duration,
}

impl Work {
    #[must_use]
    pub const fn new(height: Height, tx: Option<Hash>, elapsed: Duration) -> Self {
        Self { height, tx, elapsed }
    }

    /// Returns whether the block has taken longer than any budget for building allows.
    #[must_use]
    pub const fn is_overdue(&self) -> bool {
        self.elapsed.as_secs() >= 2
    }
}

impl std::fmt::Display for Work {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the engine has been working on block {} for {} s", self.height, self.elapsed.as_secs())?;
        self.tx.map_or(Ok(()), |tx| write!(f, ", now on transaction 0x{tx}"))
    }
}

/// The engine is working on a slow block or, with `None`, no longer is.
///
/// Sent by the monitor to the supervisor, again with each sign of life.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct EngineWorked(pub Option<Work>);

/// Get the engine's last observed work on a slow block, and the age of that observation. Sent to the monitor.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<(Work, Duration)>")]
pub struct GetLastWork;

/// An error from the engine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// The engine is unreachable, timed out or had a transient failure. Try again.
    #[error("the engine is not available: {0}")]
    Unavailable(String),
    /// The height does not follow the last executed height. Use `GetPosition` to resynchronise.
    #[error("height {asked} does not follow the engine's height {at}")]
    NotNext {
        /// The requested height.
        asked: Height,
        /// The engine's last executed height.
        at: Height,
    },
    /// The engine executed a different block at this height. Roll the engine back to the previous height.
    #[error("the engine executed block {executed} at height {height}, not {asked}")]
    OtherBlock {
        height: Height,
        /// The hash of the block that the engine executed.
        executed: Hash,
        /// The hash of the requested block.
        asked: Hash,
    },
    /// The block fails deterministically (P10). Production stops, and manual intervention is required.
    #[error("block {height} cannot be executed, transaction {index:?}: {reason}")]
    Poison {
        height: Height,
        /// The index of the failing transaction, if known.
        index: Option<u32>,
        /// The engine's error message.
        reason: String,
    },
    /// The engine no longer has the state needed for the rollback.
    #[error("cannot roll back to {asked}: the engine keeps states from {oldest}")]
    CannotRollBack {
        /// The requested height.
        asked: Height,
        /// The oldest height whose state the engine still has.
        oldest: Height,
    },
    /// The engine's state is corrupt. The node must stop and must not be restarted.
    #[error("the engine's state is damaged: {0}")]
    Corrupt(String),
}
