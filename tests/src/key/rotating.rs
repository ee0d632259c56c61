//! An engine that names the proposers of a key plan.
//!
//! Its answer depends only on the executed height, so it survives restarts, rollbacks and snapshots.

use std::sync::Arc;

use async_trait::async_trait;
use baton_actors::execution::engine::{Activity, Execution, ImportProgress, ImportStep, Sharing};
use baton_messages::chain::Block;
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, Executed, ExecutionInfo, FilterStatus, FilterTxs,
    InitChain, PendingTxs,
};
use baton_messages::history::{EngineHistory, VerifiedHistory};
use baton_messages::sequencer::{Receipt, SubmitError};
use baton_messages::types::{Hash, Height, StateRoot, Tx};
use baton_ports::key::Key;
use baton_storage::{Backend, StateExport};

use super::Keys;
use crate::moments::{self, Moment, Reply};

/// Adds the planned rotations, if any, to an engine.
pub(crate) fn rotating(inner: Box<dyn Execution>, keys: &Arc<Keys>) -> Box<dyn Execution> {
    if keys.plan().rotations.is_empty() { inner } else { Box::new(Rotating { inner, keys: keys.clone() }) }
}

struct Rotating {
    inner: Box<dyn Execution>,
    keys: Arc<Keys>,
}

#[async_trait(?Send)]
impl Execution for Rotating {
    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        let (at, next) = (self.inner.position().await?.height, height.next());
        // Like the embedded EVM, this engine replies only for its last block.
        if at != height {
            return Err(EngineError::Unavailable(format!("the engine is at {at}, not at {height}")));
        }
        if self.keys.changes_at(next) && moments::reach(Moment::ProposerNamed, None) == Reply::Lost {
            return Err(EngineError::Unavailable("the reply was lost".to_owned()));
        }
        let is_named = self.keys.plan().repeats_proposer || self.keys.changes_at(next);
        Ok(is_named.then(|| Hash::of(&self.keys.due(next).public())))
    }

    async fn init_chain(&mut self, genesis: InitChain) -> Result<StateRoot, EngineError> {
        self.inner.init_chain(genesis).await
    }

    async fn pending_txs(&mut self, request: PendingTxs) -> Result<Vec<Tx>, EngineError> {
        self.inner.pending_txs(request).await
    }

    async fn filter_txs(&mut self, request: FilterTxs) -> Result<Vec<FilterStatus>, EngineError> {
        self.inner.filter_txs(request).await
    }

    async fn build_block(&mut self, request: BuildBlock) -> Result<Built, EngineError> {
        self.inner.build_block(request).await
    }

    fn report_activity(&mut self, activity: Activity) {
        self.inner.report_activity(activity);
    }

    async fn finish_build(&mut self) {
        self.inner.finish_build().await;
    }

    async fn execute_block(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        self.inner.execute_block(block).await
    }

    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        self.inner.execute_shared(block, sharing).await
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        self.inner.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.inner.execution_info().await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        self.inner.position().await
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        self.inner.rollback(height).await
    }

    async fn prune(&mut self, height: Height) -> Result<(), EngineError> {
        self.inner.prune(height).await
    }

    async fn submit_txs(&mut self, txs: Vec<Tx>) -> Result<Vec<Receipt>, SubmitError> {
        self.inner.submit_txs(txs).await
    }

    async fn export_state(&mut self) -> Result<StateExport, EngineError> {
        self.inner.export_state().await
    }

    async fn import_state(
        &mut self,
        store: &dyn Backend,
        step: ImportStep,
    ) -> Result<ImportProgress, EngineError> {
        self.inner.import_state(store, step).await
    }

    async fn import_has_other_rules(&mut self, store: &dyn Backend) -> Result<bool, EngineError> {
        self.inner.import_has_other_rules(store).await
    }

    async fn try_import(
        &mut self,
        store: &dyn Backend,
        next: &Block,
    ) -> Result<Option<StateRoot>, EngineError> {
        self.inner.try_import(store, next).await
    }

    fn history(&self) -> Option<Arc<dyn EngineHistory>> {
        self.inner.history()
    }

    async fn store_history(&mut self, verified: VerifiedHistory) -> Result<(), EngineError> {
        self.inner.store_history(verified).await
    }
}
