//! The interface of an execution engine, and [`kv`], the built-in engine that tests and examples use.

mod activity;
mod import;
pub mod kv;
mod metrics;
mod sharing;

use std::sync::Arc;

use async_trait::async_trait;
use baton_messages::chain::{Block, Header};
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs,
    InitChain, PendingTxs,
};
use baton_messages::history::{EngineHistory, VerifiedHistory};
use baton_messages::sequencer::{Receipt, SubmitError};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_storage::StateExport;
use baton_storage::backend::Backend;

pub use self::activity::{Activity, BlockTimeout, Working};
pub use self::import::{ImportProgress, ImportStep, Importer, import_records};
pub use self::metrics::Metrics;
pub use self::sharing::{HintOutcome, Sharing};

/// Adapter for one kind of engine.
///
/// The actor calls one method at a time and waits for it to return. Every method must return eventually, so
/// an adapter for another process needs a timeout on each request.
///
/// Return `EngineError::Poison` only for a failure that would always occur on every member (P10). Return
/// `EngineError::Unavailable` for any failure that may be temporary.
#[async_trait(?Send)]
pub trait Execution: 'static {
    /// Prepares the genesis state and returns its root. Idempotent: later calls return the same root, even
    /// after blocks have been executed.
    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError>;

    /// Lists the transactions in the engine's pool, except those that `request` reports as already in the
    /// chain. Does not consume the listed transactions. The default suits an engine without a pool.
    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        let _ = request;
        Ok(vec![])
    }

    /// Classifies transactions for the next block. Returns one status per transaction.
    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError>;

    /// Chooses the transactions of the next block, on the leader. The default calls `filter_txs`.
    ///
    /// An engine may execute the candidates in memory, and reuse the result if `execute_block` receives the
    /// same transactions and time. It must not store or show that result before (P5).
    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        Ok(Built { statuses: self.filter_txs(request.candidates).await?, is_executed: false })
    }

    /// Continues the work on a block that `build_block` has executed, while the block is being committed. An
    /// engine can compute the state root here. The default does nothing.
    async fn finish_build(&mut self) {}

    /// Announces the blocks that probably follow, while a full node catches up. An engine can verify their signatures on
    /// another thread. The default does nothing.
    fn prepare_blocks(&mut self, blocks: Vec<Arc<Block>>) {
        let _ = blocks;
    }

    /// Executes the next block. If `block` is the last executed block, returns the same height, hash and root
    /// as before; the transaction results may then be omitted.
    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError>;

    /// Executes a block with a hint, which is the block as the leader's engine built it: see [`Sharing`].
    ///
    /// This method is for engines that verify a built block faster than they build one. The actor calls it
    /// instead of `execute_block` if its `Config::hints` is set.
    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        let _ = sharing;
        self.execute_block(block).await
    }

    /// Returns the address of the key that must sign the block after `height`, the last executed one. The
    /// default, `None`, keeps the key that signed block `height`.
    ///
    /// The result must follow from the executed blocks alone, also after a restart, a rollback or a snapshot
    /// import. An adapter for a process that can lose blocks must reply for exactly this height, or fail.
    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        let _ = height;
        Ok(None)
    }

    /// Marks a height as final. Idempotent; a height below the current final height is ignored. The default
    /// does nothing.
    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        let _ = height;
        Ok(())
    }

    /// Returns the engine's limits for a block. The default has none.
    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        Ok(ExecutionInfo::default())
    }

    /// Returns the engine's last executed block and its state root.
    async fn position(&mut self) -> Result<EnginePosition, EngineError>;

    /// Reverts the state to the end of block `height`.
    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError>;

    /// Deletes the data that is only needed to roll back below `height`. The default keeps it.
    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        let _ = height;
        Ok(())
    }

    /// Returns the highest final block that an engine outside the node's store would still have after a crash.
    ///
    /// With `node.prune_headers`, members delete blocks below that height, and a new member needs a copy of such an
    /// engine's data. The default, `None`, makes the cluster keep every block for this engine.
    async fn durable_height(&mut self) -> Result<Option<Height>, EngineError> {
        Ok(None)
    }

    /// Moves the position to the parent of `next`, if the engine's data is a copy that has this block and its root.
    ///
    /// Called if the blocks after the position are pruned. The default does nothing, which suits an engine that
    /// reports its own position.
    async fn resume_before(&mut self, next: &Header) -> Result<(), EngineError> {
        let _ = next;
        Ok(())
    }

    /// Adds transactions to the engine's in-memory pool, which does not survive a crash. The default
    /// implementation refuses them, for engines without a pool.
    async fn submit_txs(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        let _ = txs;
        Err(SubmitError::NotReady("this engine has no pool: submit transactions to the sequencer".into()))
    }

    /// Selects the stored records that make up the state after the last executed block, for a snapshot.
    ///
    /// The default selects the whole column families `KvState`, `KvTree`, `KvUndo` and `KvMeta`. This is
    /// correct for an engine that keeps all of its state there.
    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        Ok(StateExport::everything())
    }

    /// Performs one step of a snapshot import into `store`.
    ///
    /// `store` is a staging area with the same four column families as the engine's store, initially empty.
    /// If the imported root is correct, the staged families replace the engine's, and the `generation` of the
    /// engine's store changes.
    ///
    /// An adapter that computes the root during the import keeps its old state if the snapshot is bad. The
    /// default implementation writes the records unchanged and computes no root. In that case the actor first
    /// replaces the old state, and only then calls `position` to check the root.
    ///
    /// Return `Corrupt` if the snapshot is invalid.
    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        import_records(store, step)
    }

    /// Returns whether the records in `store` were made under other rules than this engine's. The node then sets the snapshot
    /// aside, and blames no peer. Called after the last records, before each [`ImportStep::Finish`].
    async fn import_has_other_rules(&mut self, store: &dyn Backend) -> Result<bool, EngineError> {
        let _ = store;
        Ok(false)
    }

    /// Executes the block after a snapshot on the complete staged state in `store`, without writing, and returns the
    /// new root. That verifies records which affect execution, but which the snapshot's own root does not cover.
    ///
    /// Called only for a peer's snapshot, and only if the engine has a [`history`](Self::history). Return `Corrupt`
    /// if the snapshot is invalid. The default, `None`, accepts it.
    async fn try_import(
        &mut self,
        store: &dyn Backend,
        next: &Block,
    ) -> Result<Option<StateRoot>, EngineError> {
        let _ = (store, next);
        Ok(None)
    }

    /// Hands the adapter the place where it notes its work on a block. Called once, before any block.
    ///
    /// The default notes nothing. A block that outlasts `engine.call_timeout` or the leader's watchdog then counts as
    /// a hang.
    fn report_activity(&mut self, activity: Activity) {
        let _ = activity;
    }

    /// Returns read access to the engine's records of old blocks, such as receipts. Called once.
    ///
    /// If the engine provides it, the node serves these records, and fetches those that a snapshot left out. The
    /// default is `None`, for engines without such records.
    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        None
    }

    /// Stores the output of [`EngineHistory::verify`], unless it no longer adjoins the engine's first record. The
    /// default does nothing.
    async fn store_history(&mut self, verified: VerifiedHistory) -> Result<(), EngineError> {
        let _ = verified;
        Ok(())
    }
}
