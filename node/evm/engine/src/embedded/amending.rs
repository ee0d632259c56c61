//! Gives the engine the node's current amendments, between two calls.

use std::sync::Arc;

use baton_messages::engine::EngineError;
use baton_messages::mutation::{Mutation, planted};

use super::Evm;

impl Evm {
    /// Adopts the current rules, unless they would alter an executed block.
    pub(super) fn follow_amendments(&mut self) -> Result<(), EngineError> {
        let chain = self.shared.live.checked().map_err(|error| {
            EngineError::Unavailable(format!(
                "the amendments do not fit this node's Ethereum genesis: {error}"
            ))
        })?;
        if Arc::ptr_eq(&chain, &self.shared.chain) || planted(Mutation::AmendmentNeedsRestart) {
            return Ok(());
        }
        if self.loaded_state()?.is_some_and(|at| at.head.rules != chain.rules_of(&at.block.header)) {
            return Err(EngineError::Unavailable(
                "the amendments have changed for blocks that this node has executed: stop it, and run `baton rollback`"
                    .to_owned(),
            ));
        }
        self.candidate = None;
        self.shared.adopt(chain);
        Ok(())
    }
}
