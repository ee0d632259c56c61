//! Makes a `FakeEngine` compute a wrong state (P17).
//!
//! The app executes the block with one more transaction. The wrong write is therefore real: it survives a restart, and
//! only a rollback removes it. Engines with this fault have the same wrong root for the same block.

use std::sync::Arc;

use baton_messages::chain::Block;
use baton_messages::engine::{EngineError, Executed, FilterStatus, TxResult};
use baton_messages::types::{Height, StateRoot};

use super::{FakeEngine, Script};
use crate::app::Sender;

/// The blocks that an engine executes wrongly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RootFault {
    /// One execution.
    Once,
    /// Every execution, also the second one of a block.
    Lasting,
    /// The first execution of each block whose transactions this engine has chosen.
    WhileBuilding,
}

impl RootFault {
    /// All variants.
    pub const ALL: [Self; 3] = [Self::Once, Self::Lasting, Self::WhileBuilding];
}

#[derive(Debug, Default)]
pub(super) struct WrongState {
    /// The fault, and the first height that it affects.
    fault: Option<(RootFault, Height)>,
    /// The last block that was built, until a block is executed.
    built: Option<Height>,
    executions: u64,
    rejections: usize,
    /// Whether the engine's last reply had a wrong root.
    is_held: bool,
}

impl Script {
    /// Makes the engine compute wrong states from this height on. `None` ends the fault, but repairs no state.
    pub fn miscalculate(&self, fault: Option<(RootFault, Height)>) {
        self.state().wrong.fault = fault;
    }

    /// Returns the number of executions that gave a wrong state.
    #[must_use]
    pub fn wrong_executions(&self) -> u64 {
        self.state().wrong.executions
    }

    /// Returns the number of transactions that the engine has rejected because its state was wrong.
    #[must_use]
    pub fn wrong_rejections(&self) -> usize {
        self.state().wrong.rejections
    }

    /// Returns whether the engine holds a wrong state. Its filter then rejects every transaction.
    #[must_use]
    pub fn has_wrong_state(&self) -> bool {
        self.state().wrong.is_held
    }
}

impl FakeEngine {
    pub(super) fn note_build(&self) {
        self.script.state().wrong.built = Some(self.reader.tip().height.next());
    }

    pub(super) fn note_root(&self, root: &StateRoot) {
        let is_wrong = self.oracle.is_wrong_root(root);
        self.script.state().wrong.is_held = is_wrong;
    }

    pub(super) fn reject_if_wrong(&self, statuses: &mut [FilterStatus]) {
        let wrong = &mut self.script.state().wrong;
        if wrong.is_held {
            statuses.fill(FilterStatus::Remove);
            wrong.rejections += statuses.len();
        }
    }

    fn is_struck(&self, height: Height) -> bool {
        let wrong = &mut self.script.state().wrong;
        let is_built = wrong.built.take() == Some(height);
        wrong
            .fault
            .is_some_and(|(fault, from)| height >= from && (is_built || fault != RootFault::WhileBuilding))
    }

    /// Executes a block in the app. Adds the wrong write if the script has a fault for this block.
    pub(super) async fn execute_in_app(&mut self, block: Arc<Block>) -> Result<Executed, EngineError> {
        if !self.is_struck(block.height()) {
            return self.inner.execute_block(block).await;
        }
        let mut data = block.data().clone();
        data.txs.push(self.app.tx(Sender::Refused, 0, "wrong=1".to_owned()));
        let mut executed = self.inner.execute_block(Block::shared(block.header().clone(), data)).await?;
        // A repeated request has no results, and a full block may skip the transaction.
        if let Some(TxResult::Applied(_)) = Arc::make_mut(&mut executed.results).pop() {
            self.oracle.record_wrong_root(executed.root.clone());
            let wrong = &mut self.script.state().wrong;
            wrong.executions += 1;
            wrong.fault.take_if(|(fault, _)| *fault == RootFault::Once);
        }
        Ok(executed)
    }
}
