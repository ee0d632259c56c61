//! Records the replies of any engine, and checks the requests that the engine receives (P5, P7).
//!
//! If the node runs the built-in engine actor, the observer wraps that actor's `Execution`. If a test has
//! replaced the actor, the observer watches the messages on the replacement's ports.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use baton_actors::execution::engine::{Activity, Execution, ImportProgress, ImportStep, Sharing};
use baton_messages::chain::Block;
use baton_messages::engine::{
    BuildBlock, Built, EngineError, EnginePosition, ExecuteBlock, Executed, ExecutionInfo, FilterStatus,
    FilterTxs, InitChain, PendingTxs, SetFinal,
};
use baton_messages::history::{EngineHistory, VerifiedHistory};
use baton_messages::sequencer::{Outcome, Receipt, Results, SubmitError};
use baton_messages::types::{Hash, Height, StateRoot, Tip, Tx};
use baton_storage::{Backend, Reader, StateExport};
use baton_wiring::wiring::{EnginePorts, Wiring};
use parking_lot::{Mutex, MutexGuard};

use crate::client::Oracle;
use crate::tap::tap;

/// Number of recent blocks whose execution results this observer records. The sequencer caches results for
/// more blocks than this. The checks therefore expect the sequencer to know every result that the observer
/// has.
const RESULT_BLOCKS: u64 = 60;

#[derive(Debug, Default)]
struct State {
    /// Highest height that the engine reported in any boot.
    highest: Height,
    /// Highest height that the store reported as included on DA in any boot.
    included: Height,
    /// Highest height that was made final in any boot.
    finalized: Height,
    /// Highest height that the engine reported in this boot.
    reached: Height,
    /// Height in the engine's latest reply.
    current: Height,
    /// The tips that the store has shown in this boot.
    tips: BTreeMap<Height, Hash>,
    /// Results of the latest blocks of this boot.
    results: BTreeMap<Height, Results>,
}

impl State {
    fn move_to(&mut self, height: Height) {
        // The engine's height has decreased, so the engine will execute some blocks again. The new results
        // can push older results out of the sequencer's cache. The checks therefore no longer expect the
        // older results.
        if height < self.current {
            self.results.clear();
        }
        self.current = height;
        self.reached = self.reached.max(height);
        self.highest = self.highest.max(height);
    }
}

/// The progress of one machine's engine. Clones share the record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Executions(Arc<Mutex<State>>);

impl Executions {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Returns the highest height that the engine has ever reached.
    pub(crate) fn highest(&self) -> Height {
        self.state().highest
    }

    /// Returns the highest height that the engine has reached since the node started.
    pub(crate) fn reached(&self) -> Height {
        self.state().reached
    }

    /// Returns the highest height that was passed to `SetFinal`, or that the engine has reported as final.
    pub(crate) fn finalized(&self) -> Height {
        self.state().finalized
    }

    /// Records the included height that the store reports. Only the highest value is kept. A reopened store
    /// may report a lower height than before, but a `SetFinal` request that was sent for the earlier height
    /// is still valid.
    pub(crate) fn record_included(&self, height: Height) {
        let mut state = self.state();
        state.included = state.included.max(height);
    }

    /// Records the store's tip. It stays committed, even if a reopened store has to apply it again.
    pub(crate) fn record_tip(&self, tip: Tip) {
        self.state().tips.insert(tip.height, tip.hash);
    }

    /// Checks an outcome that a client received as *executed* (P3). Returns the reason if the outcome is
    /// wrong.
    pub(crate) fn refutes(&self, Outcome { place, result }: &Outcome) -> Option<String> {
        let state = self.state();
        if place.height > state.reached {
            return Some(format!("its engine has executed up to {}", state.reached));
        }
        // The recorded results are cleared at each restart. If this block has no recorded results, there is
        // nothing to compare.
        let results = state.results.get(&place.height)?;
        let own = usize::try_from(place.index).ok().and_then(|index| results.get(index));
        (own != result.as_ref()).then(|| format!("the result was {result:?}, the engine's is {own:?}"))
    }

    /// Begins a new boot, and observes the engine in this wiring.
    pub(super) fn observe(&self, wiring: &mut Wiring, oracle: Oracle) {
        let mut state = self.state();
        *state = State {
            highest: state.highest,
            included: state.included,
            finalized: state.finalized,
            ..State::default()
        };
        drop(state);
        let observer = Observer { executions: self.clone(), reader: wiring.parts.store.reader(), oracle };
        if let Some(ports) = wiring.engine.take() {
            wiring.engine = Some(observer.tap(ports));
        } else if let Some(make) = wiring.parts.execution.take() {
            wiring.parts.execution = Some(Box::new(move || Box::new(Observed { inner: make(), observer })));
        }
    }
}

#[derive(Clone)]
struct Observer {
    executions: Executions,
    reader: Reader,
    oracle: Oracle,
}

impl Observer {
    fn check_committed(&self, block: &Block) {
        if let Ok(committed) = self.reader.hash(block.height()) {
            let committed = committed.or_else(|| self.executions.state().tips.get(&block.height()).copied());
            assert_eq!(committed, Some(block.hash()), "P5: the engine was given an uncommitted block");
        }
    }

    fn check_included(&self, height: Height) {
        let mut state = self.executions.state();
        let included = self.reader.da_progress().included.max(state.included);
        assert!(height <= included, "P7: {height} was made final, {included} is included");
        state.finalized = state.finalized.max(height);
    }

    fn record_executed(&self, block: &Block, reply: &Result<Executed, EngineError>) {
        let Ok(executed) = reply else { return };
        let (height, txs, results) = (block.height(), block.txs().len(), executed.results.len());
        assert!(
            (executed.height, executed.hash) == (height, block.hash()),
            "P5: the engine was given block {height}, and reported block {} with hash {}",
            executed.height,
            executed.hash
        );
        assert!(
            results == 0 || results == txs,
            "P3: block {height} has {txs} transactions and {results} results"
        );
        let mut state = self.executions.state();
        state.move_to(executed.height);
        // An engine may reply to a repeated request without results.
        if !executed.results.is_empty() {
            self.oracle.record_results(executed);
            state.results.insert(executed.height, executed.results.clone());
        }
        let oldest = Height(state.reached.0.saturating_sub(RESULT_BLOCKS - 1));
        state.results.retain(|height, _| *height >= oldest);
    }

    fn record_position(&self, reply: &Result<EnginePosition, EngineError>) {
        if let Ok(position) = reply {
            let mut state = self.executions.state();
            state.move_to(position.height);
            state.finalized = state.finalized.max(position.final_height);
        }
    }

    fn tap(self, ports: EnginePorts) -> EnginePorts {
        let [execute, position, rollback, set_final] = [(); 4].map(|()| self.clone());
        EnginePorts {
            execute: tap(ports.execute, move |ExecuteBlock { block }, reply| {
                // Skip the check if the block is above the tip. The store may have been reopened during the
                // call, and may still have to apply the block again.
                if block.height() <= execute.reader.tip().height {
                    execute.check_committed(block);
                }
                execute.record_executed(block, reply);
                true
            }),
            position: tap(ports.position, move |_, reply| {
                position.record_position(reply);
                true
            }),
            rollback: tap(ports.rollback, move |_, reply| {
                rollback.record_position(reply);
                true
            }),
            set_final: tap(ports.set_final, move |SetFinal { height }, _| {
                set_final.check_included(*height);
                true
            }),
            ..ports
        }
    }
}

/// An engine whose calls pass through an observer.
struct Observed {
    inner: Box<dyn Execution>,
    observer: Observer,
}

#[async_trait(?Send)]
impl Execution for Observed {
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
        self.observer.check_committed(&block);
        let reply = self.inner.execute_block(block.clone()).await;
        self.observer.record_executed(&block, &reply);
        reply
    }

    async fn execute_shared(
        &mut self,
        block: Arc<Block>,
        sharing: &mut Sharing,
    ) -> Result<Executed, EngineError> {
        self.observer.check_committed(&block);
        let reply = self.inner.execute_shared(block.clone(), sharing).await;
        self.observer.record_executed(&block, &reply);
        reply
    }

    async fn set_final(&mut self, height: Height) -> Result<(), EngineError> {
        self.observer.check_included(height);
        self.inner.set_final(height).await
    }

    async fn execution_info(&mut self) -> Result<ExecutionInfo, EngineError> {
        self.inner.execution_info().await
    }

    async fn next_proposer(&mut self, height: Height) -> Result<Option<Hash>, EngineError> {
        self.inner.next_proposer(height).await
    }

    async fn position(&mut self) -> Result<EnginePosition, EngineError> {
        let reply = self.inner.position().await;
        self.observer.record_position(&reply);
        reply
    }

    async fn rollback(&mut self, height: Height) -> Result<EnginePosition, EngineError> {
        let reply = self.inner.rollback(height).await;
        self.observer.record_position(&reply);
        reply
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
